/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the collections of a space and their schemas in the control records
 * (docs/internals/format.md, section 7). These functions only read a store transaction. */
#ifndef MSY_STATE_COLLECTION_SCHEMA_H
#define MSY_STATE_COLLECTION_SCHEMA_H

#include <meshsync/space.h>

#include "base/buf.h"
#include "base/internal_collections.h"
#include "store/store.h"

/* A collection that was created implicitly or dropped has one of these creation timestamps until
 * its first write. It therefore loses its type to any concurrent creation, on all releases. */
#define MSY_BORN_PROVISIONAL (UINT64_MAX - 2)
#define MSY_BORN_PROVISIONAL_REGISTER (UINT64_MAX - 1) /* The default type is the weakest. */
#define MSY_BORN_DROPPED UINT64_MAX

enum msy_schema_flag {
    MSY_SCHEMA_IMPLICIT = 1,    /* The settings yield to those of a concurrent explicit record. */
    MSY_SCHEMA_WAS_MAP = 2,     /* Some node has had the collection as a map. */
    MSY_SCHEMA_DROPPED = 4,     /* The collection exists only while it has data. */
    MSY_SCHEMA_AFTER_DROP = 8,  /* The record's author knew of a drop. */
    MSY_SCHEMA_HAD_FIELDS = 16, /* ROW values may need the record, so compaction keeps it. */
    MSY_SCHEMA_INHERITED = MSY_SCHEMA_WAS_MAP | MSY_SCHEMA_HAD_FIELDS
};

struct msy_schema {
    uint32_t collection; /* Local number. */
    int32_t type;        /* enum meshsync_collection_type. */
    int32_t view;        /* enum meshsync_view. */
    uint32_t merge_version;
    int32_t priority; /* enum meshsync_priority; unknown values count as normal. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char merge_name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t lsn;      /* LSN of the schema record. */
    uint64_t born;     /* Timestamp of the collection's creation, or 0 if this record created it. */
    uint32_t others;   /* Bit t is set if the collection was concurrently created with type t. */
    uint32_t views;    /* Bit v is set if the collection previously used view v (enum
                        meshsync_view). */
    uint32_t flags;    /* enum msy_schema_flag. */
    uint64_t last_lsn; /* LSN of the last change that wrote any of the concurrent records. */
    uint32_t records;  /* Number of concurrent records. */
    uint32_t fields_count;
    meshsync_bytes fields; /* Columns, for msy_schema_field(). Borrowed from the transaction. */
};
/* True if the collection's view (its conflict resolution) was changed back to an earlier
 * setting. */
static inline bool msy_schema_went_back(const struct msy_schema *schema)
{
    return schema->view < 32 && (schema->views >> schema->view & 1) != 0;
}
/* Returns the schema's conflicts as a bitmask of enum meshsync_clash. */
static inline uint64_t msy_schema_clash(const struct msy_schema *schema)
{
    return (schema->others & ~1u) | (msy_schema_went_back(schema) ? MESHSYNC_CLASH_VIEW : 0u);
}
static inline bool msy_schema_is_provisional(const struct msy_schema *schema)
{
    return schema->born >= MSY_BORN_PROVISIONAL;
}
/* True for a register collection whose keys may have fields, written by nodes that had a map. */
static inline bool msy_schema_is_mixed(const struct msy_schema *schema)
{
    return schema->type == MESHSYNC_REGISTER && (schema->flags & MSY_SCHEMA_WAS_MAP) != 0;
}
/* True if `only` names the collection, or if `only` is empty and the collection is not hidden. */
bool msy_collection_matches(meshsync_bytes name, meshsync_bytes only);
/* Appends the array of a schema record. */
meshsync_status msy_schema_write(const struct msy_schema *schema, struct msy_buf *array);
/* Encodes the control path of a collection's schema record. */
meshsync_bytes msy_schema_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes name);
/* Sets *has if the collection has live data, including values that have expired. */
meshsync_status msy_schema_has_data(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_schema *schema, bool *has);
/* Returns E_NOT_FOUND if the collection was dropped and has no data. The other functions still find
 * such a collection, because its history remains. */
meshsync_status msy_schema_check_exists(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_schema *schema);
/* Gets the generation in the collection's drop record, or 0 if it was never dropped. */
meshsync_status msy_schema_drops(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_schema *schema, uint64_t *drops);
/* Parses a schema record. Returns false if payload is not one. */
bool msy_schema_parse(meshsync_bytes payload, struct msy_schema *schema);
/* Gets the next column. Start with *left = schema->fields. Returns false after the last. */
bool msy_schema_field(meshsync_bytes *left, meshsync_bytes *name, meshsync_bytes *type);
/* Name of a type, such as "register". */
const char *msy_schema_type_name(int32_t type);
/* Gets the schema of a collection. Returns E_NOT_FOUND if the collection does not exist. */
meshsync_status msy_schema_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_schema *schema);
/* Like msy_schema_find(), but gets the schema at the earlier version that `rewind` selects, unless
 * `rewind` is NULL. If the collection did not exist at that version, gets the current schema. */
struct msy_rewind;
meshsync_status msy_schema_find_past(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                     struct msy_rewind *rewind, struct msy_schema *schema);
/* Gets the first schema whose name sorts after `after`. Start with an empty name. Returns E_END
 * after the last. */
meshsync_status msy_schema_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_schema *schema);
/* Like msy_schema_next(), without the dropped tables that have neither data nor a clash. */
meshsync_status msy_schema_next_live(struct msy_store_txn *txn, uint32_t space,
                                     meshsync_bytes after, struct msy_schema *schema);

#endif
