/* SPDX-License-Identifier: Apache-2.0 */
/* Gives out the paths of plain files, and notices writes to them. */
#include <fcntl.h>
#include <sys/stat.h>

#include "content_store/record.h"

/* Permissions do not stop root. A file whose path is given out therefore gets a modification time
 * that is a past multiple of this, and any process can see that a write has replaced it. */
enum { READ_MARK_SECONDS = 1024 };

static meshsync_status path_find(struct msy_cstore *store, const struct msy_content_root *root,
                                 char name[MSY_CS_NAME_BYTES])
{
    struct msy_cs_record record;
    if (store->dir_fd < 0 || store->key != NULL || root->size <= MSY_CSTORE_PACKED_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_cs_begin(store);
    msy_cs_load(store, root, &record);
    if (msy_cs_is_stored(&record) && !msy_cs_is_pack(record.is.file) && record.is.file != 0) {
        msy_cs_file_name(&store->disk, record.is.file, name);
    } else {
        (void)msy_cs_check(store, MESHSYNC_E_NOT_FOUND);
    }
    return msy_cs_end(store);
}

/* A process that may not mark the file cannot write to it either. */
static void path_mark(const struct msy_cstore *store, const char *name, const struct stat *found)
{
    const struct timespec times[] = {
        {.tv_nsec = UTIME_OMIT},
        {.tv_sec = (found->st_mtim.tv_sec / READ_MARK_SECONDS - 1) * READ_MARK_SECONDS}};
    if (found->st_nlink == 1 && utimensat(store->disk.fd, name, times, 0) == 0) {
        (void)fchmodat(store->disk.fd, name, MSY_CS_WATCHED, 0);
    }
}

static bool path_is_untouched(const struct msy_cstore *store, const char *name, struct stat *found)
{
    return fstatat(store->disk.fd, name, found, 0) == 0 &&
           ((found->st_mode & 0777) == MSY_CS_SEALED ||
            (found->st_mtim.tv_nsec == 0 && found->st_mtim.tv_sec % READ_MARK_SECONDS == 0));
}

bool msy_cstore_needs_recheck(struct msy_cstore *store)
{
    struct msy_buf numbers;
    msy_buf_init(&numbers, store->options.alloc, SIZE_MAX / 2);
    bool needs =
        store->dir_fd >= 0 && store->key == NULL && msy_cs_disk_list(&store->disk, &numbers) != 0;
    for (size_t at = 0; at < numbers.len && !needs; at += sizeof(uint64_t)) {
        const uint64_t number = msy_get_be64(numbers.data + at);
        char name[MSY_CS_NAME_BYTES];
        struct stat found;
        msy_cs_file_name(&store->disk, number, name);
        needs = !msy_cs_is_pack(number) && (number & MSY_CS_PART) == 0 &&
                !path_is_untouched(store, name, &found);
    }
    msy_buf_fini(&numbers);
    return needs;
}

meshsync_status msy_cstore_recheck(struct msy_cstore *store, const struct msy_content_root *root)
{
    char name[MSY_CS_NAME_BYTES] = "";
    struct stat before = {0};
    struct stat after;
    uint64_t damaged = 0;
    if (path_find(store, root, name) != MESHSYNC_OK || path_is_untouched(store, name, &before)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_cstore_verify(store, root, NULL, &damaged);
    if (status == MESHSYNC_OK && damaged == 0 && fstatat(store->disk.fd, name, &after, 0) == 0 &&
        after.st_mtim.tv_sec == before.st_mtim.tv_sec &&
        after.st_mtim.tv_nsec == before.st_mtim.tv_nsec) {
        path_mark(store, name, &after);
    }
    return damaged > 0 ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_cstore_path(struct msy_cstore *store, const struct msy_content_root *root,
                                struct msy_buf *path)
{
    char name[MSY_CS_NAME_BYTES] = "";
    struct stat found;
    const meshsync_status status = path_find(store, root, name);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (fstatat(store->disk.fd, name, &found, 0) != 0 || (uint64_t)found.st_size != root->size) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if ((found.st_mode & 0777) == MSY_CS_SEALED) {
        path_mark(store, name, &found);
    }
    const size_t start = msy_buf_begin(path);
    (void)msy_buf_append(path, store->options.path, strlen(store->options.path));
    (void)msy_buf_append(path, "/data/", strlen("/data/"));
    (void)msy_buf_append(path, name, strlen(name) + 1);
    return msy_buf_end(path, start);
}
