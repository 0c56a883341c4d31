/* SPDX-License-Identifier: Apache-2.0 */
/* Tests when files enter and leave a folder: while they are open, as old copies, and over time. */
#include "encrypted.h"
#include "unit/folder/folder_kit.h"

#include <poll.h>
#include <time.h>

#include <meshsync/bundle.h>
#include <meshsync/content.h>

static meshsync_error error;

static void expect_trees(const char *at_a, const char *at_b)
{
    hosts_settle();
    assert_string_equal(user_tree(A), at_a);
    assert_string_equal(user_tree(B), at_b != NULL ? at_b : at_a);
}

static void set_mtime(int host, const char *path, time_t minutes_ahead)
{
    const struct timespec at = {time(NULL) + 60 * minutes_ahead, 1};
    assert_int_equal(utimensat(hosts[host].fd, path, (struct timespec[]){at, at}, 0), 0);
}

static void reopen(int host, int minutes_ahead)
{
    host_close(host);
    shim.minutes_ahead = minutes_ahead;
    host_open(host);
    host_sync(host);
}

static void test_open_files(void **state)
{
    static const char *const names[] = {"download", "idle", "log"};
    int fds[3];
    (void)state;
    hosts_begin(2);
    host_close(B);
    host_close(A);
    for (int i = 0; i < 3; i++) {
        fds[i] = openat(hosts[A].fd, names[i], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
        user_write_sized(A, names[i], "1", i != 2 ? 3 << 20 : 100000);
        set_mtime(A, names[i], i == 1 ? -11 : -5);
    }
    reopen(A, -11);
    assert_int_equal(host_changes(A), 0);
    assert_non_null(strstr(host_item(A, MESHSYNC_FOLDER_PROBLEM), "still writing"));
    reopen(A, 0);
    assert_int_equal(write(fds[2], "more", 4), 4);
    host_connect(A);
    host_connect(B);
    hosts_settle();
    assert_string_equal(user_tree(B), "idle=1\nlog=1\n");
    user_write(A, "log", "2");
    assert_int_equal(close(fds[0]) | close(fds[1]) | close(fds[2]), 0);
    expect_trees("download=1\nidle=1\nlog=2\n", NULL);
    assert_int_equal(host_info(A).problems, 0);
}

/* Copies the state in A's .meshsync to a buffer, or back. */
static void copy_serial(bool is_back)
{
    static char serial[64];
    static ssize_t len;
    const int fd = openat(hosts[A].fd, ".meshsync/serial", O_RDWR | O_CLOEXEC);
    len = is_back ? write(fd, serial, (size_t)len) : read(fd, serial, sizeof serial);
    assert_true(len > 0 && close(fd) == 0);
}

static void put_back(const char *path)
{
    user_write(A, "../copied", "old");
    set_mtime(A, "../copied", -60);
    user_rename(A, "../copied", path);
}

static void compact(int host)
{
    meshsync_compact_report report = {.size = sizeof report};
    api_collections(hosts[A].space);
    for (int i = 0; i < 10; i++) {
        api_put(hosts[i % 2].space, "k", "obsolete");
        hosts_exchange();
    }
    host_close(host);
    host_open(host);
    API_OK(meshsync_space_compact(hosts[host].space, NULL, &report, &error));
    assert_true(report.changes > 0);
    host_connect(host);
}

static void test_an_old_copy_arrives_slowly(void **state)
{
    for (int is_compacted = 0; is_compacted <= 1; is_compacted++) {
        hosts_begin(2);
        user_write(B, "gone", "old");
        user_write(B, "x", "old");
        hosts_settle();
        copy_serial(false);
        user_remove(B, "gone");
        user_write(B, "x", "new");
        hosts_settle();
        if (is_compacted) {
            compact(A);
        }
        copy_serial(true);
        hosts_settle();
        put_back("gone");
        put_back("x");
        expect_trees(is_compacted ? "gone=old\nx=old\n" : "gone=old\nx=new\n", "x=new\n");
        if (is_compacted) {
            user_remove(A, "x");
        } else {
            compact(A);
        }
        user_write(A, "y", "fresh");
        expect_trees("gone=old\nx=new\ny=fresh\n", "x=new\ny=fresh\n");
        set_mtime(A, "gone", 0);
        expect_trees("gone=old\nx=new\ny=fresh\n", NULL);
        (void)hosts_end(state);
    }
}

static void test_deleted_files_outrank_versions(void **state)
{
    static const char *const texts[] = {"one", "two", "six", "ten"};
    (void)state;
    hosts_begin(2);
    shim.free_bytes = 5000; /* A tenth of it holds two files. */
    for (int i = 0; i < 2; i++) {
        user_write(A, "deleted", i == 0 ? "old" : "end");
        hosts_settle();
    }
    user_remove(A, "deleted");
    for (int i = 0; i < 4; i++) {
        hosts_settle();
        user_write(A, "living", texts[i]);
    }
    hosts_settle();
    shim.free_bytes = 3000;
    host_sync(B);
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_OLD)), "end");
    shim.free_bytes = 10;
    /* A deleted file stays for as long as it had existed, which depends on the machine's load. */
    for (int waited_ms = 0; host_item(B, MESHSYNC_FOLDER_OLD)[0] != '\0'; waited_ms += 20) {
        assert_true(waited_ms < 3 * API_WAIT_MS);
        (void)poll(NULL, 0, 20);
        host_sync(B);
    }
    shim.free_bytes = 0;
}

