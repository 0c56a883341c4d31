/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts a window to the measured delivery rate. */
#include "relay/window.h"

#include "relay/pipeline.h"

enum {
    WINDOW_MARGIN_MS = 750, /* Covers the relay's disk, and TCP's recovery of lost packets. */
    WINDOW_BYTES_MIN = 8 << 10,
    WINDOW_GROWTH = 3,      /* Bytes for each delivered byte, which outpaces TCP's slow start. */
    WINDOW_STALE_MS = 5000, /* After this pause, the link may have become slower. */
    WINDOW_PIECES = 8
};

void msy_relay_window_charge(struct msy_relay_window *window, uint64_t bytes, uint64_t now_ms)
{
    if (window->in_flight == 0 && now_ms - window->delivered_ms > WINDOW_STALE_MS) {
        window->bytes = msy_relay_min(window->bytes, MSY_MAILBOX_PIECE_BYTES_MAX);
    }
    window->in_flight += bytes;
}

void msy_relay_window_deliver(struct msy_relay_window *window, struct msy_relay_departure departure,
                              uint64_t bytes, uint64_t rtt_ms, uint64_t now_ms)
{
    window->delivered += bytes;
    window->delivered_ms = now_ms;
    const uint64_t goal_ms = 2 * rtt_ms + WINDOW_MARGIN_MS;
    const uint64_t took_ms = now_ms - departure.at_ms + 1;
    const uint64_t fit = (window->delivered - departure.delivered) * goal_ms / took_ms;
    if (fit > window->bytes) {
        window->bytes = msy_relay_min(msy_relay_min(fit, window->bytes + WINDOW_GROWTH * bytes),
                                      MSY_MAILBOX_WINDOW_BYTES_MAX);
    } else if (took_ms > goal_ms) { /* A timely reply may just have had little ahead of it. */
        window->bytes -=
            msy_relay_min(bytes, window->bytes - (fit > WINDOW_BYTES_MIN ? fit : WINDOW_BYTES_MIN));
    }
}

uint64_t msy_relay_window_piece(uint64_t window_bytes)
{
    const uint64_t bytes = msy_relay_min(window_bytes / WINDOW_PIECES, MSY_MAILBOX_PIECE_BYTES_MAX);
    return bytes > WINDOW_BYTES_MIN ? bytes : WINDOW_BYTES_MIN;
}
