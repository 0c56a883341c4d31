/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and removes the temporary folder of a reader table in memory. */
#include "store/lmdb_private_table.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <linux/magic.h>

#include "fs/kernel.h"
#include "store/file_preallocation.h"
#include "store/lmdb_store.h"

#define PRIVATE_ZFS_MAGIC 0x2fc12fc1u
#define PRIVATE_BCACHEFS_MAGIC 0xca451a4eu

/* After a snapshot or a reflink copy, neither preallocation nor `chattr +C` prevents the copy. */
static bool private_may_copy_on_write(int fd)
{
    struct statfs system;
    const uint32_t type = fstatfs(fd, &system) == 0 ? (uint32_t)system.f_type : 0;
    return type == BTRFS_SUPER_MAGIC || type == MSY_FS_XFS_MAGIC || type == PRIVATE_ZFS_MAGIC ||
           type == PRIVATE_BCACHEFS_MAGIC || type == F2FS_SUPER_MAGIC || type == NILFS_SUPER_MAGIC;
}

bool msy_private_table_create(struct msy_private_table *table, int folder_fd, uint32_t readers_max)
{
    char data[48];
    *table = (struct msy_private_table){MSY_PRIVATE_TABLE_PATTERN, -1};
    (void)snprintf(data, sizeof data, "/proc/self/fd/%d/" MSY_LMDB_DATA_NAME, folder_fd);
    /* A shrink deletes the table, and the disk may have filled up since. */
    const bool is_needed =
        private_may_copy_on_write(folder_fd) || msy_disk_reserve_lock(folder_fd, readers_max) != 0;
    if (!is_needed || access(data, F_OK) != 0 || mkdtemp(table->path) == NULL) {
        return false;
    }
    table->fd = open(table->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (table->fd >= 0 && symlinkat(data, table->fd, MSY_LMDB_DATA_NAME) == 0 &&
        msy_disk_reserve_lock(table->fd, readers_max) == 0) {
        return true;
    }
    msy_private_table_remove(table);
    return false;
}

void msy_private_table_remove(const struct msy_private_table *table)
{
    /* A failure leaves a few pages, without any data, until the next boot. */
    if (table->fd >= 0) {
        (void)unlinkat(table->fd, MSY_LMDB_DATA_NAME, 0);
        (void)unlinkat(table->fd, "lock.mdb", 0);
        (void)close(table->fd);
    }
    (void)rmdir(table->path);
}
