/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An aggregator's side of a round. Its private file, the vault, only moves forward:
 *
 *     key of round r -> answer of round r -> key of a later round -> ... -> finished
 *
 * Each state is durable before anything is published from it. The answer replaces the secret key,
 * so no key unmasks two sums, whatever happens to the replicated records.
 */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "ml/federated/task.h"

/* A call publishes at most a list, a result and the next key, so that it returns promptly. */
enum { AGGREGATE_STEPS_MAX = 3 };

struct aggregate {
    struct msy_fed_view view;
    const struct msy_fed_definition *definition;
    char file[MSY_FED_FILE_NAME_BYTES];
    struct msy_fed_vault *vault; /* Allocated on first use, with room for a vector. */
    uint64_t *vector;
    size_t vault_capacity;
    struct msy_fed_listed list[MESHSYNC_TASK_CONTRIBUTORS_MAX];
    size_t list_count; /* 0 if the published list is invalid. */
    uint8_t list_hash[MSY_FED_HASH_BYTES];
    struct msy_fed_agreement names; /* Of the listed inputs. */
    bool mismatch;
    uint64_t *term; /* An input or its mask, on its way to the order of the sum. */
    bool published, finished;
    meshsync_status status;
};

/* A missing or damaged vault reads as round 0, which has no key. */
static meshsync_status aggregate_load(struct aggregate *at)
{
    size_t len = 0;
    if (at->vault == NULL) {
        at->vault_capacity = sizeof *at->vault + msy_fed_words(at->definition) * sizeof *at->vector;
        uint64_t *memory = malloc(at->vault_capacity);
        if (memory == NULL) {
            return msy_ml_no_memory(at->view.error);
        }
        at->vault = (struct msy_fed_vault *)memory;
        at->vector = &memory[sizeof(struct msy_fed_vault) / 8];
    }
    const meshsync_status status =
        meshsync_private_read(at->view.task->node, at->file, (uint8_t *)at->vault,
                              at->vault_capacity, &len, at->view.error);
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
        memset(at->vault, 0, sizeof *at->vault);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && !msy_fed_vault_valid(at->definition, msy_bytes(at->vault, len))) {
        return msy_fail(at->view.error, MESHSYNC_E_STORE_VERSION,
                        "this aggregator's state of the task needs a later release");
    }
    if (status == MESHSYNC_OK && msy_get_be32(at->vault->round) > at->view.round) {
        return msy_fail(at->view.error, MESHSYNC_E_STATE,
                        "this aggregator has finished round %u, but the node lacks its result; let "
                        "it sync, or create a new task if the result was deleted",
                        at->view.round);
    }
    return status;
}

static meshsync_status aggregate_save(const struct aggregate *at)
{
    return meshsync_private_write(
        at->view.task->node, at->file,
        msy_bytes(at->vault, msy_fed_vault_bytes(at->definition, at->vault)), at->view.error);
}

static meshsync_status aggregate_publish(struct aggregate *at, enum msy_fed_step step,
                                         struct msy_fed_verdict verdict, meshsync_bytes body)
{
    const struct msy_fed_draft draft = {
        .step = step,
        .index = at->view.task->aggregator,
        .verdict = verdict,
        .body = body,
        .vector = at->vector,
        .layout = step == MSY_FED_RESULT && verdict.reason == MSY_FED_VALID ? at->names.layout.text
                                                                            : NULL};
    at->published = true;
    return msy_fed_put(&at->view, &draft);
}

/* Leaves the earlier rounds behind, and publishes a key unless the task is finished. */
static meshsync_status aggregate_begin(struct aggregate *at)
{
    meshsync_status status = aggregate_load(at);
    if (status == MESHSYNC_OK && msy_get_be32(at->vault->round) < at->view.round) {
        *at->vault = (struct msy_fed_vault){.format = MSY_FED_FORMAT};
        msy_put_be32(at->vault->round, at->view.round);
        if (!at->finished) {
            (void)crypto_box_keypair(at->vault->public_key, at->vault->secret_key);
        }
        status = aggregate_save(at);
    }
    status =
        status == MESHSYNC_OK && at->view.task->aggregator == 0 ? msy_fed_sweep(&at->view) : status;
    return status != MESHSYNC_OK || at->finished
               ? status
               : aggregate_publish(at, MSY_FED_KEY, msy_fed_blame(MSY_FED_VALID, 0),
                                   msy_bytes(at->vault->public_key, sizeof at->vault->public_key));
}

/* Compares the layouts of the listed inputs. If values must move, the hash of the list also covers
 * the layouts, so that a share counts only if its aggregator moved the masks in the same way. */
