/* SPDX-License-Identifier: Apache-2.0 */
/* The 'audit verify' command, which loads exported bundles into a new node without a network, and
 * compares the result with a known space id and digest. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "commands.h"
#include "commands/op_format.h"
#include "home_paths.h"
#include "print.h"
#include "streams.h"

#define VERIFY_SPACE "audit"

struct verify_run {
    struct cli_context *ctx;
    uint64_t unreadable; /* The listed values that could not be read as rows. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    char dir[MESHSYNC_FILE_PATH_BYTES_MAX];
    meshsync_space *space;
    meshsync_verify_report report;
    uint64_t snapshots, redacted, files, files_missing;
    char reason[1024]; /* Why verification failed. */
    meshsync_error error;
};

/* Returns CLI_EXIT_NEGATIVE. `file` may be NULL. */
static int verify_reject(struct verify_run *run, const char *file, const char *reason)
{
    (void)snprintf(run->reason, sizeof run->reason, "%.600s%s%s", file != NULL ? file : "",
                   file != NULL ? ": " : "", reason);
    return CLI_EXIT_NEGATIVE;
}

static int verify_load(struct verify_run *run, const char *file)
{
    struct cli_context *ctx = run->ctx;
    struct home_buffer expanded;
    /* Redacted changes are accepted here, and reported as gaps. */
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_ARCHIVE_TRUSTED};
    meshsync_bundle_info info = {.size = sizeof info};
    const int code = files_check_input(ctx, home_path(file, &expanded));
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const char *path = strcmp(file, "-") == 0 ? "/dev/stdin" : home_path(file, &expanded);
    meshsync_status status =
        run->space == NULL
            ? meshsync_bundle_adopt(ctx->node, path, VERIFY_SPACE, &options, &info, &run->error)
            : meshsync_bundle_apply_with(ctx->node, path, &options, &info, &run->error);
    if (info.bytes > 0 && memcmp(info.space, run->id, sizeof run->id) != 0) {
        return verify_reject(run, file, "the file belongs to another space than --space");
    }
    if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_PROTOCOL ||
        (status == MESHSYNC_E_INVALID && info.bytes > 0)) {
        return verify_reject(run, file, run->error.message);
    }
    if (status == MESHSYNC_E_PERMISSION && info.excluded > 0) {
        status = MESHSYNC_OK; /* Excluded changes are part of the history. */
    }
    if (status != MESHSYNC_OK &&
        meshsync_error_reason(&run->error) == MESHSYNC_REASON_CHANGES_PENDING) {
        status = MESHSYNC_OK; /* verify_compare() tells the causes apart. */
    }
    run->snapshots += info.installed;
    run->redacted += info.redacted;
    run->files += info.files;
    status = status == MESHSYNC_OK
                 ? meshsync_space_find(ctx->node, VERIFY_SPACE, &run->space, &run->error)
                 : status;
    run->files_missing = info.files_missing;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &run->error);
}

static int verify_compare(struct verify_run *run)
{
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_digest digest = {.size = sizeof digest};
    run->report.size = sizeof run->report;
    meshsync_status status = meshsync_node_stats(run->ctx->node, &stats);
    status =
        status == MESHSYNC_OK ? meshsync_space_digest(run->space, &digest, &run->error) : status;
    status = status == MESHSYNC_OK ? meshsync_space_verify(run->space, &run->report, &run->error)
                                   : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        return cli_error(run->ctx, status, &run->error);
    }
    const char *reason = NULL;
    if (status != MESHSYNC_OK || stats.changes_rejected > 0) {
        reason = "some changes do not match their hashes or signatures";
    } else if (stats.changes_held > 0 || stats.held_until_ms > 0) {
        reason = "some changes are dated in the future; check this machine's clock";
    } else if (stats.changes_pending > 0) {
        reason = "some changes depend on missing or altered ones; give all exports, oldest first";
    } else if (memcmp(digest.digest, run->digest, sizeof run->digest) != 0) {
        reason = "the digest differs, so changes were removed, added or altered; give all exports, "
                 "oldest first, with the digest of the last";
    } else if (run->snapshots + run->redacted > 0 &&
               !cli_given(&run->ctx->args, CLI_OPT_ALLOW_GAPS)) {
        reason = run->snapshots > 0 ? "the digest matches, but part of the history was compacted; "
                                      "pass --allow-gaps if that is expected"
                                    : "the digest matches, but values were removed from the "
                                      "history; pass --allow-gaps if erasures are expected";
    }
    return reason != NULL ? verify_reject(run, NULL, reason) : CLI_EXIT_DONE;
}

/* ---- Output ---- */

