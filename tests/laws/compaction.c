/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction, erasure and stub exchange between lab replicas. */
#include "laws/compaction.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "laws/read_state.h"
#include "verify/verify.h"

enum {
    FORGET_BYTES_MAX = 1 << 20,
    FORGET_ANSWER_BYTES = 100,
    FORGET_ROUNDS_MAX = 10000,
    FORGET_MEETINGS_MAX = 60
};

struct forget_reached forget_reached;
uint32_t forget_left_out;
const struct msy_store *forget_damaged;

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

/* An event that is answered by DONE. */
static const struct msy_replica_effect *answer_to(struct lab *lab, uint32_t at,
                                                  const struct msy_replica_event *event)
{
    lab_step(lab, &lab->replicas[at], event, 1, NULL, NULL);
    const struct msy_replica_effect *effect = lab->effects.items;
    for (; effect->id != event->id; effect++) {
        assert_true(effect + 1 < lab->effects.items + lab->effects.count);
    }
    must(lab, effect->status, effect->error.message);
    return effect;
}

/* ---- Forgetting ---- */

struct stop {
    struct msy_replica_limiter brake; /* First. */
    uint64_t changes;
};

static bool stop_enough(struct msy_replica_limiter *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->changes -= 1;
    return stop->changes == 0;
}

static void forget_until(struct lab *lab, uint32_t at, uint32_t collection, bool all)
{
    uint64_t last = 0;
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    must(lab, msy_history_last_lsn(txn, &last), "the last change");
    msy_store_abort(txn);
    struct stop stop = {{stop_enough}, all ? UINT64_MAX : 1 + msy_prng_below(&lab->prng, last)};
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = lab->replicas[at].space,
                                            .id = 79,
                                            .lsn = all ? last + 1
                                                       : 1 + msy_prng_below(&lab->prng, last),
                                            .ask_bytes = 1,
                                            .collection = collection,
                                            .limiter = &stop.brake};
    for (bool more = true; more && stop.changes > 0;) {
        const struct msy_replica_effect *effect = answer_to(lab, at, &event);
        forget_reached.names_made += effect->accepted;
        forget_reached.trimmed += effect->duplicate;
        lab_note(lab, "replica %u forgets %u changes, and trims %u", at, effect->accepted,
                 effect->duplicate);
        more = effect->space != 0;
    }
}

/* The floors that a replica has, or is to get. */
static uint32_t floors_of(struct lab *lab, uint32_t at, uint32_t floors[1 + LAB_COLLECTIONS])
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_policy policy = {.name = ""};
    uint32_t count = 1;
    floors[0] = MSY_WATERMARKS_SHARED;
    while (count <= LAB_COLLECTIONS &&
           msy_policy_next_history(txn, lab->replicas[at].space, &policy, &floors[count]) ==
               MESHSYNC_OK) {
        count += 1;
    }
    msy_store_abort(txn);
    return count;
}

void forget_some(struct lab *lab, uint32_t at)
{
    uint32_t floors[1 + LAB_COLLECTIONS];
    const uint32_t count = floors_of(lab, at, floors);
    for (uint32_t i = 0; i < count; i++) {
        if (count == 1 || msy_prng_below(&lab->prng, 2) == 0) {
            forget_until(lab, at, floors[i], msy_prng_below(&lab->prng, 2) == 0);
        }
    }
}

void forget_everything(struct lab *lab, uint32_t at)
{
    uint32_t floors[1 + LAB_COLLECTIONS];
    for (uint32_t i = floors_of(lab, at, floors); i > 0; i--) {
        forget_until(lab, at, floors[i - 1], true);
    }
}

void forget_divide(struct lab *lab, uint32_t at)
{
    static const uint8_t policy[] = {0x97, 1, MSY_HISTORY_LIVE, 0, 0, 0, 0, 0x90};
    static const uint32_t written[] = {LAB_LWW, LAB_MV, LAB_SET, LAB_MAP, LAB_COUNTER};
    const char *name = lab_table[written[msy_prng_below(&lab->prng, 5)]].name;
    struct msy_buf array;
    msy_buf_init(&array, &lab->alloc, sizeof policy);
    must(lab, msy_buf_append(&array, policy, sizeof policy), "a policy");
    lab_note(lab, "%u gives %s a history of its own", at, name);
    lab_control_put(lab, &lab->replicas[at], "policy", msy_key_name(name), &array);
    msy_buf_fini(&array);
}

