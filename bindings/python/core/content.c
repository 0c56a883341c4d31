/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps the functions of content.h and bundle.h. A reference is passed as its encoded bytes, and
 * `options` is the tuple (progress or None, timeout_ms, flags, base or None). */
#include "core.h"
#include "secret.h"

#include <meshsync/storage.h>

#include <string.h>

/* A library call that runs without the GIL. */
struct call {
    struct core_space *space;
    struct core_node *node; /* That of the space, if there is one. NULL in a restore. */
    PyObject *progress;
    meshsync_content_options options;
    meshsync_value base;
    meshsync_error error;
    struct core_lock lock;
    PyThreadState *state;
    struct call *outer;
    PyObject *type, *value, *traceback; /* What `progress` raised. */
};

/* An open content keeps its options, so the callback cannot find the call through them. */
static _Thread_local struct call *current;

static int32_t call_report(void *user, const meshsync_content_progress *progress)
{
    struct call *call = current;
    (void)user;
    if (call->progress != NULL && call->type == NULL) {
        PyEval_RestoreThread(call->state);
        Py_XDECREF(PyObject_CallFunction(
            call->progress, "KKKKIs", (unsigned long long)progress->done_bytes,
            (unsigned long long)progress->total_bytes, (unsigned long long)progress->done_count,
            (unsigned long long)progress->total_count, (unsigned)progress->sources,
            progress->reason));
        PyErr_Fetch(&call->type, &call->value, &call->traceback);
        call->state = PyEval_SaveThread();
    }
    return call->type != NULL ||
           (call->node != NULL && __atomic_load_n(&call->node->closed, __ATOMIC_RELAXED));
}

/* The next two functions are converters for PyArg_ParseTuple(). */
static int reference_from(PyObject *object, void *out)
{
    char *data = NULL;
    Py_ssize_t len = 0;
    if (PyBytes_AsStringAndSize(object, &data, &len) != 0) {
        return 0;
    }
    *(meshsync_value *)out = (meshsync_value){.type = MESHSYNC_VALUE_CONTENT,
                                              .bytes = {(const uint8_t *)data, (size_t)len}};
    return 1;
}

static int options_from(PyObject *object, void *out)
{
    struct call *call = (struct call *)out;
    PyObject *progress = NULL, *base = NULL;
    unsigned long long timeout_ms = 0, flags = 0;
    if (!PyArg_ParseTuple(object, "OKKO", &progress, &timeout_ms, &flags, &base)) {
        return 0;
    }
    call->progress = progress != Py_None ? progress : NULL;
    call->options = (meshsync_content_options){.size = sizeof call->options,
                                               .progress = call_report,
                                               .timeout_ms = timeout_ms,
                                               .base = base != Py_None ? &call->base : NULL,
                                               .flags = flags};
    return base == Py_None || reference_from(base, &call->base);
}

/* The lock makes close() fail in the progress function, where it would wait for this call. */
static bool call_begin(struct call *call)
{
    call->node = call->space != NULL ? call->space->node : call->node;
    if (call->node != NULL && core_lock_object(call->node, &call->lock) != 0) {
        return false;
    }
    call->outer = current;
    current = call;
    call->state = PyEval_SaveThread();
    return true;
}

/* Returns false with an exception. MESHSYNC_E_END is no failure. */
static bool call_end(struct call *call, meshsync_status status)
{
    PyEval_RestoreThread(call->state);
    current = call->outer;
    if (call->node != NULL) {
        core_unlock_object(call->node, &call->lock);
    }
    if (call->type != NULL) {
        PyErr_Restore(call->type, call->value, call->traceback);
        return false;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        return true;
    }
    if (!PyErr_Occurred() && (call->node == NULL || core_check(call->node) == 0)) {
        (void)core_raise(status, &call->error);
    }
    return false;
}

/* Evaluates a library call without the GIL, and yields whether it succeeded. */
#define CALL(call, expression) (call_begin(&(call)) && call_end(&(call), (expression)))

