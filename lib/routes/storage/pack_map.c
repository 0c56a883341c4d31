/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The map from a content to the packs that hold its bytes. Every upload asks it which ranges the
 * storage lacks, every download which ranges to request, and a prune which packs are still needed.
 * If it wrongly claimed a range, nobody would upload that range, and the file would be lost.
 *
 * An extent is a range of one content within one pack. A small file is one extent, and a large one
 * has one for each pack that it spans, and for each long run of zeros. Extents may overlap, because
 * members upload without a lock, and a prune copies before it deletes. A link is an extent of its
 * target too, and takes 160 more bytes in an array of its own.
 *
 * Only copies of indexes are stored. msy_packs_refresh() builds the map in memory from them, so
 * its size limits the number of files in a storage:
 *
 *   An extent   48 bytes for the content's root (id, length, height, padding), 16 for the range,
 *               12 for the pack, the offset and the hash chain, and 4 for flags: 80 bytes. The hash
 *               table has one or two slots of 4 bytes for each, which makes 84 to 88.
 *   A pack      88 bytes for about 16 MiB of data. An index takes the same.
 *
 * A million small files thus take about 88 MB, and a terabyte of large ones about 11 MB. The arrays
 * grow by doubling, so up to twice as much may be allocated.
 *
 * Entries refer to each other by their number in an array, which is half the size of a pointer and
 * survives growth. Number 0 means none. Nothing is ever removed: a pack that has vanished is no
 * longer `is_listed`, and lookups skip its extents. The extents of a pack are consecutive, so that
 * `first` and `count` describe them.
 */
#include "storage/pack_map.h"

#include <stdlib.h>

#include "base/dynamic_array.h"

_Static_assert(sizeof(struct msy_pack_extent) <= 80 && sizeof(struct msy_pack) <= 88,
               "the sizes above, and the limits in pack_map.h, depend on these");

