/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the options of 'run' to those of the library. */
#include "daemon/node_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/byte_size.h"
#include "base/utf8.h"
#include "commands.h"
#include "commands/rotation.h"
#include "daemon/log.h"
#include "daemon/settings.h"
#include "durations.h"

enum { DAY_HOURS = 24 };
/* A node's shortest retention period. It also stands for "live" and for shorter periods. */
enum { HISTORY_MS_MIN = 1000 };

/* Parses the options that take a number of bytes. */
static int node_options_rates(struct cli_context *ctx, meshsync_options *options)
{
    static const struct {
        enum cli_option given;
        const char *word;
        const char *name;
    } rates[] = {{CLI_OPT_RATE, "rate", "send_bytes_per_s"},
                 {CLI_OPT_PEER_RATE, "peer-rate", "send_peer_bytes_per_s"},
                 {CLI_OPT_BURST, "burst", "send_burst_bytes"},
                 {CLI_OPT_DAY_BYTES, "day-bytes", "send_day_bytes"},
                 {CLI_OPT_SYNC_BUDGET, "sync-budget", "sync_bytes"},
                 {CLI_OPT_DECRYPTED_MAX, "decrypted-max", "pinned_bytes_max"},
                 {CLI_OPT_MEMTABLE_MAX, "memtable-max", "memtable_bytes_max"},
                 {CLI_OPT_CONTENT_MAX, "content-bytes-max", "content_bytes_max"}};
    meshsync_error error = {.status = MESHSYNC_OK};
    for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
        const char *text = cli_text(&ctx->args, rates[i].given);
        uint64_t bytes = 0;
        if (text == NULL) {
            continue;
        }
        if (!msy_byte_size_parse(text, &bytes)) {
            return cli_usage(ctx, "--%s takes " MSY_BYTE_SIZE_EXPECTED ", not '%s'", rates[i].word,
                             text);
        }
        meshsync_status status = meshsync_options_set(options, rates[i].name, text, &error);
        if (status != MESHSYNC_OK) {
            /* In the error message, replace the library's prefix "option NAME: " with the
             * command-line flag. */
            const char *reason = strstr(error.message, ": ");
            return cli_fail(ctx, status, "--%s, in bytes: %s", rates[i].word,
                            reason != NULL ? reason + 2 : error.message);
        }
    }
    return CLI_EXIT_DONE;
}

static int node_options_by_name(struct cli_context *ctx, meshsync_options *options)
{
    static const enum cli_option all[] = {NODE_OPTIONS_BY_NAME, CLI_OPT_PROXY, CLI_OPT_NO_PROXY};
    meshsync_error error = {.status = MESHSYNC_OK};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        const char *text = cli_text(&ctx->args, all[i]);
        char key[SETTINGS_KEY_BYTES];
        if (text != NULL &&
            meshsync_options_set(options, settings_key(all[i], key), text, &error) != MESHSYNC_OK) {
            return cli_usage(ctx, "--%s%s", cli_option_name(all[i]),
                             error.message + strcspn(error.message, ":"));
        }
    }
    if (options->store_bytes_max > options->store_map_bytes) {
        if (cli_given(&ctx->args, CLI_OPT_STORE_MAP_BYTES)) {
            return cli_usage(ctx, "--store-bytes-max exceeds --store-map-bytes; omit the latter");
        }
        options->store_map_bytes = options->store_bytes_max;
    }
    return CLI_EXIT_DONE;
}

/* Parses --hours. The range may span midnight: "22-6" means from 22:00 to 06:00. */
static int node_options_hours(struct cli_context *ctx, meshsync_options *options)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_HOURS);
    char *dash = NULL;
    char *end = NULL;
    if (text == NULL) {
        return CLI_EXIT_DONE;
    }
    unsigned long from = strtoul(text, &dash, 10); /* strtoul() turns a negative number into a huge
                                                      one, which is rejected below. */
    unsigned long until = *dash == '-' ? strtoul(dash + 1, &end, 10) : DAY_HOURS + 1;
    if (strspn(text, "0123456789-") != strlen(text) || dash == text || end == dash + 1 ||
        from >= DAY_HOURS || until > DAY_HOURS || *end != '\0' || from == until % DAY_HOURS) {
        return cli_usage(ctx, "--hours takes a range of hours such as 22-6, not '%s'", text);
    }
    for (unsigned long hour = from; hour != until % DAY_HOURS; hour = (hour + 1) % DAY_HOURS) {
        options->send_hours |= UINT64_C(1) << hour;
    }
    return CLI_EXIT_DONE;
}

