/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the extents of each content, by content and by object, and knows when they cover it. */
#include "content_store/extents.h"

enum {
    EXTENTS_ENTRY_BYTES = 128, /* About what an extent takes in its object's catalog. */
    /* Extents overlap only if bytes were uploaded twice, so a lookup ends after this many. */
    EXTENTS_OVERLAPS_MAX = 256
};

/* The value of an extent's row. */
struct extents_place {
    uint64_t first, offset;
};

bool msy_cs_object_get(struct msy_cstore *store, uint64_t number, struct msy_cstore_object *object)
{
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_OBJECTS, number);
    return msy_cs_get_numbers(store, msy_cs_bytes(&key), object, sizeof *object);
}

void msy_cs_object_put(struct msy_cstore *store, uint64_t number,
                       const struct msy_cstore_object *object)
{
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_OBJECTS, number);
    msy_cs_put_numbers(store, msy_cs_bytes(&key), object, sizeof *object);
    msy_cs_key_numbered(&key, MSY_CS_WASTE, number);
    if (object->garbage_bytes > 0 || object->flags != 0) {
        msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(NULL, 0));
        store->meta.cold.waste_changes++;
    } else if (msy_cs_get(store, msy_cs_bytes(&key), NULL)) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
}

uint64_t msy_cs_extent_bytes(const struct msy_cstore_extent *extent)
{
    return EXTENTS_ENTRY_BYTES +
           (extent->offset != MSY_CSTORE_HOLE ? extent->range.end - extent->range.first : 0);
}

static meshsync_bytes extents_key(const struct msy_cstore_extent *extent, bool is_bad,
                                  struct msy_cs_key *key)
{
    msy_cs_key_content(key, &extent->root, is_bad ? MSY_CS_BAD_EXTENT : MSY_CS_EXTENT);
    msy_cs_key_add_number(key, extent->range.end);
    msy_cs_key_add_number(key, extent->object);
    return msy_cs_bytes(key);
}

static meshsync_bytes extents_object_key(const struct msy_cstore_extent *extent,
                                         struct msy_cs_key *key)
{
    msy_cs_key_numbered(key, MSY_CS_OBJECT_EXTENTS, extent->object);
    msy_cs_key_add_number(key, extent->offset);
    msy_cs_key_add_number(key, extent->range.end);
    msy_cs_key_add_root(key, &extent->root);
    return msy_cs_bytes(key);
}

static bool extents_load(struct msy_cstore *store, bool is_bad, struct msy_cstore_extent *extent)
{
    struct msy_cs_key key;
    struct extents_place place;
    if (!msy_cs_get_numbers(store, extents_key(extent, is_bad, &key), &place, sizeof place)) {
        return false;
    }
    extent->range.first = place.first;
    extent->offset = place.offset;
    extent->is_bad = is_bad;
    return true;
}

bool msy_cs_extent_get(struct msy_cstore *store, struct msy_cstore_extent *extent)
{
    return extents_load(store, false, extent) || extents_load(store, true, extent);
}

/* Advances to the content's next good or bad extent, in the order of their ends. */
static bool extents_next(struct msy_cstore *store, bool is_bad, struct msy_cstore_extent *extent)
{
    struct msy_cs_key after;
    struct msy_store_row row = {.key = extents_key(extent, is_bad, &after)};
    if (!msy_cs_next(store, msy_bytes(after.data, after.len - 16), &row)) {
        return false;
    }
    const uint8_t *tail = msy_cs_tail(store, row.key, 16);
    extent->range.end = msy_get_be64(tail);
    extent->object = msy_get_be64(tail + 8);
    return extents_load(store, is_bad, extent);
}

bool msy_cs_extent_at(struct msy_cstore *store, const struct msy_content_root *root,
                      uint64_t offset, struct msy_cstore_extent *extent)
{
    uint64_t next = root->size;
    *extent = (struct msy_cstore_extent){.root = *root, .range.end = offset, .object = UINT64_MAX};
    for (int i = 0; i < EXTENTS_OVERLAPS_MAX && extents_next(store, false, extent); i++) {
        if (extent->range.first <= offset) {
            return true;
        }
        next = msy_cs_min(next, extent->range.first);
    }
    extent->range.first = next;
    return false;
}

bool msy_cs_extent_any(struct msy_cstore *store, const struct msy_content_root *root,
                       struct msy_cstore_extent *extent)
{
    *extent = (struct msy_cstore_extent){.root = *root};
    return extents_next(store, false, extent) || extents_next(store, true, extent);
}

uint64_t msy_cs_cold_prefix(struct msy_cstore *store, const struct msy_cs_record *record)
{
    struct msy_cs_key key;
    uint64_t prefix = (record->is.flags & MSY_CS_COLD) != 0 ? record->root.size : 0;
    msy_cs_key_content(&key, &record->root, MSY_CS_COLD_PREFIX);
    if ((record->is.flags & (MSY_CS_COLD | MSY_CS_HAS_EXTENTS)) == MSY_CS_HAS_EXTENTS) {
        (void)msy_cs_get_numbers(store, msy_cs_bytes(&key), &prefix, sizeof prefix);
    }
    return prefix;
}

