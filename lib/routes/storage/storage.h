/* SPDX-License-Identifier: Apache-2.0 */
/* A session with the storage of a space. It works in the owner of a node and in a client, and any
 * number may exist at once. One thread at a time uses a session, but any may call its backend. */
#ifndef MSY_STORAGE_STORAGE_H
#define MSY_STORAGE_STORAGE_H

#include <meshsync/storage.h>

#include "node/common.h"

enum { MSY_STORAGE_KEY_ID_BYTES = 16 };

struct msy_storage_key {
    uint8_t id[MSY_STORAGE_KEY_ID_BYTES]; /* May be stored in the clear. */
    uint8_t secret[32];                   /* Derive a key from it for each purpose. */
};

struct msy_storage {
    meshsync_space *space; /* Not the public handle. */
    struct msy_alloc *alloc;
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    meshsync_cold_tier backend;       /* Names are relative to the URL. Never call `cancel`. */
    bool has_weak_listings;           /* A network file system may list stale names. */
    meshsync_content_options options; /* The caller's, or zeros. */

    /* Opening, reading, preparing and writing update these. The keys may then move. */
    const struct msy_storage_key *keys;
    uint32_t keys_count;
    const struct msy_storage_key *write_key; /* NULL unless just prepared or written. */
    bool may_write, may_delete;              /* A read key may do neither. */
    uint64_t erasures;                       /* Number of erasures that this node has finished. */
    uint64_t received, sent;                 /* Envelopes, since the session was opened. */

    struct msy_storage_state *state;
};

/* Makes no request, and has the keys of the last visit. Returns E_NOT_FOUND, at little cost, if the
 * space has no storage. `options` may be NULL. */
meshsync_status msy_storage_open(meshsync_space *space, const meshsync_content_options *options,
                                 struct msy_storage **storage, meshsync_error *error);
/* Accepts NULL. */
void msy_storage_close(struct msy_storage *storage);
/* Returns E_CANCELLED if the node is closing, or the caller has been interrupted. */
meshsync_status msy_storage_poll(const struct msy_storage *storage, meshsync_error *error);

/* Applies the whole log, or fails. Without news, it makes three requests. */
meshsync_status msy_storage_read(struct msy_storage *storage, meshsync_error *error);
/* After a read, sets `write_key`, and uploads the keys that any recipient lacks. */
meshsync_status msy_storage_prepare(struct msy_storage *storage, meshsync_error *error);
/* After a read, prepares, uploads the changes that the log lacks, and compacts the log if that is
 * due. Without news, it makes no request. */
meshsync_status msy_storage_write(struct msy_storage *storage, meshsync_error *error);
/* Stores that packs and indexes hold nothing of this many erasures. */
meshsync_status msy_storage_note_erased(struct msy_storage *storage, uint64_t erasures,
                                        meshsync_error *error);

/* All steps of meshsync_storage_sync(), including those for files. */
meshsync_status msy_storage_visit(struct msy_storage *storage, meshsync_error *error);

static inline bool msy_storage_is_full(meshsync_status status)
{
    return status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_STORE_FULL;
}
/* For a local write that only saves later work: a node with a full disk must still upload. */
static inline meshsync_status msy_storage_unless_full(meshsync_status status)
{
    return msy_storage_is_full(status) ? MESHSYNC_OK : status;
}

/* Returns false only if the space has never had a storage. */
bool msy_storage_was_used(meshsync_space *handle);
/* Checks a URL, and makes a directory's path absolute. */
meshsync_status msy_storage_url(const char *given, char url[MESHSYNC_STORAGE_URL_BYTES_MAX],
                                meshsync_error *error);

#endif
