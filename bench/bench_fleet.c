/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures a `meshnode run` hub with 100 and 1,000 devices on loopback. Each device has its own
 * space and reads a common one. One device is a complete node. The others are mesh state machines
 * with their own keys and sockets, which share one copy of the hub's store: as complete nodes they
 * would first verify a million member records. usage: bench_fleet [DEVICES [MESHNODE]]
 */
#include <arpa/inet.h>
#include <libgen.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "own.h"

#include "access/permissions_cache.h"
#include "couple/couple.h"
#include "node/common.h"
#include "node/net_callbacks.h"
#include "peer/machine.h"
#include "secure/ticket_format.h"
#include "system/clock.h"

enum { WAIT_MS = 120000, ROUNDS = 5, NEW_SPACES = 10, DIALS_AT_ONCE = 16 };

struct device {
    struct msy_identity *identity;
    struct msy_mesh *mesh;
    uint64_t timer_ms;
    uint32_t space, link;
    int fd;
};

struct fleet {
    char folder[KIT_PATH_BYTES_MAX], address[32];
    struct own_store copy, probe; /* The copy of the hub's store, and the complete device. */
    struct msy_perms_cache perms;
    struct msy_mesh_effects effects;
    struct device *devices;
    uint32_t count, common;
    uint16_t port;
    int epoll;
    pid_t hub;
    atomic_uint live;
    atomic_bool stop;
};

struct result {
    struct kit_figures cpu, memory, commit, bytes, space_bytes;
};

static struct msy_alloc alloc;
static struct msy_prng prng;
static meshsync_error error;
static char meshnode[KIT_PATH_BYTES_MAX];
static bool small;

#define OK(call) kit_ok(call, &error, #call)

static void require(bool good, const char *what)
{
    if (!good) {
        kit_fail(what, "failed");
    }
}

static meshsync_node *open_node(const char *folder, int32_t mode)
{
    meshsync_node *node = NULL;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    options.mode = mode;
    OK(meshsync_node_open(&options, &node, &error));
    return node;
}

static struct msy_net_port port_of(meshsync_node *node)
{
    return msy_node_net_port(msy_handle_object(node, MSY_HANDLE_NODE));
}

static pid_t spawn(const char *const *argv, int output)
{
    const pid_t pid = fork();
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)dup2(output, STDOUT_FILENO);
        (void)execvp(argv[0], (char *const *)(uintptr_t)argv);
        _exit(127);
    }
    require(pid > 0, argv[0]);
    return pid;
}

static void await(pid_t pid)
{
    int status = 0;
    require(waitpid(pid, &status, 0) == pid && status == 0, "a child process");
}

/* ---- Enrolment ---- */

/* Returns the number of a new space, and a ticket for it. */
static uint32_t create_space(meshsync_node *hub, const char *name, meshsync_role role, char *ticket)
{
    meshsync_space *space = NULL;
    const meshsync_invite wish = {.size = sizeof wish, .rights = role};
    OK(meshsync_space_create(hub, name, &space, &error));
    OK(meshsync_collection_create(space, "data", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                  &error));
    OK(meshsync_invite_create(space, &wish, ticket, &error));
    return ((meshsync_space *)msy_handle_object(space, MSY_HANDLE_SPACE))->number;
}

/* Appends the member record that a device has just written. */
static void take_record(struct msy_store *store, struct msy_buf *changes)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    uint64_t lsn = 0;
    OK(msy_store_begin(store, MSY_TXN_READ, &txn));
    OK(msy_history_last_lsn(txn, &lsn));
    OK(msy_history_record(txn, lsn, &record));
    OK(msy_buf_append_be32(changes, (uint32_t)record.change.len));
    OK(msy_buf_append(changes, record.change.data, record.change.len));
    msy_store_abort(txn);
}

