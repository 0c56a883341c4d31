/* SPDX-License-Identifier: Apache-2.0 */
/* The cold tier (lib/contents/cold) of one space. */
#ifndef MSY_FILES_COLD_SPACE_H
#define MSY_FILES_COLD_SPACE_H

#include "cold/cold.h"
#include "files/common.h"
#include "node/cold_record.h"

/* Gets the path of the file that names the space's objects. Returns true if it exists. */
bool msy_cold_space_is_named(meshsync_space *space, char path[MSY_FILES_PATH_BYTES_MAX]);
/* Finds out whether a tier may have objects of the space, whatever the index says. */
meshsync_status msy_cold_space_has_tier(meshsync_space *space, bool *has_tier,
                                        meshsync_error *error);

/* Records that a restored node has found its tier, or has given it up. */
meshsync_status msy_cold_space_end_search(const meshsync_node *node, meshsync_error *error);

/* Gives a space the node's tier, if it has one. */
meshsync_status msy_cold_space_open(struct msy_files_space *own);
/* Answers a COLD_READ request. Needs no turn. */
meshsync_status msy_cold_space_serve(struct msy_files_space *own,
                                     const struct msy_content_root *root,
                                     struct msy_cstore_range range, struct msy_buf *reply);

/* True if the index places the content in the tier, and an attached tier has been scanned. That
 * suffices for a caller that gives up no other copy. */
bool msy_cold_space_lists(struct msy_files_space *own, const struct msy_cstore_info *info);
/* True if a peer may rely on the content's copy in the tier. That needs a backup of the key. */
bool msy_cold_space_holds(struct msy_files_space *own, const struct msy_cstore_info *info);
/* Returns the bytes that uploads will free, and adds the signs of their progress to *activity. */
uint64_t msy_cold_space_unsent(struct msy_files_space *own, uint64_t *activity);
/* Says in `state` whether a wait for missing contents depends on the tier. */
void msy_cold_space_explain(struct msy_files_space *own, bool is_queue,
                            struct msy_files_state *state);
/* Changes whenever the tier makes progress. */
uint64_t msy_cold_space_activity(const struct msy_cold_state *state);

#endif
