/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A crash, a failed store operation, a failed allocation or a full store at any point of an
 * installation leaves either the old copy or the complete new one. The installation then finishes,
 * and leaves nothing behind.
 */
#include <stdlib.h>
#include <unistd.h>

#include "install_kit.h"

enum fault { FAULT_CRASH, FAULT_ALLOCATION, FAULT_OPERATION };

/* A member with a snapshot and changes of its own, and a hub with a concurrent snapshot. */
struct scene {
    struct kit hub, member;
    meshsync_digest before, after;
};

static void reopen_replica(struct kit *kit)
{
    kit->alloc.fail_at = 0;
    kit_reopen(kit);
}

static void assert_whole(const struct scene *scene, struct kit *node)
{
    const meshsync_digest now = digest_of(node);
    assert_true(memcmp(now.digest, scene->before.digest, sizeof now.digest) == 0 ||
                memcmp(now.digest, scene->after.digest, sizeof now.digest) == 0);
}

/* Installs until a step fails. */
static meshsync_status try_install(struct kit *hub, struct kit *node, struct fail_plan *plan,
                                   struct reports *reports)
{
    struct download load;
    meshsync_status status = MESHSYNC_OK;
    assert_true(download_open(&load, hub, 0));
    for (reports->staged = MSY_STAGED_MORE;
         status == MESHSYNC_OK && reports->staged == MSY_STAGED_MORE;) {
        const uint64_t fail_at = node->alloc.fail_at;
        node->alloc.fail_at = 0;
        download_read(&load, node, 1500);
        node->alloc.fail_at = fail_at;
        plan->armed = true;
        status = download_submit(&load, node, reports);
        plan->armed = false;
    }
    while (status == MESHSYNC_OK && msy_replica_has_work(node->machine)) {
        plan->armed = true;
        status = try_work(node, 40, reports);
        plan->armed = false;
    }
    download_close(&load);
    return status;
}

static void scene_open(struct scene *scene)
{
    struct msy_ticket ticket;
    struct kit probe;
    struct reports reports = {0};
    found_space(&scene->hub, 1, &ticket);
    add_member(&scene->member, 2, &scene->hub, &ticket);
    put_keys(&scene->hub, 0, 4, 300);
    send_changes(&scene->member, &scene->hub, 0);
    for (uint32_t i = 0; i < 3; i++) {
        put_keys(&scene->hub, 0, 2, 4);
        put_keys(&scene->member, 1, 3, 4);
    }
    compact(&scene->hub);
    compact(&scene->member);
    put_keys(&scene->member, 9, 1, 4);
    scene->before = digest_of(&scene->member);
    kit_clone(&probe, &scene->member);
    stage_images(&probe, &scene->hub, &reports);
    finish_work(&probe, &reports);
    assert_int_equal(reports.swaps, 1);
    scene->after = digest_of(&probe);
    kit_close(&probe);
}

/* Returns false if the installation ended before the n-th point of failure. */
static bool run_fault(struct scene *scene, enum fault fault, uint64_t n)
{
    struct fail_plan plan = {0};
    struct reports reports = {0};
    struct kit node;
    kit_clone(&node, &scene->member);
    struct msy_store *memory = node.store;
    if (fault == FAULT_OPERATION) {
        msy_replica_close(node.machine);
        node.machine = NULL;
        node.store = fail_store_open(memory, &plan);
        kit_reopen(&node);
        fail_plan_at(&plan, n, (uint32_t)n);
        plan.armed = false;
    }
    msy_store_memory_fail_at(memory, fault == FAULT_CRASH ? n : 0);
    node.alloc.fail_at = fault == FAULT_ALLOCATION ? n : 0;
    const meshsync_status status = try_install(&scene->hub, &node, &plan, &reports);
    const bool fired = fault == FAULT_CRASH        ? msy_store_memory_failed(memory)
                       : fault == FAULT_ALLOCATION ? node.alloc.fail_at == 0
                                                   : plan.fired;
    assert_true(fired || (status == MESHSYNC_OK && reports.swaps == 1));
    assert_int_not_equal(reports.staged, MSY_STAGED_REFUSED); /* The peer is never blamed. */
    msy_store_memory_fail_at(memory, 0);
    plan.left = 0;
    reopen_replica(&node);
    assert_whole(scene, &node);
    node.now_ms += 3600000;
    OK(try_install(&scene->hub, &node, &plan, &reports));
    const meshsync_digest now = digest_of(&node);
    assert_memory_equal(now.digest, scene->after.digest, sizeof now.digest);
    assert_int_equal(now.changes, scene->after.changes);
    assert_no_leftovers(&node);
    if (n % 16 == 0) {
        assert_verifies(&node);
    }
    kit_close(&node);
    return fired;
}

