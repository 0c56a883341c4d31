/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Nodes write, compact, restart and install each other's snapshots at random, and commit between
 * the steps of an installation. No step shows a partial state, every installed copy verifies, and
 * all nodes end with the state of a node that never discards anything. Fixed schedules cover the
 * trims and clears that are too large for one step.
 */
#include <stdlib.h>

#include "install_pair.h"
#include "replica/install_job.h"

enum { NODES = 4, ACTIONS = 70, SEEDS = 18, KEYS = 10 };

struct fleet {
    struct kit nodes[NODES];
    struct kit archive; /* Receives each change at once. */
    struct msy_prng prng;
    uint32_t swaps, joins;
};

static uint32_t draw(struct fleet *fleet, uint32_t bound)
{
    return (uint32_t)msy_prng_below(&fleet->prng, bound);
}

static void write_randomly(struct fleet *fleet, struct kit *node)
{
    static const uint8_t small[1] = {5};
    const uint64_t before = node->machine->lsn_last;
    const uint32_t key = draw(fleet, KEYS);
    const meshsync_bytes none = {NULL, 0};
    struct msy_request request;
    msy_request_init(&request, &node->alloc);
    switch (draw(fleet, 10)) {
    case 0: add_intent(&request, MSY_INTENT_DELETE, "values", key, 0, none); break;
    case 1: add_intent(&request, MSY_INTENT_DELETE, "maps", key % 2, 0, none); break;
    case 2:
        for (uint32_t i = 1; i <= 3; i++) {
            add_intent(&request, MSY_INTENT_PUT, "maps", key % 2, i + key, msy_bytes(small, 1));
        }
        break;
    case 3: add_intent(&request, MSY_INTENT_ADD, "counts", key % 2, 0, msy_bytes(small, 1)); break;
    case 4: add_intent(&request, MSY_INTENT_DELETE, "counts", key % 2, 0, none); break;
    case 5: put_keys(node, 0, KEYS, 300); break;
    default: put_keys(node, key, 1 + draw(fleet, 5), 40); break;
    }
    if (request.intents_count > 0) {
        commit_request(node, &request);
    }
    send_changes(&fleet->archive, node, before);
}

/* Runs the background work in small steps. Only commits and the swap change what readers see. */
static void work_and_write(struct fleet *fleet, struct kit *node)
{
    while (msy_replica_has_work(node->machine)) {
        struct reports reports = {0};
        const uint64_t lsn = node->machine->lsn_last;
        const bool building = node->machine->hidden != NULL;
        const meshsync_digest before = digest_of(node);
        OK(try_work(node, 1 + draw(fleet, 40), &reports));
        const meshsync_digest after = digest_of(node);
        if (reports.alarms > 0) {
            fail_msg("%s", reports.alarm);
        }
        if (reports.swaps > 0) {
            fleet->swaps += 1;
            assert_verifies(node);
        } else if (building) {
            assert_memory_equal(before.digest, after.digest, sizeof after.digest);
        }
        send_changes(&fleet->archive, node, lsn); /* An administrator writes checkpoints. */
        if (node->machine->hidden != NULL && draw(fleet, 12) == 0 && digest_of(node).changes > 5) {
            write_randomly(fleet, node);
        }
        if (draw(fleet, 150) == 0) {
            kit_reopen(node);
        }
    }
}

