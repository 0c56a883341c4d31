/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests opening one data directory several times, in one process and in forked children. Readers
 * must always be allowed, and a surviving child must hold none of its parent's resources.
 */
#include "unit/api/api_kit.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static meshsync_status open_to_read(const char *folder, meshsync_node **node, meshsync_error *error)
{
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    return meshsync_node_open(&options, node, error);
}

/* OK when a new node for reading finds "v" at "k". */
static meshsync_status reads(const char *folder)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    char text[64] = "";
    meshsync_status status = open_to_read(folder, &node, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_space_find(node, "s", &space, &error);
    }
    if (status == MESHSYNC_OK) {
        api_get(space, "k", text);
        status = strcmp(text, "v") == 0 ? meshsync_node_close(node) : MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

static void test_one_process(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    char text[64];
    meshsync_node *readers[2] = {NULL, NULL};
    meshsync_space *spaces[2];
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    api_put(space, "k", "v");
    for (int i = 0; i < 2; i++) {
        API_OK(open_to_read(folder, &readers[i], &error));
        API_OK(meshsync_space_find(readers[i], "s", &spaces[i], &error));
    }
    for (int round = 0; round < 20; round++) {
        char value[2] = {(char)('a' + round), '\0'};
        api_put(space, "k", value);
        for (int i = 0; i < 2; i++) {
            api_get(spaces[i], "k", text);
            assert_string_equal(text, value);
        }
    }
    API_OK(meshsync_node_close(readers[0]));
    api_put(space, "k", "last"); /* The other reader's locks are still there. */
    api_get(spaces[1], "k", text);
    assert_string_equal(text, "last");
    API_OK(meshsync_node_close(node));
    api_get(spaces[1], "k", text);
    assert_string_equal(text, "last");
    node = api_open(folder);
    API_OK(meshsync_node_close(node));
    API_OK(meshsync_node_close(readers[1]));
    api_remove(folder);
}

static void test_child_reads(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    int result = 0;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    api_put(api_space(node), "k", "v");
    for (int forked = 0; forked < 2; forked++) {
        pid_t child = fork();
        assert_true(child >= 0);
        if (child == 0) {
            if (forked == 1) {
                meshsync_process_forked();
            }
            _exit(reads(folder) == MESHSYNC_OK && meshsync_node_close(node) == MESHSYNC_E_FORKED
                      ? 0
                      : 1);
        }
        assert_int_equal(waitpid(child, &result, 0), child);
        assert_true(WIFEXITED(result) && WEXITSTATUS(result) == 0);
    }
    meshsync_process_forked(); /* In the parent this does nothing. */
    meshsync_error error = {0};
    meshsync_node *second = NULL;
    meshsync_options options = api_options(folder);
    API_FAILS(MESHSYNC_E_STORE_LOCKED, meshsync_node_open(&options, &second, &error));
    assert_int_equal(reads(folder), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

struct pipes {
    int said[2];  /* From the processes; at its end all of them are gone. */
    int lives[2]; /* The processes live until this is closed. */
};

static void live_on(const struct pipes *pipes)
{
    char nothing;
    (void)close(pipes->lives[1]);
    while (read(pipes->lives[0], &nothing, 1) < 0 && errno == EINTR) {
    }
    _exit(0);
}

/* A process that has the folder open, with a worker that was forked from it. */
static void trainer(const char *folder, int32_t mode, const struct pipes *pipes)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX] = "";
    meshsync_error error = {0};
    meshsync_options options = api_options(folder);
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    options.mode = mode;
    bool good = meshsync_node_open(&options, &node, &error) == MESHSYNC_OK &&
                meshsync_space_find(node, "s", &space, &error) == MESHSYNC_OK &&
                meshsync_snapshot_open(space, &snapshot, &error) == MESHSYNC_OK;
    if (good && mode == MESHSYNC_MODE_WRITE) {
        good = meshsync_node_start(node, &error) == MESHSYNC_OK &&
               meshsync_node_listen(node, "127.0.0.1:0", address, &error) == MESHSYNC_OK;
    }
    if (good && fork() == 0) {
        meshsync_process_forked();
        good = write(pipes->said[1], address, sizeof address) == sizeof address;
    }
    if (good) {
        live_on(pipes);
    }
    _exit(1);
}

/* Kills a trainer whose worker lives on; address is where it listened. */
static void kill_trainer(const char *folder, int32_t mode, struct pipes *pipes, char *address)
{
    int result = 0;
    assert_int_equal(pipe(pipes->said), 0);
    assert_int_equal(pipe(pipes->lives), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        trainer(folder, mode, pipes);
    }
    (void)close(pipes->said[1]);
    (void)close(pipes->lives[0]);
    assert_int_equal(read(pipes->said[0], address, MESHSYNC_ADDRESS_BYTES_MAX),
                     MESHSYNC_ADDRESS_BYTES_MAX);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, &result, 0), child);
}

