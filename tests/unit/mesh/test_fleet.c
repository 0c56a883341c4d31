/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that what a hub sends, keeps and visits for a device does not depend on its other spaces,
 * and that nodes with many spaces find the shared ones, whichever side dials. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "presence/state.h"
#include "replica/common.h"
#include "unit/mesh/rig.h"

enum { HUB = 0, DEVICE = 1, SETTLE_MS = 5000 };

static struct rig rig;

static void add_spaces(uint32_t node, uint32_t count)
{
    const uint32_t shared = rig.nodes[node].space;
    for (uint32_t i = 0; i < count; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "other-%u", rig.nodes[node].mesh->spaces_count);
        rig_tell(&rig, node,
                 &(struct msy_replica_event){
                     .type = MSY_REPLICA_CREATE, .id = 1, .bytes = msy_key_name(name)});
    }
    rig.nodes[node].space = shared;
}

struct cost {
    uint64_t bytes, memory, visited;
};

/* The cost of a session in which the hub gains ten spaces, and the device writes. */
static struct cost session_cost(uint32_t spaces, uint32_t dialler)
{
    rig_open(&rig, 2);
    rig_found(&rig);
    add_spaces(HUB, spaces);
    rig_join(&rig, DEVICE);
    const struct rig_node *hub = &rig.nodes[HUB];
    const uint64_t memory = hub->mesh_alloc.bytes_used;
    rig_dial(&rig, dialler, 1 - dialler);
    rig_run(&rig, SETTLE_MS);
    struct cost cost = {.memory = hub->mesh_alloc.bytes_used - memory};
    for (uint32_t i = 0; i < 10; i++) {
        add_spaces(HUB, 1);
        rig_put(&rig, DEVICE, "key", "value");
        rig_run(&rig, 200);
    }
    assert_true(rig_same(&rig, HUB, DEVICE));
    cost.bytes = hub->mesh->stats.bytes_out;
    for (uint32_t i = msy_active_from(hub->replica, 0); i < hub->replica->spaces_count;
         i = msy_active_from(hub->replica, i + 1)) {
        cost.visited += 1;
    }
    rig_close(&rig);
    return cost;
}

static void other_spaces_cost_a_session_nothing(void **state)
{
    (void)state;
    for (uint32_t dialler = 0; dialler < 2; dialler++) {
        const struct cost few = session_cost(10, dialler), many = session_cost(300, dialler);
        assert_in_range(many.bytes, 1, few.bytes + 200); /* Timers have jitter. */
        assert_in_range(many.memory, 1, few.memory + 1024);
        assert_in_range(many.visited, 0, 1);
    }
}

static void shared_spaces_are_found(void **state)
{
    enum { HUB_MANY = 1, DEVICE_MANY = 2, HUB_DIALS = 4, LATE = 8 };
    (void)state;
    for (uint32_t way = 0; way < 2 * LATE; way++) {
        const uint32_t dialler = (way & HUB_DIALS) != 0 ? HUB : DEVICE;
        rig_open(&rig, 2);
        rig_found(&rig);
        rig_dial(&rig, dialler, 1 - dialler);
        rig_run(&rig, (way & LATE) != 0 ? 1000 : 0); /* The spaces come during the session. */
        add_spaces(HUB, (way & HUB_MANY) != 0 ? 9 : 0);
        add_spaces(DEVICE, (way & DEVICE_MANY) != 0 ? 9 : 0);
        for (uint32_t round = 0; round < 2; round++) {
            rig_run(&rig, 1000);
            rig_join(&rig, DEVICE);
            rig_put(&rig, HUB, round == 0 ? "first" : "second", "value");
            rig_run(&rig, SETTLE_MS);
            assert_true(rig_same(&rig, HUB, DEVICE));
            rig_break(&rig, HUB, DEVICE, false);
            rig_put(&rig, DEVICE, "own", "value");
            rig_run(&rig, SETTLE_MS);
            assert_true(rig_same(&rig, HUB, DEVICE));
            rig_leave(&rig, DEVICE);
        }
        rig_close(&rig);
    }
}

static void connect_devices(uint32_t devices)
{
    rig_open(&rig, 1 + devices);
    rig_found(&rig);
    rig_event(&rig, HUB,
              &(struct msy_mesh_event){.type = MSY_MESH_LISTENING, .text = "10.0.0.0:7001"});
    for (uint32_t i = 1; i <= devices; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, HUB);
    }
    rig_run(&rig, SETTLE_MS);
}

/* The hub has fewer places for neighbours than devices. Those without one must not keep asking. */
static void idle_devices_do_not_evict_each_other(void **state)
{
    (void)state;
    connect_devices(RIG_NODES_MAX - 1);
    const struct msy_neighbours *views = &rig.nodes[HUB].mesh->presence->neighbours.views;
    const uint64_t evicted_at_ms = views->evicted_at_ms;
    rig_run(&rig, 60000);
    assert_int_equal(views->evicted_at_ms, evicted_at_ms);
    assert_int_equal(rig_sessions(&rig, HUB), RIG_NODES_MAX - 1);
    rig_close(&rig);
}

static void a_completed_send_visits_no_other_link(void **state)
{
    (void)state;
    connect_devices(2);
    struct msy_mesh *hub = rig.nodes[HUB].mesh;
    rig_event(&rig, HUB, &(struct msy_mesh_event){.type = MSY_MESH_TICK});
    hub->links_due_ms[1] = 0; /* A visit would overwrite this. */
    rig_event(
        &rig, HUB,
        &(struct msy_mesh_event){.type = MSY_MESH_LINK_DRAINED, .link = hub->links[0]->number});
    assert_int_equal(hub->links_due_ms[1], 0);
    rig_close(&rig);
}

/* The sampler lists the backlogs regularly. Reading the space's vector for each session would cost
 * the square of the number of devices. */
static void backlogs_are_listed_from_the_cached_vector(void **state)
{
    enum { DEVICES = 4 };
    (void)state;
    connect_devices(DEVICES);
    for (uint32_t restarts = 0; restarts < 2; restarts++) {
        struct rig_node *hub = &rig.nodes[HUB];
        meshsync_space_peer peer = {.size = sizeof peer};
        uint32_t at = 0, count = 0;
        hub->mesh_alloc.bytes_max = 1; /* A vector that is read from the store needs memory. */
        while (msy_mesh_backlog_next(hub->mesh, hub->space, &at, &peer) == MESHSYNC_OK) {
            count += peer.lag_changes == 0 && peer.behind_changes == 0 ? 1 : 0;
        }
        hub->mesh_alloc.bytes_max = 0;
        assert_int_equal(count, DEVICES);
        rig_restart(&rig, HUB);
        rig_run(&rig, SETTLE_MS);
    }
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(other_spaces_cost_a_session_nothing),
        cmocka_unit_test(shared_spaces_are_found),
        cmocka_unit_test(idle_devices_do_not_evict_each_other),
        cmocka_unit_test(a_completed_send_visits_no_other_link),
        cmocka_unit_test(backlogs_are_listed_from_the_cached_vector),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
