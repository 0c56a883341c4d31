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
 * A packed row is a msgpack array with one element per column. A by-column table instead stores
 * each row as a map with one field per column. Siblings are the concurrent values of a key.
 */
#ifndef CORE_H
#define CORE_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/meshsync.h>

/* CORE_SLICE_MS limits a single wait without the GIL, so that Ctrl-C is handled promptly. */
enum { CORE_SLICE_MS = 100, CORE_DEPTH_MAX = 31, CORE_COLUMNS_MAX = 4096 };
/* Maximum number of entries that a scan reads ahead and converts to Python objects. */
enum { CORE_READY_MAX = 16 };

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
};

struct core_space {
    PyObject_HEAD struct core_node *node;
    meshsync_space *handle;
    PyObject *get_txn; /* The get() method of the ContextVar that holds the current transaction. */
    int txns;          /* Number of open transactions. If 0, the ContextVar is not consulted. */
    int autocommits;   /* Number of recent writes outside a transaction. Too many cause a
                          warning. */
    int64_t autocommits_since_s;
};

struct core_txn {
    PyObject_HEAD struct core_space *space;
    meshsync_txn *handle;
    struct core_lock lock;
    uint64_t writes;
    uint64_t ttl_ms;     /* The last value passed to meshsync_txn_set_ttl(). */
    uint64_t pairs;      /* Number of key-value pairs written by table._fill(). */
    size_t fields_bytes; /* Upper bound on the bytes written in this transaction to tables that
                            store each column as a map field. */
    bool has_read;       /* True if the transaction has read data. It cannot see tables created
                            after its first read. */
};

struct core_snapshot {
    PyObject_HEAD struct core_space *space;
    meshsync_snapshot *handle;
    meshsync_snapshot *deferred; /* Handle to close once the last view is released, or NULL. */
    int views;                   /* Number of zero-copy views in use. */
    struct core_txn *txn;        /* The transaction that owns and closes the handle, or NULL. */
    struct core_lock lock;
};

struct core_scan {
    PyObject_HEAD struct core_snapshot *snapshot;
    struct core_table *table;
    meshsync_scan *handle;
    uint32_t below; /* Number of leading path parts that all entries share. */
    int what;       /* enum core_what. */
    /* Entries read ahead for next(). They are converted to Python objects immediately, because
     * their memory becomes invalid when the snapshot expires. */
    PyObject *ready[CORE_READY_MAX];
    uint32_t ready_at, ready_count;
    uint32_t failed; /* Bit i is set if ready[i] is an exception to raise. */
    uint32_t wanted; /* Size of the next batch. 0 disables reading ahead. */
    bool deep;       /* True if the scan returns each map field separately, with the path (row key,
                        column name). */
};

/* Column types of a table with a schema. */
enum core_kind {
    CORE_F4,
    CORE_F8,
    CORE_I1,
    CORE_I2,
    CORE_I4,
    CORE_I8,
    CORE_U1,
    CORE_U2,
    CORE_U4,
    CORE_BOOL,
    CORE_TIME, /* Microseconds since 1970, UTC. */
    CORE_STR,
    CORE_BYTES,
    CORE_KINDS
};

