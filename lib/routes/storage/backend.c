/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses among the application's functions, a bucket and a directory. */
#include "storage/backend.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "bucket/bucket.h"
#include "storage/directory.h"
#include "storage/state.h"

struct storage_backend {
    struct storage_backend *next;
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    meshsync_cold_tier functions;
    struct msy_bucket *bucket;       /* Owned, or NULL. */
    struct msy_bucket_caller caller; /* For calls outside a session. */
};

/* Also true for "s3:/bucket", which path libraries make of a URL. */
static bool backend_has_scheme(const char *text)
{
    const size_t len = strcspn(text, ":/");
    return len > 0 && text[len] == ':' && text[len + 1] == '/';
}

size_t msy_backend_shared_len(const char *url)
{
    size_t len = backend_has_scheme(url) ? strcspn(url, "?") : strlen(url);
    while (len > 1 && url[len - 1] == '/') {
        len -= 1;
    }
    return len;
}

/* The working directory has no links, so leading ".." can be resolved in the text. */
static const char *backend_climb(char *directory, const char *path)
{
    for (;;) {
        const size_t len = strcspn(path, "/");
        if (path[0] == '\0' || len > 2 || strspn(path, ".") != len) {
            return path;
        }
        char *slash = strrchr(directory, '/');
        if (slash != NULL && (len == 2 || slash[1] == '\0')) {
            *slash = '\0';
        }
        path += len + (path[len] == '/' ? 1 : 0);
    }
}

meshsync_status msy_storage_url(const char *given, char url[MESHSYNC_STORAGE_URL_BYTES_MAX],
                                meshsync_error *error)
{
    char directory[4 * MESHSYNC_STORAGE_URL_BYTES_MAX] = "";
    const bool is_relative = given[0] != '/' && !backend_has_scheme(given);
    if (is_relative && getcwd(directory, sizeof directory) == NULL) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot get the working directory");
    }
    const char *rest = is_relative ? backend_climb(directory, given) : given;
    const int len = snprintf(url, MESHSYNC_STORAGE_URL_BYTES_MAX, "%s%s%s", directory,
                             is_relative && strcmp(directory, "/") != 0 ? "/" : "", rest);
    bool good = given[0] != '\0' && len < MESHSYNC_STORAGE_URL_BYTES_MAX &&
                msy_utf8_valid(msy_key_name(url));
    for (int i = 0; good && i < len; i++) {
        good = (unsigned char)url[i] >= ' ' && url[i] != 0x7f;
    }
    if (strchr(url, '?') == NULL) {
        url[msy_backend_shared_len(url)] = '\0';
    }
    return good ? MESHSYNC_OK
                : msy_fail(error, MESHSYNC_E_INVALID,
                           "the URL or absolute path of a storage must be 1 to %d bytes of UTF-8 "
                           "without control characters",
                           MESHSYNC_STORAGE_URL_BYTES_MAX - 1);
}

static struct storage_backend *backend_find(const struct msy_storages *all, const char *url)
{
    struct storage_backend *at = all->backends;
    while (at != NULL && strcmp(at->url, url) != 0) {
        at = at->next;
    }
    return at;
}

/* A session's deadline also ends its wait for a bucket that throttles. `state` may be NULL. */
static uint32_t backend_throttle_ms(const void *state)
{
    const uint64_t until_ms =
        state != NULL ? ((const struct msy_storage_state *)state)->deadline_ms : 0;
    const uint64_t now_ms = msy_clock_mono_ms();
    return until_ms == 0 || until_ms > now_ms + BUCKET_THROTTLE_MS ? BUCKET_THROTTLE_MS
           : until_ms > now_ms                                     ? (uint32_t)(until_ms - now_ms)
                                                                   : 0;
}

