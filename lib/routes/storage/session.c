/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the steps of storage.h that concern the log and the keys. */
#include "storage/session.h"

#include <stdio.h>

#include "access/last_change.h"
#include "node/catch_up.h"
#include "storage/backend.h"
#include "storage/key_rules.h"
#include "storage/key_supply.h"
#include "storage/log_read.h"
#include "storage/log_tags.h"
#include "storage/log_write.h"
#include "storage/marker.h"
#include "storage/spare.h"

enum {
    SESSION_OUTCOME_MS = 60000, /* An idle node writes to its disk no more often than this. */
    SESSION_PASSES_MAX = 4      /* The first pass has uploaded all that the caller asked for. */
};

meshsync_status msy_storage_open_at(meshsync_space *space, const char *url,
                                    const meshsync_content_options *options,
                                    struct msy_storage **storage, meshsync_error *error)
{
    meshsync_status status = msy_storage_new(space, url, storage, error);
    if (*storage == NULL) {
        return status;
    }
    const char *shared = (*storage)->state->place.url;
    (*storage)->state->is_current = url == NULL;
    if (options != NULL) {
        (*storage)->options = *options;
    }
    /* An endpoint from somebody else would receive this machine's credentials. */
    status =
        url == NULL && shared[0] != '/' && strchr(shared, '?') != NULL
            ? msy_fail(
                  error, MESHSYNC_E_INVALID,
                  "the storage's shared URL has parameters; ask an administrator to add it again")
            : msy_backend_attach(*storage, error);
    if (status != MESHSYNC_OK) {
        msy_storage_close(*storage);
        *storage = NULL;
    }
    return status;
}

meshsync_status msy_storage_open(meshsync_space *space, const meshsync_content_options *options,
                                 struct msy_storage **storage, meshsync_error *error)
{
    return msy_storage_open_at(space, NULL, options, storage, error);
}

/* ---- The outcome ---- */

void msy_storage_set_outcome(const struct msy_storage *storage, const meshsync_error *result)
{
    const uint64_t now_ms = msy_node_unix_ms(storage->space->node);
    struct msy_storage_outcome outcome;
    if (result->status == MESHSYNC_E_CANCELLED) {
        atomic_store(&storage->space->node->storages->is_abandoned, true);
    }
    if (result->status == MESHSYNC_E_CANCELLED || storage->state->defers_outcome) {
        return;
    }
    msy_storage_get_outcome(storage, &outcome);
    if (storage->state->has_read && storage->state->unusable.status == MESHSYNC_OK &&
        now_ms - msy_get_be64(outcome.synced_ms) >= SESSION_OUTCOME_MS) {
        msy_put_be64(outcome.synced_ms, now_ms);
    }
    msy_put_be32(outcome.status, (uint32_t)result->status);
    (void)snprintf(outcome.problem, sizeof outcome.problem, "%s",
                   result->status != MESHSYNC_OK ? result->message : "");
    /* It only informs, and the caller reports the result itself. */
    (void)msy_storage_put_row(storage->space, MSY_STORAGE_ROW_OUTCOME,
                              msy_bytes(&outcome, sizeof outcome), NULL);
}

static meshsync_status session_run(struct msy_storage *storage, msy_storage_step_fn step,
                                   meshsync_error *error)
{
    meshsync_error result = {.status = MESHSYNC_OK};
    result.status = msy_storage_step(storage, step, NULL, &result);
    msy_storage_set_outcome(storage, &result);
    return result.status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail_from(error, result.status, &result, "%s", result.message);
}

/* ---- Reading ---- */

static meshsync_status session_refuse(const struct msy_storage *storage, meshsync_error *error)
{
    const meshsync_node *node = storage->space->node;
    return msy_fail(
        error, MESHSYNC_E_REFUSED, "%s",
        node->is_read_key && storage->state->view.member ? "a read key cannot write to the storage"
        : storage->state->view.joining ? "the storage's log does not admit this device; let the "
                                         "issuer of its ticket or key sync, or ask for a new one"
                                       : "this device's access was revoked; ask an administrator");
}

/* Tells the node that it has all changes of the storage, unless the log is empty. This must precede
 * any upload, after which a storage that was emptied would look intact. */
