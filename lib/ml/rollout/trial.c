/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a device's trial. Its workers meet in a private file, and peers see one report. */
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/private.h>

#include "ml/common/common.h"
#include "ml/rollout/evaluate.h"

/* The file must fit in a private state of 64 KiB. */
enum { TRIAL_WORKERS_MAX = 2048, TRIAL_FORMAT = 1, TRIAL_NAME_BYTES = 128 };

/* A worker that has begun, and has no result yet. */
struct trial_worker {
    uint64_t opening; /* 0 for a named worker. */
    uint64_t id;
    uint32_t writes;  /* 1 if it can report to peers. */
    uint32_t is_late; /* 1 if it tries the previous plan. */
};

/* The private file, which ends after the last worker. */
struct trial_file {
    uint32_t format, count;
    uint8_t plan[MSY_PLAN_ID_BYTES];
    uint64_t serving;  /* The opening of the worker that last succeeded, 1 if it is named, or 0. */
    uint32_t result;   /* enum meshsync_trial_state: the outcome of the workers that have ended. */
    uint32_t is_local; /* 1 for a failure that peers are not to hear of. */
    char why[MESHSYNC_ROLLOUT_WHY_BYTES_MAX + 1];
    struct trial_worker workers[TRIAL_WORKERS_MAX];
};

struct trial {
    struct msy_rollout rollout;
    meshsync_trial_step step;
    struct trial_worker self;
    meshsync_status status;
    char name[TRIAL_NAME_BYTES];
    struct trial_file file;
};

static const char trial_crashed[] = "the previous trial ended without a result";

/* The plan may have been replaced elsewhere, and the device's next report replaces this one. */
static meshsync_status trial_remember(const struct msy_rollout *before)
{
    struct msy_rollout now = {.space = before->space,
                              .alias = before->alias,
                              .error = before->error,
                              .may_lack_alias = true};
    meshsync_status status = msy_rollout_open(&now);
    status = status == MESHSYNC_OK ? msy_rollout_remember(&now) : status;
    msy_rollout_close(&now);
    return status;
}

static meshsync_status trial_record(struct msy_rollout *rollout, meshsync_trial_state state,
                                    const char *why)
{
    char field[2 * MESHSYNC_NODE_ID_BYTES + 1];
    struct msy_report report = {.state = state};
    memcpy(report.plan, rollout->plan.id, sizeof report.plan);
    msy_report_explain(&report, why);
    meshsync_hex_format(rollout->self, sizeof rollout->self, field);
    const bool is_writer = (rollout->rights & MESHSYNC_ACTION_WRITE) != 0;
    char *json = msy_report_write(&report);
    const meshsync_status status = is_writer ? msy_rollout_store(rollout, field, json)
                                             : msy_rollout_store_as_reader(rollout, json);
    if (status == MESHSYNC_OK) {
        rollout->info.counts[rollout->own] -= 1;
        rollout->info.counts[state] += 1;
        rollout->own = state;
        msy_rollout_decide(rollout);
    }
    return status == MESHSYNC_OK && is_writer && state == MESHSYNC_TRIAL_FAILED &&
                   rollout->info.counts[state] == 1
               ? trial_remember(rollout)
               : status;
}

/* ---- The workers ---- */

static size_t trial_len(const struct trial_file *file)
{
    return offsetof(struct trial_file, workers) + file->count * sizeof *file->workers;
}

/* Empties the file unless its `len` bytes are valid. */
static void trial_validate(struct trial_file *file, size_t len)
{
    if (file->format != TRIAL_FORMAT || file->count > TRIAL_WORKERS_MAX || len != trial_len(file) ||
        file->result > MESHSYNC_TRIAL_FAILED) {
        memset(file, 0, offsetof(struct trial_file, workers));
    }
    file->format = TRIAL_FORMAT;
    file->why[sizeof file->why - 1] = '\0';
}

static bool trial_has_begun(const struct trial *at)
{
    return memcmp(at->file.plan, at->rollout.plan.id, sizeof at->file.plan) == 0;
}

static void trial_remove(struct trial_file *file, struct trial_worker *worker)
{
    *worker = file->workers[--file->count];
}

