/* SPDX-License-Identifier: Apache-2.0 */
#include "log/compact_watermark.h"

#include "log/compact_stubs.h"
#include "log/excluded.h"
#include "log/schema.h"

enum {
    PART_OPS = MSY_DEAD_PART_OPS,
    PART_BYTES = MSY_DEAD_PART_BYTES,
    PARTS_MAX = MSY_CHANGE_OPS_MAX / PART_OPS, /* At most 64: a bit for each. */
    PART_COUNT = UINT32_MAX,                   /* Key of the row with the number of all. */
    COUNT_BYTES = 4
};

static meshsync_bytes floor_dead_key(uint8_t key[MSY_DEAD_KEY_BYTES], uint32_t space, uint64_t lsn,
                                     uint32_t part)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_DEAD;
    msy_put_be64(key + 5, lsn);
    msy_put_be32(key + 13, part);
    return msy_bytes(key, MSY_DEAD_KEY_BYTES);
}

/* How many ops are noted as dead in the space. */
static meshsync_status floor_dead(struct msy_store_txn *txn, uint32_t space, uint64_t *dead)
{
    uint8_t key[5];
    meshsync_bytes value;
    *dead = 0;
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_DEAD), &value);
    if (status == MESHSYNC_OK && value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *dead = status == MESHSYNC_OK ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status floor_put_dead(struct msy_store_txn *txn, uint32_t space, uint64_t dead)
{
    uint8_t key[5];
    uint8_t value[8];
    msy_put_be64(value, dead);
    return msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_DEAD),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_bytes msy_floor_pack(const struct msy_floor *floor, uint8_t value[MSY_FLOOR_BYTES])
{
    msy_put_be64(value, floor->lsn);
    msy_put_be64(value + 8, floor->past);
    msy_put_be64(value + 16, floor->hlc);
    return msy_bytes(value, MSY_FLOOR_BYTES);
}

meshsync_status msy_floor_unpack(meshsync_bytes value, struct msy_floor *floor)
{
    if (value.len != MSY_FLOOR_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *floor = (struct msy_floor){.lsn = msy_get_be64(value.data),
                                .past = msy_get_be64(value.data + 8),
                                .hlc = msy_get_be64(value.data + 16)};
    return MESHSYNC_OK;
}

meshsync_status msy_floor_read(struct msy_store_txn *txn, uint32_t space, struct msy_floor *floor)
{
    uint8_t key[5];
    meshsync_bytes value;
    *floor = (struct msy_floor){0};
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_get(txn, MSY_TABLE_SPACES,
                                           msy_key_space(key, space, MSY_SPACE_ROW_FLOOR), &value);
    if (status == MESHSYNC_OK) {
        status = msy_floor_unpack(value, floor);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? floor_dead(txn, space, &floor->dead)
               : status;
}

meshsync_status msy_floor_write(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_floor *floor)
{
    uint8_t key[5];
    uint8_t value[MSY_FLOOR_BYTES];
    meshsync_status status = msy_log_need(txn, MSY_NEED_FORGOTTEN);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_FLOOR),
                         msy_floor_pack(floor, value), MSY_PUT_ANY);
}

/* A row of notes, or its absence: value.len is 0 then. */
static meshsync_status floor_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  uint32_t part, size_t len, meshsync_bytes *value)
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    *value = msy_bytes(NULL, 0);
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, floor_dead_key(key, space, lsn, part), value);
    if (status == MESHSYNC_OK && value->len != len) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 uint32_t index, bool *dead)
{
    meshsync_bytes value;
    *dead = false;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = floor_part(txn, space, lsn, index / PART_OPS, PART_BYTES, &value);
    if (status == MESHSYNC_OK && value.len > 0) {
        const uint32_t bit = index % PART_OPS;
        *dead = (value.data[bit / 8] & (1U << (bit % 8))) != 0;
    }
    return status;
}

