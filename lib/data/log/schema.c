/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes space descriptors and log records, and computes the checksums of log
 * records. */
#include "log/schema.h"

enum {
    DESCRIPTOR_VERSION = 1,
    DESCRIPTOR_VERSION_SPACE_V4 = 2, /* The same fields. The flags have no bit left. */
    DESCRIPTOR_JOINING = 1,
    DESCRIPTOR_LEFT = 2,
    DESCRIPTOR_SPACE_V2 = 4, /* The space has version 2 or later. */
    DESCRIPTOR_TOTALS = 8,
    DESCRIPTOR_SPACE_V3 = 16,
    DESCRIPTOR_LOCAL = 32,
    DESCRIPTOR_DETACHED = 64, /* Set together with LEFT, which is how earlier releases read it. */
    DESCRIPTOR_LABEL = 128,   /* The required label follows the name. */
    RECORD_VERSION_MIN = 1
};

void msy_space_row_write(const struct msy_space_row_descriptor *row, struct msy_buf *out)
{
    /* The caller allocates enough capacity for the largest row, so no append can fail. */
    uint8_t flags =
        (uint8_t)((row->joining ? DESCRIPTOR_JOINING : 0) | (row->left ? DESCRIPTOR_LEFT : 0) |
                  (row->version >= 2 ? DESCRIPTOR_SPACE_V2 : 0) |
                  (row->version >= 3 ? DESCRIPTOR_SPACE_V3 : 0) |
                  (row->local ? DESCRIPTOR_LOCAL : 0) |
                  (row->label[0] != 0 ? DESCRIPTOR_LABEL : 0) |
                  (row->detached ? DESCRIPTOR_DETACHED | DESCRIPTOR_LEFT : 0) |
                  (row->totals ? DESCRIPTOR_TOTALS : 0));
    size_t name_len = strlen(row->name);
    (void)msy_buf_append_u8(out,
                            row->version >= 4 ? DESCRIPTOR_VERSION_SPACE_V4 : DESCRIPTOR_VERSION);
    (void)msy_buf_append_u8(out, flags);
    (void)msy_buf_append(out, row->id, sizeof row->id);
    (void)msy_buf_append(out, row->founder, sizeof row->founder);
    (void)msy_buf_append(out, row->nonce, sizeof row->nonce);
    (void)msy_buf_append(out, row->discovery, sizeof row->discovery);
    (void)msy_buf_append(out, row->invite_seed, sizeof row->invite_seed);
    (void)msy_buf_append_be64(out, row->created_lsn);
    (void)msy_buf_append_u8(out, (uint8_t)name_len);
    (void)msy_buf_append(out, row->name, name_len);
    if (row->label[0] != 0) {
        (void)msy_buf_append_u8(out, (uint8_t)strlen(row->label));
        (void)msy_buf_append(out, row->label, strlen(row->label));
    }
}

meshsync_status msy_space_row_read(meshsync_bytes value, struct msy_space_row_descriptor *row)
{
    struct msy_cursor cursor;
    uint8_t version = 0;
    uint8_t flags = 0;
    uint8_t name_len = 0;
    memset(row, 0, sizeof *row);
    msy_cursor_init(&cursor, value);
    (void)msy_cursor_u8(&cursor, &version);
    (void)msy_cursor_u8(&cursor, &flags);
    (void)msy_cursor_copy(&cursor, row->id, sizeof row->id);
    (void)msy_cursor_copy(&cursor, row->founder, sizeof row->founder);
    (void)msy_cursor_copy(&cursor, row->nonce, sizeof row->nonce);
    (void)msy_cursor_copy(&cursor, row->discovery, sizeof row->discovery);
    (void)msy_cursor_copy(&cursor, row->invite_seed, sizeof row->invite_seed);
    (void)msy_cursor_be64(&cursor, &row->created_lsn);
    (void)msy_cursor_u8(&cursor, &name_len);
    if (cursor.failed ||
        (version != DESCRIPTOR_VERSION && version != DESCRIPTOR_VERSION_SPACE_V4) ||
        name_len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    (void)msy_cursor_copy(&cursor, row->name, name_len);
    uint8_t label_len = 0;
    if ((flags & DESCRIPTOR_LABEL) != 0 &&
        (!msy_cursor_u8(&cursor, &label_len) || label_len > MESHSYNC_NAME_BYTES_MAX ||
         !msy_cursor_copy(&cursor, row->label, label_len))) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    row->joining = (flags & DESCRIPTOR_JOINING) != 0;
    row->local = (flags & DESCRIPTOR_LOCAL) != 0;
    row->detached = (flags & DESCRIPTOR_DETACHED) != 0;
    row->left = (flags & DESCRIPTOR_LEFT) != 0 && !row->detached;
    row->totals = (flags & DESCRIPTOR_TOTALS) != 0;
    row->version = version == DESCRIPTOR_VERSION_SPACE_V4 ? 4
                   : (flags & DESCRIPTOR_SPACE_V3) != 0   ? 3
                   : (flags & DESCRIPTOR_SPACE_V2) != 0   ? 2
                                                          : 1;
    return cursor.failed ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_OK;
}

meshsync_status msy_record_read(meshsync_bytes value, struct msy_record *record)
{
    memset(record, 0, sizeof *record);
    if (value.len < MSY_RECORD_HEAD_BYTES || value.data[0] < RECORD_VERSION_MIN ||
        value.data[0] > MSY_RECORD_VERSION) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    size_t checksum_len = value.data[0] == MSY_RECORD_VERSION ? MSY_RECORD_CRC_BYTES : 0;
    size_t left = value.len - MSY_RECORD_HEAD_BYTES;
    uint32_t change_len = msy_get_be32(value.data + 38);
    if (left < checksum_len || change_len > left - checksum_len) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    record->all = value;
    record->flags = value.data[1];
    record->space = msy_get_be32(value.data + 2);
    record->hash = value.data + 6;
    record->change = msy_bytes(value.data + MSY_RECORD_HEAD_BYTES, change_len);
    record->trailer = msy_bytes(value.data + MSY_RECORD_HEAD_BYTES + change_len,
                                left - checksum_len - change_len);
    return MESHSYNC_OK;
}

uint32_t msy_record_crc(uint64_t lsn, const uint8_t *value, size_t len)
{
    uint8_t key[8];
    msy_put_be64(key, lsn);
    return msy_crc32c(msy_crc32c(0, key, sizeof key), value, len);
}

meshsync_status msy_record_add_checksum(struct msy_buf *value, uint64_t lsn)
{
    return msy_buf_append_be32(value, msy_record_crc(lsn, value->data, value->len));
}

bool msy_record_checksum_ok(const struct msy_record *record, uint64_t lsn)
{
    const size_t len = record->all.len - MSY_RECORD_CRC_BYTES;
    msy_store_prefetch(record->all);
    return msy_record_is_stub(record) || !msy_record_has_checksum(record) ||
           msy_get_be32(record->all.data + len) == msy_record_crc(lsn, record->all.data, len);
}
