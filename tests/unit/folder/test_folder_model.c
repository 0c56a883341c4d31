/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that folders converge and keep every version that no user knowingly replaced, whatever the
 * users do, however the hosts are partitioned, and wherever a process is killed or a disk is full.
 * The nodes run in a child process, and the users work between its runs.
 */
#include "unit/folder/folder_kit.h"

#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include "base/entropy.h"
#include "encrypted.h"
#include "tries.h"

enum { ROUNDS = 14, VERSIONS = 512, NAME_BYTES = 200 };

/* Runs `work` in a child. Returns false if the shim killed it. */
static bool run_child(void (*work)(int), int argument, int kill_at)
{
    int status = 0;
    (void)fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        (void)setenv("CMOCKA_TEST_ABORT", "1", 1);
        shim.kill_at = kill_at;
        work(argument);
        for (int i = 0; i < HOSTS; i++) {
            host_close(i);
        }
        (void)raise(SIGTERM);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) &&
                (WTERMSIG(status) == SIGKILL || WTERMSIG(status) == SIGTERM));
    return WTERMSIG(status) == SIGTERM;
}

/* Connects a subset of the hosts. A content may be out of their reach. */
static void meet(int members)
{
    for (int i = 0; i < HOSTS; i++) {
        if ((members >> i & 1) != 0) {
            host_connect(i);
        }
    }
    for (int i = 0; i < 2 * HOSTS; i++) {
        if (hosts[i % HOSTS].node != NULL) {
            meshsync_error failure = {0};
            const meshsync_status status =
                meshsync_folder_sync(hosts[i % HOSTS].space, "f", 400, &failure);
            assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_TIMEOUT ||
                        meshsync_error_reason(&failure) == MESHSYNC_REASON_FOLDER_INCOMPLETE);
            hosts_exchange();
        }
    }
}

struct model {
    struct msy_prng prng;
    int count;
    bool is_replaced[VERSIONS], is_renamed[VERSIONS];
};

static int draw(struct model *model, int bound)
{
    return (int)msy_prng_below(&model->prng, (uint64_t)bound);
}

/* Deletes what is at, below or in the way of a path. A file at the path itself stays. */
static void make_room(struct model *model, int host, const char *path)
{
    struct stat found;
    for (const char *line = user_tree(host); *line != 0; line += strcspn(line, "\n") + 1) {
        const size_t len = strcspn(line, "=\n");
        const size_t shared = len < strlen(path) ? len : strlen(path);
        if (line[len] == '=' && memcmp(line, path, shared) == 0 &&
            strchr("=/", line[shared]) != NULL && strchr("/", path[shared]) != NULL) {
            char name[NAME_BYTES];
            (void)snprintf(name, sizeof name, "%.*s", (int)len, line);
            model->is_replaced[strtol(line + len + 1, NULL, 10)] = true;
            if (strcmp(name, path) != 0) {
                user_remove(host, name);
            }
        }
    }
    if (fstatat(hosts[host].fd, path, &found, 0) == 0 && S_ISDIR(found.st_mode)) {
        user_remove(host, path);
    }
}

/* Picks one of the host's files, which may be a conflict copy. Returns its version, or 0. */
static int pick_file(struct model *model, int host, char name[NAME_BYTES])
{
    int version = 0;
    int seen = 0;
    for (const char *line = user_tree(host); *line != 0; line += strcspn(line, "\n") + 1) {
        const size_t len = strcspn(line, "=\n");
        if (line[len] == '=' && draw(model, ++seen) == 0) {
            (void)snprintf(name, NAME_BYTES, "%.*s", (int)len, line);
            version = (int)strtol(line + len + 1, NULL, 10);
        }
    }
    return version;
}

