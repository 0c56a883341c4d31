/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the input of 'put --file', and writes files for 'get', in constant memory. */
#include "files/bytes.h"

#include <errno.h>
#include <stdlib.h>

#include "commands/read_snapshot.h"
#include "commands/space_storage.h"
#include "commit.h"
#include "files/links.h"
#include "files/progress.h"
#include "lookup.h"
#include "streams.h"
#include "tier/location.h"

enum {
    BYTES_PART = 1 << 20,
    BYTES_ADVANCE = 64 << 10 /* Less traffic than this may consist of queries alone. */
};

int bytes_find_reference(struct cli_context *ctx, const char *collection, const char *key,
                         struct owned_value *out)
{
    struct reading reading;
    struct table_key parsed;
    meshsync_entry entry;
    *out = (struct owned_value){.memory = NULL};
    int code = reading_open(&reading, ctx, ctx->args.argv[0]);
    code =
        code == CLI_EXIT_DONE ? reading_key(&reading, collection, key, KEY_WHOLE, &parsed) : code;
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = links_get(&reading, collection, parsed.bytes, &entry);
        if (status == MESHSYNC_E_NOT_FOUND) {
            code = cli_fail(ctx, status, "'%s' is not in collection '%s'", key, collection);
        } else if (status != MESHSYNC_OK) {
            code = reading_fail(&reading, status);
        } else if (entry.value.type != MESHSYNC_VALUE_CONTENT) {
            code = cli_fail(ctx, MESHSYNC_E_TYPE,
                            "'%s' is a plain value, which every node stores; 'put --file FILE "
                            "--content' stores a content",
                            key);
        } else if (!owned_value_copy(out, &entry.value)) {
            code = no_memory(ctx);
        }
    }
    reading_close(&reading);
    return code;
}

/* ---- Storing ---- */

struct upload {
    struct progress progress;
    meshsync_content_progress now;
    meshsync_error error;
    uint8_t *buffer; /* One byte larger than the largest value; owned. */
    size_t len;
    bool ended;
};

/* Reads `len` bytes, or fewer at the end of the input. */
static meshsync_status upload_fill(struct upload *upload, size_t len)
{
    for (upload->len = 0; upload->len < len && !upload->ended;) {
        const ssize_t n =
            io_read(&upload->progress.ctx->io, upload->buffer + upload->len, len - upload->len);
        if (n < 0) {
            upload->error =
                (meshsync_error){.status = MESHSYNC_E_IO, .message = "the input could not be read"};
            return MESHSYNC_E_IO;
        }
        upload->len += (size_t)n;
        upload->ended = n == 0;
    }
    return MESHSYNC_OK;
}

/* Stores the buffer and the rest of the input. */
static meshsync_status upload_stream(struct upload *upload, meshsync_reference *reference)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .base = upload->progress.options.base};
    meshsync_content_writer *writer = NULL;
    meshsync_status status =
        meshsync_content_create(upload->progress.ctx->space, &options, &writer, &upload->error);
    while (status == MESHSYNC_OK && upload->len > 0) {
        status = meshsync_content_write(writer, (meshsync_bytes){upload->buffer, upload->len},
                                        &upload->error);
        upload->now.done_bytes += upload->len;
        progress_estimate(&upload->progress, &upload->now);
        if (status == MESHSYNC_OK) {
            status = progress_report(&upload->progress, &upload->now)
                         ? upload_fill(upload, BYTES_PART)
                         : MESHSYNC_E_CANCELLED;
        }
    }
    if (status != MESHSYNC_OK) {
        meshsync_content_discard(writer);
        return status;
    }
    return meshsync_content_finish(writer, reference, &upload->error);
}

static meshsync_status upload_run(struct upload *upload, struct owned_value *out)
{
    struct cli_context *ctx = upload->progress.ctx;
    meshsync_content_options *options = &upload->progress.options;
    const char *path =
        files_large_input(cli_text(&ctx->args, CLI_OPT_FILE), &upload->now.total_bytes);
    meshsync_reference reference;
    meshsync_status status = MESHSYNC_OK;
    if (path != NULL) {
        options->flags = MESHSYNC_CONTENT_NO_METADATA; /* The same result as from a pipe. */
        status = meshsync_content_add(ctx->space, path, options, &reference, &upload->error);
    } else {
        upload->buffer = malloc(MESHSYNC_VALUE_BYTES_MAX + 1);
        status = upload->buffer != NULL ? upload_fill(upload, MESHSYNC_VALUE_BYTES_MAX + 1)
                                        : MESHSYNC_E_NO_MEMORY;
        reference.value = meshsync_value_bytes(upload->buffer, upload->len);
        if (status == MESHSYNC_OK &&
            (!upload->ended || options->base != NULL || cli_given(&ctx->args, CLI_OPT_CONTENT))) {
            status = upload_stream(upload, &reference);
        }
    }
    return status != MESHSYNC_OK || owned_value_copy(out, &reference.value) ? status
                                                                            : MESHSYNC_E_NO_MEMORY;
}

