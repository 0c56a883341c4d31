/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Visits one change of a cut: queues its kill references, works out which of its ops are live, and
 * writes its row if the image needs it. The change is read in place, a few ops at a time, because
 * parsing a large one at once would delay commits.
 */
#include "base/dynamic_array.h"
#include "replica/image_job.h"
#include "secure/crypto.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

/* The work of one call, in refs, ops and kill references. */
enum { VISIT_ITEMS = 128 };
/* The data of a queued kill reference is the hash of its path, with the op's index in these bits.
 * The hash is keyed, so an author cannot choose paths that collide. */
#define VISIT_INDEX_MASK UINT64_C(0xffff)
/* Distinguishes the path hashes of RESET ops, which only a range list supersedes. */
#define VISIT_RESET_PATH (UINT64_C(1) << 63)
/* In job->refs, in place of an LSN. */
#define VISIT_REF_GONE UINT64_C(0)
#define VISIT_REF_OUTSIDE UINT64_MAX

meshsync_status msy_image_put_change(struct msy_image_job *job,
                                     const struct msy_image_change *change)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    msy_buf_reset(&job->value);
    const meshsync_status status = msy_image_change_value(change, &job->value);
    return status == MESHSYNC_OK
               ? msy_pins_put(&job->pins, msy_image_change_key(key, MSY_IMAGE_CHANGE, &change->tip),
                              msy_buf_bytes(&job->value))
               : status;
}

/* ---- Walking back along an actor's changes ---- */

static meshsync_status visit_on_branch(struct msy_image_job *job, const struct msy_tip *tip,
                                       bool *on_branch)
{
    const struct msy_image_actor *actor = NULL;
    const meshsync_status status =
        job->now.forks ? msy_image_actor(job, &tip->actor, &actor) : MESHSYNC_OK;
    *on_branch = actor != NULL && tip->seq > actor->epoch.last.seq;
    return status;
}

meshsync_status msy_image_follow(struct msy_image_job *job, const struct msy_tip *tip)
{
    const struct msy_pins *pins = &job->pins;
    bool covered = false;
    bool on_branch = false;
    uint64_t lsn = 0;
    meshsync_status status = msy_image_in_base(job, tip, &covered);
    status = status == MESHSYNC_OK ? visit_on_branch(job, tip, &on_branch) : status;
    if (status != MESHSYNC_OK || (covered && !on_branch)) {
        return status;
    }
    status = msy_history_find(pins->txn, pins->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN && !on_branch) {
        uint64_t seq = tip->seq;
        status = msy_image_use_marks(job);
        if (status == MESHSYNC_OK) {
            status = msy_history_stored_until(pins->txn, pins->space, &tip->actor, &seq, &lsn);
        }
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END         ? MESHSYNC_OK
               : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN
                                                : status;
    }
    /* An install can leave a change before its predecessor. A base then lists both. */
    return job->now.visit.lsn != 0 && lsn >= job->now.visit.lsn
               ? MESHSYNC_OK
               : msy_image_queue_push(&job->queue, msy_image_order(lsn), 0);
}

/* A stub has no row. It lacks the hash of its predecessor, which is found by its seq. */
static meshsync_status visit_stub(struct msy_image_job *job, const struct msy_record *record)
{
    struct msy_tip tip;
    bool covered = false;
    bool on_branch = false;
    uint64_t lsn = 0;
    msy_record_stub_tip(record, &tip);
    meshsync_status status = msy_image_in_base(job, &tip, &covered);
    status = status == MESHSYNC_OK ? visit_on_branch(job, &tip, &on_branch) : status;
    if (status != MESHSYNC_OK || on_branch || covered) {
        return on_branch ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = msy_image_use_marks(job);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_image_find_ancestor(job, &tip, tip.seq - 1, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_image_follow(job, &(struct msy_tip){.actor = tip.actor, .seq = tip.seq - 1});
    }
    return status == MESHSYNC_OK ? msy_image_queue_push(&job->queue, msy_image_order(lsn), 0)
                                 : status;
}

/* Checks that the cut has the causes of the visited change, and queues its predecessor. */
static meshsync_status visit_causes(struct msy_image_job *job)
{
    const struct msy_change_header *header = &job->header;
    struct msy_tip before = {.actor = header->actor, .seq = header->seq - 1};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        bool inside = false;
        status = msy_image_in_cut(job, &header->heads[i], &inside);
        status = status == MESHSYNC_OK && !inside ? MESHSYNC_E_PROTOCOL : status;
    }
    memcpy(before.hash, header->prev, sizeof before.hash);
    return status == MESHSYNC_OK && before.seq > 0 ? msy_image_follow(job, &before) : status;
}

