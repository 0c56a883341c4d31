/* SPDX-License-Identifier: Apache-2.0 */
/* Maps the paths of a folder to its directories, reads them, and learns how they treat names. */
#include "folder/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/dynamic_array.h"
#include "folder/outside.h"
#include "folder/work.h"
#include "fs/fs.h"
#include "fs/identity.h"
#include "secure/crypto.h"
#include "system/clock.h"
#include "system/file_writers.h"

enum {
    DISK_CASEFOLD_FLAG = 0x40000000, /* The headers of older systems lack it. */
    DISK_LISTING_NAMES = 1 << 20,    /* Further names are found by reading the directory again. */
    DISK_BULK_LOOKUPS = 256,         /* Fewer are not worth keeping directories open. */
    DISK_TICK_MS = 20,               /* Twice the longest tick of the kernel's file clock. */
    DISK_COARSE_TICK_MS = 2020       /* FAT stores even seconds. */
};

static int disk_errno(void)
{
    const int value = errno;
    return value != 0 ? value : EIO;
}

static int disk_result(long result)
{
    return result >= 0 ? 0 : disk_errno();
}

bool msy_disk_same(const struct msy_disk_stamp *a, const struct msy_disk_stamp *b)
{
    return (a->mode & S_IFMT) == (b->mode & S_IFMT) &&
           (S_ISDIR(a->mode) ||
            (a->inode == b->inode && a->size == b->size && a->mtime_ns == b->mtime_ns));
}

bool msy_disk_is_racy(const struct msy_disk_stamp *stamp, uint64_t unix_ms)
{
    const int64_t tick_ms = stamp->mtime_ns % 1000000000 == 0 ? DISK_COARSE_TICK_MS : DISK_TICK_MS;
    return S_ISREG(stamp->mode) && llabs((int64_t)unix_ms - stamp->mtime_ns / 1000000) <= tick_ms;
}

bool msy_disk_is_absent(int errno_value)
{
    return errno_value == ENOENT || errno_value == ENOTDIR || errno_value == ELOOP;
}

/* ---- Resolving paths ---- */

void msy_disk_close_parents(struct msy_disk *disk)
{
    (void)msy_confined_end(&disk->cursors[0]); /* They sync nothing. */
    (void)msy_confined_end(&disk->cursors[1]);
}

/* Begins an operation, which may use both cursors. Returns the one that suits the path. */
static struct msy_confined *disk_cursor(struct msy_disk *disk, const char *path)
{
    const uint64_t now_ms = ++disk->lookups < DISK_BULK_LOOKUPS ? 0 : msy_clock_mono_ms();
    if (now_ms == 0 || now_ms != disk->opened_ms) {
        msy_disk_close_parents(disk);
    }
    disk->opened_ms = now_ms;
    return &disk->cursors[strncmp(path, MSY_FOLDER_META "/", sizeof MSY_FOLDER_META) == 0];
}

/* Opens the directory whose path is the first `len` bytes. The disk owns *fd. */
static int disk_directory(struct msy_disk *disk, const char *path, size_t len, bool creates,
                          int *fd)
{
    struct msy_confined *at = &disk->cursors[0];
    int base = disk->root;
    int result = msy_confined_end(at);
    if (len > 0 && msy_work_has(disk, path)) {
        const size_t skipped = strnlen(path, sizeof MSY_FOLDER_META);
        result = msy_work_base(disk, path, creates, &base);
        path += skipped;
        len -= len < skipped ? len : skipped;
    }
    result = result == 0 ? msy_confined_enter(at, base, path, len, creates) : result;
    *fd = at->fd;
    return result;
}

static int disk_seek(struct msy_disk *disk, struct msy_confined *at, const char *path, bool creates)
{
    int base = disk->root;
    if (!msy_work_has(disk, path) || strcmp(path, MSY_FOLDER_META) == 0) {
        return msy_confined_seek(at, base, path, creates);
    }
    const int result = msy_work_base(disk, path, creates, &base);
    return result == 0 ? msy_confined_seek(at, base, path + sizeof MSY_FOLDER_META, creates)
                       : result;
}

