/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and finds the control records of layouts, and caches the layouts. */
#include "table/layout_records.h"

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "table/path_writes.h"

/* ---- Records ---- */

meshsync_bytes msy_layout_path(uint8_t out[MESHSYNC_PATH_BYTES_MAX], const char *table,
                               const uint8_t *id, const uint8_t *device)
{
    const meshsync_bytes parts[] = {
        msy_key_name("layout"), msy_bytes(table, table ? strlen(table) : 0),
        msy_bytes(id, MSY_LAYOUT_ID_BYTES), msy_bytes(device, MESHSYNC_NODE_ID_BYTES)};
    size_t len = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && parts[i].data != NULL; i++) {
        (void)msy_path_append(out, &len, MESHSYNC_PATH_BYTES_MAX, parts[i]); /* It always fits. */
    }
    return msy_bytes(out, len);
}

bool msy_layout_path_id(meshsync_bytes rest, uint8_t id[MSY_LAYOUT_ID_BYTES])
{
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    meshsync_bytes part;
    if (rest.len > sizeof scratch || !msy_path_next(&rest, scratch, &part) ||
        part.len != MSY_LAYOUT_ID_BYTES) {
        return false;
    }
    memcpy(id, part.data, part.len);
    return true;
}

void msy_layout_path_device(meshsync_bytes rest, uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    meshsync_bytes id;
    meshsync_bytes part;
    if (rest.len <= sizeof scratch && msy_path_next(&rest, scratch, &id) &&
        msy_path_next(&rest, scratch, &part) && part.len == MESHSYNC_NODE_ID_BYTES) {
        memcpy(device, part.data, part.len);
    }
}

bool msy_table_record_open(meshsync_bytes payload, uint32_t least, struct msy_cursor *cursor)
{
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t version = 0;
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(cursor, array);
    return msy_mp_array(cursor, &count) && count >= least && msy_mp_uint(cursor, &version) &&
           version == 1;
}

bool msy_layout_record_read(meshsync_bytes payload, struct msy_layout_record *record)
{
    struct msy_cursor cursor;
    record->rank = MSY_RANK_UNLISTED;
    return msy_table_record_open(payload, 4, &cursor) &&
           msy_mp_uint(&cursor, &record->generation) &&
           (msy_mp_nil(&cursor) || msy_mp_uint(&cursor, &record->rank)) &&
           msy_mp_bin(&cursor, &record->encoding);
}

meshsync_status msy_layout_record_write(const struct msy_layout_record *record,
                                        struct msy_buf *array)
{
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, 4);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, record->generation);
    (void)(record->rank == MSY_RANK_UNLISTED ? msy_mp_put_nil(array)
                                             : msy_mp_put_uint(array, record->rank));
    (void)msy_mp_put_bin(array, record->encoding);
    return msy_buf_end(array, start);
}

bool msy_drop_record_read(meshsync_bytes payload, struct msy_drop_record *record)
{
    struct msy_cursor cursor;
    return msy_table_record_open(payload, 3, &cursor) &&
           msy_mp_uint(&cursor, &record->generation) && msy_mp_uint(&cursor, &record->previous) &&
           record->previous < record->generation;
}

meshsync_status msy_drop_record_write(const struct msy_drop_record *record, struct msy_buf *array)
{
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, 3);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, record->generation);
    (void)msy_mp_put_uint(array, record->previous);
    return msy_buf_end(array, start);
}

/* ---- The cache ---- */

static size_t cache_item_bytes(const struct msy_layout *layout)
{
    return sizeof(struct msy_cached_layout) + layout->columns_count * sizeof(uint32_t);
}

void msy_layout_cache_fini(struct msy_layout_cache *cache)
{
    for (uint32_t i = 0; i < cache->count; i++) {
        struct msy_layout *layout = cache->items[i]->layout;
        msy_free(cache->alloc, cache->items[i], cache_item_bytes(layout));
        msy_layout_free(layout);
    }
    msy_free(cache->alloc, (void *)cache->items, cache->cap * sizeof *cache->items);
}

static int cache_order(const void *item, const void *id)
{
    return memcmp((*(struct msy_cached_layout *const *)item)->layout->id, id, MSY_LAYOUT_ID_BYTES);
}

static bool cache_at(const struct msy_layout_cache *cache, const uint8_t *id, uint32_t *at)
{
    return msy_array_find((const void *)cache->items, cache->count, sizeof *cache->items, id,
                          cache_order, at);
}

struct msy_cached_layout *msy_layout_cache_find(const struct msy_layout_cache *cache,
                                                const uint8_t *id)
{
    uint32_t at = 0;
    return cache_at(cache, id, &at) ? cache->items[at] : NULL;
}

