/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Injects a kill, a power loss or a full disk at every step while a node that was offline installs
 * a signed snapshot and compacts. Each time, the store must verify and end with the live values and
 * the node's own offline writes.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "encrypted.h"
#include "fault/disk.h"
#include "tries.h"

enum { KEYS = 60, ROUNDS = 4, DELETED = 5, LOOK_NS = 1000000, LOOKS_MAX = 60000 };

static struct {
    char folder[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
} peer;
static struct disk *asleep; /* What the sleeper's folder holds when it wakes. */

static void put_from(meshsync_space *space, int first, const char *word)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    char key[16];
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = first; i < KEYS; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        api_put_in(txn, key, word);
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* It got its data by a bundle, so the peer does not wait for it. */
static void fall_asleep(void)
{
    char place[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    char bundle[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_space *space = NULL;
    api_join(bundle, peer.folder, "bundle");
    API_OK(meshsync_space_invite(peer.space, 0, ticket, &error));
    API_OK(test_bundle_create(peer.space, bundle, NULL, NULL, &error));
    api_folder(place);
    api_join(folder, place, "n");
    asleep = disk_record(place, DISK_HONEST);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_join(node, ticket, "s", &space, &error));
    API_OK(meshsync_bundle_apply(node, bundle, NULL, &error));
    api_put(space, "own", "unseen");
    API_OK(meshsync_node_close(node));
    disk_stop();
    api_remove(place);
}

static int setup(void **state)
{
    meshsync_error error = {0};
    meshsync_compact_report report = {.size = sizeof report};
    char key[16];
    (void)state;
    api_folder(peer.folder);
    peer.node = api_open(peer.folder);
    peer.space = api_space(peer.node);
    put_from(peer.space, 0, "old");
    fall_asleep();
    for (int i = 0; i < DELETED; i++) {
        (void)snprintf(key, sizeof key, "k%d", i);
        API_OK(meshsync_delete(peer.space, "r", meshsync_bytes_of(key), NULL, &error));
    }
    for (int i = 1; i <= ROUNDS; i++) { /* Of each a little lives. */
        put_from(peer.space, i * DELETED, "a value that is long enough to be worth trimming away");
    }
    API_OK(meshsync_space_compact(peer.space, NULL, &report, &error));
    assert_true(report.changes > 0 && report.trimmed > 0);
    API_OK(meshsync_node_start(peer.node, &error));
    API_OK(meshsync_node_listen(peer.node, "127.0.0.1:0", peer.address, &error));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(peer.node), MESHSYNC_OK);
    api_remove(peer.folder);
    disk_free(asleep);
    return 0;
}

static bool is_equal(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_digest ours = {.size = sizeof ours};
    meshsync_digest theirs = {.size = sizeof theirs};
    API_OK(meshsync_space_digest(space, &ours, &error));
    API_OK(meshsync_space_digest(peer.space, &theirs, &error));
    return memcmp(ours.digest, theirs.digest, sizeof ours.digest) == 0;
}

/* This disk also refuses writes in place. Then a commit cannot be taken back, which is E_IO. */
static bool lacked_room(meshsync_status status)
{
    return (status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_IO) && interpose_is_full();
}

/* Opens the node, lets it catch up and compacts, as far as its disk has room. */
static void wake(const char *place)
{
    const struct timespec look = {.tv_nsec = LOOK_NS};
    char folder[API_PATH_BYTES_MAX];
    char text[64];
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    api_join(folder, place, "n");
    const meshsync_options options = api_options(folder);
    meshsync_status status = meshsync_node_open(&options, &node, &error);
    if (status != MESHSYNC_OK) {
        assert_true(lacked_room(status));
        return;
    }
    API_OK(meshsync_space_find(node, "s", &space, &error));
    API_OK(meshsync_space_verify(space, &report, &error));
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_peer_add(node, peer.address, &error));
    for (int i = 0; !is_equal(space) && !interpose_is_full(); i++) {
        assert_true(i < LOOKS_MAX);
        (void)nanosleep(&look, NULL);
    }
    status = meshsync_space_compact(space, NULL, NULL, &error);
    assert_true(status == MESHSYNC_OK || lacked_room(status));
    api_get(space, "own", text);
    assert_string_equal(text, "unseen");
    api_get(space, "k0", text);
    assert_true(text[0] == '\0' || interpose_is_full());
    API_OK(meshsync_space_verify(space, &report, &error));
    assert_true(meshsync_node_close(node) == MESHSYNC_OK || interpose_is_full());
}

static void test_a_full_disk_from_any_write_on(void **state)
{
    char place[API_PATH_BYTES_MAX];
    uint64_t n = 0;
    (void)state;
    for (bool hurt = true; hurt;) {
        api_folder(place);
        assert_true(disk_rebuild_cached(asleep, disk_events_count(asleep), place));
        interpose_full_at(place, ++n);
        wake(place);
        hurt = interpose_is_full();
        interpose_make_room();
        wake(place);
        api_remove(place);
    }
    print_message("a full disk from each of %llu writes on\n", (unsigned long long)n - 1);
    assert_true(n > 5);
}

/* Last, since it goes on with the record. */
static void test_a_kill_or_a_cut_at_any_action(void **state)
{
    char place[API_PATH_BYTES_MAX];
    struct disk_fates fates = {0};
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    const int32_t begun = disk_events_count(asleep);
    (void)state;
    api_folder(place);
    assert_true(disk_rebuild_cached(asleep, begun, place) && disk_go_on(asleep, place, begun));
    wake(place);
    disk_stop();
    api_remove(place);
    for (int32_t cut = begun; cut <= disk_events_count(asleep); cut++) {
        for (int power = 0; power < 2; power++) {
            api_folder(place);
            assert_true(power == 0 ? disk_rebuild_cached(asleep, cut, place)
                                   : disk_rebuild(asleep, cut, &random, &fates, place));
            wake(place);
            api_remove(place);
        }
    }
    print_message("a kill and a cut at each of %d actions\n", disk_events_count(asleep) - begun);
    assert_true(disk_events_count(asleep) > begun + 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_full_disk_from_any_write_on),
                                       cmocka_unit_test(test_a_kill_or_a_cut_at_any_action)};
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, setup, teardown);
}