static void run_faults(enum fault fault, uint64_t points_min)
{
    struct scene *scene = (struct scene *)calloc(1, sizeof *scene);
    uint64_t n = 1;
    assert_non_null(scene);
    scene_open(scene);
    while (run_fault(scene, fault, n)) {
        n += 1;
    }
    print_message("%llu points of failure\n", (unsigned long long)n);
    assert_true(n > points_min);
    kit_close(&scene->member);
    kit_close(&scene->hub);
    free(scene);
}

static void test_crash_at_every_write(void **state)
{
    (void)state;
    run_faults(FAULT_CRASH, 200);
}

static void test_failed_allocations(void **state)
{
    (void)state;
    run_faults(FAULT_ALLOCATION, 50);
}

/* Reads and writes fail with each status that they can have, including that of a full disk. */
static void test_failed_store_operations(void **state)
{
    (void)state;
    run_faults(FAULT_OPERATION, 1000);
}

/* ---- A store with a size limit ---- */

static void remove_store(const char *path)
{
    static const char *const names[] = {"data.mdb", "lock.mdb", "writer.lock", "journal"};
    char file[512];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)snprintf(file, sizeof file, "%s/%s", path, names[i]);
        (void)unlink(file);
    }
    assert_int_equal(rmdir(path), 0);
}

/* With growing limits, the space runs out before the download, then while the copy is built. */
static void test_full_store(void **state)
{
    struct kit hub;
    struct kit node;
    struct msy_ticket ticket;
    struct reports reports = {0};
    char path[256];
    uint32_t early = 0;
    uint32_t late = 0;
    uint64_t delay_ms = 0;
    (void)state;
    (void)snprintf(path, sizeof path, "%s/install-XXXXXX",
                   getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    assert_non_null(mkdtemp(path));
    found_space(&hub, 1, &ticket);
    for (uint32_t i = 0; i < 42; i++) {
        put_keys(&hub, i % 40 * 100, 100, 200);
    }
    compact(&hub);
    kit_open(&node, 2, NULL);
    open_limited(&node, path, 1 << 20);
    join_space(&node, &ticket);
    OK(kit_schema(&node, "values", MESHSYNC_REGISTER, 0).status);
    for (uint64_t bytes_max = 1 << 20; reports.swaps == 0; bytes_max += 640 << 10) {
        struct download load;
        assert_true(bytes_max < 16 << 20);
        open_limited(&node, path, bytes_max);
        node.now_ms += early % 2 == 0 ? delay_ms : 0; /* Reopening ends the pause too. */
        assert_true(download_open(&load, &hub, 0));
        download_all(&load, &node, 65536, &reports);
        const bool staged = reports.staged == MSY_STAGED_COMPLETE;
        finish_work(&node, &reports);
        if (reports.swaps == 0) {
            assert_int_equal(reports.staged, MSY_STAGED_LATER);
            assert_non_null(strstr(reports.alarm, "more bytes"));
            assert_true(reports.delay_ms > delay_ms);
            assert_true(note_of(&node).missing_bytes > 0);
            assert_no_leftovers(&node);
            delay_ms = reports.delay_ms;
            early += staged ? 0 : 1;
            late += staged ? 1 : 0;
            const uint32_t alarms = reports.alarms;
            download_all(&load, &node, 65536, &reports); /* Too early for another attempt. */
            assert_int_equal(reports.staged, MSY_STAGED_LATER);
            assert_int_equal(reports.alarms, alarms);
            put_keys(&node, 9000, 1, 4); /* The old copy still works. */
        }
        download_close(&load);
    }
    assert_true(early > 0 && late > 0);
    assert_int_equal(note_of(&node).missing_bytes, 0);
    send_changes(&hub, &node, 0);
    assert_same(&node, &hub);
    assert_verifies(&node);
    kit_close(&node);
    kit_close(&hub);
    remove_store(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_crash_at_every_write),
        cmocka_unit_test(test_failed_allocations),
        cmocka_unit_test(test_failed_store_operations),
        cmocka_unit_test(test_full_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