/* ---- Giving ---- */

/* A change that is to be sent. */
struct item {
    uint32_t index; /* In the universe. */
    bool name;
    uint32_t flags; /* Of its record, */
    uint64_t lsn;   /* which the sender has here. */
};
static struct item items[MODEL_CHANGES_MAX];

static uint32_t plan(struct lab *lab, uint32_t to, uint32_t from)
{
    struct msy_store_txn *txn = begin(lab, from, MSY_TXN_READ);
    struct msy_record record;
    uint32_t count = 0;
    uint64_t lsn = 1;
    for (; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const int32_t index = model_find_hash(&lab->model, record.hash);
        assert_true(index >= 0);
        if (!model_set_has(&lab->replicas[to].accepted, (uint32_t)index)) {
            items[count++] =
                (struct item){(uint32_t)index, msy_record_is_stub(&record), record.flags, lsn};
        }
    }
    msy_store_abort(txn);
    return count;
}

/* In the sender's form. True: a value in it is blank. */
static bool give_trimmed(struct lab *lab, uint32_t to, uint32_t from, const struct item *item)
{
    struct msy_store_txn *txn = begin(lab, from, MSY_TXN_READ);
    struct msy_record record;
    struct msy_change change;
    struct msy_buf bytes;
    bool blank = false;
    msy_buf_init(&bytes, &lab->alloc, FORGET_BYTES_MAX);
    msy_change_init(&change, &lab->alloc);
    must(lab, msy_history_record(txn, item->lsn, &record), "a trimmed change");
    must(lab, msy_change_parse(&change, record.change, NULL), "a trimmed change");
    must(lab, msy_buf_append_be32(&bytes, (uint32_t)record.change.len), "pack");
    must(lab, msy_buf_append(&bytes, record.change.data, record.change.len), "pack");
    msy_store_abort(txn);
    for (uint32_t i = 0; i < change.ops_count; i++) {
        blank = blank || change.ops[i].form == MSY_OP_REDACTED;
    }
    lab_note(lab, "trimmed change %u to %u", item->index, to);
    model_set_put(&lab->replicas[to].given, item->index);
    step(lab, to, MSY_REPLICA_CHANGES, &bytes);
    forget_reached.blank_taken += blank ? 1 : 0;
    msy_change_fini(&change);
    msy_buf_fini(&bytes);
    return blank;
}

/* Behind a blank value it does not break off: until the erasure comes, too, that value is missing
 * (docs/guides/erasure.md). */
uint32_t forget_pull(struct lab *lab, uint32_t to, uint32_t from, uint32_t breaks_percent)
{
    const uint32_t had = model_set_count(&lab->replicas[to].accepted);
    const uint32_t count = plan(lab, to, from);
    for (uint32_t i = 0; i < count && msy_prng_below(&lab->prng, 100) >= breaks_percent; i++) {
        if (items[i].name || (items[i].flags & MSY_RECORD_PARTIAL) != 0) {
            break; /* A stream ends at a change that lacks ops. */
        }
        if ((items[i].flags & MSY_RECORD_TRIMMED) != 0) {
            breaks_percent = give_trimmed(lab, to, from, &items[i]) ? 0 : breaks_percent;
        } else {
            lab_deliver(lab, to, &items[i].index, 1, LAB_SINGLY);
        }
    }
    return model_set_count(&lab->replicas[to].accepted) - had;
}

uint32_t forget_owes(struct lab *lab, uint32_t at)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    uint32_t count = 0;
    while (msy_history_next_pending(txn, lab->replicas[at].space, &actor, &seq) == MESHSYNC_OK) {
        count += 1;
    }
    msy_store_abort(txn);
    return count;
}

/* ---- Writing ---- */

/* Long values make trimming pay, and are read from the log. */
enum { KEYS = 10, FIELDS = 4, LONG_BYTES = MSY_LEAF_INLINE_BYTES_MAX + 20 };

static uint32_t draw(struct lab *lab, uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab->prng, bound);
}

