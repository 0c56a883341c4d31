/* SPDX-License-Identifier: Apache-2.0 */
/* Converts stores of formats 1 to 3 to the current format. Adds checksums, moves the small tables
 * into the main tree, and merges the RECENT table into BY_ACTOR. */
#include "store/format_upgrade.h"
#include "base/buf.h"

#include <string.h>

#include "store/lmdb_store.h"

enum {
    FORMAT_BYTES = 4,
    FORMAT_SEALED_BYTES = 8,
    FORMAT_APART_MAX = 2, /* Last format with separate trees for the small tables. */
    FORMAT_WITHOUT_JOURNAL = 3,
    RECENT_PREFIX_BYTES = 4,
    RECENT_VALUE_BYTES_MAX = 64,
    SEAL_BYTES = 4
};

/* State of an upgrade. Values are read raw, because the store's checksum handling is turned off
 * during the upgrade. */
struct upgrade {
    struct msy_lmdb_store *store;
    struct msy_store_txn *txn;
    struct msy_buf key;
    struct msy_buf value;
    bool seal; /* True for format 1, whose values need checksums added. */
};

static meshsync_status upgrade_add_checksum(struct upgrade *at)
{
    uint32_t crc = msy_crc32c(0, at->key.data, at->key.len);
    return msy_buf_append_be32(&at->value, msy_crc32c(crc, at->value.data, at->value.len));
}

/* Finds and copies the first entry whose key is not less than the current key. */
static meshsync_status upgrade_find(struct upgrade *at, enum msy_table table)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found;
    meshsync_bytes bytes;
    meshsync_status status = msy_store_iter_open(at->txn, table, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, msy_buf_bytes(&at->key), &found, &bytes);
    msy_buf_reset(&at->key);
    msy_buf_reset(&at->value);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&at->key, found.data, found.len);
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&at->value, bytes.data, bytes.len);
    }
    msy_store_iter_close(iter);
    return status;
}

static bool upgrade_is_format(const struct upgrade *at, enum msy_table table)
{
    return table == MSY_TABLE_META &&
           msy_bytes_equal(msy_buf_bytes(&at->key), msy_key_name(MSY_META_FORMAT));
}

/* Writes the current entry where the current format stores it. */
static meshsync_status upgrade_put(struct upgrade *at, enum msy_table table)
{
    meshsync_status status = MESHSYNC_OK;
    bool format = upgrade_is_format(at, table);
    if (format) { /* The caller has checked the value's length. */
        msy_put_be32(at->value.data, MSY_SCHEMA_VERSION);
        at->value.len = FORMAT_BYTES;
    }
    if (at->seal || format) {
        status = upgrade_add_checksum(at);
    }
    if (status == MESHSYNC_OK) {
        at->store->apart = false;
        status = msy_store_put(at->txn, table, msy_buf_bytes(&at->key), msy_buf_bytes(&at->value),
                               MSY_PUT_ANY);
        at->store->apart = true;
    }
    return status;
}