static PyObject *none_if(bool succeeded)
{
    return succeeded ? Py_NewRef(Py_None) : NULL;
}

static PyObject *reference_to(const meshsync_reference *reference)
{
    return PyBytes_FromStringAndSize((const char *)reference->value.bytes.data,
                                     (Py_ssize_t)reference->value.bytes.len);
}

/* content_describe(reference) -> (id, size, kind, mode, mtime_ns, long path) */
static PyObject *content_describe(PyObject *module, PyObject *object)
{
    meshsync_content_description found = {.size = sizeof found};
    meshsync_error error = {.status = 0};
    meshsync_value value;
    (void)module;
    if (!reference_from(object, &value)) {
        return NULL;
    }
    const meshsync_status status = meshsync_content_describe(&value, &found, &error);
    return status != MESHSYNC_OK
               ? core_raise(status, &error)
               : Py_BuildValue("NKiiLN", core_hex(found.id, sizeof found.id),
                               (unsigned long long)found.bytes, (int)found.kind, (int)found.mode,
                               (long long)found.mtime_ns, core_text(found.path));
}

/* ---- Writing ---- */

static PyObject *content_add(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_reference reference;
    const char *path = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!yO&", core.space, &call.space, &path, options_from, &call) &&
                   CALL(call, meshsync_content_add(call.space->handle, path, &call.options,
                                                   &reference, &call.error))
               ? reference_to(&reference)
               : NULL;
}

static bool content_write(struct call *call, meshsync_content_writer *writer, PyObject *piece)
{
    Py_buffer view;
    if (PyObject_GetBuffer(piece, &view, PyBUF_SIMPLE) != 0) {
        return false;
    }
    const meshsync_bytes bytes = {(const uint8_t *)view.buf, (size_t)view.len};
    const bool written = CALL(*call, meshsync_content_write(writer, bytes, &call->error));
    PyBuffer_Release(&view);
    return written;
}

/* content_store(space, iterator of bytes, options) -> reference */
static PyObject *content_store(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_writer *writer = NULL;
    meshsync_reference reference;
    PyObject *pieces = NULL, *piece = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!OO&", core.space, &call.space, &pieces, options_from, &call) ||
        (pieces = PyObject_GetIter(pieces)) == NULL) {
        return NULL;
    }
    bool written = CALL(
        call, meshsync_content_create(call.space->handle, &call.options, &writer, &call.error));
    while (written && (piece = PyIter_Next(pieces)) != NULL) {
        written = content_write(&call, writer, piece);
        Py_DECREF(piece);
    }
    Py_DECREF(pieces);
    if (PyErr_Occurred() != NULL) {
        meshsync_content_discard(call.space->node->closed ? NULL : writer);
        return NULL;
    }
    return CALL(call, meshsync_content_finish(writer, &reference, &call.error))
               ? reference_to(&reference)
               : NULL;
}

static PyObject *content_sync(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!", core.space, &call.space) &&
                   CALL(call, meshsync_content_sync(call.space->handle, &call.error)));
}

/* ---- Reading: an open content is an integer, which the library validates ---- */

static PyObject *content_open(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content *content = NULL;
    meshsync_value value;
    (void)module;
    return PyArg_ParseTuple(args, "O!O&O&", core.space, &call.space, reference_from, &value,
                            options_from, &call) &&
                   CALL(call, meshsync_content_open(call.space->handle, &value, &call.options,
                                                    &content, &call.error))
               ? PyLong_FromVoidPtr(content)
               : NULL;
}

static int content_from(PyObject *object, void *out)
{
    *(meshsync_content **)out = (meshsync_content *)PyLong_AsVoidPtr(object);
    return PyErr_Occurred() == NULL;
}

/* content_read(space, content, offset, length or buffer, progress): returns new bytes, or fills the
 * buffer and returns None. The range must be within the content. */