static bool verify_print_op(struct cli_context *ctx, const meshsync_event *event,
                            const struct shown_op *op, const json_t *names)
{
    char device[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_hex_format(event->device, sizeof event->device, device);
    const char *name = json_string_value(json_object_get(names, device));
    if (ctx->json) {
        json_t *line =
            json_pack("{s:I,s:s,s:s*,s:o,s:s}", "time_ms", (json_int_t)(event->hlc >> 16), "device",
                      device, "device_name", name, "version", json_of_token(&event->version),
                      "collection", op->collection);
        const bool good = op_set(line, op);
        return json_line(ctx, line) && good;
    }
    struct table_key key;
    print_timestamp(ctx, event->hlc);
    io_printf(&ctx->io, "  %.8s%s%s  %s %s ", device, name != NULL ? " " : "",
              name != NULL ? name : "", op_name(op), op->collection);
    print_bytes(ctx, key_text(op->tables, op->collection, op->key, &key));
    const bool good = print_below_key(ctx, op->type, op->key);
    if (op->event == MESHSYNC_EVENT_PUT || op->event == MESHSYNC_EVENT_ADD) {
        struct shown_row shown;
        show_written(op->tables, op->collection, op->key, &op->written, &shown);
        io_text(&ctx->io, " ");
        shown_print(ctx, &shown, &op->written.value, true);
    }
    io_text(&ctx->io, "\n");
    return good;
}

/* Adds the names of the devices to `names`, under their ids. */
static meshsync_status verify_read_names(struct verify_run *run, json_t *names)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_access_next(run->space, &access, &run->error)) == MESHSYNC_OK) {
        char device[2 * MESHSYNC_NODE_ID_BYTES + 1];
        meshsync_hex_format(access.device, sizeof access.device, device);
        if (access.name[0] != '\0' &&
            !json_put(names, device, json_of_bytes(meshsync_bytes_of(access.name)))) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int verify_print_changes(struct verify_run *run)
{
    struct tables tables = {.space = run->space};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_event event = {.size = sizeof event};
    const meshsync_feed_options options = {.size = sizeof options, .control = 1};
    meshsync_feed *feed = NULL;
    json_t *names = json_object();
    meshsync_status status = verify_read_names(run, names);
    status = status == MESHSYNC_OK ? meshsync_feed_open(run->space, &options, &feed, &run->error)
                                   : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, &run->error)) == MESHSYNC_OK) {
        if (event.type > MESHSYNC_EVENT_OTHER) {
            continue;
        }
        if (strcmp(info.name, event.collection) != 0 &&
            meshsync_collection_find(run->space, event.collection, &info, NULL) != MESHSYNC_OK) {
            info = (meshsync_collection_info){.size = sizeof info}; /* It was dropped. */
        }
        struct shown_op op = {.key = event.key,
                              .written = {.value = event.value, .hlc = event.hlc, .lsn = event.lsn},
                              .tables = &tables,
                              .collection = event.collection,
                              .event = event.type,
                              .type = info.type};
        memcpy(op.written.actor, event.actor, sizeof event.actor);
        memcpy(op.written.device, event.device, sizeof event.device);
        status = verify_print_op(run->ctx, &event, &op, names) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    run->unreadable = tables.unreadable;
    tables_close(&tables);
    meshsync_feed_close(feed);
    json_decref(names);
    return status == MESHSYNC_E_TIMEOUT ? CLI_EXIT_DONE : cli_error(run->ctx, status, &run->error);
}

