/* SPDX-License-Identifier: Apache-2.0 */
/* Answers whether a node has caught up in a space, and passes reports to the writer. */
#include "node/catch_up.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "ipc/client.h"
#include "node/private_files.h"

struct catch_up_query {
    const struct msy_gap_report *report; /* If given, `changes` says whether it changes the gap. */
    meshsync_catch_up *state;            /* If given, it receives `unheard`. */
    bool changes, was_open;
};

static meshsync_status catch_up_read(meshsync_space *space, struct catch_up_query *query,
                                     struct msy_history_gap *gap, struct msy_unproven *unproven,
                                     meshsync_error *error)
{
    struct msy_spaces *spaces = &space->node->spaces;
    struct msy_space_row_descriptor row;
    struct msy_gap_space at = {.perms = &spaces->perms_cache, .row = &row};
    meshsync_status status = msy_node_begin_read(space->node, &at.txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    at.number = msy_space_in(at.txn, space->number);
    status = msy_space_descriptor(at.txn, at.number, &row);
    status = status == MESHSYNC_OK ? msy_gap_read(at.txn, space->id, gap) : status;
    if (status == MESHSYNC_OK) {
        query->was_open = msy_gap_is_open(gap);
        (void)pthread_mutex_lock(&spaces->perms_lock);
        spaces->perms_cache.alloc = &space->node->alloc;
        status = query->report != NULL ? msy_gap_apply(&at, query->report, gap, &query->changes)
                                       : msy_gap_get(&at, gap);
        if (status == MESHSYNC_OK && query->state != NULL) {
            status = msy_gap_find_unheard(&at, gap, query->state);
        }
        (void)pthread_mutex_unlock(&spaces->perms_lock);
    }
    status = status == MESHSYNC_OK ? msy_unproven_read(at.txn, space->id, unproven) : status;
    msy_wipe(&row, sizeof row);
    msy_node_end_read(at.txn);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

meshsync_status msy_catch_up_get(meshsync_space *space, meshsync_catch_up *state,
                                 meshsync_error *error)
{
    static const char *const causes[] = {"", "joined", "joined again", "was restored",
                                         "was repaired"};
    struct msy_history_gap gap = {.cause = MESHSYNC_GAP_NONE};
    struct msy_unproven unproven = {0};
    *state = (meshsync_catch_up){.size = sizeof *state, .heard = atomic_load(&space->heard)};
    const meshsync_status status =
        catch_up_read(space, &(struct catch_up_query){.report = NULL}, &gap, &unproven, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A wait for the first sync can return before the writer has stored the report. */
    state->has_data = (gap.flags & MSY_GAP_HAS_DATA) != 0 || state->heard != 0;
    state->caught_up = gap.cause == MESHSYNC_GAP_JOINED ? state->has_data : !msy_gap_is_open(&gap);
    state->cause = gap.cause;
    state->route = gap.route;
    state->since_ms = msy_get_be64(gap.since_ms);
    if (unproven.first != 0) {
        state->caught_up = 0;
        state->route = MESHSYNC_ROUTE_NONE;
        (void)snprintf(state->message, sizeof state->message,
                       "this node has not caught up: " MSY_UNPROVEN_MESSAGE);
    } else if (state->caught_up == 0) {
        (void)snprintf(state->message, sizeof state->message,
                       "this node has not caught up since it %s: sync with %s, or apply a new "
                       "bundle%s",
                       causes[gap.cause],
                       gap.heard_count > 0 || (gap.flags & MSY_GAP_MAILBOX_LOST) != 0
                           ? "a member that has lost nothing"
                           : "a peer or relay",
                       state->has_data != 0
                           ? "; if the other members are gone, declare this node caught up"
                           : "");
    }
    return MESHSYNC_OK;
}

meshsync_status msy_catch_up_find_unheard(meshsync_space *space, meshsync_catch_up *state,
                                          meshsync_error *error)
{
    struct msy_history_gap gap;
    struct msy_unproven unproven;
    return catch_up_read(space, &(struct catch_up_query){.state = state}, &gap, &unproven, error);
}

static meshsync_status catch_up_store(meshsync_space *space, meshsync_bytes report,
                                      meshsync_error *error)
{
    struct msy_answer answer;
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_CAUGHT_UP, .space = space->number, .data = report}};
    if (space->node->client != NULL) {
        return msy_client_call(space->node, &call, error);
    }
    struct msy_work *work = msy_work_new(space->node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event = (struct msy_replica_event){
        .type = MSY_REPLICA_CAUGHT_UP, .space = space->number, .bytes = report};
    const meshsync_status status = msy_writer_call(&space->node->writer, work, &answer);
    return status == MESHSYNC_OK
               ? status
               : msy_fail_from(error, status, &answer.error, "%s", answer.error.message);
}

meshsync_status msy_catch_up_report(meshsync_space *space, const struct msy_gap_report *report,
                                    meshsync_error *error)
{
    struct msy_history_gap gap;
    struct msy_unproven unproven = {0};
    struct catch_up_query query = {.report = report};
    meshsync_status status = catch_up_read(space, &query, &gap, &unproven, error);
    if (status == MESHSYNC_OK &&
        (query.changes || (unproven.first != 0 && !msy_gap_is_relayed(report)))) {
        status = catch_up_store(space, msy_bytes(report, sizeof *report), error);
        /* A node with a full disk must still send, and loses only the note that it has heard. */
        if (!query.was_open && unproven.first == 0 && report->source != MSY_SOURCE_AHEAD &&
            (status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_STORE_FULL)) {
            status = MESHSYNC_OK;
        }
    }
    if (status == MESHSYNC_OK && report->source != MSY_SOURCE_AHEAD) {
        msy_spaces_synced(space->node, space->number);
    }
    return status;
}

meshsync_gap msy_catch_up_join_cause(const meshsync_node *node)
{
    struct stat found;
    if (node->simulation != NULL) {
        return MESHSYNC_GAP_NONE;
    }
    if (fstatat(node->folder_fd, MSY_REPAIRED_FILE, &found, AT_SYMLINK_NOFOLLOW) == 0) {
        return MESHSYNC_GAP_REPAIRED;
    }
    return fstatat(node->folder_fd, MSY_RESTORED_FILE, &found, AT_SYMLINK_NOFOLLOW) == 0
               ? MESHSYNC_GAP_RESTORED
               : MESHSYNC_GAP_JOINED;
}
