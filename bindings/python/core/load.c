/* SPDX-License-Identifier: Apache-2.0 */
/* Loads an Arrow stream or a file into a table, with meshsync_table_load(). */
#include "load_stream.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include <meshsync/folder.h>

#include "reader/file_load.h"
#include "reader/remedies.h"

enum { LOAD_TEXT_LISTS = 4 };         /* Key columns, inputs, notes and missing markers. */
enum { LOAD_CHECK_IF_LARGE = 2 };     /* See check_only in meshsync_load_options. */
enum { LOAD_WINDOW_BYTES = 1 << 20 }; /* Each read of a user's file opens it again. */

struct load_call {
    struct core_table *table;
    struct core_txn *txn;
    meshsync_table *handle;
    PyThreadState *state;
    PyObject *progress, *key_function;
    PyObject *open_file; /* Returns the description of the file with an index. */
    PyObject *opened;    /* Its last result, whose strings the reader borrows. */
    PyObject *key;       /* The last result of key_function. */
    struct core_cells key_cells;
    meshsync_load_options options;
    meshsync_lineage lineage;
    meshsync_load_report report;
    struct file_load file;
    const char **texts[LOAD_TEXT_LISTS];
    size_t texts_count;
    int fd; /* The file that `window` shows a part of. */
    uint8_t *window;
    uint64_t window_at;
    size_t window_len;
};

/* Returns the strings of a tuple as a NULL-terminated array that lives as long as the call. */
static const char **load_texts(struct load_call *call, PyObject *tuple, size_t *count)
{
    const Py_ssize_t size = PyErr_Occurred() ? -1 : PyTuple_Size(tuple);
    const char **texts = size < 0 ? NULL : PyMem_Calloc((size_t)size + 1, sizeof *texts);
    if (texts == NULL) {
        return size < 0 ? NULL : (const char **)PyErr_NoMemory();
    }
    call->texts[call->texts_count++] = texts;
    for (*count = 0; *count < (size_t)size; ++*count) {
        if (!PyArg_Parse(PyTuple_GetItem(tuple, (Py_ssize_t)*count), "s", &texts[*count])) {
            return NULL;
        }
    }
    return texts;
}

static bool load_alive(void *user)
{
    struct load_call *call = user;
    PyEval_RestoreThread(call->state);
    const bool alive =
        !PyErr_Occurred() && PyErr_CheckSignals() == 0 && core_check(call->table->space->node) == 0;
    call->state = PyEval_SaveThread();
    return alive;
}

static int32_t load_progress(void *user, uint64_t rows)
{
    struct load_call *call = user;
    PyEval_RestoreThread(call->state);
    if (!PyErr_Occurred()) {
        Py_XDECREF(PyObject_CallFunction(call->progress, "K", (unsigned long long)rows));
    }
    call->state = PyEval_SaveThread();
    return load_alive(call) ? 0 : 1;
}

/* Calls the key function, which returns a tuple with one value for each part of the key. */
static bool load_key(void *user, const meshsync_cell *cells, size_t count, meshsync_cell *key)
{
    struct load_call *call = user;
    const meshsync_table_info *info = &call->file.table;
    PyEval_RestoreThread(call->state);
    PyObject *row = PyDict_New();
    for (size_t i = 0; !PyErr_Occurred() && i < count; i++) {
        PyObject *value = core_cell_to(&cells[i]);
        if (value != NULL) {
            (void)PyDict_SetItemString(row, cells[i].name, value);
            Py_DECREF(value);
        }
    }
    core_cells_release(&call->key_cells);
    Py_CLEAR(call->key);
    call->key =
        PyErr_Occurred() ? NULL : PyObject_CallFunctionObjArgs(call->key_function, row, NULL);
    Py_XDECREF(row);
    for (size_t i = 0; !PyErr_Occurred() && (i == 0 || i < info->key_count); i++) {
        PyObject *part = PyTuple_GetItem(call->key, (Py_ssize_t)i);
        if (part != NULL) {
            (void)core_cell_from(part, NULL, &call->key_cells, &key[i]);
        }
    }
    const bool good = !PyErr_Occurred();
    call->state = PyEval_SaveThread();
    return good;
}

/* Reads the file of an O_PATH descriptor, and keeps the program's locks on it. */
static ssize_t load_read_at(void *user, void *data, size_t len, uint64_t offset)
{
    struct load_call *call = user;
    if (offset < call->window_at || offset - call->window_at >= call->window_len) {
        char path[32];
        meshsync_error error;
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", call->fd);
        call->window_at = offset;
        if (meshsync_local_read(path, offset, call->window, LOAD_WINDOW_BYTES, &call->window_len,
                                &error) != MESHSYNC_OK) {
            errno = error.system_errno;
            return -1;
        }
    }
    const size_t skip = (size_t)(offset - call->window_at);
    len = len < call->window_len - skip ? len : call->window_len - skip;
    memcpy(data, call->window + skip, len);
    return (ssize_t)len;
}

