/* SPDX-License-Identifier: Apache-2.0 */
/* A receipt keeps what the ledger must know about an item until its changes are committed. Many
 * envelopes can thus share one commit. */
#ifndef MSY_COURIER_RECEIPT_H
#define MSY_COURIER_RECEIPT_H

#include "courier/courier.h"
#include "secure/envelope.h"

enum { MSY_RECEIPT_RECIPIENT_BYTES = 8 };
enum msy_receipt_kind {
    MSY_RECEIPT_OPENED,
    MSY_RECEIPT_FOREIGN, /* Not addressed to this device. */
    MSY_RECEIPT_DAMAGED,
    MSY_RECEIPT_JOIN
};

struct msy_receipt {
    enum msy_receipt_kind kind;
    bool redacted; /* True if the envelope has changes with erased values. */
    bool omits;    /* See msy_receipt_omits(). */
    struct msy_mailbox_position at;
    uint64_t bytes;
    uint8_t sender[32];
    meshsync_bytes note;
    const uint8_t *recipients; /* The first bytes of each key, `stride` bytes apart. */
    size_t recipients_count, stride;
};

/* True if an envelope leaves this device out, and had no place for it. */
static inline bool msy_receipt_omits(const struct msy_envelope_reading *reading)
{
    return reading->state == MSY_ENVELOPE_FOREIGN &&
           reading->entries_count == MSY_ENVELOPE_RECIPIENTS_MAX;
}

/* Returns the start of a recipient's key, from a receipt in a list. */
static inline meshsync_bytes msy_receipt_recipient(const struct msy_receipt *receipt, size_t index)
{
    return msy_bytes(receipt->recipients + index * MSY_RECEIPT_RECIPIENT_BYTES,
                     MSY_RECEIPT_RECIPIENT_BYTES);
}

/* Appends a deep copy to a list. */
meshsync_status msy_receipt_add(struct msy_buf *list, const struct msy_receipt *receipt);
/* Enters a list into the ledger, advances its cursor, and empties the list. Opens the view. */
meshsync_status msy_receipts_book(struct msy_courier *courier, struct msy_buf *list,
                                  meshsync_error *error);
/* Tracks the other members' requests for tags that this node can answer and, unless `owed` is NULL,
 * for files. */
meshsync_status msy_note_track_tags(struct msy_ledger_log log, meshsync_bytes tags,
                                    struct msy_buf *wanted, struct msy_buf *owed);

#endif
