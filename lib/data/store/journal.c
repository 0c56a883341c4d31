/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes and replays the journal file. Record layout:
 *
 *   header   be32 "mjn1", be32 CRC32C of the rest, be64 salt, be64 base,
 *            be64 record number (from 1), be32 length without block padding
 *   per row  u8 kind, u8 table, be16 key length, be32 value length, key, value
 *
 * An encrypted record fills its blocks. Its header is followed by u8 4, a nonce, the ciphertext of
 * (be32 length of the rows, rows, zeros) and a tag.
 */
#include "store/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/fs.h"
#include "secure/aead.h"
#include "store/file_preallocation.h"

enum {
    JOURNAL_MAGIC = 0x6d6a6e31,
    JOURNAL_CRC_FROM = 8,
    JOURNAL_HEAD_BYTES = 36,
    JOURNAL_ROW_BYTES = 8,
    JOURNAL_NONCE_AT = JOURNAL_HEAD_BYTES + 1,
    JOURNAL_CIPHER_AT = JOURNAL_NONCE_AT + MSY_AEAD_NONCE_BYTES,
    JOURNAL_CIPHER_ROWS_AT = JOURNAL_CIPHER_AT + 4,
};

#define JOURNAL_CRC_POLYNOMIAL 0x82f63b78u /* Of CRC32C, with the lowest bit first. */

enum journal_kind { JOURNAL_PUT = 1, JOURNAL_DEL = 2, JOURNAL_APPEND = 3, JOURNAL_ENCRYPTED = 4 };

/* The file grows by this many blocks at a time. A small commit takes the small step, because it
 * has to wait until the zeros are synced too. */
enum { JOURNAL_GROW_BLOCKS = 64, JOURNAL_GROW_BLOCKS_SMALL = 16 };

_Static_assert(sizeof msy_disk_zeros == MSY_JOURNAL_BLOCK_BYTES, "blocks are filled from it");

static uint64_t journal_blocks(uint64_t bytes)
{
    return (bytes + MSY_JOURNAL_BLOCK_BYTES - 1) / MSY_JOURNAL_BLOCK_BYTES *
           MSY_JOURNAL_BLOCK_BYTES;
}

static size_t journal_tag_bytes(const struct msy_journal *journal)
{
    return journal->key != NULL ? MSY_AEAD_TAG_BYTES : 0;
}

/* The associated data of a record fixes its place in its series. */
static meshsync_bytes journal_context(const uint8_t *head)
{
    return msy_bytes(head + JOURNAL_CRC_FROM, JOURNAL_NONCE_AT - JOURNAL_CRC_FROM);
}

void msy_journal_init(struct msy_journal *journal, struct msy_alloc *alloc, int folder_fd)
{
    memset(journal, 0, sizeof *journal);
    journal->name = MSY_JOURNAL_NAME;
    journal->folder_fd = folder_fd;
    journal->fd = journal->read_fd = -1;
    msy_buf_init(&journal->record, alloc, MSY_JOURNAL_RECORD_BYTES_MAX);
}

void msy_journal_fini(struct msy_journal *journal)
{
    if (journal->fd >= 0) {
        (void)close(journal->fd); /* All valid records are synced. */
    }
    if (journal->folder_fd >= 0) {
        (void)close(journal->folder_fd); /* Nothing was written, so a close error is harmless. */
    }
    if (journal->read_fd >= 0) {
        (void)close(journal->read_fd);
    }
    msy_buf_fini(&journal->record);
    journal->fd = journal->read_fd = -1;
    journal->folder_fd = -1;
}

/* ---- Writing ---- */

/* Grows the current half by writing zeros. Records then overwrite existing blocks, so a sync need
 * not update file metadata. Space from fallocate() would still need that metadata update. */
