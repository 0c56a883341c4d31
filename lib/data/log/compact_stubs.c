/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes and decodes the rows that hold the stubs of compacted changes. Row layout:
 *
 *   header      u8 3, or 4 if the row replaced a corrupt row and stubs were lost;
 *               u8 number of writers; u8 number of stubs
 *   per writer  be32 space, actor 16, be64 base seq
 *   per stub    u8 slot and flags, u8 writer index, u8 offset from the base seq, hash 32
 *
 * The stubs are sorted by LSN.
 */
#include "log/compact_stubs.h"

enum {
    STUBS_INTACT = MSY_RECORD_VERSION + 1, /* Distinct from the version byte of any full log
                                              record. */
    STUBS_LOSSY = STUBS_INTACT + 1,
    STUBS_LSNS = 32,
    STUBS_SLOT_MASK = STUBS_LSNS - 1, /* Mask for the slot within the row. */
    STUBS_FLAGS_SHIFT = 5,            /* The flags are stored above the slot bits. */
    STUBS_KEY_BYTES = 13,
    STUBS_HEAD_BYTES = 3,
    STUBS_WRITER_BYTES = 28,
    STUBS_ENTRY_BYTES = 35,
    STUBS_ROW_BYTES_MAX = STUBS_HEAD_BYTES + STUBS_LSNS * (STUBS_WRITER_BYTES + STUBS_ENTRY_BYTES)
};

struct stubs_row {
    uint64_t first; /* LSN of the row's first slot. */
    uint32_t count;
    bool lossy;
    struct stubs_entry {
        uint64_t lsn;
        uint32_t space;
        uint32_t flags;
        struct msy_tip tip;
    } names[STUBS_LSNS];
};

/* Builds the key of the row that holds the stub for `lsn`. A row can hold stubs of several spaces,
 * so the key uses space number 0, which no space has. */
static meshsync_bytes stubs_key(uint8_t key[STUBS_KEY_BYTES], uint64_t lsn)
{
    msy_put_be32(key, 0);
    key[4] = MSY_NAME_ROW_STUBS;
    msy_put_be64(key + 5, lsn / STUBS_LSNS);
    return msy_bytes(key, STUBS_KEY_BYTES);
}

/* Decodes stub i of a validated row. */
static void stubs_entry(meshsync_bytes value, uint64_t first, uint32_t i, struct stubs_entry *stub)
{
    const uint8_t *writers = value.data + STUBS_HEAD_BYTES;
    const uint8_t *at =
        writers + (size_t)value.data[1] * STUBS_WRITER_BYTES + (size_t)i * STUBS_ENTRY_BYTES;
    const uint8_t *writer = writers + (size_t)at[1] * STUBS_WRITER_BYTES;
    stub->lsn = first + (at[0] & STUBS_SLOT_MASK);
    stub->flags = at[0] >> STUBS_FLAGS_SHIFT;
    stub->space = msy_get_be32(writer);
    memcpy(stub->tip.actor.id, writer + 4, sizeof stub->tip.actor.id);
    stub->tip.seq = msy_get_be64(writer + 20) + at[2];
    memcpy(stub->tip.hash, at + 3, sizeof stub->tip.hash);
}

/* Validates a row of stubs (compacted changes). The stubs' slot numbers must be strictly ascending,
 * which also bounds the number of stubs. */
static bool stubs_valid(meshsync_bytes value)
{
    if (value.len < STUBS_HEAD_BYTES || value.data[0] < STUBS_INTACT ||
        value.data[0] > STUBS_LOSSY || value.data[2] > STUBS_LSNS ||
        value.len != STUBS_HEAD_BYTES + (size_t)value.data[1] * STUBS_WRITER_BYTES +
                         (size_t)value.data[2] * STUBS_ENTRY_BYTES) {
        return false;
    }
    const uint8_t *at = value.data + STUBS_HEAD_BYTES + (size_t)value.data[1] * STUBS_WRITER_BYTES;
    for (int32_t i = 0, last = -1; i < value.data[2]; i++, at += STUBS_ENTRY_BYTES) {
        if (at[1] >= value.data[1] || (at[0] & STUBS_SLOT_MASK) <= last) {
            return false;
        }
        last = at[0] & STUBS_SLOT_MASK;
    }
    return true;
}

