/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes what a member can put into packs and indexes. The input is the 16-bit length of a pack's
 * data, that data, and the records of an index. It also passes through the encryption, and the
 * data also serves as the list nodes of each link. */
#include <sodium.h>

#include "fuzz/kit.h"
#include "storage/pack_format.h"
#include "storage/pack_nodes.h"

static meshsync_status put(void *user, const char *name, meshsync_bytes bytes,
                           meshsync_error *error)
{
    (void)name;
    (void)error;
    return msy_buf_append(user, bytes.data, bytes.len);
}

static meshsync_status get(void *user, const char *name, uint64_t offset, void *buffer, size_t *len,
                           meshsync_error *error)
{
    const struct msy_buf *stored = user;
    (void)name;
    (void)error;
    kit_must(offset + *len <= stored->len);
    memcpy(buffer, stored->data + offset, *len);
    return MESHSYNC_OK;
}

static void check_encryption(meshsync_bytes bytes, uint64_t first, struct msy_buf *plain)
{
    struct msy_buf stored;
    const meshsync_cold_tier backend = {.user = &stored, .put = put, .get = get};
    const struct msy_pack_object object = {.backend = &backend, .bytes = bytes.len};
    msy_buf_init(&stored, plain->alloc, plain->max);
    kit_must(msy_buf_append(plain, bytes.data, bytes.len) == MESHSYNC_OK &&
             msy_pack_put(&object, plain, NULL) == MESHSYNC_OK &&
             msy_pack_plain_bytes(stored.len) == bytes.len);
    kit_must(msy_pack_get(&object, (struct msy_cstore_range){first, bytes.len}, plain, NULL) ==
                 MESHSYNC_OK &&
             msy_bytes_equal(msy_buf_bytes(plain),
                             msy_bytes(bytes.data + first, bytes.len - (size_t)first)));
    stored.data[first] ^= 1;
    kit_must(msy_pack_get(&object, (struct msy_cstore_range){0, bytes.len}, plain, NULL) ==
             MESHSYNC_E_STORE_CORRUPT);
    msy_buf_fini(&stored);
}

static void check_entry(struct msy_cstore_entry entry, meshsync_bytes data)
{
    const struct msy_cstore_extent whole = entry.extent;
    const struct msy_cstore_range last = {whole.range.end - 1, whole.range.end};
    struct msy_alloc *alloc = &kit_node()->alloc;
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    const bool is_valid = msy_pack_verify(alloc, &entry, 1, data, 0) == MESHSYNC_OK;
    const bool has_valid_end = msy_pack_entry_narrow(alloc, &entry, last) == MESHSYNC_OK &&
                               msy_pack_verify(alloc, &entry, 1, data, 0) == MESHSYNC_OK;
    kit_must((has_valid_end || !is_valid) && entry.extent.range.first >= whole.range.first &&
             entry.extent.range.end == whole.range.end);
    if (is_valid && whole.root.levels == 0 && whole.offset != MSY_CSTORE_HOLE) {
        kit_must(crypto_generichash(hash, sizeof hash, data.data + whole.offset, whole.root.size,
                                    NULL, 0) == 0 &&
                 memcmp(hash, whole.root.id, sizeof hash) == 0);
    }
}

static void check_link(const struct msy_cstore_entry *entry, meshsync_bytes data)
{
    struct msy_alloc *alloc = &kit_node()->alloc;
    struct msy_cstore_catalog catalog;
    struct msy_pack_link link;
    struct msy_pack_nodes nodes;
    struct msy_buf encoded, entries;
    msy_buf_init(&encoded, alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
    entries = encoded;
    kit_must(msy_pack_link_decode(entry, &link) && link.patch_bytes < link.carrier.size &&
             msy_pack_link_add(&encoded, &link) == MESHSYNC_OK &&
             msy_pack_catalog_finish(&encoded, 0, 0) == MESHSYNC_OK);
    kit_must(msy_cold_catalog_decode(msy_buf_bytes(&encoded), 0, &entries, &catalog) ==
             MESHSYNC_E_STORE_VERSION);
    kit_must(msy_pack_catalog_decode(msy_buf_bytes(&encoded), 0, &entries, &catalog) ==
                 MESHSYNC_OK &&
             catalog.count == 1 && msy_bytes_equal(catalog.entries->nodes, entry->nodes));

    struct msy_cstore_extent slice = entry->extent;
    struct msy_tree_cursor tree;
    msy_pack_nodes_init(&nodes, alloc);
    msy_pack_nodes_cursor(&nodes, &link.target, &tree);
    kit_must(msy_buf_append(&nodes.bytes, data.data, data.len) == MESHSYNC_OK);
    if (msy_pack_nodes_parse(&nodes) == MESHSYNC_OK &&
        msy_pack_extent_cut(&tree, MSY_PACK_BYTES, &slice, &encoded) == MESHSYNC_OK) {
        kit_must(slice.range.first == 0 && slice.range.end <= link.target.size);
    }
    msy_tree_cursor_fini(&tree);
    msy_pack_nodes_fini(&nodes);
    msy_buf_fini(&encoded);
    msy_buf_fini(&entries);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    const meshsync_bytes files = kit_take(&input, kit_u16(&input));
    char name[MSY_PACK_NAME_BYTES] = "";
    struct msy_cstore_catalog catalog;
    struct msy_pack_record record;
    struct msy_cursor index;
    struct msy_buf buffer;
    msy_buf_init(&buffer, &kit_node()->alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
    if (size > 0) {
        memcpy(name, data, size < sizeof name ? size : sizeof name - 1);
        kit_must(!msy_pack_parse_name("", name, record.id) ||
                 strspn(name, "0123456789abcdef") == strlen(name));
        check_encryption(msy_bytes(data, size), files.len, &buffer);
    }
    msy_cursor_init(&index, kit_take(&input, size));
    while (msy_pack_record_next(&index, &record) == MESHSYNC_OK &&
           msy_pack_catalog_decode(record.catalog, record.data_bytes, &buffer, &catalog) ==
               MESHSYNC_OK) {
        for (uint32_t i = 0; i < catalog.count; i++) {
            if (catalog.entries[i].extent.offset == MSY_COLD_LINK) {
                check_link(&catalog.entries[i], files);
            } else {
                check_entry(catalog.entries[i], files);
            }
        }
    }
    msy_buf_fini(&buffer);
    return 0;
}