static bool journal_grow(struct msy_journal *journal, uint64_t bytes)
{
    union {
        const uint8_t *read;
        void *any;
    } zeros = {.read = msy_disk_zeros};
    struct iovec blocks[JOURNAL_GROW_BLOCKS];
    for (int i = 0; i < JOURNAL_GROW_BLOCKS; i++) {
        blocks[i] = (struct iovec){zeros.any, sizeof msy_disk_zeros};
    }
    uint64_t *filled = &journal->filled[journal->half != 0];
    while (journal->half + *filled < bytes) {
        const uint64_t end = journal->half + *filled;
        const int count = (bytes - end) / MSY_JOURNAL_BLOCK_BYTES >= JOURNAL_GROW_BLOCKS
                              ? JOURNAL_GROW_BLOCKS
                              : JOURNAL_GROW_BLOCKS_SMALL;
        const ssize_t wrote = pwritev(journal->fd, blocks, count, (off_t)end);
        if (wrote < (ssize_t)count * MSY_JOURNAL_BLOCK_BYTES) {
            return false; /* The next attempt overwrites these zeros. */
        }
        *filled += (uint64_t)wrote;
    }
    return true;
}

/* Makes room for the next record. A large one skips the zeros, as it would overwrite them all. */
static bool journal_reserve(struct msy_journal *journal, uint64_t len)
{
    uint64_t *filled = &journal->filled[journal->half != 0];
    const uint64_t from = journal->half + *filled, to = journal->next + len;
    if (to >= from + JOURNAL_GROW_BLOCKS * MSY_JOURNAL_BLOCK_BYTES &&
        fallocate(journal->fd, 0, (off_t)from, (off_t)(to - from)) == 0) {
        *filled = to - journal->half;
    }
    return journal_grow(journal, to);
}