static meshsync_status session_caught_up(struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    meshsync_space *space = storage->space;
    const bool was_heard = atomic_load(&space->heard);
    const struct msy_gap_report report = {.route = MESHSYNC_ROUTE_STORAGE,
                                          .source = state->ledger.envelopes.len == 0
                                                        ? MSY_SOURCE_INCOMPLETE
                                                    : state->heard_other ? MSY_SOURCE_COMPLETE
                                                                         : MSY_SOURCE_UNDATED};
    const meshsync_status status = msy_catch_up_report(space, &report, error);
    if (status == MESHSYNC_OK && !was_heard && atomic_load(&space->heard)) {
        msy_node_notice(space->node, MESHSYNC_EVENT_SYNCED, space->number, NULL, NULL);
    }
    return status;
}

static meshsync_status session_read(struct msy_storage *storage, const void *unused,
                                    meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const uint64_t received = storage->received;
    (void)unused;
    state->has_read = false;
    meshsync_status status = MESHSYNC_OK;
    if (msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR) && !state->has_compacted) {
        bool has_restored = false;
        msy_buf_reset(&state->ledger.grants);
        msy_storage_log_rewind(&state->ledger);
        status = storage->may_write ? msy_spares_restore(storage, &has_restored, error) : status;
    }
    status = status == MESHSYNC_OK ? msy_storage_log_read(storage, error) : status;
    if (status == MESHSYNC_OK && (storage->received > received || state->view.erasing)) {
        status = msy_storage_unless_full(msy_relay_hurry(&state->view, true, error));
        status = status == MESHSYNC_OK ? msy_storage_look(storage, error) : status;
        msy_relay_view_close(&state->view);
    }
    status = status == MESHSYNC_OK ? msy_storage_log_find_tags(storage, error) : status;
    state->has_read = status == MESHSYNC_OK;
    if (status != MESHSYNC_OK || state->unusable.status != MESHSYNC_OK) {
        return status != MESHSYNC_OK
                   ? status
                   : msy_fail_from(error, state->unusable.status, &state->unusable, "%s",
                                   state->unusable.message);
    }
    return state->view.member ? session_caught_up(storage, error) : session_refuse(storage, error);
}

meshsync_status msy_storage_read(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    struct msy_storage_place place;
    const bool is_own = state->is_current;
    meshsync_status status = session_run(storage, session_read, error);
    status =
        status == MESHSYNC_OK && is_own ? msy_storage_find(storage->space, &place, error) : status;
    if (status != MESHSYNC_OK || !is_own || strcmp(place.url, state->place.url) == 0) {
        return status;
    }
    /* The log says that the storage has moved or was removed, so nobody would read further
     * uploads. */
    state->has_read = false;
    return place.url[0] == '\0'
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "an administrator has removed the storage of \"%s\"",
                          storage->space->name)
               : msy_fail(error, MESHSYNC_E_BUSY, "the storage has moved to '%.150s'; try again",
                          place.url);
}

/* ---- Writing ---- */

/* A full node may upload without the others' changes, unless those may hold a revocation. Each
 * revocation is preceded by a key object that depends on it. */
static meshsync_status session_check_full(const struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    meshsync_status status = MESHSYNC_OK;
    bool has = true;
    for (struct msy_grant_cursor at = {0}; msy_storage_is_full(state->unusable.status) &&
                                           status == MESHSYNC_OK && has &&
                                           msy_grant_next(&state->ledger.grants, &at);) {
        status = msy_keys_has_causes(storage, &at.manifest, &has);
    }
    return status != MESHSYNC_OK || has
               ? status
               : msy_fail_from(error, state->unusable.status, &state->unusable,
                               "nothing was uploaded, because the members have changed, and %s",
                               state->unusable.message);
}

static meshsync_status session_prepare(struct msy_storage *storage, const void *unused,
                                       meshsync_error *error)
{
    meshsync_status status =
        storage->state->has_read ? MESHSYNC_OK : session_read(storage, unused, error);
    status = status == MESHSYNC_OK ? msy_storage_look(storage, error) : status;
    status = status == MESHSYNC_OK && !storage->may_write ? session_refuse(storage, error) : status;
    status = status == MESHSYNC_OK ? session_check_full(storage, error) : status;
    status = status == MESHSYNC_OK ? msy_storage_restore_id(storage, error) : status;
    status = status == MESHSYNC_OK ? msy_keys_supply(storage, error) : status;
    return status == MESHSYNC_OK ? msy_storage_announce_mount(storage, error) : status;
}

meshsync_status msy_storage_prepare(struct msy_storage *storage, meshsync_error *error)
{
    return session_run(storage, session_prepare, error);
}

