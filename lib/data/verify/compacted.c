/* SPDX-License-Identifier: Apache-2.0 */
/* Verification of compacted stores. Defines how a stored leaf (the state of one path) may differ
 * from a replay of the log. Also checks the bitmaps of ops that compacted changes have
 * superseded. */
#include "verify/compacted.h"

#include "state/state.h"
#include "wire/change.h"

enum { COMPACTED_COUNTER = 0x80 }; /* Flag in a leaf's version byte (docs/internals/storage.md). */
static const uint32_t compacted_part_count = UINT32_MAX; /* Special part number for the row that
                                                            counts a change's superseded ops. */

/* A stored leaf whose header has been read. A short leaf appears as one of version 1. */
struct compacted_parts {
    uint8_t version;
    bool is_short; /* If true, `entry` has been read too. */
    uint64_t last_lsn;
    uint64_t count; /* Of entries. */
    struct msy_leaf_entry entry;
    struct msy_cursor rest;
};

static bool compacted_read(meshsync_bytes value, struct compacted_parts *parts)
{
    struct msy_cursor *cursor = &parts->rest;
    uint32_t crc = 0;
    *parts = (struct compacted_parts){.version = 1, .count = 1};
    msy_cursor_init(cursor, value);
    parts->is_short = msy_leaf_read_short(value, &parts->entry);
    if (parts->is_short) {
        parts->last_lsn = parts->entry.lsn;
        cursor->at = cursor->end;
        return true;
    }
    return msy_cursor_be32(cursor, &crc) && msy_cursor_u8(cursor, &parts->version) &&
           msy_cursor_varint(cursor, &parts->last_lsn) && msy_cursor_varint(cursor, &parts->count);
}

/* Returns true if the leaf has no entries and no counter. */
static bool compacted_is_empty(const struct compacted_parts *parts)
{
    return (parts->version & COMPACTED_COUNTER) == 0 && parts->count == 0 &&
           msy_cursor_left(&parts->rest) == 0;
}

/* Sets *name to true if the change at `lsn` belongs to this space and has lost some or all of its
 * ops to compaction. */
static meshsync_status compacted_lacks_ops(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                           bool *name)
{
    struct msy_record record;
    /* The scan of the log has verified the checksum, which would cost too much for each leaf. */
    meshsync_status status = msy_history_record_head(txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        status = msy_history_follow(txn, space, lsn, &record);
    }
    *name = status == MESHSYNC_E_FORGOTTEN ||
            (status == MESHSYNC_OK && record.space == space && msy_record_lacks_ops(&record));
    return status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_compacted_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes value, bool *spent)
{
    struct compacted_parts parts;
    *spent = false;
    if (!msy_store_has_compacted(txn) || !msy_leaf_intact(key, value) ||
        !compacted_read(value, &parts) || !compacted_is_empty(&parts)) {
        return MESHSYNC_OK;
    }
    return compacted_lacks_ops(txn, msy_get_be32(key.data), parts.last_lsn, spent);
}

/* Sets *same if a stored entry yields the value of a replayed one. It may have a stale
 * offset, or refer to a bulk row, which the replay always copies. */