static void journal_open(struct msy_journal *journal, int flags)
{
    journal->fd =
        openat(journal->folder_fd, journal->name, flags | O_RDWR | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (journal->fd >= 0) {
        /* Each commit reads the previous record, which would update the inode. Only the file's
         * owner may turn that off. */
        (void)fcntl(journal->fd, F_SETFL, O_NOATIME);
    }
}

static bool journal_make(struct msy_journal *journal)
{
    journal_open(journal, O_CREAT | O_TRUNC);
    journal->filled[0] = journal->filled[1] = journal->half = 0;
    if (journal->fd >= 0) {
        msy_disk_disable_cow(journal->fd);
    }
    if (journal->fd >= 0 && journal_grow(journal, MSY_JOURNAL_BYTES_KEPT) &&
        msy_fs_sync(journal->fd) == 0 && msy_fs_sync_dir(journal->folder_fd) == 0) {
        return true;
    }
    if (journal->fd >= 0) {
        (void)close(journal->fd); /* An empty journal is equivalent to none. */
        journal->fd = -1;
    }
    return false;
}

meshsync_status msy_journal_start(struct msy_journal *journal, uint64_t base)
{
    uint64_t salt = 0;
    if (base != 0 && base == journal->base && journal->count > 0) {
        /* The B-tree has had no commit since the existing records were written, so they are still
         * needed. Append after them. */
        return MESHSYNC_OK;
    }
    if (base == 0 || getrandom(&salt, sizeof salt, 0) != (ssize_t)sizeof salt ||
        (journal->fd < 0 && !journal_make(journal))) {
        return MESHSYNC_E_RESOURCE;
    }
    journal->salt = salt;
    journal->base = base;
    journal->count = 0;
    journal->next = journal->half = journal->rows_count = 0;
    journal->kept = (struct msy_journal_position){.base = base, .salt = salt};
    return MESHSYNC_OK;
}

meshsync_status msy_journal_begin(struct msy_journal *journal, uint64_t rows_count, uint64_t bytes)
{
    const size_t rows_at = journal->key != NULL ? JOURNAL_CIPHER_ROWS_AT : JOURNAL_HEAD_BYTES;
    uint64_t len = rows_at + rows_count * JOURNAL_ROW_BYTES + bytes + journal_tag_bytes(journal);
    uint64_t blocks = journal_blocks(len);
    const uint64_t end =
        journal->extended ? journal->half + MSY_JOURNAL_HALF_BYTES : MSY_JOURNAL_BYTES_MAX;
    msy_buf_reset(&journal->record);
    if (blocks > MSY_JOURNAL_RECORD_BYTES_MAX || journal->next + blocks > end ||
        msy_buf_reserve(&journal->record, (size_t)blocks) != MESHSYNC_OK ||
        !journal_reserve(journal, blocks)) {
        return MESHSYNC_E_RESOURCE;
    }
    journal->record.len = rows_at;
    journal->rows_count += rows_count;
    return MESHSYNC_OK;
}

void msy_journal_add(struct msy_journal *journal, const struct msy_memtable_row *row)
{
    uint8_t *at = journal->record.data + journal->record.len;
    at[0] = row->del ? JOURNAL_DEL : row->append ? JOURNAL_APPEND : JOURNAL_PUT;
    at[1] = (uint8_t)row->table;
    msy_put_be16(at + 2, (uint16_t)row->key.len);
    msy_put_be32(at + 4, (uint32_t)row->value.len);
    at += JOURNAL_ROW_BYTES;
    memcpy(at, row->key.data, row->key.len);
    if (row->value.len > 0) {
        memcpy(at + row->key.len, row->value.data, row->value.len);
    }
    journal->record.len += JOURNAL_ROW_BYTES + row->key.len + row->value.len;
}

static bool journal_put(const struct msy_journal *journal, const uint8_t *bytes, size_t len)
{
    return pwrite(journal->fd, bytes, len, (off_t)journal->next) == (ssize_t)len &&
           fdatasync(journal->fd) == 0;
}

meshsync_status msy_journal_write(const struct msy_journal *journal)
{
    uint8_t *head = journal->record.data;
    size_t len = journal->record.len;
    size_t blocks = (size_t)journal_blocks(len + journal_tag_bytes(journal));
    memset(head + len, 0, blocks - len);
    len = journal->key != NULL ? blocks : len;
    msy_put_be32(head, JOURNAL_MAGIC);
    msy_put_be64(head + 8, journal->salt);
    msy_put_be64(head + 16, journal->base);
    msy_put_be64(head + 24, journal->count + 1);
    msy_put_be32(head + 32, (uint32_t)len);
    if (journal->key != NULL) {
        head[JOURNAL_HEAD_BYTES] = JOURNAL_ENCRYPTED;
        msy_put_be32(head + JOURNAL_CIPHER_AT,
                     (uint32_t)(journal->record.len - JOURNAL_CIPHER_ROWS_AT));
        msy_aead_seal(
            head + JOURNAL_NONCE_AT,
            msy_bytes(head + JOURNAL_CIPHER_AT, len - JOURNAL_CIPHER_AT - MSY_AEAD_TAG_BYTES),
            journal_context(head), journal->key);
    }
    msy_put_be32(head + 4, msy_crc32c(0, head + JOURNAL_CRC_FROM, len - JOURNAL_CRC_FROM));
    const ssize_t wrote = pwrite(journal->fd, head, blocks, (off_t)journal->next);
    if (wrote == (ssize_t)blocks && fdatasync(journal->fd) == 0) {
        return MESHSYNC_OK;
    }
    if (wrote < 0 && msy_disk_is_full(errno)) { /* After a snapshot, overwriting needs space. */
        return MESHSYNC_E_RESOURCE;
    }
    /* The write failed. Zero the record, so that it is not replayed after a crash. */
    return journal_put(journal, msy_disk_zeros, sizeof msy_disk_zeros) ? MESHSYNC_E_RESOURCE
                                                                       : MESHSYNC_E_IO;
}

void msy_journal_advance(struct msy_journal *journal)
{
    journal->next += journal_blocks(journal->record.len + journal_tag_bytes(journal));
    journal->count++;
}

void msy_journal_trim(struct msy_journal *journal)
{
    msy_buf_fini(&journal->record);
    msy_buf_init(&journal->record, journal->record.alloc, MSY_JOURNAL_RECORD_BYTES_MAX);
}

/* Opens the file that an earlier process has left, unless this one has written its own. */
static bool journal_adopt(struct msy_journal *journal)
{
    if (journal->fd < 0) {
        journal_open(journal, 0);
    }
    return journal->fd >= 0;
}

bool msy_journal_extend(struct msy_journal *journal)
{
    struct stat file;
    journal->extended =
        journal->extended || (journal_adopt(journal) && fstat(journal->fd, &file) == 0 &&
                              (file.st_size >= MSY_JOURNAL_HALF_BYTES ||
                               ftruncate(journal->fd, MSY_JOURNAL_HALF_BYTES) == 0) &&
                              fdatasync(journal->fd) == 0);
    return journal->extended;
}

struct msy_journal_position msy_journal_switch(struct msy_journal *journal)
{
    journal->next = journal->half = MSY_JOURNAL_HALF_BYTES - journal->half;
    journal->rows_count = 0;
    return msy_journal_end(journal);
}

void msy_journal_shrink(struct msy_journal *journal, uint64_t bytes)
{
    bytes = bytes < journal->filled[0] ? bytes : journal->filled[0];
    journal->extended = false;
    if (journal_adopt(journal) && ftruncate(journal->fd, (off_t)bytes) == 0) {
        journal->filled[0] = bytes;
        journal->filled[1] = 0;
    }
}

meshsync_status msy_journal_remove(struct msy_journal *journal)
{
    if (journal->fd >= 0) {
        (void)close(journal->fd); /* The file's records are no longer valid. */
        journal->fd = -1;
    }
    if (unlinkat(journal->folder_fd, journal->name, 0) != 0 && errno != ENOENT) {
        return MESHSYNC_E_IO;
    }
    return MESHSYNC_OK;
}

/* ---- Reading ---- */

struct journal_reader {
    int fd;
    bool owns_fd;
    bool corrects;    /* Undoes flipped bits in `record`. */
    uint64_t durable; /* The number of records known to have been durable. */
    struct msy_buf record;
    struct msy_journal_position after; /* The position after the last header that was read. */
    size_t len;                        /* The length in that header. */
    meshsync_status status;            /* The first failure to read or allocate. */
    meshsync_error *error;
};

/* Returns false at the end of the file, which a writer may have truncated, or after an error. */
static bool journal_load(struct journal_reader *reader, uint64_t at, size_t len)
{
    struct msy_buf *bytes = &reader->record;
    msy_buf_reset(bytes);
    if (reader->status != MESHSYNC_OK || at >= 2 * MSY_JOURNAL_HALF_BYTES) {
        return false;
    }
    if (msy_buf_reserve(bytes, len) != MESHSYNC_OK) {
        reader->status = msy_fail(reader->error, MESHSYNC_E_NO_MEMORY, "no memory for the journal");
        return false;
    }
    if (msy_fs_read_at(reader->fd, bytes->data, len, at, &bytes->len) != 0) {
        reader->status = msy_fail_errno(reader->error, MESHSYNC_E_IO, errno, "read the journal");
    }
    return bytes->len == len;
}

static bool journal_parse_head(struct journal_reader *reader, uint64_t at)
{
    const uint8_t *head = reader->record.data;
    reader->len = msy_get_be32(head + 32);
    reader->after = (struct msy_journal_position){.salt = msy_get_be64(head + 8),
                                                  .base = msy_get_be64(head + 16),
                                                  .count = msy_get_be64(head + 24),
                                                  .next = at + journal_blocks(reader->len)};
    return msy_get_be32(head) == JOURNAL_MAGIC && reader->len >= JOURNAL_HEAD_BYTES &&
           reader->len <= MSY_JOURNAL_RECORD_BYTES_MAX;
}

static bool journal_read_head(struct journal_reader *reader, uint64_t at)
{
    return journal_load(reader, at, JOURNAL_HEAD_BYTES) && journal_parse_head(reader, at);
}

/* Reads and verifies the record whose header was just read. A writer may have replaced it. */
static bool journal_read_record(struct journal_reader *reader, uint64_t at)
{
    uint8_t head[JOURNAL_HEAD_BYTES];
    memcpy(head, reader->record.data, sizeof head);
    return journal_load(reader, at, reader->len) &&
           memcmp(head, reader->record.data, sizeof head) == 0 &&
           msy_get_be32(head + 4) == msy_crc32c(0, reader->record.data + JOURNAL_CRC_FROM,
                                                reader->len - JOURNAL_CRC_FROM);
}

/* True if the header at an offset belongs to the series of `position`, and comes after it. */
static bool journal_is_later(struct journal_reader *reader, uint64_t at,
                             const struct msy_journal_position *position)
{
    return journal_read_head(reader, at) && reader->after.base == position->base &&
           (position->salt == 0 || reader->after.salt == position->salt) &&
           reader->after.count > position->count;
}

static const uint8_t *journal_read_flipped(struct journal_reader *reader, uint64_t at,
                                           const struct msy_journal_position *position);

/* Reads the record at a position and advances. Returns false if there is no complete record. */
static bool journal_step(struct journal_reader *reader, struct msy_journal_position *position)
{
    const uint64_t places[] = {position->next, 0, MSY_JOURNAL_HALF_BYTES};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        if (journal_is_later(reader, places[i], position) &&
            reader->after.count == position->count + 1 && journal_read_record(reader, places[i])) {
            *position = reader->after;
            return true;
        }
    }
    for (size_t i = 0; reader->corrects && i < sizeof places / sizeof places[0]; i++) {
        if (journal_read_flipped(reader, places[i], position) != NULL) {
            *position = reader->after;
            return true;
        }
    }
    return false;
}

