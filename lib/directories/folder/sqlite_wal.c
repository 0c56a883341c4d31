/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the last commit in a SQLite write-ahead log, by the rules of SQLite's own recovery. */
#include "folder/sqlite_wal.h"

enum { WAL_MAGIC = 0x377f0682, WAL_PAGE_BYTES_MIN = 512 };

static void wal_sum(struct msy_wal *wal, const uint8_t *data, size_t len)
{
    const bool is_big_endian = (wal->header[3] & 1) != 0;
    for (size_t i = 0; i < len / 4; i++) {
        const uint32_t word = msy_get_be32(data + 4 * i);
        wal->sums[i % 2] += (is_big_endian ? word : __builtin_bswap32(word)) + wal->sums[1 - i % 2];
    }
}

static bool wal_matches(const struct msy_wal *wal, const uint8_t *sums)
{
    return wal->sums[0] == msy_get_be32(sums) && wal->sums[1] == msy_get_be32(sums + 4);
}

bool msy_wal_begin(struct msy_wal *wal)
{
    const uint32_t size = msy_get_be32(wal->header + 8);
    wal->page_bytes = size;
    wal->sums[0] = wal->sums[1] = 0;
    wal->frames = wal->committed_frames = wal->committed_pages = 0;
    wal_sum(wal, wal->header, 24);
    return (msy_get_be32(wal->header) & ~1u) == WAL_MAGIC && size >= WAL_PAGE_BYTES_MIN &&
           size <= MSY_WAL_PAGE_BYTES_MAX && (size & (size - 1)) == 0 &&
           wal_matches(wal, wal->header + 24);
}

bool msy_wal_next(struct msy_wal *wal, meshsync_bytes frame)
{
    if (frame.len != (size_t)MSY_WAL_FRAME_HEADER_BYTES + wal->page_bytes ||
        msy_get_be32(frame.data) == 0 || memcmp(frame.data + 8, wal->header + 16, 8) != 0) {
        return false;
    }
    wal_sum(wal, frame.data, 8);
    wal_sum(wal, frame.data + MSY_WAL_FRAME_HEADER_BYTES, wal->page_bytes);
    if (!wal_matches(wal, frame.data + 16)) {
        return false;
    }
    wal->frames++;
    if (msy_get_be32(frame.data + 4) != 0) {
        wal->committed_frames = wal->frames;
        wal->committed_pages = msy_get_be32(frame.data + 4);
    }
    return true;
}
