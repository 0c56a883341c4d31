/* SPDX-License-Identifier: Apache-2.0 */
/* A contributor's side of a round: it sums clipped rows, masks them, pays, and publishes. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "ml/federated/task.h"

struct submit {
    struct msy_fed_view view;
    uint32_t round;
    meshsync_status status;
    char file[MSY_FED_FILE_NAME_BYTES];
    uint8_t keys[MESHSYNC_TASK_AGGREGATORS_MAX][crypto_box_PUBLICKEYBYTES];
    uint8_t boxes[MESHSYNC_TASK_AGGREGATORS_MAX][MSY_FED_BOX_BYTES];
    struct msy_fed_pin pin;
};

void msy_fed_discard_rows(meshsync_task *task)
{
    if (task->sum != NULL) {
        sodium_memzero(task->sum, msy_fed_words(&task->definition) * sizeof *task->sum);
        free(task->sum);
    }
    if (task->loss.balances != NULL) {
        sodium_memzero(task->loss.balances, task->definition.size * sizeof *task->loss.balances);
        free(task->loss.balances);
    }
    task->sum = NULL;
    task->weight = task->rows = task->clipped = 0;
    task->loss = (struct msy_fed_loss){0};
    task->placed = false;
    msy_fed_layout_fini(&task->order);
}

static const struct msy_fed_layout *submit_order(const meshsync_task *task)
{
    return task->declared.text != NULL ? &task->declared : &task->order;
}

/* Finds where the values of a layout go in the sum. */
static meshsync_status submit_match(meshsync_task *task, const struct msy_fed_layout *layout,
                                    meshsync_error *error)
{
    const bool declared = task->declared.text != NULL;
    free(task->places);
    task->places = NULL;
    task->placed = false;
    if (declared ? layout->text == NULL : task->rows == 0) {
        return MESHSYNC_OK;
    }
    return msy_fed_layout_match(layout, "the input", submit_order(task),
                                declared ? "the task" : "an earlier row", &task->places, error);
}

meshsync_status meshsync_task_set_layout(meshsync_task *task, const char *json,
                                         meshsync_error *error)
{
    struct msy_fed_layout layout = {0};
    meshsync_status status = msy_ml_given(task, "task", error);
    if (status != MESHSYNC_OK ||
        (json != NULL && task->given.text != NULL && strcmp(json, task->given.text) == 0)) {
        return status;
    }
    status = json != NULL ? msy_fed_layout_parse(meshsync_bytes_of(json), &layout, error) : status;
    status = status == MESHSYNC_OK ? submit_match(task, &layout, error) : status;
    if (status == MESHSYNC_OK && json != NULL && layout.size != task->definition.size) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "the fields of a row hold %u values, but the task's size is %u; submit "
                          "the fields that the task was created for",
                          layout.size, task->definition.size);
    }
    msy_fed_layout_fini(status == MESHSYNC_OK ? &task->given : &layout);
    if (status == MESHSYNC_OK) {
        task->given = layout;
    }
    return status;
}

/* Unless the task declares a layout, the first named row sets the order of the sum. */
static meshsync_status submit_place(meshsync_task *task, meshsync_error *error)
{
    if (task->definition.sigma != 0 && task->declared.text == NULL && task->given.text != NULL &&
        !(task->given.positional && task->definition.size == 1)) { /* One value has no order. */
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "noise would not cover the names in this input, which can be private; "
                        "declare them in a new task, with like= in Python or \"layout\" in JSON, "
                        "or submit plain arrays whose order all sites share");
    }
    meshsync_status status = submit_match(task, &task->given, error);
    if (status == MESHSYNC_OK && task->declared.text == NULL &&
        (task->rows == 0 || task->order.text == NULL)) {
        status = msy_fed_layout_copy(&task->given, &task->order, error);
    }
    task->placed = status == MESHSYNC_OK;
    return status;
}

/* A weight without a gradient, such as a bias before batch normalization, still moves by the last
 * bits of a float. Such a difference is tiny, and has few significant bits. */
static bool submit_is_rounding_error(double magnitude, double norm)
{
    const double scaled = magnitude * 0x1p40;
    return (scaled <= 1 && scaled <= norm) || (magnitude < 0x1p-20 && floor(scaled) >= scaled);
}

static void submit_balance(meshsync_task *task, const double *row, const int32_t *fixed,
                           double norm, uint64_t weight)
{
    const double factor = (double)weight / fmax(norm, task->definition.clip);
    for (size_t i = 0; i < task->definition.size; i++) {
        double *balance = &task->loss.balances[task->places != NULL ? task->places[i] : i];
        if (fixed[i] != 0) {
            *balance -= fabs(row[i]) * factor;
        } else if (!submit_is_rounding_error(fabs(row[i]), norm)) {
            *balance += fabs(row[i]) * factor;
        }
    }
}

