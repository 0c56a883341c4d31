/* SPDX-License-Identifier: Apache-2.0 */
/* Loads an Arrow stream into a table: reads its batches, makes the keys and checks the values. */
#include "table/load.h"

#include <math.h>
#include <stdio.h>

#include "api/check_arguments.h"
#include "base/dynamic_array.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "state/read_set.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/checker.h"
#include "table/handle.h"
#include "table/key_encoding.h"
#include "table/load_mirror.h"
#include "table/retype.h"
#include "table/row_encoding.h"
#include "table/table.h"

enum {
    /* A group ends at the first of these limits. Together they bound the memory of a load. */
    LOAD_GROUP_ROWS_MAX = 1 << 21,
    LOAD_GROUP_KEY_BYTES_MAX = 48 << 20,
    LOAD_GROUP_BATCHES_MAX = 4096,
    /* This limit applies only between batches, because a batch is in memory anyway. */
    LOAD_GROUP_CELL_BYTES_MAX = 48 << 20,
    LOAD_PROGRESS_ROWS = 16384
};
enum { LOAD_CHECK_IF_LARGE = 2 }; /* See check_only in meshsync_load_options. */

/* ---- Errors ---- */

/* Reports a failure together with what was written. If both do not fit, the cause is shortened. */
static meshsync_status load_report_failure(const struct msy_load *load, meshsync_status status,
                                           meshsync_error *error)
{
    char written[96] = "; nothing was written";
    const bool explained = load->error.status == status && status != MESHSYNC_E_NO_MEMORY;
    const char *cause = explained ? load->error.message : meshsync_strerror(status);
    const unsigned long long rows =
        load->options.check_only != 0
            ? 0
            : load->report.rows - load->report.unchanged + load->report.removed;
    if (rows > 0) {
        (void)snprintf(written, sizeof written, "; %llu %s written: %s%s", rows,
                       rows == 1 ? "row was" : "rows were",
                       load->options.txn != NULL ? "abort the transaction" : "undo load ",
                       load->options.txn != NULL ? "" : load->report.id);
    }
    size_t len = strnlen(cause, MSY_ERROR_REASON_AT - 1 - strlen(written));
    while (((uint8_t)cause[len] & 0xC0) == 0x80) { /* Do not split a character. */
        len--;
    }
    (void)msy_fail_from(error, status, explained ? &load->error : NULL, "%.*s%s", (int)len, cause,
                        written);
    if (error != NULL && explained) {
        error->system_errno = load->error.system_errno;
    }
    return status;
}

/* ---- Keys ---- */

static bool load_is_text(int32_t kind)
{
    return kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES;
}

/* `part` is the column of a typed key, or NULL. A typed key can hold an empty string. */
static bool load_key_is_missing(const meshsync_cell *cell, const meshsync_column *part)
{
    const bool holds_empty = part != NULL && load_is_text(part->type.kind);
    switch (msy_type_is_scalar(&cell->type) ? cell->type.kind : -1) {
    case MESHSYNC_KIND_NULL: return true;
    case MESHSYNC_KIND_F2:
    case MESHSYNC_KIND_F4:
    case MESHSYNC_KIND_F8: return isnan(cell->real);
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_BYTES: return cell->bytes.len == 0 && !holds_empty;
    case MESHSYNC_KIND_JSON:
        return msy_bytes_equal(cell->bytes, msy_key_name("null")) ||
               msy_bytes_equal(cell->bytes, msy_key_name("\"\""));
    default: return false;
    }
}

static meshsync_status load_key_too_long(struct msy_load *load)
{
    return msy_fail(&load->error, MESHSYNC_E_LIMIT,
                    "the key is longer than %d bytes: choose other key columns",
                    MESHSYNC_PATH_BYTES_MAX - 2);
}

