/* SPDX-License-Identifier: Apache-2.0 */
/* Lowers a socket's pacing rate when its round-trip time rises, and then raises it gradually. If
 * that does not help, the delay comes from other traffic or jitter, and TCP runs unrestricted. */
#include "net/link_pacing.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

enum {
    PACING_SAMPLE_MS = 20,    /* Plus two round trips, in which a new limit takes effect. */
    PACING_QUEUE_US = 1000,   /* Plus an eighth of the shortest round trip. */
    PACING_DRAIN_MS = 2000,   /* Drains a queue of 250 ms. */
    PACING_REVIEW_MS = 300,   /* A queue that lasts this long may get a second reduction. */
    PACING_REST_MS = 4000,    /* The pause after a failed attempt. */
    PACING_RAISE_PARTS = 512, /* The nth raise in a row adds n parts to the limit. */
    /* A slower link has too few packets per sample, and a faster one waits for the processor. */
    PACING_SLOW_BYTES_PER_S = 500000,
    PACING_FAST_BYTES_PER_S = 50000000
};

static void pacing_slow_down(struct msy_pacing *pacing, uint64_t now_ms, uint64_t elapsed_ms)
{
    const uint64_t review_ms = pacing->queued_ms + PACING_REVIEW_MS;
    if (pacing->queued_ms == 0) {
        const bool is_limited = pacing->limit > 0 && pacing->limit < pacing->peak_rate;
        pacing->limit = (is_limited ? pacing->limit : pacing->peak_rate) / 8 * 7;
        pacing->queued_ms = now_ms;
        pacing->raises = 0;
    } else if (now_ms >= review_ms && now_ms - elapsed_ms < review_ms &&
               pacing->rate < pacing->limit / 64 * 63) {
        /* After a loss, acknowledgements arrive in a burst, which overstates the rate. */
        pacing->peak_rate = pacing->rate;
        pacing->limit = pacing->peak_rate / 8 * 7;
    }
    if (pacing->limit < pacing->peak_rate / 3 * 2 || now_ms > pacing->queued_ms + PACING_DRAIN_MS) {
        *pacing =
            (struct msy_pacing){.until_ms = pacing->until_ms, .next_ms = now_ms + PACING_REST_MS};
    }
}

void msy_pacing_adjust(struct msy_pacing *pacing, const struct msy_pacing_sample *sample)
{
    const uint64_t elapsed_ms = sample->now_ms - pacing->sampled_ms;
    const uint64_t bytes = sample->acked_bytes - pacing->acked_bytes;
    const bool is_valid = pacing->was_full && pacing->sampled_ms > 0 && elapsed_ms > 0;
    pacing->was_full = false;
    pacing->sampled_ms = sample->now_ms;
    pacing->acked_bytes = sample->acked_bytes;
    pacing->next_ms = sample->now_ms + PACING_SAMPLE_MS + 2 * sample->rtt_min_us / 1000;
    if (!is_valid) {
        return;
    }
    uint64_t rate = bytes * 1000 / elapsed_ms;
    if (pacing->limit > 0 && rate > pacing->limit / 4 * 5) {
        rate = pacing->limit / 4 * 5;
    }
    const bool is_starting = pacing->limit == 0 && rate > pacing->rate / 4 * 5;
    pacing->rate = is_starting ? rate : (3 * pacing->rate + rate) / 4;
    if (pacing->limit == 0 || pacing->rate > pacing->peak_rate) {
        pacing->peak_rate = pacing->rate;
    }
    if (is_starting || pacing->rate < PACING_SLOW_BYTES_PER_S ||
        pacing->rate > PACING_FAST_BYTES_PER_S || pacing->limit > 2 * pacing->peak_rate) {
        pacing->limit = pacing->queued_ms = 0;
    } else if (sample->rtt_us > sample->rtt_min_us * 9 / 8 + PACING_QUEUE_US) {
        pacing_slow_down(pacing, sample->now_ms, elapsed_ms);
    } else if (pacing->limit > 0) {
        /* An empty queue gives back half of the reduction at once. */
        pacing->limit += pacing->queued_ms > 0 ? pacing->limit / 14 : 0;
        pacing->limit += pacing->limit * ++pacing->raises / PACING_RAISE_PARTS;
        pacing->queued_ms = 0;
    }
}

bool msy_tcp_info_get(int fd, struct msy_tcp_info *info)
{
    struct tcp_info raw = {0};
    socklen_t len = sizeof raw;
    const bool known = getsockopt(fd, IPPROTO_TCP, TCP_INFO, &raw, &len) == 0;
    *info = (struct msy_tcp_info){.acked_bytes = raw.tcpi_bytes_acked,
                                  .received_bytes = raw.tcpi_bytes_received,
                                  .unsent_bytes = raw.tcpi_notsent_bytes,
                                  .window_bytes = raw.tcpi_rcv_ssthresh,
                                  .send_limited_us = raw.tcpi_sndbuf_limited,
                                  .delivered_bytes_per_s = raw.tcpi_delivery_rate,
                                  .rtt_us = raw.tcpi_rtt,
                                  .rtt_min_us = raw.tcpi_min_rtt,
                                  .silent_ms = raw.tcpi_last_data_recv,
                                  .segments_in = raw.tcpi_data_segs_in};
    return known;
}

void msy_pacing_update(struct msy_pacing *pacing, int fd, uint64_t now_ms)
{
    const uint64_t before = pacing->limit;
    struct msy_tcp_info info;
    if (now_ms >= pacing->until_ms) {
        *pacing = (struct msy_pacing){0};
    } else if (now_ms >= pacing->next_ms && msy_tcp_info_get(fd, &info)) {
        msy_pacing_adjust(pacing, &(struct msy_pacing_sample){now_ms, info.acked_bytes, info.rtt_us,
                                                              info.rtt_min_us});
    }
    if (pacing->limit != before) {
        const uint32_t limit = pacing->limit > 0 ? (uint32_t)pacing->limit : UINT32_MAX;
        /* Without it, writes only wait longer. */
        (void)setsockopt(fd, SOL_SOCKET, SO_MAX_PACING_RATE, &limit, sizeof limit);
    }
}
