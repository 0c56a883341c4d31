/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the file "succession", which docs/internals/identity.md specifies. */
#include "node/succession_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/aead.h"
#include "secure/keyring.h"
#include "secure/succession.h"

#define COPY_NAME "succession"
#define COPY_LABEL "meshsync succession file 1"

enum { COPY_LINKS_BYTES = MSY_SUCCESSION_LINKS_MAX * MSY_SUCCESSION_LINK_BYTES };

/* The file, which is encrypted and decrypted in place. */
struct copy {
    uint8_t nonce[MSY_AEAD_NONCE_BYTES];
    uint8_t plain[1 + COPY_LINKS_BYTES]; /* The number of links, the links, and zeros. */
    uint8_t tag[MSY_AEAD_TAG_BYTES];
};

/* Returns no links if the file is missing or unusable. */
static meshsync_bytes copy_read(const meshsync_node *node, const uint8_t *key, struct copy *copy,
                                bool *exists)
{
    const int fd =
        openat(node->folder_fd, COPY_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    *exists = fd >= 0 || errno != ENOENT;
    const bool is_good =
        fd >= 0 && read(fd, copy, sizeof *copy) == (ssize_t)sizeof *copy &&
        msy_aead_open(copy->plain, msy_bytes(copy, sizeof *copy), msy_key_name(COPY_LABEL), key) &&
        copy->plain[0] <= MSY_SUCCESSION_LINKS_MAX;
    if (fd >= 0) {
        (void)close(fd);
    }
    return msy_bytes(copy->plain + 1,
                     is_good ? (size_t)copy->plain[0] * MSY_SUCCESSION_LINK_BYTES : 0);
}

/* Needs no rename: the previous content is useless, and the next opening rewrites a torn file. */
static void copy_write(meshsync_node *node, const uint8_t *key, struct copy *copy,
                       meshsync_bytes links)
{
    memset(copy, 0, sizeof *copy);
    copy->plain[0] = (uint8_t)(links.len / MSY_SUCCESSION_LINK_BYTES);
    memcpy(copy->plain + 1, links.data, links.len);
    msy_aead_seal((uint8_t *)copy, msy_bytes(copy->plain, sizeof copy->plain),
                  msy_key_name(COPY_LABEL), key);
    const int fd = openat(node->folder_fd, COPY_NAME,
                          O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    msy_fs_match_owner(node->folder_fd, COPY_NAME);
    if (fd < 0 || msy_fs_write(fd, msy_bytes(copy, sizeof *copy)) != 0 || msy_fs_sync(fd) != 0 ||
        msy_fs_sync_dir(node->folder_fd) != 0) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node",
                      "cannot write the file \"" COPY_NAME "\", which a repair needs: check the "
                      "disk, and open the node again");
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

static meshsync_status copy_restore(meshsync_node *node, meshsync_bytes links)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_WRITE, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), links,
                               MSY_PUT_ANY);
    }
    if (status == MESHSYNC_OK) {
        return msy_store_commit(txn);
    }
    msy_store_abort(txn);
    return status;
}

meshsync_status msy_succession_keep(meshsync_node *node, meshsync_error *error)
{
    struct copy copy;
    struct msy_store_txn *txn = NULL;
    uint8_t key[MSY_AEAD_KEY_BYTES];
    meshsync_bytes stored = {NULL, 0};
    bool exists = false;
    msy_derive_key(key, node->keyring->keys.seed, COPY_LABEL, msy_key_name(""));
    const meshsync_bytes copied = copy_read(node, key, &copy, &exists);
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), &stored);
    }
    if (status == MESHSYNC_OK && stored.len <= COPY_LINKS_BYTES &&
        !msy_bytes_equal(stored, copied)) {
        copy_write(node, key, &copy, stored);
    }
    msy_store_abort(txn);
    msy_wipe(key, sizeof key);
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
        status = copied.len > 0 ? copy_restore(node, copied) : MESHSYNC_OK;
        if (exists && copied.len == 0) {
            msy_log_write(&node->log, MSY_LOG_WARN, "node",
                          "cannot use the file \"" COPY_NAME "\" to prove this device's earlier "
                          "keys: restore the node from a backup, or delete that file");
        }
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "cannot load the proof of this device's earlier keys: %s",
                          meshsync_strerror(status));
}
