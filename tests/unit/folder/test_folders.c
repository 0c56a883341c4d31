/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that folders on real nodes follow their users and each other, and lose no saved version. */
#include "unit/folder/folder_kit.h"

#include <pthread.h>
#include <time.h>

#include <meshsync/content.h>

#include "node/node.h"
#include "tries.h"

enum { LARGE = 1100000 };

static meshsync_error error;

static void expect_trees(const char *tree)
{
    hosts_settle();
    assert_string_equal(user_tree(A), tree != NULL ? tree : user_tree(B));
    assert_string_equal(user_tree(B), user_tree(A));
    assert_string_equal(host_item(B, MESHSYNC_FOLDER_PROBLEM), "");
}

static struct stat stat_of(int host, const char *path)
{
    struct stat found;
    assert_int_equal(fstatat(hosts[host].fd, path, &found, AT_SYMLINK_NOFOLLOW), 0);
    return found;
}

static void set_mtime(int host, const char *path, time_t seconds)
{
    const struct timespec times[2] = {{seconds, 0}, {seconds, 0}};
    assert_int_equal(utimensat(hosts[host].fd, path, times, 0), 0);
}

static void write_many(int host, const char *directory, int count)
{
    for (int i = 0; i < count; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "%s/%d", directory, i);
        user_write_sized(host, path, path, i % 16 == 0 ? 200 : 0);
    }
}

static void put(const char *key, meshsync_value value)
{
    API_OK(meshsync_put(hosts[A].space, "f", meshsync_bytes_of(key), &value, NULL, &error));
}

/* Leaves B's version at the path, and A's in a conflict copy. */
static void make_conflict(const char *path)
{
    host_close(B);
    user_write(A, path, "from A");
    host_sync(A);
    user_write(B, path, "from B");
    host_connect(B);
    expect_trees(NULL);
    assert_string_equal(user_read(A, path), "from B");
    assert_string_equal(user_read(B, host_item(A, MESHSYNC_FOLDER_CONFLICT)), "from A");
}

static void test_every_kind_of_change(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write_sized(A, "d/e/large", "1", LARGE);
    user_write_sized(A, "tiny", "2", 0);
    user_write(A, "x", "3");
    set_mtime(A, "x", -1000);
    assert_int_equal(mkdirat(hosts[A].fd, "empty", 0777) | symlinkat("../x", hosts[A].fd, "d/l"),
                     0);
    expect_trees("d/e/large=1\nd/l->../x\nempty/\ntiny=2\nx=3\n");
    assert_int_equal(stat_of(B, "x").st_mtime, -1000);
    assert_int_equal(host_info(B).files, 4);

    const ino_t inode = stat_of(A, "d/e/large").st_ino;
    user_rename(B, "d", "moved");
    user_remove(B, "empty");
    user_write(B, "empty", "4");
    user_remove(B, "x");
    user_write(B, "x/y", "5");
    assert_int_equal(fchmodat(hosts[B].fd, "tiny", 04700, 0), 0);
    expect_trees("empty=4\nmoved/e/large=1\nmoved/l->../x\ntiny=2\nx/y=5\n");
    assert_int_equal(stat_of(A, "moved/e/large").st_ino, inode);
    assert_int_equal(stat_of(A, "tiny").st_mode & 07100, 0100);

    user_remove(A, "moved");
    user_write(A, "moved", "6");
    user_remove(A, "x/y");
    user_write(A, "tiny", "7");
    expect_trees("empty=4\nmoved=6\ntiny=7\nx/\n");
    assert_int_equal(stat_of(B, "tiny").st_mode & 07777, 0700);

    host_add(A, (meshsync_folder_options){.all_modes = 1});
    host_add(B, (meshsync_folder_options){.all_modes = 1});
    hosts_settle();
    const mode_t before = stat_of(B, "moved").st_mode;
    assert_int_equal(fchmodat(hosts[A].fd, "moved", 0460, 0), 0);
    hosts_settle();
    assert_int_equal(stat_of(B, "moved").st_mode & 07777, before & 0460); /* Never wider. */
}