static meshsync_status load_key_text(struct msy_load *load, meshsync_cell *cell, bool first)
{
    const meshsync_type type = cell->type;
    if (!msy_type_is_scalar(&type)) {
        return msy_fail(&load->error, MESHSYNC_E_TYPE, "a list cannot be a key");
    }
    meshsync_status status =
        type.kind == MESHSYNC_KIND_I8
            ? MESHSYNC_OK
            : msy_cell_convert(cell, &type, &load->reader.arena, cell, &load->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = first ? MESHSYNC_OK : msy_buf_append_u8(&load->key, '/');
    status = status == MESHSYNC_OK ? msy_cell_text(cell, &load->key) : status;
    if (status == MESHSYNC_E_TYPE) {
        return msy_fail(&load->error, status, "an object or a list cannot be a key");
    }
    return status == MESHSYNC_E_LIMIT ? load_key_too_long(load) : status;
}

/* Checks the part of a joined key that starts at `start`. If text could follow a part that contains
 * the separator, "x/y" and "z" would get the same key as "x" and "y/z". */
static meshsync_status load_check_part(struct msy_load *load, const meshsync_cell *cell,
                                       size_t start, bool *separated)
{
    if (!load_is_text(cell->type.kind) &&
        (cell->type.kind != MESHSYNC_KIND_JSON || cell->bytes.data[0] != '"')) {
        return MESHSYNC_OK;
    }
    if (*separated) {
        return msy_fail(
            &load->error, MESHSYNC_E_INVALID,
            "an earlier part of the key contains \"/\", which also joins the parts, "
            "so other rows could get this key: use a typed key, or join the parts yourself");
    }
    *separated = memchr(load->key.data + start, '/', load->key.len - start) != NULL;
    return MESHSYNC_OK;
}

/* From 2^digits on, several integers round to one float, so it may no longer be the record's id. */
static meshsync_status load_check_float(struct msy_load *load, const meshsync_cell *cell,
                                        const meshsync_column *part)
{
    const int32_t kind = cell->type.kind;
    const int digits = kind == MESHSYNC_KIND_F8 ? 53 : kind == MESHSYNC_KIND_F4 ? 24 : 11;
    if (!msy_type_is_scalar(&cell->type) || (part != NULL && msy_kind_is_float(part->type.kind)) ||
        !isfinite(cell->real) || fabs(cell->real) < (double)(UINT64_C(1) << digits)) {
        return MESHSYNC_OK;
    }
    return msy_fail(&load->error, MESHSYNC_E_INVALID,
                    "a float of 2^%d or more may be a rounded id: read the ids as integers or "
                    "text, or give the table a typed float key",
                    digits);
}

/* Makes a row's key in load->key. It is left empty if the key is missing and the row is skipped. */
static meshsync_status load_key(struct msy_load *load, struct msy_load_place at)
{
    const bool typed = load->typed_key->name != NULL;
    const meshsync_bytes none = {NULL, 0};
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len = 0;
    bool separated = false;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&load->key);
    if (load->options.generate_keys != 0) {
        return msy_load_generate_key(load, at.batch->position + (uint64_t)at.index);
    }
    for (uint32_t i = 0; i < load->key_count; i++) {
        meshsync_cell *cell = &cells[typed ? i : 0];
        status = msy_load_read(load, at, load->key_inputs[i], cell);
        if (status == MESHSYNC_OK &&
            load_key_is_missing(cell, typed ? &load->typed_key[i] : NULL)) {
            msy_buf_reset(&load->key);
            if (load->options.skip_missing_keys != 0) {
                return MESHSYNC_OK;
            }
            status = msy_fail(&load->error, MESHSYNC_E_INVALID,
                              "the key is missing: fill it in, or set skip_missing_keys");
        }
        if (status == MESHSYNC_OK && msy_kind_is_float(cell->type.kind)) {
            status = load_check_float(load, cell, typed ? &load->typed_key[i] : NULL);
        }
        const size_t start = i > 0 ? load->key.len + 1 : 0;
        status = status == MESHSYNC_OK && !typed ? load_key_text(load, cell, i == 0) : status;
        if (status == MESHSYNC_OK && !typed && load->key_count > 1) {
            status = load_check_part(load, cell, start, &separated);
        }
        if (status != MESHSYNC_OK) {
            return msy_load_fail(load, status, at, none,
                                 load->input.children[load->key_inputs[i]].name);
        }
    }
    if (typed) {
        status = msy_key_encode(load->typed_key, cells, load->key_count, &load->reader.arena,
                                &load->key, &load->error);
        if (status == MESHSYNC_OK && load->form != NULL) {
            status = msy_form_check_key(
                load->form, (struct msy_columns){load->typed_key, load->key_count},
                msy_buf_bytes(&load->key), cells, &load->reader.arena, &load->error);
        }
    } else if (load->key.len > sizeof path / 2 - 2 && /* Encoding at most doubles the length. */
               !msy_path_append(path, &path_len, sizeof path, msy_buf_bytes(&load->key))) {
        status = load_key_too_long(load);
    }
    return status == MESHSYNC_OK ? status : msy_load_fail(load, status, at, none, NULL);
}

