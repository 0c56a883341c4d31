/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the replacement of part of a list. A new value that equals a removed one is that item.
 * Other values that take the place of as many items are assigned to them. */
#ifndef MSY_ML_TEXT_SPLICE_H
#define MSY_ML_TEXT_SPLICE_H

#include "ml/text/items.h"

struct msy_splice {
    size_t start, end; /* The items to replace. */
    const struct msy_items *added;
    bool whole;  /* True if the caller states the order of the whole list. */
    size_t kept; /* Result: the number of items in the range that remain. */
};

/* Sets the `change` of the items in the range, reorders them, and inserts the new ones. */
meshsync_status msy_splice_mark(struct msy_items *items, struct msy_splice *splice,
                                meshsync_error *error);
/* Moves the `reordered` items that have equal positions, which cannot express an order. */
void msy_splice_move_ties(struct msy_items *items);
/* Compares only the member that the type uses. Floats compare by their bits. */
int msy_splice_compare(const meshsync_value *a, const meshsync_value *b);
/* Values that compare as equal have the same hash. */
uint64_t msy_splice_hash(const meshsync_value *value);
/* For qsort(): orders pointers into one array of items by value, and then by address. */
int msy_splice_by_value(const void *left, const void *right);

#endif
