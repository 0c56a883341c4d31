/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the collection and the arrival of contents, and queues the keys that need work. In both
 * functions, `entry` is scratch memory. */
#ifndef MSY_FOLDER_FOLLOW_H
#define MSY_FOLDER_FOLLOW_H

#include "folder/versions.h"

/* Reads the feed, or scans the collection if the folder has no feed. Returns true if it stopped
 * before the end. */
bool msy_folder_follow(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Queues the pending keys whose contents, or whose transactions' contents, have arrived. */
void msy_folder_poll_pending(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Makes the next step scan the collection. */
void msy_folder_unfollow(struct msy_folder *folder);
/* Remembers a file that waits for its hand-over. Polling queues it when that is done. */
void msy_folder_note_handover(struct msy_folder *folder, const struct msy_folder_record *record);
void msy_folder_poll_handovers(struct msy_folder *folder);

#endif
