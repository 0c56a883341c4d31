/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes by-column tables, in which each row is a map with one field per non-null column.
 *
 * Reads assemble the fields into a packed row, so the other files handle only one row format.
 * Writes skip unchanged columns, because another node may be changing them concurrently.
 */
#include "core.h"

#include <stdlib.h>
#include <string.h>

enum {
    FIELDS_BATCH = 32,
    FIELDS_WRITE_BYTES = 96 /* Upper bound on a write's overhead beyond key and value. */
};

struct core_field {
    meshsync_bytes name; /* Borrowed from the str in table->columns. */
    uint32_t column;
};

static int field_compare(const void *a, const void *b)
{
    const meshsync_bytes *one = &((const struct core_field *)a)->name;
    const meshsync_bytes *other = &((const struct core_field *)b)->name;
    const size_t both = one->len < other->len ? one->len : other->len;
    const int order = both == 0 ? 0 : memcmp(one->data, other->data, both);
    return order != 0 ? order : (one->len > other->len) - (one->len < other->len);
}

int core_fields_make(struct core_table *table)
{
    const size_t count = table->columns == NULL ? 0 : (size_t)PyTuple_Size(table->columns);
    PyObject *kept = NULL;
    table->fields = PyMem_Malloc((count + 1) * sizeof *table->fields);
    if (table->fields == NULL) {
        (void)PyErr_NoMemory();
        return -1;
    }
    for (size_t i = 0; i < count; i++) {
        PyObject *name = PyTuple_GetItem(table->columns, (Py_ssize_t)i);
        table->fields[i].column = (uint32_t)i;
        if (core_bytes_from(name, &table->fields[i].name, &kept) != 0 || kept != NULL) {
            Py_XDECREF(kept);
            PyErr_Format(PyExc_ValueError, "column name is not valid UTF-8 text: %R", name);
            return -1;
        }
    }
    qsort(table->fields, count, sizeof *table->fields, field_compare);
    return 0;
}

/* A row being assembled from map fields. It holds the msgpack-encoded cells and the position of
 * each column's cell. */
struct fields_row {
    struct core_buf cells;
    struct fields_cell {
        size_t at, len;
    } * at;
};

static bool cell_pack(struct core_buf *out, const meshsync_value *value)
{
    const meshsync_bytes bytes = value->bytes;
    struct core_head head;
    meshsync_bytes left = bytes;
    switch (value->type) {
    case MESHSYNC_VALUE_NIL: return core_mp_put_head(out, CORE_MP_NIL, 0, 0);
    case MESHSYNC_VALUE_BOOL:
        return core_mp_put_head(out, CORE_MP_BOOL, value->integer != 0 ? 1 : 0, 0);
    case MESHSYNC_VALUE_INT: return core_mp_put_int(out, value->integer);
    case MESHSYNC_VALUE_FLOAT: return core_mp_put_float(out, value->real);
    case MESHSYNC_VALUE_STRING:
        return core_mp_put_head(out, CORE_MP_STR, bytes.len, 0) &&
               core_mp_put(out, bytes.data, bytes.len);
    case MESHSYNC_VALUE_MSGPACK:
        if (core_mp_read(&left, &head) && left.len == 0) {
            return core_mp_put(out, bytes.data, bytes.len);
        }
        break; /* No column type holds a msgpack array or map, so return it as bytes. */
    default: break;
    }
    return core_mp_put_head(out, CORE_MP_BIN, bytes.len, 0) &&
           core_mp_put(out, bytes.data, bytes.len);
}

static bool row_add(const struct core_table *table, struct fields_row *row, meshsync_bytes name,
                    const meshsync_value *value)
{
    const struct core_field wanted = {.name = name};
    const struct core_field *field =
        bsearch(&wanted, table->fields, (size_t)table->columns_count, sizeof wanted, field_compare);
    if (field == NULL) {
        return true; /* The column belongs to a newer schema. */
    }
    struct fields_cell *cell = &row->at[field->column];
    cell->at = row->cells.len;
    const bool fits = cell_pack(&row->cells, value);
    cell->len = row->cells.len - cell->at;
    return fits;
}

