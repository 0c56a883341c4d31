/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the digest of all collections at a cut. The digest of the current state is updated
 * incrementally, but the digest of a cut is computed by reading every value. It therefore verifies
 * the data that a reader of the cut sees. Declared in state/cut.h. */
#include "state/cut.h"

#include "log/log.h"
#include "secure/crypto.h"
#include "state/collection_list.h"
#include "state/state.h"
#include "wire/change.h"

enum { SUM_AUTHORS = 1024 }; /* A power of two. */

struct sum_author {
    uint64_t lsn;
    struct msy_actor actor;
    uint64_t seq;
};

struct sum {
    const struct msy_cut *cut; /* NULL to use the current leaves. */
    bool totals;               /* True to hash each counter's totals instead of its individual
                                  increments. */
    struct msy_store_txn *txn; /* Borrowed. */
    uint32_t space;
    meshsync_bytes name; /* Of the current collection. */
    struct msy_rewind rewind;
    struct msy_leaf leaf;
    struct msy_tag_paths paths;      /* Where the cut may differ from the current state. */
    struct msy_change change;        /* Scratch. */
    struct msy_change_header header; /* Scratch. */
    struct msy_lthash dots;          /* LtHash sum of the current collection. */
    uint64_t entries;
    struct sum_author authors[SUM_AUTHORS]; /* Authors of changes, cached by LSN, because many
                                               leaves can come from one large change. */
};

static void sum_add(struct sum *sum, const struct msy_dot *dot, const uint8_t *op_hash)
{
    uint8_t key[32];
    uint8_t nonce[12];
    memcpy(key, op_hash, MSY_LEAF_HASH_BYTES);
    memcpy(key + MSY_LEAF_HASH_BYTES, dot->actor.id, sizeof dot->actor.id);
    msy_put_be64(nonce, dot->seq);
    msy_put_be32(nonce + 8, dot->index);
    msy_lthash_add(&sum->dots, key, nonce);
    sum->entries += 1;
}

/* Recomputes the hash of an op and adds it to the LtHash sum. Used when the leaf does not store the
 * op's hash. */
static meshsync_status sum_op(struct sum *sum, const struct msy_pathlog_change *found,
                              const struct msy_pathlog_op *op)
{
    const struct msy_op_place place = {.index = op->index, .at = op->at};
    const struct msy_dot dot = {.actor = found->actor, .seq = found->seq, .index = op->index};
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_status status = msy_pathlog_parse_op(&sum->rewind.pathlog, found, op, &sum->change);
    if (status == MESHSYNC_OK) {
        status = msy_change_some_hashes(&msy_hasher_default, &sum->change, &place, hash);
    }
    if (status == MESHSYNC_OK) {
        sum_add(sum, &dot, hash);
    }
    return status;
}

/* Adds every increment and reset of a counter to the LtHash sum. Used in spaces whose digest does
 * not use counter totals. The ops are read from the log, because the leaf does not list them. */
