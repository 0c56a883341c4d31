/* SPDX-License-Identifier: Apache-2.0 */
/* A bump allocator for the list items and converted bytes that cells point to. */
#ifndef MSY_TABLE_ARENA_H
#define MSY_TABLE_ARENA_H

#include <meshsync/types.h>

#include "base/alloc.h"

struct msy_arena {
    struct msy_alloc *alloc;
    struct msy_arena_block *block; /* The newest block, which links to the older ones. */
    size_t used;                   /* Bytes used in the newest block. */
};

void msy_arena_init(struct msy_arena *arena, struct msy_alloc *alloc);
void msy_arena_fini(struct msy_arena *arena);
/* Invalidates all allocations, and keeps one block for reuse. It is cheap enough for every row. */
void msy_arena_reset(struct msy_arena *arena);
/* Returns uninitialized memory, aligned to 8 bytes, that never moves. size may be 0. Returns NULL
 * if memory runs out. */
void *msy_arena_take(struct msy_arena *arena, size_t size);
/* Returns a zero-terminated copy of text, or NULL if memory runs out. */
char *msy_arena_text(struct msy_arena *arena, meshsync_bytes text);

#endif
