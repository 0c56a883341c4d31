/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a relay's rows and files. A file is durable before the index refers to it, and is freed
 * only after the index has durably stopped doing so. */
#include "relay/storage.h"

#include <errno.h>

/* A relay starts another file of blobs at this size. */
#define MSY_RELAY_PACK_BYTES_MAX (64u << 20)
/* Rows of a deleted mailbox that one commit removes, so that sessions are served in between. */
#define MSY_RELAY_PURGE_ROWS_MAX 4096u

enum { STORAGE_FORMAT = 1, STORAGE_LIST_BYTES_MAX = 1 << 30 };

struct storage_freed {
    uint64_t file;
    struct msy_cstore_range range; /* Empty for the whole file. */
};

void msy_relay_storage_init(struct msy_relay_storage *storage, struct msy_alloc *alloc,
                            const struct msy_log *log, struct msy_entropy entropy)
{
    *storage = (struct msy_relay_storage){
        .alloc = alloc, .log = log, .entropy = entropy, .disk.fd = -1, .file.fd = -1};
    storage->run = msy_relay_random(storage);
    msy_buf_init(&storage->value, alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    msy_buf_init(&storage->freed, alloc, STORAGE_LIST_BYTES_MAX);
}

void msy_relay_storage_fini(struct msy_relay_storage *storage)
{
    msy_buf_fini(&storage->value);
    msy_buf_fini(&storage->freed);
}

bool msy_relay_check(struct msy_relay_storage *storage, meshsync_status status)
{
    if (storage->failed == MESHSYNC_OK) { /* To a device, E_STORE_FULL means the quota. */
        storage->failed = status == MESHSYNC_E_STORE_FULL ? MESHSYNC_E_DISK_FULL : status;
    }
    return storage->failed == MESHSYNC_OK;
}

static bool storage_may_write(struct msy_relay_storage *storage)
{
    return msy_relay_check(storage, storage->unwritable);
}

uint64_t msy_relay_random(struct msy_relay_storage *storage)
{
    uint8_t bytes[8];
    storage->entropy.fill(storage->entropy.user, bytes, sizeof bytes);
    return msy_get_be64(bytes) >> 1;
}

/* ---- Rows ---- */

struct msy_relay_key msy_relay_key(enum msy_relay_kind kind, const uint8_t *id, const void *rest,
                                   size_t len)
{
    struct msy_relay_key key = {{(uint8_t)kind}, 1};
    if (id != NULL) {
        memcpy(key.bytes + 1, id, MSY_MAILBOX_ID_BYTES);
        key.len = MSY_RELAY_PREFIX_BYTES;
    }
    if (len > 0) {
        memcpy(key.bytes + key.len, rest, len);
        key.len += len;
    }
    return key;
}

struct msy_relay_key msy_relay_number_key(enum msy_relay_kind kind, const uint8_t *id,
                                          uint64_t number)
{
    uint8_t bytes[8];
    msy_put_be64(bytes, number);
    return msy_relay_key(kind, id, bytes, sizeof bytes);
}

static bool storage_get(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                        meshsync_bytes *value)
{
    const meshsync_status status =
        storage->failed != MESHSYNC_OK
            ? storage->failed
            : msy_store_get(storage->txn, MSY_RELAY_TABLE, msy_bytes(key->bytes, key->len), value);
    return status != MESHSYNC_E_NOT_FOUND && msy_relay_check(storage, status);
}

bool msy_relay_row_decode(meshsync_bytes key, meshsync_bytes value, struct msy_relay_row *row)
{
    bool good =
        msy_mailbox_numbers_get(value, row, offsetof(struct msy_relay_row, data), &row->data) &&
        key.len <= MESHSYNC_MAILBOX_NAME_BYTES_MAX && (row->size | row->offset) < INT64_MAX / 2;
    const uint64_t inline_bytes = row->file == 0 ? row->size : 0;
    switch (key.data[0]) {
    case MSY_RELAY_NAME: good = good && row->data.len == MSY_MAILBOX_ID_BYTES; break;
    case MSY_RELAY_DEVICE: good = good && row->value <= MSY_MAILBOX_ADMIN; break;
    case MSY_RELAY_BAR: good = good && row->data.len == MSY_SIGN_PUBLIC_BYTES; break;
    case MSY_RELAY_ITEM:
        good = good && row->data.len == MSY_SIGN_PUBLIC_BYTES + inline_bytes &&
               (row->file == 0) == (row->size <= MSY_MAILBOX_INLINE_BYTES_MAX);
        break;
    case MSY_RELAY_BLOB:
        good = good && row->data.len == inline_bytes && row->size <= MSY_MAILBOX_PIECE_BYTES_MAX;
        break;
    default: break;
    }
    return good;
}

static bool storage_decode(struct msy_relay_storage *storage, meshsync_bytes key,
                           meshsync_bytes value, struct msy_relay_row *row)
{
    const bool good = msy_relay_row_decode(key, value, row);
    return msy_relay_check(storage, good ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT);
}

bool msy_relay_get(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                   struct msy_relay_row *row)
{
    meshsync_bytes value = {NULL, 0};
    *row = (struct msy_relay_row){0};
    return storage_get(storage, key, &value) &&
           storage_decode(storage, msy_bytes(key->bytes, key->len), value, row);
}

/* Each step seeks again, so that the caller may write in between. */
static bool storage_step(struct msy_relay_storage *storage, bool back, struct msy_relay_key *key,
                         struct msy_relay_row *row)
{
    const size_t prefix = key->bytes[0] == MSY_RELAY_NAME || key->bytes[0] == MSY_RELAY_DELETED
                              ? 1
                              : MSY_RELAY_PREFIX_BYTES;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found, value;
    *row = (struct msy_relay_row){0};
    if (storage->failed != MESHSYNC_OK ||
        !msy_relay_check(storage, msy_store_iter_open(storage->txn, MSY_RELAY_TABLE, &iter))) {
        return false;
    }
    msy_store_release(storage->txn, 0);
    key->bytes[key->len] = 0;
    const meshsync_status status =
        back ? msy_store_seek_before(iter, msy_bytes(key->bytes, key->len), &found, &value)
             : msy_store_seek(iter, msy_bytes(key->bytes, key->len + 1), &found, &value);
    const bool has = status != MESHSYNC_E_END && msy_relay_check(storage, status) &&
                     found.len > prefix && memcmp(found.data, key->bytes, prefix) == 0 &&
                     storage_decode(storage, found, value, row);
    if (has) {
        *key = msy_relay_key(found.data[0], NULL, found.data + 1, found.len - 1);
    }
    msy_store_iter_close(iter);
    return has;
}

bool msy_relay_next(struct msy_relay_storage *storage, struct msy_relay_key *key,
                    struct msy_relay_row *row)
{
    return storage_step(storage, false, key, row);
}

bool msy_relay_previous(struct msy_relay_storage *storage, struct msy_relay_key *key,
                        struct msy_relay_row *row)
{
    return storage_step(storage, true, key, row);
}

static meshsync_bytes storage_encode(struct msy_relay_storage *storage, const void *numbers,
                                     size_t size, meshsync_bytes data)
{
    struct msy_buf *value = &storage->value;
    msy_buf_reset(value);
    const size_t start = msy_buf_begin(value);
    msy_mailbox_numbers_put(value, numbers, size);
    (void)msy_buf_append(value, data.data, data.len);
    (void)msy_relay_check(storage, msy_buf_end(value, start));
    return msy_buf_bytes(value);
}

meshsync_bytes msy_relay_row_encode(struct msy_relay_storage *storage,
                                    const struct msy_relay_row *row)
{
    return storage_encode(storage, row, offsetof(struct msy_relay_row, data), row->data);
}

meshsync_bytes msy_relay_box_encode(struct msy_relay_storage *storage,
                                    const struct msy_relay_box *box)
{
    return storage_encode(storage, box, offsetof(struct msy_relay_box, hashes),
                          msy_bytes(&box->hashes, sizeof box->hashes));
}

static void storage_note_write(struct msy_relay_storage *storage, uint8_t kind)
{
    storage->has_writes = true;
    if (kind == MSY_RELAY_NAME || kind == MSY_RELAY_DEVICE || kind == MSY_RELAY_BAR ||
        kind == MSY_RELAY_PREDECESSOR) {
        storage->roster_is_stale = true;
    }
}

static void storage_put(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                        meshsync_bytes value)
{
    if (storage_may_write(storage)) {
        storage_note_write(storage, key->bytes[0]);
        (void)msy_relay_check(storage,
                              msy_store_put(storage->txn, MSY_RELAY_TABLE,
                                            msy_bytes(key->bytes, key->len), value, MSY_PUT_ANY));
    }
}

void msy_relay_put(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                   const struct msy_relay_row *row)
{
    storage_put(storage, key, msy_relay_row_encode(storage, row));
}

static void storage_delete(struct msy_relay_storage *storage, const struct msy_relay_key *key)
{
    if (storage_may_write(storage)) {
        storage_note_write(storage, key->bytes[0]);
        msy_store_use_reserve(storage->txn);
        const meshsync_status status =
            msy_store_del(storage->txn, MSY_RELAY_TABLE, msy_bytes(key->bytes, key->len));
        (void)msy_relay_check(storage, status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
    }
}

void msy_relay_delete(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                      const struct msy_relay_row *row)
{
    storage_delete(storage, key);
    if (row == NULL || row->file == 0) {
        return;
    }
    const struct msy_relay_key file_key = msy_relay_number_key(MSY_RELAY_FILE, NULL, row->file);
    struct storage_freed freed = {.file = row->file};
    struct msy_relay_row file;
    if (msy_relay_get(storage, &file_key, &file) && file.value > 1) {
        file.value -= 1;
        msy_relay_put(storage, &file_key, &file);
        freed.range.first = row->offset;
        freed.range.end = row->offset + msy_relay_whole_blocks(row->size);
    } else {
        storage_delete(storage, &file_key);
    }
    (void)msy_relay_check(storage, msy_buf_append(&storage->freed, &freed, sizeof freed));
}

bool msy_relay_box_get(struct msy_relay_storage *storage, const uint8_t *id,
                       struct msy_relay_box *box)
{
    const struct msy_relay_key key = msy_relay_key(MSY_RELAY_BOX, id, NULL, 0);
    meshsync_bytes value = {NULL, 0};
    *box = (struct msy_relay_box){0};
    if (!storage_get(storage, &key, &value)) {
        return false;
    }
    return msy_relay_box_decode(value, box) || msy_relay_check(storage, MESHSYNC_E_STORE_CORRUPT);
}

bool msy_relay_box_decode(meshsync_bytes value, struct msy_relay_box *box)
{
    if (!msy_mailbox_numbers_get(value, box, offsetof(struct msy_relay_box, hashes), &value) ||
        value.len != sizeof box->hashes) {
        return false;
    }
    memcpy(&box->hashes, value.data, value.len);
    return true;
}

void msy_relay_box_put(struct msy_relay_storage *storage, const uint8_t *id,
                       const struct msy_relay_box *box)
{
    const struct msy_relay_key key = msy_relay_key(MSY_RELAY_BOX, id, NULL, 0);
    storage->changed |= msy_relay_box_bit(id);
    storage_put(storage, &key, msy_relay_box_encode(storage, box));
}

bool msy_relay_purge(struct msy_relay_storage *storage)
{
    static const uint8_t kinds[] = {MSY_RELAY_UPLOAD,     MSY_RELAY_ITEM,   MSY_RELAY_BLOB,
                                    MSY_RELAY_JOIN,       MSY_RELAY_DEVICE, MSY_RELAY_BAR,
                                    MSY_RELAY_PREDECESSOR};
    struct msy_relay_key deleted = msy_relay_key(MSY_RELAY_DELETED, NULL, NULL, 0);
    struct msy_relay_row row;
    uint32_t left = MSY_RELAY_PURGE_ROWS_MAX;
    if (!msy_relay_next(storage, &deleted, &row)) {
        return false;
    }
    for (size_t i = 0; i < sizeof kinds; i++) {
        struct msy_relay_key key = msy_relay_key(kinds[i], deleted.bytes + 1, NULL, 0);
        for (; left > 0 && msy_relay_next(storage, &key, &row); left--) {
            msy_relay_delete(storage, &key, &row);
        }
    }
    if (left > 0) {
        storage_delete(storage, &deleted);
    }
    return true;
}

/* ---- Files ---- */

static void storage_close_file(struct msy_relay_storage *storage)
{
    if (storage->file_is_written && storage->failed == MESHSYNC_OK) {
        (void)msy_relay_check(
            storage, msy_cs_status(msy_cs_disk_sync(&storage->disk, storage->file.number)));
    }
    msy_cs_file_close(&storage->file);
    storage->file.number = 0;
    storage->file_is_written = false;
}

static int storage_open_file(struct msy_relay_storage *storage, uint64_t number,
                             enum msy_cs_mode mode)
{
    if (storage->file.number == number) {
        return 0;
    }
    storage_close_file(storage);
    const int result = msy_cs_file_open(&storage->disk, number, mode, &storage->file);
    storage->file.number = result == 0 ? number : 0;
    return result;
}

static uint64_t storage_create_file(struct msy_relay_storage *storage, bool is_pack)
{
    const uint64_t number = msy_relay_random(storage) << 2 | (is_pack ? 3 : 2);
    if (storage_may_write(storage)) {
        storage->has_new_files = true;
        (void)msy_relay_check(storage,
                              msy_cs_status(storage_open_file(storage, number, MSY_CS_CREATE)));
    }
    return number;
}

static void storage_write(struct msy_relay_storage *storage, uint64_t number, uint64_t offset,
                          meshsync_bytes bytes)
{
    if (storage_may_write(storage) &&
        msy_relay_check(storage, msy_cs_status(storage_open_file(storage, number, MSY_CS_WRITE)))) {
        storage->file_is_written = true;
        (void)msy_relay_check(storage,
                              msy_cs_status(msy_cs_file_write(&storage->file, offset, bytes)));
    }
}

void msy_relay_append(struct msy_relay_storage *storage, struct msy_relay_row *row,
                      meshsync_bytes bytes)
{
    if (row->file == 0) {
        row->file = storage_create_file(storage, false);
        const struct msy_relay_key key = msy_relay_number_key(MSY_RELAY_FILE, NULL, row->file);
        msy_relay_put(storage, &key, &(struct msy_relay_row){.value = 1});
    }
    storage_write(storage, row->file, row->size, bytes);
    msy_cs_file_write_back(&storage->file);
    row->size += bytes.len;
}

void msy_relay_pack(struct msy_relay_storage *storage, uint64_t *pack, struct msy_relay_row *row,
                    meshsync_bytes bytes)
{
    struct msy_relay_key key = msy_relay_number_key(MSY_RELAY_FILE, NULL, *pack);
    struct msy_relay_row file;
    if (!msy_relay_get(storage, &key, &file) || file.size >= MSY_RELAY_PACK_BYTES_MAX ||
        storage_open_file(storage, *pack, MSY_CS_WRITE) != 0) {
        *pack = storage_create_file(storage, true);
        key = msy_relay_number_key(MSY_RELAY_FILE, NULL, *pack);
        file = (struct msy_relay_row){0};
    }
    row->file = *pack;
    row->offset = file.size;
    storage_write(storage, *pack, file.size, bytes);
    file.size += msy_relay_whole_blocks(bytes.len); /* So that a dropped blob frees its blocks. */
    file.value += 1;
    msy_relay_put(storage, &key, &file);
}

bool msy_relay_read(struct msy_relay_storage *storage, const struct msy_relay_row *row,
                    uint64_t offset, size_t len, struct msy_buf *out)
{
    if (!msy_relay_check(storage, msy_buf_reserve(out, len))) {
        return false;
    }
    int result = storage_open_file(storage, row->file, MSY_CS_WRITE);
    if (result == 0) {
        result = msy_cs_file_read(&storage->file, row->offset + offset, out->data + out->len, len);
    }
    out->len += result == 0 ? len : 0;
    return result != ENOENT && result != ENODATA && msy_relay_check(storage, msy_cs_status(result));
}

/* ---- Rounds ---- */

void msy_relay_begin(struct msy_relay_storage *storage, enum msy_txn_mode mode)
{
    storage->failed = MESHSYNC_OK;
    storage->has_writes = storage->has_new_files = false;
    (void)msy_relay_check(storage, msy_store_begin(storage->index, mode, &storage->txn));
}

void msy_relay_probe(struct msy_relay_storage *storage)
{
    struct msy_relay_row row = {0};
    msy_relay_append(storage, &row, msy_key_name("probe"));
    struct msy_relay_key key = msy_relay_number_key(MSY_RELAY_FILE, NULL, row.file);
    msy_relay_delete(storage, &key, &row);
    key = msy_relay_key(MSY_RELAY_FORMAT, NULL, NULL, 0);
    msy_relay_put(storage, &key, &(struct msy_relay_row){.value = STORAGE_FORMAT});
}

/* Failures only waste space, until the next opening or the end of the pack. Whole files come last
 * in the list, and go first. */
static void storage_free_files(struct msy_relay_storage *storage)
{
    for (size_t at = storage->freed.len; at > 0; at -= sizeof(struct storage_freed)) {
        struct storage_freed freed;
        memcpy(&freed, storage->freed.data + at - sizeof freed, sizeof freed);
        if (freed.range.end == 0) {
            (void)msy_cs_disk_unlink(&storage->disk, freed.file);
        } else if (storage_open_file(storage, freed.file, MSY_CS_WRITE) == 0) {
            (void)msy_cs_file_zero(&storage->file, freed.range);
        }
    }
    storage_close_file(storage);
}

meshsync_status msy_relay_commit(struct msy_relay_storage *storage)
{
    storage_close_file(storage);
    if (storage->has_new_files && storage->failed == MESHSYNC_OK) {
        (void)msy_relay_check(storage, msy_cs_status(msy_cs_disk_sync(&storage->disk, 0)));
    }
    if (!storage->has_writes || storage->failed != MESHSYNC_OK) {
        msy_store_abort(storage->txn);
    } else if (msy_relay_check(storage, msy_store_commit(storage->txn))) {
        storage_free_files(storage);
    }
    storage->txn = NULL;
    msy_buf_reset(&storage->freed);
    return storage->failed;
}

meshsync_status msy_relay_storage_recover(struct msy_relay_storage *storage, enum msy_txn_mode mode)
{
    struct msy_relay_key key = msy_relay_key(MSY_RELAY_FORMAT, NULL, NULL, 0);
    struct msy_relay_row row;
    struct msy_buf numbers;
    msy_buf_init(&numbers, storage->alloc, STORAGE_LIST_BYTES_MAX);
    msy_relay_begin(storage, mode);
    if (msy_relay_get(storage, &key, &row) && row.value != STORAGE_FORMAT) {
        (void)msy_relay_check(storage, MESHSYNC_E_STORE_VERSION);
    } else if (mode == MSY_TXN_WRITE) {
        (void)msy_relay_check(storage, msy_cs_status(msy_cs_disk_list(&storage->disk, &numbers)));
        if (row.value == 0) {
            msy_relay_put(storage, &key, &(struct msy_relay_row){.value = STORAGE_FORMAT});
        }
    }
    for (size_t at = 0; at < numbers.len; at += sizeof(uint64_t)) {
        key = msy_relay_key(MSY_RELAY_FILE, NULL, numbers.data + at, sizeof(uint64_t));
        if (!msy_relay_get(storage, &key, &row) && storage->failed == MESHSYNC_OK) {
            (void)msy_cs_disk_unlink(&storage->disk, msy_get_be64(numbers.data + at));
        }
    }
    msy_buf_fini(&numbers);
    return msy_relay_commit(storage);
}
