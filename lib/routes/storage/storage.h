/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Syncs a space through a bucket or a directory, which is not trusted and runs no code of ours.
 * The formats are in docs/internals/storage-log.md and docs/internals/packs.md.
 *
 * Terms
 *   backend        The functions that get, put, list and delete the objects under one URL.
 *   session        A struct msy_storage, in the owner of a node or in a client. Any number may
 *                  exist. One thread at a time uses a session, but any may call its backend.
 *   visit          One sync: read the log, upload files and changes, and fetch the wanted files.
 *   envelope       Signed and encrypted changes. A full one has all the changes of its writer.
 *   log            All the envelopes. A compaction replaces them with a full one, and a merge
 *                  replaces the latest ones with one.
 *   spare          A second copy of a key object, or of a pushed path's envelope (spare.c).
 *   storage key    Encrypts envelopes and packs. Key objects hand it to the members.
 *   ledger         This node's memory of the keys, of the envelopes and of the changes in the log.
 *   view           A read transaction of the node's store, with the members as of that moment.
 *   pack           About 16 MiB of contents, and a catalog of them. An index repeats catalogs.
 *   retired pack   One that a marker object announces for deletion. Readers may still use it, but
 *                  writers treat its contents as missing.
 *
 * Invariants
 *   1. No intact object ever gets other bytes, so members need no lock and no conditional write.
 *   2. A session reads the log before it uploads, and encrypts with a key that no device has whose
 *      revocation it knows of. The key is uploaded before anything that is encrypted with it.
 *   3. A visit with files makes its packs durable before its envelope. The exception is a damaged
 *      log, which gets the changes first because they may repair it.
 *   4. An envelope is uploaded in parts, and counts only once its last part, the head, exists.
 *   5. An envelope is deleted only after a replacement is durable whose writer had applied it.
 *      Of those that could not be applied, an erasure deletes the ones of devices without access,
 *      and a repair the damaged ones that show no change which its node lacks. In a pushed path,
 *      whose prune would then delete their files, their notes must prove that.
 *   6. The listing of the packs decides which contents exist. Indexes only save requests.
 *   7. A prune deletes a pack only after it has retired it, read the log again, and copied what is
 *      still referenced. A writer looks for markers again after its envelope. So either the prune
 *      sees the new reference, or the writer sees the marker and uploads the content again.
 *   8. The ledger is a cache. A node that loses it, or whose store contradicts it, starts with an
 *      empty one and reads the storage again.
 *
 * Objects and listings are input: they may be damaged, forged or stale, which is never asserted.
 *
 * The durable steps of an upload (visit.c), and what a crash after each one leaves
 *   1. Put the key objects that a recipient lacks. Any writer's next visit adds the rest.
 *   2. Put the packs, and then an index. The next session reads the catalogs of unindexed packs,
 *      and so resumes the upload. A prune deletes the packs that never get a reference.
 *   3. Put the parts of the envelope, and then its head. Readers skip parts without a head, the
 *      next visit sends the changes again, and a later compaction deletes those parts.
 *   4. To compact or merge, delete the replaced envelopes. Any that remain only repeat changes.
 *   5. Save the ledger. Without this step, the next visit reads its own envelope like any other.
 *   6. List the markers and the packs again, upload the contents that lack an unretired copy, and
 *      save a fingerprint of the result. Without the fingerprint, the next visit repeats this.
 *
 * The durable steps of a prune, or of an erasure in the packs (pack_prune.c)
 *   1. Put a marker for each chosen pack. The next prune of any member continues from there.
 *   2. Read the log again, and copy the referenced contents to new packs. Some now exist twice.
 *   3. Delete the packs, and then their markers. A marker without a pack is harmless, whereas a
 *      pack without its marker would look safe to a writer.
 *   4. Replace the indexes that mention those packs. Until then, readers ignore those records.
 */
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

    /* Opening, reading, preparing and writing update these, and invalidate pointers to the keys. */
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
/* Fails if the session must stop: with E_CANCELLED if the node is closing or the caller has been
 * interrupted, E_TIMEOUT after its deadline, and E_INTERNAL after a failed assertion. */
meshsync_status msy_storage_poll(const struct msy_storage *storage, meshsync_error *error);

/* Applies the whole log, or fails. Without news, it makes three requests. */
meshsync_status msy_storage_read(struct msy_storage *storage, meshsync_error *error);
/* After a read by a writer, restores the objects of which only the spares remain, and then reads
 * and writes again. Call it before deleting the files that the log does not reference. */
meshsync_status msy_storage_recall(struct msy_storage *storage, meshsync_error *error);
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
/* Visits, and removes whatever a backup of the storage has brought back of finished erasures. It
 * needs the right to delete, and may leave the reason for a delay in state->erasure_delay. */
meshsync_status msy_storage_erase_again(struct msy_storage *storage, meshsync_error *error);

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
