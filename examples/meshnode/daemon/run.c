/* SPDX-License-Identifier: Apache-2.0 */
/* The 'run' command, which runs the node on the network and serves the control socket until a
 * signal stops it. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "commands.h"
#include "daemon/control.h"
#include "daemon/startup_monitor.h"
#include "daemon/systemd_notify.h"
#include "durations.h"
#include "escape.h"
#include "home_paths.h"
#include "init_rollback.h"
#include "values/values.h"

enum { RUN_SNAPSHOT_MS_MAX = 600 * 1000 }; /* Long enough for a slow export. */
enum { RUN_DAY_HOURS = 24 };
#define RUN_CENTURY_MS (UINT64_C(36500) * 24 * 3600 * 1000)

struct run_log {
    bool json;
    bool verbose;
};

static const char *const run_levels[] = {
    [MESHSYNC_LOG_ERROR] = "error",
    [MESHSYNC_LOG_WARN] = "warn",
    [MESHSYNC_LOG_INFO] = "info",
    [MESHSYNC_LOG_DEBUG] = "debug",
};

/* The log callback, which may run on any thread. Each line is a single write, so lines do not
 * interleave. */
static void run_on_log(void *user, int32_t level, const char *component, const char *message)
{
    const struct run_log *log = user;
    bool known = level >= MESHSYNC_LOG_ERROR && level <= MESHSYNC_LOG_DEBUG;
    const char *level_name = known ? run_levels[level] : "debug";
    struct timespec now = {.tv_sec = 0};
    struct tm utc = {.tm_mday = 1};
    char when[64];
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    if (strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%S", &utc) == 0) {
        when[0] = '\0';
    }
    char *line = NULL;
    int len = -1;
    if (log->json) {
        json_t *object = json_object();
        char stamp[80];
        (void)snprintf(stamp, sizeof stamp, "%s.%03ldZ", when, now.tv_nsec / 1000000);
        bool good = json_put(object, "time", json_string(stamp)) &&
                    json_put(object, "level", json_string(level_name)) &&
                    json_put(object, "component", json_string(component)) &&
                    json_put(object, "message", json_of_bytes(meshsync_bytes_of(message)));
        char *text = good ? json_dumps(object, JSON_COMPACT) : NULL;
        len = text != NULL ? asprintf(&line, "%s\n", text) : -1;
        free(text);
        json_decref(object);
    } else {
        len = asprintf(&line, "%s.%03ldZ %-5s %s: %s\n", when, now.tv_nsec / 1000000, level_name,
                       component, message);
    }
    if (len > 0) {
        char *safe = escape_line(line);
        if (safe != NULL) {
            (void)io_write_all(STDERR_FILENO, safe, strlen(safe)); /* Best effort. */
        }
        free(safe);
        free(line);
    }
}

/* Logs one of meshnode's own messages if -v was given. */
__attribute__((format(printf, 2, 3))) static void run_log_info(struct run_log *log,
                                                               const char *format, ...)
{
    char message[512];
    va_list list;
    if (!log->verbose) {
        return;
    }
    va_start(list, format);
    (void)vsnprintf(message, sizeof message, format, list);
    va_end(list);
    run_on_log(log, MESHSYNC_LOG_INFO, "node", message);
}

