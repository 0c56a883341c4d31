/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and recognizes the names of objects, encrypts their blocks, and encodes their catalogs. */
#include "cold/object.h"

#include <stdio.h>

enum { CATALOG_FORMAT = 1, CATALOG_LINKED_FORMAT = 2 };
/* The first byte of an entry has these bits. After the last entry, it is CATALOG_END. */
enum { CATALOG_HOLE = 1, CATALOG_VOID = 2, CATALOG_LINK = 4, CATALOG_END = 0xff };
enum { CATALOG_PADDING = 0xfe }; /* In format 2, any number of these may precede the end. */
enum { OBJECT_CONTEXT_BYTES = 17, OBJECT_DIRECTORY_BYTES = 2 * MSY_COLD_ID_BYTES + 1 };

/* ---- Names ---- */

void msy_cold_directory(const uint8_t *name_key, char name[MSY_COLD_NAME_BYTES])
{
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    msy_derive_key(hash, name_key, "meshsync cold directory", msy_bytes(NULL, 0));
    msy_hex_encode(name, hash, MSY_COLD_ID_BYTES);
    name[OBJECT_DIRECTORY_BYTES - 1] = '/';
    name[OBJECT_DIRECTORY_BYTES] = '\0';
}

void msy_cold_name(const uint8_t *name_key, uint64_t number, char name[MSY_COLD_NAME_BYTES])
{
    uint8_t id[8 + MSY_AEAD_KEY_BYTES];
    msy_put_be64(id, number);
    msy_derive_key(id + 8, name_key, "meshsync cold object", msy_bytes(id, 8));
    msy_cold_directory(name_key, name);
    msy_hex_encode(name + OBJECT_DIRECTORY_BYTES, id, MSY_COLD_ID_BYTES);
}

uint64_t msy_cold_number(const uint8_t *name_key, const char *name)
{
    char own[MSY_COLD_NAME_BYTES];
    uint64_t number = 0;
    if (strlen(name) != sizeof own - 1) {
        return 0;
    }
    for (const char *at = name + OBJECT_DIRECTORY_BYTES; at < name + OBJECT_DIRECTORY_BYTES + 16;
         at++) {
        number = number << 4 | (uint8_t)((*at >= 'a' ? *at - 'a' + 10 : *at - '0') & 15);
    }
    msy_cold_name(name_key, number, own);
    return strcmp(name, own) == 0 ? number : 0;
}

void msy_cold_key_name(const uint8_t id[MSY_COLD_ID_BYTES], char name[MSY_COLD_NAME_BYTES])
{
    const int len = snprintf(name, MSY_COLD_NAME_BYTES, "keys/");
    msy_hex_encode(name + len, id, MSY_COLD_ID_BYTES);
}

/* ---- Blocks ---- */

uint64_t msy_cold_stored_bytes(uint64_t plain_bytes)
{
    const uint64_t blocks = (plain_bytes + MSY_COLD_BLOCK_BYTES - 1) / MSY_COLD_BLOCK_BYTES;
    return plain_bytes + blocks * MSY_AEAD_EXTRA_BYTES;
}

uint64_t msy_cold_plain_bytes(uint64_t stored_bytes)
{
    const uint64_t extra = msy_cold_block_count(stored_bytes) * MSY_AEAD_EXTRA_BYTES;
    return stored_bytes > extra && msy_cold_stored_bytes(stored_bytes - extra) == stored_bytes
               ? stored_bytes - extra
               : 0;
}

uint8_t *msy_cold_blocks_at(const struct msy_cold_blocks *blocks, uint64_t offset, size_t *len)
{
    const size_t skip = offset % MSY_COLD_BLOCK_BYTES;
    *len = *len < MSY_COLD_BLOCK_BYTES - skip ? *len : MSY_COLD_BLOCK_BYTES - skip;
    return blocks->data +
           (offset / MSY_COLD_BLOCK_BYTES - blocks->first) * MSY_COLD_STORED_BLOCK_BYTES +
           MSY_AEAD_NONCE_BYTES + skip;
}

void msy_cold_blocks_get(const struct msy_cold_blocks *blocks, uint64_t offset, uint8_t *out,
                         size_t len)
{
    for (size_t done = 0, part = 0; done < len; done += part) {
        part = len - done;
        const uint8_t *from = msy_cold_blocks_at(blocks, offset + done, &part);
        memcpy(out + done, from, part);
    }
}

void msy_cold_blocks_put(const struct msy_cold_blocks *blocks, uint64_t offset,
                         const uint8_t *bytes, size_t len)
{
    for (size_t done = 0, part = 0; done < len; done += part) {
        part = len - done;
        uint8_t *to = msy_cold_blocks_at(blocks, offset + done, &part);
        if (bytes != NULL) {
            memcpy(to, bytes + done, part);
        } else {
            memset(to, 0, part);
        }
    }
}

