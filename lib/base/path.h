/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paths as ordered bytes. Each part is written with 0x00 as 0x00 0xFF, and ends with 0x00 0x01, so
 * that memcmp order of encoded paths is the order of part lists, and the encoded path of a map or
 * set is a prefix of exactly the paths below it.
 */
#ifndef MSY_BASE_PATH_H
#define MSY_BASE_PATH_H

#include <stdbool.h>

#include <meshsync/types.h>

/* Appends one part at out + *len. False when the path would be longer than max; *len is then
 * unchanged. */
bool msy_path_append(uint8_t *out, size_t *len, size_t max, meshsync_bytes part);
/* The same without the end mark: all paths whose part begins with these bytes begin with out. */
bool msy_path_append_prefix(uint8_t *out, size_t *len, size_t max, meshsync_bytes part);
/* Checks that a path is well formed, with 1 to MESHSYNC_PATH_PARTS_MAX parts and at most
 * MESHSYNC_PATH_BYTES_MAX bytes. */
bool msy_path_valid(meshsync_bytes path);
size_t msy_path_parts_count(meshsync_bytes path);
/* Removes the first part from *path and decodes it into scratch, which needs path->len bytes. *part
 * points into scratch. False at the end, or when the path is malformed. */
bool msy_path_next(meshsync_bytes *path, uint8_t *scratch, meshsync_bytes *part);
/* Length of the encoded first part with its end mark; 0 when the path is malformed. */
size_t msy_path_first_bytes(meshsync_bytes path);

#endif
