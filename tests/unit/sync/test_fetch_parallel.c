/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests when a fetch is split among peers. A peer that lies about the parts may only cost time.
 * tests/sim/test_parallel_fetch.c measures the speedup.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "sync/fetch.h"
#include "sync/fetch_parallel.h"
#include "unit/mesh/rig.h"

enum { LATE = 3, NODES = 4, CHANGES = 400, SETTLE_MS = 60000 };
enum { PEER_BYTES_PER_S = 100000, BURST_BYTES = 4096 };

static struct rig rig;

static void write_some(uint32_t count, uint32_t writers)
{
    for (uint32_t i = 0; i < count; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "key %u", i);
        rig_put(&rig, i % writers, key, "a value");
        if (i % 10 == 0) {
            rig_run(&rig, 1);
        }
    }
}

/* Three that have it all, and a late one that comes back to them. */
static void open_late(uint32_t count)
{
    rig_open(&rig, NODES);
    for (uint32_t i = 0; i < NODES; i++) {
        rig.nodes[i].peer_rate = PEER_BYTES_PER_S;
        rig.nodes[i].burst = BURST_BYTES;
        rig_restart(&rig, i);
    }
    rig.latency_ms = 5;
    rig_found(&rig);
    for (uint32_t i = 1; i < NODES; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
        assert_true(rig_settle(&rig, SETTLE_MS));
    }
    for (uint32_t i = 1; i < LATE; i++) {
        rig_dial(&rig, LATE, i);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < LATE; i++) {
        rig_break(&rig, LATE, i, true);
    }
    write_some(count, 2);
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < LATE; i++) {
        rig_heal(&rig, LATE, i);
    }
}

static struct msy_mesh_stats stats_of(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[node].mesh, &stats);
    return stats;
}

static uint64_t sent(void)
{
    return stats_of(0).changes_out + stats_of(1).changes_out + stats_of(2).changes_out;
}

static void close_equal(void)
{
    for (uint32_t i = 0; i < 20 && !rig_same(&rig, 0, LATE); i++) {
        assert_true(rig_settle(&rig, SETTLE_MS));
        rig_run(&rig, 1000);
    }
    for (uint32_t i = 1; i < NODES; i++) {
        assert_true(rig_same(&rig, 0, i));
        assert_int_equal(rig.nodes[i].alarms, 0);
        assert_false(rig.nodes[i].failed);
    }
    rig_close(&rig);
}

static void much_is_shared_and_little_is_not(void **state)
{
    (void)state;
    for (uint32_t shares = 0; shares < 2; shares++) {
        rig.shares = shares == 1;
        open_late(CHANGES);
        uint64_t before = sent();
        uint64_t lacks = rig_changes(&rig, 0) - rig_changes(&rig, LATE);
        while (!rig_same(&rig, 0, LATE)) {
            rig_run(&rig, 1);
        }
        assert_int_equal(sent() - before, lacks);
        assert_int_equal(stats_of(LATE).changes_again, 0);
        assert_true(rig.shares == (stats_of(LATE).parts_in > 0));
        close_equal();
    }
}

static void wait_for_share(void)
{
    while (rig.nodes[LATE].mesh->spaces[0]->fetch->parts == NULL) {
        rig_run(&rig, 1);
        assert_false(rig_same(&rig, 0, LATE));
    }
}

/* Lets a peer tell the late one of a part. */
static void say_part(uint32_t node, uint64_t bytes, const struct msy_tip *tip)
{
    struct msy_mesh_event tick = {.type = MSY_MESH_TICK};
    const struct msy_mesh *mesh = rig.nodes[node].mesh;
    const struct msy_mesh *late = rig.nodes[LATE].mesh;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (memcmp(link->device, late->device, sizeof link->device) == 0) {
            assert_int_equal(msy_message_put_tips(&link->plain, MSY_MESSAGE_PART,
                                                  link->channels[0]->ours, bytes, tip, 1),
                             MESHSYNC_OK);
        }
    }
    rig_event(&rig, node, &tick);
}

/* Nobody has the part, or it is larger than was said; and the change may be one that is there. */
static void a_guide_that_lies_costs_time_alone(void **state)
{
    (void)state;
    rig.shares = true;
    for (uint32_t lie = 0; lie < 3; lie++) {
        open_late(CHANGES);
        wait_for_share();
        struct msy_tip tip = rig_tip(&rig, 0);
        tip.seq += lie == 0 ? 1000 : 0;
        memset(tip.actor.id, lie == 1 ? 0xAA : tip.actor.id[0], 1);
        memset(tip.hash, 0, sizeof tip.hash);
        msy_put_be64(tip.hash, tip.seq - 3);
        for (uint32_t node = 0; node < LATE; node++) {
            say_part(node, lie == 2 ? 10 : 2000, &tip);
        }
        close_equal();
    }
}

static void a_part_that_cannot_be_ends_the_session(void **state)
{
    (void)state;
    struct msy_tip tip = {.seq = 5};
    rig.shares = true;
    open_late(CHANGES);
    wait_for_share();
    uint32_t went = rig.nodes[LATE].went;
    msy_put_be64(tip.hash, 6); /* From 6 to 5. */
    for (uint32_t node = 0; node < LATE; node++) {
        say_part(node, 2000, &tip);
    }
    rig_run(&rig, 20);
    assert_true(rig.nodes[LATE].went > went);
    assert_int_equal(rig.nodes[LATE].went_status, MESHSYNC_E_PROTOCOL);
    close_equal();
}

/* At once, not only when the peer would have been too slow. */
static void the_parts_of_a_peer_that_went_come_from_others(void **state)
{
    (void)state;
    rig.shares = true;
    for (uint32_t gone = 0; gone < LATE; gone++) {
        open_late(CHANGES);
        wait_for_share();
        while (stats_of(LATE).parts_in < 8) {
            rig_run(&rig, 1);
        }
        rig_break(&rig, LATE, gone, true);
        uint64_t began_ms = rig.now_ms;
        while (!rig_same(&rig, gone == 0 ? 1 : 0, LATE)) {
            rig_run(&rig, 1);
        }
        assert_in_range(rig.now_ms - began_ms, 1, MSY_PULL_SLOW_MS - 1);
        rig_heal(&rig, LATE, gone);
        close_equal();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(much_is_shared_and_little_is_not),
        cmocka_unit_test(a_guide_that_lies_costs_time_alone),
        cmocka_unit_test(a_part_that_cannot_be_ends_the_session),
        cmocka_unit_test(the_parts_of_a_peer_that_went_come_from_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
