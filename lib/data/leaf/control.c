/* SPDX-License-Identifier: Apache-2.0 */
/* Reads control records, collection names, and the log records that hold the values of a leaf. */
#include "leaf/control.h"

#include "base/path_encoding.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "wire/change.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

meshsync_bytes msy_key_collection(uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX], uint32_t space,
                                  meshsync_bytes name)
{
    msy_put_be32(key, space);
    key[4] = 0;
    if (name.len > 0) {
        memcpy(key + 5, name.data, name.len);
    }
    return msy_bytes(key, 5 + name.len);
}

meshsync_bytes msy_key_collection_number(uint8_t key[9], uint32_t space, uint32_t number)
{
    msy_put_be32(key, space);
    key[4] = 1;
    msy_put_be32(key + 5, number);
    return msy_bytes(key, 9);
}

meshsync_status msy_control_number(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                   uint32_t *number)
{
    uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX];
    meshsync_bytes value;
    if (name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_key_collection(key, space, name), &value);
    if (status == MESHSYNC_OK) {
        if (value.len != 4) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        *number = msy_get_be32(value.data);
    }
    return status;
}

meshsync_status msy_control_name(struct msy_store_txn *txn, uint32_t space, uint32_t number,
                                 meshsync_bytes *name)
{
    uint8_t key[9];
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_key_collection_number(key, space, number), name);
    if (status == MESHSYNC_OK && name->len == 1 && name->data[0] == 0) {
        name->len = 0; /* The empty name is stored as one zero byte. */
    }
    return status;
}

meshsync_status msy_control_leaf(struct msy_store_txn *txn, uint32_t space, meshsync_bytes path,
                                 struct msy_leaf *leaf)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    uint32_t number = 0;
    meshsync_bytes value;
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &number);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes key = msy_key_state(bytes, space, number, path);
    status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    return status == MESHSYNC_OK ? msy_store_flag_leaf(txn, key, msy_leaf_read(leaf, key, value))
                                 : status;
}

meshsync_status msy_control_next(struct msy_store_txn *txn, uint32_t space, const char *word,
                                 meshsync_bytes after, msy_control_read_fn read_row, void *out)
{
    return msy_control_next_of(txn, space, &(struct msy_control_kind){word, read_row, NULL}, after,
                               out);
}

meshsync_status msy_control_next_of(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_control_kind *kind, meshsync_bytes after,
                                    void *out)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint8_t from[MSY_KEY_BYTES_MAX];
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    uint32_t control = 0;
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    bool found = false;
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);

    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(kind->word));
    row.prefix = msy_key_state(prefix, space, control, msy_bytes(path, len));
    if (after.len > 0) {
        (void)msy_path_append(path, &len, sizeof path, after);
    }
    row.from = msy_key_state(from, space, control, msy_bytes(path, len));
    while (msy_skip_each(&row, kind->is_dropped)) {
        struct msy_control_row one = {
            .txn = txn, .space = space, .key = row.key, .value = row.value};
        meshsync_bytes rest =
            msy_bytes(row.key.data + row.prefix.len, row.key.len - row.prefix.len);

        if (!msy_path_next(&rest, scratch, &one.name)) {
            continue;
        }
        if (rest.len != 0) { /* Start again after all the records below this name. */
            row.from.len = row.key.len - rest.len;
            memcpy(from, row.key.data, row.from.len);
            from[row.from.len - 1] += 1; /* A name ends with the byte 1. */
            msy_store_iter_close(row.iter);
            row.iter = NULL;
        }
        if (rest.len != 0 || msy_bytes_compare(one.name, after) <= 0) {
            continue;
        }
        status = kind->read_row(&one, out);
        if (status != MESHSYNC_E_NOT_FOUND) {
            found = status == MESHSYNC_OK;
            row.status = found ? MESHSYNC_E_END : status;
        }
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

meshsync_status msy_control_payload(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                    meshsync_bytes *payload)
{
    if (entry->payload.data != NULL) {
        *payload = entry->payload;
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_history_payload(
        txn, entry->lsn, entry->index, entry->payload_at, entry->payload_len, payload);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_store_part part = {entry->lsn, *payload, entry->payload_crc};
    return msy_store_checksum_ok(txn, &part)
               ? MESHSYNC_OK
               : msy_store_suspect(txn, entry->lsn, MESHSYNC_E_STORE_CORRUPT);
}

bool msy_control_array(meshsync_bytes payload, meshsync_bytes *array)
{
    meshsync_value value;
    msy_value_decode(payload, &value);
    *array = value.bytes;
    return value.type == MESHSYNC_VALUE_MSGPACK;
}

bool msy_control_is(meshsync_bytes path, const char *word)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes first;
    return msy_path_next(&path, scratch, &first) && msy_bytes_equal(first, msy_key_name(word));
}

bool msy_control_is_exempt(meshsync_bytes collection, meshsync_bytes path)
{
    static const char *const words[] = {"access", "genesis", "invite", "member", "ahead", "merge"};
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes word;
    bool found = false;
    if (collection.len > 0 || !msy_path_next(&path, scratch, &word)) {
        return false;
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0] && !found; i++) {
        found = msy_bytes_equal(word, msy_key_name(words[i]));
    }
    return found;
}

