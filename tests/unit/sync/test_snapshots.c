/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests syncing with peers that have discarded changes. Nodes must converge through any member,
 * install a snapshot only if changes cannot help, and never show a deleted value again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "unit/sync/snapshot_fixture.h"

static uint32_t agreeing(uint32_t node)
{
    struct msy_agreement agreement;
    msy_mesh_agreement(rig.nodes[node].mesh, rig.nodes[node].space, 1, &agreement);
    return agreement.agree;
}

static void a_newcomer_installs_a_snapshot(void **state)
{
    (void)state;
    open_nodes(2);
    overwrite(0, "key", 5);
    rig_put(&rig, 0, "gone", "soon");
    rig_delete(&rig, 0, "gone");
    rig_put(&rig, 0, "stays", "here");
    rig_forget(&rig, 0);
    rig_put(&rig, 0, "later", "than the cut");
    join(1, 0);
    while (rig.nodes[1].synced == 0) { /* The data is complete when it first counts as synced. */
        assert_true(rig.now_ms < 2000);
        rig_run(&rig, 1);
    }
    assert_true(rig_lives(&rig, 1, "stays") && rig_lives(&rig, 1, "later"));
    assert_false(rig_lives(&rig, 1, "gone"));
    check_equal(0, 1);
    rig_put(&rig, 0, "stays", "and changes");
    rig_put(&rig, 1, "new", "here");
    rig_run(&rig, 5); /* Pushes work at once in both directions. */
    assert_true(rig_same(&rig, 0, 1));
    check_equal(0, 1);
    assert_int_equal(rig.nodes[1].installs, 1);
    assert_int_equal(rig.nodes[0].went + rig.nodes[1].went, 0);
    assert_int_equal(agreeing(0) + agreeing(1), 2);
    rig_close(&rig);
}

static void a_current_peer_adopts_without_a_download(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    join(2, 1);
    overwrite(0, "key", 5);
    check_equal(0, 2);
    const uint64_t changes = rig_changes(&rig, 2);
    const uint64_t bytes = bytes_between(0, 1);
    rig_forget(&rig, 0);
    rig_run(&rig, 100);
    assert_true(bytes_between(0, 1) - bytes < 1000);
    check_equal(0, 2);
    assert_int_equal(held_count(1) + held_count(2), 2);
    assert_int_equal(rig.nodes[1].installs + rig.nodes[2].installs, 0);
    assert_int_equal(rig_changes(&rig, 2), changes);
    rig_close(&rig);
}

static void concurrent_signers_cause_no_downloads(void **state)
{
    (void)state;
    open_nodes(2);
    join(1, 0);
    for (uint32_t round = 0; round < 4; round++) {
        overwrite(round % 2, "key", 2);
        settle();
        rig_forget(&rig, 0);
        rig_forget(&rig, 1);
    }
    check_equal(0, 1);
    settle();
    assert_int_equal(rig.nodes[0].installs + rig.nodes[1].installs, 0);
    assert_int_equal(agreeing(0) + agreeing(1), 2);
    rig_close(&rig);
}

/* Node 2 has a value, but sleeps through its deletion. Node 1 discards both changes. */
static void a_deleted_value_stays_deleted(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    join(2, 0);
    rig_put(&rig, 0, "a1", "lives");
    rig_put(&rig, 0, "a2", "lives");
    settle();
    assert_true(rig_lives(&rig, 2, "a1"));
    rig_break(&rig, 2, 0, true);
    rig_break(&rig, 2, 1, true);
    rig_delete(&rig, 0, "a1");
    overwrite(0, "later", 3);
    settle();
    rig_forget(&rig, 1);
    rig_put(&rig, 2, "mine", "written offline");
    rig_heal(&rig, 2, 1);
    rig_dial(&rig, 2, 1);
    check_equal(0, 2);
    assert_int_equal(rig.nodes[2].installs, 1);
    assert_false(rig_lives(&rig, 2, "a1"));
    assert_true(rig_lives(&rig, 2, "a2") && rig_lives(&rig, 0, "mine"));
    rig_close(&rig);
}

