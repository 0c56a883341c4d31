/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the letters in the feed of the connectors' local space, which also has those that were
 * retried. */
#include "files/dead_letters.h"

#include <meshsync/meshsync.h>

#include "base/dead_letter.h"
#include "base/erase_pending.h"
#include "node/table_hooks.h"

enum { DEAD_BATCH_KEYS = 32 };

struct dead_search {
    meshsync_space *space, *local; /* Handles. `space` is NULL once it was left. */
    meshsync_error error;
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    struct msy_letter letter;
    uint8_t names[DEAD_BATCH_KEYS][MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[DEAD_BATCH_KEYS];
    meshsync_path paths[DEAD_BATCH_KEYS];
    size_t count;
};

static meshsync_status dead_check(struct dead_search *at, meshsync_bytes stored, bool *is_erased)
{
    *is_erased = false;
    return msy_letter_decode(stored, &at->letter) && strcmp(at->letter.space_id, at->id) == 0
               ? msy_table_hooks.is_letter_erased(at->space, &at->letter, is_erased, &at->error)
               : MESHSYNC_OK;
}

static meshsync_status dead_flush(struct dead_search *at)
{
    const meshsync_erasure erasure = {
        sizeof erasure, MSY_CONNECTOR_STATE, at->paths, at->count, NULL, MESHSYNC_ERASE_IF_PRESENT};
    at->count = 0;
    return erasure.paths_count > 0
               ? msy_erase_allow_pending(meshsync_erase(at->local, &erasure, NULL, &at->error),
                                         &at->error)
               : MESHSYNC_OK;
}

static meshsync_status dead_visit(struct dead_search *at, const meshsync_event *event)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry now;
    bool is_erased = false;
    const size_t i = at->count;
    meshsync_status status = dead_check(at, event->value.bytes, &is_erased);
    if (status != MESHSYNC_OK || !is_erased) {
        return status;
    }
    at->parts[i].data = at->names[i];
    at->paths[i] = (meshsync_path){&at->parts[i], 1};
    status = meshsync_entry_part(event->key, 0, at->names[i], &at->parts[i].len);
    status =
        status == MESHSYNC_OK ? meshsync_snapshot_open(at->local, &snapshot, &at->error) : status;
    if (status == MESHSYNC_OK) { /* A letter from after the erasure may have taken its name. */
        status = meshsync_get(snapshot, MSY_CONNECTOR_STATE, &at->paths[i], &now, &at->error);
        status = status == MESHSYNC_OK ? dead_check(at, now.value.bytes, &is_erased) : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_snapshot_close(snapshot);
    at->count += is_erased ? 1 : 0;
    return status == MESHSYNC_OK && at->count == DEAD_BATCH_KEYS ? dead_flush(at) : status;
}

/* The flag is set only after the store has dropped the space. */
static bool dead_is_replaced(meshsync_space *local)
{
    struct msy_store_txn *txn = NULL;
    struct msy_space_row_descriptor row;
    bool is_gone = atomic_load(&local->erased);
    if (!is_gone && msy_node_begin_read(local->node, &txn, NULL) == MESHSYNC_OK) {
        is_gone = msy_space_descriptor(txn, msy_space_in(txn, local->number), &row) ==
                  MESHSYNC_E_NOT_FOUND;
        msy_node_end_read(txn);
    }
    return is_gone;
}

static meshsync_status dead_sweep(meshsync_space *space, bool has_left, meshsync_space *local,
                                  meshsync_error *error)
{
    const meshsync_feed_options options = {.size = sizeof options,
                                           .collection = MSY_CONNECTOR_STATE,
                                           .prefix = msy_key_name(MSY_SOURCE_LETTERS)};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    struct dead_search *at = msy_new(&space->node->alloc, sizeof *at);
    if (at == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at->space = has_left ? NULL : space->handle;
    at->local = local->handle;
    meshsync_hex_format(space->id, sizeof space->id, at->id);
    meshsync_status status = meshsync_feed_open(at->local, &options, &feed, &at->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, &at->error)) == MESHSYNC_OK) {
        status = event.type == MESHSYNC_EVENT_PUT ? dead_visit(at, &event) : status;
    }
    meshsync_feed_close(feed);
    status = status == MESHSYNC_E_TIMEOUT ? dead_flush(at) : status;
    /* A running meshnode replaces the local space, and then removes the letters itself. */
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STATE ||
        (status != MESHSYNC_OK && dead_is_replaced(local))) {
        status = MESHSYNC_OK;
    } else if (status != MESHSYNC_OK) {
        (void)msy_fail_from(error, status, &at->error,
                            "dead letters may still hold erased values: %.200s", at->error.message);
    }
    msy_free(&space->node->alloc, at, sizeof *at);
    return status;
}

meshsync_status msy_dead_letters_erase(meshsync_space *space, bool has_left, meshsync_error *error)
{
    meshsync_space *local = NULL;
    meshsync_status status = space->local ? MESHSYNC_E_END : MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = msy_spaces_local_at(space->node, i, &local, NULL);
        if (status == MESHSYNC_OK &&
            strncmp(local->name, MSY_CONNECTOR_SPACES, strlen(MSY_CONNECTOR_SPACES)) == 0) {
            status = dead_sweep(space, has_left, local, error);
        }
    }
    return msy_files_ended(status);
}
