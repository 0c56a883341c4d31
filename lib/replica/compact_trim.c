/* SPDX-License-Identifier: Apache-2.0 */
/* Trims a change: rewrites its log record with some ops dropped or their values redacted. Also
 * updates the record's bitmap of superseded ops, and the leaves that refer to the record. */
#include "replica/compact_trim.h"

#include "replica/apply.h"
#include "wire/change_trim.h"

/* Trimming is measured in units of work. One unit is the cost of hashing and writing one op.
 * Reading TRIM_READ_SHARE ops, or rewriting TRIM_OP_BYTES bytes, also counts as one unit. */
enum { TRIM_READ_SHARE = 8, TRIM_OP_BYTES = 512 };

/* ---- Superseded ops and leaves ---- */

static meshsync_status trim_note(struct msy_replica *replica, uint32_t space, uint64_t lsn)
{
    const struct msy_change *change = &replica->change;
    meshsync_status status = msy_log_need(replica->txn, MSY_NEED_TRIMMED);
    if (status == MESHSYNC_OK && change->form == MSY_FORM_PARTIAL) {
        status =
            msy_history_raise_floor(replica->txn, space, &change->header.actor, change->header.seq);
    }
    for (uint32_t first = 0; first < change->ops_count && status == MESHSYNC_OK;
         first += MSY_DEAD_PART_OPS) {
        uint8_t bits[MSY_DEAD_PART_BYTES] = {0};
        for (uint32_t i = 0; i < MSY_DEAD_PART_OPS && first + i < change->ops_count; i++) {
            const uint32_t trimmed = change->ops[first + i].form != MSY_OP_INTACT ? 1 : 0;
            bits[i / 8] = (uint8_t)(bits[i / 8] | trimmed << (i % 8));
        }
        status = msy_watermark_mark_part(replica->txn, space, lsn, first / MSY_DEAD_PART_OPS, bits);
    }
    replica->compacted = true;
    return status;
}

/* Updates the payload offsets in the leaves. If `moves` is false, only reads the leaves, which lets
 * the caller detect damage before writing anything. */
