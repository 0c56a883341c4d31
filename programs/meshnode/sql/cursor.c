/* SPDX-License-Identifier: Apache-2.0 */
/* The virtual table. SQLite builds no automatic index on one, so a plan that keeps scanning builds
 * a hash index of its own, which keeps joins and correlated subqueries from being quadratic. */
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "reader/cells.h"
#include "sql/scalars.h"

enum {
    CURSOR_CHEAP_ROWS = 8,     /* An index does not pay for scans this short, or this few. */
    CURSOR_ROWS_PER_LOOKUP = 8 /* Holding this many rows costs about as much as one lookup. */
};

struct cursor_table {
    sqlite3_vtab base;
    struct sql_table *table;
};

/* A copy, because the reads of other cursors end the lifetime of this cursor's row. */
struct cursor_cell {
    uint64_t step;
    struct sql_value value;
    struct sql_buffer room;
};

struct cursor {
    sqlite3_vtab_cursor base;
    struct sql_table *table;
    struct sql_plan *plan;
    struct sql_range range;
    struct sql_reader reader; /* Without a scan, the rows are those from `match` on. */
    uint32_t match;           /* A row of plan->by_values, or 0. */
    struct sql_place at;      /* Has no tuple if the row reader has read the row. */
    uint32_t parts_end;       /* The end of the parts to scan. */
    struct sql_path path;     /* Of a row without a tuple. */
    uint64_t step;
    bool ended;
    struct cursor_cell cells[];
};

static int cursor_connect(sqlite3 *db, void *table, int argc, const char *const *argv,
                          sqlite3_vtab **out, char **error)
{
    (void)db, (void)argc, (void)argv, (void)error;
    struct cursor_table *own =
        sql_table_declare(table) == SQLITE_OK ? sqlite3_malloc(sizeof *own) : NULL;
    if (own == NULL) {
        return SQLITE_ERROR;
    }
    *own = (struct cursor_table){.table = table};
    *out = &own->base;
    return SQLITE_OK;
}

static int cursor_disconnect(sqlite3_vtab *base)
{
    sqlite3_free(base);
    return SQLITE_OK;
}

static int cursor_best_index(sqlite3_vtab *base, sqlite3_index_info *info)
{
    return sql_plan(((struct cursor_table *)base)->table, info);
}

static int cursor_open(sqlite3_vtab *base, sqlite3_vtab_cursor **out)
{
    struct sql_table *table = ((struct cursor_table *)base)->table;
    const size_t size = sizeof(struct cursor) + (size_t)table->count * sizeof(struct cursor_cell);
    struct cursor *cursor = sqlite3_malloc64(size);
    if (cursor == NULL) {
        return SQLITE_NOMEM;
    }
    memset(cursor, 0, size);
    cursor->table = table;
    cursor->ended = true;
    *out = &cursor->base;
    return SQLITE_OK;
}

static int cursor_close(sqlite3_vtab_cursor *base)
{
    struct cursor *cursor = (struct cursor *)base;
    sql_reader_free(&cursor->reader);
    cursor->table->query->row.reader = NULL;
    for (int i = 0; i < cursor->table->count; i++) {
        sqlite3_free(cursor->cells[i].room.data);
    }
    sqlite3_free(cursor);
    return SQLITE_OK;
}

static int cursor_arrive(struct cursor *cursor, bool found)
{
    struct sql_query *query = cursor->table->query;
    cursor->ended = !found;
    cursor->step++;
    if (found && cursor->at.tuple == NULL) {
        cursor->path.len = query->row.path.len;
        memcpy(cursor->path.data, query->row.path.data, cursor->path.len);
        query->row.reader = cursor;
    }
    return query->status == MESHSYNC_OK && !query->again ? SQLITE_OK : SQLITE_ERROR;
}

static meshsync_bytes cursor_path(const struct cursor *cursor)
{
    return cursor->at.tuple != NULL ? msy_tuple_key(cursor->at.tuple)
                                    : sql_path_bytes(&cursor->path);
}