static void submit_add_row(meshsync_task *task, const double *row, uint64_t weight, int32_t *fixed)
{
    const size_t size = task->definition.size;
    const uint32_t *places = task->places;
    const double norm = msy_fed_clip(row, size, task->definition.clip, fixed);
    const double negligible = norm * 0x1p-40; /* Rounding errors, and tails of distributions. */
    struct msy_fed_loss loss = task->loss;
    for (size_t i = 0; i < size; i++) {
        const uint64_t matters = fabs(row[i]) > negligible;
        loss.values += matters;
        loss.zeroed += matters & (fixed[i] == 0);
        msy_fed_add(&task->sum[places != NULL ? places[i] : i],
                    (uint64_t)(int64_t)fixed[i] * weight);
    }
    if (loss.balances != NULL) {
        submit_balance(task, row, fixed, norm, weight);
    }
    loss.rows += norm > 0;
    if (norm > task->definition.clip) {
        task->clipped += 1;
        loss.removed += 1 - task->definition.clip / norm;
    }
    if (norm > fmax(task->definition.clip, loss.norm)) {
        size_t peak = 0;
        for (size_t i = 1; i < size; i++) {
            peak = fabs(row[i]) > fabs(row[peak]) ? i : peak;
        }
        loss.norm = norm;
        loss.peak = places != NULL ? places[peak] : peak;
    }
    msy_fed_add(&task->sum[size], MSY_FED_ONE * weight);
    task->loss = loss;
    task->weight += weight;
    task->rows += 1;
}

static void submit_warn(meshsync_task *task)
{
    const struct msy_fed_loss *loss = &task->loss;
    const double clip = task->definition.clip;
    const char *field = "";
    const size_t fields = loss->balances == NULL
                              ? 0
                              : msy_fed_layout_positive(submit_order(task), loss->balances, &field);
    if (2 * loss->removed > (double)loss->rows) {
        char position[32];
        const char *name = msy_fed_layout_name(submit_order(task), loss->peak);
        (void)snprintf(position, sizeof position, "position %zu", loss->peak);
        msy_fed_warn(task,
                     "clipping removed %.0f%% of this input: the task's clip is %g, but a row has "
                     "the norm %.4g, with its largest value at %.96s; use a task with a larger "
                     "clip, or leave out counters and other large values",
                     100 * loss->removed / (double)loss->rows, clip, loss->norm,
                     name != NULL ? name : position);
    }
    if (2 * loss->zeroed > loss->values) {
        msy_fed_warn(task,
                     "quantization turned %.0f%% of this input's values into zero: a clip of %g "
                     "truncates them to multiples of %.3g; use a task with a clip near the norm "
                     "of a row, or scale the small values up",
                     100 * (double)loss->zeroed / (double)loss->values, clip, clip / MSY_FED_SCALE);
    } else if (fields > 0) {
        msy_fed_warn(task,
                     "quantization turned most of \"%.96s\"%s into zero: a clip of %g truncates "
                     "values to multiples of %.3g; use a task with a smaller clip, or scale the "
                     "small fields up",
                     field, fields > 1 ? " and of other fields" : "", clip, clip / MSY_FED_SCALE);
    }
}

static bool submit_allocate(meshsync_task *task)
{
    if (task->loss.balances == NULL && submit_order(task)->text != NULL &&
        (task->loss.balances = calloc(task->definition.size, sizeof(double))) == NULL) {
        return false;
    }
    if (task->sum == NULL) {
        task->sum = calloc(msy_fed_words(&task->definition), sizeof *task->sum);
    }
    return task->sum != NULL;
}

