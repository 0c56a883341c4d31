/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps local copies of large indexes, so that a small push does not download them again. */
#ifndef MSY_STORAGE_PACK_CACHE_H
#define MSY_STORAGE_PACK_CACHE_H

#include "storage/pack_map.h"

/* Reads the job's whole index into job->data, from the copy if that is intact. Any thread may call
 * this and the next function. */
meshsync_status msy_pack_cache_get(const struct msy_packs *packs, struct msy_pack_job *job);
/* Uploads job->data as the job's index, and keeps a copy. */
meshsync_status msy_pack_cache_put(const struct msy_packs *packs, struct msy_pack_job *job);
/* Deletes the copies of the indexes that the storage no longer has. */
void msy_pack_cache_evict(struct msy_packs *packs);

#endif
