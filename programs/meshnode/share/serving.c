/* SPDX-License-Identifier: Apache-2.0 */
/* Records the addresses of shares, and listens on them again. A record has one option of 'run' on
 * each line, as in "listen [::]:7400". */
#include "share/serving.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/space_storage.h"
#include "daemon/daemon.h"
#include "share/project.h"

#define SERVING_RECORDS "addresses"
#define SERVING_TICKET_RECORDS "ticket-addresses"
#define SERVING_OPTIONS                                                                            \
    CLI_OPTIONS(CLI_OPT_ADVERTISE, CLI_OPT_MAP_PORTS, CLI_OPT_ROUTER, CLI_OPT_LAN,                 \
                CLI_OPT_LAN_GROUP)

enum {
    SERVING_LINES_MAX = 32,     /* Twice the number of listeners that a node can have. */
    SERVING_ADVERTISED_MAX = 4, /* The library's limit. */
    SERVING_LINE_BYTES = MESHSYNC_ADDRESS_BYTES_MAX + 16,
    SERVING_RECORD_BYTES = SERVING_LINES_MAX * SERVING_LINE_BYTES
};

struct serving_lines {
    char items[SERVING_LINES_MAX][SERVING_LINE_BYTES];
    size_t count;
};

/* A process runs one node. This is constant once that node is ready. */
static struct {
    struct serving_lines recorded, bound;
    unsigned shares, relayed;
} serving;

static void serving_add(struct serving_lines *lines, const char *text)
{
    for (size_t i = 0; i < lines->count; i++) {
        if (strcmp(lines->items[i], text) == 0) {
            return;
        }
    }
    if (lines->count < SERVING_LINES_MAX && text[0] != '\0') {
        (void)snprintf(lines->items[lines->count++], SERVING_LINE_BYTES, "%s", text);
    }
}

/* Returns the rest of a line that begins with the word, or NULL. */
static const char *serving_value(const char *line, const char *word)
{
    const size_t len = strlen(word);
    return strncmp(line, word, len) == 0 && line[len] == ' ' ? line + len + 1 : NULL;
}

/* ---- Recording ---- */

static void serving_append(char *record, enum cli_option option, const char *value)
{
    const size_t len = strlen(record);
    (void)snprintf(record + len, SERVING_RECORD_BYTES - len, "%s %s\n", cli_option_name(option),
                   value);
}

static bool serving_is_local(const char *address)
{
    struct ifaddrs *all = NULL;
    if (strncmp(address, "unix:", 5) == 0 || strncmp(address, "127.", 4) == 0 ||
        getifaddrs(&all) != 0) {
        return true;
    }
    const char *host = address + (address[0] == '[');
    const size_t len = strcspn(host, host != address ? "]" : ":");
    bool found = false;
    for (const struct ifaddrs *at = all; at != NULL && !found; at = at->ifa_next) {
        char own[NI_MAXHOST];
        found = at->ifa_addr != NULL &&
                getnameinfo(at->ifa_addr,
                            at->ifa_addr->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                                                : sizeof(struct sockaddr_in),
                            own, sizeof own, NULL, 0, NI_NUMERICHOST) == 0 &&
                strlen(own) == len && memcmp(own, host, len) == 0;
    }
    freeifaddrs(all);
    return found;
}

/* Only the ticket shows how another process runs the node. */
static void serving_describe_ticket(meshsync_space *space, const char *ticket, char *record)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    const bool relayed = meshsync_space_relay_get(space, &relay, NULL) == MESHSYNC_OK;
    for (uint32_t i = 0; meshsync_ticket_address_at(ticket, i, address, NULL) == MESHSYNC_OK; i++) {
        if (!relayed || strcmp(address, relay.address) != 0) {
            serving_append(record, serving_is_local(address) ? CLI_OPT_LISTEN : CLI_OPT_ADVERTISE,
                           address);
        }
    }
}

