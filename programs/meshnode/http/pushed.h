/* SPDX-License-Identifier: Apache-2.0 */
/* The forms of 'log' and 'diff' that take a space, because a request may name no path. */
#ifndef MESHNODE_HTTP_PUSHED_H
#define MESHNODE_HTTP_PUSHED_H

#include "cli.h"

/* Returns the command "versions" or "versions diff", or NULL. */
const struct cli_command *http_pushed_command(const char *name);

#endif
