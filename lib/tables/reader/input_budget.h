/* SPDX-License-Identifier: Apache-2.0 */
/* Memory budget for the buffers that hold incomplete lines and fields. A running node reads the
 * input of many commands at once, so their large buffers share one limit. A command that would
 * exceed the limit fails, which frees its memory for the others. */
#ifndef READER_INPUT_BUDGET_H
#define READER_INPUT_BUDGET_H

#include <stddef.h>

enum {
    BUDGET_EXEMPT_BYTES = 128 * 1024,   /* Buffers up to this size do not count against the memory
                                           budget. */
    BUDGET_BYTES_MAX = 64 * 1024 * 1024 /* Maximum total size of all buffers larger than
                                           BUDGET_EXEMPT_BYTES. The longest valid line fits within
                                           this limit. */
};
#define BUDGET_MESSAGE                                                                             \
    "not enough memory for this line while other commands read long lines; try again later"

/* Like realloc(), but also returns NULL if the budget would be exceeded. `cap` is the current size
 * of data. */
void *budget_resize(void *data, size_t cap, size_t new_cap);
void budget_free(void *data, size_t cap);

#endif
