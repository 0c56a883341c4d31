/* SPDX-License-Identifier: Apache-2.0 */
/* Notices that another program has deleted or replaced the files of a writable store. The kernel
 * keeps such files writable, so commits would succeed and be gone at the next start. */
#include "store/health.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/fs.h"
#include "store/journaled.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"

static struct msy_lmdb_store *health_tree(const struct journaled_store *store)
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
}

static bool health_lacks_record(const struct msy_journal *journal, uint64_t at, const uint8_t *head)
{
    uint8_t found[JOURNALED_WATCHED_BYTES];
    size_t got = 0;
    return msy_fs_read_at(journal->fd, found, sizeof found, at, &got) == 0 &&
           (got < sizeof found || memcmp(found, head, got) != 0);
}

static bool health_is_misplaced(const struct journaled_store *store)
{
    const struct journaled_watch *watch = &store->watch;
    const int folder_fd = store->journal.folder_fd;
    /* After chroot() the path means nothing. */
    return msy_fs_is_replaced(folder_fd, MSY_LMDB_DATA_NAME, health_tree(store)->data_fd) ||
           msy_fs_is_replaced(folder_fd, "writer.lock", health_tree(store)->lock_fd) ||
           (watch->path[0] != '\0' && msy_fs_is_replaced(AT_FDCWD, watch->path, folder_fd) &&
            !msy_fs_differs(AT_FDCWD, "/", &watch->root));
}

static enum msy_health health_examine(struct journaled_store *store, bool checks_names)
{
    const struct msy_journal *journal = &store->journal;
    const struct journaled_watch *watch = &store->watch;
    if (msy_lmdb_is_overwritten(health_tree(store))) {
        return MSY_HEALTH_OVERWRITTEN;
    }
    if (checks_names && health_is_misplaced(store)) {
        return MSY_HEALTH_FILES_LOST;
    }
    if (journal->fd >= 0 &&
        ((checks_names && msy_fs_is_replaced(journal->folder_fd, journal->name, journal->fd)) ||
         (watch->has_last && health_lacks_record(journal, watch->last_at, watch->last)))) {
        return MSY_HEALTH_JOURNAL_LOST;
    }
    return MSY_HEALTH_GOOD;
}

bool msy_journaled_check_lost(struct journaled_store *store, bool checks_names)
{
    const enum msy_health found = health_examine(store, checks_names);
    if (found > store->watch.loss) {
        store->watch.loss = found;
        __atomic_store_n(&health_tree(store)->unsure, true, __ATOMIC_RELEASE);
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
        !health_lacks_record(journal, 0, store->watch.first)) {
        (void)msy_journal_remove(journal); /* Otherwise the next opening reports the journal. */
    }
}

enum msy_health msy_store_health(struct msy_store *base)
{
    if (base == NULL || base->ops != &msy_journaled_ops || base->read_only) {
        return MSY_HEALTH_GOOD;
    }
    struct journaled_store *store = journaled_store(base);
    int cancel = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    if (pthread_mutex_trylock(&store->turn) == 0) {
        if (msy_journaled_check_lost(store, true)) {
            msy_journaled_retire(store, false);
        }
        (void)pthread_mutex_unlock(&store->turn);
    }
    (void)pthread_setcancelstate(cancel, NULL);
    if (journaled_is_lost(store)) {
        return store->watch.loss;
    }
    if (__atomic_load_n(&health_tree(store)->broken, __ATOMIC_ACQUIRE)) {
        return MSY_HEALTH_BROKEN;
    }
    return store->failing ? MSY_HEALTH_DISK_FAILING : MSY_HEALTH_GOOD;
}

meshsync_status msy_health_explain(enum msy_health health, const char *what, meshsync_error *error)
{
    static const char *const causes[] = {
        [MSY_HEALTH_BROKEN] = "a failed write could not be undone in",
        [MSY_HEALTH_JOURNAL_LOST] = "another program deleted or replaced the journal of",
        [MSY_HEALTH_FILES_LOST] = "another program deleted, moved or replaced files of",
        [MSY_HEALTH_OVERWRITTEN] = "another program overwrote or replaced the data file of"};
    if (health == MSY_HEALTH_GOOD) {
        return MESHSYNC_OK;
    }
    return health == MSY_HEALTH_DISK_FAILING
               ? msy_fail(error, MESHSYNC_E_IO,
                          "input/output error in %s: check the disk and its free space; writing "
                          "resumes when the disk works, or else restart the node",
                          what)
               : msy_fail(error, MESHSYNC_E_IO, "%s %s, so writing has stopped: restart the node",
                          causes[health], what);
}
