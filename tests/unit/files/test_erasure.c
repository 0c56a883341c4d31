/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that erasure removes contents when a client process asks, when the owner is killed at any
 * sync or unlink, and when their reference is older than the index. */
#include "unit/files/sites.h"

#include <ftw.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node/files_hooks.h"
#include "node/node.h"

static meshsync_error error;
static meshsync_reference a, b, c;
static char *program;
static pid_t owner;
static const char *trigger; /* The owner counts calls while this file exists. */
static atomic_long calls_left;

static void count_call(void)
{
    if (trigger != NULL && access(trigger, F_OK) == 0 && atomic_fetch_sub(&calls_left, 1) == 1) {
        (void)kill(getpid(), SIGKILL);
    }
}

/* A kill loses no written byte, so nothing has to reach the disk. */
int fdatasync(int fd)
{
    (void)fd;
    count_call();
    return 0;
}

int unlinkat(int fd, const char *name, int flag)
{
    count_call();
    return (int)syscall(SYS_unlinkat, fd, name, flag);
}

static int own(char **argv)
{
    assert_int_equal(prctl(PR_SET_PDEATHSIG, SIGKILL), 0);
    trigger = argv[2];
    calls_left = strtol(argv[3], NULL, 10);
    meshsync_node *node = api_open(argv[1]);
    API_OK(meshsync_node_share(node, 0, &error));
    return pause();
}

static void become_client(unsigned calls)
{
    char path[API_PATH_BYTES_MAX];
    char count[16];
    char *arguments[] = {program, sites[0].path, path, count, NULL};
    (void)snprintf(path, sizeof path, "%s", sites_scratch("trigger"));
    (void)snprintf(count, sizeof count, "%u", calls);
    (void)unlink(path);
    site_close(0);
    assert_int_equal(posix_spawn(&owner, program, NULL, NULL, arguments, environ), 0);
    meshsync_options options = sites[0].options;
    options.mode = MESHSYNC_MODE_CLIENT;
    EVENTUALLY(meshsync_node_open(&options, &sites[0].node, NULL) == MESHSYNC_OK);
    API_OK(meshsync_space_find(sites[0].node, "s", &sites[0].space, &error));
}

static void become_owner(void)
{
    (void)kill(owner, SIGKILL);
    (void)waitpid(owner, NULL, 0);
    site_close(0);
    site_open(0);
}

static const uint8_t *needle;

static int search_file(const char *path, const struct stat *about, int type)
{
    static uint8_t bytes[2 * MIB];
    FILE *file = type == FTW_F && about->st_size > 0 ? fopen(path, "rb") : NULL;
    if (file == NULL) {
        return 0;
    }
    const size_t len = fread(bytes, 1, sizeof bytes, file);
    (void)fclose(file);
    return memmem(bytes, len, needle, 64) != NULL;
}

static bool is_on_disk(int site, uint64_t seed)
{
    char path[API_PATH_BYTES_MAX];
    api_join(path, site_status(site)->directory, "data");
    needle = sites_bytes(seed, 64);
    return ftw(path, search_file, 4) != 0;
}

static meshsync_status erase(const char *key)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    return meshsync_erase(sites[0].space, &erasure, NULL, &error);
}

static void a_client_cleans_erases_and_applies_bundles(void **state)
{
    meshsync_content_options options = {.size = sizeof options, .flags = MESHSYNC_ARCHIVE_CONTENT};
    meshsync_content_report report = {.size = sizeof report};
    meshsync_backup_info saved = {.size = sizeof saved};
    (void)state;
    site_open(0);
    become_client(0);
    site_put_random(0, "k", 1, 5000, &a);
    site_put_random(0, "k", 2, LARGE, &b);
    API_OK(meshsync_node_backup_with(sites[0].node, sites_scratch("backup"), &options, &saved,
                                     &error));
    assert_true(saved.files == 2 && is_on_disk(0, 1));
    API_OK(meshsync_bundle_create_with(sites[0].space, sites_scratch("bundle"), NULL, &options,
                                       NULL, &error));
    site_damage(0, &b);
    API_OK(meshsync_content_verify(sites[0].space, NULL, &report, &error));
    assert_false(site_has(0, &b));
    API_OK(meshsync_bundle_apply(sites[0].node, sites_scratch("bundle"), NULL, &error));
    site_check(0, &b, 2, LARGE);
    options.flags = MESHSYNC_CONTENT_DROP_REPLACED;
    API_OK(meshsync_content_clean(sites[0].space, &options, &report, &error));
    assert_true(report.count == 1 && !is_on_disk(0, 1) && is_on_disk(0, 2));
    API_OK(erase("k"));
    assert_false(is_on_disk(0, 2));
    become_owner();
}

