/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the code that reads a query besides SQLite. It must end, and stay within any text. */
#include <stdlib.h>
#include <string.h>

#include "sql/sql.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool stays_alive(void *unused)
{
    (void)unused;
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct io_ops ops = {.alive = stays_alive};
    static struct cli_context ctx = {.io.ops = &ops};
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    for (int wide = 0; wide < 2 && text != NULL && size <= SQL_TEXT_BYTES_MAX; wide++) {
        struct sql_query query = {.reading.ctx = &ctx, .text = text, .wide = wide, .width = 1};
        struct sql_buffer out = {.data = NULL};
        sqlite3_stmt *written = NULL;
        query.deadline_ms = UINT64_MAX;
        (void)sql_hint(text, wide ? text : "syntax error");
        sql_catalog_translate(&query);
        if (sqlite3_open(":memory:", &query.db) != SQLITE_OK ||
            sqlite3_prepare_v2(query.db, "SELECT ?, :name", -1, &written, NULL) != SQLITE_OK ||
            (sql_translate(&query, written, &out) && strlen(out.data) != out.len)) {
            abort();
        }
        (void)sqlite3_finalize(written);
        (void)sqlite3_close(query.db);
        sqlite3_free(query.meetings.data);
        sqlite3_free(query.shapes.data);
        sqlite3_free(out.data);
    }
    free(text);
    return 0;
}
