/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the bump allocator of cells. */
#include "table/arena.h"

#include <stdbool.h>
#include <string.h>

/* Blocks double in size. A reset frees a block above the limit, so one huge row does not pin its
 * memory. */
enum { ARENA_BLOCK_BYTES_MIN = 4096, ARENA_KEPT_BYTES_MAX = 1 << 20 };

struct msy_arena_block {
    struct msy_arena_block *older;
    size_t cap;
    uint64_t data[];
};

void msy_arena_init(struct msy_arena *arena, struct msy_alloc *alloc)
{
    *arena = (struct msy_arena){.alloc = alloc};
}

static void arena_free_blocks(struct msy_arena *arena, struct msy_arena_block **first)
{
    while (*first != NULL) {
        struct msy_arena_block *block = *first;
        *first = block->older;
        msy_free(arena->alloc, block, sizeof *block + block->cap);
    }
}

void msy_arena_fini(struct msy_arena *arena)
{
    arena_free_blocks(arena, &arena->block);
    arena->used = 0;
}

void msy_arena_reset(struct msy_arena *arena)
{
    arena->used = 0;
    if (arena->block != NULL) {
        bool keep = arena->block->cap <= ARENA_KEPT_BYTES_MAX;
        arena_free_blocks(arena, keep ? &arena->block->older : &arena->block);
    }
}

void *msy_arena_take(struct msy_arena *arena, size_t size)
{
    if (size > SIZE_MAX / 2) {
        return NULL;
    }
    size = (size + 7) & ~(size_t)7;
    if (arena->block == NULL || size > arena->block->cap - arena->used) {
        size_t cap = arena->block == NULL                       ? ARENA_BLOCK_BYTES_MIN
                     : arena->block->cap < ARENA_KEPT_BYTES_MAX ? 2 * arena->block->cap
                                                                : ARENA_KEPT_BYTES_MAX;
        cap = cap < size ? size : cap;
        struct msy_arena_block *block = msy_new(arena->alloc, sizeof *block + cap);
        if (block == NULL) {
            return NULL;
        }
        block->older = arena->block;
        block->cap = cap;
        arena->block = block;
        arena->used = 0;
    }
    void *memory = arena->block->data + arena->used / sizeof(uint64_t);
    arena->used += size;
    return memory;
}

char *msy_arena_text(struct msy_arena *arena, meshsync_bytes text)
{
    char *copy = msy_arena_take(arena, text.len + 1);
    if (copy != NULL) {
        if (text.len > 0) {
            memcpy(copy, text.data, text.len);
        }
        copy[text.len] = '\0';
    }
    return copy;
}
