/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests two nodes with equal version vectors but different digests. They must report the mismatch,
 * verify themselves, repair any state that differs from the log, and converge unaided. If neither
 * finds an error, the alarm must repeat at growing intervals.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/digest_sums.h"
#include "leaf/leaf.h"
#include "peer/machine.h"
#include "replica/machine.h"
#include "state/state.h"
#include "sync/compare_content_digest.h"
#include "unit/mesh/rig.h"

enum { SETTLE_MS = 5000, LEAVES = 40 };

static struct rig rig;

static void begin(void)
{
    char key[16];
    rig_open(&rig, 2);
    rig_found(&rig);
    rig_join(&rig, 1);
    rig_dial(&rig, 1, 0);
    assert_true(rig_settle(&rig, SETTLE_MS));
    for (uint32_t i = 0; i < LEAVES; i++) {
        (void)snprintf(key, sizeof key, "key %u", i);
        rig_put(&rig, i % 2, key, "value");
    }
    assert_true(rig_settle(&rig, SETTLE_MS));
    rig_seconds(&rig, 10);
    assert_true(rig_same(&rig, 0, 1));
    assert_int_equal(rig.nodes[0].alarms + rig.nodes[1].alarms, 0);
}

static uint64_t mended(uint32_t node)
{
    struct msy_replica_stats stats;
    msy_replica_get_stats(rig.nodes[node].replica, &stats);
    return stats.state_repaired;
}