static void act(struct model *model, int host)
{
    static const char *const names[] = {"a", "b.txt", "d", "d/a", "d/b", "e/f/a"};
    static const size_t sizes[] = {0, 0, 300, 300, 300, 70000};
    const char *path = names[draw(model, 6)];
    char file[NAME_BYTES] = "";
    char text[16];
    const int version = pick_file(model, host, file);
    const int choice = version == 0 ? 0 : draw(model, 6);
    if (choice < 4) {
        path = choice == 3 ? file : path;
        make_room(model, host, path);
        (void)snprintf(text, sizeof text, "%d", ++model->count);
        user_write_sized(host, path, text, draw(model, 40) == 0 ? 1100000 : sizes[draw(model, 6)]);
    } else if (choice == 4) {
        model->is_replaced[version] = true;
        user_remove(host, file);
    } else {
        model->is_renamed[version] = true;
        user_rename(host, file, "../moving");
        make_room(model, host, path);
        user_rename(host, "../moving", path);
    }
}

static void run_schedule(uint64_t seed)
{
    struct model model = {.count = 0};
    const bool kills = seed % 3 != 0;
    msy_prng_init(&model.prng, seed);
    shim.is_basic = seed % 4 == 1;
    hosts_begin(HOSTS);
    for (int i = 0; i < HOSTS; i++) {
        host_close(i);
    }
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = draw(&model, 6); i > 0; i--) {
            act(&model, draw(&model, HOSTS));
        }
        const int members = 1 + draw(&model, 7);
        (void)run_child(meet, members, kills ? draw(&model, 120) : 0);
    }
    for (int i = 0; i < HOSTS; i++) {
        host_connect(i);
    }
    hosts_settle();
    for (int i = 0; i < HOSTS; i++) {
        assert_string_equal(host_item(i, MESHSYNC_FOLDER_PROBLEM), "");
        assert_string_equal(user_tree(i), user_tree(A));
    }
    const char *tree = user_tree(A);
    for (int version = 1; version <= model.count; version++) {
        char text[16];
        (void)snprintf(text, sizeof text, "=%d\n", version);
        /* A replaced version can survive only under another name, or when a kill left doubt. */
        if (strstr(tree, text) == NULL
                ? !model.is_replaced[version]
                : model.is_replaced[version] && !model.is_renamed[version] && !kills) {
            fail_msg("version %d was lost or came back:\n%s", version, tree);
        }
    }
}

static void test_three_users(void **state)
{
    const uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint64_t count = 3 + number_of("MESHSYNC_SCHEDULES", 0) / 10000;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        print_message("seed %llu\n", (unsigned long long)(first + i));
        run_schedule(first + i);
        (void)hosts_end(state);
    }
}

static void sync_alone(int host)
{
    host_open(host);
    host_sync(host);
}

static void put_text(const char *key, const char *text)
{
    meshsync_error error = {0};
    char data[32];
    (void)snprintf(data, sizeof data, "%s\n#", text);
    const meshsync_value value = meshsync_value_string(data);
    API_OK(meshsync_put(hosts[A].space, "f", meshsync_bytes_of(key), &value, NULL, &error));
}

/* Interrupts a batch with every kind of action. Returns false if it ended before effect `at`. */
static bool interrupt_batch(int at, bool kills)
{
    meshsync_error error = {0};
    bool is_interrupted = false;
    user_write(A, "gone/x", "0");
    user_write(A, "theirs", "0");
    user_write(A, "deleted", "0");
    host_sync(A);
    API_OK(meshsync_delete(hosts[A].space, "f", meshsync_bytes_of("gone/x"), NULL, &error));
    put_text("theirs", "1");
    put_text("new/x", "1");
    user_write(A, "mine", "1");
    user_remove(A, "deleted");
    if (kills) {
        host_close(A);
        is_interrupted = !run_child(sync_alone, A, at);
        host_open(A);
    } else {
        shim.fail_at = at;
        const meshsync_status status = meshsync_folder_sync(hosts[A].space, "f", API_WAIT_MS, NULL);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_DISK_FULL ||
                    status == MESHSYNC_E_STORE_FULL);
        is_interrupted = atomic_exchange(&shim.fail_at, 0) <= 0;
    }
    (void)user_tree(A); /* Every file is whole. */
    /* Both sides move on, so equal bytes cannot tell what happened. */
    put_text("theirs", "2");
    API_OK(meshsync_delete(hosts[A].space, "f", meshsync_bytes_of("new/x"), NULL, &error));
    user_write(A, "mine", "2");
    host_sync(A);
    assert_string_equal(user_tree(A), "mine=2\ntheirs=2\n");
    assert_int_equal(host_info(A).problems, 0);
    return is_interrupted;
}

