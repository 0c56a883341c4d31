/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, opens and closes a content store. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "content_store/clusters.h"
#include "content_store/decoders.h"
#include "content_store/format.h"
#include "content_store/patcher.h"
#include "content_store/recover.h"
#include "content_store/unshare.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "secure/aead.h"
#include "store/memtable.h"
#include "system/thread.h"

enum open_creation { OPEN_EXISTING, OPEN_CREATE, OPEN_CREATE_FOR_OWNER };

/* `path` is NODE/content/SPACE. "content" may link to a directory of any user, who must not be
 * given the contents of root's own node. */
static enum open_creation open_creation_of(char *path)
{
    struct stat node;
    char *slash = memrchr(path, '/', (size_t)(strrchr(path, '/') - path));
    if (slash == NULL || geteuid() != 0) {
        return OPEN_CREATE;
    }
    *slash = '\0';
    const bool is_foreign = stat(path, &node) == 0 && node.st_uid != 0;
    *slash = '/';
    return is_foreign ? OPEN_CREATE_FOR_OWNER : OPEN_CREATE;
}

/* Opens a directory, and first creates it durably if needed. Returns -1 with errno on failure. */
static int open_child(int parent_fd, const char *name, enum open_creation creation)
{
    const bool creates = creation != OPEN_EXISTING;
    if (creates && mkdirat(parent_fd, name, 0700) == 0) {
        if (creation == OPEN_CREATE_FOR_OWNER) {
            msy_fs_match_owner(parent_fd, name);
        }
        if (msy_fs_sync_dir(parent_fd) != 0) {
            return -1;
        }
    } else if (creates && errno != EEXIST) {
        return -1;
    }
    return openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Opens an absolute path, and creates its missing directories. */
static int open_path(char *path, bool creates)
{
    const enum open_creation creation = open_creation_of(path);
    char *const end = path + strlen(path);
    char *cut = end;
    int fd = open_child(AT_FDCWD, path, OPEN_EXISTING);
    while (fd < 0 && errno == ENOENT && creates && cut > path) {
        while (*--cut != '/') {
        }
        *cut = '\0';
        fd = open_child(AT_FDCWD, cut > path ? path : "/", OPEN_EXISTING);
    }
    for (; cut < end; cut += strlen(cut)) {
        *cut = '/';
        if (fd >= 0 && cut[1] != '\0') {
            const int child = open_child(fd, cut + 1, creation);
            const int saved = errno;
            (void)close(fd);
            errno = saved;
            fd = child;
        }
    }
    return fd;
}

/* Makes the path absolute, since other processes are given paths of files. */
static int open_set_path(struct msy_cstore *store)
{
    struct msy_buf *path = &store->path;
    const char *given = store->options.path;
    if (msy_buf_reserve(path, PATH_MAX) != MESHSYNC_OK) {
        return ENOMEM;
    }
    if (given[0] != '/') {
        if (getcwd((char *)path->data, PATH_MAX) == NULL) {
            return errno;
        }
        path->len = strlen((const char *)path->data);
        path->data[path->len++] = '/';
    }
    if (msy_buf_append(path, given, strlen(given) + 1) != MESHSYNC_OK) {
        return ENAMETOOLONG;
    }
    store->options.path = (const char *)path->data;
    return 0;
}

static meshsync_status open_directories(struct msy_cstore *store, meshsync_error *error)
{
    const bool creates = !store->options.read_only;
    int result = open_set_path(store);
    if (result == 0) {
        store->dir_fd = open_path((char *)store->path.data, creates);
        result = store->dir_fd >= 0 ? msy_cs_format_open(store) : errno;
    }
    if (result == 0) {
        store->disk.fd =
            open_child(store->dir_fd, "data", creates ? OPEN_CREATE_FOR_OWNER : OPEN_EXISTING);
        result = store->disk.fd >= 0 ? 0 : errno;
    }
    if (result == 0 && creates) {
        struct msy_cs_file index = {.fd =
                                        open_child(store->dir_fd, "index", OPEN_CREATE_FOR_OWNER)};
        result = index.fd >= 0 ? 0 : errno;
        msy_cs_file_close(&index);
    }
    if (result == ENOKEY) {
        return msy_fail(error, MESHSYNC_E_SECRET,
                        "content store %.120s is not encrypted like its node; move it away",
                        store->options.path);
    }
    if (result == EPROTO) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "content store %.120s has the format of a later release; update meshsync",
                        store->options.path);
    }
    const meshsync_status status = result == ENOENT ? MESHSYNC_E_NOT_FOUND : msy_cs_status(result);
    return result == 0
               ? MESHSYNC_OK
               : msy_fail_errno(error, status, result, "cannot open the content store %.150s",
                                store->options.path);
}

