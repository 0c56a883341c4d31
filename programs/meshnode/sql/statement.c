/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles a query, binds its parameters and collects its result. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/scalars.h"

enum { STATEMENT_ATTEMPTS_MAX = 7 /* The first, and one for each flag that asks for another. */ };

static bool statement_refuse(struct sql_query *query)
{
    return sql_fail(
        query, MESHSYNC_E_INVALID,
        "SQL is read-only here; give one SELECT statement, SHOW TABLES or DESCRIBE name");
}

static struct sql_column *statement_column(const struct sql_query *query, const char *name,
                                           const char *label)
{
    for (int i = 0; i < query->tables_count && name != NULL && label != NULL; i++) {
        struct sql_table *table = query->tables[i];
        for (int k = strcmp(table->name, name) == 0 ? table->count : 0; k-- > 0;) {
            if (strcmp(table->columns[k].label, label) == 0) {
                return &table->columns[k];
            }
        }
    }
    return NULL;
}

static int statement_authorize(void *user, int action, const char *table, const char *name,
                               const char *database, const char *view)
{
    struct sql_query *query = user;
    const bool catalog = table != NULL && (sqlite3_strlike("sqlite%master", table, 0) == 0 ||
                                           sqlite3_strlike("sqlite%schema", table, 0) == 0);
    bool allowed = true;
    (void)database, (void)view;
    if (query->declaring) {
        return SQLITE_OK;
    }
    if (action == SQLITE_READ) {
        struct sql_column *column = statement_column(query, table, name);
        if (column != NULL) {
            column->uses++;
        } else if (catalog && strcmp(name, "ROWID") != 0) {
            allowed = sql_fail(query, MESHSYNC_E_INVALID,
                               "%s lists no collections; use SHOW TABLES, "
                               "information_schema.tables or 'meshnode collection list'",
                               table);
        }
    } else if (action == SQLITE_FUNCTION) {
        allowed = ((name[0] != ':' || query->checking) && strcmp(name, "load_extension") != 0 &&
                   sqlite3_strglob("fts*", name) != 0 && sqlite3_strglob("rtree*", name) != 0) ||
                  sql_fail(query, MESHSYNC_E_INVALID, "no such function: %s", name);
    } else if (action == SQLITE_SELECT || action == SQLITE_RECURSIVE) {
        query->selects++;
    } else { /* Connecting json_each() compiles an update of the catalog, but never runs it. */
        allowed = (action == SQLITE_UPDATE && catalog) || statement_refuse(query);
    }
    return allowed && sql_alive(query) ? SQLITE_OK : SQLITE_DENY;
}

static bool statement_open(struct sql_query *query)
{
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_MEMORY;
    /* The file system "memdb" keeps even temporary files in memory. */
    int code = sqlite3_open_v2(":memory:", &query->db, flags, "memdb");
    code = code == SQLITE_OK ? sqlite3_open_v2(":memory:", &query->plain, flags, NULL) : code;
    code = code == SQLITE_OK ? sql_confine(query) : code;
    code = code == SQLITE_OK ? sql_add_collations(query) : code;
    code = code == SQLITE_OK ? sql_add_sums(query, -1) : code;
    code = code == SQLITE_OK ? sql_add_scalars(query) : code;
    code = code == SQLITE_OK ? sql_add_statistics(query) : code;
    code = code == SQLITE_OK ? sqlite3_set_authorizer(query->db, statement_authorize, query) : code;
    if (code == SQLITE_OK) {
        code = sqlite3_prepare_v2(query->plain, "SELECT ? + 0", -1, &query->to_number, NULL);
    }
    return code == SQLITE_OK || sql_fail(query, MESHSYNC_E_UNSUPPORTED, "cannot set up SQLite: %s",
                                         sqlite3_errstr(code));
}

