/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the digest of a tag from its items, in steps. The result equals that of
 * msy_cut_digest(). Declared in state/tag_source.h. */
#include "state/tag_source.h"

#include "base/dynamic_array.h"
#include "state/collection_list.h"
#include "state/state.h"

struct digest_walk {
    struct msy_tag_source *source;
    const struct msy_tag_position *position;
    struct msy_tag_sum *sum;
    struct msy_tag_sums *sums; /* May be NULL. */
    bool totals;               /* True if the tag's digest has the totals of counters. */
    meshsync_status failed;    /* The first failure in digest_has(). */
};

static bool digest_has(const void *user, uint64_t lsn)
{
    struct digest_walk *walk = *(struct digest_walk *const *)user;
    const struct msy_source_change *change = NULL;
    const meshsync_status status = msy_source_change(walk->source, lsn, true, &change);
    walk->failed = walk->failed == MESHSYNC_OK ? status : walk->failed;
    return status == MESHSYNC_OK && change->inside;
}

static bool digest_includes(const void *user, uint64_t lsn, bool holds)
{
    return holds && digest_has(user, lsn);
}

/* Adds a dot. Erased values are summed apart, and are merged at the end of the collection. */
static void digest_add_dot(struct msy_tag_sum *sum, const struct msy_item *item,
                           const struct msy_tip *tip, bool erased)
{
    uint8_t key[32];
    uint8_t nonce[12];
    memcpy(key, item->id, sizeof item->id);
    memcpy(key + sizeof item->id, tip->actor.id, sizeof tip->actor.id);
    msy_put_be64(nonce, tip->seq);
    msy_put_be32(nonce + 8, item->op.index);
    msy_lthash_add(&sum->dots[erased ? 1 : 0], key, nonce);
    sum->counts[erased ? 1 : 0] += 1;
}

/* ---- Sums of collections ---- */

/* Enough for 4,000 collections. With more, each tag is read whole. */
enum { DIGEST_SUMS_BYTES_MAX = 16 << 20 };

/* An item of msy_tag_sums.collections, which are sorted by name. */
struct digest_collection {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_lthash dots[2];
    uint64_t counts[2];
};

void msy_tag_sums_init(struct msy_tag_sums *sums, struct msy_alloc *alloc)
{
    memset(sums, 0, sizeof *sums);
    msy_buf_init(&sums->collections, alloc, DIGEST_SUMS_BYTES_MAX);
}

void msy_tag_sum_negate(struct msy_lthash *sum)
{
    for (size_t i = 0; i < sizeof sum->sums; i += 2) {
        const unsigned lane = 0x10000U - (sum->sums[i] | (unsigned)sum->sums[i + 1] << 8);
        sum->sums[i] = (uint8_t)lane;
        sum->sums[i + 1] = (uint8_t)(lane >> 8);
    }
}

static int digest_name_order(const void *a, const void *b)
{
    return strcmp((const char *)a, (const char *)b);
}

/* Adds the current collection of `sum` to the sums, or subtracts it if it is sums->removed. */
static void digest_keep(struct msy_tag_sums *sums, struct msy_tag_sum *sum)
{
    struct msy_buf *list = &sums->collections;
    const size_t size = sizeof(struct digest_collection);
    const uint32_t count = (uint32_t)(list->len / size);
    uint32_t at = 0;
    if (!msy_array_find(list->data, count, size, sum->collection, digest_name_order, &at)) {
        if (msy_buf_reserve(list, size) != MESHSYNC_OK) {
            sums->is_partial = true;
            return;
        }
        msy_array_open_gap(list->data, count, at, size);
        memset(list->data + at * size, 0, size);
        list->len += size;
    }
    struct digest_collection *kept = (struct digest_collection *)(void *)list->data + at;
    memcpy(kept->name, sum->collection, sizeof kept->name);
    for (int i = 0; i < 2; i++) {
        if (sum == &sums->removed) {
            msy_tag_sum_negate(&sum->dots[i]);
            sum->counts[i] = 0 - sum->counts[i];
        }
        msy_lthash_merge(&kept->dots[i], &sum->dots[i]);
        kept->counts[i] += sum->counts[i];
    }
}

