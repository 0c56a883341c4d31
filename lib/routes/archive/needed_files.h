/* SPDX-License-Identifier: Apache-2.0 */
/* Makes sure that a backup has the files to which its copy of the store refers. An edit in a folder
 * or garbage collection destroys a replaced file, which the node no longer counts as current. */
#ifndef MSY_ARCHIVE_NEEDED_FILES_H
#define MSY_ARCHIVE_NEEDED_FILES_H

#include "archive/contents.h"

/* Before the store is copied, lists the current files of a space. */
meshsync_status msy_needed_files_begin(struct msy_files_archive *archive, meshsync_space *space);
/* After the copy, adds the files that were committed in the meantime. */
meshsync_status msy_needed_files_extend(struct msy_files_archive *archive,
                                        struct msy_cstore *store);
/* Strikes a content of the acquired space off the list. */
void msy_needed_files_settle(struct msy_files_archive *archive,
                             const struct msy_content_root *root);
/* Notes the remaining files of the acquired space as gaps. */
meshsync_status msy_needed_files_report(struct msy_files_archive *archive,
                                        struct msy_cstore *store);
void msy_needed_files_free(struct msy_files_archive *archive);

#endif
