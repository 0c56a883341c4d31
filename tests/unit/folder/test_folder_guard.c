/* SPDX-License-Identifier: Apache-2.0 */
/* A folder holds mistaken deletions by their size, and lets ordinary and unrelated ones pass. The
 * node is not started, so it sees the directory only when a test syncs it. */
#include <time.h>

#include "unit/folder/folder_kit.h"

enum { MIB = 1 << 20, LARGE = 20 * MIB };

static meshsync_error error;

static void restart(void)
{
    host_close(A);
    host_open(A);
}

static void begin(void)
{
    hosts_begin(1);
    user_write(A, ".meshignore", "*.tmp");
    host_sync(A);
    restart();
}

static const char *numbered(const char *prefix, int number, const char *suffix)
{
    static char path[64];
    (void)snprintf(path, sizeof path, "%s%d%s", prefix, number, suffix);
    return path;
}

/* The file is sparse, and old enough to have settled. Returns its descriptor. */
static int begin_file(const char *path, off_t size)
{
    const struct timespec times[] = {{1000, 1}, {1000, 1}};
    user_write_sized(A, path, path, 0);
    const int fd = openat(hosts[A].fd, path, O_WRONLY);
    assert_true(fd >= 0 && ftruncate(fd, size) == 0);
    assert_true(strstr(path, "open") != NULL || futimens(fd, times) == 0);
    return fd;
}

static void save(const char *path, off_t size)
{
    assert_int_equal(close(begin_file(path, size)), 0);
}

static uint64_t held(void)
{
    host_sync(A);
    return host_info(A).held_deletions;
}

static uint64_t held_after_removing(const char *path)
{
    user_remove(A, path);
    return held();
}

static void test_a_mistake_beside_other_work(void **state)
{
    uint64_t count = 0;
    (void)state;
    begin();
    for (int i = 0; i < 3; i++) {
        save(numbered("data/", i, ".bin"), LARGE);
    }
    save("data/README", 100);
    save("notes", 100);
    save("plots/loss", MIB);
    save("step-0/model", LARGE);
    assert_int_equal(held(), 0);
    host_close(A);
    user_remove(A, "data");
    user_remove(A, "notes");
    user_remove(A, "step-0");
    save("step-1/model", 4 * LARGE);
    host_open(A);
    assert_int_equal(held(), 4);
    assert_int_equal(held_after_removing("plots"), 4);
    save("step-2/model", 4 * LARGE);
    assert_int_equal(held_after_removing("step-1"), 4);
    API_OK(meshsync_folder_approve(hosts[A].space, "f", "data/[01].bin", &count, &error));
    assert_int_equal(count, 2);
    restart();
    shim.minutes_ahead = 120;
    assert_int_equal(held(), 2);
}

static void test_a_slow_deletion_with_restarts(void **state)
{
    (void)state;
    begin();
    for (int i = 0; i < 10; i++) {
        save(numbered("data/", i, ".bin"), 6 * MIB);
    }
    save("data/other/rest", 100);
    assert_int_equal(held(), 0);
    for (int i = 0; i < 10; i++) {
        save(numbered("step-", i, ""), MIB);
        /* The first looks like a rotation, and the next two are within the limit. */
        assert_int_equal(held_after_removing(numbered("data/", i, ".bin")), i < 3 ? 0 : i - 2);
        restart();
    }
    assert_int_equal(held_after_removing("data"), 8);
    assert_non_null(strstr(host_info(A).reason, "before the hold"));
}

static void test_rotation(void **state)
{
    static const int keeps[] = {1, 2, 5};
    for (int variant = 0; variant < 6; variant++) {
        const int keep = keeps[variant / 2];
        const char *inside = variant % 2 != 0 ? "/model" : "";
        begin();
        for (int step = 0; step < keep + 4; step++) {
            const bool deletes_first = step >= keep + 2;
            if (deletes_first) {
                /* Until the next save begins, this may be a mistake. */
                assert_in_range(held_after_removing(numbered("step-", step - keep, "")), 0, 1);
            }
            save(numbered("step-", step, inside), LARGE - step);
            assert_int_equal(held(), 0);
            if (step >= keep && !deletes_first) {
                assert_int_equal(held_after_removing(numbered("step-", step - keep, "")), 0);
            }
        }
        (void)hosts_end(state);
    }
}

static void test_two_syncs_in_one_millisecond(void **state)
{
    (void)state;
    begin();
    save("step-0", LARGE);
    assert_int_equal(held(), 0);
    shim.fixed_ms = (time(NULL) + 60) * 1000;
    assert_int_equal(held_after_removing("step-0"), 1);
    save("step-1", LARGE - 1);
    assert_int_equal(held(), 0);
}

static void test_a_late_rotation_hides_no_mistake(void **state)
{
    (void)state;
    begin();
    save("data", LARGE);
    save("step-0", 5 * LARGE);
    assert_int_equal(held(), 0);
    save("step-1", 5 * LARGE);
    assert_int_equal(held(), 0);
    user_remove(A, "data");
    assert_int_equal(held_after_removing("step-0"), 1);
    /* One decision sees both successors. */
    save("step-2", 5 * LARGE);
    save("step-3", 5 * LARGE);
    assert_int_equal(held_after_removing("step-1"), 1);
    assert_int_equal(held_after_removing("step-2"), 1);
}

