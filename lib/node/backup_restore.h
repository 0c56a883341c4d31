/* SPDX-License-Identifier: Apache-2.0 */
/* Backups, which store a whole node in one file (docs/internals/backup-format.md). The file has
 * three parts: a 4,096-byte header, a consistent copy of the store, and a chained hash over both.
 * The header contains the secret seed of the node's key pair. */
#ifndef MSY_NODE_BACKUP_RESTORE_H
#define MSY_NODE_BACKUP_RESTORE_H

#include "node/common.h"

meshsync_status msy_backup_write(meshsync_node *node, const char *file, meshsync_error *error);
/* Copies the store into a regular file, after the place of the header, and fills in `header`. */
enum { MSY_BACKUP_HEADER_BYTES = 4096 };
meshsync_status msy_backup_copy(meshsync_node *node, int fd, uint8_t *header,
                                meshsync_error *error);
/* Restores a backup into folder, which must be empty or not exist. */
meshsync_status msy_backup_restore(const char *file, const char *folder, meshsync_error *error);
/* Renames the files of a damaged store within their folder, so that a new store can be created. */
meshsync_status msy_backup_set_aside(const char *folder, meshsync_error *error);

#endif
