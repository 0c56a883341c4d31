/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a host name with several addresses, such as a headless service, leads to all of them,
 * including addresses added later. A slow lookup must still work, and one that never returns must
 * not block closing the node. The test overrides the system resolver.
 */
#include <arpa/inet.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "unit/api/api_kit.h"

/* The system asks the second name server after 5 s. */
enum { NODES = 4, LATE_MS = 5500 };

static atomic_int looks;
static sem_t silence;                         /* Of name servers: until it is posted. */
static atomic_uint known = (1u << NODES) - 2; /* Bit i: the name stands for node i, too. */

static void pause_ms(long ms)
{
    const struct timespec pause = {ms / 1000, ms % 1000 * 1000000};
    (void)nanosleep(&pause, NULL);
}

/* 127.0.0.1, 127.0.0.2 and so on: all of them are this machine. */
struct answer {
    struct addrinfo info;
    struct sockaddr_in name;
};

__attribute__((visibility("default"))) int getaddrinfo(const char *node, const char *service,
                                                       const struct addrinfo *hints,
                                                       struct addrinfo **found)
{
    struct addrinfo *first = NULL;
    (void)hints;
    atomic_fetch_add(&looks, 1);
    if (strcmp(node, "mute.test") == 0) {
        (void)sem_wait(&silence);
        (void)sem_post(&silence); /* Of all who wait. */
        return EAI_AGAIN;
    }
    if (strcmp(node, "late.test") == 0) {
        pause_ms(LATE_MS);
        node = "mesh.test";
    }
    if (strcmp(node, "mesh.test") != 0) {
        return EAI_NONAME;
    }
    for (uint32_t i = NODES; i > 1; i--) {
        if ((atomic_load(&known) >> (i - 1) & 1) == 0) {
            continue;
        }
        struct answer *answer = calloc(1, sizeof *answer);
        if (answer == NULL) {
            return EAI_MEMORY;
        }
        answer->name.sin_family = AF_INET;
        answer->name.sin_port = htons((uint16_t)atoi(service));
        answer->name.sin_addr.s_addr = htonl(INADDR_LOOPBACK + i - 1);
        answer->info.ai_family = AF_INET;
        answer->info.ai_socktype = SOCK_STREAM;
        answer->info.ai_addr = (struct sockaddr *)&answer->name;
        answer->info.ai_addrlen = sizeof answer->name;
        answer->info.ai_next = first;
        first = &answer->info;
    }
    *found = first;
    return 0;
}

__attribute__((visibility("default"))) void freeaddrinfo(struct addrinfo *found)
{
    while (found != NULL) {
        struct addrinfo *next = found->ai_next;
        free(found);
        found = next;
    }
}

static uint32_t sessions(meshsync_node *node)
{
    meshsync_stats stats = {.size = sizeof stats};
    assert_int_equal(meshsync_node_stats(node, &stats), MESHSYNC_OK);
    return (uint32_t)stats.sessions;
}

/* The first with each of the others, once: a second session with one ends soon. */
static bool all_met(meshsync_node **nodes)
{
    bool met = sessions(nodes[0]) == NODES - 1;
    for (uint32_t i = 1; i < NODES; i++) {
        met = met && sessions(nodes[i]) == 1;
    }
    return met;
}

/* The first with the second and the third. */
static bool pair_met(meshsync_node **nodes)
{
    return sessions(nodes[0]) == 2 && sessions(nodes[1]) == 1 && sessions(nodes[2]) == 1;
}

static bool last_met(meshsync_node **nodes)
{
    return sessions(nodes[3]) == 1;
}

/* Waits for that: on a busy machine a session may end, and begin anew, right after it. */
static bool comes_to(bool (*state)(meshsync_node **nodes), meshsync_node **nodes)
{
    bool there = state(nodes);
    for (int waited = 0; waited < API_WAIT_MS && !there; waited += 20) {
        pause_ms(20);
        there = state(nodes);
    }
    return there;
}

/* The port that the first listener got is asked for at all the other addresses. */
static bool listen_all(meshsync_node **nodes, char *dial)
{
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error;
    API_OK(meshsync_node_listen(nodes[1], "127.0.0.2:0", bound, &error));
    const char *port = strrchr(bound, ':');
    (void)snprintf(dial, MESHSYNC_ADDRESS_BYTES_MAX, "mesh.test%s", port);
    for (uint32_t i = 2; i < NODES; i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "127.0.0.%u%s", i + 1, port);
        if (meshsync_node_listen(nodes[i], text, NULL, &error) != MESHSYNC_OK) {
            return false; /* Somebody has that port there. */
        }
    }
    return true;
}

