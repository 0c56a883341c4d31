/* SPDX-License-Identifier: Apache-2.0 */
/* Formats log operations for 'watch' and 'history', using the operation names of 'txn'. */
#ifndef MESHNODE_COMMANDS_OP_FORMAT_H
#define MESHNODE_COMMANDS_OP_FORMAT_H

#include "tables/tables.h"

/* An operation to print. All pointers are borrowed. */
struct shown_op {
    meshsync_bytes key;       /* Encoded path. */
    meshsync_sibling written; /* The value, and its writer as far as it is known. */
    struct tables *tables;
    const char *collection;
    int32_t event; /* enum meshsync_event_type. */
    int32_t type;  /* enum meshsync_collection_type, or 0 if unknown. */
};
/* Describes an event of the feed, and leaves `type` unknown. */
struct shown_op op_of_event(const meshsync_event *event, struct tables *tables);
/* Returns the operation's name, such as "put" or "incr". */
const char *op_name(const struct shown_op *op);
/* Adds "op", "key" and the operation's other members to line. Returns false if out of memory. */
bool op_set(json_t *line, const struct shown_op *op);
/* Adds only the field, the element or the increment. */
bool op_set_operands(json_t *line, const struct shown_op *op);
/* Adds those of "why", "job", "run", "inputs" and "notes" that a commit declared. */
bool op_set_lineage(json_t *line, const meshsync_lineage *lineage);

#endif
