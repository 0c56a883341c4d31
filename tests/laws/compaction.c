/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction, erasure and the exchange of signed snapshots between lab replicas. */
#include "laws/compaction.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "laws/read_state.h"
#include "verify/verify.h"

enum {
    COMPACTION_BYTES_MAX = 1 << 20,
    COMPACTION_ROUNDS_MAX = 10000,
    COMPACTION_MEETINGS_MAX = 60
};

struct compaction_reached compaction_reached;
static struct lab_replica backups[LAB_REPLICAS_MAX]; /* `store` is NULL if there is none. */
static bool rows_altered;
/* A download was resumed. Its first rows may lack a value whose erasure the second sender lacks. */
static bool rows_mixed;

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

static uint32_t draw(struct lab *lab, uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab->prng, bound);
}

/* Runs an event that is answered by RECEIVED. */
static const struct msy_replica_effect *
receive(struct lab *lab, uint32_t at, enum msy_replica_event_type type, meshsync_bytes bytes)
{
    const struct msy_replica_event event = {
        .type = type, .space = lab->replicas[at].space, .id = 78, .bytes = bytes};
    lab_step(lab, &lab->replicas[at], &event, 1, NULL, NULL);
    return lab_answer(lab, event.id, MSY_REPLICA_RECEIVED);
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

/* ---- Schedules ---- */

static void on_alarm(struct lab *lab, const meshsync_error *alarm)
{
    /* These report what a schedule does on purpose. */
    static const char *const expected[] = {"its writes are excluded", "has been revoked since",
                                           "that an access decision excludes"};
    bool known = (rows_altered && strstr(alarm->message, "do not match its digest") != NULL) ||
                 (rows_mixed && strstr(alarm->message, "no erasure explains it") != NULL);
    lab_note(lab, "alarm: %s", alarm->message);
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        known = known || strstr(alarm->message, expected[i]) != NULL;
    }
    if (!known) {
        lab_fail(lab, "alarm: %s", alarm->message);
    }
}

void compaction_open(struct lab *lab, const char *program)
{
    lab_open(lab, program);
    lab_remember_signatures(lab);
    lab->installs = true;
    lab->on_alarm = on_alarm;
    memset(&compaction_reached, 0, sizeof compaction_reached);
}

void compaction_begin(struct lab *lab, uint64_t seed, uint32_t replicas_count)
{
    lab_begin(lab, seed, replicas_count);
    rows_altered = false;
    rows_mixed = false;
}

void compaction_end(struct lab *lab)
{
    lab_end(lab);
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        msy_store_close(backups[i].store);
        backups[i].store = NULL;
    }
}

void compaction_report(const struct lab *lab)
{
    const struct compaction_reached *n = &compaction_reached;
    print_message("%" PRIu64 " changes discarded, %" PRIu64 " trimmed; %" PRIu64
                  " adoptions, %" PRIu64 " installs, %" PRIu64 " downloads resumed, %" PRIu64
                  " rejected; %" PRIu64 " joins, %" PRIu64 " restores, %" PRIu64 " erasures\n",
                  n->discarded, n->trimmed, n->adopted, lab->reached.swaps, n->resumed, n->rejected,
                  n->joins, n->restores, n->erasures);
}

void compaction_back_up(struct lab *lab, uint32_t at)
{
    lab_note(lab, "backup of %u", at);
    msy_store_close(backups[at].store);
    backups[at] = lab->replicas[at];
    must(lab, msy_store_memory_clone(lab->replicas[at].store, &backups[at].store), "clone");
}

void compaction_restore(struct lab *lab, uint32_t at, uint32_t of)
{
    struct lab_replica *replica = &lab->replicas[at];
    const struct lab_replica old = *replica;
    lab_note(lab, "%u is restored from the backup of %u", at, of);
    *replica = backups[of].store != NULL ? backups[of] : lab->base[of];
    must(lab, msy_store_memory_clone(replica->store, &replica->store), "clone");
    replica->prng = old.prng; /* Otherwise it would draw the same actor ids again. */
    replica->machine = old.machine;
    lab_reopen(lab, at);
    msy_store_close(old.store);
    compaction_reached.restores += 1;
}

/* ---- Compacting ---- */

struct stop {
    struct msy_replica_limiter brake; /* First. */
    uint64_t changes;
};

