/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that no change is sent twice between two nodes at the switch from pushing to fetching,
 * however slow the receiver's disk is.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "sync/compare.h"
#include "sync/fetch_missing.h"
#include "unit/mesh/rig.h"

static struct rig rig;

enum { LARGE_BYTES = 200000, SETTLE_MS = 20000 };

static uint64_t sent(void)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[0].mesh, &stats);
    return stats.changes_out;
}

static void put_large(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        rig_put_large(&rig, 0, "large", LARGE_BYTES);
    }
}

static void open_pair(void)
{
    rig_open(&rig, 2);
    rig.nodes[0].lacks = MSY_FEATURE_PACKED; /* Else so little is sent that all may be pushed. */
    rig_restart(&rig, 0);
    rig_found(&rig);
    rig_join(&rig, 1);
}

/* The wire takes nothing, or again all that waits. */
static void wire(bool full)
{
    for (uint32_t i = 0; i < rig.links_count; i++) {
        struct rig_link *link = &rig.links[i];
        uint32_t side = link->node[0] == 0 ? 0 : 1;
        struct msy_mesh_event drained = {.type = MSY_MESH_LINK_DRAINED, .link = link->number[side]};
        link->full = full;
        if (!full) {
            rig_event(&rig, 0, &drained);
        }
    }
}

static void check_once(uint64_t before, uint64_t count)
{
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(sent() - before, count);
    rig_close(&rig);
}

/* More is committed at once than may be pushed, and the receiver still syncs the first of it when
 * it hears of the last. */
static void what_was_pushed_is_not_fetched(void **state)
{
    (void)state;
    open_pair();
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    uint64_t before = sent();
    rig.nodes[1].busy = true;
    wire(true);
    put_large(12);
    assert_in_range(sent() - before, 2, 11); /* Not all was pushed. */
    wire(false);
    rig_run(&rig, 500);
    rig_rest(&rig, 1);
    check_once(before, 12);
}

/* What is committed when a stream is about to end follows it: some pushed, the rest streamed. */
static void what_was_pushed_is_not_streamed(void **state)
{
    (void)state;
    open_pair();
    put_large(2);
    uint64_t before = sent();
    uint64_t lacks = rig_changes(&rig, 0);
    rig_dial(&rig, 1, 0);
    for (uint32_t i = 0; i < 1000 && sent() == before; i++) {
        wire(true);
        rig_run(&rig, 1);
    }
    assert_int_equal(sent() - before,
                     lacks); /* All of it waits for the wire, and no end is said. */
    put_large(8);
    assert_in_range(sent() - before, lacks + 1, lacks + 7);
    wire(false);
    check_once(before, lacks + 8);
}

/* A disk that takes long is no reason to ask again. */
static void a_slow_disk_is_waited_for(void **state)
{
    (void)state;
    open_pair();
    put_large(4);
    uint64_t before = sent();
    uint64_t lacks = rig_changes(&rig, 0);
    rig.nodes[1].busy = true;
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 2 * MSY_WANT_PROGRESS_MS);
    rig_rest(&rig, 1);
    check_once(before, lacks);
}

/* Under a steady load, the receiver is always still applying the latest push. */
static void a_lagging_receiver_requests_nothing(void **state)
{
    (void)state;
    struct rig_node *receiver = &rig.nodes[1];
    open_pair();
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    const uint64_t before = sent();
    for (uint32_t i = 0; i < 60; i++) {
        receiver->busy = true;
        rig_put(&rig, 0, "small", "a value");
        rig_run(&rig, 100);
        assert_int_equal(sent() - before, i + 1);
        const struct msy_replica_event latest = receiver->late[--receiver->late_count];
        rig_rest(&rig, 1);
        receiver->late[receiver->late_count++] = latest;
    }
    rig_rest(&rig, 1);
    check_once(before, 60);
}

/* Notes that find no room are left out: the whole vector follows when the wire takes more. */
static void notes_without_room_become_a_vector(void **state)
{
    (void)state;
    open_pair();
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    const struct msy_mesh_link *link = rig.nodes[0].mesh->links[0];
    wire(true);
    put_large(12);
    for (uint32_t i = 0; i < 1000 && !link->compare->vectors_due; i++) {
        rig_put(&rig, 0, "small", "a value");
        rig_run(&rig, 10);
    }
    assert_true(link->compare->vectors_due);
    wire(false);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_false(link->compare->vectors_due);
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_pushed_is_not_fetched),
        cmocka_unit_test(what_was_pushed_is_not_streamed),
        cmocka_unit_test(a_slow_disk_is_waited_for),
        cmocka_unit_test(a_lagging_receiver_requests_nothing),
        cmocka_unit_test(notes_without_room_become_a_vector),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