meshsync_status serving_record(struct sharing *sharing, const char *ticket)
{
    MSY_ASSERT(sharing->is_pushed || sharing->manifest.ready);
    struct cli_context *ctx = sharing->ctx;
    const meshsync_bytes key = {meshsync_space_id(ctx->space), MESHSYNC_SPACE_ID_BYTES};
    char record[SERVING_RECORD_BYTES] = "";
    if (ctx->beside && ticket == NULL) {
        return MESHSYNC_OK; /* Without a record, the addresses of the last run are used. */
    }
    if (ctx->beside) {
        serving_describe_ticket(ctx->space, ticket, record);
    }
    for (size_t i = 0; i < serving.bound.count; i++) {
        serving_append(record, CLI_OPT_LISTEN, serving.bound.items[i]);
    }
    for (int i = 0; !ctx->beside && i < ctx->args.given_count; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        if (cli_options_have(SERVING_OPTIONS, use->option)) {
            serving_append(record, use->option, use->text != NULL ? use->text : "");
        }
    }
    /* The addresses from a ticket go into a record of their own. They must not replace the recorded
     * options, whose --listen may be a wildcard. */
    const meshsync_status status = local_record_write(sharing, SERVING_TICKET_RECORDS, key,
                                                      meshsync_bytes_of(ctx->beside ? record : ""));
    return status != MESHSYNC_OK || ctx->beside
               ? status
               : local_record_write(sharing, SERVING_RECORDS, key, meshsync_bytes_of(record));
}

/* ---- Loading ---- */

/* Release 0.4 wrote no record, but the library has saved the addresses of the last run. */
static void serving_read_last_run(const char *dir)
{
    char line[PATH_MAX + 32];
    char option[SERVING_LINE_BYTES];
    (void)snprintf(line, sizeof line, "%s/addresses.txt", dir);
    FILE *file = fopen(line, "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        const char *public = serving_value(line, "public");
        const char *address = public != NULL ? public : serving_value(line, "listen");
        if (address != NULL &&
            (size_t)snprintf(option, sizeof option, "%s %s",
                             public != NULL ? "advertise" : "listen", address) < sizeof option) {
            serving_add(&serving.recorded, option);
        }
    }
    if (file != NULL) {
        (void)fclose(file);
    }
}

static meshsync_status serving_read(struct sharing *sharing, meshsync_space *space)
{
    static const char *const collections[] = {SERVING_RECORDS, SERVING_TICKET_RECORDS};
    meshsync_collection_info manifest = {.size = sizeof manifest};
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_collection_find(space, SHARING_MANIFEST, &manifest, NULL);
    if (status != MESHSYNC_OK || meshsync_space_get_info(space, &info, NULL) != MESHSYNC_OK ||
        info.left != 0 || (info.rights & MESHSYNC_ACTION_INVITE) == 0) {
        return MESHSYNC_OK;
    }
    serving.shares++;
    serving.relayed +=
        meshsync_space_relay_get(space, &relay, NULL) == MESHSYNC_OK || space_storage_exists(space);
    bool has_record = false;
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        char record[SERVING_RECORD_BYTES] = "";
        status =
            local_record_read(sharing, collections[i], (meshsync_bytes){info.id, sizeof info.id},
                              record, sizeof record - 1);
        has_record |= record[0] != '\0';
        for (char *rest = record; rest != NULL;) {
            serving_add(&serving.recorded, strsep(&rest, "\n"));
        }
    }
    if (!has_record) {
        serving_read_last_run(sharing->ctx->dir);
    }
    return status;
}