static PyObject *content_read(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content *content = NULL;
    unsigned long long offset = 0;
    PyObject *into = NULL;
    Py_buffer view;
    size_t got = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O&KOO", core.space, &call.space, content_from, &content, &offset,
                          &into, &call.progress)) {
        return NULL;
    }
    call.progress = call.progress != Py_None ? call.progress : NULL;
    const bool is_new = PyLong_Check(into);
    PyObject *result =
        is_new ? PyBytes_FromStringAndSize(NULL, PyLong_AsSsize_t(into)) : Py_NewRef(Py_None);
    if (result == NULL || PyObject_GetBuffer(is_new ? result : into, &view,
                                             is_new ? PyBUF_SIMPLE : PyBUF_WRITABLE) != 0) {
        Py_XDECREF(result);
        return NULL;
    }
    const size_t len = (size_t)view.len;
    const bool done =
        CALL(call, meshsync_content_read(content, offset, view.buf, len, &got, &call.error));
    PyBuffer_Release(&view);
    if (!done || got != len) {
        Py_DECREF(result);
        return done ? core_raise(MESHSYNC_E_INVALID, NULL) : NULL;
    }
    return result;
}

/* content_prefetch_range(space, reference, offset, length) */
static PyObject *content_prefetch_range(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    unsigned long long offset = 0;
    unsigned long long len = 0;
    meshsync_value value;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!O&KK", core.space, &call.space, reference_from, &value,
                                    &offset, &len) &&
                   CALL(call, meshsync_content_prefetch_range(call.space->handle, &value, offset,
                                                              len, &call.error)));
}

static PyObject *content_close(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content *content = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O&", core.space, &call.space, content_from, &content)) {
        return NULL;
    }
    return none_if(call.space->node->closed || call.space->node->forks != core.forks ||
                   CALL(call, (meshsync_content_close(content), MESHSYNC_OK)));
}

static PyObject *content_save(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    const char *path = NULL;
    meshsync_value value;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!O&yO&", core.space, &call.space, reference_from,
                                    &value, &path, options_from, &call) &&
                   CALL(call, meshsync_content_save(call.space->handle, &value, path, &call.options,
                                                    &call.error)));
}

/* content_info(space, reference, options) -> (local bytes, complete, [(device, holding)]) */
static PyObject *content_info(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_info info = {.size = sizeof info};
    meshsync_value value;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O&O&", core.space, &call.space, reference_from, &value,
                          options_from, &call) ||
        !CALL(call, meshsync_content_get_info(call.space->handle, &value, &call.options, &info,
                                              &call.error))) {
        return NULL;
    }
    PyObject *holders = PyList_New(info.holders_count);
    for (uint32_t i = 0; holders != NULL && i < info.holders_count; i++) {
        const meshsync_content_holder *holder = &info.holders[i];
        PyObject *one = Py_BuildValue("Ni", core_hex(holder->device, sizeof holder->device),
                                      (int)holder->holding);
        if (one == NULL || PyList_SetItem(holders, i, one) != 0) {
            Py_CLEAR(holders);
        }
    }
    return Py_BuildValue("KNN", (unsigned long long)info.local_bytes,
                         PyBool_FromLong(info.complete), holders);
}

static PyObject *content_ready(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_reference reference;
    struct core_path path;
    const char *table = NULL;
    PyObject *key = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!sO", core.space, &call.space, &table, &key) ||
        core_path_from(key, &path) != 0) {
        return NULL;
    }
    const bool found = CALL(call, meshsync_content_ready(call.space->handle, table, &path.path,
                                                         &reference, &call.error));
    core_path_release(&path);
    return found ? reference_to(&reference) : NULL;
}

/* ---- Fetching and keeping ---- */

struct references {
    meshsync_value *values; /* The caller frees it, also after a failure. */
    size_t count;
};

static int references_from(PyObject *tuple, void *out)
{
    struct references *all = (struct references *)out;
    const Py_ssize_t count = PyTuple_Size(tuple);
    if (count < 0) {
        return 0;
    }
    all->values = (meshsync_value *)PyMem_Calloc((size_t)count + 1, sizeof *all->values);
    if (all->values == NULL) {
        PyErr_NoMemory();
        return 0;
    }
    for (Py_ssize_t i = 0; i < count; i++) {
        if (!reference_from(PyTuple_GetItem(tuple, i), &all->values[all->count++])) {
            return 0;
        }
    }
    return 1;
}

