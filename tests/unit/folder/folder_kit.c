/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the sites and users of the folder tests. */
#include "unit/folder/folder_kit.h"

#include <dirent.h>
#include <errno.h>

enum { TREE_BYTES = 1 << 18, FILE_BYTES = 4 << 20 };

struct site sites[SITES];
char kit_root[API_PATH_BYTES_MAX];
static char addresses[SITES][MESHSYNC_ADDRESS_BYTES_MAX];

static void site_open_node(int site)
{
    meshsync_error error = {0};
    meshsync_options options = api_options(sites[site].home);
    options.remember = 0; /* The tests decide who connects. */
    API_OK(meshsync_node_open(&options, &sites[site].node, &error));
}

static void site_listen(int site)
{
    meshsync_error error = {0};
    char address[API_PATH_BYTES_MAX + 32];
    (void)snprintf(address, sizeof address, "unix:%s/%d.sock", kit_root, site);
    API_OK(meshsync_node_start(sites[site].node, &error));
    API_OK(meshsync_node_listen(sites[site].node, address, addresses[site], &error));
}

void kit_begin(int count)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    api_folder(kit_root);
    for (int i = 0; i < count; i++) {
        struct site *site = &sites[i];
        api_join(site->home, kit_root, (const char[]){'n', (char)('a' + i), 0});
        api_join(site->directory, kit_root, (const char[]){(char)('a' + i), 0});
        site_open_node(i);
        site_listen(i);
        if (i == A) {
            API_OK(meshsync_space_create(site->node, "s", &site->space, &error));
            API_OK(meshsync_space_invite(site->space, 0, ticket, &error));
        } else {
            API_OK(meshsync_space_join(site->node, ticket, NULL, &site->space, &error));
            API_OK(meshsync_space_wait_synced(site->space, API_WAIT_MS, &error));
        }
        API_OK(meshsync_access_set_name(site->space, (const char[]){(char)('A' + i), 0}, &error));
        site_add(i, (meshsync_folder_options){0});
        site->fd = open(site->directory, O_RDONLY | O_CLOEXEC);
    }
    kit_settle();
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

int kit_end(void **state)
{
    (void)state;
    for (int i = 0; i < SITES; i++) {
        site_close(i);
        if (sites[i].fd > 0) {
            (void)close(sites[i].fd);
        }
    }
    memset(&shim, 0, sizeof shim);
    memset(sites, 0, sizeof sites);
    remove_tree(AT_FDCWD, kit_root);
    return 0;
}

void site_open(int site)
{
    meshsync_error error = {0};
    site_open_node(site);
    API_OK(meshsync_space_find(sites[site].node, "s", &sites[site].space, &error));
}

void site_connect(int site)
{
    meshsync_error error = {0};
    if (sites[site].node == NULL) {
        site_open(site);
    }
    site_listen(site);
    for (int i = 0; i < SITES; i++) {
        if (i != site && addresses[i][0] != 0) {
            API_OK(meshsync_peer_add(sites[site].node, addresses[i], &error));
        }
    }
}

void site_close(int site)
{
    if (sites[site].node != NULL) {
        assert_int_equal(meshsync_node_close(sites[site].node), MESHSYNC_OK);
    }
    sites[site].node = NULL;
    addresses[site][0] = 0;
}

void site_add(int site, meshsync_folder_options options)
{
    meshsync_error error = {0};
    options.size = sizeof options;
    API_OK(meshsync_folder_add(sites[site].space, "f", sites[site].directory, &options, &error));
}

void site_sync(int site)
{
    meshsync_error error = {0};
    API_OK(meshsync_folder_sync(sites[site].space, "f", 3 * API_WAIT_MS, &error));
}

meshsync_folder_info site_info(int site)
{
    meshsync_error error = {0};
    meshsync_folder_info info = {.size = sizeof info};
    API_OK(meshsync_folder_get_info(sites[site].space, "f", &info, &error));
    return info;
}

