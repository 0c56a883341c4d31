/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes writes of rows cell by cell.
 *
 * A write sets the cells in which it differs from each row that it replaces, and copies the others.
 * A copied cell whose writer is undone gets the latest value that remains. If the undone write was
 * the insert, no value remains, and the cell stays, so that the editor's row is kept whole.
 */
#include "table/undo_cells.h"

#include "table/cell_convert.h"
#include "table/handle.h"
#include "table/row_encoding.h"
#include "wire/value_ttl.h"

/* The expiry time is traced like a cell. Columns follow it. */
enum { TRACE_EXPIRY = 0 };
/* The source of a cell that no version has set, and that is therefore missing. */
#define TRACE_UNSET UINT32_MAX

struct trace_source {
    uint32_t version; /* The version whose value the cell gets. */
    bool stale;       /* True if the stored value comes from an omitted version. */
};

struct trace_version {
    meshsync_cell *cells; /* NULL if the value is no row. */
    struct trace_source *sources;
    uint32_t count;                  /* Columns from here on were first seen in later versions. */
    const struct msy_layout *layout; /* NULL unless it is a typed row. */
};

struct trace {
    meshsync_table *table; /* Owned. Its reader holds the cells of all versions of one row. */
    struct msy_view view;
    struct msy_buf encoded, payload;
    struct msy_undo_row *row;
    struct trace_version *versions;
    struct msy_name_index index; /* Finds the position of a column. */
    uint32_t count;              /* The number of positions so far. */
};

/* ---- The state of a step ---- */

static bool trace_is_row(meshsync_bytes payload)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_value value;
    meshsync_bytes body;
    (void)msy_value_decode_timed(payload, &value);
    return msy_row_open(&value, id, &body);
}

static void trace_release(struct msy_undo_row *row)
{
    struct trace *trace = (struct trace *)row->state;
    struct msy_alloc *alloc = row->arena.alloc;
    if (trace == NULL) {
        return;
    }
    if (trace->table != NULL) {
        msy_table_free(trace->table);
    }
    msy_name_index_fini(&trace->index, alloc);
    msy_buf_fini(&trace->encoded);
    msy_buf_fini(&trace->payload);
    msy_view_fini(&trace->view);
    msy_free(alloc, trace, sizeof *trace);
    row->state = NULL;
}

