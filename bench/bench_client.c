/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the commits of a client process with those of the folder's owner. The client stays
 * attached throughout, so the owner also has a reader. The two take turns. */
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "own.h"

enum { CLIENT_TURN_COMMITS = 20 };
enum client_kind { CLIENT_SINGLE, CLIENT_BATCH, CLIENT_THREADS, CLIENT_KINDS };

struct client_turn {
    uint64_t kind, round, batch;
};

/* Runs one turn, and returns its duration in seconds. */
static double client_measure(meshsync_space *space, struct client_turn turn)
{
    static meshsync_token tokens[OWN_THREADS];
    const uint64_t count = turn.kind == CLIENT_BATCH ? turn.batch : 1;
    const double start_s = kit_now_s();
    if (turn.kind == CLIENT_THREADS) {
        own_threads(space, turn.round, CLIENT_TURN_COMMITS, tokens);
    }
    for (uint64_t i = 0; i < CLIENT_TURN_COMMITS && turn.kind != CLIENT_THREADS; i++) {
        own_commit(space, turn.round, i * count, count, NULL);
    }
    return kit_now_s() - start_s;
}

static void client_transfer(int fd, bool sends, void *data, size_t len)
{
    if ((sends ? write(fd, data, len) : read(fd, data, len)) != (ssize_t)len) {
        kit_fail("client", "the other process has ended");
    }
}

static void client_main(int fd)
{
    char folder[KIT_PATH_BYTES_MAX];
    struct client_turn turn;
    meshsync_options options;
    meshsync_error error;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    client_transfer(fd, false, folder, sizeof folder);
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    options.mode = MESHSYNC_MODE_CLIENT;
    kit_ok(meshsync_node_open(&options, &node, &error), &error, "open");
    kit_ok(meshsync_space_at(node, 0, &space), NULL, "space");
    while (read(fd, &turn, sizeof turn) == (ssize_t)sizeof turn) {
        double seconds = client_measure(space, turn);
        client_transfer(fd, true, &seconds, sizeof seconds);
    }
    kit_ok(meshsync_node_close(node), NULL, "close");
}

static void client_compare(struct own_store *store, int fd, enum client_kind kind,
                           const struct kit_options *options)
{
    static const char *const names[] = {"single", "batched", "64 threads singly"};
    static uint64_t round = 0;
    struct kit_figures owner = {.count = 0}, client = {.count = 0};
    const uint64_t turns = (options->single + CLIENT_TURN_COMMITS - 1) / CLIENT_TURN_COMMITS;
    const uint64_t n = turns * CLIENT_TURN_COMMITS * (kind == CLIENT_THREADS ? OWN_THREADS : 1);
    for (uint64_t i = 0; i < options->rounds; i++) {
        double owner_s = 0, client_s = 0, seconds = 0;
        for (uint64_t j = 0; j < turns; j++) {
            struct client_turn turn = {.kind = kind, .round = round++, .batch = options->batch};
            client_transfer(fd, true, &turn, sizeof turn);
            client_transfer(fd, false, &seconds, sizeof seconds);
            client_s += seconds;
            turn.round = round++;
            owner_s += client_measure(store->space, turn);
        }
        kit_add(&owner, (double)n / owner_s);
        kit_add(&client, (double)n / client_s);
    }
    kit_print(&(struct kit_report){.bench = "client",
                                   .what = names[kind],
                                   .unit = "commits/s",
                                   .against = "the owner, with a reader attached",
                                   .n = n,
                                   .larger_is_better = true,
                                   .bare = &owner,
                                   .meshsync = &client});
}

int main(int argc, char **argv)
{
    static struct kit_options options = {.puts = 1, .batch = 100, .single = 20, .rounds = 3};
    static struct own_store store;
    meshsync_error error;
    int fds[2];
    kit_options(argc, argv, &options);
    const pid_t child = socketpair(AF_UNIX, SOCK_SEQPACKET, 0, fds) == 0 ? fork() : -1;
    if (child < 0) {
        kit_fail("client", "cannot start a process");
    }
    (void)close(fds[child == 0 ? 0 : 1]);
    if (child == 0) {
        client_main(fds[1]);
        return 0;
    }
    own_open(&store);
    kit_ok(meshsync_node_share(store.node, 0, &error), &error, "share");
    client_transfer(fds[0], true, store.folder, sizeof store.folder);
    for (int kind = 0; kind < CLIENT_KINDS; kind++) {
        client_compare(&store, fds[0], (enum client_kind)kind, &options);
    }
    (void)close(fds[0]);
    (void)waitpid(child, NULL, 0);
    own_close(&store);
    return 0;
}
