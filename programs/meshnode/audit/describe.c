/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a finished command into an audit record. Only arguments that are known to be harmless are
 * copied, so a new command cannot leak a value or a secret by default. */
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "audit/audit.h"
#include "commands.h"
#include "ml/text.h"
#include "streams.h"

enum { DESCRIBE_DETAIL_BYTES = 512 };

/* Returns true if the first `len` bytes of `word` are in the list, where commas end the items. */
static bool describe_listed(const char *list, const char *word, size_t len)
{
    for (const char *end = NULL; (end = strchr(list, ',')) != NULL; list = end + 1) {
        if ((size_t)(end - list) == len && memcmp(list, word, len) == 0) {
            return true;
        }
    }
    return false;
}

static bool describe_is(const struct cli_context *ctx, const char *names)
{
    return describe_listed(names, ctx->command->name, strlen(ctx->command->name));
}

static enum audit_kind describe_kind(const struct cli_context *ctx, int code)
{
    const cli_handler handler = ctx->command->handler;
    if (code != CLI_EXIT_DONE &&
        (ctx->status == MESHSYNC_E_REFUSED || ctx->status == MESHSYNC_E_AUTH)) {
        return AUDIT_DENIED;
    }
    if (cli_given(&ctx->args, CLI_OPT_BEGIN) || cli_given(&ctx->args, CLI_OPT_HEALTHY) ||
        cli_given(&ctx->args, CLI_OPT_FAILED)) {
        return AUDIT_WRITE;
    }
    if (describe_is(ctx, "audit export,bundle create,ui,")) {
        return AUDIT_ADMIN;
    }
    if ((ctx->command->flags & (CLI_WRITES | CLI_RUNNING)) == 0 ||
        (cli_prints_result(ctx) && !cli_prints_secret(ctx)) ||
        describe_is(ctx, "init,doctor,survey,") ||
        (handler == cmd_tag && cmd_tag_reads(&ctx->args)) || cmd_text_reads(ctx) ||
        (handler == cmd_space_caught_up && !cli_given(&ctx->args, CLI_OPT_ASSUME)) ||
        (describe_is(ctx, "erase,content want,") && ctx->args.argc == 1)) {
        return AUDIT_READ;
    }
    return describe_is(ctx, "profile,put,del,incr,add,remove,mset,mdel,list,text,txn,import,undo,"
                            "branch,merge,push,sync,bundle "
                            "apply,folder sync,folder get,folder release,folder restore,")
               ? AUDIT_WRITE
               : AUDIT_ADMIN;
}

static void describe_add(char *detail, const char *prefix, const char *text)
{
    const size_t len = strlen(detail);
    (void)snprintf(detail + len, DESCRIBE_DETAIL_BYTES - len, "%s%s%s", len > 0 ? " " : "", prefix,
                   text);
}

/* Assigns the arguments by their names in the command's synopsis. */
static void describe_arguments(const struct cli_context *ctx, struct audit_access *access,
                               char *detail)
{
    const char *rest = ctx->command->arguments;
    const char *word = rest;
    if (ctx->command->handler == cmd_sql && ctx->args.argc == 1) { /* It is the query's text. */
        access->space = cli_text(&ctx->args, CLI_OPT_SPACES);
        return;
    }
    for (int i = 0; i < ctx->args.argc; i++) {
        const char *argument = ctx->args.argv[i];
        rest += strspn(rest, " [");
        word = rest[0] != '\0' ? rest : word; /* The last name may stand for several arguments. */
        rest += strcspn(rest, " ");
        const size_t len = strcspn(word, " [].:|");
        const bool named = describe_listed("NAME,", word, len);
        if (describe_listed("SPACE,", word, len) ||
            (named && strncmp(ctx->command->name, "space ", 6) == 0)) {
            access->space = argument;
        } else if ((describe_listed("COLLECTION,", word, len) &&
                    !describe_is(ctx, "content want,")) ||
                   (named && ctx->command->handler == cmd_collection)) {
            access->collection = argument;
        } else if (describe_listed("KEY,", word, len) && access->key.data == NULL) {
            access->key = meshsync_bytes_of(argument);
        } else if (describe_listed("NAME,COLLECTION,KEY,FIELD,WHO,ROLE,OLD,NEW,ADDR,FILE,DIRECTORY,"
                                   "PATTERN,VERSION,BYTES,off,all,",
                                   word, len)) {
            describe_add(detail, "", streams_name(argument));
        }
    }
}

