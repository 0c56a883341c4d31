/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes the references of one place, and queues the contents that the rules want. A place's row
 * is written last, so an update that fails or is lost in a crash can simply be repeated. */
#include "files/places.h"

#include "content_store/deleted.h"
#include "files/collect_retention.h"
#include "files/policy.h"
#include "files/references.h"
#include "files/relayed.h"
#include "files/series.h"
#include "secure/crypto.h"

enum { PLACES_HASH_BYTES = 16 };
_Static_assert(2 + PLACES_HASH_BYTES + MESHSYNC_PATH_BYTES_MAX <= MSY_CSTORE_KEY_BYTES_MAX,
               "the longest path fits in a key");

struct places_row {
    meshsync_bytes collection, base;
    struct msy_cursor roots; /* Since release 0.5, the be64 `born_ms` follows them. */
};

struct places_update {
    const struct msy_cstore_place *place;
    struct msy_buf live; /* struct msy_content_root. */
    struct msy_buf old_row, new_row;
    struct msy_content_root base;
    uint64_t born_ms; /* The earliest Unix time at which the place is known to have had a file. */
    uint8_t priority;
};

static meshsync_bytes places_key(const struct msy_cstore_place *place, struct msy_files_key *key)
{
    const size_t len = (size_t)msy_files_min(place->path.len, MESHSYNC_PATH_BYTES_MAX);
    msy_hash(key->bytes, PLACES_HASH_BYTES, &place->collection, 1);
    if (len > 0) {
        memcpy(key->bytes + PLACES_HASH_BYTES, place->path.data, len);
    }
    key->len = PLACES_HASH_BYTES + len;
    return msy_bytes(key->bytes, key->len);
}

static bool places_parse(const struct msy_buf *value, struct places_row *row)
{
    struct msy_cursor *in = &row->roots;
    uint8_t len = 0;
    msy_cursor_init(in, msy_buf_bytes(value));
    return msy_cursor_u8(in, &len) && len > 0 && len <= MESHSYNC_NAME_BYTES_MAX &&
           msy_cursor_bytes(in, len, &row->collection) && msy_cursor_u8(in, &len) &&
           msy_cursor_bytes(in, len, &row->base);
}

static meshsync_status places_collect(struct msy_files_space *own, struct msy_view *view,
                                      const meshsync_entry *entry, struct places_update *update)
{
    struct msy_reference reference;
    struct msy_cstore_info base;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    update->priority = msy_policy_priority(view->schema.priority);
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        if (reference.has_base &&
            msy_cstore_find(own->store, reference.base, &base) == MESHSYNC_OK && base.is_complete) {
            update->base = base.root;
        }
        if (reference.has_mtime && reference.mtime_ns > 0) {
            update->born_ms =
                msy_files_min(update->born_ms, (uint64_t)reference.mtime_ns / 1000000);
        }
        status = msy_buf_append(&update->live, &reference.root, sizeof reference.root);
    }
    return msy_files_ended(status);
}

static uint32_t places_flags(const struct msy_files_space *own, uint64_t size)
{
    return atomic_load(&own->space->expects_folder) && msy_cstore_needs_outbound(size)
               ? MSY_CSTORE_KEEP | MSY_CSTORE_OUTBOUND
               : MSY_CSTORE_KEEP;
}

/* Records the live uses, applies the rules to them, and encodes the new row. */
static meshsync_status places_apply(struct msy_files_space *own, struct places_update *update)
{
    const struct msy_cstore_place *place = update->place;
    const struct msy_content_root *live =
        (const struct msy_content_root *)(void *)update->live.data;
    const size_t count = update->live.len / sizeof *live;
    struct msy_buf *row = &update->new_row;
    uint8_t encoded[MSY_ROOT_BYTES];
    meshsync_status status = msy_cstore_uses_set(own->store, place, live, count,
                                                 update->base.size == 0 ? &update->base : NULL);
    const uint8_t base_len = update->base.size != 0 ? MSY_CONTENT_ID_BYTES : 0;
    (void)msy_buf_begin(row);
    (void)msy_buf_append_u8(row, (uint8_t)place->collection.len);
    (void)msy_buf_append(row, place->collection.data, place->collection.len);
    (void)msy_buf_append_u8(row, base_len);
    (void)msy_buf_append(row, update->base.id, base_len);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        (void)msy_buf_append(row, msy_root_write(&live[i], encoded).data, sizeof encoded);
        status = msy_policy_rule(own, place, live[i].size).want == MESHSYNC_WANT_ALL
                     ? msy_cstore_enqueue(own->store, &live[i], update->priority,
                                          base_len != 0 ? &update->base : NULL,
                                          places_flags(own, live[i].size))
                     : msy_policy_apply_soon(own, &live[i]);
        status = status == MESHSYNC_OK ? msy_relayed_offer(own, &live[i]) : status;
        msy_series_note(own->store, own->alloc, &live[i], place);
    }
    (void)msy_buf_append_be64(row, update->born_ms);
    return status == MESHSYNC_OK ? msy_buf_end(row, 0) : status;
}

