/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the progress of compaction in a space. This covers the watermark, the flags on superseded
 * ops, the queue of changes to trim, and several per-actor counters. */
#include "log/compact_progress.h"

#include "log/compact_stubs.h"
#include "log/schema.h"
#include "log/store_version.h"

enum {
    PART_OPS = MSY_DEAD_PART_OPS,
    PART_BYTES = MSY_DEAD_PART_BYTES,
    PARTS_MAX = MSY_CHANGE_OPS_MAX / PART_OPS, /* At most 64, so that a uint64_t has one bit for
                                                  each bitmap of a change. */
    COUNT_BYTES = 4
};
/* Special part number for the row that counts a change's superseded ops. */
#define PART_COUNT UINT32_MAX

static meshsync_bytes watermark_dead_key(uint8_t key[MSY_DEAD_KEY_BYTES], uint32_t space,
                                         uint64_t lsn, uint32_t part)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_DEAD;
    msy_put_be64(key + 5, lsn);
    msy_put_be32(key + 13, part);
    return msy_bytes(key, MSY_DEAD_KEY_BYTES);
}

meshsync_status msy_history_last_marked(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = {key, 5}, .releases = true};
    row.from = watermark_dead_key(key, space, *lsn, 0);
    while (msy_store_has_compacted(txn) && msy_store_each(&row)) {
        *lsn = row.key.len == sizeof key ? msy_get_be64(row.key.data + 5) : *lsn;
    }
    return row.status;
}

/* Reads the number of ops in the space that compaction has marked as superseded. */
static meshsync_status watermark_dead(struct msy_store_txn *txn, uint32_t space, uint64_t *dead)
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

static meshsync_status watermark_put_dead(struct msy_store_txn *txn, uint32_t space, uint64_t dead)
{
    uint8_t key[5];
    uint8_t value[8];
    msy_put_be64(value, dead);
    return msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_DEAD),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_bytes msy_watermark_pack(const struct msy_watermark *watermark,
                                  uint8_t value[MSY_WATERMARK_BYTES])
{
    msy_put_be64(value, watermark->lsn);
    msy_put_be64(value + 8, watermark->past);
    msy_put_be64(value + 16, watermark->hlc);
    return msy_bytes(value, MSY_WATERMARK_BYTES);
}

meshsync_status msy_watermark_unpack(meshsync_bytes value, struct msy_watermark *watermark)
{
    if (value.len != MSY_WATERMARK_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *watermark = (struct msy_watermark){.lsn = msy_get_be64(value.data),
                                        .past = msy_get_be64(value.data + 8),
                                        .hlc = msy_get_be64(value.data + 16)};
    return MESHSYNC_OK;
}

meshsync_status msy_watermark_read(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_watermark *watermark)
{
    uint8_t key[5];
    meshsync_bytes value;
    *watermark = (struct msy_watermark){0};
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_get(
        txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_WATERMARK), &value);
    if (status == MESHSYNC_OK) {
        status = msy_watermark_unpack(value, watermark);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? watermark_dead(txn, space, &watermark->dead)
               : status;
}

meshsync_status msy_watermark_write(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_watermark *watermark)
{
    uint8_t key[5];
    uint8_t value[MSY_WATERMARK_BYTES];
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_WATERMARK),
                         msy_watermark_pack(watermark, value), MSY_PUT_ANY);
}

/* Reads one row of a change's superseded-op bitmap. value->len is 0 if the row does not exist. */
static meshsync_status watermark_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t part, size_t len, meshsync_bytes *value)
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    *value = msy_bytes(NULL, 0);
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, watermark_dead_key(key, space, lsn, part), value);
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
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = watermark_part(txn, space, lsn, index / PART_OPS, PART_BYTES, &value);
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
    meshsync_status status = msy_store_has_compacted(txn)
                                 ? watermark_part(txn, space, lsn, part, PART_BYTES, &value)
                                 : MESHSYNC_OK;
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
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = watermark_part(txn, space, lsn, PART_COUNT, COUNT_BYTES, &value);
    if (status == MESHSYNC_OK && value.len > 0) {
        *count = msy_get_be32(value.data);
    }
    return status;
}

static uint32_t watermark_count_bits(const uint8_t bits[PART_BYTES])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < PART_BYTES; i++) {
        for (uint32_t left = bits[i]; left != 0; left &= left - 1) {
            count++;
        }
    }
    return count;
}

/* Reads how many ops compaction has marked as superseded, in one change (*count) and in the whole
 * space (*dead). */
static meshsync_status watermark_counts(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t *count, uint64_t *dead)
{
    meshsync_status status = msy_history_dead_count(txn, space, lsn, count);
    return status == MESHSYNC_OK ? watermark_dead(txn, space, dead) : status;
}

