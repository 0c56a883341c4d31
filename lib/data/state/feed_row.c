/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the key of each event of a feed, so that watches agree with all other readers.
 *
 * It uses the current leaf without the values of later ops. That is exact for the last op of a
 * path, so a reader that applies all events has the right value. A rewind would be exact for the
 * earlier ops too, but would take quadratic time for a key that is often written.
 */
#include "state/feed_row.h"

#include "base/error.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "state/excluded_rows.h"
#include "state/merge_missing.h"
#include "state/point_read.h"
#include "state/read_error.h"
#include "state/rules_filter.h"

struct msy_feed_rows {
    struct msy_feed_rows_params params;
    struct msy_view view;
    struct msy_buf value; /* The event's value, which outlives the transaction. */
    uint64_t known_lsn;   /* The end of the log when the view was made, or 0. */
    uint64_t rules_lsn;   /* The reader has seen nothing under the rules before this LSN. */
};

meshsync_status msy_feed_rows_new(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                  const struct msy_feed_rows_params *params)
{
    struct msy_feed_rows *rows = (struct msy_feed_rows *)msy_new(feed->alloc, sizeof *rows);
    if (rows == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    feed->rows = rows;
    msy_buf_init(&rows->value, feed->alloc, MSY_CHANGE_BYTES_MAX);
    rows->params = *params;
    return params->resumed ? MESHSYNC_OK : msy_history_last_lsn(txn, &rows->rules_lsn);
}

static void feed_row_close_view(struct msy_feed_rows *rows)
{
    if (rows->view.alloc != NULL) {
        msy_view_fini(&rows->view);
    }
}

void msy_feed_rows_free(struct msy_feed_reader *feed)
{
    if (feed->rows != NULL) {
        feed_row_close_view(feed->rows);
        msy_buf_fini(&feed->rows->value);
        msy_free(feed->alloc, feed->rows, sizeof *feed->rows);
        feed->rows = NULL;
    }
}

meshsync_status msy_feed_rows_note(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                   meshsync_bytes collection, meshsync_bytes path)
{
    uint32_t number = 0;
    /* A feed of control records delivers the op itself. */
    if (feed->control || feed->parsed_lsn <= feed->rows->rules_lsn || path.len <= 2 ||
        path.len > MESHSYNC_NAME_BYTES_MAX + 2 ||
        !msy_bytes_equal(collection, msy_key_name(MESHSYNC_RULES_COLLECTION))) {
        return MESHSYNC_OK;
    }
    const meshsync_bytes name = msy_bytes(path.data, path.len - 2); /* Without the terminator. */
    const meshsync_status status = msy_collection_matches(name, msy_key_name(feed->collection))
                                       ? msy_control_number(txn, feed->space, name, &number)
                                       : MESHSYNC_E_NOT_FOUND;
    feed->outdated = feed->outdated || status == MESHSYNC_OK; /* Only data gives it a number. */
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Gives the view the current schema and rules of a collection. */
static meshsync_status feed_row_enter(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                      const char *collection, meshsync_error *error)
{
    struct msy_feed_rows *rows = feed->rows;
    struct msy_view *view = &rows->view;
    uint64_t last = 0;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    if (status == MESHSYNC_OK && (last != rows->known_lsn || view->space != feed->space)) {
        feed_row_close_view(rows);
        status = msy_view_init(view, feed->alloc, txn, NULL, feed->space, &rows->params.merge);
        view->rules = rows->params.rules;
        view->unmerged = rows->params.unmerged;
        view->brief = view->fleeting = true;
        rows->known_lsn = status == MESHSYNC_OK ? last : 0;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the log cannot be read");
    }
    view->txn = txn;
    view->stamp = 0;
    view->excludes = MSY_EXCLUDES_UNKNOWN;
    status = msy_view_schema(view, msy_key_name(collection), error);
    if (status == MESHSYNC_OK && !view->checker_known &&
        (status = msy_filter_load(view)) != MESHSYNC_OK) {
        return msy_filter_fail(view, status, error);
    }
    return status;
}

/* Loads the values that the path had after the event and still has. Sets *live if the event's own
 * value is among them. */
static meshsync_status feed_row_load(struct msy_view *view, const meshsync_event *event, bool *live)
{
    meshsync_bytes stored;
    const meshsync_bytes key =
        msy_key_state(view->key, view->space, view->schema.collection, event->key);
    view->key_len = key.len;
    msy_leaf_reset(&view->leaf);
    meshsync_status status = msy_store_get(view->txn, MSY_TABLE_STATE, key, &stored);
    status = status == MESHSYNC_OK ? msy_view_leaf(view, key, stored, &view->leaf) : status;
    for (uint32_t i = view->leaf.entries_count; i > 0 && status == MESHSYNC_OK; i--) {
        const struct msy_leaf_entry *entry = &view->leaf.entries[i - 1];
        const bool same = entry->lsn == event->lsn;
        *live = *live || (same && entry->index == event->op_index);
        if (entry->kind != MSY_OP_VALUE || entry->lsn > event->lsn ||
            (same && entry->index > event->op_index)) {
            msy_leaf_remove(&view->leaf, i - 1);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns E_NOT_FOUND if the event's own value breaks the rules. */
static meshsync_status feed_row_check(struct msy_view *view, const meshsync_event *event,
                                      meshsync_error *error)
{
    const meshsync_sibling own = {.value = event->value, .lsn = event->lsn};
    const meshsync_status status =
        view->checker != NULL ? view->rules->check(view->checker, view, event->key, &own, NULL)
                              : MESHSYNC_OK;
    return status == MESHSYNC_OK          ? status
           : status == MESHSYNC_E_REFUSED ? MESHSYNC_E_NOT_FOUND
                                          : msy_filter_fail(view, status, error);
}

static meshsync_status feed_row_read(struct msy_feed_rows *rows, meshsync_event *event,
                                     meshsync_error *error)
{
    meshsync_entry entry;
    meshsync_status status = msy_view_show(&rows->view, &entry, error);
    status = status == MESHSYNC_OK ? rows->params.extreme(&rows->view, &entry, error) : status;
    if (status != MESHSYNC_OK || entry.kind != 0) {
        return status;
    }
    if (msy_merge_is_missing(&rows->view, &entry)) {
        return msy_merge_fail(&rows->view, NULL, error);
    }
    event->type = MESHSYNC_EVENT_PUT;
    event->value = entry.value;
    if (rows->view.unmerged && entry.siblings_count > 1 &&
        rows->view.schema.view == MESHSYNC_VIEW_MV) {
        event->value.reserved = MESHSYNC_MERGE_MISSING; /* The caller reads all siblings. */
    }
    if (entry.value.bytes.len == 0) {
        event->value.bytes = msy_key_name("");
        return MESHSYNC_OK;
    }
    msy_buf_reset(&rows->value);
    status = msy_buf_append(&rows->value, entry.value.bytes.data, entry.value.bytes.len);
    event->value.bytes = msy_buf_bytes(&rows->value);
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "no memory for the value");
}

meshsync_status msy_feed_rows_show(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                   meshsync_event *event, meshsync_error *error)
{
    struct msy_view *view = &feed->rows->view;
    const bool put = event->type == MESHSYNC_EVENT_PUT;
    bool live = false;
    if ((!put && event->type != MESHSYNC_EVENT_DELETE) ||
        msy_collection_is_reserved(event->collection)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = feed_row_enter(feed, txn, event->collection, error);
    if (status != MESHSYNC_OK ||
        (view->schema.type != MESHSYNC_REGISTER && view->schema.type != MESHSYNC_MAP)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if ((status = feed_row_load(view, event, &live)) != MESHSYNC_OK) {
        return msy_fail_read(error, status, "the record of an event's key is damaged");
    }
    const meshsync_bytes payload = feed->change->ops[event->op_index].payload;
    /* An edited row is read as a leaf, because it may hold cells of excluded changes. */
    const bool reverts =
        put && msy_value_stamps(payload, &event->value).len > 0 && msy_view_may_exclude(view);
    if (reverts && !live) {
        const struct msy_leaf_entry own = {.lsn = event->lsn,
                                           .index = event->op_index,
                                           .kind = MSY_OP_VALUE,
                                           .payload = payload,
                                           .payload_len = (uint32_t)payload.len};
        msy_leaf_reset(&view->leaf);
        if ((status = msy_leaf_add(&view->leaf, &own)) != MESHSYNC_OK) {
            return msy_fail(error, status, "no memory for the value");
        }
    }
    status = put && !reverts && (!live || view->leaf.entries_count == 1)
                 ? feed_row_check(view, event, error)
                 : feed_row_read(feed->rows, event, error);
    if (status == MESHSYNC_E_NOT_FOUND && put) {
        event->type = MESHSYNC_EVENT_DELETE;
        event->value = (meshsync_value){.type = MESHSYNC_VALUE_NIL};
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
