/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/storage.h. */
#include <stdio.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "files/references.h"
#include "files/spaces.h"
#include "node/git_ignore.h"
#include "storage/backend.h"
#include "storage/directory.h"
#include "storage/evacuate.h"
#include "storage/key_rules.h"
#include "storage/key_supply.h"
#include "storage/log_read.h"
#include "storage/log_tags.h"
#include "storage/marker.h"
#include "storage/pack_audit.h"
#include "storage/pack_damage.h"
#include "storage/session.h"

_Static_assert(MESHSYNC_STORAGE_URL_BYTES_MAX == MSY_TICKET_ADDRESS_BYTES_MAX, "a ticket holds it");

enum { API_RECORD_BYTES_MAX = 1024 };

struct storage_call {
    meshsync_status (*run)(struct msy_storage *storage, const struct storage_call *call,
                           meshsync_error *error);
    const char *url, *label;
    const uint8_t *device;
    const meshsync_content_options *options;
    uint64_t flags; /* Those that the caller may set. */
    bool needs_no_backend;
};

static meshsync_status api_call(meshsync_space *space, const struct storage_call *call,
                                meshsync_error *error)
{
    meshsync_content_options options = {.size = sizeof options};
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    struct msy_storage *storage = NULL;
    struct msy_thread_guard guard;
    meshsync_error inner = {.status = MESHSYNC_OK};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK && call->options != NULL) {
        status = msy_check_read_sized(call->options, &options, sizeof options, "options", error);
    }
    if (status == MESHSYNC_OK && (options.flags & ~call->flags) != 0) {
        status =
            msy_fail(error, MESHSYNC_E_INVALID, "options.flags has a flag that does not apply");
    }
    status = status == MESHSYNC_OK && call->url != NULL ? msy_storage_url(call->url, url, error)
                                                        : status;
    status = status == MESHSYNC_OK ? msy_node_may_wait(space->node, false, error) : status;
    status = status == MESHSYNC_OK ? msy_check_enter(space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_thread_guard_files(&guard);
    status = call->needs_no_backend ? msy_storage_new(space, NULL, &storage, &inner)
                                    : msy_storage_open_at(space, call->url != NULL ? url : NULL,
                                                          &options, &storage, &inner);
    if (storage != NULL) {
        storage->state->deadline_ms = options.timeout_ms != 0 && options.timeout_ms < UINT32_MAX
                                          ? msy_clock_mono_ms() + options.timeout_ms
                                          : 0;
        status = call->run(storage, call, &inner);
    }
    msy_storage_close(storage);
    msy_thread_unguard(&guard);
    msy_progress_leave(&space->node->progress);
    return msy_check_forward(status, &inner, "storage", error);
}

/* ---- Adding and removing ---- */

static meshsync_status api_check_admin(const struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    if (state->row.left || state->row.detached) {
        return msy_fail(error, MESHSYNC_E_STATE, "this node does not sync \"%s\"",
                        storage->space->name);
    }
    return state->view.admin
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          state->view.version < 2
                              ? "\"%s\" has space version 1, which cannot use a storage: its "
                                "founder must first do a space upgrade"
                              : "only an administrator of \"%s\" can change its storage",
                          storage->space->name);
}

static meshsync_status api_record(const struct msy_storage *storage, const char *url,
                                  meshsync_error *error)
{
    const meshsync_bytes path = msy_key_name("storage");
    struct msy_buf array;
    msy_buf_init(&array, storage->alloc, API_RECORD_BYTES_MAX);
    meshsync_status status = msy_storage_record_write(url, storage->state->view.label, &array);
    if (status == MESHSYNC_OK) {
        status = msy_admin_record(storage->space, &path, 1, MESHSYNC_IF_ANY, msy_buf_bytes(&array),
                                  error);
    }
    msy_buf_fini(&array);
    return status;
}

static meshsync_status api_set_location(const struct msy_storage *storage, const char *shared,
                                        meshsync_error *error)
{
    struct msy_storage_place place = {.url = ""};
    (void)snprintf(place.url, sizeof place.url, "%s", shared);
    memcpy(place.local_url, storage->url, sizeof place.local_url);
    if (msy_backend_is_directory(storage)) { /* No erasure would reach committed objects. */
        msy_git_hide_secret(storage->url);
    }
    return msy_storage_put_row(
        storage->space, MSY_STORAGE_ROW_LOCATION,
        msy_bytes(&place, strcmp(shared, storage->url) != 0 ? sizeof place : 0), error);
}

