/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the reports of push, pull and their relatives as text or JSON. */
#ifndef MESHNODE_VERSIONS_REPORT_H
#define MESHNODE_VERSIONS_REPORT_H

#include <meshsync/workcopy.h>

#include "cli.h"

enum path_report_kind {
    PATH_REPORT_PROJECT,
    PATH_REPORT_PUSH,
    PATH_REPORT_PULL,
    PATH_REPORT_STATUS,
    PATH_REPORT_LOG,
    PATH_REPORT_DIFF,
    PATH_REPORT_PRUNE,
    PATH_REPORT_READ /* Only the notes. */
};

/* Both return an exit code. */
int path_report_print(struct cli_context *ctx, enum path_report_kind kind,
                      const meshsync_workcopy_report *report);
/* Prints an error with the files and versions at fault. `report` may be NULL. */
int path_report_fail(struct cli_context *ctx, const meshsync_error *error,
                     const meshsync_workcopy_report *report);
/* Prints one line of text for each version. */
void path_report_versions(struct cli_context *ctx, enum io_stream stream,
                          const meshsync_workcopy_report *report);
/* Prints a note of a running call, which its report then does not repeat. */
void path_report_note_now(struct cli_context *ctx, const char *note);

#endif
