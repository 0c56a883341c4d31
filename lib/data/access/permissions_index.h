/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the collected access records of a space in one local row, so that a new process neither
 * reads them from the log nor verifies their join proofs again. The row is only a cache, which
 * earlier releases ignore (docs/internals/storage.md). */
#ifndef MSY_ACCESS_PERMISSIONS_INDEX_H
#define MSY_ACCESS_PERMISSIONS_INDEX_H

#include "access/permissions_input.h"

enum { MSY_NAME_ROW_ACCESS_INDEX = 47 };

meshsync_status msy_records_encode(const struct msy_records *list, struct msy_buf *out);
/* Fills an empty list. Returns E_PROTOCOL if the bytes are malformed. */
meshsync_status msy_records_decode(meshsync_bytes bytes, struct msy_records *list);
/* Fills an empty list from the row. It stays empty if the row is missing or unusable. */
meshsync_status msy_records_load(struct msy_records *list, struct msy_store_txn *txn,
                                 uint32_t space);

struct msy_perms;
/* Rewrites the row if it lacks enough records and the store has space. Only then sets *wrote. */
meshsync_status msy_perms_save(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                               bool *wrote);
/* Takes over from an earlier snapshot how much of the records the row has. */
void msy_perms_share_saved(struct msy_perms *perms, const struct msy_perms *other);

#endif
