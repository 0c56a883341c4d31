/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that replicas converge no matter which of them compact, or when. They write, erase,
 * compact, trim, exchange stubs, abort transfers, restart, restore old backups, find corrupt leaves
 * and reconcile live sets.
 *
 * A reconciled replica must always show the state that follows from all its changes, and disabling
 * any rule must make the test fail. MESHSYNC_SCHEDULES sets the number of histories, and
 * MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/compaction.h"
#include "tries.h"

enum {
    FORGETS_DEFAULT = 1000,
    SEED_BASE = 70000,
    ACTIONS = 100,
    TICKS_MAX = 100000,
    LEFT_OUT_TRIES = 400 /* Histories within which a missing rule must be noticed. */
};

static struct lab lab;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

/* ---- What must hold ---- */

/* Does a value that lives by the model live at a replica? */
static bool has(struct msy_store_txn *txn, uint32_t space, const struct model_live *live)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint32_t collection = 0;
    uint64_t lsn = 0;
    meshsync_bytes value;
    struct msy_leaf leaf;
    const meshsync_bytes name = msy_key_name(lab_table[live->collection].name);
    assert_int_equal(msy_control_number(txn, space, name, &collection), MESHSYNC_OK);
    const meshsync_bytes row = msy_key_state(key, space, collection, live->path);
    if (msy_store_get(txn, MSY_TABLE_STATE, row, &value) != MESHSYNC_OK ||
        msy_history_find(txn, space, live->actor, live->seq, live->hash, &lsn) != MESHSYNC_OK) {
        return false;
    }
    msy_leaf_init(&leaf, &lab.alloc);
    assert_int_equal(msy_leaf_read(&leaf, row, value), MESHSYNC_OK);
    const bool found = msy_leaf_find(&leaf, lsn, live->index) >= 0;
    msy_leaf_fini(&leaf);
    return found;
}

/* A replica that owes something may show too much. Does it show too little, though it is complete
 * and would say what lives? */
static bool lacks_a_value(uint32_t at)
{
    const struct lab_replica *replica = &lab.replicas[at];
    struct msy_store_txn *txn = NULL;
    bool complete = false;
    bool lacks = false;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_complete(txn, replica->space, &complete), MESHSYNC_OK);
    model_live(&lab.model, &replica->accepted, lab_table, LAB_COLLECTIONS, &lab.lives);
    for (uint32_t i = 0; i < lab.lives.count && complete && !lacks; i++) {
        const struct model_live *live = &lab.lives.items[i];
        lacks = live->kind != MSY_OP_ADD && !has(txn, replica->space, live);
        if (lacks) {
            lab_note(&lab, "replica %u lacks op %u of change %u", at, live->index, live->change);
        }
    }
    msy_store_abort(txn);
    return lacks;
}

static void digest_of(uint32_t at, meshsync_digest *digest)
{
    struct msy_store_txn *txn = NULL;
    memset(digest, 0, sizeof *digest);
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_space_digest(txn, lab.replicas[at].space, digest), MESHSYNC_OK);
    msy_store_abort(txn);
}

/* ---- One history ---- */

struct backup {
    struct lab_replica replica; /* Its store is a copy; NULL: there is none. */
};

static void back_up(struct backup *backup, uint32_t at)
{
    if (backup->replica.store != NULL) {
        msy_store_close(backup->replica.store);
    }
    backup->replica = lab.replicas[at];
    assert_int_equal(msy_store_memory_clone(lab.replicas[at].store, &backup->replica.store),
                     MESHSYNC_OK);
}

/* A replica goes on with a backup: its own, or, as a clone, that of another one. */
static void restore(struct backup *backup, uint32_t at)
{
    struct lab_replica *replica = &lab.replicas[at];
    struct msy_replica *machine = replica->machine;
    struct msy_store *old = replica->store;
    const struct msy_prng prng = replica->prng;
    *replica = backup->replica;
    replica->prng = prng; /* Or it would draw the same actors. */
    replica->machine = machine;
    lab_reopen(&lab, at);
    msy_store_close(old);
    backup->replica.store = NULL;
}

