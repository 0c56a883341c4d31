/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that no path leads a cursor out of its tree, and that entries are installed whole. Each
 * test runs with openat2(), without it, and with the settings of a pull. */
#include "unit/api/api_kit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "confined/confined.h"
#include "folder/names.h"
#include "fs/fs.h"

static char folder[API_PATH_BYTES_MAX];
static int around, tree, base; /* `around` holds the directories "tree" and "outside". */
static struct msy_confined at;

static int set_up(void **state)
{
    at = *(const struct msy_confined *)*state;
    api_folder(folder);
    around = open(folder, O_RDONLY | O_DIRECTORY);
    assert_int_equal(mkdirat(around, "tree", 0777) | mkdirat(around, "outside", 0777), 0);
    tree = openat(around, "tree", O_RDONLY | O_DIRECTORY);
    base = at.top != NULL ? around : tree;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    assert_int_equal(msy_confined_end(&at), 0);
    assert_int_equal(unlinkat(around, "outside", AT_REMOVEDIR), 0); /* It is still empty. */
    assert_int_equal(close(tree) | close(around), 0);
    api_remove(folder);
    return 0;
}

static int install(const char *path, const char *text, enum msy_confined_put how)
{
    (void)unlinkat(around, "staged", 0);
    assert_int_equal(msy_confined_stage(around, "staged", 0600, msy_key_name(text), false), 0);
    const int failure = msy_confined_seek(&at, base, path, true);
    return failure == 0 ? msy_confined_put(&at, around, "staged", how) : failure;
}

static void expect(const char *path, const char *text)
{
    char found[16] = "";
    size_t len = 0;
    const int fd = openat(tree, path, O_RDONLY | O_NOFOLLOW);
    assert_int_equal(msy_fs_read(fd, found, sizeof found - 1, &len), 0);
    assert_string_equal(found, text);
    msy_fs_close(fd);
}

static void test_names_stay_inside(void **state)
{
    (void)state;
    char absolute[API_PATH_BYTES_MAX];
    api_join(absolute, folder, "outside/f");
    const char *const paths[] = {"..",     "../outside/f", "d/..",          "d/../../outside/f",
                                 absolute, ".../../f",     ".meshsync/old", "d/.MeshSync.tmp"};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        at.may_create =
            strstr(paths[i], "..") != NULL || paths[i] == absolute ? NULL : msy_file_path_is_safe;
        assert_int_equal(install(paths[i], "1", MSY_CONFINED_REPLACE), EINVAL);
    }
    assert_int_equal(msy_confined_seek(&at, base, "d/f", false), ENOENT);
    assert_int_equal(msy_confined_seek(&at, base, "../outside", false), EINVAL);
    assert_int_equal(install("..a/.../b..", "1", MSY_CONFINED_ADD), 0);
    expect("..a/.../b..", "1");
}

static void test_links_are_not_followed(void **state)
{
    (void)state;
    assert_int_equal(install("d/file", "1", MSY_CONFINED_ADD), 0);
    assert_int_equal(symlinkat("../../outside", tree, "d/out") | symlinkat("d", tree, "in") |
                         symlinkat("../outside/f", tree, "last"),
                     0);
    assert_int_equal(install("d/out/new/f", "1", MSY_CONFINED_REPLACE), ENOTDIR);
    assert_true(!at.crosses_mounts || strcmp(at.directory, "d/out") == 0);
    assert_int_equal(install("d/out/f", "1", MSY_CONFINED_REPLACE), ENOTDIR);
    assert_int_equal(install("in/f", "1", MSY_CONFINED_REPLACE), ENOTDIR);
    assert_int_equal(install("d/file/f", "1", MSY_CONFINED_REPLACE), ENOTDIR);
    assert_int_equal(msy_confined_stage(tree, "last", 0600, msy_key_name("1"), false), EEXIST);
    assert_int_equal(install("last", "1", MSY_CONFINED_ADD), EEXIST);
    assert_int_equal(install("last", "2", MSY_CONFINED_REPLACE), 0);
    expect("last", "2");
}

static void test_a_directory_becomes_a_link(void **state)
{
    (void)state;
    assert_int_equal(msy_confined_seek(&at, base, "d/f", true), 0);
    assert_int_equal(renameat(tree, "d", tree, "moved") | symlinkat("../outside", tree, "d"), 0);
    assert_int_equal(install("d/f", "1", MSY_CONFINED_ADD), 0);
    expect("moved/f", "1");
    assert_int_equal(msy_confined_end(&at), 0);
    assert_int_equal(install("d/f", "1", MSY_CONFINED_ADD), ENOTDIR);
}

static void test_only_a_trusted_top_is_a_link(void **state)
{
    (void)state;
    assert_int_equal(symlinkat("tree", around, "link"), 0);
    at.top = "link";
    base = around;
    assert_int_equal(install("d/f", "1", MSY_CONFINED_ADD), ENOTDIR);
    at.follows_top = true;
    assert_int_equal(install("d/f", "1", MSY_CONFINED_ADD), 0);
    expect("d/f", "1");
}

static void test_adding_keeps_a_file(void **state)
{
    (void)state;
    assert_int_equal(install("a/b/f", "old", MSY_CONFINED_ADD_PRIVATE), 0);
    assert_int_equal(install("a/b/f", "new", MSY_CONFINED_ADD_PRIVATE), EEXIST);
    assert_int_equal(install("a/b/f", "new", MSY_CONFINED_ADD), EEXIST);
    expect("a/b/f", "old");
    assert_int_equal(install("a/f", "other", MSY_CONFINED_ADD), 0);
    expect("a/f", "other");
}

static void test_copies(void **state)
{
    (void)state;
    struct msy_alloc alloc;
    char target[16] = "";
    msy_alloc_init(&alloc, NULL, NULL, 0);
    assert_int_equal(install("f", "bytes", MSY_CONFINED_ADD), 0);
    assert_int_equal(msy_confined_stage(tree, "l", S_IFLNK, msy_key_name("../outside/f"), false),
                     0);
    assert_int_equal(msy_confined_copy(&alloc, tree, "l", tree, "copy", true), 0);
    assert_true(readlinkat(tree, "copy", target, sizeof target - 1) > 0);
    assert_string_equal(target, "../outside/f");
    assert_int_equal(msy_confined_copy(&alloc, tree, "f", tree, "copy", true), 0);
    expect("copy", "bytes");
}

int main(void)
{
    static struct msy_confined settings[] = {
        {.sync = MSY_CONFINED_SYNC_NOTHING},
        {.lacks_openat2 = true},
        {.top = "tree", .crosses_mounts = true, .sync = MSY_CONFINED_SYNC_DIRECTORIES}};
    int failures = 0;
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
#define TEST(name) cmocka_unit_test_prestate_setup_teardown(name, set_up, tear_down, &settings[i])
        const struct CMUnitTest tests[] = {
            TEST(test_names_stay_inside),          TEST(test_links_are_not_followed),
            TEST(test_a_directory_becomes_a_link), TEST(test_only_a_trusted_top_is_a_link),
            TEST(test_adding_keeps_a_file),        TEST(test_copies),
        };
        failures += cmocka_run_group_tests(tests, NULL, NULL);
    }
    return failures;
}
