/* SPDX-License-Identifier: Apache-2.0 */
/* Point reads. A read returns the value at one path, and a causal context that a later write can
 * use to supersede that value. Declared in state/state.h and state/point_read.h. */
#include "state/point_read.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/excluded_rows.h"
#include "state/history_available.h"
#include "state/merge_rules.h"
#include "state/read_error.h"
#include "state/read_set.h"
#include "state/redaction_proof.h"
#include "state/rewind.h"
#include "state/rules_filter.h"
#include "wire/value.h"

#define VIEW_PROVISIONAL_FIRST UINT32_C(0x80000000)

enum { VIEW_SCRATCH_BYTES_MAX = 64u << 20, CONTEXT_BYTES_MAX = 1u << 20 };

meshsync_status msy_view_init(struct msy_view *view, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, struct msy_store_txn *over, uint32_t space,
                              const struct msy_merge_port *merge)
{
    meshsync_bytes id;
    memset(view, 0, sizeof *view);
    view->alloc = alloc;
    view->txn = txn;
    view->over = over;
    view->space = space;
    if (merge != NULL) {
        view->merge = *merge;
    }
    msy_leaf_init(&view->leaf, alloc);
    msy_buf_init(&view->context, alloc, CONTEXT_BYTES_MAX);
    msy_buf_init(&view->scratch, alloc, VIEW_SCRATCH_BYTES_MAX);
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &id);
    if (status == MESHSYNC_OK && id.len == sizeof view->store_id) {
        memcpy(view->store_id, id.data, sizeof view->store_id);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT
                                                                   : status;
}

void msy_view_fini(struct msy_view *view)
{
    msy_checker_release(view->checker);
    view->checker = NULL;
    if (view->merger != NULL) {
        view->merge.rows->free(view->merger);
        view->merger = NULL;
    }
    msy_leaf_fini(&view->leaf);
    msy_buf_fini(&view->context);
    msy_buf_fini(&view->scratch);
    msy_free(view->alloc, view->order, view->order_cap * sizeof *view->order);
    view->order = NULL;
    view->order_cap = 0;
}

static bool view_begins_with(meshsync_bytes key, meshsync_bytes start)
{
    return key.data != NULL && key.len >= start.len && memcmp(key.data, start.data, start.len) == 0;
}

/* Checks whether a key was not found only because its stored copy is damaged. A damaged row stays
 * in place, so it would be next to the position of the missing key. The checksums of the
 * neighbouring leaves reveal such damage, because they cover the key. */
static meshsync_status view_absent(struct msy_view *view, meshsync_bytes key,
                                   const struct msy_store_neighbours *beside, bool verified)
{
    const struct msy_store_row *rows[] = {&beside->before, &beside->after};
    for (size_t i = 0; i < 2 && !verified; i++) {
        if (rows[i]->key.data != NULL && !msy_leaf_intact(rows[i]->key, rows[i]->value)) {
            return msy_store_flag_leaf(view->txn, key, MESHSYNC_E_STORE_CORRUPT);
        }
    }
    view->absent =
        !view_begins_with(beside->after.key, key) && !view_begins_with(beside->newer.key, key);
    return MESHSYNC_E_NOT_FOUND;
}

static meshsync_status view_stored(struct msy_view *view, meshsync_bytes key, meshsync_bytes *value)
{
    struct msy_store_neighbours beside = {.before = {{NULL, 0}, {NULL, 0}}};
    view->absent = false;
    if (view->over != NULL) {
        meshsync_status status = msy_store_get(view->over, MSY_TABLE_STATE, key, value);
        return status == MESHSYNC_E_NOT_FOUND
                   ? msy_store_get(view->txn, MSY_TABLE_STATE, key, value)
                   : status;
    }
    if (view->gap != NULL) {
        struct msy_store_gap *gap = view->gap;
        meshsync_status status = msy_store_look_ahead(view->txn, MSY_TABLE_STATE, key, value, gap);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = view_absent(view, key, &gap->beside, gap->verified);
            gap->verified = status == MESHSYNC_E_NOT_FOUND;
        }
        return status;
    }
    meshsync_status status = msy_store_look(view->txn, MSY_TABLE_STATE, key, value, &beside);
    return status == MESHSYNC_E_NOT_FOUND ? view_absent(view, key, &beside, false) : status;
}

meshsync_status msy_view_value(struct msy_view *view, meshsync_bytes key, meshsync_bytes *value)
{
    const meshsync_status status = view_stored(view, key, value);
    if (status != MESHSYNC_E_NOT_FOUND || !msy_view_is_pinned(view)) {
        return status;
    }
    view->absent = false;
    *value = msy_bytes(NULL, 0);
    return MESHSYNC_OK;
}