static bool stop_enough(struct msy_replica_limiter *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->changes -= stop->changes > 0 ? 1 : 0;
    return stop->changes == 0;
}

void compaction_work(struct lab *lab, uint32_t at, uint32_t steps)
{
    struct lab_replica *replica = &lab->replicas[at];
    for (uint32_t i = 0; i < steps && msy_replica_has_work(replica->machine); i++) {
        struct stop stop = {{stop_enough}, 1 + draw(lab, 200)};
        const struct msy_replica_event event = {.type = MSY_REPLICA_WORK, .limiter = &stop.brake};
        if (i == COMPACTION_ROUNDS_MAX) {
            lab_fail(lab, "the work of replica %u never ends", at);
        }
        lab_step(lab, replica, &event, 1, NULL, NULL);
    }
}

static void compact_until(struct lab *lab, uint32_t at, uint32_t collection, bool all)
{
    uint64_t last = 0;
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    must(lab, msy_history_last_lsn(txn, &last), "the last change");
    msy_store_abort(txn);
    struct stop stop = {{stop_enough}, all ? UINT64_MAX : 1 + msy_prng_below(&lab->prng, 8 * last)};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = lab->replicas[at].space,
                                      .id = 79,
                                      .lsn = all ? last + 1 : 1 + msy_prng_below(&lab->prng, last),
                                      .ask_bytes = 1,
                                      .collection = collection,
                                      .limiter = &stop.brake};
    bool more = true;
    for (uint32_t i = 0; more && stop.changes > 0; i++) {
        if (i == COMPACTION_ROUNDS_MAX) {
            lab_fail(lab, "the compaction of replica %u never ends", at);
        }
        const struct msy_replica_effect *effect = answer_to(lab, at, &event);
        compaction_reached.discarded += effect->accepted;
        compaction_reached.trimmed += effect->duplicate;
        lab_note(lab, "replica %u discards %u changes, and trims %u", at, effect->accepted,
                 effect->duplicate);
        more = effect->space != 0;
        compaction_work(lab, at, more ? 1 : 0); /* It may be waiting for an install. */
        event.space = lab->replicas[at].space;
    }
}

/* Lists the watermarks that a replica has, or is to get. */
static uint32_t floors_of(struct lab *lab, uint32_t at, uint32_t floors[1 + LAB_COLLECTIONS])
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    const uint32_t space = lab->replicas[at].space;
    uint32_t count = 1;
    floors[0] = MSY_WATERMARKS_SHARED;
    for (uint32_t i = 0; i < LAB_COLLECTIONS; i++) {
        const meshsync_bytes name = msy_key_name(lab_table[i].name);
        struct msy_policy policy;
        bool has = false; /* A watermark outlives a policy that is excluded later. */
        if (msy_control_number(txn, space, name, &floors[count]) == MESHSYNC_OK) {
            must(lab, msy_watermarks_has(txn, space, floors[count], &has), "a watermark");
            count += has || msy_policy_find(txn, space, name, &policy) == MESHSYNC_OK ? 1 : 0;
        }
    }
    msy_store_abort(txn);
    return count;
}

void compaction_run_some(struct lab *lab, uint32_t at)
{
    uint32_t floors[1 + LAB_COLLECTIONS];
    const uint32_t count = floors_of(lab, at, floors);
    for (uint32_t i = 0; i < count; i++) {
        if (count == 1 || msy_prng_below(&lab->prng, 2) == 0) {
            compact_until(lab, at, floors[i], msy_prng_below(&lab->prng, 2) == 0);
        }
    }
}

void compaction_run_all(struct lab *lab, uint32_t at)
{
    uint32_t floors[1 + LAB_COLLECTIONS];
    for (uint32_t i = floors_of(lab, at, floors); i > 0; i--) {
        compact_until(lab, at, floors[i - 1], true);
    }
}

void compaction_set_policy(struct lab *lab, uint32_t at)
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

/* ---- Syncing ---- */

/* Appends the certificates that a replica holds. Returns their number. */
static uint32_t certificates_of(struct lab *lab, uint32_t at, struct msy_buf *out)
{
    struct msy_pins pins = {begin(lab, at, MSY_TXN_READ), lab->replicas[at].space, 0};
    struct msy_slot slot;
    uint32_t count = 0;
    msy_buf_init(out, &lab->alloc, COMPACTION_BYTES_MAX);
    while (msy_pins_next_slot(&pins, &slot) == MESHSYNC_OK) {
        if (msy_slot_seals(&slot)) {
            must(lab, msy_buf_append(out, slot.cert.bytes.data, slot.cert.bytes.len), "a copy");
            count += 1;
        }
    }
    msy_store_abort(pins.txn);
    return count;
}

