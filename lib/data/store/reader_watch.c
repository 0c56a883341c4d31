/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that the store of a read-only process was deleted or replaced. The kernel keeps the old
 * file readable, so the process would otherwise serve outdated data forever. */
#include "store/reader_watch.h"

#include "store/encrypted.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

/* A check takes about six system calls, which is 0.1% of this interval. */
enum { READER_CHECK_MS = 10 };

void msy_store_watch_reader(struct msy_store *store, const char *id_key, uint64_t (*now_ms)(void))
{
    const struct msy_lmdb_store *tree = (const struct msy_lmdb_store *)journaled_store(store)->tree;
    struct stat file;
    journaled_store(store)->reader = (struct journaled_reader){
        .id_key = id_key,
        .now_ms = now_ms,
        .counts_links = fstat(tree->data_fd, &file) == 0 && file.st_nlink > 0};
}

static bool reader_examine(struct journaled_store *store)
{
    const struct msy_lmdb_store *tree = (const struct msy_lmdb_store *)store->tree;
    struct journaled_reader *reader = &store->reader;
    struct stat file;
    /* The number of links also serves a process that may no longer look up the name. */
    if ((fstat(tree->data_fd, &file) == 0 && ((reader->counts_links && file.st_nlink == 0) ||
                                              (uint64_t)file.st_size < 2 * tree->page_bytes)) ||
        msy_journaled_is_misplaced(store)) {
        return true;
    }
    uint64_t newest = 0;
    if (msy_lmdb_commit_id(store->tree, reader->commit) != reader->commit_id &&
        msy_journaled_last_commit(store, &newest) == MESHSYNC_OK && newest == reader->commit) {
        /* Another commit has taken this number, so nothing that was derived from it is valid. */
        store->tail.state = TAIL_UNKNOWN;
        reader->commit_id = 0;
    }
    return false;
}

bool msy_journaled_reader_is_lost(struct journaled_store *store)
{
    struct journaled_reader *reader = &store->reader;
    const uint64_t now_ms = reader->now_ms != NULL ? reader->now_ms() : 0;
    if (now_ms > reader->due_ms && !reader->is_lost) {
        int cancel = 0; /* The caller holds a lock. */
        (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
        reader->due_ms = now_ms + READER_CHECK_MS;
        reader->is_lost = reader_examine(store);
        (void)pthread_setcancelstate(cancel, NULL);
    }
    return reader->is_lost;
}

bool msy_journaled_reader_went_back(struct journaled_store *store, struct msy_store_txn *rows)
{
    /* An owner that undoes a failed commit goes back by one. */
    store->reader.is_lost = msy_lmdb_txn_id(msy_encrypted_below(rows)) + 1 < store->reader.commit;
    return store->reader.is_lost;
}

bool msy_journaled_reader_accepts(struct journaled_store *store, struct msy_store_txn *txn)
{
    struct journaled_reader *reader = &store->reader;
    const uint64_t commit = store->tail.commit;
    meshsync_bytes id;
    if (reader->id_key == NULL || (commit == reader->commit && reader->commit_id != 0)) {
        return true;
    }
    reader->commit = commit;
    reader->commit_id = msy_lmdb_commit_id(store->tree, commit);
    /* A damaged id must not make the other rows unreadable. */
    if (msy_store_get(txn, MSY_TABLE_META, msy_key_name(reader->id_key), &id) == MESHSYNC_OK &&
        id.len >= sizeof reader->id) {
        reader->is_lost = reader->id != 0 && reader->id != msy_get_be64(id.data);
        reader->id = msy_get_be64(id.data);
    }
    return !reader->is_lost;
}
