/* SPDX-License-Identifier: Apache-2.0 */
/* I/O on the store's data files, and its twin in memory. */
#include "content_store/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/sync_all.h"
#include "store/store.h"

/* Contents leave the smaller of these free, so that commits and other programs keep working. */
#define DISK_RESERVE_BYTES (UINT64_C(2) << 30)
enum { DISK_RESERVE_PERCENT = 5 };
enum { DISK_MEMORY_FILE_BYTES_MAX = 1 << 30 }; /* Files in memory have no holes. */

struct memory_file {
    struct memory_file *next;
    uint64_t number;
    struct msy_buf bytes;
};
struct msy_cstore_disk {
    struct msy_alloc *alloc;
    struct msy_store *index;
    pthread_mutex_t lock;
    struct memory_file *files;
};

meshsync_status msy_cstore_disk_new(struct msy_alloc *alloc, struct msy_cstore_disk **out)
{
    struct msy_cstore_disk *disk = msy_new(alloc, sizeof *disk);
    *out = NULL;
    if (disk == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *disk = (struct msy_cstore_disk){.alloc = alloc, .lock = PTHREAD_MUTEX_INITIALIZER};
    const meshsync_status status = msy_store_open_memory(alloc, &disk->index, NULL);
    if (status != MESHSYNC_OK) {
        msy_free(alloc, disk, sizeof *disk);
        return status;
    }
    *out = disk;
    return MESHSYNC_OK;
}

meshsync_status msy_cstore_disk_clone(const struct msy_cstore_disk *disk, bool with_files,
                                      struct msy_cstore_disk **copy)
{
    meshsync_status status = msy_cstore_disk_new(disk->alloc, copy);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_close((*copy)->index);
    (*copy)->index = NULL;
    status = msy_store_memory_clone(disk->index, &(*copy)->index);
    const struct msy_cs_disk target = {*copy, -1, MSY_CS_PART};
    for (const struct memory_file *from = disk->files;
         with_files && from != NULL && status == MESHSYNC_OK; from = from->next) {
        struct msy_cs_file file;
        const int result = msy_cs_file_open(&target, from->number, MSY_CS_CREATE, &file);
        status = msy_cs_status(result == 0 && from->bytes.len > 0
                                   ? msy_cs_file_write(&file, 0, msy_buf_bytes(&from->bytes))
                                   : result);
    }
    if (status != MESHSYNC_OK) {
        msy_cstore_disk_free(*copy);
        *copy = NULL;
    }
    return status;
}

void msy_cstore_disk_freeze(struct msy_cstore_disk *disk, bool is_frozen)
{
    msy_store_memory_fault(disk->index,
                           is_frozen ? MSY_STORE_FAULT_COMMIT_IO : MSY_STORE_FAULT_NONE);
}

/* Locks the disk, and returns the link that points to the file or ends the list. */
static struct memory_file **memory_lock(struct msy_cstore_disk *disk, uint64_t number)
{
    (void)pthread_mutex_lock(&disk->lock);
    struct memory_file **link = &disk->files;
    while (*link != NULL && (*link)->number != number) {
        link = &(*link)->next;
    }
    return link;
}

static int memory_unlock(struct msy_cstore_disk *disk, int result)
{
    (void)pthread_mutex_unlock(&disk->lock);
    return result;
}

static void memory_unlink(struct msy_cstore_disk *disk, struct memory_file **link)
{
    struct memory_file *file = *link;
    if (file != NULL) {
        *link = file->next;
        msy_buf_fini(&file->bytes);
        msy_free(disk->alloc, file, sizeof *file);
    }
}

void msy_cstore_disk_free(struct msy_cstore_disk *disk)
{
    if (disk == NULL) {
        return;
    }
    while (disk->files != NULL) {
        memory_unlink(disk, &disk->files);
    }
    msy_store_close(disk->index);
    (void)pthread_mutex_destroy(&disk->lock);
    msy_free(disk->alloc, disk, sizeof *disk);
}

struct msy_store *msy_cs_disk_index(struct msy_cstore_disk *memory)
{
    return memory->index;
}

static int memory_open(struct msy_cstore_disk *disk, uint64_t number, enum msy_cs_mode mode)
{
    struct memory_file **link = memory_lock(disk, number);
    if (mode != MSY_CS_CREATE) {
        return memory_unlock(disk, *link != NULL ? 0 : ENOENT);
    }
    struct memory_file *file = msy_new(disk->alloc, sizeof *file);
    if (file != NULL) {
        file->number = number;
        msy_buf_init(&file->bytes, disk->alloc, DISK_MEMORY_FILE_BYTES_MAX);
        memory_unlink(disk, link);
        file->next = *link;
        *link = file;
    }
    return memory_unlock(disk, file != NULL ? 0 : ENOMEM);
}

static int memory_extend(struct memory_file *file, uint64_t size)
{
    if (file == NULL) {
        return ENOENT;
    }
    if (size > file->bytes.len) {
        const size_t more = size - file->bytes.len;
        const meshsync_status status = msy_buf_reserve(&file->bytes, more);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_LIMIT ? EFBIG : ENOMEM;
        }
        memset(file->bytes.data + file->bytes.len, 0, more);
        file->bytes.len = size;
    }
    return 0;
}