static void draw_op(struct lab *lab, bool deletes, struct lab_op *op)
{
    static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"};
    static const char *const fields[FIELDS] = {"w", "x", "y", "z"};
    const char *parts[2] = {keys[draw(lab, KEYS)], fields[draw(lab, FIELDS)]};
    char text[LONG_BYTES + 1];
    memset(op, 0, sizeof *op);
    const uint32_t what = draw(lab, deletes ? 100 : 60);
    op->collection = what < 45 ? LAB_LWW : what < 60 ? LAB_MV : what < 75 ? LAB_SET : LAB_MAP;
    op->collection = what >= 96 ? LAB_COUNTER : op->collection;
    const bool deep = op->collection == LAB_SET || op->collection == LAB_MAP;
    parts[0] = deep ? keys[draw(lab, 2)] : parts[0];
    const bool whole = deep && draw(lab, 12) == 0; /* A removal of a range. */
    lab_path(op, parts, deep && !whole ? 2 : 1);
    const bool removes = whole || (deletes && draw(lab, 100) < 35);
    op->type = removes ? MSY_INTENT_DELETE : MSY_INTENT_PUT;
    if (op->collection == LAB_SET && !whole) {
        op->type = removes ? MSY_INTENT_SET_REMOVE : MSY_INTENT_SET_ADD;
    }
    if (op->type == MSY_INTENT_PUT && op->collection == LAB_COUNTER) {
        op->type = MSY_INTENT_ADD;
        lab_payload_int(lab, op, 1 + draw(lab, 9));
    } else if (op->type == MSY_INTENT_PUT) {
        lab->payloads_made += 1;
        (void)snprintf(text, sizeof text, "%0*llu", draw(lab, 3) == 0 ? LONG_BYTES : 1,
                       (unsigned long long)lab->payloads_made);
        lab_payload_text(lab, op, text);
    }
}

void forget_commit(struct lab *lab, uint32_t at, bool deletes)
{
    struct msy_request *request = &lab->requests[0];
    struct lab_op op;
    msy_request_reset(request);
    for (uint32_t i = 1 + (draw(lab, 3) == 0 ? draw(lab, 4) : 0); i > 0; i--) {
        draw_op(lab, deletes, &op);
        struct msy_intent intent = {.type = op.type,
                                    .collection = msy_key_name(lab_table[op.collection].name),
                                    .path = msy_bytes(op.path, op.path_len),
                                    .payload = msy_bytes(op.payload, op.payload_len)};
        assert_int_equal(msy_request_add(request, &intent), MESHSYNC_OK);
    }
    lab->now_ms += draw(lab, 300);
    lab_commit_built(lab, at, request);
}

/* ---- Erasing ---- */

void forget_erase(struct lab *lab, uint32_t at)
{
    struct msy_request *request = &lab->requests[0];
    struct lab_op op;
    msy_request_reset(request);
    do {
        draw_op(lab, true, &op);
    } while (op.collection == LAB_SET || op.collection == LAB_COUNTER);
    const struct msy_intent intent = {.type = MSY_INTENT_CLEAR,
                                      .collection = msy_key_name(lab_table[op.collection].name),
                                      .path = msy_bytes(op.path, op.path_len)};
    assert_int_equal(msy_request_add(request, &intent), MESHSYNC_OK);
    assert_int_equal(msy_erased_add(request), MESHSYNC_OK);
    lab_note(lab, "%u erases", at);
    lab_commit_built(lab, at, request);
    forget_reached.erasures += 1;
}

bool forget_carry_out(struct lab *lab, uint32_t at)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_ERASURE, .space = lab->replicas[at].space, .id = 80};
    for (uint32_t i = 0;; i++) {
        const struct msy_replica_effect *effect = answer_to(lab, at, &event);
        if (effect->space == 0) {
            return effect->pending == 0;
        }
        assert_true(i < FORGET_ROUNDS_MAX);
    }
}

