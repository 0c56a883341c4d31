/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates the checks of a commit. The leaf of a single value names the last change that wrote it,
 * which usually decides. For a range or a map, the changes since the read are searched instead, so
 * that the cost does not grow with the data. */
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
    const struct msy_request *request;
    uint64_t lsn, rewrites, attempt, took_ms;
    struct msy_cursor spans;
    meshsync_bytes name; /* The collection that was examined last. */
    bool intact;         /* True if the value that was read at the path is still the last write. */
    bool swept;          /* True if the removal of an expired value is the last write there. */
    bool unknown;        /* True if the history that would decide is gone. */
    struct msy_read_span *open; /* Owned and sorted. The spans that only the changes can decide. */
    uint32_t open_count, open_cap;
};

/* ---- Leaves ---- */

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
    const meshsync_status status =
        msy_history_record_head(check->at->replica->txn, leaf->last_lsn, &record);
    check->swept = status == MESHSYNC_OK && msy_ttl_is_sweep(check->at->replica, &record);
    /* The change that is being built has no record yet. */
    return status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && !check->swept)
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

/* Decides a span by its leaf, or adds it to the open ones. */
static meshsync_status stale_span(struct stale *check, const struct msy_read_span *span)
{
    struct msy_commit *at = check->at;
    struct msy_collection_state *collection = NULL;
    const meshsync_bytes path = msy_place_path(span->low, &check->name);
    meshsync_status status = MESHSYNC_OK;
    if (check->name.len > 0) {
        status = msy_replica_collection(at->replica, at->space, check->name, false, &collection);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It never had data. */
    }
    const uint32_t number = collection != NULL ? collection->number : MSY_WATERMARKS_HIGHEST;
    const bool is_leaf =
        span->high.len == 0 && collection != NULL && !collection->mixed &&
        (collection->type == MESHSYNC_REGISTER || collection->type == MESHSYNC_COUNTER);
    check->swept = check->intact = false;
    status = is_leaf ? stale_leaf(check, number, path) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !check->intact) { /* Compaction leaves no trace of a delete. */
        struct msy_watermark watermark;
        status = msy_watermarks_read(at->replica->txn, at->space->number, number, &watermark);
        check->unknown |= status == MESHSYNC_OK && check->lsn + 1 < watermark.past;
    }
    if (status == MESHSYNC_OK && (!is_leaf || check->swept)) {
        if (!msy_array_grow(at->replica->alloc, &check->open, &check->open_cap,
                            check->open_count + 1, sizeof *check->open)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        check->open[check->open_count++] = *span;
    }
    return status;
}

/* ---- Changes ---- */

/* True if a write of this path, which may affect its descendants, touches an open span. */
static bool stale_touches(struct stale *check, meshsync_bytes name, meshsync_bytes path)
{
    uint8_t bytes[MESHSYNC_NAME_BYTES_MAX + 1 + MESHSYNC_PATH_BYTES_MAX];
    const meshsync_bytes place = {bytes, name.len + 1 + path.len};
    if (name.len == 0 || path.len == 0 || place.len > sizeof bytes) {
        return false;
    }
    memcpy(bytes, name.data, name.len);
    bytes[name.len] = 0;
    memcpy(bytes + name.len + 1, path.data, path.len);
    uint32_t low = 0;
    for (uint32_t high = check->open_count; low < high;) {
        const uint32_t middle = low + (high - low) / 2;
        if (msy_read_span_precedes(&check->open[middle], place)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == check->open_count || (msy_bytes_compare(check->open[low].low, place) > 0 &&
                                     !msy_place_starts(check->open[low].low, place))) {
        return false;
    }
    check->name = name;
    return true;
}

static meshsync_status stale_search_log(struct stale *check)
{
    struct msy_replica *replica = check->at->replica;
    struct msy_change *change = &replica->change; /* Unused until the commit ends. */
    struct msy_record record;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(replica->txn);
    for (uint64_t lsn = check->at->lsn - 1; status == MESHSYNC_OK && lsn > check->lsn; lsn--) {
        msy_store_release(replica->txn, mark);
        status = msy_history_record_head(replica->txn, lsn, &record);
        /* The watermarks have shown that compacted ops are those of other collections. */
        if (status != MESHSYNC_OK || record.space != check->at->space->number ||
            msy_record_is_stub(&record) || msy_ttl_is_sweep(replica, &record)) {
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            continue;
        }
        status = msy_history_record(replica->txn, lsn, &record);
        status = status == MESHSYNC_OK ? msy_change_parse(change, record.change, NULL) : status;
        for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
            const struct msy_op *op = &change->ops[i];
            if (op->form != MSY_OP_DROPPED &&
                stale_touches(check, change->collections[op->collection], op->path)) {
                status = MESHSYNC_E_CONFLICT;
            }
        }
    }
    return status;
}

