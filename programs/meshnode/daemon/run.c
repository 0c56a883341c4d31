/* SPDX-License-Identifier: Apache-2.0 */
/* The 'run' command, which runs the node on the network and serves the control socket until a
 * signal stops it. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "bucket/bucket.h"
#include "commands.h"
#include "commands/rotation.h"
#include "commands/space_storage.h"
#include "config/reload.h"
#include "config/spaces.h"
#include "connect/letters_erase.h"
#include "connect/service.h"
#include "daemon/control.h"
#include "daemon/guest.h"
#include "daemon/log.h"
#include "daemon/node_options.h"
#include "daemon/services.h"
#include "daemon/startup_monitor.h"
#include "daemon/systemd_notify.h"
#include "fs/fs.h"
#include "health/liveness.h"
#include "home_paths.h"
#include "init_rollback.h"
#include "output_queue.h"
#include "secret/unlock.h"
#include "share/marker.h"
#include "share/project.h"
#include "share/serving.h"
#include "share/source.h"
#include "tier/setup.h"

enum { RUN_SNAPSHOT_MS_MAX = 600 * 1000 }; /* Long enough for a slow export. */
enum { RUN_CONNECT_MS = 10000 }; /* Lets nodes that start together connect without a warning. */
#define RUN_CENTURY_MS (UINT64_C(36500) * 24 * 3600 * 1000)

/* Logs that a new node was created, regardless of the log level. The user may have expected an
 * existing node, on a disk that is not mounted. */
static void run_log_new_node(const struct cli_context *ctx)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char message[512];
    if (meshsync_node_id(ctx->node, id) == MESHSYNC_OK) {
        (void)snprintf(message, sizeof message,
                       "there was no %s in '%.300s': a new one was created, id %02x%02x%02x%02x... "
                       "If you expected an existing node, check that its disk is mounted",
                       creation_kept_key(ctx) ? "store" : "node", ctx->dir, id[0], id[1], id[2],
                       id[3]);
        log_write(MESHSYNC_LOG_INFO, "node", message);
    }
}

static int run_open_node(struct cli_context *ctx, meshsync_options *options,
                         const sigset_t *signals)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct opening opening;
    options->create = 0;
    opening_begin(&opening, signals);
    meshsync_status status = unlock_migrate(ctx, &error);
    const char *retired = cli_text(&ctx->args, CLI_OPT_ROTATE_KEY);
    const int code = status != MESHSYNC_OK ? cli_error(ctx, status, &error)
                     : retired != NULL     ? rotation_at_start(ctx, retired)
                                           : CLI_EXIT_DONE;
    if (code != CLI_EXIT_DONE) {
        opening_end(&opening);
        return code;
    }
    status = cli_node_open(options, &ctx->node, &error);
    if (status == MESHSYNC_E_NOT_FOUND && !cli_given(&ctx->args, CLI_OPT_NO_CREATE) &&
        !cli_given(&ctx->args, CLI_OPT_SHARES)) {
        options->create = 1;
        status = creation_open(ctx, options, &error);
    }
    opening_end(&opening);
    const bool has_owner = status == MESHSYNC_E_STORE_LOCKED && error.system_errno != EREMOTE;
    if (has_owner && ctx->guest != NULL) {
        return GUEST_AGAIN;
    }
    if (has_owner) {
        char owner[64];
        cli_find_owner(ctx);
        return cli_fail(ctx, status,
                        "another node is running in '%s'; stop it, or select another directory "
                        "with -d DIR (the owner is %s)",
                        ctx->dir, cli_owner_name(ctx, owner));
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error_open(ctx, status, &error);
}

static int run_reopen(struct cli_context *ctx, meshsync_options *options)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const int code = node_options_read(ctx, options);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = cli_close_node(ctx);
    status = status == MESHSYNC_OK ? cli_node_open(options, &ctx->node, &error) : status;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error_open(ctx, status, &error);
}

