/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, reads, writes and deletes the objects of summaries. They are encrypted like indexes. */
#include "storage/log_summary.h"

#include "bucket/bucket.h"
#include "storage/key_objects.h"
#include "storage/pack_index.h"
#include "storage/state.h"

_Static_assert(sizeof MSY_SUMMARY_ROOTS <= sizeof MSY_PACK_MARKERS &&
                   sizeof MSY_SUMMARY_PIECES <= sizeof MSY_PACK_MARKERS,
               "their names must fit");

enum { SUMMARY_LOG_AT = MSY_PACK_ID_BYTES - 8 }; /* A root's id ends with its log's fingerprint. */

meshsync_status msy_summary_open(struct msy_packs *packs, struct msy_summary_objects **objects)
{
    struct msy_summary_objects *made = *objects = msy_new(packs->alloc, sizeof *made);
    if (made == NULL) {
        (void)msy_fail(packs->error, MESHSYNC_E_NO_MEMORY, "out of memory");
        return MESHSYNC_E_NO_MEMORY;
    }
    made->packs = packs;
    made->roots.prefix = MSY_SUMMARY_ROOTS;
    made->pieces.prefix = MSY_SUMMARY_PIECES;
    made->roots.end = made->pieces.end = 1;
    return MESHSYNC_OK;
}

void msy_summary_close(struct msy_summary_objects *objects)
{
    if (objects != NULL) {
        struct msy_alloc *alloc = objects->packs->alloc;
        msy_free(alloc, objects->roots.items, objects->roots.cap * sizeof(struct msy_pack));
        msy_free(alloc, objects->pieces.items, objects->pieces.cap * sizeof(struct msy_pack));
        msy_free(alloc, objects, sizeof *objects);
    }
}

/* ---- Listing ---- */

struct summary_listing {
    struct msy_summary_objects *objects;
    struct msy_pack_table *table;
};

static uint64_t summary_number(const meshsync_bytes *parts, size_t count)
{
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, parts, count);
    return msy_get_be64(hash);
}

/* The fingerprint of a log is the sum of these. Parts without a head count as absent. */
static uint64_t summary_stamp(const struct msy_log_name *name, uint64_t head_bytes)
{
    char text[MSY_LOG_NAME_BYTES];
    uint8_t size[sizeof head_bytes];
    msy_log_name_write(name, text);
    msy_put_be64(size, head_bytes);
    const meshsync_bytes parts[] = {msy_key_name(text), {size, sizeof size}};
    return name->is_head != 0 ? summary_number(parts, 2) : 0;
}

static meshsync_status summary_listed(void *user, const char *name, uint64_t bytes)
{
    const struct summary_listing *listing = user;
    struct msy_log_name envelope;
    uint8_t id[MSY_PACK_ID_BYTES];
    uint32_t number = 0;
    const bool is_archived = (bytes & MSY_BUCKET_ARCHIVED) != 0;
    bytes &= ~MSY_BUCKET_ARCHIVED;
    if (msy_log_name_read(name, &envelope)) {
        listing->objects->log += summary_stamp(&envelope, bytes);
    }
    const meshsync_status status =
        msy_pack_parse_name(listing->table->prefix, name, id)
            ? msy_packs_enter(listing->objects->packs, listing->table, id, &number)
            : MESHSYNC_OK;
    if (number != 0) {
        struct msy_pack *object = &listing->table->items[number];
        object->is_listed = true;
        object->is_archived = is_archived;
        object->bytes = msy_pack_plain_bytes(bytes);
    }
    return status;
}

meshsync_status msy_summary_list(struct msy_summary_objects *objects, struct msy_pack_table *table)
{
    struct summary_listing listing = {objects, table};
    const bool has_roots = table == &objects->roots;
    const meshsync_status status = msy_bucket_list_marked(
        &objects->packs->storage->backend, has_roots ? "log/" : table->prefix, summary_listed,
        &listing, objects->packs->error);
    for (uint32_t i = 1; status == MESHSYNC_OK && has_roots && i < table->end; i++) {
        if (msy_get_be64(table->items[i].id + SUMMARY_LOG_AT) == objects->log) {
            objects->current = i;
        }
    }
    return status;
}

/* ---- Requests ---- */

