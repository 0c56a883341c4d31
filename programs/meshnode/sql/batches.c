/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns that a plan uses in batches. The row reader of rows.c handles any other row
 * when the cursor reaches it, so errors do not depend on batches. */
#include <math.h>
#include <string.h>

#include "base/cell_kinds.h"
#include "sql/sql.h"

enum {
    BATCHES_ROWS_MAX = 512, /* Makes the cost of a call and of reading the clock negligible. */
    BATCHES_CHECK_ROWS = 64,
    BATCHES_USED_BITS = 63 /* The last bit of SQLite's mask stands for all further columns. */
};

static int batches_pick(void *user, const meshsync_column *column)
{
    const struct sql_picks *picks = user;
    const int place = sql_table_find(picks->table, column);
    if (place < 0 || picks->cells[place] < 0) {
        return place < 0 ? MSY_PICK_REFUSE : MSY_PICK_SKIP;
    }
    return memcmp(&column->type, &picks->table->columns[place].type, sizeof column->type) == 0
               ? picks->cells[place]
               : MSY_PICK_REFUSE;
}

bool sql_plan_picks(struct sql_table *table, struct sql_plan *plan)
{
    if (plan->picked) {
        return true;
    }
    plan->picked = true;
    if (table->query->by_row || table->parts->handle == NULL || !table->has_columns ||
        table->mixed_keys || table->by_column) {
        return true;
    }
    table->query->batched = true;
    struct sql_picks *picks =
        sqlite3_malloc64(sizeof *picks + (size_t)table->count * sizeof *picks->cells);
    if (picks == NULL) {
        return false;
    }
    *picks = (struct sql_picks){.picker = {.pick = batches_pick, .user = picks}, .table = table};
    for (int i = 0; i < table->count; i++) { /* A column precedes its exact text. */
        const int source = table->columns[i].source;
        picks->cells[i] = MSY_PICK_SKIP;
        if ((plan->used >> (i < BATCHES_USED_BITS ? i : BATCHES_USED_BITS) & 1) == 0 ||
            source == table->space_column || source == table->value_column) {
            continue;
        }
        if (picks->cells[source] < 0) {
            picks->cells[source] = (int)picks->picker.cells_count++;
        }
    }
    memcpy(picks->picker.key_cells, picks->cells, (size_t)table->key_count * sizeof *picks->cells);
    plan->picks = picks;
    return true;
}

bool sql_tuple_has(const struct sql_picks *picks, int column)
{
    const struct sql_table *table = picks->table;
    const int source = table->columns[column].source;
    return picks->cells[source] >= 0 || source == table->space_column ||
           source == table->value_column;
}

static bool batches_other_value(const struct sql_picks *picks, const struct sql_place *at,
                                int column, struct sql_buffer *room, struct sql_value *out)
{
    struct sql_table *table = picks->table;
    const int source = table->columns[column].source;
    union msy_tuple_value value;
    meshsync_cell cell = {.type.kind = MESHSYNC_KIND_NULL};
    if (source == table->space_column) {
        cell = meshsync_cell_string(NULL, table->parts[at->part].name);
    } else if (source != table->value_column &&
               msy_tuple_cell(at->tuple, picks->cells[source], &value)) {
        cell.type = table->columns[source].type;
        if (msy_tuple_has_bytes(&cell.type)) {
            cell.bytes = (meshsync_bytes){at->tuple + value.bytes.at, value.bytes.len};
        } else if (cell.type.kind >= MESHSYNC_KIND_F2 && cell.type.kind <= MESHSYNC_KIND_F8) {
            cell.real = value.real;
        } else {
            cell.integer = value.integer;
        }
    }
    return sql_cell_value(table, column, &cell, room, out);
}

