/* SPDX-License-Identifier: Apache-2.0 */
/* Records of contents, with their flags, holds, pins and places in the fetch queue. */
#include "content_store/record.h"

#include "base/dynamic_array.h"
#include "content_store/clusters.h"
#include "content_store/link_rows.h"
#include "content_store/patch_candidates.h"
#include "content_store/pieces.h"

/* One operation updates the rows of all pieces of a content. */
#define RECORD_SPLIT_BYTES_MAX (UINT64_C(16) << 30)
enum { RECORD_REFETCH_PRIORITY = 2 };
enum { RECORD_GIVEN_MS = 60 * 1000 }; /* Longer than requested bytes are in flight. */
/* Reads that are further apart than this show that a cache entry is worth keeping. */
enum { RECORD_REREAD_MS = 60 * 1000 };

void msy_cs_load(struct msy_cstore *store, const struct msy_content_root *root,
                 struct msy_cs_record *record)
{
    struct msy_cs_key key;
    msy_cs_key_content(&key, root, MSY_CS_RECORD);
    (void)msy_cs_get_numbers(store, msy_cs_bytes(&key), &record->is, sizeof record->is);
    if (msy_cs_is_split(&record->is) && (record->is.flags & MSY_CS_ALL_PIECES) != 0) {
        record->is.stored_bytes = root->size;
    }
    record->is.flags &= ~(uint64_t)MSY_CS_ALL_PIECES;
    record->root = *root;
    record->was = record->is;
}

static enum msy_cs_tier record_tier(const struct msy_cs_fields *fields)
{
    const uint64_t transient = MSY_CS_TRANSIENT | MSY_CS_WAS_READ;
    if (!msy_cs_has_bytes(fields) || fields->pins > 0 || fields->position != 0 ||
        msy_cs_is_passing(fields) || (fields->flags & MSY_CS_FIRM) != 0) {
        return MSY_CS_TIERS;
    }
    if ((fields->flags & MSY_CSTORE_KEEP) != 0 && !msy_cs_is_uploaded(fields)) {
        return (fields->flags & MSY_CSTORE_EXPENDABLE) != 0 ? MSY_CS_TIER_REPLACED : MSY_CS_TIERS;
    }
    return (fields->flags & transient) == transient ? MSY_CS_TIER_TRANSIENT : MSY_CS_TIER_CACHE;
}

bool msy_cs_must_stay(const struct msy_cs_fields *fields)
{
    return record_tier(fields) == MSY_CS_TIERS;
}

static bool record_is_only_patch(const struct msy_cs_fields *fields)
{
    return (fields->flags & MSY_CS_IS_PATCH) != 0 && fields->uses == 0;
}

static uint64_t record_unsent_bytes(const struct msy_cs_fields *fields, uint64_t size)
{
    return (fields->flags & MSY_CS_UNSENT) == 0 ? 0
           : fields->copies > 0                 ? size
                                                : fields->stored_bytes;
}

static void record_count_cold(struct msy_cstore_cold *cold, const struct msy_cs_fields *fields,
                              uint64_t size, uint64_t sign)
{
    cold->count += (fields->flags & MSY_CS_COLD) != 0 ? sign : 0;
    cold->bytes += (fields->flags & MSY_CS_COLD) != 0 ? sign * size : 0;
    cold->unsent_count += (fields->flags & MSY_CS_UNSENT) != 0 ? sign : 0;
    cold->unsent_bytes += sign * record_unsent_bytes(fields, size);
    cold->damaged_count += (fields->flags & MSY_CS_HAS_BAD_EXTENTS) != 0 ? sign : 0;
    cold->found_count += (fields->flags & MSY_CS_FOUND) != 0 ? sign : 0;
}

