/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by all parts of a node: state checks, ownership of the application's objects, read
 * transactions, merge functions and notifications. */
#include "node/common.h"

#include "clock/hlc.h"
#include "node/courier_hooks.h"
#include "node/files_hooks.h"
#include "node/storage_hooks.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* ---- Checks ---- */

meshsync_status msy_node_check(const meshsync_node *node, meshsync_error *error)
{
    if (!msy_process_mark_here(&node->mark)) {
        return msy_fail(error, MESHSYNC_E_FORKED,
                        "the node was opened by the parent process: open a node after the fork");
    }
    return MESHSYNC_OK;
}

meshsync_status msy_node_may_write(const meshsync_node *node, meshsync_error *error)
{
    if (node->read_only && node->client == NULL) {
        return msy_fail(error, MESHSYNC_E_READ_ONLY,
                        "the node is read-only: reopen it for writing");
    }
    return MESHSYNC_OK;
}

void msy_node_program(int32_t pid, char program[MESHSYNC_PROGRAM_BYTES_MAX])
{
    char path[32];
    char name[MESHSYNC_PROGRAM_BYTES_MAX] = "";
    (void)snprintf(path, sizeof path, "/proc/%d/comm", (int)pid);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && read(fd, name, sizeof name - 1) > 0) {
        name[strcspn(name, "\n")] = '\0';
    }
    if (fd >= 0) {
        (void)close(fd); /* Nothing was written. */
    }
    msy_text_escape(name, program, MESHSYNC_PROGRAM_BYTES_MAX);
}

bool msy_node_name_owner(const meshsync_node *node, char text[MSY_OWNER_TEXT_BYTES])
{
    char program[MESHSYNC_PROGRAM_BYTES_MAX];
    int32_t pid = 0;
    const bool owned = msy_store_find_writer(node->folder_fd, &pid);
    msy_node_program(pid, program);
    if (program[0] != '\0') {
        (void)snprintf(text, MSY_OWNER_TEXT_BYTES, "process %d (%s)", (int)pid, program);
    } else {
        (void)snprintf(text, MSY_OWNER_TEXT_BYTES, "another process");
    }
    return owned;
}

meshsync_status msy_node_not_client(const meshsync_node *node, const char *what,
                                    meshsync_error *error)
{
    char owner[MSY_OWNER_TEXT_BYTES];
    if (node->client == NULL) {
        return MESHSYNC_OK;
    }
    return msy_node_name_owner(node, owner)
               ? msy_fail(error, MESHSYNC_E_READ_ONLY,
                          "a client cannot %s: do that in %s, which owns %.100s, or end it first",
                          what, owner, node->options.path)
               : msy_fail(error, MESHSYNC_E_READ_ONLY,
                          "a client cannot %s: reopen %.100s as its owner", what,
                          node->options.path);
}

meshsync_status msy_node_not_simulated(const meshsync_node *node, const char *instead,
                                       meshsync_error *error)
{
    return node->simulation == NULL ? MESHSYNC_OK
                                    : msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                                               "not supported in a simulation: use %s", instead);
}

/* ---- The application's objects ---- */

void msy_node_own(meshsync_node *node, struct msy_owned *owned)
{
    (void)pthread_mutex_lock(&node->lock);
    owned->next = node->owned;
    owned->link = &node->owned;
    if (node->owned != NULL) {
        node->owned->link = &owned->next;
    }
    node->owned = owned;
    (void)pthread_mutex_unlock(&node->lock);
}

void msy_node_disown(meshsync_node *node, struct msy_owned *owned)
{
    (void)pthread_mutex_lock(&node->lock);
    *owned->link = owned->next;
    if (owned->next != NULL) {
        owned->next->link = owned->link;
    }
    (void)pthread_mutex_unlock(&node->lock);
}

meshsync_status msy_node_check_folder(const meshsync_node *node, meshsync_error *error)
{
    const enum msy_health health = msy_store_health(node->store);
    return msy_health_is_lost(health) ? msy_health_explain(health, "the store", error)
                                      : MESHSYNC_OK;
}

/* ---- Reading ---- */

