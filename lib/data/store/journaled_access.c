/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets every process that can read the data file see the commits in the journal.
 *
 * The journal has the permissions of the data file. A reader keeps it open, in case it loses the
 * right to open it, and the owner keeps the same file while there are readers. A reader without a
 * descriptor asks the owner to flush each commit, until it gets one.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

static const struct msy_lmdb_store *access_tree(const struct journaled_store *store)
{
    return (const struct msy_lmdb_store *)store->tree;
}

static int access_open(const struct journaled_store *store, int flags)
{
    return openat(store->journal.folder_fd, store->journal.name,
                  flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
}

static void access_match(const struct journaled_store *store, int flags)
{
    const int fd = store->journal.fd >= 0 ? store->journal.fd : access_open(store, flags);
    if (fd >= 0) {
        /* Some file systems have no permissions. A reader that is left out asks for flushes. */
        (void)msy_fs_match_access(fd, access_tree(store)->data_fd);
    }
    if (fd != store->journal.fd) {
        (void)close(fd); /* Nothing was written, so a close error is harmless. */
    }
}

void msy_journaled_match_access(struct journaled_store *store)
{
    struct stat *old = &store->access.matched, now;
    /* A new ACL shows only in the time, which is too coarse to stand for the other members. */
    if (fstat(access_tree(store)->data_fd, &now) == 0 &&
        (store->journal.count == 0 || now.st_mode != old->st_mode || now.st_uid != old->st_uid ||
         now.st_gid != old->st_gid || now.st_ctim.tv_sec != old->st_ctim.tv_sec ||
         now.st_ctim.tv_nsec != old->st_ctim.tv_nsec)) {
        *old = now;
        access_match(store, O_RDONLY);
    }
}

void msy_journaled_end_journal(struct journaled_store *store)
{
    msy_journal_count_clear(access_tree(store)->lock_fd);
    if (msy_lmdb_has_any_readers(store->tree)) {
        msy_journal_shrink(&store->journal, 0);
    } else {
        (void)msy_journal_remove(&store->journal); /* Its records are obsolete in any case. */
    }
}

void msy_journaled_attach(struct journaled_store *store)
{
    struct journaled_access *access = &store->access;
    struct msy_journal *journal = &store->journal;
    struct stat held;
    const int fd = access_open(store, O_RDONLY);
    const int failure = fd >= 0 || errno == ENOENT ? 0 : errno;
    if (journal->read_fd >= 0) {
        if (failure != 0 && fstat(journal->read_fd, &held) == 0 && held.st_nlink > 0) {
            return;
        }
        (void)close(journal->read_fd); /* Nothing was written, so a close error is harmless. */
    }
    journal->read_fd = fd;
    access->failure = failure;
    const bool wants = fd < 0 && (failure != 0 || access->is_privileged);
    if (wants != access->wants_flushes && msy_lmdb_want_flushes(access_tree(store), wants)) {
        access->wants_flushes = wants;
        access->gets_flushes = false;
    }
}

void msy_journaled_share_journal(struct journaled_store *store)
{
    if (store->head.read_only) {
        store->access.is_privileged = geteuid() == 0 || geteuid() != getuid();
        msy_journaled_attach(store);
        /* No journal exists, so no commit can precede the request, unless one appears now. */
        store->access.gets_flushes |= store->access.wants_flushes && store->access.failure == 0;
        msy_journaled_attach(store);
    } else {
        access_match(store, O_RDWR | O_CREAT);
    }
}