static void statement_close_db(sqlite3 **db)
{
    for (sqlite3_stmt *left = NULL; *db != NULL && (left = sqlite3_next_stmt(*db, NULL)) != NULL;) {
        (void)sqlite3_finalize(left);
    }
    (void)sqlite3_close(*db);
    *db = NULL;
}

static void statement_close(struct sql_query *query)
{
    struct cli_context *ctx = query->reading.ctx;
    statement_close_db(&query->db);
    statement_close_db(&query->plain);
    sql_plans_free(query);
    sqlite3_free(query->meetings.data);
    query->meetings = (struct sql_buffer){.data = NULL};
    ctx->queried[0] = '\0';
    for (int i = 0; i < query->tables_count; i++) {
        const size_t len = strlen(ctx->queried);
        (void)sqlite3_snprintf((int)(sizeof ctx->queried - len), ctx->queried + len, "%s%s",
                               i > 0 ? " " : "", query->tables[i]->name);
        sql_table_free(query->tables[i]);
    }
    query->tables_count = 0;
}

/* Returns the table that the last compilation has missed, or NULL. SQLite has no code, offset or
 * callback for this. So it is asked for a table that cannot exist, and shows how it words that. */
static const char *statement_missing_table(const struct sql_query *query)
{
    sqlite3_stmt *none = NULL;
    (void)sqlite3_prepare_v2(query->plain, "SELECT * FROM \"\1\"", -1, &none, NULL);
    const char *sample = sqlite3_errmsg(query->plain);
    const char *message = sqlite3_errmsg(query->db);
    const size_t len = strcspn(sample, "\1");
    return sample[len] != '\0' && strncmp(message, sample, len) == 0 ? message + len : NULL;
}

/* SQLite rejects a write to a virtual table before it asks the authorizer. These words are
 * reserved, so only a write has them, unless one is misplaced, which gives an offset. */
static bool statement_is_write(const struct sql_query *query)
{
    struct sql_token token = sql_token(query->text);
    while (token.kind != SQL_TOKEN_END && !sql_token_is(token, "into update delete drop")) {
        token = sql_token(token.end);
    }
    return token.kind != SQL_TOKEN_END && sqlite3_error_offset(query->db) < 0;
}

/* True if the last compilation may have failed for lack of a column. */
static bool statement_may_lack_column(const struct sql_query *query)
{
    const int offset = sqlite3_error_offset(query->db);
    const bool is_call =
        offset >= 0 && sql_token_is(sql_token(sql_token(query->text + offset).end), "(");
    return query->status == MESHSYNC_OK && query->tables_count > 0 && !is_call &&
           !statement_is_write(query);
}

static bool statement_fail(struct sql_query *query)
{
    const char *message = sqlite3_errmsg(query->db);
    if (query->again) {
        return false;
    }
    if (statement_is_write(query)) {
        return statement_refuse(query);
    }
    if (sqlite3_errcode(query->db) == SQLITE_FULL) {
        return sql_fail(query, MESHSYNC_E_LIMIT,
                        "a sort exceeds 2 GB; select fewer rows or columns");
    }
    if (sqlite3_errcode(query->db) == SQLITE_TOOBIG) {
        if (sqlite3_limit(query->db, SQLITE_LIMIT_LENGTH, -1) < SQL_VALUE_BYTES_MAX) {
            query->again = query->lengthy = true;
            return false;
        }
        return sql_fail(query, MESHSYNC_E_LIMIT,
                        "a value or a sorted row exceeds %d MiB; select less at once",
                        SQL_VALUE_BYTES_MAX >> 20);
    }
    const char *hint = sql_hint(query->text, message);
    return sql_fail(query, MESHSYNC_E_INVALID, "%.400s%s%s", message, hint != NULL ? "; " : "",
                    hint != NULL ? hint : "");
}

