/* SPDX-License-Identifier: Apache-2.0 */
/* Metering limits of a link, which determine the changes that may be sent
 * (docs/internals/protocol.md, section 14). Also defines the state of a sync round, in which a
 * metered node spends a limited number of bytes. */
#ifndef MSY_SYNC_PACE_METERED_H
#define MSY_SYNC_PACE_METERED_H

#include <meshsync/sync.h>

#include "log/log.h"

struct msy_mesh;
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_mesh_event;

/* The metering limits and counters of one link. */
struct msy_pace_metered {
    uint32_t ranks;      /* Number of priority levels that the peer accepts, from the highest. */
    int64_t in_bytes;    /* Bytes of any priority that the peer will still accept. */
    int64_t out_bytes;   /* Bytes of any priority that our own budget still allows. */
    uint64_t paused_ms;  /* When the peer reached its limit and we paused our requests, or 0. */
    uint64_t again_ms;   /* When the peer last asked us to repeat our requests. */
    uint64_t asked_ms;   /* When we last asked the peer to repeat its requests. */
    uint64_t got_bytes;  /* Bytes received in messages that carry changes. */
    uint64_t sent_bytes; /* Bytes of changes sent, after compression. */
    bool cut;            /* True if we ended a stream early because of a metering limit. */
    uint64_t round;      /* Id of the last sync round that included the peer. */
    bool answered;       /* True if the peer has answered this round's PING, so its requests have
                            arrived. */
};

/* Byte budget that stands for "unlimited" in a sync round. */
#define MSY_PACE_ROUND_ALL ((uint64_t)1 << 40)

/* A sync round: a metered node syncs with one peer after another until it has spent its byte
 * budget. */
struct msy_pace_round {
    uint64_t id; /* 0 if there has been no round. */
    bool done;
    uint64_t at_ms;     /* Timer of the round; MSY_NEVER if none is running. */
    uint64_t ends_ms;   /* Deadline of the round. */
    uint64_t stall_ms;  /* Progress postpones ends_ms to this much later; 0 if it is fixed. */
    uint64_t rejoin_ms; /* How long the round waits for `device` to reconnect, or 0. */
    uint8_t device[MSY_DEVICE_BYTES]; /* The last peer whose session ended during its turn. */
    uint64_t idle_ms;   /* Start of the period with nothing in flight, or 0 if data is in flight. */
    uint64_t bytes_max; /* Byte budget for each direction. */
    uint32_t link;      /* Link of the current peer, or 0 if there is none. */
    uint64_t in_before, out_before;
    uint64_t in_bytes, out_bytes; /* Bytes spent with the previous peers of this round. */
    uint32_t peers;
    bool contents; /* True once the changes of the current peer are synced. Contents follow. */
    bool more;     /* True if the round left some changes unsynced. */
};

/* Call this when a session starts. */
void msy_pace_metered_start(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Sends our metering limits to the peer in a TERMS message. The peer may then send changes of the
 * priorities that our metering mode allows. It may also send up to `bytes` bytes of any other
 * priority. If `again` is true, the peer repeats its unanswered requests. */
void msy_pace_metered_send_terms(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes,
                                 bool again);
/* Returns true if the limits of both sides allow sending a change of this priority. */
bool msy_pace_metered_may(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          enum msy_rank rank);
/* Returns the number of bytes of this priority that the limits of both sides allow. */
uint64_t msy_pace_metered_room(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               enum msy_rank rank);
void msy_pace_metered_spend(struct msy_mesh_link *link, uint64_t bytes);
void msy_pace_metered_refund(struct msy_mesh_link *link, uint64_t bytes);
/* msy_pace_metered_answered() records that the peer has answered a PING. msy_pace_metered_got()
 * counts the bytes of changes received from the peer. */
void msy_pace_metered_answered(struct msy_mesh_link *link);
void msy_pace_metered_got(struct msy_mesh_link *link, uint64_t bytes);
/* Resumes our requests to a metered peer. Call this when the peer advertises new tips, because its
 * limits may allow it to send those changes. */
void msy_pace_metered_resume(struct msy_mesh_link *link);
/* Records that the peer ended a stream without all requested changes. On a metered link this pauses
 * our requests. */
void msy_pace_metered_pause(const struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Records that we ended a stream early because of a metering limit. */
void msy_pace_metered_cut(struct msy_mesh_link *link);
/* Returns true if it is this peer's turn in a sync round. */
bool msy_pace_metered_is_round(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Returns true if this node's metering mode allows requests to the peer. */
bool msy_pace_metered_allows(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* The same for changes, whose requests may also be paused. */
bool msy_pace_metered_may_request(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Counts bytes of contents, exchanged with any peer, against the running sync round. */
void msy_pace_metered_content(struct msy_mesh *mesh, uint64_t in_bytes, uint64_t out_bytes);
/* Gets how many bytes of contents metering still allows in each direction, or UINT64_MAX. Returns
 * the id of the sync round that allows them, or 0. */
uint64_t msy_pace_metered_content_budget(struct msy_mesh *mesh, uint64_t *in_bytes,
                                         uint64_t *out_bytes);

#endif