/* ---- Checking rows ---- */

/* Returns a lower bound of the stored size of a cell. */
static size_t load_cell_bytes(const meshsync_cell *cell)
{
    const int32_t kind = msy_type_is_scalar(&cell->type) ? cell->type.kind : MESHSYNC_KIND_NULL;
    size_t bytes = cell->bytes.len + (cell->items_count + 7) / 8 +
                   (msy_kind_is_float(kind) ? msy_kind_bytes(kind) : msy_kind_has_length(kind));
    for (uint64_t rest = (uint64_t)(cell->integer < 0 ? ~cell->integer : cell->integer); rest > 0;
         rest >>= 7) {
        bytes += 1;
    }
    for (size_t i = 0; i < cell->items_count; i++) {
        bytes += load_cell_bytes(&cell->items[i]);
    }
    return bytes;
}

/* Columns outlive their rows, for example if all rows were deleted. */
static void load_suggest_drop(struct msy_load *load)
{
    const meshsync_error cause = load->error;
    meshsync_table *table = NULL;
    if (load->options.txn != NULL || msy_table_acquire(load->table, &table, NULL) != MESHSYNC_OK) {
        return;
    }
    if (msy_table_has_only_columns(table)) {
        (void)msy_fail_from(&load->error, cause.status, &cause,
                            "%s; the table has no rows, so you can drop it to change its types",
                            cause.message);
    }
    (void)msy_table_release(table, MESHSYNC_OK);
}

/* Returns false if no change of type would hold the input of stored column i. */
static bool load_suggest_widen(struct msy_load *load, struct msy_load_place at, uint32_t i)
{
    const meshsync_error cause = load->error;
    const meshsync_type *type = &load->columns[i].type;
    meshsync_type wide = load->input.children[load->sources[i].input].type;
    const int32_t input_kind = wide.kind;
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    /* A file gives a vector as JSON text, whose length only the cell shows. */
    struct msy_arena *arena = &load->reader.arena;
    const meshsync_type list = {.kind = type->kind, .lists = 1};
    meshsync_cell converted;
    if (type->dims_count == 1 &&
        msy_load_read(load, at, load->sources[i].input, &converted) == MESHSYNC_OK &&
        msy_cell_convert(&converted, &list, arena, &converted, NULL) == MESHSYNC_OK) {
        wide = list;
    }
    const struct msy_arrow_field *field = NULL;
    meshsync_type grown = *type;
    if (msy_kind_has_members(type->kind) && load->options.add_columns == 0 &&
        msy_load_example(load, i, &field) == MESHSYNC_OK &&
        msy_form_grow_type(&grown, NULL, field, true) == MESHSYNC_OK &&
        !msy_type_equal(&grown, type)) {
        (void)msy_fail_from(&load->error, cause.status, &cause, "%s, or set add_columns",
                            cause.message);
        return true;
    }
    if (!msy_type_widen(&wide, type) || !msy_retype_widens(type, &wide)) {
        const int32_t reason = msy_error_reason(&cause);
        const bool member =
            (reason == MESHSYNC_REASON_MISFIT || reason == MESHSYNC_REASON_OUT_OF_RANGE) &&
            msy_kind_has_members(type->kind) && load->form != NULL &&
            msy_kind_has_members(input_kind);
        if (member) {
            (void)msy_fail_from(
                &load->error, cause.status, &cause,
                "%s; widen the member if it is too narrow, or load it under another name",
                cause.message);
        }
        return member;
    }
    (void)msy_fail_from(&load->error, cause.status, &cause,
                        "%s; to keep it, declare the column as %s and set widen", cause.message,
                        meshsync_type_format(&wide, text));
    return true;
}

