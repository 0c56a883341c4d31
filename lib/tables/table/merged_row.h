/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the siblings of a row by cell, changes cells of the result, and encodes it
 * (docs/internals/merging-rows.md). Unless stated otherwise, functions fail with E_NO_MEMORY or an
 * error of the store, and set no message. */
#ifndef MSY_TABLE_MERGED_ROW_H
#define MSY_TABLE_MERGED_ROW_H

#include "table/object.h"
#include "table/row_read.h"
#include "table/row_stamps.h"

/* A value of a cell. Equal values that different writes set are separate versions. */
struct msy_cell_version {
    uint32_t stamp; /* A position in msy_merged_row.stamps. */
    meshsync_cell cell;
};

struct msy_merged_column {
    const char *name;                  /* As it is stored. NULL for the two below. */
    meshsync_type type;                /* The type for a missing cell. */
    struct msy_cell_version *versions; /* Ascending by stamp. Has room for one more. */
    uint32_t count;                    /* At least 1. The last version is the visible one. */
    /* NULL unless the siblings hold a version of an excluded change here. These are then the
     * versions that they hold, which a write keeps so that a reinstatement can show them again. */
    struct msy_cell_version *stored;
    uint32_t stored_count;
    /* This many excluded versions come first, because those that they replaced are not known. */
    uint32_t doubts;
    /* True if a merge has dropped a version since the cell was written. A row that a patch created
     * stores this fact, because that version may be of a deleted row that no write has replaced. */
    bool dropped;
};

enum {
    MSY_COLUMN_EXPIRY, /* Its cells have the type i8, and are missing for "never". */
    MSY_COLUMN_OTHERS, /* Stands for all columns that the row does not list. Always missing. */
    MSY_COLUMN_FIRST
};

/* How a merge treats siblings that are objects. */
enum msy_merged_form {
    MSY_MERGED_ROWS,    /* Their members become typed cells. */
    MSY_MERGED_OBJECTS, /* All siblings must be objects, and the result is one. */
    MSY_MERGED_STORED   /* The result is a row only if a sibling has a layout. */
};

/* A sibling to merge. */
struct msy_row_sibling {
    meshsync_bytes payload; /* Of the op, with its stamps and its expiry time. */
    uint64_t lsn;           /* UINT64_MAX if it is not committed. */
    struct msy_stamp op;    /* Its time is the HLC. Ignored if the sibling is not committed. */
    bool returns;           /* True if it is live only without the writes that an undo omits. */
};

/* An excluded write that owns a cell of the row, or a write that an excluded one has replaced. */
struct msy_earlier_write {
    struct msy_row_sibling sibling; /* The payload is empty if the log no longer has it. */
    struct msy_stamp by;            /* The write that replaced it. */
    bool excluded;
};

struct msy_earlier {
    struct msy_earlier_write *writes; /* Owned. */
    uint32_t count, cap;              /* The count is 0 unless an excluded write owns a cell. */
    struct msy_name_index index;
    struct msy_pathlog log;
    bool lost; /* True if a replaced value may be missing. */
};

struct msy_row_source;

/* It points into the payloads of its siblings, and into the layouts of the catalog. */
struct msy_merged_row {
    struct msy_catalog *catalog; /* Borrowed. */
    struct msy_table_view at;    /* Of the last merge. */
    enum msy_merged_form form;   /* The caller sets it before a merge. */
    bool is_object; /* Of the last merge. Its cells are then those of table/object.h. */
    struct msy_arena arena;
    /* Every stamp that a sibling lists, ascending. The last stands for the next write. */
    struct msy_stamp *stamps;
    uint32_t stamps_count;
    uint64_t floor;
    struct msy_merged_column *columns; /* Owned. Adding a column may move them. */
    uint32_t columns_count, columns_cap;
    struct msy_name_index index;
    struct msy_row_source *sources;
    uint32_t sources_count;
    uint32_t siblings_count; /* The sources after these are rows that excluded writes replaced. */
    struct msy_earlier earlier;
    uint8_t *excluded;       /* A bitmap of `stamps`, if there are earlier writes. */
    meshsync_bytes path;     /* Borrowed. If not empty, it replaces the key in reads of the log. */
    struct msy_layout *made; /* Owned, or NULL. The last layout that the table did not have. */
    struct msy_buf encoded, scratch;
};

void msy_merged_init(struct msy_merged_row *row, struct msy_catalog *catalog);
void msy_merged_fini(struct msy_merged_row *row);

/* Describes a value of a leaf, which may be from a past version or a tag. */
meshsync_status msy_row_sibling_of(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                   struct msy_row_sibling *sibling);
/* Replaces `row` with the merge of at least one sibling. The catalog must match `at`. Returns
 * E_TYPE if a sibling is not a row, or cannot be read. */
meshsync_status msy_merged_read(struct msy_merged_row *row, struct msy_table_view at,
                                meshsync_bytes key, const struct msy_row_sibling *siblings,
                                uint32_t count);
/* The same for the values of the view's last entry that the table's rules prefer. */
meshsync_status msy_merged_read_entry(struct msy_merged_row *row, struct msy_table_view at,
                                      meshsync_bytes key);

/* Returns the column with a stored name, or the column MSY_COLUMN_OTHERS if the row has none. */
const struct msy_merged_column *msy_merged_find(const struct msy_merged_row *row, const char *name);
static inline const struct msy_cell_version *
msy_merged_visible(const struct msy_merged_column *column)
{
    return &column->versions[column->count - 1];
}
/* True if two cells have one value, even if a widening has given them different types. */
bool msy_merged_same(struct msy_merged_row *row, const meshsync_cell *a, const meshsync_cell *b);
/* True if the versions of a column differ. */
bool msy_merged_conflicts(struct msy_merged_row *row, const struct msy_merged_column *column);
/* Gets the earliest expiry time, or 0. Returns false if it conflicts with "never". */
bool msy_merged_expiry(const struct msy_merged_row *row, uint64_t *due_ms);

