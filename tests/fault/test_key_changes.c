/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that a kill, a power loss or a full disk at any step of changing the secret, converting or
 * rekeying leaves a node that opens with all its data, and nothing that the change was to hide. */
#include "unit/api/vault_kit.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fault/disk.h"
#include "tries.h"

struct change {
    enum vault_kind from;
    meshsync_status (*run)(const meshsync_options *options, meshsync_error *error);
    struct msy_keys keys;
    struct disk *disk;
    int32_t begun;        /* The events before this one make the unchanged node. */
    uint32_t outcomes[2]; /* As before, and changed. */
};

static char place[API_PATH_BYTES_MAX], folder[API_PATH_BYTES_MAX];

static void new_place(void)
{
    api_folder(place);
    api_join(folder, place, "n");
}

static meshsync_status run(const struct change *change, meshsync_error *error)
{
    struct vault_secrets secrets = {.existing = VAULT_FIRST, .next = VAULT_SECOND};
    const meshsync_options options = vault_options(folder, &secrets);
    return change->run(&options, error);
}

static bool opens(const char *secret)
{
    struct vault_secrets secrets = {.existing = secret};
    const meshsync_options options = vault_options(folder, &secrets);
    struct msy_keyring ring = {.lock_fd = -1};
    assert_int_equal(msy_keyring_read(&ring, folder, MSY_KEY_WRITE, NULL), MESHSYNC_OK);
    return msy_keyring_unlock(&ring, &options, MSY_KEY_WRITE, NULL) == MESHSYNC_OK;
}

/* Checks and removes what the change has left. Returns whether the change took effect. */
static bool judge(struct change *change)
{
    const bool has_second = opens(VAULT_SECOND);
    const char *secret = has_second ? VAULT_SECOND : VAULT_FIRST;
    if (vault_info(folder).is_converting != 0) {
        vault_check(folder, secret, MESHSYNC_MODE_READ);
    }
    vault_check(folder, secret, MESHSYNC_MODE_WRITE);
    char copy[sizeof folder + sizeof "/converting"]; /* It would block the next conversion. */
    (void)snprintf(copy, sizeof copy, "%s/converting", folder);
    assert_int_equal(access(copy, F_OK), -1);
    const meshsync_key_info info = vault_info(folder);
    const struct msy_keys keys = vault_keys(folder, secret);
    assert_int_equal(info.is_converting, 0);
    assert_true(info.is_encrypted != 0 || change->from != VAULT_ENCRYPTED);
    assert_memory_equal(keys.seed, change->keys.seed, sizeof keys.seed);
    if (info.is_encrypted != 0) {
        assert_int_equal(vault_search(folder, VAULT_MARKER, strlen(VAULT_MARKER)), 0);
    }
    assert_int_equal(vault_search(folder, keys.seed, sizeof keys.seed) == 0, info.is_protected);
    const bool changed =
        change->run == meshsync_encrypt
            ? memcmp(keys.store_key, change->keys.store_key, sizeof keys.store_key) != 0
        : change->from == VAULT_PLAIN ? info.is_protected != 0
                                      : has_second;
    change->outcomes[changed] += 1;
    api_remove(place);
    return changed;
}

/* Nothing happens between two calls, so it is enough to kill before each. */
static void try_kills(struct change *change, uint64_t stride)
{
    int ended = 1;
    for (uint64_t n = tries_begin(stride); ended != 0; n += stride) {
        new_place();
        assert_true(disk_rebuild_cached(change->disk, change->begun, place));
        const pid_t child = fork();
        if (child == 0) {
            interpose_kill_at(place, 2 * n - 1);
            _exit(run(change, NULL) == MESHSYNC_OK ? 0 : 1);
        }
        assert_int_equal(waitpid(child, &ended, 0), child);
        assert_true(ended == 0 || (WIFSIGNALED(ended) && WTERMSIG(ended) == SIGKILL));
        assert_true(judge(change) || ended != 0);
    }
}

