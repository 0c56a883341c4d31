/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the progress and the results of a federated task. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "ml/federated/task.h"

enum { PROGRESS_NAMES = 3 }; /* A summary names this many devices, and counts the rest. */

struct progress_tally {
    uint32_t valid, malformed, missing;
    bool has_own;
    char names[PROGRESS_NAMES * (MESHSYNC_NAME_BYTES_MAX + 2) + 24]; /* Of the missing ones. */
};

static meshsync_status progress_count(const struct msy_fed_view *view, enum msy_fed_step step,
                                      uint32_t end, struct progress_tally *tally)
{
    struct msy_fed_record record;
    meshsync_access access;
    size_t len = 0;
    for (uint32_t i = step == MSY_FED_SHARE ? 1 : 0; i < end; i++) {
        meshsync_snapshot_release(view->snapshot);
        const meshsync_status status = msy_fed_get(view, step, i, &record);
        if (status != MESHSYNC_OK && !msy_fed_unusable(status)) {
            return status;
        }
        tally->valid += status == MESHSYNC_OK;
        tally->malformed += status == MESHSYNC_E_PROTOCOL;
        tally->has_own |= status == MESHSYNC_OK && i == view->task->contributor;
        if (status != MESHSYNC_OK && tally->missing++ < PROGRESS_NAMES) {
            len += (size_t)snprintf(
                tally->names + len, sizeof tally->names - len, "%s%s", len > 0 ? ", " : "",
                msy_fed_name(view->task->space, msy_fed_device(view->task, step, i), &access));
        }
    }
    if (tally->missing > PROGRESS_NAMES) {
        (void)snprintf(tally->names + len, sizeof tally->names - len, " and %u more",
                       tally->missing - PROGRESS_NAMES);
    }
    return MESHSYNC_OK;
}

static meshsync_status progress_describe(const struct msy_fed_view *view,
                                         meshsync_task_progress *progress)
{
    const struct msy_fed_definition *definition = &view->task->definition;
    const uint32_t ends[] = {definition->aggregators_count, definition->contributors_count, 1,
                             definition->aggregators_count, 1};
    struct progress_tally steps[MSY_FED_RESULT + 1] = {{0}};
    char malformed[32] = "";
    uint32_t malformed_count = 0;
    for (int step = MSY_FED_KEY; step <= MSY_FED_RESULT; step++) {
        const meshsync_status status =
            progress_count(view, (enum msy_fed_step)step, ends[step], &steps[step]);
        if (status != MESHSYNC_OK) {
            return status;
        }
        malformed_count += steps[step].malformed;
    }
    const bool closed = steps[MSY_FED_LIST].valid + steps[MSY_FED_LIST].malformed > 0;
    int awaited = closed ? MSY_FED_SHARE : MSY_FED_KEY;
    while (awaited < MSY_FED_RESULT && steps[awaited].missing == 0) {
        awaited++;
    }
    progress->phase = closed                   ? MESHSYNC_TASK_CLOSED
                      : awaited == MSY_FED_KEY ? MESHSYNC_TASK_STARTING
                                               : MESHSYNC_TASK_OPEN;
    progress->round = view->round;
    progress->inputs = steps[MSY_FED_INPUT].valid;
    progress->submitted = steps[MSY_FED_INPUT].has_own;
    if (malformed_count > 0) {
        (void)snprintf(malformed, sizeof malformed, ", %u malformed", malformed_count);
    }
    (void)snprintf(progress->summary, sizeof progress->summary,
                   "round %u: %hu of %hu inputs%.17s, waiting for %s%s", view->round,
                   (unsigned short)progress->inputs, (unsigned short)definition->contributors_count,
                   malformed, steps[awaited].names,
                   awaited == MSY_FED_INPUT ? "" : " to aggregate");
    return MESHSYNC_OK;
}

