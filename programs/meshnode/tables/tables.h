/* SPDX-License-Identifier: Apache-2.0 */
/* Gives commands access to tables: their handles, their typed keys as text, and their rows as JSON.
 * Functions that return int report a failure and return the exit code. */
#ifndef MESHNODE_TABLES_TABLES_H
#define MESHNODE_TABLES_TABLES_H

#include "values/values.h"

/* A transaction or a stream of changes rarely alternates between more collections. */
enum { TABLES_OPEN_MAX = 16 };

/* A collection, seen as a table. */
struct open_table {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_table *handle; /* NULL if the collection cannot be a table. */
    meshsync_type key[MESHSYNC_KEY_COLUMNS_MAX];
    bool zoned[MESHSYNC_KEY_COLUMNS_MAX]; /* The key column has a time zone other than UTC. */
    size_t key_count;
    bool altered;     /* It has renamed or dropped columns. */
    bool has_columns; /* It has columns of any origin. */
    bool typed;       /* It has a typed key, or columns other than those of --fields. */
};

/* The tables that a command has opened. Set the first members, and the rest to zero. */
struct tables {
    meshsync_space *space;
    meshsync_snapshot *snapshot; /* The version to read, or NULL for the current one. */
    struct open_table open[TABLES_OPEN_MAX];
    size_t opened;
    meshsync_error error;
    uint64_t unreadable; /* The values that show.c could not read as rows. */
};

/* ---- tables.c ---- */
void tables_close(struct tables *tables);
/* Returns a table, which is valid until the next call, or NULL with tables->error set. A collection
 * that is missing, a counter or a set gives a table without a handle or columns. */
struct open_table *tables_find(struct tables *tables, const char *name);
/* Like tables_find(), but reads the columns again. */
struct open_table *tables_reload(struct tables *tables, const char *name);
/* Gets the columns. They are valid until the next call on the table. */
meshsync_status tables_info(struct tables *tables, const struct open_table *table,
                            meshsync_table_info *info);
/* Like tables_info(), with the clashes that only the rows show. */
meshsync_status tables_inspect(struct tables *tables, const struct open_table *table,
                               meshsync_table_info *info);
/* Returns the renamed or dropped column that has or had a name, or NULL. */
const meshsync_column_name *tables_name(struct tables *tables, const char *collection,
                                        meshsync_bytes name);
/* Replaces the name of a column in a path with its stored name. Returns NULL, or the problem with
 * the field. `strict` refuses a former name. */
const char *tables_field(struct tables *tables, const char *collection, bool strict,
                         struct field_path *path);

/* ---- keys.c ---- */
enum { KEY_MARK = 0xf8 }; /* The first byte of a typed key. */
enum key_use {
    KEY_WHOLE,
    KEY_PREFIX,   /* The first columns. The last may be the beginning of a string. */
    KEY_FIRST_OF, /* A bound that sorts before all keys with these first columns. */
    KEY_LAST_OF   /* A bound that sorts after them. */
};
struct table_key {
    meshsync_bytes bytes; /* Points into `room`, or into the text that was given. */
    bool typed;           /* Set by key_text() if the key is typed. */
    uint8_t room[2 * MESHSYNC_PATH_BYTES_MAX];
};
/* Converts text to a key of the collection. Only a typed key differs from its text. */
meshsync_status key_from_text(struct tables *tables, const char *collection, meshsync_bytes text,
                              enum key_use use, struct table_key *key);
/* Like key_from_text(), for an argument and ctx->space. `collection` may be NULL for none, and
 * `text` for an empty key. */
int key_argument(struct cli_context *ctx, const char *collection, const char *text,
                 enum key_use use, struct table_key *key);
/* Gets the text of the key of an encoded path, which is the first part. */
meshsync_bytes key_text(struct tables *tables, const char *collection, meshsync_bytes path,
                        struct table_key *text);
/* For a reader that shows one value of a key: fails if the collection's view chooses none of the
 * `siblings` values. */
