/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads contents. */
#ifndef MSY_STORAGE_PACK_WRITE_H
#define MSY_STORAGE_PACK_WRITE_H

#include "storage/pack_map.h"

/* Like msy_bulk_hash(), and uploads the parts of the file that the storage lacks. */
meshsync_status msy_packs_add_file(struct msy_packs *packs, int fd,
                                   const struct msy_cstore_progress *progress,
                                   struct msy_cstore_added *added);
/* Uploads them from this node's store or from retired packs, or returns E_NOT_FOUND. */
meshsync_status msy_packs_add_stored(struct msy_packs *packs, const struct msy_content_root *root);
/* Makes all added contents durable, and indexes them. */
meshsync_status msy_packs_flush(struct msy_packs *packs);
uint64_t msy_packs_uploaded_bytes(const struct msy_packs *packs);

/* Reads these ranges, and uploads what no unretired pack has of them. */
meshsync_status msy_packs_copy(struct msy_packs *packs, struct msy_pack_want *wants, size_t count);
/* Copies the gaps of msy_packs_want_gaps() that can still be read. The others are no failure. */
meshsync_status msy_packs_salvage(struct msy_packs *packs, struct msy_buf *wants);

#endif
