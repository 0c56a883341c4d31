/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the rows that excluded changes have replaced. They hold the earlier values of the cells
 * that other writers have copied from those changes. Declared in table/merged_row.h. */
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "state/excluded_rows.h"
#include "table/merged_row.h"
#include "table/row_encoding.h"

/* A read visits at most this many writes of one row, which takes a few milliseconds. */
enum { EARLIER_WRITES_MAX = 4096 };

meshsync_status msy_merged_peek(struct msy_merged_row *row, meshsync_bytes payload,
                                struct msy_stamps *stamps)
{
    struct msy_cached_layout *cached = NULL;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body, layout;
    meshsync_value value;
    (void)msy_value_decode_timed(payload, &value);
    const meshsync_bytes bytes = msy_value_stamps(payload, &value);
    if (bytes.len > 0 && msy_object_is(&value)) {
        struct msy_object object;
        const meshsync_status parsed =
            msy_object_decode(&value, bytes, &row->arena, &object)
                ? msy_stamps_parse(object.stamps, object.count, &row->arena, stamps)
                : MESHSYNC_E_NO_MEMORY;
        return parsed == MESHSYNC_E_TYPE
                   ? msy_stamps_parse(msy_bytes(NULL, 0), 0, &row->arena, stamps)
                   : parsed;
    }
    meshsync_status status = bytes.len == 0 || !msy_row_open(&value, id, &body) ? MESHSYNC_E_TYPE
                             : msy_row_open_inline(id, &body, &layout)
                                 ? msy_layout_cache_put(&row->catalog->layouts, id, layout, &cached)
                                 : msy_catalog_layout(row->catalog, row->at, id, &cached);
    if (status == MESHSYNC_OK) {
        status = msy_stamps_parse(bytes, cached->layout->columns_count, &row->arena, stamps);
    }
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_NOT_FOUND
               ? msy_stamps_parse(msy_bytes(NULL, 0), 0, &row->arena, stamps)
               : status;
}

meshsync_status msy_stamps_next_excluded(struct msy_view *view, const struct msy_stamps *stamps,
                                         uint32_t *at)
{
    for (; *at + 1 < stamps->count; *at += 1) {
        const struct msy_stamp *stamp = &stamps->entries[*at].stamp;
        bool excluded = false;
        const meshsync_status status =
            msy_stamps_owns_cell(stamps, *at)
                ? msy_view_excludes(view, &stamp->actor, stamp->seq, &excluded)
                : MESHSYNC_OK;
        if (status != MESHSYNC_OK || excluded) {
            return status;
        }
    }
    return MESHSYNC_E_END;
}

bool msy_merged_may_restore(const struct msy_merged_row *row, uint32_t stamp)
{
    bool may = false;
    for (uint32_t i = row->siblings_count; i < row->sources_count && !may; i++) {
        may = msy_bitmap_has(row->sources[i].seen, stamp);
    }
    for (uint32_t i = 0; i < row->earlier.count && !may; i++) { /* A sibling may stand in for it. */
        may = row->earlier.writes[i].sibling.payload.len == 0;
    }
    return may;
}

/* ---- The search ---- */

