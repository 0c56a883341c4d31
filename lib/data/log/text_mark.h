/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which collections have held a text, so that a search for texts can skip the others. */
#ifndef MSY_LOG_TEXT_MARK_H
#define MSY_LOG_TEXT_MARK_H

#include "store/store.h"

/* Records that collections from this number on are marked. Earlier releases wrote no marks. */
meshsync_status msy_text_mark_begin(struct msy_store_txn *txn, uint32_t collection);
/* Writes a row of the STATE table, and marks its collection if the row is the note of a text. */
meshsync_status msy_text_mark_put(struct msy_store_txn *txn, meshsync_bytes key,
                                  meshsync_bytes leaf);
/* Returns true if the collection has certainly never held a note. */
bool msy_text_mark_is_absent(struct msy_store_txn *txn, uint32_t collection);

#endif
