/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the progress of installing signed snapshots, and encodes IMAGE events. */
#include "log/staging.h"

enum {
    STAGING_KEY_BYTES = 5 + MSY_STAGING_ID_BYTES,
    /* u8 state, u8 flags, be32 area, four be64 (bytes, hashed, stored, time), sender 32, digest 32.
     * The position fills the rest of the value. */
    STAGING_FIXED_BYTES = 102,
    STAGING_MIXED = 1,
    STAGING_WAITS = 2,
    NOTE_BYTES = 28 + MSY_STAGING_ID_BYTES
};

static meshsync_bytes staging_prefix(uint8_t key[5], uint32_t space, uint8_t row)
{
    msy_put_be32(key, space);
    key[4] = row;
    return msy_bytes(key, 5);
}

static meshsync_bytes staging_key(uint8_t key[STAGING_KEY_BYTES], uint32_t space, const uint8_t *id)
{
    (void)staging_prefix(key, space, MSY_NAME_ROW_STAGING);
    memcpy(key + 5, id, MSY_STAGING_ID_BYTES);
    return msy_bytes(key, STAGING_KEY_BYTES);
}

static meshsync_status staging_read(const uint8_t *id, meshsync_bytes value,
                                    struct msy_staging *staging)
{
    if (value.len < STAGING_FIXED_BYTES ||
        value.len > STAGING_FIXED_BYTES + MSY_STAGING_POSITION_BYTES_MAX ||
        (value.data[0] != MSY_STAGING_RECEIVING && value.data[0] != MSY_STAGING_COMPLETE)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memmove(staging->id, id, sizeof staging->id);
    staging->state = (enum msy_staging_state)value.data[0];
    staging->mixed = (value.data[1] & STAGING_MIXED) != 0;
    staging->waits = (value.data[1] & STAGING_WAITS) != 0;
    staging->area = msy_get_be32(value.data + 2);
    staging->bytes = msy_get_be64(value.data + 6);
    staging->hashed = msy_get_be64(value.data + 14);
    staging->stored = msy_get_be64(value.data + 22);
    staging->active_ms = msy_get_be64(value.data + 30);
    memcpy(staging->sender, value.data + 38, sizeof staging->sender);
    memcpy(staging->digest, value.data + 70, sizeof staging->digest);
    staging->position_len = (uint32_t)(value.len - STAGING_FIXED_BYTES);
    memcpy(staging->position, value.data + STAGING_FIXED_BYTES, staging->position_len);
    return MESHSYNC_OK;
}

meshsync_status msy_staging_get(struct msy_store_txn *txn, uint32_t space,
                                const uint8_t id[MSY_STAGING_ID_BYTES], struct msy_staging *staging)
{
    uint8_t key[STAGING_KEY_BYTES];
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, staging_key(key, space, id), &value);
    memset(staging, 0, sizeof *staging);
    memcpy(staging->id, key + 5, sizeof staging->id);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return staging_read(key + 5, value, staging);
}

meshsync_status msy_staging_list(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_staging list[MSY_STAGING_IMAGES_MAX], uint32_t *count)
{
    uint8_t prefix[5];
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = staging_prefix(prefix, space, MSY_NAME_ROW_STAGING)};
    *count = 0;
    while (msy_store_each(&row)) {
        row.status = row.key.len == STAGING_KEY_BYTES && *count < MSY_STAGING_IMAGES_MAX
                         ? staging_read(row.key.data + 5, row.value, &list[*count])
                         : MESHSYNC_E_STORE_CORRUPT;
        *count += row.status == MESHSYNC_OK ? 1 : 0;
    }
    return row.status;
}

