/* SPDX-License-Identifier: Apache-2.0 */
/* Catch-up and latency through an untrusted relay, beside a trusted hub, in a space of 20 members.
 * The writer and the reader do not listen, so everything passes through the node in the middle. */
#include <meshsync/space_relay.h>

#include "mesh.h"
#include "own.h"

enum { RELAY_MEMBERS = 20, RELAY_SAMPLES = 50 };
enum { RELAY_FILE_UNIT_BYTES = 4096 }; /* The file has one unit for each of --puts. */
enum {
    RELAY_UPLOAD,
    RELAY_BACKLOG,
    RELAY_SMALL,
    RELAY_LATENCY,
    RELAY_FILE_UP,
    RELAY_FILE_DOWN,
    RELAY_RESULTS
};

struct route {
    bool is_relay;
    struct mesh_node writer, middle, reader;
    struct kit_figures ms[RELAY_RESULTS];
};

static meshsync_error error;

static void join(struct mesh_node *node, struct mesh_node *founder)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    kit_ok(meshsync_space_invite(founder->space, 0, ticket, &error), &error, "invite");
    kit_ok(meshsync_space_join(node->node, ticket, NULL, &node->space, &error), &error, "join");
    mesh_wait(node, founder);
    mesh_wait(founder, node);
}

static void go_online(struct route *route, struct mesh_node *node)
{
    kit_ok(meshsync_node_start(node->node, &error), &error, "start");
    if (!route->is_relay) {
        kit_ok(meshsync_peer_add(node->node, route->middle.address, &error), &error, "peer");
    }
}

/* Waits until the node in the middle has stored what the writer has. */
static void deposit(struct route *route)
{
    if (route->is_relay) {
        kit_ok(meshsync_space_relay_wait(route->writer.space, MESH_WAIT_MS, &error), &error,
               "wait");
    } else {
        mesh_wait(&route->middle, &route->writer);
    }
}

static void set_up(struct route *route)
{
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    mesh_open_all(&route->writer, 1);
    for (int i = route->is_relay ? 2 : 3; i < RELAY_MEMBERS; i++) {
        mesh_open(&route->reader);
        join(&route->reader, &route->writer);
        mesh_close(&route->reader);
    }
    mesh_open(&route->reader);
    join(&route->reader, &route->writer);
    mesh_open(&route->middle);
    if (route->is_relay) {
        kit_ok(meshsync_mailbox_create(route->middle.node, "bench", UINT64_C(1) << 40, NULL, ticket,
                                       &error),
               &error, "mailbox");
        kit_ok(meshsync_space_relay_add(route->writer.space, ticket, NULL, &error), &error, "add");
    } else {
        join(&route->middle, &route->writer);
    }
    deposit(route);
    mesh_wait(&route->reader, &route->writer);
    /* The founder becomes the reader, or it would replace the small envelopes by a snapshot. */
    const struct mesh_node founder = route->writer;
    route->writer = route->reader;
    route->reader = founder;
}

static void put_file(meshsync_space *space, uint64_t units)
{
    const meshsync_bytes key = {(const uint8_t *)"file", 4};
    uint64_t unit[RELAY_FILE_UNIT_BYTES / 8];
    meshsync_content_writer *file = NULL;
    meshsync_reference reference;
    meshsync_txn *txn = NULL;
    kit_ok(meshsync_content_create(space, NULL, &file, &error), &error, "create");
    for (uint64_t n = 0; n < units; n++) {
        for (size_t i = 0; i < sizeof unit / sizeof *unit; i++) {
            unit[i] = kit_pick(n * sizeof unit + i, UINT64_MAX);
        }
        kit_ok(meshsync_content_write(file, (meshsync_bytes){(uint8_t *)unit, sizeof unit}, &error),
               &error, "write");
    }
    kit_ok(meshsync_content_finish(file, &reference, &error), &error, "finish");
    kit_ok(meshsync_txn_begin(space, &txn, &error), &error, "begin");
    kit_ok(meshsync_txn_put(txn, "data", &(meshsync_path){&key, 1}, &reference.value, NULL, &error),
           &error, "put");
    kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
}

