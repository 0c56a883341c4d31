/* SPDX-License-Identifier: Apache-2.0 */
/* Works out what retains a content, and drops the uses of one that is gone. */
#ifndef MSY_FILES_COLLECT_RETENTION_H
#define MSY_FILES_COLLECT_RETENTION_H

#include "files/common.h"

enum msy_retention {
    MSY_RETAIN_COPY,     /* Keep it in the store, since a user's file could be overwritten. */
    MSY_RETAIN_ANYWHERE, /* Leave it as it is. */
    MSY_RETAIN_IF_ROOM,
    MSY_RETAIN_NOT
};

uint64_t msy_retention_now(const struct msy_files_space *own);
/* `flags` are those of meshsync_content_clean(). */
meshsync_status msy_retention_decide(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_cstore_info *info, uint64_t flags,
                                     enum msy_retention *retention);
meshsync_status msy_retention_drop_uses(struct msy_files_space *own,
                                        const struct msy_content_root *root);

/* False while a restored node may lack changes that need a content whose only copy is cold. */
bool msy_retention_is_caught_up(const struct msy_files_space *own);

#endif
