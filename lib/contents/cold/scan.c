/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the objects with the index: adopts the unknown ones, and checks the doubtful ones. */
#include "cold/tier.h"

enum {
    SCAN_ATTEMPTS = 2,    /* Bytes that were garbled on their way are no damage. */
    SCAN_TAIL_BLOCKS = 2, /* Most catalogs fit, so adopting takes one request. */
    SCAN_BLOCKS_MAX = MESHSYNC_COLD_OBJECT_BYTES_MAX / MSY_COLD_STORED_BLOCK_BYTES + 1
};

/* ---- Listing ---- */

/* Gets the objects about which the listing and the index disagree, and counts those of the index
 * that should be there, and that are. */
static meshsync_status scan_compare(struct msy_cold_space *space, meshsync_bytes listing,
                                    struct msy_buf *items, uint64_t *needed, uint64_t *present)
{
    const struct msy_cold_item *listed = (const struct msy_cold_item *)(const void *)listing.data;
    const size_t count = listing.len / sizeof *listed;
    struct msy_cstore_object object;
    meshsync_status status = MESHSYNC_OK;
    uint64_t number = 0;
    size_t at = 0;
    const size_t start = msy_buf_begin(items);
    while (status == MESHSYNC_OK) {
        status = msy_cstore_object_next(space->store, false, &number, &object);
        for (; at < count && (status == MESHSYNC_E_END || listed[at].number < number); at++) {
            (void)msy_buf_append(items, &listed[at], sizeof *listed);
        }
        if (status != MESHSYNC_OK) {
            break;
        }
        const bool is_listed = at < count && listed[at].number == number;
        const bool was_missing = (object.flags & MSY_CSTORE_OBJECT_MISSING) != 0;
        if (object.extents > 0 &&
            (is_listed ? was_missing || listed[at].bytes != object.bytes : !was_missing)) {
            (void)msy_buf_append(items, &(struct msy_cold_item){number, 0}, sizeof *listed);
        }
        *needed += !was_missing; /* Also one that awaits its deletion. */
        *present += is_listed;
        at += is_listed;
    }
    return status == MESHSYNC_E_END ? msy_buf_end(items, start) : status;
}

meshsync_status msy_cold_scan(struct msy_cold_space *space, bool writes_off, struct msy_buf *items,
                              meshsync_error *error)
{
    struct msy_content_root after = {.size = 0};
    struct msy_buf listing;
    bool is_wrapped = false;
    bool is_known = false;
    uint64_t needed = 0;
    uint64_t present = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = space->is_stopped ? MESHSYNC_E_CANCELLED
                                   : msy_cstore_cold_list_old(space->store, &after);
    }
    status = status == MESHSYNC_E_END ? msy_cold_keys_find(space, &is_wrapped, &is_known, error)
                                      : status;
    msy_buf_init(&listing, space->alloc, SIZE_MAX / 2);
    status = status == MESHSYNC_OK ? msy_cold_list(space->cold, space->keys->names, &listing, error)
                                   : status;
    status = status == MESHSYNC_OK
                 ? scan_compare(space, msy_buf_bytes(&listing), items, &needed, &present)
                 : status;
    const bool is_found = is_known || listing.len > 0;
    msy_buf_fini(&listing);
    /* A restored node has no index that would show that an empty location is the wrong one. */
    const bool is_expected = status == MESHSYNC_OK && space->is_expected(space->user);
    if (is_expected && !is_found) {
        return msy_fail(
            error, MESHSYNC_E_STATE,
            "the cold tier has nothing from before the restore: correct its location, or "
            "call meshsync_cold_abandon() to start a new one");
    }
    if (status == MESHSYNC_OK && needed > 0 && present == 0 && !is_known && !writes_off) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the cold tier has none of this node's %llu objects: correct its location, "
                        "or verify the files to accept their loss",
                        (unsigned long long)needed);
    }
    status = status == MESHSYNC_OK ? msy_cold_keys_save(space, is_wrapped, error) : status;
    return status == MESHSYNC_OK && is_expected ? space->found(space->user, error) : status;
}

/* ---- Adopting ---- */

