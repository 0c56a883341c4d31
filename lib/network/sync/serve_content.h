/* SPDX-License-Identifier: Apache-2.0 */
/* Carries the messages of content transfers between sessions and the host. See
 * wire/content_link.h. */
#ifndef MSY_SYNC_SERVE_CONTENT_H
#define MSY_SYNC_SERVE_CONTENT_H

#include "peer/peer.h"

/* Each side numbers the changes of its readiness, and an odd number means ready. A transfer runs
 * while both are ready and know each other's number, so neither gets the messages of an earlier
 * one. */
struct msy_content_channel {
    uint32_t space; /* The first number of the space. */
    uint32_t ours, theirs;
    uint32_t confirmed; /* Our number as the peer last repeated it. */
    bool announce;      /* True if the peer must be told the numbers. */
    bool enabled, member, up, busy;
    uint64_t moved_ms; /* When the worker last learned that the link makes progress. */
    uint64_t checked;  /* The value of `membership` for which `member` holds. */
    uint64_t checked_lsn;
    struct msy_content_queued *queue, *queue_last; /* Paced messages. */
    size_t queue_bytes;                            /* Their bodies and list entries. */
    uint64_t unreported_bytes;                     /* Sent, but not yet reported to the worker. */
    uint64_t paid_bytes; /* Of the first message, already taken from the rate limits. */
};

struct msy_content_carrier {
    struct msy_link_range waiting; /* Covers the links to visit even if no step touches them. */
    bool active;                   /* False until this node or a peer has contents. */
    uint64_t membership;           /* Counts possible changes of membership. */
    uint64_t at_ms;
    uint64_t sent_bytes;
    int64_t mark;  /* The other traffic of the node for which contents have had their share. */
    uint32_t turn; /* Index of the link to serve first. */
    /* What the last MSY_CONTENT_BUDGET was based on. */
    bool told, paused, metered;
    uint64_t round, day;
};

void msy_content_on_event(struct msy_mesh *mesh, const struct msy_mesh_event *event);
meshsync_status msy_content_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       uint8_t type, meshsync_bytes content);
/* Reports peers to the host, and sends queued messages. */
void msy_content_due(struct msy_mesh *mesh);
/* Tells the host if metering, the schedule or the quota have changed what it may transfer. */
void msy_content_report_budget(struct msy_mesh *mesh);
void msy_content_membership_changed(struct msy_mesh *mesh);
/* Ends the transfers of a channel. */
void msy_content_channel_down(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                              struct msy_channel *channel);
/* True if contents can be transferred in the session. */
bool msy_content_link_is_up(const struct msy_mesh_link *link);

#endif
