/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a change from a peer may reach the disk (docs/internals/folders.md). Each such
 * change has a gate, which a poll opens once the files that it waits for have arrived. */
#ifndef MSY_FOLDER_ORDER_H
#define MSY_FOLDER_ORDER_H

#include "folder/versions.h"

/* Updates the gate of a key whose versions have just been read. */
void msy_order_note(struct msy_folder *folder, const struct msy_folder_entry *entry,
                    bool needs_work);
/* Opens gates, and queues their keys. The feed must have been read to its end. `entry` is scratch
 * memory. */
void msy_order_poll(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Ends the wait of the files that match a pattern, and returns their number. */
uint64_t msy_order_get(struct msy_folder *folder, struct msy_folder_entry *entry,
                       const char *pattern);
/* Marks the versions that must wait as unavailable. Returns why the key waits, or NULL. */
const char *msy_order_withhold(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Sets the folder's reason, for a folder with pending keys. */
void msy_order_explain(struct msy_folder *folder);

#endif
