/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions of roll-outs, which write plans and reports. */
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

static meshsync_status rollout_put(const struct msy_rollout *rollout, meshsync_txn *txn,
                                   const char *field, const char *json)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(rollout->alias), meshsync_bytes_of(field)};
    const meshsync_path path = {parts, 2};
    const meshsync_value value = meshsync_value_json(json);
    meshsync_entry entry = {.kind = 0};
    meshsync_status status =
        meshsync_get(rollout->snapshot, MSY_ROLLOUTS, &path, &entry, rollout->error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, rollout->error);
    }
    /* An abort or a failure that was committed since the snapshot must survive. */
    const meshsync_condition seen = {.context = entry.context, .kind = MESHSYNC_WITH_CONTEXT};
    return status == MESHSYNC_OK
               ? meshsync_txn_put(txn, MSY_ROLLOUTS, &path, &value,
                                  entry.kind == 0 && seen.context.len > 0 ? &seen : NULL,
                                  rollout->error)
               : status;
}

/* Commits a record durably. Frees `json`, which is NULL if memory ran out. */
static meshsync_status rollout_store(const struct msy_rollout *rollout, const char *field,
                                     char *json)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = json == NULL
                                 ? msy_ml_no_memory(rollout->error)
                                 : meshsync_txn_begin(rollout->space, &txn, rollout->error);
    status = status == MESHSYNC_OK ? rollout_put(rollout, txn, field, json) : status;
    free(json);
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, rollout->error);
}

static bool rollout_in_progress(const struct msy_rollout *rollout)
{
    return rollout->info.state == MESHSYNC_ROLLOUT_ACTIVE ||
           rollout->info.state == MESHSYNC_ROLLOUT_ROLLED_BACK;
}

const char *meshsync_rollout_state_name(int32_t state)
{
    static const char *const names[] = {"none",    "active", "rolled back",
                                        "aborted", "ended",  "invalid"};
    return state >= 0 && state <= MESHSYNC_ROLLOUT_INVALID ? names[state] : "unknown";
}

/* ---- Plans ---- */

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
    if (rollout_in_progress(rollout) && strcmp(tag->name, plan->tag) == 0) {
        /* A script that widens in stages must not retry a version that has failed. */
        return rollout->info.state == MESHSYNC_ROLLOUT_ACTIVE
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_STATE,
                              "\"%s\" was rolled back: roll out another tag, or abort the roll-out "
                              "to try this one again",
                              tag->name);
    }
    if (given->percent <= 0 && given->devices_count == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the plan selects no device: give a percentage or devices");
    }
    msy_plan_fini(plan);
    *plan =
        (struct msy_plan){.alias_hlc = rollout->alias_hlc, .tag_hlc = tag->hlc, .max_failures = 1};
    memcpy(plan->tag, tag->name, sizeof plan->tag);
    randombytes_buf(plan->id, sizeof plan->id);
    return MESHSYNC_OK;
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
               ? rollout_store(rollout, MSY_ROLLOUT_PLAN_FIELD, msy_plan_write(plan))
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
    return status;
}

meshsync_status meshsync_rollout_abort(meshsync_space *space, const char *alias,
                                       meshsync_error *error)
{
    struct msy_rollout rollout = {.space = space, .alias = alias, .error = error};
    meshsync_status status = plan_open(&rollout);
    if (status == MESHSYNC_OK && rollout_in_progress(&rollout)) {
        rollout.plan.aborted = true;
        status = rollout_store(&rollout, MSY_ROLLOUT_PLAN_FIELD, msy_plan_write(&rollout.plan));
    } else if (status == MESHSYNC_OK && rollout.info.state != MESHSYNC_ROLLOUT_ABORTED) {
        status = msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "\"%s\" has no roll-out in progress: all devices use \"%s\"", alias,
                          rollout.info.stable);
    }
    msy_rollout_close(&rollout);
    return status;
}

/* ---- Trials ---- */

