/* SPDX-License-Identifier: Apache-2.0 */
/* Turns URLs into backends, which a node keeps until it closes. */
#ifndef MSY_STORAGE_BACKEND_H
#define MSY_STORAGE_BACKEND_H

#include "courier/scheduler.h"
#include "storage/storage.h"

struct msy_storages {
    pthread_mutex_t lock; /* Guards the backends. */
    struct storage_backend *backends;
    struct msy_scheduler scheduler; /* See background.c. */
    /* The caller gave up on a visit or wait since the last commit, so closing does not wait. */
    _Atomic bool is_abandoned;
};

meshsync_status msy_backend_register(meshsync_node *node, const char *url,
                                     const meshsync_cold_tier *functions, meshsync_error *error);
meshsync_status msy_backend_get(meshsync_node *node, const char *url, meshsync_cold_tier *functions,
                                meshsync_error *error);
/* Sets storage->backend for storage->url. */
meshsync_status msy_backend_attach(struct msy_storage *storage, meshsync_error *error);
bool msy_backend_is_directory(const struct msy_storage *storage);
/* True if a read with this status shows that the object's storage class allows no direct reads. */
bool msy_backend_is_archived(const meshsync_cold_tier *backend, meshsync_status status);
/* Calls the backend's `get`, and names an archived object, since the user must restore it. */
meshsync_status msy_backend_read(const meshsync_cold_tier *backend, const char *name,
                                 uint64_t offset, void *buffer, size_t *len, meshsync_error *error);
/* Returns the length of a URL without its parameters, which concern only this machine. */
size_t msy_backend_shared_len(const char *url);
void msy_backends_cancel(meshsync_node *node);
void msy_backends_free(meshsync_node *node);

#endif
