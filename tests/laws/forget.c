/* SPDX-License-Identifier: Apache-2.0 */
#include "laws/forget.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "state/living.h"

enum { FORGET_BYTES_MAX = 1 << 20, FORGET_ANSWER_BYTES = 100, FORGET_ROUNDS_MAX = 10000 };

struct forget_reached forget_reached;
uint32_t forget_left_out;
const struct msy_store *forget_damaged;

static bool forget_keeps(enum forget_rule rule)
{
    return (forget_left_out & (uint32_t)rule) == 0;
}

static void must(struct lab *lab, meshsync_status status, const char *what)
{
    if (status != MESHSYNC_OK) {
        lab_fail(lab, "%s: %s", what, meshsync_status_name(status));
    }
}

static struct msy_store_txn *begin(struct lab *lab, uint32_t at, enum msy_txn_mode mode)
{
    struct msy_store_txn *txn = NULL;
    must(lab, msy_store_begin(lab->replicas[at].store, mode, &txn), "begin");
    return txn;
}

/* An event that is answered by RECEIVED. */
static void step(struct lab *lab, uint32_t at, enum msy_replica_event_type type,
                 const struct msy_buf *bytes)
{
    const struct msy_replica_event event = {
        .type = type, .space = lab->replicas[at].space, .id = 78, .bytes = msy_buf_bytes(bytes)};
    lab_step(lab, &lab->replicas[at], &event, 1, NULL, NULL);
    for (uint32_t i = 0; i < lab->effects.count; i++) {
        const struct msy_replica_effect *effect = &lab->effects.items[i];
        if (effect->type == MSY_REPLICA_RECEIVED && effect->status != MESHSYNC_OK) {
            lab_fail(lab, "event %d was refused: %s", (int)type,
                     meshsync_status_name(effect->status));
        }
    }
}

/* ---- Forgetting ---- */

struct stop {
    struct msy_replica_brake brake; /* First. */
    uint64_t changes;
};

static bool stop_enough(struct msy_replica_brake *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->changes -= 1;
    return stop->changes == 0;
}

void forget_some(struct lab *lab, uint32_t at)
{
    uint64_t last = 0;
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    must(lab, msy_history_last_lsn(txn, &last), "the last change");
    msy_store_abort(txn);
    const bool all = msy_prng_below(&lab->prng, 2) == 0;
    struct stop stop = {{stop_enough}, all ? last + 1 : 1 + msy_prng_below(&lab->prng, last)};
    const struct msy_replica_event event = {.type = MSY_REPLICA_FORGET,
                                            .space = lab->replicas[at].space,
                                            .id = 79,
                                            .lsn = all ? last + 1
                                                       : 1 + msy_prng_below(&lab->prng, last),
                                            .brake = &stop.brake};
    lab_step(lab, &lab->replicas[at], &event, 1, NULL, NULL);
    for (uint32_t i = 0; i < lab->effects.count; i++) {
        const struct msy_replica_effect *effect = &lab->effects.items[i];
        if (effect->id == 79) {
            must(lab, effect->status, "forgetting");
            forget_reached.names_made += effect->accepted;
            lab_note(lab, "replica %u forgets %u changes", at, effect->accepted);
        }
    }
}

/* ---- Giving ---- */

/* A change that is to be sent. */
struct item {
    uint32_t index; /* In the universe. */
    bool name;
};
static struct item items[MODEL_CHANGES_MAX];

/* What goes before names: the sender's last changes before its floor, then what it was told. */
static void tell(struct lab *lab, struct msy_store_txn *txn, uint32_t space, struct msy_buf *bytes)
{
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    size_t debts = 0;
    must(lab, msy_names_tips(txn, space, bytes), "tips");
    while (msy_history_next_ground(txn, space, &actor, &seq) == MESHSYNC_OK) {
        debts += MSY_NAMES_HEAD_BYTES;
    }
    assert_true(debts <= bytes->len);
    bytes->len -= forget_keeps(FORGET_DEBTS) ? 0 : debts;
    if (!forget_keeps(FORGET_TIPS)) {
        msy_buf_reset(bytes);
    }
}

static uint32_t plan(struct lab *lab, uint32_t to, uint32_t from, struct msy_buf *tips)
{
    const uint32_t space = lab->replicas[from].space;
    struct msy_store_txn *txn = begin(lab, from, MSY_TXN_READ);
    struct msy_record record;
    uint32_t count = 0;
    uint64_t lsn = 1;
    tell(lab, txn, space, tips);
    for (; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const int32_t index = model_find_hash(&lab->model, record.hash);
        assert_true(index >= 0);
        if (!model_set_has(&lab->replicas[to].accepted, (uint32_t)index)) {
            items[count++] = (struct item){(uint32_t)index, msy_record_forgotten(&record)};
        }
    }
    msy_store_abort(txn);
    return count;
}

static void give_name(struct lab *lab, uint32_t to, uint32_t index, struct msy_buf *bytes)
{
    const struct model_change *change = &lab->model.changes[index];
    const struct msy_change_header *header = &change->parsed.header;
    must(lab, msy_buf_append(bytes, header->actor.id, sizeof header->actor.id), "pack");
    must(lab, msy_buf_append_be64(bytes, header->seq), "pack");
    must(lab, msy_buf_append(bytes, header->prev, sizeof header->prev), "pack");
    must(lab, msy_buf_append_be32(bytes, 1), "pack");
    must(lab, msy_buf_append(bytes, change->hash, sizeof change->hash), "pack");
    step(lab, to, MSY_REPLICA_NAMES, bytes);
    msy_buf_reset(bytes);
    forget_reached.names_taken += 1;
    lab_note(lab, "name of %u to %u", index, to);
}

