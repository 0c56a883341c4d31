/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs scripted event sequences that are known to break naive replication designs, on a simulated
 * mesh.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/history.h"
#include "replica/pending_queue.h"
#include "sim/faulty_member.h"
#include "sim/scenario_fixture.h"

static uint64_t changes_at(uint32_t node)
{
    meshsync_digest digest = {.size = sizeof digest};
    assert_int_equal(meshsync_sim_digest(sim, node, &digest), MESHSYNC_OK);
    return digest.changes;
}

static uint32_t holders_of(uint32_t node, const struct msy_tip *tip)
{
    uint32_t count = 0;
    assert_int_equal(
        msy_mesh_holders(sim->nodes[node]->mesh, sim->nodes[node]->space, tip, NULL, &count),
        MESHSYNC_OK);
    return count;
}

/* --- hidden causes --------------------------------------------------------------------------- */

/* A faulty member has seen b's change, leaves it out of its causes, and kills its value. One
 * replica gets the kill before the value, another after it: the value is dead at both. */
static void test_kill_without_cause(void **state)
{
    static struct forge forge;
    static struct forged value;
    static struct forged kill;
    const struct forged *one = &value;
    const struct forged *two = &kill;
    const uint8_t nil = 0xc0;
    meshsync_entry entry;
    (void)state;
    begin(4);
    cut_all();
    put(2, "k", "doomed");
    forge_last_local(sim, 2, &value);
    forge_init(&forge, sim, 3);
    forge_kill(&forge, &value.tip, 0);
    forge_op(&forge, "reg", MSY_OP_ERASE, "k", NULL, msy_bytes(&nil, 1));
    forge_finish(&forge, &kill);
    assert_int_equal(forge_deliver(sim, 0, &two, 1).accepted, 1);
    assert_int_equal(forge_deliver(sim, 0, &one, 1).accepted, 1);
    assert_int_equal(forge_deliver(sim, 1, &one, 1).accepted, 1);
    assert_int_equal(get(1, "reg", "k", NULL, &entry), MESHSYNC_OK);
    assert_int_equal(forge_deliver(sim, 1, &two, 1).accepted, 1);
    assert_int_equal(get(0, "reg", "k", NULL, &entry), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(get(1, "reg", "k", NULL, &entry), MESHSYNC_E_NOT_FOUND);
    settle();
    assert_int_equal(get(2, "reg", "k", NULL, &entry), MESHSYNC_E_NOT_FOUND);
    verify_all();
    forge_fini(&forge);
    end();
}

/* --- forks ----------------------------------------------------------------------------------- */

/* Changes of a forked actor, one after another, handed to one node as they are made. */
static void forge_run(struct forge *forge, uint32_t node, const char *key, uint32_t count)
{
    static struct forged change;
    const struct forged *one = &change;
    for (uint32_t i = 0; i < count; i++) {
        char text[32];
        (void)snprintf(text, sizeof text, "%s %u", key, i + 1);
        forge_put(forge, "reg", key, text);
        forge_finish(forge, &change);
        assert_int_equal(forge_deliver(sim, node, &one, 1).accepted, 1);
    }
}

static uint64_t changes_sent(uint32_t node)
{
    struct msy_mesh_stats stats;
    msy_mesh_get_stats(sim->nodes[node]->mesh, &stats);
    return stats.changes_out;
}

static uint64_t alarms[4]; /* Of each node before all could meet. */

static void heal_all(void)
{
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        alarms[i] = sim->nodes[i]->alarms;
        for (uint32_t k = 0; k < i; k++) {
            heal(i, k);
        }
    }
}

