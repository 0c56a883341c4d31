/* SPDX-License-Identifier: Apache-2.0 */
/* Creates sessions, loads and stores their ledgers, and makes their requests. */
#include "storage/state.h"

#include <stdio.h>

#include "archive/bundle_crypt.h"
#include "base/callback_wrappers.h"
#include "base/interrupt.h"
#include "node/private_files.h"
#include "secure/keyring.h"
#include "storage/backend.h"
#include "storage/key_rules.h"
#include "storage/spare.h"
#include "storage/storage_time.h"

meshsync_status msy_storage_find(meshsync_space *space, struct msy_storage_place *place,
                                 meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    memset(place, 0, sizeof *place);
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (node->simulation == NULL && msy_storage_mentioned(&node->alloc, txn, space->number)) {
        status = msy_spaces_borrow_perms(node, txn, msy_space_in(txn, space->number), &perms);
        status =
            status == MESHSYNC_OK ? msy_storage_url_of(txn, space->number, perms, place) : status;
        msy_spaces_return_perms(node);
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "cannot read the space: %s", meshsync_strerror(status));
}

static meshsync_status state_judge(struct msy_storage *storage)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_relay_view *view = &state->view;
    const meshsync_node *node = storage->space->node;
    storage->erasures = view->erasures;
    /* Only a push opens such a session with a key, and only with a write key. */
    storage->may_write = view->member && (!node->is_read_key || state->is_workcopy);
    storage->may_delete =
        storage->may_write && msy_relay_view_may(view, node->id, MSY_RELAY_REDACTS);
    const meshsync_status status = msy_access_row(view->log.txn, view->log.space, &state->row);
    return status == MESHSYNC_OK ? msy_keys_judge(storage) : status;
}

meshsync_status msy_storage_look(struct msy_storage *storage, meshsync_error *error)
{
    const meshsync_status status = msy_relay_view_open(&storage->state->view, error);
    return status == MESHSYNC_OK ? state_judge(storage) : status;
}

static meshsync_status state_load(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_ledger_log *log = &state->view.log;
    const uint32_t first = storage->space->number;
    meshsync_bytes row = {NULL, 0};
    bool has = true;
    msy_storage_ledger_fini(&state->ledger);
    msy_storage_ledger_init(&state->ledger, storage->alloc);
    meshsync_status status = msy_relay_view_open(&state->view, error);
    status = status == MESHSYNC_OK
                 ? msy_relay_row_get(log->txn, first, MSY_STORAGE_ROW_TICKET, &row)
                 : status;
    if (row.len >= sizeof state->ticket_seed) {
        memcpy(state->ticket_seed, row.data, sizeof state->ticket_seed);
    }
    status = status == MESHSYNC_OK
                 ? msy_relay_row_get(log->txn, first, MSY_STORAGE_ROW_LEDGER, &row)
                 : status;
    status = status == MESHSYNC_OK ? msy_storage_ledger_read(row, &state->ledger) : status;
    status =
        status == MESHSYNC_OK ? msy_ledger_log_has(*log, &state->ledger.held.news, &has) : status;
    if (status == MESHSYNC_E_PROTOCOL || (status == MESHSYNC_OK && !has)) {
        /* The ledger is unreadable, or names changes that a repair of the store has dropped. Those
         * may include revocations, so only a new read of the storage can be trusted. */
        msy_storage_ledger_fini(&state->ledger);
        msy_storage_ledger_init(&state->ledger, storage->alloc);
        status = MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? state_judge(storage) : status;
    msy_relay_view_close(&state->view);
    return status;
}

meshsync_status msy_storage_new(meshsync_space *space, const char *url,
                                struct msy_storage **storage, meshsync_error *error)
{
    struct msy_alloc *alloc = &space->node->alloc;
    struct msy_storage_place place;
    *storage = NULL;
    meshsync_status status = msy_storage_find(space, &place, error);
    if (status != MESHSYNC_OK || (url == NULL && place.url[0] == '\0')) {
        return status != MESHSYNC_OK
                   ? status
                   : msy_fail(error, MESHSYNC_E_NOT_FOUND,
                              "\"%s\" has no storage: an administrator can add one", space->name);
    }
    struct msy_storage *made = msy_new(alloc, sizeof *made + sizeof *made->state);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    struct msy_storage_state *state = (void *)(made + 1);
    *made = (struct msy_storage){
        .space = space, .alloc = alloc, .state = state, .options.size = sizeof made->options};
    (void)snprintf(made->url, sizeof made->url, "%s", url != NULL ? url : place.local_url);
    state->place = place;
    state->assertions = msy_assert_failures();
    msy_relay_view_init(&state->view, space);
    msy_storage_ledger_init(&state->ledger, alloc);
    msy_buf_init(&state->audience.parties, alloc, UINT32_MAX);
    msy_buf_init(&state->exported, alloc, UINT32_MAX);
    status = state_load(made, error);
    if (status != MESHSYNC_OK) {
        msy_storage_close(made);
        return msy_fail(error, status, "cannot read the space: %s", meshsync_strerror(status));
    }
    *storage = made;
    return status;
}

void msy_storage_close(struct msy_storage *storage)
{
    if (storage == NULL) {
        return;
    }
    struct msy_storage_state *state = storage->state;
    msy_envelope_free(state->envelope);
    msy_identity_free(state->loaded_identity);
    msy_keyring_free(state->loaded_ring);
    msy_list_wipe(&state->exported);
    msy_buf_fini(&state->audience.parties);
    msy_storage_ledger_fini(&state->ledger);
    msy_relay_view_fini(&state->view);
    msy_wipe(state, sizeof *state);
    msy_free(storage->alloc, storage, sizeof *storage + sizeof *state);
}

meshsync_status msy_storage_identify(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const meshsync_node *node = storage->space->node;
    meshsync_status status = MESHSYNC_OK;
    if (node->identity == NULL && state->loaded_identity == NULL) {
        msy_keyring_free(state->loaded_ring);
        state->loaded_ring = NULL;
        status = msy_bundle_load_identity(node, "the storage", &state->loaded_ring,
                                          &state->loaded_identity, error);
    }
    state->identity = node->identity != NULL ? node->identity : state->loaded_identity;
    return status != MESHSYNC_OK || state->envelope != NULL
               ? status
               : msy_envelope_new(storage->alloc, state->identity,
                                  state->loaded_ring != NULL ? state->loaded_ring : node->keyring,
                                  &state->envelope);
}

void msy_storage_get_outcome(const struct msy_storage *storage, struct msy_storage_outcome *outcome)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row;
    memset(outcome, 0, sizeof *outcome);
    if (msy_node_begin_read(storage->space->node, &txn, NULL) == MESHSYNC_OK) {
        if (msy_relay_row_get(txn, storage->space->number, MSY_STORAGE_ROW_OUTCOME, &row) ==
                MESHSYNC_OK &&
            row.len == sizeof *outcome) {
            memcpy(outcome, row.data, row.len - 1);
        }
        msy_node_end_read(txn);
    }
}

