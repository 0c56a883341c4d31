/* SPDX-License-Identifier: Apache-2.0 */
/* The virtual table. SQLite builds no automatic index on one, so a plan that keeps scanning builds
 * a hash index of its own, which keeps joins and correlated subqueries from being quadratic. */
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "reader/cells.h"
#include "sql/sql.h"

enum { CURSOR_CHEAP_ROWS = 8 /* An index does not pay for scans this short, or this few. */ };

struct cursor_table {
    sqlite3_vtab base;
    struct sql_table *table;
};

struct cursor_slot {
    uint64_t hash;
    uint32_t at, len; /* The row's path in sql_plan.paths. */
    uint32_t part;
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
    meshsync_scan *scan; /* If NULL, the rows are those from `slot` to `slots_end`. */
    size_t slot, slots_end;
    uint32_t part, parts_end; /* The part of the row, and the end of those to scan. */
    struct sql_path path;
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
    own->table->address = (uintptr_t)own;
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
    meshsync_scan_close(cursor->scan);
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
    if (found) {
        cursor->path.len = query->row.path.len;
        memcpy(cursor->path.data, query->row.path.data, cursor->path.len);
        query->row.reader = cursor;
    }
    return query->status == MESHSYNC_OK && !query->again ? SQLITE_OK : SQLITE_ERROR;
}

static const struct cursor_slot *cursor_slots(const struct sql_plan *plan)
{
    return (const void *)plan->slots.data;
}

static bool cursor_scan(struct cursor *cursor)
{
    const struct sql_range *range = &cursor->range;
    const bool descending = cursor->plan->descending;
    meshsync_scan_close(cursor->scan);
    cursor->scan = NULL;
    sql_select_part(cursor->table, cursor->part);
    return sql_scan(cursor->table, descending, descending ? &range->high : &range->low,
                    descending ? NULL : &range->high, &cursor->scan);
}

/* Reads the next row of the scan, which continues in the following parts. */
static bool cursor_advance(struct cursor *cursor)
{
    const struct sql_query *query = cursor->table->query;
    sql_select_part(cursor->table, cursor->part);
    do {
        cursor->plan->scanned_rows++;
        if (sql_row_next(cursor->table, cursor->scan)) {
            return true;
        }
    } while (query->status == MESHSYNC_OK && !query->again && ++cursor->part < cursor->parts_end &&
             cursor_scan(cursor));
    return false;
}

static int cursor_next(sqlite3_vtab_cursor *base)
{
    struct cursor *cursor = (struct cursor *)base;
    struct sql_table *table = cursor->table;
    if (cursor->scan != NULL) {
        const meshsync_bytes low = {cursor->range.low.data, cursor->range.low.len};
        return cursor_arrive(cursor,
                             cursor_advance(cursor) &&
                                 (!cursor->plan->descending ||
                                  msy_bytes_compare(table->query->row.stored.key, low) >= 0));
    }
    if (cursor->slot == cursor->slots_end) {
        return cursor_arrive(cursor, false);
    }
    const struct cursor_slot *slot = &cursor_slots(cursor->plan)[cursor->slot++];
    cursor->part = slot->part;
    sql_select_part(table, cursor->part);
    cursor->path.len = slot->len;
    memcpy(cursor->path.data, cursor->plan->paths.data + slot->at, slot->len);
    return cursor_arrive(cursor, sql_row_get(table, &cursor->path));
}

/* Hashes the equalities' values, or if `values` is NULL, their columns in the row just read. */
static uint64_t cursor_hash(struct cursor *cursor, sqlite3_value **values)
{
    uint64_t hash = 0;
    for (int i = 0; i < cursor->plan->terms_count; i++) {
        const struct sql_term *term = &cursor->plan->terms[i];
        struct sql_value value;
        if (!sql_is_equality(term->op)) {
            continue;
        }
        if (values != NULL) {
            value = sql_of_sqlite(values[i]);
        } else if (!sql_row_value(cursor->table, term->column, &cursor->cells[0].room, &value)) {
            break;
        }
        hash = hash * UINT64_C(0x9e3779b97f4a7c15) +
               sql_hash(cursor->table->query, value, term->collation);
    }
    return hash;
}

/* Rows with one hash stay in the order of the scan, which the plan may have promised. */
static int cursor_compare(const void *left, const void *right)
{
    const struct cursor_slot *a = left;
    const struct cursor_slot *b = right;
    return a->hash != b->hash ? (a->hash < b->hash ? -1 : 1) : (a->at > b->at) - (a->at < b->at);
}

static bool cursor_index_part(struct cursor *cursor, uint32_t part)
{
    struct sql_plan *plan = cursor->plan;
    const struct sql_path *path = &cursor->table->query->row.path;
    meshsync_scan *scan = NULL;
    sql_select_part(cursor->table, part);
    bool good = sql_scan(cursor->table, plan->descending, NULL, NULL, &scan);
    while (good && sql_row_next(cursor->table, scan)) {
        const struct cursor_slot slot = {cursor_hash(cursor, NULL), (uint32_t)plan->paths.len,
                                         (uint32_t)path->len, part};
        good = sql_append(&plan->paths, path->data, path->len > 0 ? path->len : 1) &&
               sql_append(&plan->slots, &slot, sizeof slot);
    }
    meshsync_scan_close(scan);
    return good && cursor->table->query->status == MESHSYNC_OK && !cursor->table->query->again;
}

