/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a SQLite database that is in use. A lock could make the program's writes fail, so the copy
 * takes none, and is discarded if a writer has interfered (docs/internals/folders.md). */
#include "folder/database.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "folder/sqlite_wal.h"
#include "fs/fs.h"

#define DATABASE_MAGIC "SQLite format 3"
#define DATABASE_SCRATCH MSY_FOLDER_NEW "/database"

enum {
    DATABASE_HEADER_BYTES = 100,
    DATABASE_PAGE_BYTES_MIN = 512,
    DATABASE_RESERVED_BYTE = 0x40000001, /* A writer locks this byte for its transaction, */
    DATABASE_SHARED_BYTE = 0x40000002,   /* and this one while it changes the file. */
    DATABASE_BUFFER_BYTES = 1 << 20,
    DATABASE_FREE_FACTOR = 3 /* Two copies must leave the program room to write. */
};

struct database_copy {
    struct msy_folder *folder;
    const char *log, *journal;
    int source, scratch;
    uint8_t *buffer;
};

/* What a writer changes. Missing bytes are zero. */
struct database_state {
    struct msy_disk_stamp stamp;
    uint8_t header[DATABASE_HEADER_BYTES];
    struct msy_wal wal;
};

static const char *database_beside(struct msy_folder *folder, const char *local, const char *ending)
{
    const size_t size = strlen(local) + strlen(ending) + 1;
    char *path = msy_rows_take(&folder->rows, size);
    return path != NULL && snprintf(path, size, "%s%s", local, ending) > 0 ? path : "";
}

/* Reads the start of a file that need not exist. */
static int database_peek(struct msy_folder *folder, const char *path, void *out, size_t size)
{
    size_t len = 0;
    const int result = msy_disk_read(&folder->disk, path, memset(out, 0, size), size, &len);
    return msy_disk_is_absent(result) || result == ENAMETOOLONG ? 0 : result;
}

static bool database_has_magic(struct msy_folder *folder, const struct msy_folder_copy *file,
                               const int *fd)
{
    char magic[sizeof DATABASE_MAGIC] = "";
    size_t len = 0;
    return S_ISREG(file->stamp.mode) && file->stamp.size > 0 &&
           file->stamp.size % DATABASE_PAGE_BYTES_MIN == 0 &&
           (fd != NULL ? msy_fs_read_at(*fd, magic, sizeof magic, 0, &len)
                       : database_peek(folder, file->local, magic, sizeof magic)) == 0 &&
           memcmp(magic, DATABASE_MAGIC, sizeof magic) == 0;
}

static void database_date(struct msy_folder *folder, const char *log, struct msy_disk_stamp *stamp)
{
    struct msy_disk_stamp logged;
    if (msy_disk_stat(&folder->disk, log, &logged) == 0 && logged.size > 0 &&
        logged.ctime_ns >= stamp->ctime_ns) {
        stamp->ctime_ns = logged.ctime_ns + 1; /* Differs from the file's even within one tick. */
    }
}

bool msy_database_recognize(struct msy_folder *folder, struct msy_folder_copy *file, const int *fd)
{
    if (!database_has_magic(folder, file, fd)) {
        return false;
    }
    database_date(folder, database_beside(folder, file->local, "-wal"), &file->stamp);
    return true;
}

const char *msy_database_stem(struct msy_folder *folder, const char *local)
{
    const char *name = msy_file_name(local);
    const char *end = strrchr(name, '-');
    return end != NULL && end != name &&
                   (strcmp(end, "-journal") == 0 || strcmp(end, "-wal") == 0 ||
                    strcmp(end, "-shm") == 0)
               ? msy_rows_text(&folder->rows, msy_bytes(local, (size_t)(end - local)))
               : NULL;
}

const char *msy_database_of_journal(struct msy_folder *folder, const char *local)
{
    struct msy_folder_copy file = {.local = msy_database_stem(folder, local)};
    if (file.local == NULL || !msy_file_path_is_safe(file.local) ||
        msy_disk_stat(&folder->disk, file.local, &file.stamp) != 0 || !S_ISREG(file.stamp.mode)) {
        return NULL;
    }
    /* A database is empty during its first transaction. */
    return database_has_magic(folder, &file, NULL) ||
                   (file.stamp.size == 0 && msy_disk_is_open(&folder->disk, file.local, false))
               ? file.local
               : NULL;
}

/* SQLite ends a journal by deleting it, truncating it or clearing its header. */
static bool database_is_active(struct msy_folder *folder, const char *journal)
{
    uint8_t first;
    return database_peek(folder, journal, &first, 1) != 0 || first != 0;
}