meshsync_status msy_layout_cache_add(struct msy_layout_cache *cache, const uint8_t *id,
                                     meshsync_bytes payload, struct msy_cached_layout **found)
{
    struct msy_layout_record record;
    *found = msy_layout_cache_find(cache, id);
    return msy_layout_record_read(payload, &record)
               ? msy_layout_cache_put(cache, id, record.encoding, found)
               : MESHSYNC_E_NOT_FOUND;
}

meshsync_status msy_layout_cache_put(struct msy_layout_cache *cache, const uint8_t *id,
                                     meshsync_bytes encoding, struct msy_cached_layout **found)
{
    struct msy_layout *layout = NULL;
    uint32_t at = 0;
    *found = cache_at(cache, id, &at) ? cache->items[at] : NULL;
    if (*found != NULL) { /* Compare, so that the result does not depend on what is cached. */
        return msy_bytes_equal((*found)->layout->encoding, encoding) ? MESHSYNC_OK
                                                                     : MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_layout_parse(cache->alloc, encoding, &layout);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_NOT_FOUND;
    }
    status = memcmp(layout->id, id, sizeof layout->id) == 0 ? MESHSYNC_E_NO_MEMORY
                                                            : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_NO_MEMORY &&
        msy_array_grow(cache->alloc, (void *)&cache->items, &cache->cap, cache->count + 1,
                       sizeof *cache->items)) {
        *found = (struct msy_cached_layout *)msy_new(cache->alloc, cache_item_bytes(layout));
    }
    if (*found == NULL) {
        msy_layout_free(layout);
        return status;
    }
    (*found)->layout = layout;
    msy_array_open_gap((void *)cache->items, cache->count, at, sizeof *cache->items);
    cache->items[at] = *found;
    cache->count += 1;
    return MESHSYNC_OK;
}

/* ---- Searching the store ---- */

struct layout_search {
    struct msy_layout_cache *cache;
    const struct msy_view *view;
    const uint8_t *id;
    struct msy_cached_layout *found;
    struct msy_leaf leaf;
};

static meshsync_status search_op(void *user, const struct msy_pathlog_change *change,
                                 uint32_t index, struct msy_pathlog_decoded *op)
{
    struct layout_search *search = (struct layout_search *)user;
    (void)change;
    (void)index;
    const meshsync_status status =
        msy_layout_cache_add(search->cache, search->id, op->payload, &search->found);
    return status == MESHSYNC_OK ? MESHSYNC_E_END
                                 : (status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
}

static meshsync_status search_leaf(struct layout_search *search, meshsync_bytes key,
                                   meshsync_bytes value)
{
    const struct msy_path_writes walk = {
        .view = search->view,
        .path = msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES),
        .visit = search_op,
        .user = search};
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes rest = walk.path;
    for (int i = 0; i < 2; i++) {
        const size_t part = msy_path_first_bytes(rest);
        rest = msy_bytes(rest.data + part, rest.len - part);
    }
    if (!msy_layout_path_id(rest, id) || memcmp(id, search->id, sizeof id) != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_leaf_read(&search->leaf, key, value);
    if (status == MESHSYNC_OK && search->leaf.entries_count > 0) {
        struct msy_pathlog_decoded live = {.kind = MSY_OP_VALUE};
        status = msy_control_payload(search->view->txn, &search->leaf.entries[0], &live.payload);
        status = status == MESHSYNC_OK ? search_op(search, NULL, 0, &live) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_path_writes_walk(&walk, search->leaf.last_lsn);
    }
    return search->found != NULL ? MESHSYNC_E_END : status;
}

meshsync_status msy_layout_cache_load(struct msy_layout_cache *cache, const struct msy_view *view,
                                      const char *table, const uint8_t *id,
                                      struct msy_cached_layout **found)
{
    struct layout_search search = {.cache = cache, .view = view, .id = id};
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint32_t control = 0;
    meshsync_status status =
        msy_control_number(view->txn, view->space, msy_bytes(NULL, 0), &control);
    msy_leaf_init(&search.leaf, view->alloc);
    /* The second pass finds the layout of a value that was copied from another table. */
    for (int pass = 0; pass < 2 && status == MESHSYNC_OK && search.found == NULL; pass++) {
        struct msy_store_each row = {
            .txn = view->txn,
            .table = MSY_TABLE_STATE,
            .prefix = msy_key_state(prefix, view->space, control,
                                    msy_layout_path(path, pass == 0 ? table : NULL, id, NULL))};
        while (msy_store_each(&row)) {
            row.status = search_leaf(&search, row.key, row.value);
        }
        status = row.status;
    }
    msy_leaf_fini(&search.leaf);
    *found = search.found;
    return status == MESHSYNC_OK && search.found == NULL ? MESHSYNC_E_NOT_FOUND : status;
}
