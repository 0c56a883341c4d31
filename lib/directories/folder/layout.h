/* SPDX-License-Identifier: Apache-2.0 */
/* The two layouts of a folder: .meshsync is a directory, or a marker file (folder/work.h). */
#ifndef MSY_FOLDER_LAYOUT_H
#define MSY_FOLDER_LAYOUT_H

#include "folder/common.h"

/* Derives the working directory from the settings and the node's directory. */
void msy_layout_locate(struct msy_folder *folder, const char *home, bool is_encrypted);
/* Writes the marker of an attached folder. Returns an errno value. */
int msy_layout_mark(struct msy_folder *folder, uint64_t serial);
/* Converts an attached folder that has no journal. Needs folder->contents. */
void msy_layout_convert(struct msy_folder *folder, bool to_marker_file);
/* Takes old files out of the temporary directory, and removes that if nothing needs it. */
void msy_layout_clean(struct msy_folder *folder);
void msy_layout_remove_temporary(struct msy_disk *disk);
/* Tells the content store where the old files are now. */
void msy_layout_share_old(struct msy_folder *folder);

#endif
