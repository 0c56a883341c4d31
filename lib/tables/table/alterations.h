/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The control records that rename and drop columns, and make them nullable
 * (docs/internals/format.md, section 7).
 *
 * A record is never overwritten, so compaction keeps it and an undo needs no history of it. An undo
 * adds a record that cancels others.
 */
#ifndef MSY_TABLE_ALTERATIONS_H
#define MSY_TABLE_ALTERATIONS_H

#include "table/arena.h"
#include "table/layout_records.h"

enum { MSY_ALTERATION_ID_BYTES = MSY_LAYOUT_ID_BYTES };

enum msy_alteration_kind {
    MSY_ALTER_RENAME,
    MSY_ALTER_DROP,
    MSY_ALTER_ADD, /* Names a new column. Cancelling it drops that column. */
    MSY_ALTER_CANCEL,
    MSY_ALTER_NULLABLE /* Applies even if it is cancelled, because rows may lack the value. */
};

struct msy_alteration {
    uint8_t id[MSY_ALTERATION_ID_BYTES];
    uint64_t generation, sequence, kind;
    meshsync_bytes subject; /* The column's stored name, or the ids of the records to cancel. */
    meshsync_bytes name;    /* The column's name from then on. */
    uint64_t lsn;
    bool omitted; /* True to evaluate the records as if this one were cancelled. */
    bool active;
};

meshsync_bytes msy_alteration_path(uint8_t out[MESHSYNC_PATH_BYTES_MAX], const char *table,
                                   const uint8_t *id);
/* Gets the id from the part of a path that follows ("layout", table). */
bool msy_alteration_path_id(meshsync_bytes rest, uint8_t id[MSY_ALTERATION_ID_BYTES]);
/* Reads the members from `generation` to `name`, which point into the payload. */
bool msy_alteration_read(meshsync_bytes payload, struct msy_alteration *record);
meshsync_status msy_alteration_write(const struct msy_alteration *record, struct msy_buf *array);

/* The records of a table. Their texts are zero-terminated. */
struct msy_alterations {
    struct msy_alloc *alloc;
    struct msy_alteration *items; /* Owned. Once they are evaluated, the latest comes first. */
    uint32_t count, cap;
    struct msy_name_index ids;
    struct msy_arena arena; /* Never reset, so that the names stay valid. */
    struct msy_name_index texts_index;
    const char **texts;
    uint32_t texts_cap;
};

void msy_alterations_init(struct msy_alterations *all, struct msy_alloc *alloc);
void msy_alterations_fini(struct msy_alterations *all);
/* Returns the one copy of a text that lasts as long as `all`, or NULL without memory. */
const char *msy_alterations_intern(struct msy_alterations *all, meshsync_bytes text);
meshsync_status msy_alterations_add(struct msy_alterations *all, struct msy_alteration record);
/* Orders the records, and finds the active ones. */
meshsync_status msy_alterations_evaluate(struct msy_alterations *all);
bool msy_alterations_has(const struct msy_alterations *all, const uint8_t *id);

#endif
