/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions of roll-outs, which write plans. */
#include <fnmatch.h>
#include <math.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "ml/common/tags.h"
#include "ml/rollout/evaluate.h"

/* Listings show this many digits of a device's id. */
enum { ID_DIGITS_MIN = 8 };

const char *meshsync_rollout_state_name(int32_t state)
{
    static const char *const names[] = {"none",    "active", "rolled back",
                                        "aborted", "ended",  "invalid"};
    return state >= 0 && state <= MESHSYNC_ROLLOUT_INVALID ? names[state] : "unknown";
}

static meshsync_status plan_open(struct msy_rollout *rollout)
{
    const meshsync_status status = msy_rollout_open(rollout);
    return status == MESHSYNC_OK && (rollout->rights & MESHSYNC_ACTION_TAG) == 0
               ? msy_fail(rollout->error, MESHSYNC_E_REFUSED,
                          "changing a roll-out needs the right to tag: ask an administrator for "
                          "the role \"member\"")
               : status;
}

static meshsync_status plan_check(const meshsync_rollout_plan *given, meshsync_error *error)
{
    const double shares = given->percent * 100;
    if (!(shares >= 0 && shares <= MSY_PLAN_SHARES) || fabs(shares - round(shares)) > 1e-6) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the percentage must be from 0 to 100, with at most two decimals");
    }
    if (given->max_failures > UINT32_MAX || given->devices_count > MESHSYNC_ROLLOUT_DEVICES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a plan takes at most %u failures and %d devices", UINT32_MAX,
                        MESHSYNC_ROLLOUT_DEVICES_MAX);
    }
    for (size_t i = 0; i < given->devices_count; i++) {
        if (given->devices == NULL || given->devices[i] == NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "plan.devices or one of its items is NULL");
        }
    }
    return msy_ml_check_name(given->tag, "tag", error);
}

static bool plan_matches(const char *pattern, const uint8_t *key, const meshsync_access *access)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    const size_t len = strlen(pattern);
    meshsync_hex_format(key, MESHSYNC_NODE_ID_BYTES, id);
    return len > 0 && access->rights != 0 && access->reason != MESHSYNC_ACCESS_RECOVERY &&
           access->reason != MESHSYNC_ACCESS_READ_KEY &&
           ((len >= ID_DIGITS_MIN && strncasecmp(pattern, id, len) == 0) ||
            strcmp(pattern, access->name) == 0 || fnmatch(pattern, access->name, 0) == 0);
}

static meshsync_status plan_add_devices(struct msy_rollout *rollout,
                                        const meshsync_rollout_plan *given)
{
    bool matched[MESHSYNC_ROLLOUT_DEVICES_MAX] = {false};
    meshsync_access now;
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = meshsync_access_next(rollout->space, &access, rollout->error);
        status = status == MESHSYNC_OK
                     ? msy_ml_device(rollout->space, access.device, &now, rollout->error)
                     : status;
        for (size_t i = 0; i < given->devices_count && status == MESHSYNC_OK; i++) {
            if (plan_matches(given->devices[i], access.device, &now)) {
                matched[i] = true;
                status = msy_plan_add(&rollout->plan, now.device)
                             ? status
                             : msy_ml_no_memory(rollout->error);
            }
        }
    }
    for (size_t i = 0; i < given->devices_count && status == MESHSYNC_E_END; i++) {
        if (!matched[i]) {
            status = msy_fail(rollout->error, MESHSYNC_E_NOT_FOUND,
                              "no device matches \"%s\": give a member's name, a pattern, or at "
                              "least %d digits of its id",
                              given->devices[i], ID_DIGITS_MIN);
        }
    }
    if (status == MESHSYNC_E_END && rollout->plan.devices_count > MESHSYNC_ROLLOUT_DEVICES_MAX) {
        return msy_fail(rollout->error, MESHSYNC_E_LIMIT,
                        "a plan lists at most %d devices: use a percentage",
                        MESHSYNC_ROLLOUT_DEVICES_MAX);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Keeps the current plan if it can be widened, and otherwise replaces it by an empty one. */
static meshsync_status plan_choose(struct msy_rollout *rollout, const meshsync_tag *tag,
                                   const meshsync_rollout_plan *given)
{
    struct msy_plan *plan = &rollout->plan;
    meshsync_error *error = rollout->error;
    if (tag->clash != 0) {
        return msy_fail(
            error, MESHSYNC_E_CONFLICT,
            "\"%s\" was created twice for different data: tag the version under a new name",
            tag->name);
    }
    if (strcmp(tag->name, rollout->info.stable) == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%s\" already points to \"%s\": roll out another tag", rollout->alias,
                        tag->name);
    }
    if (msy_rollout_in_progress(rollout) && strcmp(tag->name, plan->tag) == 0) {
        char reason[sizeof error->message];
        msy_text_escape(rollout->failure, reason, sizeof reason);
        /* A script that widens in stages must not retry a version that has failed. */
        return rollout->info.state == MESHSYNC_ROLLOUT_ACTIVE
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_STATE,
                              "\"%s\" was rolled back: roll out another tag, or abort the roll-out "
                              "to try this one again; it failed on %s",
                              tag->name, reason);
    }
    if (given->percent <= 0 && given->devices_count == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the plan selects no device: give a percentage or devices");
    }
    const meshsync_status status = msy_rollout_remember(rollout);
    msy_plan_fini(plan);
    *plan =
        (struct msy_plan){.alias_hlc = rollout->alias_hlc, .tag_hlc = tag->hlc, .max_failures = 1};
    memcpy(plan->tag, tag->name, sizeof plan->tag);
    randombytes_buf(plan->id, sizeof plan->id);
    memcpy(plan->digest, tag->digest, sizeof plan->digest);
    return status;
}

