/* SPDX-License-Identifier: Apache-2.0 */
/* Records where the space references each content, by content and by place. */
#include "content_store/uses.h"

#include "content_store/record.h"
#include "secure/crypto.h"

enum {
    USES_PATH_PREFIX_BYTES = 24, /* Starts a place's key, so that neighbours share pages. */
    USES_HEAD_BYTES = 9,         /* Of a row by content: the time, and the name's length. */
    USES_BASES_MAX = 16          /* How many replaced contents are tried as a base. */
};

struct uses_place {
    const struct msy_cstore_place *place;
    struct msy_cs_key prefix; /* Of its rows. Ends with its hash. */
};

static void uses_locate(const struct msy_cstore_place *place, struct uses_place *at)
{
    const uint8_t name_len = (uint8_t)place->collection.len;
    const meshsync_bytes parts[] = {{&name_len, 1}, place->collection, place->path};
    *at = (struct uses_place){.place = place};
    msy_cs_key_init(&at->prefix, MSY_CS_PLACES);
    msy_cs_key_add(&at->prefix, place->path.data,
                   msy_cs_min(place->path.len, USES_PATH_PREFIX_BYTES));
    msy_hash(at->prefix.data + 1 + USES_PATH_PREFIX_BYTES, MSY_CS_HASH_BYTES, parts, 3);
    at->prefix.len = 1 + USES_PATH_PREFIX_BYTES + MSY_CS_HASH_BYTES;
}

static void uses_begin(struct msy_cstore *store, const struct msy_cstore_place *place,
                       struct uses_place *at)
{
    uses_locate(place, at);
    msy_cs_begin_update(store);
    if (place->collection.len > MESHSYNC_NAME_BYTES_MAX ||
        place->path.len > MESHSYNC_PATH_BYTES_MAX) {
        (void)msy_cs_check(store, MESHSYNC_E_INVALID);
    }
}

/* The rows of a place start with the live uses. The replaced ones follow, newest first. */
static meshsync_bytes uses_place_key(const struct uses_place *at, uint64_t replaced_ms,
                                     const struct msy_content_root *root, struct msy_cs_key *key)
{
    *key = at->prefix;
    msy_cs_key_add_number(key, 0 - replaced_ms);
    if (root != NULL) {
        msy_cs_key_add_root(key, root);
    }
    return msy_cs_bytes(key);
}

static void uses_put(struct msy_cstore *store, const struct uses_place *at, meshsync_bytes key,
                     uint64_t replaced_ms, struct msy_cs_record *record)
{
    const meshsync_bytes name = at->place->collection;
    const meshsync_bytes path = at->place->path;
    struct msy_cs_key by_place;
    uint8_t *value = msy_cs_reserve(store, key, USES_HEAD_BYTES + name.len + path.len);
    if (value != NULL) {
        msy_put_be64(value, replaced_ms);
        value[USES_HEAD_BYTES - 1] = (uint8_t)name.len;
        memcpy(value + USES_HEAD_BYTES, name.data, name.len);
        memcpy(value + USES_HEAD_BYTES + name.len, path.data, path.len);
    }
    msy_cs_put(store, uses_place_key(at, replaced_ms, &record->root, &by_place),
               msy_bytes(NULL, 0));
    record->is.uses++;
    record->is.live_uses += replaced_ms == 0;
    record->is.flags &=
        ~(uint64_t)(MSY_CSTORE_EXPENDABLE | MSY_CS_ERASED | MSY_CS_LOST_ADD | MSY_CS_FOUND);
}

/* Editing a user's file replaces the content in that folder's collection, but must not take it from
 * another. A content that several collections use therefore needs a copy in the store. */
static void uses_note_sharing(struct msy_cstore *store, meshsync_bytes name,
                              struct msy_cs_record *record)
{
    struct msy_cs_key prefix;
    struct msy_store_row row = {0};
    msy_cs_key_content(&prefix, &record->root, MSY_CS_USE);
    if (record->is.uses > 0 && msy_cs_next(store, msy_cs_bytes(&prefix), &row) &&
        (row.value.len < USES_HEAD_BYTES + name.len ||
         row.value.data[USES_HEAD_BYTES - 1] != name.len ||
         memcmp(row.value.data + USES_HEAD_BYTES, name.data, name.len) != 0)) {
        record->is.flags |= MSY_CSTORE_OWN_COPY;
    }
}

enum uses_change { USES_LIVE, USES_REPLACE, USES_NOTE, USES_DROP };