static int verify_print_success(const struct verify_run *run)
{
    struct cli_context *ctx = run->ctx;
    const bool complete = run->snapshots + run->redacted == 0;
    if (ctx->json) {
        json_t *line =
            json_pack("{s:b,s:b,s:o,s:o,s:o,s:o,s:o}", "verified", 1, "complete", complete,
                      "changes", json_of_u64(run->report.changes), "snapshots",
                      json_of_u64(run->snapshots), "redacted", json_of_u64(run->redacted), "files",
                      json_of_u64(run->files), "files_missing", json_of_u64(run->files_missing));
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_printf(&ctx->io, "verified %" PRIu64 " signed change%s: the digest matches, %s\n",
              run->report.changes, plural_s(run->report.changes),
              complete ? "and the history is complete" : "but the history has gaps");
    if (run->snapshots > 0) {
        io_text(&ctx->io, "gap: a signed snapshot replaces compacted history, so earlier "
                          "overwritten and deleted values are missing\n");
    }
    if (run->redacted > 0) {
        io_printf(&ctx->io,
                  "gap: values were removed from %" PRIu64
                  " change%s, by an erasure or by someone who handled the file\n",
                  run->redacted, plural_s(run->redacted));
    }
    if (run->files + run->files_missing > 0) {
        io_printf(&ctx->io,
                  "files: %" PRIu64 " verified byte for byte, %" PRIu64
                  " represented only by size and hash\n",
                  run->files, run->files_missing);
    }
    if (cli_given(&ctx->args, CLI_OPT_INTO)) {
        io_printf(&ctx->io, "the node in '%s' has the data as the space '" VERIFY_SPACE "'\n",
                  run->dir);
    }
    return CLI_EXIT_DONE;
}

static int verify_in_node(struct verify_run *run)
{
    struct cli_context *ctx = run->ctx;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = run->dir;
    meshsync_status status = meshsync_node_open(&options, &ctx->node, &run->error);
    int code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &run->error);
    for (int i = 0; i < ctx->args.argc && code == CLI_EXIT_DONE; i++) {
        code = verify_load(run, ctx->args.argv[i]);
    }
    code = code == CLI_EXIT_DONE ? verify_compare(run) : code;
    if (code == CLI_EXIT_DONE && cli_given(&ctx->args, CLI_OPT_CHANGES)) {
        code = verify_print_changes(run);
    }
    status = meshsync_node_close(ctx->node);
    ctx->node = NULL;
    if (code == CLI_EXIT_DONE) {
        return status == MESHSYNC_OK ? verify_print_success(run) : cli_error(ctx, status, NULL);
    }
    if (run->reason[0] != '\0' && !ctx->json) {
        io_printf(&ctx->io, "NOT verified: %s\n", run->reason);
    } else if (run->reason[0] != '\0' &&
               !json_line(ctx, json_pack("{s:b,s:o}", "verified", 0, "reason",
                                         json_of_bytes(meshsync_bytes_of(run->reason))))) {
        return no_memory(ctx);
    }
    return code;
}

/* ---- The node's directory ---- */

static int verify_remove_one(const char *path, const struct stat *about, int type, struct FTW *at)
{
    (void)about;
    (void)type;
    (void)at;
    (void)remove(path);
    return 0;
}

/* Verifies in the new directory. A child process removes it unless told to keep it, so the
 * unencrypted data does not stay behind even if this process is killed. */
static int verify_and_clean(struct verify_run *run)
{
    int fds[2] = {-1, -1};
    char keep = 0;
    const pid_t child = pipe2(fds, O_CLOEXEC) == 0 ? fork() : -1;
    if (child == 0) {
        (void)setsid();
        (void)close(fds[1]);
        if (read(fds[0], &keep, 1) != 1) {
            (void)nftw(run->dir, verify_remove_one, 16, FTW_DEPTH | FTW_PHYS);
        }
        _exit(0);
    }
    if (child < 0) {
        const int failure = errno;
        (void)rmdir(run->dir);
        return cli_fail(run->ctx, MESHSYNC_E_RESOURCE, "cannot start a process: %s",
                        strerror(failure));
    }
    const int code = verify_in_node(run);
    if (code == CLI_EXIT_DONE && cli_given(&run->ctx->args, CLI_OPT_INTO)) {
        (void)io_write_all(fds[1], &keep, 1); /* The pipe is empty and open. */
    }
    (void)close(fds[0]);
    (void)close(fds[1]);
    (void)waitpid(child, NULL, 0);
    return code;
}

static int verify_read_hex(struct cli_context *ctx, enum cli_option option, uint8_t *out,
                           size_t len)
{
    const char *text = cli_text(&ctx->args, option);
    return text != NULL && meshsync_hex_parse(text, out, len, NULL) == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_usage(ctx,
                           "give --%s with the %zu hexadecimal digits that 'audit export' printed",
                           cli_option_name(option), 2 * len);
}

int cmd_audit_verify(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    struct verify_run run = {.ctx = ctx};
    struct home_buffer expanded;
    const char *into = cli_text(&ctx->args, CLI_OPT_INTO);
    const char *temporary = getenv("TMPDIR");
    int code = verify_read_hex(ctx, CLI_OPT_SPACE, run.id, sizeof run.id);
    code = code == CLI_EXIT_DONE
               ? verify_read_hex(ctx, CLI_OPT_DIGEST, run.digest, sizeof run.digest)
               : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const int len = into != NULL
                        ? snprintf(run.dir, sizeof run.dir, "%s", home_path(into, &expanded))
                        : snprintf(run.dir, sizeof run.dir, "%s/meshnode-audit-XXXXXX",
                                   temporary != NULL && temporary[0] != '\0' ? temporary : "/tmp");
    errno = ENAMETOOLONG;
    if (len >= (int)sizeof run.dir ||
        (into != NULL ? mkdir(run.dir, 0700) != 0 : mkdtemp(run.dir) == NULL)) {
        return cli_fail(ctx, errno == EEXIST ? MESHSYNC_E_EXISTS : MESHSYNC_E_IO,
                        "cannot create '%s': %s; name a new directory with --into", run.dir,
                        strerror(errno));
    }
    code = verify_and_clean(&run);
    return shown_end(ctx, run.unreadable, code);
}
