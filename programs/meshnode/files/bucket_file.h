/* SPDX-License-Identifier: Apache-2.0 */
/* Makes an object at an s3:// URL the stream of a backup or a restore. This happens in the process
 * that the user started, so a running node needs no credentials. See streams.h. */
#ifndef MESHNODE_FILES_BUCKET_FILE_H
#define MESHNODE_FILES_BUCKET_FILE_H

#include "cli.h"

/* Attaches the object to ctx->io, as its input or its IO_DATA output. Returns an exit code. */
int bucket_file_open(struct cli_context *ctx, const char *url, bool reads);
/* Returns the reason why the object's stream failed, or NULL if there is no such failure. */
const meshsync_error *bucket_file_failure(const struct cli_context *ctx);
/* Completes an upload if `code` means success, and otherwise aborts it. Returns the final exit
 * code, which is `code` if no object is attached. */
int bucket_file_close(struct cli_context *ctx, int code);

#endif
