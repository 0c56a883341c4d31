/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a file of rows through the file reader and the library's loader. */
#include "import_export/import_table.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "import_export/stored_types.h"
#include "reader/remedies.h"
#include "tables/declare.h"

enum { SPOOL_CHUNK_BYTES = 16 * 1024 };

/* Returns the name of a given option that only applies to rows, or NULL. */
static const char *typed_option(const struct cli_context *ctx)
{
    static const enum cli_option options[] = {
        CLI_OPT_INFER_TYPES, CLI_OPT_UPDATE,  CLI_OPT_DUPLICATES, CLI_OPT_SKIP_MISSING_KEYS,
        CLI_OPT_ADD_COLUMNS, CLI_OPT_MISSING, CLI_OPT_DATE_ORDER, CLI_OPT_MIRROR};
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        if (cli_given(&ctx->args, options[i])) {
            return cli_option_name(options[i]);
        }
    }
    return NULL;
}

static int typed_read_key(struct table_file *file)
{
    struct cli_context *ctx = file->import->ctx;
    if (file->import->key == NULL) {
        return CLI_EXIT_DONE;
    }
    file->key_text = strdup(file->import->key);
    if (file->key_text == NULL) {
        return no_memory(ctx);
    }
    file->options.key = file->key;
    for (char *rest = file->key_text; rest != NULL;) {
        if (file->options.key_count == MESHSYNC_KEY_COLUMNS_MAX) {
            return cli_usage(ctx, "--key takes at most %d columns", MESHSYNC_KEY_COLUMNS_MAX);
        }
        file->key[file->options.key_count++] = strsep(&rest, ",");
    }
    return CLI_EXIT_DONE;
}

static int typed_read_options(struct table_file *file)
{
    struct cli_context *ctx = file->import->ctx;
    const struct cli_args *args = &ctx->args;
    const char *order = cli_text(args, CLI_OPT_DATE_ORDER);
    const bool replace = cli_given(args, CLI_OPT_REPLACE);
    const char *how = cli_text(args, CLI_OPT_DUPLICATES);
    how = how != NULL ? how : replace ? "last" : "error";
    const bool first = strcmp(how, "first") == 0;
    const bool last = strcmp(how, "last") == 0;
    if (!first && !last && strcmp(how, "error") != 0) {
        return cli_usage(ctx, "--duplicates takes error, first or last, not '%s'", how);
    }
    if (replace && !last) {
        return cli_usage(ctx, "--replace means --duplicates last: give only one of them");
    }
    if (order != NULL && strcmp(order, "dmy") != 0 && strcmp(order, "mdy") != 0) {
        return cli_usage(ctx, "--date-order takes dmy or mdy, not '%s'", order);
    }
    for (int i = 0; i < CLI_GIVEN_MAX; i++) {
        file->missing[i] = cli_text_at(args, CLI_OPT_MISSING, i);
    }
    file->load.notation =
        (struct notation){.missing = file->missing[0] != NULL ? file->missing : NULL,
                          .decimal = file->import->decimal,
                          .date_order = order == NULL     ? DATE_ORDER_UNKNOWN
                                        : order[0] == 'd' ? DATE_ORDER_DMY
                                                          : DATE_ORDER_MDY};
    file->options =
        (meshsync_load_options){.size = sizeof file->options,
                                .user = file->import,
                                .ttl_ms = file->import->target.ttl_ms,
                                .mode = MESHSYNC_ROW_UPDATE,
                                .mirror = cli_given(args, CLI_OPT_MIRROR),
                                .duplicates = first  ? MESHSYNC_DUPLICATES_FIRST
                                              : last ? MESHSYNC_DUPLICATES_LAST
                                                     : MESHSYNC_DUPLICATES_REFUSE,
                                .skip_missing_keys = cli_given(args, CLI_OPT_SKIP_MISSING_KEYS),
                                .add_columns = cli_given(args, CLI_OPT_ADD_COLUMNS),
                                .rewrite = cli_given(args, CLI_OPT_REWRITE),
                                .ack = file->import->ack.ack,
                                .mass = cli_given(args, CLI_OPT_MASS)};
    return typed_read_key(file);
}

/* Both functions set errno if they fail. */
static bool typed_make_spool_key(struct table_file *file)
{
    meshsync_key_info info = {.size = sizeof info};
    if (meshsync_node_key_info(file->import->ctx->node, &info, NULL) == MESHSYNC_OK &&
        !info.is_encrypted) {
        return true;
    }
    file->load.input.spool_key = (meshsync_bytes){file->spool_key, sizeof file->spool_key};
    return getentropy(file->spool_key, sizeof file->spool_key) == 0;
}

