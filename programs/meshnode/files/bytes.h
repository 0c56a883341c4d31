/* SPDX-License-Identifier: Apache-2.0 */
/* Moves the bytes of files between a command's streams and ctx->space. Each function returns an
 * exit code. */
#ifndef MESHNODE_FILES_BYTES_H
#define MESHNODE_FILES_BYTES_H

#include "values/values.h"

/* Reads the input of --file. A small input becomes a bytes value, unless an option asks for a
 * content. Any other is stored as a content, and *out is its reference. */
int bytes_receive(struct cli_context *ctx, const char *collection, struct owned_value *out);
#define BYTES_UNCONFIRMED                                                                          \
    "written, but too few peers have fetched the file; check their rules and disk space, and "     \
    "use 'meshnode wait --content --peers K' to keep waiting"
/* Waits for the acknowledgement of the commit `token`, and shows the progress of its content. */
int bytes_await_peers(struct cli_context *ctx, const meshsync_value *value, uint32_t peers,
                      const meshsync_token *token);
/* Writes the bytes of a value or content to --file, or else to standard output. No snapshot may be
 * open, because the node may be reopened to fetch them. */
int bytes_send(struct cli_context *ctx, const meshsync_value *value);
/* Copies the reference under a key, at the version --at if that is given. */
int bytes_find_reference(struct cli_context *ctx, const char *collection, const char *key,
                         struct owned_value *out);

#endif
