/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The form of a table: the Arrow schema that exact loads gave it (docs/internals/table-format.md).
 * Column types decide how rows are stored. The form adds what only Arrow distinguishes, such as
 * units, zones, dictionaries and metadata. form.c reads it, and form_write.c checks and extends it.
 */
#ifndef MSY_TABLE_FORM_H
#define MSY_TABLE_FORM_H

#include "table/arrow_input.h"
#include "table/categories.h"
#include "table/layout.h"

struct msy_cached_layout;
struct msy_catalog;
struct msy_row_write;
struct msy_store_txn;

/* The bits that a stored field has besides the ARROW_FLAG_ bits. */
enum {
    MSY_FORM_ARROW_FLAGS = 7,
    MSY_FORM_DICTIONARY = 8,
    MSY_FORM_OPEN = 16,
    MSY_FORM_REPLACES = 32,
    MSY_FORM_STAYS_REQUIRED = 64 /* Release 0.5 lacks it, and makes a widened column nullable. */
};

/* The first byte of a category's record. */
enum { MSY_RECORD_UNORDERED, MSY_RECORD_ORDERED, MSY_RECORD_SPARE };
enum {
    MSY_RUN_RANDOM_BYTES = 8,
    MSY_RUN_BYTES_MAX = MESHSYNC_NAME_BYTES_MAX + 1 + 2 * MSY_RUN_RANDOM_BYTES,
    MSY_FORM_RECORDS_MAX = 1 << 23 /* Bounds the lookups that a peer's form can cause. */
};

/* The categories that one part adds to one dictionary. */
struct msy_category_run {
    struct msy_category_run *next;
    struct msy_categories *list;
    meshsync_type type;
    const char *name;
    uint32_t count;
    bool replaces;
};

struct msy_form_column {
    const char *name;
    struct msy_arrow_field *field;
    bool applies;     /* True if the field has the column's type. */
    bool disputed;    /* True if nodes concurrently gave the column different fields. */
    bool mislabelled; /* True if they gave it different class names. */
    bool in_key;
    bool changed; /* True if the field or some of its categories are not recorded. */
};

struct msy_form {
    struct msy_arena arena;
    struct msy_arena added; /* Holds the categories that were added after reading. */
    struct msy_form_column *columns;
    uint32_t count, cap;
    uint32_t leading; /* This many columns come first in Arrow, in this order. */
    struct msy_name_index index;
    const char *metadata;       /* Of the schema, or NULL. */
    struct msy_buf extended;    /* Holds the metadata if later parts have added to it. */
    const char *input_metadata; /* For the next part, or NULL. */
    struct msy_categories *categories;
    struct msy_category_run *runs, *last_run; /* In the order of the parts. */
    uint64_t records;                         /* Of all runs. */
    size_t category_bytes;
    uint32_t grafts; /* Number of fields that msy_form_graft() has taken. */
    uint32_t parts;  /* Number of layouts that have a part of the form. */
    uint32_t rank;   /* The rank for the next part, which orders the parts. */
    bool took;       /* True if some category is `taken`. */
    bool changed, has_required, has_narrow_key;
};

/* Returns how many categories the index of a dictionary can have. */
static inline uint32_t msy_form_indices(const struct msy_arrow_field *field)
{
    return field->width >= (int64_t)sizeof(int32_t)
               ? INT32_MAX
               : 1u << (8 * field->width - (field->kind < MESHSYNC_KIND_U1));
}

/* ---- form.c ---- */

bool msy_form_is_part(const struct msy_catalog *catalog, const struct msy_cached_layout *cached);
bool msy_form_exists(const struct msy_catalog *catalog);
/* Reads a form, which is empty if the table has none. It does not depend on the catalog afterwards.
 * Its dictionaries are empty until msy_form_fill(). Returns E_NO_MEMORY or OK. Free *out in
 * either case. */
meshsync_status msy_form_read(const struct msy_catalog *catalog, struct msy_alloc *alloc,
                              struct msy_form **out);
/* form may be NULL. */
void msy_form_free(struct msy_form *form);
/* Returns the column if it has a field for this type, or for any if `type` is NULL. form may be
 * NULL. */
struct msy_form_column *msy_form_find(const struct msy_form *form, const char *name,
                                      const meshsync_type *type);
/* Gives a column a field, which is borrowed. The result is valid until the next call, and is NULL
 * if memory runs out. */
struct msy_form_column *msy_form_set(struct msy_form *form, const char *name,
                                     struct msy_arrow_field *field);
/* Removes the categories that are not recorded. form may be NULL. */
meshsync_status msy_form_revert(struct msy_form *form);
/* Marks all changes as recorded, after their commit, so that no later part repeats them. */
void msy_form_settle(struct msy_form *form);

/* ---- form_members.c ---- */

/* Gives each dictionary of a field an empty list. */
bool msy_form_attach(struct msy_form *form, struct msy_arrow_field *field);
/* Returns true if a read has an ordered dictionary with an unknown order. field may be NULL. */
bool msy_form_is_unplaced(const struct msy_arrow_field *field);
/* Finds a child by name, starting at position `hint`. field may be NULL. */
struct msy_arrow_field *msy_form_member(const struct msy_arrow_field *field, const char *name,
                                        uint32_t hint);
