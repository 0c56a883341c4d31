/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file arrow.h
 * @brief Reading and loading tables in columnar form, through the Arrow C data interface.
 *
 * The three Arrow structs have the layout and the include guards that the Apache Arrow
 * specification prescribes, so this header can be used together with any Arrow library.
 *
 * Threads: see table.h. The data that a read returns belongs to the caller. It can be used and
 * released on any thread, even after the node is closed.
 */
#ifndef MESHSYNC_ARROW_H
#define MESHSYNC_ARROW_H

#include <meshsync/table.h>

MESHSYNC_BEGIN_DECLS

#ifndef ARROW_C_DATA_INTERFACE
#define ARROW_C_DATA_INTERFACE

/** The bits of the flags of an ArrowSchema. */
#define ARROW_FLAG_DICTIONARY_ORDERED 1
#define ARROW_FLAG_NULLABLE 2
#define ARROW_FLAG_MAP_KEYS_SORTED 4

/** The type of an Arrow array. */
struct ArrowSchema {
    const char *format;                    /**< The type, as a format string. */
    const char *name;                      /**< The field's name, or NULL. */
    const char *metadata;                  /**< Length-prefixed keys and values, or NULL. */
    int64_t flags;                         /**< ARROW_FLAG_ bits. */
    int64_t n_children;                    /**< Number of children. */
    struct ArrowSchema **children;         /**< The types of the children. */
    struct ArrowSchema *dictionary;        /**< The type of a dictionary's values, or NULL. */
    void (*release)(struct ArrowSchema *); /**< Frees the schema. NULL once it is released. */
    void *private_data;                    /**< Belongs to the producer. */
};

/** The data of an Arrow array. */
struct ArrowArray {
    int64_t length;                       /**< Number of values. */
    int64_t null_count;                   /**< Number of missing values, or -1 if unknown. */
    int64_t offset;                       /**< Position of the first value in the buffers. */
    int64_t n_buffers;                    /**< Number of buffers. */
    int64_t n_children;                   /**< Number of children. */
    const void **buffers;                 /**< The buffers that the type prescribes. */
    struct ArrowArray **children;         /**< The children. */
    struct ArrowArray *dictionary;        /**< A dictionary's values, or NULL. */
    void (*release)(struct ArrowArray *); /**< Frees the array. NULL once it is released. */
    void *private_data;                   /**< Belongs to the producer. */
};

#endif

#ifndef ARROW_C_STREAM_INTERFACE
#define ARROW_C_STREAM_INTERFACE

/** A sequence of arrays of one type. The callbacks return 0 or an errno value. */
struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *out); /**< Gets the type. */
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *out);    /**< Gets an array. */
    const char *(*get_last_error)(struct ArrowArrayStream *); /**< Describes the last failure. */
    void (*release)(struct ArrowArrayStream *);               /**< Frees the stream. */
    void *private_data;                                       /**< Belongs to the producer. */
};

#endif

/** Size of a buffer for the id of a load, including the terminating zero. */
#define MESHSYNC_LOAD_ID_BYTES 33

/**
 * Receives the number of rows that a long call has processed. The function runs on the calling
 * thread. It returns 0 to continue, or any other value to cancel the call.
 */
typedef int32_t (*meshsync_rows_fn)(void *user, uint64_t rows);

/**
 * Receives a row that has several siblings. The function may replace row->cells by other cells, in
 * any order, which must stay valid until its next call. It runs on the calling thread, and may read
 * from the snapshot, for example through another handle of the table. An error ends the read.
 */
typedef meshsync_status (*meshsync_row_fn)(void *user, meshsync_table_row *row);

/** Selects the rows and columns that meshsync_table_to_arrow() reads. */
typedef struct meshsync_arrow_options {
    size_t size;                        /**< Set this to the sizeof of the struct. */
    const meshsync_scan_options *range; /**< The range of keys, or NULL for all. */
    const meshsync_bytes *keys;         /**< If not NULL, read these keys in this order instead. An
                                             absent key gives a row of missing values. */
    size_t keys_count;                  /**< Number of keys. */
    const char *const *columns;         /**< The names of the columns to read, or NULL for all. */
    size_t columns_count;               /**< Number of names. */
    meshsync_rows_fn progress;          /**< Called every few thousand rows, or NULL. */
    void *user;                         /**< Passed to `progress` and `merge`. */
    meshsync_row_fn merge;              /**< Called for each row that has siblings, or NULL. */
    uint64_t exact; /**< 1 to return the Arrow schema that an exact load kept. */
} meshsync_arrow_options;