/* See _load_file.TextFile for the members of the tuple. */
static bool load_parse_input(struct load_call *call, size_t index, struct file_input *input)
{
    struct csv_options *csv = &input->csv;
    PyObject *comments = NULL;
    const char *separator = NULL, *quote = NULL, *spool_key = NULL;
    int format = 0, tabs = 0, sheet = 0, short_rows = 0, all_rows = 0, spreadsheet = 0;
    int skip_headers = 0;
    long long skip_lines = 0, spool_size = 0;
    Py_ssize_t key_len = 0;
    PyObject *file = PyObject_CallFunction(call->open_file, "n", (Py_ssize_t)index);
    if (file == NULL) {
        return false;
    }
    Py_XDECREF(call->opened);
    call->opened = file;
    if (!PyArg_ParseTuple(file, "iz#LippzzsLO!sppppzz", &input->fd, &spool_key, &key_len,
                          &spool_size, &format, &tabs, &sheet, &input->encoding, &input->list,
                          &separator, &skip_lines, &PyTuple_Type, &comments, &quote, &short_rows,
                          &all_rows, &skip_headers, &spreadsheet, &input->name,
                          &input->partition)) {
        return false;
    }
    input->spool_key = (meshsync_bytes){(const uint8_t *)spool_key, (size_t)key_len};
    input->spool_size = (uint64_t)spool_size;
    if (input->encoding != NULL && !source_supports(input->encoding)) {
        PyErr_Format(PyExc_ValueError, "unknown encoding '%s': 'iconv -l' lists the supported ones",
                     input->encoding);
        return false;
    }
    *csv = (struct csv_options){.separator = separator[0],
                                .skip_lines = skip_lines > 0 ? (uint64_t)skip_lines : 0,
                                .pinned = skip_lines >= 0,
                                .tabs = tabs,
                                .short_rows = short_rows,
                                .all_rows = all_rows,
                                .skip_headers = skip_headers,
                                .spreadsheet = spreadsheet,
                                .quote_given = quote[0] != '\0',
                                .literal = strcmp(quote, "none") == 0};
    for (Py_ssize_t i = 0; i < PyTuple_Size(comments) && i < CSV_COMMENTS_MAX; i++) {
        if (!PyArg_Parse(PyTuple_GetItem(comments, i), "s", &csv->comments[i])) {
            return false;
        }
    }
    input->format = (enum file_format)format;
    input->spelling = SPELLING_KEYWORDS;
    input->sheet = sheet;
    input->alive = load_alive;
    input->user = call;
    input->read_at = (fcntl(input->fd, F_GETFL) & O_PATH) != 0 ? load_read_at : NULL;
    call->fd = input->fd;
    call->window_len = 0;
    return true;
}

static bool load_open_file(void *user, size_t index, struct file_input *input)
{
    struct load_call *call = user;
    PyEval_RestoreThread(call->state);
    const bool good = !PyErr_Occurred() && load_parse_input(call, index, input);
    call->state = PyEval_SaveThread();
    return good;
}

/* See _load_file.TextFiles for the members of the tuple. */
static bool load_parse_files(struct load_call *call, PyObject *source)
{
    PyObject *missing = NULL;
    const char *decimal = NULL;
    int order = 0, exported = 0, creates = 0;
    Py_ssize_t files = 0;
    size_t count = 0;
    if (!PyArg_ParseTuple(source, "nOsOiOpp", &files, &call->open_file, &decimal, &missing, &order,
                          &call->key_function, &exported, &creates)) {
        return false;
    }
    call->file.notation =
        (struct notation){.decimal = decimal[0],
                          .date_order = (enum date_order)order,
                          .missing = missing == Py_None ? NULL : load_texts(call, missing, &count)};
    call->file.key_fn = call->key_function == Py_None ? NULL : load_key;
    call->file.exported = exported;
    call->file.creates = creates;
    call->file.files_count = (size_t)files;
    call->file.open_fn = files > 1 ? load_open_file : NULL;
    call->window = PyMem_Malloc(LOAD_WINDOW_BYTES);
    return (call->window != NULL || PyErr_NoMemory() != NULL) && !PyErr_Occurred() &&
           load_parse_input(call, 0, &call->file.input);
}

