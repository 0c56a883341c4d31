/* SPDX-License-Identifier: Apache-2.0 */
/* Rules for combining options. An option that cannot apply is rejected if ignoring it would give a
 * wrong result, and causes a warning otherwise. These rules look only at the command line; handlers
 * perform the checks that depend on stored data. */
#include <string.h>

#include "admission_warnings.h"
#include "base/byte_size.h"
#include "commands.h"
#include "secret/unlock.h"
#include "streams.h"
#include "tier/setup.h"

#define TICKET_OPTIONS CLI_OPT_EXPIRES, CLI_OPT_ROLE, CLI_OPT_USES, CLI_OPT_MINE
#define COLLECTION_SETTINGS                                                                        \
    CLI_OPT_TYPE, CLI_OPT_VIEW, CLI_OPT_PRIORITY, CLI_OPT_FIELDS, CLI_OPT_GUARD, CLI_OPT_TTL,      \
        CLI_OPT_RETENTION, CLI_OPT_COLUMNS, CLI_OPT_TYPED_KEY, CLI_OPT_BY_COLUMN

enum rule_verdict { RULE_REFUSE, RULE_WARN, RULE_QUIET /* Ignored without a warning. */ };

/* A rule that describes an invalid use of options. It is violated if an option in the `options`
 * set is given and the conditions in the other fields hold. */
struct rule {
    enum rule_verdict verdict;
    cli_options options;
    cli_options with;    /* Unless NULL, the rule applies only if one of these is also given. */
    cli_options without; /* The rule applies only if none of these options is given. */
    bool (*when)(const struct cli_context *ctx, const char *text); /* Optional condition. */
    const char *message; /* Printed after the option's name. */
};

static bool rule_has(const struct cli_context *ctx, enum cli_option option, const char *value)
{
    const char *text = cli_text(&ctx->args, option);
    return text != NULL && strcmp(text, value) == 0;
}

static bool rule_empty(const struct cli_context *ctx, const char *text)
{
    (void)ctx;
    return text[0] == '\0';
}

static bool rule_zero(const struct cli_context *ctx, const char *text)
{
    uint64_t bytes = 0;
    (void)ctx;
    return msy_byte_size_parse(text, &bytes) && bytes == 0;
}

/* Detects a -d option that names another node. A running node receives -d only from programs that
 * use the control socket directly. */
static bool rule_other_node(const struct cli_context *ctx, const char *text)
{
    return ctx->running && !cli_same_file(text, ctx->dir);
}

static bool rule_demo(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_demo;
}

static bool rule_share(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_share;
}

/* 'share' listens by default. */
static bool rule_not_share(const struct cli_context *ctx, const char *text)
{
    return !rule_share(ctx, text);
}

static bool rule_not_file(const struct cli_context *ctx, const char *text)
{
    (void)ctx;
    return strcmp(text, "file") != 0;
}

static bool rule_import(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_import;
}

static bool rule_collection(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_collection;
}

static bool rule_write(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_put || ctx->command->handler == cmd_mset;
}

static bool rule_doctor(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_doctor;
}

static bool rule_wait(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->command->handler == cmd_wait;
}

static bool rule_node_in_use(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return ctx->running || ctx->beside;
}

static bool rule_not_strict(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return !rule_has(ctx, CLI_OPT_SPACE_VERSION, "2");
}

/* Scripts written for releases 0.1 and 0.2 expect no warning for '--json --ack queued
 * --timeout'. */
static bool rule_no_peers_awaited(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return cli_accepts(ctx->command, CLI_OPT_ACK) &&
           (!cli_given(&ctx->args, CLI_OPT_ACK) || rule_has(ctx, CLI_OPT_ACK, "durable") ||
            (rule_has(ctx, CLI_OPT_ACK, "queued") && !ctx->json));
}

static bool rule_queued(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return rule_has(ctx, CLI_OPT_ACK, "queued");
}

static bool rule_unknown_cost(const struct cli_context *ctx, const char *text)
{
    (void)ctx;
    return unlock_cost_by_name(text) < 0;
}

