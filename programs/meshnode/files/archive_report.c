/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the counts of files for the bundle, backup and restore commands. */
#include "files/archive_report.h"

#include <inttypes.h>

#include "commands.h"

void archive_warn(struct cli_context *ctx, uint64_t count, const char *text)
{
    if (count > 0) {
        cli_warn(ctx, "%" PRIu64 " file%s %s", count, plural_s(count), text);
    }
}

int archive_print(struct cli_context *ctx, const meshsync_backup_info *info, const char *verb)
{
    char bytes[32];
    if (info->files > 0) {
        io_printf(&ctx->io, "%" PRIu64 " file%s %s, %s\n", info->files, plural_s(info->files), verb,
                  show_bytes(info->file_bytes, bytes));
    }
    return CLI_EXIT_DONE;
}

int archive_print_json(struct cli_context *ctx, const meshsync_backup_info *info, json_t *line)
{
    if ((info->files > 0 || info->files_omitted > 0 || info->files_missing > 0) &&
        (!json_put(line, "files", json_of_u64(info->files)) ||
         !json_put(line, "file_bytes", json_of_u64(info->file_bytes)) ||
         !json_put(line, "files_omitted", json_of_u64(info->files_omitted)) ||
         !json_put(line, "files_missing", json_of_u64(info->files_missing)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}