int bytes_receive(struct cli_context *ctx, const char *collection, struct owned_value *out)
{
    const char *base_key = cli_text(&ctx->args, CLI_OPT_BASE);
    struct owned_value base = {.memory = NULL};
    struct upload upload = {.now = {.reason = ""}};
    int code = progress_begin(&upload.progress, ctx, "storing");
    if (code == CLI_EXIT_DONE && base_key != NULL) {
        code = bytes_find_reference(ctx, collection, base_key, &base);
        upload.progress.options.base = &base.value;
    }
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = upload_run(&upload, out);
        progress_clear(&upload.progress);
        code = status == MESHSYNC_OK ? code : cli_error(ctx, status, &upload.error);
    }
    free(upload.buffer);
    owned_value_fini(&base);
    return code;
}

static meshsync_status bytes_poll_holders(struct progress *progress, const meshsync_value *value,
                                          uint32_t peers, const meshsync_token *token,
                                          meshsync_error *error)
{
    meshsync_space *space = progress->ctx->space;
    meshsync_content_status totals = {.size = sizeof totals};
    meshsync_content_info info = {.size = sizeof info};
    meshsync_content_progress now = {.reason = ""};
    meshsync_status status = meshsync_content_get_status(space, &totals, error);
    status = status == MESHSYNC_OK ? meshsync_content_get_info(space, value, NULL, &info, error)
                                   : status;
    const uint64_t before = totals.sent_bytes;
    uint64_t moved_ms = monotonic_ms();
    for (uint64_t moved = before; status == MESHSYNC_OK;) {
        status = meshsync_wait_commit(space, token, peers, WAIT_SLICE_MS, error);
        if (status != MESHSYNC_E_TIMEOUT) {
            break;
        }
        if (totals.sent_bytes - moved >= BYTES_ADVANCE) {
            moved = totals.sent_bytes;
            moved_ms = monotonic_ms();
        }
        now.total_bytes = info.bytes * peers;
        now.done_bytes = moved - before < now.total_bytes ? moved - before : now.total_bytes;
        now.reason =
            monotonic_ms() - moved_ms > PROGRESS_STALL_MS / 10 ? "no peer is fetching it" : "";
        progress_estimate(progress, &now);
        if (!progress_report(progress, &now)) {
            return MESHSYNC_E_CANCELLED;
        }
        if (progress_is_late(progress, moved_ms)) {
            return MESHSYNC_E_TIMEOUT;
        }
        status = meshsync_content_get_status(space, &totals, error);
    }
    return status;
}

int bytes_await_peers(struct cli_context *ctx, const meshsync_value *value, uint32_t peers,
                      const meshsync_token *token)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct progress progress;
    const int code = progress_begin(&progress, ctx, "sending");
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = bytes_poll_holders(&progress, value, peers, token, &error);
    progress_clear(&progress);
    return status == MESHSYNC_OK
               ? code
               : cli_error_token(ctx, status,
                                 status == MESHSYNC_E_LIMIT ? error.message : BYTES_UNCONFIRMED,
                                 token);
}

/* ---- Reading ---- */

struct download {
    struct progress progress;
    meshsync_content_progress now;
    meshsync_error error;
    uint64_t offset;
    int write_errno;
};

/* The library reports each read by itself, so translate to the whole file. */
static int32_t download_report(void *user, const meshsync_content_progress *read)
{
    struct download *download = user;
    struct io *io = &download->progress.ctx->io;
    download->now.done_bytes = download->offset + read->done_bytes;
    download->now.sources = read->sources;
    download->now.reason = read->reason;
    progress_estimate(&download->progress, &download->now);
    /* Redrawing the progress line would erase output on the same terminal. */
    const bool quiet = io->out_is_tty && io->flushed;
    return !(quiet ? io_alive(io) : progress_report(&download->progress, &download->now)) ||
           (read->done_bytes < read->total_bytes &&
            monotonic_ms() >= download->progress.deadline_ms);
}

