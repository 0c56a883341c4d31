/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sketches: vectors that are rounded to 16-bit integers. A search is limited by memory bandwidth,
 * and a sketch has half the size of a float vector. It gives a lower and an upper bound of the
 * distance, so only the rows that the bounds cannot exclude are read and measured exactly.
 */
#ifndef MSY_ML_QUERY_SKETCH_H
#define MSY_ML_QUERY_SKETCH_H

#include <meshsync/query.h>

#include "ml/common/common.h"

/* Beyond this norm, a sum of squares could overflow. Below its inverse, a sketch has no steps. */
#define MSY_NORM_MAX 1e140

enum msy_vector_state {
    MSY_VECTOR_ABSENT, /* The row has no cell, or the slot no row. */
    MSY_VECTOR_SKIPPED,
    MSY_VECTOR_UNFIT, /* The cell is not a vector of the right length, or is too large. */
    MSY_VECTOR_VALID
};

struct msy_sketch {
    double step; /* The value of the integer 1. */
    float norm;  /* In steps. Without steps, 0 only for a zero vector. */
    uint32_t state;
    uint32_t pairs[]; /* Two elements each, the first in the low half. Padded with zeros. */
};

/* The vector to search for. */
struct msy_probe {
    const meshsync_search *search;
    double squares;
    double inverse; /* Scales the vector to the norm 1, unless it is tiny. */
    bool tiny;
    double rounding, slack;
    size_t pairs;
    float *elements; /* The scaled elements: all even ones, and then all odd ones. Owned. */
    float (*kernel)(const struct msy_probe *probe, const uint32_t *pairs, float step);
};

size_t msy_sketch_bytes(size_t length);
/* Copies the elements of a cell, which may be NULL, and sums their squares. */
enum msy_vector_state msy_vector_read(const meshsync_cell *cell, size_t length, double *elements,
                                      double *squares);
/* Fills a zeroed sketch. `scratch` has capacity for `length` elements. */
void msy_sketch_make(const meshsync_cell *cell, size_t length, double *scratch,
                     struct msy_sketch *sketch);

/* Validates the vector of a search. `portable` selects the instructions that every CPU has. */
meshsync_status msy_probe_init(struct msy_probe *probe, const meshsync_search *search,
                               bool portable, meshsync_error *error);
void msy_probe_fini(struct msy_probe *probe);
/* Bounds an increasing function of the distance. Returns false if there is no distance. */
bool msy_probe_bound(const struct msy_probe *probe, const struct msy_sketch *sketch, double *low,
                     double *high);
double msy_probe_distance(const struct msy_probe *probe, const double *elements, double squares);

#endif