/* Ends a story in which an actor forked: soon all are equal, and verify; each was told once. */
static void expect_one_fork(uint32_t nodes)
{
    meshsync_error error = {0};
    run(10000);
    if (meshsync_sim_converged(sim, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    for (uint32_t i = 0; i < nodes; i++) {
        assert_int_equal(sim->nodes[i]->alarms, alarms[i] + 1);
    }
    verify_all();
}

/* A faulty member gives one number to two changes and hands each to another node. Both go on from
 * theirs, and honest nodes build on what they have. When they meet nothing waits: both branches and
 * all that was built on them are everywhere, and each node says once who forked. */
static void test_fork_converges(void **state)
{
    static struct forge forge;
    static struct forged left;
    static struct forged right;
    const struct forged *one = &left;
    const struct forged *two = &right;
    (void)state;
    begin(4);
    assert_int_equal(meshsync_sim_crash(sim, 3, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    forge_init(&forge, sim, 3);
    forge_run(&forge, 0, "common", 4);
    run(1000);
    cut_all();
    const struct msy_change_header fifth = forge.header;
    forge_put(&forge, "reg", "k", "left");
    forge_finish(&forge, &left);
    const struct msy_change_header sixth = forge.header;
    forge.header = fifth;
    forge_put(&forge, "reg", "k", "right");
    forge_finish(&forge, &right);
    assert_memory_equal(left.tip.actor.id, right.tip.actor.id, sizeof left.tip.actor.id);
    assert_int_equal(forge_deliver(sim, 0, &one, 1).accepted, 1);
    assert_int_equal(forge_deliver(sim, 1, &two, 1).accepted, 1);
    forge_run(&forge, 1, "of the right", 2);
    forge.header = sixth;
    forge_run(&forge, 0, "of the left", 9);
    put(0, "on the left", "honest");
    put(1, "on the right", "honest");
    put(2, "beside", "honest");
    heal_all();
    expect_one_fork(3);
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "of the left", "of the left 9");
        expect_text(i, "of the right", "of the right 2");
        expect_text(i, "on the left", "honest");
        expect_text(i, "on the right", "honest");
        expect_text(i, "beside", "honest");
        expect_text(i, "k", "right"); /* The later stamp. */
    }
    /* It goes on: what comes now is pushed like anything else. */
    forge_run(&forge, 1, "of the left", 3);
    put(2, "beside", "again");
    run(2000);
    expect_text(0, "of the left", "of the left 3");
    expect_text(1, "beside", "again");
    forge_fini(&forge);
    end();
}

/* Both branches are long when the two sides meet, and neither knows where they part: they find that
 * out in few steps, and do not send each other what both have. */
static void test_long_branches_meet(void **state)
{
    enum { BEFORE = 600, LONG = 300 };
    static struct forge forge;
    (void)state;
    begin(3);
    assert_int_equal(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    forge_init(&forge, sim, 2);
    forge_run(&forge, 0, "common", BEFORE);
    run(3000);
    expect_text(1, "common", "common 600");
    cut_all();
    const struct msy_change_header fork = forge.header;
    forge_run(&forge, 0, "left", LONG);
    forge.header = fork;
    forge_run(&forge, 1, "right", LONG + 11);
    put(0, "a", "on the left");
    put(1, "b", "on the right");
    const uint64_t sent = changes_sent(0) + changes_sent(1);
    heal_all();
    expect_one_fork(2);
    assert_true(changes_sent(0) + changes_sent(1) - sent < 4 * LONG);
    expect_text(0, "b", "on the right");
    expect_text(1, "a", "on the left");
    forge_fini(&forge);
    end();
}

/* Somebody hears of both branches at once, from two who do not know each other: under one name, as
 * it seems, and nobody builds on the shorter one. It gets both all the same, and then each side
 * gets the other's from it. */
static void test_between_branches(void **state)
{
    static struct forge forge;
    (void)state;
    begin(4);
    assert_int_equal(meshsync_sim_crash(sim, 3, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    cut_all();
    forge_init(&forge, sim, 3);
    const struct msy_change_header first = forge.header;
    forge_run(&forge, 0, "long", 9);
    forge.header = first;
    forge_run(&forge, 1, "short", 4);
    heal_all();
    assert_int_equal(meshsync_sim_cut(sim, (meshsync_sim_pair){0, 1}), MESHSYNC_OK);
    expect_one_fork(3);
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "long", "long 9");
        expect_text(i, "short", "short 4");
    }
    forge_fini(&forge);
    end();
}

/* A machine is resumed twice from one live snapshot, and both go on writing in the name of the
 * epoch that ran. When they meet, the one says so and begins another epoch; nothing that either
 * wrote is lost, and all end equal. */
static void test_live_snapshot_converges(void **state)
{
    static struct forge forge;
    static struct forged mine;
    static struct forged next;
    meshsync_entry entry;
    (void)state;
    begin(3);
    put(1, "k", "before the snapshot");
    run(1000);
    cut_all();
    forge_last_local(sim, 1, &mine);
    forge_init(&forge, sim, 1);
    forge_fork(&forge, &mine); /* The twin, whose peer is node 2. */
    forge_run(&forge, 2, "by the twin", 5);
    put(2, "after the twin", "honest");
    put(1, "by the first", "one");
    put(1, "by the first", "two");
    put(0, "beside", "honest");
    forge_last_local(sim, 1, &mine);
    heal_all();
    for (uint32_t i = 0; i < 200 && holders_of(1, &mine.tip) < 2; i++) {
        run(5); /* Who holds later changes of the twin does not hold ours. */
        if (holders_of(1, &mine.tip) > 0) {
            assert_true(get(0, "reg", "by the first", NULL, &entry) == MESHSYNC_OK ||
                        get(2, "reg", "by the first", NULL, &entry) == MESHSYNC_OK);
        }
    }
    assert_int_equal(holders_of(1, &mine.tip), 2);
    run(10000);
    assert_int_equal(sim->nodes[1]->alarms, alarms[1] + 2); /* A twin, and a fork. */
    put(1, "k", "after");
    forge_last_local(sim, 1, &next);
    assert_memory_not_equal(next.tip.actor.id, mine.tip.actor.id, sizeof mine.tip.actor.id);
    assert_int_equal(next.tip.seq, 1);
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "by the twin", "by the twin 5");
        expect_text(i, "after the twin", "honest");
        expect_text(i, "by the first", "two");
        expect_text(i, "beside", "honest");
        expect_text(i, "k", "after");
    }
    verify_all();
    forge_fini(&forge);
    end();
}

/* --- who may write ---------------------------------------------------------------------------- */

/* Somebody without invitation signs a change. It waits, unproven, at whoever gets it, and is
 * carried no further. When its device is let in, it counts everywhere. */
static void test_stranger_waits(void **state)
{
    static struct forge forge;
    static struct forged change;
    const struct forged *one = &change;
    struct forge_answer answer;
    meshsync_entry entry;
    meshsync_error error = {0};
    (void)state;
    begin(3);
    assert_int_equal(meshsync_sim_disk_lose(sim, 2, MESHSYNC_SIM_KEY_LOST, &error), MESHSYNC_OK);
    forge_init(&forge, sim, 2);
    forge_put(&forge, "reg", "k", "by a stranger");
    forge_finish(&forge, &change);
    answer = forge_deliver(sim, 0, &one, 1);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(answer.accepted, 0);
    assert_int_equal(answer.pending, 1);
    run(10000);
    assert_int_equal(get(0, "reg", "k", NULL, &entry), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(get(1, "reg", "k", NULL, &entry), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(meshsync_sim_space_join(sim, 2, &error), MESHSYNC_OK);
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "k", "by a stranger");
    }
    verify_all();
    forge_fini(&forge);
    end();
}

/* --- bad signatures -------------------------------------------------------------------------- */

/* c5 has a bad signature, c6 over it a good one, so that c5 is proven by its successor. One peer
 * gets them in one stream, one singly, one in two streams that were cut between them with a
 * restart: the verdict is the same, and nobody is blamed for bringing them. */
static void test_proof_by_successor(void **state)
{
    static struct forge forge;
    static struct forged c[2];
    const struct forged *both[2] = {&c[0], &c[1]};
    struct forge_answer answer;
    meshsync_error error = {0};
    (void)state;
    begin(4);
    cut_all();
    forge_init(&forge, sim, 3);
    forge_put(&forge, "reg", "k5", "five");
    forge_finish(&forge, &c[0]);
    /* The signature is 64 bytes behind the header and the head of a bin. Its hash changes too. */
    size_t at = forge.change.header_bytes.len + 2;
    c[0].bytes[at + 40] ^= 1;
    msy_change_hash(&(const struct msy_hasher){.hash = msy_hash, .stream = msy_stream},
                    msy_bytes(c[0].bytes, forge.change.header_bytes.len), c[0].bytes + at,
                    c[0].tip.hash);
    forge_fork(&forge, &c[0]);
    forge_put(&forge, "reg", "k6", "six");
    forge_finish(&forge, &c[1]);

    answer = forge_deliver(sim, 0, both, 2);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(answer.accepted, 2);
    answer = forge_deliver(sim, 1, &both[0], 1);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(answer.pending, 1);
    answer = forge_deliver(sim, 1, &both[1], 1);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(answer.rejected, 0);
    answer = forge_deliver(sim, 2, &both[0], 1);
    assert_int_equal(answer.status, MESHSYNC_OK);
    assert_int_equal(meshsync_sim_crash(sim, 2, MESHSYNC_SIM_KILL), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_restart(sim, 2, &error), MESHSYNC_OK);
    answer = forge_deliver(sim, 2, both, 2);
    assert_int_equal(answer.status, MESHSYNC_OK);
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "k5", "five");
        expect_text(i, "k6", "six");
    }
    settle();
    verify_all();
    forge_fini(&forge);
    end();
}

