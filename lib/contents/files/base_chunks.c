/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes the chunks of a base by their hashes. */
#include "files/base_chunks.h"

#include <stdlib.h>

/* Maximum number of chunks of a base that a delta can reuse: about 64 GiB, for 16 MiB of memory. */
#define MSY_ARCHIVE_BASE_CHUNKS_MAX (1u << 20)

enum { BASE_KEY_BYTES = 8, BASE_ENTRY_BYTES = BASE_KEY_BYTES + 8 };

static int base_compare_keys(const void *a, const void *b)
{
    return memcmp(a, b, BASE_KEY_BYTES);
}

void msy_base_chunks_init(struct msy_buf *chunks, struct msy_alloc *alloc)
{
    msy_buf_init(chunks, alloc, (size_t)MSY_ARCHIVE_BASE_CHUNKS_MAX * BASE_ENTRY_BYTES);
}

void msy_base_chunks_list(struct msy_buf *chunks, struct msy_tree_cursor *base)
{
    struct msy_tree_item item;
    uint8_t entry[BASE_ENTRY_BYTES];
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(chunks);
    for (uint64_t offset = 0;
         status == MESHSYNC_OK && msy_tree_find(base, offset, 0, &item) == MESHSYNC_OK;
         offset += item.root.size * item.repeats) {
        memcpy(entry, item.root.id, BASE_KEY_BYTES);
        msy_put_be64(entry + BASE_KEY_BYTES, offset);
        status = msy_buf_append(chunks, entry, sizeof entry);
    }
    if (chunks->len > 0) {
        qsort(chunks->data, chunks->len / sizeof entry, sizeof entry, base_compare_keys);
    }
}

bool msy_base_chunks_find(const struct msy_buf *chunks, struct msy_tree_cursor *base,
                          const struct msy_content_root *chunk, uint64_t *offset)
{
    struct msy_tree_item same;
    const uint8_t *entry = chunks->len == 0
                               ? NULL
                               : bsearch(chunk->id, chunks->data, chunks->len / BASE_ENTRY_BYTES,
                                         BASE_ENTRY_BYTES, base_compare_keys);
    *offset = entry != NULL ? msy_get_be64(entry + BASE_KEY_BYTES) : 0;
    return entry != NULL && msy_tree_find(base, *offset, 0, &same) == MESHSYNC_OK &&
           msy_root_compare(&same.root, chunk) == 0;
}
