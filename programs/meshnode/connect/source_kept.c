/* SPDX-License-Identifier: Apache-2.0 */
/* What a source's driver learns at its start besides the position: the state that it has asked the
 * node to keep, and the columns that the space already has. */
#include <stdio.h>
#include <string.h>

#include "connect/record_store.h"
#include "connect/source_write.h"
#include "reader/type_name.h"

/* Without `nodes`, each node has a position, and so a state, of its own. The shared key then serves
 * a node that has none yet, as after a key rotation. Returns the length of that key, a prefix. */
static size_t kept_key(const struct connector *connector, char key[RECORD_KEY_BYTES])
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char self[RECORD_ID_BYTES];
    (void)meshsync_node_id(connector->node, id);
    meshsync_hex_format(id, sizeof id, self);
    (void)snprintf(key, RECORD_KEY_BYTES, "keep/%s/%.16s", connector->settings->name, self);
    return strlen("keep/") + strlen(connector->settings->name);
}

bool source_keep(struct claims *claims, meshsync_txn *txn, const struct source_line *line)
{
    const struct msy_json_span given = source_member(line, MEMBER_KEEP);
    const meshsync_value value = meshsync_value_bytes(given.at, given.len);
    meshsync_error error;
    char key[RECORD_KEY_BYTES];
    const meshsync_bytes shared = {(const uint8_t *)key, kept_key(claims->connector, key)};
    const meshsync_bytes own = meshsync_bytes_of(key);
    meshsync_status status = meshsync_txn_put(txn, CLAIMS_COLLECTION, &(meshsync_path){&shared, 1},
                                              &value, NULL, &error);
    if (status == MESHSYNC_OK) {
        const meshsync_path path = {&own, 1};
        status = claims->connector->settings->nodes.count == 0
                     ? meshsync_txn_put(txn, CLAIMS_COLLECTION, &path, &value, NULL, &error)
                     : meshsync_txn_delete(txn, CLAIMS_COLLECTION, &path, NULL, &error);
    }
    return row_check(claims->error, status, &error);
}

static meshsync_status kept_add_table(meshsync_space *space, const char *name, json_t *all,
                                      meshsync_error *error)
{
    struct tables tables = {.space = space};
    meshsync_table_info info = {.columns_count = 0};
    const struct open_table *table = tables_find(&tables, name);
    const meshsync_status status =
        table != NULL ? tables_info(&tables, table, &info) : tables.error.status;
    const size_t count = status == MESHSYNC_OK ? info.columns_count - info.untyped_count : 0;
    const bool typed = count > 0 || (table != NULL && table->key_count > 0);
    bool good = !typed || json_put(all, name, json_object());
    for (size_t i = 0; good && i < count; i++) {
        char *type = type_name_copy(&info.columns[i].type);
        good = json_put(json_object_get(all, name), info.columns[i].name, json_string(type));
        free(type);
    }
    *error = tables.error;
    tables_close(&tables);
    /* A table that this release cannot open fails when the source declares it. */
    return !good ? daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
           : status == MESHSYNC_E_TYPE || status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK
                                                                           : status;
}

bool source_greeting(struct claims *claims, json_t *line)
{
    const struct connector *connector = claims->connector;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    meshsync_status status = MESHSYNC_OK;
    char key[RECORD_KEY_BYTES];
    json_t *kept = NULL;
    const size_t shared_len = kept_key(connector, key);
    bool good = connector->settings->nodes.count > 0 || claims_get(claims, key, &kept);
    key[shared_len] = '\0';
    if (!good || (kept == NULL && !claims_get(claims, key, &kept))) {
        return false;
    }
    json_t *tables = json_object();
    json_t *owned = json_object();
    for (uint32_t i = 0; good && status == MESHSYNC_OK; i++) {
        status = meshsync_collection_at(connector->space, i, &info, &error);
        status = status == MESHSYNC_OK ? kept_add_table(connector->space, info.name, tables, &error)
                                       : status;
        good = status != MESHSYNC_OK || claims_list_owned(claims, &info, owned);
    }
    if ((kept != NULL && !json_put(line, "kept", kept)) ||
        !json_put(line, "archive_times", json_true()) ||
        (connector->settings->nodes.count == 0 &&
         !json_put(line, "instance", json_string(key + shared_len + 1))) ||
        (json_object_size(owned) > 0 && json_object_set(line, "owned", owned) != 0) ||
        (json_object_size(tables) > 0 && json_object_set(line, "tables", tables) != 0)) {
        status = daemon_fail(&error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    json_decref(tables);
    json_decref(owned);
    return good && (status == MESHSYNC_E_END || row_check(claims->error, status, &error));
}
