/* SPDX-License-Identifier: Apache-2.0 */
/* Updates the private files that processes share, and tells which of those processes still run.
 * An opening locks one byte of the node's directory, which works across containers and on a
 * read-only mount, and ends with the process. */
#include "node/private_files.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/range_lock.h"
#include "node/common.h"

enum { OPENING_STATE_BYTES_MAX = 64 << 10 };

struct opening_state {
    struct opening_state *next;
    char name[MSY_PRIVATE_NAME_BYTES_MAX + 1];
    size_t len;
    uint8_t bytes[OPENING_STATE_BYTES_MAX];
};

struct msy_opening {
    uint64_t id;
    int fd;
    pthread_mutex_t updating; /* Stands in for the file lock if the folder cannot be written. */
    struct opening_state *unstored; /* Guarded by the node's lock. */
};

struct opening_update {
    meshsync_node *node;
    const char *name;
    meshsync_private_update_fn callback;
    void *user;
    meshsync_private_state *state;
    bool stores;
    meshsync_status status;
    meshsync_error *error;
    uint8_t before[OPENING_STATE_BYTES_MAX], after[OPENING_STATE_BYTES_MAX];
};

static struct flock opening_lock(uint64_t id, short type)
{
    return (struct flock){
        .l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)(id >> 2), .l_len = 1};
}

static void opening_free(meshsync_node *node, struct msy_opening *opening)
{
    while (opening->unstored != NULL) {
        struct opening_state *state = opening->unstored;
        opening->unstored = state->next;
        msy_free(&node->alloc, state, sizeof *state);
    }
    msy_fs_close_locked(opening->fd);
    (void)pthread_mutex_destroy(&opening->updating);
    msy_free(&node->alloc, opening, sizeof *opening);
}

void msy_private_close(meshsync_node *node)
{
    if (node->opening != NULL) {
        opening_free(node, node->opening);
    }
}

