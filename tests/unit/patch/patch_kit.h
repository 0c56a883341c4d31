/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and applies patches in memory, for their tests and their fuzzer. */
#ifndef TESTS_UNIT_PATCH_PATCH_KIT_H
#define TESTS_UNIT_PATCH_PATCH_KIT_H

#include "patch/patch.h"

/* `user` is a meshsync_bytes. A read beyond its end is a fault of the caller. */
static inline meshsync_status patch_kit_read(void *user, uint64_t offset, void *buffer, size_t len)
{
    const meshsync_bytes *bytes = user;
    if (offset > bytes->len || len > bytes->len - offset) {
        __builtin_trap();
    }
    memcpy(buffer, bytes->data + offset, len);
    return MESHSYNC_OK;
}

static inline struct msy_patch_source patch_kit_source(meshsync_bytes *bytes)
{
    return (struct msy_patch_source){patch_kit_read, bytes, bytes->len};
}

/* Hashes chunk by chunk, unlike msy_patch_apply(). Returns zeros for no bytes. */
static inline struct msy_content_root patch_kit_root(meshsync_bytes bytes)
{
    struct msy_alloc alloc;
    struct msy_tree_builder tree;
    struct msy_content_root root = {.size = 0};
    if (bytes.len == 0) {
        return root;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_tree_builder_init(&tree, &alloc);
    while (bytes.len > 0) {
        const size_t cut = msy_chunk_length(bytes);
        const meshsync_bytes chunk = {bytes.data, cut == 0 ? bytes.len : cut};
        struct msy_list_entry entry = {.length = chunk.len, .repeats = 1};
        msy_chunks_hash(&chunk, 1, &entry.hash);
        (void)msy_tree_builder_add(&tree, &entry);
        bytes = msy_bytes(bytes.data + chunk.len, bytes.len - chunk.len);
    }
    (void)msy_tree_builder_finish(&tree, &root);
    msy_tree_builder_fini(&tree);
    return root;
}

/* Replaces what `out` holds. */
static inline meshsync_status patch_kit_write(struct msy_alloc *alloc,
                                              const struct msy_patch_job *job, struct msy_buf *out)
{
    struct msy_patch_writer *writer = NULL;
    meshsync_status status = msy_patch_writer_new(alloc, job, &writer, NULL);
    msy_buf_reset(out);
    while (status == MESHSYNC_OK) {
        meshsync_bytes bytes;
        status = msy_patch_writer_next(writer, &bytes, NULL);
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(out, bytes.data, bytes.len);
        }
    }
    msy_patch_writer_free(writer);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static inline meshsync_status patch_kit_append(void *user, uint64_t offset, meshsync_bytes chunks)
{
    struct msy_buf *out = user;
    return offset == out->len ? msy_buf_append(out, chunks.data, chunks.len) : MESHSYNC_E_INTERNAL;
}

/* Replaces what `out` holds. */
static inline meshsync_status patch_kit_apply(struct msy_alloc *alloc, meshsync_bytes base,
                                              meshsync_bytes bytes, struct msy_buf *out)
{
    const struct msy_patch_source source = patch_kit_source(&bytes);
    const struct msy_patch_sink sink = {.write = patch_kit_append, .user = out};
    struct msy_patch *patch = NULL;
    meshsync_status status = msy_patch_open(alloc, &source, &patch, NULL);
    msy_buf_reset(out);
    if (status == MESHSYNC_OK) {
        const struct msy_patch_chain chain = {patch_kit_source(&base), {patch}, 1};
        status = msy_patch_apply(alloc, &chain, 2, &sink, NULL);
    }
    msy_patch_close(patch);
    return status;
}

#endif