static void cursor_build_index(struct cursor *cursor)
{
    struct sql_plan *plan = cursor->plan;
    for (uint32_t i = 0; i < cursor->table->parts_count && cursor_index_part(cursor, i); i++) {
    }
    if (plan->slots.len > 0) {
        qsort(plan->slots.data, plan->slots.len / sizeof(struct cursor_slot),
              sizeof(struct cursor_slot), cursor_compare);
    }
    plan->indexed = true;
}

/* Returns the first slot that does not sort before the given one. */
static size_t cursor_search(const struct sql_plan *plan, struct cursor_slot wanted)
{
    size_t low = 0;
    size_t high = plan->slots.len / sizeof wanted;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (cursor_compare(&cursor_slots(plan)[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Selects the rows by the index, and returns true, if they are fewer than a scan would read. */
static bool cursor_use_index(struct cursor *cursor, sqlite3_value **values)
{
    struct sql_plan *plan = cursor->plan;
    const bool bounded = cursor->range.low.len > 0 || cursor->range.high.len > 0;
    bool narrows = false;
    for (int i = 0; i < plan->terms_count; i++) {
        const struct sql_term *term = &plan->terms[i];
        narrows |= sql_is_equality(term->op) && (cursor->parts_end - cursor->part > 1 ||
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
    if (!plan->indexed) {
        cursor_build_index(cursor);
    }
    const uint64_t hash = cursor_hash(cursor, values);
    cursor->slot = cursor_search(plan, (struct cursor_slot){.hash = hash});
    cursor->slots_end = cursor_search(plan, (struct cursor_slot){.hash = hash, .at = UINT32_MAX});
    return !bounded || cursor->slots_end - cursor->slot < plan->scanned_rows / plan->scans;
}

static int cursor_filter(sqlite3_vtab_cursor *base, int number, const char *unused, int count,
                         sqlite3_value **values)
{
    struct cursor *cursor = (struct cursor *)base;
    struct sql_table *table = cursor->table;
    struct sql_range *range = &cursor->range;
    struct sql_plan *plan = sql_plan_at(table->query, (size_t)number);
    (void)unused;
    meshsync_scan_close(cursor->scan);
    table->query->row.reader = NULL;
    cursor->scan = NULL;
    cursor->plan = plan;
    cursor->slot = cursor->slots_end = 0;
    cursor->part = 0;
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
            cursor->part = sql_find_part(table, name != NULL ? name : "");
            cursor->parts_end = cursor->part + 1;
        }
    }
    if (cursor->part == table->parts_count) {
        return cursor_arrive(cursor, false);
    }
    sql_select_part(table, cursor->part);
    sql_plan_range(table, plan, values, range);
    if (range->equalities == table->key_count && table->handle != NULL &&
        cursor->parts_end - cursor->part == 1) {
        return cursor_arrive(cursor, sql_row_get(table, &range->low));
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

static bool cursor_load(struct cursor *cursor, int place)
{
    struct sql_table *table = cursor->table;
    struct sql_query *query = table->query;
    struct cursor_cell *cell = &cursor->cells[place];
    const struct sql_column *column = &table->columns[place];
    sql_select_part(table, cursor->part);
    if ((query->row.reader != cursor && !sql_row_get(table, &cursor->path)) ||
        !sql_row_value(table, place, &cell->room, &cell->value)) {
        return false;
    }
    query->row.reader = cursor;
    cell->step = cursor->step;
    sql_review_note(&table->columns[place], &cell->value);
    if (cell->value.type != SQL_NUMERAL) {
        return true;
    }
    if (column->uses == 0) {
        query->again |= !query->numerals;
        query->numerals = true;
        return !query->again;
    }
    struct table_key text;
    char shown[CELL_SHOWN_BYTES];
    const meshsync_bytes key =
        key_to_text(&query->reading.tables, table->name, query->row.stored.key, &text);
    return sql_fail(query, MESHSYNC_E_TYPE,
                    "table %s, key \"%s\", column \"%.100s\": SQL cannot compute with %s; use the "
                    "column \"%.100s:text\" to read, compare or exclude it",
                    table->name, cell_show((const char *)key.data, key.len, shown), column->label,
                    cell->room.data, column->label);
}

static int cursor_column(sqlite3_vtab_cursor *base, sqlite3_context *context, int place)
{
    struct cursor *cursor = (struct cursor *)base;
    if (cursor->ended) {
        return SQLITE_OK;
    }
    if (place == cursor->table->count) {
        uint8_t id[sizeof cursor->part + sizeof cursor->path.data];
        memcpy(id, &cursor->part, sizeof cursor->part);
        memcpy(id + sizeof cursor->part, cursor->path.data, cursor->path.len);
        sqlite3_result_blob(context, id, (int)(sizeof cursor->part + cursor->path.len),
                            SQLITE_TRANSIENT);
        return SQLITE_OK;
    }
    if (cursor->cells[place].step != cursor->step && !cursor_load(cursor, place)) {
        return SQLITE_ERROR;
    }
    const struct sql_value *value = &cursor->cells[place].value;
    const char *data = (const char *)value->bytes.data;
    switch (value->type) {
    case SQLITE_NULL: break;
    case SQLITE_INTEGER: sqlite3_result_int64(context, value->integer); break;
    case SQLITE_FLOAT: sqlite3_result_double(context, value->real); break;
    case SQLITE_BLOB:
        sqlite3_result_blob(context, data, (int)value->bytes.len, SQLITE_TRANSIENT);
        break;
    default: sqlite3_result_text(context, data, (int)value->bytes.len, SQLITE_TRANSIENT);
    }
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
