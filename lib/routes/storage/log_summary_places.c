/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, encodes and decodes the part of a summary that says where contents are. */
#include <stdlib.h>

#include "storage/log_summary.h"

enum { PLACE_NAMES_PACK = 1, PLACE_IS_HOLE = 2 };
enum {
    /* Pushes merge smaller packs. Only listed places can follow such a move without the listing. */
    PLACE_LASTING_PACK_BYTES = 256 << 10,
    PLACE_CATALOG_PLACES_MIN = 8, /* Fewer places are not worth a request. */
    PLACE_CATALOG_WASTE_MAX = 8   /* A catalog has at most this many extents for each needed one. */
};

meshsync_status msy_summary_places_find(struct msy_packs *packs,
                                        const struct msy_content_root *root,
                                        struct msy_cstore_range range, struct msy_buf *places)
{
    struct msy_buf parts;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&parts, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status = msy_packs_cover(packs, root, range, true, &parts);
    const struct msy_pack_part *found = (const void *)parts.data;
    for (size_t i = 0; i < parts.len / sizeof *found && status == MESHSYNC_OK; i++) {
        if (found[i].extent != 0) {
            const struct msy_pack_extent *extent = &packs->extents[found[i].extent];
            struct msy_summary_place place;
            memcpy(place.pack, packs->packs.items[extent->pack].id, sizeof place.pack);
            msy_put_be16(place.entry, extent->entry);
            msy_put_be32(place.extent, found[i].extent);
            status = msy_buf_append(places, &place, sizeof place);
        }
    }
    msy_buf_fini(&parts);
    return status;
}

static int places_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct msy_summary_place));
}

void msy_summary_places_sort(struct msy_buf *places)
{
    struct msy_summary_place *at = (void *)places->data;
    const size_t count = places->len / sizeof *at;
    size_t kept = 0;
    if (count > 0) {
        qsort(at, count, sizeof *at, places_order);
    }
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || places_order(&at[kept - 1], &at[i]) != 0) {
            at[kept++] = at[i];
        }
    }
    places->len = kept * sizeof *at;
}

meshsync_status msy_summary_places_thin(const struct msy_packs *packs, struct msy_buf *places,
                                        struct msy_buf *catalogs)
{
    struct msy_summary_place *at = (void *)places->data;
    const size_t count = places->len / sizeof *at;
    meshsync_status status = MESHSYNC_OK;
    size_t kept = 0;
    for (size_t first = 0, used = 1; first < count && status == MESHSYNC_OK; first += used) {
        const struct msy_pack *pack =
            &packs->packs.items[packs->extents[msy_get_be32(at[first].extent)].pack];
        used = 1;
        while (first + used < count &&
               memcmp(at[first + used].pack, pack->id, sizeof pack->id) == 0) {
            used++;
        }
        if (pack->bytes >= PLACE_LASTING_PACK_BYTES && used >= PLACE_CATALOG_PLACES_MIN &&
            used * PLACE_CATALOG_WASTE_MAX >= pack->count) {
            struct msy_summary_catalog catalog = {.users = {0}};
            memcpy(catalog.pack, pack->id, sizeof catalog.pack);
            msy_put_be32(catalog.bytes, pack->bytes);
            msy_put_be32(catalog.data_bytes, pack->data_bytes);
            status = msy_buf_append(catalogs, &catalog, sizeof catalog);
        } else {
            memmove(&at[kept], &at[first], used * sizeof *at);
            kept += used;
        }
    }
    places->len = kept * sizeof *at;
    return status;
}