/**
 * Copy rows to an Arrow struct array. Its first child is the key, named "key", or the columns of a
 * typed key come first. Each child's metadata has its type under the name "meshsync.type". All
 * buffers are aligned, and all offsets have 64 bits. A missing float is stored as NaN and any other
 * missing number as 0, with its validity bit cleared.
 *
 * The table's columns are followed by the undeclared members of the rows, each with the narrowest
 * type that holds all its values. A member that has the name of a key column is omitted if it
 * always equals the key, and otherwise gets an underscore appended. The column "key" has the type
 * "bytes" if any key is not UTF-8. The snapshot does not expire during the call.
 *
 * With `exact`, the columns of an exact load instead have the Arrow fields of its input, and its
 * order unless columns are selected. An array that outgrows 32-bit offsets gets 64-bit ones.
 *
 * @param[in]  options  The options, or NULL for the whole table.
 * @param[out] schema   Receives the schema. Call its release callback.
 * @param[out] array    Receives the rows. Call its release callback.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE       A value is not a row or does not fit its column. @p error names the
 *     key and the column. If a name has several types and none is wider, open the table with one.
 * @retval MESHSYNC_E_INVALID    A selected column is repeated or does not exist.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call.
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_to_arrow(
    meshsync_table *table, meshsync_snapshot *snapshot, const meshsync_arrow_options *options,
    struct ArrowSchema *schema, struct ArrowArray *array, meshsync_error *error);

/**
 * Open a stream of the rows that meshsync_table_to_arrow() would return, with the same schema. Its
 * memory does not grow with the number of rows.
 *
 * The stream reads each batch when it is asked for it, through its own snapshot of the same
 * state, so @p table, @p snapshot and @p options need not outlive the call. It resumes that
 * snapshot when it has expired, and omits the values that were erased before their batch is read.
 * It fails if the state was compacted or the node was closed. A transaction's snapshot cannot be
 * shared, so the call then reads all batches.
 *
 * Undeclared members and keys that are not UTF-8 make the schema depend on the rows. The first
 * stream of a table in a process scans for them, and later ones check only the changes. If there
 * are any, the call reads all rows to find the types. Selecting declared columns of a table with a
 * typed key avoids both. The callbacks in @p options run only during the call, and the stream keeps
 * the merged rows in memory.
 *
 * @param[in]  options     The options, or NULL. `keys` and descending ranges are not supported.
 * @param[in]  batch_rows  The number of rows in each batch but the last. With 0, batches grow from
 *                         256 rows to 65,536 rows or about 4 MiB. No batch is empty.
 * @param[out] stream      Receives the stream. Call its release callback, even after the node is
 *     closed. Any thread may use it, one at a time, but not while the node is being closed.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE       As for meshsync_table_to_arrow(). A later batch can also fail.
 * @retval MESHSYNC_E_INVALID    A selected column is repeated or does not exist.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call.
 * @threads One at a time per table and snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_stream(
    meshsync_table *table, meshsync_snapshot *snapshot, const meshsync_arrow_options *options,
    uint32_t batch_rows, struct ArrowArrayStream *stream, meshsync_error *error);

/**
 * Get the status with which a stream from meshsync_table_stream() has failed, for which the Arrow
 * interface has only an errno value. The call also releases the pages of the stream's snapshot if
 * it has expired or precedes an erasure, so call it periodically for a stream that may stay idle.
 *
 * @retval MESHSYNC_OK           No read has failed.
 * @retval MESHSYNC_E_FORGOTTEN  Compaction has discarded the state.
 * @retval MESHSYNC_E_INVALID    The stream was released, or has another origin.
 * @threads One at a time per stream. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_table_stream_check(struct ArrowArrayStream *stream, meshsync_error *error);

/** What a load does if several input rows have the same key. */
typedef enum meshsync_duplicates {
    MESHSYNC_DUPLICATES_REFUSE = 0, /**< Fail. */
    MESHSYNC_DUPLICATES_FIRST = 1,  /**< Keep the first row. */
    MESHSYNC_DUPLICATES_LAST = 2    /**< Keep the last row. */
} meshsync_duplicates;

/** Receives the fingerprints of a load's input, and copies them. Returns 0 if it succeeds. */
typedef int32_t (*meshsync_base_fn)(void *user, meshsync_bytes base);