static bool rule_takes_encrypt(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return cli_accepts(ctx->command, CLI_OPT_ENCRYPT);
}

static bool rule_in_run(const struct cli_context *ctx, const char *text)
{
    (void)text;
    return strcmp(ctx->command->name, "run") == 0;
}

static const struct rule rules[] = {
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_DIR), 0, 0, rule_empty,
     "is empty: specify the data directory"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_DIR), 0, 0, rule_other_node,
     "is not the data directory of this node: use the control socket in that directory"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_DIR), 0, 0, rule_demo,
     "has no effect: the demo uses a temporary directory"},

    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONTENT_PATH, CLI_OPT_IGNORE), 0, 0, rule_empty,
     "is empty: give a value"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONTENT_PATH, CLI_OPT_COLD_TIER), 0, 0, rule_node_in_use,
     "cannot be set while the node is in use: stop it first"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_OPTIONS(CLI_OPT_LOG_LEVEL), 0, NULL,
     "cannot be combined with --log-level: give one of them"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_ROUTER), 0, CLI_OPTIONS(CLI_OPT_MAP_PORTS), NULL,
     "needs --map-ports"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_LAN_GROUP), 0, CLI_OPTIONS(CLI_OPT_LAN), NULL, "needs --lan"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_MAP_PORTS), 0, CLI_OPTIONS(CLI_OPT_LISTEN, CLI_OPT_SHARES),
     rule_not_share, "has no port to map without --listen"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_ADVERTISE), 0, CLI_OPTIONS(CLI_OPT_LISTEN, CLI_OPT_SHARES),
     rule_in_run, "leads to no port without --listen"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_BURST), 0, CLI_OPTIONS(CLI_OPT_RATE, CLI_OPT_PEER_RATE), NULL,
     "has no effect without --rate or --peer-rate"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_SYNC_BUDGET), 0, CLI_OPTIONS(CLI_OPT_SYNCS_PER_DAY), NULL,
     "needs --syncs-per-day"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_SYNCS_PER_DAY), 0, CLI_OPTIONS(CLI_OPT_METERED), NULL,
     "has no effect until the node is metered: add --metered"},
    {RULE_WARN,
     CLI_OPTIONS(CLI_OPT_RATE, CLI_OPT_PEER_RATE, CLI_OPT_BURST, CLI_OPT_DAY_BYTES,
                 CLI_OPT_CONTENT_MAX, CLI_OPT_SYNC_BUDGET, CLI_OPT_DECRYPTED_MAX,
                 CLI_OPT_MEMTABLE_MAX),
     0, 0, rule_zero, "0 has no effect: it is the same as omitting the option"},

    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_SECRET_FILE), CLI_OPTIONS(CLI_OPT_SECRET_COMMAND), 0, NULL,
     "cannot be combined with --secret-command: give one source"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_NEW_SECRET_FILE), CLI_OPTIONS(CLI_OPT_NEW_SECRET_COMMAND), 0,
     NULL, "cannot be combined with --new-secret-command: give one source"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_COST), 0, 0, rule_unknown_cost,
     "takes default, low or minimal"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_COST), 0,
     CLI_OPTIONS(CLI_OPT_ENCRYPT, CLI_OPT_OLD_SECRET_FILE), rule_takes_encrypt, "needs --encrypt"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_PLAINTEXT), CLI_OPTIONS(CLI_OPT_ENCRYPT), 0, NULL,
     "cannot be combined with --encrypt"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONVERT), 0, CLI_OPTIONS(CLI_OPT_ENCRYPT), NULL,
     "needs --encrypt"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_OLD_SECRET_FILE), 0, 0, rule_empty, "is empty: give a file"},

    {RULE_REFUSE,
     CLI_OPTIONS(TABLE_FILE_OPTIONS, CLI_OPT_OVERWRITE, CLI_OPT_PREFER_FILE, CLI_OPT_MASS), 0,
     CLI_OPTIONS(CLI_OPT_KEY), rule_share, "applies only to a table: add --key"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_PREFER_FILE), 0, 0, rule_not_file,
     "takes only 'file': to keep the table's value, write it into the file"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_MIRROR), CLI_OPTIONS(CLI_OPT_UPDATE), 0, NULL,
     "cannot be combined with --update: give one of them"},
    {RULE_REFUSE,
     CLI_OPTIONS(CLI_OPT_TAG, CLI_OPT_ONLY, CLI_OPT_READ_KEY, CLI_OPT_WRITE_KEY,
                 CLI_OPT_REVOKE_KEY),
     0, 0, rule_empty, "is empty: give a value"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_WRITE, CLI_OPT_EXPIRES),
     CLI_OPTIONS(CLI_OPT_READ_KEY, CLI_OPT_WRITE_KEY, CLI_OPT_REVOKE_KEY), 0, NULL,
     "applies only to a ticket: a key has fixed rights, and lasts until it is revoked"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_WRITE_KEY), CLI_OPTIONS(CLI_OPT_READ_KEY), 0, NULL,
     "cannot be combined with --read-key: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_READ_KEY, CLI_OPT_WRITE_KEY, CLI_OPT_RELAY_TICKET),
     CLI_OPTIONS(CLI_OPT_REVOKE_KEY), 0, NULL,
     "cannot be combined with --revoke-key: run two commands"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_PEER, CLI_OPT_PROXY), CLI_OPTIONS(CLI_OPT_OFFLINE), 0, NULL,
     "has no effect with --offline"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_COMPACTABLE), 0, 0, rule_not_strict,
     "has no effect without --version 2: every other space is compactable"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_UPGRADE_ANYWAY, CLI_OPT_WHY), CLI_OPTIONS(CLI_OPT_DRY_RUN), 0,
     NULL, "has no effect in a dry run"},
    {RULE_REFUSE, CLI_OPTIONS(TICKET_OPTIONS), CLI_OPTIONS(CLI_OPT_INVITES, CLI_OPT_WITHDRAW), 0,
     NULL, "applies only to a new ticket: omit it with --list and --withdraw"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_KEEP_TICKETS), CLI_OPTIONS(CLI_OPT_WITHDRAW_TICKETS), 0, NULL,
     "cannot be combined with --withdraw-tickets: give one of them"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_WITHDRAW), CLI_OPTIONS(CLI_OPT_INVITES), 0, NULL,
     "cannot be combined with --list: run two commands"},

    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_PEERS), CLI_OPTIONS(CLI_OPT_AGREED), 0, rule_zero,
     "0 cannot be combined with --agreed: give 1 or more, or omit --agreed"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_VERSION), 0, 0, rule_empty,
     "is empty: there is no version to wait for"},

    {RULE_REFUSE, CLI_OPTIONS(COLLECTION_SETTINGS), CLI_OPTIONS(CLI_OPT_DROP), 0, NULL,
     "cannot be combined with --drop: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_FIELDS),
     CLI_OPTIONS(CLI_OPT_COLUMNS, CLI_OPT_TYPED_KEY, CLI_OPT_BY_COLUMN), 0, NULL,
     "cannot be combined with --columns, --key or --by-column: give the columns with --columns"},
    {RULE_REFUSE, CLI_OPTIONS(COLLECTION_SETTINGS, CLI_OPT_DROP),
     CLI_OPTIONS(CLI_OPT_DROP_COLUMN, CLI_OPT_RENAME_COLUMN, CLI_OPT_NEW_COLUMN, CLI_OPT_NULLABLE),
     0, NULL, "cannot be combined with a change of one column: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_RENAME_COLUMN, CLI_OPT_NEW_COLUMN),
     CLI_OPTIONS(CLI_OPT_DROP_COLUMN), 0, NULL,
     "cannot be combined with --drop-column: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_NEW_COLUMN), CLI_OPTIONS(CLI_OPT_RENAME_COLUMN), 0, NULL,
     "cannot be combined with --rename-column: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_DROP_COLUMN, CLI_OPT_RENAME_COLUMN, CLI_OPT_NEW_COLUMN),
     CLI_OPTIONS(CLI_OPT_NULLABLE), 0, NULL,
     "cannot be combined with --nullable: run two commands"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_PREFER, CLI_OPT_MASS), CLI_OPTIONS(CLI_OPT_CONFLICTS), 0,
     NULL, "applies only to a branch: omit it with --conflicts"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_WIDEN), 0, CLI_OPTIONS(CLI_OPT_COLUMNS), NULL,
     "needs --columns: give the wider types"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_MASS), 0, CLI_OPTIONS(CLI_OPT_DROP), rule_collection,
     "has no effect without --drop"},

    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_IF_ABSENT), CLI_OPTIONS(CLI_OPT_CONTEXT, CLI_OPT_IF_CONTEXT),
     0, NULL, "cannot be combined with --context or --if-context: give one condition"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONTEXT), CLI_OPTIONS(CLI_OPT_IF_CONTEXT), 0, NULL,
     "cannot be combined with --if-context: give one condition"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_MSGPACK), CLI_OPTIONS(CLI_OPT_JSON_VALUE), 0, NULL,
     "cannot be combined with --json-value: give one format"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_MSGPACK), 0, CLI_OPTIONS(CLI_OPT_FILE), NULL, "needs --file"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_NO_CONTENT), CLI_OPTIONS(CLI_OPT_CONTENT), 0, NULL,
     "cannot be combined with --content: give one of them"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_NO_CONTENT), CLI_OPTIONS(CLI_OPT_AGREED), 0, NULL,
     "cannot be combined with --agreed, which also waits for files"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONTENT, CLI_OPT_BASE), 0, CLI_OPTIONS(CLI_OPT_FILE),
     rule_write, "needs --file"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_CONTENT, CLI_OPT_BASE),
     CLI_OPTIONS(CLI_OPT_JSON_VALUE, CLI_OPT_MSGPACK, CLI_OPT_UPDATE), 0, NULL,
     "stores plain bytes: omit --json-value, --msgpack and --update"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_VERBOSE), 0, CLI_OPTIONS(CLI_OPT_FILE), rule_write,
     "has no effect without --file"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_VERBOSE), 0, CLI_OPTIONS(CLI_OPT_CONTENT), rule_wait,
     "has no effect without --content"},
    {RULE_REFUSE, CLI_OPTIONS(CLI_OPT_VALUE_TYPE), 0, CLI_OPTIONS(CLI_OPT_JSON_VALUE), NULL,
     "needs --json-value"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_MASS), 0, CLI_OPTIONS(CLI_OPT_MIRROR), rule_import,
     "has no effect without --mirror"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_TIMEOUT), 0, 0, rule_no_peers_awaited,
     "has no effect without --ack K: only the wait for peers has a time limit"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_TIMEOUT), 0, CLI_OPTIONS(CLI_OPT_MESH), rule_doctor,
     "has no effect without --mesh"},
    {RULE_WARN, CLI_OPTIONS(CLI_OPT_TIMEOUT), CLI_OPTIONS(CLI_OPT_CACHED), 0, NULL,
     "has no effect with --cached"},
    {RULE_QUIET, CLI_OPTIONS(CLI_OPT_TIMEOUT), 0, 0, rule_queued, NULL},
};

