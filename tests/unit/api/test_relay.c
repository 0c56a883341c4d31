/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node forwards a change before the change is durable locally. Three nodes run on
 * loopback, and the middle one is paused during a disk sync.
 */
#include "unit/api/api_kit.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SEEN __attribute__((visibility("default")))

enum { NODES = 3, RELAY = 1, TRIES = 5, TRY_MS = 2000 };

static char folders[NODES][API_PATH_BYTES_MAX];
static meshsync_node *nodes[NODES];
static meshsync_space *spaces[NODES];
static _Atomic(bool) stuck; /* Syncs of the relay do not come back. */

static bool is_of_relay(int fd)
{
    char link[40];
    char path[API_PATH_BYTES_MAX];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path - 1);
    path[len > 0 ? len : 0] = '\0';
    return strncmp(path, folders[RELAY], strlen(folders[RELAY])) == 0;
}

/* In the place of the C library's: the store calls it to commit. */
SEEN int fdatasync(int fd)
{
    const struct timespec pause = {0, 1000000};
    while (atomic_load(&stuck) && is_of_relay(fd)) {
        (void)nanosleep(&pause, NULL);
    }
    return (int)syscall(SYS_fdatasync, fd);
}

/* Only the relay listens: the others never meet. */
static void begin(void)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    for (int i = 0; i < NODES; i++) {
        api_folder(folders[i]);
        nodes[i] = api_open(folders[i]);
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    spaces[0] = api_space(nodes[0]);
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_node_listen(nodes[RELAY], "127.0.0.1:0", address, &error));
    for (int i = 1; i < NODES; i++) {
        API_OK(meshsync_space_join(nodes[i], ticket, NULL, &spaces[i], &error));
    }
    API_OK(meshsync_peer_add(nodes[0], address, &error));
    API_OK(meshsync_peer_add(nodes[2], address, &error));
}

static meshsync_token put(const char *key)
{
    meshsync_error error = {0};
    meshsync_token token;
    meshsync_value text = meshsync_value_string("v");
    API_OK(meshsync_put(spaces[0], "r", meshsync_bytes_of(key), &text, &token, &error));
    return token;
}

static void reaches(int node, const meshsync_token *token)
{
    meshsync_error error = {0};
    API_OK(meshsync_wait(spaces[node], token, 0, API_WAIT_MS, &error));
}

/* The relay may have been about to sync something else: then nothing comes past it, and the next
 * change is tried. */
static void test_while_the_disk_syncs(void **state)
{
    bool passed = false;
    char text[64];
    (void)state;
    begin();
    meshsync_token token = put("warm");
    reaches(2, &token);
    for (int i = 0; i < TRIES && !passed; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "k%d", i);
        atomic_store(&stuck, true);
        token = put(key);
        passed = meshsync_wait(spaces[2], &token, 0, TRY_MS, NULL) == MESHSYNC_OK;
        api_get(spaces[RELAY], key, text);
        assert_string_equal(text, "");
        atomic_store(&stuck, false);
        reaches(RELAY, &token);
        reaches(2, &token);
    }
    assert_true(passed);
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_while_the_disk_syncs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
