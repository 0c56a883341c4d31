/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the connectors' state in the local space "_connectors.N". Compaction would leave a stub for
 * every saved cursor, so the live entries are instead copied to generation N + 1 from time to time.
 * The lowest generation is the valid one, which makes erasing it the atomic step.
 */
#include "connect/state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "base/dead_letter.h"
#include "daemon/daemon.h"

enum {
    STATE_CHANGE_BYTES = 1024,     /* About what a small change adds to the store. */
    STATE_HISTORY_BYTES = 4 << 20, /* History that is tolerated beyond the size of the live data. */
    STATE_COPY_BYTES = 1 << 20     /* Size of one transaction of a copy. */
};

static struct {
    pthread_mutex_t lock;
    meshsync_node *node;
    meshsync_space *space; /* NULL until something is stored. */
    uint64_t generation;
    uint64_t copied_bytes, written_bytes; /* By the last copy, and since then. */
} state_shared = {.lock = PTHREAD_MUTEX_INITIALIZER};

static meshsync_status state_find(meshsync_node *node, meshsync_error *error)
{
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    uint32_t index = 0;
    if (state_shared.node == node) {
        return MESHSYNC_OK;
    }
    state_shared.space = NULL;
    while ((status = meshsync_local_at(node, index, &space)) == MESHSYNC_OK) {
        index++;
    }
    /* Go backwards, so that the erasure of another local space cannot hide this one. */
    while (index-- > 0 && (status == MESHSYNC_OK || status == MESHSYNC_E_END)) {
        uint64_t number = 0;
        status = meshsync_local_at(node, index, &space);
        const char *name = status == MESHSYNC_OK ? meshsync_space_name(space) : NULL;
        if (name != NULL &&
            strncmp(name, MSY_CONNECTOR_SPACES, strlen(MSY_CONNECTOR_SPACES)) == 0 &&
            parse_u64(name + strlen(MSY_CONNECTOR_SPACES), INT64_MAX, &number) &&
            (state_shared.space == NULL || number < state_shared.generation)) {
            state_shared.space = space;
            state_shared.generation = number;
        }
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return daemon_fail(error, status, "%s", meshsync_strerror(status));
    }
    status = state_shared.space != NULL ? meshsync_space_digest(state_shared.space, &digest, error)
                                        : MESHSYNC_OK;
    state_shared.written_bytes = digest.changes * STATE_CHANGE_BYTES;
    state_shared.node = status == MESHSYNC_OK ? node : NULL;
    return status;
}

