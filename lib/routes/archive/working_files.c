/* SPDX-License-Identifier: Apache-2.0 */
/* Registers the files of pushed paths as in-place copies of a store in memory. The node's own store
 * must not count them as copies, since the user may edit them, and a client cannot update it. */
#include "archive/working_files.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "archive/contents.h"
#include "fs/fs.h"
#include "fs/kernel.h"

struct working_file {
    uint8_t id[MSY_CONTENT_ID_BYTES];
    size_t path_at;
    bool was_tried;
};

struct msy_working_files {
    struct msy_alloc *alloc;
    const meshsync_space *space;
    struct msy_buf items; /* Sorted by id. */
    struct msy_buf paths;
    struct msy_cstore_disk *disk;
    struct msy_cstore *store; /* NULL if there are no items. */
};

void msy_working_files_free(struct msy_working_files *files)
{
    if (files == NULL) {
        return;
    }
    msy_cstore_abandon(files->store);
    if (files->disk != NULL) {
        msy_cstore_disk_free(files->disk);
    }
    msy_buf_fini(&files->items);
    msy_buf_fini(&files->paths);
    msy_free(files->alloc, files, sizeof *files);
}

static meshsync_status working_add(void *user, const struct msy_content_root *root,
                                   const char *path)
{
    struct msy_working_files *files = user;
    struct working_file item = {.path_at = files->paths.len};
    memcpy(item.id, root->id, sizeof item.id);
    const meshsync_status status = msy_buf_append(&files->paths, path, strlen(path) + 1);
    return status == MESHSYNC_OK ? msy_buf_append(&files->items, &item, sizeof item) : status;
}

static int working_compare(const void *a, const void *b)
{
    return memcmp(a, b, MSY_CONTENT_ID_BYTES);
}

static meshsync_status working_load(struct msy_files_archive *archive)
{
    struct msy_alloc *alloc = &archive->node->alloc;
    msy_working_files_free(archive->working);
    struct msy_working_files *files = archive->working = msy_new(alloc, sizeof *files);
    if (files == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    files->alloc = alloc;
    files->space = archive->space;
    msy_buf_init(&files->items, alloc, SIZE_MAX / 2);
    msy_buf_init(&files->paths, alloc, SIZE_MAX / 2);
    meshsync_status status = msy_workcopy_hooks.files(archive->space, !archive->is_backup,
                                                      working_add, files, &archive->call.error);
    if (status != MESHSYNC_OK || files->items.len == 0) {
        return status;
    }
    qsort(files->items.data, files->items.len / sizeof(struct working_file),
          sizeof(struct working_file), working_compare);
    status = msy_cstore_disk_new(alloc, &files->disk);
    const struct msy_cstore_options options = {
        .alloc = alloc, .disk = files->disk, .bytes_max = UINT64_MAX};
    return status == MESHSYNC_OK ? msy_cstore_open(&options, &files->store, &archive->call.error)
                                 : status;
}

static meshsync_status working_tick(void *archive, uint64_t done_bytes, uint64_t total_bytes)
{
    (void)done_bytes;
    (void)total_bytes;
    return msy_files_archive_tick(archive);
}

/* A file that was edited gets another root, and one that cannot be read gets none. */
static meshsync_status working_register(struct msy_files_archive *archive, const char *path,
                                        uint64_t size)
{
    const struct msy_cstore_source source = {
        .fd = msy_fs_open_user(AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY),
        .in_place = path,
        .progress = {.report = working_tick, .user = archive}};
    struct msy_cstore_added added;
    struct stat found;
    meshsync_status status = MESHSYNC_OK;
    if (source.fd >= 0 && msy_fs_stat(source.fd, &found) == 0 && S_ISREG(found.st_mode) &&
        (uint64_t)found.st_size == size) {
        status = msy_cstore_add_file(archive->working->store, &source, &added, NULL);
    }
    msy_fs_close(source.fd);
    return status == MESHSYNC_E_BUSY || status == MESHSYNC_E_IO ? MESHSYNC_OK : status;
}

meshsync_status msy_working_files_lists(struct msy_files_archive *archive,
                                        const struct msy_content_root *root, bool *is_listed)
{
    const bool is_loaded = archive->working != NULL && archive->working->space == archive->space;
    const meshsync_status status = is_loaded ? MESHSYNC_OK : working_load(archive);
    const struct msy_working_files *files = archive->working;
    const size_t size = sizeof(struct working_file);
    *is_listed = status == MESHSYNC_OK && files->store != NULL &&
                 bsearch(root->id, files->items.data, files->items.len / size, size,
                         working_compare) != NULL;
    return status;
}

meshsync_status msy_working_files_find(struct msy_files_archive *archive, struct msy_cstore **store,
                                       struct msy_cstore_info *info)
{
    bool is_listed = false;
    meshsync_status status = msy_working_files_lists(archive, &info->root, &is_listed);
    const struct msy_working_files *files = archive->working;
    if (!is_listed) {
        return status;
    }
    struct working_file *first = (void *)files->items.data;
    const size_t count = files->items.len / sizeof *first;
    struct working_file *at = bsearch(info->root.id, first, count, sizeof *first, working_compare);
    while (at > first && working_compare(at - 1, at) == 0) {
        at--;
    }
    struct msy_cstore_info found;
    while ((status = msy_cstore_info(files->store, &info->root, &found)) == MESHSYNC_OK &&
           !found.is_complete) {
        if (at == first + count || working_compare(at, info->root.id) != 0 || at->was_tried) {
            return MESHSYNC_OK;
        }
        at->was_tried = true;
        status = working_register(archive, (const char *)files->paths.data + at->path_at,
                                  info->root.size);
        if (status != MESHSYNC_OK) {
            return status;
        }
        at++;
    }
    if (status == MESHSYNC_OK) {
        *store = files->store;
        *info = found;
    }
    return status;
}
