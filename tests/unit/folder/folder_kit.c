/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the hosts and users of the folder tests. */
#include "unit/folder/folder_kit.h"

#include <dirent.h>
#include <errno.h>

enum { TREE_BYTES = 1 << 18, FILE_BYTES = 4 << 20 };

struct host hosts[HOSTS];
char hosts_root[API_PATH_BYTES_MAX];
static char addresses[HOSTS][MESHSYNC_ADDRESS_BYTES_MAX];

static void host_open_node(int host)
{
    meshsync_error error = {0};
    meshsync_options options = api_options(hosts[host].home);
    options.content_bytes_max = hosts[host].content_bytes_max;
    options.remember = 0; /* The tests decide who connects. */
    API_OK(meshsync_node_open(&options, &hosts[host].node, &error));
}

static void host_listen(int host)
{
    meshsync_error error = {0};
    char address[API_PATH_BYTES_MAX + 32];
    (void)snprintf(address, sizeof address, "unix:%s/%d.sock", hosts_root, host);
    API_OK(meshsync_node_start(hosts[host].node, &error));
    API_OK(meshsync_node_listen(hosts[host].node, address, addresses[host], &error));
}

void hosts_begin(int count)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    api_folder(hosts_root);
    for (int i = 0; i < count; i++) {
        struct host *host = &hosts[i];
        api_join(host->home, hosts_root, (const char[]){'n', (char)('a' + i), 0});
        api_join(host->directory, hosts_root, (const char[]){(char)('a' + i), 0});
        host_open_node(i);
        host_listen(i);
        if (i == A) {
            API_OK(meshsync_space_create(host->node, "s", &host->space, &error));
            API_OK(meshsync_space_invite(host->space, 0, ticket, &error));
        } else {
            API_OK(meshsync_space_join(host->node, ticket, NULL, &host->space, &error));
            API_OK(meshsync_space_wait_synced(host->space, API_WAIT_MS, &error));
        }
        API_OK(meshsync_access_set_name(host->space, (const char[]){(char)('A' + i), 0}, &error));
        host_add(i, (meshsync_folder_options){0});
        host->fd = open(host->directory, O_RDONLY | O_CLOEXEC);
    }
    hosts_settle();
}