static bool cursor_scan(struct cursor *cursor)
{
    sql_select_part(cursor->table, cursor->at.part);
    return sql_reader_open(&cursor->reader, cursor->table, cursor->plan, &cursor->range);
}

/* Reads the next row of the scan, which continues in the following parts. */
static bool cursor_advance(struct cursor *cursor)
{
    const struct sql_query *query = cursor->table->query;
    sql_select_part(cursor->table, cursor->at.part);
    do {
        cursor->plan->scanned_rows++;
        if (sql_reader_next(&cursor->reader, cursor->table, &cursor->at.tuple)) {
            return true;
        }
    } while (query->status == MESHSYNC_OK && !query->again &&
             ++cursor->at.part < cursor->parts_end && cursor_scan(cursor));
    return false;
}

/* A descending scan has no end of its own. */
static bool cursor_in_range(const struct cursor *cursor)
{
    return !cursor->plan->descending ||
           msy_bytes_compare(cursor->at.tuple != NULL ? msy_tuple_key(cursor->at.tuple)
                                                      : cursor->table->query->row.stored.key,
                             sql_path_bytes(&cursor->range.low)) >= 0;
}

static __attribute__((noinline)) int cursor_move(struct cursor *cursor)
{
    if (cursor->reader.scan != NULL) {
        return cursor_arrive(cursor, cursor_advance(cursor) && cursor_in_range(cursor));
    }
    if (cursor->match == 0) {
        return cursor_arrive(cursor, false);
    }
    cursor->at = sql_index_take(&cursor->plan->by_values, &cursor->match);
    sql_select_part(cursor->table, cursor->at.part);
    return cursor_arrive(cursor,
                         sql_tuple_reach(cursor->table, cursor->at.tuple, &cursor->at.tuple));
}

static int cursor_next(sqlite3_vtab_cursor *base)
{
    struct cursor *cursor = (struct cursor *)base;
    struct sql_reader *reader = &cursor->reader;
    if (reader->next == reader->end || !msy_tuple_head(reader->next).regular) {
        return cursor_move(cursor);
    }
    cursor->plan->scanned_rows++;
    cursor->at.tuple = reader->next;
    reader->next += msy_tuple_head(reader->next).size;
    return cursor_arrive(cursor, cursor_in_range(cursor));
}

/* Reads the row with the key that the range fixes, from memory once that pays. */
static bool cursor_look_up(struct cursor *cursor)
{
    struct sql_table *table = cursor->table;
    struct sql_plan *plan = cursor->plan;
    const meshsync_bytes key = sql_path_bytes(&cursor->range.low);
    if (plan->picks != NULL && plan->by_key.buckets == NULL &&
        ++plan->lookups > CURSOR_CHEAP_ROWS &&
        (double)plan->lookups * CURSOR_ROWS_PER_LOOKUP > table->rows) {
        if (!sql_index_keys(table, plan)) {
            return false;
        }
        sql_select_part(table, cursor->at.part);
    }
    const uint8_t *tuple =
        plan->by_key.buckets != NULL ? sql_index_get(&plan->by_key, cursor->at.part, key) : NULL;
    return tuple != NULL ? sql_tuple_reach(table, tuple, &cursor->at.tuple)
                         : !plan->has_all_keys && sql_row_get(table, key);
}