/* Adds a record to the totals, or subtracts it if `sign` is -1 modulo 2^64. */
static void record_count(struct msy_cs_meta *meta, const struct msy_cs_fields *fields,
                         uint64_t size, uint64_t sign)
{
    const bool is_kept = (fields->flags & MSY_CSTORE_KEEP) != 0;
    const uint64_t disk_bytes = msy_cs_is_passing(fields) ? 0 : sign * fields->disk_bytes;
    const bool is_complete = (msy_cs_has_bytes(fields) && fields->stored_bytes == size) ||
                             fields->copies > 0 || (fields->flags & MSY_CS_COLD) != 0;
    if (is_complete && !record_is_only_patch(fields)) {
        meta->complete_count += sign;
        meta->complete_bytes += sign * size;
    }
    if (fields->position != 0) {
        const uint64_t lacking = sign * (size - fields->stored_bytes);
        meta->queued_count += sign;
        meta->queued_bytes += lacking;
        meta->missing_count += is_kept ? sign : 0;
        meta->missing_bytes += is_kept ? lacking : 0;
    }
    if (!is_kept && fields->pins == 0 && (fields->flags & MSY_CS_NEEDED) == 0) {
        meta->cached_bytes += disk_bytes;
        meta->unread_bytes += (fields->flags & MSY_CS_WAS_READ) == 0 ? disk_bytes : 0;
    }
    meta->evictable_bytes += record_tier(fields) != MSY_CS_TIERS ? disk_bytes : 0;
    /* The lists of a cold tier would fill any budget, so they count as a part of the index. */
    meta->used_bytes +=
        disk_bytes + ((fields->flags & MSY_CS_HAS_EXTENTS) == 0 ? sign * fields->list_bytes : 0);
    record_count_cold(&meta->cold, fields, size, sign);
}

bool msy_cs_eviction_key(const struct msy_cs_fields *fields, struct msy_cs_key *key)
{
    const uint8_t tier = (uint8_t)record_tier(fields);
    msy_cs_key_init(key, MSY_CS_EVICTION);
    key->data[key->len++] = (uint8_t)(tier + (msy_cs_is_split(fields) ? MSY_CS_TIER_SPLIT : 0));
    msy_cs_key_add_number(key, fields->recency);
    return tier != MSY_CS_TIERS && (fields->flags & MSY_CS_NEEDED) == 0;
}

/* A live or pinned content keeps a file that programs can map, unless a folder has one. */
bool msy_cs_may_split(const struct msy_cs_fields *fields, uint64_t size)
{
    const uint64_t flags = fields->flags;
    const bool is_stored = fields->file != 0 && fields->stored_bytes == size;
    if (size < MSY_CSTORE_SPLIT_BYTES_MIN || size > RECORD_SPLIT_BYTES_MAX || fields->uses == 0 ||
        fields->pins > 0 ||
        (flags & (MSY_CS_SPLIT | MSY_CS_JOINED | MSY_CS_COLD | MSY_CS_PATCHED)) != 0 ||
        msy_cs_is_passing(fields)) {
        return false;
    }
    if (fields->live_uses == 0) {
        return is_stored || (fields->copies > 0 && (flags & MSY_CS_OLD) != 0);
    }
    return is_stored && (flags & MSY_CSTORE_OWN_COPY) != 0 &&
           (fields->copies + fields->stale_copies > 0 || (flags & MSY_CS_SNAPSHOT) != 0);
}

void msy_cs_propose_split(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_key key;
    msy_cs_put(store, msy_cs_key_rooted(&key, MSY_CS_CANDIDATES, root), msy_bytes(NULL, 0));
}

meshsync_bytes msy_cs_unsent_key(uint64_t order, const struct msy_content_root *root,
                                 struct msy_cs_key *key)
{
    msy_cs_key_numbered(key, MSY_CS_UPLOADS, order);
    msy_cs_key_add_root(key, root);
    return msy_cs_bytes(key);
}

/* Keeps the list of uploads in step. A user's file is uploaded only once it is committed. */
static void record_list_upload(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_fields *is = &record->is;
    const uint64_t state = is->flags & (MSY_CSTORE_KEEP | MSY_CSTORE_EXPENDABLE);
    const bool was_unsent = (record->was.flags & MSY_CS_UNSENT) != 0;
    const bool has_bytes = msy_cs_is_stored(record) || (is->copies > 0 && is->uses > 0) ||
                           ((is->flags & MSY_CS_WINDOW) != 0 && is->stored_bytes > 0);
    const bool is_cold = (is->flags & MSY_CS_COLD) != 0;
    const bool is_unsent =
        state == MSY_CSTORE_KEEP && (is_cold ? !msy_cs_is_uploaded(is) : has_bytes);
    const bool moves = is_unsent != was_unsent || is->recency != record->was.recency;
    struct msy_cs_key key;
    is->flags = is_cold ? is->flags : is->flags & ~(uint64_t)MSY_CS_RENEWED;
    is->flags = is_unsent ? is->flags | MSY_CS_UNSENT : is->flags & ~(uint64_t)MSY_CS_UNSENT;
    if (moves && was_unsent) {
        msy_cs_delete(store, msy_cs_unsent_key(record->was.recency, &record->root, &key));
    }
    if (moves && is_unsent) {
        msy_cs_put(store, msy_cs_unsent_key(is->recency, &record->root, &key), msy_bytes(NULL, 0));
        store->meta.cold.offered_bytes += record_unsent_bytes(is, record->root.size);
    }
}

