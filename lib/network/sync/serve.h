/* SPDX-License-Identifier: Apache-2.0 */
/* State for pushing and streaming changes to peers. It is private to the files serve_*.c. */
#ifndef MSY_SYNC_SERVE_H
#define MSY_SYNC_SERVE_H

#include "peer/peer.h"
#include "sync/pace_daily_quota.h"
#include "sync/pace_priority.h"
#include "sync/pace_rate_limit.h"
#include "sync/serve_content.h"
#include "sync/serve_fragments.h"
#include "wire/compress.h"
#include "wire/image_row.h"

struct msy_serve_order; /* The priority scan of a stream; defined in serve_priority_scan.c. */

/* State for splitting a stream into parts, which the peer then fetches from several nodes in
 * parallel. */
struct msy_serve_parallel {
    struct msy_stream stream; /* The changes that are not yet assigned to a part. */
    bool begun;               /* True if the channel's stream has been copied to `stream`. */
    uint32_t requested;       /* Number of parts that we may still announce. */
};

/* A peer's download of an image. */
struct msy_serve_image {
    bool active; /* True while rows remain to be sent. */
    bool leased; /* True if the replica keeps the image for the peer. */
    uint32_t serial;
    uint64_t renew_ms; /* When the lease is renewed next. */
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES];
    struct msy_image_position position;
};

struct msy_serve_channel {
    struct msy_serve_image image;
    struct msy_outgoing *outgoing;  /* Owned message that is being sent in fragments, or NULL. */
    struct msy_buf marks;           /* From the peer's last RESUME. */
    struct msy_resume_mark stopped; /* What we sent of the last interrupted message. */
    struct msy_buf tag_next;        /* Where the next page of a tag begins, if one may follow. */
    uint64_t tag_serial;            /* The serial number of the request for that tag. */
    struct msy_content_channel content;
    bool introduced;                  /* True if we have sent the change by which this device
                                         joined. */
    bool revocation_sent;             /* True if we have sent the peer the change that revoked
                                         it. */
    bool heard_introduction;          /* True if we have received the change by which the peer
                                         joined. */
    struct msy_tip revocation;        /* The change that the peer says revoked us; seq is 0 if
                                         none. */
    bool disputed;                    /* True if we have disputed the peer's refusal. */
    struct msy_serve_parallel *parts; /* Owned planner state, or NULL. */
    uint64_t heard_want;              /* Serial number of the last WANT received. */
    uint64_t held_again_ms; /* When we may next resend a change that the peer cannot apply yet. */
    int64_t credit;
    struct msy_stream stream;
    struct msy_vector served;      /* The tips at which the stream ends. */
    struct msy_serve_order *order; /* Owned state of the priority scan, or NULL. */
    bool order_due;                /* True if a new priority scan is needed. */
    bool unordered;                /* True if streaming must wait for the priority scan to
                                          end. */
    bool cut;                      /* True if a stream left out changes that the peer lacks. */
    bool lacks_cut;                /* True if the last WANT had MSY_WANT_LACKS_CUT. */
    bool withheld; /* True if the stream's gap is a redacted change, and we may not delete. */
    struct msy_turns turns;            /* The channel's share of the link, for fair queuing. */
    struct msy_pruned_set pruned;      /* Devices whose changes the peer asked us not to push. */
    struct msy_compressor *compressor; /* Owned compressor for output, or NULL. */
    uint64_t compressor_ms;            /* When the compressor was last used. */
    struct msy_decompressor *decompressor; /* Owned decompressor for input, or NULL. */
};

struct msy_serve_link {
    /* The only channel that may have an `outgoing` message, or NULL. */
    struct msy_channel *fragmenting;
    bool serves;                /* True if some channel may have an active stream. */
    bool plans_parts;           /* True if some channel may have parts to announce. */
    bool orders;                /* True if some channel may need a priority scan. */
    uint32_t serve_next;        /* Index of the channel to consider first. */
    struct msy_rate rate;       /* Rate limit for changes sent to this peer. */
    struct msy_turns turns;     /* The link's share of the node's rate, for fair queuing. */
    struct msy_turns turns_all; /* Fair queuing state that the link's channels share. */
    bool rate_waits;            /* True if only the node's rate limit blocks the link. */
    enum msy_rank rate_rank;    /* Priority of the blocked change. */
    uint32_t compressors_count;
    uint32_t decompressors_count;
    uint32_t content_turn; /* Index of the channel whose contents go first. */
    uint64_t content_bytes;
    uint64_t shared_ms, shared_bytes; /* Start of a period, and its pushes over a shared uplink. */
    uint64_t pushed_ms[2]; /* When the last two new changes were sent, the latest first, or 0. */
    int64_t
        content_mark; /* The other traffic of the link for which contents have had their share. */
};

struct msy_serve_space {
    bool withholds; /* See msy_serve_withhold(). */
    bool has_contents;
    bool held_stale;        /* True if the held snapshots could not be read. */
    struct msy_ranks ranks; /* Priorities of the space's collections. */
};

struct msy_serve {
    struct msy_content_carrier content;
    struct msy_quota quota;
    bool ranked;                  /* True if some collection has a priority other than normal. */
    struct msy_rate rate;         /* Rate limit for changes sent to all peers together. */
    struct msy_turns turns_all;   /* Fair queuing state that all links share. */
    uint32_t rate_turn;           /* The link that sent most recently, which is served last next
                                     time. */
    struct msy_change served;     /* Scratch space for verifying a change before sending it. */
    struct msy_buf served_hashes; /* Scratch space for the op hashes of `served`. */
    struct msy_buf packing;       /* Scratch space for compressed output or decompressed input. */
};

#endif
