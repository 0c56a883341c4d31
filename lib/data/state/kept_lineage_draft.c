/* SPDX-License-Identifier: Apache-2.0 */
/* Summarizes tagged commits in a lineage record. */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum {
    /* These two keep a record below the size of a value. */
    SUMMARY_SPANS_MAX = 32768,
    SUMMARY_BYTES_MAX = 2 << 20,
    /* A busy collection must leave room for the others. */
    SUMMARY_COLLECTION_BYTES_MAX = 512 << 10,
    /* Of a longer series of equal commits, the first and the last few give the same steps. */
    SUMMARY_REPEATS_MAX = 64,
    SUMMARY_BUCKETS = 1021
};

/* Commits with equal collections and metadata. */
struct summary_run {
    size_t at, len;
    size_t commit; /* The offset of its earliest commit so far. */
    uint64_t lsn, series, repeats;
};

/* The place of a described commit in the log. */
struct summary_place {
    uint64_t lsn;
    size_t index;
};

struct summary {
    struct msy_kept *kept;
    struct msy_buf spans, commits, runs, keys, ranks, places, names, run;
    struct msy_change change;
    uint8_t hashes[MSY_KEPT_KEYS_BYTES];
    struct msy_change_header header;
    struct msy_keylog history;
    meshsync_lineage lineage;
    uint64_t series; /* Changes with the actor, and at a control change, which may be a tag. */
    bool is_wanted, is_whole;
    struct summary_run known[SUMMARY_BUCKETS];
    size_t used_bytes[SUMMARY_BUCKETS];
};

