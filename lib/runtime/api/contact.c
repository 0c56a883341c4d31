/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that describe this node's contact with other devices. */
#include <meshsync/contact.h>

#include "api/check_arguments.h"
#include "base/dynamic_array.h"
#include "mesh/mesh.h"
#include "state/state.h"

enum { CONTACT_GONE_MAX = 4096 }; /* More than a node remembers. */

/* The peers of a space that are dead or stopped, in the order of their ids. */
struct gone_peers {
    meshsync_space_peer *at;
    uint32_t count, cap;
};

/* The lag stays unknown if the owner cannot be asked, since the rest comes from the store. */
static meshsync_status contact_find_gone(const meshsync_space *space, struct gone_peers *gone)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    while (gone->count < CONTACT_GONE_MAX &&
           msy_node_space_peer_at(space->node, space->number, MSY_MESH_GONE_PEERS + gone->count,
                                  &peer) == MESHSYNC_OK) {
        if (!msy_array_grow(&space->node->alloc, &gone->at, &gone->cap, gone->count + 1,
                            sizeof peer)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        gone->at[gone->count++] = peer;
    }
    return MESHSYNC_OK;
}

static int contact_order(const void *item, const void *device)
{
    return memcmp(((const meshsync_space_peer *)item)->id, device, MESHSYNC_NODE_ID_BYTES);
}

static uint64_t contact_lag(const struct gone_peers *gone, const uint8_t *device)
{
    uint32_t at = 0;
    return msy_array_find(gone->at, gone->count, sizeof *gone->at, device, contact_order, &at)
               ? gone->at[at].lag_changes
               : UINT64_MAX;
}

static meshsync_status contact_visit(const struct msy_last_changes *all,
                                     const struct gone_peers *gone, meshsync_contact_fn callback,
                                     void *user)
{
    meshsync_contact contact = {.size = sizeof contact};
    struct msy_last_change last;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_access_next(all->txn, all->space, contact.device);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        status = msy_last_change_of(all, contact.device, &last);
        contact.changed_ms = last.at_ms;
        contact.session_ms = msy_peer_session_ms(all->txn, all->space, contact.device);
        contact.departed = last.departed;
        contact.lag_changes = contact_lag(gone, contact.device);
        status = status == MESHSYNC_OK ? callback(&contact, user) : status;
    }
    return status;
}

static meshsync_status contact_list(const meshsync_space *space, struct gone_peers *gone,
                                    meshsync_contact_fn callback, void *user, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_last_changes all;
    if (contact_find_gone(space, gone) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_last_changes_init(&all, &space->node->alloc, txn, msy_space_in(txn, space->number));
    status = status == MESHSYNC_OK ? contact_visit(&all, gone, callback, user) : status;
    msy_last_changes_fini(&all);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "listing the contacts of \"%s\": %s",
                                            space->name, meshsync_strerror(status));
}

meshsync_status meshsync_contact_list(meshsync_space *space, meshsync_contact_fn callback,
                                      void *user, meshsync_error *error)
{
    struct gone_peers gone = {.at = NULL};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (callback == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "callback is NULL");
    }
    status = contact_list(space, &gone, callback, user, error);
    msy_free(&space->node->alloc, gone.at, gone.cap * sizeof *gone.at);
    return status;
}

meshsync_status meshsync_peer_is_configured(meshsync_node *node, const char *address,
                                            int32_t *configured, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK && (address == NULL || configured == NULL)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL",
                        address == NULL ? "address" : "configured");
    }
    status =
        status == MESHSYNC_OK ? msy_node_not_simulated(node, "meshsync_sim_dial()", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (node->remember != NULL) {
        *configured = msy_network_is_seed(node->network, address);
        return MESHSYNC_OK;
    }
    struct msy_addrfile *saved =
        msy_addrfile_new(&node->alloc, node->options.path, node->store_key, NULL);
    if (saved == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    *configured = !msy_addrfile_is_learned(saved, address);
    msy_addrfile_free(saved, &node->alloc);
    return MESHSYNC_OK;
}
