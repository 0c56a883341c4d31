/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the file cold.url and the local space _cold; see docs/internals/storage.md. */
#include "tier/location.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "audit/local.h"
#include "daemon/daemon.h"
#include "files/backup_record.h"
#include "fs/fs.h"

#define LOCATION_URL "cold.url"
#define LOCATION_SPACE "_cold" /* Its existence tells the library that the node has a tier. */
#define LOCATION_COLLECTION "state"
#define LOCATION_KEY "url"

/* Reads a file of one line. Returns 0 or an errno. */
static int location_read_line(const char *dir, const char *name, char line[COLD_URL_BYTES])
{
    size_t len = 0;
    const int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = dir_fd >= 0 ? openat(dir_fd, name, O_RDONLY | O_CLOEXEC) : -1;
    int number = fd >= 0 ? msy_fs_read(fd, line, COLD_URL_BYTES, &len) : errno;
    msy_fs_close(fd);
    msy_fs_close(dir_fd);
    if (number == 0 && (len < 2 || line[len - 1] != '\n')) {
        number = EBADMSG;
    }
    line[number == 0 ? len - 1 : 0] = '\0';
    return number;
}

/* An empty line removes the file. */
static meshsync_status location_write_line(const char *dir, const char *name, const char *line,
                                           meshsync_error *error)
{
    char temporary[32];
    char text[COLD_URL_BYTES + 1];
    (void)snprintf(temporary, sizeof temporary, "%s.new", name);
    (void)snprintf(text, sizeof text, "%s\n", line);
    struct msy_fs_replacement file = {.dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC),
                                      .name = name,
                                      .temporary = temporary};
    int number = file.dir_fd < 0 ? errno : 0;
    if (number == 0 && line[0] != '\0') {
        number = msy_fs_replace(&file, meshsync_bytes_of(text));
    } else if (number == 0) {
        const bool is_gone = unlinkat(file.dir_fd, name, 0) == 0 || errno == ENOENT;
        number = is_gone ? msy_fs_sync_dir(file.dir_fd) : errno;
    }
    msy_fs_close(file.dir_fd);
    return number == 0 ? MESHSYNC_OK : msy_fs_fail(name, number, "cannot write the file", error);
}

meshsync_status cold_location_read(const char *dir, char url[COLD_URL_BYTES], meshsync_error *error)
{
    const int number = location_read_line(dir, LOCATION_URL, url);
    return number == 0 || number == ENOENT
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_IO,
                             "cannot read " LOCATION_URL " in the node's folder: %s; set it again "
                             "with 'meshnode init --cold-tier URL'",
                             strerror(number));
}

bool cold_location_exists(const char *dir)
{
    char url[COLD_URL_BYTES];
    return location_read_line(dir, LOCATION_URL, url) != ENOENT;
}

meshsync_status cold_location_recall(meshsync_node *node, char url[COLD_URL_BYTES],
                                     meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of(LOCATION_KEY);
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    url[0] = '\0';
    meshsync_status status = local_find(node, LOCATION_SPACE, &space);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    if (status == MESHSYNC_OK) {
        status =
            meshsync_get(snapshot, LOCATION_COLLECTION, &(meshsync_path){&key, 1}, &entry, error);
    }
    if (status == MESHSYNC_OK && entry.value.bytes.len > 0) {
        (void)snprintf(url, COLD_URL_BYTES, "%.*s", (int)entry.value.bytes.len,
                       (const char *)entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status location_record(meshsync_node *node, const char *url, meshsync_error *error)
{
    const meshsync_value value = meshsync_value_bytes(url, strlen(url));
    meshsync_space *space = NULL;
    char known[COLD_URL_BYTES];
    meshsync_status status = cold_location_recall(node, known, error);
    if (status != MESHSYNC_OK || strcmp(known, url) == 0) {
        return status;
    }
    status = local_ensure(node, LOCATION_SPACE, LOCATION_COLLECTION, &space, error);
    return status == MESHSYNC_OK
               ? meshsync_put(space, LOCATION_COLLECTION, meshsync_bytes_of(LOCATION_KEY), &value,
                              NULL, error)
               : status;
}

meshsync_status cold_location_write(meshsync_node *node, const char *dir, const char *url,
                                    meshsync_error *error)
{
    char known[COLD_URL_BYTES];
    const int number = location_read_line(dir, LOCATION_URL, known);
    const bool is_same = (number == 0 || number == ENOENT) && strcmp(known, url) == 0;
    const meshsync_status status = location_record(node, url, error);
    return status == MESHSYNC_OK && !is_same ? location_write_line(dir, LOCATION_URL, url, error)
                                             : status;
}

bool backup_is_recorded(meshsync_node *node, const char *dir, const uint8_t *space)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool is_recorded =
        meshsync_node_id(node, id) == MESHSYNC_OK && msy_backup_record_has(dir_fd, id, space);
    msy_fs_close(dir_fd);
    return is_recorded;
}

void backup_record_remove(const char *dir)
{
    (void)location_write_line(dir, MSY_BACKUP_RECORD_FILE, "", &(meshsync_error){0});
}
