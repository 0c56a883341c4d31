/* SPDX-License-Identifier: Apache-2.0 */
/* Tests contents in a client process. A child process owns site 1, and this one is its client. */
#include "unit/files/objects.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/entropy.h"

static meshsync_error error;
static meshsync_reference a, b, c;
static char *program, *tier_path;
static pid_t owner;

static int own(const char *path, const char *tier)
{
    meshsync_options options = api_options(path);
    meshsync_node *node = NULL;
    options.content_bytes_max = 8 * MIB;
    API_OK(meshsync_node_open(&options, &node, &error));
    if (tier != NULL) {
        (void)snprintf(objects.path, sizeof objects.path, "%s", tier);
        API_OK(meshsync_cold_attach(node, &objects_tier, &error));
    }
    assert_int_equal(prctl(PR_SET_PDEATHSIG, SIGKILL), 0);
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_share(node, 0, &error));
    return pause();
}

static void owner_start(void)
{
    char *arguments[] = {program, sites[1].path, tier_path, NULL};
    assert_int_equal(posix_spawn(&owner, program, NULL, NULL, arguments, environ), 0);
}

static void owner_kill(void)
{
    if (owner != 0) {
        (void)kill(owner, SIGKILL);
        (void)waitpid(owner, NULL, 0);
        owner = 0;
    }
}

static int setup(void **state)
{
    (void)sites_setup(state);
    tier_path = NULL;
    site_open(0);
    site_join(1, 0, MESHSYNC_WANT_ASK);
    site_close(1);
    owner_start();
    sites[1].options.mode = MESHSYNC_MODE_CLIENT;
    EVENTUALLY(meshsync_node_open(&sites[1].options, &sites[1].node, NULL) == MESHSYNC_OK);
    API_OK(meshsync_space_find(sites[1].node, "s", &sites[1].space, &error));
    site_connect(1, 0);
    return 0;
}

static int teardown(void **state)
{
    owner_kill();
    return sites_teardown(state);
}

