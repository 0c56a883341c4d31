/* SPDX-License-Identifier: Apache-2.0 */
/* Loads changes from the log into a cache that is indexed by path, and reads their ops. */
#include "leaf/path_history.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "wire/msgpack_check.h"

/* The cache takes 32 bytes per op and is emptied when it reaches this size. */
enum { PATHLOG_BYTES_MAX = 64 << 20, PATHLOG_SLOTS = 4096 };
/* One step must be able to free a cache that many steps have filled. A change in such a cache
 * counts as at least this size, which limits their number. */
enum { PATHLOG_SWAPPED_BYTES_MIN = 8192 };

/* Smaller changes are decrypted whole. The last slot owns the excerpts and is never searched. */
enum { PATHLOG_EXCERPT_BYTES_MIN = 16 << 10, PATHLOG_EXCERPT_SLOT = PATHLOG_SLOTS - 1 };
/* Each op can cost a page, so with more at one path the whole change is no slower. */
enum { PATHLOG_EXCERPT_OPS_MAX = 32 };

/* Finds an op without the bytes of its change. These end a cache entry, in the order of `hash`.
 * One more follows them, with the number of bytes before the first op. */
struct pathlog_locator {
    uint32_t hash, position, len;
    bool is_counter;
};

struct msy_pathlog_sorted {
    struct msy_pathlog_op op;
    meshsync_bytes path;
};

void msy_pathlog_init(struct msy_pathlog *back, struct msy_alloc *alloc, struct msy_store_txn *txn,
                      uint32_t space)
{
    memset(back, 0, sizeof *back);
    back->alloc = alloc;
    back->txn = txn;
    back->space = space;
    msy_buf_init(&back->hashes, alloc, PATHLOG_BYTES_MAX);
    msy_buf_init(&back->places, alloc, (size_t)MSY_CHANGE_OPS_MAX * sizeof(struct msy_op_place));
}

void msy_pathlog_reset(struct msy_pathlog *back)
{
    for (uint32_t i = 0; i < PATHLOG_SLOTS && back->bytes_kept > 0; i++) {
        while (back->slots[i] != NULL) {
            struct msy_pathlog_change *change = back->slots[i];
            back->slots[i] = change->next;
            msy_free(back->alloc, change, change->size);
        }
    }
    back->bytes_kept = 0;
    back->generation += 1;
}

void msy_pathlog_filter(struct msy_pathlog *back, msy_change_wants_fn wants, const void *user)
{
    msy_pathlog_reset(back);
    back->wants = wants;
    back->wants_user = user;
    back->load_excerpt = NULL;
}

void msy_pathlog_expire(struct msy_pathlog *back)
{
    back->round += 1;
    back->generation += 1;
}

void msy_pathlog_swap(struct msy_pathlog *a, struct msy_pathlog *b)
{
    const struct msy_pathlog was = *a;
    a->slots = b->slots;
    a->bytes_kept = b->bytes_kept;
    b->slots = was.slots;
    b->bytes_kept = was.bytes_kept;
    a->round = b->round = 1 + (was.round > b->round ? was.round : b->round);
    a->swapped = b->swapped = true;
    a->generation += 1;
    b->generation += 1;
}

void msy_pathlog_fini(struct msy_pathlog *back)
{
    msy_pathlog_reset(back);
    if (back->parsed != NULL) {
        msy_change_fini(back->parsed);
        msy_free(back->alloc, back->parsed, sizeof *back->parsed);
        back->parsed = NULL;
    }
    msy_free(back->alloc, back->slots, PATHLOG_SLOTS * sizeof *back->slots);
    back->slots = NULL;
    msy_free(back->alloc, back->sorted, back->sorted_cap * sizeof *back->sorted);
    back->sorted = NULL;
    back->sorted_cap = 0;
    msy_buf_fini(&back->hashes);
    msy_buf_fini(&back->places);
}

/* ---- Loading ---- */

static uint64_t pathlog_prefix(meshsync_bytes path)
{
    uint8_t bytes[8] = {0};
    if (path.len >= sizeof bytes) {
        return msy_get_be64(path.data);
    }
    memcpy(bytes, path.data, path.len);
    return msy_get_be64(bytes);
}

