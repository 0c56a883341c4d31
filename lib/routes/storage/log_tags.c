/* SPDX-License-Identifier: Apache-2.0 */
/* Replays the log on a temporary node, as a newcomer would, and fetches the tags from that node.
 * The replica checks their digests as it does for a peer's, so the replay needs no trust. */
#include "storage/log_tags.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/check_arguments.h"
#include "archive/bundle_install.h"
#include "archive/bundle_tags.h"
#include "node/space_create_join_leave.h"
#include "storage/key_folder.h"
#include "storage/log_envelope.h"

enum { REPLAY_SECRET_BYTES = 32 };
enum { REPLAY_POLLS_MAX = 2000 }; /* About 10 seconds. A later visit sees a slower result. */

struct log_replay {
    struct msy_storage *storage;
    meshsync_error error;
    struct msy_key_place place;
    meshsync_options options;
    struct msy_ticket origin;
    meshsync_node *node; /* A public handle. */
    meshsync_space *space;
    struct msy_log_reader reader;
    struct msy_log_reading reading;
    struct msy_buf is_done; /* One byte for each envelope. */
};

/* Nobody knows the secret, so the folder of a killed process reveals nothing. */
static meshsync_status replay_secret(void *user, int32_t purpose, uint8_t *secret, size_t *len,
                                     meshsync_error *error)
{
    const meshsync_node *node = user;
    (void)purpose;
    (void)error;
    node->entropy.fill(node->entropy.user, secret, *len = REPLAY_SECRET_BYTES);
    return MESHSYNC_OK;
}

static meshsync_status replay_open(struct log_replay *replay)
{
    const struct msy_space_row_descriptor *row = &replay->storage->state->row;
    meshsync_node *node = replay->storage->space->node;
    meshsync_options *options = &replay->options;
    const char *parent = getenv("TMPDIR");
    parent = parent != NULL && parent[0] != '\0' ? parent : "/tmp";
    const int failure = msy_key_place_create(&replay->place, parent);
    if (failure != 0) {
        return msy_fail_errno(&replay->error, MESHSYNC_E_IO, failure,
                              "cannot create a temporary folder in '%.120s'", parent);
    }
    meshsync_options_init(options, sizeof *options);
    options->path = replay->place.node;
    options->create = 2;
    options->remember = 0;
    options->log_level = MESHSYNC_LOG_ERROR;
    options->allocate = node->options.allocate;
    options->allocate_user = node->options.allocate_user;
    options->memory_bytes_max = node->options.memory_bytes_max;
    options->store_map_bytes = node->options.store_map_bytes;
    options->clock_ahead_ms_max = node->options.clock_ahead_ms_max;
    options->secret = replay_secret;
    options->secret_user = node;
    options->encrypt = 1;
    options->cost = MESHSYNC_COST_MINIMAL;
    replay->origin.version = row->version;
    memcpy(replay->origin.space, row->id, sizeof row->id);
    memcpy(replay->origin.founder, row->founder, sizeof row->founder);
    memcpy(replay->origin.nonce, row->nonce, sizeof row->nonce);
    memcpy(replay->origin.label, row->label, sizeof row->label);
    meshsync_status status = meshsync_node_open(options, &replay->node, &replay->error);
    status = status == MESHSYNC_OK ? msy_check_node(replay->node, &node, &replay->error) : status;
    return status == MESHSYNC_OK
               ? msy_admin_adopt(node, &replay->origin, "log", &replay->space, &replay->error)
               : status;
}

static meshsync_status replay_has_base(struct log_replay *replay, bool *has)
{
    struct msy_ledger_log log = {.txn = NULL};
    meshsync_status status = msy_node_begin_read(replay->space->node, &log.txn, &replay->error);
    if (status == MESHSYNC_OK) {
        log.space = msy_space_in(log.txn, replay->space->number);
        status = msy_ledger_log_has(log, &replay->reader.note.changes.base, has);
        msy_node_end_read(log.txn);
    }
    return status;
}

/* Leaves *is_done false if the envelope builds on one that has not been applied yet. */
static meshsync_status replay_envelope(struct log_replay *replay,
                                       const struct msy_known_envelope *known, bool *is_done)
{
    struct msy_parcel *parcel = &replay->reader.parcel;
    struct msy_work *batch = NULL;
    meshsync_status status = msy_log_reader_peek(&replay->reader, known, &replay->reading);
    *is_done = replay->reading.note.len == 0;
    if (status != MESHSYNC_OK || *is_done ||
        (status = replay_has_base(replay, is_done)) != MESHSYNC_OK || !*is_done ||
        (status = msy_parcel_verify(parcel)) != MESHSYNC_OK ||
        parcel->reading.state != MSY_ENVELOPE_VERIFIED) {
        return status;
    }
    status = msy_bundle_apply_excerpt(&parcel->bundle, replay->space, true, &batch);
    status =
        status == MESHSYNC_OK ? msy_bundle_submit(&parcel->bundle, replay->space, &batch) : status;
    if (batch != NULL) {
        batch->release(batch);
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

static meshsync_status replay_log(struct log_replay *replay)
{
    const struct msy_buf *list = &replay->storage->state->ledger.envelopes;
    const struct msy_known_envelope *known = (const void *)list->data;
    const size_t count = list->len / sizeof *known;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_buf_append_u8(&replay->is_done, known[i].name.is_head == 0 ||
                                                         (known[i].flags & MSY_KNOWN_APPLIED) == 0);
    }
    for (bool has_moved = true; has_moved && status == MESHSYNC_OK;) {
        has_moved = false;
        for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            bool is_done = false;
            if (replay->is_done.data[i] == 0) {
                status = replay_envelope(replay, &known[i], &is_done);
                replay->is_done.data[i] = is_done;
            }
            has_moved = has_moved || is_done;
        }
    }
    return status;
}

