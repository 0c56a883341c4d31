/* SPDX-License-Identifier: Apache-2.0 */
#include "verify/compacted.h"

#include "state/state.h"
#include "wire/change.h"

enum { SPENT_COUNTER = 0x80 }; /* In the version of a leaf (docs/internals/storage.md). */
static const uint32_t spent_part_count = UINT32_MAX; /* The row with the number of all. */

/* A leaf in two parts: who wrote it last, and all else. */
struct spent_parts {
    uint8_t version;
    uint64_t last_lsn;
    meshsync_bytes rest;
};

static bool spent_read(meshsync_bytes value, struct spent_parts *parts)
{
    struct msy_cursor cursor;
    uint32_t crc = 0;
    msy_cursor_init(&cursor, value);
    return msy_cursor_be32(&cursor, &crc) && msy_cursor_u8(&cursor, &parts->version) &&
           msy_cursor_varint(&cursor, &parts->last_lsn) &&
           msy_cursor_bytes(&cursor, msy_cursor_left(&cursor), &parts->rest);
}

/* No entry, and no counter. */
static bool spent_is_empty(const struct spent_parts *parts)
{
    return (parts->version & SPENT_COUNTER) == 0 && parts->rest.len == 1 &&
           parts->rest.data[0] == 0;
}

/* Or a change of which the op at that path may be gone. */
static meshsync_status spent_is_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                     bool *name)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    *name = status == MESHSYNC_OK && record.space == space && msy_record_lacks_ops(&record);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_spent_leaf(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value,
                               bool *spent)
{
    struct spent_parts parts;
    *spent = false;
    if (!msy_store_forgot(txn) || !msy_leaf_intact(key, value) || !spent_read(value, &parts) ||
        !spent_is_empty(&parts)) {
        return MESHSYNC_OK;
    }
    return spent_is_name(txn, msy_get_be32(key.data), parts.last_lsn, spent);
}

meshsync_status msy_spent_same(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes stored,
                               meshsync_bytes replayed, bool *same)
{
    struct spent_parts is;
    struct spent_parts should;
    struct msy_floor floor;
    *same = stored.len == replayed.len && msy_bytes_equal(stored, replayed);
    if (*same || !msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    if (replayed.len == 0) {
        return msy_spent_leaf(txn, key, stored, same);
    }
    if (!spent_read(replayed, &should)) {
        return MESHSYNC_E_INTERNAL; /* The replay wrote it. */
    }
    if (stored.len == 0) {
        meshsync_status status = msy_floor_read(txn, msy_get_be32(key.data), &floor);
        *same = status == MESHSYNC_OK && spent_is_empty(&should) && should.last_lsn < floor.lsn;
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    if (!msy_leaf_intact(key, stored) || !spent_read(stored, &is) || is.version != should.version ||
        is.last_lsn < should.last_lsn || !msy_bytes_equal(is.rest, should.rest)) {
        return MESHSYNC_OK;
    }
    return spent_is_name(txn, msy_get_be32(key.data), is.last_lsn, same);
}

/* ---- Notes ---- */

/* The notes of one change, as far as they were read. */
struct spent_notes {
    uint64_t lsn; /* 0: none. */
    uint32_t count;
    uint32_t said;
    uint32_t index_max;
};

/* Are they those of a whole change of the space that has these ops? */
static meshsync_status spent_end(struct msy_store_txn *txn, uint32_t space,
                                 const struct spent_notes *notes, struct msy_change *change,
                                 uint64_t *damaged)
{
    struct msy_record record;
    if (notes->lsn == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_record(txn, notes->lsn, &record);
    bool good = status == MESHSYNC_OK && record.space == space && notes->count > 0 &&
                notes->count == notes->said;
    if (good) { /* That of a name cannot be parsed. */
        status = msy_change_parse(change, record.change, NULL);
        good = status == MESHSYNC_OK && notes->index_max < change->ops_count;
    }
    *damaged += good ? 0 : 1;
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

static void spent_note(struct spent_notes *notes, uint32_t part, meshsync_bytes value)
{
    if (part == spent_part_count) {
        notes->said = value.len == 4 ? msy_get_be32(value.data) : 0;
        return;
    }
    for (uint32_t bit = 0; value.len == MSY_DEAD_PART_BYTES && bit < MSY_DEAD_PART_OPS; bit++) {
        if ((value.data[bit / 8] & (1U << (bit % 8))) != 0) {
            notes->count += 1;
            notes->index_max = part * MSY_DEAD_PART_OPS + bit;
        }
    }
}

static meshsync_status spent_check_notes(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_change *change, uint64_t *all,
                                         uint64_t *damaged)
{
    uint8_t prefix[5];
    struct spent_notes notes = {0};
    meshsync_status ended = MESHSYNC_OK;
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = msy_bytes(prefix, sizeof prefix)};
    msy_put_be32(prefix, space);
    prefix[4] = MSY_NAME_ROW_DEAD;
    while (msy_store_each(&row)) {
        if (row.key.len != MSY_DEAD_KEY_BYTES) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        const uint64_t lsn = msy_get_be64(row.key.data + 5);
        if (lsn != notes.lsn) {
            row.status = spent_end(txn, space, &notes, change, damaged);
            *all += notes.count;
            notes = (struct spent_notes){.lsn = lsn};
        }
        spent_note(&notes, msy_get_be32(row.key.data + 13), row.value);
    }
    if (row.status == MESHSYNC_OK) {
        ended = spent_end(txn, space, &notes, change, damaged);
        *all += notes.count;
    }
    return row.status == MESHSYNC_OK ? ended : row.status;
}

meshsync_status msy_spent_check(struct msy_store_txn *txn, uint32_t space,
                                struct msy_change *change, uint64_t *damaged)
{
    struct msy_floor floor;
    uint64_t all = 0;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_floor_read(txn, space, &floor);
    if (status == MESHSYNC_OK) {
        status = spent_check_notes(txn, space, change, &all, damaged);
        *damaged += floor.past < floor.lsn || (status == MESHSYNC_OK && all != floor.dead) ? 1 : 0;
    }
    *damaged += status == MESHSYNC_E_STORE_CORRUPT ? 1 : 0;
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
