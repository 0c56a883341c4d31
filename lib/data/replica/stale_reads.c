/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates the checks of a commit. A leaf names the last change that wrote it, which usually
 * decides. If a peer wrote last, the log tells whether a local commit came before. */
#include "replica/stale_reads.h"

#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/common.h"
#include "replica/leaf_range.h"
#include "replica/ttl_delete_expired.h"
#include "state/read_set.h"

/* A claim lasts for twice the failed attempt plus the minimum, for a disk sync. The maximum
 * bounds the delay from a process that ended with a claim. */
enum { STALE_CLAIM_MS_MIN = 100, STALE_CLAIM_MS_MAX = 30000 };

struct stale {
    struct msy_commit *at;
    uint64_t lsn, attempt, took_ms;
    struct msy_cursor places;
    meshsync_bytes name;          /* The collection that was examined last. */
    bool covered;                 /* True if a peer wrote last at the current place. */
    bool intact;                  /* True if a value that was read there is still the last write. */
    bool unknown;                 /* True if the history that would decide is gone. */
    meshsync_bytes *covered_keys; /* Owned and sorted. */
    uint32_t covered_count, covered_cap;
};

/* True for a change that a program committed on this node. */
static bool stale_is_local(const struct stale *check, const struct msy_record *record)
{
    return (record->flags & MSY_RECORD_LOCAL) != 0 && record->space == check->at->space->number &&
           !msy_ttl_is_sweep(check->at->replica, record);
}

static meshsync_status stale_visit(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                   bool *changed)
{
    struct stale *check = (struct stale *)user;
    struct msy_record record;
    (void)key;
    *changed = false;
    if (leaf->last_lsn <= check->lsn) {
        check->intact =
            leaf->entries_count > 0 && leaf->entries[leaf->entries_count - 1].lsn == leaf->last_lsn;
        return MESHSYNC_OK;
    }
    check->covered = true;
    const meshsync_status status =
        msy_history_record_head(check->at->replica->txn, leaf->last_lsn, &record);
    /* The change that is being built has no record yet. */
    return status == MESHSYNC_E_NOT_FOUND ||
                   (status == MESHSYNC_OK && stale_is_local(check, &record))
               ? MESHSYNC_E_CONFLICT
               : status;
}

/* Visits one leaf without adding it to the write set, whose capacity is meant for writes. */
static meshsync_status stale_leaf(struct stale *check, uint32_t collection, meshsync_bytes path)
{
    struct msy_replica *replica = check->at->replica;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    const meshsync_bytes key = msy_key_state(bytes, check->at->space->number, collection, path);
    const meshsync_status status = msy_range_visit(replica, key, stale_visit, check);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Examines a path, its ancestors and its descendants. */
static meshsync_status stale_place(struct stale *check, meshsync_bytes place)
{
    struct msy_commit *at = check->at;
    struct msy_collection_state *collection = NULL;
    const meshsync_bytes path = msy_place_path(place, &check->name);
    meshsync_status status =
        msy_replica_collection(at->replica, at->space, check->name, false, &collection);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* The write reports it. */
    }
    check->covered = check->intact = false;
    for (size_t len = 0; status == MESHSYNC_OK && len < path.len;) {
        len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        status = stale_leaf(check, collection->number, msy_bytes(path.data, len));
    }
    if (status == MESHSYNC_OK && (collection->type == MESHSYNC_MAP ||
                                  collection->type == MESHSYNC_SET || collection->mixed)) {
        status = msy_range_each_stored(at->replica, at->space->number, collection->number, path,
                                       stale_visit, check);
        check->intact = false;
    }
    if (status == MESHSYNC_OK && !check->intact) { /* Compaction leaves no trace of a delete. */
        struct msy_watermark watermark;
        status = msy_watermarks_read(at->replica->txn, at->space->number, collection->number,
                                     &watermark);
        check->unknown |= status == MESHSYNC_OK && check->lsn + 1 < watermark.past;
    }
    if (status == MESHSYNC_OK && check->covered) {
        if (!msy_array_grow(at->replica->alloc, &check->covered_keys, &check->covered_cap,
                            check->covered_count + 1, sizeof *check->covered_keys)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        check->covered_keys[check->covered_count++] = msy_place_key(place);
    }
    return status;
}

static bool stale_has_covered_key(struct stale *check, const struct msy_change *change)
{
    uint8_t bytes[MESHSYNC_NAME_BYTES_MAX + 1 + MESHSYNC_PATH_BYTES_MAX];
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const meshsync_bytes name = change->collections[change->ops[i].collection];
        const size_t key_len = msy_path_first_bytes(change->ops[i].path);
        const meshsync_bytes key = {bytes, name.len + 1 + key_len};
        uint32_t at = 0;
        if (name.len == 0 || key_len == 0) {
            continue;
        }
        memcpy(bytes, name.data, name.len);
        bytes[name.len] = 0;
        memcpy(bytes + name.len + 1, change->ops[i].path.data, key_len);
        if (msy_array_find(check->covered_keys, check->covered_count, sizeof key, &key,
                           msy_place_order, &at)) {
            (void)msy_place_path(check->covered_keys[at], &check->name);
            return true;
        }
    }
    return false;
}

