/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a space can be upgraded to a higher version, and commits the upgrade record. */
#include "node/space_upgrade.h"

#include "base/path_encoding.h"
#include "node/control_write.h"
#include "node/key_rotation.h"
#include "node/node_status.h"
#include "node/rotation_spaces.h"
#include "node/space_table.h"

/* The state that is read before the upgrade record is written. */
struct upgrade_facts {
    uint32_t version; /* The new version. */
    bool done, left, founder;
    bool rotated;     /* True if the founder is an old key of this node, with the seed below. */
    bool unappointed; /* True if this device is a member only by its rotation in version 1. */
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    uint32_t old_count;               /* Number of members that may not support it. */
    char old[MSY_DEVICE_LABEL_BYTES]; /* Name of one of these members. */
};

static meshsync_status upgrade_find_old(meshsync_space *space, struct msy_store_txn *txn,
                                        struct upgrade_facts *facts)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && msy_node_peer_at(space->node, i, &peer) == MESHSYNC_OK; i++) {
        struct msy_access access = {.member = false};
        if (peer.space_version != 0 && peer.space_version < facts->version) {
            status = msy_spaces_may(space->node, txn, msy_space_in(txn, space->number), peer.id,
                                    &access);
        }
        if (access.member) {
            facts->old_count += 1;
            msy_device_label(txn, msy_space_in(txn, space->number), peer.id, facts->old);
        }
    }
    return status;
}

static meshsync_status upgrade_read_facts(meshsync_space *space, struct upgrade_facts *facts,
                                          meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(txn, msy_space_in(txn, space->number), &row);
    if (status == MESHSYNC_OK) {
        facts->done = row.version >= facts->version;
        facts->left = row.left || row.detached;
        facts->rotated = msy_key_old_seed(space->node, row.founder, facts->seed);
        facts->founder =
            facts->rotated || memcmp(row.founder, space->node->id, sizeof row.founder) == 0;
        status = upgrade_find_old(space, txn, facts);
    }
    if (status == MESHSYNC_OK && facts->rotated) {
        struct msy_access own;
        status = msy_spaces_may(space->node, txn, msy_space_in(txn, space->number), space->node->id,
                                &own);
        facts->unappointed = status == MESHSYNC_OK && own.why == MSY_ACCESS_INVITED;
    }
    msy_wipe(&row, sizeof row);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

static meshsync_status upgrade_commit(meshsync_space *space, const struct upgrade_facts *facts,
                                      bool anyway, meshsync_error *error)
{
    /* The upgrade record as a msgpack array: [1, new space version, flag]. The flag means that
     * digests are computed from counter totals. */
    const uint8_t array[] = {0x93, 1, (uint8_t)facts->version, 1};
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (facts->left) {
        return msy_fail(error, MESHSYNC_E_STATE, "this node has left space \"%s\"", space->name);
    }
    if (facts->founder && facts->old_count > 0 &&
        !anyway) { /* Refuse if the upgrade would disconnect
                                                              members that run an older release.
                                                              Only the founder needs this check,
                                                              because no other device may upgrade
                                                              the space. */
        return msy_fail(error, MESHSYNC_E_STATE,
                        "%s%s would stop syncing \"%s\": update meshsync there first, or "
                        "upgrade anyway",
                        facts->old, facts->old_count > 1 ? " and others" : "", space->name);
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("upgrade")); /* Always fits. */
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {path, len},
                                      .payload = {array, sizeof array}};
    return facts->rotated ? msy_admin_write_as(space, facts->seed, facts->version, &intent, error)
                          : msy_admin_write(space, &intent, NULL, error);
}

meshsync_status msy_upgrade_space(meshsync_space *space, uint32_t version, bool anyway,
                                  meshsync_error *error)
{
    struct upgrade_facts facts = {.version = version};
    meshsync_status status = upgrade_read_facts(space, &facts, error);
    if (status == MESHSYNC_OK && !facts.done) {
        status = upgrade_commit(space, &facts, anyway, error);
    }
    if (status == MESHSYNC_OK && facts.unappointed) {
        status = msy_rotation_appoint(space, facts.seed, error);
    }
    msy_wipe(facts.seed, sizeof facts.seed);
    return status;
}