static meshsync_status aggregate_agree(struct aggregate *at)
{
    meshsync_status status = MESHSYNC_OK;
    msy_fed_layout_fini(&at->names.layout);
    at->names = (struct msy_fed_agreement){0};
    memcpy(at->names.hashes[0], at->list_hash, sizeof at->list_hash);
    for (size_t i = 0; i < at->list_count && status == MESHSYNC_OK; i++) {
        status = msy_fed_agree(&at->view, msy_get_be16(at->list[i].contributor), &at->names);
    }
    at->mismatch = status == MESHSYNC_E_INVALID;
    if (status == MESHSYNC_OK && at->names.reordered) {
        memcpy(at->list_hash, at->names.hashes[0], sizeof at->list_hash);
        at->term =
            at->term != NULL ? at->term : calloc(msy_fed_words(at->definition), sizeof *at->term);
        status = at->term != NULL ? MESHSYNC_OK : msy_ml_no_memory(at->view.error);
    }
    return at->mismatch ? MESHSYNC_OK : status;
}

/* The leader lists the inputs once all have come, or enough have and the wait is over. */
static meshsync_status aggregate_close(struct aggregate *at)
{
    struct msy_fed_record input;
    struct timespec now = {0};
    uint64_t first_ms = UINT64_MAX;
    size_t count = 0;
    for (uint32_t i = 0; i < at->definition->contributors_count; i++) {
        meshsync_snapshot_release(at->view.snapshot);
        const meshsync_status status = msy_fed_get(&at->view, MSY_FED_INPUT, i, &input);
        if (status == MESHSYNC_OK) {
            first_ms = input.written_ms < first_ms ? input.written_ms : first_ms;
            msy_put_be16(at->list[count].contributor, (uint16_t)i);
            memcpy(at->list[count++].hash, input.hash, sizeof input.hash);
        } else if (!msy_fed_unusable(status)) {
            return status;
        }
    }
    /* No further input could match all of these, so the round would wait forever. */
    at->list_count = count;
    const meshsync_status compared = aggregate_agree(at);
    if (compared != MESHSYNC_OK) {
        return compared;
    }
    if (at->mismatch) {
        return aggregate_publish(at, MSY_FED_RESULT,
                                 msy_fed_blame(MSY_FED_BAD_NAMES, at->names.blamed),
                                 (meshsync_bytes){0});
    }
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    const bool waited = (now_ms > first_ms ? now_ms - first_ms : 0) >= at->definition->wait_ms;
    if (count < (waited ? at->definition->minimum : at->definition->contributors_count)) {
        return MESHSYNC_OK;
    }
    return aggregate_publish(at, MSY_FED_LIST, msy_fed_blame(MSY_FED_VALID, 0),
                             msy_bytes(at->list, count * sizeof at->list[0]));
}

/* Voids the round if `status` is another device's fault, and returns any failure of this node. */
static meshsync_status aggregate_blame(struct aggregate *at, meshsync_status status,
                                       enum msy_fed_void reason, uint32_t index)
{
    if (msy_fed_unusable(status)) {
        at->vault->verdict = msy_fed_blame(reason, index);
        return MESHSYNC_OK;
    }
    return status;
}

static bool aggregate_is_valid(const struct aggregate *at, meshsync_status status)
{
    return status == MESHSYNC_OK && at->vault->verdict.reason == MSY_FED_VALID;
}

static meshsync_status aggregate_get_input(struct aggregate *at,
                                           const struct msy_fed_listed *listed,
                                           struct msy_fed_record *input)
{
    meshsync_snapshot_release(at->view.snapshot);
    const meshsync_status status =
        msy_fed_get(&at->view, MSY_FED_INPUT, msy_get_be16(listed->contributor), input);
    return status == MESHSYNC_OK && memcmp(input->hash, listed->hash, sizeof input->hash) != 0
               ? MESHSYNC_E_NOT_FOUND
               : status;
}

/* Adds a contributor's input, or else the mask of `seed`, in the order of the sum. */
static meshsync_status aggregate_add(struct aggregate *at, uint32_t index,
                                     const struct msy_fed_record *input, const uint8_t *seed)
{
    const size_t words = msy_fed_words(at->definition);
    uint32_t *places = NULL;
    meshsync_status status =
        at->names.reordered ? msy_fed_places(&at->view, index, &at->names, &places) : MESHSYNC_OK;
    uint64_t *target = places != NULL ? at->term : at->vector;
    if (status == MESHSYNC_OK && input != NULL) {
        status = msy_fed_combine(&at->view, MSY_FED_INPUT, index, input, target);
    } else if (status == MESHSYNC_OK) {
        msy_fed_mask(target, words, seed);
    }
    if (places != NULL) {
        for (size_t i = 0; i < words; i++) {
            msy_fed_add(&at->vector[places[i]], le64toh(target[i]));
        }
        sodium_memzero(target, words * sizeof *target);
    }
    free(places);
    return status;
}

