/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A change is late if it is concurrent with the drop of a column. This finds those changes in the
 * log, and compares the rows that they wrote with those that they replaced. A node remembers how
 * far it has read.
 */
#include "table/late_writes.h"

#include <meshsync/sync.h>

#include "table/causal_past.h"
#include "table/cell_same.h"
#include "table/handle.h"
#include "table/survey.h"

struct late {
    meshsync_table *table;
    struct msy_table_view at;
    const struct msy_alteration *drop;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX]; /* Of the drop. */
    /* The first of each pair is for a late write, and the second for a write that it replaced. */
    struct msy_pathlog logs[2];
    struct msy_row_reader rows[2];
    uint64_t last; /* The changes after this LSN that were read have all seen the drop. */
    bool found;
};

/* Returns the dropped column's cell in an op, or NULL if it has no readable value. */
static const meshsync_cell *late_cell(struct late *late, int side,
                                      const struct msy_pathlog_change *change,
                                      const struct msy_pathlog_op *entry)
{
    struct msy_row_reader *row = &late->rows[side];
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    struct msy_pathlog_decoded op;
    meshsync_bytes part;
    meshsync_value value = {.type = 0};
    uint32_t place = MSY_NAME_ABSENT;
    msy_pathlog_read(change, entry, &op);
    if (op.kind != MSY_OP_VALUE || entry->redacted || !msy_path_next(&op.path, row->path, &part) ||
        msy_row_begin(row, part, NULL) != MESHSYNC_OK) {
        return NULL;
    }
    (void)msy_value_decode_timed(op.payload, &value);
    const bool read =
        op.path.len == 0
            ? msy_row_from_value(row, late->at, &value, change->lsn, NULL) == MESHSYNC_OK
            : msy_path_next(&op.path, scratch, &part) &&
                  msy_row_from_field(row, part, &value, NULL) == MESHSYNC_OK;
    return read && msy_row_place(row, late->drop->subject, false, &place) == MESHSYNC_OK &&
                   place != MSY_NAME_ABSENT && !msy_cell_is_null(&row->cells[place])
               ? &row->cells[place]
               : NULL;
}

/* A row carries the cells that its writer left alone, so only a different value counts. */
static meshsync_status late_compare(struct late *late, const struct msy_pathlog_change *change,
                                    const struct msy_pathlog_op *entry)
{
    const struct msy_view *view = late->at.view;
    const meshsync_cell *cell = late_cell(late, 0, change, entry);
    struct msy_pathlog_decoded op;
    meshsync_status status = MESHSYNC_OK;
    bool same = cell == NULL;
    msy_pathlog_read(change, entry, &op);
    for (uint32_t left = op.kills_count; left > 0 && !same && status == MESHSYNC_OK; left--) {
        struct msy_pathlog_change *earlier = NULL;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_ref ref;
        uint32_t index = 0, count = 0;
        uint64_t lsn = 0;
        msy_pathlog_next_kill(change, &op, &ref, &index);
        if (msy_history_find(view->txn, view->space, &ref.actor, ref.seq, NULL, &lsn) ==
                MESHSYNC_OK &&
            (status = msy_pathlog_change(&late->logs[1], lsn, &earlier)) == MESHSYNC_OK) {
            msy_pathlog_ops(earlier, msy_key_name(late->table->name), op.path, &ops, &count);
        }
        const meshsync_cell *old = count > 0 ? late_cell(late, 1, earlier, &ops[count - 1]) : NULL;
        status = old != NULL ? msy_cell_same(old, cell, &late->rows[1].arena, &same) : status;
    }
    late->found = !same && status == MESHSYNC_OK;
    return status;
}

static meshsync_status late_inspect(struct late *late, uint64_t lsn)
{
    const meshsync_bytes name = msy_key_name(late->table->name);
    struct msy_pathlog_change *change = NULL;
    meshsync_status status = msy_pathlog_change(&late->logs[0], lsn, &change);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && !late->found && change->authorized && i < change->ops_count;
         i++) {
        if (msy_bytes_equal(change->collections[change->ops[i].collection], name)) {
            status = late_compare(late, change, &change->ops[i]);
        }
    }
    return status;
}

