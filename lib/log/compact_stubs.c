/* SPDX-License-Identifier: Apache-2.0 */
#include "log/compact_stubs.h"

/*
 * A row: u8 3, or 4 when names were lost with a damaged row in its place; u8 number of writers, u8
 * number of names; per writer be32 space, actor 16, be64 seq; then per name u8 its place in the row
 * and its flags, u8 writer, u8 what is to be added to the writer's seq, hash 32, ascending by LSN.
 */
enum {
    CALLED_WHOLE = MSY_RECORD_VERSION + 1, /* So that it is told from a whole record. */
    CALLED_LOSSY = CALLED_WHOLE + 1,
    CALLED_LSNS = 32,
    CALLED_PLACE = CALLED_LSNS - 1, /* Bits of the place; */
    CALLED_FLAGS_SHIFT = 5,         /* the flags stand above. */
    CALLED_KEY_BYTES = 13,
    CALLED_HEAD_BYTES = 3,
    CALLED_WRITER_BYTES = 28,
    CALLED_NAME_BYTES = 35,
    CALLED_ROW_BYTES_MAX =
        CALLED_HEAD_BYTES + CALLED_LSNS * (CALLED_WRITER_BYTES + CALLED_NAME_BYTES)
};

struct called_row {
    uint64_t first; /* LSN of its first place. */
    uint32_t count;
    bool lossy;
    struct called_name {
        uint64_t lsn;
        uint32_t space;
        uint32_t flags;
        struct msy_tip tip;
    } names[CALLED_LSNS];
};

/* No space has the number 0: the rows of all spaces lie together, as the log does. */
static meshsync_bytes called_key(uint8_t key[CALLED_KEY_BYTES], uint64_t lsn)
{
    msy_put_be32(key, 0);
    key[4] = MSY_NAME_ROW_CALLED;
    msy_put_be64(key + 5, lsn / CALLED_LSNS);
    return msy_bytes(key, CALLED_KEY_BYTES);
}

/* The name at a place of a row that was checked. */
static void called_name(meshsync_bytes value, uint64_t first, uint32_t i, struct called_name *name)
{
    const uint8_t *writers = value.data + CALLED_HEAD_BYTES;
    const uint8_t *at =
        writers + (size_t)value.data[1] * CALLED_WRITER_BYTES + (size_t)i * CALLED_NAME_BYTES;
    const uint8_t *writer = writers + (size_t)at[1] * CALLED_WRITER_BYTES;
    name->lsn = first + (at[0] & CALLED_PLACE);
    name->flags = at[0] >> CALLED_FLAGS_SHIFT;
    name->space = msy_get_be32(writer);
    memcpy(name->tip.actor.id, writer + 4, sizeof name->tip.actor.id);
    name->tip.seq = msy_get_be64(writer + 20) + at[2];
    memcpy(name->tip.hash, at + 3, sizeof name->tip.hash);
}

/* The places must ascend, too: so a row never has more names than places. */
static bool called_sound(meshsync_bytes value)
{
    if (value.len < CALLED_HEAD_BYTES || value.data[0] < CALLED_WHOLE ||
        value.data[0] > CALLED_LOSSY || value.data[2] > CALLED_LSNS ||
        value.len != CALLED_HEAD_BYTES + (size_t)value.data[1] * CALLED_WRITER_BYTES +
                         (size_t)value.data[2] * CALLED_NAME_BYTES) {
        return false;
    }
    const uint8_t *at =
        value.data + CALLED_HEAD_BYTES + (size_t)value.data[1] * CALLED_WRITER_BYTES;
    for (int32_t i = 0, last = -1; i < value.data[2]; i++, at += CALLED_NAME_BYTES) {
        if (at[1] >= value.data[1] || (at[0] & CALLED_PLACE) <= last) {
            return false;
        }
        last = at[0] & CALLED_PLACE;
    }
    return true;
}