static void test_conflicts(void **state)
{
    (void)state;
    hosts_begin(2);
    make_conflict("t.csv");
    const char *copy = host_item(A, MESHSYNC_FOLDER_CONFLICT);
    assert_memory_equal(copy, "t (conflict 2", 13);
    assert_string_equal(copy + strlen("t (conflict 2026-12-21 14.03"), " A).csv");
    user_remove(A, copy);
    expect_trees("t.csv=from B\n");

    make_conflict("u");
    user_rename(B, host_item(B, MESHSYNC_FOLDER_CONFLICT), "u");
    expect_trees("t.csv=from B\nu=from A\n");

    make_conflict("v");
    user_write(B, host_item(B, MESHSYNC_FOLDER_CONFLICT), "edited");
    expect_trees(NULL);
    assert_int_equal(host_info(A).conflicts, 1);
    assert_string_equal(user_read(A, host_item(A, MESHSYNC_FOLDER_CONFLICT)), "from B");
    user_remove(A, "v");
    expect_trees("t.csv=from B\nu=from A\nv=from B\n");

    host_close(B);
    user_remove(A, "t.csv");
    user_write(B, "t.csv", "outlives");
    user_write(A, "u", "outlives");
    user_remove(B, "u");
    user_write(A, "v", "same");
    user_write(B, "v", "same");
    user_write(A, "w", "file");
    user_write(B, "w/x", "below");
    host_open(B);
    host_sync(B);
    host_connect(B);
    expect_trees(NULL);
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_CONFLICT)), "file");
    user_remove(A, "w");
    expect_trees("t.csv=outlives\nu=outlives\nv=same\nw=file\n");
}

static void test_a_full_copy_joins_without_a_commit(void **state)
{
    char path[API_PATH_BYTES_MAX];
    (void)state;
    hosts_begin(2);
    write_many(A, "d", 20);
    make_conflict("c.txt");
    const uint64_t changes = host_changes(A);
    API_OK(meshsync_folder_remove(hosts[B].space, "f", &error));
    assert_false(user_sees(B, ".meshsync"));
    host_add(B, (meshsync_folder_options){0});
    expect_trees(NULL);

    /* Without its state, as after a restore, the node must first learn what its peers have. */
    host_close(B);
    api_join(path, hosts[B].home, "folders");
    api_remove(path);
    host_open(B);
    host_add(B, (meshsync_folder_options){0});
    while (host_info(B).state == MESHSYNC_FOLDER_SYNCING) {
        API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_folder_sync(hosts[B].space, "f", 10, &error));
    }
    assert_int_equal(host_info(B).state, MESHSYNC_FOLDER_WAITING);
    host_connect(B);
    expect_trees(NULL);
    assert_int_equal(host_changes(A), changes);
    assert_int_equal(host_info(B).conflicts, 1);
}

static void test_a_key_named_like_a_conflict_copy(void **state)
{
    (void)state;
    hosts_begin(2);
    make_conflict("x");
    char *name = strdup(host_item(A, MESHSYNC_FOLDER_CONFLICT));
    put(name, meshsync_value_string("key\n#"));
    expect_trees(NULL);
    assert_string_equal(user_read(B, name), "key");
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_CONFLICT)), "from A");
    free(name);
}