/* Gives the parts of a field that `type` has widened their new width or unit. They keep their zone,
 * and the other parts their Arrow types. Returns E_NO_MEMORY or OK. */
meshsync_status msy_form_widen(struct msy_form *form, struct msy_arrow_field *field,
                               const meshsync_type *type);
/* Makes a field of a stored part nullable, and if `deep` is true, also its members and items. */
void msy_form_relax(struct msy_arrow_field *field, bool deep);
/* Returns true if a field has the type, except for null types and the set and order of members. */
bool msy_form_is_within(const struct msy_arrow_field *field, const meshsync_type *type);
/* Gives a field for which msy_form_is_within() holds the type, and orders its members as the type
 * does. Returns false if the field lacks a part of the type. */
bool msy_form_arrange(struct msy_arrow_field *field, const meshsync_type *type);
/* Replaces null types by those of `from`, and appends its further members if `adds` is true.
 * Returns false if memory runs out. */
bool msy_form_graft(struct msy_form *form, struct msy_arrow_field *to,
                    const struct msy_arrow_field *from, bool adds);
/* Like msy_form_graft(), but extends a column's type by the `input` field. `kept` is the column's
 * field, or NULL. Returns E_INVALID if the type would exceed the limits. */
meshsync_status msy_form_grow_type(meshsync_type *type, const struct msy_arrow_field *kept,
                                   const struct msy_arrow_field *input, bool adds);

/* ---- form_names.c ---- */

/* Reads a key or a value of valid Arrow metadata. */
meshsync_bytes msy_form_metadata_next(const char **metadata);
/* Gives the columns their current names, also in the metadata, and removes the dropped ones. The
 * form then serves only for reading. */
meshsync_status msy_form_show(struct msy_form *form, const struct msy_catalog *catalog,
                              struct msy_alloc *alloc);

/* ---- form_features.c ---- */

/* Returns true if valid metadata, which may be NULL, has Hugging Face features. */
bool msy_form_has_features(const char *metadata);
enum { MSY_CLASSES_MORE = 1, MSY_CLASSES_FEWER = 2, MSY_CLASSES_OTHER = 3 };
/* Compares the classes of the metadata's column `input` with a column's. 0 means equal. */
int msy_form_compare_classes(const struct msy_form *form, const char *column, const char *metadata,
                             const char *input);
/* Adds the feature of a column from the metadata of a later part. Returns E_NO_MEMORY or OK. */
meshsync_status msy_form_merge_feature(struct msy_form *form, const char *metadata,
                                       const char *column, bool grew);

/* ---- form_categories.c ---- */

/* Encodes the path of a category's record. */
meshsync_bytes msy_category_path(const char *run, uint32_t index,
                                 uint8_t path[MESHSYNC_PATH_BYTES_MAX]);
/* Reads the categories from the store, and from a transaction object unless that is NULL. */
meshsync_status msy_form_fill(struct msy_form *form, const meshsync_table *table,
                              struct msy_store_txn *store, meshsync_txn *txn,
                              meshsync_error *error);
/* Returns the number of new categories that still need a record. */
uint32_t msy_form_unstored(const struct msy_form *form);
/* Adds those records to a transaction object. If `ahead` is not 0, it adds at most that many, and
 * the caller must commit them before the form's part. */
meshsync_status msy_form_store_new(struct msy_form *form, const meshsync_table *table,
                                   meshsync_txn *txn, uint32_t ahead, meshsync_error *error);
/* Records that the `taken` categories are no longer spare, so that an erasure can remove them. */
meshsync_status msy_form_store_taken(struct msy_form *form, const meshsync_table *table,
                                     meshsync_txn *txn, meshsync_error *error);

/* ---- form_write.c ---- */

/* Parses the canonical text of a UUID. */
bool msy_form_uuid(meshsync_bytes text, uint8_t out[16]);
/* Checks a cell that is missing or has the field's type, and adds its new categories. The message
 * names neither row nor column. */
meshsync_status msy_form_check(struct msy_form *form, struct msy_form_column *column,
                               const meshsync_cell *cell, meshsync_error *error);
/* Does the same for the parts of an encoded key. `given` has the cells that it was made of, or is
 * NULL. */
meshsync_status msy_form_check_key(struct msy_form *form, struct msy_columns columns,
                                   meshsync_bytes key, const meshsync_cell *given,
                                   struct msy_arena *arena, meshsync_error *error);
/* Adds the values of the dictionaries in a checked array to the column's categories, if this load
 * began that list or extends its order. `input` has the type of the column. */
meshsync_status msy_form_define(struct msy_form *form, struct msy_form_column *column,
                                const struct msy_arrow_field *input, const struct ArrowArray *array,
                                struct msy_arrow_reader *reader);
/* Adds the records of any changes to a transaction object. */
meshsync_status msy_form_record(struct msy_form *form, const meshsync_table *table,
                                meshsync_txn *txn, meshsync_error *error);
/* Checks a write against the form of its table, and records its new categories. */
meshsync_status msy_form_put(const struct msy_row_write *write, meshsync_error *error);
/* Fails if a write that creates a row omits a column that is not nullable. */
meshsync_status msy_form_check_new(const struct msy_row_write *write, meshsync_error *error);

#endif