static void trial_fail(struct trial_file *file, const char *why, bool is_local)
{
    struct msy_report report = {.state = MESHSYNC_TRIAL_FAILED};
    if (file->result != MESHSYNC_TRIAL_FAILED || file->is_local != 0) {
        msy_report_explain(&report, why);
        memcpy(file->why, report.why, sizeof file->why);
        file->result = MESHSYNC_TRIAL_FAILED;
        file->is_local = is_local;
    }
}

static void trial_adopt_plan(struct trial *at)
{
    struct trial_file *file = &at->file;
    for (uint32_t i = file->count; i > 0; i--) {
        if (file->workers[i - 1].is_late++ != 0) {
            trial_remove(file, &file->workers[i - 1]);
        }
    }
    memcpy(file->plan, at->rollout.plan.id, sizeof file->plan);
    file->result = MESHSYNC_TRIAL_WAITING;
    file->serving = 0;
}

/* After a failure, which is left in at->status, nobody counts as crashed. */
static bool trial_is_open(struct trial *at, uint64_t opening)
{
    int32_t is_open = 0;
    if (opening != 0 && at->status == MESHSYNC_OK) {
        at->status = meshsync_private_is_open(meshsync_space_node(at->rollout.space), opening,
                                              &is_open, at->rollout.error);
    }
    return is_open != 0 || at->status != MESHSYNC_OK;
}

static bool trial_is_self(const struct trial *at, const struct trial_worker *worker)
{
    return worker->opening == at->self.opening && worker->id == at->self.id;
}

/* Removes the workers that have crashed, and returns whether one that can report is left. A
 * read-only process of release 0.3 gave no result, so its silence must not roll back peers. */
static bool trial_sweep(struct trial *at)
{
    bool is_running = false;
    for (uint32_t i = at->file.count; i > 0; i--) {
        struct trial_worker *worker = &at->file.workers[i - 1];
        if (!trial_is_self(at, worker) &&
            (worker->opening == 0 || trial_is_open(at, worker->opening))) {
            is_running = is_running || (worker->writes != 0 && worker->is_late == 0);
            continue;
        }
        if (worker->is_late == 0) {
            trial_fail(&at->file, trial_crashed, worker->writes == 0);
        }
        trial_remove(&at->file, worker);
    }
    return is_running;
}

/* Finds the worker whose result the caller gives, or returns NULL. */
static struct trial_worker *trial_find(struct trial *at)
{
    struct trial_file *file = &at->file;
    struct trial_worker *found = NULL;
    for (uint32_t i = 0; i < file->count; i++) {
        struct trial_worker *worker = &file->workers[i];
        if (trial_is_self(at, worker)) {
            return worker;
        }
        found = worker->opening != 0 && worker->opening == at->self.opening ? worker : found;
    }
    /* One program may begin and the next report, but no server vouches for a crashed worker. */
    const bool is_alone = file->count == 1 && (at->self.opening != 0 || at->self.id == 0) &&
                          (file->workers->opening != 0 || file->workers->id == 0);
    return is_alone && !trial_is_open(at, file->workers->opening) &&
                   !trial_is_open(at, file->serving)
               ? file->workers
               : found;
}

/* ---- Steps ---- */

static void trial_publish(struct trial *at, uint32_t state, const char *why)
{
    if (at->status == MESHSYNC_OK && at->self.writes != 0) {
        at->status = trial_record(&at->rollout, (meshsync_trial_state)state, why);
    }
}

/* Returns false if there is no failure. */
static bool trial_publish_failure(struct trial *at)
{
    const bool has_failed = at->file.result == MESHSYNC_TRIAL_FAILED;
    if (has_failed && at->file.is_local == 0) {
        trial_publish(at, MESHSYNC_TRIAL_FAILED, at->file.why);
    } else if (has_failed && at->rollout.own != MESHSYNC_TRIAL_WAITING) {
        trial_publish(at, MESHSYNC_TRIAL_WAITING, "a read-only process ended without a result");
    }
    return has_failed;
}

