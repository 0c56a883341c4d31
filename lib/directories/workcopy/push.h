/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a push, and the steps that push.c delegates (docs/internals/versions.md). */
#ifndef MSY_WORKCOPY_PUSH_H
#define MSY_WORKCOPY_PUSH_H

#include "workcopy/edits.h"
#include "workcopy/versions.h"

struct msy_wc_push {
    struct msy_wc_call *call;
    struct msy_wc_heads heads;
    struct msy_wc_version base;    /* Marked as pruned if the node lacks it. */
    struct msy_wc_version version; /* The one to create. */
    struct msy_wc_version parent;  /* Scratch space for reading its parents. */
    struct msy_wc_edits edits;
    struct msy_wc_listing files; /* Those of the new version, with whole roots and inline data. */
    meshsync_error others;       /* Why another version is undelivered or unchecked, or OK. */
    bool is_first;               /* The path has a space, but had no pin. */
    bool resumes;                /* An earlier push has not finished. */
    bool has_backlog;            /* Some earlier version may be undelivered. */
    bool trusts_base;            /* Another machine keeps the bytes of the base. */
};

/* Turns edits.files into `files`, and makes their bytes durable. */
meshsync_status msy_wc_push_store(struct msy_wc_push *push);
/* Commits until the collection holds exactly `files`, and sets version.token to that state. */
meshsync_status msy_wc_push_commit(struct msy_wc_push *push);
/* Writes the tags, the record and the head of `version` in one change. */
meshsync_status msy_wc_push_publish(struct msy_wc_push *push);

#endif
