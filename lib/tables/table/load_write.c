/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts a group of a load's rows by key, resolves repeated keys, and writes the rows in
 * transactions. */
#include "api/check_arguments.h"
#include "base/dynamic_array.h"
#include "table/cell_items.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/load.h"
#include "table/load_mirror.h"
#include "table/records_write.h"

/* A transaction is committed when it reaches either size. Smaller ones need more disk syncs. Larger
 * ones wait longer at each hop, and reach peers of release 0.4 uncompressed. */
enum { WRITE_TXN_OPS = 16384, WRITE_TXN_BYTES = 512 << 10 };
/* The first transaction may be larger, so that a load of up to this size is atomic. */
enum { WRITE_FIRST_TXN_BYTES = 4 << 20 };
/* Deleting a row that is stored by column writes a version vector, so it counts as this many. */
enum { WRITE_MAP_DELETE_OPS = 2 };
/* A transaction is repeated this often if others keep changing the rows that it compares. */
enum { WRITE_TRIES_MAX = 100 };
/* A group writes more new categories than this ahead of its rows, in commits of this size. */
enum { WRITE_CATEGORIES_MAX = 8192 };
/* From this size on, writing the rows twice costs more than the syncs that the journal saves. */
enum { WRITE_BULK_BYTES = 256 << 10 };
/* Rows are prefetched in blocks of this many, so that their cache misses overlap. */
enum { WRITE_PREFETCH_ROWS = 64 };
/* Rows beyond this much memory are written at once. It holds far fewer rows than a group. */
enum { WRITE_DEFERRED_BYTES_MAX = 48 << 20 };

/* ---- Repeated keys ---- */

/* The repeated key that comes first in the input. */
struct write_repeat {
    struct msy_load_row second; /* Its key is NULL if no key is repeated. */
    uint64_t first;
};

static uint64_t write_number(const struct msy_load *load, const struct msy_load_row *row)
{
    const struct msy_load_place at = msy_load_place_of(load, row);
    return at.batch != NULL ? at.batch->position + (uint64_t)at.index : UINT64_MAX;
}

static void write_supersede(const struct msy_load *load, uint64_t number)
{
    if (number / 8 < load->options.superseded_len) {
        load->options.superseded[number / 8] |= (uint8_t)(1u << number % 8);
    }
}

/* Keeps one row of each key in load->rows. */
static meshsync_status write_unique(struct msy_load *load, bool last, struct write_repeat *repeat)
{
    const struct msy_load_row *rows = load->rows;
    const bool remember = !last || load->earlier.count > 0 || load->mirror != NULL;
    const bool keep_last = load->options.duplicates == MESHSYNC_DUPLICATES_LAST;
    /* A check can mark the rows that a later one supersedes, so that the real load skips them. For
     * that, `earlier` holds the number of each key's latest row, and not of its first. */
    const bool marks = load->options.check_only != 0 && load->options.superseded_len > 0;
    uint32_t kept = 0;
    for (uint32_t from = 0, to = 1; from < load->rows_count; from = to++) {
        while (to < load->rows_count && rows[to].order == rows[from].order &&
               msy_bytes_equal(msy_load_key(&rows[to]), msy_load_key(&rows[from]))) {
            to++;
        }
        /* Sorting has brought equal keys together, or a key could be written twice. */
        MSY_ASSERT(to == load->rows_count || rows[from].order <= rows[to].order);
        uint64_t first = marks ? write_number(load, &rows[to - 1])
                         : remember || to - from > 1
                             ? msy_load_position(load, msy_load_place_of(load, &rows[from]))
                             : 0;
        const meshsync_status status =
            remember ? msy_key_set_add(&load->earlier, msy_load_key(&rows[from]), &first, marks)
                     : MESHSYNC_OK;
        if (status == MESHSYNC_E_NO_MEMORY) {
            return status;
        }
        const bool earlier = status == MESHSYNC_E_EXISTS;
        if (marks && earlier) {
            write_supersede(load, first);
        }
        for (uint32_t i = from; marks && i + 1 < to; i++) {
            write_supersede(load, write_number(load, &rows[i]));
        }
        const uint32_t second = earlier && rows[from].row >= load->carried.count ? from : from + 1;
        if (second < to && (repeat->second.key == NULL || rows[second].row < repeat->second.row)) {
            *repeat = (struct write_repeat){rows[second], first};
        }
        load->report.skipped += load->options.duplicates != 0 ? to - second : 0;
        if (!earlier || keep_last) {
            load->rows[kept] = rows[keep_last ? to - 1 : from];
            load->rows[kept++].rewrites = earlier;
        }
    }
    load->rows_count = kept;
    return MESHSYNC_OK;
}

