/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the unfinished formats that hold patches out of users' stores and storages. */
#include <stdlib.h>

#include "patch/patch.h"

bool msy_patch_is_enabled(void)
{
    const char *unfinished = getenv("MESHSYNC_UNFINISHED");
    return unfinished != NULL && strcmp(unfinished, "patches") == 0;
}