meshsync_status msy_node_begin_read(meshsync_node *node, struct msy_store_txn **txn,
                                    meshsync_error *error)
{
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, txn);
    if (status == MESHSYNC_E_STATE && node->read_only) {
        return msy_fail(error, status,
                        "the store was deleted, repaired or replaced after this process opened it: "
                        "close the node and open it again");
    }
    if (status != MESHSYNC_OK && msy_node_check_folder(node, error) != MESHSYNC_OK) {
        return MESHSYNC_E_IO;
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot read the store: %s", meshsync_strerror(status));
}

meshsync_status msy_node_begin_long_read(meshsync_node *node, struct msy_store_txn **txn,
                                         meshsync_error *error)
{
    const meshsync_status status = msy_node_begin_read(node, txn, error);
    if (status == MESHSYNC_OK) {
        msy_store_allow_interrupt(*txn);
    }
    return status;
}

void msy_node_end_read(struct msy_store_txn *txn)
{
    msy_store_abort(txn);
}

meshsync_status msy_node_collection_failed(meshsync_status status, const char *name,
                                           meshsync_error *error)
{
    return msy_fail_because(error, status,
                            status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_REASON_NO_TABLE
                                                           : MESHSYNC_REASON_NONE,
                            status == MESHSYNC_E_NOT_FOUND ? "there is no collection \"%s\""
                                                           : "collection \"%s\" cannot be read",
                            name);
}

/* ---- Merge functions ---- */

static meshsync_merge_fn node_find_merge(void *user, const char *name, uint32_t version,
                                         void **fn_user)
{
    meshsync_node *node = (meshsync_node *)user;
    for (const struct msy_merge_entry *at = atomic_load(&node->merges); at != NULL; at = at->next) {
        if (at->version == version && strcmp(at->name, name) == 0) {
            *fn_user = at->user;
            return at->fn;
        }
    }
    return NULL;
}

struct msy_merge_port msy_node_merges(meshsync_node *node)
{
    return (struct msy_merge_port){.find = node_find_merge, .user = node, .rows = &msy_row_hooks};
}