uint64_t site_changes(int site)
{
    meshsync_error error = {0};
    meshsync_feed_options options = {.size = sizeof options, .collection = "f"};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    uint64_t count = 0;
    API_OK(meshsync_feed_open(sites[site].space, &options, &feed, &error));
    for (uint64_t lsn = 0; meshsync_feed_next(feed, 0, &event, NULL) == MESHSYNC_OK;
         lsn = event.lsn) {
        count += event.lsn != lsn;
    }
    meshsync_feed_close(feed);
    return count;
}

void kit_exchange(void)
{
    meshsync_error error = {0};
    for (int i = 0; i < SITES * SITES; i++) {
        meshsync_token version;
        if (sites[i / SITES].node != NULL && sites[i % SITES].node != NULL) {
            API_OK(meshsync_space_version(sites[i / SITES].space, &version, &error));
            API_OK(meshsync_wait(sites[i % SITES].space, &version, 0, API_WAIT_MS, &error));
        }
    }
}

void kit_settle(void)
{
    uint64_t before = UINT64_MAX;
    for (int round = 0; round < 10; round++) {
        uint64_t changes = 0;
        kit_exchange();
        for (int i = 0; i < SITES; i++) {
            if (sites[i].node != NULL) {
                site_sync(i);
                changes += site_changes(i);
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

const char *site_item(int site, uint32_t kind)
{
    static char detail[MESHSYNC_FILE_PATH_BYTES_MAX];
    meshsync_error error = {0};
    detail[0] = 0;
    API_OK(meshsync_folder_list(sites[site].space, "f", kind, take_item, detail, &error));
    return detail;
}

static void make_parents(int site, const char *path)
{
    for (const char *slash = path; (slash = strchr(slash, '/')) != NULL; slash++) {
        char *parent = strndup(path, (size_t)(slash - path));
        (void)mkdirat(sites[site].fd, parent, 0777);
        free(parent);
    }
}

void user_write_sized(int site, const char *path, const char *text, size_t size)
{
    make_parents(site, path);
    FILE *file =
        fdopen(openat(sites[site].fd, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666), "w");
    assert_non_null(file);
    for (size_t len = 0; len <= size; len += strlen(text) + 1) {
        (void)fputs(text, file);
        (void)fputc('\n', file);
    }
    (void)fputc('#', file);
    assert_int_equal(fclose(file), 0);
}

void user_write(int site, const char *path, const char *text)
{
    user_write_sized(site, path, text, 200);
}

void user_rename(int site, const char *from, const char *to)
{
    make_parents(site, to);
    assert_int_equal(renameat(sites[site].fd, from, sites[site].fd, to), 0);
}

void user_remove(int site, const char *path)
{
    assert_true(user_sees(site, path));
    remove_tree(sites[site].fd, path);
}

bool user_sees(int site, const char *path)
{
    struct stat found;
    return fstatat(sites[site].fd, path, &found, AT_SYMLINK_NOFOLLOW) == 0;
}

const char *user_read(int site, const char *path)
{
    static char data[FILE_BYTES];
    const int fd = openat(sites[site].fd, path, O_RDONLY | O_CLOEXEC);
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

static void list_tree(int site, const char *prefix, FILE *out)
{
    struct dirent **entries = NULL;
    const int count =
        scandirat(sites[site].fd, prefix[0] != 0 ? prefix : ".", &entries, NULL, alphasort);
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
            list_tree(site, path, out);
        } else if (readlinkat(sites[site].fd, path, target, sizeof target - 1) > 0) {
            (void)fprintf(out, "%s->%s\n", path, target);
        } else {
            (void)fprintf(out, "%s=%s\n", path, user_read(site, path));
        }
        free(path);
    }
    free(entries);
}

const char *user_tree(int site)
{
    static char trees[SITES][TREE_BYTES];
    trees[site][0] = 0;
    FILE *out = fmemopen(trees[site], TREE_BYTES, "w");
    list_tree(site, "", out);
    assert_int_equal(fclose(out), 0);
    return trees[site];
}
