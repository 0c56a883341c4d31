/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the object structs and the functions that the files of the Python extension share.
 *
 * The sections below follow the layer order: a file calls only the files listed before it.
 * tests/tidy/bindings.py enforces the order. Unless noted otherwise, a function that fails sets a
 * Python exception and returns -1 or NULL.
 *
 * The GIL protects all struct members. A call that releases the GIL, or that converts memory
 * borrowed from the library, also takes the object's lock. Other threads wait for that lock. The
 * thread that holds the lock gets an error if it uses the object again. That can happen when the
 * garbage collector runs a finalizer during a conversion.
 *
 * Siblings are the concurrent values of a key.
 */
#ifndef CORE_H
#define CORE_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/arrow.h>
#include <meshsync/meshsync.h>

/* CORE_SLICE_MS limits a single wait without the GIL, so that Ctrl-C is handled promptly. */
enum { CORE_SLICE_MS = 100, CORE_DEPTH_MAX = 31 };

struct core_lock {
    unsigned long owner; /* ID of the thread that holds the lock, or 0 if it is free. */
};

struct core_node {
    PyObject_HEAD meshsync_node *handle;
    uint64_t forks; /* The process's fork count (core.forks) when the node was opened. A mismatch
                       means that this process is a forked child. */
    int active;     /* Number of calls in progress. close() waits for them. */
    int views;      /* Number of zero-copy views in use. */
    bool closed;
    bool encrypted; /* True if reads hold decrypted pages until their snapshot releases them. */
};

struct core_space {
    PyObject_HEAD struct core_node *node;
    meshsync_space *handle;
    PyObject *get_txn; /* The get() method of the ContextVar that holds the current transaction. */
    int txns;          /* Number of open transactions. If 0, the ContextVar is not consulted. */
    int autocommits;   /* Number of recent writes outside a transaction. Too many cause a
                          warning. */
    int64_t autocommits_since_s;
    struct core_snapshot *latest; /* Borrowed. See core_snapshot_latest(). */
};

struct core_txn {
    PyObject_HEAD struct core_space *space;
    meshsync_txn *handle;
    struct core_lock lock;
    uint64_t writes;
    uint64_t ttl_ms; /* The last value passed to meshsync_txn_set_ttl(). */
    uint64_t pairs;  /* Number of key-value pairs written by table._fill(). */
    uint64_t serial; /* Identifies the transaction to tables, or is 0 until one asks. */
    bool has_read;   /* True if the transaction has read data. It cannot see tables created
                            after its first read. */
};

struct core_snapshot {
    PyObject_HEAD struct core_space *space;
    meshsync_snapshot *handle;
    meshsync_snapshot *deferred; /* Handle to close once the last view is released, or NULL. */
    int views;                   /* Number of zero-copy views in use. */
    struct core_txn *txn;        /* The transaction that owns and closes the handle, or NULL. */
    struct core_lock lock;
    struct core_snapshot *next, **link; /* Links in the list of snapshots to sweep. */
    bool lasting;                       /* True if the snapshot is resumed when it has expired. */
    bool held;                          /* True if core_snapshot_keep() has held the handle. */
};

/* The positions of the members of _cells.Described. */
enum { CORE_DESCRIBED_NAMES, CORE_DESCRIBED_KNOWN, CORE_DESCRIBED_TYPES, CORE_DESCRIBED_KEY };

