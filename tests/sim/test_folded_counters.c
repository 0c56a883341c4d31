/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the counters of version 3 spaces with undos, revocations, forks and upgrades. Each scenario
 * runs with and without discarding. Node D never compacts, and all others must agree with it.
 * MESHSYNC_SEEDS sets the number of random histories, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "replica/common.h"
#include "sim/access_fixture.h"
#include "tries.h"

enum { SEEDS_DEFAULT = 6, SEED_BASE = 7100, STEPS = 70, SECOND_MS = 1000 };
#define NONE INT64_MIN /* The value of a counter that does not exist. */
#define OK(call)                                                                                   \
    do {                                                                                           \
        if ((call) != MESHSYNC_OK) {                                                               \
            fail_msg("%s: %s", #call, error.message);                                              \
        }                                                                                          \
    } while (0)

struct version {
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    uint32_t node;
    int64_t value; /* At its author, right after the commit. */
};

static meshsync_error error;
static bool discards;
static uint32_t ignored_alarms; /* The nodes that reported an ignored undo, as bits. */
static uint32_t other_alarms;
static const meshsync_bytes key = {(const uint8_t *)"k", 1};
static const meshsync_path path = {&key, 1};

static void hear_alarm(void *user, uint32_t node, const char *words)
{
    (void)user;
    if (strstr(words, "concurrent with the upgrade") != NULL) {
        ignored_alarms |= 1U << node;
    } else if (strstr(words, "digest") != NULL || strstr(words, "refus") != NULL) {
        print_message("node %u: %s\n", node, words);
        other_alarms += 1;
    }
}

static void begin_with(int32_t version, bool totals)
{
    const struct msy_sim_hooks hooks = {.alarm = hear_alarm};
    ignored_alarms = 0;
    other_alarms = 0;
    club_compactable = true;
    club_prepare(version);
    club->space_terms.totals = totals;
    OK(meshsync_sim_begin(club, &club_collection, 1, &error));
    msy_sim_hook(club, &hooks);
    OK(meshsync_collection_create(club_space(F), "n", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                  &error));
    club_run(10 * SECOND_MS);
}

static void begin(int32_t version)
{
    begin_with(version, true);
}

/* Reads the counter at a version, or now if `version` is NULL. */
static meshsync_status try_read(uint32_t node, const struct version *version, int64_t *value)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_status status =
        version != NULL
            ? meshsync_snapshot_open_at(club_space(node), version->text, &snapshot, &error)
            : meshsync_snapshot_open(club_space(node), &snapshot, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, "n", &path, &entry, &error);
        *value = status == MESHSYNC_OK ? entry.value.integer : NONE;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        meshsync_snapshot_close(snapshot);
    }
    return status;
}

static int64_t value_at(uint32_t node, const struct version *version)
{
    int64_t value = 0;
    OK(try_read(node, version, &value));
    return value;
}

static void note_commit(uint32_t node, const meshsync_token *token, struct version *version)
{
    meshsync_token_format(token, version->text);
    version->node = node;
    version->value = value_at(node, NULL);
}

/* Adds to the counter, or resets it if `delta` is NONE. */
static meshsync_status try_write(uint32_t node, int64_t delta, struct version *version)
{
    meshsync_txn *txn = NULL;
    meshsync_token token;
    OK(meshsync_txn_begin(club_space(node), &txn, &error));
    OK(delta == NONE ? meshsync_txn_delete(txn, "n", &path, NULL, &error)
                     : meshsync_txn_add(txn, "n", &path, delta, &error));
    const meshsync_status status = meshsync_txn_commit(txn, NULL, &token, &error);
    version->text[0] = '\0';
    if (status == MESHSYNC_OK) {
        note_commit(node, &token, version);
    }
    club_run(SECOND_MS);
    return status;
}

static struct version add(uint32_t node, int64_t delta)
{
    struct version version;
    OK(try_write(node, delta, &version));
    return version;
}

static meshsync_status try_undo(uint32_t node, const meshsync_undo_selection *selection,
                                struct version *version)
{
    meshsync_undo_report report = {.size = sizeof report};
    const meshsync_status status = meshsync_undo(club_space(node), selection, &report, &error);
    version->text[0] = '\0';
    if (status == MESHSYNC_OK && report.commits > 0) {
        note_commit(node, &report.version, version);
    }
    club_run(SECOND_MS);
    return status;
}