meshsync_status msy_summary_places_encode(const struct msy_packs *packs,
                                          const struct msy_buf *places, struct msy_buf *out)
{
    const struct msy_summary_place *at = (const void *)places->data;
    const size_t start = msy_buf_begin(out);
    for (size_t i = 0; i < places->len / sizeof *at; i++) {
        const struct msy_pack_extent *extent = &packs->extents[msy_get_be32(at[i].extent)];
        const struct msy_pack *pack = &packs->packs.items[extent->pack];
        const bool names = i == 0 || memcmp(at[i - 1].pack, pack->id, sizeof pack->id) != 0;
        (void)msy_buf_append_u8(
            out, (uint8_t)((names ? PLACE_NAMES_PACK : 0) | (extent->is_hole ? PLACE_IS_HOLE : 0)));
        if (names) {
            (void)msy_buf_append(out, pack->id, sizeof pack->id);
            (void)msy_buf_append_be32(out, pack->bytes);
            (void)msy_buf_append_be32(out, pack->data_bytes);
        }
        (void)msy_buf_append(out, extent->root.id, sizeof extent->root.id);
        (void)msy_buf_append_u8(out, extent->root.levels);
        (void)msy_buf_append_varint(out, extent->root.size);
        (void)msy_buf_append_varint(out, extent->range.first);
        (void)msy_buf_append_varint(out, extent->range.end - extent->range.first);
        (void)msy_buf_append_varint(out, extent->entry);
        (void)msy_buf_append_varint(out, extent->offset);
    }
    return msy_buf_end(out, start);
}

/* ---- Decoding ---- */

struct places_reader {
    struct msy_cursor in;
    const uint8_t *pack; /* Its id, or NULL before the first. */
    uint32_t bytes, data_bytes;
    struct msy_cstore_extent extent; /* Its offset only tells a hole from data. */
    uint64_t entry, offset;
};

static bool places_fit(uint32_t bytes, uint32_t data_bytes)
{
    return bytes <= MESHSYNC_COLD_OBJECT_BYTES_MAX &&
           (uint64_t)data_bytes + MSY_COLD_TRAILER_BYTES < bytes;
}

/* Returns E_END after the last place. */
static meshsync_status places_next(struct places_reader *reader)
{
    struct msy_cursor *in = &reader->in;
    struct msy_cstore_extent *extent = &reader->extent;
    struct msy_content_root *root = &extent->root;
    uint64_t len = 0;
    uint8_t flags = 0;
    if (!msy_cursor_u8(in, &flags)) {
        return MESHSYNC_E_END;
    }
    if ((flags & PLACE_NAMES_PACK) != 0) {
        reader->pack = msy_cursor_take(in, MSY_PACK_ID_BYTES);
        (void)msy_cursor_be32(in, &reader->bytes); /* A failure also fails the later reads. */
        (void)msy_cursor_be32(in, &reader->data_bytes);
    }
    const bool is_hole = (flags & PLACE_IS_HOLE) != 0;
    *extent = (struct msy_cstore_extent){.offset = is_hole ? MSY_CSTORE_HOLE : 0};
    if (reader->pack == NULL || !places_fit(reader->bytes, reader->data_bytes) ||
        !msy_cursor_copy(in, root->id, sizeof root->id) || !msy_cursor_u8(in, &root->levels) ||
        !msy_cursor_varint(in, &root->size) || !msy_cursor_varint(in, &extent->range.first) ||
        !msy_cursor_varint(in, &len) || !msy_cursor_varint(in, &reader->entry) ||
        !msy_cursor_varint(in, &reader->offset) || root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        root->size > MSY_CONTENT_BYTES_MAX || root->levels > MSY_CONTENT_LEVELS_MAX ||
        extent->range.first >= root->size || len == 0 || len > root->size - extent->range.first ||
        reader->entry >= MSY_COLD_ENTRIES_MAX || reader->offset > reader->data_bytes ||
        (!is_hole && len > reader->data_bytes - reader->offset)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    extent->range.end = extent->range.first + len;
    return MESHSYNC_OK;
}

meshsync_status msy_summary_places_follow(struct msy_packs *packs, meshsync_bytes encoded,
                                          struct msy_buf *places)
{
    struct places_reader reader = {.pack = NULL};
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&reader.in, encoded);
    while (status == MESHSYNC_OK && (status = places_next(&reader)) == MESHSYNC_OK) {
        status = msy_summary_places_find(packs, &reader.extent.root, reader.extent.range, places);
    }
    return msy_files_ended(status);
}

