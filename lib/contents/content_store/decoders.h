/* SPDX-License-Identifier: Apache-2.0 */
/* The decoders that the store lends. These functions run outside an operation. */
#ifndef MSY_CONTENT_STORE_DECODERS_H
#define MSY_CONTENT_STORE_DECODERS_H

#include "content_store/link_rows.h"

/* An open lineage, for one thread at a time. It holds neither files nor contents. */
struct msy_cs_decoder {
    struct msy_cstore *store;
    struct msy_cs_lineage lineage;
    struct msy_cstore_patch_source first, sources[MSY_PATCH_CHAIN_MAX];
    struct msy_patch *patches[MSY_PATCH_CHAIN_MAX];
    struct msy_patch_chain chain;
    struct msy_patch_reader *reader; /* NULL until the first read. */
};
/* Accepts NULL. */
void msy_cs_decoder_free(struct msy_cs_decoder *decoder);
/* Takes an idle decoder of this content, or returns NULL. */
struct msy_cs_decoder *msy_cs_decoder_borrow(struct msy_cstore *store,
                                             const struct msy_content_root *root);
void msy_cs_decoder_give_back(struct msy_cstore *store, struct msy_cs_decoder *decoder);
/* Frees the idle ones. */
void msy_cs_decoders_release(struct msy_cstore *store);

#endif
