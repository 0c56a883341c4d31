/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the collection that a query names, and its columns. */
#include <stdio.h>
#include <string.h>

#include "sql/scalars.h"

enum { SCHEMA_ROWS_GUESS = 100000 /* An earlier version has no count. */ };

static bool schema_add(struct sql_table *table, const char *name, meshsync_type type)
{
    if (table->count == SQL_COLUMNS_MAX - 1) { /* The last one identifies the row. */
        return sql_fail(table->query, MESHSYNC_E_LIMIT,
                        "'%s' has more than the %d columns that SQL supports; use 'export'",
                        table->name, SQL_COLUMNS_MAX - 1);
    }
    struct sql_column *column = &table->columns[table->count];
    *column = (struct sql_column){.name = sqlite3_mprintf("%s", name),
                                  .type = type,
                                  .class = sql_class_of(&type),
                                  .source = table->count};
    table->cell_of[table->count++] = -1;
    return column->name != NULL;
}

static int schema_place(const struct sql_table *table, const char *name)
{
    const json_t *place = json_object_get(table->places, name);
    return place != NULL ? (int)json_integer_value(place) : -1;
}

static bool schema_add_cell(struct sql_table *table, const char *name, meshsync_type type)
{
    return (json_put(table->places, name, json_integer(table->count)) ||
            sql_no_memory(table->query)) &&
           schema_add(table, name, type);
}

static bool schema_may_change(struct sql_table *table)
{
    if (table->declared) {
        table->query->again = table->query->thorough = true;
    }
    return !table->declared;
}

static bool schema_fits(const struct sql_column *column, const meshsync_type *type)
{
    return column->class == SQL_ANY || memcmp(type, &column->type, sizeof *type) == 0 ||
           sql_class_of(type) == SQL_ANY ||
           (sql_class_of(type) == column->class &&
            (column->varied || sql_same_form(type, &column->type)) &&
            (!sql_may_misfit(type) || sql_may_misfit(&column->type)));
}

/* A column with values of several classes converts none of them. */
static bool schema_admit(struct sql_table *table, int place, const meshsync_type *type)
{
    struct sql_column *column = &table->columns[place];
    if (schema_fits(column, type)) {
        return true;
    }
    if (sql_class_of(type) != column->class) {
        column->class = SQL_ANY;
    } else {
        column->varied |= !sql_same_form(type, &column->type);
        column->type = sql_may_misfit(type) ? *type : column->type;
    }
    return schema_may_change(table);
}

int sql_table_find(const struct sql_table *table, const meshsync_column *stored)
{
    const int place = schema_place(table, stored->name);
    return place >= 0 && schema_fits(&table->columns[place], &stored->type) ? place : -1;
}

static bool schema_map(struct sql_table *table, const meshsync_table_row *row)
{
    memset(table->cell_of, -1, (size_t)table->count * sizeof table->cell_of[0]);
    for (size_t i = 0; i < row->cells_count; i++) {
        const char *name = row->cells[i].name;
        if (schema_place(table, name) < 0 &&
            !(schema_may_change(table) &&
              schema_add_cell(table, name, (meshsync_type){.kind = MESHSYNC_KIND_NULL}))) {
            return false;
        }
        table->cell_of[schema_place(table, name)] = (int)i;
    }
    table->mapped = true;
    table->revision = row->revision;
    return true;
}

bool sql_table_learn(struct sql_table *table)
{
    const struct sql_row *row = &table->query->row;
    const meshsync_table_row *stored = &row->stored;
    bool good = true;
    for (int i = 0; table->typed_key && i < table->key_count && good; i++) {
        const meshsync_type *type = &row->key[i].type;
        if (!table->mixed_keys &&
            (!row->has_typed_key || memcmp(type, &table->columns[i].type, sizeof *type) != 0)) {
            table->mixed_keys = true;
            good = schema_may_change(table);
        }
        good = good && schema_admit(table, i, type);
    }
    if (stored->is_row == 0 && !table->has_values) {
        table->has_values = true;
        good = good && schema_may_change(table);
    }
    if (stored->cells_count == 0) {
        return good;
    }
    if (!table->mapped || table->revision != stored->revision) {
        good = good && schema_map(table, stored);
    }
    for (int i = table->key_count; i < table->count && good; i++) {
        good =
            table->cell_of[i] < 0 || schema_admit(table, i, &stored->cells[table->cell_of[i]].type);
    }
    return good;
}

