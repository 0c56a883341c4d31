/* SPDX-License-Identifier: Apache-2.0 */
/* The folder of a temporary node. A locked file beside it shows that its process is alive. */
#ifndef MSY_STORAGE_KEY_FOLDER_H
#define MSY_STORAGE_KEY_FOLDER_H

#include <limits.h>

struct msy_key_place {
    int lock_fd;
    char lock[PATH_MAX], node[PATH_MAX];
};

/* Deletes this user's abandoned folders in `parent`, and creates a private one. Returns 0 or an
 * errno value. Call msy_key_place_remove() in either case. */
int msy_key_place_create(struct msy_key_place *place, const char *parent);
void msy_key_place_remove(struct msy_key_place *place);

#endif
