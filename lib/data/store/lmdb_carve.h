/* SPDX-License-Identifier: Apache-2.0 */
/* Finds rows in a data file without following its tree, whose upper pages may be damaged. */
#ifndef MSY_STORE_LMDB_CARVE_H
#define MSY_STORE_LMDB_CARVE_H

#include "base/buf.h"

typedef void (*msy_carve_fn)(void *user, meshsync_bytes key, meshsync_bytes value);

/* Visits the rows of any table whose appended checksum is right, in any order and perhaps
 * repeatedly. They may be deleted or outdated, or forged inside another row's value. Skips
 * unreadable pages, and values over 128 KiB. `key` is NULL unless the store is encrypted. */
meshsync_status msy_lmdb_carve(struct msy_alloc *alloc, const char *file, const uint8_t *key,
                               msy_carve_fn visit, void *user);

#endif
