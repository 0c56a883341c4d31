/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and searches the record of the last backup. */
#include "files/backup_record.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/crypto.h"

enum { BACKED_LINE_BYTES = 2 * MESHSYNC_NODE_ID_BYTES + 1 };

static void backed_spell(const uint8_t bytes[MESHSYNC_NODE_ID_BYTES], char line[BACKED_LINE_BYTES])
{
    msy_hex_encode(line, bytes, MESHSYNC_NODE_ID_BYTES);
    line[BACKED_LINE_BYTES - 1] = '\n';
}

/* The folder of an encrypted node must not show the ids. */
static void backed_line(const uint8_t *device, const uint8_t *space, char line[BACKED_LINE_BYTES])
{
    uint8_t hash[MESHSYNC_NODE_ID_BYTES];
    const meshsync_bytes parts[] = {msy_key_name("meshsync backup record 1"),
                                    msy_bytes(device, MESHSYNC_NODE_ID_BYTES),
                                    msy_bytes(space, space != NULL ? MESHSYNC_SPACE_ID_BYTES : 0)};
    msy_hash(hash, sizeof hash, parts, space != NULL ? 3 : 2);
    backed_spell(hash, line);
}

meshsync_status msy_backup_record_add(struct msy_buf *lines, const uint8_t *device,
                                      const uint8_t *space)
{
    char line[BACKED_LINE_BYTES];
    backed_line(device, space, line);
    return msy_buf_append(lines, line, sizeof line);
}

int msy_backup_record_save(int folder_fd, meshsync_bytes lines)
{
    char temporary[sizeof MSY_BACKUP_RECORD_FILE + 24]; /* Several backups may end at once. */
    (void)snprintf(temporary, sizeof temporary, MSY_BACKUP_RECORD_FILE ".%ld", syscall(SYS_gettid));
    struct msy_fs_replacement file = {
        .dir_fd = folder_fd, .name = MSY_BACKUP_RECORD_FILE, .temporary = temporary};
    return msy_fs_replace(&file, lines);
}

bool msy_backup_record_has(int folder_fd, const uint8_t *device, const uint8_t *space)
{
    char wanted[BACKED_LINE_BYTES], plain[BACKED_LINE_BYTES], found[BACKED_LINE_BYTES];
    const int fd = openat(folder_fd, MSY_BACKUP_RECORD_FILE, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    bool has = false;
    backed_line(device, space, wanted);
    backed_spell(device, plain); /* Release 0.5 wrote only this line. */
    for (size_t got = 0; !has && fd >= 0 && msy_fs_read(fd, found, sizeof found, &got) == 0 &&
                         got == sizeof found;) {
        has = memcmp(found, wanted, got) == 0 || (space == NULL && memcmp(found, plain, got) == 0);
    }
    msy_fs_close(fd);
    return has;
}
