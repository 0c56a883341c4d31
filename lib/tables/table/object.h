/* SPDX-License-Identifier: Apache-2.0 */
/* Objects: MSGPACK maps in a table without columns, which merge as rows do. Each member is a cell
 * of the type bytes that holds the member's encoding, so no value changes, and nil differs from an
 * absent member (docs/internals/merging-rows.md). */
#ifndef MSY_TABLE_OBJECT_H
#define MSY_TABLE_OBJECT_H

#include "table/arena.h"
#include "table/cell_type.h"

/* Each member can have a stamp with a bit for every other, so the stamps of a dict that serves as
 * a growing index would be quadratic in its size. Removed members count too. */
enum { MSY_OBJECT_MEMBERS_MAX = 256 };

struct msy_object {
    meshsync_cell *cells; /* The members ascend by name, and so do the removed ones after them. */
    uint32_t members;     /* The number of cells that are not missing. */
    uint32_t count;
    meshsync_bytes stamps; /* For msy_stamps_parse(), with `count` columns. */
};

/* Returns true if a valid value is a map within the limit, without a zero byte in a name. */
bool msy_object_is(const meshsync_value *value);
/* Reads such a value and the stamps of its payload, which may be empty. Malformed stamps count as
 * none. The cells point into the value and the arena. Returns false without memory. */
bool msy_object_decode(const meshsync_value *value, meshsync_bytes stamps, struct msy_arena *arena,
                       struct msy_object *object);
/* Returns true if two valid values are objects with the same names. *count is then their number,
 * and the bitmap `differ` marks the members with different values. */
bool msy_object_compare(const meshsync_value *a, const meshsync_value *b, uint8_t *differ,
                        uint32_t *count);
/* Reduces the stamps of a payload to those for msy_stamps_parse(), unless a member was removed. */
bool msy_object_open_stamps(meshsync_bytes *stamps);
/* The reverse, for the result of msy_stamps_write(). */
meshsync_status msy_object_wrap_stamps(struct msy_buf *stamps);
/* Returns the position of a name, or MSY_NAME_ABSENT. */
uint32_t msy_object_find(const struct msy_object *object, const char *name);
/* Returns true if a cell from foreign stamps can be the value of a member. */
bool msy_object_accepts(const meshsync_cell *cell);

/* Sorts object->cells, and sets object->members. */
void msy_object_sort(struct msy_object *object);
/* Replaces the content of `out` with the map, into which *value points. Returns E_LIMIT if it is
 * too large or too deep. */
meshsync_status msy_object_encode(const struct msy_object *object, struct msy_buf *out,
                                  meshsync_value *value);
/* Replaces the content of `out` with object->stamps, preceded by the names of removed members. */
meshsync_status msy_object_encode_stamps(const struct msy_object *object, struct msy_buf *out);

#endif