/* Tells the members at the previous URL. A failure is ignored, since it may be gone. */
static void api_announce(const struct msy_storage *storage)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_STORAGE_NO_FILES};
    const struct msy_storage_place *place = &storage->state->place;
    struct msy_storage *old = NULL;
    if (place->url[0] != '\0' && place->url[msy_backend_shared_len(place->url)] == '\0' &&
        msy_storage_open_at(storage->space, place->local_url, &options, &old, NULL) ==
            MESHSYNC_OK) {
        (void)msy_storage_visit(old, NULL);
    }
    msy_storage_close(old);
}

/* Confirms one device, or all present members for NULL. */
static meshsync_status api_confirm_step(struct msy_storage *storage, const void *device,
                                        meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_party *parties = (const void *)state->audience.parties.data;
    meshsync_status status = MESHSYNC_OK;
    (void)error;
    for (size_t i = 0; i < state->audience.parties.len / sizeof *parties && status == MESHSYNC_OK;
         i++) {
        if (!parties[i].is_confirmed && !parties[i].is_excluded &&
            (device == NULL || memcmp(device, parties[i].key, 32) == 0)) {
            status = msy_keys_confirm(state, parties[i].key);
            msy_storage_log_rewind(&state->ledger); /* Its envelopes count from now on. */
            state->has_read = false;
        }
    }
    return status;
}

static meshsync_status api_add(struct msy_storage *storage, const struct storage_call *call,
                               meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    const char *old = state->place.url;
    char shared[MESHSYNC_STORAGE_URL_BYTES_MAX] = "";
    bool is_absent = false;
    memcpy(shared, storage->url, msy_backend_shared_len(storage->url));
    const bool is_other = strcmp(old, shared) != 0, moves = is_other && old[0] != '\0';
    meshsync_status status = api_check_admin(storage, error);
    status =
        status == MESHSYNC_OK
            ? msy_relay_view_check_label(&state->view, msy_key_name(call->label), "storage", error)
            : status;
    if (status == MESHSYNC_OK && msy_backend_is_directory(storage)) {
        is_absent = moves && access(storage->url, F_OK) != 0;
        status = moves ? status : msy_directory_create(storage->url, error);
        status = status == MESHSYNC_OK ? msy_storage_check_folders(storage, error) : status;
    }
    status = status == MESHSYNC_OK && !is_absent ? msy_storage_check_id(storage, &is_absent, error)
                                                 : status;
    if (status == MESHSYNC_OK && is_absent) {
        status = moves ? msy_fail(error, MESHSYNC_E_EXISTS,
                                  "the storage '%.110s' may have the only copy of files; copy its "
                                  "objects to the new place, or remove it first",
                                  old)
                       : msy_storage_claim(storage, error);
    }
    if (status == MESHSYNC_OK && (is_absent || is_other)) { /* The new place may lack any file. */
        status =
            msy_storage_put_row(storage->space, MSY_STORAGE_ROW_FILES, msy_bytes(NULL, 0), error);
    }
    status = status == MESHSYNC_OK && old[0] == '\0'
                 ? msy_storage_step(storage, api_confirm_step, NULL, error)
                 : status;
    status = status == MESHSYNC_OK ? api_set_location(storage, shared, error) : status;
    if (status == MESHSYNC_OK && is_other &&
        (status = api_record(storage, shared, error)) == MESHSYNC_OK) {
        api_announce(storage);
    }
    storage->options.flags = MESHSYNC_STORAGE_NO_FILES;
    return status == MESHSYNC_OK ? msy_storage_visit(storage, error) : status;
}

meshsync_status meshsync_storage_add(meshsync_space *space, const char *url, const char *label,
                                     const meshsync_content_options *options, meshsync_error *error)
{
    const struct storage_call call = {api_add, .url = url, .label = label != NULL ? label : "",
                                      .options = options};
    meshsync_status status = msy_check_given(url, "url", error);
    status =
        status == MESHSYNC_OK && label != NULL ? msy_check_name(label, "label", error) : status;
    return status == MESHSYNC_OK ? api_call(space, &call, error) : status;
}

