/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, bounds and removes the files envelope-SPACE.in and envelope-SPACE.out. */
#include "node/envelope_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"

enum { ENVELOPE_NAME_BYTES = 48 };

static bool envelope_file_name(const meshsync_space *space, enum msy_envelope_way way,
                               char name[ENVELOPE_NAME_BYTES])
{
    (void)snprintf(name, ENVELOPE_NAME_BYTES, "envelope-%016llx%016llx.%s",
                   (unsigned long long)msy_get_be64(space->id),
                   (unsigned long long)msy_get_be64(space->id + 8),
                   way == MSY_ENVELOPE_IN ? "in" : "out");
    return space->node->simulation == NULL && !space->local;
}

bool msy_envelope_file_open(struct msy_envelope_file *file, const meshsync_space *space,
                            enum msy_envelope_way way, bool creates)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | (creates ? O_CREAT | O_TRUNC : 0);
    char name[ENVELOPE_NAME_BYTES];
    struct stat found;
    msy_envelope_file_close(file);
    if (envelope_file_name(space, way, name) && !atomic_load(&space->erased)) {
        file->fd = openat(space->node->folder_fd, name, flags, 0600);
    }
    if (file->fd < 0 || fstat(file->fd, &found) != 0) {
        msy_envelope_file_close(file);
        return false;
    }
    if (creates) {
        msy_fs_match_owner(space->node->folder_fd, name);
    }
    file->size = (uint64_t)found.st_size;
    return true;
}

bool msy_envelope_file_append(struct msy_envelope_file *file, meshsync_bytes bytes)
{
    struct statvfs disk;
    const bool good =
        fstatvfs(file->fd, &disk) == 0 &&
        file->size + bytes.len <=
            (file->size + (uint64_t)disk.f_bavail * disk.f_frsize) / MSY_RELAY_PARTIAL_DISK_SHARE &&
        msy_fs_write_at(file->fd, bytes, file->size) == 0;
    file->size += good ? bytes.len : 0;
    return good;
}

bool msy_envelope_file_read(const struct msy_envelope_file *file, uint64_t offset, void *out,
                            size_t len)
{
    size_t got = 0;
    return msy_fs_read_at(file->fd, out, len, offset, &got) == 0 && got == len;
}

bool msy_envelope_file_sync(const struct msy_envelope_file *file)
{
    return msy_fs_sync_data(file->fd) == 0;
}

void msy_envelope_file_close(struct msy_envelope_file *file)
{
    msy_fs_close(file->fd);
    *file = (struct msy_envelope_file){.fd = -1};
}

int msy_envelope_file_remove(const meshsync_space *space, enum msy_envelope_way way)
{
    char name[ENVELOPE_NAME_BYTES];
    return !envelope_file_name(space, way, name) ||
                   unlinkat(space->node->folder_fd, name, 0) == 0 || errno == ENOENT
               ? 0
               : errno;
}

int msy_envelope_files_remove(const meshsync_space *space)
{
    const int first = msy_envelope_file_remove(space, MSY_ENVELOPE_IN);
    const int second = msy_envelope_file_remove(space, MSY_ENVELOPE_OUT);
    return first != 0 ? first : second;
}
