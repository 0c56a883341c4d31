/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the tags that this node cannot compute, page by page
 * (docs/internals/pinned-tags.md). */
#ifndef MSY_SYNC_FETCH_TAGS_H
#define MSY_SYNC_FETCH_TAGS_H

#include "log/log.h"
#include "peer/peer.h"

/* A peer is asked for the wanted tags in rounds, from the newest to the oldest. */
struct msy_tags_channel {
    uint32_t wants;    /* msy_tag_fetch.wants when the first round began. */
    uint32_t rounds;   /* Finished rounds. */
    uint32_t delays;   /* Consecutive requests that the peer has put off or not answered. */
    uint64_t passed;   /* The order of the last tag that is over in this round, or 0. */
    uint64_t again_ms; /* The peer is not asked before this time. */
    bool sent;         /* True if the peer has sent a whole tag in this round. */
    bool exhausted;    /* True if the peer has none of the tags that are still wanted. */
    bool metered;      /* True if metering held back the last reply. */
};

/* The pages that answer one request and its continuations. */
struct msy_tags_run {
    uint32_t owed;       /* Pages that were requested and have not arrived. */
    uint32_t given;      /* Pages that went to the replica. */
    uint32_t stored;     /* Of those, the pages that it has handled. */
    size_t largest;      /* No page that it has yet to handle has more bytes. */
    uint32_t arrived[2]; /* Pages of this period of two round trips, and of the one before. */
    uint64_t period_ms;  /* When this period began. */
};

struct msy_tags_space {
    struct msy_tags_run run;
    bool fetches;   /* True if some tag is WANTED or MISSING. */
    bool proves;    /* True if the replica has yet to find out whether it needs a peer for one. */
    uint32_t wants; /* As in struct msy_tag_fetch. */
    uint32_t link;  /* The link of the last request. */
    uint64_t serial, order; /* Of the last request and its tag. */
    bool asked;             /* True while pages may follow for that request. */
    bool submitted;         /* True while the replica has not handled the last page. */
    uint32_t pages;         /* msy_tag_fetch.pages before the run. */
    bool unfinished;        /* True if more rows follow the last page. */
    uint32_t drops;         /* Consecutive downloads that the replica dropped half way. */
    uint64_t retry_ms;      /* No peer is asked before this time, after such a download. */
    uint64_t until_ms;      /* When either wait ends. */
};

/* Call this when the table of pinned tags may have changed. */
void msy_fetch_tags_load(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         struct msy_mesh_space *space);
/* Sends the next request, if one is due. */
meshsync_status msy_fetch_tags_due(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space);
/* Handles a TAG message, which is a request, a reply or a notice. */
meshsync_status msy_fetch_on_tag(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content);
/* Returns true while the peer may still supply a tag. Has a new peer asked. */
bool msy_fetch_tags_awaited(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const struct msy_mesh_link *link, struct msy_channel *channel);
/* Returns true while a tag is on its way into the store, or the peer is about to be asked. */
bool msy_fetch_tags_are_busy(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                             const struct msy_mesh_link *link, const struct msy_channel *channel);
/* Ends the pause before the next request. Call this when the metering limits have changed. */
void msy_fetch_tags_again(struct msy_channel *channel);

#endif
