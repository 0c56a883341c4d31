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
#include "base/file_owner.h"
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

enum journal_kind { JOURNAL_PUT = 1, JOURNAL_DEL = 2, JOURNAL_APPEND = 3, JOURNAL_ENCRYPTED = 4 };

/* The file grows by this many blocks at a time. */
enum { JOURNAL_GROW_BLOCKS = 64 };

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
    journal->fd = -1;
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
    msy_buf_fini(&journal->record);
    journal->fd = -1;
    journal->folder_fd = -1;
}

/* ---- Writing ---- */

/* Grows the file by writing zeros. Records then overwrite existing blocks, so a sync need not
 * update file metadata. Space from fallocate() would still need that metadata update. */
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
    while (journal->file_bytes < bytes) {
        ssize_t wrote =
            pwritev(journal->fd, blocks, JOURNAL_GROW_BLOCKS, (off_t)journal->file_bytes);
        if (wrote < JOURNAL_GROW_BLOCKS * MSY_JOURNAL_BLOCK_BYTES) {
            return false; /* The next attempt overwrites these zeros. */
        }
        journal->file_bytes += (uint64_t)wrote;
    }
    return true;
}

static bool journal_make(struct msy_journal *journal)
{
    int flags = O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW;
    journal->fd = openat(journal->folder_fd, journal->name, flags, 0600);
    msy_owner_match_folder(journal->folder_fd, journal->name);
    journal->file_bytes = 0;
    if (journal->fd >= 0) {
        msy_disk_disable_cow(journal->fd);
    }
    if (journal->fd >= 0 && journal_grow(journal, 1) && fsync(journal->fd) == 0 &&
        (fsync(journal->folder_fd) == 0 || errno == EINVAL)) {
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
    journal->next = 0;
    return MESHSYNC_OK;
}

meshsync_status msy_journal_begin(struct msy_journal *journal, uint64_t rows_count, uint64_t bytes)
{
    const size_t rows_at = journal->key != NULL ? JOURNAL_CIPHER_ROWS_AT : JOURNAL_HEAD_BYTES;
    uint64_t len = rows_at + rows_count * JOURNAL_ROW_BYTES + bytes + journal_tag_bytes(journal);
    uint64_t blocks = journal_blocks(len);
    msy_buf_reset(&journal->record);
    if (blocks > MSY_JOURNAL_RECORD_BYTES_MAX || journal->next + blocks > MSY_JOURNAL_BYTES_MAX ||
        msy_buf_reserve(&journal->record, (size_t)blocks) != MESHSYNC_OK ||
        !journal_grow(journal, journal->next + blocks)) {
        return MESHSYNC_E_RESOURCE;
    }
    journal->record.len = rows_at;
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
    return pwrite(journal->fd, bytes, len, (off_t)journal->at) == (ssize_t)len &&
           fdatasync(journal->fd) == 0;
}

meshsync_status msy_journal_write(struct msy_journal *journal)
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
    journal->at = journal->next;
    if (journal_put(journal, head, blocks)) {
        journal->next += blocks;
        journal->count++;
        return MESHSYNC_OK;
    }
    /* The write failed. Zero the record, so that it is not replayed after a crash. */
    return journal_put(journal, msy_disk_zeros, sizeof msy_disk_zeros) ? MESHSYNC_E_RESOURCE
                                                                       : MESHSYNC_E_IO;
}

void msy_journal_trim(struct msy_journal *journal)
{
    msy_buf_fini(&journal->record);
    msy_buf_init(&journal->record, journal->record.alloc, MSY_JOURNAL_RECORD_BYTES_MAX);
}

