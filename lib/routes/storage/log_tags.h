/* SPDX-License-Identifier: Apache-2.0 */
/* Gets the data of tags whose history this node has discarded, but the storage's log still has. */
#ifndef MSY_STORAGE_LOG_TAGS_H
#define MSY_STORAGE_LOG_TAGS_H

#include "storage/state.h"

/* Call it after reading the log, and before asking the other members. It makes no request unless a
 * tag's data is missing. The data may stay missing, so it fails only if the session must stop. */
meshsync_status msy_storage_log_find_tags(struct msy_storage *storage, meshsync_error *error);
/* If a tag's data is missing and `info` has no other problem, names the tag. Needs an open view. */
void msy_storage_describe_tags(const struct msy_storage *storage, meshsync_storage_info *info);

#endif
