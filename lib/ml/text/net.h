/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the net effect of a transaction on a list. A value that one edit takes out of the list
 * and a later one puts in is the same item, so the commit moves it instead of writing a copy. */
#ifndef MSY_ML_TEXT_NET_H
#define MSY_ML_TEXT_NET_H

#include "ml/text/edit.h"

/* Attaches the values that a planned edit takes out and puts in to its transaction. */
meshsync_status msy_net_note(const struct msy_edit *edit);

#endif
