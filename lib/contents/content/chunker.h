/* SPDX-License-Identifier: Apache-2.0 */
/* Content-defined chunking with a gear hash, and the hashes of chunks. The end of a chunk depends
 * only on the bytes from its start, so these functions keep no state. */
#ifndef MSY_CONTENT_CHUNKER_H
#define MSY_CONTENT_CHUNKER_H

#include "wire/value_content.h"

enum { MSY_FINE_BYTES_MIN = 256, MSY_FINE_BYTES_MAX = 4096, MSY_FINE_HASH_BYTES = 6 };

/* Returns the length of the chunk that starts `data`, or 0 if the chunk does not end within it. At
 * the end of a content, the remaining bytes are the last chunk. A run of one byte value is cut into
 * chunks of MSY_CHUNK_BYTES_MAX. */
size_t msy_chunk_length(meshsync_bytes data);
/* Cuts a whole content, and returns the number of chunks. All but the last have over
 * MSY_CHUNK_BYTES_MIN bytes. */
size_t msy_chunks_cut(meshsync_bytes content, meshsync_bytes *chunks);
/* Hashes chunks of any lengths. With four or more, this is over twice as fast as one at a time. */
void msy_chunks_hash(const meshsync_bytes *chunks, size_t count,
                     uint8_t (*hashes)[MSY_CONTENT_ID_BYTES]);

/* Splits a range into blocks of about 1 KiB, and appends an entry for each to a fine list. */
meshsync_status msy_fine_list_append(meshsync_bytes range, struct msy_buf *list);
/* Reads an entry of a fine list. Returns false at the end, and sets list->failed if the entry is
 * malformed. */
bool msy_fine_list_next(struct msy_cursor *list, uint32_t *length, uint64_t *hash);

#endif
