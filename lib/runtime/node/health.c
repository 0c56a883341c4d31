/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the health of a node's stores. A client asks the folder's owner. */
#include "node/health.h"

#include <errno.h>

#include "fs/identity.h"
#include "ipc/client.h"
#include "node/common.h"
#include "node/files_hooks.h"
#include "node/relay_hooks.h"
#include "secure/keyring.h"
#include "system/clock.h"

/* A disk that fails for this long has probably been detached or remounted read-only. */
enum { HEALTH_FAILING_MS_MAX = 30000 };

static enum msy_health health_worst(meshsync_node *node, meshsync_error *error)
{
    const struct {
        enum msy_health health;
        const char *what;
    } parts[] = {{msy_store_health(node->store), "the store"},
                 {msy_files_hooks.health(node), "the content store"},
                 {msy_relay_hooks.health(node), "the mailboxes"},
                 {msy_store_health(node->health.folder_index), "the index of synced folders"}};
    size_t worst = 0;
    for (size_t i = 1; i < sizeof parts / sizeof parts[0]; i++) {
        worst = parts[i].health > parts[worst].health ? i : worst;
    }
    (void)msy_health_explain(parts[worst].health, parts[worst].what, error);
    return parts[worst].health;
}

/* The probes must not ask for a restart, because the process may have the last copy of the keys. */
static void health_watch_key(meshsync_node *node)
{
    static const char text[] =
        MSY_KEY_FILE_NAME " is missing, so the node cannot start again: put the file back, or sync "
                          "or export the data before you stop the node";
    struct msy_fs_identity file;
    const bool lacks_key = node->simulation == NULL &&
                           msy_fs_identify(node->folder_fd, MSY_KEY_FILE_NAME, &file) == ENOENT;
    if (lacks_key && !node->health.lacks_key) {
        msy_log_write(&node->log, MSY_LOG_ERROR, "node", "%s", text);
        msy_node_notice(node, MESHSYNC_EVENT_ALARM, 0, NULL, text);
    }
    node->health.lacks_key = lacks_key;
}

static void health_watch_path(meshsync_node *node)
{
    static const char text[] =
        "the node's folder was moved; nothing is lost and writing continues, "
        "but move it back or restart the node at its new path";
    const bool is_moved = msy_store_is_moved(node->store);
    if (is_moved && !node->health.is_moved) {
        msy_log_write(&node->log, MSY_LOG_ERROR, "node", "%s", text);
        msy_node_notice(node, MESHSYNC_EVENT_ALARM, 0, NULL, text);
    }
    node->health.is_moved = is_moved;
}

meshsync_status msy_node_check_path(const meshsync_node *node, meshsync_error *error)
{
    const meshsync_status status = msy_node_check_folder(node, error);
    return status == MESHSYNC_OK && msy_store_is_moved(node->store)
               ? msy_fail(error, MESHSYNC_E_IO,
                          "the node's folder was moved: move it back, or restart the node at its "
                          "new path")
               : status;
}

void msy_node_watch_health(meshsync_node *node)
{
    struct msy_node_health *state = &node->health;
    struct msy_store *index = state->folder_index;
    meshsync_error error = {0};
    if (msy_store_health(index) == MSY_HEALTH_DISK_FAILING) {
        (void)msy_store_flush(index); /* Idle folders would not try again. */
    }
    const enum msy_health health = health_worst(node, &error);
    if (msy_health_is_lost(health) && msy_node_check_folder(node, NULL) != MESHSYNC_OK) {
        msy_addrfile_abandon(node->remember);
    }
    if (health == MSY_HEALTH_GOOD) {
        health_watch_key(node);
        health_watch_path(node);
    }
    if (health == state->reported) {
        return;
    }
    state->reported = health;
    state->failing_since_ms = health == MSY_HEALTH_DISK_FAILING ? msy_clock_mono_ms() : 0;
    if (health == MSY_HEALTH_GOOD) {
        msy_log_write(&node->log, MSY_LOG_INFO, "node", "the disk no longer reports errors");
        return;
    }
    msy_log_write(&node->log, MSY_LOG_ERROR, "node", "%s", error.message);
    if (health != MSY_HEALTH_DISK_FAILING) {
        msy_node_notice(node, MESHSYNC_EVENT_ALARM, 0, NULL, error.message);
    }
}

static meshsync_status health_check_owner(meshsync_node *node, meshsync_error *error)
{
    struct msy_thread_guard guard;
    meshsync_error why = {0};
    (void)pthread_mutex_lock(&node->writer.lock);
    const meshsync_status frozen = node->writer.frozen;
    (void)pthread_mutex_unlock(&node->writer.lock);
    if (frozen != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "writing has stopped after an internal error: restart the node");
    }
    msy_thread_guard_files(&guard);
    const enum msy_health health = health_worst(node, &why);
    msy_thread_unguard(&guard);
    if (health != MSY_HEALTH_DISK_FAILING) {
        return health == MSY_HEALTH_GOOD ? MESHSYNC_OK
                                         : msy_fail(error, MESHSYNC_E_STATE, "%s", why.message);
    }
    const uint64_t since_ms = node->health.failing_since_ms;
    return since_ms != 0 && msy_clock_mono_ms() >= since_ms + HEALTH_FAILING_MS_MAX
               ? msy_fail(error, MESHSYNC_E_STATE,
                          "the disk keeps failing: repair or remount it, and restart the node")
               : msy_fail(error, MESHSYNC_E_IO, "%s", why.message);
}

meshsync_status msy_node_check_health(meshsync_node *node, meshsync_error *error)
{
    if (node->read_only) {
        struct msy_store_txn *txn = NULL;
        const meshsync_status status = msy_node_begin_read(node, &txn, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_node_end_read(txn);
    }
    if (node->client != NULL) {
        struct msy_client_call call = {.request = {.code = MSY_SHARE_CHECK}};
        return msy_client_call(node, &call, error);
    }
    if (node->read_only) {
        return msy_fail(error, MESHSYNC_E_READ_ONLY,
                        "a read-only node cannot check writing: open it as a client");
    }
    return node->simulation != NULL ? MESHSYNC_OK : health_check_owner(node, error);
}