static bool rules_any_given(const struct cli_args *args, cli_options options)
{
    for (int i = 0; i < args->given_count; i++) {
        if (cli_options_have(options, args->given[i].option)) {
            return true;
        }
    }
    return false;
}

static bool rule_broken(const struct cli_context *ctx, const struct rule *rule,
                        enum cli_option option, const char *text)
{
    return cli_options_have(rule->options, option) &&
           (rule->with == NULL || rules_any_given(&ctx->args, rule->with)) &&
           !rules_any_given(&ctx->args, rule->without) &&
           (rule->when == NULL || rule->when(ctx, text));
}

/* Reports the violated rules that have this verdict. Returns an exit code. */
static int rules_apply(struct cli_context *ctx, enum rule_verdict verdict)
{
    if (cli_given(&ctx->args, CLI_OPT_CONFIG)) {
        return CLI_EXIT_DONE; /* The rules apply once the options are merged with the file. */
    }
    for (size_t r = 0; r < sizeof rules / sizeof rules[0]; r++) {
        const struct rule *rule = &rules[r];
        for (int i = 0; rule->verdict == verdict && i < ctx->args.given_count; i++) {
            const struct cli_use *use = &ctx->args.given[i];
            if (!rule_broken(ctx, rule, use->option, use->text)) {
                continue;
            }
            if (verdict == RULE_REFUSE) {
                return cli_usage(ctx, "--%s %s", cli_option_name(use->option), rule->message);
            }
            cli_warn(ctx, "--%s %s", cli_option_name(use->option), rule->message);
        }
    }
    return CLI_EXIT_DONE;
}

