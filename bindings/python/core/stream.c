/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wraps the library's streams for consumers such as DuckDB, which read ahead on their own threads
 * and may do so while the node is being closed. No callback needs the GIL, so a consumer can wait
 * for its threads while it holds the GIL, or after the interpreter has ended.
 */
#include "stream.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

struct core_stream {
    struct ArrowArrayStream rows;
    int64_t *swaps;
    uint64_t forks;
    const struct core_node *node; /* Only compared. */
    struct ArrowArray *rest;      /* The batches that were read when the node was closed. */
    size_t rest_at, rest_count;
    /* streams_lock protects the members below. */
    bool busy;   /* True while a thread uses `rows`. */
    bool paused; /* True while the node is being closed. */
    bool kept;   /* True if the stream must stay readable after that. */
    struct core_stream *next, **link;
};

static pthread_mutex_t streams_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t streams_changed = PTHREAD_COND_INITIALIZER;
static struct core_stream *streams;
static const char stream_forked[] =
    "the stream belongs to the parent process: open the node and the table again in the child";

void core_arrange(const int64_t *swaps, struct ArrowSchema *schema, struct ArrowArray *array)
{
    for (int64_t i = 0; schema != NULL && i < schema->n_children; i++) {
        struct ArrowSchema *child = schema->children[i];
        schema->children[i] = schema->children[swaps[i]];
        schema->children[swaps[i]] = child;
    }
    for (int64_t i = 0; array != NULL && i < array->n_children; i++) {
        struct ArrowArray *child = array->children[i];
        array->children[i] = array->children[swaps[i]];
        array->children[swaps[i]] = child;
    }
}

/* Waits until this thread may use the stream. Returns false in a forked child. */
static bool shared_enter(struct core_stream *own)
{
    if (own->forks != core.forks) {
        return false;
    }
    pthread_mutex_lock(&streams_lock);
    while (own->busy || own->paused) {
        pthread_cond_wait(&streams_changed, &streams_lock);
    }
    own->busy = true;
    pthread_mutex_unlock(&streams_lock);
    return true;
}

static void shared_leave(struct core_stream *own)
{
    pthread_mutex_lock(&streams_lock);
    own->busy = false;
    if (own->rows.release == NULL) {
        *own->link = own->next;
        if (own->next != NULL) {
            own->next->link = own->link;
        }
    }
    pthread_cond_broadcast(&streams_changed);
    pthread_mutex_unlock(&streams_lock);
}

/* Gets the schema, the next batch or both. Returns an errno value. `error` may be NULL. */
static int shared_read(struct core_stream *own, struct ArrowSchema *schema,
                       struct ArrowArray *array, meshsync_error *error)
{
    if (!shared_enter(own)) {
        return EIO;
    }
    int failed = schema == NULL ? 0 : own->rows.get_schema(&own->rows, schema);
    if (failed == 0 && array != NULL && own->rest_at < own->rest_count) {
        *array = own->rest[own->rest_at++];
    } else if (failed == 0 && array != NULL) {
        failed = own->rows.get_next(&own->rows, array);
    }
    if (failed == 0) {
        core_arrange(own->swaps, schema, array != NULL && array->release != NULL ? array : NULL);
    } else {
        (void)!meshsync_table_stream_check(&own->rows, error);
    }
    shared_leave(own);
    return failed;
}

static int shared_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    return shared_read(stream->private_data, out, NULL, NULL);
}

static int shared_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    return shared_read(stream->private_data, NULL, out, NULL);
}

static const char *shared_error(struct ArrowArrayStream *stream)
{
    struct core_stream *own = stream->private_data;
    return own->forks != core.forks ? stream_forked : own->rows.get_last_error(&own->rows);
}

static void shared_release(struct ArrowArrayStream *stream)
{
    struct core_stream *own = stream->private_data;
    if (shared_enter(own)) {
        own->rows.release(&own->rows);
        shared_leave(own);
        for (size_t i = own->rest_at; i < own->rest_count; i++) {
            own->rest[i].release(&own->rest[i]);
        }
        free(own->rest);
    }
    free(own->swaps);
    free(own);
    stream->release = NULL;
}