/* Replaces `out` with the plaintext from the start of a block to the end of the object. */
static meshsync_status scan_read_tail(struct msy_cold_space *space, struct msy_cold_blocks blocks,
                                      struct msy_buf *out, meshsync_error *error)
{
    const uint64_t offset = blocks.first * MSY_COLD_BLOCK_BYTES;
    const size_t plain = msy_cold_plain_bytes(blocks.bytes) - offset;
    const size_t size = blocks.bytes - blocks.first * MSY_COLD_STORED_BLOCK_BYTES;
    size_t len = size;
    msy_buf_reset(out);
    blocks.data = msy_resize(space->alloc, NULL, 0, size);
    meshsync_status status =
        blocks.data != NULL ? msy_buf_reserve(out, plain) : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? msy_cold_get_blocks(space, &blocks, &len, error) : status;
    for (uint64_t i = blocks.first; status == MESHSYNC_OK && i < msy_cold_block_count(blocks.bytes);
         i++) {
        status = msy_cold_block_open(&blocks, space->keys->data, i, len) ? MESHSYNC_OK
                                                                         : MESHSYNC_E_CONFLICT;
    }
    if (status == MESHSYNC_OK) {
        msy_cold_blocks_get(&blocks, offset, out->data, plain);
        out->len = plain;
    }
    msy_free(space->alloc, blocks.data, size);
    return status;
}