static meshsync_status stale_search_log(struct stale *check)
{
    struct msy_store_txn *txn = check->at->replica->txn;
    struct msy_change *change = &check->at->replica->change; /* Unused until the commit ends. */
    struct msy_record record;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = check->lsn + 1; status == MESHSYNC_OK && lsn < check->at->lsn; lsn++) {
        msy_store_release(txn, mark);
        status = msy_history_record_head(txn, lsn, &record);
        if (status != MESHSYNC_OK || !stale_is_local(check, &record)) {
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            continue;
        }
        status = msy_record_lacks_ops(&record) ? MESHSYNC_E_CONFLICT
                                               : msy_history_record(txn, lsn, &record);
        status = status == MESHSYNC_OK ? msy_change_parse(change, record.change, NULL) : status;
        if (status == MESHSYNC_OK && stale_has_covered_key(check, change)) {
            status = MESHSYNC_E_CONFLICT;
        }
    }
    return status;
}

static meshsync_status stale_evaluate(struct stale *check, meshsync_error *error)
{
    struct msy_store_txn *txn = check->at->replica->txn;
    struct msy_cursor places = check->places;
    struct msy_space_origin origin;
    meshsync_status status = msy_space_origin(txn, check->at->space->number, &origin);
    const uint32_t mark = msy_store_mark(txn);
    for (meshsync_bytes place; status == MESHSYNC_OK && msy_place_next(&places, &place);) {
        msy_store_release(txn, mark);
        status = stale_place(check, place);
    }
    if (status == MESHSYNC_OK && (check->unknown || check->lsn < origin.swap_lsn)) {
        return msy_fail_because(error, MESHSYNC_E_CONFLICT, MESHSYNC_REASON_STALE_READ,
                                MSY_STALE_MESSAGE
                                ": the history since then was compacted or replaced by a "
                                "snapshot; repeat the transaction");
    }
    if (status == MESHSYNC_OK && check->covered_count > 0) {
        status = stale_search_log(check);
    }
    return status != MESHSYNC_E_CONFLICT
               ? status
               : msy_fail_because(
                     error, status, MESHSYNC_REASON_STALE_READ,
                     MSY_STALE_MESSAGE
                     ": another commit on this node changed a key of \"%.*s\" that it also "
                     "writes; repeat the transaction, as transact does",
                     (int)check->name.len, (const char *)check->name.data);
}

/* ---- Precedence ---- */

static struct msy_key_claim *stale_claim_of(const struct stale *check, meshsync_bytes place,
                                            uint32_t *hash)
{
    struct msy_replica *replica = check->at->replica;
    const meshsync_bytes key = msy_place_key(place);
    *hash = msy_crc32c(check->at->space->number, key.data, key.len);
    return &replica->key_claims[*hash % (sizeof replica->key_claims / sizeof *replica->key_claims)];
}

