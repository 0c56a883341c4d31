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

/* The median of the votes. All zeros if nothing is known. */
struct msy_peer_time {
    uint32_t votes;
    int64_t low_ms;  /* Lower median of the peers' offsets. */
    int64_t high_ms; /* Upper median; equals low_ms for an odd number of votes. */
    int64_t own_ms;
    uint64_t ahead_ms_max;
};

/* The peers' time as the replica uses it, in Unix ms. A bound is 0 if it is unknown or
 * unreliable. */
struct msy_peer_time_range {
    uint64_t at_least_ms; /* Timestamps up to this time are not future-dated. */
    uint64_t at_most_ms;  /* A clock far ahead of this time is wrong. */
    bool agree;           /* The local clock is set and is close to the peers' time. */
};

/* Prefix of every alarm about the local clock. */
#define MSY_PEER_TIME_ALARM "this machine's clock"

/* 2020-01-01, which predates the library. An earlier reading means that the clock is not set. */
#define MSY_PEER_TIME_UNIX_MS_MIN UINT64_C(1577836800000)
/* The end of the year 9999. A later reading is invalid. */
#define MSY_PEER_TIME_UNIX_MS_MAX UINT64_C(253402300799999)

/* Records a reading of the peer's clock. The reading is at most rtt_ms old. Returns false if it is
 * unusable. */
bool msy_peer_time_sample(struct msy_peer_time_vote *vote, uint64_t peer_unix_ms, uint64_t unix_ms,
                          uint64_t now_ms, uint64_t rtt_ms);
/* Computes the median of the votes, and reorders `votes`. Ignores votes from before a jump of the
 * local clock. */
void msy_peer_time_count(struct msy_peer_time *times, struct msy_peer_time_vote *votes,
                         uint32_t count, uint64_t unix_ms, uint64_t now_ms);
/* True if the local wall clock has jumped since the votes were counted. */
bool msy_peer_time_jumped(const struct msy_peer_time *times, uint64_t unix_ms, uint64_t now_ms);
struct msy_peer_time_range msy_peer_time_range(const struct msy_peer_time *times, uint64_t unix_ms,
                                               uint64_t now_ms);
/* Returns how many ms the local clock is ahead of the median: negative if it is behind, or 0 if
 * unknown. */
int64_t msy_peer_time_ahead_ms(const struct msy_peer_time *times, uint64_t unix_ms,
                               uint64_t now_ms);

/* ---- Integration with the mesh state machine ---- */

struct msy_mesh;
struct msy_mesh_link;

/* Recounts the votes when due, and raises an alarm if the local clock is wrong. */
void msy_peer_time_check(struct msy_mesh *mesh);
/* Called when a session begins. If skew checks are enabled, schedules a PING that asks for the
 * peer's clock. */
void msy_peer_time_start(const struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Records the peer's clock from the reply to the last PING. */
void msy_peer_time_on_pong(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           uint64_t peer_unix_ms);
/* Copies the current estimate, which is valid until the next step. */
void msy_peer_time_get(const struct msy_mesh *mesh, struct msy_peer_time *times);

#endif
