/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the content ids of a working copy's files by their path, inode, size and times. No
 * function fails: without an entry, the file is read again. */
#ifndef MSY_WORKCOPY_HASH_CACHE_H
#define MSY_WORKCOPY_HASH_CACHE_H

#include <sys/stat.h>

#include "workcopy/record.h"

struct msy_wc_cache {
    const struct msy_wc_record *record;
    struct stat clock; /* Its ctime is the file system's time before any file was read. */
    void *map;
    size_t map_bytes, stored_count, used_count;
    uint8_t *used; /* One flag per stored entry. */
    struct msy_wc_cached *added;
    uint32_t added_count, added_cap;
};

/* Call this before reading any file. */
void msy_wc_cache_open(struct msy_wc_cache *cache, const struct msy_wc_record *record);
/* Finds only the entries that were saved before the cache was opened. */
bool msy_wc_cache_get(struct msy_wc_cache *cache, meshsync_bytes path, const struct stat *file,
                      uint8_t id[32]);
/* Omits a file that is so new that another edit could leave its times unchanged. */
void msy_wc_cache_put(struct msy_wc_cache *cache, meshsync_bytes path, const struct stat *file,
                      const uint8_t id[32]);
/* Waits briefly for the file system's clock, so that later edits get later times. */
void msy_wc_cache_tick(struct msy_wc_cache *cache);
/* For a file that was written before msy_wc_cache_tick(), and renamed into the path after it. */
void msy_wc_cache_put_installed(struct msy_wc_cache *cache, meshsync_bytes path,
                                const struct stat *file, const uint8_t id[32]);
/* Stores the entries that were found or put, if the record is locked and they differ. */
void msy_wc_cache_save(struct msy_wc_cache *cache);
/* Accepts a zeroed cache. */
void msy_wc_cache_close(struct msy_wc_cache *cache);

#endif
