/* SPDX-License-Identifier: Apache-2.0 */
/* The file .meshsync/serial, which shows whether the directory and the folder's records belong
 * together. If they do not, a merge begins (folder/stale.h). */
#ifndef MSY_FOLDER_SERIAL_H
#define MSY_FOLDER_SERIAL_H

#include "folder/common.h"

/* Returns 0 if the directory has no serial for this collection. */
uint64_t msy_serial_read(struct msy_folder *folder);
/* Writes the file. Only with `is_new` does this create a marker file. Returns an errno value. */
int msy_serial_put(struct msy_folder *folder, uint64_t number, bool is_new);
/* Notes in the directory how far it has been synced. `renews` writes it even without progress. */
void msy_serial_write(struct msy_folder *folder, bool renews);
/* Voids the records and returns true if the directory or the node has gone back in time. `gap_ms`
 * identifies the node's last loss of history, or is 0. */
bool msy_serial_check(struct msy_folder *folder, uint64_t store_id, uint64_t gap_ms);

#endif