/* Returns the stored size of a block, and gets the associated data that ties it to its place. */
static size_t object_block(const struct msy_cold_blocks *blocks, uint64_t block,
                           uint8_t context[OBJECT_CONTEXT_BYTES])
{
    const uint64_t left = blocks->bytes - block * MSY_COLD_STORED_BLOCK_BYTES;
    msy_put_be64(context, blocks->number);
    msy_put_be64(context + 8, block);
    context[OBJECT_CONTEXT_BYTES - 1] = left <= MSY_COLD_STORED_BLOCK_BYTES;
    return left < MSY_COLD_STORED_BLOCK_BYTES ? (size_t)left : MSY_COLD_STORED_BLOCK_BYTES;
}

void msy_cold_blocks_seal(const struct msy_cold_blocks *blocks, const uint8_t *key)
{
    uint8_t context[OBJECT_CONTEXT_BYTES];
    for (uint64_t block = 0; block < msy_cold_block_count(blocks->bytes); block++) {
        uint8_t *at = blocks->data + block * MSY_COLD_STORED_BLOCK_BYTES;
        const size_t len = object_block(blocks, block, context) - MSY_AEAD_EXTRA_BYTES;
        msy_aead_seal(at, msy_bytes(at + MSY_AEAD_NONCE_BYTES, len),
                      msy_bytes(context, sizeof context), key);
    }
}

bool msy_cold_block_open(const struct msy_cold_blocks *blocks, const uint8_t *key, uint64_t block,
                         size_t len)
{
    uint8_t context[OBJECT_CONTEXT_BYTES];
    if (block >= msy_cold_block_count(blocks->bytes)) {
        return false;
    }
    const size_t start = (block - blocks->first) * MSY_COLD_STORED_BLOCK_BYTES;
    const size_t bytes = object_block(blocks, block, context);
    return bytes > MSY_AEAD_EXTRA_BYTES && start + bytes <= len &&
           msy_aead_open(blocks->data + start + MSY_AEAD_NONCE_BYTES,
                         msy_bytes(blocks->data + start, bytes), msy_bytes(context, sizeof context),
                         key);
}

/* ---- Catalogs ---- */

static void catalog_append_bytes(struct msy_buf *catalog, meshsync_bytes bytes)
{
    (void)msy_buf_append_varint(catalog, bytes.len);
    (void)msy_buf_append(catalog, bytes.data, bytes.len);
}

meshsync_status msy_cold_nodes_add(struct msy_buf *nodes, const struct msy_tree_cursor *cursor,
                                   uint64_t seen[MSY_CONTENT_LEVELS_MAX])
{
    const size_t start = msy_buf_begin(nodes);
    for (uint8_t level = 1; level <= cursor->root.levels; level++) {
        const struct msy_tree_position *at = &cursor->levels[level - 1];
        if (seen[level - 1] != at->first + 1) {
            seen[level - 1] = at->first + 1;
            (void)msy_buf_append_u8(nodes, level);
            catalog_append_bytes(nodes, msy_buf_bytes(&at->node));
        }
    }
    return msy_buf_end(nodes, start);
}

meshsync_status msy_cold_catalog_add(struct msy_buf *catalog, const struct msy_cstore_entry *entry)
{
    const struct msy_cstore_extent *extent = &entry->extent;
    const size_t start = msy_buf_begin(catalog);
    if (start == 0) {
        (void)msy_buf_append_u8(catalog, CATALOG_FORMAT);
    }
    (void)msy_buf_append_u8(catalog, extent->offset == MSY_COLD_LINK     ? CATALOG_LINK
                                     : extent->offset == MSY_CSTORE_HOLE ? CATALOG_HOLE
                                                                         : 0);
    (void)msy_buf_append(catalog, extent->root.id, sizeof extent->root.id);
    (void)msy_buf_append_varint(catalog, extent->root.size);
    (void)msy_buf_append_u8(catalog, extent->root.levels);
    (void)msy_buf_append_varint(catalog, extent->range.first);
    (void)msy_buf_append_varint(catalog, extent->range.end - extent->range.first);
    catalog_append_bytes(catalog, entry->place.collection);
    catalog_append_bytes(catalog, entry->place.path);
    catalog_append_bytes(catalog, entry->nodes);
    const meshsync_status status = msy_buf_end(catalog, start);
    if (status == MESHSYNC_OK && extent->offset == MSY_COLD_LINK) {
        catalog->data[0] = CATALOG_LINKED_FORMAT;
    }
    return status;
}

meshsync_status msy_cold_catalog_pad(struct msy_buf *catalog, size_t bytes)
{
    const meshsync_status status = msy_buf_reserve(catalog, bytes);
    if (status == MESHSYNC_OK) {
        catalog->data[0] = CATALOG_LINKED_FORMAT;
        memset(catalog->data + catalog->len, CATALOG_PADDING, bytes);
        catalog->len += bytes;
    }
    return status;
}

meshsync_status msy_cold_catalog_finish(struct msy_buf *catalog, const meshsync_token *version)
{
    const size_t start = msy_buf_begin(catalog);
    (void)msy_buf_append_u8(catalog, CATALOG_END);
    (void)msy_buf_append(catalog, version->bytes, version->len);
    return msy_buf_end(catalog, start);
}

