/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_snapshot_secrets(). A secret is a hash of the salt of an op's payload. */
#include <meshsync/basis.h>

#include "api/read.h"

struct secrets_reader {
    meshsync_bytes collection;
    uint32_t number;
    struct msy_pathlog pathlog;
    struct msy_change parsed;
    struct msy_leaf leaf;
    struct msy_buf op;
};

/* Of concurrent values, all nodes choose the one with the lowest op hash. */
static const struct msy_leaf_entry *secrets_choose(const struct msy_leaf *leaf)
{
    const struct msy_leaf_entry *chosen = NULL;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        if (entry->kind == MSY_OP_VALUE &&
            (chosen == NULL ||
             memcmp(entry->op_hash, chosen->op_hash, sizeof entry->op_hash) < 0)) {
            chosen = entry;
        }
    }
    return chosen;
}

static meshsync_status secrets_read(struct secrets_reader *at, meshsync_bytes path,
                                    meshsync_field_secret *secret)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    const meshsync_bytes key = msy_key_state(bytes, at->pathlog.space, at->number, path);
    meshsync_bytes value;
    msy_leaf_reset(&at->leaf);
    meshsync_status status = msy_store_get(at->pathlog.txn, MSY_TABLE_STATE, key, &value);
    status = status == MESHSYNC_OK ? msy_leaf_read(&at->leaf, key, value) : status;
    const struct msy_leaf_entry *entry = status == MESHSYNC_OK ? secrets_choose(&at->leaf) : NULL;
    if (entry == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    struct msy_tag_row row = {at->collection, path, {.lsn = entry->lsn, .op.index = entry->index}};
    status = msy_item_complete(&at->pathlog, &at->parsed, &row, &at->op);
    if (status == MESHSYNC_OK) {
        const meshsync_bytes parts[] = {msy_key_name("meshsync field secret 1"), row.item.op.salts};
        msy_hash(secret->bytes, sizeof secret->bytes, parts, 2);
    }
    return status;
}

static meshsync_status secrets_get(const struct msy_view *view, meshsync_bytes collection,
                                   meshsync_bytes key, meshsync_field_secret *secrets, size_t count,
                                   meshsync_error *error)
{
    struct secrets_reader *at = msy_new(view->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->collection = collection;
    msy_pathlog_init(&at->pathlog, view->alloc, view->txn, view->space);
    msy_change_init(&at->parsed, view->alloc);
    msy_leaf_init(&at->leaf, view->alloc);
    msy_buf_init(&at->op, view->alloc, MSY_ITEM_BYTES_MAX);
    meshsync_status status = msy_control_number(view->txn, view->space, collection, &at->number);
    const uint32_t mark = msy_store_mark(view->txn);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes parts[] = {key, secrets[i].field};
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path;
        status = msy_check_path(&(meshsync_path){parts, 2}, bytes, &path, error);
        status = status == MESHSYNC_OK ? secrets_read(at, path, &secrets[i]) : status;
        msy_store_release(view->txn, mark);
    }
    msy_buf_fini(&at->op);
    msy_leaf_fini(&at->leaf);
    msy_change_fini(&at->parsed);
    msy_pathlog_fini(&at->pathlog);
    msy_free(view->alloc, at, sizeof *at);
    return status;
}

meshsync_status meshsync_snapshot_secrets(meshsync_snapshot *snapshot, const char *collection,
                                          meshsync_bytes key, meshsync_field_secret *secrets,
                                          size_t count, meshsync_error *error)
{
    meshsync_bytes name;
    meshsync_error inner;
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_read_enter(snapshot, collection, &name, error);
    status = status == MESHSYNC_OK ? msy_check_bytes(key, "key", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(secrets, "secrets", error) : status;
    if (status == MESHSYNC_OK && snapshot->past) {
        status = msy_fail(error, MESHSYNC_E_STATE, "only current values have secrets");
    } else if (status == MESHSYNC_OK) {
        status = secrets_get(&snapshot->view, name, key, secrets, count, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "the secret of a field", error);
    }
    return msy_read_release(snapshot, status);
}