/* Checks load->cells before any row of the group is written. */
static meshsync_status load_check_rules(struct msy_load *load, struct msy_load_place at,
                                        const bool *absent)
{
    meshsync_error reason;
    uint32_t count = 0;
    for (uint32_t i = 0; i < load->columns_count; i++) {
        if (absent == NULL || !absent[i]) {
            load->cells[count++] = load->cells[i];
        }
    }
    const struct msy_checked_row row = {
        .key = msy_buf_bytes(&load->key),
        .key_layout = msy_table_known(msy_handle_object(load->table, MSY_HANDLE_TABLE)),
        .writer = &((meshsync_table *)msy_handle_object(load->table, MSY_HANDLE_TABLE))->catalog,
        .cells = load->cells,
        .count = count,
        .partial = load->options.mode == MESHSYNC_ROW_UPDATE,
        .by_column = load->by_column};
    const meshsync_status status = msy_checker_check_row(load->checker, &row, &reason);
    if (status == MESHSYNC_E_REFUSED) {
        (void)msy_fail_because(&load->error, status, msy_checker_reason(&reason),
                               "the row breaks the rules: %s", reason.message);
    }
    return status == MESHSYNC_OK ? status : msy_load_fail(load, status, at, row.key, NULL);
}

static meshsync_status load_check_row(struct msy_load *load, struct msy_load_place at)
{
    size_t bytes = 0;
    const bool *absent = NULL;
    uint64_t due_ms = 0;
    meshsync_status status = MESHSYNC_OK;
    if (load->hidden_count > 0 && ((status = msy_load_absent(load, at, &absent)) != MESHSYNC_OK ||
                                   (status = msy_load_due(load, at, &due_ms)) != MESHSYNC_OK)) {
        return msy_load_fail(load, status, at, msy_buf_bytes(&load->key), NULL);
    }
    for (uint32_t i = 0; i < load->columns_count; i++) {
        struct msy_form_column *form = load->sources[i].form;
        if (load->sources[i].safe && load->checker == NULL && form == NULL) {
            continue;
        }
        status = msy_load_cell(load, at, i, false);
        const size_t cell_bytes = status == MESHSYNC_OK ? load_cell_bytes(&load->cells[i]) : 0;
        bytes = cell_bytes + (load->by_column ? 0 : bytes);
        load->cell_bytes += cell_bytes;
        if (bytes > MESHSYNC_VALUE_BYTES_MAX) {
            status =
                msy_fail(&load->error, MESHSYNC_E_LIMIT,
                         "the row is larger than %u bytes: split it", MESHSYNC_VALUE_BYTES_MAX);
        }
        if (status == MESHSYNC_E_TYPE && !load_suggest_widen(load, at, i)) {
            load_suggest_drop(load);
        }
        if (status == MESHSYNC_OK && form != NULL && (absent == NULL || !absent[i])) {
            status = msy_form_check(load->form, form, &load->cells[i], &load->error);
        }
        if (status != MESHSYNC_OK) {
            return msy_load_fail(load, status, at, msy_buf_bytes(&load->key),
                                 load->columns[i].name);
        }
    }
    load->cell_bytes += (load->input.children_count + load->reader.items) * sizeof(int64_t);
    if (status == MESHSYNC_OK && load->doubts.any) {
        status = msy_load_check_doubts(load, at);
    }
    if (status == MESHSYNC_OK && (load->guards || absent != NULL)) {
        status = msy_load_check_lacking(load, at, absent);
    }
    return status == MESHSYNC_OK && load->checker != NULL ? load_check_rules(load, at, absent)
                                                          : status;
}

