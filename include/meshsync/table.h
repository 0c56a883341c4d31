/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file table.h
 * @brief Tables: collections whose values are rows of named, typed cells.
 *
 * A row refers to the immutable layout (column names and types) that it was written with, and
 * readers match columns by name. A table's columns are the union of its layouts. JSON objects,
 * msgpack maps, the fields of a map collection and the rows of earlier releases also read as rows.
 *
 * A cell is converted to its column's type only if that preserves its value. The one exception is
 * that a float is rounded to a narrower float column, provided that it stays finite. A cell that
 * does not fit causes MESHSYNC_E_TYPE, with a message that names the key and the column.
 *
 * Lifetimes: the rows, cells and columns that a call returns are valid until the next call on the
 * same table handle, and no longer than the snapshot from which they were read.
 *
 * Threads: only one thread at a time may use a table handle. A concurrent call returns
 * MESHSYNC_E_STATE. Each thread may open its own handle of a table.
 */
#ifndef MESHSYNC_TABLE_H
#define MESHSYNC_TABLE_H

#include <meshsync/cell.h>
#include <meshsync/read.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of columns in a typed key. */
#define MESHSYNC_KEY_COLUMNS_MAX 8

/** An open table. */
typedef struct meshsync_table meshsync_table;

/** A column of a table or of its key. This struct will never get more members. */
typedef struct meshsync_column {
    const char *name;   /**< The name, in UTF-8. "key" is reserved for the key. */
    meshsync_type type; /**< The type. */
} meshsync_column;

/**
 * Get the members of a struct or a map, or of a list of them, and return their number. A map has
 * the members "key" and "value". Any other type, or NULL, has none.
 *
 * @param[out] members  Receives the members, which are valid until the process ends. May be NULL.
 *
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API size_t meshsync_type_members(const meshsync_type *type,
                                          const meshsync_column **members);

/** A name of a renamed or dropped column. This struct will never get more members. */
typedef struct meshsync_column_name {
    const char *name;    /**< A name that the column has or had. */
    const char *current; /**< Its present name, or NULL if it was dropped. */
    const char *stored;  /**< Its first name, which stored rows and earlier releases use. */
} meshsync_column_name;

/** The names under which a handle reads renamed and dropped columns. It can write the former names
 * that it declares, but no value to a dropped column, except with MESHSYNC_NAMING_STORED. */
typedef enum meshsync_naming {
    MESHSYNC_NAMING_DECLARED = 0, /**< The declared name, even of a dropped column, or else the
                                       current one. A program thus keeps its own schema. */
    MESHSYNC_NAMING_CURRENT = 1,  /**< The current name. No dropped column is read. */
    MESHSYNC_NAMING_STORED = 2    /**< The stored name, as in earlier releases. */
} meshsync_naming;

/** Options for meshsync_table_open(). */
typedef struct meshsync_table_options {
    size_t size;                    /**< Set this to the sizeof of the struct. */
    const meshsync_column *columns; /**< The columns that this program knows, in any order. With
                                         none, the handle knows the table's current columns. */
    size_t columns_count;           /**< Number of columns. */
    const meshsync_column *key;     /**< The columns of a typed key. With none, the handle uses the
                                         table's key, which is a byte string by default. */
    size_t key_count;               /**< Number of key columns. */
    int32_t create;                 /**< 1 to create a missing table and record new columns. With
                                         0, the call writes nothing. Columns are then recorded
                                         together with the first row that uses them. */
    int32_t by_column;  /**< 1 to store each cell of a new table as a map field, unless the
                                         space has version 4, in which all rows merge by cell. */
    int32_t missing_ok; /**< 1 to open a table that does not exist at present, for
                                         example to read a dropped table at a tag. */
    int32_t reserved;   /**< Must be 0. */
    uint64_t widen;     /**< 1 to let `columns` give existing columns wider types, such
                                         as f8 or str for i8. The call then reads all rows, and
                                         fails if a value does not fit exactly. No row is
                                         rewritten. */
    uint64_t naming;    /**< enum meshsync_naming. Since 0.5. */
} meshsync_table_options;

