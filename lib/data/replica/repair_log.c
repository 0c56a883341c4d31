/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rewrites a damaged log record from a copy of the change that a peer sent.
 *
 * The copy's hash must match the hash found in undamaged local data. The rest of the record is
 * derived from the index and the earlier records. In particular, the log is scanned from the start
 * to find the previous change that wrote each op's path.
 */
#include "replica/repair_log.h"

#include "base/path_encoding.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/compact_trim.h"
#include "replica/erasure.h"
#include "replica/repair_state.h"
#include "state/state.h"

/* Maximum number of log records that a repair scans. A damaged record beyond this position is not
 * repaired, because the scan would stall the writer. */
#define REPAIR_RECORDS_MAX 1000000u

/* An open-addressing hash table that maps each path of the change to its first op. */
struct repair_paths {
    const struct msy_change *change;
    uint32_t *slots; /* Index of the path's first op plus 1, or 0 if free. Owned. */
    uint32_t mask;
    uint32_t *first; /* For each op, the first op at the same path. Owned. */
};

static uint32_t repair_hash(meshsync_bytes collection, meshsync_bytes path)
{
    return msy_crc32c(msy_crc32c(0, collection.data, collection.len), path.data, path.len);
}

/* Returns the slot that holds a path, or the free slot where it would be inserted. */
static uint32_t *repair_slot(const struct repair_paths *paths, meshsync_bytes collection,
                             meshsync_bytes path)
{
    uint32_t at = repair_hash(collection, path) & paths->mask;
    while (paths->slots[at] != 0) {
        const struct msy_op *op = &paths->change->ops[paths->slots[at] - 1];
        if (msy_bytes_equal(op->path, path) &&
            msy_bytes_equal(paths->change->collections[op->collection], collection)) {
            break;
        }
        at = (at + 1) & paths->mask;
    }
    return &paths->slots[at];
}

static void repair_paths_free(struct msy_replica *replica, struct repair_paths *paths)
{
    uint32_t count = paths->change->ops_count;
    msy_free(replica->alloc, paths->slots, (paths->mask + (size_t)1) * sizeof *paths->slots);
    msy_free(replica->alloc, paths->first, count * sizeof *paths->first);
}

static meshsync_status repair_paths_make(struct msy_replica *replica, struct repair_paths *paths)
{
    const struct msy_change *change = paths->change;
    uint32_t size = 16;
    while (size / 2 < change->ops_count) {
        size *= 2;
    }
    paths->mask = size - 1;
    paths->slots = (uint32_t *)msy_new_array(replica->alloc, size, sizeof *paths->slots);
    paths->first =
        (uint32_t *)msy_new_array(replica->alloc, change->ops_count, sizeof *paths->first);
    if (paths->slots == NULL || (paths->first == NULL && change->ops_count > 0)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        uint32_t *slot = repair_slot(paths, change->collections[op->collection], op->path);
        *slot = *slot == 0 ? i + 1 : *slot;
        paths->first[i] = *slot - 1;
        replica->previous[i] = 0;
    }
    return MESHSYNC_OK;
}

/* Finds the paths written by both the change being repaired and the earlier change `before`. For
 * each such path, stores the earlier change's `lsn` in replica->previous. */
static void repair_visit(struct msy_replica *replica, const struct repair_paths *paths,
                         const struct msy_change *before, uint64_t lsn)
{
    for (uint32_t i = 0; i < before->ops_count; i++) {
        const struct msy_op *op = &before->ops[i];
        uint32_t slot = *repair_slot(paths, before->collections[op->collection], op->path);
        if (slot != 0) {
            replica->previous[slot - 1] = lsn;
        }
    }
}

/* Reconstructs replica->previous as it was when the change was applied. Returns E_STORE_CORRUPT if
 * an earlier record is damaged and must be repaired first. */
