/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the layouts of a round agree, and names its result. Each input keeps its
 * site's order, because offline sites cannot agree on one, and release 0.3 knows only positions. */
#include <stdlib.h>

#include "ml/federated/task.h"

static meshsync_status names_latest(const struct msy_fed_view *view, enum msy_fed_step step,
                                    uint32_t index, struct msy_fed_layout *layout)
{
    struct msy_fed_view latest = *view;
    latest.round = 0;
    return layout->text == NULL ? msy_fed_get_layout(&latest, step, index, layout) : MESHSYNC_OK;
}

static const char *names_site(const meshsync_task *task, uint32_t index, meshsync_access *access)
{
    return msy_fed_name(task->space, task->definition.contributors[index], access);
}

static meshsync_status names_join(const struct msy_fed_view *view, uint32_t index,
                                  const struct msy_fed_layout *layout,
                                  struct msy_fed_agreement *all)
{
    meshsync_access sites[2];
    uint32_t *places = NULL;
    meshsync_status status = MESHSYNC_OK;
    if (layout->text == NULL) {
        all->has_unnamed = true;
        all->unnamed = index;
    } else if (all->layout.text == NULL) {
        all->first = index;
        status = msy_fed_layout_copy(layout, &all->layout, view->error);
    } else {
        status = msy_fed_layout_match(layout, names_site(view->task, index, &sites[0]),
                                      &all->layout, names_site(view->task, all->first, &sites[1]),
                                      &places, view->error);
    }
    all->reordered |= places != NULL;
    all->needs_names |= places != NULL || (layout->text != NULL && !layout->positional);
    free(places);
    msy_fed_hash(meshsync_bytes_of(layout->text != NULL ? layout->text : ""), all->hashes[1]);
    msy_fed_hash(msy_bytes(all->hashes, sizeof all->hashes), all->hashes[0]);
    if (status == MESHSYNC_OK && all->has_unnamed && all->needs_names) {
        all->blamed = all->unnamed;
        return msy_fail(view->error, MESHSYNC_E_INVALID,
                        "the input of %s has names, but that of %s has none; submit the same names "
                        "at all sites with release 0.4 or later, or declare them in the task",
                        names_site(view->task, all->first, &sites[0]),
                        names_site(view->task, all->unnamed, &sites[1]));
    }
    return status;
}

meshsync_status msy_fed_agree(const struct msy_fed_view *view, uint32_t index,
                              struct msy_fed_agreement *all)
{
    struct msy_fed_layout layout = {0};
    all->blamed = index;
    meshsync_status status = msy_fed_get_layout(view, MSY_FED_INPUT, index, &layout);
    status = status == MESHSYNC_OK ? names_join(view, index, &layout, all) : status;
    msy_fed_layout_fini(&layout);
    return status;
}

meshsync_status msy_fed_places(const struct msy_fed_view *view, uint32_t index,
                               const struct msy_fed_agreement *all, uint32_t **places)
{
    struct msy_fed_layout layout = {0};
    meshsync_status status = msy_fed_get_layout(view, MSY_FED_INPUT, index, &layout);
    if (status == MESHSYNC_OK) {
        status =
            msy_fed_layout_match(&layout, "an input", &all->layout, "the sum", places, view->error);
    }
    msy_fed_layout_fini(&layout);
    return status;
}

meshsync_status msy_fed_check_names(const struct msy_fed_view *view)
{
    meshsync_task *task = view->task;
    struct msy_fed_agreement all = {0};
    struct msy_fed_record input;
    meshsync_status status = MESHSYNC_OK;
    if (task->declared.text != NULL) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < task->definition.contributors_count && status == MESHSYNC_OK; i++) {
        status = msy_fed_get(view, MSY_FED_INPUT, i, &input);
        status = status == MESHSYNC_OK ? msy_fed_agree(view, i, &all) : status;
        status = msy_fed_unusable(status) ? MESHSYNC_OK : status;
    }
    /* An input without rows fits any names. */
    if (status == MESHSYNC_OK && task->rows == 0 && task->order.text == NULL && !all.has_unnamed) {
        status = msy_fed_layout_copy(&all.layout, &task->order, view->error);
        status =
            status == MESHSYNC_OK ? names_latest(view, MSY_FED_RESULT, 0, &task->order) : status;
    }
    status =
        status == MESHSYNC_OK ? names_join(view, task->contributor, &task->order, &all) : status;
    msy_fed_layout_fini(&all.layout);
    return status;
}

