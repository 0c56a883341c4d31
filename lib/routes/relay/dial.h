/* SPDX-License-Identifier: Apache-2.0 */
/* A device's end of a mailbox session: connecting, and blocking until a reply arrives. */
#ifndef MSY_RELAY_DIAL_H
#define MSY_RELAY_DIAL_H

#include <stdatomic.h>

#include "relay/stream.h"

struct msy_relay_dial {
    struct msy_alloc *alloc;
    const struct msy_identity *identity;
    struct msy_mailbox_address at;
    struct msy_relay_stream stream;
    int event_fd; /* Signalled after setting a flag below. */
    _Atomic bool woken, cancelled;
    struct msy_relay_dial *owner; /* If set, its signal and its cancellation apply instead. */
    uint64_t cancel_ms;           /* When to cancel, or 0. */
    uint64_t active_ms;           /* When bytes last moved. */
    uint64_t beat_ms;             /* Interval of the relay's heartbeats, or 0 if it sends none. */
    uint32_t failures;   /* Of the oldest request. Each doubles the silence that is tolerated. */
    uint32_t timeouts;   /* Consecutive attempts to connect that got no answer. */
    uint64_t checked_ms; /* When the local address was last checked. */
    _Atomic uint64_t *moved_ms; /* If set, it gets the time whenever a transfer advances. */
    uint64_t counted;           /* Bytes that had arrived at either end at the last look. */
    bool is_uploading;
    int errno_value;               /* Why connecting failed, or 0. */
    const struct msy_proxy *proxy; /* Borrowed, or NULL. */
    struct msy_tunnel *tunnel;     /* Set only while connecting. */
    char proxy_problem[168];       /* Why the proxy failed, or "". */
    int lookup_result;             /* Why the DNS lookup failed, or 0. */
};

void msy_relay_dial_signal(void *dial);
void msy_relay_dial_moved(const struct msy_relay_dial *dial);
/* Waits for socket events, which may be 0, or a signal. Returns OK for an event, E_BUSY for a
 * signal, E_TIMEOUT or E_CANCELLED. */
meshsync_status msy_relay_dial_poll(struct msy_relay_dial *dial, short events, uint64_t until_ms);
/* Connects, and authenticates the relay. */
meshsync_status msy_relay_dial_open(struct msy_relay_dial *dial);
/* Waits until a reply is ready, and leaves it. Returns E_TIMEOUT at `until_ms`. */
meshsync_status msy_relay_dial_ready(struct msy_relay_dial *dial, uint64_t until_ms);
/* Takes the next reply. Unless `until_ms` is 0, returns E_TIMEOUT at that time or on a wake. */
meshsync_status msy_relay_dial_receive(struct msy_relay_dial *dial, uint64_t until_ms,
                                       struct msy_mailbox_reply *reply);

#endif