static void test_a_sparse_terabyte(void **state)
{
    const off_t size = (off_t)1 << 40;
    (void)state;
    hosts_begin(2);
    const int fd = openat(hosts[A].fd, "sparse", O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
    assert_int_equal(pwrite(fd, "end", 3, size - 3), 3);
    assert_int_equal(close(fd), 0);
    hosts_settle();
    assert_int_equal(stat_of(B, "sparse").st_size, size);
    assert_true(stat_of(B, "sparse").st_blocks < 8192);
}

static void test_a_lost_content_store(void **state)
{
    (void)state;
    hosts_begin(2);
    host_close(B);
    user_write(A, "x", "1");
    set_mtime(A, "x", 1000);
    host_sync(A);
    host_close(A);
    user_remove(A, "../na/content");
    host_connect(A);
    host_connect(B);
    expect_trees("x=1\n");
}

static _Atomic int saves_at, saves_left, saves_made;
static _Atomic bool saves_by_renaming;

static void save_meanwhile(bool is_after)
{
    /* The folder threads of both nodes call this, but one user makes one save at a time. */
    static pthread_mutex_t user = PTHREAD_MUTEX_INITIALIZER;
    char text[32];
    (void)is_after;
    (void)pthread_mutex_lock(&user);
    if (--saves_at <= 0 && saves_left-- > 0) {
        shim.on_rename = saves_left > 0 ? save_meanwhile : NULL;
        (void)snprintf(text, sizeof text, "save %d", ++saves_made);
        user_write_sized(B, saves_by_renaming ? "../temporary" : "x", text,
                         300 + 20 * (size_t)saves_left);
        if (saves_by_renaming) {
            user_rename(B, "../temporary", "x");
        }
    }
    (void)pthread_mutex_unlock(&user);
}

static void test_saving_during_every_exchange(void **state)
{
    (void)state;
    hosts_begin(2);
    for (int i = 0; i < 48; i++) {
        char text[32];
        const bool deletes = (i & 1) != 0;
        shim.is_basic = (i & 2) != 0;
        saves_by_renaming = (i & 4) != 0;
        saves_at = 1 + (i >> 3) % 2;
        saves_left = 1 + (i >> 4);
        user_write(A, "x", "synced");
        hosts_settle();
        const int before = saves_made;
        shim.on_rename = save_meanwhile;
        if (deletes) {
            user_remove(A, "x");
        } else {
            user_write(A, "x", "from A");
        }
        hosts_settle();
        shim.on_rename = NULL;
        expect_trees(NULL);
        (void)snprintf(text, sizeof text, "=save %d\n", saves_made);
        assert_true(saves_made > before ? strstr(user_tree(A), text) != NULL
                                        : deletes && (i & 8) != 0);
        /* One save before the exchange cannot have seen the other version. */
        assert_true(deletes || i >= 8 || strstr(user_tree(A), "=from A") != NULL);
        while (user_tree(A)[0] != 0) {
            char *path = strndup(user_tree(A), strcspn(user_tree(A), "="));
            user_remove(A, path);
            free(path);
            host_sync(A);
        }
    }
}

static void test_a_write_to_a_replaced_file_is_rescued(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write_sized(A, "x.log", "1", 0);
    hosts_settle();
    const int fd = openat(hosts[B].fd, "x.log", O_WRONLY | O_CLOEXEC);
    user_write(A, "x.log", "2");
    expect_trees("x.log=2\n");
    assert_int_equal(write(fd, "late\n#", 6), 6);
    assert_int_equal(close(fd), 0);
    expect_trees(NULL);
    assert_memory_equal(user_tree(A), "x (recovered ", 13);
    assert_non_null(strstr(user_tree(A), ").log=late\nx.log=2\n"));
}

static void test_a_transaction_appears_together(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write(A, "gone", "0");
    hosts_settle();
    host_close(A);
    user_write_sized(A, "config", "1", 0);
    user_write(A, "weights", "2");
    user_remove(A, "gone");
    host_open(A);
    host_sync(A);
    assert_int_equal(host_changes(A), 2);
    user_rename(A, "../a", "../away"); /* So that A cannot serve the weights. */
    host_connect(A);
    hosts_exchange();
    while (host_info(B).pending_files < 3) {
        API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_folder_sync(hosts[B].space, "f", 20, &error));
        assert_string_equal(user_tree(B), "gone=0\n");
    }
    host_close(B);
    host_connect(B);
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_folder_sync(hosts[B].space, "f", 300, &error));
    assert_string_equal(user_tree(B), "gone=0\n");
    user_rename(A, "../away", "../a");
    expect_trees("config=1\nweights=2\n");
}

