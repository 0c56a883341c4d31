/* SPDX-License-Identifier: Apache-2.0 */
/* Gives 'share' and 'clone' a node: the one that is running, or one in this process. */
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "audit/audit.h"
#include "commands.h"
#include "daemon/daemon.h"
#include "daemon/guest.h"
#include "fs/kernel.h"
#include "home_paths.h"
#include "share/sharing.h"
#include "workcopy/session.h"

enum {
    HOST_RETRIES = 20,   /* For several clones at once, or an owner that is slow to exit. */
    HOST_RETRY_MS = 250, /* Lets the previous owner close. */
    HOST_FROZEN_MS = 3000,
    HOST_ATTEMPTS = 40
};

struct host {
    struct guest guest; /* First, so that a callback can cast it. */
    struct sharing *sharing;
    struct cli_context *outer;
    struct cli_context ctx; /* Of the work, which may have a thread of its own. */
    pthread_t thread;
    atomic_bool stop;
    int code;
};

/* Like realpath(), but the end of the path need not exist. */
static bool host_resolve(const char *path, char out[PATH_MAX])
{
    char known[PATH_MAX];
    char whole[PATH_MAX];
    if (snprintf(whole, sizeof whole, "%s/%s", path[0] == '/' ? "/." : ".", path) >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return false;
    }
    memcpy(known, whole, strlen(whole) + 1);
    while (msy_fs_realpath(known, out) == NULL) {
        char *slash = strrchr(known, '/');
        if (errno != ENOENT || slash == NULL || strcmp(slash, "/..") == 0) {
            return false;
        }
        *slash = '\0';
    }
    for (char *rest = whole + strlen(known); rest != NULL;) {
        const char *name = strsep(&rest, "/");
        const size_t len = out[1] != '\0' ? strlen(out) : 0;
        if (name[0] != '\0' && strcmp(name, ".") != 0 &&
            (size_t)snprintf(out + len, PATH_MAX - len, "/%s", name) >= PATH_MAX - len) {
            errno = ENAMETOOLONG;
            return false;
        }
    }
    return true;
}

static bool host_is_within(const char *inner, const char *outer)
{
    const size_t len = strlen(outer);
    return len == 1 || (strncmp(inner, outer, len) == 0 && (inner[len] == '/' || inner[len] == 0));
}

int sharing_locate(struct sharing *sharing, const char *path)
{
    static char dir[PATH_MAX]; /* main() uses it after the command. */
    struct cli_context *ctx = sharing->ctx;
    struct home_buffer expanded;
    const char *chosen = getenv("MESHNODE_DIR");
    if (path[0] == '\0') {
        return cli_usage(ctx, "the path is empty; name a folder or a file");
    }
    sharing->names_directory = path[strlen(path) - 1] == '/';
    if (!host_resolve(home_path(path, &expanded), sharing->path)) {
        return cli_fail(ctx, MESHSYNC_E_INVALID, "'%s': %s", path, strerror(errno));
    }
    if (!host_resolve(ctx->dir, dir)) {
        return cli_fail(ctx, MESHSYNC_E_IO, "'%s': %s", ctx->dir, strerror(errno));
    }
    if (host_is_within(sharing->path, dir)) {
        return cli_fail(
            ctx, MESHSYNC_E_REFUSED,
            "'%s' belongs to the node's own directory, which is never shared; choose another path",
            path);
    }
    if (!host_is_within(dir, sharing->path)) {
        return CLI_EXIT_DONE;
    }
    if (cli_given(&ctx->args, CLI_OPT_DIR) || (chosen != NULL && chosen[0] != '\0') ||
        !host_resolve(home_path("~/" SHARING_NODE_NAME, &expanded), dir) ||
        host_is_within(dir, sharing->path) || host_is_within(sharing->path, dir)) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "'%s' would contain the node's own directory, which holds its secret key; "
                        "choose a subfolder, or keep the node elsewhere with -d DIR",
                        path);
    }
    ctx->dir = dir;
    if (!ctx->json) {
        io_errf(&ctx->io,
                "The node stays outside the folder, in %s. Give other commands that directory with "
                "-d.\n",
                dir);
    }
    return CLI_EXIT_DONE;
}

