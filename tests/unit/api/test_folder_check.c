/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a node in a restricted environment either starts or reports the problem. A new node
 * must not be created where a node was lost or where a disk is not mounted.
 */
#include "encrypted.h"
#include "unit/api/api_kit.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <mntent.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PLACE_MAP_BYTES = 1 << 20 };

static int place_told[2]; /* Pipes between a writer and a reader. */
static int place_go[2];

/* ---- What the system says, as a test wants it: these stand before the C library's ---- */

static int32_t place_magic; /* Of every file system; 0: what it is. */
static bool place_no_maps;  /* Of files, shared: as some remote file systems. */
static char place_fstab[API_PATH_BYTES_MAX];

int statfs(const char *path, struct statfs *found)
{
    int result = (int)syscall(SYS_statfs, path, found);
    if (result == 0 && place_magic != 0) {
        found->f_type = place_magic;
    }
    return result;
}

/* Called by LMDB's library. */
__attribute__((visibility("default"))) void *mmap(void *at, size_t len, int protection, int flags,
                                                  int fd, off_t offset)
{
    if (place_no_maps && (flags & MAP_SHARED) != 0) {
        errno = ENODEV;
        return MAP_FAILED;
    }
    return (void *)syscall(SYS_mmap, at, len, protection, flags, fd, offset);
}

FILE *setmntent(const char *path, const char *type)
{
    return fopen(strcmp(path, "/etc/fstab") == 0 && place_fstab[0] != '\0' ? place_fstab : path,
                 type);
}

static void place_write(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* In a child, which is given the folder: its result, 0 when all went well. */
static int place_child(int (*act)(const char *folder), const char *folder)
{
    int status = 0;
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        _exit(act(folder));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* ---- Descriptors ---- */

static int place_without_descriptors(const char *folder)
{
    meshsync_options options = api_options(folder);
    meshsync_node *node = NULL;
    meshsync_error error = {0};
    char target[API_PATH_BYTES_MAX];
    for (int fd = 0; fd < 3; fd++) {
        (void)close(fd);
    }
    if (meshsync_node_open(&options, &node, &error) != MESHSYNC_OK ||
        meshsync_node_start(node, &error) != MESHSYNC_OK ||
        meshsync_node_listen(node, "127.0.0.1:0", NULL, &error) != MESHSYNC_OK) {
        return 1;
    }
    for (int fd = 0; fd < 3; fd++) {
        char name[32];
        (void)snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
        ssize_t len = readlink(name, target, sizeof target);
        if (len != 9 || memcmp(target, "/dev/null", 9) != 0) {
            return 2;
        }
    }
    return meshsync_node_close(node) == MESHSYNC_OK ? 0 : 3;
}

/* What the host prints would be written into the store, and closing a socket with such a number
 * ends the process. */
static void test_closed_descriptors(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    assert_int_equal(place_child(place_without_descriptors, folder), 0);
    api_remove(folder);
}

/* ---- Address space ---- */

static int place_in_little(const char *folder, rlim_t bytes)
{
    const struct rlimit limit = {bytes, bytes};
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_error error = {0};
    meshsync_stats stats = {.size = sizeof stats};
    char text[64] = "";
    options = test_options(folder);
    if (setrlimit(RLIMIT_AS, &limit) != 0) {
        return 1;
    }
    if (meshsync_node_open(&options, &node, &error) != MESHSYNC_OK) {
        return error.status == MESHSYNC_E_NO_MEMORY && strstr(error.message, "ulimit -v") != NULL
                   ? 10
                   : 2;
    }
    meshsync_space *space = NULL;
    if (meshsync_space_find(node, "s", &space, &error) != MESHSYNC_OK ||
        meshsync_node_stats(node, &stats) != MESHSYNC_OK) {
        return 3;
    }
    api_get(space, "k", text);
    api_put(space, "k", "w");
    bool good = strcmp(text, "v") == 0 && stats.store_bytes_max <= stats.store_map_bytes &&
                stats.store_map_bytes < bytes;
    return meshsync_node_close(node) == MESHSYNC_OK && good ? 0 : 4;
}

static int place_in_16_gb(const char *folder)
{
    return place_in_little(folder, (rlim_t)16 << 30);
}

static int place_in_1_gb(const char *folder)
{
    return place_in_little(folder, (rlim_t)1 << 30);
}

static void test_little_address_space(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    (void)state;
#ifdef __SANITIZE_ADDRESS__
    skip(); /* Its shadow needs more than any limit. */
#endif
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    api_put(api_space(node), "k", "v");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    assert_int_equal(place_child(place_in_16_gb, folder), 0);
    node = api_open(folder);
    meshsync_space *space = NULL;
    assert_int_equal(meshsync_space_find(node, "s", &space, NULL), MESHSYNC_OK);
    api_put(space, "k", "v");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    assert_int_equal(place_child(place_in_1_gb, folder), 0);
    /* A store that has no room: the file is longer than the limit. */
    char data[API_PATH_BYTES_MAX];
    api_join(data, folder, "data.mdb");
    assert_int_equal(truncate(data, (off_t)2 << 30), 0);
    assert_int_equal(place_child(place_in_1_gb, folder), 10);
    api_remove(folder);
}

/* Reads beside a writer who makes the store larger than this map, by more than it may be. */
static int place_grown(const char *folder)
{
    const struct rlimit limit = {(rlim_t)16 << 30, (rlim_t)16 << 30};
    meshsync_options options = api_options(folder);
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_error error = {0};
    char text[64] = "";
    options.mode = MESHSYNC_MODE_READ;
    options.store_map_bytes = PLACE_MAP_BYTES;
    options.store_bytes_max = 0;
    if (setrlimit(RLIMIT_AS, &limit) != 0 ||
        meshsync_node_open(&options, &node, &error) != MESHSYNC_OK ||
        meshsync_space_find(node, "s", &space, &error) != MESHSYNC_OK) {
        return 1;
    }
    if (write(place_told[1], "x", 1) != 1 || read(place_go[0], text, 1) != 1) {
        return 2;
    }
    for (int i = 0; i < 3; i++) {
        meshsync_snapshot *snapshot = NULL;
        if (meshsync_snapshot_open(space, &snapshot, &error) != MESHSYNC_OK) {
            return 3;
        }
        meshsync_snapshot_close(snapshot);
    }
    return meshsync_node_close(node) == MESHSYNC_OK ? 0 : 4;
}

static void test_a_reader_in_little_space(void **state)
{
    static uint8_t bytes[PLACE_MAP_BYTES];
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_options options;
    char folder[API_PATH_BYTES_MAX];
    char byte = 0;
    int status = 0;
    (void)state;
#ifdef __SANITIZE_ADDRESS__
    skip(); /* Its shadow needs more than any limit. */
#endif
    api_folder(folder);
    assert_int_equal(meshsync_node_close(api_open(folder)), MESHSYNC_OK);
    assert_int_equal(pipe(place_told) | pipe(place_go), 0);
    options = test_options(folder); /* A map of 64 GiB. */
    API_OK(meshsync_node_open(&options, &node, &error));
    meshsync_space *space = api_space(node);
    API_OK(meshsync_node_close(node));
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        _exit(place_grown(folder));
    }
    assert_int_equal(read(place_told[0], &byte, 1), 1);
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_space_find(node, "s", &space, &error));
    for (int i = 0; i < 4; i++) {
        const char key[2] = {(char)('a' + i), '\0'};
        const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = {bytes, sizeof bytes}};
        API_OK(meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, &error));
    }
    assert_int_equal(write(place_go[1], "x", 1), 1);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