static meshsync_status submit_check_rows(const meshsync_task *task, const double *rows,
                                         size_t count, uint64_t weight, meshsync_error *error)
{
    const size_t size = task->definition.size;
    /* The sum of all contributors then fits in 62 bits. */
    const uint64_t weight_max = (UINT64_C(1) << 32) / task->definition.contributors_count;
    if (count % size != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "each row must have %zu values, but %zu values were given", size, count);
    }
    if (weight == 0 || (task->definition.sigma != 0 && weight != 1)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the weight must be %s",
                        task->definition.sigma != 0
                            ? "1 in a task with noise; submit one row per person"
                            : "at least 1");
    }
    if (count / size > (weight_max - task->weight) / weight) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "a site's total weight is limited to %" PRIu64
                        " in this task; scale the weights down at all sites",
                        weight_max);
    }
    for (size_t i = 0; i < count; i++) {
        if (!isfinite(rows[i]) && task->given.text != NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "\"%.96s\" in row %" PRIu64
                            " (counting from 0) is NaN or infinite; submit finite numbers",
                            msy_fed_layout_name(&task->given, i % size), task->rows + i / size);
        }
        if (!isfinite(rows[i])) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "value %zu of row %" PRIu64
                            " (counting from 0) is NaN or infinite; submit finite numbers",
                            i % size, task->rows + i / size);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status meshsync_task_add(meshsync_task *task, const double *rows, size_t count,
                                  uint64_t weight, meshsync_error *error)
{
    meshsync_status status = msy_ml_given(task, "task", error);
    status = status == MESHSYNC_OK && count > 0 ? msy_ml_given(rows, "rows", error) : status;
    status = status == MESHSYNC_OK ? submit_check_rows(task, rows, count, weight, error) : status;
    status = status == MESHSYNC_OK && !task->placed ? submit_place(task, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const size_t size = task->definition.size;
    int32_t *row = submit_allocate(task) ? malloc(size * sizeof *row) : NULL;
    if (row == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t at = 0; at < count; at += size) {
        submit_add_row(task, rows + at, weight, row);
    }
    sodium_memzero(row, size * sizeof *row);
    free(row);
    return MESHSYNC_OK;
}

struct msy_fed_seed msy_fed_seed_context(const struct msy_fed_view *view, uint32_t contributor)
{
    struct msy_fed_seed seed = {0};
    memcpy(seed.task, view->task->hash, sizeof seed.task);
    msy_put_be32(seed.round, view->round);
    memcpy(seed.device, view->task->definition.contributors[contributor], sizeof seed.device);
    return seed;
}

/* Refuses now, and not after the charge, if the commit would be refused. */
static meshsync_status submit_check_role(const meshsync_task *task, meshsync_error *error)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_access access = {.size = sizeof access};
    const meshsync_access_question question = {
        .size = sizeof question, .device = id, .action = MESHSYNC_ACTION_WRITE};
    if (task->contributor == MSY_FED_NOBODY) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "this device is not a contributor of the task");
    }
    if (task->definition.sigma != 0 && task->budget[0] == '\0') {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the task adds noise, so name the budget that pays for this input");
    }
    meshsync_status status = meshsync_node_id(task->node, id);
    status = status == MESHSYNC_OK ? meshsync_access_explain(task->space, &question, &access, error)
                                   : status;
    return status != MESHSYNC_OK || access.allowed != 0
               ? status
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "this device may not write to the space; ask an administrator");
}

static meshsync_status submit_refuse(const struct submit *at, meshsync_status status)
{
    return msy_fail(
        at->view.error, status, "round %u %s", at->round,
        status == MESHSYNC_E_EXISTS ? "already has an input from this device"
        : status == MESHSYNC_E_STATE
            ? "is closed; apply its result, and submit to a later round"
            : "is not open yet; it needs the previous result and every aggregator's key");
}

static meshsync_status submit_read_keys(struct submit *at)
{
    const meshsync_task *task = at->view.task;
    struct msy_fed_record record;
    if (at->round != at->view.round) {
        return submit_refuse(at, at->round < at->view.round ? MESHSYNC_E_STATE : MESHSYNC_E_BUSY);
    }
    meshsync_status status = msy_fed_get(&at->view, MSY_FED_INPUT, task->contributor, &record);
    if (!msy_fed_unusable(status)) {
        return status == MESHSYNC_OK ? submit_refuse(at, MESHSYNC_E_EXISTS) : status;
    }
    status = msy_fed_get(&at->view, MSY_FED_LIST, 0, &record);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return msy_fed_exists(status) ? submit_refuse(at, MESHSYNC_E_STATE) : status;
    }
    for (uint32_t i = 0; i < task->definition.aggregators_count; i++) {
        status = msy_fed_get(&at->view, MSY_FED_KEY, i, &record);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? submit_refuse(at, MESHSYNC_E_BUSY) : status;
        }
        memcpy(at->keys[i], record.body.data, sizeof at->keys[i]);
    }
    return MESHSYNC_OK;
}

/* Deleted records must not get this device into two sums of one round. A lost input may be repeated
 * under the same keys, because each key answers once. */
