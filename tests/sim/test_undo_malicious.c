/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests a faulty member in a version 2 space that undoes or removes counter increments and resets
 * which are not among its dependencies. Nodes with the same changes must have the same sum,
 * whatever the delivery order.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "sim/faulty_member.h"
#include "wire/msgpack_check.h"

enum { NODES = 4, WRITER = 2, FAULTY = 3, CHANGES = 4, UNDO = 3, ORDERS = 24, SETTLE_MS = 60000 };

static const meshsync_sim_collection collection = {"sum", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW};

static meshsync_sim *sim;
static struct forge writer, faulty;
static struct forged changes[CHANGES]; /* The last one is the faulty member's. */

static void begin(void)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = 7;
    options.nodes_count = NODES;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    sim->space_version = 2;
    assert_int_equal(meshsync_sim_begin(sim, &collection, 1, &error), MESHSYNC_OK);
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t k = 0; k < i; k++) {
            const meshsync_sim_pair pair = {i, k};
            assert_int_equal(meshsync_sim_cut(sim, pair), MESHSYNC_OK);
        }
    }
    forge_init(&writer, sim, WRITER);
    forge_init(&faulty, sim, FAULTY);
}

static void end(void)
{
    forge_fini(&writer);
    forge_fini(&faulty);
    meshsync_sim_free(sim);
}

static void add(uint8_t number, struct forged *change)
{
    forge_op(&writer, "sum", MSY_OP_ADD, "k", NULL, msy_bytes(&number, 1));
    forge_finish(&writer, change);
}

static void undo(struct forge *forge, const struct forged *low, const struct forged *high,
                 struct forged *change)
{
    const uint8_t nothing = 0x90;
    forge_kill(forge, &low->tip, 0);
    forge_kill(forge, &high->tip, 0);
    forge_op(forge, "sum", MSY_OP_RESET, "k", NULL, msy_bytes(&nothing, 1));
    forge_finish(forge, change);
}

/* ---- What is taken back ---- */

static void make_increments(void)
{
    add(5, &changes[0]);
    add(7, &changes[1]);
    add(9, &changes[2]);
    undo(&faulty, &changes[0], &changes[1], &changes[UNDO]);
}

/* A reset that states one sum of the writer. */
static void state_sum(struct forge *forge, uint8_t seq, uint8_t plus, struct forged *change)
{
    struct msy_buf payload;
    const struct msy_actor *actor = &changes[0].tip.actor;
    msy_buf_init(&payload, &sim->alloc, FORGE_BYTES_MAX);
    assert_int_equal(msy_mp_put_array(&payload, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_array(&payload, 4), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(&payload, msy_bytes(actor->id, sizeof actor->id)), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, seq), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, plus), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, 0), MESHSYNC_OK);
    forge_op(forge, "sum", MSY_OP_RESET, "k", NULL, msy_buf_bytes(&payload));
    forge_finish(forge, change);
    msy_buf_fini(&payload);
}

static void make_reset(void)
{
    add(5, &changes[0]);
    state_sum(&writer, 1, 5, &changes[1]);
    add(9, &changes[2]);
    undo(&faulty, &changes[1], &changes[1], &changes[UNDO]);
}

static void make_undo(void)
{
    add(5, &changes[0]);
    undo(&writer, &changes[0], &changes[0], &changes[1]);
    add(9, &changes[2]);
    undo(&faulty, &changes[1], &changes[1], &changes[UNDO]);
}

/* The writer signs two changes with the number 2. */
static void make_fork(void)
{
    add(5, &changes[0]);
    add(7, &changes[1]);
    forge_fork(&writer, &changes[0]);
    add(9, &changes[2]);
    undo(&faulty, &changes[0], &changes[1], &changes[UNDO]);
}

/* An increment that was taken back is in the sum that a reset states. The reset is what does not
 * build on it. */
static void make_stated(void)
{
    add(5, &changes[0]);
    undo(&writer, &changes[0], &changes[0], &changes[1]);
    forge_fork(&writer, &changes[0]);
    add(9, &changes[2]);
    state_sum(&faulty, 1, 5, &changes[3]);
}

/* ---- Orders ---- */

/* One of the orders of the changes, by its number. */
static void order_of(uint32_t number, uint32_t order[CHANGES])
{
    uint32_t left[CHANGES] = {0, 1, 2, 3};
    for (uint32_t i = 0; i < CHANGES; i++) {
        const uint32_t at = number % (CHANGES - i);
        number /= CHANGES - i;
        order[i] = left[at];
        memmove(&left[at], &left[at + 1], (CHANGES - 1 - at) * sizeof left[0]);
    }
}

/* Verification replays the node's log. */
static void expect(uint32_t node, int64_t sum, meshsync_digest *digest)
{
    const meshsync_bytes part = msy_key_name("k");
    const meshsync_path path = {&part, 1};
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_entry entry;
    assert_int_equal(meshsync_sim_get(sim, node, "sum", &path, &entry), MESHSYNC_OK);
    assert_int_equal(entry.value.integer, sum);
    if (meshsync_sim_verify(sim, node, &report, &error) != MESHSYNC_OK) {
        fail_msg("node %u: %s", node, error.message);
    }
    *digest = (meshsync_digest){.size = sizeof *digest};
    assert_int_equal(meshsync_sim_digest(sim, node, digest), MESHSYNC_OK);
}

/* Two nodes get the changes in different orders; then the others get them from these. */
static void play(void (*make)(void), int64_t sum)
{
    meshsync_digest first;
    meshsync_digest other;
    meshsync_error error = {0};
    for (uint32_t number = 0; number < ORDERS; number++) {
        uint32_t order[CHANGES];
        begin();
        make();
        order_of(number, order);
        for (uint32_t i = 0; i < CHANGES; i++) {
            const struct forged *straight = &changes[i];
            const struct forged *mixed = &changes[order[i]];
            assert_int_equal(forge_deliver(sim, 0, &straight, 1).accepted, 1);
            assert_int_equal(forge_deliver(sim, 1, &mixed, 1).rejected, 0);
        }
        expect(0, sum, &first);
        expect(1, sum, &other);
        assert_memory_equal(first.digest, other.digest, sizeof first.digest);
        if (number + 1 == ORDERS) {
            if (meshsync_sim_settle(sim, SETTLE_MS, &error) != MESHSYNC_OK) {
                fail_msg("%s", error.message);
            }
            for (uint32_t i = 0; i < NODES; i++) {
                expect(i, sum, &other);
            }
        }
        end();
    }
}

static void test_increments(void **state)
{
    (void)state;
    play(make_increments, 9);
}

static void test_reset(void **state)
{
    (void)state;
    play(make_reset, 14);
}

static void test_undo(void **state)
{
    (void)state;
    play(make_undo, 14);
}

static void test_fork(void **state)
{
    (void)state;
    play(make_fork, 9);
}

static void test_stated(void **state)
{
    (void)state;
    play(make_stated, 9);
}

/* The undo waits for what it names, and its node asks for that. */
static void test_waits(void **state)
{
    const struct forged *early = &changes[UNDO];
    (void)state;
    begin();
    make_increments();
    const struct forge_answer answer = forge_deliver(sim, 0, &early, 1);
    assert_int_equal(answer.pending, 1);
    assert_int_equal(answer.missing, 1);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_increments), cmocka_unit_test(test_reset),
        cmocka_unit_test(test_undo),       cmocka_unit_test(test_fork),
        cmocka_unit_test(test_stated),     cmocka_unit_test(test_waits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