/** Options for meshsync_table_load(). */
typedef struct meshsync_load_options {
    size_t size;                     /**< Set this to the sizeof of the struct. */
    const char *const *key;          /**< The input columns that form the key. Without a typed key,
                                          their texts are joined with "/", and only numbers and
                                          dates may follow a part that contains it. NULL selects the
                                          columns of the typed key. */
    size_t key_count;                /**< Number of key columns. */
    const char *line_column;         /**< An int64 input column that holds each row's line in a
                                          file, or NULL. It is used in errors and is not stored. */
    meshsync_txn *txn;               /**< The transaction to write in, or NULL to commit as many
                                          transactions as the rows need. */
    const meshsync_lineage *lineage; /**< The lineage of each commit, or NULL. */
    meshsync_rows_fn progress;       /**< Called after each commit and between batches, or NULL. */
    void *user;                      /**< Passed to `progress`. */
    uint64_t ttl_ms;                 /**< As for meshsync_txn_set_ttl(). */
    int32_t mode;                    /**< enum meshsync_row_mode. With UPDATE, columns that the
                                          input lacks keep their values. REPLACE fails instead if a
                                          stored row has a value in such a column. */
    int32_t duplicates;              /**< enum meshsync_duplicates. */
    int32_t skip_missing_keys;       /**< 1 to skip the rows that have no key instead of failing. */
    int32_t add_columns;             /**< 1 to add the input's new columns to a table that already
                                          has columns instead of failing. */
    int32_t check_only;              /**< 1 to read and check the whole input but write nothing. The
                                          report then predicts `rows`, `skipped`, `removed` and
                                          `kept`. 2 does that only if the input is larger than one
                                          group, and otherwise loads it. */
    int32_t ack;                     /**< As in meshsync_commit_options, for the last commit. */
    uint64_t mass;                   /**< 1 to override the delete guard. */
    uint32_t rewrite;                /**< 1 to also write the rows that equal the stored ones, or
                                          that seem to be damaged copies of them. */
    uint32_t keep_nan;               /**< 1 if the input gives NaN as a missing value, as pandas
                                          does. Such a value then equals a stored NaN. */
    uint8_t *superseded;             /**< NULL, or a zeroed bit for each input row. A `check_only`
                                          load with MESHSYNC_DUPLICATES_LAST marks the rows whose
                                          key comes again. A load of the same input then skips
                                          them, so that they never replace a stored row. */
    size_t superseded_len;           /**< Its size in bytes. Rows beyond it are not marked. */
    uint64_t generate_keys;          /**< 1 to give each row a new text key, which is unique across
                                          nodes and sorts by the time of the load and then by the
                                          row's position. It excludes `key` and a typed key. */
    uint64_t exact;                  /**< 1 to make even a table with columns or rows exact, and to
                                          record new columns even if there are no rows. */
    uint64_t lines_are_rows;         /**< 1 if errors should call the numbers of `line_column` rows,
                                          as for a spreadsheet. */
    const char *absent_column;       /**< The input's last column, or NULL. It is binary, and is not
                                          stored. Bit i % 8 of its byte i / 8 is set if the row
                                          lacks column i, which is then null. Omitted bytes count as
                                          0. */
    const char *due_column;          /**< The last of the other columns, or NULL. It is int64, is
                                          not stored, and has a row's expiry time in Unix ms, or
                                          null. */
    uint32_t mirror;                 /**< 1 to make the table equal the input. `mode` and
                                          `add_columns` then have no effect. */
    uint32_t checked;                /**< 1 if `check_only` has accepted the same input, so that the
                                          load need not hold all of it in memory. */
    meshsync_bytes base;             /**< What `save_base` received from an earlier mirror, or
                                          empty. A mirror then applies only the difference from that
                                          input. */
    const char *base_version;        /**< A version at which the table equalled the earlier input,
                                          as for meshsync_snapshot_open_at(), or NULL. It is used if
                                          `base` is empty, or is from another or a dropped table. */
    meshsync_base_fn save_base;      /**< Called once after a mirror has written everything, or
                                          NULL. A check does not call it. */
    void *save_user;                 /**< Passed to `save_base`. */
    uint64_t overwrite;              /**< 1 to let the input win if the table has changed the same
                                          cell since the base, or a row that the input has lost. */
} meshsync_load_options;