static meshsync_status load_add_row(struct msy_load *load, struct msy_load_place at)
{
    const uint32_t row = load->rows_read++;
    msy_arrow_reader_reset(&load->reader);
    if (msy_arrow_is_null(&at.batch->array, at.index)) {
        (void)msy_fail(&load->error, MESHSYNC_E_INVALID,
                       "the key is missing: fill it in, or set skip_missing_keys");
        load->report.skipped += 1;
        return load->options.skip_missing_keys != 0
                   ? MESHSYNC_OK
                   : msy_load_fail(load, MESHSYNC_E_INVALID, at, msy_bytes(NULL, 0), NULL);
    }
    meshsync_status status = load_key(load, at);
    if (status == MESHSYNC_OK && load->key.len == 0) {
        load->report.skipped += 1;
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? load_check_row(load, at) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The check has counted the row's memory, which a skipped row takes too. */
    const uint64_t number = at.batch->position + (uint64_t)at.index;
    if (number / 8 < load->options.superseded_len &&
        (load->options.superseded[number / 8] >> number % 8 & 1) != 0) {
        load->report.skipped += 1;
        return MESHSYNC_OK;
    }
    uint8_t *key = (uint8_t *)msy_arena_take(&load->keys, load->key.len);
    if (key == NULL || !msy_array_grow(load->alloc, &load->rows, &load->rows_cap,
                                       load->rows_count + 1, sizeof *load->rows)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(key, load->key.data, load->key.len);
    load->key_bytes += load->key.len;
    load->rows[load->rows_count++] =
        (struct msy_load_row){.key = key,
                              .key_len = load->key.len & 0x3FFFu,
                              .row = row,
                              .batch = (load->batches_count - 1) & 0x1FFFu};
    return MESHSYNC_OK;
}

/* ---- Groups and batches ---- */

static void load_free_copies(struct msy_load *load, struct msy_load_copies *copies)
{
    msy_arena_fini(&copies->arena);
    msy_free(load->alloc, copies->items, copies->cap * sizeof *copies->items);
}

/* Starts a group with the rows that the last one deferred. They fit, because it held them too. */
static void load_carry(struct msy_load *load)
{
    load_free_copies(load, &load->carried);
    load->carried = load->deferred;
    load->deferred = (struct msy_load_copies){.count = 0};
    msy_arena_init(&load->deferred.arena, load->alloc);
    for (uint32_t i = 0; i < load->carried.count; i++) {
        const meshsync_bytes key = load->carried.items[i].key;
        load->rows[i] =
            (struct msy_load_row){.key = key.data, .key_len = key.len & 0x3FFFu, .row = i};
    }
    load->batches[0].row = load->rows_count = load->rows_read = load->carried.count;
}

/* Writes the group, and starts the next one at this index of the newest batch. */
static meshsync_status load_next_group(struct msy_load *load, int64_t index)
{
    msy_load_close_snapshot(load);
    load->options.check_only = load->options.check_only != 0;
    const meshsync_status status = msy_load_write(load, false);
    for (uint32_t i = 0; i + 1 < load->batches_count; i++) {
        msy_arrow_release(NULL, &load->batches[i].array);
    }
    load->batches[0] = load->batches[load->batches_count - 1];
    load->batches[0].first = index;
    load->batches_count = 1;
    load_carry(load);
    load->key_bytes = 0;
    load->cell_bytes = 0;
    msy_arena_reset(&load->keys);
    return status;
}

/* Adds the rows of the newest batch to the group. */
static meshsync_status load_batch(struct msy_load *load)
{
    const struct ArrowArray *array = &load->batches[load->batches_count - 1].array;
    const int64_t length = array->length;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_load_check_batch(load, array)) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "an Arrow batch of the input does not match its schema");
    }
    if (load->key_count == 0 && load->options.generate_keys == 0) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID, "the input's rows have no columns");
    }
    status = msy_load_define(load, array);
    if (status == MESHSYNC_OK && !load->holds &&
        (load->cell_bytes >= LOAD_GROUP_CELL_BYTES_MAX ||
         load->batches_count > LOAD_GROUP_BATCHES_MAX)) {
        status = load_next_group(load, 0);
    }
    for (int64_t i = 0; i < length && status == MESHSYNC_OK; i++) {
        if ((load->rows_read == LOAD_GROUP_ROWS_MAX ||
             load->key_bytes >= LOAD_GROUP_KEY_BYTES_MAX) &&
            !load->holds) {
            status = load_next_group(load, i);
        }
        if (status == MESHSYNC_OK) {
            status = load_add_row(
                load, (struct msy_load_place){&load->batches[load->batches_count - 1], i});
        }
        if (status == MESHSYNC_OK && (i + 1) % LOAD_PROGRESS_ROWS == 0) {
            msy_load_close_snapshot(load);
            status = msy_load_progress(load);
        }
    }
    msy_load_close_snapshot(load);
    return status;
}

