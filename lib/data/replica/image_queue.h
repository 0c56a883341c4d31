/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The priority queue of the image builder. When it outgrows its memory, it writes sorted runs to
 * scratch rows of the slot, and merges them back one row at a time. Memory then holds one row of
 * each run, which is under 1% of the entries.
 */
#ifndef MSY_REPLICA_IMAGE_QUEUE_H
#define MSY_REPLICA_IMAGE_QUEUE_H

#include "log/log.h"

#define MSY_IMAGE_QUEUE_EMPTY UINT64_MAX

struct msy_image_entry {
    uint64_t order; /* The least comes first. */
    uint64_t data;
};

struct msy_image_heap {
    struct msy_image_entry *entries; /* Owned. */
    uint32_t count, cap;
};

struct msy_image_queue {
    struct msy_alloc *alloc;
    const struct msy_pins *pins;
    struct msy_image_heap fresh;  /* Entries that were pushed since the last run was written. */
    struct msy_image_heap merged; /* Entries that were read back. */
    uint64_t stored_min;          /* The least order in the scratch rows. */
    uint64_t rows_written;
};

void msy_image_queue_init(struct msy_image_queue *queue, struct msy_alloc *alloc,
                          const struct msy_pins *pins);
void msy_image_queue_fini(struct msy_image_queue *queue);
/* Adds an entry in memory, so bytes borrowed from the store stay valid. */
meshsync_status msy_image_queue_push(struct msy_image_queue *queue, uint64_t order, uint64_t data);
/* Writes a run if memory is full. Call it after every few hundred pushes. */
meshsync_status msy_image_queue_spill(struct msy_image_queue *queue);
/* Gets the least order, or MSY_IMAGE_QUEUE_EMPTY. It may write to the store. */
meshsync_status msy_image_queue_peek(struct msy_image_queue *queue, uint64_t *order);
/* Removes the entry that msy_image_queue_peek() has just found, and returns its data. */
uint64_t msy_image_queue_pop(struct msy_image_queue *queue);

#endif