static int run_open(struct cli_context *ctx, const sigset_t *signals)
{
    meshsync_options options;
    cli_node_options(ctx, &options);
    const char *content_path = cli_text(&ctx->args, CLI_OPT_CONTENT_PATH);
    struct home_buffer expanded;
    options.content_path = content_path != NULL ? home_path(content_path, &expanded) : NULL;
    options.log = log_from_library;
    options.busy_wait_ms = ctx->guest == NULL ? CLI_BUSY_MS_MAX : 0;
    options.snapshot_ms_max = RUN_SNAPSHOT_MS_MAX;
    int code = node_options_read(ctx, &options);
    code = code == CLI_EXIT_DONE ? run_open_node(ctx, &options, signals) : code;
    bool reopens = false;
    code = code == CLI_EXIT_DONE ? serving_load(ctx, &reopens) : code;
    code = code == CLI_EXIT_DONE && reopens ? run_reopen(ctx, &options) : code;
    code = code == CLI_EXIT_DONE ? cold_tier_set(ctx) : code;
    return code == CLI_EXIT_DONE ? cold_tier_attach(ctx) : code;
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

static int run_lan(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *interface = cli_text(&ctx->args, CLI_OPT_LAN);
    const char *group = cli_text(&ctx->args, CLI_OPT_LAN_GROUP);
    if (interface == NULL) {
        return CLI_EXIT_DONE;
    }
    daemon_log(MESHSYNC_LOG_INFO, "node", "looking for nodes on the local network");
    bool all = strcmp(interface, "all") == 0;
    meshsync_status status = meshsync_node_lan(ctx->node, group, all ? NULL : interface, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int run_connect(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    const char *address = NULL;
    for (int i = 0; (address = cli_text_at(&ctx->args, CLI_OPT_LISTEN, i)) != NULL; i++) {
        meshsync_status status = serving_listen(ctx, home_address(address, &expanded), &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
    }
    const struct settings_list *peers = &ctx->daemon->settings->peers;
    for (size_t i = 0; i < peers->count; i++) {
        daemon_log(MESHSYNC_LOG_INFO, "node", "dialing %s", peers->items[i]);
        meshsync_status status = meshsync_peer_add(ctx->node, peers->items[i], &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
    }
    int code = serving_start(ctx);
    code = code == CLI_EXIT_DONE ? run_lan(ctx) : code;
    return code == CLI_EXIT_DONE ? run_map_ports(ctx) : code;
}

static void run_warn_history(struct cli_context *ctx)
{
    /* Use a dry run to test whether each space allows compaction. The dry run is cheap: with a
     * retention of 100 years, no change is old enough to be examined. */
    const meshsync_compact_options probe = {
        .size = sizeof probe, .keep_ms = RUN_CENTURY_MS, .dry_run = 1};
    meshsync_space *space = NULL;
    const char *span = cli_text(&ctx->args, CLI_OPT_HISTORY);
    const bool discards = span != NULL && strcmp(span, "off") != 0 && strcmp(span, "all") != 0;
    for (uint32_t i = 0; discards && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_compact_report report = {.size = sizeof report};
        if (meshsync_space_compact(space, &probe, &report, NULL) == MESHSYNC_E_UNSUPPORTED) {
            cli_warn(ctx, "--history has no effect on space '%s', which keeps all history",
                     meshsync_space_name(space));
        }
    }
}

/* Returns true if the node shares a space with other devices, and has no relay or storage. */
static bool run_shares_a_space(meshsync_node *node)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    meshsync_space *space = NULL;
    (void)meshsync_node_id(node, id); /* Cannot fail on an open node. */
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_space_info info = {.size = sizeof info};
        meshsync_space_relay relay = {.size = sizeof relay};
        if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.left == 0 &&
            meshsync_space_relay_get(space, &relay, NULL) != MESHSYNC_OK &&
            !space_storage_exists(space) &&
            (info.members > 1 || memcmp(info.founder, id, sizeof id) != 0)) {
            return true;
        }
    }
    return false;
}

static void run_warn_if_isolated(struct cli_context *ctx, const struct settings *first)
{
    const struct cli_args *args = &ctx->args;
    uint32_t known = 0;
    meshsync_options options;
    cli_node_options(ctx, &options);
    if (!cli_given(args, CLI_OPT_NO_REMEMBER) &&
        meshsync_known_peers_with(&options, &known, NULL) != MESHSYNC_OK) {
        return; /* The library has already logged the failure. */
    }
    if (known == 0 && ctx->guest == NULL && !serving_is_listening() && first->peers.count == 0 &&
        !cli_given(args, CLI_OPT_LAN) && run_shares_a_space(ctx->node)) {
        daemon_log(MESHSYNC_LOG_WARN, "node",
                   "this node knows no peer and does not listen, so it cannot sync: use 'meshnode "
                   "peer add ADDR:PORT', or start it with --peer, --lan or --listen");
    }
}

/* The failure detector reports only the members that it has heard of since the start. */
static void run_warn_if_unconnected(meshsync_node *node)
{
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_peer_info peer = {.size = sizeof peer};
    if (meshsync_node_stats(node, &stats) != MESHSYNC_OK || stats.sessions > 0) {
        return;
    }
    for (uint32_t i = 0; meshsync_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.outbound != 0 && peer.state < MESHSYNC_PEER_SYNCING) {
            daemon_log(MESHSYNC_LOG_WARN, "mesh",
                       "no peer is connected, and %s cannot be reached: %s; run 'meshnode doctor'",
                       peer.address,
                       peer.last_error_text[0] != '\0' ? peer.last_error_text : "no answer");
        }
    }
}

static void run_print_ready(struct cli_context *ctx)
{
    bool listening = serving_is_listening();
    if (ctx->guest != NULL) {
        io_discard(&ctx->io); /* Standard output is for the guest's result. */
    } else if (ctx->json) {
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
 * *set. Also blocks SIGHUP if there is a file to reload; otherwise a hangup ends the process. */
static void run_block_signals(sigset_t *set, bool reloads)
{
    (void)sigemptyset(set);
    (void)sigaddset(set, SIGTERM);
    (void)sigaddset(set, SIGINT);
    sigset_t blocked = *set;
    if (reloads) {
        (void)sigaddset(&blocked, SIGHUP);
    }
    (void)pthread_sigmask(SIG_BLOCK, &blocked, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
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

/* No event tells when an erasure has finished. Returns the time until the next check. */
static int run_follow_erasures(meshsync_node *node, uint64_t now_ms, uint64_t *due_ms)
{
    enum { CHECK_MS = 1000, RETRY_MS = 60000 };
    meshsync_error error = {.status = MESHSYNC_OK};
    if (now_ms >= *due_ms) {
        *due_ms = now_ms + CHECK_MS;
        if (letters_follow_erasures(node, &error) != MESHSYNC_OK) {
            daemon_log(MESHSYNC_LOG_WARN, "connector",
                       "cannot search dead letters for erased values: %s", error.message);
            *due_ms = now_ms + RETRY_MS;
        }
    }
    return CHECK_MS;
}

static int run_until_signal(struct cli_context *ctx, meshsync_queue *queue, const sigset_t *signals)
{
    sigset_t awaited = *signals;
    if (cli_given(ctx->daemon->flags, CLI_OPT_CONFIG)) {
        (void)sigaddset(&awaited, SIGHUP);
    }
    const int fd = signalfd(-1, &awaited, SFD_CLOEXEC);
    if (fd < 0) {
        return cli_fail(ctx, MESHSYNC_E_RESOURCE, "cannot wait for signals: %s", strerror(errno));
    }
    struct pollfd fds[2] = {{.fd = fd, .events = POLLIN},
                            {.fd = meshsync_queue_fd(queue), .events = POLLIN}};
    struct signalfd_siginfo taken = {.ssi_signo = 0};
    const uint64_t check_ms = monotonic_ms() + RUN_CONNECT_MS;
    bool checked = ctx->guest != NULL;
    uint64_t erasures_ms = 0;
    while ((taken.ssi_signo == 0 || taken.ssi_signo == SIGHUP) && !project_has_moved()) {
        meshsync_event event = {.size = sizeof event};
        while (meshsync_queue_next(queue, 0, &event, NULL) == MESHSYNC_OK) {
            services_event(ctx->daemon, &event);
            liveness_beat(ctx->node);
        }
        liveness_beat(ctx->node);
        const uint64_t now_ms = monotonic_ms();
        if (!checked && now_ms >= check_ms) {
            run_warn_if_unconnected(ctx->node);
            checked = true;
        }
        if (poll(fds, 2, run_follow_erasures(ctx->node, now_ms, &erasures_ms)) > 0 &&
            (fds[0].revents & POLLIN) != 0 &&
            read(fd, &taken, sizeof taken) == (ssize_t)sizeof taken && taken.ssi_signo == SIGHUP) {
            (void)config_reload(ctx->daemon, NULL); /* It logs the outcome. */
        }
    }
    (void)close(fd);
    if (taken.ssi_signo != 0) {
        daemon_log(MESHSYNC_LOG_INFO, "node", "stopping on signal %u", taken.ssi_signo);
    }
    return CLI_EXIT_DONE;
}

static int run_with_guest(struct cli_context *ctx, meshsync_queue *queue, const sigset_t *signals)
{
    struct guest *guest = ctx->guest;
    int code = guest != NULL ? guest->start(guest) : CLI_EXIT_DONE;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    code = run_until_signal(ctx, queue, signals);
    ctx->daemon->is_serving = false;
    if (ctx->bucket != NULL) {
        msy_bucket_cancel(
            ctx->bucket); /* The node waits for commands, which may wait for the bucket. */
    }
    /* A second signal terminates the process immediately. */
    (void)pthread_sigmask(SIG_UNBLOCK, signals, NULL);
    const int guest_code = guest != NULL ? guest->stop(guest) : CLI_EXIT_DONE;
    return code != CLI_EXIT_DONE ? code : guest_code;
}

/* Starts the control server. If the disk is too full to create the socket, keeps retrying while the
 * node continues to sync. Returns false on any other error or on a shutdown signal. */
static bool run_listen(struct cli_context *ctx, struct control_server *server,
                       const sigset_t *signals)
{
    const struct timespec pause = {.tv_sec = 1};
    bool warned = false;
    while (!control_server_start(server, ctx->daemon)) {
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

static int run_serve(struct cli_context *ctx, const sigset_t *signals)
{
    struct control_server server;
    meshsync_queue *queue = NULL;
    const struct settings *first = ctx->daemon->settings;
    marker_announce(ctx->node);
    int code = config_spaces_join(ctx, first);
    if (code == CLI_EXIT_DONE && ctx->guest != NULL) {
        code = ctx->guest->prepare(ctx->guest);
    }
    if (code == CLI_EXIT_DONE) {
        sources_prepare(ctx->daemon);
        connectors_prepare(ctx->node, ctx->daemon->settings);
        code = run_start(ctx, &queue);
    }
    if (code == CLI_EXIT_DONE) {
        code = run_connect(ctx);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = services_start(ctx->daemon, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!run_listen(ctx, &server, signals)) {
        return errno == EINTR ? CLI_EXIT_DONE
                              : cli_fail(ctx, MESHSYNC_E_RESOURCE,
                                         "cannot create the control socket in '%s': %s", ctx->dir,
                                         strerror(errno));
    }
    if (meshsync_node_share(ctx->node, 1, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "other programs cannot write to this node: %s", error.message);
    }
    if (ctx->created && ctx->guest == NULL) {
        run_log_new_node(ctx);
    }
    (void)pthread_mutex_lock(&ctx->daemon->services_lock); /* An early reload may print too. */
    ctx->created = false; /* The node has started, so a later failure must not remove it. */
    ctx->running = true;
    ctx->daemon->is_serving = true;
    run_warn_history(ctx);
    cli_warn_end(ctx, CLI_EXIT_DONE);
    run_warn_if_isolated(ctx, first);
    unlock_forget();
    run_print_ready(ctx);
    (void)pthread_mutex_unlock(&ctx->daemon->services_lock);
    code = run_with_guest(ctx, queue, signals);
    (void)notify_send("STOPPING=1"); /* Best effort. */
    control_server_stop(&server);
    return code;
}

/* A saved copy of addresses.txt, which the library updates as listeners and peers are added. If the
 * node fails to start, the copy is restored. Without the restore, later tickets would contain an
 * address on which nothing listens. */
struct run_addresses {
    char *path; /* Owned; NULL if the file could not be read. */
    char *text; /* Owned; NULL if the file did not exist. It may be encrypted. */
    size_t len;
};

static struct run_addresses run_addresses_read(const char *dir)
{
    struct run_addresses saved = {.path = NULL};
    struct stat about;
    if (asprintf(&saved.path, "%s/addresses.txt", dir) < 0) {
        return (struct run_addresses){.path = NULL};
    }
    FILE *file = fopen(saved.path, "re");
    bool known = file == NULL && errno == ENOENT;
    if (file != NULL) {
        if (fstat(fileno(file), &about) == 0 &&
            (saved.text = malloc((size_t)about.st_size + 1)) != NULL) {
            saved.len = fread(saved.text, 1, (size_t)about.st_size, file);
            known = saved.len == (size_t)about.st_size;
        }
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
        (void)msy_fs_sync_parent(saved->path);
        return;
    }
    if (asprintf(&temporary, "%s.XXXXXX", saved->path) < 0) {
        return;
    }
    const int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd >= 0) {
        /* Preserve the file's owner, because root may run another user's node. */
        if (fchown(fd, about.st_uid, about.st_gid) != 0 ||
            !io_write_all(fd, saved->text, saved->len) || fsync(fd) != 0 ||
            rename(temporary, saved->path) != 0) {
            (void)unlink(temporary);
        }
        (void)close(fd);
        (void)msy_fs_sync_parent(saved->path);
    }
    free(temporary);
}

static int run_node(struct cli_context *ctx, struct settings *first, const struct cli_args *flags,
                    const sigset_t *signals)
{
    if (!output_queue_start() || !liveness_prepare()) {
        return cli_fail(
            ctx, MESHSYNC_E_RESOURCE,
            "cannot start a thread: check the process and memory limits (ulimit -u, -v), "
            "and that no system call filter refuses clone3");
    }
    int code = run_open(ctx, signals);
    struct run_addresses saved = run_addresses_read(ctx->dir); /* Opening may have encrypted it. */
    if (code == CLI_EXIT_DONE) {
        struct timespec now = {.tv_sec = 0};
        (void)clock_gettime(CLOCK_REALTIME, &now);
        struct daemon daemon = {.node = ctx->node,
                                .dir = ctx->dir,
                                .started_ms = monotonic_ms(),
                                .started_unix_ms =
                                    (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000,
                                .run = ctx,
                                .flags = flags,
                                .settings = first,
                                .settings_lock = PTHREAD_MUTEX_INITIALIZER,
                                .services_lock = PTHREAD_MUTEX_INITIALIZER};
        ctx->daemon = &daemon;
        (void)daemon_settings_hold(&daemon);
        code = run_serve(ctx, signals);
        services_stop(&daemon);
        daemon_settings_release(daemon.settings);
        ctx->daemon = NULL;
    }
    const bool refused = code != CLI_EXIT_DONE && ctx->node != NULL && !ctx->running;
    const meshsync_status status = cli_close_node(ctx);
    if (refused) {
        run_addresses_restore(&saved);
    }
    free(saved.path);
    free(saved.text);
    return code != CLI_EXIT_DONE || status == MESHSYNC_OK ? code : cli_error(ctx, status, NULL);
}

int cmd_run(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    static char dir[PATH_MAX + 1]; /* main() needs it to remove a node that failed to start. */
    const struct cli_args flags = ctx->args;
    const char *path = cli_text(&flags, CLI_OPT_CONFIG);
    struct settings *settings = settings_load(path, &flags, NULL); /* It may wait for a pipe. */
    sigset_t signals;
    if (settings == NULL) {
        return no_memory(ctx);
    }
    ctx->json = cli_given(&settings->args, CLI_OPT_JSON);
    int code = config_report(&settings->file, ctx);
    if (code == CLI_EXIT_DONE) {
        ctx->args = settings->args;
        if (!cli_given(&flags, CLI_OPT_DIR) && cli_given(&ctx->args, CLI_OPT_DIR)) {
            (void)snprintf(dir, sizeof dir, "%s", cli_text(&ctx->args, CLI_OPT_DIR));
            ctx->dir = dir;
        }
        if (path != NULL) {
            cli_warn_of_useless(ctx);
        }
        log_set_json(ctx->json);
        log_set_level(settings->log_level);
        meshsync_options checked; /* Report a mistyped option before asking for the secret. */
        meshsync_options_init(&checked, sizeof checked);
        code = node_options_read(ctx, &checked);
        code = code == CLI_EXIT_DONE ? unlock_prepare_run(ctx) : code;
        run_block_signals(&signals, path != NULL);
        code = code == CLI_EXIT_DONE ? run_node(ctx, settings, &flags, &signals) : code;
        ctx->args = flags;
        code = code == CLI_EXIT_DONE ? project_restart(ctx) : code;
    }
    daemon_settings_release(settings);
    return code;
}
