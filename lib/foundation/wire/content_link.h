/* SPDX-License-Identifier: Apache-2.0 */
/* What the mesh state machine and the transfer of contents tell each other. The mesh checks
 * membership, adds and removes the channel number, and paces the output. It does not interpret the
 * messages, because answering them needs file I/O. */
#ifndef MSY_WIRE_CONTENT_LINK_H
#define MSY_WIRE_CONTENT_LINK_H

#include "base/buf.h"

enum msy_content_message {
    MSY_CONTENT_GET = 144,
    MSY_CONTENT_PIECE = 145,
    MSY_CONTENT_HAVE = 146,
    MSY_CONTENT_CREDIT = 147,
    MSY_CONTENT_CANCEL = 148,
    MSY_CONTENT_CORRUPT = 149,
    MSY_CONTENT_SUMMARY = 150,
    MSY_CONTENT_READY = 151 /* Handled by the mesh itself. */
};
enum {
    MSY_CONTENT_MESSAGE_BYTES_MAX = 512 << 10, /* Fits a GET of 4,096 items. */
    MSY_CONTENT_TAKEN_BYTES_MIN = 16 << 10,    /* A shorter message is copied. */
    /* The mesh can always queue this much of PIECE and HAVE. More may close the session. */
    MSY_CONTENT_QUEUE_BYTES_MAX = 8 << 20
};

enum msy_content_link_type {
    /* From the mesh. A peer is a pair of `link` and `space`. */
    MSY_CONTENT_PEER_UP = 1,   /* `device` is a current member. */
    MSY_CONTENT_PEER_DOWN = 2, /* Its queued output is dropped without MSY_CONTENT_SENT. */
    MSY_CONTENT_RECEIVED = 3,  /* `message` has the body `bytes`. An empty PIECE is progress. */
    /* PIECE and HAVE bodies of `count` bytes have left the queue. If the buffer of the last one was
     * taken, `bytes` returns it for reuse. */
    MSY_CONTENT_SENT = 4,
    /* Applies to all peers. `count` is how many more bytes may be fetched without a waiting
     * caller: UINT64_MAX if not metered, the budget in a sync round, or else 0. `paused` is set
     * while metering, the schedule or the quota forbids serving. */
    MSY_CONTENT_BUDGET = 5,
    MSY_CONTENT_RESET = 6, /* The mesh has restarted, and all peers are down. */
    /* To the mesh. */
    MSY_CONTENT_ENABLE =
        7, /* Report the peers of `space`. Peers with contents are always reported. */
    MSY_CONTENT_SEND = 8,  /* PIECE and HAVE are paced and keep their order. Others go at once. */
    MSY_CONTENT_CLOSE = 9, /* End the session because the peer violated the protocol. */
    MSY_CONTENT_BUSY = 10  /* `count` is 1 while requests to or from the peer are open, or 0. */
};

struct msy_content_link {
    enum msy_content_link_type type;
    uint32_t link;
    uint32_t space; /* The first number of the space. */
    uint8_t message;
    bool paused;
    bool read_key;   /* In PEER_UP: the peer is a temporary node, which holds no copy. */
    bool has_links;  /* In PEER_UP: the session has MSY_FEATURE_LINKS. */
    bool has_writes; /* In SENT: new changes share the link, so its queues should stay short. */
    bool is_limited; /* In SENT: metering, a quota or a rate limit applies. */
    uint64_t link_bytes_per_s; /* In SENT: a sample of what an unlimited link carries, or 0. */
    uint64_t count;
    uint64_t serve_bytes; /* In BUDGET: how many more bytes may be served, or UINT64_MAX. */
    uint64_t rtt_us;      /* In PEER_UP, RECEIVED and SENT; 0 if unknown. */
    uint8_t device[32];
    meshsync_bytes bytes;   /* Borrowed for the call. */
    struct msy_buf *buffer; /* For msy_content_take(), or NULL. In SEND it holds only `bytes`. */
};

/* Moves the memory of `from`, which may be NULL, to `to`, so that the `len` bytes of a message stay
 * valid without a copy. Returns false if a copy is better: because it is cheap, or because the
 * unused part of the buffer is large or counts against a memory limit. */
static inline bool msy_content_take(struct msy_buf *from, size_t len, struct msy_buf *to)
{
    if (from == NULL || len < MSY_CONTENT_TAKEN_BYTES_MIN || len < from->cap / 2 ||
        from->alloc->bytes_max != 0) {
        return false;
    }
    *to = *from;
    msy_buf_init(from, to->alloc, to->max);
    return true;
}

#endif
