/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a sample of a column's vectors, and compares two samples by their energy distance. */
#ifndef MSY_ML_PROFILE_EMBEDDING_H
#define MSY_ML_PROFILE_EMBEDDING_H

#include "ml/profile/distance.h"

/* All zeros is an empty embedding. */
struct msy_embedding {
    struct msy_sample sample; /* Of doubles. */
    uint64_t unfit;           /* Number of values that are not vectors of finite numbers. */
    bool wanted;              /* The options name the column. */
    bool ragged;              /* The vectors differ in length. */
};

/* Returns whether the embedding accounts for all of a column's values. */
static inline bool msy_embedding_covers(const struct msy_embedding *embedding, uint64_t values)
{
    return embedding->sample.seen + embedding->unfit == values;
}

/* `scratch` holds MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX numbers. */
void msy_embedding_add(struct msy_embedding *embedding, const meshsync_cell *cell, double *scratch);
void msy_embedding_merge(struct msy_embedding *embedding, const struct msy_embedding *other);
/* Each sample has at least two vectors, all of one length. Returns false if out of memory. */
bool msy_embedding_measure(const struct msy_sample *a, const struct msy_sample *b,
                           const struct msy_tolerance *tolerance, struct msy_distance *distance);

#endif
