/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the hash cache as a sorted array in the machine's byte order, followed by its CRC32C. */
#include "workcopy/hash_cache.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/dynamic_array.h"
#include "fs/fs.h"

enum { CACHE_TICK_MS_MAX = 20 }; /* Two ticks of the slowest kernel timer. */
enum { CACHE_COARSE_S = 2 };     /* The resolution of FAT, which is assumed of other volumes. */
enum { CACHE_BATCH = 1024 };

struct msy_wc_cached {
    uint64_t key[4];
    uint8_t id[32];
};

static uint64_t cache_ns(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000000u + (uint64_t)time.tv_nsec;
}

static struct msy_wc_cached cache_key(meshsync_bytes path, const struct stat *file)
{
    /* Device numbers change with a reboot, and some file systems have no inode numbers. */
    const uint64_t name = (uint64_t)msy_crc32c(0, path.data, path.len) << 32;
    return (struct msy_wc_cached){.key = {file->st_ino ^ name, (uint64_t)file->st_size,
                                          cache_ns(file->st_mtim), cache_ns(file->st_ctim)}};
}

static int cache_order(const void *left, const void *right)
{
    const struct msy_wc_cached *a = left, *b = right;
    for (size_t i = 0; i < 4; i++) {
        if (a->key[i] != b->key[i]) {
            return a->key[i] < b->key[i] ? -1 : 1;
        }
    }
    return 0;
}

/* A file server has its own clock. After a failure, the earlier time remains valid. */
static uint64_t cache_read_clock(struct msy_wc_cache *cache)
{
    struct stat now;
    const int fd = cache->record->lock_fd;
    if (fd >= 0 && futimens(fd, NULL) == 0 && fstat(fd, &now) == 0) {
        cache->clock = now;
    }
    return cache_ns(cache->clock.st_ctim);
}

void msy_wc_cache_tick(struct msy_wc_cache *cache)
{
    const uint64_t before = cache_read_clock(cache);
    for (int i = 0; i < CACHE_TICK_MS_MAX && cache_read_clock(cache) == before; i++) {
        (void)poll(NULL, 0, 1);
    }
}

