/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of the extension share: its objects, and how calls are guarded.
 *
 * The GIL guards all members. A call that works without the GIL, or that converts what the library
 * lends, takes the object's turn: other threads wait for it, and the same thread is refused. It can
 * come back while it converts, because the garbage collector may run a finaliser there.
 */
#ifndef CORE_H
#define CORE_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/meshsync.h>

/* One wait without the GIL takes so long, so that Ctrl-C is answered. */
enum { CORE_SLICE_MS = 100, CORE_DEPTH_MAX = 31, CORE_COLUMNS_MAX = 4096 };
/* Entries that a scan takes from the store at once, and makes objects of. */
enum { CORE_READY_MAX = 16 };

struct core_turn {
    unsigned long owner; /* The thread whose turn it is, or 0. */
};

struct core_node {
    PyObject_HEAD meshsync_node *handle;
    uint64_t forks; /* core.forks when the node was opened: it differs in a child. */
    int active;     /* Calls under way; closing waits for them. */
    int lent;       /* Views of values in use. */
    bool closed;
};

struct core_space {
    PyObject_HEAD struct core_node *node;
    meshsync_space *handle;
    PyObject *joined; /* get() of the ContextVar with the transaction that writes join. */
    int txns;         /* Transactions that are open: without one nobody looks at `joined`. */
    int alone;        /* Writes in transactions of their own, to warn of many. */
    int64_t alone_since_s;
};

struct core_txn {
    PyObject_HEAD struct core_space *space;
    meshsync_txn *handle;
    struct core_turn turn;
    uint64_t writes;
    uint64_t ttl_ms;     /* As meshsync_txn_set_ttl() was told. */
    uint64_t pairs;      /* Keys with values that came by table._fill(). */
    size_t fields_bytes; /* Room that rows by column may have taken. */
    bool has_read;       /* Its state is pinned: it sees no table that is made later. */
};

struct core_snapshot {
    PyObject_HEAD struct core_space *space;
    meshsync_snapshot *handle;
    meshsync_snapshot *late; /* Closed, but views of its values are in use. */
    int lent;
    struct core_txn *txn; /* The snapshot is this transaction's, which closes it; or NULL. */
    struct core_turn turn;
};

struct core_scan {
    PyObject_HEAD struct core_snapshot *snapshot;
    struct core_table *table;
    meshsync_scan *handle;
    uint32_t below; /* Parts of the path above what is walked. */
    int what;
    /* What next() gives from here on: values that are lent would not outlive the snapshot's age. */
    PyObject *ready[CORE_READY_MAX];
    uint32_t ready_at, ready_count;
    uint32_t failed; /* A bit for each of them that is an exception to raise. */
    uint32_t wanted; /* How many to take next; 0: one by one, as they are then. */
    bool deep;       /* Shows the fields of all rows, with (row, column) as path. */
};

/* Kind of a column of a table with a schema. */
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
    struct core_snapshot *snapshot; /* The state that is read; NULL: the newest. */
    PyObject *merge;                /* Chooses among concurrent values; NULL: the library does. */
    PyObject *columns;              /* Tuple of names when the table has rows; or NULL. */
    uint8_t *kinds;                 /* enum core_kind of each column. */
    struct core_field *fields;      /* When rows are stored by column: the columns by name. */
    Py_ssize_t columns_count;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* State of the module. */
struct core_module {
    uint64_t forks;
    PyObject *raise;  /* (status, name, errno, message) -> exception. */
    PyObject *encode; /* object -> (ext type, bytes), or (None, plainer object). */
    PyObject *decode; /* (ext type, "json" or "opaque", bytes) -> object. */
    PyObject *to_us;  /* A time -> microseconds since 1970, UTC. */
    PyObject *from_us;
    PyTypeObject *node, *space, *txn, *snapshot, *table, *scan, *queue, *columns, *memory, *lent;
};
extern struct core_module core;