static int32_t append_initial(void *user, const meshsync_folder_item *item)
{
    char *initials = user;
    initials[strlen(initials)] = item->path[0];
    return 0;
}

static void test_arrivals_displace_old_files(void **state)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    static const int minutes_old[] = {600, 3, 1, 600};
    static const char *const left[] = {"abcd", "abc", "ab", "a", "a"};
    (void)state;
    hosts_begin(2);
    shim.free_bytes = 2 << 20;
    for (int i = 0; i < 4; i++) {
        user_write_sized(A, names[i], names[i], 300000);
        set_mtime(A, names[i], -minutes_old[i]);
    }
    hosts_settle();
    for (int i = 0; i < 3; i++) {
        user_remove(A, names[i]);
    }
    hosts_settle();
    user_write(A, "d", "small");
    hosts_settle();
    shim.minutes_ahead = 5;
    for (int i = 0; i < 5; i++) {
        char initials[8] = "";
        const char name[] = {(char)('0' + i), 0};
        host_sync(B);
        API_OK(meshsync_folder_list(hosts[B].space, "f", MESHSYNC_FOLDER_OLD, append_initial,
                                    initials, &error));
        assert_string_equal(initials, left[i]);
        user_write_sized(A, name, name, 300000);
        hosts_settle();
    }
    shim.free_bytes = 0;
    shim.minutes_ahead = 0;
}

static void test_old_files_stay_for_a_week(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write(A, "x", "1");
    hosts_settle();
    user_remove(A, "x");
    hosts_settle();
    host_close(A);
    reopen(B, (7 * 24 - 1) * 60);
    assert_string_equal(user_read(B, host_item(B, MESHSYNC_FOLDER_OLD)), "1");
    reopen(B, (7 * 24 + 1) * 60);
    assert_string_equal(host_item(B, MESHSYNC_FOLDER_OLD), "");
    assert_int_equal(unlinkat(hosts[B].fd, ".meshsync/old", AT_REMOVEDIR), 0);
}

static void test_the_directory_of_another_node(void **state)
{
    (void)state;
    hosts_begin(2);
    API_FAILS(MESHSYNC_E_EXISTS,
              meshsync_folder_add(hosts[B].space, "g", hosts[A].directory, NULL, &error));
    host_sync(A);
    host_close(A);
    user_remove(A, ".meshsync/id");
    API_OK(meshsync_folder_add(hosts[B].space, "g", hosts[A].directory, NULL, &error));
}

static void test_patterns_with_any_line_ending(void **state)
{
    static const char *const names[] = {"a", "b", "c", "c\r", "d", "d\r", "e"};
    (void)state;
    hosts_begin(2);
    host_add(A, (meshsync_folder_options){.ignore = "# comment\ra\r\rb\r\nc\r\r\nd[\r]\ne\r"});
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        user_write(A, names[i], "1");
    }
    hosts_settle();
    assert_string_equal(user_tree(B), "c=1\nd=1\n");
}