static meshsync_status trim_leaves(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                   bool moves)
{
    const struct msy_change *change = &replica->change;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_ws_leaf *leaf = NULL;
        uint32_t collection = 0;
        if (op->payload.len <= MSY_LEAF_INLINE_BYTES_MAX) {
            continue;
        }
        status = msy_control_number(replica->txn, space, change->collections[op->collection],
                                    &collection);
        if (status == MESHSYNC_OK) {
            status = msy_writeset_leaf(&replica->set, space, collection, op->path, &leaf);
        }
        const int64_t at = status == MESHSYNC_OK && moves ? msy_leaf_find(&leaf->leaf, lsn, i) : -1;
        if (at >= 0) {
            leaf->leaf.entries[at].payload_at = (uint32_t)(op->payload.data - change->bytes.data);
            leaf->dirty = true;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_trim_move(struct msy_replica *replica, uint32_t space, uint64_t lsn)
{
    meshsync_status status = trim_leaves(replica, space, lsn, false);
    return status == MESHSYNC_OK ? trim_leaves(replica, space, lsn, true) : status;
}

/* ---- Rewriting a record ---- */

struct trim_job {
    struct msy_replica *replica;
    uint32_t space;
    struct msy_trim *trim;
    struct msy_record record; /* Borrowed until the first write. */
    uint8_t *forms;           /* The new form of each op. */
    struct msy_buf bytes;     /* The trimmed change. */
};

static meshsync_status trim_choose(struct trim_job *job, uint32_t *count)
{
    const struct msy_change *change = &job->replica->change;
    struct msy_trim_op op = {
        .user = job->trim->user, .change = change, .hash = job->record.hash, .lsn = job->trim->lsn};
    uint8_t bits[MSY_DEAD_PART_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (; op.index < change->ops_count && status == MESHSYNC_OK; op.index++) {
        const uint32_t bit = op.index % MSY_DEAD_PART_OPS;
        enum msy_op_form form = MSY_OP_INTACT;
        if (bit == 0) {
            status = msy_history_dead_part(job->replica->txn, job->space, op.lsn,
                                           op.index / MSY_DEAD_PART_OPS, bits);
        }
        op.op = &change->ops[op.index];
        op.dead = (bits[bit / 8] & (1U << (bit % 8))) != 0;
        if (status == MESHSYNC_OK && op.op->form != MSY_OP_DROPPED &&
            change->collections[op.op->collection].len > 0) {
            status = job->trim->choose(&op, &form);
        }
        *count += form > op.op->form ? 1 : 0;
        job->forms[op.index] = (uint8_t)(form > op.op->form ? form : op.op->form);
    }
    return status;
}

/* Reads everything that the rewrite needs, so that damage cannot stop the rewrite halfway. */
static meshsync_status trim_prepare(struct trim_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_cursor cursor;
    struct msy_watermark watermark;
    uint32_t dead = 0;
    meshsync_status status = msy_apply_reserve(replica, replica->change.ops_count);
    msy_cursor_init(&cursor, job->record.trailer);
    for (uint32_t i = 0; i < replica->change.ops_count && status == MESHSYNC_OK; i++) {
        uint64_t before = 0;
        status = msy_cursor_varint(&cursor, &before) ? status : MESHSYNC_E_STORE_CORRUPT;
        replica->previous[i] = job->forms[i] == MSY_OP_DROPPED ? 0 : before;
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(replica->txn, job->space, &watermark);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_dead_count(replica->txn, job->space, job->trim->lsn, &dead);
    }
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&replica->change, msy_buf_bytes(&job->bytes), NULL);
    }
    return status == MESHSYNC_OK ? trim_leaves(replica, job->space, job->trim->lsn, false) : status;
}

static meshsync_status trim_write(struct trim_job *job)
{
    struct msy_replica *replica = job->replica;
    const uint64_t lsn = job->trim->lsn;
    const uint32_t flags = job->record.flags;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    memcpy(hash, job->record.hash, sizeof hash);
    meshsync_status status = trim_note(replica, job->space, lsn);
    if (status == MESHSYNC_OK) {
        status = msy_apply_put_log(replica, job->space, lsn, &replica->change, hash, flags);
    }
    if (status == MESHSYNC_OK) {
        status = trim_leaves(replica, job->space, lsn, true);
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_IO : status; /* Fail the whole batch. */
}

static meshsync_status trim_run(struct trim_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_trim *trim = job->trim;
    const size_t len = job->record.change.len;
    uint32_t count = 0;
    meshsync_status status = trim_choose(job, &count);
    if (status != MESHSYNC_OK || count == 0) {
        return status;
    }
    trim->work += replica->change.ops_count + (uint32_t)(len / TRIM_OP_BYTES);
    status = msy_change_trim(&replica->hasher, &replica->change, job->forms, &job->bytes);
    if (status != MESHSYNC_OK || (trim->only_smaller && job->bytes.len > len - len / 8)) {
        return status;
    }
    status = job->bytes.len > msy_store_spare(replica->txn) ? MESHSYNC_E_BUSY : trim_prepare(job);
    if (status == MESHSYNC_OK) {
        status = trim_write(job);
        trim->ops += count;
    }
    return status;
}

meshsync_status msy_trim(struct msy_replica *replica, struct msy_space_state *space,
                         struct msy_trim *trim)
{
    struct trim_job job = {.replica = replica, .space = space->number, .trim = trim};
    meshsync_status status = msy_history_record(replica->txn, trim->lsn, &job.record);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&replica->change, job.record.change, NULL);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_NOT_FOUND
                   ? msy_store_suspect(replica->txn, trim->lsn, MESHSYNC_E_STORE_CORRUPT)
                   : status;
    }
    const uint32_t count = replica->change.ops_count;
    trim->work += 1 + count / TRIM_READ_SHARE;
    job.forms = (uint8_t *)msy_new(replica->alloc, count);
    if (job.forms == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_init(&job.bytes, replica->alloc, MSY_CHANGE_BYTES_MAX);
    status = trim_run(&job);
    msy_buf_fini(&job.bytes);
    msy_free(replica->alloc, job.forms, count);
    return status;
}

/* ---- Trimmed changes from peers ---- */

meshsync_status msy_trim_allowed(struct msy_replica *replica, const struct msy_space_state *space,
                                 bool *known)
{
    bool allowed = true;
    *known = true;
    meshsync_status status =
        space->row.version == 1
            ? MESHSYNC_OK
            : msy_checkpoint_allowed(replica->txn, space->number, known, &allowed);
    return status == MESHSYNC_OK && !allowed ? MESHSYNC_E_PROTOCOL : status;
}

meshsync_status msy_trim_raise(struct msy_replica *replica, uint32_t space)
{
    return msy_watermarks_raise(replica->txn, space, replica->lsn_last + 1, replica->hlc.last);
}

meshsync_status msy_trim_received(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  bool unreconciled)
{
    const struct msy_change_header *header = &replica->change.header;
    meshsync_status status = trim_note(replica, space, lsn);
    if (status != MESHSYNC_OK || !unreconciled) {
        return status;
    }
    status = msy_watermark_set_pending(replica->txn, space, &header->actor, header->seq);
    return status == MESHSYNC_OK ? msy_trim_raise(replica, space) : status;
}
