/* SPDX-License-Identifier: Apache-2.0 */
/* A configuration adds only the first storage of a space, so an outdated file never sends data to a
 * storage that was removed or replaced. Only a start with a new setting contacts the storage. */
#include "config/storage.h"

#include <string.h>

#include "daemon/daemon.h"
#include "storage/storage.h"

static meshsync_status storage_validate(const struct settings_space *wanted, meshsync_error *error)
{
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    if (wanted->storage != NULL) {
        return msy_storage_url(wanted->storage, url, error);
    }
    return wanted->storage_label == NULL && wanted->storage_location == NULL
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_INVALID,
                             "storage_label and storage_location need the key storage");
}

void config_storage_check(struct cli_context *ctx, const struct settings_space *wanted)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (storage_validate(wanted, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "[space %s]: the node will not start: %s", wanted->name, error.message);
    }
}

/* The parameters of a bucket's URL are local to a node. */
static bool storage_is_named(const char *url, const meshsync_storage_info *info)
{
    const size_t len = strlen(info->url);
    return strncmp(url, info->url, len) == 0 && (url[len] == '\0' || url[len] == '?');
}

static meshsync_status storage_apply(meshsync_space *space, const struct settings_space *wanted,
                                     meshsync_error *error)
{
    meshsync_storage_info info = {.size = sizeof info};
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    meshsync_status status = msy_storage_url(wanted->storage, url, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_storage_get(space, &info, error);
    if (status == MESHSYNC_E_NOT_FOUND && !msy_storage_was_used(space)) {
        status = meshsync_storage_add(space, url, wanted->storage_label, NULL, error);
        status = status == MESHSYNC_OK ? meshsync_storage_get(space, &info, error) : status;
    } else if (status == MESHSYNC_E_NOT_FOUND ||
               (status == MESHSYNC_OK && !storage_is_named(url, &info))) {
        return daemon_fail(
            error, MESHSYNC_E_REFUSED,
            "the space's storage %s%s; correct the key, or use 'meshnode storage add'",
            status == MESHSYNC_OK ? "is " : "was removed", info.url);
    }
    if (status == MESHSYNC_OK && wanted->storage_location != NULL) {
        status = msy_storage_url(wanted->storage_location, url, error);
    } else if (strcmp(url, info.url) == 0) {
        return status; /* This keeps the location from 'storage locate'. */
    }
    return status == MESHSYNC_OK && strcmp(url, info.local_url) != 0
               ? meshsync_storage_locate(space, url, error)
               : status;
}

int config_storage_apply(struct cli_context *ctx, const struct settings_space *wanted)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    if (storage_validate(wanted, &error) != MESHSYNC_OK) {
        return cli_usage(ctx, "[space %s]: %s", wanted->name, error.message);
    }
    if (wanted->storage == NULL ||
        meshsync_space_find(ctx->node, wanted->name, &space, NULL) != MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    const meshsync_status status = storage_apply(space, wanted, &error);
    if (status == MESHSYNC_E_REFUSED) { /* Members may share an administrator's file. */
        daemon_log(MESHSYNC_LOG_WARN, "config", "[space %s]: storage is not applied: %s",
                   wanted->name, error.message);
    } else if (status != MESHSYNC_OK) {
        return cli_fail(ctx, status, "[space %s]: cannot use the storage: %s", wanted->name,
                        error.message);
    }
    return CLI_EXIT_DONE;
}
