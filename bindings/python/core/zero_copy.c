/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements Table.view(): zero-copy access to a value in the store's memory.
 *
 * Each view keeps its snapshot open, so closing the snapshot is deferred until the last view is
 * released. A node cannot be closed while views are in use. On an encrypted node, a view has its
 * own copy, so that it never keeps the snapshot from releasing its decrypted pages.
 *
 * A forked child does not hold the snapshot, so the store may reuse a view's pages. The address of
 * a view cannot change, because arrays may have been built on it. The parent therefore copies the
 * bytes before its first fork, and each child maps that copy over the store's pages.
 */
#include "core.h"

#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

enum { VIEW_COPIED_BYTES_MAX = 65536 }; /* Copying this much is cheaper than reserving pages. */

struct core_view {
    PyObject_HEAD struct core_snapshot *snapshot;
    meshsync_bytes bytes;
    PyObject *copy; /* The owner of `bytes` if they are few, or the node is encrypted. */
    uint8_t *spare; /* Pages for forked children, or NULL. They use no memory until a fork. */
    size_t spare_len, offset; /* `offset` is the position of the bytes in their first page. */
    bool is_saved;
    struct core_view *next, **link; /* Links in the list of views with spare pages. */
};

/* Not guarded by the GIL, because any thread may fork. */
static pthread_mutex_t view_list_lock = PTHREAD_MUTEX_INITIALIZER;
static struct core_view *view_list;

static uint8_t *view_data(const struct core_view *self)
{
    union {
        const uint8_t *borrowed;
        uint8_t *data;
    } bytes = {.borrowed = self->bytes.data};
    return bytes.data;
}

static void view_before_fork(void)
{
    (void)pthread_mutex_lock(&view_list_lock);
    for (struct core_view *view = view_list; view != NULL; view = view->next) {
        if (!view->is_saved && !view->snapshot->space->node->closed) {
            memcpy(view->spare + view->offset, view->bytes.data, view->bytes.len);
            view->is_saved = true;
        }
    }
}

static void view_list_unlock(void)
{
    (void)pthread_mutex_unlock(&view_list_lock);
}

static void view_after_fork_in_child(void)
{
    for (struct core_view *view = view_list; view != NULL; view = view->next) {
        uint8_t *pages = view_data(view) - view->offset;
        const size_t end = view->offset + view->bytes.len;
        if (view->is_saved && !view->snapshot->space->node->closed) {
            /* The first and last page may also hold other views, or other blocks of the heap. */
            memcpy(view->spare, pages, view->offset);
            memcpy(view->spare + end, pages + end, view->spare_len - end);
            /* This fails only at the limit of mappings, where the child cannot run anyway. */
            (void)mremap(view->spare, view->spare_len, view->spare_len,
                         MREMAP_MAYMOVE | MREMAP_FIXED, pages);
        }
        view->spare = NULL;
    }
    view_list = NULL;
    view_list_unlock();
}

