/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the count that commits increase once they are visible. */
#include "store/commit_count.h"

#include "store/store_ops.h"

uint64_t msy_store_commits(struct msy_store *store)
{
    return store->read_only ? 0 : atomic_load(&store->commits) + 1;
}