/* Returns the column with a stored name, which is borrowed. Adds the column if the row lacks it.
 * `type` is then that of its missing cells. Returns NULL without memory. */
struct msy_merged_column *msy_merged_add(struct msy_merged_row *row, const char *name,
                                         const meshsync_type *type);
/* Removes a version. If it was the only one, call msy_merged_write() next. */
void msy_merged_remove(struct msy_merged_column *column, uint32_t version);
/* Makes a borrowed cell the visible version, with the stamp of the next write. The other versions
 * stay, so set column->count to 0 first to overwrite them. */
void msy_merged_write(const struct msy_merged_row *row, struct msy_merged_column *column,
                      const meshsync_cell *cell);

/* Gets a layout that holds the row and its stamps: `preferred`, which may be NULL, or one that is
 * recorded, or else row->made. Returns E_LIMIT for too many columns. The row then has the `stored`
 * versions in the columns that were not written. */
meshsync_status msy_merged_layout(struct msy_merged_row *row, const struct msy_layout *preferred,
                                  const struct msy_layout **layout);
/* Gets the visible cells in the order of that layout, and replaces the content of `out` with their
 * stamps. Returns E_LIMIT for too many stamps. */
meshsync_status msy_merged_stamps(struct msy_merged_row *row, const struct msy_layout *layout,
                                  meshsync_cell **cells, struct msy_buf *out);
/* The same for an object, which *value gets in row->encoded. `stamps` may be NULL. Returns E_LIMIT
 * for too many members. */
meshsync_status msy_merged_object(struct msy_merged_row *row, meshsync_value *value,
                                  struct msy_buf *stamps);
/* Replaces the content of `out` with the payload of an op that supersedes all siblings. It needs no
 * new layout record. Returns E_LIMIT if the row is too large. */
meshsync_status msy_merged_payload(struct msy_merged_row *row, struct msy_buf *out);
/* Encodes the visible cells, but those that a stamp has set where `stamp` is not MSY_NAME_ABSENT.
 * The value has no stamps, and points into row->encoded. Returns E_LIMIT if it is too large. */
meshsync_status msy_merged_value(struct msy_merged_row *row, uint32_t stamp, meshsync_value *value);

/* Sets *implies if the author of `later` made `earlier` in the same or an earlier change. */
meshsync_status msy_stamp_implies(const struct msy_view *view, struct msy_stamp *later,
                                  struct msy_stamp *earlier, bool *implies);
/* Returns true if two rows list a common earlier write, and so are edits of one row. The unset
 * stamp shows only that patches have created both, perhaps before and after a delete. */
bool msy_stamps_share(const struct msy_stamps *a, const struct msy_stamps *b, bool unset_counts);
/* Omits the entries that have no cell and that another one implies. */
meshsync_status msy_stamps_prune(const struct msy_view *view, struct msy_stamps *stamps);

/* ---- For the files that implement these functions and the hooks ---- */

/* Merges the first view->siblings_count values of view->order. */
meshsync_status msy_merged_read_sorted(struct msy_merged_row *row, struct msy_table_view at,
                                       meshsync_bytes key);

/* Parses only the stamps of a payload, into row->arena. */
meshsync_status msy_merged_peek(struct msy_merged_row *row, meshsync_bytes payload,
                                struct msy_stamps *stamps);
/* Advances *at to the next entry that owns a cell and that the view excludes, or returns E_END. */
meshsync_status msy_stamps_next_excluded(struct msy_view *view, const struct msy_stamps *stamps,
                                         uint32_t *at);
/* Fills row->earlier, which must be empty. */
meshsync_status msy_merged_find_earlier(struct msy_merged_row *row, meshsync_bytes key,
                                        const struct msy_row_sibling *siblings, uint32_t count);
/* Returns true if a source lists the unset stamp. A merge of excluded cells adds it in any case. */
bool msy_merged_began_as_patch(const struct msy_merged_row *row);
/* Returns false if no excluded write can have replaced the write with this stamp. */
bool msy_merged_may_restore(const struct msy_merged_row *row, uint32_t stamp);
/* Sets *has if an excluded change owns a cell of a payload. Empties `row`. */
meshsync_status msy_merged_has_excluded(struct msy_merged_row *row, struct msy_table_view at,
                                        meshsync_bytes payload, bool *has);

struct msy_row_source {
    struct msy_row_reader reader;
    struct msy_object object; /* Its cells are NULL unless the merge needs the members. */
    struct msy_stamps stamps;
    uint32_t *numbers;     /* The position of each entry in msy_merged_row.stamps. */
    meshsync_cell *hidden; /* The decoded values of stamps.hidden. */
    uint8_t *seen;         /* A bitmap of msy_merged_row.stamps. */
    meshsync_cell expiry;
    uint64_t lsn;
    bool returns;
    uint32_t versions_end; /* Scratch. */
    bool dropped;          /* Scratch: its msy_merged_column.dropped. */
};

/* Sets row->is_object. Returns E_TYPE if the siblings cannot have the wanted form. */
meshsync_status msy_merged_choose_form(struct msy_merged_row *row,
                                       const struct msy_row_sibling *siblings, uint32_t count);
/* Fills a source whose reader is initialized. Returns E_TYPE if the sibling is not a row. */
meshsync_status msy_merged_decode(struct msy_merged_row *row, struct msy_row_source *source,
                                  meshsync_bytes key, const struct msy_row_sibling *sibling);

#endif