meshsync_status msy_view_leaf(const struct msy_view *view, meshsync_bytes key, meshsync_bytes value,
                              struct msy_leaf *leaf)
{
    meshsync_status status = MESHSYNC_OK;
    if (value.data == NULL && msy_view_is_pinned(view)) {
        msy_leaf_reset(leaf);
    } else if ((status = msy_leaf_read(leaf, key, value)) != MESHSYNC_OK) {
        return msy_store_flag_leaf(view->txn, key, status);
    }
    if (view->rewind != NULL) {
        if (view->cut != NULL) {
            msy_cut_enter(view->cut, key, view->rewind);
        }
        status = msy_rewind(view->rewind, key, leaf);
    }
    return status != MESHSYNC_OK || view->now_ms == 0
               ? status
               : msy_leaf_drop_expired(view->txn, key, leaf, view->now_ms);
}

/*
 * Gives a provisional number to a collection that has only uncommitted writes. A collection gets
 * its real number only when its first data is committed. Without provisional numbers, two new
 * collections would have the same state keys. Provisional numbers come from a range that the store
 * never uses.
 */
static meshsync_status view_provisional_number(struct msy_view *view, meshsync_bytes name)
{
    uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX];
    uint8_t number_key[9];
    uint8_t value[4];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes last;
    meshsync_bytes last_name;
    uint32_t number = VIEW_PROVISIONAL_FIRST;
    meshsync_status status =
        msy_control_number(view->over, view->space, name, &view->schema.collection);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = msy_store_iter_open(view->over, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek_before(
        iter, msy_key_collection_number(number_key, view->space, UINT32_MAX), &last, &last_name);
    if (status == MESHSYNC_OK && last.len == sizeof number_key && last.data[4] == 1) {
        number = msy_get_be32(last.data + 5) + 1;
    }
    msy_store_iter_close(iter);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    msy_put_be32(value, number);
    status = msy_store_put(view->over, MSY_TABLE_NAMES, msy_key_collection(key, view->space, name),
                           msy_bytes(value, sizeof value), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(view->over, MSY_TABLE_NAMES,
                               msy_key_collection_number(number_key, view->space, number), name,
                               MSY_PUT_ANY);
    }
    view->schema.collection = number;
    return status;
}

static __attribute__((noinline)) meshsync_status
view_load_schema(struct msy_view *view, meshsync_bytes collection, meshsync_error *error)
{
    view->schema_known = false;
    view->checker_known = false;
    view->filters = view->rules != NULL;
    if (view->cut != NULL) {
        view->rewind->from = view->cut->from; /* Reset the value that msy_cut_enter() set for the
                                                 previous path. */
    }
    meshsync_status status = msy_schema_find_past(
        view->txn, view->space, collection, view->past_schema ? view->rewind : NULL, &view->schema);
    if (status == MESHSYNC_OK && view->over != NULL && view->schema.collection == 0) {
        status = view_provisional_number(view, collection);
    }
    if (status == MESHSYNC_OK) {
        /* Check that this collection's history reaches back to the cut, because each collection has
         * its own retention. */
        status = view->cut != NULL && view->schema.collection != 0
                     ? msy_horizon_check_cut(view->txn, view->space, view->schema.collection,
                                             view->cut, error)
                     : MESHSYNC_OK;
        view->schema_known = status == MESHSYNC_OK;
        return status;
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                  "there is no collection \"%.*s\"", (int)collection.len,
                                  (const char *)collection.data)
               : msy_fail(error, status, "the collection's schema cannot be read");
}

meshsync_status msy_view_schema(struct msy_view *view, meshsync_bytes collection,
                                meshsync_error *error)
{
    if (view->schema_known && msy_bytes_equal(collection, msy_key_name(view->schema.name))) {
        return MESHSYNC_OK;
    }
    return view_load_schema(view, collection, error);
}

/* Writes the context of the leaf's first `count` entries. */
static inline meshsync_status view_context(struct msy_view *view, uint32_t count)
{
    struct msy_buf *context = &view->context;
    const size_t most = 1 + sizeof view->store_id + (size_t)count * 2 * MSY_VARINT_BYTES_MAX;
    const struct msy_leaf_entry *entries = view->leaf.entries;
    msy_buf_reset(context);
    meshsync_status status = most <= context->cap ? MESHSYNC_OK : msy_buf_reserve(context, most);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t *const start = context->data;
    uint8_t *at = start;
    *at++ = 1;
    memcpy(at, view->store_id, 8);
    at += 8;
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].lsn != UINT64_MAX) { /* An uncommitted write has no dot yet. */
            at += msy_put_varint(at, entries[i].lsn);
            at += msy_put_varint(at, entries[i].index);
        }
    }
    context->len = (size_t)(at - start);
    return MESHSYNC_OK;
}

