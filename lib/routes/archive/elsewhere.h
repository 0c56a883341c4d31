/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which files a backup may leave out, because the storage or the cold tier has them. */
#ifndef MSY_ARCHIVE_ELSEWHERE_H
#define MSY_ARCHIVE_ELSEWHERE_H

#include "files/api_call.h"

struct msy_packs;

struct msy_elsewhere {
    struct msy_cstore_progress progress;
    struct msy_packs *packs; /* NULL unless the storage has answered. */
    bool has_storage;
    bool has_listed_tier;   /* The index agrees with the tier's list of objects. */
    meshsync_error failure; /* Why one of the two did not answer, or OK. */
};

struct msy_files_archive;

/* Lists the storage and the tier of archive->space into archive->elsewhere. That they fail matters
 * only once a file is missing, so this returns only E_CANCELLED and E_NO_MEMORY. */
meshsync_status msy_elsewhere_open(struct msy_files_archive *archive);
void msy_elsewhere_close(struct msy_files_archive *archive);
/* False in a bundle, which asks neither. */
bool msy_elsewhere_in_storage(const struct msy_files_archive *archive,
                              const struct msy_content_root *root);
/* Withdraws from `info` what only a tier that has not answered would hold. */
void msy_elsewhere_correct(const struct msy_files_archive *archive, struct msy_cstore_info *info);

#endif