static void join(const struct device *device, const char *text, struct msy_buf *changes)
{
    struct msy_replica_options options = {.alloc = &alloc,
                                          .identity = device->identity,
                                          .entropy = msy_prng_entropy(&prng),
                                          .clock_ahead_ms_max = 60000};
    struct msy_replica *replica = NULL;
    struct msy_replica_effects effects;
    struct msy_ticket ticket;
    const struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .id = 1, .ticket = &ticket};
    msy_replica_effects_init(&effects, &alloc);
    OK(msy_ticket_decode(text, strlen(text), &ticket, &error));
    OK(msy_store_open_memory(&alloc, &options.store, &error));
    OK(msy_replica_open(&options, msy_clock_unix_ms(), &replica, &error));
    OK(msy_replica_step(replica, &event, 1, msy_clock_unix_ms(), NULL, NULL, &effects));
    take_record(options.store, changes);
    msy_replica_effects_fini(&effects);
    msy_replica_close(replica);
    msy_store_close(options.store);
}

static void deliver(meshsync_node *hub, uint32_t space, struct msy_buf *changes)
{
    const struct msy_net_port port = port_of(hub);
    const struct msy_mesh_effect effect = {
        .type = MSY_MESH_SUBMIT, .space = space, .bytes = msy_buf_bytes(changes)};
    OK(port.submit(port.node, &effect));
    msy_buf_fini(changes);
}

/* Stores a file in the common space, so that every session is ready for transfers. */
static void publish(meshsync_node *hub)
{
    meshsync_space *models = NULL;
    meshsync_reference model;
    OK(meshsync_space_find(hub, "models", &models, &error));
    OK(meshsync_content_add(models, meshnode, NULL, &model, &error));
    OK(meshsync_put(models, "data", msy_key_name("model"), &model.value, NULL, &error));
}

static void enrol(struct fleet *fleet)
{
    char common[MESHSYNC_TICKET_TEXT_BYTES_MAX], own[sizeof common], name[32];
    struct msy_buf members, record;
    meshsync_space *models = NULL;
    meshsync_node *hub = open_node(fleet->folder, MESHSYNC_MODE_WRITE);
    msy_buf_init(&members, &alloc, MSY_MESSAGE_BYTES_MAX);
    msy_buf_init(&record, &alloc, MSY_MESSAGE_BYTES_MAX);
    fleet->common = create_space(hub, "models", MESHSYNC_ROLE_READER, common);
    publish(hub);
    for (uint32_t i = 0; i < fleet->count; i++) {
        struct device *device = &fleet->devices[i];
        uint8_t seed[32] = {0};
        msy_put_be32(seed, i);
        (void)snprintf(name, sizeof name, "device-%u", i);
        OK(msy_identity_new(seed, &device->identity, &error));
        device->space = create_space(hub, name, MESHSYNC_ROLE_WRITER, own);
        join(device, common, &members);
        join(device, own, &record);
        deliver(hub, device->space, &record);
    }
    fleet->probe.node = open_node(fleet->probe.folder, MESHSYNC_MODE_WRITE);
    OK(meshsync_space_join(fleet->probe.node, common, NULL, &models, &error));
    take_record(port_of(fleet->probe.node).store, &members);
    deliver(hub, fleet->common, &members);
    (void)create_space(hub, "probe", MESHSYNC_ROLE_WRITER, own);
    OK(meshsync_space_join(fleet->probe.node, own, NULL, &fleet->probe.space, &error));
    OK(meshsync_node_close(hub));
    await(spawn((const char *[]){"cp", "-rT", fleet->folder, fleet->copy.folder, NULL},
                STDERR_FILENO));
    fleet->copy.node = open_node(fleet->copy.folder, MESHSYNC_MODE_WRITE);
}

/* ---- The devices ---- */

