/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory of lines and fields of inputs that have not ended. A running node reads those of many
 * commands at once: all large ones together are bounded. Who asks for more than there is fails,
 * and by that makes room for the others.
 */
#ifndef MESHNODE_TRANSFER_INPUT_BUDGET_H
#define MESHNODE_TRANSFER_INPUT_BUDGET_H

#include <stddef.h>

enum {
    HELD_FREE_BYTES = 128 * 1024,     /* Up to that a buffer does not count. */
    HELD_BYTES_MAX = 64 * 1024 * 1024 /* Room for the longest line, and for others beside it. */
};
#define HELD_WORDS                                                                                 \
    "not enough memory for this line while other commands read long lines; try again later"

/* As realloc; NULL: no memory, or none for this. cap: of data until now. */
void *held_resize(void *data, size_t cap, size_t new_cap);
void held_free(void *data, size_t cap);

#endif
