/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a store compactly, for backups and shrinking. LMDB's own copy function would kill the
 * process on a corrupt page, so this code checks each page first. Unused space in a page may still
 * hold erased values, and is zeroed in the copy. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/fs.h"
#include "store/lmdb_check_file.h"
#include "store/lmdb_store.h"

enum { COPY_BUFFER_BYTES = 1 << 20 };

struct copy {
    int from;
    int to;
    size_t page_bytes;
    uint8_t root[MSY_PAGE_ROOT_BYTES]; /* Meta page of the commit being copied. */
    uint8_t *buffer;                   /* Owned. */
    size_t len;
    uint64_t next; /* Number of the next page. */
    meshsync_error *error;
};

static meshsync_status copy_flush(struct copy *copy)
{
    if (msy_fs_write(copy->to, msy_bytes(copy->buffer, copy->len)) != 0) {
        return msy_fail_errno(copy->error, msy_lmdb_status(errno), errno, "writing the copy");
    }
    copy->len = 0;
    return MESHSYNC_OK;
}

/* Appends a zeroed page to the buffer. Returns NULL on failure, with the reason in *status. */
static uint8_t *copy_add(struct copy *copy, meshsync_status *status)
{
    *status = copy->len + copy->page_bytes > COPY_BUFFER_BYTES ? copy_flush(copy) : MESHSYNC_OK;
    if (*status != MESHSYNC_OK) {
        return NULL;
    }
    uint8_t *page = copy->buffer + copy->len;
    copy->len += copy->page_bytes;
    copy->next += 1;
    memset(page, 0, copy->page_bytes);
    return page;
}

static meshsync_status copy_begin(void *user, uint64_t pages_count)
{
    struct copy *copy = (struct copy *)user;
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t number = 0; number < 2 && status == MESHSYNC_OK; number++) {
        uint8_t *page = copy_add(copy, &status);
        if (page != NULL) {
            msy_page_root_make(page, copy->root, number, pages_count + 1);
        }
    }
    return status;
}

static meshsync_status copy_page(void *user, uint8_t *page, uint64_t *number)
{
    struct copy *copy = (struct copy *)user;
    meshsync_status status = MESHSYNC_OK;
    *number = copy->next;
    uint8_t *to = copy_add(copy, &status);
    if (to != NULL) {
        memcpy(to, page, copy->page_bytes);
        memcpy(to, number, sizeof *number);
        msy_page_scrub(to);
    }
    return status;
}

static meshsync_status copy_value(void *user, const struct msy_page_node *entry, uint64_t count,
                                  uint64_t *number)
{
    struct copy *copy = (struct copy *)user;
    uint64_t left = MSY_PAGE_HEAD_BYTES + entry->data_len;
    meshsync_status status = MESHSYNC_OK;
    *number = copy->next;
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint8_t *to = copy_add(copy, &status);
        const size_t len = left < copy->page_bytes ? (size_t)left : copy->page_bytes;
        const off_t at = (off_t)((entry->overflow + i) * copy->page_bytes);
        left -= len;
        if (to != NULL && pread(copy->from, to, len, at) != (ssize_t)len) {
            return msy_fail_errno(copy->error, MESHSYNC_E_IO, errno, "cannot read the data");
        }
        if (to != NULL && i == 0) {
            memcpy(to, number, sizeof *number);
        }
    }
    return status;
}

/* Reads the snapshot's meta page. */
static meshsync_status copy_find_root(struct copy *copy, uint64_t txn_id, off_t at,
                                      struct msy_page_root *root)
{
    if (pread(copy->from, copy->root, sizeof copy->root, at) != (ssize_t)sizeof copy->root) {
        return msy_fail_errno(copy->error, MESHSYNC_E_IO, errno, "cannot read the data");
    }
    const char *wrong = msy_page_root_read(copy->root, txn_id & 1, root);
    wrong = wrong == NULL && root->txn_id != txn_id ? "wrong commit number" : wrong;
    return wrong == NULL ? MESHSYNC_OK
                         : msy_fail(copy->error, MESHSYNC_E_STORE_CORRUPT, "root page %u: %s",
                                    (unsigned)(txn_id & 1), wrong);
}

static meshsync_status copy_run(struct copy *copy, struct msy_lmdb_store *store,
                                pthread_mutex_t *turn)
{
    const struct msy_lmdb_sink sink = {copy, copy_begin, copy_page, copy_value};
    struct msy_store_txn *txn = NULL;
    struct msy_page_root root;
    meshsync_status status = msy_store_begin(&store->head, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        uint64_t txn_id = msy_lmdb_txn_id(txn);
        status = copy_find_root(copy, txn_id, (off_t)((txn_id & 1) * store->page_bytes), &root);
    } else {
        (void)msy_fail(copy->error, status, "%s", meshsync_strerror(status));
    }
    (void)pthread_mutex_unlock(turn);
    if (status == MESHSYNC_OK) {
        status = msy_lmdb_check_copy(store->alloc, copy->from, &root, &sink, copy->error);
    }
    msy_store_abort(txn);
    return status == MESHSYNC_OK ? copy_flush(copy) : status;
}

meshsync_status msy_lmdb_copy(struct msy_store *base, int fd, pthread_mutex_t *turn,
                              meshsync_error *error)
{
    struct msy_lmdb_store *store = (struct msy_lmdb_store *)base;
    struct copy copy = {.to = fd, .page_bytes = (size_t)store->page_bytes, .error = error};
    int result = mdb_env_get_fd(store->env, &copy.from);
    copy.buffer = (uint8_t *)msy_new(store->alloc, COPY_BUFFER_BYTES);
    if (result != MDB_SUCCESS || copy.buffer == NULL) {
        msy_free(store->alloc, copy.buffer, COPY_BUFFER_BYTES);
        (void)pthread_mutex_unlock(turn);
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory to copy the data");
    }
    meshsync_status status = copy_run(&copy, store, turn);
    msy_free(store->alloc, copy.buffer, COPY_BUFFER_BYTES);
    if (status == MESHSYNC_OK && msy_fs_sync_stream(fd) != 0) {
        return msy_fail_errno(error, msy_lmdb_status(errno), errno, "syncing the copy");
    }
    return status;
}
