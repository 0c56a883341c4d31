/* SPDX-License-Identifier: Apache-2.0 */
/* Changes a node's secret, converts its data, and runs the other calls that need its keys but no
 * open node. */
#include "node/protection.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "node/common.h"
#include "node/files_conversion.h"
#include "node/git_ignore.h"
#include "node/keyed_store.h"

/* Long enough for a process that took the lock with outdated keys to notice that and let go. */
enum { CONVERT_REOPEN_WAIT_MS = 2000 };

static int32_t protection_owner(int folder_fd, const char *folder)
{
    const int fd = folder_fd >= 0 ? folder_fd : open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int32_t pid = 0;
    const bool is_owned = fd >= 0 && msy_store_find_writer(fd, &pid);
    if (fd != folder_fd) {
        (void)close(fd);
    }
    return !is_owned ? 0 : pid > 0 ? pid : -1;
}

meshsync_status msy_protection_inspect(int folder_fd, const char *folder, meshsync_key_info *info,
                                       meshsync_error *error)
{
    struct msy_key_file file;
    struct msy_key_head head = {0};
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no source of random numbers");
    }
    meshsync_status status = msy_key_file_read(folder_fd, folder, &file, error);
    status = status == MESHSYNC_OK ? msy_key_file_parse(&file, folder, &head, error) : status;
    msy_wipe(&file, sizeof file);
    *info = (meshsync_key_info){.size = sizeof *info,
                                .memory_bytes = (uint64_t)head.memory_kib << 10,
                                .passes = head.passes,
                                .cost = msy_key_cost(&head),
                                .is_protected = (head.flags & MSY_KEY_PROTECTED) != 0,
                                .is_encrypted = (head.flags & MSY_KEY_ENCRYPTED) != 0,
                                .is_converting = (head.flags & MSY_KEY_CONVERTING) != 0,
                                .owner_pid = protection_owner(folder_fd, folder)};
    return status;
}

meshsync_status msy_protection_export(const meshsync_node *node, uint8_t *key,
                                      meshsync_error *error)
{
    if (node->keyring == NULL || node->keyring->head.flags == 0) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "this node was opened without a secret");
    }
    msy_keyring_export(node->keyring, node->store_key, key);
    return MESHSYNC_OK;
}

/* ---- The secret ---- */

static meshsync_status protection_change(struct msy_protection_call *call, struct msy_keyring *ring,
                                         bool protects)
{
    const meshsync_options *options = &call->options;
    meshsync_error *error = &call->error;
    meshsync_status status = msy_keyed_read(ring, options, NULL, error);
    if (status != MESHSYNC_OK || (!protects && ring->head.flags == 0)) {
        return status;
    }
    if (!protects && ring->head.flags != MSY_KEY_PROTECTED) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "an encrypted node must have a secret: change the secret instead");
    }
    msy_git_hide(options->path);
    status = msy_keyring_unlock(ring, options, MSY_KEY_WRITE, error);
    if (!protects) {
        ring->head.flags = 0;
    } else if (status == MESHSYNC_OK) {
        status = msy_keyring_protect(ring, options, error);
    }
    return status == MESHSYNC_OK ? msy_keyring_save(ring, options->path, error) : status;
}

static meshsync_status protection_run(struct msy_protection_call *call, bool protects)
{
    struct msy_keyring *ring = NULL;
    meshsync_status status = msy_keyring_new(&ring, &call->error);
    status = status == MESHSYNC_OK ? protection_change(call, ring, protects) : status;
    msy_keyring_free(ring);
    return status;
}

meshsync_status msy_protection_set(struct msy_protection_call *call)
{
    return protection_run(call, true);
}

meshsync_status msy_protection_remove(struct msy_protection_call *call)
{
    return protection_run(call, false);
}

/* ---- Conversion ---- */

/* A store that was set aside may have the only copy of some data, so it is never deleted. */
static meshsync_status convert_check_aside(const char *path, bool *has_store, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    DIR *entries = opendir(path);
    if (entries == NULL && errno != ENOENT && errno != ENOTDIR) {
        return msy_fail_errno(error, errno == EACCES ? MESHSYNC_E_PERMISSION : MESHSYNC_E_IO, errno,
                              "cannot read %.160s", path);
    }
    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        *has_store = *has_store || strcmp(entry->d_name, "data.mdb") == 0;
        if (strstr(entry->d_name, ".damaged-") != NULL) {
            status = msy_fail(error, MESHSYNC_E_STATE,
                              "%.80s/%.30s was set aside by a repair and cannot be converted: "
                              "delete the *.damaged-* files, or move them away",
                              path, entry->d_name);
        }
    }
    if (entries != NULL) {
        (void)closedir(entries);
    }
    return status;
}

static meshsync_status convert_check_folder(struct msy_alloc *alloc,
                                            const meshsync_options *options, meshsync_error *error)
{
    bool has_store = false;
    meshsync_status status = convert_check_aside(options->path, &has_store, error);
    if (status == MESHSYNC_OK && has_store) {
        const size_t size = strlen(options->path) + sizeof "/folders";
        char *index = msy_new(alloc, size);
        if (index == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        (void)snprintf(index, size, "%s/folders", options->path);
        status = convert_check_aside(index, &has_store, error);
        msy_free(alloc, index, size);
    }
    if (status == MESHSYNC_OK && !has_store) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND,
                        "there is no node in %.120s, or it has no store: after a repair, join its "
                        "spaces first",
                        options->path);
    }
    if (options->busy_wait_ms == 0 && protection_owner(-1, options->path) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_LOCKED,
                        "a node is running on %.120s: stop it first", options->path);
    }
    return status;
}

