/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads frames strictly in order, so that a pipe works like a file. */
#include "files/frames.h"

#include "secure/aead.h"
#include "secure/crypto.h"

#define FRAMES_KEY_LABEL "meshsync frames"

enum { FRAMES_VERSION = 1, FRAMES_AT_CRC = 5, FRAMES_HEAD_BYTES = 9 };

void msy_frames_init(struct msy_frames *frames, const struct msy_file *file, uint64_t at,
                     meshsync_error *error)
{
    *frames = (struct msy_frames){.file = *file, .at = at, .error = error};
    msy_buf_init(&frames->buf, file->alloc, MSY_ARCHIVE_FRAME_BYTES_MAX);
    msy_buf_init(&frames->sealed, file->alloc, MSY_ARCHIVE_FRAME_BYTES_MAX + MSY_AEAD_EXTRA_BYTES);
}

void msy_frames_encrypt(struct msy_frames *frames, const uint8_t *key, meshsync_bytes purpose)
{
    frames->key = key;
    frames->purpose = purpose;
}

void msy_frames_fini(struct msy_frames *frames)
{
    msy_buf_fini(&frames->buf);
    msy_buf_fini(&frames->sealed);
}

static uint32_t frames_sum(struct msy_frames *frames, const uint8_t *head, meshsync_bytes payload)
{
    frames->crc = msy_crc32c(frames->crc, head, FRAMES_AT_CRC);
    if (payload.len > 0) {
        frames->crc = msy_crc32c(frames->crc, payload.data, payload.len);
    }
    return frames->crc;
}

/* Encrypts `bytes` into frames->sealed, or the reverse. Returns false if that is not authentic. */
static bool frames_crypt(struct msy_frames *frames, uint8_t *bytes, size_t len, bool seals)
{
    const meshsync_bytes context = {frames->last_tag, sizeof frames->last_tag};
    uint8_t *sealed = frames->sealed.data;
    uint8_t key[MSY_AEAD_KEY_BYTES];
    bool is_authentic = true;
    msy_derive_key(key, frames->key, FRAMES_KEY_LABEL, frames->purpose);
    if (seals) {
        msy_aead_seal(sealed, msy_bytes(bytes, len), context, key);
    } else {
        is_authentic =
            msy_aead_open(bytes, msy_bytes(sealed, len + MSY_AEAD_EXTRA_BYTES), context, key);
    }
    msy_wipe(key, sizeof key);
    memcpy(frames->last_tag, sealed + MSY_AEAD_NONCE_BYTES + len, sizeof frames->last_tag);
    return is_authentic;
}

static meshsync_status frames_write_bytes(struct msy_frames *frames, uint8_t *bytes, size_t len)
{
    if (frames->key != NULL && len > 0) {
        const meshsync_status status = msy_buf_reserve(&frames->sealed, len + MSY_AEAD_EXTRA_BYTES);
        if (status != MESHSYNC_OK) {
            return status;
        }
        (void)frames_crypt(frames, bytes, len, true);
        bytes = frames->sealed.data;
        len += MSY_AEAD_EXTRA_BYTES;
    }
    frames->at += len;
    return msy_file_write_tail(&frames->file, bytes, len, frames->at - len, frames->error);
}

static meshsync_status frames_write(struct msy_frames *frames, enum msy_frame_type type,
                                    uint8_t *payload, size_t len)
{
    uint8_t head[FRAMES_HEAD_BYTES] = {(uint8_t)type};
    msy_put_be32(head + 1, (uint32_t)len);
    msy_put_be32(head + FRAMES_AT_CRC, frames_sum(frames, head, msy_bytes(payload, len)));
    const meshsync_status status = frames_write_bytes(frames, head, sizeof head);
    return status == MESHSYNC_OK ? frames_write_bytes(frames, payload, len) : status;
}

