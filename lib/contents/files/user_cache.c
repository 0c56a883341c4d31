/* SPDX-License-Identifier: Apache-2.0 */
/* Finds, adds and evicts the files of the user's cache. The file "usage" holds their total size.
 * A file is counted there under a lock before it exists, so a kill only makes the total too high,
 * and the directories are read only once the total exceeds the limit. */
#include "files/user_cache.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/byte_size.h"
#include "base/close_on_fork.h"
#include "base/dynamic_array.h"
#include "files/common.h"
#include "fs/fs.h"
#include "fs/range_lock.h"
#include "fs/tree.h"
#include "secure/crypto.h"

/* The user may name a directory that holds other files, so the cache stays in a subdirectory. */
#define UCACHE_TOP "contents-1"
#define UCACHE_BYTES_DEFAULT (UINT64_C(20) << 30)
enum {
    UCACHE_BLOCK_BYTES = 4096,   /* A small file takes about this much of a disk. */
    UCACHE_COPY_BYTES = 1 << 18, /* Between two reports of progress. */
    UCACHE_LOCK_MS_MAX = 30000,  /* Enough for another process to evict from millions of files. */
    UCACHE_SLACK_SHARE = 10,     /* An eviction frees a tenth more, so that the next one is far. */
    UCACHE_FUTURE_S = 86400,     /* A later time comes from a wrong clock, and would never age. */
    UCACHE_SPARE_S = 400000000,  /* In 1982, because ZIP archives hold no time before 1980. */
    UCACHE_OPEN = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC
};

/* ---- Opening ---- */

static void ucache_locate(struct msy_ucache *cache)
{
    const char *given = getenv("MESHNODE_CACHE"), *shared = getenv("XDG_CACHE_HOME");
    const char *start = getenv("HOME"), *below = ".cache/meshsync";
    cache->is_chosen = given != NULL && given[0] != '\0';
    if (cache->is_chosen && given[0] == '~' && given[1] == '/') {
        below = given + 2;
    } else if (cache->is_chosen && given[0] == '/') {
        start = "/";
        below = given + 1;
    } else if (cache->is_chosen) {
        start = getcwd(cache->path, sizeof cache->path);
        below = given;
    } else if (shared != NULL && shared[0] == '/') {
        start = shared;
        below = "meshsync";
    }
    if (start == NULL || start[0] != '/' ||
        snprintf(cache->top, sizeof cache->top, "%s/%s/" UCACHE_TOP, start[1] != '\0' ? start : "",
                 below) >= (int)sizeof cache->top) {
        cache->top[0] = '\0';
    }
}

meshsync_status msy_ucache_init(struct msy_ucache *cache, struct msy_alloc *alloc,
                                meshsync_error *error)
{
    const char *size = getenv("MESHNODE_CACHE_SIZE");
    cache->alloc = alloc;
    cache->top_fd = cache->dir_fd = cache->usage_fd = -1;
    cache->bytes_max = UCACHE_BYTES_DEFAULT;
    ucache_locate(cache);
    return size == NULL || size[0] == '\0' || msy_byte_size_parse(size, &cache->bytes_max)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "MESHNODE_CACHE_SIZE is invalid: expected " MSY_BYTE_SIZE_EXPECTED);
}

/* A process of root may have inherited another user's HOME, and must leave nothing there. */
static int ucache_make_top(struct msy_ucache *cache)
{
    char *path = memcpy(cache->path, cache->top, sizeof cache->top);
    struct stat found;
    while (stat(path[0] != '\0' ? path : "/", &found) != 0) {
        if (errno != ENOENT || path[0] == '\0') {
            return errno;
        }
        *strrchr(path, '/') = '\0';
    }
    if (!cache->is_chosen && found.st_uid != geteuid()) {
        return EPERM;
    }
    for (size_t len = strlen(path); cache->top[len] != '\0'; len = strlen(path)) {
        path[len] = '/';
        if (mkdir(path, 0700) != 0 && errno != EEXIST) {
            return errno;
        }
    }
    return 0;
}

