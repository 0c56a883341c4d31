/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the state of a roll-out from the records that count. */
#ifndef MSY_ML_ROLLOUT_EVALUATE_H
#define MSY_ML_ROLLOUT_EVALUATE_H

#include <meshsync/meshsync.h>

#include "base/internal_collections.h"
#include "ml/rollout/records.h"

#define MSY_ROLLOUT_PLAN_FIELD "plan"

/* Set the first five members, and the rest to zero. */
struct msy_rollout {
    meshsync_space *space;
    const char *alias;
    meshsync_error *error;
    meshsync_rollout_device_fn each; /* May be NULL. */
    void *user;

    meshsync_snapshot *snapshot;
    uint64_t alias_hlc;
    struct msy_plan plan;
    meshsync_rollout_info info;
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    uint64_t rights;          /* Of this device. */
    bool selected;            /* True if the plan selects this device. */
    meshsync_trial_state own; /* This device's report. */
    bool may_lack_alias;      /* May be set before opening. */
    char failure[MESHSYNC_NAME_BYTES_MAX + MESHSYNC_ROLLOUT_WHY_BYTES_MAX + 3]; /* "device: why" */
};

/* Reads the roll-out. Call msy_rollout_close() even if this fails. */
meshsync_status msy_rollout_open(struct msy_rollout *rollout);
void msy_rollout_close(struct msy_rollout *rollout);
/* Updates info.state and info.current from the counts and from this device's report. */
void msy_rollout_decide(struct msy_rollout *rollout);
bool msy_rollout_in_progress(const struct msy_rollout *rollout);
/* Commits a record durably. Frees `json`, which is NULL if memory ran out. */
meshsync_status msy_rollout_store(const struct msy_rollout *rollout, const char *field, char *json);
/* The same for the report of a device that may not write to the collection. */
meshsync_status msy_rollout_store_as_reader(const struct msy_rollout *rollout, char *json);
/* Stores the outcome of the plan for meshsync_rollout_check(), before another plan replaces it. */
meshsync_status msy_rollout_remember(const struct msy_rollout *rollout);

#endif