static bool write_copy_bytes(struct msy_load_copies *copies, meshsync_bytes *bytes)
{
    copies->bytes += bytes->len;
    return bytes->data == NULL ||
           (bytes->data = (const uint8_t *)msy_arena_text(&copies->arena, *bytes)) != NULL;
}

meshsync_status msy_load_cells(struct msy_load *load, struct msy_load_place at)
{
    meshsync_status status = MESHSYNC_OK;
    msy_arrow_reader_reset(&load->reader);
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        status = msy_load_cell(load, at, i, true);
    }
    return status;
}

static meshsync_status write_defer(struct msy_load *load, struct msy_load_row *row)
{
    struct msy_load_copies *copies = &load->deferred;
    const struct msy_load_place at = msy_load_place_of(load, row);
    struct msy_load_copy copy = {msy_load_key(row), NULL, NULL, msy_load_position(load, at), 0};
    meshsync_status status = msy_load_cells(load, at); /* The put may have altered them. */
    status = status == MESHSYNC_OK ? msy_load_absent(load, at, &copy.absent) : status;
    status = status == MESHSYNC_OK ? msy_load_due(load, at, &copy.due_ms) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_bytes absent = msy_bytes(copy.absent, load->columns_count * sizeof *copy.absent);
    if (!write_copy_bytes(copies, &absent)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    copy.absent = (const bool *)absent.data;
    copy.cells = msy_cells_copy(&copies->arena, &copies->bytes, load->cells, load->columns_count);
    if (copy.cells == NULL || !write_copy_bytes(copies, &copy.key) ||
        !msy_array_grow(load->alloc, &copies->items, &copies->cap, copies->count + 1,
                        sizeof copy)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    copies->items[copies->count++] = copy;
    copies->bytes += sizeof copy;
    row->deferred = 1;
    return MESHSYNC_OK;
}

/* ---- Transactions ---- */

struct write_run {
    struct msy_load *load;
    meshsync_table *table;
    uint32_t next;    /* The next row to put in a transaction. */
    uint32_t started; /* The rows before this one are committed or in the running commit. */
    uint32_t done;    /* The rows before this one are committed. */
    uint64_t due_ms;  /* The expiry time of the caller's transaction, or 0. */
    bool direct;      /* True if the next transaction must not be committed in the background. */
    bool last;        /* True for the last group. */
    bool defers;      /* True if a later group may replace a row of this one. */
    struct msy_load_commit commit;
    struct msy_typed_cells typed;
};

static uint64_t write_offset(const uint8_t *at, int64_t width)
{
    uint64_t wide = 0;
    uint32_t narrow = 0;
    if (width == sizeof wide) {
        memcpy(&wide, at, sizeof wide);
    } else {
        memcpy(&narrow, at, sizeof narrow);
    }
    return wide + narrow;
}

/* Returns the address of a row's value, or of the text that it refers to, or NULL. */
static const uint8_t *write_address(const struct msy_load *load, const struct msy_load_row *row,
                                    uint32_t input, bool text)
{
    const int64_t width = load->input.children[input].width;
    const struct msy_load_place at = msy_load_place_of(load, row);
    if (at.batch == NULL) {
        return NULL;
    }
    const struct ArrowArray *array = at.batch->array.children[input];
    const int64_t index = at.batch->array.offset + at.index;
    if (msy_arrow_is_null(array, index)) {
        return NULL;
    }
    const uint8_t *values = (const uint8_t *)array->buffers[1] + array->offset * width;
    if (!text) {
        return values + index * width;
    }
    const uint64_t start = write_offset(values + index * width, width);
    const uint64_t size = write_offset(values + array->length * width, width);
    const uint64_t size_max = width == sizeof size ? INT64_MAX : INT32_MAX;
    return start < size && size <= size_max && array->buffers[2] != NULL
               ? (const uint8_t *)array->buffers[2] + start
               : NULL;
}

/* Reads bytes in a loop so short that their cache misses overlap. Prefetch instructions gain less,
 * because processors may drop them. */
static void write_touch(const uint8_t *const *addresses, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (addresses[i] != NULL) {
            (void)*(const volatile uint8_t *)addresses[i];
        }
    }
}

/* Sorted rows are scattered over the input, so each value would otherwise be a cache miss. */
static void write_prefetch(const struct msy_load *load, uint32_t first)
{
    const uint8_t *addresses[WRITE_PREFETCH_ROWS];
    const struct msy_load_row *rows = &load->rows[first];
    const uint32_t left = load->rows_count - load->removals_count - first;
    const uint32_t count = left < WRITE_PREFETCH_ROWS ? left : WRITE_PREFETCH_ROWS;
    for (uint32_t k = 0; k < count; k++) {
        addresses[k] = rows[k].key;
    }
    write_touch(addresses, count);
    for (uint32_t i = 0; i < load->columns_count; i++) {
        const uint32_t input = load->sources[i].input;
        const enum msy_arrow_form form = load->input.children[input].form;
        const int passes = form == MSY_ARROW_BINARY
                               ? 2
                               : form >= MSY_ARROW_NUMBER && form <= MSY_ARROW_BINARY_VIEW;
        for (int pass = 0; pass < passes; pass++) {
            for (uint32_t k = 0; k < count; k++) {
                addresses[k] = write_address(load, &rows[k], input, pass == 1);
            }
            write_touch(addresses, count);
        }
    }
}

/* Chooses the cells and the expiry time to write, or marks the row as unchanged. */
static meshsync_status write_select(struct write_run *run, meshsync_txn *txn,
                                    const struct msy_load_row *row)
{
    struct msy_load *load = run->load;
    struct msy_typed_cells *typed = &run->typed;
    const struct msy_load_place at = msy_load_place_of(load, row);
    meshsync_txn *object = msy_load_txn(txn, NULL);
    uint64_t due_ms = 0;
    meshsync_status status = msy_load_absent(load, at, &typed->absent);
    status = status == MESHSYNC_OK ? msy_load_due(load, at, &due_ms) : status;
    object->due_ms = due_ms != 0 ? due_ms : run->due_ms;
    if (status == MESHSYNC_OK && msy_mirror_has_base(load)) {
        status = msy_mirror_select(load, txn, row, typed);
        typed->existed = typed->unchanged;
    }
    /* A skipped row must still bring the load's new columns. */
    return status == MESHSYNC_OK && typed->unchanged && run->next == 0
               ? msy_table_add_known(run->table, object, &load->error)
               : status;
}

static meshsync_status write_row(struct write_run *run, meshsync_txn *txn)
{
    struct msy_load *load = run->load;
    struct msy_load_row *row = &load->rows[run->next];
    const struct msy_load_place at = msy_load_place_of(load, row);
    meshsync_table_write write = {.size = sizeof write,
                                  .key = msy_load_key(row),
                                  .cells = load->cells,
                                  .cells_count = load->columns_count};
    /* The row was deferred before a conflict made the load repeat this transaction. */
    if (row->deferred) {
        run->next += 1;
        return MESHSYNC_OK;
    }
    if (run->next % WRITE_PREFETCH_ROWS == 0) {
        write_prefetch(load, run->next);
    }
    run->typed.unchanged = run->typed.deferred = run->typed.existed = false;
    run->typed.may_defer = run->defers && load->deferred.bytes < WRITE_DEFERRED_BYTES_MAX;
    meshsync_status status = msy_load_cells(load, at);
    if (status == MESHSYNC_OK && (load->hidden_count > 0 || load->mirror != NULL)) {
        status = write_select(run, txn, row);
    }
    /* The handle knows only the input's columns, so replacing keeps the others. Without any, it
     * knows all the table's columns instead. */
    write.mode = load->columns_count > 0 && run->typed.absent == NULL ? MESHSYNC_ROW_REPLACE
                                                                      : MESHSYNC_ROW_UPDATE;
    status = status == MESHSYNC_OK && !run->typed.unchanged
                 ? msy_table_put(run->table, txn, &write, &run->typed, &load->error)
                 : status;
    status = status == MESHSYNC_OK && run->typed.deferred ? write_defer(load, row) : status;
    row->unchanged = run->typed.unchanged;
    row->added = !run->typed.existed;
    run->next += status == MESHSYNC_OK ? 1 : 0;
    if (status == MESHSYNC_OK && run->table->untyped != NULL) {
        status = msy_table_record_untyped(run->table, msy_load_txn(txn, NULL), &load->error);
    }
    return status == MESHSYNC_OK ? status : msy_load_fail(load, status, at, write.key, NULL);
}

/* Adds the next row. The changes of the form accompany the first row of a group. */
static meshsync_status write_next(struct write_run *run, meshsync_txn *txn)
{
    struct msy_load *load = run->load;
    if (load->rows[run->next].removes) {
        const meshsync_status removed = msy_mirror_remove(load, txn, &load->rows[run->next]);
        run->next += removed == MESHSYNC_OK ? 1 : 0;
        return removed;
    }
    meshsync_status status = write_row(run, txn);
    if (status == MESHSYNC_OK && run->next == 1 && load->form != NULL) {
        status = msy_form_record(load->form, run->table, msy_load_txn(txn, NULL), &load->error);
        run->next = status == MESHSYNC_OK; /* The row must not be committed without the form. */
    }
    return status;
}

/* Readers ignore the records of categories until the form refers to them. */
static meshsync_status write_categories_ahead(struct write_run *run)
{
    struct msy_load *load = run->load;
    meshsync_error *error = &load->error;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_form_unstored(load->form) > WRITE_CATEGORIES_MAX) {
        meshsync_txn *txn = NULL;
        status = meshsync_txn_begin((meshsync_space *)load->space->handle, &txn, error);
        status = status == MESHSYNC_OK ? meshsync_txn_explain(txn, load->options.lineage, error)
                                       : status;
        if (status == MESHSYNC_OK) {
            status = msy_form_store_new(load->form, run->table, msy_load_txn(txn, NULL),
                                        WRITE_CATEGORIES_MAX, error);
        }
        if (status == MESHSYNC_OK) {
            status = meshsync_txn_commit(txn, NULL, NULL, error);
        } else {
            meshsync_txn_abort(txn);
        }
    }
    return status;
}