static meshsync_status repair_previous(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                       const struct repair_paths *paths)
{
    struct msy_change *before = (struct msy_change *)msy_new(replica->alloc, sizeof *before);
    meshsync_status status = MESHSYNC_OK;
    struct msy_record record;
    if (before == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(before, replica->alloc);
    const uint32_t mark = msy_store_mark(replica->txn);
    for (uint64_t at = 1; at < lsn && status == MESHSYNC_OK; at++) {
        msy_store_release(replica->txn, mark);
        status = msy_history_record_from(replica->txn, &at, &record);
        if (status != MESHSYNC_OK || at >= lsn) {
            break;
        }
        if (record.space == space && !msy_record_is_stub(&record)) {
            status = msy_change_parse(before, record.change, NULL);
            if (status == MESHSYNC_OK) {
                repair_visit(replica, paths, before, at);
            }
        }
    }
    for (uint32_t i = 0; i < paths->change->ops_count; i++) {
        uint32_t first = paths->first[i];
        replica->previous[i] = first == i ? replica->previous[i] : lsn;
    }
    msy_change_fini(before);
    msy_free(replica->alloc, before, sizeof *before);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Gets the full hash that the change `tip` should have. The hash comes from the version vector or
 * from the actor's next change. Sets *known if the hash was found. */
static meshsync_status repair_expected_hash(struct msy_replica *replica, uint32_t space,
                                            const struct msy_tip *tip,
                                            uint8_t hash[MSY_CHANGE_HASH_BYTES], bool *known)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes value;
    uint64_t lsn = 0;
    struct msy_record record;
    struct msy_actor path;
    *known = false;
    meshsync_status status = msy_history_path(replica->txn, space, tip, &path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(replica->txn, MSY_TABLE_CLOCK, msy_key_clock(key, space, &path), &value);
    if (status == MESHSYNC_OK && value.len == MSY_TIP_VALUE_BYTES &&
        msy_get_be64(value.data) == tip->seq) {
        memcpy(hash, value.data + 8, MSY_CHANGE_HASH_BYTES);
        *known = true;
        return MESHSYNC_OK;
    }
    status = msy_history_indexed(replica->txn, space, &path, tip->seq + 1, NULL, &lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_record(replica->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_record_is_stub(&record)) {
        return MESHSYNC_E_NOT_FOUND; /* A stub has no hash of its predecessor. */
    }
    status = msy_control_header(&record, &replica->scratch_header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(hash, replica->scratch_header.prev, MSY_CHANGE_HASH_BYTES);
    *known = true;
    return MESHSYNC_OK;
}

static meshsync_status repair_signed(struct msy_replica *replica, uint32_t space, bool *good)
{
    const struct msy_change *change = &replica->change;
    uint8_t device[32];
    meshsync_status status = MESHSYNC_OK;
    if (change->header.seq == 1) { /* A first change contains the device key, which the verified
                                      actor id authenticates. */
        memcpy(device, change->header.device, sizeof device);
    } else {
        status = msy_replica_device(replica, space, &change->header.actor, device);
    }
    msy_buf_reset(&replica->record);
    if (status == MESHSYNC_OK) {
        status = msy_change_signed_bytes(change->header_bytes, &replica->record);
    }
    *good = status == MESHSYNC_OK && msy_verify_cached(replica->verified, change->signature,
                                                       msy_buf_bytes(&replica->record), device);
    return status;
}

/* Sets *good if the peer's copy is the same change that the damaged record contained. If the
 * expected hash is known, the hashes are compared. Otherwise, for example at the end of an epoch,
 * the index and the signature are checked. */
static meshsync_status repair_matches(struct msy_replica *replica, uint32_t space,
                                      const struct msy_tip *tip, bool *good)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    bool known = false;
    meshsync_status status = repair_expected_hash(replica, space, tip, hash, &known);
    *good = known && memcmp(hash, tip->hash, sizeof hash) == 0;
    if (!known && (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT)) {
        status = repair_signed(replica, space, good);
    }
    if (status == MESHSYNC_OK && *good) {
        status = msy_change_check(&replica->hasher, &replica->change, tip->hash, &replica->hashes);
    }
    return status;
}

/*
 * Reconstructs the flags of a damaged record. If this device wrote the change, the flags that
 * describe a local commit are copied from the damaged record.
 *
 * A record below the compaction watermark is flagged to be kept permanently, because its ops may
 * still be needed. A record with ops marked as superseded is also kept permanently. The marked ops
 * may have been trimmed ops that never held values.
 */
static meshsync_status repair_flags(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                    uint32_t *flags)
{
    uint8_t key[8];
    uint8_t device[32];
    meshsync_bytes value;
    struct msy_watermark watermark = {.lsn = 0};
    uint32_t dead = 0;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value);
    const uint32_t own = status == MESHSYNC_OK && value.len > 1
                             ? value.data[1] & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)
                             : 0;
    *flags = own;
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(replica->txn, space, &watermark);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_dead_count(replica->txn, space, lsn, &dead);
        *flags |= lsn < watermark.lsn || dead > 0 ? MSY_RECORD_RETAINED : 0;
    }
    if (status != MESHSYNC_OK || own == 0) {
        return status;
    }
    if (replica->change.header.seq == 1) {
        memcpy(device, replica->change.header.device, sizeof device);
    } else {
        status = msy_replica_device(replica, space, &replica->change.header.actor, device);
    }
    if (memcmp(device, msy_identity_public(replica->identity), sizeof device) != 0) {
        *flags -= own;
    }
    return status;
}

