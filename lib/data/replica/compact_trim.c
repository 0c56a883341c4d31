/* SPDX-License-Identifier: Apache-2.0 */
/* Trims a change: rewrites its log record with some ops dropped or their values redacted. Also
 * updates the record's bitmap of superseded ops, and the leaves that refer to the record. */
#include "replica/compact_trim.h"

#include "replica/apply.h"
#include "wire/change_slice.h"
#include "wire/change_trim.h"

/* Trimming is measured in units of work. One unit is the cost of hashing and writing one op.
 * Reading TRIM_READ_SHARE ops, or rewriting TRIM_OP_BYTES bytes, also counts as one unit. */
enum { TRIM_READ_SHARE = 8, TRIM_OP_BYTES = 512 };
/* A change up to this size is trimmed in one piece, which takes at most about 3 ms. */
enum { TRIM_WHOLE_BYTES_MAX = 128 << 10 };
/* Updating this many leaves takes up to 3 ms. If more values remain outside their leaves, the
 * record lists their new offsets instead. */
enum { TRIM_LEAVES_MAX = 512 };

/* ---- Superseded ops and leaves ---- */

static meshsync_status trim_note(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                 const struct msy_change *change)
{
    meshsync_status status = MESHSYNC_OK;
    if (change->form == MSY_FORM_PARTIAL) {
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
static meshsync_status trim_leaves(struct msy_replica *replica, uint32_t space,
                                   const struct msy_change *change, struct msy_op_range range,
                                   bool moves)
{
    const bool bulk = msy_bulk_in_use(replica->txn, change);
    uint32_t known = UINT32_MAX; /* The index of `collection` in the change. */
    uint32_t collection = 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = range.first; i < range.end && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_ws_leaf *leaf = NULL;
        if (!msy_stays_in_log(change, op->payload, bulk)) {
            continue;
        }
        if (op->collection != known) {
            known = op->collection;
            status =
                msy_control_number(replica->txn, space, change->collections[known], &collection);
        }
        if (status == MESHSYNC_OK) {
            status = msy_writeset_leaf(&replica->set, space, collection, op->path, &leaf);
        }
        const int64_t at =
            status == MESHSYNC_OK && moves ? msy_leaf_find(&leaf->leaf, range.lsn, i) : -1;
        if (at >= 0) {
            leaf->leaf.entries[at].payload_at = (uint32_t)(op->payload.data - change->bytes.data);
            msy_writeset_mark(&replica->set, leaf);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_trim_move(struct msy_replica *replica, uint32_t space, uint64_t lsn)
{
    const struct msy_op_range all = {.lsn = lsn, .end = replica->change.ops_count};
    meshsync_status status = trim_leaves(replica, space, &replica->change, all, false);
    return status == MESHSYNC_OK ? trim_leaves(replica, space, &replica->change, all, true)
                                 : status;
}

/* ---- Rewriting a record ---- */

/* The stages run in this order. Only the last one writes. */
enum trim_stage {
    TRIM_COPY,
    TRIM_PARSE,
    TRIM_CHOOSE,
    TRIM_ENCODE,
    TRIM_REPARSE,
    TRIM_LEAVES,
    TRIM_WRITE,
    TRIM_DONE
};

struct msy_trim_job {
    struct msy_replica *replica;
    uint32_t space;
    uint64_t lsn;
    enum trim_stage stage;
    struct msy_trim *trim;     /* Of the current call. */
    struct msy_record record;  /* Borrowed until the first write, unless it is in `copy`. */
    struct msy_buf copy;       /* Of the record, if the job takes several calls. */
    struct msy_change *change; /* The stored form, and from TRIM_REPARSE on the trimmed one. */
    struct msy_change parsed;  /* Used instead of replica->change together with `copy`. */
    struct msy_record_check check;
    struct msy_parsing parsing;
    size_t record_bytes; /* These two identify the record that is copied. */
    uint32_t checksum;
    struct msy_buf forms; /* The new form of each op. */
    uint32_t count;       /* Number of ops whose form changes. */
    uint32_t next;        /* TRIM_LEAVES: the next op. */
    bool offsets;         /* True if the new record gets MSY_RECORD_OFFSETS. */
    struct msy_trimmer *trimmer;
    struct msy_buf bytes; /* The trimmed change. */
};

static bool trim_pays(const struct msy_trim_job *job, size_t new_bytes)
{
    const size_t len = job->record.change.len;
    return !job->trim->only_smaller || new_bytes <= len - len / 8;
}

static meshsync_status trim_choose(struct msy_trim_job *job)
{
    const struct msy_change *change = job->change;
    struct msy_trim_op op = {
        .user = job->trim->user, .change = change, .hash = job->record.hash, .lsn = job->trim->lsn};
    uint8_t bits[MSY_DEAD_PART_BYTES];
    size_t kept_bytes = 0; /* A lower bound. */
    uint32_t leaves = 0;
    const bool bulk = msy_bulk_in_use(job->replica->txn, change);
    meshsync_status status = msy_buf_reserve(&job->forms, change->ops_count);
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
        kept_bytes +=
            form == MSY_OP_INTACT && op.op->form == form ? op.op->path.len + op.op->payload.len : 0;
        job->count += form > op.op->form ? 1 : 0;
        job->forms.data[op.index] = (uint8_t)(form > op.op->form ? form : op.op->form);
        leaves += form == MSY_OP_INTACT && msy_stays_in_log(change, op.op->payload, bulk) ? 1 : 0;
    }
    job->offsets = leaves > TRIM_LEAVES_MAX;
    job->stage = job->count > 0 && trim_pays(job, kept_bytes) ? TRIM_ENCODE : TRIM_DONE;
    return status;
}

static meshsync_status trim_copy(struct msy_trim_job *job)
{
    meshsync_status status =
        msy_history_record_slice(job->replica->txn, job->lsn, &job->check, &job->record);
    status = status == MESHSYNC_OK ? msy_copy_slice(&job->copy, job->record.all) : status;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    job->stage = TRIM_PARSE;
    return msy_record_read(msy_buf_bytes(&job->copy), &job->record);
}

static meshsync_status trim_parse(struct msy_trim_job *job, meshsync_bytes bytes)
{
    const meshsync_status status = msy_change_parse_slice(job->change, bytes, &job->parsing);
    if (status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK;
    }
    job->trim->work += job->stage == TRIM_PARSE ? 1 + job->change->ops_count / TRIM_READ_SHARE : 0;
    job->stage += 1;
    return status == MESHSYNC_E_PROTOCOL
               ? msy_store_suspect(job->replica->txn, job->lsn, MESHSYNC_E_STORE_CORRUPT)
               : status;
}

static meshsync_status trim_encode(struct msy_trim_job *job)
{
    const size_t len = job->record.change.len;
    if (job->trimmer == NULL) {
        job->trimmer =
            msy_trimmer_new(&job->replica->hasher, job->change, job->forms.data, &job->bytes);
    }
    const meshsync_status status =
        job->trimmer != NULL ? msy_trimmer_slice(job->trimmer) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        job->trim->work += job->change->ops_count + (uint32_t)(len / TRIM_OP_BYTES);
        job->stage = trim_pays(job, job->bytes.len) ? TRIM_REPARSE : TRIM_DONE;
        msy_trimmer_free(job->trimmer);
        job->trimmer = NULL;
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

static meshsync_status trim_read_leaves(struct msy_trim_job *job)
{
    const struct msy_op_range range = {.lsn = job->lsn,
                                       .first = job->next,
                                       .end = job->offsets
                                                  ? job->change->ops_count
                                                  : msy_change_slice_end(job->change, job->next)};
    job->next = range.end;
    job->stage = range.end == job->change->ops_count ? TRIM_WRITE : TRIM_LEAVES;
    job->trim->pause = job->stage == TRIM_WRITE && job->copy.len > MSY_SLICE_BYTES;
    return job->offsets ? MESHSYNC_OK
                        : trim_leaves(job->replica, job->space, job->change, range, false);
}

/* Reads the rest of what the rewrite needs, so that damage cannot stop the rewrite halfway. */
static meshsync_status trim_prepare(struct msy_trim_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_cursor cursor;
    struct msy_watermark watermark;
    uint32_t dead = 0;
    meshsync_status status = msy_apply_reserve(replica, job->change->ops_count);
    msy_cursor_init(&cursor, job->record.trailer);
    for (uint32_t i = 0; i < job->change->ops_count && status == MESHSYNC_OK; i++) {
        uint64_t before = 0;
        status = msy_cursor_varint(&cursor, &before) ? status : MESHSYNC_E_STORE_CORRUPT;
        replica->previous[i] = job->forms.data[i] == MSY_OP_DROPPED ? 0 : before;
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(replica->txn, job->space, &watermark);
    }
    return status == MESHSYNC_OK ? msy_history_dead_count(replica->txn, job->space, job->lsn, &dead)
                                 : status;
}

static meshsync_status trim_write(struct msy_trim_job *job)
{
    struct msy_replica *replica = job->replica;
    const struct msy_op_range all = {.lsn = job->lsn, .end = job->change->ops_count};
    const uint32_t flags = (job->record.flags & ~(uint32_t)MSY_RECORD_OFFSETS) |
                           (job->offsets ? MSY_RECORD_OFFSETS : 0U);
    const size_t bytes = job->bytes.len + (job->offsets ? all.end * sizeof(uint32_t) : 0);
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    memcpy(hash, job->record.hash, sizeof hash);
    job->stage = TRIM_DONE;
    meshsync_status status =
        bytes > msy_store_spare(replica->txn) ? MESHSYNC_E_BUSY : trim_prepare(job);
    if (status != MESHSYNC_OK) {
        return status;
    }
    job->trim->ops += job->count;
    status = trim_note(replica, job->space, job->lsn, job->change);
    if (status == MESHSYNC_OK) {
        status = msy_apply_put_log(replica, job->space, job->lsn, job->change, hash, flags);
    }
    if (status == MESHSYNC_OK && !job->offsets) {
        status = trim_leaves(replica, job->space, job->change, all, true);
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_IO : status; /* Fail the whole batch. */
}

static meshsync_status trim_slice(struct msy_trim_job *job)
{
    switch (job->stage) {
    case TRIM_COPY: return trim_copy(job);
    case TRIM_PARSE: return trim_parse(job, job->record.change);
    case TRIM_CHOOSE: return trim_choose(job);
    case TRIM_ENCODE: return trim_encode(job);
    case TRIM_REPARSE: return trim_parse(job, msy_buf_bytes(&job->bytes));
    case TRIM_LEAVES: return trim_read_leaves(job);
    case TRIM_WRITE: return trim_write(job);
    case TRIM_DONE: break;
    }
    return MESHSYNC_OK;
}

void msy_trim_job_free(struct msy_trim_job *job)
{
    if (job != NULL) {
        msy_trimmer_free(job->trimmer);
        msy_change_fini(&job->parsed);
        msy_buf_fini(&job->copy);
        msy_buf_fini(&job->forms);
        msy_buf_fini(&job->bytes);
        msy_free(job->replica->alloc, job, sizeof *job);
    }
}

static uint32_t trim_checksum(const struct msy_record *record)
{
    return msy_get_be32(record->all.data + record->all.len - MSY_RECORD_CRC_BYTES);
}

/* Creates a job and reads its record. The caller frees *out, even after an error. */
static meshsync_status trim_begin(struct msy_replica *replica, uint32_t space,
                                  const struct msy_trim *trim, struct msy_trim_job **out)
{
    struct msy_trim_job *job = (struct msy_trim_job *)msy_new(replica->alloc, sizeof *job);
    *out = job;
    if (job == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    job->replica = replica;
    job->space = space;
    job->lsn = trim->lsn;
    job->stage = TRIM_PARSE;
    job->change = &replica->change;
    msy_change_init(&job->parsed, replica->alloc);
    msy_buf_init(&job->copy, replica->alloc, (size_t)2 * MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&job->forms, replica->alloc, MSY_CHANGE_OPS_MAX);
    msy_buf_init(&job->bytes, replica->alloc, MSY_CHANGE_BYTES_MAX);
    meshsync_status status = msy_history_record_raw(replica->txn, job->lsn, &job->record);
    if (status == MESHSYNC_OK && trim->job != NULL &&
        job->record.change.len > TRIM_WHOLE_BYTES_MAX) {
        job->change = &job->parsed;
        job->stage = TRIM_COPY;
        job->record_bytes = job->record.all.len;
        job->checksum = trim_checksum(&job->record);
    } else if (status == MESHSYNC_OK) {
        status = msy_history_record(replica->txn, job->lsn, &job->record);
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_store_suspect(replica->txn, job->lsn, MESHSYNC_E_STORE_CORRUPT)
               : status;
}

/* Returns false if the job is for another change, or if its record has been rewritten since. */
static bool trim_is_current(const struct msy_trim_job *job, uint64_t lsn)
{
    struct msy_record now;
    return job->lsn == lsn && msy_history_record_raw(job->replica->txn, lsn, &now) == MESHSYNC_OK &&
           now.all.len == job->record_bytes && trim_checksum(&now) == job->checksum;
}

meshsync_status msy_trim(struct msy_replica *replica, struct msy_space_state *space,
                         struct msy_trim *trim)
{
    struct msy_trim_job *job = trim->job != NULL ? *trim->job : NULL;
    meshsync_status status = MESHSYNC_OK;
    if (job != NULL && trim_is_current(job, trim->lsn)) {
        job->trim = trim;
        status = trim_slice(job);
    } else {
        msy_trim_job_free(job);
        status = trim_begin(replica, space->number, trim, &job);
    }
    while (status == MESHSYNC_OK && job->record_bytes == 0 && job->stage != TRIM_DONE) {
        job->trim = trim;
        status = trim_slice(job);
    }
    const bool more = status == MESHSYNC_OK && job->stage != TRIM_DONE;
    if (trim->job != NULL) {
        *trim->job = more ? job : NULL;
    }
    if (!more) {
        msy_trim_job_free(job);
    }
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
    meshsync_status status = trim_note(replica, space, lsn, &replica->change);
    if (status != MESHSYNC_OK || !unreconciled) {
        return status;
    }
    status = msy_watermark_set_pending(replica->txn, space, &header->actor, header->seq);
    return status == MESHSYNC_OK ? msy_trim_raise(replica, space) : status;
}
