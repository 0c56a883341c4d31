/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for files that commands other than 'content want' set. */
#ifndef MESHNODE_FILES_WANT_H
#define MESHNODE_FILES_WANT_H

#include "cli.h"

/* Makes ctx->space fetch tagged versions only on demand. Returns an exit code. */
int want_only_current(struct cli_context *ctx);

#endif