static PyObject *content_fetch(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    struct references all = {NULL, 0};
    (void)module;
    const bool done = PyArg_ParseTuple(args, "O!O&O&", core.space, &call.space, references_from,
                                       &all, options_from, &call) &&
                      CALL(call, meshsync_content_fetch(call.space->handle, all.values, all.count,
                                                        &call.options, &call.error));
    PyMem_Free(all.values);
    return none_if(done);
}

static PyObject *content_each(PyObject *args,
                              meshsync_status (*function)(meshsync_space *, const meshsync_value *,
                                                          size_t, meshsync_error *))
{
    struct call call = {.space = NULL};
    struct references all = {NULL, 0};
    const bool done =
        PyArg_ParseTuple(args, "O!O&", core.space, &call.space, references_from, &all) &&
        CALL(call, function(call.space->handle, all.values, all.count, &call.error));
    PyMem_Free(all.values);
    return none_if(done);
}

static PyObject *content_prefetch(PyObject *module, PyObject *args)
{
    (void)module;
    return content_each(args, meshsync_content_prefetch);
}

static PyObject *content_abandon(PyObject *module, PyObject *args)
{
    (void)module;
    return content_each(args, meshsync_content_abandon);
}

static PyObject *content_pin(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    struct references all = {NULL, 0};
    const char *name = NULL;
    (void)module;
    const bool done =
        PyArg_ParseTuple(args, "O!sO&", core.space, &call.space, &name, references_from, &all) &&
        CALL(call,
             meshsync_content_pin(call.space->handle, name, all.values, all.count, &call.error));
    PyMem_Free(all.values);
    return none_if(done);
}

static PyObject *content_unpin(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    const char *name = NULL;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!s", core.space, &call.space, &name) &&
                   CALL(call, meshsync_content_unpin(call.space->handle, name, &call.error)));
}

/* content_pin_next(space, after) -> (name, count, bytes), or None after the last pin */
static PyObject *content_pin_next(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_pin_info pin = {.size = sizeof pin};
    const char *after = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!s", core.space, &call.space, &after) || !call_begin(&call)) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_content_pin_next(call.space->handle, after, &pin, &call.error);
    return !call_end(&call, status) || status != MESHSYNC_OK
               ? none_if(status == MESHSYNC_E_END)
               : Py_BuildValue("sKK", pin.name, (unsigned long long)pin.count,
                               (unsigned long long)pin.bytes);
}

static PyObject *content_wait(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_token token;
    const char *version = NULL;
    unsigned int peers = 0;
    (void)module;
    return none_if(
        PyArg_ParseTuple(args, "O!zIO&|z", core.space, &call.space, &version, &peers, options_from,
                         &call, &call.options.collection) &&
        (version == NULL || CALL(call, meshsync_token_parse(version, &token, &call.error))) &&
        CALL(call, meshsync_content_wait(call.space->handle, version != NULL ? &token : NULL, peers,
                                         &call.options, &call.error)));
}

/* folder_wait(space, table, peers, options) */
static PyObject *content_folder_wait(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    const char *table = NULL;
    unsigned int peers = 0;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!sIO&", core.space, &call.space, &table, &peers,
                                    options_from, &call) &&
                   CALL(call, meshsync_folder_wait(call.space->handle, table, peers, &call.options,
                                                   &call.error)));
}

/* storage_add(space, url, label, options) */
static PyObject *storage_add(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    const char *url = NULL, *label = NULL;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!yzO&", core.space, &call.space, &url, &label,
                                    options_from, &call) &&
                   CALL(call, meshsync_storage_add(call.space->handle, url, label, &call.options,
                                                   &call.error)));
}

