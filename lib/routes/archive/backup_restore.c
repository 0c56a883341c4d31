/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and restores backup files. */
#include "archive/backup_restore.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/backup.h"
#include "files/backup_record.h"
#include "files/sealed_file.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "ipc/client.h"
#include "node/backup_copy.h"
#include "node/cold_record.h"
#include "node/git_ignore.h"
#include "node/keyed_store.h"
#include "node/private_files.h"
#include "secure/aead.h"

enum { RESTORE_HEADERS_BYTES = 2 * MSY_BACKUP_HEADER_BYTES, BACKUP_BLOCK_BYTES = 1 << 20 };

/* ---- Writing ---- */

/* Encrypts or decrypts the addresses in a header of layout 2, and authenticates its other
 * fields. */
static bool backup_crypt(uint8_t *header, const uint8_t *store_key, bool seals)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    uint8_t fields[MSY_BACKUP_AT_NONCE + sizeof(uint64_t)];
    const meshsync_bytes context = {fields, sizeof fields};
    bool good = true;
    memcpy(fields, header, MSY_BACKUP_AT_NONCE);
    memcpy(fields + MSY_BACKUP_AT_NONCE, header + MSY_BACKUP_AT_SETTINGS, sizeof(uint64_t));
    msy_derive_key(key, store_key, "meshsync backup header", msy_bytes("", 0));
    if (seals) {
        msy_aead_seal(header + MSY_BACKUP_AT_NONCE,
                      msy_bytes(header + MSY_BACKUP_AT_TEXT, MSY_BACKUP_TEXT_BYTES), context, key);
    } else {
        good = msy_aead_open(
            header + MSY_BACKUP_AT_TEXT,
            msy_bytes(header + MSY_BACKUP_AT_NONCE, MSY_BACKUP_TEXT_BYTES + MSY_AEAD_EXTRA_BYTES),
            context, key);
    }
    msy_wipe(key, sizeof key);
    return good;
}

static meshsync_status backup_finish(const struct msy_file *file, const uint8_t *key,
                                     const struct msy_backup_job *job, meshsync_error *error)
{
    const uint64_t first =
        MSY_BACKUP_HEADER_BYTES + msy_get_be64(file->header + MSY_BACKUP_AT_LENGTH);
    uint64_t end = first;
    meshsync_status status = job->settings(job->user, file, &end);
    if (status == MESHSYNC_OK && end > first) { /* Earlier releases take them for unused pages. */
        end += MSY_BACKUP_HEADER_BYTES - end % MSY_BACKUP_HEADER_BYTES;
        status = msy_file_write(file, "", 1, end - 1, error);
    }
    if (msy_get_be32(file->header + MSY_BACKUP_AT_VERSION) == MSY_BACKUP_VERSION_KEYS) {
        file->header[MSY_BACKUP_AT_HAS_TAIL] = job->has_tail ? 1 : 0;
    } else {
        msy_put_be32(file->header + MSY_BACKUP_AT_VERSION,
                     job->has_tail ? MSY_BACKUP_VERSION_TAIL : MSY_BACKUP_VERSION);
    }
    msy_put_be64(file->header + MSY_BACKUP_AT_LENGTH, end - MSY_BACKUP_HEADER_BYTES);
    msy_put_be64(file->header + MSY_BACKUP_AT_SETTINGS, end - first);
    if (key != NULL) {
        (void)backup_crypt(file->header, key, true);
    }
    status = status == MESHSYNC_OK ? msy_file_seal(file, end, error) : status;
    end += MSY_HASH_BYTES;
    return status == MESHSYNC_OK && job->has_tail ? job->tail(job->user, file, &end) : status;
}

static meshsync_status backup_fill(meshsync_node *node, const struct msy_file *file,
                                   const struct msy_backup_job *job, uint8_t *header,
                                   meshsync_error *error)
{
    struct msy_client_call call = {.request = {.code = MSY_SHARE_BACKUP, .a = 1},
                                   .fd = &file->fd,
                                   .result = header,
                                   .result_size = MSY_BACKUP_HEADER_BYTES};
    const meshsync_status status = node->client != NULL
                                       ? msy_client_call(node, &call, error)
                                       : msy_backup_copy(node, file->fd, header, error);
    return status == MESHSYNC_OK ? backup_finish(file, node->store_key, job, error) : status;
}

