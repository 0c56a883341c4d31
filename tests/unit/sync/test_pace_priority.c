/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the send order under limited bandwidth: critical changes and their dependencies, then
 * normal changes, then bulk. Equal priorities must share the rate evenly by bytes, and a node that
 * sets no priorities must have no overhead.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "peer/machine.h"
#include "sync/pace_priority.h"
#include "sync/serve.h"
#include "unit/mesh/rig.h"

enum { VALUES = 60, VALUE_BYTES = 20000, RATE = 200000, BURST = 50000, SETTLE_MS = 120000 };

static struct rig rig;

static struct msy_mesh_stats stats_of(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(rig.nodes[node].mesh, &stats);
    return stats;
}

/* Is (actor, seq) of a tip here? */
static bool has(uint32_t node, const struct msy_tip *tip)
{
    struct msy_store_txn *txn = NULL;
    uint64_t lsn = 0;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status =
        msy_history_find(txn, rig.nodes[node].space, &tip->actor, tip->seq, tip->hash, &lsn);
    msy_store_abort(txn);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK;
}

/* How long until a node has it. */
static uint64_t wait_for(uint32_t node, const struct msy_tip *tip)
{
    uint64_t began_ms = rig.now_ms;
    while (!has(node, tip)) {
        rig_run(&rig, 10);
        assert_true(rig.now_ms - began_ms < SETTLE_MS);
    }
    return rig.now_ms - began_ms;
}

/* Nodes 0 to 2 are in the space, which has a critical and a bulk collection when ranked; 3 is not.
 * Node 0 sends slowly. */