static meshsync_status api_remove(struct msy_storage *storage, const struct storage_call *call,
                                  meshsync_error *error)
{
    meshsync_status status = api_check_admin(storage, error);
    (void)call;
    if (status == MESHSYNC_OK && (status = api_record(storage, "", error)) == MESHSYNC_OK) {
        api_announce(storage);
    }
    return status;
}

meshsync_status meshsync_storage_abandon(meshsync_space *space, meshsync_error *error)
{
    const struct storage_call call = {api_remove, .needs_no_backend = true};
    return api_call(space, &call, error);
}

static meshsync_status api_may_remove(struct msy_storage *storage, const struct storage_call *call,
                                      meshsync_error *error)
{
    (void)call;
    return api_check_admin(storage, error);
}

meshsync_status meshsync_storage_remove(meshsync_space *space, meshsync_error *error)
{
    const struct storage_call check = {api_may_remove, .needs_no_backend = true};
    meshsync_status status = api_call(space, &check, error);
    status = status == MESHSYNC_OK ? msy_storage_evacuate(space, error) : status;
    return status == MESHSYNC_OK ? meshsync_storage_abandon(space, error) : status;
}

static meshsync_status api_locate(struct msy_storage *storage, const struct storage_call *call,
                                  meshsync_error *error)
{
    const meshsync_status status = msy_storage_check_id(storage, NULL, error);
    (void)call;
    if (status == MESHSYNC_OK && storage->state->place.url[0] == '\0') {
        /* This node has yet to learn of the storage, and finds its record there. */
        storage->options.flags = MESHSYNC_STORAGE_NO_FILES | MESHSYNC_STORAGE_RECEIVE;
        meshsync_status found = msy_storage_visit(storage, error);
        found = found == MESHSYNC_OK
                    ? msy_storage_find(storage->space, &storage->state->place, error)
                    : found;
        if (found != MESHSYNC_OK || storage->state->place.url[0] == '\0') {
            return found != MESHSYNC_OK ? found
                                        : msy_fail(error, MESHSYNC_E_NOT_FOUND,
                                                   "this storage was removed from \"%s\": an "
                                                   "administrator can add it again",
                                                   storage->space->name);
        }
    }
    return status == MESHSYNC_OK ? api_set_location(storage, storage->state->place.url, error)
                                 : status;
}

meshsync_status meshsync_storage_locate(meshsync_space *space, const char *url,
                                        meshsync_error *error)
{
    const struct storage_call call = {api_locate, .url = url};
    const meshsync_status status = msy_check_given(url, "url", error);
    return status == MESHSYNC_OK ? api_call(space, &call, error) : status;
}

/* ---- Visiting ---- */

/* A visit ends when the storage has no more to give, although a wanted file may be elsewhere. */
static meshsync_status api_check_files(meshsync_space *space, const meshsync_content_options *given,
                                       meshsync_error *error)
{
    /* For a peer to begin sending, and for the owner, which downloads in place of a client. */
    enum { SETTLE_MS = 1000, OWNER_MS = 10000 };
    meshsync_content_options options = {.size = sizeof options};
    meshsync_error why = {.status = MESHSYNC_OK};
    bool has_files = msy_files_space_exists(space);
    meshsync_status status = has_files ? MESHSYNC_OK : msy_references_sample(space, &has_files);
    if (status == MESHSYNC_OK && given != NULL) {
        status = msy_check_read_sized(given, &options, sizeof options, "options", error);
    }
    if (status != MESHSYNC_OK || !has_files) {
        return status;
    }
    options.flags = 0;
    options.stall_ms = space->node->read_only ? OWNER_MS : SETTLE_MS;
    status = meshsync_content_wait(space->handle, NULL, 0, &options, &why);
    if (status != MESHSYNC_E_TIMEOUT) {
        return status == MESHSYNC_OK ? status
                                     : msy_fail_from(error, status, &why, "%s", why.message);
    }
    /* The wait also covers the values of tags, which a later visit of another member brings. */
    meshsync_content_status *files = msy_new(&space->node->alloc, sizeof *files);
    if (files == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    files->size = sizeof *files;
    status = meshsync_content_get_status(space->handle, files, error);
    const bool lacks_files = files->missing_count > 0;
    msy_free(&space->node->alloc, files, sizeof *files);
    if (status != MESHSYNC_OK || !lacks_files) {
        return status;
    }
    return msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE,
                            "this node wants files that it did not get from the storage; sync on a "
                            "device that has them: %s",
                            why.message);
}