meshsync_status msy_history_dead_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t part, uint8_t bits[MSY_DEAD_PART_BYTES])
{
    meshsync_bytes value = {NULL, 0};
    meshsync_status status =
        msy_store_forgot(txn) ? floor_part(txn, space, lsn, part, PART_BYTES, &value) : MESHSYNC_OK;
    memset(bits, 0, PART_BYTES);
    if (status == MESHSYNC_OK && value.len > 0) {
        memcpy(bits, value.data, PART_BYTES);
    }
    return status;
}

meshsync_status msy_history_dead_count(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       uint32_t *count)
{
    meshsync_bytes value;
    *count = 0;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = floor_part(txn, space, lsn, PART_COUNT, COUNT_BYTES, &value);
    if (status == MESHSYNC_OK && value.len > 0) {
        *count = msy_get_be32(value.data);
    }
    return status;
}

static uint32_t floor_count_bits(const uint8_t bits[PART_BYTES])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < PART_BYTES; i++) {
        for (uint32_t left = bits[i]; left != 0; left &= left - 1) {
            count++;
        }
    }
    return count;
}

/* How many ops of a change are dead, and how many of the space. */
static meshsync_status floor_counts(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t *count, uint64_t *dead)
{
    meshsync_status status = msy_history_dead_count(txn, space, lsn, count);
    return status == MESHSYNC_OK ? floor_dead(txn, space, dead) : status;
}

/* Below, all is read before anything is written: who cannot read a damaged row may commit what was
 * done before, and that must be whole. */

meshsync_status msy_floor_note_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t part, const uint8_t bits[MSY_DEAD_PART_BYTES])
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    uint8_t all[PART_BYTES];
    uint8_t count_value[COUNT_BYTES];
    uint32_t count = 0;
    uint64_t dead = 0;
    meshsync_status status = msy_log_need(txn, MSY_NEED_FORGOTTEN);
    if (status == MESHSYNC_OK) {
        status = msy_history_dead_part(txn, space, lsn, part, all);
    }
    const uint32_t before = status == MESHSYNC_OK ? floor_count_bits(all) : 0;
    if (status == MESHSYNC_OK) {
        status = floor_counts(txn, space, lsn, &count, &dead);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < PART_BYTES; i++) {
        all[i] = (uint8_t)(all[i] | bits[i]);
    }
    const uint32_t more = floor_count_bits(all) - before;
    if (more == 0) {
        return MESHSYNC_OK;
    }
    msy_put_be32(count_value, count + more);
    status = msy_store_put(txn, MSY_TABLE_NAMES, floor_dead_key(key, space, lsn, part),
                           msy_bytes(all, sizeof all), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(txn, MSY_TABLE_NAMES, floor_dead_key(key, space, lsn, PART_COUNT),
                               msy_bytes(count_value, sizeof count_value), MSY_PUT_ANY);
    }
    return status == MESHSYNC_OK ? floor_put_dead(txn, space, dead + more) : status;
}

meshsync_status msy_floor_note_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t index)
{
    uint8_t bits[PART_BYTES] = {0};
    const uint32_t bit = index % PART_OPS;
    bits[bit / 8] = (uint8_t)(1U << (bit % 8));
    return msy_floor_note_part(txn, space, lsn, index / PART_OPS, bits);
}

/* The notes of a change, as far as they are needed to remove them. */
struct floor_notes {
    uint32_t count;
    uint64_t dead;  /* Of the space. */
    uint64_t parts; /* A bit for each part that has a row. */
};