static void test_restoring_own_deletions(void **state)
{
    uint64_t count = 0;
    (void)state;
    hosts_begin(2);
    user_write(B, "d/x", "replaced");
    hosts_settle();
    user_write(B, "d/x", "1");
    user_write_sized(A, "d/tiny", "2", 0);
    user_write(A, "d/renamed", "3");
    hosts_settle();
    host_close(B);
    user_write(A, "d/unsent", "4");
    reopen(A, 0);
    user_rename(A, "d/renamed", "new");
    user_remove(A, "d");
    host_sync(A);
    host_connect(A);
    host_connect(B);
    expect_trees("new=3\n", NULL);
    API_OK(meshsync_content_wait(hosts[A].space, NULL, 1, NULL, &error));
    API_OK(meshsync_folder_restore(hosts[A].space, "f", "d/x", &count, &error));
    assert_int_equal(count, 1);
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_folder_restore(hosts[A].space, "f", "d/[rtu]*", NULL, &error));
    expect_trees("d/tiny=2\nd/x=1\nnew=3\n", NULL);
}

static uint64_t restore(int host, const char *pattern)
{
    uint64_t count = 0;
    API_OK(meshsync_folder_restore(hosts[host].space, "f", pattern, &count, &error));
    return count;
}

static void test_restoring_replaces_only_named_files(void **state)
{
    (void)state;
    hosts_begin(2);
    user_write(A, "d", "0");
    hosts_settle();
    user_remove(A, "d");
    user_write(A, "d/x", "1");
    user_write(A, "d/y", "1");
    hosts_settle();
    user_write(A, "d/x", "2");
    user_remove(A, "d/y");
    hosts_settle();
    assert_int_equal(restore(B, "d"), 1);
    expect_trees("d/x=2\nd/y=1\n", NULL);
    assert_int_equal(restore(B, "**") + restore(B, "d/y"), 0);
    expect_trees("d/x=2\nd/y=1\n", NULL);
}

static void test_restoring_an_own_overwrite(void **state)
{
    (void)state;
    hosts_begin(2);
    for (int i = 0; i < 3; i++) {
        user_write(i < 2 ? A : B, "x", (char[]){(char)('1' + i), 0});
        hosts_settle();
    }
    assert_int_equal(restore(B, "./x"), 1);
    expect_trees("x=2\n", NULL);
    assert_int_equal(restore(B, "x"), 1);
    expect_trees("x=3\n", NULL);
}

static void test_restoring_what_a_lost_machine_replaced(void **state)
{
    char bundle[API_PATH_BYTES_MAX + 8];
    (void)state;
    hosts_begin(2);
    (void)snprintf(bundle, sizeof bundle, "%s/bundle", hosts_root);
    user_write(A, "x", "1");
    user_write(A, "y", "2");
    hosts_settle();
    host_close(A);
    host_close(B);
    user_write(B, "x", "3");
    user_write(B, "y", "4");
    user_write_sized(B, "tiny", "5", 0);
    host_open(B);
    host_sync(B);
    const meshsync_content_options bare = {.size = sizeof bare,
                                           .flags = MESHSYNC_ARCHIVE_NO_CONTENT};
    API_OK(meshsync_bundle_create_with(hosts[B].space, bundle, NULL, &bare, NULL, &error));
    host_close(B);
    user_write(A, "y", "6");
    host_open(A);
    host_sync(A);
    API_OK(meshsync_bundle_apply(hosts[A].node, bundle, NULL, &error));
    assert_int_equal(restore(A, "*"), 0);
    assert_int_equal(host_info(A).pending_files, 3);
    assert_int_equal(restore(A, "x") + restore(A, "y"), 2);
    host_sync(A);
    assert_string_equal(user_tree(A), "tiny=5\nx=1\ny=6\n");
}

static void test_a_tag_has_the_saved_files(void **state)
{
    (void)state;
    hosts_begin(1);
    reopen(A, 0);
    user_write(A, "x", "1");
    API_OK(meshsync_tag_create(hosts[A].space, "v1", NULL, NULL, NULL, &error));
    user_write(A, "x", "2");
    host_sync(A);
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = "v1"};
    API_OK(meshsync_undo(hosts[A].space, &selection, NULL, &error));
    host_sync(A);
    assert_string_equal(user_tree(A), "x=1\n");
}

