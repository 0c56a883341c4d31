/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for fetching contents from a relay or a storage. */
#ifndef MSY_FILES_RELAYED_FETCH_H
#define MSY_FILES_RELAYED_FETCH_H

#include "files/relayed.h"

/* A connected peer is usually nearer and cheaper. */
bool msy_relayed_has_peer(const struct msy_files_space *own, const struct msy_content_root *root);
/* True if a content that was asked for is still wanted. */
bool msy_relayed_is_awaited(const struct msy_files_space *own, const struct msy_cstore_info *info);
/* True if this many bytes of a queued content fit, and it is unlikely to be ignored. */
bool msy_relayed_admits(struct msy_files_space *own, const struct msy_cstore_info *info,
                        uint64_t bytes);
/* Stores a verified list node or chunk, unless the content was erased meanwhile. */
meshsync_status msy_relayed_store(struct msy_files_space *own, const struct msy_content_root *root,
                                  const struct msy_tree_item *item, meshsync_bytes bytes,
                                  bool *is_complete);

#endif
