/* SPDX-License-Identifier: Apache-2.0 */
/* Ops of the log as 'watch' and 'history' show them: in the words of 'txn'. */
#ifndef MESHNODE_COMMANDS_OPS_H
#define MESHNODE_COMMANDS_OPS_H

#include "values/values.h"

/* One op; lends. */
struct shown_op {
    meshsync_bytes key; /* Encoded path. */
    const meshsync_value *value;
    int32_t event; /* enum meshsync_event_type. */
    int32_t type;  /* enum meshsync_collection_type; 0: not known. */
};
/* The word that 'txn' takes for the same op. */
const char *op_word(const struct shown_op *op);
/* Sets "op", "key" and what depends on the kind of the op. False: no memory. */
bool op_set(json_t *line, const struct shown_op *op);

#endif