/** The result of a load. It is also set if the load fails. */
typedef struct meshsync_load_report {
    size_t size;                     /**< Set this to the sizeof of the struct. */
    uint64_t rows;                   /**< Number of rows loaded, including the unchanged ones. */
    uint64_t skipped;                /**< Number of rows skipped for a missing or repeated key. */
    uint64_t commits;                /**< Number of transactions committed. */
    meshsync_token version;          /**< The version after the last commit. */
    char id[MESHSYNC_LOAD_ID_BYTES]; /**< Identifies all commits of the load to meshsync_undo(). In
                                          the caller's transaction, it selects all of that. */
    uint8_t ambiguous_keys;          /**< Always 0. */
    uint8_t replaced_values;         /**< Always 0. */
    uint8_t reserved[5];             /**< Always 0. */
    uint64_t unchanged;              /**< Number of loaded rows that needed no write. */
    uint64_t added;                  /**< Number of loaded rows that the table lacked. The three
                                          counts of loaded rows add up to `rows`, except in a
                                          check. */
    uint64_t changed;                /**< Number of loaded rows that overwrote a row that the
                                          table had. */
    uint64_t removed;                /**< Number of rows that a mirror deleted because the input
                                          lacks them. */
    uint64_t kept;                   /**< Number of rows that the input has lost since the base, but
                                          that stay because they were edited in the table. */
    uint64_t checked_only;           /**< 1 if the load has read its whole input, but `check_only`
                                          kept it from writing. */
} meshsync_load_report;

/**
 * Write the rows of an Arrow stream to a table. A blank table, which has neither columns nor rows,
 * becomes exact: it keeps the whole Arrow schema of the input, and all later writes must fit that.
 * `key` becomes its typed key. A key or columns that the handle declares keep their types. New
 * columns are recorded together with the first rows, so a load without rows records none.
 *
 * A row that equals this node's stored row is not written, so concurrent edits to it survive. Rows
 * with an expiry time, a conflict or a quarantined value are always written. A load that changes no
 * row still commits its lineage.
 *
 * A new column gets the type in its field's "meshsync.type" metadata, or else the type that holds
 * the values of its Arrow type. The null type gives an untyped column. Key columns are also stored
 * as columns if the table has them. A key is missing if any part of it is null, NaN or empty,
 * except that a "str" or "bytes" column of a typed key may be empty.
 *
 * A time without a zone is refused if the table keeps a zone for its column. Unless `rewrite` is
 * set, a load also refuses a less exact copy of a stored value, a string that spells JSON in a
 * "json" column, and another spelling of a stored text key, such as 7.0 for 7.
 *
 * A null clears its cell. A cell that `absent_column` marks is treated like a column that the input
 * lacks, so that an update changes only what each row names.
 *
 * A mirror clears absent cells, adds the input's new columns, and deletes the rows that the input
 * lacks. If the input has rows, it also drops the columns that the input lacks. It changes no type.
 * Without `mass`, an input without rows may delete nothing.
 *
 * With a base, a mirror changes only the cells, rows and columns in which the input differs from
 * it, so the edits of others survive. A row that one side deleted and the other edited survives.
 *
 * All deletions are checked against the delete guard, and all cells against the base, before the
 * first write. A load that either could stop holds its input in memory, unless `checked` is set.
 *
 * Rows are checked and sorted in groups of up to two million, before any row of the group is
 * written. Errors identify a row by its line, or else by its position, counted from 0.
 *
 * @param[in]  stream   The input. The call consumes it but does not release it.
 * @param[in]  options  The options, or NULL for the defaults, which need a table with a typed key.
 * @param[out] report   Receives the result. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A key is missing or repeated, a column is unknown, or the stream
 *                               failed. @p error says where, and how many rows were written.
 * @retval MESHSYNC_E_TYPE       A value does not fit its column. @p error says the same.
 * @retval MESHSYNC_E_REFUSED    The table is an internal collection, or a write was refused, for
 *                               example with MESHSYNC_REASON_DELETE_GUARD.
 * @retval MESHSYNC_E_CONFLICT   Since the base, the input and the table have changed one cell in
 *                               different ways. @p error names it.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call.
 * @threads One at a time per table. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_table_load(
    meshsync_table *table, struct ArrowArrayStream *stream, const meshsync_load_options *options,
    meshsync_load_report *report, meshsync_error *error);

/**
 * Mark a transaction as a part of a load that the application performs itself, so that
 * meshsync_undo() can select all its commits. Call this after meshsync_txn_explain(). It adds the
 * lineage note "meshsync.load".
 *
 * @param[in,out] id  A buffer of MESHSYNC_LOAD_ID_BYTES bytes with the load's id. If it holds an
 *                    empty string, it receives a new id.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The id is malformed, or the transaction already has one.
 * @threads One at a time per transaction. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_set_load(meshsync_txn *txn, char *id,
                                                                      meshsync_error *error);

MESHSYNC_END_DECLS

#endif
