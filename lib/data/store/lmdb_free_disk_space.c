/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when the disk counts as full, and preallocates space after the last page of the data
 * file. Other programs can fill the disk at any time. Even a delete needs space, because the B-tree
 * writes each changed page to a new location. The last part of the preallocated space is therefore
 * set aside for transactions that remove data.
 */
#include <errno.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/kernel.h"
#include "store/file_preallocation.h"
#include "store/lmdb_store.h"

/* Disk space set aside for transactions that remove data. It is 1 MiB, but at most 1/16 of the disk
 * or of the store's size limit. */
enum { RESERVE_KEPT_BYTES = 1 << 20, RESERVE_KEPT_SHARE = 16 };
/* If a commit fails with EIO while less than this much space is free, the disk is assumed to be
 * full. */
enum { RESERVE_COMMIT_BYTES = 64 << 20 };
/* An idle store keeps this much preallocated space, so that small commits need not renew it. */
enum { RESERVE_IDLE_BYTES = 6 << 20 };

struct usage {
    int fd;
    uint64_t free_bytes; /* Free disk space available to unprivileged users. */
    uint64_t kept_bytes;
    uint64_t end; /* Offset of the end of the data file's last page. */
};

static bool reserve_measure(const struct msy_lmdb_store *store, struct usage *usage)
{
    MDB_envinfo info;
    struct statvfs disk;
    if (mdb_env_get_fd(store->env, &usage->fd) != MDB_SUCCESS ||
        mdb_env_info(store->env, &info) != MDB_SUCCESS || fstatvfs(usage->fd, &disk) != 0) {
        return false;
    }
    uint64_t disk_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    uint64_t share =
        (disk_bytes < store->bytes_max ? disk_bytes : store->bytes_max) / RESERVE_KEPT_SHARE;
    usage->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    usage->kept_bytes = share < RESERVE_KEPT_BYTES ? share : RESERVE_KEPT_BYTES;
    usage->end = ((uint64_t)info.me_last_pgno + 1) * store->page_bytes;
    return share > 0; /* Some file systems do not report their size. */
}

/*
 * Preallocates space up to the offset `to`. Returns false if the disk is too full. Free space is
 * checked first, because an allocation that fails halfway would keep its blocks. The check is
 * skipped on btrfs. There, allocations are atomic, and the reported free space omits recently freed
 * blocks.
 */
static bool reserve_up_to(struct msy_lmdb_store *store, const struct usage *usage, uint64_t to)
{
    uint64_t from = store->reserved_end > usage->end ? store->reserved_end : usage->end;
    if (to <= from) {
        return true;
    }
    bool asks = to - from <= usage->free_bytes || msy_disk_is_cow(usage->fd);
    int result = asks ? msy_disk_reserve(usage->fd, from, to - from) : ENOSPC;
    if (msy_disk_is_full(result)) {
        return false;
    }
    store->reserved_end = to; /* Set even if the file system cannot preallocate. */
    return true;
}

uint64_t msy_lmdb_disk_reserve(struct msy_lmdb_store *store, uint64_t used, uint64_t need,
                               bool removes)
{
    struct usage usage;
    if (!reserve_measure(store, &usage)) {
        return UINT64_MAX;
    }
    /* Try to allocate more than is needed, so that most commits need no allocation. */
    if (!reserve_up_to(store, &usage, used + need + 2 * usage.kept_bytes)) {
        (void)reserve_up_to(store, &usage, used + need + usage.kept_bytes); /* The result shows in
                                                                               reserved_end. */
    }
    uint64_t end = store->reserved_end > usage.end ? store->reserved_end : usage.end;
    uint64_t kept = removes ? 0 : usage.kept_bytes;
    return end > used + kept ? end - used - kept : 0;
}

void msy_lmdb_disk_trim(struct msy_lmdb_store *store, bool closes)
{
    struct usage usage;
    struct stat file;
    if (!reserve_measure(store, &usage) || fstat(usage.fd, &file) != 0) {
        return;
    }
    /* On a nearly full disk, another program could take the blocks for deletes meanwhile. */
    const uint64_t allowed =
        closes && usage.free_bytes >= RESERVE_COMMIT_BYTES ? usage.kept_bytes : RESERVE_IDLE_BYTES;
    /* Count the blocks, because a killed process may have reserved them. Truncating a file to its
     * own length frees those past its end, which punching a hole does not do on ext4. */
    if ((uint64_t)file.st_blocks * MSY_FS_STAT_BLOCK_BYTES > (uint64_t)file.st_size + allowed &&
        ftruncate(usage.fd, file.st_size) == 0) {
        store->reserved_end = 0;
        usage.free_bytes += allowed;
        /* The next commit allocates the rest, and tries this again if it fails. */
        (void)reserve_up_to(store, &usage, usage.end + usage.kept_bytes);
    }
}

uint64_t msy_lmdb_disk_left(const struct msy_lmdb_store *store, uint64_t used, bool removes)
{
    struct usage usage;
    if (!reserve_measure(store, &usage)) {
        return UINT64_MAX;
    }
    uint64_t end = store->reserved_end > usage.end ? store->reserved_end : usage.end;
    uint64_t left = usage.free_bytes + end;
    uint64_t kept = removes ? usage.kept_bytes / 2 : usage.kept_bytes;
    return left > used + kept ? left - used - kept : 0;
}

int msy_lmdb_disk_why(struct msy_lmdb_store *store, int result)
{
    struct usage usage;
    store->reserved_end = 0; /* Preallocate again from scratch next time. */
    return result == EIO && reserve_measure(store, &usage) &&
                   usage.free_bytes < RESERVE_COMMIT_BYTES
               ? ENOSPC
               : result;
}