/* Takes the names from the history, where a control record can stand for a write to a table. */
static meshsync_status summary_ask_history(struct summary *at, uint64_t lsn)
{
    meshsync_history_change change;
    at->history.unread = lsn;
    msy_buf_reset(&at->names);
    meshsync_status status = msy_keylog_next(&at->history, at->kept->txn, &change, NULL);
    for (size_t i = 0; status == MESHSYNC_OK && change.lsn == lsn && i < change.collections_count;
         i++) {
        status =
            msy_buf_append(&at->names, change.collections[i], strlen(change.collections[i]) + 1);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Hashes the keys of a change, unless they are too many or compaction has dropped some. */
static meshsync_status summary_hash_keys(struct summary *at, meshsync_bytes change)
{
    uint8_t hashes[MSY_KEPT_KEYS_BYTES] = {0};
    const meshsync_status status = msy_change_parse(&at->change, change, NULL);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < at->change.ops_count; i++) {
        const struct msy_op *op = &at->change.ops[i];
        const meshsync_bytes name = at->change.collections[op->collection];
        if (name.len == 0) {
            continue;
        }
        const uint32_t hash = msy_kept_hash(name, op->path);
        size_t k = 0;
        while (k < sizeof hashes && msy_get_be32(hashes + k) != 0 &&
               msy_get_be32(hashes + k) != hash) {
            k += sizeof hash;
        }
        if (k == sizeof hashes || op->form == MSY_OP_DROPPED) {
            return MESHSYNC_OK;
        }
        msy_put_be32(hashes + k, hash);
    }
    memcpy(at->hashes, hashes, sizeof hashes);
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Reads a change into `at`. Returns E_FORGOTTEN for a stub. */
static meshsync_status summary_read(struct summary *at, uint64_t lsn)
{
    struct msy_record record;
    struct msy_cursor cursor;
    meshsync_bytes part;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    meshsync_status status = msy_history_record(at->kept->txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    if (msy_change_parse_header(record.change, &at->header, &part, &signature, &body) !=
            MESHSYNC_OK ||
        !msy_change_collections(body, &cursor, &count)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_buf_reset(&at->names);
    msy_buf_reset(&at->run);
    memset(at->hashes, 0, sizeof at->hashes);
    if (at->is_wanted && at->header.meta.len > 0) {
        status = summary_hash_keys(at, record.change);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && msy_mp_str(&cursor, &part); i++) {
        if (part.len == 0 && at->header.meta.len > 0) {
            status = summary_ask_history(at, lsn);
            break;
        }
        status = msy_buf_append(&at->names, part.data, part.len);
        status = status == MESHSYNC_OK && part.len > 0 ? msy_buf_append_u8(&at->names, 0) : status;
    }
    const meshsync_bytes meta = at->names.len > 0 ? at->header.meta : msy_bytes(NULL, 0);
    status = status == MESHSYNC_OK ? msy_mp_put_bin(&at->run, msy_buf_bytes(&at->names)) : status;
    status = status == MESHSYNC_OK ? msy_lineage_read(&at->history.lineage_buf, meta, &at->lineage)
                                   : status;
    if (status != MESHSYNC_OK || at->lineage.notes_count != 1 ||
        strcmp(at->lineage.notes[0].name, "meshsync.request") != 0) {
        return status == MESHSYNC_OK ? msy_mp_put_bin(&at->run, meta) : status;
    }
    /* The mark of an HTTP request differs in every commit, and would fill the record. */
    struct msy_buf plain;
    msy_buf_init(&plain, at->run.alloc, MSY_CHANGE_META_BYTES_MAX);
    at->lineage.notes_count = 0;
    status = msy_lineage_write(&at->lineage, &plain, NULL);
    status = status == MESHSYNC_OK ? msy_mp_put_bin(&at->run, msy_buf_bytes(&plain)) : status;
    msy_buf_fini(&plain);
    return status;
}

static size_t summary_bucket(const struct msy_buf *bytes)
{
    return bytes->len > 0 ? msy_crc32c(0, bytes->data, bytes->len) % SUMMARY_BUCKETS : 0;
}

static meshsync_status summary_add(struct summary *at, uint64_t lsn)
{
    struct summary_run *run = &at->known[summary_bucket(&at->run)];
    size_t *used = &at->used_bytes[summary_bucket(&at->names)];
    const bool is_known =
        run->len == at->run.len && memcmp(at->runs.data + run->at, at->run.data, run->len) == 0;
    uint8_t commit[MSY_KEPT_COMMIT_BYTES];
    msy_put_be32(commit, (uint32_t)(at->spans.len / MSY_KEPT_SPAN_BYTES));
    msy_put_be64(commit + 4, at->header.seq);
    msy_put_be64(commit + 12, at->header.hlc);
    msy_put_be32(commit + 20, (uint32_t)(is_known ? run->at : at->runs.len));
    at->series += at->names.len == 0;
    /* A commit with inputs saw more than the one before it, unless nothing lies between them. */
    const bool repeats = is_known && run->series == at->series &&
                         (at->lineage.inputs_count == 0 || run->lsn == lsn + 1);
    if (repeats && run->repeats == SUMMARY_REPEATS_MAX) {
        memcpy(at->commits.data + run->commit, commit, sizeof commit);
        memcpy(at->keys.data + run->commit / sizeof commit * sizeof at->hashes, at->hashes,
               sizeof at->hashes);
        ((struct summary_place *)(void *)at->places.data)[run->commit / sizeof commit].lsn = lsn;
        run->lsn = lsn;
        return MESHSYNC_OK;
    }
    *used += sizeof commit + (is_known ? 0 : at->run.len);
    if (*used > SUMMARY_COLLECTION_BYTES_MAX ||
        at->commits.len + at->keys.len + at->runs.len > SUMMARY_BYTES_MAX) {
        at->is_whole = at->is_whole && at->names.len == 0;
        return MESHSYNC_OK;
    }
    *run = (struct summary_run){.at = is_known ? run->at : at->runs.len,
                                .len = at->run.len,
                                .commit = at->commits.len,
                                .lsn = lsn,
                                .series = at->series,
                                .repeats = repeats ? run->repeats + 1 : 1};
    meshsync_status status =
        is_known ? MESHSYNC_OK : msy_buf_append(&at->runs, at->run.data, at->run.len);
    status =
        status == MESHSYNC_OK ? msy_buf_append(&at->keys, at->hashes, sizeof at->hashes) : status;
    const struct summary_place place = {lsn, at->commits.len / sizeof commit};
    status = status == MESHSYNC_OK ? msy_buf_append(&at->places, &place, sizeof place) : status;
    return status == MESHSYNC_OK ? msy_buf_append(&at->commits, commit, sizeof commit) : status;
}

/* Visits an actor's changes, from `key` back to the one after `after`. Until a record is wanted,
 * only looks for declared lineage. */
static meshsync_status summary_scan(struct summary *at, struct msy_kept_key key, uint64_t after)
{
    struct msy_store_txn *txn = at->kept->txn;
    const uint32_t mark = msy_store_mark(txn);
    uint64_t missing = key.seq - after;
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK && key.seq > after; key.seq--) {
        uint64_t lsn = 0;
        msy_store_release(txn, mark);
        status = msy_history_stored_until(txn, at->kept->space, &key.actor, &key.seq, &lsn);
        if (status != MESHSYNC_OK || key.seq <= after) {
            break;
        }
        status = summary_read(at, lsn);
        if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_STORE_CORRUPT ||
            status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_LIMIT) {
            status = MESHSYNC_OK; /* The span is then not whole. */
        } else if (status == MESHSYNC_OK && at->is_wanted) {
            missing -= 1;
            status = summary_add(at, lsn);
        } else if (status == MESHSYNC_OK && (at->lineage.inputs_count > 0 ||
                                             at->lineage.job != NULL || at->lineage.run != NULL)) {
            at->is_wanted = true;
            break;
        }
    }
    at->is_whole = at->is_whole && missing == 0;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status summary_span(struct summary *at, const struct msy_kept_key *key)
{
    uint8_t span[MSY_KEPT_SPAN_BYTES];
    const uint64_t after = msy_kept_covered(at->kept, key, false);
    if (after >= key->seq || at->spans.len / sizeof span == SUMMARY_SPANS_MAX) {
        return MESHSYNC_OK;
    }
    at->series += 1;
    at->is_whole = true;
    const meshsync_status status = summary_scan(at, *key, after);
    memcpy(span, &key->actor, sizeof key->actor);
    msy_put_be64(span + 16, after);
    msy_put_be64(span + 24, key->seq);
    span[32] = at->is_whole;
    return status == MESHSYNC_OK ? msy_buf_append(&at->spans, span, sizeof span) : status;
}

static int summary_place_order(const void *left, const void *right)
{
    const struct summary_place *a = left;
    const struct summary_place *b = right;
    return (a->lsn > b->lsn) - (a->lsn < b->lsn);
}

/* Ranks the commits in the order of the log, after those of all known records. Ranks stay close to
 * timestamps, so that they can be compared with the records that have none. */
static meshsync_status summary_rank(struct summary *at)
{
    struct summary_place *places = (void *)at->places.data;
    const size_t count = at->places.len / sizeof *places;
    struct msy_space_origin origin;
    uint64_t rank = at->kept->last_rank;
    meshsync_status status = msy_space_origin(at->kept->txn, at->kept->space, &origin);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_buf_append_be64(&at->ranks, 0);
    }
    if (status != MESHSYNC_OK || count == 0) {
        return status;
    }
    qsort(places, count, sizeof *places, summary_place_order);
    for (size_t i = 0; i < count; i++) {
        const uint8_t *commit = at->commits.data + places[i].index * MSY_KEPT_COMMIT_BYTES;
        rank = msy_kept_after(rank, msy_get_be64(commit + 12));
        /* A snapshot is installed in the order of timestamps. */
        msy_put_be64(at->ranks.data + places[i].index * MSY_KEPT_RANK_BYTES,
                     places[i].lsn <= origin.swap_lsn ? rank | MSY_KEPT_BY_TIME : rank);
    }
    return MESHSYNC_OK;
}

static meshsync_status summary_write(struct summary *at, uint64_t probes, struct msy_buf *array)
{
    meshsync_status status = msy_kept_want_earlier(at->kept);
    const struct msy_kept_key *keys = (void *)at->kept->wanted.data;
    const size_t count = at->kept->wanted.len / sizeof *keys;
    at->is_wanted = at->kept->records.len > 0;
    for (size_t i = 0; i < count && status == MESHSYNC_OK && !at->is_wanted; i++) {
        status = summary_scan(at, keys[i], keys[i].seq > probes ? keys[i].seq - probes : 0);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK && at->is_wanted; i++) {
        status = summary_span(at, &keys[i]);
    }
    status = status == MESHSYNC_OK ? summary_rank(at) : status;
    if (status != MESHSYNC_OK || at->spans.len == 0) {
        return status;
    }
    const struct msy_kept_parts parts = {msy_buf_bytes(&at->spans), msy_buf_bytes(&at->commits),
                                         msy_buf_bytes(&at->runs), msy_buf_bytes(&at->keys),
                                         msy_buf_bytes(&at->ranks)};
    msy_buf_reset(&at->run);
    status = msy_kept_encode(&parts, &at->run);
    status = status == MESHSYNC_OK
                 ? msy_kept_purge(at->kept, msy_buf_bytes(&at->run), UINT64_MAX, array)
                 : status;
    return status == MESHSYNC_OK && array->len == 0 ? msy_kept_encode(&parts, array) : status;
}

meshsync_status msy_kept_draft(struct msy_kept *kept, uint64_t probes, struct msy_buf *array)
{
    struct summary *at = msy_new(array->alloc, sizeof *at);
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->kept = kept;
    msy_buf_init(&at->names, array->alloc, UINT16_MAX);
    msy_buf_init(&at->run, array->alloc, MESHSYNC_VALUE_BYTES_MAX);
    at->spans = at->commits = at->runs = at->keys = at->ranks = at->places = at->run;
    msy_change_init(&at->change, array->alloc);
    const struct msy_keylog_query all = {
        .txn = kept->txn, .space = kept->space, .path = msy_key_name("")};
    meshsync_status status = msy_keylog_init(&at->history, array->alloc, &all, NULL);
    status = status == MESHSYNC_OK ? summary_write(at, probes, array) : status;
    msy_keylog_fini(&at->history);
    msy_buf_fini(&at->spans);
    msy_buf_fini(&at->commits);
    msy_buf_fini(&at->runs);
    msy_buf_fini(&at->keys);
    msy_buf_fini(&at->ranks);
    msy_buf_fini(&at->places);
    msy_change_fini(&at->change);
    msy_buf_fini(&at->names);
    msy_buf_fini(&at->run);
    msy_free(array->alloc, at, sizeof *at);
    return status;
}