static int ucache_open_top(struct msy_ucache *cache, bool adds)
{
    struct stat found;
    int failure = cache->top[0] == '\0' ? ENOENT : adds ? ucache_make_top(cache) : 0;
    const int fd = failure == 0 ? open(cache->top, UCACHE_OPEN) : -1;
    if (fd < 0) {
        return failure != 0 ? failure : errno;
    }
    /* An archive that a CI system has unpacked may have wider modes. */
    failure = fstat(fd, &found) != 0                                ? errno
              : found.st_uid != geteuid()                           ? EPERM
              : (found.st_mode & 077) != 0 && fchmod(fd, 0700) != 0 ? errno
                                                                    : 0;
    cache->top_fd = failure == 0 ? fd : -1;
    msy_fs_close(failure == 0 ? -1 : fd);
    return failure;
}

static void ucache_mark(const struct msy_ucache *cache, const char *name, const char *text)
{
    const int fd = openat(cache->top_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    (void)(fd >= 0 && msy_fs_write(fd, msy_key_name(text)) == 0);
    msy_fs_close(fd);
}

static bool ucache_read_usage(const struct msy_ucache *cache, uint64_t *bytes)
{
    uint8_t stored[12];
    size_t len = 0;
    const bool is_known = msy_fs_read_at(cache->usage_fd, stored, sizeof stored, 0, &len) == 0 &&
                          len == sizeof stored &&
                          msy_crc32c(0, stored, 8) == msy_get_be32(stored + 8) &&
                          msy_get_be64(stored) <= MSY_BYTE_SIZE_MAX;
    *bytes = is_known ? msy_get_be64(stored) : 0;
    return is_known;
}

/* The cache never takes more than half of the space that the disk would have without it. */
static void ucache_fit_disk(struct msy_ucache *cache, uint64_t used)
{
    struct statvfs disk;
    if (fstatvfs(cache->top_fd, &disk) == 0 && disk.f_blocks > 0) {
        cache->bytes_max =
            msy_files_min(cache->bytes_max, ((uint64_t)disk.f_bavail * disk.f_frsize + used) / 2);
    }
}

static int ucache_open_usage(struct msy_ucache *cache)
{
    struct stat found;
    ucache_mark(cache, ".gitignore", "*\n");
    ucache_mark(cache, "CACHEDIR.TAG", "Signature: 8a477f597d28d172789f06886806bc55\n");
    const int fd = openat(cache->top_fd, MSY_UCACHE_USAGE,
                          O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    /* A file server has its own clock. */
    if (fd < 0 || futimens(fd, NULL) != 0 || fstat(fd, &found) != 0) {
        msy_fs_close(fd);
        return errno;
    }
    msy_inherit_register(fd);
    cache->usage_fd = fd;
    cache->opened = found.st_mtim;
    return 0;
}

int msy_ucache_open(struct msy_ucache *cache, const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                    uint64_t erasures, bool adds)
{
    msy_hex_encode(cache->name, space, MESHSYNC_SPACE_ID_BYTES);
    const size_t len = strlen(cache->name);
    (void)snprintf(cache->name + len, sizeof cache->name - len, "-%" PRIu64, erasures);
    int failure = cache->top_fd < 0 ? ucache_open_top(cache, adds) : 0;
    failure = failure == 0 && adds && cache->usage_fd < 0 ? ucache_open_usage(cache) : failure;
    if (failure != 0 || cache->dir_fd >= 0) {
        return failure;
    }
    if (adds && mkdirat(cache->top_fd, cache->name, 0700) != 0 && errno != EEXIST) {
        return errno;
    }
    cache->dir_fd = openat(cache->top_fd, cache->name, UCACHE_OPEN);
    return cache->dir_fd >= 0 ? 0 : errno;
}

void msy_ucache_close(struct msy_ucache *cache)
{
    if (cache->alloc == NULL) {
        return;
    }
    if (cache->usage_fd >= 0) {
        msy_fs_close_locked(cache->usage_fd);
    }
    msy_fs_close(cache->dir_fd);
    msy_fs_close(cache->top_fd);
    cache->top_fd = cache->dir_fd = cache->usage_fd = -1;
}

/* ---- Finding ---- */

static const char *ucache_name(const struct msy_content_root *root,
                               char name[MSY_UCACHE_NAME_BYTES])
{
    msy_hex_encode(name, root->id, sizeof root->id);
    return name;
}

static bool ucache_has(const struct msy_ucache *cache, const char *name, uint64_t size)
{
    struct stat found;
    return cache->dir_fd >= 0 && fstatat(cache->dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
           S_ISREG(found.st_mode) && (uint64_t)found.st_size == size;
}

const char *msy_ucache_find(struct msy_ucache *cache, const struct msy_content_root *root)
{
    char name[MSY_UCACHE_NAME_BYTES];
    if (!ucache_has(cache, ucache_name(root, name), root->size)) {
        return NULL;
    }
    (void)snprintf(cache->path, sizeof cache->path, "%s/%s/%s", cache->top, cache->name, name);
    return cache->path;
}

void msy_ucache_touch(const struct msy_ucache *cache, const struct msy_content_root *root,
                      bool is_spare)
{
    static const struct timespec oldest[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = UCACHE_SPARE_S}};
    char name[MSY_UCACHE_NAME_BYTES];
    (void)utimensat(cache->dir_fd, ucache_name(root, name), is_spare ? oldest : NULL,
                    AT_SYMLINK_NOFOLLOW);
}

void msy_ucache_drop(struct msy_ucache *cache, const struct msy_content_root *root)
{
    char name[MSY_UCACHE_NAME_BYTES];
    (void)unlinkat(cache->dir_fd, ucache_name(root, name), 0);
}

/* ---- Evicting ---- */

struct ucache_file {
    uint64_t used_ns, bytes;
};

/* Reads the directories twice: to find the time up to which files must go, and to delete them. */
struct ucache_scan {
    struct msy_ucache *cache;
    struct ucache_file *files;
    uint32_t count, cap;
    uint64_t bytes, excess_bytes; /* The excess is what must go of the files used at `until_ns`. */
    uint64_t until_ns;
    bool deletes;
};

static uint64_t ucache_charge(uint64_t size)
{
    return (size + UCACHE_BLOCK_BYTES - 1) / UCACHE_BLOCK_BYTES * UCACHE_BLOCK_BYTES;
}

static uint64_t ucache_ns(const struct msy_ucache *cache, struct timespec time)
{
    return time.tv_sec < 0 || time.tv_sec > cache->opened.tv_sec + UCACHE_FUTURE_S
               ? 0
               : (uint64_t)time.tv_sec * 1000000000u + (uint64_t)time.tv_nsec;
}

static int ucache_scan_file(void *user, int dir_fd, const char *name)
{
    struct ucache_scan *scan = user;
    struct stat found;
    if (fstatat(dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(found.st_mode)) {
        return 0;
    }
    const struct ucache_file file = {ucache_ns(scan->cache, found.st_mtim),
                                     ucache_charge((uint64_t)found.st_size)};
    if (!scan->deletes) {
        if (!msy_array_grow(scan->cache->alloc, &scan->files, &scan->cap, scan->count + 1,
                            sizeof file)) {
            return ENOMEM;
        }
        scan->files[scan->count++] = file;
        scan->bytes += file.bytes;
        return 0;
    }
    const bool is_last = file.used_ns == scan->until_ns;
    if ((is_last ? scan->excess_bytes > 0 : file.used_ns < scan->until_ns) &&
        unlinkat(dir_fd, name, 0) == 0) {
        scan->bytes -= msy_files_min(scan->bytes, file.bytes);
        scan->excess_bytes -= is_last ? msy_files_min(scan->excess_bytes, file.bytes) : 0;
    }
    return 0;
}

static int ucache_scan_space(void *scan, int top_fd, const char *name)
{
    const int fd = openat(top_fd, name, UCACHE_OPEN);
    const int failure = fd >= 0 ? msy_fs_each(fd, ".", ucache_scan_file, scan) : 0;
    msy_fs_close(fd);
    return failure;
}

static int ucache_order(const void *left, const void *right)
{
    const struct ucache_file *a = left, *b = right;
    return (a->used_ns > b->used_ns) - (a->used_ns < b->used_ns);
}

/* Spares the files of this call, which would otherwise evict each other. */
static void ucache_evict(struct ucache_scan *scan, uint64_t wanted_bytes)
{
    struct msy_ucache *cache = scan->cache;
    const uint64_t goal = cache->bytes_max - cache->bytes_max / UCACHE_SLACK_SHARE;
    uint64_t left = scan->bytes + wanted_bytes;
    qsort(scan->files, scan->count, sizeof *scan->files, ucache_order);
    for (uint32_t i = 0;
         i < scan->count && left > goal && scan->files[i].used_ns < ucache_ns(cache, cache->opened);
         i++) {
        const struct ucache_file *file = &scan->files[i];
        scan->excess_bytes =
            (file->used_ns == scan->until_ns ? scan->excess_bytes : 0) + file->bytes;
        scan->until_ns = file->used_ns;
        left -= file->bytes;
    }
    cache->is_full = left > goal;
    scan->deletes = true;
    (void)msy_fs_each(cache->top_fd, ".", ucache_scan_space, scan);
}

/* Gets the true total, after evicting for `wanted_bytes` unless that is 0. */
static int ucache_recount(struct msy_ucache *cache, uint64_t wanted_bytes, uint64_t *used)
{
    struct ucache_scan scan = {.cache = cache};
    const int failure = msy_fs_each(cache->top_fd, ".", ucache_scan_space, &scan);
    if (failure == 0 && wanted_bytes > 0 && scan.count > 0) {
        ucache_evict(&scan, wanted_bytes);
    }
    msy_free(cache->alloc, scan.files, scan.cap * sizeof *scan.files);
    *used = scan.bytes;
    return failure;
}

/* ---- Adding ---- */

static int ucache_tick(const struct msy_ucache *cache)
{
    return msy_files_report(&cache->progress, 0, 0) == MESHSYNC_OK ? 0 : ECANCELED;
}

static int ucache_lock(const struct msy_ucache *cache, short type)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_len = 1};
    for (int waited_ms = 0; msy_fs_set_lock(cache->usage_fd, &lock) != 0; waited_ms++) {
        const int failure = errno != EAGAIN && errno != EACCES ? errno
                            : waited_ms == UCACHE_LOCK_MS_MAX  ? EBUSY
                                                               : ucache_tick(cache);
        if (failure != 0) {
            return failure;
        }
        (void)poll(NULL, 0, 1);
    }
    return 0;
}

/* Counts a new file. The caller has the lock, and keeps it until the file has its size. */
static int ucache_reserve(struct msy_ucache *cache, uint64_t size, bool is_spare)
{
    const uint64_t wanted = ucache_charge(size);
    uint8_t stored[12];
    uint64_t used = 0;
    int failure = ucache_read_usage(cache, &used) ? 0 : ucache_recount(cache, 0, &used);
    if (failure == 0 && !cache->has_seen_disk) {
        cache->has_seen_disk = true;
        ucache_fit_disk(cache, used);
    }
    if (failure == 0 && used + wanted > cache->bytes_max && !cache->is_full && !is_spare) {
        /* A file that can never fit evicts only what exceeds a lowered limit. */
        failure = wanted <= cache->bytes_max ? ucache_recount(cache, wanted, &used)
                  : used > cache->bytes_max  ? ucache_recount(cache, 1, &used)
                                             : 0;
    }
    const bool fits = used + wanted <= cache->bytes_max;
    msy_put_be64(stored, used + (fits ? wanted : 0));
    msy_put_be32(stored + 8, msy_crc32c(0, stored, 8));
    failure = failure == 0 ? msy_fs_write_at(cache->usage_fd, msy_bytes(stored, sizeof stored), 0)
                           : failure;
    return failure != 0 || fits ? failure : EDQUOT;
}

static int ucache_create(struct msy_ucache *cache, struct msy_fs_replacement *out, uint64_t size,
                         bool is_spare)
{
    int failure = ucache_lock(cache, F_WRLCK);
    if (failure != 0) {
        return failure;
    }
    failure = ucache_reserve(cache, size, is_spare);
    failure = failure == 0 ? msy_fs_replace_begin(out) : failure;
    if (failure == 0 && ftruncate(out->fd, (off_t)size) != 0) {
        failure = msy_fs_replace_end(out, errno);
    }
    (void)ucache_lock(cache, F_UNLCK);
    return failure;
}

static int ucache_copy_bytes(const struct msy_ucache *cache, int from, int to, uint64_t size)
{
    const size_t step = (size_t)msy_files_min(size, UCACHE_COPY_BYTES);
    uint8_t *buffer = msy_new(cache->alloc, step);
    int failure = buffer != NULL ? 0 : ENOMEM;
    for (uint64_t at = 0; failure == 0 && at < size; at += step) {
        size_t got = 0;
        failure = msy_fs_read_at(from, buffer, (size_t)msy_files_min(step, size - at), at, &got);
        if (failure == 0 && got > 0 &&
            (buffer[0] != 0 || memcmp(buffer, buffer + 1, got - 1) != 0)) {
            failure = msy_fs_write_at(to, msy_bytes(buffer, got), at);
        }
        failure = failure == 0 ? ucache_tick(cache) : failure;
    }
    msy_free(cache->alloc, buffer, step);
    return failure;
}

int msy_ucache_copy(struct msy_ucache *cache, const struct msy_content_root *root, int file,
                    bool is_spare)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    char name[MSY_UCACHE_NAME_BYTES], temporary[MSY_UCACHE_NAME_BYTES];
    struct msy_fs_replacement out = {.dir_fd = cache->dir_fd,
                                     .name = ucache_name(root, name),
                                     .temporary = temporary,
                                     .skips_syncs = true};
    uint64_t unique = 0;
    if (ucache_has(cache, name, root->size)) {
        if (!is_spare) {
            msy_ucache_touch(cache, root, false);
        }
        return 0;
    }
    entropy.fill(entropy.user, &unique, sizeof unique);
    (void)snprintf(temporary, sizeof temporary, "new-%" PRIx64, unique);
    int failure = ucache_create(cache, &out, root->size, is_spare);
    if (failure != 0) {
        return failure;
    }
    failure =
        msy_fs_reflink(file, out.fd) == 0 ? 0 : ucache_copy_bytes(cache, file, out.fd, root->size);
    failure = msy_fs_replace_end(&out, failure);
    msy_ucache_touch(cache, root, is_spare);
    return failure;
}