static struct version undo(uint32_t node, const struct version *commit)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .commit = commit->text};
    struct version version;
    OK(try_undo(node, &selection, &version));
    return version;
}

static void undo_after(uint32_t node, const struct version *to)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = to->text};
    struct version version;
    OK(try_undo(node, &selection, &version));
}

static struct msy_store_stats stats_at(uint32_t node)
{
    struct msy_store_stats stats;
    OK(msy_store_get_stats(club->nodes[node]->store, &stats));
    return stats;
}

static void compact(uint32_t node)
{
    meshsync_compact_report report = {.size = sizeof report};
    OK(meshsync_space_compact(club_space(node), NULL, &report, &error));
    club_run(5 * SECOND_MS);
}

/* If the scenario discards, all nodes but D do so. Returns how many changes the founder
 * has fewer than D. */
static uint64_t discard(void)
{
    if (discards) {
        club_run(MINUTE_MS);
    }
    for (uint32_t round = 0; round < 3 && discards; round++) {
        compact(F);
    }
    for (uint32_t node = A; node <= C && discards; node++) {
        compact(node);
    }
    const uint64_t all = stats_at(D).entries[MSY_TABLE_BY_ACTOR];
    const uint64_t kept = stats_at(F).entries[MSY_TABLE_BY_ACTOR];
    return all > kept ? all - kept : 0;
}

static void isolate(uint32_t nodes, bool isolated)
{
    club_link_groups(nodes, BIT_ALL & ~nodes, !isolated);
    club_link_groups(BIT_ALL & ~nodes, nodes, !isolated);
    club_run(isolated ? SECOND_MS : 3 * MINUTE_MS);
}

static void expect(uint32_t nodes, int64_t value)
{
    for (uint32_t node = 0; node < NODES; node++) {
        if ((nodes >> node & 1) != 0) {
            assert_int_equal(value_at(node, NULL), value);
            club_same(D, node);
        }
    }
}

/* Checks the value once more after discarding, and at a newcomer that must install the image. */
static void end(uint32_t nodes, int64_t value)
{
    expect(nodes, value);
    (void)discard();
    expect(nodes, value);
    const uint32_t newcomer = club_newcomer(F, 3);
    assert_int_equal(value_at(newcomer, NULL), value);
    club_same(D, newcomer);
    (void)add(F, 1);
    club_run(10 * SECOND_MS);
    assert_int_equal(value_at(newcomer, NULL), value == NONE ? 1 : value + 1);
    (void)add(newcomer, NONE);
    club_run(10 * SECOND_MS);
    expect(nodes, NONE);
    assert_int_equal(other_alarms, 0);
    meshsync_sim_free(club);
}

static void upgrade(void)
{
    OK(meshsync_space_upgrade_to(club_space(F), 3, MESHSYNC_UPGRADE_ANYWAY, &error));
    club_run(MINUTE_MS);
}

/* ---- Scenarios ---- */

static void test_overlapping_undos_across_a_partition(void **state)
{
    (void)state;
    begin(3);
    (void)add(A, 1);
    (void)add(A, -2);
    (void)discard();
    const struct version before = add(A, 10);
    const struct version first = add(A, 100);
    (void)add(A, -1000);
    (void)add(A, 10000);
    isolate(BIT_B, true);
    undo_after(B, &first);
    undo_after(C, &before);
    (void)add(A, 5);
    assert_int_equal(value_at(B, NULL), 109);
    isolate(BIT_B, false);
    assert_int_equal(value_at(F, &first), 109);
    end(BIT_ALL, 14);
}

static void test_an_undo_overlaps_a_concurrent_reset(void **state)
{
    (void)state;
    begin(3);
    const struct version before = add(A, 1);
    (void)add(A, 20);
    isolate(BIT_B, true);
    (void)add(A, 300);
    undo_after(A, &before);
    (void)add(A, 4000);
    const struct version reset = add(B, NONE);
    isolate(BIT_B, false);
    expect(BIT_ALL, 4000);
    (void)undo(C, &reset);
    end(BIT_ALL, 4001);
}

static void test_undoing_a_reset_restores_discarded_increments(void **state)
{
    (void)state;
    begin(3);
    (void)add(A, 7);
    (void)add(B, NONE);
    (void)add(A, 20);
    (void)add(B, 100);
    (void)add(B, 200);
    assert_true(discard() >= 2 || !discards);
    const struct version before = add(C, 1);
    const struct version reset = add(F, NONE);
    (void)add(A, 5000);
    assert_int_equal(value_at(A, &before), 321);
    assert_int_equal(value_at(A, &reset), NONE);
    const struct version undone = undo(A, &reset);
    expect(BIT_ALL, 5321);
    const struct version redone = undo(B, &undone);
    expect(BIT_ALL, 5000);
    (void)undo(C, &redone);
    end(BIT_ALL, 5321);
}