struct core_table {
    PyObject_HEAD struct core_space *space;
    struct core_snapshot *snapshot; /* The snapshot to read, or NULL for the latest state. */
    struct core_snapshot *latest;   /* Keeps space->latest alive. */
    PyObject *merge;                /* Python merge function, or NULL if the library merges. */
    meshsync_table *handle;         /* NULL for counters, sets and maps. */
    bool lent;                      /* True while a call is using `handle`. */
    meshsync_table_options options; /* Opens further handles. Points into the next two members. */
    meshsync_column *parsed;
    PyObject *given;
    /* The table's columns and key, as of the last core_table_refresh(). */
    PyObject *described; /* A _cells.Described. */
    bool has_columns, by_column;
    bool exact;   /* True if the table keeps the Arrow schema of its source. */
    bool altered; /* True if a column was renamed or dropped. */
    size_t key_count;
    meshsync_type key_types[MESHSYNC_KEY_COLUMNS_MAX];
    uint64_t revision; /* The revision that `handle` reported, if revision_known. */
    bool revision_known;
    uint64_t txn_serial; /* The transaction in which a write last refreshed the table, or 0. */
    /* For rows of `handle` with this revision: the names of the cells, and a dict of Nones. */
    uint64_t row_revision;
    PyObject *row_names, *row_template;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* Global state of the module: the fork count, the hooks passed to setup(), and the types. */
struct core_module {
    uint64_t forks;
    PyObject *raise;  /* (status, name, errno, message) -> exception */
    PyObject *encode; /* object -> (ext type, bytes) or (None, simpler object) */
    PyObject *decode; /* (ext type, "json", "row" or "opaque"; bytes) -> object */
    PyObject *cells;  /* The module meshsync._cells. */
    PyTypeObject *node, *space, *txn, *snapshot, *table, *scan, *queue, *columns, *memory, *view;
};
extern struct core_module core;

/* Clears the current exception and returns it. */
static inline PyObject *core_take_exception(void)
{
    PyObject *type = NULL, *error = NULL, *trace = NULL;
    PyErr_Fetch(&type, &error, &trace);
    PyErr_NormalizeException(&type, &error, &trace);
    if (trace != NULL) {
        (void)PyException_SetTraceback(error, trace);
    }
    Py_XDECREF(type);
    Py_XDECREF(trace);
    return error;
}

/* ---- msgpack.c: these functions need no GIL and set no exception ---- */

struct core_buf {
    uint8_t *data;
    size_t len;
    size_t capacity;
};
void core_buf_free(struct core_buf *buf);

enum core_mp {
    CORE_MP_NIL,
    CORE_MP_BOOL,
    CORE_MP_INT,
    CORE_MP_FLOAT,
    CORE_MP_STR,
    CORE_MP_BIN,
    CORE_MP_EXT,
    CORE_MP_ARRAY,
    CORE_MP_MAP
};
/* msgpack extension types that map to a library value type (docs/internals/format.md). */
enum { CORE_EXT_CONTENT = 3, CORE_EXT_ARRAY = 5 };
struct core_head {
    enum core_mp type;
    int64_t number; /* Value of an INT or BOOL, or length of an ARRAY or MAP. */
    double real;
    meshsync_bytes data;
    int ext;
};
/* Reads one item, or only the header of an array or map. Returns false if the data is truncated or
 * uses a type that the canonical form excludes. */
bool core_mp_read(meshsync_bytes *left, struct core_head *head);
/* These functions append to `out`, and return false if memory runs out. */
bool core_mp_put(struct core_buf *out, const void *data, size_t len);
bool core_mp_put_int(struct core_buf *out, int64_t number);
bool core_mp_put_float(struct core_buf *out, double real);
bool core_mp_put_head(struct core_buf *out, enum core_mp type, size_t len, int ext);

/* ---- log_queue.c ---- */

/* The library's log callback. Queues a message, and needs no GIL. */
void core_log_push(void *user, int32_t level, const char *component, const char *message);
/* Node._log_wait(wait_ms): waits until a message is queued. */
PyObject *core_log_wait(PyObject *type, PyObject *args);
/* Node._log(): takes the next (level, component, message), or returns None. */
PyObject *core_log_next(PyObject *type, PyObject *args);
/* Node._log_reset(): resets the log queue in a forked child, where the lock may be held by a thread
 * that no longer exists. */
PyObject *core_log_reset(PyObject *type, PyObject *args);

/* ---- runtime.c ---- */

/* Both functions raise the exception for `status` and return NULL. */
PyObject *core_raise(meshsync_status status, const meshsync_error *error);
PyObject *core_raise_message(meshsync_status status, const char *message);
/* Fails if the node is closed or was opened by the parent process. */
int core_check(const struct core_node *node);
/* Takes an object's lock, waiting for other threads. Fails if this thread already holds it. */
int core_lock_object(struct core_node *node, struct core_lock *lock);
void core_unlock_object(struct core_node *node, struct core_lock *lock);
/* These two functions release and reacquire the GIL around a library call. Closing the node blocks
 * until the call has finished. */
PyThreadState *core_release_gil(struct core_node *node);
void core_acquire_gil(struct core_node *node, PyThreadState *state);
/* Returns whether this thread holds any object lock. */
bool core_in_call(void);
/* Called in a forked child. Invalidates all nodes opened by the parent. */
void core_after_fork(void);
/* Frees an object. The caller has already released its members. */
void core_free(PyObject *self);
PyObject *core_hex(const uint8_t *bytes, size_t len);
/* Returns a dict with the keys space, direction, reason and message. */
PyObject *core_refusal(const meshsync_refusal *refusal);
/* Adds functions to the module. Fails if a name is taken, instead of silently replacing it. */
int core_add_functions(PyObject *module, PyMethodDef *functions);
int core_add_type(PyObject *module, PyType_Spec *spec, PyTypeObject **type);

/* ---- value.c ---- */

struct core_value {
    meshsync_value value;
    struct core_buf buf;
    PyObject *kept;
};
struct core_path {
    meshsync_path path;
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    PyObject *kept;
};
/* Converts a str, bytes or tuple of them to a path. The path borrows the key's memory. */
int core_path_from(PyObject *key, struct core_path *path);
void core_path_release(struct core_path *path);
/* Borrows the bytes of a str or bytes object. If a copy is needed, the copy is added to the list
 * `*kept`. The function creates that list on demand, and the caller releases it. */
int core_bytes_from(PyObject *object, meshsync_bytes *out, PyObject **kept);
PyObject *core_text(meshsync_bytes bytes);
/* Decodes the parts of a path from `index` on. Returns a str for one part, a tuple for several, and
 * None if there are none. */
PyObject *core_key(meshsync_bytes encoded, uint32_t index);
int core_value_from(PyObject *object, struct core_value *out);
void core_value_release(struct core_value *value);
PyObject *core_value_to(const meshsync_value *value);
/* Returns an aligned, read-only numpy array with a copy of the elements. */
PyObject *core_array_to(int dtype, meshsync_bytes elements, const uint64_t *shape, uint32_t dims);
int core_pack(struct core_buf *out, PyObject *object, int depth);
PyObject *core_unpack(meshsync_bytes bytes);

/* ---- cell.c ---- */

/* Owns the memory that cells point to. Initialize it with zeros. */
struct core_cells {
    PyObject *kept;
};
void core_cells_release(struct core_cells *arena);
int core_cells_keep(struct core_cells *arena, PyObject *object);
/* Returns an uninitialized array. */
meshsync_cell *core_cells_new(struct core_cells *arena, size_t count);
/* Converts an object to a cell of its natural type. `hint` is the type of the column, or NULL. It
 * only selects among exact representations, and the library converts the cell. */
int core_cell_from(PyObject *object, const meshsync_type *hint, struct core_cells *arena,
                   meshsync_cell *cell);
/* Raises TypeError or OverflowError, in Python's terms, for the commonest cells that do not fit. */
int core_cell_check(PyObject *object, const meshsync_cell *cell, const meshsync_type *type);
PyObject *core_cell_to(const meshsync_cell *cell);
/* Converts a tuple of (name, type) pairs. The names are borrowed. */
int core_columns_parse(PyObject *pairs, meshsync_column *columns);
/* Returns the whole name of a type. */
PyObject *core_type_text(const meshsync_type *type);
/* Adds the table, key and column to the current exception. `column` is NULL for a bad key. */
void core_cell_blame(const char *table, PyObject *key, const char *column);

/* ---- txn.c ---- */

enum core_write_kind { CORE_PUT, CORE_DELETE, CORE_ADD, CORE_SET_ADD, CORE_SET_REMOVE, CORE_TOUCH };
struct core_write {
    enum core_write_kind kind;
    const char *collection;
    const meshsync_path *path;
    const meshsync_value *value;  /* Used by CORE_PUT. */
    meshsync_condition condition; /* Used by CORE_PUT and CORE_DELETE. */
    int64_t delta;                /* Used by CORE_ADD. */
    meshsync_bytes element;       /* Used by CORE_SET_ADD and CORE_SET_REMOVE. */
    /* If not NULL, this function performs the write, and `kind` is ignored. */
    meshsync_status (*perform)(meshsync_txn *txn, const struct core_write *write,
                               meshsync_error *error);
};
/* Writes in the current transaction and returns None. Without a current transaction, commits the
 * write durably and returns its version as a str. */
PyObject *core_write(struct core_space *space, const struct core_write *write);
/* Performs the write in `txn` and returns 0 on success. On failure, sets an exception and returns
 * -1, or 1 if earlier writes have filled the transaction. After a result of 1, the caller can retry
 * in a new transaction. */
int core_write_in_txn(struct core_txn *txn, const struct core_write *write);
/* Returns a new reference to the current transaction of this thread or task. Returns NULL if there
 * is none or on error: use PyErr_Occurred() to distinguish the two. */
struct core_txn *core_space_txn(struct core_space *space);

/* ---- snapshot.c ---- */

/* Opens a snapshot that includes the uncommitted writes of `txn`, or a snapshot of the latest state
 * if `txn` is NULL. */
struct core_snapshot *core_snapshot_new(struct core_space *space, struct core_txn *txn);
/* Fails if the snapshot is closed. */
int core_snapshot_check(const struct core_snapshot *snapshot);
/* Locks a snapshot, and fails if it is closed. A snapshot of a transaction uses the transaction's
 * lock. */
int core_snapshot_lock(struct core_snapshot *snapshot);
void core_snapshot_unlock(struct core_snapshot *snapshot);
/* Resumes a locked snapshot if it has expired, and prevents it from expiring until it is unlocked.
 * Does nothing for the snapshot of a transaction. Sets no exception. */
meshsync_status core_snapshot_keep(struct core_snapshot *snapshot, meshsync_error *error);
/* Locks and keeps a snapshot, for a call that may take long. */
int core_snapshot_lock_long(struct core_snapshot *snapshot);
/* Makes a locked snapshot, whose scans are closed, show the latest state. */
int core_snapshot_replace(struct core_snapshot *snapshot);
/* Returns a snapshot of the latest state, which must be locked at once and used for one lookup.
 * Lookups share one snapshot per space, because renewing it is much faster than opening one. The
 * reference in *owner keeps it alive. */
struct core_snapshot *core_snapshot_latest(struct core_space *space, struct core_snapshot **owner);
/* Releases the pages of that snapshot until the next lookup. */
void core_snapshot_release_latest(struct core_space *space);
/* Closes a snapshot whose close was deferred, if no zero-copy view still uses it. */
void core_snapshot_close_deferred(struct core_snapshot *snapshot);

/* ---- table_handle.c ---- */

/* Opens the handle. `options` is (columns, key, by_column, create, widen), as in _core.pyi. */
int core_table_init(struct core_table *table, PyObject *options);
void core_table_fini(struct core_table *table);
/* Returns a handle that the caller may use, also without the GIL, until core_table_return(). If the
 * table's own handle is in use, opens another. */
meshsync_table *core_table_borrow(struct core_table *table);
void core_table_return(struct core_table *table, meshsync_table *handle);
/* Fails if the table belongs to a snapshot. */
int core_table_writable(const struct core_table *table);
/* Updates the table's columns and key from a locked snapshot. Returns 1 if they changed. */
int core_table_refresh(struct core_table *table, struct core_snapshot *snapshot);
/* Does the same with the table's own snapshot or the latest state. */
int core_table_refresh_now(struct core_table *table);
/* Returns the result of _inspect(). The snapshot is locked, and the handle is borrowed. */
PyObject *core_table_inspect(const struct core_table *table, meshsync_table *handle,
                             const struct core_snapshot *snapshot);

/* ---- table_key.c: without a typed key, these functions return keys unchanged ---- */

/* Encodes a key as bytes. If `whole` is false, the key may lack columns at its end. */
PyObject *core_key_pack(struct core_table *table, PyObject *key, bool whole);
/* Encodes a key or a (key, column) pair, for core_path_from(). */
PyObject *core_path_pack(struct core_table *table, PyObject *key);
/* Decodes a key of `count` columns. Returns false unless those cells encode to the same key. */
bool core_key_read(meshsync_table *handle, meshsync_bytes key, size_t count, meshsync_cell *cells);
/* `handle` is borrowed from the table. It may be NULL if the table has no typed key. */
PyObject *core_key_unpack(struct core_table *table, meshsync_table *handle, meshsync_bytes key);
PyObject *core_path_unpack(struct core_table *table, const meshsync_path *path);

/* ---- table_row.c ---- */

/* Sets the cells of a write, whose mode is set, from a dict or tuple. `key` is for messages. The
 * result of a merge function may have other columns, as its siblings may. */
int core_row_from(struct core_table *table, PyObject *key, PyObject *object, bool is_merged,
                  struct core_cells *arena, meshsync_table_write *write);
/* Returns a dict, or the plain value if `row` is not a row. */
PyObject *core_row_to(struct core_table *table, meshsync_table *handle,
                      const meshsync_table_row *row);
PyObject *core_row_cell(struct core_table *table, meshsync_table *handle,
                        const meshsync_table_row *row, size_t index);
/* Returns whether the row has the same columns as the last one that core_row_to() converted. */
bool core_row_is_familiar(const struct core_table *table, const meshsync_table *handle,
                          const meshsync_table_row *row);

/* ---- read.c: a snapshot argument must be locked ---- */

/* Returns a new reference to the snapshot that a read should use. In order of preference, this is
 * the table's own snapshot, the current transaction's snapshot, or a snapshot of the latest state.
 * With `brief`, the last is that of core_snapshot_latest(). */
struct core_snapshot *core_table_source(struct core_table *self, bool brief);
/* Looks up a key. Returns its value if `value_wanted` is true, and Python's True otherwise. Returns
 * NULL without an exception if the key is absent. */
PyObject *core_table_find(struct core_table *table, struct core_snapshot *snapshot, PyObject *key,
                          bool value_wanted);
/* Converts a value that was stored at a path. In a table with columns, that is a row or a cell. */
PyObject *core_decode(struct core_table *table, struct core_snapshot *snapshot,
                      const meshsync_path *path, const meshsync_sibling *sibling);
/* Returns a list of the siblings of the entry read last: values, or (value, device, hlc). */
PyObject *core_siblings(struct core_table *table, struct core_snapshot *snapshot,
                        const meshsync_path *path, uint32_t count, bool with_authors);
/* Returns whether a Python merge function applies to a key with this many siblings. */
bool core_table_merges(const struct core_table *table, uint32_t siblings_count);
/* Returns true if Python merges siblings into one value, which merge="all" does not. */
bool core_table_has_function(const struct core_table *table);
/* Looks up a key, and returns the result of the merge function. */
PyObject *core_table_merged(struct core_table *table, struct core_snapshot *snapshot,
                            meshsync_bytes key);
/* Implements a meshsync_row_fn with the merge function. `arena` is reset, and owns the cells. */
meshsync_status core_row_merge(struct core_table *table, struct core_snapshot *snapshot,
                               struct core_cells *arena, meshsync_table_row *row);
/* Returns (key, value) for an event, an op or a difference in a _core.Table. */
PyObject *core_change(PyObject *table, meshsync_bytes encoded, const meshsync_sibling *written,
                      bool is_put);

/* ---- scan.c ---- */

struct core_range {
    meshsync_scan_options options;
    struct core_path below;
    PyObject *kept;
};
/* `range` is (below, prefix, start, stop, reverse, limit) with stored keys, or NULL for all. */
int core_range_from(PyObject *range, struct core_range *out);
void core_range_release(struct core_range *range);
enum core_what { CORE_KEYS, CORE_VALUES, CORE_ITEMS };
PyObject *core_scan_new(struct core_table *table, PyObject *range, int what);
Py_ssize_t core_scan_count(struct core_table *table, PyObject *range);

/* ---- table_write.c: methods of _core.Table ---- */

/* _put(key, value, condition, context, mode): returns the version, or None in a transaction. */
PyObject *core_table_put(PyObject *self, PyObject *args);
/* _fill(txn, pairs, pair): writes `pair` unless it is None, then the items of the iterator `pairs`.
 * Returns the first pair that did not fit in the transaction, or None when done. */
PyObject *core_table_fill(PyObject *self, PyObject *args);
/* _write(kind, key, element or number): performs any write other than a put. */
PyObject *core_table_write(PyObject *self, PyObject *args);
/* _drop(why, mass): drops the table, and returns the version. */
PyObject *core_table_drop(PyObject *self, PyObject *args);
/* table_alter.c */
PyObject *core_table_alter(PyObject *object, PyObject *args);
PyObject *core_table_redeclare(PyObject *object, PyObject *given);

/* ---- arrow.c ---- */

/* The result of meshsync_table_to_arrow(), shared by Python objects and Arrow consumers. */
struct core_batch {
    int refs; /* Updated atomically. */
    struct ArrowSchema schema;
    struct ArrowArray array;
};
void core_batch_release(struct core_batch *batch);
/* Moves a stream into a capsule, or releases it on failure. */
PyObject *core_stream_capsule(struct ArrowArrayStream stream);
/* Returns an "arrow_array_stream" capsule that yields the batch. Each call shares its buffers. */
PyObject *core_batch_stream(struct core_batch *batch);

/* ---- node.c ---- */

/* Initializes the options with which the package opens every node. See core_secret_attach(). */
void core_node_defaults(meshsync_options *options, PyObject *supplier);

/* ---- Registration: module.c calls these to add each file's types and functions ---- */

int core_add_node(PyObject *module);
int core_add_space(PyObject *module);
int core_add_txn(PyObject *module);
int core_add_snapshot(PyObject *module);
int core_add_scan(PyObject *module);
int core_add_table(PyObject *module);
int core_add_queue(PyObject *module);
int core_add_columns(PyObject *module);
int core_add_view(PyObject *module);
int core_add_history(PyObject *module);
int core_add_access(PyObject *module);
int core_add_rollout(PyObject *module);
int core_add_federated(PyObject *module);
int core_add_branch(PyObject *module);
int core_add_tags(PyObject *module);
int core_add_diff(PyObject *module);
int core_add_undo(PyObject *module);
int core_add_load(PyObject *module);
int core_add_compact(PyObject *module);
int core_add_rules(PyObject *module);
int core_add_erase(PyObject *module);
int core_add_text(PyObject *module);
int core_add_catch_up(PyObject *module);
int core_add_space_relay(PyObject *module);
int core_add_space_storage(PyObject *module);
int core_add_content(PyObject *module);
int core_add_local_files(PyObject *module);
int core_add_folder(PyObject *module);
int core_add_mailbox(PyObject *module);
int core_add_workcopy(PyObject *module);

#endif