meshsync_status msy_cs_status(int errno_value)
{
    switch (errno_value) {
    case 0: return MESHSYNC_OK;
    case ENOSPC:
    case EDQUOT:
    case EFBIG: return MESHSYNC_E_STORE_FULL;
    case ECANCELED: return MESHSYNC_E_CANCELLED;
    case ENOMEM: return MESHSYNC_E_NO_MEMORY;
    case EMFILE:
    case ENFILE: return MESHSYNC_E_RESOURCE;
    case EACCES:
    case EPERM:
    case EROFS: return MESHSYNC_E_PERMISSION;
    default: return MESHSYNC_E_IO;
    }
}

bool msy_cs_is_zero(meshsync_bytes bytes)
{
    return bytes.len == 0 ||
           (bytes.data[0] == 0 && memcmp(bytes.data, bytes.data + 1, bytes.len - 1) == 0);
}

void msy_cs_file_name(const struct msy_cs_disk *disk, uint64_t number, char name[MSY_CS_NAME_BYTES])
{
    (void)snprintf(name, MSY_CS_NAME_BYTES, "%012llx.%s", (unsigned long long)number,
                   (number & disk->part_bit) != 0 ? "part"
                   : msy_cs_is_pack(number)       ? "pack"
                                                  : "bin");
}

int msy_cs_file_open(const struct msy_cs_disk *disk, uint64_t number, enum msy_cs_mode mode,
                     struct msy_cs_file *file)
{
    static const int flags[] = {O_RDONLY, O_RDWR, O_RDWR | O_CREAT | O_EXCL};
    char name[MSY_CS_NAME_BYTES];
    *file = (struct msy_cs_file){disk->memory, number, -1};
    if (disk->memory != NULL) {
        return memory_open(disk->memory, number, mode);
    }
    msy_cs_file_name(disk, number, name);
    const int all_flags = flags[mode] | O_CLOEXEC | O_NOFOLLOW;
    file->fd = openat(disk->fd, name, all_flags, 0600);
    /* A sealed file is written again when it is repaired. */
    if (file->fd < 0 && errno == EACCES && mode == MSY_CS_WRITE &&
        fchmodat(disk->fd, name, 0600, 0) == 0) {
        file->fd = openat(disk->fd, name, all_flags, 0600);
    }
    if (file->fd < 0) {
        return errno;
    }
    if (mode == MSY_CS_CREATE) {
        msy_fs_match_owner(disk->fd, name);
    }
    return 0;
}

void msy_cs_file_close(struct msy_cs_file *file)
{
    msy_fs_close(file->fd); /* The next sync reports write errors. */
    file->fd = -1;
}

int msy_cs_file_read(const struct msy_cs_file *file, uint64_t offset, void *buffer, size_t len)
{
    if (file->memory != NULL) {
        const struct memory_file *found = *memory_lock(file->memory, file->number);
        const bool has = found != NULL && offset + len <= found->bytes.len;
        if (found != NULL && offset < found->bytes.len && len > 0) {
            memcpy(buffer, found->bytes.data + offset, has ? len : found->bytes.len - offset);
        }
        return memory_unlock(file->memory, has ? 0 : ENODATA);
    }
    size_t got = 0;
    const int result = msy_fs_read_at(file->fd, buffer, len, offset, &got);
    return result == 0 && got < len ? ENODATA : result;
}

int msy_cs_file_write(const struct msy_cs_file *file, uint64_t offset, meshsync_bytes bytes)
{
    if (file->memory != NULL) {
        struct memory_file *found = *memory_lock(file->memory, file->number);
        const int result = memory_extend(found, offset + bytes.len);
        if (result == 0 && bytes.len > 0) {
            memcpy(found->bytes.data + offset, bytes.data, bytes.len);
        }
        return memory_unlock(file->memory, result);
    }
    return msy_fs_write_at(file->fd, bytes, offset);
}

int msy_cs_file_zero(const struct msy_cs_file *file, struct msy_cstore_range range)
{
    const uint8_t zeros[2048] = {0};
    if (file->fd >= 0 && fallocate(file->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                   (off_t)range.first, (off_t)(range.end - range.first)) == 0) {
        return 0;
    }
    int result = 0;
    for (uint64_t at = range.first; at < range.end && result == 0; at += sizeof zeros) {
        const size_t len = range.end - at < sizeof zeros ? range.end - at : sizeof zeros;
        result = msy_cs_file_write(file, at, msy_bytes(zeros, len));
    }
    return result;
}

int msy_cs_file_resize(const struct msy_cs_file *file, uint64_t size)
{
    if (file->memory != NULL) {
        struct memory_file *found = *memory_lock(file->memory, file->number);
        const int result = memory_extend(found, size);
        if (result == 0) {
            found->bytes.len = size;
        }
        return memory_unlock(file->memory, result);
    }
    return ftruncate(file->fd, (off_t)size) == 0 ? 0 : errno;
}

