/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the packs, learns their extents from indexes or catalogs, and writes and merges indexes. */
#include "storage/pack_index.h"

#include "bucket/bucket.h"
#include "storage/pack_cache.h"
#include "storage/pack_damage.h"

enum {
    PACK_TAIL_BYTES = 32 << 10, /* Holds the catalog of a few large files. */
    PACK_INDEX_BYTES = 4 << 20, /* An index ends with the record that reaches this size. */
    PACK_SMALL_INDEX_BYTES = 512 << 10,
    PACK_SMALL_INDEXES_MAX = MSY_PACK_JOBS_MAX, /* So that reading them takes one round trip. */
    PACK_LISTINGS_MAX = 4 /* While other members keep deleting the listed objects. */
};

/* ---- Listing ---- */

struct pack_listing {
    struct msy_packs *packs;
    struct msy_pack_table *table;
    const char *prefix;
    uint64_t fingerprint, stamp;
};

static uint64_t pack_stamp(const uint8_t *id, uint64_t bytes, bool is_archived)
{
    return msy_get_be64(id + MSY_STORAGE_KEY_ID_BYTES) ^ bytes ^
           (is_archived ? MSY_BUCKET_ARCHIVED : 0);
}

static uint64_t pack_report_stamp(const uint8_t *id)
{
    return msy_get_be64(id + MSY_PACK_ID_BYTES - sizeof(uint64_t));
}

static meshsync_status pack_listed_report(struct pack_listing *listing, const char *name)
{
    const size_t start = strlen(MSY_PACK_REPORTS);
    uint8_t id[MSY_PACK_ID_BYTES];
    uint32_t number = 0;
    if (strncmp(name, MSY_PACK_REPORTS, start) != 0 || !msy_pack_parse_name("", name + start, id)) {
        return MESHSYNC_OK;
    }
    listing->stamp += pack_report_stamp(id);
    const meshsync_status status =
        listing->table != NULL ? msy_packs_enter(listing->packs, listing->table, id, &number)
                               : MESHSYNC_OK;
    if (number != 0) {
        listing->table->items[number].is_reported = true;
    }
    return status;
}

static meshsync_status pack_listed(void *user, const char *name, uint64_t bytes)
{
    struct pack_listing *listing = user;
    uint8_t id[MSY_PACK_ID_BYTES];
    uint32_t number = 0;
    const bool is_archived = (bytes & MSY_BUCKET_ARCHIVED) != 0;
    bytes &= ~MSY_BUCKET_ARCHIVED;
    if (!msy_pack_parse_name(listing->prefix, name, id)) {
        return pack_listed_report(listing, name);
    }
    listing->stamp += pack_stamp(id, msy_pack_plain_bytes(bytes), is_archived);
    listing->fingerprint += msy_get_be64(id + MSY_STORAGE_KEY_ID_BYTES);
    const meshsync_status status =
        listing->table != NULL ? msy_packs_enter(listing->packs, listing->table, id, &number)
                               : MESHSYNC_OK;
    if (number == 0) {
        return status;
    }
    struct msy_pack *pack = &listing->table->items[number];
    if (listing->prefix != listing->table->prefix) {
        pack->is_retired = listing->packs->has_news = true;
    } else {
        pack->is_listed = true;
        pack->is_archived = is_archived;
        pack->is_known = pack->is_known && pack->bytes == msy_pack_plain_bytes(bytes);
        pack->bytes = msy_pack_plain_bytes(bytes);
    }
    return MESHSYNC_OK;
}

static meshsync_status pack_list(struct pack_listing *listing, struct msy_pack_table *table,
                                 const char *prefix)
{
    const meshsync_cold_tier *backend = &listing->packs->storage->backend;
    listing->table = table;
    listing->prefix = prefix;
    for (uint32_t i = 1; table != NULL && prefix == table->prefix && i < table->end; i++) {
        table->items[i].is_listed = table->items[i].is_reported = false;
    }
    return msy_bucket_list_marked(backend, prefix, pack_listed, listing, listing->packs->error);
}

meshsync_status msy_packs_exist(struct msy_packs *packs, bool *exist)
{
    struct pack_listing listing = {.packs = packs};
    const meshsync_status status = pack_list(&listing, NULL, MSY_PACK_PACKS);
    *exist = listing.fingerprint != 0;
    return status;
}

