/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A damaged record of the log, written anew from the change that a peer sent. What is in a record
 * follows from its change, from the index and from the records before it: the change must have the
 * hash that what is whole here names, and for each op the record that wrote its path before is
 * looked for from the beginning of the log on.
 */
#include "replica/repair_log.h"

#include "base/path.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/compact_trim.h"
#include "replica/erasure.h"
#include "state/state.h"

/* A store with more records before the damaged one is left as it is: the writer would stand still
 * while they are read. */
#define MSY_MEND_RECORDS_MAX 1000000u

/* Which ops of the change write which path: a table by hash, open addressing. */
struct mend_paths {
    const struct msy_change *change;
    uint32_t *slots; /* Owned: index of the first op at its path, plus 1; 0: free. */
    uint32_t mask;
    uint32_t *first; /* Owned: by op, the first op at the same path. */
};

static uint32_t mend_hash(meshsync_bytes collection, meshsync_bytes path)
{
    return msy_crc32c(msy_crc32c(0, collection.data, collection.len), path.data, path.len);
}

/* The slot of a path: where it is, or where it would be. */
static uint32_t *mend_slot(const struct mend_paths *paths, meshsync_bytes collection,
                           meshsync_bytes path)
{
    uint32_t at = mend_hash(collection, path) & paths->mask;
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

static void mend_paths_free(struct msy_replica *replica, struct mend_paths *paths)
{
    uint32_t count = paths->change->ops_count;
    msy_free(replica->alloc, paths->slots, (paths->mask + (size_t)1) * sizeof *paths->slots);
    msy_free(replica->alloc, paths->first, count * sizeof *paths->first);
}

static meshsync_status mend_paths_make(struct msy_replica *replica, struct mend_paths *paths)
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
        uint32_t *slot = mend_slot(paths, change->collections[op->collection], op->path);
        *slot = *slot == 0 ? i + 1 : *slot;
        paths->first[i] = *slot - 1;
        replica->previous[i] = 0;
    }
    return MESHSYNC_OK;
}

/* Notes which of the paths a change before writes. */
static void mend_visit(struct msy_replica *replica, const struct mend_paths *paths,
                       const struct msy_change *before, uint64_t lsn)
{
    for (uint32_t i = 0; i < before->ops_count; i++) {
        const struct msy_op *op = &before->ops[i];
        uint32_t slot = *mend_slot(paths, before->collections[op->collection], op->path);
        if (slot != 0) {
            replica->previous[slot - 1] = lsn;
        }
    }
}

/* Fills replica->previous as it was when the change was applied. E_STORE_CORRUPT: another record
 * before is damaged, and must be mended first. */