static meshsync_status floor_notes_find(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        struct floor_notes *notes)
{
    uint8_t prefix[MSY_DEAD_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    notes->parts = 0;
    meshsync_status status = floor_counts(txn, space, lsn, &notes->count, &notes->dead);
    if (status != MESHSYNC_OK || notes->count == 0) {
        return status;
    }
    row.prefix = floor_dead_key(prefix, space, lsn, 0);
    row.prefix.len -= sizeof(uint32_t);
    while (msy_store_each(&row)) {
        const uint32_t part = row.key.len == MSY_DEAD_KEY_BYTES
                                  ? msy_get_be32(row.key.data + MSY_DEAD_KEY_BYTES - 4)
                                  : PARTS_MAX;
        notes->parts |= part < PARTS_MAX ? UINT64_C(1) << part : 0;
        row.status =
            part < PARTS_MAX || part == PART_COUNT ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status;
}

static meshsync_status floor_notes_drop(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        const struct floor_notes *notes)
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    if (notes->count == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        floor_put_dead(txn, space, notes->dead > notes->count ? notes->dead - notes->count : 0);
    if (status == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_NAMES, floor_dead_key(key, space, lsn, PART_COUNT));
    }
    for (uint32_t part = 0; part < PARTS_MAX && status == MESHSYNC_OK; part++) {
        if ((notes->parts & UINT64_C(1) << part) != 0) {
            status = msy_store_del(txn, MSY_TABLE_NAMES, floor_dead_key(key, space, lsn, part));
        }
    }
    return status;
}

meshsync_status msy_floor_drop_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    struct floor_notes notes;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = floor_notes_find(txn, space, lsn, &notes);
    return status == MESHSYNC_OK ? floor_notes_drop(txn, space, lsn, &notes) : status;
}

static meshsync_status floor_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  const struct msy_tip *tip, uint32_t flags, bool anyway)
{
    uint8_t key[8];
    struct floor_notes notes;
    meshsync_status status = msy_log_need(txn, MSY_NEED_FORGOTTEN);
    if (status == MESHSYNC_OK) {
        status = floor_notes_find(txn, space, lsn, &notes);
    }
    if (status == MESHSYNC_OK) {
        status = msy_called_put(txn, space, lsn, tip, flags, anyway);
    }
    if (status == MESHSYNC_OK) {
        status = floor_notes_drop(txn, space, lsn, &notes);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_floor_put_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                   const struct msy_tip *tip, uint32_t flags)
{
    return floor_name(txn, space, lsn, tip, flags, false);
}

meshsync_status msy_floor_take_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    const struct msy_tip *tip)
{
    return floor_name(txn, space, lsn, tip, 0, true);
}

static meshsync_bytes floor_trim_key(uint8_t key[MSY_HOLE_KEY_BYTES], uint32_t space, uint64_t lsn)
{
    (void)msy_key_hole(key, space, lsn);
    key[4] = MSY_NAME_ROW_TRIM;
    return msy_bytes(key, MSY_HOLE_KEY_BYTES);
}

meshsync_status msy_floor_list_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    static const uint8_t mark[1] = {1};
    uint8_t key[MSY_HOLE_KEY_BYTES];
    return msy_store_put(txn, MSY_TABLE_NAMES, floor_trim_key(key, space, lsn),
                         msy_bytes(mark, sizeof mark), MSY_PUT_ANY);
}

meshsync_status msy_floor_unlist_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    uint8_t key[MSY_HOLE_KEY_BYTES];
    meshsync_status status = msy_store_del(txn, MSY_TABLE_NAMES, floor_trim_key(key, space, lsn));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    uint8_t key[MSY_HOLE_KEY_BYTES];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = floor_trim_key(key, space, 0)};
    row.prefix.len -= sizeof *lsn;
    *lsn = 0;
    while (msy_store_each(&row)) {
        const bool good = row.key.len == sizeof key;
        *lsn = good ? msy_get_be64(row.key.data + row.prefix.len) : 0;
        row.status = good ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status == MESHSYNC_OK && *lsn == 0 ? MESHSYNC_E_END : row.status;
}

/* Key of a row that has a number for an actor. */
static meshsync_bytes floor_actor_key(uint8_t key[MSY_FORK_LINE_KEY_BYTES], uint32_t space,
                                      enum msy_name_row row, const struct msy_actor *actor)
{
    (void)msy_key_fork_line(key, space, actor);
    key[4] = (uint8_t)row;
    return msy_bytes(key, MSY_FORK_LINE_KEY_BYTES);
}