meshsync_status msy_node_add_merge(meshsync_node *node, const char *name, uint32_t version,
                                   meshsync_merge_fn fn, void *user, meshsync_error *error)
{
    void *other = NULL;
    struct msy_merge_entry *entry = (struct msy_merge_entry *)msy_new(&node->alloc, sizeof *entry);
    if (entry == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    entry->fn = fn;
    entry->user = user;
    entry->version = version;
    memcpy(entry->name, name, strlen(name) + 1);
    (void)pthread_mutex_lock(&node->lock);
    bool known = node_find_merge(node, name, version, &other) != NULL;
    if (!known) {
        entry->next = atomic_load(&node->merges);
        atomic_store(&node->merges, entry);
    }
    (void)pthread_mutex_unlock(&node->lock);
    if (known) {
        msy_free(&node->alloc, entry, sizeof *entry);
        return msy_fail(error, MESHSYNC_E_EXISTS,
                        "merge function \"%s\" version %u is already registered", name,
                        (unsigned)version);
    }
    return MESHSYNC_OK;
}

/* ---- Notifications ---- */

void msy_node_notice(meshsync_node *node, meshsync_event_type type, uint32_t space,
                     const uint8_t *device, const char *message)
{
    struct msy_notice notice = {.type = (int32_t)type, .space = space, .message = message};
    if (device != NULL) {
        memcpy(notice.device, device, sizeof notice.device);
    }
    msy_notices_post(&node->notices, &notice);
}

bool msy_node_publish(meshsync_node *node, const struct msy_replica_effects *effects)
{
    bool committed = false;
    bool spaces = false;
    for (uint32_t i = 0; i < effects->count; i++) {
        /* Treat accepted data from a peer as a commit too. It may have removed overwritten values
         * without adding a log record. */
        committed =
            committed || effects->items[i].type == MSY_REPLICA_COMMITTED ||
            (effects->items[i].type == MSY_REPLICA_RECEIVED && effects->items[i].accepted > 0);
        spaces = spaces || effects->items[i].type == MSY_REPLICA_SPACES;
    }
    if (spaces) {
        (void)atomic_fetch_add(&node->schema_generation, 1);
    }
    if (committed) {
        msy_notices_committed(&node->notices);
    }
    if (committed || spaces) {
        msy_files_hooks.committed(node);
    }
    msy_courier_hooks.changed(node, effects);
    msy_storage_hooks.changed(node, effects);
    return committed || spaces;
}

const uint8_t *msy_node_space_id(meshsync_node *node, uint32_t number)
{
    const uint8_t *id = NULL;
    (void)pthread_mutex_lock(&node->spaces.lock);
    for (uint32_t i = 0; i < node->spaces.count; i++) {
        id = node->spaces.items[i]->number == number ? node->spaces.items[i]->id : id;
    }
    (void)pthread_mutex_unlock(&node->spaces.lock);
    return id;
}

void msy_node_report_clash(meshsync_node *node, uint32_t space, const char *message)
{
    msy_node_notice(node, MESHSYNC_EVENT_ALARM, space, NULL, message);
    const struct msy_log_ids ids = {.space = msy_node_space_id(node, space)};
    msy_log_about(&node->log, MSY_LOG_WARN, "replica", &ids,
                  "programs disagree on the type or view of a collection of space %u: see the list "
                  "of collections",
                  (unsigned)space);
}

void msy_node_report_guard(meshsync_node *node, const struct msy_replica_effect *effect)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token version;
    struct msy_notice notice = {.type = MESHSYNC_EVENT_GUARD,
                                .space = effect->space,
                                .number = effect->lsn_first,
                                .message = effect->error.message};
    (void)msy_token_make(&effect->tip, 1, &version); /* Cannot fail, because a token always has room
                                                        for one change. */
    memcpy(notice.device, effect->device, sizeof notice.device);
    memcpy(notice.collection, effect->collection, sizeof notice.collection);
    notice.version_len = version.len;
    memcpy(notice.version, version.bytes, version.len);
    msy_notices_post(&node->notices, &notice);
    (void)msy_base64url_encode(text, version.bytes, version.len);
    /* The log message omits the collection's name, because log messages must not contain user
     * data. */
    const struct msy_log_ids ids = {
        .space = msy_node_space_id(node, effect->space), .peer = effect->device, .version = text};
    msy_log_about(&node->log, MSY_LOG_WARN, "replica", &ids,
                  "device %016llx triggered a delete guard in space %u (values removed: %llu); if "
                  "that was a mistake, undo its changes back to version %s",
                  (unsigned long long)msy_get_be64(effect->device), (unsigned)effect->space,
                  (unsigned long long)effect->lsn_first, text);
}

meshsync_status msy_node_committed_ms(meshsync_node *node, uint64_t *ms, meshsync_error *error)
{
    struct msy_store_txn *read = NULL;
    meshsync_bytes hlc;
    meshsync_status status = msy_node_begin_read(node, &read, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(read, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &hlc);
    if (status == MESHSYNC_OK && hlc.len == 8) {
        *ms = msy_hlc_ms(msy_get_be64(hlc.data));
    }
    msy_node_end_read(read);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "the time of the last commit cannot be read");
}

void msy_node_alarm(meshsync_node *node, uint32_t space, const meshsync_error *error)
{
    if (error->status == MESHSYNC_E_TYPE) {
        msy_node_report_clash(node, space, error->message);
        return;
    }
    msy_node_notice(node, MESHSYNC_EVENT_ALARM, space, NULL, error->message);
    const struct msy_log_ids ids = {.space = msy_node_space_id(node, space)};
    msy_log_about(&node->log, error->status == MESHSYNC_OK ? MSY_LOG_WARN : MSY_LOG_ERROR,
                  "replica", &ids, "%s", error->message);
}

void msy_node_explain_full(const meshsync_node *node, meshsync_status status, meshsync_error *error)
{
    if (status == MESHSYNC_E_DISK_FULL) {
        (void)msy_fail(error, status,
                       "the disk of %.100s is full, nothing was written: free some space to resume "
                       "writing; deletes may still succeed",
                       node->options.path);
    } else if (status == MESHSYNC_E_STORE_FULL) {
        (void)msy_fail(error, status,
                       "the store %.100s has reached its size limit, nothing was written: reopen "
                       "it with a larger store_bytes_max; deletes may still succeed",
                       node->options.path);
    }
}
