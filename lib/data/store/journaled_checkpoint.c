/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the checkpoint, the B-tree row that says where replay of the journal starts. */
#include "store/encrypted.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

enum { CHECKPOINT_BYTES = 40 };

/* Gets the number of the B-tree's last commit. */
meshsync_status msy_journaled_last_commit(struct journaled_store *store, uint64_t *commit)
{
    struct msy_store_txn *tree = NULL;
    meshsync_status status = msy_store_begin(store->tree, MSY_TXN_READ, &tree);
    if (status == MESHSYNC_OK) {
        *commit = msy_lmdb_txn_id(tree);
        msy_store_abort(tree);
    }
    return status;
}

meshsync_status msy_journaled_checkpoint(struct journaled_store *store, struct msy_store_txn *tree,
                                         struct msy_journal_checkpoint *checkpoint)
{
    meshsync_bytes row;
    const meshsync_status status =
        msy_store_get(tree, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL), &row);
    *checkpoint = (struct msy_journal_checkpoint){0};
    if (status == MESHSYNC_E_NOT_FOUND) {
        checkpoint->from.base =
            msy_lmdb_commit_id(store->tree, msy_lmdb_txn_id(msy_encrypted_below(tree)));
        return checkpoint->from.base != 0 ? MESHSYNC_OK : MESHSYNC_E_IO;
    }
    if (status != MESHSYNC_OK || row.len != CHECKPOINT_BYTES) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_STORE_VERSION;
    }
    checkpoint->from =
        (struct msy_journal_position){msy_get_be64(row.data), msy_get_be64(row.data + 8),
                                      msy_get_be64(row.data + 16), msy_get_be64(row.data + 24)};
    checkpoint->required = msy_get_be64(row.data + 32);
    return MESHSYNC_OK;
}

meshsync_status msy_journaled_put_checkpoint(struct msy_store_txn *tree,
                                             const struct msy_journal_checkpoint *checkpoint)
{
    uint8_t row[CHECKPOINT_BYTES];
    msy_put_be64(row, checkpoint->from.base);
    msy_put_be64(row + 8, checkpoint->from.salt);
    msy_put_be64(row + 16, checkpoint->from.count);
    msy_put_be64(row + 24, checkpoint->from.next);
    msy_put_be64(row + 32, checkpoint->required);
    return msy_store_put(tree, MSY_TABLE_META, msy_key_name(MSY_META_JOURNAL),
                         msy_bytes(row, sizeof row), MSY_PUT_ANY);
}