/* --- counters -------------------------------------------------------------------------------- */

/* A adds 5; B, who saw it, removes the counter; meanwhile A adds 1: what is left is 1. */
static void test_counter_reset_spares_concurrent(void **state)
{
    (void)state;
    begin(3);
    add(0, "c", 5);
    settle();
    cut_all();
    act(1, SCENARIO_DELETE, "counter", "c", NULL);
    add(0, "c", 1);
    expect_sum(0, "c", 6);
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        expect_sum(i, "c", 1);
    }
    verify_all();
    end();
}

/* The folder of a node whose counter stands at 10 is copied; both copies run, add 1 and 2, and
 * meet: 13. */
static void test_counter_cloned(void **state)
{
    uint32_t clone = 0;
    meshsync_error error = {0};
    (void)state;
    begin(2);
    add(1, "c", 10);
    settle();
    cut_all();
    assert_int_equal(meshsync_sim_clone(sim, 1, &clone, &error), MESHSYNC_OK);
    add(1, "c", 1);
    add(clone, "c", 2);
    settle();
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        expect_sum(i, "c", 13);
    }
    verify_all();
    end();
}

/* --- relays that crash ----------------------------------------------------------------------- */

/* A relay has received a change and crashes before it is durable there. Whoever waits for a peer
 * that holds it durably has not counted the relay; it gets the change again and then counts. */