/* Breaks the bytes of a leaf. False: there is none. */
static bool break_leaf(struct lab_replica *replica)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint8_t value[1 << 16];
    size_t key_len = 0;
    size_t value_len = 0;
    uint32_t left = draw(20);
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    while (msy_store_each(&row)) {
        if (row.value.len > 0 && row.value.len <= sizeof value) {
            key_len = row.key.len;
            value_len = row.value.len;
            memcpy(key, row.key.data, key_len);
            memcpy(value, row.value.data, value_len);
        }
        row.status = left == 0 ? MESHSYNC_E_END : MESHSYNC_OK;
        left -= left > 0 ? 1 : 0;
    }
    if (value_len > 0) {
        value[draw((uint32_t)value_len)] ^= (uint8_t)(1 + draw(255));
        assert_int_equal(msy_store_put(txn, MSY_TABLE_STATE, msy_bytes(key, key_len),
                                       msy_bytes(value, value_len), MSY_PUT_ANY),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
    return value_len > 0;
}

/* A leaf breaks. Roll calls must not take what it held for dead, on either side, before and while
 * it is made anew from the log. */
static void damage(uint32_t at, uint32_t peer)
{
    const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    struct lab_replica *replica = &lab.replicas[at];
    if (!break_leaf(replica)) {
        return;
    }
    lab_note(&lab, "a leaf of %u breaks", at);
    forget_damaged = replica->store;
    (void)forget_call(&lab, peer, at);
    (void)forget_call(&lab, at, peer);
    msy_store_flag_space(replica->store, replica->space);
    (void)forget_call(&lab, peer, at);
    for (uint32_t i = 0; msy_store_flagged_space(replica->store) != 0; i++) {
        assert_true(i < TICKS_MAX);
        lab_step(&lab, replica, &tick, 1, NULL, NULL);
    }
    forget_damaged = NULL;
    forget_reached.repairs += 1;
}

static void act(struct backup *backup, bool restores, uint32_t forgets)
{
    const uint32_t at = draw(lab.count);
    const uint32_t peer = (at + 1 + draw(lab.count - 1)) % lab.count;
    const uint32_t what = draw(100);
    if (what < 2) {
        forget_erase(&lab, at);
    } else if (what < 5 && lab.seed % 4 == 1) {
        forget_divide(&lab, at);
    } else if (what < 35) {
        for (uint32_t i = draw(6); i > 0; i--) {
            forget_commit(&lab, at, true);
        }
    } else if (what < 75) {
        (void)forget_pull(&lab, at, peer, draw(2) * draw(30));
    } else if (what < 75 + forgets) {
        forget_some(&lab, at);
    } else if (what < (forget_left_out == 0 ? 93U : 95U)) {
        (void)forget_call(&lab, at, peer);
    } else if (what < 95) {
        damage(at, peer);
    } else if (restores && (what < 97 || backup->replica.store == NULL)) {
        lab_note(&lab, "backup of %u", at);
        back_up(backup, at);
    } else if (restores) {
        lab_note(&lab, "%u goes on with the backup", at);
        restore(backup, at);
    } else {
        lab_reopen(&lab, at);
    }
}

/* NULL, or what was wrong in the end. Where a store was replaced by an old backup what it alone
 * knew may be gone. Who had names from it may then wait for ever for what had followed them: such a
 * replica has all changes, but perhaps not all values. All others are equal. */
static const char *judge(bool restores)
{
    meshsync_digest first = {.size = sizeof first};
    bool any = false;
    if (!forget_all_meet(&lab)) {
        return "they never end";
    }
    digest_of(0, &first);
    for (uint32_t i = 0; i < lab.count; i++) {
        meshsync_digest digest = {.size = sizeof digest};
        const bool waits = forget_waits(&lab, i);
        digest_of(i, &digest);
        if (memcmp(digest.clock, first.clock, sizeof digest.clock) != 0) {
            return "they do not have the same changes";
        }
        if (any && !waits && memcmp(digest.digest, first.digest, sizeof digest.digest) != 0) {
            return "they are not equal";
        }
        first = waits ? first : digest;
        any = any || !waits;
        forget_reached.waits += waits ? 1 : 0;
        if (!restores && forget_owes(&lab, i) > 0) {
            return "something is owed for ever";
        }
        if (forget_owes(&lab, i) == 0 && !forget_is_right(&lab, i)) {
            return "a value is lost or back";
        }
        assert_true(forget_carry_out(&lab, i));
        const char *wrong = forget_check_blank(&lab, i, true, NULL);
        if (wrong != NULL) {
            return wrong;
        }
        if (!forget_replays(&lab, i)) {
            return "a replay of what is left of the log does not give the state";
        }
    }
    return NULL;
}

static const char *play(uint64_t seed)
{
    const bool restores = seed % 3 == 0;
    const uint32_t forgets = 2 + (uint32_t)(seed % 12);
    struct backup backup = {.replica = {.store = NULL}};
    const char *wrong = NULL;
    lab_begin(&lab, seed, 2 + (uint32_t)(seed / 3 % 4));
    for (uint32_t i = 0; i < ACTIONS && wrong == NULL; i++) {
        act(&backup, restores, forgets);
        const uint32_t at = draw(lab.count);
        if (forget_owes(&lab, at) == 0 && !forget_is_right(&lab, at)) {
            wrong = "a replica that owes nothing shows something else than its changes say";
        } else if (lacks_a_value(at)) {
            wrong = "a replica that is complete lacks a value";
        }
    }
    wrong = wrong == NULL ? judge(restores) : wrong;
    if (backup.replica.store != NULL) {
        msy_store_close(backup.replica.store);
    }
    return wrong;
}

/* Whoever owes nothing reads earlier versions, too, from the last name that it took on. */
static void look_back(void)
{
    for (uint32_t i = 0; i < lab.count; i++) {
        const uint64_t past = lab_forgotten(&lab, i);
        struct msy_store_txn *txn = NULL;
        uint64_t last = 0;
        assert_int_equal(msy_store_begin(lab.replicas[i].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
        msy_store_abort(txn);
        if (past > 0 && forget_owes(&lab, i) == 0) {
            uint8_t *erased = calloc(lab.model.ops_count, 1);
            assert_non_null(erased);
            assert_null(forget_check_blank(&lab, i, true, erased));
            lab.model.erased = erased;
            lab_check_without(&lab, i, past - 1 + msy_prng_below(&lab.prng, last + 2 - past), 0);
            for (uint32_t k = 0; k < LAB_COLLECTIONS; k++) {
                forget_reached.kept_reads += lab_check_kept(&lab, i, k) ? 1 : 0;
            }
            lab.model.erased = NULL;
            free(erased);
        }
    }
}

static void test_all_end_equal(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", FORGETS_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        const char *wrong = play(base + i);
        if (wrong != NULL) {
            lab_fail(&lab, "%s", wrong);
        }
        look_back();
        lab_end(&lab);
    }
    print_message(
        "%llu histories from seed %llu: %llu changes forgotten, %llu names taken, %llu "
        "roll calls, %llu found dead values, %llu settled a debt, %llu wait for ever, "
        "%llu leaves broke\n",
        (unsigned long long)count, (unsigned long long)base,
        (unsigned long long)forget_reached.names_made,
        (unsigned long long)forget_reached.names_taken, (unsigned long long)forget_reached.calls,
        (unsigned long long)forget_reached.dead, (unsigned long long)forget_reached.settled,
        (unsigned long long)forget_reached.waits, (unsigned long long)forget_reached.repairs);
    print_message("%llu changes trimmed, %llu such taken; %llu erasures, %llu blank values taken\n",
                  (unsigned long long)forget_reached.trimmed,
                  (unsigned long long)forget_reached.partial_taken,
                  (unsigned long long)forget_reached.erasures,
                  (unsigned long long)forget_reached.blank_taken);
    print_message("%llu collections read before the floor of their space\n",
                  (unsigned long long)forget_reached.kept_reads);
    assert_true(count < 200 || forget_reached.kept_reads > 0);
    assert_true(count < 50 || (forget_reached.dead > 0 && forget_reached.settled > 0 &&
                               forget_reached.partial_taken > 0 && forget_reached.blank_taken > 0));
}

/* A node forgets an erased value while its floor is still before the erasure. */
static void test_an_erasure_is_ground(void **state)
{
    (void)state;
    assert_null(play(27002217));
    lab_end(&lab);
}

static void test_each_rule_is_needed(void **state)
{
    static const struct {
        enum forget_rule rule;
        const char *words;
    } rules[] = {{FORGET_ROLL_CALL, "nobody asks what lives"},
                 {FORGET_DEBTS, "who sends names does not pass on their ground"},
                 {FORGET_TIPS, "who sends names does not tell its last changes"},
                 {FORGET_VOUCH, "who owes itself settles it for others"},
                 {FORGET_NOTES, "dead values are not noted"},
                 {FORGET_PARTIAL, "who takes a trimmed change owes nothing for it"}};
    (void)state;
    for (uint32_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        const char *wrong = NULL;
        uint64_t tries = 0;
        forget_left_out = (uint32_t)rules[i].rule;
        while (wrong == NULL && tries < LEFT_OUT_TRIES) {
            wrong = play(SEED_BASE + tries);
            lab_end(&lab);
            tries += 1;
        }
        forget_left_out = 0;
        print_message("%s: %s, after %llu histories\n", rules[i].words,
                      wrong == NULL ? "not noticed" : wrong, (unsigned long long)tries);
        assert_non_null(wrong);
    }
}

static int setup(void **state)
{
    (void)state;
    lab_open(&lab, "build/tests/laws/test_compaction");
    lab_remember_signatures(&lab);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_end_equal),
                                       cmocka_unit_test(test_an_erasure_is_ground),
                                       cmocka_unit_test(test_each_rule_is_needed)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
