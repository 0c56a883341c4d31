/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the start of each file inside nested tar, zip, 7z, gzip, zstd, xz and bzip2 files, which
 * it recognizes by their bytes. It decompresses no more than that takes: all of a compressed
 * archive, but only the start of any other compressed file. */
#ifndef MSY_FOLDER_UNPACK_H
#define MSY_FOLDER_UNPACK_H

#include "base/buf.h"

/* Enough for the output of a command that prints a recovery key. A longer text is a document. */
enum { MSY_UNPACK_START_BYTES = 2048 };

struct msy_unpack {
    struct msy_alloc *alloc;
    /* Gets the first START_BYTES of a file, or all of a shorter one. True ends the search. */
    bool (*is_wanted)(meshsync_bytes start);
    /* The same for bytes in which a file may start anywhere. */
    bool (*has_wanted)(meshsync_bytes piece);
    meshsync_status (*tick)(void *user); /* An error ends the search. */
    void *user;
};

/* Searches an open file (a descriptor or handle) without moving its offset. Returns E_EXISTS for a
 * wanted file, after wiping the buffers, and E_LIMIT if the file nests or expands too far.
 * Damage or a failed read only ends the affected archive. */
meshsync_status msy_unpack_search(const struct msy_unpack *unpack, int file);

#endif
