/* SPDX-License-Identifier: Apache-2.0 */
/* Lets an archive read a content that the node has only in the directory of a pushed path. */
#ifndef MSY_ARCHIVE_WORKING_FILES_H
#define MSY_ARCHIVE_WORKING_FILES_H

#include "content_store/content_store.h"
#include "node/common.h"

/* The file at the absolute `path` had the content when it was last pushed or pulled. */
typedef meshsync_status (*msy_working_file_fn)(void *user, const struct msy_content_root *root,
                                               const char *path);
struct msy_workcopy_hooks {
    /* Lists the files of the space's pushed paths on this machine, except erased ones. With
     * `trusts_storage`, it lists none if there is a storage. A client may call this too. */
    meshsync_status (*files)(meshsync_space *space, bool trusts_storage, msy_working_file_fn visit,
                             void *user, meshsync_error *error);
};
extern const struct msy_workcopy_hooks msy_workcopy_hooks; /* Defined by the module workcopy. */

struct msy_files_archive;
struct msy_working_files;

/* Looks for info->root in the pushed paths of archive->space. If a file has these bytes, replaces
 * `info`, and sets `store` to one that reads them. Otherwise leaves both as they are. */
meshsync_status msy_working_files_find(struct msy_files_archive *archive, struct msy_cstore **store,
                                       struct msy_cstore_info *info);
/* Sets *is_listed if the version of a pushed path has the content, even if its file was edited. */
meshsync_status msy_working_files_lists(struct msy_files_archive *archive,
                                        const struct msy_content_root *root, bool *is_listed);
/* Accepts NULL. */
void msy_working_files_free(struct msy_working_files *files);

#endif
