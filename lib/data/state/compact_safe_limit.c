/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how much history compaction may discard. A change is kept if a lagging peer
 * needs it, or if it is within the retention period. state/compact_blocker.h adds the need for a
 * snapshot. */
#include "state/compact_safe_limit.h"

#include <string.h>

#include "access/device_name.h"
#include "access/membership.h"
#include "base/error.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/future_dated.h"
#include "state/snapshot_limit.h"

enum { LIMIT_HLC_COUNTER_BITS = 16 };

/* ---- Scanning the log ---- */

struct limit_found {
    uint64_t lsn; /* 0 if no change was found. */
    uint64_t ms;  /* Timestamp of the change; 0 for a stub. */
};

static meshsync_status limit_read(struct msy_store_txn *txn, const struct msy_store_each *row,
                                  uint64_t *lsn, struct msy_record *record)
{
    if (row->key.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *lsn = msy_get_be64(row->key.data);
    return msy_store_suspect(txn, *lsn, msy_record_read(row->value, record));
}

static meshsync_status limit_timestamp(struct msy_store_txn *txn, uint64_t lsn,
                                       const struct msy_record *record, uint64_t *ms)
{
    struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    *ms = 0;
    if (msy_record_is_stub(record)) {
        return MESHSYNC_OK;
    }
    if (msy_change_parse_header(record->change, &header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    *ms = header.hlc >> LIMIT_HLC_COUNTER_BITS;
    return MESHSYNC_OK;
}

/* Finds the first change in [first, until) whose timestamp is later than ms. Searches all spaces
 * and ignores stubs. A future-dated change is old once an old one follows it. Otherwise one fast
 * clock would stop the compaction on every node until its time had come. */
static meshsync_status limit_find_later(struct msy_store_txn *txn, uint64_t first, uint64_t until,
                                        uint64_t ms, struct limit_found *found)
{
    uint8_t from[8];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_LOG, .from = msy_key_log(from, first), .releases = true};
    uint64_t present = 0;
    const meshsync_status status = msy_future_begins(txn, &present);
    *found = (struct limit_found){0};
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (msy_store_each(&row)) {
        struct msy_record record;
        struct limit_found one = {0};
        row.status = limit_read(txn, &row, &one.lsn, &record);
        if (row.status == MESHSYNC_OK && one.lsn >= until) {
            row.status = MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK) {
            row.status = limit_timestamp(txn, one.lsn, &record, &one.ms);
        }
        if (row.status == MESHSYNC_OK && one.ms > ms) {
            *found = found->lsn != 0 ? *found : one;
            row.status = one.ms > present >> LIMIT_HLC_COUNTER_BITS ? MESHSYNC_OK : MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK && one.ms != 0) {
            *found = (struct limit_found){0};
        }
    }
    return row.status == MESHSYNC_E_END ? MESHSYNC_OK : row.status;
}

/* Finds the first change or stub of a space in [first, until). */
static meshsync_status limit_find_in(struct msy_store_txn *txn, uint32_t space, uint64_t first,
                                     uint64_t until, struct limit_found *found)
{
    meshsync_status status = MESHSYNC_OK;
    *found = (struct limit_found){0};
    for (uint64_t lsn = first; status == MESHSYNC_OK && found->lsn == 0 && lsn < until; lsn++) {
        struct msy_record record;
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK && lsn < until && record.space == space) {
            found->lsn = lsn;
            status = limit_timestamp(txn, lsn, &record, &found->ms);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_limit_count_changes(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                        uint64_t until, uint64_t *count)
{
    uint8_t key[8];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_LOG, .from = msy_key_log(key, from), .releases = true};
    *count = 0;
    while (msy_store_each(&row)) {
        struct msy_record record;
        uint64_t lsn = 0;
        row.status = limit_read(txn, &row, &lsn, &record);
        if (row.status == MESHSYNC_OK && lsn >= until) {
            row.status = MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK && record.space == space) {
            *count += msy_record_is_stub(&record) ? 0 : 1;
        }
    }
    return row.status == MESHSYNC_E_END ? MESHSYNC_OK : row.status;
}

/* ---- Conditions that block compaction ---- */

struct limit_scan {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
    const struct msy_limit_params *params;
    struct msy_watermark watermark;
    uint64_t last;        /* LSN of the last change. */
    uint64_t image_bytes; /* Size of the held images, or UINT64_MAX if there is none. */
    struct msy_limit *keep;
};

static void limit_block(struct msy_limit *keep, int32_t held_by, uint64_t lsn, uint64_t ms)
{
    memset(keep, 0, sizeof *keep);
    keep->held_by = held_by;
    keep->lsn = lsn;
    keep->held_ms = ms;
}

/*
 * Lowers the compaction limit to the first change that a peer lacks, unless the image would be the
 * smaller download for that peer. The PEERS table stores the LSN
 * up to which the peer has all of this node's changes. The timestamp of the first missing change
 * shows roughly when the peer was last connected. If the first missing change is already compacted,
 * the peer no longer blocks compaction. Under continuous writes, the stored LSN of a connected peer
 * can be out of date. The peer's current lag is then used instead.
 */
static meshsync_status limit_peer(struct limit_scan *scan, meshsync_bytes key, meshsync_bytes value)
{
    const struct msy_limit_params *params = scan->params;
    if (key.len != MSY_PEER_KEY_BYTES || value.len < MSY_PEER_BASE_BYTES) {
        return MESHSYNC_OK; /* Ignore a damaged row. */
    }
    const uint8_t *device = key.data + 4;
    if (params->perms != NULL && !msy_perms_now(params->perms, device).member) {
        return MESHSYNC_OK; /* Ignore a revoked device, because it receives no more changes. */
    }
    const uint64_t until = scan->keep->lsn;
    uint64_t from = msy_get_be64(value.data) + 1;
    struct limit_found lacks;
    const uint64_t lag =
        from < until && params->lag != NULL ? params->lag(params->user, device) : UINT64_MAX;
    if (lag <= scan->last && scan->last + 1 - lag > from) {
        from = scan->last + 1 - lag;
    }
    meshsync_status status = limit_find_in(scan->txn, scan->space, from, until, &lacks);
    if (status != MESHSYNC_OK || lacks.lsn == 0 || lacks.lsn < scan->watermark.lsn ||
        lacks.ms + MSY_LIMIT_PEER_OFFLINE_MS < params->now_ms) {
        return status;
    }
    const struct msy_checkpoints in = {scan->txn, scan->alloc, scan->space};
    const uint64_t bytes = lag != UINT64_MAX && scan->image_bytes < MSY_LIMIT_PEER_LAG_BYTES
                               ? MSY_LIMIT_PEER_LAG_BYTES
                               : scan->image_bytes;
    uint64_t exceeds = bytes != UINT64_MAX ? lacks.lsn : 0;
    status = exceeds != 0 ? msy_checkpoint_weigh(&in, UINT64_MAX, bytes, &exceeds) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || exceeds != 0) {
        return status;
    }
    bool departed = false;
    status = msy_has_departed(scan->alloc, scan->txn, scan->space, device, &departed);
    if (status != MESHSYNC_OK || departed) {
        return status;
    }
    limit_block(scan->keep, MESHSYNC_HELD_BY_PEER, lacks.lsn, lacks.ms);
    memcpy(scan->keep->device, device, sizeof scan->keep->device);
    return msy_device_name(scan->txn, scan->space, device, scan->keep->name);
}

static meshsync_status limit_peers(struct limit_scan *scan)
{
    uint8_t prefix[4];
    msy_put_be32(prefix, scan->space);
    struct msy_store_each row = {
        .txn = scan->txn, .table = MSY_TABLE_PEERS, .prefix = msy_bytes(prefix, sizeof prefix)};
    while (msy_store_each(&row)) {
        row.status = limit_peer(scan, row.key, row.value);
    }
    return row.status;
}

/* Lowers the compaction limit to the first change within the retention period. Changes of other
 * spaces count too. The reason is that all spaces share one log, and a historical read converts a
 * time to a position in that log. */
static meshsync_status limit_retention(struct limit_scan *scan)
{
    const struct msy_limit_params *params = scan->params;
    struct limit_found found = {.lsn = 0};
    struct msy_watermark watermark;
    if (params->keep_ms == 0) {
        return MESHSYNC_OK;
    }
    const uint64_t since_ms =
        params->now_ms > params->keep_ms ? params->now_ms - params->keep_ms : 1;
    meshsync_status status =
        msy_watermarks_read(scan->txn, scan->space, params->collection, &watermark);
    if (status == MESHSYNC_OK) {
        status = limit_find_later(scan->txn, watermark.lsn, scan->keep->lsn, since_ms, &found);
    }
    if (status == MESHSYNC_OK && found.lsn != 0) {
        limit_block(scan->keep, MESHSYNC_HELD_BY_HISTORY, found.lsn, since_ms);
    }
    return status;
}

static meshsync_status limit_begin(struct limit_scan *scan)
{
    const meshsync_status status = msy_watermark_read(scan->txn, scan->space, &scan->watermark);
    return status == MESHSYNC_OK ? msy_history_last_lsn(scan->txn, &scan->last) : status;
}

static meshsync_status limit_result(meshsync_status status, const char *what, meshsync_error *error)
{
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "%s cannot be read: %s", what, meshsync_strerror(status));
}

meshsync_status msy_limit_retained(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, const struct msy_limit_params *params,
                                   struct msy_limit *keep, meshsync_error *error)
{
    struct limit_scan scan = {
        .txn = txn, .alloc = alloc, .space = space, .params = params, .keep = keep};
    meshsync_status status = limit_begin(&scan);
    *keep = params->before != NULL ? *params->before : (struct msy_limit){.lsn = scan.last + 1};
    if (status == MESHSYNC_OK && params->before == NULL) {
        status = limit_retention(&scan);
    }
    return limit_result(status, "the log", error);
}

meshsync_status msy_limit_to_peers(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, const struct msy_limit_params *params,
                                   struct msy_limit *keep, meshsync_error *error)
{
    struct limit_scan scan = {
        .txn = txn, .alloc = alloc, .space = space, .params = params, .keep = keep};
    struct msy_seal_slots slots = {0};
    meshsync_status status = limit_begin(&scan);
    if (status == MESHSYNC_OK) {
        status = msy_seal_slots(txn, space, &slots);
    }
    scan.image_bytes = slots.held > 0 ? slots.image_bytes : UINT64_MAX;
    return limit_result(status == MESHSYNC_OK ? limit_peers(&scan) : status, "peer progress",
                        error);
}

meshsync_status msy_limit_horizon_ms(struct msy_store_txn *txn, uint32_t space, uint64_t *ms)
{
    struct msy_watermark watermark;
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    *ms = watermark.past == 0 ? 0 : watermark.hlc >> LIMIT_HLC_COUNTER_BITS;
    return status;
}
