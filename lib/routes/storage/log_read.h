/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the envelopes in log/ into the replica, and into the ledger. */
#ifndef MSY_STORAGE_LOG_READ_H
#define MSY_STORAGE_LOG_READ_H

#include "storage/state.h"

/* An envelope that cannot be used is no failure, but sets state->unusable. */
meshsync_status msy_storage_log_read(struct msy_storage *storage, meshsync_error *error);
/* Records what a member's applied envelope adds to the log. The view must be open. */
meshsync_status msy_storage_log_count(struct msy_storage *storage, const uint8_t sender[32],
                                      struct msy_log_note *note, bool *follows);
/* Sets `base` to what a new node gets from the ledger's first `count` envelopes, whose notes it
 * downloads again. The view must be open. */
meshsync_status msy_storage_log_base(struct msy_storage *storage, size_t count,
                                     struct msy_vector *base, meshsync_error *error);
/* Makes the next read examine every envelope again. */
void msy_storage_log_rewind(struct msy_storage_ledger *ledger);
/* Returns the number of erasures that a device has acknowledged. */
uint64_t msy_storage_log_acked(const struct msy_storage_ledger *ledger, const uint8_t device[32]);
/* Returns the number of erasures for which a member has reported the last search of the packs. */
uint64_t msy_storage_log_swept(const struct msy_storage_ledger *ledger);

#endif