static bool schema_sample(struct sql_table *table, bool descending)
{
    meshsync_scan *scan = NULL;
    bool more = sql_scan(table, descending, NULL, NULL, &scan);
    while (more) {
        more = sql_row_next(table, scan) && table->query->thorough && !descending;
    }
    meshsync_scan_close(scan);
    return table->query->status == MESHSYNC_OK;
}

static bool schema_missing(struct sql_query *query, const char *name)
{
    return sql_fail(query, MESHSYNC_E_NOT_FOUND, "no such table: %s; SHOW TABLES lists the tables",
                    name);
}

/* Advances a scan whose values are not used, so that it needs no merge function. */
static meshsync_status schema_next_key(meshsync_scan *scan, meshsync_entry *entry,
                                       meshsync_error *error)
{
    entry->value.reserved = MESHSYNC_MERGE_DONE;
    const meshsync_status status = meshsync_scan_next(scan, entry, error);
    return entry->value.reserved == MESHSYNC_MERGE_MISSING ? MESHSYNC_OK : status;
}

/* Gets the kind of the first entry with content, or -1. The snapshot may predate a drop, so the
 * collection's current type says nothing. Call this before table->handle is opened. */
static bool schema_first_kind(struct sql_table *table, int32_t *kind)
{
    meshsync_scan *scan = NULL;
    meshsync_entry entry = {.kind = ENTRY_CONTAINER};
    meshsync_status status = MESHSYNC_OK;
    if (!sql_scan(table, false, NULL, NULL, &scan)) {
        return false;
    }
    while (status == MESHSYNC_OK && entry.kind == ENTRY_CONTAINER && sql_alive(table->query)) {
        meshsync_snapshot_release(table->query->reading.snapshot);
        status = schema_next_key(scan, &entry, &table->query->reading.error);
    }
    meshsync_scan_close(scan);
    *kind = status == MESHSYNC_OK ? entry.kind : -1;
    return status == MESHSYNC_E_END || sql_check(table->query, status);
}

/* The first part defines the key columns, and the others must have the same ones. */
static bool schema_add_key(struct sql_table *table, const meshsync_table_info *info, bool has_rows)
{
    const meshsync_type text = {.kind = MESHSYNC_KIND_STR};
    bool good = true;
    table->mixed_keys |= info->key_clashes > 0;
    if (table->parts_count == 1) {
        table->typed_key = info->key_count > 0;
        good = table->typed_key || schema_add(table, "key", text);
        for (size_t i = 0; i < info->key_count && good; i++) {
            good = schema_add(table, info->key[i].name, info->key[i].type);
        }
        table->key_count = table->count;
        table->space_column = table->query->pattern != NULL ? table->count : -1;
        return good && (table->space_column < 0 || schema_add(table, "space", text));
    }
    good = has_rows == (table->parts->handle != NULL) &&
           info->key_count == (table->typed_key ? (size_t)table->key_count : 0);
    for (size_t i = 0; i < info->key_count && good; i++) {
        const meshsync_column *key = &info->key[i];
        table->mixed_keys |= memcmp(&key->type, &table->columns[i].type, sizeof key->type) != 0;
        good = strcmp(key->name, table->columns[i].name) == 0 &&
               schema_admit(table, (int)i, &key->type);
    }
    return good ||
           sql_fail(table->query, MESHSYNC_E_TYPE,
                    "'%s' has other key columns or another type in the space '%s' than in '%s'; "
                    "use a pattern that matches only one of them",
                    table->name, table->parts[table->parts_count - 1].name, table->parts->name);
}