void msy_cold_catalog_void(struct msy_buf *catalog, struct msy_cstore_entry *entries,
                           uint32_t index)
{
    const meshsync_bytes before =
        index > 0 ? entries[index - 1].nodes : msy_bytes(catalog->data, 1);
    catalog->data[(size_t)(before.data - catalog->data) + before.len] |= CATALOG_VOID;
    entries[index].extent.is_bad = true;
}

/* Points into the catalog even if there are no bytes. */
static bool catalog_take_bytes(struct msy_cursor *in, size_t max, meshsync_bytes *out)
{
    uint64_t len = 0;
    if (!msy_cursor_varint(in, &len) || len > max || len > msy_cursor_left(in)) {
        return false;
    }
    *out = msy_bytes(in->at, (size_t)len);
    in->at += len;
    return true;
}

static bool catalog_take_kind(struct msy_cursor *in, uint8_t format, uint8_t *kind)
{
    bool is_taken = msy_cursor_u8(in, kind);
    while (is_taken && *kind == CATALOG_PADDING && format == CATALOG_LINKED_FORMAT) {
        is_taken = msy_cursor_u8(in, kind);
    }
    return is_taken;
}

static bool catalog_take_entry(struct msy_cursor *in, uint8_t kind, uint64_t *offset,
                               struct msy_cstore_entry *entry)
{
    struct msy_cstore_extent *extent = &entry->extent;
    struct msy_content_root *root = &extent->root;
    uint64_t len = 0;
    *entry = (struct msy_cstore_entry){.extent.is_bad = (kind & CATALOG_VOID) != 0};
    if (!msy_cursor_copy(in, root->id, sizeof root->id) || !msy_cursor_varint(in, &root->size) ||
        !msy_cursor_u8(in, &root->levels) || !msy_cursor_varint(in, &extent->range.first) ||
        !msy_cursor_varint(in, &len) || root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        root->size > MSY_CONTENT_BYTES_MAX || root->levels > MSY_CONTENT_LEVELS_MAX ||
        extent->range.first >= root->size || len == 0 || len > root->size - extent->range.first) {
        return false;
    }
    extent->range.end = extent->range.first + len;
    extent->offset = kind == CATALOG_LINK         ? MSY_COLD_LINK
                     : (kind & CATALOG_HOLE) != 0 ? MSY_CSTORE_HOLE
                                                  : *offset;
    *offset += (kind & (CATALOG_HOLE | CATALOG_LINK)) != 0 ? 0 : len;
    return catalog_take_bytes(in, MESHSYNC_NAME_BYTES_MAX, &entry->place.collection) &&
           catalog_take_bytes(in, MESHSYNC_PATH_BYTES_MAX, &entry->place.path) &&
           catalog_take_bytes(in, SIZE_MAX, &entry->nodes);
}

static meshsync_status catalog_decode(meshsync_bytes bytes, uint64_t data_bytes, uint8_t format_max,
                                      struct msy_buf *entries, struct msy_cstore_catalog *catalog)
{
    struct msy_cstore_entry entry;
    struct msy_cursor in;
    uint64_t offset = 0;
    uint8_t format = 0, kind = 0;
    msy_buf_reset(entries);
    msy_cursor_init(&in, bytes);
    if (!msy_cursor_u8(&in, &format) || format < CATALOG_FORMAT || format > format_max) {
        return format > format_max ? MESHSYNC_E_STORE_VERSION : MESHSYNC_E_STORE_CORRUPT;
    }
    const uint8_t kind_max =
        format == CATALOG_LINKED_FORMAT ? CATALOG_LINK : CATALOG_HOLE | CATALOG_VOID;
    for (catalog->count = 0; catalog_take_kind(&in, format, &kind) && kind != CATALOG_END;
         catalog->count++) {
        if (catalog->count == MSY_COLD_ENTRIES_MAX || kind > kind_max ||
            !catalog_take_entry(&in, kind, &offset, &entry)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        if (msy_buf_append(entries, &entry, sizeof entry) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    catalog->entries = (const struct msy_cstore_entry *)(void *)entries->data;
    catalog->version = msy_bytes(in.at, msy_cursor_left(&in));
    return !in.failed && offset == data_bytes && catalog->version.len <= MESHSYNC_TOKEN_BYTES_MAX
               ? MESHSYNC_OK
               : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_cold_catalog_decode(meshsync_bytes bytes, uint64_t data_bytes,
                                        struct msy_buf *entries, struct msy_cstore_catalog *catalog)
{
    return catalog_decode(bytes, data_bytes, CATALOG_FORMAT, entries, catalog);
}

meshsync_status msy_cold_catalog_decode_linked(meshsync_bytes bytes, uint64_t data_bytes,
                                               struct msy_buf *entries,
                                               struct msy_cstore_catalog *catalog)
{
    return catalog_decode(bytes, data_bytes, CATALOG_LINKED_FORMAT, entries, catalog);
}