void msy_wc_cache_open(struct msy_wc_cache *cache, const struct msy_wc_record *record)
{
    struct stat file;
    *cache = (struct msy_wc_cache){.record = record};
    (void)cache_read_clock(cache);
    const int fd = record->dir_fd < 0 ? -1
                                      : openat(record->dir_fd, "hashes",
                                               O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const size_t len = fd >= 0 && fstat(fd, &file) == 0 ? (size_t)file.st_size : 0;
    const size_t count = len / sizeof *cache->added;
    uint8_t *map = count > 0 && count <= UINT32_MAX && len % sizeof *cache->added == 4
                       ? mmap(NULL, len, PROT_READ, MAP_PRIVATE, fd, 0)
                       : MAP_FAILED;
    msy_fs_close(fd);
    if (map == MAP_FAILED) {
        return;
    }
    cache->map = map;
    cache->map_bytes = len;
    if (msy_crc32c(0, map, len - 4) == msy_get_be32(map + len - 4)) {
        cache->used = msy_new(record->place->alloc, count);
        cache->stored_count = cache->used != NULL ? count : 0;
    }
}

bool msy_wc_cache_get(struct msy_wc_cache *cache, meshsync_bytes path, const struct stat *file,
                      uint8_t id[32])
{
    const struct msy_wc_cached key = cache_key(path, file), *stored = cache->map;
    uint32_t at = 0;
    if (!msy_array_find(stored, (uint32_t)cache->stored_count, sizeof key, &key, cache_order,
                        &at)) {
        return false;
    }
    cache->used_count += cache->used[at] == 0;
    cache->used[at] = 1;
    memcpy(id, stored[at].id, sizeof key.id);
    return true;
}

/* `changed` is a time of the file that any edit would set to the present. */
static void cache_add(struct msy_wc_cache *cache, meshsync_bytes path, const struct stat *file,
                      struct timespec changed, const uint8_t id[32])
{
    changed.tv_sec += file->st_dev != cache->clock.st_dev ? CACHE_COARSE_S : 0;
    if (cache_ns(changed) < cache_ns(cache->clock.st_ctim) &&
        msy_array_grow(cache->record->place->alloc, &cache->added, &cache->added_cap,
                       cache->added_count + 1, sizeof *cache->added)) {
        struct msy_wc_cached *entry = &cache->added[cache->added_count++];
        *entry = cache_key(path, file);
        memcpy(entry->id, id, sizeof entry->id);
    }
}

void msy_wc_cache_put(struct msy_wc_cache *cache, meshsync_bytes path, const struct stat *file,
                      const uint8_t id[32])
{
    /* On FAT, the ctime may be the time of creation. */
    const bool is_older = cache_ns(file->st_ctim) < cache_ns(file->st_mtim) &&
                          file->st_mtim.tv_sec >= 0 &&
                          file->st_mtim.tv_sec <= cache->clock.st_ctim.tv_sec + CACHE_COARSE_S;
    cache_add(cache, path, file, is_older ? file->st_mtim : file->st_ctim, id);
}

void msy_wc_cache_put_installed(struct msy_wc_cache *cache, meshsync_bytes path,
                                const struct stat *file, const uint8_t id[32])
{
    cache_add(cache, path, file, file->st_mtim, id);
}

/* Merges the used and the added entries. Returns an errno value. */
static int cache_write(const struct msy_wc_cache *cache, int fd, struct msy_wc_cached *batch)
{
    const struct msy_wc_cached *stored = cache->map;
    size_t old = 0, added = 0, count = 0;
    uint32_t crc = 0;
    uint8_t end[4];
    for (size_t left = cache->used_count + cache->added_count; left-- > 0;) {
        while (old < cache->stored_count && cache->used[old] == 0) {
            old++;
        }
        const bool takes_old =
            added == cache->added_count ||
            (old < cache->stored_count && cache_order(&stored[old], &cache->added[added]) < 0);
        batch[count++] = takes_old ? stored[old++] : cache->added[added++];
        if (count == CACHE_BATCH || left == 0) {
            const int failure = msy_fs_write(fd, msy_bytes(batch, count * sizeof *batch));
            if (failure != 0) {
                return failure;
            }
            crc = msy_crc32c(crc, batch, count * sizeof *batch);
            count = 0;
        }
    }
    msy_put_be32(end, crc);
    return msy_fs_write(fd, msy_bytes(end, sizeof end));
}

void msy_wc_cache_save(struct msy_wc_cache *cache)
{
    const struct msy_wc_record *record = cache->record;
    if (record == NULL || record->lock_fd < 0 ||
        (cache->added_count == 0 && cache->used_count == cache->stored_count)) {
        return;
    }
    struct msy_fs_replacement file = {
        .dir_fd = record->dir_fd, .name = "hashes", .temporary = "hashes.new", .skips_syncs = true};
    struct msy_wc_cached *batch = msy_new_array(record->place->alloc, CACHE_BATCH, sizeof *batch);
    if (cache->added_count > 0) {
        qsort(cache->added, cache->added_count, sizeof *batch, cache_order);
    }
    if (batch != NULL && msy_fs_replace_begin(&file) == 0) {
        (void)msy_fs_replace_end(&file, cache_write(cache, file.fd, batch));
    }
    msy_free(record->place->alloc, batch, CACHE_BATCH * sizeof *batch);
}

void msy_wc_cache_close(struct msy_wc_cache *cache)
{
    if (cache->record == NULL) {
        return;
    }
    if (cache->map != NULL) {
        (void)munmap(cache->map, cache->map_bytes);
    }
    msy_free(cache->record->place->alloc, cache->used, cache->stored_count);
    msy_free(cache->record->place->alloc, cache->added, cache->added_cap * sizeof *cache->added);
    *cache = (struct msy_wc_cache){0};
}