static void test_a_folder_from_a_bundle(void **state)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_ARCHIVE_CONTENT};
    const meshsync_content_rule rules[] = {
        {.size = sizeof *rules, .pattern = "d", .want = MESHSYNC_WANT_NONE},
        {.size = sizeof *rules, .pattern = "e/", .want = MESHSYNC_WANT_NONE}};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char bundle[API_PATH_BYTES_MAX];
    (void)state;
    hosts_begin(2);
    host_close(B);
    reopen(A, 0);
    user_write(A, "d/x", "1");
    user_write(A, "dd/x", "2");
    user_write(A, "e/f/x", "3");
    api_join(bundle, hosts_root, "bundle");
    API_OK(meshsync_space_invite(hosts[A].space, 0, ticket, &error));
    API_OK(meshsync_bundle_create_with(hosts[A].space, bundle, NULL, &options, NULL, &error));
    /* A new device takes the place of B. */
    user_remove(B, ".meshsync");
    api_join(hosts[B].home, hosts_root, "new");
    const meshsync_options node = api_options(hosts[B].home);
    API_OK(meshsync_node_open(&node, &hosts[B].node, &error));
    API_OK(meshsync_space_join(hosts[B].node, ticket, NULL, &hosts[B].space, &error));
    API_OK(meshsync_content_set_rules(hosts[B].space, rules, 2, &error));
    API_OK(meshsync_bundle_apply(hosts[B].node, bundle, NULL, &error));
    host_add(B, (meshsync_folder_options){0});
    host_sync(B);
    assert_string_equal(user_tree(B), "dd/x=2\n");
}

/* Creates or deletes numbered files in one step. Returns the number of held deletions. */
static uint64_t change_files(int first, int count, bool deletes)
{
    char name[16];
    host_close(A);
    for (int i = first; i < first + count; i++) {
        (void)snprintf(name, sizeof name, "%d", i);
        if (deletes) {
            user_remove(A, name);
        } else {
            user_write_sized(A, name, name, 0);
        }
    }
    host_open(A);
    host_sync(A);
    return host_info(A).held_deletions;
}

static void test_the_guard_counts_net_losses(void **state)
{
    (void)state;
    hosts_begin(1);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(change_files(0, 60, false), 0);
        assert_int_equal(change_files(0, 60, true), 0);
    }
    assert_int_equal(change_files(0, 130, false), 0);
    assert_int_equal(change_files(0, 100, true), 0);
    /* Neither an edit nor a rename makes up for a deletion. */
    user_write(A, "128", "edited");
    host_close(A);
    user_rename(A, "129", "renamed");
    host_open(A);
    host_sync(A);
    assert_int_equal(change_files(100, 1, true), 1);
    API_OK(meshsync_folder_approve(hosts[A].space, "f", NULL, NULL, &error));
    assert_int_equal(change_files(101, 1, true), 0);
}

static void test_files_beyond_the_budget(void **state)
{
    const meshsync_content_rule rule = {.size = sizeof rule, .want = MESHSYNC_WANT_ASK};
    for (int asks = 0; asks <= 1; asks++) {
        hosts[B].content_bytes_max = 1 << 20;
        hosts_begin(2);
        API_OK(meshsync_content_set_rules(hosts[B].space, &rule, (size_t)asks, &error));
        host_close(B);
        host_close(A);
        for (char name[] = "1"; name[0] <= '4'; name[0]++) {
            user_write_sized(A, name, name, name[0] == '1' ? 2 << 20 : 500000);
        }
        host_connect(A);
        host_sync(A);
        API_OK(meshsync_tag_create(hosts[A].space, "v1", NULL, NULL, NULL, &error));
        host_connect(B);
        hosts_settle();
        API_OK(meshsync_folder_get(hosts[B].space, "f", NULL, NULL, &error));
        expect_trees("1=1\n2=2\n3=3\n4=4\n", NULL);
        meshsync_content_status status = {.size = sizeof status};
        API_OK(meshsync_content_get_status(hosts[B].space, &status, &error));
        assert_true(status.stored_bytes < 2 << 20);
        (void)hosts_end(state);
    }
}

