/* SPDX-License-Identifier: Apache-2.0 */
/* Caches one permission snapshot per space, and updates it when the space's access records
 * change. */
#include "access/permissions_cache.h"

#include "access/permissions_append.h"
#include "base/dynamic_array.h"

struct msy_perms_cache_space {
    uint32_t number;
    uint64_t lsn; /* Value of MSY_SPACE_ROW_ACCESS that the snapshot is valid for, or 0. */
    struct msy_perms *perms;
};

void msy_perms_cache_init(struct msy_perms_cache *cache, struct msy_alloc *alloc,
                          struct msy_sig_cache *verified)
{
    *cache = (struct msy_perms_cache){.alloc = alloc, .verified = verified};
}

void msy_perms_cache_fini(struct msy_perms_cache *cache)
{
    for (uint32_t i = 0; i < cache->count; i++) {
        msy_perms_free(cache->spaces[i].perms);
    }
    if (cache->spaces != NULL) {
        msy_free(cache->alloc, cache->spaces, cache->cap * sizeof *cache->spaces);
    }
    msy_perms_cache_init(cache, cache->alloc, cache->verified);
}

static int cache_order(const void *space, const void *number)
{
    const uint32_t its = ((const struct msy_perms_cache_space *)space)->number;
    return its < *(const uint32_t *)number ? -1 : its > *(const uint32_t *)number;
}

static struct msy_perms_cache_space *cache_space(struct msy_perms_cache *cache, uint32_t number)
{
    uint32_t at = 0;
    if (msy_array_find(cache->spaces, cache->count, sizeof *cache->spaces, &number, cache_order,
                       &at)) {
        return &cache->spaces[at];
    }
    if (!msy_array_grow(cache->alloc, &cache->spaces, &cache->cap, cache->count + 1,
                        sizeof *cache->spaces)) {
        return NULL;
    }
    msy_array_open_gap(cache->spaces, cache->count++, at, sizeof *cache->spaces);
    cache->spaces[at] = (struct msy_perms_cache_space){.number = number};
    return &cache->spaces[at];
}

static meshsync_status cache_update(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                    struct msy_perms_cache_space *space)
{
    struct msy_access_recent recent;
    struct msy_perms *made = NULL;
    if (space->lsn != 0) {
        msy_access_recent_load(&recent, txn, space->number);
        if (msy_perms_advance(space->perms, txn, space->number, cache->verified, &recent)) {
            return MESHSYNC_OK;
        }
    }
    const meshsync_status status =
        msy_perms_new(cache->alloc, txn, space->number, cache->verified, space->perms, &made);
    if (status == MESHSYNC_OK) {
        msy_perms_free(space->perms);
        space->perms = made;
    }
    return status;
}

meshsync_status msy_perms_cache_get(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                    uint32_t number, struct msy_perms **perms)
{
    uint8_t key[5];
    meshsync_bytes value;
    *perms = NULL;
    meshsync_status status = msy_store_get(
        txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_ACCESS), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const uint64_t lsn = value.len == 8 ? msy_get_be64(value.data) : 0;
    struct msy_perms_cache_space *space = cache_space(cache, number);
    if (space == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (space->lsn != lsn || lsn == 0) {
        status = cache_update(cache, txn, space);
        space->lsn = status == MESHSYNC_OK ? lsn : 0;
    }
    *perms = status == MESHSYNC_OK ? space->perms : NULL;
    return status;
}

meshsync_status msy_perms_cache_copy(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                     uint32_t space, struct msy_perms **perms)
{
    struct msy_perms *kept = NULL;
    meshsync_status status = msy_perms_cache_get(cache, txn, space, &kept);
    return status == MESHSYNC_OK
               ? msy_perms_new(cache->alloc, txn, space, cache->verified, kept, perms)
               : status;
}

meshsync_status msy_perms_cache_may(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                    uint32_t space, const uint8_t device[32],
                                    struct msy_access *access)
{
    struct msy_perms *perms = NULL;
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER};
    meshsync_status status = msy_perms_cache_get(cache, txn, space, &perms);
    if (perms != NULL) {
        msy_perms_why(perms, device, access);
    }
    return status == MESHSYNC_OK && access->why == MSY_ACCESS_STRANGER
               ? msy_access_may_by(txn, space, device, cache->verified, perms, access)
               : status;
}

meshsync_status msy_perms_cache_may_join(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                         uint32_t space, const struct msy_join_claim *claim,
                                         bool *may)
{
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_perms_cache_get(cache, txn, space, &perms);
    if (status == MESHSYNC_OK) {
        status = msy_access_may_join(txn, space, claim, cache->verified, may);
    }
    *may = status == MESHSYNC_OK && *may &&
           (perms == NULL || msy_perms_admits(perms, claim->device, claim->invite, claim->at_ms));
    return status;
}
