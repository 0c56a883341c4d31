/* SPDX-License-Identifier: Apache-2.0 */
/* The allocator that all parts of a node use. All allocations go through one function. This lets an
 * application supply its own allocator or set a memory limit, and lets tests make an allocation
 * fail. */
#ifndef MSY_BASE_ALLOC_H
#define MSY_BASE_ALLOC_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/status.h>

/*
 * An allocation function. If ptr is NULL, it allocates a block. If new_size is 0, it frees the
 * block and returns NULL. Otherwise it resizes the block. old_size is the exact size of the block.
 * If memory runs out, it returns NULL and the old block stays valid. Any thread may call this
 * function.
 */
typedef void *(*msy_realloc_fn)(void *user, void *ptr, size_t old_size, size_t new_size);

struct msy_alloc {
    msy_realloc_fn fn;
    void *user;
    size_t bytes_max;  /* Memory limit, or 0 for none. */
    size_t bytes_used; /* Updated atomically. */
    uint64_t fail_at;  /* For tests: if set to n > 0, the nth allocation from now fails. */
    int fail_forever;  /* For tests: if nonzero, all allocations after the injected failure fail
                          too. */
};

/* Initializes an allocator. If fn is NULL, the C library's allocator is used. */
void msy_alloc_init(struct msy_alloc *alloc, msy_realloc_fn fn, void *user, size_t bytes_max);
/* Allocates zeroed memory. Returns NULL if memory runs out. size must not be 0. */
void *msy_new(struct msy_alloc *alloc, size_t size);
/* Allocates a zeroed array. Returns NULL if memory runs out or count * size overflows. */
void *msy_new_array(struct msy_alloc *alloc, size_t count, size_t size);
/* Resizes a block and keeps its content. Added bytes are not zeroed. Returns NULL if memory runs
 * out, and ptr then stays valid. */
void *msy_resize(struct msy_alloc *alloc, void *ptr, size_t old_size, size_t new_size);
/* Frees a block. ptr may be NULL. size must be the allocated size. */
void msy_free(struct msy_alloc *alloc, void *ptr, size_t size);

#endif