static uint32_t index_of(struct lab *lab, struct msy_tip tip)
{
    const int32_t index = model_find(&lab->model, &tip.actor, tip.seq, tip.hash, 8);
    assert_true(index >= 0);
    return (uint32_t)index;
}

uint32_t compaction_sealed(struct lab *lab, uint32_t at, struct model_set *sealed)
{
    struct msy_buf held;
    struct msy_cursor cursor;
    struct msy_cert cert;
    const uint32_t count = certificates_of(lab, at, &held);
    model_set_clear(sealed);
    msy_cursor_init(&cursor, msy_buf_bytes(&held));
    while (msy_cert_read(&cursor, &cert) == MESHSYNC_OK) {
        struct model_set cut = {{0}};
        struct model_set excluded = {{0}};
        for (uint32_t i = 0; i < msy_cert_tips_count(&cert); i++) {
            model_close_over(&lab->model, &cut, index_of(lab, msy_cert_tip(&cert, i)));
        }
        for (uint32_t i = 0; i < msy_cert_ranges_count(&cert); i++) {
            const struct msy_cert_range range = msy_cert_range(&cert, i);
            int32_t index = (int32_t)index_of(lab, range.last);
            for (uint64_t seq = range.first; seq <= range.last.seq; seq++) {
                model_set_put(&excluded, (uint32_t)index);
                index = lab->model.changes[index].causes[0];
            }
        }
        for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
            sealed->words[i] |= cut.words[i] & ~excluded.words[i];
            if ((cut.words[i] & ~lab->replicas[at].accepted.words[i]) != 0) {
                lab_fail(lab, "replica %u holds a snapshot of changes that it lacks", at);
            }
        }
    }
    msy_buf_fini(&held);
    return count;
}

/* One sync in one direction. */
struct pull {
    struct lab *lab;
    uint32_t to, from;
    uint32_t faults_percent;
    bool broken; /* The link is down. */
};

static bool pull_breaks(struct pull *pull)
{
    pull->broken = pull->broken || draw(pull->lab, 100) < pull->faults_percent;
    return pull->broken;
}

/* Lists the LSNs of the changes to send. Returns false if one is discarded or lacks ops. */
static bool pull_plan(const struct pull *pull, uint64_t *lsns, uint32_t *count)
{
    struct lab *lab = pull->lab;
    struct msy_store_txn *txn = begin(lab, pull->from, MSY_TXN_READ);
    const struct lab_replica *from = &lab->replicas[pull->from];
    bool complete = true;
    *count = 0;
    for (uint32_t i = 0; i < lab->model.count && complete; i++) {
        const struct model_change *change = &lab->model.changes[i];
        const struct msy_change_header *header = &change->parsed.header;
        struct msy_record record;
        if (model_set_has(&from->accepted, i) &&
            !model_set_has(&lab->replicas[pull->to].accepted, i)) {
            uint64_t *lsn = &lsns[(*count)++];
            const meshsync_status status =
                msy_history_find(txn, from->space, &header->actor, header->seq, change->hash, lsn);
            must(lab, status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status, "a covered change");
            complete = status == MESHSYNC_OK &&
                       msy_history_record(txn, *lsn, &record) == MESHSYNC_OK &&
                       !msy_record_lacks_ops(&record);
        }
    }
    msy_store_abort(txn);
    return complete;
}