static int pathlog_order(const void *a, const void *b)
{
    const struct msy_pathlog_sorted *left = (const struct msy_pathlog_sorted *)a;
    const struct msy_pathlog_sorted *right = (const struct msy_pathlog_sorted *)b;
    if (left->op.collection != right->op.collection) {
        return left->op.collection < right->op.collection ? -1 : 1;
    }
    if (left->op.first != right->op.first) {
        return left->op.first < right->op.first ? -1 : 1;
    }
    int order = msy_bytes_compare(left->path, right->path);
    return order != 0 ? order : (left->op.index < right->op.index ? -1 : 1);
}

/* Sorts the ops of the parsed change into back->sorted. Skips ops that compaction has dropped, and
 * reduces back->parsed->ops_count to match. */
static meshsync_status pathlog_sort(struct msy_pathlog *back, uint64_t lsn, meshsync_bytes trailer)
{
    struct msy_cursor cursor;
    const uint32_t count = back->parsed->ops_count;
    const struct msy_op_place *places =
        (const struct msy_op_place *)(const void *)back->places.data;
    uint64_t before = 0;
    uint32_t next = 0;
    uint32_t kept = 0;
    bool sorted = true;
    if (!msy_array_grow(back->alloc, &back->sorted, &back->sorted_cap, count,
                        sizeof *back->sorted)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_cursor_init(&cursor, trailer);
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_op *op = &back->parsed->ops[i];
        const uint32_t index = back->places.len > 0 ? places[i].index : i;
        for (; next <= index; next++) {
            if (!msy_cursor_varint(&cursor, &before)) {
                return MESHSYNC_E_STORE_CORRUPT;
            }
        }
        if (op->form == MSY_OP_DROPPED) {
            continue;
        }
        back->sorted[kept] =
            (struct msy_pathlog_sorted){.op = {.first = pathlog_prefix(op->path),
                                               .before = before < lsn ? before : 0,
                                               .collection = op->collection,
                                               .index = index,
                                               .at = op->at,
                                               .redacted = op->form == MSY_OP_REDACTED},
                                        .path = op->path};
        sorted = sorted &&
                 (kept == 0 || pathlog_order(&back->sorted[kept - 1], &back->sorted[kept]) < 0);
        kept += 1;
    }
    back->parsed->ops_count = kept;
    if (!sorted) {
        qsort(back->sorted, kept, sizeof *back->sorted, pathlog_order);
    }
    return MESHSYNC_OK;
}

static bool pathlog_has_locators(const struct msy_pathlog *back, meshsync_bytes bytes)
{
    return bytes.len >= PATHLOG_EXCERPT_BYTES_MIN && back->copy == NULL &&
           msy_store_decrypts(back->txn);
}

static struct pathlog_locator *pathlog_locators(const struct msy_pathlog_change *change)
{
    return (struct pathlog_locator *)(void *)(change->collections + change->collections_count);
}

static uint32_t pathlog_hash(meshsync_bytes collection, meshsync_bytes path)
{
    return msy_crc32c(msy_crc32c(0, collection.data, collection.len), path.data, path.len);
}

static int pathlog_locator_order(const void *a, const void *b)
{
    const struct pathlog_locator *left = (const struct pathlog_locator *)a;
    const struct pathlog_locator *right = (const struct pathlog_locator *)b;
    if (left->hash != right->hash) {
        return left->hash < right->hash ? -1 : 1;
    }
    return (left->position > right->position) - (left->position < right->position);
}