meshsync_status meshsync_task_status(meshsync_task *task, meshsync_task_progress *progress,
                                     meshsync_error *error)
{
    meshsync_error why = {0};
    struct msy_fed_view view = {.task = task, .error = &why};
    if (msy_ml_given(task, "task", error) != MESHSYNC_OK ||
        msy_ml_given(progress, "progress", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    const struct msy_fed_definition *definition = &task->definition;
    meshsync_task_progress full = {
        .size = sizeof full,
        .noise = (double)definition->sigma / MSY_FED_SCALE * definition->clip *
                 sqrt(definition->aggregators_count),
        .parameters = definition->size,
        .rounds = definition->rounds,
        .round = definition->rounds,
        .phase = MESHSYNC_TASK_FINISHED,
        .contributes = task->contributor != MSY_FED_NOBODY,
        .summary = "finished",
    };
    meshsync_status status = msy_fed_view_open(&view);
    if (status == MESHSYNC_OK && view.round <= definition->rounds) {
        status = progress_describe(&view, &full);
    }
    meshsync_snapshot_close(view.snapshot);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(progress, &full, sizeof full, "progress", error)
               : msy_fed_report(status, &why, error);
}

meshsync_status msy_fed_check_round(const meshsync_task *task, uint32_t round,
                                    meshsync_error *error)
{
    return round >= 1 && round <= task->definition.rounds
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "the round must be from 1 to %u",
                          task->definition.rounds);
}

static meshsync_status progress_read(struct msy_fed_view *view, uint32_t round,
                                     struct msy_fed_record *record)
{
    view->task->warning[0] = '\0';
    msy_fed_layout_fini(&view->task->shown);
    meshsync_status status = msy_fed_check_round(view->task, round, view->error);
    status = status == MESHSYNC_OK ? msy_fed_view_open(view) : status;
    if (status == MESHSYNC_OK && round >= view->round) {
        return msy_fail(view->error, MESHSYNC_E_BUSY, "round %u has no result yet", round);
    }
    view->round = round;
    status = status == MESHSYNC_OK ? msy_fed_get(view, MSY_FED_RESULT, 0, record) : status;
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail(view->error, MESHSYNC_E_PROTOCOL,
                          "the result of round %u was deleted; continue from another site's model",
                          round);
}

static meshsync_status progress_decode(const struct msy_fed_view *view,
                                       const struct msy_fed_record *record, double *mean,
                                       meshsync_task_outcome *outcome)
{
    static const char *const reasons[] = {
        [MSY_FED_NO_KEY] = "has lost the round's key",
        [MSY_FED_BAD_LIST] = "published a list of inputs that is malformed, too short or replaced",
        [MSY_FED_BAD_SHARE] = "has a malformed share",
        [MSY_FED_BAD_INPUT] = "has a listed input that is missing, malformed or replaced",
        [MSY_FED_BAD_SEED] = "sent a seed that is not its own, or not for this round's key",
        [MSY_FED_BAD_NAMES] = "submitted other names or shapes",
    };
    const meshsync_task *task = view->task;
    const uint8_t reason = record->verdict.reason;
    if (reason != MSY_FED_VALID) {
        meshsync_access access;
        const uint8_t *device =
            msy_fed_device(task, reason >= MSY_FED_BAD_INPUT ? MSY_FED_INPUT : MSY_FED_KEY,
                           msy_get_be16(record->verdict.blame));
        (void)snprintf(outcome->reason, sizeof outcome->reason, "%s %s",
                       msy_fed_name(task->space, device, &access), reasons[reason]);
    }
    for (size_t at = 0; at < record->body.len; at += 2, outcome->inputs++) {
        outcome->included |= msy_get_be16(record->body.data + at) == task->contributor;
    }
    uint64_t *sum = calloc(msy_fed_words(&task->definition), sizeof *sum);
    uint32_t *places = NULL;
    meshsync_status status =
        sum != NULL ? msy_fed_name_result(view, record, &places) : msy_ml_no_memory(view->error);
    status = status == MESHSYNC_OK ? msy_fed_combine(view, MSY_FED_RESULT, 0, record, sum) : status;
    if (status == MESHSYNC_OK) {
        outcome->count = (double)(int64_t)le64toh(sum[task->definition.size]) / MSY_FED_ONE;
        const double divisor = fmax(outcome->count, 1) * MSY_FED_SCALE;
        for (size_t i = 0; i < task->definition.size; i++) {
            mean[places != NULL ? places[i] : i] =
                (double)(int64_t)le64toh(sum[i]) * task->definition.clip / divisor;
        }
    }
    free(places);
    free(sum);
    return status;
}

meshsync_status meshsync_task_result(meshsync_task *task, uint32_t round, double *mean,
                                     size_t count, meshsync_task_outcome *outcome,
                                     meshsync_error *error)
{
    meshsync_error why = {0};
    meshsync_task_outcome full = {.size = sizeof full};
    struct msy_fed_view view = {.task = task, .error = &why};
    struct msy_fed_record record = {0};
    meshsync_status status = msy_ml_given(task, "task", &why);
    status = status == MESHSYNC_OK ? msy_ml_given(mean, "mean", &why) : status;
    status = status == MESHSYNC_OK ? msy_ml_given(outcome, "outcome", &why) : status;
    if (status == MESHSYNC_OK && count != task->definition.size) {
        return msy_fail(error, MESHSYNC_E_INVALID, "count must be the task's size, %u",
                        task->definition.size);
    }
    status = status == MESHSYNC_OK ? progress_read(&view, round, &record) : status;
    status = status == MESHSYNC_OK ? progress_decode(&view, &record, mean, &full) : status;
    meshsync_snapshot_close(view.snapshot);
    if (status != MESHSYNC_OK) {
        return msy_fed_report(status, &why, error);
    }
    status = msy_check_write_sized(outcome, &full, sizeof full, "outcome", error);
    return status != MESHSYNC_OK || full.reason[0] == '\0'
               ? status
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "round %u is void, so it has no mean: %s; continue with the next round",
                          round, full.reason);
}