/* Sets *dead if every op that is missing from the peer's copy is marked as superseded on this
 * node. */
static meshsync_status repair_all_dead(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                       bool *dead)
{
    meshsync_status status = MESHSYNC_OK;
    *dead = true;
    for (uint32_t i = 0; i < replica->change.ops_count && *dead && status == MESHSYNC_OK; i++) {
        if (replica->change.ops[i].form != MSY_OP_INTACT) {
            status = msy_history_dead(replica->txn, space, lsn, i, dead);
        }
    }
    return status;
}

/*
 * Handles a peer's copy of a change that is trimmed differently from the original record. If the
 * copy lacks ops that are still needed, schedules a rebuild of the state from the log. Until
 * compaction has processed the change, every dropped op counts as needed. The values that such an
 * op overwrote are not yet marked as superseded.
 */
static meshsync_status repair_adjust(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t lsn)
{
    const enum msy_change_form form = replica->change.form;
    struct msy_watermark watermark = {.lsn = 0};
    bool dead = true;
    if (form == MSY_FORM_FULL && !msy_store_has_compacted(replica->txn)) {
        return MESHSYNC_OK;
    }
    msy_compaction_drop(replica);
    meshsync_status status =
        msy_watermarks_read(replica->txn, space->number, MSY_WATERMARKS_LOWEST, &watermark);
    if (status == MESHSYNC_OK) {
        status = repair_all_dead(replica, space->number, lsn, &dead);
    }
    const bool unreconciled = form == MSY_FORM_PARTIAL && (!dead || lsn >= watermark.lsn);
    if (status == MESHSYNC_OK && form != MSY_FORM_FULL) {
        status = msy_trim_received(replica, space->number, lsn, unreconciled);
    }
    if (status == MESHSYNC_OK) {
        status = msy_trim_move(replica, space->number, lsn);
    }
    if (unreconciled || !dead || status == MESHSYNC_E_STORE_CORRUPT) {
        msy_store_flag_space(replica->store, space->number);
    }
    return status == MESHSYNC_OK ? msy_erasure_reapply(replica, space, lsn) : status;
}