static void trial_begin(struct trial *at)
{
    struct msy_rollout *rollout = &at->rollout;
    struct trial_file *file = &at->file;
    if (!trial_has_begun(at)) {
        trial_adopt_plan(at);
        /* The trial began under release 0.3, or before a restore. */
        if (rollout->own == MESHSYNC_TRIAL_STARTED && at->self.writes != 0) {
            trial_fail(file, trial_crashed, false);
        }
    }
    const bool is_running = trial_sweep(at);
    if (trial_publish_failure(at) || rollout->info.state != MESHSYNC_ROLLOUT_ACTIVE) {
        return;
    }
    if (file->count == TRIAL_WORKERS_MAX) {
        at->status = msy_fail(rollout->error, MESHSYNC_E_LIMIT,
                              "%d workers have begun without a result: report their results first",
                              TRIAL_WORKERS_MAX);
    }
    if (rollout->own != MESHSYNC_TRIAL_STARTED) {
        trial_publish(at, MESHSYNC_TRIAL_STARTED, "");
    }
    if (at->status == MESHSYNC_OK) {
        file->result = is_running ? file->result : MESHSYNC_TRIAL_WAITING;
        file->workers[file->count++] = at->self;
        rollout->info.recorded = (int32_t)at->self.writes;
    }
}

static void trial_report(struct trial *at)
{
    struct msy_rollout *rollout = &at->rollout;
    struct trial_file *file = &at->file;
    const char *why = at->step.why != NULL ? at->step.why : "";
    if (!trial_has_begun(at)) {
        trial_adopt_plan(at);
    }
    struct trial_worker *worker = trial_find(at);
    /* After a roll-back, a device that was healthy may be reporting on the stable tag. */
    const bool serves = rollout->info.state == MESHSYNC_ROLLOUT_ACTIVE &&
                        (rollout->own == MESHSYNC_TRIAL_HEALTHY || file->serving != 0);
    const bool tries =
        worker != NULL ? worker->is_late == 0 : serves || rollout->own == MESHSYNC_TRIAL_STARTED;
    if (worker != NULL) {
        trial_remove(file, worker);
    }
    if (!tries) {
        return;
    }
    if (at->step.state == MESHSYNC_TRIAL_FAILED) {
        trial_fail(file, why, false);
    } else if (file->result != MESHSYNC_TRIAL_FAILED &&
               (at->step.state == MESHSYNC_TRIAL_HEALTHY || worker == NULL)) {
        const uint64_t opening = at->self.opening != 0 ? at->self.opening : 1;
        file->result = (uint32_t)at->step.state;
        file->serving = file->result == MESHSYNC_TRIAL_HEALTHY ? opening : 0;
    }
    const bool is_running = trial_sweep(at);
    if (!trial_publish_failure(at) && !is_running) {
        trial_publish(at, file->result, file->result == at->step.state ? why : "");
    }
    rollout->info.recorded = (int32_t)at->self.writes;
}

static bool trial_is_due(const struct msy_rollout *rollout)
{
    return rollout->selected && msy_rollout_in_progress(rollout) &&
           rollout->own != MESHSYNC_TRIAL_FAILED;
}

static void trial_take_step(struct trial *at, bool may_commit)
{
    at->self.writes = may_commit;
    if (at->step.state == MESHSYNC_TRIAL_STARTED) {
        trial_begin(at);
    } else {
        trial_report(at);
    }
}

static uint64_t trial_worker_id(const char *name)
{
    uint64_t hash[2] = {0};
    if (name == NULL) {
        return (uintptr_t)pthread_self();
    }
    if (name[0] != '\0') {
        (void)crypto_generichash((uint8_t *)hash, sizeof hash, (const uint8_t *)name, strlen(name),
                                 NULL, 0);
    }
    return hash[0];
}

static void trial_update(void *user, meshsync_private_state *state)
{
    struct trial *at = user;
    struct msy_rollout *rollout = &at->rollout;
    memcpy(&at->file, state->bytes, state->len < sizeof at->file ? state->len : sizeof at->file);
    trial_validate(&at->file, state->len);
    at->self.opening = at->step.worker == NULL ? state->opening : 0;
    at->self.id = trial_worker_id(at->step.worker);
    /* Another worker may have reported while this one waited for the lock. */
    msy_rollout_close(rollout);
    *rollout = (struct msy_rollout){
        .space = rollout->space, .alias = rollout->alias, .error = rollout->error};
    at->status = msy_rollout_open(rollout);
    if (at->status == MESHSYNC_OK && trial_is_due(rollout)) {
        trial_take_step(at, state->read_only == 0);
        state->len = trial_len(&at->file);
        memcpy(state->bytes, &at->file, state->len);
    }
}

