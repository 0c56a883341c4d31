/* SPDX-License-Identifier: Apache-2.0 */
/* Announces and learns which members accept compressed envelopes. */
#include "courier/compression.h"

#include "archive/bundle_compress.h"

bool msy_compression_accepts(const struct msy_courier *courier)
{
    return courier->node->options.compression != MESHSYNC_COMPRESS_NONE;
}

bool msy_compression_is_unannounced(const struct msy_courier *courier)
{
    const struct msy_ledger *ledger = &courier->ledger;
    for (uint32_t i = 0; i < ledger->members_count; i++) {
        if (memcmp(ledger->members[i].device, courier->node->id, 32) == 0) {
            return ledger->members[i].decompresses != msy_compression_accepts(courier);
        }
    }
    return false;
}

void msy_compression_settle(struct msy_courier *courier)
{
    for (uint32_t i = 0; i < courier->ledger.members_count; i++) {
        const uint8_t *device = courier->ledger.members[i].device;
        if (msy_ids_have(&courier->decompressors, device)) {
            msy_compression_set(courier, device, true);
        }
    }
}

int msy_compression_offer(struct msy_courier *courier, uint8_t bits[MSY_COMPRESSION_BITS_BYTES])
{
    const struct msy_relay_view *view = &courier->view;
    bool all = msy_compression_accepts(courier);
    for (size_t i = 0; i < view->recipients.len / 32; i++) {
        const uint8_t *device = view->recipients.data + 32 * i;
        const struct msy_ledger_member *member = msy_ledger_member(&courier->ledger, device);
        const bool accepts = memcmp(device, courier->node->id, 32) == 0
                                 ? msy_compression_accepts(courier)
                                 : (member != NULL && member->decompresses) ||
                                       msy_ids_have(&courier->decompressors, device);
        bits[i / 8] |= (uint8_t)((accepts ? 1u : 0u) << i % 8);
        all = all && accepts;
    }
    return all ? msy_bundle_level(courier->node->options.compression) : 0;
}

void msy_compression_set(struct msy_courier *courier, const uint8_t device[32], bool accepts)
{
    struct msy_ledger_member *member = msy_ledger_member(&courier->ledger, device);
    struct msy_buf *list = &courier->decompressors;
    for (size_t at = 0; at < list->len; at += 32) {
        if (memcmp(list->data + at, device, 32) == 0) {
            list->len -= 32;
            memmove(list->data + at, list->data + list->len, 32);
        }
    }
    if (member != NULL) {
        member->decompresses = accepts;
    } else if (accepts) {
        (void)msy_buf_append(list, device, 32); /* Otherwise its first copy is not compressed. */
    }
}

void msy_compression_take(struct msy_courier *courier, const struct msy_receipt *receipt,
                          const struct msy_note *note)
{
    const struct msy_ledger *ledger = &courier->ledger;
    const meshsync_bytes bits = note->decompressors;
    for (uint32_t i = 0; note->secret.since != 0 && i < ledger->members_count; i++) {
        const uint8_t *device = ledger->members[i].device;
        bool accepts = false;
        if (ledger->at.root != receipt->at.seq && memcmp(device, receipt->sender, 32) != 0) {
            continue;
        }
        for (size_t k = 0; k < receipt->recipients_count && k / 8 < bits.len && !accepts; k++) {
            accepts = (bits.data[k / 8] >> k % 8 & 1) != 0 &&
                      memcmp(receipt->recipients + k * MSY_RECEIPT_RECIPIENT_BYTES, device,
                             MSY_RECEIPT_RECIPIENT_BYTES) == 0;
        }
        msy_compression_set(courier, device, accepts);
    }
}
