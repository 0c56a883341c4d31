/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the chunks of a content in an earlier version of it. These functions need no turn. */
#ifndef MSY_FILES_BASE_CHUNKS_H
#define MSY_FILES_BASE_CHUNKS_H

#include "files/common.h"

/* `chunks` holds the start of each hash and its offset, sorted. */
void msy_base_chunks_init(struct msy_buf *chunks, struct msy_alloc *alloc);
/* Whatever cannot be listed is simply not reused. */
void msy_base_chunks_list(struct msy_buf *chunks, struct msy_tree_cursor *base);
bool msy_base_chunks_find(const struct msy_buf *chunks, struct msy_tree_cursor *base,
                          const struct msy_content_root *chunk, uint64_t *offset);

#endif
