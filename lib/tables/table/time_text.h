/* SPDX-License-Identifier: Apache-2.0 */
/* Converts times, dates and durations between their units, and to and from ISO 8601 text. */
#ifndef MSY_TABLE_TIME_TEXT_H
#define MSY_TABLE_TIME_TEXT_H

#include "table/cell_type.h"

enum { MSY_TIME_TEXT_BYTES = 64 };

static inline bool msy_kind_is_temporal(int32_t kind)
{
    return (kind >= MESHSYNC_KIND_TIME && kind <= MESHSYNC_KIND_DURATION_NS) ||
           msy_kind_is_local(kind);
}

static inline bool msy_kind_has_nanoseconds(int32_t kind)
{
    return kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_LOCAL_TIME_NS ||
           kind == MESHSYNC_KIND_DURATION_NS;
}

/* A time that was made of a date, or of a text without an offset, is in UTC. Only the table's form
 * knows whether its column has another zone, so the cell notes this in its unused member `real`. */
#define MSY_TIME_WITHOUT_OFFSET 0x1.5a5p-900

static inline bool msy_time_lacks_offset(const meshsync_cell *cell)
{
    return cell->real == MSY_TIME_WITHOUT_OFFSET;
}

/* These two set the value of a cell that has a temporal kind. They return NULL, or the reason why
 * the value does not fit. */
const char *msy_time_convert(int32_t kind, int64_t integer, meshsync_cell *cell);
const char *msy_time_parse(meshsync_bytes text, meshsync_cell *cell);

/* Writes a valid temporal cell and returns the length. With `iso`, a time always has the form
 * 2026-07-01T00:00:00Z. Otherwise it has the form of meshsync_cell_text(). */
size_t msy_time_format(const meshsync_cell *cell, bool iso, char out[MSY_TIME_TEXT_BYTES]);

#endif