static bool download_write(struct download *download, const void *data, size_t len)
{
    struct cli_context *ctx = download->progress.ctx;
    if (cli_given(&ctx->args, CLI_OPT_FILE)) {
        const bool wrote = ctx->io.ops->write(ctx->io.self, IO_DATA, data, len);
        download->write_errno = wrote ? 0 : errno;
        return wrote;
    }
    if (ctx->io.out_is_tty) {
        progress_clear(&download->progress);
    }
    io_out(&ctx->io, data, len);
    return !ctx->io.broken;
}

static meshsync_status download_run(struct download *download, const meshsync_value *value)
{
    const meshsync_content_options options = {
        .size = sizeof options,
        .progress = download_report,
        .user = download,
        .stall_ms = download->progress.deadline_ms != UINT64_MAX ? UINT64_MAX : 0};
    meshsync_content *content = NULL;
    uint8_t *buffer = malloc(BYTES_PART);
    meshsync_status status = buffer != NULL
                                 ? meshsync_content_open(download->progress.ctx->space, value,
                                                         &options, &content, &download->error)
                                 : MESHSYNC_E_NO_MEMORY;
    while (status == MESHSYNC_OK && download->offset < download->now.total_bytes) {
        size_t got = 0;
        status = meshsync_content_read(content, download->offset, buffer, BYTES_PART, &got,
                                       &download->error);
        if (status == MESHSYNC_OK &&
            (!download_write(download, buffer, got) || !io_alive(&download->progress.ctx->io))) {
            status = MESHSYNC_E_CANCELLED;
        }
        download->offset += got;
    }
    meshsync_content_close(content);
    free(buffer);
    return status;
}

static int download_prepare(struct download *download, const meshsync_value *value)
{
    struct cli_context *ctx = download->progress.ctx;
    meshsync_content_description about = {.size = sizeof about};
    meshsync_content_info info = {.size = sizeof info};
    meshsync_status status = meshsync_content_describe(value, &about, &download->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_content_get_info(ctx->space, value, NULL, &info, &download->error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &download->error);
    }
    if (about.kind == MESHSYNC_CONTENT_DIRECTORY || about.kind == MESHSYNC_CONTENT_SYMLINK) {
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "the value is a %s, not a file; 'meshnode folder add' creates it",
                        content_kind_name(about.kind));
    }
    download->now.total_bytes = about.bytes;
    const bool is_on_disk = info.complete != 0 && info.local_bytes == info.bytes;
    if (is_on_disk || ctx->running || ctx->bucket != NULL) {
        return CLI_EXIT_DONE;
    }
    meshsync_space *space = NULL;
    const bool is_stored = space_storage_exists(ctx->space);
    int code = cli_reach_owner(ctx);
    if (code == CLI_EXIT_DONE && !ctx->beside && (is_stored || cold_location_exists(ctx->dir))) {
        code = cli_reach_cold_tier(ctx);
    } else if (code == CLI_EXIT_DONE && !ctx->running && !(is_stored && ctx->node != NULL)) {
        code = progress_end(&download->progress, MESHSYNC_E_READ_ONLY, NULL);
    }
    return code == CLI_EXIT_DONE ? find_space(ctx, ctx->args.argv[0], &space) : code;
}

int bytes_send(struct cli_context *ctx, const meshsync_value *value)
{
    struct download download = {.now = {.reason = ""}};
    const bool plain = value->type != MESHSYNC_VALUE_CONTENT;
    int code = progress_begin(&download.progress, ctx, "reading");
    code = code == CLI_EXIT_DONE && !plain ? download_prepare(&download, value) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = !plain ? download_run(&download, value)
                                   : download_write(&download, value->bytes.data, value->bytes.len)
                                       ? MESHSYNC_OK
                                       : MESHSYNC_E_IO;
    progress_clear(&download.progress);
    if (download.write_errno != 0 || ctx->io.broken) {
        return ctx->io.broken ? CLI_EXIT_STORE : files_output_failed(ctx, download.write_errno);
    }
    if (status == MESHSYNC_E_CANCELLED && io_alive(&ctx->io)) {
        return cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                        "the file has not arrived: %s; repeat the command to resume",
                        download.now.reason[0] != '\0' ? download.now.reason : "the time ran out");
    }
    return progress_end(&download.progress, status, &download.error);
}
