/* SPDX-License-Identifier: Apache-2.0 */
/* The block table and the footer of a patch. */
#ifndef MSY_PATCH_TABLE_H
#define MSY_PATCH_TABLE_H

#include "patch/patch.h"

enum {
    /* A shorter table is padded, so that a patch is never an inline content. */
    MSY_PATCH_TABLE_BYTES_MIN = MSY_CONTENT_INLINE_BYTES_MAX + 1 - MSY_PATCH_FOOTER_BYTES,
    MSY_PATCH_SEGMENTS_MAX = 768,        /* In one block. */
    MSY_PATCH_TABLE_BYTES_MAX = 64 << 20 /* Readers hold it in memory. */
};

/* The segments of a block that are not copied form its *rest*, which one codec encodes. The base's
 * bytes for those segments, with zeros for the new ones, are the codec's *source*. */
enum msy_segment_kind { MSY_SEGMENT_NEW = 0, MSY_SEGMENT_COPIED = 1, MSY_SEGMENT_CHANGED = 2 };
enum msy_patch_codec {
    MSY_PATCH_PLAIN = 0,
    MSY_PATCH_ZSTD = 1,
    MSY_PATCH_PLANES = 2,
    MSY_PATCH_DIFFERENCES = 3
};

struct msy_segment {
    uint64_t base_offset; /* Unless it is new. */
    uint32_t len;
    enum msy_segment_kind kind;
};

struct msy_patch_block {
    struct msy_patch_range range; /* In the target. */
    uint64_t stored_offset;       /* Of the encoded rest, in the patch. */
    uint32_t stored_len, rest_len;
    enum msy_patch_codec codec;
    bool has_source; /* Some segment is MSY_SEGMENT_CHANGED. */
    uint32_t count;
    struct msy_segment segments[MSY_PATCH_SEGMENTS_MAX];
};

struct msy_patch {
    struct msy_alloc *alloc;
    struct msy_patch_source source;
    struct msy_patch_footer footer;
    uint32_t block_bytes;
    size_t count;
    struct msy_patch_place {
        uint64_t stored_offset;
        uint32_t entry; /* An offset in `table`. */
    } * places;
    uint8_t *table;
};

uint32_t msy_patch_block_bytes(const struct msy_content_root *base);
/* Empties a block. */
void msy_block_init(struct msy_patch_block *block, struct msy_patch_range range);
/* Appends a segment, or extends the last one. The caller keeps within the limits of a block. */
void msy_block_add(struct msy_patch_block *block, struct msy_segment segment);
/* Makes the segments of a kind new, so that they no longer depend on the base. */
void msy_block_detach(struct msy_patch_block *block, enum msy_segment_kind kind);

meshsync_status msy_block_entry_encode(const struct msy_patch_block *block, struct msy_buf *table);
/* Reads the entry for block->range. Returns false if it is malformed. */
bool msy_block_entry_decode(struct msy_cursor *table, uint64_t base_size,
                            struct msy_patch_block *block);
void msy_patch_block_get(const struct msy_patch *patch, size_t number,
                         struct msy_patch_block *block);
meshsync_status msy_patch_footer_encode(const struct msy_patch_footer *footer, struct msy_buf *out);

/* Describes a status from a source or from this module, and returns it. */
meshsync_status msy_patch_failed(meshsync_status status, meshsync_error *error);

#endif
