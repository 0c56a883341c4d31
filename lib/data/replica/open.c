/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes the replica state machine. Opening creates or checks the store's metadata and
 * loads the in-memory state. */
#include "replica/replica.h"

#include "base/error.h"
#include "replica/access_update.h"
#include "replica/common.h"
#include "replica/compact.h"
#include "replica/delete_guard.h"
#include "replica/digest_totals.h"
#include "replica/drop_space.h"
#include "replica/erasure.h"
#include "replica/install.h"
#include "replica/repair_state.h"
#include "replica/snapshot_build.h"
#include "replica/supersede.h"
#include "replica/tag_pin.h"
#include "state/state.h"
#include "verify/verify.h"

enum { CHANGE_BUF_BYTES_MAX = 32u << 20, OWN_ROW_BYTES = 64 };

static meshsync_status open_get_u64(struct msy_store_txn *txn, const char *name, uint64_t *value)
{
    meshsync_bytes bytes;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(name), &bytes);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* Keep the default value. */
    }
    if (status == MESHSYNC_OK && bytes.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        *value = msy_get_be64(bytes.data);
    }
    return status;
}

static meshsync_status open_new_store(struct msy_replica *replica)
{
    uint8_t format[4];
    msy_put_be32(format, MSY_SCHEMA_VERSION_MAX);
    replica->entropy.fill(replica->entropy.user, replica->store_id, sizeof replica->store_id);
    meshsync_status status =
        msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT),
                      msy_bytes(format, sizeof format), MSY_PUT_ANY);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID),
                               msy_bytes(replica->store_id, sizeof replica->store_id), MSY_PUT_ANY);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_put(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_IDENTITY),
                               msy_bytes(msy_identity_public(replica->identity), 32), MSY_PUT_ANY);
    }
    return status;
}

/* Fails unless the store is empty. This prevents a store that has lost its format record from being
 * treated as new. */
static meshsync_status open_check_empty(struct msy_replica *replica, meshsync_error *error)
{
    struct msy_store_stats stats;
    meshsync_status status = msy_store_get_stats(replica->store, &stats);
    for (int table = 0; table < MSY_TABLE_COUNT && status == MESHSYNC_OK; table++) {
        if (stats.entries[table] > 0 && table != MSY_TABLE_PEERS) {
            return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                            "the store is not empty, but its format record is missing");
        }
    }
    return status;
}

/* Checks the store's format and identity, and sets *fresh if the store is new. Call before any
 * write, so that a store with a newer format is left untouched. */
static meshsync_status open_check(struct msy_replica *replica, bool *fresh, meshsync_error *error)
{
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT), &value);
    *fresh = status == MESHSYNC_E_NOT_FOUND;
    if (*fresh) {
        return open_check_empty(replica, error);
    }
    status = status == MESHSYNC_OK
                 ? msy_log_check_format(replica->txn, error)
                 : msy_fail(error, status, "the store's format record cannot be read");
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &value);
    if (status == MESHSYNC_OK && value.len != sizeof replica->store_id) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        memcpy(replica->store_id, value.data, sizeof replica->store_id);
        status =
            msy_store_get(replica->txn, MSY_TABLE_META, msy_key_name(MSY_META_IDENTITY), &value);
    }
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && value.len != 32)) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the store's metadata cannot be read");
    }
    if (memcmp(value.data, msy_identity_public(replica->identity), 32) != 0) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "the store belongs to another identity: restore the key that it was created with");
    }
    return MESHSYNC_OK;
}

/* Loads this device's last change in a space. */
static meshsync_status open_own(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[5];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_SPACES,
                      msy_key_space(key, space->number, MSY_SPACE_ROW_OWN), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != OWN_ROW_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    space->has_own = true;
    memcpy(space->own.last.actor.id, value.data, 16);
    space->own.last.seq = msy_get_be64(value.data + 16);
    memcpy(space->own.last.hash, value.data + 24, 32);
    space->own.ordinal = msy_get_be64(value.data + 56);
    return space->own.last.seq - 1 >= MSY_SEQ_MAX ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_OK;
}