static meshsync_status sum_counter(struct sum *sum, meshsync_bytes path, uint64_t lsn)
{
    const uint32_t mark = msy_store_mark(sum->txn);
    while (lsn != 0) {
        msy_store_release(sum->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        uint64_t before = 0;
        meshsync_status status = msy_pathlog_change(&sum->rewind.pathlog, lsn, &found);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_pathlog_ops(found, sum->name, path, &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded decoded;
            msy_pathlog_read(found, &ops[i], &decoded);
            before = ops[i].before > before ? ops[i].before : before;
            if ((decoded.kind == MSY_OP_ADD || decoded.kind == MSY_OP_RESET) && found->authorized &&
                (sum->cut == NULL || msy_cut_has(sum->cut, lsn))) {
                status = sum_op(sum, found, &ops[i]);
            }
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        lsn = before;
    }
    return MESHSYNC_OK;
}

/* Adds an entry that the rewind restored to the LtHash sum. Such an entry has no stored op hash. */
static meshsync_status sum_restored(struct sum *sum, meshsync_bytes path,
                                    const struct msy_leaf_entry *entry)
{
    struct msy_pathlog_change *found = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    meshsync_status status = msy_pathlog_excerpt(
        &sum->rewind.pathlog, entry->lsn, msy_key_name(sum->rewind.collection), path, &found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_pathlog_ops(found, msy_key_name(sum->rewind.collection), path, &ops, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (ops[i].index == entry->index) {
            return sum_op(sum, found, &ops[i]);
        }
    }
    return msy_store_suspect(sum->txn, entry->lsn, MESHSYNC_E_STORE_CORRUPT);
}

static meshsync_status sum_entry(struct sum *sum, const struct msy_leaf_entry *entry)
{
    struct sum_author *name = &sum->authors[entry->lsn & (SUM_AUTHORS - 1)];
    if (name->lsn != entry->lsn) {
        struct msy_record record;
        meshsync_status status =
            msy_control_record_at(sum->txn, sum->space, entry->lsn, &record, &sum->header);
        if (status == MESHSYNC_OK) {
            status = msy_control_header(&record, &sum->header);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        *name = (struct sum_author){
            .lsn = entry->lsn, .actor = sum->header.actor, .seq = sum->header.seq};
    }
    const struct msy_dot dot = {.actor = name->actor, .seq = name->seq, .index = entry->index};
    sum_add(sum, &dot, entry->op_hash);
    return MESHSYNC_OK;
}

static meshsync_status sum_leaf(struct sum *sum, meshsync_bytes key, meshsync_bytes value)
{
    static const uint8_t none[MSY_LEAF_HASH_BYTES];
    const meshsync_bytes path =
        msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES);
    meshsync_status status =
        msy_store_flag_leaf(sum->txn, key, msy_leaf_read(&sum->leaf, key, value));
    const uint64_t last = sum->leaf.last_lsn;
    const bool counter = sum->leaf.has_counter;
    if (status == MESHSYNC_OK && sum->cut != NULL) {
        status = msy_rewind(&sum->rewind, key, &sum->leaf);
    }
    for (uint32_t i = 0; i < sum->leaf.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &sum->leaf.entries[i];
        status = memcmp(entry->op_hash, none, sizeof none) == 0 ? sum_restored(sum, path, entry)
                                                                : sum_entry(sum, entry);
    }
    if (status == MESHSYNC_OK && sum->totals && sum->leaf.has_counter) {
        msy_sums_add_counter(&sum->dots, key, &sum->leaf);
        sum->entries += 1;
    }
    return status == MESHSYNC_OK && counter && !sum->totals ? sum_counter(sum, path, last) : status;
}

static meshsync_status sum_collection(struct sum *sum, uint32_t number, uint8_t digest[32])
{
    uint8_t prefix[MSY_STATE_PREFIX_BYTES];
    struct msy_store_each row = {.txn = sum->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    const meshsync_bytes sums = {sum->dots.sums, sizeof sum->dots.sums};
    msy_put_be32(prefix, sum->space);
    msy_put_be32(prefix + 4, number);
    memset(&sum->dots, 0, sizeof sum->dots);
    sum->entries = 0;
    while (msy_store_each(&row)) {
        row.status = sum_leaf(sum, row.key, row.value);
    }
    msy_hash(digest, 32, &sums, 1);
    return row.status;
}

/* Adds the leaves of one collection at sum->paths. */
static meshsync_status sum_paths(struct sum *sum, meshsync_bytes name, uint32_t number)
{
    struct msy_tag_position at = {.begun = true};
    meshsync_status status = MESHSYNC_OK;
    memcpy(at.collection, name.data, name.len);
    const uint32_t mark = msy_store_mark(sum->txn);
    while (status == MESHSYNC_OK &&
           (status = msy_paths_next(&sum->paths, sum->txn, &at)) == MESHSYNC_OK &&
           msy_bytes_equal(name, msy_key_name(at.collection))) {
        uint8_t bytes[MSY_KEY_BYTES_MAX];
        const meshsync_bytes key =
            msy_key_state(bytes, sum->space, number, msy_bytes(at.path, at.path_len));
        meshsync_bytes value;
        msy_store_release(sum->txn, mark);
        status = msy_store_get(sum->txn, MSY_TABLE_STATE, key, &value);
        status = status == MESHSYNC_OK            ? sum_leaf(sum, key, value)
                 : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                  : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Like sum_collection(), but corrects the stored sum at sum->paths. */
static meshsync_status sum_derive(struct sum *sum, meshsync_bytes name, uint32_t number,
                                  uint8_t digest[32])
{
    const meshsync_bytes sums = {sum->dots.sums, sizeof sum->dots.sums};
    const struct msy_cut *const cuts[] = {NULL, sum->cut};
    meshsync_status status = msy_sums_read(sum->txn, sum->space, number, &sum->entries, &sum->dots);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) { /* -(-stored + current) + rewound */
        msy_tag_sum_negate(&sum->dots);
        sum->entries = 0 - sum->entries;
        sum->cut = cuts[i];
        status = sum_paths(sum, name, number);
    }
    msy_hash(digest, 32, &sums, 1);
    return status;
}

static meshsync_status sum_all(struct sum *sum, uint8_t running[MESHSYNC_DIGEST_BYTES],
                               uint64_t *entries)
{
    uint8_t prefix[5] = {0};
    struct msy_store_each row = {.txn = sum->txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    msy_put_be32(prefix, sum->space);
    while (msy_store_each(&row)) {
        uint8_t digest[32];
        const meshsync_bytes name = {row.key.data + 5, row.key.len - 5};
        sum->name = name;
        row.status = row.value.len != 4 || name.len > MESHSYNC_NAME_BYTES_MAX
                         ? MESHSYNC_E_STORE_CORRUPT
                         : sum_collection(sum, msy_get_be32(row.value.data), digest);
        if (row.status == MESHSYNC_OK && sum->entries > 0) {
            msy_digest_add(running, name, digest);
            *entries += sum->entries;
        }
    }
    return row.status;
}

/* Lists the collections that have values now or at one of sum->paths. */
static meshsync_status sum_list(struct sum *sum, struct msy_collection_list *list)
{
    struct msy_tag_position at = {.begun = false};
    char listed[sizeof at.collection] = "";
    meshsync_status status = MESHSYNC_OK;
    for (bool is_first = true; status == MESHSYNC_OK; is_first = false) {
        uint32_t number = 0;
        status = msy_paths_next(&sum->paths, sum->txn, &at);
        if (status == MESHSYNC_OK && (is_first || strcmp(listed, at.collection) != 0)) {
            memcpy(listed, at.collection, sizeof listed);
            status = msy_control_number(sum->txn, sum->space, msy_key_name(listed), &number);
            status = status == MESHSYNC_OK            ? msy_collection_list_add(list, number)
                     : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                      : status;
        }
    }
    return status == MESHSYNC_E_END ? msy_collection_list_finish(list) : status;
}

/* Like sum_all(), but reads only sum->paths. */
static meshsync_status sum_derive_all(struct sum *sum, uint8_t running[MESHSYNC_DIGEST_BYTES],
                                      uint64_t *entries)
{
    struct msy_collection_list list = {
        .alloc = sum->leaf.alloc, .txn = sum->txn, .space = sum->space};
    meshsync_status status = sum_list(sum, &list);
    const uint32_t mark = msy_store_mark(sum->txn);
    for (uint32_t i = 0; i < list.count && status == MESHSYNC_OK; i++) {
        uint8_t digest[32];
        msy_store_release(sum->txn, mark);
        sum->name = list.items[i].name;
        status = sum_derive(sum, sum->name, list.items[i].number, digest);
        if (status == MESHSYNC_OK && sum->entries > 0) {
            msy_digest_add(running, sum->name, digest);
            *entries += sum->entries;
        }
    }
    msy_collection_list_fini(&list);
    return status;
}

/* Allocates the state for computing a digest. The caller must pass *out to sum_close(), even after
 * a failure. */
static meshsync_status sum_open(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                struct sum **out)
{
    struct sum *sum = (struct sum *)msy_new(alloc, sizeof *sum);
    *out = sum;
    if (sum == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    sum->txn = txn;
    sum->space = space;
    msy_paths_init(&sum->paths, alloc);
    msy_leaf_init(&sum->leaf, alloc);
    msy_change_init(&sum->change, alloc);
    return msy_rewind_init(&sum->rewind, alloc, txn, space);
}

static void sum_close(struct msy_alloc *alloc, struct sum *sum)
{
    if (sum != NULL) {
        msy_rewind_fini(&sum->rewind);
        msy_change_fini(&sum->change);
        msy_paths_fini(&sum->paths);
        msy_leaf_fini(&sum->leaf);
        msy_free(alloc, sum, sizeof *sum);
    }
}

static bool sum_cut_has(const void *cut, uint64_t lsn)
{
    return msy_cut_has((const struct msy_cut *)cut, lsn);
}

/* Finds the paths that were written after the cut, if that is less work than reading all. */
static meshsync_status sum_narrow(struct sum *sum)
{
    struct msy_tag_extent now = {.space = sum->space};
    uint8_t digest[MESHSYNC_DIGEST_BYTES] = {0};
    uint64_t entries = 0;
    bool totals = false;
    meshsync_status status = msy_history_last_lsn(sum->txn, &now.last);
    if (status == MESHSYNC_OK) {
        status = msy_access_totals(sum->txn, sum->space, NULL, NULL, &totals);
    }
    if (status == MESHSYNC_OK) {
        status = msy_collections_digest(sum->txn, sum->space, digest, &entries);
    }
    now.from = now.last + 1;
    msy_paths_reset(&sum->paths, totals != sum->totals);
    msy_paths_add_between(&sum->paths, msy_extent_of_cut(sum->space, sum->cut), now);
    return status == MESHSYNC_OK ? msy_paths_collect(&sum->paths, sum->txn, entries) : status;
}

static meshsync_status sum_cut(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               bool derives, uint8_t digest[MESHSYNC_DIGEST_BYTES],
                               uint64_t *entries)
{
    struct sum *sum = NULL;
    memset(digest, 0, MESHSYNC_DIGEST_BYTES);
    *entries = 0;
    meshsync_status status = sum_open(cut->gaps.alloc, txn, space, &sum);
    if (status == MESHSYNC_OK) {
        status = msy_cut_in_log(cut, txn, space, MSY_WATERMARKS_HIGHEST);
    }
    if (status == MESHSYNC_OK) { /* Hash counters as the space did at the cut, so that upgrading the
                                    space does not change an old cut's digest. */
        status = msy_access_totals(txn, space, sum_cut_has, cut, &sum->totals);
    }
    if (status == MESHSYNC_OK) {
        sum->cut = cut;
        status = msy_cut_open_history(cut, &sum->rewind);
    }
    status = status == MESHSYNC_OK && derives ? sum_narrow(sum) : status;
    if (status == MESHSYNC_OK) {
        status = (sum->paths.all ? sum_all : sum_derive_all)(sum, digest, entries);
    }
    sum_close(cut->gaps.alloc, sum);
    return status;
}

meshsync_status msy_cut_digest(const struct msy_cut *cut, struct msy_store_txn *txn, uint32_t space,
                               uint8_t digest[MESHSYNC_DIGEST_BYTES], uint64_t *entries)
{
    return sum_cut(cut, txn, space, false, digest, entries);
}

meshsync_status msy_cut_digest_derive(const struct msy_cut *cut, struct msy_store_txn *txn,
                                      uint32_t space, uint8_t digest[MESHSYNC_DIGEST_BYTES])
{
    uint64_t entries = 0;
    return sum_cut(cut, txn, space, true, digest, &entries);
}

meshsync_status msy_cut_sum_leaves(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, uint32_t collection, struct msy_lthash *sums,
                                   uint64_t *entries)
{
    struct sum *sum = NULL;
    uint8_t digest[32];
    meshsync_status status = sum_open(alloc, txn, space, &sum);
    if (status == MESHSYNC_OK) {
        sum->totals = true;
        status = sum_collection(sum, collection, digest);
        *sums = sum->dots;
        *entries = sum->entries;
    }
    sum_close(alloc, sum);
    return status;
}