/* True if `base` has a later commit number than `than`. Commit numbers wrap after 32 bits. */
static bool journal_is_newer(uint64_t base, uint64_t than)
{
    uint32_t ahead = (uint32_t)(base >> 32) - (uint32_t)(than >> 32);
    return ahead != 0 && ahead <= INT32_MAX;
}

/* Checks that the file can belong to a B-tree with this base, and gets its size. */
static meshsync_status journal_check_file(struct journal_reader *reader, uint64_t base,
                                          uint64_t *size)
{
    struct stat file;
    if (fstat(reader->fd, &file) != 0) {
        return msy_fail_errno(reader->error, MESHSYNC_E_IO, errno, "stat the journal");
    }
    if (!S_ISREG(file.st_mode) || file.st_size > 2 * MSY_JOURNAL_HALF_BYTES) {
        return msy_fail_because(reader->error, MESHSYNC_E_STORE_CORRUPT,
                                MESHSYNC_REASON_JOURNAL_DAMAGED,
                                "the journal is too big or not a file");
    }
    if (journal_read_head(reader, 0) && journal_is_newer(reader->after.base, base) &&
        journal_read_record(reader, 0)) {
        return msy_fail_because(reader->error, MESHSYNC_E_STORE_CORRUPT,
                                MESHSYNC_REASON_JOURNAL_NEWER,
                                "the journal is newer than the data file");
    }
    *size = (uint64_t)file.st_size;
    return reader->status;
}

