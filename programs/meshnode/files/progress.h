/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the progress of a long transfer on standard error: as one updating line on a terminal,
 * and with --verbose as a line per second elsewhere. It also cancels the transfer when the client
 * disconnects or the node stops. */
#ifndef MESHNODE_FILES_PROGRESS_H
#define MESHNODE_FILES_PROGRESS_H

#include "cli.h"

/* How long a transfer may stall if --timeout is not given. */
enum { PROGRESS_STALL_MS = 30000 };

struct progress {
    struct cli_context *ctx;
    const char *action;               /* Such as "fetching". */
    meshsync_content_options options; /* For library calls. It points to this struct. */
    uint64_t begin_ms;
    uint64_t deadline_ms; /* From --timeout, or UINT64_MAX. */
    uint64_t due_ms;      /* When to report next. */
    uint64_t awake_ms;    /* When the command last reported or checked its time. */
    uint64_t resumed_ms;  /* When it last continued after a suspension, or 0. */
    bool visible;         /* True if the terminal shows an unfinished line. */
};

/* Starts the clock and reads --timeout. Returns an exit code. */
int progress_begin(struct progress *progress, struct cli_context *ctx, const char *action);
/* Returns the options for the next library call, with the time that remains. */
const meshsync_content_options *progress_options(struct progress *progress);
/* Reports `now` if a report is due. Returns false if the command must stop. */
bool progress_report(struct progress *progress, const meshsync_content_progress *now);
/* Returns true if a transfer of the node has made progress within PROGRESS_STALL_MS. */
bool progress_is_moving(struct cli_context *ctx);
/* Returns true if --timeout has passed or, without it, nothing has moved for too long. */
bool progress_is_late(struct progress *progress, uint64_t moved_ms);
/* Returns true for PROGRESS_STALL_MS after the process was suspended, so that it can reconnect. */
bool progress_was_suspended(struct progress *progress);
/* Returns true if a library call has timed out only because the process was suspended. */
bool progress_should_repeat(struct progress *progress, meshsync_status status);
/* Derives the rate and the time left from the bytes done since progress_begin(). */
void progress_estimate(const struct progress *progress, meshsync_content_progress *now);
/* Erases the progress line. Call this before printing anything else. */
void progress_clear(struct progress *progress);
/* Erases the progress line, reports a failure, and returns the exit code. */
int progress_end(struct progress *progress, meshsync_status status, const meshsync_error *error);

#endif