static meshsync_status stale_search_group(struct stale *check, const struct msy_group_so_far *group)
{
    struct msy_intent intent;
    for (uint32_t i = 0; i < group->count; i++) {
        for (size_t at = 0;
             !group->refused[i] && msy_request_next(group->events[i].request, &at, &intent);) {
            if (stale_touches(check, intent.collection, intent.path)) {
                return MESHSYNC_E_CONFLICT;
            }
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status stale_fail(const char *cause, meshsync_error *error)
{
    return msy_fail_because(error, MESHSYNC_E_CONFLICT, MESHSYNC_REASON_STALE_READ,
                            MSY_STALE_MESSAGE ": %s; repeat the transaction, as transact does",
                            cause);
}

static meshsync_status stale_evaluate(struct stale *check, const struct msy_group_so_far *group,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = check->at->replica->txn;
    struct msy_cursor spans = check->spans;
    struct msy_space_origin origin;
    uint64_t rewrites = 0;
    meshsync_status status = msy_space_origin(txn, check->at->space->number, &origin);
    if (status == MESHSYNC_OK) {
        status = msy_reads_rewrites(txn, check->at->space->number, &rewrites);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (check->lsn < origin.swap_lsn) {
        return stale_fail("the history since then was replaced by a snapshot", error);
    }
    if (rewrites != check->rewrites) {
        return stale_fail("an access decision or a repair has changed the data since then", error);
    }
    const uint32_t mark = msy_store_mark(txn);
    const bool quiet = check->lsn + 1 == check->at->lsn && group->count == 0;
    for (struct msy_read_span span;
         !quiet && status == MESHSYNC_OK && msy_read_span_next(&spans, &span);) {
        msy_store_release(txn, mark);
        status = stale_span(check, &span);
    }
    if (status == MESHSYNC_OK && check->unknown) {
        return stale_fail("the history since then was compacted", error);
    }
    if (status == MESHSYNC_OK && check->open_count > 0) {
        status = stale_search_group(check, group);
        status = status == MESHSYNC_OK ? stale_search_log(check) : status;
    }
    return status != MESHSYNC_E_CONFLICT
               ? status
               : msy_fail_because(error, status, MESHSYNC_REASON_STALE_READ,
                                  MSY_STALE_MESSAGE
                                  ": another commit has changed what it read in \"%.*s\"; repeat "
                                  "the transaction, as transact does",
                                  (int)check->name.len, (const char *)check->name.data);
}

/* ---- Precedence ---- */

/* Finds the claim on a key. With an empty key it is on the collection, and with an empty name too,
 * on the space. */
static struct msy_key_claim *stale_claim_of(const struct stale *check, meshsync_bytes name,
                                            meshsync_bytes key, uint32_t *hash)
{
    struct msy_replica *replica = check->at->replica;
    *hash = msy_crc32c(check->at->space->number, name.data, name.len);
    *hash = msy_crc32c(*hash, key.data, key.len);
    return &replica->key_claims[*hash % (sizeof replica->key_claims / sizeof *replica->key_claims)];
}

static bool stale_is_starved(const struct stale *check)
{
    return (check->attempt & MSY_ATTEMPT_MASK) >= MSY_ATTEMPT_STARVED;
}

static bool stale_outranks(const struct stale *check, const struct msy_key_claim *claim)
{
    /* The difference is also too large once the claim has expired, or the clock went back. */
    return claim->until_ms - check->at->replica->now_ms - 1 < STALE_CLAIM_MS_MAX &&
           (!stale_is_starved(check) || claim->ticket < check->attempt >> MSY_ATTEMPT_BITS);
}

static bool stale_is_claimed(const struct stale *check, meshsync_bytes name, meshsync_bytes path,
                             size_t key_len)
{
    uint32_t hash = 0;
    const struct msy_key_claim *claim =
        stale_claim_of(check, name, msy_bytes(path.data, key_len), &hash);
    return (claim->hash == hash || claim->hash == 0) && stale_outranks(check, claim);
}

static bool stale_must_yield(const struct stale *check)
{
    struct msy_intent intent;
    for (size_t at = 0; check->attempt != 0 && msy_request_next(check->request, &at, &intent);) {
        const meshsync_bytes name = intent.collection;
        if (name.len > 0 &&
            (stale_is_claimed(check, name, intent.path, msy_path_first_bytes(intent.path)) ||
             stale_is_claimed(check, name, intent.path, 0) ||
             stale_is_claimed(check, msy_bytes(name.data, 0), intent.path, 0))) {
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
    struct msy_cursor spans = check->spans;
    for (size_t i = 0; i < sizeof replica->key_claims / sizeof *replica->key_claims; i++) {
        if (replica->key_claims[i].ticket == ticket) {
            replica->key_claims[i] = (struct msy_key_claim){0};
        }
    }
    for (struct msy_read_span span; failed && msy_read_span_next(&spans, &span);) {
        uint32_t hash = 0;
        meshsync_bytes name;
        meshsync_bytes key = msy_place_path(span.low, &name);
        key.len = span.high.len == 0 ? msy_path_first_bytes(key) : 0;
        struct msy_key_claim *claim = stale_claim_of(check, name, key, &hash);
        if (!stale_outranks(check, claim)) {
            /* If two of its keys share a slot, the hash 0 claims all keys of that slot. */
            hash = claim->ticket == ticket && claim->hash != hash ? 0 : hash;
            *claim = (struct msy_key_claim){ticket, replica->now_ms + lasts_ms, hash};
        }
    }
}

/* The checks may come from another process. Unsorted spans can only make its own check miss. */
static bool stale_parse(struct stale *check)
{
    msy_cursor_init(&check->spans, check->request->checks);
    bool good = msy_cursor_be64(&check->spans, &check->lsn) &&
                msy_cursor_be64(&check->spans, &check->rewrites) &&
                msy_cursor_be64(&check->spans, &check->attempt) &&
                msy_cursor_be64(&check->spans, &check->took_ms);
    struct msy_cursor spans = check->spans;
    for (struct msy_read_span span; good && msy_cursor_left(&spans) > 0;) {
        if (!msy_read_span_next(&spans, &span)) {
            return false;
        }
        const meshsync_bytes path = msy_place_path(span.low, &check->name);
        good = check->name.len <= MESHSYNC_NAME_BYTES_MAX &&
               (span.high.len > 0 ? path.data != NULL : msy_path_valid(path));
    }
    return good;
}

meshsync_status msy_commit_check_reads(struct msy_commit *at, const struct msy_request *request,
                                       const struct msy_group_so_far *group, meshsync_error *error)
{
    struct stale check = {.at = at, .request = request};
    if (!stale_parse(&check)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the checks of the commit are malformed");
    }
    if (stale_must_yield(&check)) {
        return msy_fail_because(error, MESHSYNC_E_CONFLICT, MESHSYNC_REASON_YIELDED,
                                MSY_YIELD_MESSAGE ": repeat the transaction");
    }
    const meshsync_status status = stale_evaluate(&check, group, error);
    if (stale_is_starved(&check)) {
        stale_claim(&check, status == MESHSYNC_E_CONFLICT);
    }
    msy_free(at->replica->alloc, check.open, check.open_cap * sizeof *check.open);
    return status;
}
