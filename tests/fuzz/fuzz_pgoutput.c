/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes what a PostgreSQL server sends. The first bytes describe a table, and the rest is both a
 * replication message and a row of COPY. The output must be whole lines of JSON. */
#include <stdlib.h>
#include <string.h>

#include "drivers/postgres/rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Longer input could nest a value so deeply that only the line around it exceeds the limit. */
enum { COLUMNS = 4, HEAD_BYTES = COLUMNS + 1, INPUT_BYTES_MAX = 3900 };

static void convert(const struct pg_table *table, char *bytes, size_t len)
{
    static struct pg_message message;
    struct text out = {0};
    struct pg_rows rows = {.out = &out};
    if (pg_parse_message((struct span){bytes, len}, &message)) {
        for (size_t i = 0; message.kind == PG_TRUNCATE && pg_next_truncated(&message); i++) {
            if (i > len / 4) {
                abort();
            }
        }
        (void)pg_rows_change(&rows, table, &message.before, &message.after);
        pg_rows_commit(&rows);
    }
    if (pg_parse_copy(bytes, len, &message.after)) {
        (void)pg_rows_copy(&rows, table, &message.after);
    }
    for (const char *line = text_str(&out); line < out.data + out.len;) {
        const char *end = strchr(line, '\n');
        if (end == NULL || !scan_valid((struct span){line, (size_t)(end - line)})) {
            abort();
        }
        line = end + 1;
    }
    pg_rows_fini(&rows);
    text_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *bytes = size > HEAD_BYTES && size <= INPUT_BYTES_MAX ? malloc(size - HEAD_BYTES) : NULL;
    if (bytes == NULL) {
        return 0;
    }
    struct pg_column columns[COLUMNS];
    struct pg_table table = {.columns = columns,
                             .count = COLUMNS,
                             .key = {0, 1},
                             .key_count = 1 + (data[0] & 1U),
                             .deferrable = (data[0] & 2) != 0};
    text_add_str(&table.collection, "\"t\"");
    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = (struct pg_column){.name = "t",
                                        .member = table.collection,
                                        .form = (enum pg_form)(data[1 + i] % PG_FORMS),
                                        .dimensions = data[1 + i] / PG_FORMS % 4,
                                        .any_depth = (data[0] & 4) != 0,
                                        .in_key = i < table.key_count};
    }
    memcpy(bytes, data + HEAD_BYTES, size - HEAD_BYTES);
    convert(&table, bytes, size - HEAD_BYTES);
    text_fini(&table.collection);
    free(bytes);
    return 0;
}