/* SQLite reports main.t and "main.t" alike. */
static const char *statement_unqualified(const struct sql_query *query, const char *name)
{
    if (sqlite3_strnicmp(name, "main.", 5) != 0) {
        return name;
    }
    bool quoted = false;
    for (const char *at = query->text; (at = strpbrk(at, "\"`[")) != NULL && !quoted; at++) {
        quoted =
            strncmp(at + 1, name, strlen(name)) == 0 && strspn(at + 1 + strlen(name), "\"`]") > 0;
    }
    for (int i = 0; i < query->tables_count; i++) {
        quoted &= sqlite3_stricmp(query->tables[i]->name, name) != 0;
    }
    return quoted ? name : name + 5;
}

static bool statement_compile(struct sql_query *query, const char *text, sqlite3_stmt **statement,
                              const char **rest)
{
    query->selects = 0;
    for (int i = 0; i < query->tables_count; i++) {
        for (int k = 0; k < query->tables[i]->count; k++) {
            query->tables[i]->columns[k].uses = 0;
        }
    }
    return sqlite3_prepare_v2(query->db, text, -1, statement, rest) == SQLITE_OK;
}

/* Adds each table when SQLite misses it, since the tables of an earlier version have no list. */
static bool statement_prepare(struct sql_query *query, sqlite3_stmt **statement)
{
    const char *rest = NULL;
    for (;;) {
        if (statement_compile(query, query->text, statement, &rest)) {
            break;
        }
        const char *name = statement_missing_table(query);
        if (name == NULL) { /* Rows that were not sampled may have further columns. */
            query->again = !query->thorough && statement_may_lack_column(query);
            query->thorough = true;
            return statement_fail(query);
        }
        name = statement_unqualified(query, name);
        for (int i = 0; i < query->tables_count; i++) {
            if (sqlite3_stricmp(query->tables[i]->name, name) == 0) {
                return strchr(name, '.') == NULL
                           ? statement_fail(query)
                           : sql_fail(query, MESHSYNC_E_INVALID,
                                      "a name with a dot needs quotes; write \"%s\"", name);
            }
        }
        if (!(sql_is_catalog(name) ? sql_catalog_add : sql_table_add)(query, name)) {
            return false;
        }
    }
    sqlite3_stmt *second = NULL;
    return (*statement != NULL && sqlite3_stmt_readonly(*statement) &&
            sqlite3_column_count(*statement) > 0 &&
            sqlite3_prepare_v2(query->db, rest, -1, &second, NULL) == SQLITE_OK &&
            second == NULL) ||
           statement_refuse(query);
}

/* The result has the names of the query as it was written. */
static bool statement_name_columns(struct sql_query *query, sqlite3_stmt *statement)
{
    bool good = true;
    query->width = sqlite3_column_count(statement);
    for (int i = 0; i < query->width && good; i++) {
        const char *name = sqlite3_column_name(statement, i);
        good = name != NULL &&
               sql_result_add(query, &(struct sql_value){.type = SQLITE_TEXT,
                                                         .bytes = meshsync_bytes_of(name)});
    }
    return good;
}

static int statement_bind_one(sqlite3_stmt *statement, int place, const json_t *json)
{
    const char *numeral = json_number_text(json);
    if (json_is_null(json)) {
        return SQLITE_OK;
    }
    if (json_is_integer(json) || json_is_boolean(json)) {
        return sqlite3_bind_int64(statement, place,
                                  json_is_true(json) ? 1 : json_integer_value(json));
    }
    if (numeral != NULL) { /* An integer beyond 64 bits keeps its digits. */
        return strpbrk(numeral, ".eE") != NULL || strcmp(numeral, "-0") == 0
                   ? sqlite3_bind_double(statement, place, strtod(numeral, NULL))
                   : sqlite3_bind_text(statement, place, numeral, -1, SQLITE_STATIC);
    }
    if (json_is_text(json)) {
        return sqlite3_bind_text(statement, place, json_string_value(json),
                                 (int)json_string_length(json), SQLITE_STATIC);
    }
    if (json_object_size(json) == 1 && json_object_get(json, "b64") != NULL) {
        struct owned_bytes blob = {.memory = NULL};
        const int code = bytes_from_json(json, &blob) != NULL
                             ? SQLITE_MISMATCH
                             : sqlite3_bind_blob(statement, place, blob.bytes.data,
                                                 (int)blob.bytes.len, SQLITE_TRANSIENT);
        owned_bytes_fini(&blob);
        return code;
    }
    char *text = json_text(json, JSON_ONE_LINE);
    return text != NULL ? sqlite3_bind_text(statement, place, text, -1, free) : SQLITE_NOMEM;
}

