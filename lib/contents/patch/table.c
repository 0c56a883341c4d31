/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and parses the block table and the footer. Opening a patch checks every entry, so that
 * readers can trust them. */
#include "patch/table.h"

#include "base/error.h"

static const char table_magic[8] = {'m', 's', 'y', 'p', 'a', 't', 'c', 'h'};
enum { TABLE_FORMAT = 1, TABLE_ENTRY_BYTES_MIN = 2 };

uint32_t msy_patch_block_bytes(const struct msy_content_root *base)
{
    return base->size == 0 ? MSY_PATCH_WHOLE_BLOCK_BYTES : MSY_PATCH_BLOCK_BYTES;
}

void msy_block_init(struct msy_patch_block *block, struct msy_patch_range range)
{
    memset(block, 0, offsetof(struct msy_patch_block, segments));
    block->range = range;
}

void msy_block_add(struct msy_patch_block *block, struct msy_segment segment)
{
    if (segment.len == 0) {
        return;
    }
    block->rest_len += segment.kind == MSY_SEGMENT_COPIED ? 0 : segment.len;
    block->has_source |= segment.kind == MSY_SEGMENT_CHANGED;
    struct msy_segment *last = block->count == 0 ? NULL : &block->segments[block->count - 1];
    if (last != NULL && last->kind == segment.kind &&
        (segment.kind == MSY_SEGMENT_NEW || last->base_offset + last->len == segment.base_offset)) {
        last->len += segment.len;
        return;
    }
    MSY_ASSERT(block->count < MSY_PATCH_SEGMENTS_MAX);
    if (block->count < MSY_PATCH_SEGMENTS_MAX) {
        block->segments[block->count++] = segment;
    }
}

void msy_block_detach(struct msy_patch_block *block, enum msy_segment_kind kind)
{
    const uint32_t count = block->count;
    block->count = block->rest_len = 0;
    block->has_source = false;
    for (uint32_t i = 0; i < count; i++) {
        struct msy_segment segment = block->segments[i];
        segment.kind = segment.kind == kind ? MSY_SEGMENT_NEW : segment.kind;
        msy_block_add(block, segment);
    }
}

meshsync_status msy_block_entry_encode(const struct msy_patch_block *block, struct msy_buf *table)
{
    const size_t start = msy_buf_begin(table);
    uint64_t expected = block->range.first;
    (void)msy_buf_append_varint(table, (uint64_t)block->stored_len << 2 | block->codec);
    for (uint32_t i = 0; i < block->count; i++) {
        const struct msy_segment *segment = &block->segments[i];
        (void)msy_buf_append_varint(table, (uint64_t)segment->len << 2 | segment->kind);
        if (segment->kind != MSY_SEGMENT_NEW) {
            const uint64_t jump = segment->base_offset - expected;
            (void)msy_buf_append_varint(table, jump << 1 ^ (0 - (jump >> 63)));
            expected = segment->base_offset;
        }
        expected += segment->len;
    }
    return msy_buf_end(table, start);
}

bool msy_block_entry_decode(struct msy_cursor *table, uint64_t base_size,
                            struct msy_patch_block *block)
{
    uint64_t head = 0, expected = block->range.first;
    (void)msy_cursor_varint(table, &head);
    for (uint64_t left = block->range.end - block->range.first; left > 0;) {
        uint64_t tagged = 0, jump = 0;
        (void)msy_cursor_varint(table, &tagged);
        const uint64_t len = tagged >> 2, kind = tagged & 3;
        if (len == 0 || len > left || kind > MSY_SEGMENT_CHANGED ||
            block->count == MSY_PATCH_SEGMENTS_MAX) {
            return false;
        }
        if (kind != MSY_SEGMENT_NEW) {
            (void)msy_cursor_varint(table, &jump);
            expected += jump >> 1 ^ (0 - (jump & 1));
            if (expected > base_size || len > base_size - expected) {
                return false;
            }
        }
        msy_block_add(block,
                      (struct msy_segment){expected, (uint32_t)len, (enum msy_segment_kind)kind});
        expected += len;
        left -= len;
    }
    block->codec = (enum msy_patch_codec)(head & 3);
    block->stored_len = (uint32_t)(head >> 2);
    return !table->failed &&
           (block->codec == MSY_PATCH_PLAIN ? head >> 2 == block->rest_len
                                            : head >> 2 > 0 && head >> 2 < block->rest_len);
}