static void test_an_unmounted_disk_deletes_nothing(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write(A, "x", "1");
    hosts_settle();
    user_rename(B, "../b", "../away");
    API_FAILS(MESHSYNC_E_STATE, meshsync_folder_sync(hosts[B].space, "f", API_WAIT_MS, &error));
    user_write(B, "../b/.meshsync/id", "of another disk");
    user_write(A, "y", "2");
    host_sync(A);
    host_close(B);
    host_connect(B);
    host_add(B, (meshsync_folder_options){0}); /* As a program does at every start. */
    hosts_exchange();
    API_FAILS(MESHSYNC_E_STATE, meshsync_folder_sync(hosts[B].space, "f", API_WAIT_MS, &error));
    assert_int_equal(host_info(B).state, MESHSYNC_FOLDER_UNMOUNTED);
    assert_false(user_sees(B, "../b/y"));
    user_remove(B, "../b");
    user_rename(B, "../away", "../b");
    expect_trees("x=1\ny=2\n");
}

static void test_the_delete_guard(void **state)
{
    uint64_t count = 0;
    (void)state;
    hosts_begin(2);
    write_many(A, "d", 120);
    user_write(A, "one", "1");
    hosts_settle();
    user_rename(A, "d", "e");
    user_remove(A, "one");
    expect_trees(NULL);
    for (int approves = 0; approves <= 1; approves++) {
        host_close(A);
        user_remove(A, "e");
        user_write(A, "new", "2");
        host_connect(A);
        hosts_settle();
        assert_int_equal(host_info(A).held_deletions, 120);
        assert_int_equal(host_info(B).files, 120 + approves); /* The new file waits. */
        API_OK((approves ? meshsync_folder_approve
                         : meshsync_folder_restore)(hosts[A].space, "f", NULL, &count, &error));
        assert_int_equal(count, 120);
        expect_trees(NULL);
        assert_int_equal(host_info(A).files, approves ? 1 : 121);
    }
    user_write(A, "new", "3");
    hosts_settle();
    API_OK(meshsync_folder_restore(hosts[B].space, "f", "e/1[67]", &count, &error));
    API_OK(meshsync_folder_restore(hosts[B].space, "f", "new", &count, &error));
    expect_trees("e/16=d/16\ne/17=d/17\nnew=2\n");
}

static void test_held_deletions_that_were_renames(void **state)
{
    (void)state;
    hosts_begin(1);
    write_many(A, "d", 120);
    host_sync(A);
    user_rename(A, "d", "../outside");
    host_sync(A);
    assert_int_equal(host_info(A).held_deletions, 120);
    user_write(A, "d", "in its place");
    host_sync(A);
    set_mtime(A, "d", 1000);
    host_sync(A);
    assert_string_equal(user_tree(A), "d=in its place\n");
    user_remove(A, "d");
    user_write(A, "d/new", "an overwrite is not held");
    user_rename(A, "../outside/0", "first");
    host_sync(A);
    assert_int_equal(host_info(A).held_deletions, 119);
    user_remove(A, "../outside/1");
    user_rename(A, "../outside", "e");
    host_sync(A);
    assert_int_equal(host_info(A).held_deletions, 0);
    assert_int_equal(host_info(A).files, 120);
}

/* More events than the folder or the kernel can hold, and more deletions than fit in a batch. */
static void test_overflow(void **state)
{
    const int count = (int)number_of("MESHSYNC_FILES", 8400);
    (void)state;
    hosts_begin(1);
    host_close(A);
    user_write(A, "d/0", "0");
    host_open(A);
    host_sync(A);
    write_many(A, "d", count);
    host_connect(A);
    /* meshsync_folder_sync() would scan. This waits only for what the events say. */
    API_OK(meshsync_folder_get(hosts[A].space, "f", NULL, NULL, &error));
    assert_true(host_info(A).files > (uint64_t)count - 10);
    host_sync(A);
    assert_int_equal(host_info(A).files, count);
    assert_true(__atomic_load_n(&api_own(hosts[A].node)->alloc.bytes_used, __ATOMIC_RELAXED) <
                64 << 20);
    user_rename(A, "d", "../outside");
    host_sync(A);
    assert_int_equal(host_info(A).held_deletions, count);
}