static void test_exclusion_and_reinstatement(void **state)
{
    (void)state;
    begin(3);
    (void)add(B, 1);
    (void)add(A, NONE);
    (void)add(B, 20);
    (void)discard();
    isolate(BIT_F, true);
    club_decide(F, B, OUT, OTHERS);
    (void)add(B, 300);
    (void)add(B, NONE); /* It supersedes the reset of A. */
    (void)add(B, 4000);
    isolate(BIT_F, false);
    expect(BIT_ALL & ~BIT_B, 20);
    (void)add(A, 50000);
    (void)discard();
    expect(BIT_ALL & ~BIT_B, 50020);
    club_same(D, club_newcomer(F, 3));
    assert_int_equal(club_decide_from(F, B, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
    club_run(5 * MINUTE_MS);
    end(BIT_ALL & ~BIT_B, 54000);
}

/* Adds 1, resets and adds 20 in one commit. */
static void reset_between_increments(uint32_t node)
{
    meshsync_txn *txn = NULL;
    OK(meshsync_txn_begin(club_space(node), &txn, &error));
    OK(meshsync_txn_add(txn, "n", &path, 1, &error));
    OK(meshsync_txn_delete(txn, "n", &path, NULL, &error));
    OK(meshsync_txn_add(txn, "n", &path, 20, &error));
    OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    club_run(10 * SECOND_MS);
}

static void test_two_resets_end_in_one_change(void **state)
{
    (void)state;
    begin(3);
    reset_between_increments(B);
    (void)discard();
    const struct version reset = add(A, NONE);
    const struct version undone = undo(A, &reset);
    expect(BIT_ALL, 20);
    const struct version redone = undo(C, &undone);
    expect(BIT_ALL, NONE);
    (void)undo(B, &redone);
    end(BIT_ALL, 20);
}

static void test_a_restored_reset_ends_in_an_excluded_change(void **state)
{
    (void)state;
    begin(3);
    isolate(BIT_F, true);
    club_decide(F, B, OUT, OTHERS);
    reset_between_increments(B);
    const struct version reset = add(A, NONE);
    (void)undo(A, &reset);
    assert_int_equal(add(A, 300).value, 320);
    isolate(BIT_F, false);
    end(BIT_ALL & ~BIT_B, 300);
}

/* An install excludes the first reset, which it never applied, before the digests use totals. */
static void test_an_excluded_reset_is_superseded(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        begin_with(i == 0 ? 3 : 2, i < 2);
        (void)add(A, 1);
        (void)add(B, NONE);
        if (i > 0) {
            upgrade();
        }
        (void)add(A, 20);
        (void)add(A, NONE);
        assert_int_equal(club_decide_from(F, B, OUT, OTHERS, NULL, 0), MESHSYNC_OK);
        club_run(MINUTE_MS);
        for (uint32_t k = 0; k < 20; k++) { /* Leaves something to discard. */
            (void)add(A, 300);
        }
        end(BIT_ALL & ~BIT_B, 6000);
    }
}

static void test_undos_after_a_fork(void **state)
{
    (void)state;
    begin(3);
    (void)add(A, 1);
    OK(meshsync_sim_backup(club, A));
    (void)add(A, 20);
    isolate(BIT_A | BIT_B, true);
    isolate(BIT_A, true);
    OK(meshsync_sim_crash(club, A, MESHSYNC_SIM_KILL));
    OK(meshsync_sim_restore(club, A, &error));
    /* Continue the old epoch, as the clone of a running process would. */
    msy_replica_space(club->nodes[A]->replica, club->nodes[A]->space)->has_epoch = true;
    (void)add(A, 300);
    (void)add(A, 4000);
    const struct version reset = add(B, NONE);
    isolate(BIT_B, false);
    isolate(BIT_A, false);
    expect(BIT_ALL, 4300);
    isolate(BIT_B, true);
    undo_after(B, &reset);
    undo_after(C, &reset);
    (void)add(A, 50000);
    isolate(BIT_B, false);
    end(BIT_ALL, 50000);
}

static void test_an_undo_from_before_the_upgrade_stays(void **state)
{
    (void)state;
    begin(2);
    (void)add(A, 1);
    const struct version mistake = add(A, 20);
    for (uint32_t i = 0; i < 10; i++) {
        (void)add(A, 300);
    }
    (void)undo(B, &mistake);
    (void)discard();
    upgrade();
    expect(BIT_ALL, 3001);
    assert_true(discard() >= 9 || !discards);
    expect(BIT_ALL, 3001);
    const struct version reset = add(C, NONE);
    (void)undo(A, &reset);
    end(BIT_ALL, 3001);
}

static void test_a_tag_from_before_the_upgrade_keeps_its_digest(void **state)
{
    const struct version tag = {.text = "old"};
    (void)state;
    begin(2);
    (void)add(A, 1);
    (void)add(B, NONE);
    const struct version mistake = add(A, 20);
    (void)add(B, 300);
    (void)undo(B, &mistake);
    OK(meshsync_tag_create(club_space(F), tag.text, NULL, NULL, NULL, &error));
    upgrade();
    (void)add(A, NONE);
    (void)add(A, 5);
    (void)discard();
    assert_int_equal(value_at(A, &tag), 300);
    end(BIT_ALL, 5);
}

static void test_an_undo_concurrent_with_the_upgrade_is_ignored(void **state)
{
    (void)state;
    begin(2);
    (void)add(A, 1);
    const struct version mistake = add(A, 20);
    isolate(BIT_B, true);
    (void)undo(B, &mistake);
    assert_int_equal(value_at(B, NULL), 1);
    upgrade();
    isolate(BIT_B, false);
    expect(BIT_ALL, 21);
    assert_int_equal(ignored_alarms, BIT_ALL);
    (void)undo(C, &mistake);
    end(BIT_ALL, 1);
}

/* A reset before version 3 lists an actor's total, which includes the undone increments. */
static void test_a_counter_that_is_undone_entirely_keeps_its_history(void **state)
{
    (void)state;
    begin(2);
    const struct version mistake = add(A, 1);
    (void)undo(C, &mistake);
    (void)discard();
    const uint32_t newcomer = club_newcomer(F, 3);
    compact(newcomer);
    const uint32_t resetters[] = {newcomer, C, D};
    for (uint32_t i = 0; i < 3; i++) {
        (void)add(A, 20);
        (void)add(resetters[i], NONE);
        expect(BIT_ALL, NONE);
        assert_int_equal(value_at(newcomer, NULL), NONE);
    }
    (void)add(F, 300);
    upgrade();
    end(BIT_ALL, 300);
}

static uint64_t rows_at(uint32_t node)
{
    const struct msy_store_stats stats = stats_at(node);
    return stats.entries[MSY_TABLE_LOG] + stats.entries[MSY_TABLE_BY_ACTOR] +
           stats.entries[MSY_TABLE_NAMES] + stats.entries[MSY_TABLE_SPACES];
}

static void test_increments_and_resets_leave_no_residue(void **state)
{
    uint64_t rows[2];
    (void)state;
    discards = true;
    begin(3);
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < 20 + 80 * round; i++) {
            (void)add(i % 3, i % 4 == 1 ? NONE : 1);
        }
        (void)discard();
        (void)discard();
        rows[round] = rows_at(F);
    }
    assert_true(rows[1] <= rows[0] + 8);
    end(BIT_ALL, 2);
}

