/* SPDX-License-Identifier: Apache-2.0 */
/* Writes objects: plans the catalog, reads and verifies the bytes, uploads them, and only then
 * records the extents. */
#include "cold/tier.h"
#include "secure/crypto.h"

enum { UPLOAD_REWRITTEN_BYTES = 16 << 20, UPLOAD_SEEN_MAX = 256 };

struct upload {
    struct msy_cold_space *space;
    struct msy_cstore_catalog catalog;
    struct msy_buf encoded, entries, nodes;
    uint64_t data_bytes, bytes_max;
    uint64_t seen[UPLOAD_SEEN_MAX]; /* Objects that have been looked for, by their remainders. */
    meshsync_token version;
    struct msy_cstore_use use; /* Too large for the stack. */
    meshsync_error *error;
};

static struct upload *upload_new(struct msy_cold_space *space, meshsync_error *error)
{
    struct upload *upload = msy_new(space->alloc, sizeof *upload);
    if (upload != NULL) {
        upload->space = space;
        upload->error = error;
        msy_buf_init(&upload->encoded, space->alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
        upload->entries = upload->nodes = upload->encoded;
    }
    return upload;
}

static void upload_free(struct upload *upload)
{
    if (upload != NULL) {
        msy_buf_fini(&upload->encoded);
        msy_buf_fini(&upload->entries);
        msy_buf_fini(&upload->nodes);
        msy_free(upload->space->alloc, upload, sizeof *upload);
    }
}

/* ---- Planning ---- */

static bool upload_is_full(const struct upload *upload, uint64_t more_bytes)
{
    return upload->catalog.count == MSY_COLD_ENTRIES_MAX ||
           upload->data_bytes + upload->encoded.len + more_bytes >= upload->bytes_max;
}

/* Gathers the list nodes of an extent. Unless it is being rewritten, it ends where the object is
 * full, and where a run of zeros starts or ends. */
static meshsync_status upload_walk(struct upload *upload, struct msy_tree_cursor *cursor,
                                   struct msy_cstore_extent *extent)
{
    const struct msy_cstore_range range = extent->range;
    const bool is_new = upload->catalog.replaced == 0;
    uint64_t seen[MSY_CONTENT_LEVELS_MAX] = {0};
    meshsync_status status = MESHSYNC_OK;
    uint64_t at = range.first;
    msy_buf_reset(&upload->nodes);
    while (status == MESHSYNC_OK && at < range.end) {
        struct msy_tree_item chunk;
        if ((status = msy_tree_find(cursor, at, 0, &chunk)) != MESHSYNC_OK) {
            return status;
        }
        const uint64_t end =
            msy_cold_min(chunk.offset + chunk.root.size * chunk.repeats, range.end);
        const bool is_hole =
            is_new && end - at > chunk.root.size &&
            memcmp(chunk.root.id, upload->space->cold->zeros_id, sizeof chunk.root.id) == 0;
        if (is_new && at > range.first &&
            (is_hole || upload_is_full(upload, at - range.first + upload->nodes.len))) {
            break;
        }
        status = msy_cold_nodes_add(&upload->nodes, cursor, seen);
        at = is_hole || !is_new ? end : msy_cold_min(chunk.offset + chunk.root.size, range.end);
        if (is_hole) {
            extent->offset = MSY_CSTORE_HOLE;
            break;
        }
    }
    extent->range.end = at;
    return status;
}

/* Adds an extent, or its start, to the catalog. */
static meshsync_status upload_add(struct upload *upload, struct msy_cstore_extent *extent)
{
    struct msy_cstore *store = upload->space->store;
    struct msy_cstore_use *use = memset(&upload->use, 0, sizeof *use);
    struct msy_cstore_tree tree;
    msy_cstore_tree_init(&tree, store, &extent->root);
    meshsync_status status = upload_walk(upload, &tree.cursor, extent);
    msy_tree_cursor_fini(&tree.cursor);
    status = status == MESHSYNC_OK ? msy_cstore_use_next(store, &extent->root, use) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    const struct msy_cstore_entry entry = {*extent, use->place, msy_buf_bytes(&upload->nodes)};
    upload->catalog.count++;
    upload->data_bytes +=
        extent->offset != MSY_CSTORE_HOLE ? extent->range.end - extent->range.first : 0;
    return msy_cold_catalog_add(&upload->encoded, &entry);
}

/* Frees a window that is completely in the tier. */
static meshsync_status upload_free_window(struct msy_cold_space *space,
                                          const struct msy_content_root *root)
{
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_window_free(space->store, root);
    status = status == MESHSYNC_OK ? msy_cstore_info(space->store, root, &info) : status;
    if (status == MESHSYNC_OK) {
        msy_cold_lock(space->cold);
        space->news.has_uploads = true;
        if (info.is_complete) {
            msy_cold_finish(space, root, MESHSYNC_OK);
        }
        msy_cold_unlock(space->cold);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status upload_look_for(struct upload *upload, uint64_t number)
{
    uint64_t *seen = &upload->seen[number % UPLOAD_SEEN_MAX];
    if (*seen == number) {
        return MESHSYNC_OK;
    }
    *seen = number;
    return msy_cold_look_for(upload->space, number, upload->error);
}

/* A cold content that was written again needs an upload only where its objects are missing. */
static meshsync_status upload_confirm(struct upload *upload, const struct msy_content_root *root)
{
    struct msy_cold_space *space = upload->space;
    struct msy_cstore_extent extent = {.range.end = 0};
    struct msy_cstore_info info;
    meshsync_status status = msy_cstore_info(space->store, root, &info);
    if (status != MESHSYNC_OK || !info.is_cold) {
        return status;
    }
    while (status == MESHSYNC_OK && extent.range.end < root->size) {
        status = msy_cstore_extent_at(space->store, root, extent.range.end, &extent);
        status = status == MESHSYNC_OK ? upload_look_for(upload, extent.object) : status;
    }
    /* An extent is not found if the content has ceased to be cold meanwhile. */
    status = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
                 ? msy_cstore_cold_confirm(space->store, root)
                 : status;
    msy_cold_lock(space->cold);
    space->news.has_uploads = space->news.has_progress = true;
    space->state.jobs += status == MESHSYNC_OK;
    msy_cold_unlock(space->cold);
    return status;
}

/* Adds unsent bytes until the object is full. Returns E_END if there are too few. */
static meshsync_status upload_plan(struct upload *upload, struct msy_cold_cursor *cursor)
{
    struct msy_cstore *store = upload->space->store;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && !upload_is_full(upload, 0)) {
        struct msy_cstore_extent extent = {.root = cursor->unsent.root};
        if (cursor->offset >= extent.root.size) {
            status = msy_cstore_unsent_next(store, &cursor->unsent);
            cursor->offset = status == MESHSYNC_OK ? 0 : cursor->offset;
            status = status == MESHSYNC_OK ? upload_confirm(upload, &cursor->unsent.root) : status;
            continue;
        }
        status = msy_cstore_gap(store, &extent.root, cursor->offset, true, &extent.range);
        if (status == MESHSYNC_OK) {
            status = upload_add(upload, &extent);
        } else if (status == MESHSYNC_E_END && cursor->offset == 0) { /* After a crash. */
            status = upload_free_window(upload->space, &extent.root);
            extent.range.end = extent.root.size;
        }
        /* A content that has just been removed lacks its lists. */
        cursor->offset = status == MESHSYNC_OK ? extent.range.end : extent.root.size;
        status = status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status;
}

/* ---- Writing ---- */

static meshsync_status upload_read(struct upload *upload, const struct msy_cold_blocks *blocks,
                                   const struct msy_cstore_extent *extent)
{
    const struct msy_cstore_progress progress = msy_cold_progress(upload->space);
    const uint64_t len = extent->range.end - extent->range.first;
    struct msy_cstore_reader *reader = NULL;
    meshsync_status status = msy_cstore_reader_new(upload->space->store, &extent->root, &reader);
    if (status == MESHSYNC_OK) {
        msy_cstore_reader_await(reader, upload->catalog.replaced != 0 ? &progress : NULL);
    }
    for (size_t done = 0, got = 0; status == MESHSYNC_OK && done < len; done += got) {
        size_t part = len - done;
        uint8_t *to = msy_cold_blocks_at(blocks, extent->offset + done, &part);
        status = msy_cstore_read(reader, extent->range.first + done, to, part, &got);
    }
    msy_cstore_reader_free(reader);
    return status;
}

/* Returns E_END if all the bytes have gone since they were planned. */
static meshsync_status upload_fill(struct upload *upload, const struct msy_cold_blocks *blocks)
{
    struct msy_cstore_entry *entries = (struct msy_cstore_entry *)(void *)upload->entries.data;
    const struct msy_buf *encoded = &upload->encoded;
    uint8_t trailer[MSY_COLD_TRAILER_BYTES];
    uint32_t voids = 0;
    for (uint32_t i = 0; i < upload->catalog.count; i++) {
        const struct msy_cstore_extent *extent = &entries[i].extent;
        const meshsync_status status =
            extent->offset != MSY_CSTORE_HOLE ? upload_read(upload, blocks, extent) : MESHSYNC_OK;
        if (status == MESHSYNC_E_NOT_FOUND) {
            msy_cold_blocks_put(blocks, extent->offset, NULL,
                                extent->range.end - extent->range.first);
            msy_cold_catalog_void(&upload->encoded, entries, i);
            voids++;
        } else if (status != MESHSYNC_OK) {
            return status;
        }
    }
    msy_put_be32(trailer, (uint32_t)encoded->len);
    msy_cold_blocks_put(blocks, upload->data_bytes, encoded->data, encoded->len);
    msy_cold_blocks_put(blocks, upload->data_bytes + encoded->len, trailer, sizeof trailer);
    return voids < upload->catalog.count ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Returns a random number that no object of the index has. */
static uint64_t upload_number(const struct upload *upload)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    struct msy_cstore_object object;
    uint64_t number = 0;
    while (number == 0 || number == UINT64_MAX ||
           msy_cstore_object_get(upload->space->store, number, &object) == MESHSYNC_OK) {
        entropy.fill(entropy.user, &number, sizeof number);
    }
    return number;
}

static meshsync_status upload_send(struct upload *upload, const struct msy_cold_blocks *blocks)
{
    struct msy_cold_space *space = upload->space;
    char name[MSY_COLD_NAME_BYTES];
    msy_cold_blocks_seal(blocks, space->keys->data);
    msy_cold_name(space->keys->names, blocks->number, name);
    meshsync_status status =
        msy_cold_put(space, name, msy_bytes(blocks->data, blocks->bytes), upload->error);
    if (status == MESHSYNC_OK) {
        msy_cold_note_seen(space, blocks->number);
        status = msy_cstore_object_add(space->store, &upload->catalog);
    }
    if (status != MESHSYNC_OK) {
        /* The object may exist nevertheless, so it is recorded as garbage. If that fails too, or
         * if the object arrives only after its deletion, a scan finds it. */
        const struct msy_cstore_catalog empty = {.number = blocks->number, .bytes = blocks->bytes};
        (void)msy_cstore_object_add(space->store, &empty);
        msy_cold_lock(space->cold);
        space->late_at_ms = msy_clock_mono_ms() + MSY_COLD_LATE_MS;
        msy_cold_unlock(space->cold);
    }
    return status;
}

/* A rewritten object keeps the version from before the index knew it. */
static meshsync_status upload_write(struct upload *upload)
{
    struct msy_cold_space *space = upload->space;
    struct msy_cstore_catalog *catalog = &upload->catalog;
    meshsync_status status =
        msy_cstore_object_version(space->store, catalog->replaced, &upload->version);
    const bool keeps_version = status == MESHSYNC_OK;
    status =
        status == MESHSYNC_E_NOT_FOUND ? space->version(space->user, &upload->version) : status;
    status = status == MESHSYNC_OK ? msy_cold_catalog_finish(&upload->encoded, &upload->version)
                                   : status;
    if (status == MESHSYNC_OK) {
        status = msy_cold_catalog_decode(msy_buf_bytes(&upload->encoded), upload->data_bytes,
                                         &upload->entries, catalog);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    catalog->version.len = keeps_version ? catalog->version.len : 0;
    catalog->number = upload_number(upload);
    catalog->bytes =
        msy_cold_stored_bytes(upload->data_bytes + upload->encoded.len + MSY_COLD_TRAILER_BYTES);
    const struct msy_cold_blocks blocks = {.number = catalog->number,
                                           .bytes = catalog->bytes,
                                           .data =
                                               msy_resize(space->alloc, NULL, 0, catalog->bytes)};
    status = blocks.data != NULL ? upload_fill(upload, &blocks) : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? upload_send(upload, &blocks) : status;
    msy_free(space->alloc, blocks.data, blocks.bytes);
    return status;
}

/* Plans the next object from the shared cursor. Returns E_END if there is none to write yet. */
static meshsync_status upload_claim(struct msy_cold_space *space, struct upload *upload)
{
    msy_cold_lock(space->cold);
    /* With no other upload running, the bytes behind the cursor are unclaimed. */
    struct msy_cold_cursor cursor =
        space->uploads > 1 ? space->cursor : (struct msy_cold_cursor){.offset = 0};
    const uint64_t offered_bytes = space->offered_bytes;
    const uint64_t object_bytes = space->object_bytes;
    const bool flushes = space->is_flushing;
    msy_cold_unlock(space->cold);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (upload != NULL) {
        upload->bytes_max = object_bytes;
        status = upload_plan(upload, &cursor);
    }
    msy_cold_lock(space->cold);
    if (status != MESHSYNC_E_END || flushes) {
        space->cursor = cursor;
    } else if (space->uploads == 1) {
        space->cursor = (struct msy_cold_cursor){.offset = 0};
    }
    if (status == MESHSYNC_E_END) {
        const uint64_t left_bytes = flushes ? 0 : upload->data_bytes + upload->encoded.len;
        space->full_at_bytes = offered_bytes + object_bytes - left_bytes;
        space->wants_upload = false;
    }
    if (status == MESHSYNC_E_END && flushes) {
        space->is_draining = space->is_overdue;
        space->is_flushing = space->is_overdue = false;
        space->unsent_since_ms = 0;
        status = upload->catalog.count > 0 ? MESHSYNC_OK : status;
    }
    space->is_planning = false;
    (void)pthread_cond_broadcast(&space->cold->has_job);
    msy_cold_unlock(space->cold);
    return status;
}

meshsync_status msy_cold_upload(struct msy_cold_space *space, meshsync_error *error)
{
    struct upload *upload = upload_new(space, error);
    meshsync_status status = upload_claim(space, upload);
    status = status == MESHSYNC_OK ? upload_write(upload) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < upload->catalog.count; i++) {
        const struct msy_content_root *root = &upload->catalog.entries[i].extent.root;
        status =
            root->size > MSY_CSTORE_PACKED_BYTES_MAX ? upload_free_window(space, root) : status;
    }
    upload_free(upload);
    return status;
}

/* Rewrites the extents after `extent` that fit into one object. Returns E_END after the last. */
static meshsync_status upload_rewrite_part(struct upload *upload, struct msy_cstore_extent *extent)
{
    struct msy_cstore_extent next = *extent;
    meshsync_status status = MESHSYNC_OK;
    upload->catalog.replaced = extent->object;
    upload->bytes_max = UPLOAD_REWRITTEN_BYTES;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_extent_next(upload->space->store, &next)) == MESHSYNC_OK) {
        const uint64_t len = next.offset != MSY_CSTORE_HOLE ? next.range.end - next.range.first : 0;
        if (upload->catalog.count > 0 && upload_is_full(upload, len)) {
            break;
        }
        *extent = next;
        status = next.is_bad ? MESHSYNC_OK : upload_add(upload, &next);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if ((status == MESHSYNC_OK || status == MESHSYNC_E_END) && upload->catalog.count > 0) {
        const meshsync_status written = upload_write(upload);
        status = written != MESHSYNC_OK && written != MESHSYNC_E_END ? written : status;
    }
    return status;
}

meshsync_status msy_cold_rewrite(struct msy_cold_space *space, uint64_t number,
                                 meshsync_error *error)
{
    struct msy_cstore_extent extent = {.object = number};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct upload *upload = upload_new(space, error);
        status = upload != NULL ? upload_rewrite_part(upload, &extent) : MESHSYNC_E_NO_MEMORY;
        upload_free(upload);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
