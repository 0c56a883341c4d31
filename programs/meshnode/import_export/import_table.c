/* SPDX-License-Identifier: Apache-2.0 */
/* Imports a file into a table with typed columns, through the file reader and the library's
 * loader. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include <meshsync/spool.h>

#include "import_export/import.h"
#include "import_export/mirror.h"
#include "reader/file_load.h"
#include "reader/remedies.h"

enum { SPOOL_CHUNK_BYTES = 16 * 1024 };

struct typed_import {
    struct import *import;
    struct file_load load;
    meshsync_load_options options;
    const char *missing[CLI_GIVEN_MAX + 1];
    const char *key[MESHSYNC_KEY_COLUMNS_MAX + 1];
    meshsync_column new_key[MESHSYNC_KEY_COLUMNS_MAX];
    meshsync_table_options shape; /* Of a new table. */
    char *key_text;               /* Owned. */
    meshsync_table *table;        /* Writes the rows. */
    meshsync_table *description;  /* Owns load.table, which a write would invalidate. */
    meshsync_snapshot *snapshot;
    uint8_t spool_key[MESHSYNC_SPOOL_KEY_BYTES];
};

/* Returns the name of a given option that only applies to typed rows, or NULL. */
static const char *typed_option(const struct cli_context *ctx)
{
    static const enum cli_option options[] = {
        CLI_OPT_INFER_TYPES, CLI_OPT_UPDATE,  CLI_OPT_DUPLICATES, CLI_OPT_SKIP_MISSING_KEYS,
        CLI_OPT_ADD_COLUMNS, CLI_OPT_MISSING, CLI_OPT_DATE_ORDER};
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        if (cli_given(&ctx->args, options[i])) {
            return cli_option_name(options[i]);
        }
    }
    return NULL;
}

static int typed_read_key(struct typed_import *typed)
{
    struct cli_context *ctx = typed->import->ctx;
    if (typed->import->key == NULL) {
        return CLI_EXIT_DONE;
    }
    typed->key_text = strdup(typed->import->key);
    if (typed->key_text == NULL) {
        return no_memory(ctx);
    }
    typed->options.key = typed->key;
    for (char *rest = typed->key_text; rest != NULL;) {
        if (typed->options.key_count == MESHSYNC_KEY_COLUMNS_MAX) {
            return cli_usage(ctx, "--key takes at most %d columns", MESHSYNC_KEY_COLUMNS_MAX);
        }
        typed->key[typed->options.key_count++] = strsep(&rest, ",");
    }
    return CLI_EXIT_DONE;
}

static int typed_read_options(struct typed_import *typed)
{
    struct cli_context *ctx = typed->import->ctx;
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
        typed->missing[i] = cli_text_at(args, CLI_OPT_MISSING, i);
    }
    typed->load.notation =
        (struct notation){.missing = typed->missing[0] != NULL ? typed->missing : NULL,
                          .decimal = typed->import->decimal,
                          .date_order = order == NULL     ? DATE_ORDER_UNKNOWN
                                        : order[0] == 'd' ? DATE_ORDER_DMY
                                                          : DATE_ORDER_MDY};
    typed->options = (meshsync_load_options){
        .size = sizeof typed->options,
        .user = typed->import,
        .ttl_ms = typed->import->target.ttl_ms,
        .mode = cli_given(args, CLI_OPT_UPDATE) ? MESHSYNC_ROW_UPDATE : MESHSYNC_ROW_REPLACE,
        .duplicates = first  ? MESHSYNC_DUPLICATES_FIRST
                      : last ? MESHSYNC_DUPLICATES_LAST
                             : MESHSYNC_DUPLICATES_REFUSE,
        .skip_missing_keys = cli_given(args, CLI_OPT_SKIP_MISSING_KEYS),
        .add_columns = cli_given(args, CLI_OPT_ADD_COLUMNS),
        .rewrite = cli_given(args, CLI_OPT_REWRITE),
        .ack = typed->import->ack.ack,
        .mass = cli_given(args, CLI_OPT_MASS)};
    return typed_read_key(typed);
}

