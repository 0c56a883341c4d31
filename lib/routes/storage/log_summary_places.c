/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the pieces of a summary that say where a version's contents are. */
#include "storage/log_summary.h"

enum { PLACE_NAMES_PACK = 1, PLACE_IS_HOLE = 2 };

meshsync_status msy_summary_find_places(struct msy_packs *packs,
                                        const struct msy_content_root *root, struct msy_buf *places)
{
    struct msy_buf parts;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&parts, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    meshsync_status status =
        msy_packs_cover(packs, root, (struct msy_cstore_range){0, root->size}, true, &parts);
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

meshsync_status msy_summary_place_encode(const struct msy_packs *packs,
                                         const struct msy_summary_place *place,
                                         const struct msy_summary_place *previous,
                                         struct msy_buf *piece)
{
    const struct msy_pack_extent *extent = &packs->extents[msy_get_be32(place->extent)];
    const struct msy_pack *pack = &packs->packs.items[extent->pack];
    const bool names = previous == NULL || memcmp(previous->pack, pack->id, sizeof pack->id) != 0;
    const size_t start = msy_buf_begin(piece);
    (void)msy_buf_append_u8(
        piece, (uint8_t)((names ? PLACE_NAMES_PACK : 0) | (extent->is_hole ? PLACE_IS_HOLE : 0)));
    if (names) {
        (void)msy_buf_append(piece, pack->id, sizeof pack->id);
        (void)msy_buf_append_be32(piece, pack->bytes);
        (void)msy_buf_append_be32(piece, pack->data_bytes);
    }
    (void)msy_buf_append(piece, extent->root.id, sizeof extent->root.id);
    (void)msy_buf_append_u8(piece, extent->root.levels);
    (void)msy_buf_append_varint(piece, extent->root.size);
    (void)msy_buf_append_varint(piece, extent->range.first);
    (void)msy_buf_append_varint(piece, extent->range.end - extent->range.first);
    (void)msy_buf_append_varint(piece, extent->entry);
    (void)msy_buf_append_varint(piece, extent->offset);
    return msy_buf_end(piece, start);
}

static meshsync_status places_learn_pack(struct msy_packs *packs, struct msy_cursor *in,
                                         uint32_t *number)
{
    const uint8_t *id = msy_cursor_take(in, MSY_PACK_ID_BYTES);
    uint32_t bytes = 0, data_bytes = 0;
    if (!msy_cursor_be32(in, &bytes) || !msy_cursor_be32(in, &data_bytes) ||
        bytes > MESHSYNC_COLD_OBJECT_BYTES_MAX ||
        (uint64_t)data_bytes + MSY_COLD_TRAILER_BYTES >= bytes) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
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

static meshsync_status places_learn_extent(struct msy_packs *packs, struct msy_cursor *in,
                                           uint32_t number, bool is_hole)
{
    struct msy_pack *pack = &packs->packs.items[number];
    const uint32_t data_bytes = pack->data_bytes, added = packs->extents_end;
    const uint32_t first = pack->count > 0 ? pack->first : added;
    struct msy_cstore_extent extent = {.offset = is_hole ? MSY_CSTORE_HOLE : 0};
    struct msy_content_root *root = &extent.root;
    uint64_t len = 0, entry = 0, offset = 0;
    if (!msy_cursor_copy(in, root->id, sizeof root->id) || !msy_cursor_u8(in, &root->levels) ||
        !msy_cursor_varint(in, &root->size) || !msy_cursor_varint(in, &extent.range.first) ||
        !msy_cursor_varint(in, &len) || !msy_cursor_varint(in, &entry) ||
        !msy_cursor_varint(in, &offset) || root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        root->size > MSY_CONTENT_BYTES_MAX || root->levels > MSY_CONTENT_LEVELS_MAX ||
        extent.range.first >= root->size || len == 0 || len > root->size - extent.range.first ||
        entry >= MSY_COLD_ENTRIES_MAX || offset > data_bytes ||
        (!is_hole && len > data_bytes - offset)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    extent.range.end = extent.range.first + len;
    /* The map puts an extent after the pack's last one, but these have gaps between them. */
    pack->count = 0;
    pack->data_bytes = (uint32_t)offset;
    const meshsync_status status = msy_packs_add_extent(packs, number, &extent);
    pack->data_bytes = data_bytes;
    if (status == MESHSYNC_OK) {
        pack->first = first;
        packs->extents[added].entry = (uint16_t)entry;
    }
    return status;
}

meshsync_status msy_summary_places_learn(struct msy_packs *packs, meshsync_bytes piece)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_cursor in;
    uint32_t number = 0;
    uint8_t flags = 0;
    msy_cursor_init(&in, piece);
    while (status == MESHSYNC_OK && msy_cursor_u8(&in, &flags)) {
        status = (flags & PLACE_NAMES_PACK) != 0 ? places_learn_pack(packs, &in, &number)
                 : number == 0                   ? MESHSYNC_E_STORE_CORRUPT
                                                 : status;
        status = status == MESHSYNC_OK
                     ? places_learn_extent(packs, &in, number, (flags & PLACE_IS_HOLE) != 0)
                     : status;
    }
    return status;
}