static bool typed_append(struct file_input *input, const char *data, size_t len)
{
    if (input->spool_key.len == 0) {
        return io_write_all(input->fd, data, len);
    }
    const meshsync_status status =
        meshsync_spool_write(input->fd, input->spool_key, input->spool_size,
                             (meshsync_bytes){(const uint8_t *)data, len}, NULL);
    input->spool_size += len;
    errno = status == MESHSYNC_E_DISK_FULL ? ENOSPC : EIO;
    return status == MESHSYNC_OK;
}

/* Copies the input to an unnamed file in the node's folder. The input may be a pipe or a client's
 * connection, and the reader needs several passes. */
static int typed_spool(struct table_file *file)
{
    struct cli_context *ctx = file->import->ctx;
    char chunk[SPOOL_CHUNK_BYTES];
    char *path = NULL;
    const struct reader_input input = file->import->input;
    ssize_t n = 0;
    if (asprintf(&path, "%s/import-XXXXXX", ctx->dir) < 0) {
        return no_memory(ctx);
    }
    const int fd = file->load.input.fd = mkstemp(path);
    bool good = fd >= 0 && unlink(path) == 0 && typed_make_spool_key(file);
    while (good && (n = input.read(input.self, chunk, sizeof chunk)) > 0) {
        good = typed_append(&file->load.input, chunk, (size_t)n);
    }
    const int reason = errno;
    free(path);
    if (!good) {
        return cli_fail(ctx, reason == ENOSPC ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_IO,
                        "cannot make a temporary copy of the input in %s: %s; nothing was written",
                        ctx->dir, strerror(reason));
    }
    const char *problem = unpack_problem(file->import->unpack);
    return n == 0 ? CLI_EXIT_DONE
                  : cli_fail(ctx, problem != NULL ? MESHSYNC_E_INVALID : MESHSYNC_E_IO,
                             "%s; nothing was written",
                             problem != NULL ? problem : "the input could not be read");
}

static bool typed_alive(void *user)
{
    const struct import *import = user;
    return io_alive(&import->ctx->io);
}

static int32_t typed_progress(void *user, uint64_t rows)
{
    struct import *import = user;
    import->rows = rows;
    import_progress(import, false);
    return typed_alive(import) ? 0 : 1;
}

int table_file_fail(struct table_file *file, meshsync_status status, const char *remedy)
{
    struct import *import = file->import;
    char message[FILE_MESSAGE_BYTES + REMEDY_GROWTH_BYTES];
    if (import->progress_open) {
        io_raw(&import->ctx->io, IO_ERR, "\r\033[K");
    }
    (void)spell_remedies(file->load.message, SPELLING_FLAGS, "load", message, sizeof message);
    return cli_fail_because(import->ctx, status, file->load.reason, "%s%s", message, remedy);
}

int table_file_open(struct table_file *file)
{
    struct import *import = file->import;
    const char *format = import->format;
    file->load.exported = import->key == NULL;
    file->load.input = (struct file_input){.fd = -1,
                                           .format = strcmp(format, "csv") == 0    ? FILE_CSV
                                                     : strcmp(format, "json") == 0 ? FILE_JSON
                                                                                   : FILE_JSONL,
                                           .encoding = import->encoding,
                                           .list = cli_text(&import->ctx->args, CLI_OPT_LIST),
                                           .csv = import->csv,
                                           .alive = typed_alive,
                                           .user = import};
    const int code = typed_read_options(file);
    return code == CLI_EXIT_DONE ? typed_spool(file) : code;
}

static void typed_drop_description(struct table_file *file)
{
    meshsync_table_close(file->description);
    meshsync_snapshot_close(file->snapshot);
    file->description = NULL;
    file->snapshot = NULL;
    file->load.table = (meshsync_table_info){.size = sizeof file->load.table};
}

