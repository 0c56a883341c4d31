/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Protects the records that a flush has partly written to the B-tree. The B-tree has lost the rows
 * that they replace, so these records cannot be given up. Their parity follows them in their half:
 *
 *   be32 "mjp1", be32 CRC32C of the rest, be64 salt, be64 number of the last record,
 *   16 blocks, of which number i is the XOR of the blocks i, i + 16, ... of the half,
 *   be32 CRC32C of each block before the parity
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/fs.h"
#include "store/journal.h"

enum {
    PARITY_MAGIC = 0x6d6a7031,
    PARITY_BLOCK_BYTES = MSY_JOURNAL_BLOCK_BYTES,
    PARITY_LANES = 16, /* One damaged block of each can be rebuilt, and so 64 KiB in a row. */
    PARITY_STRIPE_BYTES = PARITY_LANES * PARITY_BLOCK_BYTES,
    PARITY_CRC_FROM = 8,
    PARITY_HEAD_BYTES = 24
};

struct parity {
    uint8_t head[PARITY_HEAD_BYTES];
    uint64_t lanes[PARITY_LANES][PARITY_BLOCK_BYTES / 8];
    uint8_t sums[MSY_JOURNAL_HALF_BYTES / PARITY_BLOCK_BYTES][4];
    uint64_t scratch[PARITY_LANES][PARITY_BLOCK_BYTES / 8]; /* Not stored. */
};

static size_t parity_blocks_before(uint64_t at)
{
    return (size_t)(at % MSY_JOURNAL_HALF_BYTES / PARITY_BLOCK_BYTES);
}

static size_t parity_bytes(size_t blocks)
{
    return PARITY_HEAD_BYTES + PARITY_STRIPE_BYTES + 4 * blocks;
}

static uint32_t parity_crc(const struct parity *parity, size_t blocks)
{
    return msy_crc32c(0, (const uint8_t *)parity + PARITY_CRC_FROM,
                      parity_bytes(blocks) - PARITY_CRC_FROM);
}

static uint32_t parity_sum(const uint64_t *block)
{
    return msy_crc32c(0, (const uint8_t *)block, PARITY_BLOCK_BYTES);
}

static bool parity_read(int fd, void *bytes, size_t len, uint64_t at)
{
    size_t got = 0;
    return msy_fs_read_at(fd, bytes, len, at, &got) == 0 && got == len;
}

static void parity_add(uint64_t *restrict lane, const uint64_t *restrict block)
{
    for (size_t i = 0; i < PARITY_BLOCK_BYTES / 8; i++) {
        lane[i] ^= block[i];
    }
}

static bool parity_compute(struct parity *parity, int fd, const struct msy_journal_position *end)
{
    const size_t blocks = parity_blocks_before(end->next);
    const uint64_t half = end->next - blocks * PARITY_BLOCK_BYTES;
    for (size_t i = 0; i < blocks; i += PARITY_LANES) {
        const size_t count = blocks - i < PARITY_LANES ? blocks - i : PARITY_LANES;
        if (!parity_read(fd, parity->scratch, count * PARITY_BLOCK_BYTES,
                         half + i * PARITY_BLOCK_BYTES)) {
            return false;
        }
        for (size_t lane = 0; lane < count; lane++) {
            msy_put_be32(parity->sums[i + lane], parity_sum(parity->scratch[lane]));
            parity_add(parity->lanes[lane], parity->scratch[lane]);
        }
    }
    /* The first record has the salt in the same place, unless the file was overwritten. */
    if (!parity_read(fd, parity->head, PARITY_HEAD_BYTES, half) ||
        msy_get_be64(parity->head + 8) != end->salt) {
        return false;
    }
    msy_put_be32(parity->head, PARITY_MAGIC);
    msy_put_be64(parity->head + 16, end->count);
    msy_put_be32(parity->head + 4, parity_crc(parity, blocks));
    return true;
}

