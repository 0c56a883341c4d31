/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the whole name of a column type, which has no fixed limit. */
#ifndef READER_TYPE_NAME_H
#define READER_TYPE_NAME_H

#include <stdlib.h>

#include <meshsync/cell.h>

/* The caller frees the result. Returns NULL if out of memory. */
static inline char *type_name_copy(const meshsync_type *type)
{
    const size_t size = meshsync_type_text(type, NULL, 0) + 1;
    char *name = malloc(size);
    (void)meshsync_type_text(type, name, size);
    return name;
}

#endif
