/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rows of each held image with the log and with the image's certificate. */
#include "verify/pinned.h"

#include "secure/crypto.h"

/* Returns E_NOT_FOUND if the change is not stored with every op that the row lists. */
static meshsync_status pinned_change(const struct msy_pins *pins,
                                     const struct msy_image_change *row, struct msy_change *change)
{
    struct msy_record record;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(pins->txn, pins->space, &row->tip.actor, row->tip.seq,
                                              row->tip.hash, &lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_record(pins->txn, lsn, &record);
    if (status != MESHSYNC_OK) { /* The checks of the log report this damage. */
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                    : status;
    }
    bool good = !msy_record_is_stub(&record) &&
                memcmp(record.hash, row->tip.hash, sizeof row->tip.hash) == 0;
    if (good && msy_record_lacks_ops(&record)) {
        status = msy_change_parse(change, record.change, NULL);
        for (uint32_t i = 0; status == MESHSYNC_OK && good && i < change->ops_count; i++) {
            good = change->ops[i].form != MSY_OP_DROPPED ||
                   ((row->flags & MSY_IMAGE_WHOLE) == 0 && !msy_image_live(row->live, i));
        }
    }
    return status == MESHSYNC_OK && !good ? MESHSYNC_E_NOT_FOUND : status;
}

/* Returns E_NOT_FOUND if this node has neither stored nor discarded the actor's covered changes. */
static meshsync_status pinned_epoch(const struct msy_pins *pins, const struct msy_image_epoch *row)
{
    bool has = row->last.seq == 0;
    const meshsync_status status =
        has ? MESHSYNC_OK
            : msy_history_has(pins->txn, pins->space, &row->last.actor, row->last.seq, &has);
    return status == MESHSYNC_OK && !has ? MESHSYNC_E_NOT_FOUND : status;
}

static meshsync_status pinned_slot(const struct msy_pins *pins, const struct msy_slot *slot,
                                   struct msy_change *scratch, uint64_t *damaged)
{
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES] = {0};
    uint8_t after[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_row row = {.key = {NULL, 0}};
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(pins->txn);
    while ((status = msy_pins_next(pins, row.key, &row)) == MESHSYNC_OK) {
        msy_image_digest_add(&msy_hasher_default, digest, &row);
        if (row.type == MSY_IMAGE_CHANGE) {
            status = pinned_change(pins, &row.change, scratch);
        } else if (row.type == MSY_IMAGE_EPOCH) {
            status = pinned_epoch(pins, &row.epoch);
        }
        const bool bad = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                         status == MESHSYNC_E_PROTOCOL;
        if (status != MESHSYNC_OK && !bad) {
            return status;
        }
        *damaged += bad ? 1 : 0;
        row.key.data = memcpy(after, row.key.data, row.key.len);
        msy_store_release(pins->txn, mark);
    }
    if (status == MESHSYNC_E_END && msy_slot_seals(slot) &&
        memcmp(digest, slot->cert.digest, sizeof digest) != 0) {
        *damaged += 1;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_pinned_check(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_change *scratch, uint64_t *damaged)
{
    struct msy_pins pins = {.txn = txn, .space = space};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (slot.state == MSY_SLOT_HELD) {
            status = pinned_slot(&pins, &slot, scratch, damaged);
        }
    }
    *damaged += status == MESHSYNC_E_STORE_CORRUPT ? 1 : 0;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