/* ---- Random histories ---- */

static struct {
    struct version commits[STEPS];
    uint32_t count;
    uint32_t isolated;
    bool revoked, decided;
    uint64_t discarded, undos, past_reads;
} history;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(club, bound);
}

static const struct version *draw_commit(void)
{
    return &history.commits[history.count - 1 - draw(history.count < 8 ? history.count : 8)];
}

static void random_undo(uint32_t node, struct version *version)
{
    meshsync_undo_selection selection = {.size = sizeof selection};
    *(draw(3) == 0 ? &selection.to : &selection.commit) = draw_commit()->text;
    const meshsync_status status = try_undo(node, &selection, version);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN && status != MESHSYNC_E_NOT_FOUND &&
        status != MESHSYNC_E_REFUSED) {
        fail_msg("undo: %s", error.message);
    }
    history.undos += version->text[0] != '\0' ? 1 : 0;
}

/* An earlier version must read at its author as it did then, unless a decision has changed it. */
static void random_read(void)
{
    const struct version *version = draw_commit();
    int64_t value = 0;
    const meshsync_status status = try_read(version->node, version, &value);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN);
    if (status == MESHSYNC_OK && !history.decided) {
        assert_int_equal(value, version->value);
        history.past_reads += 1;
    }
}

static void random_step(void)
{
    struct version *version = &history.commits[history.count];
    const uint32_t node = draw(C + 1);
    const uint32_t what = history.count == 0 ? 0 : draw(100);
    version->text[0] = '\0';
    if (what < 50) {
        const meshsync_status status =
            try_write(node, what < 38 ? (int64_t)draw(199) - 99 : NONE, version);
        assert_true(status == MESHSYNC_OK || (status == MESHSYNC_E_REFUSED && node == B));
    } else if (what < 70) {
        random_undo(node, version);
    } else if (what < 78) {
        random_read();
    } else if (what < 86) {
        const uint32_t nodes = history.isolated != 0 ? history.isolated : 1 + draw(15);
        history.isolated ^= nodes;
        isolate(nodes, history.isolated != 0);
    } else if (what < 89) {
        if (history.revoked) { /* Without a cutoff, the excluded changes take effect again. */
            assert_int_equal(club_decide_from(F, B, ALL, OTHERS, NULL, 0), MESHSYNC_OK);
        } else {
            club_decide(F, B, OUT, OTHERS);
        }
        history.revoked = !history.revoked;
        history.decided = true;
        club_run(history.revoked ? SECOND_MS : 5 * MINUTE_MS);
    } else if (what < 92) {
        OK(meshsync_sim_crash(club, node, MESHSYNC_SIM_KILL));
        OK(meshsync_sim_restart(club, node, &error));
        club_run(MINUTE_MS);
    } else {
        history.discarded += discard();
    }
    history.count += version->text[0] != '\0' ? 1 : 0;
}