meshsync_status msy_backup_write(meshsync_node *node, const char *path,
                                 const struct msy_backup_job *job, meshsync_error *error)
{
    uint8_t *header = (uint8_t *)msy_new(&node->alloc, MSY_BACKUP_HEADER_BYTES);
    if (header == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    struct msy_file file = {.fd = -1,
                            .label = MSY_BACKUP_LABEL,
                            .alloc = &node->alloc,
                            .header = header,
                            .header_len = MSY_BACKUP_HEADER_BYTES};
    meshsync_status status = msy_file_create(&file, path, node->options.path, error);
    if (status == MESHSYNC_OK) {
        status = backup_fill(node, &file, job, header, error);
        status = msy_file_finish(&file, path, status, error);
    }
    if (status == MESHSYNC_OK) {
        msy_git_hide_secret(path);
    }
    msy_wipe(header, MSY_BACKUP_HEADER_BYTES);
    msy_free(&node->alloc, header, MSY_BACKUP_HEADER_BYTES);
    return status;
}

/* ---- Restoring ---- */

struct restore {
    struct msy_alloc *alloc;
    const char *folder;
    struct msy_file file; /* The backup file. */
    int folder_fd;        /* -1 until the folder is opened. */
    bool made_folder, had_git_ignore;
    const struct msy_backup_job *job;
    uint64_t length; /* Length of the store's copy in bytes. */
    uint8_t *header; /* As it was read, for the checksum, and then a decrypted copy. */
    char *addresses; /* Within that copy. */
    struct msy_keyring *ring;
    meshsync_error *error;
};

/* Checks that the target folder is empty. A missing folder counts as empty, and so does one
 * with only a .gitignore, which remains when a shell's wildcard deletes a node's files. */
static meshsync_status restore_check_empty(const struct restore *restore)
{
    bool empty = true;
    DIR *entries = opendir(restore->folder);
    if (entries == NULL) {
        return errno == ENOENT
                   ? MESHSYNC_OK
                   : msy_file_fail(&restore->file, errno, "cannot read the folder", restore->error);
    }
    const struct dirent *entry = readdir(entries);
    while (entry != NULL && empty) {
        empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                strcmp(entry->d_name, MSY_GIT_IGNORE_NAME) == 0;
        entry = readdir(entries);
    }
    (void)closedir(entries);
    return empty
               ? MESHSYNC_OK
               : msy_fail(
                     restore->error, MESHSYNC_E_EXISTS,
                     "the folder is not empty: restore into a new or empty folder, not into %.150s",
                     restore->folder);
}

/* Gets the keys and the addresses from the header. */
static meshsync_status restore_unlock(struct restore *restore, bool has_keys)
{
    const meshsync_options *options = restore->job->options;
    struct msy_keyring *ring = restore->ring;
    uint8_t *header = restore->header + MSY_BACKUP_HEADER_BYTES;
    meshsync_error *error = restore->error;
    meshsync_status status = MESHSYNC_OK;
    memcpy(header, restore->header, MSY_BACKUP_HEADER_BYTES);
    if (has_keys) {
        ring->file.len = MSY_KEY_FILE_BYTES_MAX;
        memcpy(ring->file.bytes, header + MSY_BACKUP_AT_KEYS, ring->file.len);
        status = msy_key_file_parse(&ring->file, "", &ring->head, NULL);
    } else {
        memcpy(ring->keys.seed, header + MSY_BACKUP_AT_SEED, sizeof ring->keys.seed);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the backup's key %s",
                        status == MESHSYNC_E_STORE_VERSION ? "needs a later release"
                                                           : "is damaged");
    }
    if (options != NULL &&
        msy_keyed_check_demands(options, ring->head.flags & (uint8_t)~MSY_KEY_CONVERTING, NULL) !=
            MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "the backup is not %s: restore it as it is, and then convert the node",
                        options->encrypt != 0 ? "encrypted" : "protected");
    }
    status = has_keys ? msy_keyring_unlock(ring, options, MSY_KEY_WRITE, error) : MESHSYNC_OK;
    const uint8_t *key = msy_keyring_store_key(ring);
    if (status == MESHSYNC_OK && key != NULL && !backup_crypt(header, key, false)) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the backup is damaged");
    }
    if (restore->job->key != NULL) {
        *restore->job->key = key;
    }
    ring->file.len = 0; /* The folder has no key file yet. */
    header[has_keys ? MSY_BACKUP_AT_TEXT + MSY_BACKUP_TEXT_BYTES : MSY_BACKUP_AT_SETTINGS - 1] = 0;
    restore->addresses = (char *)header + (has_keys ? MSY_BACKUP_AT_TEXT : MSY_BACKUP_AT_ADDRESSES);
    return status;
}