meshsync_status msy_summary_get(struct msy_summary_objects *objects,
                                const struct msy_pack_table *table, uint32_t number,
                                struct msy_cstore_range range, struct msy_buf *plain)
{
    struct msy_packs *packs = objects->packs;
    const struct msy_pack *object = &table->items[number];
    struct msy_pack_job job = {.number = 0};
    if (msy_packs_key(packs, object) == NULL) {
        return msy_fail(packs->error, MESHSYNC_E_REFUSED, "this device has no key for the summary");
    }
    msy_packs_aim(packs, table, number, &job);
    meshsync_status status = msy_packs_tick(packs);
    if (status == MESHSYNC_OK) {
        status = object->bytes == 0 || object->bytes > MSY_SUMMARY_OBJECT_BYTES_MAX ||
                         object->is_archived
                     ? MESHSYNC_E_STORE_CORRUPT
                     : msy_pack_get(&job.object, range, plain, packs->error);
    }
    msy_wipe(job.object.key, sizeof job.object.key);
    return status != MESHSYNC_E_STORE_CORRUPT
               ? status
               : msy_fail(packs->error, status,
                          "the storage's object %s is damaged, so jobs read the whole log; repair "
                          "the storage on an up-to-date administrator",
                          job.object.name);
}

static meshsync_status summary_upload(struct msy_pack_job *job)
{
    return msy_pack_put(&job->object, &job->data, &job->error);
}

static meshsync_status summary_uploaded(struct msy_pack_job *job)
{
    const struct msy_packs *packs = job->user;
    return msy_packs_explain(packs, job, packs->error);
}

meshsync_status msy_summary_create(struct msy_summary_objects *objects,
                                   struct msy_pack_table *table, uint32_t *number)
{
    uint8_t id[MSY_PACK_ID_BYTES];
    const meshsync_status status = msy_packs_create(objects->packs, table, number);
    if (status != MESHSYNC_OK || table != &objects->roots) {
        return status;
    }
    memcpy(id, table->items[*number].id, sizeof id);
    msy_put_be64(id + SUMMARY_LOG_AT, objects->log);
    return msy_packs_enter(objects->packs, table, id, number);
}

meshsync_status msy_summary_put(struct msy_summary_objects *objects, struct msy_pack_table *table,
                                uint32_t number, meshsync_bytes plain)
{
    struct msy_packs *packs = objects->packs;
    struct msy_pack_job *job = NULL;
    meshsync_status status = plain.len <= MSY_SUMMARY_OBJECT_BYTES_MAX
                                 ? msy_pack_jobs_next(&packs->requests, &job)
                                 : MESHSYNC_E_LIMIT;
    status = status == MESHSYNC_OK ? msy_buf_append(&job->data, plain.data, plain.len) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    table->items[number].is_listed = true;
    table->items[number].bytes = (uint32_t)plain.len;
    msy_packs_aim(packs, table, number, job);
    job->run = summary_upload;
    job->end = summary_uploaded;
    job->user = packs;
    return msy_pack_jobs_start(job, packs->error);
}

meshsync_status msy_summary_delete_chosen(struct msy_summary_objects *objects)
{
    const meshsync_status status =
        msy_packs_apply_chosen(objects->packs, &objects->pieces, MSY_SUMMARY_PIECES, true);
    return status == MESHSYNC_OK
               ? msy_packs_apply_chosen(objects->packs, &objects->roots, MSY_SUMMARY_ROOTS, true)
               : status;
}

/* ---- The session ---- */

