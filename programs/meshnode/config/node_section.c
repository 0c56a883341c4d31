/* SPDX-License-Identifier: Apache-2.0 */
/* Turns [node] into options of 'run', which the command line's own code then validates. */
#include "config/node_section.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "daemon/log.h"
#include "daemon/node_options.h"
#include "home_paths.h"
#include "secret/unlock.h"

enum { SECTION_PEERS_MAX = 1024 }; /* Addresses that the library dials. */

static const struct cli_command *section_command(void)
{
    char name[] = "run";
    int used = 0;
    return cli_find(1, (char *[]){name}, &used);
}

static bool section_capture(void *self, enum io_stream stream, const void *data, size_t len)
{
    (void)stream;
    json_t **error = self;
    *error = *error != NULL ? *error : json_loadb(data, len, 0, NULL);
    return true;
}

/* Records the error that `check` prints for these options, if any, as a problem of the line. */
static void section_try(struct config_file *file, unsigned line, const struct cli_args *args,
                        int (*check)(struct cli_context *))
{
    static const struct io_ops capture = {.write = section_capture};
    struct cli_context ctx = {.command = section_command(), .args = *args, .json = true};
    json_t *error = NULL;
    if (!io_init(&ctx.io, &capture, &error)) {
        file->no_memory = true;
    } else if (check(&ctx) != CLI_EXIT_DONE) {
        const char *message = "the value is invalid";
        (void)json_unpack(error, "{s:{s:s}}", "error", "message", &message);
        config_problem(file, line, "%s", message);
    }
    json_decref(error);
    free(ctx.warnings);
    io_fini(&ctx.io);
}

static int section_check_values(struct cli_context *ctx)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    return node_options_read(ctx, &options);
}

/* The library checks an address only when a node uses it, which is too late for 'config check'. */
static bool section_is_address(const char *text, bool dialed)
{
    const char *colon = strrchr(text, ':');
    const size_t len = strlen(text);
    uint64_t port = 0;
    if (strncmp(text, "unix:", 5) == 0) {
        return len > 5 && len - 5 < sizeof((struct sockaddr_un){0}).sun_path;
    }
    if (colon == NULL || colon == text || len >= MESHSYNC_ADDRESS_BYTES_MAX || strlen(colon) > 6 ||
        !parse_u64(colon + 1, UINT16_MAX, &port) || (dialed && port == 0)) {
        return false;
    }
    if (text[0] != '[') {
        return strpbrk(text, ":/[]{}<>$;=@\"' ") == colon;
    }
    char host[MESHSYNC_ADDRESS_BYTES_MAX];
    struct in6_addr number;
    (void)snprintf(host, sizeof host, "%.*s", (int)strcspn(text + 1, "%]"), text + 1);
    return colon[-1] == ']' && inet_pton(AF_INET6, host, &number) == 1;
}

/* Returns NULL after a problem. */
static const char *section_address(struct config_file *file, const struct config_entry *entry)
{
    const char *text = entry->value;
    if (strncmp(text, "unix:", 5) == 0 && text[5] != '\0') {
        const char *path = config_path(file, text + 5);
        text = path != NULL ? config_format(file, "unix:%s", path) : NULL;
    }
    if (text != NULL && !section_is_address(text, strcmp(entry->key, "peer") == 0)) {
        config_problem(
            file, entry->line,
            "%s takes HOST:PORT, [IPV6]:PORT, or unix:PATH with up to 107 bytes, not '%.200s'",
            entry->key, text);
        return NULL;
    }
    return text;
}

/* Returns the option that the key stands for, or CLI_OPT_COUNT. */
static enum cli_option section_option(const char *key)
{
    const struct cli_command *run = section_command();
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const enum cli_option option = (enum cli_option)i;
        char name[SETTINGS_KEY_BYTES];
        if (option != CLI_OPT_CONFIG && option != CLI_OPT_HELP && cli_accepts(run, option) &&
            strcmp(settings_key(option, name), key) == 0) {
            return option;
        }
    }
    return CLI_OPT_COUNT;
}