static meshsync_status open_load(struct msy_cstore *store)
{
    const uint64_t given = msy_cs_min(store->options.bytes_max, INT64_MAX / 2);
    store->batch = msy_memtable_new(store->options.alloc);
    if (store->batch == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_cs_begin(store);
    const bool is_new = !msy_cs_load_meta(store);
    if (store->has_cold_format && store->meta.cold.state == MSY_CSTORE_COLD_OFF) {
        store->meta.cold.state = MSY_CSTORE_COLD_LISTING; /* The index is new, or behind. */
    }
    meshsync_status status = msy_cs_end(store);
    if (status == MESHSYNC_OK && !store->options.read_only) {
        status = msy_cs_recover(store, is_new);
    }
    /* The default only grows, so that a store created on a full disk does not stay tiny. */
    const int64_t spare = msy_cs_disk_spare(&store->disk);
    const uint64_t half = ((spare > 0 ? (uint64_t)spare : 0) + store->meta.used_bytes) / 2;
    store->meta.default_bytes_max = msy_cs_max(store->meta.default_bytes_max, half);
    store->options.bytes_max = given != 0 ? given : store->meta.default_bytes_max;
    return status;
}

static meshsync_status open_keys(struct msy_cstore *store)
{
    struct msy_cstore_options *options = &store->options;
    if (options->key == NULL) {
        return MESHSYNC_OK;
    }
    store->key = msy_guarded_new((size_t)2 * MSY_AEAD_KEY_BYTES);
    if (store->key == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    store->index_key = store->key + MSY_AEAD_KEY_BYTES;
    msy_derive_key(store->key, options->key, "meshsync content data", options->space);
    msy_derive_key(store->index_key, options->key, "meshsync content index", options->space);
    options->key = NULL; /* It was only borrowed. */
    return MESHSYNC_OK;
}

static meshsync_status open_store(const struct msy_cstore_options *options, bool discards_index,
                                  struct msy_cstore **out, meshsync_error *error)
{
    struct msy_cstore *store = msy_new(options->alloc, sizeof *store);
    if (store == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory to open the content store");
    }
    *store = (struct msy_cstore){.options = *options,
                                 .dir_fd = -1,
                                 .writes_patches = msy_patch_is_enabled(),
                                 .disk = {options->disk, -1, MSY_CS_PART},
                                 .sync_lock = PTHREAD_MUTEX_INITIALIZER,
                                 .lock = PTHREAD_MUTEX_INITIALIZER};
    store->options.on_damage = NULL; /* The caller does not have the store yet. */
    msy_buf_init(&store->path, options->alloc, PATH_MAX);
    msy_buf_init(&store->dirty, options->alloc, SIZE_MAX / 2);
    msy_buf_init(&store->obsolete, options->alloc, SIZE_MAX / 2);
    meshsync_status status = open_keys(store);
    if (status != MESHSYNC_OK) {
        status = msy_fail(error, status, "no memory to open the content store");
    } else if (options->disk != NULL) {
        store->options.path = "in memory";
        store->index = msy_cs_disk_index(options->disk);
    } else {
        status = open_directories(store, error);
        if (status == MESHSYNC_OK && discards_index) {
            const int result = msy_fs_remove_tree(store->dir_fd, "index");
            status = msy_cs_explain(store, msy_cs_status(result), error);
        }
        status = status == MESHSYNC_OK ? msy_cs_open_index(store, error) : status;
        if (status == MESHSYNC_OK && !options->read_only && store->key == NULL) {
            msy_cs_unshare(store);
        }
    }
    status = status == MESHSYNC_OK ? msy_cs_explain(store, open_load(store), error) : status;
    if (status != MESHSYNC_OK) {
        msy_cstore_abandon(store);
        return status;
    }
    store->options.on_damage = options->on_damage;
    *out = store;
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_open(const struct msy_cstore_options *options, struct msy_cstore **store,
                                meshsync_error *error)
{
    struct msy_thread_guard guard;
    *store = NULL;
    msy_thread_guard_files(&guard);
    meshsync_status status = open_store(options, false, store, error);
    if (status == MESHSYNC_E_STORE_CORRUPT && !options->read_only) {
        status = open_store(options, true, store, error);
    }
    msy_thread_unguard(&guard);
    return status;
}

void msy_cstore_abandon(struct msy_cstore *store)
{
    if (store == NULL) {
        return;
    }
    msy_cs_patcher_close(store);
    msy_cs_decoders_release(store);
    if (store->has_flusher) {
        (void)pthread_join(store->flusher, NULL);
    }
    msy_cs_end_reading(store);
    if (store->disk.memory == NULL) {
        msy_store_close(store->index);
    }
    if (store->disk.fd >= 0) {
        (void)close(store->disk.fd);
    }
    if (store->dir_fd >= 0) {
        (void)close(store->dir_fd);
    }
    msy_memtable_release(store->batch);
    msy_cs_slots_free(store);
    msy_guarded_free(store->key);
    msy_buf_fini(&store->path);
    msy_buf_fini(&store->dirty);
    msy_buf_fini(&store->obsolete);
    for (size_t i = 0; i < MSY_CS_HOLD_BUCKETS; i++) {
        msy_free(store->options.alloc, store->holds[i].items,
                 store->holds[i].cap * sizeof(struct msy_cs_hold));
    }
    (void)pthread_mutex_destroy(&store->lock);
    (void)pthread_mutex_destroy(&store->sync_lock);
    msy_free(store->options.alloc, store, sizeof *store);
}

void msy_cstore_close(struct msy_cstore *store)
{
    if (store != NULL) {
        (void)msy_cstore_sync(store, NULL); /* A failure loses no more than a crash would. */
        msy_cstore_abandon(store);
    }
}

meshsync_status msy_cstore_destroy(const char *path, meshsync_error *error)
{
    const int result = msy_fs_remove_tree(AT_FDCWD, path);
    return result == 0 ? MESHSYNC_OK
                       : msy_fail_errno(error, msy_cs_status(result), result,
                                        "cannot remove the content store %.150s", path);
}