/* Sends the missing changes, if the sender has them all. Otherwise returns false. */
static bool pull_changes(struct pull *pull)
{
    static uint64_t lsns[MODEL_CHANGES_MAX];
    struct lab *lab = pull->lab;
    struct msy_buf bytes;
    uint32_t count = 0;
    if (!pull_plan(pull, lsns, &count)) {
        return false;
    }
    struct msy_store_txn *txn = begin(lab, pull->from, MSY_TXN_READ);
    msy_buf_init(&bytes, &lab->alloc, COMPACTION_BYTES_MAX);
    for (uint32_t i = 0; i < count && !(i % 4 == 0 && pull_breaks(pull)); i++) {
        struct msy_record record;
        must(lab, msy_history_record(txn, lsns[i], &record), "a change");
        must(lab, msy_buf_append_be32(&bytes, (uint32_t)record.change.len), "pack");
        must(lab, msy_buf_append(&bytes, record.change.data, record.change.len), "pack");
        model_set_put(&lab->replicas[pull->to].given,
                      (uint32_t)model_find_hash(&lab->model, record.hash));
        if (!msy_record_full(&record)) {
            /* A redacted value is missing until its erasure arrives (docs/guides/erasure.md). */
            pull->faults_percent = 0;
            compaction_reached.redacted_taken += 1;
        }
    }
    msy_store_abort(txn);
    if (bytes.len > 0) {
        must(lab, receive(lab, pull->to, MSY_REPLICA_CHANGES, msy_buf_bytes(&bytes))->status,
             "honest changes");
    }
    msy_buf_fini(&bytes);
    return true;
}

/* Sends the rows after the position that the receiver has stored. */
static enum msy_staged_result pull_rows(struct pull *pull, const struct msy_cert *cert, bool first)
{
    struct lab *lab = pull->lab;
    uint8_t id[MSY_CERT_ID_BYTES];
    struct msy_staging staging;
    struct msy_store_txn *txn = begin(lab, pull->to, MSY_TXN_READ);
    msy_cert_id(&msy_hasher_default, cert, id);
    must(lab, msy_staging_get(txn, lab->replicas[pull->to].space, id, &staging), "the staging");
    msy_store_abort(txn);
    if (first && staging.state == MSY_STAGING_RECEIVING) {
        compaction_reached.resumed += 1;
        rows_mixed = true;
    }
    struct msy_image_position position = {.len = (uint8_t)staging.position_len};
    memcpy(position.key, staging.position, position.len);
    txn = begin(lab, pull->from, MSY_TXN_READ);
    msy_buf_reset(&lab->value);
    must(lab,
         msy_image_read(txn, lab->replicas[pull->from].space, cert->digest, &position,
                        1 + draw(lab, 9000), &lab->value),
         "the image");
    msy_store_abort(txn);
    meshsync_bytes rows = msy_buf_bytes(&lab->value);
    if (draw(lab, 1000) < pull->faults_percent && rows.len > 3) { /* Lose the first row. */
        struct msy_cursor cursor;
        struct msy_image_row row;
        msy_cursor_init(&cursor, rows);
        must(lab, msy_image_row_read(&cursor, &row), "a row");
        rows = row.type < MSY_IMAGE_EXTRA ? msy_bytes(cursor.at, msy_cursor_left(&cursor)) : rows;
        rows_altered = true;
    }
    const struct msy_image_batch batch = {msy_identity_public(lab->replicas[pull->from].identity),
                                          cert->bytes,
                                          msy_bytes(staging.position, staging.position_len), rows};
    msy_buf_reset(&lab->ours);
    must(lab, msy_image_batch_write(&batch, &lab->ours), "a batch");
    return receive(lab, pull->to, MSY_REPLICA_IMAGE, msy_buf_bytes(&lab->ours))->staged;
}

static void pull_image(struct pull *pull, const struct msy_cert *cert)
{
    enum msy_staged_result result = MSY_STAGED_MORE;
    for (bool first = true; result == MSY_STAGED_MORE && !pull_breaks(pull); first = false) {
        result = pull_rows(pull, cert, first);
    }
    lab_note(pull->lab, "%u stages an image of %u: %d", pull->to, pull->from, (int)result);
    if (result != MSY_STAGED_MORE && result != MSY_STAGED_COMPLETE && result != MSY_STAGED_HELD) {
        compaction_reached.rejected += 1;
        if (!rows_altered) {
            lab_fail(pull->lab, "an honest image was answered with %d", (int)result);
        }
    }
}

/* Offers each snapshot of the sender. `has_gap` is true if the sender could not send changes.
 * Returns true if the receiver still needs one of them. */