/* Appends the assembled row to `out` in packed form. */
static bool row_pack(const struct core_table *table, const struct fields_row *row,
                     struct core_buf *out)
{
    const size_t count = (size_t)table->columns_count;
    bool fits = core_mp_put_head(out, CORE_MP_ARRAY, count, 0);
    for (size_t i = 0; fits && i < count; i++) {
        fits = row->at[i].len == 0
                   ? core_mp_put_head(out, CORE_MP_NIL, 0, 0)
                   : core_mp_put(out, row->cells.data + row->at[i].at, row->at[i].len);
    }
    return fits;
}

static meshsync_status fields_scan(const struct core_table *table, meshsync_scan *scan,
                                   struct fields_row *row, bool *some, meshsync_error *error)
{
    meshsync_entry entries[FIELDS_BATCH];
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        size_t taken = 0;
        status = meshsync_scan_take(scan, entries, FIELDS_BATCH, &taken, error);
        for (size_t i = 0; i < taken; i++) {
            *some = true;
            if (!row_add(table, row, entries[i].key, &entries[i].value)) {
                return MESHSYNC_E_NO_MEMORY;
            }
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status core_fields_read(const struct core_table *table, meshsync_snapshot *snapshot,
                                 meshsync_bytes key, struct core_buf *out, meshsync_error *error)
{
    const size_t count = (size_t)table->columns_count;
    const meshsync_path path = {&key, 1};
    meshsync_scan_options options = {.size = sizeof options, .below = path};
    meshsync_scan *scan = NULL;
    struct fields_row row = {.at = calloc(count, sizeof *row.at)};
    bool some = false;
    meshsync_status status = row.at == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, table->name, &options, &scan, error);
    }
    if (status == MESHSYNC_OK) {
        status = fields_scan(table, scan, &row, &some, error);
        meshsync_scan_close(scan);
    }
    if (status == MESHSYNC_OK && !some) { /* The row has no fields or does not exist. */
        meshsync_entry entry;
        status = meshsync_get(snapshot, table->name, &path, &entry, error);
    }
    if (status == MESHSYNC_OK && !row_pack(table, &row, out)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    core_buf_free(&row.cells);
    free(row.at);
    return status;
}

/* Passes the assembled row to the `put` callback, then resets `row` for the next key. */
static meshsync_status each_put(const struct core_table *table, struct fields_row *row,
                                struct core_buf *packed, const struct core_buf *key,
                                core_fields_fn put, void *user, meshsync_error *error)
{
    packed->len = 0;
    if (!row_pack(table, row, packed)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(row->at, 0, (size_t)table->columns_count * sizeof *row->at);
    row->cells.len = 0;
    return put(user, (meshsync_bytes){key->data, key->len},
               (meshsync_bytes){packed->data, packed->len}, error);
}

meshsync_status core_fields_each(const struct core_table *table, meshsync_scan *scan,
                                 core_fields_fn put, void *user, meshsync_error *error)
{
    struct fields_row row = {.at = calloc((size_t)table->columns_count, sizeof *row.at)};
    struct core_buf key = {NULL, 0, 0}, packed = {NULL, 0, 0};
    bool some = false;
    meshsync_status status = row.at == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        uint8_t part[MESHSYNC_PATH_BYTES_MAX], name[MESHSYNC_PATH_BYTES_MAX];
        size_t part_len = 0;
        meshsync_bytes column = {name, 0};
        meshsync_entry entry;
        status = meshsync_scan_next(scan, &entry, error);
        if (status != MESHSYNC_OK ||
            (status = meshsync_entry_part(entry.key, 0, part, &part_len)) != MESHSYNC_OK) {
            break;
        }
        if (some && (part_len != key.len || memcmp(part, key.data, part_len) != 0)) {
            status = each_put(table, &row, &packed, &key, put, user, error);
        }
        some = true;
        key.len = 0;
        /* An entry without a second path part only records that the row exists. */
        const bool field = meshsync_entry_part(entry.key, 1, name, &column.len) == MESHSYNC_OK;
        if (!core_mp_put(&key, part, part_len) ||
            (field && !row_add(table, &row, column, &entry.value))) {
            status = MESHSYNC_E_NO_MEMORY;
        }
    }
    if (status == MESHSYNC_E_END && some) {
        status = each_put(table, &row, &packed, &key, put, user, error);
    }
    core_buf_free(&row.cells);
    core_buf_free(&packed);
    core_buf_free(&key);
    free(row.at);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

PyObject *core_fields_get(struct core_table *table, struct core_snapshot *snapshot,
                          meshsync_bytes key)
{
    struct core_buf row = {NULL, 0, 0};
    meshsync_error error = {.status = 0};
    PyObject *found = NULL;
    const meshsync_status status = core_fields_read(table, snapshot->handle, key, &row, &error);
    if (status == MESHSYNC_OK) {
        found = core_row_to(
            table, &(meshsync_value){.type = MESHSYNC_VALUE_MSGPACK, .bytes = {row.data, row.len}});
    } else if (status != MESHSYNC_E_NOT_FOUND) {
        (void)core_raise(status, &error);
    }
    core_buf_free(&row);
    return found;
}

/* Returns the encoded bytes of the next cell of a msgpack-encoded row. Past the end of the row,
 * returns an empty slice and sets `head` to NIL. */
static meshsync_bytes cell_next(meshsync_bytes *left, struct core_head *head)
{
    const meshsync_bytes before = *left;
    if (!core_mp_read(left, head)) {
        *head = (struct core_head){.type = CORE_MP_NIL};
        return (meshsync_bytes){NULL, 0};
    }
    return (meshsync_bytes){before.data, before.len - left->len};
}

static meshsync_value cell_value(const struct core_head *head)
{
    switch (head->type) {
    case CORE_MP_BOOL:
        return (meshsync_value){.type = MESHSYNC_VALUE_BOOL, .integer = head->number};
    case CORE_MP_INT: return (meshsync_value){.type = MESHSYNC_VALUE_INT, .integer = head->number};
    case CORE_MP_FLOAT: return (meshsync_value){.type = MESHSYNC_VALUE_FLOAT, .real = head->real};
    case CORE_MP_STR: return (meshsync_value){.type = MESHSYNC_VALUE_STRING, .bytes = head->data};
    case CORE_MP_NIL:
    case CORE_MP_BIN:
    case CORE_MP_EXT:
    case CORE_MP_ARRAY:
    case CORE_MP_MAP: break;
    }
    return (meshsync_value){.type = MESHSYNC_VALUE_BYTES, .bytes = head->data};
}

/* Writes the columns in which the new row (`wanted`) differs from the old row (`stored`). If `all`
 * is true, also rewrites unchanged non-null columns. The old row is empty if it does not exist. */
static int fields_write_changed(const struct core_table *table, struct core_txn *txn,
                                meshsync_bytes key, meshsync_bytes stored, meshsync_bytes wanted,
                                bool all)
{
    struct core_head head, old;
    meshsync_bytes parts[2] = {key};
    const meshsync_path path = {parts, 2}, row = {parts, 1};
    bool empty = true, same = stored.len > 0;
    int failed = 0;
    (void)core_mp_read(&stored, &old);
    (void)core_mp_read(&wanted, &head);
    for (Py_ssize_t i = 0; failed == 0 && i < table->columns_count; i++) {
        PyObject *kept = NULL; /* Stays NULL, because core_fields_make() verified that the column
                                  names need no copying. */
        const meshsync_bytes before = cell_next(&stored, &old), now = cell_next(&wanted, &head);
        const bool none = head.type == CORE_MP_NIL;
        empty = empty && none;
        if ((none && old.type == CORE_MP_NIL) ||
            (!all && before.len == now.len && memcmp(before.data, now.data, now.len) == 0)) {
            continue;
        }
        same = false;
        const meshsync_value value = cell_value(&head);
        const struct core_write write = {.kind = none ? CORE_DELETE : CORE_PUT,
                                         .collection = table->name,
                                         .path = &path,
                                         .value = &value};
        failed = core_bytes_from(PyTuple_GetItem(table->columns, i), &parts[1], &kept);
        failed = failed != 0 ? failed : core_write_in_txn(txn, &write);
    }
    if (failed == 0 && empty && !same) { /* If all columns are null, create an empty map with
                                            CORE_TOUCH so that the row exists. */
        const struct core_write write = {
            .kind = CORE_TOUCH, .collection = table->name, .path = &row};
        failed = core_write_in_txn(txn, &write);
    }
    return failed == 0 ? 0 : -1; /* Never return 1, which asks the caller to retry in a new
                                    transaction, because the row may be partly written. */
}

/* Reserves capacity for all columns of a row, because a row must not be split across transactions.
 * Returns false if the transaction is too full. */
static bool fields_fit(const struct core_table *table, struct core_txn *txn, meshsync_bytes key,
                       meshsync_bytes row)
{
    const size_t count = (size_t)table->columns_count;
    size_t bytes = row.len + count * (key.len + FIELDS_WRITE_BYTES);
    for (size_t i = 0; i < count; i++) {
        bytes += table->fields[i].name.len;
    }
    if (txn->writes > 0 && (txn->writes + count + 1 > MESHSYNC_TXN_OPS_MAX ||
                            txn->fields_bytes + bytes > MESHSYNC_TXN_BYTES_MAX)) {
        return false;
    }
    txn->fields_bytes += bytes;
    return true;
}

/* Sets *timed to true if a stored column of the row has a TTL, or if new writes get a TTL. The
 * caller then writes all columns, so that the whole row expires at once. */
static meshsync_status fields_have_ttl(const struct core_table *table, const struct core_txn *txn,
                                       meshsync_snapshot *snapshot, const meshsync_path *row,
                                       bool *timed, meshsync_error *error)
{
    meshsync_policy policy = {.size = sizeof policy};
    const meshsync_scan_options options = {.size = sizeof options, .below = *row};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t due_ms = 0;
    meshsync_status status =
        meshsync_collection_get_policy(table->space->handle, table->name, &policy, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, table->name, &options, &scan, error);
    }
    while (status == MESHSYNC_OK && due_ms == 0) {
        status = meshsync_scan_next(scan, &entry, error);
        status = status == MESHSYNC_OK ? meshsync_entry_due(snapshot, &due_ms, error) : status;
    }
    meshsync_scan_close(scan);
    *timed = due_ms != 0 ||
             (txn->ttl_ms != MESHSYNC_TTL_NONE && (txn->ttl_ms != 0 || policy.ttl_ms != 0));
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

int core_fields_put(const struct core_table *table, struct core_txn *txn, const meshsync_path *path,
                    const struct core_value *row)
{
    const meshsync_bytes key = path->parts[0], wanted = row->value.bytes;
    struct core_buf stored = {NULL, 0, 0};
    meshsync_error error = {.status = 0};
    if (path->parts_count != 1) {
        PyErr_Format(PyExc_TypeError, "the key of a row must be one str, not a tuple of %zu items",
                     path->parts_count);
        return -1;
    }
    if (!fields_fit(table, txn, key, wanted)) {
        (void)core_raise_message(MESHSYNC_E_LIMIT,
                                 "the transaction is full: write fewer rows in it");
        return 1;
    }
    struct core_snapshot *snapshot = core_snapshot_new(table->space, txn);
    if (snapshot == NULL || core_snapshot_lock(snapshot) != 0) {
        Py_XDECREF((PyObject *)snapshot);
        return -1;
    }
    bool timed = false;
    meshsync_status status = core_fields_read(table, snapshot->handle, key, &stored, &error);
    if (status == MESHSYNC_OK) {
        status = fields_have_ttl(table, txn, snapshot->handle, path, &timed, &error);
    }
    core_snapshot_unlock(snapshot);
    Py_DECREF((PyObject *)snapshot);
    int failed = -1;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        (void)core_raise(status, &error);
    } else {
        const meshsync_bytes before = {stored.data, stored.len};
        failed = fields_write_changed(table, txn, key, before, wanted, timed);
    }
    core_buf_free(&stored);
    return failed;
}