/* Saves a new key beside the old one, and copies everything. Replacing the store commits. */
static meshsync_status convert_copy(struct msy_keyed_store *at, meshsync_error *error)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    struct msy_keyring *ring = at->ring;
    const struct msy_files_conversion files = {.alloc = at->alloc,
                                               .folder = at->options->path,
                                               .store = at->store,
                                               .key = at->key,
                                               .other = ring->keys.next_key};
    entropy.fill(entropy.user, ring->keys.next_key, sizeof ring->keys.next_key);
    ring->head.flags |= MSY_KEY_CONVERTING;
    meshsync_status status = msy_keyring_save(ring, files.folder, error);
    status = status == MESHSYNC_OK ? msy_conversion_hooks.prepare(&files, error) : status;
    return status == MESHSYNC_OK ? msy_store_convert(at->store, files.folder, files.other, error)
                                 : status;
}

static meshsync_status convert_run(struct msy_protection_call *call, struct msy_keyed_store *at)
{
    const char *folder = call->options.path;
    const bool was_plain = at->found_flags == 0;
    meshsync_key_info info = {0};
    meshsync_error why = {0};
    meshsync_status status = msy_keyring_acquire(at->ring, folder, &call->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = convert_copy(at, &call->error);
    /* Reopening removes what belongs to the other key, as it does after a crash. */
    at->use = MSY_KEY_WRITE;
    call->options.secret = NULL;
    call->options.busy_wait_ms = 0;
    meshsync_status settled = msy_keyed_store_open(at, &why);
    msy_keyring_release(at->ring);
    if (settled == MESHSYNC_E_STORE_LOCKED) { /* The other writer needs the key file's lock. */
        call->options.busy_wait_ms = CONVERT_REOPEN_WAIT_MS;
        settled = msy_keyed_store_open(at, &why);
    }
    if (settled == MESHSYNC_OK && was_plain && at->ring->head.flags == MSY_KEY_PROTECTED) {
        at->ring->head.flags = 0; /* The node's programs do not know the new secret yet. */
        (void)msy_keyring_save(at->ring, folder, NULL);
    }
    if (status != MESHSYNC_OK || settled == MESHSYNC_OK) {
        return status;
    }
    if (msy_protection_inspect(-1, folder, &info, NULL) == MESHSYNC_OK && info.is_converting == 0 &&
        (settled == MESHSYNC_E_STORE_LOCKED || settled == MESHSYNC_E_SECRET)) {
        return MESHSYNC_OK; /* A waiting writer has done it. */
    }
    return msy_fail(&call->error, settled,
                    "the node is converted, but old files may remain until it is opened: %.170s",
                    why.message);
}

meshsync_status msy_protection_encrypt(struct msy_protection_call *call)
{
    struct msy_keyed_store at = {
        .alloc = call->alloc, .options = &call->options, .use = MSY_KEY_RENEW};
    call->options.encrypt = 0;
    call->options.protect = 0;
    meshsync_status status = convert_check_folder(call->alloc, &call->options, &call->error);
    status = status == MESHSYNC_OK ? msy_keyed_store_open(&at, &call->error) : status;
    status = status == MESHSYNC_OK ? convert_run(call, &at) : status;
    msy_keyed_store_close(&at);
    return status;
}

/* ---- Other calls on a folder ---- */

/* `run` returns E_SECRET if the key is not the right one. */
static meshsync_status protection_with_key(struct msy_protection_call *call,
                                           meshsync_status (*run)(struct msy_protection_call *,
                                                                  const uint8_t *))
{
    struct msy_keyed_store at = {
        .alloc = call->alloc, .options = &call->options, .use = MSY_KEY_READ};
    meshsync_status status = msy_keyring_new(&at.ring, &call->error);
    status = status == MESHSYNC_OK ? msy_keyed_load(&at, &call->error) : status;
    if (status == MESHSYNC_OK) {
        status = run(call, msy_keyring_store_key(at.ring));
        if (status == MESHSYNC_E_SECRET && (at.ring->head.flags & MSY_KEY_CONVERTING) != 0) {
            status = run(call, at.ring->keys.next_key);
        }
        status = status == MESHSYNC_E_SECRET ? msy_keyed_explain(&at, &call->error) : status;
    }
    msy_keyed_store_close(&at);
    return status;
}

static meshsync_status protection_shrink(struct msy_protection_call *call, const uint8_t *key)
{
    return msy_store_shrink(call->alloc, call->options.path, key, &call->freed_bytes, &call->error);
}

meshsync_status msy_protection_shrink(struct msy_protection_call *call)
{
    return protection_with_key(call, protection_shrink);
}

static meshsync_status protection_migrate(struct msy_protection_call *call, const uint8_t *key)
{
    struct msy_migration migration = {
        .alloc = call->alloc, .folder = call->options.path, .key = key, .error = &call->error};
    return msy_migration_run(&migration);
}

meshsync_status msy_protection_migrate(struct msy_protection_call *call)
{
    return protection_with_key(call, protection_migrate);
}

static meshsync_status protection_count(struct msy_protection_call *call, const uint8_t *key)
{
    return msy_addrfile_count(call->options.path, key, &call->peers_count, &call->error);
}

meshsync_status msy_protection_count_peers(struct msy_protection_call *call)
{
    return protection_with_key(call, protection_count);
}