/* True if the content needs no fetch. A pin promises that it can be read offline. */
static bool record_is_fetched(const struct msy_cs_record *record)
{
    return record->is.pins > 0 ? msy_cs_is_local(record) : msy_cs_is_complete(record);
}

#define RECORD_LOSSES_KEY msy_bytes("l", 1)

static bool record_is_safe(const struct msy_cs_fields *fields, uint64_t size)
{
    return msy_cs_has_bytes(fields) && fields->stored_bytes == size &&
           (fields->flags & MSY_CSTORE_KEEP) != 0;
}

static void record_count_loss(struct msy_cstore *store, const struct msy_cs_record *record)
{
    uint64_t losses = 0;
    if (record_is_safe(&record->was, record->root.size) &&
        !record_is_safe(&record->is, record->root.size) &&
        msy_cs_get_numbers(store, RECORD_LOSSES_KEY, &losses, sizeof losses)) {
        losses += 1;
        msy_cs_put_numbers(store, RECORD_LOSSES_KEY, &losses, sizeof losses);
    }
}

meshsync_status msy_cstore_losses(struct msy_cstore *store, uint64_t *losses)
{
    msy_cs_begin_update(store);
    if (!msy_cs_get_numbers(store, RECORD_LOSSES_KEY, losses, sizeof *losses)) {
        *losses = 1;
        msy_cs_put_numbers(store, RECORD_LOSSES_KEY, losses, sizeof *losses);
    }
    return msy_cs_end(store);
}

static void record_write(struct msy_cstore *store, struct msy_cs_record *record)
{
    const struct msy_cs_fields *is = &record->is;
    struct msy_cs_key key;
    if (record_is_fetched(record)) {
        msy_cs_dequeue(store, record);
    }
    if (store->meta.cold.state != MSY_CSTORE_COLD_OFF) {
        record_list_upload(store, record);
    }
    if (memcmp(is, &record->was, sizeof *is) == 0) {
        return;
    }
    if (store->writes_patches) {
        msy_cs_propose_patch(store, record);
    } else if (msy_cs_may_split(is, record->root.size) &&
               !msy_cs_may_split(&record->was, record->root.size)) {
        msy_cs_propose_split(store, &record->root);
    }
    if ((is->flags & MSY_CS_HAS_PIECES) != 0) {
        msy_cs_pieces_set_firm(store, &record->root, record_tier(is) == MSY_CS_TIERS);
    }
    if (record_tier(is) != record_tier(&record->was) ||
        msy_cs_is_split(is) != msy_cs_is_split(&record->was) ||
        ((is->flags ^ record->was.flags) & MSY_CS_NEEDED) != 0 ||
        is->recency != record->was.recency) {
        uint8_t root[MSY_CS_ROOT_BYTES];
        msy_cs_root_encode(&record->root, root);
        if (msy_cs_eviction_key(&record->was, &key)) {
            msy_cs_delete(store, msy_cs_bytes(&key));
        }
        if (msy_cs_eviction_key(is, &key)) {
            msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(root, sizeof root));
        }
    }
    record_count_loss(store, record);
    record_count(&store->meta, &record->was, record->root.size, UINT64_MAX);
    record_count(&store->meta, is, record->root.size, 1);
    msy_cs_key_content(&key, &record->root, MSY_CS_RECORD);
    msy_cs_count_change(store, msy_cs_bytes(&key));
    if ((is->flags | is->file | is->lists | is->position | is->uses | is->pins | is->copies |
         is->stale_copies) == 0) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    } else {
        struct msy_cs_fields row = *is;
        if (msy_cs_is_split(is) && msy_cs_is_stored(record)) {
            row.flags |= MSY_CS_ALL_PIECES;
            row.stored_bytes = 0;
        }
        msy_cs_put_numbers(store, msy_cs_bytes(&key), &row, sizeof row);
    }
    record->was = *is;
}