static void describe_options(const struct cli_context *ctx, char *detail)
{
    cli_options shown = CLI_OPTIONS(
        CLI_OPT_ROLE, CLI_OPT_SPACE, CLI_OPT_EXPIRES, CLI_OPT_USES, CLI_OPT_LEVEL,
        CLI_OPT_SPACE_VERSION, CLI_OPT_TYPE, CLI_OPT_AS, CLI_OPT_TTL, CLI_OPT_RETENTION,
        CLI_OPT_KEEP_SPAN, CLI_OPT_QUOTA, CLI_OPT_ADDRESS, CLI_OPT_FIELD, CLI_OPT_KEEP_COUNT);
    for (int i = 0; i < ctx->args.given_count; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        if (use->option != CLI_OPT_DIR && use->option != CLI_OPT_JSON) {
            describe_add(detail, "--", cli_option_name(use->option));
        }
        if (use->text != NULL && cli_options_have(shown, use->option)) {
            describe_add(detail, "", use->text);
        }
    }
}

void audit_command(const struct cli_context *ctx, int code, const struct audit_access *who)
{
    struct audit_access access = *who;
    struct audit_access found = {.space = NULL};
    char detail[DESCRIBE_DETAIL_BYTES];
    access.kind = who->kind != AUDIT_READ ? who->kind : describe_kind(ctx, code);
    if (ctx->version.len == 0 && !audit_wants(access.kind)) {
        return;
    }
    (void)snprintf(detail, sizeof detail, "%s", ctx->queried);
    if (access.status == MESHSYNC_OK && code != CLI_EXIT_DONE) {
        access.status = ctx->status;
    }
    /* A command may have failed because a secret was typed in place of a name. */
    if (access.status == MESHSYNC_OK || ctx->space != NULL) {
        describe_arguments(ctx, &found, detail);
    }
    if (access.kind == AUDIT_ADMIN) {
        describe_options(ctx, detail);
    }
    if (found.space == NULL && ctx->space != NULL) {
        found.space = meshsync_space_name(ctx->space);
    }
    access.command = who->command != NULL ? who->command : ctx->command->name;
    access.space = who->space != NULL ? who->space : found.space;
    access.collection = who->collection != NULL ? who->collection : found.collection;
    access.key = who->key.data != NULL ? who->key : found.key;
    access.detail = who->detail != NULL || access.status != MESHSYNC_OK ? who->detail : detail;
    access.version = who->version != NULL ? who->version : &ctx->version;
    audit_record(&access);
}

void audit_user(const struct cli_context *ctx, int code, uid_t uid)
{
    char text[AUDIT_USER_BYTES];
    if (ctx != NULL && ctx->version.len == 0 && !audit_wants(describe_kind(ctx, code))) {
        return;
    }
    const char *user = audit_user_name(uid, text);
    if (ctx != NULL) {
        audit_command(ctx, code, &(struct audit_access){.user = user});
    } else {
        audit_record(&(struct audit_access){.kind = AUDIT_DENIED,
                                            .user = user,
                                            .detail = "the control socket belongs to another user",
                                            .status = MESHSYNC_E_PERMISSION});
    }
}

void audit_direct(struct cli_context *ctx, int code)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const enum audit_kind kind = describe_kind(ctx, code);
    /* A mistyped command, or one that found the store damaged, leaves the store untouched. */
    if ((ctx->command->flags & (CLI_WRITES | CLI_RUNNING)) == 0 ||
        (kind == AUDIT_READ && ctx->version.len == 0) ||
        (ctx->status != MESHSYNC_OK && code != CLI_EXIT_DONE && kind != AUDIT_DENIED &&
         ctx->version.len == 0)) {
        return;
    }
    const bool chosen = audit_begin(ctx->node, &ctx->args, &error) == MESHSYNC_OK;
    audit_user(ctx, code, geteuid());
    if ((audit_flush(ctx->node, &error) != MESHSYNC_OK || !chosen) && code == CLI_EXIT_DONE) {
        cli_warn(ctx, "%s", error.message);
        cli_warn_end(ctx, code);
    }
}

const char *audit_user_name(uid_t uid, char text[AUDIT_USER_BYTES])
{
    struct passwd entry;
    struct passwd *found = NULL;
    if (getpwuid_r(uid, &entry, text, AUDIT_USER_BYTES, &found) == 0 && found != NULL) {
        return found->pw_name;
    }
    (void)snprintf(text, AUDIT_USER_BYTES, "%u", (unsigned)uid);
    return text;
}
