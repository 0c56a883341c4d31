/* SPDX-License-Identifier: Apache-2.0 */
/* Overwrites free pages, and the slack in used pages, with zeros. It never changes a byte that a
 * snapshot or a meta page leads to, so a crash at any point leaves the same rows. */
#include "store/scrub.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "fs/fs.h"
#include "store/journaled.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"

enum {
    /* Commits wait while this many free pages are examined, and share the disk with at most this
     * many unsynced ones. */
    SCRUB_SLICE_PAGES = 2048,
    SCRUB_CHUNK_BYTES = 64 << 10
};

struct scrub {
    struct journaled_store *store;
    struct msy_lmdb_store *tree;
    meshsync_error *error;
    /* A descriptor reports a failed write only once, so a sync of LMDB's could hide one from it. */
    int fd;
    uint64_t unsynced_count;
    struct msy_store_txn *writer; /* Open while commits are kept out. */
    struct msy_page_root root;    /* The last commit when they were last kept out. */
    uint64_t file_pages;
    uint64_t oldest; /* LMDB may reuse the pages that commits before this one have freed. */
    uint8_t *free;   /* Owned. One bit for each of `file_pages` that it may reuse. */
    size_t free_size;
    uint8_t chunk[SCRUB_CHUNK_BYTES];
};

static meshsync_status scrub_result(const struct scrub *at, int result)
{
    return result == 0 ? MESHSYNC_OK
                       : msy_fs_fail(MSY_LMDB_DATA_NAME, result, "overwriting", at->error);
}

static meshsync_status scrub_failed(const struct scrub *at, meshsync_status status)
{
    return status == MESHSYNC_OK ? status
                                 : msy_fail(at->error, status, "%s", meshsync_strerror(status));
}

static meshsync_status scrub_sync(struct scrub *at)
{
    at->unsynced_count = 0;
    return scrub_result(at, msy_fs_sync_data(at->fd));
}

/* Writes only if it must, because writing to a hole would take disk space. */
static meshsync_status scrub_range(void *user, uint64_t from, uint64_t len, const uint8_t *known)
{
    struct scrub *at = user;
    int result = 0;
    for (uint64_t done = 0; done < len && result == 0; done += sizeof at->chunk) {
        size_t some = len - done < sizeof at->chunk ? (size_t)(len - done) : sizeof at->chunk;
        result = known == NULL ? msy_fs_read_at(at->fd, at->chunk, some, from + done, &some) : 0;
        const uint8_t *bytes = known != NULL ? known + done : at->chunk;
        if (result == 0 && some > 0 && (bytes[0] != 0 || memcmp(bytes, bytes + 1, some - 1) != 0)) {
            memset(at->chunk, 0, some);
            result = msy_fs_write_at(at->fd, msy_bytes(at->chunk, some), from + done);
            at->unsynced_count++;
        }
    }
    return result == 0 && at->writer == NULL && at->unsynced_count >= SCRUB_SLICE_PAGES
               ? scrub_sync(at)
               : scrub_result(at, result);
}

/* ---- Keeping commits out ---- */

/* Call scrub_unlock() after a failure too. With `flushes`, the B-tree commits all rows first. */
static meshsync_status scrub_lock(struct scrub *at, bool flushes)
{
    struct journaled_store *store = at->store;
    uint8_t bytes[MSY_PAGE_ROOT_BYTES];
    size_t got = 0;
    (void)pthread_mutex_lock(&store->turn);
    msy_journaled_flush_wait(store);
    meshsync_status status = msy_journaled_check_lost(store, true) ? MESHSYNC_E_IO : MESHSYNC_OK;
    if (status == MESHSYNC_OK && flushes) {
        store->checkpointed = true; /* This makes it commit even if no row has changed. */
        status = msy_journaled_flush(store);
    }
    /* This also undoes a failed commit, and notices the readers in other processes. */
    status =
        status == MESHSYNC_OK ? msy_store_begin(store->tree, MSY_TXN_WRITE, &at->writer) : status;
    if (status != MESHSYNC_OK) {
        return scrub_failed(at, status);
    }
    const uint64_t page = (msy_lmdb_txn_id(at->writer) - 1) & 1;
    const int result =
        msy_fs_read_at(at->fd, bytes, sizeof bytes, page * at->tree->page_bytes, &got);
    return result == 0 &&
                   (got != sizeof bytes || msy_page_root_read(bytes, page, &at->root) != NULL)
               ? scrub_failed(at, MESHSYNC_E_STORE_CORRUPT)
               : scrub_result(at, result);
}

static void scrub_unlock(struct scrub *at)
{
    msy_store_abort(at->writer);
    at->writer = NULL;
    (void)pthread_mutex_unlock(&at->store->turn);
}

/* ---- Used pages ---- */

static meshsync_status scrub_used(struct scrub *at, uint64_t *commit)
{
    struct msy_alloc *alloc = at->store->alloc;
    struct msy_lmdb_unused unused = {.user = at, .slack = scrub_range, .is_free_list_only = true};
    struct msy_store_txn *pin = NULL;
    meshsync_status status = scrub_lock(at, true);
    if (status == MESHSYNC_OK && !msy_lmdb_wipe_buffers(at->tree)) {
        status = msy_fail(at->error, MESHSYNC_E_UNSUPPORTED,
                          "the loaded LMDB has an unknown layout; install an unmodified LMDB 0.9");
    }
    /* A commit would copy the spare ends of the free lists as if they were data. */
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_check_unused(alloc, at->fd, &at->root, &unused, at->error);
    }
    if (status == MESHSYNC_OK) {
        status = scrub_failed(at, msy_store_begin(at->store->tree, MSY_TXN_READ, &pin));
    }
    scrub_unlock(at);
    /* A damaged length or page number would pass data off as unused, so check everything first. */
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_check_unused(alloc, at->fd, &at->root,
                                       &(struct msy_lmdb_unused){.user = at}, at->error);
    }
    unused.is_free_list_only = false;
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_check_unused(alloc, at->fd, &at->root, &unused, at->error);
    }
    msy_store_abort(pin);
    *commit = at->root.txn_id;
    return status;
}

