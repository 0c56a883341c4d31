/* SPDX-License-Identifier: Apache-2.0 */
/* The files in a storage (docs/internals/packs.md). Like a session, these functions work in the
 * owner of a node and in a client, on one thread at a time. Call them without the turn. */
#ifndef MSY_STORAGE_PACKS_H
#define MSY_STORAGE_PACKS_H

#include "content_store/content_store.h"
#include "storage/storage.h"

/* Pruning spares younger packs by default, because their envelope may still be on its way. */
#define MSY_PACKS_GRACE_MS (UINT64_C(7) * 24 * 3600 * 1000)

struct msy_packs; /* What a session knows of the packs, and its running uploads. */

/* Makes no request. All later calls describe their failures in `error`, which may be NULL. */
meshsync_status msy_packs_new(struct msy_storage *storage, struct msy_packs **packs,
                              meshsync_error *error);
/* Waits for running requests, and discards what was not flushed. Accepts NULL. */
void msy_packs_free(struct msy_packs *packs);

/* ---- Pushing. Refresh, add and flush before the envelope, and again after it. ---- */

/* Lists the indexes, the markers and then the packs, and reads the new indexes. */
meshsync_status msy_packs_refresh(struct msy_packs *packs);
/* True if a content is inline, or is complete in packs that are unretired or await the flush. */
bool msy_packs_have(struct msy_packs *packs, const struct msy_content_root *root);
/* Like msy_bulk_hash(), and uploads the parts of the file that the storage lacks. */
meshsync_status msy_packs_add_file(struct msy_packs *packs, int fd,
                                   const struct msy_cstore_progress *progress,
                                   struct msy_cstore_added *added);
/* Uploads them from this node's store or from retired packs, or returns E_NOT_FOUND. */
meshsync_status msy_packs_add_stored(struct msy_packs *packs, const struct msy_content_root *root);
/* Makes all added contents durable, and indexes them. */
meshsync_status msy_packs_flush(struct msy_packs *packs);
uint64_t msy_packs_uploaded_bytes(const struct msy_packs *packs);

/* ---- The steps of a visit ---- */

/* Uploads the live and tagged contents of this node's store that the storage lacks. It makes no
 * request if they are the same as at the last confirmation, unless `is_forced` is set. */
meshsync_status msy_packs_send(struct msy_packs *packs, bool is_forced);
/* After the envelope, repeats that for the packs that were retired meanwhile. */
meshsync_status msy_packs_confirm(struct msy_packs *packs);
/* Makes the owner fetch the contents that its rules want, as far as the storage has them. */
meshsync_status msy_packs_receive(struct msy_packs *packs, bool waits);

/* ---- Removing. Read and write the log first. Both functions read it again. ---- */

struct msy_packs_pruned {
    uint64_t freed_bytes;
    uint64_t spared_bytes; /* Not needed, but in packs that are younger than the grace period. */
};
/* Frees the contents that no value, tag or excluded change references. Only for pushed paths. */
meshsync_status msy_packs_prune(struct msy_packs *packs, uint64_t grace_ms,
                                struct msy_packs_pruned *pruned);
/* Removes every trace of such contents, in any space. A repeat for the same erasures, packs and
 * indexes makes two requests. */
meshsync_status msy_packs_erase(struct msy_packs *packs);

#endif