static void open_all(char (*paths)[API_PATH_BYTES_MAX], meshsync_node **nodes, char *dial)
{
    meshsync_error error;
    for (uint32_t i = 0; i < NODES; i++) {
        api_folder(paths[i]);
        nodes[i] = api_open(paths[i]);
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    bool free_port = listen_all(nodes, dial);
    for (int i = 0; i < 50 && !free_port; i++) {
        free_port = listen_all(nodes, dial);
    }
    assert_true(free_port);
}

static void a_name_leads_to_all(void **state)
{
    char paths[NODES][API_PATH_BYTES_MAX];
    char dial[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_error error;
    (void)state;
    open_all(paths, nodes, dial);
    API_OK(meshsync_peer_add(nodes[0], dial, &error));
    assert_true(comes_to(all_met, nodes));
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(paths[i]);
    }
}

/* As when a service replaces one of its pods: the last one, so that dialling the name anew leads to
 * another, who is there. */
static void who_takes_a_place_is_found(void **state)
{
    char paths[NODES][API_PATH_BYTES_MAX];
    char dial[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_error error;
    (void)state;
    atomic_store(&known, 1u << 1 | 1u << 2);
    open_all(paths, nodes, dial);
    API_OK(meshsync_peer_add(nodes[0], dial, &error));
    assert_true(comes_to(pair_met, nodes));
    assert_int_equal(sessions(nodes[3]), 0);
    atomic_store(&known, 1u << 1 | 1u << 3);
    assert_int_equal(meshsync_node_close(nodes[2]), MESHSYNC_OK);
    assert_true(comes_to(last_met, nodes));
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(i == 2 ? MESHSYNC_OK : meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(paths[i]);
    }
}

static void a_name_of_nobody_is_tried_on(void **state)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_error error;
    (void)state;
    api_folder(path);
    meshsync_node *node = api_open(path);
    API_OK(meshsync_node_start(node, &error));
    atomic_store(&looks, 0);
    API_OK(meshsync_peer_add(node, "nobody.test:1", &error));
    for (int waited = 0; waited < API_WAIT_MS && atomic_load(&looks) < 4; waited += 20) {
        pause_ms(20);
    }
    assert_true(atomic_load(&looks) >= 4);
    assert_int_equal(sessions(node), 0);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(path);
}

/* The first name server is dead, the second answers. */
static void a_late_answer_is_good(void **state)
{
    char paths[NODES][API_PATH_BYTES_MAX];
    char dial[MESHSYNC_ADDRESS_BYTES_MAX];
    char late[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *nodes[NODES];
    meshsync_error error;
    (void)state;
    atomic_store(&known, 1u << 3);
    open_all(paths, nodes, dial);
    (void)snprintf(late, sizeof late, "late.test%s", strrchr(dial, ':'));
    API_OK(meshsync_peer_add(nodes[0], late, &error));
    assert_true(comes_to(last_met, nodes));
    for (uint32_t i = 0; i < NODES; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(paths[i]);
    }
}

static void silent_servers_hold_nobody_up(void **state)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_error error;
    (void)state;
    assert_int_equal(sem_init(&silence, 0, 0), 0);
    api_folder(path);
    meshsync_node *node = api_open(path);
    API_OK(meshsync_node_start(node, &error));
    atomic_store(&looks, 0);
    API_OK(meshsync_peer_add(node, "mute.test:1", &error));
    for (int waited = 0; waited < API_WAIT_MS && atomic_load(&looks) < 1; waited += 20) {
        pause_ms(20);
    }
    assert_int_equal(atomic_load(&looks), 1); /* A name is asked for once at a time. */
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK); /* Else this waits for ever. */
    api_remove(path);
    assert_int_equal(sem_post(&silence), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_leads_to_all),
        cmocka_unit_test(who_takes_a_place_is_found),
        cmocka_unit_test(a_name_of_nobody_is_tried_on),
        cmocka_unit_test(a_late_answer_is_good),
        cmocka_unit_test(silent_servers_hold_nobody_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
