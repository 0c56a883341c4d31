/* SPDX-License-Identifier: Apache-2.0 */
/* Rotates a node's key in the steps of docs/internals/identity.md, and discards old keys. */
#include "node/key_rotation.h"

#include "node/node.h"
#include "node/rotation_spaces.h"
#include "node/succession_copy.h"
#include "secure/keyring.h"
#include "secure/succession.h"

typedef meshsync_status (*key_space_fn)(meshsync_space *space, meshsync_error *error);

static meshsync_status key_each_space(meshsync_node *node, key_space_fn visit,
                                      meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (int local = 0; local < 2 && status == MESHSYNC_OK; local++) {
        for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
            meshsync_space *space = NULL;
            status = (local != 0 ? msy_spaces_local_at : msy_spaces_at)(node, i, &space, error);
            status = status == MESHSYNC_OK ? visit(space, error) : status;
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status key_admit(meshsync_space *space, meshsync_error *error)
{
    return msy_rotation_admit(space, space->node->keyring->keys.pending, error);
}

/* The new key's first epoch must not name a change of the old key as its predecessor. */
static meshsync_status key_end_epochs(struct msy_store_txn *txn)
{
    struct msy_space_row_descriptor row;
    uint32_t number = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_history_next_space(txn, &number, &row)) == MESHSYNC_OK) {
        uint8_t key[5];
        status =
            msy_store_del(txn, MSY_TABLE_SPACES, msy_key_space(key, number, MSY_SPACE_ROW_OWN));
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status key_put_identity(const meshsync_node *node, struct msy_store_txn *txn)
{
    const meshsync_bytes name = msy_key_name(MSY_META_SUCCESSION);
    uint8_t links[MSY_SUCCESSION_LINKS_MAX * MSY_SUCCESSION_LINK_BYTES];
    uint8_t next[MSY_SIGN_PUBLIC_BYTES];
    size_t len = MSY_SUCCESSION_LINK_BYTES;
    meshsync_bytes earlier;
    msy_sign_public(next, node->keyring->keys.pending);
    msy_succession_link(node->identity, next, links);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_META, name, &earlier);
    if (status == MESHSYNC_OK) {
        const size_t kept = earlier.len < sizeof links - len ? earlier.len : sizeof links - len;
        memcpy(links + len, earlier.data, kept);
        len += kept;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_put(txn, MSY_TABLE_META, name, msy_bytes(links, len), MSY_PUT_ANY);
    }
    return status == MESHSYNC_OK
               ? msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_IDENTITY),
                               msy_bytes(next, sizeof next), MSY_PUT_ANY)
               : status;
}

meshsync_status msy_key_tier_secrets(const meshsync_node *node, struct msy_store_txn *txn,
                                     struct msy_tier_secrets *secrets)
{
    meshsync_bytes row;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIER_SECRETS), &row);
    msy_tier_secrets_read(secrets, node->keyring->keys.seed,
                          status == MESHSYNC_OK ? row : msy_bytes(NULL, 0));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status key_put_tier_secrets(const meshsync_node *node, struct msy_store_txn *txn)
{
    struct msy_tier_secrets secrets;
    uint8_t row[MSY_TIER_ROW_BYTES_MAX];
    meshsync_status status = msy_key_tier_secrets(node, txn, &secrets);
    if (status == MESHSYNC_OK) {
        status = msy_store_put(txn, MSY_TABLE_META, msy_key_name(MSY_META_TIER_SECRETS),
                               msy_tier_secrets_write(&secrets, node->keyring->keys.pending, row),
                               MSY_PUT_ANY);
    }
    msy_wipe(&secrets, sizeof secrets);
    return status;
}

/* Hands the store to the pending key. The node can only be closed afterwards. */
static meshsync_status key_switch(meshsync_node *node, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    msy_writer_stop(&node->writer);
    msy_writer_join(&node->writer);
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_WRITE, &txn);
    status = status == MESHSYNC_OK ? key_put_identity(node, txn) : status;
    status = status == MESHSYNC_OK ? key_put_tier_secrets(node, txn) : status;
    status = status == MESHSYNC_OK ? key_end_epochs(txn) : status;
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(txn);
    } else {
        msy_store_abort(txn);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "cannot switch to the new key: %s",
                                            meshsync_strerror(status));
}

meshsync_status msy_key_rotate(meshsync_node *node, bool anyway, meshsync_error *error)
{
    struct msy_keys *keys = &node->keyring->keys;
    if (keys->previous_count == MSY_KEYRING_PREVIOUS_MAX) {
        return msy_fail(
            error, MESHSYNC_E_LIMIT,
            "the node keeps %d old keys, which is the limit: first discard the old keys",
            (int)MSY_KEYRING_PREVIOUS_MAX);
    }
    meshsync_status status = anyway ? MESHSYNC_OK : key_each_space(node, msy_rotation_check, error);
    if (status == MESHSYNC_OK && keys->has_pending == 0) {
        keys->has_pending = 1;
        node->entropy.fill(node->entropy.user, keys->pending, sizeof keys->pending);
        status = msy_keyring_save(node->keyring, node->options.path, error);
    }
    status = status == MESHSYNC_OK ? key_each_space(node, key_admit, error) : status;
    status = status == MESHSYNC_OK ? key_switch(node, error) : status;
    if (status == MESHSYNC_OK) {
        msy_keyring_promote(node->keyring);
        /* The rotation has happened. If these fail, the next opening repeats them. */
        (void)msy_keyring_save(node->keyring, node->options.path, NULL);
        (void)msy_succession_keep(node, NULL);
    }
    return status;
}

bool msy_key_old_seed(const meshsync_node *node, const uint8_t device[32], uint8_t seed[32])
{
    for (uint32_t i = 0; node->keyring != NULL && i < node->keyring->keys.previous_count; i++) {
        uint8_t id[MSY_SIGN_PUBLIC_BYTES];
        msy_sign_public(id, node->keyring->keys.previous[i]);
        if (memcmp(id, device, sizeof id) == 0) {
            memcpy(seed, node->keyring->keys.previous[i], MSY_SIGN_SEED_BYTES);
            return true;
        }
    }
    return false;
}

static meshsync_status key_check_replaced(meshsync_space *space, meshsync_error *error)
{
    meshsync_rotation_step step;
    const meshsync_status status = msy_rotation_step(space, 0, &step, error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    return msy_fail(error, MESHSYNC_E_STATE,
                    "the old key %016llx is still valid in \"%s\", and may be needed there: have "
                    "it replaced and sync, or proceed anyway",
                    (unsigned long long)msy_get_be64(step.old_device), space->name);
}

meshsync_status msy_key_discard(meshsync_node *node, bool anyway, uint32_t *count,
                                meshsync_error *error)
{
    struct msy_keys *keys = &node->keyring->keys;
    const uint32_t kept = keys->previous_count;
    meshsync_status status =
        anyway || kept == 0 ? MESHSYNC_OK : key_each_space(node, key_check_replaced, error);
    if (status == MESHSYNC_OK && kept > 0) {
        keys->previous_count = 0;
        msy_wipe(keys->previous, sizeof keys->previous);
        status = msy_keyring_save(node->keyring, node->options.path, error);
    }
    *count = status == MESHSYNC_OK ? kept : 0;
    return status;
}
