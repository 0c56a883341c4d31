/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node reports gaining and losing a port mapping, maps listeners that are added later,
 * and closes cleanly while the router is unresponsive. The router is a thread of this test on
 * loopback.
 */
#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "unit/api/api_kit.h"

enum { ROUTER_PORT = 5351 };

struct router {
    char host[32]; /* "127.x.y.z": all of them are this machine, and each has that port. */
    int fd;
    pthread_t thread;
    atomic_bool silent, ending;
    atomic_uint mapped, unmapped;
    atomic_uint lease_s;
};

/* Answers as RFC 6886 says: what it is asked for, for a short time, outside at 127.98.0.1. */
static void *router_main(void *user)
{
    struct router *router = user;
    uint8_t before[12] = {0};
    while (!atomic_load(&router->ending)) {
        uint8_t asked[64];
        uint8_t answer[16] = {0, 0, 0, 0, 0, 0, 0, 1, 127, 98, 0, 1};
        struct sockaddr_in from;
        socklen_t from_len = sizeof from;
        struct pollfd polled = {.fd = router->fd, .events = POLLIN};
        ssize_t len = poll(&polled, 1, 20) == 1 ? recvfrom(router->fd, asked, sizeof asked, 0,
                                                           (struct sockaddr *)&from, &from_len)
                                                : 0;
        if ((len != 2 && len != 12) || atomic_load(&router->silent)) {
            continue;
        }
        answer[1] = (uint8_t)(128 + asked[1]);
        if (len == 12) {
            bool gone = memcmp(asked + 8, "\0\0\0\0", 4) == 0;
            /* Who waited too long for the answer asks the same again, and gives back once. */
            bool again = gone && memcmp(before, asked, sizeof before) == 0;
            atomic_fetch_add(gone ? &router->unmapped : &router->mapped, again ? 0 : 1);
            memcpy(before, asked, sizeof before);
            memcpy(answer + 8, asked + 4, 2);
            memcpy(answer + 10, asked + 6, 2);
            memset(answer + 12, 0, 4);
            answer[15] = gone ? 0 : (uint8_t)atomic_load(&router->lease_s);
        }
        (void)sendto(router->fd, answer, len == 2 ? 12 : 16, 0, (struct sockaddr *)&from, from_len);
    }
    return NULL;
}

static void router_open(struct router *router)
{
    struct sockaddr_in name = {.sin_family = AF_INET, .sin_port = htons(ROUTER_PORT)};
    memset(router, 0, sizeof *router);
    atomic_store(&router->lease_s, 1);
    router->fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    assert_true(router->fd >= 0);
    uint32_t number = (uint32_t)getpid() * 8;
    do { /* Others may be testing the same. */
        number += 1;
        name.sin_addr.s_addr = htonl((127u << 24) | (1u << 23) | (number & 0x7fffff));
    } while (bind(router->fd, (struct sockaddr *)&name, sizeof name) != 0);
    assert_non_null(inet_ntop(AF_INET, &name.sin_addr, router->host, sizeof router->host));
    assert_int_equal(pthread_create(&router->thread, NULL, router_main, router), 0);
}

static void router_close(struct router *router)
{
    atomic_store(&router->ending, true);
    assert_int_equal(pthread_join(router->thread, NULL), 0);
    (void)close(router->fd);
}

static meshsync_node *open_started(char *path)
{
    meshsync_error error;
    api_folder(path);
    meshsync_node *node = api_open(path);
    API_OK(meshsync_node_start(node, &error));
    return node;
}

/* Ports that the router leads to, as the events say. */
struct ports {
    meshsync_queue *queue;
    unsigned long mapped[4];
    uint32_t count;
};

static void ports_hear(struct ports *ports)
{
    meshsync_event event = {.size = sizeof event};
    meshsync_error error;
    char text[64];
    API_OK(meshsync_queue_next(ports->queue, API_WAIT_MS, &event, &error));
    if (event.type != MESHSYNC_EVENT_MAPPED && event.type != MESHSYNC_EVENT_UNMAPPED) {
        return;
    }
    assert_in_range(event.value.bytes.len, 1, sizeof text - 1);
    memcpy(text, event.value.bytes.data, event.value.bytes.len);
    text[event.value.bytes.len] = '\0';
    assert_memory_equal(text, "127.98.0.1:", 11);
    unsigned long port = strtoul(text + 11, NULL, 10);
    uint32_t at = 0;
    while (at < ports->count && ports->mapped[at] != port) {
        at++;
    }
    if (event.type == MESHSYNC_EVENT_MAPPED) {
        assert_true(at == ports->count && at < 4); /* Said once. */
        ports->mapped[ports->count++] = port;
    } else {
        assert_true(at < ports->count); /* It was there. */
        ports->mapped[at] = ports->mapped[--ports->count];
    }
}

