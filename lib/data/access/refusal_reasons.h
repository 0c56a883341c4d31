/* SPDX-License-Identifier: Apache-2.0 */
/* Explains why a device is not admitted to a space (docs/internals/protocol.md, section 5). */
#ifndef MSY_ACCESS_REFUSAL_REASONS_H
#define MSY_ACCESS_REFUSAL_REASONS_H

#include <meshsync/sync.h>

#include "access/permissions_cache.h"
#include "access/record_history.h"

/* Determines from the local records why a non-member is refused (enum meshsync_refusal_reason). The
 * reason is NONE if the device presents a valid unlimited ticket. claim->invite is NULL if the
 * device presents no ticket. Fills in *invite if this node has the ticket's invitation. */
meshsync_status msy_refusal_of(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                               uint32_t space, const struct msy_join_claim *claim,
                               struct msy_query_invite *invite, int32_t *reason);
/* Updates *reason with the refusal that a peer has reported for the ticket `invite`. This applies
 * only if this device is itself joining with that ticket. The reported reason replaces *reason if
 * its numeric value is higher. */
meshsync_status msy_refusal_shared(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t invite[32], int32_t *reason);
/* Returns a static string that states the cause and the remedy. */
const char *msy_refusal_text(int32_t reason);

/* The refusal that a peer last reported to this device. This note is not replicated, and has no
 * effect on which changes are authorized. */
struct msy_refusal_note {
    uint8_t reason;     /* MESHSYNC_REFUSAL_NONE if there is no note. */
    uint8_t device[32]; /* The peer that gave the reason, or the signer of the revocation. */
    uint64_t basis;     /* The note is obsolete once msy_refusal_basis() differs from this value. */
    /* These fields identify a signed revocation that cannot be applied because its dependencies are
     * missing. seq is 0 if the note is only a peer's report. */
    struct msy_actor actor;
    uint64_t seq;
    uint64_t at_ms;
};

/* Reads the stored refusal note of a space. *note is zeroed if none is stored. */
meshsync_status msy_refusal_read(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_refusal_note *note);
/* Stores the refusal note of a space. A note without a reason deletes the stored note. */
meshsync_status msy_refusal_write(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_refusal_note *note);
/* Returns a fingerprint of this device's admission state. It changes when the device is admitted,
 * joins with a different ticket, or is the subject of a new access decision. */
uint64_t msy_refusal_basis(const struct msy_space_row_descriptor *row,
                           const struct msy_access *own);
/* True if the signer outranks the device and so may revoke it. */
bool msy_refusal_outranks(const struct msy_access *signer, const struct msy_access *device);

/* Explains why this device is not admitted, from the local records and the refusal note.
 * self->device must be this device, and self->at_ms must be the current time. Fills in every field
 * except refusal->size. */
meshsync_status msy_refusal_own(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_join_claim *self,
                                meshsync_refusal *refusal);

enum { MSY_REFUSAL_BY_BYTES = 160 };
/* Formats " by NAME on DAY". */
void msy_refusal_by(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                    uint64_t at_ms, char text[MSY_REFUSAL_BY_BYTES]);

#endif