static void uses_change(struct msy_cstore *store, const struct uses_place *at,
                        const struct msy_content_root *root, enum uses_change change)
{
    struct msy_cs_key key;
    struct msy_cs_key by_place;
    struct msy_cs_record record;
    meshsync_bytes old;
    msy_cs_key_content(&key, root, MSY_CS_USE);
    msy_cs_key_add(&key, at->prefix.data + 1 + USES_PATH_PREFIX_BYTES, MSY_CS_HASH_BYTES);
    const bool exists = msy_cs_get(store, msy_cs_bytes(&key), &old) && old.len >= USES_HEAD_BYTES;
    const uint64_t old_ms = exists ? msy_get_be64(old.data) : 0;
    if (root->size <= MSY_CONTENT_INLINE_BYTES_MAX ||
        (exists && old_ms == 0 && (change == USES_NOTE || change == USES_LIVE))) {
        return;
    }
    msy_cs_load(store, root, &record);
    /* A known use is renewed only if the content was added and committed again, or if the use came
     * from the cold tier's catalog. */
    if (exists && change == USES_NOTE && (record.is.flags & MSY_CS_FOUND) == 0 &&
        (record.is.adds == 0 || record.is.added_ms < old_ms)) {
        return;
    }
    if (exists) {
        msy_cs_delete(store, uses_place_key(at, old_ms, root, &by_place));
        record.is.uses--;
        record.is.live_uses -= old_ms == 0;
    }
    if (change == USES_DROP) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    } else {
        uses_note_sharing(store, at->place->collection, &record);
        uses_put(store, at, msy_cs_bytes(&key), change == USES_LIVE ? 0 : msy_cs_now(store),
                 &record);
    }
    if ((change == USES_LIVE || change == USES_NOTE) && record.is.adds > 0) {
        record.is.adds--;
    }
    if (record.was.live_uses > 0 && record.is.live_uses == 0 && record.is.pins == 0 &&
        !msy_cs_is_held(store, root)) {
        msy_cs_dequeue(store, &record);
    }
    msy_cs_save(store, &record);
}

static void uses_find_base(struct msy_cstore *store, const struct uses_place *at,
                           struct msy_content_root *base)
{
    struct msy_cs_key after;
    struct msy_store_row row = {.key = uses_place_key(at, UINT64_MAX, NULL, &after)};
    memset(base, 0, sizeof *base);
    for (int i = 0; i < USES_BASES_MAX && msy_cs_next(store, msy_cs_bytes(&at->prefix), &row);
         i++) {
        struct msy_content_root root;
        struct msy_cs_record record;
        msy_cs_tail_root(store, row.key, &root);
        msy_cs_load(store, &root, &record);
        if (msy_cs_is_complete(&record)) {
            *base = root;
            return;
        }
    }
}

/* The writer may free its copy once this node confirms the content. */
static void uses_renew(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cs_record record;
    if (store->meta.cold.count > 0) {
        msy_cs_load(store, root, &record);
        msy_cs_renew(&record);
        msy_cs_save(store, &record);
    }
}

meshsync_status msy_cstore_uses_set(struct msy_cstore *store, const struct msy_cstore_place *place,
                                    const struct msy_content_root *live, size_t count,
                                    struct msy_content_root *previous)
{
    struct uses_place at;
    struct msy_cs_key key;
    uses_begin(store, place, &at);
    const meshsync_bytes prefix = uses_place_key(&at, 0, NULL, &key);
    for (struct msy_store_row row = {0}; msy_cs_next(store, prefix, &row);) {
        struct msy_content_root root;
        bool stays = false;
        msy_cs_tail_root(store, row.key, &root);
        for (size_t i = 0; i < count && !stays; i++) {
            stays = msy_cs_root_equal(&live[i], &root);
        }
        if (!stays) {
            uses_change(store, &at, &root, USES_REPLACE);
        }
    }
    for (size_t i = 0; i < count; i++) {
        uses_renew(store, &live[i]);
        uses_change(store, &at, &live[i], USES_LIVE);
    }
    if (previous != NULL) {
        uses_find_base(store, &at, previous);
    }
    return msy_cs_end(store);
}

void msy_cs_use_note(struct msy_cstore *store, const struct msy_cstore_place *place,
                     const struct msy_content_root *root)
{
    struct uses_place at;
    uses_locate(place, &at);
    uses_change(store, &at, root, USES_NOTE);
}

meshsync_status msy_cstore_use_add(struct msy_cstore *store, const struct msy_cstore_place *place,
                                   const struct msy_content_root *root)
{
    struct uses_place at;
    uses_begin(store, place, &at);
    uses_change(store, &at, root, USES_NOTE);
    return msy_cs_end(store);
}

meshsync_status msy_cstore_use_drop(struct msy_cstore *store, const struct msy_cstore_place *place,
                                    const struct msy_content_root *root)
{
    struct uses_place at;
    uses_begin(store, place, &at);
    uses_change(store, &at, root, USES_DROP);
    return msy_cs_end(store);
}