/* Returns true if an option was given two different values, but the command ignores the option in
 * both cases. Such a conflict is harmless. */
static bool rules_both_ignored(const struct cli_context *ctx, const struct cli_use *use)
{
    for (size_t r = 0; use->option != CLI_OPT_DIR && r < sizeof rules / sizeof rules[0]; r++) {
        if (rules[r].verdict != RULE_REFUSE &&
            rule_broken(ctx, &rules[r], use->option, use->text) &&
            rule_broken(ctx, &rules[r], use->option, use->other)) {
            return true;
        }
    }
    return false;
}

/* A secret command may contain the secret. */
static const char *rules_shown(enum cli_option option, const char *text)
{
    return option == CLI_OPT_SECRET_COMMAND || option == CLI_OPT_NEW_SECRET_COMMAND ||
                   option == CLI_OPT_PROXY || option == CLI_OPT_COLD_TIER
               ? "..."
               : text;
}

int cli_check(struct cli_context *ctx)
{
    for (int i = 0; i < ctx->args.given_count; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        if (use->other != NULL && !rules_both_ignored(ctx, use)) {
            return cli_usage(ctx,
                             "--%s was given twice, as '%.64s' and as '%.64s': give only one value",
                             cli_option_name(use->option), rules_shown(use->option, use->other),
                             rules_shown(use->option, use->text));
        }
    }
    const int code = rules_apply(ctx, RULE_REFUSE);
    return code == CLI_EXIT_DONE ? cold_tier_check(ctx) : code;
}