static void remove_tree(int parent, const char *path)
{
    if (unlinkat(parent, path, 0) == 0 || errno == ENOENT) {
        return;
    }
    DIR *listing = fdopendir(openat(parent, path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    assert_non_null(listing);
    for (const struct dirent *entry; (entry = readdir(listing)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            remove_tree(dirfd(listing), entry->d_name);
        }
    }
    (void)closedir(listing);
    assert_int_equal(unlinkat(parent, path, AT_REMOVEDIR), 0);
}

int hosts_end(void **state)
{
    (void)state;
    for (int i = 0; i < HOSTS; i++) {
        host_close(i);
        if (hosts[i].fd > 0) {
            (void)close(hosts[i].fd);
        }
    }
    memset(&shim, 0, sizeof shim);
    memset(hosts, 0, sizeof hosts);
    remove_tree(AT_FDCWD, hosts_root);
    return 0;
}

void host_open(int host)
{
    meshsync_error error = {0};
    host_open_node(host);
    API_OK(meshsync_space_find(hosts[host].node, "s", &hosts[host].space, &error));
}

void host_connect(int host)
{
    meshsync_error error = {0};
    if (hosts[host].node == NULL) {
        host_open(host);
    }
    host_listen(host);
    for (int i = 0; i < HOSTS; i++) {
        if (i != host && addresses[i][0] != 0) {
            API_OK(meshsync_peer_add(hosts[host].node, addresses[i], &error));
        }
    }
}

void host_close(int host)
{
    if (hosts[host].node != NULL) {
        assert_int_equal(meshsync_node_close(hosts[host].node), MESHSYNC_OK);
    }
    hosts[host].node = NULL;
    addresses[host][0] = 0;
}

void host_add(int host, meshsync_folder_options options)
{
    meshsync_error error = {0};
    options.size = sizeof options;
    API_OK(meshsync_folder_add(hosts[host].space, "f", hosts[host].directory, &options, &error));
}

void host_sync(int host)
{
    meshsync_error error = {0};
    const meshsync_status status =
        meshsync_folder_sync(hosts[host].space, "f", 3 * API_WAIT_MS, &error);
    if (status != MESHSYNC_OK &&
        meshsync_error_reason(&error) == MESHSYNC_REASON_FOLDER_INCOMPLETE) {
        return; /* The tests check the holds and problems that they expect. */
    }
    API_OK(status);
}

meshsync_folder_info host_info(int host)
{
    meshsync_error error = {0};
    meshsync_folder_info info = {.size = sizeof info};
    API_OK(meshsync_folder_get_info(hosts[host].space, "f", &info, &error));
    return info;
}

uint64_t host_changes(int host)
{
    meshsync_error error = {0};
    meshsync_feed_options options = {.size = sizeof options, .collection = "f"};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    uint64_t count = 0;
    API_OK(meshsync_feed_open(hosts[host].space, &options, &feed, &error));
    for (uint64_t lsn = 0; meshsync_feed_next(feed, 0, &event, NULL) == MESHSYNC_OK;
         lsn = event.lsn) {
        count += event.lsn != lsn;
    }
    meshsync_feed_close(feed);
    return count;
}

void hosts_exchange(void)
{
    meshsync_error error = {0};
    for (int i = 0; i < HOSTS * HOSTS; i++) {
        meshsync_token version;
        if (hosts[i / HOSTS].node != NULL && hosts[i % HOSTS].node != NULL) {
            API_OK(meshsync_space_version(hosts[i / HOSTS].space, &version, &error));
            API_OK(meshsync_wait(hosts[i % HOSTS].space, &version, 0, API_WAIT_MS, &error));
        }
    }
}

void hosts_settle(void)
{
    uint64_t before = UINT64_MAX;
    for (int round = 0; round < 10; round++) {
        uint64_t changes = 0;
        hosts_exchange();
        for (int i = 0; i < HOSTS; i++) {
            if (hosts[i].node != NULL) {
                host_sync(i);
                changes += host_changes(i);
            }
        }
        if (changes == before) {
            return;
        }
        before = changes;
    }
    fail_msg("%s", "the folders keep committing");
}

static int32_t take_item(void *user, const meshsync_folder_item *item)
{
    (void)snprintf(user, MESHSYNC_FILE_PATH_BYTES_MAX, "%s", item->detail);
    return 0;
}

const char *host_item(int host, uint32_t kind)
{
    static char detail[MESHSYNC_FILE_PATH_BYTES_MAX];
    meshsync_error error = {0};
    detail[0] = 0;
    API_OK(meshsync_folder_list(hosts[host].space, "f", kind, take_item, detail, &error));
    return detail;
}

static void make_parents(int host, const char *path)
{
    for (const char *slash = path; (slash = strchr(slash, '/')) != NULL; slash++) {
        char *parent = strndup(path, (size_t)(slash - path));
        (void)mkdirat(hosts[host].fd, parent, 0777);
        free(parent);
    }
}

void user_write_sized(int host, const char *path, const char *text, size_t size)
{
    make_parents(host, path);
    FILE *file =
        fdopen(openat(hosts[host].fd, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666), "w");
    assert_non_null(file);
    for (size_t len = 0; len <= size; len += strlen(text) + 1) {
        (void)fputs(text, file);
        (void)fputc('\n', file);
    }
    (void)fputc('#', file);
    assert_int_equal(fclose(file), 0);
}

void user_write(int host, const char *path, const char *text)
{
    user_write_sized(host, path, text, 200);
}

void user_rename(int host, const char *from, const char *to)
{
    make_parents(host, to);
    assert_int_equal(renameat(hosts[host].fd, from, hosts[host].fd, to), 0);
}

void user_remove(int host, const char *path)
{
    assert_true(user_sees(host, path));
    remove_tree(hosts[host].fd, path);
}

bool user_sees(int host, const char *path)
{
    struct stat found;
    return fstatat(hosts[host].fd, path, &found, AT_SYMLINK_NOFOLLOW) == 0;
}

const char *user_read(int host, const char *path)
{
    static char data[FILE_BYTES];
    const int fd = openat(hosts[host].fd, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return "";
    }
    const ssize_t len = read(fd, data, sizeof data - 1);
    (void)close(fd);
    assert_true(len > 1 && data[len - 1] == '#');
    const size_t line = strcspn(data, "\n") + 1;
    assert_true(line < (size_t)len && memcmp(data, data + line, (size_t)len - line - 1) == 0);
    data[line - 1] = 0;
    return data;
}

static void list_tree(int host, const char *prefix, FILE *out)
{
    struct dirent **entries = NULL;
    const int count =
        scandirat(hosts[host].fd, prefix[0] != 0 ? prefix : ".", &entries, NULL, alphasort);
    assert_true(count >= 2);
    if (count == 2) {
        (void)fprintf(out, "%s\n", prefix);
    }
    for (int i = 0; i < count; free(entries[i++])) {
        const char *name = entries[i]->d_name;
        char target[512] = "";
        char *path = NULL;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, ".meshsync") == 0) {
            continue;
        }
        assert_true(
            asprintf(&path, "%s%s%s", prefix, name, entries[i]->d_type == DT_DIR ? "/" : "") > 0);
        if (entries[i]->d_type == DT_DIR) {
            list_tree(host, path, out);
        } else if (readlinkat(hosts[host].fd, path, target, sizeof target - 1) > 0) {
            (void)fprintf(out, "%s->%s\n", path, target);
        } else {
            (void)fprintf(out, "%s=%s\n", path, user_read(host, path));
        }
        free(path);
    }
    free(entries);
}

const char *user_tree(int host)
{
    static char trees[HOSTS][TREE_BYTES];
    trees[host][0] = 0;
    FILE *out = fmemopen(trees[host], TREE_BYTES, "w");
    list_tree(host, "", out);
    assert_int_equal(fclose(out), 0);
    return trees[host];
}
