/* SPDX-License-Identifier: Apache-2.0 */
/* Infers the lists and structs that hold all JSON values of a column exactly. */
#ifndef READER_SHAPE_H
#define READER_SHAPE_H

#include "reader/records.h"

struct shape_node {
    char *name;     /* Owned. Of a member. */
    unsigned forms; /* What its values have been; see shape.c. */
    size_t count;
    struct shape_node *members, *item; /* Owned. */
};

/* A shape that is all zeros has seen no value. */
struct shape {
    struct shape_node root;
    size_t nodes;
    bool lossy;     /* True if only JSON text holds the values, or if memory ran out. */
    bool nonfinite; /* True if a value has NaN or an infinity. */
};

/* Takes valid JSON, which may also have NaN and Infinity. If `numeric`, these are its only strings,
 * as list_read() writes them. */
void shape_add(struct shape *shape, struct msy_json_span json, bool numeric);
/* Returns false if the values must stay JSON text. */
bool shape_is_typed(const struct shape *shape);
/* Returns the Arrow format of a node, or NULL for JSON text. */
const char *shape_format(const struct shape_node *node);
/* Replaces the contents of `out` by the JSON, with NaN and Infinity in quotes. Returns false if
 * memory runs out. */
bool shape_quote_nonfinite(struct msy_json_span json, struct text *out);
void shape_fini(struct shape *shape);

#endif