/* ---- New nodes ---- */

static void place_refused(const char *folder, const char *words)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_options options = api_options(folder);
    assert_int_equal(meshsync_node_open(&options, &node, &error), MESHSYNC_E_STATE);
    assert_non_null(strstr(error.message, words));
    options.create = 2;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_close(node));
    options.create = 1; /* And from then on it is a node like others. */
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_node_close(node));
}

static void test_a_lost_node(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    assert_int_equal(meshsync_node_close(api_open(folder)), MESHSYNC_OK);
    api_join(path, folder, "data.mdb");
    assert_int_equal(unlink(path), 0);
    assert_int_equal(meshsync_node_close(api_open(folder)), MESHSYNC_OK); /* The key is there. */
    assert_int_equal(unlink(path), 0);
    api_join(path, folder, "identity.key");
    assert_int_equal(unlink(path), 0);
    place_refused(folder, "an earlier node");
    api_remove(folder);
}

static void test_a_missing_disk(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char table[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    char text[2 * API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    api_join(table, folder, "fstab");
    api_join(path, folder, "disk");
    assert_int_equal(mkdir(path, 0700), 0);
    (void)snprintf(text, sizeof text,
                   "# A table\n/dev/sda1 / ext4 defaults 0 1\nUUID=1 none swap sw 0 0\n"
                   "/dev/sdb1 %s ext4 noauto 0 2\n",
                   path);
    place_write(table, text);
    (void)snprintf(place_fstab, sizeof place_fstab, "%s", table);
    place_refused(path, "nothing is mounted at");
    api_join(path, folder, "disk-of-another-name");
    assert_int_equal(meshsync_node_close(api_open(path)), MESHSYNC_OK);
    place_fstab[0] = '\0';
    api_join(text, folder, "disk");
    api_remove(text);
    api_remove(folder);
}

static void test_a_remote_file_system(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    place_magic = NFS_SUPER_MAGIC;
    place_refused(folder, "NFS");
    api_remove(folder);
    api_folder(folder);
    place_magic = V9FS_MAGIC; /* Only under gVisor is this type local. */
    place_refused(folder, "9p");
    place_magic = 0;
    api_remove(folder);
}

static void test_a_file_system_without_maps(void **state)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    char folder[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    meshsync_options options = api_options(folder);
    place_no_maps = true;
    assert_int_equal(meshsync_node_open(&options, &node, &error), MESHSYNC_E_IO);
    place_no_maps = false;
    assert_non_null(strstr(error.message, "use a local disk"));
    assert_int_equal(meshsync_node_close(api_open(folder)),
                     MESHSYNC_OK); /* Nothing is left over. */
    api_remove(folder);
}

static void test_no_folder_above(void **state)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    char folder[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    (void)state;
    api_folder(folder);
    api_join(path, folder, "missing/node");
    meshsync_options options = api_options(path);
    assert_int_equal(meshsync_node_open(&options, &node, &error), MESHSYNC_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "the folder above it is missing"));
    const meshsync_options home = api_options("~/node");
    assert_int_equal(meshsync_node_open(&home, &node, &error), MESHSYNC_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "replace ~ with"));
    api_join(path, folder, "link");
    assert_int_equal(symlink("missing", path), 0); /* As to a folder on a disk. */
    assert_int_equal(meshsync_node_open(&options, &node, &error), MESHSYNC_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "leads to a folder that is missing"));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_closed_descriptors),
        cmocka_unit_test(test_little_address_space),
        cmocka_unit_test(test_a_reader_in_little_space),
        cmocka_unit_test(test_a_lost_node),
        cmocka_unit_test(test_a_missing_disk),
        cmocka_unit_test(test_a_remote_file_system),
        cmocka_unit_test(test_a_file_system_without_maps),
        cmocka_unit_test(test_no_folder_above),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
