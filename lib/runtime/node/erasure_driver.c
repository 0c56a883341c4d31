/* SPDX-License-Identifier: Apache-2.0 */
/* Erases values permanently. This file first commits CLEAR ops that delete the keys. The writer
 * thread then removes the old values from the log. */
#include "node/erasure_driver.h"

#include "base/interrupt.h"
#include "node/compact_driver.h"
#include "node/derived_copies.h"
#include "node/files_hooks.h"
#include "node/maintenance_throttle.h"
#include "node/report_record.h"
#include "node/table_hooks.h"

/* Maximum number of keys erased by one change. The limit is low because each key needs a large
 * CLEAR op, which lists every device that has written. */
enum { ERASURE_CHANGE_KEYS = 32 };
/* Closing a node runs at most this many steps, of about 10 ms each, per space. */
enum { ERASURE_CLOSING_STEPS = 500 };

meshsync_status msy_erasure_type(meshsync_space *space, const char *collection, int32_t *type,
                                 meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema = {.type = 0};
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_compact_allowed(space, txn, NULL, error);
    if (status == MESHSYNC_OK) {
        status = msy_schema_find(txn, msy_space_in(txn, space->number), msy_key_name(collection),
                                 &schema);
        if (status != MESHSYNC_OK) {
            (void)msy_node_collection_failed(status, collection, error);
        }
    }
    msy_node_end_read(txn);
    *type = schema.type;
    return status != MESHSYNC_OK || *type == MESHSYNC_REGISTER || *type == MESHSYNC_MAP
               ? status
               : msy_fail(
                     error, MESHSYNC_E_TYPE,
                     "only registers and maps can be erased: delete the keys of \"%s\" instead",
                     collection);
}

/* Adds the next keys to a commit request, up to ERASURE_CHANGE_KEYS of them. */
static meshsync_status erasure_fill(meshsync_space *space, struct msy_work *work,
                                    const meshsync_erasure *erasure, struct msy_cursor *keys,
                                    meshsync_error *error)
{
    const meshsync_lineage lineage = {.size = sizeof lineage, .why = erasure->why};
    struct msy_intent intent = {.type = MSY_INTENT_CLEAR,
                                .collection = msy_key_name(erasure->collection)};
    uint16_t len = 0;
    meshsync_status status = msy_lineage_write(&lineage, &work->bytes, error);
    for (uint32_t i = 0;
         i < ERASURE_CHANGE_KEYS && status == MESHSYNC_OK && msy_cursor_left(keys) > 0 &&
         msy_cursor_be16(keys, &len) && msy_cursor_bytes(keys, len, &intent.path);
         i++) {
        status = msy_request_add(&work->request, &intent);
    }
    status =
        status == MESHSYNC_OK ? msy_report_records_erase(space, &work->request, error) : status;
    work->request.meta = msy_buf_bytes(&work->bytes);
    return status == MESHSYNC_OK ? msy_erased_add(&work->request) : status;
}

static meshsync_status erasure_commit(meshsync_space *space, const meshsync_erasure *erasure,
                                      struct msy_cursor *keys, meshsync_token *version,
                                      meshsync_error *error)
{
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(space->node);
    meshsync_status status =
        work == NULL ? MESHSYNC_E_NO_MEMORY : erasure_fill(space, work, erasure, keys, error);
    if (status != MESHSYNC_OK) {
        if (work != NULL) {
            work->release(work);
        }
        return status;
    }
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = space->number;
    work->event.request = &work->request;
    status = msy_writer_call(&space->node->writer, work, &answer);
    if (status != MESHSYNC_OK) {
        *error = answer.error;
        return status;
    }
    return msy_token_make(&answer.tip, 1, version);
}

meshsync_status msy_erasure_steps(meshsync_space *space, struct msy_answer *answer,
                                  meshsync_error *error)
{
    struct msy_throttle steps;
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_ERASURE, .space = space->number, .limiter = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    msy_throttle_init(&steps, space->node);
    answer->space = space->number;
    while (status == MESHSYNC_OK && answer->space != 0) {
        msy_throttle_begin(&steps);
        status = msy_compact_step(space->node, &event, answer, error);
        msy_throttle_end(&steps, 0);
    }
    return status;
}

/* Reports which administrator is delaying the erasure: the one who is furthest behind in
 * acknowledging checkpoints. */
static meshsync_status erasure_report_blocker(meshsync_space *space, meshsync_erase_report *report,
                                              meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    struct msy_stable final = {.until = 0};
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_checkpoints in = {txn, &space->node->alloc, msy_space_in(txn, space->number)};
    status = msy_compact_allowed(space, txn, &perms, error);
    if (status == MESHSYNC_OK && perms != NULL) {
        status = msy_checkpoint_stable(&in, perms, NULL, &final);
    }
    if (status == MESHSYNC_OK) {
        status = msy_device_name(txn, msy_space_in(txn, space->number), final.device, report->name);
    }
    report->held_by = MESHSYNC_HELD_BY_ADMINISTRATOR;
    memcpy(report->device, final.device, sizeof report->device);
    msy_perms_free(perms);
    msy_node_end_read(txn);
    return status;
}