static meshsync_status places_learn_pack(struct msy_packs *packs, const uint8_t *id, uint32_t bytes,
                                         uint32_t data_bytes, uint32_t *number)
{
    const meshsync_status status = msy_packs_enter(packs, &packs->packs, id, number);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_pack *pack = &packs->packs.items[*number];
    if (pack->is_known && (pack->bytes != bytes || pack->data_bytes != data_bytes)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    pack->is_listed = pack->is_known = true;
    pack->bytes = bytes;
    pack->data_bytes = data_bytes;
    return msy_packs_key(packs, pack) != NULL ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
}

static meshsync_status places_learn_extent(struct msy_packs *packs, uint32_t number,
                                           const struct places_reader *reader)
{
    struct msy_pack *pack = &packs->packs.items[number];
    const uint32_t added = packs->extents_end, first = pack->count > 0 ? pack->first : added;
    /* The map puts an extent after the pack's last one, but these have gaps between them. */
    pack->count = 0;
    pack->data_bytes = (uint32_t)reader->offset;
    const meshsync_status status = msy_packs_add_extent(packs, number, &reader->extent);
    pack->data_bytes = reader->data_bytes;
    if (status == MESHSYNC_OK) {
        pack->first = first;
        packs->extents[added].entry = (uint16_t)reader->entry;
    }
    return status;
}

meshsync_status msy_summary_places_learn(struct msy_packs *packs, meshsync_bytes encoded)
{
    struct places_reader reader = {.pack = NULL};
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&reader.in, encoded);
    while (status == MESHSYNC_OK && (status = places_next(&reader)) == MESHSYNC_OK) {
        uint32_t number = 0;
        status = places_learn_pack(packs, reader.pack, reader.bytes, reader.data_bytes, &number);
        status = status == MESHSYNC_OK ? places_learn_extent(packs, number, &reader) : status;
    }
    return msy_files_ended(status);
}

/* ---- Catalogs ---- */

static meshsync_status places_end_catalog(struct msy_pack_job *job)
{
    struct msy_packs *packs = job->user;
    struct msy_pack *pack = &packs->packs.items[job->number];
    struct msy_cstore_catalog catalog = {.count = 0};
    meshsync_status status = job->status;
    if (status == MESHSYNC_OK) {
        status = msy_pack_catalog_decode(msy_buf_bytes(&job->data), job->data_bytes, &job->entries,
                                         &catalog);
    }
    /* Without the catalog, the reader misses the contents, and then consults the indexes. */
    pack->is_known = status == MESHSYNC_OK && catalog.count > 0;
    if (!pack->is_known) {
        return msy_packs_is_outage(status) ? status : MESHSYNC_OK;
    }
    return msy_packs_add_catalog(packs, job->number, &catalog);
}

meshsync_status msy_summary_catalog_learn(struct msy_packs *packs,
                                          const struct msy_summary_catalog *catalog)
{
    const uint32_t bytes = msy_get_be32(catalog->bytes), data = msy_get_be32(catalog->data_bytes);
    struct msy_pack_job *job = NULL;
    uint32_t number = 0;
    meshsync_status status = places_fit(bytes, data) ? msy_pack_jobs_next(&packs->requests, &job)
                                                     : MESHSYNC_E_STORE_CORRUPT;
    status = status == MESHSYNC_OK ? places_learn_pack(packs, catalog->pack, bytes, data, &number)
                                   : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_packs_aim(packs, &packs->packs, number, job);
    job->run = msy_pack_job_get_catalog;
    job->end = places_end_catalog;
    job->user = packs;
    return msy_pack_jobs_start(job, packs->error);
}
