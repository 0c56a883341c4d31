/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which small objects to merge, so that readers need few and writers rewrite little. */
#ifndef MSY_STORAGE_MERGE_RULE_H
#define MSY_STORAGE_MERGE_RULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    MSY_MERGE_DUE_OBJECTS = 8, /* Fewer cost a new node too little to be worth replacing. */
    MSY_MERGE_OBJECTS_MIN = 3  /* With fewer, the next upload would make another merge due. */
};

/* A search for the oldest or largest object of a merge, which takes all objects after it too. Start
 * with zeros, and add the objects from the last to the first. */
struct msy_merge_search {
    size_t count;   /* The result: how many of the last objects to merge, or 0. */
    double balance; /* The bytes after the first of those, divided by its own. At most 1. */
    size_t added;
    uint64_t added_bytes;
};

/* Chooses the object that is smallest in relation to all that follow it. The sizes thus tend to a
 * geometric series, and n equal uploads are rewritten about as often as a root of n. A fixed factor
 * between the sizes would let the number of objects grow instead. */
static inline void msy_merge_search_add(struct msy_merge_search *search, uint64_t bytes,
                                        bool may_be_first)
{
    const double balance =
        search->added_bytes >= bytes ? 1 : (double)search->added_bytes / (double)bytes;
    search->added += 1;
    search->added_bytes += bytes;
    if (may_be_first && search->added >= MSY_MERGE_OBJECTS_MIN && balance >= search->balance) {
        search->count = search->added;
        search->balance = balance;
    }
}

#endif
