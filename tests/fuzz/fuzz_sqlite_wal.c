/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the reader of SQLite's write-ahead log. */
#include <stdlib.h>

#include "folder/sqlite_wal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_wal wal;
    if (size < sizeof wal.header) {
        return 0;
    }
    memcpy(wal.header, data, sizeof wal.header);
    (void)msy_wal_begin(&wal);
    msy_put_be32(wal.header + 24, wal.sums[0]); /* A fuzzer cannot guess the checksum. */
    msy_put_be32(wal.header + 28, wal.sums[1]);
    if (!msy_wal_begin(&wal)) {
        return 0;
    }
    const size_t step = (size_t)MSY_WAL_FRAME_HEADER_BYTES + wal.page_bytes;
    size_t at = sizeof wal.header;
    while (msy_wal_next(&wal, msy_bytes(data + at, size - at < step ? size - at : step))) {
        at += step;
    }
    if (at > size || wal.committed_frames > wal.frames) {
        abort();
    }
    return 0;
}
