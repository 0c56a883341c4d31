/* SPDX-License-Identifier: Apache-2.0 */
/* A redaction is not signed. It is proven once an authorized change supersedes the value, as every
 * erasure does (docs/internals/catching-up.md). */
#ifndef MSY_STATE_REDACTION_PROOF_H
#define MSY_STATE_REDACTION_PROOF_H

#include "log/log.h"

/* Advances range->first to the first change with an unproven redaction, or sets it to 0. */
meshsync_status msy_redactions_prove(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                     struct msy_unproven *range);

enum { MSY_REDACTION_UNPROVEN = 0xff };
/* Sets marks[i] to MSY_REDACTION_UNPROVEN for each such op i of the change at `lsn`. */
meshsync_status msy_redactions_mark(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                    uint32_t space, uint64_t lsn, uint8_t *marks);

/* Returns E_BUSY if a state key from `low` up to before `high` has an unproven redaction, whose
 * value must not read as absent. */
struct msy_view;
meshsync_status msy_redactions_check(const struct msy_view *view, meshsync_bytes low,
                                     meshsync_bytes high, meshsync_error *error);

#endif
