/* SPDX-License-Identifier: Apache-2.0 */
/* The predicates on column types that code outside the core library needs too. */
#ifndef MSY_BASE_CELL_KINDS_H
#define MSY_BASE_CELL_KINDS_H

#include <stdbool.h>

#include <meshsync/cell.h>

static inline bool msy_kind_has_members(int32_t kind)
{
    return kind == MESHSYNC_KIND_STRUCT || kind == MESHSYNC_KIND_MAP;
}

static inline bool msy_kind_is_local(int32_t kind)
{
    return kind == MESHSYNC_KIND_LOCAL_TIME || kind == MESHSYNC_KIND_LOCAL_TIME_NS;
}

static inline bool msy_kind_is_known(int32_t kind)
{
    return (kind >= 0 && kind <= MESHSYNC_KIND_F8) ||
           (kind >= MESHSYNC_KIND_STR && kind <= MESHSYNC_KIND_MAP);
}

/* Returns true for a list, a struct or a map. */
static inline bool msy_type_has_items(const meshsync_type *type)
{
    return type->lists > 0 || msy_kind_has_members(type->kind);
}

static inline bool msy_type_is_scalar(const meshsync_type *type)
{
    return type->dims_count == 0 && !msy_type_has_items(type);
}

static inline bool msy_kind_counts_ns(int32_t kind)
{
    return kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_LOCAL_TIME_NS ||
           kind == MESHSYNC_KIND_DURATION_NS;
}

#endif
