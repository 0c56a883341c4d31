/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the decoders that were used last, so that small raw reads decode each block once. */
#include "content_store/decoders.h"

void msy_cs_decoder_free(struct msy_cs_decoder *decoder)
{
    if (decoder == NULL) {
        return;
    }
    msy_patch_reader_free(decoder->reader);
    for (size_t i = 0; i < MSY_PATCH_CHAIN_MAX; i++) {
        msy_patch_close(decoder->patches[i]);
    }
    msy_free(decoder->store->options.alloc, decoder, sizeof *decoder);
}

struct msy_cs_decoder *msy_cs_decoder_borrow(struct msy_cstore *store,
                                             const struct msy_content_root *root)
{
    struct msy_cs_decoder *found = NULL;
    msy_cs_begin(store);
    for (size_t i = 0; i < MSY_CS_DECODERS && found == NULL; i++) {
        struct msy_cs_decoder *decoder = store->decoders[i];
        if (decoder != NULL &&
            msy_cs_root_equal(&msy_patch_footer(decoder->patches[decoder->chain.count - 1])->target,
                              root)) {
            found = decoder;
            store->decoders[i] = NULL;
        }
    }
    (void)msy_cs_end(store);
    return found;
}

void msy_cs_decoder_give_back(struct msy_cstore *store, struct msy_cs_decoder *decoder)
{
    msy_cs_begin(store);
    for (size_t i = 0; i < MSY_CS_DECODERS && decoder != NULL; i++) {
        struct msy_cs_decoder *older = store->decoders[i];
        store->decoders[i] = decoder;
        decoder = older;
    }
    (void)msy_cs_end(store);
    msy_cs_decoder_free(decoder);
}

void msy_cs_decoders_release(struct msy_cstore *store)
{
    (void)pthread_mutex_lock(&store->lock);
    for (size_t i = 0; i < MSY_CS_DECODERS; i++) {
        msy_cs_decoder_free(store->decoders[i]);
        store->decoders[i] = NULL;
    }
    (void)pthread_mutex_unlock(&store->lock);
}