/* ---- Steps ---- */

meshsync_status msy_storage_put_row(meshsync_space *space, enum msy_relay_row row,
                                    meshsync_bytes value, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_buf event;
    meshsync_bytes old;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_relay_row_get(txn, space->number, row, &old);
    const bool is_same = msy_bytes_equal(old, value);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK || is_same) {
        return status;
    }
    msy_buf_init(&event, &space->node->alloc, UINT32_MAX);
    status = msy_buf_append_u8(&event, (uint8_t)row);
    status = status == MESHSYNC_OK ? msy_buf_append(&event, value.data, value.len) : status;
    if (status == MESHSYNC_OK) {
        status = msy_relay_submit(space, MSY_REPLICA_RELAY, msy_buf_bytes(&event), error);
    }
    msy_list_wipe(&event);
    return status;
}

struct state_turn {
    struct msy_storage *storage;
    msy_storage_step_fn step;
    const void *argument;
    meshsync_status status;
    meshsync_error error;
};

static void state_take_turn(void *user)
{
    struct state_turn *turn = user;
    struct msy_storage *storage = turn->storage;
    struct msy_buf row;
    msy_error_clear(&turn->error);
    turn->status = storage->state->is_unsaved ? msy_storage_look(storage, &turn->error)
                                              : state_load(storage, &turn->error);
    msy_relay_view_close(&storage->state->view);
    if (turn->status != MESHSYNC_OK) {
        return;
    }
    turn->status = turn->step(storage, turn->argument, &turn->error);
    msy_relay_view_close(&storage->state->view);
    msy_buf_init(&row, storage->alloc, UINT32_MAX);
    meshsync_status saved = msy_storage_ledger_write(&storage->state->ledger, &row);
    if (saved == MESHSYNC_OK) {
        saved = msy_storage_put_row(storage->space, MSY_STORAGE_ROW_LEDGER, msy_buf_bytes(&row),
                                    turn->status == MESHSYNC_OK ? &turn->error : NULL);
    }
    msy_list_wipe(&row);
    storage->state->is_unsaved = msy_storage_is_full(saved);
    turn->status = turn->status == MESHSYNC_OK ? msy_storage_unless_full(saved) : turn->status;
}

/* Lets the caller's progress callback cancel the call. */
static meshsync_status state_tick(const struct msy_storage *storage, meshsync_error *error)
{
    const meshsync_content_options *options = &storage->options;
    const meshsync_content_progress progress = {.size = sizeof progress,
                                                .done_bytes = storage->state->in_bytes +
                                                              storage->state->out_bytes,
                                                .left_ms = UINT64_MAX,
                                                .reason = ""};
    return options->progress != NULL &&
                   msy_call_content_progress(options->progress, options->user, &progress) != 0
               ? msy_fail(error, MESHSYNC_E_CANCELLED, "the call was cancelled")
               : msy_storage_poll(storage, error);
}