void msy_cs_save(struct msy_cstore *store, struct msy_cs_record *record)
{
    const uint64_t links = MSY_CS_PATCHED | MSY_CS_IS_PATCH | MSY_CS_LINKED | MSY_CS_JUDGED;
    if (((record->is.flags | record->was.flags) & links) == 0) {
        record_write(store, record);
        return;
    }
    const struct msy_cs_fields was = record->was;
    msy_cs_links_prepare(record);
    record_write(store, record);
    msy_cs_links_follow(store, record, &was);
}

void msy_cs_refresh(struct msy_cstore *store, struct msy_cs_record *record)
{
    record->is.recency = ++store->meta.counter;
    record->is.touched_ms = msy_cs_now(store);
}

bool msy_cs_is_new(const struct msy_cstore *store, const struct msy_cs_record *record)
{
    return record->is.adds > 0 &&
           msy_cs_now(store) < record->is.added_ms + MSY_CSTORE_ADDED_SAFE_MS;
}

void msy_cs_end_loan(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key copies;
    if ((record->is.flags & MSY_CS_BORROWED) != 0) {
        msy_cs_key_content(&copies, &record->root, MSY_CS_COPY);
        msy_cs_delete_all(store, msy_cs_bytes(&copies));
        record->is.copies = record->is.stale_copies = 0;
        record->is.flags &= ~(uint64_t)MSY_CS_BORROWED;
    }
}

/* ---- Holds and pins ---- */

static int record_order_holds(const void *item, const void *key)
{
    return memcmp(((const struct msy_cs_hold *)item)->root, key, MSY_CS_ROOT_BYTES);
}

static bool record_find_hold(const struct msy_cstore *store, const struct msy_content_root *root,
                             uint32_t *at)
{
    const struct msy_cs_holds *holds = &store->holds[root->id[0] % MSY_CS_HOLD_BUCKETS];
    uint8_t key[MSY_CS_ROOT_BYTES];
    msy_cs_root_encode(root, key);
    return msy_array_find(holds->items, holds->count, sizeof *holds->items, key, record_order_holds,
                          at);
}

bool msy_cs_is_held(const struct msy_cstore *store, const struct msy_content_root *root)
{
    uint32_t at;
    return record_find_hold(store, root, &at);
}

bool msy_cs_hold(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_holds *holds = &store->holds[root->id[0] % MSY_CS_HOLD_BUCKETS];
    uint32_t at;
    if (record_find_hold(store, root, &at)) {
        holds->items[at].count++;
    } else if (msy_array_grow(store->options.alloc, &holds->items, &holds->cap, holds->count + 1,
                              sizeof *holds->items)) {
        msy_array_open_gap(holds->items, holds->count++, at, sizeof *holds->items);
        msy_cs_root_encode(root, holds->items[at].root);
        holds->items[at].count = 1;
    } else {
        return msy_cs_check(store, MESHSYNC_E_NO_MEMORY);
    }
    return true;
}

void msy_cs_release(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_holds *holds = &store->holds[root->id[0] % MSY_CS_HOLD_BUCKETS];
    uint32_t at;
    if (record_find_hold(store, root, &at) && --holds->items[at].count == 0) {
        msy_array_close_gap(holds->items, holds->count--, at, sizeof *holds->items);
    }
}

meshsync_status msy_cstore_hold(struct msy_cstore *store, const struct msy_content_root *root)
{
    msy_cs_begin(store);
    (void)msy_cs_hold(store, root);
    return msy_cs_end(store);
}

void msy_cstore_release(struct msy_cstore *store, const struct msy_content_root *root)
{
    msy_cs_begin(store);
    msy_cs_release(store, root);
    (void)msy_cs_end(store);
}

