/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the ignore patterns that are in force, and tells a peer's change of them from the user's
 * (docs/internals/folders.md). */
#ifndef MSY_FOLDER_PATTERNS_H
#define MSY_FOLDER_PATTERNS_H

#include "folder/action.h"

/* Updates folder->ignore and folder->lacks_ignore. Call this before each step. */
void msy_patterns_load(struct msy_folder *folder);
/* Completes the files of the patterns and marks from their rows, and the reverse. */
void msy_patterns_mirror(struct msy_folder *folder);
/* Call this before replacing the local patterns, so that the files that they ignored are held. */
void msy_patterns_retire(struct msy_folder *folder);
/* The same before removing the folder, in case it is added again. Needs folder->contents. */
void msy_patterns_remember(struct msy_folder *folder);
/* Keeps the node from fetching ignored files between the adding of a folder and its first step. */
void msy_patterns_announce(struct msy_folder *folder);
/* True for .meshignore, and for a file to which it links. */
bool msy_patterns_is_source(const struct msy_folder *folder, const char *path);
/* Call this before a batch changes the disk. */
void msy_patterns_note_batch(const struct msy_folder_batch *batch);
/* Reads a regular file into the arena. Returns EILSEQ for other or longer files. */
int msy_patterns_read_bytes(struct msy_folder *folder, const char *local, size_t len_max,
                            meshsync_bytes *bytes);
/* Reads an ignore file into the arena. Returns an errno value, which is EILSEQ if the file is not
 * usable text. */
int msy_patterns_read(struct msy_folder *folder, const char *local, const char **text);
/* For a folder that is being removed. Keeps the state that a later folder needs to hold files. */
void msy_patterns_discard(struct msy_folder *folder);

#endif
