/* SPDX-License-Identifier: Apache-2.0 */
/* Learns from the last tag in the log which changes have lineage records, without reading all
 * records. The tag's author described each of its changes that had none. */
#include "state/kept_lineage.h"

#include "leaf/control.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

enum { RECENT_STEP_BYTES = 4096 }; /* Verifying this much costs as much as a further change. */

struct recent_search {
    struct msy_kept *kept;
    struct msy_change change;
    bool has_records; /* True if the space has any. */
    bool has_tag, has_decision;
    bool is_local;
    uint64_t first; /* The author of the tag had all changes before this LSN. */
    uint64_t steps;
};

static bool recent_tips(const struct msy_op *op, struct msy_decision_list *tips)
{
    struct msy_cursor cursor;
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t format = 0;
    if (op->kind != MSY_OP_VALUE || !msy_control_array(op->payload, &array)) {
        return false;
    }
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &format) && format == 1 &&
           msy_cut_parse_tips(&cursor, tips);
}

static meshsync_status recent_take_tag(struct recent_search *at, struct msy_decision_list tips,
                                       uint64_t lsn, bool is_local)
{
    struct msy_kept *kept = at->kept;
    struct msy_tip tip;
    at->has_tag = true;
    at->is_local = is_local;
    at->first = lsn;
    meshsync_status status = is_local ? MESHSYNC_OK
                                      : msy_cut_first_beyond(kept->txn, kept->runs.alloc,
                                                             kept->space, &tips, &at->first);
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tips, &tip)) {
        status = msy_vector_raise(&kept->described, &tip);
    }
    return status;
}

/* Loads the lineage records of at->change, and takes its tag if that is the first. */
static meshsync_status recent_read_ops(struct recent_search *at, uint64_t lsn, bool is_local)
{
    uint8_t prefix[MESHSYNC_PATH_BYTES_MAX];
    const size_t len = msy_kept_path(prefix, msy_bytes(NULL, 0));
    struct msy_decision_list tips = {0};
    bool has_record = false;
    bool has_tips = false;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->change.ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &at->change.ops[i];
        if (at->change.collections[op->collection].len > 0) {
            continue;
        }
        if (!msy_control_is(op->path, "tag")) {
            at->has_decision = at->has_decision || !msy_control_is(op->path, "schema");
        } else if (op->path.len > len && memcmp(op->path.data, prefix, len) == 0) {
            status = msy_kept_load_one(at->kept, op->path);
            /* Only a record with ranks shows the highest rank of those that its author knew. */
            const struct msy_kept_record *records = (void *)at->kept->records.data;
            has_record = status == MESHSYNC_OK &&
                         records[at->kept->records.len / sizeof *records - 1].has_ranks;
        } else {
            has_tips = has_tips || recent_tips(op, &tips);
        }
    }
    return status == MESHSYNC_OK && !at->has_tag && has_tips && has_record == at->has_records
               ? recent_take_tag(at, tips, lsn, is_local)
               : status;
}

static meshsync_status recent_read(struct recent_search *at, uint64_t lsn)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_raw(at->kept->txn, lsn, &record);
    at->steps += 1;
    if (status != MESHSYNC_OK || record.space != at->kept->space) {
        return status;
    }
    if (!msy_record_full(&record)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if (record.change.len > RECENT_STEP_BYTES &&
        !msy_tag_may_be_in(record.change, &at->change.header)) {
        return MESHSYNC_OK;
    }
    at->steps += record.change.len / RECENT_STEP_BYTES;
    status = msy_record_checksum_ok(&record, lsn)
                 ? msy_change_parse(&at->change, record.change, NULL)
                 : MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_OK ? recent_read_ops(at, lsn, (record.flags & MSY_RECORD_LOCAL) != 0)
                                 : status;
}

/* Reads all changes that the author of the last tag may have lacked. Returns E_NOT_FOUND if they
 * may have removed a record on which it relied. */
static meshsync_status recent_find(struct recent_search *at, uint64_t steps_max)
{
    struct msy_store_txn *txn = at->kept->txn;
    struct msy_invalidation marked = {.at = 0};
    uint64_t lsn = 0;
    meshsync_status status = msy_history_last_lsn(txn, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_invalidation(txn, at->kept->space, &marked);
    }
    const uint32_t mark = msy_store_mark(txn);
    for (; status == MESHSYNC_OK && lsn >= at->first; lsn--) {
        msy_store_release(txn, mark);
        status =
            lsn > marked.at && at->steps < steps_max ? recent_read(at, lsn) : MESHSYNC_E_NOT_FOUND;
    }
    return status == MESHSYNC_OK && !at->is_local && at->has_decision && msy_store_has_excluded(txn)
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

meshsync_status msy_kept_cover_last_tag(struct msy_kept *kept, uint64_t changes_max)
{
    struct msy_alloc *alloc = kept->runs.alloc;
    struct recent_search *at = msy_new(alloc, sizeof *at);
    const size_t records_len = kept->records.len;
    const size_t spans_len = kept->spans.len;
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->kept = kept;
    at->has_records = records_len > 0;
    msy_change_init(&at->change, alloc);
    meshsync_status status = recent_find(at, changes_max);
    msy_change_fini(&at->change);
    msy_free(alloc, at, sizeof *at);
    for (uint32_t i = 0; i < kept->described.count && records_len > 0 && status == MESHSYNC_OK;
         i++) {
        const struct msy_tip *tip = &kept->described.tips[i];
        const struct msy_kept_span span = {.after.actor = tip->actor, .last = tip->seq};
        status = msy_buf_append(&kept->spans, &span, sizeof span);
    }
    if (status == MESHSYNC_OK) {
        return MESHSYNC_E_END;
    }
    kept->records.len = records_len;
    kept->spans.len = spans_len;
    msy_vector_reset(&kept->described);
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}