/**
 * Open a table. This never changes the rows, type or view of a collection that exists, or that
 * another node creates concurrently.
 *
 * @param[in]  options  The options, or NULL to open an existing table with its current columns.
 * @param[out] table    Receives the handle. Release it with meshsync_table_close().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The table does not exist, and the options neither create it nor
 *                               give columns.
 * @retval MESHSYNC_E_TYPE       The collection is a counter or a set, or a given column or the key
 *                               has another type in the table.
 * @threads Any. Blocks on the disk if it creates the table or records columns.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_table_open(meshsync_space *space, const char *name, const meshsync_table_options *options,
                    meshsync_table **table, meshsync_error *error);

/**
 * Close a table handle. Passing NULL is a harmless no-op. Closing the node closes its tables.
 *
 * @threads One at a time per table.
 * @since 0.3
 */
MESHSYNC_API void meshsync_table_close(meshsync_table *table);

/** The columns of a table. */
typedef struct meshsync_table_info {
    size_t size;                    /**< Set this to the sizeof of the struct. */
    const meshsync_column *columns; /**< The union of the layouts, oldest column first. A name that
                                         has several types (a clash) appears once for each. */
    size_t columns_count;           /**< Number of columns, or 0 if the table has no layout. */
    const meshsync_column *key;     /**< The columns of the typed key. */
    size_t key_count;               /**< Number of key columns, or 0 if keys are byte strings. */
    uint64_t clashes;               /**< Number of names that have several types. */
    uint64_t revision;              /**< Equal in two results of one handle if and only if their
                                         columns and keys are equal. */
    uint64_t by_column;             /**< 1 if new rows are stored as map fields. */
    uint64_t key_clashes;           /**< Number of other keys that nodes concurrently gave the
                                         table. The rows that have such keys stay readable. */
    uint64_t untyped_count;         /**< Number of columns, at the end of `columns`, that a load
                                         added without values. They read as "str" until a load, a
                                         declaration or a written row gives them a type. */
    const meshsync_column *tentative; /**< The columns for which a load had only NaN or empty
                                           lists. A load or a declaration may change their types. */
    size_t tentative_count;           /**< Number of tentative columns. */
    uint64_t exact; /**< 1 if the table keeps the Arrow schema of an exact load. */
    const meshsync_column_name *names; /**< All names of the renamed and dropped columns. A name
                                            refers to its first entry. Since 0.5. */
    size_t names_count;                /**< Number of names. Since 0.5. */
    uint64_t conflicts_read; /**< Number of rows that this handle has read in which the last
                                  writer's value hid a different one. Since 0.5. */
    uint64_t preferred_read; /**< Number of rows that this handle has read in which `x-prefer` chose
                                  one of several concurrent values. Since 0.6. */
} meshsync_table_info;