/* The functions below do all their reads before their first write. A caller that hits a corrupt row
 * may still commit its earlier work, so a failed read must not leave a partial update. */

meshsync_status msy_watermark_mark_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t part, const uint8_t bits[MSY_DEAD_PART_BYTES])
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    uint8_t all[PART_BYTES];
    uint8_t count_value[COUNT_BYTES];
    uint32_t count = 0;
    uint64_t dead = 0;
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status == MESHSYNC_OK) {
        status = msy_history_dead_part(txn, space, lsn, part, all);
    }
    const uint32_t before = status == MESHSYNC_OK ? watermark_count_bits(all) : 0;
    if (status == MESHSYNC_OK) {
        status = watermark_counts(txn, space, lsn, &count, &dead);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i < PART_BYTES; i++) {
        all[i] = (uint8_t)(all[i] | bits[i]);
    }
    const uint32_t more = watermark_count_bits(all) - before;
    if (more == 0) {
        return MESHSYNC_OK;
    }
    msy_put_be32(count_value, count + more);
    status = msy_store_put(txn, MSY_TABLE_NAMES, watermark_dead_key(key, space, lsn, part),
                           msy_bytes(all, sizeof all), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status =
            msy_store_put(txn, MSY_TABLE_NAMES, watermark_dead_key(key, space, lsn, PART_COUNT),
                          msy_bytes(count_value, sizeof count_value), MSY_PUT_ANY);
    }
    return status == MESHSYNC_OK ? watermark_put_dead(txn, space, dead + more) : status;
}

meshsync_status msy_watermark_mark_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t index)
{
    uint8_t bits[PART_BYTES] = {0};
    const uint32_t bit = index % PART_OPS;
    bits[bit / 8] = (uint8_t)(1U << (bit % 8));
    return msy_watermark_mark_part(txn, space, lsn, index / PART_OPS, bits);
}

/* Locates the superseded-op bitmaps of one change, so that they can be deleted. */
struct dead_marks {
    uint32_t count;
    uint64_t dead;  /* Number of ops marked as superseded in the whole space. */
    uint64_t parts; /* Bit n is set if part n of the change's bitmap is stored. */
};

