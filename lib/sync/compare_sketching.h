/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One comparison of two vectors by sketches: what this side keeps of it, and the work on our own
 * vector. compare_sketch.c exchanges the messages.
 */
#ifndef MSY_SYNC_COMPARE_SKETCHING_H
#define MSY_SYNC_COMPARE_SKETCHING_H

#include "clock/sketch.h"
#include "peer/peer.h"
#include "wire/message_sketch.h"

/* One of our actors whose entry the peer does not have. */
struct msy_sketch_row {
    uint32_t id;
    uint32_t index; /* Index in our vector; UINT32_MAX: not found yet. */
    bool pair;      /* The peer has another entry, with this seq and prefix. */
    uint64_t seq;
    uint8_t prefix[MSY_TIP_PREFIX_BYTES];
};

struct msy_sketching {
    struct msy_vector mine; /* Our vector when the comparison began. */
    uint8_t digest[MSY_CLOCK_BYTES];
    uint8_t key[16];
    uint64_t began_ms;
    uint32_t given; /* Symbols that we asked for, or told. */
    uint32_t rounds;
    /* For the side that seeks. */
    struct msy_buf symbols;      /* The symbols received so far. */
    struct msy_sketch_row *rows; /* Owned, ascending by id: what we told in a SWAP. */
    uint32_t rows_count;
    uint32_t rows_cap;
    bool swapped;
};

/* Begins a comparison. The vector of the space must be up to date. */
meshsync_status msy_sketching_new(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                  const struct msy_mesh_space *space,
                                  struct msy_sketching **sketching);
void msy_sketching_free(struct msy_mesh *mesh, struct msy_sketching **sketching);
/* Ends a comparison that has lasted too long. */
void msy_sketching_expire(struct msy_mesh *mesh, struct msy_sketching **sketching);
/* What stands for a tip in a sketch. */
uint64_t msy_sketching_item(const uint8_t key[16], const struct msy_tip *tip);

/* Sort rows. */
void msy_sketching_by_id(struct msy_sketch_row *rows, uint32_t count);
void msy_sketching_by_index(struct msy_sketch_row *rows, uint32_t count);
/* Finds our own tips that the peer's sketch lacks. False: the sketch names one that we do not
 * have. */
bool msy_sketching_locate(const struct msy_sketching *seeking, struct msy_sketch_item *items,
                          uint32_t count);
/* Makes rows of the items; there must be room. Appends to out the ids of those that only the peer
 * has. The items of one actor have the same id and are neighbours: at most one of each side. */
meshsync_status msy_sketching_rows(struct msy_sketching *seeking,
                                   const struct msy_sketch_item *items, uint32_t count,
                                   struct msy_buf *out, bool *good);
/* Makes rows of what the peer has otherwise, or lacks. False: the peer named an actor twice, or one
 * that we do not have. */
bool msy_sketching_read(const struct msy_sketching *side, const struct msy_swap *swap,
                        struct msy_sketch_row *rows, uint32_t count);
/* Makes the peer's vector from ours. rows, sorted by index, are the entries that the peer has
 * otherwise or lacks; swap->tips are those that only the peer has. */
meshsync_status msy_sketching_merge(const struct msy_sketching *side,
                                    const struct msy_sketch_row *rows, uint32_t count,
                                    const struct msy_swap *swap, struct msy_vector *out);

#endif
