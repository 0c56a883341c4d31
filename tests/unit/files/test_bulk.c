/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that site 1 stages the exact files of site 0, fetches no byte that it has, and keeps no
 * second copy: as an owner, as a client, and with an encrypted store. */
#include "unit/files/sites.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "encrypted.h"
#include "files/bulk.h"
#include "files/files.h"
#include "fs/fs.h"

enum { FILES_MAX = 64, OVERHEAD = 32 * KIB };

static meshsync_error error;
static struct msy_bulk_file files[FILES_MAX];
static meshsync_reference references[FILES_MAX];
static uint64_t seeds[FILES_MAX];
static struct msy_bulk_fetch fetch;
static char *program, old_path[2 * API_PATH_BYTES_MAX];
static pid_t owner;

static meshsync_status get(void *user, uint64_t index, struct msy_bulk_file *file)
{
    (void)user;
    *file = files[index];
    return MESHSYNC_OK;
}

static int own(const char *path)
{
    const meshsync_options options = api_options(path);
    meshsync_node *node = NULL;
    assert_int_equal(prctl(PR_SET_PDEATHSIG, SIGKILL), 0);
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_share(node, 0, &error));
    return pause();
}

static int setup(void **state)
{
    const char *kind = *state;
    (void)sites_setup(state);
    (void)umask(027);
    site_open(0);
    if (strcmp(kind, "encrypted") == 0) {
        test_encrypt(&sites[1].options);
    }
    sites[1].options.content_bytes_max = strcmp(kind, "tight") == 0 ? MIB : 0;
    site_join(1, 0, MESHSYNC_WANT_ASK);
    if (strcmp(kind, "client") == 0) {
        char *arguments[] = {program, sites[1].path, NULL};
        site_close(1);
        assert_int_equal(posix_spawn(&owner, program, NULL, NULL, arguments, environ), 0);
        sites[1].options.mode = MESHSYNC_MODE_CLIENT;
        EVENTUALLY(meshsync_node_open(&sites[1].options, &sites[1].node, NULL) == MESHSYNC_OK);
        API_OK(meshsync_space_find(sites[1].node, "s", &sites[1].space, &error));
        site_connect(1, 0);
    }
    (void)snprintf(old_path, sizeof old_path, "%s", sites_scratch("old"));
    fetch = (struct msy_bulk_fetch){.dir_fd = open(sites_scratch(""), O_RDONLY | O_CLOEXEC),
                                    .get = get};
    return 0;
}

static int teardown(void **state)
{
    if (owner != 0) {
        (void)kill(owner, SIGKILL);
        (void)waitpid(owner, NULL, 0);
        owner = 0;
    }
    (void)close(fetch.dir_fd);
    return sites_teardown(state);
}

static struct msy_bulk_file *offer(uint64_t seed, size_t len)
{
    const unsigned index = (unsigned)fetch.count++;
    struct msy_bulk_file *file = &files[index];
    struct msy_reference reference;
    *file = (struct msy_bulk_file){.is_executable = index % 2 == 1};
    (void)snprintf(file->name, sizeof file->name, "staged-%u", index);
    site_put_random(0, file->name, seed, len, &references[index]);
    assert_true(msy_reference_decode(references[index].value.bytes, &reference));
    file->root = reference.root;
    memcpy(file->data, sites_bytes(seed, len), reference.data.len);
    seeds[index] = seed;
    return file;
}

/* Stages and checks all files, and returns the bytes that this has received. */
static uint64_t stage(void)
{
    site_settle(0, 1);
    const uint64_t before = site_status(1)->received_bytes;
    API_OK(msy_bulk_fetch(sites[1].space, &fetch, &patient, &error));
    for (uint64_t i = 0; i < fetch.count; i++) {
        struct stat found;
        sites_check_file(sites_scratch(files[i].name), seeds[i], files[i].root.size);
        assert_int_equal(lstat(sites_scratch(files[i].name), &found), 0);
        assert_int_equal(found.st_mode, S_IFREG | (files[i].is_executable ? 0750 : 0640));
        assert_int_equal(found.st_nlink, 1);
    }
    return site_status(1)->received_bytes - before;
}

static void files_arrive_once_and_leave_no_copy(void **state)
{
    static const size_t sizes[] = {0, 128, 129, 5000, 16 * KIB, 300 * KIB, MIB, LARGE};
    uint64_t bytes = 0;
    (void)state;
    for (size_t i = 0; i < 44; i++) {
        bytes += offer(i, i < 8 ? sizes[i] : 20 * KIB)->root.size;
    }
    (void)offer(7, LARGE);
    assert_in_range(stage(), bytes - 128, bytes + OVERHEAD);
    assert_int_equal(site_status(1)->count, 0);
    assert_in_range(site_status(1)->stored_bytes, 0, bytes / 10);
    /* A repetition replaces only what is torn or missing. */
    sites_write_file(sites_scratch(files[5].name), 99, 300 * KIB);
    assert_int_equal(unlink(sites_scratch(files[9].name)), 0);
    assert_in_range(stage(), 320 * KIB, 320 * KIB + OVERHEAD);
}

static struct msy_content_root write_old(uint64_t seed, size_t len)
{
    struct msy_alloc alloc;
    struct msy_cstore_added added;
    msy_alloc_init(&alloc, NULL, NULL, SIZE_MAX);
    sites_write_file(old_path, seed, len);
    const int fd = msy_fs_open_user(AT_FDCWD, old_path, O_RDONLY);
    API_OK(msy_bulk_hash(&alloc, fd, NULL, &added, &error));
    msy_fs_close(fd);
    return added.root;
}