uint64_t msy_packs_stamp(const struct msy_packs *packs, uint64_t *count)
{
    uint64_t stamp = 0;
    *count = 0;
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        const struct msy_pack *pack = &packs->packs.items[i];
        stamp += pack->is_listed ? pack_stamp(pack->id, pack->bytes, pack->is_archived) : 0;
        stamp += pack->is_reported ? pack_report_stamp(pack->id) : 0;
        *count += pack->is_listed ? 1 : 0;
    }
    return stamp;
}

meshsync_status msy_packs_match(struct msy_packs *packs, uint64_t stamp, bool *matches)
{
    struct pack_listing listing = {.packs = packs};
    const meshsync_status status = pack_list(&listing, NULL, MSY_PACK_PACKS);
    *matches = status == MESHSYNC_OK && listing.stamp == stamp;
    packs->idle_names = *matches ? listing.fingerprint : 0;
    return status;
}

meshsync_status msy_packs_fingerprint(struct msy_packs *packs, uint64_t *fingerprint)
{
    /* A visit without news lists the packs only once. */
    const bool reuses =
        packs->idle_names != 0 && packs->storage->received + packs->storage->sent == 0;
    struct pack_listing listing = {.packs = packs, .fingerprint = reuses ? packs->idle_names : 0};
    packs->idle_names = 0;
    meshsync_status status = pack_list(&listing, NULL, MSY_PACK_INDEXES);
    status = status == MESHSYNC_OK && !reuses ? pack_list(&listing, NULL, MSY_PACK_PACKS) : status;
    *fingerprint = listing.fingerprint;
    return status;
}

/* ---- Reading ---- */

struct pack_refresh {
    struct msy_packs *packs;
    bool is_outdated; /* A listed object has vanished, so another may have replaced it. */
};

static meshsync_status pack_learn(struct msy_packs *packs, uint32_t number,
                                  const struct msy_pack_record *record, struct msy_buf *entries)
{
    struct msy_pack *pack = &packs->packs.items[number];
    struct msy_cstore_catalog catalog;
    meshsync_status status =
        msy_pack_catalog_decode(record->catalog, record->data_bytes, entries, &catalog);
    if (status != MESHSYNC_OK || catalog.count == 0 ||
        catalog.version.len < sizeof pack->created_ms) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    struct msy_cursor tail;
    msy_cursor_init(&tail, catalog.version);
    (void)msy_cursor_be64(&tail, &pack->created_ms);
    (void)msy_cursor_be64(&tail, &pack->erasures);
    status = msy_packs_add_catalog(packs, number, &catalog);
    pack->is_known = status == MESHSYNC_OK;
    packs->has_news = true;
    return status;
}

/* A restored index must not undo the check that a later one has noted. */
static void pack_learn_check(const struct msy_packs *packs, struct msy_pack *pack,
                             const struct msy_pack_record *record, struct msy_pack_job *job)
{
    struct msy_cstore_catalog catalog;
    if (pack->erasures < packs->storage->erasures &&
        msy_pack_catalog_decode(record->catalog, record->data_bytes, &job->entries, &catalog) ==
            MESHSYNC_OK &&
        catalog.version.len >= sizeof pack->created_ms + sizeof pack->erasures &&
        msy_get_be64(catalog.version.data + sizeof pack->created_ms) > pack->erasures) {
        pack->erasures = msy_get_be64(catalog.version.data + sizeof pack->created_ms);
        pack->index = job->number;
    }
}

static void pack_note_vanished(struct msy_packs *packs, const struct msy_pack_record *record,
                               struct msy_buf *entries)
{
    struct msy_cstore_catalog catalog;
    meshsync_status status =
        msy_pack_catalog_decode(record->catalog, record->data_bytes, entries, &catalog);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < catalog.count; i++) {
        const struct msy_content_root *root = &catalog.entries[i].extent.root;
        status = msy_buf_append(&packs->vanished, root, sizeof *root);
        packs->has_links |= catalog.entries[i].extent.offset == MSY_COLD_LINK;
    }
    packs->has_unknown_loss |= status != MESHSYNC_OK;
}

static meshsync_status pack_end_object(const struct msy_pack_job *job, struct msy_pack *object)
{
    struct pack_refresh *refresh = job->user;
    if (job->status == MESHSYNC_E_NOT_FOUND) {
        object->is_listed = false;
        refresh->is_outdated = true;
    }
    return msy_packs_is_outage(job->status)
               ? msy_packs_explain(refresh->packs, job, refresh->packs->error)
           : job->status == MESHSYNC_E_LIMIT ? job->status
                                             : MESHSYNC_OK;
}

static meshsync_status pack_get_index(struct msy_pack_job *job)
{
    return msy_pack_cache_get(((const struct pack_refresh *)job->user)->packs, job);
}