/* Advances *end past the last record. A crash can leave only the last record incomplete. If a valid
 * record follows an invalid one, the file is therefore corrupt. */
static meshsync_status journal_measure(struct journal_reader *reader,
                                       struct msy_journal_position *end)
{
    uint64_t size = 0;
    bool has_later = false;
    const meshsync_status status = journal_check_file(reader, end->base, &size);
    if (status != MESHSYNC_OK || size == 0) {
        return status;
    }
    while (journal_step(reader, end)) {
        /* The rows are read in a second pass. */
    }
    for (uint64_t at = 0; at < size && !has_later; at += MSY_JOURNAL_BLOCK_BYTES) {
        has_later = journal_is_later(reader, at, end) && journal_read_record(reader, at);
    }
    /* A running writer may have added the missing record meanwhile. */
    if (has_later && !journal_step(reader, end) && reader->status == MESHSYNC_OK) {
        return msy_fail_because(
            reader->error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_JOURNAL_DAMAGED,
            "the journal is damaged at byte %zu, before its end", (size_t)end->next);
    }
    /* Rows that become visible must survive a power failure. Read-only media cannot sync. */
    if (reader->status == MESHSYNC_OK && msy_fs_sync_data(reader->fd) != 0 && errno != EINVAL &&
        errno != EROFS) {
        return msy_fail_errno(reader->error, MESHSYNC_E_IO, errno, "sync the journal");
    }
    return reader->status;
}

/* Validates a row's table, kind and key length. */
static bool journal_row_is_good(uint8_t kind, const struct msy_memtable_row *row)
{
    return (unsigned)row->table < MSY_TABLE_COUNT && row->key.len > 0 &&
           row->key.len <= (msy_table_is_small(row->table) ? MSY_STORE_SMALL_KEY_BYTES_MAX
                                                           : MSY_STORE_KEY_BYTES_MAX) &&
           kind >= JOURNAL_PUT && kind <= JOURNAL_APPEND && (!row->del || row->value.len == 0);
}

