/* SPDX-License-Identifier: Apache-2.0 */
/* The evidence that a share is current. After each comparison with its source, the sharer commits a
 * confirmation, and a clone awaits one whose comparison began after the clone did. See
 * docs/internals/shares.md. */
#ifndef MESHNODE_SHARE_CONFIRMATION_H
#define MESHNODE_SHARE_CONFIRMATION_H

#include "share/source.h"

/* It starts as zeros. */
struct confirmation_wait {
    int64_t known_ms;  /* Identifies the confirmation that the node had before the command. */
    int64_t start_ms;  /* The command's start by the sharer's clock, or 0 if unknown. */
    int64_t request;   /* The HLC of the first request, or 0. */
    uint64_t heard_ms; /* When the wait began, or the notice last changed. */
    uint64_t ask_ms;   /* When to send a request. */
    char notice[MSY_SOURCE_NOTICE_BYTES];
    char problem[MSY_SOURCE_NOTICE_BYTES];
    bool fails;
    bool was_online; /* True if the node ran before the command, so no new session begins. */
    enum { CONFIRMATION_AWAITED, CONFIRMATION_ARRIVED, CONFIRMATION_MISSING } state;
};

/* Call this before the node goes online, if it already has the space. */
void confirmation_prepare(struct confirmation_wait *wait, meshsync_space *space);
/* Returns true while a clone that has caught up must still wait. */
bool confirmation_is_awaited(struct confirmation_wait *wait, struct sharing *sharing);
/* Reports a problem of the source, or the lack of a confirmation. Returns an exit code. */
int confirmation_report(const struct confirmation_wait *wait, struct cli_context *ctx);

/* For 'sync', which began at the monotonic `begin_ms`: adds rounds to the report until the
 * connected sharers have confirmed their shares. With 0 it adds none. Names the shares that stay
 * unconfirmed, and sets *differs if a connected sharer may have other data. */
meshsync_status confirmations_sync(const struct progress *progress, uint64_t begin_ms,
                                   meshsync_sync_report *report, bool *differs,
                                   meshsync_error *error);

#endif