static void section_add(struct settings *settings, unsigned line, struct cli_use use)
{
    if (use.option == CLI_OPT_PEER) { /* A file may list more peers than a command line. */
        settings_list_add(settings, &settings->peers, use.text);
    } else if (settings->args.given_count < CLI_GIVEN_MAX) {
        settings->args.given[settings->args.given_count++] = use;
    } else {
        config_problem(&settings->file, line,
                       "too many options: at most %d are allowed, besides peers", CLI_GIVEN_MAX);
    }
}

bool node_section_set(struct settings *settings, const struct config_entry *entry)
{
    struct config_file *file = &settings->file;
    struct cli_use use = {.option = section_option(entry->key), .text = entry->value};
    if (use.option == CLI_OPT_COUNT) {
        return false;
    }
    if (use.option == CLI_OPT_LISTEN || use.option == CLI_OPT_PEER) {
        use.text = section_address(file, entry);
    } else if (use.option == CLI_OPT_DIR || use.option == CLI_OPT_CONTENT_PATH ||
               use.option == CLI_OPT_SECRET_FILE || use.option == CLI_OPT_OLD_SECRET_FILE) {
        use.text = config_path(file, entry->value);
    } else if (!cli_option_is_single(use.option) && use.option != CLI_OPT_ADVERTISE) {
        use.text = settings_boolean(settings, entry) ? "" : NULL;
    } else {
        const struct cli_args one = {.given_count = 1, .given = {use}};
        section_try(file, entry->line, &one, section_check_values);
    }
    if (use.option == CLI_OPT_HTTP && cli_given(&settings->args, CLI_OPT_HTTP)) {
        config_problem(file, entry->line,
                       "http in [node] and listen in [http] are the same setting; keep one");
    } else if (use.text != NULL) {
        section_add(settings, entry->line, use);
    }
    return true;
}

static bool section_is_overridden(const struct cli_args *flags, enum cli_option option)
{
    if (unlock_is_source(option)) {
        return cli_given(flags, CLI_OPT_SECRET_FILE) || cli_given(flags, CLI_OPT_SECRET_COMMAND);
    }
    return option == CLI_OPT_VERBOSE || option == CLI_OPT_LOG_LEVEL
               ? cli_given(flags, CLI_OPT_VERBOSE) || cli_given(flags, CLI_OPT_LOG_LEVEL)
               : cli_given(flags, option);
}

void node_section_finish(struct settings *settings, const struct cli_args *flags)
{
    struct cli_args *args = &settings->args;
    int kept = 0;
    for (int i = 0; i < args->given_count; i++) {
        if (section_is_overridden(flags, args->given[i].option)) {
            settings->overridden[args->given[i].option] = true;
        } else {
            args->given[kept++] = args->given[i];
        }
    }
    args->given_count = kept;
    if (cli_given(flags, CLI_OPT_PEER)) {
        settings->overridden[CLI_OPT_PEER] = settings->peers.count > 0;
        settings->peers.count = 0;
    }
    for (int i = 0; i < flags->given_count; i++) {
        struct cli_use use = flags->given[i];
        struct home_buffer expanded;
        if (use.option == CLI_OPT_PEER) {
            use.text = config_format(&settings->file, "%s", home_address(use.text, &expanded));
        }
        if (use.option != CLI_OPT_CONFIG) {
            section_add(settings, 0, use);
        }
    }
    if (settings->peers.count > SECTION_PEERS_MAX) {
        config_problem(&settings->file, 0, "too many peers: list at most %d", SECTION_PEERS_MAX);
    }
    settings->log_level = log_level_of(args);
    settings->metrics = cli_text(args, CLI_OPT_METRICS);
    settings->http.listen = cli_text(args, CLI_OPT_HTTP);
    if (config_is_valid(&settings->file)) {
        section_try(&settings->file, 0, args, cli_check);
    }
    if (settings->file.path != NULL && config_is_valid(&settings->file)) {
        section_try(&settings->file, 0, args, section_check_values);
    }
}