static void ports_until(struct ports *ports, uint32_t count)
{
    while (ports->count != count) {
        ports_hear(ports);
    }
}

static unsigned long listen_at(meshsync_node *node, const char *address)
{
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error;
    API_OK(meshsync_node_listen(node, address, bound, &error));
    return strtoul(strrchr(bound, ':') + 1, NULL, 10);
}

/* Without the libraries there is nothing else to see here. */
static bool unsupported(void)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_error error;
    meshsync_node *node = open_started(path);
    meshsync_status status = meshsync_node_map_ports(node, "127.0.0.1", &error);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(path);
    if (status == MESHSYNC_E_UNSUPPORTED) {
        assert_true(error.message[0] != '\0');
        print_message("skipped: %s\n", error.message);
        return true;
    }
    assert_int_equal(status, MESHSYNC_OK);
    return false;
}

static void ports_are_won_and_lost(void **state)
{
    char path[API_PATH_BYTES_MAX];
    struct router router;
    struct ports ports = {.count = 0};
    meshsync_error error;
    (void)state;
    if (unsupported()) {
        skip();
    }
    router_open(&router);
    meshsync_node *node = open_started(path);
    API_OK(meshsync_queue_open(node, NULL, NULL, &ports.queue, &error));
    unsigned long first = listen_at(node, "0.0.0.0:0");
    (void)listen_at(node, "127.97.0.1:0"); /* The router could not lead there. */
    API_OK(meshsync_node_map_ports(node, router.host, &error));
    ports_until(&ports, 1);
    assert_int_equal(ports.mapped[0], first);
    (void)listen_at(node, "[::]:0");
    ports_until(&ports, 2);
    while (atomic_load(&router.mapped) < 5) { /* They are renewed, */
        (void)poll(NULL, 0, 10);
    }
    atomic_store(&router.silent, true); /* run out, */
    ports_until(&ports, 0);
    atomic_store(&router.lease_s, 200);
    atomic_store(&router.silent, false); /* and are had again. */
    ports_until(&ports, 2);
    assert_int_equal(atomic_load(&router.unmapped), 0);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    assert_int_equal(atomic_load(&router.unmapped), 2);
    router_close(&router);
    api_remove(path);
}

/* Libraries wait for seconds where somebody takes the link and says nothing. */
static void a_silent_router_holds_nobody_up(void **state)
{
    char path[API_PATH_BYTES_MAX];
    char url[64];
    struct router router;
    struct sockaddr_in name = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t name_len = sizeof name;
    meshsync_error error;
    (void)state;
    if (unsupported()) {
        skip();
    }
    router_open(&router);
    atomic_store(&router.silent, true);
    int nobody = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(nobody, (struct sockaddr *)&name, name_len), 0);
    assert_int_equal(listen(nobody, 8), 0);
    assert_int_equal(getsockname(nobody, (struct sockaddr *)&name, &name_len), 0);
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u/root.xml", ntohs(name.sin_port));
    const char *const silent[] = {router.host, url};
    for (size_t i = 0; i < 2; i++) {
        meshsync_node *node = open_started(path);
        (void)listen_at(node, "0.0.0.0:0");
        API_OK(meshsync_node_map_ports(node, silent[i], &error));
        (void)poll(NULL, 0, 100); /* So that it is likely to be asking. */
        assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
        api_remove(path);
    }
    (void)close(nobody); /* This ends the call that the second node left behind. */
    router_close(&router);
}

static void wrong_calls_are_refused(void **state)
{
    char path[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error;
    (void)state;
    if (unsupported()) {
        skip();
    }
    api_folder(folder);
    meshsync_node *idle = api_open(folder);
    API_FAILS(MESHSYNC_E_STATE, meshsync_node_map_ports(idle, NULL, &error));
    assert_int_equal(meshsync_node_close(idle), MESHSYNC_OK);
    api_remove(folder);
    meshsync_node *node = open_started(path);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_map_ports(node, "router", &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_map_ports(node, "", &error));
    API_OK(meshsync_node_map_ports(node, "127.0.0.1", &error)); /* Nobody is there. */
    API_FAILS(MESHSYNC_E_STATE, meshsync_node_map_ports(node, "127.0.0.1", &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ports_are_won_and_lost),
        cmocka_unit_test(a_silent_router_holds_nobody_up),
        cmocka_unit_test(wrong_calls_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
