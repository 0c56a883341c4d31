/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the size of LMDB's memory map and grows it. */
#include "store/lmdb_map_size.h"

#include <sys/mman.h>
#include <sys/stat.h>

#include "store/journaled.h"
#include "store/lmdb_store.h"

/* Address space that the process needs for stacks and the heap, in addition to LMDB's memory
 * map. */
enum { MAP_BESIDE_BYTES = 256 << 20, MAP_STEP = 8 };
/* With less spare room, a growing store would have to flush a memtable of under 256 KiB. A commit
 * takes at most MAP_COMMIT_SHARE times its size in new pages. */
enum { MAP_SPARE_BYTES = 80 << 20, MAP_COMMIT_SHARE = 8 };

static bool map_fits(uint64_t bytes)
{
    if (bytes > SIZE_MAX / 2) {
        return false;
    }
    void *at =
        mmap(NULL, (size_t)bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return at != MAP_FAILED && munmap(at, (size_t)bytes) == 0;
}

/* Chooses the size of the memory map. If address space is limited (ulimit -v), the map gets half of
 * what is available. */
uint64_t msy_lmdb_map_bytes(uint64_t wanted, uint64_t file_bytes)
{
    uint64_t needed = file_bytes + file_bytes / MAP_STEP;
    uint64_t bytes = wanted;
    if (needed >= wanted || map_fits(wanted + MAP_BESIDE_BYTES)) {
        return wanted;
    }
    while (bytes > needed && bytes > MSY_LMDB_MAP_BYTES_MIN && !map_fits(2 * bytes)) {
        bytes -= bytes / MAP_STEP;
    }
    bytes = bytes < needed ? needed : bytes;
    return bytes < MSY_LMDB_MAP_BYTES_MIN ? MSY_LMDB_MAP_BYTES_MIN : bytes & ~UINT64_C(65535);
}

size_t msy_lmdb_map_more(MDB_env *env)
{
    MDB_envinfo info;
    struct stat data;
    int fd = -1;
    if (mdb_env_info(env, &info) != MDB_SUCCESS || mdb_env_get_fd(env, &fd) != MDB_SUCCESS ||
        fstat(fd, &data) != 0) {
        return 0; /* Size 0 makes LMDB adopt the writer's map size. */
    }
    uint64_t file_bytes = (uint64_t)data.st_size;
    uint64_t most = file_bytes > info.me_mapsize ? file_bytes : info.me_mapsize;
    return (size_t)msy_lmdb_map_bytes(2 * most, file_bytes);
}

/* LMDB unmaps first, and is unusable if the new map fails. The space is therefore tried first. */
static bool map_resize(struct msy_lmdb_store *store, uint64_t bytes)
{
    if (!map_fits(bytes)) {
        return false;
    }
    if (mdb_env_set_mapsize(store->env, (size_t)bytes) != MDB_SUCCESS) {
        store->map = NULL;
        store->unmapped = true;
        __atomic_store_n(&store->broken, true, __ATOMIC_RELEASE);
        return false;
    }
    msy_tree_map(store);
    return true;
}

bool msy_lmdb_widen(struct msy_store *base)
{
    struct msy_lmdb_store *store = (struct msy_lmdb_store *)base;
    MDB_envinfo info;
    return mdb_env_info(store->env, &info) == MDB_SUCCESS && map_resize(store, info.me_mapsize * 2);
}

static uint64_t map_needed_bytes(uint64_t file_bytes, uint64_t commit_bytes)
{
    return 2 * file_bytes + MAP_COMMIT_SHARE * commit_bytes + MAP_SPARE_BYTES;
}

/* Adds a half, so that the map moves rarely, and rounds to a multiple of any page size. */
static uint64_t map_ample_bytes(uint64_t needed)
{
    return (needed + needed / 2) >> 20 << 20;
}

uint64_t msy_store_growing_map_bytes(uint64_t file_bytes)
{
    return map_ample_bytes(map_needed_bytes(file_bytes, 0));
}

bool msy_store_grow_map(struct msy_store *base, uint64_t bytes)
{
    if (base->ops != &msy_journaled_ops || base->read_only) {
        return true;
    }
    struct msy_lmdb_store *store = (struct msy_lmdb_store *)journaled_store(base)->tree;
    const uint64_t needed = map_needed_bytes(store->own_bytes, bytes);
    if (needed <= store->bytes_max || __atomic_load_n(&store->broken, __ATOMIC_ACQUIRE) ||
        msy_lmdb_is_overwritten(store, true)) {
        return !store->unmapped; /* The transaction reports any damage. */
    }
    /* The snapshots that are kept for other processes stay open, but never read a page. */
    if (!map_resize(store, map_ample_bytes(needed))) {
        return false;
    }
    store->bytes_max = map_ample_bytes(needed);
    return true;
}