bool msy_control_needs_v2(meshsync_bytes path, meshsync_bytes payload)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    struct msy_cursor cursor;
    meshsync_bytes word;
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t version = 0;
    if (!msy_path_next(&path, scratch, &word)) {
        return false;
    }
    if (msy_bytes_equal(word, msy_key_name("access")) ||
        msy_bytes_equal(word, msy_key_name("upgrade"))) {
        return true;
    }
    if (!msy_bytes_equal(word, msy_key_name("invite")) || !msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &version) && version > 1;
}

uint32_t msy_control_upgrade_version(meshsync_bytes array)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t format = 0;
    uint64_t version = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 2 && msy_mp_uint(&cursor, &format) &&
                   msy_mp_uint(&cursor, &version) && (version == 3 || version == 4)
               ? (uint32_t)version
               : 2;
}

meshsync_status msy_control_header(const struct msy_record *record,
                                   struct msy_change_header *header)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    if (msy_change_parse_header(record->change, header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_change_hash(&msy_hasher_default, header_bytes, signature, hash);
    return memcmp(hash, record->hash, sizeof hash) == 0 ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
}

/*
 * Reads and checks the log record at an LSN. A scan reads a large record once for each value in it,
 * so verifying the checksum every time would take quadratic time. A large record therefore gets two
 * cheaper checks instead. Its header must match its hash, and its LSN must match the index.
 */
meshsync_status msy_control_record_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      struct msy_record *record, struct msy_change_header *scratch)
{
    enum { CHECKED_BYTES_MAX = 4096 };
    uint64_t indexed = lsn;
    meshsync_status status = msy_history_record_head(txn, lsn, record);
    if (status == MESHSYNC_OK && record->all.len <= CHECKED_BYTES_MAX) {
        indexed = msy_record_checksum_ok(record, lsn) ? lsn : 0;
    } else if (status == MESHSYNC_OK) {
        status = msy_control_header(record, scratch);
        if (status == MESHSYNC_OK) {
            status =
                msy_history_find(txn, space, &scratch->actor, scratch->seq, record->hash, &indexed);
        }
    }
    const bool damaged =
        status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && indexed != lsn);
    return msy_store_suspect(txn, lsn, damaged ? MESHSYNC_E_STORE_CORRUPT : status);
}

/* Reads a record for its header. Encrypted pages are authenticated, so the checksum is not worth
 * decrypting the whole change. */
static meshsync_status control_record_head(struct msy_store_txn *txn, uint64_t lsn,
                                           struct msy_record *record)
{
    return msy_store_decrypts(txn) ? msy_history_record_head(txn, lsn, record)
                                   : msy_history_record(txn, lsn, record);
}

meshsync_status msy_control_timestamp(struct msy_store_txn *txn, uint64_t lsn, uint64_t *hlc)
{
    struct msy_record record;
    struct msy_change_header header;
    meshsync_status status = control_record_head(txn, lsn, &record);
    header.hlc = 0; /* The timestamp of a compacted change is unknown. */
    if (status == MESHSYNC_OK && !msy_record_is_stub(&record)) {
        status = msy_store_suspect(txn, lsn, msy_control_header(&record, &header));
    }
    *hlc = status == MESHSYNC_OK ? header.hlc : 0;
    return status;
}

meshsync_status msy_control_order(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                  struct msy_sibling_order *order)
{
    struct msy_record record;
    struct msy_change_header header;
    if (entry->lsn == 0 && entry->payload.data != NULL) { /* See state/tag_read.h. */
        const uint8_t *origin = entry->payload.data - MSY_ITEM_ORIGIN_BYTES;
        const struct msy_tip tip = msy_tip_unpack(origin);
        order->hlc = msy_get_be64(origin + MSY_CERT_TIP_BYTES);
        order->actor = tip.actor;
        order->seq = tip.seq;
        order->index = entry->index;
        order->hash_prefix = msy_get_be64(tip.hash);
        return MESHSYNC_OK;
    }
    meshsync_status status = control_record_head(txn, entry->lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, &header);
    }
    if (status == MESHSYNC_OK) {
        order->hlc = header.hlc;
        order->actor = header.actor;
        order->seq = header.seq;
        order->index = entry->index;
        order->hash_prefix = msy_get_be64(record.hash);
    }
    return status;
}