static meshsync_status load_stream_failed(struct msy_load *load, struct ArrowArrayStream *stream)
{
    const char *cause = stream->get_last_error != NULL ? stream->get_last_error(stream) : NULL;
    char shown[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    msy_text_escape(cause != NULL ? cause : "the input stream failed", shown, sizeof shown);
    return msy_fail(&load->error, MESHSYNC_E_INVALID, "%s", shown);
}

static meshsync_status load_batches(struct msy_load *load, struct ArrowArrayStream *stream)
{
    for (uint64_t position = 0;;) {
        struct msy_load_batch batch = {.row = load->rows_read, .position = position};
        if (!msy_array_grow(load->alloc, &load->batches, &load->batches_cap,
                            load->batches_count + 1, sizeof batch)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (stream->get_next(stream, &batch.array) != 0) {
            return load_stream_failed(load, stream);
        }
        if (batch.array.release == NULL) {
            load->options.check_only %= LOAD_CHECK_IF_LARGE; /* It has stayed one group. */
            load->report.checked_only = load->options.check_only != 0;
            return msy_load_write(load, true);
        }
        meshsync_status status = MESHSYNC_OK;
        if (batch.array.length == 0) {
            if (msy_load_check_batch(load, &batch.array)) {
                status = msy_load_define(load, &batch.array);
            }
            msy_arrow_release(NULL, &batch.array);
        } else {
            load->batches[load->batches_count++] = batch;
            position += (uint64_t)batch.array.length;
            status = load_batch(load);
        }
        status = status == MESHSYNC_OK ? msy_load_progress(load) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

/* The caller's handle is in use only at the start and the end, so the stream and the progress
 * callback may read through it. */
static meshsync_status load_check_target(const char *name, meshsync_error *error)
{
    const struct msy_collection_traits *traits = msy_collection_traits(msy_key_name(name));
    return traits->importable == MSY_IMPORTABLE_ALWAYS
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED, "\"%s\" is an internal collection; %s", name,
                          traits->remedy);
}

static meshsync_status load_run(struct msy_load *load, meshsync_table *handle,
                                struct ArrowArrayStream *stream)
{
    meshsync_table *table = NULL;
    if (stream->get_schema(stream, &load->schema) != 0) {
        load->schema.release = NULL;
        return load_stream_failed(load, stream);
    }
    meshsync_status status = msy_load_hide_columns(load);
    status = status == MESHSYNC_OK ? msy_table_acquire(handle, &table, &load->error) : status;
    if (status == MESHSYNC_OK) {
        const meshsync_txn *txn =
            load->options.txn != NULL ? msy_load_txn(load->options.txn, NULL) : NULL;
        status = load_check_target(msy_table_name(table), &load->error);
        status = status == MESHSYNC_OK ? msy_mirror_plan(load, table) : status;
        if (status == MESHSYNC_OK && (txn == NULL || !txn->unchecked)) {
            status = msy_checker_current(load->space, &load->rules_view,
                                         msy_key_name(msy_table_name(table)), &load->checker,
                                         &load->error);
        }
        status = msy_table_release(table, status);
    }
    msy_load_close_snapshot(load);
    status = status == MESHSYNC_OK ? load_batches(load, stream) : status;
    msy_load_close_snapshot(load);
    if (status == MESHSYNC_OK && load->options.check_only == 0) {
        status = msy_mirror_save(load);
    }
    if ((load->report.rows | load->options.exact) > 0 && load->options.check_only == 0 &&
        msy_table_acquire(handle, &table, NULL) == MESHSYNC_OK) {
        const meshsync_status learned = msy_table_release(
            table, msy_table_learn(table, status == MESHSYNC_OK ? &load->error : NULL));
        status = status == MESHSYNC_OK ? learned : status;
    }
    return status;
}

static void load_init(struct msy_load *load, meshsync_space *space)
{
    const struct msy_entropy *entropy = &space->node->entropy;
    load->space = space;
    load->alloc = &space->node->alloc;
    load->earlier.alloc = load->alloc;
    entropy->fill(entropy->user, load->earlier.seed, sizeof load->earlier.seed);
    msy_arena_init(&load->plan, load->alloc);
    msy_arena_init(&load->keys, load->alloc);
    msy_arena_init(&load->carried.arena, load->alloc);
    msy_arena_init(&load->deferred.arena, load->alloc);
    msy_arrow_reader_init(&load->reader, load->alloc, &load->error);
    msy_buf_init(&load->doubts.key, load->alloc, MESHSYNC_PATH_BYTES_MAX / 2);
    msy_buf_init(&load->key, load->alloc, (size_t)2 * MESHSYNC_PATH_BYTES_MAX);
    if (load->options.txn == NULL || !msy_load_id_of(load->options.txn, load->report.id)) {
        msy_load_new_id(space->node, load->report.id);
    }
}

static void load_fini(struct msy_load *load)
{
    for (uint32_t i = 0; i < load->batches_count; i++) {
        msy_arrow_release(NULL, &load->batches[i].array);
    }
    msy_mirror_free(load);
    msy_txn_free_rules_view(&load->rules_view);
    meshsync_table_close(load->table);
    msy_form_free(load->form);
    load->schema.n_children += load->hidden_count;
    msy_arrow_release(&load->schema, NULL);
    msy_free(load->alloc, load->batches, load->batches_cap * sizeof *load->batches);
    msy_free(load->alloc, load->rows, load->rows_cap * sizeof *load->rows);
    msy_name_index_fini(&load->input_names, load->alloc);
    msy_key_set_fini(&load->earlier);
    msy_buf_fini(&load->key);
    msy_buf_fini(&load->doubts.key);
    msy_arrow_reader_fini(&load->reader);
    load_free_copies(load, &load->carried);
    load_free_copies(load, &load->deferred);
    msy_arena_fini(&load->keys);
    msy_arena_fini(&load->plan);
}

static meshsync_status load_options(const meshsync_load_options *given,
                                    meshsync_load_options *options, meshsync_error *error)
{
    const meshsync_status status =
        given != NULL ? msy_check_read_sized(given, options, sizeof *options, "options", error)
                      : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (options->key == NULL && options->key_count > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "options: key_count is set, but key is NULL");
    }
    if (options->superseded_len > 0 &&
        (options->superseded == NULL || options->duplicates != MESHSYNC_DUPLICATES_LAST)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: superseded_len needs superseded and MESHSYNC_DUPLICATES_LAST");
    }
    if ((uint32_t)options->mode > MESHSYNC_ROW_UPDATE ||
        (uint32_t)options->duplicates > MESHSYNC_DUPLICATES_LAST ||
        (uint32_t)(options->skip_missing_keys | options->add_columns) > 1 ||
        (uint32_t)options->check_only > LOAD_CHECK_IF_LARGE ||
        (options->mass | options->rewrite | options->keep_nan | options->generate_keys |
         options->exact | options->mirror | options->checked | options->overwrite) > 1 ||
        options->ack < MESHSYNC_ACK_QUEUED) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: mode, duplicates, ack or a flag is outside its range");
    }
    if (options->mirror == 0
            ? options->base.len > 0 || options->base_version != NULL || options->save_base != NULL
            : options->base.len > 0 && options->base.data == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "options: a base needs mirror, and its data");
    }
    return options->txn != NULL && (options->ack != 0 || options->mass > options->mirror)
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "options: with txn, pass ack and mass to meshsync_txn_commit()")
               : MESHSYNC_OK;
}