/* A void result lists no inputs, so this compares all names that the round has. */
static meshsync_status names_of_void(const struct msy_fed_view *view,
                                     struct msy_fed_verdict verdict, struct msy_fed_agreement *all)
{
    const bool mismatch = verdict.reason == MSY_FED_BAD_NAMES;
    meshsync_status status = MESHSYNC_OK;
    struct msy_fed_layout layout = {0};
    for (uint32_t i = 0; i < view->task->definition.contributors_count && status == MESHSYNC_OK;
         i++) {
        status = msy_fed_get_layout(view, MSY_FED_INPUT, i, &layout);
        if (layout.text != NULL || (mismatch && i == msy_get_be16(verdict.blame))) {
            status = status == MESHSYNC_OK ? names_join(view, i, &layout, all) : status;
        }
    }
    msy_fed_layout_fini(&layout);
    if (status == MESHSYNC_OK && mismatch) {
        return msy_fail(view->error, MESHSYNC_E_INVALID,
                        "the inputs differ in their names; submit the same names at all sites");
    }
    return status == MESHSYNC_OK ? names_latest(view, MSY_FED_RESULT, 0, &all->layout) : status;
}

/* Gets the layout of the stored sum. Release 0.3 publishes none, and adds values by position. */
static meshsync_status names_of_sum(const struct msy_fed_view *view,
                                    const struct msy_fed_record *result,
                                    struct msy_fed_agreement *all)
{
    uint8_t listed[MESHSYNC_TASK_CONTRIBUTORS_MAX][2];
    struct msy_fed_layout stored = {0};
    memcpy(listed, result->body.data, result->body.len);
    meshsync_status status = msy_fed_get_layout(view, MSY_FED_RESULT, 0, &stored);
    for (size_t i = 0; i < result->body.len / 2 && status == MESHSYNC_OK; i++) {
        status = msy_fed_agree(view, msy_get_be16(listed[i]), all);
    }
    if (stored.text != NULL) {
        /* The aggregators have matched the names, even if a revocation has removed some since. */
        msy_fed_layout_fini(&all->layout);
        all->layout = stored;
        all->summed_by_name = true;
        all->has_unnamed &= status == MESHSYNC_OK;
        return status == MESHSYNC_E_INVALID ? MESHSYNC_OK : status;
    }
    return status;
}

/* Prefers the order in which this device submits, as its program may rely on positions. */
static meshsync_status names_choose(const struct msy_fed_view *view,
                                    const struct msy_fed_agreement *all, uint32_t **places)
{
    meshsync_task *task = view->task;
    meshsync_access access;
    const struct msy_fed_layout *stored =
        task->declared.text != NULL ? &task->declared : &all->layout;
    meshsync_status status = msy_fed_layout_copy(&task->given, &task->shown, view->error);
    if (status == MESHSYNC_OK && task->given.text == NULL && stored->text != NULL &&
        task->contributor != MSY_FED_NOBODY) {
        status = msy_fed_get_layout(view, MSY_FED_INPUT, task->contributor, &task->shown);
        if (status == MESHSYNC_OK && !all->has_unnamed) {
            status = names_latest(view, MSY_FED_INPUT, task->contributor, &task->shown);
        }
    }
    if (status == MESHSYNC_OK && task->shown.text != NULL) {
        status = msy_fed_layout_match(stored, "the result", &task->shown, "the given layout",
                                      places, view->error);
    }
    if (task->given.text == NULL &&
        (status == MESHSYNC_E_INVALID || (status == MESHSYNC_OK && task->shown.text == NULL))) {
        status = msy_fed_layout_copy(stored, &task->shown, view->error);
        if (all->reordered && stored->positional) {
            msy_fed_warn(task,
                         "the sites order their values differently, and this result has the "
                         "order of %s; read it by name",
                         names_site(task, all->first, &access));
        }
    }
    return status;
}

meshsync_status msy_fed_name_result(const struct msy_fed_view *view,
                                    const struct msy_fed_record *result, uint32_t **places)
{
    struct msy_fed_agreement all = {0};
    const uint8_t reason = result->verdict.reason;
    meshsync_status status = reason == MSY_FED_VALID ? names_of_sum(view, result, &all)
                                                     : names_of_void(view, result->verdict, &all);
    if (status == MESHSYNC_OK && all.reordered && !all.summed_by_name &&
        (reason == MSY_FED_VALID || reason == MSY_FED_BAD_LIST)) {
        status = msy_fail(view->error, MESHSYNC_E_INVALID,
                          "the sites order their names differently, and an aggregator did not "
                          "match them; run release 0.4 or later at every aggregator");
    }
    if (status == MESHSYNC_E_INVALID) {
        const meshsync_error why = *view->error;
        status = msy_fail_from(view->error, status, &why, "round %u failed: %s", view->round,
                               why.message);
    }
    status = status == MESHSYNC_OK ? names_choose(view, &all, places) : status;
    msy_fed_layout_fini(&all.layout);
    return status;
}