void msy_journal_shrink(struct msy_journal *journal, uint64_t base)
{
    if (base != 0 && base != journal->base && journal->file_bytes > MSY_JOURNAL_BYTES_KEPT &&
        ftruncate(journal->fd, MSY_JOURNAL_BYTES_KEPT) == 0) {
        journal->file_bytes = MSY_JOURNAL_BYTES_KEPT;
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

struct journal_head {
    uint64_t salt;
    uint64_t base;
    uint64_t number;
    size_t len;
};

/* Reads and verifies the record at an offset. Returns false if there is no complete record. */
static bool journal_read_head(const struct msy_buf *file, size_t at, struct journal_head *head)
{
    if (at >= file->len || file->len - at < JOURNAL_HEAD_BYTES ||
        msy_get_be32(file->data + at) != JOURNAL_MAGIC) {
        return false;
    }
    const uint8_t *bytes = file->data + at;
    head->salt = msy_get_be64(bytes + 8);
    head->base = msy_get_be64(bytes + 16);
    head->number = msy_get_be64(bytes + 24);
    head->len = msy_get_be32(bytes + 32);
    return head->len >= JOURNAL_HEAD_BYTES && head->len <= file->len - at &&
           msy_get_be32(bytes + 4) ==
               msy_crc32c(0, bytes + JOURNAL_CRC_FROM, head->len - JOURNAL_CRC_FROM);
}

static meshsync_status journal_load_from(int fd, struct msy_buf *bytes, meshsync_error *error)
{
    struct stat file;
    if (fstat(fd, &file) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "stat the journal");
    }
    if (!S_ISREG(file.st_mode) || file.st_size > MSY_JOURNAL_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the journal is too big or not a file");
    }
    if (msy_buf_reserve(bytes, (size_t)file.st_size) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the journal");
    }
    while (bytes->len < (size_t)file.st_size) {
        ssize_t got = pread(fd, bytes->data + bytes->len, (size_t)file.st_size - bytes->len,
                            (off_t)bytes->len);
        if (got < 0) {
            return msy_fail_errno(error, MESHSYNC_E_IO, errno, "read the journal");
        }
        if (got == 0) {
            break; /* A writer has just flushed the records to the B-tree and truncated the file. */
        }
        bytes->len += (size_t)got;
    }
    /* Sync first, because rows that become visible must survive a power failure. */
    return fdatasync(fd) == 0 ? MESHSYNC_OK
                              : msy_fail_errno(error, MESHSYNC_E_IO, errno, "sync the journal");
}

static meshsync_status journal_load(const struct msy_journal *journal, struct msy_buf *bytes,
                                    meshsync_error *error)
{
    /* Use O_NONBLOCK, because opening a FIFO with this name would block forever. */
    int fd =
        openat(journal->folder_fd, journal->name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT ? MESHSYNC_OK
                               : msy_fail_errno(error, MESHSYNC_E_IO, errno, "open the journal");
    }
    meshsync_status status = journal_load_from(fd, bytes, error);
    (void)close(fd); /* Nothing was written, so a close error is harmless. */
    return status;
}

/* True if `base` has a later commit number than `than`. Commit numbers wrap after 32 bits. */
static bool journal_is_newer(uint64_t base, uint64_t than)
{
    uint32_t ahead = (uint32_t)(base >> 32) - (uint32_t)(than >> 32);
    return ahead != 0 && ahead <= INT32_MAX;
}

/* Counts the records written since the B-tree commit `base`, and finds where they end. A crash can
 * leave only the last record incomplete. If a valid record follows an invalid one, the file is
 * therefore corrupt. */
static meshsync_status journal_measure(const struct msy_buf *file, uint64_t base, size_t *end,
                                       uint64_t *count, meshsync_error *error)
{
    struct journal_head head;
    uint64_t salt = 0;
    *end = 0;
    *count = 0;
    if (journal_read_head(file, 0, &head) && journal_is_newer(head.base, base)) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the journal is newer than the data file");
    }
    while (journal_read_head(file, *end, &head) && head.base == base && head.number == *count + 1 &&
           (*count == 0 || head.salt == salt)) {
        salt = head.salt;
        *count += 1;
        *end += (size_t)journal_blocks(head.len);
    }
    for (size_t at = *end; at < file->len; at += MSY_JOURNAL_BLOCK_BYTES) {
        if (journal_read_head(file, at, &head) && head.base == base &&
            (*count == 0 || head.salt == salt)) {
            return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                            "the journal is damaged at byte %zu, before its end", *end);
        }
    }
    return MESHSYNC_OK;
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

meshsync_status msy_journal_read(const struct msy_journal *journal, uint64_t base,
                                 msy_journal_fn fn, void *user, uint64_t *count,
                                 meshsync_error *error)
{
    struct msy_buf file;
    struct journal_head head;
    size_t end = 0;
    *count = 0;
    msy_buf_init(&file, journal->record.alloc, MSY_JOURNAL_BYTES_MAX);
    meshsync_status status = journal_load(journal, &file, error);
    if (status == MESHSYNC_OK) {
        status = journal_measure(&file, base, &end, count, error);
    }
    for (size_t at = 0; at < end && journal_read_head(&file, at, &head) && status == MESHSYNC_OK;
         at += (size_t)journal_blocks(head.len)) {
        status = journal_replay(journal->key, file.data + at, head.len, fn, user);
        if (status != MESHSYNC_OK) {
            status = msy_fail(error, status, "applying the journal: %s", meshsync_strerror(status));
        }
    }
    msy_buf_fini(&file);
    return status;
}
