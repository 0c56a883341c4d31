/* SPDX-License-Identifier: Apache-2.0 */
/* Maps extensions to formats, and compares them with the output of commands. */
#include "files/output_format.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"

const char *output_format_of(const char *name)
{
    /* Extensions that programs use for anything, such as .bin, .db and .txt, promise nothing. */
    static const char *const formats[][2] = {
        {"csv", ".csv."},
        {"tsv", ".tsv.tab."},
        {"json", ".json.geojson.ipynb."},
        {"jsonl", ".jsonl.ndjson."},
        {"parquet", ".parquet.pq.parq."},
        {"arrow", ".arrow.feather.ipc."},
        {"orc", ".orc."},
        {"avro", ".avro."},
        {"xlsx", ".xlsx.xlsm."},
        {"xls", ".xls."},
        {"ods", ".ods."},
        {"sqlite", ".sqlite.sqlite3."},
        {"duckdb", ".duckdb."},
        {"sql", ".sql."},
        {"hdf5", ".h5.hdf5.hdf."},
        {"npy", ".npy."},
        {"npz", ".npz."},
        {"pickle", ".pkl.pickle."},
        {"pytorch", ".pt.pth."},
        {"safetensors", ".safetensors."},
        {"onnx", ".onnx."},
        {"gguf", ".gguf."},
        {"tfrecord", ".tfrecord.tfrecords."},
        {"mat", ".mat."},
        {"rds", ".rds."},
        {"dta", ".dta."},
        {"sav", ".sav."},
        {"xml", ".xml."},
        {"html", ".html.htm."},
        {"yaml", ".yaml.yml."},
        {"toml", ".toml."},
        {"pdf", ".pdf."},
        {"png", ".png."},
        {"jpeg", ".jpg.jpeg."},
        {"zip", ".zip."},
        {"tar", ".tar."},
        {"gzip", ".gz.tgz."},
        {"bzip2", ".bz2."},
        {"xz", ".xz."},
        {"zstd", ".zst.zstd."},
        {"lz4", ".lz4."},
        {"7z", ".7z."},
    };
    const char *dot = strrchr(name, '.');
    char wanted[16];
    if (dot == NULL || snprintf(wanted, sizeof wanted, "%s.", dot) >= (int)sizeof wanted) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        if (strcasestr(formats[i][1], wanted) != NULL) {
            return formats[i][0];
        }
    }
    return NULL;
}

int output_format_check(struct cli_context *ctx, const char *name, const char *format)
{
    const char *named = output_format_of(name);
    return named == NULL || format == NULL || strcmp(named, format) == 0
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_INVALID,
                          "the name '%s' says %s, but the output is %s; change the extension", name,
                          named, format);
}

/* meshsync reads its own containers under any name, and scripts rely on that. */
static void output_check_container(struct cli_context *ctx, const char *name, const char *kind)
{
    const char *named = output_format_of(name);
    if (named != NULL) {
        cli_warn(ctx,
                 "the name '%s' says %s, but only meshsync can read this %s; change the extension",
                 name, named, kind);
    }
}

/* The shell has created this file, and scripts rely on what arrives there, so this only warns. */
static void output_check_redirection(struct cli_context *ctx, const char *usual)
{
    char path[PATH_MAX] = "";
    const char *format = cli_text(&ctx->args, CLI_OPT_FORMAT_OUT);
    const char *named =
        readlink("/proc/self/fd/1", path, sizeof path - 1) > 0 ? output_format_of(path) : NULL;
    format = format != NULL ? format : usual;
    if (named != NULL && strcmp(named, format) != 0 &&
        !(strcmp(named, "tsv") == 0 && cli_given(&ctx->args, CLI_OPT_SEPARATOR))) {
        cli_warn(ctx,
                 "the name '%s' says %s, but the output is %s; change --format or the extension",
                 path, named, format);
    }
}

int output_format_check_command(struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    const char *file = cli_text(&ctx->args, CLI_OPT_FILE);
    char **argv = ctx->args.argv;
    if (handler == cmd_export || handler == cmd_sql) {
        output_check_redirection(ctx, handler == cmd_export ? "jsonl"
                                      : ctx->json           ? "json"
                                                            : "aligned text");
    }
    if (file != NULL && (handler == cmd_get || handler == cmd_mget)) {
        return output_format_check(ctx, file, output_format_of(argv[ctx->args.argc - 1]));
    }
    if ((ctx->command->flags & CLI_FILE_1) != 0) {
        output_check_container(ctx, argv[1], "bundle");
    } else if (handler == cmd_backup) {
        output_check_container(ctx, argv[0], "backup");
    }
    return CLI_EXIT_DONE;
}