meshsync_status msy_frames_put(struct msy_frames *frames, enum msy_frame_type type)
{
    uint8_t version = FRAMES_VERSION;
    meshsync_status status = msy_buf_end(&frames->buf, 0);
    if (status == MESHSYNC_OK && !frames->has_begun) {
        frames->has_begun = true;
        status = frames_write(frames, MSY_FRAME_BEGIN, &version, 1);
    }
    status = status == MESHSYNC_OK ? frames_write(frames, type, frames->buf.data, frames->buf.len)
                                   : status;
    msy_buf_reset(&frames->buf);
    return status;
}

meshsync_status msy_frames_damaged(const struct msy_frames *frames)
{
    return msy_fail(frames->error, MESHSYNC_E_STORE_CORRUPT, "%s is damaged before byte %llu",
                    frames->file.label, (unsigned long long)frames->at);
}

static meshsync_status frames_read_stored(struct msy_frames *frames, uint8_t *bytes, size_t len)
{
    size_t got = len;
    const meshsync_status status =
        msy_file_read_tail(&frames->file, bytes, &got, frames->at, frames->error);
    frames->at += got;
    return status != MESHSYNC_OK || got == len ? status
                                               : msy_fail(frames->error, MESHSYNC_E_STORE_CORRUPT,
                                                          "%s is truncated", frames->file.label);
}

static meshsync_status frames_read_bytes(struct msy_frames *frames, uint8_t *bytes, size_t len)
{
    if (frames->key == NULL || len == 0) {
        return frames_read_stored(frames, bytes, len);
    }
    meshsync_status status = msy_buf_reserve(&frames->sealed, len + MSY_AEAD_EXTRA_BYTES);
    if (status == MESHSYNC_OK) {
        status = frames_read_stored(frames, frames->sealed.data, len + MSY_AEAD_EXTRA_BYTES);
    }
    return status != MESHSYNC_OK || frames_crypt(frames, bytes, len, false)
               ? status
               : msy_frames_damaged(frames);
}

static meshsync_status frames_read(struct msy_frames *frames, uint8_t *type)
{
    uint8_t head[FRAMES_HEAD_BYTES] = {0};
    meshsync_status status = frames_read_bytes(frames, head, sizeof head);
    const uint32_t len = msy_get_be32(head + 1);
    if (status == MESHSYNC_OK && len > MSY_ARCHIVE_FRAME_BYTES_MAX) {
        return msy_frames_damaged(frames);
    }
    msy_buf_reset(&frames->buf);
    status = status == MESHSYNC_OK ? msy_buf_reserve(&frames->buf, len) : status;
    status = status == MESHSYNC_OK ? frames_read_bytes(frames, frames->buf.data, len) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    frames->buf.len = len;
    *type = head[0];
    return frames_sum(frames, head, msy_buf_bytes(&frames->buf)) ==
                   msy_get_be32(head + FRAMES_AT_CRC)
               ? MESHSYNC_OK
               : msy_frames_damaged(frames);
}

meshsync_status msy_frames_next(struct msy_frames *frames, uint8_t *type)
{
    meshsync_status status = frames_read(frames, type);
    if (status == MESHSYNC_OK && !frames->has_begun) {
        if (*type != MSY_FRAME_BEGIN || frames->buf.len == 0) {
            return msy_frames_damaged(frames);
        }
        if (frames->buf.data[0] != FRAMES_VERSION) {
            return msy_fail(frames->error, MESHSYNC_E_STORE_VERSION,
                            "%s has the format of a later release; update meshsync",
                            frames->file.label);
        }
        frames->has_begun = true;
        status = frames_read(frames, type);
    }
    return status == MESHSYNC_OK && *type == MSY_FRAME_END ? MESHSYNC_E_END : status;
}

meshsync_status msy_frames_check_end(struct msy_frames *frames)
{
    uint8_t byte = 0;
    size_t len = 1;
    const meshsync_status status =
        msy_file_read_tail(&frames->file, &byte, &len, frames->at, frames->error);
    return status != MESHSYNC_OK || len == 0
               ? status
               : msy_fail(frames->error, MESHSYNC_E_STORE_CORRUPT, "%s has extra bytes at its end",
                          frames->file.label);
}
