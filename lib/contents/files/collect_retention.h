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
/* Finds out whether a collection has a folder here, or has the policy that folders set: a delete
 * guard, and no TTL. Overwrites own->row. */
meshsync_status msy_retention_is_folder(struct msy_files_space *own, struct msy_store_txn *txn,
                                        meshsync_bytes collection, bool *is_folder);
/* `flags` are those of meshsync_content_clean(). */
meshsync_status msy_retention_decide(struct msy_files_space *own, struct msy_store_txn *txn,
                                     const struct msy_cstore_info *info, uint64_t flags,
                                     enum msy_retention *retention);
meshsync_status msy_retention_drop_uses(struct msy_files_space *own,
                                        const struct msy_content_root *root);

/* After a restore, a member that this node has not heard from may have references that it lacks. */
enum msy_catch_up_stage { MSY_STAGE_BEHIND, MSY_STAGE_HEARD_SOME, MSY_STAGE_HEARD_ALL };
enum msy_catch_up_stage msy_retention_catch_up(const struct msy_files_space *own);
/* True if a content was recovered from the cold tier, and all changes from before its upload are
 * here again. */
bool msy_retention_has_upload_version(const struct msy_files_space *own,
                                      const struct msy_content_root *root);

#endif