static meshsync_status stubs_row(struct msy_store_txn *txn, uint64_t lsn, meshsync_bytes *value)
{
    uint8_t key[STUBS_KEY_BYTES];
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, stubs_key(key, lsn), value);
    return status == MESHSYNC_OK && !stubs_valid(*value) ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_stubs_get(struct msy_store_txn *txn, uint64_t lsn, struct msy_record *record)
{
    meshsync_bytes value;
    meshsync_status status = stubs_row(txn, lsn, &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint8_t *at = value.data + STUBS_HEAD_BYTES + (size_t)value.data[1] * STUBS_WRITER_BYTES;
    for (uint32_t i = 0; i < value.data[2]; i++, at += STUBS_ENTRY_BYTES) {
        if ((at[0] & STUBS_SLOT_MASK) == lsn % STUBS_LSNS) {
            struct stubs_entry stub;
            stubs_entry(value, lsn - lsn % STUBS_LSNS, i, &stub);
            memset(record, 0, sizeof *record);
            record->all = value;
            record->space = stub.space;
            record->flags = stub.flags;
            record->hash = at + 3;
            return MESHSYNC_OK;
        }
    }
    return value.data[0] == STUBS_LOSSY ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_E_NOT_FOUND;
}

void msy_record_stub_tip(const struct msy_record *record, struct msy_tip *tip)
{
    struct stubs_entry stub;
    const uint8_t *names =
        record->all.data + STUBS_HEAD_BYTES + (size_t)record->all.data[1] * STUBS_WRITER_BYTES;
    stubs_entry(record->all, 0, (uint32_t)((record->hash - names) / STUBS_ENTRY_BYTES), &stub);
    *tip = stub.tip;
}

meshsync_status msy_stubs_next(struct msy_store_txn *txn, uint64_t *lsn, uint64_t until)
{
    uint8_t from[STUBS_KEY_BYTES];
    uint64_t found = 0;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_E_END;
    }
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .from = stubs_key(from, *lsn)};
    row.prefix = msy_bytes(from, STUBS_KEY_BYTES - 8);
    while (msy_store_each(&row)) {
        if (row.key.len != STUBS_KEY_BYTES || !stubs_valid(row.value)) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        const uint64_t first = msy_get_be64(row.key.data + 5) * STUBS_LSNS;
        for (uint32_t i = 0; i < row.value.data[2] && found == 0; i++) {
            struct stubs_entry stub;
            stubs_entry(row.value, first, i, &stub);
            found = stub.lsn >= *lsn ? stub.lsn : 0;
        }
        row.status = found != 0 || first >= until ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    if (row.status != MESHSYNC_OK || found == 0 || found >= until) {
        return row.status == MESHSYNC_OK ? MESHSYNC_E_END : row.status;
    }
    *lsn = found;
    return MESHSYNC_OK;
}

