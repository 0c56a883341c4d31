/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests a faulty member that supersedes ops which are not among its dependencies. Once its changes
 * are excluded they must have no effect, in whichever order the changes, the superseded ops and the
 * exclusion arrived.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"
#include "sim/faulty_member.h"

enum { NODES = 4, FAULTY = 3, STEPS = 4, ORDERS = 24 };

static const meshsync_sim_collection collections[] = {
    {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW},
    {"counter", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW}};

static meshsync_sim *sim;
static struct forge forge;
static struct forged first, value, kill_early, kill_late;

static void put(uint32_t node, const char *key, struct forged *change)
{
    const meshsync_value text = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name(key)};
    assert_int_equal(meshsync_sim_put(sim, node, "reg", key, &text), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 20), MESHSYNC_OK);
    forge_last_local(sim, node, change);
}

static void erase(struct forged *change)
{
    const uint8_t nil = 0xc0;
    forge_kill(&forge, &value.tip, 0);
    forge_op(&forge, "reg", MSY_OP_ERASE, "k", NULL, msy_bytes(&nil, 1));
    forge_finish(&forge, change);
}

static void give(uint32_t node, const struct forged *change)
{
    assert_int_equal(forge_deliver(sim, node, &change, 1).accepted, 1);
}

/* Marks a change at a node, when it is there. */
static void mark(uint32_t node, const struct forged *change, bool counts)
{
    struct msy_sim_node *at = sim->nodes[node];
    struct msy_replica *machine = at->replica;
    struct msy_exclusion mark = {.authorized = counts};
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_WRITE, &machine->txn), MESHSYNC_OK);
    msy_writeset_begin(&machine->set, machine->txn);
    meshsync_status status = msy_history_find(machine->txn, at->space, &change->tip.actor,
                                              change->tip.seq, change->tip.hash, &mark.lsn);
    if (status == MESHSYNC_OK) {
        assert_int_equal(msy_exclude(machine, msy_replica_space(machine, at->space), &mark, 1),
                         MESHSYNC_OK);
        assert_int_equal(msy_writeset_flush(&machine->set), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(machine->txn), MESHSYNC_OK);
    machine->txn = NULL;
}

static void expect(uint32_t node, bool lives)
{
    const meshsync_bytes part = msy_key_name("k");
    const meshsync_path path = {&part, 1};
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_entry entry;
    assert_int_equal(meshsync_sim_get(sim, node, "reg", &path, &entry),
                     lives ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    if (meshsync_sim_verify(sim, node, &report, &error) != MESHSYNC_OK) {
        fail_msg("node %u: %s", node, error.message);
    }
}

static void begin(void)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 7;
    options.nodes_count = NODES;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, collections, 2, &error), MESHSYNC_OK);
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t k = 0; k < i; k++) {
            const meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
        }
    }
    put(2, "other", &first);
    put(2, "k", &value);
    forge_init(&forge, sim, FAULTY);
    erase(&kill_early);
    erase(&kill_late);
}

/* One of the orders of four steps, by its number. */
static void order_of(uint32_t number, uint32_t steps[STEPS])
{
    uint32_t left[STEPS] = {0, 1, 2, 3};
    for (uint32_t i = 0; i < STEPS; i++) {
        const uint32_t at = number % (STEPS - i);
        number /= STEPS - i;
        steps[i] = left[at];
        memmove(&left[at], &left[at + 1], (STEPS - 1 - at) * sizeof left[0]);
    }
}

/* The value, the two kills and the news that the second does not count, in one order at one node.
 * The news come as often as something of the faulty member arrives. */
static void play(uint32_t number)
{
    uint32_t steps[STEPS];
    bool out = false;
    order_of(number, steps);
    begin();
    give(0, &first);
    mark(0, &first, false); /* From now on the store knows that changes may not count. */
    for (uint32_t i = 0; i < STEPS; i++) {
        switch (steps[i]) {
        case 0: give(0, &value); break;
        case 1: give(0, &kill_early); break;
        case 2: (void)forge_deliver(sim, 0, &(const struct forged *){&kill_late}, 1); break;
        default: out = true; break;
        }
        if (out) {
            mark(0, &kill_late, false);
        }
    }
    expect(0, false); /* The first kill counts. */
    mark(0, &kill_early, false);
    mark(0, &kill_late, false);
    expect(0, true);
    mark(0, &kill_late, true);
    expect(0, false);
    mark(0, &value, false);
    mark(0, &kill_late, false);
    expect(0, false);
    mark(0, &value, true);
    expect(0, true);
    forge_fini(&forge);
    meshsync_sim_free(sim);
}

static void test_kills_without_causes(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < ORDERS; i++) {
        play(i);
    }
}