static meshsync_status compacted_same_entry(struct msy_store_txn *txn,
                                            const struct msy_leaf_entry *actual,
                                            const struct msy_leaf_entry *expected, bool *same)
{
    struct msy_record record;
    meshsync_bytes payload = actual->payload;
    meshsync_status status = MESHSYNC_OK;
    *same = false;
    if (actual->lsn != expected->lsn || actual->index != expected->index ||
        actual->kind != expected->kind || actual->payload_len != expected->payload_len ||
        memcmp(actual->op_hash, expected->op_hash, sizeof actual->op_hash) != 0) {
        return MESHSYNC_OK;
    }
    if (payload.data != NULL) {
        *same = msy_bytes_equal(payload, expected->payload);
    } else if (expected->payload.data != NULL) {
        status = msy_history_payload(txn, actual->lsn, actual->index, actual->payload_at,
                                     actual->payload_len, &payload);
        *same = status == MESHSYNC_OK && msy_bytes_equal(payload, expected->payload) &&
                msy_crc32c(0, payload.data, payload.len) == actual->payload_crc;
    } else {
        status = msy_history_record_raw(txn, actual->lsn, &record);
        *same = status == MESHSYNC_OK && actual->payload_crc == expected->payload_crc &&
                msy_record_payload_at(&record, actual->index, actual->payload_at) ==
                    expected->payload_at;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

/* Sets *same if two leaves have equivalent entries and equal counters. */
static meshsync_status compacted_same_rest(struct msy_store_txn *txn,
                                           struct compacted_parts *stored,
                                           struct compacted_parts *replayed, bool *same)
{
    struct msy_cursor *actual = &stored->rest;
    struct msy_cursor *expected = &replayed->rest;
    meshsync_status status = MESHSYNC_OK;
    *same = stored->count == replayed->count;
    for (uint64_t i = 0; i < replayed->count && *same; i++) {
        *same = (stored->is_short || msy_leaf_read_entry(actual, &stored->entry)) &&
                msy_leaf_read_entry(expected, &replayed->entry);
        status = *same ? compacted_same_entry(txn, &stored->entry, &replayed->entry, same) : status;
    }
    *same = *same && msy_bytes_equal(msy_bytes(actual->at, msy_cursor_left(actual)),
                                     msy_bytes(expected->at, msy_cursor_left(expected)));
    return status;
}

meshsync_status msy_compacted_same(struct msy_store_txn *txn, meshsync_bytes key,
                                   meshsync_bytes stored, meshsync_bytes replayed, bool *same)
{
    struct compacted_parts actual;
    struct compacted_parts expected;
    struct msy_watermark watermark;
    *same = stored.len == replayed.len && msy_bytes_equal(stored, replayed);
    if (*same || (stored.len == 0 && !msy_store_has_compacted(txn))) {
        return MESHSYNC_OK;
    }
    if (replayed.len == 0) {
        return msy_compacted_leaf(txn, key, stored, same);
    }
    if (!compacted_read(replayed, &expected)) {
        return MESHSYNC_E_INTERNAL; /* Cannot happen: the log replay encoded this value itself. */
    }
    if (stored.len == 0) {
        meshsync_status status = msy_watermark_read(txn, msy_get_be32(key.data), &watermark);
        *same = status == MESHSYNC_OK && compacted_is_empty(&expected) &&
                expected.last_lsn < watermark.lsn;
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    if (!msy_leaf_intact(key, stored) || !compacted_read(stored, &actual) ||
        actual.version != expected.version || actual.last_lsn < expected.last_lsn ||
        (actual.last_lsn > expected.last_lsn && !msy_store_has_compacted(txn))) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = compacted_same_rest(txn, &actual, &expected, same);
    if (status != MESHSYNC_OK || !*same || actual.last_lsn == expected.last_lsn) {
        return status;
    }
    return compacted_lacks_ops(txn, msy_get_be32(key.data), actual.last_lsn, same);
}

/* ---- Bitmaps of superseded ops ---- */

/* Running summary of one change's superseded-op bitmaps, while their rows are read. */
struct compacted_marks {
    uint64_t lsn; /* 0 before the first row. */
    uint32_t count;
    uint32_t stored_count;
    uint32_t index_max;
};

/* Checks the bitmaps that mark one change's ops as superseded, and increments *damaged if they are
 * wrong. The change must be in this space and must not be fully compacted. The set bits must match
 * the stored count and refer only to existing ops. */
static meshsync_status compacted_end(struct msy_store_txn *txn, uint32_t space,
                                     const struct compacted_marks *marks, struct msy_change *change,
                                     uint64_t *damaged)
{
    struct msy_record record;
    if (marks->lsn == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_record(txn, marks->lsn, &record);
    bool good = status == MESHSYNC_OK && record.space == space && marks->count > 0 &&
                marks->count == marks->stored_count;
    if (good) { /* A fully compacted change fails to parse, and so counts as damage. */
        status = msy_change_parse(change, record.change, NULL);
        good = status == MESHSYNC_OK && marks->index_max < change->ops_count;
    }
    *damaged += good ? 0 : 1;
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

static void compacted_count_marks(struct compacted_marks *marks, uint32_t part,
                                  meshsync_bytes value)
{
    if (part == compacted_part_count) {
        marks->stored_count = value.len == 4 ? msy_get_be32(value.data) : 0;
        return;
    }
    for (uint32_t bit = 0; value.len == MSY_DEAD_PART_BYTES && bit < MSY_DEAD_PART_OPS; bit++) {
        if ((value.data[bit / 8] & (1U << (bit % 8))) != 0) {
            marks->count += 1;
            marks->index_max = part * MSY_DEAD_PART_OPS + bit;
        }
    }
}

static meshsync_status compacted_check_marks(struct msy_store_txn *txn, uint32_t space,
                                             struct msy_change *change, uint64_t *all,
                                             uint64_t *damaged)
{
    uint8_t prefix[5];
    struct compacted_marks marks = {0};
    meshsync_status ended = MESHSYNC_OK;
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    msy_put_be32(prefix, space);
    prefix[4] = MSY_NAME_ROW_DEAD;
    while (msy_store_each(&row)) {
        if (row.key.len != MSY_DEAD_KEY_BYTES) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        const uint64_t lsn = msy_get_be64(row.key.data + 5);
        if (lsn != marks.lsn) {
            row.status = compacted_end(txn, space, &marks, change, damaged);
            *all += marks.count;
            marks = (struct compacted_marks){.lsn = lsn};
        }
        compacted_count_marks(&marks, msy_get_be32(row.key.data + 13), row.value);
    }
    if (row.status == MESHSYNC_OK) {
        ended = compacted_end(txn, space, &marks, change, damaged);
        *all += marks.count;
    }
    return row.status == MESHSYNC_OK ? ended : row.status;
}

meshsync_status msy_compacted_check(struct msy_store_txn *txn, uint32_t space,
                                    struct msy_change *change, uint64_t *damaged)
{
    struct msy_watermark watermark;
    uint64_t all = 0;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) {
        status = compacted_check_marks(txn, space, change, &all, damaged);
        *damaged +=
            watermark.past < watermark.lsn || (status == MESHSYNC_OK && all != watermark.dead) ? 1
                                                                                               : 0;
    }
    *damaged += status == MESHSYNC_E_STORE_CORRUPT ? 1 : 0;
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
