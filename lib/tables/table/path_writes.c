/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the links from each write of a path to the previous one. */
#include "table/path_writes.h"

meshsync_status msy_path_writes_walk(const struct msy_path_writes *walk, uint64_t lsn)
{
    const struct msy_writers_query query = {walk->view->txn, walk->view->space, walk->collection,
                                            walk->path, true};
    struct msy_writers writers;
    struct msy_pathlog log;
    meshsync_status status = MESHSYNC_OK;
    msy_pathlog_init(&log, walk->view->alloc, walk->view->txn, walk->view->space);
    msy_writers_init(&writers, walk->view->alloc);
    while (lsn != 0 && status == MESHSYNC_OK) {
        struct msy_pathlog_change *change = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_change(&log, lsn, &change);
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(change, walk->collection, walk->path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
            struct msy_pathlog_decoded op;
            msy_pathlog_read(change, &ops[i - 1], &op);
            op.kind = ops[i - 1].redacted ? MSY_OP_ERASE : op.kind;
            status = walk->visit(walk->user, change, ops[i - 1].index, &op);
        }
        if (status == MESHSYNC_OK && count == 0 && walk->searches) {
            status = msy_writers_before(&writers, &query, lsn, &lsn);
        } else {
            lsn = count > 0 && ops[0].before < lsn ? ops[0].before : 0;
        }
    }
    msy_writers_fini(&writers);
    msy_pathlog_fini(&log);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