/* How many entries live at a path of the control collection. */
static uint32_t controls_at(uint32_t node, const char *word, const char *name)
{
    const struct msy_sim_node *at = sim->nodes[node];
    struct msy_store_txn *txn = NULL;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t number = 0;
    struct msy_leaf leaf;
    meshsync_bytes stored;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(word)) &&
                msy_path_append(path, &len, sizeof path, msy_key_name(name)));
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_control_number(txn, at->space, msy_bytes(NULL, 0), &number), MESHSYNC_OK);
    const meshsync_bytes key = msy_key_state(bytes, at->space, number, msy_bytes(path, len));
    msy_leaf_init(&leaf, &sim->alloc);
    assert_int_equal(msy_store_get(txn, MSY_TABLE_STATE, key, &stored), MESHSYNC_OK);
    assert_int_equal(msy_leaf_read(&leaf, key, stored), MESHSYNC_OK);
    const uint32_t count = leaf.entries_count;
    msy_leaf_fini(&leaf);
    msy_store_abort(txn);
    return count;
}

/* A change has data, a collection and an invitation. What it says of rights is not for this to
 * judge, and stays. */
static void test_records_of_rights_stay(void **state)
{
    static struct forged mixed;
    const uint8_t nothing[] = {0xd4, 2, 0x90}; /* [] */
    (void)state;
    begin();
    forge_op(&forge, "reg", MSY_OP_VALUE, "k", NULL, msy_bytes(nothing, sizeof nothing));
    forge_op(&forge, "", MSY_OP_VALUE, "schema", "s", msy_bytes(nothing, sizeof nothing));
    forge_op(&forge, "", MSY_OP_VALUE, "invite", "i", msy_bytes(nothing, sizeof nothing));
    forge_finish(&forge, &mixed);
    give(0, &first);
    give(0, &value);
    give(0, &kill_early);
    give(0, &kill_late);
    give(0, &mixed);
    expect(0, true);
    assert_int_equal(controls_at(0, "schema", "s") + controls_at(0, "invite", "i"), 2);
    mark(0, &mixed, false);
    expect(0, false);
    assert_int_equal(controls_at(0, "schema", "s"), 0);
    assert_int_equal(controls_at(0, "invite", "i"), 1);
    mark(0, &mixed, true);
    expect(0, true);
    assert_int_equal(controls_at(0, "schema", "s"), 1);
    forge_fini(&forge);
    meshsync_sim_free(sim);
}

static void add(struct forged *change, uint8_t delta)
{
    forge_op(&forge, "counter", MSY_OP_ADD, "c", NULL, msy_bytes(&delta, 1));
    forge_finish(&forge, change);
}

static void expect_sum(int64_t sum)
{
    const meshsync_bytes part = msy_key_name("c");
    const meshsync_path path = {&part, 1};
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_entry entry = {.value = {.type = MESHSYNC_VALUE_NIL}};
    meshsync_status status = meshsync_sim_get(sim, 0, "counter", &path, &entry);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    assert_int_equal(status == MESHSYNC_OK ? entry.value.integer : 0, sum);
    assert_int_equal(meshsync_sim_verify(sim, 0, &report, &error), MESHSYNC_OK);
}

static void reset(void)
{
    const meshsync_bytes part = msy_key_name("c");
    const meshsync_path path = {&part, 1};
    meshsync_sim_txn *txn = NULL;
    assert_int_equal(meshsync_sim_txn_begin(sim, 0, &txn), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_delete(txn, "counter", &path, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_run_for(sim, 20), MESHSYNC_OK);
}

/* A reset has taken away what a device had added. Whoever has its key then goes back, and adds
 * again under the same numbers: that does not pass for what the reset had seen. */
static void test_increments_of_another_line(void **state)
{
    static struct forged honest[2], other[2];
    (void)state;
    begin();
    add(&honest[0], 5);
    add(&honest[1], 6);
    forge_fork(&forge, &honest[0]);
    add(&other[0], 100);
    add(&other[1], 101);
    give(0, &kill_early);
    give(0, &kill_late);
    give(0, &honest[0]);
    give(0, &honest[1]);
    expect_sum(11);
    reset();
    expect_sum(0);
    (void)forge_deliver(sim, 0, &(const struct forged *){&other[0]}, 1);
    (void)forge_deliver(sim, 0, &(const struct forged *){&other[1]}, 1);
    expect_sum(201);
    mark(0, &other[0], false);
    mark(0, &other[1], false);
    expect_sum(0);
    mark(0, &honest[1], false); /* The reset had seen this one. */
    expect_sum(0);
    reset();
    add(&other[0], 7);
    (void)forge_deliver(sim, 0, &(const struct forged *){&other[0]}, 1);
    expect_sum(7);
    reset();
    expect_sum(0);
    mark(0, &other[0], false);
    expect_sum(0);
    forge_fini(&forge);
    meshsync_sim_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_kills_without_causes),
                                       cmocka_unit_test(test_records_of_rights_stay),
                                       cmocka_unit_test(test_increments_of_another_line)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