int msy_disk_attach(struct msy_disk *disk, const char *directory)
{
    struct stat found;
    disk->root = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (disk->root < 0 || fstat(disk->root, &found) != 0) {
        return disk_errno();
    }
    disk->device = found.st_dev;
    disk->inode = found.st_ino;
    disk->uid = geteuid();
    disk->gid = getegid();
    msy_work_open(disk);
    return 0;
}

void msy_disk_detach(struct msy_disk *disk)
{
    for (size_t i = 0; i < MSY_DISK_LISTINGS; i++) {
        struct msy_disk_listing *listing = &disk->listings[i];
        msy_free(disk->alloc, listing->hashes, listing->cap * sizeof *listing->hashes);
        *listing = (struct msy_disk_listing){0};
    }
    if (disk->root >= 0) {
        (void)close(disk->root);
    }
    msy_disk_close_parents(disk);
    msy_work_close(disk);
    disk->lookups = 0;
    disk->root = -1;
}

/* ---- Reading ---- */

static bool disk_is_users(const char *path)
{
    return (strcmp(path, MSY_FOLDER_META) != 0 &&
            strncmp(path, MSY_FOLDER_META "/", sizeof MSY_FOLDER_META) != 0) ||
           strncmp(path, MSY_FOLDER_OLD "/", sizeof MSY_FOLDER_OLD) == 0;
}

static int disk_open(struct msy_disk *disk, const char *path, int flags, uint32_t mode, int *fd)
{
    struct msy_confined *at = disk_cursor(disk, path);
    const int result =
        disk_seek(disk, at, path, (flags & O_CREAT) != 0 && msy_work_has(disk, path));
    /* The file may have been replaced by a pipe, on which opening would block. */
    *fd = result != 0 ? -1
          : flags == O_RDONLY && disk_is_users(path)
              ? msy_fs_open_user(at->fd, at->name, O_RDONLY | O_NOFOLLOW)
              : openat(at->fd, at->name, flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
                       mode);
    return result == 0 ? disk_result(*fd) : result;
}

int msy_disk_open(struct msy_disk *disk, const char *path, int flags, int *fd)
{
    if (flags == O_RDONLY && msy_outside_find(disk, path) == MSY_OUTSIDE_YES) {
        *fd = msy_fs_open_user(disk->root, path, O_RDONLY);
        return disk_result(*fd);
    }
    return disk_open(disk, path, flags, 0600, fd);
}

int msy_disk_create(struct msy_disk *disk, const char *path, uint32_t mode, int *fd)
{
    return disk_open(disk, path, O_WRONLY | O_CREAT | O_EXCL, mode, fd);
}

