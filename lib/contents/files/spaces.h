/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes the contents of a space. A space stays in memory while anything uses it. */
#ifndef MSY_FILES_SPACES_H
#define MSY_FILES_SPACES_H

#include "files/common.h"

/* Finds or opens a space. The owning process creates its store if necessary, and must have started
 * the worker. */
meshsync_status msy_files_space_open(meshsync_space *space, struct msy_files_space **out,
                                     meshsync_error *error);
/* Takes a space out of service. Call msy_files_release() afterwards. */
void msy_files_space_detach(struct msy_files_space *own);
/* The next two need no turn. Releasing accepts NULL. */
bool msy_files_space_exists(const meshsync_space *space);
void msy_files_release(struct msy_files_space *own);
/* Reads own->rules from the index. */
meshsync_status msy_files_load_rules(struct msy_files_space *own);

#endif