meshsync_status msy_summary_basis(struct msy_storage *storage, struct msy_summary_basis *basis,
                                  meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_known_envelope *known = (const void *)state->ledger.envelopes.data;
    struct msy_relay_view *view = &state->view;
    struct msy_storage_place place;
    if (!state->is_current || !state->has_read || state->unusable.status != MESHSYNC_OK) {
        return MESHSYNC_E_END;
    }
    *basis = (struct msy_summary_basis){.has_roots = state->has_summary};
    for (size_t i = 0; i < state->ledger.envelopes.len / sizeof *known; i++) {
        basis->log += summary_stamp(&known[i].name, msy_get_be64(known[i].head_bytes));
        basis->log_bytes += msy_get_be64(known[i].bytes);
    }
    meshsync_status status = msy_storage_find(storage->space, &place, error);
    status = status == MESHSYNC_OK ? msy_relay_view_open(view, error) : status;
    if (status == MESHSYNC_OK) {
        const meshsync_bytes parts[] = {{view->revoked, sizeof view->revoked},
                                        msy_buf_bytes(&view->members),
                                        msy_buf_bytes(&view->rights)};
        basis->access = summary_number(parts, 3);
        basis->erasures = view->erasures;
        basis->has_excluded = msy_store_has_excluded(view->log.txn);
        /* Only the log can send a job on to a storage that has moved. */
        status = !storage->may_delete || view->erasing || view->tags.len > 0 ||
                         strcmp(place.url, state->place.url) != 0
                     ? MESHSYNC_E_END
                     : status;
    }
    msy_relay_view_close(view);
    return status;
}

meshsync_status msy_summary_read_keys(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    bool has_changed = false;
    meshsync_status status = msy_keys_read(storage, &has_changed, error);
    const struct msy_known_key *known = (const void *)state->ledger.keys.data;
    msy_buf_reset(&state->exported);
    for (size_t i = 0; i < state->ledger.keys.len / sizeof *known && status == MESHSYNC_OK; i++) {
        struct msy_storage_key key;
        memcpy(key.id, known[i].public_key, sizeof key.id);
        msy_derive_key(key.secret, known[i].record.seed, "meshsync storage secret 1",
                       msy_bytes(storage->space->id, sizeof storage->space->id));
        status = msy_buf_append(&state->exported, &key, sizeof key);
        msy_wipe(&key, sizeof key);
    }
    storage->keys = (const void *)state->exported.data;
    storage->keys_count = (uint32_t)(state->exported.len / sizeof *storage->keys);
    storage->write_key = NULL;
    return status;
}

/* ---- All summaries ---- */

static meshsync_status summary_open_listed(struct msy_packs *packs,
                                           struct msy_summary_objects **objects)
{
    meshsync_status status = msy_summary_open(packs, objects);
    status = status == MESHSYNC_OK ? msy_summary_list(*objects, &(*objects)->roots) : status;
    return status == MESHSYNC_OK ? msy_summary_list(*objects, &(*objects)->pieces) : status;
}

meshsync_status msy_summary_erase(struct msy_packs *packs)
{
    struct msy_summary_objects *objects = NULL;
    meshsync_status status = summary_open_listed(packs, &objects);
    for (int kind = 0; kind < 2 && status == MESHSYNC_OK; kind++) {
        struct msy_pack_table *table = kind == 0 ? &objects->pieces : &objects->roots;
        for (uint32_t i = 1; i < table->end; i++) {
            table->items[i].is_chosen = true;
        }
        status = msy_packs_apply_chosen(packs, table, table->prefix, true);
        status = status == MESHSYNC_OK ? msy_packs_delete_hidden(packs, table) : status;
    }
    msy_summary_close(objects);
    return status;
}

meshsync_status msy_summary_verify(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_summary_objects *objects = NULL;
    struct msy_packs *packs = NULL;
    struct msy_buf plain;
    if (!storage->state->has_summary) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&plain, storage->alloc, (size_t)2 * MSY_SUMMARY_OBJECT_BYTES_MAX);
    meshsync_status status = msy_packs_new(storage, &packs, error);
    status = status == MESHSYNC_OK ? summary_open_listed(packs, &objects) : status;
    for (int kind = 0; kind < 2 && status == MESHSYNC_OK; kind++) {
        const struct msy_pack_table *table = kind == 0 ? &objects->roots : &objects->pieces;
        for (uint32_t i = 1; i < table->end && status == MESHSYNC_OK; i++) {
            if (msy_packs_key(packs, &table->items[i]) != NULL) {
                status = msy_summary_get(
                    objects, table, i, (struct msy_cstore_range){0, table->items[i].bytes}, &plain);
            }
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It was replaced. */
        }
    }
    status = status == MESHSYNC_OK ? msy_summary_hooks.check_log(packs) : status;
    msy_buf_fini(&plain);
    msy_summary_close(objects);
    msy_packs_free(packs);
    return status;
}
