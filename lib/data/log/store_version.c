/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the store's format version and the features that are needed to read it. */
#include "log/store_version.h"

#include "base/error.h"
#include "log/schema.h"

enum { NUMBER_BYTES = 4 };

/* Reads a be32 row of the META table. */
static meshsync_status meta_number(struct msy_store_txn *txn, const char *name, uint32_t *number)
{
    meshsync_bytes value;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(name), &value);
    *number = 0;
    if (status == MESHSYNC_OK && value.len != NUMBER_BYTES) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        *number = msy_get_be32(value.data);
    }
    return status;
}

static meshsync_status meta_put_number(struct msy_store_txn *txn, const char *name, uint32_t number)
{
    uint8_t value[NUMBER_BYTES];
    msy_put_be32(value, number);
    return msy_store_put(txn, MSY_TABLE_META, msy_key_name(name), msy_bytes(value, sizeof value),
                         MSY_PUT_ANY);
}

meshsync_status msy_log_format(struct msy_store_txn *txn, uint32_t *format)
{
    return meta_number(txn, MSY_META_FORMAT, format);
}

meshsync_status msy_log_need(struct msy_store_txn *txn, enum msy_need need)
{
    uint32_t format = 0;
    uint32_t needs = 0;
    meshsync_status status = msy_log_format(txn, &format);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meta_number(txn, MSY_META_NEEDS, &needs);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    const bool known = status == MESHSYNC_OK && (needs | need) == needs;
    status = known ? MESHSYNC_OK : meta_put_number(txn, MSY_META_NEEDS, needs | need);
    if (status == MESHSYNC_OK && format < MSY_SCHEMA_VERSION_MAX) {
        status = meta_put_number(txn, MSY_META_FORMAT, MSY_SCHEMA_VERSION_MAX);
    }
    if (status == MESHSYNC_OK && (need & MSY_NEED_EXCLUDED) != 0) {
        msy_store_set_excluded(txn);
    }
    if (status == MESHSYNC_OK && (need & MSY_NEED_COMPACTED) != 0) {
        msy_store_set_compacted(txn);
    }
    return status;
}

meshsync_status msy_log_needs(struct msy_store_txn *txn, uint32_t *needs)
{
    const meshsync_status status = meta_number(txn, MSY_META_NEEDS, needs);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

bool msy_log_has_need(struct msy_store_txn *txn, enum msy_need need)
{
    uint32_t needs = 0;
    return msy_log_needs(txn, &needs) != MESHSYNC_OK || (needs & need) != 0;
}

meshsync_status msy_log_check_format(struct msy_store_txn *txn, meshsync_error *error)
{
    uint32_t format = 0;
    uint32_t needs = 0;
    meshsync_status status = msy_log_format(txn, &format);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the store's format record");
    }
    if (format > MSY_SCHEMA_VERSION_MAX) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "the store has format %u, but this library supports up to %u: use a newer "
                        "version of meshsync",
                        (unsigned)format, (unsigned)MSY_SCHEMA_VERSION_MAX);
    }
    status = meta_number(txn, MSY_META_NEEDS, &needs);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return msy_fail(error, status, "cannot read the store's required features");
    }
    return (needs & ~(uint32_t)MSY_NEED_ALL) == 0
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STORE_VERSION,
                          "the store uses features that this library lacks (needs %u): use a newer "
                          "version of meshsync",
                          (unsigned)needs);
}