/* Adds the part in a space and its declared columns, if the space has the collection. */
static bool schema_open(struct sql_table *table, const struct sql_part *space)
{
    struct reading *reading = &table->query->reading;
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    const meshsync_type text = {.kind = MESHSYNC_KIND_STR};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_collection_info current = {.size = sizeof current};
    int32_t kind = -1;
    table->handle = NULL;
    if (!schema_first_kind(table, &kind)) {
        return false;
    }
    const meshsync_status found =
        meshsync_collection_find(reading->space, table->name, &current, NULL);
    meshsync_status status = current.drops > 0 && (kind == ENTRY_COUNTER || kind == ENTRY_ELEMENT)
                                 ? MESHSYNC_E_TYPE
                                 : meshsync_table_open(reading->space, table->name, &options,
                                                       &table->handle, &reading->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(table->handle, reading->snapshot, &info, &reading->error);
    }
    const bool has_columns = info.key_count + info.columns_count > 0;
    const bool has_rows = status != MESHSYNC_E_TYPE && (info.by_column == 0 || has_columns);
    if (found == MESHSYNC_E_NOT_FOUND && kind < 0 && !has_columns) {
        meshsync_table_close(table->handle);
        return true;
    }
    struct sql_part *part = &table->parts[table->parts_count++];
    *part = *space;
    table->has_columns |= has_columns;
    table->by_column |= info.by_column != 0;
    bool good = (status == MESHSYNC_E_TYPE || sql_check(table->query, status)) &&
                schema_add_key(table, &info, has_rows);
    for (size_t i = 0; i < info.columns_count && good; i++) {
        const meshsync_column *column = &info.columns[i];
        const int place = schema_place(table, column->name);
        good = place >= 0 ? schema_admit(table, place, &column->type)
                          : schema_add_cell(table, column->name, column->type);
    }
    if (!has_rows) {
        meshsync_table_close(table->handle);
        table->handle = NULL;
        table->has_values = true;
        good = good && (info.by_column == 0 || schema_place(table, "field") >= 0 ||
                        schema_add_cell(table, "field", text));
    }
    part->handle = table->handle;
    sql_select_part(table, table->parts_count - 1);
    return good && schema_sample(table, false) && schema_sample(table, true);
}

/* Adds the columns that no cell fills. */
static bool schema_complete(struct sql_table *table)
{
    table->has_values |=
        !table->has_columns && table->count == table->key_count + (table->space_column >= 0);
    table->value_column = table->has_values || !table->has_columns ? table->count : -1;
    bool good = table->value_column < 0 ||
                schema_add(table, "value", (meshsync_type){.kind = MESHSYNC_KIND_NULL});
    const int count = table->count;
    for (int i = 0; i < count && good; i++) {
        /* SQL ignores case. Numbering all such names keeps one from standing for another. */
        struct sql_column *column = &table->columns[i];
        bool repeated = false;
        bool ambiguous = false;
        for (int k = 0; k < count && i != table->space_column; k++) {
            const char *other = table->columns[k].name;
            if (sqlite3_stricmp(column->name, other) == 0) {
                const bool yields = strcmp(column->name, other) == 0 || i == table->value_column ||
                                    k == table->value_column;
                repeated |= (yields && k < i) || k == table->space_column;
                ambiguous |= !yields;
            }
        }
        column->label =
            sqlite3_mprintf(repeated || ambiguous ? "%s:%d" : "%s", column->name, i + 1);
        good = column->label != NULL;
        if (good && table->count < SQL_COLUMNS_MAX - 1 &&
            (column->class == SQL_ANY || sql_may_misfit(&column->type))) {
            char *label = sqlite3_mprintf("%s:text", column->label);
            table->cell_of[table->count] = -1;
            table->columns[table->count++] =
                (struct sql_column){.label = label,
                                    .class = column->class == SQL_ANY ? SQL_TEXT : SQL_DIGITS,
                                    .source = i};
            good = label != NULL;
        }
    }
    return good;
}

