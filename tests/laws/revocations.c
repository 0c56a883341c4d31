/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the revocation model of revocations.h. */
#include "laws/revocations.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "access/refusal_reasons.h"
#include "laws/rules.h"

static struct model_set removals[LAB_REPLICAS_MAX]; /* The decisions that remove each device. */

void removals_reset(void)
{
    memset(removals, 0, sizeof removals);
}

void removals_note(uint32_t device, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        model_set_put(&removals[device], i);
    }
}

/* Does the replica report that its device was removed? */
static bool reports_removal(struct lab *lab, uint32_t at)
{
    const struct lab_replica *replica = &lab->replicas[at];
    const struct msy_join_claim self = {.device = msy_identity_public(replica->identity)};
    meshsync_refusal refusal = {.size = sizeof refusal};
    struct msy_store_txn *txn = NULL;
    struct msy_perms_cache judges;
    msy_perms_cache_init(&judges, &lab->alloc, NULL);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_refusal_own(&judges, txn, replica->space, &self, &refusal), MESHSYNC_OK);
    msy_store_abort(txn);
    msy_perms_cache_fini(&judges);
    return refusal.reason == MESHSYNC_REFUSAL_REMOVED;
}

/* Is there a removal of the replica's device that it has not applied, by a higher rank? */
static bool removal_is_pending(struct lab *lab, uint32_t replica, uint32_t level)
{
    const uint32_t device = rules_device(lab, msy_identity_public(lab->replicas[replica].identity));
    for (uint32_t i = 0; i < lab->model.count; i++) {
        if (model_set_has(&removals[device], i) &&
            !model_set_has(&lab->replicas[replica].accepted, i)) {
            const struct msy_rules_answer signer =
                rules_now(rules_device(lab, lab->model.changes[i].device));
            if (signer.member && signer.level < level) {
                return true;
            }
        }
    }
    return false;
}

bool removals_block(struct lab *lab, uint32_t replica, uint32_t level)
{
    return removal_is_pending(lab, replica, level) && reports_removal(lab, replica);
}
