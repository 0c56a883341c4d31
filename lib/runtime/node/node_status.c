/* SPDX-License-Identifier: Apache-2.0 */
/* Reports a node's owner and peers, and changes its peers. In a client, each function
 * asks the folder's owner. */
#include "node/node_status.h"

#include <unistd.h>

#include "ipc/client.h"
#include "node/courier_hooks.h"

#define STATUS_TERMINATE(text) ((text)[sizeof(text) - 1] = '\0')

static meshsync_status status_ask(meshsync_node *node, enum msy_share_op op, uint32_t index,
                                  void *result, size_t size)
{
    struct msy_client_call call = {
        .request = {.code = (int32_t)op, .a = index}, .result = result, .result_size = size};
    return msy_client_call(node, &call, NULL);
}

/* ---- The owner ---- */

meshsync_status msy_node_owner(meshsync_node *node, meshsync_owner_info *info,
                               meshsync_error *error)
{
    if (!node->read_only) {
        info->pid = (int32_t)getpid();
        info->up_ms = msy_clock_mono_ms() - node->opened_ms;
        info->shared = atomic_load(&node->shares) != 0 ? 1 : 0;
        info->started = msy_network_started(node->network) ? 1 : 0;
    } else if (!msy_store_find_writer(node->folder_fd, &info->pid)) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "no process owns %.160s", node->options.path);
    } else if (node->client != NULL &&
               status_ask(node, MSY_SHARE_OWNER, 0, info, sizeof *info) == MESHSYNC_OK) {
        STATUS_TERMINATE(info->program);
        return MESHSYNC_OK;
    }
    msy_node_program(info->pid, info->program);
    return MESHSYNC_OK;
}

/* ---- Peers ---- */

meshsync_status msy_node_peer_at(meshsync_node *node, uint32_t index, meshsync_peer_info *info)
{
    if (node->client == NULL) {
        return msy_network_peer_at(node->network, index, info);
    }
    const meshsync_status status = status_ask(node, MSY_SHARE_PEER_AT, index, info, sizeof *info);
    STATUS_TERMINATE(info->address);
    STATUS_TERMINATE(info->last_error_text);
    return status;
}

meshsync_status msy_node_space_peer_at(meshsync_node *node, uint32_t space, uint32_t index,
                                       meshsync_space_peer *peer)
{
    if (node->client == NULL) {
        return msy_network_space_peer_at(node->network, space, index, peer);
    }
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_SPACE_PEER_AT, .space = space, .a = index},
        .result = peer,
        .result_size = sizeof *peer};
    return msy_client_call(node, &call, NULL);
}

meshsync_status msy_node_member_at(meshsync_node *node, uint32_t index, meshsync_member_info *info)
{
    if (node->client == NULL) {
        return msy_network_member_at(node->network, index, info);
    }
    const meshsync_status status = status_ask(node, MSY_SHARE_MEMBER_AT, index, info, sizeof *info);
    STATUS_TERMINATE(info->addresses);
    STATUS_TERMINATE(info->reason);
    return status;
}

meshsync_status msy_node_refusal_at(meshsync_node *node, uint32_t index, uint32_t *space,
                                    meshsync_refusal *refusal)
{
    if (node->client == NULL) {
        return msy_network_refusal_at(node->network, index, space, refusal);
    }
    meshsync_refusal found = {.size = sizeof found};
    struct msy_client_call call = {.request = {.code = MSY_SHARE_REFUSAL_AT,
                                               .a = index,
                                               .text = {refusal->peer, sizeof refusal->peer}},
                                   .result = &found,
                                   .result_size = sizeof found};
    const meshsync_status status = msy_client_call(node, &call, NULL);
    if (status == MESHSYNC_OK) {
        *space = call.space;
        refusal->reason = found.reason;
        refusal->direction = found.direction;
    }
    return status;
}

meshsync_status msy_node_listen_at(meshsync_node *node, uint32_t index,
                                   char text[MESHSYNC_ADDRESS_BYTES_MAX])
{
    if (node->client == NULL) {
        return node->remember != NULL && msy_addrfile_own_at(node->remember, index, text)
                   ? MESHSYNC_OK
                   : MESHSYNC_E_END;
    }
    const meshsync_status status =
        status_ask(node, MSY_SHARE_LISTEN_AT, index, text, MESHSYNC_ADDRESS_BYTES_MAX);
    text[MESHSYNC_ADDRESS_BYTES_MAX - 1] = '\0';
    return status;
}

meshsync_status msy_node_dial(meshsync_node *node, const char *address, bool add,
                              meshsync_error *error)
{
    if (node->client == NULL) {
        return add ? msy_network_dial(node->network, address, error)
                   : msy_network_undial(node->network, address, error);
    }
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_DIAL, .a = add ? 1 : 0, .text = msy_key_name(address)}};
    return msy_client_call(node, &call, error);
}

meshsync_status msy_node_meter(meshsync_node *node, meshsync_metered metered, meshsync_error *error)
{
    if (node->client == NULL) {
        msy_network_meter(node->network, metered);
        msy_courier_hooks.changed(node, NULL);
        return MESHSYNC_OK;
    }
    struct msy_client_call call = {.request = {.code = MSY_SHARE_METER, .a = (uint64_t)metered}};
    return msy_client_call(node, &call, error);
}