static bool stale_is_starved(const struct stale *check)
{
    return (check->attempt & MSY_ATTEMPT_MASK) >= MSY_ATTEMPT_STARVED;
}

static bool stale_must_yield(const struct stale *check)
{
    struct msy_cursor places = check->places;
    for (meshsync_bytes place; check->attempt != 0 && msy_place_next(&places, &place);) {
        uint32_t hash = 0;
        const struct msy_key_claim *claim = stale_claim_of(check, place, &hash);
        /* The difference is also too large once the claim has expired, or the clock went back. */
        if ((claim->hash == hash || claim->hash == 0) &&
            claim->until_ms - check->at->replica->now_ms - 1 < STALE_CLAIM_MS_MAX &&
            (!stale_is_starved(check) || claim->ticket < check->attempt >> MSY_ATTEMPT_BITS)) {
            return true;
        }
    }
    return false;
}

/* Releases the transaction's claims, and makes new ones if it has failed. */
static void stale_claim(const struct stale *check, bool failed)
{
    struct msy_replica *replica = check->at->replica;
    const uint64_t ticket = check->attempt >> MSY_ATTEMPT_BITS;
    const uint64_t lasts_ms = check->took_ms < (STALE_CLAIM_MS_MAX - STALE_CLAIM_MS_MIN) / 2
                                  ? STALE_CLAIM_MS_MIN + 2 * check->took_ms
                                  : STALE_CLAIM_MS_MAX;
    struct msy_cursor places = check->places;
    for (size_t i = 0; i < sizeof replica->key_claims / sizeof *replica->key_claims; i++) {
        if (replica->key_claims[i].ticket == ticket) {
            replica->key_claims[i] = (struct msy_key_claim){0};
        }
    }
    for (meshsync_bytes place; failed && msy_place_next(&places, &place);) {
        uint32_t hash = 0;
        struct msy_key_claim *claim = stale_claim_of(check, place, &hash);
        /* If two of its keys share a slot, the hash 0 claims all keys of that slot. */
        hash = claim->ticket == ticket && claim->hash != hash ? 0 : hash;
        *claim = (struct msy_key_claim){ticket, replica->now_ms + lasts_ms, hash};
    }
}

/* The checks may come from another process. */
static bool stale_parse(struct stale *check, meshsync_bytes checks)
{
    msy_cursor_init(&check->places, checks);
    bool good = msy_cursor_be64(&check->places, &check->lsn) &&
                msy_cursor_be64(&check->places, &check->attempt) &&
                msy_cursor_be64(&check->places, &check->took_ms);
    struct msy_cursor places = check->places;
    for (meshsync_bytes place; good && msy_place_next(&places, &place);) {
        good = msy_path_valid(msy_place_path(place, &check->name)) && check->name.len > 0 &&
               check->name.len <= MESHSYNC_NAME_BYTES_MAX;
    }
    return good && !places.failed;
}

meshsync_status msy_commit_check_reads(struct msy_commit *at, meshsync_bytes checks,
                                       meshsync_error *error)
{
    struct stale check = {.at = at};
    if (!stale_parse(&check, checks)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the checks of the commit are malformed");
    }
    if (stale_must_yield(&check)) {
        return msy_fail_because(error, MESHSYNC_E_CONFLICT, MESHSYNC_REASON_YIELDED,
                                MSY_YIELD_MESSAGE ": repeat the transaction");
    }
    const meshsync_status status = stale_evaluate(&check, error);
    if (stale_is_starved(&check)) {
        stale_claim(&check, status == MESHSYNC_E_CONFLICT);
    }
    msy_free(at->replica->alloc, check.covered_keys,
             check.covered_cap * sizeof *check.covered_keys);
    return status;
}