/* ---- Live ops ---- */

static void visit_kill_op(struct msy_image_job *job, uint32_t index)
{
    if (index / 8 < job->live_len) {
        job->live[index / 8] &= (uint8_t) ~(1U << index % 8);
    }
}

/* Applies a kill reference to the visited change, if it names an op at the right path. */
static void visit_apply_kill(struct msy_image_job *job, uint64_t kill, uint32_t ops_count)
{
    const uint32_t index = (uint32_t)(kill & VISIT_INDEX_MASK);
    if (index < ops_count && job->paths[index] == (kill | VISIT_INDEX_MASK)) {
        visit_kill_op(job, index);
    }
}

/* Keeps only the ops that `live` lists. */
static void visit_intersect(struct msy_image_job *job, meshsync_bytes live)
{
    struct msy_image_visit *visit = &job->now.visit;
    job->live_len = !visit->covered || live.len < job->live_len ? live.len : job->live_len;
    for (size_t i = 0; i < job->live_len; i++) {
        job->live[i] = visit->covered ? job->live[i] & live.data[i] : live.data[i];
    }
    visit->covered = true;
}

/* Joins what the bases say about the visited change. */
static meshsync_status visit_join(struct msy_image_job *job)
{
    struct msy_image_visit *visit = &job->now.visit;
    bool any = false;
    meshsync_status status = msy_image_in_base(job, &visit->tip, &any);
    for (uint32_t i = 0; i < job->now.bases_count && any && status == MESHSYNC_OK; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        struct msy_image_change row;
        bool covers = true;
        status = msy_pins_get_change(&base, &visit->tip, &row);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = msy_pins_covers(&base, &visit->tip, &covers);
        }
        if (status == MESHSYNC_OK && covers) {
            visit_intersect(job, row.live);
            visit->flags |= row.flags & (MSY_IMAGE_PERMANENT | MSY_IMAGE_UNDONE);
            visit->sealed = visit->sealed || (row.flags & MSY_IMAGE_EXCLUDED) == 0;
            visit->settled = visit->settled || (row.flags & MSY_IMAGE_WHOLE) == 0;
        }
    }
    return status;
}

/* ---- Reading the body ---- */

static meshsync_status visit_corrupt(const struct msy_image_job *job)
{
    return msy_store_suspect(job->pins.txn, job->now.visit.lsn, MESHSYNC_E_STORE_CORRUPT);
}

/* Reads the body up to its refs. After an erasure has rewritten the change, it is read again, which
 * only repeats kill references. */
