/* SPDX-License-Identifier: Apache-2.0 */
/* Public convenience functions that commit a single write in a transaction of its own
 * (autocommit). */
#include <meshsync/write.h>

/* Commits the transaction if its only write succeeded, and aborts it otherwise. */
static meshsync_status autocommit_end(meshsync_txn *txn, meshsync_status status,
                                      meshsync_token *token, meshsync_error *error)
{
    if (status == MESHSYNC_OK) {
        return meshsync_txn_commit(txn, NULL, token, error);
    }
    if (token != NULL) {
        token->len = 0;
    }
    meshsync_txn_abort(txn);
    return status;
}

static meshsync_status autocommit_put(meshsync_space *space, const char *collection,
                                      const meshsync_path *path, const meshsync_value *value,
                                      meshsync_token *token, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, collection, path, value, NULL, error);
    }
    return autocommit_end(txn, status, token, error);
}

meshsync_status meshsync_put(meshsync_space *space, const char *collection, meshsync_bytes key,
                             const meshsync_value *value, meshsync_token *token,
                             meshsync_error *error)
{
    const meshsync_path path = {&key, 1};
    return autocommit_put(space, collection, &path, value, token, error);
}

meshsync_status meshsync_put_field(meshsync_space *space, const char *collection,
                                   meshsync_bytes key, meshsync_bytes field,
                                   const meshsync_value *value, meshsync_token *token,
                                   meshsync_error *error)
{
    const meshsync_bytes parts[] = {key, field};
    const meshsync_path path = {parts, 2};
    return autocommit_put(space, collection, &path, value, token, error);
}

meshsync_status meshsync_delete(meshsync_space *space, const char *collection, meshsync_bytes key,
                                meshsync_token *token, meshsync_error *error)
{
    const meshsync_path path = {&key, 1};
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_delete(txn, collection, &path, NULL, error);
    }
    return autocommit_end(txn, status, token, error);
}

meshsync_status meshsync_add(meshsync_space *space, const char *collection, meshsync_bytes key,
                             int64_t delta, meshsync_token *token, meshsync_error *error)
{
    const meshsync_path path = {&key, 1};
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_add(txn, collection, &path, delta, error);
    }
    return autocommit_end(txn, status, token, error);
}

meshsync_status meshsync_set_add(meshsync_space *space, const char *collection, meshsync_bytes key,
                                 meshsync_bytes element, meshsync_token *token,
                                 meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_add(txn, collection, key, element, error);
    }
    return autocommit_end(txn, status, token, error);
}

meshsync_status meshsync_set_remove(meshsync_space *space, const char *collection,
                                    meshsync_bytes key, meshsync_bytes element,
                                    meshsync_token *token, meshsync_error *error)
{
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_remove(txn, collection, key, element, error);
    }
    return autocommit_end(txn, status, token, error);
}