static int ucache_rename(struct msy_ucache *cache, const struct msy_content_root *root, int dir_fd,
                         const char *from)
{
    char name[MSY_UCACHE_NAME_BYTES];
    int failure = ucache_lock(cache, F_WRLCK);
    if (failure != 0) {
        return failure;
    }
    /* The cached file is replaced, because it may have been damaged since it was verified. */
    failure = ucache_has(cache, ucache_name(root, name), root->size)
                  ? 0
                  : ucache_reserve(cache, root->size, false);
    if (failure == 0 &&
        (fchmodat(dir_fd, from, 0600, 0) != 0 || utimensat(dir_fd, from, NULL, 0) != 0 ||
         renameat(dir_fd, from, cache->dir_fd, name) != 0)) {
        failure = errno;
    }
    (void)ucache_lock(cache, F_UNLCK);
    return failure;
}

int msy_ucache_move(struct msy_ucache *cache, const struct msy_content_root *root, int dir_fd,
                    const char *name)
{
    struct stat file, top;
    if (fstatat(dir_fd, name, &file, AT_SYMLINK_NOFOLLOW) != 0 || fstat(cache->top_fd, &top) != 0) {
        return errno;
    }
    if (!S_ISREG(file.st_mode) || (uint64_t)file.st_size != root->size) {
        return ESTALE;
    }
    /* Two mounts of one file system refuse the rename too. */
    int failure = file.st_nlink == 1 && file.st_dev == top.st_dev && file.st_uid == top.st_uid
                      ? ucache_rename(cache, root, dir_fd, name)
                      : EXDEV;
    if (failure == EXDEV) {
        const int from = msy_fs_open_user(dir_fd, name, O_RDONLY | O_NOFOLLOW);
        failure = from >= 0 ? msy_ucache_copy(cache, root, from, false) : errno;
        msy_fs_close(from);
    }
    return failure;
}