/* ---- Free pages ---- */

/* Receives a line of LMDB's reader table, whose last word is a commit, "-" or a heading. */
static int scrub_note_reader(const char *line, void *user)
{
    struct scrub *at = user;
    const char *word = strrchr(line, ' ');
    if (word != NULL && word[1] >= '0' && word[1] <= '9') {
        const uint64_t commit = strtoull(word + 1, NULL, 10);
        at->oldest = commit < at->oldest ? commit : at->oldest;
    }
    return 0;
}

static void scrub_note_free(void *user, uint64_t commit, uint64_t page)
{
    struct scrub *at = user;
    if (commit < at->oldest && page < at->file_pages) {
        at->free[page / 8] |= (uint8_t)(1u << page % 8);
    }
}

/* Lists the pages that the next commit may overwrite, by the rule of LMDB's mdb_page_alloc(). */
static meshsync_status scrub_list_free(struct scrub *at, uint64_t commit)
{
    const struct msy_lmdb_unused unused = {
        .user = at, .freed = scrub_note_free, .is_free_list_only = true};
    struct stat file;
    int dead = 0;
    at->oldest = at->root.txn_id;
    (void)mdb_reader_check(at->tree->env, &dead); /* If it fails, dead readers delay the scrub. */
    msy_lmdb_fence();
    if (mdb_reader_list(at->tree->env, scrub_note_reader, at) < 0 || at->oldest <= commit) {
        return MESHSYNC_E_BUSY;
    }
    if (fstat(at->fd, &file) != 0) {
        return scrub_result(at, errno);
    }
    msy_free(at->store->alloc, at->free, at->free_size);
    at->file_pages = ((uint64_t)file.st_size + at->tree->page_bytes - 1) / at->tree->page_bytes;
    at->free_size = (size_t)(at->file_pages / 8 + 1);
    at->free = msy_new(at->store->alloc, at->free_size);
    if (at->free == NULL) {
        return scrub_failed(at, MESHSYNC_E_NO_MEMORY);
    }
    /* A commit that did not finish may have written past the last page. */
    for (uint64_t page = at->root.last_page + 1; page < at->file_pages; page++) {
        scrub_note_free(at, 0, page);
    }
    return msy_lmdb_check_unused(at->store->alloc, at->fd, &at->root, &unused, at->error);
}

static meshsync_status scrub_slice(struct scrub *at, uint64_t *page)
{
    const uint64_t bytes = at->tree->page_bytes;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t count = 0;
         *page < at->file_pages && count < SCRUB_SLICE_PAGES && status == MESHSYNC_OK; ++*page) {
        if ((at->free[*page / 8] >> *page % 8 & 1) != 0) {
            status = scrub_range(at, *page * bytes, bytes, NULL);
            count++;
        }
    }
    return status;
}

static meshsync_status scrub_free(struct scrub *at, uint64_t commit)
{
    uint64_t last = 0, listed = 0, page = 0;
    meshsync_status status = scrub_failed(at, msy_journaled_last_commit(at->store, &last));
    while (status == MESHSYNC_OK && (listed == 0 || page < at->file_pages)) {
        /* The older meta page needs the pages that `commit` has freed until another one follows. */
        status = scrub_lock(at, listed == 0 && last <= commit);
        if (status == MESHSYNC_OK && at->root.txn_id != listed) {
            listed = at->root.txn_id;
            status = scrub_list_free(at, commit);
        }
        status = status == MESHSYNC_OK ? scrub_slice(at, &page) : status;
        scrub_unlock(at);
        status = status == MESHSYNC_OK ? scrub_sync(at) : status; /* Commits proceed meanwhile. */
        status = status == MESHSYNC_OK ? msy_interrupt_poll(at->error) : status;
    }
    return status;
}

static meshsync_status scrub_run(struct msy_store *base, int folder_fd, bool is_used,
                                 uint64_t *commit, meshsync_error *error)
{
    if (base->ops != &msy_journaled_ops || base->read_only) {
        return MESHSYNC_OK;
    }
    struct journaled_store *store = journaled_store(base);
    struct scrub *at = msy_new(store->alloc, sizeof *at);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at->store = store;
    at->tree = (struct msy_lmdb_store *)store->tree;
    at->error = error;
    /* scrub_lock() then verifies that this name still leads to the store. */
    at->fd = openat(folder_fd, MSY_LMDB_DATA_NAME, O_RDWR | O_CLOEXEC);
    const meshsync_status status = at->fd < 0 ? scrub_result(at, errno)
                                   : is_used  ? scrub_used(at, commit)
                                              : scrub_free(at, *commit);
    const meshsync_status synced = status == MESHSYNC_OK && is_used ? scrub_sync(at) : status;
    if (at->fd >= 0) {
        (void)close(at->fd);
    }
    msy_free(store->alloc, at->free, at->free_size);
    msy_free(store->alloc, at, sizeof *at);
    return synced;
}

meshsync_status msy_store_scrub_used(struct msy_store *store, int folder_fd, uint64_t *commit,
                                     meshsync_error *error)
{
    return scrub_run(store, folder_fd, true, commit, error);
}

meshsync_status msy_store_scrub_free(struct msy_store *store, int folder_fd, uint64_t commit,
                                     meshsync_error *error)
{
    return scrub_run(store, folder_fd, false, &commit, error);
}
