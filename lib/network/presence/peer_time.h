/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Estimates the current time as the median of the peers' wall clocks. Peers report their clock in a
 * PONG, and each member of a shared space has one vote. Each reading is stored as an offset from
 * the local monotonic clock. A jump of the local wall clock therefore does not affect the estimate.
 */
#ifndef MSY_PRESENCE_PEER_TIME_H
#define MSY_PRESENCE_PEER_TIME_H

#include <stdbool.h>
#include <stdint.h>

/* The latest sample of one peer's wall clock. */
struct msy_peer_time_vote {
    bool known;
    int64_t peer_ms; /* Peer's wall clock minus the local monotonic clock. */
    int64_t own_ms;  /* Local wall clock minus the local monotonic clock. */
    uint64_t at_ms;  /* Monotonic time of the sample. */
};

/* The median of the peers' clock samples. All zeros if there are no samples. */
struct msy_peer_time {
    uint32_t votes;
    int64_t low_ms;  /* Lower median of the peers' offsets. */
    int64_t high_ms; /* Upper median; equals low_ms for an odd number of samples. */
    int64_t own_ms;
    uint64_t ahead_ms_max;
};

/* Bounds on the current time according to the peers' clocks, in Unix ms. A bound is 0 if it is
 * unknown or unreliable. */
struct msy_peer_time_range {
    uint64_t at_least_ms; /* Timestamps up to this time are not considered to be in the future. */
    uint64_t at_most_ms;  /* A clock far ahead of this time is wrong. */
    bool agree;           /* True if the local clock has been set and is close to the peers'
                             time. */
};

/* Prefix of every alarm about the local clock. */
#define MSY_PEER_TIME_ALARM "this machine's clock"

/* 2020-01-01, which predates the library. An earlier reading means that the clock is not set. */
#define MSY_PEER_TIME_UNIX_MS_MIN UINT64_C(1577836800000)
/* The end of the year 9999. A later reading is invalid. */
#define MSY_PEER_TIME_UNIX_MS_MAX UINT64_C(253402300799999)

/* Records a reading of the peer's clock. The reading is at most `rtt_ms` old. Returns false if the
 * reading is unusable. */
bool msy_peer_time_sample(struct msy_peer_time_vote *vote, uint64_t peer_unix_ms, uint64_t unix_ms,
                          uint64_t now_ms, uint64_t rtt_ms);
/* Computes the median of the clock samples in `votes`, and reorders that array. Ignores samples
 * taken before a jump of the local clock. */
void msy_peer_time_count(struct msy_peer_time *times, struct msy_peer_time_vote *votes,
                         uint32_t count, uint64_t unix_ms, uint64_t now_ms);
/* True if the local wall clock has jumped since the median was computed. */
bool msy_peer_time_jumped(const struct msy_peer_time *times, uint64_t unix_ms, uint64_t now_ms);
struct msy_peer_time_range msy_peer_time_range(const struct msy_peer_time *times, uint64_t unix_ms,
                                               uint64_t now_ms);
/* Returns how many ms the local clock is ahead of the median of the peers' clocks. The result is
 * negative if the local clock is behind, and 0 if the median is unknown. */
int64_t msy_peer_time_ahead_ms(const struct msy_peer_time *times, uint64_t unix_ms,
                               uint64_t now_ms);

/* ---- Integration with the mesh state machine ---- */

struct msy_mesh;
struct msy_mesh_link;

/* Periodically recomputes the median of the peers' clocks, and raises an alarm if the local clock
 * is wrong. */
void msy_peer_time_check(struct msy_mesh *mesh);
/* Called when a session begins. If skew checks are enabled, schedules a PING that asks for the
 * peer's clock. */
void msy_peer_time_start(const struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Records the peer's clock from the reply to the last PING. */
void msy_peer_time_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           uint64_t peer_unix_ms);
/* Gets the peer's clock minus ours at the last sample. Returns false if there is no sample. */
bool msy_peer_time_offset(const struct msy_mesh_link *link, int64_t *offset_ms);
/* Copies the current time estimate to `times`. The estimate is valid until the next step of the
 * mesh state machine. */
void msy_peer_time_get(const struct msy_mesh *mesh, struct msy_peer_time *times);

#endif
