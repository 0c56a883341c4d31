/* SPDX-License-Identifier: Apache-2.0 */
/* The 'digest' and 'verify' commands, which check the content of a space. */
#include <inttypes.h>
#include <stdio.h>

#include "commands.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

enum { VERIFY_PROGRESS_MS = 5000 };

int cmd_digest(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_status status = meshsync_space_digest(space, &digest, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_text(&ctx->io, "clock    ");
        print_hex(ctx, digest.clock, sizeof digest.clock);
        io_text(&ctx->io, "\ndigest   ");
        print_hex(ctx, digest.digest, sizeof digest.digest);
        io_printf(&ctx->io, "\nentries  %" PRIu64 "\nchanges  %" PRIu64 "\n", digest.entries,
                  digest.changes);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    bool good = json_put(line, "space", json_string(argv[0])) &&
                json_put(line, "clock", json_of_hex(digest.clock, sizeof digest.clock)) &&
                json_put(line, "digest", json_of_hex(digest.digest, sizeof digest.digest)) &&
                json_put(line, "entries", json_of_u64(digest.entries)) &&
                json_put(line, "changes", json_of_u64(digest.changes));
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static json_t *verify_json(const char *space, const meshsync_verify_report *report)
{
    json_t *line = json_object();
    bool good = json_put(line, "space", json_string(space)) &&
                json_put(line, "changes", json_of_u64(report->changes)) &&
                json_put(line, "signatures", json_of_u64(report->signatures)) &&
                json_put(line, "ops", json_of_u64(report->ops)) &&
                json_put(line, "leaves", json_of_u64(report->leaves)) &&
                json_put(line, "damaged_changes", json_of_u64(report->damaged_changes)) &&
                json_put(line, "damaged_leaves", json_of_u64(report->damaged_leaves)) &&
                json_put(line, "damaged_indexes", json_of_u64(report->damaged_indexes));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

/* State of the progress callback, which prints progress periodically and cancels the verification
 * if the client disconnects. */
struct verify_run {
    struct cli_context *ctx;
    uint64_t printed_ms;
};

static int32_t verify_progress(void *user, uint32_t permille)
{
    struct verify_run *run = user;
    char line[64];
    uint64_t now_ms = monotonic_ms();
    if (now_ms - run->printed_ms >= VERIFY_PROGRESS_MS && !run->ctx->json) {
        run->printed_ms = now_ms;
        (void)snprintf(line, sizeof line, "meshnode: verify: %u %% done\n", permille / 10);
        io_err(&run->ctx->io, line);
    }
    return io_alive(&run->ctx->io) ? 0 : 1;
}

int cmd_verify(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_verify_report report = {.size = sizeof report};
    struct verify_run run = {.ctx = ctx, .printed_ms = monotonic_ms()};
    meshsync_status status =
        meshsync_space_verify_watched(space, verify_progress, &run, &report, &error);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return cli_fail(ctx, status,
                        "space '%s' is damaged: %" PRIu64 " change%s (the first is LSN %" PRIu64
                        "), %" PRIu64 " %s, %" PRIu64
                        " index %s: %s; run 'meshnode repair' or restore a backup",
                        argv[0], report.damaged_changes, plural_s(report.damaged_changes),
                        report.first_damaged_lsn, report.damaged_leaves,
                        report.damaged_leaves == 1 ? "leaf" : "leaves", report.damaged_indexes,
                        entries_noun(report.damaged_indexes), error.message);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io,
                  "space '%s' is sound: %" PRIu64 " change%s, %" PRIu64 " signature%s, %" PRIu64
                  " op%s, %" PRIu64 " %s\n",
                  argv[0], report.changes, plural_s(report.changes), report.signatures,
                  plural_s(report.signatures), report.ops, plural_s(report.ops), report.leaves,
                  report.leaves == 1 ? "leaf" : "leaves");
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, verify_json(argv[0], &report)) ? CLI_EXIT_DONE : no_memory(ctx);
}
