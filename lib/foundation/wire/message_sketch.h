/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The messages that compare two version vectors (docs/internals/protocol.md, section 6). They carry
 * either a set reconciliation sketch or a delta from a vector that both sides know. As in
 * wire/message.h, decoders validate the whole message, allocate nothing, and return pointers into
 * the input.
 */
#ifndef MSY_WIRE_MESSAGE_SKETCH_H
#define MSY_WIRE_MESSAGE_SKETCH_H

#include "clock/sketch.h"
#include "wire/message.h"

enum {
    MSY_SKETCH_SYMBOL_BYTES = 12,  /* be64 sum, 24-bit checksum, 8-bit count. */
    MSY_SKETCH_SYMBOLS_MAX = 4096, /* Maximum number of symbols in a sketch. */
    MSY_BASE_ID_BYTES = 8          /* Length of the id by which a session refers to a version vector
                                      that both sides know. */
};

/* A SKETCH message. It carries consecutive symbols of a version vector's sketch, starting at index
 * `first`. `tips` is the number of entries in the version vector. */
struct msy_sketch_part {
    uint64_t channel;
    uint64_t first;
    uint64_t tips;
    uint32_t count;
    meshsync_bytes symbols;
};

/* A SWAP message, which carries the differences between two version vectors in both directions. */
struct msy_swap {
    uint64_t channel;
    bool reply;
    const uint8_t *digest; /* MSY_CLOCK_BYTES */
    meshsync_bytes pairs;  /* Vector entries for actors that both sides know, keyed by abbreviated
                              actor id. */
    meshsync_bytes asks;   /* Abbreviated ids of the actors whose vector entries the sender
                              lacks. */
    meshsync_bytes tips;   /* Complete entries, with the full actor id. */
    uint32_t pairs_count;
    uint32_t asks_count;
    uint32_t tips_count;
};

/* SINCE: a version vector, encoded as a delta from a base vector that both sides know. */
struct msy_since {
    uint64_t channel;
    const uint8_t *digest; /* The version vector's digest (MSY_CLOCK_BYTES), as in a CLOCK
                              message. */
    meshsync_bytes all;    /* The concatenation of `base`, `grown` and `tips`, with a zero byte
                              before `tips`. */
    const uint8_t *base;   /* Id of the base vector (MSY_BASE_ID_BYTES). */
    meshsync_bytes grown;  /* Entries of the base vector that have changed. */
    meshsync_bytes tips;   /* New entries, if any. */
};

meshsync_status msy_sketch_pack(struct msy_buf *out, const struct msy_sketch_symbol *symbols,
                                uint32_t count);
/* Returns the symbol at position `index` in `packed`. */
struct msy_sketch_symbol msy_sketch_unpack(meshsync_bytes packed, uint32_t index);

/* Each encoder appends one complete message. On failure, out is unchanged. */
meshsync_status msy_message_put_sketch(struct msy_buf *out, const struct msy_sketch_part *part);
meshsync_status msy_message_put_swap(struct msy_buf *out, const struct msy_swap *swap);
bool msy_message_get_sketch(meshsync_bytes content, struct msy_sketch_part *part);
bool msy_message_get_swap(meshsync_bytes content, struct msy_swap *swap);

/* Encodes a SINCE message. Uses only the `channel`, `digest` and `all` members of *since. */
meshsync_status msy_message_put_since(struct msy_buf *out, const struct msy_since *since);
bool msy_message_get_since(meshsync_bytes content, struct msy_since *since);
/* Appends one changed vector entry to a SINCE message. `step` is the entry's position in the base
 * vector minus the position of the previous changed entry. For the first changed entry, `step` is
 * the 1-based position. `grown` is the increase in seq, or 0 if the entry was removed. */
meshsync_status msy_since_put_grown(struct msy_buf *out, uint64_t step, uint64_t grown);
meshsync_status msy_since_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* These functions read the next entry of a SINCE message, and return false at the end. The entries
 * carry no change hash. */
bool msy_since_grown(struct msy_cursor *at, uint64_t *step, uint64_t *grown);
bool msy_since_tip(struct msy_cursor *at, struct msy_tip *tip);

/* These functions append an entry to a SWAP message. `with_id` is false only in replies. */
meshsync_status msy_swap_put_pair(struct msy_buf *out, bool with_id, uint32_t id,
                                  const struct msy_tip *tip);
meshsync_status msy_swap_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* These functions read the next entry of a SWAP message, and return false at the end.
 * msy_swap_pair() sets only the seq and the hash prefix of *tip. */
bool msy_swap_pair(struct msy_cursor *at, bool with_id, uint32_t *id, struct msy_tip *tip);
bool msy_swap_ask(struct msy_cursor *at, uint32_t *id);
bool msy_swap_tip(struct msy_cursor *at, struct msy_tip *tip);

#endif
