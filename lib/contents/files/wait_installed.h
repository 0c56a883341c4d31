/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until other devices have the files of a collection. */
#ifndef MSY_FILES_WAIT_INSTALLED_H
#define MSY_FILES_WAIT_INSTALLED_H

#include <meshsync/content.h>

/* Does the waiting of meshsync_folder_wait(), and checks the same arguments. */
meshsync_status msy_files_wait_installed(meshsync_space *space, const char *collection, uint32_t k,
                                         const meshsync_content_options *options,
                                         meshsync_error *error);

#endif