static void device_step(struct fleet *fleet, struct device *device, struct msy_mesh_event event)
{
    for (bool sent = true; sent; event = (struct msy_mesh_event){.type = MSY_MESH_LINK_DRAINED}) {
        sent = false;
        event.link = device->link;
        event.now_ms = msy_clock_mono_ms();
        event.unix_ms = msy_clock_unix_ms();
        OK(msy_mesh_step(device->mesh, &event, &fleet->effects, &device->timer_ms));
        for (uint32_t i = 0; i < fleet->effects.count; i++) {
            const struct msy_mesh_effect *effect = &fleet->effects.items[i];
            require(effect->type != MSY_MESH_CLOSE, "keeping a session");
            if (effect->type == MSY_MESH_DIAL) {
                device->link = effect->link;
            } else if (effect->type == MSY_MESH_SEND) {
                sent = send(device->fd, effect->bytes.data, effect->bytes.len, MSG_NOSIGNAL) ==
                       (ssize_t)effect->bytes.len;
                require(sent, "send");
            }
        }
        msy_mesh_effects_reset(&fleet->effects);
    }
}

static void device_start(struct fleet *fleet, struct device *device)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons(fleet->port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event readable = {.events = EPOLLIN, .data.ptr = device};
    struct msy_mesh_options options = {.alloc = &alloc,
                                       .identity = device->identity,
                                       .entropy = msy_prng_entropy(&prng),
                                       .ports = msy_couple_ports(&fleet->perms),
                                       .clock_ahead_ms_max = 60000};
    const int one = 1;
    /* It opens on an empty store, and is then shown only its two spaces of the shared one. */
    OK(msy_store_open_memory(&alloc, &options.store, &error));
    OK(msy_mesh_open(&options, msy_clock_mono_ms(), &device->mesh, &error));
    msy_store_close(options.store);
    device->mesh->store = port_of(fleet->copy.node).store;
    device_step(fleet, device,
                (struct msy_mesh_event){.type = MSY_MESH_SPACES, .lsn_first = fleet->common});
    device_step(fleet, device,
                (struct msy_mesh_event){.type = MSY_MESH_SPACES, .lsn_first = device->space});
    device_step(fleet, device,
                (struct msy_mesh_event){.type = MSY_MESH_PEER_ADD, .text = fleet->address});
    device->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    require(device->link != 0 && device->fd >= 0 &&
                setsockopt(device->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) == 0 &&
                connect(device->fd, (const struct sockaddr *)&to, sizeof to) == 0 &&
                epoll_ctl(fleet->epoll, EPOLL_CTL_ADD, device->fd, &readable) == 0,
            "connect");
    device_step(fleet, device,
                (struct msy_mesh_event){.type = MSY_MESH_LINK_UP, .text = fleet->address});
}

static bool device_is_live(const struct device *device)
{
    const struct msy_mesh_link *link = device->mesh->links[0];
    return link->channels_count == 2 && link->channels[0]->vector_known &&
           link->channels[1]->vector_known;
}

static void *devices_run(void *user)
{
    static uint8_t bytes[65536];
    static struct epoll_event ready[MSY_SESSIONS_MAX];
    struct fleet *fleet = user;
    for (uint32_t started = 0; !fleet->stop;) {
        while (fleet->live < started && device_is_live(&fleet->devices[fleet->live])) {
            fleet->live += 1;
        }
        while (started < fleet->count && started < fleet->live + DIALS_AT_ONCE) {
            device_start(fleet, &fleet->devices[started++]);
        }
        const int count = epoll_wait(fleet->epoll, ready, MSY_SESSIONS_MAX, 2);
        for (int i = 0; i < count; i++) {
            struct device *device = ready[i].data.ptr;
            const ssize_t got = recv(device->fd, bytes, sizeof bytes, 0);
            require(got > 0, "keeping a connection");
            device_step(fleet, device,
                        (struct msy_mesh_event){.type = MSY_MESH_LINK_BYTES,
                                                .bytes = {bytes, (size_t)got}});
        }
        const uint64_t now_ms = msy_clock_mono_ms();
        for (uint32_t i = 0; i < started; i++) {
            if (fleet->devices[i].timer_ms <= now_ms) {
                device_step(fleet, &fleet->devices[i],
                            (struct msy_mesh_event){.type = MSY_MESH_TICK});
            }
        }
    }
    return NULL;
}

