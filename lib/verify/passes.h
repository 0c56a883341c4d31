/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which ops of a log belong to which pass over it, some five bytes each: so that a pass reads its
 * own alone, and many passes cost no more than few.
 */
#ifndef MSY_VERIFY_PASSES_H
#define MSY_VERIFY_PASSES_H

#include "wire/change.h"

/* Of one pass, in the order of the log. */
struct msy_route_list {
    struct msy_buf bytes; /* For each op: what its LSN is more than the last one's, then its place:
                             as it is in a new change, else what it is more than the last one's. */
    uint64_t lsn;
    struct msy_op_place last;
};

struct msy_route {
    struct msy_alloc *alloc;
    struct msy_route_list *lists; /* Owned. */
    uint32_t lists_count;
    struct msy_cursor cursor; /* In the list that is read, */
    uint64_t lsn;             /* and what was read there last. */
    uint64_t step;
    struct msy_op_place *places; /* Owned: of the change at hand. */
    uint32_t places_cap;
};

meshsync_status msy_route_open(struct msy_route *route, struct msy_alloc *alloc, uint32_t lists);
void msy_route_close(struct msy_route *route);
/* LSNs, and the ops of each, come in ascending order. */
meshsync_status msy_route_add(struct msy_route *route, uint32_t list, uint64_t lsn,
                              struct msy_op_place place);
void msy_route_begin(struct msy_route *route, uint32_t list);
/* The next change of the list: *count ops at route->places. E_END. */
meshsync_status msy_route_next(struct msy_route *route, uint64_t *lsn, uint32_t *count);

#endif