static meshsync_status uses_decode(const struct msy_store_row *row, struct msy_cstore_use *use)
{
    const size_t len = row->value.len - USES_HEAD_BYTES;
    if (len > sizeof use->bytes || row->value.data[USES_HEAD_BYTES - 1] > len) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const size_t name_len = row->value.data[USES_HEAD_BYTES - 1];
    msy_cs_root_decode(row->key.data + 1, &use->root);
    memcpy(use->place_hash, row->key.data + row->key.len - MSY_CS_HASH_BYTES, MSY_CS_HASH_BYTES);
    memcpy(use->bytes, row->value.data + USES_HEAD_BYTES, len);
    use->replaced_ms = msy_get_be64(row->value.data);
    use->place.collection = msy_bytes(use->bytes, name_len);
    use->place.path = msy_bytes(use->bytes + name_len, len - name_len);
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_use_next(struct msy_cstore *store, const struct msy_content_root *root,
                                    struct msy_cstore_use *use)
{
    struct msy_cs_key after;
    msy_cs_key_content(&after, root != NULL ? root : &use->root, MSY_CS_USE);
    const meshsync_bytes prefix = msy_bytes(after.data, root != NULL ? after.len : 1);
    msy_cs_key_add(&after, use->place_hash, sizeof use->place_hash);
    struct msy_store_row row = {.key = msy_cs_bytes(&after)};
    meshsync_status status = MESHSYNC_E_END;
    msy_cs_begin(store);
    while (status == MESHSYNC_E_END && msy_cs_next(store, prefix, &row)) {
        if (row.key.len == after.len && row.key.data[1 + MSY_CS_ROOT_BYTES] == MSY_CS_USE) {
            status = uses_decode(&row, use);
        }
    }
    (void)msy_cs_check(store, status);
    return msy_cs_end(store);
}

/* Gets the use of a content after `row`, and its place. */
static bool uses_next_place(struct msy_cstore *store, const struct msy_content_root *root,
                            struct msy_store_row *row, struct msy_cstore_use *use,
                            struct uses_place *at)
{
    struct msy_cs_key prefix;
    msy_cs_key_content(&prefix, root, MSY_CS_USE);
    if (!msy_cs_next(store, msy_cs_bytes(&prefix), row) ||
        !msy_cs_check(store, uses_decode(row, use))) {
        return false;
    }
    uses_locate(&use->place, at);
    return true;
}

size_t msy_cs_relatives(struct msy_cstore *store, const struct msy_content_root *root,
                        struct msy_content_root relatives[MSY_CS_RELATIVES_MAX])
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    struct msy_store_row row = {0};
    struct uses_place at;
    struct msy_cs_key key;
    size_t count = 0;
    if (!uses_next_place(store, root, &row, &use, &at)) {
        return 0;
    }
    const meshsync_bytes own = uses_place_key(&at, use.replaced_ms, root, &key);
    row.key = msy_cs_bytes(&at.prefix);
    while (count < MSY_CS_RELATIVES_MAX && msy_cs_next(store, msy_cs_bytes(&at.prefix), &row)) {
        msy_cs_tail_root(store, row.key, &relatives[count]);
        count += !msy_cs_root_equal(&relatives[count], root);
        if (count == MSY_CS_RELATIVES_MAX / 2 && msy_bytes_compare(row.key, own) < 0) {
            row.key = own;
        }
    }
    return count;
}

bool msy_cs_first_use(struct msy_cstore *store, const struct msy_content_root *root,
                      struct msy_cstore_use *use)
{
    struct msy_store_row row = {0};
    struct uses_place at;
    return uses_next_place(store, root, &row, use, &at);
}

bool msy_cs_previous_version(struct msy_cstore *store, const struct msy_content_root *root,
                             bool (*accepts)(const struct msy_cs_record *record),
                             struct msy_content_root *previous)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    struct msy_store_row place = {0};
    struct uses_place at;
    for (int i = 0; i < USES_BASES_MAX && uses_next_place(store, root, &place, &use, &at); i++) {
        struct msy_cs_key key;
        /* The versions that were replaced at the same time count too, but not the live ones. */
        struct msy_store_row row = {
            .key = uses_place_key(&at, use.replaced_ms != 0 ? use.replaced_ms : UINT64_MAX, NULL,
                                  &key)};
        for (int j = 0; j < USES_BASES_MAX && msy_cs_next(store, msy_cs_bytes(&at.prefix), &row);
             j++) {
            struct msy_cs_record record;
            msy_cs_tail_root(store, row.key, previous);
            msy_cs_load(store, previous, &record);
            if (!msy_cs_root_equal(previous, root) && accepts(&record)) {
                return true;
            }
        }
    }
    return false;
}

bool msy_cs_is_last_version(struct msy_cstore *store, const struct msy_content_root *root)
{
    struct msy_cstore_use use = {.replaced_ms = 0};
    struct msy_store_row row = {0};
    struct uses_place at;
    for (int i = 0; i < USES_BASES_MAX && uses_next_place(store, root, &row, &use, &at); i++) {
        struct msy_store_row live = {0};
        struct msy_content_root last = {.size = 0};
        struct msy_cs_key key;
        if (!msy_cs_next(store, uses_place_key(&at, 0, NULL, &key), &live)) {
            uses_find_base(store, &at, &last);
        }
        if (msy_cs_root_equal(&last, root)) {
            return true;
        }
    }
    return false;
}
