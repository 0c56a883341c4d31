/* SPDX-License-Identifier: Apache-2.0 */
/* The only way in which a node calls lib/tables/table, which lies above it. */
#ifndef MSY_NODE_TABLE_HOOKS_H
#define MSY_NODE_TABLE_HOOKS_H

#include "node/common.h"

struct msy_letter;

struct msy_table_hooks {
    /* Commits the erasure of the categories that earlier erasures have left unused, and gets its
     * version. `version` is unchanged if there are none. */
    meshsync_status (*erase)(meshsync_space *space, meshsync_token *version, meshsync_error *error);
    /* The same for a peer's erasure. It logs a failure. */
    void (*follow)(meshsync_space *space);
    /* msy_letter_is_erased(), which needs the types of a table's key. */
    meshsync_status (*is_letter_erased)(meshsync_space *space, struct msy_letter *letter,
                                        bool *is_erased, meshsync_error *error);
    /* msy_letter_find(). */
    meshsync_status (*find_letter)(meshsync_space *space, const char *collection,
                                   meshsync_bytes key, bool *is_found, meshsync_error *error);
    /* msy_key_describe(), which writes up to 64 bytes. */
    const char *(*describe_key)(meshsync_bytes key, char out[64]);
    msy_extreme_fn extreme;
};
extern const struct msy_table_hooks msy_table_hooks;

#endif
