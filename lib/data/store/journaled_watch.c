/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that another program has deleted or replaced the files of a writable store. The kernel
 * keeps such files writable, so commits would succeed and be gone at the next start. */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/fs.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"

static struct msy_lmdb_store *watch_tree(const struct journaled_store *store)
{
    return (struct msy_lmdb_store *)store->tree;
}

void msy_journaled_watch_record(struct journaled_store *store)
{
    struct journaled_watch *watch = &store->watch;
    watch->last_at = store->journal.next;
    watch->has_last = true;
    memcpy(watch->last, store->journal.record.data, sizeof watch->last);
    if (watch->last_at == 0) {
        memcpy(watch->first, watch->last, sizeof watch->first);
    }
    /* A busy writer spends most of its time in the sync. If the data file was truncated meanwhile,
     * the reads that follow the commit must fail before they touch the map. */
    (void)msy_lmdb_is_overwritten(watch_tree(store), false);
}

static bool watch_lacks_record(const struct msy_journal *journal, uint64_t at, const uint8_t *head)
{
    uint8_t found[JOURNALED_WATCHED_BYTES];
    size_t got = 0;
    return msy_fs_read_at(journal->fd, found, sizeof found, at, &got) == 0 &&
           (got < sizeof found || memcmp(found, head, got) != 0);
}

static enum msy_health watch_examine(struct journaled_store *store, bool checks_names)
{
    const struct msy_journal *journal = &store->journal;
    const struct journaled_watch *watch = &store->watch;
    if (msy_lmdb_is_overwritten(watch_tree(store), checks_names)) {
        return MSY_HEALTH_OVERWRITTEN;
    }
    if (checks_names && msy_journaled_is_misplaced(store)) {
        return MSY_HEALTH_FILES_LOST;
    }
    if (journal->fd >= 0 &&
        ((checks_names && msy_fs_is_replaced(journal->folder_fd, journal->name, journal->fd)) ||
         (watch->has_last && watch_lacks_record(journal, watch->last_at, watch->last)))) {
        return MSY_HEALTH_JOURNAL_LOST;
    }
    return MSY_HEALTH_GOOD;
}

bool msy_journaled_check_lost(struct journaled_store *store, bool checks_names)
{
    const enum msy_health found = watch_examine(store, checks_names);
    if (found > store->watch.loss) {
        store->watch.loss = found;
        __atomic_store_n(&watch_tree(store)->unsure, true, __ATOMIC_RELEASE);
    }
    return journaled_is_lost(store);
}

void msy_journaled_retire(struct journaled_store *store, bool closes)
{
    struct msy_journal *journal = &store->journal;
    struct msy_lmdb_file data;
    const bool is_flushed = msy_journaled_flush(store) == MESHSYNC_OK;
    if (journal->fd < 0) {
        return;
    }
    /* An older data file does not open beside this store's journal. A current copy needs it. */
    const int fd =
        openat(journal->folder_fd, MSY_LMDB_DATA_NAME, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool obstructs = fd < 0 ? errno == ENOENT && closes && is_flushed
                                  : msy_lmdb_check_roots(fd, &data, NULL) == MESHSYNC_OK &&
                                        data.txn_id < journal->base >> 32;
    if (fd >= 0) {
        (void)close(fd);
    }
    if (obstructs && !msy_fs_is_replaced(journal->folder_fd, journal->name, journal->fd) &&
        !watch_lacks_record(journal, 0, store->watch.first)) {
        (void)msy_journal_remove(journal); /* Otherwise the next opening reports the journal. */
    }
}