static void test_ack_is_durable(void **state)
{
    static struct forged change;
    meshsync_error error = {0};
    (void)state;
    begin(2);
    assert_int_equal(meshsync_sim_crash(sim, 1, MESHSYNC_SIM_KILL_BEFORE), MESHSYNC_OK);
    put(0, "k", "v");
    forge_last_local(sim, 0, &change);
    for (uint32_t i = 0; i < 200 && meshsync_sim_node_is_up(sim, 1) != 0; i++) {
        assert_int_equal(holders_of(0, &change.tip), 0);
        run(10);
    }
    assert_int_equal(meshsync_sim_node_is_up(sim, 1), 0);
    assert_int_equal(holders_of(0, &change.tip), 0);
    assert_int_equal(meshsync_sim_restart(sim, 1, &error), MESHSYNC_OK);
    run(SETTLE_MS);
    expect_text(1, "k", "v");
    assert_int_equal(holders_of(0, &change.tip), 1);
    end();
}

/* --- clocks; see also test_clock_recovery.c -------------------------------------------------- */

/* A device starts with its clock in 1970. The others take what it writes, and are not held up. */
static void test_clock_in_1970(void **state)
{
    (void)state;
    begin(3);
    assert_int_equal(meshsync_sim_clock_jump(sim, 2, -(int64_t)sim->options.unix_ms), MESHSYNC_OK);
    put(2, "old", "from 1970");
    put(0, "k", "now");
    run(10000);
    expect_text(0, "old", "from 1970");
    expect_text(1, "old", "from 1970");
    expect_text(1, "k", "now");
    expect_text(2, "k", "now"); /* Its own stored stamps tell it what time it is not. */
    settle();
    verify_all();
    end();
}