/* True if the path holds exactly one value, which is the usual case. */
static inline bool view_is_plain(const struct msy_view *view)
{
    const struct msy_leaf *leaf = &view->leaf;
    return leaf->entries_count == 1 && !leaf->has_counter &&
           leaf->entries[0].kind == MSY_OP_VALUE && leaf->entries[0].payload.data != NULL;
}

/* Sets the key and the context of an entry, for a leaf with `count` entries. */
static inline meshsync_status view_show_place(struct msy_view *view, uint32_t count,
                                              meshsync_entry *entry, meshsync_error *error)
{
    view->ordered = view->merged = view->reverted = false;
    view->cell_siblings = 0;
    entry->key =
        msy_bytes(view->key + MSY_STATE_PREFIX_BYTES, view->key_len - MSY_STATE_PREFIX_BYTES);
    const meshsync_status status = view->brief ? MESHSYNC_OK : view_context(view, count);
    entry->context = (meshsync_bytes){view->context.data, view->brief ? 0 : view->context.len};
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "no memory for the context");
}

/* Returns false for a row with conflicting cells, whose siblings must be counted, and for one that
 * may have cells of excluded changes. */
static inline bool view_show_plain(struct msy_view *view, meshsync_entry *entry)
{
    view->siblings_count = entry->siblings_count = 1;
    entry->kind = 0;
    view->expiry_ms = msy_value_decode_timed(view->leaf.entries[0].payload, &entry->value);
    const meshsync_bytes stamps = msy_value_stamps(view->leaf.entries[0].payload, &entry->value);
    return stamps.len == 0 ||
           ((stamps.data[0] & MSY_STAMPS_CONFLICT) == 0 &&
            (view->excludes == MSY_EXCLUDES_NONE || !msy_view_may_exclude(view)));
}

