/* SPDX-License-Identifier: Apache-2.0 */
/* Reads part of a list with moved items. That takes a pass over its records, but reads only the
 * fields near the window. */
#ifndef MSY_ML_TEXT_WINDOW_H
#define MSY_ML_TEXT_WINDOW_H

#include "ml/text/items.h"

/* Like msy_sequence_read(), but in the order of the list. The window needs `orders`. Returns E_END
 * if the caller must read the whole list instead. */
meshsync_status msy_window_read(const struct msy_sequence *sequence, struct msy_window *window,
                                struct msy_items *items);

#endif