static meshsync_status restore_check(struct restore *restore, const char *path)
{
    meshsync_error *error = restore->error;
    meshsync_status status = msy_file_open(&restore->file, path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(restore->header, MSY_BACKUP_MAGIC, sizeof MSY_BACKUP_MAGIC) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the file is not a backup");
    }
    uint32_t version = msy_get_be32(restore->header + MSY_BACKUP_AT_VERSION);
    uint32_t store_version = msy_get_be32(restore->header + MSY_BACKUP_AT_STORE_VERSION);
    const bool has_keys = version == MSY_BACKUP_VERSION_KEYS;
    restore->file.has_tail = has_keys ? restore->header[MSY_BACKUP_AT_HAS_TAIL] != 0
                                      : version == MSY_BACKUP_VERSION_TAIL;
    if (version < MSY_BACKUP_VERSION || version > MSY_BACKUP_VERSION_TAIL ||
        store_version > MSY_BACKUP_STORE_VERSION) {
        return msy_fail(
            error, MESHSYNC_E_STORE_VERSION,
            "backup format %u, store format %u: this release supports 1 to 3, and up to %d",
            (unsigned)version, (unsigned)store_version, MSY_BACKUP_STORE_VERSION);
    }
    const uint64_t length = msy_get_be64(restore->header + MSY_BACKUP_AT_LENGTH);
    restore->length = length - msy_get_be64(restore->header + MSY_BACKUP_AT_SETTINGS);
    if (restore->length > length) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the backup is damaged");
    }
    /* If the backup comes from a stream, check that the folder is empty before reading the rest. A
     * stream can be read only once, and reading it may take a long time. */
    status = restore->file.is_stream ? restore_check_empty(restore) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? restore_unlock(restore, has_keys) : status;
    return status == MESHSYNC_OK ? msy_file_verify(&restore->file, length, restore->folder, error)
                                 : status;
}

