/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the named rows of a federated task from JSON or CSV, and gives a result its names. */
#ifndef MESHNODE_IMPORT_EXPORT_NAMED_H
#define MESHNODE_IMPORT_EXPORT_NAMED_H

#include <jansson.h>
#include <stdbool.h>

#include <meshsync/federated.h>

struct named_reader {
    /* Takes a row, or only names if `row` is NULL. The row is incomplete unless the layout has
     * `size` values. Returns false to stop. */
    bool (*take)(void *user, const char *layout, const double *row);
    void *user;
    size_t size;
    char problem[256]; /* Continues a sentence that begins with the file's name. */
};

/* Returns false with `problem` set, or with an empty one if `take` stopped it. */
bool named_read(struct named_reader *reader, meshsync_bytes file);
/* Returns values as an object with the fields of a valid layout, or NULL if out of memory. */
json_t *named_values(const json_t *layout, const double *values);

#endif