static meshsync_status state_ensure(uint64_t generation, meshsync_space **space,
                                    meshsync_error *error)
{
    char name[MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(name, sizeof name, MSY_CONNECTOR_SPACES "%" PRIu64, generation);
    return local_ensure(state_shared.node, name, MSY_CONNECTOR_STATE, space, error);
}

static meshsync_status state_each(const char *prefix, state_visitor visit, void *user,
                                  meshsync_error *error)
{
    const meshsync_scan_options options = {.size = sizeof options,
                                           .prefix = meshsync_bytes_of(prefix)};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = state_shared.space != NULL
                                 ? meshsync_snapshot_open(state_shared.space, &snapshot, error)
                                 : MESHSYNC_E_END;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, MSY_CONNECTOR_STATE, &options, &scan, error);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        char key[MESHSYNC_PATH_BYTES_MAX + 1];
        size_t len = 0;
        status = meshsync_entry_part(entry.key, 0, (uint8_t *)key, &len);
        key[len] = '\0';
        status = status == MESHSYNC_OK ? visit(user, key, entry.value.bytes) : status;
        meshsync_snapshot_release(snapshot);
        if (status != MESHSYNC_OK && error->status != status) {
            (void)daemon_fail(error, status, "%s", meshsync_strerror(status));
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status state_scan(meshsync_node *node, const char *prefix, state_visitor visit, void *user,
                           meshsync_error *error)
{
    (void)pthread_mutex_lock(&state_shared.lock);
    meshsync_status status = state_find(node, error);
    status = status == MESHSYNC_OK ? state_each(prefix, visit, user, error) : status;
    (void)pthread_mutex_unlock(&state_shared.lock);
    return status;
}

struct state_lookup {
    const char *key;
    char *text;
};

static meshsync_status state_take_first(void *user, const char *key, meshsync_bytes value)
{
    struct state_lookup *lookup = user;
    if (strcmp(key, lookup->key) != 0) {
        return MESHSYNC_E_END;
    }
    lookup->text = strndup(value.len > 0 ? (const char *)value.data : "", value.len);
    return lookup->text != NULL ? MESHSYNC_E_END : MESHSYNC_E_NO_MEMORY;
}

meshsync_status state_get(meshsync_node *node, const char *key, char **text, meshsync_error *error)
{
    struct state_lookup lookup = {.key = key};
    const meshsync_status status = state_scan(node, key, state_take_first, &lookup, error);
    *text = lookup.text;
    return status;
}

struct state_copy {
    state_visitor keeps;
    void *user;
    meshsync_space *to;
    meshsync_txn *txn;
    uint64_t bytes, committed_bytes;
    meshsync_error *error;
};

static meshsync_status state_copy_commit(struct state_copy *copy)
{
    meshsync_txn *txn = copy->txn;
    copy->txn = NULL;
    copy->committed_bytes = copy->bytes;
    return txn != NULL ? meshsync_txn_commit(txn, NULL, NULL, copy->error) : MESHSYNC_OK;
}

static meshsync_status state_copy_entry(void *user, const char *key, meshsync_bytes bytes)
{
    struct state_copy *copy = user;
    const meshsync_bytes part = meshsync_bytes_of(key);
    const meshsync_path path = {&part, 1};
    const meshsync_value value = meshsync_value_bytes(bytes.data, bytes.len);
    if (copy->keeps != NULL && copy->keeps(copy->user, key, bytes) == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        copy->txn == NULL ? meshsync_txn_begin(copy->to, &copy->txn, copy->error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(copy->txn, MSY_CONNECTOR_STATE, &path, &value, NULL, copy->error);
    }
    copy->bytes += STATE_KEY_BYTES + bytes.len;
    return status == MESHSYNC_OK && copy->bytes - copy->committed_bytes >= STATE_COPY_BYTES
               ? state_copy_commit(copy)
               : status;
}

static meshsync_status state_rotate(state_visitor keeps, void *user, meshsync_error *error)
{
    struct state_copy copy = {.keeps = keeps, .user = user, .error = error};
    /* An interrupted copy may have left entries that have since been deleted. */
    meshsync_status status = state_ensure(state_shared.generation + 1, &copy.to, error);
    status =
        status == MESHSYNC_OK ? meshsync_space_leave(copy.to, MESHSYNC_LEAVE_ERASE, error) : status;
    status =
        status == MESHSYNC_OK ? state_ensure(state_shared.generation + 1, &copy.to, error) : status;
    status = status == MESHSYNC_OK ? state_each("", state_copy_entry, &copy, error) : status;
    status = status == MESHSYNC_OK ? state_copy_commit(&copy) : status;
    meshsync_txn_abort(copy.txn);
    if (status !=
        MESHSYNC_OK) { /* The store may be full, so free the copy and do not retry soon. */
        const meshsync_status freed =
            copy.to != NULL ? meshsync_space_leave(copy.to, MESHSYNC_LEAVE_ERASE, NULL) : status;
        (void)freed; /* The next copy erases it too. */
        state_shared.written_bytes = 0;
        return status;
    }
    state_shared.copied_bytes = copy.bytes;
    state_shared.node = NULL; /* Only the store knows whether a failed erasure took effect. */
    return meshsync_space_leave(state_shared.space, MESHSYNC_LEAVE_ERASE, error);
}

meshsync_status state_purge(meshsync_node *node, state_visitor keeps, void *user,
                            meshsync_error *error)
{
    (void)pthread_mutex_lock(&state_shared.lock);
    meshsync_status status = state_find(node, error);
    status = status == MESHSYNC_OK && state_shared.space != NULL ? state_rotate(keeps, user, error)
                                                                 : status;
    (void)pthread_mutex_unlock(&state_shared.lock);
    return status;
}

static meshsync_status state_commit(json_t *entries, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(state_shared.space, &txn, error);
    for (void *at = json_object_iter(entries); at != NULL && status == MESHSYNC_OK;
         at = json_object_iter_next(entries, at)) {
        const json_t *text = json_object_iter_value(at);
        const meshsync_value value =
            meshsync_value_bytes(json_string_value(text), json_string_length(text));
        const meshsync_bytes part = meshsync_bytes_of(json_object_iter_key(at));
        const meshsync_path path = {&part, 1};
        state_shared.written_bytes += STATE_CHANGE_BYTES + value.bytes.len;
        status = json_is_null(text)
                     ? meshsync_txn_delete(txn, MSY_CONNECTOR_STATE, &path, NULL, error)
                     : meshsync_txn_put(txn, MSY_CONNECTOR_STATE, &path, &value, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

meshsync_status state_put(meshsync_node *node, const char *key, const char *text,
                          meshsync_error *error)
{
    json_t *entries =
        json_pack("{s:o}", key, text != NULL ? json_string_nocheck(text) : json_null());
    const meshsync_status status = entries != NULL
                                       ? state_put_all(node, entries, error)
                                       : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    json_decref(entries);
    return status;
}

meshsync_status state_put_all(meshsync_node *node, json_t *entries, meshsync_error *error)
{
    meshsync_space *space = NULL;
    (void)pthread_mutex_lock(&state_shared.lock);
    meshsync_status status = state_find(node, error);
    status = status == MESHSYNC_OK ? state_ensure(state_shared.generation, &space, error) : status;
    if (status == MESHSYNC_OK) {
        state_shared.space = space;
        status = state_commit(entries, error);
    }
    if (status == MESHSYNC_OK &&
        state_shared.written_bytes > state_shared.copied_bytes + STATE_HISTORY_BYTES &&
        state_rotate(NULL, NULL, error) != MESHSYNC_OK) {
        daemon_log(MESHSYNC_LOG_WARN, "connector", "cannot discard old cursors yet: %s",
                   error->message);
    }
    (void)pthread_mutex_unlock(&state_shared.lock);
    return status;
}