static void mesh_of_four(bool ranked)
{
    rig_open(&rig, 4);
    rig_found(&rig);
    rig_prioritize(&rig, 0, "urgent",
                   ranked ? MESHSYNC_PRIORITY_CRITICAL : MESHSYNC_PRIORITY_NORMAL);
    rig_prioritize(&rig, 0, "bulk", ranked ? MESHSYNC_PRIORITY_BULK : MESHSYNC_PRIORITY_NORMAL);
    for (uint32_t i = 1; i < 3; i++) {
        rig_join(&rig, i);
        rig_dial(&rig, i, 0);
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
}

/* Node 0 sends slowly from now on. */
static void slow(void)
{
    rig.nodes[0].total_rate = RATE;
    rig.nodes[0].burst = BURST;
    rig.nodes[0].lacks = MSY_FEATURE_PACKED;
    rig_restart(&rig, 0);
}

static void bulk_from(uint32_t node)
{
    for (uint32_t i = 0; i < VALUES; i++) {
        rig_put_in(&rig, node, "bulk", "k", VALUE_BYTES);
    }
}

/*
 * Nodes 1 and 2 write on their own: one of them much, the other, who has not seen that, something
 * urgent. Node 0 has both, and node 3 comes to it. How long the urgent waits.
 */
static uint64_t urgent_behind_bulk(bool ranked)
{
    mesh_of_four(ranked);
    rig_break(&rig, 0, 2, true);
    rig_run(&rig, 10);
    rig_put_in(&rig, 2, "bulk", "cause", 100);
    const struct msy_tip cause = rig_tip(&rig, 2);
    rig_put_in(&rig, 2, "urgent", "k", 100);
    const struct msy_tip urgent = rig_tip(&rig, 2);
    bulk_from(1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig.nodes[2].deaf = true; /* It tells, and has not seen the bulk. */
    rig_heal(&rig, 0, 2);
    (void)wait_for(0, &urgent);
    rig_break(&rig, 0, 2, true);
    rig_run(&rig, 10);
    rig.nodes[2].deaf = false;
    rig_restart(&rig, 2);
    slow();
    rig_join(&rig, 3);
    rig_dial(&rig, 3, 0);
    uint64_t waited_ms = wait_for(3, &urgent);
    assert_true(has(3, &cause));
    uint64_t lacks = rig_changes(&rig, 0) - rig_changes(&rig, 3);
    (void)printf("urgent after %llu ms, then %llu changes were missing\n",
                 (unsigned long long)waited_ms, (unsigned long long)lacks);
    assert_true(ranked ? lacks > VALUES / 2 : lacks < VALUES / 10);
    assert_int_equal(stats_of(0).priority_scans > 0, ranked);
    for (uint32_t i = 0; i < SETTLE_MS / 100 && !rig_same(&rig, 0, 3); i++) {
        rig_run(&rig, 100);
    }
    assert_true(rig_same(&rig, 0, 3));
    assert_true(stats_of(0).changes_out <= rig_changes(&rig, 0) + 4); /* None twice. */
    rig_close(&rig);
    return waited_ms;
}

static void urgent_changes_overtake(void **state)
{
    (void)state;
    uint64_t plain_ms = urgent_behind_bulk(false);
    uint64_t ranked_ms = urgent_behind_bulk(true);
    assert_true(ranked_ms * 10 < plain_ms);
}

/* What an urgent change follows from comes with it, through all who had a part in it. */
static void causes_are_lifted(void **state)
{
    struct msy_tip tips[4];
    (void)state;
    mesh_of_four(true);
    rig_put_in(&rig, 1, "bulk", "a", 100);
    tips[0] = rig_tip(&rig, 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_put_in(&rig, 2, "bulk", "b", 100); /* After a. */
    tips[1] = rig_tip(&rig, 2);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_restart(&rig, 1); /* A new epoch follows from the last. */
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_put_in(&rig, 1, "c", "c", 100); /* After b. */
    tips[2] = rig_tip(&rig, 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_put_in(&rig, 1, "urgent", "d", 100);
    tips[3] = rig_tip(&rig, 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    bulk_from(2);
    assert_true(rig_settle(&rig, SETTLE_MS));
    slow();
    rig_join(&rig, 3);
    rig_dial(&rig, 3, 0);
    (void)wait_for(3, &tips[3]);
    for (uint32_t i = 0; i < 4; i++) {
        assert_true(has(3, &tips[i]));
    }
    assert_true(rig_changes(&rig, 3) + VALUES / 2 < rig_changes(&rig, 0));
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 3));
    rig_close(&rig);
}

/* Something urgent that is written while the bulk is on its way, by somebody who knows none of it.
 * */
static void urgent_changes_come_between(void **state)
{
    (void)state;
    mesh_of_four(true);
    bulk_from(1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 0, 2, true);
    rig_run(&rig, 10);
    rig_restart(&rig, 2); /* It has forgotten whom to dial. */
    rig_put_in(&rig, 2, "urgent", "k", 100);
    const struct msy_tip urgent = rig_tip(&rig, 2);
    slow();
    rig_join(&rig, 3);
    rig_dial(&rig, 3, 0);
    rig_run(&rig, 1000);
    assert_true(rig_changes(&rig, 3) < VALUES);
    rig_heal(&rig, 0, 2);
    rig_dial(&rig, 2, 0);
    (void)wait_for(0, &urgent);
    /* It follows from the bulk, for node 2 has seen it: the law is kept, nothing is overtaken. */
    (void)wait_for(3, &urgent);
    assert_true(rig_changes(&rig, 3) > VALUES);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 3));
    rig_close(&rig);
}

/* Bytes that a node was sent. */
static uint64_t sent_to(uint32_t node)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < rig.links_count; i++) {
        if (rig.links[i].node[0] == node || rig.links[i].node[1] == node) {
            bytes += rig.links[i].bytes;
        }
    }
    return bytes;
}

/* Who needs large changes gets no more of a rate than who needs small ones. */
static void peers_share_by_bytes(void **state)
{
    enum { LARGE = 8, LARGE_BYTES = 300000, SMALL_BYTES = 5000, SMALL = 400, FOR_MS = 10000 };
    (void)state;
    rig_open(&rig, 3);
    rig_found(&rig);
    for (uint32_t i = 0; i < LARGE; i++) {
        rig_put_in(&rig, 0, "c", "k", LARGE_BYTES);
    }
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_break(&rig, 0, 1, true);
    for (uint32_t i = 0; i < SMALL; i++) {
        rig_put_in(&rig, 0, "c", "k", SMALL_BYTES);
    }
    slow();
    uint64_t before = sent_to(1);
    rig_heal(&rig, 0, 1);
    rig_join(&rig, 2);
    rig_dial(&rig, 2, 0); /* It gets the large ones first, node 1 only small ones. */
    rig_run(&rig, FOR_MS);
    uint64_t small = sent_to(1) - before;
    uint64_t large = sent_to(2);
    (void)printf("%llu bytes of small changes, %llu of large ones\n", (unsigned long long)small,
                 (unsigned long long)large);
    assert_true(small + 2 * LARGE_BYTES > large && large + 2 * LARGE_BYTES > small);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1) && rig_same(&rig, 0, 2));
    rig_close(&rig);
}

