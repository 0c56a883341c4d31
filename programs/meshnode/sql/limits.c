/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds the time and the memory of a query, and keeps it from files. */
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "http/server.h"
#include "sql/scalars.h"

enum {
    SQL_RUNNING_MAX = 4,            /* Bounds the memory and the processors of all queries. */
    SQL_POLL_MS = 20,               /* How often a query checks its client, or its turn. */
    SQL_PROGRESS_STEPS = 200,       /* Makes reading the clock negligible. */
    SQL_LARGE_BYTES = 64 << 10,     /* Filling this much takes far longer than reading the clock. */
    SQL_CALL_STEPS_MAX = 1 << 26,   /* Bounds a function that cannot be interrupted. */
    SQL_SORT_BYTES_MAX = 2000000000 /* Fits one allocation of SQLite. */
};

static _Thread_local struct sql_query *limits_query;
static sem_t limits_turns;
static bool limits_ready;

bool sql_fail(struct sql_query *query, meshsync_status status, const char *format, ...)
{
    if (query->status == MESHSYNC_OK) {
        va_list arguments;
        va_start(arguments, format);
        (void)vsnprintf(query->message, sizeof query->message, format, arguments);
        va_end(arguments);
        query->status = status;
    }
    return false;
}

struct sql_query *sql_current(void)
{
    return limits_query;
}

bool sql_check(struct sql_query *query, meshsync_status status)
{
    return status == MESHSYNC_OK || sql_fail(query, status, "%s", query->reading.error.message);
}

bool sql_no_memory(struct sql_query *query)
{
    return sql_fail(query, MESHSYNC_E_NO_MEMORY, "out of memory");
}

bool sql_alive(struct sql_query *query)
{
    const uint64_t now_ms = monotonic_ms();
    char span[32];
    if (now_ms >= query->deadline_ms) {
        return sql_fail(query, MESHSYNC_E_TIMEOUT,
                        "the query exceeded its time limit of %s; narrow it, or raise %stimeout",
                        format_span(query->timeout_ms, span),
                        http_is_request(query->reading.ctx) ? "" : "--");
    }
    if (now_ms - query->polled_ms >= SQL_POLL_MS) {
        query->polled_ms = now_ms;
        if (!io_alive(&query->reading.ctx->io)) {
            return sql_fail(query, MESHSYNC_E_CANCELLED, "the query was interrupted; run it again");
        }
    }
    return query->status == MESHSYNC_OK && !query->again;
}

static int limits_interrupted(void *query)
{
    return !sql_alive(query);
}

/* SQLite's own heap limit is shared by all threads, so one query could make another fail. */
static void *limits_realloc(void *old, int size)
{
    struct sql_query *query = limits_query;
    if (query == NULL) {
        return realloc(old, (size_t)size);
    }
    const uint64_t others = query->bytes - malloc_usable_size(old);
    char shown[32];
    if (others + (uint64_t)size > query->bytes_max) {
        query->exhausted |= query->status == MESHSYNC_OK;
        (void)sql_fail(query, MESHSYNC_E_LIMIT,
                       "the query exceeded its memory limit of %s; select fewer rows or columns, "
                       "or raise --memory of 'meshnode sql'",
                       show_bytes(query->bytes_max, shown));
        return NULL;
    }
    void *memory = size < SQL_LARGE_BYTES || sql_alive(query) ? realloc(old, (size_t)size) : NULL;
    if (memory != NULL) {
        query->bytes = others + malloc_usable_size(memory);
    } else if (!query->again) {
        (void)sql_no_memory(query);
    }
    return memory;
}

static void *limits_malloc(int size)
{
    return limits_realloc(NULL, size);
}

static void limits_free(void *memory)
{
    if (limits_query != NULL) {
        limits_query->bytes -= malloc_usable_size(memory);
    }
    free(memory);
}

static int limits_size(void *memory)
{
    return (int)malloc_usable_size(memory);
}