/* Finds the collection's own spelling, since SQL ignores case. It is empty if there is none. */
static bool schema_find(struct sql_table *table, const char *name)
{
    struct sql_query *query = table->query;
    struct reading *reading = &query->reading;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_scan *scan = NULL;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, name, NULL, &scan, &reading->error);
    meshsync_scan_close(scan);
    const bool exact = status == MESHSYNC_OK;
    if (status != MESHSYNC_E_NOT_FOUND && !sql_check(query, status)) {
        return false;
    }
    (void)snprintf(table->name, sizeof table->name, "%s", exact ? name : "");
    for (uint32_t i = 0;
         sql_alive(query) && (status = meshsync_collection_at(reading->space, i, &info,
                                                              &reading->error)) == MESHSYNC_OK;
         i++) {
        if (sqlite3_stricmp(info.name, name) != 0 || strcmp(info.name, name) == 0) {
            continue;
        }
        if (table->name[0] == '\0') {
            memcpy(table->name, info.name, sizeof table->name);
        } else if (!exact || strstr(query->text, info.name) != NULL) {
            return sql_fail(query, MESHSYNC_E_INVALID,
                            "SQL cannot tell '%s' from '%s'; spell one exactly, and omit the other",
                            table->name, info.name);
        }
    }
    return (status == MESHSYNC_E_END || sql_check(query, status));
}

/* Finds the spelling for all spaces, so that none is left out for its case. */
static bool schema_find_everywhere(struct sql_table *table, const char *name)
{
    struct sql_query *query = table->query;
    char found[sizeof table->name] = "";
    for (uint32_t i = 0; i < query->spaces_count; i++) {
        sql_select_space(query, &query->spaces[i]);
        if (!schema_find(table, name)) {
            return false;
        }
        if (found[0] == '\0') {
            memcpy(found, table->name, sizeof found);
        } else if (table->name[0] != '\0' && strcmp(found, table->name) != 0) {
            return sql_fail(query, MESHSYNC_E_INVALID,
                            "the space '%s' has '%s' in place of '%s'; use a pattern without it",
                            query->spaces[i].name, table->name, found);
        }
    }
    memcpy(table->name, found, sizeof found);
    return found[0] != '\0' || schema_missing(query, name);
}

/* An empty collection without columns has no shape, so it counts only if there is no other. */
static bool schema_open_parts(struct sql_table *table)
{
    struct sql_query *query = table->query;
    const struct sql_part *empty = query->pattern == NULL ? query->spaces : NULL;
    bool good = true;
    for (uint32_t i = 0; good && query->pattern != NULL && i < query->spaces_count; i++) {
        const struct sql_part *space = &query->spaces[i];
        meshsync_collection_info info = {.size = sizeof info};
        bool used = false;
        sql_select_space(query, space);
        good = sql_alive(query) && sql_table_is_used(query, table->name, &used) &&
               (!used || schema_open(table, space));
        if (!used && meshsync_snapshot_collection(space->snapshot, table->name, &info, NULL) ==
                         MESHSYNC_OK) {
            empty = space;
        }
    }
    if (good && table->parts_count == 0 && empty != NULL) {
        sql_select_space(query, empty);
        good = schema_open(table, empty);
    }
    return good && (table->parts_count > 0 || schema_missing(query, table->name));
}

struct sql_table *sql_table_new(struct sql_query *query, const char *name, bool exact)
{
    struct sql_table *table =
        sqlite3_malloc64(sizeof *table + query->spaces_count * sizeof *table->parts);
    if (table == NULL) {
        return NULL;
    }
    memset(table, 0, sizeof *table);
    table->query = query;
    table->parts = (void *)(table + 1);
    table->places = json_object();
    (void)snprintf(table->name, sizeof table->name, "%s", exact ? name : "");
    table->declared = (exact || schema_find_everywhere(table, name)) && schema_open_parts(table) &&
                      schema_complete(table);
    return table;
}

bool sql_table_is_used(struct sql_query *query, const char *name, bool *used)
{
    struct reading *reading = &query->reading;
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table *table = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_snapshot_release(reading->snapshot);
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, name, NULL, &scan, &reading->error);
    status = status == MESHSYNC_OK ? schema_next_key(scan, &entry, &reading->error) : status;
    meshsync_scan_close(scan);
    *used = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_END) {
        status = meshsync_table_open(reading->space, name, &options, &table, &reading->error);
        if (status == MESHSYNC_OK) {
            status = meshsync_table_get_info(table, reading->snapshot, &info, &reading->error);
        }
        meshsync_table_close(table);
        *used = info.key_count + info.columns_count > 0;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE || sql_check(query, status);
}