static meshsync_status repair_write(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                    const uint8_t hash[MSY_CHANGE_HASH_BYTES])
{
    struct repair_paths paths = {.change = &replica->change};
    uint32_t flags = 0;
    meshsync_status status = repair_flags(replica, space, lsn, &flags);
    if (status == MESHSYNC_OK) {
        status = msy_apply_reserve(replica, replica->change.ops_count);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = repair_paths_make(replica, &paths);
    if (status == MESHSYNC_OK) {
        status = repair_previous(replica, space, lsn, &paths);
    }
    repair_paths_free(replica, &paths);
    msy_repair_drop(replica); /* The ops of the copy may have other offsets. */
    return status == MESHSYNC_OK
               ? msy_apply_put_log(replica, space, lsn, &replica->change, hash, flags)
               : status;
}

/* Sets *whole if the record is intact after all and needs no repair. */
static meshsync_status repair_is_intact(struct msy_replica *replica, uint64_t lsn,
                                        const struct msy_tip *tip, bool *whole)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(replica->txn, lsn, &record);
    *whole = false;
    if (status == MESHSYNC_OK && memcmp(record.hash, tip->hash, sizeof tip->hash) == 0) {
        if (msy_record_is_stub(&record)) {
            *whole = true;
            return MESHSYNC_OK;
        }
        status = msy_change_parse(&replica->change, record.change, NULL);
        if (status == MESHSYNC_OK) {
            status =
                msy_change_check(&replica->hasher, &replica->change, tip->hash, &replica->hashes);
        }
        *whole = status == MESHSYNC_OK;
        status = status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* Sets *stub if the damaged record was a stub. Stubs are not stored in the log table. */
static meshsync_status repair_was_stub(struct msy_replica *replica, uint64_t lsn, bool *stub)
{
    uint8_t key[8];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value);
    *stub = status == MESHSYNC_E_NOT_FOUND;
    return *stub ? MESHSYNC_OK : status;
}

/* Returns true if too many records may precede `lsn`. Holes in the log cost nothing. */
static bool repair_is_too_far(struct msy_replica *replica, uint64_t lsn)
{
    struct msy_store_stats stats;
    return lsn > REPAIR_RECORDS_MAX &&
           (msy_store_get_stats(replica->store, &stats) != MESHSYNC_OK ||
            stats.entries[MSY_TABLE_LOG] > REPAIR_RECORDS_MAX);
}

static void repair_done(struct msy_replica *replica, uint64_t lsn)
{
    replica->repaired = true;
    replica->stats.records_repaired += 1;
    msy_store_repaired(replica->store, lsn);
    msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                  "damaged record %llu of the log was repaired", (unsigned long long)lsn);
}

/* Converts errors that affect only this repair to OK, so that the batch continues. Such errors are
 * missing or damaged data, and a copy that does not match. */
static meshsync_status repair_log_end(meshsync_status status)
{
    const bool ours = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ||
                      status == MESHSYNC_E_PROTOCOL;
    return ours ? MESHSYNC_OK : status;
}

meshsync_status msy_repair_record(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t lsn, const struct msy_tip *tip, meshsync_bytes bytes)
{
    bool stub = false;
    bool whole = false;
    bool good = false;
    meshsync_status status = repair_is_intact(replica, lsn, tip, &whole);
    if (status == MESHSYNC_OK && !whole) {
        status = repair_was_stub(replica, lsn, &stub);
    }
    if (status != MESHSYNC_OK || whole) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (!stub && repair_is_too_far(replica, lsn)) {
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "damaged record %llu is too far into the log to repair: restore a backup, or "
                      "move the store aside and join again",
                      (unsigned long long)lsn);
        return MESHSYNC_OK;
    }
    status = msy_change_parse(&replica->change, bytes, NULL);
    if (status == MESHSYNC_OK) {
        status = repair_matches(replica, space->number, tip, &good);
    }
    if (status == MESHSYNC_OK && good && replica->change.form != MSY_FORM_FULL) {
        status = msy_trim_allowed(replica, space, &good);
    }
    if (status == MESHSYNC_OK && good) {
        /* If the damaged record was a stub, write a stub again. Restoring its ops could resurrect
         * deleted values, because the deletes may have been compacted. */
        status = stub ? msy_watermark_restore_stub(replica->txn, space->number, lsn, tip, 0)
                      : repair_write(replica, space->number, lsn, tip->hash);
        if (status == MESHSYNC_OK) {
            repair_done(replica, lsn);
            status = stub ? MESHSYNC_OK : repair_adjust(replica, space, lsn);
        }
    }
    return repair_log_end(status);
}
