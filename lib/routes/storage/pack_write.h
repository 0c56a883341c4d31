/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads contents. */
#ifndef MSY_STORAGE_PACK_WRITE_H
#define MSY_STORAGE_PACK_WRITE_H

#include "storage/pack_nodes.h"
#include "storage/pack_path.h"

/* Like msy_bulk_hash(), and uploads the parts of the file that the storage lacks. */
meshsync_status msy_packs_add_file(struct msy_packs *packs, int fd,
                                   const struct msy_cstore_progress *progress,
                                   struct msy_cstore_added *added);
/* A file that has just been hashed. */
struct msy_pack_file {
    int fd;
    struct msy_content_root root;
    struct msy_pack_nodes nodes;
};
/* Chooses the form in which a file is uploaded. */
struct msy_pack_encoder {
    meshsync_status (*add)(void *user, struct msy_pack_file *file);
    void *user;
};
/* Like msy_packs_add_file(), but leaves the upload to `encoder`, unless that is NULL. */
meshsync_status msy_packs_add_encoded(struct msy_packs *packs, int fd,
                                      const struct msy_cstore_progress *progress,
                                      const struct msy_pack_encoder *encoder,
                                      struct msy_cstore_added *added);
/* Uploads the plain bytes that the storage lacks. */
meshsync_status msy_packs_add_hashed(struct msy_packs *packs, struct msy_pack_file *file);
/* Like msy_packs_add_file(), but only plain bytes count as present. */
meshsync_status msy_packs_add_carrier(struct msy_packs *packs, int fd,
                                      struct msy_cstore_added *added);
/* Uploads a link, unless a lasting pack has it. */
meshsync_status msy_packs_put_link(struct msy_packs *packs, const struct msy_pack_link *link,
                                   bool is_copy);
/* Uploads a content from this node's store or from retired packs, or returns E_NOT_FOUND. */
meshsync_status msy_packs_add_stored(struct msy_packs *packs, const struct msy_content_root *root);
/* Makes all added contents durable, and indexes them. */
meshsync_status msy_packs_flush(struct msy_packs *packs);
uint64_t msy_packs_uploaded_bytes(const struct msy_packs *packs);

/* Reads these ranges, and uploads what no unretired pack has of them. */
meshsync_status msy_packs_copy(struct msy_packs *packs, struct msy_pack_want *wants, size_t count);
/* Copies the gaps of msy_packs_want_gaps() that can still be read. The others are no failure. */
meshsync_status msy_packs_salvage(struct msy_packs *packs, struct msy_buf *wants);

#endif
