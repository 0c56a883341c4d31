/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps s3:// URLs out of the arguments that are local paths. */
#ifndef MESHNODE_FILES_LOCAL_PATHS_H
#define MESHNODE_FILES_LOCAL_PATHS_H

#include "cli.h"

/* Refuses a URL wherever the command's synopsis has a file or a directory. */
int local_paths_check(struct cli_context *ctx);

#endif
