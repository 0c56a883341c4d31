/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes DIR/outlook. Its size is fixed, so an encrypted one reveals no activity. */
#include "node/outlook_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/aead.h"
#include "secure/crypto.h"

#define FILE_NAME "outlook"
#define FILE_TEMP_NAME FILE_NAME ".new"
#define FILE_LABEL "meshsync outlook"

struct image {
    uint8_t nonce[MSY_AEAD_NONCE_BYTES];
    uint8_t plain[MSY_OUTLOOK_BYTES];
    uint8_t tag[MSY_AEAD_TAG_BYTES];
    uint8_t excess; /* Shows that a file is too long. */
};

static uint8_t *file_start(struct image *image, const uint8_t *store_key, size_t *len)
{
    *len = MSY_OUTLOOK_BYTES + (store_key != NULL ? (size_t)MSY_AEAD_EXTRA_BYTES : 0);
    return (uint8_t *)image + (store_key != NULL ? 0 : sizeof image->nonce);
}

/* This and the next function return 0 or an errno. */
static int file_read(int folder, const uint8_t *store_key, struct image *image)
{
    size_t len = 0;
    uint8_t *start = file_start(image, store_key, &len);
    const int fd = openat(folder, FILE_NAME, O_RDONLY | O_NONBLOCK | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        return errno;
    }
    size_t got = 0;
    bool good = msy_fs_read(fd, start, len + 1, &got) == 0 && got == len;
    (void)close(fd);
    if (good && store_key != NULL) {
        uint8_t key[MSY_AEAD_KEY_BYTES];
        msy_derive_key(key, store_key, FILE_LABEL, msy_key_name(""));
        good = msy_aead_open(image->plain, msy_bytes(start, len), msy_key_name(FILE_LABEL), key);
        msy_wipe(key, sizeof key);
    }
    return good ? 0 : EBADMSG;
}

static int file_write(int folder, const uint8_t *store_key, struct image *image)
{
    size_t len = 0;
    uint8_t *start = file_start(image, store_key, &len);
    if (store_key != NULL) {
        uint8_t key[MSY_AEAD_KEY_BYTES];
        msy_derive_key(key, store_key, FILE_LABEL, msy_key_name(""));
        msy_aead_seal(start, msy_bytes(image->plain, sizeof image->plain), msy_key_name(FILE_LABEL),
                      key);
        msy_wipe(key, sizeof key);
    }
    struct msy_fs_replacement file = {
        .dir_fd = folder, .name = FILE_NAME, .temporary = FILE_TEMP_NAME};
    return msy_fs_replace(&file, msy_bytes(start, len));
}

static meshsync_status file_result(int failure, const char *folder, meshsync_error *error)
{
    const bool is_full = msy_fs_status(failure) == MESHSYNC_E_DISK_FULL;
    return failure == 0 ? MESHSYNC_OK
                        : msy_fail_errno(error, is_full ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_IO,
                                         failure, "cannot write %.160s/" FILE_NAME, folder);
}

meshsync_status msy_outlook_file_load(meshsync_node *node, struct msy_outlook_state *state,
                                      bool *damaged)
{
    struct image *image = msy_new(&node->alloc, sizeof *image);
    meshsync_bytes bytes = {NULL, 0};
    int failure = ENOENT;
    if (image == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (node->simulation == NULL) {
        failure = file_read(node->folder_fd, node->store_key, image);
        bytes = msy_bytes(image->plain, failure == 0 ? sizeof image->plain : 0);
    } else if (node->simulation->outlook != NULL && node->simulation->outlook->len > 0) {
        failure = 0;
        bytes = msy_buf_bytes(node->simulation->outlook);
    }
    *damaged = !msy_outlook_decode(bytes, state) && failure != ENOENT;
    if (failure == ENOENT) { /* A new node need not wait for its first round. */
        state->timing =
            (struct msy_timing){.credit = MSY_TOKEN, .since_ms = MSY_SAMPLES_DAY * MSY_SAMPLE_MS};
    }
    msy_free(&node->alloc, image, sizeof *image);
    return MESHSYNC_OK;
}

meshsync_status msy_outlook_file_save(meshsync_node *node, const struct msy_outlook_state *state,
                                      meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    struct image *image = msy_new(&node->alloc, sizeof *image);
    if (image == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_outlook_encode(state, image->plain);
    if (node->simulation == NULL) {
        status = file_result(file_write(node->folder_fd, node->store_key, image),
                             node->options.path, error);
    } else {
        msy_buf_reset(node->simulation->outlook);
        status = msy_buf_append(node->simulation->outlook, image->plain, sizeof image->plain);
    }
    msy_free(&node->alloc, image, sizeof *image);
    return status;
}

static int file_convert(int folder, const uint8_t *from, const uint8_t *to, struct image *image)
{
    (void)unlinkat(folder, FILE_TEMP_NAME, 0); /* A crash may have left it. */
    const int failure = file_read(folder, to, image);
    if (failure == 0 || failure == ENOENT) {
        return 0;
    }
    if (file_read(folder, from, image) != 0) {
        memset(image, 0, sizeof *image); /* The file stays invalid, but reveals nothing. */
    }
    return file_write(folder, to, image);
}

meshsync_status msy_outlook_file_convert(struct msy_alloc *alloc, const char *folder,
                                         const uint8_t *from, const uint8_t *to,
                                         meshsync_error *error)
{
    struct image *image = msy_new(alloc, sizeof *image);
    if (image == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int failure = fd < 0 ? errno : file_convert(fd, from, to, image);
    if (fd >= 0) {
        (void)close(fd);
    }
    msy_free(alloc, image, sizeof *image);
    return file_result(failure, folder, error);
}