static meshsync_status journal_replay_rows(const uint8_t *bytes, size_t len, msy_journal_fn fn,
                                           void *user)
{
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, (meshsync_bytes){bytes, len});
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        struct msy_memtable_row row = {.table = MSY_TABLE_META};
        const uint8_t *head = msy_cursor_take(&cursor, JOURNAL_ROW_BYTES);
        if (head != NULL) {
            row.table = (enum msy_table)head[1];
            row.del = head[0] == JOURNAL_DEL;
            row.append = head[0] == JOURNAL_APPEND;
            row.key.len = msy_get_be16(head + 2);
            row.value.len = msy_get_be32(head + 4);
            row.key.data = row.key.len > 0 ? msy_cursor_take(&cursor, row.key.len) : NULL;
            row.value.data = row.value.len > 0 ? msy_cursor_take(&cursor, row.value.len) : NULL;
        }
        bool good = head != NULL && !cursor.failed && journal_row_is_good(head[0], &row);
        status = good ? fn(user, &row) : MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

/* Decrypts in place. */
static meshsync_status journal_replay(const uint8_t *key, uint8_t *head, size_t len,
                                      msy_journal_fn fn, void *user)
{
    enum { OVERHEAD_BYTES = JOURNAL_CIPHER_ROWS_AT + MSY_AEAD_TAG_BYTES };
    if (key == NULL) {
        return journal_replay_rows(head + JOURNAL_HEAD_BYTES, len - JOURNAL_HEAD_BYTES, fn, user);
    }
    if (len < OVERHEAD_BYTES ||
        !msy_aead_open(head + JOURNAL_CIPHER_AT,
                       msy_bytes(head + JOURNAL_NONCE_AT, len - JOURNAL_NONCE_AT),
                       journal_context(head), key) ||
        msy_get_be32(head + JOURNAL_CIPHER_AT) > len - OVERHEAD_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return journal_replay_rows(head + JOURNAL_CIPHER_ROWS_AT,
                               msy_get_be32(head + JOURNAL_CIPHER_AT), fn, user);
}

/* A missing file leaves reader->fd at -1, and is no error. */
static meshsync_status journal_reader_open(const struct msy_journal *journal,
                                           struct journal_reader *reader)
{
    msy_buf_init(&reader->record, journal->record.alloc, MSY_JOURNAL_RECORD_BYTES_MAX);
    reader->corrects = journal->corrects_reads;
    reader->durable = journal->durable;
    /* Use O_NONBLOCK, because opening a FIFO with this name would block forever. */
    reader->owns_fd = journal->read_fd < 0;
    reader->fd = !reader->owns_fd ? journal->read_fd
                                  : openat(journal->folder_fd, journal->name,
                                           O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    return reader->fd >= 0 || errno == ENOENT
               ? MESHSYNC_OK
               : msy_fail_errno(reader->error, msy_fs_status(errno), errno, "open the journal");
}

static void journal_reader_close(struct journal_reader *reader)
{
    msy_buf_fini(&reader->record);
    if (reader->fd >= 0 && reader->owns_fd) {
        (void)close(reader->fd); /* Nothing was written, so a close error is harmless. */
    }
}

static meshsync_status journal_replay_until(const struct msy_journal *journal,
                                            struct journal_reader *reader, uint64_t count,
                                            msy_journal_fn fn, void *user,
                                            struct msy_journal_position *at)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && at->count < count) {
        if (reader->fd >= 0 && journal_step(reader, at)) {
            status = journal_replay(journal->key, reader->record.data, reader->len, fn, user);
        } else {
            status = reader->status != MESHSYNC_OK ? reader->status : MESHSYNC_E_STORE_CORRUPT;
        }
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(reader->error, status, "applying the journal: %s",
                                            meshsync_strerror(status));
}

meshsync_status msy_journal_read(const struct msy_journal *journal,
                                 const struct msy_journal_checkpoint *checkpoint, msy_journal_fn fn,
                                 void *user, struct msy_journal_position *end,
                                 meshsync_error *error)
{
    struct journal_reader reader = {.error = error};
    struct msy_journal_position at = checkpoint->from;
    *end = at;
    meshsync_status status = journal_reader_open(journal, &reader);
    status = reader.fd >= 0 ? journal_measure(&reader, end) : status;
    if (status == MESHSYNC_OK && end->count < checkpoint->required) {
        status = msy_fail_because(error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_JOURNAL_DAMAGED,
                                  "the journal that completes the data file is missing or damaged");
    }
    if (status == MESHSYNC_OK) {
        status = journal_replay_until(journal, &reader, end->count, fn, user, &at);
    }
    journal_reader_close(&reader);
    return status;
}

meshsync_status msy_journal_follow(const struct msy_journal *journal, uint64_t count,
                                   msy_journal_fn fn, void *user, struct msy_journal_position *at,
                                   meshsync_error *error)
{
    struct journal_reader reader = {.error = error};
    meshsync_status status = journal_reader_open(journal, &reader);
    if (status == MESHSYNC_OK) {
        status = journal_replay_until(journal, &reader, count, fn, user, at);
    }
    journal_reader_close(&reader);
    return status;
}

/* ---- Damage ---- */

/* A torn record of n bits seems to have one flipped bit with probability n / 2^32. A record that
 * is not known to have been durable is thus corrected only if it fits in a block. */
enum { JOURNAL_GUESS_BYTES_MAX = MSY_JOURNAL_BLOCK_BYTES };

static meshsync_status journal_skip_row(void *user, const struct msy_memtable_row *row)
{
    (void)user;
    (void)row;
    return MESHSYNC_OK;
}

meshsync_status msy_journal_survey(const struct msy_journal *journal,
                                   const struct msy_journal_position *from, uint64_t *usable,
                                   uint64_t *last, meshsync_error *error)
{
    struct journal_reader reader = {.error = error};
    struct msy_journal_position end = *from;
    uint64_t size = 0;
    meshsync_status status = journal_reader_open(journal, &reader);
    status = reader.fd >= 0 ? journal_check_file(&reader, from->base, &size) : status;
    *usable = from->count;
    while (size > 0 && journal_step(&reader, &end) &&
           journal_replay(journal->key, reader.record.data, reader.len, journal_skip_row, NULL) ==
               MESHSYNC_OK) {
        *usable = end.count;
    }
    for (uint64_t at = 0; at < size; at += MSY_JOURNAL_BLOCK_BYTES) {
        if (journal_is_later(&reader, at, &end) && journal_read_record(&reader, at)) {
            end = reader.after;
        }
    }
    *last = end.count;
    journal_reader_close(&reader);
    return status == MESHSYNC_OK ? reader.status : status;
}

bool msy_journal_has_remains(const struct msy_journal *journal,
                             const struct msy_journal_position *end)
{
    struct journal_reader reader = {0};
    const bool has =
        journal_reader_open(journal, &reader) == MESHSYNC_OK && reader.fd >= 0 &&
        (journal_is_later(&reader, end->next, end) || journal_is_later(&reader, 0, end) ||
         journal_is_later(&reader, MSY_JOURNAL_HALF_BYTES, end));
    journal_reader_close(&reader);
    return has;
}

static uint32_t journal_syndrome(const uint8_t *record, size_t len)
{
    return msy_get_be32(record + 4) ^
           msy_crc32c(0, record + JOURNAL_CRC_FROM, len - JOURNAL_CRC_FROM);
}

/* Undoes one flipped bit, and returns its byte, or NULL. A CRC is linear, so the difference between
 * the stored and the computed one depends only on the distance of that bit from the end. */
static uint8_t *journal_unflip(uint8_t *record, size_t len)
{
    const uint32_t syndrome = journal_syndrome(record, len);
    const uint32_t magic = msy_get_be32(record) ^ JOURNAL_MAGIC;
    const uint64_t uncovered = (uint64_t)magic << 32 | syndrome; /* The first eight bytes. */
    if (__builtin_popcountll(uncovered) == 1) {
        msy_put_be64(record, msy_get_be64(record) ^ uncovered);
        return record + __builtin_clzll(uncovered) / 8;
    }
    uint32_t effect = 1;
    for (size_t bit = len * 8; magic == 0 && bit-- > JOURNAL_CRC_FROM * 8;) {
        effect = effect >> 1 ^ ((effect & 1) != 0 ? JOURNAL_CRC_POLYNOMIAL : 0);
        if (effect == syndrome) {
            record[bit / 8] ^= (uint8_t)(1u << bit % 8);
            return record + bit / 8;
        }
    }
    return NULL;
}

static bool journal_load_sized(struct journal_reader *reader, uint64_t at, size_t len)
{
    return len >= JOURNAL_HEAD_BYTES && len <= MSY_JOURNAL_RECORD_BYTES_MAX &&
           journal_load(reader, at, len);
}

/* If the record after `position` is at this offset with one flipped bit, loads it and returns the
 * corrected byte. */
static const uint8_t *journal_find_flip(struct journal_reader *reader, uint64_t at,
                                        const struct msy_journal_position *position)
{
    (void)journal_read_head(reader, at); /* Its magic number or its length may be wrong. */
    if (reader->record.len != JOURNAL_HEAD_BYTES ||
        __builtin_popcountll(reader->after.base ^ position->base) +
                __builtin_popcountll(reader->after.count ^ (position->count + 1)) >
            1) {
        return NULL;
    }
    if (journal_load_sized(reader, at, reader->len)) {
        const uint8_t *byte = journal_unflip(reader->record.data, reader->len);
        if (byte != NULL || journal_syndrome(reader->record.data, reader->len) == 0) {
            return byte;
        }
    }
    for (unsigned bit = 0; bit < 32; bit++) {
        const uint32_t len = (uint32_t)reader->len ^ 1u << bit;
        if (journal_load_sized(reader, at, len)) {
            msy_put_be32(reader->record.data + 32, len);
            if (journal_syndrome(reader->record.data, len) == 0) {
                return reader->record.data + 35 - bit / 8;
            }
        }
    }
    return NULL;
}

/* Like journal_find_flip(), but refuses guesses and other series, and parses the header. */
static const uint8_t *journal_read_flipped(struct journal_reader *reader, uint64_t at,
                                           const struct msy_journal_position *position)
{
    const uint8_t *byte = journal_find_flip(reader, at, position);
    const struct msy_journal_position *after = &reader->after;
    const bool is_next = byte != NULL && journal_parse_head(reader, at) &&
                         reader->len == reader->record.len && after->base == position->base &&
                         (position->salt == 0 || after->salt == position->salt) &&
                         after->count == position->count + 1;
    return is_next && (reader->len <= JOURNAL_GUESS_BYTES_MAX || position->count < reader->durable)
               ? byte
               : NULL;
}

/* Corrects the record after `position`, and advances. The replay syncs the file. */
static bool journal_correct_next(const struct msy_journal *journal, struct journal_reader *reader,
                                 struct msy_journal_position *position)
{
    const uint64_t places[] = {position->next, 0, MSY_JOURNAL_HALF_BYTES};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        const uint8_t *byte = journal_read_flipped(reader, places[i], position);
        if (byte == NULL) {
            continue;
        }
        const uint64_t at = places[i] + (uint64_t)(byte - reader->record.data);
        const int fd = openat(journal->folder_fd, journal->name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
        if (fd < 0 || msy_fs_write_at(fd, msy_bytes(byte, 1), at) != 0) {
            reader->status = msy_fs_fail(journal->name, errno, "correct a bit", reader->error);
        }
        if (fd >= 0) {
            (void)close(fd);
        }
        if (journal_step(reader, position)) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_journal_correct(const struct msy_journal *journal,
                                    const struct msy_journal_position *from, uint64_t durable,
                                    uint64_t *count, meshsync_error *error)
{
    struct journal_reader reader = {.error = error};
    struct msy_journal_position end = *from;
    uint64_t size = 0;
    meshsync_status status = journal_reader_open(journal, &reader);
    status = reader.fd >= 0 ? journal_check_file(&reader, from->base, &size) : status;
    reader.durable = durable;
    for (bool more = size > 0; more;) {
        if (!journal_step(&reader, &end)) {
            more = journal_correct_next(journal, &reader, &end);
            *count += more ? 1 : 0;
        }
    }
    journal_reader_close(&reader);
    return status == MESHSYNC_OK ? reader.status : status;
}