void msy_cs_file_write_back(const struct msy_cs_file *file)
{
    if (file->fd >= 0) {
        (void)sync_file_range(file->fd, 0, 0, SYNC_FILE_RANGE_WRITE); /* Only a hint. */
    }
}

void msy_cs_file_seal(const struct msy_cs_file *file)
{
    if (file->fd >= 0) {
        (void)fchmod(file->fd, 0444); /* The directory keeps other users out. */
    }
}

bool msy_cs_reflink(int from_fd, int to_fd)
{
    return from_fd >= 0 && to_fd >= 0 && msy_fs_reflink(from_fd, to_fd) == 0;
}

int msy_cs_disk_sync(const struct msy_cs_disk *disk, uint64_t number)
{
    struct msy_cs_file file;
    if (disk->memory != NULL) {
        return 0;
    }
    if (number == 0) {
        return msy_fs_sync_dir(disk->fd);
    }
    int result = msy_cs_file_open(disk, number, MSY_CS_READ, &file);
    result = result == 0 ? msy_fs_sync_data(file.fd) : result;
    msy_cs_file_close(&file);
    return result == ENOENT ? 0 : result;
}

int msy_cs_disk_sync_all(const struct msy_cs_disk *disk)
{
    return disk->memory != NULL ? 0 : msy_fs_sync_all(disk->fd);
}

int msy_cs_disk_unlink(const struct msy_cs_disk *disk, uint64_t number)
{
    char name[MSY_CS_NAME_BYTES];
    if (disk->memory != NULL) {
        memory_unlink(disk->memory, memory_lock(disk->memory, number));
        return memory_unlock(disk->memory, 0);
    }
    msy_cs_file_name(disk, number, name);
    return unlinkat(disk->fd, name, 0) == 0 || errno == ENOENT ? 0 : errno;
}

int msy_cs_disk_move(const struct msy_cs_disk *disk, uint64_t number, int dir_fd, const char *name,
                     uint32_t mode)
{
    char own[MSY_CS_NAME_BYTES];
    struct stat file;
    msy_cs_file_name(disk, number, own);
    if (fstatat(disk->fd, own, &file, 0) != 0 || file.st_nlink != 1) {
        return EMLINK;
    }
    if (renameat(disk->fd, own, dir_fd, name) != 0) {
        return errno;
    }
    (void)fchmodat(dir_fd, name, mode, 0); /* Some file systems have no modes. */
    return 0;
}

static uint64_t disk_reserve_of(const struct statvfs *system)
{
    const uint64_t share = system->f_blocks * system->f_frsize / 100 * DISK_RESERVE_PERCENT;
    return share < DISK_RESERVE_BYTES ? share : DISK_RESERVE_BYTES;
}

int64_t msy_cs_disk_spare(const struct msy_cs_disk *disk)
{
    struct statvfs system;
    if (disk->memory != NULL || fstatvfs(disk->fd, &system) != 0 || system.f_blocks == 0) {
        return (int64_t)MSY_CONTENT_BYTES_MAX;
    }
    const uint64_t available = system.f_bavail * system.f_frsize;
    return (int64_t)(available < MSY_CONTENT_BYTES_MAX ? available : MSY_CONTENT_BYTES_MAX) -
           (int64_t)disk_reserve_of(&system);
}

static DIR *disk_open_directory(int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    DIR *directory = fd >= 0 ? fdopendir(fd) : NULL;
    if (fd >= 0 && directory == NULL) {
        (void)close(fd);
        errno = ENOMEM;
    }
    return directory;
}

/* Returns the next name, or NULL at the end or once *result is an error. */
static const char *disk_next_name(DIR *directory, int *result)
{
    while (*result == 0) {
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (entry == NULL) {
            *result = errno;
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            return entry->d_name;
        }
    }
    return NULL;
}

int msy_cs_disk_list(const struct msy_cs_disk *disk, struct msy_buf *numbers)
{
    int result = 0;
    if (disk->memory != NULL) {
        (void)memory_lock(disk->memory, 0);
        for (const struct memory_file *at = disk->memory->files; at != NULL; at = at->next) {
            result = msy_buf_append_be64(numbers, at->number) == MESHSYNC_OK ? result : ENOMEM;
        }
        return memory_unlock(disk->memory, result);
    }
    DIR *directory = disk_open_directory(disk->fd, ".");
    if (directory == NULL) {
        return errno;
    }
    for (const char *name; (name = disk_next_name(directory, &result)) != NULL;) {
        char expected[MSY_CS_NAME_BYTES];
        const uint64_t number = strtoull(name, NULL, 16);
        msy_cs_file_name(disk, number, expected);
        if (number != 0 && strcmp(name, expected) == 0 &&
            msy_buf_append_be64(numbers, number) != MESHSYNC_OK) {
            result = ENOMEM;
        }
    }
    (void)closedir(directory);
    return result;
}