static void test_random_histories(void **state)
{
    uint64_t count = number_of("MESHSYNC_SEEDS", SEEDS_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    discards = true;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        club_seed = base + i + 1;
        history.count = 0;
        history.isolated = 0;
        history.revoked = false;
        history.decided = false;
        begin(club_seed % 2 == 0 ? 3 : 2);
        for (uint32_t step = 0; step < STEPS; step++) {
            if (step == STEPS / 2) {
                upgrade();
            }
            random_step();
        }
        isolate(history.isolated, false);
        club_run(5 * MINUTE_MS);
        end(history.revoked ? BIT_ALL & ~BIT_B : BIT_ALL, value_at(D, NULL));
    }
    club_seed = 0;
    assert_true(count < SEEDS_DEFAULT ||
                (history.discarded > 0 && history.undos > 0 && history.past_reads > 0));
}

static int keep_all(void **state)
{
    (void)state;
    discards = false;
    return 0;
}

static int discard_all(void **state)
{
    (void)state;
    discards = true;
    return 0;
}

int main(void)
{
    const struct CMUnitTest scenarios[] = {
        cmocka_unit_test(test_overlapping_undos_across_a_partition),
        cmocka_unit_test(test_an_undo_overlaps_a_concurrent_reset),
        cmocka_unit_test(test_undoing_a_reset_restores_discarded_increments),
        cmocka_unit_test(test_exclusion_and_reinstatement),
        cmocka_unit_test(test_two_resets_end_in_one_change),
        cmocka_unit_test(test_a_restored_reset_ends_in_an_excluded_change),
        cmocka_unit_test(test_an_excluded_reset_is_superseded),
        cmocka_unit_test(test_undos_after_a_fork),
        cmocka_unit_test(test_an_undo_from_before_the_upgrade_stays),
        cmocka_unit_test(test_a_tag_from_before_the_upgrade_keeps_its_digest),
        cmocka_unit_test(test_a_counter_that_is_undone_entirely_keeps_its_history),
        cmocka_unit_test(test_an_undo_concurrent_with_the_upgrade_is_ignored)};
    const struct CMUnitTest others[] = {
        cmocka_unit_test(test_increments_and_resets_leave_no_residue),
        cmocka_unit_test_teardown(test_random_histories, club_tell_seed)};
    int failed = cmocka_run_group_tests_name("without discarding", scenarios, keep_all, NULL);
    failed += cmocka_run_group_tests_name("with discarding", scenarios, discard_all, NULL);
    return failed + cmocka_run_group_tests(others, NULL, NULL);
}