bool sql_tuple_value(const struct sql_picks *picks, const struct sql_place *at, int column,
                     struct sql_buffer *room, struct sql_value *out)
{
    const meshsync_type *type = &picks->table->columns[column].type;
    union msy_tuple_value value;
    /* The commonest types need no conversion. */
    if (picks->cells[column] >= 0 && type->dims_count == 0) {
        if (!msy_tuple_cell(at->tuple, picks->cells[column], &value)) {
            *out = (struct sql_value){.type = SQLITE_NULL};
            return true;
        }
        if (type->kind < MESHSYNC_KIND_U8) {
            *out = (struct sql_value){.type = SQLITE_INTEGER, .integer = value.integer};
            return true;
        }
        if (type->kind == MESHSYNC_KIND_F8 && !isnan(value.real)) {
            *out = (struct sql_value){.type = SQLITE_FLOAT, .real = value.real};
            return true;
        }
        if (type->kind == MESHSYNC_KIND_STR) {
            *out = (struct sql_value){.type = SQLITE_TEXT,
                                      .bytes = {at->tuple + value.bytes.at, value.bytes.len}};
            return true;
        }
    }
    return batches_other_value(picks, at, column, room, out);
}

void sql_reader_close(struct sql_reader *reader)
{
    meshsync_scan_close(reader->scan);
    reader->scan = NULL;
    reader->next = reader->end = NULL;
}

void sql_reader_free(struct sql_reader *reader)
{
    sql_reader_close(reader);
    sqlite3_free(reader->batch);
}

bool sql_reader_open(struct sql_reader *reader, struct sql_table *table,
                     const struct sql_plan *plan, const struct sql_range *range)
{
    const bool descending = plan->descending;
    sql_reader_close(reader);
    reader->picks = plan->picks;
    if (reader->picks != NULL) {
        reader->batch =
            reader->batch != NULL ? reader->batch : sqlite3_malloc(sizeof *reader->batch);
        if (reader->batch == NULL) {
            return false;
        }
        reader->batch->rows_max =
            1; /* It doubles, so that a scan that stops early wastes little. */
        reader->batch->status = MESHSYNC_OK;
    }
    return range == NULL ? sql_scan(table, descending, NULL, NULL, &reader->scan)
                         : sql_scan(table, descending, descending ? &range->high : &range->low,
                                    descending ? NULL : &range->high, &reader->scan);
}

bool sql_reader_fill(struct sql_reader *reader, meshsync_table_row *row)
{
    struct sql_table *table = reader->picks->table;
    struct sql_query *query = table->query;
    struct msy_batch *batch = reader->batch;
    if (!sql_row_begin(query) || (batch->rows_max >= BATCHES_CHECK_ROWS && !sql_alive(query))) {
        return false;
    }
    msy_batch_read(table->handle, reader->scan, &reader->picks->picker, batch, row);
    reader->next = batch->data;
    reader->end = batch->data + batch->len;
    batch->rows_max *= batch->len > 0 && batch->rows_max < BATCHES_ROWS_MAX ? 2 : 1;
    return true;
}

bool sql_reader_next(struct sql_reader *reader, struct sql_table *table, const uint8_t **tuple)
{
    struct sql_query *query = table->query;
    struct msy_batch *batch = reader->batch;
    *tuple = NULL;
    if (reader->picks == NULL) {
        return sql_row_next(table, reader->scan);
    }
    if (reader->next == reader->end && batch->status == MESHSYNC_OK) {
        if (!sql_reader_fill(reader, &query->row.stored)) {
            return false;
        }
        if (batch->len == 0 && batch->status == MESHSYNC_OK) {
            return sql_row_finish(table, query->row.stored.key);
        }
    }
    if (reader->next == reader->end) {
        return batch->status != MESHSYNC_E_END &&
               sql_fail(query, batch->status, "%s", batch->error.message);
    }
    const uint8_t *next = reader->next;
    reader->next += msy_tuple_head(next).size;
    return sql_tuple_reach(table, next, tuple);
}

bool sql_tuple_reach(struct sql_table *table, const uint8_t *tuple, const uint8_t **regular)
{
    *regular = msy_tuple_head(tuple).regular ? tuple : NULL;
    return *regular != NULL || sql_row_get(table, msy_tuple_key(tuple));
}