static PyObject *load_raise(meshsync_status status, const meshsync_error *error, int32_t reason,
                            const char *message)
{
    char spelled[FILE_MESSAGE_BYTES + REMEDY_GROWTH_BYTES];
    if (status == MESHSYNC_OK || PyErr_Occurred()) {
        return NULL;
    }
    (void)spell_remedies(message[0] != '\0' ? message : meshsync_strerror(status),
                         SPELLING_KEYWORDS, "load", spelled, sizeof spelled);
    PyObject *exception = PyObject_CallFunction(
        core.raise, "isiNi", (int)status, meshsync_status_name(status), (int)error->system_errno,
        PyUnicode_DecodeUTF8(spelled, (Py_ssize_t)strlen(spelled), "replace"), (int)reason);
    if (exception != NULL) {
        PyErr_SetObject((PyObject *)Py_TYPE(exception), exception);
        Py_DECREF(exception);
    }
    return NULL;
}

/* In a file that has only plain values, "value" is an ordinary column. */
static meshsync_status load_rows(struct load_call *call)
{
    struct file_load *file = &call->file;
    const meshsync_status status = file_load(file, call->handle, &call->options, &call->report);
    if (!file->plain_values) {
        return status;
    }
    if (file->wrapped) {
        (void)snprintf(
            file->message, sizeof file->message,
            "the file has exported rows together with plain values, expiry times or "
            "other members: use 'meshnode import', or pass key=\"key\" to load \"value\" "
            "as a column; nothing was written");
        return status;
    }
    file->exported = false;
    return file_load(file, call->handle, &call->options, &call->report);
}

static void load_file(struct load_call *call)
{
    struct core_space *space = call->table->space;
    meshsync_snapshot *own = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_error error = {.status = 0};
    /* A second handle keeps the description of the columns valid while the first one writes. */
    meshsync_table *description = core_table_borrow(call->table);
    if (description == NULL) {
        return;
    }
    call->file.chosen = call->table->options.columns;
    call->file.chosen_count = call->table->options.columns_count;
    call->file.table.size = sizeof call->file.table;
    call->state = core_release_gil(space->node);
    meshsync_status status = call->txn != NULL
                                 ? meshsync_txn_snapshot(call->txn->handle, &snapshot, &error)
                                 : meshsync_snapshot_open(space->handle, &own, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(description, own != NULL ? own : snapshot,
                                         &call->file.table, &error);
    }
    const bool described = status == MESHSYNC_OK;
    status = described ? load_rows(call) : status;
    meshsync_snapshot_close(own);
    core_acquire_gil(space->node, call->state);
    core_table_return(call->table, description);
    (void)load_raise(status, &error, described ? call->file.reason : meshsync_error_reason(&error),
                     described ? call->file.message : error.message);
}

static void load_stream(struct load_call *call, struct ArrowArrayStream *stream)
{
    meshsync_error error = {.status = 0};
    call->state = core_release_gil(call->table->space->node);
    const meshsync_status status =
        meshsync_table_load(call->handle, stream, &call->options, &call->report, &error);
    core_acquire_gil(call->table->space->node, call->state);
    (void)load_raise(status, &error, meshsync_error_reason(&error), error.message);
}

static void load_source(struct load_call *call, PyObject *source)
{
    if (PyTuple_Size(source) == 2) {
        struct core_load_stream batches = {PyTuple_GetItem(source, 0), PyTuple_GetItem(source, 1),
                                           &call->state};
        struct ArrowArrayStream stream = core_load_stream(&batches);
        load_stream(call, &stream);
    } else if (!PyErr_Occurred()) {
        call->options.check_only = 0; /* The reader makes its own passes. */
        if (load_parse_files(call, source)) {
            load_file(call);
        }
        PyMem_Free(call->window);
        Py_XDECREF(call->opened);
    }
}

static void load_in_txn(struct load_call *call, PyObject *source)
{
    struct core_txn *txn = call->txn;
    struct core_node *node = call->table->space->node;
    if (core_lock_object(node, &txn->lock) != 0) {
        return;
    }
    if (txn->handle == NULL) {
        (void)core_raise_message(MESHSYNC_E_STATE, "the transaction has ended");
    } else {
        call->options.txn = txn->handle;
        call->options.lineage = NULL;
        call->options.ttl_ms = txn->ttl_ms;
        load_source(call, source);
        txn->writes += call->report.rows + call->report.removed;
        txn->has_read = true;
    }
    core_unlock_object(node, &txn->lock);
}

/* Appends the arguments of a LoadResult to the list, and keeps any exception. The id is
 * empty if there is nothing to undo. */