/* Reads the entry of a block whose place is known, and returns where the next one starts. Returns 0
 * if it is malformed. */
static uint32_t table_read(const struct msy_patch *patch, size_t number,
                           struct msy_patch_block *block)
{
    const uint64_t first = (uint64_t)number * patch->block_bytes, size = patch->footer.target.size;
    const uint64_t end = size - first < patch->block_bytes ? size : first + patch->block_bytes;
    struct msy_cursor table;
    msy_cursor_init(&table, msy_bytes(patch->table, patch->footer.table_bytes));
    table.at += patch->places[number].entry;
    msy_block_init(block, (struct msy_patch_range){first, end});
    block->stored_offset = patch->places[number].stored_offset;
    if (!msy_block_entry_decode(&table, patch->footer.base.size, block)) {
        return 0;
    }
    return (uint32_t)(table.at - patch->table);
}

void msy_patch_block_get(const struct msy_patch *patch, size_t number,
                         struct msy_patch_block *block)
{
    (void)table_read(patch, number, block);
}

static void table_put_root(const struct msy_content_root *root, struct msy_buf *out)
{
    (void)msy_buf_append(out, root->id, sizeof root->id);
    (void)msy_buf_append_be64(out, root->size);
    (void)msy_buf_append_u8(out, root->levels);
}

static bool table_get_root(struct msy_cursor *in, struct msy_content_root *root)
{
    (void)msy_cursor_copy(in, root->id, sizeof root->id);
    (void)msy_cursor_be64(in, &root->size);
    (void)msy_cursor_u8(in, &root->levels);
    return root->size <= MSY_CONTENT_BYTES_MAX && root->levels <= MSY_CONTENT_LEVELS_MAX;
}

meshsync_status msy_patch_footer_encode(const struct msy_patch_footer *footer, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    table_put_root(&footer->target, out);
    table_put_root(&footer->base, out);
    (void)msy_buf_append_be32(out, footer->table_bytes);
    (void)msy_buf_append_u8(out, TABLE_FORMAT);
    (void)msy_buf_append(out, table_magic, sizeof table_magic);
    return msy_buf_end(out, start);
}

static meshsync_status table_malformed(meshsync_error *error, const char *part)
{
    return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                    "the %s of a patch is damaged: get the file from another copy", part);
}

meshsync_status msy_patch_footer_decode(meshsync_bytes bytes, struct msy_patch_footer *footer,
                                        meshsync_error *error)
{
    static const uint8_t no_id[MSY_CONTENT_ID_BYTES];
    struct msy_cursor in;
    *footer = (struct msy_patch_footer){.table_bytes = 0};
    if (bytes.len != MSY_PATCH_FOOTER_BYTES ||
        memcmp(bytes.data + bytes.len - sizeof table_magic, table_magic, sizeof table_magic) != 0) {
        return table_malformed(error, "footer");
    }
    const uint8_t format = bytes.data[bytes.len - sizeof table_magic - 1];
    if (format > TABLE_FORMAT) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "a patch has format %u, which a later release wrote: update meshsync",
                        (unsigned)format);
    }
    msy_cursor_init(&in, bytes);
    const bool has_target = table_get_root(&in, &footer->target);
    const bool has_base = table_get_root(&in, &footer->base);
    (void)msy_cursor_be32(&in, &footer->table_bytes);
    const bool is_zeroed =
        footer->base.levels == 0 && memcmp(footer->base.id, no_id, sizeof no_id) == 0;
    if (format != TABLE_FORMAT || !has_target || !has_base ||
        (footer->base.size == 0 && !is_zeroed) ||
        footer->target.size < MSY_PATCH_TARGET_BYTES_MIN ||
        footer->target.size > MSY_PATCH_TARGET_BYTES_MAX ||
        footer->table_bytes < MSY_PATCH_TABLE_BYTES_MIN ||
        footer->table_bytes > MSY_PATCH_TABLE_BYTES_MAX) {
        return table_malformed(error, "footer");
    }
    return MESHSYNC_OK;
}

