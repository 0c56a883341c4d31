/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Arrow schemas and record batches from scalar cells. */
#ifndef READER_BATCH_H
#define READER_BATCH_H

#include <stdbool.h>

#include <meshsync/arrow.h>

#include "reader/json_text.h"

struct batch_field {
    const char *name;
    meshsync_type type;    /* The type of the table's column. */
    int32_t kind;          /* The kind of the cells: type.kind, or "json" for a list or vector. */
    const json_t *example; /* Of a nested column, or NULL. */
};

/* These functions return false if memory runs out. Release the result in either case. */
bool batch_schema(const struct batch_field *fields, size_t count, struct ArrowSchema *schema);
bool batch_init(struct ArrowArray *batch, size_t count);
/* Appends a row, and adds its size to *bytes. */
bool batch_append(struct ArrowArray *batch, const struct batch_field *fields,
                  const meshsync_cell *cells, size_t *bytes);

#endif