static meshsync_status visit_open_body(struct msy_image_job *job, const struct msy_record *record)
{
    struct msy_image_visit *visit = &job->now.visit;
    struct msy_cursor cursor;
    meshsync_bytes part;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    if (msy_change_parse_header(record->change, &job->header, &part, &signature, &body) !=
            MESHSYNC_OK ||
        !msy_change_collections(body, &cursor, &count)) {
        return visit_corrupt(job);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!msy_mp_str(&cursor, &part)) {
            return visit_corrupt(job);
        }
        const uint64_t hash = msy_hash_short(job->hash_key, part);
        job->collections[i] = (struct msy_image_collection){
            .at = (uint32_t)(cursor.at - part.len - record->change.data),
            .len = (uint32_t)part.len,
            .hash = hash << 1 | hash >> 63};
    }
    visit->collections_count = count;
    if (!msy_mp_array(&cursor, &visit->refs_count) || visit->refs_count > MSY_CHANGE_REFS_MAX) {
        return visit_corrupt(job);
    }
    visit->stage = MSY_IMAGE_REFS;
    visit->trimmed = !msy_record_full(record);
    visit->record_bytes = record->change.len;
    visit->at = (size_t)(cursor.at - record->change.data);
    visit->next = 0;
    visit->in_op = false;
    return msy_array_grow(job->alloc, &job->refs, &job->refs_cap, visit->refs_count,
                          sizeof *job->refs)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status visit_read_ref(struct msy_image_job *job, struct msy_cursor *cursor)
{
    struct msy_image_visit *visit = &job->now.visit;
    uint64_t *lsn = &job->refs[visit->next++];
    struct msy_tip tip = {.seq = 0};
    uint32_t parts = 0;
    uint64_t prefix = 0;
    bool inside = false;
    if (!msy_mp_array(cursor, &parts) ||
        !msy_mp_bin_copy(cursor, tip.actor.id, sizeof tip.actor.id) ||
        !msy_mp_uint(cursor, &tip.seq) || !msy_mp_uint(cursor, &prefix)) {
        return visit_corrupt(job);
    }
    if (visit->settled) {
        return MESHSYNC_OK;
    }
    msy_put_be64(tip.hash, prefix);
    meshsync_status status = msy_image_in_cut(job, &tip, &inside);
    *lsn = VISIT_REF_OUTSIDE;
    if (inside) {
        status =
            msy_history_find(job->pins.txn, job->pins.space, &tip.actor, tip.seq, tip.hash, lsn);
    }
    if (inside && (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN)) {
        *lsn = VISIT_REF_GONE;
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status visit_open_ops(struct msy_image_job *job, struct msy_cursor *cursor)
{
    struct msy_image_visit *visit = &job->now.visit;
    if (!msy_mp_array(cursor, &visit->ops_count) || visit->ops_count > MSY_CHANGE_OPS_MAX) {
        return visit_corrupt(job);
    }
    if (!visit->covered) {
        job->live_len = (visit->ops_count + 7) / 8;
        memset(job->live, 0xff, job->live_len);
        for (uint32_t i = visit->ops_count; i % 8 != 0; i++) {
            visit_kill_op(job, i);
        }
    }
    visit->stage = MSY_IMAGE_OPS;
    visit->next = 0;
    return msy_array_grow(job->alloc, &job->paths, &job->paths_cap, visit->ops_count,
                          sizeof *job->paths)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

/* Notes what an op that no base accounts for means for its change and for earlier changes. */
static meshsync_status visit_new_op(struct msy_image_job *job, const struct msy_image_op *op,
                                    uint64_t kind, bool *wrote)
{
    struct msy_image_visit *visit = &job->now.visit;
    visit->applies =
        (visit->flags & MSY_IMAGE_EXCLUDED) == 0 || msy_control_is_exempt(op->collection, op->path);
    if (msy_image_op_is_permanent(op->collection, op->path, op->payload)) {
        const bool erasure = op->collection.len == 0 && msy_control_is(op->path, "erased");
        visit->flags |= MSY_IMAGE_PERMANENT | (erasure ? MSY_IMAGE_WHOLE : 0U);
    }
    *wrote = kind == MSY_OP_CLEAR && visit->applies && !visit->sealed;
    job->now.reinstated = job->now.reinstated || (*wrote && visit->covered);
    return *wrote ? msy_image_add_clear(job, op) : MESHSYNC_OK;
}

static meshsync_status visit_counter_op(struct msy_image_job *job, const struct msy_image_op *op,
                                        uint32_t kind, bool *wrote)
{
    struct msy_image_visit *visit = &job->now.visit;
    bool live = true;
    meshsync_status status = visit->settled ? MESHSYNC_OK : visit_new_op(job, op, kind, wrote);
    if (kind == MSY_OP_RESET) {
        job->paths[visit->next] = visit->path ^ VISIT_RESET_PATH;
        visit->path ^= msy_ranges_listed(kind, op->payload) ? VISIT_RESET_PATH : 0;
        return status == MESHSYNC_OK && msy_rewind_is_undo(kind, visit->kills_left, op->payload)
                   ? msy_image_add_old_undo(job)
                   : status;
    }
    *wrote = true;
    status = status == MESHSYNC_OK ? msy_image_add_increment(job, op, &live) : status;
    if (!live) {
        visit_kill_op(job, visit->next);
    }
    return status;
}

/* Reads an op up to its kill references. Sets *wrote if the cursor may have become invalid. */
static meshsync_status visit_open_op(struct msy_image_job *job, const uint8_t *change,
                                     struct msy_cursor *cursor, bool *wrote)
{
    struct msy_image_visit *visit = &job->now.visit;
    struct msy_image_op op;
    uint32_t parts = 0;
    uint64_t number = 0;
    uint64_t kind = 0;
    bool cleared = false;
    job->paths[visit->next] = 0;
    if (msy_change_at_dropped(cursor)) {
        visit_kill_op(job, visit->next++);
        return msy_mp_uint(cursor, &number) ? MESHSYNC_OK : visit_corrupt(job);
    }
    if (!msy_mp_array(cursor, &parts) || !msy_mp_uint(cursor, &number) ||
        number >= visit->collections_count || !msy_mp_uint(cursor, &kind) ||
        !msy_mp_bin(cursor, &op.path) || !msy_mp_raw(cursor, &op.payload) ||
        !msy_mp_array(cursor, &visit->kills_left)) {
        return visit_corrupt(job);
    }
    op.collection = msy_bytes(change + job->collections[number].at, job->collections[number].len);
    op.collection_hash = job->collections[number].hash;
    visit->in_op = true;
    visit->salted = parts > MSY_OP_ELEMENTS;
    visit->erases = kind == MSY_OP_ERASE;
    visit->path = msy_image_path_hash(job, &op, op.path.len) | VISIT_INDEX_MASK;
    meshsync_status status = MESHSYNC_OK;
    switch (kind) {
    case MSY_OP_CLEAR: visit_kill_op(job, visit->next); break;
    case MSY_OP_ADD:
    case MSY_OP_RESET: return visit_counter_op(job, &op, (uint32_t)kind, wrote);
    default: /* An erase op is not live either, unless its salts show it to be a redacted value. */
        job->paths[visit->next] = visit->path;
        if (job->now.clears && (!visit->erases || visit->salted) &&
            msy_image_live(msy_bytes(job->live, job->live_len), visit->next)) {
            status = msy_image_cleared(job, &op, &cleared);
        }
        if (cleared) {
            visit_kill_op(job, visit->next);
        }
    }
    return status == MESHSYNC_OK && !visit->settled ? visit_new_op(job, &op, kind, wrote) : status;
}

static meshsync_status visit_read_kill(struct msy_image_job *job, struct msy_cursor *cursor)
{
    struct msy_image_visit *visit = &job->now.visit;
    uint64_t ref = 0;
    uint64_t index = 0;
    if (visit->kills_left < 2 || !msy_mp_uint(cursor, &ref) || !msy_mp_uint(cursor, &index) ||
        ref > visit->refs_count || index > VISIT_INDEX_MASK) {
        return visit_corrupt(job);
    }
    visit->kills_left -= 2;
    if (visit->settled) {
        return MESHSYNC_OK;
    }
    const uint64_t kill = (visit->path & ~VISIT_INDEX_MASK) | index;
    const uint64_t lsn = ref == 0 ? visit->lsn : job->refs[ref - 1];
    if (lsn == VISIT_REF_OUTSIDE) {
        visit->flags |= MSY_IMAGE_WHOLE;
    } else if (visit->applies && lsn == visit->lsn) {
        visit_apply_kill(job, kill, visit->next);
    } else if (visit->applies && lsn != VISIT_REF_GONE) {
        const uint64_t round = lsn > visit->lsn ? MSY_IMAGE_SECOND_ROUND : 0;
        return msy_image_queue_push(&job->queue, round | msy_image_order(lsn) | MSY_IMAGE_KILL,
                                    kill);
    }
    return MESHSYNC_OK;
}

static meshsync_status visit_close_op(struct msy_image_job *job, struct msy_cursor *cursor)
{
    struct msy_image_visit *visit = &job->now.visit;
    meshsync_bytes salts = {NULL, 0};
    if (visit->salted && !msy_mp_bin(cursor, &salts)) {
        return visit_corrupt(job);
    }
    if (visit->erases && salts.len != MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES) {
        visit_kill_op(job, visit->next);
    }
    visit->in_op = false;
    visit->next += 1;
    return MESHSYNC_OK;
}

/* Continues reading the refs and ops of the visited change. */
static meshsync_status visit_read(struct msy_image_job *job, const struct msy_record *record)
{
    struct msy_image_visit *visit = &job->now.visit;
    const uint8_t *change = record->change.data;
    struct msy_cursor cursor;
    bool wrote = false;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, msy_bytes(change + visit->at, record->change.len - visit->at));
    for (uint32_t i = 0; i < VISIT_ITEMS && status == MESHSYNC_OK && !wrote; i++) {
        if (visit->stage == MSY_IMAGE_REFS) {
            status = visit->next < visit->refs_count ? visit_read_ref(job, &cursor)
                                                     : visit_open_ops(job, &cursor);
        } else if (visit->in_op) {
            status = visit->kills_left > 0 ? visit_read_kill(job, &cursor)
                                           : visit_close_op(job, &cursor);
        } else if (visit->next < visit->ops_count) {
            status = visit_open_op(job, change, &cursor, &wrote);
        } else {
            visit->stage = MSY_IMAGE_KILLED;
            break;
        }
    }
    visit->at = (size_t)(cursor.at - change);
    return status;
}

/* ---- The stages of a visit ---- */

/* Starts from what the first round made of the change. Returns E_END if that has no row. */
static meshsync_status visit_begin_again(struct msy_image_job *job)
{
    struct msy_image_visit *visit = &job->now.visit;
    struct msy_image_change row;
    const meshsync_status status = msy_pins_get_change(&job->pins, &visit->tip, &row);
    visit_intersect(job, row.live);
    visit->flags = row.flags;
    visit->settled = true;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

static meshsync_status visit_begin_first(struct msy_image_job *job)
{
    struct msy_image_visit *visit = &job->now.visit;
    bool excluded = false;
    meshsync_status status = visit_join(job);
    if (status == MESHSYNC_OK) {
        status = msy_pins_cert_excludes(job->pins.txn, job->pins.space, &job->cert, &visit->tip,
                                        &excluded);
    }
    visit->flags |= (excluded ? MSY_IMAGE_EXCLUDED : 0U) |
                    (excluded || visit->on_branch ? MSY_IMAGE_WHOLE : 0U);
    if (status == MESHSYNC_OK && visit->partial && !visit->settled) {
        status = msy_image_use_marks(job);
    }
    return status == MESHSYNC_OK && (!visit->covered || visit->on_branch) ? visit_causes(job)
                                                                          : status;
}

/* Starts the visit of the change at visit->lsn. Leaves the stage idle if the change gets no row. */
static meshsync_status visit_begin(struct msy_image_job *job)
{
    struct msy_image_visit *visit = &job->now.visit;
    const bool again = visit->order >= MSY_IMAGE_SECOND_ROUND;
    struct msy_record record;
    meshsync_bytes header;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    meshsync_status status =
        msy_history_record_slice(job->pins.txn, visit->lsn, &visit->check, &record);
    visit->stage = status == MESHSYNC_E_BUSY ? MSY_IMAGE_CHECKSUM : MSY_IMAGE_IDLE;
    if (status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
    }
    if (msy_record_is_stub(&record)) {
        return again ? MESHSYNC_OK : visit_stub(job, &record);
    }
    if (msy_change_parse_header(record.change, &job->header, &header, &signature, &body) !=
        MESHSYNC_OK) {
        return visit_corrupt(job);
    }
    visit->tip.actor = job->header.actor;
    visit->tip.seq = job->header.seq;
    memcpy(visit->tip.hash, record.hash, sizeof visit->tip.hash);
    visit->partial = msy_record_lacks_ops(&record);
    visit->trimmed = !msy_record_full(&record);
    job->live_len = 0;
    status = visit_on_branch(job, &visit->tip, &visit->on_branch);
    if (status == MESHSYNC_OK) {
        status = again ? visit_begin_again(job) : visit_begin_first(job);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (visit->settled &&
        (job->live_len == 0 || (!visit->killed && !job->now.clears && !job->now.folds_base))) {
        visit->stage = MSY_IMAGE_KILLED;
        return MESHSYNC_OK;
    }
    status = visit_open_body(job, &record);
    return status == MESHSYNC_OK ? visit_read(job, &record) : status;
}

/* Takes the next change from the queue. */
static meshsync_status visit_next(struct msy_image_job *job)
{
    uint64_t order = 0;
    meshsync_status status = msy_image_queue_peek(&job->queue, &order);
    if (status != MESHSYNC_OK || order == MSY_IMAGE_QUEUE_EMPTY) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    const uint64_t first = order & ~(uint64_t)MSY_IMAGE_KILL;
    if (first == job->now.visit.order || (order != first && order < MSY_IMAGE_SECOND_ROUND)) {
        (void)msy_image_queue_pop(&job->queue); /* Its target has no row. */
        return MESHSYNC_OK;
    }
    while (status == MESHSYNC_OK && order == first) {
        (void)msy_image_queue_pop(&job->queue);
        status = msy_image_queue_peek(&job->queue, &order);
    }
    job->now.visit =
        (struct msy_image_visit){.order = first,
                                 .lsn = MSY_IMAGE_LSN_MAX - (first >> 1 & MSY_IMAGE_LSN_MAX),
                                 .killed = order == (first | MSY_IMAGE_KILL)};
    return status == MESHSYNC_OK ? visit_begin(job) : status;
}

static meshsync_status visit_continue(struct msy_image_job *job)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_raw(job->pins.txn, job->now.visit.lsn, &record);
    if (status == MESHSYNC_OK && record.change.len != job->now.visit.record_bytes) {
        status = msy_record_lacks_ops(&record) == job->now.visit.partial
                     ? visit_open_body(job, &record)
                     : MESHSYNC_E_FORGOTTEN;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
    }
    return visit_read(job, &record);
}

/* Applies the dead marks of the visited change. A redacted op is marked too, although it is live at
 * a cut that lacks the erasure. */
static meshsync_status visit_marks(struct msy_image_job *job)
{
    const struct msy_image_visit *visit = &job->now.visit;
    const bool doubtful = visit->trimmed && job->now.erasure_outside;
    uint8_t bits[MSY_DEAD_PART_BYTES] = {0};
    meshsync_status status = MESHSYNC_OK;
    if (doubtful && visit->lsn >= job->now.marks_end) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0; i < job->live_len && status == MESHSYNC_OK; i++) {
        if (i % sizeof bits == 0) {
            status = msy_history_dead_part(job->pins.txn, job->pins.space, visit->lsn,
                                           (uint32_t)(i / sizeof bits), bits);
        }
        if (doubtful && (job->live[i] & bits[i % sizeof bits]) != 0) {
            return MESHSYNC_E_FORGOTTEN;
        }
        job->live[i] &= (uint8_t)~bits[i % sizeof bits];
    }
    return status;
}

static meshsync_status visit_finish(struct msy_image_job *job)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_visit *visit = &job->now.visit;
    const meshsync_status status = job->now.marks_end > 0 ? visit_marks(job) : MESHSYNC_OK;
    visit->stage = MSY_IMAGE_IDLE;
    while (job->live_len > 0 && job->live[job->live_len - 1] == 0) {
        job->live_len -= 1;
    }
    if (status != MESHSYNC_OK || (visit->partial && (visit->flags & MSY_IMAGE_WHOLE) != 0)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    if (job->live_len > 0 || visit->flags != 0) {
        const struct msy_image_change row = {visit->tip, visit->flags,
                                             msy_bytes(job->live, job->live_len)};
        return msy_image_put_change(job, &row);
    }
    return visit->order >= MSY_IMAGE_SECOND_ROUND
               ? msy_pins_del(&job->pins, msy_image_change_key(key, MSY_IMAGE_CHANGE, &visit->tip))
               : MESHSYNC_OK;
}

/* Applies the queued kill references to the visited change, then finishes the visit. */
static meshsync_status visit_killed(struct msy_image_job *job)
{
    const struct msy_image_visit *visit = &job->now.visit;
    for (uint32_t i = 0; i < VISIT_ITEMS; i++) {
        uint64_t order = 0;
        const meshsync_status status = msy_image_queue_peek(&job->queue, &order);
        if (status != MESHSYNC_OK || order != (visit->order | MSY_IMAGE_KILL)) {
            return status == MESHSYNC_OK ? visit_finish(job) : status;
        }
        visit_apply_kill(job, msy_image_queue_pop(&job->queue), visit->ops_count);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_image_visit(struct msy_image_job *job)
{
    const struct msy_image_visit *visit = &job->now.visit;
    meshsync_status status = MESHSYNC_OK;
    if (visit->stage != MSY_IMAGE_KILLED) {
        status = visit->stage == MSY_IMAGE_IDLE       ? visit_next(job)
                 : visit->stage == MSY_IMAGE_CHECKSUM ? visit_begin(job)
                                                      : visit_continue(job);
    }
    return status == MESHSYNC_OK && visit->stage == MSY_IMAGE_KILLED ? visit_killed(job) : status;
}
