/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the user why this device is not admitted to a space. */
#ifndef MESHNODE_ADMISSION_WARNINGS_H
#define MESHNODE_ADMISSION_WARNINGS_H

#include "cli.h"

/* Prints a warning if this device is not admitted. */
void warn_if_not_admitted(struct cli_context *ctx, meshsync_space *space);
/* Calls warn_if_not_admitted() if the command wrote changes that peers should receive. */
void warn_if_write_stays_local(struct cli_context *ctx);
/* Builds the message for a wait that timed out: `text`, followed by the reason why this device is
 * not admitted, if one is known. Returns message. */
enum { TIMEOUT_MESSAGE_BYTES = 128 + MESHSYNC_ERROR_MESSAGE_BYTES_MAX };
const char *explain_timeout(meshsync_space *space, const char *text,
                            char message[TIMEOUT_MESSAGE_BYTES]);

#endif