void cli_warn_of_useless(struct cli_context *ctx)
{
    (void)rules_apply(ctx, RULE_WARN); /* Warnings never fail. */
}

static void rules_warn_of_repeat(struct cli_context *ctx, enum cli_option option)
{
    if (cli_option_is_single(option)) {
        cli_warn(ctx, "--%s is repeated: only '%.64s' is used", cli_option_name(option),
                 rules_shown(option, streams_name(cli_text(&ctx->args, option))));
    } else {
        cli_warn(ctx, "--%s is repeated, which has no further effect", cli_option_name(option));
    }
}

int cli_execute(struct cli_context *ctx)
{
    /* Another program can connect to the control socket without going through main(), so handle
     * --help and check the options here too. */
    if (cli_given(&ctx->args, CLI_OPT_HELP)) {
        cli_help(ctx->command, &ctx->io);
        return CLI_EXIT_DONE;
    }
    int code = cli_check(ctx);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (ctx->args.repeated[i]) {
            rules_warn_of_repeat(ctx, (enum cli_option)i);
        }
    }
    cli_warn_of_useless(ctx);
    code = ctx->command->handler(ctx, ctx->args.argc, ctx->args.argv);
    /* 'erase' commits its write but exits with CLI_EXIT_NEGATIVE if an administrator has yet to
     * confirm the erasure. Treat that case as a successful write. */
    if (code == CLI_EXIT_DONE || (code == CLI_EXIT_NEGATIVE && ctx->io.buffer_len > 0)) {
        warn_if_write_stays_local(ctx);
    }
    cli_warn_end(ctx, code);
    return code;
}
