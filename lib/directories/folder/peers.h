/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the questions of meshsync_folder_wait() on other devices, and those of triggers. */
#ifndef MSY_FOLDER_PEERS_H
#define MSY_FOLDER_PEERS_H

#include "folder/thread.h"

/* Implements the hook `answer`. */
bool msy_folder_peers_answer(meshsync_space *space, const uint8_t *id);
/* Implements msy_folder_check_installed() for a node with folders. `error` is not NULL. */
meshsync_status msy_folder_peers_check(meshsync_space *space, const char *collection, uint64_t *lsn,
                                       meshsync_error *error);
/* Runs a step, and notes how far the directory has come if a peer has asked. */
uint64_t msy_folder_peers_step(struct msy_folders *folders, struct msy_folder_slot *slot);

#endif