static meshsync_status submit_check_pin(struct submit *at)
{
    struct msy_fed_pin last;
    size_t len = 0;
    at->pin.format = MSY_FED_FORMAT;
    msy_put_be32(at->pin.round, at->round);
    msy_fed_hash(msy_bytes(at->keys, sizeof at->keys), at->pin.keys);
    const meshsync_status status = meshsync_private_read(
        at->view.task->node, at->file, (uint8_t *)&last, sizeof last, &len, at->view.error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (len != sizeof last || last.format != MSY_FED_FORMAT) {
        return msy_fail(at->view.error, MESHSYNC_E_STORE_VERSION,
                        "this device's state of the task needs a later release");
    }
    const uint32_t round = msy_get_be32(last.round);
    if (round < at->round || memcmp(&last, &at->pin, sizeof last) == 0) {
        return MESHSYNC_OK;
    }
    return submit_refuse(at, round > at->round ? MESHSYNC_E_STATE : MESHSYNC_E_EXISTS);
}

static meshsync_status submit_mask(struct submit *at)
{
    const meshsync_task *task = at->view.task;
    for (uint32_t i = 0; i < task->definition.aggregators_count; i++) {
        meshsync_access access;
        struct msy_fed_seed seed = msy_fed_seed_context(&at->view, task->contributor);
        randombytes_buf(seed.seed, sizeof seed.seed);
        msy_fed_mask(task->sum, msy_fed_words(&task->definition), seed.seed);
        const int failed =
            crypto_box_seal(at->boxes[i], (const uint8_t *)&seed, sizeof seed, at->keys[i]);
        sodium_memzero(&seed, sizeof seed);
        if (failed != 0) {
            return msy_fail(
                at->view.error, MESHSYNC_E_PROTOCOL, "%s published an unsafe key for round %u",
                msy_fed_name(task->space, task->definition.aggregators[i], &access), at->round);
        }
    }
    return MESHSYNC_OK;
}

static void submit_locked(void *user)
{
    struct submit *at = user;
    const meshsync_task *task = at->view.task;
    struct msy_fed_draft draft = {
        .step = MSY_FED_INPUT,
        .index = task->contributor,
        .body = msy_bytes(at->boxes, task->definition.aggregators_count * sizeof at->boxes[0]),
        .vector = task->sum};
    meshsync_status status = msy_fed_view_open(&at->view);
    status = status == MESHSYNC_OK ? submit_read_keys(at) : status;
    /* Names and their order can depend on one person's data, and so would a hash of them. */
    if (status == MESHSYNC_OK && task->definition.sigma == 0) {
        status = msy_fed_check_names(&at->view);
        draft.layout = task->order.text;
    }
    meshsync_snapshot_close(at->view.snapshot);
    status = status == MESHSYNC_OK ? submit_check_pin(at) : status;
    status = status == MESHSYNC_OK ? submit_mask(at) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_private_write(task->node, at->file, msy_bytes(&at->pin, sizeof at->pin),
                                        at->view.error);
    }
    if (status == MESHSYNC_OK) {
        status = task->definition.sigma != 0 ? msy_fed_put_charged(&at->view, &draft)
                                             : msy_fed_put(&at->view, &draft);
    }
    at->status = status;
}

meshsync_status meshsync_task_submit(meshsync_task *task, uint32_t round,
                                     meshsync_task_receipt *receipt, meshsync_error *error)
{
    meshsync_error why = {0};
    struct submit at = {.view = {.task = task, .error = &why}, .round = round};
    if (msy_ml_given(task, "task", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_task_receipt full = {sizeof full, task->rows, task->clipped};
    (void)snprintf(at.file, sizeof at.file, "meshsync.input/%s", task->id);
    meshsync_status status = msy_check_result(receipt, "receipt", &why);
    status = status == MESHSYNC_OK ? msy_fed_check_round(task, round, &why) : status;
    status = status == MESHSYNC_OK ? submit_check_role(task, &why) : status;
    if (status == MESHSYNC_OK && task->sum == NULL) {
        status = msy_fail(&why, MESHSYNC_E_INVALID,
                          "nothing was added; call meshsync_task_add() before each submission, "
                          "with a count of 0 if there are no rows");
    }
    status = status == MESHSYNC_OK
                 ? meshsync_private_locked(task->node, at.file, submit_locked, &at, &why)
                 : status;
    status = status == MESHSYNC_OK ? at.status : status;
    task->warning[0] = '\0';
    if (status == MESHSYNC_OK) {
        submit_warn(task);
    }
    msy_fed_discard_rows(task);
    return status == MESHSYNC_OK && receipt != NULL
               ? msy_check_write_sized(receipt, &full, sizeof full, "receipt", error)
               : msy_fed_report(status, &why, error);
}
