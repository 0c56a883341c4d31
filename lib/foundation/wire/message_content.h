/* SPDX-License-Identifier: Apache-2.0 */
/* The records of GET, PIECE and HAVE messages (docs/internals/content-protocol.md). Encoders report
 * failure in out->failed. Decoders return false for a malformed record, and borrow from it. */
#ifndef MSY_WIRE_MESSAGE_CONTENT_H
#define MSY_WIRE_MESSAGE_CONTENT_H

#include "wire/content_codec.h"
#include "wire/value_content.h"

enum {
    MSY_CONTENT_REQUESTS_MAX = 65536,     /* Open requests to one peer: a few for each fetch. */
    MSY_CONTENT_PART_BYTES_MAX = 1 << 20, /* The range that one request for bytes covers. */
    /* The span of a descent, which is still a part once it is widened to whole chunks. */
    MSY_CONTENT_DESCENT_BYTES_MAX = MSY_CONTENT_PART_BYTES_MAX - 2 * MSY_CHUNK_BYTES_MAX,
    MSY_CONTENT_SPANS_MAX = 4096, /* Spans in one record: the fine blocks of a part. */
    MSY_CONTENT_HOPS_MAX = 3,     /* Hubs between a requester and a source. */
    MSY_CONTENT_PATH_MAX = 30     /* Patches between a base and a target. */
};

struct msy_byte_span {
    uint64_t first, end;
};

enum msy_get_kind {
    MSY_GET_BYTES = 0,
    MSY_GET_LIST = 1,
    MSY_GET_FINE = 2,
    MSY_GET_WATCH = 3,   /* Report what you have, and what you gain. */
    MSY_GET_FORWARD = 4, /* Fetch a range from your other peers. */
    MSY_GET_RAISE = 5,   /* Changes the priority of an open request. */
    MSY_GET_HOLDS = 6,
    MSY_GET_TAKE_OVER = 7, /* As HOLDS, but the requester may then delete its copy. */
    MSY_GET_LINKS = 8      /* Which patches lead from the base here? Sent as a LIST with a base. */
};
struct msy_get_record {
    uint32_t number;
    enum msy_get_kind kind;
    uint8_t priority, hops;
    uint8_t lists; /* Makes a BYTES a descent: the list nodes from this level down come first. */
    bool has_base;
    bool is_edges; /* A FINE that asks for an edge list of its spans instead of a fine list. */
    struct msy_content_root root, base;
    int64_t shift; /* Offset in the base minus offset in the content. */
    uint8_t node[MSY_CONTENT_ID_BYTES];
    meshsync_bytes spans;
    struct msy_byte_span hull; /* Set by the decoder: from the first span to the last. */
};
/* The latest roots in one direction of a session, which later records omit. Starts zeroed. */
struct msy_get_context {
    struct msy_content_root root, base;
};

struct msy_piece_record {
    uint32_t number;
    uint32_t length; /* Of the plain bytes. */
    struct msy_coding coding;
    uint64_t base_offset;
    meshsync_bytes encoded;
};

enum msy_have_state {
    /* These end the request. */
    MSY_HAVE_NOTHING = 0,
    MSY_HAVE_PAUSED = 1,
    MSY_HAVE_ALL = 2, /* `value` suggests where to start, in 256ths of the content. */
    MSY_HAVE_RETAINED = 3,
    MSY_HAVE_FORWARDED = 4,
    /* These do not. */
    MSY_HAVE_SPANS = 5,
    MSY_HAVE_FETCHING = 6, /* `value` is the distance to a source. */
    MSY_HAVE_RETRY = 7,    /* Belongs to no request. `value` hubs may pass it on. */
    /* These answer only a HOLDS or TAKE_OVER. */
    MSY_HAVE_HOLDER = 8,  /* `device` has the content. `value` is 1 for RETAINED, or 0 for ALL. */
    MSY_HAVE_BEYOND = 9,  /* One more hop would reach further devices. */
    MSY_HAVE_MOVING = 10, /* Belongs to no request. The peer works on a FORWARD or LINKS. */
    MSY_HAVE_PATH = 11    /* Ends a LINKS with `value` patches. */
};
struct msy_have_record {
    uint32_t number;
    enum msy_have_state state;
    uint8_t value;
    uint8_t device[32];
    meshsync_bytes spans;
    meshsync_bytes path; /* For each patch in the order of application: its root and its target. */
};

bool msy_root_same(const struct msy_content_root *a, const struct msy_content_root *b);
void msy_root_encode(const struct msy_content_root *root, struct msy_buf *out);
bool msy_root_decode(struct msy_cursor *in, struct msy_content_root *root);
/* Spans ascend, and each is relative to the end of the previous one, or to 0. */
void msy_span_encode(struct msy_byte_span span, uint64_t previous_end, struct msy_buf *out);
/* Replaces `span`, which starts zeroed, with the next. Also returns false at the end. */
bool msy_span_decode(struct msy_cursor *in, struct msy_byte_span *span);

void msy_get_record_encode(const struct msy_get_record *get, struct msy_get_context *context,
                           struct msy_buf *out);
bool msy_get_record_decode(struct msy_cursor *in, struct msy_get_context *context,
                           struct msy_get_record *get);
void msy_piece_record_encode(const struct msy_piece_record *piece, struct msy_buf *out);
bool msy_piece_record_decode(struct msy_cursor *in, struct msy_piece_record *piece);
void msy_have_record_encode(const struct msy_have_record *have, struct msy_buf *out);
bool msy_have_record_decode(struct msy_cursor *in, struct msy_have_record *have);

#endif