static __attribute__((noinline)) meshsync_status
view_show_any(struct msy_view *view, meshsync_entry *entry, meshsync_error *error)
{
    memset(entry, 0, sizeof *entry);
    view->siblings_count = 0;
    view->expiry_ms = 0;
    meshsync_status status = view_show_place(view, view->leaf.entries_count, entry, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The context includes hidden values, so that a conditional write can replace them. */
    status = msy_filter_leaf(view, msy_bytes(view->key, view->key_len), &view->leaf);
    if (status != MESHSYNC_OK) {
        return msy_filter_fail(view, status, error);
    }
    if (view_is_plain(view) && view_show_plain(view, entry)) {
        return MESHSYNC_OK;
    }
    uint32_t kind = msy_merge_kind(&view->leaf, view->schema.type);
    switch (kind) {
    case MSY_OP_ERASE: return MESHSYNC_E_NOT_FOUND;
    case MSY_OP_ADD:
        entry->kind = 1;
        entry->value.type = MESHSYNC_VALUE_INT;
        entry->value.integer = msy_leaf_sum(&view->leaf);
        return MESHSYNC_OK;
    case MSY_OP_MEMBER: entry->kind = 2; break;
    case MSY_OP_MARKER: entry->kind = 3; break;
    default:
        status = msy_merge_choose(view, kind, &entry->value);
        entry->siblings_count =
            view->cell_siblings != 0 ? view->cell_siblings : view->siblings_count;
        if (kind != MSY_OP_VALUE) {
            entry->value.type = MESHSYNC_VALUE_OPAQUE;
        }
        break;
    }
    return status == MESHSYNC_OK || (status == MESHSYNC_E_NOT_FOUND && view->reverted)
               ? status
               : msy_fail_read(error, status, "a stored value cannot be read");
}

meshsync_status msy_view_show(struct msy_view *view, meshsync_entry *entry, meshsync_error *error)
{
    if (view->filters || !view_is_plain(view) || !view_show_plain(view, entry)) {
        return view_show_any(view, entry, error);
    }
    return view_show_place(view, 1, entry, error);
}

meshsync_status msy_view_load_row(struct msy_view *view, meshsync_bytes key, meshsync_bytes value,
                                  meshsync_error *error)
{
    memcpy(view->key, key.data, key.len);
    view->key_len = key.len;
    view->cell_siblings = 0;
    const meshsync_status status = msy_view_leaf(view, key, value, &view->leaf);
    return status == MESHSYNC_OK ? status
                                 : msy_fail_read(error, status,
                                                 status == MESHSYNC_E_STORE_CORRUPT
                                                     ? "a record in the scan is damaged"
                                                     : meshsync_strerror(status));
}

__attribute__((flatten)) meshsync_status msy_view_show_row(struct msy_view *view,
                                                           const struct msy_store_row *row,
                                                           meshsync_entry *entry,
                                                           meshsync_error *error)
{
    const meshsync_status status = msy_view_load_row(view, row->key, row->value, error);
    return status == MESHSYNC_OK ? msy_view_show(view, entry, error) : status;
}

static meshsync_status view_load(struct msy_view *view, meshsync_bytes key, meshsync_error *error)
{
    meshsync_bytes value;
    memmove(view->key, key.data, key.len);
    view->key_len = key.len;
    view->cell_siblings = 0;
    meshsync_status status = msy_view_value(view, key, &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        msy_leaf_reset(&view->leaf);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_view_leaf(view, key, value, &view->leaf);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail_read(error, status, "the record at the path is damaged");
}

static meshsync_status view_at(struct msy_view *view, meshsync_bytes path, meshsync_entry *entry,
                               meshsync_error *error)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_status status =
        view_load(view, msy_key_state(bytes, view->space, view->schema.collection, path), error);
    return status == MESHSYNC_OK ? msy_view_show(view, entry, error) : status;
}

meshsync_status msy_view_exact(struct msy_view *view, meshsync_bytes collection,
                               meshsync_bytes path, meshsync_entry *entry, meshsync_error *error)
{
    meshsync_status status = msy_view_schema(view, collection, error);
    return status == MESHSYNC_OK ? view_at(view, path, entry, error) : status;
}

/* Fails the read of a path without a value. A redacted value leaves a row, as a delete does. */
__attribute__((noinline)) static meshsync_status view_missing(const struct msy_view *view,
                                                              meshsync_error *error)
{
    uint8_t end[MSY_KEY_BYTES_MAX];
    size_t end_len = view->key_len;
    const meshsync_status status =
        !view->absent && msy_key_after(memcpy(end, view->key, end_len), &end_len)
            ? msy_redactions_check(view, msy_bytes(view->key, view->key_len),
                                   msy_bytes(end, end_len), error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "no value at this path")
                                 : status;
}

__attribute__((flatten)) meshsync_status msy_view_get(struct msy_view *view,
                                                      meshsync_bytes collection,
                                                      meshsync_bytes path, meshsync_entry *entry,
                                                      meshsync_error *error)
{
    bool below = false;
    memset(entry, 0, sizeof *entry);
    meshsync_status status = msy_view_schema(view, collection, error);
    if (status != MESHSYNC_OK) {
        msy_reads_add_in(view, collection, path);
        return status;
    }
    if (!msy_path_valid(path)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the path is malformed or too long");
    }
    status = view_at(view, path, entry, error);
    /* A value that the transaction has put itself says nothing about the stored one, unless it
     * keeps stored cells. */
    if (view->reads != NULL && (view->reads->patches || status != MESHSYNC_OK ||
                                !view_is_plain(view) || view->leaf.entries[0].lsn != UINT64_MAX)) {
        msy_reads_add(view, path);
    }
    if (status == MESHSYNC_E_NOT_FOUND &&
        (view->schema.type == MESHSYNC_SET || view->schema.type == MESHSYNC_MAP ||
         msy_schema_is_mixed(&view->schema))) {
        status = msy_view_below(view, msy_bytes(view->key, view->key_len), &below);
        if (status == MESHSYNC_OK && below) {
            entry->kind = 3;
            return MESHSYNC_OK;
        }
        status = status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    return status == MESHSYNC_E_NOT_FOUND ? view_missing(view, error) : status;
}

meshsync_status msy_view_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling,
                                 meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (!view->ordered && view->cell_siblings == 0) {
        uint32_t kind = msy_merge_kind(&view->leaf, view->schema.type);
        if (kind == MSY_OP_ERASE || kind == MSY_OP_ADD) {
            return MESHSYNC_E_END;
        }
        status = msy_merge_sort(view, kind);
    }
    if (status == MESHSYNC_OK &&
        index >= (view->cell_siblings != 0 ? view->cell_siblings : view->siblings_count)) {
        return MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK) {
        status = (view->cell_siblings != 0 ? msy_merge_cell_sibling
                                           : msy_merge_sibling)(view, index, sibling);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail_read(error, status, "a sibling cannot be read");
}

meshsync_status msy_view_contains(struct msy_view *view, meshsync_bytes collection,
                                  meshsync_bytes path, meshsync_error *error)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_status status = msy_view_schema(view, collection, error);
    if (status != MESHSYNC_OK) {
        msy_reads_add_in(view, collection, path);
        return status;
    }
    if (!msy_path_valid(path)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the path is malformed or too long");
    }
    msy_reads_add(view, path);
    status =
        view_load(view, msy_key_state(bytes, view->space, view->schema.collection, path), error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < view->leaf.entries_count; i++) {
        if (view->leaf.entries[i].kind == MSY_OP_MEMBER) {
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_NOT_FOUND;
}
