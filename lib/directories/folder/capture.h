/* SPDX-License-Identifier: Apache-2.0 */
/* Commits all files of a folder for a tag, including those that programs are writing. */
#ifndef MSY_FOLDER_CAPTURE_H
#define MSY_FOLDER_CAPTURE_H

#include "folder/versions.h"

/* True if the caller must learn of the local files that a folder has not committed. A tag is about
 * the space, but an archive must also tell what exists only in a receive-only directory. */
bool msy_folder_answers_for_files(bool may_write, const struct msy_tag_risks *risks);
/* Like msy_folder_drain() after a scan. Adds the files that it could not commit to `risks`. */
meshsync_status msy_folder_capture(struct msy_folder *folder, struct msy_folder_entry *entry,
                                   struct msy_tag_risks *risks);

#endif
