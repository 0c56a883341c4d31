/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the user why this device is not admitted to a space. */
#ifndef MESHNODE_REFUSALS_H
#define MESHNODE_REFUSALS_H

#include "cli.h"

/* Prints a warning if this device is not admitted. */
void warn_if_not_admitted(struct cli_context *ctx, meshsync_space *space);
/* The same after any command that has written to a space. */
void warn_if_write_stays_local(struct cli_context *ctx);
/* Writes the message for a wait that timed out: text, followed by the known reason, if any. */
enum { TIMEOUT_MESSAGE_BYTES = 128 + MESHSYNC_ERROR_MESSAGE_BYTES_MAX };
const char *explain_timeout(meshsync_space *space, const char *text,
                            char message[TIMEOUT_MESSAGE_BYTES]);

#endif