/* Keeps the URL, but not the ticket, which a thief of this device could use. */
static meshsync_status session_drop_ticket(const struct msy_storage *storage, meshsync_error *error)
{
    struct {
        uint8_t seed[32];
        struct msy_storage_place place;
    } row = {.seed = {0}};
    const meshsync_status status = msy_storage_find(storage->space, &row.place, error);
    return status == MESHSYNC_OK
               ? msy_storage_put_row(storage->space, MSY_STORAGE_ROW_TICKET,
                                     msy_bytes(&row, sizeof row.seed + strlen(row.place.url)),
                                     error)
               : status;
}

/* Reads again after each upload. Of two members that add a key and a recipient at the same time, at
 * least one then sees both. */
static meshsync_status session_write(struct msy_storage *storage, const void *unused,
                                     meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    meshsync_status status = MESHSYNC_OK;
    for (int pass = 0; pass < SESSION_PASSES_MAX && status == MESHSYNC_OK; pass++) {
        status = session_prepare(storage, unused, error);
        status = status == MESHSYNC_OK ? msy_storage_log_write(storage, error) : status;
        msy_relay_view_close(&state->view);
        if (status != MESHSYNC_OK || state->uploads == 0) {
            break;
        }
        status = msy_storage_log_read(storage, error);
        state->uploads = 0;
        /* The next pass must not replace the history of a tag whose data this node lacks. */
        status = status == MESHSYNC_OK ? msy_storage_log_find_tags(storage, error) : status;
    }
    if (status == MESHSYNC_OK && storage->write_key == NULL) {
        status = session_prepare(storage, unused, error);
        msy_relay_view_close(&state->view);
    }
    if (status == MESHSYNC_OK && state->unusable.status != MESHSYNC_OK) {
        return msy_fail_from(error, state->unusable.status, &state->unusable, "%s",
                             state->unusable.message);
    }
    return status == MESHSYNC_OK ? msy_storage_unless_full(session_drop_ticket(storage, error))
                                 : status;
}

meshsync_status msy_storage_write(struct msy_storage *storage, meshsync_error *error)
{
    return session_run(storage, session_write, error);
}

meshsync_status msy_storage_recall(struct msy_storage *storage, meshsync_error *error)
{
    bool has_restored = false;
    meshsync_status status = msy_storage_is_pushed(storage)
                                 ? msy_spares_restore(storage, &has_restored, error)
                                 : MESHSYNC_OK;
    status = status == MESHSYNC_OK && has_restored ? msy_storage_read(storage, error) : status;
    return status == MESHSYNC_OK && has_restored ? msy_storage_write(storage, error) : status;
}

/* ---- Erasure ---- */

/* Finds a device that can finish an erasure, and prefers an administrator. */
static void session_find_deleter(const struct msy_storage_state *state, uint8_t device[32])
{
    const struct msy_party *parties = (const void *)state->audience.parties.data;
    for (size_t i = 0; i < state->audience.parties.len / sizeof *parties; i++) {
        if (parties[i].may_write &&
            msy_relay_view_may(&state->view, parties[i].key, MSY_RELAY_REDACTS)) {
            memcpy(device, parties[i].key, 32);
            if (msy_relay_view_may(&state->view, device, MSY_RELAY_ADMINISTERS)) {
                return;
            }
        }
    }
}

meshsync_status msy_storage_erasure_state(struct msy_storage *storage, bool *pending,
                                          uint8_t device[32], meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    meshsync_status status = msy_storage_look(storage, error);
    const struct msy_party *parties = (const void *)state->audience.parties.data;
    bool is_done = true;
    memset(device, 0, 32);
    for (size_t i = 0;
         i < state->audience.parties.len / sizeof *parties && is_done && status == MESHSYNC_OK;
         i++) {
        if (parties[i].may_write && !parties[i].is_excluded &&
            msy_storage_log_acked(&state->ledger, parties[i].key) < storage->erasures) {
            status = msy_has_departed(storage->alloc, state->view.log.txn, state->view.log.space,
                                      parties[i].key, &is_done);
            memcpy(device, parties[i].key, is_done ? 0 : 32);
        }
    }
    const uint64_t swept = storage->may_delete ? msy_get_be64(state->ledger.at.swept)
                                               : msy_storage_log_swept(&state->ledger);
    *pending = !is_done || state->view.erasing || msy_storage_log_has_erased(storage) ||
               swept < storage->erasures;
    if (*pending && is_done && !storage->may_delete) {
        session_find_deleter(state, device);
    }
    msy_relay_view_close(&state->view);
    return status;
}