int table_file_describe(struct table_file *file)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_space *space = file->import->space;
    const char *name = file->import->target.collection;
    meshsync_table_info *table = &file->load.table;
    meshsync_error error = {.status = MESHSYNC_OK};
    typed_drop_description(file);
    meshsync_status status = meshsync_table_open(space, name, &options, &file->description, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open(space, &file->snapshot, &error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(file->description, file->snapshot, table, &error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_find(space, name, &info, &error);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    file->load.creates = table->columns_count + table->key_count + info.entries == 0;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(file->import->ctx, status, &error);
}

static void typed_warn_of_drops(struct table_file *file)
{
    const meshsync_table_info *before = &file->load.table;
    struct tables tables = {.space = file->import->space};
    for (size_t i = 0; i < before->columns_count; i++) {
        const meshsync_column_name *name = tables_name(&tables, file->import->target.collection,
                                                       meshsync_bytes_of(before->columns[i].name));
        if (name != NULL && name->current == NULL) {
            declare_warn_of_drop(file->import->ctx, before->columns[i].name);
        }
    }
    tables_close(&tables);
}

static void typed_take_result(struct table_file *file)
{
    struct import *import = file->import;
    const meshsync_load_report *report = &file->report;
    if (file->options.mirror != 0) {
        typed_warn_of_drops(file);
    }
    import->has_counts = true;
    import->added = report->added;
    import->changed = report->changed;
    import->removed = report->removed;
    import->rows = report->rows;
    import->txns = report->commits;
    import->skipped = report->skipped;
    import->unchanged = report->unchanged;
    import->token = report->version;
    import->bytes = file->load.bytes;
    import->titles = file->load.titles;
    import->marked = file->load.marked;
    import->list_unused = file->load.list_unused;
    memcpy(import->load, report->id, sizeof import->load);
}

/* The first rows create the table, so a file that is refused leaves nothing behind. */
meshsync_status table_file_load(struct table_file *file)
{
    struct import *import = file->import;
    const meshsync_table_options shape = {.size = sizeof shape,
                                          .columns = file->load.chosen,
                                          .columns_count = file->load.chosen_count,
                                          .missing_ok = 1,
                                          .widen = file->widens};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_table *table = NULL;
    meshsync_status status =
        meshsync_table_open(import->space, import->target.collection, &shape, &table, &error);
    (void)snprintf(file->load.message, sizeof file->load.message, "%s", error.message);
    file->options.progress = typed_progress;
    if (status == MESHSYNC_OK) {
        status = file_load(&file->load, table, &file->options, &file->report);
    }
    meshsync_table_close(table);
    if (status == MESHSYNC_OK) {
        typed_take_result(file);
    }
    return status;
}

void table_file_close(struct table_file *file)
{
    typed_drop_description(file);
    free(file->key_text);
    explicit_bzero(file->spool_key, sizeof file->spool_key);
    if (file->load.input.fd >= 0) {
        (void)close(file->load.input.fd);
    }
}

static int typed_load(struct table_file *file)
{
    struct import *import = file->import;
    struct lineage_options lineage;
    read_lineage(import->ctx, &lineage);
    file->options.lineage = &lineage.lineage;
    const meshsync_status status = table_file_load(file);
    file->options.lineage = NULL;
    if (file->load.plain_values && typed_option(import->ctx) == NULL && import->key == NULL &&
        file->load.table.key_count == 0) {
        return import_values(import, &file->load.input);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : table_file_fail(file, status, "");
}

static int typed_load_values(struct table_file *file)
{
    const int code = typed_spool(file);
    return code == CLI_EXIT_DONE ? import_values(file->import, &file->load.input) : code;
}

static int typed_run(struct table_file *file)
{
    struct import *import = file->import;
    struct cli_context *ctx = import->ctx;
    const meshsync_table_info *table = &file->load.table;
    const bool wanted = import->key != NULL || cli_given(&ctx->args, CLI_OPT_INFER_TYPES);
    const char *option = import->key != NULL ? "key" : typed_option(ctx);
    if (import->target.type != MESHSYNC_REGISTER && import->target.type != MESHSYNC_MAP) {
        return option == NULL ? typed_load_values(file)
                              : cli_usage(ctx,
                                          "--%s applies to registers and maps only; rows for "
                                          "counters and sets need the members key and value",
                                          option);
    }
    int code = table_file_describe(file);
    if (code == CLI_EXIT_DONE && !wanted && table->columns_count + table->key_count == 0) {
        return option == NULL ? typed_load_values(file)
                              : cli_usage(ctx,
                                          "--%s needs a table with columns: add --key COLUMN or "
                                          "--infer-types to take them from the file",
                                          option);
    }
    code = code == CLI_EXIT_DONE ? table_file_open(file) : code;
    struct stored_types stored = {.columns = NULL};
    if (code == CLI_EXIT_DONE && !file->load.creates &&
        table->columns_count + table->key_count == 0) {
        code = stored_types_find(&stored, file);
        file->load.chosen = stored.count > 0 ? stored.columns : NULL;
        file->load.chosen_count = stored.count;
        file->options.add_columns = 1; /* Nobody has declared which columns it has. */
    }
    code = code == CLI_EXIT_DONE ? typed_load(file) : code;
    stored_types_fini(&stored);
    return code;
}

int import_table(struct import *import)
{
    struct table_file file = {.import = import, .load.input.fd = -1};
    const int code = typed_run(&file);
    table_file_close(&file);
    return code;
}
