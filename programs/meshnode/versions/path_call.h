/* SPDX-License-Identifier: Apache-2.0 */
/* One call of the library for a pushed path, from the command's options to its report. */
#ifndef MESHNODE_VERSIONS_PATH_CALL_H
#define MESHNODE_VERSIONS_PATH_CALL_H

#include "files/progress.h"
#include "home_paths.h"
#include "versions/report.h"

struct path_call {
    struct cli_context *ctx;
    const char *path; /* NULL if the user gave none. */
    meshsync_workcopy_options options;
    meshsync_options node_options;
    meshsync_log_fn log; /* That of all commands. */
    meshsync_workcopy_report *report;
    meshsync_error error;
    struct progress progress;
    uint64_t phase;
    char action[96];
    const char *only[CLI_GIVEN_MAX];
    const char *peers[CLI_GIVEN_MAX];
    struct home_buffer expanded, to, storage;
};

/* These two return an exit code. The first also catches signals, and the second prints and frees
 * the reports, and then lets such a signal end the process. */
int path_begin(struct path_call *call, struct cli_context *ctx, const char *path);
int path_end(struct path_call *call, enum path_report_kind kind, meshsync_status status);
/* A meshsync_interrupt_fn, which ignores its argument. */
int32_t path_is_signalled(void *user);

#endif