static meshsync_status aggregate_add_mask(struct aggregate *at, const struct msy_fed_listed *listed)
{
    const uint32_t index = msy_get_be16(listed->contributor);
    const struct msy_fed_seed expected = msy_fed_seed_context(&at->view, index);
    struct msy_fed_seed seed;
    struct msy_fed_record input;
    meshsync_status status = aggregate_get_input(at, listed, &input);
    if (status != MESHSYNC_OK) {
        return aggregate_blame(at, status, MSY_FED_BAD_INPUT, index);
    }
    const uint8_t *box = input.body.data + (size_t)at->view.task->aggregator * MSY_FED_BOX_BYTES;
    if (crypto_box_seal_open((uint8_t *)&seed, box, MSY_FED_BOX_BYTES, at->vault->public_key,
                             at->vault->secret_key) == 0 &&
        memcmp(&seed, &expected, offsetof(struct msy_fed_seed, seed)) == 0) {
        status = aggregate_add(at, index, NULL, seed.seed);
    } else {
        at->vault->verdict = msy_fed_blame(MSY_FED_BAD_SEED, index);
    }
    sodium_memzero(&seed, sizeof seed);
    return status;
}

/* Gets this aggregator's only answer of the round into at->vault and at->vector. */
static meshsync_status aggregate_answer(struct aggregate *at)
{
    meshsync_status status = aggregate_load(at);
    status = status == MESHSYNC_OK ? aggregate_agree(at) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_fed_vault *vault = at->vault;
    if (msy_get_be32(vault->round) != at->view.round) {
        *vault = (struct msy_fed_vault){
            .format = MSY_FED_FORMAT,
            .verdict = msy_fed_blame(MSY_FED_NO_KEY, at->view.task->aggregator)};
        msy_put_be32(vault->round, at->view.round);
    } else if (vault->answered != 0) {
        return MESHSYNC_OK;
    } else if (at->list_count == 0) {
        vault->verdict = msy_fed_blame(MSY_FED_BAD_LIST, 0);
    } else if (at->mismatch) {
        vault->verdict = msy_fed_blame(MSY_FED_BAD_NAMES, at->names.blamed);
    }
    memset(at->vector, 0, msy_fed_words(at->definition) * sizeof *at->vector);
    for (size_t i = 0; i < at->list_count && aggregate_is_valid(at, status); i++) {
        status = aggregate_add_mask(at, &at->list[i]);
    }
    if (aggregate_is_valid(at, status) && at->definition->sigma != 0) {
        uint8_t seed[MSY_FED_SEED_BYTES];
        randombytes_buf(seed, sizeof seed);
        msy_fed_noise(at->vector, msy_fed_words(at->definition), at->definition->sigma, seed);
        sodium_memzero(seed, sizeof seed);
    }
    vault->answered = 1;
    memcpy(vault->list, at->list_hash, sizeof vault->list);
    sodium_memzero(vault->secret_key, sizeof vault->secret_key);
    return status == MESHSYNC_OK ? aggregate_save(at) : status;
}

static meshsync_status aggregate_subtract_share(struct aggregate *at, uint32_t index)
{
    struct msy_fed_record share;
    meshsync_status status = msy_fed_get(&at->view, MSY_FED_SHARE, index, &share);
    if (status == MESHSYNC_OK && share.verdict.reason != MSY_FED_VALID) {
        at->vault->verdict = share.verdict;
    } else if (status == MESHSYNC_OK &&
               memcmp(share.body.data, at->list_hash, sizeof at->list_hash) != 0) {
        at->vault->verdict = msy_fed_blame(MSY_FED_BAD_LIST, 0);
    } else if (status == MESHSYNC_OK) {
        status = msy_fed_combine(&at->view, MSY_FED_SHARE, index, &share, at->vector);
    }
    return aggregate_blame(at, status, MSY_FED_BAD_SHARE, index);
}