static meshsync_status mend_previous(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                     const struct mend_paths *paths)
{
    struct msy_change *before = (struct msy_change *)msy_new(replica->alloc, sizeof *before);
    meshsync_status status = MESHSYNC_OK;
    struct msy_record record;
    if (before == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(before, replica->alloc);
    for (uint64_t at = 1; at < lsn && status == MESHSYNC_OK; at++) {
        status = msy_history_record_from(replica->txn, &at, &record);
        if (status != MESHSYNC_OK || at >= lsn) {
            break;
        }
        if (record.space == space && !msy_record_forgotten(&record)) {
            status = msy_change_parse(before, record.change, NULL);
            if (status == MESHSYNC_OK) {
                mend_visit(replica, paths, before, at);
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

/* The whole hash as the vector or the next change of the chain names it. *known: one does. */
static meshsync_status mend_named(struct msy_replica *replica, uint32_t space,
                                  const struct msy_tip *tip, uint8_t hash[MSY_CHANGE_HASH_BYTES],
                                  bool *known)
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
    if (msy_record_forgotten(&record)) {
        return MESHSYNC_E_NOT_FOUND; /* It names nothing any more. */
    }
    status = msy_control_header(&record, &replica->scratch_header);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(hash, replica->scratch_header.prev, MSY_CHANGE_HASH_BYTES);
    *known = true;
    return MESHSYNC_OK;
}

static meshsync_status mend_signed(struct msy_replica *replica, uint32_t space, bool *good)
{
    const struct msy_change *change = &replica->change;
    uint8_t device[32];
    meshsync_status status = MESHSYNC_OK;
    if (change->header.seq == 1) { /* Bound by the actor's id, which was compared. */
        memcpy(device, change->header.device, sizeof device);
    } else {
        status = msy_replica_device(replica, space, &change->header.actor, device);
    }
    msy_buf_reset(&replica->record);
    if (status == MESHSYNC_OK) {
        status = msy_change_signed_bytes(change->header_bytes, &replica->record);
    }
    *good = status == MESHSYNC_OK && msy_verify_once(replica->verified, change->signature,
                                                     msy_buf_bytes(&replica->record), device);
    return status;
}

/* Is the parsed change the one whose record it was? By its whole hash, where something here names
 * that; else, at the end of an epoch, by the index and the signature. */
static meshsync_status mend_is_it(struct msy_replica *replica, uint32_t space,
                                  const struct msy_tip *tip, bool *good)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    bool known = false;
    meshsync_status status = mend_named(replica, space, tip, hash, &known);
    *good = known && memcmp(hash, tip->hash, sizeof hash) == 0;
    if (!known && (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT)) {
        status = mend_signed(replica, space, good);
    }
    if (status == MESHSYNC_OK && *good) {
        status = msy_change_check(&replica->hasher, &replica->change, tip->hash, &replica->hashes);
    }
    return status;
}

/* What says whether this store committed it: of the damaged record, and only of our own chains. One
 * that the floor has passed stays from now on: whether something needs its ops is not known. So
 * does one with notes, which may be of ops that were trimmed and are no values. */
static meshsync_status mend_flags(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  uint32_t *flags)
{
    uint8_t key[8];
    uint8_t device[32];
    meshsync_bytes value;
    struct msy_floor floor = {.lsn = 0};
    uint32_t dead = 0;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value);
    const uint32_t own = status == MESHSYNC_OK && value.len > 1
                             ? value.data[1] & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)
                             : 0;
    *flags = own;
    if (status == MESHSYNC_OK) {
        status = msy_floor_read(replica->txn, space, &floor);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_dead_count(replica->txn, space, lsn, &dead);
        *flags |= lsn < floor.lsn || dead > 0 ? MSY_RECORD_STAYS : 0;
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

/* Is each op that the peer has trimmed known to be dead here? */
static meshsync_status mend_all_dead(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                     bool *dead)
{
    meshsync_status status = MESHSYNC_OK;
    *dead = true;
    for (uint32_t i = 0; i < replica->change.ops_count && *dead && status == MESHSYNC_OK; i++) {
        if (replica->change.ops[i].form != MSY_OP_WHOLE) {
            status = msy_history_dead(replica->txn, space, lsn, i, dead);
        }
    }
    return status;
}

/* The peer's form of the change may be another one than the record had. Where it has less, the
 * state is made anew from the log. The kills of ops that are gone are noted only before the
 * floor. */
static meshsync_status mend_follow(struct msy_replica *replica, struct msy_space_state *space,
                                   uint64_t lsn)
{
    const enum msy_change_form form = replica->change.form;
    struct msy_floor floor = {.lsn = 0};
    bool dead = true;
    if (form == MSY_FORM_FULL && !msy_store_forgot(replica->txn)) {
        return MESHSYNC_OK;
    }
    msy_forget_drop(replica);
    meshsync_status status = msy_floors_read(replica->txn, space->number, MSY_FLOORS_ANY, &floor);
    if (status == MESHSYNC_OK) {
        status = mend_all_dead(replica, space->number, lsn, &dead);
    }
    const bool owes = form == MSY_FORM_PARTIAL && (!dead || lsn >= floor.lsn);
    if (status == MESHSYNC_OK && form != MSY_FORM_FULL) {
        status = msy_trim_taken(replica, space->number, lsn, owes);
    }
    if (status == MESHSYNC_OK) {
        status = msy_trim_move(replica, space->number, lsn);
    }
    if (owes || !dead || status == MESHSYNC_E_STORE_CORRUPT) {
        msy_store_doubt(replica->store, space->number);
    }
    return status == MESHSYNC_OK ? msy_erasure_again(replica, space, lsn) : status;
}

static meshsync_status mend_write(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  const uint8_t hash[MSY_CHANGE_HASH_BYTES])
{
    struct mend_paths paths = {.change = &replica->change};
    uint32_t flags = 0;
    meshsync_status status = mend_flags(replica, space, lsn, &flags);
    if (status == MESHSYNC_OK) {
        status = msy_apply_room(replica, replica->change.ops_count);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = mend_paths_make(replica, &paths);
    if (status == MESHSYNC_OK) {
        status = mend_previous(replica, space, lsn, &paths);
    }
    mend_paths_free(replica, &paths);
    return status == MESHSYNC_OK
               ? msy_apply_put_log(replica, space, lsn, &replica->change, hash, flags)
               : status;
}

/* Is the record whole after all? Then nothing is to be done. */
static meshsync_status mend_is_whole(struct msy_replica *replica, uint64_t lsn,
                                     const struct msy_tip *tip, bool *whole)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(replica->txn, lsn, &record);
    *whole = false;
    if (status == MESHSYNC_OK && memcmp(record.hash, tip->hash, sizeof tip->hash) == 0) {
        if (msy_record_forgotten(&record)) {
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

/* Was only the name of the change left? Names are not in the table of the log. */
static meshsync_status mend_was_name(struct msy_replica *replica, uint64_t lsn, bool *name)
{
    uint8_t key[8];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_LOG, msy_key_log(key, lsn), &value);
    *name = status == MESHSYNC_E_NOT_FOUND;
    return *name ? MESHSYNC_OK : status;
}

static void mend_done(struct msy_replica *replica, uint64_t lsn)
{
    replica->mended = true;
    replica->stats.records_mended += 1;
    msy_store_mended(replica->store, lsn);
    msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                  "damaged record %llu of the log was mended", (unsigned long long)lsn);
}

/* What cannot be known now, or was another change, leaves the record as it is. */
static meshsync_status mend_end(meshsync_status status)
{
    const bool ours = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ||
                      status == MESHSYNC_E_PROTOCOL;
    return ours ? MESHSYNC_OK : status;
}

meshsync_status msy_mend_name(struct msy_replica *replica, const struct msy_space_state *space,
                              uint64_t lsn, const struct msy_tip *tip)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    bool name = false;
    bool whole = false;
    bool known = false;
    meshsync_status status = mend_is_whole(replica, lsn, tip, &whole);
    if (status == MESHSYNC_OK && !whole) {
        status = mend_was_name(replica, lsn, &name);
    }
    if (status != MESHSYNC_OK || !name) {
        return mend_end(status);
    }
    status = mend_named(replica, space->number, tip, hash, &known);
    if (known ? memcmp(hash, tip->hash, sizeof hash) != 0 : mend_end(status) != MESHSYNC_OK) {
        return mend_end(status);
    }
    status = msy_floor_take_name(replica->txn, space->number, lsn, tip);
    if (status == MESHSYNC_OK) {
        mend_done(replica, lsn);
    }
    return status;
}

meshsync_status msy_mend_record(struct msy_replica *replica, struct msy_space_state *space,
                                uint64_t lsn, const struct msy_tip *tip, meshsync_bytes bytes)
{
    bool name = false;
    bool whole = false;
    bool good = false;
    meshsync_status status = mend_is_whole(replica, lsn, tip, &whole);
    if (status == MESHSYNC_OK && !whole) {
        status = mend_was_name(replica, lsn, &name);
    }
    if (status != MESHSYNC_OK || whole) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (!name && lsn > MSY_MEND_RECORDS_MAX) {
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "damaged record %llu has too many before it to be mended",
                      (unsigned long long)lsn);
        return MESHSYNC_OK;
    }
    status = msy_change_parse(&replica->change, bytes, NULL);
    if (status == MESHSYNC_OK) {
        status = mend_is_it(replica, space->number, tip, &good);
    }
    if (status == MESHSYNC_OK && good && replica->change.form != MSY_FORM_FULL) {
        status = msy_trim_allowed(replica, space, &good);
    }
    if (status == MESHSYNC_OK && good) {
        /* What had killed its ops may be forgotten, so that they would live again. */
        status = name ? msy_floor_take_name(replica->txn, space->number, lsn, tip)
                      : mend_write(replica, space->number, lsn, tip->hash);
        if (status == MESHSYNC_OK) {
            mend_done(replica, lsn);
            status = name ? MESHSYNC_OK : mend_follow(replica, space, lsn);
        }
    }
    return mend_end(status);
}