/* Adds the rows from run->done up to `to` to the report. */
static void write_count(struct write_run *run, uint32_t to)
{
    meshsync_load_report *report = &run->load->report;
    for (; run->done < to; run->done++) {
        const struct msy_load_row *row = &run->load->rows[run->done];
        if (row->removes) {
            *(row->unchanged ? &report->kept : &report->removed) += 1;
            continue;
        }
        const bool first_write = !row->unchanged && (run->defers || row->rewrites) &&
                                 msy_key_set_mark(&run->load->earlier, msy_load_key(row));
        if (!row->rewrites) {
            report->rows += 1;
            report->unchanged += row->unchanged;
            report->added += row->added;
        } else if (first_write) {
            report->unchanged -= 1; /* An earlier group counted the key. */
        }
    }
    if (run->load->options.check_only == 0) {
        report->changed = report->rows - report->unchanged - report->added;
    }
}

/* A group always ends with a commit, which carries the lineage, gives the load a version and awaits
 * the acknowledgements. If no row from `first` on was written, the commit holds a load record. */
static meshsync_status write_record(struct write_run *run, meshsync_txn *txn, uint32_t first)
{
    struct msy_load *load = run->load;
    const meshsync_status status = run->last && run->next == load->rows_count
                                       ? msy_mirror_alter_columns(load, msy_load_txn(txn, NULL))
                                       : MESHSYNC_OK;
    while (first < run->next && load->rows[first].unchanged) {
        first++;
    }
    return status != MESHSYNC_OK ? status
           : first == load->rows_count && first > 0
               ? msy_records_add_load(msy_load_txn(txn, NULL), run->table->name, &load->error)
               : MESHSYNC_OK;
}

