/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the pins that a Git repository has outside the current checkout. The path must be open, and
 * lie in a work tree. */
#ifndef MSY_WORKCOPY_GIT_PINS_H
#define MSY_WORKCOPY_GIT_PINS_H

#include "workcopy/call.h"

/* `parent` is where the path's directory is in the worktree `top`. It need not exist. */
typedef meshsync_status (*msy_wc_worktree_fn)(void *user, const char *top, const char *parent);
/* Visits the worktrees that are present, including the current one. */
meshsync_status msy_wc_git_each_worktree(struct msy_wc_call *call, msy_wc_worktree_fn visit,
                                         void *user);

/* `id` is the id of a version, or its start. It may repeat, or belong to another path. */
typedef void (*msy_wc_pinned_fn)(void *user, meshsync_bytes id);
/* Visits the versions that are pinned by a ref, a stash, a worktree or its index, a branch or tag
 * of a remote, a commit where two branches fork, or one that a branch has and the default branch
 * lacks. An offline call asks no remote. */
meshsync_status msy_wc_git_each_pinned(struct msy_wc_call *call, msy_wc_pinned_fn visit,
                                       void *user);

#endif