static void a_client_waits_for_files_like_its_owner(void **state)
{
    meshsync_token token;
    (void)state;
    site_want(0, MESHSYNC_WANT_ASK, 0);
    site_bring(0, 1);
    site_put_random(1, "f", 1, 5000, &a);
    API_OK(meshsync_space_version(sites[1].space, &token, &error));
    API_OK(meshsync_wait_changes(sites[1].space, &token, 1, NULL, API_WAIT_MS, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "have the files", meshsync_wait(sites[1].space, &token, 1, 0, &error));
    SAYS(MESHSYNC_E_TIMEOUT, "have the files",
         meshsync_wait_commit(sites[1].space, &token, 1, 0, &error));
    site_want(0, MESHSYNC_WANT_ALL, 0);
    API_OK(meshsync_wait_commit(sites[1].space, &token, 1, API_WAIT_MS, &error));
    assert_true(site_has(0, &a));
}

static void a_client_reads_fetches_and_writes(void **state)
{
    meshsync_content_report report = {.size = sizeof report};
    (void)state;
    site_put_random(0, "large", 1, 3 * MIB, &a);
    site_put_random(0, "small", 2, 5000, &b);
    site_settle(0, 1);
    site_check(1, &a, 1, 3 * MIB);
    site_damage(1, &a);
    site_check(1, &a, 1, 3 * MIB);
    API_OK(meshsync_content_save(sites[1].space, &b.value, sites_scratch("f"), &patient, &error));
    sites_check_file(sites_scratch("f"), 2, 5000);
    assert_int_equal(site_info(1, &b, MESHSYNC_CONTENT_HOLDERS)->holders_count, 1);
    site_put_random(1, "streamed", 3, 2 * MIB, &a);
    site_put_random(1, "buffered", 4, 5000, &b);
    sites_write_file(sites_scratch("f"), 5, LARGE);
    API_OK(meshsync_content_add(sites[1].space, sites_scratch("f"), NULL, &c, &error));
    API_OK(meshsync_put(sites[1].space, "r", meshsync_bytes_of("added"), &c.value, NULL, &error));
    API_OK(meshsync_content_wait(sites[1].space, NULL, 1, &patient, &error));
    API_OK(meshsync_content_verify(sites[1].space, NULL, &report, &error));
    assert_true(report.count == 5 && report.damaged == 0);
    owner_kill();
    for (int i = 0; i < 2; i++) {
        site_check(i, &a, 3, 2 * MIB);
        site_check(i, &b, 4, 5000);
        site_check(i, &c, 5, LARGE);
        assert_int_equal(site_status(i)->count, 5);
    }
}

static void a_client_uses_the_cold_tier_of_its_owner(void **state)
{
    meshsync_cold_status cold = {.size = sizeof cold};
    meshsync_reference files[6];
    (void)state;
    owner_kill();
    (void)snprintf(objects.path, sizeof objects.path, "%s", sites_scratch("objects"));
    assert_int_equal(mkdir(objects.path, 0700), 0);
    tier_path = objects.path;
    owner_start();
    EVENTUALLY(meshsync_cold_flush(sites[1].space, &patient, NULL) == MESHSYNC_OK);
    for (uint64_t i = 0; i < 6; i++) {
        site_put_random(1, (char[]){(char)('a' + i), '\0'}, i, 3 * MIB, &files[i]);
    }
    API_OK(meshsync_cold_flush(sites[1].space, &patient, &error));
    API_OK(meshsync_cold_get_status(sites[1].space, &cold, &error));
    assert_true(cold.state == MESHSYNC_COLD_READY && cold.bytes == 18 * MIB);
    for (uint64_t i = 0; i < 6; i++) {
        site_check(1, &files[i], i, 3 * MIB);
    }
    site_connect(1, 0);
    site_bring(1, 0);
    API_OK(site_erase(1, "a", &error));
    API_OK(meshsync_cold_flush(sites[1].space, &patient, &error));
    assert_true(objects_bytes() < 16 * MIB);
}

static int32_t kill_while_waiting(void *user, const meshsync_content_progress *progress)
{
    (void)user;
    (void)progress;
    owner_kill();
    return 0;
}

static void a_waiting_client_notices_that_the_owner_has_died(void **state)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .progress = kill_while_waiting};
    meshsync_content *content = NULL;
    size_t got = 0;
    (void)state;
    site_put_random(0, "f", 1, LARGE, &a);
    site_put_random(0, "g", 2, 5000, &b);
    site_bring(0, 1);
    site_close(0);
    assert_int_equal(kill(owner, SIGSTOP), 0);
    assert_int_equal(waitpid(owner, NULL, WUNTRACED), owner);
    SAYS(MESHSYNC_E_TIMEOUT, "does not answer",
         meshsync_content_fetch(sites[1].space, &a.value, 1, &hasty, &error));
    assert_int_equal(kill(owner, SIGCONT), 0);
    API_OK(meshsync_content_open(sites[1].space, &a.value, &options, &content, &error));
    SAYS(MESHSYNC_E_UNREACHABLE, "no process owns",
         meshsync_content_read(content, 0, c.bytes, 1, &got, &error));
    owner_start();
    site_open(0);
    EVENTUALLY(meshsync_peer_add(sites[1].node, sites[0].address, NULL) == MESHSYNC_OK);
    site_check(1, &a, 1, LARGE);
    site_close(1);
    sites[1].options.mode = MESHSYNC_MODE_READ;
    site_open(1);
    site_check(1, &a, 1, LARGE);
    SAYS(MESHSYNC_E_READ_ONLY, "as a client",
         meshsync_content_save(sites[1].space, &b.value, sites_scratch("g"), NULL, &error));
}

static void a_timeout_ends_the_wait_for_an_owner(void **state)
{
    (void)state;
    site_put_random(0, "f", 1, 5000, &a);
    site_close(1);
    sites[1].options.busy_wait_ms = API_WAIT_MS;
    site_open(1);
    owner_kill();
    SAYS(MESHSYNC_E_TIMEOUT, "no process shares",
         meshsync_content_fetch(sites[1].space, &a.value, 1, &hasty, &error));
}

static void a_sync_fails_if_the_owner_lost_the_files(void **state)
{
    meshsync_status status = MESHSYNC_OK;
    (void)state;
    API_OK(meshsync_space_create(sites[1].node, "fresh", &sites[1].space, &error));
    site_put_random(1, NULL, 1, 5000, &a);
    owner_kill();
    API_FAILS(MESHSYNC_E_UNREACHABLE, meshsync_content_sync(sites[1].space, &error));
    owner_start();
    EVENTUALLY((status = meshsync_content_sync(sites[1].space, &error)) != MESHSYNC_E_UNREACHABLE);
    SAYS(MESHSYNC_E_STATE, "add them again", status);
    site_put_random(1, NULL, 1, 5000, &a);
    API_OK(meshsync_content_sync(sites[1].space, &error));
    owner_kill();
    site_check(1, &a, 1, 5000);
}

