/* SPDX-License-Identifier: Apache-2.0 */
/* Accounts for large input buffers against a process-wide memory limit. */
#include "reader/input_budget.h"

#include <stdatomic.h>
#include <stdlib.h>

/* Total size of this process's buffers that count against the memory limit. */
static _Atomic size_t budget_used;

/* Returns how many bytes of the memory budget a buffer of capacity `cap` uses. */
static size_t budget_cost(size_t cap)
{
    return cap > BUDGET_EXEMPT_BYTES ? cap : 0;
}

void *budget_resize(void *data, size_t cap, size_t new_cap)
{
    size_t more = budget_cost(new_cap);
    size_t less = budget_cost(cap);
    if (atomic_fetch_add(&budget_used, more) + more > BUDGET_BYTES_MAX + less) {
        atomic_fetch_sub(&budget_used, more);
        return NULL;
    }
    void *resized = realloc(data, new_cap);
    atomic_fetch_sub(&budget_used, resized != NULL ? less : more);
    return resized;
}

void budget_free(void *data, size_t cap)
{
    free(data);
    atomic_fetch_sub(&budget_used, budget_cost(cap));
}