/* Selects the rows by the index, and returns true, if they are fewer than a scan would read. */
static bool cursor_use_index(struct cursor *cursor, sqlite3_value **values)
{
    struct sql_plan *plan = cursor->plan;
    const bool bounded = cursor->range.low.len > 0 || cursor->range.high.len > 0;
    bool narrows = false;
    for (int i = 0; i < plan->terms_count; i++) {
        const struct sql_term *term = &plan->terms[i];
        narrows |= sql_is_equality(term->op) && (cursor->parts_end - cursor->at.part > 1 ||
                                                 (term->column >= cursor->range.equalities &&
                                                  term->column != cursor->table->space_column));
        if (cursor->table->columns[term->column].class >= SQL_TEXT &&
            sqlite3_value_type(values[i]) == SQLITE_FLOAT) {
            char text[REAL_TEXT_BYTES]; /* SQLite may compare this rounded text instead. */
            const double real = sqlite3_value_double(values[i]);
            if (real - strtod(sqlite3_snprintf(sizeof text, text, "%!.15g", real), NULL) != 0) {
                return false;
            }
        }
    }
    if (!narrows || plan->scans <= (bounded ? CURSOR_CHEAP_ROWS : 0) ||
        plan->scanned_rows <= CURSOR_CHEAP_ROWS * plan->scans) {
        return false;
    }
    if (plan->by_values.buckets == NULL && !sql_index_values(cursor->table, plan)) {
        return true; /* There is no row, and the query has failed or starts again. */
    }
    cursor->match =
        sql_index_find(&plan->by_values, sql_index_hash(cursor->table->query, plan, values));
    uint64_t left = plan->scanned_rows / plan->scans;
    for (uint32_t row = cursor->match; bounded && row != 0 && left > 0; left--) {
        (void)sql_index_take(&plan->by_values, &row);
    }
    return left > 0;
}

static int cursor_filter(sqlite3_vtab_cursor *base, int number, const char *unused, int count,
                         sqlite3_value **values)
{
    struct cursor *cursor = (struct cursor *)base;
    struct sql_table *table = cursor->table;
    struct sql_range *range = &cursor->range;
    struct sql_plan *plan = sql_plan_at(table->query, (size_t)number);
    (void)unused;
    if (!sql_plan_picks(table, plan)) {
        return SQLITE_NOMEM;
    }
    sql_reader_close(&cursor->reader);
    table->query->row.reader = NULL;
    cursor->plan = plan;
    cursor->match = 0;
    cursor->at = (struct sql_place){.tuple = NULL};
    cursor->parts_end = table->parts_count;
    for (int i = 0; i < count; i++) {
        const struct sql_term *term = &plan->terms[i];
        const int type = sqlite3_value_type(values[i]);
        const enum sql_class held = table->columns[term->column].class;
        if (term->single && (held == SQL_INT || held == SQL_REAL
                                 ? type == SQLITE_TEXT && table->query->row_in
                                 : type == SQLITE_INTEGER || type == SQLITE_FLOAT)) {
            table->query->again = table->query->cautious = true;
            return SQLITE_ERROR;
        }
        if (type == SQLITE_NULL && term->op != SQLITE_INDEX_CONSTRAINT_IS) {
            return cursor_arrive(cursor, false);
        }
        if (term->column == table->space_column && term->collation == SQL_TEXT &&
            type == SQLITE_TEXT) {
            const char *name = (const char *)sqlite3_value_text(values[i]);
            cursor->at.part = sql_find_part(table, name != NULL ? name : "");
            cursor->parts_end = cursor->at.part + 1;
        }
    }
    if (cursor->at.part == table->parts_count) {
        return cursor_arrive(cursor, false);
    }
    sql_select_part(table, cursor->at.part);
    sql_plan_range(table, plan, values, range);
    if (range->equalities == table->key_count && table->handle != NULL &&
        cursor->parts_end - cursor->at.part == 1) {
        return cursor_arrive(cursor, cursor_look_up(cursor));
    }
    if (!cursor_use_index(cursor, values)) {
        plan->scans++;
        if (!cursor_scan(cursor)) {
            return SQLITE_ERROR;
        }
    }
    return cursor_next(base);
}

static int cursor_eof(sqlite3_vtab_cursor *base)
{
    return ((struct cursor *)base)->ended;
}

static bool cursor_read(struct cursor *cursor, int place, struct cursor_cell *cell)
{
    struct sql_table *table = cursor->table;
    struct sql_query *query = table->query;
    sql_select_part(table, cursor->at.part);
    if (((query->row.reader != cursor || cursor->at.tuple != NULL) &&
         !sql_row_get(table, cursor_path(cursor))) ||
        !sql_row_value(table, place, &cell->room, &cell->value)) {
        return false;
    }
    query->row.reader = cursor->at.tuple == NULL ? cursor : NULL;
    return true;
}

