/* SPDX-License-Identifier: Apache-2.0 */
/* Records the objects of a cold tier, and lists the bytes that await their upload. */
#include "content_store/cold_index.h"

#include "content_store/copies.h"
#include "content_store/extents.h"
#include "content_store/format.h"
#include "content_store/uses.h"

enum { COLD_LISTED_MAX = 1024 }; /* Records in one operation. */

meshsync_status msy_cstore_cold_enable(struct msy_cstore *store)
{
    msy_cs_begin_update(store);
    if (store->meta.cold.state == MSY_CSTORE_COLD_OFF &&
        msy_cs_check_errno(store, msy_cs_format_mark_cold(store))) {
        store->meta.cold.state = MSY_CSTORE_COLD_LISTING;
        store->has_updates = true;
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_cold_list_old(struct msy_cstore *store, struct msy_content_root *after)
{
    struct msy_cs_record record = {.root = *after};
    msy_cs_begin_update(store);
    bool has_more = store->meta.cold.state == MSY_CSTORE_COLD_LISTING;
    for (int i = 0; i < COLD_LISTED_MAX && has_more; i++) {
        has_more = msy_cs_record_next(store, 0, &record);
        if (has_more) {
            msy_cs_save(store, &record);
        } else {
            store->meta.cold.state = MSY_CSTORE_COLD_ON;
            store->has_updates = true;
        }
    }
    *after = record.root;
    const meshsync_status status = msy_cs_end(store);
    return status == MESHSYNC_OK && !has_more ? MESHSYNC_E_END : status;
}

/* ---- What to upload ---- */

meshsync_status msy_cstore_unsent_next(struct msy_cstore *store, struct msy_cstore_unsent *unsent)
{
    struct msy_cs_key after;
    struct msy_store_row row = {.key = msy_cs_unsent_key(unsent->order, &unsent->root, &after)};
    msy_cs_begin(store);
    if (msy_cs_next(store, msy_bytes(after.data, 1), &row)) {
        unsent->order = msy_get_be64(msy_cs_tail(store, row.key, 8 + MSY_CS_ROOT_BYTES));
        msy_cs_tail_root(store, row.key, &unsent->root);
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_END);
    }
    return msy_cs_end(store);
}

static bool cold_find_gap(struct msy_cstore *store, const struct msy_cs_record *record,
                          uint64_t offset, bool is_local, struct msy_cstore_range *gap)
{
    struct msy_cstore_range present = {0, record->root.size};
    struct msy_cstore_extent extent;
    offset = msy_cs_max(offset, msy_cs_cold_prefix(store, record));
    while (offset < record->root.size && (!is_local || record->is.copies > 0 ||
                                          msy_cs_range_find(store, record, offset, &present))) {
        offset = msy_cs_max(offset, present.first);
        if (!msy_cs_extent_at(store, &record->root, offset, &extent)) {
            *gap = (struct msy_cstore_range){offset, msy_cs_min(extent.range.first, present.end)};
            return msy_cs_ok(store);
        }
        offset = extent.range.end;
    }
    return false;
}

meshsync_status msy_cstore_gap(struct msy_cstore *store, const struct msy_content_root *root,
                               uint64_t offset, bool is_local, struct msy_cstore_range *gap)
{
    struct msy_cs_record record;
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    (void)msy_cs_check(
        store, cold_find_gap(store, &record, offset, is_local, gap) ? MESHSYNC_OK : MESHSYNC_E_END);
    return msy_cs_end(store);
}

uint64_t msy_cstore_window_bytes(const struct msy_cstore *store, const struct msy_cstore_info *info)
{
    const uint64_t whole_max =
        msy_cs_max(store->options.bytes_max / 2, MSY_CSTORE_PACKED_BYTES_MAX);
    return info->root.size > whole_max && info->is_queued && !info->is_pinned &&
                   (info->flags & (MSY_CSTORE_KEEP | MSY_CSTORE_PASSING)) == MSY_CSTORE_KEEP
               ? whole_max / 2
               : 0;
}

meshsync_status msy_cstore_window_offer(struct msy_cstore *store,
                                        const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    struct msy_cs_record record;
    const meshsync_status status = msy_cstore_info(store, root, &info);
    if (status != MESHSYNC_OK || msy_cstore_window_bytes(store, &info) == 0) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_END;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    record.is.flags |= record.is.stored_bytes > 0 ? MSY_CS_WINDOW : 0u;
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_window_free(struct msy_cstore *store,
                                       const struct msy_content_root *root)
{
    struct msy_cs_record record;
    struct msy_cstore_range gap;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if ((record.is.flags & MSY_CS_WINDOW) == 0 || cold_find_gap(store, &record, 0, true, &gap)) {
        (void)msy_cs_check(store, MESHSYNC_E_END);
        return msy_cs_end(store);
    }
    if (!msy_cs_is_stored(&record) && (record.is.flags & MSY_CS_NEEDED) == 0) {
        msy_cs_drop_bytes(store, &record);
    }
    record.is.flags &= ~(uint64_t)MSY_CS_WINDOW;
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_cold_confirm(struct msy_cstore *store,
                                        const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    record.is.flags &= ~(uint64_t)MSY_CS_RENEWED;
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_cold_evict(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    if (msy_cs_is_uploaded(&record.is) && record.is.pins == 0 && !msy_cs_is_held(store, root) &&
        (record.is.flags & MSY_CS_NEEDED) == 0) {
        msy_cs_drop_bytes(store, &record);
        msy_cs_save(store, &record);
    }
    return msy_cs_end(store);
}

/* ---- Objects ---- */

static void cold_put_nodes(struct msy_cstore *store, struct msy_cs_record *record,
                           meshsync_bytes nodes)
{
    struct msy_cursor in;
    meshsync_bytes node;
    uint64_t len = 0;
    uint8_t level = 0;
    msy_cursor_init(&in, nodes);
    while (msy_cursor_u8(&in, &level) && msy_cursor_varint(&in, &len) &&
           len <= MSY_LIST_NODE_BYTES_MAX && msy_cursor_bytes(&in, (size_t)len, &node)) {
        uint8_t hash[MSY_CONTENT_ID_BYTES];
        msy_list_hash(level, node, hash);
        msy_cs_put_list(store, record, hash, node);
    }
}

/* Nothing else may know of a content that was found, so it is kept. Its place lets an erasure
 * reach it. A tentative add tells nothing, because a folder also reads stale files. */
static void cold_adopt(struct msy_cstore *store, const struct msy_cstore_entry *entry,
                       struct msy_cs_record *record)
{
    const bool is_unknown = record->is.uses == 0 && (!msy_cs_is_new(store, record) ||
                                                     (record->is.flags & MSY_CS_TENTATIVE) != 0);
    if (is_unknown && entry->place.collection.len > 0) {
        const uint64_t adds = record->is.adds;
        msy_cs_use_note(store, &entry->place, &entry->extent.root);
        msy_cs_load(store, &entry->extent.root, record);
        record->is.adds = adds; /* This use is not the commit that they await. */
    }
    record->is.flags |= MSY_CSTORE_KEEP | (is_unknown ? MSY_CS_FOUND : 0u);
    msy_cs_refresh(store, record);
}

/* Returns false if the content has been erased, removed or replaced since the entry was written. */
static bool cold_add_entry(struct msy_cstore *store, const struct msy_cstore_catalog *catalog,
                           const struct msy_cstore_entry *entry)
{
    struct msy_cstore_extent extent = entry->extent;
    struct msy_cstore_extent old = extent;
    struct msy_cs_record record;
    extent.object = catalog->number;
    if (extent.is_bad || msy_cs_extent_get(store, &extent)) {
        return false;
    }
    msy_cs_load(store, &extent.root, &record);
    old.object = catalog->replaced;
    if (catalog->is_found) {
        cold_adopt(store, entry, &record);
    } else if (catalog->replaced == 0) {
        if ((record.is.flags & MSY_CS_UNSENT) == 0) {
            return false;
        }
    } else if (msy_cs_extent_get(store, &old)) {
        msy_cs_extent_drop(store, &old);
    } else {
        return false;
    }
    cold_put_nodes(store, &record, entry->nodes);
    msy_cs_extent_put(store, &record, &extent);
    msy_cs_save(store, &record);
    return true;
}

meshsync_status msy_cstore_object_add(struct msy_cstore *store,
                                      const struct msy_cstore_catalog *catalog)
{
    struct msy_cstore_object object;
    struct msy_cs_key key;
    msy_cs_begin_update(store);
    if (msy_cs_object_get(store, catalog->number, &object)) {
        (void)msy_cs_check(store, MESHSYNC_E_EXISTS);
    }
    object = (struct msy_cstore_object){.bytes = catalog->bytes};
    for (uint32_t i = 0; i < catalog->count && msy_cs_ok(store); i++) {
        const bool is_needed = cold_add_entry(store, catalog, &catalog->entries[i]);
        object.extents += is_needed;
        object.garbage_bytes += is_needed ? 0 : msy_cs_extent_bytes(&catalog->entries[i].extent);
    }
    object.garbage_bytes = object.extents > 0 ? object.garbage_bytes : object.bytes;
    msy_cs_object_put(store, catalog->number, &object);
    if (catalog->version.len > 0) {
        msy_cs_key_numbered(&key, MSY_CS_OBJECT_VERSIONS, catalog->number);
        msy_cs_put(store, msy_cs_bytes(&key), catalog->version);
    }
    store->meta.cold.object_count++;
    store->meta.cold.object_bytes += object.bytes;
    store->meta.cold.found_objects += catalog->is_found;
    return msy_cs_end(store);
}

meshsync_status msy_cstore_object_get(struct msy_cstore *store, uint64_t number,
                                      struct msy_cstore_object *object)
{
    msy_cs_begin(store);
    (void)msy_cs_check(store, msy_cs_object_get(store, number, object) ? MESHSYNC_OK
                                                                       : MESHSYNC_E_NOT_FOUND);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_object_next(struct msy_cstore *store, bool has_waste, uint64_t *number,
                                       struct msy_cstore_object *object)
{
    struct msy_cs_key after;
    msy_cs_key_numbered(&after, has_waste ? MSY_CS_WASTE : MSY_CS_OBJECTS, *number);
    struct msy_store_row row = {.key = msy_cs_bytes(&after)};
    msy_cs_begin(store);
    if (msy_cs_next(store, msy_bytes(after.data, 1), &row)) {
        *number = msy_get_be64(msy_cs_tail(store, row.key, 8));
        (void)msy_cs_check(store, msy_cs_object_get(store, *number, object)
                                      ? MESHSYNC_OK
                                      : MESHSYNC_E_STORE_CORRUPT);
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_END);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_object_mark(struct msy_cstore *store, uint64_t number, uint64_t flags)
{
    struct msy_cstore_object object;
    msy_cs_begin_update(store);
    if (msy_cs_object_get(store, number, &object) && object.flags != flags) {
        object.flags = flags;
        msy_cs_object_put(store, number, &object);
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_object_forget(struct msy_cstore *store, uint64_t number)
{
    static const uint8_t tables[] = {MSY_CS_OBJECTS, MSY_CS_WASTE, MSY_CS_OBJECT_VERSIONS};
    struct msy_cstore_object object;
    struct msy_cs_key key;
    msy_cs_begin_update(store);
    if (msy_cs_object_get(store, number, &object) && object.extents == 0) {
        for (size_t i = 0; i < sizeof tables; i++) {
            msy_cs_key_numbered(&key, (enum msy_cs_table)tables[i], number);
            msy_cs_delete(store, msy_cs_bytes(&key));
        }
        store->meta.cold.object_count--;
        store->meta.cold.object_bytes -= object.bytes;
    }
    return msy_cs_end(store);
}

static void cold_get_version(struct msy_cstore *store, uint64_t number, meshsync_token *version)
{
    struct msy_cs_key key;
    meshsync_bytes value = {NULL, 0};
    msy_cs_key_numbered(&key, MSY_CS_OBJECT_VERSIONS, number);
    if (msy_cs_get(store, msy_cs_bytes(&key), &value) && value.len <= sizeof version->bytes) {
        version->len = (uint32_t)value.len;
        memcpy(version->bytes, value.data, value.len);
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
}

meshsync_status msy_cstore_object_version(struct msy_cstore *store, uint64_t number,
                                          meshsync_token *version)
{
    msy_cs_begin(store);
    cold_get_version(store, number, version);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_cold_version(struct msy_cstore *store,
                                        const struct msy_content_root *root,
                                        meshsync_token *version)
{
    struct msy_cstore_extent extent;
    msy_cs_begin(store);
    cold_get_version(store, msy_cs_extent_any(store, root, &extent) ? extent.object : 0, version);
    return msy_cs_end(store);
}

/* ---- Extents ---- */

meshsync_status msy_cstore_extent_at(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint64_t offset, struct msy_cstore_extent *extent)
{
    msy_cs_begin(store);
    (void)msy_cs_check(store, msy_cs_extent_at(store, root, offset, extent) ? MESHSYNC_OK
                                                                            : MESHSYNC_E_NOT_FOUND);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_extent_next(struct msy_cstore *store, struct msy_cstore_extent *extent)
{
    msy_cs_begin(store);
    (void)msy_cs_check(store, msy_cs_extent_next(store, extent) ? MESHSYNC_OK : MESHSYNC_E_END);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_extent_mark(struct msy_cstore *store,
                                       const struct msy_cstore_extent *extent)
{
    struct msy_cstore_extent known = *extent;
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    const bool changes = msy_cs_extent_get(store, &known) && known.is_bad != extent->is_bad;
    if (changes) {
        msy_cs_load(store, &extent->root, &record);
        msy_cs_extent_put(store, &record, extent);
        msy_cs_requeue(store, &record);
        msy_cs_save(store, &record);
    }
    const meshsync_status status = msy_cs_end(store);
    if (status == MESHSYNC_OK && changes && extent->is_bad) {
        msy_cs_report_damage(store, &extent->root);
    }
    return status;
}

meshsync_status msy_cstore_extent_drop(struct msy_cstore *store,
                                       const struct msy_cstore_extent *extent)
{
    struct msy_cstore_extent known = *extent;
    msy_cs_begin_update(store);
    if (msy_cs_extent_get(store, &known) && known.is_bad) {
        msy_cs_extent_drop(store, &known);
    }
    return msy_cs_end(store);
}

/* ---- Purges ---- */

meshsync_status msy_cstore_purge_request(struct msy_cstore *store, bool is_erasure)
{
    struct msy_cstore_cold *cold = &store->meta.cold;
    msy_cs_begin_update(store);
    if (cold->state != MSY_CSTORE_COLD_OFF) {
        cold->purges++;
        cold->erasing_purge = is_erasure ? cold->purges : cold->erasing_purge;
        store->has_updates = true;
    }
    return msy_cs_end(store);
}

meshsync_status msy_cstore_purge_finish(struct msy_cstore *store, uint64_t number)
{
    msy_cs_begin_update(store);
    store->meta.cold.purged = msy_cs_max(store->meta.cold.purged, number);
    store->has_updates = true;
    return msy_cs_end(store);
}