static int limits_round(int size)
{
    return (size + 7) & ~7;
}

static int limits_start(void *unused)
{
    (void)unused;
    return SQLITE_OK;
}

static void limits_init(void)
{
    const sqlite3_mem_methods methods = {limits_malloc, limits_free,  limits_realloc, limits_size,
                                         limits_round,  limits_start, NULL,           NULL};
    limits_ready = sem_init(&limits_turns, 0, SQL_RUNNING_MAX) == 0 &&
                   sqlite3_config(SQLITE_CONFIG_MULTITHREAD) == SQLITE_OK &&
                   sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0) == SQLITE_OK &&
                   sqlite3_config(SQLITE_CONFIG_MALLOC, &methods) == SQLITE_OK &&
                   sqlite3_config(SQLITE_CONFIG_MEMDB_MAXSIZE, (sqlite3_int64)SQL_SORT_BYTES_MAX) ==
                       SQLITE_OK &&
                   sqlite3_initialize() == SQLITE_OK;
}

bool sql_enter(struct sql_query *query)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (pthread_once(&once, limits_init) != 0 || !limits_ready) {
        return sql_fail(query, MESHSYNC_E_UNSUPPORTED,
                        "cannot set up SQLite; install a build that supports threads and "
                        "temporary data in memory");
    }
    if (__builtin_add_overflow(monotonic_ms(), query->timeout_ms, &query->deadline_ms)) {
        query->deadline_ms = UINT64_MAX;
    }
    while (sem_trywait(&limits_turns) != 0) {
        if (monotonic_ms() >= query->deadline_ms || !io_alive(&query->reading.ctx->io)) {
            return sql_fail(query, MESHSYNC_E_BUSY,
                            "the node is running %d other queries; try again", SQL_RUNNING_MAX);
        }
        (void)poll(NULL, 0, SQL_POLL_MS);
    }
    limits_query = query;
    meshsync_set_interrupt(limits_interrupted, query);
    return true;
}

void sql_leave(void)
{
    meshsync_set_interrupt(NULL, NULL);
    limits_query = NULL;
    (void)sem_post(&limits_turns);
}

static bool limits_reserve(struct sql_buffer *buffer, size_t more)
{
    if (buffer->len + more >= buffer->capacity) {
        const size_t capacity = buffer->len + buffer->len / 4 + more + 64;
        char *data = sqlite3_realloc64(buffer->data, capacity);
        if (data == NULL) { /* The allocator has reported any other cause. */
            return sql_fail(limits_query, MESHSYNC_E_LIMIT,
                            "the result or an index exceeds 2 GB; select fewer rows or columns");
        }
        buffer->data = data;
        buffer->capacity = capacity;
    }
    return true;
}

bool sql_append(struct sql_buffer *buffer, const void *data, size_t len)
{
    if (!limits_reserve(buffer, len)) {
        return false;
    }
    if (len > 0) {
        memcpy(buffer->data + buffer->len, data, len);
    }
    buffer->len += len;
    buffer->data[buffer->len] = '\0';
    return true;
}

bool sql_may_search(struct sql_query *query, double steps)
{
    return steps > SQL_CALL_STEPS_MAX
               ? sql_fail(query, MESHSYNC_E_INVALID,
                          "a text is too long to search or to format; shorten it")
               : steps <= SQL_LARGE_BYTES || sql_alive(query);
}

/* Calls a built-in function that cannot be interrupted, unless it could take too many steps. */
static void limits_call(sqlite3_context *context, int count, sqlite3_value **values, double steps)
{
    sqlite3_stmt *call = sqlite3_user_data(context);
    int code = sqlite3_clear_bindings(call);
    for (int i = 0; i < count && code == SQLITE_OK; i++) {
        code = sqlite3_bind_value(call, i + 1, values[i]);
    }
    if (!sql_may_search(limits_query, steps)) {
        sql_abort(context);
    } else if (code == SQLITE_OK && sqlite3_step(call) == SQLITE_ROW) {
        sqlite3_result_value(context, sqlite3_column_value(call, 0));
    } else {
        sqlite3_result_error(context, sqlite3_errmsg(sqlite3_db_handle(call)), -1);
    }
    (void)sqlite3_reset(call);
}

