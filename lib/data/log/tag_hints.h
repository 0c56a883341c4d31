/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers where searches have seen the records of tags. A hint may be wrong or missing. */
#ifndef MSY_LOG_TAG_HINTS_H
#define MSY_LOG_TAG_HINTS_H

#include "store/store.h"

/* Stores the LSN for a tag's id, unless it is 0. Returns the stored LSN, or 0. */
uint64_t msy_tag_hint(struct msy_store_txn *txn, uint32_t space, const uint8_t *id, uint64_t lsn);

#endif
