/* SPDX-License-Identifier: Apache-2.0 */
/* Admits a device's next key to a space, and finds the old keys that are still valid there. Only
 * records that every release understands are used. */
#include "node/rotation_spaces.h"

#include "base/path_encoding.h"
#include "clock/hlc.h"
#include "node/control_write.h"
#include "secure/join_proof.h"
#include "secure/succession.h"

/* Lifetime of the invitation in a version 1 space. It only has to outlast the next commit. */
enum { ROTATION_INVITE_MS = 600000 };

struct rotation_facts {
    struct msy_access own;
    struct msy_access_terms terms;
    uint32_t version;
    bool syncs;
    uint64_t now_ms; /* By the hybrid clock, which dates the member record. */
};

static meshsync_status rotation_read_in(meshsync_space *space, struct msy_store_txn *txn,
                                        struct rotation_facts *facts)
{
    struct msy_space_row_descriptor row = {.version = 0};
    const uint32_t number = msy_space_in(txn, space->number);
    meshsync_bytes hlc;
    meshsync_status status = msy_access_row(txn, number, &row);
    *facts = (struct rotation_facts){.version = row.version,
                                     .syncs = !row.left && !row.detached,
                                     .now_ms = msy_node_unix_ms(space->node)};
    msy_wipe(&row, sizeof row);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &hlc);
        if (status == MESHSYNC_OK && hlc.len == 8 &&
            msy_hlc_ms(msy_get_be64(hlc.data)) > facts->now_ms) {
            facts->now_ms = msy_hlc_ms(msy_get_be64(hlc.data));
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = status == MESHSYNC_OK ? msy_access_terms(txn, number, &facts->terms) : status;
    return status == MESHSYNC_OK
               ? msy_spaces_may(space->node, txn, number, space->node->id, &facts->own)
               : status;
}

static meshsync_status rotation_result(const meshsync_space *space, meshsync_status status,
                                       meshsync_error *error)
{
    return status == MESHSYNC_OK || status == MESHSYNC_E_END
               ? status
               : msy_fail(error, status, "space \"%s\": %s", space->name,
                          meshsync_strerror(status));
}

static meshsync_status rotation_read(meshsync_space *space, struct rotation_facts *facts,
                                     meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = rotation_result(space, rotation_read_in(space, txn, facts), error);
        msy_node_end_read(txn);
    }
    return status;
}

meshsync_status msy_rotation_check(meshsync_space *space, meshsync_error *error)
{
    struct rotation_facts facts;
    const meshsync_status status = rotation_read(space, &facts, error);
    if (status != MESHSYNC_OK || !facts.syncs) {
        return status;
    }
    if (!facts.own.member && facts.own.why != MSY_ACCESS_REMOVED) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "this device is not admitted to \"%s\", so a new key would lose its writes "
                        "there: sync or leave the space first, or proceed anyway",
                        space->name);
    }
    if (facts.own.level == 1 && !facts.terms.terms.has_recovery) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "\"%s\" has no recovery key, so its founder's old key would stay valid and "
                        "outrank the new one: move the data to a new space, or proceed anyway",
                        space->name);
    }
    return MESHSYNC_OK;
}

/* ---- Admission ---- */

struct rotation_draft {
    meshsync_space *space;
    struct rotation_facts facts;
    uint8_t device[MSY_SIGN_PUBLIC_BYTES];
    const uint8_t *signer; /* A seed, or NULL for the node's key. */
    struct msy_buf array;
    meshsync_error *error;
};

/* Commits draft->array, if `encoded` is OK, as the record of this type about the new key. */
static meshsync_status rotation_commit(struct rotation_draft *draft, const char *type,
                                       meshsync_status encoded)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(type)); /* Both parts fit. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(draft->device, sizeof draft->device));
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {path, len},
                                      .payload = msy_buf_bytes(&draft->array)};
    meshsync_status status = rotation_result(draft->space, encoded, draft->error);
    if (status == MESHSYNC_OK && draft->signer == NULL) {
        status = msy_admin_write(draft->space, &intent, NULL, draft->error);
    } else if (status == MESHSYNC_OK) {
        status = msy_admin_write_as(draft->space, draft->signer, draft->facts.version, &intent,
                                    draft->error);
    }
    msy_buf_reset(&draft->array);
    return status;
}

static meshsync_status rotation_put_decision(struct rotation_draft *draft)
{
    const struct msy_access *own = &draft->facts.own;
    const bool admin = own->level < MSY_RULES_LEVELS;
    uint8_t label[MSY_DECISION_LABEL_BYTES];
    const struct msy_decision decision = {
        .own = true,
        .actions = own->actions,
        .level = own->level + 1 < MSY_RULES_LEVELS ? own->level + 1 : MSY_RULES_LEVEL_OTHERS,
        .labels = msy_decision_label(admin ? draft->facts.terms.terms.label : "", label)};
    return rotation_commit(draft, "access", msy_decision_write(&decision, &draft->array));
}

/* The new key serves as the key of its own invitation: [1, role, expiry, uses]. */
static meshsync_status rotation_put_invite(struct rotation_draft *draft)
{
    struct msy_buf *array = &draft->array;
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, 4);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, 0);
    (void)msy_mp_put_uint(array, draft->facts.now_ms + ROTATION_INVITE_MS);
    (void)msy_mp_put_uint(array, 0);
    return rotation_commit(draft, "invite", msy_buf_end(array, start));
}