/* module.c: errors and turns. All return -1 or NULL with an exception set. */
PyObject *core_raise(meshsync_status status, const meshsync_error *error);
PyObject *core_raise_words(meshsync_status status, const char *words);
/* Refuses nodes that are closed, or a parent's. */
int core_check(const struct core_node *node);
int core_turn_take(struct core_node *node, struct core_turn *turn);
void core_turn_end(struct core_node *node, struct core_turn *turn);
/* For calls that work without the GIL; closing the node waits for them. */
PyThreadState *core_release(struct core_node *node);
void core_regain(struct core_node *node, PyThreadState *state);
bool core_in_call(void);
/* Frees an object whose members were released. */
void core_free(PyObject *self);
PyObject *core_hex(const uint8_t *bytes, size_t len);
/* A dict of space, direction, reason and message. */
PyObject *core_refusal(const meshsync_refusal *refusal);

/* value.c */
struct core_buf {
    uint8_t *data;
    size_t len;
    size_t room;
};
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
/* The borrowed bytes of a str, bytes, or tuple of both. */
int core_path_from(PyObject *key, struct core_path *path);
void core_path_end(struct core_path *path);
int core_bytes_from(PyObject *object, meshsync_bytes *out, PyObject **kept);
PyObject *core_text(meshsync_bytes bytes);
/* The first part from `index` on of an encoded path: a str, or a tuple when there are more. */
PyObject *core_key(meshsync_bytes encoded, uint32_t index);
int core_value_from(PyObject *object, struct core_value *out);
void core_value_end(struct core_value *value);
PyObject *core_value_to(const meshsync_value *value);
int core_pack(struct core_buf *out, PyObject *object, int depth);
PyObject *core_unpack(meshsync_bytes bytes);
void core_buf_end(struct core_buf *buf);

/* msgpack.c */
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
/* Extension types that have a type of their own in the library (docs/internals/format.md, section
 * 6). */
enum { CORE_EXT_ARRAY = 5 };
struct core_head {
    enum core_mp type;
    int64_t number; /* INT, BOOL; count of ARRAY and MAP. */
    double real;
    meshsync_bytes data;
    int ext;
};
/* Reads one head and what stands in it; false at bytes that are no canonical msgpack. */
bool core_mp_read(meshsync_bytes *left, struct core_head *head);
/* Appends; false without memory. */
bool core_mp_put(struct core_buf *out, const void *data, size_t len);
bool core_mp_put_int(struct core_buf *out, int64_t number);
bool core_mp_put_float(struct core_buf *out, double real);
bool core_mp_put_head(struct core_buf *out, enum core_mp type, size_t len, int ext);

/* read.c */
/* A snapshot of the newest state, or of what a transaction sees. */
struct core_snapshot *core_snapshot_new(struct core_space *space, struct core_txn *txn);
/* Takes the turn of a snapshot that is open; a transaction and its snapshot have one together. */
int core_snapshot_take(struct core_snapshot *snapshot);
void core_snapshot_end(struct core_snapshot *snapshot);
/* The values that were written at the same time, as a list. */
PyObject *core_siblings(struct core_snapshot *snapshot, uint32_t count);
enum core_what { CORE_KEYS, CORE_VALUES, CORE_ITEMS, CORE_CONFLICTS, CORE_FIELDS };
/* range: (below, prefix, start, stop, reverse, limit). */
PyObject *core_scan_new(struct core_table *table, struct core_snapshot *snapshot, PyObject *range,
                        int what);

/* lent.c: closes a snapshot that was closed while values were lent, after the last of them. */
void core_snapshot_close_late(struct core_snapshot *snapshot);

/* txn.c */
enum core_write_kind { CORE_PUT, CORE_DELETE, CORE_ADD, CORE_SET_ADD, CORE_SET_REMOVE, CORE_TOUCH };
struct core_write {
    enum core_write_kind kind;
    const char *collection;
    const meshsync_path *path;
    const meshsync_value *value;  /* PUT */
    meshsync_condition condition; /* PUT, DELETE */
    int64_t delta;                /* ADD */
    meshsync_bytes element;       /* SET_ADD, SET_REMOVE */
};
/* Writes in the transaction that this task has open, or durably in one of its own. Returns the
 * version as text, or None within a transaction. */
