/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a backup out of the directories whose files reach other devices. */
#ifndef MSY_ARCHIVE_BACKUP_PLACE_H
#define MSY_ARCHIVE_BACKUP_PLACE_H

#include "base/error.h"

/* Returns E_REFUSED if a synced folder or a pushed path, of any node, would publish the file. It
 * need not exist, and may be a link such as /dev/fd/N. Ignore files are read from the disk. The
 * patterns that a folder was added with count only for the folders of `node`, which may be NULL. */
meshsync_status msy_backup_check_place(meshsync_node *node, const char *file,
                                       meshsync_error *error);

#endif
