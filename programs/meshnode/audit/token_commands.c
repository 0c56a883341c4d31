/* SPDX-License-Identifier: Apache-2.0 */
/* The 'token create', 'token list' and 'token revoke' commands. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/tokens.h"
#include "commands.h"
#include "daemon/daemon.h"
#include "durations.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

static json_t *token_json(const struct token *token, const char *secret)
{
    struct token_s3 s3;
    const bool shows_s3 = token->has_s3 && secret != NULL;
    if (shows_s3) {
        token_derive_s3(secret, &s3);
    }
    return json_pack(
        "{s:s,s:s*,s:s,s:s?,s:o,s:o,s:b,s:o*,s:o*,s:s*,s:s*}", "name", token->name, "token", secret,
        "role", token_role_name(token->role), "space",
        token->space[0] != '\0' ? token->space : NULL, "created_ms", json_of_u64(token->created_ms),
        "expires_ms", token->expires_ms != 0 ? json_of_u64(token->expires_ms) : json_null(),
        "expired", token_expired(token), "space_erased", token->orphaned ? json_true() : NULL,
        "suspended", token->suspended ? json_true() : NULL, "access_key_id",
        shows_s3 ? s3.id : NULL, "secret_access_key", shows_s3 ? s3.secret : NULL);
}

/* Returns false if out of memory. */
static bool token_print_secret(struct cli_context *ctx, const struct token *token,
                               const char *secret)
{
    struct token_s3 s3;
    if (ctx->json) {
        return json_line(ctx, token_json(token, secret));
    }
    if (token->has_s3) {
        token_derive_s3(secret, &s3);
        io_printf(&ctx->io, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\nHF_TOKEN=", s3.id,
                  s3.secret);
    }
    io_printf(&ctx->io, "%s\n", secret);
    return true;
}

/* The token in token_file is never created, so its credentials are derived on request. */
static int token_show_provisioned(struct cli_context *ctx)
{
    struct token_s3 s3 = {.id = ""};
    if (ctx->daemon != NULL) {
        const struct settings *settings = daemon_settings_hold(ctx->daemon);
        if (settings->http.token.text != NULL) {
            token_derive_s3(settings->http.token.text, &s3);
        }
        daemon_settings_release(settings);
    }
    if (s3.id[0] == '\0') {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "no running node has a token_file; choose another name to create a token");
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", s3.id, s3.secret);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_pack("{s:s,s:s}", "access_key_id", s3.id, "secret_access_key", s3.secret);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int token_read_options(struct cli_context *ctx, struct token *token)
{
    const char *role = cli_text(&ctx->args, CLI_OPT_ROLE);
    const char *name = cli_text(&ctx->args, CLI_OPT_SPACE);
    const char *expires = cli_text(&ctx->args, CLI_OPT_EXPIRES);
    meshsync_space *space = NULL;
    if (role == NULL || !token_role_parse(role, &token->role)) {
        return cli_usage(ctx, "give --role read, --role write or --role admin");
    }
    const int code = expires != NULL ? read_deadline(ctx, "--expires", expires, &token->expires_ms)
                                     : CLI_EXIT_DONE;
    if (code != CLI_EXIT_DONE || name == NULL) {
        return code;
    }
    (void)snprintf(token->space, sizeof token->space, "%s", name);
    const int found = find_space(ctx, name, &space);
    const uint8_t *id = found == CLI_EXIT_DONE ? meshsync_space_id(space) : NULL;
    if (id != NULL) {
        memcpy(token->space_id, id, sizeof token->space_id);
    }
    return found;
}

int cmd_token_create(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct token token = {.has_s3 = cli_given(&ctx->args, CLI_OPT_S3)};
    char secret[TOKEN_SECRET_BYTES];
    if (token.has_s3 && strcmp(argv[0], TOKENS_PROVISIONED) == 0 &&
        !cli_given(&ctx->args, CLI_OPT_ROLE) && !cli_given(&ctx->args, CLI_OPT_SPACE) &&
        !cli_given(&ctx->args, CLI_OPT_EXPIRES)) {
        return token_show_provisioned(ctx);
    }
    const int code = token_read_options(ctx, &token);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (strlen(argv[0]) < sizeof token.name) { /* Otherwise the empty name is refused. */
        memcpy(token.name, argv[0], strlen(argv[0]) + 1);
    }
    const meshsync_status status = token_create(ctx->node, &token, secret, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    const bool printed = token_print_secret(ctx, &token, secret);
    explicit_bzero(secret, sizeof secret);
    if (printed && io_deliver(&ctx->io)) {
        return CLI_EXIT_DONE;
    }
    return cli_fail(ctx, MESHSYNC_E_IO, "the token could not be printed%s",
                    token_revoke(ctx->node, token.name, &error) == MESHSYNC_OK
                        ? ", so it was revoked"
                        : "; remove it with 'meshnode token revoke'");
}

static void token_print(struct cli_context *ctx, const struct token *token)
{
    io_printf(&ctx->io, "%-20s  %-5s  %s%s%s, ", token->name, token_role_name(token->role),
              token->space[0] != '\0' ? "space " : "all spaces", token->space,
              token->orphaned ? " (erased)" : "");
    io_text(&ctx->io, token->expires_ms == 0 ? "never expires"
                      : token_expired(token) ? "expired "
                                             : "expires ");
    if (token->expires_ms != 0) {
        print_timestamp(ctx, token->expires_ms << 16);
    }
    io_text(&ctx->io, token->suspended ? ", suspended by a restore\n" : "\n");
}

int cmd_token_list(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct token *tokens = NULL;
    size_t count = 0;
    meshsync_status status = token_list(ctx->node, &tokens, &count, &error);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (!ctx->json) {
            token_print(ctx, &tokens[i]);
        } else if (!json_line(ctx, token_json(&tokens[i], NULL))) {
            status = MESHSYNC_E_NO_MEMORY;
        }
    }
    free(tokens);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int cmd_token_enable(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = token_enable(ctx->node, argv[0], &error);
    return status == MESHSYNC_OK ? print_result(ctx, "enabled", argv[0], "enabled")
                                 : cli_error(ctx, status, &error);
}

int cmd_token_revoke(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = token_revoke(ctx->node, argv[0], &error);
    return status == MESHSYNC_OK ? print_result(ctx, "revoked", argv[0], "revoked")
                                 : cli_error(ctx, status, &error);
}