static void pull(struct fleet *fleet, struct kit *to, struct kit *from, bool writes)
{
    struct download load;
    uint32_t held = 0;
    const uint64_t before = to->machine->lsn_last;
    send_changes(to, from, 0);
    for (; download_open(&load, from, held); held++) {
        struct reports reports = {0};
        struct msy_replica_event offer = {
            .type = MSY_REPLICA_OFFER, .space = to->space, .bytes = load.cert.bytes};
        enum msy_offer_result result = kit_step(to, &offer).offer;
        for (uint32_t i = 0; i < 3 && result == MSY_OFFER_ADOPTING; i++) {
            finish_work(to, NULL);
            result = kit_step(to, &offer).offer;
        }
        assert_int_not_equal(result, MSY_OFFER_REFUSED);
        if (result == MSY_OFFER_NEEDS_CHANGES || result == MSY_OFFER_NEEDS_IMAGE) {
            download_all(&load, to, 1 + draw(fleet, 3000), &reports);
            assert_int_equal(reports.staged, MSY_STAGED_COMPLETE);
        }
        download_close(&load);
        if (writes && draw(fleet, 2) == 0) {
            work_and_write(fleet, to);
        }
    }
    fleet->joins += held > 1 ? 1 : 0;
    if (writes) {
        work_and_write(fleet, to);
    }
    finish_work(to, NULL);
    send_changes(to, from, 0);
    send_changes(&fleet->archive, to, before);
}

static void act(struct fleet *fleet)
{
    struct kit *node = &fleet->nodes[draw(fleet, NODES)];
    struct kit *peer = &fleet->nodes[draw(fleet, NODES)];
    const uint64_t before = node->machine->lsn_last;
    const uint32_t action = draw(fleet, 20);
    if (action < 11) {
        write_randomly(fleet, node);
    } else if (action < 15 && peer != node) {
        pull(fleet, node, peer, true);
    } else if (action < 19) {
        compact(node);
        send_changes(&fleet->archive, node, before);
    } else {
        kit_reopen(node);
    }
}

static void run(uint64_t seed, uint32_t *swaps, uint32_t *joins)
{
    struct fleet *fleet = (struct fleet *)calloc(1, sizeof *fleet);
    struct msy_ticket ticket;
    assert_non_null(fleet);
    struct kit *founder = &fleet->nodes[0];
    msy_prng_init(&fleet->prng, seed);
    found_space(founder, (int32_t)(seed % 2 == 0 ? 1 : 2 + seed / 2 % 2), &ticket);
    add_member(&fleet->archive, 9, founder, &ticket);
    for (uint8_t i = 1; i < NODES; i++) {
        add_member(&fleet->nodes[i], i + 1, founder, &ticket);
    }
    send_changes(&fleet->archive, founder, 0);
    for (uint32_t i = 0; i < ACTIONS; i++) {
        act(fleet);
    }
    for (uint32_t i = 1; i < NODES; i++) { /* Heal along a line, and back. */
        pull(fleet, &fleet->nodes[i], &fleet->nodes[i - 1], false);
    }
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = NODES; i > 0; i--) {
            pull(fleet, &fleet->nodes[i - 1], &fleet->nodes[i % NODES], false);
        }
    }
    for (uint32_t i = 0; i < NODES; i++) {
        assert_same(&fleet->nodes[i], &fleet->archive);
        assert_verifies(&fleet->nodes[i]);
        assert_no_leftovers(&fleet->nodes[i]);
        kit_close(&fleet->nodes[i]);
    }
    kit_close(&fleet->archive);
    *swaps += fleet->swaps;
    *joins += fleet->joins;
    free(fleet);
}

static void test_schedules(void **state)
{
    const char *first_text = getenv("SEED_FIRST");
    const char *count_text = getenv("SEED_COUNT");
    const uint64_t first = first_text != NULL ? strtoull(first_text, NULL, 10) : 0;
    const uint64_t count = count_text != NULL ? strtoull(count_text, NULL, 10) : SEEDS;
    uint32_t swaps = 0;
    uint32_t joins = 0;
    (void)state;
    for (uint64_t seed = first; seed < first + count; seed++) {
        if (count_text != NULL) {
            print_message("seed %llu\n", (unsigned long long)seed);
        }
        run(seed, &swaps, &joins);
    }
    print_message("%u swaps, %u joins\n", swaps, joins);
    assert_true(count < SEEDS || (swaps >= SEEDS && joins >= SEEDS));
}

/* ---- Large changes ---- */

