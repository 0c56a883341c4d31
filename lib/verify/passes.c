/* SPDX-License-Identifier: Apache-2.0 */
#include "verify/passes.h"

#include "base/array.h"

/* More than a pass has. */
enum { ROUTE_LIST_BYTES_MAX = 256 << 20 };

meshsync_status msy_route_open(struct msy_route *route, struct msy_alloc *alloc, uint32_t lists)
{
    memset(route, 0, sizeof *route);
    route->alloc = alloc;
    route->lists =
        (struct msy_route_list *)msy_new_array(alloc, lists, sizeof(struct msy_route_list));
    if (route->lists == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    route->lists_count = lists;
    for (uint32_t i = 0; i < lists; i++) {
        msy_buf_init(&route->lists[i].bytes, alloc, ROUTE_LIST_BYTES_MAX);
    }
    return MESHSYNC_OK;
}

void msy_route_close(struct msy_route *route)
{
    for (uint32_t i = 0; i < route->lists_count; i++) {
        msy_buf_fini(&route->lists[i].bytes);
    }
    msy_free(route->alloc, route->lists, route->lists_count * sizeof *route->lists);
    msy_free(route->alloc, route->places, route->places_cap * sizeof *route->places);
    route->lists = NULL;
    route->lists_count = 0;
    route->places = NULL;
    route->places_cap = 0;
}

meshsync_status msy_route_add(struct msy_route *route, uint32_t list, uint64_t lsn,
                              struct msy_op_place place)
{
    struct msy_route_list *to = &route->lists[list];
    const struct msy_op_place none = {.index = 0};
    const struct msy_op_place before = lsn == to->lsn ? to->last : none;
    meshsync_status status = msy_buf_append_varint(&to->bytes, lsn - to->lsn);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_varint(&to->bytes, place.index - before.index);
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_varint(&to->bytes, place.at - before.at);
    }
    to->lsn = lsn;
    to->last = place;
    return status;
}

void msy_route_begin(struct msy_route *route, uint32_t list)
{
    msy_cursor_init(&route->cursor, msy_buf_bytes(&route->lists[list].bytes));
    route->lsn = 0;
    route->step = 0;
    if (msy_cursor_left(&route->cursor) > 0) {
        (void)msy_cursor_varint(&route->cursor, &route->step);
    }
}

meshsync_status msy_route_next(struct msy_route *route, uint64_t *lsn, uint32_t *count)
{
    struct msy_op_place place = {.index = 0};
    *count = 0;
    if (msy_cursor_left(&route->cursor) == 0) {
        return MESHSYNC_E_END;
    }
    route->lsn += route->step;
    *lsn = route->lsn;
    do {
        uint64_t index = 0;
        uint64_t at = 0;
        if (!msy_array_grow(route->alloc, &route->places, &route->places_cap, *count + 1,
                            sizeof *route->places)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)msy_cursor_varint(&route->cursor, &index);
        (void)msy_cursor_varint(&route->cursor, &at);
        place.index += (uint32_t)index;
        place.at += (uint32_t)at;
        route->places[*count] = place;
        *count += 1;
        route->step = 0;
        if (msy_cursor_left(&route->cursor) > 0) {
            (void)msy_cursor_varint(&route->cursor, &route->step);
        }
    } while (route->step == 0 && msy_cursor_left(&route->cursor) > 0);
    return route->cursor.failed ? MESHSYNC_E_INTERNAL : MESHSYNC_OK;
}
