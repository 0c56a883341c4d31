/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the cold tier of a space, and answers the questions of the worker's parts about it. */
#include "files/cold_space.h"

#include <errno.h>
#include <fcntl.h>
#include <meshsync/sync.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/backup_record.h"
#include "files/fetch_queue.h"
#include "fs/fs.h"
#include "node/key_rotation.h"

enum { COLD_READ_BYTES_MAX = 4 << 20 }; /* More than any read of the store. */

bool msy_cold_space_is_named(meshsync_space *space, char path[MSY_FILES_PATH_BYTES_MAX])
{
    msy_files_path(space, "/" MSY_COLD_NAMES_FILE, path);
    return path[0] != '\0' && access(path, F_OK) == 0;
}

static bool cold_is_expected(const meshsync_node *node)
{
    struct stat found;
    return node->simulation == NULL &&
           fstatat(node->folder_fd, MSY_COLD_EXPECTED_FILE, &found, AT_SYMLINK_NOFOLLOW) == 0;
}

meshsync_status msy_cold_space_end_search(const meshsync_node *node, meshsync_error *error)
{
    const int result = unlinkat(node->folder_fd, MSY_COLD_EXPECTED_FILE, 0) == 0
                           ? msy_fs_sync_dir(node->folder_fd)
                           : errno;
    return result == 0 || result == ENOENT
               ? MESHSYNC_OK
               : msy_fs_fail(MSY_COLD_EXPECTED_FILE, result, "cannot delete the file", error);
}

meshsync_status msy_cold_space_has_tier(meshsync_space *space, bool *has_tier,
                                        meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    meshsync_space *record = NULL;
    /* A new space has no earlier objects, and its first upload follows the file of names. */
    const meshsync_status status =
        space->local || atomic_load(&space->is_new) ? MESHSYNC_E_NOT_FOUND
        : cold_is_expected(space->node)
            ? MESHSYNC_OK /* A repair may have lost the record. */
            : msy_spaces_local_by_name(space->node, MSY_COLD_RECORD, &record, error);
    *has_tier = status == MESHSYNC_OK || msy_cold_space_is_named(space, path);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status cold_version(void *user, meshsync_token *version)
{
    const struct msy_files_space *own = user;
    return meshsync_space_version((meshsync_space *)own->space->handle, version, NULL);
}

static bool cold_is_started(void *user)
{
    const struct msy_files_space *own = user;
    return msy_network_started(own->files->node->network);
}

static bool cold_expects(void *user)
{
    const struct msy_files_space *own = user;
    return cold_is_expected(own->files->node);
}

static meshsync_status cold_found(void *user, meshsync_error *error)
{
    const struct msy_files_space *own = user;
    return msy_cold_space_end_search(own->files->node, error);
}

meshsync_status msy_cold_space_open(struct msy_files_space *own)
{
    char directory[MSY_FILES_PATH_BYTES_MAX];
    struct msy_cold_space *cold = NULL;
    struct msy_store_txn *txn = NULL;
    struct msy_tier_secrets secrets;
    if (own->files->cold == NULL || own->cold != NULL) {
        return MESHSYNC_OK;
    }
    msy_files_path(own->space, "", directory);
    const struct msy_cold_options options = {.store = own->store,
                                             .directory = directory,
                                             .id = {own->space->id, sizeof own->space->id},
                                             .secrets = &secrets,
                                             .version = cold_version,
                                             .is_started = cold_is_started,
                                             .is_expected = cold_expects,
                                             .found = cold_found,
                                             .user = own};
    meshsync_status status = msy_store_begin(own->files->node->store, MSY_TXN_READ, &txn);
    status = status == MESHSYNC_OK ? msy_key_tier_secrets(own->files->node, txn, &secrets) : status;
    msy_store_abort(txn);
    status = status == MESHSYNC_OK ? msy_cold_space_new(own->files->cold, &options, &cold) : status;
    msy_wipe(&secrets, sizeof secrets);
    own->cold = cold;
    return status;
}

meshsync_status msy_cold_space_serve(struct msy_files_space *own,
                                     const struct msy_content_root *root,
                                     struct msy_cstore_range range, struct msy_buf *reply)
{
    const uint64_t len = range.end - range.first;
    if (range.first >= range.end || range.end > root->size || len > COLD_READ_BYTES_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_buf_reserve(reply, len);
    status = status == MESHSYNC_OK && own->cold == NULL ? MESHSYNC_E_UNREACHABLE : status;
    status = status == MESHSYNC_OK
                 ? msy_cold_read(own->cold, root, range, reply->data + reply->len, true)
                 : status;
    reply->len += status == MESHSYNC_OK ? len : 0;
    return status;
}

bool msy_cold_space_lists(struct msy_files_space *own, const struct msy_cstore_info *info)
{
    struct msy_cold_state state;
    if (!info->is_cold || own->cold == NULL) {
        return info->is_cold;
    }
    msy_cold_describe(own->cold, &state);
    return state.is_scanned;
}

bool msy_cold_space_holds(struct msy_files_space *own, const struct msy_cstore_info *info)
{
    struct msy_cold_state state;
    if (!info->is_cold || info->is_unsent || own->cold == NULL) {
        return false;
    }
    msy_cold_describe(own->cold, &state);
    /* If only this disk has the key, the objects are lost with it. */
    return state.is_scanned && !state.is_scanning &&
           msy_backup_record_has(own->files->node->folder_fd, own->files->node->id, NULL);
}

enum { COLD_THROTTLE_MS = 120000 }; /* Callers wait as long as those of a space's storage. */

uint64_t msy_cold_space_activity(const struct msy_cold_state *state)
{
    /* A bucket that throttles is alive, and the tier asks again before a caller's default limit. */
    return state->error.status == MESHSYNC_OK     ? state->jobs
           : state->failing_ms < COLD_THROTTLE_MS ? state->throttled
                                                  : 0;
}

uint64_t msy_cold_space_unsent(struct msy_files_space *own, uint64_t *activity)
{
    struct msy_cstore_totals totals;
    struct msy_cold_state state;
    if (own->cold == NULL || msy_cstore_totals(own->store, &totals) != MESHSYNC_OK) {
        return 0;
    }
    msy_cold_describe(own->cold, &state);
    *activity += msy_cold_space_activity(&state);
    return totals.cold.unsent_bytes;
}

void msy_cold_space_explain(struct msy_files_space *own, bool is_queue,
                            struct msy_files_state *state)
{
    struct msy_cold_state cold;
    if (own->cold == NULL) {
        return;
    }
    msy_cold_describe(own->cold, &cold);
    const bool is_failing = cold.error.status != MESHSYNC_OK;
    if (cold.is_fetching || (is_queue && msy_fetch_queue_awaits_tier(own))) {
        state->stall = is_failing ? MESHSYNC_STALL_COLD_TIER : MESHSYNC_STALL_NONE;
    } else if (!cold.is_scanned && state->stall != MESHSYNC_STALL_NONE) {
        state->stall = MESHSYNC_STALL_COLD_TIER;
    } else {
        return;
    }
    state->activity += msy_cold_space_activity(&cold);
}
