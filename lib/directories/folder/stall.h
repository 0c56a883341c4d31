/* SPDX-License-Identifier: Apache-2.0 */
/* What the devices of a folder know of each other: which of them are paused or hold deletions, and
 * which keep deleted files. See "Folder records" in docs/internals/format.md. */
#ifndef MSY_FOLDER_STALL_H
#define MSY_FOLDER_STALL_H

#include "folder/common.h"

/* Returns false if a record is malformed, or of another format. */
bool msy_stall_decode(meshsync_bytes array, uint64_t *state, uint64_t *held);
/* Updates this device's records after a step, whose state was `before` at its start. */
void msy_stall_report(struct msy_folder *folder, int32_t before);
/* Ends the report of a folder that is being removed. */
void msy_stall_withdraw(struct msy_folder *folder);
/* Remembers the releases of the connected peers. */
void msy_stall_note_peers(struct msy_folder *folder);
/* Asks which of those peers keep a file, and remembers them. This may take seconds. */
void msy_stall_find_keeper(struct msy_folder *folder, const struct msy_content_root *root);
/* True if no member is known to discard deleted files early, and all members, or one that keeps
 * the files, are known not to. */
bool msy_stall_peers_retain(struct msy_folder *folder);

#endif