static meshsync_status opening_ensure(meshsync_node *node, meshsync_error *error)
{
    if (node->opening != NULL) {
        return MESHSYNC_OK;
    }
    struct msy_opening *none = NULL;
    struct msy_opening *made = msy_new(&node->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    *made = (struct msy_opening){.updating = PTHREAD_MUTEX_INITIALIZER};
    const struct msy_entropy entropy = msy_crypto_entropy();
    entropy.fill(entropy.user, &made->id, sizeof made->id);
    made->id |= 1;
    struct flock lock = opening_lock(made->id, F_RDLCK);
    made->fd = openat(node->folder_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    msy_inherit_register(made->fd);
    const meshsync_status status =
        made->fd >= 0 && msy_fs_set_lock(made->fd, &lock) == 0
            ? MESHSYNC_OK
            : msy_fs_fail("the node's folder", errno, "cannot lock it", error);
    if (status != MESHSYNC_OK || !atomic_compare_exchange_strong(&node->opening, &none, made)) {
        opening_free(node, made);
    }
    return status;
}

meshsync_status msy_private_is_open(meshsync_node *node, uint64_t opening, int32_t *is_open,
                                    meshsync_error *error)
{
    struct flock lock = opening_lock(opening, F_WRLCK);
    const meshsync_status status = opening_ensure(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_opening *own = node->opening;
    if (msy_fs_test_lock(own->fd, &lock) != 0) {
        return msy_fs_fail("the node's folder", errno, "cannot test a lock", error);
    }
    *is_open = opening == own->id || lock.l_type != F_UNLCK;
    return MESHSYNC_OK;
}

static struct opening_state *opening_find(const struct msy_opening *opening, const char *name)
{
    struct opening_state *state = opening != NULL ? opening->unstored : NULL;
    while (state != NULL && strcmp(state->name, name) != 0) {
        state = state->next;
    }
    return state;
}

meshsync_status msy_private_recall(meshsync_node *node, const char *name, uint8_t *buffer,
                                   size_t capacity, size_t *len, meshsync_error *error)
{
    (void)pthread_mutex_lock(&node->lock);
    const struct opening_state *state = opening_find(node->opening, name);
    if (state != NULL) {
        *len = state->len;
        memcpy(buffer, state->bytes, *len < capacity ? *len : capacity);
    }
    (void)pthread_mutex_unlock(&node->lock);
    if (state == NULL) {
        return msy_private_read(node, name, buffer, capacity, len, error);
    }
    return *len <= capacity ? MESHSYNC_OK
                            : msy_fail(error, MESHSYNC_E_LIMIT, "a private file is too large");
}

static meshsync_status opening_remember(const struct opening_update *at, size_t len)
{
    struct msy_opening *opening = at->node->opening;
    (void)pthread_mutex_lock(&at->node->lock);
    struct opening_state *state = opening_find(opening, at->name);
    if (state == NULL && (state = msy_new(&at->node->alloc, sizeof *state)) != NULL) {
        memcpy(state->name, at->name, strlen(at->name) + 1);
        state->next = opening->unstored;
        opening->unstored = state;
    }
    if (state != NULL) {
        memcpy(state->bytes, at->after, len);
        state->len = len;
    }
    (void)pthread_mutex_unlock(&at->node->lock);
    return state != NULL ? MESHSYNC_OK : msy_fail(at->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static void opening_call(void *user)
{
    const struct opening_update *at = user;
    at->callback(at->user, at->state);
}

static void opening_update(void *user)
{
    struct opening_update *at = user;
    const struct msy_opening *opening = at->node->opening;
    size_t len = 0;
    at->status =
        msy_private_recall(at->node, at->name, at->before, sizeof at->before, &len, at->error);
    if (at->status == MESHSYNC_E_NOT_FOUND || at->status == MESHSYNC_E_STORE_CORRUPT ||
        (at->status == MESHSYNC_E_PERMISSION && !at->stores)) {
        at->status = MESHSYNC_OK;
    }
    if (at->status != MESHSYNC_OK) {
        return;
    }
    meshsync_private_state state = {.size = sizeof state,
                                    .bytes = memcpy(at->after, at->before, len),
                                    .len = len,
                                    .capacity = sizeof at->after,
                                    .opening = opening->id,
                                    .read_only = at->node->read_only && at->node->client == NULL};
    at->state = &state;
    msy_call_close(opening_call, at); /* Stops C++ exceptions. */
    at->state = NULL;
    const meshsync_bytes after = msy_bytes(at->after, state.len);
    if (state.len > sizeof at->after) {
        at->status = msy_fail(at->error, MESHSYNC_E_LIMIT, "the state exceeds its capacity");
    } else if (!msy_bytes_equal(after, msy_bytes(at->before, len))) {
        at->status = at->stores ? msy_private_write(at->node, at->name, after, at->error)
                                : opening_remember(at, state.len);
    }
}

/* A reader of another user must not leave files that the folder's owner cannot open. */
static bool opening_may_store(const meshsync_node *node)
{
    struct stat folder;
    return !node->read_only || node->client != NULL ||
           (msy_fs_access(node->folder_fd, ".", W_OK) == 0 &&
            fstat(node->folder_fd, &folder) == 0 && (geteuid() == 0 || geteuid() == folder.st_uid));
}

meshsync_status msy_private_update(meshsync_node *node, const char *name,
                                   meshsync_private_update_fn callback, void *user,
                                   meshsync_error *error)
{
    meshsync_status status = opening_ensure(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_opening *opening = node->opening;
    struct opening_update *at = msy_new(&node->alloc, sizeof *at);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at->node = node;
    at->name = name;
    at->callback = callback;
    at->user = user;
    at->error = error;
    (void)pthread_mutex_lock(&node->lock);
    at->stores = opening->unstored == NULL;
    (void)pthread_mutex_unlock(&node->lock);
    at->stores = at->stores && opening_may_store(node);
    if (at->stores) {
        status = msy_private_locked(node, name, opening_update, at, error);
    } else {
        (void)pthread_mutex_lock(&opening->updating);
        opening_update(at);
        (void)pthread_mutex_unlock(&opening->updating);
    }
    status = status == MESHSYNC_OK ? at->status : status;
    msy_free(&node->alloc, at, sizeof *at);
    return status;
}
