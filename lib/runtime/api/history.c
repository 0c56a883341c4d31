/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that open snapshots of earlier versions and list the past changes to a path. */
#include <meshsync/version.h>

#include <string.h>

#include "api/check_arguments.h"
#include "base/interrupt.h"
#include "node/keep_lineage.h"

/* ---- Snapshots ---- */

static meshsync_status version_find(meshsync_space *space, const char *version, struct msy_cut *cut,
                                    meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_resolve_version(txn, msy_space_in(txn, space->number), version, cut,
                                     msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "finding the version", error);
        msy_node_end_read(txn);
    }
    return status;
}

static meshsync_status version_open_previous(meshsync_space *space, meshsync_snapshot **made,
                                             meshsync_error *error)
{
    meshsync_status status = msy_snapshot_new(space, NULL, made, error);
    if (status == MESHSYNC_OK && (status = msy_snapshot_show_kept(*made, error)) != MESHSYNC_OK) {
        msy_snapshot_free(*made);
    }
    return status;
}

static meshsync_status version_open(meshsync_space *space, const char *version, struct msy_cut *cut,
                                    meshsync_snapshot **made, meshsync_error *error)
{
    enum { ATTEMPTS_MAX = 4 };
    for (int attempt = 1;; attempt++) {
        meshsync_error rewind_error = {.status = MESHSYNC_OK};
        meshsync_status status = version_find(space, version, cut, error);
        if (status == MESHSYNC_OK) {
            /* Open the snapshot after resolving the version, so that the snapshot contains all of
             * the version's changes. */
            status = msy_snapshot_new(space, NULL, made, error);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = msy_snapshot_rewind(*made, cut, &rewind_error);
        if (status == MESHSYNC_OK) {
            return status;
        }
        msy_snapshot_free(*made);
        if (status != MESHSYNC_E_FORGOTTEN || attempt == ATTEMPTS_MAX) {
            return msy_fail_from(error, status, &rewind_error, "%s", rewind_error.message);
        }
        /* Reconciliation ran between the two steps. The version may still be readable. */
        msy_cut_fini(cut);
        msy_cut_init(cut, &space->node->alloc);
    }
}

meshsync_status meshsync_snapshot_open_at(meshsync_space *space, const char *version,
                                          meshsync_snapshot **snapshot, meshsync_error *error)
{
    meshsync_snapshot *made = NULL;
    struct msy_cut cut;
    meshsync_status status = msy_check_given(snapshot, "snapshot", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *snapshot = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(version, "version", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cut_init(&cut, &space->node->alloc);
    const meshsync_status tag = strcmp(version, MESHSYNC_PREVIOUS_COPY) == 0
                                    ? version_find(space, version, &cut, NULL)
                                    : MESHSYNC_OK;
    status = tag == MESHSYNC_E_NOT_FOUND || tag == MESHSYNC_E_INVALID
                 ? version_open_previous(space, &made, error)
                 : version_open(space, version, &cut, &made, error);
    msy_cut_fini(&cut);
    if (status == MESHSYNC_OK) {
        *snapshot = (meshsync_snapshot *)made->handle;
    }
    return status;
}

/* The positions are those of `kept`, or LSNs if that is NULL. */
static meshsync_status version_locate(meshsync_space *space, struct msy_kept *kept,
                                      const char *version, struct msy_location *found,
                                      meshsync_version_position *position, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_check_given(version, "version", error);
    status = status == MESHSYNC_OK && found->count > 0
                 ? msy_check_given(found->bounds, "bounds", error)
                 : status;
    status = status == MESHSYNC_OK ? msy_check_given(position, "position", error) : status;
    status = status == MESHSYNC_OK ? msy_check_result(position, "position", error) : status;
    status = status == MESHSYNC_OK ? msy_node_begin_long_read(space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    if (kept != NULL) {
        kept->txn = txn;
        kept->space = number;
        status = msy_kept_locate(kept, version, found, msy_check_inner(&inner));
    } else {
        status = msy_resolve_locate(txn, number, version, found, msy_check_inner(&inner));
        if (status == MESHSYNC_OK && found->count == 0 &&
            msy_resolve_is_tag(txn, number, version)) {
            status = msy_tag_count_old(txn, &space->node->alloc, number, version,
                                       &found->at.old_changes);
        }
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(position, &found->at, sizeof found->at, "position", error)
               : msy_check_forward(status, &inner, "finding the version", error);
}

meshsync_status meshsync_version_locate(meshsync_space *space, const char *version,
                                        meshsync_version_bound *bounds, size_t count,
                                        meshsync_version_position *position, meshsync_error *error)
{
    struct msy_location found = {.bounds = bounds, .count = count};
    const meshsync_status status = msy_check_space(space, &space, error);
    return status == MESHSYNC_OK ? version_locate(space, NULL, version, &found, position, error)
                                 : status;
}

/* ---- Histories ---- */

struct meshsync_history {
    struct msy_owned owned; /* Must be the first member. */
    void *handle;           /* The application's handle. */
    meshsync_space *space;
    struct msy_exclusive exclusive;
    struct msy_keylog trace;
    struct msy_kept kept; /* In use if kept.has_commits. */
};

static void history_release(struct msy_owned *owned)
{
    meshsync_history *history = (meshsync_history *)(void *)owned;
    struct msy_alloc *alloc = &history->space->node->alloc;
    msy_handle_end(history->handle, history->space->node->finishing);
    msy_keylog_fini(&history->trace);
    msy_kept_fini(&history->kept);
    msy_free(alloc, history, sizeof *history);
}

static meshsync_status history_start(meshsync_history *history, const char *collection,
                                     meshsync_bytes path, meshsync_error *error)
{
    meshsync_space *space = history->space;
    const meshsync_bytes name = meshsync_bytes_of(collection);
    struct msy_store_txn *txn = NULL;
    meshsync_error inner;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_keylog_query of = {
        .txn = txn, .space = msy_space_in(txn, space->number), .collection = name, .path = path};
    status = msy_keylog_init(&history->trace, &space->node->alloc, &of, msy_check_inner(&inner));
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        msy_keylog_fini(&history->trace);
    } else {
        msy_keylog_narrow(&history->trace, &space->node->change_indexes);
    }
    return msy_check_forward(status, &inner, "opening the history", error);
}

meshsync_status meshsync_history_open(meshsync_space *space, const char *collection,
                                      const meshsync_path *path, meshsync_history **history,
                                      meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes at = {encoded, 0};
    const bool whole = collection == NULL && path == NULL;
    meshsync_status status = msy_check_given(history, "history", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *history = NULL;
    status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK && !whole) {
        status = msy_check_name(collection, "collection name", error);
    }
    if (status == MESHSYNC_OK && !whole) {
        status = msy_check_path(path, encoded, &at, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_history *made = (meshsync_history *)msy_new(&space->node->alloc, sizeof *made);
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->space = space;
    msy_kept_init(&made->kept, &space->node->alloc);
    made->owned.release = history_release;
    made->handle = msy_handle_new(MSY_HANDLE_HISTORY, made);
    status = made->handle != NULL ? history_start(made, collection, at, error)
                                  : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    if (status != MESHSYNC_OK) {
        msy_handle_end(made->handle, false);
        msy_free(&space->node->alloc, made, sizeof *made);
        return status;
    }
    msy_node_own(space->node, &made->owned);
    *history = (meshsync_history *)made->handle;
    return MESHSYNC_OK;
}

meshsync_status meshsync_history_open_kept(meshsync_space *space, meshsync_history **history,
                                           meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = meshsync_history_open(space, NULL, NULL, history, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_history *made = msy_handle_get(*history, MSY_HANDLE_HISTORY, &status, error);
    status =
        status == MESHSYNC_OK ? msy_node_begin_long_read(made->space->node, &txn, error) : status;
    if (status == MESHSYNC_OK) {
        meshsync_error inner;
        made->kept.has_commits = true;
        made->kept.device = made->space->node->id;
        status = msy_kept_load(&made->kept, txn, msy_space_in(txn, made->space->number));
        status = status == MESHSYNC_OK ? msy_kept_arrange(&made->kept) : status;
        msy_node_end_read(txn);
        status = msy_check_forward(status, msy_check_inner(&inner), "reading the lineage", error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_history_close(*history);
        *history = NULL;
    }
    return status;
}

meshsync_status meshsync_history_locate(meshsync_history *history, const char *version,
                                        meshsync_version_bound *bounds, size_t count,
                                        meshsync_version_position *position, meshsync_error *error)
{
    struct msy_location found = {.bounds = bounds, .count = count};
    meshsync_status status = MESHSYNC_OK;
    history = (meshsync_history *)msy_handle_get(history, MSY_HANDLE_HISTORY, &status, error);
    status = status == MESHSYNC_OK ? msy_check_space_here(history->space, error) : status;
    status = status == MESHSYNC_OK ? msy_exclusive_acquire(&history->exclusive, "history", error)
                                   : status;
    if (status == MESHSYNC_OK) {
        status = version_locate(history->space, &history->kept, version, &found, position, error);
        msy_exclusive_release(&history->exclusive);
    }
    return status;
}

static meshsync_status history_step(meshsync_history *history, meshsync_history_change *change,
                                    meshsync_error *error)
{
    meshsync_node *node = history->space->node;
    struct msy_store_txn *txn = NULL;
    meshsync_history_change full;
    meshsync_error inner;
    /* A step in the history of a space makes too few reads for the store to poll. */
    meshsync_status status = history->trace.unread > 0 ? msy_interrupt_poll(error) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_node_begin_long_read(node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_check_inner(&inner);
    if (history->trace.lsns_count > 0) {
        status = msy_erasure_filter_update(&history->trace.erasures, &node->alloc, txn,
                                           history->trace.space);
    }
    history->kept.txn = txn;
    if (status == MESHSYNC_OK) {
        status = history->kept.has_commits
                     ? msy_kept_next(&history->kept, &history->trace, &full, &inner)
                     : msy_keylog_next(&history->trace, txn, &full, &inner);
    }
    msy_node_end_read(txn); /* The transaction can end now, because the result points into
                               history->trace and not into the store. */
    return status == MESHSYNC_OK
               ? msy_check_write_sized(change, &full, sizeof full, "change", error)
               : msy_check_forward(status, &inner, "history", error);
}

meshsync_status meshsync_history_next(meshsync_history *history, meshsync_history_change *change,
                                      meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    history = (meshsync_history *)msy_handle_get(history, MSY_HANDLE_HISTORY, &status, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space_here(history->space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(change, "change", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_result(change, "change", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_exclusive_acquire(&history->exclusive, "history", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = history_step(history, change, error);
    msy_exclusive_release(&history->exclusive);
    return status;
}

void meshsync_history_close(meshsync_history *history)
{
    meshsync_status status = MESHSYNC_OK;
    history = (meshsync_history *)msy_handle_get(history, MSY_HANDLE_HISTORY, &status, NULL);
    /* If another call is using the history, do nothing. The history is then freed when the node
     * closes. */
    if (history != NULL && msy_node_check(history->space->node, NULL) == MESHSYNC_OK &&
        msy_exclusive_acquire(&history->exclusive, "history", NULL) == MESHSYNC_OK) {
        msy_node_disown(history->space->node, &history->owned);
        history_release(&history->owned);
    }
}