/* Reads every value of the change at `lsn`, and returns the sum of the offsets in their leaves. */
static uint64_t read_values(struct kit *kit, uint64_t lsn, uint32_t expected)
{
    struct msy_leaf leaf;
    uint64_t offsets = 0;
    uint32_t copy = 0;
    struct msy_store_each row = {.txn = begin_read(kit, &copy), .table = MSY_TABLE_STATE};
    msy_leaf_init(&leaf, &kit->alloc);
    while (msy_store_each(&row)) {
        meshsync_bytes payload;
        OK(msy_leaf_read(&leaf, row.key, row.value));
        if (leaf.entries_count > 0 && leaf.entries[0].lsn == lsn) {
            OK(msy_control_payload(row.txn, &leaf.entries[0], &payload));
            offsets += leaf.entries[0].payload_at;
            expected -= 1;
        }
    }
    assert_int_equal(expected, 0);
    msy_leaf_fini(&leaf);
    msy_store_abort(row.txn);
    assert_verifies(kit);
    return offsets;
}

static bool lists_offsets(struct kit *kit, uint64_t lsn)
{
    struct msy_record record;
    uint32_t copy = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    OK(msy_history_record(txn, lsn, &record));
    msy_store_abort(txn);
    return (record.flags & MSY_RECORD_OFFSETS) != 0;
}

/* Damages the listed offset of the last op, and checks that reading its value fails. */
static void damage_offset(struct kit *kit, uint64_t lsn, uint32_t ops)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_buf bytes;
    meshsync_bytes payload;
    uint8_t key[8];
    msy_buf_init(&bytes, &kit->alloc, INSTALL_BYTES_MAX);
    OK(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn));
    OK(msy_history_record(txn, lsn, &record));
    const uint8_t *value = record.change.data + msy_record_payload_at(&record, ops - 1, 0);
    const struct msy_leaf_entry entry = {
        .lsn = lsn, .index = ops - 1, .payload_len = 300, .payload_crc = msy_crc32c(0, value, 300)};
    OK(msy_control_payload(txn, &entry, &payload));
    OK(msy_buf_append(&bytes, record.all.data, record.all.len));
    bytes.data[bytes.len - MSY_RECORD_CRC_BYTES - 4 * (size_t)ops + 3] ^= 1;
    OK(msy_store_put(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), msy_buf_bytes(&bytes),
                     MSY_PUT_ANY));
    assert_int_equal(msy_control_payload(txn, &entry, &payload), MESHSYNC_E_STORE_CORRUPT);
    OK(msy_store_commit(txn));
    msy_buf_fini(&bytes);
}

static void test_trim_of_many_values_writes_no_leaves(void **state)
{
    (void)state;
    for (int repairs = 0; repairs < 2; repairs++) {
        struct pair pair;
        struct kit *hub = &pair.hub;
        struct kit before;
        pair_open(&pair, 3);
        put_keys(hub, 100, 1500, 300);
        const uint64_t lsn = hub->machine->lsn_last;
        kit_clone(&before, hub);
        put_keys(hub, 100, 900, 4);
        const uint64_t offsets = read_values(hub, lsn, 600);
        compact(hub);
        kit_reopen(hub);
        assert_true(lists_offsets(hub, lsn));
        assert_int_equal(read_values(hub, lsn, 600), offsets);
        install(&pair.node, hub, &pair.reports);
        assert_converges(&pair.node, hub);
        if (repairs) {
            damage_offset(hub, lsn, 1500);
            send_changes(hub, &before, lsn - 1);
        } else {
            erase_key(hub, 1000);
            assert_true(lists_offsets(hub, lsn));
            (void)read_values(hub, lsn, 599);
            put_keys(hub, 1000, 500, 4);
            compact(hub);
        }
        assert_false(lists_offsets(hub, lsn)); /* The leaves have the offsets again. */
        (void)read_values(hub, lsn, repairs ? 600 : 100);
        kit_close(&before);
        pair_close(&pair);
    }
}

