/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts packs and indexes, encodes their records, and verifies their contents. */
#include "storage/pack_format.h"

#include <stdio.h>

#include "files/common.h"
#include "storage/backend.h"

enum {
    PACK_STORED_BLOCK_BYTES = MSY_PACK_BLOCK_BYTES + MSY_AEAD_EXTRA_BYTES,
    PACK_CONTEXT_BYTES = 16,
    PACK_HASH_BATCH = 32
};

void msy_pack_name(const char *prefix, const uint8_t *id, char name[MSY_PACK_NAME_BYTES])
{
    msy_hex_encode(name + snprintf(name, MSY_PACK_NAME_BYTES, "%s", prefix), id, MSY_PACK_ID_BYTES);
}

bool msy_pack_parse_name(const char *prefix, const char *name, uint8_t id[MSY_PACK_ID_BYTES])
{
    char own[MSY_PACK_NAME_BYTES];
    const size_t start = strlen(prefix);
    if (strlen(name) != start + (size_t)2 * MSY_PACK_ID_BYTES) {
        return false;
    }
    memset(id, 0, MSY_PACK_ID_BYTES);
    for (size_t i = 0; name[start + i] != '\0'; i++) {
        const char digit = name[start + i];
        id[i / 2] = (uint8_t)(id[i / 2] << 4 | ((digit >= 'a' ? digit + 9 : digit) & 15));
    }
    msy_pack_name(prefix, id, own);
    return strcmp(name, own) == 0;
}

/* ---- Encryption ---- */

static uint64_t pack_block_count(uint64_t plain_bytes)
{
    return (plain_bytes + MSY_PACK_BLOCK_BYTES - 1) / MSY_PACK_BLOCK_BYTES;
}

static uint64_t pack_stored_bytes(uint64_t plain_bytes)
{
    return plain_bytes + pack_block_count(plain_bytes) * MSY_AEAD_EXTRA_BYTES;
}

uint32_t msy_pack_plain_bytes(uint64_t stored_bytes)
{
    const uint64_t extra = (stored_bytes + PACK_STORED_BLOCK_BYTES - 1) / PACK_STORED_BLOCK_BYTES *
                           MSY_AEAD_EXTRA_BYTES;
    return stored_bytes <= MESHSYNC_COLD_OBJECT_BYTES_MAX && stored_bytes > extra &&
                   pack_stored_bytes(stored_bytes - extra) == stored_bytes
               ? (uint32_t)(stored_bytes - extra)
               : 0;
}

/* Returns the plain size of a block, and gets the associated data that ties it to its place. */
static size_t pack_block(uint64_t bytes, uint64_t block, uint8_t context[PACK_CONTEXT_BYTES])
{
    msy_put_be64(context, bytes);
    msy_put_be64(context + 8, block);
    return (size_t)msy_files_min(bytes - block * MSY_PACK_BLOCK_BYTES, MSY_PACK_BLOCK_BYTES);
}

meshsync_status msy_pack_put(const struct msy_pack_object *object, struct msy_buf *plain,
                             meshsync_error *error)
{
    uint8_t context[PACK_CONTEXT_BYTES];
    const size_t stored = (size_t)pack_stored_bytes(plain->len);
    const meshsync_status status = msy_buf_reserve(plain, stored - plain->len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint64_t block = pack_block_count(plain->len); block-- > 0;) {
        uint8_t *at = plain->data + block * PACK_STORED_BLOCK_BYTES;
        const size_t len = pack_block(plain->len, block, context);
        memmove(at + MSY_AEAD_NONCE_BYTES, plain->data + block * MSY_PACK_BLOCK_BYTES, len);
        msy_aead_seal(at, msy_bytes(at + MSY_AEAD_NONCE_BYTES, len),
                      msy_bytes(context, sizeof context), object->key);
    }
    plain->len = stored;
    return object->backend->put(object->backend->user, object->name, msy_buf_bytes(plain), error);
}

