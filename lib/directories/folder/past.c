/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the history of a key in one transaction, and summarizes it. */
#include "folder/past.h"

#include "base/path_encoding.h"
#include "state/key_history.h"

static meshsync_status past_walk(struct msy_keylog *log, struct msy_store_txn *txn,
                                 uint64_t changes_max, struct msy_past *found)
{
    meshsync_history_change change;
    meshsync_status status = msy_erasure_filter_update(&log->erasures, log->alloc, txn, log->space);
    for (uint64_t i = 0; i < changes_max && status == MESHSYNC_OK &&
                         (status = msy_keylog_next(log, txn, &change, NULL)) == MESHSYNC_OK;
         i++) {
        const int32_t type = change.ops_count > 0 ? change.ops[0].type : MESHSYNC_EVENT_DELETE;
        found->exists = true;
        found->has_erasure |= change.erasure != 0 || type == MESHSYNC_EVENT_ERASED;
        if (i == 0 && type == MESHSYNC_EVENT_DELETE) {
            found->deletion_hlc = change.hlc;
            found->deleter = msy_get_be64(change.device);
        }
        if (type == MESHSYNC_EVENT_PUT) {
            found->puts += found->puts == i;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status past_query(struct msy_folder *folder, const struct msy_keylog_query *of,
                                  uint64_t changes_max, struct msy_past *found)
{
    struct msy_keylog *log = msy_new(folder->alloc, sizeof *log);
    if (log == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = msy_keylog_init(log, folder->alloc, of, NULL);
    if (status == MESHSYNC_OK) {
        msy_keylog_narrow(log, &folder->space->node->change_indexes);
        status = past_walk(log, of->txn, changes_max, found);
    }
    msy_keylog_fini(log);
    msy_free(folder->alloc, log, sizeof *log);
    return status;
}

struct msy_past msy_past_read(struct msy_folder *folder, meshsync_bytes key, uint64_t changes_max)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_keylog_query of = {.collection = msy_key_name(folder->collection),
                                  .path = {path, 0}};
    struct msy_past found = {.puts = 0};
    meshsync_status status =
        msy_path_append(path, &of.path.len, sizeof path, key) ? MESHSYNC_OK : MESHSYNC_E_LIMIT;
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_long_read(folder->space->node, &of.txn, NULL);
    }
    if (status == MESHSYNC_OK) {
        of.space = msy_space_in(of.txn, folder->space->number);
        status = past_query(folder, &of, changes_max, &found);
        msy_node_end_read(of.txn);
    }
    (void)msy_rows_check(&folder->rows, status, NULL);
    return found;
}
