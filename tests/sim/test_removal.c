/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stories of devices that are removed from a space, while some of the others sleep or are cut off.
 * Each ends with the same changes, the same answers and the same digest at all who are in, also at
 * one that was started again; and what was written by who had been removed shows nowhere. So do
 * meshes in which all that is drawn: MESHSYNC_SEEDS of them run from MESHSYNC_SEED.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path.h"
#include "sim/forge.h"
#include "tries.h"
#include "wire/message.h"
#include "wire/msgpack_check.h"

enum { F = 0, A = 1, B = 2, C = 3, D = 4, R = 5, NODES = 6 }; /* R has the recovery key. */
enum { OTHERS = 255, ALL = MSY_ACTIONS_ALL, OUT = -1, MINUTE_MS = 60000 };

static const meshsync_sim_collection collection = {"reg", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};

static meshsync_sim *sim;
static uint64_t seed; /* 0: of the stories. */

static void run(uint64_t ms)
{
    assert_int_equal(meshsync_sim_run_for(sim, ms), MESHSYNC_OK);
}

/* Commits at once, and says how that ended. */
static meshsync_status commit(uint32_t node, const struct msy_intent *intent)
{
    struct msy_request request;
    meshsync_error error = {0};
    msy_request_init(&request, &sim->alloc);
    assert_int_equal(msy_request_add(&request, intent), MESHSYNC_OK);
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = sim->nodes[node]->space, .request = &request};
    meshsync_status status = msy_sim_writer_now(sim->nodes[node], &event, NULL, &error);
    msy_request_fini(&request);
    return status;
}

static meshsync_status try_put(uint32_t node, const char *key, const char *text)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_buf payload;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
    msy_buf_init(&payload, &sim->alloc, 4096);
    assert_int_equal(msy_mp_put_str(&payload, msy_key_name(text)), MESHSYNC_OK);
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .collection = msy_key_name("reg"),
                                      .path = msy_bytes(path, len),
                                      .payload = msy_buf_bytes(&payload)};
    meshsync_status status = commit(node, &intent);
    msy_buf_fini(&payload);
    return status;
}

static void put(uint32_t node, const char *key)
{
    assert_int_equal(try_put(node, key, key), MESHSYNC_OK);
}

static bool has(uint32_t node, const char *key)
{
    meshsync_entry entry;
    const meshsync_bytes part = {(const uint8_t *)key, strlen(key)};
    const meshsync_path path = {&part, 1};
    return meshsync_sim_get(sim, node, "reg", &path, &entry) == MESHSYNC_OK;
}

static void begin(void)
{
    meshsync_sim_options options;
    meshsync_error error = {0};
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = NODES;
    options.seed = seed != 0 ? seed : options.seed;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    sim->space_version = 2;
    sim->space_recovery = msy_identity_public(sim->nodes[R]->identity);
    assert_int_equal(meshsync_sim_begin(sim, &collection, 1, &error), MESHSYNC_OK);
}

/* Links between the nodes of two groups, given as bits. */
static void link_groups(uint32_t left, uint32_t right, bool up)
{
    for (uint32_t i = 0; i < NODES * NODES; i++) {
        const meshsync_sim_pair pair = {i / NODES, i % NODES};
        if ((left >> pair.from & 1) != 0 && (right >> pair.to & 1) != 0 && pair.from != pair.to) {
            assert_int_equal(up ? meshsync_sim_heal(sim, pair) : meshsync_sim_cut(sim, pair),
                             MESHSYNC_OK);
        }
    }
}

/* ---- Decisions ---- */

static const uint8_t *key_of(uint32_t node)
{
    return msy_identity_public(sim->nodes[node]->identity);
}

static meshsync_status commit_record(uint32_t node, const char *word, const uint8_t key[32],
                                     const struct msy_buf *array)
{
    struct msy_buf payload;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(word)) &&
                msy_path_append(path, &len, sizeof path, msy_bytes(key, 32)));
    msy_buf_init(&payload, &sim->alloc, 4096);
    assert_int_equal(msy_mp_put_ext(&payload, 2, msy_buf_bytes(array)), MESHSYNC_OK);
    const struct msy_intent intent = {
        .type = MSY_INTENT_PUT, .path = msy_bytes(path, len), .payload = msy_buf_bytes(&payload)};
    meshsync_status status = commit(node, &intent);
    msy_buf_fini(&payload);
    return status;
}