static void try_power_losses(struct change *change, uint64_t stride)
{
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    struct disk_fates fates = {0};
    const int32_t end = disk_events_count(change->disk);
    for (int32_t cut = end; cut >= change->begun;
         cut -= (int32_t)(cut == end ? tries_begin(stride) : stride)) {
        new_place();
        assert_true(disk_rebuild(change->disk, cut, &random, &fates, place));
        assert_true(judge(change) || cut < end);
    }
}

static void try_full_disks(struct change *change, uint64_t stride)
{
    meshsync_error error = {0};
    bool was_full = true;
    for (uint64_t n = tries_begin(stride); was_full; n += stride) {
        new_place();
        assert_true(disk_rebuild_cached(change->disk, change->begun, place));
        interpose_full_at(place, n);
        const meshsync_status status = run(change, &error);
        was_full = interpose_is_full();
        interpose_full_at("", 0);
        /* A store reports E_IO if it cannot overwrite space that it has reserved. */
        API_OK(was_full && (status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_IO) ? MESHSYNC_OK
                                                                                       : status);
        assert_true(judge(change) || status != MESHSYNC_OK);
    }
}

static void test_a_change(void **state)
{
    struct change *change = *state;
    const uint64_t stride = change->run == meshsync_encrypt ? number_of("MESHSYNC_STRIDE", 1) : 1;
    meshsync_error error = {0};
    new_place();
    API_OK(meshsync_node_close(vault_new(folder, change->from)));
    change->keys = vault_keys(folder, VAULT_FIRST);
    change->disk = disk_record(place, DISK_HONEST);
    change->begun = disk_events_count(change->disk);
    API_OK(run(change, &error));
    disk_stop();
    assert_true(judge(change));
    try_kills(change, stride);
    try_full_disks(change, stride);
    try_power_losses(change, stride);
    print_message("%u states as before, %u changed\n", change->outcomes[0], change->outcomes[1]);
    assert_true(change->outcomes[0] > 0);
    disk_free(change->disk);
}

static void test_creation_writes_no_key_in_the_clear(void **state)
{
    struct vault_secrets secrets = {.existing = VAULT_FIRST, .next = VAULT_FIRST};
    meshsync_options options = vault_options(folder, &secrets);
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    struct disk_fates fates = {0};
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    (void)state;
    new_place();
    options.encrypt = 1;
    struct disk *disk = disk_record(place, DISK_HONEST);
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_close(node));
    disk_stop();
    const struct msy_keys keys = vault_keys(folder, VAULT_FIRST);
    for (int32_t cut = 0; cut < 2 * disk_events_count(disk); cut++) {
        const struct disk_event *event = disk_event_at(disk, cut / 2);
        if (event->data != NULL) {
            assert_null(memmem(event->data, event->len, keys.seed, sizeof keys.seed));
            assert_null(memmem(event->data, event->len, keys.store_key, sizeof keys.store_key));
        }
        api_remove(place);
        new_place();
        assert_true(cut % 2 == 0 ? disk_rebuild_cached(disk, cut / 2, place)
                                 : disk_rebuild(disk, cut / 2, &random, &fates, place));
        API_OK(meshsync_node_open(&options, &node, &error));
        API_OK(meshsync_node_close(node));
    }
    api_remove(place);
    disk_free(disk);
}

int main(void)
{
    static struct change changes[] = {{.from = VAULT_PLAIN, .run = meshsync_key_protect},
                                      {.from = VAULT_ENCRYPTED, .run = meshsync_key_protect},
                                      {.from = VAULT_PROTECTED, .run = meshsync_key_unprotect},
                                      {.from = VAULT_PLAIN, .run = meshsync_encrypt},
                                      {.from = VAULT_ENCRYPTED, .run = meshsync_encrypt}};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_creation_writes_no_key_in_the_clear),
        {"setting a secret", test_a_change, NULL, NULL, &changes[0]},
        {"changing it", test_a_change, NULL, NULL, &changes[1]},
        {"removing it", test_a_change, NULL, NULL, &changes[2]},
        {"converting", test_a_change, NULL, NULL, &changes[3]},
        {"rekeying", test_a_change, NULL, NULL, &changes[4]},
    };
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