static void test_a_fault_at_every_effect(void **state)
{
    for (int variant = 0; variant < 4; variant++) {
        int at = 1;
        shim.is_basic = variant >= 2;
        const meshsync_policy no_guard = {.size = sizeof no_guard};
        hosts_begin(1);
        assert_int_equal(meshsync_collection_set_policy(hosts[A].space, "f", &no_guard, NULL),
                         MESHSYNC_OK);
        host_close(A);
        host_open(A);
        while (interrupt_batch(at, variant % 2 == 0)) {
            at++;
        }
        assert_true(at > 10);
        (void)hosts_end(state);
    }
}

/* Gives the keys PARENT/0 and so on the value of the file "seed", or deletes them. */
static void set_directory(const char *parent, int count, bool exists)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry seed;
    meshsync_bytes key = meshsync_bytes_of("seed");
    const meshsync_path path = {&key, 1};
    char name[NAME_BYTES];
    API_OK(meshsync_snapshot_open(hosts[A].space, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "f", &path, &seed, &error));
    API_OK(meshsync_txn_begin(hosts[A].space, &txn, &error));
    for (int i = 0; i < count; i++) {
        (void)snprintf(name, sizeof name, "%s/%d", parent, i);
        key = meshsync_bytes_of(name);
        API_OK(exists ? meshsync_txn_put(txn, "f", &path, &seed.value, NULL, &error)
                      : meshsync_txn_delete(txn, "f", &path, NULL, &error));
    }
    meshsync_snapshot_close(snapshot);
    const meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    API_OK(meshsync_txn_commit(txn, &options, NULL, &error));
}

static void begin_with_seed(void)
{
    hosts_begin(1);
    user_write_sized(A, "seed", "s", 300);
    host_sync(A);
    host_close(A);
    host_open(A);
}

static void test_a_fault_in_a_new_directory(void **state)
{
    (void)state;
    begin_with_seed();
    for (int at = 2, finished = 0; finished < 2; at++) {
        set_directory("a/b", 9, true);
        const uint64_t changes = host_changes(A);
        if (at % 2 == 0) {
            host_close(A);
            finished = run_child(sync_alone, A, at / 2);
            host_open(A);
        } else {
            shim.fail_at = at / 2;
            assert_int_not_equal(meshsync_folder_sync(hosts[A].space, "f", API_WAIT_MS, NULL),
                                 MESHSYNC_E_TIMEOUT);
            finished += atomic_exchange(&shim.fail_at, 0) > 0;
        }
        (void)user_tree(A);
        host_sync(A);
        assert_string_equal(user_tree(A), "a/b/0=s\na/b/1=s\na/b/2=s\na/b/3=s\na/b/4=s\na/b/5=s\n"
                                          "a/b/6=s\na/b/7=s\na/b/8=s\nseed=s\n");
        assert_int_equal(host_changes(A), changes);
        assert_int_equal(unlinkat(hosts[A].fd, ".meshsync/new", AT_REMOVEDIR),
                         0); /* It is empty. */
        set_directory("a/b", 9, false);
        host_sync(A);
    }
}

static _Atomic int renames_count;

static void count_rename(bool is_after)
{
    renames_count += is_after;
}

static void take_directory(bool is_after)
{
    (void)is_after;
    shim.on_rename = NULL;
    user_write(A, "taken/mine", "m");
}

static void test_directories_of_many_files(void **state)
{
    struct stat found;
    (void)state;
    begin_with_seed();
    set_directory("many", 300, true);
    shim.on_rename = count_rename;
    host_sync(A);
    const bool inherits_nothing =
        getxattr(hosts[A].directory, "system.posix_acl_default", NULL, 0) < 0 && errno == ENODATA;
    assert_int_equal(renames_count, inherits_nothing ? 1 : 300);
    set_directory("taken", 9, true);
    shim.on_rename = take_directory;
    host_sync(A);
    assert_string_equal(user_read(A, "taken/mine"), "m");
    assert_string_equal(user_read(A, "taken/8"), "s");
    assert_int_equal(fchmodat(hosts[A].fd, "taken", 02775, 0), 0);
    set_directory("taken/heir", 9, true);
    host_sync(A);
    assert_int_equal(fstatat(hosts[A].fd, "taken/heir", &found, 0), 0);
    assert_true((found.st_mode & S_ISGID) != 0);
    /* Only a scan can find these. */
    host_close(A);
    user_write_sized(A, "many/7", "t", 400);
    user_remove(A, "many/8");
    sync_alone(A);
    assert_int_equal(fstatat(hosts[A].fd, "taken/mine", &found, 0), 0);
    assert_int_equal(host_info(A).files, 319);
    assert_int_equal(host_info(A).bytes, 317 * 303 + 403 + found.st_size);
}