/**
 * Check whether an exact load gave a column ordered categories. Its cells hold plain values, which
 * may sort differently. An exact Arrow read returns the categories in their order.
 *
 * @param[out] ordered  Receives 1 for such a column, and 0 for any other name.
 *
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_table_column_ordered(meshsync_table *table, meshsync_snapshot *snapshot,
                              const char *column, int32_t *ordered, meshsync_error *error);

/**
 * Get the columns of a table as of a snapshot. A table that the snapshot lacks has no columns.
 *
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_get_info(meshsync_table *table,
                                                                        meshsync_snapshot *snapshot,
                                                                        meshsync_table_info *info,
                                                                        meshsync_error *error);

/**
 * Like meshsync_table_get_info(), but also report the clashes that only the rows show. A row that
 * was written concurrently with a drop keeps its types, even if the table now has others.
 *
 * @threads One at a time per table and snapshot. Reads all rows of a table that was once dropped.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_inspect(meshsync_table *table,
                                                                       meshsync_snapshot *snapshot,
                                                                       meshsync_table_info *info,
                                                                       meshsync_error *error);

/**
 * Add the columns and the key that a table has in a snapshot to another table of the space, and
 * commit. Unlike a declaration, this preserves untyped, tentative, widened, renamed and dropped
 * columns, so stored rows can be copied unchanged. A name that has another type in the target
 * becomes a clash. The schemas of releases before 0.3 are not copied.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The target does not exist.
 * @retval MESHSYNC_E_TYPE       The target is a counter or a set.
 * @threads One at a time per table and snapshot. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_copy_columns(
    meshsync_table *table, meshsync_snapshot *snapshot, const char *target, meshsync_error *error);

/** A row that was read from a table. */
typedef struct meshsync_table_row {
    size_t size;                /**< Set this to the sizeof of the struct. */
    meshsync_bytes key;         /**< The key. Decode a typed key with meshsync_table_key_read(). */
    const meshsync_cell *cells; /**< One cell for each column name of the table, in order, and then
                                     the row's other cells. A cell of a clashing name has the type
                                     that was given on opening, or else the one it was written
                                     with. */
    size_t cells_count;         /**< Number of cells. */
    uint64_t revision;          /**< Equal in two rows of one handle only if their cells have the
                                     same names in the same order. */
    meshsync_bytes context;     /**< As in meshsync_entry. Empty for a table stored by column. */
    meshsync_value other;       /**< The stored value if `is_row` is 0. */
    uint32_t siblings_count;    /**< As in meshsync_entry. */
    int32_t is_row;             /**< 0 if the key holds a plain value, such as a number, and not a
                                     row. There are then no cells. */
} meshsync_table_row;

/**
 * Read a row.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The key holds no data. row->context is still set.
 * @retval MESHSYNC_E_TYPE       A cell does not fit its column, or the row comes from an earlier
 *                               release and its columns cannot be determined.
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_get(meshsync_table *table,
                                                                   meshsync_snapshot *snapshot,
                                                                   meshsync_bytes key,
                                                                   meshsync_table_row *row,
                                                                   meshsync_error *error);

/**
 * Read the next row from a scan of the table. Open the scan with meshsync_scan_open(), without
 * `below` or `deep`. Returns MESHSYNC_E_END after the last row, and otherwise the same results as
 * meshsync_table_get(). After MESHSYNC_E_TYPE, row->key is set and the scan can continue.
 *
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_next(meshsync_table *table,
                                                                    meshsync_scan *scan,
                                                                    meshsync_table_row *row,
                                                                    meshsync_error *error);

/**
 * Decode a value of the table that came from a sibling, the change feed, a history or a diff.
 *
 * @param[in] snapshot  A snapshot in which to look up the columns, or NULL for the current state.
 * @param[in] path      The value's path. With two parts (key, column), the row has only that cell.
 * @param[in] value     The value. Set `device`, `actor`, `seq` and `lsn` if they are known, and
 *     leave them 0 otherwise. They identify the columns of an ambiguous row of an earlier release.
 *
 * @threads One at a time per table. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_decode(
    meshsync_table *table, meshsync_snapshot *snapshot, const meshsync_path *path,
    const meshsync_sibling *value, meshsync_table_row *row, meshsync_error *error);

/** What a write does to the columns for which it has no cell. */
typedef enum meshsync_row_mode {
    MESHSYNC_ROW_REPLACE = 0, /**< Columns that the handle knows become missing. Other columns, such
                                   as those added since, keep their stored values. */
    MESHSYNC_ROW_UPDATE = 1   /**< All other columns keep their stored values. */
} meshsync_row_mode;

