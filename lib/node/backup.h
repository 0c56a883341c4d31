/* SPDX-License-Identifier: Apache-2.0 */
/* Backups: a whole node in one file (docs/guides/backup.md). A header of 4,096 bytes with the
 * identity's seed, a consistent copy of the store, and a chained hash over both. */
#ifndef MSY_NODE_BACKUP_H
#define MSY_NODE_BACKUP_H

#include "node/common.h"

meshsync_status msy_backup_write(meshsync_node *node, const char *file, meshsync_error *error);
/* folder must be empty or missing. */
meshsync_status msy_backup_restore(const char *file, const char *folder, meshsync_error *error);
/* Moves a damaged store aside, within its folder. */
meshsync_status msy_backup_set_aside(const char *folder, meshsync_error *error);

#endif