/* Moves *lsn to the next whole change of the space, and reads its header. Returns E_END. */
static meshsync_status late_next(struct late *late, uint64_t *lsn, struct msy_tip *tip)
{
    struct msy_view *view = late->at.view;
    struct msy_record record;
    meshsync_status status = MESHSYNC_OK;
    do {
        status = msy_history_record_head(view->txn, ++*lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = msy_history_record_from(view->txn, lsn, &record);
        }
    } while (status == MESHSYNC_OK && (record.space != view->space || msy_record_is_stub(&record)));
    status = status == MESHSYNC_OK ? msy_control_header(&record, &view->header) : status;
    if (status == MESHSYNC_OK) {
        *tip = (struct msy_tip){.actor = view->header.actor, .seq = view->header.seq};
        memcpy(tip->hash, record.hash, sizeof tip->hash);
    }
    return status;
}

/* Returns true if the change that late_next() has read follows one that has seen the drop. This
 * usually saves tracing the log from the drop on. */
static bool late_follows(const struct late *late)
{
    const struct msy_view *view = late->at.view;
    const struct msy_change_header *header = &view->header;
    const struct msy_tip previous = {.actor = header->actor, .seq = header->seq - 1};
    for (uint32_t i = header->seq > 1 ? 0 : 1; i <= header->heads_count; i++) {
        const struct msy_tip *cause = i == 0 ? &previous : &header->heads[i - 1];
        uint64_t lsn = 0;
        if (msy_history_find(view->txn, view->space, &cause->actor, cause->seq, NULL, &lsn) ==
                MESHSYNC_OK &&
            lsn > late->last) {
            return true;
        }
    }
    return false;
}

/* Inspects the changes after `lsn`, which is not before the drop. */
static meshsync_status late_walk(struct late *late, uint64_t lsn)
{
    struct msy_view *view = late->at.view;
    struct msy_causal_past past = {.lsn = late->drop->lsn};
    const uint32_t mark = msy_store_mark(view->txn);
    struct msy_tip tip;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && !late->found &&
           (status = late_next(late, &lsn, &tip)) == MESHSYNC_OK) {
        enum msy_seen seen = MSY_SEEN_YES;
        if (!late_follows(late)) {
            status = msy_causal_past_seen(&past, view, &tip, lsn, &seen);
        }
        if (status == MESHSYNC_OK && seen == MSY_SEEN_NO) {
            late->last = lsn;
            status = late_inspect(late, lsn);
        }
        msy_store_release(view->txn, mark);
    }
    msy_causal_past_fini(&past, view->alloc);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Adds the causes of a change to a version vector. */
static meshsync_status late_add_causes(const struct msy_change_header *header,
                                       struct msy_vector *past)
{
    meshsync_status status = header->seq == 1 && header->has_predecessor
                                 ? msy_vector_raise(past, &header->predecessor)
                                 : MESHSYNC_OK;
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(past, &header->heads[i]);
    }
    return status;
}

/* Inspects the changes that this node had before the drop. The walk ends at a commit of this node
 * in the past of the drop, because that follows all earlier ones, or where compaction begins. */