/* Puts a backend first in the list. The caller holds the lock. */
static meshsync_status backend_add(meshsync_node *node, const char *url,
                                   const meshsync_cold_tier *functions, meshsync_error *error)
{
    struct storage_backend *made = msy_new(&node->alloc, sizeof *made);
    meshsync_status status = MESHSYNC_OK;
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    (void)snprintf(made->url, sizeof made->url, "%s", url);
    if (functions != NULL) {
        made->functions = *functions;
    } else if (url[0] == '/') {
        made->functions = msy_directory_backend(made->url);
    } else if (msy_bucket_is_url(url)) {
        status = msy_bucket_open(&node->alloc, url, &made->bucket, error);
        made->functions =
            status == MESHSYNC_OK ? msy_bucket_backend(made->bucket) : made->functions;
    } else { /* What follows the scheme may hold a password. */
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "unsupported storage '%.*s://...': expected s3://BUCKET/PREFIX or a "
                          "directory",
                          (int)strcspn(url, ":"), url);
    }
    if (status != MESHSYNC_OK) {
        msy_free(&node->alloc, made, sizeof *made);
        return status;
    }
    made->caller.throttle_ms = backend_throttle_ms;
    msy_bucket_be_patient(&made->functions, &made->caller);
    made->next = node->storages->backends;
    node->storages->backends = made;
    return status;
}

meshsync_status msy_backend_register(meshsync_node *node, const char *url,
                                     const meshsync_cold_tier *functions, meshsync_error *error)
{
    (void)pthread_mutex_lock(&node->storages->lock);
    const meshsync_status status =
        backend_find(node->storages, url) == NULL
            ? backend_add(node, url, functions, error)
            : msy_fail(error, MESHSYNC_E_EXISTS,
                       "the node already uses this URL; register it once, right after opening");
    (void)pthread_mutex_unlock(&node->storages->lock);
    return status;
}

bool msy_backend_is_directory(const struct msy_storage *storage)
{
    return storage->backend.put == msy_directory_backend(NULL).put;
}

meshsync_status msy_backend_get(meshsync_node *node, const char *url, meshsync_cold_tier *functions,
                                meshsync_error *error)
{
    (void)pthread_mutex_lock(&node->storages->lock);
    const struct storage_backend *found = backend_find(node->storages, url);
    const meshsync_status status =
        found == NULL ? backend_add(node, url, NULL, error) : MESHSYNC_OK;
    found = backend_find(node->storages, url);
    if (found != NULL) {
        *functions = found->functions;
    }
    (void)pthread_mutex_unlock(&node->storages->lock);
    return status;
}

meshsync_status msy_backend_attach(struct msy_storage *storage, meshsync_error *error)
{
    const meshsync_status status =
        msy_backend_get(storage->space->node, storage->url, &storage->backend, error);
    storage->state->caller =
        (struct msy_bucket_caller){.throttle_ms = backend_throttle_ms, .user = storage->state};
    msy_bucket_be_patient(&storage->backend, &storage->state->caller);
    storage->has_weak_listings =
        msy_backend_is_directory(storage) && msy_directory_has_weak_listings(storage->url);
    return status;
}

bool msy_backend_is_archived(const meshsync_cold_tier *backend, meshsync_status status)
{
    return status == MESHSYNC_E_STATE && msy_bucket_is_backend(backend);
}

meshsync_status msy_backend_read(const meshsync_cold_tier *backend, const char *name,
                                 uint64_t offset, void *buffer, size_t *len, meshsync_error *error)
{
    const meshsync_status status = backend->get(backend->user, name, offset, buffer, len, error);
    return msy_backend_is_archived(backend, status)
               ? msy_fail(error, status,
                          "the storage's object %s is archived; restore it to a storage class "
                          "with direct reads",
                          name)
               : status;
}

void msy_backends_cancel(meshsync_node *node)
{
    (void)pthread_mutex_lock(&node->storages->lock);
    for (struct storage_backend *at = node->storages->backends; at != NULL; at = at->next) {
        if (at->functions.cancel != NULL) {
            at->functions.cancel(at->functions.user);
            at->functions.cancel = NULL;
        }
    }
    (void)pthread_mutex_unlock(&node->storages->lock);
}

void msy_backends_free(meshsync_node *node)
{
    while (node->storages->backends != NULL) {
        struct storage_backend *first = node->storages->backends;
        node->storages->backends = first->next;
        if (first->bucket != NULL) {
            msy_bucket_close(first->bucket);
        }
        msy_free(&node->alloc, first, sizeof *first);
    }
}
