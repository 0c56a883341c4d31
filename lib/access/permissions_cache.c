/* SPDX-License-Identifier: Apache-2.0 */
#include "access/permissions_cache.h"

#include "base/array.h"

struct msy_judges_space {
    uint32_t number;
    uint64_t lsn; /* As MSY_SPACE_ROW_ACCESS had it. */
    struct msy_judge *judge;
};

void msy_judges_init(struct msy_judges *judges, struct msy_alloc *alloc,
                     struct msy_verified *verified)
{
    *judges = (struct msy_judges){.alloc = alloc, .verified = verified};
}

void msy_judges_fini(struct msy_judges *judges)
{
    for (uint32_t i = 0; i < judges->count; i++) {
        msy_judge_free(judges->spaces[i].judge);
    }
    if (judges->spaces != NULL) {
        msy_free(judges->alloc, judges->spaces, judges->cap * sizeof *judges->spaces);
    }
    msy_judges_init(judges, judges->alloc, judges->verified);
}

static struct msy_judges_space *judges_space(struct msy_judges *judges, uint32_t number)
{
    for (uint32_t i = 0; i < judges->count; i++) {
        if (judges->spaces[i].number == number) {
            return &judges->spaces[i];
        }
    }
    if (!msy_array_grow(judges->alloc, &judges->spaces, &judges->cap, judges->count + 1,
                        sizeof *judges->spaces)) {
        return NULL;
    }
    judges->spaces[judges->count] = (struct msy_judges_space){.number = number};
    judges->count += 1;
    return &judges->spaces[judges->count - 1];
}

meshsync_status msy_judges_get(struct msy_judges *judges, struct msy_store_txn *txn,
                               uint32_t number, struct msy_judge **judge)
{
    uint8_t key[5];
    meshsync_bytes value;
    struct msy_judge *made = NULL;
    *judge = NULL;
    meshsync_status status = msy_store_get(
        txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_ACCESS), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const uint64_t lsn = value.len == 8 ? msy_get_be64(value.data) : 0;
    struct msy_judges_space *space = judges_space(judges, number);
    if (space == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (space->judge == NULL || space->lsn != lsn || lsn == 0) {
        status = msy_judge_new(judges->alloc, txn, number, judges->verified, space->judge, &made);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_judge_free(space->judge);
        space->judge = made;
        space->lsn = lsn;
    }
    *judge = space->judge;
    return MESHSYNC_OK;
}

meshsync_status msy_judges_copy(struct msy_judges *judges, struct msy_store_txn *txn,
                                uint32_t space, struct msy_judge **judge)
{
    struct msy_judge *kept = NULL;
    meshsync_status status = msy_judges_get(judges, txn, space, &kept);
    return status == MESHSYNC_OK
               ? msy_judge_new(judges->alloc, txn, space, judges->verified, kept, judge)
               : status;
}

meshsync_status msy_judges_may(struct msy_judges *judges, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32], struct msy_access *access)
{
    struct msy_judge *judge = NULL;
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER};
    meshsync_status status = msy_judges_get(judges, txn, space, &judge);
    return status == MESHSYNC_OK
               ? msy_access_may_by(txn, space, device, judges->verified, judge, access)
               : status;
}

meshsync_status msy_judges_may_join(struct msy_judges *judges, struct msy_store_txn *txn,
                                    uint32_t space, const struct msy_join_claim *claim, bool *may)
{
    struct msy_judge *judge = NULL;
    meshsync_status status = msy_judges_get(judges, txn, space, &judge);
    if (status == MESHSYNC_OK) {
        status = msy_access_may_join(txn, space, claim, judges->verified, may);
    }
    *may = status == MESHSYNC_OK && *may &&
           (judge == NULL || msy_judge_opens(judge, claim->device, claim->invite, claim->at_ms));
    return status;
}
