/* SPDX-License-Identifier: Apache-2.0 */
/* Implements http/receipts.h. One collection maps an id to a time, a nonce and the encrypted JSON
 * of a receipt. The keys of another, a time and an id, order the receipts by age. */
#include "http/receipts.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "daemon/daemon.h"

#define RECEIPTS_SPACE "_requests"
#define RECEIPTS_BY_ID "receipts"
#define RECEIPTS_BY_AGE "ages"

enum {
    RECEIPTS_KEEP_MS = 24 * 3600 * 1000,
    RECEIPTS_KEEP_MS_MIN = 5 * 60 * 1000, /* Outlasts automatic retries, however busy the node. */
    RECEIPTS_COUNT_MAX = 100000,          /* Bounds the disk space. */
    RECEIPTS_PER_SWEEP = 1024,            /* Spreads the cost of a compaction. */
    RECEIPTS_DELETES_MAX = 4 * RECEIPTS_PER_SWEEP,
    RECEIPT_TIME_BYTES = 8,
    RECEIPT_HEAD_BYTES = RECEIPT_TIME_BYTES + crypto_secretbox_NONCEBYTES,
    RECEIPT_EXTRA_BYTES = RECEIPT_HEAD_BYTES + crypto_secretbox_MACBYTES
};

static struct {
    pthread_mutex_t lock;
    uint64_t allowance; /* The receipts that may be added before the next sweep. */
    uint64_t added;     /* Since the process started. */
} receipts = {.lock = PTHREAD_MUTEX_INITIALIZER};

static meshsync_status receipts_space(meshsync_node *node, meshsync_space **space,
                                      meshsync_error *error)
{
    const meshsync_status status = local_ensure(node, RECEIPTS_SPACE, RECEIPTS_BY_ID, space, error);
    return status == MESHSYNC_OK ? local_ensure(node, RECEIPTS_SPACE, RECEIPTS_BY_AGE, space, error)
                                 : status;
}

static meshsync_status receipt_open(const struct receipt_name *name, meshsync_bytes stored,
                                    json_t **receipt, meshsync_error *error)
{
    uint8_t *text = malloc(stored.len + 1);
    const bool damaged =
        text != NULL &&
        (stored.len < RECEIPT_EXTRA_BYTES ||
         crypto_secretbox_open_easy(text, stored.data + RECEIPT_HEAD_BYTES,
                                    stored.len - RECEIPT_HEAD_BYTES,
                                    stored.data + RECEIPT_TIME_BYTES, name->cipher_key) != 0);
    *receipt = text != NULL && !damaged
                   ? json_loadb((const char *)text, stored.len - RECEIPT_EXTRA_BYTES, 0, NULL)
                   : NULL;
    free(text);
    return *receipt != NULL
               ? MESHSYNC_OK
               : daemon_fail(error, damaged ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_E_NO_MEMORY,
                             "cannot read the record of this Idempotency-Key");
}