/* Parses the options that take a number of bytes. */
static int run_rates(struct cli_context *ctx, meshsync_options *options)
{
    static const struct {
        enum cli_option given;
        const char *word;
        const char *name;
    } rates[] = {{CLI_OPT_RATE, "rate", "send_bytes_per_s"},
                 {CLI_OPT_PEER_RATE, "peer-rate", "send_peer_bytes_per_s"},
                 {CLI_OPT_BURST, "burst", "send_burst_bytes"},
                 {CLI_OPT_DAY_BYTES, "day-bytes", "send_day_bytes"},
                 {CLI_OPT_CONTENT_MAX, "content-bytes-max", "content_bytes_max"}};
    meshsync_error error = {.status = MESHSYNC_OK};
    for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
        const char *text = cli_text(&ctx->args, rates[i].given);
        uint64_t bytes = 0;
        char number[24];
        if (text == NULL) {
            continue;
        }
        if (!parse_bytes(text, &bytes)) {
            return cli_usage(ctx, "--%s takes bytes such as 40kB or 2MiB, not '%s'", rates[i].word,
                             text);
        }
        (void)snprintf(number, sizeof number, "%llu", (unsigned long long)bytes);
        meshsync_status status = meshsync_options_set(options, rates[i].name, number, &error);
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

/* Parses --hours. The range may span midnight: "22-6" means from 22:00 to 06:00. */
static int run_hours(struct cli_context *ctx, meshsync_options *options)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_HOURS);
    char *dash = NULL;
    char *end = NULL;
    if (text == NULL) {
        return CLI_EXIT_DONE;
    }
    unsigned long from = strtoul(text, &dash, 10); /* strtoul() turns a negative number into a huge
                                                      one, which is rejected below. */
    unsigned long until = *dash == '-' ? strtoul(dash + 1, &end, 10) : RUN_DAY_HOURS + 1;
    if (strspn(text, "0123456789-") != strlen(text) || dash == text || end == dash + 1 ||
        from >= RUN_DAY_HOURS || until > RUN_DAY_HOURS || *end != '\0' ||
        from == until % RUN_DAY_HOURS) {
        return cli_usage(ctx, "--hours takes a range of hours such as 22-6, not '%s'", text);
    }
    for (unsigned long hour = from; hour != until % RUN_DAY_HOURS;
         hour = (hour + 1) % RUN_DAY_HOURS) {
        options->send_hours |= UINT64_C(1) << hour;
    }
    return CLI_EXIT_DONE;
}

static int run_history(struct cli_context *ctx, meshsync_options *options)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_HISTORY);
    uint64_t ms = 0;
    char number[24];
    if (text == NULL) {
        return CLI_EXIT_DONE;
    }
    const int code = read_span(ctx, "--history", text, &ms);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    (void)snprintf(number, sizeof number, "%" PRIu64, ms);
    return meshsync_options_set(options, "history_ms", number, NULL) == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_usage(ctx, "--history takes a duration from 1 second to 100 years, not '%s'",
                           text);
}

/* Parses the peer discovery options --exchange and --no-remember. */
static int run_discovery(struct cli_context *ctx, meshsync_options *options)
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
    return CLI_EXIT_DONE;
}

/* Logs that a new node was created, regardless of the log level. The user may have expected an
 * existing node, on a disk that is not mounted. */
static void run_log_new_node(const struct cli_context *ctx, const struct run_log *log)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char message[512];
    if (meshsync_node_id(ctx->node, id) == MESHSYNC_OK) {
        (void)snprintf(message, sizeof message,
                       "there was no %s in '%.300s': a new one was created, id %02x%02x%02x%02x... "
                       "If you expected an existing node, check that its disk is mounted",
                       creation_kept_key(ctx) ? "store" : "node", ctx->dir, id[0], id[1], id[2],
                       id[3]);
        run_on_log((void *)(uintptr_t)log, MESHSYNC_LOG_INFO, "node", message);
    }
}

static int run_open_node(struct cli_context *ctx, meshsync_options *options,
                         const sigset_t *signals)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct opening opening;
    options->create = 0;
    opening_begin(&opening, signals);
    meshsync_status status = meshsync_node_open(options, &ctx->node, &error);
    if (status == MESHSYNC_E_NOT_FOUND && !cli_given(&ctx->args, CLI_OPT_NO_CREATE)) {
        options->create = 1;
        status = creation_open(ctx, options, &error);
    }
    opening_end(&opening);
    if (status == MESHSYNC_E_STORE_LOCKED) {
        char owner[64];
        cli_find_owner(ctx);
        return cli_fail(ctx, status,
                        "another node is running in '%s'; stop it, or select another directory "
                        "with -d DIR (the owner is %s)",
                        ctx->dir, cli_owner_name(ctx, owner));
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error_open(ctx, status, &error);
}