static int parity_open(const struct msy_journal *journal, int flags)
{
    return openat(journal->folder_fd, journal->name, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
}

void msy_journal_protect(const struct msy_journal *journal, struct msy_alloc *alloc,
                         const struct msy_journal_position *end)
{
    const size_t blocks = parity_blocks_before(end->next);
    const size_t len = parity_bytes(blocks);
    if (blocks == 0 || blocks * PARITY_BLOCK_BYTES + len > MSY_JOURNAL_HALF_BYTES) {
        return;
    }
    /* A sync on the writer's descriptor could consume the error of a concurrent commit. */
    const int fd = parity_open(journal, O_RDWR);
    if (fd < 0) {
        return;
    }
    /* The flush goes on after a failure, because it ends the dependence on these records. */
    struct parity *parity = msy_new(alloc, sizeof *parity);
    if (parity != NULL && parity_compute(parity, fd, end) &&
        msy_fs_write_at(fd, msy_bytes((const uint8_t *)parity, len), end->next) == 0) {
        (void)msy_fs_sync_data(fd);
    }
    msy_free(alloc, parity, sizeof *parity);
    (void)close(fd);
}

/* Applies the parity that was read at an offset. Returns 0 or an errno value. */
static int parity_apply(struct parity *parity, int fd, uint64_t at, uint64_t *count)
{
    const size_t blocks = parity_blocks_before(at);
    const uint64_t half = at - blocks * PARITY_BLOCK_BYTES;
    uint64_t *block = parity->scratch[0];
    size_t damaged[PARITY_LANES] = {0}, counts[PARITY_LANES] = {0};
    int failure = 0;
    for (size_t i = 0; i < blocks; i++) {
        if (parity_read(fd, block, PARITY_BLOCK_BYTES, half + i * PARITY_BLOCK_BYTES) &&
            parity_sum(block) == msy_get_be32(parity->sums[i])) {
            parity_add(parity->lanes[i % PARITY_LANES], block);
        } else {
            damaged[i % PARITY_LANES] = i;
            counts[i % PARITY_LANES]++;
        }
    }
    for (size_t lane = 0; lane < PARITY_LANES && failure == 0; lane++) {
        block = parity->lanes[lane];
        if (counts[lane] == 1 && parity_sum(block) == msy_get_be32(parity->sums[damaged[lane]])) {
            failure = msy_fs_write_at(fd, msy_bytes((const uint8_t *)block, PARITY_BLOCK_BYTES),
                                      half + damaged[lane] * PARITY_BLOCK_BYTES);
            *count += 1;
        }
    }
    return failure;
}

meshsync_status msy_journal_rebuild(const struct msy_journal *journal,
                                    const struct msy_journal_position *from, uint64_t *count,
                                    meshsync_error *error)
{
    const int fd = parity_open(journal, O_RDWR);
    if (fd < 0) {
        return errno == ENOENT ? MESHSYNC_OK : msy_fs_fail(journal->name, errno, "open", error);
    }
    struct parity *parity = msy_new(journal->record.alloc, sizeof *parity);
    int failure = parity != NULL ? 0 : ENOMEM;
    for (uint64_t at = 0; at < 2 * MSY_JOURNAL_HALF_BYTES && failure == 0;
         at += PARITY_BLOCK_BYTES) {
        const size_t blocks = parity_blocks_before(at);
        const uint8_t *head = parity->head;
        /* The parity of an earlier use of the half would bring back obsolete blocks. */
        if (parity_read(fd, parity, PARITY_HEAD_BYTES, at) && msy_get_be32(head) == PARITY_MAGIC &&
            msy_get_be64(head + 8) == from->salt && msy_get_be64(head + 16) > from->count &&
            parity_read(fd, parity, parity_bytes(blocks), at) &&
            msy_get_be32(head + 4) == parity_crc(parity, blocks)) {
            failure = parity_apply(parity, fd, at, count);
        }
    }
    msy_free(journal->record.alloc, parity, sizeof *parity);
    (void)close(fd); /* The replay syncs the file. */
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(journal->name, failure, "rebuild a block", error);
}
