/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that another program has deleted or replaced the files of a writable store. The kernel
 * keeps such files writable, so commits would succeed and be gone at the next start. */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/fs.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"

static struct msy_lmdb_store *watch_tree(const struct journaled_store *store)
{
    return (struct msy_lmdb_store *)store->tree;
}

void msy_journaled_watch(struct journaled_store *store, const char *path)
{
    struct journaled_watch *watch = &store->watch;
    if (realpath(path, watch->path) == NULL || msy_fs_identify(AT_FDCWD, "/", &watch->root) != 0) {
        watch->path[0] = '\0';
    }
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

enum watch_place { WATCH_IN_PLACE, WATCH_VACANT, WATCH_TAKEN };

static enum watch_place watch_locate(const struct journaled_store *store)
{
    const struct journaled_watch *watch = &store->watch;
    struct msy_fs_identity named = {0};
    const int failure =
        watch->path[0] != '\0' ? msy_fs_identify(AT_FDCWD, watch->path, &named) : EINVAL;
    const bool is_vacant = failure == ENOENT || failure == ENOTDIR;
    const bool is_taken = failure == 0 && msy_fs_differs(store->journal.folder_fd, "", &named);
    /* After chroot() the path means nothing. */
    if (!(is_vacant || is_taken) || msy_fs_differs(AT_FDCWD, "/", &watch->root)) {
        return WATCH_IN_PLACE;
    }
    return is_vacant ? WATCH_VACANT : WATCH_TAKEN;
}

bool msy_journaled_is_moved(const struct journaled_store *store)
{
    return watch_locate(store) == WATCH_VACANT;
}

/* True if a moved store was part of a node's folder, which would start again without it. */
static bool watch_has_left_node(const struct journaled_store *store)
{
    static const char lock[] = "/" MSY_LMDB_LOCK_NAME;
    char path[PATH_MAX / 2];
    const size_t len = strlen(store->watch.path);
    if (len + sizeof lock > sizeof path) {
        return true; /* Stopping is the safe answer. */
    }
    memcpy(path, store->watch.path, len + 1);
    for (char *slash; (slash = strrchr(path, '/')) != NULL; *slash = '\0') {
        memcpy(slash, lock, sizeof lock);
        if (access(path, F_OK) == 0) {
            return watch_locate(store) != WATCH_IN_PLACE; /* The node may just have moved back. */
        }
    }
    return false;
}

bool msy_journaled_is_misplaced(const struct journaled_store *store)
{
    const int folder_fd = store->journal.folder_fd;
    const enum watch_place place = watch_locate(store);
    if (place == WATCH_TAKEN ||
        msy_fs_is_replaced(folder_fd, MSY_LMDB_DATA_NAME, watch_tree(store)->data_fd)) {
        return true;
    }
    return !store->head.read_only &&
           (msy_fs_is_replaced(folder_fd, MSY_LMDB_LOCK_NAME, watch_tree(store)->lock_fd) ||
            (place == WATCH_VACANT && watch_has_left_node(store)));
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
