/* SPDX-License-Identifier: Apache-2.0 */
/* A copy has the stored bytes, which are encrypted and bound to the index's name. It therefore
 * needs no sync, and a damaged or missing one only costs a download. A copy is used only while the
 * storage lists its index, and the listing of the packs still decides which contents exist. */
#include "storage/pack_cache.h"

#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"

#define PACK_CACHE_PREFIX "index-"
enum { PACK_CACHE_BYTES_MIN = 32 << 10 }; /* All smaller indexes together are a small download. */

struct pack_copy {
    const meshsync_cold_tier *backend;
    int dir_fd; /* Negative if the index gets no copy. */
    char name[MSY_PACK_NAME_BYTES];
};

static int pack_cache_dir(const struct msy_packs *packs)
{
    return packs->cache_fd != NULL ? *packs->cache_fd : -1;
}

static struct pack_copy pack_copy_of(const struct msy_packs *packs, const struct msy_pack_job *job,
                                     uint64_t bytes)
{
    _Static_assert(sizeof PACK_CACHE_PREFIX == sizeof MSY_PACK_INDEXES, "it replaces the other");
    struct pack_copy copy = {.backend = job->object.backend,
                             .dir_fd = bytes >= PACK_CACHE_BYTES_MIN ? pack_cache_dir(packs) : -1};
    memcpy(copy.name, job->object.name, sizeof copy.name);
    memcpy(copy.name, PACK_CACHE_PREFIX, sizeof PACK_CACHE_PREFIX - 1);
    return copy;
}

static void pack_copy_write(const struct pack_copy *copy, meshsync_bytes stored)
{
    if (copy->dir_fd < 0) {
        return;
    }
    (void)unlinkat(copy->dir_fd, copy->name, 0);
    const int fd = openat(copy->dir_fd, copy->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (fd >= 0 && msy_fs_write(fd, stored) != 0) {
        (void)unlinkat(copy->dir_fd, copy->name, 0); /* The push may need the space. */
    }
    msy_fs_close(fd);
}

static meshsync_status pack_copy_read(void *user, const char *name, uint64_t offset, void *buffer,
                                      size_t *len, meshsync_error *error)
{
    const struct pack_copy *copy = user;
    const int fd =
        openat(copy->dir_fd, copy->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    const bool has_read = fd >= 0 && msy_fs_read_at(fd, buffer, *len, offset, len) == 0;
    (void)name;
    (void)error;
    msy_fs_close(fd);
    return has_read ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

static meshsync_status pack_copy_download(void *user, const char *name, uint64_t offset,
                                          void *buffer, size_t *len, meshsync_error *error)
{
    const struct pack_copy *copy = user;
    const meshsync_status status =
        copy->backend->get(copy->backend->user, name, offset, buffer, len, error);
    if (status == MESHSYNC_OK) {
        pack_copy_write(copy, msy_bytes(buffer, *len));
    }
    return status;
}

meshsync_status msy_pack_cache_get(const struct msy_packs *packs, struct msy_pack_job *job)
{
    const struct msy_cstore_range all = {0, job->object.bytes};
    struct pack_copy copy = pack_copy_of(packs, job, all.end);
    meshsync_cold_tier source = {.user = &copy, .get = pack_copy_read};
    struct msy_pack_object object = job->object;
    object.backend = &source;
    meshsync_status status =
        copy.dir_fd >= 0 ? msy_pack_get(&object, all, &job->data, NULL) : MESHSYNC_E_NOT_FOUND;
    if (status != MESHSYNC_OK) {
        source.get = pack_copy_download;
        status = msy_pack_get(&object, all, &job->data, &job->error);
    }
    msy_wipe(object.key, sizeof object.key);
    return status;
}

meshsync_status msy_pack_cache_put(const struct msy_packs *packs, struct msy_pack_job *job)
{
    const struct pack_copy copy = pack_copy_of(packs, job, job->data.len);
    const meshsync_status status = msy_pack_put(&job->object, &job->data, &job->error);
    if (status == MESHSYNC_OK) {
        pack_copy_write(&copy, msy_buf_bytes(&job->data)); /* It was encrypted in place. */
    }
    return status;
}

static int pack_cache_evict_one(void *user, int dir_fd, const char *name)
{
    const struct msy_pack_table *indexes = user;
    uint8_t id[MSY_PACK_ID_BYTES];
    if (msy_pack_parse_name(PACK_CACHE_PREFIX, name, id)) {
        const uint32_t number = msy_packs_find(indexes, id);
        if (number == 0 || !indexes->items[number].is_listed) {
            (void)unlinkat(dir_fd, name, 0);
        }
    }
    return 0;
}

void msy_pack_cache_evict(struct msy_packs *packs)
{
    if (pack_cache_dir(packs) >= 0) { /* The next refresh retries a failure. */
        (void)msy_fs_each(pack_cache_dir(packs), ".", pack_cache_evict_one, &packs->indexes);
    }
}
