/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node with a large backlog catches up with few duplicates and bounded memory, while
 * the other nodes keep replicating new writes without delay. The node must resume after repeated
 * link failures. MESHSYNC_BEHIND sets the number of missing changes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "sync/fetch_missing.h"
#include "unit/mesh/rig.h"

enum {
    BEHIND_DEFAULT = 4000,
    SETTLE_MS = 60000,
    /* What a mesh machine may ever use here: streams, credits and what waits to be sent. */
    MEMORY_MAX = 16 << 20,
    TWICE_PERCENT_MAX = 5
};

static struct rig rig;
static uint64_t most[3];

static uint64_t behind_count(void)
{
    const char *text = getenv("MESHSYNC_BEHIND");
    return text != NULL ? strtoull(text, NULL, 10) : BEHIND_DEFAULT;
}

static void put(uint32_t node, uint64_t number)
{
    char key[32];
    char value[64];
    (void)snprintf(key, sizeof key, "key %llu", (unsigned long long)(number % 1000));
    (void)snprintf(value, sizeof value, "value %llu of node %u", (unsigned long long)number, node);
    rig_put(&rig, node, key, value);
}

static void pass(uint64_t ms)
{
    rig_run(&rig, ms);
    for (uint32_t i = 0; i < rig.count; i++) {
        uint64_t used = rig.nodes[i].mesh_alloc.bytes_used;
        most[i] = used > most[i] ? used : most[i];
    }
}

static uint64_t sent(void)
{
    struct msy_mesh_stats stats[2];
    msy_mesh_get_stats(rig.nodes[0].mesh, &stats[0]);
    msy_mesh_get_stats(rig.nodes[1].mesh, &stats[1]);
    return stats[0].changes_out + stats[1].changes_out;
}

/* Nodes 0 and 1 write in turn, each upon what the other wrote, and node 2 is away. */
static void open_behind(uint64_t behind)
{
    rig_open(&rig, 3);
    rig_found(&rig);
    for (uint32_t i = 1; i < 3; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
        assert_true(rig_settle(&rig, SETTLE_MS));
    }
    rig_dial(&rig, 2, 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 2, 0, true);
    rig_break(&rig, 2, 1, true);
    for (uint64_t i = 0; i < behind; i++) {
        put(i % 2, i);
        if (i % 10 == 0) {
            pass(1);
        }
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1));
}

static void a_node_that_was_away_catches_up(void **state)
{
    uint64_t behind = behind_count();
    uint64_t late_ms = 0, live = 0, began_ms;
    (void)state;
    memset(most, 0, sizeof most);
    open_behind(behind);
    for (uint32_t i = 0; i < 3; i++) {
        rig.nodes[i].mesh_alloc.bytes_max = MEMORY_MAX;
    }
    uint64_t before = sent();
    uint64_t lacks = rig_changes(&rig, 0) - rig_changes(&rig, 2);
    began_ms = rig.now_ms;
    rig_heal(&rig, 2, 0);
    rig_heal(&rig, 2, 1);
    while (!rig_same(&rig, 0, 2) || live < 20) {
        uint32_t writer = live % 2;
        put(writer, behind + live);
        live += 1;
        uint64_t wait_ms = 0;
        while (rig_changes(&rig, 1 - writer) < rig_changes(&rig, writer)) {
            pass(1);
            wait_ms += 1;
            assert_true(wait_ms < 1000);
        }
        late_ms = wait_ms > late_ms ? wait_ms : late_ms;
        pass(5);
        assert_true(rig.now_ms - began_ms < 3600000);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    /* Each of the live ones goes to two nodes. */
    uint64_t needed = lacks + 2 * live;
    uint64_t out = sent() - before;
    print_message(
        "%llu changes behind: caught up after %llu ms, with %llu changes "
        "sent for %llu that were lacked; %llu live ones meanwhile, each at the other "
        "writer after at most %llu ms; memory of the mesh machines %llu, %llu and %llu kB\n",
        (unsigned long long)lacks, (unsigned long long)(rig.now_ms - began_ms),
        (unsigned long long)out, (unsigned long long)needed, (unsigned long long)live,
        (unsigned long long)late_ms, (unsigned long long)most[0] / 1024,
        (unsigned long long)most[1] / 1024, (unsigned long long)most[2] / 1024);
    assert_true(out <= needed + needed * TWICE_PERCENT_MAX / 100 + 20);
    for (uint32_t i = 0; i < 3; i++) {
        assert_false(rig.nodes[i].failed);
        assert_int_equal(rig.nodes[i].alarms, 0);
    }
    rig_close(&rig);
}

/* Its links to the two break in turn, without notice to anybody: what was on its way is lost, and
 * only that is sent again. */
static void broken_links_cost_what_was_on_its_way(void **state)
{
    uint64_t behind = behind_count();
    uint64_t breaks = 0;
    (void)state;
    open_behind(behind);
    rig.latency_ms = 10;
    uint64_t before = sent();
    uint64_t lacks = rig_changes(&rig, 0) - rig_changes(&rig, 2);
    rig_heal(&rig, 2, 0);
    rig_heal(&rig, 2, 1);
    while (!rig_same(&rig, 0, 2)) {
        uint64_t had = rig_changes(&rig, 2);
        for (uint32_t i = 0; i < 10000 && rig_changes(&rig, 2) == had; i++) {
            pass(1);
        }
        assert_true(rig_changes(&rig, 2) > had);
        pass(breaks * 7 % 23); /* More is on its way, or not yet. */
        rig_break(&rig, 2, (uint32_t)(breaks % 2), false);
        breaks += 1;
    }
    uint64_t twice = sent() - before - lacks;
    print_message("%llu changes behind, and %llu broken links: %llu changes were sent twice\n",
                  (unsigned long long)lacks, (unsigned long long)breaks, (unsigned long long)twice);
    /* A stream's credit, in changes of at least 250 bytes. */
    assert_true(twice <= breaks * (MSY_STREAM_CREDIT_BYTES_MAX / 250));
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_that_was_away_catches_up),
        cmocka_unit_test(broken_links_cost_what_was_on_its_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
