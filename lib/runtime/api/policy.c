/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that set and get a collection's policy: retention period, TTL and delete
 * guard. */
#include "api/check_arguments.h"

enum { POLICY_PERCENT_DEFAULT = 50, POLICY_PERCENT_MAX = 99 };

/* Validates the common arguments and resolves the space handle. */
static meshsync_status policy_enter(meshsync_space *handle, const char *collection,
                                    const void *policy, meshsync_space **space,
                                    meshsync_error *error)
{
    meshsync_status status = msy_check_space(handle, space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(collection, "collection name", error);
    }
    return status == MESHSYNC_OK ? msy_check_given(policy, "policy", error) : status;
}

/* Reads a collection's policy. Leaves *policy unchanged if the collection has no policy record. */
static meshsync_status policy_read(meshsync_space *space, const char *collection,
                                   meshsync_policy *policy, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema;
    struct msy_policy found;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_schema_find(txn, msy_space_in(txn, space->number), msy_key_name(collection), &schema);
    if (status == MESHSYNC_OK) {
        status = msy_policy_find(txn, msy_space_in(txn, space->number), msy_key_name(collection),
                                 &found);
        if (status == MESHSYNC_OK) {
            policy->guard_keys = found.guard.keys;
            policy->guard_percent = found.guard.percent;
            policy->ttl_ms = found.ttl_ms;
            policy->history_ms = found.history_ms;
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? status : msy_node_collection_failed(status, collection, error);
}

meshsync_status meshsync_collection_set_policy(meshsync_space *space, const char *collection,
                                               const meshsync_policy *policy, meshsync_error *error)
{
    meshsync_policy old = {.size = sizeof old};
    meshsync_error inner;
    meshsync_status status = policy_enter(space, collection, policy, &space, error);
    if (status == MESHSYNC_OK) {
        /* Ignore a missing collection here. msy_policy_set() reports it, after checking for other
         * errors. */
        status = policy_read(space, collection, &old, msy_check_inner(&inner));
        status = status == MESHSYNC_E_NOT_FOUND
                     ? MESHSYNC_OK
                     : msy_check_forward(status, &inner, "reading the policy", error);
    }
    meshsync_policy full = old; /* Members that the caller's struct lacks keep their values. */
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(policy, &full, sizeof full, "policy", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full.guard_percent > POLICY_PERCENT_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID, "policy: guard_percent %llu exceeds %d",
                        (unsigned long long)full.guard_percent, POLICY_PERCENT_MAX);
    }
    /* Reject guard_percent without guard_keys, because it would have no effect. As an exception,
     * accept an unchanged percentage. A program can then read the policy, clear guard_keys, and
     * write the policy back. */
    if (full.guard_keys == 0 && full.guard_percent != 0 &&
        full.guard_percent != old.guard_percent) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "policy: guard_percent has no effect without guard_keys: set that to 1 or more");
    }
    if (full.guard_keys > 0 && full.guard_percent == 0) {
        full.guard_percent = POLICY_PERCENT_DEFAULT;
    }
    status = msy_check_enter(space->node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_policy_set(space, collection, &full, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "changing the policy", error);
    msy_progress_leave(&space->node->progress);
    return status;
}

meshsync_status meshsync_collection_get_policy(meshsync_space *space, const char *collection,
                                               meshsync_policy *policy, meshsync_error *error)
{
    meshsync_policy full = {.size = sizeof full};
    meshsync_status status = policy_enter(space, collection, policy, &space, error);
    if (status == MESHSYNC_OK) {
        status = policy_read(space, collection, &full, error);
    }
    return status == MESHSYNC_OK
               ? msy_check_write_sized(policy, &full, sizeof full, "policy", error)
               : status;
}