static void an_old_file_saves_bytes_unless_it_was_edited(void **state)
{
    (void)state;
    struct msy_bulk_file *grown = offer(1, 2 * MIB + 50 * KIB);
    grown->old_root = write_old(1, 2 * MIB);
    grown->old_path = old_path;
    assert_in_range(stage(), 40 * KIB, 300 * KIB);
    assert_int_equal(site_status(1)->count, 0);
    struct msy_bulk_file *renamed = offer(1, 2 * MIB);
    renamed->old_root = renamed->root;
    renamed->old_path = old_path;
    assert_in_range(stage(), 0, OVERHEAD);
    sites_check_file(old_path, 1, 2 * MIB);
    (void)write_old(2, 2 * MIB);
    assert_int_equal(unlink(sites_scratch(grown->name)), 0);
    assert_int_equal(unlink(sites_scratch(renamed->name)), 0);
    assert_true(stage() >= 2 * MIB);
}

static void an_interrupted_fetch_continues(void **state)
{
    meshsync_content *content = NULL;
    size_t got = 0;
    (void)state;
    (void)offer(1, 3 * MIB);
    site_settle(0, 1);
    API_OK(meshsync_content_open(sites[1].space, &references[0].value, &patient, &content, &error));
    API_OK(meshsync_content_read(content, 0, sites_bytes(0, 2 * MIB), 2 * MIB, &got, &error));
    meshsync_content_close(content);
    site_close(0);
    SAYS(MESHSYNC_E_TIMEOUT, "timed out", msy_bulk_fetch(sites[1].space, &fetch, &hasty, &error));
    site_close(1);
    site_open(0);
    site_open(1);
    site_connect(1, 0);
    /* The rest arrives and is damaged on the disk, which moving the file must not hide. */
    API_OK(meshsync_content_fetch(sites[1].space, &references[0].value, 1, &patient, &error));
    assert_in_range(site_status(1)->received_bytes, 1, MIB + OVERHEAD);
    site_damage(1, &references[0]);
    assert_true(stage() > 0);
    assert_int_equal(site_status(1)->count, 0);
}

static void a_retained_content_outlives_its_working_file(void **state)
{
    struct msy_cstore_added added;
    bool is_kept = true;
    (void)state;
    (void)offer(1, LARGE);
    (void)offer(2, 100 * KIB);
    (void)stage();
    API_OK(msy_bulk_is_kept(sites[1].space, &files[0].root, &is_kept, &error));
    assert_false(is_kept);
    site_want(1, MESHSYNC_WANT_ALL, 0);
    for (int round = 0; round < 2; round++) {
        sites_write_file(sites_scratch(files[0].name), 3, LARGE);
        sites_write_file(sites_scratch(files[1].name), 4, 100 * KIB);
        assert_in_range(stage(), 0, OVERHEAD);
    }
    const struct msy_content_root root = write_old(5, LARGE);
    const int fd = msy_fs_open_user(AT_FDCWD, old_path, O_RDONLY);
    API_OK(msy_bulk_add(sites[1].space, fd, NULL, &added, &error));
    msy_fs_close(fd);
    API_OK(meshsync_content_sync(sites[1].space, &error));
    API_OK(msy_bulk_is_kept(sites[1].space, &root, &is_kept, &error));
    assert_true(is_kept);
}

/* A killed fetch leaves its loans behind. */
static void a_borrowed_file_does_not_satisfy_a_rule(void **state)
{
    struct msy_cstore_added added;
    struct msy_cstore *store = NULL;
    meshsync_space *space = NULL;
    (void)state;
    (void)offer(1, LARGE);
    site_settle(0, 1);
    const struct msy_content_root root = write_old(1, LARGE);
    const struct msy_cstore_source source = {.fd = msy_fs_open_user(AT_FDCWD, old_path, O_RDONLY),
                                             .in_place = old_path,
                                             .borrowed = &root};
    API_OK(msy_check_space(sites[1].space, &space, &error));
    API_OK(msy_files_store(space, false, &store, &error));
    API_OK(msy_cstore_add_file(store, &source, &added, &error));
    msy_fs_close(source.fd);
    site_want(1, MESHSYNC_WANT_ALL, 0);
    site_settle(0, 1);
    site_close(0);
    (void)write_old(2, LARGE);
    site_check(1, &references[0], 1, LARGE);
}

static void files_may_exceed_the_cache(void **state)
{
    meshsync_reference newer;
    (void)state;
    (void)offer(1, 2 * MIB);
    (void)offer(2, 2 * MIB);
    for (uint64_t i = 0; i < 12; i++) {
        (void)offer(3 + i, 150 * KIB);
    }
    site_settle(0, 1);
    site_put_random(0, files[1].name, 0, 200, &newer);
    (void)stage();
    assert_int_equal(site_status(1)->count, 0);
}

#define AS(kind, name)                                                                             \
    {                                                                                              \
#name " (" kind ")", name, setup, teardown, (char[])                                       \
        {                                                                                          \
            kind                                                                                   \
        }                                                                                          \
    }

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        AS("owner", files_arrive_once_and_leave_no_copy),
        AS("client", files_arrive_once_and_leave_no_copy),
        AS("encrypted", files_arrive_once_and_leave_no_copy),
        AS("owner", an_old_file_saves_bytes_unless_it_was_edited),
        AS("client", an_old_file_saves_bytes_unless_it_was_edited),
        AS("encrypted", an_old_file_saves_bytes_unless_it_was_edited),
        AS("owner", an_interrupted_fetch_continues),
        AS("client", a_retained_content_outlives_its_working_file),
        AS("owner", a_borrowed_file_does_not_satisfy_a_rule),
        AS("tight", files_may_exceed_the_cache),
    };
    program = argv[0];
    return argc > 1 ? own(argv[1]) : cmocka_run_group_tests(tests, NULL, NULL);
}