/** A row to write. */
typedef struct meshsync_table_write {
    size_t size;                /**< Set this to the sizeof of the struct. */
    meshsync_bytes key;         /**< The key. Encode a typed key with meshsync_table_key_pack(). */
    const meshsync_cell *cells; /**< The cells, in any order. */
    size_t cells_count;         /**< Number of cells. */
    meshsync_condition condition; /**< The write condition. In a table stored by column, only an
                                       update of one cell can have one. It applies to that field. */
    int32_t mode;                 /**< enum meshsync_row_mode. */
    int32_t reserved;             /**< Must be 0. */
    meshsync_bytes object; /**< In place of cells, for a table without columns: a canonical msgpack
                                map, which reads return as a MESHSYNC_VALUE_MSGPACK. Its members
                                merge as cells do. Since 0.6. */
} meshsync_table_write;

/**
 * Write a row. A table stored by column writes only the cells that differ from the stored row. A
 * write that fails leaves the transaction unchanged. To delete a row, use meshsync_txn_delete().
 *
 * A cell may belong to any column of the table, also to one that was added after the handle was
 * opened. If the stored row changes before the commit, meshsync_txn_commit() combines the cells
 * with the newer row. meshsync_txn_commit_async() instead reports MESHSYNC_E_CONFLICT if the write
 * would lose a cell of the newer row.
 *
 * @param[in] txn  The transaction.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A cell is malformed or repeated, or has a name that is not a column.
 * @retval MESHSYNC_E_TYPE     A cell does not fit its column.
 * @retval MESHSYNC_E_LIMIT    The row or the transaction exceeds its limit.
 * @retval MESHSYNC_E_UNSUPPORTED  An update of an `object` cannot merge with the stored value.
 * @threads One at a time per table and transaction. May read the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_put(meshsync_table *table,
                                                                   meshsync_txn *txn,
                                                                   const meshsync_table_write *row,
                                                                   meshsync_error *error);

/**
 * Encode a typed key. Encoded keys sort in the natural order of their columns. Fewer cells than the
 * key has columns give a prefix or a bound for a scan.
 *
 * @param[in]  cells  The values of the key's columns, in order. Their names are ignored.
 * @param[out] key    Receives the key, which is valid until the next call of this function on the
 *                    handle.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE   A cell is missing or does not fit, or the table has no typed key.
 * @retval MESHSYNC_E_LIMIT  The key is too long.
 * @threads One at a time per table. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_key_pack(meshsync_table *table,
                                                                        const meshsync_cell *cells,
                                                                        size_t cells_count,
                                                                        meshsync_bytes *key,
                                                                        meshsync_error *error);

/**
 * Decode a typed key. The last row that the handle returned stays valid.
 *
 * @param[out] cells  An array of MESHSYNC_KEY_COLUMNS_MAX cells.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE  The table has no typed key, or this key was written without one.
 * @threads One at a time per table. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_key_read(meshsync_table *table,
                                                                        meshsync_bytes key,
                                                                        meshsync_cell *cells,
                                                                        size_t *cells_count,
                                                                        meshsync_error *error);

/** Options for meshsync_table_drop(). */
typedef struct meshsync_drop_options {
    size_t size;                     /**< Set this to the sizeof of the struct. */
    const meshsync_lineage *lineage; /**< The lineage of the commits, or NULL. */
    meshsync_progress_fn progress;   /**< Reports progress and can cancel the call, or NULL. */
    void *user;                      /**< Passed to `progress`. */
    uint64_t mass;                   /**< 1 to override the delete guard. */
} meshsync_drop_options;