static meshsync_status replay_run(struct log_replay *replay)
{
    const struct msy_buf *tags = &replay->storage->state->view.tags;
    meshsync_status status = replay_open(replay);
    status = status == MESHSYNC_OK ? replay_log(replay) : status;
    for (size_t at = 0; at < tags->len && status == MESHSYNC_OK; at += MSY_NOTE_TAG_BYTES) {
        if (tags->data[at + MSY_TAG_ID_BYTES] != MSY_REQUEST_CHAINS) {
            status = msy_bundle_copy_tag(&replay->reader.parcel.bundle, replay->space,
                                         replay->storage->space, tags->data + at);
        }
    }
    return status;
}

/* Waits until the replica has tried to compute each new tag, and lists those that it wants. */
static meshsync_status replay_settle(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_relay_view *view = &storage->state->view;
    meshsync_status status = MESHSYNC_OK;
    bool is_proving = true;
    for (uint64_t polls = 0; is_proving && polls < REPLAY_POLLS_MAX && status == MESHSYNC_OK;
         polls++) {
        meshsync_bytes table = {NULL, 0};
        status = polls > 0 ? msy_bundle_pause(storage->space, polls, error) : status;
        status = status == MESHSYNC_OK ? msy_relay_view_open(view, error) : status;
        status = status == MESHSYNC_OK ? msy_tag_table_get(view->log.txn, view->log.space, &table)
                                       : status;
        is_proving = false;
        for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
            is_proving = is_proving || msy_tag_table_at(table, i).state == MSY_PIN_PROVING;
        }
        msy_relay_view_close(view);
    }
    return status;
}

/* A replay downloads the whole log. A node's own visits thus try it only for tags that it has not
 * yet requested from the others. */
static bool replay_is_due(const struct msy_storage *storage)
{
    const struct msy_storage_state *state = storage->state;
    const uint64_t requests = msy_note_requests(msy_buf_bytes(&state->view.tags));
    return requests != 0 && requests != state->replayed &&
           (!state->is_background ||
            (storage->may_write && requests != msy_get_be64(state->ledger.at.requests)));
}

meshsync_status msy_storage_log_find_tags(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const meshsync_node *node = storage->space->node;
    if (node->is_read_key || node->simulation != NULL) { /* The first is itself a newcomer. */
        return MESHSYNC_OK;
    }
    meshsync_status status = storage->received > 0 && state->view.seals != 0
                                 ? replay_settle(storage, error)
                                 : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !replay_is_due(storage)) {
        return msy_storage_unless_full(status);
    }
    struct log_replay *replay = msy_new(storage->alloc, sizeof *replay);
    if (replay == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    replay->storage = storage;
    msy_log_reader_init(&replay->reader, storage, &replay->error);
    msy_buf_init(&replay->reading.note, storage->alloc, MSY_PARCEL_NOTE_BYTES_MAX);
    msy_buf_init(&replay->is_done, storage->alloc, UINT32_MAX);
    status = replay_run(replay);
    if (status == MESHSYNC_E_CANCELLED) {
        (void)msy_fail_from(error, status, &replay->error, "%s", replay->error.message);
    } else if (status != MESHSYNC_OK) {
        msy_log_write(&storage->space->node->log, MSY_LOG_WARN, "storage",
                      "cannot read the data of a tag from the storage's log: %s",
                      replay->error.message);
        status = msy_storage_poll(storage, error);
    }
    msy_buf_fini(&replay->is_done);
    msy_buf_fini(&replay->reading.note);
    msy_log_reader_fini(&replay->reader);
    meshsync_node_close(replay->node);
    msy_key_place_remove(&replay->place);
    msy_free(storage->alloc, replay, sizeof *replay);
    status = status == MESHSYNC_OK ? replay_settle(storage, error) : status;
    state->replayed = msy_note_requests(msy_buf_bytes(&state->view.tags));
    return status;
}

void msy_storage_describe_tags(const struct msy_storage *storage, meshsync_storage_info *info)
{
    const struct msy_relay_view *view = &storage->state->view;
    struct msy_tag tag = {.name = ""};
    if (info->status == MESHSYNC_OK && view->tags.len > 0 &&
        msy_tag_by_id(view->log.txn, view->log.space,
                      view->tags.data + view->tags.len - MSY_NOTE_TAG_BYTES, &tag) == MESHSYNC_OK) {
        info->status = MESHSYNC_E_BUSY;
        (void)snprintf(info->problem, sizeof info->problem,
                       "neither this node nor the storage's log has the data of the tag \"%.64s\"; "
                       "let a member that can read it sync, and sync again, or delete the tag",
                       tag.name);
    }
}
