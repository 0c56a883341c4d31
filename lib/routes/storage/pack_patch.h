/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads a file as a patch, as a compressed whole copy, or as both. */
#ifndef MSY_STORAGE_PACK_PATCH_H
#define MSY_STORAGE_PACK_PATCH_H

#include "storage/pack_write.h"

enum { MSY_PACK_BASES_MAX = 4 };

struct msy_pack_patching {
    /* The contents that may serve as the base. The lender may have their bytes. */
    struct msy_content_root bases[MSY_PACK_BASES_MAX];
    uint32_t count;
    bool is_related; /* The only one is an earlier version, so it is tried without a sample. */

    /* Results. Each root is zeroed if there is none. */
    struct msy_content_root spent[2]; /* No later patch will start from these. */
    struct msy_content_root damaged;  /* The lender's file has other bytes. */
};

/* True if the storage may get links. This can take a request. */
bool msy_packs_accept_links(struct msy_packs *packs);
/* For a file that msy_pack_may_link() admits. The map must be refreshed. Patches pass through
 * unnamed files in packs->cache_fd. If that fails, the plain bytes are uploaded. */
meshsync_status msy_packs_add_patched(struct msy_packs *packs, struct msy_pack_file *file,
                                      struct msy_pack_patching *patching);

#endif