static meshsync_status upgrade_table(struct upgrade *at, enum msy_table table)
{
    msy_buf_reset(&at->key);
    meshsync_status status = upgrade_find(at, table);
    while (status == MESHSYNC_OK) {
        status = upgrade_put(at, table);
        if (status == MESHSYNC_OK) { /* Appending a zero byte gives the next possible key. */
            status = at->key.len < MSY_STORE_KEY_BYTES_MAX ? msy_buf_append_u8(&at->key, 0)
                                                           : MESHSYNC_E_END;
        }
        if (status == MESHSYNC_OK) {
            status = upgrade_find(at, table);
        }
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    return msy_table_is_small(table) ? msy_lmdb_remove(at->txn, table) : MESHSYNC_OK;
}

static meshsync_status upgrade_all(struct msy_lmdb_store *store, struct msy_alloc *alloc, bool seal)
{
    struct upgrade at = {.store = store, .seal = seal};
    uint64_t bytes_max = store->bytes_max;
    msy_buf_init(&at.key, alloc, MSY_STORE_KEY_BYTES_MAX + 1);
    msy_buf_init(&at.value, alloc, MSY_STORE_VALUE_BYTES_MAX + SEAL_BYTES);
    meshsync_status status = msy_store_begin(&store->head, MSY_TXN_WRITE, &at.txn);
    /* Lift the size limit during the upgrade, because even a full store must open. Only the size of
     * the memory map still applies. */
    store->bytes_max = UINT64_MAX;
    for (int i = 0; i < MSY_TABLE_COUNT && status == MESHSYNC_OK; i++) {
        enum msy_table table = (enum msy_table)i;
        /* These tables have their own checksums. */
        bool has_own = table == MSY_TABLE_LOG || table == MSY_TABLE_STATE;
        if (table != MSY_TABLE_RECENT && (msy_table_is_small(table) || (seal && !has_own))) {
            status = upgrade_table(&at, table);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(at.txn);
        store->apart = status != MESHSYNC_OK;
    } else {
        msy_store_abort(at.txn);
    }
    store->bytes_max = bytes_max;
    msy_buf_fini(&at.key);
    msy_buf_fini(&at.value);
    return status;
}

/* Moves the first row of RECENT to BY_ACTOR. Returns E_END if RECENT is empty. */
static meshsync_status upgrade_recent(struct msy_store_txn *txn)
{
    uint8_t name[MSY_STORE_SMALL_KEY_BYTES_MAX];
    uint8_t content[RECENT_VALUE_BYTES_MAX];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_RECENT, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_next(iter, &key, &value);
    bool good = status == MESHSYNC_OK && key.len > RECENT_PREFIX_BYTES && key.len <= sizeof name &&
                value.len <= sizeof content;
    if (good) {
        key.data = memcpy(name, key.data, key.len);
        value.data = memcpy(content, value.data, value.len);
    }
    msy_store_iter_close(iter);
    if (!good) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    status = msy_store_del(txn, MSY_TABLE_RECENT, key);
    const meshsync_bytes place = {key.data + RECENT_PREFIX_BYTES, key.len - RECENT_PREFIX_BYTES};
    return status == MESHSYNC_OK ? msy_store_put(txn, MSY_TABLE_BY_ACTOR, place, value, MSY_PUT_ANY)
                                 : status;
}

/* Upgrades format 3, which has no journal and keeps the newest rows of BY_ACTOR in a small
 * table. */
static meshsync_status upgrade_format_3(struct msy_lmdb_store *store)
{
    struct msy_store_txn *txn = NULL;
    uint8_t number[FORMAT_BYTES];
    msy_put_be32(number, MSY_SCHEMA_VERSION);
    meshsync_status status = msy_store_begin(&store->head, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_use_reserve(txn);
    while (status == MESHSYNC_OK) {
        status = upgrade_recent(txn);
    }
    if (status == MESHSYNC_E_END) {
        status = msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT),
                               (meshsync_bytes){number, sizeof number}, MSY_PUT_ANY);
    }
    if (status != MESHSYNC_OK) {
        msy_store_abort(txn);
        return status;
    }
    return msy_store_commit(txn);
}

meshsync_status msy_lmdb_upgrade(struct msy_lmdb_store *store, struct msy_alloc *alloc)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes format;
    uint32_t version = 0;
    store->head.checksummed = false;
    meshsync_status status = msy_store_begin(&store->head, MSY_TXN_READ, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT), &format);
    size_t len = format.len;
    if (len >= FORMAT_BYTES) {
        version = msy_get_be32(format.data);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_E_NOT_FOUND) {
        len = FORMAT_SEALED_BYTES; /* The store is empty, because its creator was killed. */
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && len != FORMAT_SEALED_BYTES &&
        (len != FORMAT_BYTES || !store->apart)) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    store->head.checksummed = len == FORMAT_SEALED_BYTES;
    if (store->apart && !store->head.read_only && version <= FORMAT_APART_MAX) {
        store->head.checksummed = false;
        status = upgrade_all(store, alloc, len == FORMAT_BYTES);
        store->head.checksummed = status == MESHSYNC_OK;
    } else if (version == FORMAT_WITHOUT_JOURNAL) {
        status = store->head.read_only ? MESHSYNC_E_READ_ONLY : upgrade_format_3(store);
    }
    return status;
}