bool sql_is_hidden(const struct sql_table *table, int column)
{
    return table->columns[column].source != column ||
           (column == table->value_column && !table->has_values);
}

bool sql_table_add(struct sql_query *query, const char *name)
{
    meshsync_collection_info info = {.size = sizeof info};
    if (query->tables_count == SQL_TABLES_MAX) {
        return sql_fail(query, MESHSYNC_E_LIMIT, "the query names more than %d tables; split it",
                        SQL_TABLES_MAX);
    }
    struct sql_table *table = sql_table_new(query, name, false);
    if (table == NULL) {
        return false;
    }
    query->tables[query->tables_count++] = table;
    for (uint32_t i = 0; i < table->parts_count; i++) {
        table->rows += meshsync_snapshot_collection(table->parts[i].snapshot, table->name, &info,
                                                    NULL) == MESHSYNC_OK
                           ? (double)info.entries
                           : SCHEMA_ROWS_GUESS;
    }
    return table->declared &&
           (sqlite3_create_module(query->db, table->name, &sql_module, table) == SQLITE_OK ||
            sql_no_memory(query));
}

struct msy_column_traits sql_column_traits(struct sql_table *table, struct sql_column *column)
{
    struct sql_query *query = table->query;
    for (uint32_t i = 0; i < table->parts_count && !column->has_traits && column->name != NULL;
         i++) {
        const struct sql_part *part = &table->parts[i];
        struct msy_column_traits traits = {.ordered = false};
        if (part->handle != NULL) {
            (void)sql_check(query,
                            msy_table_column_traits(part->handle, part->snapshot, column->name,
                                                    &traits, &query->reading.error));
        }
        column->traits.ordered |= traits.ordered;
        column->traits.zoned |= traits.zoned;
    }
    column->has_traits = true;
    return column->traits;
}

void sql_table_free(struct sql_table *table)
{
    for (int i = 0; i < table->count; i++) {
        sqlite3_free(table->columns[i].name);
        sqlite3_free(table->columns[i].label);
    }
    json_decref(table->places);
    for (uint32_t i = 0; i < table->parts_count; i++) {
        meshsync_table_close(table->parts[i].handle);
    }
    sqlite3_free(table);
}

int sql_table_declare(struct sql_table *table)
{
    sqlite3_str *text = sqlite3_str_new(NULL);
    sqlite3_str_appendall(text, "CREATE TABLE t(");
    for (int i = 0; i < table->count; i++) {
        const struct sql_column *column = &table->columns[i];
        const bool hidden = sql_is_hidden(table, i);
        const bool numerals =
            table->query->numerals && column->class != SQL_ANY && sql_may_misfit(&column->type);
        const char *collation = sql_classes[numerals ? SQL_DIGITS : column->class].collation;
        /* When SQLite 3.40 removes HIDDEN from a type, it takes the type's last six letters for
         * the collation. Such a type therefore ends with the collation's name. */
        sqlite3_str_appendf(text, "\"%w\" %s %s %s COLLATE %s, ", column->label,
                            hidden ? "HIDDEN" : "", sql_classes[column->class].affinity,
                            hidden ? collation : "", collation);
    }
    sqlite3_str_appendall(text, "\":row\" BLOB HIDDEN PRIMARY KEY) WITHOUT ROWID");
    char *statement = sqlite3_str_finish(text);
    table->query->declaring = true;
    const int code =
        statement != NULL ? sqlite3_declare_vtab(table->query->db, statement) : SQLITE_NOMEM;
    table->query->declaring = false;
    sqlite3_free(statement);
    if (code != SQLITE_OK) {
        (void)sql_fail(table->query, MESHSYNC_E_TYPE, "SQL cannot read '%s': %s; use 'export'",
                       table->name, sqlite3_errmsg(table->query->db));
    }
    return code;
}