static void digest_add_collection(struct msy_tag_sum *sum, const char *name,
                                  const struct msy_lthash dots[2], const uint64_t counts[2])
{
    for (int i = 0; i < 2; i++) {
        const meshsync_bytes sums = {dots[i].sums, sizeof dots[i].sums};
        uint8_t digest[32];
        if (counts[i] > 0) {
            msy_hash(digest, sizeof digest, &sums, 1);
            msy_digest_add(sum->digests[i], msy_key_name(name), digest);
        }
    }
}

static void digest_end_collection(struct msy_tag_sum *sum, struct msy_tag_sums *sums)
{
    msy_lthash_merge(&sum->dots[1], &sum->dots[0]);
    sum->counts[1] += sum->counts[0];
    sum->entries += sum->counts[0];
    digest_add_collection(sum, sum->collection, sum->dots, sum->counts);
    if (sums != NULL && sum->counts[1] > 0) {
        digest_keep(sums, sum);
    }
    memset(sum->dots, 0, sizeof sum->dots);
    memset(sum->counts, 0, sizeof sum->counts);
}

meshsync_status msy_tag_sums_of_state(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_tag_sum *scratch, struct msy_tag_sums *sums)
{
    struct msy_collection_list list = {
        .alloc = sums->collections.alloc, .txn = txn, .space = space};
    meshsync_status status = msy_collection_list_finish(&list);
    for (uint32_t i = 0; i < list.count && status == MESHSYNC_OK; i++) {
        const struct msy_listed_collection *item = &list.items[i];
        memset(scratch->collection, 0, sizeof scratch->collection);
        memcpy(scratch->collection, item->name.data, item->name.len);
        status = msy_sums_read(txn, space, item->number, &scratch->counts[0], &scratch->dots[0]);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        digest_end_collection(scratch, sums);
    }
    memset(scratch, 0, sizeof *scratch);
    msy_collection_list_fini(&list);
    return status;
}

/* Replaces the digests of the paths that were read with those of all collections. */
static void digest_from_sums(struct msy_tag_sum *sum, struct msy_tag_sums *sums)
{
    digest_end_collection(&sums->removed, sums);
    const struct digest_collection *kept = (void *)sums->collections.data;
    memset(sum->digests, 0, sizeof sum->digests);
    for (size_t i = 0; i < sums->collections.len / sizeof *kept; i++) {
        digest_add_collection(sum, kept[i].name, kept[i].dots, kept[i].counts);
    }
    sum->unproven = sum->unproven || sums->is_partial;
}

/* ---- Counters in digests without totals ---- */

/* Adds the counter ops of one change at the current path, and moves *lsn to the previous one. */
static meshsync_status digest_add_counter_ops(struct digest_walk *walk, uint64_t *lsn)
{
    const struct msy_tag_position *position = walk->position;
    const meshsync_bytes collection = msy_key_name(position->collection);
    const meshsync_bytes path = {position->path, position->path_len};
    const uint64_t at = *lsn;
    meshsync_status status = MESHSYNC_OK;
    *lsn = 0;
    for (uint32_t i = 0, count = 1; i < count && status == MESHSYNC_OK; i++) {
        struct msy_pathlog_change *change = NULL; /* Reading a row may evict it. */
        const struct msy_pathlog_op *ops = NULL;
        status = msy_pathlog_excerpt(&walk->source->rewind.pathlog, at, collection, path, &change);
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(change, collection, path, &ops, &count);
        }
        if (status != MESHSYNC_OK || count == 0) {
            break;
        }
        const struct msy_item item = {
            .type = MSY_ITEM_STORED, .lsn = change->lsn, .op = {.index = ops[i].index}};
        struct msy_pathlog_decoded decoded;
        struct msy_tag_row row;
        msy_pathlog_read(change, &ops[i], &decoded);
        *lsn = ops[i].before > *lsn ? ops[i].before : *lsn;
        if ((decoded.kind == MSY_OP_ADD || decoded.kind == MSY_OP_RESET) &&
            digest_includes(&walk, change->lsn, change->authorized) &&
            (status = msy_source_row(walk->source, position, &item, &row)) == MESHSYNC_OK) {
            digest_add_dot(walk->sum, &row.item, &row.item.tip, false);
        }
    }
    return status;
}

