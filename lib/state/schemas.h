/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the control records (docs/internals/format.md, section 7) which collections a space
 * has. Pure functions of a store transaction. */
#ifndef MSY_STATE_SCHEMAS_H
#define MSY_STATE_SCHEMAS_H

#include <meshsync/space.h>

#include "store/store.h"

struct msy_schema {
    uint32_t collection; /* Local number. */
    int32_t type;        /* enum meshsync_collection_type. */
    int32_t view;        /* enum meshsync_view. */
    uint32_t merge_version;
    int32_t priority; /* enum meshsync_priority; unknown values count as normal. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char merge_name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t lsn;    /* LSN of the schema record. */
    uint64_t born;   /* Stamp of the record that created the collection; 0: this one. */
    uint32_t others; /* Bit t: it was also created with type t, concurrently. */
    uint32_t views;  /* Bit v: the collection had view v earlier. */
    uint32_t fields_count;
    meshsync_bytes fields; /* Columns, for msy_schema_field(). Lent by the transaction that read the
                              record. */
};
/* True if the view was changed back to an earlier one. */
static inline bool msy_schema_went_back(const struct msy_schema *schema)
{
    return schema->view < 32 && (schema->views >> schema->view & 1) != 0;
}
/* Sum of the values of enum meshsync_clash. */
static inline uint64_t msy_schema_clash(const struct msy_schema *schema)
{
    return (schema->others & ~1u) | (msy_schema_went_back(schema) ? MESHSYNC_CLASH_VIEW : 0u);
}
/* Reads a schema record. False: payload is not a schema record. */
bool msy_schema_parse(meshsync_bytes payload, struct msy_schema *schema);
/* Gets the next column. Begin with left = fields. False after the last. */
bool msy_schema_field(meshsync_bytes *left, meshsync_bytes *name, meshsync_bytes *type);
/* Name of a type, such as "register". */
const char *msy_schema_type_name(int32_t type);
/* E_NOT_FOUND. */
meshsync_status msy_schema_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_schema *schema);
/* The same without the changes that do not count; where it then has none yet, that of now. without
 * may be NULL. */
struct msy_without;
meshsync_status msy_schema_find_past(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                     struct msy_without *without, struct msy_schema *schema);
/* Gets the schema after `after`, in order of names; begin with an empty name. E_END. */
meshsync_status msy_schema_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_schema *schema);

#endif
