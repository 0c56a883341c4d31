/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the members whether they can read a tag. One that has compacted the tag's history must first
 * fetch its data, so having its change proves nothing. */
#ifndef MSY_FILES_WAIT_TAG_H
#define MSY_FILES_WAIT_TAG_H

#include "files/files.h"

/* It follows those of enum msy_folder_question. The tag's terminated name precedes it in the id. */
enum { MSY_QUESTION_READS_TAG = 4 };

/* Waits until a member can read the tag, whose name must be shorter than MSY_QUESTION_AT. `space`
 * is a public handle. */
meshsync_status msy_files_wait_tag(meshsync_space *space, const char *name,
                                   const meshsync_content_options *options, meshsync_error *error);

#endif