static meshsync_status pack_end_index(struct msy_pack_job *job)
{
    struct msy_packs *packs = ((struct pack_refresh *)job->user)->packs;
    struct msy_pack *index = &packs->indexes.items[job->number];
    struct msy_pack_record record;
    struct msy_cursor in;
    msy_cursor_init(&in, msy_buf_bytes(&job->data));
    for (index->count = 0; job->status == MESHSYNC_OK &&
                           (job->status = msy_pack_record_next(&in, &record)) == MESHSYNC_OK;
         index->count++) {
        const uint32_t number = msy_packs_find(&packs->packs, record.id);
        struct msy_pack *pack = number != 0 ? &packs->packs.items[number] : NULL;
        if (pack == NULL || !pack->is_listed || pack->bytes != record.bytes) {
            pack_note_vanished(packs, &record, &job->entries);
            continue;
        }
        if (msy_packs_key(packs, pack) == NULL) {
            continue;
        }
        if (pack->is_known) {
            pack_learn_check(packs, pack, &record, job);
        }
        if (pack->index == 0) {
            job->status =
                pack->is_known ? MESHSYNC_OK : pack_learn(packs, number, &record, &job->entries);
            pack->index = pack->is_known ? job->number : 0;
        }
    }
    index->is_known = job->status == MESHSYNC_E_END;
    return pack_end_object(job, index);
}

/* Leaves the catalog in job->data. */
static meshsync_status pack_get_tail(struct msy_pack_job *job)
{
    const uint64_t bytes = job->object.bytes;
    const struct msy_cstore_range tail = {bytes - msy_files_min(bytes, PACK_TAIL_BYTES), bytes};
    const meshsync_status status = msy_pack_get(&job->object, tail, &job->data, &job->error);
    if (status != MESHSYNC_OK || bytes <= MSY_COLD_TRAILER_BYTES) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_STORE_CORRUPT;
    }
    job->data.len -= MSY_COLD_TRAILER_BYTES;
    const uint64_t end = bytes - MSY_COLD_TRAILER_BYTES;
    const uint32_t len = msy_get_be32(job->data.data + job->data.len);
    if (len > end) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    job->data_bytes = (uint32_t)(end - len);
    if (len > job->data.len) {
        return msy_pack_get(&job->object, (struct msy_cstore_range){end - len, end}, &job->data,
                            &job->error);
    }
    msy_buf_consume(&job->data, job->data.len - len);
    return MESHSYNC_OK;
}

static meshsync_status pack_end_tail(struct msy_pack_job *job)
{
    struct msy_packs *packs = ((struct pack_refresh *)job->user)->packs;
    const struct msy_pack_record record = {.data_bytes = job->data_bytes,
                                           .catalog = msy_buf_bytes(&job->data)};
    if (job->status == MESHSYNC_OK) {
        job->status = pack_learn(packs, job->number, &record, &job->entries);
    }
    if (job->status != MESHSYNC_E_NOT_FOUND) {
        (void)msy_packs_explain(packs, job, &packs->unreadable);
    }
    return pack_end_object(job, &packs->packs.items[job->number]);
}

static meshsync_status pack_read_unknown(struct pack_refresh *refresh,
                                         const struct msy_pack_table *table)
{
    struct msy_packs *packs = refresh->packs;
    struct msy_pack_job *job = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < table->end && status == MESHSYNC_OK; i++) {
        const struct msy_pack *object = &table->items[i];
        if (object->is_listed && !object->is_known && msy_packs_key(packs, object) != NULL &&
            (status = msy_pack_jobs_next(&packs->requests, &job)) == MESHSYNC_OK) {
            msy_packs_aim(packs, table, i, job);
            job->run = table == &packs->indexes ? pack_get_index : pack_get_tail;
            job->end = table == &packs->indexes ? pack_end_index : pack_end_tail;
            job->user = refresh;
            status = msy_pack_jobs_start(job, packs->error);
        }
    }
    return msy_pack_jobs_finish(&packs->requests, status);
}