static bool pull_snapshots(struct pull *pull, bool has_gap)
{
    struct lab *lab = pull->lab;
    struct msy_buf held;
    struct msy_cursor cursor;
    struct msy_cert cert;
    bool needs = false;
    compaction_reached.joins += certificates_of(lab, pull->from, &held) > 1 ? 1 : 0;
    msy_cursor_init(&cursor, msy_buf_bytes(&held));
    while (!pull_breaks(pull) && msy_cert_read(&cursor, &cert) == MESHSYNC_OK) {
        const enum msy_offer_result offer =
            receive(lab, pull->to, MSY_REPLICA_OFFER, cert.bytes)->offer;
        lab_note(lab, "%u answers an offer of %u with %d", pull->to, pull->from, (int)offer);
        if (offer == MSY_OFFER_REFUSED) {
            lab_fail(lab, "replica %u refuses a snapshot that %u holds", pull->to, pull->from);
        }
        if (offer == MSY_OFFER_NEEDS_IMAGE || (offer == MSY_OFFER_NEEDS_CHANGES && has_gap)) {
            pull_image(pull, &cert);
        }
        compaction_reached.adopted += offer == MSY_OFFER_ADOPTING ? 1 : 0;
        needs = needs || (offer != MSY_OFFER_HELD && offer != MSY_OFFER_SKIPPED);
    }
    msy_buf_fini(&held);
    return needs;
}

bool compaction_pull(struct lab *lab, uint32_t to, uint32_t from, uint32_t faults_percent)
{
    struct pull pull = {lab, to, from, faults_percent, false};
    const uint32_t had = model_set_count(&lab->replicas[to].accepted);
    bool gained = false;
    lab_note(lab, "%u pulls from %u", to, from);
    for (uint32_t round = 0; !pull.broken; round++) {
        const bool has_gap = !pull_changes(&pull);
        const bool needs = pull_snapshots(&pull, has_gap);
        compaction_work(lab, to, pull_breaks(&pull) ? draw(lab, 6) : UINT32_MAX);
        if (!has_gap && !needs) {
            break;
        }
        if (round == COMPACTION_MEETINGS_MAX) {
            lab_fail(lab, "replica %u never catches up with %u", to, from);
        }
        gained = true;
        lab->now_ms += round > 2 ? 1000 : 0; /* An unfinished compaction delays adopting. */
        if (round > COMPACTION_MEETINGS_MAX / 2) {
            /* A tick restarts a download that is stuck. */
            const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
            lab_step(lab, &lab->replicas[to], &tick, 1, NULL, NULL);
        }
    }
    return gained || model_set_count(&lab->replicas[to].accepted) > had;
}

bool compaction_heal(struct lab *lab)
{
    uint32_t line[LAB_REPLICAS_MAX] = {0};
    for (uint32_t i = 0; i < lab->count; i++) {
        const uint32_t place = draw(lab, i + 1);
        line[i] = line[place];
        line[place] = i;
    }
    for (uint32_t round = 0; round < COMPACTION_MEETINGS_MAX; round++) {
        bool moved = false;
        for (uint32_t i = 1; i < lab->count; i++) {
            moved = compaction_pull(lab, line[i], line[i - 1], 0) || moved;
        }
        for (uint32_t i = lab->count - 1; i > 0; i--) {
            moved = compaction_pull(lab, line[i - 1], line[i], 0) || moved;
        }
        if (!moved && round > 0) {
            return true;
        }
    }
    return false;
}

/* ---- Writing ---- */

/* Long values make trimming pay, and are read from the log. */
enum { KEYS = 10, FIELDS = 4, LONG_BYTES = MSY_LEAF_INLINE_BYTES_MAX + 20 };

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

void compaction_commit(struct lab *lab, uint32_t at, bool deletes)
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

void compaction_erase(struct lab *lab, uint32_t at)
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
    compaction_reached.erasures += 1;
}

bool compaction_finish_erasures(struct lab *lab, uint32_t at)
{
    for (uint32_t i = 0;; i++) {
        compaction_work(lab, at, UINT32_MAX);
        const struct msy_replica_event event = {
            .type = MSY_REPLICA_ERASURE, .space = lab->replicas[at].space, .id = 80};
        const struct msy_replica_effect *effect = answer_to(lab, at, &event);
        if (effect->space == 0) {
            return effect->pending == 0;
        }
        assert_true(i < COMPACTION_ROUNDS_MAX);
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

const char *compaction_check_redaction(struct lab *lab, uint32_t at, bool done, uint8_t *erased)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_record record;
    struct msy_change change;
    const char *wrong = NULL;
    msy_change_init(&change, &lab->alloc);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const uint32_t index = (uint32_t)model_find_hash(&lab->model, record.hash);
        must(lab, msy_change_parse(&change, record.change, NULL), "a change");
        for (uint32_t i = 0; i < change.ops_count; i++) {
            const enum msy_op_form form = change.ops[i].form;
            if (form == MSY_OP_REDACTED && !is_erased(lab, at, index, i)) {
                wrong = "a value is redacted that nobody erased";
            } else if (form == MSY_OP_INTACT && done && is_erased(lab, at, index, i)) {
                wrong = "an erased value is still in the log";
            }
        }
    }
    for (uint32_t index = 0; erased != NULL && index < lab->model.count; index++) {
        const struct model_change *known = &lab->model.changes[index];
        for (uint32_t i = 0; i < known->parsed.ops_count; i++) {
            erased[known->ops_first + i] = is_erased(lab, at, index, i) ? 1 : 0;
        }
    }
    msy_change_fini(&change);
    msy_store_abort(txn);
    return wrong;
}

