/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that protect and encrypt a node, and others on a folder that need its secret. */
#include <meshsync/compact.h>

#include "api/check_arguments.h"
#include "api/options.h"
#include "node/protection.h"
#include "node/salvage.h"
#include "system/thread.h"

meshsync_status meshsync_key_inspect(const char *folder, meshsync_key_info *info,
                                     meshsync_error *error)
{
    meshsync_key_info full;
    meshsync_status status = msy_check_given(folder, "folder", error);
    status = status == MESHSYNC_OK ? msy_check_given(info, "info", error) : status;
    status = status == MESHSYNC_OK ? msy_protection_inspect(-1, folder, &full, error) : status;
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", error)
                                 : status;
}

meshsync_status meshsync_node_key_info(meshsync_node *node, meshsync_key_info *info,
                                       meshsync_error *error)
{
    meshsync_key_info full = {.size = sizeof full};
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(info, "info", error) : status;
    if (status == MESHSYNC_OK && node->simulation == NULL) {
        status = msy_protection_inspect(node->folder_fd, node->options.path, &full, error);
        full.is_encrypted = node->store_key != NULL;
    }
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", error)
                                 : status;
}

meshsync_status meshsync_node_unlock_key(meshsync_node *node, uint8_t *key, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    node = msy_handle_get(node, MSY_HANDLE_NODE, &status, error);
    status = status == MESHSYNC_OK ? msy_check_given(key, "key", error) : status;
    return status == MESHSYNC_OK ? msy_protection_export(node, key, error) : status;
}

static meshsync_status encryption_run(struct msy_protection_call *call,
                                      const meshsync_options *options,
                                      meshsync_status (*run)(struct msy_protection_call *),
                                      const char *what, meshsync_error *error)
{
    struct msy_thread_guard guard;
    struct msy_alloc alloc;
    meshsync_status status = msy_options_complete(options, &call->options, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_alloc_init(&alloc, call->options.allocate, call->options.allocate_user,
                   (size_t)call->options.memory_bytes_max);
    call->alloc = &alloc;
    msy_reserve_std_fds();
    msy_thread_guard_files(&guard);
    status = run(call);
    msy_thread_unguard(&guard);
    call->alloc = NULL;
    return msy_check_forward(status, &call->error, what, error);
}

meshsync_status meshsync_key_protect(const meshsync_options *options, meshsync_error *error)
{
    struct msy_protection_call call = {0};
    return encryption_run(&call, options, msy_protection_set, "protect", error);
}

meshsync_status meshsync_key_unprotect(const meshsync_options *options, meshsync_error *error)
{
    struct msy_protection_call call = {0};
    return encryption_run(&call, options, msy_protection_remove, "unprotect", error);
}

meshsync_status meshsync_encrypt(const meshsync_options *options, meshsync_error *error)
{
    struct msy_protection_call call = {0};
    return encryption_run(&call, options, msy_protection_encrypt, "encrypt", error);
}

meshsync_status meshsync_shrink_with(const meshsync_options *options, uint64_t *freed_bytes,
                                     meshsync_error *error)
{
    struct msy_protection_call call = {0};
    const meshsync_status status =
        encryption_run(&call, options, msy_protection_shrink, "shrink", error);
    if (freed_bytes != NULL) {
        *freed_bytes = call.freed_bytes;
    }
    return status;
}

meshsync_status meshsync_migrate(const meshsync_options *options, const char *release,
                                 meshsync_error *error)
{
    struct msy_protection_call call = {0};
    meshsync_status status = msy_check_given(options, "options", error);
    status = status == MESHSYNC_OK ? msy_check_given(release, "release", error) : status;
    status = status == MESHSYNC_OK ? msy_migration_check_release(release, error) : status;
    return status == MESHSYNC_OK
               ? encryption_run(&call, options, msy_protection_migrate, "migrate", error)
               : status;
}

meshsync_status meshsync_salvage(const meshsync_options *options, meshsync_journal_damage *damage,
                                 meshsync_error *error)
{
    struct msy_protection_call call = {.damage.size = sizeof call.damage};
    meshsync_status status = msy_check_given(damage, "damage", error);
    if (status == MESHSYNC_OK) { /* A wrong size must fail before the record is cleared. */
        status = msy_check_write_sized(damage, &call.damage, sizeof call.damage, "damage", error);
    }
    if (status == MESHSYNC_OK) {
        status = encryption_run(&call, options, msy_salvage_run, "salvage", error);
    }
    return status == MESHSYNC_OK
               ? msy_check_write_sized(damage, &call.damage, sizeof call.damage, "damage", error)
               : status;
}

meshsync_status meshsync_known_peers_with(const meshsync_options *options, uint32_t *count,
                                          meshsync_error *error)
{
    struct msy_protection_call call = {0};
    meshsync_status status = msy_check_given(count, "count", error);
    if (status == MESHSYNC_OK) {
        status = encryption_run(&call, options, msy_protection_count_peers, "count peers", error);
        *count = call.peers_count;
    }
    return status;
}

static meshsync_status encryption_options(const char *folder, meshsync_options *options,
                                          meshsync_error *error)
{
    meshsync_options_init(options, sizeof *options);
    options->path = folder;
    return folder != NULL && folder[0] == '\0'
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "folder \"\" not found")
               : msy_check_given(folder, "folder", error);
}

meshsync_status meshsync_shrink(const char *folder, uint64_t *freed_bytes, meshsync_error *error)
{
    meshsync_options options;
    const meshsync_status status = encryption_options(folder, &options, error);
    return status == MESHSYNC_OK ? meshsync_shrink_with(&options, freed_bytes, error) : status;
}

meshsync_status meshsync_known_peers(const char *folder, uint32_t *count, meshsync_error *error)
{
    meshsync_options options;
    const meshsync_status status = encryption_options(folder, &options, error);
    return status == MESHSYNC_OK ? meshsync_known_peers_with(&options, count, error) : status;
}
