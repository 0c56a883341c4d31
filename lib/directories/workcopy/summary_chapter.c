/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the chapters of a summary, and uploads the pieces that the storage lacks. */
#include "workcopy/summary_chapter.h"

#include "secure/crypto.h"

enum {
    CHAPTER_PIECE_ENTRIES = 1024, /* On average. A change of one file uploads about 60 kB. */
    CHAPTER_PIECE_BYTES_MAX = 512 << 10,
    CHAPTER_SPARE_PLACES = 64 /* Beyond twice the files of its smallest version. About 3 kB. */
};

static void chapter_each_buffer(struct msy_wc_chapters *out, struct msy_alloc *alloc)
{
    struct msy_buf *const buffers[] = {
        &out->closed,   &out->packs,  &out->known, &out->versions,   &out->pieces,
        &out->catalogs, &out->places, &out->plain, &out->own_places, &out->own_catalogs};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        if (alloc != NULL) {
            msy_buf_init(buffers[i], alloc, MSY_PACK_LIST_BYTES_MAX);
        } else {
            msy_buf_fini(buffers[i]);
        }
    }
}

void msy_wc_chapters_init(struct msy_wc_chapters *out, struct msy_summary_objects *objects)
{
    *out = (struct msy_wc_chapters){.objects = objects, .files_min = UINT32_MAX};
    chapter_each_buffer(out, objects->packs->alloc);
}

void msy_wc_chapters_fini(struct msy_wc_chapters *out)
{
    if (out->objects != NULL) {
        chapter_each_buffer(out, NULL);
    }
}

/* ---- Objects ---- */

meshsync_status msy_wc_chapters_offer(struct msy_wc_chapters *out,
                                      const struct msy_wc_summary_piece *piece, uint32_t *number)
{
    struct msy_pack_table *table = &out->objects->pieces;
    const meshsync_status status = msy_packs_enter(out->objects->packs, table, piece->id, number);
    if (status != MESHSYNC_OK || table->items[*number].is_known) {
        return status;
    }
    struct msy_pack *object = &table->items[*number];
    if (out->is_listed && (!object->is_listed || object->is_archived ||
                           object->bytes != msy_get_be32(piece->bytes))) {
        *number = 0;
        return MESHSYNC_OK;
    }
    object->is_known = true;
    object->bytes = msy_get_be32(piece->bytes);
    return msy_buf_append(&out->known, piece, sizeof *piece);
}

static void chapter_spare(struct msy_wc_chapters *out, const struct msy_wc_summary_piece *piece)
{
    struct msy_pack_table *table = &out->objects->pieces;
    table->items[msy_packs_find(table, piece->id)].is_chosen = false;
}

/* Uploads and empties out->plain, unless the storage has it. Leaves the users open. */
static meshsync_status chapter_put(struct msy_wc_chapters *out, struct msy_wc_summary_piece *piece)
{
    const struct msy_wc_summary_piece *known = (const void *)out->known.data;
    struct msy_pack_table *table = &out->objects->pieces;
    const meshsync_bytes plain = msy_buf_bytes(&out->plain);
    meshsync_status status = MESHSYNC_OK;
    size_t at = out->known.len / sizeof *known;
    uint32_t number = 0;
    msy_hash(piece->hash, sizeof piece->hash, &plain, 1);
    while (at > 0 && memcmp(known[at - 1].hash, piece->hash, sizeof piece->hash) != 0) {
        at--;
    }
    if (at > 0) {
        *piece = known[at - 1];
    } else if ((status = msy_summary_create(out->objects, table, &number)) == MESHSYNC_OK) {
        memcpy(piece->id, table->items[number].id, sizeof piece->id);
        msy_put_be32(piece->bytes, (uint32_t)plain.len);
        status = msy_summary_put(out->objects, table, number, plain);
        status = status == MESHSYNC_OK ? msy_buf_append(&out->known, piece, sizeof *piece) : status;
    }
    msy_buf_reset(&out->plain);
    return status;
}

/* Adds users to the item with the same id, or else appends it. `item` is a piece or a catalog, each
 * of which starts with its id and ends with its users. */
static meshsync_status chapter_use(struct msy_buf *list, const void *item, size_t size,
                                   uint32_t users)
{
    size_t at = 0;
    while (at < list->len && memcmp(list->data + at, item, MSY_PACK_ID_BYTES) != 0) {
        at += size;
    }
    const bool is_new = at == list->len;
    const meshsync_status status = is_new ? msy_buf_append(list, item, size) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        uint8_t *field = list->data + at + size - sizeof users;
        msy_put_be32(field, users | (is_new ? 0 : msy_get_be32(field)));
    }
    return status;
}

/* ---- Old chapters ---- */

/* Moves the kept bits of `users` together. */
static uint32_t chapter_renumber(const uint8_t users[4], uint32_t kept)
{
    uint32_t result = 0;
    for (uint32_t i = 0, next = 0; i < MSY_WC_CHAPTER_VERSIONS_MAX; i++) {
        if ((kept >> i & 1) != 0) {
            result |= (uint32_t)msy_wc_summary_uses(users, i) << next++;
        }
    }
    return result;
}