static void end_worker(struct pipes *pipes)
{
    char nothing;
    (void)close(pipes->lives[1]);
    assert_int_equal(read(pipes->said[0], &nothing, 1), 0); /* It was there until now. */
    (void)close(pipes->said[0]);
}

static void test_worker_of_a_writer(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {0};
    struct pipes pipes;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    (void)api_space(node);
    API_OK(meshsync_node_close(node));
    kill_trainer(folder, MESHSYNC_MODE_WRITE, &pipes, address);
    node = api_open(folder);
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_listen(node, address, NULL, &error));
    API_OK(meshsync_node_close(node));
    end_worker(&pipes);
    api_remove(folder);
}

/* A child that is forked right after listening, before the loop has seen the socket. */
static void test_child_of_a_listener(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {0};
    struct pipes pipes;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_node_start_external(node, &error));
    API_OK(meshsync_node_listen(node, "127.0.0.1:0", address, &error));
    assert_int_equal(pipe(pipes.said), 0);
    assert_int_equal(pipe(pipes.lives), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        meshsync_process_forked();
        (void)write(pipes.said[1], "", 1);
        live_on(&pipes);
    }
    (void)close(pipes.said[1]);
    (void)close(pipes.lives[0]);
    char said;
    assert_int_equal(read(pipes.said[0], &said, 1), 1);
    API_OK(meshsync_node_close(node));
    node = api_open(folder);
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_listen(node, address, NULL, &error));
    API_OK(meshsync_node_close(node));
    end_worker(&pipes);
    assert_int_equal(waitpid(child, NULL, 0), child);
    api_remove(folder);
}

/* Until its exec, a child of posix_spawn() or vfork() has every descriptor. */
static void test_child_that_keeps_its_descriptors(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {0};
    struct pipes pipes;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    api_put(api_space(node), "k", "old");
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_listen(node, "127.0.0.1:0", address, &error));
    assert_int_equal(pipe(pipes.said), 0);
    assert_int_equal(pipe(pipes.lives), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        live_on(&pipes);
    }
    (void)close(pipes.said[1]);
    (void)close(pipes.lives[0]);
    API_OK(meshsync_node_close(node));
    node = api_open(folder);
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_listen(node, address, NULL, &error));
    meshsync_space *space = NULL;
    API_OK(meshsync_space_find(node, "s", &space, &error));
    api_put(space, "k", "v");
    assert_int_equal(reads(folder), MESHSYNC_OK);
    API_OK(meshsync_node_close(node));
    end_worker(&pipes);
    assert_int_equal(waitpid(child, NULL, 0), child);
    api_remove(folder);
}

/* Readers lock the data file far after its end. */
static bool is_read(const char *folder)
{
    char path[API_PATH_BYTES_MAX];
    struct flock lock = {
        .l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = (off_t)(INT64_C(1) << 62)};
    api_join(path, folder, "data.mdb");
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(fcntl(fd, F_OFD_GETLK, &lock), 0);
    (void)close(fd);
    return lock.l_type != F_UNLCK;
}

/* The writer would keep all that was ever written for a reader that is gone. */
static void test_worker_of_a_reader(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_node *reader = NULL;
    struct pipes pipes;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    (void)api_space(node);
    API_OK(meshsync_node_close(node));
    kill_trainer(folder, MESHSYNC_MODE_READ, &pipes, address);
    assert_false(is_read(folder));
    API_OK(open_to_read(folder, &reader, &error));
    assert_true(is_read(folder));
    API_OK(meshsync_node_close(reader));
    assert_false(is_read(folder));
    end_worker(&pipes);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_process),
        cmocka_unit_test(test_child_reads),
        cmocka_unit_test(test_worker_of_a_writer),
        cmocka_unit_test(test_child_of_a_listener),
        cmocka_unit_test(test_worker_of_a_reader),
        cmocka_unit_test(test_child_that_keeps_its_descriptors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