static void load_report(const meshsync_load_report *report, bool in_txn, PyObject *list)
{
    PyObject *type = NULL, *value = NULL, *traceback = NULL;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    if (report->commits > 0) {
        meshsync_token_format(&report->version, version);
    }
    PyErr_Fetch(&type, &value, &traceback);
    const bool wrote = (in_txn ? report->rows + report->removed : report->commits) > 0;
    PyObject *item =
        Py_BuildValue("KKssKKKK", (unsigned long long)report->rows,
                      (unsigned long long)report->skipped, wrote ? report->id : "", version,
                      (unsigned long long)report->unchanged, (unsigned long long)report->added,
                      (unsigned long long)report->changed, (unsigned long long)report->removed);
    if (item != NULL) {
        (void)PyList_Append(list, item);
        Py_DECREF(item);
    }
    if (type != NULL) {
        PyErr_Restore(type, value, traceback);
    }
}

/* load(table, source, key, (mode, duplicates, skip_missing_keys, add_columns, rewrite, keep_nan,
 *      exact, mirror, mass, ttl_ms, absent_column, checked), (why, job, run, inputs, notes),
 *      progress, reports, superseded)
 * The source is a pair for core_load_stream(), or text files. A large stream is only checked,
 * unless it has been. Otherwise the report is appended to `reports`, even if the load fails. */
static PyObject *load_run(PyObject *module, PyObject *args)
{
    struct load_call call = {.lineage.size = sizeof call.lineage,
                             .report.size = sizeof call.report};
    meshsync_load_options *options = &call.options;
    PyObject *source = NULL, *key = NULL, *inputs = NULL, *notes = NULL, *reports = NULL;
    PyObject *superseded = NULL;
    unsigned long long ttl_ms = 0;
    int exact = 0, mass = 0;
    (void)module;
    *options = (meshsync_load_options){.size = sizeof *options,
                                       .lineage = &call.lineage,
                                       .progress = load_progress,
                                       .user = &call};
    if (!PyArg_ParseTuple(args, "O!OO(iippIIpIpKzI)(zzzOO)OO!Y", core.table, &call.table, &source,
                          &key, &options->mode, &options->duplicates, &options->skip_missing_keys,
                          &options->add_columns, &options->rewrite, &options->keep_nan, &exact,
                          &options->mirror, &mass, &ttl_ms, &options->absent_column,
                          &options->checked, &call.lineage.why, &call.lineage.job,
                          &call.lineage.run, &inputs, &notes, &call.progress, &PyList_Type,
                          &reports, &superseded) ||
        core_check(call.table->space->node) != 0 || core_table_writable(call.table) != 0) {
        return NULL;
    }
    options->superseded = (uint8_t *)PyByteArray_AsString(superseded);
    options->superseded_len = (size_t)PyByteArray_Size(superseded);
    options->ttl_ms = ttl_ms;
    options->exact = exact != 0;
    options->mass = mass != 0;
    options->check_only = options->checked != 0 ? 0 : LOAD_CHECK_IF_LARGE;
    options->key = load_texts(&call, key, &options->key_count);
    options->key = options->key_count > 0 ? options->key : NULL;
    options->generate_keys = options->key_count == 0;
    call.lineage.inputs = load_texts(&call, inputs, &call.lineage.inputs_count);
    /* Names alternate with texts, which matches the layout of meshsync_note. */
    call.lineage.notes = (const void *)load_texts(&call, notes, &call.lineage.notes_count);
    call.lineage.notes_count /= 2;
    call.txn = PyErr_Occurred() ? NULL : core_space_txn(call.table->space);
    call.handle = PyErr_Occurred() ? NULL : core_table_borrow(call.table);
    if (call.handle != NULL) {
        (call.txn != NULL ? load_in_txn : load_source)(&call, source);
        core_table_return(call.table, call.handle);
        if (call.report.checked_only == 0) {
            load_report(&call.report, call.txn != NULL, reports);
        }
    }
    for (size_t i = 0; i < call.texts_count; i++) {
        PyMem_Free(call.texts[i]);
    }
    core_cells_release(&call.key_cells);
    Py_XDECREF(call.key);
    Py_XDECREF((PyObject *)call.txn);
    return PyErr_Occurred() ? NULL : Py_BuildValue("");
}

static PyMethodDef load_methods[] = {
    {"build", core_load_build, METH_VARARGS, NULL},
    {"hold", core_load_hold, METH_O, NULL},
    {"share", core_load_share, METH_O, NULL},
    {"load", load_run, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_load(PyObject *module)
{
    return core_add_functions(module, load_methods);
}