static meshsync_status called_row(struct msy_store_txn *txn, uint64_t lsn, meshsync_bytes *value)
{
    uint8_t key[CALLED_KEY_BYTES];
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, called_key(key, lsn), value);
    return status == MESHSYNC_OK && !called_sound(*value) ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_called_get(struct msy_store_txn *txn, uint64_t lsn, struct msy_record *record)
{
    meshsync_bytes value;
    meshsync_status status = called_row(txn, lsn, &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint8_t *at =
        value.data + CALLED_HEAD_BYTES + (size_t)value.data[1] * CALLED_WRITER_BYTES;
    for (uint32_t i = 0; i < value.data[2]; i++, at += CALLED_NAME_BYTES) {
        if ((at[0] & CALLED_PLACE) == lsn % CALLED_LSNS) {
            struct called_name name;
            called_name(value, lsn - lsn % CALLED_LSNS, i, &name);
            memset(record, 0, sizeof *record);
            record->all = value;
            record->space = name.space;
            record->flags = name.flags;
            record->hash = at + 3;
            return MESHSYNC_OK;
        }
    }
    return value.data[0] == CALLED_LOSSY ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_E_NOT_FOUND;
}

void msy_record_name(const struct msy_record *record, struct msy_tip *tip)
{
    struct called_name name;
    const uint8_t *names =
        record->all.data + CALLED_HEAD_BYTES + (size_t)record->all.data[1] * CALLED_WRITER_BYTES;
    called_name(record->all, 0, (uint32_t)((record->hash - names) / CALLED_NAME_BYTES), &name);
    *tip = name.tip;
}

meshsync_status msy_called_next(struct msy_store_txn *txn, uint64_t *lsn, uint64_t until)
{
    uint8_t from[CALLED_KEY_BYTES];
    uint64_t found = 0;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_E_END;
    }
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .from = called_key(from, *lsn)};
    row.prefix = msy_bytes(from, CALLED_KEY_BYTES - 8);
    while (msy_store_each(&row)) {
        if (row.key.len != CALLED_KEY_BYTES || !called_sound(row.value)) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        const uint64_t first = msy_get_be64(row.key.data + 5) * CALLED_LSNS;
        for (uint32_t i = 0; i < row.value.data[2] && found == 0; i++) {
            struct called_name name;
            called_name(row.value, first, i, &name);
            found = name.lsn >= *lsn ? name.lsn : 0;
        }
        row.status = found != 0 || first >= until ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    if (row.status != MESHSYNC_OK || found == 0 || found >= until) {
        return row.status == MESHSYNC_OK ? MESHSYNC_E_END : row.status;
    }
    *lsn = found;
    return MESHSYNC_OK;
}

meshsync_status msy_called_last(struct msy_store_txn *txn, uint64_t *lsn)
{
    uint8_t behind[CALLED_KEY_BYTES];
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_store_iter *iter = NULL;
    *lsn = 0;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek_before(iter, called_key(behind, UINT64_MAX), &key, &value);
    if (status == MESHSYNC_OK && key.len == CALLED_KEY_BYTES &&
        memcmp(key.data, behind, CALLED_KEY_BYTES - 8) == 0) {
        status = called_sound(value) && value.data[2] > 0 ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
        if (status == MESHSYNC_OK) {
            struct called_name name;
            called_name(value, msy_get_be64(key.data + 5) * CALLED_LSNS, value.data[2] - 1U, &name);
            *lsn = name.lsn;
        }
    }
    msy_store_iter_close(iter);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Writing ---- */

static meshsync_status called_load(struct msy_store_txn *txn, uint64_t lsn, struct called_row *row)
{
    meshsync_bytes value;
    meshsync_status status = called_row(txn, lsn, &value);
    row->first = lsn - lsn % CALLED_LSNS;
    row->count = 0;
    row->lossy = status == MESHSYNC_OK && value.data[0] == CALLED_LOSSY;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < value.data[2]; i++) {
        called_name(value, row->first, i, &row->names[i]);
        row->count = i + 1;
    }
    return status;
}