static int disk_list_at(int directory, const char *path, DIR **listing)
{
    const int fd = openat(directory, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    *listing = fd >= 0 ? fdopendir(fd) : NULL;
    const int result = *listing != NULL ? 0 : disk_errno();
    if (result != 0 && fd >= 0) {
        (void)close(fd);
    }
    return result;
}

int msy_disk_list(struct msy_disk *disk, const char *path, DIR **listing)
{
    int fd = -1;
    int flags[2] = {0, 0};
    int result = disk_directory(disk, path, strlen(path), false, &fd);
    if (result == 0) {
        result = disk_list_at(fd, ".", listing);
    } else if (msy_outside_find(disk, path) == MSY_OUTSIDE_YES) {
        result = disk_list_at(disk->root, path, listing);
    }
    /* On ext4 and f2fs, a single directory can fold case. */
    if (result == 0 && *listing != NULL && ioctl(dirfd(*listing), FS_IOC_GETFLAGS, flags) == 0) {
        disk->folds |= (flags[0] & DISK_CASEFOLD_FLAG) != 0;
    }
    return result;
}

const char *msy_disk_next(DIR *listing, int *result)
{
    for (;;) {
        errno = 0;
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream. */
        const struct dirent *entry = readdir(listing);
        *result = entry == NULL ? errno : 0;
        if (entry == NULL ||
            (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)) {
            return entry != NULL ? entry->d_name : NULL;
        }
    }
}

static int64_t disk_nanoseconds(struct timespec time)
{
    return (int64_t)((uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec);
}

int msy_disk_stat_at(int fd, const char *name, struct msy_disk_stamp *stamp)
{
    struct stat found;
    *stamp = (struct msy_disk_stamp){0};
    if ((msy_fs_is_handle(fd)
             ? msy_fs_stat(fd, &found)
             : fstatat(fd, name, &found, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)) != 0) {
        return disk_errno();
    }
    *stamp = S_ISDIR(found.st_mode)
                 ? (struct msy_disk_stamp){.inode = found.st_ino, .mode = S_IFDIR}
                 : (struct msy_disk_stamp){(uint64_t)found.st_size, found.st_ino,
                                           disk_nanoseconds(found.st_mtim),
                                           disk_nanoseconds(found.st_ctim), found.st_mode};
    return 0;
}

int msy_disk_stat(struct msy_disk *disk, const char *path, struct msy_disk_stamp *stamp)
{
    struct msy_confined *at = disk_cursor(disk, path);
    int result = disk_seek(disk, at, path, false);
    *stamp = (struct msy_disk_stamp){0};
    result = result == 0 ? msy_disk_stat_at(at->fd, at->name, stamp) : result;
    const enum msy_outside outside =
        result != 0 || S_ISLNK(stamp->mode) ? msy_outside_find(disk, path) : MSY_OUTSIDE_NO;
    if (outside == MSY_OUTSIDE_YES) {
        const int fd = openat(disk->root, path, O_PATH | O_CLOEXEC);
        result = fd >= 0 ? msy_disk_stat_at(fd, "", stamp) : disk_errno();
        msy_fs_close(fd);
    }
    /* A target may be on a disk that is away, so it does not count as deleted. */
    return outside == MSY_OUTSIDE_BROKEN ? ENOLINK : result;
}

int msy_disk_is_empty(struct msy_disk *disk, const char *path, bool *is_empty)
{
    DIR *listing = NULL;
    int result = msy_disk_list(disk, path, &listing);
    *is_empty = false;
    if (listing != NULL) {
        *is_empty = msy_disk_next(listing, &result) == NULL;
        (void)closedir(listing);
    }
    return result;
}

bool msy_disk_is_open(struct msy_disk *disk, const char *path, bool guess)
{
    int fd = -1;
    const bool is_open =
        msy_disk_open(disk, path, O_RDONLY, &fd) == 0 ? msy_file_has_writers(fd, guess) : guess;
    msy_fs_close(fd);
    return is_open;
}

int msy_disk_read(struct msy_disk *disk, const char *path, char *out, size_t size, size_t *len)
{
    int fd = -1;
    int result = msy_disk_open(disk, path, O_RDONLY, &fd);
    *len = 0;
    result = result == 0 ? msy_fs_read(fd, out, size, len) : result;
    msy_fs_close(fd);
    return result;
}

int msy_disk_read_marker(struct msy_disk *disk, char *out, size_t size)
{
    size_t len = 0;
    const int result = msy_disk_read(
        disk, disk->has_marker_file ? MSY_FOLDER_META : MSY_FOLDER_META "/id", out, size - 1, &len);
    const char *end = memchr(out, '\n', len);
    out[result != 0 ? 0 : end != NULL ? (size_t)(end - out) + 1 : len] = 0;
    return result;
}

int msy_disk_read_link(struct msy_disk *disk, const char *path, char *out, size_t size, size_t *len)
{
    struct msy_confined *at = disk_cursor(disk, path);
    const int result = disk_seek(disk, at, path, false);
    const ssize_t got = result == 0 ? readlinkat(at->fd, at->name, out, size) : 0;
    *len = got > 0 ? (size_t)got : 0;
    return result == 0 ? disk_result(got) : result;
}

/* ---- File systems that fold or alter names ---- */

static uint64_t disk_name_hash(const char *name)
{
    const uint8_t key[16] = {0};
    return msy_hash_short(key, msy_key_name(name));
}

static int disk_hash_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

/* Reads a directory into `cache`. Unless it lists `name`, sets that to the name of `inode`. */
static int disk_find_name(struct msy_disk *disk, int fd, struct msy_disk_listing *cache,
                          uint64_t inode, char name[MSY_FILE_NAME_BYTES + 1])
{
    DIR *listing = NULL;
    const char *entry = NULL;
    bool is_found = false;
    int result = disk_list_at(fd, ".", &listing);
    cache->count = 0;
    if (listing == NULL) {
        return result;
    }
    while ((entry = msy_disk_next(listing, &result)) != NULL) {
        is_found |= strcmp(entry, name) == 0;
        if (cache->count < DISK_LISTING_NAMES &&
            msy_array_grow(disk->alloc, &cache->hashes, &cache->cap, cache->count + 1,
                           sizeof *cache->hashes)) {
            cache->hashes[cache->count++] = disk_name_hash(entry);
        }
    }
    if (cache->count > 0) {
        qsort(cache->hashes, cache->count, sizeof *cache->hashes, disk_hash_order);
    }
    rewinddir(listing);
    while (result == 0 && !is_found && (entry = msy_disk_next(listing, &result)) != NULL) {
        struct msy_disk_stamp stamp;
        is_found = msy_disk_stat_at(fd, entry, &stamp) == 0 && stamp.inode == inode;
        if (is_found) {
            (void)snprintf(name, MSY_FILE_NAME_BYTES + 1, "%s", entry);
        }
    }
    (void)closedir(listing);
    return result == 0 && !is_found ? ESTALE : result;
}

static int disk_spell_name(struct msy_disk *disk, int fd, size_t depth,
                           char name[MSY_FILE_NAME_BYTES + 1])
{
    struct msy_disk_listing *cache = &disk->listings[depth % MSY_DISK_LISTINGS];
    struct msy_disk_stamp file;
    struct msy_disk_stamp directory;
    const uint64_t hash = disk_name_hash(name);
    uint32_t at = 0;
    int result = msy_disk_stat_at(fd, name, &file);
    result = result == 0 ? msy_disk_stat_at(fd, "", &directory) : result;
    if (result != 0 ||
        (cache->inode == directory.inode &&
         msy_array_find(cache->hashes, cache->count, sizeof hash, &hash, disk_hash_order, &at))) {
        return result;
    }
    cache->inode = directory.inode;
    return disk_find_name(disk, fd, cache, file.inode, name);
}

int msy_disk_spell(struct msy_disk *disk, const char *path, char *out)
{
    char name[MSY_FILE_NAME_BYTES + 1];
    struct msy_confined *at = &disk->cursors[0];
    int result = msy_confined_end(at);
    size_t used = 0;
    out[0] = 0;
    for (size_t depth = 0; *path != 0; depth++) {
        const size_t len = strcspn(path, "/");
        const bool has_more = path[len] == '/';
        (void)snprintf(name, sizeof name, "%.*s", (int)len, path);
        result = result == 0 ? msy_confined_seek(at, disk->root, out, false) : result;
        result = result == 0 ? disk_spell_name(disk, at->fd, depth, name) : result;
        used += (size_t)snprintf(out + used, MESHSYNC_FILE_PATH_BYTES_MAX - used, "%s%s", name,
                                 has_more ? "/" : "");
        if (len >= sizeof name || used >= MESHSYNC_FILE_PATH_BYTES_MAX) {
            result = ENAMETOOLONG;
            break;
        }
        path += len + has_more;
    }
    return msy_disk_is_absent(result) ? 0 : result;
}

/* Creates a file, and looks for it in another case and another Unicode form. */
static int disk_probe(struct msy_disk *disk, int directory)
{
    char name[MSY_FILE_NAME_BYTES + 1] = "Probe\xC3\xA9";
    struct msy_disk_stamp stamp;
    int fd = openat(directory, name, O_CREAT | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0777);
    const bool is_ascii = fd < 0 && (errno == EINVAL || errno == EILSEQ);
    if (is_ascii) {
        name[5] = 0;
        fd = openat(directory, name, O_CREAT | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0777);
    }
    if (fd < 0) {
        return disk_errno();
    }
    int result = msy_disk_stat_at(fd, "", &stamp);
    (void)close(fd);
    disk->default_mode = stamp.mode & 0777;
    disk->folds = msy_disk_stat_at(directory, is_ascii ? "probe" : "probe\xC3\xA9", &stamp) == 0 ||
                  msy_disk_stat_at(directory, "Probee\xCC\x81", &stamp) == 0;
    const uint64_t created = disk_name_hash(name);
    result = result == 0 && disk->folds ? disk_spell_name(disk, directory, 0, name) : result;
    disk->alters = disk_name_hash(name) != created;
    (void)unlinkat(directory, name, 0);
    return result;
}

/* A copy or 'chmod -R' may have opened the directory up. Without a default ACL, its new files show
 * the umask. Some file systems support neither call. */
static void disk_protect(struct msy_disk *disk, const char *path)
{
    struct stat found;
    int fd = -1;
    if (msy_disk_open(disk, path, O_RDONLY | O_DIRECTORY, &fd) == 0 && fstat(fd, &found) == 0) {
        if (fgetxattr(fd, MSY_DISK_DEFAULT_ACL, NULL, 0) > 0) {
            (void)fremovexattr(fd, MSY_DISK_DEFAULT_ACL);
        }
        if ((found.st_mode & 077) != 0 && strcmp(path, MSY_FOLDER_NEW) != 0) {
            (void)fchmod(fd, found.st_mode & 07700);
        }
    }
    msy_fs_close(fd);
}

void msy_disk_protect(struct msy_disk *disk)
{
    disk_protect(disk, disk->has_marker_file ? MSY_FOLDER_TEMPORARY : MSY_FOLDER_META);
    disk_protect(disk, MSY_FOLDER_NEW);
}

int msy_disk_prepare(struct msy_disk *disk)
{
    int fd = -1;
    /* Replaced files leave the directories that protected them. */
    int result = disk->has_marker_file ? msy_work_prepare(disk)
                                       : disk_result(mkdirat(disk->root, MSY_FOLDER_META, 0700));
    disk->is_remote = msy_fs_is_remote(disk->root);
    result =
        result == 0 || result == EEXIST ? msy_disk_make_directory(disk, MSY_FOLDER_OLD) : result;
    result = result == 0 ? msy_disk_make_directory(disk, MSY_FOLDER_NEW) : result;
    msy_disk_protect(disk);
    result = result == 0 ? disk_directory(disk, MSY_FOLDER_NEW, strlen(MSY_FOLDER_NEW), false, &fd)
                         : result;
    return result == 0 ? disk_probe(disk, fd) : result;
}

/* ---- Writing ---- */

int msy_disk_write(struct msy_disk *disk, const char *path, const char *text)
{
    int fd = -1;
    int result = msy_disk_open(disk, path, O_WRONLY | O_CREAT | O_TRUNC, &fd);
    result = result == 0 ? msy_fs_write(fd, msy_key_name(text)) : result;
    result = result == 0 ? msy_fs_sync(fd) : result;
    msy_fs_close(fd);
    return result == 0 ? msy_disk_sync_parents(disk, path) : result;
}

int msy_disk_make_link(struct msy_disk *disk, const char *path, const char *target)
{
    struct msy_confined *at = disk_cursor(disk, path);
    const int result = disk_seek(disk, at, path, msy_work_has(disk, path));
    return result == 0 ? msy_confined_stage(at->fd, at->name, S_IFLNK, msy_key_name(target), false)
                       : result;
}

int msy_disk_make_directory(struct msy_disk *disk, const char *path)
{
    int fd = -1;
    return disk_directory(disk, path, strlen(path), true, &fd);
}

int msy_disk_make_private_directory(struct msy_disk *disk, const char *path)
{
    struct msy_confined *at = disk_cursor(disk, path);
    const int result = disk_seek(disk, at, path, true);
    return result == 0 ? msy_confined_mkdir(at, 0700) : result;
}

static int disk_rename(struct msy_disk *disk, const char *from, const char *to,
                       enum msy_confined_put how)
{
    struct msy_confined *target = disk_cursor(disk, to);
    struct msy_confined *source = &disk->cursors[target == disk->cursors];
    int result = disk_seek(disk, source, from, false);
    result = result == 0 ? disk_seek(disk, target, to, how != MSY_CONFINED_EXCHANGE) : result;
    return result == 0 ? msy_confined_put(target, source->fd, source->name, how) : result;
}

int msy_disk_rename(struct msy_disk *disk, const char *from, const char *to)
{
    const enum msy_confined_put how =
        msy_file_path_is_safe(from) ? MSY_CONFINED_ADD : MSY_CONFINED_ADD_PRIVATE;
    const int result = msy_work_recall(disk, from);
    return result == 0 ? disk_rename(disk, from, to, how) : result;
}

int msy_disk_move_directory(struct msy_disk *disk, const char *from, const char *to)
{
    const int result = msy_disk_rename(disk, from, to);
    msy_disk_close_parents(disk);
    return result;
}

int msy_disk_hard_link(struct msy_disk *disk, const char *from, const char *to)
{
    struct msy_confined *target = disk_cursor(disk, to);
    struct msy_confined *source = &disk->cursors[target == disk->cursors];
    int result = disk_seek(disk, source, from, false);
    result = result == 0 ? disk_seek(disk, target, to, msy_work_has(disk, to)) : result;
    result = result == 0 && msy_outside_find(disk, from) != MSY_OUTSIDE_NO ? EXDEV : result;
    return result == 0 ? disk_result(linkat(source->fd, source->name, target->fd, target->name, 0))
                       : result;
}

int msy_disk_exchange(struct msy_disk *disk, const char *a, const char *b)
{
    return disk_rename(disk, a, b, MSY_CONFINED_EXCHANGE);
}

int msy_disk_remove(struct msy_disk *disk, const char *path, bool is_directory)
{
    struct msy_confined *at = disk_cursor(disk, path);
    int result = disk_seek(disk, at, path, false);
    result = result == 0 ? msy_confined_unlink(at, is_directory) : result;
    if (is_directory && result == 0) {
        msy_disk_close_parents(disk);
    }
    return result;
}

/* NOLINTNEXTLINE(misc-no-recursion): the size of `staged` limits the depth. */
int msy_disk_clear(struct msy_disk *disk, const char *path)
{
    DIR *listing = NULL;
    const char *name = NULL;
    int result = msy_disk_list(disk, path, &listing);
    if (listing == NULL) {
        return result == ENOENT ? 0 : result;
    }
    while (result == 0 && (name = msy_disk_next(listing, &result)) != NULL) {
        char staged[48 + MSY_DISK_STAGED_PATH_BYTES];
        result = disk_result(unlinkat(dirfd(listing), name, 0));
        if (result == EISDIR &&
            snprintf(staged, sizeof staged, "%s/%s", path, name) < (int)sizeof staged &&
            strstr(staged, MSY_FOLDER_STAGED_SUFFIX) != NULL) {
            result = msy_disk_clear(disk, staged);
            (void)msy_disk_remove(disk, staged, true); /* It holds no data any more. */
        }
        result = result == EISDIR || result == ENOENT ? 0 : result;
    }
    (void)closedir(listing);
    return result;
}

int msy_disk_sync_parents(struct msy_disk *disk, const char *path)
{
    int result = 0;
    for (size_t at = 0; path[at] != 0 && result == 0; at++) {
        int parent = -1;
        if (at > 0 && path[at] != '/') {
            continue;
        }
        result = disk_directory(disk, path, at, false, &parent);
        result = result == 0 ? msy_fs_sync_dir_at(parent, ".") : result;
    }
    return result == EACCES ? msy_disk_sync_all(disk) : msy_disk_is_absent(result) ? 0 : result;
}

int msy_disk_sync_file(struct msy_disk *disk, const char *path)
{
    int fd = -1;
    int result = msy_disk_open(disk, path, O_RDONLY, &fd);
    result = result == 0 ? msy_fs_sync(fd) : msy_disk_sync_all(disk);
    msy_fs_close(fd);
    return result;
}

int msy_disk_sync_all(struct msy_disk *disk)
{
    return disk_result(syncfs(disk->root));
}

uint64_t msy_disk_free_bytes(struct msy_disk *disk)
{
    struct statvfs found;
    return fstatvfs(disk->root, &found) == 0 ? found.f_bavail * found.f_frsize : UINT64_MAX;
}