static meshsync_status trace_open(struct msy_undo_row *row)
{
    struct msy_alloc *alloc = row->arena.alloc;
    struct trace *trace = (struct trace *)row->state;
    if (trace != NULL && strcmp(trace->table->name, row->table) == 0) {
        return MESHSYNC_OK;
    }
    trace_release(row);
    row->state = trace = (struct trace *)msy_new(alloc, sizeof *trace);
    if (trace == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    trace->row = row;
    msy_buf_init(&trace->encoded, alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&trace->payload, alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    const meshsync_status status =
        msy_view_init(&trace->view, alloc, row->txn, NULL, row->space, NULL);
    trace->table = msy_table_new((meshsync_space *)row->user, msy_key_name(row->table));
    if (status != MESHSYNC_OK || trace->table == NULL) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_NO_MEMORY;
    }
    trace->table->reader.as_written = true;
    return msy_catalog_refresh(&trace->table->catalog, (struct msy_table_view){&trace->view, NULL},
                               NULL);
}

/* ---- Reading the versions ---- */

static void *trace_take(struct trace *trace, size_t count, size_t size)
{
    void *items = msy_arena_take(&trace->row->arena, (count + 1) * size);
    return items != NULL ? memset(items, 0, count * size) : NULL;
}

static meshsync_status trace_place(struct trace *trace, const char *name, uint32_t *place)
{
    *place = msy_name_index_find(&trace->index, msy_key_name(name));
    if (*place != MSY_NAME_ABSENT) {
        return MESHSYNC_OK;
    }
    *place = trace->count++;
    return msy_name_index_add(&trace->index, trace->row->arena.alloc, msy_key_name(name), *place);
}

/* Decodes a version. Its cells then point into its payload, the catalog or the row's arena. */
static meshsync_status trace_decode(struct trace *trace, uint32_t at)
{
    const struct msy_undo_version *stored = &trace->row->versions[at];
    struct trace_version *version = &trace->versions[at];
    struct msy_row_reader *reader = &trace->table->reader;
    meshsync_value value;
    const uint64_t due_ms = msy_value_decode_timed(stored->payload, &value);
    meshsync_status status = msy_row_begin(reader, msy_key_name(""), NULL);
    if (status == MESHSYNC_OK) { /* The reader's own arena would not outlast the next row. */
        const struct msy_arena own = reader->arena;
        reader->arena = trace->row->arena;
        status = msy_row_from_value(reader, (struct msy_table_view){&trace->view, NULL}, &value,
                                    stored->lsn, NULL);
        trace->row->arena = reader->arena;
        reader->arena = own;
    }
    if (status != MESHSYNC_OK || !reader->is_row) {
        return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    version->cells = trace_take(trace, trace->count + reader->count, sizeof *version->cells);
    if (version->cells == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    version->layout = reader->layout;
    version->cells[TRACE_EXPIRY] =
        (meshsync_cell){.type.kind = MESHSYNC_KIND_I8, .integer = (int64_t)due_ms};
    for (uint32_t i = 0, place = 0; i < reader->count && status == MESHSYNC_OK; i++) {
        if (!msy_cell_is_null(&reader->cells[i])) {
            status = trace_place(trace, reader->cells[i].name, &place);
            version->cells[place] = reader->cells[i];
        }
    }
    version->count = trace->count;
    return status;
}

static const meshsync_cell *trace_cell(const struct trace *trace, uint32_t at, uint32_t place)
{
    static const meshsync_cell missing = {.name = NULL};
    return at != TRACE_UNSET && place < trace->versions[at].count
               ? &trace->versions[at].cells[place]
               : &missing;
}

/* A later write may have stored the same value with a wider type. */
static meshsync_status trace_same(struct trace *trace, const meshsync_cell *earlier,
                                  const meshsync_cell *later, bool *same)
{
    meshsync_cell converted;
    *same = msy_cell_is_null(earlier) && msy_cell_is_null(later);
    if (msy_cell_is_null(earlier) || msy_cell_is_null(later)) {
        return MESHSYNC_OK;
    }
    if (msy_type_equal(&earlier->type, &later->type)) {
        *same = msy_cell_equal(earlier, later);
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_cell_convert_exact(earlier, &later->type, &trace->row->arena, &converted, NULL);
    *same = status == MESHSYNC_OK && msy_cell_equal(&converted, later);
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

/* ---- Tracing ---- */

static struct trace_source trace_source_of(const struct trace *trace, uint32_t at, uint32_t place)
{
    return place < trace->versions[at].count ? trace->versions[at].sources[place]
                                             : (struct trace_source){TRACE_UNSET, false};
}

/* Returns true if the value of version `a` takes precedence over that of `b`. */
static bool trace_outranks(const struct trace *trace, uint32_t a, uint32_t b)
{
    const struct msy_undo_version *versions = trace->row->versions;
    if (a == TRACE_UNSET || b == TRACE_UNSET) {
        return a != TRACE_UNSET;
    }
    return versions[a].omitted != versions[b].omitted
               ? versions[b].omitted
               : msy_sibling_compare(&versions[a].order, &versions[b].order) > 0;
}

static meshsync_status trace_find_source(struct trace *trace, uint32_t at, uint32_t place)
{
    const struct msy_undo_version *stored = &trace->row->versions[at];
    uint32_t latest = TRACE_UNSET, carried = TRACE_UNSET;
    bool edits = false, copies = false, stale = true;
    for (uint32_t i = 0; i < stored->parents_count; i++) {
        const uint32_t parent = stored->parents[i];
        bool same = false;
        if (trace->versions[parent].cells == NULL) {
            continue;
        }
        const struct trace_source source = trace_source_of(trace, parent, place);
        const meshsync_status status = trace_same(trace, trace_cell(trace, parent, place),
                                                  trace_cell(trace, at, place), &same);
        if (status != MESHSYNC_OK) {
            return status;
        }
        edits = true;
        copies = copies || same;
        latest = trace_outranks(trace, source.version, latest) ? source.version : latest;
        if (same && !source.stale) {
            stale = false;
            carried = trace_outranks(trace, source.version, carried) ? source.version : carried;
        }
    }
    struct trace_source *source = &trace->versions[at].sources[place];
    if (!edits || (!copies && !stored->omitted)) {
        *source = (struct trace_source){at, stored->omitted};
    } else if (stale || stored->omitted) {
        *source = (struct trace_source){latest, stale || carried != latest};
    } else {
        *source = (struct trace_source){carried, false};
    }
    return MESHSYNC_OK;
}

static meshsync_status trace_versions(struct msy_undo_row *row)
{
    meshsync_status status = trace_open(row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct trace *trace = (struct trace *)row->state;
    msy_name_index_fini(&trace->index, row->arena.alloc);
    trace->index = (struct msy_name_index){.count = 0};
    trace->count = TRACE_EXPIRY + 1;
    trace->versions = trace_take(trace, row->count, sizeof *trace->versions);
    status = trace->versions != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t at = 0; at < row->count && status == MESHSYNC_OK; at++) {
        struct trace_version *version = &trace->versions[at];
        status = trace_decode(trace, at);
        version->sources = trace_take(trace, version->count, sizeof *version->sources);
        status = status == MESHSYNC_OK && version->sources == NULL ? MESHSYNC_E_NO_MEMORY : status;
        for (uint32_t place = 0; place < version->count && status == MESHSYNC_OK; place++) {
            status = trace_find_source(trace, at, place);
        }
    }
    return status;
}

/* ---- Writing the result ---- */

/* Encodes the cells with a layout. Returns E_TYPE if it cannot hold them. */
static meshsync_status trace_encode(struct trace *trace, const struct msy_layout *layout,
                                    const meshsync_cell *cells, meshsync_bytes *payload)
{
    meshsync_cell *placed = trace_take(trace, layout->columns_count, sizeof *placed);
    meshsync_status status = placed != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    meshsync_value value;
    for (uint32_t i = TRACE_EXPIRY + 1; i < trace->count && status == MESHSYNC_OK; i++) {
        if (!msy_cell_is_null(&cells[i])) {
            const uint32_t at = msy_layout_find(layout, msy_key_name(cells[i].name));
            status = at == MSY_NAME_ABSENT
                         ? MESHSYNC_E_TYPE
                         : msy_cell_convert_exact(&cells[i], &layout->columns[at].type,
                                                  &trace->row->arena, &placed[at], NULL);
        }
    }
    msy_buf_reset(&trace->payload);
    status = status == MESHSYNC_OK ? msy_row_encode(layout, placed, &trace->encoded, &value, NULL)
                                   : status;
    status = status == MESHSYNC_OK ? msy_value_encode(&value, &trace->payload, NULL) : status;
    if (status == MESHSYNC_OK && cells[TRACE_EXPIRY].integer != 0) {
        status = msy_timed_wrap(&trace->payload, (uint64_t)cells[TRACE_EXPIRY].integer);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_TYPE;
    }
    const char *copy = msy_arena_text(&trace->row->arena, msy_buf_bytes(&trace->payload));
    *payload = msy_bytes(copy, trace->payload.len);
    return copy != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status trace_revert(struct msy_undo_row *row, uint32_t at, meshsync_bytes *payload)
{
    struct trace *trace = (struct trace *)row->state;
    const struct trace_version *version = &trace->versions[at];
    const struct msy_layout_cache *layouts = &trace->table->catalog.layouts;
    meshsync_cell *cells = trace_take(trace, trace->count, sizeof *cells);
    meshsync_status status = cells != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    bool differs = false;
    for (uint32_t i = 0; i < version->count && status == MESHSYNC_OK; i++) {
        const struct trace_source source = version->sources[i];
        bool same = true;
        cells[i] = *trace_cell(trace, source.stale ? source.version : at, i);
        status = source.stale ? trace_same(trace, &cells[i], &version->cells[i], &same) : status;
        differs = differs || !same;
    }
    if (status != MESHSYNC_OK || !differs || version->layout == NULL) {
        return status;
    }
    const uint64_t due_ms = (uint64_t)cells[TRACE_EXPIRY].integer;
    status = MESHSYNC_E_TYPE;
    if (due_ms == 0 || due_ms > row->now_ms) {
        status = trace_encode(trace, version->layout, cells, payload);
        for (uint32_t i = 0; i < layouts->count && status == MESHSYNC_E_TYPE; i++) {
            status = trace_encode(trace, layouts->items[i]->layout, cells, payload);
        }
    }
    row->lost = row->lost || status == MESHSYNC_E_TYPE;
    return status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

const struct msy_undo_row_hooks msy_undo_cells = {trace_is_row, trace_versions, trace_revert,
                                                  trace_release};