const json_t *sql_parameter(const struct sql_query *query, sqlite3_stmt *statement, int number)
{
    const char *name = sqlite3_bind_parameter_name(statement, number);
    uint64_t place = 0;
    if (name == NULL || !parse_u64(name + 1, INT32_MAX, &place)) { /* $2 may precede $1. */
        place = (uint64_t)number;
    }
    return name != NULL && json_is_object(query->params)
               ? json_object_get(query->params, name + 1)
               : json_array_get(query->params, (size_t)place - 1);
}

/* A translation has the parameters of the written query by their numbers, but may lack some. */
static bool statement_bind(struct sql_query *query, sqlite3_stmt *written, sqlite3_stmt *statement)
{
    const int count = sqlite3_bind_parameter_count(written);
    const size_t given = json_array_size(query->params) + json_object_size(query->params);
    for (int i = 1; i <= sqlite3_bind_parameter_count(statement); i++) {
        const char *name = sqlite3_bind_parameter_name(written, i);
        const json_t *json = sql_parameter(query, written, i);
        if (json == NULL || statement_bind_one(statement, i, json) != SQLITE_OK) {
            return sql_fail(query, MESHSYNC_E_INVALID,
                            "parameter %d (%s) has no valid value; give one in params", i,
                            name != NULL ? name : "?");
        }
    }
    return given <= (size_t)count ||
           sql_fail(query, MESHSYNC_E_INVALID,
                    "params has %zu values, but the query takes %d; remove the others", given,
                    count);
}

static bool statement_translate(struct sql_query *query, sqlite3_stmt *written,
                                sqlite3_stmt **statement)
{
    struct sql_buffer text = {.data = NULL};
    bool good = statement_bind(query, written, written) && sql_translate(query, written, &text);
    query->checking = true;
    good = good && (statement_compile(query, text.data, statement, NULL) || statement_fail(query));
    sqlite3_free(text.data);
    return good && statement_bind(query, written, *statement);
}

/* Finds the columns that are only shown. Their numerals can pass through SQLite as text,
 * so that SELECT * works on any table. Sets numeric[i] for the result columns that hold them. */
static void statement_find_shown(struct sql_query *query, sqlite3_stmt *statement, bool *numeric)
{
    /* The authorizer does not see what outer queries and these joins do with a column. */
    const bool simple = query->selects == 1 && (strcasestr(query->text, "using") == NULL &&
                                                strcasestr(query->text, "natural") == NULL);
    for (int i = 0; i < query->tables_count && !simple; i++) {
        for (int k = 0; k < query->tables[i]->count; k++) {
            query->tables[i]->columns[k].uses = 1;
        }
    }
    for (int i = 0; i < query->width && simple; i++) {
        const char *name = sqlite3_column_name(statement, i);
        struct sql_column *column = statement_column(query, sqlite3_column_table_name(statement, i),
                                                     sqlite3_column_origin_name(statement, i));
        if (column != NULL && name != NULL && strcmp(name, column->label) == 0) {
            numeric[i] = column->class == SQL_INT || column->class == SQL_REAL;
            /* Among other text, a numeral would not sort as a number. */
            column->uses -= numeric[i] || strcasestr(query->text, "order") == NULL;
        }
    }
}

