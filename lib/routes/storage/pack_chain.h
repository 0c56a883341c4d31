/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the patches of a path, and holds the parts of them that one range of the target needs. */
#ifndef MSY_STORAGE_PACK_CHAIN_H
#define MSY_STORAGE_PACK_CHAIN_H

#include "storage/pack_nodes.h"
#include "storage/pack_path.h"

/* A file that several threads may read, although it is a handle of fs/fs.h. */
struct msy_pack_shared_file {
    int fd;
    pthread_mutex_t lock;
};
/* `fd` may be -1. A read gives E_BUSY if the file is short, and E_IO if it
 * fails. */
struct msy_patch_source msy_pack_shared_file_init(struct msy_pack_shared_file *file, int fd,
                                                  uint64_t size);
/* Opens the lender's file of a content. Returns -1 if there is none. */
int msy_packs_borrow(const struct msy_packs *packs, const struct msy_content_root *root);

/* The downloaded parts of the origin, or of a carrier. */
struct msy_pack_supply {
    struct msy_content_root root;
    struct msy_buf parts, needs;
};

struct msy_pack_chain {
    struct msy_packs *packs;
    struct msy_pack_path path;
    struct msy_patch_chain patches;
    struct msy_patch *owned[MSY_PATCH_CHAIN_MAX];
    struct msy_pack_nodes nodes; /* Of the target. */
    struct msy_pack_shared_file file;
    struct msy_pack_supply supplies[MSY_PACK_PATCHES_MAX + 2]; /* The origin is the first. */
    /* After a failure, the content that the storage could not supply. Its size is 0 if all were
     * supplied, but are not what the links say. */
    struct msy_content_root culprit;
};

/* How much of a chain will be read. */
enum msy_pack_chain_use { MSY_PACK_CHAIN_TABLES, MSY_PACK_CHAIN_RANGES, MSY_PACK_CHAIN_WHOLE };

/* Makes no request. Returns NULL without memory. */
struct msy_pack_chain *msy_pack_chain_new(struct msy_packs *packs,
                                          const struct msy_pack_path *path);
/* Accepts NULL. */
void msy_pack_chain_free(struct msy_pack_chain *chain);
/* Downloads the block tables and, unless only those are used, the target's list nodes. */
meshsync_status msy_pack_chain_open(struct msy_pack_chain *chain, enum msy_pack_chain_use use);
/* Downloads all that a read of a range of the target needs, and frees the other parts. Returns
 * E_LIMIT, without a request, if that exceeds `bytes_max`. */
meshsync_status msy_pack_chain_fetch(struct msy_pack_chain *chain, struct msy_cstore_range range,
                                     uint64_t bytes_max);

#endif