/* The last leaf goes, or the last digest is another, and no checksum tells. */
static void spoil(uint32_t node, enum msy_table table)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    struct msy_lthash sum;
    meshsync_bytes key;
    meshsync_bytes value;
    uint8_t name[MSY_KEY_BYTES_MAX];
    uint64_t entries = 0;
    assert_int_equal(msy_store_begin(rig.nodes[node].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_iter_open(txn, table, &iter), MESHSYNC_OK);
    assert_int_equal(msy_store_seek_before(iter, msy_bytes(NULL, 0), &key, &value), MESHSYNC_OK);
    const meshsync_bytes copy = msy_bytes(name, key.len);
    memcpy(name, key.data, key.len);
    msy_store_iter_close(iter);
    if (table == MSY_TABLE_DIGEST) {
        uint32_t collection = msy_get_be32(name + 4);
        assert_int_equal(msy_sums_read(txn, msy_get_be32(name), collection, &entries, &sum),
                         MESHSYNC_OK);
        sum.sums[100] ^= 4;
        assert_int_equal(msy_sums_write(txn, msy_get_be32(name), collection, entries, &sum),
                         MESHSYNC_OK);
    } else {
        assert_int_equal(msy_store_del(txn, table, copy), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

static void a_wrong_digest_is_found_and_mended(void **state)
{
    (void)state;
    for (uint32_t who = 1; who < 4; who++) { /* Node 0, node 1, both. */
        begin();
        for (uint32_t node = 0; node < 2; node++) {
            if ((who >> node & 1) != 0) {
                spoil(node, MSY_TABLE_DIGEST);
            }
        }
        if (who == 3) { /* In different ways. */
            spoil(1, MSY_TABLE_STATE);
            rig_put(&rig, 0, "key 7", "more");
            spoil(0, MSY_TABLE_DIGEST);
        }
        rig_put(&rig, 0, "new", "value");
        rig_seconds(&rig, 20);
        uint32_t alarms = rig.nodes[0].alarms + rig.nodes[1].alarms;
        assert_true(rig_same(&rig, 0, 1));
        if (who < 3) {
            assert_int_equal(alarms, 2);
            assert_int_equal(mended(who - 1), 1);
            assert_int_equal(mended(2 - who), 0);
        }
        rig_put(&rig, 1, "new", "again");
        rig_seconds(&rig, 100);
        assert_int_equal(rig.nodes[0].alarms + rig.nodes[1].alarms, alarms);
        rig_close(&rig);
    }
}

static int32_t agreement(uint32_t node)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    assert_int_equal(msy_mesh_space_peer_at(rig.nodes[node].mesh, rig.nodes[node].space, 0, &peer),
                     MESHSYNC_OK);
    return peer.agreement;
}

/* Whichever node sends its digest first, both must learn of the repair without a further write. */
static void both_nodes_agree_after_a_repair(void **state)
{
    (void)state;
    for (uint32_t late = 0; late < 2; late++) {
        begin();
        spoil(0, MSY_TABLE_DIGEST);
        rig_put(&rig, 0, "new", "value");
        rig_seconds(&rig, 1);
        assert_int_equal(agreement(0), MESHSYNC_AGREEMENT_UNKNOWN);
        msy_digest_changed(rig.nodes[late].mesh, rig.nodes[late].mesh->spaces[0]);
        rig_seconds(&rig, 3);
        assert_int_equal(agreement(0), MESHSYNC_AGREEMENT_DIFFERENT);
        rig_seconds(&rig, 30);
        assert_int_equal(agreement(0), MESHSYNC_AGREEMENT_EQUAL);
        assert_int_equal(agreement(1), MESHSYNC_AGREEMENT_EQUAL);
        rig_close(&rig);
    }
}

/* A leaf whose checksum fails is noticed by who reads or writes it, and needs no peer. */
static void a_damaged_leaf_is_mended_when_it_is_met(void **state)
{
    (void)state;
    begin();
    struct rig_node *node = &rig.nodes[0];
    struct msy_store_txn *txn = NULL;
    struct msy_leaf leaf;
    uint8_t path[64];
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint8_t bytes[1024];
    uint32_t collection = 0;
    size_t len = 0;
    meshsync_bytes value;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name("key 3")));
    assert_int_equal(msy_store_begin(node->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_control_number(txn, node->space, msy_key_name("c"), &collection),
                     MESHSYNC_OK);
    const meshsync_bytes name = msy_key_state(key, node->space, collection, msy_bytes(path, len));
    assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, name, &value), MESHSYNC_OK);
    assert_true(value.len <= sizeof bytes);
    memcpy(bytes, value.data, value.len);
    bytes[value.len - 1] ^= 1;
    assert_int_equal(
        msy_store_put(txn, MSY_TABLE_STATE, name, msy_bytes(bytes, value.len), MSY_PUT_ANY),
        MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    rig_seconds(&rig, 5);
    assert_int_equal(mended(0), 0); /* Nobody has met it. */

    meshsync_entry entry;
    struct msy_view view;
    assert_int_equal(msy_store_begin(node->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_view_init(&view, &rig.alloc, txn, NULL, node->space, NULL), MESHSYNC_OK);
    assert_int_equal(msy_view_get(&view, msy_key_name("c"), msy_bytes(path, len), &entry, NULL),
                     MESHSYNC_E_STORE_CORRUPT);
    msy_view_fini(&view);
    msy_store_abort(txn);
    rig_seconds(&rig, 1);
    assert_int_equal(mended(0), 1);
    msy_leaf_init(&leaf, &rig.alloc);
    assert_int_equal(msy_store_begin(node->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, name, &value), MESHSYNC_OK);
    assert_int_equal(msy_leaf_read(&leaf, name, value), MESHSYNC_OK);
    msy_store_abort(txn);
    msy_leaf_fini(&leaf);
    rig_close(&rig);
}

static void what_nobody_finds_stays_an_alarm(void **state)
{
    (void)state;
    begin();
    rig.nodes[1].lies = true;
    rig_put(&rig, 0, "new", "value");
    rig_seconds(&rig, 20);
    uint32_t first = rig.nodes[0].alarms;
    assert_true(first >= 1);
    rig_seconds(&rig, 4 * 3600);
    print_message("digests that nobody can mend: %u alarms in 4 hours at a node\n",
                  rig.nodes[0].alarms);
    assert_true(rig.nodes[0].alarms > first && rig.nodes[0].alarms < 20);
    assert_int_equal(mended(0) + mended(1), 0);
    rig.nodes[1].lies = false;
    rig_put(&rig, 0, "new", "again");
    rig_seconds(&rig, 10);
    uint32_t alarms = rig.nodes[0].alarms + rig.nodes[1].alarms;
    rig_seconds(&rig, 2 * 3600);
    assert_int_equal(rig.nodes[0].alarms + rig.nodes[1].alarms, alarms);
    rig_close(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_wrong_digest_is_found_and_mended),
        cmocka_unit_test(both_nodes_agree_after_a_repair),
        cmocka_unit_test(a_damaged_leaf_is_mended_when_it_is_met),
        cmocka_unit_test(what_nobody_finds_stays_an_alarm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
