/* SPDX-License-Identifier: Apache-2.0 */
/* Summarizes the signed snapshots that a space holds. */
#include "state/snapshot_limit.h"

#include "state/cut.h"

meshsync_status msy_seal_raise(struct msy_store_txn *txn, uint32_t space, struct msy_vector *vector)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    struct msy_vector cut;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_init(&cut, vector->alloc);
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (!msy_slot_seals(&slot)) {
            continue;
        }
        status = msy_pins_cert_vector(txn, space, &slot.cert, &cut);
        for (uint32_t i = 0; i < cut.count && status == MESHSYNC_OK; i++) {
            status = msy_vector_raise(vector, &cut.tips[i]);
        }
    }
    msy_vector_fini(&cut);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_seal_limit(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                               uint64_t *lsn)
{
    struct msy_vector covered;
    *lsn = 1;
    msy_vector_init(&covered, alloc);
    meshsync_status status = msy_seal_raise(txn, space, &covered);
    if (status == MESHSYNC_OK && covered.count > 0) {
        status = msy_cut_first_lacking(txn, space, &covered, lsn);
    }
    if (status == MESHSYNC_OK && *lsn == UINT64_MAX) {
        status = msy_history_last_lsn(txn, lsn);
        *lsn += 1;
    }
    msy_vector_fini(&covered);
    return status;
}

meshsync_status msy_seal_slots(struct msy_store_txn *txn, uint32_t space,
                               struct msy_seal_slots *slots)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status;
    *slots = (struct msy_seal_slots){0};
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (msy_slot_seals(&slot)) {
            slots->held += 1;
            /* The size comes from the signer, so bound it before adding. */
            slots->image_bytes += slot.cert.image_bytes & (UINT64_MAX >> 16);
        } else if (slot.state == MSY_SLOT_RELEASING) {
            slots->releasing = pins.slot;
        } else if (slot.kind == MSY_SLOT_SNAPSHOT && slot.state == MSY_SLOT_BUILDING) {
            slots->building = pins.slot;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_seal_contained(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_cert *cert, uint32_t except, bool *contained)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    *contained = false;
    while (status == MESHSYNC_OK && !*contained &&
           (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (pins.slot != except && msy_slot_seals(&slot)) {
            status = msy_pins_contains(&pins, cert, contained);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_seal_next_replaced(struct msy_pins *pins, struct msy_slot *slot)
{
    bool contained = false;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && !contained &&
           (status = msy_pins_next_slot(pins, slot)) == MESHSYNC_OK) {
        if (msy_slot_seals(slot)) {
            status =
                msy_seal_contained(pins->txn, pins->space, &slot->cert, pins->slot, &contained);
        }
    }
    return status;
}