meshsync_status key_check_single(struct tables *tables, const char *collection, meshsync_bytes key,
                                 uint32_t siblings, meshsync_error *error);
/* Like key_check_single(), for an entry. */
meshsync_status entry_check_single(struct tables *tables, const char *collection,
                                   const meshsync_entry *entry, meshsync_error *error);
/* Like key_text(), for a key. */
meshsync_bytes key_to_text(struct tables *tables, const char *collection, meshsync_bytes key,
                           struct table_key *text);
json_t *key_json(struct tables *tables, const char *collection, meshsync_bytes path);

/* ---- show.c ---- */
/* Returns a cell as meshsync_cell_json() writes it, zero-terminated. The
 * caller frees it. Returns NULL if out of memory. */
char *cell_json_text(const meshsync_cell *cell, size_t *len);
/* Returns NULL if out of memory. */
json_t *cell_json(const meshsync_cell *cell);
/* Returns a row as an object, or NULL with tables->error set. */
json_t *row_json(struct tables *tables, const meshsync_table_row *row);
/* Returns true for a row or a cell in the encoding of tables, which means nothing as
 * MessagePack. */
bool value_is_typed(const meshsync_value *value);

/* A value, read as a row. The functions that show it release it. */
struct shown_row {
    json_t *row;          /* NULL if the value is not a row of a table with columns. */
    bool is_cell;         /* The value is one field of a row, so `row` has one member. */
    bool replaces;        /* The stored value is not shown. */
    meshsync_error error; /* Why the value cannot be read as a row, or MESHSYNC_OK. */
};
/* Reads a key's row in tables->snapshot. This ends the lifetime of the snapshot's last entry. */
void show_current(struct tables *tables, const char *collection, meshsync_bytes key,
                  struct shown_row *shown);
/* Reads the value that an encoded path has in tables->snapshot, like show_current(). */
void show_stored(struct tables *tables, const char *collection, meshsync_bytes path,
                 const meshsync_value *value, struct shown_row *shown);
/* Reads a value that was written to an encoded path. */
void show_written(struct tables *tables, const char *collection, meshsync_bytes path,
                  const meshsync_sibling *written, struct shown_row *shown);
/* Fails a listing that has succeeded otherwise, if `count` of its values were shown with an error.
 * A request fails only for the lines that it sends, which http/unreadable.c finds. */
int shown_end(struct cli_context *ctx, uint64_t count, int code);
/* Borrows the row, or its only cell. */
json_t *shown_value(const struct shown_row *shown);
/* Adds "row" or "error" to a line, or replaces its "value". Returns false if out of memory. */
bool shown_set(json_t *line, struct shown_row *shown);
/* Prints the row, or else the value, on one line. `brief` is as for print_value_short(). */
void shown_print(struct cli_context *ctx, struct shown_row *shown, const meshsync_value *value,
                 bool brief);

/* ---- put.c ---- */
/* A write of a JSON object to a key, or of any JSON value to one field of a key. */
struct row_write {
    const char *collection;
    meshsync_path path;
    json_t *value;
    meshsync_condition condition;
    bool update;
    bool guarded; /* Refuse to empty a stored cell that the object omits. */
    bool expires; /* The write has a TTL or an expiry time of its own. */
    bool alone;   /* The transaction has no other writes. */
};
/* Returns true if the write goes to declared columns, and so needs row_write_apply(). */
bool row_write_is_typed(struct tables *tables, const struct row_write *write);
/* Fails with tables->error if a value is no row of a table with columns. */
meshsync_status row_value_check(struct tables *tables, const char *collection,
                                const meshsync_path *path, const meshsync_value *value);
meshsync_status row_write_apply(struct tables *tables, meshsync_txn *txn,
                                const struct row_write *write);

/* ---- update.c ---- */

/* Sets the given members of a key's object, in a register without columns. */
meshsync_status object_update(struct tables *tables, const struct open_table *table,
                              meshsync_txn *txn, const struct row_write *write);

#endif
