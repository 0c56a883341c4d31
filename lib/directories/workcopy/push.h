/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a push, and the steps that push.c delegates (docs/internals/versions.md). */
#ifndef MSY_WORKCOPY_PUSH_H
#define MSY_WORKCOPY_PUSH_H

#include "workcopy/edits.h"
#include "workcopy/versions.h"

enum { MSY_WC_BRANCH_BYTES = 512 };

/* Names of Git branches. Each may be "". */
struct msy_wc_branches {
    char current[MSY_WC_BRANCH_BYTES];
    char main[MSY_WC_BRANCH_BYTES];     /* The default branch, on which a push moves "main". */
    char recorded[MSY_WC_BRANCH_BYTES]; /* The default branch of the last such push. */
};

/* A version's depth exceeds that of its parents. Only a forged version reaches this limit, and a
 * push does not take it as a parent, so that no depth overflows. */
#define MSY_WC_DEPTH_MAX (UINT64_C(1) << 62)

struct msy_wc_push {
    struct msy_wc_call *call;
    struct msy_wc_heads heads;
    struct msy_wc_version base;    /* Marked as pruned if the node lacks it. */
    struct msy_wc_version version; /* The one to create. */
    struct msy_wc_version parent;  /* Scratch space for reading its parents. */
    struct msy_wc_edits edits;
    struct msy_wc_listing files; /* Those of the new version, with whole roots and inline data. */
    meshsync_error others;       /* Why another version is undelivered or unchecked, or OK. */
    struct msy_wc_branches branches;
    bool follows_git;  /* Concurrent changes meet in Git, and not among the heads. */
    bool is_stale;     /* The checkout does not know of "main", which therefore stays. */
    bool lacks_pinned; /* The files did not come from the pinned version. */
    bool is_first;     /* The path has a space of its own, but had no pin. */
    bool adds_path;    /* It is new to a project, as far as this working copy knows. */
    bool resumes;      /* An earlier push has not finished. */
    bool has_backlog;  /* Some earlier version may be undelivered. */
    bool trusts_base;  /* Another machine keeps the bytes of the base. */
};

/* Turns edits.files into `files`, and makes their bytes durable. */
meshsync_status msy_wc_push_store(struct msy_wc_push *push);
/* Commits until the collection holds exactly `files`, and sets version.token to that state. */
meshsync_status msy_wc_push_commit(struct msy_wc_push *push);
/* Writes the tags, the record and the head of `version` in one change. */
meshsync_status msy_wc_push_publish(struct msy_wc_push *push);

/* ---- push_project.c ---- */

/* For a path without a pin. If it belongs in the work tree's project, sets call->pin and
 * call->collection to that project, and *is_new unless an earlier push has recorded the path there.
 * Otherwise it forgets what the record says about any project. */
meshsync_status msy_wc_push_find_project(struct msy_wc_call *call, bool *is_new);
/* Replaces call->collection by one that no other path has. Needs the synced space. */
meshsync_status msy_wc_push_choose_collection(struct msy_wc_call *call);
/* Refuses a `to` that would change the storage of a whole project. */
meshsync_status msy_wc_push_check_to(struct msy_wc_call *call);
/* Records where a project's path is in its work tree, if it is new or has moved. */
meshsync_status msy_wc_push_record_path(struct msy_wc_call *call);

/* ---- push_git.c ---- */

/* Sets `branches` and `follows_git`, and detaches the version unless it should become "main". */
meshsync_status msy_wc_push_ask_git(struct msy_wc_push *push);
/* Writes a key that msy_wc_setting_get() reads. `condition` may be NULL. */
meshsync_status msy_wc_push_setting(struct msy_wc_call *call, const char *collection,
                                    const char *name, meshsync_value value,
                                    const meshsync_condition *condition);
/* Records the default branch in the space, for clones that have no origin/HEAD. */
meshsync_status msy_wc_push_record_branch(struct msy_wc_push *push);
/* Fills a zeroed struct. `answer` is a buffer for Git's output. */
meshsync_status msy_wc_branches_find(struct msy_wc_call *call, struct msy_buf *answer,
                                     struct msy_wc_branches *is);
/* Detaches the version if it could take a merged change away from "main". `ours` lists the base and
 * the merged versions. `sent` is the commit that a remote is about to accept, or NULL. */
meshsync_status msy_wc_push_spare_main(struct msy_wc_push *push, const char *const *ours,
                                       size_t ours_count, const char *sent);
/* Notes if this working copy has created the version as "main", and so may take it back. */
void msy_wc_push_remember_main(struct msy_wc_push *push);
/* Makes the base "main" and the only head, unless the push is detached. */
meshsync_status msy_wc_push_move_main(struct msy_wc_push *push);
/* Tells whether the files came from the pin. Returns E_CONFLICT if its conflict is not merged. */
meshsync_status msy_wc_push_is_pulled(struct msy_wc_push *push, bool *is_pulled);
/* Makes the pinned version the base if it equals the base, or the hashed files of `edits`. Returns
 * E_CONFLICT otherwise. */
meshsync_status msy_wc_push_adopt_pin(struct msy_wc_push *push);
/* Adds notes if "main" has stayed, or if a commit would lack the pin or have the files. */
void msy_wc_push_note_git(struct msy_wc_push *push);

#endif