/* The peer with the gap has later changes than the archive, which must be asked all the same. */
static void changes_are_preferred_to_an_image(void **state)
{
    (void)state;
    open_nodes(3);
    join(1, 0);
    overwrite(0, "key", 5);
    settle();
    rig_forget(&rig, 0);
    rig_break(&rig, 0, 1, true);
    rig_put(&rig, 0, "last", "only here");
    join(2, 0);
    rig_dial(&rig, 2, 1);
    check_equal(0, 2);
    assert_int_equal(rig.nodes[2].installs, 0);
    assert_true(rig_changes(&rig, 2) > 5 * KEYS);
    rig_close(&rig);
}

static void split(bool apart)
{
    for (uint32_t i = 0; i < 4; i++) {
        if (apart) {
            rig_break(&rig, i / 2, 2 + i % 2, true);
        } else {
            rig_heal(&rig, i / 2, 2 + i % 2);
        }
    }
}

static void both_sides_of_a_partition_compact(void **state)
{
    (void)state;
    open_nodes(5);
    for (uint32_t i = 1; i < 4; i++) {
        join(i, 0);
    }
    settle();
    rig_dial(&rig, 3, 2);
    overwrite(0, "left", 2);
    overwrite(2, "right", 2);
    settle();
    split(true);
    overwrite(0, "left", 3);
    overwrite(2, "right", 3);
    rig_delete(&rig, 0, "left 2");
    rig_delete(&rig, 2, "right 2");
    rig_put(&rig, 0, "end", "of the left");
    rig_put(&rig, 2, "end", "of the right");
    settle();
    for (uint32_t i = 0; i < 4; i++) {
        rig_forget(&rig, i);
    }
    split(false);
    for (uint32_t i = 1; i < 4; i++) {
        check_equal(0, i);
    }
    join(4, 3); /* A newcomer needs the images of both sides. */
    check_equal(0, 4);
    for (uint32_t i = 0; i < 5; i++) {
        assert_false(rig_lives(&rig, i, "left 2") || rig_lives(&rig, i, "right 2"));
        assert_in_range(rig.nodes[i].installs, i == 4 ? 2 : 0, 2);
    }
    rig_close(&rig);
}

/* The session with a newcomer ends after each millisecond in turn. */
static void a_session_may_end_at_any_moment(void **state)
{
    bool over = false;
    uint32_t ms = 0;
    (void)state;
    for (; !over; ms++) {
        assert_true(ms < 200);
        open_nodes(3);
        join(1, 0);
        overwrite(0, "key", 2);
        settle();
        rig_delete(&rig, 0, "key 3");
        rig_put(&rig, 0, "last", "before the cut");
        settle();
        rig_forget(&rig, 0);
        settle();
        rig_forget(&rig, 1);
        rig_break(&rig, 2, 1, true);
        join(2, 0);
        rig_run(&rig, ms);
        over = rig.nodes[2].synced > 0;
        rig_break(&rig, 2, 0, true);
        rig_put(&rig, 0, "later", "than the break");
        rig_heal(&rig, 2, 1);
        rig_dial(&rig, 2, 1);
        check_equal(0, 2);
        assert_false(rig_lives(&rig, 2, "key 3"));
        assert_int_equal(rig.nodes[2].installs, 1);
        rig_close(&rig);
    }
    assert_true(ms > 10);
}

static void both_sides_write_during_an_install(void **state)
{
    char key[32];
    (void)state;
    open_nodes(2);
    join(1, 0);
    settle();
    rig_break(&rig, 0, 1, false);
    overwrite(0, "key", 5);
    rig_forget(&rig, 0);
    rig.latency_ms = 10;
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "new %u", i);
        rig_put(&rig, i % 2, key, "value");
        rig_run(&rig, 10);
    }
    assert_int_equal(rig.nodes[1].installs, 1);
    check_equal(0, 1);
    for (uint32_t i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof key, "new %u", i);
        assert_true(rig_lives(&rig, 1, key));
    }
    rig_close(&rig);
}

