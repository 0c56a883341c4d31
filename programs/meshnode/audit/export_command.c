/* SPDX-License-Identifier: Apache-2.0 */
/* The 'audit export' command, which writes a space's history for 'audit verify'. */
#include <inttypes.h>

#include "commands.h"
#include "commands/bundle.h"
#include "files/archive_report.h"
#include "lookup.h"
#include "print.h"
#include "streams.h"

static void export_warn(struct cli_context *ctx, const meshsync_bundle_info *info)
{
    if (info->snapshots > 0) {
        cli_warn(ctx, "part of the history was compacted, so a signed snapshot replaces it and "
                      "'audit verify' needs --allow-gaps; export from a node that keeps all "
                      "history, if there is one");
    }
    if (info->redacted > 0) {
        cli_warn(ctx,
                 "values were erased from %" PRIu64
                 " change%s, so 'audit verify' needs --allow-gaps",
                 info->redacted, plural_s(info->redacted));
    }
    archive_warn(ctx, info->files_omitted,
                 "left out, but for size and hash; add --content to include the bytes");
    archive_warn(ctx, info->files_missing,
                 "left out, but for size and hash, because this node has no intact copy");
}

int cmd_audit_export(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_bundle_info info = {.size = sizeof info};
    const char *name = streams_name(argv[1]);
    const int code = bundle_write(ctx, argv[0], argv[1], &info);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    export_warn(ctx, &info);
    if (ctx->json) {
        json_t *line = json_pack(
            "{s:o,s:o,s:o,s:o,s:b,s:o,s:o}", "file", json_of_bytes(meshsync_bytes_of(name)),
            "space", json_of_hex(info.space, sizeof info.space), "digest",
            json_of_hex(info.digest, sizeof info.digest), "changes", json_of_u64(info.changes),
            "complete", info.snapshots + info.redacted == 0, "files", json_of_u64(info.files),
            "bytes", json_of_u64(info.bytes));
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    char bytes[32];
    io_printf(&ctx->io, "%s: %" PRIu64 " change%s, %s, not encrypted\nspace   ", name, info.changes,
              plural_s(info.changes), show_bytes(info.bytes, bytes));
    print_hex(ctx, info.space, sizeof info.space);
    io_text(&ctx->io, "\ndigest  ");
    print_hex(ctx, info.digest, sizeof info.digest);
    io_text(&ctx->io,
            "\nKeep both values apart from the file; 'meshnode audit verify' needs them.\n");
    return CLI_EXIT_DONE;
}