static void await_absent(int host, uint64_t count)
{
    for (int waited_ms = 0; host_info(host).absent_files < count; waited_ms += 20) {
        assert_true(waited_ms < 6 * API_WAIT_MS);
        (void)poll(NULL, 0, 20);
    }
}

static void test_a_camera_frees_its_files(void **state)
{
    const meshsync_content_rule rules[] = {
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK, .pattern = "d/*", .until = 1},
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK, .pattern = "twice", .until = 2},
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK}};
    const char *all = "asked=1\nd/x=3\ntwice=2\n";
    (void)state;
    hosts_begin(2);
    API_OK(meshsync_content_set_rules(hosts[A].space, rules, 3, &error));
    user_write(A, "asked", "1");
    user_write(A, "twice", "2");
    hosts_settle();
    user_write(A, "d/x", "3");
    await_absent(A, 1);
    expect_trees("asked=1\nd/\ntwice=2\n", all);
    API_OK(meshsync_folder_get(hosts[A].space, "f", NULL, NULL, &error));
    hosts_settle();
    user_write(A, "d/y", "4");
    await_absent(A, 1);
    host_sync(A);
    assert_string_equal(user_tree(A), all);
}

static void test_a_restored_node_knows_its_folders(void **state)
{
    char backup[API_PATH_BYTES_MAX];
    (void)state;
    hosts_begin(2);
    host_add(B, (meshsync_folder_options){.ignore = "secret"});
    user_write(B, "secret", "1");
    api_join(backup, hosts_root, "backup");
    API_OK(meshsync_node_backup(hosts[B].node, backup, &error));
    host_close(B);
    user_remove(B, "../nb");
    API_OK(test_restore(backup, hosts[B].home, &error));
    host_connect(B);
    API_FAILS(MESHSYNC_E_STATE, meshsync_folder_sync(hosts[B].space, "f", API_WAIT_MS, &error));
    host_add(B, (meshsync_folder_options){0});
    user_write(B, "x", "2");
    expect_trees("x=2\n", "secret=1\nx=2\n");
    API_OK(meshsync_folder_remove(hosts[B].space, "f", &error));
    host_close(B);
    host_open(B);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_folder_sync(hosts[B].space, "f", 0, &error));
}

static _Atomic int backup_reason;

static void back_up_once(void *path, meshsync_node *node, const meshsync_event *event)
{
    meshsync_error own = {.status = MESHSYNC_OK};
    if (event->type == MESHSYNC_EVENT_PUT && backup_reason == 0) {
        backup_reason = meshsync_node_backup(node, path, &own) == MESHSYNC_OK
                            ? -1
                            : (int)meshsync_error_reason(&own);
    }
}

/* The network thread cannot wait for a scan, so it cannot tell what the directory has. */
static void test_a_backup_on_the_network_thread_is_incomplete(void **state)
{
    static char backup[API_PATH_BYTES_MAX];
    meshsync_watch *watch = NULL;
    (void)state;
    hosts_begin(2);
    api_join(backup, hosts_root, "backup");
    API_OK(meshsync_watch_start(hosts[A].space, NULL, back_up_once, backup, &watch, &error));
    user_write(A, "x", "1");
    host_sync(A);
    for (int waited_ms = 0; backup_reason == 0 && waited_ms < API_WAIT_MS; waited_ms += 10) {
        (void)poll(NULL, 0, 10);
    }
    meshsync_watch_stop(watch);
    assert_int_equal(backup_reason, MESHSYNC_REASON_FOLDER_INCOMPLETE);
}

static _Atomic int installs, unsynced_installs, unsynced_renames;
static _Atomic bool has_synced_data;

static void note_rename(bool is_after)
{
    installs += is_after;
    unsynced_renames += is_after;
    /* A new directory is put together in .meshsync first. */
    unsynced_installs += !has_synced_data && faccessat(hosts[A].fd, "d", F_OK, 0) == 0;
}

