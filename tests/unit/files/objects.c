/* SPDX-License-Identifier: Apache-2.0 */
/* Implements objects.h. An object is a file whose name has "_" for "/". */
#include "unit/files/objects.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

struct objects objects;
static meshsync_error error;

static void path_of(const char *name, const char *suffix, char path[2 * API_PATH_BYTES_MAX])
{
    (void)snprintf(path, 2 * API_PATH_BYTES_MAX, "%s/%s%s", objects.path, name, suffix);
    char *slash = strchr(path + strlen(objects.path) + 1, '/');
    if (slash != NULL) {
        *slash = '_';
    }
}

const char *objects_path(const char *name)
{
    static char path[2 * API_PATH_BYTES_MAX];
    path_of(name, "", path);
    return path;
}

static meshsync_status refuse(meshsync_error *out)
{
    (void)snprintf(out->message, sizeof out->message, "the test's storage is down");
    return MESHSYNC_E_IO;
}

static bool is_up(void)
{
    while (objects.fault == OBJECTS_HANG && !objects.is_cancelled) {
        (void)usleep(1000);
    }
    return objects.fault != OBJECTS_DOWN && !objects.is_cancelled;
}

static meshsync_status put(void *user, const char *name, meshsync_bytes bytes, meshsync_error *out)
{
    char temporary[2 * API_PATH_BYTES_MAX];
    char path[2 * API_PATH_BYTES_MAX];
    (void)user;
    if (!is_up() || bytes.len > MESHSYNC_COLD_OBJECT_BYTES_MAX) {
        return refuse(out);
    }
    objects.puts++;
    path_of(name, ".new", temporary);
    path_of(name, "", path);
    const int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    const bool is_written = write(fd, bytes.data, bytes.len) == (ssize_t)bytes.len;
    return close(fd) == 0 && is_written && rename(temporary, path) == 0 &&
                   objects.fault != OBJECTS_LOSE_REPLIES
               ? MESHSYNC_OK
               : refuse(out);
}

static meshsync_status get(void *user, const char *name, uint64_t offset, void *buffer, size_t *len,
                           meshsync_error *out)
{
    enum objects_fault garbles = OBJECTS_GARBLE_ONCE;
    char path[2 * API_PATH_BYTES_MAX];
    (void)user;
    if (!is_up()) {
        return refuse(out);
    }
    objects.gets++;
    path_of(name, "", path);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? MESHSYNC_E_NOT_FOUND : refuse(out);
    }
    const ssize_t got = pread(fd, buffer, *len, (off_t)offset);
    (void)close(fd);
    *len = got > 0 ? (size_t)got : 0;
    objects.got_bytes += *len;
    if (got > 100 && atomic_compare_exchange_strong(&objects.fault, &garbles, OBJECTS_WORK)) {
        ((uint8_t *)buffer)[100] ^= 1;
    }
    return got >= 0 ? MESHSYNC_OK : refuse(out);
}

static meshsync_status remove_object(void *user, const char *name, meshsync_error *out)
{
    char path[2 * API_PATH_BYTES_MAX];
    (void)user;
    path_of(name, "", path);
    objects.removes++;
    return is_up() && (unlink(path) == 0 || errno == ENOENT) ? MESHSYNC_OK : refuse(out);
}

static meshsync_status each(const char *prefix, meshsync_cold_listed_fn listed, void *listing)
{
    DIR *directory = opendir(objects.path);
    meshsync_status status = directory != NULL ? MESHSYNC_OK : MESHSYNC_E_IO;
    for (struct dirent *entry; status == MESHSYNC_OK && (entry = readdir(directory)) != NULL;) {
        struct stat file;
        char *slash = strchr(entry->d_name, '_');
        if (slash != NULL && fstatat(dirfd(directory), entry->d_name, &file, 0) == 0) {
            *slash = '/';
            status = strncmp(entry->d_name, prefix, strlen(prefix)) == 0
                         ? listed(listing, entry->d_name, (uint64_t)file.st_size)
                         : MESHSYNC_OK;
        }
    }
    if (directory != NULL) {
        (void)closedir(directory);
    }
    return status;
}