static meshsync_status erasure_begin(meshsync_space *space, const meshsync_erasure *erasure,
                                     meshsync_bytes keys, struct msy_answer *answer,
                                     meshsync_token *version, meshsync_error *error)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, keys);
    /* Finish earlier erasures first. Ignore a failure, because a failed earlier erasure must not
     * prevent the new keys from being deleted. */
    meshsync_status status = msy_erasure_steps(space, answer, error);
    /* This also indexes the references to files while they can still be read. */
    status = status == MESHSYNC_E_CANCELLED ? status : msy_files_hooks.erase(space, error);
    status = status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        status = msy_interrupt_poll(error);
        if (status == MESHSYNC_OK) {
            status = erasure_commit(space, erasure, &cursor, version, error);
        }
    }
    return status;
}

meshsync_status msy_erasure_begin(meshsync_space *space, const meshsync_erasure *erasure,
                                  meshsync_bytes keys, meshsync_token *version,
                                  meshsync_error *error)
{
    return erasure_begin(space, erasure, keys, &(struct msy_answer){.space = 0}, version, error);
}

/* Gets the LSN of the space's last erasure, or 0. */
static meshsync_status erasure_find_newest(meshsync_space *space, uint64_t *lsn,
                                           meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erased_newest(txn, &space->node->alloc, msy_space_in(txn, space->number), lsn);
    msy_node_end_read(txn);
    return status;
}

meshsync_status msy_erasure_run(meshsync_space *space, const meshsync_erasure *erasure,
                                meshsync_bytes keys, meshsync_erase_report *report,
                                meshsync_error *error)
{
    struct msy_answer answer = {.space = 0};
    uint32_t waited_ms = 0;
    meshsync_status status = erasure_begin(space, erasure, keys, &answer, &report->version, error);
    const uint32_t before = answer.received.accepted;
    uint64_t newest = 0;
    status = status == MESHSYNC_OK ? erasure_find_newest(space, &newest, error) : status;
    for (bool again = true; again && status == MESHSYNC_OK;) {
        status = msy_erasure_steps(space, &answer, error);
        again = status == MESHSYNC_OK && answer.received.pending != 0 &&
                msy_compact_wait(space->node, &waited_ms);
    }
    status = status == MESHSYNC_OK ? msy_files_hooks.erase(space, error) : status;
    atomic_store(&space->has_new_erasure, false);
    atomic_store(&space->awaited_lsn, newest);
    report->values = answer.received.accepted - before;
    return status == MESHSYNC_OK && answer.received.pending != 0
               ? erasure_report_blocker(space, report, error)
               : status;
}

meshsync_status msy_erasure_check_files(meshsync_space *space, meshsync_erase_report *report,
                                        meshsync_error *error)
{
    uint64_t newest = 0;
    meshsync_status status = erasure_find_newest(space, &newest, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_derived_check(space, error);
    const bool is_read = status == MESHSYNC_E_BUSY;
    if ((status != MESHSYNC_OK && !is_read) || newest == 0 || space->local ||
        report->held_by != MESHSYNC_HELD_BY_NOTHING) {
        return is_read ? MESHSYNC_OK : status;
    }
    status = msy_derived_find_damaged(space->node, report->name, error);
    report->held_by = report->name[0] != '\0' ? MESHSYNC_HELD_BY_DAMAGED_FILE
                      : is_read               ? MESHSYNC_HELD_BY_READER
                                              : MESHSYNC_HELD_BY_NOTHING;
    return status;
}

static void erasure_settle_space(meshsync_space *space)
{
    struct msy_throttle steps;
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_ERASURE, .space = space->number, .limiter = &steps.brake};
    struct msy_answer answer = {.space = space->number};
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    msy_table_hooks.follow(space);
    msy_throttle_init(&steps, space->node);
    for (int i = 0; i < ERASURE_CLOSING_STEPS && status == MESHSYNC_OK && answer.space != 0; i++) {
        msy_throttle_begin(&steps);
        status = msy_compact_step(space->node, &event, &answer, &error);
        msy_throttle_end(&steps, 0);
    }
    status = status == MESHSYNC_OK ? msy_files_hooks.erase(space, &error) : status;
    if (status != MESHSYNC_OK || answer.space != 0) {
        msy_log_write(&space->node->log, MSY_LOG_WARN, "erasure",
                      "an erasure in space %u is unfinished, and continues when the node runs",
                      (unsigned)space->number);
    }
}

/* The store decides too, because readers see an erasure before the writer sets the flag. */
static bool erasure_is_unsettled(meshsync_space *space)
{
    uint64_t newest = 0;
    if (atomic_load(&space->erased)) {
        return false;
    }
    if (atomic_load(&space->has_new_erasure)) {
        return true;
    }
    const meshsync_status status = erasure_find_newest(space, &newest, NULL);
    return status == MESHSYNC_OK && newest > space->node->spaces.lsn_opened &&
           newest > atomic_load(&space->awaited_lsn);
}

void msy_erasure_settle(meshsync_node *node)
{
    if (node->read_only || node->simulation != NULL ||
        msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return;
    }
    for (uint32_t i = 0;; i++) {
        (void)pthread_mutex_lock(&node->spaces.lock);
        meshsync_space *space = i < node->spaces.count ? node->spaces.items[i] : NULL;
        (void)pthread_mutex_unlock(&node->spaces.lock);
        if (space == NULL) {
            break;
        }
        if (erasure_is_unsettled(space)) {
            erasure_settle_space(space);
        }
    }
    msy_progress_leave(&node->progress);
}
