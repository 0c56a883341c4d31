/* SPDX-License-Identifier: Apache-2.0 */
/* Queries the locks of a store's data file, without opening the store. */
#include "store/earlier_readers.h"

#include <fcntl.h>

#include "fs/fs.h"
#include "store/lmdb_store.h"

bool msy_store_has_earlier_readers(const char *folder)
{
    const int folder_fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = openat(folder_fd, MSY_LMDB_DATA_NAME, O_RDONLY | O_CLOEXEC);
    const bool has = fd >= 0 && msy_lmdb_has_earlier_locks(fd);
    msy_fs_close(fd);
    msy_fs_close(folder_fd);
    return has;
}