static int node_options_history(struct cli_context *ctx, meshsync_options *options)
{
    uint64_t ms = 0;
    const int code = read_history(ctx, CLI_OPT_HISTORY, &ms);
    if (code == CLI_EXIT_DONE && ms != 0 && ms != MESHSYNC_HISTORY_ALL) {
        const bool is_short = ms == MESHSYNC_HISTORY_LIVE || ms < HISTORY_MS_MIN;
        options->history_ms = is_short ? HISTORY_MS_MIN : ms;
    }
    return code;
}

static int node_options_advertise(struct cli_context *ctx, meshsync_options *options)
{
    /* The options borrow this until the node is open. It has room for one address too many. */
    static _Thread_local char list[5 * MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *text = NULL;
    for (int i = 0; (text = cli_text_at(&ctx->args, CLI_OPT_ADVERTISE, i)) != NULL; i++) {
        const size_t len = i > 0 ? strlen(list) : 0;
        (void)snprintf(list + len, sizeof list - len, "%s,", text);
        if (text[0] == '\0') {
            return cli_usage(ctx, "--advertise takes HOST:PORT, but its value is empty");
        }
        if (meshsync_options_set(options, "advertise", list, &error) != MESHSYNC_OK) {
            return cli_usage(ctx, "--advertise%s", error.message + strcspn(error.message, ":"));
        }
    }
    return CLI_EXIT_DONE;
}

/* Parses the peer discovery options --exchange and --no-remember. */
static int node_options_discovery(struct cli_context *ctx, meshsync_options *options)
{
    static const char *const names[] = {[MESHSYNC_EXCHANGE_ALL] = "all",
                                        [MESHSYNC_EXCHANGE_OWN] = "own",
                                        [MESHSYNC_EXCHANGE_NONE] = "none"};
    const char *text = cli_text(&ctx->args, CLI_OPT_EXCHANGE);
    size_t whose = MESHSYNC_EXCHANGE_ALL;
    while (text != NULL && whose < sizeof names / sizeof names[0] &&
           strcmp(text, names[whose]) != 0) {
        whose++;
    }
    if (whose == sizeof names / sizeof names[0]) {
        return cli_usage(ctx, "--exchange takes all, own or none, not '%s'", text);
    }
    options->exchange = whose;
    options->remember = cli_given(&ctx->args, CLI_OPT_NO_REMEMBER) ? 0 : 1;
    return node_options_advertise(ctx, options);
}

int node_options_read(struct cli_context *ctx, meshsync_options *options)
{
    const char *retired = cli_text(&ctx->args, CLI_OPT_ROTATE_KEY);
    if (retired != NULL && !rotation_ids_valid(retired)) {
        return cli_usage(ctx, "--rotate-key takes node ids of at least 8 hex digits, not '%.80s'",
                         retired);
    }
    const char *name = cli_text(&ctx->args, CLI_OPT_NAME);
    if (name != NULL && (strlen(name) > MESHSYNC_NAME_BYTES_MAX ||
                         msy_utf8_prefix(name, strlen(name)) != strlen(name))) {
        return cli_usage(ctx, "--name takes up to %d bytes of UTF-8", MESHSYNC_NAME_BYTES_MAX);
    }
    int code = node_options_rates(ctx, options);
    if (code == CLI_EXIT_DONE) {
        code = node_options_by_name(ctx, options);
    }
    if (code == CLI_EXIT_DONE) {
        code = node_options_hours(ctx, options);
    }
    if (code == CLI_EXIT_DONE) {
        code = node_options_discovery(ctx, options);
    }
    if (code == CLI_EXIT_DONE) {
        code = node_options_history(ctx, options);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const char *metered_text = cli_text(&ctx->args, CLI_OPT_METERED);
    meshsync_metered metered = MESHSYNC_METERED_NOT;
    if (metered_text != NULL && !metered_by_name(metered_text, &metered)) {
        return cli_usage(ctx, "--metered takes off, critical or notes, not '%s'", metered_text);
    }
    options->metered = metered;
    const char *syncs = cli_text(&ctx->args, CLI_OPT_SYNCS_PER_DAY);
    if (syncs != NULL &&
        (meshsync_options_set(options, "syncs_per_day", syncs, NULL) != MESHSYNC_OK ||
         options->syncs_per_day == 0)) {
        return cli_usage(ctx, "--syncs-per-day takes a number from 4 to 1440, not '%s'", syncs);
    }
    options->log_level = log_level_of(&ctx->args);
    if (options->log_level == 0) {
        return cli_usage(ctx, "--log-level takes error, warn, info or debug, not '%s'",
                         cli_text(&ctx->args, CLI_OPT_LOG_LEVEL));
    }
    return CLI_EXIT_DONE;
}
