/* SPDX-License-Identifier: Apache-2.0 */
/* Locates the published test vectors. */
#ifndef MESHSYNC_TESTS_UNIT_VECTORS_FOLDER_H
#define MESHSYNC_TESTS_UNIT_VECTORS_FOLDER_H

#include <stdlib.h>

/* The folder that was named; NULL: none, for a variable that is empty names none. */
static inline const char *vectors_folder(void)
{
    const char *folder = getenv("MESHSYNC_VECTORS_DIR");
    return folder != NULL && folder[0] != '\0' ? folder : NULL;
}

#endif