/* storage_sync(space, options) */
static PyObject *storage_sync(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    (void)module;
    return none_if(
        PyArg_ParseTuple(args, "O!O&", core.space, &call.space, options_from, &call) &&
        CALL(call, meshsync_storage_sync(call.space->handle, &call.options, &call.error)));
}

/* A rule is (want, table, pattern, bytes_min, bytes_max, until). */
static bool rule_from(PyObject *object, meshsync_content_rule *rule)
{
    const char *table = NULL, *pattern = NULL;
    unsigned long long low = 0, high = 0;
    if (!PyArg_ParseTuple(object, "isyKKI", &rule->want, &table, &pattern, &low, &high,
                          &rule->until)) {
        return false;
    }
    if (strlen(table) >= sizeof rule->collection || strlen(pattern) >= sizeof rule->pattern) {
        (void)core_raise_message(MESHSYNC_E_LIMIT, "a rule's table may have up to 64 bytes, and "
                                                   "its pattern up to 254: use a shorter one");
        return false;
    }
    rule->size = sizeof *rule;
    rule->bytes_min = low;
    rule->bytes_max = high;
    memcpy(rule->collection, table, strlen(table) + 1);
    memcpy(rule->pattern, pattern, strlen(pattern) + 1);
    return true;
}

static PyObject *content_set_rules(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    PyObject *given = NULL;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O!", core.space, &call.space, &PyTuple_Type, &given)) {
        return NULL;
    }
    const size_t count = (size_t)PyTuple_Size(given);
    meshsync_content_rule *rules = (meshsync_content_rule *)PyMem_Calloc(count + 1, sizeof *rules);
    if (rules == NULL) {
        return PyErr_NoMemory();
    }
    bool done = true;
    for (size_t i = 0; done && i < count; i++) {
        done = rule_from(PyTuple_GetItem(given, (Py_ssize_t)i), &rules[i]);
    }
    done = done &&
           CALL(call, meshsync_content_set_rules(call.space->handle, rules, count, &call.error));
    PyMem_Free(rules);
    return none_if(done);
}

static PyObject *content_rule_at(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_rule rule = {.size = sizeof rule};
    unsigned int index = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!I", core.space, &call.space, &index) || !call_begin(&call)) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_content_rule_at(call.space->handle, index, &rule, &call.error);
    return !call_end(&call, status) || status != MESHSYNC_OK
               ? none_if(status == MESHSYNC_E_END)
               : Py_BuildValue("isyKKI", (int)rule.want, rule.collection, rule.pattern,
                               (unsigned long long)rule.bytes_min,
                               (unsigned long long)rule.bytes_max, (unsigned)rule.until);
}

/* ---- Maintenance ---- */

/* content_check(space, clean, options): verifies or cleans. Returns (count, bytes, damaged). */
static PyObject *content_check(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_report report = {.size = sizeof report};
    int clean = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!pO&", core.space, &call.space, &clean, options_from, &call) ||
        !CALL(call, (clean ? meshsync_content_clean : meshsync_content_verify)(
                        call.space->handle, &call.options, &report, &call.error))) {
        return NULL;
    }
    return Py_BuildValue("KKK", (unsigned long long)report.count, (unsigned long long)report.bytes,
                         (unsigned long long)report.damaged);
}

/* Returns the members of ContentStatus. */
static PyObject *content_status(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_status found = {.size = sizeof found};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.space, &call.space) ||
        !CALL(call, meshsync_content_get_status(call.space->handle, &found, &call.error))) {
        return NULL;
    }
    return Py_BuildValue(
        "KKKKKKKKKIsN", (unsigned long long)found.count, (unsigned long long)found.stored_bytes,
        (unsigned long long)found.bytes_max, (unsigned long long)found.missing_count,
        (unsigned long long)found.missing_bytes, (unsigned long long)found.handover_count,
        (unsigned long long)found.received_bytes, (unsigned long long)found.sent_bytes,
        (unsigned long long)found.bytes_per_s, (unsigned)found.sources, found.reason,
        PyUnicode_DecodeFSDefault(found.directory));
}

