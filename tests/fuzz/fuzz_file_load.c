/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the typed loading of CSV, JSON and JSON lines files: type inference, the parsers of
 * numbers, dates and lists, and the Arrow stream. The first input byte selects the format and the
 * options. The second selects the declared type of the column "x", and whether the file is loaded
 * twice, the first time below partition folders that its first line names.
 *
 * A failure must have a message in valid UTF-8, and must write nothing.
 */
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"
#include "reader/file_load.h"
#include "reader/utf8.h"

static const char *const types[] = {
    "str",     "bool",        "i1",         "i8",
    "u8",      "f2",          "f8",         "decimal(9,2)",
    "bytes",   "json",        "date",       "time",
    "time_ns", "time_of_day", "duration",   "f4[2]",
    "u1[2,2]", "list[str]",   "list[json]", "struct[a:i8,s:str,m:map[str,struct[b:f8]]]"};

static bool open_part(void *user, size_t index, struct file_input *input)
{
    input->name = index == 0 ? "first" : "second";
    input->partition = index == 0 ? user : "x=1/part";
    return true;
}

/* `folder` is NULL for a single file. */
static void load(int fd, unsigned choices, const meshsync_column *column, size_t declared,
                 char *folder)
{
    static const char *const key[] = {"id"};
    const meshsync_table_options opening = {
        .size = sizeof opening, .columns = column, .columns_count = declared, .missing_ok = 1};
    meshsync_load_options options = {.size = sizeof options,
                                     .key = key,
                                     .key_count = 1,
                                     .add_columns = 1,
                                     .duplicates = MESHSYNC_DUPLICATES_LAST,
                                     .skip_missing_keys = 1};
    struct file_load file = {
        .open_fn = folder != NULL ? open_part : NULL,
        .files_count = 2,
        .creates = declared == 0,
        .input = {.fd = fd,
                  .user = folder,
                  .format = (enum file_format)(choices % 3),
                  .spelling = choices / 3 % 2 == 0 ? SPELLING_FLAGS : SPELLING_KEYWORDS},
        .notation = {.decimal = "\0.,"[choices / 6 % 3],
                     .date_order = (enum date_order)(choices / 18 % 3)},
        .table = {.size = sizeof file.table,
                  .columns = column,
                  .columns_count = declared,
                  .exact = choices / 108 % 2},
        .exported = choices / 54 % 2 == 1};
    meshsync_load_report report;
    meshsync_table *table = NULL;
    kit_must(meshsync_table_open(place_get()->space, "loaded", &opening, &table, NULL) ==
             MESHSYNC_OK);
    kit_must(meshsync_txn_begin(place_get()->space, &options.txn, NULL) == MESHSYNC_OK);
    const meshsync_status status = file_load(&file, table, &options, &report);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_LIMIT) {
        kit_must(report.rows == 0 && file.message[0] != '\0');
        kit_must(utf8_valid(file.message, strlen(file.message)));
    }
    meshsync_txn_abort(options.txn);
    meshsync_table_close(table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    const unsigned choices = kit_u8(&input);
    const unsigned second = kit_u8(&input);
    const unsigned type = second % 128;
    char folder[32] = "";
    const meshsync_bytes text = kit_take(&input, size);
    const bool declared = type < sizeof types / sizeof types[0];
    meshsync_column column = {.name = "x"};
    const int fd = memfd_create("file", 0);
    kit_must(fd >= 0 && (text.len == 0 || write(fd, text.data, text.len) == (ssize_t)text.len));
    kit_must(!declared || meshsync_type_parse(types[type], &column.type, NULL) == MESHSYNC_OK);
    for (size_t i = 0; i < text.len && i + 1 < sizeof folder && text.data[i] != '\n'; i++) {
        folder[i] = (char)text.data[i];
    }
    load(fd, choices, &column, declared ? 1 : 0, second >= 128 ? folder : NULL);
    kit_must(close(fd) == 0);
    return 0;
}
