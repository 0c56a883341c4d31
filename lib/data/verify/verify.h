/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies the main invariant of a store, replay(log) == state. The replay is deliberately naive,
 * and independent of the code that normally applies changes. It runs in several passes to bound
 * memory use. Every hash, signature, index, version vector, head and digest is also checked against
 * the log.
 */
#ifndef MSY_VERIFY_VERIFY_H
#define MSY_VERIFY_VERIFY_H

#include <meshsync/space.h>

#include "log/log.h"
#include "secure/signature_cache.h"
#include "verify/compare.h"

/* Verifies one space. Returns E_STORE_CORRUPT if it finds damage, with the details in report. */
meshsync_status msy_verify_space(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                 meshsync_verify_report *report, meshsync_error *error);
/* Like msy_verify_space(), with a progress callback. Returns E_CANCELLED if the callback
 * cancels. */
meshsync_status msy_verify_watched(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t space, struct msy_verify_watch *watch,
                                   meshsync_verify_report *report, meshsync_error *error);
/* Like msy_verify_space(), but does not recheck the signatures in the cache `verified`, which may
 * be NULL. */
meshsync_status msy_verify_space_once(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                      uint32_t space, struct msy_sig_cache *verified,
                                      meshsync_verify_report *report, meshsync_error *error);
/*
 * Verifies all spaces of a store that was not closed cleanly. Signatures are skipped, because the
 * change hashes cover them. If the log is intact, state entries and digests that disagree with it
 * are rewritten and counted in *repaired. `txn` must therefore be a write transaction. Returns
 * E_STORE_CORRUPT if the log or its indexes are damaged.
 */
meshsync_status msy_verify_opening(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint64_t *repaired, meshsync_error *error);

#endif