static void write_committed(struct write_run *run, const meshsync_token *version)
{
    MSY_ASSERT(run->commit.node == NULL);
    write_count(run, run->started);
    if (version->len > 0) {
        run->load->report.version = *version;
        run->load->report.commits += 1;
    }
}

static meshsync_status write_fill(struct write_run *run, meshsync_txn *txn)
{
    struct msy_load *load = run->load;
    const struct msy_request *request = &msy_load_txn(txn, NULL)->work.request;
    const uint32_t first = run->next;
    const size_t bytes_max = load->report.commits == 0 ? WRITE_FIRST_TXN_BYTES : WRITE_TXN_BYTES;
    meshsync_status status = meshsync_txn_explain(txn, load->options.lineage, &load->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_load(txn, load->report.id, &load->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_ttl(txn, load->options.ttl_ms, &load->error);
    }
    while (status == MESHSYNC_OK && run->next < load->rows_count &&
           run->next - first <
               WRITE_TXN_OPS /
                   (load->by_column && load->rows[run->next].removes ? WRITE_MAP_DELETE_OPS : 1) &&
           request->intents_count < WRITE_TXN_OPS && request->bytes.len < bytes_max) {
        status = write_next(run, txn);
    }
    status = status == MESHSYNC_OK ? write_record(run, txn, first) : status;
    msy_table_put_pause(txn);
    /* A row that did not fit starts the next transaction. */
    return status == MESHSYNC_E_LIMIT && run->next > first ? MESHSYNC_OK : status;
}

/* Waits for the running commit, if there is one. Its failure takes precedence over `status`. */
static meshsync_status write_wait(struct write_run *run, meshsync_status status)
{
    meshsync_token version = {.len = 0};
    if (run->commit.node == NULL) {
        return status;
    }
    const meshsync_status result = msy_load_commit_wait(&run->commit, &version, &run->load->error);
    if (result != MESHSYNC_OK) {
        return result;
    }
    write_committed(run, &version);
    return status == MESHSYNC_OK ? msy_load_progress(run->load) : status;
}

static meshsync_status write_commit(struct write_run *run, meshsync_txn *txn, bool last)
{
    struct msy_load *load = run->load;
    meshsync_txn *object = msy_load_txn(txn, NULL);
    const bool ends = run->next == load->rows_count;
    const meshsync_commit_options options = {.size = sizeof options,
                                             .ack = ends && last ? load->options.ack : 0,
                                             .mass = load->options.mass};
    meshsync_token version = {.len = 0};
    MSY_ASSERT(run->commit.node == NULL && run->done <= run->next);
    MSY_ASSERT(load->options.check_only == 0 && load->options.txn == NULL);
    run->started = run->next;
    object->work.request.bulk = object->work.request.bytes.len >= WRITE_BULK_BYTES;
    /* The first commit may create the table and record its columns, which the next one must see. */
    if (!ends && !run->direct && !msy_mirror_has_base(load) && load->report.commits > 0 &&
        object->work.request.intents_count > 0) {
        msy_load_commit_start(&run->commit, object, options.mass != 0);
        return MESHSYNC_OK;
    }
    run->direct = false;
    const meshsync_status status = meshsync_txn_commit(txn, &options, &version, &load->error);
    if (status == MESHSYNC_OK || version.len > 0) {
        write_committed(run, &version);
    }
    return status == MESHSYNC_OK ? msy_load_progress(load) : status;
}

static meshsync_status write_transactions(struct write_run *run, bool last)
{
    struct msy_load *load = run->load;
    meshsync_status status = MESHSYNC_OK;
    uint32_t tries = 0;
    do {
        meshsync_txn *txn = NULL;
        status = meshsync_txn_begin((meshsync_space *)load->space->handle, &txn, &load->error);
        status = status == MESHSYNC_OK ? write_fill(run, txn) : status;
        const bool waits = run->commit.node != NULL;
        status = write_wait(run, status);
        if (status == MESHSYNC_OK) {
            status = write_commit(run, txn, last);
            tries = status == MESHSYNC_E_CONFLICT ? tries + 1 : 0;
            if (tries > 0 && tries < WRITE_TRIES_MAX && msy_mirror_has_base(load)) {
                run->next = run->started = run->done; /* Compare the rows again. */
                status = MESHSYNC_OK;
            }
            continue;
        }
        meshsync_txn_abort(txn);
        if (status == MESHSYNC_E_CONFLICT && waits) {
            /* Another writer changed a row. Only a direct commit combines the two writes. */
            run->next = run->done;
            run->direct = true;
            status = MESHSYNC_OK;
        }
    } while (status == MESHSYNC_OK && run->next < load->rows_count);
    /* The writer thread must not answer into a `run` that is gone. */
    MSY_ASSERT(run->commit.node == NULL);
    MSY_ASSERT(status != MESHSYNC_OK || run->done == load->rows_count);
    return status;
}

static meshsync_status write_in_transaction(struct write_run *run)
{
    struct msy_load *load = run->load;
    meshsync_txn *txn = load->options.txn;
    meshsync_txn *object = msy_load_txn(txn, &load->error);
    if (object == NULL) {
        return load->error.status;
    }
    const uint64_t ttl_ms = object->ttl_ms;
    const uint64_t due_ms = object->due_ms;
    meshsync_status status = load->options.lineage != NULL
                                 ? meshsync_txn_explain(txn, load->options.lineage, &load->error)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !msy_load_id_of(txn, load->report.id)) {
        status = meshsync_txn_set_load(txn, load->report.id, &load->error);
    }
    if (status == MESHSYNC_OK && load->options.ttl_ms != 0) {
        status = meshsync_txn_set_ttl(txn, load->options.ttl_ms, &load->error);
    }
    run->due_ms = object->due_ms; /* A TTL replaces it. */
    while (status == MESHSYNC_OK && run->next < load->rows_count) {
        status = write_next(run, txn);
    }
    status = status == MESHSYNC_OK ? write_record(run, txn, 0) : status;
    msy_table_put_pause(txn);
    object->ttl_ms = ttl_ms;
    object->due_ms = due_ms;
    write_count(run, run->next);
    return status == MESHSYNC_OK ? msy_load_progress(load) : status;
}

