/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the journaled store and recovers it after a crash. */
#include "store/journaled.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/kernel.h"
#include "store/encrypted.h"
#include "store/journal_damage.h"
#include "store/lmdb_map_size.h"
#include "store/lmdb_store.h"

/* Maximum number of times to double the memory map during recovery. This makes room for any
 * journal, even if the map starts at its minimum size. */
enum { OPEN_WIDENS_MAX = 16 };

static meshsync_status open_init(struct journaled_store *store, struct msy_alloc *alloc,
                                 struct msy_store *tree, int folder_fd)
{
    store->head.ops = &msy_journaled_ops;
    store->head.read_only = tree->read_only;
    store->head.suspect = tree->suspect;
    store->head.checksummed = tree->checksummed;
    store->alloc = alloc;
    store->tree = tree;
    store->shown.fd = store->access.count_fd = -1;
    store->dirty_bytes_max = JOURNALED_DIRTY_BYTES_MAX;
    store->flusher.progress = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    msy_journal_init(&store->journal, alloc, folder_fd);
    if (pthread_mutex_init(&store->lock, NULL) != 0) {
        return MESHSYNC_E_RESOURCE;
    }
    if (pthread_mutex_init(&store->turn, NULL) != 0) {
        (void)pthread_mutex_destroy(&store->lock);
        return MESHSYNC_E_RESOURCE;
    }
    return MESHSYNC_OK;
}

/* Replays the journal records that the B-tree needs into the memtable. */
static meshsync_status open_read(struct journaled_store *store, meshsync_error *error)
{
    struct msy_journal *journal = &store->journal;
    struct msy_journal_checkpoint checkpoint;
    struct msy_journal_position end;
    struct stat file;
    struct msy_store_txn *tree = NULL;
    meshsync_status status = msy_store_begin(store->rows, MSY_TXN_READ, &tree);
    status = status == MESHSYNC_OK ? msy_journaled_checkpoint(store, tree, &checkpoint) : status;
    msy_store_abort(tree);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the last commit: %s",
                        meshsync_strerror(status));
    }
    store->complete_at = UINT64_MAX;
    status = msy_journaled_replay(store, &checkpoint, &end, error);
    journal->kept = checkpoint.from;
    journal->kept.salt = end.salt;
    journal->count = end.count;
    store->checkpointed =
        checkpoint.from.salt != 0 || (fstatat(journal->folder_fd, journal->name, &file, 0) == 0 &&
                                      file.st_size > MSY_JOURNAL_BYTES_MAX);
    return status;
}

static meshsync_status open_journal(struct journaled_store *store, meshsync_error *error)
{
    store->memtable = msy_memtable_new(store->alloc);
    if (store->memtable == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the journal");
    }
    meshsync_status status =
        store->head.read_only ? msy_journaled_tail_open(store, error) : open_read(store, error);
    if (status != MESHSYNC_OK || store->head.read_only) {
        return status;
    }
    status = msy_journaled_flush(store);
    /* The replayed commits were acknowledged and must not be lost. If LMDB's memory map is too
     * small for them, grow the map until they fit. */
    for (int i = 0;
         i < OPEN_WIDENS_MAX && status == MESHSYNC_E_STORE_FULL && msy_lmdb_widen(store->tree);
         i++) {
        status = msy_journaled_flush(store);
    }
    if (status == MESHSYNC_OK) {
        msy_journal_count_clear(((struct msy_lmdb_store *)store->tree)->lock_fd);
    }
    /* If the disk is full, acknowledged commits stay readable from the memtable. They are flushed
     * before any other data once there is space. */
    return status == MESHSYNC_OK || status == MESHSYNC_E_DISK_FULL
               ? MESHSYNC_OK
               : msy_fail(error, status, "applying the journal: %s", meshsync_strerror(status));
}

meshsync_status msy_store_open_journaled(struct msy_store *tree,
                                         const struct msy_store_options *options, int folder_fd,
                                         struct msy_store **out, meshsync_error *error)
{
    struct msy_alloc *alloc = options->alloc;
    struct journaled_store *store = (struct journaled_store *)msy_new(alloc, sizeof *store);
    meshsync_status status =
        store == NULL ? MESHSYNC_E_NO_MEMORY : open_init(store, alloc, tree, folder_fd);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, store, sizeof *store);
        (void)close(folder_fd); /* Nothing was written, so a close error is harmless. */
        msy_store_close(tree);
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    store->memtable_bytes_max = JOURNALED_BYTES_MAX;
    store->direct_count = options->direct_count;
    store->loss = options->loss;
    store->access.pause = options->pause;
    const bool has_journal =
        options->key != NULL && msy_fs_access(folder_fd, MSY_JOURNAL_NAME, F_OK) == 0;
    status = msy_encrypted_open(tree, options, has_journal, &store->rows, error);
    store->head.encrypted = store->rows != tree;
    if (store->head.encrypted) {
        store->journal.key = ((struct msy_encrypted_store *)store->rows)->keys->journal;
        /* Encrypted records under the plain name are still replayed. */
        store->journal.name = has_journal ? MSY_JOURNAL_NAME : MSY_JOURNAL_ENCRYPTED_NAME;
    }
    status = status == MESHSYNC_OK ? open_journal(store, error) : status;
    if (status != MESHSYNC_OK) {
        /* A clean-shutdown marker would replace the number of durable records. */
        ((struct msy_lmdb_store *)tree)->unsure |= tree->suspect;
        msy_journaled_free(store);
        return status;
    }
    if (!store->head.encrypted && tree->checksummed) { /* Encrypted pages are authenticated. */
        store->head.checked_tables = tree->checked_tables =
            options->has_leaves ? UINT32_MAX : ~(1u << MSY_TABLE_STATE);
    }
    if (options->loss == MSY_LOSS_SALVAGE) { /* The next open must still check the log. */
        ((struct msy_lmdb_store *)tree)->unsure |= tree->suspect;
    }
    *out = &store->head;
    return MESHSYNC_OK;
}