/* ---- What must hold ---- */

/* Lists the counter ops of a replica's changes, to explain a wrong sum. */
static void note_counters(struct lab *lab, uint32_t at)
{
    const struct lab_replica *replica = &lab->replicas[at];
    for (uint32_t i = 0; i < lab->model.count; i++) {
        const struct msy_change *change = &lab->model.changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count && model_set_has(&replica->accepted, i); k++) {
            const struct msy_op *op = &change->ops[k];
            if (op->kind == MSY_OP_ADD || op->kind == MSY_OP_RESET) {
                lab_note(lab, "change %u%s: %s %c, payload %02x...", i,
                         model_set_has(&replica->holes, i) ? " (excluded)" : "",
                         op->kind == MSY_OP_ADD ? "add to" : "reset of", op->path.data[0],
                         op->payload.data[0]);
            }
        }
    }
}

bool compaction_state_is_right(struct lab *lab, uint32_t at)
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
        note_counters(lab, at);
    }
    return right;
}

bool compaction_verifies(struct lab *lab, uint32_t at)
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

/* True if an unsealed change keeps the watermark from a sealed one. That happens if an
 * administrator answers a checkpoint before it receives the last sealed change, and ends with
 * the next snapshot. */
static bool watermark_waits(struct lab *lab, uint32_t at, const struct model_set *sealed)
{
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    struct msy_watermark watermark;
    struct msy_record record;
    bool unsealed = false;
    bool waits = false;
    must(lab, msy_watermark_read(txn, lab->replicas[at].space, &watermark), "the watermark");
    for (uint64_t lsn = watermark.lsn; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK;
         lsn++) {
        const bool is = model_set_has(sealed, (uint32_t)model_find_hash(&lab->model, record.hash));
        waits = waits || (is && unsealed);
        unsealed = unsealed || !is;
    }
    msy_store_abort(txn);
    return waits;
}

/* True if the watermark has not passed a write to an ancestor of the leaf at `key`. The leaf then
 * stays, since its history leads to the values that this write superseded. */
static bool ancestor_is_ahead(struct lab *lab, struct msy_store_txn *txn, meshsync_bytes key)
{
    struct msy_watermark watermark;
    struct msy_leaf leaf;
    bool ahead = false;
    must(lab, msy_watermark_read(txn, msy_get_be32(key.data), &watermark), "the watermark");
    msy_leaf_init(&leaf, &lab->alloc);
    while (!ahead && --key.len > MSY_STATE_PREFIX_BYTES) {
        meshsync_bytes value;
        if (msy_store_get(txn, MSY_TABLE_STATE, key, &value) == MESHSYNC_OK) {
            msy_leaf_reset(&leaf);
            must(lab, msy_leaf_read(&leaf, key, value), "an ancestor");
            ahead = leaf.last_lsn >= watermark.lsn;
        }
    }
    msy_leaf_fini(&leaf);
    return ahead;
}