/* --- epochs ---------------------------------------------------------------------------------- */

/* An epoch was published up to 20. A backup taken at 10 opens another epoch. Q, who never saw 11 to
 * 20, takes the new epoch first, and then meets P: P sends Q 11 to 20. */
static void test_backup_opens_epoch(void **state)
{
    enum { A = 0, P = 1, Q = 2 };
    meshsync_error error = {0};
    char key[16];
    (void)state;
    begin(3);
    for (uint32_t i = 1; i <= 10; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        put(A, key, "first epoch");
    }
    settle();
    assert_int_equal(meshsync_sim_backup(sim, A), MESHSYNC_OK);
    cut_all();
    heal(A, P);
    for (uint32_t i = 11; i <= 20; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        put(A, key, "first epoch");
    }
    run(20000);
    expect_text(P, "k20", "first epoch");
    cut_all();
    assert_int_equal(meshsync_sim_restore(sim, A, &error), MESHSYNC_OK);
    put(A, "k11", "second epoch");
    heal(A, Q);
    run(30000);
    expect_text(Q, "k11", "second epoch");
    assert_int_equal(meshsync_sim_crash(sim, A, MESHSYNC_SIM_POWER), MESHSYNC_OK);
    heal(P, Q);
    run(60000);
    for (uint32_t i = 12; i <= 20; i++) {
        (void)snprintf(key, sizeof key, "k%u", i);
        expect_text(Q, key, "first epoch");
    }
    assert_int_equal(changes_at(P), changes_at(Q));
    settle();
    verify_all();
    end();
}

/* Two copies of one folder open two epochs with one ordinal; a device that lost its disk and kept
 * its key opens a second root. All that they write lives, and the vectors are right. */
static void test_epochs_of_one_device(void **state)
{
    uint32_t clone = 0;
    meshsync_error error = {0};
    (void)state;
    begin(3);
    put(1, "before", "x");
    settle();
    cut_all();
    assert_int_equal(meshsync_sim_clone(sim, 1, &clone, &error), MESHSYNC_OK);
    put(1, "one", "by the original");
    put(clone, "two", "by the copy");
    assert_int_equal(meshsync_sim_disk_lose(sim, 2, MESHSYNC_SIM_KEY_KEPT, &error), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_space_join(sim, 2, &error), MESHSYNC_OK);
    settle();
    put(2, "three", "by the second root");
    settle();
    for (uint32_t i = 0; i < sim->nodes_count; i++) {
        expect_text(i, "one", "by the original");
        expect_text(i, "two", "by the copy");
        expect_text(i, "three", "by the second root");
    }
    verify_all();
    end();
}

/* --- commits in one group -------------------------------------------------------------------- */

/* Two callers put one key in the same moment and share one change: the later wins, and neither
 * shows as a conflict. */
