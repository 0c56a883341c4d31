/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sketch for reconciling two sets of 64-bit items: a rateless invertible Bloom lookup table
 * (IBLT).
 *
 * A sketch is a stream of symbols. To find the differences from its own set, a receiver needs about
 * 1.5 symbols per differing item. The size of the sets does not matter. The receiver can request
 * more symbols later, because extending a sketch does not change its earlier symbols. Only integer
 * arithmetic is used, so that every machine computes the same symbols.
 */
#ifndef MSY_CLOCK_SKETCH_H
#define MSY_CLOCK_SKETCH_H

#include <stdbool.h>
#include <stdint.h>

/* One cell of a sketch, which combines all items that map to it. `sum` is the XOR of those
 * items. */
struct msy_sketch_symbol {
    uint64_t sum;
    uint32_t check; /* XOR of the items' 24-bit checksums. */
    uint8_t count;  /* Number of items, modulo 256. */
};

/* An item that is in only one of two sets. */
struct msy_sketch_item {
    uint64_t item;
    uint32_t added; /* 1 if the item came from msy_sketch_add(), or 0 if from
                       msy_sketch_remove(). */
    uint32_t index; /* Free for the caller's use. */
};

/* msy_sketch_add() adds an item to the first count symbols of a sketch, and msy_sketch_remove()
 * removes it. */
void msy_sketch_add(struct msy_sketch_symbol *symbols, uint32_t count, uint64_t item);
void msy_sketch_remove(struct msy_sketch_symbol *symbols, uint32_t count, uint64_t item);

/* Decodes the difference of two sketches into items, in ascending order. This overwrites the
 * symbols. items must hold count entries. Returns false if there are too few symbols or they are
 * not a valid difference. */
bool msy_sketch_decode(struct msy_sketch_symbol *symbols, uint32_t count,
                       struct msy_sketch_item *items, uint32_t *items_count);

/* Estimates the number of items in which two sets differ. Uses the first `count` symbols of the
 * difference of their sketches; `count` must be at least 4. `surplus` is the number of items added
 * minus the number removed. The result is at most UINT32_MAX / 4. */
uint32_t msy_sketch_estimate(const struct msy_sketch_symbol *symbols, uint32_t count,
                             int64_t surplus);

#endif
