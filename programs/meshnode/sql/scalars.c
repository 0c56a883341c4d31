/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the scalar functions to SQLite, and has those for text and for single values. */
#include <string.h>
#include <wchar.h>
#include <wctype.h>

#include "reader/cells.h"
#include "sql/scalars.h"

void sql_return(sqlite3_context *context, const struct sql_value *value)
{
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
}

void sql_abort(sqlite3_context *context)
{
    sqlite3_result_error_code(context, SQLITE_INTERRUPT);
}

const char *sql_text_at(const struct sql_call *call, int place)
{
    const char *text = (const char *)sqlite3_value_text(call->values[place]);
    return text != NULL ? text : ""; /* The allocator reports a failure. */
}

bool sql_misfit(struct sql_query *query, struct sql_value value, const char *what,
                const char *remedy)
{
    char digits[REAL_TEXT_BYTES], shown[CELL_SHOWN_BYTES];
    const meshsync_bytes text = sql_text(&value, digits);
    return sql_fail(query, MESHSYNC_E_TYPE, "cannot use '%s' as %s; %s",
                    cell_show((const char *)text.data, text.len, shown), what, remedy);
}

static bool scalars_recase(const char *at, size_t left, bool upper, struct sql_buffer *out)
{
    bool good = sql_append(out, "", 0);
    while (left > 0 && good) {
        mbstate_t state = {0};
        wchar_t wide = 0;
        char bytes[16];
        size_t used = mbrtowc(&wide, at, left, &state);
        if (used == 0 || used > left) {
            used = 1;
            good = sql_append(out, at, 1);
        } else {
            wide = (wchar_t)(upper ? towupper : towlower)((wint_t)wide);
            good = sql_append(out, bytes, wcrtomb(bytes, wide, &state));
        }
        at += used;
        left -= used;
    }
    return good;
}

/* Takes a text, and 1 for capitals. SQLite's own functions know only ASCII. */
static bool scalars_case(struct sql_call *call)
{
    struct sql_query *query = call->query;
    struct sql_buffer out = {.data = NULL};
    if (query->utf8 == NULL && (query->utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL)) == NULL) {
        return sql_fail(query, MESHSYNC_E_UNSUPPORTED,
                        "cannot change the case of text; install the locale C.UTF-8");
    }
    const char *text = sql_text_at(call, 0);
    locale_t before = uselocale(query->utf8);
    const bool good = scalars_recase(text, (size_t)sqlite3_value_bytes(call->values[0]),
                                     sqlite3_value_int(call->values[1]) != 0, &out);
    (void)uselocale(before);
    sqlite3_result_text(call->context, out.data, (int)out.len, sqlite3_free);
    return good;
}

/* Writes the pattern of GLOB, which respects case, for one of LIKE. */
static void scalars_glob_of(const char *like, char escape, char *out)
{
    for (; *like != '\0'; like++) {
        const bool escaped = *like == escape && like[1] != '\0';
        like += escaped;
        if (strchr("*?[", *like) != NULL) {
            *out++ = '[';
            *out++ = *like;
            *out++ = ']';
        } else {
            *out++ = (char)(escaped ? *like : *like == '%' ? '*' : *like == '_' ? '?' : *like);
        }
    }
    *out = '\0';
}

/* Takes a text, a pattern and an escape. SQLite's LIKE ignores case, unlike that of others. */
static bool scalars_like(struct sql_call *call)
{
    const char *text = sql_text_at(call, 0);
    const char *pattern = sql_text_at(call, 1);
    const char *escape = call->count > 2 ? sql_text_at(call, 2) : "";
    const int len = sqlite3_value_bytes(call->values[1]);
    char glob[3 * SQL_PATTERN_BYTES_MAX + 1];
    if (len > SQL_PATTERN_BYTES_MAX || strlen(escape) != (call->count > 2)) {
        return sql_fail(call->query, MESHSYNC_E_INVALID,
                        "LIKE takes a pattern of up to %d bytes, and one ASCII character as ESCAPE",
                        SQL_PATTERN_BYTES_MAX);
    }
    if (!sql_may_search(call->query, (double)len * sqlite3_value_bytes(call->values[0]))) {
        return false;
    }
    call->result = sql_of_integer(sqlite3_strlike(pattern, text, (uint8_t)*escape) == 0);
    if (call->result.integer == 0) {
        return true;
    }
    scalars_glob_of(pattern, *escape, glob);
    return sqlite3_strglob(glob, text) == 0 ||
           sql_misfit(call->query, sql_of_sqlite(call->values[0]),
                      "a match of LIKE, because only its case differs",
                      "write lower(x) LIKE 'a%' to ignore case, or x GLOB 'a*' to respect it");
}