/* Creates the table and the columns of an exact load that has no rows. */
static meshsync_status write_only_columns(struct write_run *run)
{
    struct msy_load *load = run->load;
    meshsync_txn *txn = load->options.txn;
    meshsync_error *error = &load->error;
    meshsync_status status = msy_table_create(run->table, error);
    if (status == MESHSYNC_OK && txn != NULL) {
        status = write_in_transaction(run);
    } else if (status == MESHSYNC_OK) {
        status = meshsync_txn_begin((meshsync_space *)load->space->handle, &txn, error);
        status = status == MESHSYNC_OK ? write_fill(run, txn) : status;
    }
    meshsync_txn *object = status == MESHSYNC_OK ? msy_load_txn(txn, NULL) : NULL;
    status = status == MESHSYNC_OK ? msy_table_add_known(run->table, object, error) : status;
    status = status == MESHSYNC_OK ? msy_table_record_untyped(run->table, object, error) : status;
    status =
        status == MESHSYNC_OK ? msy_form_record(load->form, run->table, object, error) : status;
    if (load->options.txn == NULL && status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
    }
    return load->options.txn == NULL && status == MESHSYNC_OK ? write_commit(run, txn, true)
                                                              : status;
}

meshsync_status msy_load_write(struct msy_load *load, bool last)
{
    struct write_run run = {.load = load,
                            .last = last,
                            .defers = !last && load->options.duplicates == MESHSYNC_DUPLICATES_LAST,
                            .typed = {.columns = {load->columns, load->columns_count},
                                      .cells = load->cells,
                                      .quoted = load->quoted,
                                      .rewrite = load->options.rewrite != 0,
                                      .keep_nan = load->options.keep_nan != 0}};
    struct write_repeat repeat = {.first = 0};
    if (load->rows_count > 0) {
        msy_load_sort(load->rows, load->rows_count);
    }
    meshsync_status status = write_unique(load, last, &repeat);
    if (status == MESHSYNC_OK && repeat.second.key != NULL &&
        load->options.duplicates == MESHSYNC_DUPLICATES_REFUSE) {
        char where[MSY_LOAD_WHERE_BYTES];
        status = msy_fail(&load->error, MESHSYNC_E_INVALID,
                          "the key is repeated from %s: choose a unique key, or set duplicates",
                          msy_load_where(load, repeat.first, where));
        return msy_load_fail(load, status, msy_load_place_of(load, &repeat.second),
                             msy_load_key(&repeat.second), NULL);
    }
    status = status == MESHSYNC_OK ? msy_mirror_survey(load, last) : status;
    const bool only_columns = load->rows_count == 0 && last && load->options.exact != 0 &&
                              load->form != NULL && load->form->changed;
    if (load->rows_count == 0 && !only_columns && !(last && msy_mirror_drops(load))) {
        return status;
    }
    if (status == MESHSYNC_OK && load->options.check_only != 0) {
        write_count(&run, load->rows_count);
        return MESHSYNC_OK;
    }
    status =
        status == MESHSYNC_OK ? msy_table_acquire(load->table, &run.table, &load->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        load->form != NULL && load->options.txn == NULL ? write_categories_ahead(&run) : status;
    status = status != MESHSYNC_OK       ? status
             : only_columns              ? write_only_columns(&run)
             : load->options.txn != NULL ? write_in_transaction(&run)
                                         : write_transactions(&run, last);
    if (load->form != NULL && load->rows_count > 0) {
        msy_form_settle(load->form);
    }
    return msy_table_release(run.table, status);
}