static void test_group_is_no_conflict(void **state)
{
    meshsync_entry entry;
    meshsync_value one = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name("one")};
    meshsync_value two = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name("two")};
    (void)state;
    begin(2);
    uint64_t before = changes_at(0);
    assert_int_equal(meshsync_sim_put(sim, 0, "reg", "k", &one), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_put(sim, 0, "reg", "k", &two), MESHSYNC_OK);
    settle();
    assert_int_equal(changes_at(0), before + 1);
    for (uint32_t i = 0; i < 2; i++) {
        expect_text(i, "k", "two");
        assert_int_equal(get(i, "reg", "k", NULL, &entry), MESHSYNC_OK);
        assert_int_equal(entry.siblings_count, 1);
    }
    end();
}

/* A node meets more concurrent writers than one change may name as causes, and writes: a change
 * that only joins them comes first, and all arrives everywhere. */
static void test_many_heads(void **state)
{
    enum { WRITERS = 150 };
    static struct forge forge;
    static struct forged change;
    static struct forged last;
    const struct forged *one = &change;
    char key[16];
    (void)state;
    begin(3);
    uint64_t before = changes_at(1);
    forge_init(&forge, sim, 2);
    for (uint32_t i = 0; i < WRITERS; i++) {
        (void)snprintf(key, sizeof key, "w%u", i);
        forge_fork(&forge, NULL);
        forge_put(&forge, "reg", key, "one of many");
        forge_finish(&forge, &change);
        assert_int_equal(forge_deliver(sim, 0, &one, 1).accepted, 1);
    }
    put(0, "joined", "x");
    settle();
    forge_last_local(sim, 0, &last);
    assert_true(changes_at(1) > before + WRITERS + 1);
    for (uint32_t i = 0; i < 3; i++) {
        expect_text(i, "w0", "one of many");
        expect_text(i, "w149", "one of many");
        expect_text(i, "joined", "x");
    }
    verify_all();
    forge_fini(&forge);
    end();
}

/* Commits that wait together are more than one change may hold: they become several, and nothing
 * of them is missing. */
static void test_group_over_its_cap(void **state)
{
    enum { COMMITS = 6, PER_COMMIT = 1500 };
    meshsync_digest digest = {.size = sizeof digest};
    (void)state;
    begin(2);
    assert_int_equal(meshsync_sim_digest(sim, 0, &digest), MESHSYNC_OK);
    uint64_t entries = digest.entries;
    uint64_t changes = digest.changes;
    for (uint32_t i = 0; i < COMMITS; i++) {
        meshsync_sim_txn *txn = NULL;
        assert_int_equal(meshsync_sim_txn_begin(sim, 0, &txn), MESHSYNC_OK);
        for (uint32_t k = 0; k < PER_COMMIT; k++) {
            struct scenario_path path;
            char field[16];
            (void)snprintf(field, sizeof field, "e%u.%u", i, k);
            assert_int_equal(meshsync_sim_txn_set_add(txn, "set", path_of(&path, "s", field)),
                             MESHSYNC_OK);
        }
        assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL), MESHSYNC_OK);
    }
    settle();
    assert_int_equal(meshsync_sim_digest(sim, 1, &digest), MESHSYNC_OK);
    assert_int_equal(digest.entries, entries + COMMITS * PER_COMMIT);
    assert_true(digest.changes > changes + 1 && digest.changes <= changes + COMMITS);
    verify_all();
    end();
}

/* --- unknown and mixed kinds ----------------------------------------------------------------- */

/* A member of a later version writes ops of a kind that nobody here knows. They are stored, carried
 * and counted in the digests like any other, and die like any other. */
