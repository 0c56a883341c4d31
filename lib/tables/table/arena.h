/* SPDX-License-Identifier: Apache-2.0 */
/* The arena that holds the list items, names and converted bytes that cells point to. */
#ifndef MSY_TABLE_ARENA_H
#define MSY_TABLE_ARENA_H

#include "base/arena.h"
#include "base/buf.h"

/* Returns a zero-terminated copy of text, or NULL if memory runs out. */
static inline char *msy_arena_text(struct msy_arena *arena, meshsync_bytes text)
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

#endif
