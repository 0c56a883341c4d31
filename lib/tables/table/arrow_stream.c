/* SPDX-License-Identifier: Apache-2.0 */
/* Streams the rows of a snapshot as Arrow batches. A stream may outlive its node, so it has its own
 * allocator, and reaches the node only through handles. Each batch opens a scan at the next key, so
 * the snapshot may expire between batches. */
#include <errno.h>

#include "api/read.h"
#include "base/callback_wrappers.h"
#include "base/dynamic_array.h"
#include "state/point_read.h"
#include "table/cell_items.h"
#include "table/handle.h"
#include "table/survey.h"
#include "table/to_arrow.h"

enum {
    /* Engines open streams for the schema or a few rows, so batches start small, and double. */
    STREAM_FIRST_ROWS = 256,
    STREAM_BATCH_ROWS_MAX = 65536,
    STREAM_BATCH_BYTES = 4 << 20 /* Such a batch ends early at this size. */
};

/* A result of the merge callback, which must not run on the consumer's threads. */
struct stream_merged {
    meshsync_bytes key;
    const meshsync_cell *cells;
    size_t cells_count;
    uint32_t siblings_count;
};

struct table_stream {
    struct msy_alloc alloc;
    struct msy_exporter at;
    meshsync_arrow_options given; /* Valid only while the stream is being opened. */
    meshsync_scan_options range;  /* The rows that have not been read. */
    meshsync_table *table;        /* Handles, or NULL if there is nothing left to read. */
    meshsync_snapshot *snapshot;
    uint8_t from[MESHSYNC_PATH_BYTES_MAX];
    struct ArrowArray *ready; /* All batches, if the snapshot cannot be shared. */
    uint32_t ready_at, ready_count, ready_cap;
    struct stream_merged *merged; /* In the order of their keys. */
    uint32_t merged_at, merged_count, merged_cap;
    meshsync_status failure; /* The status of a failed read, which ends the stream. */
    meshsync_error error;
};

static bool stream_copy(struct table_stream *own, meshsync_bytes *bytes)
{
    bytes->data = (const uint8_t *)msy_arena_text(&own->at.names, *bytes);
    return bytes->data != NULL;
}

/* ---- Callbacks of the exporter ---- */

static int32_t stream_progress(void *user, uint64_t rows)
{
    const struct table_stream *own = user;
    return msy_call_rows(own->given.progress, own->given.user, rows);
}

/* Returns true if the application's cells are safe to copy. They are converted later. */
static bool stream_may_copy(const meshsync_cell *cells, size_t count, int depth)
{
    bool safe =
        count == 0 || (cells != NULL && depth <= MESHSYNC_DEPTH_MAX + MESHSYNC_VECTOR_DIMS_MAX);
    for (size_t i = 0; safe && i < count; i++) {
        safe = (depth > 0 || cells[i].name != NULL) &&
               stream_may_copy(cells[i].items, cells[i].items_count, depth + 1);
    }
    return safe;
}

static meshsync_status stream_record_merge(void *user, meshsync_table_row *row)
{
    struct table_stream *own = user;
    struct stream_merged merged = {.key = row->key, .siblings_count = row->siblings_count};
    size_t bytes = 0;
    const meshsync_status status = msy_call_row(own->given.merge, own->given.user, row);
    if (status != MESHSYNC_OK || !stream_may_copy(row->cells, row->cells_count, 0)) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_INVALID;
    }
    meshsync_cell *cells = msy_cells_copy(&own->at.names, &bytes, row->cells, row->cells_count);
    bool copied = cells != NULL && stream_copy(own, &merged.key) &&
                  msy_array_grow(&own->alloc, &own->merged, &own->merged_cap, own->merged_count + 1,
                                 sizeof merged);
    for (size_t i = 0; copied && i < row->cells_count; i++) {
        cells[i].name = msy_arena_text(&own->at.names, msy_key_name(cells[i].name));
        copied = cells[i].name != NULL;
    }
    if (!copied) {
        return MESHSYNC_E_NO_MEMORY;
    }
    merged.cells = cells;
    merged.cells_count = row->cells_count;
    own->merged[own->merged_count++] = merged;
    return MESHSYNC_OK;
}