meshsync_status msy_stubs_last(struct msy_store_txn *txn, uint64_t *lsn)
{
    uint8_t end_key[STUBS_KEY_BYTES];
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *lsn = 0;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek_before(iter, stubs_key(end_key, UINT64_MAX), &key, &value);
    if (status == MESHSYNC_OK && key.len == STUBS_KEY_BYTES &&
        memcmp(key.data, end_key, STUBS_KEY_BYTES - 8) == 0) {
        status = stubs_valid(value) && value.data[2] > 0 ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
        if (status == MESHSYNC_OK) {
            struct stubs_entry stub;
            stubs_entry(value, msy_get_be64(key.data + 5) * STUBS_LSNS, value.data[2] - 1U, &stub);
            *lsn = stub.lsn;
        }
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Writing ---- */

static meshsync_status stubs_load(struct msy_store_txn *txn, uint64_t lsn, struct stubs_row *row)
{
    meshsync_bytes value;
    meshsync_status status = stubs_row(txn, lsn, &value);
    row->first = lsn - lsn % STUBS_LSNS;
    row->count = 0;
    row->lossy = status == MESHSYNC_OK && value.data[0] == STUBS_LOSSY;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < value.data[2]; i++) {
        stubs_entry(value, row->first, i, &row->names[i]);
        row->count = i + 1;
    }
    return status;
}

/* Finds or adds the writer entry (space, actor, base seq) for a stub in the row being encoded, and
 * returns its index. *offset receives the stub's seq minus the entry's base seq. */
static uint8_t stubs_writer(uint8_t *value, const struct stubs_entry *stub, uint8_t *offset)
{
    uint8_t i = 0;
    uint8_t *writer = value + STUBS_HEAD_BYTES;
    for (; i < value[1]; i++, writer += STUBS_WRITER_BYTES) {
        const uint64_t seq = msy_get_be64(writer + 20);
        if (msy_get_be32(writer) == stub->space && stub->tip.seq >= seq &&
            stub->tip.seq - seq <= UINT8_MAX &&
            memcmp(writer + 4, stub->tip.actor.id, sizeof stub->tip.actor.id) == 0) {
            *offset = (uint8_t)(stub->tip.seq - seq);
            return i;
        }
    }
    msy_put_be32(writer, stub->space);
    memcpy(writer + 4, stub->tip.actor.id, sizeof stub->tip.actor.id);
    msy_put_be64(writer + 20, stub->tip.seq);
    value[1] += 1;
    *offset = 0;
    return i;
}

static meshsync_status stubs_write(struct msy_store_txn *txn, const struct stubs_row *row)
{
    uint8_t key[STUBS_KEY_BYTES];
    uint8_t value[STUBS_ROW_BYTES_MAX];
    uint8_t writers[STUBS_LSNS];
    uint8_t offset[STUBS_LSNS];
    if (row->count == 0) {
        return msy_store_del(txn, MSY_TABLE_NAMES, stubs_key(key, row->first));
    }
    value[0] = row->lossy ? STUBS_LOSSY : STUBS_INTACT;
    value[1] = 0;
    value[2] = (uint8_t)row->count;
    for (uint32_t i = 0; i < row->count; i++) {
        writers[i] = stubs_writer(value, &row->names[i], &offset[i]);
    }
    uint8_t *at = value + STUBS_HEAD_BYTES + (size_t)value[1] * STUBS_WRITER_BYTES;
    for (uint32_t i = 0; i < row->count; i++, at += STUBS_ENTRY_BYTES) {
        const struct stubs_entry *stub = &row->names[i];
        at[0] = (uint8_t)((stub->flags << STUBS_FLAGS_SHIFT) | (stub->lsn % STUBS_LSNS));
        at[1] = writers[i];
        at[2] = offset[i];
        memcpy(at + 3, stub->tip.hash, sizeof stub->tip.hash);
    }
    return msy_store_put(txn, MSY_TABLE_NAMES, stubs_key(key, row->first),
                         msy_bytes(value, (size_t)(at - value)), MSY_PUT_ANY);
}

/* Returns the index at which the stub for an LSN is stored or would be inserted. */
static uint32_t stubs_index(const struct stubs_row *row, uint64_t lsn)
{
    uint32_t at = 0;
    while (at < row->count && row->names[at].lsn < lsn) {
        at++;
    }
    return at;
}

meshsync_status msy_stubs_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                              const struct msy_tip *tip, uint32_t flags)
{
    struct stubs_row row;
    meshsync_status status = stubs_load(txn, lsn, &row);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        row.lossy = true;
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint32_t at = stubs_index(&row, lsn);
    if (at == row.count || row.names[at].lsn != lsn) {
        memmove(&row.names[at + 1], &row.names[at], (row.count - at) * sizeof *row.names);
        row.count += 1;
    }
    row.names[at] =
        (struct stubs_entry){.lsn = lsn, .space = space, .flags = flags & 7, .tip = *tip};
    return stubs_write(txn, &row);
}

meshsync_status msy_stubs_del(struct msy_store_txn *txn, uint64_t lsn)
{
    struct stubs_row row;
    meshsync_status status = stubs_load(txn, lsn, &row);
    const uint32_t at = stubs_index(&row, lsn);
    if (status != MESHSYNC_OK || at == row.count || row.names[at].lsn != lsn) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    row.count -= 1;
    memmove(&row.names[at], &row.names[at + 1], (row.count - at) * sizeof *row.names);
    return stubs_write(txn, &row);
}