/* ---- The hub ---- */

/* Returns the number that follows a label in the next line that has it. */
static unsigned long number_after(FILE *file, const char *label)
{
    char line[1024];
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        const char *at = strstr(line, label);
        if (at != NULL) {
            return strtoul(at + strlen(label), NULL, 10);
        }
    }
    kit_fail(label, "not found");
}

static FILE *hub_start(struct fleet *fleet)
{
    int ends[2];
    require(pipe(ends) == 0, "pipe");
    fleet->hub = spawn((const char *[]){meshnode, "-d", fleet->folder, "run", "--json", "--listen",
                                        "127.0.0.1:0", NULL},
                       ends[1]);
    (void)close(ends[1]);
    FILE *output = fdopen(ends[0], "r");
    fleet->port = (uint16_t)number_after(output, "127.0.0.1:");
    (void)snprintf(fleet->address, sizeof fleet->address, "127.0.0.1:%u", fleet->port);
    return output;
}

static double hub_cpu_s(const struct fleet *fleet)
{
    clockid_t clock = 0;
    struct timespec used = {0};
    require(clock_getcpuclockid(fleet->hub, &clock) == 0 && clock_gettime(clock, &used) == 0,
            "reading the CPU time");
    return (double)used.tv_sec + (double)used.tv_nsec / 1e9;
}

static double hub_mib(const struct fleet *fleet)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%d/status", (int)fleet->hub);
    FILE *file = fopen(path, "re");
    const double mib = (double)number_after(file, "VmRSS:") / 1024;
    (void)fclose(file);
    return mib;
}

static double probe_bytes(const struct fleet *fleet)
{
    meshsync_stats stats = {.size = sizeof stats};
    OK(meshsync_node_stats(fleet->probe.node, &stats));
    return (double)(stats.bytes_in + stats.bytes_out);
}

static void pause_ms(uint64_t ms)
{
    const struct timespec pause = msy_clock_timespec(small ? ms / 100 : ms);
    (void)nanosleep(&pause, NULL);
}

static void measure(const struct fleet *fleet, struct result *result)
{
    const uint32_t commits = small ? 5 : 200;
    char name[32], ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    pause_ms(3000);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const double cpu_s = hub_cpu_s(fleet), start_s = kit_now_s();
        pause_ms(2000);
        kit_add(&result->cpu, (hub_cpu_s(fleet) - cpu_s) / (kit_now_s() - start_s) * 100);
        kit_add(&result->memory, hub_mib(fleet));
    }
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const double cpu_s = hub_cpu_s(fleet), start_s = kit_now_s(), bytes = probe_bytes(fleet);
        for (uint32_t i = 0; i < commits; i++) {
            meshsync_token token;
            own_commit(fleet->probe.space, round, i, 1, &token);
            OK(meshsync_wait(fleet->probe.space, &token, 1, WAIT_MS, &error));
        }
        const double idle_s = (kit_now_s() - start_s) * kit_quantile(&result->cpu, 0.5) / 100;
        require(small || hub_cpu_s(fleet) - cpu_s > idle_s, "telling commits from the idle load");
        kit_add(&result->commit, (hub_cpu_s(fleet) - cpu_s - idle_s) / commits * 1e6);
        kit_add(&result->bytes, (probe_bytes(fleet) - bytes) / commits);
    }
    meshsync_node *client = open_node(fleet->folder, MESHSYNC_MODE_CLIENT);
    pause_ms(2000);
    const double bytes = probe_bytes(fleet);
    for (uint32_t i = 0; i < NEW_SPACES; i++) {
        (void)snprintf(name, sizeof name, "new-%u", i);
        (void)create_space(client, name, MESHSYNC_ROLE_WRITER, ticket);
        pause_ms(200);
    }
    kit_add(&result->space_bytes, (probe_bytes(fleet) - bytes) / NEW_SPACES);
    OK(meshsync_node_close(client));
}

