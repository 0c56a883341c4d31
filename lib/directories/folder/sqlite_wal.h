/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the write-ahead log of a SQLite database (https://sqlite.org/fileformat2.html). */
#ifndef MSY_FOLDER_SQLITE_WAL_H
#define MSY_FOLDER_SQLITE_WAL_H

#include "base/buf.h"

enum { MSY_WAL_HEADER_BYTES = 32, MSY_WAL_FRAME_HEADER_BYTES = 24, MSY_WAL_PAGE_BYTES_MAX = 65536 };

struct msy_wal {
    uint8_t header[MSY_WAL_HEADER_BYTES]; /* Set by the caller. */
    uint32_t page_bytes;
    uint32_t sums[2];
    uint64_t frames;
    uint64_t committed_frames, committed_pages; /* The log and the database at the last commit. */
};
/* Returns false if the header is invalid, in which case SQLite ignores the log. */
bool msy_wal_begin(struct msy_wal *wal);
/* Takes the next frame with its page. Returns false if the log ends before it. */
bool msy_wal_next(struct msy_wal *wal, meshsync_bytes frame);

#endif
