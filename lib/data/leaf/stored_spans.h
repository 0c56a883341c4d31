/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the long runs of dropped tables that readers have found (leaf/skip.h) in one local row per
 * space, so that the next process need not find them again. Earlier releases ignore the row. */
#ifndef MSY_LEAF_STORED_SPANS_H
#define MSY_LEAF_STORED_SPANS_H

#include "store/store.h"

enum { MSY_NAME_ROW_DROPPED_SPANS = 57 };
/* In the steps of leaf/skip.c, about 32 tables. A shorter span is not stored, and the spans are
 * stored again once readers have spent this much on them. */
enum { MSY_STORED_SPAN_STEPS = 256 };

struct msy_key_spans;
/* Adds the stored spans of a generation, unless `spans` has one already. Skips unusable ones. */
void msy_stored_spans_load(struct msy_key_spans *spans, struct msy_store_txn *txn, uint32_t space,
                           uint64_t generation);
/* Returns true, once, when the writer should save the spans of its spaces. */
bool msy_stored_spans_take_due(struct msy_store_txn *txn);
meshsync_status msy_stored_spans_save(struct msy_store_txn *txn, uint32_t space);

#endif