static void test_nothing_leads_out_of_the_folder(void **state)
{
    static const char *const keys[] = {"../outside/k", "/k",           "a//k",         "a/./k",
                                       "k/",           ".meshsync/id", "a/.MeshSync/k"};
    char outside[API_PATH_BYTES_MAX];
    for (int is_basic = 0; is_basic <= 1; is_basic++) {
        shim.is_basic = is_basic;
        hosts_begin(2);
        api_join(outside, hosts_root, "outside");
        user_write(A, "../outside/secret", "secret");
        user_write(A, "d/x", "1");
        assert_int_equal(symlinkat(outside, hosts[A].fd, "absolute") |
                             symlinkat("../outside", hosts[A].fd, "up") |
                             symlinkat("..", hosts[A].fd, "d/top") |
                             symlinkat("d/top/../outside", hosts[A].fd, "chain"),
                         0);
        for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
            put(keys[i], meshsync_value_string("k\n#"));
        }
        put("number", meshsync_value_int(1));
        hosts_settle();
        assert_string_equal(user_tree(B), "d/top->..\nd/x=1\n");
        assert_int_equal(host_info(B).problems, 11);

        host_add(B, (meshsync_folder_options){.all_links = 1});
        hosts_settle();
        assert_string_equal(user_read(B, "up/secret"), "secret");
        put("absolute/k", meshsync_value_string("k\n#"));
        put("up/secret", meshsync_value_string("k\n#"));
        hosts_settle();
        assert_string_equal(user_tree(A), user_tree(B));
        assert_true(S_ISDIR(stat_of(B, "up").st_mode));
        assert_string_equal(user_read(A, "../outside/secret"), "secret");
        assert_false(user_sees(A, "../outside/k"));
        (void)hosts_end(state);
    }
}

static void test_a_disk_that_folds_case(void **state)
{
    (void)state;
    shim.is_basic = true;
    hosts_begin(2);
    host_close(B);
    shim.folds = true;
    host_connect(B);
    user_write(A, "FOO", "1");
    hosts_settle();
    user_rename(A, "FOO", "foo");
    expect_trees("foo=1\n");
    user_rename(B, "foo", "Foo");
    expect_trees("Foo=1\n");
    user_write(A, "foo", "2");
    user_write(A, "D/x", "3");
    user_write(A, "d/x", "4");
    user_write(A, "d/y", "5");
    hosts_settle();
    assert_string_equal(user_tree(B),
                        "D/x=3\nD/x (name clash 1)=4\nD/y=5\nFoo=1\nfoo (name clash 1)=2\n");
    user_write(B, "foo (name clash 1)", "6");
    user_write(B, "D/y", "7");
    hosts_settle();
    assert_string_equal(user_tree(A), "D/x=3\nFoo=1\nd/x=4\nd/y=7\nfoo=6\n");
    user_remove(B, "D");
    user_remove(A, "Foo");
    expect_trees("foo=6\n");
}

static void test_writes_that_keep_the_mtime(void **state)
{
    (void)state;
    shim.lacks_watches = true;
    hosts_begin(2);
    /* Archives have fixed times, and clocks are set back. The ctime still changes. */
    for (int i = 0; i < 4; i++) {
        const char text[] = {(char)('0' + i), 0};
        user_write(A, "x", text);
        set_mtime(A, "x", i < 2 ? 4000000000 : 1000);
        hosts_settle();
        assert_string_equal(user_read(B, "x"), text);
    }
    /* With whole seconds and no ctime, only hashing tells two quick writes apart. */
    shim.lacks_ctime = true;
    time_t now = 0;
    for (int tries = 0; time(NULL) > now + 1; tries++) {
        assert_true(tries < 20);
        now = time(NULL);
        user_write(A, "x", "4");
        set_mtime(A, "x", now);
        host_sync(A);
    }
    const uint64_t changes = host_changes(A);
    user_write(A, "x", "5");
    set_mtime(A, "x", now);
    host_sync(A);
    assert_int_equal(host_changes(A), changes + 1);
}