static meshsync_status chapter_drop_lost(struct msy_wc_chapters *out,
                                         const struct msy_wc_chapter *old, uint32_t *kept)
{
    const struct msy_pack_table *packs = &out->objects->packs->packs;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < old->pieces_count && status == MESHSYNC_OK; i++) {
        uint32_t number = 0;
        status = msy_wc_chapters_offer(out, &old->pieces[i], &number);
        *kept &= number != 0 ? UINT32_MAX : ~msy_get_be32(old->pieces[i].users);
    }
    for (uint32_t i = 0; i < old->catalogs_count; i++) {
        const uint32_t number = msy_packs_find(packs, old->catalogs[i].pack);
        if (number == 0 || !packs->items[number].is_listed) {
            *kept &= ~msy_get_be32(old->catalogs[i].users);
        }
    }
    return status;
}

meshsync_status msy_wc_chapters_reopen(struct msy_wc_chapters *out,
                                       const struct msy_wc_chapter *old, uint64_t files_min,
                                       uint32_t *kept)
{
    meshsync_status status = msy_wc_chapters_close(out);
    status = status == MESHSYNC_OK ? chapter_drop_lost(out, old, kept) : status;
    if (status != MESHSYNC_OK || *kept == 0) {
        return status;
    }
    out->files_min = msy_files_min(out->files_min, files_min);
    const size_t start = msy_buf_begin(&out->versions);
    for (uint32_t i = 0; i < old->count; i++) {
        if ((*kept >> i & 1) != 0) {
            (void)msy_buf_append_be16(&out->versions, (uint16_t)old->versions[i].len);
            (void)msy_buf_append(&out->versions, old->versions[i].data, old->versions[i].len);
            out->count++;
        }
    }
    status = msy_buf_end(&out->versions, start);
    for (uint32_t i = 0; i < old->pieces_count && status == MESHSYNC_OK; i++) {
        const uint32_t users = chapter_renumber(old->pieces[i].users, *kept);
        status = users != 0 ? chapter_use(&out->pieces, &old->pieces[i], sizeof *old->pieces, users)
                            : status;
    }
    for (uint32_t i = 0; i < old->catalogs_count && status == MESHSYNC_OK; i++) {
        const struct msy_summary_catalog *catalog = &old->catalogs[i];
        const uint32_t users = chapter_renumber(catalog->users, *kept);
        status = users != 0 ? chapter_use(&out->catalogs, catalog, sizeof *catalog, users) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_summary_places_follow(out->objects->packs, old->places, &out->places);
        msy_summary_places_sort(&out->places);
    }
    return status;
}

/* ---- New versions ---- */

static meshsync_status chapter_find_places(struct msy_wc_chapters *out,
                                           const struct msy_wc_listing *files)
{
    struct msy_packs *packs = out->objects->packs;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&out->own_places);
    msy_buf_reset(&out->own_catalogs);
    for (uint32_t i = 0; i < files->count && status == MESHSYNC_OK; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(files, i, &entry);
        status = msy_summary_places_find(
            packs, &entry.root, (struct msy_cstore_range){0, entry.root.size}, &out->own_places);
    }
    msy_summary_places_sort(&out->own_places);
    return status == MESHSYNC_OK
               ? msy_summary_places_thin(packs, &out->own_places, &out->own_catalogs)
               : status;
}

/* A job downloads the places of all versions of a chapter, so those must not differ much. */
static meshsync_status chapter_join_places(struct msy_wc_chapters *out, uint64_t files)
{
    struct msy_buf *own = &out->own_places, *joined = &out->plain;
    const size_t start = msy_buf_begin(joined);
    (void)msy_buf_append(joined, own->data, own->len);
    (void)msy_buf_append(joined, out->places.data, out->places.len);
    meshsync_status status = msy_buf_end(joined, start);
    msy_summary_places_sort(joined);
    const bool fits = out->count < MSY_WC_CHAPTER_VERSIONS_MAX &&
                      joined->len / sizeof(struct msy_summary_place) <=
                          2 * msy_files_min(out->files_min, files) + CHAPTER_SPARE_PLACES;
    msy_buf_reset(joined);
    status = status == MESHSYNC_OK && !fits ? msy_wc_chapters_close(out) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(&out->places, own->data, own->len) : status;
    msy_summary_places_sort(&out->places);
    out->files_min = msy_files_min(out->files_min, files);
    return status;
}