/* Returns true if the query may show the numeral that was just loaded. */
static __attribute__((noinline)) bool cursor_pass_numeral(struct cursor *cursor, int place)
{
    struct sql_table *table = cursor->table;
    struct sql_query *query = table->query;
    const struct sql_column *column = &table->columns[place];
    if (column->uses == 0) {
        query->again |= !query->numerals;
        query->numerals = true;
        return !query->again;
    }
    struct table_key text;
    char shown[CELL_SHOWN_BYTES];
    sql_select_part(table, cursor->at.part);
    const meshsync_bytes key =
        key_to_text(&query->reading.tables, table->name,
                    cursor->at.tuple != NULL ? cursor_path(cursor) : query->row.stored.key, &text);
    return sql_fail(query, MESHSYNC_E_TYPE,
                    "table %s, key \"%s\", column \"%.100s\": SQL cannot compute with %s; use the "
                    "column \"%.100s:text\" to read, compare or CAST it",
                    table->name, cell_show((const char *)key.data, key.len, shown), column->label,
                    cursor->cells[place].room.data, column->label);
}

static bool cursor_load(struct cursor *cursor, int place)
{
    struct cursor_cell *cell = &cursor->cells[place];
    const struct sql_picks *picks = cursor->plan->picks;
    if (!(cursor->at.tuple != NULL && sql_tuple_has(picks, place)
              ? sql_tuple_value(picks, &cursor->at, place, &cell->room, &cell->value)
              : cursor_read(cursor, place, cell))) {
        return false;
    }
    cell->step = cursor->step;
    if (cursor->table->columns[place].watched) {
        sql_see(&cursor->table->columns[place].seen, &cell->value);
    }
    return cell->value.type != SQL_NUMERAL || cursor_pass_numeral(cursor, place);
}

static __attribute__((noinline)) void cursor_identify(const struct cursor *cursor,
                                                      sqlite3_context *context)
{
    const meshsync_bytes path = cursor_path(cursor);
    uint8_t id[sizeof cursor->at.part + sizeof cursor->path.data];
    memcpy(id, &cursor->at.part, sizeof cursor->at.part);
    memcpy(id + sizeof cursor->at.part, path.data, path.len);
    sqlite3_result_blob(context, id, (int)(sizeof cursor->at.part + path.len), SQLITE_TRANSIENT);
}

static int cursor_column(sqlite3_vtab_cursor *base, sqlite3_context *context, int place)
{
    struct cursor *cursor = (struct cursor *)base;
    if (cursor->ended) {
        return SQLITE_OK;
    }
    if (place == cursor->table->count) {
        cursor_identify(cursor, context);
        return SQLITE_OK;
    }
    if (cursor->cells[place].step != cursor->step && !cursor_load(cursor, place)) {
        return SQLITE_ERROR;
    }
    sql_return(context, &cursor->cells[place].value);
    return SQLITE_OK;
}

/* SQLite requires this method even of a table without a rowid. */
static int cursor_rowid(sqlite3_vtab_cursor *base, sqlite3_int64 *rowid)
{
    *rowid = 0;
    (void)sql_fail(((struct cursor *)base)->table->query, MESHSYNC_E_UNSUPPORTED,
                   "a collection has no rowid; use its key");
    return SQLITE_ERROR;
}

const sqlite3_module sql_module = {.xConnect = cursor_connect,
                                   .xBestIndex = cursor_best_index,
                                   .xDisconnect = cursor_disconnect,
                                   .xOpen = cursor_open,
                                   .xClose = cursor_close,
                                   .xFilter = cursor_filter,
                                   .xNext = cursor_next,
                                   .xEof = cursor_eof,
                                   .xColumn = cursor_column,
                                   .xRowid = cursor_rowid};