int serving_load(struct cli_context *ctx, bool *reopens)
{
    struct sharing sharing = {.ctx = ctx};
    struct cli_args *args = &ctx->args;
    meshsync_status status = MESHSYNC_OK;
    meshsync_space *space = NULL;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        ctx->space = space;
        (void)project_follow_file(&sharing); /* After a failure, the file is reported as missing. */
        status = ctx->guest == NULL ? serving_read(&sharing, space) : MESHSYNC_OK;
    }
    ctx->space = NULL;
    if (!cli_given(args, CLI_OPT_SHARES)) {
        return CLI_EXIT_DONE; /* The records serve only for a hint. */
    }
    project_watch(ctx->dir);
    for (cli_options option = SERVING_OPTIONS; *option != CLI_OPT_COUNT; option++) {
        const bool advertises = *option == CLI_OPT_ADVERTISE;
        int left = cli_given(args, *option) ? 0 : advertises ? SERVING_ADVERTISED_MAX : 1;
        for (size_t i = 0; i < serving.recorded.count && args->given_count < CLI_GIVEN_MAX; i++) {
            const char *text = serving_value(serving.recorded.items[i], cli_option_name(*option));
            if (text != NULL && left-- > 0) {
                args->given[args->given_count++] = (struct cli_use){*option, text, NULL};
                *reopens |= advertises;
            }
        }
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &sharing.error);
}

/* ---- Listening ---- */

meshsync_status serving_listen(struct cli_context *ctx, const char *address, meshsync_error *error)
{
    char bound[MESHSYNC_ADDRESS_BYTES_MAX] = "";
    const meshsync_status status = meshsync_node_listen(ctx->node, address, bound, error);
    if (status == MESHSYNC_OK) {
        serving_add(&serving.bound, bound);
        daemon_log(MESHSYNC_LOG_INFO, "node", "listening on %s", bound);
        daemon_print_address(ctx->daemon, "listening on", "listening", bound);
    }
    return status;
}

bool serving_is_listening(void)
{
    return serving.bound.count > 0;
}

/* Returns 2 for the wildcard of IPv6, which accepts IPv4 too, 1 for that of IPv4, and else 0. */
static int serving_width(const char *address)
{
    return strncmp(address, "[::]:", 5) == 0 ? 2 : strncmp(address, "0.0.0.0:", 8) == 0;
}

static bool serving_is_covered(const char *address)
{
    const char *port = strrchr(address, ':');
    for (size_t i = 0; port != NULL && i < serving.bound.count; i++) {
        const char *bound = serving.bound.items[i];
        const char *bound_port = strrchr(bound, ':');
        if (strcmp(bound, address) == 0 || (serving_width(bound) > (address[0] == '[') &&
                                            bound_port != NULL && strcmp(bound_port, port) == 0)) {
            return true;
        }
    }
    return false;
}

int serving_start(struct cli_context *ctx)
{
    const bool wanted = cli_given(&ctx->args, CLI_OPT_SHARES);
    meshsync_error error = {.status = MESHSYNC_OK};
    bool lacks_any = false;
    for (int width = 2; width >= 0; width--) {
        for (size_t i = 0; i < serving.recorded.count; i++) {
            const char *address = serving_value(serving.recorded.items[i], "listen");
            if (address == NULL || serving_width(address) != width || serving_is_covered(address)) {
                continue;
            }
            lacks_any = true;
            if (wanted && serving_listen(ctx, address, &error) != MESHSYNC_OK) {
                cli_warn(ctx, "clones cannot reach %s: %s", address, error.message);
            }
        }
    }
    const bool is_unreachable = !serving_is_listening() && serving.shares > serving.relayed;
    if (wanted && is_unreachable) {
        return cli_fail(ctx, MESHSYNC_E_RESOURCE,
                        "%s; add --listen ADDR:PORT, and repeat 'meshnode share' for new tickets",
                        lacks_any ? "no recorded address of the shares is available"
                                  : "the shares have no recorded address");
    }
    if (wanted && serving.shares == 0) {
        cli_warn(ctx, "the node in '%s' has no shares; 'meshnode share PATH' adds one", ctx->dir);
    } else if (!wanted && (lacks_any || is_unreachable)) {
        cli_warn(ctx,
                 "this node has %u share%s; use 'meshnode run --shares' to listen on the "
                 "addresses in the tickets",
                 serving.shares, plural_s(serving.shares));
    }
    return CLI_EXIT_DONE;
}