static meshsync_status restore_folder(struct restore *restore)
{
    restore->made_folder = mkdir(restore->folder, 0700) == 0;
    if (!restore->made_folder && errno != EEXIST) {
        return msy_file_fail(&restore->file, errno, "cannot create the folder", restore->error);
    }
    restore->folder_fd = open(restore->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (restore->folder_fd < 0) {
        return msy_file_fail(&restore->file, errno, "cannot open the folder", restore->error);
    }
    return restore_check_empty(restore);
}

static meshsync_status restore_copy(struct restore *restore)
{
    uint8_t *block = (uint8_t *)msy_new(restore->alloc, BACKUP_BLOCK_BYTES);
    meshsync_status status = MESHSYNC_OK;
    if (block == NULL) {
        return msy_fail(restore->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const struct msy_file data = {
        .fd = openat(restore->folder_fd, "data.mdb", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600),
        .label = "data.mdb",
        .alloc = restore->alloc};
    if (data.fd < 0) {
        status = msy_file_fail(&restore->file, errno, "cannot create data.mdb", restore->error);
    }
    for (uint64_t at = 0; at < restore->length && status == MESHSYNC_OK;) {
        uint64_t left = restore->length - at;
        size_t n = left < BACKUP_BLOCK_BYTES ? (size_t)left : (size_t)BACKUP_BLOCK_BYTES;
        status =
            msy_file_read(&restore->file, block, n, MSY_BACKUP_HEADER_BYTES + at, restore->error);
        if (status == MESHSYNC_OK) {
            status = msy_file_write(&data, block, n, at, restore->error);
        }
        if (restore->file.is_stream) { /* The bytes just copied are no longer needed. Try to free
                                          their disk space in the temporary file that buffers the
                                          stream. */
            (void)fallocate(restore->file.fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                            (off_t)(MSY_BACKUP_HEADER_BYTES + at), (off_t)n);
        }
        at += n;
    }
    if (status == MESHSYNC_OK && msy_fs_sync(data.fd) != 0) {
        status = msy_file_fail(&restore->file, errno, "cannot sync data.mdb", restore->error);
    }
    if (data.fd >= 0 && close(data.fd) != 0 && status == MESHSYNC_OK) {
        status = msy_file_fail(&restore->file, errno, "cannot close data.mdb", restore->error);
    }
    msy_free(restore->alloc, block, BACKUP_BLOCK_BYTES);
    return status;
}

/* Gives the restored store a new id. The restored store then refuses feed cursors and causal
 * contexts that came from the original store. */
static meshsync_status restore_new_id(struct restore *restore, bool *has_tier)
{
    struct msy_store *store = NULL;
    struct msy_store_txn *txn = NULL;
    uint8_t id[MSY_BACKUP_STORE_ID_BYTES];
    struct msy_entropy entropy = msy_crypto_entropy();
    const struct msy_store_options options = {
        .alloc = restore->alloc,
        .path = restore->folder,
        .map_bytes = restore->length + ((uint64_t)64 << 20),
        .readers_max = 8,
        .key = msy_keyring_store_key(restore->ring),
    };
    meshsync_status status = msy_store_open_lmdb(&options, &store, restore->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    entropy.fill(entropy.user, id, sizeof id);
    status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
    if (status == MESHSYNC_OK) {
        msy_store_use_reserve(txn);
        status = msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID),
                               msy_bytes(id, sizeof id), MSY_PUT_ANY);
        if (status == MESHSYNC_OK) {
            status = msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_RESTORED),
                                   msy_bytes(id, MSY_RESTORE_ID_BYTES), MSY_PUT_ANY);
        }
        if (status == MESHSYNC_OK) {
            status =
                msy_gap_open_all(restore->alloc, txn, MESHSYNC_GAP_RESTORED, msy_clock_unix_ms());
        }
        status = status == MESHSYNC_OK ? msy_cold_record_find(txn, has_tier) : status;
        if (status == MESHSYNC_OK) {
            status = msy_store_commit(txn);
        } else {
            msy_store_abort(txn);
        }
    }
    msy_store_close(store);
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(restore->error, status, "cannot set the store id: %s",
                                            meshsync_strerror(status));
}

static meshsync_status restore_mark(const struct restore *restore, const char *name)
{
    const int fd = openat(restore->folder_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return msy_file_fail(&restore->file, errno, "cannot mark the folder as restored",
                             restore->error);
    }
    (void)close(fd); /* The file is empty, so the later sync of the folder covers it. */
    return MESHSYNC_OK;
}

/* The key of the tier exists elsewhere, in the file that is being restored. */
static meshsync_status restore_mark_tier(const struct restore *restore)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    struct msy_buf line;
    msy_sign_public(id, restore->ring->keys.seed);
    msy_buf_init(&line, restore->alloc, SIZE_MAX / 2);
    const int failure = msy_backup_record_add(&line, id, NULL) == MESHSYNC_OK
                            ? msy_backup_record_save(restore->folder_fd, msy_buf_bytes(&line))
                            : ENOMEM;
    msy_buf_fini(&line);
    return failure == 0
               ? restore_mark(restore, MSY_COLD_EXPECTED_FILE)
               : msy_file_fail(&restore->file, failure, "cannot record the backup", restore->error);
}