static double limits_length(sqlite3_value *value)
{
    return sqlite3_value_type(value) <= SQLITE_FLOAT ? 1 : sqlite3_value_bytes(value);
}

static void limits_search(sqlite3_context *context, int count, sqlite3_value **values)
{
    limits_call(context, count, values, limits_length(values[0]) * limits_length(values[1]));
}

static bool limits_has_match(const char *text)
{
    return strcasestr(text, "like") != NULL || strcasestr(text, "glob") != NULL;
}

/* Replacing LIKE and GLOB would slow every match, and keep a prefix from narrowing a scan. */
void sql_limit_matches(struct sql_query *query)
{
    if (!query->lengthy && limits_has_match(query->text)) {
        (void)sqlite3_limit(query->db, SQLITE_LIMIT_LENGTH, SQL_LARGE_BYTES);
    }
}

static int limits_guard_calls(struct sql_query *query)
{
    static const struct {
        const char *name;
        int count;
    } calls[] = {{"replace", 3},    {"instr", 2}, {"trim", 2}, {"ltrim", 2}, {"rtrim", 2},
                 {"json_patch", 2}, {"like", 2},  {"like", 3}, {"glob", 2}};
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof calls / sizeof calls[0] && code == SQLITE_OK; i++) {
        if (strcasestr(query->text, calls[i].name) == NULL ||
            (limits_has_match(calls[i].name) && !query->lengthy)) {
            continue;
        }
        sqlite3_stmt *call = NULL;
        sqlite3_str *text = sqlite3_str_new(NULL);
        sqlite3_str_appendf(text, "SELECT %s(", calls[i].name);
        for (int left = calls[i].count; left > 0; left--) {
            sqlite3_str_appendall(text, left > 1 ? "?," : "?)");
        }
        char *whole = sqlite3_str_finish(text);
        code =
            whole != NULL ? sqlite3_prepare_v2(query->plain, whole, -1, &call, NULL) : SQLITE_NOMEM;
        sqlite3_free(whole);
        if (code == SQLITE_OK) {
            code = sqlite3_create_function(query->db, calls[i].name, calls[i].count,
                                           SQLITE_UTF8 | SQLITE_DETERMINISTIC, call, limits_search,
                                           NULL, NULL);
        }
    }
    return code;
}

int sql_confine(struct sql_query *query)
{
    const char *modules[] = {"json_each", "json_tree", NULL};
    sqlite3 *db = query->db;
    (void)sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
    (void)sqlite3_limit(db, SQLITE_LIMIT_COLUMN, SQL_COLUMNS_MAX);
    (void)sqlite3_limit(db, SQLITE_LIMIT_WORKER_THREADS, 0);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, SQL_PATTERN_BYTES_MAX);
    (void)sqlite3_limit(query->plain, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, SQL_PATTERN_BYTES_MAX);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH, SQL_VALUE_BYTES_MAX);
    sqlite3_progress_handler(db, SQL_PROGRESS_STEPS, limits_interrupted, query);
    /* These files are in memory. With them, SQLite sorts in short runs and can stop in between. */
    int code = sqlite3_exec(db, "PRAGMA temp_store = FILE", NULL, NULL, NULL);
    code = code == SQLITE_OK ? sqlite3_drop_modules(db, modules) : code;
    /* Otherwise binding a pattern would compile the statement again. */
    code = code == SQLITE_OK ? sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_QPSG, 1, NULL) : code;
    /* Otherwise a mistyped name in double quotes would be a string. */
    code = code == SQLITE_OK ? sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, NULL) : code;
    return code == SQLITE_OK ? limits_guard_calls(query) : code;
}