static meshsync_status floor_number(struct msy_store_txn *txn, meshsync_bytes key, uint64_t *number)
{
    meshsync_bytes value;
    *number = 0;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, key, &value);
    if (status == MESHSYNC_OK && value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *number = status == MESHSYNC_OK ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status floor_put_number(struct msy_store_txn *txn, meshsync_bytes key,
                                        uint64_t number)
{
    uint8_t value[8];
    msy_put_be64(value, number);
    return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_status msy_history_spared(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, uint64_t *lsn)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    return floor_number(txn, floor_actor_key(key, space, MSY_NAME_ROW_SPARED, actor), lsn);
}

meshsync_status msy_floor_spare(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t lsn)
{
    uint8_t bytes[MSY_FORK_LINE_KEY_BYTES];
    const meshsync_bytes key = floor_actor_key(bytes, space, MSY_NAME_ROW_SPARED, actor);
    meshsync_status status = msy_log_need(txn, MSY_NEED_FORGOTTEN);
    if (status == MESHSYNC_OK) {
        status =
            lsn == 0 ? msy_store_del(txn, MSY_TABLE_NAMES, key) : floor_put_number(txn, key, lsn);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_owed(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t *seq)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    return floor_number(txn, floor_actor_key(key, space, MSY_NAME_ROW_OWED, actor), seq);
}

/* The number in an actor's row only grows. */
static meshsync_status floor_raise(struct msy_store_txn *txn, uint32_t space,
                                   enum msy_name_row kind, const struct msy_actor *actor,
                                   uint64_t seq)
{
    uint8_t bytes[MSY_FORK_LINE_KEY_BYTES];
    const meshsync_bytes key = floor_actor_key(bytes, space, kind, actor);
    uint64_t before = 0;
    meshsync_status status = msy_log_need(txn, MSY_NEED_FORGOTTEN);
    if (status == MESHSYNC_OK) {
        status = floor_number(txn, key, &before);
    }
    return status == MESHSYNC_OK && before < seq ? floor_put_number(txn, key, seq) : status;
}

static meshsync_status floor_next(struct msy_store_txn *txn, uint32_t space, enum msy_name_row kind,
                                  struct msy_actor *actor, uint64_t *seq)
{
    uint8_t from[MSY_FORK_LINE_KEY_BYTES];
    bool found = false;
    if (!msy_store_forgot(txn)) {
        return MESHSYNC_E_END;
    }
    (void)floor_actor_key(from, space, kind, actor);
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(from, 5),
                                 .from = msy_bytes(from, sizeof from)};
    while (msy_store_each(&row)) {
        if (row.key.len != sizeof from || row.value.len != 8) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
        } else if (memcmp(row.key.data, from, sizeof from) != 0) {
            found = true;
            memcpy(actor->id, row.key.data + 5, sizeof actor->id);
            *seq = msy_get_be64(row.value.data);
            row.status = MESHSYNC_E_END;
        }
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

meshsync_status msy_floor_owe(struct msy_store_txn *txn, uint32_t space,
                              const struct msy_actor *actor, uint64_t seq)
{
    return floor_raise(txn, space, MSY_NAME_ROW_OWED, actor, seq);
}

meshsync_status msy_history_next_owed(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_actor *actor, uint64_t *seq)
{
    return floor_next(txn, space, MSY_NAME_ROW_OWED, actor, seq);
}

meshsync_status msy_floor_ground(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq)
{
    return floor_raise(txn, space, MSY_NAME_ROW_GROUND, actor, seq);
}

meshsync_status msy_history_next_ground(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_actor *actor, uint64_t *seq)
{
    return floor_next(txn, space, MSY_NAME_ROW_GROUND, actor, seq);
}

meshsync_status msy_floor_settle(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    uint64_t owed = 0;
    meshsync_status status = msy_history_owed(txn, space, actor, &owed);
    return status == MESHSYNC_OK && owed != 0 && owed <= seq
               ? msy_store_del(txn, MSY_TABLE_NAMES,
                               floor_actor_key(key, space, MSY_NAME_ROW_OWED, actor))
               : status;
}

static meshsync_bytes floor_erased_key(uint8_t key[5], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_ERASED;
    return msy_bytes(key, 5);
}

meshsync_status msy_floor_erased(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    uint8_t key[5];
    return floor_put_number(txn, floor_erased_key(key, space), lsn);
}

meshsync_status msy_history_erased(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    uint8_t key[5];
    return floor_number(txn, floor_erased_key(key, space), lsn);
}