static meshsync_status api_sync(struct msy_storage *storage, const struct storage_call *call,
                                meshsync_error *error)
{
    meshsync_collection_info versions = {.size = sizeof versions};
    storage->state->is_sync = true;
    if (msy_storage_has_flag(storage, MESHSYNC_STORAGE_RECEIVE) &&
        msy_storage_has_flag(storage, MESHSYNC_STORAGE_COMPACT | MESHSYNC_STORAGE_REPAIR)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a visit that only receives cannot compact or repair");
    }
    meshsync_status status = msy_storage_visit(storage, error);
    if (status != MESHSYNC_OK || msy_storage_has_flag(storage, MESHSYNC_STORAGE_NO_FILES)) {
        return status;
    }
    /* The files of a pushed path are fetched by a pull, or in the background. */
    if (meshsync_collection_find(storage->space->handle, MSY_VERSIONS_COLLECTION, &versions,
                                 NULL) != MESHSYNC_OK) {
        status = api_check_files(storage->space, call->options, error);
    }
    return status == MESHSYNC_OK && !msy_storage_has_flag(storage, MESHSYNC_STORAGE_RECEIVE)
               ? msy_packs_audit_sync(storage, error)
               : status;
}

meshsync_status meshsync_storage_sync(meshsync_space *space,
                                      const meshsync_content_options *options,
                                      meshsync_error *error)
{
    const struct storage_call call = {api_sync, .options = options,
                                      .flags = MESHSYNC_STORAGE_RECEIVE |
                                               MESHSYNC_STORAGE_NO_FILES |
                                               MESHSYNC_STORAGE_COMPACT | MESHSYNC_STORAGE_REPAIR};
    return api_call(space, &call, error);
}

static meshsync_status api_confirm(struct msy_storage *storage, const struct storage_call *call,
                                   meshsync_error *error)
{
    meshsync_status status = msy_storage_read(storage, error);
    const struct msy_party *guest = msy_audience_find(&storage->state->audience, call->device);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (guest == NULL || guest->is_excluded || guest->is_ticket) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "the device is not a member of \"%s\"",
                        storage->space->name);
    }
    if (!storage->state->view.admin && memcmp(guest->sponsor, storage->space->node->id, 32) != 0) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "only an administrator or the ticket's issuer can confirm a guest");
    }
    status = msy_storage_step(storage, api_confirm_step, call->device, error);
    return status == MESHSYNC_OK ? msy_storage_write(storage, error) : status;
}

meshsync_status meshsync_storage_confirm(meshsync_space *space, const uint8_t *device,
                                         meshsync_error *error)
{
    const struct storage_call call = {api_confirm, .device = device};
    const meshsync_status status = msy_check_given(device, "device", error);
    return status == MESHSYNC_OK ? api_call(space, &call, error) : status;
}

/* ---- Describing ---- */

bool msy_storage_was_used(meshsync_space *handle)
{
    meshsync_space *space = NULL;
    struct msy_store_txn *txn = NULL;
    if (msy_check_space(handle, &space, NULL) != MESHSYNC_OK ||
        msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return true;
    }
    const bool was_used = msy_storage_mentioned(&space->node->alloc, txn, space->number);
    msy_node_end_read(txn);
    return was_used;
}

static const uint8_t *api_unconfirmed(const struct msy_audience *audience, uint32_t index)
{
    const struct msy_party *parties = (const void *)audience->parties.data;
    for (size_t i = 0; i < audience->parties.len / sizeof *parties; i++) {
        if (msy_party_is_unconfirmed(&parties[i]) && index-- == 0) {
            return parties[i].key;
        }
    }
    return NULL;
}

/* Unsent changes may have added a recipient, whose keys the next visit uploads with them. */
static meshsync_status api_describe_keys(struct msy_storage *storage, meshsync_storage_info *info)
{
    meshsync_error lack;
    const meshsync_status status =
        info->status == MESHSYNC_OK && info->unsent_changes == 0 && storage->may_write
            ? msy_keys_check_supplied(storage, &lack)
            : MESHSYNC_OK;
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    info->status = status;
    (void)snprintf(info->problem, sizeof info->problem, "%s", lack.message);
    return MESHSYNC_OK;
}

