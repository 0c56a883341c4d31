/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a credential_process. */
#ifndef DRIVERS_S3_COMMAND_H
#define DRIVERS_S3_COMMAND_H

#include <meshsync/status.h>

#include "drivers/common/text.h"

/* Runs a line with the shell, and appends its output. Fails with E_REFUSED or E_CANCELLED. */
meshsync_status s3_command_run(const char *line, struct text *output, meshsync_error *error);

#endif
