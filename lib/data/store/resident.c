/* SPDX-License-Identifier: Apache-2.0 */
/* Unmaps the pages of a store. Only the kernel knows how many are mapped, because one fault maps
 * anything from a page to a large folio. */
#include "store/resident.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/journaled.h"
#include "store/lmdb_page_check.h"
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

/* The members before the user's context in the MDB_env of LMDB 0.9. */
struct resident_env_end {
    size_t *free_pages; /* Its capacity precedes its length, and is that of dirty_pages too. */
    uint8_t *dirty_pages;
    uint32_t free_per_page, node_bytes_max, has_lock;
    void *context;
};

static void resident_discard(uint8_t *bytes, size_t len)
{
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    const size_t skipped = -(uintptr_t)bytes % page_bytes;
    if (len > skipped) {
        (void)madvise(bytes + skipped, (len - skipped) / page_bytes * page_bytes, MADV_DONTNEED);
    }
}

/* LMDB allocates 3 MiB for the lists, which calloc() or an earlier use may have made resident. A
 * hub has a store for the files of each space. */
void msy_lmdb_unmap_page_lists(struct MDB_env *env)
{
    struct resident_env_end end = {.context = NULL};
    MDB_stat about;
    if (mdb_env_stat(env, &about) != MDB_SUCCESS || mdb_env_set_userctx(env, &end) != MDB_SUCCESS) {
        return;
    }
    for (const uint8_t *at = (const uint8_t *)env; end.context != &end; at += sizeof(void *)) {
        memcpy(&end, at, sizeof end);
    }
    (void)mdb_env_set_userctx(env, NULL);
    const size_t room = about.ms_psize - MSY_PAGE_HEAD_BYTES;
    if (end.free_per_page == room / sizeof(size_t) - 1 && end.node_bytes_max == room / 2 - 2) {
        const size_t count = end.free_pages[-1];
        resident_discard(end.dirty_pages, count * 2 * sizeof(size_t));
        resident_discard((uint8_t *)(end.free_pages + 1), count * sizeof(size_t));
    }
}
