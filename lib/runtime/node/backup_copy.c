/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the open store into a backup, and fills in the backup's header. */
#include "node/backup_copy.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/keyring.h"

/* Puts the store's id and format into the header. */
static meshsync_status backup_store(meshsync_node *node, uint8_t *header, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &value);
    if (status == MESHSYNC_OK && value.len == MSY_BACKUP_STORE_ID_BYTES) {
        memcpy(header + MSY_BACKUP_AT_STORE_ID, value.data, value.len);
    } else {
        status = msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the store's id cannot be read");
    }
    msy_node_end_read(txn);
    msy_put_be32(header + MSY_BACKUP_AT_STORE_VERSION, MSY_BACKUP_STORE_VERSION);
    return status;
}

/* Gets the key file as it is now, because the secret may have changed while the node was open. */
static meshsync_status backup_keys(const meshsync_node *node, struct msy_key_file *file,
                                   meshsync_error *error)
{
    const struct msy_keyring *ring = node->keyring;
    struct msy_key_head head = {0};
    meshsync_status status = msy_key_file_read(node->folder_fd, node->options.path, file, error);
    status =
        status == MESHSYNC_OK ? msy_key_file_parse(file, node->options.path, &head, error) : status;
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ||
        (status == MESHSYNC_OK && memcmp(head.salt, ring->head.salt, sizeof head.salt) == 0)) {
        msy_key_file_encode(ring, file); /* This also rescues the keys if their file is lost. */
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && ((head.flags ^ ring->head.flags) & ~MSY_KEY_PROTECTED) != 0) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "identity.key no longer matches the open node: restart the node first");
    }
    return status;
}

static meshsync_status backup_header(meshsync_node *node, uint64_t length, uint8_t *header,
                                     meshsync_error *error)
{
    struct msy_key_file keys;
    memset(header, 0, MSY_BACKUP_HEADER_BYTES);
    memcpy(header, MSY_BACKUP_MAGIC, sizeof MSY_BACKUP_MAGIC);
    msy_put_be64(header + MSY_BACKUP_AT_LENGTH, length);
    meshsync_status status = backup_keys(node, &keys, error);
    status = status == MESHSYNC_OK ? backup_store(node, header, error) : status;
    if (status == MESHSYNC_OK && keys.len == MSY_KEY_FILE_BYTES_MAX) {
        msy_put_be32(header + MSY_BACKUP_AT_VERSION, MSY_BACKUP_VERSION_KEYS);
        memset(header + MSY_BACKUP_AT_STORE_ID, 0, MSY_BACKUP_STORE_ID_BYTES);
        memcpy(header + MSY_BACKUP_AT_KEYS, keys.bytes, keys.len);
        msy_addrfile_export(node->remember, (char *)header + MSY_BACKUP_AT_TEXT,
                            MSY_BACKUP_TEXT_BYTES);
    } else if (status == MESHSYNC_OK) {
        memcpy(header + MSY_BACKUP_AT_NODE_ID, node->id, sizeof node->id);
        msy_identity_seed(node->identity, header + MSY_BACKUP_AT_SEED);
        msy_addrfile_export(node->remember, (char *)header + MSY_BACKUP_AT_ADDRESSES,
                            MSY_BACKUP_AT_SETTINGS - MSY_BACKUP_AT_ADDRESSES);
    }
    msy_wipe(&keys, sizeof keys);
    return status;
}

meshsync_status msy_backup_copy(meshsync_node *node, int fd, uint8_t *header, meshsync_error *error)
{
    struct stat file;
    if (lseek(fd, MSY_BACKUP_HEADER_BYTES, SEEK_SET) < 0) {
        return msy_fs_fail(MSY_BACKUP_LABEL, errno, "seek failed", error);
    }
    meshsync_error inner = {0};
    meshsync_status status = msy_store_copy(node->store, fd, &inner);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return msy_fail(error, status,
                        "the store is damaged: %.120s; set it aside and join again, or "
                        "restore an earlier backup",
                        inner.message);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot copy the store: %.160s", inner.message);
    }
    if (fstat(fd, &file) != 0) {
        return msy_fs_fail(MSY_BACKUP_LABEL, errno, "stat failed", error);
    }
    const uint64_t end = (uint64_t)file.st_size;
    if (end <= MSY_BACKUP_HEADER_BYTES) {
        return msy_fail(error, MESHSYNC_E_IO, "the copy of the store is empty");
    }
    return backup_header(node, end - MSY_BACKUP_HEADER_BYTES, header, error);
}
