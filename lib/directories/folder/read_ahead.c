/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the next few queued files, and keeps the hashes of their chunks. A failure only means that
 * a file is read in its turn, which reports it. */
#include "folder/read_ahead.h"

#include <fcntl.h>

#include "folder/database.h"
#include "fs/fs.h"
#include "secure/crypto.h"
#include "system/file_writers.h"

enum {
    AHEAD_FILES = 8,
    AHEAD_KEYS = 2 * AHEAD_FILES, /* Images often alternate with their labels. */
    /* A smaller file takes longer to open again than to hash. A larger one fills the lanes. */
    AHEAD_BYTES_MIN = MSY_CHUNK_BYTES_MIN,
    AHEAD_BYTES_MAX = 256 << 10,
    AHEAD_CHUNKS = AHEAD_FILES * AHEAD_BYTES_MAX / MSY_CHUNK_BYTES_MIN
};

struct msy_read_ahead {
    struct ahead_file {
        uint64_t path_hash;
        struct msy_disk_stamp stamp;
        size_t first, count; /* Of its chunks. */
    } files[AHEAD_FILES];
    size_t count;
    struct msy_list_entry chunks[AHEAD_CHUNKS];
    /* Scratch. */
    struct msy_buf bytes;
    meshsync_bytes cut[AHEAD_CHUNKS];
    uint8_t hashes[AHEAD_CHUNKS][MSY_CONTENT_ID_BYTES];
};

static uint64_t ahead_path_hash(const char *path)
{
    const uint8_t key[16] = {0};
    return msy_hash_short(key, msy_key_name(path));
}

/* If the file is not racy, any later write changes its stamp. */
static bool ahead_suits(const struct msy_disk_stamp *stamp)
{
    return S_ISREG(stamp->mode) && stamp->size >= AHEAD_BYTES_MIN &&
           stamp->size <= AHEAD_BYTES_MAX && !msy_disk_is_racy(stamp, msy_clock_unix_ms());
}

static bool ahead_same(const struct msy_disk_stamp *a, const struct msy_disk_stamp *b)
{
    return msy_disk_same(a, b) && a->ctime_ns == b->ctime_ns;
}

/* Appends a file that has no writer, which might change it through a memory map unnoticed. */
static void ahead_read(struct msy_read_ahead *ahead, int fd, const char *path,
                       const struct msy_disk_stamp *stamp)
{
    struct msy_buf *bytes = &ahead->bytes;
    const size_t size = (size_t)stamp->size;
    struct msy_disk_stamp after;
    if (!msy_file_has_writers(fd, false) && msy_buf_reserve(bytes, size) == MESHSYNC_OK &&
        msy_fs_pread(fd, bytes->data + bytes->len, size, 0) == (ssize_t)size &&
        msy_disk_stat_at(fd, "", &after) == 0 && ahead_same(&after, stamp)) {
        bytes->len += size;
        ahead->files[ahead->count++] =
            (struct ahead_file){.path_hash = ahead_path_hash(path), .stamp = *stamp};
    }
}

/* Closing a database's journal would drop the locks that this process has on it. */
static void ahead_read_queued(struct msy_folder *folder, const struct msy_row *row)
{
    struct msy_folder_record record;
    struct msy_disk_stamp stamp;
    int fd = -1;
    (void)msy_folder_queued(folder, row->key, row->value, &record);
    if (record.stored.len == 0 && msy_folder_record_has_path(&record) &&
        !msy_folder_is_ignored(folder, record.path, false) &&
        msy_disk_stat(&folder->disk, record.path, &stamp) == 0 && ahead_suits(&stamp) &&
        msy_database_of_journal(folder, record.path) == NULL &&
        msy_disk_open(&folder->disk, record.path, O_RDONLY, &fd) == 0) {
        ahead_read(folder->read_ahead, fd, record.path, &stamp);
        msy_fs_close(fd);
    }
}

static void ahead_hash(struct msy_read_ahead *ahead)
{
    meshsync_bytes *chunks = ahead->cut;
    size_t count = 0;
    size_t at = 0;
    for (struct ahead_file *file = ahead->files; file < ahead->files + ahead->count; file++) {
        const meshsync_bytes bytes = {ahead->bytes.data + at, (size_t)file->stamp.size};
        file->first = count;
        file->count = msy_chunks_cut(bytes, chunks + count);
        count += file->count;
        at += bytes.len;
    }
    msy_chunks_hash(chunks, count, ahead->hashes);
    for (size_t i = 0; i < count; i++) {
        ahead->chunks[i] = (struct msy_list_entry){.length = chunks[i].len, .repeats = 1};
        memcpy(ahead->chunks[i].hash, ahead->hashes[i], sizeof ahead->hashes[i]);
    }
}

static void ahead_fill(struct msy_folder *folder, const struct msy_folder_copy *file, int fd)
{
    struct msy_read_ahead *ahead = folder->read_ahead;
    struct msy_row row = {.kind = MSY_ROW_CHANGED};
    struct msy_file_key own;
    const meshsync_bytes key = msy_file_key_of(msy_key_name(file->local), &own);
    memcpy(row.bytes, key.data, key.len);
    row.key = msy_bytes(row.bytes, key.len);
    ahead->count = 0;
    msy_buf_reset(&ahead->bytes);
    ahead_read(ahead, fd, file->local, &file->stamp);
    for (size_t i = 1; i < AHEAD_KEYS && ahead->count > 0 && ahead->count < AHEAD_FILES &&
                       msy_rows_next(&folder->rows, &row);
         i++) {
        ahead_read_queued(folder, &row);
    }
    ahead_hash(ahead);
}

static bool ahead_find(const struct msy_read_ahead *ahead, const struct msy_folder_copy *file,
                       struct msy_cstore_source *source)
{
    const uint64_t path_hash = ahead_path_hash(file->local);
    for (const struct ahead_file *at = ahead->files; at < ahead->files + ahead->count; at++) {
        if (at->path_hash == path_hash && ahead_same(&at->stamp, &file->stamp)) {
            source->chunks = ahead->chunks + at->first;
            source->chunks_count = at->count;
            return true;
        }
    }
    return false;
}

void msy_read_ahead_take(struct msy_folder *folder, const struct msy_folder_copy *file,
                         struct msy_cstore_source *source)
{
    if (!ahead_suits(&file->stamp)) {
        return;
    }
    if (folder->read_ahead == NULL) {
        folder->read_ahead = msy_new(folder->alloc, sizeof *folder->read_ahead);
        if (folder->read_ahead == NULL) {
            return;
        }
        msy_buf_init(&folder->read_ahead->bytes, folder->alloc, AHEAD_FILES * AHEAD_BYTES_MAX);
    }
    if (!ahead_find(folder->read_ahead, file, source)) {
        ahead_fill(folder, file, source->fd);
        (void)ahead_find(folder->read_ahead, file, source);
    }
}

void msy_read_ahead_close(struct msy_folder *folder)
{
    if (folder->read_ahead != NULL) {
        msy_buf_fini(&folder->read_ahead->bytes);
        msy_free(folder->alloc, folder->read_ahead, sizeof *folder->read_ahead);
        folder->read_ahead = NULL;
    }
}