static void test_long_names_and_paths(void **state)
{
    static char path[4092];
    (void)state;
    hosts_begin(2);
    for (int i = 0; i < 85; i++) {
        memcpy(path + 3 * i, "\xE8\xAA\x9E", 3);
    }
    make_conflict(path);
    assert_true(msy_utf8_valid(meshsync_bytes_of(host_item(A, MESHSYNC_FOLDER_CONFLICT))));
    for (size_t i = 0; i < sizeof path - 1; i++) {
        path[i] = i % 227 == 1 ? '/' : 'p';
    }
    user_write_sized(A, path, "longest", LARGE);
    static const size_t lengths[] = {4000, 479, 478};
    for (size_t i = 0; i < 3; i++) {
        path[lengths[i]] = 0;
        user_write(A, path, "long");
    }
    expect_trees(NULL);
    user_rename(B, "p", "q");
    expect_trees(NULL);
    assert_int_equal(host_info(A).files, 6);
    user_rename(B, "q", "beyond the limit");
    hosts_settle();
    assert_int_equal(host_info(B).problems, 1);
    user_remove(B, "beyond the limit");
    expect_trees(NULL);
    memset(path, 'n', 300);
    put(path, meshsync_value_string("k"));
    hosts_settle();
    assert_non_null(strstr(host_item(B, MESHSYNC_FOLDER_PROBLEM), "too long"));
}

static void test_ignored_files(void **state)
{
    (void)state;
    hosts_begin(2);
    host_add(B, (meshsync_folder_options){.ignore = "local/\n"});
    user_write(A, ".meshignore", "*.o");
    user_write(A, "d/a.o", "1");
    user_write(A, "d/a.c", "2");
    user_write(A, "local/x", "3");
    user_write(A, "later", "4");
    hosts_settle();
    assert_string_equal(user_tree(B), ".meshignore=*.o\nd/a.c=2\nlater=4\n");
    user_remove(B, "d");
    host_add(B, (meshsync_folder_options){.ignore = "later"});
    hosts_settle();
    assert_string_equal(user_tree(A), ".meshignore=*.o\nd/a.o=1\nlater=4\nlocal/x=3\n");
    user_remove(B, "later");
    user_remove(B, ".meshignore");
    host_add(B, (meshsync_folder_options){.reset = MESHSYNC_FOLDER_RESET_IGNORE});
    hosts_settle();
    assert_string_equal(user_tree(B), "later=4\nlocal/x=3\n");
    API_OK(meshsync_folder_publish(hosts[A].space, "f", NULL, NULL, &error));
    expect_trees("d/a.o=1\nlater=4\nlocal/x=3\n");
}

static void test_files_on_demand(void **state)
{
    const meshsync_content_rule rule = {
        .size = sizeof rule, .want = MESHSYNC_WANT_ASK, .pattern = "big/**"};
    uint64_t count = 0;
    (void)state;
    hosts_begin(2);
    API_OK(meshsync_content_set_rules(hosts[B].space, &rule, 1, &error));
    host_close(B);
    user_write(A, "big/1", "1");
    user_write(A, "big/2", "2");
    user_write(A, "small", "3");
    API_OK(
        meshsync_folder_release(hosts[A].space, "f", "big/1", &count, &error)); /* The only copy. */
    assert_int_equal(count, 1);
    host_connect(B);
    hosts_settle();
    assert_string_equal(user_tree(B), "small=3\n");
    assert_int_equal(host_info(B).absent_files, 2);
    API_OK(meshsync_folder_get(hosts[B].space, "f", "big", &count, &error));
    hosts_settle();
    user_write(A, "big/2", "4");
    user_write(A, "big/3", "5");
    hosts_settle();
    assert_string_equal(user_tree(B), "big/1=1\nbig/2=4\nsmall=3\n");
    API_OK(meshsync_folder_release(hosts[B].space, "f", "big/[12]", &count, &error));
    assert_string_equal(user_tree(B), "small=3\n");
    API_OK(meshsync_content_set_rules(hosts[B].space, NULL, 0, &error));
    hosts_settle();
    assert_string_equal(user_tree(B), "big/3=5\nsmall=3\n");
    assert_string_equal(user_tree(A), "big/2=4\nbig/3=5\nsmall=3\n");
}