/* Returns the number of live entries of "maps" in the hidden copy. */
static uint64_t hidden_fields(struct kit *kit)
{
    const uint32_t hidden = note_of(kit).hidden;
    uint32_t copy = 0, collection = 0, deltas = 0;
    uint64_t entries = 0;
    struct msy_store_txn *txn = begin_read(kit, &copy);
    if (msy_control_number(txn, hidden, msy_key_name("maps"), &collection) == MESHSYNC_OK) {
        OK(msy_sums_count(txn, hidden, collection, &entries, &deltas));
    }
    msy_store_abort(txn);
    return entries;
}

static void test_large_clears_are_applied_in_slices(void **state)
{
    static const uint8_t one[1] = {1};
    (void)state;
    for (int32_t version = 1; version <= 3; version++) {
        struct pair pair;
        struct msy_request request;
        pair_open(&pair, version);
        install(&pair.node, &pair.hub, &pair.reports);
        assert_converges(&pair.node, &pair.hub);
        msy_request_init(&request, &pair.node.alloc);
        for (uint32_t i = 1; i <= 3300; i++) {
            add_intent(&request, MSY_INTENT_PUT, "maps", i % 3, i, msy_bytes(one, 1));
        }
        commit_request(&pair.node, &request);
        msy_request_init(&request, &pair.node.alloc);
        for (uint32_t key = 0; key < 3; key++) {
            add_intent(&request, MSY_INTENT_PUT, "maps", 0, 3 + key, msy_bytes(one, 1));
            add_intent(&request, MSY_INTENT_CLEAR, "maps", key, 0, msy_bytes(NULL, 0));
        }
        request.mass = true;
        commit_request(&pair.node, &request);
        write_history(&pair.hub);
        compact(&pair.hub);
        stage_images(&pair.node, &pair.hub, &pair.reports);
        uint32_t clearing = 0;
        for (uint64_t fields = 0; pair.reports.swaps < 2;) {
            const uint64_t before = fields;
            OK(try_work(&pair.node, 1, &pair.reports));
            fields = hidden_fields(&pair.node);
            if (fields < before && ++clearing % 2 == 0) {
                put_keys(&pair.node, 100, 10, 4);
            }
        }
        assert_true(clearing >= 6);
        assert_converges(&pair.node, &pair.hub);
        pair_close(&pair);
    }
}

static void test_large_forms_are_merged_in_slices(void **state)
{
    enum { OPS = 6000 };
    struct pair pair;
    uint32_t merging = 0;
    (void)state;
    pair_open(&pair, 1);
    install(&pair.node, &pair.hub, &pair.reports);
    put_keys(&pair.hub, 100, OPS, 200);
    write_history(&pair.hub);
    assert_converges(&pair.node, &pair.hub);
    put_keys(&pair.hub, 100, OPS * 3 / 5, 4);
    put_keys(&pair.node, 100 + OPS / 4, OPS * 3 / 5, 4);
    compact(&pair.hub);
    compact(&pair.node);
    stage_images(&pair.node, &pair.hub, &pair.reports);
    while (msy_replica_has_work(pair.node.machine)) {
        OK(try_work(&pair.node, 1, &pair.reports));
        const struct msy_install_job *job = pair.node.machine->install->job;
        if (job != NULL && job->merge != MSY_MERGE_IDLE) {
            merging |= 1U << job->merge;
            put_keys(&pair.node, 50, 1, 4);
        }
    }
    assert_int_equal(merging, (2U << MSY_MERGE_RELOAD) - 2); /* A step ended in every stage. */
    assert_int_equal(pair.reports.swaps, 2);
    install(&pair.hub, &pair.node, &pair.reports);
    assert_converges(&pair.node, &pair.hub);
    pair_close(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_schedules),
                                       cmocka_unit_test(test_large_forms_are_merged_in_slices),
                                       cmocka_unit_test(test_trim_of_many_values_writes_no_leaves),
                                       cmocka_unit_test(test_large_clears_are_applied_in_slices)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
