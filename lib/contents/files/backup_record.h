/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which keys the node's last backup has. The file holds a line for the device, and one
 * for each of its spaces. If it is lost, a new backup is needed. */
#ifndef MSY_FILES_BACKUP_RECORD_H
#define MSY_FILES_BACKUP_RECORD_H

#include "base/buf.h"

#define MSY_BACKUP_RECORD_FILE "cold.backup"

/* Both pointers are ids. A NULL `space` stands for the key of the device. */
meshsync_status msy_backup_record_add(struct msy_buf *lines, const uint8_t *device,
                                      const uint8_t *space);
bool msy_backup_record_has(int folder_fd, const uint8_t *device, const uint8_t *space);
/* Returns an errno value. */
int msy_backup_record_save(int folder_fd, meshsync_bytes lines);

#endif
