/* SPDX-License-Identifier: Apache-2.0 */
/* The messages that compare two version vectors: by sketches, or by the changes since a vector that
 * both had (docs/internals/protocol.md, section 6). As in wire/message.h, decoders check the whole
 * message, allocate nothing, and return pointers into it. */
#ifndef MSY_WIRE_MESSAGE_SKETCH_H
#define MSY_WIRE_MESSAGE_SKETCH_H

#include "clock/sketch.h"
#include "wire/message.h"

enum {
    MSY_SKETCH_SYMBOL_BYTES = 12,  /* be64 sum, 24 bits of check, 8 of count. */
    MSY_SKETCH_SYMBOLS_MAX = 4096, /* Most symbols of one sketch. */
    MSY_BASE_NAME_BYTES = 8        /* Name of a vector that both sides know, in a session. */
};

/* SKETCH: some symbols of a vector's sketch, from number `first` on, and the vector's number of
 * tips. */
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
    meshsync_bytes pairs;  /* Entries of actors that both know, by id; */
    meshsync_bytes asks;   /* ids of actors whose entries the sender lacks; */
    meshsync_bytes tips;   /* whole entries. */
    uint32_t pairs_count;
    uint32_t asks_count;
    uint32_t tips_count;
};

/* SINCE: a vector, given by its differences from an earlier one that both sides know. */
struct msy_since {
    uint64_t channel;
    const uint8_t *digest; /* MSY_CLOCK_BYTES, as in CLOCK. */
    meshsync_bytes all;    /* The next three parts in their order, with a zero between the last
                              two. */
    const uint8_t *base;   /* Name of the earlier vector: MSY_BASE_NAME_BYTES; */
    meshsync_bytes grown;  /* entries of it that have changed; */
    meshsync_bytes tips;   /* new entries, if any. */
};

meshsync_status msy_sketch_pack(struct msy_buf *out, const struct msy_sketch_symbol *symbols,
                                uint32_t count);
/* Reads the symbol at index from packed symbols. */
struct msy_sketch_symbol msy_sketch_unpack(meshsync_bytes packed, uint32_t index);

/* Encoding: each function appends one whole message. If it fails, out is unchanged. */
meshsync_status msy_message_put_sketch(struct msy_buf *out, const struct msy_sketch_part *part);
meshsync_status msy_message_put_swap(struct msy_buf *out, const struct msy_swap *swap);
bool msy_message_get_sketch(meshsync_bytes content, struct msy_sketch_part *part);
bool msy_message_get_swap(meshsync_bytes content, struct msy_swap *swap);

/* Uses only channel, digest and all of since. */
meshsync_status msy_message_put_since(struct msy_buf *out, const struct msy_since *since);
bool msy_message_get_since(meshsync_bytes content, struct msy_since *since);
/* Appends a changed entry to the content of a SINCE. step: distance from the last changed entry, 1
 * for the first entry of the vector; grown: how much its seq has grown, 0: the entry was
 * removed. */
meshsync_status msy_since_put_grown(struct msy_buf *out, uint64_t step, uint64_t grown);
meshsync_status msy_since_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* Read the next entry; false at the end. Tips have no hash here. */
bool msy_since_grown(struct msy_cursor *at, uint64_t *step, uint64_t *grown);
bool msy_since_tip(struct msy_cursor *at, struct msy_tip *tip);

/* Append entries to the content of a SWAP. with_id: true except in replies. */
meshsync_status msy_swap_put_pair(struct msy_buf *out, bool with_id, uint32_t id,
                                  const struct msy_tip *tip);
meshsync_status msy_swap_put_tip(struct msy_buf *out, const struct msy_tip *tip);
/* Read the next entry; false at the end. Pairs have only seq and hash prefix. */
bool msy_swap_pair(struct msy_cursor *at, bool with_id, uint32_t *id, struct msy_tip *tip);
bool msy_swap_ask(struct msy_cursor *at, uint32_t *id);
bool msy_swap_tip(struct msy_cursor *at, struct msy_tip *tip);

#endif
