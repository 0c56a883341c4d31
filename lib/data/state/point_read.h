/* SPDX-License-Identifier: Apache-2.0 */
/* Read functions that are internal to lib/data/state, shared by point reads, scans, diffs and the
 * overlay. */
#ifndef MSY_STATE_POINT_READ_H
#define MSY_STATE_POINT_READ_H

#include "state/state.h"

static inline bool msy_view_is_pinned(const struct msy_view *view)
{
    return view->rewind != NULL && view->rewind->pinned != NULL;
}
/* Gets the encoded leaf at a state key, preferring the overlay of uncommitted writes. Returns
 * E_NOT_FOUND if there is none, or an empty value if the view reads a pinned tag. */
meshsync_status msy_view_value(struct msy_view *view, meshsync_bytes key, meshsync_bytes *value);
/* Decodes a stored leaf, and then rewinds it or removes its expired values, as `view` specifies.
 * Returns E_STORE_CORRUPT if the leaf is damaged. */
meshsync_status msy_view_leaf(const struct msy_view *view, meshsync_bytes key, meshsync_bytes value,
                              struct msy_leaf *leaf);
/* Fills entry from view->leaf, and resolves concurrent values as the collection specifies. The
 * entry's key is the path in view->key. Returns E_NOT_FOUND if the path itself has no data. */
meshsync_status msy_view_show(struct msy_view *view, meshsync_entry *entry, meshsync_error *error);
/* Makes a scanned row the view's key and leaf. */
meshsync_status msy_view_load_row(struct msy_view *view, meshsync_bytes key, meshsync_bytes value,
                                  meshsync_error *error);
/* msy_view_load_row() and msy_view_show() in one call. */
meshsync_status msy_view_show_row(struct msy_view *view, const struct msy_store_row *row,
                                  meshsync_entry *entry, meshsync_error *error);
/* Sets *lives to true if any descendant of the path has data. `key` must be the key most recently
 * passed to msy_view_value(). */
meshsync_status msy_view_below(struct msy_view *view, meshsync_bytes key, bool *lives);
/* The range [low, high) of state keys for msy_view_seek(). That function finds the smallest key in
 * the range, or the greatest if `descending` is set. Uncommitted writes take precedence over stored
 * data. If the range is empty, msy_view_seek() returns E_END. */
struct msy_view_range {
    struct msy_store_iter *iter;
    struct msy_store_iter *over; /* Iterator over uncommitted writes, or NULL. */
    meshsync_bytes low;
    meshsync_bytes high;
    bool descending;
    bool polls; /* True if msy_view_seek_live() polls the interrupt handler. */
    /* May be NULL. If it reads a pinned tag, the archive's paths count too, and may have an empty
     * value. */
    struct msy_rewind *rewind;
};
meshsync_status msy_view_seek(const struct msy_view_range *range, meshsync_bytes *key,
                              meshsync_bytes *value);
/* Like msy_view_seek(), but passes over the empty leaves if the view reads the current state. */
meshsync_status msy_view_seek_live(const struct msy_view *view, const struct msy_view_range *range,
                                   meshsync_bytes *key, meshsync_bytes *value);
/* Frees the copies made for the last batch of a scan. */
void msy_scanner_free_batch(struct msy_scanner *walk);
/* Turns a prefix into the smallest key that sorts after all keys with that prefix. Returns false if
 * there is no such key. */
bool msy_key_after(uint8_t *key, size_t *len);

#endif