static void a_killed_erasure_finishes_by_itself(void **state)
{
    static meshsync_reference found;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    meshsync_status status = MESHSYNC_E_IO;
    unsigned resumed = 0;
    (void)state;
    site_open(0);
    site_put_random(0, "neighbour", 1, 5000, &c);
    for (unsigned calls = 1; status != MESHSYNC_OK; calls++) {
        assert_true(calls < 100);
        site_put_random(0, "k", 100 + calls, LARGE, &a);
        site_put_random(0, "k", 200 + calls, 5000, &b);
        API_OK(meshsync_content_pin(sites[0].space, "pin", &a.value, 1, &error));
        become_client(calls);
        sites_write_file(sites_scratch("trigger"), 1, 1);
        status = erase("k");
        become_owner();
        if (meshsync_content_ready(sites[0].space, "r", &path, &found, NULL) == MESHSYNC_OK) {
            assert_int_not_equal(status, MESHSYNC_OK);
            site_check(0, &b, 200 + calls, 5000);
        } else {
            EVENTUALLY(!is_on_disk(0, 100 + calls) && !is_on_disk(0, 200 + calls));
            resumed += status != MESHSYNC_OK;
        }
        site_check(0, &c, 1, 5000);
        API_OK(erase("k"));
    }
    assert_true(resumed >= 3);
}

static void old_versions_are_erased_though_pinned_or_open(void **state)
{
    char path[API_PATH_BYTES_MAX];
    meshsync_content *content = NULL;
    (void)state;
    site_open(0);
    site_put_random(0, "k", 1, 5000, &a);
    site_put_random(0, "k", 2, LARGE, &b);
    api_put(sites[0].space, "k", "replaced");
    site_join(1, 0, MESHSYNC_WANT_ALL);
    site_settle(0, 1);
    site_close(1);
    api_join(path, sites[1].path, "content");
    if (access(path, F_OK) == 0) { /* A new index starts at the end of the log. */
        api_remove(path);
    }
    site_open(1);
    site_connect(1, 0);
    API_OK(meshsync_content_pin(sites[1].space, "pin", &a.value, 1, &error));
    API_OK(meshsync_content_open(sites[1].space, &b.value, NULL, &content, &error));
    site_check(1, &a, 1, 5000);
    site_check(1, &b, 2, LARGE);
    site_put_random(1, NULL, 3, 5000, &c);
    API_OK(meshsync_content_pin(sites[1].space, "uncommitted", &c.value, 1, &error));
    API_OK(erase("k"));
    EVENTUALLY(!is_on_disk(1, 1) && !is_on_disk(1, 2));
    site_check(1, &c, 3, 5000);
    meshsync_content_close(content);
}

static void *erase_in_thread(void *status)
{
    *(meshsync_status *)status = erase("k");
    return NULL;
}

static bool has_finished_erasure(void)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_token version;
    assert_int_equal(meshsync_snapshot_open(sites[0].space, &snapshot, NULL), MESHSYNC_OK);
    assert_int_equal(meshsync_snapshot_erased(snapshot, &version, NULL), MESHSYNC_OK);
    meshsync_snapshot_close(snapshot);
    return version.len > 0;
}

/* The commit is stopped between its check and the writer, while the erasure runs. */
static void a_commit_that_passed_its_check_keeps_the_bytes(void **state)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "copy", NULL);
    meshsync_status status = MESHSYNC_OK;
    meshsync_txn *txn = NULL;
    pthread_t thread;
    (void)state;
    site_open(0);
    site_put_random(0, "k", 1, 5000, &a);
    API_OK(meshsync_txn_begin(sites[0].space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &a.value, NULL, &error));
    meshsync_txn *inner = msy_handle_get(txn, MSY_HANDLE_TXN, &status, NULL);
    API_OK(msy_files_hooks.commit_begin(&inner->work, inner->space->number, &error));
    inner->has_references = false;
    assert_int_equal(pthread_create(&thread, NULL, erase_in_thread, &status), 0);
    EVENTUALLY(has_finished_erasure());
    for (int i = 0; i < 10; i++) { /* Gives the eraser its chance. */
        sites_pause();
    }
    assert_int_equal(meshsync_txn_commit(txn, NULL, NULL, NULL), MESHSYNC_OK);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(status == MESHSYNC_OK && site_has(0, &a));
    site_check(0, &a, 1, 5000);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        SITE_TEST(a_client_cleans_erases_and_applies_bundles),
        SITE_TEST(a_commit_that_passed_its_check_keeps_the_bytes),
        SITE_TEST(a_killed_erasure_finishes_by_itself),
        SITE_TEST(old_versions_are_erased_though_pinned_or_open),
    };
    program = argv[0];
    return argc > 3 ? own(argv) : cmocka_run_group_tests(tests, NULL, NULL);
}
