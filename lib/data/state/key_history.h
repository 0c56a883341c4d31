/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the changes that touched a path or its descendants, in reverse log order. The
 * iterator holds no transaction between steps. It remembers only LSNs, which never change. */
#ifndef MSY_STATE_KEY_HISTORY_H
#define MSY_STATE_KEY_HISTORY_H

#include <meshsync/version.h>

#include "leaf/path_history.h"
#include "state/erasure_mask.h"
#include "wire/change_lineage.h"

/* Maximum number of paths at and below the requested path. Each needs 8 bytes. */
enum { MSY_KEYLOG_PATHS_MAX = 1 << 20 };

struct msy_keylog {
    struct msy_alloc *alloc;
    uint32_t space;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;
    uint64_t *lsns; /* Max-heap of the changes that are still to be returned. */
    uint32_t lsns_count, lsns_cap;
    uint64_t unread;    /* The history of a space continues at this LSN. */
    const char **names; /* Its current change's collections, which point into `copy`. */
    uint32_t names_count, names_cap;
    struct msy_buf copy;
    struct msy_pathlog pathlog;
    struct msy_focus focus;
    struct msy_erasure_filter erasures; /* Hides values only if the caller updates it. */
    meshsync_history_op *ops;
    uint32_t ops_count, ops_cap;
    struct msy_lineage_storage lineage_buf;
    meshsync_lineage lineage;
    char device_name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* The path whose history is requested. All members are borrowed. */
struct msy_keylog_query {
    struct msy_store_txn *txn;
    uint32_t space;
    meshsync_bytes collection; /* Collection name, or empty for the history of the space. */
    meshsync_bytes path;       /* Encoded path. Without a collection, of a control record. */
};
/* Initializes the iterator. Returns E_NOT_FOUND if the collection does not exist, or E_LIMIT if
 * there are too many paths. Every failure sets an error message. After a failure, only
 * msy_keylog_fini() may be called. */
meshsync_status msy_keylog_init(struct msy_keylog *keylog, struct msy_alloc *alloc,
                                const struct msy_keylog_query *of, meshsync_error *error);
/* Leaves the ops of other keys out of keylog->pathlog, so that the size of a change does not
 * determine the cost. The iterator borrows `indexes`. */
void msy_keylog_narrow(struct msy_keylog *keylog, struct msy_change_indexes *indexes);
void msy_keylog_fini(struct msy_keylog *keylog);
/* Gets the next change, whose pointers are valid until the next call. Returns E_END after the
 * last. */
meshsync_status msy_keylog_next(struct msy_keylog *keylog, struct msy_store_txn *txn,
                                meshsync_history_change *change, meshsync_error *error);

#endif