/* The last changes that a node has of a device. */
static uint32_t tips_of(uint32_t node, uint32_t device, struct msy_tip tips[NODES])
{
    struct msy_sim_node *at = sim->nodes[node];
    struct msy_store_txn *txn = NULL;
    struct msy_vector vector;
    struct msy_epoch epoch;
    uint32_t count = 0;
    msy_vector_init(&vector, &sim->alloc);
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_vector(txn, at->space, &vector), MESHSYNC_OK);
    for (uint32_t i = 0; i < vector.count; i++) {
        assert_int_equal(msy_history_epoch(txn, at->space, &vector.tips[i].actor, &epoch),
                         MESHSYNC_OK);
        if (memcmp(epoch.device, key_of(device), 32) == 0 && count < NODES) {
            tips[count++] = vector.tips[i];
        }
    }
    msy_store_abort(txn);
    msy_vector_fini(&vector);
    return count;
}

/* `by` says what `about` may do: a sum of actions, or OUT; what it had written stays. */
static meshsync_status decide_from(uint32_t by, uint32_t about, int actions, uint32_t level,
                                   struct msy_tip *tips, uint32_t count)
{
    struct msy_decision decision = {
        .out = actions == OUT, .actions = actions == OUT ? 0 : (uint32_t)actions, .level = level};
    struct msy_buf items;
    struct msy_buf array;
    msy_buf_init(&items, &sim->alloc, 4096);
    msy_buf_init(&array, &sim->alloc, 4096);
    assert_int_equal(msy_decision_tips(tips, count, &items, &decision.from), MESHSYNC_OK);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    meshsync_status status = commit_record(by, "access", key_of(about), &array);
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    return status;
}

static void decide(uint32_t by, uint32_t about, int actions, uint32_t level)
{
    struct msy_tip tips[NODES];
    uint32_t count = tips_of(by, about, tips);
    assert_int_equal(decide_from(by, about, actions, level, tips, count), MESHSYNC_OK);
}

