/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which keys the node's last backup has. The file holds the id of the device, and then
 * those of its spaces, each as a line in hex. If it is lost, a new backup is needed. */
#ifndef MSY_FILES_BACKUP_RECORD_H
#define MSY_FILES_BACKUP_RECORD_H

#include "base/buf.h"

#define MSY_BACKUP_RECORD_FILE "cold.backup"

meshsync_status msy_backup_record_add(struct msy_buf *lines, meshsync_bytes id);
/* Returns an errno value. */
int msy_backup_record_save(int folder_fd, meshsync_bytes lines);
/* True if the backup has the key of this device, and also this space, unless that is NULL. */
bool msy_backup_record_has(int folder_fd, const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                           const uint8_t *space);

#endif
