/* SPDX-License-Identifier: Apache-2.0 */
/* An item of a list stays in the field in which it was added, and records tell where it has moved.
 * A move therefore cannot copy an item, or restore a removed one. */
#ifndef MSY_ML_TEXT_ORDER_H
#define MSY_ML_TEXT_ORDER_H

#include "ml/text/edit.h"

/* Replaces `items` with all items in the order of the list, and `orders` with its records. */
meshsync_status msy_order_read_all(const struct msy_sequence *sequence, struct msy_items *orders,
                                   struct msy_items *items);
/* Sorts items by their positions. Returns true if some have the same. */
bool msy_order_sort(struct msy_items *items);
/* Gets the highest position that the marks among `orders` name, which is empty without marks. */
meshsync_status msy_order_highest(const struct msy_items *orders, meshsync_bytes *position,
                                  meshsync_error *error);
/* Turns the moves of a placed edit into the value of a record, which is empty if nothing moves.
 * The edit then only adds and removes fields. */
meshsync_status msy_order_plan(struct msy_edit *edit, meshsync_bytes *record,
                               meshsync_bytes *highest);
/* Writes a planned record. If the edit has all items, also deletes the records that place none. */
meshsync_status msy_order_write(struct msy_edit *edit, struct msy_items *orders,
                                meshsync_bytes record, meshsync_bytes highest);

#endif
