/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for all subjects of libmeshsync-ml. */
#include "ml/common/common.h"

#include <stdlib.h>

enum { ARENA_BLOCK_BYTES = 32 << 10 };

struct msy_ml_block {
    struct msy_ml_block *next;
    size_t left;
    uint8_t bytes[];
};

meshsync_status msy_ml_check_name(const char *name, const char *what, meshsync_error *error)
{
    if (name == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", what);
    }
    const meshsync_bytes bytes = meshsync_bytes_of(name);
    return bytes.len > 0 && bytes.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(bytes)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "the %s must have a name of 1 to %d bytes of UTF-8", what,
                          MESHSYNC_NAME_BYTES_MAX);
}

meshsync_status msy_ml_check_bytes(meshsync_bytes bytes, const char *name, meshsync_error *error)
{
    return bytes.len == 0 || bytes.data != NULL
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "%s has a length of %zu but no data", name,
                          bytes.len);
}

void *msy_ml_arena_alloc(struct msy_ml_arena *arena, size_t len)
{
    if (len > SIZE_MAX / 2) {
        return NULL;
    }
    len = (len + 7) & ~(size_t)7;
    if (arena->blocks == NULL || arena->blocks->left < len) {
        const size_t size = len > ARENA_BLOCK_BYTES ? len : ARENA_BLOCK_BYTES;
        struct msy_ml_block *block = calloc(1, sizeof *block + size);
        if (block == NULL) {
            return NULL;
        }
        block->next = arena->blocks;
        block->left = size;
        arena->blocks = block;
    }
    arena->blocks->left -= len;
    return arena->blocks->bytes + arena->blocks->left;
}

void msy_ml_arena_fini(struct msy_ml_arena *arena)
{
    while (arena->blocks != NULL) {
        struct msy_ml_block *block = arena->blocks;
        arena->blocks = block->next;
        free(block);
    }
}

meshsync_status msy_ml_reserve(void *array, size_t *capacity, size_t count, size_t item_bytes,
                               meshsync_error *error)
{
    if (count <= *capacity) {
        return MESHSYNC_OK;
    }
    const size_t doubled = *capacity < 4 ? 8 : 2 * *capacity;
    const size_t wanted = count > doubled ? count : doubled;
    void *items = NULL;
    memcpy(&items, array, sizeof items);
    items = reallocarray(items, wanted, item_bytes);
    if (items == NULL) {
        return msy_ml_no_memory(error);
    }
    memcpy(array, &items, sizeof items);
    *capacity = wanted;
    return MESHSYNC_OK;
}

const char *msy_ml_current_name(const meshsync_column_name *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(names[i].name, name) == 0) {
            return names[i].current;
        }
    }
    return name;
}