meshsync_status msy_packs_refresh(struct msy_packs *packs)
{
    struct pack_refresh refresh = {packs, true};
    struct pack_listing listing = {.packs = packs};
    meshsync_status status = msy_packs_drain(packs);
    packs->has_news = false;
    for (uint32_t round = 1;
         status == MESHSYNC_OK && refresh.is_outdated && round <= PACK_LISTINGS_MAX; round++) {
        refresh.is_outdated = false;
        msy_error_clear(&packs->unreadable);
        /* A marker outlives its pack, so this order never shows a retired pack as unretired. */
        status = pack_list(&listing, &packs->indexes, packs->indexes.prefix);
        status =
            status == MESHSYNC_OK ? pack_list(&listing, &packs->packs, MSY_PACK_MARKERS) : status;
        status = status == MESHSYNC_OK ? pack_list(&listing, &packs->packs, packs->packs.prefix)
                                       : status;
        for (uint32_t i = 1; i < packs->packs.end; i++) {
            struct msy_pack *pack = &packs->packs.items[i];
            pack->index =
                pack->index != 0 && packs->indexes.items[pack->index].is_listed ? pack->index : 0;
        }
        status = status == MESHSYNC_OK ? pack_read_unknown(&refresh, &packs->indexes) : status;
        if (status == MESHSYNC_OK && (!refresh.is_outdated || round == PACK_LISTINGS_MAX)) {
            status = pack_read_unknown(&refresh, &packs->packs);
        }
    }
    msy_pack_jobs_trim(&packs->requests);
    if (status == MESHSYNC_OK) {
        msy_pack_cache_evict(packs);
    }
    return status;
}

/* ---- Writing and deleting ---- */

static meshsync_status pack_put_index(struct msy_pack_job *job)
{
    return msy_pack_cache_put(job->user, job);
}

static meshsync_status pack_put_marker(struct msy_pack_job *job)
{
    const meshsync_cold_tier *backend = job->object.backend;
    return backend->put(backend->user, job->object.name, msy_key_name("retired\n"), &job->error);
}

static meshsync_status pack_delete(struct msy_pack_job *job)
{
    return job->object.backend->remove(job->object.backend->user, job->object.name, &job->error);
}

static meshsync_status pack_end_request(struct msy_pack_job *job)
{
    const struct msy_packs *packs = job->user;
    return msy_packs_explain(packs, job, packs->error);
}

meshsync_status msy_packs_apply_chosen(struct msy_packs *packs, const struct msy_pack_table *table,
                                       const char *prefix, bool deletes)
{
    struct msy_pack_job *job = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 1; i < table->end && status == MESHSYNC_OK; i++) {
        /* Two prunes would keep each other busy by renewing the marker of a deleted pack. */
        if (table->items[i].is_chosen && (deletes || table->items[i].is_listed) &&
            (status = msy_pack_jobs_next(&packs->requests, &job)) == MESHSYNC_OK) {
            job->object.backend = &packs->storage->backend;
            msy_pack_name(prefix, table->items[i].id, job->object.name);
            job->run = deletes ? pack_delete : pack_put_marker;
            job->end = pack_end_request;
            status = msy_pack_jobs_start(job, packs->error);
        }
    }
    return msy_pack_jobs_finish(&packs->requests, status);
}

static meshsync_status pack_listed_hidden(void *user, const char *name, uint64_t bytes)
{
    const struct pack_listing *listing = user;
    uint8_t id[MSY_PACK_ID_BYTES];
    uint32_t number = 0;
    (void)bytes;
    const meshsync_status status =
        msy_pack_parse_name(listing->prefix, name, id)
            ? msy_packs_enter(listing->packs, listing->table, id, &number)
            : MESHSYNC_OK;
    if (number != 0) {
        listing->table->items[number].is_chosen = true;
    }
    return status;
}

meshsync_status msy_packs_delete_hidden(struct msy_packs *packs, struct msy_pack_table *table)
{
    struct pack_listing listing = {.packs = packs, .table = table, .prefix = table->prefix};
    for (uint32_t i = 1; i < table->end; i++) {
        table->items[i].is_chosen = false;
    }
    const meshsync_status status = msy_bucket_list_deleted(
        &packs->storage->backend, table->prefix, pack_listed_hidden, &listing, packs->error);
    return status == MESHSYNC_OK ? msy_packs_apply_chosen(packs, table, table->prefix, true)
                                 : status;
}

/* Tests the credentials by deleting a name that no index has. If they could not delete the small
 * indexes, each merge would only add a larger one. */
bool msy_packs_can_delete(const struct msy_packs *packs)
{
    const meshsync_cold_tier *backend = &packs->storage->backend;
    meshsync_error ignored = {.status = MESHSYNC_OK};
    return packs->storage->may_delete &&
           backend->remove(backend->user, MSY_PACK_INDEXES "0", &ignored) == MESHSYNC_OK;
}