int sharing_check(struct sharing *sharing, meshsync_status status)
{
    if (status == MESHSYNC_OK && msy_assert_failures() > 0) {
        status = daemon_fail(&sharing->error, MESHSYNC_E_INTERNAL,
                             "an internal check of meshnode has failed; report this bug, and "
                             "repeat the command");
    }
    if (status == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    progress_clear(&sharing->progress);
    if (sharing->ctx->beside &&
        (status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_IO ||
         status == MESHSYNC_E_CANCELLED) &&
        sharing->retries-- > 0) {
        return GUEST_AGAIN;
    }
    return cli_error(sharing->ctx, status, &sharing->error);
}

int sharing_report(struct sharing *sharing, const char *action, meshsync_content_progress now)
{
    meshsync_owner_info owner = {.size = sizeof owner};
    sharing->progress.action = action;
    now.reason = now.reason != NULL ? now.reason : "";
    if (sharing->ctx->beside &&
        meshsync_node_owner(sharing->ctx->node, &owner, NULL) != MESHSYNC_OK) {
        return sharing_check(sharing,
                             daemon_fail(&sharing->error, MESHSYNC_E_UNREACHABLE,
                                         "the node has stopped; repeat the command to resume"));
    }
    return action == NULL || progress_report(&sharing->progress, &now)
               ? CLI_EXIT_DONE
               : sharing_check(sharing, daemon_fail(&sharing->error, MESHSYNC_E_CANCELLED,
                                                    "interrupted; repeat the command to resume"));
}

static bool host_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    const struct io *io = &((struct host *)self)->outer->io;
    return io->ops->write(io->self, stream, data, len);
}

static ssize_t host_read(void *self, void *data, size_t len)
{
    return io_read_fd(((struct host *)self)->sharing->fd, data, len);
}

static bool host_alive(void *self)
{
    return !atomic_load(&((struct host *)self)->stop);
}

static int host_prepare(struct guest *guest)
{
    struct host *host = (struct host *)guest;
    if (host->outer->daemon != NULL) {
        daemon_context(host->outer->daemon, &host->ctx);
    }
    return host->sharing->prepare != NULL ? host->sharing->prepare(host->sharing) : CLI_EXIT_DONE;
}

static void *host_work(void *user)
{
    struct host *host = user;
    host->code = host->sharing->work(host->sharing);
    audit_user(&host->ctx, host->code, geteuid());
    cli_warn_end(&host->ctx, host->code);
    if ((host->code != CLI_EXIT_DONE || !host->sharing->stays) && host_alive(host)) {
        (void)kill(getpid(), SIGTERM);
    }
    return NULL;
}

static int host_start(struct guest *guest)
{
    struct host *host = (struct host *)guest;
    const int result = pthread_create(&host->thread, NULL, host_work, host);
    return result == 0 ? CLI_EXIT_DONE
                       : cli_fail(host->outer, MESHSYNC_E_RESOURCE, "cannot start a thread: %s",
                                  strerror(result));
}

static int host_stop(struct guest *guest)
{
    struct host *host = (struct host *)guest;
    atomic_store(&host->stop, true);
    (void)pthread_join(host->thread, NULL);
    return host->code;
}

static bool host_lacks_network(const struct host *host)
{
    return !host->ctx.running && (host->sharing->stays || !host->sharing->has_storage);
}

static int host_as_client(struct host *host)
{
    struct cli_context *ctx = &host->ctx;
    struct home_buffer expanded;
    char owner[64];
    int code = CLI_EXIT_DONE;
    if (host_lacks_network(host)) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "%s owns '%s' with its network off; start the network there, or select "
                        "another directory with -d DIR",
                        cli_owner_name(ctx, owner), ctx->dir);
    }
    for (int i = 0; i < ctx->args.given_count && code == CLI_EXIT_DONE; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        if (use->option == CLI_OPT_PEER) {
            code = sharing_check(host->sharing,
                                 meshsync_peer_add(ctx->node, home_address(use->text, &expanded),
                                                   &host->sharing->error));
        } else if (cli_options_have(CLI_OPTIONS(NETWORK_OPTIONS, CLI_OPT_HTTP), use->option)) {
            cli_warn(ctx, "--%s has no effect: %s already runs the node with its own options",
                     cli_option_name(use->option), cli_owner_name(ctx, owner));
        }
    }
    code = code == CLI_EXIT_DONE ? host_prepare(&host->guest) : code;
    code = code == CLI_EXIT_DONE ? host->sharing->work(host->sharing) : code;
    if (code != GUEST_AGAIN) {
        audit_direct(ctx, code);
    }
    return code;
}

/* True if other machines may need IPv6 to reach this one. An IPv6 listener accepts IPv4 too. */
static bool host_has_ipv6(void)
{
    struct ifaddrs *all = NULL;
    bool found = false;
    if (getifaddrs(&all) != 0) {
        return false;
    }
    for (const struct ifaddrs *at = all; at != NULL && !found; at = at->ifa_next) {
        found = at->ifa_addr != NULL && at->ifa_addr->sa_family == AF_INET6 &&
                (at->ifa_flags & IFF_LOOPBACK) == 0;
    }
    freeifaddrs(all);
    return found;
}