static void test_unknown_kind(void **state)
{
    static struct forge forge;
    static struct forged odd;
    static struct forged gone;
    const struct forged *one = &odd;
    const struct forged *two = &gone;
    const uint8_t nil = 0xc0;
    const uint8_t payload[] = {0x93, 0x01, 0x02, 0xa1, 'x'}; /* [1, 2, "x"] */
    (void)state;
    begin(3);
    uint64_t before = changes_at(2);
    forge_init(&forge, sim, 1);
    forge_op(&forge, "reg", 77, "k", NULL, msy_bytes(payload, sizeof payload));
    forge_finish(&forge, &odd);
    assert_int_equal(forge_deliver(sim, 0, &one, 1).accepted, 1);
    settle();
    assert_int_equal(changes_at(2), before + 1);
    verify_all();
    forge_kill(&forge, &odd.tip, 0);
    forge_op(&forge, "reg", MSY_OP_ERASE, "k", NULL, msy_bytes(&nil, 1));
    forge_finish(&forge, &gone);
    assert_int_equal(forge_deliver(sim, 2, &two, 1).accepted, 1);
    settle();
    verify_all();
    forge_fini(&forge);
    end();
}

/* One writes a value at a, another concurrently a value at a.b: both live, a shows its value and b
 * its own, everywhere. Later one writes below a again: a is a map then. And of a map that one makes
 * and another removes without having seen it, the map stays. */
static void test_value_and_map(void **state)
{
    meshsync_entry entry;
    (void)state;
    begin(3);
    cut_all();
    act(0, SCENARIO_PUT, "map", "a", NULL);
    act(1, SCENARIO_PUT, "map", "a", "b");
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(get(i, "map", "a", NULL, &entry), MESHSYNC_OK);
        assert_int_equal(entry.kind, 0);
        assert_int_equal(get(i, "map", "a", "b", &entry), MESHSYNC_OK);
        assert_int_equal(entry.kind, 0);
    }
    act(2, SCENARIO_PUT, "map", "a", "c");
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(get(i, "map", "a", NULL, &entry), MESHSYNC_OK);
        assert_int_equal(entry.kind, 3);
    }
    act(0, SCENARIO_TOUCH, "map", "m", NULL);
    settle();
    cut_all();
    act(1, SCENARIO_DELETE, "map", "m", NULL);
    act(0, SCENARIO_TOUCH, "map", "m", NULL);
    settle();
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(get(i, "map", "m", NULL, &entry), MESHSYNC_OK);
        assert_int_equal(entry.kind, 3);
    }
    verify_all();
    end();
}

/* --- bounds ---------------------------------------------------------------------------------- */

/* A peer reads its catch-up at one byte per second. What its server keeps for it is bounded, and
 * the others are served as if it were not there. */
