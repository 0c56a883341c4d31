/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes contents from stored patches. These functions run outside an operation. */
#ifndef MSY_CONTENT_STORE_PATCHED_H
#define MSY_CONTENT_STORE_PATCHED_H

#include "content_store/decoders.h"

void msy_cs_source_init(struct msy_cstore_patch_source *source, struct msy_cstore *store,
                        const struct msy_content_root *root);
meshsync_status msy_cs_decoder_new(struct msy_cstore *store, const struct msy_cs_lineage *lineage,
                                   struct msy_cs_decoder **decoder);
meshsync_status msy_cs_decoder_read(struct msy_cs_decoder *decoder, uint64_t offset, void *buffer,
                                    size_t len);

/* Reads a content by its own link, without verifying it, and returns 0 or an errno value. ESTALE
 * means that the links have changed meanwhile. *decoder starts as NULL, and keeps the last block
 * for the next call. If `decoder` is NULL, the store lends one. */
int msy_cs_patched_read(struct msy_cstore *store, const struct msy_content_root *root,
                        struct msy_cs_decoder **decoder, struct msy_cstore_range range,
                        void *buffer);
/* Takes the errno value of a failed read or verification. Returns ESTALE if the decoder's links
 * have changed, and otherwise that value. It frees *decoder. */
int msy_cs_patched_failed(const struct msy_content_root *root, struct msy_cs_decoder **decoder,
                          int result);
/* Looks for the cause of a damaged range in the content's patch and base. */
void msy_cs_patched_diagnose(struct msy_cstore *store, const struct msy_content_root *root,
                             struct msy_cstore_range range);
/* Reads every chunk that a damaged link still yields, which copies it into the content's file. */
meshsync_status msy_cs_patched_salvage(struct msy_cstore *store,
                                       const struct msy_content_root *root);

#endif