static void extents_drop_all(struct msy_cstore *store, const struct msy_content_root *root,
                             bool is_bad)
{
    for (struct msy_cstore_extent extent = {.root = *root}; extents_next(store, is_bad, &extent);) {
        msy_cs_extent_drop(store, &extent);
    }
}

static uint64_t extents_gap(struct msy_cstore *store, const struct msy_content_root *root,
                            uint64_t offset)
{
    struct msy_cstore_extent extent;
    while (offset < root->size && msy_cs_extent_at(store, root, offset, &extent)) {
        offset = extent.range.end;
    }
    return offset;
}

/* Storing the first gap keeps a large upload linear. It is only a hint: a cold content may lose its
 * local bytes, so all its extents are checked first. */
static void extents_cover(struct msy_cstore *store, struct msy_cs_record *record, uint64_t prefix)
{
    const struct msy_content_root *root = &record->root;
    struct msy_cs_key key;
    uint64_t offset = extents_gap(store, root, prefix);
    offset = offset >= root->size && prefix > 0 ? extents_gap(store, root, 0) : offset;
    msy_cs_key_content(&key, root, MSY_CS_COLD_PREFIX);
    if (offset < root->size) {
        msy_cs_put_numbers(store, msy_cs_bytes(&key), &offset, sizeof offset);
        record->is.flags &= ~(uint64_t)MSY_CS_COLD;
        return;
    }
    if (msy_cs_get(store, msy_cs_bytes(&key), NULL)) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    if ((record->is.flags & MSY_CS_HAS_BAD_EXTENTS) != 0) {
        extents_drop_all(store, root, true);
    }
    record->is.flags = (record->is.flags & ~(uint64_t)MSY_CS_HAS_BAD_EXTENTS) | MSY_CS_COLD;
}

void msy_cs_extent_put(struct msy_cstore *store, struct msy_cs_record *record,
                       const struct msy_cstore_extent *extent)
{
    const struct extents_place place = {extent->range.first, extent->offset};
    const uint64_t prefix = msy_cs_cold_prefix(store, record);
    struct msy_cs_key key;
    if ((record->is.flags & MSY_CS_HAS_EXTENTS) != 0) {
        msy_cs_delete(store, extents_key(extent, !extent->is_bad, &key));
    }
    msy_cs_put_numbers(store, extents_key(extent, extent->is_bad, &key), &place, sizeof place);
    msy_cs_put(store, extents_object_key(extent, &key), msy_bytes(NULL, 0));
    record->is.flags |= MSY_CS_HAS_EXTENTS | (extent->is_bad ? MSY_CS_HAS_BAD_EXTENTS : 0u);
    extents_cover(store, record, extent->is_bad ? msy_cs_min(prefix, place.first) : prefix);
}

void msy_cs_extent_drop(struct msy_cstore *store, const struct msy_cstore_extent *extent)
{
    struct msy_cstore_object object;
    struct msy_cs_key key;
    msy_cs_delete(store, extents_key(extent, extent->is_bad, &key));
    msy_cs_delete(store, extents_object_key(extent, &key));
    if (msy_cs_check(store, msy_cs_object_get(store, extent->object, &object) && object.extents > 0
                                ? MESHSYNC_OK
                                : MESHSYNC_E_STORE_CORRUPT)) {
        object.extents--;
        object.garbage_bytes += msy_cs_extent_bytes(extent);
        msy_cs_object_put(store, extent->object, &object);
    }
}

void msy_cs_drop_extents(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key key;
    if ((record->is.flags & MSY_CS_HAS_EXTENTS) != 0) {
        extents_drop_all(store, &record->root, false);
        extents_drop_all(store, &record->root, true);
        msy_cs_key_content(&key, &record->root, MSY_CS_COLD_PREFIX);
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    record->is.flags &=
        ~(uint64_t)(MSY_CS_COLD | MSY_CS_HAS_EXTENTS | MSY_CS_HAS_BAD_EXTENTS | MSY_CS_FOUND);
}

bool msy_cs_extent_next(struct msy_cstore *store, struct msy_cstore_extent *extent)
{
    struct msy_cs_key after;
    struct msy_store_row row = {.key = extents_object_key(extent, &after)};
    if (!msy_cs_next(store, msy_bytes(after.data, 1 + 8), &row)) {
        return false;
    }
    extent->range.end = msy_get_be64(msy_cs_tail(store, row.key, 8 + MSY_CS_ROOT_BYTES));
    msy_cs_tail_root(store, row.key, &extent->root);
    return msy_cs_check(store,
                        msy_cs_extent_get(store, extent) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT);
}