static void pack_choose_indexes(struct msy_packs *packs, bool purges)
{
    struct msy_pack *indexes = packs->indexes.items;
    uint32_t small = 0;
    for (uint32_t i = 1; i < packs->indexes.end; i++) {
        indexes[i].described = 0;
        small +=
            indexes[i].is_listed && indexes[i].is_known && indexes[i].bytes < PACK_SMALL_INDEX_BYTES
                ? 1
                : 0;
    }
    for (uint32_t i = 1; i < packs->packs.end; i++) {
        if (packs->packs.items[i].is_listed && packs->packs.items[i].index != 0) {
            indexes[packs->packs.items[i].index].described += 1;
        }
    }
    const bool merges = small >= PACK_SMALL_INDEXES_MAX && msy_packs_can_delete(packs);
    for (uint32_t i = 1; i < packs->indexes.end; i++) {
        struct msy_pack *index = &indexes[i];
        /* A purge also deletes an unreadable index, because it may mention erased contents. The
         * catalogs of the packs have the same information. */
        index->is_chosen = index->is_listed &&
                           ((purges && (!index->is_known || index->described < index->count)) ||
                            (merges && index->is_known && index->bytes < PACK_SMALL_INDEX_BYTES));
    }
}

static meshsync_status pack_describe(struct msy_packs *packs, struct msy_pack *pack,
                                     struct msy_pack_job *job)
{
    struct msy_pack_record record = {.bytes = pack->bytes, .data_bytes = pack->data_bytes};
    struct msy_pack *index = &packs->indexes.items[job->number];
    meshsync_status status = MESHSYNC_OK;
    MSY_ASSERT(!pack->is_pending);
    msy_buf_reset(&job->catalog);
    for (uint32_t i = 0; i < pack->count && status == MESHSYNC_OK; i++) {
        const struct msy_pack_extent *extent = &packs->extents[pack->first + i];
        const struct msy_cstore_entry entry = msy_packs_entry(extent);
        status = extent->is_link ? msy_pack_link_add(&job->catalog, &packs->links[extent->offset])
                                 : msy_cold_catalog_add(&job->catalog, &entry);
    }
    status = status == MESHSYNC_OK
                 ? msy_pack_catalog_finish(&job->catalog, pack->created_ms, pack->erasures)
                 : status;
    memcpy(record.id, pack->id, sizeof record.id);
    record.catalog = msy_buf_bytes(&job->catalog);
    status = status == MESHSYNC_OK ? msy_pack_record_add(&job->data, &record) : status;
    pack->index = job->number;
    index->count += 1;
    index->bytes = (uint32_t)job->data.len;
    index->is_listed = index->is_known = true;
    return status;
}

static meshsync_status pack_begin_index(struct msy_packs *packs, struct msy_pack_job **job)
{
    uint32_t number = 0;
    meshsync_status status = msy_pack_jobs_next(&packs->requests, job);
    status = status == MESHSYNC_OK ? msy_packs_create(packs, &packs->indexes, &number) : status;
    if (status == MESHSYNC_OK) {
        msy_packs_aim(packs, &packs->indexes, number, *job);
        (*job)->run = pack_put_index;
        (*job)->end = pack_end_request;
    }
    return status;
}

meshsync_status msy_packs_write_index(struct msy_packs *packs, bool purges)
{
    struct msy_pack_job *job = NULL;
    meshsync_status status = MESHSYNC_OK;
    pack_choose_indexes(packs, purges);
    for (uint32_t i = 1; i < packs->packs.end && status == MESHSYNC_OK; i++) {
        struct msy_pack *pack = &packs->packs.items[i];
        if (pack->is_listed && pack->is_known &&
            (pack->index == 0 || packs->indexes.items[pack->index].is_chosen)) {
            status = job == NULL ? pack_begin_index(packs, &job) : MESHSYNC_OK;
            status = status == MESHSYNC_OK ? pack_describe(packs, pack, job) : status;
        }
        if (status == MESHSYNC_OK && job != NULL &&
            (job->data.len >= PACK_INDEX_BYTES || i + 1 == packs->packs.end)) {
            status = msy_pack_jobs_start(job, packs->error);
            job = NULL;
        }
    }
    status = msy_pack_jobs_finish(&packs->requests, status);
    status = status == MESHSYNC_OK
                 ? msy_packs_apply_chosen(packs, &packs->indexes, MSY_PACK_INDEXES, true)
                 : status;
    for (uint32_t i = 1; i < packs->indexes.end && status == MESHSYNC_OK; i++) {
        struct msy_pack *index = &packs->indexes.items[i];
        index->is_listed = index->is_listed && !index->is_chosen;
    }
    packs->indexed_bytes = packs->uploaded_bytes;
    return status;
}
