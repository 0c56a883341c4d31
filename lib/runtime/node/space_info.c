/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers the ids, counts and status flags for meshsync_space_get_info(). */
#include "node/space_info.h"

#include <meshsync/access.h>

#include "state/state.h"

static meshsync_status admin_row(meshsync_space *space, struct msy_store_txn *txn,
                                 struct msy_space_row_descriptor *row, meshsync_error *error)
{
    const uint32_t copy = msy_space_in(txn, space->number);
    uint32_t number = copy - 1;
    meshsync_status status = msy_history_next_space(txn, &number, row);
    if (status == MESHSYNC_E_END || (status == MESHSYNC_OK && number != copy)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

/* Counts the members of a version 1 space, which has no permission snapshot. */
static meshsync_status admin_members(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                     uint64_t *members)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    struct msy_access access;
    *members = 0;
    for (;;) {
        meshsync_status status = msy_access_next(txn, space, device);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        status = msy_spaces_may(node, txn, space, device, &access);
        if (status != MESHSYNC_OK) {
            return status;
        }
        *members += access.member && access.why != MSY_ACCESS_RECOVERY ? 1 : 0;
    }
}

static uint64_t admin_permitted(struct msy_perms *perms)
{
    uint64_t members = 0;
    const uint8_t *device = NULL;
    for (uint32_t i = 0; (device = msy_perms_device(perms, i)) != NULL; i++) {
        struct msy_access access;
        msy_perms_why(perms, device, &access);
        /* Do not count the recovery key or read keys, which are not devices. */
        members += access.member && !access.read_key && access.why != MSY_ACCESS_RECOVERY ? 1 : 0;
    }
    return members;
}

static meshsync_status admin_clashes(struct msy_store_txn *txn, uint32_t space, uint64_t *clashes)
{
    struct msy_schema schema = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        char after[sizeof schema.name];
        memcpy(after, schema.name, sizeof after);
        status = msy_schema_next_live(txn, space, msy_key_name(after), &schema);
        *clashes += status == MESHSYNC_OK && msy_schema_clash(&schema) != 0 ? 1 : 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Describes the staged image that is furthest along. */
static meshsync_status admin_install(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                     meshsync_space_info *info)
{
    struct msy_staging *staged =
        msy_new_array(&node->alloc, MSY_STAGING_IMAGES_MAX, sizeof *staged);
    struct msy_install_note note = {.missing_bytes = 0};
    uint32_t count = 0;
    meshsync_status status =
        staged != NULL ? msy_staging_list(txn, space, staged, &count) : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_pins pins = {.txn = txn, .space = staged[i].area, .slot = 1};
        const uint64_t state = staged[i].state == MSY_STAGING_COMPLETE
                                   ? MESHSYNC_INSTALL_APPLYING
                                   : MESHSYNC_INSTALL_DOWNLOADING;
        struct msy_slot slot;
        if (state < info->install_state ||
            (state == info->install_state && staged[i].bytes < info->install_bytes)) {
            continue;
        }
        status = msy_pins_get_slot(&pins, &slot);
        const bool larger = status == MESHSYNC_OK && state == MESHSYNC_INSTALL_DOWNLOADING &&
                            slot.cert.image_bytes > staged[i].bytes;
        info->install_state = state;
        info->install_bytes = staged[i].bytes;
        info->install_total_bytes = larger ? slot.cert.image_bytes : staged[i].bytes;
    }
    msy_free(&node->alloc, staged, MSY_STAGING_IMAGES_MAX * sizeof *staged);
    if (status == MESHSYNC_OK) {
        status = msy_install_note_get(txn, space, &note);
    }
    info->previous_copy = note.kept != 0 ? 1 : 0;
    if (count == 0 && note.missing_bytes > 0) {
        info->install_state = MESHSYNC_INSTALL_NO_ROOM;
        info->install_missing_bytes = note.missing_bytes;
    }
    return status;
}

static meshsync_status admin_rights(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                    meshsync_space_info *info)
{
    struct msy_perms *perms = NULL;
    struct msy_access own = {.actions = MSY_ACTIONS_ALL}; /* Version 1 has no roles. */
    const meshsync_status status = msy_spaces_borrow_perms(node, txn, space, &perms);
    if (status == MESHSYNC_OK && perms != NULL) {
        info->members = admin_permitted(perms);
        msy_perms_why(perms, node->id, &own);
        if (info->joined == 0 && own.why == MSY_ACCESS_STRANGER && info->label[0] == 0) {
            own.actions = msy_guests_joins(perms, node->id).actions;
        }
    }
    msy_spaces_return_perms(node);
    info->rights = own.actions | (own.signer ? MESHSYNC_ACTION_SIGN : 0U);
    return status == MESHSYNC_OK && perms == NULL ? admin_members(node, txn, space, &info->members)
                                                  : status;
}

static meshsync_status admin_info_read(meshsync_space *space, struct msy_store_txn *txn,
                                       struct msy_vector *vector, meshsync_space_info *info,
                                       meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_status status = admin_row(space, txn, &row, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(info->id, row.id, sizeof info->id);
    memcpy(info->founder, row.founder, sizeof info->founder);
    memcpy(info->name, row.name, sizeof info->name);
    memcpy(info->label, row.label, sizeof info->label);
    info->joined = row.joining ? 0 : 1;
    info->left = row.left || row.detached ? 1 : 0;
    info->space_version = row.version;
    info->first_lsn = row.created_lsn;
    msy_wipe(&row, sizeof row);
    status = msy_space_digest(txn, msy_space_in(txn, space->number), &digest);
    if (status == MESHSYNC_OK) {
        status = admin_rights(space->node, txn, msy_space_in(txn, space->number), info);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->changes = digest.changes;
    info->entries = digest.entries;
    status = msy_history_vector(txn, msy_space_in(txn, space->number), vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->tips = vector->count;
    status = msy_history_heads(txn, msy_space_in(txn, space->number), vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    info->heads = vector->count;
    status = admin_clashes(txn, msy_space_in(txn, space->number), &info->clashes);
    if (status == MESHSYNC_OK) {
        status = admin_install(space->node, txn, msy_space_in(txn, space->number), info);
    }
    return status == MESHSYNC_OK
               ? msy_limit_horizon_ms(txn, msy_space_in(txn, space->number), &info->readable_ms)
               : status;
}

meshsync_status msy_admin_info(meshsync_space *space, meshsync_space_info *info,
                               meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_vector vector;
    msy_vector_init(&vector, &space->node->alloc);
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = admin_info_read(space, txn, &vector, info, error);
    msy_node_end_read(txn);
    msy_vector_fini(&vector);
    if (space->node->network != NULL) {
        struct msy_outdated outdated;
        msy_network_outdated(space->node->network, space->number, &outdated);
        info->outdated_peers = outdated.count;
        memcpy(info->outdated_peer, outdated.device, sizeof info->outdated_peer);
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}