static meshsync_status trial_open(struct msy_rollout *rollout, const meshsync_rollout_info *info)
{
    const meshsync_status status =
        info == NULL ? msy_fail(rollout->error, MESHSYNC_E_INVALID, "info is NULL")
                     : msy_check_result(info, "info", rollout->error);
    return status == MESHSYNC_OK ? msy_rollout_open(rollout) : status;
}

static meshsync_status trial_close(struct msy_rollout *rollout, meshsync_status status,
                                   meshsync_rollout_info *info)
{
    msy_rollout_close(rollout);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(info, &rollout->info, sizeof *info, "info", rollout->error)
               : status;
}

static meshsync_status trial_record(struct msy_rollout *rollout, meshsync_trial_state state,
                                    const char *why)
{
    char field[2 * MESHSYNC_NODE_ID_BYTES + 1];
    struct msy_report report = {.state = state};
    memcpy(report.plan, rollout->plan.id, sizeof report.plan);
    msy_report_explain(&report, why);
    meshsync_hex_format(rollout->self, sizeof rollout->self, field);
    const meshsync_status status = rollout_store(rollout, field, msy_report_write(&report));
    if (status == MESHSYNC_OK) {
        rollout->info.counts[rollout->own] -= 1;
        rollout->info.counts[state] += 1;
        rollout->info.recorded = 1;
        rollout->own = state;
        msy_rollout_decide(rollout);
    }
    return status;
}

meshsync_status meshsync_rollout_status(meshsync_space *space, const char *alias,
                                        meshsync_rollout_device_fn each, void *user,
                                        meshsync_rollout_info *info, meshsync_error *error)
{
    struct msy_rollout rollout = {
        .space = space, .alias = alias, .error = error, .each = each, .user = user};
    return trial_close(&rollout, trial_open(&rollout, info), info);
}

meshsync_status meshsync_rollout_begin(meshsync_space *space, const char *alias,
                                       meshsync_rollout_info *info, meshsync_error *error)
{
    struct msy_rollout rollout = {.space = space, .alias = alias, .error = error};
    meshsync_status status = trial_open(&rollout, info);
    if (status != MESHSYNC_OK || !rollout.selected ||
        (rollout.rights & MESHSYNC_ACTION_WRITE) == 0) {
        return trial_close(&rollout, status, info);
    }
    if (rollout_in_progress(&rollout) && rollout.own == MESHSYNC_TRIAL_STARTED) {
        status = trial_record(&rollout, MESHSYNC_TRIAL_FAILED,
                              "the previous trial ended without a result");
        rollout.info.recorded = 0;
    } else if (rollout.info.state == MESHSYNC_ROLLOUT_ACTIVE &&
               rollout.own != MESHSYNC_TRIAL_FAILED) {
        status = trial_record(&rollout, MESHSYNC_TRIAL_STARTED, "");
    }
    return trial_close(&rollout, status == MESHSYNC_E_READ_ONLY ? MESHSYNC_OK : status, info);
}

meshsync_status meshsync_rollout_report(meshsync_space *space, const char *alias,
                                        meshsync_trial_state result, const char *why,
                                        meshsync_rollout_info *info, meshsync_error *error)
{
    struct msy_rollout rollout = {.space = space, .alias = alias, .error = error};
    if (result != MESHSYNC_TRIAL_HEALTHY && result != MESHSYNC_TRIAL_FAILED &&
        result != MESHSYNC_TRIAL_WAITING) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "result must be MESHSYNC_TRIAL_HEALTHY, _FAILED or _WAITING");
    }
    meshsync_status status = trial_open(&rollout, info);
    /* After a roll-back, a device that was healthy may be reporting on the stable tag. */
    const bool tries =
        (rollout.own == MESHSYNC_TRIAL_STARTED && rollout_in_progress(&rollout)) ||
        (rollout.own == MESHSYNC_TRIAL_HEALTHY && rollout.info.state == MESHSYNC_ROLLOUT_ACTIVE);
    if (status == MESHSYNC_OK && tries) {
        status = trial_record(&rollout, result, why != NULL ? why : "");
    }
    return trial_close(&rollout, status, info);
}