static meshsync_status api_describe(struct msy_storage *storage, meshsync_storage_info *info,
                                    meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_known_envelope *known = (const void *)state->ledger.envelopes.data;
    const struct msy_party *parties = (const void *)state->audience.parties.data;
    struct msy_storage_outcome outcome;
    bool pending = false;
    msy_storage_get_outcome(storage, &outcome);
    info->synced_ms = msy_get_be64(outcome.synced_ms);
    info->status = (int32_t)msy_get_be32(outcome.status);
    memcpy(info->problem, outcome.problem, sizeof info->problem);
    msy_packs_describe_health(storage, info);
    memcpy(info->url, state->place.url, sizeof info->url);
    memcpy(info->local_url, state->place.local_url, sizeof info->local_url);
    for (size_t i = 0; i < state->ledger.envelopes.len / sizeof *known; i++) {
        info->envelopes += known[i].name.is_head;
        info->log_bytes += msy_get_be64(known[i].bytes);
    }
    for (size_t i = 0; i < state->audience.parties.len / sizeof *parties; i++) {
        info->open_tickets += parties[i].is_ticket && msy_party_gets_keys(&parties[i]) ? 1 : 0;
    }
    while (api_unconfirmed(&state->audience, info->unconfirmed) != NULL) {
        info->unconfirmed += 1;
    }
    meshsync_status status =
        msy_storage_erasure_state(storage, &pending, info->erasure_awaits, error);
    info->erasure_pending = pending;
    status = status == MESHSYNC_OK ? msy_relay_view_open(&state->view, error) : status;
    if (status == MESHSYNC_OK) {
        msy_storage_describe_tags(storage, info);
        status =
            msy_relay_view_unsent(&state->view, &state->ledger.held.news, &info->unsent_changes);
    }
    return status == MESHSYNC_OK ? api_describe_keys(storage, info) : status;
}

meshsync_status meshsync_storage_get(meshsync_space *space, meshsync_storage_info *info,
                                     meshsync_error *error)
{
    meshsync_storage_info found = {.size = sizeof found};
    struct msy_storage *storage = NULL;
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(info, "info", error) : status;
    status = status == MESHSYNC_OK ? msy_check_result(info, "info", error) : status;
    status = status == MESHSYNC_OK ? msy_storage_new(space, NULL, &storage, error) : status;
    if (storage != NULL) {
        status = api_describe(storage, &found, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "storage", error);
    }
    msy_storage_close(storage);
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &found, sizeof found, "info", error)
                                 : status;
}

meshsync_status meshsync_storage_unconfirmed_at(meshsync_space *space, uint32_t index,
                                                uint8_t *device, meshsync_error *error)
{
    struct msy_storage *storage = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_storage_new(space, NULL, &storage, error) : status;
    const uint8_t *found =
        storage != NULL ? api_unconfirmed(&storage->state->audience, index) : NULL;
    if (found != NULL) {
        memcpy(device, found, MESHSYNC_NODE_ID_BYTES);
    } else if (status == MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_END, "there are no more unconfirmed guests");
    }
    msy_storage_close(storage);
    return status;
}

meshsync_status meshsync_storage_register(meshsync_node *node, const char *url,
                                          const meshsync_cold_tier *backend, meshsync_error *error)
{
    meshsync_cold_tier functions = {.size = sizeof functions};
    char absolute[MESHSYNC_STORAGE_URL_BYTES_MAX];
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(url, "url", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(backend, "backend", error) : status;
    status = status == MESHSYNC_OK
                 ? msy_check_read_sized(backend, &functions, sizeof functions, "backend", error)
                 : status;
    if (status == MESHSYNC_OK && (functions.put == NULL || functions.get == NULL ||
                                  functions.remove == NULL || functions.list == NULL)) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "backend needs the functions put, get, remove and list");
    }
    status = status == MESHSYNC_OK ? msy_storage_url(url, absolute, error) : status;
    return status == MESHSYNC_OK ? msy_backend_register(node, absolute, &functions, error) : status;
}
