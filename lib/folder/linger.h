/* SPDX-License-Identifier: Apache-2.0 */
/* Lets peers finish one checkpoint that a program deletes before a slow link has carried it. Hard
 * links keep its bytes, and its deletion is committed once no peer reads them. */
#ifndef MSY_FOLDER_LINGER_H
#define MSY_FOLDER_LINGER_H

#include "folder/action.h"

/* Links the committed files of a batch that continues a numbered series while peers are reading. */
void msy_linger_note(struct msy_folder_batch *batch);
/* Removes the links when they are of no more use. Call this before a step examines keys. */
void msy_linger_step(struct msy_folder *folder);
/* True if the deletion of this path must not be committed yet. */
bool msy_linger_keeps(struct msy_folder *folder, const char *path);
/* True while there are links in .meshsync/new. */
bool msy_linger_is_active(const struct msy_folder *folder);
/* Forgets the links, which the cleaning of .meshsync/new then removes. */
void msy_linger_close(struct msy_folder *folder);

#endif
