/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the paths of a folder that lead through a symbolic link to the outside. With the option
 * `copy_links`, such paths are read like ordinary ones, and never written. */
#ifndef MSY_FOLDER_OUTSIDE_H
#define MSY_FOLDER_OUTSIDE_H

#include "folder/disk.h"

enum msy_outside {
    MSY_OUTSIDE_NO,
    MSY_OUTSIDE_YES,   /* The kernel may follow every link in the path. */
    MSY_OUTSIDE_BROKEN /* A target is missing, or contains its own link. */
};

enum msy_outside msy_outside_find(struct msy_disk *disk, const char *path);

#endif