static int run_open(struct cli_context *ctx, struct run_log *log, const sigset_t *signals)
{
    int verbose = 0;
    while (cli_text_at(&ctx->args, CLI_OPT_VERBOSE, verbose) != NULL) {
        verbose++;
    }
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = ctx->dir;
    const char *content_path = cli_text(&ctx->args, CLI_OPT_CONTENT_PATH);
    struct home_buffer expanded;
    options.content_path = content_path != NULL ? home_path(content_path, &expanded) : NULL;
    options.log = run_on_log;
    options.log_user = log;
    options.log_level = verbose > 1   ? MESHSYNC_LOG_DEBUG
                        : verbose > 0 ? MESHSYNC_LOG_INFO
                                      : MESHSYNC_LOG_WARN;
    log->verbose = verbose > 0;
    options.busy_wait_ms = CLI_BUSY_MS_MAX;
    options.snapshot_ms_max = RUN_SNAPSHOT_MS_MAX;
    int code = run_rates(ctx, &options);
    if (code == CLI_EXIT_DONE) {
        code = run_hours(ctx, &options);
    }
    if (code == CLI_EXIT_DONE) {
        code = run_discovery(ctx, &options);
    }
    if (code == CLI_EXIT_DONE) {
        code = run_history(ctx, &options);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const char *metered_text = cli_text(&ctx->args, CLI_OPT_METERED);
    meshsync_metered metered = MESHSYNC_METERED_NOT;
    if (metered_text != NULL && !metered_by_name(metered_text, &metered)) {
        return cli_usage(ctx, "--metered takes critical or notes, not '%s'", metered_text);
    }
    options.metered = metered;
    return run_open_node(ctx, &options, signals);
}

/* Prints `label` and the address on standard output, or {key:address} with --json. */
static int run_print_address(struct cli_context *ctx, const char *label, const char *key,
                             const char *address)
{
    if (!ctx->json) {
        io_printf(&ctx->io, "%s %s\n", label, address);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, key, json_string(address))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int run_map_ports(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *router = cli_text(&ctx->args, CLI_OPT_ROUTER);
    if (!cli_given(&ctx->args, CLI_OPT_MAP_PORTS)) {
        return CLI_EXIT_DONE;
    }
    meshsync_status status = meshsync_node_map_ports(ctx->node, router, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int run_lan(struct cli_context *ctx, struct run_log *log)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *interface = cli_text(&ctx->args, CLI_OPT_LAN);
    const char *group = cli_text(&ctx->args, CLI_OPT_LAN_GROUP);
    if (interface == NULL) {
        return CLI_EXIT_DONE;
    }
    run_log_info(log, "looking for nodes on the local network");
    bool all = strcmp(interface, "all") == 0;
    meshsync_status status = meshsync_node_lan(ctx->node, group, all ? NULL : interface, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int run_connect(struct cli_context *ctx, struct run_log *log)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    const char *address = NULL;
    for (int i = 0; (address = cli_text_at(&ctx->args, CLI_OPT_LISTEN, i)) != NULL; i++) {
        char bound[MESHSYNC_ADDRESS_BYTES_MAX] = "";
        meshsync_status status =
            meshsync_node_listen(ctx->node, home_address(address, &expanded), bound, &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        run_log_info(log, "listening on %s", bound);
        int code = run_print_address(ctx, "listening on", "listening", bound);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
    }
    for (int i = 0; (address = cli_text_at(&ctx->args, CLI_OPT_PEER, i)) != NULL; i++) {
        run_log_info(log, "dialing %s", address);
        meshsync_status status =
            meshsync_peer_add(ctx->node, home_address(address, &expanded), &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
    }
    int code = run_lan(ctx, log);
    return code == CLI_EXIT_DONE ? run_map_ports(ctx) : code;
}

static void run_warn_history(struct cli_context *ctx)
{
    /* Use a dry run to test whether each space allows compaction. The dry run is cheap: with a
     * retention of 100 years, no change is old enough to be examined. */
    const meshsync_compact_options probe = {
        .size = sizeof probe, .keep_ms = RUN_CENTURY_MS, .dry_run = 1};
    meshsync_space *space = NULL;
    for (uint32_t i = 0; cli_given(&ctx->args, CLI_OPT_HISTORY) &&
                         meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK;
         i++) {
        meshsync_compact_report report = {.size = sizeof report};
        if (meshsync_space_compact(space, &probe, &report, NULL) == MESHSYNC_E_UNSUPPORTED) {
            cli_warn(ctx, "--history has no effect on space '%s', which keeps all history",
                     meshsync_space_name(space));
        }
    }
}

/* Returns true if the node is an active member of a space that has other devices. */
static bool run_shares_a_space(meshsync_node *node)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    meshsync_space *space = NULL;
    (void)meshsync_node_id(node, id); /* Cannot fail on an open node. */
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_space_info info = {.size = sizeof info};
        if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.left == 0 &&
            (info.members > 1 || memcmp(info.founder, id, sizeof id) != 0)) {
            return true;
        }
    }
    return false;
}

static void run_warn_if_isolated(const struct cli_context *ctx, struct run_log *log)
{
    const struct cli_args *args = &ctx->args;
    uint32_t known = 0;
    if (!cli_given(args, CLI_OPT_NO_REMEMBER) &&
        meshsync_known_peers(ctx->dir, &known, NULL) != MESHSYNC_OK) {
        return; /* The library has already logged the failure. */
    }
    if (known == 0 && !cli_given(args, CLI_OPT_LISTEN) && !cli_given(args, CLI_OPT_PEER) &&
        !cli_given(args, CLI_OPT_LAN) && run_shares_a_space(ctx->node)) {
        run_on_log(log, MESHSYNC_LOG_WARN, "node",
                   "this node knows no peer and does not listen, so it cannot sync: use 'meshnode "
                   "peer add ADDR:PORT', or start it with --peer, --lan or --listen");
    }
}

static void run_print_ready(struct cli_context *ctx)
{
    bool listening = cli_given(&ctx->args, CLI_OPT_LISTEN);
    if (ctx->json) {
        io_text(&ctx->io, "{\"ready\":true}\n");
    } else {
        io_printf(&ctx->io, "ready%s\n",
                  listening ? "" : "; not listening: use --listen ADDR:PORT to accept connections");
    }
    io_flush(&ctx->io);
    if (!notify_send("READY=1\nSTATUS=Replicating")) {
        io_err(&ctx->io,
               "meshnode: run: cannot send to NOTIFY_SOCKET; check the service configuration\n");
    }
}

/* Blocks the shutdown signals in this thread and in all threads that it starts, and returns them in
 * *set. */
static void run_block_signals(sigset_t *set)
{
    (void)sigemptyset(set);
    (void)sigaddset(set, SIGTERM);
    (void)sigaddset(set, SIGINT);
    (void)pthread_sigmask(SIG_BLOCK, set, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

static void run_log_files(struct run_log *log, const meshsync_event *event)
{
    const bool folder = event->type == MESHSYNC_EVENT_FOLDER;
    const meshsync_bytes text = event->value.bytes;
    char message[1024];
    /* The library logs the failures of contents itself. */
    if (event->space != NULL && text.len > 0 &&
        (folder || (log->verbose && event->value.integer == MESHSYNC_OK))) {
        (void)snprintf(message, sizeof message, "space '%s': %.*s",
                       meshsync_space_name(event->space), (int)text.len, (const char *)text.data);
        run_on_log(log, folder ? MESHSYNC_LOG_WARN : MESHSYNC_LOG_INFO, "files", message);
    }
}

static void run_log_event(struct cli_context *ctx, struct run_log *log, const meshsync_event *event)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error;
    if (event->type == MESHSYNC_EVENT_MAPPED || event->type == MESHSYNC_EVENT_UNMAPPED) {
        bool mapped = event->type == MESHSYNC_EVENT_MAPPED;
        char address[MESHSYNC_ADDRESS_BYTES_MAX];
        (void)snprintf(address, sizeof address, "%.*s", (int)event->value.bytes.len,
                       (const char *)event->value.bytes.data);
        (void)run_print_address(ctx,
                                mapped ? "the router forwards connections from"
                                       : "the router no longer forwards connections from",
                                mapped ? "mapped" : "unmapped",
                                address); /* The library logs it too. */
        io_flush(&ctx->io);
    }
    if (event->type == MESHSYNC_EVENT_CONTENT || event->type == MESHSYNC_EVENT_FOLDER) {
        run_log_files(log, event);
    }
    if (event->type == MESHSYNC_EVENT_ALARM) {
        const meshsync_bytes reason = event->value.bytes;
        run_log_info(log, "alarm: %.*s", (int)reason.len,
                     reason.len > 0 ? (const char *)reason.data : "");
    }
    if (!log->verbose || event->type != MESHSYNC_EVENT_SYNCED || event->space == NULL ||
        meshsync_space_get_info(event->space, &info, &error) != MESHSYNC_OK) {
        return; /* The library logs sessions itself. */
    }
    run_log_info(
        log, "space '%s' is in sync with %02x%02x%02x%02x: %" PRIu64 " change%s, %" PRIu64 " %s",
        info.name, event->device[0], event->device[1], event->device[2], event->device[3],
        info.changes, plural_s(info.changes), info.entries, entries_noun(info.entries));
}

/* Opens the event queue and then starts the node, so that no event is missed. Closing the node
 * closes the queue. */
static int run_start(struct cli_context *ctx, meshsync_queue **queue)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_queue_open(ctx->node, NULL, NULL, queue, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(ctx->node, &error);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int run_until_signal(struct cli_context *ctx, struct run_log *log, meshsync_queue *queue,
                            const sigset_t *signals)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    int fd = signalfd(-1, signals, SFD_CLOEXEC);
    struct pollfd fds[2] = {{.fd = fd, .events = POLLIN},
                            {.fd = meshsync_queue_fd(queue), .events = POLLIN}};
    while (fd >= 0 && (poll(fds, 2, -1) < 0 || (fds[0].revents & POLLIN) == 0)) {
        meshsync_event event = {.size = sizeof event};
        while (meshsync_queue_next(queue, 0, &event, &error) == MESHSYNC_OK) {
            run_log_event(ctx, log, &event);
        }
    }
    if (fd < 0) {
        return cli_fail(ctx, MESHSYNC_E_RESOURCE, "cannot wait for signals: %s", strerror(errno));
    }
    struct signalfd_siginfo taken;
    ssize_t n = read(fd, &taken, sizeof taken); /* Consume the signal before it is unblocked. */
    (void)close(fd);
    run_log_info(log, "stopping on signal %u", n == (ssize_t)sizeof taken ? taken.ssi_signo : 0);
    return CLI_EXIT_DONE;
}

/* Starts the control server. If the disk is too full to create the socket, keeps retrying while the
 * node continues to sync. Returns false on any other error or on a shutdown signal. */
static bool run_listen(struct cli_context *ctx, struct control_server *server,
                       const sigset_t *signals)
{
    const struct timespec pause = {.tv_sec = 1};
    bool warned = false;
    while (!control_server_start(server, ctx->node, ctx->dir)) {
        if (errno != ENOSPC && errno != EDQUOT) {
            return false;
        }
        if (!warned) {
            io_err(&ctx->io, "meshnode: run: the disk is full: commands will be accepted once you "
                             "free some space\n");
        }
        warned = true;
        if (sigtimedwait(signals, NULL, &pause) > 0) {
            errno = EINTR;
            return false;
        }
    }
    return true;
}

static int run_serve(struct cli_context *ctx, struct run_log *log, const sigset_t *signals)
{
    struct control_server server;
    meshsync_queue *queue = NULL;
    int code = run_start(ctx, &queue);
    if (code == CLI_EXIT_DONE) {
        code = run_connect(ctx, log);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!run_listen(ctx, &server, signals)) {
        return errno == EINTR ? CLI_EXIT_DONE
                              : cli_fail(ctx, MESHSYNC_E_RESOURCE,
                                         "cannot create the control socket in '%s': %s", ctx->dir,
                                         strerror(errno));
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    if (meshsync_node_share(ctx->node, 1, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "other programs cannot write to this node: %s", error.message);
    }
    if (ctx->created) {
        run_log_new_node(ctx, log);
    }
    ctx->created = false; /* The node has started, so a later failure must not remove it. */
    ctx->running = true;
    run_warn_history(ctx);
    cli_warn_end(ctx, CLI_EXIT_DONE);
    run_warn_if_isolated(ctx, log);
    run_print_ready(ctx);
    code = run_until_signal(ctx, log, queue, signals);
    /* A second signal terminates the process immediately. */
    (void)pthread_sigmask(SIG_UNBLOCK, signals, NULL);
    (void)notify_send("STOPPING=1"); /* Best effort. */
    control_server_stop(&server);
    return code;
}

/* A saved copy of addresses.txt, which the library updates as listeners and peers are added. If the
 * node fails to start, the copy is restored. Without the restore, later tickets would contain an
 * address on which nothing listens. */
struct run_addresses {
    char *path; /* Owned; NULL if the file could not be read. */
    char *text; /* Owned; NULL if the file did not exist. */
};

static struct run_addresses run_addresses_read(const char *dir)
{
    struct run_addresses saved = {.path = NULL};
    size_t size = 0;
    if (asprintf(&saved.path, "%s/addresses.txt", dir) < 0) {
        return (struct run_addresses){.path = NULL};
    }
    FILE *file = fopen(saved.path, "re");
    const bool known =
        file != NULL ? getdelim(&saved.text, &size, '\0', file) >= 0 : errno == ENOENT;
    if (file != NULL) {
        (void)fclose(file);
    }
    if (!known) {
        free(saved.path);
        saved.path = NULL;
    }
    return saved;
}

/* Errors are ignored, because the command has already reported its failure. */
static void run_addresses_restore(const struct run_addresses *saved)
{
    char *temporary = NULL;
    struct stat about;
    if (saved->path == NULL || stat(saved->path, &about) != 0) {
        return;
    }
    if (saved->text == NULL) {
        (void)unlink(saved->path);
        return;
    }
    if (asprintf(&temporary, "%s.XXXXXX", saved->path) < 0) {
        return;
    }
    const int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd >= 0) {
        /* Preserve the file's owner, because root may run another user's node. */
        if (fchown(fd, about.st_uid, about.st_gid) != 0 ||
            !io_write_all(fd, saved->text, strlen(saved->text)) || fsync(fd) != 0 ||
            rename(temporary, saved->path) != 0) {
            (void)unlink(temporary);
        }
        (void)close(fd);
    }
    free(temporary);
}

int cmd_run(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    struct run_log log = {.json = ctx->json};
    sigset_t signals;
    run_block_signals(&signals);
    struct run_addresses saved = run_addresses_read(ctx->dir);
    int code = run_open(ctx, &log, &signals);
    if (code == CLI_EXIT_DONE) {
        code = run_serve(ctx, &log, &signals);
    }
    const bool refused = code != CLI_EXIT_DONE && ctx->node != NULL && !ctx->running;
    meshsync_status status = meshsync_node_close(ctx->node);
    ctx->node = NULL;
    if (refused) {
        run_addresses_restore(&saved);
    }
    free(saved.path);
    free(saved.text);
    return code != CLI_EXIT_DONE || status == MESHSYNC_OK ? code : cli_error(ctx, status, NULL);
}
