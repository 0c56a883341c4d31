/* SPDX-License-Identifier: Apache-2.0 */
/* Unmaps the pages of a store. Only the kernel knows how many are mapped, because one fault maps
 * anything from a page to a large folio. */
#include "store/resident.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/journaled.h"
#include "store/lmdb_store.h"

enum {
    RESIDENT_BYTES = 4 << 20,       /* A synced folder uses three stores. */
    RESIDENT_SMALL_BYTES = 6 << 20, /* A smaller store stays mapped. */
    RESIDENT_FLUSHES = 32,          /* Covers the commits between two batches of a folder. */
    RESIDENT_WEIGHT = 512           /* Measuring takes as long as ten lookups. */
};

/* Returns the resident size of all mapped files, or 0 if it is unknown. */
static uint64_t resident_measure(void)
{
    char text[96] = "";
    char *at = text;
    uint64_t pages = 0;
    const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        for (int left = read(fd, text, sizeof text - 1) > 0 ? 3 : 0; left > 0; left--) {
            pages = strtoull(at, &at, 10);
        }
        (void)close(fd);
    }
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

void msy_lmdb_limit_resident(const struct msy_lmdb_store *tree, struct msy_store_resident *resident)
{
    const union {
        const uint8_t *read;
        void *any;
    } map = {.read = tree->map};
    MDB_envinfo info;
    if (map.any == NULL || mdb_env_info(tree->env, &info) != MDB_SUCCESS ||
        info.me_last_pgno * tree->page_bytes < RESIDENT_SMALL_BYTES) {
        return;
    }
    const uint64_t bytes = resident_measure();
    if (bytes > resident->floor_bytes + RESIDENT_BYTES) {
        (void)madvise(map.any, info.me_mapsize, MADV_DONTNEED); /* Fails if memory is locked. */
        resident->floor_bytes = resident_measure();
    } else if (bytes < resident->floor_bytes) {
        resident->floor_bytes = bytes;
    }
}

void msy_store_limit_resident(struct msy_store *store, struct msy_store_resident *resident,
                              uint32_t weight)
{
    resident->weight += weight;
    if (resident->weight < RESIDENT_WEIGHT || store->read_only ||
        store->ops->share != msy_journaled_share) {
        return;
    }
    resident->weight = 0;
    __atomic_store_n(&((struct journaled_store *)store)->early_flushes, RESIDENT_FLUSHES,
                     __ATOMIC_RELAXED);
    msy_lmdb_limit_resident((const struct msy_lmdb_store *)((struct journaled_store *)store)->tree,
                            resident);
}