static void note_sync(int fd)
{
    char link[48];
    char path[API_PATH_BYTES_MAX] = "/";
    (void)snprintf(link, sizeof link, "/proc/thread-self/fd/%d", fd);
    const bool is_all = readlink(link, path, sizeof path - 1) < 0;
    has_synced_data = has_synced_data || is_all || strstr(path, "/.meshsync/new/") != NULL;
    /* The replaced files are listed as soon as the records are saved. */
    if ((is_all || strcmp(strrchr(path, '/'), "/d") == 0) &&
        host_item(A, MESHSYNC_FOLDER_OLD)[0] == 0) {
        unsynced_renames = 0;
    }
}

/* To survive a power loss, data is synced before its rename, and the rename before its record. */
static void test_the_order_of_syncs(void **state)
{
    for (int count = 1; count <= 26; count += 25) {
        hosts_begin(1);
        for (int round = 0; round < 2; round++) {
            const meshsync_value value = meshsync_value_string(round == 0 ? "old" : "new");
            host_close(A);
            host_open(A);
            for (char key[] = "d/a"; key[2] < 'a' + count; key[2]++) {
                API_OK(meshsync_put(hosts[A].space, "f", meshsync_bytes_of(key), &value, NULL,
                                    &error));
            }
            installs = 0;
            has_synced_data = false;
            shim.minutes_ahead = 1; /* No file is too recent to be replaced. */
            shim.on_rename = note_rename;
            shim.on_sync = note_sync;
            host_sync(A);
            assert_true(installs >= count);
            assert_int_equal(unsynced_installs, 0);
            assert_int_equal(unsynced_renames, 0);
        }
        (void)hosts_end(state);
    }
}

/* The kernel reports a failed write-back only once, so the batch's own sync would succeed. */
static void test_a_failed_flush_installs_nothing(void **state)
{
    enum { FILES = 1100 };
    char path[16];
    (void)state;
    hosts_begin(2);
    API_OK(meshsync_folder_remove(hosts[B].space, "f", &error));
    for (int i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof path, "d/%d", i);
        user_write_sized(A, path, "same", 2000);
    }
    host_sync(A);
    hosts_exchange();
    API_OK(meshsync_content_wait(hosts[B].space, NULL, 0, NULL, &error));
    host_close(B);
    host_open(B);
    shim.fails_flush = true;
    host_add(B, (meshsync_folder_options){0});
    API_FAILS(MESHSYNC_E_IO, meshsync_folder_sync(hosts[B].space, "f", API_WAIT_MS, &error));
    assert_false(user_sees(B, "d"));
    host_sync(B);
    assert_int_equal(host_info(B).files, FILES);
    assert_string_equal(user_read(B, path), "same");
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_open_files, hosts_end),
        cmocka_unit_test_teardown(test_an_old_copy_arrives_slowly, hosts_end),
        cmocka_unit_test_teardown(test_old_files_stay_for_a_week, hosts_end),
        cmocka_unit_test_teardown(test_arrivals_displace_old_files, hosts_end),
        cmocka_unit_test_teardown(test_deleted_files_outrank_versions, hosts_end),
        cmocka_unit_test_teardown(test_the_directory_of_another_node, hosts_end),
        cmocka_unit_test_teardown(test_patterns_with_any_line_ending, hosts_end),
        cmocka_unit_test_teardown(test_restoring_own_deletions, hosts_end),
        cmocka_unit_test_teardown(test_restoring_replaces_only_named_files, hosts_end),
        cmocka_unit_test_teardown(test_restoring_an_own_overwrite, hosts_end),
        cmocka_unit_test_teardown(test_restoring_what_a_lost_machine_replaced, hosts_end),
        cmocka_unit_test_teardown(test_a_tag_has_the_saved_files, hosts_end),
        cmocka_unit_test_teardown(test_a_folder_from_a_bundle, hosts_end),
        cmocka_unit_test_teardown(test_the_guard_counts_net_losses, hosts_end),
        cmocka_unit_test_teardown(test_files_beyond_the_budget, hosts_end),
        cmocka_unit_test_teardown(test_a_camera_frees_its_files, hosts_end),
        cmocka_unit_test_teardown(test_a_restored_node_knows_its_folders, hosts_end),
        cmocka_unit_test_teardown(test_a_backup_on_the_network_thread_is_incomplete, hosts_end),
        cmocka_unit_test_teardown(test_the_order_of_syncs, hosts_end),
        cmocka_unit_test_teardown(test_a_failed_flush_installs_nothing, hosts_end),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : "*");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
