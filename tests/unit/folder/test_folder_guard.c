/* SPDX-License-Identifier: Apache-2.0 */
/* A folder holds deletions by its net loss, whatever the files are called. A single node is not
 * started, so it sees the directory only when a test syncs it. */
#include <time.h>

#include "unit/folder/folder_kit.h"

enum { MIB = 1 << 20, LARGE = 20 * MIB };

static meshsync_error error;
static uint64_t ignore_bytes;

static void restart(void)
{
    host_close(A);
    host_open(A);
}

static void begin(void)
{
    hosts_begin(1);
    host_add(A, (meshsync_folder_options){.guard_bytes = 16 * MIB});
    user_write(A, ".meshignore", "*.tmp");
    host_sync(A);
    ignore_bytes = host_info(A).bytes;
    restart();
}

static const char *numbered(const char *prefix, int number, const char *suffix)
{
    static char path[64];
    (void)snprintf(path, sizeof path, "%s%d%s", prefix, number, suffix);
    return path;
}

/* The file is sparse, and old enough to have settled. */
static void save(const char *path, off_t size)
{
    const struct timespec times[] = {{1000, 1}, {1000, 1}};
    user_write_sized(A, path, path, 0);
    const int fd = openat(hosts[A].fd, path, O_WRONLY);
    assert_true(fd >= 0 && ftruncate(fd, size) == 0);
    assert_true(futimens(fd, times) == 0 && close(fd) == 0);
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

static uint64_t keys(void)
{
    meshsync_collection_info info = {.size = sizeof info};
    API_OK(meshsync_collection_find(hosts[A].space, "f", &info, &error));
    return info.entries;
}

static void save_many(const char *prefix, int from, int to, off_t size)
{
    for (int i = from; i < to; i++) {
        save(numbered(prefix, i, ""), size);
    }
}

static void test_new_files_wait_and_end_a_hold(void **state)
{
    for (int variant = 0; variant < 4; variant++) {
        const char *again = variant % 2 != 0 ? "out/a" : "out/b";
        begin();
        save("notes", 10);
        save_many("out/a", 0, 240, 50);
        assert_int_equal(held(), 0);
        user_remove(A, "out");
        if (variant != 0) {
            assert_int_equal(held(), 240);
        }
        save_many(again, 0, 30, 51);
        assert_int_equal(held(), variant % 2 != 0 ? 210 : 240);
        assert_non_null(strstr(host_info(A).reason, "new files are held"));
        if (variant >= 2) {
            restart();
            shim.minutes_ahead = 120;
        }
        save("notes", 11); /* Only this edit is committed. */
        assert_true(held() > 0 && keys() == 242);
        assert_int_equal(host_info(A).bytes % 50, (11 + ignore_bytes) % 50);
        save_many(again, 30, 125, 51);
        assert_int_equal(held(), 0);
        assert_int_equal(keys(), 127);
        assert_int_equal(host_info(A).bytes, 125 * 51 + 11 + ignore_bytes);
        (void)hosts_end(state);
    }
}

static void test_the_default_needs_half_of_the_bytes(void **state)
{
    (void)state;
    begin();
    save_many("old/", 0, 130, 50);
    assert_int_equal(held(), 0);
    save_many("new/", 0, 125, 50);
    assert_int_equal(held(), 0);
    assert_int_equal(held_after_removing("old"), 0);
    assert_int_equal(held_after_removing("new"), 125);
    API_OK(meshsync_folder_approve(hosts[A].space, "f", NULL, NULL, &error));
    save("pack", MIB);
    save_many("loose/", 0, 150, 50);
    assert_int_equal(held(), 0);
    assert_int_equal(held_after_removing("loose"), 0);
    restart();
    assert_int_equal(held_after_removing("pack"), 1);
    assert_non_null(strstr(host_info(A).reason, "before the hold"));
}

static void test_a_partial_decision_leaves_the_rest(void **state)
{
    uint64_t count = 0;
    (void)state;
    begin();
    save_many("data/", 0, 4, 6 * MIB);
    assert_int_equal(held(), 0);
    assert_int_equal(held_after_removing("data"), 4);
    save("new", 10);
    API_OK(meshsync_folder_approve(hosts[A].space, "f", "data/[012]", &count, &error));
    restart();
    assert_true(count == 3 && held() == 1 && keys() == 2);
    for (uint64_t expected = 2; expected-- > 0;) {
        API_OK(meshsync_folder_approve(hosts[A].space, "f", NULL, &count, &error));
        assert_true(count == expected && host_info(A).files == 2 && keys() == 2);
    }
}

/* The oracle keeps every size that the collection has had, and looks for the peak among them. */
static void test_against_the_history_of_sizes(void **state)
{
    enum { STEPS = 120, KEYS = 4, PERCENT = 30 };
    const meshsync_policy policy = {
        .size = sizeof policy, .guard_keys = KEYS, .guard_percent = PERCENT};
    const int64_t start_ms = (time(NULL) + 120) * 1000;
    int sizes[STEPS + 1] = {1}, left_at[STEPS + 1] = {0}, count = 1;
    int first = 0, next = 0, minute = 0, peak = 0, holds = 0, synced = 0;
    unsigned seed = 66;
    bool is_holding = false;
    (void)state;
    begin();
    API_OK(meshsync_collection_set_policy(hosts[A].space, "f", &policy, &error));
    for (int step = 0; step < STEPS; step++) {
        minute += rand_r(&seed) % 3;
        shim.fixed_ms = start_ms + minute * 60000;
        for (int i = rand_r(&seed) % 8; i > 0 && first < synced; i--) {
            user_remove(A, numbered("f", first++, ""));
        }
        for (int i = rand_r(&seed) % 7; i > 0; i--) {
            save(numbered("f", next++, ""), 20);
        }
        if (step % 7 == 0) {
            restart();
        }
        const int size = 1 + next - first;
        if (!is_holding) {
            left_at[count - 1] = minute;
            peak = 0;
            for (int i = 0; i < count; i++) {
                peak = minute - left_at[i] < 10 && sizes[i] > peak ? sizes[i] : peak;
            }
        }
        is_holding = peak - size > KEYS && (peak - size) * 100 > PERCENT * peak;
        holds += is_holding;
        if (!is_holding) {
            sizes[count++] = size;
            synced = next;
        }
        if ((held() > 0) != is_holding || keys() != (uint64_t)sizes[count - 1]) {
            fail_msg("step %d: %d files after a peak of %d", step, size, peak);
        }
    }
    assert_in_range(holds, 10, STEPS - 10);
}

/* Returns the held deletions of the first stall that B knows of, or -1. */
static int64_t stall_at_b(void)
{
    meshsync_folder_stall stall = {.size = sizeof stall};
    assert_true(meshsync_folder_sync(hosts[A].space, "f", 60000, &error) != MESHSYNC_E_TIMEOUT);
    hosts_exchange();
    assert_int_equal(meshsync_folder_stall_at(hosts[A].space, "f", 0, &stall, &error),
                     MESHSYNC_E_END);
    assert_int_equal(meshsync_folder_stall_at(hosts[B].space, "e", 0, &stall, &error),
                     MESHSYNC_E_END);
    const meshsync_status status = meshsync_folder_stall_at(hosts[B].space, "f", 0, &stall, &error);
    assert_true(status == MESHSYNC_E_END || strstr(stall.message, "(A)") != NULL);
    return status == MESHSYNC_OK ? (int64_t)stall.held_deletions : -1;
}

static void test_colleagues_see_stalls(void **state)
{
    char away[API_PATH_BYTES_MAX];
    (void)state;
    hosts_begin(2);
    api_join(away, hosts_root, "away");
    host_add(A, (meshsync_folder_options){.guard_bytes = 10});
    save("one", 100);
    assert_int_equal(stall_at_b(), -1);
    user_remove(A, "one");
    assert_int_equal(stall_at_b(), 1);
    save("two", 100);
    assert_int_equal(stall_at_b(), -1);
    for (int removes = 0; removes <= 1; removes++) {
        assert_int_equal(rename(hosts[A].directory, away), 0);
        assert_int_equal(stall_at_b(), 0);
        host_close(A);
        host_connect(A);
        API_OK(removes ? meshsync_folder_remove(hosts[A].space, "f", &error) : MESHSYNC_OK);
        assert_int_equal(rename(away, hosts[A].directory), 0);
        assert_int_equal(stall_at_b(), -1);
    }
}

static void test_peers_widen_only_the_modes_that_they_set(void **state)
{
    static const struct {
        int host;
        bool edits;
        mode_t set, at_b;
    } steps[] = {{A, false, 0600, 0600}, {A, false, 0640, 0640}, {A, true, 0664, 0664},
                 {B, false, 0640, 0640}, {A, false, 0600, 0600}, {A, false, 0666, 0600},
                 {A, true, 0664, 0600}};
    struct stat found;
    (void)state;
    hosts_begin(2);
    host_add(A, (meshsync_folder_options){.all_modes = 1});
    host_add(B, (meshsync_folder_options){.all_modes = 1});
    for (int i = 0; i < (int)(sizeof steps / sizeof *steps); i++) {
        if (steps[i].edits || i == 0) {
            user_write(A, "file", numbered("", i, ""));
        }
        assert_int_equal(fchmodat(hosts[steps[i].host].fd, "file", steps[i].set, 0), 0);
        hosts_settle();
        assert_int_equal(fstatat(hosts[B].fd, "file", &found, 0), 0);
        assert_int_equal(found.st_mode & 0777, steps[i].at_b);
    }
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
        cmocka_unit_test_teardown(test_new_files_wait_and_end_a_hold, hosts_end),
        cmocka_unit_test_teardown(test_the_default_needs_half_of_the_bytes, hosts_end),
        cmocka_unit_test_teardown(test_a_partial_decision_leaves_the_rest, hosts_end),
        cmocka_unit_test_teardown(test_against_the_history_of_sizes, hosts_end),
        cmocka_unit_test_teardown(test_colleagues_see_stalls, hosts_end),
        cmocka_unit_test_teardown(test_peers_widen_only_the_modes_that_they_set, hosts_end),
        cmocka_unit_test_teardown(test_rotation, hosts_end),
        cmocka_unit_test_teardown(test_two_syncs_in_one_millisecond, hosts_end),
        cmocka_unit_test_teardown(test_a_checkpoint_that_was_set_aside, hosts_end),
        cmocka_unit_test_teardown(test_renames_old_losses_and_no_guard, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
