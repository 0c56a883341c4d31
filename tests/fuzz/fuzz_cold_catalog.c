/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the catalog of a cold tier's object, from which a lost index is rebuilt. The input is the
 * 16-bit length of the object's data, and its catalog. */
#include "cold/object.h"
#include "fuzz/kit.h"

static void check_extents(const struct msy_cstore_catalog *catalog, uint64_t data_bytes,
                          bool has_links)
{
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct msy_cstore_extent *extent = &catalog->entries[i].extent;
        kit_must(extent->range.first < extent->range.end && extent->range.end <= extent->root.size);
        kit_must(extent->offset == MSY_COLD_LINK
                     ? has_links
                     : extent->offset == MSY_CSTORE_HOLE ||
                           extent->offset + (extent->range.end - extent->range.first) <=
                               data_bytes);
    }
}

static void adopt(const struct msy_cstore_catalog *catalog)
{
    struct msy_cstore_options options = {.alloc = &kit_node()->alloc, .bytes_max = 1 << 30};
    struct msy_cstore *store = NULL;
    struct msy_cstore_object object;
    kit_must(msy_cstore_disk_new(options.alloc, &options.disk) == MESHSYNC_OK &&
             msy_cstore_open(&options, &store, NULL) == MESHSYNC_OK);
    const meshsync_status status = msy_cstore_object_add(store, catalog);
    kit_must((msy_cstore_object_get(store, catalog->number, &object) == MESHSYNC_OK) ==
             (status == MESHSYNC_OK));
    kit_must(msy_cstore_sync(store, NULL) == MESHSYNC_OK);
    msy_cstore_close(store);
    msy_cstore_disk_free(options.disk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    struct msy_buf entries;
    const uint64_t data_bytes = kit_u16(&input);
    const meshsync_bytes bytes = kit_take(&input, size);
    struct msy_cstore_catalog catalog = {
        .number = 1, .bytes = msy_cold_stored_bytes(data_bytes + bytes.len), .is_found = true};
    msy_buf_init(&entries, &kit_node()->alloc, MSY_COLD_ENTRIES_MAX * sizeof *catalog.entries);
    if (msy_cold_catalog_decode(bytes, data_bytes, &entries, &catalog) == MESHSYNC_OK) {
        check_extents(&catalog, data_bytes, false);
        adopt(&catalog);
    }
    if (msy_cold_catalog_decode_linked(bytes, data_bytes, &entries, &catalog) == MESHSYNC_OK) {
        check_extents(&catalog, data_bytes, bytes.data[0] == 2);
    }
    msy_buf_fini(&entries);
    return 0;
}