PyObject *core_stream_new(const struct core_node *node, struct ArrowArrayStream *rows,
                          int64_t *swaps)
{
    struct core_stream *own = malloc(sizeof *own);
    if (own == NULL) {
        rows->release(rows);
        free(swaps);
        return PyErr_NoMemory();
    }
    pthread_mutex_lock(&streams_lock);
    *own = (struct core_stream){.rows = *rows,
                                .swaps = swaps,
                                .forks = core.forks,
                                .node = node,
                                .next = streams,
                                .link = &streams};
    if (streams != NULL) {
        streams->link = &own->next;
    }
    streams = own;
    pthread_mutex_unlock(&streams_lock);
    return core_stream_capsule(
        (struct ArrowArrayStream){shared_schema, shared_next, shared_error, shared_release, own});
}

int core_stream_read(PyObject *capsule, bool next, struct core_batch *batch)
{
    const struct ArrowArrayStream *stream = PyCapsule_GetPointer(capsule, "arrow_array_stream");
    meshsync_error error = {.status = 0};
    if (stream == NULL || stream->release != shared_release) {
        PyErr_SetString(PyExc_ValueError, "the capsule does not hold the stream of a table");
        return -1;
    }
    struct core_stream *own = stream->private_data;
    PyThreadState *state = PyEval_SaveThread();
    const int failed = shared_read(own, &batch->schema, next ? &batch->array : NULL, &error);
    PyEval_RestoreThread(state);
    if (failed != 0) {
        (void)(own->forks != core.forks ? core_raise_message(MESHSYNC_E_FORKED, stream_forked)
               : failed == ENOMEM       ? PyErr_NoMemory()
                                        : core_raise(error.status, &error));
    }
    return failed != 0 ? -1 : 0;
}

void core_streams_sweep(void)
{
    pthread_mutex_lock(&streams_lock);
    for (struct core_stream *at = streams; at != NULL; at = at->next) {
        if (!at->busy && !at->paused) {
            (void)!meshsync_table_stream_check(&at->rows, NULL); /* Its reader gets any error. */
        }
    }
    pthread_mutex_unlock(&streams_lock);
}

PyObject *core_stream_keep(PyObject *module, PyObject *capsule)
{
    const struct ArrowArrayStream *stream =
        capsule == Py_None ? NULL : PyCapsule_GetPointer(capsule, "arrow_array_stream");
    (void)module;
    if (PyErr_Occurred()) {
        return NULL;
    }
    pthread_mutex_lock(&streams_lock);
    for (struct core_stream *at = streams; at != NULL; at = at->next) {
        at->kept = stream != NULL && (at->kept || at == stream->private_data);
    }
    pthread_mutex_unlock(&streams_lock);
    return Py_NewRef(capsule);
}

/* Reads the rest of a paused stream. If that fails, its reader gets an error at that point. */
static void shared_read_rest(struct core_stream *own)
{
    for (;; own->rest_count++) {
        struct ArrowArray *rest = realloc(own->rest, (own->rest_count + 1) * sizeof *rest);
        if (rest == NULL) {
            return;
        }
        own->rest = rest;
        if (own->rows.get_next(&own->rows, &rest[own->rest_count]) != 0 ||
            rest[own->rest_count].release == NULL) {
            return;
        }
    }
}

void core_streams_pause(const struct core_node *node, bool paused)
{
    pthread_mutex_lock(&streams_lock);
    for (bool busy = true; busy;) {
        busy = false;
        for (struct core_stream *at = streams; at != NULL; at = at->next) {
            if (at->node == node) {
                at->paused = paused;
                at->node = paused ? node : NULL;
                busy = busy || at->busy;
            }
        }
        if (busy) {
            pthread_cond_wait(&streams_changed, &streams_lock);
        }
    }
    for (struct core_stream *at = streams; at != NULL; at = at->next) {
        if (at->node == node && at->kept) { /* It is paused, so it stays in the list. */
            pthread_mutex_unlock(&streams_lock);
            shared_read_rest(at);
            pthread_mutex_lock(&streams_lock);
        }
    }
    pthread_cond_broadcast(&streams_changed);
    pthread_mutex_unlock(&streams_lock);
}

void core_streams_after_fork(void)
{
    pthread_mutex_init(&streams_lock, NULL);
    pthread_cond_init(&streams_changed, NULL);
    streams = NULL;
}
