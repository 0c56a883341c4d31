/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes the type of a column without rewriting rows. A record of the rank MSY_RANK_RETYPED
 * replaces narrower types, and the tentative type of a column that had no values. Numbers become
 * text only by a record of the rank MSY_RANK_TEXT, because "str" in the others may stand for the
 * null type.
 */
#ifndef MSY_TABLE_RETYPE_H
#define MSY_TABLE_RETYPE_H

#include "table/catalog.h"

/* Returns true if a column of one type can be widened to another, different type. */
bool msy_retype_widens(const meshsync_type *from, const meshsync_type *to);
/* Returns true if a recorded widening has replaced this type of a slot. */
bool msy_retype_replaced(const struct msy_catalog *catalog, const struct msy_field *slot,
                         const meshsync_type *type);
/* Returns the type that a layout's column has in the table, with the flags that say why. `settled`
 * is true if the column cannot be tentative. */
struct msy_field msy_retype_resolve(const struct msy_catalog *catalog,
                                    const meshsync_column *column, bool settled);

/* ---- retype_text.c ---- */

/* Here, times and booleans count as numbers.
 * Returns `from` with text for the numbers for which `to` has text. If some change and `only` is
 * true, structs lose their other members. */
meshsync_type msy_retype_text(const meshsync_type *from, const meshsync_type *to, bool only);
/* Like msy_cell_convert(). If `text` is true, as for a column that was widened to text, a number
 * also converts to its text, and that very text to the number. */
meshsync_status msy_retype_write(bool text, const meshsync_cell *cell, const meshsync_type *type,
                                 struct msy_arena *arena, meshsync_cell *out,
                                 meshsync_error *error);
/* The same for msy_cell_convert_exact(). */
meshsync_status msy_retype_read(bool text, const meshsync_cell *cell, const meshsync_type *type,
                                struct msy_arena *arena, meshsync_cell *out, meshsync_error *error);
/* Returns true if the column with this stored name, which may be NULL, was widened to text. */
bool msy_retype_is_text(const struct msy_catalog *catalog, const char *name);

#endif