meshsync_status meshsync_table_load(meshsync_table *table, struct ArrowArrayStream *stream,
                                    const meshsync_load_options *options,
                                    meshsync_load_report *report, meshsync_error *error)
{
    struct msy_load load = {.options = {.size = sizeof load.options},
                            .report = {.size = sizeof load.report}};
    meshsync_table *object = NULL;
    meshsync_status status = msy_check_result(report, "report", error);
    if (status == MESHSYNC_OK && report != NULL) {
        status = msy_check_write_sized(report, &load.report, sizeof load.report, "report", error);
    }
    if (status == MESHSYNC_OK && (stream == NULL || stream->release == NULL ||
                                  stream->get_schema == NULL || stream->get_next == NULL)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the stream is NULL or was released");
    }
    status = status == MESHSYNC_OK ? load_options(options, &load.options, error) : status;
    status = status == MESHSYNC_OK ? msy_table_acquire(table, &object, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_space *space = msy_table_space(object);
    status = msy_table_release(object, msy_check_enter(space->node, error));
    if (status != MESHSYNC_OK) {
        return status;
    }
    load_init(&load, space);
    status = load_run(&load, table, stream);
    load_fini(&load);
    msy_progress_leave(&space->node->progress);
    if (report != NULL) {
        (void)msy_check_write_sized(report, &load.report, sizeof load.report, "report", NULL);
    }
    return status == MESHSYNC_OK ? status : load_report_failure(&load, status, error);
}