static void pathlog_fill_locators(const struct msy_pathlog_change *change)
{
    struct pathlog_locator *locators = pathlog_locators(change);
    struct pathlog_locator *start = &locators[change->ops_count];
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_pathlog_op *op = &change->ops[i];
        const meshsync_bytes rest = {change->bytes.data + op->at, change->bytes.len - op->at};
        struct msy_pathlog_decoded decoded;
        struct msy_cursor cursor;
        meshsync_bytes raw;
        msy_pathlog_read(change, op, &decoded);
        msy_cursor_init(&cursor, rest);
        locators[i] = (struct pathlog_locator){
            pathlog_hash(change->collections[op->collection], decoded.path), i,
            (uint32_t)(msy_mp_raw(&cursor, &raw) ? raw.len : rest.len),
            decoded.kind == MSY_OP_ADD || decoded.kind == MSY_OP_RESET};
        start->len = i == 0 || op->at < start->len ? op->at : start->len;
    }
    qsort(locators, change->ops_count, sizeof *locators, pathlog_locator_order);
}

/* Allocates the cache entry and its arrays as one block, because many changes have a single op. */
static struct msy_pathlog_change *pathlog_cache_entry(struct msy_pathlog *back)
{
    const struct msy_change *parsed = back->parsed;
    const size_t ops_bytes = parsed->ops_count * sizeof(struct msy_pathlog_op);
    const size_t refs_bytes = parsed->refs_count * sizeof(struct msy_ref);
    const size_t names_bytes = parsed->collections_count * sizeof(meshsync_bytes);
    const bool locates = pathlog_has_locators(back, parsed->bytes);
    const size_t size = sizeof(struct msy_pathlog_change) + ops_bytes + refs_bytes + names_bytes +
                        (locates ? (parsed->ops_count + 1) * sizeof(struct pathlog_locator) : 0);
    struct msy_pathlog_change *change = (struct msy_pathlog_change *)msy_new(back->alloc, size);
    if (change == NULL) {
        return NULL;
    }
    uint8_t *at = (uint8_t *)(change + 1); /* All the arrays have pointer alignment. */
    struct msy_pathlog_op *ops = (struct msy_pathlog_op *)(void *)at;
    for (uint32_t i = 0; i < parsed->ops_count; i++) {
        ops[i] = back->sorted[i].op;
    }
    change->size = size;
    change->ops = ops;
    change->ops_count = parsed->ops_count;
    change->refs = (const struct msy_ref *)(void *)(at + ops_bytes);
    if (refs_bytes > 0) {
        memcpy(at + ops_bytes, parsed->refs, refs_bytes);
    }
    change->collections = (meshsync_bytes *)(void *)(at + ops_bytes + refs_bytes);
    change->collections_count = parsed->collections_count;
    if (names_bytes > 0) {
        memcpy(at + ops_bytes + refs_bytes, parsed->collections, names_bytes);
    }
    change->actor = parsed->header.actor;
    change->seq = parsed->header.seq;
    change->bytes = parsed->bytes;
    if (locates) {
        pathlog_fill_locators(change);
    }
    return change;
}