static void restore_undo(const struct restore *restore)
{
    static const char *const names[] = {
        "data.mdb",        "lock.mdb",        "writer.lock",          "identity.key",
        MSY_ADDRFILE_NAME, MSY_RESTORED_FILE, MSY_COLD_EXPECTED_FILE, MSY_BACKUP_RECORD_FILE};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)unlinkat(restore->folder_fd, names[i], 0); /* Some of these files may not exist. */
    }
    if (!restore->had_git_ignore) {
        (void)unlinkat(restore->folder_fd, MSY_GIT_IGNORE_NAME, 0);
    }
    restore->job->undo(restore->job->user);
    if (restore->made_folder) {
        (void)rmdir(restore->folder);
    }
}

static meshsync_status restore_files(const struct restore *restore)
{
    const struct msy_backup_job *job = restore->job;
    const uint64_t end =
        MSY_BACKUP_HEADER_BYTES + msy_get_be64(restore->header + MSY_BACKUP_AT_LENGTH);
    uint64_t at = MSY_BACKUP_HEADER_BYTES + restore->length;
    const meshsync_status status =
        at < end ? job->settings(job->user, &restore->file, &at) : MESHSYNC_OK;
    at = end + MSY_HASH_BYTES;
    return status == MESHSYNC_OK && restore->file.has_tail
               ? job->tail(job->user, &restore->file, &at)
               : status;
}

static meshsync_status restore_fill(struct restore *restore)
{
    bool has_tier = false;
    meshsync_status status = restore->job->prepare(restore->job->user);
    restore->had_git_ignore = msy_fs_access(restore->folder_fd, MSY_GIT_IGNORE_NAME, F_OK) == 0;
    msy_git_hide(restore->folder);
    status = status == MESHSYNC_OK ? restore_copy(restore) : status;
    if (status == MESHSYNC_OK) {
        status = restore_new_id(restore, &has_tier);
    }
    status = status == MESHSYNC_OK ? restore_mark(restore, MSY_RESTORED_FILE) : status;
    if (status == MESHSYNC_OK && has_tier) {
        status = restore_mark_tier(restore);
    }
    status = status == MESHSYNC_OK ? restore_files(restore) : status;
    if (status == MESHSYNC_OK) {
        status = msy_addrfile_import(restore->alloc, restore->folder,
                                     msy_keyring_store_key(restore->ring), restore->addresses,
                                     restore->error);
    }
    if (status == MESHSYNC_OK) {
        /* Write the identity key last, so that a partly restored folder does not look like a
         * node. */
        status = msy_keyring_save(restore->ring, restore->folder, restore->error);
    }
    if (status == MESHSYNC_OK && msy_fs_sync_dir(restore->folder_fd) != 0) {
        status = msy_file_fail(&restore->file, errno, "cannot sync the folder", restore->error);
    }
    if (status != MESHSYNC_OK) {
        restore_undo(restore);
    }
    return status;
}

meshsync_status msy_backup_restore(const char *file, const char *folder,
                                   const struct msy_backup_job *job, meshsync_error *error)
{
    struct msy_alloc alloc;
    struct restore restore = {.alloc = &alloc,
                              .folder = folder,
                              .job = job,
                              .file = {.fd = -1, .label = MSY_BACKUP_LABEL, .alloc = &alloc},
                              .folder_fd = -1,
                              .error = error};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no source of random numbers");
    }
    restore.header = (uint8_t *)msy_new(&alloc, RESTORE_HEADERS_BYTES);
    if (restore.header == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    restore.file.header = restore.header;
    restore.file.header_len = MSY_BACKUP_HEADER_BYTES;
    meshsync_status status = msy_keyring_new(&restore.ring, error);
    status = status == MESHSYNC_OK ? restore_check(&restore, file) : status;
    if (status == MESHSYNC_OK) {
        status = restore_folder(&restore);
        if (status == MESHSYNC_OK) {
            status = restore_fill(&restore);
        } else if (restore.made_folder) {
            (void)rmdir(folder);
        }
    }
    msy_keyring_free(restore.ring);
    msy_file_close(&restore.file);
    if (restore.folder_fd >= 0) {
        (void)close(restore.folder_fd);
    }
    msy_wipe(restore.header, RESTORE_HEADERS_BYTES);
    msy_free(&alloc, restore.header, RESTORE_HEADERS_BYTES);
    return status;
}
