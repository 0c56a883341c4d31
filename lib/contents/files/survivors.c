/* SPDX-License-Identifier: Apache-2.0 */
/* A node that had both the file and its copy records the content. Every node can also recognize an
 * edit, or what may be a rename, from the history of the erased key. */
#include "files/survivors.h"

#include <stdio.h>

#include "base/removed_words.h"
#include "files/references.h"
#include "files/survivor_moves.h"

enum { SURVIVORS_HEAD_BYTES = 16 }; /* Of a stamp. */

meshsync_status msy_survivors_stamp(struct msy_erased *erased, const struct msy_pathlog_decoded *op,
                                    struct msy_buf *stamp)
{
    struct msy_change_header *header = &erased->pathlog.parsed->header;
    const uint8_t *signature = NULL;
    meshsync_bytes head, body;
    msy_buf_reset(stamp);
    if (op->kind != MSY_OP_CLEAR) {
        return MESHSYNC_OK;
    }
    if (msy_change_parse_header(erased->change->bytes, header, &head, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    (void)msy_buf_begin(stamp);
    (void)msy_buf_append_be64(stamp, erased->change->lsn);
    (void)msy_buf_append_be64(stamp, header->hlc);
    (void)msy_buf_append(stamp, op->payload.data, op->payload.len);
    return msy_buf_end(stamp, 0);
}

meshsync_status msy_survivors_add(struct msy_buf *found, struct msy_cstore_place place)
{
    const size_t start = msy_buf_begin(found);
    (void)msy_buf_append(found, place.collection.data, place.collection.len);
    (void)msy_buf_append_u8(found, 0);
    (void)msy_buf_append_be16(found, (uint16_t)place.path.len);
    (void)msy_buf_append(found, place.path.data, place.path.len);
    return msy_buf_end(found, start);
}

struct msy_cstore_place msy_survivors_next(const struct msy_buf *found, size_t *offset)
{
    const meshsync_bytes name = msy_key_name((const char *)found->data + *offset);
    const uint8_t *path = name.data + name.len + 3;
    const size_t len = msy_get_be16(path - 2);
    *offset += name.len + 3 + len;
    return (struct msy_cstore_place){name, msy_bytes(path, len)};
}

/* Loads a change if it is concurrent with the erasure. An excluded one counts too: the log has its
 * values, and they return if its author is reinstated. */
static meshsync_status survivors_load(const struct msy_survivors *at, struct msy_keylog *keylog,
                                      const meshsync_history_change *change,
                                      struct msy_pathlog_change **loaded)
{
    const meshsync_bytes stamp = at->stamp;
    struct msy_vector seen;
    bool was_seen = true;
    bool follows = false;
    if (stamp.len < SURVIVORS_HEAD_BYTES) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    if (change->hlc >= msy_get_be64(stamp.data + 8)) {
        status = msy_clear_follows(at->txn, keylog->alloc, keylog->space, change->lsn,
                                   msy_get_be64(stamp.data), &follows);
    }
    if (status != MESHSYNC_OK || follows) {
        return status;
    }
    msy_vector_init(&seen, keylog->alloc);
    status = msy_clear_read_vector(
        msy_bytes(stamp.data + SURVIVORS_HEAD_BYTES, stamp.len - SURVIVORS_HEAD_BYTES), &seen);
    status =
        status == MESHSYNC_OK ? msy_pathlog_change(&keylog->pathlog, change->lsn, loaded) : status;
    if (status == MESHSYNC_OK) {
        status = msy_history_includes(at->txn, keylog->space, &seen, &(*loaded)->actor,
                                      (*loaded)->seq, &was_seen);
    }
    msy_vector_fini(&seen);
    *loaded = status != MESHSYNC_OK || was_seen ? NULL : *loaded;
    return status;
}

static meshsync_status survivors_visit(const struct msy_survivors *at, struct msy_keylog *keylog,
                                       struct msy_cstore_place place,
                                       const meshsync_history_change *change)
{
    struct msy_pathlog_change *loaded = NULL;
    struct msy_reference reference;
    bool matches = false;
    /* Whatever was written to the key without knowing of the erasure is likely to have its data. */
    bool writes = false;
    for (size_t i = 0; i < change->ops_count; i++) {
        writes |= change->ops[i].type == MESHSYNC_EVENT_PUT;
    }
    if (at->is_branch || (at->root == NULL && writes)) {
        const meshsync_status status =
            writes ? survivors_load(at, keylog, change, &loaded) : MESHSYNC_OK;
        return loaded != NULL ? msy_survivors_add(at->found, place) : status;
    }
    for (size_t i = 0; i < change->ops_count && !matches; i++) {
        matches = at->root == NULL
                      ? change->ops_count == 1 && change->ops[i].type == MESHSYNC_EVENT_DELETE
                      : msy_references_decode(&change->ops[i].value, &reference) &&
                            msy_root_compare(&reference.root, at->root) == 0;
    }
    if (!matches || at->stamp.len == 0) {
        return matches ? MESHSYNC_E_EXISTS : MESHSYNC_OK;
    }
    const meshsync_status status = survivors_load(at, keylog, change, &loaded);
    if (loaded == NULL || at->root != NULL) {
        return loaded == NULL ? status : MESHSYNC_E_EXISTS;
    }
    return msy_moves_search(at->moves, change->lsn, place, at->found);
}

/* Searches the history of `path` for data of the place. */
static meshsync_status survivors_walk_path(const struct msy_survivors *at,
                                           struct msy_cstore_place place, meshsync_bytes path)
{
    struct msy_alloc *alloc = &at->space->node->alloc;
    const struct msy_keylog_query query = {at->txn, msy_space_in(at->txn, at->space->number),
                                           place.collection, path};
    meshsync_history_change change;
    struct msy_keylog *keylog = msy_new(alloc, sizeof *keylog);
    if (keylog == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const uint32_t mark = msy_store_mark(at->txn);
    meshsync_status status = msy_keylog_init(keylog, alloc, &query, NULL);
    if (status == MESHSYNC_OK) {
        msy_keylog_narrow(keylog, &at->space->node->change_indexes);
    }
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    while (status == MESHSYNC_OK &&
           (status = msy_keylog_next(keylog, at->txn, &change, NULL)) == MESHSYNC_OK) {
        status = survivors_visit(at, keylog, place, &change);
        msy_store_release(at->txn, mark);
    }
    msy_keylog_fini(keylog);
    msy_free(alloc, keylog, sizeof *keylog);
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : msy_files_ended(status);
}

/* An edit that removes a word of a text copies it to a record under the same key. */
static meshsync_status survivors_walk_removed_words(struct msy_survivors at,
                                                    struct msy_cstore_place place)
{
    const uint32_t space = msy_space_in(at.txn, at.space->number);
    struct msy_schema schema = {.collection = 0};
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX], key[MSY_KEY_BYTES_MAX];
    const meshsync_bytes prefix = msy_removed_words_prefix(place.path, bytes);
    const meshsync_status status =
        prefix.len > 0 ? msy_schema_find(at.txn, space, place.collection, &schema) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || schema.collection == 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    struct msy_store_each row = {.txn = at.txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(key, space, schema.collection, prefix)};
    const size_t head = row.prefix.len - prefix.len;
    at.is_branch = true; /* Any concurrent value counts. */
    while (msy_store_each(&row)) {
        row.status =
            survivors_walk_path(&at, place, msy_bytes(row.key.data + head, row.key.len - head));
    }
    return msy_files_ended(row.status);
}

meshsync_status msy_survivors_walk(const struct msy_survivors *at, struct msy_cstore_place place)
{
    const meshsync_status status = survivors_walk_path(at, place, place.path);
    return status == MESHSYNC_OK && at->root == NULL ? survivors_walk_removed_words(*at, place)
                                                     : status;
}

meshsync_status msy_survivors_search(meshsync_space *space, struct msy_store_txn *txn,
                                     const struct msy_cstore_use *use, meshsync_bytes stamp)
{
    return msy_survivors_walk(
        &(struct msy_survivors){.space = space, .txn = txn, .stamp = stamp, .root = &use->root},
        use->place);
}

meshsync_status msy_survivors_note(struct msy_files_space *own, struct msy_store_txn *txn,
                                   const struct msy_content_root *root, struct msy_cstore_use *use,
                                   meshsync_bytes stamp)
{
    uint8_t bytes[MSY_ROOT_BYTES];
    const meshsync_bytes key = msy_root_write(root, bytes);
    meshsync_status status =
        stamp.len > 0 ? msy_files_row_get(own, MSY_ROW_SURVIVOR, key) : MESHSYNC_OK;
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    memset(use, 0, sizeof *use);
    do {
        status = msy_cstore_use_next(own->store, root, use);
        status = status == MESHSYNC_OK ? msy_survivors_search(own->space, txn, use, stamp) : status;
    } while (status == MESHSYNC_OK);
    if (status != MESHSYNC_E_EXISTS) {
        return msy_files_ended(status);
    }
    meshsync_error alarm = {.status = MESHSYNC_OK};
    (void)snprintf(alarm.message, sizeof alarm.message,
                   "a copy of an erased file remains in space \"%s\": run 'meshnode erase' here "
                   "with only the space, to get the command that removes it",
                   own->space->name);
    msy_node_alarm(own->files->node, own->space->number, &alarm);
    return msy_files_row_put(own, MSY_ROW_SURVIVOR, key, msy_bytes(NULL, 0));
}
