/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the replacement of part of a list. A new value that equals a removed one is that item. */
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

#endif
