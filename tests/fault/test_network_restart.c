/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node whose network layer repeatedly runs out of memory never pauses for longer than
 * retry_ms_max, and reconnects afterwards.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fault/fail_alloc.h"
#include "unit/api/api_kit.h"

enum { PAUSES = 4, RETRY_MS = 300 };

struct pauses {
    _Atomic uint32_t count;
    _Atomic uint64_t longest_ms;
};

static void hear(void *user, int32_t level, const char *component, const char *message)
{
    static const char words[] = "failed again; reconnecting in ";
    struct pauses *pauses = user;
    (void)level;
    (void)component;
    if (strncmp(message, words, sizeof words - 1) == 0) {
        const uint64_t ms = strtoull(message + sizeof words - 1, NULL, 10);
        pauses->longest_ms = ms > pauses->longest_ms ? ms : pauses->longest_ms;
        pauses->count += 1;
    }
}

static void rest(uint32_t *waited_ms)
{
    const struct timespec moment = {.tv_nsec = 1000000};
    assert_true(++*waited_ms < API_WAIT_MS);
    (void)nanosleep(&moment, NULL);
}

static void wait_for_dial(meshsync_node *node)
{
    meshsync_peer_info info = {.size = sizeof info};
    for (uint32_t ms = 0; meshsync_peer_at(node, 0, &info) != MESHSYNC_OK;) {
        rest(&ms);
    }
}

static void test_pauses_end_at_retry_ms_max(void **state)
{
    static struct fail_memory memory;
    static struct pauses pauses;
    meshsync_error error = {0};
    meshsync_peer_info info = {.size = sizeof info};
    meshsync_node *node = NULL;
    char folder[API_PATH_BYTES_MAX];
    char nobody[sizeof "unix:" + API_PATH_BYTES_MAX] = "unix:";
    (void)state;
    api_folder(folder);
    api_join(nobody + strlen(nobody), folder, "nobody");
    meshsync_options options = api_options(folder);
    options.retry_ms_max = RETRY_MS;
    options.allocate = fail_memory_realloc;
    options.allocate_user = &memory;
    options.log = hear;
    options.log_user = &pauses;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_peer_add(node, nobody, &error));
    for (uint32_t ms = 0; pauses.count < PAUSES; rest(&ms)) {
        wait_for_dial(node);
        fail_memory_at(&memory, 1, true); /* The next dial ends the mesh machine. */
        while (meshsync_peer_at(node, 0, &info) == MESHSYNC_OK) {
            rest(&ms);
        }
        fail_memory_off(&memory);
    }
    wait_for_dial(node);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    assert_int_equal(pauses.longest_ms, RETRY_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_pauses_end_at_retry_ms_max)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
