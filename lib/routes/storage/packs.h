/* SPDX-License-Identifier: Apache-2.0 */
/* The files in a storage (docs/internals/packs.md). Like a session, these functions work in the
 * owner of a node and in a client, on one thread at a time. Call them without the content worker's
 * turn (files/common.h). A push refreshes, adds and flushes before its envelope, and again after
 * it. */
#ifndef MSY_STORAGE_PACKS_H
#define MSY_STORAGE_PACKS_H

#include "storage/pack_index.h"
#include "storage/pack_send.h"
#include "storage/pack_write.h"

/* Pruning spares younger packs by default, because their envelope may still be on its way. */
#define MSY_PACKS_GRACE_MS (UINT64_C(7) * 24 * 3600 * 1000)

/* Makes the owner fetch the contents that its rules want, as far as the storage has them. */
meshsync_status msy_packs_receive(struct msy_packs *packs, bool waits);

/* ---- Removing. Read and write the log first. Both functions read it again. ---- */

struct msy_packs_pruned {
    uint64_t freed_bytes;
    uint64_t spared_bytes; /* Not needed, but in packs that are younger than the grace period. */
    uint64_t base_bytes;   /* Not referenced, but the patches of referenced contents need them. */
    bool lacks_path;       /* A referenced content is missing, so all that may be its base stays. */
    uint64_t wait_ms; /* If not 0, a prune after this time deletes the packs that were retired. */
};
struct msy_packs_pruning {
    uint64_t grace_ms;
    /* Runs before each search for references, and may add some. */
    meshsync_status (*protect)(void *user);
    void *user;
};
/* Frees the contents that no value, tag or excluded change references. Only for pushed paths. */
meshsync_status msy_packs_prune(struct msy_packs *packs, const struct msy_packs_pruning *how,
                                struct msy_packs_pruned *pruned);
/* Once there are many small packs, copies all contents of some into one. It uses the last refresh,
 * and makes no request unless a merge is due. No erasure may be pending. */
meshsync_status msy_packs_merge(struct msy_packs *packs);
/* Removes every trace of such contents, in any space, unless the history references them. A repeat
 * for the same erasures, packs and indexes makes two requests. If a later call must finish the
 * work, it succeeds and says why in *delay. If compaction has discarded history outside a pushed
 * path, it deletes no pack until `is_acknowledged` by all writers. */
meshsync_status msy_packs_erase(struct msy_packs *packs, bool is_acknowledged,
                                meshsync_error *delay);

#endif
