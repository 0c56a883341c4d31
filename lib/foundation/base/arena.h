/* SPDX-License-Identifier: Apache-2.0 */
/* An arena allocator for one batch or row. All allocations are released at once, and the memory is
 * reused by the next. */
#ifndef MSY_BASE_ARENA_H
#define MSY_BASE_ARENA_H

#include "base/alloc.h"

struct msy_arena_chunk {
    struct msy_arena_chunk *next;
    size_t size; /* Capacity of `data` in bytes. */
    size_t used;
    uint8_t data[];
};

struct msy_arena {
    struct msy_arena_chunk *first; /* Owned. */
    struct msy_arena_chunk *at;
    struct msy_alloc *alloc;
};

void msy_arena_init(struct msy_arena *arena, struct msy_alloc *alloc);
void msy_arena_fini(struct msy_arena *arena);
/* Returns uninitialized memory aligned to 8 bytes, or NULL if out of memory. */
void *msy_arena_take(struct msy_arena *arena, size_t size);
/* Releases all allocations but keeps the chunks of the usual size for reuse. */
void msy_arena_reset(struct msy_arena *arena);

#endif
