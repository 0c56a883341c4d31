/* SPDX-License-Identifier: Apache-2.0 */
/* The content of the writer's lock file: the clean-shutdown marker (store/lmdb_check_file.h), or
 * else the number of durable journal records (store/journal.h). */
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "store/journal.h"
#include "store/lmdb_check_file.h"

/* Layout: "mclean" and a be16 version; the data file's inode, size, modification time (seconds and
 * nanoseconds) and last commit number, each as be64; a be32 CRC32C. */
enum { MARK_BYTES = 52, MARK_CRC_AT = 48 };

static void mark_make(const struct msy_lmdb_file *file, uint8_t mark[MARK_BYTES])
{
    static const uint8_t magic[8] = {'m', 'c', 'l', 'e', 'a', 'n', 0, 1};
    memcpy(mark, magic, sizeof magic);
    msy_put_be64(mark + 8, (uint64_t)file->stat.st_ino);
    msy_put_be64(mark + 16, (uint64_t)file->stat.st_size);
    msy_put_be64(mark + 24, (uint64_t)file->stat.st_mtim.tv_sec);
    msy_put_be64(mark + 32, (uint64_t)file->stat.st_mtim.tv_nsec);
    msy_put_be64(mark + 40, file->txn_id);
    msy_put_be32(mark + MARK_CRC_AT, msy_crc32c(0, mark, MARK_CRC_AT));
}

bool msy_lmdb_mark_read(int lock_fd, const struct msy_lmdb_file *file)
{
    uint8_t found[MARK_BYTES + 1];
    uint8_t mark[MARK_BYTES];
    mark_make(file, mark);
    return pread(lock_fd, found, sizeof found, 0) == MARK_BYTES &&
           memcmp(found, mark, sizeof mark) == 0;
}

static bool mark_is_count(int lock_fd)
{
    uint8_t note[MSY_JOURNAL_COUNT_BYTES + 1];
    return pread(lock_fd, note, sizeof note, 0) == MSY_JOURNAL_COUNT_BYTES;
}

meshsync_status msy_lmdb_mark_clear(int lock_fd)
{
    return mark_is_count(lock_fd) || ftruncate(lock_fd, 0) == 0 ? MESHSYNC_OK : MESHSYNC_E_IO;
}

void msy_lmdb_mark_write(int lock_fd, const struct msy_lmdb_file *file)
{
    uint8_t mark[MARK_BYTES];
    mark_make(file, mark);
    if (pwrite(lock_fd, mark, sizeof mark, 0) != (ssize_t)sizeof mark) {
        (void)ftruncate(lock_fd, 0); /* If this fails too, a partial marker never matches. */
    }
}

void msy_journal_count_write(int lock_fd, uint64_t base, uint64_t count)
{
    uint8_t note[MSY_JOURNAL_COUNT_BYTES];
    msy_put_be64(note, base);
    msy_put_be64(note + 8, count);
    msy_put_be32(note + 16, msy_crc32c(0, note, 16));
    (void)!pwrite(lock_fd, note, sizeof note, 0); /* An older note is still a lower bound. */
}

uint64_t msy_journal_count_read(int lock_fd, uint64_t base)
{
    uint8_t note[MSY_JOURNAL_COUNT_BYTES];
    return lock_fd >= 0 && pread(lock_fd, note, sizeof note, 0) == (ssize_t)sizeof note &&
                   msy_get_be64(note) == base && msy_get_be32(note + 16) == msy_crc32c(0, note, 16)
               ? msy_get_be64(note + 8)
               : 0;
}

void msy_journal_count_clear(int lock_fd)
{
    if (mark_is_count(lock_fd)) {
        (void)!ftruncate(lock_fd, 1); /* An empty file would suggest a new folder. */
    }
}
