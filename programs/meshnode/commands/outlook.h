/* SPDX-License-Identifier: Apache-2.0 */
/* The forecasts in the output of 'status'. */
#ifndef MESHNODE_COMMANDS_OUTLOOK_H
#define MESHNODE_COMMANDS_OUTLOOK_H

#include "cli.h"
#include "values/values.h"

/* Adds "outlook" to `line`, or prints text if that is NULL. Returns false if out of memory. */
bool outlook_report(struct cli_context *ctx, json_t *line);

#endif
