/* SPDX-License-Identifier: Apache-2.0 */
/* A layout gives names and shapes to the values of a row; see meshsync_task_set_layout(). */
#ifndef MSY_ML_FEDERATED_LAYOUT_H
#define MSY_ML_FEDERATED_LAYOUT_H

#include <jansson.h>

#include "ml/federated/format.h"

/* A zeroed struct stands for values without names. */
struct msy_fed_layout {
    char *text;
    json_t *fields; /* Maps each name to [offset, count, shape], in the order of the row. */
    uint32_t size;
    bool positional;
};

/* Replaces *layout, which is zeroed after a failure. */
meshsync_status msy_fed_layout_parse(meshsync_bytes text, struct msy_fed_layout *layout,
                                     meshsync_error *error);
meshsync_status msy_fed_layout_copy(const struct msy_fed_layout *from, struct msy_fed_layout *to,
                                    meshsync_error *error);
void msy_fed_layout_fini(struct msy_fed_layout *layout);
/* Gets the layout of a task's definition, if it has one. */
meshsync_status msy_fed_layout_declared(const json_t *definition, struct msy_fed_layout *layout,
                                        meshsync_error *error);
/* Returns the name of the field that holds a value, or NULL. */
const char *msy_fed_layout_name(const struct msy_fed_layout *layout, size_t index);
/* Counts the fields whose values have a positive sum, and names the first of them. */
size_t msy_fed_layout_positive(const struct msy_fed_layout *layout, const double *row,
                               const char **first);

/* Sets *places to the index in `to` of each word of `from`, or to NULL if no word moves. The caller
 * frees it. Returns E_INVALID if names or shapes differ, with the two owners in the message. */
meshsync_status msy_fed_layout_match(const struct msy_fed_layout *from, const char *from_owner,
                                     const struct msy_fed_layout *to, const char *to_owner,
                                     uint32_t **places, meshsync_error *error);

#endif
