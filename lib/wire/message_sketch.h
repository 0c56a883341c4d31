/* SPDX-License-Identifier: Apache-2.0 */
/* The messages that compare two version vectors, either through sketches or as a delta from a
 * common base vector (docs/internals/protocol.md, section 6). As in wire/message.h, decoders
 * validate the whole message, allocate nothing, and return pointers into the input. */
#ifndef MSY_WIRE_MESSAGE_SKETCH_H
#define MSY_WIRE_MESSAGE_SKETCH_H

#include "clock/sketch.h"
#include "wire/message.h"

enum {
    MSY_SKETCH_SYMBOL_BYTES = 12,  /* be64 sum, 24-bit checksum, 8-bit count. */
    MSY_SKETCH_SYMBOLS_MAX = 4096, /* Maximum number of symbols in a sketch. */
    MSY_BASE_ID_BYTES = 8          /* Length of the per-session id of a common base vector. */
};

/* SKETCH: consecutive symbols of a vector's sketch, starting at index `first`, and the number of
 * tips in the vector. */
struct msy_sketch_part {
    uint64_t channel;
    uint64_t first;
    uint64_t tips;
    uint32_t count;
    meshsync_bytes symbols;
};

/* SWAP: the differences between the two vectors, in both directions. */
struct msy_swap {
    uint64_t channel;
    bool reply;
    const uint8_t *digest; /* MSY_CLOCK_BYTES */
    meshsync_bytes pairs;  /* Entries for actors known to both sides, keyed by short id. */
    meshsync_bytes asks;   /* Short ids of actors whose entries the sender lacks. */
    meshsync_bytes tips;   /* Complete entries, with the full actor id. */
    uint32_t pairs_count;
    uint32_t asks_count;
    uint32_t tips_count;
};

/* SINCE: a version vector, encoded as a delta from a base vector that both sides know. */
struct msy_since {
    uint64_t channel;
    const uint8_t *digest; /* MSY_CLOCK_BYTES, as in CLOCK. */
    meshsync_bytes all;    /* base, grown and tips, with a zero byte before tips. */
    const uint8_t *base;   /* Id of the base vector (MSY_BASE_ID_BYTES). */
    meshsync_bytes grown;  /* Entries of the base vector that have changed. */
    meshsync_bytes tips;   /* New entries, if any. */
};

meshsync_status msy_sketch_pack(struct msy_buf *out, const struct msy_sketch_symbol *symbols,
                                uint32_t count);
/* Reads the symbol at index from packed symbols. */
struct msy_sketch_symbol msy_sketch_unpack(meshsync_bytes packed, uint32_t index);

/* Each encoder appends one complete message. On failure, out is unchanged. */
meshsync_status msy_message_put_sketch(struct msy_buf *out, const struct msy_sketch_part *part);
meshsync_status msy_message_put_swap(struct msy_buf *out, const struct msy_swap *swap);
bool msy_message_get_sketch(meshsync_bytes content, struct msy_sketch_part *part);
bool msy_message_get_swap(meshsync_bytes content, struct msy_swap *swap);

/* Reads only the members `channel`, `digest` and `all`. */
meshsync_status msy_message_put_since(struct msy_buf *out, const struct msy_since *since);
bool msy_message_get_since(meshsync_bytes content, struct msy_since *since);
/* Appends a changed entry to the content of a SINCE. `step` is the distance in the base vector from
 * the previous changed entry. For the first changed entry, it is the 1-based position. `grown` is
 * the increase in seq, or 0 if the entry was removed. */
meshsync_status msy_since_put_grown(struct msy_buf *out, uint64_t step, uint64_t grown);
meshsync_status msy_since_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* These functions read the next entry of a SINCE, and return false at the end. Its tips carry no
 * hash. */
bool msy_since_grown(struct msy_cursor *at, uint64_t *step, uint64_t *grown);
bool msy_since_tip(struct msy_cursor *at, struct msy_tip *tip);

/* These functions append an entry to the content of a SWAP. with_id is false only in replies. */
meshsync_status msy_swap_put_pair(struct msy_buf *out, bool with_id, uint32_t id,
                                  const struct msy_tip *tip);
meshsync_status msy_swap_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* These functions read the next entry of a SWAP, and return false at the end. msy_swap_pair() sets
 * only the tip's seq and hash prefix. */
bool msy_swap_pair(struct msy_cursor *at, bool with_id, uint32_t *id, struct msy_tip *tip);
bool msy_swap_ask(struct msy_cursor *at, uint32_t *id);
bool msy_swap_tip(struct msy_cursor *at, struct msy_tip *tip);

#endif