static meshsync_status chapter_put_files(struct msy_wc_chapters *out,
                                         const struct msy_wc_listing *files, uint32_t users)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < files->count && status == MESHSYNC_OK; i++) {
        struct msy_wc_summary_piece piece = {.users = {0}};
        struct msy_wc_entry entry;
        msy_wc_listing_at(files, i, &entry);
        status = msy_wc_summary_entry_encode(&entry, &out->plain);
        /* The last path alone decides where a piece ends, so a change leaves the others alone. */
        const bool ends =
            i + 1 == files->count || out->plain.len >= CHAPTER_PIECE_BYTES_MAX ||
            msy_crc32c(0, entry.path, strlen(entry.path)) % CHAPTER_PIECE_ENTRIES == 0;
        if (status == MESHSYNC_OK && ends && (status = chapter_put(out, &piece)) == MESHSYNC_OK) {
            status = chapter_use(&out->pieces, &piece, sizeof piece, users);
        }
    }
    return status;
}

meshsync_status msy_wc_chapters_add(struct msy_wc_chapters *out,
                                    const struct msy_wc_version *version,
                                    const struct msy_wc_listing *files)
{
    meshsync_status status = chapter_find_places(out, files);
    status = status == MESHSYNC_OK ? chapter_join_places(out, files->count) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_summary_catalog *catalogs = (const void *)out->own_catalogs.data;
    const uint32_t users = UINT32_C(1) << out->count++;
    for (size_t i = 0; i < out->own_catalogs.len / sizeof *catalogs && status == MESHSYNC_OK; i++) {
        status = chapter_use(&out->catalogs, &catalogs[i], sizeof *catalogs, users);
    }
    status = status == MESHSYNC_OK ? chapter_put_files(out, files, users) : status;
    return status == MESHSYNC_OK ? msy_wc_summary_version_encode(version, &out->versions) : status;
}

/* ---- Closing ---- */

/* The items are places or catalogs, each of which starts with the id of its pack. */
static meshsync_status chapter_note_packs(struct msy_wc_chapters *out, const struct msy_buf *items,
                                          size_t size)
{
    struct msy_wc_summary_pack pack = {.id = {0}};
    const size_t start = msy_buf_begin(&out->packs);
    msy_put_be32(pack.chapter, msy_wc_chapters_closed(out));
    for (size_t at = 0; at < items->len; at += size) {
        if (memcmp(pack.id, items->data + at, sizeof pack.id) != 0) {
            memcpy(pack.id, items->data + at, sizeof pack.id);
            (void)msy_buf_append(&out->packs, &pack, sizeof pack);
        }
    }
    return msy_buf_end(&out->packs, start);
}

static meshsync_status chapter_encode(struct msy_wc_chapters *out)
{
    struct msy_buf *plain = &out->plain;
    const size_t start = msy_buf_begin(plain);
    (void)msy_buf_append_u8(plain, (uint8_t)out->count);
    (void)msy_buf_append_be32(plain,
                              (uint32_t)(out->pieces.len / sizeof(struct msy_wc_summary_piece)));
    (void)msy_buf_append_be32(plain,
                              (uint32_t)(out->catalogs.len / sizeof(struct msy_summary_catalog)));
    (void)msy_buf_append(plain, out->versions.data, out->versions.len);
    (void)msy_buf_append(plain, out->pieces.data, out->pieces.len);
    (void)msy_buf_append(plain, out->catalogs.data, out->catalogs.len);
    meshsync_status status = msy_buf_end(plain, start);
    const size_t without = plain->len;
    if (status == MESHSYNC_OK) {
        status = msy_summary_places_encode(out->objects->packs, &out->places, plain);
    }
    if (plain->len > MSY_SUMMARY_OBJECT_BYTES_MAX) { /* Jobs then read the indexes. */
        plain->len = without;
    }
    return status;
}

meshsync_status msy_wc_chapters_close(struct msy_wc_chapters *out)
{
    const struct msy_wc_summary_piece *pieces = (const void *)out->pieces.data;
    struct msy_wc_summary_piece own = {.users = {0}};
    if (out->count == 0) {
        return MESHSYNC_OK;
    }
    /* Places cannot describe links, and would hide those of their packs. Jobs read the indexes. */
    if (out->objects->packs->has_links) {
        msy_buf_reset(&out->catalogs);
        msy_buf_reset(&out->places);
    }
    meshsync_status status =
        chapter_note_packs(out, &out->places, sizeof(struct msy_summary_place));
    if (status == MESHSYNC_OK) {
        status = chapter_note_packs(out, &out->catalogs, sizeof(struct msy_summary_catalog));
    }
    status = status == MESHSYNC_OK ? chapter_encode(out) : status;
    status = status == MESHSYNC_OK ? chapter_put(out, &own) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    chapter_spare(out, &own);
    for (size_t i = 0; i < out->pieces.len / sizeof *pieces; i++) {
        chapter_spare(out, &pieces[i]);
    }
    msy_put_be32(own.users, UINT32_MAX >> (MSY_WC_CHAPTER_VERSIONS_MAX - out->count));
    out->count = 0;
    out->files_min = UINT32_MAX;
    msy_buf_reset(&out->versions);
    msy_buf_reset(&out->pieces);
    msy_buf_reset(&out->catalogs);
    msy_buf_reset(&out->places);
    return msy_buf_append(&out->closed, &own, sizeof own);
}