/* Returns the members of ColdStatus, with the state as a number. */
static PyObject *content_cold_status(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_cold_status found = {.size = sizeof found};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!", core.space, &call.space) ||
        !CALL(call, meshsync_cold_get_status(call.space->handle, &found, &call.error))) {
        return NULL;
    }
    return Py_BuildValue(
        "iNKKKKKKKKN", (int)found.state, PyUnicode_DecodeFSDefault(found.error.message),
        (unsigned long long)found.count, (unsigned long long)found.bytes,
        (unsigned long long)found.pending_count, (unsigned long long)found.pending_bytes,
        (unsigned long long)found.damaged_count, (unsigned long long)found.unreferenced_count,
        (unsigned long long)found.object_count, (unsigned long long)found.object_bytes,
        PyBool_FromLong(found.erasure_pending));
}

static PyObject *content_cold_flush(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!O&", core.space, &call.space, options_from, &call) &&
                   CALL(call, meshsync_cold_flush(call.space->handle, &call.options, &call.error)));
}

/* Returns the members of ContentPeer, or None past the last peer. */
static PyObject *content_peer_at(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_content_peer peer = {.size = sizeof peer};
    unsigned int index = 0;
    (void)module;
    if (!PyArg_ParseTuple(args, "O!I", core.space, &call.space, &index) || !call_begin(&call)) {
        return NULL;
    }
    const meshsync_status status =
        meshsync_content_peer_at(call.space->handle, index, &peer, &call.error);
    if (!call_end(&call, status) || status != MESHSYNC_OK) {
        return none_if(status == MESHSYNC_E_END);
    }
    return Py_BuildValue(
        "NNNKKKKNN", core_hex(peer.device, sizeof peer.device), PyBool_FromLong(peer.reported),
        PyBool_FromLong(peer.wants_all), (unsigned long long)peer.missing_count,
        (unsigned long long)peer.missing_bytes, (unsigned long long)peer.received_bytes,
        (unsigned long long)peer.sent_bytes, PyBool_FromLong(peer.lacks_room),
        PyBool_FromLong(peer.folder_blocked));
}

/* ---- Bundles and backups ---- */

static PyObject *backup_to(const meshsync_backup_info *info)
{
    return Py_BuildValue(
        "KKKK", (unsigned long long)info->files, (unsigned long long)info->file_bytes,
        (unsigned long long)info->files_omitted, (unsigned long long)info->files_missing);
}

static PyObject *bundle_to(const meshsync_bundle_info *info)
{
    return Py_BuildValue("KKKKKKK", (unsigned long long)info->changes,
                         (unsigned long long)info->accepted, (unsigned long long)info->pending,
                         (unsigned long long)info->files, (unsigned long long)info->file_bytes,
                         (unsigned long long)info->files_omitted,
                         (unsigned long long)info->files_missing);
}

static PyObject *archive_backup(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_backup_info info = {.size = sizeof info};
    const char *file = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!sO&", core.node, &call.node, &file, options_from, &call) &&
                   CALL(call, meshsync_node_backup_with(call.node->handle, file, &call.options,
                                                        &info, &call.error))
               ? backup_to(&info)
               : NULL;
}

static PyObject *archive_restore(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_backup_info info = {.size = sizeof info};
    const char *file = NULL;
    PyObject *supplier = NULL;
    meshsync_options target;
    (void)module;
    meshsync_options_init(&target, sizeof target);
    if (!PyArg_ParseTuple(args, "sszO&O", &file, &target.path, &target.content_path, options_from,
                          &call, &supplier)) {
        return NULL;
    }
    core_secret_attach(&target, supplier);
    return CALL(call, meshsync_restore_into(file, &target, &call.options, &info, &call.error))
               ? Py_BuildValue("NN", backup_to(&info), PyBool_FromLong(info.was_relay != 0))
               : NULL;
}