static void test_what_counts_as_a_successor(void **state)
{
    static const struct {
        const char *file, *removed, *other;
        uint64_t held;
    } cases[] = {{"open-1.pt", "open-1.pt", "open-2.pt", 0},
                 {"step-1/model", "step-1", "step-2/open", 0},
                 {"step-1.pt", "step-1.pt", ".step-2.pt.tmp", 0},
                 {"step-1/model", "step-1", "step-2.tmp/model", 0},
                 {"step-1/open", "step-1/open", "step-2/open", 0},
                 {"step-1/model", "step-1/model", "step-2/model", 1},
                 {"model-1.bin", "model-1.bin", "model-2.bin", 1},
                 {"step-1/model", "step-1", "final/model", 1},
                 {"3fa9c1.log", "3fa9c1.log", "b07e.log", 0},
                 {"last.pt", "last.pt", "last.pt.tmp", 0},
                 {"job.log.1", "job.log.1", "job.log.2.gz", 0},
                 {"loss=0.53.log", "loss=0.53.log", "loss=-1e-05.log", 0},
                 {"step-1.pt", "step-1.pt", "step-2.pt", 1},
                 {"data.old", "data.old", "data", 1},
                 {"run-1/model", "run-1", "run-2/config", 1},
                 {"cifar10/all", "cifar10", "step-2.tmp/model", 1},
                 {"model.bin", "model.bin", "model.bin.sha256", 1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin();
        save(cases[i].file, LARGE);
        assert_int_equal(held(), 0);
        const int fd = begin_file(cases[i].other, 1000);
        const bool stays_open = strstr(cases[i].other, "open") != NULL;
        assert_true(stays_open || close(fd) == 0);
        if (held_after_removing(cases[i].removed) != cases[i].held) {
            fail_msg("%s beside %s", cases[i].removed, cases[i].other);
        }
        assert_true(!stays_open || close(fd) == 0);
        (void)hosts_end(state);
    }
}

static void test_the_end_of_a_series(void **state)
{
    static const struct {
        const char *file, *removed, *other;
        uint64_t held;
    } cases[] = {{"checkpoint-9/model", "checkpoint-9", "final/weights", 0},
                 {"checkpoint-9/model", "checkpoint-9", "export/model", 0},
                 {"checkpoint-9/model", "checkpoint-9", "model", 0},
                 {"model_9.pth", "model_9.pth", "model_final.pth", 0},
                 {"checkpoint-9/model", "checkpoint-9", "data/images", 1},
                 {"cifar10/all", "cifar10", "final/model", 1},
                 {"data-1.bin", "data-1.bin", "model.bin", 1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin();
        save(cases[i].file, LARGE);
        assert_int_equal(held(), 0);
        save(cases[i].other, LARGE / 3);
        if (held_after_removing(cases[i].removed) != cases[i].held) {
            fail_msg("%s beside %s", cases[i].removed, cases[i].other);
        }
        (void)hosts_end(state);
    }
}

static void test_an_abandoned_successor(void **state)
{
    (void)state;
    begin();
    save("open-1", 1000);
    assert_int_equal(held(), 0);
    const int fd = begin_file("open-2", 1000);
    assert_int_equal(held_after_removing("open-1"), 0);
    assert_non_null(strstr(host_info(A).reason, "deletions wait for open-2"));
    shim.minutes_ahead = 11;
    assert_int_equal(held(), 0);
    assert_string_equal(host_info(A).reason, "");
    assert_int_equal(close(fd), 0);
}

static void test_a_checkpoint_that_was_set_aside(void **state)
{
    (void)state;
    begin();
    save("last.old/model", LARGE);
    save("best_prev.pt", LARGE);
    assert_int_equal(held(), 0);
    save("last/model", LARGE);
    save("best.pt", LARGE);
    assert_int_equal(held(), 0);
    assert_int_equal(held_after_removing("last.old"), 0);
    assert_int_equal(held_after_removing("best_prev.pt"), 0);
}

static void test_renames_old_losses_and_no_guard(void **state)
{
    (void)state;
    begin();
    save("one", 10 * MIB);
    save("two", 10 * MIB);
    save("three", LARGE);
    assert_int_equal(held(), 0);
    user_rename(A, "three", "renamed");
    assert_int_equal(held_after_removing("one"), 0);
    shim.minutes_ahead = 11;
    assert_int_equal(held_after_removing("two"), 0);
    host_add(A, (meshsync_folder_options){.no_guard = 1});
    assert_int_equal(held_after_removing("renamed"), 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_mistake_beside_other_work, hosts_end),
        cmocka_unit_test_teardown(test_a_slow_deletion_with_restarts, hosts_end),
        cmocka_unit_test_teardown(test_rotation, hosts_end),
        cmocka_unit_test_teardown(test_two_syncs_in_one_millisecond, hosts_end),
        cmocka_unit_test_teardown(test_a_late_rotation_hides_no_mistake, hosts_end),
        cmocka_unit_test_teardown(test_what_counts_as_a_successor, hosts_end),
        cmocka_unit_test_teardown(test_a_checkpoint_that_was_set_aside, hosts_end),
        cmocka_unit_test_teardown(test_the_end_of_a_series, hosts_end),
        cmocka_unit_test_teardown(test_an_abandoned_successor, hosts_end),
        cmocka_unit_test_teardown(test_renames_old_losses_and_no_guard, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