static void test_a_reader_only_receives(void **state)
{
    (void)state;
    hosts_begin(2);
    const meshsync_grant grant = {
        sizeof grant, api_own(hosts[B].node)->id, MESHSYNC_ROLE_READER, 0, NULL, 0};
    API_OK(meshsync_access_grant(hosts[A].space, &grant, &error));
    user_write(A, "x", "1");
    user_write(A, "y", "2");
    hosts_settle();
    user_remove(B, "x");
    user_write(B, "y", "mine");
    user_write(A, "y", "3");
    hosts_settle();
    assert_string_equal(user_tree(B), "x=1\ny=mine\n");
    assert_true(host_info(B).receive_only && host_info(B).problems == 1);
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_folder_approve(hosts[B].space, "f", NULL, NULL, &error));
    user_remove(B, "y");
    expect_trees("x=1\ny=3\n");
}

static void test_a_removal_reverts_without_a_conflict(void **state)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    hosts_begin(3);
    memcpy(device, api_own(hosts[C].node)->id, sizeof device);
    user_write(A, "x", "good");
    hosts_settle();
    host_close(A);
    host_close(C);
    host_connect(C);
    user_write(C, "x", "bad");
    user_write(C, "y", "bad");
    hosts_settle();
    assert_string_equal(user_tree(B), "x=bad\ny=bad\n");
    host_close(C);
    host_open(A);
    API_OK(meshsync_access_revoke(hosts[A].space, device, MESHSYNC_REVOKE_DEVICE, &error));
    host_connect(A);
    expect_trees("x=good\n");
}

static void test_a_snapshot_install_adds_no_conflict(void **state)
{
    meshsync_compact_report report = {.size = sizeof report};
    (void)state;
    hosts_begin(2);
    write_many(A, "d", 4);
    hosts_settle();
    host_close(B);
    user_remove(A, "d/0");
    for (int i = 0; i < 4; i++) {
        user_write(A, "d/1", i % 2 == 0 ? "draft" : "final");
        host_sync(A);
    }
    /* The changes that B lacks must be a larger download than the snapshot. */
    api_collections(hosts[A].space);
    for (int i = 0; i < 300; i++) {
        api_put(hosts[A].space, "k", "obsolete");
    }
    host_close(A);
    host_open(A);
    API_OK(meshsync_space_compact(hosts[A].space, NULL, &report, &error));
    assert_true(report.changes > 0);
    host_connect(A);
    user_write(B, "d/2", "offline");
    host_connect(B);
    hosts_settle();
    struct msy_store_txn *txn = NULL;
    API_OK(msy_node_begin_read(api_own(hosts[B].node), &txn, &error));
    const uint32_t copy = msy_space_in(txn, 1);
    msy_node_end_read(txn);
    assert_int_not_equal(copy, 1); /* An install gives the space a new number. */
    user_write(B, "d/3", "afterwards");
    expect_trees("d/1=final\nd/2=offline\nd/3=afterwards\n");
}

static void test_erased_files_leave_no_old_version(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("secret");
    const meshsync_erasure erasure = {sizeof erasure, "f", &(meshsync_path){&key, 1}, 1, NULL, 0};
    (void)state;
    hosts_begin(2);
    user_write(A, "other", "kept");
    for (int i = 0; i < 4; i++) {
        user_write_sized(i % 2, "secret", "secret", (size_t)i * 100);
        hosts_settle();
    }
    user_remove(A, "other");
    hosts_settle();
    API_OK(meshsync_erase(hosts[A].space, &erasure, NULL, &error));
    assert_string_equal(user_tree(A), "");
    assert_int_equal(unlinkat(hosts[A].fd, ".meshsync/old", AT_REMOVEDIR), 0);
    hosts_exchange();
    API_OK(meshsync_erase(hosts[B].space, NULL, NULL, &error));
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_OLD)), "kept");
    user_remove(B, host_item(B, MESHSYNC_FOLDER_OLD));
    assert_int_equal(unlinkat(hosts[B].fd, ".meshsync/old", AT_REMOVEDIR), 0);
    expect_trees("");
}