static meshsync_status dead_marks_find(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       struct dead_marks *marks)
{
    uint8_t prefix[MSY_DEAD_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    marks->parts = 0;
    meshsync_status status = watermark_counts(txn, space, lsn, &marks->count, &marks->dead);
    if (status != MESHSYNC_OK || marks->count == 0) {
        return status;
    }
    row.prefix = watermark_dead_key(prefix, space, lsn, 0);
    row.prefix.len -= sizeof(uint32_t);
    while (msy_store_each(&row)) {
        const uint32_t part = row.key.len == MSY_DEAD_KEY_BYTES
                                  ? msy_get_be32(row.key.data + MSY_DEAD_KEY_BYTES - 4)
                                  : PARTS_MAX;
        marks->parts |= part < PARTS_MAX ? UINT64_C(1) << part : 0;
        row.status =
            part < PARTS_MAX || part == PART_COUNT ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status;
}

static meshsync_status dead_marks_drop(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       const struct dead_marks *marks)
{
    uint8_t key[MSY_DEAD_KEY_BYTES];
    if (marks->count == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        watermark_put_dead(txn, space, marks->dead > marks->count ? marks->dead - marks->count : 0);
    if (status == MESHSYNC_OK) {
        status =
            msy_store_del(txn, MSY_TABLE_NAMES, watermark_dead_key(key, space, lsn, PART_COUNT));
    }
    for (uint32_t part = 0; part < PARTS_MAX && status == MESHSYNC_OK; part++) {
        if ((marks->parts & UINT64_C(1) << part) != 0) {
            status = msy_store_del(txn, MSY_TABLE_NAMES, watermark_dead_key(key, space, lsn, part));
        }
    }
    return status;
}

meshsync_status msy_watermark_drop_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    struct dead_marks marks;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = dead_marks_find(txn, space, lsn, &marks);
    return status == MESHSYNC_OK ? dead_marks_drop(txn, space, lsn, &marks) : status;
}

meshsync_status msy_watermark_restore_stub(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                           const struct msy_tip *tip, uint32_t flags)
{
    uint8_t key[8];
    struct dead_marks marks;
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status == MESHSYNC_OK) {
        status = dead_marks_find(txn, space, lsn, &marks);
    }
    if (status == MESHSYNC_OK) {
        status = msy_stubs_put(txn, space, lsn, tip, flags);
    }
    if (status == MESHSYNC_OK) {
        status = dead_marks_drop(txn, space, lsn, &marks);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_bytes watermark_trim_key(uint8_t key[MSY_EXCLUDED_KEY_BYTES], uint32_t space,
                                         uint64_t lsn)
{
    (void)msy_key_excluded(key, space, lsn);
    key[4] = MSY_NAME_ROW_TRIM;
    return msy_bytes(key, MSY_EXCLUDED_KEY_BYTES);
}

meshsync_status msy_watermark_queue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    static const uint8_t mark[1] = {1};
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    return msy_store_put(txn, MSY_TABLE_NAMES, watermark_trim_key(key, space, lsn),
                         msy_bytes(mark, sizeof mark), MSY_PUT_ANY);
}

meshsync_status msy_watermark_dequeue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    meshsync_status status =
        msy_store_del(txn, MSY_TABLE_NAMES, watermark_trim_key(key, space, lsn));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn)
{
    uint8_t key[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_NAMES, .prefix = watermark_trim_key(key, space, 0)};
    row.prefix.len -= sizeof *lsn;
    *lsn = 0;
    while (msy_store_each(&row)) {
        const bool good = row.key.len == sizeof key;
        *lsn = good ? msy_get_be64(row.key.data + row.prefix.len) : 0;
        row.status = good ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status == MESHSYNC_OK && *lsn == 0 ? MESHSYNC_E_END : row.status;
}

/* Builds the key of a per-actor row that holds one number. */
static meshsync_bytes watermark_actor_key(uint8_t key[MSY_FORK_LINE_KEY_BYTES], uint32_t space,
                                          enum msy_name_row row, const struct msy_actor *actor)
{
    (void)msy_key_fork_line(key, space, actor);
    key[4] = (uint8_t)row;
    return msy_bytes(key, MSY_FORK_LINE_KEY_BYTES);
}

static meshsync_status watermark_number(struct msy_store_txn *txn, meshsync_bytes key,
                                        uint64_t *number)
{
    meshsync_bytes value;
    *number = 0;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, key, &value);
    if (status == MESHSYNC_OK && value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *number = status == MESHSYNC_OK ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status watermark_put_number(struct msy_store_txn *txn, meshsync_bytes key,
                                            uint64_t number)
{
    uint8_t value[8];
    msy_put_be64(value, number);
    return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

/* Raises the sequence number stored for an actor to `seq`. The stored number never decreases. */
static meshsync_status watermark_raise(struct msy_store_txn *txn, uint32_t space,
                                       enum msy_name_row kind, const struct msy_actor *actor,
                                       uint64_t seq)
{
    uint8_t bytes[MSY_FORK_LINE_KEY_BYTES];
    const meshsync_bytes key = watermark_actor_key(bytes, space, kind, actor);
    uint64_t before = 0;
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status == MESHSYNC_OK) {
        status = watermark_number(txn, key, &before);
    }
    return status == MESHSYNC_OK && before < seq ? watermark_put_number(txn, key, seq) : status;
}

static meshsync_status watermark_next(struct msy_store_txn *txn, uint32_t space,
                                      enum msy_name_row kind, struct msy_actor *actor,
                                      uint64_t *seq)
{
    uint8_t from[MSY_FORK_LINE_KEY_BYTES];
    bool found = false;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_E_END;
    }
    (void)watermark_actor_key(from, space, kind, actor);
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

meshsync_status msy_watermark_set_pending(struct msy_store_txn *txn, uint32_t space,
                                          const struct msy_actor *actor, uint64_t seq)
{
    return watermark_raise(txn, space, MSY_NAME_ROW_PENDING, actor, seq);
}

meshsync_status msy_history_next_pending(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_actor *actor, uint64_t *seq)
{
    return watermark_next(txn, space, MSY_NAME_ROW_PENDING, actor, seq);
}

meshsync_status msy_history_next_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                          struct msy_actor *actor, uint64_t *seq)
{
    return watermark_next(txn, space, MSY_NAME_ROW_STUB_DEP, actor, seq);
}

meshsync_status msy_watermark_drop_old_rows(struct msy_store_txn *txn, uint32_t space)
{
    static const enum msy_name_row kinds[] = {MSY_NAME_ROW_SPARED, MSY_NAME_ROW_STUB_DEP};
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && status == MESHSYNC_OK; i++) {
        struct msy_actor actor = {{0}};
        uint64_t number = 0;
        while (status == MESHSYNC_OK &&
               (status = watermark_next(txn, space, kinds[i], &actor, &number)) == MESHSYNC_OK) {
            status = msy_store_del(txn, MSY_TABLE_NAMES,
                                   watermark_actor_key(key, space, kinds[i], &actor));
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        msy_put_be32(key, space);
        key[4] = MSY_NAME_ROW_ERASED;
        status = msy_store_del(txn, MSY_TABLE_NAMES, msy_bytes(key, 5));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
