/* SPDX-License-Identifier: Apache-2.0 */
/* What meshnode needs to know about a folder beyond the public API. */
#ifndef MSY_FOLDER_FOLDER_H
#define MSY_FOLDER_FOLDER_H

#include <meshsync/folder.h>

#include "files/ignore.h"

/* Copies the option `ignore` to `text`, which has MSY_IGNORE_BYTES_MAX + 1 bytes. */
meshsync_status msy_folder_copy_patterns(meshsync_space *space, const char *collection, char *text,
                                         meshsync_error *error);

#endif