/* Did the author of an erasure that counts at the replica see the op at a path that it erased? */
static bool is_erased(struct lab *lab, uint32_t at, uint32_t index, uint32_t op_index)
{
    const struct msy_change *its = &lab->model.changes[index].parsed;
    const struct msy_op *op = &its->ops[op_index];
    for (uint32_t i = index + 1; i < lab->model.count && op->kind == MSY_OP_VALUE; i++) {
        const struct msy_change *change = &lab->model.changes[i].parsed;
        const struct msy_op *last = &change->ops[change->ops_count - 1];
        if (!msy_control_is(last->path, "erased") ||
            !model_set_has(&lab->replicas[at].accepted, i) ||
            model_set_has(&lab->replicas[at].holes, i)) {
            continue;
        }
        const meshsync_bytes path = last[-1].path;
        if (msy_bytes_equal(change->collections[last[-1].collection],
                            its->collections[op->collection]) &&
            path.len <= op->path.len && memcmp(path.data, op->path.data, path.len) == 0 &&
            model_sees(&lab->model, i, index)) {
            return true;
        }
    }
    return false;
}

const char *forget_check_blank(struct lab *lab, uint32_t at, bool done, uint8_t *erased)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_record record;
    struct msy_change change;
    const char *wrong = NULL;
    msy_change_init(&change, &lab->alloc);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const uint32_t index = (uint32_t)model_find_hash(&lab->model, record.hash);
        change.ops_count = 0;
        if (!msy_record_is_stub(&record)) {
            must(lab, msy_change_parse(&change, record.change, NULL), "a change");
        }
        for (uint32_t i = 0; i < change.ops_count; i++) {
            const enum msy_op_form form = change.ops[i].form;
            if (form == MSY_OP_REDACTED && !is_erased(lab, at, index, i)) {
                wrong = "a value is blank that nobody erased";
            } else if (form == MSY_OP_INTACT && done && is_erased(lab, at, index, i)) {
                wrong = "an erased value is still in the log";
            }
        }
        const struct model_change *known = &lab->model.changes[index];
        for (uint32_t i = 0; erased != NULL && i < known->parsed.ops_count; i++) {
            erased[known->ops_first + i] = is_erased(lab, at, index, i) ? 1 : 0;
        }
    }
    msy_change_fini(&change);
    msy_store_abort(txn);
    return wrong;
}

/* ---- What must hold ---- */

bool forget_is_right(struct lab *lab, uint32_t at)
{
    static struct show show; /* Too large for a stack. */
    const struct lab_replica *replica = &lab->replicas[at];
    lab->model.holes = &replica->holes;
    model_live(&lab->model, &replica->accepted, lab_table, LAB_COLLECTIONS, &lab->lives);
    lab->model.holes = NULL;
    msy_buf_reset(&lab->ours);
    msy_buf_reset(&lab->theirs);
    model_show(&lab->lives, lab_table, MODEL_FULL, &lab->ours);
    assert_true(
        show_open(&show, &lab->alloc, replica->store, replica->space, lab_table, LAB_COLLECTIONS));
    if (!show_all(&show, &lab->theirs)) {
        lab_fail(lab, "replica %u: %s", at, show.words);
    }
    show_close(&show);
    const bool right = msy_bytes_equal(msy_buf_bytes(&lab->ours), msy_buf_bytes(&lab->theirs));
    if (!right && lab->loud) {
        char words[1024];
        model_explain(msy_buf_bytes(&lab->ours), msy_buf_bytes(&lab->theirs), words, sizeof words);
        lab_note(lab, "replica %u: %s", at, words);
    }
    return right;
}

bool forget_replays(struct lab *lab, uint32_t at)
{
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(lab->replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    const meshsync_status status = msy_verify_space_once(&lab->alloc, txn, lab->replicas[at].space,
                                                         lab->verified, &report, &error);
    msy_store_abort(txn);
    lab_note(lab, "verify of %u: %s %s", at, meshsync_status_name(status), error.message);
    return status == MESHSYNC_OK;
}

bool forget_all_meet(struct lab *lab)
{
    uint32_t moved = 1;
    for (uint32_t round = 0; moved > 0; round++) {
        moved = 0;
        if (round == FORGET_MEETINGS_MAX) {
            return false;
        }
        for (uint32_t i = 0; i < lab->count * lab->count; i++) {
            const uint32_t at = i / lab->count;
            const uint32_t peer = i % lab->count;
            moved += at != peer ? forget_pull(lab, at, peer, 0) : 0;
        }
    }
    return true;
}