/* Such a digest has each increment and reset, so they are read from the log. They must also explain
 * the tag's counter, `expected`, which is empty if it has none. */
static meshsync_status digest_add_increments(struct digest_walk *walk, meshsync_bytes expected)
{
    struct msy_tag_source *source = walk->source;
    struct msy_rewind *rewind = &source->rewind;
    struct msy_leaf *leaf = &source->leaf;
    const meshsync_bytes key = {source->key.bytes, source->key.len};
    meshsync_bytes value;
    meshsync_status status = msy_store_get(rewind->pathlog.txn, MSY_TABLE_STATE, key, &value);
    msy_leaf_reset(leaf);
    status = status == MESHSYNC_OK ? msy_leaf_read(leaf, key, value) : status;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    for (uint64_t lsn = leaf->has_counter ? leaf->last_lsn : 0;
         lsn != 0 && status == MESHSYNC_OK;) {
        msy_store_release(rewind->pathlog.txn, mark);
        status = digest_add_counter_ops(walk, &lsn);
    }
    if (status != MESHSYNC_OK || source->cut != NULL) {
        return status;
    }
    rewind->counts = digest_includes;
    rewind->user = &walk;
    rewind->absent = true;
    status = leaf->has_counter ? msy_rewind(rewind, key, leaf) : MESHSYNC_OK;
    rewind->user = NULL;
    msy_buf_reset(&source->op);
    if (status == MESHSYNC_OK && leaf->has_counter) {
        status = msy_item_put_counter(leaf, &source->op);
    }
    walk->sum->unproven =
        walk->sum->unproven || !msy_bytes_equal(expected, msy_buf_bytes(&source->op));
    return status;
}

/* ---- Paths ---- */

static meshsync_status digest_add_op(struct digest_walk *walk, const struct msy_item *item)
{
    struct msy_tag_source *source = walk->source;
    const struct msy_source_change *change = NULL;
    struct msy_record record = {.flags = 0};
    struct msy_tag_row row = {.item = *item};
    meshsync_status status = MESHSYNC_OK;
    if (item->type == MSY_ITEM_STORED) {
        /* Only an op that is no longer live can have been erased. */
        const bool live = item->bytes.len == 0 && item->op.kind != MSY_OP_ERASE;
        status = msy_source_change(source, item->lsn, false, &change);
        row.item.tip = change->tip;
        if (status == MESHSYNC_OK && !live) {
            status = msy_history_record_raw(source->rewind.pathlog.txn, item->lsn, &record);
        }
    }
    if (status == MESHSYNC_OK && (record.flags & MSY_RECORD_TRIMMED) != 0) {
        status = msy_source_row(source, walk->position, item, &row);
    }
    walk->sum->unproven = walk->sum->unproven || item->type == MSY_ITEM_CLAIMED;
    digest_add_dot(walk->sum, &row.item, &row.item.tip, row.item.type == MSY_ITEM_ERASED);
    return status;
}

static meshsync_status digest_add_path(struct digest_walk *walk)
{
    struct msy_tag_source *source = walk->source;
    struct msy_tag_sum *sum = walk->sum;
    const struct msy_item *counter = NULL;
    if (strcmp(sum->collection, walk->position->collection) != 0) {
        digest_end_collection(sum, walk->sums);
        memcpy(sum->collection, walk->position->collection, sizeof sum->collection);
    }
    meshsync_status status = msy_source_load(source, walk->position);
    for (uint32_t i = 0; i < source->items_count && status == MESHSYNC_OK; i++) {
        const struct msy_item *item = &source->items[i];
        if (item->type == MSY_ITEM_COUNTER) {
            sum->unproven = sum->unproven || counter != NULL;
            counter = item;
        } else {
            status = digest_add_op(walk, item);
        }
    }
    if (status != MESHSYNC_OK || (counter == NULL && (walk->totals || !source->leaf.has_counter))) {
        return status;
    }
    if (!walk->totals) {
        if (walk->sums != NULL) { /* Equal counters may consist of different increments. */
            walk->sums->is_partial = true;
        }
        return digest_add_increments(walk, counter != NULL ? counter->bytes : msy_bytes(NULL, 0));
    }
    status = msy_item_read_counter(counter, &source->leaf);
    msy_sums_add_counter(&sum->dots[0], msy_bytes(source->key.bytes, source->key.len),
                         &source->leaf);
    sum->counts[0] += 1;
    return status;
}