/* Both functions set errno if they fail. */
static bool typed_make_spool_key(struct typed_import *typed)
{
    meshsync_key_info info = {.size = sizeof info};
    if (meshsync_node_key_info(typed->import->ctx->node, &info, NULL) == MESHSYNC_OK &&
        !info.is_encrypted) {
        return true;
    }
    typed->load.input.spool_key = (meshsync_bytes){typed->spool_key, sizeof typed->spool_key};
    return getentropy(typed->spool_key, sizeof typed->spool_key) == 0;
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
static int typed_spool(struct typed_import *typed)
{
    struct cli_context *ctx = typed->import->ctx;
    char chunk[SPOOL_CHUNK_BYTES];
    char *path = NULL;
    ssize_t n = 0;
    if (asprintf(&path, "%s/import-XXXXXX", ctx->dir) < 0) {
        return no_memory(ctx);
    }
    const int fd = typed->load.input.fd = mkstemp(path);
    bool good = fd >= 0 && unlink(path) == 0 && typed_make_spool_key(typed);
    while (good && (n = io_read(&ctx->io, chunk, sizeof chunk)) > 0) {
        good = typed_append(&typed->load.input, chunk, (size_t)n);
    }
    const int reason = errno;
    free(path);
    if (!good) {
        return cli_fail(ctx, reason == ENOSPC ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_IO,
                        "cannot make a temporary copy of the input in %s: %s; nothing was written",
                        ctx->dir, strerror(reason));
    }
    return n == 0
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_IO, "the input could not be read; nothing was written");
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

static int typed_fail(struct typed_import *typed, meshsync_status status)
{
    struct import *import = typed->import;
    char message[FILE_MESSAGE_BYTES + REMEDY_GROWTH_BYTES];
    if (import->progress_open) {
        io_raw(&import->ctx->io, IO_ERR, "\r\033[K");
    }
    (void)spell_remedies(typed->load.message, SPELLING_FLAGS, "load", message, sizeof message);
    return cli_fail_because(import->ctx, status, typed->load.reason, "%s", message);
}

static void typed_warn(void *ctx, const char *message)
{
    import_warning(ctx, message);
}

static void typed_set_input(struct typed_import *typed, const char *format)
{
    struct import *import = typed->import;
    typed->load.exported = import->key == NULL;
    typed->load.input = (struct file_input){.fd = typed->load.input.fd,
                                            .spool_key = typed->load.input.spool_key,
                                            .spool_size = typed->load.input.spool_size,
                                            .format = strcmp(format, "csv") == 0    ? FILE_CSV
                                                      : strcmp(format, "json") == 0 ? FILE_JSON
                                                                                    : FILE_JSONL,
                                            .encoding = import->encoding,
                                            .list = cli_text(&import->ctx->args, CLI_OPT_LIST),
                                            .csv = import->csv,
                                            .alive = typed_alive,
                                            .user = import};
}

static int typed_load(struct typed_import *typed, const char *format)
{
    struct import *import = typed->import;
    struct lineage_options lineage;
    meshsync_load_report report;
    read_lineage(import->ctx, &lineage);
    typed->options.lineage = import->mirror != NULL ? import->mirror->lineage : &lineage.lineage;
    typed->options.progress = typed_progress;
    const meshsync_status status = file_load(&typed->load, typed->table, &typed->options, &report);
    typed->options.lineage = NULL;
    if (typed->load.plain_values && typed_option(import->ctx) == NULL &&
        typed->load.table.key_count == 0) {
        struct file_cursor cursor = {.input = &typed->load.input};
        import->input = file_cursor_input(&cursor);
        const int code = import_values(import, format);
        import->input = io_input(&import->ctx->io);
        return code;
    }
    for (int i = 0; status == MESHSYNC_OK && i < FILE_WARNINGS; i++) {
        if (typed->load.warnings[i][0] != '\0') {
            import_warning(import->ctx, typed->load.warnings[i]);
        }
    }
    if (report.rows > 0) {
        load_report_warn(&report, typed_warn, import->ctx);
    }
    import->rows = report.rows;
    import->txns = report.commits;
    import->skipped = report.skipped;
    import->unchanged = report.unchanged;
    import->token = report.version;
    import->bytes = typed->load.bytes;
    import->notes = typed->load.notes;
    import->marked = typed->load.marked;
    memcpy(import->load, report.id, sizeof import->load);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : typed_fail(typed, status);
}

static meshsync_status typed_describe(struct typed_import *typed, meshsync_error *error)
{
    meshsync_space *space = typed->import->space;
    const char *name = typed->import->target.collection;
    typed->load.table.size = sizeof typed->load.table;
    meshsync_status status = meshsync_table_open(space, name, NULL, &typed->description, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_open(space, &typed->snapshot, error);
    }
    if (status == MESHSYNC_OK) {
        status =
            meshsync_table_get_info(typed->description, typed->snapshot, &typed->load.table, error);
    }
    return status == MESHSYNC_OK ? meshsync_table_open(space, name, NULL, &typed->table, error)
                                 : status;
}

static void typed_close(struct typed_import *typed)
{
    meshsync_table_close(typed->table);
    meshsync_table_close(typed->description);
    meshsync_snapshot_close(typed->snapshot);
    typed->table = typed->description = NULL;
    typed->snapshot = NULL;
}

static int typed_infer_key(struct typed_import *typed)
{
    const size_t count = typed->options.key_count;
    for (size_t i = 0; i < count; i++) {
        typed->new_key[i].name = typed->key[i];
    }
    typed->shape = (meshsync_table_options){
        .size = sizeof typed->shape, .key = typed->new_key, .key_count = count, .missing_ok = 1};
    return count == 0 || file_infer_key(&typed->load.input, typed->new_key, count)
               ? CLI_EXIT_DONE
               : no_memory(typed->import->ctx);
}

/* The first rows create the table, so a file that is refused leaves nothing behind. */
static int typed_load_new(struct typed_import *typed, const char *format)
{
    struct import *import = typed->import;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_table_close(typed->table);
    typed->table = NULL;
    typed->load.table =
        (meshsync_table_info){.key = typed->new_key, .key_count = typed->shape.key_count};
    const meshsync_status status = meshsync_table_open(import->space, import->target.collection,
                                                       &typed->shape, &typed->table, &error);
    return status == MESHSYNC_OK ? typed_load(typed, format)
                                 : cli_error(import->ctx, status, &error);
}

static int typed_mirror(struct typed_import *typed, const char *format)
{
    struct import *import = typed->import;
    struct mirror *mirror = import->mirror;
    const char *name = import->target.collection;
    const meshsync_drop_options drop = {.size = sizeof drop, .lineage = mirror->lineage, .mass = 1};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status =
        mirror_check(mirror, import->space, &typed->load, &typed->shape, typed->options);
    int code =
        status == MESHSYNC_OK ? mirror_plan(mirror, import->ctx, name) : typed_fail(typed, status);
    code = code == CLI_EXIT_DONE ? mirror->begin(mirror->user) : code;
    code = code == CLI_EXIT_DONE && !mirror->replaces ? mirror_reshape(mirror, import->ctx, name)
                                                      : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    status = mirror->replaces ? meshsync_table_drop(import->space, name, &drop, NULL, &error)
                              : mirror_prune(mirror, import->space, name, &error);
    if (status == MESHSYNC_OK && !mirror->replaces) {
        typed->options.add_columns = 1;
        typed_close(typed);
        status = typed_describe(typed, &error);
    }
    return status != MESHSYNC_OK ? cli_error(import->ctx, status, &error)
           : mirror->replaces    ? typed_load_new(typed, format)
                                 : typed_load(typed, format);
}

static int typed_run(struct typed_import *typed, const char *format)
{
    struct import *import = typed->import;
    struct cli_context *ctx = import->ctx;
    const meshsync_table_info *table = &typed->load.table;
    const char *option = typed_option(ctx);
    const bool infer = cli_given(&ctx->args, CLI_OPT_INFER_TYPES) || import->mirror != NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    const bool rows =
        import->target.type == MESHSYNC_REGISTER || import->target.type == MESHSYNC_MAP;
    const meshsync_status status =
        !import->is_new && (rows || option != NULL) ? typed_describe(typed, &error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!infer && table->columns_count + table->key_count == 0) {
        return option == NULL ? import_values(import, format)
                              : cli_usage(ctx,
                                          "--%s needs a table with columns: add --infer-types to "
                                          "take them from the file",
                                          option);
    }
    int code = typed_read_options(typed);
    code = code == CLI_EXIT_DONE ? typed_spool(typed) : code;
    typed_set_input(typed, format);
    if (code == CLI_EXIT_DONE && (import->is_new || import->mirror != NULL)) {
        code = typed_infer_key(typed);
    }
    return code != CLI_EXIT_DONE    ? code
           : import->is_new         ? typed_load_new(typed, format)
           : import->mirror != NULL ? typed_mirror(typed, format)
                                    : typed_load(typed, format);
}

int import_table(struct import *import, const char *format)
{
    struct typed_import typed = {.import = import, .load.input.fd = -1};
    const int code = typed_run(&typed, format);
    typed_close(&typed);
    free(typed.key_text);
    explicit_bzero(typed.spool_key, sizeof typed.spool_key);
    if (typed.load.input.fd >= 0) {
        (void)close(typed.load.input.fd);
    }
    return code;
}