/* Returns NULL if a replica stores only one image and the changes that it needs. */
static const char *residue_of(struct lab *lab, uint32_t at)
{
    static struct msy_pinned pinned;
    struct model_set sealed;
    struct msy_record record;
    struct msy_leaf leaf;
    const uint32_t space = lab->replicas[at].space;
    const char *wrong = compaction_sealed(lab, at, &sealed) > 1 ? "two snapshots remain" : NULL;
    const bool waits = watermark_waits(lab, at, &sealed);
    struct msy_store_txn *txn = begin(lab, at, MSY_TXN_READ);
    for (uint64_t lsn = 1;
         wrong == NULL && msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const uint32_t index = (uint32_t)model_find_hash(&lab->model, record.hash);
        const struct msy_change_header *header = &lab->model.changes[index].parsed.header;
        struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        must(lab, msy_pins_union(txn, space, &tip, &pinned), "the pins");
        if (record.space != space) {
            wrong = "a replaced copy remains";
        } else if (!pinned.present && model_set_has(&sealed, index)) {
            wrong = waits ? NULL : "a sealed change remains that no image needs";
        } else if (!pinned.present && msy_change_has_data(record.change)) {
            wrong = "a change with data remains unsealed";
        }
        const struct msy_op *op = &lab->model.changes[index].parsed.ops[0];
        lab_note(lab, "replica %u keeps change %u at LSN %" PRIu64 ", flags %u: kind %u at %s", at,
                 index, lsn, record.flags, op->kind, (const char *)op->path.data);
    }
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    msy_leaf_init(&leaf, &lab->alloc);
    while (wrong == NULL && msy_store_each(&row)) {
        msy_leaf_reset(&leaf);
        row.status = msy_leaf_read(&leaf, row.key, row.value);
        /* An empty leaf starts the history of its path, so it stays with its last writer. */
        if (row.status == MESHSYNC_OK && leaf.entries_count == 0 && !leaf.has_counter &&
            !(waits && ancestor_is_ahead(lab, txn, row.key))) {
            row.status = msy_history_record(txn, leaf.last_lsn, &record);
        }
    }
    msy_leaf_fini(&leaf);
    msy_store_abort(txn);
    return wrong == NULL && row.status != MESHSYNC_OK ? "an empty leaf remains" : wrong;
}

/* Named signers merge concurrent snapshots after a delay, which differs from one to the next. */
static bool let_signers_merge(struct lab *lab)
{
    enum { MERGE_DELAY_MS_MAX = 9000 };
    const struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    struct model_set sealed;
    bool healed = true;
    for (uint32_t i = 0; i < lab->count && healed && compaction_sealed(lab, i, &sealed) > 1; i++) {
        lab->now_ms += MERGE_DELAY_MS_MAX;
        lab_step(lab, &lab->replicas[i], &tick, 1, NULL, NULL);
        compaction_work(lab, i, UINT32_MAX);
        healed = compaction_heal(lab);
    }
    return healed;
}

static bool let_founder_sign(struct lab *lab)
{
    bool healed = true;
    for (uint32_t round = 0; round < 2 && healed; round++) { /* Ask, then sign. */
        compaction_run_all(lab, 0);
        compaction_work(lab, 0, UINT32_MAX);
        healed = compaction_heal(lab) && let_signers_merge(lab);
    }
    return healed;
}

/* True if a revoked device holds several snapshots. It cannot request a merge, and the signers may
 * have skipped one of them. */
static bool outsider_awaits_merge(struct lab *lab)
{
    bool awaits = false;
    for (uint32_t i = 0; i < lab->count && !awaits; i++) {
        struct model_set sealed;
        struct msy_perms *perms = NULL;
        const bool several = compaction_sealed(lab, i, &sealed) > 1;
        struct msy_store_txn *txn = begin(lab, i, MSY_TXN_READ);
        must(lab, msy_perms_new(&lab->alloc, txn, lab->replicas[i].space, NULL, NULL, &perms),
             "the permissions");
        awaits =
            several && !msy_perms_now(perms, msy_identity_public(lab->base[i].identity)).member;
        msy_perms_free(perms);
        msy_store_abort(txn);
    }
    return awaits;
}

const char *compaction_check_residue(struct lab *lab)
{
    enum { SIGN_RETRY_MS = 5000 }; /* A signer pauses this long after a failed attempt. */
    lab->now_ms += SIGN_RETRY_MS;
    bool healed = let_founder_sign(lab);
    if (healed && outsider_awaits_merge(lab)) { /* The next snapshot must replace them all. */
        compaction_commit(lab, 0, false);
        healed = let_founder_sign(lab);
    }
    const char *wrong = healed ? NULL : "the replicas never stop syncing";
    for (uint32_t i = 0; i < lab->count && wrong == NULL; i++) {
        compaction_work(lab, i, UINT32_MAX);
        compaction_run_all(lab, i);
        compaction_work(lab, i, UINT32_MAX);
        wrong = residue_of(lab, i);
    }
    return wrong;
}