/* An edited conflict copy trades places with the original. If the user deletes both after a kill,
 * no version may stay without its bytes. */
static void test_deleting_files_that_were_changing_places(void **state)
{
    for (int at = 1, is_killed = 1; is_killed; at += 3) {
        hosts_begin(2);
        host_close(A);
        user_write(B, "d/x", "1");
        host_sync(B);
        user_write_sized(A, "d/x", "2", 300);
        host_connect(A);
        hosts_settle();
        host_close(B);
        host_close(A);
        host_open(A);
        user_write_sized(A, host_item(A, MESHSYNC_FOLDER_CONFLICT), "3", 300);
        host_close(A);
        is_killed = !run_child(sync_alone, A, at);
        user_remove(A, "d");
        sync_alone(A);
        assert_int_equal(host_info(A).problems, 0);
        assert_true(is_killed || (at > 5 && user_tree(A)[0] == 0));
        (void)hosts_end(state);
    }
}

static bool has_match(const char *directory, const char *pattern)
{
    char path[API_PATH_BYTES_MAX];
    glob_t found;
    api_join(path, directory, pattern);
    const bool has = glob(path, 0, NULL, &found) == 0;
    globfree(&found);
    return has;
}

static void kill_if_staged(int fd)
{
    (void)fd;
    if (has_match(hosts[B].directory, ".meshsync/new/[0-9a-f]*")) {
        (void)raise(SIGKILL);
    }
}

/* The reference arrives first, so that the folder awaits the content. */
static void receive_until_staged(int host)
{
    meshsync_error error = {0};
    char bundle[API_PATH_BYTES_MAX];
    api_join(bundle, hosts_root, "bundle");
    host_open(A);
    host_open(host);
    user_write_sized(A, "image", "pixels", 100000);
    host_sync(A);
    const meshsync_content_options options = {
        .size = sizeof options, .flags = MESHSYNC_ARCHIVE_PLAINTEXT | MESHSYNC_ARCHIVE_NO_CONTENT};
    API_OK(meshsync_bundle_create_with(hosts[A].space, bundle, NULL, &options, NULL, &error));
    API_OK(meshsync_bundle_apply(hosts[host].node, bundle, NULL, &error));
    while (host_info(host).pending_files == 0) {
        assert_int_equal(meshsync_folder_sync(hosts[host].space, "f", 20, NULL),
                         MESHSYNC_E_TIMEOUT);
    }
    shim.on_sync = kill_if_staged;
    host_connect(A);
    host_connect(host);
    host_sync(host);
}

static void test_a_file_that_bypassed_the_packs_survives_a_kill(void **state)
{
    (void)state;
    hosts_begin(2);
    host_close(A);
    host_close(B);
    assert_false(run_child(receive_until_staged, B, 0));
    assert_int_equal(has_match(hosts[B].home, "content/*/data/*"), test_encrypted());
    host_open(B);
    host_sync(B);
    assert_string_equal(user_tree(B), "image=pixels\n");
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_three_users, hosts_end),
        cmocka_unit_test_teardown(test_a_fault_at_every_effect, hosts_end),
        cmocka_unit_test_teardown(test_a_fault_in_a_new_directory, hosts_end),
        cmocka_unit_test_teardown(test_a_file_that_bypassed_the_packs_survives_a_kill, hosts_end),
        cmocka_unit_test_teardown(test_directories_of_many_files, hosts_end),
        cmocka_unit_test_teardown(test_deleting_files_that_were_changing_places, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