meshsync_status msy_pack_get(const struct msy_pack_object *object, struct msy_cstore_range range,
                             struct msy_buf *plain, meshsync_error *error)
{
    uint8_t context[PACK_CONTEXT_BYTES];
    msy_buf_reset(plain);
    if (range.first >= range.end || range.end > object->bytes) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const uint64_t first = range.first / MSY_PACK_BLOCK_BYTES;
    const uint64_t end = pack_block_count(range.end);
    const uint64_t offset = first * PACK_STORED_BLOCK_BYTES;
    const size_t wanted =
        (size_t)(pack_stored_bytes(msy_files_min(end * MSY_PACK_BLOCK_BYTES, object->bytes)) -
                 offset);
    size_t got = wanted;
    meshsync_status status = msy_buf_reserve(plain, wanted);
    if (status == MESHSYNC_OK) {
        status = msy_backend_read(object->backend, object->name, offset, plain->data, &got, error);
    }
    for (uint64_t block = first; status == MESHSYNC_OK && block < end; block++) {
        uint8_t *at = plain->data + (block - first) * PACK_STORED_BLOCK_BYTES;
        const size_t len = pack_block(object->bytes, block, context);
        const size_t skip = block == first ? range.first % MSY_PACK_BLOCK_BYTES : 0;
        if (got != wanted ||
            !msy_aead_open(at + MSY_AEAD_NONCE_BYTES, msy_bytes(at, len + MSY_AEAD_EXTRA_BYTES),
                           msy_bytes(context, sizeof context), object->key)) {
            status = MESHSYNC_E_STORE_CORRUPT;
        } else {
            memmove(plain->data + plain->len, at + MSY_AEAD_NONCE_BYTES + skip, len - skip);
            plain->len += len - skip;
        }
    }
    plain->len = status == MESHSYNC_OK ? (size_t)(range.end - range.first) : 0;
    return status;
}

/* ---- Catalogs and indexes ---- */

meshsync_status msy_pack_record_add(struct msy_buf *index, const struct msy_pack_record *record)
{
    const size_t start = msy_buf_begin(index);
    (void)msy_buf_append(index, record->id, sizeof record->id);
    (void)msy_buf_append_be32(index, record->bytes);
    (void)msy_buf_append_be32(index, record->data_bytes);
    (void)msy_buf_append_be32(index, (uint32_t)record->catalog.len);
    (void)msy_buf_append(index, record->catalog.data, record->catalog.len);
    return msy_buf_end(index, start);
}