struct core_table {
    PyObject_HEAD struct core_space *space;
    struct core_snapshot *snapshot; /* The snapshot to read, or NULL for the latest state. */
    PyObject *merge;                /* Python merge function, or NULL if the library merges. */
    PyObject *columns;              /* Tuple of column names, or NULL without a schema. */
    uint8_t *kinds;                 /* enum core_kind of each column. */
    struct core_field *fields;      /* Columns sorted by name, or NULL if the table does not store
                                       each column as a map field. */
    Py_ssize_t columns_count;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* Global state of the module: the fork count, the hooks passed to setup(), and the types. */
struct core_module {
    uint64_t forks;
    PyObject *raise;   /* (status, name, errno, message) -> exception */
    PyObject *encode;  /* object -> (ext type, bytes) or (None, simpler object) */
    PyObject *decode;  /* (ext type, "json", "row" or "opaque"; bytes) -> object */
    PyObject *to_us;   /* time -> microseconds since 1970, UTC */
    PyObject *from_us; /* microseconds since 1970, UTC -> datetime */
    PyTypeObject *node, *space, *txn, *snapshot, *table, *scan, *queue, *columns, *memory, *view;
};
extern struct core_module core;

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
enum { CORE_EXT_ARRAY = 5 };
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
/* Node._log(wait_ms): returns the next (level, component, message), or None on timeout. */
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
int core_pack(struct core_buf *out, PyObject *object, int depth);
PyObject *core_unpack(meshsync_bytes bytes);

/* ---- row.c ---- */

int core_row_from(const struct core_table *table, PyObject *row, struct core_value *out);
PyObject *core_row_to(const struct core_table *table, const meshsync_value *value);
int core_row_kinds(struct core_table *table, PyObject *columns);

const char *core_kind_name(int kind);
bool core_kind_fits(int kind, int64_t number);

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
/* Returns the siblings of the entry read last, as a list of (value, device, hlc). */
PyObject *core_siblings(struct core_snapshot *snapshot, uint32_t count);
/* Closes a snapshot whose close was deferred, if no zero-copy view still uses it. */
void core_snapshot_close_deferred(struct core_snapshot *snapshot);

/* ---- by_column.c ---- */

int core_fields_make(struct core_table *table);
/* Appends a row to `out` in packed form, or returns MESHSYNC_E_NOT_FOUND. Needs no GIL. */
meshsync_status core_fields_read(const struct core_table *table, meshsync_snapshot *snapshot,
                                 meshsync_bytes key, struct core_buf *out, meshsync_error *error);
/* Callback for core_fields_each(), which assembles rows from a scan of map fields. The callback
 * receives the key and the msgpack encoding of each row. core_fields_each() needs no GIL. */
typedef meshsync_status (*core_fields_fn)(void *user, meshsync_bytes key, meshsync_bytes row,
                                          meshsync_error *error);
meshsync_status core_fields_each(const struct core_table *table, meshsync_scan *scan,
                                 core_fields_fn put, void *user, meshsync_error *error);
/* Returns a row as a dict, or NULL without an exception if the row does not exist. */
PyObject *core_fields_get(struct core_table *table, struct core_snapshot *snapshot,
                          meshsync_bytes key);
/* Writes the columns of a packed row that differ from the stored row. Has the same return values as
 * core_write_in_txn(). */
int core_fields_put(const struct core_table *table, struct core_txn *txn, const meshsync_path *path,
                    const struct core_value *row);

/* ---- read.c ---- */

/* Returns a new reference to the snapshot that a read should use. In order of preference, this is
 * the table's own snapshot, the current transaction's snapshot, or a snapshot of the latest
 * state. */
struct core_snapshot *core_table_source(struct core_table *self);
/* Returns the Python value of the entry that was just read from the snapshot, after applying the
 * table's schema and merge function. `key` is the decoded key, not an encoded path. */
PyObject *core_table_value(struct core_table *table, struct core_snapshot *snapshot,
                           meshsync_bytes key, const meshsync_entry *entry);

/* ---- scan.c ---- */

enum core_what { CORE_KEYS, CORE_VALUES, CORE_ITEMS, CORE_CONFLICTS, CORE_FIELDS };
/* Opens a scan. `range` is (below, prefix, start, stop, reverse, limit), or NULL for all keys. */
PyObject *core_scan_new(struct core_table *table, struct core_snapshot *snapshot, PyObject *range,
                        int what);

/* ---- frame.c ---- */

struct core_column {
    uint8_t kind;            /* enum core_kind. */
    uint64_t missing;        /* Number of missing cells. A missing cell is stored as 0, NaN or
                                "". */
    struct core_buf data;    /* Numbers, one byte per BOOL, or concatenated strings. */
    struct core_buf offsets; /* int64_t start offset of each string, then the end offset. */
    struct core_buf present; /* Validity bitmap, least significant bit first. */
    char *name;
};
struct core_frame {
    int refs; /* Reference count, updated atomically. */
    size_t columns_count;
    int64_t rows;
    struct core_column columns[]; /* Column 0 holds the keys. */
};
/* Creates an empty frame with the table's columns, or returns NULL on failure. Needs the GIL. */
struct core_frame *core_frame_new(const struct core_table *table);
/* Appends a msgpack-encoded row to the frame. A value that is not a msgpack array was written
 * without the schema; its cells are all marked as missing. */
meshsync_status core_frame_put(struct core_frame *frame, meshsync_bytes key,
                               const meshsync_value *value, meshsync_error *error);
void core_frame_retain(struct core_frame *frame);
void core_frame_release(struct core_frame *frame);

/* ---- arrow.c ---- */

/* Returns an "arrow_array_stream" capsule that yields the frame as a single batch. */
PyObject *core_arrow_stream(struct core_frame *frame);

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
int core_add_tags(PyObject *module);
int core_add_diff(PyObject *module);
int core_add_undo(PyObject *module);
int core_add_compact(PyObject *module);
int core_add_erase(PyObject *module);

#endif
