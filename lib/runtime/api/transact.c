/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that repeat transactions that lost a race. */
#include <poll.h>

#include "api/check_arguments.h"
#include "base/interrupt.h"
#include "state/read_set.h"
#include "system/clock.h"

/* A transaction with precedence loses only to commits that do not retry, so few get this far. */
enum { TRANSACT_ATTEMPTS_MAX = 1000 };
/* The longest pause between attempts, which is the time of a few commits. */
enum { TRANSACT_PAUSE_MS_MAX = 16 };

meshsync_status meshsync_txn_begin_checked(meshsync_space *space, uint64_t attempt,
                                           meshsync_txn **txn, meshsync_error *error)
{
    const meshsync_status status = meshsync_txn_begin(space, txn, error);
    if (status == MESHSYNC_OK && attempt != 0) {
        meshsync_txn *own = msy_handle_object(*txn, MSY_HANDLE_TXN);
        own->attempt = attempt;
        own->begun_ms = msy_node_mono_ms(own->work.node);
    }
    return status;
}

uint64_t meshsync_txn_retry_for(uint64_t attempt, int32_t reason)
{
    const uint64_t count = attempt & MSY_ATTEMPT_MASK;
    if (count == 0 || count >= TRANSACT_ATTEMPTS_MAX) {
        return 0;
    }
    const bool yields = reason == MESHSYNC_REASON_YIELDED;
    if (!yields && reason != MESHSYNC_REASON_STALE_READ) {
        return 0;
    }
    const uint64_t now_us = msy_clock_mono_us(); /* Its low bits serve as jitter. */
    if (yields || count < MSY_ATTEMPT_STARVED) { /* Otherwise, the others wait for this one. */
        (void)poll(NULL, 0, (int)(1 + now_us % TRANSACT_PAUSE_MS_MAX));
    }
    /* Waiting for its turn brings a transaction precedence, but does not use up its attempts. */
    return (count == 1 ? now_us << MSY_ATTEMPT_BITS | 1 : attempt) +
           (yields && count >= MSY_ATTEMPT_STARVED ? 0 : 1);
}

/* Programs compiled with the C++ header of release 0.5 call this, and pass nothing but the text. */
uint64_t meshsync_txn_retry(uint64_t attempt, const char *message)
{
    if (message == NULL) {
        return 0;
    }
    return meshsync_txn_retry_for(
        attempt, strstr(message, MSY_YIELD_MESSAGE) != NULL   ? MESHSYNC_REASON_YIELDED
                 : strstr(message, MSY_STALE_MESSAGE) != NULL ? MESHSYNC_REASON_STALE_READ
                                                              : MESHSYNC_REASON_NONE);
}

meshsync_status meshsync_transact(meshsync_space *space, const meshsync_commit_options *options,
                                  meshsync_transact_fn callback, void *user, meshsync_token *token,
                                  meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = MESHSYNC_OK;
    if (token != NULL) {
        token->len = 0;
    }
    if (callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    for (uint64_t attempt = 1; attempt != 0;) {
        meshsync_txn *txn = NULL;
        status = meshsync_txn_begin_checked(space, attempt, &txn, msy_check_inner(&inner));
        status = status == MESHSYNC_OK && attempt > 1 ? msy_interrupt_poll(&inner) : status;
        status = status == MESHSYNC_OK ? callback(user, txn, &inner) : status;
        if (status != MESHSYNC_OK) {
            meshsync_txn_abort(txn);
            break;
        }
        status = meshsync_txn_commit(txn, options, token, &inner);
        attempt = status == MESHSYNC_E_CONFLICT
                      ? meshsync_txn_retry_for(attempt, msy_error_reason(&inner))
                      : 0;
    }
    return msy_check_forward(status, &inner, "transaction", error);
}
