/* SPDX-License-Identifier: Apache-2.0 */
/* The number of durable journal records, which the writer notes in its lock file. */
#include <unistd.h>

#include "store/journal.h"

bool msy_journal_count_exists(int lock_fd)
{
    uint8_t note[MSY_JOURNAL_COUNT_BYTES + 1];
    return pread(lock_fd, note, sizeof note, 0) == MSY_JOURNAL_COUNT_BYTES;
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
    if (msy_journal_count_exists(lock_fd)) {
        (void)!ftruncate(lock_fd, 1); /* An empty file would suggest a new folder. */
    }
}
