/* SPDX-License-Identifier: Apache-2.0 */
/* Internal functions of reading, shared by view.c, walk.c and overlay.c. */
#ifndef MSY_STATE_VIEW_H
#define MSY_STATE_VIEW_H

#include "state/state.h"

/* Gets the stored leaf at a state key. Own writes come first. E_NOT_FOUND. */
meshsync_status msy_view_value(struct msy_view *view, meshsync_bytes key, meshsync_bytes *value);
/* Reads a stored leaf as the view shows it. E_STORE_CORRUPT. */
meshsync_status msy_view_leaf(const struct msy_view *view, meshsync_bytes key, meshsync_bytes value,
                              struct msy_leaf *leaf);
/* Loads the schema of a collection into view->schema. */
meshsync_status msy_view_schema(struct msy_view *view, meshsync_bytes collection,
                                meshsync_error *error);
/* Fills entry from view->leaf, as the collection's view shows it. E_NOT_FOUND when the path itself
 * has no data. The entry's key is the path in view->key. */
meshsync_status msy_view_show(struct msy_view *view, meshsync_entry *entry, meshsync_error *error);
/* Reads what is at exactly this path, as deep scans show it. E_NOT_FOUND, also without such a
 * collection. */
meshsync_status msy_view_exact(struct msy_view *view, meshsync_bytes collection,
                               meshsync_bytes path, meshsync_entry *entry, meshsync_error *error);
/* Checks whether there is data below the path of key, which msy_view_value() read last, not
 * counting the path itself. */
meshsync_status msy_view_below(struct msy_view *view, meshsync_bytes key, bool *lives);
/* Finds the smallest state key in [low, high), or the greatest when descending. Own writes come
 * first. E_END. */
struct msy_view_range {
    struct msy_store_iter *iter;
    struct msy_store_iter *over; /* Cursor over own writes; NULL: none. */
    meshsync_bytes low;
    meshsync_bytes high;
    bool descending;
};
meshsync_status msy_view_seek(const struct msy_view_range *range, meshsync_bytes *key,
                              meshsync_bytes *value);
/* Frees what the last batch of a walk lent. */
void msy_walk_empty(struct msy_walk *walk);
/* Turns a prefix into the smallest key after all keys that begin with it. False if there is
 * none. */
bool msy_key_after(uint8_t *key, size_t *len);

#endif
