/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the chunks that a file shares with a base whose bytes are only in the storage. */
#ifndef MSY_STORAGE_PACK_MATCHES_H
#define MSY_STORAGE_PACK_MATCHES_H

#include "storage/pack_chain.h"

struct msy_pack_matches {
    struct msy_patch_source target;
    struct msy_buf list;   /* Of struct msy_patch_match, as a job needs them. */
    struct msy_buf chunks; /* Of the base. */
};
/* `target` has the bytes of the file, and is copied. */
void msy_pack_matches_init(struct msy_pack_matches *matches, struct msy_alloc *alloc,
                           const struct msy_patch_source *target);
void msy_pack_matches_fini(struct msy_pack_matches *matches);
/* Compares the hash trees of the file and of a chain's target, and downloads no chunk. The chain
 * must be open for ranges, unless it has no link. */
meshsync_status msy_pack_matches_find(struct msy_pack_matches *matches, struct msy_pack_chain *base,
                                      struct msy_tree_cursor *file);
/* Implements `read` of a source for the shared chunks of the base, which it takes from the file. */
meshsync_status msy_pack_matches_read(void *user, uint64_t offset, void *buffer, size_t len);

#endif
