/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and searches the record of the last backup. */
#include "files/backup_record.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"

enum { BACKED_LINE_BYTES_MAX = 2 * MESHSYNC_NODE_ID_BYTES + 1 };

static meshsync_bytes backed_line(meshsync_bytes id, char line[BACKED_LINE_BYTES_MAX])
{
    msy_hex_encode(line, id.data, id.len);
    line[2 * id.len] = '\n';
    return msy_bytes(line, 2 * id.len + 1);
}

meshsync_status msy_backup_record_add(struct msy_buf *lines, meshsync_bytes id)
{
    char line[BACKED_LINE_BYTES_MAX];
    return msy_buf_append(lines, line, backed_line(id, line).len);
}

int msy_backup_record_save(int folder_fd, meshsync_bytes lines)
{
    char temporary[sizeof MSY_BACKUP_RECORD_FILE + 24]; /* Several backups may end at once. */
    (void)snprintf(temporary, sizeof temporary, MSY_BACKUP_RECORD_FILE ".%ld", syscall(SYS_gettid));
    struct msy_fs_replacement file = {
        .dir_fd = folder_fd, .name = MSY_BACKUP_RECORD_FILE, .temporary = temporary};
    return msy_fs_replace(&file, lines);
}

/* Reads at most `count` lines of the id's length, until one holds the id. */
static bool backed_find(int fd, meshsync_bytes id, size_t count)
{
    char wanted[BACKED_LINE_BYTES_MAX], found[BACKED_LINE_BYTES_MAX];
    const size_t len = backed_line(id, wanted).len;
    for (size_t got = 0; count > 0 && msy_fs_read(fd, found, len, &got) == 0 && got == len;
         count--) {
        if (memcmp(found, wanted, len) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_backup_record_has(int folder_fd, const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                           const uint8_t *space)
{
    const int fd = openat(folder_fd, MSY_BACKUP_RECORD_FILE, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool has =
        fd >= 0 && backed_find(fd, msy_bytes(device, MESHSYNC_NODE_ID_BYTES), 1) &&
        (space == NULL || backed_find(fd, msy_bytes(space, MESHSYNC_SPACE_ID_BYTES), SIZE_MAX));
    msy_fs_close(fd);
    return has;
}
