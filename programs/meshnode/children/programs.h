/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the programs that meshnode starts, and prepares their environment. */
#ifndef MESHNODE_CHILDREN_PROGRAMS_H
#define MESHNODE_CHILDREN_PROGRAMS_H

#include "bucket/program.h"

#define PROGRAM_NODE "MESHNODE_DIR="

/* Returns the node's environment without the socket on which it reports to systemd. `node`
 * replaces the entry for the node's directory, unless it is NULL. The caller frees the array. */
char **program_environment(char *node);

#endif
