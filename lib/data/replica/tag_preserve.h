/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps pinned tags unchanged while the state changes. Before a leaf is overwritten, what the tags
 * have at its path is recorded in the archive (log/tag_archive.h). */
#ifndef MSY_REPLICA_TAG_PRESERVE_H
#define MSY_REPLICA_TAG_PRESERVE_H

#include "state/state.h"

enum { MSY_TAG_QUEUE_KEY_BYTES = 17 };

struct msy_preserver {
    uint32_t
        space; /* The space whose table is loaded. Set it to 0 if the table may have changed. */
    uint32_t warned; /* The space whose damaged table has been logged. */
    uint64_t bound;  /* The highest bound in the table. */
    const struct msy_log *log;
    struct msy_buf table, row;
    struct msy_leaf old;
    struct msy_tag_set affected, listed, holders;
};

void msy_preserver_init(struct msy_preserver *preserver, struct msy_alloc *alloc);
void msy_preserver_fini(struct msy_preserver *preserver);
/* Call this before writing `leaf` at a key of the STATE table. */
meshsync_status msy_preserve(struct msy_preserver *preserver, struct msy_store_txn *txn,
                             meshsync_bytes key, const struct msy_leaf *leaf);

#endif