static meshsync_status plan_set(struct msy_rollout *rollout, const meshsync_rollout_plan *given)
{
    const uint32_t share = (uint32_t)lround(given->percent * 100);
    struct msy_plan *plan = &rollout->plan;
    meshsync_error *error = rollout->error;
    meshsync_tag tag;
    meshsync_status status = msy_ml_tag_find(rollout->space, given->tag, &tag, error);
    status = status == MESHSYNC_OK ? msy_ml_tag_follow(rollout->space, &tag, error) : status;
    status = status == MESHSYNC_OK ? plan_choose(rollout, &tag, given) : status;
    status = status == MESHSYNC_OK ? plan_add_devices(rollout, given) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (share != 0 && share < plan->share) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "\"%s\" is at %g%%, and a roll-out can only grow: abort it and start again",
                        plan->tag, rollout->info.percent);
    }
    plan->share = share != 0 ? share : plan->share;
    plan->max_failures =
        given->max_failures != 0 ? (uint32_t)given->max_failures : plan->max_failures;
    status = meshsync_collection_ensure(rollout->space, MSY_ROLLOUTS, MESHSYNC_MAP,
                                        MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK
               ? msy_rollout_store(rollout, MSY_ROLLOUT_PLAN_FIELD, msy_plan_write(plan))
               : status;
}

meshsync_status meshsync_rollout_set(meshsync_space *space, const char *alias,
                                     const meshsync_rollout_plan *plan, meshsync_error *error)
{
    struct msy_rollout rollout = {.space = space, .alias = alias, .error = error};
    meshsync_rollout_plan given = {.size = sizeof given};
    meshsync_status status = plan == NULL
                                 ? msy_fail(error, MESHSYNC_E_INVALID, "plan is NULL")
                                 : msy_check_read_sized(plan, &given, sizeof given, "plan", error);
    status = status == MESHSYNC_OK ? plan_open(&rollout) : status;
    status = status == MESHSYNC_OK ? plan_check(&given, error) : status;
    status = status == MESHSYNC_OK ? plan_set(&rollout, &given) : status;
    msy_rollout_close(&rollout);
    if (status == MESHSYNC_OK) {
        meshsync_tag_warn(space, given.tag);
    }
    return status;
}

meshsync_status meshsync_rollout_abort(meshsync_space *space, const char *alias,
                                       meshsync_error *error)
{
    struct msy_rollout rollout = {.space = space, .alias = alias, .error = error};
    meshsync_status status = plan_open(&rollout);
    if (status == MESHSYNC_OK && msy_rollout_in_progress(&rollout)) {
        rollout.plan.aborted = true;
        status = msy_rollout_store(&rollout, MSY_ROLLOUT_PLAN_FIELD, msy_plan_write(&rollout.plan));
    } else if (status == MESHSYNC_OK && rollout.info.state != MESHSYNC_ROLLOUT_ABORTED) {
        status = msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "\"%s\" has no roll-out in progress: all devices use \"%s\"", alias,
                          rollout.info.stable);
    }
    msy_rollout_close(&rollout);
    return status;
}