static void wait_for_files(const struct mesh_node *node)
{
    meshsync_content_status status = {.size = sizeof status};
    kit_ok(meshsync_content_wait(node->space, NULL, 0, NULL, &error), &error, "files");
    kit_ok(meshsync_content_get_status(node->space, &status, &error), &error, "status");
    if (status.count != 1) {
        kit_fail("the file", "it has not arrived");
    }
}

/* The writer is gone when the reader comes. */
static void catch_up(struct route *route, int result)
{
    mesh_offline(&route->writer);
    const double start_s = kit_now_s();
    go_online(route, &route->reader);
    mesh_wait(&route->reader, &route->writer);
    if (result == RELAY_FILE_DOWN) {
        wait_for_files(&route->reader);
    }
    kit_add(&route->ms[result], (kit_now_s() - start_s) * 1000);
}

static void measure(struct route *route, const struct kit_options *options)
{
    struct kit_figures samples = {.count = 0};
    set_up(route);
    mesh_offline(&route->reader);
    mesh_offline(&route->writer);
    mesh_flow(&route->writer, 0, 0, options->puts, options->batch);
    double start_s = kit_now_s();
    go_online(route, &route->writer);
    deposit(route);
    kit_add(&route->ms[RELAY_UPLOAD], (kit_now_s() - start_s) * 1000);
    catch_up(route, RELAY_BACKLOG);

    mesh_offline(&route->reader);
    go_online(route, &route->writer);
    for (uint64_t i = 0; i < options->single; i++) { /* One envelope for each. */
        own_commit(route->writer.space, 1, i, 1, NULL);
        deposit(route);
    }
    catch_up(route, RELAY_SMALL);

    go_online(route, &route->writer);
    for (uint64_t i = 0; i < RELAY_SAMPLES; i++) {
        deposit(route);
        start_s = kit_now_s();
        own_commit(route->writer.space, 2, i, 1, NULL);
        mesh_wait(&route->reader, &route->writer);
        kit_add(&samples, (kit_now_s() - start_s) * 1000);
    }
    kit_add(&route->ms[RELAY_LATENCY], kit_quantile(&samples, 0.5));

    mesh_offline(&route->reader);
    mesh_offline(&route->writer);
    put_file(route->writer.space, options->puts);
    start_s = kit_now_s();
    go_online(route, &route->writer);
    deposit(route);
    if (!route->is_relay) {
        wait_for_files(&route->middle);
    }
    kit_add(&route->ms[RELAY_FILE_UP], (kit_now_s() - start_s) * 1000);
    catch_up(route, RELAY_FILE_DOWN);
    mesh_close(&route->writer);
    mesh_close(&route->reader);
    mesh_close(&route->middle);
}

int main(int argc, char **argv)
{
    static const char *const names[] = {"upload of a backlog",       "catch-up, one backlog",
                                        "catch-up, small envelopes", "put to visible",
                                        "upload of a file",          "catch-up, one file"};
    static struct route hub, relay = {.is_relay = true};
    struct kit_options options = {.puts = 10000, .batch = 1000, .single = 2000, .rounds = 3};
    kit_options(argc, argv, &options);
    for (uint64_t round = 0; round < options.rounds; round++) {
        measure(&hub, &options);
        measure(&relay, &options);
    }
    const uint64_t counts[] = {options.puts, options.puts, options.single, RELAY_SAMPLES, 1, 1};
    for (int i = 0; i < RELAY_RESULTS; i++) {
        kit_print(&(struct kit_report){.bench = "relay",
                                       .what = names[i],
                                       .unit = "ms",
                                       .against = "a trusted hub",
                                       .n = counts[i],
                                       .bare = &hub.ms[i],
                                       .meshsync = &relay.ms[i]});
    }
    return 0;
}
