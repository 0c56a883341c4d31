/* SPDX-License-Identifier: Apache-2.0 */
/* Searches a file for wanted bytes, and for compressed streams, which it searches in turn. Both may
 * start at any offset, so archives need no parser. An archive is searched whole, and other data
 * only at its start, because reading or decompressing all of it would slow down every push. */
#ifndef MSY_FOLDER_UNPACK_H
#define MSY_FOLDER_UNPACK_H

#include "base/buf.h"

/* How far data that is no archive is searched. Decompressing costs far more than reading. */
enum { MSY_UNPACK_FILE_BYTES = 16 << 20, MSY_UNPACK_STREAM_BYTES = 4096 };
enum { MSY_UNPACK_MAGICS = 3, MSY_UNPACK_START_BYTES = 512 };

struct msy_unpack {
    struct msy_alloc *alloc;
    const char *magics[MSY_UNPACK_MAGICS]; /* What wanted bytes begin with: 3 bytes or more. */
    /* Gets START_BYTES from a magic on, or fewer at the end of the data. True ends the search. */
    bool (*is_wanted)(meshsync_bytes start);
    meshsync_status (*tick)(void *user); /* An error ends the search. */
    void *user;
};

/* Searches an open file (a descriptor or handle) without moving its offset. Returns E_EXISTS for
 * wanted bytes, after wiping the buffers, and E_LIMIT if the file nests or expands too far.
 * Damage or a failed read only ends the affected stream. */
meshsync_status msy_unpack_search(const struct msy_unpack *unpack, int file);

#endif