/* The leader turns its answer into the result, in memory only, once all shares have come. */
static meshsync_status aggregate_finish(struct aggregate *at)
{
    struct msy_fed_record record;
    uint8_t included[MESHSYNC_TASK_CONTRIBUTORS_MAX][2];
    for (uint32_t i = 1; i < at->definition->aggregators_count; i++) {
        const meshsync_status found = msy_fed_get(&at->view, MSY_FED_SHARE, i, &record);
        if (!msy_fed_exists(found)) {
            return found == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : found;
        }
    }
    meshsync_status status = aggregate_answer(at);
    if (aggregate_is_valid(at, status) &&
        (at->mismatch || memcmp(at->vault->list, at->list_hash, sizeof at->list_hash) != 0)) {
        at->vault->verdict = msy_fed_blame(MSY_FED_BAD_LIST, 0);
    }
    for (size_t i = 0; i < msy_fed_words(at->definition) && aggregate_is_valid(at, status); i++) {
        at->vector[i] = htole64(0 - le64toh(at->vector[i]));
    }
    for (uint32_t i = 1; i < at->definition->aggregators_count && aggregate_is_valid(at, status);
         i++) {
        status = aggregate_subtract_share(at, i);
    }
    for (size_t i = 0; i < at->list_count && aggregate_is_valid(at, status); i++) {
        const uint32_t index = msy_get_be16(at->list[i].contributor);
        memcpy(included[i], at->list[i].contributor, sizeof included[i]);
        status = aggregate_get_input(at, &at->list[i], &record);
        status = status == MESHSYNC_OK ? aggregate_add(at, index, &record, NULL) : status;
        status = aggregate_blame(at, status, MSY_FED_BAD_INPUT, index);
    }
    return status != MESHSYNC_OK
               ? status
               : aggregate_publish(at, MSY_FED_RESULT, at->vault->verdict,
                                   msy_bytes(included, at->list_count * sizeof included[0]));
}

static meshsync_status aggregate_step(struct aggregate *at)
{
    const uint32_t self = at->view.task->aggregator;
    struct msy_fed_record record = {0};
    at->finished = at->view.round > at->definition->rounds;
    if (at->finished) {
        return aggregate_begin(at);
    }
    meshsync_status status = msy_fed_get(&at->view, MSY_FED_LIST, 0, &record);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_fed_get(&at->view, MSY_FED_KEY, self, &record);
        if (msy_fed_unusable(status)) {
            return aggregate_begin(at);
        }
        return status == MESHSYNC_OK && self == 0 ? aggregate_close(at) : status;
    }
    if (!msy_fed_exists(status)) {
        return status;
    }
    at->list_count = 0;
    memcpy(at->list_hash, record.hash, sizeof record.hash);
    if (status == MESHSYNC_OK) {
        at->list_count = record.body.len / sizeof at->list[0];
        memcpy(at->list, record.body.data, record.body.len);
    }
    if (self == 0) {
        return aggregate_finish(at);
    }
    status = msy_fed_get(&at->view, MSY_FED_SHARE, self, &record);
    if (!msy_fed_unusable(status)) {
        return status;
    }
    status = aggregate_answer(at);
    return status != MESHSYNC_OK
               ? status
               : aggregate_publish(at, MSY_FED_SHARE, at->vault->verdict,
                                   msy_bytes(at->vault->list, sizeof at->vault->list));
}

static void aggregate_locked(void *user)
{
    struct aggregate *at = user;
    at->published = true;
    for (int i = 0; i < AGGREGATE_STEPS_MAX && at->published && at->status == MESHSYNC_OK; i++) {
        at->published = false;
        at->status = msy_fed_view_open(&at->view);
        at->status = at->status == MESHSYNC_OK ? aggregate_step(at) : at->status;
        meshsync_snapshot_close(at->view.snapshot);
    }
}

meshsync_status meshsync_task_aggregate(meshsync_task *task, int32_t *finished,
                                        meshsync_error *error)
{
    meshsync_error why = {0};
    if (msy_ml_given(task, "task", error) != MESHSYNC_OK ||
        msy_ml_given(finished, "finished", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    *finished = 0;
    if (task->aggregator == MSY_FED_NOBODY) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "this device is not an aggregator of the task");
    }
    struct aggregate *at = calloc(1, sizeof *at);
    if (at == NULL) {
        return msy_ml_no_memory(error);
    }
    at->view = (struct msy_fed_view){.task = task, .error = &why};
    at->definition = &task->definition;
    (void)snprintf(at->file, sizeof at->file, "meshsync.vault/%s", task->id);
    meshsync_status status =
        meshsync_private_locked(task->node, at->file, aggregate_locked, at, &why);
    status = status == MESHSYNC_OK ? at->status : status;
    *finished = status == MESHSYNC_OK && at->finished;
    if (at->vault != NULL) {
        sodium_memzero(at->vault, at->vault_capacity);
    }
    msy_fed_layout_fini(&at->names.layout);
    free(at->term);
    free(at->vault);
    free(at);
    return msy_fed_report(status, &why, error);
}