static meshsync_status open_space(struct msy_replica *replica, uint32_t number,
                                  const struct msy_space_row_descriptor *row)
{
    uint8_t key[5];
    meshsync_bytes value;
    struct msy_space_state *space = NULL;
    meshsync_status status = msy_replica_add_space(replica, row, number, &space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_space_first(replica->txn, number, &space->first);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_tips(replica->txn, MSY_TABLE_HEADS, number, &space->heads);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_vector_copy(&space->heads_stored, &space->heads);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_own(replica, space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(replica->txn, MSY_TABLE_SPACES,
                           msy_key_space(key, number, MSY_SPACE_ROW_CHANGES), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    space->changes = msy_get_be64(value.data);
    return MESHSYNC_OK;
}

static meshsync_status open_numbers(struct msy_replica *replica)
{
    uint64_t collection_next = 1;
    uint64_t space_next = 1;
    uint64_t lsn = 0;
    meshsync_status status = open_get_u64(replica->txn, MSY_META_HLC, &replica->hlc.last);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_get_u64(replica->txn, MSY_META_COLLECTION_NEXT, &collection_next);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_get_u64(replica->txn, MSY_META_SPACE_NEXT, &space_next);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = open_get_u64(replica->txn, MSY_META_LSN, &lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_last_lsn(replica->txn, &replica->lsn_last);
    if (status != MESHSYNC_OK) {
        return status;
    }
    replica->lsn_last = lsn > replica->lsn_last ? lsn : replica->lsn_last;
    replica->collection_next = (uint32_t)collection_next;
    replica->space_next = (uint32_t)space_next;
    return MESHSYNC_OK;
}

static meshsync_status open_load(struct msy_replica *replica)
{
    struct msy_space_row_descriptor row;
    struct msy_store_stats stats;
    uint32_t number = 0;
    meshsync_status status = open_numbers(replica);
    while (status == MESHSYNC_OK) {
        status = msy_history_next_space(replica->txn, &number, &row);
        if (status == MESHSYNC_OK) {
            status = open_space(replica, number, &row);
        }
    }
    replica->numbers_dirty = false;
    status = status == MESHSYNC_E_END ? msy_sweep_next(replica) : status;
    status = status == MESHSYNC_OK ? msy_install_open(replica) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get_stats(replica->store, &stats);
    replica->kills_count = stats.entries[MSY_TABLE_KILLS];
    replica->peers_count = stats.entries[MSY_TABLE_PEERS];
    return status;
}

static meshsync_status open_memory(struct msy_replica *replica)
{
    uint8_t key[16];
    replica->entropy.fill(replica->entropy.user, key, sizeof key);
    msy_writeset_init(&replica->set, replica->alloc, key);
    replica->set.helper = replica->hasher.helper;
    replica->set.totals = msy_totals_in;
    replica->set.user = replica;
    replica->set.preserver.log = replica->log;
    msy_pending_init(&replica->pending, replica->alloc, key);
    msy_change_init(&replica->change, replica->alloc);
    msy_builder_init(&replica->builder, replica->alloc);
    msy_buf_init(&replica->hashes, replica->alloc, CHANGE_BUF_BYTES_MAX);
    msy_buf_init(&replica->record, replica->alloc, CHANGE_BUF_BYTES_MAX);
    msy_vector_init(&replica->scratch_vector, replica->alloc);
    msy_leaf_init(&replica->scratch_leaf, replica->alloc);
    msy_replica_effects_init(&replica->early, replica->alloc);
    replica->refs = (struct msy_ref_slot *)msy_new_array(replica->alloc, MSY_REF_CACHE_SLOTS,
                                                         sizeof *replica->refs);
    replica->devices = (struct msy_device_slot *)msy_new_array(
        replica->alloc, MSY_DEVICE_CACHE_SLOTS, sizeof *replica->devices);
    replica->access = (struct msy_access_slot *)msy_new_array(
        replica->alloc, MSY_DEVICE_CACHE_SLOTS, sizeof *replica->access);
    replica->collections = (struct msy_collection_state *)msy_new_array(
        replica->alloc, MSY_COLLECTION_CACHE_SLOTS, sizeof *replica->collections);
    return replica->refs != NULL && replica->devices != NULL && replica->access != NULL &&
                   replica->collections != NULL
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

/* Closes the store to releases before 0.6, and ends the transaction. The row bypasses the journal,
 * so that they find it whatever becomes of that file. */
static meshsync_status open_upgrade(const struct msy_replica *replica, meshsync_error *error)
{
    struct msy_store_txn *txn = replica->txn;
    msy_store_use_reserve(txn);
    msy_store_expect_many(txn);
    msy_store_fail(txn, msy_log_need(txn, MSY_NEED_RELEASE_0_6));
    msy_store_fail(txn, msy_text_mark_begin(txn, replica->collection_next));
    const meshsync_status status = msy_store_commit_alone(txn);
    if (status == MESHSYNC_E_STORE_VERSION) {
        return msy_fail(error, status,
                        "a program of a release before 0.6 has the node open, as a reader or a "
                        "client: end it, and start it with this release");
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "cannot write the store's format: %s",
                                            meshsync_strerror(status));
}

static meshsync_status open_tables(struct msy_replica *replica, meshsync_error *error)
{
    bool fresh = false;
    meshsync_status status = msy_store_begin(replica->store, MSY_TXN_WRITE, &replica->txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the store cannot be written");
    }
    status = open_check(replica, &fresh, error);
    if (status == MESHSYNC_OK && fresh) {
        status = open_new_store(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_load_flags(replica->txn);
        status = status == MESHSYNC_OK ? open_load(replica) : status;
        if (status != MESHSYNC_OK) {
            (void)msy_fail(error, status, "the store's space records cannot be read");
        }
    }
    uint32_t needs = 0;
    if (status == MESHSYNC_OK) {
        status = msy_log_needs(replica->txn, &needs);
        if (status != MESHSYNC_OK) {
            (void)msy_fail(error, status, "cannot read the store's required features");
        }
    }
    if (status == MESHSYNC_OK && (needs & MSY_NEED_RELEASE_0_6) == 0) {
        status = open_upgrade(replica, error);
    } else {
        msy_store_abort(replica->txn);
    }
    replica->txn = NULL;
    return status;
}

/* Verifies the whole log and repairs the state of a store that was not closed cleanly. Runs before
 * anything else is read. The check is skipped if the store is too large or memory runs out. */
static meshsync_status open_repair(struct msy_replica *replica, uint64_t entries_max,
                                   meshsync_error *error)
{
    struct msy_store_stats stats;
    struct msy_store_txn *txn = NULL;
    uint64_t repaired = 0;
    meshsync_status status = msy_store_get_stats(replica->store, &stats);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the store's tables cannot be counted");
    }
    if (stats.entries[MSY_TABLE_LOG] + stats.entries[MSY_TABLE_STATE] > entries_max) {
        return MESHSYNC_OK;
    }
    status = msy_store_begin(replica->store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the store cannot be written");
    }
    msy_store_use_reserve(txn);
    status = msy_verify_opening(replica->alloc, txn, &repaired, error);
    if (status == MESHSYNC_OK && repaired > 0) {
        status = msy_store_commit(txn);
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "rebuilt damaged state records from the log: %llu",
                      (unsigned long long)repaired);
    } else {
        msy_store_abort(txn);
    }
    replica->stats.alarms += repaired;
    replica->stats.damage += repaired;
    return status == MESHSYNC_E_NO_MEMORY ? MESHSYNC_OK : status;
}

meshsync_status msy_replica_open(const struct msy_replica_options *options, uint64_t now_ms,
                                 struct msy_replica **out, meshsync_error *error)
{
    *out = NULL;
    struct msy_replica *replica = (struct msy_replica *)msy_new(options->alloc, sizeof *replica);
    if (replica == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the replica");
    }
    replica->alloc = options->alloc;
    replica->store = options->store;
    replica->identity = options->identity;
    replica->entropy = options->entropy;
    replica->log = options->log;
    replica->clock_ahead_ms_max = options->clock_ahead_ms_max;
    replica->verified = options->verified;
    replica->ticking = options->ticking != NULL ? options->ticking : &replica->own_ticking;
    replica->hasher = msy_hasher_default;
    replica->hasher.helper = options->helper;
    replica->repair_pass_max = MSY_REPAIR_PASS_MAX;
    replica->repair_slice_max = MSY_REPAIR_SLICE_MAX;
    replica->now_ms = now_ms;
    replica->assertions = msy_assert_failures();
    meshsync_status status = open_memory(replica);
    if (status != MESHSYNC_OK) {
        (void)msy_fail(error, status, "no memory for the replica");
    } else if (options->check_entries_max > 0) {
        status = open_repair(replica, options->check_entries_max, error);
    }
    if (status == MESHSYNC_OK) {
        status = open_tables(replica, error);
    }
    if (status != MESHSYNC_OK) {
        msy_replica_close(replica);
        return status;
    }
    *out = replica;
    return MESHSYNC_OK;
}

void msy_replica_close(struct msy_replica *replica)
{
    if (replica == NULL) {
        return;
    }
    struct msy_alloc *alloc = replica->alloc;
    msy_repair_drop(replica);
    msy_install_close(replica);
    msy_tags_close(replica);
    msy_build_close(replica);
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        msy_vector_fini(&space->heads);
        msy_vector_fini(&space->heads_stored);
        msy_authz_fini(replica, space);
        msy_wipe(&space->row, sizeof space->row);
    }
    msy_free(alloc, replica->spaces, replica->spaces_cap * sizeof *replica->spaces);
    msy_guard_fini(replica);
    msy_writeset_fini(&replica->set);
    msy_pending_fini(&replica->pending);
    msy_change_fini(&replica->change);
    msy_builder_fini(&replica->builder);
    msy_buf_fini(&replica->hashes);
    msy_buf_fini(&replica->record);
    msy_vector_fini(&replica->scratch_vector);
    msy_leaf_fini(&replica->scratch_leaf);
    msy_replica_effects_fini(&replica->early);
    msy_free(alloc, replica->added, replica->added_cap * sizeof *replica->added);
    msy_free(alloc, replica->previous, replica->previous_cap * sizeof *replica->previous);
    msy_supersede_free(replica->supersede);
    msy_compaction_drop(replica);
    msy_erasure_drop(replica);
    msy_free(alloc, replica->refs, MSY_REF_CACHE_SLOTS * sizeof *replica->refs);
    msy_free(alloc, replica->devices, MSY_DEVICE_CACHE_SLOTS * sizeof *replica->devices);
    msy_free(alloc, replica->access, MSY_DEVICE_CACHE_SLOTS * sizeof *replica->access);
    msy_free(alloc, replica->collections,
             MSY_COLLECTION_CACHE_SLOTS * sizeof *replica->collections);
    msy_free(alloc, replica, sizeof *replica);
}