/* Adds a write to the search, unless it is already there. */
static meshsync_status earlier_add(struct msy_merged_row *row, const struct msy_stamp *stamp,
                                   const struct msy_earlier_write *by)
{
    enum { NAME_BYTES = sizeof stamp->actor.id + 8 };
    struct msy_earlier *earlier = &row->earlier;
    const struct msy_earlier_write write = {.sibling.op = *stamp,
                                            .by = by != NULL ? by->sibling.op : *stamp};
    uint8_t *name = msy_arena_take(&row->arena, NAME_BYTES);
    if (name == NULL || !msy_array_grow(row->catalog->alloc, &earlier->writes, &earlier->cap,
                                        earlier->count + 1, sizeof write)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(name, stamp->actor.id, sizeof stamp->actor.id);
    msy_put_be64(name + sizeof stamp->actor.id, stamp->seq);
    const meshsync_status status = msy_name_index_add(&earlier->index, row->catalog->alloc,
                                                      msy_bytes(name, NAME_BYTES), earlier->count);
    if (status == MESHSYNC_OK) {
        earlier->writes[earlier->count++] = write;
    }
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}

/* Adds the excluded writes that own a cell of a row. */
static meshsync_status earlier_add_owners(struct msy_merged_row *row, meshsync_bytes payload)
{
    struct msy_stamps stamps;
    meshsync_status status = msy_merged_peek(row, payload, &stamps);
    for (uint32_t at = 0; status == MESHSYNC_OK; at++) {
        status = msy_stamps_next_excluded(row->at.view, &stamps, &at);
        status = status == MESHSYNC_OK ? earlier_add(row, &stamps.entries[at].stamp, NULL) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

struct earlier_op {
    struct msy_pathlog_change *change;
    const struct msy_pathlog_op *op;
    struct msy_pathlog_decoded decoded;
};

/* Loads the last op of a change at the row's path, or returns E_NOT_FOUND. */
static meshsync_status earlier_load(struct msy_merged_row *row, meshsync_bytes path, uint64_t lsn,
                                    struct earlier_op *found)
{
    const meshsync_bytes table = msy_key_name(row->catalog->name);
    uint32_t count = 0;
    const meshsync_status status =
        msy_pathlog_excerpt(&row->earlier.log, lsn, table, path, &found->change);
    if (status == MESHSYNC_OK) {
        msy_pathlog_ops(found->change, table, path, &found->op, &count);
    }
    if (count == 0) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    found->op += count - 1;
    msy_pathlog_read(found->change, found->op, &found->decoded);
    return MESHSYNC_OK;
}

/* An excluded write that creates a row may have replaced values that it does not describe. It
 * then refers to them, or follows its device's excluded delete that does. */
static meshsync_status earlier_check_creation(struct msy_merged_row *row, meshsync_bytes path,
                                              struct earlier_op *found)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_stamp creation = {.actor = found->change->actor, .seq = found->change->seq};
    bool *lost = &row->earlier.lost;
    *lost = *lost || found->decoded.kills_count > 0;
    for (uint32_t left = EARLIER_WRITES_MAX;
         left > 0 && !*lost && status == MESHSYNC_OK && found->op->before != 0; left--) {
        status = earlier_load(row, path, found->op->before, found);
        if (status != MESHSYNC_OK || found->decoded.kind == MSY_OP_VALUE) {
            continue;
        }
        struct msy_stamp removal = {.actor = found->change->actor, .seq = found->change->seq};
        bool follows = false;
        status = msy_stamp_implies(row->at.view, &creation, &removal, &follows);
        if (status == MESHSYNC_OK && follows) {
            status = msy_view_excludes(row->at.view, &removal.actor, removal.seq, lost);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Adds the rows that an excluded write has replaced. Its op also refers to deleted rows, but those
 * are not among its stamps. */
static meshsync_status earlier_add_replaced(struct msy_merged_row *row, meshsync_bytes path,
                                            const struct msy_earlier_write *write,
                                            struct earlier_op *found)
{
    struct msy_pathlog_decoded op = found->decoded;
    struct msy_stamps stamps;
    bool edits = false;
    meshsync_status status = msy_merged_peek(row, write->sibling.payload, &stamps);
    for (uint32_t left = op.kills_count; left > 0 && status == MESHSYNC_OK; left--) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_pathlog_next_kill(found->change, &op, &ref, &index);
        for (uint32_t i = 0; i + 1 < stamps.count && status == MESHSYNC_OK; i++) {
            const struct msy_stamp *stamp = &stamps.entries[i].stamp;
            if (stamp->seq == ref.seq && msy_actor_equal(&stamp->actor, &ref.actor)) {
                edits = true;
                status = earlier_add(row, stamp, write);
            }
        }
    }
    return status == MESHSYNC_OK && !edits ? earlier_check_creation(row, path, found) : status;
}

static meshsync_status earlier_visit(struct msy_merged_row *row, meshsync_bytes path, uint32_t at)
{
    struct msy_view *view = row->at.view;
    struct msy_earlier_write write = row->earlier.writes[at];
    struct msy_row_sibling *sibling = &write.sibling;
    struct earlier_op found;
    meshsync_status status =
        msy_view_excludes(view, &sibling->op.actor, sibling->op.seq, &write.excluded);
    if (status == MESHSYNC_OK) {
        status = msy_history_find(view->txn, view->space, &sibling->op.actor, sibling->op.seq, NULL,
                                  &sibling->lsn);
    }
    status = status == MESHSYNC_OK ? earlier_load(row, path, sibling->lsn, &found) : status;
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
        (status == MESHSYNC_OK && (found.op->redacted || found.decoded.kind != MSY_OP_VALUE))) {
        row->earlier.writes[at].excluded = write.excluded;
        row->earlier.lost = row->earlier.lost || write.excluded;
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Loading another change may evict this one. */
    const char *copy = msy_arena_text(&row->arena, found.decoded.payload);
    if (copy == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    sibling->payload = msy_bytes(copy, found.decoded.payload.len);
    row->earlier.writes[at] = write;
    return write.excluded ? earlier_add_replaced(row, path, &write, &found)
                          : earlier_add_owners(row, sibling->payload);
}

/* The log's indexes serve the next row too, which matters if one change has replaced many. */
static void earlier_open_log(struct msy_merged_row *row)
{
    const struct msy_view *view = row->at.view;
    struct msy_pathlog *log = &row->earlier.log;
    if (log->space != view->space) {
        msy_pathlog_reset(log);
    }
    msy_pathlog_expire(log);
    log->txn = view->txn;
    log->space = view->space;
}

meshsync_status msy_merged_find_earlier(struct msy_merged_row *row, meshsync_bytes key,
                                        const struct msy_row_sibling *siblings, uint32_t count)
{
    struct msy_earlier *earlier = &row->earlier;
    meshsync_bytes path = row->path;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = earlier_add_owners(row, siblings[i].payload);
    }
    if (status != MESHSYNC_OK || earlier->count == 0) {
        return status;
    }
    if (path.len == 0) {
        uint8_t *bytes = msy_arena_take(&row->arena, MESHSYNC_PATH_BYTES_MAX);
        if (bytes == NULL || !msy_path_append(bytes, &path.len, MESHSYNC_PATH_BYTES_MAX, key)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        path.data = bytes;
    }
    earlier_open_log(row);
    for (uint32_t at = 0; at < earlier->count && status == MESHSYNC_OK; at++) {
        earlier->lost = earlier->lost || at >= EARLIER_WRITES_MAX;
        status = at < EARLIER_WRITES_MAX ? earlier_visit(row, path, at) : MESHSYNC_OK;
    }
    return status;
}