meshsync_status receipt_read(meshsync_node *node, const struct receipt_name *name, json_t **receipt,
                             uint64_t *created_ms, meshsync_error *error)
{
    const meshsync_bytes id = {name->id, sizeof name->id};
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_status status = receipts_space(node, &space, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_get(snapshot, RECEIPTS_BY_ID, &(meshsync_path){&id, 1}, &entry, error)
                 : status;
    status = status == MESHSYNC_OK ? receipt_open(name, entry.value.bytes, receipt, error) : status;
    if (status == MESHSYNC_OK) {
        *created_ms = local_get_u64(entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

/* Writes both rows of a receipt, or deletes them if `value` is NULL. */
static meshsync_status receipt_stage(meshsync_txn *txn, meshsync_bytes age,
                                     const meshsync_value *value, meshsync_error *error)
{
    const meshsync_bytes id = {age.data + RECEIPT_TIME_BYTES, age.len - RECEIPT_TIME_BYTES};
    const meshsync_path by_id = {&id, 1};
    const meshsync_path by_age = {&age, 1};
    const meshsync_value nil = meshsync_value_nil();
    const meshsync_status status =
        value != NULL ? meshsync_txn_put(txn, RECEIPTS_BY_ID, &by_id, value, NULL, error)
                      : meshsync_txn_delete(txn, RECEIPTS_BY_ID, &by_id, NULL, error);
    return status != MESHSYNC_OK ? status
           : value != NULL ? meshsync_txn_put(txn, RECEIPTS_BY_AGE, &by_age, &nil, NULL, error)
                           : meshsync_txn_delete(txn, RECEIPTS_BY_AGE, &by_age, NULL, error);
}

static meshsync_status receipts_commit(meshsync_txn *txn, meshsync_status status,
                                       meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

meshsync_status receipt_write(meshsync_node *node, const struct receipt_name *name,
                              const json_t *receipt, uint64_t created_ms, meshsync_error *error)
{
    uint8_t age[RECEIPT_TIME_BYTES + sizeof name->id];
    meshsync_space *space = NULL;
    meshsync_txn *txn = NULL;
    char *text = receipt != NULL ? json_dumps(receipt, JSON_COMPACT) : NULL;
    const size_t len = text != NULL ? strlen(text) : 0;
    uint8_t *sealed = text != NULL ? malloc(RECEIPT_EXTRA_BYTES + len) : NULL;
    local_put_u64(age, created_ms);
    memcpy(age + RECEIPT_TIME_BYTES, name->id, sizeof name->id);
    if (sealed != NULL) {
        local_put_u64(sealed, created_ms);
        randombytes_buf(sealed + RECEIPT_TIME_BYTES, crypto_secretbox_NONCEBYTES);
        (void)crypto_secretbox_easy(sealed + RECEIPT_HEAD_BYTES, (const uint8_t *)text, len,
                                    sealed + RECEIPT_TIME_BYTES, name->cipher_key);
    }
    const meshsync_value value = meshsync_value_bytes(sealed, RECEIPT_EXTRA_BYTES + len);
    meshsync_status status = receipt != NULL && sealed == NULL
                                 ? daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
                                 : receipts_space(node, &space, error);
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    status = status == MESHSYNC_OK ? receipt_stage(txn, (meshsync_bytes){age, sizeof age},
                                                   receipt != NULL ? &value : NULL, error)
                                   : status;
    status = receipts_commit(txn, status, error);
    free(sealed);
    free(text);
    return status;
}

/* Deletes the oldest receipts as far as they may go, and renews the allowance. */
static meshsync_status receipts_sweep(meshsync_space *space, uint64_t *deleted,
                                      meshsync_error *error)
{
    const uint64_t now_ms = local_now_us() / 1000;
    const meshsync_scan_options options = {.size = sizeof options, .limit = RECEIPTS_DELETES_MAX};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    uint64_t count = 0;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_count(snapshot, RECEIPTS_BY_AGE, &count, error)
                 : status;
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(snapshot, RECEIPTS_BY_AGE, &options, &scan, error)
                 : status;
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        uint8_t age[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        if (meshsync_entry_part(entry.key, 0, age, &len) != MESHSYNC_OK ||
            len <= RECEIPT_TIME_BYTES) {
            status = daemon_fail(error, MESHSYNC_E_STORE_CORRUPT, "a request's record is damaged");
            break;
        }
        const uint64_t at_ms = local_get_u64(age); /* It is ahead if the clock was set back. */
        const uint64_t apart_ms = at_ms < now_ms ? now_ms - at_ms : at_ms - now_ms;
        if (count + RECEIPTS_PER_SWEEP > RECEIPTS_COUNT_MAX ? apart_ms < RECEIPTS_KEEP_MS_MIN
                                                            : at_ms + RECEIPTS_KEEP_MS > now_ms) {
            break;
        }
        status = receipt_stage(txn, (meshsync_bytes){age, len}, NULL, error);
        count--;
        *deleted += 1;
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    status = receipts_commit(txn, status == MESHSYNC_E_END ? MESHSYNC_OK : status, error);
    if (status == MESHSYNC_OK && count < RECEIPTS_COUNT_MAX) {
        const uint64_t left = RECEIPTS_COUNT_MAX - count;
        receipts.allowance = left < RECEIPTS_PER_SWEEP ? left : RECEIPTS_PER_SWEEP;
    }
    return status;
}

meshsync_status receipt_reserve(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    uint64_t deleted = 0;
    meshsync_status status = receipts_space(node, &space, error);
    (void)pthread_mutex_lock(&receipts.lock);
    if (status == MESHSYNC_OK && receipts.allowance == 0) {
        status = receipts_sweep(space, &deleted, error);
    }
    if (status == MESHSYNC_OK && receipts.allowance == 0) {
        status = daemon_fail(error, MESHSYNC_E_BUSY,
                             "the node has had %d idempotency keys in five minutes; try again, or "
                             "write more in each transaction",
                             RECEIPTS_COUNT_MAX);
    }
    bool compact = false;
    if (status == MESHSYNC_OK) { /* A node that restarts often must compact too. */
        compact = receipts.added == 0 ? deleted > 0 : receipts.added % RECEIPTS_PER_SWEEP == 0;
        receipts.allowance--;
        receipts.added++;
    }
    (void)pthread_mutex_unlock(&receipts.lock);
    if (compact) {
        const meshsync_status compacted = meshsync_space_compact(space, NULL, NULL, NULL);
        (void)compacted; /* The next compaction makes up for a failure. */
    }
    return status;
}
