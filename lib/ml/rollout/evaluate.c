/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a plan and its reports. Any writer can change them, so each record's author is checked. */
#include "ml/rollout/evaluate.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/fleet.h>

#include "ml/common/tags.h"

/* Number of other devices' writes behind which a report is still found. */
enum { REPORT_OVERWRITES_MAX = 1000 };

/* Looks up a field, and gets its number of concurrent values. */
static meshsync_status evaluate_get(const struct msy_rollout *rollout, const meshsync_path *path,
                                    uint32_t *count)
{
    meshsync_entry entry;
    meshsync_snapshot_release(rollout->snapshot);
    const meshsync_status status =
        meshsync_get(rollout->snapshot, MSY_ROLLOUTS, path, &entry, rollout->error);
    *count = status == MESHSYNC_OK && entry.kind == 0 ? entry.siblings_count : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- The plan ---- */

/* Combines concurrent versions of one plan, so that no widening or abort is lost. */
static bool plan_combine(struct msy_plan *plan, const struct msy_plan *other)
{
    bool good = true;
    plan->aborted = plan->aborted || other->aborted;
    plan->share = other->share > plan->share ? other->share : plan->share;
    if (other->max_failures < plan->max_failures) {
        plan->max_failures = other->max_failures;
    }
    for (size_t i = 0; i < other->devices_count && good; i++) {
        good = msy_plan_add(plan, other->devices[i]);
    }
    return good;
}

/* Takes in one sibling of the plan. They are visited newest first. */
static meshsync_status plan_visit(struct msy_rollout *rollout, uint32_t index)
{
    struct msy_plan *plan = &rollout->plan;
    struct msy_plan other;
    meshsync_sibling sibling;
    meshsync_access author;
    meshsync_status status =
        meshsync_sibling_at(rollout->snapshot, index, &sibling, rollout->error);
    status = status == MESHSYNC_OK
                 ? msy_ml_device(rollout->space, sibling.device, &author, rollout->error)
                 : status;
    if (status != MESHSYNC_OK || (author.rights & MESHSYNC_ACTION_TAG) == 0) {
        return status;
    }
    status = msy_plan_read(&sibling.value, &other);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_INVALID ? MESHSYNC_OK : msy_ml_no_memory(rollout->error);
    }
    /* A device that missed a move of the alias must not displace the plan that followed it. */
    if (plan->tag[0] == '\0' ||
        (plan->alias_hlc != rollout->alias_hlc && other.alias_hlc == rollout->alias_hlc)) {
        msy_plan_fini(plan);
        *plan = other;
        return MESHSYNC_OK;
    }
    const bool good =
        memcmp(plan->id, other.id, sizeof other.id) != 0 || plan_combine(plan, &other);
    msy_plan_fini(&other);
    return good ? MESHSYNC_OK : msy_ml_no_memory(rollout->error);
}

static meshsync_status plan_load(struct msy_rollout *rollout)
{
    const meshsync_bytes parts[] = {meshsync_bytes_of(rollout->alias),
                                    meshsync_bytes_of(MSY_ROLLOUT_PLAN_FIELD)};
    const struct msy_plan *plan = &rollout->plan;
    meshsync_rollout_info *info = &rollout->info;
    meshsync_tag tag;
    uint32_t count = 0;
    meshsync_status status = evaluate_get(rollout, &(meshsync_path){parts, 2}, &count);
    for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
        status = plan_visit(rollout, i - 1);
    }
    if (status != MESHSYNC_OK || plan->tag[0] == '\0') {
        info->state = count > 0 ? MESHSYNC_ROLLOUT_INVALID : MESHSYNC_ROLLOUT_NONE;
        return status;
    }
    status = msy_ml_tag_find(rollout->space, plan->tag, &tag, rollout->error);
    if (status == MESHSYNC_OK && tag.hlc == plan->tag_hlc) {
        memcpy(rollout->plan.digest, tag.digest, sizeof tag.digest);
    }
    const bool ended = status != MESHSYNC_OK || tag.hlc != plan->tag_hlc || tag.clash != 0 ||
                       plan->alias_hlc != rollout->alias_hlc;
    info->state = ended           ? MESHSYNC_ROLLOUT_ENDED
                  : plan->aborted ? MESHSYNC_ROLLOUT_ABORTED
                                  : MESHSYNC_ROLLOUT_ACTIVE;
    info->percent = plan->share / 100.0;
    info->max_failures = plan->max_failures;
    memcpy(info->tag, plan->tag, sizeof info->tag);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- Reports ---- */

/* Takes in a value that the device wrote. Of concurrent results, the failure wins. */
static meshsync_status report_visit(const struct msy_rollout *rollout, const meshsync_value *value,
                                    struct msy_report *report)
{
    struct msy_report read;
    const meshsync_status status = msy_report_read(value, &read);
    if (status == MESHSYNC_OK && read.state >= report->state &&
        memcmp(read.plan, rollout->plan.id, sizeof read.plan) == 0) {
        *report = read;
    }
    return status == MESHSYNC_E_NO_MEMORY ? msy_ml_no_memory(rollout->error) : MESHSYNC_OK;
}

