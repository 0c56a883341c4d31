/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the queue at a link's bottleneck short while files share the link with small writes. TCP
 * alone fills that queue, and every write then waits in it. */
#ifndef MSY_NET_LINK_PACING_H
#define MSY_NET_LINK_PACING_H

#include <stdbool.h>
#include <stdint.h>

/* Starts zeroed. Rates are in bytes per second. */
struct msy_pacing {
    uint64_t until_ms; /* The caller sets when pacing ends, */
    bool was_full;     /* and notes each time that the socket refuses bytes. */
    uint64_t limit;    /* 0 if there is none. */
    uint64_t rate, peak_rate;
    uint64_t sampled_ms, next_ms, acked_bytes;
    uint64_t queued_ms; /* Since when there has been a queue, or 0. */
    uint32_t raises;    /* Samples in a row without a queue. */
};

struct msy_pacing_sample {
    uint64_t now_ms, acked_bytes, rtt_us, rtt_min_us;
};

/* Adjusts pacing->limit. The next sample is due at pacing->next_ms. */
void msy_pacing_adjust(struct msy_pacing *pacing, const struct msy_pacing_sample *sample);
/* Samples a TCP socket if that is due, and applies the limit. Other sockets are left alone. */
void msy_pacing_update(struct msy_pacing *pacing, int fd, uint64_t now_ms);

/* The parts of the kernel's struct tcp_info, whose header conflicts with that of libuv. */
struct msy_tcp_info {
    uint64_t acked_bytes, received_bytes, unsent_bytes;
    uint64_t window_bytes;          /* The largest receive window that the socket offers. */
    uint64_t send_limited_us;       /* Total time in which the send buffer was the limit. */
    uint64_t delivered_bytes_per_s; /* During the latest round trip. */
    uint64_t rtt_us, rtt_min_us;
    uint64_t silent_ms;   /* Time since data last arrived in order. */
    uint32_t segments_in; /* Counts those with data, in any order. */
};

/* Returns false if `fd` is not a TCP socket. */
bool msy_tcp_info_get(int fd, struct msy_tcp_info *info);

#endif
