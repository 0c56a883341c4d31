/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the transaction of a write command and waits for the acknowledgment that --ack
 * requests. */
#include "commit.h"

#include <stdio.h>
#include <string.h>

#include "admission_warnings.h"
#include "base/deadline.h"
#include "durations.h"
#include "files/bytes.h"
#include "http/server.h"
#include "values/values.h"

int read_timeout(struct cli_context *ctx, uint64_t default_ms, uint64_t *timeout_ms)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_TIMEOUT);
    *timeout_ms = default_ms;
    return text != NULL ? read_seconds(ctx, "--timeout", text, timeout_ms) : CLI_EXIT_DONE;
}

int read_peers(struct cli_context *ctx, uint32_t *peers)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_PEERS);
    uint64_t number = *peers;
    if (text != NULL && !parse_u64(text, 1000000, &number)) {
        return cli_usage(ctx, "--peers takes a number, not '%s'", text);
    }
    *peers = (uint32_t)number;
    if (number > 0 && !ctx->running) {
        return cli_fail(
            ctx, MESHSYNC_E_UNREACHABLE,
            "no node is running, so no peer can confirm; start one with 'meshnode run'");
    }
    return CLI_EXIT_DONE;
}

int read_ack(struct cli_context *ctx, struct write_ack *ack)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_ACK);
    uint64_t peers = 0;
    *ack = (struct write_ack){.ack = MESHSYNC_ACK_DURABLE};
    if (text != NULL && strcmp(text, "queued") == 0) {
        ack->ack = MESHSYNC_ACK_QUEUED;
    } else if (text != NULL && strcmp(text, "durable") != 0) {
        if (!parse_u64(text, 1000000, &peers) || peers == 0) {
            return cli_usage(ctx, "--ack takes queued, durable or a number of peers, not '%s'",
                             text);
        }
        ack->peers = (uint32_t)peers;
    }
    if (ack->peers > 0 && !ctx->running) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "no node is running, so no peer can confirm the write; nothing was "
                        "written; start 'meshnode run' or omit --ack");
    }
    return read_timeout(ctx, MSY_DEFAULT_TIMEOUT, &ack->timeout_ms);
}

void read_lineage(struct cli_context *ctx, struct lineage_options *options)
{
    meshsync_lineage *lineage = &options->lineage;
    *lineage = (meshsync_lineage){.size = sizeof *lineage,
                                  .why = cli_text(&ctx->args, CLI_OPT_WHY),
                                  .job = cli_text(&ctx->args, CLI_OPT_JOB),
                                  .run = cli_text(&ctx->args, CLI_OPT_RUN),
                                  .inputs = options->inputs};
    for (const char *text = NULL;
         (text = cli_text_at(&ctx->args, CLI_OPT_INPUT, (int)lineage->inputs_count)) != NULL;) {
        options->inputs[lineage->inputs_count++] = text;
    }
}

int write_lineage(struct cli_context *ctx, meshsync_txn *txn)
{
    struct lineage_options options;
    meshsync_error error = {.status = MESHSYNC_OK};
    read_lineage(ctx, &options);
    meshsync_status status = meshsync_txn_explain(txn, &options.lineage, &error);
    return status == MESHSYNC_OK ? http_mark_commit(ctx, txn, 0) : cli_error(ctx, status, &error);
}

meshsync_status commit_attempt(struct cli_context *ctx, meshsync_txn *txn,
                               const struct write_ack *ack, meshsync_error *error)
{
    meshsync_token token = {.len = 0};
    const meshsync_commit_options options = {.size = sizeof options,
                                             .ack = ack->ack,
                                             .mass = cli_given(&ctx->args, CLI_OPT_MASS) ? 1 : 0};
    meshsync_status status = meshsync_txn_commit(txn, &options, &token, error);
    ctx->version = status == MESHSYNC_OK ? token : ctx->version;
    return status;
}

int commit_only(struct cli_context *ctx, meshsync_txn *txn, const struct write_ack *ack,
                meshsync_token *token)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = commit_attempt(ctx, txn, ack, &error);
    *token = ctx->version;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

meshsync_status wait_for_changes(meshsync_space *space, const meshsync_token *token, uint32_t peers,
                                 uint64_t timeout_ms, meshsync_error *error)
{
    return meshsync_wait_changes(space, token, peers, NULL, timeout_ms, error);
}

meshsync_status wait_in_slices(struct cli_context *ctx, meshsync_space *space,
                               const meshsync_token *token, struct sliced_wait wait,
                               meshsync_error *error)
{
    struct msy_deadline deadline = msy_deadline_of(monotonic_ms(), wait.timeout_ms);
    for (;;) {
        const uint64_t now_ms = monotonic_ms();
        uint64_t left_ms = deadline.at_ms > now_ms ? deadline.at_ms - now_ms : 0;
        uint64_t slice_ms = left_ms < WAIT_SLICE_MS ? left_ms : WAIT_SLICE_MS;
        meshsync_status status = wait.call(space, token, wait.peers, slice_ms, error);
        if (status != MESHSYNC_E_TIMEOUT || left_ms <= WAIT_SLICE_MS) {
            return status;
        }
        if (!io_alive(&ctx->io)) {
            return MESHSYNC_E_CANCELLED;
        }
        uint64_t idle_ms = 0;
        if (deadline.stall_ms != 0 &&
            meshsync_space_transfer_idle(space, wait.peers, &idle_ms, NULL) == MESHSYNC_OK) {
            msy_deadline_renew(&deadline, monotonic_ms(), idle_ms);
        }
    }
}

int await_peers(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack,
                const meshsync_token *token)
{
    if (ack->peers == 0) {
        return CLI_EXIT_DONE;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    const struct sliced_wait wait = {ack->content != NULL  ? wait_for_changes
                                     : ack->covers_version ? meshsync_wait
                                                           : meshsync_wait_commit,
                                     ack->peers, ack->timeout_ms};
    meshsync_status status = wait_in_slices(ctx, space, token, wait, &error);
    if (status == MESHSYNC_OK) {
        return ack->content != NULL ? bytes_await_peers(ctx, ack->content, ack->peers, token)
                                    : CLI_EXIT_DONE;
    }
    if (status == MESHSYNC_E_TIMEOUT &&
        wait_for_changes(space, token, ack->peers, 0, NULL) == MESHSYNC_OK) {
        return cli_error_token(ctx, status, BYTES_UNCONFIRMED, token);
    }
    char text[128];
    char message[TIMEOUT_MESSAGE_BYTES];
    (void)snprintf(
        text, sizeof text,
        "written locally, but not confirmed by %u peer%s in time; use 'meshnode wait' to "
        "keep waiting",
        ack->peers, plural_s(ack->peers));
    return cli_error_token(ctx, status,
                           status == MESHSYNC_E_TIMEOUT ? explain_timeout(space, text, message)
                                                        : error.message,
                           token);
}

int commit_write(struct cli_context *ctx, meshsync_space *space, meshsync_txn *txn,
                 const struct write_ack *ack)
{
    meshsync_token token = {.len = 0};
    const int code = commit_only(ctx, txn, ack, &token);
    return code == CLI_EXIT_DONE ? commit_finish(ctx, space, ack) : code;
}

int commit_finish(struct cli_context *ctx, meshsync_space *space, const struct write_ack *ack)
{
    const int code = await_peers(ctx, space, ack, &ctx->version);
    if (code != CLI_EXIT_DONE || !ctx->json) {
        return code;
    }
    json_t *line = json_object();
    if (!json_put(line, "version", json_of_token(&ctx->version))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}