static struct msy_access access_at(uint32_t node, uint32_t device)
{
    struct msy_sim_node *at = sim->nodes[node];
    struct msy_store_txn *txn = NULL;
    struct msy_access access;
    assert_int_equal(msy_store_begin(at->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_access_may(txn, at->space, key_of(device), sim->verified, &access),
                     MESHSYNC_OK);
    msy_store_abort(txn);
    return access;
}

/* ---- What all must agree on ---- */

static void same(uint32_t a, uint32_t b)
{
    struct msy_vector vectors[2];
    meshsync_digest digests[2] = {{.size = sizeof *digests}, {.size = sizeof *digests}};
    const uint32_t nodes[2] = {a, b};
    for (uint32_t i = 0; i < 2; i++) {
        struct msy_store_txn *txn = NULL;
        meshsync_verify_report report = {.size = sizeof report};
        meshsync_error error = {0};
        msy_vector_init(&vectors[i], &sim->alloc);
        assert_int_equal(msy_store_begin(sim->nodes[nodes[i]]->store, MSY_TXN_READ, &txn),
                         MESHSYNC_OK);
        assert_int_equal(msy_history_vector(txn, sim->nodes[nodes[i]]->space, &vectors[i]),
                         MESHSYNC_OK);
        assert_int_equal(msy_space_digest(txn, sim->nodes[nodes[i]]->space, &digests[i]),
                         MESHSYNC_OK);
        msy_store_abort(txn);
        if (meshsync_sim_verify(sim, nodes[i], &report, &error) != MESHSYNC_OK) {
            fail_msg("node %u: %s", nodes[i], error.message);
        }
    }
    assert_int_equal(vectors[0].count, vectors[1].count);
    for (uint32_t i = 0; i < vectors[0].count; i++) {
        assert_memory_equal(vectors[0].tips[i].hash, vectors[1].tips[i].hash, 32);
    }
    assert_memory_equal(digests[0].digest, digests[1].digest, sizeof digests[0].digest);
    msy_vector_fini(&vectors[0]);
    msy_vector_fini(&vectors[1]);
    for (uint32_t device = 0; device < NODES; device++) {
        struct msy_access left = access_at(a, device);
        struct msy_access right = access_at(b, device);
        assert_int_equal(left.member, right.member);
        assert_int_equal(left.actions, right.actions);
        assert_int_equal(left.level, right.level);
        assert_int_equal(left.why, right.why);
    }
}

/* All nodes of a group, given as bits, agree; one of them also when it reads everything anew. */
static void all_same(uint32_t group)
{
    meshsync_error error = {0};
    uint32_t first = NODES;
    for (uint32_t i = 0; i < NODES; i++) {
        if ((group >> i & 1) != 0) {
            first = first == NODES ? i : first;
            same(first, i);
        }
    }
    assert_int_equal(meshsync_sim_crash(sim, first, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(sim, first, &error), MESHSYNC_OK);
    run(MINUTE_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        if ((group >> i & 1) != 0) {
            same(first, i);
        }
    }
}

static void all_show(uint32_t group, const char *key, bool shown)
{
    for (uint32_t i = 0; i < NODES; i++) {
        if ((group >> i & 1) != 0 && has(i, key) != shown) {
            fail_msg("node %u: \"%s\" is %s", i, key, shown ? "missing" : "shown");
        }
    }
}

/* ---- Stories ---- */

enum {
    BIT_F = 1 << F,
    BIT_A = 1 << A,
    BIT_B = 1 << B,
    BIT_C = 1 << C,
    BIT_D = 1 << D,
    BIT_R = 1 << R,
    BIT_ALL = (1 << NODES) - 1
};

/* D is removed while B, C and R are cut off with it. It writes on, alone and through them, who do
 * not know yet; they pass that on, and learn what became of it. */
static void test_removed_while_others_slept(void **state)
{
    const uint32_t awake = BIT_F | BIT_A;
    (void)state;
    begin();
    put(D, "before");
    put(B, "kept");
    run(MINUTE_MS);
    link_groups(awake, BIT_ALL & ~awake, false);
    assert_int_equal(try_put(D, "kept", "lost"), MESHSYNC_OK); /* In place of B's. */
    put(D, "unseen");
    run(MINUTE_MS);
    assert_true(has(B, "unseen"));
    decide(F, D, OUT, OTHERS);
    run(MINUTE_MS);
    all_show(awake, "before", true);
    link_groups(BIT_D, BIT_ALL, false);
    put(D, "alone");
    link_groups(BIT_B | BIT_C | BIT_R, awake, true);
    run(5 * MINUTE_MS);
    all_show(BIT_ALL & ~BIT_D, "before", true);
    all_show(BIT_ALL & ~BIT_D, "unseen", false);
    all_show(BIT_ALL & ~BIT_D, "kept", true); /* What it had replaced is back. */
    all_same(BIT_ALL & ~BIT_D);
    link_groups(BIT_D, BIT_ALL, true);
    put(A, "news");
    run(5 * MINUTE_MS);
    all_show(BIT_ALL & ~BIT_D, "alone", false);
    all_show(BIT_ALL & ~BIT_D, "news", true);
    assert_false(has(D, "news"));
    meshsync_sim_free(sim);
}

static char alarm_words[256];

static void hear_alarm(void *user, uint32_t node, const char *words)
{
    (void)user;
    if (node == D) {
        (void)snprintf(alarm_words, sizeof alarm_words, "%s", words);
    }
}

/* D was away when it was removed. It learns that from the first member it meets: with the decision
 * itself, if it has all that this builds on, and else in words. */
static void test_removed_while_away(void **state)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    (void)state;
    for (uint32_t more = 0; more <= 1; more++) {
        begin();
        msy_sim_hook(sim, &hooks);
        run(MINUTE_MS);
        link_groups(BIT_D, BIT_ALL, false);
        if (more != 0) {
            put(F, "not for D");
        }
        decide(F, D, OUT, OTHERS);
        run(MINUTE_MS);
        alarm_words[0] = 0;
        link_groups(BIT_D, BIT_A, true);
        run(5 * MINUTE_MS);
        assert_non_null(strstr(alarm_words, more != 0 ? "a member says that this device was removed"
                                                      : "this device is not in \"sim\" any more"));
        assert_int_equal(access_at(D, D).why, more != 0 ? MSY_ACCESS_INVITED : MSY_ACCESS_REMOVED);
        assert_int_equal(try_put(D, "late", "late"), more != 0 ? MESHSYNC_OK : MESHSYNC_E_REFUSED);
        run(MINUTE_MS);
        assert_false(has(D, "not for D"));
        all_same(BIT_ALL & ~BIT_D);
        all_show(BIT_ALL & ~BIT_D, "late", false);
        meshsync_sim_free(sim);
    }
}

/* Who is there hears of its removal, and is told so when it writes; then it is taken back, and what
 * it could write alone meanwhile counts again. */
static void test_taken_back(void **state)
{
    struct msy_tip tips[NODES];
    (void)state;
    begin();
    put(D, "before");
    run(MINUTE_MS);
    const uint32_t count = tips_of(F, D, tips);
    link_groups(BIT_D | BIT_C, BIT_ALL & ~(BIT_D | BIT_C), false);
    put(D, "meanwhile");
    run(MINUTE_MS);
    assert_int_equal(decide_from(F, D, OUT, OTHERS, tips, count), MESHSYNC_OK);
    link_groups(BIT_C, BIT_ALL & ~BIT_D, true);
    run(5 * MINUTE_MS);
    all_show(BIT_ALL & ~BIT_D, "meanwhile", false);
    assert_int_equal(try_put(D, "told", "told"), MESHSYNC_E_REFUSED);
    assert_int_equal(decide_from(F, D, ALL, OTHERS, tips, count), MESHSYNC_OK);
    link_groups(BIT_D, BIT_ALL, true);
    run(5 * MINUTE_MS);
    all_show(BIT_ALL, "meanwhile", true);
    put(D, "again");
    run(MINUTE_MS);
    all_show(BIT_ALL, "again", true);
    all_same(BIT_ALL);
    meshsync_sim_free(sim);
}

/* A and B administer on one level, and remove each other: both stay until somebody above
 * decides. */
static void test_equals_and_the_recovery_key(void **state)
{
    (void)state;
    begin();
    decide(F, A, ALL, 2);
    decide(F, B, ALL, 2);
    run(MINUTE_MS);
    link_groups(BIT_A | BIT_C, BIT_ALL & ~(BIT_A | BIT_C), false);
    decide(A, B, OUT, OTHERS);
    decide(B, A, OUT, OTHERS);
    decide(A, D, OUT, OTHERS);
    decide(B, F, OUT, OTHERS);
    run(MINUTE_MS);
    put(A, "a");
    put(B, "b");
    put(D, "d");
    link_groups(BIT_A | BIT_C, BIT_ALL, true);
    run(5 * MINUTE_MS);
    all_show(BIT_ALL & ~BIT_D, "a", true);
    all_show(BIT_ALL & ~BIT_D, "b", true);
    all_show(BIT_ALL & ~BIT_D, "d", false);
    all_same(BIT_ALL & ~BIT_D);
    decide(R, F, OUT, OTHERS); /* Somebody has the founder's device. */
    run(MINUTE_MS);
    assert_int_equal(try_put(F, "thief", "thief"), MESHSYNC_E_REFUSED);
    assert_int_equal(access_at(C, F).why, MSY_ACCESS_REMOVED);
    assert_int_equal(access_at(C, A).level, 2); /* What the founder had decided stands. */
    all_same(BIT_ALL & ~BIT_D & ~BIT_F);
    meshsync_sim_free(sim);
}

/* D signs a second change number 2 after its removal, which names what came before the cut as its
 * past: that is none of what the decision left as it was. */
static void test_a_fork_behind_the_cut(void **state)
{
    static const char *const keys[] = {"one", "two", "three"};
    struct forge forge;
    struct forged changes[5];
    struct forged stricter;
    struct msy_tip tips[NODES];
    const struct forged *given[5];
    (void)state;
    begin();
    run(MINUTE_MS);
    const uint32_t count = tips_of(F, D, tips); /* By which it joined. */
    forge_init(&forge, sim, D);
    for (uint32_t i = 0; i < 5; i++) {
        given[i] = &changes[i];
        if (i == 3) {
            forge_fork(&forge, &changes[0]);
        }
        forge_put(&forge, "reg", i < 3 ? keys[i] : "fork", "text");
        forge_finish(&forge, &changes[i]);
    }
    assert_int_equal(forge_deliver(sim, A, given, 3).accepted, 3);
    run(MINUTE_MS);
    decide(F, D, OUT, OTHERS);
    run(MINUTE_MS);
    link_groups(BIT_C, BIT_ALL, false);
    assert_int_equal(forge_deliver(sim, F, given + 3, 2).accepted, 2);
    run(MINUTE_MS);
    all_show(BIT_ALL & ~BIT_D, "fork", false);
    for (uint32_t i = 0; i < 3; i++) {
        all_show(BIT_ALL & ~BIT_D, keys[i], true);
    }
    tips[count] = changes[0].tip;
    /* Another cut. C hears of it and of the fork at once: its chains get new names meanwhile. */
    assert_int_equal(decide_from(F, D, OUT, OTHERS, tips, count + 1), MESHSYNC_OK);
    forge_last_local(sim, F, &stricter);
    given[2] = given[3];
    given[3] = given[4];
    given[4] = &stricter;
    assert_int_equal(forge_deliver(sim, C, given + 2, 3).accepted, 3);
    run(MINUTE_MS);
    for (uint32_t i = 0; i < 3; i++) {
        all_show(BIT_ALL & ~BIT_D, keys[i], i == 0);
    }
    link_groups(BIT_C, BIT_ALL, true);
    run(5 * MINUTE_MS);
    all_same(BIT_ALL & ~BIT_D);
    forge_fini(&forge);
    meshsync_sim_free(sim);
}

/* C joined by an invitation of A. When A is removed C is out, too, until somebody lets it in. */
static void test_a_removed_inviter(void **state)
{
    static const uint8_t invitation[] = {0x94, 1, 0, 0, 0};
    meshsync_sim_options options;
    meshsync_error error = {0};
    struct msy_buf array;
    uint8_t invite[32];
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = C + 1;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    sim->space_version = 2;
    assert_int_equal(meshsync_sim_space_create(sim, F, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_collection_create(sim, F, &collection, &error), MESHSYNC_OK);
    for (uint32_t i = 1; i <= C; i++) {
        if (i == C) {
            sim->tickets[0].invite_seed[0] ^= 1;
            msy_sign_public(invite, sim->tickets[0].invite_seed);
            msy_buf_init(&array, &sim->alloc, 64);
            assert_int_equal(msy_buf_append(&array, invitation, sizeof invitation), MESHSYNC_OK);
            assert_int_equal(commit_record(A, "invite", invite, &array), MESHSYNC_OK);
            msy_buf_fini(&array);
        }
        assert_int_equal(meshsync_sim_space_join(sim, i, &error), MESHSYNC_OK);
        for (uint32_t k = 0; k < i; k++) {
            assert_int_equal(meshsync_sim_dial(sim, (meshsync_sim_pair){i, k}), MESHSYNC_OK);
        }
        run(MINUTE_MS);
    }
    put(C, "guest");
    run(MINUTE_MS);
    assert_true(has(B, "guest"));
    decide(F, A, OUT, OTHERS);
    run(MINUTE_MS);
    assert_false(has(B, "guest"));
    assert_int_equal(access_at(B, C).why, MSY_ACCESS_CLOSED);
    assert_int_equal(try_put(C, "more", "more"), MESHSYNC_E_REFUSED);
    decide(B, C, ALL, OTHERS); /* No administrator: it leaves nothing as it was. */
    run(MINUTE_MS);
    assert_int_equal(access_at(F, C).why, MSY_ACCESS_CLOSED);
    assert_int_equal(decide_from(B, C, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
    run(5 * MINUTE_MS);
    assert_int_equal(access_at(F, C).why, MSY_ACCESS_LET_IN);
    assert_true(has(B, "guest"));
    put(C, "back");
    run(MINUTE_MS);
    assert_true(has(F, "back"));
    meshsync_sim_free(sim);
}

/* The last node is of an earlier version. It is in a space of version 1 with the others, and has a
 * ticket of one of version 2, of which it hears nothing. */
static void test_old_peers_hear_nothing(void **state)
{
    enum { OLD_NODES = 3, OLD = 2 };
    const meshsync_sim_protocol old = {.size = sizeof old, .lacks = MSY_FEATURE_SECOND};
    meshsync_sim_options options;
    meshsync_error error = {0};
    (void)state;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = OLD_NODES;
    assert_int_equal(meshsync_sim_new(&options, &sim, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_crash(sim, OLD, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_protocol_set(sim, OLD, &old), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(sim, OLD, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_begin(sim, &collection, 1, &error), MESHSYNC_OK);
    put(0, "first");
    assert_int_equal(meshsync_sim_settle(sim, 60000, &error), MESHSYNC_OK);
    assert_true(has(OLD, "first"));
    assert_int_equal(meshsync_sim_space_select(sim, 1), MESHSYNC_OK);
    sim->space_version = 2;
    assert_int_equal(meshsync_sim_space_create(sim, 0, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_collection_create(sim, 0, &collection, &error), MESHSYNC_OK);
    put(0, "second");
    for (uint32_t i = 1; i < OLD_NODES; i++) {
        assert_int_equal(meshsync_sim_space_join(sim, i, &error), MESHSYNC_OK);
    }
    run(60000);
    assert_true(has(1, "second"));
    assert_false(has(OLD, "second"));
    put(1, "third");
    run(60000);
    assert_true(has(0, "third"));
    assert_false(has(OLD, "third"));
    assert_int_equal(meshsync_sim_crash(sim, OLD, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    const meshsync_sim_protocol today = {.size = sizeof today};
    assert_int_equal(meshsync_sim_protocol_set(sim, OLD, &today), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(sim, OLD, &error), MESHSYNC_OK); /* It was updated. */
    run(60000);
    assert_true(has(OLD, "third"));
    meshsync_sim_free(sim);
}

/* ---- Drawn meshes ---- */

enum { MESHES_DEFAULT = 20, MESHES_SEED = 500, MESH_STEPS = 80, MESH_QUIET_MINUTES = 15 };

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

/* Who may not is refused, as far as its node knows. */
static void write_some(uint32_t node)
{
    const char key[2] = {(char)('a' + draw(8)), 0};
    char text[24];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_status status = MESHSYNC_OK;
    if (draw(3) == 0) {
        assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
        const struct msy_intent intent = {.type = MSY_INTENT_DELETE,
                                          .collection = msy_key_name("reg"),
                                          .path = msy_bytes(path, len)};
        status = commit(node, &intent);
    } else {
        (void)snprintf(text, sizeof text, "%u", draw(1000000));
        status = try_put(node, key, text);
    }
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_REFUSED);
}

/* An administrator says something about somebody below. */
static void decide_some(uint32_t by, uint32_t about)
{
    static const int actions[] = {OUT, OUT, ALL, MSY_ACTION_READ | MSY_ACTION_WRITE};
    struct msy_tip tips[NODES];
    const int given = actions[draw(sizeof actions / sizeof *actions)];
    const uint32_t level = access_at(by, by).level;
    if (level >= OTHERS || access_at(by, about).level <= level) {
        return;
    }
    const uint32_t count = tips_of(by, about, tips);
    const meshsync_status status = decide_from(
        by, about, given, given == ALL && draw(3) == 0 ? level + 1 : OTHERS, tips, count);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_REFUSED);
}

static void do_some(void)
{
    const uint32_t node = draw(NODES);
    const uint32_t other = draw(NODES);
    const uint32_t what = draw(20);
    const uint32_t side = draw(1u << NODES);
    meshsync_error error = {0};
    if (what < 8) {
        write_some(node);
    } else if (what < 10) {
        link_groups(side, BIT_ALL & ~side, false);
    } else if (what < 12) {
        link_groups(side, BIT_ALL, true);
    } else if (what < 14 && node != other) {
        decide_some(node, other);
    } else if (what == 14) {
        assert_int_equal(meshsync_sim_crash(sim, node, MESHSYNC_SIM_POWER), MESHSYNC_OK);
        assert_int_equal(meshsync_sim_restart(sim, node, &error), MESHSYNC_OK);
    } else {
        run(draw(20000));
    }
}

/* Nobody knows beforehand who is in at the end: whoever the recovery key's node says. */
static void test_drawn_meshes(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", MESHES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", MESHES_SEED);
    uint32_t out = 0;
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        uint32_t members = 0;
        seed = base + i + 1;
        begin();
        decide(F, A, ALL, 2);
        run(MINUTE_MS);
        for (uint32_t k = 0; k < MESH_STEPS; k++) {
            do_some();
        }
        link_groups(BIT_ALL, BIT_ALL, true);
        run(MESH_QUIET_MINUTES * MINUTE_MS);
        for (uint32_t k = 0; k < NODES; k++) {
            members |= access_at(R, k).member ? 1u << k : 0u;
            out += access_at(R, k).member ? 0 : 1;
        }
        all_same(members);
        meshsync_sim_free(sim);
    }
    seed = 0;
    print_message("%llu meshes, %u devices were out at the end\n", (unsigned long long)count, out);
}

/* It is still set when the test ended early. */
static int tell_seed(void **state)
{
    (void)state;
    if (seed != 0) {
        print_error("MESHSYNC_SEED=%llu shows it first\n", (unsigned long long)seed - 1);
    }
    seed = 0;
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_old_peers_hear_nothing),
        cmocka_unit_test(test_removed_while_others_slept),
        cmocka_unit_test(test_removed_while_away),
        cmocka_unit_test(test_taken_back),
        cmocka_unit_test(test_equals_and_the_recovery_key),
        cmocka_unit_test(test_a_fork_behind_the_cut),
        cmocka_unit_test(test_a_removed_inviter),
        cmocka_unit_test_teardown(test_drawn_meshes, tell_seed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