/* Under a rate that is spent, live changes of a bulk collection are only noted, critical ones go.
 * */
static void live_changes_rank(void **state)
{
    (void)state;
    mesh_of_four(true);
    slow();
    rig_run(&rig, 5000);                             /* All are back. */
    rig_put_in(&rig, 0, "bulk", "k", BURST + 10000); /* More than there is at once. */
    rig_run(&rig, 5);
    /* It went to one of the two, and nothing was left for the other. */
    uint32_t node = rig_changes(&rig, 1) > rig_changes(&rig, 2) ? 1 : 2;
    uint64_t before = rig_changes(&rig, node);
    assert_int_equal(rig_changes(&rig, 3 - node), before - 1);
    rig_put_in(&rig, 0, "urgent", "k", 100);
    rig_run(&rig, 5);
    assert_int_equal(rig_changes(&rig, node), before + 1);
    rig_put_in(&rig, 0, "bulk", "k", 100);
    rig_run(&rig, 5);
    assert_int_equal(rig_changes(&rig, node), before + 1);
    assert_true(rig_settle(&rig, SETTLE_MS));
    assert_true(rig_same(&rig, 0, 1));
    rig_close(&rig);
}

/* ---- Reading schemas ---- */

struct many {
    uint32_t collections;
    uint64_t reads;
};

static meshsync_status many_next(void *user, struct msy_store_txn *txn, uint32_t space,
                                 struct msy_mesh_collection *collection)
{
    struct many *many = (struct many *)user;
    unsigned at = 0;
    (void)txn;
    (void)space;
    many->reads += 1;
    if (collection->name[0] != '\0') {
        assert_int_equal(sscanf(collection->name, "c%u", &at), 1);
    }
    if (at == many->collections) {
        return MESHSYNC_E_END;
    }
    (void)snprintf(collection->name, sizeof collection->name, "c%u", at + 1);
    collection->priority = MESHSYNC_PRIORITY_NORMAL;
    return MESHSYNC_OK;
}

/* Schemas read while so many collections are made, one a millisecond. */
static uint64_t reads_for(uint32_t count)
{
    static struct msy_mesh mesh;
    struct msy_ranks ranks = {.stale = true};
    struct many many = {.collections = 0};
    memset(&mesh, 0, sizeof mesh);
    mesh.ports.collection = many_next;
    mesh.ports.user = &many;
    while (many.collections < count) {
        many.collections += 1;
        mesh.now_ms += 1;
        ranks.stale = true;
        msy_ranks_load(&mesh, NULL, 1, &ranks);
    }
    mesh.now_ms += count; /* In the end it knows all. */
    ranks.stale = true;
    msy_ranks_load(&mesh, NULL, 1, &ranks);
    assert_false(ranks.stale);
    return many.reads;
}

/* Each collection that is made changes the schemas, which are not all read for each. */
static void many_collections_cost_little(void **state)
{
    (void)state;
    uint64_t few = reads_for(100);
    uint64_t many = reads_for(1000);
    printf("schemas read for 100 collections: %llu, for 1,000: %llu\n", (unsigned long long)few,
           (unsigned long long)many);
    assert_true(many <= few * 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(urgent_changes_overtake),
        cmocka_unit_test(causes_are_lifted),
        cmocka_unit_test(urgent_changes_come_between),
        cmocka_unit_test(peers_share_by_bytes),
        cmocka_unit_test(live_changes_rank),
        cmocka_unit_test(many_collections_cost_little),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