PyObject *core_write(struct core_space *space, const struct core_write *write);
/* Writes in this transaction: 0, or -1 with an exception. 1 when it is full, but not empty. */
int core_write_within(struct core_txn *txn, const struct core_write *write);
/* A new reference to the transaction that writes of this task join, or NULL, also with an
 * exception. */
struct core_txn *core_space_txn(struct core_space *space);

/* row.c: rows are msgpack arrays in the order of the schema's columns. */
int core_row_from(const struct core_table *table, PyObject *row, struct core_value *out);
PyObject *core_row_to(const struct core_table *table, const meshsync_value *value);
int core_row_kinds(struct core_table *table, PyObject *columns);

const char *core_kind_name(int kind);
bool core_kind_fits(int kind, int64_t number);

/* fields.c: rows that are maps, with a field for each column. */
int core_fields_make(struct core_table *table);
/* Appends the row as a packed one. E_NOT_FOUND. Needs no GIL. */
meshsync_status core_fields_read(const struct core_table *table, meshsync_snapshot *snapshot,
                                 meshsync_bytes key, struct core_buf *out, meshsync_error *error);
/* Calls put for each row of a deep scan with its key and the packed row. Needs no GIL. */
typedef meshsync_status (*core_fields_fn)(void *user, meshsync_bytes key, meshsync_bytes row,
                                          meshsync_error *error);
meshsync_status core_fields_each(const struct core_table *table, meshsync_scan *scan,
                                 core_fields_fn put, void *user, meshsync_error *error);
/* The row as a dict; NULL without an exception when it is absent. */
PyObject *core_fields_get(struct core_table *table, struct core_snapshot *snapshot,
                          meshsync_bytes key);
/* Writes what differs of a packed row; like core_write_within(). */
int core_fields_put(const struct core_table *table, struct core_txn *txn, const meshsync_path *path,
                    const struct core_value *row);

/* table.c */
struct core_snapshot *core_table_source(struct core_table *self);
/* What a read of the table shows of an entry that the snapshot has just found. `key` is plain. */
PyObject *core_table_value(struct core_table *table, struct core_snapshot *snapshot,
                           meshsync_bytes key, const meshsync_entry *entry);

/* columns.c: a table as columns, in memory that needs no GIL, so that Arrow can share it. */
struct core_column {
    uint8_t kind;            /* enum core_kind. */
    uint64_t missing;        /* How many rows have nothing here: 0, or "", stands there. */
    struct core_buf data;    /* Numbers; BOOL as bytes; text of all rows. */
    struct core_buf offsets; /* int64_t where the text of each row begins, and the end. */
    struct core_buf present; /* A bit a row, lowest first. */
    char *name;
};
struct core_frame {
    int refs; /* Atomic. */
    size_t columns_count;
    int64_t rows;
    struct core_column columns[]; /* The first has the keys. */
};
void core_frame_keep(struct core_frame *frame);
void core_frame_drop(struct core_frame *frame);
/* arrow.c: a capsule "arrow_array_stream" of one batch. */
PyObject *core_arrow_stream(struct core_frame *frame);

/* Makes the types and adds them to the module. */
int core_add_node(PyObject *module);
int core_add_space(PyObject *module);
int core_add_txn(PyObject *module);
int core_add_read(PyObject *module);
int core_add_table(PyObject *module);
int core_add_queue(PyObject *module);
int core_add_columns(PyObject *module);
int core_add_lent(PyObject *module);
int core_add_history(PyObject *module);
int core_add_access(PyObject *module);
int core_add_versions(PyObject *module);
/* A name that another part gave the module is an error: the later one would stand for both. */
int core_add_functions(PyObject *module, PyMethodDef *functions);
int core_add_type(PyObject *module, PyType_Spec *spec, PyTypeObject **type);

#endif
