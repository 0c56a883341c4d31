/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the contents that are stored as patches, and finds what is left of damaged ones. */
#include "content_store/patched.h"

#include <errno.h>

#include "content_store/read.h"

static meshsync_status patched_read_source(void *user, uint64_t offset, void *buffer, size_t len)
{
    const struct msy_cstore_patch_source *source = user;
    return msy_cs_read_local(source->store, &source->root, offset, buffer, len);
}

void msy_cs_source_init(struct msy_cstore_patch_source *source, struct msy_cstore *store,
                        const struct msy_content_root *root)
{
    *source = (struct msy_cstore_patch_source){
        .source = {.read = patched_read_source, .user = source, .size = root->size},
        .store = store,
        .root = *root};
}

meshsync_status msy_cs_decoder_new(struct msy_cstore *store, const struct msy_cs_lineage *lineage,
                                   struct msy_cs_decoder **out)
{
    struct msy_cs_decoder *decoder = msy_new(store->options.alloc, sizeof *decoder);
    meshsync_status status = MESHSYNC_OK;
    *out = NULL;
    if (decoder == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    decoder->store = store;
    decoder->lineage = *lineage;
    msy_cs_source_init(&decoder->first, store, &lineage->first);
    decoder->chain.plain = decoder->first.source;
    decoder->chain.count = lineage->count;
    for (size_t i = 0; i < lineage->count && status == MESHSYNC_OK; i++) {
        msy_cs_source_init(&decoder->sources[i], store, &lineage->patches[i]);
        status = msy_patch_open(store->options.alloc, &decoder->sources[i].source,
                                &decoder->patches[i], NULL);
        decoder->chain.patches[i] = decoder->patches[i];
    }
    if (status != MESHSYNC_OK) {
        msy_cs_decoder_free(decoder);
        return status;
    }
    *out = decoder;
    return MESHSYNC_OK;
}

meshsync_status msy_cs_decoder_read(struct msy_cs_decoder *decoder, uint64_t offset, void *buffer,
                                    size_t len)
{
    const meshsync_status status =
        decoder->reader != NULL ? MESHSYNC_OK
                                : msy_patch_reader_new(decoder->store->options.alloc,
                                                       &decoder->chain, &decoder->reader, NULL);
    return status == MESHSYNC_OK ? msy_patch_read(decoder->reader, offset, buffer, len, NULL)
                                 : status;
}

/* ---- Reading ---- */

/* Bytes that are absent or malformed are damage, but a lack of resources is not. */
static int patched_errno(meshsync_status status)
{
    switch (status) {
    case MESHSYNC_OK: return 0;
    case MESHSYNC_E_NO_MEMORY: return ENOMEM;
    case MESHSYNC_E_RESOURCE: return EMFILE;
    case MESHSYNC_E_PERMISSION: return EACCES;
    default: return EIO;
    }
}

static meshsync_status patched_lineage(struct msy_cstore *store,
                                       const struct msy_content_root *root,
                                       struct msy_cs_lineage *lineage)
{
    msy_cs_begin(store);
    msy_cs_lineage_of(store, root, false, lineage);
    return msy_cs_end(store);
}

static int patched_unless_stale(struct msy_cstore *store, const struct msy_content_root *root,
                                const struct msy_cs_lineage *used, int result)
{
    struct msy_cs_lineage now;
    const meshsync_status status = patched_lineage(store, root, &now);
    bool is_same = now.count == used->count;
    for (size_t i = 0; i < now.count && is_same; i++) {
        is_same = msy_cs_root_equal(&now.patches[i], &used->patches[i]);
    }
    if (status != MESHSYNC_OK) {
        return patched_errno(status);
    }
    return is_same ? result : ESTALE;
}

int msy_cs_patched_failed(const struct msy_content_root *root, struct msy_cs_decoder **decoder,
                          int result)
{
    if (*decoder != NULL) {
        result = patched_unless_stale((*decoder)->store, root, &(*decoder)->lineage, result);
        msy_cs_decoder_free(*decoder);
        *decoder = NULL;
    }
    return result;
}

static int patched_open(struct msy_cstore *store, const struct msy_content_root *root,
                        struct msy_cs_decoder **decoder)
{
    struct msy_cs_lineage lineage;
    meshsync_status status = patched_lineage(store, root, &lineage);
    if (status != MESHSYNC_OK || lineage.count == 0) {
        return status != MESHSYNC_OK ? patched_errno(status) : ESTALE;
    }
    status = msy_cs_decoder_new(store, &lineage, decoder);
    return status == MESHSYNC_OK
               ? 0
               : patched_unless_stale(store, root, &lineage, patched_errno(status));
}

int msy_cs_patched_read(struct msy_cstore *store, const struct msy_content_root *root,
                        struct msy_cs_decoder **own, struct msy_cstore_range range, void *buffer)
{
    struct msy_cs_decoder *borrowed = own == NULL ? msy_cs_decoder_borrow(store, root) : NULL;
    struct msy_cs_decoder **decoder = own != NULL ? own : &borrowed;
    int result = *decoder == NULL ? patched_open(store, root, decoder) : 0;
    if (*decoder != NULL) {
        result = patched_errno(
            msy_cs_decoder_read(*decoder, range.first, buffer, range.end - range.first));
    }
    result = result != 0 ? msy_cs_patched_failed(root, decoder, result) : 0;
    if (borrowed != NULL) {
        msy_cs_decoder_give_back(store, borrowed);
    }
    return result;
}

/* ---- Damage ---- */

void msy_cs_patched_diagnose(struct msy_cstore *store, const struct msy_content_root *root,
                             struct msy_cstore_range range)
{
    struct msy_cs_link link;
    msy_cs_decoders_release(store);
    msy_cs_begin(store);
    const bool is_linked = msy_cs_own_link(store, root, &link);
    const meshsync_status status = msy_cs_end(store);
    /* The base's range is a guess. Other damage is found when the base itself is read. */
    if (status == MESHSYNC_OK && is_linked && !store->options.read_only) {
        (void)msy_cstore_verify(store, &link.is.patch, NULL, NULL);
        (void)msy_cstore_verify(store, &link.is.base, &range, NULL);
    }
}

meshsync_status msy_cs_patched_salvage(struct msy_cstore *store,
                                       const struct msy_content_root *root)
{
    struct msy_cstore_reader *reader = NULL;
    struct msy_cstore_tree tree;
    struct msy_tree_item chunk;
    msy_cstore_tree_init(&tree, store, root);
    meshsync_status status = msy_cstore_reader_new(store, root, &reader);
    for (uint64_t at = 0; at < root->size && status == MESHSYNC_OK;) {
        uint8_t byte;
        size_t got;
        msy_cstore_reader_await(reader, NULL);
        status = msy_tree_find(&tree.cursor, at, 0, &chunk);
        if (status == MESHSYNC_OK) {
            status = msy_cstore_read(reader, at, &byte, 1, &got);
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            at = chunk.offset + chunk.root.size;
        }
        /* A reader would take the next repetition of a chunk from its buffer. */
        msy_cs_reader_forget(reader);
    }
    msy_cstore_reader_free(reader);
    msy_tree_cursor_fini(&tree.cursor);
    return status;
}