meshsync_status msy_packs_tick(void *user)
{
    struct msy_packs *packs = user;
    meshsync_status status = msy_storage_poll(packs->storage, packs->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (packs->progress.report != NULL) {
        return msy_files_report(&packs->progress, packs->reported_bytes, packs->reported_bytes);
    }
    packs->call.progress.done_bytes = packs->reported_bytes;
    status = msy_content_call_tick_at(&packs->call, msy_clock_mono_ms());
    return status == MESHSYNC_OK ? status
                                 : msy_fail_from(packs->error, status, &packs->call.error, "%s",
                                                 packs->call.error.message);
}

meshsync_status msy_packs_new(struct msy_storage *storage, struct msy_packs **packs,
                              meshsync_error *error)
{
    const struct msy_entropy *entropy = &storage->space->node->entropy;
    struct msy_packs *made = *packs = msy_new(storage->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->storage = storage;
    made->alloc = storage->alloc;
    made->error = error != NULL ? error : &made->unread_error;
    made->erasures = storage->erasures;
    made->call.options = storage->options;
    made->call.progress.size = sizeof made->call.progress;
    made->packs.prefix = MSY_PACK_PACKS;
    made->indexes.prefix = MSY_PACK_INDEXES;
    made->packs.end = made->indexes.end = made->extents_end = 1;
    made->requests.tick = made->uploads.tick = msy_packs_tick;
    made->requests.user = made->uploads.user = made;
    entropy->fill(entropy->user, &made->multiplier, sizeof made->multiplier);
    msy_buf_init(&made->candidates, made->alloc, MSY_PACK_LIST_BYTES_MAX);
    msy_buf_init(&made->vanished, made->alloc, MSY_PACK_LIST_BYTES_MAX);
    for (size_t i = 0; i < MSY_PACKS_CATALOGS; i++) {
        (void)pthread_mutex_init(&made->catalogs[i].lock, NULL);
        msy_buf_init(&made->catalogs[i].bytes, made->alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
    }
    meshsync_status status = msy_pack_jobs_init(&made->requests, made->alloc);
    status = status == MESHSYNC_OK ? msy_pack_jobs_init(&made->uploads, made->alloc) : status;
    made->uploads.window = MSY_PACK_JOBS_MIN;
    if (status != MESHSYNC_OK) {
        msy_packs_free(made);
        *packs = NULL;
    }
    return status;
}

void msy_packs_free(struct msy_packs *packs)
{
    if (packs == NULL) {
        return;
    }
    msy_pack_jobs_fini(&packs->requests);
    msy_pack_jobs_fini(&packs->uploads);
    for (size_t i = 0; i < MSY_PACKS_CATALOGS; i++) {
        (void)pthread_mutex_destroy(&packs->catalogs[i].lock);
        msy_buf_fini(&packs->catalogs[i].bytes);
    }
    if (packs->chain != NULL) {
        packs->free_chain(packs->chain);
    }
    msy_free(packs->alloc, packs->links, packs->links_cap * sizeof *packs->links);
    msy_buf_fini(&packs->candidates);
    msy_buf_fini(&packs->vanished);
    msy_free(packs->alloc, packs->packs.items, packs->packs.cap * sizeof(struct msy_pack));
    msy_free(packs->alloc, packs->indexes.items, packs->indexes.cap * sizeof(struct msy_pack));
    msy_free(packs->alloc, packs->extents, packs->extents_cap * sizeof *packs->extents);
    msy_free(packs->alloc, packs->buckets, packs->buckets_count * sizeof *packs->buckets);
    msy_free(packs->alloc, packs, sizeof *packs);
}

/* ---- Objects ---- */

static size_t pack_object_bucket(const uint8_t *id)
{
    return msy_get_be32(id + MSY_STORAGE_KEY_ID_BYTES) % MSY_PACKS_BUCKETS;
}

uint32_t msy_packs_find(const struct msy_pack_table *table, const uint8_t *id)
{
    uint32_t number = table->buckets[pack_object_bucket(id)];
    while (number != 0 && memcmp(table->items[number].id, id, MSY_PACK_ID_BYTES) != 0) {
        number = table->items[number].next;
    }
    return number;
}

static meshsync_status pack_fail_limit(const struct msy_packs *packs)
{
    return msy_fail(packs->error, MESHSYNC_E_LIMIT,
                    "the storage holds too many files; divide the data among several spaces");
}

meshsync_status msy_packs_enter(struct msy_packs *packs, struct msy_pack_table *table,
                                const uint8_t *id, uint32_t *number)
{
    uint32_t *bucket = &table->buckets[pack_object_bucket(id)];
    if ((*number = msy_packs_find(table, id)) != 0) {
        return MESHSYNC_OK;
    }
    if (table->end == MSY_PACKS_OBJECTS_MAX) {
        return pack_fail_limit(packs);
    }
    if (!msy_array_grow(packs->alloc, &table->items, &table->cap, table->end + 1,
                        sizeof *table->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    table->items[table->end] = (struct msy_pack){.next = *bucket};
    memcpy(table->items[table->end].id, id, MSY_PACK_ID_BYTES);
    *number = *bucket = table->end++;
    return MESHSYNC_OK;
}

meshsync_status msy_packs_create(struct msy_packs *packs, struct msy_pack_table *table,
                                 uint32_t *number)
{
    struct msy_storage *storage = packs->storage;
    const struct msy_entropy *entropy = &storage->space->node->entropy;
    uint8_t id[MSY_PACK_ID_BYTES];
    /* The node may have learned of a revocation since the last object. */
    const meshsync_status status = msy_storage_prepare(storage, packs->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (storage->write_key == NULL) {
        return msy_fail(packs->error, MESHSYNC_E_REFUSED,
                        "this device may not write to the storage; ask an administrator");
    }
    entropy->fill(entropy->user, id, sizeof id);
    memcpy(id, storage->write_key->id, MSY_STORAGE_KEY_ID_BYTES);
    return msy_packs_enter(packs, table, id, number);
}

const struct msy_storage_key *msy_packs_key(const struct msy_packs *packs,
                                            const struct msy_pack *pack)
{
    for (uint32_t i = 0; i < packs->storage->keys_count; i++) {
        if (memcmp(packs->storage->keys[i].id, pack->id, MSY_STORAGE_KEY_ID_BYTES) == 0) {
            return &packs->storage->keys[i];
        }
    }
    return NULL;
}

void msy_packs_aim(const struct msy_packs *packs, const struct msy_pack_table *table,
                   uint32_t number, struct msy_pack_job *job)
{
    const struct msy_pack *pack = &table->items[number];
    const struct msy_storage_key *key = msy_packs_key(packs, pack);
    struct msy_pack_object *object = &job->object;
    *object = (struct msy_pack_object){.backend = &packs->storage->backend};
    msy_pack_name(table->prefix, pack->id, object->name);
    if (key != NULL) { /* Otherwise no range can be read. */
        msy_derive_key(object->key, key->secret, "meshsync storage pack 1",
                       msy_key_name(object->name));
        object->bytes = pack->bytes;
    }
    job->number = number;
    job->data_bytes = pack->data_bytes;
}

bool msy_packs_is_outage(meshsync_status status)
{
    return status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_TIMEOUT ||
           status == MESHSYNC_E_BUSY || status == MESHSYNC_E_REFUSED ||
           status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY ||
           status == MESHSYNC_E_STORE_VERSION;
}

meshsync_status msy_packs_explain(const struct msy_packs *packs, const struct msy_pack_job *job,
                                  meshsync_error *error)
{
    if (job->status == MESHSYNC_E_STORE_CORRUPT) {
        return msy_fail(error, job->status,
                        "the storage's object %s is damaged; verify the storage on a device that "
                        "has the files, and push or sync there",
                        job->object.name);
    }
    if (job->status == MESHSYNC_E_STORE_VERSION) {
        return msy_fail(error, job->status,
                        "a later release has written files to %.120s; update meshsync",
                        packs->storage->url);
    }
    if (job->status != MESHSYNC_OK && job->error.message[0] != '\0') {
        return msy_fail_from(error, job->status, &job->error, "%s", job->error.message);
    }
    return job->status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, job->status,
                          "a request for the storage's object %s has failed: %s", job->object.name,
                          meshsync_strerror(job->status));
}

/* ---- Extents ---- */

static uint32_t *pack_extent_bucket(const struct msy_packs *packs,
                                    const struct msy_content_root *root)
{
    return &packs->buckets[(msy_get_be64(root->id) * (packs->multiplier | 1) >> 32) %
                           packs->buckets_count];
}

static void pack_link_extent(struct msy_packs *packs, uint32_t number)
{
    uint32_t *bucket = pack_extent_bucket(packs, &packs->extents[number].root);
    packs->extents[number].next = *bucket;
    *bucket = number;
}

static bool pack_grow_buckets(struct msy_packs *packs)
{
    const uint32_t count = 2 * packs->buckets_count + MSY_PACKS_BUCKETS;
    uint32_t *buckets = msy_new_array(packs->alloc, count, sizeof *buckets);
    if (buckets == NULL) {
        return false;
    }
    msy_free(packs->alloc, packs->buckets, packs->buckets_count * sizeof *buckets);
    packs->buckets = buckets;
    packs->buckets_count = count;
    for (uint32_t i = 1; i < packs->extents_end; i++) {
        pack_link_extent(packs, i);
    }
    return true;
}

meshsync_status msy_packs_add_extent(struct msy_packs *packs, uint32_t number,
                                     const struct msy_cstore_extent *extent)
{
    struct msy_pack *pack = &packs->packs.items[number];
    const bool is_hole = extent->offset == MSY_CSTORE_HOLE;
    MSY_ASSERT(pack->count == 0 || pack->first + pack->count == packs->extents_end);
    if (packs->extents_end == MSY_PACKS_EXTENTS_MAX) {
        return pack_fail_limit(packs);
    }
    if (!msy_array_grow(packs->alloc, &packs->extents, &packs->extents_cap, packs->extents_end + 1,
                        sizeof *packs->extents) ||
        (packs->extents_end > packs->buckets_count && !pack_grow_buckets(packs))) {
        return MESHSYNC_E_NO_MEMORY;
    }
    packs->extents[packs->extents_end] = (struct msy_pack_extent){.root = extent->root,
                                                                  .range = extent->range,
                                                                  .pack = number,
                                                                  .offset = pack->data_bytes,
                                                                  .entry = (uint16_t)pack->count,
                                                                  .is_hole = is_hole};
    pack->data_bytes += is_hole ? 0 : (uint32_t)(extent->range.end - extent->range.first);
    pack->first = pack->count++ == 0 ? packs->extents_end : pack->first;
    pack_link_extent(packs, packs->extents_end++);
    return MESHSYNC_OK;
}

meshsync_status msy_packs_add_link(struct msy_packs *packs, uint32_t number,
                                   const struct msy_pack_link *link)
{
    const struct msy_cstore_extent empty = {
        .root = link->target, .range = {0, link->target.size}, .offset = MSY_CSTORE_HOLE};
    if (!msy_array_grow(packs->alloc, &packs->links, &packs->links_cap, packs->links_count + 1,
                        sizeof *link)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status = msy_packs_add_extent(packs, number, &empty);
    if (status == MESHSYNC_OK) {
        struct msy_pack_extent *extent = &packs->extents[packs->extents_end - 1];
        extent->is_link = packs->has_links = true;
        extent->offset = packs->links_count;
        packs->links[packs->links_count++] = *link;
    }
    return status;
}

meshsync_status msy_packs_add_catalog(struct msy_packs *packs, uint32_t number,
                                      const struct msy_cstore_catalog *catalog)
{
    struct msy_pack *pack = &packs->packs.items[number];
    struct msy_pack_link link;
    meshsync_status status = MESHSYNC_OK;
    pack->count = pack->data_bytes = 0;
    for (uint32_t i = 0; i < catalog->count && status == MESHSYNC_OK; i++) {
        const struct msy_cstore_entry *entry = &catalog->entries[i];
        status = msy_pack_link_decode(entry, &link)
                     ? msy_packs_add_link(packs, number, &link)
                     : msy_packs_add_extent(packs, number, &entry->extent);
    }
    return status;
}

struct msy_cstore_entry msy_packs_entry(const struct msy_pack_extent *extent)
{
    return (struct msy_cstore_entry){
        .extent = {.root = extent->root,
                   .range = extent->range,
                   .offset = extent->is_hole ? MSY_CSTORE_HOLE : extent->offset}};
}

uint32_t msy_packs_next_extent(const struct msy_packs *packs, const struct msy_content_root *root,
                               uint32_t after)
{
    uint32_t number = after != 0                 ? packs->extents[after].next
                      : packs->buckets_count > 0 ? *pack_extent_bucket(packs, root)
                                                 : 0;
    for (; number != 0; number = packs->extents[number].next) {
        const struct msy_pack_extent *extent = &packs->extents[number];
        const struct msy_pack *pack = &packs->packs.items[extent->pack];
        /* A pack whose size changed was read again, and got new extents. Those before `first` are
         * outdated. */
        if (msy_root_compare(&extent->root, root) == 0 && pack->is_known && number >= pack->first) {
            break;
        }
    }
    return number;
}

/* Sorts by start, and then puts the unretired and the longest first. */
static int pack_part_order(const void *a, const void *b)
{
    const struct msy_pack_part *left = a;
    const struct msy_pack_part *right = b;
    return left->range.first != right->range.first
               ? (left->range.first < right->range.first ? -1 : 1)
           : left->is_retired != right->is_retired ? (left->is_retired ? 1 : -1)
           : left->range.end != right->range.end
               ? (left->range.end > right->range.end ? -1 : 1)
               : (left->extent > right->extent) - (left->extent < right->extent);
}

bool msy_pack_meets(const struct msy_pack *pack, enum msy_pack_standard standard)
{
    return (standard == MSY_PACK_LISTED || msy_pack_is_sound(pack)) &&
           (standard == MSY_PACK_LASTING
                ? !pack->is_retired && (pack->is_listed || pack->is_pending)
                : pack->is_listed);
}

static meshsync_status pack_cover(struct msy_packs *packs, const struct msy_content_root *root,
                                  struct msy_cstore_range range, enum msy_pack_standard standard,
                                  struct msy_buf *parts)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&packs->candidates);
    msy_buf_reset(parts);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (i = msy_packs_next_extent(packs, root, i)) != 0;) {
        const struct msy_pack_extent *extent = &packs->extents[i];
        const struct msy_pack *pack = &packs->packs.items[extent->pack];
        const struct msy_pack_part part = {extent->range, i, pack->is_retired};
        if (extent->range.first < range.end && extent->range.end > range.first && !extent->is_bad &&
            !extent->is_link && msy_pack_meets(pack, standard)) {
            status = msy_buf_append(&packs->candidates, &part, sizeof part);
        }
    }
    struct msy_pack_part *candidates = (void *)packs->candidates.data;
    const size_t count = packs->candidates.len / sizeof *candidates;
    if (count > 1) {
        qsort(candidates, count, sizeof *candidates, pack_part_order);
    }
    for (size_t i = 0; status == MESHSYNC_OK && range.first < range.end;) {
        struct msy_pack_part part = {
            .range = {range.first, i < count ? candidates[i].range.first : range.end}};
        if (i < count && part.range.end <= range.first) {
            part.range.end = msy_files_min(candidates[i].range.end, range.end);
            part.extent = candidates[i++].extent;
        }
        if (part.range.end > range.first) {
            status = msy_buf_append(parts, &part, sizeof part);
            range.first = part.range.end;
        }
    }
    return status;
}

static bool pack_has_gap(const struct msy_buf *list)
{
    const struct msy_pack_part *parts = (const void *)list->data;
    bool has_gap = false;
    for (size_t i = 0; !has_gap && i < list->len / sizeof *parts; i++) {
        has_gap = parts[i].extent == 0;
    }
    return has_gap;
}

meshsync_status msy_packs_cover(struct msy_packs *packs, const struct msy_content_root *root,
                                struct msy_cstore_range range, bool is_reader,
                                struct msy_buf *parts)
{
    const meshsync_status status =
        pack_cover(packs, root, range, is_reader ? MSY_PACK_READABLE : MSY_PACK_LASTING, parts);
    return status == MESHSYNC_OK && is_reader && pack_has_gap(parts)
               ? pack_cover(packs, root, range, MSY_PACK_LISTED, parts)
               : status;
}

bool msy_packs_cover_all(struct msy_packs *packs, const struct msy_content_root *root,
                         enum msy_pack_standard standard)
{
    struct msy_buf list;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return true;
    }
    msy_buf_init(&list, packs->alloc, MSY_PACK_LIST_BYTES_MAX);
    const bool covers = pack_cover(packs, root, (struct msy_cstore_range){0, root->size}, standard,
                                   &list) == MESHSYNC_OK &&
                        !pack_has_gap(&list);
    msy_buf_fini(&list);
    return covers;
}

/* ---- Pending packs ---- */

meshsync_status msy_packs_submit(struct msy_packs *packs)
{
    struct msy_pack_job *job = packs->filling;
    packs->filling = NULL;
    if (job == NULL || job->catalog.len == 0 || packs->failed != MESHSYNC_OK) {
        return packs->failed;
    }
    struct msy_pack *pack = &packs->packs.items[job->number];
    MSY_ASSERT(pack->is_pending && pack->count > 0);
    const meshsync_status status =
        msy_pack_catalog_finish(&job->catalog, pack->created_ms, pack->erasures);
    pack->bytes = (uint32_t)(job->data.len + job->catalog.len + MSY_COLD_TRAILER_BYTES);
    return packs->failed = status == MESHSYNC_OK ? msy_pack_jobs_start(job, packs->error) : status;
}

meshsync_status msy_packs_drain(struct msy_packs *packs)
{
    struct msy_pack_job *last = packs->filling;
    /* Its exact size would show how much has changed, and how well that compresses. */
    if (last != NULL && last->catalog.len > 0 && packs->failed == MESHSYNC_OK && packs->has_links &&
        msy_patch_is_enabled()) {
        packs->failed = msy_pack_catalog_pad(&last->catalog, last->data.len);
    }
    packs->failed = msy_pack_jobs_finish(&packs->uploads, msy_packs_submit(packs));
    msy_pack_jobs_trim(&packs->uploads);
    return packs->failed;
}