enum { READERS = 8, SHARDS = 28, READ_BYTES = 50000 };
static meshsync_reference shards[SHARDS];
static uint8_t *shard_bytes; /* Each shard is a prefix of these. */

struct reader {
    pthread_t thread;
    struct msy_prng prng;
    meshsync_error error;
    uint8_t bytes[READ_BYTES];
};

static size_t shard_len(size_t shard)
{
    return shard % 7 == 0 ? 2 * MIB + shard : 400 * KIB + shard;
}

static void *read_shards(void *user)
{
    struct reader *reader = (struct reader *)user;
    bool is_ok = true;
    for (int i = 0; i < 30 && is_ok; i++) {
        const size_t shard = (size_t)msy_prng_below(&reader->prng, SHARDS);
        size_t at = (size_t)msy_prng_below(&reader->prng, shard_len(shard) - 4 * READ_BYTES);
        meshsync_content *content = NULL;
        is_ok = meshsync_content_open(sites[1].space, &shards[shard].value, &patient, &content,
                                      &reader->error) == MESHSYNC_OK;
        for (size_t k = 0, got = 0; k < 4 && is_ok; k++, at += got) {
            is_ok = meshsync_content_read(content, at, reader->bytes, READ_BYTES, &got,
                                          &reader->error) == MESHSYNC_OK &&
                    memcmp(reader->bytes, shard_bytes + at, READ_BYTES) == 0;
        }
        meshsync_content_close(content);
    }
    return is_ok ? NULL : reader;
}

static void eight_readers_share_a_cache_of_half_the_data(void **state)
{
    static struct reader readers[READERS];
    void *failed[READERS];
    (void)state;
    shard_bytes = sites_bytes(1, 3 * MIB);
    for (size_t i = 0; i < SHARDS; i++) {
        const char key[] = {(char)('A' + i), '\0'};
        site_put(0, key, shard_bytes, shard_len(i), &shards[i]);
    }
    site_bring(0, 1);
    for (size_t i = 0; i < READERS; i++) {
        msy_prng_init(&readers[i].prng, i);
        assert_int_equal(pthread_create(&readers[i].thread, NULL, read_shards, &readers[i]), 0);
    }
    for (size_t i = 0; i < READERS; i++) {
        assert_int_equal(pthread_join(readers[i].thread, &failed[i]), 0);
    }
    for (size_t i = 0; i < READERS; i++) {
        assert_string_equal(readers[i].error.message, "");
        assert_null(failed[i]);
    }
    assert_true(site_status(1)->stored_bytes <= 8 * MIB &&
                site_status(1)->received_bytes > 12 * MIB);
}

struct waiter {
    int site;
    atomic_bool is_waiting;
    meshsync_status status;
};

static int32_t note_waiting(void *user, const meshsync_content_progress *progress)
{
    (void)progress;
    atomic_store(&((struct waiter *)user)->is_waiting, true);
    return 0;
}

static void *wait_for_a(void *user)
{
    struct waiter *waiter = (struct waiter *)user;
    const meshsync_content_options options = {
        .size = sizeof options, .progress = note_waiting, .user = user};
    waiter->status = meshsync_content_fetch(sites[waiter->site].space, &a.value, 1, &options, NULL);
    return NULL;
}

static void closing_a_node_ends_its_waits(void **state)
{
    (void)state;
    site_open(2);
    site_put_random(2, NULL, 1, 5000, &a);
    for (int i = 0; i < 2; i++) {
        struct waiter waiter = {.site = i};
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, wait_for_a, &waiter), 0);
        EVENTUALLY(atomic_load(&waiter.is_waiting));
        site_close(i);
        assert_int_equal(pthread_join(thread, NULL), 0);
        assert_int_equal(waiter.status, MESHSYNC_E_CANCELLED);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_timeout_ends_the_wait_for_an_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(a_client_waits_for_files_like_its_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(a_client_reads_fetches_and_writes, setup, teardown),
        cmocka_unit_test_setup_teardown(a_waiting_client_notices_that_the_owner_has_died, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_client_uses_the_cold_tier_of_its_owner, setup, teardown),
        cmocka_unit_test_setup_teardown(a_sync_fails_if_the_owner_lost_the_files, setup, teardown),
        cmocka_unit_test_setup_teardown(eight_readers_share_a_cache_of_half_the_data, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(closing_a_node_ends_its_waits, setup, teardown),
    };
    program = argv[0];
    return argc > 1 ? own(argv[1], argv[2]) : cmocka_run_group_tests(tests, NULL, NULL);
}