static meshsync_status list(void *user, const char *prefix, meshsync_cold_listed_fn listed,
                            void *listing, meshsync_error *out)
{
    (void)user;
    return is_up() ? each(prefix, listed, listing) : refuse(out);
}

static void cancel(void *user)
{
    (void)user;
    objects.is_cancelled = true;
}

const meshsync_cold_tier objects_tier = {sizeof objects_tier, NULL, put,   get,
                                         remove_object,       list, cancel};

/* ---- What a test sees ---- */

struct tally {
    size_t count;
    uint64_t bytes, largest_bytes;
    char largest[API_PATH_BYTES_MAX];
};

static meshsync_status add_up(void *user, const char *name, uint64_t bytes)
{
    struct tally *tally = user;
    if (strncmp(name, "keys/", strlen("keys/")) != 0) {
        tally->count++;
        tally->bytes += bytes;
        if (bytes > tally->largest_bytes) {
            tally->largest_bytes = bytes;
            (void)snprintf(tally->largest, sizeof tally->largest, "%s", name);
        }
    }
    return MESHSYNC_OK;
}

static struct tally tally_of_all(void)
{
    struct tally tally = {.count = 0};
    assert_int_equal(each("", add_up, &tally), MESHSYNC_OK);
    return tally;
}

size_t objects_count(void)
{
    return tally_of_all().count;
}

uint64_t objects_bytes(void)
{
    return tally_of_all().bytes;
}

const char *objects_largest(void)
{
    const struct tally tally = tally_of_all();
    return objects_path(tally.largest);
}

void objects_flip(const char *path, uint64_t offset)
{
    uint8_t byte = 0;
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
    byte ^= 1;
    assert_true(pwrite(fd, &byte, 1, (off_t)offset) == 1 && close(fd) == 0);
}

/* ---- The hub ---- */

int objects_setup(void **state)
{
    (void)sites_setup(state);
    memset(&objects, 0, sizeof objects);
    (void)snprintf(objects.path, sizeof objects.path, "%s", sites_scratch("objects"));
    sites[HUB].tier = &objects_tier;
    sites[HUB].options.content_bytes_max = BUDGET;
    return mkdir(objects.path, 0700);
}

void hub_open(void)
{
    site_close(HUB);
    objects.is_cancelled = false;
    site_open(HUB);
}

void hub_clean(uint64_t flags)
{
    const meshsync_content_options options = {.size = sizeof options, .flags = flags};
    meshsync_content_report report = {.size = sizeof report};
    API_OK(meshsync_content_clean(sites[HUB].space, &options, &report, &error));
}

void hub_freeze(void)
{
    API_OK(meshsync_cold_flush(sites[HUB].space, &patient, &error));
    EVENTUALLY((hub_clean(MESHSYNC_CONTENT_DROP_CACHE), site_status(HUB)->stored_bytes == 0));
}

const meshsync_cold_status *hub_status(void)
{
    static meshsync_cold_status status = {.size = sizeof status};
    API_OK(meshsync_cold_get_status(sites[HUB].space, &status, &error));
    return &status;
}

uint64_t hub_verify(void)
{
    meshsync_content_report report = {.size = sizeof report};
    API_OK(meshsync_content_verify(sites[HUB].space, NULL, &report, &error));
    return report.damaged;
}

meshsync_status site_erase(int site, const char *key, meshsync_error *out)
{
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key != NULL ? key : "", NULL);
    const meshsync_erasure erasure = {sizeof erasure, "r", &path, 1, NULL, 0};
    return meshsync_erase(sites[site].space, key != NULL ? &erasure : NULL, NULL, out);
}
