/* SPDX-License-Identifier: Apache-2.0 */
/* A merge of conflicts is a newer write, so an undo keeps it, although it only repeats values. */
#include "api/undo_merged.h"

#include <meshsync/read.h>
#include <meshsync/sync.h>
#include <meshsync/version.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "base/conflicts_job.h"
#include "base/path_encoding.h"

struct merged_search {
    const struct msy_undone *undone;
    meshsync_snapshot *snapshot;
    struct msy_pathlog log;
    char table[MESHSYNC_NAME_BYTES_MAX + 1];
    bool found;
};

/* Returns true if the row of search->table still has the value that a change wrote. */
static bool merged_is_live(const struct merged_search *search, meshsync_bytes path, uint64_t lsn)
{
    const meshsync_undo_selection *selection = search->undone->selection;
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key;
    meshsync_entry entry;
    meshsync_sibling sibling;
    if ((selection->collection != NULL && strcmp(selection->collection, search->table) != 0) ||
        !msy_path_next(&path, scratch, &key) || key.len < selection->prefix.len ||
        !msy_bytes_equal(msy_bytes(key.data, selection->prefix.len), selection->prefix) ||
        meshsync_get(search->snapshot, search->table, &(meshsync_path){&key, 1}, &entry, NULL) !=
            MESHSYNC_OK) {
        return false;
    }
    for (uint32_t i = 0; meshsync_sibling_at(search->snapshot, i, &sibling, NULL) == MESHSYNC_OK;
         i++) {
        if (sibling.lsn == lsn) {
            return true;
        }
    }
    return false;
}

static meshsync_status merged_inspect(struct merged_search *search, uint64_t lsn)
{
    const struct msy_undone *undone = search->undone;
    struct msy_pathlog_change *change = NULL;
    const meshsync_status status = msy_pathlog_change(&search->log, lsn, &change);
    for (uint32_t i = 0; status == MESHSYNC_OK && !search->found && i < change->ops_count; i++) {
        const meshsync_bytes table = change->collections[change->ops[i].collection];
        struct msy_pathlog_decoded op;
        bool copies = false;
        msy_pathlog_read(change, &change->ops[i], &op);
        for (uint32_t left = op.kills_count; left > 0 && !copies; left--) {
            struct msy_ref ref;
            uint32_t index = 0;
            uint64_t replaced = 0;
            msy_pathlog_next_kill(change, &op, &ref, &index);
            copies = msy_history_find(search->log.txn, search->log.space, &ref.actor, ref.seq, NULL,
                                      &replaced) == MESHSYNC_OK &&
                     undone->includes(undone->user, replaced);
        }
        if (copies && table.len > 0) {
            (void)snprintf(search->table, sizeof search->table, "%.*s", (int)table.len,
                           (const char *)table.data);
            search->found = merged_is_live(search, op.path, lsn);
        }
    }
    return status;
}

static void merged_describe(const struct merged_search *search, const meshsync_token *merge,
                            meshsync_undo_report *report)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char text[sizeof report->warning];
    meshsync_token_format(merge, version);
    (void)snprintf(text, sizeof text,
                   "this undo leaves values in \"%s\" that the merge of conflicts in commit %.100s "
                   "has copied; to revert them, write the earlier values again, which the history "
                   "of each merged row shows",
                   search->table, version);
    if (report->warning[0] == '\0') {
        memcpy(report->warning, text, sizeof text);
    } else {
        msy_log_write(&search->undone->space->node->log, MSY_LOG_WARN, "api", "%s", text);
    }
}

static meshsync_status merged_find(struct merged_search *search, uint64_t first_lsn,
                                   meshsync_undo_report *report, meshsync_error *error)
{
    const struct msy_undone *undone = search->undone;
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_status status =
        meshsync_history_open((meshsync_space *)undone->space->handle, NULL, NULL, &history, error);
    while (status == MESHSYNC_OK && !search->found &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK &&
           change.lsn >= first_lsn) {
        if (change.lineage == NULL || change.lineage->job == NULL ||
            strcmp(change.lineage->job, MSY_CONFLICTS_JOB) != 0 ||
            undone->includes(undone->user, change.lsn)) {
            continue;
        }
        struct msy_store_txn *txn = NULL;
        status = msy_node_begin_read(undone->space->node, &txn, error);
        if (status == MESHSYNC_OK) {
            msy_pathlog_init(&search->log, &undone->space->node->alloc, txn,
                             msy_space_in(txn, undone->space->number));
            status = merged_inspect(search, change.lsn);
            msy_pathlog_fini(&search->log);
            msy_node_end_read(txn);
        }
    }
    if (search->found) {
        merged_describe(search, &change.version, report);
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_merged_warn(const struct msy_undone *undone, const struct msy_undo *undo,
                                meshsync_undo_report *report, meshsync_error *error)
{
    struct merged_search search = {.undone = undone};
    meshsync_error inner;
    if (undo->report.left == 0 || undo->pinned != NULL) {
        return MESHSYNC_OK;
    }
    (void)msy_check_inner(&inner);
    meshsync_status status =
        meshsync_snapshot_open((meshsync_space *)undone->space->handle, &search.snapshot, &inner);
    status = status == MESHSYNC_OK ? merged_find(&search, undo->from, report, &inner) : status;
    meshsync_snapshot_close(search.snapshot);
    return msy_check_forward(status, &inner, "looking for merged rows", error);
}