/* A sharer listens by default: on the advertised port, or else on the one of its previous run. */
static int host_as_owner(struct host *host)
{
    static char address[32];
    struct cli_context *outer = host->outer;
    struct cli_args *args = &outer->args;
    const char *advertised = cli_text(args, CLI_OPT_ADVERTISE);
    const char *colon = advertised != NULL ? strrchr(advertised, ':') : NULL;
    uint64_t port = 0;
    sigset_t signals;
    if (host->sharing->stays && !cli_given(args, CLI_OPT_LISTEN) &&
        args->given_count < CLI_GIVEN_MAX) {
        (void)snprintf(
            address, sizeof address, "%s:%u",
            (colon != NULL && strchr(advertised, '[') != NULL) || host_has_ipv6() ? "[::]"
                                                                                  : "0.0.0.0",
            colon != NULL && parse_u64(colon + 1, UINT16_MAX, &port) ? (unsigned)port : 0);
        args->given[args->given_count++] =
            (struct cli_use){.option = CLI_OPT_LISTEN, .text = address};
    }
    (void)pthread_sigmask(SIG_BLOCK, NULL, &signals);
    outer->guest = &host->guest;
    const int code = cmd_run(outer, 0, NULL);
    outer->guest = NULL;
    if (code == GUEST_AGAIN) {
        (void)pthread_sigmask(SIG_SETMASK, &signals, NULL);
    }
    return code;
}

static int host_attempt(struct host *host)
{
    struct cli_context *ctx = &host->ctx;
    ctx->node = NULL;
    ctx->space = NULL;
    while (msy_wc_node_is_borrowed(ctx->dir)) {
        host->sharing->progress.action = "waiting";
        (void)progress_report(
            &host->sharing->progress,
            &(meshsync_content_progress){.reason = "a push or pull is using the node"});
        (void)poll(NULL, 0, SHARING_POLL_MS);
    }
    progress_clear(&host->sharing->progress);
    /* An owner that is starting or exiting refuses at once, and is worth retrying. One that makes
     * the attempt wait is frozen, and each retry would wait as long. */
    const uint64_t begin_ms = monotonic_ms();
    const meshsync_status status = cli_try_owner(ctx, &host->sharing->error);
    if (status != MESHSYNC_OK && monotonic_ms() - begin_ms >= HOST_FROZEN_MS) {
        host->sharing->retries = 0;
    }
    int code = sharing_check(host->sharing, status);
    if (code == CLI_EXIT_DONE && ctx->node != NULL) {
        code = host_lacks_network(host) && host->sharing->retries-- > 0 ? GUEST_AGAIN
                                                                        : host_as_client(host);
        (void)meshsync_node_close(ctx->node); /* The owner has answered every commit. */
        return code;
    }
    return code != CLI_EXIT_DONE ? code : ctx->beside ? GUEST_AGAIN : host_as_owner(host);
}

int sharing_host(struct sharing *sharing)
{
    static const struct io_ops ops = {host_write, host_read, host_alive};
    struct cli_context *outer = sharing->ctx;
    struct host host = {.guest = {host_prepare, host_start, host_stop},
                        .sharing = sharing,
                        .outer = outer,
                        .ctx = *outer};
    char owner[64];
    if (!io_init(&host.ctx.io, &ops, &host)) {
        return no_memory(outer);
    }
    outer->warnings = NULL; /* The copy has taken them over. */
    host.ctx.io.err_is_tty = outer->io.err_is_tty;
    sharing->ctx = &host.ctx;
    sharing->retries = HOST_RETRIES;
    int code = progress_begin(&sharing->progress, &host.ctx, "");
    code = code == CLI_EXIT_DONE ? host_attempt(&host) : code;
    for (int i = 0; code == GUEST_AGAIN && i < HOST_ATTEMPTS; i++) {
        (void)poll(NULL, 0, HOST_RETRY_MS);
        code = host_attempt(&host);
    }
    if (code == GUEST_AGAIN) {
        code = cli_fail(outer, MESHSYNC_E_STORE_LOCKED,
                        "%s has '%s' open and accepts no clients; end it, or select another "
                        "directory with -d DIR",
                        cli_owner_name(&host.ctx, owner), outer->dir);
    }
    cli_warn_end(&host.ctx, code);
    io_fini(&host.ctx.io);
    json_decref(sharing->manifest.omitted);
    sharing->ctx = sharing->progress.ctx = outer;
    return code;
}
