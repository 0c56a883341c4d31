/* SPDX-License-Identifier: Apache-2.0 */
/* The lineage of a change (docs/internals/format.md, section 3): the map `meta` of its header. */
#ifndef MSY_WIRE_LINEAGE_H
#define MSY_WIRE_LINEAGE_H

#include <meshsync/write.h>

#include "base/buf.h"
#include "base/limits.h"

/* Replaces out by the map that says what lineage says; empty: it says nothing. E_INVALID, E_LIMIT,
 * with words. */
meshsync_status msy_lineage_write(const meshsync_lineage *lineage, struct msy_buf *out,
                                  meshsync_error *error);

/* What a lineage that was read points to. */
struct msy_lineage_room {
    struct msy_buf text;
    const char **inputs;
    meshsync_note *notes;
    uint32_t inputs_cap, notes_cap;
    struct msy_alloc *alloc;
};
void msy_lineage_init(struct msy_lineage_room *room, struct msy_alloc *alloc);
void msy_lineage_fini(struct msy_lineage_room *room);
/* Reads the checked map of a header; empty: nothing was said. Values of other types than ours are
 * left out. Sets all but the size of lineage, which lends from room until the next call. */
meshsync_status msy_lineage_read(struct msy_lineage_room *room, meshsync_bytes meta,
                                 meshsync_lineage *lineage);

#endif