static bool statement_add(struct sql_query *query, int column, struct sql_value value)
{
    const struct sql_shape *shape = sql_shape_at(query, column);
    const int scale = shape->scale;
    char room[SQL_SCALAR_BYTES];
    sql_units units = 0;
    int lost = 0;
    if (shape->wide && value.type == SQLITE_BLOB && sql_as_units(value, scale, &units, &lost)) {
        value = (struct sql_value){SQL_NUMERAL, .bytes = sql_units_text(units, scale, room)};
        for (int i = 1; i < scale && value.bytes.data[value.bytes.len - 1] == '0'; i++) {
            value.bytes.len--; /* As for a decimal that is not wide. */
        }
    }
    return sql_result_add(query, &value);
}

/* Completes the shape of values that have no fixed type, once all of them are known. */
static void statement_settle(struct sql_shape *shape, unsigned forms)
{
    const unsigned numbers = forms & (SQL_SAW_BOOL | SQL_SAW_NOT_BOOL);
    shape->nested = (forms & SQL_SAW_JSON) != 0;
    shape->kind = numbers == SQL_SAW_BOOL ? SQL_T_BOOL : shape->kind;
    if (shape->nested && (forms & SQL_SAW_BRACKET) != 0) {
        shape->nested = false;
        shape->mixture = "JSON, and strings that look like JSON";
    } else if (numbers == (SQL_SAW_BOOL | SQL_SAW_NOT_BOOL)) {
        shape->mixture = "booleans and numbers, which SQL cannot tell apart";
    }
}

static bool statement_collect(struct sql_query *query, sqlite3_stmt *statement)
{
    bool numeric[SQL_COLUMNS_MAX] = {false};
    bool good = true;
    int code = SQLITE_OK;
    statement_find_shown(query, statement, numeric);
    sql_limit_matches(query);
    while (good && (code = sqlite3_step(statement)) == SQLITE_ROW) {
        for (int i = 0; i < query->width && good; i++) {
            struct sql_value value = sql_of_sqlite(sqlite3_column_value(statement, i));
            value.type = numeric[i] && value.type == SQLITE_TEXT ? SQL_NUMERAL : value.type;
            good = statement_add(query, i, value);
        }
        query->rows++;
    }
    if (code != SQLITE_DONE) {
        return statement_fail(query);
    }
    for (int i = 0; i < query->width; i++) {
        struct sql_shape *shape = sql_shape_at(query, i);
        statement_settle(shape, shape->source != NULL ? shape->source->seen.forms : 0);
    }
    return sql_check_meetings(query);
}

/* Speed must not cost a query its result, so one that batches have left without memory starts
 * again without them. */
static void statement_economize(struct sql_query *query)
{
    if (query->exhausted && query->batched && !query->by_row) {
        query->status = MESHSYNC_OK;
        query->again = query->by_row = true;
        sqlite3_free(query->result.data);
        query->result = (struct sql_buffer){.data = NULL};
    }
}

bool sql_run(struct sql_query *query)
{
    const char *given = query->text;
    bool done = false;
    sql_catalog_translate(query);
    query->row_in = sql_may_have_row_in(query->text);
    query->again = true;
    for (int i = 0; i < STATEMENT_ATTEMPTS_MAX && query->again && query->status == MESHSYNC_OK;
         i++) {
        sqlite3_stmt *written = NULL;
        sqlite3_stmt *statement = NULL;
        query->again = query->checking = false;
        query->wide = query->widens;
        query->result.len = query->shapes.len = query->types.len = 0;
        query->rows = 0;
        done = statement_open(query) && statement_prepare(query, &written) &&
               statement_name_columns(query, written) &&
               statement_translate(query, written, &statement) &&
               statement_collect(query, statement) && sql_alive(query);
        statement_close(query);
        statement_economize(query);
    }
    owned_bytes_fini(&query->row.field_text);
    query->text = given;
    if (query->utf8 != NULL) {
        freelocale(query->utf8);
    }
    return done || sql_fail(query, MESHSYNC_E_STATE, "cannot determine the columns; use 'export'");
}