static meshsync_status places_store(struct msy_files_space *own, struct places_update *update,
                                    struct msy_store_txn *txn, bool is_deleted)
{
    struct msy_files_key bytes;
    struct msy_content_root root;
    struct places_row old;
    const meshsync_bytes key = places_key(update->place, &bytes);
    meshsync_status status = msy_files_row_get(own, MSY_ROW_PLACE, key);
    if (status == MESHSYNC_E_NOT_FOUND && update->live.len == 0) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_buf_append(&update->old_row, own->row.data, own->row.len);
    }
    const bool had_row = places_parse(&update->old_row, &old);
    if (had_row) { /* A file of unknown age counts as old. */
        const uint8_t *end = update->old_row.data + update->old_row.len;
        const bool has_age = msy_cursor_left(&old.roots) % MSY_ROOT_BYTES == 8;
        update->born_ms = has_age ? msy_files_min(update->born_ms, msy_get_be64(end - 8)) : 0;
    }
    status = status == MESHSYNC_OK ? places_apply(own, update) : status;
    if (status != MESHSYNC_OK ||
        msy_bytes_equal(msy_buf_bytes(&update->old_row), msy_buf_bytes(&update->new_row))) {
        return status;
    }
    msy_transfer_gained(own->files->transfer, own->space->number);
    bool is_retained = false;
    if (is_deleted) {
        status = msy_retention_is_folder(own, txn, update->place->collection, &is_retained);
    }
    while (status == MESHSYNC_OK && had_row && msy_root_read(&old.roots, &root)) {
        status = is_retained ? msy_cstore_deletion_add(own->store, &root, update->born_ms) : status;
        /* A tag may still want it. */
        status = status == MESHSYNC_OK ? msy_policy_apply_soon(own, &root) : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return update->live.len == 0
               ? msy_files_row_delete(own, MSY_ROW_PLACE, key)
               : msy_files_row_put(own, MSY_ROW_PLACE, key, msy_buf_bytes(&update->new_row));
}

meshsync_status msy_places_set(struct msy_files_space *own, struct msy_view *view,
                               const struct msy_cstore_place *place, const meshsync_entry *entry)
{
    struct places_update update = {.place = place, .born_ms = msy_retention_now(own)};
    msy_buf_init(&update.live, own->alloc, own->row.max);
    msy_buf_init(&update.old_row, own->alloc, own->row.max);
    msy_buf_init(&update.new_row, own->alloc, own->row.max);
    meshsync_status status =
        entry != NULL ? places_collect(own, view, entry, &update) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? places_store(own, &update, view->txn, entry == NULL) : status;
    msy_buf_fini(&update.live);
    msy_buf_fini(&update.old_row);
    msy_buf_fini(&update.new_row);
    return status;
}

meshsync_status msy_places_read(struct msy_files_space *own, struct msy_view *view,
                                const struct msy_cstore_place *place)
{
    meshsync_entry entry;
    const meshsync_status status = msy_view_get(view, place->collection, place->path, &entry, NULL);
    /* A peer can write a path that the collection's type does not allow. Nobody can read it. */
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ||
        status == MESHSYNC_E_INVALID || status == MESHSYNC_E_UNSUPPORTED) {
        return msy_places_set(own, view, place, NULL);
    }
    return status == MESHSYNC_OK ? msy_places_set(own, view, place, &entry) : status;
}

/* Reads the place whose row is in own->row. */
static meshsync_status places_reread(struct msy_files_space *own, struct msy_view *view,
                                     const struct msy_files_key *key)
{
    uint8_t name[MESHSYNC_NAME_BYTES_MAX];
    struct places_row row;
    if (key->len <= PLACES_HASH_BYTES || !places_parse(&own->row, &row)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(name, row.collection.data, row.collection.len);
    const struct msy_cstore_place place = {
        {name, row.collection.len}, {key->bytes + PLACES_HASH_BYTES, key->len - PLACES_HASH_BYTES}};
    return msy_places_read(own, view, &place);
}

meshsync_status msy_places_recheck(struct msy_files_space *own, struct msy_view *view,
                                   const struct msy_cstore_place *place, bool with_descendants)
{
    struct msy_files_key prefix;
    meshsync_status status = msy_files_row_get(own, MSY_ROW_PLACE, places_key(place, &prefix));
    status = status == MESHSYNC_OK ? msy_places_read(own, view, place) : status;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    struct msy_files_key key = prefix;
    while (with_descendants && status == MESHSYNC_OK &&
           (status = msy_files_row_next(own, MSY_ROW_PLACE, &key)) == MESHSYNC_OK &&
           key.len > prefix.len && memcmp(key.bytes, prefix.bytes, prefix.len) == 0) {
        status = places_reread(own, view, &key);
    }
    return msy_files_ended(status);
}

meshsync_status msy_places_recheck_next(struct msy_files_space *own, struct msy_view *view,
                                        struct msy_files_key *position)
{
    struct msy_files_key key = *position;
    meshsync_status status = msy_files_row_next(own, MSY_ROW_PLACE, &key);
    status = status == MESHSYNC_OK ? places_reread(own, view, &key) : status;
    if (status == MESHSYNC_OK) {
        *position = key;
    }
    return status;
}

void msy_places_hint(struct msy_files_space *own, struct msy_transfer_fetch *fetch)
{
    struct msy_files_key key;
    struct places_row row;
    fetch->has_sender = own->has_sender;
    memcpy(fetch->sender, own->sender, sizeof fetch->sender);
    if (fetch->has_base || fetch->root.levels == 0) {
        return;
    }
    struct msy_cstore_use use = {.replaced_ms = 0};
    if (msy_cstore_use_next(own->store, &fetch->root, &use) != MESHSYNC_OK ||
        msy_files_row_get(own, MSY_ROW_PLACE, places_key(&use.place, &key)) != MESHSYNC_OK ||
        !places_parse(&own->row, &row)) {
        return;
    }
    /* The best base for an earlier version is the live one, which follows in the row. */
    if (row.base.len == 0 && use.replaced_ms != 0) {
        (void)msy_cursor_bytes(&row.roots, sizeof fetch->base, &row.base);
    }
    if (row.base.len == sizeof fetch->base) {
        memcpy(fetch->base, row.base.data, sizeof fetch->base);
        fetch->has_base = true;
    }
}
