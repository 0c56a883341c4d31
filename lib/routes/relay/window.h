/* SPDX-License-Identifier: Apache-2.0 */
/* Sizes the data in flight in one direction of a mailbox session. The window holds what the link
 * delivers in two round trips and a margin, so the link stays full, and a later request waits
 * behind the window only for that time. */
#ifndef MSY_RELAY_WINDOW_H
#define MSY_RELAY_WINDOW_H

#include <stdint.h>

/* Data in flight in one direction of a new mailbox session. */
#define MSY_MAILBOX_WINDOW_BYTES_FIRST (128u << 10)
/* Most data in flight in one direction of a mailbox session. It fills 1 Gbit/s at 130 ms. */
#define MSY_MAILBOX_WINDOW_BYTES_MAX (16u << 20)

struct msy_relay_window {
    uint64_t bytes;
    uint64_t in_flight;
    uint64_t delivered; /* In total. */
    uint64_t delivered_ms;
};

/* The window's state when a request was sent. */
struct msy_relay_departure {
    uint64_t at_ms, delivered;
};

void msy_relay_window_charge(struct msy_relay_window *window, uint64_t bytes, uint64_t now_ms);
/* Adjusts the window after a request has moved `bytes`. */
void msy_relay_window_deliver(struct msy_relay_window *window, struct msy_relay_departure departure,
                              uint64_t bytes, uint64_t rtt_ms, uint64_t now_ms);
/* Returns the size for a request. A lost connection wastes about one. */
uint64_t msy_relay_window_piece(uint64_t window_bytes);

#endif