static meshsync_status table_load(struct msy_patch *patch, struct msy_patch_block *block,
                                  meshsync_error *error)
{
    const struct msy_patch_source *source = &patch->source;
    const uint32_t table_bytes = patch->footer.table_bytes;
    struct msy_patch_place next = {0, 0};
    patch->block_bytes = msy_patch_block_bytes(&patch->footer.base);
    patch->count = (size_t)((patch->footer.target.size - 1) / patch->block_bytes + 1);
    if (table_bytes > source->size - MSY_PATCH_FOOTER_BYTES ||
        patch->count > table_bytes / TABLE_ENTRY_BYTES_MIN) {
        return table_malformed(error, "footer");
    }
    const uint64_t table_offset = source->size - MSY_PATCH_FOOTER_BYTES - table_bytes;
    patch->table = msy_new(patch->alloc, table_bytes);
    patch->places = msy_new_array(patch->alloc, patch->count, sizeof *patch->places);
    if (patch->table == NULL || patch->places == NULL) {
        return msy_patch_failed(MESHSYNC_E_NO_MEMORY, error);
    }
    const meshsync_status status =
        source->read(source->user, table_offset, patch->table, table_bytes);
    if (status != MESHSYNC_OK) {
        return msy_patch_failed(status, error);
    }
    for (size_t i = 0; i < patch->count; i++) {
        patch->places[i] = next;
        next.entry = table_read(patch, i, block);
        if (next.entry == 0) {
            return table_malformed(error, "block table");
        }
        next.stored_offset += block->stored_len;
    }
    const bool is_padded = table_bytes == MSY_PATCH_TABLE_BYTES_MIN;
    return (next.entry == table_bytes || is_padded) && next.stored_offset == table_offset
               ? MESHSYNC_OK
               : table_malformed(error, "block table");
}

meshsync_status msy_patch_open(struct msy_alloc *alloc, const struct msy_patch_source *source,
                               struct msy_patch **patch, meshsync_error *error)
{
    uint8_t bytes[MSY_PATCH_FOOTER_BYTES];
    struct msy_patch_footer footer;
    *patch = NULL;
    if (source->size < sizeof bytes) {
        return table_malformed(error, "footer");
    }
    meshsync_status status =
        source->read(source->user, source->size - sizeof bytes, bytes, sizeof bytes);
    if (status != MESHSYNC_OK) {
        return msy_patch_failed(status, error);
    }
    status = msy_patch_footer_decode(msy_bytes(bytes, sizeof bytes), &footer, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_patch *opened = msy_new(alloc, sizeof *opened);
    if (opened == NULL) {
        return msy_patch_failed(MESHSYNC_E_NO_MEMORY, error);
    }
    *opened = (struct msy_patch){.alloc = alloc, .source = *source, .footer = footer};
    struct msy_patch_block *block = msy_new(alloc, sizeof *block);
    status = block == NULL ? msy_patch_failed(MESHSYNC_E_NO_MEMORY, error)
                           : table_load(opened, block, error);
    msy_free(alloc, block, sizeof *block);
    if (status != MESHSYNC_OK) {
        msy_patch_close(opened);
        return status;
    }
    *patch = opened;
    return MESHSYNC_OK;
}

void msy_patch_close(struct msy_patch *patch)
{
    if (patch != NULL) {
        msy_free(patch->alloc, patch->table, patch->footer.table_bytes);
        msy_free(patch->alloc, patch->places, patch->count * sizeof *patch->places);
        msy_free(patch->alloc, patch, sizeof *patch);
    }
}

const struct msy_patch_footer *msy_patch_footer(const struct msy_patch *patch)
{
    return &patch->footer;
}

meshsync_status msy_patch_failed(meshsync_status status, meshsync_error *error)
{
    switch (status) {
    case MESHSYNC_OK: return status;
    case MESHSYNC_E_STORE_CORRUPT:
        return msy_fail(error, status,
                        "a patch or its base is damaged: get the file from another copy");
    case MESHSYNC_E_LIMIT:
        return msy_fail(error, status,
                        "a file's patches are too large or too scattered: store it whole");
    default:
        return msy_fail(error, status, "cannot read or write a patch: %s",
                        meshsync_status_name(status));
    }
}