static void test_slow_reader(void **state)
{
    meshsync_sim_pair slow = {0, 2};
    meshsync_sim_pair other = {1, 2};
    meshsync_sim_link link = {.size = sizeof link, .bytes_per_s = 1};
    char text[256];
    (void)state;
    begin(3);
    assert_int_equal(meshsync_sim_cut(sim, other), MESHSYNC_OK);
    assert_int_equal(meshsync_sim_link_set(sim, slow, &link), MESHSYNC_OK);
    memset(text, 'x', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    for (uint32_t i = 0; i < 2000; i++) {
        char key[16];
        meshsync_value value = {.type = MESHSYNC_VALUE_STRING, .bytes = msy_key_name(text)};
        (void)snprintf(key, sizeof key, "k%u", i);
        assert_int_equal(meshsync_sim_put(sim, 0, "reg", key, &value), MESHSYNC_OK);
        run(1);
    }
    run(5000);
    assert_int_equal(changes_at(1), changes_at(0));
    size_t used = sim->alloc.bytes_used;
    run(3600000);
    assert_true(sim->alloc.bytes_used < used + 4 * (size_t)MSY_SESSION_OUT_BYTES_MAX);
    put(0, "last", "still fast");
    run(2000);
    expect_text(1, "last", "still fast");
    settle();
    end();
}

/* A faulty member floods a node with changes whose causes never come, as many as a change may name.
 * Honest changes are applied meanwhile, and what is kept of the flood is bounded. */
static void test_flood_of_fake_causes(void **state)
{
    static struct forge forge;
    static struct forged change;
    const struct forged *one = &change;
    (void)state;
    begin(3);
    size_t used = sim->alloc.bytes_used;
    forge_init(&forge, sim, 2);
    for (uint32_t i = 0; i < 3000; i++) {
        for (uint32_t k = 0; k < 40; k++) {
            struct msy_tip fake = {.seq = 1 + i};
            msy_prng_fill(&forge.prng, fake.actor.id, sizeof fake.actor.id);
            msy_prng_fill(&forge.prng, fake.hash, MSY_HEAD_HASH_BYTES);
            forge_cause(&forge, &fake);
        }
        forge_put(&forge, "reg", "fake", "x");
        forge_finish(&forge, &change);
        struct forge_answer answer = forge_deliver(sim, 0, &one, 1);
        assert_int_equal(answer.accepted, 0);
    }
    put(1, "k", "honest");
    run(2000);
    expect_text(0, "k", "honest");
    put(0, "l", "honest, too");
    run(2000);
    expect_text(1, "l", "honest, too");
    assert_true(sim->alloc.bytes_used < used + 2 * (size_t)MSY_PENDING_ACTOR_BYTES_MAX);
    forge_fini(&forge);
    end();
}

/* --- large removals -------------------------------------------------------------------------- */

/* A large map is removed while another node adds one field: the removal is one small change, and
 * the field lives. */
static void test_large_map_removed(void **state)
{
    enum { FIELDS = 100000, PER_TXN = 10000 };
    static struct forged removal;
    meshsync_entry entry;
    (void)state;
    begin(2);
    for (uint32_t i = 0; i < FIELDS; i += PER_TXN) {
        meshsync_sim_txn *txn = NULL;
        assert_int_equal(meshsync_sim_txn_begin(sim, 0, &txn), MESHSYNC_OK);
        for (uint32_t k = i; k < i + PER_TXN; k++) {
            struct scenario_path path;
            char field[16];
            meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = (int64_t)k};
            (void)snprintf(field, sizeof field, "f%u", k);
            assert_int_equal(
                meshsync_sim_txn_put(txn, "map", path_of(&path, "big", field), &value, NULL),
                MESHSYNC_OK);
        }
        assert_int_equal(meshsync_sim_txn_commit(txn, MESHSYNC_SIM_PLAIN, NULL, NULL), MESHSYNC_OK);
        run(50);
    }
    settle();
    cut_all();
    act(0, SCENARIO_DELETE, "map", "big", NULL);
    forge_last_local(sim, 0, &removal);
    assert_true(removal.len < 1024);
    act(1, SCENARIO_PUT, "map", "big", "concurrent");
    settle();
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(get(i, "map", "big", "f77", &entry), MESHSYNC_E_NOT_FOUND);
        assert_int_equal(get(i, "map", "big", "concurrent", &entry), MESHSYNC_OK);
    }
    verify_all();
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_kill_without_cause),
                                       cmocka_unit_test(test_fork_converges),
                                       cmocka_unit_test(test_long_branches_meet),
                                       cmocka_unit_test(test_between_branches),
                                       cmocka_unit_test(test_live_snapshot_converges),
                                       cmocka_unit_test(test_stranger_waits),
                                       cmocka_unit_test(test_proof_by_successor),
                                       cmocka_unit_test(test_counter_reset_spares_concurrent),
                                       cmocka_unit_test(test_counter_cloned),
                                       cmocka_unit_test(test_ack_is_durable),
                                       cmocka_unit_test(test_clock_in_1970),
                                       cmocka_unit_test(test_backup_opens_epoch),
                                       cmocka_unit_test(test_epochs_of_one_device),
                                       cmocka_unit_test(test_group_is_no_conflict),
                                       cmocka_unit_test(test_many_heads),
                                       cmocka_unit_test(test_group_over_its_cap),
                                       cmocka_unit_test(test_unknown_kind),
                                       cmocka_unit_test(test_value_and_map),
                                       cmocka_unit_test(test_slow_reader),
                                       cmocka_unit_test(test_flood_of_fake_causes),
                                       cmocka_unit_test(test_large_map_removed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