/* The writer of a name in a row that is being written, added where none fits. */
static uint8_t called_writer(uint8_t *value, const struct called_name *name, uint8_t *more)
{
    uint8_t i = 0;
    uint8_t *writer = value + CALLED_HEAD_BYTES;
    for (; i < value[1]; i++, writer += CALLED_WRITER_BYTES) {
        const uint64_t seq = msy_get_be64(writer + 20);
        if (msy_get_be32(writer) == name->space && name->tip.seq >= seq &&
            name->tip.seq - seq <= UINT8_MAX &&
            memcmp(writer + 4, name->tip.actor.id, sizeof name->tip.actor.id) == 0) {
            *more = (uint8_t)(name->tip.seq - seq);
            return i;
        }
    }
    msy_put_be32(writer, name->space);
    memcpy(writer + 4, name->tip.actor.id, sizeof name->tip.actor.id);
    msy_put_be64(writer + 20, name->tip.seq);
    value[1] += 1;
    *more = 0;
    return i;
}

static meshsync_status called_write(struct msy_store_txn *txn, const struct called_row *row)
{
    uint8_t key[CALLED_KEY_BYTES];
    uint8_t value[CALLED_ROW_BYTES_MAX];
    uint8_t writers[CALLED_LSNS];
    uint8_t more[CALLED_LSNS];
    if (row->count == 0) {
        return msy_store_del(txn, MSY_TABLE_NAMES, called_key(key, row->first));
    }
    value[0] = row->lossy ? CALLED_LOSSY : CALLED_WHOLE;
    value[1] = 0;
    value[2] = (uint8_t)row->count;
    for (uint32_t i = 0; i < row->count; i++) {
        writers[i] = called_writer(value, &row->names[i], &more[i]);
    }
    uint8_t *at = value + CALLED_HEAD_BYTES + (size_t)value[1] * CALLED_WRITER_BYTES;
    for (uint32_t i = 0; i < row->count; i++, at += CALLED_NAME_BYTES) {
        const struct called_name *name = &row->names[i];
        at[0] = (uint8_t)((name->flags << CALLED_FLAGS_SHIFT) | (name->lsn % CALLED_LSNS));
        at[1] = writers[i];
        at[2] = more[i];
        memcpy(at + 3, name->tip.hash, sizeof name->tip.hash);
    }
    return msy_store_put(txn, MSY_TABLE_NAMES, called_key(key, row->first),
                         msy_bytes(value, (size_t)(at - value)), MSY_PUT_ANY);
}

/* Where a name is in its row, or belongs. */
static uint32_t called_place(const struct called_row *row, uint64_t lsn)
{
    uint32_t at = 0;
    while (at < row->count && row->names[at].lsn < lsn) {
        at++;
    }
    return at;
}

meshsync_status msy_called_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               const struct msy_tip *tip, uint32_t flags, bool anyway)
{
    struct called_row row;
    meshsync_status status = called_load(txn, lsn, &row);
    if (status == MESHSYNC_E_STORE_CORRUPT && anyway) { /* They come back in the same way. */
        row.lossy = true;
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const uint32_t at = called_place(&row, lsn);
    if (at == row.count || row.names[at].lsn != lsn) {
        memmove(&row.names[at + 1], &row.names[at], (row.count - at) * sizeof *row.names);
        row.count += 1;
    }
    row.names[at] =
        (struct called_name){.lsn = lsn, .space = space, .flags = flags & 7, .tip = *tip};
    return called_write(txn, &row);
}

meshsync_status msy_called_del(struct msy_store_txn *txn, uint64_t lsn)
{
    struct called_row row;
    meshsync_status status = called_load(txn, lsn, &row);
    const uint32_t at = called_place(&row, lsn);
    if (status != MESHSYNC_OK || at == row.count || row.names[at].lsn != lsn) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    row.count -= 1;
    memmove(&row.names[at], &row.names[at + 1], (row.count - at) * sizeof *row.names);
    return called_write(txn, &row);
}
