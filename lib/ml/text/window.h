/* SPDX-License-Identifier: Apache-2.0 */
/* Reads part of a list with moved items. That reads only the fields near the window, and the
 * records unless an earlier call has decoded them. */
#ifndef MSY_ML_TEXT_WINDOW_H
#define MSY_ML_TEXT_WINDOW_H

#include "ml/text/items.h"

/* Like msy_sequence_read(), but in the order of the list. The window needs `orders`, which receives
 * only the name of the latest record. Returns E_END if the caller must read the whole list. */
meshsync_status msy_window_read(const struct msy_sequence *sequence, struct msy_window *window,
                                struct msy_items *items);

#endif
