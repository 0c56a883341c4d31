/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes writes of rows cell by cell.
 *
 * undo_stamps.c handles the rows that have stamps. Any other write sets the cells in which it
 * differs from each row that it replaces, and copies the others. A copied cell whose writer is
 * undone gets the latest value that remains. If the undone write was the insert, no value remains,
 * and the cell stays, so that the editor's row is kept whole.
 */
#include "table/undo_cells.h"

#include "state/merge_rules.h"
#include "state/rules_filter.h"
#include "table/cell_convert.h"
#include "table/handle.h"
#include "table/row_encoding.h"
#include "table/undo_stamps.h"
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
    bool inline_layout;
};

struct trace {
    meshsync_table *table; /* Owned. Its reader holds the cells of all versions of one row. */
    struct msy_view view;
    struct msy_buf encoded, payload;
    struct msy_undo_row *row;
    struct msy_undo_stamps stamps;
    bool has_stamps, has_rules;
    uint32_t replayed;              /* The number of versions whose `reverted` payload is final. */
    struct trace_version *versions; /* NULL until a row without stamps needs them. */
    struct msy_name_index index;    /* Finds the position of a column. */
    uint32_t count;                 /* The number of positions so far. */
};

/* ---- The state of a step ---- */

static bool trace_is_row(meshsync_bytes payload)
{
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_value value;
    meshsync_bytes body;
    (void)msy_value_decode_timed(payload, &value);
    return msy_row_open(&value, id, &body) || msy_object_is(&value);
}

static void trace_release(struct msy_undo_row *row)
{
    struct trace *trace = (struct trace *)row->state;
    struct msy_alloc *alloc = row->arena.alloc;
    if (trace == NULL) {
        return;
    }
    if (trace->table != NULL) {
        msy_undo_stamps_fini(&trace->stamps);
        msy_table_free(trace->table);
    }
    msy_name_index_fini(&trace->index, alloc);
    msy_buf_fini(&trace->encoded);
    msy_buf_fini(&trace->payload);
    msy_view_fini(&trace->view);
    msy_free(alloc, trace, sizeof *trace);
    row->state = NULL;
}