bool msy_database_has_journal(struct msy_folder *folder, const char *local)
{
    return database_is_active(folder, database_beside(folder, local, "-wal")) ||
           database_is_active(folder, database_beside(folder, local, "-journal"));
}

/* True if a lock of this type would have to wait. */
static bool database_is_locked(int fd, short type, off_t byte)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
    /* The descriptor table of a handle holds no locks, so this finds the program's own too. */
    return msy_fs_lock(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

bool msy_database_is_in_use(struct msy_folder *folder, const struct msy_folder_copy *file)
{
    int fd = -1;
    if (!database_has_magic(folder, file, NULL) ||
        msy_disk_open(&folder->disk, file->local, O_RDONLY, &fd) != 0) {
        return false;
    }
    const bool is_locked = database_is_locked(fd, F_WRLCK, DATABASE_SHARED_BYTE);
    msy_fs_close(fd);
    return is_locked || msy_disk_is_open(&folder->disk, file->local, false) ||
           msy_database_has_journal(folder, file->local);
}

/* ---- Copying. These return 0, EAGAIN after interference, or another errno value. ---- */

static int database_look(const struct database_copy *copy, struct database_state *state)
{
    size_t got = 0;
    memset(state, 0, sizeof *state);
    int result = msy_disk_stat_at(copy->source, "", &state->stamp);
    database_date(copy->folder, copy->log, &state->stamp);
    if (result == 0) {
        result = msy_fs_read_at(copy->source, state->header, sizeof state->header, 0, &got);
    }
    return result == 0
               ? database_peek(copy->folder, copy->log, state->wal.header, sizeof state->wal.header)
               : result;
}

/* True if no transaction has changed only a part of the file, not even one that crashed. */
static bool database_is_whole(const struct database_copy *copy)
{
    return !database_is_locked(copy->source, F_RDLCK, DATABASE_SHARED_BYTE) &&
           (database_is_locked(copy->source, F_RDLCK, DATABASE_RESERVED_BYTE) ||
            !database_is_active(copy->folder, copy->journal));
}

static int database_copy_file(const struct database_copy *copy, uint64_t size)
{
    int result = 0;
    size_t got = 1;
    uint64_t at = 0;
    for (; result == 0 && got > 0 && at < size; at += got) {
        result = atomic_load(copy->folder->is_stopping)
                     ? EAGAIN
                     : msy_fs_read_at(copy->source, copy->buffer, DATABASE_BUFFER_BYTES, at, &got);
        result =
            result == 0 ? msy_fs_write_at(copy->scratch, msy_bytes(copy->buffer, got), at) : result;
    }
    return result == 0 && ftruncate(copy->scratch, (off_t)at) != 0 ? errno : result;
}

/* Writes the committed pages over the copy. They include all that a checkpoint wrote meanwhile. */
static int database_apply_log(const struct database_copy *copy, struct msy_wal *wal, int log)
{
    const size_t size = (size_t)MSY_WAL_FRAME_HEADER_BYTES + wal->page_bytes;
    const meshsync_bytes page = {copy->buffer + MSY_WAL_FRAME_HEADER_BYTES, wal->page_bytes};
    struct msy_disk_stamp stamp;
    size_t got = 0;
    int result = msy_disk_stat_at(log, "", &stamp);
    for (uint64_t at = MSY_WAL_HEADER_BYTES; result == 0 && at < stamp.size; at += size) {
        result = msy_fs_read_at(log, copy->buffer, size, at, &got);
        if (result == 0 && !msy_wal_next(wal, msy_bytes(copy->buffer, got))) {
            break;
        }
    }
    for (uint64_t i = 0; result == 0 && i < wal->committed_frames; i++) {
        result = msy_fs_read_at(log, copy->buffer, size, MSY_WAL_HEADER_BYTES + i * size, &got);
        result = result == 0 && got < size ? EAGAIN : result;
        const uint64_t number = msy_get_be32(copy->buffer);
        if (result == 0 && number > 0 && number <= wal->committed_pages) {
            result = msy_fs_write_at(copy->scratch, page, (number - 1) * page.len);
        }
    }
    return result == 0 && wal->committed_frames > 0 &&
                   ftruncate(copy->scratch, (off_t)(wal->committed_pages * page.len)) != 0
               ? errno
               : result;
}

static int database_try_with_log(const struct database_copy *copy, struct database_state *before)
{
    struct database_state after;
    int log = -1;
    /* A checkpoint of the previous log may have extended the file since its stamp was read. */
    int result = database_look(copy, &after);
    result = result == 0 ? database_copy_file(copy, after.stamp.size) : result;
    result = result == 0 ? msy_disk_open(&copy->folder->disk, copy->log, O_RDONLY, &log) : result;
    if (result == 0) {
        result = database_apply_log(copy, &before->wal, log);
        msy_fs_close(log);
    }
    result = result == 0 ? database_look(copy, &after) : result;
    return result == ENOENT || (result == 0 && memcmp(before->wal.header, after.wal.header,
                                                      sizeof after.wal.header) != 0)
               ? EAGAIN
               : result;
}

/* True if the header counts more pages than the file has, as during a download. */
static bool database_is_short(const struct database_state *state)
{
    const uint8_t *header = state->header;
    const uint64_t page_bytes = (uint64_t)header[16] << 8 | (uint64_t)header[17] << 16;
    return memcmp(header + 24, header + 92, 4) == 0 &&
           page_bytes * msy_get_be32(header + 28) > state->stamp.size;
}

static int database_try(const struct database_copy *copy, struct database_state *before,
                        uint64_t unix_ms)
{
    struct database_state after;
    int result = database_look(copy, before);
    if (result != 0 || msy_wal_begin(&before->wal)) {
        return result == 0 ? database_try_with_log(copy, before) : result;
    }
    /* In WAL mode, only the mtime shows a commit whose log has come and gone. */
    if (!database_is_whole(copy) || database_is_short(before) ||
        (before->header[18] == 2 && msy_disk_is_racy(&before->stamp, unix_ms))) {
        return EAGAIN;
    }
    result = database_copy_file(copy, before->stamp.size);
    result = result == 0 && !database_is_whole(copy) ? EAGAIN : result;
    result = result == 0 ? database_look(copy, &after) : result;
    return result == 0 && (!msy_disk_same(&before->stamp, &after.stamp) ||
                           memcmp(before->header, after.header, sizeof after.header) != 0)
               ? EAGAIN
               : result;
}

static int database_retry(const struct database_copy *copy, struct msy_folder_copy *file,
                          uint64_t until_ms)
{
    struct database_state state;
    uint64_t unix_ms;
    int result;
    do {
        unix_ms = msy_clock_unix_ms();
        result = database_try(copy, &state, unix_ms);
    } while (result == EAGAIN && msy_clock_mono_ms() < until_ms &&
             msy_progress_sleep(&copy->folder->space->node->progress, 1));
    if (result == 0) {
        file->stamp = state.stamp;
        state.stamp.mtime_ns = state.stamp.ctime_ns;
        file->generation = msy_disk_is_racy(&state.stamp, unix_ms) ? 0 : file->generation;
    }
    return result;
}

meshsync_status msy_database_copy(struct msy_folder *folder, struct msy_folder_copy *file,
                                  uint64_t until_ms, struct msy_cstore_added *added,
                                  meshsync_error *error)
{
    struct msy_disk *disk = &folder->disk;
    struct database_copy copy = {.folder = folder,
                                 .log = database_beside(folder, file->local, "-wal"),
                                 .journal = database_beside(folder, file->local, "-journal"),
                                 .source = -1,
                                 .scratch = -1,
                                 .buffer = msy_new(folder->alloc, DATABASE_BUFFER_BYTES)};
    struct msy_cstore_source source = {
        .fd = -1, .is_tentative = true, .progress = msy_folder_long_call(folder, file->stamp.size)};
    int result = copy.buffer == NULL ? ENOMEM
                 : msy_disk_free_bytes(disk) / DATABASE_FREE_FACTOR < file->stamp.size
                     ? ENOSPC
                     : msy_disk_open(disk, file->local, O_RDONLY, &copy.source);
    (void)msy_disk_remove(disk, DATABASE_SCRATCH, false); /* A crash may have left it. */
    result = result == 0 ? msy_disk_create(disk, DATABASE_SCRATCH, 0600, &copy.scratch) : result;
    result = result == 0 ? msy_disk_open(disk, DATABASE_SCRATCH, O_RDONLY, &source.fd) : result;
    (void)msy_disk_remove(disk, DATABASE_SCRATCH, false);
    result = result == 0 ? database_retry(&copy, file, until_ms) : result;
    const meshsync_status status =
        result == 0 ? msy_cstore_add_file(folder->contents, &source, added, error)
        : result == EAGAIN
            ? MESHSYNC_E_BUSY
            : msy_fail_errno(error, MESHSYNC_E_IO, result, "cannot copy the database");
    msy_fs_close(copy.source);
    msy_fs_close(copy.scratch);
    msy_fs_close(source.fd);
    msy_free(folder->alloc, copy.buffer, DATABASE_BUFFER_BYTES);
    return status;
}
