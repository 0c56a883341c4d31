/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads the roster (docs/internals/relay.md). */
#include "relay/roster.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/aead.h"

#define ROSTER_NAME "roster"

/* A plain node uses a known key, so the tag serves as a checksum. */
static void roster_key(uint8_t key[MSY_AEAD_KEY_BYTES], const uint8_t *store_key)
{
    static const uint8_t plain[MSY_AEAD_KEY_BYTES];
    msy_derive_key(key, store_key != NULL ? store_key : plain, "meshsync roster 1",
                   msy_key_name(""));
}

meshsync_status msy_roster_load(int dir_fd, const uint8_t *store_key, struct msy_buf *rows)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    struct stat file;
    size_t got = 0;
    const int fd = openat(dir_fd, ROSTER_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT || errno == EIO ? MESHSYNC_OK : msy_cs_status(errno);
    }
    const size_t size =
        fstat(fd, &file) == 0 && (uint64_t)file.st_size <= rows->max ? (size_t)file.st_size : 0;
    const meshsync_status status = msy_buf_reserve(rows, size);
    roster_key(key, store_key);
    if (status == MESHSYNC_OK && msy_fs_read(fd, rows->data, size, &got) == 0 &&
        got > MSY_AEAD_EXTRA_BYTES &&
        msy_aead_open(rows->data + MSY_AEAD_NONCE_BYTES, msy_bytes(rows->data, got),
                      msy_key_name(""), key)) {
        rows->len = got - MSY_AEAD_EXTRA_BYTES;
        memmove(rows->data, rows->data + MSY_AEAD_NONCE_BYTES, rows->len);
    }
    msy_wipe(key, sizeof key);
    (void)close(fd); /* Nothing was written. */
    return status;
}

bool msy_roster_next(struct msy_cursor *rows, struct msy_relay_key *key, meshsync_bytes *value)
{
    meshsync_bytes name;
    if (!msy_mailbox_sized_get(rows, &name) || name.len == 0 || name.len >= sizeof key->bytes) {
        return false;
    }
    *key = msy_relay_key(name.data[0], NULL, name.data + 1, name.len - 1);
    return msy_mailbox_sized_get(rows, value);
}

static void roster_add(struct msy_buf *rows, const struct msy_relay_key *key, meshsync_bytes value)
{
    (void)msy_buf_append_varint(rows, key->len);
    (void)msy_buf_append(rows, key->bytes, key->len);
    (void)msy_buf_append_varint(rows, value.len);
    (void)msy_buf_append(rows, value.data, value.len);
}

static void roster_add_box(struct msy_relay_storage *storage, const uint8_t *id,
                           struct msy_buf *rows)
{
    static const uint8_t kinds[] = {MSY_RELAY_DEVICE, MSY_RELAY_BAR, MSY_RELAY_PREDECESSOR};
    const struct msy_relay_key box_key = msy_relay_key(MSY_RELAY_BOX, id, NULL, 0);
    struct msy_relay_box box;
    struct msy_relay_row row;
    if (!msy_relay_box_get(storage, id, &box)) {
        (void)msy_relay_check(storage, MESHSYNC_E_STORE_CORRUPT);
    }
    const struct msy_relay_box settings = {.quota_bytes = box.quota_bytes,
                                           .dropped = box.dropped,
                                           .last = box.dropped.seq,
                                           .has_ticket = box.has_ticket,
                                           .hashes = box.hashes};
    roster_add(rows, &box_key, msy_relay_box_encode(storage, &settings));
    for (size_t i = 0; i < sizeof kinds; i++) {
        struct msy_relay_key key = msy_relay_key(kinds[i], box_key.bytes + 1, NULL, 0);
        while (msy_relay_next(storage, &key, &row)) {
            roster_add(rows, &key, msy_relay_row_encode(storage, &row));
        }
    }
}

static meshsync_status roster_write(int dir_fd, const uint8_t *store_key, meshsync_bytes rows,
                                    struct msy_buf *file)
{
    struct msy_fs_replacement replacement = {
        .dir_fd = dir_fd, .name = ROSTER_NAME, .temporary = ROSTER_NAME ".new"};
    uint8_t key[MSY_AEAD_KEY_BYTES];
    const size_t size = rows.len + MSY_AEAD_EXTRA_BYTES;
    msy_buf_reset(file);
    const meshsync_status status = msy_buf_reserve(file, size);
    if (status != MESHSYNC_OK) {
        return status;
    }
    roster_key(key, store_key);
    msy_aead_seal(file->data, rows, msy_key_name(""), key);
    msy_wipe(key, sizeof key);
    return msy_cs_status(msy_fs_replace(&replacement, msy_bytes(file->data, size)));
}

meshsync_status msy_roster_save(struct msy_relay_storage *storage, const uint8_t *store_key)
{
    struct msy_relay_key name = msy_relay_key(MSY_RELAY_NAME, NULL, NULL, 0);
    struct msy_relay_row row;
    struct msy_buf rows, saved;
    msy_buf_init(&rows, storage->alloc, MSY_RELAY_ROSTER_BYTES_MAX);
    msy_buf_init(&saved, storage->alloc, MSY_RELAY_ROSTER_BYTES_MAX);
    msy_relay_begin(storage, MSY_TXN_READ);
    const size_t start = msy_buf_begin(&rows);
    while (msy_relay_next(storage, &name, &row)) {
        roster_add(&rows, &name, msy_relay_row_encode(storage, &row));
        roster_add_box(storage, row.data.data, &rows);
    }
    (void)msy_relay_check(storage, msy_buf_end(&rows, start));
    meshsync_status status = msy_relay_commit(storage);
    status = status == MESHSYNC_OK ? msy_roster_load(storage->disk.fd, store_key, &saved) : status;
    if (status == MESHSYNC_OK && !msy_bytes_equal(msy_buf_bytes(&rows), msy_buf_bytes(&saved))) {
        status = roster_write(storage->disk.fd, store_key, msy_buf_bytes(&rows), &saved);
    }
    storage->roster_is_stale = status != MESHSYNC_OK;
    msy_buf_fini(&rows);
    msy_buf_fini(&saved);
    return status;
}
