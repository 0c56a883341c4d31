/* SPDX-License-Identifier: Apache-2.0 */
/* The whole hash tree of a content in memory, which takes about 0.6 MB for each GB. */
#ifndef MSY_STORAGE_PACK_NODES_H
#define MSY_STORAGE_PACK_NODES_H

#include "content/content.h"

struct msy_pack_nodes {
    struct msy_buf bytes; /* As in the entry of a catalog. */
    struct msy_buf sorted;
};
void msy_pack_nodes_init(struct msy_pack_nodes *nodes, struct msy_alloc *alloc);
void msy_pack_nodes_fini(struct msy_pack_nodes *nodes);
/* Implements `emit` of struct msy_tree_builder. Sort the nodes after the last one. */
meshsync_status msy_pack_nodes_put(void *user, const struct msy_content_root *root,
                                   meshsync_bytes node);
void msy_pack_nodes_sort(struct msy_pack_nodes *nodes);
/* Sorts the nodes that the caller has put into `bytes`. Returns E_STORE_CORRUPT if they are
 * malformed. */
meshsync_status msy_pack_nodes_parse(struct msy_pack_nodes *nodes);
/* Initializes a cursor, to which a missing node gives E_STORE_CORRUPT. */
void msy_pack_nodes_cursor(struct msy_pack_nodes *nodes, const struct msy_content_root *root,
                           struct msy_tree_cursor *cursor);

#endif