static void run(uint32_t devices, struct result *result)
{
    struct fleet fleet = {.count = devices - 1,
                          .devices = calloc(devices, sizeof(struct device)),
                          .epoll = epoll_create1(EPOLL_CLOEXEC)};
    meshsync_space *models = NULL;
    pthread_t thread;
    require(fleet.devices != NULL && fleet.epoll >= 0, "setting up");
    kit_folder(fleet.folder);
    kit_folder(fleet.copy.folder);
    kit_folder(fleet.probe.folder);
    msy_perms_cache_init(&fleet.perms, &alloc, NULL);
    msy_mesh_effects_init(&fleet.effects, &alloc);
    enrol(&fleet);
    FILE *output = hub_start(&fleet);
    OK(meshsync_node_start(fleet.probe.node, &error));
    OK(meshsync_peer_add(fleet.probe.node, fleet.address, &error));
    OK(meshsync_space_find(fleet.probe.node, "models", &models, &error));
    OK(meshsync_space_wait_synced(models, WAIT_MS, &error));
    OK(meshsync_space_wait_synced(fleet.probe.space, WAIT_MS, &error));
    require(pthread_create(&thread, NULL, devices_run, &fleet) == 0, "thread");
    for (const uint64_t end_ms = msy_clock_mono_ms() + WAIT_MS; fleet.live < fleet.count;
         pause_ms(200)) {
        require(msy_clock_mono_ms() < end_ms, "connecting all devices");
    }
    (void)fprintf(stderr, "%u devices are connected to process %d\n", devices, (int)fleet.hub);
    measure(&fleet, result);
    fleet.stop = true;
    (void)pthread_join(thread, NULL);
    (void)kill(fleet.hub, SIGTERM);
    for (uint32_t i = 0; i < fleet.count; i++) {
        (void)close(fleet.devices[i].fd);
        msy_mesh_close(fleet.devices[i].mesh);
        msy_identity_free(fleet.devices[i].identity);
    }
    await(fleet.hub);
    (void)fclose(output);
    (void)close(fleet.epoll);
    free(fleet.devices);
    msy_mesh_effects_fini(&fleet.effects);
    msy_perms_cache_fini(&fleet.perms);
    own_close(&fleet.probe);
    own_close(&fleet.copy);
    kit_remove(fleet.folder);
}

int main(int argc, char **argv)
{
    static struct result few, many;
    static struct result budget = {.cpu = {{3}, 1}, .memory = {{128}, 1}};
    struct rlimit files;
    small = getenv("MESHSYNC_BENCH_SMALL") != NULL;
    const uint32_t n = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : small ? 70 : 1000;
    require(n >= 10 && getrlimit(RLIMIT_NOFILE, &files) == 0, "bench_fleet [DEVICES [MESHNODE]]");
    files.rlim_cur = msy_min_u64(files.rlim_max, 65536);
    (void)setrlimit(RLIMIT_NOFILE, &files);
    (void)snprintf(meshnode, sizeof meshnode, "%s%s", argc > 2 ? argv[2] : dirname(argv[0]),
                   argc > 2 ? "" : "/../meshnode");
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_prng_init(&prng, 1);
    run(n, &many);
    run(n / 10, &few);
    const char *tenth = "a tenth of the devices";
    const struct kit_report reports[] = {
        {"fleet", "idle processor", "%", "budget", n, false, &budget.cpu, &many.cpu},
        {"fleet", "idle memory", "MiB", "budget", n, false, &budget.memory, &many.memory},
        {"fleet", "commit", "us", tenth, n, false, &few.commit, &many.commit},
        {"fleet", "commit traffic", "bytes", tenth, n, false, &few.bytes, &many.bytes},
        {"fleet", "new space traffic", "bytes", tenth, n, false, &few.space_bytes,
         &many.space_bytes}};
    for (size_t i = 0; i < sizeof reports / sizeof *reports; i++) {
        kit_print(&reports[i]);
    }
    return 0;
}
