/* SPDX-License-Identifier: Apache-2.0 */
/* The order-preserving, self-describing encoding of typed keys (docs/internals/table-format.md). */
#ifndef MSY_TABLE_KEY_ENCODING_H
#define MSY_TABLE_KEY_ENCODING_H

#include <meshsync/table.h>

#include "table/arena.h"
#include "table/cell_type.h"

/* The first byte of a typed key. UTF-8 never has it. */
enum { MSY_KEY_MARK = 0xF8 };

/* Returns true if a key column can have this type: any scalar except "json". */
bool msy_key_type_valid(const meshsync_type *type);

/*
 * Converts cells[i] to the type of key[i], and replaces the content of `out` with the key. With
 * fewer cells than the key has columns, the result is a prefix of exactly the keys that start with
 * these values. The caller checks that count is not too large. Returns E_TYPE for a cell that is
 * missing, NaN or does not fit, and E_LIMIT if the key does not fit in a path. The message names
 * the key column.
 */
meshsync_status msy_key_encode(const meshsync_column *key, const meshsync_cell *cells, size_t count,
                               struct msy_arena *arena, struct msy_buf *out, meshsync_error *error);
/* Decodes a key to at most MESHSYNC_KEY_COLUMNS_MAX cells without names. Integers are i8, or u8
 * above INT64_MAX, and floats are f8, so pass the cells to msy_cell_convert() for the declared
 * types. Returns E_TYPE if the bytes are not a typed key, or E_NO_MEMORY. */
meshsync_status msy_key_decode(meshsync_bytes key, struct msy_arena *arena, meshsync_cell *cells,
                               size_t *count);
/* A fast path for the commonest key. Returns false unless it is one integer that fits i8. Sets only
 * the cell's type and integer. */
bool msy_key_as_i8(meshsync_bytes key, meshsync_cell *cell);
/* Like msy_key_decode(), with `room` for key.len bytes in place of the arena. */
bool msy_key_split(meshsync_bytes key, uint8_t *room, meshsync_cell *cells, size_t *count);

/* Writes any key for an error message: typed keys as their texts joined with "/", escaped for a
 * terminal and shortened to fit. Returns out. */
enum { MSY_KEY_DESCRIPTION_BYTES = 64 };
const char *msy_key_describe(meshsync_bytes key, char out[MSY_KEY_DESCRIPTION_BYTES]);

#endif