/* Finds a report that was overwritten or deleted, which would otherwise hide a failure. */
static meshsync_status report_recover(const struct msy_rollout *rollout, const meshsync_path *path,
                                      const uint8_t *device, struct msy_report *report)
{
    meshsync_history *history = NULL;
    bool found = false;
    meshsync_status status =
        meshsync_history_open(rollout->space, MSY_ROLLOUTS, path, &history, rollout->error);
    for (int i = 0; i <= REPORT_OVERWRITES_MAX && status == MESHSYNC_OK && !found; i++) {
        meshsync_history_change change = {.size = sizeof change};
        status = meshsync_history_next(history, &change, rollout->error);
        const bool own = status == MESHSYNC_OK && change.excluded == 0 &&
                         memcmp(change.device, device, sizeof change.device) == 0;
        for (size_t k = 0; own && k < change.ops_count && !found; k++) {
            found = change.ops[k].type == MESHSYNC_EVENT_PUT;
            status = found ? report_visit(rollout, &change.ops[k].value, report) : status;
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static const char *report_topic(const struct msy_rollout *rollout,
                                char topic[MESHSYNC_TOPIC_BYTES_MAX])
{
    (void)snprintf(topic, MESHSYNC_TOPIC_BYTES_MAX, MSY_ROLLOUTS "/%s", rollout->alias);
    return topic;
}

meshsync_status msy_rollout_store_as_reader(const struct msy_rollout *rollout, char *json)
{
    char topic[MESHSYNC_TOPIC_BYTES_MAX];
    const meshsync_status status =
        json == NULL ? msy_ml_no_memory(rollout->error)
                     : meshsync_report_set(rollout->space, report_topic(rollout, topic), json,
                                           rollout->error);
    free(json);
    return status;
}

/* The device's present role says nothing about the role in which it reported. */
static meshsync_status report_load_as_reader(const struct msy_rollout *rollout,
                                             const uint8_t *device, struct msy_report *report)
{
    char topic[MESHSYNC_TOPIC_BYTES_MAX];
    char text[MESHSYNC_REPORT_BYTES_MAX];
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_report_at(rollout->space, device, report_topic(rollout, topic), i, text,
                                    rollout->error);
        if (status == MESHSYNC_OK) {
            const meshsync_value value = meshsync_value_json(text);
            status = report_visit(rollout, &value, report);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status report_load(const struct msy_rollout *rollout, const uint8_t *device,
                                   struct msy_report *report)
{
    char field[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_hex_format(device, MESHSYNC_NODE_ID_BYTES, field);
    const meshsync_bytes parts[] = {meshsync_bytes_of(rollout->alias), meshsync_bytes_of(field)};
    const meshsync_path path = {parts, 2};
    uint32_t count = 0;
    bool found = false;
    meshsync_status status = evaluate_get(rollout, &path, &count);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_sibling sibling;
        status = meshsync_sibling_at(rollout->snapshot, i, &sibling, rollout->error);
        if (status == MESHSYNC_OK && memcmp(sibling.device, device, sizeof sibling.device) == 0) {
            found = true;
            status = report_visit(rollout, &sibling.value, report);
        }
    }
    status = status == MESHSYNC_OK ? report_load_as_reader(rollout, device, report) : status;
    return status == MESHSYNC_OK && !found ? report_recover(rollout, &path, device, report)
                                           : status;
}

/* Finds out whether the plan selects a device under any of its keys, and loads its latest report.
 * The share is drawn by the first key, so that a rotation moves no device in or out. */
static meshsync_status report_of_device(const struct msy_rollout *rollout,
                                        const meshsync_access *access, bool *selected,
                                        struct msy_report *report)
{
    uint8_t key[MESHSYNC_NODE_ID_BYTES];
    bool any = false;
    bool first = false;
    meshsync_status status = MESHSYNC_OK;
    memcpy(key, access->device, sizeof key);
    for (uint32_t age = 0; status == MESHSYNC_OK && !any; age++) {
        any = msy_plan_selects(&rollout->plan, key);
        status =
            meshsync_access_previous_at(rollout->space, access->device, age, key, rollout->error);
    }
    if (any && (status == MESHSYNC_OK || status == MESHSYNC_E_END)) {
        status = meshsync_access_current(rollout->space, access->device, key, rollout->error);
    }
    if (status != MESHSYNC_OK || memcmp(key, access->device, sizeof key) != 0) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status; /* A successor counts instead. */
    }
    for (uint32_t age = 0; status == MESHSYNC_OK; age++) {
        status =
            report->state == MESHSYNC_TRIAL_WAITING ? report_load(rollout, key, report) : status;
        first = msy_plan_selects(&rollout->plan, key);
        /* Release 0.3 draws by the current key, and its reports must count. */
        *selected = *selected || msy_plan_lists(&rollout->plan, key) ||
                    (first && report->state != MESHSYNC_TRIAL_WAITING);
        status = status == MESHSYNC_OK
                     ? meshsync_access_inherited_at(rollout->space, access->device, age, key,
                                                    rollout->error)
                     : status;
    }
    *selected = *selected || first || report->state == MESHSYNC_TRIAL_FAILED;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status report_count(struct msy_rollout *rollout, const meshsync_access *access)
{
    struct msy_report report = {.state = MESHSYNC_TRIAL_WAITING};
    bool selected = false;
    const meshsync_status status = report_of_device(rollout, access, &selected, &report);
    /* Revoking a device that failed must not restart the roll-out. */
    if (status != MESHSYNC_OK || !selected ||
        (access->rights == 0 && report.state != MESHSYNC_TRIAL_FAILED)) {
        return status;
    }
    rollout->info.counts[report.state] += 1;
    if (report.state == MESHSYNC_TRIAL_FAILED &&
        (rollout->failure[0] == '\0' || report.why[0] != '\0')) {
        char id[9];
        meshsync_hex_format(access->device, sizeof id / 2, id);
        (void)snprintf(rollout->failure, sizeof rollout->failure, "%s: %s",
                       access->name[0] != '\0' ? access->name : id,
                       report.why[0] != '\0' ? report.why : "no reason given");
    }
    if (memcmp(access->device, rollout->self, sizeof rollout->self) == 0) {
        rollout->selected = true;
        rollout->own = report.state;
    }
    meshsync_rollout_device device = {.size = sizeof device,
                                      .name = access->name,
                                      .why = report.why,
                                      .state = (int32_t)report.state};
    memcpy(device.device, access->device, sizeof device.device);
    return rollout->each != NULL && rollout->each(rollout->user, &device) != 0
               ? msy_fail(rollout->error, MESHSYNC_E_CANCELLED, "the callback cancelled the call")
               : MESHSYNC_OK;
}

static meshsync_status report_count_all(struct msy_rollout *rollout)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = meshsync_access_next(rollout->space, &access, rollout->error);
        if (status == MESHSYNC_OK && access.reason != MESHSYNC_ACCESS_RECOVERY &&
            access.reason != MESHSYNC_ACCESS_UNLABELLED &&
            access.reason != MESHSYNC_ACCESS_READ_KEY) {
            status = report_count(rollout, &access);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- The whole ---- */

static meshsync_status evaluate_alias(struct msy_rollout *rollout)
{
    meshsync_tag tag;
    meshsync_status status = msy_ml_tag_find(rollout->space, rollout->alias, &tag, rollout->error);
    if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && tag.of[0] == '\0')) {
        return msy_fail(
            rollout->error, MESHSYNC_E_NOT_FOUND,
            "\"%s\" is not an alias: a roll-out needs an alias that points to the stable tag",
            rollout->alias);
    }
    rollout->alias_hlc = tag.hlc;
    status =
        status == MESHSYNC_OK ? msy_ml_tag_follow(rollout->space, &tag, rollout->error) : status;
    memcpy(rollout->info.stable, tag.name, sizeof tag.name);
    return status;
}

void msy_rollout_decide(struct msy_rollout *rollout)
{
    meshsync_rollout_info *info = &rollout->info;
    if (info->state == MESHSYNC_ROLLOUT_ACTIVE &&
        info->counts[MESHSYNC_TRIAL_FAILED] >= info->max_failures) {
        info->state = MESHSYNC_ROLLOUT_ROLLED_BACK;
    }
    const bool tries = info->state == MESHSYNC_ROLLOUT_ACTIVE && rollout->selected &&
                       rollout->own != MESHSYNC_TRIAL_FAILED;
    memcpy(info->current, tries ? info->tag : info->stable, sizeof info->current);
}

meshsync_status msy_rollout_open(struct msy_rollout *rollout)
{
    meshsync_status status = msy_ml_check_name(rollout->alias, "alias", rollout->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open(rollout->space, &rollout->snapshot, rollout->error);
    }
    status = status == MESHSYNC_OK
                 ? meshsync_node_id(meshsync_space_node(rollout->space), rollout->self)
                 : status;
    status = status == MESHSYNC_OK
                 ? msy_ml_rights(rollout->space, rollout->self, &rollout->rights, rollout->error)
                 : status;
    status = status == MESHSYNC_OK ? evaluate_alias(rollout) : status;
    if (rollout->may_lack_alias && rollout->snapshot != NULL &&
        (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID)) {
        status = MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? plan_load(rollout) : status;
    if (status == MESHSYNC_OK && rollout->plan.tag[0] != '\0') {
        status = report_count_all(rollout);
    }
    msy_rollout_decide(rollout);
    return status;
}

void msy_rollout_close(struct msy_rollout *rollout)
{
    meshsync_snapshot_close(rollout->snapshot);
    msy_plan_fini(&rollout->plan);
}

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

meshsync_status msy_rollout_store(const struct msy_rollout *rollout, const char *field, char *json)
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

bool msy_rollout_in_progress(const struct msy_rollout *rollout)
{
    return rollout->info.state == MESHSYNC_ROLLOUT_ACTIVE ||
           rollout->info.state == MESHSYNC_ROLLOUT_ROLLED_BACK;
}