static meshsync_status late_walk_back(struct late *late, const struct msy_tip *drop)
{
    struct msy_view *view = late->at.view;
    const uint32_t mark = msy_store_mark(view->txn);
    struct msy_watermark watermark = {.lsn = 0};
    struct msy_vector past;
    msy_vector_init(&past, view->alloc);
    meshsync_status status = msy_watermark_read(view->txn, view->space, &watermark);
    status = status == MESHSYNC_OK ? msy_vector_raise(&past, drop) : status;
    for (uint64_t lsn = late->drop->lsn;
         status == MESHSYNC_OK && !late->found && lsn > 0 && lsn >= watermark.lsn; lsn--) {
        struct msy_record record;
        msy_store_release(view->txn, mark);
        status = msy_history_record_head(view->txn, lsn, &record);
        if (status != MESHSYNC_OK || record.space != view->space) {
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            continue;
        }
        if (msy_record_is_stub(&record) ||
            (status = msy_control_header(&record, &view->header)) != MESHSYNC_OK) {
            break;
        }
        const struct msy_tip *seen = msy_vector_get(&past, &view->header.actor);
        if (seen == NULL || seen->seq < view->header.seq) {
            status = late_inspect(late, lsn);
        } else if ((record.flags & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)) == MSY_RECORD_LOCAL) {
            break;
        } else {
            status = late_add_causes(&view->header, &past);
        }
    }
    msy_vector_fini(&past);
    return status;
}

/* Continues after the LSN `read`, or starts if that is 0. */
static meshsync_status late_search(struct late *late, uint64_t read)
{
    struct msy_view *view = late->at.view;
    uint64_t lsn = late->drop->lsn - 1;
    meshsync_token token;
    struct msy_tip tip;
    meshsync_status status = late_next(late, &lsn, &tip);
    status = status == MESHSYNC_OK ? msy_token_make(&tip, 1, &token) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_token_format(&token, late->version);
    for (int i = 0; i < 2; i++) {
        msy_pathlog_init(&late->logs[i], view->alloc, view->txn, view->space);
        msy_row_reader_init(&late->rows[i], &late->table->catalog);
        late->rows[i].as_written = true;
    }
    status = read == 0 ? late_walk_back(late, &tip) : status;
    status = status == MESHSYNC_OK ? late_walk(late, read == 0 ? lsn : read) : status;
    for (int i = 0; i < 2; i++) {
        msy_row_reader_fini(&late->rows[i]);
        msy_pathlog_fini(&late->logs[i]);
    }
    return status;
}

static void late_check(struct late *late, uint64_t end)
{
    const meshsync_bytes topic = msy_bytes(&late->drop->lsn, sizeof late->drop->lsn);
    const struct msy_survey_progress before = msy_survey_progress(late->table, topic, NULL);
    char shown[48];
    late->last = before.read != 0 ? before.noted : late->drop->lsn - 1;
    if (before.read >= end || late_search(late, before.read) != MESHSYNC_OK) {
        return;
    }
    const struct msy_survey_progress after = {late->found ? UINT64_MAX : end, late->last};
    (void)msy_survey_progress(late->table, topic, &after);
    if (late->found) {
        msy_text_escape((const char *)late->drop->name.data, shown, sizeof shown);
        msy_log_write(&late->table->space->node->log, MSY_LOG_WARN, "columns",
                      "column \"%s\" of table \"%s\" was dropped while a node wrote values to it, "
                      "which no read shows; to recover them, undo the commit %s, copy them, and "
                      "drop the column again",
                      shown, late->table->name, late->version);
    }
}

void msy_late_writes_warn(meshsync_table *table, meshsync_snapshot *snapshot)
{
    const struct msy_alterations *all = &table->catalog.alterations;
    const struct msy_table_view at = {&snapshot->view, NULL};
    uint64_t end = 0;
    if (snapshot->past || snapshot->of_txn ||
        msy_catalog_refresh(&table->catalog, at, NULL) != MESHSYNC_OK || all->count == 0 ||
        msy_history_last_lsn(snapshot->txn, &end) != MESHSYNC_OK) {
        return;
    }
    for (uint32_t i = 0; i < all->count; i++) {
        struct late *late = all->items[i].active && all->items[i].kind == MSY_ALTER_DROP
                                ? msy_new(all->alloc, sizeof *late)
                                : NULL;
        if (late != NULL) {
            late->table = table;
            late->at = at;
            late->drop = &all->items[i];
            late_check(late, end);
            msy_free(all->alloc, late, sizeof *late);
        }
    }
}