/* Gets the catalog, which ends `tail`. Returns E_CONFLICT if it is not authentic. */
static meshsync_status scan_read_catalog(struct msy_cold_space *space,
                                         const struct msy_cold_item *item, struct msy_buf *tail,
                                         meshsync_bytes *catalog, meshsync_error *error)
{
    const uint64_t plain = msy_cold_plain_bytes(item->bytes);
    const uint64_t count = msy_cold_block_count(item->bytes);
    struct msy_cold_blocks blocks = {.number = item->number,
                                     .bytes = item->bytes,
                                     .first = count - msy_cold_min(count, SCAN_TAIL_BLOCKS)};
    if (plain <= MSY_COLD_TRAILER_BYTES || item->bytes > MESHSYNC_COLD_OBJECT_BYTES_MAX) {
        return MESHSYNC_E_CONFLICT;
    }
    meshsync_status status = scan_read_tail(space, blocks, tail, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t len = (uint64_t)MSY_COLD_TRAILER_BYTES +
                         msy_get_be32(tail->data + tail->len - MSY_COLD_TRAILER_BYTES);
    if (len > plain) {
        return MESHSYNC_E_CONFLICT;
    }
    blocks.first = (plain - len) / MSY_COLD_BLOCK_BYTES;
    status = len > tail->len ? scan_read_tail(space, blocks, tail, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        *catalog = msy_bytes(tail->data + tail->len - len, len - MSY_COLD_TRAILER_BYTES);
    }
    return status;
}

static meshsync_status scan_adopt(struct msy_cold_space *space, const struct msy_cold_item *item,
                                  meshsync_error *error)
{
    struct msy_cstore_catalog catalog = {
        .number = item->number, .bytes = item->bytes, .is_found = true};
    struct msy_buf tail;
    struct msy_buf entries;
    meshsync_bytes bytes = {NULL, 0};
    meshsync_status status = MESHSYNC_E_CONFLICT;
    msy_buf_init(&tail, space->alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
    msy_buf_init(&entries, space->alloc, SIZE_MAX / 2);
    for (int i = 0; i < SCAN_ATTEMPTS && status == MESHSYNC_E_CONFLICT; i++) {
        status = scan_read_catalog(space, item, &tail, &bytes, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_cold_catalog_decode(
            bytes, msy_cold_plain_bytes(item->bytes) - MSY_COLD_TRAILER_BYTES - bytes.len, &entries,
            &catalog);
    }
    status = status == MESHSYNC_OK ? msy_cstore_object_add(space->store, &catalog) : status;
    msy_buf_fini(&entries);
    msy_buf_fini(&tail);
    if (status == MESHSYNC_E_STORE_VERSION) {
        return msy_fail(error, status, "a later release has written to the cold tier: upgrade");
    }
    msy_cold_lock(space->cold);
    space->state.unreadable += status == MESHSYNC_E_CONFLICT;
    msy_cold_unlock(space->cold);
    return status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_NOT_FOUND ||
                   status == MESHSYNC_E_EXISTS
               ? MESHSYNC_OK
               : status;
}

meshsync_status msy_cold_scan_item(struct msy_cold_space *space, const struct msy_cold_item *item,
                                   meshsync_error *error)
{
    struct msy_cstore_object object;
    struct msy_cold_checked checked;
    const meshsync_status status = msy_cstore_object_get(space->store, item->number, &object);
    return status == MESHSYNC_E_NOT_FOUND ? scan_adopt(space, item, error)
           : status == MESHSYNC_OK        ? msy_cold_check(space, item->number, &checked, error)
                                          : status;
}

/* ---- Checking ---- */

/* Gets the flags of the object, and which of its blocks are authentic. */
static meshsync_status scan_download(struct msy_cold_space *space,
                                     const struct msy_cold_blocks *blocks, bool *is_valid,
                                     uint64_t *flags, meshsync_error *error)
{
    size_t len = blocks->bytes + 1;
    const meshsync_status status = msy_cold_get_blocks(space, blocks, &len, error);
    bool is_intact = len == blocks->bytes;
    for (uint64_t i = 0; i < msy_cold_block_count(blocks->bytes); i++) {
        is_valid[i] = msy_cold_block_open(blocks, space->keys->data, i, len);
        is_intact = is_intact && is_valid[i];
    }
    *flags = status == MESHSYNC_E_NOT_FOUND ? MSY_CSTORE_OBJECT_MISSING
             : is_intact                    ? 0u
                                            : MSY_CSTORE_OBJECT_DAMAGED;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status scan_mark(struct msy_cold_space *space, uint64_t number,
                                 const bool *is_valid, struct msy_cold_checked *checked)
{
    struct msy_cstore_extent extent = {.object = number};
    meshsync_status status = MESHSYNC_OK;
    uint64_t counted = 0;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_extent_next(space->store, &extent)) == MESHSYNC_OK) {
        const uint64_t end = extent.offset + (extent.range.end - extent.range.first);
        const bool was_bad = extent.is_bad;
        extent.is_bad = false;
        for (uint64_t i = extent.offset / MSY_COLD_BLOCK_BYTES;
             extent.offset != MSY_CSTORE_HOLE && i * MSY_COLD_BLOCK_BYTES < end; i++) {
            extent.is_bad = extent.is_bad || i >= SCAN_BLOCKS_MAX || !is_valid[i];
        }
        if (extent.is_bad && counted != msy_get_be64(extent.root.id)) {
            counted = msy_get_be64(extent.root.id);
            checked->damaged++;
        }
        status = extent.is_bad != was_bad ? msy_cstore_extent_mark(space->store, &extent) : status;
        if (was_bad && !extent.is_bad) {
            msy_cold_lock(space->cold);
            space->news.has_recovered = true;
            msy_cold_unlock(space->cold);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_cold_check(struct msy_cold_space *space, uint64_t number,
                               struct msy_cold_checked *checked, meshsync_error *error)
{
    struct msy_cstore_object object;
    bool is_valid[SCAN_BLOCKS_MAX] = {false};
    uint64_t flags = MSY_CSTORE_OBJECT_DAMAGED;
    *checked = (struct msy_cold_checked){.bytes = 0};
    meshsync_status status = msy_cstore_object_get(space->store, number, &object);
    if (status != MESHSYNC_OK || object.extents == 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (object.bytes > MESHSYNC_COLD_OBJECT_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const struct msy_cold_blocks blocks = {.number = number,
                                           .bytes = object.bytes,
                                           .data =
                                               msy_resize(space->alloc, NULL, 0, object.bytes + 1)};
    status = blocks.data != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (int i = 0; i < SCAN_ATTEMPTS && status == MESHSYNC_OK && flags != 0; i++) {
        status = scan_download(space, &blocks, is_valid, &flags, error);
    }
    msy_free(space->alloc, blocks.data, blocks.bytes + 1);
    status = status == MESHSYNC_OK ? scan_mark(space, number, is_valid, checked) : status;
    status = status == MESHSYNC_OK ? msy_cstore_object_mark(space->store, number, flags) : status;
    checked->bytes = blocks.bytes;
    /* A sweep may have deleted it meanwhile. Otherwise its catalog at least needs rewriting. */
    if (flags != 0 && checked->damaged == 0 &&
        msy_cstore_object_get(space->store, number, &object) == MESHSYNC_OK && object.extents > 0) {
        checked->damaged = 1;
    }
    return status;
}