meshsync_status msy_pack_record_next(struct msy_cursor *index, struct msy_pack_record *record)
{
    uint32_t len = 0;
    if (msy_cursor_left(index) == 0) {
        return MESHSYNC_E_END;
    }
    return msy_cursor_copy(index, record->id, sizeof record->id) &&
                   msy_cursor_be32(index, &record->bytes) &&
                   msy_cursor_be32(index, &record->data_bytes) && msy_cursor_be32(index, &len) &&
                   msy_cursor_bytes(index, len, &record->catalog) &&
                   (uint64_t)record->data_bytes + len + MSY_COLD_TRAILER_BYTES <= record->bytes
               ? MESHSYNC_OK
               : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_pack_catalog_finish(struct msy_buf *catalog, uint64_t created_ms,
                                        uint64_t erasures)
{
    meshsync_token tail = {.len = sizeof created_ms + sizeof erasures};
    msy_put_be64(tail.bytes, created_ms);
    msy_put_be64(tail.bytes + sizeof created_ms, erasures);
    return msy_cold_catalog_finish(catalog, &tail);
}

meshsync_status msy_pack_catalog_pad(struct msy_buf *catalog, uint64_t data_bytes)
{
    const uint64_t bytes =
        data_bytes + catalog->len + 1 + 2 * sizeof(uint64_t) + MSY_COLD_TRAILER_BYTES;
    const int exponent = 63 - __builtin_clzll(bytes);
    const int kept_bits = 32 - __builtin_clz((unsigned)exponent);
    const uint64_t unit = UINT64_C(1) << (exponent - kept_bits);
    return msy_cold_catalog_pad(catalog, (size_t)((unit - bytes % unit) % unit));
}

/* ---- Links ---- */

enum {
    PACK_ROOT_BYTES = MSY_CONTENT_ID_BYTES + 8 + 1,
    PACK_LINK_BYTES = 2 * PACK_ROOT_BYTES + 8 + 1,
    PACK_NODES_SHARE = 256 /* List nodes take a few bytes for each chunk of over 32 KiB. */
};

static uint8_t *pack_root_put(uint8_t *out, const struct msy_content_root *root)
{
    memcpy(out, root->id, sizeof root->id);
    msy_put_be64(out + sizeof root->id, root->size);
    out[PACK_ROOT_BYTES - 1] = root->levels;
    return out + PACK_ROOT_BYTES;
}

static bool pack_root_take(struct msy_cursor *in, struct msy_content_root *root)
{
    return msy_cursor_copy(in, root->id, sizeof root->id) && msy_cursor_be64(in, &root->size) &&
           msy_cursor_u8(in, &root->levels) && root->size <= MSY_CONTENT_BYTES_MAX &&
           root->levels <= MSY_CONTENT_LEVELS_MAX;
}

meshsync_status msy_pack_link_add(struct msy_buf *catalog, const struct msy_pack_link *link)
{
    uint8_t bytes[PACK_LINK_BYTES];
    msy_put_be64(pack_root_put(pack_root_put(bytes, &link->base), &link->carrier),
                 link->patch_bytes);
    bytes[PACK_LINK_BYTES - 1] = link->step;
    const struct msy_cstore_entry entry = {
        .extent = {.root = link->target, .range = {0, link->target.size}, .offset = MSY_COLD_LINK},
        .nodes = msy_bytes(bytes, sizeof bytes)};
    return msy_cold_catalog_add(catalog, &entry);
}

bool msy_pack_link_decode(const struct msy_cstore_entry *entry, struct msy_pack_link *link)
{
    const struct msy_cstore_extent *extent = &entry->extent;
    struct msy_cursor in;
    *link = (struct msy_pack_link){.target = extent->root};
    msy_cursor_init(&in, entry->nodes);
    return extent->offset == MSY_COLD_LINK && entry->nodes.len == PACK_LINK_BYTES &&
           extent->range.first == 0 && extent->range.end == extent->root.size &&
           pack_root_take(&in, &link->base) && pack_root_take(&in, &link->carrier) &&
           msy_cursor_be64(&in, &link->patch_bytes) && msy_cursor_u8(&in, &link->step) &&
           msy_pack_may_link(link->target.size) &&
           (link->base.size == 0 || msy_pack_may_link(link->base.size)) &&
           link->carrier.size > MSY_CONTENT_INLINE_BYTES_MAX &&
           link->patch_bytes >= MSY_PATCH_FOOTER_BYTES && link->patch_bytes <= link->target.size &&
           link->patch_bytes < link->carrier.size &&
           link->carrier.size - link->patch_bytes <= link->target.size / PACK_NODES_SHARE;
}

meshsync_status msy_pack_catalog_decode(meshsync_bytes bytes, uint64_t data_bytes,
                                        struct msy_buf *entries, struct msy_cstore_catalog *catalog)
{
    struct msy_pack_link link;
    const meshsync_status status =
        msy_cold_catalog_decode_linked(bytes, data_bytes, entries, catalog);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < catalog->count; i++) {
        const struct msy_cstore_entry *entry = &catalog->entries[i];
        if (entry->extent.offset == MSY_COLD_LINK && !msy_pack_link_decode(entry, &link)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    }
    return status;
}

/* ---- Verifying ---- */

static meshsync_status pack_tree_load(void *user, const uint8_t hash[MSY_CONTENT_ID_BYTES],
                                      struct msy_buf *node)
{
    const struct msy_pack_tree *tree = user;
    uint8_t found[MSY_CONTENT_ID_BYTES];
    struct msy_cursor in;
    meshsync_bytes bytes;
    uint64_t len = 0;
    uint8_t level = 0;
    msy_cursor_init(&in, tree->nodes);
    while (msy_cursor_u8(&in, &level) && msy_cursor_varint(&in, &len) &&
           len <= MSY_LIST_NODE_BYTES_MAX && msy_cursor_bytes(&in, (size_t)len, &bytes)) {
        msy_list_hash(level, bytes, found);
        if (memcmp(found, hash, sizeof found) == 0) {
            return msy_buf_append(node, bytes.data, bytes.len);
        }
    }
    return MESHSYNC_E_STORE_CORRUPT;
}

void msy_pack_tree_init(struct msy_pack_tree *tree, struct msy_alloc *alloc,
                        const struct msy_cstore_entry *entry)
{
    msy_tree_cursor_init(&tree->cursor, alloc, &entry->extent.root);
    tree->cursor.load = pack_tree_load;
    tree->cursor.user = tree;
    tree->nodes = entry->nodes;
}

bool msy_pack_is_zeros(const struct msy_content_root *chunk)
{
    static const uint8_t id[MSY_CONTENT_ID_BYTES] = {
        0x8b, 0x44, 0x48, 0x29, 0xc1, 0x5a, 0x1c, 0xf3, 0x0a, 0x19, 0xbb,
        0xe1, 0x5b, 0x8a, 0x58, 0xe9, 0x57, 0x76, 0x69, 0x56, 0xd5, 0xcd,
        0xd7, 0xe7, 0x2e, 0xca, 0x06, 0x99, 0xb4, 0xa9, 0xe6, 0x75};
    return chunk->size == MSY_CHUNK_BYTES_MAX && memcmp(chunk->id, id, sizeof id) == 0;
}

meshsync_status msy_pack_extent_cut(struct msy_tree_cursor *tree, uint64_t bytes,
                                    struct msy_cstore_extent *extent, struct msy_buf *nodes)
{
    const uint64_t end = extent->range.end;
    uint64_t seen[MSY_CONTENT_LEVELS_MAX] = {0};
    struct msy_cstore_range *range = &extent->range;
    struct msy_tree_item chunk;
    meshsync_status status = msy_tree_find(tree, range->first, 0, &chunk);
    msy_buf_reset(nodes);
    range->first = range->end = chunk.offset;
    if (status == MESHSYNC_OK && msy_pack_is_zeros(&chunk.root)) {
        extent->offset = MSY_CSTORE_HOLE;
        range->end += chunk.root.size * chunk.repeats;
        return msy_cold_nodes_add(nodes, tree, seen);
    }
    while (status == MESHSYNC_OK && !msy_pack_is_zeros(&chunk.root)) {
        status = msy_cold_nodes_add(nodes, tree, seen);
        range->end += chunk.root.size;
        if (range->end >= end || nodes->len + range->end - range->first >= bytes) {
            break;
        }
        status = status == MESHSYNC_OK ? msy_tree_find(tree, range->end, 0, &chunk) : status;
    }
    return status;
}

meshsync_status msy_pack_entry_narrow(struct msy_alloc *alloc, struct msy_cstore_entry *entry,
                                      struct msy_cstore_range range)
{
    struct msy_cstore_extent *extent = &entry->extent;
    struct msy_tree_item first;
    struct msy_tree_item last;
    struct msy_pack_tree tree;
    msy_pack_tree_init(&tree, alloc, entry);
    meshsync_status status = msy_tree_find(&tree.cursor, range.first, 0, &first);
    status = status == MESHSYNC_OK ? msy_tree_find(&tree.cursor, range.end - 1, 0, &last) : status;
    msy_tree_cursor_fini(&tree.cursor);
    if (status != MESHSYNC_OK) {
        return status;
    }
    range = (struct msy_cstore_range){first.offset, last.offset + last.root.size};
    if (range.first < extent->range.first || range.end > extent->range.end) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    extent->offset += extent->offset != MSY_CSTORE_HOLE ? range.first - extent->range.first : 0;
    extent->range = range;
    return MESHSYNC_OK;
}

struct pack_batch {
    meshsync_bytes chunks[PACK_HASH_BATCH];
    uint8_t ids[PACK_HASH_BATCH][MSY_CONTENT_ID_BYTES];
    size_t count;
};

static meshsync_status pack_batch_check(struct pack_batch *batch)
{
    uint8_t hashes[PACK_HASH_BATCH][MSY_CONTENT_ID_BYTES];
    const size_t count = batch->count;
    batch->count = 0;
    msy_chunks_hash(batch->chunks, count, hashes);
    return memcmp(hashes, batch->ids, count * sizeof *hashes) == 0 ? MESHSYNC_OK
                                                                   : MESHSYNC_E_STORE_CORRUPT;
}

/* `data` is NULL for a hole. */
static meshsync_status pack_batch_add(struct pack_batch *batch, struct msy_tree_cursor *cursor,
                                      struct msy_cstore_range range, const uint8_t *data)
{
    struct msy_tree_item chunk;
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t at = range.first;
         status == MESHSYNC_OK && at < range.end &&
         (status = msy_tree_find(cursor, at, 0, &chunk)) == MESHSYNC_OK;) {
        const uint64_t size = chunk.root.size;
        if (chunk.offset != at || size > range.end - at || size > MSY_CHUNK_BYTES_MAX ||
            (data == NULL && !msy_pack_is_zeros(&chunk.root))) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        if (data == NULL) {
            at += size * msy_files_min(chunk.repeats, (range.end - at) / size);
            continue;
        }
        batch->chunks[batch->count] = msy_bytes(data + (at - range.first), (size_t)size);
        memcpy(batch->ids[batch->count++], chunk.root.id, sizeof chunk.root.id);
        status = batch->count == PACK_HASH_BATCH ? pack_batch_check(batch) : MESHSYNC_OK;
        at += size;
    }
    return status;
}

meshsync_status msy_pack_verify(struct msy_alloc *alloc, const struct msy_cstore_entry *entries,
                                size_t count, meshsync_bytes data, uint64_t first)
{
    struct pack_batch batch = {.count = 0};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_cstore_extent *extent = &entries[i].extent;
        const bool is_hole = extent->offset == MSY_CSTORE_HOLE;
        const uint64_t at = extent->offset - first;
        struct msy_pack_tree tree;
        if (extent->offset == MSY_COLD_LINK) {
            continue;
        }
        if (!is_hole &&
            (at > data.len || extent->range.end - extent->range.first > data.len - at)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        msy_pack_tree_init(&tree, alloc, &entries[i]);
        status =
            pack_batch_add(&batch, &tree.cursor, extent->range, is_hole ? NULL : data.data + at);
        msy_tree_cursor_fini(&tree.cursor);
    }
    return status == MESHSYNC_OK && batch.count > 0 ? pack_batch_check(&batch) : status;
}
