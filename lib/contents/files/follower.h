/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the change feed of a space to keep the index up to date, and rescans the state when the
 * feed cannot say what has changed. */
#ifndef MSY_FILES_FOLLOWER_H
#define MSY_FILES_FOLLOWER_H

#include "files/common.h"

/* Returns E_STORE_VERSION if a later release wrote the worker's rows. */
meshsync_status msy_follower_open(struct msy_files_space *own);
void msy_follower_close(struct msy_files_space *own);
/* The feed may have new events. */
void msy_follower_committed(struct msy_files_space *own);
/* Applies the rules to all contents again. Call this before storing new rules. */
meshsync_status msy_follower_rejudge(struct msy_files_space *own);
/* Does a bounded amount of work, also on tags, and lowers *due_ms to the time of the next step. */
meshsync_status msy_follower_step(struct msy_files_space *own, uint64_t *due_ms);
/* True if the index reflects the state and the readable tags as of the last reported commit. */
bool msy_follower_is_idle(const struct msy_files_space *own);
/* Waits until the index reflects all commits so far. Fails like msy_files_await(). */
meshsync_status msy_follower_catch_up(struct msy_files_space *own, uint64_t deadline_ms);
/* The same, but the files of deleted tags may still count as tagged. */
meshsync_status msy_follower_await(struct msy_files_space *own, uint64_t deadline_ms);
/* While the follower is idle, the index has all commits before this position. */
const meshsync_cursor *msy_follower_end(const struct msy_files_space *own);
/* The position after the last event that was handled. */
const meshsync_cursor *msy_follower_position(const struct msy_files_space *own);

#endif
