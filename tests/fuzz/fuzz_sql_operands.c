/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the code that reads a query besides SQLite. It must end, and stay within any text. */
#include <stdlib.h>
#include <string.h>

#include "sql/sql.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    for (int nonfinite = 0; nonfinite < 2 && text != NULL; nonfinite++) {
        struct sql_query query = {.text = text};
        struct sql_buffer out = {.data = NULL};
        (void)sql_hint(text, nonfinite ? text : "syntax error");
        sql_catalog_translate(&query);
        if (sql_check_operands(text, nonfinite, &out) && strlen(out.data) != out.len) {
            abort();
        }
        sqlite3_free(out.data);
    }
    free(text);
    return 0;
}
