/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies that the log still has everything that the held images pin. */
#ifndef MSY_VERIFY_PINNED_H
#define MSY_VERIFY_PINNED_H

#include "log/log.h"
#include "wire/change.h"

/* Adds to *damaged the number of pins that the log does not match, and of signed snapshots whose
 * pins do not have the certificate's digest. `scratch` is overwritten. */
meshsync_status msy_pinned_check(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_change *scratch, uint64_t *damaged);

#endif
