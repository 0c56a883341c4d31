/* SPDX-License-Identifier: Apache-2.0 */
/* The allocator that all parts of a node use. Because all memory goes through one function, an
 * application can supply its own allocator, a memory limit can be enforced, and tests can make the
 * nth allocation fail. */
#ifndef MSY_BASE_ALLOC_H
#define MSY_BASE_ALLOC_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/status.h>

/* Allocates a block if ptr is NULL, frees it and returns NULL if new_size is 0, and otherwise
 * resizes it. old_size is the exact size of the block. Returns NULL if memory runs out, and the old
 * block then stays valid. Any thread may call this function. */
typedef void *(*msy_realloc_fn)(void *user, void *ptr, size_t old_size, size_t new_size);

struct msy_alloc {
    msy_realloc_fn fn;
    void *user;
    size_t bytes_max;  /* Memory limit, or 0 for none. */
    size_t bytes_used; /* Updated atomically. */
    uint64_t fail_at;  /* For tests: if nonzero, the fail_at-th allocation from now fails. */
    int fail_forever;  /* For tests: after that failure, all later allocations fail too. */
};

/* If fn is NULL, the C library's allocator is used. */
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
