/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the history of a key by merging the histories of its path, its descendants and its
 * ancestors, or over the history of a space by reading the log backwards. */
#include "state/key_history.h"

#include "access/device_name.h"
#include "access/membership.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/erasure_list.h"
#include "state/read_error.h"
#include "state/state.h"
#include "state/undo_note.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

/* ---- Max-heap of LSNs ---- */

static meshsync_status keylog_push(struct msy_keylog *keylog, uint64_t lsn)
{
    uint32_t at = keylog->lsns_count;
    if (lsn == 0) {
        return MESHSYNC_OK;
    }
    if (at >= MSY_KEYLOG_PATHS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (!msy_array_grow(keylog->alloc, &keylog->lsns, &keylog->lsns_cap, at + 1,
                        sizeof *keylog->lsns)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    while (at > 0 && keylog->lsns[(at - 1) / 2] < lsn) {
        keylog->lsns[at] = keylog->lsns[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    keylog->lsns[at] = lsn;
    keylog->lsns_count += 1;
    return MESHSYNC_OK;
}

static void keylog_pop(struct msy_keylog *keylog)
{
    uint64_t *lsns = keylog->lsns;
    uint32_t count = keylog->lsns_count - 1;
    uint64_t last = lsns[count];
    uint32_t at = 0;
    for (;;) {
        uint32_t child = 2 * at + 1;
        child += child + 1 < count && lsns[child + 1] > lsns[child] ? 1 : 0;
        if (child >= count || lsns[child] <= last) {
            break;
        }
        lsns[at] = lsns[child];
        at = child;
    }
    lsns[at] = last;
    keylog->lsns_count = count;
}

/* ---- Opening ---- */

/* Pushes the last change that wrote a leaf onto the heap. */
static meshsync_status keylog_leaf(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                   struct msy_leaf *leaf, meshsync_bytes key, meshsync_bytes value)
{
    meshsync_status status = msy_store_flag_leaf(txn, key, msy_leaf_read(leaf, key, value));
    if (status == MESHSYNC_OK) {
        status = keylog_push(keylog, leaf->last_lsn);
    }
    /* If the store is compacted, also push the change that wrote each live value. Following the
     * path's history could miss these changes, because the history ends at the first discarded
     * change. */
    const uint32_t count = msy_store_has_compacted(txn) ? leaf->entries_count : 0;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const uint64_t lsn = leaf->entries[i].lsn;
        struct msy_record record;
        status = msy_history_record_head(txn, lsn, &record);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        status = status == MESHSYNC_OK && lsn != leaf->last_lsn ? keylog_push(keylog, lsn) : status;
    }
    return status;
}

static meshsync_status keylog_leaves(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                     struct msy_leaf *leaf, uint32_t collection)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes path = msy_bytes(keylog->path, keylog->path_len);
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(bytes, keylog->space, collection, path),
                                 .releases = true};
    meshsync_status status = MESHSYNC_OK;
    while (msy_store_each(&row)) {
        row.status = keylog_leaf(keylog, txn, leaf, row.key, row.value);
    }
    status = row.status;
    /* Include the ancestor paths, because a CLEAR op at an ancestor also affects this path. */
    for (size_t len = msy_path_first_bytes(path); len < path.len && status == MESHSYNC_OK;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        meshsync_bytes value;
        meshsync_bytes key =
            msy_key_state(bytes, keylog->space, collection, msy_bytes(path.data, len));
        status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                 : status == MESHSYNC_OK        ? keylog_leaf(keylog, txn, leaf, key, value)
                                                : status;
    }
    return status;
}

void msy_keylog_narrow(struct msy_keylog *keylog, struct msy_change_indexes *indexes)
{
    keylog->focus = (struct msy_focus){indexes, msy_key_name(keylog->collection),
                                       msy_bytes(keylog->path, keylog->path_len)};
    keylog->erasures.focus = &keylog->focus;
    msy_focus_apply(&keylog->focus, &keylog->pathlog);
}

meshsync_status msy_keylog_init(struct msy_keylog *keylog, struct msy_alloc *alloc,
                                const struct msy_keylog_query *of, meshsync_error *error)
{
    struct msy_schema schema = {.collection = 0};
    struct msy_leaf leaf;
    memset(keylog, 0, sizeof *keylog);
    keylog->alloc = alloc;
    keylog->space = of->space;
    memcpy(keylog->path, of->path.data, of->path.len);
    keylog->path_len = of->path.len;
    msy_buf_init(&keylog->copy, alloc, MSY_CHANGE_BYTES_MAX);
    msy_pathlog_init(&keylog->pathlog, alloc, of->txn, of->space);
    keylog->pathlog.copy = &keylog->copy;
    msy_lineage_init(&keylog->lineage_buf, alloc);
    keylog->lineage.size = sizeof keylog->lineage;
    keylog->pathlog.parsed = (struct msy_change *)msy_new(alloc, sizeof(struct msy_change));
    if (keylog->pathlog.parsed == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_change_init(keylog->pathlog.parsed, alloc);
    if (of->collection.len == 0 && of->path.len == 0) {
        const meshsync_status read = msy_history_last_lsn(of->txn, &keylog->unread);
        return read == MESHSYNC_OK ? read : msy_fail(error, read, "the log cannot be read");
    }
    meshsync_status status =
        of->collection.len == 0
            ? msy_control_number(of->txn, of->space, of->collection, &schema.collection)
            : msy_schema_find(of->txn, of->space, of->collection, &schema);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND
                   ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                      "there is no collection \"%.*s\"", (int)of->collection.len,
                                      (const char *)of->collection.data)
                   : msy_fail(error, status, "the collection's schema cannot be read");
    }
    memcpy(keylog->collection, schema.name, sizeof keylog->collection);
    if (schema.collection == 0 && of->collection.len > 0) {
        return MESHSYNC_OK; /* The collection has no data yet. */
    }
    msy_leaf_init(&leaf, alloc);
    status = keylog_leaves(keylog, of->txn, &leaf, schema.collection);
    msy_leaf_fini(&leaf);
    if (status == MESHSYNC_E_LIMIT) {
        return msy_fail(error, status,
                        "the path has more than %d descendants; request the history of one of them",
                        MSY_KEYLOG_PATHS_MAX);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail_read(error, status, "the history of the path cannot be read");
}

void msy_keylog_fini(struct msy_keylog *keylog)
{
    msy_erasure_mask_free(keylog->erasures.mask);
    msy_pathlog_fini(&keylog->pathlog);
    msy_buf_fini(&keylog->copy);
    msy_lineage_fini(&keylog->lineage_buf);
    msy_free(keylog->alloc, (void *)keylog->names, keylog->names_cap * sizeof *keylog->names);
    msy_free(keylog->alloc, keylog->lsns, keylog->lsns_cap * sizeof *keylog->lsns);
    msy_free(keylog->alloc, keylog->ops, keylog->ops_cap * sizeof *keylog->ops);
}

/* ---- Reading ---- */

static meshsync_status keylog_report_op(struct msy_keylog *keylog,
                                        const struct msy_pathlog_change *found,
                                        const struct msy_pathlog_op *at)
{
    struct msy_pathlog_decoded decoded;
    if (!msy_array_grow(keylog->alloc, &keylog->ops, &keylog->ops_cap, keylog->ops_count + 1,
                        sizeof *keylog->ops)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_history_op *reported = &keylog->ops[keylog->ops_count];
    memset(reported, 0, sizeof *reported);
    msy_pathlog_read(found, at, &decoded);
    reported->key = decoded.path;
    bool is_erased = at->redacted;
    if (!is_erased && decoded.kind == MSY_OP_VALUE) {
        const struct msy_tip tip = {.actor = found->actor, .seq = found->seq};
        const meshsync_status status = msy_erasure_mask_covers(
            keylog->erasures.mask, keylog->pathlog.txn, msy_key_name(keylog->collection),
            decoded.path, &tip, &is_erased);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    reported->type = is_erased ? MESHSYNC_EVENT_ERASED : msy_feed_type(decoded.kind, false);
    if (!is_erased && (decoded.kind == MSY_OP_VALUE || decoded.kind == MSY_OP_ADD)) {
        (void)msy_value_decode_timed(decoded.payload, &reported->value);
    }
    keylog->ops_count += 1;
    return MESHSYNC_OK;
}

/* Pushes the LSN of the previous write to the op's path onto the heap. The heap has room, because
 * the current change was just popped. */
static meshsync_status keylog_follow(struct msy_keylog *keylog,
                                     const struct msy_pathlog_change *found,
                                     const struct msy_pathlog_op *at)
{
    (void)found;
    return keylog_push(keylog, at->before);
}

typedef meshsync_status (*keylog_fn)(struct msy_keylog *keylog,
                                     const struct msy_pathlog_change *found,
                                     const struct msy_pathlog_op *at);

/* Calls `visit` for a change's ops at the requested path, its descendants and its ancestors. At
 * ancestor paths, only CLEAR ops are visited, unless `visit` is keylog_follow(). */
static meshsync_status keylog_visit(struct msy_keylog *keylog,
                                    const struct msy_pathlog_change *found, keylog_fn visit)
{
    meshsync_bytes collection = msy_key_name(keylog->collection);
    meshsync_bytes path = msy_bytes(keylog->path, keylog->path_len);
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    for (size_t len = msy_path_first_bytes(path); len < path.len && status == MESHSYNC_OK;
         len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len))) {
        msy_pathlog_ops(found, collection, msy_bytes(path.data, len), &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded decoded;
            msy_pathlog_read(found, &ops[i], &decoded);
            status = decoded.kind == MSY_OP_CLEAR || visit == keylog_follow
                         ? visit(keylog, found, &ops[i])
                         : status;
        }
    }
    msy_pathlog_below(found, collection, path, &ops, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = visit(keylog, found, &ops[i]);
    }
    return status;
}

/* Looks up a change's author, tip and commit metadata. */
static meshsync_status keylog_read(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                   const struct msy_change_header *header, struct msy_tip *tip,
                                   struct msy_epoch *epoch)
{
    meshsync_status status = msy_history_epoch(txn, keylog->space, &header->actor, epoch);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_resolve_tip(txn, keylog->space, tip);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_device_name(txn, keylog->space, epoch->device, keylog->device_name);
    return status == MESHSYNC_OK
               ? msy_lineage_read(&keylog->lineage_buf, header->meta, &keylog->lineage)
               : status;
}

/* Adds a name to the change's collections. keylog_names() has reserved the memory. */
static void keylog_add_name(struct msy_keylog *keylog, meshsync_bytes name)
{
    char *copy = (char *)keylog->copy.data + keylog->names_count * sizeof keylog->collection;
    memcpy(copy, name.data, name.len);
    copy[name.len] = '\0';
    keylog->names[keylog->names_count++] = copy;
}

/* Adds the tables of the change's load records, which stand for rows that needed no write. */
static meshsync_status keylog_loaded_names(struct msy_keylog *keylog, meshsync_bytes bytes)
{
    struct msy_change *change = keylog->pathlog.parsed;
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_error error;
    const meshsync_status status = msy_change_parse(change, bytes, &error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    for (uint32_t i = 0; i < change->ops_count; i++) {
        meshsync_bytes rest = change->ops[i].path;
        meshsync_bytes name;
        bool adds = rest.len > 0 && change->collections[change->ops[i].collection].len == 0 &&
                    msy_control_is(rest, "load") && msy_path_next(&rest, scratch, &name) &&
                    msy_path_next(&rest, scratch, &name) && name.len > 0 &&
                    name.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(name) &&
                    keylog->names_count < MSY_CHANGE_COLLECTIONS_MAX;
        for (uint32_t k = 0; adds && k < keylog->names_count; k++) {
            adds = !msy_bytes_equal(name, msy_key_name(keylog->names[k]));
        }
        if (adds) {
            keylog_add_name(keylog, name);
        }
    }
    return MESHSYNC_OK;
}

/* Copies the names of the collections that a change wrote, except the control collection. */
static meshsync_status keylog_names(struct msy_keylog *keylog, meshsync_bytes change,
                                    meshsync_bytes body)
{
    struct msy_cursor cursor;
    meshsync_bytes name;
    uint32_t count = 0;
    if (!msy_change_collections(body, &cursor, &count)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const bool load = msy_note_find(keylog->pathlog.parsed->header.meta, MSY_LOAD_NOTE, &name);
    const uint32_t most = load ? MSY_CHANGE_COLLECTIONS_MAX : count;
    keylog->names_count = 0;
    if (!msy_array_grow(keylog->alloc, (void *)&keylog->names, &keylog->names_cap, most,
                        sizeof *keylog->names) ||
        msy_buf_reserve(&keylog->copy, most * sizeof keylog->collection) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!msy_mp_str(&cursor, &name) || name.len > MESHSYNC_NAME_BYTES_MAX) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        if (name.len > 0) {
            keylog_add_name(keylog, name);
        }
    }
    return load && keylog->names_count < count ? keylog_loaded_names(keylog, change) : MESHSYNC_OK;
}

static meshsync_status keylog_fill(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                   const struct msy_pathlog_change *found,
                                   meshsync_history_change *change)
{
    struct msy_change_header *header = &keylog->pathlog.parsed->header;
    struct msy_epoch epoch;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(found->bytes, header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return msy_store_suspect(txn, found->lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, found->hash, sizeof tip.hash);
    meshsync_status status = keylog_read(keylog, txn, header, &tip, &epoch);
    if (status == MESHSYNC_OK && keylog->collection[0] == '\0' && keylog->path_len == 0) {
        status = keylog_names(keylog, found->bytes, body);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    memset(change, 0, sizeof *change);
    change->size = sizeof *change;
    change->hlc = header->hlc;
    change->lsn = found->lsn;
    change->device_name = keylog->device_name;
    change->lineage = &keylog->lineage;
    change->ops = keylog->ops;
    change->ops_count = keylog->ops_count;
    change->collections = keylog->names;
    change->collections_count = keylog->names_count;
    memcpy(change->actor, header->actor.id, sizeof change->actor);
    memcpy(change->device, epoch.device, sizeof change->device);
    change->local = found->local ? 1 : 0;
    change->erasure = found->ops_count > 0 && msy_erased_is(found) ? 1 : 0;
    change->excluded = found->authorized ? 0 : 1;
    return msy_token_make(&tip, 1, &change->version);
}

static meshsync_status keylog_fill_record(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                          const struct msy_record *record,
                                          meshsync_history_change *change)
{
    struct msy_pathlog_change found = {.lsn = keylog->unread,
                                       .bytes = record->change,
                                       .local = (record->flags & MSY_RECORD_LOCAL) != 0};
    memcpy(found.hash, record->hash, sizeof found.hash);
    const meshsync_status status =
        msy_record_checksum_ok(record, found.lsn)
            ? msy_history_authorized(txn, keylog->space, found.lsn, &found.authorized)
            : msy_store_suspect(txn, found.lsn, MESHSYNC_E_STORE_CORRUPT);
    return status == MESHSYNC_OK ? keylog_fill(keylog, txn, &found, change) : status;
}

static meshsync_status keylog_next_of_space(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                            meshsync_history_change *change, meshsync_error *error)
{
    const uint32_t mark = msy_store_mark(txn);
    for (keylog->names_count = 0; keylog->names_count == 0; keylog->unread--) {
        msy_store_release(txn, mark);
        struct msy_record record;
        meshsync_status status = keylog->unread == 0
                                     ? MESHSYNC_E_END
                                     : msy_history_record_until(txn, &keylog->unread, &record);
        if (status == MESHSYNC_OK && record.space == keylog->space &&
            !msy_record_is_stub(&record)) {
            status = keylog_fill_record(keylog, txn, &record, change);
        }
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END
                       ? status
                       : msy_fail_read(error, status,
                                       "a change in the space's history cannot be read");
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_keylog_next(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                meshsync_history_change *change, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (keylog->collection[0] == '\0' && keylog->path_len == 0) {
        return keylog_next_of_space(keylog, txn, change, error);
    }
    keylog->pathlog.txn = txn;
    keylog->ops_count = 0;
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && keylog->ops_count == 0) {
        msy_store_release(txn, mark);
        struct msy_pathlog_change *found = NULL;
        if (keylog->lsns_count == 0) {
            return MESHSYNC_E_END;
        }
        /* Leave the change on the heap until it is fully read, so that a failed call can be
         * retried. */
        const uint64_t lsn = keylog->lsns[0];
        status = msy_pathlog_change(&keylog->pathlog, lsn, &found);
        if (status == MESHSYNC_OK) {
            status = keylog_visit(keylog, found, keylog_report_op);
        }
        if (status == MESHSYNC_OK && keylog->ops_count > 0) {
            status = keylog_fill(keylog, txn, found, change);
        }
        while (status == MESHSYNC_OK && keylog->lsns_count > 0 && keylog->lsns[0] == lsn) {
            keylog_pop(keylog);
        }
        if (status == MESHSYNC_OK) {
            status = keylog_visit(keylog, found, keylog_follow);
        }
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail_read(error, status, "a change in the path's history cannot be read");
}