static meshsync_status trial_consult(struct trial *at, const meshsync_trial_step *step)
{
    const struct msy_rollout *rollout = &at->rollout;
    meshsync_node *node = meshsync_space_node(rollout->space);
    const uint8_t *id = meshsync_space_id(rollout->space);
    char hex[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    size_t len = 0;
    meshsync_status status = msy_ml_given(id, "space", rollout->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_hex_format(id, MESHSYNC_SPACE_ID_BYTES, hex);
    (void)snprintf(at->name, sizeof at->name, "meshsync.trial.%s.%s", hex, rollout->alias);
    if (step == NULL) {
        status = meshsync_private_read(node, at->name, (uint8_t *)&at->file, sizeof at->file, &len,
                                       rollout->error);
        trial_validate(&at->file, len);
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ||
                       status == MESHSYNC_E_PERMISSION || status == MESHSYNC_E_UNSUPPORTED
                   ? MESHSYNC_OK
                   : status;
    }
    at->step = *step;
    status = meshsync_private_update(node, at->name, trial_update, at, rollout->error);
    if (status == MESHSYNC_E_UNSUPPORTED) { /* A simulated node has no files, and one worker. */
        trial_take_step(at, true);
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? at->status : status;
}

/* Only reads if `step` is NULL. */
static meshsync_status trial_run(const struct msy_rollout *call, const meshsync_trial_step *step,
                                 meshsync_rollout_info *info)
{
    struct trial *at = calloc(1, sizeof *at);
    if (at == NULL) {
        return msy_ml_no_memory(call->error);
    }
    meshsync_rollout_info *full = &at->rollout.info;
    at->rollout = *call;
    meshsync_status status = msy_ml_given(info, "info", call->error);
    status = status == MESHSYNC_OK ? msy_check_result(info, "info", call->error) : status;
    status = status == MESHSYNC_OK ? msy_rollout_open(&at->rollout) : status;
    status = status == MESHSYNC_OK && trial_is_due(&at->rollout) ? trial_consult(at, step) : status;
    if (trial_has_begun(at) && at->file.result == MESHSYNC_TRIAL_FAILED) {
        memcpy(full->current, full->stable, sizeof full->current);
    }
    status = status == MESHSYNC_OK
                 ? msy_check_write_sized(info, full, sizeof *full, "info", call->error)
                 : status;
    msy_rollout_close(&at->rollout);
    free(at);
    return status;
}

meshsync_status meshsync_rollout_status(meshsync_space *space, const char *alias,
                                        meshsync_rollout_device_fn each, void *user,
                                        meshsync_rollout_info *info, meshsync_error *error)
{
    const struct msy_rollout call = {
        .space = space, .alias = alias, .error = error, .each = each, .user = user};
    return trial_run(&call, NULL, info);
}

meshsync_status meshsync_rollout_step(meshsync_space *space, const char *alias,
                                      const meshsync_trial_step *step, meshsync_rollout_info *info,
                                      meshsync_error *error)
{
    const struct msy_rollout call = {.space = space, .alias = alias, .error = error};
    meshsync_trial_step given = {.size = sizeof given};
    meshsync_status status = msy_ml_given(step, "step", error);
    status = status == MESHSYNC_OK ? msy_check_read_sized(step, &given, sizeof given, "step", error)
                                   : status;
    if (status == MESHSYNC_OK && (given.state < 0 || given.state > MESHSYNC_TRIAL_FAILED)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "step.state must be a meshsync_trial_state");
    }
    return status == MESHSYNC_OK ? trial_run(&call, &given, info) : status;
}

meshsync_status meshsync_rollout_begin(meshsync_space *space, const char *alias,
                                       meshsync_rollout_info *info, meshsync_error *error)
{
    const meshsync_trial_step step = {.size = sizeof step, .state = MESHSYNC_TRIAL_STARTED};
    return meshsync_rollout_step(space, alias, &step, info, error);
}

meshsync_status meshsync_rollout_report(meshsync_space *space, const char *alias,
                                        meshsync_trial_state result, const char *why,
                                        meshsync_rollout_info *info, meshsync_error *error)
{
    const meshsync_trial_step step = {.size = sizeof step, .why = why, .state = result};
    if (result != MESHSYNC_TRIAL_HEALTHY && result != MESHSYNC_TRIAL_FAILED &&
        result != MESHSYNC_TRIAL_WAITING) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "result must be MESHSYNC_TRIAL_HEALTHY, _FAILED or _WAITING");
    }
    return meshsync_rollout_step(space, alias, &step, info, error);
}