/* Takes a value, and twice the number of its meeting plus its side. */
static bool scalars_see(struct sql_call *call)
{
    const int place = sqlite3_value_int(call->values[1]);
    call->result = sql_of_sqlite(call->values[0]);
    sql_see(&sql_meeting_at(call->query, place / 2)->sides[place % 2], &call->result);
    return true;
}

/* Takes the position of an item. A negative one counts from the end. */
static bool scalars_path(struct sql_call *call)
{
    const int64_t place = sqlite3_value_int64(call->values[0]);
    if (place > -INT32_MAX && place < INT32_MAX) {
        (void)sqlite3_snprintf(sizeof call->room, call->room, place < 0 ? "$[#%d]" : "$[%d]",
                               (int)place);
        call->result =
            (struct sql_value){.type = SQLITE_TEXT, .bytes = meshsync_bytes_of(call->room)};
    }
    return true;
}

static void scalars_call(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct sql_scalar *scalar = sqlite3_user_data(context);
    struct sql_call call;
    for (int i = 0; i < count; i++) {
        if (sqlite3_value_type(values[i]) == SQLITE_NULL) {
            return;
        }
    }
    call.query = sql_current();
    call.context = context;
    call.count = count;
    call.values = values;
    call.result = (struct sql_value){.type = SQLITE_NULL};
    if (scalar->call(&call)) {
        sql_return(context, &call.result);
    } else {
        sql_abort(context);
    }
}

static bool scalars_equal(struct sql_value a, struct sql_value b)
{
    if (a.type != b.type) {
        return a.type <= SQLITE_FLOAT && b.type <= SQLITE_FLOAT &&
               (double)a.integer + a.real == (double)b.integer + b.real;
    }
    return a.integer == b.integer && a.real == b.real && a.bytes.len == b.bytes.len &&
           (a.bytes.len == 0 || memcmp(a.bytes.data, b.bytes.data, a.bytes.len) == 0);
}

/* Takes the value of a subquery, or a column outside any aggregate and its name. Among several
 * values, SQLite would pick any. */
static void scalars_only_step(sqlite3_context *context, int count, sqlite3_value **values)
{
    sqlite3_value **kept = sqlite3_aggregate_context(context, sizeof(void *));
    if (kept == NULL || (*kept == NULL && (*kept = sqlite3_value_dup(values[0])) == NULL)) {
        sqlite3_result_error_nomem(context);
    } else if (!scalars_equal(sql_of_sqlite(*kept), sql_of_sqlite(values[0]))) {
        (void)(count > 1
                   ? sql_fail(sql_current(), MESHSYNC_E_INVALID,
                              "%.100s has several values in one group; add it to GROUP BY, or use "
                              "an aggregate such as min()",
                              sqlite3_value_text(values[1]))
                   : sql_fail(sql_current(), MESHSYNC_E_INVALID,
                              "a subquery that is used as a value has several; use IN, an "
                              "aggregate, or ORDER BY with LIMIT 1"));
        sql_abort(context);
    }
}

static void scalars_only_final(sqlite3_context *context)
{
    sqlite3_value **kept = sqlite3_aggregate_context(context, 0);
    if (kept != NULL && *kept != NULL) {
        sqlite3_result_value(context, *kept);
        sqlite3_value_free(*kept);
    }
}

int sql_add_scalars(struct sql_query *query)
{
    static const struct sql_scalar own[] = {{":case", 2, scalars_case},
                                            {":like", -1, scalars_like},
                                            {":see", 2, scalars_see},
                                            {":path", 1, scalars_path},
                                            {":modify", -1, sql_modify_time},
                                            {":print", -1, sql_printf},
                                            {":hex", 2, sql_hex},
                                            {NULL, 0, NULL}};
    const struct sql_scalar *lists[] = {own, sql_number_functions, sql_cast_functions,
                                        sql_time_functions};
    int code = sqlite3_create_function(query->db, ":only", -1, SQLITE_UTF8, NULL, NULL,
                                       scalars_only_step, scalars_only_final);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct sql_scalar *at = lists[i]; at->name != NULL && code == SQLITE_OK; at++) {
            code = sqlite3_create_function(query->db, at->name, at->count,
                                           SQLITE_UTF8 | SQLITE_DETERMINISTIC,
                                           (void *)(uintptr_t)at, scalars_call, NULL, NULL);
        }
    }
    return code == SQLITE_OK ? sql_add_concat(query) : code;
}