static meshsync_status staging_del(struct msy_store_txn *txn, meshsync_bytes key)
{
    const meshsync_status status = msy_store_del(txn, MSY_TABLE_NAMES, key);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_staging_put(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_staging *staging)
{
    uint8_t key[STAGING_KEY_BYTES];
    uint8_t value[STAGING_FIXED_BYTES + MSY_STAGING_POSITION_BYTES_MAX];
    if (staging->state == MSY_STAGING_NONE) {
        return staging_del(txn, staging_key(key, space, staging->id));
    }
    value[0] = (uint8_t)staging->state;
    value[1] =
        (uint8_t)((staging->mixed ? STAGING_MIXED : 0) | (staging->waits ? STAGING_WAITS : 0));
    msy_put_be32(value + 2, staging->area);
    msy_put_be64(value + 6, staging->bytes);
    msy_put_be64(value + 14, staging->hashed);
    msy_put_be64(value + 22, staging->stored);
    msy_put_be64(value + 30, staging->active_ms);
    memcpy(value + 38, staging->sender, sizeof staging->sender);
    memcpy(value + 70, staging->digest, sizeof staging->digest);
    memcpy(value + STAGING_FIXED_BYTES, staging->position, staging->position_len);
    return msy_store_put(txn, MSY_TABLE_NAMES, staging_key(key, space, staging->id),
                         msy_bytes(value, STAGING_FIXED_BYTES + staging->position_len),
                         MSY_PUT_ANY);
}

meshsync_status msy_install_note_get(struct msy_store_txn *txn, uint32_t space,
                                     struct msy_install_note *note)
{
    uint8_t key[5];
    meshsync_bytes value;
    const meshsync_status status = msy_store_get(
        txn, MSY_TABLE_NAMES, staging_prefix(key, space, MSY_NAME_ROW_INSTALL_NOTE), &value);
    memset(note, 0, sizeof *note);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != NOTE_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    note->missing_bytes = msy_get_be64(value.data);
    note->retry_ms = msy_get_be64(value.data + 8);
    note->failures = msy_get_be32(value.data + 16);
    note->kept = msy_get_be32(value.data + 20);
    note->hidden = msy_get_be32(value.data + 24);
    memcpy(note->id, value.data + 28, sizeof note->id);
    return MESHSYNC_OK;
}

meshsync_status msy_install_note_put(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_install_note *note)
{
    uint8_t prefix[5];
    uint8_t value[NOTE_BYTES];
    const meshsync_bytes key = staging_prefix(prefix, space, MSY_NAME_ROW_INSTALL_NOTE);
    if (note->failures == 0 && note->kept == 0 && note->hidden == 0) {
        return staging_del(txn, key);
    }
    msy_put_be64(value, note->missing_bytes);
    msy_put_be64(value + 8, note->retry_ms);
    msy_put_be32(value + 16, note->failures);
    msy_put_be32(value + 20, note->kept);
    msy_put_be32(value + 24, note->hidden);
    memcpy(value + 28, note->id, sizeof note->id);
    return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_status msy_image_batch_write(const struct msy_image_batch *batch, struct msy_buf *out)
{
    uint8_t lengths[8];
    msy_put_be32(lengths, (uint32_t)batch->certificate.len);
    msy_put_be32(lengths + 4, (uint32_t)batch->after.len);
    const meshsync_bytes parts[] = {msy_bytes(batch->sender, 32), msy_bytes(lengths, 8),
                                    batch->certificate, batch->after, batch->rows};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && status == MESHSYNC_OK; i++) {
        status = msy_buf_append(out, parts[i].data, parts[i].len);
    }
    return status;
}

bool msy_image_batch_read(meshsync_bytes bytes, struct msy_image_batch *batch)
{
    struct msy_cursor cursor;
    meshsync_bytes sender = {NULL, 0};
    uint32_t certificate_len = 0;
    uint32_t after_len = 0;
    msy_cursor_init(&cursor, bytes);
    const bool good = msy_cursor_bytes(&cursor, 32, &sender) &&
                      msy_cursor_be32(&cursor, &certificate_len) &&
                      msy_cursor_be32(&cursor, &after_len) &&
                      msy_cursor_bytes(&cursor, certificate_len, &batch->certificate) &&
                      msy_cursor_bytes(&cursor, after_len, &batch->after) &&
                      msy_cursor_bytes(&cursor, msy_cursor_left(&cursor), &batch->rows);
    batch->sender = sender.data;
    return good;
}
