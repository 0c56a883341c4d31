/* SPDX-License-Identifier: Apache-2.0 */
/* Executes one request of a device on a relay's storage, within a round. */
#ifndef MSY_RELAY_SERVE_H
#define MSY_RELAY_SERVE_H

#include "relay/storage.h"

/* Maximum number of join requests in a mailbox. Another one displaces the oldest of the network
 * address that has the most. */
#define MSY_MAILBOX_JOINS_MAX 256u
/* An upload that has rested this long is discarded when its mailbox needs the space, or has been
 * rewritten. */
#define MSY_MAILBOX_UPLOAD_IDLE_MS 600000u

struct msy_relay_call {
    struct msy_relay_storage *storage;
    struct msy_mailbox_request request;
    const uint8_t *device;
    uint64_t source; /* A keyed hash of the device's network address. */
    uint64_t unix_ms;
    uint64_t page_bytes;  /* If not 0, a page ends once it has this size. */
    struct msy_buf *data; /* Scratch space, which holds the reply's data. */

    struct msy_mailbox_reply reply;          /* Void if the round fails. */
    bool may_wait;                           /* True if this is a WAIT without news. */
    uint8_t successor[MSY_MAILBOX_ID_BYTES]; /* See relay/forward.h. */
    meshsync_bytes lost_id;                  /* The id that a forwarded request named, or empty. */
    struct msy_relay_box box;
    uint64_t role;
};

void msy_relay_serve(struct msy_relay_call *call);
/* Logs that the file of a row cannot be read. */
void msy_relay_report_damage(const struct msy_relay_call *call, const struct msy_relay_row *row);
/* The form in which a relay keeps the secret of a ticket. */
void msy_relay_ticket_hash(const uint8_t *secret, uint8_t hash[MSY_HASH_BYTES]);
/* Returns what an envelope or blob counts against the quota. */
uint64_t msy_relay_cost(uint64_t size);

#endif
