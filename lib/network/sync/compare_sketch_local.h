/* SPDX-License-Identifier: Apache-2.0 */
/* The local state and computations of one sketch comparison. compare_sketch.c exchanges the
 * messages. */
#ifndef MSY_SYNC_COMPARE_SKETCH_LOCAL_H
#define MSY_SYNC_COMPARE_SKETCH_LOCAL_H

#include "clock/sketch.h"
#include "peer/peer.h"
#include "wire/message_sketch.h"

/* An entry of our vector that is missing or different in the peer's vector. */
struct msy_sketch_row {
    uint32_t id;
    uint32_t index; /* Index in our vector, or UINT32_MAX if not yet located. */
    bool pair;      /* True if the peer has a different entry for the actor, given by seq and
                       prefix. */
    uint64_t seq;
    uint8_t prefix[MSY_TIP_PREFIX_BYTES];
};

struct msy_sketching {
    struct msy_vector mine; /* Copy of our vector from the start of the comparison. */
    uint8_t digest[MSY_CLOCK_BYTES];
    uint8_t key[16];
    uint64_t began_ms;
    uint32_t given; /* Number of symbols requested or sent so far. */
    uint32_t rounds;
    /* The remaining fields are used only by the requester. */
    struct msy_buf symbols;      /* The symbols received so far. */
    struct msy_sketch_row *rows; /* The rows of our SWAP; owned, sorted by id. */
    uint32_t rows_count;
    uint32_t rows_cap;
    bool swapped;
};

/* Starts a comparison. space->vector must be up to date. */
meshsync_status msy_sketching_new(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                  const struct msy_mesh_space *space,
                                  struct msy_sketching **sketching);
void msy_sketching_free(struct msy_mesh *mesh, struct msy_sketching **sketching);
/* Frees the comparison if it is older than MSY_SKETCH_KEPT_MS. */
void msy_sketching_expire(struct msy_mesh *mesh, struct msy_sketching **sketching);
/* Returns the sketch item for a tip. */
uint64_t msy_sketching_item(const uint8_t key[16], const struct msy_tip *tip);

/* Sort `rows` by the `id` field or by the `index` field. */
void msy_sketching_by_id(struct msy_sketch_row *rows, uint32_t count);
void msy_sketching_by_index(struct msy_sketch_row *rows, uint32_t count);
/* Finds the vector index of each decoded item that only we have. Returns false if the items are
 * inconsistent with our vector. */
bool msy_sketching_locate(const struct msy_sketching *seeking, struct msy_sketch_item *items,
                          uint32_t count);
/* Converts decoded sketch items to rows in seeking->rows, which must have enough capacity. For each
 * actor that only the peer has, appends the actor's id to `out`. The items of one actor must be
 * adjacent. Clears *good if either side has two items with the same id. */
meshsync_status msy_sketching_rows(struct msy_sketching *seeking,
                                   const struct msy_sketch_item *items, uint32_t count,
                                   struct msy_buf *out, bool *good);
/* Fills `rows` from the peer's SWAP message. Each row is one of our vector entries that the peer
 * lacks or has with another value. Returns false if an id is repeated, or does not match exactly
 * one of our actors. */
bool msy_sketching_read(const struct msy_sketching *side, const struct msy_swap *swap,
                        struct msy_sketch_row *rows, uint32_t count);
/* Derives the peer's vector from ours. `rows` lists our entries that are missing or different at
 * the peer, sorted by index. swap->tips lists the entries that only the peer has. */
meshsync_status msy_sketching_merge(const struct msy_sketching *side,
                                    const struct msy_sketch_row *rows, uint32_t count,
                                    const struct msy_swap *swap, struct msy_vector *out);

#endif