static PyObject *archive_create(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_bundle_info info = {.size = sizeof info};
    const char *file = NULL, *base = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!szO&", core.space, &call.space, &file, &base, options_from,
                            &call) &&
                   CALL(call, meshsync_bundle_create_with(call.space->handle, file, base,
                                                          &call.options, &info, &call.error))
               ? bundle_to(&info)
               : NULL;
}

static PyObject *archive_apply(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_bundle_info info = {.size = sizeof info};
    const char *file = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!sO&", core.node, &call.node, &file, options_from, &call) &&
                   CALL(call, meshsync_bundle_apply_with(call.node->handle, file, &call.options,
                                                         &info, &call.error))
               ? bundle_to(&info)
               : NULL;
}

static PyObject *archive_adopt(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    meshsync_bundle_info info = {.size = sizeof info};
    const char *file = NULL, *name = NULL;
    (void)module;
    return PyArg_ParseTuple(args, "O!ssO&", core.node, &call.node, &file, &name, options_from,
                            &call) &&
                   CALL(call, meshsync_bundle_adopt(call.node->handle, file, name, &call.options,
                                                    &info, &call.error))
               ? bundle_to(&info)
               : NULL;
}

static PyObject *archive_request(PyObject *module, PyObject *args)
{
    struct call call = {.space = NULL};
    const char *file = NULL;
    (void)module;
    return none_if(PyArg_ParseTuple(args, "O!s", core.space, &call.space, &file) &&
                   CALL(call, meshsync_bundle_request(call.space->handle, file, &call.error)));
}

static PyMethodDef content_methods[] = {
    {"backup", archive_backup, METH_VARARGS, NULL},
    {"restore", archive_restore, METH_VARARGS, NULL},
    {"bundle_create", archive_create, METH_VARARGS, NULL},
    {"bundle_adopt", archive_adopt, METH_VARARGS, NULL},
    {"bundle_apply", archive_apply, METH_VARARGS, NULL},
    {"bundle_request", archive_request, METH_VARARGS, NULL},
    {"content_describe", content_describe, METH_O, NULL},
    {"content_add", content_add, METH_VARARGS, NULL},
    {"content_store", content_store, METH_VARARGS, NULL},
    {"content_sync", content_sync, METH_VARARGS, NULL},
    {"content_open", content_open, METH_VARARGS, NULL},
    {"content_prefetch_range", content_prefetch_range, METH_VARARGS, NULL},
    {"content_read", content_read, METH_VARARGS, NULL},
    {"content_close", content_close, METH_VARARGS, NULL},
    {"content_save", content_save, METH_VARARGS, NULL},
    {"content_info", content_info, METH_VARARGS, NULL},
    {"content_ready", content_ready, METH_VARARGS, NULL},
    {"content_fetch", content_fetch, METH_VARARGS, NULL},
    {"content_abandon", content_abandon, METH_VARARGS, NULL},
    {"content_prefetch", content_prefetch, METH_VARARGS, NULL},
    {"content_pin", content_pin, METH_VARARGS, NULL},
    {"content_unpin", content_unpin, METH_VARARGS, NULL},
    {"content_pin_next", content_pin_next, METH_VARARGS, NULL},
    {"storage_add", storage_add, METH_VARARGS, NULL},
    {"storage_sync", storage_sync, METH_VARARGS, NULL},
    {"content_wait", content_wait, METH_VARARGS, NULL},
    {"folder_wait", content_folder_wait, METH_VARARGS, NULL},
    {"content_set_rules", content_set_rules, METH_VARARGS, NULL},
    {"content_rule_at", content_rule_at, METH_VARARGS, NULL},
    {"content_check", content_check, METH_VARARGS, NULL},
    {"content_status", content_status, METH_VARARGS, NULL},
    {"cold_status", content_cold_status, METH_VARARGS, NULL},
    {"cold_flush", content_cold_flush, METH_VARARGS, NULL},
    {"content_peer_at", content_peer_at, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};

int core_add_content(PyObject *module)
{
    return core_add_functions(module, content_methods);
}
