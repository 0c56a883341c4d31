/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the size of LMDB's memory map and grows it. Declared in store/lmdb_store.h. */
#include <sys/mman.h>
#include <sys/stat.h>

#include "store/lmdb_store.h"

/* Address space that the process needs for stacks and the heap, in addition to LMDB's memory
 * map. */
enum { MAP_BESIDE_BYTES = 256 << 20, MAP_STEP = 8 };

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

bool msy_lmdb_widen(struct msy_store *base)
{
    struct msy_lmdb_store *store = (struct msy_lmdb_store *)base;
    MDB_envinfo info;
    bool wider = mdb_env_info(store->env, &info) == MDB_SUCCESS &&
                 info.me_mapsize <= SIZE_MAX / 4 &&
                 mdb_env_set_mapsize(store->env, info.me_mapsize * 2) == MDB_SUCCESS;
    if (wider) {
        msy_tree_map(store);
    }
    return wider;
}
