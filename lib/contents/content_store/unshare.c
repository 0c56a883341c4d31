/* SPDX-License-Identifier: Apache-2.0 */
/* Copies hard-linked data files, so that a write under the other name cannot damage them. */
#include "content_store/unshare.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"

#define UNSHARE_TEMPORARY "unshare.tmp"
enum { UNSHARE_STEP_BYTES = 1 << 30 }; /* Fits the result of sendfile() on every platform. */

/* Keeps the holes. */
static int unshare_copy(int from, int to, off_t size)
{
    off_t at = 0;
    while ((at = lseek(from, at, SEEK_DATA)) >= 0) {
        const off_t end = lseek(from, at, SEEK_HOLE);
        if (end < 0 || lseek(to, at, SEEK_SET) < 0) {
            return errno;
        }
        const size_t len = end - at < UNSHARE_STEP_BYTES ? (size_t)(end - at) : UNSHARE_STEP_BYTES;
        if (sendfile(to, from, &at, len) <= 0) {
            return EIO;
        }
    }
    return errno == ENXIO && ftruncate(to, size) == 0 ? 0 : errno;
}

static int unshare_visit(void *user, int dir_fd, const char *name)
{
    struct msy_cstore *store = user;
    struct msy_fs_replacement copy = {
        .dir_fd = dir_fd, .name = name, .temporary = UNSHARE_TEMPORARY};
    struct stat found;
    if (strstr(name, ".bin") == NULL || fstatat(dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISREG(found.st_mode) || found.st_nlink < 2) {
        return 0;
    }
    struct msy_cs_file from = {.fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)};
    int result = from.fd >= 0 ? msy_fs_replace_begin(&copy) : errno;
    if (result == 0) {
        if (!msy_cs_reflink(from.fd, copy.fd)) {
            result = msy_cs_disk_spare(&store->disk) / 512 >= found.st_blocks
                         ? unshare_copy(from.fd, copy.fd, found.st_size)
                         : ENOSPC;
        }
        msy_cs_file_seal(&(struct msy_cs_file){.fd = copy.fd});
        result = msy_fs_replace_end(&copy, result);
    }
    msy_cs_file_close(&from);
    store->unshare_errno = result != 0 ? result : store->unshare_errno;
    return 0; /* A smaller file may still fit. */
}

void msy_cs_unshare(struct msy_cstore *store)
{
    const struct msy_cs_disk *disk = &store->disk;
    if (msy_fs_access(disk->fd, UNSHARE_TEMPORARY, F_OK) == 0) { /* A crash has left it. */
        (void)unlinkat(disk->fd, UNSHARE_TEMPORARY, 0);
    }
    (void)msy_fs_each(disk->fd, ".", unshare_visit, store); /* The store works with links too. */
}

int msy_cstore_unshare_errno(const struct msy_cstore *store)
{
    return store->unshare_errno;
}