/* A program that cannot apply the table's rules gets no checker, but knows that there are some. */
static meshsync_status trace_find_rules(struct trace *trace)
{
    struct msy_view *view = &trace->view;
    view->rules = atomic_load(&trace->table->space->node->rules);
    meshsync_status status = msy_view_schema(view, msy_key_name(trace->table->name), NULL);
    status = status == MESHSYNC_OK ? msy_filter_load(view) : status;
    trace->has_rules = view->filters;
    return status == MESHSYNC_E_STATE ? MESHSYNC_OK : status;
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
    meshsync_status status = msy_view_init(&trace->view, alloc, row->txn, NULL, row->space, NULL);
    trace->table = msy_table_new((meshsync_space *)row->user, msy_key_name(row->table));
    if (trace->table == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    trace->table->reader.as_written = true;
    msy_undo_stamps_init(&trace->stamps, row, &trace->table->catalog, &trace->view);
    if (status == MESHSYNC_OK) {
        status = msy_space_has_stamps(row->txn, row->space, &trace->has_stamps);
    }
    status = status == MESHSYNC_OK ? trace_find_rules(trace) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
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
    const struct msy_undo_value *stored = &trace->row->versions[at].value;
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
    version->inline_layout = reader->inline_layout;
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
    if (versions[a].omitted != versions[b].omitted) {
        return versions[b].omitted;
    }
    return versions[a].time != versions[b].time
               ? versions[a].time > versions[b].time
               : msy_sibling_compare(&versions[a].value.op, &versions[b].value.op) > 0;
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

static meshsync_status trace_versions(struct trace *trace)
{
    struct msy_undo_row *row = trace->row;
    msy_name_index_fini(&trace->index, row->arena.alloc);
    trace->count = TRACE_EXPIRY + 1;
    trace->versions = trace_take(trace, row->count, sizeof *trace->versions);
    meshsync_status status = trace->versions != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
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
                                    bool is_inline, const meshsync_cell *cells,
                                    meshsync_bytes *payload)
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
    status = status == MESHSYNC_OK ? (is_inline ? msy_row_encode_inline : msy_row_encode)(
                                         layout, placed, &trace->encoded, &value, NULL)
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

/* Sets the `reverted` payload of a version without stamps. Returns E_TYPE if no layout fits. */
static meshsync_status trace_revert_cells(struct trace *trace, uint32_t at)
{
    const struct msy_catalog *catalog = &trace->table->catalog;
    meshsync_bytes *payload = &trace->row->versions[at].value.reverted;
    meshsync_status status = trace->versions == NULL ? trace_versions(trace) : MESHSYNC_OK;
    meshsync_cell *cells = trace_take(trace, trace->count, sizeof *cells);
    if (status != MESHSYNC_OK || cells == NULL) {
        return status != MESHSYNC_OK ? status : MESHSYNC_E_NO_MEMORY;
    }
    const struct trace_version *version = &trace->versions[at];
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
    status = trace_encode(trace, version->layout, version->inline_layout, cells, payload);
    for (uint32_t i = 0; i < catalog->layouts.count && status == MESHSYNC_E_TYPE; i++) {
        const struct msy_cached_layout *other = catalog->layouts.items[i];
        if (other->listed == catalog->builds) {
            status = trace_encode(trace, other->layout, false, cells, payload);
        }
    }
    return status;
}

/* ---- The hooks ---- */

static bool trace_is_stamped(meshsync_bytes payload)
{
    meshsync_value value;
    (void)msy_value_decode_timed(payload, &value);
    return msy_value_stamps(payload, &value).len > 0;
}

static meshsync_status trace_begin(struct msy_undo_row *row)
{
    const meshsync_status status = trace_open(row);
    if (status == MESHSYNC_OK) {
        struct trace *trace = (struct trace *)row->state;
        trace->versions = NULL;
        trace->replayed = 0;
    }
    return status;
}

static meshsync_status trace_revert_version(struct trace *trace, uint32_t at)
{
    const struct msy_undo_version *version = &trace->row->versions[at];
    if (version->omitted || !version->affected) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = trace_is_stamped(version->value.payload)
                                       ? msy_undo_stamps_replay(&trace->stamps, at)
                                       : MESHSYNC_E_TYPE;
    return status == MESHSYNC_E_TYPE ? trace_revert_cells(trace, at) : status;
}

static meshsync_status trace_revert(struct msy_undo_row *row, uint32_t at, meshsync_bytes *payload)
{
    struct trace *trace = (struct trace *)row->state;
    const struct msy_undo_value *value = &row->versions[at].value;
    meshsync_status status = MESHSYNC_OK;
    /* Only a row with stamps builds on the reverted ones before it. */
    for (; trace_is_stamped(value->payload) && trace->replayed < at && status == MESHSYNC_OK;
         trace->replayed++) {
        status = trace_revert_version(trace, trace->replayed);
        status = status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
    }
    status = status == MESHSYNC_OK ? trace_revert_version(trace, at) : status;
    meshsync_bytes reverted = value->reverted;
    const uint64_t due_ms = msy_timed_open(&reverted);
    if (status == MESHSYNC_E_TYPE ||
        (status == MESHSYNC_OK && due_ms != 0 && due_ms <= row->now_ms)) {
        row->lost = true;
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && !msy_bytes_equal(value->reverted, value->payload)) {
        *payload = value->reverted;
    }
    return status;
}

/* Returns E_TYPE if the rules hide a value, or cannot be applied. */
static meshsync_status trace_check(struct trace *trace, meshsync_bytes payload,
                                   meshsync_sibling *sibling)
{
    struct msy_view *view = &trace->view;
    (void)msy_value_decode_timed(payload, &sibling->value);
    const meshsync_status status =
        view->rules->check(view->checker, view, trace->row->path, sibling, NULL);
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_E_TYPE : status;
}

/* Returns E_TYPE if the rules hide or prefer one of several siblings. */
static meshsync_status trace_check_siblings(struct trace *trace, struct msy_undo_values values,
                                            bool reverted)
{
    struct msy_view *view = &trace->view;
    meshsync_sibling pair[2];
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; values.count > 1 && i < values.count && status == MESHSYNC_OK; i++) {
        const struct msy_undo_value *value = &values.items[i];
        meshsync_sibling *sibling = &pair[i > 0];
        struct msy_epoch epoch;
        int32_t order = 0;
        *sibling = (meshsync_sibling){.hlc = value->op.hlc, .lsn = value->lsn};
        status = msy_history_epoch(view->txn, view->space, &value->op.actor, &epoch);
        if (status == MESHSYNC_OK) {
            memcpy(sibling->device, epoch.device, sizeof sibling->device);
            /* A sibling that is bad only without the undone cells may still merge into a good row.
             * To leave it apart would hide its other cells. */
            const bool was_good =
                reverted && trace_check(trace, value->payload, sibling) == MESHSYNC_OK;
            status = trace_check(trace, reverted ? value->reverted : value->payload, sibling);
            status = status == MESHSYNC_E_TYPE && was_good ? MESHSYNC_OK : status;
        }
        if (status == MESHSYNC_OK && i > 0) {
            status = view->rules->compare(view->checker, view, trace->row->path, pair, &order);
        }
        status = order != 0 || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_TYPE : status;
    }
    return status;
}

static meshsync_status trace_combine(struct msy_undo_row *row, struct msy_undo_values live,
                                     struct msy_undo_values wanted, meshsync_bytes *payload)
{
    meshsync_status status = trace_open(row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct trace *trace = (struct trace *)row->state;
    if (!trace->has_stamps || !row->last_writer_wins || msy_collection_is_reserved(row->table)) {
        return MESHSYNC_E_TYPE;
    }
    /* Rules judge each sibling by itself. If that decides the read, the siblings stay apart. */
    const bool judged = trace->has_rules && (live.count > 1 || wanted.count > 1);
    if (judged) {
        status = trace->view.checker != NULL ? trace_check_siblings(trace, live, false)
                                             : MESHSYNC_E_TYPE;
        status = status == MESHSYNC_OK ? trace_check_siblings(trace, wanted, true) : status;
    }
    status = status == MESHSYNC_OK ? msy_undo_stamps_combine(&trace->stamps, live, wanted, payload)
                                   : status;
    return status == MESHSYNC_OK && judged && payload->len > 0
               ? trace_check(trace, *payload, &(meshsync_sibling){.lsn = 0})
               : status;
}

const struct msy_undo_row_hooks msy_undo_cells = {trace_is_row, trace_begin, trace_revert,
                                                  trace_combine, trace_release};