static meshsync_status pathlog_parse(struct msy_pathlog *back, const struct msy_record *record)
{
    meshsync_bytes bytes = record->change;
    if (back->parsed == NULL) {
        back->parsed = (struct msy_change *)msy_new(back->alloc, sizeof *back->parsed);
        if (back->parsed == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_change_init(back->parsed, back->alloc);
    }
    if (back->copy != NULL) {
        msy_buf_reset(back->copy);
        meshsync_status status = msy_buf_append(back->copy, bytes.data, bytes.len);
        if (status != MESHSYNC_OK) {
            return status;
        }
        bytes = msy_buf_bytes(back->copy);
    }
    msy_buf_reset(&back->places);
    if (back->wants != NULL && msy_record_has_checksum(record)) {
        meshsync_status picked =
            msy_change_pick(back->parsed, bytes, back->wants, back->wants_user, &back->places);
        return picked == MESHSYNC_OK
                   ? msy_change_parse_some(
                         back->parsed, bytes,
                         (const struct msy_op_place *)(const void *)back->places.data,
                         (uint32_t)(back->places.len / sizeof(struct msy_op_place)))
                   : picked;
    }
    meshsync_status status = msy_change_parse(back->parsed, bytes, NULL);
    return status == MESHSYNC_OK && !msy_record_has_checksum(record)
               ? msy_change_check(&msy_hasher_default, back->parsed, record->hash, &back->hashes)
               : status;
}

static uint32_t pathlog_checksum(const struct msy_record *record)
{
    return msy_get_be32(record->all.data + record->all.len - MSY_RECORD_CRC_BYTES);
}

static bool pathlog_is_current(const struct msy_pathlog *back,
                               const struct msy_pathlog_change *change)
{
    return change->round == back->round && (back->copy != NULL || change->discarded ||
                                            change->releases == msy_store_releases(back->txn));
}

/* Points a change that is not current at its record. Returns E_NOT_FOUND if it must be loaded
 * again. */
static meshsync_status pathlog_renew(struct msy_pathlog *back, struct msy_pathlog_change *change)
{
    struct msy_record record;
    meshsync_status status = change->discarded
                                 ? MESHSYNC_E_NOT_FOUND
                                 : msy_history_record_raw(back->txn, change->lsn, &record);
    if (status == MESHSYNC_OK) {
        const bool same = !msy_record_is_stub(&record) && record.change.len == change->bytes.len &&
                          pathlog_checksum(&record) == change->checksum;
        status =
            same ? msy_history_authorized(back->txn, back->space, change->lsn, &change->authorized)
                 : MESHSYNC_E_NOT_FOUND;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < change->collections_count; i++) {
        meshsync_bytes *name = &change->collections[i];
        name->data = record.change.data +
                     (name->len > 0 ? (uintptr_t)name->data - (uintptr_t)change->bytes.data : 0);
    }
    change->bytes = record.change;
    change->releases = msy_store_releases(back->txn);
    change->round = back->round;
    return MESHSYNC_OK;
}

static meshsync_status pathlog_load(struct msy_pathlog *back, uint64_t lsn,
                                    struct msy_pathlog_change **out)
{
    struct msy_record record;
    bool authorized = true;
    meshsync_status status = msy_history_follow(back->txn, back->space, lsn, &record);
    if (status == MESHSYNC_E_FORGOTTEN) {
        *out = (struct msy_pathlog_change *)msy_new(back->alloc, sizeof **out);
        if (*out == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        **out = (struct msy_pathlog_change){
            .size = sizeof **out, .authorized = true, .discarded = true};
        (*out)->ops = (const struct msy_pathlog_op *)(void *)(*out + 1);
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = pathlog_parse(back, &record);
    if (status == MESHSYNC_OK) {
        status = pathlog_sort(back, lsn, record.trailer);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY
                   ? status
                   : msy_store_suspect(back->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    status = msy_history_authorized(back->txn, back->space, lsn, &authorized);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *out = pathlog_cache_entry(back);
    if (*out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (*out)->authorized = authorized;
    (*out)->checksum = pathlog_checksum(&record);
    back->bytes_read += record.change.len;
    (*out)->local = (record.flags & MSY_RECORD_LOCAL) != 0;
    (*out)->exact = (record.flags & MSY_RECORD_EXACT) != 0;
    memcpy((*out)->hash, record.hash, sizeof(*out)->hash);
    return MESHSYNC_OK;
}

static struct msy_pathlog_change *pathlog_find(const struct msy_pathlog *back, uint64_t lsn)
{
    struct msy_pathlog_change *change = back->slots[lsn % PATHLOG_EXCERPT_SLOT];
    while (change != NULL && change->lsn != lsn) {
        change = change->next;
    }
    return change;
}

meshsync_status msy_pathlog_change(struct msy_pathlog *back, uint64_t lsn,
                                   struct msy_pathlog_change **out)
{
    if (back->slots == NULL) {
        back->slots = (struct msy_pathlog_change **)msy_new_array(back->alloc, PATHLOG_SLOTS,
                                                                  sizeof *back->slots);
        if (back->slots == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    struct msy_pathlog_change **slot = &back->slots[lsn % PATHLOG_EXCERPT_SLOT];
    struct msy_pathlog_change *change = pathlog_find(back, lsn);
    /* A stale entry stays behind its replacement until the cache is emptied. */
    meshsync_status status = change == NULL                     ? MESHSYNC_E_NOT_FOUND
                             : pathlog_is_current(back, change) ? MESHSYNC_OK
                                                                : pathlog_renew(back, change);
    *out = status == MESHSYNC_OK ? change : NULL;
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (back->bytes_kept >= PATHLOG_BYTES_MAX || back->copy != NULL) {
        msy_pathlog_reset(back);
    }
    status = back->load_excerpt != NULL ? back->load_excerpt(back, lsn, &change) : status;
    status = status == MESHSYNC_E_NOT_FOUND ? pathlog_load(back, lsn, &change) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    change->lsn = lsn;
    change->releases = msy_store_releases(back->txn);
    change->round = back->round;
    back->bytes_kept += back->swapped && change->size < PATHLOG_SWAPPED_BYTES_MIN
                            ? PATHLOG_SWAPPED_BYTES_MIN
                            : change->size;
    change->next = *slot;
    *slot = change;
    *out = change;
    return MESHSYNC_OK;
}

meshsync_status msy_pathlog_live(struct msy_pathlog *back, uint64_t lsn,
                                 struct msy_pathlog_change **change)
{
    const meshsync_status status = msy_pathlog_change(back, lsn, change);
    return status == MESHSYNC_OK && (*change)->discarded ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* ---- Excerpts ---- */

struct pathlog_excerpt {
    struct msy_pathlog_change change;
    meshsync_bytes collection;
    uint32_t start_len;          /* Covers the header and the tables of the change. */
    struct msy_pathlog_op ops[]; /* Followed by their bytes, if those are copied. */
};

/* The ops of a change at one path. */
struct pathlog_selection {
    const struct pathlog_locator *locators;
    uint32_t count;
    uint32_t from, to; /* The part of the change that has them all. */
    /* A counter's ops can be spread over a whole batch, so they are copied. Values are not, because
     * leaves point at them after the cache is emptied. */
    uint32_t copied_bytes;
};

static meshsync_status pathlog_read_part(const struct msy_pathlog *back, uint64_t lsn, size_t at,
                                         size_t len, meshsync_bytes *bytes)
{
    uint8_t key[8];
    struct msy_store_range range = {.at = MSY_RECORD_HEAD_BYTES + at, .len = len};
    return msy_store_suspect(
        back->txn, lsn,
        msy_store_get_range(back->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &range, bytes));
}

/* Returns false if the hash belongs to no op, to too many, or to two collections. */
static bool pathlog_select(const struct msy_pathlog_change *change, uint32_t hash,
                           struct pathlog_selection *found)
{
    const struct pathlog_locator *all = pathlog_locators(change);
    const struct pathlog_locator wanted = {.hash = hash};
    uint32_t at = 0;
    bool is_counter = true;
    (void)msy_array_find(all, change->ops_count, sizeof *all, &wanted, pathlog_locator_order, &at);
    *found = (struct pathlog_selection){.locators = &all[at], .from = UINT32_MAX};
    for (; at < change->ops_count && all[at].hash == hash; at++, found->count++) {
        const struct msy_pathlog_op *op = &change->ops[all[at].position];
        if (found->count == PATHLOG_EXCERPT_OPS_MAX ||
            op->collection != change->ops[found->locators->position].collection) {
            return false;
        }
        found->from = op->at < found->from ? op->at : found->from;
        found->to = op->at + all[at].len > found->to ? op->at + all[at].len : found->to;
        found->copied_bytes += all[at].len;
        is_counter = is_counter && all[at].is_counter;
    }
    found->copied_bytes = is_counter && found->count > 1 ? found->copied_bytes : 0;
    return found->count > 0;
}

static meshsync_status pathlog_read_ops(const struct msy_pathlog *back,
                                        const struct msy_pathlog_change *whole,
                                        const struct pathlog_selection *found,
                                        struct pathlog_excerpt *made)
{
    uint8_t *copy = (uint8_t *)&made->ops[found->count];
    uint32_t len = 0;
    for (uint32_t i = 0; i < found->count; i++) {
        const struct msy_pathlog_op *op = &whole->ops[found->locators[i].position];
        made->ops[i] = *op;
        made->ops[i].collection = 0;
        made->ops[i].at = found->copied_bytes > 0 ? len : op->at - found->from;
        if (found->copied_bytes > 0) {
            meshsync_bytes part;
            const meshsync_status status =
                pathlog_read_part(back, whole->lsn, op->at, found->locators[i].len, &part);
            if (status != MESHSYNC_OK) {
                return status;
            }
            memcpy(copy + len, part.data, part.len);
            len += (uint32_t)part.len;
        }
    }
    made->change.bytes = msy_bytes(copy, len);
    return found->copied_bytes > 0
               ? MESHSYNC_OK
               : pathlog_read_part(back, whole->lsn, found->from, found->to - found->from,
                                   &made->change.bytes);
}

meshsync_status msy_pathlog_excerpt(struct msy_pathlog *back, uint64_t lsn,
                                    meshsync_bytes collection, meshsync_bytes path,
                                    struct msy_pathlog_change **out)
{
    const bool may = back->slots != NULL && msy_store_decrypts(back->txn);
    if (may && back->bytes_kept >= PATHLOG_BYTES_MAX) {
        msy_pathlog_reset(back);
    }
    const struct msy_pathlog_change *whole = may ? pathlog_find(back, lsn) : NULL;
    struct pathlog_selection found;
    if (whole == NULL || whole->round != back->round || pathlog_is_current(back, whole) ||
        !pathlog_has_locators(back, whole->bytes) ||
        !pathlog_select(whole, pathlog_hash(collection, path), &found)) {
        return msy_pathlog_change(back, lsn, out);
    }
    const meshsync_bytes name = whole->collections[whole->ops[found.locators->position].collection];
    const size_t size =
        sizeof(struct pathlog_excerpt) + found.count * sizeof *whole->ops + found.copied_bytes;
    struct pathlog_excerpt *made = msy_new(back->alloc, size);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->start_len = pathlog_locators(whole)[whole->ops_count].len;
    made->change = *whole;
    made->change.size = size;
    made->change.ops = made->ops;
    made->change.ops_count = found.count;
    made->change.collections = &made->collection;
    made->change.collections_count = 1;
    made->change.next = back->slots[PATHLOG_EXCERPT_SLOT];
    *out = back->slots[PATHLOG_EXCERPT_SLOT] = &made->change;
    back->bytes_kept += size;
    const size_t name_at = name.len > 0 ? (uintptr_t)name.data - (uintptr_t)whole->bytes.data : 0;
    const meshsync_status status =
        pathlog_read_part(back, lsn, name_at, name.len, &made->collection);
    return status == MESHSYNC_OK ? pathlog_read_ops(back, whole, &found, made) : status;
}

meshsync_status msy_pathlog_parse_op(struct msy_pathlog *back,
                                     const struct msy_pathlog_change *change,
                                     const struct msy_pathlog_op *op, struct msy_change *parsed)
{
    struct msy_op_place place = {.index = op->index, .at = op->at};
    struct msy_buf *joined = &back->hashes;
    meshsync_bytes start;
    if (change->ops == (const void *)(change + 1)) { /* The layout of a whole change. */
        return msy_change_parse_some(parsed, change->bytes, &place, 1);
    }
    place.at = ((const struct pathlog_excerpt *)change)->start_len;
    msy_buf_reset(joined);
    meshsync_status status = pathlog_read_part(back, change->lsn, 0, place.at, &start);
    status = status == MESHSYNC_OK ? msy_buf_append(joined, start.data, start.len) : status;
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(joined, change->bytes.data + op->at, change->bytes.len - op->at);
    }
    return status == MESHSYNC_OK ? msy_change_parse_some(parsed, msy_buf_bytes(joined), &place, 1)
                                 : status;
}

/* ---- Lookup ---- */

static meshsync_bytes pathlog_path(const struct msy_pathlog_change *change,
                                   const struct msy_pathlog_op *op)
{
    struct msy_pathlog_decoded decoded;
    msy_pathlog_read(change, op, &decoded);
    return decoded.path;
}

/* Returns the position of the first op that sorts at or after path. If skip_subtree is set, also
 * skips the ops at path and its descendants. */
static uint32_t pathlog_seek(const struct msy_pathlog_change *change, uint32_t collection,
                             meshsync_bytes path, bool skip_subtree)
{
    const uint64_t first = pathlog_prefix(path);
    uint32_t low = 0;
    uint32_t high = change->ops_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const struct msy_pathlog_op *op = &change->ops[middle];
        bool before = op->collection < collection;
        if (op->collection == collection && path.len >= sizeof first && op->first != first) {
            before = op->first < first;
        } else if (op->collection == collection) {
            const meshsync_bytes op_path = pathlog_path(change, op);
            bool below = op_path.len >= path.len && memcmp(op_path.data, path.data, path.len) == 0;
            before = below ? skip_subtree : msy_bytes_compare(op_path, path) < 0;
        }
        if (before) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool pathlog_collection(const struct msy_pathlog_change *change, meshsync_bytes collection,
                               uint32_t *number)
{
    for (*number = 0; *number < change->collections_count; *number += 1) {
        if (msy_bytes_equal(change->collections[*number], collection)) {
            return true;
        }
    }
    return false;
}

void msy_pathlog_below(const struct msy_pathlog_change *change, meshsync_bytes collection,
                       meshsync_bytes path, const struct msy_pathlog_op **ops, uint32_t *count)
{
    uint32_t number = 0;
    *ops = change->ops;
    *count = 0;
    if (pathlog_collection(change, collection, &number)) {
        uint32_t first = pathlog_seek(change, number, path, false);
        *ops = &change->ops[first];
        *count = pathlog_seek(change, number, path, true) - first;
    }
}

void msy_pathlog_ops(const struct msy_pathlog_change *change, meshsync_bytes collection,
                     meshsync_bytes path, const struct msy_pathlog_op **ops, uint32_t *count)
{
    const uint64_t first_bytes = pathlog_prefix(path);
    uint32_t number = 0;
    *ops = change->ops;
    *count = 0;
    if (!pathlog_collection(change, collection, &number)) {
        return;
    }
    /* A path sorts before its descendants. */
    uint32_t first = pathlog_seek(change, number, path, false);
    *ops = &change->ops[first];
    while (first + *count < change->ops_count && (*ops)[*count].collection == number &&
           (*ops)[*count].first == first_bytes &&
           msy_bytes_equal(pathlog_path(change, &(*ops)[*count]), path)) {
        *count += 1;
    }
}

/* ---- Reading ops (the change was validated when it was loaded) ---- */

void msy_pathlog_read(const struct msy_pathlog_change *change, const struct msy_pathlog_op *op,
                      struct msy_pathlog_decoded *decoded)
{
    uint32_t parts = 0;
    uint64_t number = 0;
    uint32_t kills = 0;
    struct msy_cursor *cursor = &decoded->kills;
    msy_cursor_init(cursor, msy_bytes(change->bytes.data + op->at, change->bytes.len - op->at));
    decoded->path = msy_bytes(NULL, 0);
    decoded->payload = msy_bytes(NULL, 0);
    (void)msy_mp_array(cursor, &parts);
    (void)msy_mp_uint(cursor, &number); /* The collection. */
    (void)msy_mp_uint(cursor, &number);
    decoded->kind = (uint32_t)number;
    (void)msy_mp_bin(cursor, &decoded->path);
    (void)msy_mp_raw(cursor, &decoded->payload);
    (void)msy_mp_array(cursor, &kills);
    decoded->kills_count = kills / 2;
}

void msy_pathlog_next_kill(const struct msy_pathlog_change *change,
                           struct msy_pathlog_decoded *decoded, struct msy_ref *ref,
                           uint32_t *index)
{
    uint64_t number = 0;
    uint64_t at = 0;
    (void)msy_mp_uint(&decoded->kills, &number);
    (void)msy_mp_uint(&decoded->kills, &at);
    *ref = number == 0 ? msy_pathlog_ref(change) : change->refs[number - 1];
    *index = (uint32_t)at;
}

struct msy_ref msy_pathlog_ref(const struct msy_pathlog_change *change)
{
    return (struct msy_ref){
        .actor = change->actor, .seq = change->seq, .hash_prefix = msy_get_be64(change->hash)};
}