/* Node 2 waits at node 1, whose channel must survive the swap. */
static void a_newcomer_passes_the_snapshot_on(void **state)
{
    (void)state;
    open_nodes(3);
    overwrite(0, "key", 5);
    rig_forget(&rig, 0);
    rig_join(&rig, 1);
    rig_break(&rig, 2, 0, true);
    join(2, 1);
    rig_run(&rig, 100);
    rig_dial(&rig, 1, 0);
    check_equal(0, 2);
    assert_int_equal(rig.nodes[2].installs, 1);
    assert_int_equal(rig.nodes[2].went, 0);
    rig_close(&rig);
}

/* The newcomer gets all or nothing of a snapshot, so the loss of its source leaves no doubt. */
static void a_source_that_returns_to_a_backup_is_healed(void **state)
{
    (void)state;
    open_nodes(2);
    rig_put(&rig, 0, "gone", "soon");
    rig_backup(&rig, 0);
    rig_delete(&rig, 0, "gone");
    overwrite(0, "key", 2);
    rig_forget(&rig, 0);
    join(1, 0);
    check_equal(0, 1);
    rig_restore(&rig, 0);
    assert_true(rig_lives(&rig, 0, "gone"));
    rig_put(&rig, 0, "new", "after the restore");
    check_equal(0, 1);
    assert_false(rig_lives(&rig, 0, "gone"));
    assert_true(rig_lives(&rig, 1, "new"));
    assert_int_equal(rig.nodes[0].installs, 1);
    rig_close(&rig);
}

static void a_newcomer_pays_only_for_live_data(void **state)
{
    (void)state;
    open_nodes(2);
    for (uint32_t i = 0; i < 3000; i++) {
        rig_put(&rig, 0, "sensor", i % 2 == 0 ? "on" : "off");
    }
    rig_forget(&rig, 0);
    join(1, 0);
    check_equal(0, 1);
    print_message("joining took %llu bytes\n", (unsigned long long)bytes_between(0, 1));
    assert_true(bytes_between(0, 1) < 8192);
    rig_close(&rig);
}

static void a_peer_behind_the_floor_has_a_known_lag(void **state)
{
    meshsync_peer_info info = {.size = sizeof info};
    (void)state;
    open_nodes(2);
    join(1, 0);
    settle();
    rig.nodes[1].deaf = true;
    overwrite(0, "key", 5);
    rig_forget(&rig, 0);
    rig_run(&rig, 1000);
    assert_int_equal(msy_mesh_peer_at(rig.nodes[0].mesh, 0, &info), MESHSYNC_OK);
    assert_int_equal(info.lag_changes, 5 * KEYS);
    assert_int_equal(msy_mesh_peer_at(rig.nodes[1].mesh, 0, &info), MESHSYNC_OK);
    assert_int_equal(info.state, MESHSYNC_PEER_SYNCING);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newcomer_installs_a_snapshot),
        cmocka_unit_test(a_current_peer_adopts_without_a_download),
        cmocka_unit_test(concurrent_signers_cause_no_downloads),
        cmocka_unit_test(a_deleted_value_stays_deleted),
        cmocka_unit_test(changes_are_preferred_to_an_image),
        cmocka_unit_test(both_sides_of_a_partition_compact),
        cmocka_unit_test(a_session_may_end_at_any_moment),
        cmocka_unit_test(both_sides_write_during_an_install),
        cmocka_unit_test(a_newcomer_passes_the_snapshot_on),
        cmocka_unit_test(a_source_that_returns_to_a_backup_is_healed),
        cmocka_unit_test(a_newcomer_pays_only_for_live_data),
        cmocka_unit_test(a_peer_behind_the_floor_has_a_known_lag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