uint32_t forget_pull(struct lab *lab, uint32_t to, uint32_t from, uint32_t breaks_percent)
{
    struct msy_buf bytes;
    const uint32_t had = model_set_count(&lab->replicas[to].accepted);
    msy_buf_init(&bytes, &lab->alloc, FORGET_BYTES_MAX);
    const uint32_t count = plan(lab, to, from, &bytes);
    for (uint32_t i = 0; i < count && msy_prng_below(&lab->prng, 100) >= breaks_percent; i++) {
        if (items[i].name) {
            give_name(lab, to, items[i].index, &bytes);
        } else {
            lab_deliver(lab, to, &items[i].index, 1, LAB_SINGLY);
        }
    }
    msy_buf_fini(&bytes);
    return model_set_count(&lab->replicas[to].accepted) - had;
}

/* ---- The roll call ---- */

/* One question. False: it was not answered. */
static bool ask(struct lab *lab, uint32_t at, uint32_t peer, struct msy_buf *answer,
                const struct msy_living_pass *pass)
{
    struct msy_store_txn *txn = begin(lab, peer, MSY_TXN_READ);
    msy_buf_reset(answer);
    meshsync_status status =
        msy_living_write(txn, lab->replicas[peer].space, msy_buf_bytes(pass->ask),
                         msy_prng_below(&lab->prng, FORGET_ANSWER_BYTES), answer);
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        txn = begin(lab, at, MSY_TXN_READ);
        status = msy_living_compare(txn, lab->replicas[at].space, msy_buf_bytes(answer), pass);
        msy_store_abort(txn);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_BUSY &&
        !(lab->replicas[at].store == forget_damaged ||
          lab->replicas[peer].store == forget_damaged)) {
        lab_fail(lab, "a roll call: %s", meshsync_status_name(status));
    }
    return status == MESHSYNC_OK;
}

static void bury(struct lab *lab, uint32_t at, struct msy_buf *dead)
{
    lab_note(lab, "%zu bytes about dead values of %u", dead->len, at);
    step(lab, at, MSY_REPLICA_DEAD, dead);
    if (!forget_keeps(FORGET_NOTES)) {
        struct msy_store_txn *txn = begin(lab, at, MSY_TXN_WRITE);
        must(lab, msy_floor_drop_dead(txn, lab->replicas[at].space, msy_get_be64(dead->data)),
             "the notes");
        must(lab, msy_store_commit(txn), "commit");
    }
    msy_buf_reset(dead);
    forget_reached.dead += 1;
}

bool forget_call(struct lab *lab, uint32_t at, uint32_t peer)
{
    struct msy_buf owed;
    struct msy_buf dead;
    struct msy_buf question;
    struct msy_buf answer;
    const struct msy_living_pass pass = {
        .anyway = !forget_keeps(FORGET_VOUCH), .owed = &owed, .dead = &dead, .ask = &question};
    bool good = true;
    msy_buf_init(&owed, &lab->alloc, FORGET_BYTES_MAX);
    msy_buf_init(&dead, &lab->alloc, FORGET_BYTES_MAX);
    msy_buf_init(&question, &lab->alloc, MSY_LIVING_ASK_BYTES_MAX);
    msy_buf_init(&answer, &lab->alloc, FORGET_BYTES_MAX);
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    must(lab, msy_living_owed(txn, lab->replicas[at].space, &owed), "what is owed");
    msy_store_abort(txn);
    for (uint32_t i = 0; good && forget_keeps(FORGET_ROLL_CALL); i++) {
        assert_true(i < FORGET_ROUNDS_MAX);
        good = ask(lab, at, peer, &answer, &pass);
        if (dead.len > 0) {
            bury(lab, at, &dead);
        }
        if (question.len == 0) {
            break;
        }
    }
    lab_note(lab, "call of %u to %u: good %d, settles %zu", at, peer, good, owed.len);
    if (forget_left_out == 0 && msy_prng_below(&lab->prng, 8) == 0) { /* What is gone stays so. */
        lab_reopen(lab, at);
    }
    if (good && owed.len > 0) {
        step(lab, at, MSY_REPLICA_SETTLED, &owed);
        forget_reached.settled += 1;
    }
    forget_reached.calls += 1;
    forget_reached.refused += good ? 0 : 1;
    msy_buf_fini(&owed);
    msy_buf_fini(&dead);
    msy_buf_fini(&question);
    msy_buf_fini(&answer);
    return good;
}

bool forget_waits(struct lab *lab, uint32_t at)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    bool complete = false;
    must(lab, msy_history_complete(txn, lab->replicas[at].space, &complete), "completeness");
    msy_store_abort(txn);
    return !complete;
}

uint32_t forget_owes(struct lab *lab, uint32_t at)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    uint32_t count = 0;
    while (msy_history_next_owed(txn, lab->replicas[at].space, &actor, &seq) == MESHSYNC_OK) {
        count += 1;
    }
    msy_store_abort(txn);
    return count;
}
