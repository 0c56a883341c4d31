/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The columns of one table as of one view, derived from its layouts and old schemas.
 *
 * The catalog is a cache. It recognizes the last views by their stamp, and for any other view it
 * compares the dots of the records from which it was built. It therefore needs no notification of
 * writes, and works in a process that only reads the store.
 */
#ifndef MSY_TABLE_CATALOG_H
#define MSY_TABLE_CATALOG_H

#include "table/column_names.h"
#include "table/old_schemas.h"

/* A view, and the transaction whose uncommitted layouts it shows. `txn` may be NULL. */
struct msy_table_view {
    struct msy_view *view;
    const meshsync_txn *txn;
};

/* One column name. Its position is that of its cell in a row. */
struct msy_field {
    const char *name;   /* As it is stored. */
    const char *shown;  /* The name that the handle returns, or NULL if it hides the column. */
    uint32_t place;     /* Its position in the rows that the handle returns, or MSY_NAME_ABSENT. */
    meshsync_type type; /* The declared type, or else the first one. */
    uint32_t first;     /* Position of the name's first type in msy_catalog.columns. */
    uint32_t types_count;
    bool declared;
    bool altered, dropped; /* Scratch for msy_names_resolve(). */
    bool tentative; /* True if a load chose the type without a value, and none was written since. */
    bool retyped;   /* True if some layout has a type that was replaced. */
    bool retyping;  /* True if the declared type replaces one, and that is not recorded yet. */
    bool text;      /* True if numbers were replaced by text. */
    meshsync_type new_text; /* The parts that `retyping` makes text, or all zeros. */
    bool old; /* True if an old schema has the name. Its first type is then from that schema. */
};

struct msy_catalog {
    struct msy_alloc *alloc;
    const char *name;                  /* Borrowed. */
    const struct msy_layout *given;    /* Borrowed, or NULL. Columns to add to the table's. */
    const struct msy_layout *declared; /* The same with their stored names. */
    meshsync_naming naming;            /* Initially MESHSYNC_NAMING_STORED. */
    bool translates;                   /* True if the names may differ from the stored ones. */
    struct msy_alterations alterations;
    struct msy_column_names names;
    bool (*omits)(const void *user,
                  uint64_t lsn); /* True to ignore a layout record. May be NULL. */
    const void *omits_user;
    uint8_t omitted_device[MESHSYNC_NODE_ID_BYTES]; /* Whose records `omits` selected. */
    bool widens; /* True if the declared types replace narrower ones. */
    struct msy_layout_cache layouts;
    struct msy_old_schemas python, fields;

    uint64_t stamps[2];       /* The views that are known to match, or 0. */
    struct msy_buf signature; /* Identifies the records from which the members below were built. */
    struct msy_buf scratch;
    uint64_t builds;   /* Increases with each rebuild. */
    uint64_t revision; /* Increases with each rebuild that changes the columns or the key. */
    struct msy_buf description; /* The columns and the key at `revision`. */

    int32_t type; /* enum meshsync_collection_type, or 0 if the name was never used. */
    bool exists;
    bool has_python, has_fields; /* True if the old schemas apply to the table's values. */
    bool python_removed;         /* True if no version of the Python schema is live. */
    uint64_t generation;         /* Number of drops. */
    uint64_t first_generation;   /* Layouts recorded before this generation do not count. */
    meshsync_column *columns;    /* Owned. Each name with each of its types, grouped by name. */
    uint32_t columns_count, columns_cap;
    struct msy_field *slots; /* Owned. */
    uint32_t slots_count, slots_cap;
    uint32_t recorded_count;    /* The slots from here on are only declared, or untyped. */
    uint32_t untyped_count;     /* Number of untyped columns, which are the last slots. */
    meshsync_column *tentative; /* Owned. The tentative columns that are not declared. */
    uint32_t tentative_count, tentative_cap;
    struct msy_name_index index;
    uint32_t clashes;
    const struct msy_layout **keys; /* Owned. One layout for each typed key, oldest first. */
    uint32_t keys_count, keys_cap;
    bool has_plain_keys; /* True if the table has columns that were recorded without a key. */
    bool has_moved_key;  /* True if two keys have one column in different positions. */
    bool has_undone;     /* True if a layout has the rank MSY_RANK_UNDONE. */
    bool has_form;       /* True if a listed layout has a part of a form. */
    bool has_marks;      /* True if a listed layout is `untyped`, `retyped` or `text`. */
    bool has_tentative, has_retyped, has_retyping, has_text; /* True if some slot has that flag. */
    meshsync_error mismatch; /* Why the declared columns contradict the table's, or MESHSYNC_OK. */
};

void msy_catalog_init(struct msy_catalog *catalog, struct msy_alloc *alloc, const char *name);
void msy_catalog_fini(struct msy_catalog *catalog);
/* Sets the declared columns. The next msy_catalog_refresh() applies them. */
void msy_catalog_declare(struct msy_catalog *catalog, const struct msy_layout *declared);

meshsync_status msy_catalog_validate(struct msy_catalog *catalog, struct msy_table_view at,
                                     meshsync_error *error);
/* Makes the catalog match a view. This leaves the view's last entry and its siblings as they
 * are. */
static inline meshsync_status msy_catalog_refresh(struct msy_catalog *catalog,
                                                  struct msy_table_view at, meshsync_error *error)
{
    const uint64_t stamp = at.view->stamp;
    return stamp != 0 && (stamp == catalog->stamps[0] || stamp == catalog->stamps[1])
               ? MESHSYNC_OK
               : msy_catalog_validate(catalog, at, error);
}

/* Gets any layout by its id, whether or not the table lists it. Returns E_NOT_FOUND. */
meshsync_status msy_catalog_layout(struct msy_catalog *catalog, struct msy_table_view at,
                                   const uint8_t *id, struct msy_cached_layout **found);
/* Returns the layout that defines the key that this handle uses, or NULL for byte strings. */
const struct msy_layout *msy_catalog_key(const struct msy_catalog *catalog);
bool msy_catalog_same_key(const struct msy_layout *a, const struct msy_layout *b);
/* Returns true if two keys have one name in different positions. Either layout may be NULL. */
bool msy_catalog_moves_key(const struct msy_layout *a, const struct msy_layout *b);
/* `slot` may be any number. */
static inline bool msy_catalog_is_untyped(const struct msy_catalog *catalog, uint32_t slot)
{
    return slot < catalog->slots_count && slot >= catalog->slots_count - catalog->untyped_count;
}
/* Returns true if rows may have types that the table no longer lists. */
static inline bool msy_catalog_was_retyped(const struct msy_catalog *catalog)
{
    return catalog->generation > 0 || catalog->has_undone || catalog->has_retyped;
}
/* Returns true if a slot's name has this type in the table. */
bool msy_catalog_has_type(const struct msy_catalog *catalog, const struct msy_field *slot,
                          const meshsync_type *type);
bool msy_catalog_has_key(const struct msy_catalog *catalog, const struct msy_layout *layout);
/* Describes in catalog->mismatch why a declared column contradicts the table. */
void msy_catalog_mismatch(struct msy_catalog *catalog, const char *what,
                          const meshsync_column *column, const char *instead);
/* Gives the slots their declared types, and checks those and the key. */
void msy_catalog_apply_declared(struct msy_catalog *catalog);
/* Returns the position in a returned row for a position among the stored cells. */
uint32_t msy_catalog_shown_place(const struct msy_catalog *catalog, uint32_t place);

#endif