meshsync_status msy_storage_step(struct msy_storage *storage, msy_storage_step_fn step,
                                 const void *argument, meshsync_error *error)
{
    enum { SLICE_MS = 100 };
    struct state_turn turn = {.storage = storage, .step = step, .argument = argument};
    char name[32];
    (void)snprintf(name, sizeof name, "meshsync.storage.%u", (unsigned)storage->space->number);
    meshsync_status status = msy_node_may_write(storage->space->node, &turn.error);
    for (bool waits = status == MESHSYNC_OK; waits; waits = status == MESHSYNC_E_BUSY) {
        status = state_tick(storage, &turn.error);
        if (status == MESHSYNC_OK) {
            status = msy_private_locked_within(storage->space->node, name, SLICE_MS,
                                               state_take_turn, &turn, &turn.error);
        }
    }
    status = status == MESHSYNC_OK ? turn.status : status;
    if (status == MESHSYNC_OK) {
        return status;
    }
    /* To callers, E_NOT_FOUND means that the space has no storage. */
    return msy_fail(error, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_UNREACHABLE : status, "%s%s",
                    turn.error.status == status ? "" : "cannot sync with the storage: ",
                    turn.error.status == status ? turn.error.message : meshsync_strerror(status));
}

/* ---- Requests ---- */

meshsync_status msy_storage_poll(const struct msy_storage *storage, meshsync_error *error)
{
    if (msy_assert_failures() != storage->state->assertions) {
        return msy_fail(error, MESHSYNC_E_INTERNAL,
                        "an internal check of meshsync has failed; report this bug, and restart "
                        "the node");
    }
    if (msy_progress_closing(&storage->space->node->progress) ||
        atomic_load(&storage->space->erased)) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node or the space is closing");
    }
    if (storage->state->deadline_ms != 0 && msy_clock_mono_ms() > storage->state->deadline_ms) {
        return msy_fail(error, MESHSYNC_E_TIMEOUT,
                        "the visit to the storage did not end in time: sync again with a longer "
                        "timeout");
    }
    return msy_interrupt_poll(error);
}

meshsync_status msy_storage_get(struct msy_storage *storage, const char *name, uint64_t offset,
                                size_t len, struct msy_buf *out, meshsync_error *error)
{
    size_t got = len;
    msy_buf_reset(out);
    meshsync_status status = state_tick(storage, error);
    status = status == MESHSYNC_OK ? msy_buf_reserve(out, len) : status;
    if (status == MESHSYNC_OK && len > 0) {
        status = msy_backend_read(&storage->backend, name, offset, out->data, &got, error);
    }
    out->len = status == MESHSYNC_OK && got <= len ? got : 0;
    storage->state->in_bytes += out->len;
    return status;
}

meshsync_status msy_storage_put_single(struct msy_storage *storage, const char *name,
                                       meshsync_bytes bytes, meshsync_error *error)
{
    meshsync_error warning;
    if (msy_storage_time_warns(storage, &warning)) {
        msy_node_alarm(storage->space->node, storage->space->number, &warning);
    }
    meshsync_status status = state_tick(storage, error);
    status = status == MESHSYNC_OK ? storage->backend.put(storage->backend.user, name, bytes, error)
                                   : status;
    if (status == MESHSYNC_OK) {
        storage->state->out_bytes += bytes.len;
        storage->state->uploads += 1;
        msy_progress_moved(&storage->space->node->progress);
    }
    return status;
}

meshsync_status msy_storage_delete_single(struct msy_storage *storage, const char *name,
                                          meshsync_error *error)
{
    const meshsync_status status = state_tick(storage, error);
    return status == MESHSYNC_OK ? storage->backend.remove(storage->backend.user, name, error)
                                 : status;
}

meshsync_status msy_storage_put(struct msy_storage *storage, const char *name, meshsync_bytes bytes,
                                meshsync_error *error)
{
    char spare[MSY_SPARE_NAME_BYTES];
    const meshsync_status status =
        msy_spare_is_kept(storage, name)
            ? msy_storage_put_single(storage, msy_spare_name(name, spare), bytes, error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_storage_put_single(storage, name, bytes, error) : status;
}

meshsync_status msy_storage_delete(struct msy_storage *storage, const char *name,
                                   meshsync_error *error)
{
    char spare[MSY_SPARE_NAME_BYTES];
    const meshsync_status status =
        msy_spare_is_kept(storage, name)
            ? msy_storage_delete_single(storage, msy_spare_name(name, spare), error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_storage_delete_single(storage, name, error) : status;
}