/* Reading an archived value verifies its checksums, so a call also ends after this many bytes. */
enum { DIGEST_READ_BYTES_MAX = 1 << 20 };

meshsync_status msy_tag_sum_some(struct msy_tag_source *source, struct msy_tag_position *position,
                                 uint32_t paths_max, struct msy_tag_sum *sum)
{
    return msy_tag_sums_some(source, NULL, position, paths_max, sum, NULL);
}

meshsync_status msy_tag_sums_some(struct msy_tag_source *source, struct msy_tag_source *neighbour,
                                  struct msy_tag_position *position, uint32_t paths_max,
                                  struct msy_tag_sum *sum, struct msy_tag_sums *sums)
{
    const struct msy_pathlog *log = &source->rewind.pathlog;
    struct digest_walk walk = {.source = source, .position = position, .sum = sum, .sums = sums};
    struct digest_walk *const user = &walk;
    meshsync_status status =
        msy_access_totals(log->txn, log->space, digest_has, &user, &walk.totals);
    size_t bytes = 0;
    const uint64_t before = log->bytes_read;
    const uint32_t mark = msy_store_mark(log->txn);
    for (uint32_t i = 0;
         i < paths_max && bytes + log->bytes_read - before < DIGEST_READ_BYTES_MAX &&
         status == MESHSYNC_OK;
         i++) {
        msy_store_release(log->txn, mark);
        status = neighbour != NULL ? msy_source_next(neighbour, source, position)
                                   : msy_source_next(source, NULL, position);
        if (status == MESHSYNC_OK && neighbour != NULL) {
            struct digest_walk old = {neighbour, position, &sums->removed, sums, true, MESHSYNC_OK};
            if (msy_source_paths(neighbour) != NULL && msy_source_paths(neighbour)->skipped) {
                continue;
            }
            status = digest_add_path(&old);
        }
        status = status == MESHSYNC_OK ? digest_add_path(&walk) : status;
        for (uint32_t k = 0; k < source->items_count; k++) {
            bytes += source->items[k].bytes.len;
        }
    }
    if (status == MESHSYNC_E_END) {
        digest_end_collection(sum, sums);
    }
    if (status == MESHSYNC_E_END && neighbour != NULL) {
        digest_from_sums(sum, sums);
    }
    return walk.failed != MESHSYNC_OK ? walk.failed : status;
}

meshsync_status msy_tag_digest(struct msy_store_txn *txn, uint32_t space, const struct msy_tag *tag,
                               const struct msy_cut *cut, uint8_t digest[MESHSYNC_DIGEST_BYTES],
                               uint64_t *entries)
{
    struct msy_alloc *alloc = cut->gaps.alloc;
    struct msy_tag_position position = {.begun = false};
    struct msy_tag_source *source = NULL;
    struct msy_pinned_tag entry;
    meshsync_status status = msy_tag_table_lookup(txn, space, cut->tag, &entry);
    if (status != MESHSYNC_OK || entry.state != MSY_PIN_HELD) {
        return status == MESHSYNC_OK ? msy_cut_digest(cut, txn, space, digest, entries) : status;
    }
    struct msy_tag_sum *sum = (struct msy_tag_sum *)msy_new(alloc, sizeof *sum);
    status = sum != NULL ? msy_source_open(alloc, txn, space, &source) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        msy_source_use_pin(source, &entry);
        status = msy_source_use_tag(source, tag);
    }
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK) {
        msy_store_release(txn, mark);
        status = msy_tag_sum_some(source, &position, UINT32_MAX, sum);
    }
    if (status == MESHSYNC_E_END) {
        memcpy(digest, sum->digests[0], MESHSYNC_DIGEST_BYTES);
        *entries = sum->entries;
    }
    msy_source_close(source);
    msy_free(alloc, sum, sizeof *sum);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
