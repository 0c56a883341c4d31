/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the table of pinned tags as one row, and the progress of a fetch as another. */
#include "log/tag_table.h"

#include "log/store_version.h"
#include "store/shortcuts.h"

enum { TABLE_CRC_BYTES = 4 }; /* The row ends with a CRC32C. */
/* u8 phase, u8 base, be32 wants, be32 pages and two tag ids. The position follows. */
enum { FETCH_HEAD_BYTES = 10 + 2 * MSY_TAG_ID_BYTES };

static meshsync_bytes table_key(uint8_t key[5], uint32_t space, uint8_t type)
{
    msy_put_be32(key, space);
    key[4] = type;
    return msy_bytes(key, 5);
}

meshsync_status msy_tag_table_get(struct msy_store_txn *txn, uint32_t space, meshsync_bytes *table)
{
    uint8_t key[5];
    meshsync_bytes value;
    *table = msy_bytes(NULL, 0);
    const meshsync_status status =
        msy_store_has_compacted(txn)
            ? msy_store_get(txn, MSY_TABLE_NAMES, table_key(key, space, MSY_NAME_ROW_TAG_TABLE),
                            &value)
            : MESHSYNC_E_NOT_FOUND;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const size_t len = value.len - TABLE_CRC_BYTES;
    if (value.len % MSY_TAG_ENTRY_BYTES != TABLE_CRC_BYTES ||
        len / MSY_TAG_ENTRY_BYTES > MSY_PINNED_TAGS_MAX ||
        (!msy_store_verifies_values(txn) &&
         msy_get_be32(value.data + len) != msy_crc32c(0, value.data, len))) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *table = msy_bytes(value.data, len);
    return MESHSYNC_OK;
}

meshsync_status msy_tag_table_copy(struct msy_store_txn *txn, uint32_t space, struct msy_buf *copy)
{
    meshsync_bytes table;
    const meshsync_status status = msy_tag_table_get(txn, space, &table);
    msy_buf_reset(copy);
    return status == MESHSYNC_OK ? msy_buf_append(copy, table.data, table.len) : status;
}

meshsync_status msy_tag_table_put(struct msy_store_txn *txn, uint32_t space, struct msy_buf *table)
{
    uint8_t bytes[5];
    const meshsync_bytes key = table_key(bytes, space, MSY_NAME_ROW_TAG_TABLE);
    while (table->len > 0 &&
           table->data[table->len - MSY_TAG_ENTRY_BYTES + MSY_TAG_ID_BYTES] == MSY_PIN_FREE) {
        table->len -= MSY_TAG_ENTRY_BYTES;
    }
    const size_t len = table->len;
    if (len == 0) {
        const meshsync_status status = msy_store_del(txn, MSY_TABLE_NAMES, key);
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_status status = msy_log_need(txn, MSY_NEED_COMPACTED);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_be32(table, msy_crc32c(0, table->data, len));
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_put(txn, MSY_TABLE_NAMES, key, msy_buf_bytes(table), MSY_PUT_ANY);
    }
    table->len = len;
    return status;
}

struct msy_pinned_tag msy_tag_table_find(meshsync_bytes table, const uint8_t id[MSY_TAG_ID_BYTES])
{
    struct msy_pinned_tag unused = {.number = msy_tag_table_count(table)};
    for (uint32_t i = unused.number; i > 0; i--) {
        const uint8_t *at = table.data + (size_t)(i - 1) * MSY_TAG_ENTRY_BYTES;
        const uint8_t state = at[MSY_TAG_ID_BYTES];
        if (at[0] == id[0] && state > MSY_PIN_RELEASING && memcmp(at, id, MSY_TAG_ID_BYTES) == 0) {
            return msy_tag_table_at(table, i - 1);
        }
        unused.number = state == MSY_PIN_FREE ? i - 1 : unused.number;
    }
    memcpy(unused.id, id, sizeof unused.id);
    return unused;
}

meshsync_status msy_tag_table_lookup(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t id[MSY_TAG_ID_BYTES],
                                     struct msy_pinned_tag *entry)
{
    meshsync_bytes table;
    const meshsync_status status = msy_tag_table_get(txn, space, &table);
    *entry = msy_tag_table_find(table, id);
    return status;
}

meshsync_status msy_tag_table_set(struct msy_buf *table, const struct msy_pinned_tag *entry)
{
    uint8_t bytes[MSY_TAG_ENTRY_BYTES];
    uint8_t *at = bytes + sizeof entry->id;
    memcpy(bytes, entry->id, sizeof entry->id);
    at[0] = (uint8_t)entry->state;
    at[1] = entry->failures;
    msy_put_be64(at + 2, entry->bound);
    msy_put_be64(at + 10, entry->serial);
    if (entry->number >= msy_tag_table_count(msy_buf_bytes(table))) {
        return msy_buf_append(table, bytes, sizeof bytes);
    }
    memcpy(table->data + (size_t)entry->number * sizeof bytes, bytes, sizeof bytes);
    return MESHSYNC_OK;
}

meshsync_status msy_tag_fetch_get(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_tag_fetch *fetch)
{
    uint8_t key[5];
    meshsync_bytes value;
    memset(fetch, 0, sizeof *fetch);
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, table_key(key, space, MSY_NAME_ROW_TAG_FETCH), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len < FETCH_HEAD_BYTES || value.len - FETCH_HEAD_BYTES > sizeof fetch->position ||
        value.data[0] > MSY_TAG_FETCH_DROPPING || value.data[1] > MSY_BASE_NONE) {
        fetch->phase = MSY_TAG_FETCH_DROPPING; /* The row is damaged, so start again. */
        return MESHSYNC_OK;
    }
    fetch->phase = (enum msy_tag_fetch_phase)value.data[0];
    fetch->base = (enum msy_page_base)value.data[1];
    fetch->wants = msy_get_be32(value.data + 2);
    fetch->pages = msy_get_be32(value.data + 6);
    memcpy(fetch->tag, value.data + 10, sizeof fetch->tag);
    memcpy(fetch->base_tag, value.data + 10 + sizeof fetch->tag, sizeof fetch->base_tag);
    fetch->position_len = value.len - FETCH_HEAD_BYTES;
    memcpy(fetch->position, value.data + FETCH_HEAD_BYTES, fetch->position_len);
    return MESHSYNC_OK;
}

meshsync_status msy_tag_fetch_put(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag_fetch *fetch)
{
    uint8_t key[5];
    uint8_t value[FETCH_HEAD_BYTES + MSY_TAG_POSITION_BYTES_MAX] = {(uint8_t)fetch->phase,
                                                                    (uint8_t)fetch->base};
    msy_put_be32(value + 2, fetch->wants);
    msy_put_be32(value + 6, fetch->pages);
    memcpy(value + 10, fetch->tag, sizeof fetch->tag);
    memcpy(value + 10 + sizeof fetch->tag, fetch->base_tag, sizeof fetch->base_tag);
    memcpy(value + FETCH_HEAD_BYTES, fetch->position, fetch->position_len);
    return msy_store_put(txn, MSY_TABLE_NAMES, table_key(key, space, MSY_NAME_ROW_TAG_FETCH),
                         msy_bytes(value, FETCH_HEAD_BYTES + fetch->position_len), MSY_PUT_ANY);
}
