/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests which addresses peers advertise to each other. A mapped external address must be advertised
 * even by a node with many addresses, and withdrawn when the mapping ends. A device must be dialled
 * at its last advertised address, however long it was offline.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "presence/address_book.h"
#include "presence/address_gossip.h"
#include "presence/state.h"
#include "unit/mesh/rig.h"

static struct rig rig;

static void outside(const char *text, meshsync_status status)
{
    struct msy_mesh_event event = {.type = MSY_MESH_OUTSIDE, .text = text, .status = status};
    rig_event(&rig, 0, &event);
}

/* As many addresses as are told at all: a machine with bridges has them. */
static void listen_everywhere(void)
{
    for (uint32_t i = 0; i < MSY_LISTENING_MAX; i++) {
        char text[32];
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        (void)snprintf(text, sizeof text, "10.0.%u.1:7001", i);
        rig_event(&rig, 0, &event);
    }
}

static void peers_learn_it_among_many(void **state)
{
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    listen_everywhere();
    outside("203.0.113.5:7001", MESHSYNC_OK);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, 5000));
    rig_run(&rig, 2 * MSY_ADDRESS_ANNOUNCE_MS);
    assert_true(msy_mesh_address_known(rig.nodes[1].mesh, "203.0.113.5:7001"));

    /* Another one, told to those who are here already. */
    outside("203.0.113.9:7001", MESHSYNC_OK);
    assert_int_equal(rig.nodes[0].mesh->presence->listening_count, MSY_LISTENING_MAX);
    assert_string_equal(rig.nodes[0].mesh->presence->listening[0], "203.0.113.9:7001");
    rig_close(&rig);
}

static void it_is_told_while_it_is_good(void **state)
{
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    outside("203.0.113.5:7001", MESHSYNC_OK);
    outside("203.0.113.5:7001", MESHSYNC_OK); /* The machine before this one was told, too. */
    assert_int_equal(rig.nodes[0].mesh->presence->listening_count, 1);
    outside("203.0.113.6:7001", MESHSYNC_E_UNREACHABLE); /* Never heard of. */
    assert_int_equal(rig.nodes[0].mesh->presence->listening_count, 1);
    outside("203.0.113.5:7001", MESHSYNC_E_UNREACHABLE);
    assert_int_equal(rig.nodes[0].mesh->presence->listening_count, 0);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, 5000));
    rig_run(&rig, 2 * MSY_ADDRESS_ANNOUNCE_MS);
    assert_false(msy_mesh_address_known(rig.nodes[1].mesh, "203.0.113.5:7001"));
    rig_close(&rig);
}

/* Nodes 1 and 2 meet node 0 alone. What does node 1 know then of node 2, and node 0 of it? */
static void exchange(uint64_t hub, uint64_t member, bool other_known, bool own_known)
{
    rig_open(&rig, 3);
    rig.nodes[0].exchange = hub;
    rig.nodes[1].exchange = member;
    rig_restart(&rig, 0);
    rig_restart(&rig, 1);
    rig_found(&rig);
    for (uint32_t i = 1; i < 3; i++) {
        char text[32];
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        (void)snprintf(text, sizeof text, "10.0.0.%u:7001", i);
        rig_event(&rig, i, &event);
        rig_join(&rig, i);
    }
    rig_break(&rig, 1, 2, true);
    rig_dial(&rig, 1, 0);
    rig_dial(&rig, 2, 0);
    rig_run(&rig, 2000);
    assert_int_equal(rig_sessions(&rig, 0), 2);
    assert_int_equal(msy_mesh_address_known(rig.nodes[1].mesh, "10.0.0.2:7001"), other_known);
    assert_int_equal(msy_mesh_address_known(rig.nodes[0].mesh, "10.0.0.1:7001"), own_known);
    rig_close(&rig);
}

static void what_is_told_can_be_chosen(void **state)
{
    (void)state;
    exchange(MESHSYNC_EXCHANGE_ALL, MESHSYNC_EXCHANGE_ALL, true, true);
    exchange(MESHSYNC_EXCHANGE_OWN, MESHSYNC_EXCHANGE_ALL, false, true); /* Not told. */
    exchange(MESHSYNC_EXCHANGE_ALL, MESHSYNC_EXCHANGE_OWN, false, true); /* Not taken. */
    exchange(MESHSYNC_EXCHANGE_ALL, MESHSYNC_EXCHANGE_NONE, false, false);
    exchange(MESHSYNC_EXCHANGE_NONE, MESHSYNC_EXCHANGE_ALL, false, false);
}