/**
 * Delete all rows of a table, and then the table, so that its name can be used with other columns.
 * Earlier versions stay readable. Rows that another node writes concurrently survive, and the table
 * then exists again with its columns, as it does if the drop is undone. A write through an open
 * handle creates the table again. The policy of the collection stays. Counters, sets and maps can
 * be dropped too. A large table takes several commits; repeat an interrupted call.
 *
 * @param[in]  options  The options, or NULL.
 * @param[out] token    Receives the version after the last commit. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The table does not exist.
 * @retval MESHSYNC_E_REFUSED    This device may not delete, or the delete guard refused.
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_table_drop(meshsync_space *space, const char *name, const meshsync_drop_options *options,
                    meshsync_token *token, meshsync_error *error);

/**
 * Drop a column, and commit. No row is rewritten and nothing is erased: tags and nodes of earlier
 * releases keep the column, and an undo brings it back. Declaring it affects only the declaring
 * handle; see enum meshsync_naming.
 *
 * @param[in]  lineage  The lineage of the commit, or NULL.
 * @param[out] token    Receives the version of the commit. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The table has no such column.
 * @retval MESHSYNC_E_INVALID    The column belongs to the key, or is the only one.
 * @retval MESHSYNC_E_REFUSED    This device may not delete.
 * @threads One at a time per table. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_drop_column(
    meshsync_table *table, const char *column, const meshsync_lineage *lineage,
    meshsync_token *token, meshsync_error *error);

/**
 * Rename a column, and commit. No row is rewritten, and tags and nodes of earlier releases keep the
 * old name. So does a handle that declares it; see enum meshsync_naming.
 *
 * @param[in]  lineage  The lineage of the commit, or NULL.
 * @param[out] token    Receives the version of the commit. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The table has no such column.
 * @retval MESHSYNC_E_EXISTS     A column has the new name.
 * @retval MESHSYNC_E_INVALID    The column belongs to the key, or the new name is not valid.
 * @threads One at a time per table. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_rename_column(
    meshsync_table *table, const char *column, const char *name, const meshsync_lineage *lineage,
    meshsync_token *token, meshsync_error *error);

/**
 * Let a column that an Arrow schema made required lack values, and commit. The same applies to its
 * members and items. No row is rewritten, tags keep their schema, and an undo does not revert this.
 *
 * @param[in]  lineage  The lineage of the commit, or NULL.
 * @param[out] token    Receives the version of the commit. May be NULL.
 *
 * @retval MESHSYNC_OK           Also if the column is nullable already.
 * @retval MESHSYNC_E_NOT_FOUND  The table has no such column.
 * @retval MESHSYNC_E_INVALID    The column belongs to the key.
 * @threads One at a time per table. Blocks on the disk.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_make_nullable(
    meshsync_table *table, const char *column, const meshsync_lineage *lineage,
    meshsync_token *token, meshsync_error *error);

/**
 * Add a column without values, and commit. Unlike a declaration, this can reuse the name of a
 * dropped or renamed column.
 *
 * @param[in]  lineage  The lineage of the commit, or NULL.
 * @param[out] token    Receives the version of the commit. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The table does not exist.
 * @retval MESHSYNC_E_EXISTS     A column has this name.
 * @threads One at a time per table. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_add_column(
    meshsync_table *table, const meshsync_column *column, const meshsync_lineage *lineage,
    meshsync_token *token, meshsync_error *error);

/** Maximum number of concurrent values that meshsync_table_ancestors() takes or returns. */
#define MESHSYNC_ANCESTORS_MAX 32

/** The arguments and the result of meshsync_table_ancestors(). */
typedef struct meshsync_ancestry {
    size_t size;                      /**< Set this to the sizeof of the struct. */
    meshsync_bytes key;               /**< The key of a row. */
    const meshsync_sibling *siblings; /**< At least two of its concurrent values. */
    size_t siblings_count;            /**< Number of siblings. */
    const meshsync_value *ancestors;  /**< Receives the ancestors. */
    size_t ancestors_count;           /**< Receives their number, which is 0 if nodes created the
                                           row independently. */
} meshsync_ancestry;

/**
 * Find the bases of a three-way merge: the latest values from which both the last of some siblings
 * and one of the others descend. They are valid until the next write or such call on the handle.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_FORGOTTEN  An ancestor was compacted or erased, or a node deleted the row.
 * @retval MESHSYNC_E_LIMIT      There are too many siblings or ancestors.
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_table_ancestors(meshsync_table *table, meshsync_snapshot *snapshot,
                         meshsync_ancestry *ancestry, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