/* [1, role, invitation, proof, name, the new key's signature over the old key]. */
static meshsync_status rotation_put_member(struct rotation_draft *draft, const uint8_t seed[32])
{
    struct msy_buf *array = &draft->array;
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    uint8_t proof[MSY_SIGN_BYTES];
    const size_t start = msy_buf_begin(array);
    msy_join_proof_make(draft->space->id, seed, draft->device, invite, proof);
    (void)msy_mp_put_array(array, 6);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_uint(array, 0);
    (void)msy_mp_put_bin(array, msy_bytes(invite, sizeof invite));
    (void)msy_mp_put_bin(array, msy_bytes(proof, sizeof proof));
    (void)msy_mp_put_str(array, msy_bytes(NULL, 0));
    msy_join_proof_make(draft->space->id, seed, draft->space->node->id, invite, proof);
    (void)msy_mp_put_bin(array, msy_bytes(proof, sizeof proof));
    return rotation_commit(draft, "member", msy_buf_end(array, start));
}

meshsync_status msy_rotation_admit(meshsync_space *space, const uint8_t seed[32],
                                   meshsync_error *error)
{
    struct rotation_draft draft = {.space = space, .error = error};
    meshsync_status status = rotation_read(space, &draft.facts, error);
    if (status != MESHSYNC_OK || !draft.facts.own.member) {
        return status;
    }
    msy_sign_public(draft.device, seed);
    msy_buf_init(&draft.array, &space->node->alloc, MSY_ADMIN_RECORD_BYTES);
    status = draft.facts.version == 1 ? rotation_put_invite(&draft) : rotation_put_decision(&draft);
    if (status == MESHSYNC_OK) {
        status = rotation_put_member(&draft, seed);
    }
    if (status == MESHSYNC_OK && draft.facts.version == 1 && draft.facts.syncs) {
        draft.signer = seed; /* After an upgrade, only a device's own member record is valid. */
        status = rotation_put_member(&draft, seed);
    }
    msy_buf_fini(&draft.array);
    /* The node may know of its revocation only from a peer's notice. */
    return status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
}

meshsync_status msy_rotation_appoint(meshsync_space *space, const uint8_t founder_seed[32],
                                     meshsync_error *error)
{
    struct rotation_draft draft = {
        .space = space,
        .facts = {.own = {.actions = MSY_ACTIONS_ALL, .level = 1}, .version = 2},
        .signer = founder_seed,
        .error = error};
    memcpy(draft.device, space->node->id, sizeof draft.device);
    msy_buf_init(&draft.array, &space->node->alloc, MSY_ADMIN_RECORD_BYTES);
    const meshsync_status status = rotation_put_decision(&draft);
    msy_buf_fini(&draft.array);
    return status;
}

/* ---- The remaining steps ---- */

/* Only the oldest key has the device's original rank, so it is replaced and the others revoked. */
static meshsync_rotation_action rotation_action(const struct rotation_facts *facts, uint32_t level,
                                                uint32_t index)
{
    if (facts->version == 1) {
        return MESHSYNC_ROTATION_UPGRADE;
    }
    if (level == 1) {
        return facts->terms.terms.has_recovery ? MESHSYNC_ROTATION_RECOVER
                                               : MESHSYNC_ROTATION_IMPOSSIBLE;
    }
    return index > 0 || facts->own.level < level ? MESHSYNC_ROTATION_REVOKE
                                                 : MESHSYNC_ROTATION_REPLACE;
}

static meshsync_status rotation_find_step(meshsync_space *space, struct msy_store_txn *txn,
                                          uint32_t index, meshsync_rotation_step *step)
{
    struct rotation_facts facts;
    meshsync_bytes links;
    uint32_t found = 0;
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), &links);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    status = rotation_read_in(space, txn, &facts);
    for (size_t i = links.len / MSY_SUCCESSION_LINK_BYTES;
         status == MESHSYNC_OK && facts.syncs && i > 0; i--) {
        const uint8_t *old = links.data + (i - 1) * MSY_SUCCESSION_LINK_BYTES;
        struct msy_access access;
        status = msy_spaces_may(space->node, txn, msy_space_in(txn, space->number), old, &access);
        if (status == MESHSYNC_OK && access.member && found++ == index) {
            memcpy(step->old_device, old, sizeof step->old_device);
            step->action = rotation_action(&facts, access.level, index);
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

meshsync_status msy_rotation_step(meshsync_space *space, uint32_t index,
                                  meshsync_rotation_step *step, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = rotation_result(space, rotation_find_step(space, txn, index, step), error);
        msy_node_end_read(txn);
    }
    return status;
}

meshsync_status msy_rotation_previous(meshsync_space *space, uint32_t index, uint8_t device[32],
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = index < MSY_SUCCESSION_LINKS_MAX
                                 ? msy_node_begin_read(space->node, &txn, error)
                                 : MESHSYNC_E_END;
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0; i <= index && status == MESHSYNC_OK; i++) {
        status = msy_access_previous(txn, msy_space_in(txn, space->number), device);
    }
    msy_node_end_read(txn);
    return rotation_result(space, status, error);
}