/* The address of node 2 reaches node 1 before the record of its membership is applied. */
static void an_address_waits_for_its_member(void **state)
{
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 5000);
    rig.nodes[1].busy = true;
    rig_join(&rig, 2);
    rig_dial(&rig, 2, 0);
    rig_run(&rig, 100);
    rig_event(&rig, 2,
              &(struct msy_mesh_event){.type = MSY_MESH_LISTENING, .text = "10.0.0.2:7001"});
    rig_run(&rig, 2000);
    assert_false(msy_mesh_address_known(rig.nodes[1].mesh, "10.0.0.2:7001"));
    rig_rest(&rig, 1);
    rig_run(&rig, 1100);
    assert_true(msy_mesh_address_known(rig.nodes[1].mesh, "10.0.0.2:7001"));
    rig_close(&rig);
}

/* A shuffle carries the new address of node 2 to node 0 before the ADDRESSES message does. */
static void an_address_from_a_near_message_is_passed_on(void **state)
{
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    for (uint32_t i = 1; i < 3; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    rig_run(&rig, 30000);
    struct msy_neighbour_sessions *neighbours = &rig.nodes[2].mesh->presence->neighbours;
    neighbours->views.shuffle_at_ms = neighbours->views_at_ms = 0;
    rig_event(&rig, 2,
              &(struct msy_mesh_event){.type = MSY_MESH_LISTENING, .text = "10.0.0.2:7001"});
    rig.nodes[0].mesh->presence->neighbours.views.stopped = true; /* It forwards no shuffle. */
    rig_run(&rig, MSY_ADDRESS_ANNOUNCE_MS / 2);
    assert_true(msy_mesh_address_known(rig.nodes[0].mesh, "10.0.0.2:7001"));
    rig_run(&rig, 2000);
    assert_true(msy_mesh_address_known(rig.nodes[1].mesh, "10.0.0.2:7001"));
    rig_close(&rig);
}

/* More often than addresses of one device are kept. */
static void where_a_device_was_is_forgotten(void **state)
{
    char text[32];
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    for (uint32_t i = 1; i <= 2 * MSY_DEVICE_ADDRESSES_MAX; i++) {
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        (void)snprintf(text, sizeof text, "10.1.0.%u:7001", i);
        rig_event(&rig, 0, &event);
        rig_run(&rig, 2000);
        assert_true(msy_mesh_address_known(rig.nodes[1].mesh, text));
        (void)snprintf(text, sizeof text, "10.1.0.%u:7001", i - 1);
        assert_false(msy_mesh_address_known(rig.nodes[1].mesh, text));
        (void)snprintf(text, sizeof text, "10.1.0.%u:7001", i);
        outside(text, MESHSYNC_E_NOT_FOUND); /* It is told together with the next. */
    }
    rig_close(&rig);
}

/* Two know each other by what the third told them. It is gone, and they are apart for longer than
 * they try in a row. */
static void who_was_told_is_looked_for(void **state)
{
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    for (uint32_t i = 1; i < 3; i++) {
        char text[32];
        struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = text};
        (void)snprintf(text, sizeof text, "10.0.0.%u:7001", i);
        rig_event(&rig, i, &event);
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    rig_run(&rig, 5000);
    assert_int_equal(rig_sessions(&rig, 1), 2);
    rig_break(&rig, 0, 1, true);
    rig_break(&rig, 0, 2, true);
    rig_break(&rig, 1, 2, true);
    rig_run(&rig, 25000);
    assert_int_equal(rig_sessions(&rig, 1), 0);
    rig_heal(&rig, 1, 2);
    rig_run(&rig, 30000);
    assert_int_equal(rig_sessions(&rig, 1), 1);
    rig_close(&rig);
}

/* Every dial fails, so the rig can reuse its links whenever none is in progress. */
static void run_apart(uint32_t hours)
{
    for (uint32_t i = 0; i < 60 * hours; i++) {
        rig_run(&rig, 60000);
        rig.links_count = rig.events_count == 0 ? 0 : rig.links_count;
    }
}

static void a_silent_device_is_dialled_hourly(void **state)
{
    struct msy_mesh_event event = {.type = MSY_MESH_LISTENING, .text = "10.0.0.1:7001"};
    (void)state;
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_event(&rig, 1, &event);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    rig_run(&rig, 5000);
    rig_break(&rig, 0, 1, true);
    run_apart(1);
    assert_true(rig.nodes[0].dialled > 100);
    run_apart(7 * 24);
    rig.nodes[0].dialled = rig.nodes[1].dialled = 0;
    run_apart(10);
    assert_in_range(rig.nodes[0].dialled, 9, 11);
    assert_true(rig.nodes[1].dialled > 1000); /* It was given the address. */
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peers_learn_it_among_many),
        cmocka_unit_test(it_is_told_while_it_is_good),
        cmocka_unit_test(what_is_told_can_be_chosen),
        cmocka_unit_test(an_address_waits_for_its_member),
        cmocka_unit_test(an_address_from_a_near_message_is_passed_on),
        cmocka_unit_test(where_a_device_was_is_forgotten),
        cmocka_unit_test(who_was_told_is_looked_for),
        cmocka_unit_test(a_silent_device_is_dialled_hourly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
