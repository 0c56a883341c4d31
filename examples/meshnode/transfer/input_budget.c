/* SPDX-License-Identifier: Apache-2.0 */
/* Accounts for large input buffers against a process-wide memory limit. */
#include "transfer/input_budget.h"

#include <stdatomic.h>
#include <stdlib.h>

/* Total size of the counted buffers in this process. */
static _Atomic size_t held_bytes;

/* Returns the number of bytes that a buffer of this capacity counts against the limit. */
static size_t held_part(size_t cap)
{
    return cap > HELD_FREE_BYTES ? cap : 0;
}

void *held_resize(void *data, size_t cap, size_t new_cap)
{
    size_t more = held_part(new_cap);
    size_t less = held_part(cap);
    if (atomic_fetch_add(&held_bytes, more) + more > HELD_BYTES_MAX + less) {
        atomic_fetch_sub(&held_bytes, more);
        return NULL;
    }
    void *resized = realloc(data, new_cap);
    atomic_fetch_sub(&held_bytes, resized != NULL ? less : more);
    return resized;
}

void held_free(void *data, size_t cap)
{
    free(data);
    atomic_fetch_sub(&held_bytes, held_part(cap));
}
