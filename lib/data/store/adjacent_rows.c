/* SPDX-License-Identifier: Apache-2.0 */
/* Implements msy_store_look(), which gets a row or, if the key is missing, its neighbouring
 * rows. */
#include <string.h>

#include "base/buf.h"
#include "store/store_ops.h"

meshsync_status msy_store_look_slowly(struct msy_store_txn *txn, enum msy_table table,
                                      meshsync_bytes key, meshsync_bytes *value,
                                      struct msy_store_neighbours *beside)
{
    struct msy_store_iter *iter = NULL;
    struct msy_store_row *behind = &beside->after;
    struct msy_store_row *before = &beside->before;
    meshsync_status status = msy_store_get(txn, table, key, value);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = msy_store_iter_open(txn, table, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, key, &behind->key, &behind->value);
    if (status == MESHSYNC_OK) {
        status = msy_store_prev(iter, &before->key, &before->value);
    } else if (status == MESHSYNC_E_END) {
        status = msy_store_seek_before(iter, key, &before->key, &before->value);
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_store_look(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                               meshsync_bytes *value, struct msy_store_neighbours *beside)
{
    memset(beside, 0, sizeof *beside);
    *value = (meshsync_bytes){NULL, 0};
    if ((table != MSY_TABLE_LOG && table != MSY_TABLE_STATE) || key.len == 0 ||
        key.len > MSY_STORE_KEY_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    if (msy_store_read_fails(txn)) {
        return txn->failed;
    }
    return txn->ops->look != NULL ? txn->ops->look(txn, table, key, value, beside)
                                  : msy_store_look_slowly(txn, table, key, value, beside);
}

meshsync_status msy_store_look_ahead(struct msy_store_txn *txn, enum msy_table table,
                                     meshsync_bytes key, meshsync_bytes *value,
                                     struct msy_store_gap *gap)
{
    if (gap->verified && gap->from_len > 0 && gap->changes_count == txn->changes_count &&
        gap->releases == msy_store_releases(txn) && key.len <= MSY_STORE_KEY_BYTES_MAX &&
        msy_bytes_compare(key, msy_bytes(gap->from, gap->from_len)) >= 0 &&
        (gap->to.data == NULL || msy_bytes_compare(key, gap->to) < 0)) {
        *value = (meshsync_bytes){NULL, 0};
        return msy_store_read_fails(txn) ? txn->failed : MESHSYNC_E_NOT_FOUND;
    }
    gap->from_len = 0;
    gap->verified = false;
    const meshsync_status status = msy_store_look(txn, table, key, value, &gap->beside);
    if (status == MESHSYNC_E_NOT_FOUND && key.len <= sizeof gap->from) {
        const meshsync_bytes after = gap->beside.after.key;
        const meshsync_bytes newer = gap->beside.newer.key;
        memcpy(gap->from, key.data, key.len);
        gap->from_len = key.len;
        gap->changes_count = txn->changes_count;
        gap->releases = msy_store_releases(txn);
        gap->to = after.data == NULL || (newer.data != NULL && msy_bytes_compare(newer, after) < 0)
                      ? newer
                      : after;
    }
    return status;
}
