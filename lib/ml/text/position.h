/* SPDX-License-Identifier: Apache-2.0 */
/* Positions: field names whose byte order is the order of a list. docs/internals/text-format.md
 * specifies them. */
#ifndef MSY_ML_TEXT_POSITION_H
#define MSY_ML_TEXT_POSITION_H

#include "ml/common/common.h"

/* The first byte of a position. */
enum { MSY_POSITION_LIST = '+', MSY_POSITION_TEXT = ',' };
enum { MSY_POSITION_TAG_BYTES = 5, MSY_POSITION_SEGMENT_BYTES_MAX = 27 };

/* The order of the passages that devices concurrently put between two fields of a text. */
enum {
    MSY_RANK_REPLACEMENT, /* Replaces the left field. */
    MSY_RANK_WORDS,       /* Continues the left field's line. */
    MSY_RANK_LINES,
    MSY_RANK_PREFIX, /* Starts the right field's line. */
    MSY_RANKS
};

/* Has space for two segments more than a path holds, so that callers can check the length last. */
struct msy_position {
    size_t len;
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX + 2 * MSY_POSITION_SEGMENT_BYTES_MAX];
};

struct msy_position_author {
    uint8_t kind;
    uint8_t tag[MSY_POSITION_TAG_BYTES];
    int64_t first_slot; /* The slot of a position without neighbours. */
};

static inline meshsync_bytes msy_position_bytes(const struct msy_position *position)
{
    return msy_bytes(position->bytes, position->len);
}

void msy_position_author_init(struct msy_position_author *author, uint8_t kind,
                              const uint8_t *device);
bool msy_position_valid(meshsync_bytes position, uint8_t kind);
/* Makes a position above `left` and below `right`, of which it is no prefix. Each neighbour is
 * valid or empty. Returns false if the integers are exhausted. */
bool msy_position_between(const struct msy_position_author *author, meshsync_bytes left,
                          meshsync_bytes right, struct msy_position *out);
/* Like msy_position_between() for a passage of a text, but leaves the last counter to
 * msy_position_add_counter(). Where possible, the result depends on only one neighbour. */
bool msy_position_of_passage(const struct msy_position_author *author, uint8_t rank,
                             meshsync_bytes left, meshsync_bytes right, size_t bytes_max,
                             struct msy_position *out);
/* Makes the position of a further token in the field `left`. It precedes all passages there. */
bool msy_position_of_part(meshsync_bytes left, meshsync_bytes right, int64_t part,
                          struct msy_position *out);
void msy_position_add_counter(struct msy_position *position, int64_t counter);
/* Appends a segment that tells apart the transactions of one device. */
void msy_position_add_nonce(struct msy_position *position, uint64_t nonce, int64_t counter);

#endif