static int view_reserve_spare(struct core_view *self)
{
    static bool has_handlers;
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    has_handlers = has_handlers || pthread_atfork(view_before_fork, view_list_unlock,
                                                  view_after_fork_in_child) == 0;
    self->offset = (uintptr_t)self->bytes.data % page;
    self->spare_len = (self->offset + self->bytes.len + page - 1) / page * page;
    void *spare = has_handlers ? mmap(NULL, self->spare_len, PROT_READ | PROT_WRITE,
                                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
                               : MAP_FAILED;
    if (spare == MAP_FAILED) {
        (void)PyErr_NoMemory();
        return -1;
    }
    (void)pthread_mutex_lock(&view_list_lock);
    self->spare = spare;
    self->next = view_list;
    self->link = &view_list;
    if (view_list != NULL) {
        view_list->link = &self->next;
    }
    view_list = self;
    view_list_unlock();
    return 0;
}

static void view_free_spare(struct core_view *self)
{
    if (self->spare == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&view_list_lock);
    *self->link = self->next;
    if (self->next != NULL) {
        self->next->link = self->link;
    }
    view_list_unlock();
    (void)munmap(self->spare, self->spare_len);
}

static void view_dealloc(PyObject *object)
{
    struct core_view *self = (struct core_view *)object;
    struct core_node *node = self->snapshot->space->node;
    view_free_spare(self);
    self->snapshot->views -= 1;
    node->views -= 1;
    if (self->snapshot->handle != NULL && !node->closed && node->forks == core.forks) {
        meshsync_snapshot_let_go(self->snapshot->handle);
    }
    core_snapshot_close_deferred(self->snapshot);
    Py_CLEAR(self->snapshot);
    Py_CLEAR(self->copy);
    core_free(object);
}

static int view_buffer(PyObject *object, Py_buffer *view, int flags)
{
    const struct core_view *self = (struct core_view *)object;
    return PyBuffer_FillInfo(view, object, view_data(self), (Py_ssize_t)self->bytes.len, 1, flags);
}

static PyObject *view_new(struct core_snapshot *snapshot, meshsync_bytes bytes)
{
    meshsync_error error = {.status = 0};
    const meshsync_status status = meshsync_snapshot_hold(snapshot->handle, &error);
    if (status != MESHSYNC_OK) {
        return core_raise(status, &error);
    }
    allocfunc allocate = (allocfunc)PyType_GetSlot(core.view, Py_tp_alloc);
    struct core_view *self = (struct core_view *)allocate(core.view, 0);
    if (self == NULL) {
        meshsync_snapshot_let_go(snapshot->handle);
        return NULL;
    }
    Py_INCREF((PyObject *)snapshot);
    self->snapshot = snapshot;
    self->bytes = bytes;
    snapshot->views += 1;
    snapshot->space->node->views += 1;
    if (snapshot->space->node->encrypted || bytes.len <= VIEW_COPIED_BYTES_MAX) {
        self->copy = PyBytes_FromStringAndSize((const char *)bytes.data, (Py_ssize_t)bytes.len);
        if (self->copy == NULL) {
            Py_DECREF((PyObject *)self);
            return NULL;
        }
        self->bytes.data = (const uint8_t *)PyBytes_AsString(self->copy);
    } else if (view_reserve_spare(self) != 0) {
        Py_DECREF((PyObject *)self);
        return NULL;
    }
    PyObject *view = PyMemoryView_FromObject((PyObject *)self);
    Py_DECREF((PyObject *)self); /* The memoryview holds a reference. */
    return view;
}

/* view(table, stored key): returns a memoryview of a bytes or str value. */
static PyObject *view_open(PyObject *module, PyObject *args)
{
    struct core_table *table = NULL;
    PyObject *key = NULL, *view = NULL;
    struct core_path path;
    meshsync_entry entry;
    meshsync_error error = {.status = 0};
    (void)module;
    if (!PyArg_ParseTuple(args, "O!O", core.table, &table, &key) ||
        core_path_from(key, &path) != 0) {
        return NULL;
    }
    struct core_snapshot *source = core_table_source(table, false);
    if (source != NULL && core_snapshot_lock(source) == 0) {
        const meshsync_status status =
            meshsync_get(source->handle, table->name, &path.path, &entry, &error);
        if (status != MESHSYNC_OK) {
            (void)core_raise(status, &error);
        } else if (entry.value.type != MESHSYNC_VALUE_BYTES &&
                   entry.value.type != MESHSYNC_VALUE_STRING) {
            (void)core_raise_message(MESHSYNC_E_TYPE,
                                     "only bytes and str values can be viewed: use table[key]");
        } else {
            view = view_new(source, entry.value.bytes);
        }
        core_snapshot_unlock(source);
    }
    Py_XDECREF((PyObject *)source);
    core_path_release(&path);
    return view;
}

static PyMethodDef view_functions[] = {
    {"view", view_open, METH_VARARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot view_slots[] = {
    {Py_tp_dealloc, (void *)view_dealloc},
    {Py_bf_getbuffer, (void *)view_buffer},
    {0, NULL},
};
static PyType_Spec view_spec = {
    .name = "meshsync._core.View",
    .basicsize = sizeof(struct core_view),
    .flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
    .slots = view_slots,
};

int core_add_view(PyObject *module)
{
    return core_add_type(module, &view_spec, &core.view) != 0
               ? -1
               : core_add_functions(module, view_functions);
}