static meshsync_status record_set_pin(struct msy_cstore *store, const struct msy_content_root *root,
                                      meshsync_bytes owner, bool pins)
{
    struct msy_cs_record record;
    struct msy_cs_key by_content;
    struct msy_cs_key by_owner;
    msy_cs_key_content(&by_content, root, MSY_CS_PIN);
    msy_cs_key_add_hash(&by_content, owner);
    msy_cs_key_init(&by_owner, MSY_CS_OWNERS);
    msy_cs_key_add_hash(&by_owner, owner);
    msy_cs_key_add_root(&by_owner, root);
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    const bool exists = msy_cs_get(store, msy_cs_bytes(&by_owner), NULL);
    if (pins && !exists) {
        msy_cs_put(store, msy_cs_bytes(&by_content), owner);
        msy_cs_put(store, msy_cs_bytes(&by_owner), msy_bytes(NULL, 0));
        record.is.pins++;
        msy_cs_end_loan(store, &record);
    } else if (!pins && exists) {
        msy_cs_delete(store, msy_cs_bytes(&by_content));
        msy_cs_delete(store, msy_cs_bytes(&by_owner));
        record.is.pins--;
    }
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_pin(struct msy_cstore *store, const struct msy_content_root *root,
                               meshsync_bytes owner)
{
    return record_set_pin(store, root, owner, true);
}

meshsync_status msy_cstore_unpin(struct msy_cstore *store, const struct msy_content_root *root,
                                 meshsync_bytes owner)
{
    if (root != NULL) {
        return record_set_pin(store, root, owner, false);
    }
    struct msy_content_root pinned = {0};
    struct msy_cs_key prefix;
    meshsync_status status = MESHSYNC_OK;
    msy_cs_key_init(&prefix, MSY_CS_OWNERS);
    msy_cs_key_add_hash(&prefix, owner);
    while (status == MESHSYNC_OK) {
        struct msy_cs_key after = prefix;
        msy_cs_key_add_root(&after, &pinned);
        struct msy_store_row row = {.key = msy_cs_bytes(&after)};
        msy_cs_begin(store);
        if (!msy_cs_next(store, msy_cs_bytes(&prefix), &row)) {
            return msy_cs_end(store);
        }
        msy_cs_tail_root(store, row.key, &pinned);
        status = msy_cs_end(store);
        status = status == MESHSYNC_OK ? record_set_pin(store, &pinned, owner, false) : status;
    }
    return status;
}

/* ---- State ---- */

static void record_describe(const struct msy_cstore *store, const struct msy_cs_record *record,
                            struct msy_cstore_info *info)
{
    const struct msy_cs_fields *is = &record->is;
    const bool is_shared = msy_cs_is_split(is) || msy_cs_is_patched(is);
    const bool is_needed = (is->flags & MSY_CS_NEEDED) != 0;
    *info = (struct msy_cstore_info){
        .root = record->root,
        .present_bytes = msy_cs_is_complete(record) ? record->root.size : is->stored_bytes,
        .local_bytes = is->copies > 0 ? record->root.size : is->stored_bytes,
        .disk_bytes = is_shared ? record->root.size : is->disk_bytes,
        .added_ms = is->adds > 0 ? is->added_ms : 0,
        .touched_ms = is->touched_ms,
        .flags = (uint32_t)is->flags & MSY_CS_PUBLIC_FLAGS,
        .priority = (uint8_t)is->priority,
        .is_complete = msy_cs_is_complete(record),
        .is_local = msy_cs_is_local(record),
        .is_cold = (is->flags & MSY_CS_COLD) != 0,
        .has_extents = (is->flags & MSY_CS_HAS_EXTENTS) != 0,
        .is_unsent = (is->flags & MSY_CS_UNSENT) != 0,
        .is_found = (is->flags & MSY_CS_FOUND) != 0,
        .is_stored = msy_cs_is_stored(record),
        .is_secured = msy_cs_is_stored(record) ||
                      (msy_cs_is_uploaded(is) && (is->pins == 0 || is->copies == 0)),
        .has_copies = is->copies + is->stale_copies > 0,
        .is_tentative = (is->flags & MSY_CS_TENTATIVE) != 0,
        .has_lost_add = (is->flags & MSY_CS_LOST_ADD) != 0,
        .was_replaced = is->uses > is->live_uses,
        .is_split = is_shared || (is_needed && msy_cs_is_stored(record)),
        .is_needed = is_needed,
        .is_patch = record_is_only_patch(is),
        .is_old =
            (is->flags & MSY_CS_OLD) != 0 && msy_cs_now(store) < is->touched_ms + MSY_CSTORE_OLD_MS,
        .was_given = (is->flags & MSY_CS_GIVEN) != 0 &&
                     msy_cs_now(store) - is->touched_ms<RECORD_GIVEN_MS, .is_used = is->uses> 0,
        .is_live = is->live_uses > 0,
        .is_queued = is->position != 0,
        .is_pinned = is->pins > 0,
        .is_held = msy_cs_is_held(store, &record->root),
        .was_read = (is->flags & MSY_CS_WAS_READ) != 0,
    };
}

meshsync_status msy_cstore_info(struct msy_cstore *store, const struct msy_content_root *root,
                                struct msy_cstore_info *info)
{
    struct msy_cs_record record;
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    record_describe(store, &record, info);
    return msy_cs_end(store);
}

bool msy_cs_record_next(struct msy_cstore *store, size_t id_bytes, struct msy_cs_record *record)
{
    struct msy_cs_key after;
    struct msy_content_root root;
    msy_cs_key_content(&after, &record->root, MSY_CS_LAST);
    struct msy_store_row row = {.key = msy_cs_bytes(&after)};
    if (!msy_cs_next(store, msy_bytes(after.data, 1 + id_bytes), &row) ||
        !msy_cs_check(store, row.key.len == after.len ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT)) {
        return false;
    }
    msy_cs_root_decode(row.key.data + 1, &root);
    msy_cs_load(store, &root, record);
    return msy_cs_ok(store);
}

meshsync_status msy_cstore_next(struct msy_cstore *store, struct msy_cstore_info *info)
{
    struct msy_cs_record record = {.root = info->root};
    msy_cs_begin(store);
    if (msy_cs_check(store, msy_cs_record_next(store, 0, &record) ? MESHSYNC_OK : MESHSYNC_E_END)) {
        record_describe(store, &record, info);
    }
    return msy_cs_end(store);
}

static meshsync_status record_find(struct msy_cstore *store, const uint8_t id[MSY_CONTENT_ID_BYTES],
                                   bool is_local, struct msy_cstore_info *info)
{
    struct msy_cs_record record = {0};
    bool found = false;
    bool confirmed = false;
    memcpy(record.root.id, id, sizeof record.root.id);
    msy_cs_begin(store);
    while (!confirmed && msy_cs_record_next(store, MSY_CONTENT_ID_BYTES, &record)) {
        if (is_local ? msy_cs_is_local(&record) && !record_is_only_patch(&record.is)
                     : record.is.uses > 0) {
            record_describe(store, &record, info);
            found = true;
            confirmed = info->present_bytes > 0 || record.is.lists != 0;
        }
    }
    (void)msy_cs_check(store, found ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_find(struct msy_cstore *store, const uint8_t id[MSY_CONTENT_ID_BYTES],
                                struct msy_cstore_info *info)
{
    return record_find(store, id, false, info);
}

meshsync_status msy_cstore_find_local(struct msy_cstore *store,
                                      const uint8_t id[MSY_CONTENT_ID_BYTES],
                                      struct msy_cstore_info *info)
{
    return record_find(store, id, true, info);
}

meshsync_status msy_cstore_set_flags(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint32_t set, uint32_t clear)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    record.is.flags = (record.is.flags & ~(uint64_t)clear) | set;
    record.is.adds = (record.is.flags & MSY_CSTORE_KEEP) != 0 ? record.is.adds : 0;
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_touch(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    /* Reading what cannot be evicted must not cost writes. */
    if (msy_cs_is_uploaded(&record.is)
            ? record.is.pins == 0 && record.is.copies == 0
            : msy_cs_has_bytes(&record.is) && (record.is.flags & MSY_CSTORE_KEEP) == 0) {
        if ((record.is.flags & MSY_CS_WAS_READ) != 0 &&
            msy_cs_now(store) > record.is.touched_ms + RECORD_REREAD_MS) {
            record.is.flags &= ~(uint64_t)MSY_CS_TRANSIENT;
        }
        record.is.flags |= MSY_CS_WAS_READ;
        msy_cs_refresh(store, &record);
        msy_cs_save(store, &record);
    }
    return msy_cs_end(store);
}

/* ---- The fetch queue ---- */

static void queue_key(struct msy_cs_key *key, uint64_t priority, bool is_large, uint64_t position)
{
    const uint8_t queue[] = {(uint8_t)priority, is_large};
    msy_cs_key_init(key, MSY_CS_QUEUE);
    msy_cs_key_add(key, queue, sizeof queue);
    msy_cs_key_add_number(key, position);
}

static meshsync_bytes queue_key_of(const struct msy_cs_record *record, struct msy_cs_key *key)
{
    queue_key(key, record->is.priority, record->root.size > MSY_CSTORE_PACKED_BYTES_MAX,
              record->is.position);
    return msy_cs_bytes(key);
}

void msy_cs_dequeue(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key key;
    if (record->is.position != 0) {
        msy_cs_delete(store, queue_key_of(record, &key));
        record->is.position = 0;
        record->is.priority = 0;
    }
}

static void queue_add(struct msy_cstore *store, struct msy_cs_record *record, uint8_t priority,
                      const struct msy_content_root *base)
{
    struct msy_cs_key key;
    struct msy_cs_key roots = {0};
    meshsync_bytes old = {0};
    if (record_is_fetched(record)) {
        return;
    }
    const bool is_queued =
        record->is.position != 0 && msy_cs_get(store, queue_key_of(record, &key), &old);
    const bool gains_base = base != NULL && base->size > 0 && old.len <= MSY_CS_ROOT_BYTES;
    if (!is_queued || priority < record->is.priority) {
        msy_cs_dequeue(store, record);
        record->is.position = ++store->meta.counter;
        record->is.priority = priority;
        store->meta.queue_changes++;
    } else if (!gains_base) {
        return;
    }
    if (gains_base) {
        msy_cs_key_add_root(&roots, base);
    }
    msy_cs_key_add_root(&roots, &record->root);
    msy_cs_put(store, queue_key_of(record, &key), old.len > roots.len ? old : msy_cs_bytes(&roots));
}

void msy_cs_requeue(struct msy_cstore *store, struct msy_cs_record *record)
{
    const struct msy_cs_fields *is = &record->is;
    if (is->position == 0 &&
        (is->pins > 0 || (is->live_uses > 0 && (is->flags & MSY_CSTORE_KEEP) != 0))) {
        queue_add(store, record, RECORD_REFETCH_PRIORITY, NULL);
    }
}

meshsync_status msy_cstore_enqueue(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint8_t priority, const struct msy_content_root *base,
                                   uint32_t flags)
{
    struct msy_cs_record record;
    if (priority >= MSY_CSTORE_PRIORITIES || root->size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    msy_cs_end_loan(store, &record);
    record.is.flags |= record_is_fetched(&record) ? flags & ~(uint32_t)MSY_CSTORE_OUTBOUND : flags;
    if ((flags & MSY_CSTORE_KEEP) != 0) {
        record.is.flags &= ~(uint64_t)MSY_CSTORE_EXPENDABLE;
    }
    queue_add(store, &record, priority, base);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_dequeue(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    msy_cs_begin_update(store);
    msy_cs_load(store, root, &record);
    msy_cs_dequeue(store, &record);
    msy_cs_save(store, &record);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_queue_next(struct msy_cstore *store, uint8_t priority, bool is_large,
                                      struct msy_cstore_queued *queued)
{
    struct msy_cs_key after;
    queue_key(&after, priority, is_large, queued->position);
    struct msy_store_row row = {.key = msy_cs_bytes(&after)};
    msy_cs_begin(store);
    if (msy_cs_next(store, msy_bytes(after.data, after.len - 8), &row)) {
        *queued = (struct msy_cstore_queued){
            .priority = priority, .position = msy_get_be64(msy_cs_tail(store, row.key, 8))};
        msy_cs_tail_root(store, row.value, &queued->root);
        if (row.value.len > MSY_CS_ROOT_BYTES) {
            msy_cs_root_decode(row.value.data, &queued->base);
        }
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_END);
    }
    return msy_cs_end(store);
}