static void test_an_expired_file_stays_until_it_is_deleted(void **state)
{
    const meshsync_policy policy = {.size = sizeof policy, .ttl_ms = 1};
    const meshsync_feed_options options = {.size = sizeof options, .collection = "f"};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    (void)state;
    hosts_begin(2);
    API_OK(meshsync_collection_set_policy(hosts[A].space, "f", &policy, &error));
    user_write(A, "x", "1");
    host_sync(A);
    assert_true(user_sees(A, "x") || host_changes(A) > 1);
    API_OK(meshsync_feed_open(hosts[A].space, &options, &feed, &error));
    while (event.type != MESHSYNC_EVENT_DELETE) {
        API_OK(meshsync_feed_next(feed, API_WAIT_MS, &event, &error));
    }
    expect_trees("");
}

static void test_adding_and_leaving(void **state)
{
    static meshsync_folder_info info = {.size = sizeof info};
    static const char *const overlapping[] = {".", "a", "a/in/side", "na/x"};
    char path[API_PATH_BYTES_MAX];
    (void)state;
    hosts_begin(1);
    for (size_t i = 0; i < 4; i++) {
        api_join(path, hosts_root, overlapping[i]);
        API_FAILS(MESHSYNC_E_EXISTS, meshsync_folder_add(hosts[A].space, "g", path, NULL, &error));
    }
    api_collections(hosts[A].space);
    api_join(path, hosts_root, "a2/new/");
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_folder_add(hosts[A].space, "f", path, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_folder_add(hosts[A].space, "c", path, NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_folder_sync(hosts[A].space, "g", 0, &error));
    API_OK(meshsync_folder_add(hosts[A].space, "g", path, NULL, &error));
    user_write(A, "x", "1");
    host_close(A);
    host_open(A);
    host_sync(A);
    API_OK(meshsync_folder_at(hosts[A].space, 1, &info, &error));
    assert_string_equal(strrchr(info.directory, '/'), "/new");
    API_FAILS(MESHSYNC_E_END, meshsync_folder_at(hosts[A].space, 2, &info, &error));
    API_OK(meshsync_space_leave(hosts[A].space, MESHSYNC_LEAVE_DISCARD, &error));
    assert_string_equal(user_tree(A), "x=1\n");
    assert_false(user_sees(A, ".meshsync"));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_every_kind_of_change, hosts_end),
        cmocka_unit_test_teardown(test_conflicts, hosts_end),
        cmocka_unit_test_teardown(test_a_full_copy_joins_without_a_commit, hosts_end),
        cmocka_unit_test_teardown(test_a_key_named_like_a_conflict_copy, hosts_end),
        cmocka_unit_test_teardown(test_a_sparse_terabyte, hosts_end),
        cmocka_unit_test_teardown(test_a_lost_content_store, hosts_end),
        cmocka_unit_test_teardown(test_saving_during_every_exchange, hosts_end),
        cmocka_unit_test_teardown(test_a_write_to_a_replaced_file_is_rescued, hosts_end),
        cmocka_unit_test_teardown(test_a_transaction_appears_together, hosts_end),
        cmocka_unit_test_teardown(test_an_unmounted_disk_deletes_nothing, hosts_end),
        cmocka_unit_test_teardown(test_the_delete_guard, hosts_end),
        cmocka_unit_test_teardown(test_held_deletions_that_were_renames, hosts_end),
        cmocka_unit_test_teardown(test_overflow, hosts_end),
        cmocka_unit_test_teardown(test_nothing_leads_out_of_the_folder, hosts_end),
        cmocka_unit_test_teardown(test_a_disk_that_folds_case, hosts_end),
        cmocka_unit_test_teardown(test_writes_that_keep_the_mtime, hosts_end),
        cmocka_unit_test_teardown(test_long_names_and_paths, hosts_end),
        cmocka_unit_test_teardown(test_ignored_files, hosts_end),
        cmocka_unit_test_teardown(test_files_on_demand, hosts_end),
        cmocka_unit_test_teardown(test_a_reader_only_receives, hosts_end),
        cmocka_unit_test_teardown(test_a_removal_reverts_without_a_conflict, hosts_end),
        cmocka_unit_test_teardown(test_a_snapshot_install_adds_no_conflict, hosts_end),
        cmocka_unit_test_teardown(test_erased_files_leave_no_old_version, hosts_end),
        cmocka_unit_test_teardown(test_an_expired_file_stays_until_it_is_deleted, hosts_end),
        cmocka_unit_test_teardown(test_adding_and_leaving, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