static meshsync_status stream_replay_merge(void *user, meshsync_table_row *row)
{
    struct table_stream *own = user;
    while (own->merged_at < own->merged_count) { /* An erasure may have removed some rows. */
        const struct stream_merged *merged = &own->merged[own->merged_at++];
        if (msy_bytes_equal(merged->key, row->key) &&
            merged->siblings_count == row->siblings_count) {
            row->cells = merged->cells;
            row->cells_count = merged->cells_count;
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_CONFLICT;
}

/* ---- Reading ---- */

/* Reads a batch through the entered handles. Leaves `array` released if there are no rows. */
static meshsync_status stream_read(struct table_stream *own, struct ArrowArray *array)
{
    struct msy_exporter *at = &own->at;
    struct ArrowSchema schema = {.release = NULL};
    array->release = NULL;
    meshsync_status status = msy_export_pass(at, false);
    status = status == MESHSYNC_OK ? msy_export_result(at, &schema, array) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(own->from, at->next, at->next_len);
    own->range.from = msy_bytes(own->from, at->next_len);
    own->range.limit -= own->range.limit > 0 ? (uint64_t)array->length : 0;
    at->rows_max *= at->bytes_max > 0 && at->rows_max < STREAM_BATCH_ROWS_MAX ? 2 : 1;
    msy_arrow_release(&schema, array->length == 0 ? array : NULL);
    return MESHSYNC_OK;
}

/* Lets a snapshot expire if it is too old, or if it may still show values that are erased. */
static meshsync_status stream_expire(meshsync_snapshot *snapshot, meshsync_error *error)
{
    meshsync_space *space = snapshot->space;
    struct msy_store_txn *now = NULL;
    uint64_t seen = 0, newest = 0;
    if (msy_snapshot_check(snapshot, NULL) != MESHSYNC_OK || msy_store_is_newest(snapshot->txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_node_begin_read(space->node, &now, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erased_newest(now, &space->node->alloc, msy_space_in(now, space->number), &newest);
    msy_node_end_read(now);
    if (status == MESHSYNC_OK) {
        status = msy_erased_newest(snapshot->txn, &space->node->alloc, snapshot->view.space, &seen);
    }
    if (status == MESHSYNC_OK && newest != seen) {
        msy_snapshot_expire(snapshot);
    }
    return status;
}

static meshsync_status stream_continue(struct table_stream *own, struct ArrowArray *array)
{
    meshsync_error *error = &own->at.error;
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = msy_read_acquire(own->snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_space_here(snapshot->space, error);
    status = status == MESHSYNC_OK ? stream_expire(snapshot, error) : status;
    if (status == MESHSYNC_OK && !snapshot->open) {
        status = msy_snapshot_resume(snapshot, error);
    }
    msy_snapshot_hold(snapshot);
    if (msy_read_release(snapshot, status) == MESHSYNC_OK &&
        (status = msy_export_enter(&own->at, own->table, own->snapshot)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, 0);
        status = stream_read(own, array);
        msy_export_leave(&own->at);
    }
    msy_snapshot_unhold(snapshot);
    return status == MESHSYNC_E_FORGOTTEN
               ? msy_fail(error, status,
                          "the version that the stream reads was compacted: read the table again, "
                          "or read from a tag")
               : status;
}

static void stream_close_handles(struct table_stream *own)
{
    meshsync_table_close(own->table);
    meshsync_snapshot_close(own->snapshot);
    own->table = NULL;
    own->snapshot = NULL;
}

/* ---- The Arrow interface ---- */

static int stream_errno(meshsync_status status)
{
    return status == MESHSYNC_OK ? 0 : status == MESHSYNC_E_NO_MEMORY ? ENOMEM : EIO;
}

static int stream_get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    struct table_stream *own = stream->private_data;
    struct ArrowArray empty = {.release = NULL};
    out->release = NULL;
    const meshsync_status status = msy_export_result(&own->at, out, &empty);
    msy_arrow_release(NULL, &empty);
    return stream_errno(status);
}

static int stream_get_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    struct table_stream *own = stream->private_data;
    *out = (struct ArrowArray){.release = NULL};
    if (own->ready_at < own->ready_count) {
        *out = own->ready[own->ready_at++];
    } else if (own->snapshot != NULL) {
        own->failure = msy_export_report(&own->at, stream_continue(own, out), &own->error);
        if (own->failure != MESHSYNC_OK || own->at.next_len == 0) {
            stream_close_handles(own);
        }
    }
    return stream_errno(own->failure);
}

static const char *stream_get_last_error(struct ArrowArrayStream *stream)
{
    const struct table_stream *own = stream->private_data;
    return own->failure != MESHSYNC_OK ? own->error.message : "out of memory";
}

static void stream_release(struct ArrowArrayStream *stream)
{
    struct table_stream *own = stream->private_data;
    stream_close_handles(own);
    while (own->ready_at < own->ready_count) {
        msy_arrow_release(NULL, &own->ready[own->ready_at++]);
    }
    msy_export_fini(&own->at);
    struct msy_alloc alloc = own->alloc;
    msy_free(&alloc, own->ready, own->ready_cap * sizeof *own->ready);
    msy_free(&alloc, own->merged, own->merged_cap * sizeof *own->merged);
    msy_free(&alloc, own, sizeof *own);
    stream->release = NULL;
}

meshsync_status meshsync_table_stream_check(struct ArrowArrayStream *stream, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    if (stream == NULL || stream->release != stream_release) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the stream is NULL, was released, or is not from meshsync_table_stream()");
    }
    struct table_stream *own = stream->private_data;
    if (own->snapshot != NULL && msy_read_acquire(own->snapshot, &snapshot, NULL) == MESHSYNC_OK) {
        (void)msy_read_release(snapshot, stream_expire(snapshot, NULL)); /* A read tries again. */
    }
    return msy_check_forward(own->failure, &own->error, "reading columns", error);
}

/* ---- Opening ---- */

/* Settles the columns and their types. If they may depend on the rows, this reads them all. */
static meshsync_status stream_fix_schema(struct table_stream *own)
{
    struct msy_exporter *at = &own->at;
    struct msy_view *view = &at->snapshot->view;
    const bool all = at->options.columns == NULL;
    const bool custom = all &&
                        msy_view_schema(view, msy_key_name(at->table->name), NULL) == MESHSYNC_OK &&
                        view->schema.view == MESHSYNC_VIEW_CUSTOM;
    uint32_t findings = (at->typed_key ? 0u : MSY_SURVEY_BYTE_KEYS) |
                        (all ? MSY_SURVEY_MEMBERS : 0u) |
                        (custom || at->options.merge != NULL ? MSY_SURVEY_CONFLICTS : 0u);
    bool infers = all && !at->has_layout;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->count; i++) {
        infers = infers || !at->columns[i].declared;
    }
    if (!infers && findings != 0) {
        status = msy_survey(at->table, at->snapshot, &at->options, &findings, &at->error);
    }
    if (status == MESHSYNC_OK && (infers || findings != 0)) {
        status = msy_export_pass(at, true);
    }
    at->options.merge = at->options.merge != NULL ? stream_replay_merge : NULL;
    at->fixed = true;
    return status == MESHSYNC_OK ? msy_export_check_columns(at) : status;
}

/* Opens the stream's own handles. Returns OK without them if the snapshot cannot be shared. */
static meshsync_status stream_open_handles(struct table_stream *own)
{
    struct msy_exporter *at = &own->at;
    if (at->snapshot->of_txn) {
        return MESHSYNC_OK;
    }
    msy_exclusive_release(at->snapshot->user); /* The public call acquires the snapshot itself. */
    const meshsync_status status = meshsync_snapshot_share(
        (meshsync_snapshot *)at->snapshot->handle, &own->snapshot, &at->error);
    (void)msy_exclusive_acquire(at->snapshot->user, "snapshot", NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status;
    }
    own->table = msy_table_open_reader(at->table);
    return own->table != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status stream_start(struct table_stream *own, uint32_t batch_rows)
{
    struct msy_exporter *at = &own->at;
    meshsync_bytes *bounds[] = {&own->range.prefix, &own->range.from, &own->range.until};
    at->options = own->given;
    at->options.range = &own->range;
    at->options.user = own;
    at->options.progress = own->given.progress != NULL ? stream_progress : NULL;
    at->options.merge = own->given.merge != NULL ? stream_record_merge : NULL;
    meshsync_status status = msy_export_plan(at);
    for (size_t i = 0; i < sizeof bounds / sizeof *bounds && status == MESHSYNC_OK; i++) {
        status = msy_check_bytes(*bounds[i], "a bound of the range", &at->error);
        status =
            status != MESHSYNC_OK || stream_copy(own, bounds[i]) ? status : MESHSYNC_E_NO_MEMORY;
    }
    status = status == MESHSYNC_OK ? stream_fix_schema(own) : status;
    at->rows_max = batch_rows > 0 ? batch_rows : STREAM_FIRST_ROWS;
    at->bytes_max = batch_rows > 0 ? 0 : STREAM_BATCH_BYTES;
    status = status == MESHSYNC_OK ? stream_open_handles(own) : status;
    while (status == MESHSYNC_OK && own->snapshot == NULL) {
        if (!msy_array_grow(&own->alloc, &own->ready, &own->ready_cap, own->ready_count + 1,
                            sizeof *own->ready)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        status = stream_read(own, &own->ready[own->ready_count]);
        own->ready_count += own->ready[own->ready_count].release != NULL ? 1 : 0;
        if (status != MESHSYNC_OK || at->next_len == 0) {
            break;
        }
    }
    at->options.progress = NULL;
    return status;
}

meshsync_status meshsync_table_stream(meshsync_table *table, meshsync_snapshot *snapshot,
                                      const meshsync_arrow_options *options, uint32_t batch_rows,
                                      struct ArrowArrayStream *stream, meshsync_error *error)
{
    struct msy_alloc alloc;
    if (stream == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "stream is NULL");
    }
    stream->release = NULL;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct table_stream *own = (struct table_stream *)msy_new(&alloc, sizeof *own);
    if (own == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    own->alloc = alloc;
    msy_export_init(&own->at, &own->alloc);
    *stream = (struct ArrowArrayStream){stream_get_schema, stream_get_next, stream_get_last_error,
                                        stream_release, own};
    meshsync_status status = msy_export_options(options, &own->given, &own->range, &own->at.error);
    if (status == MESHSYNC_OK &&
        (own->given.keys != NULL || own->range.direction != MESHSYNC_ASCENDING)) {
        status = msy_fail(&own->at.error, MESHSYNC_E_INVALID,
                          "options: a stream reads an ascending range; for keys or another order, "
                          "use meshsync_table_to_arrow()");
    }
    status = status == MESHSYNC_OK ? msy_export_enter(&own->at, table, snapshot) : status;
    if (status == MESHSYNC_OK) {
        status = stream_start(own, batch_rows);
        msy_export_leave(&own->at);
    }
    status = msy_export_report(&own->at, status, error);
    if (status != MESHSYNC_OK) {
        stream_release(stream);
    }
    return status;
}
