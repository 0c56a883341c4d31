/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the reader of Git's index, whose results must lie within the input. */
#include <stdlib.h>

#include "node/git_index.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_git_lookup found;
    if (msy_git_index_find(msy_bytes(data, size), "node/identity.key", &found) &&
        found.shared.len > 0) {
        if (found.shared.len > 32 || found.shared.data < data ||
            found.deleted.data + found.deleted.len > data + size) {
            abort();
        }
        (void)msy_git_bitmap_has(found.deleted, found.position);
    }
    (void)msy_git_bitmap_has(msy_bytes(data, size), (uint32_t)size * 7);
    return 0;
}
