/* SPDX-License-Identifier: Apache-2.0 */
/* The command behind the route that counts keys and files. */
#ifndef MESHNODE_HTTP_COUNTS_H
#define MESHNODE_HTTP_COUNTS_H

#include "cli.h"

extern const struct cli_command http_counts_command;

#endif
