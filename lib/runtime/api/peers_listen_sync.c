/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for networking: listening, LAN discovery, adding and listing peers, and sync
 * rounds on metered links. */
#include <meshsync/sync.h>

#include <string.h>

#include "api/check_arguments.h"
#include "base/deadline.h"

meshsync_status meshsync_node_listen(meshsync_node *node, const char *address, char *bound,
                                     meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(address, "address", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(node, "meshsync_sim_dial()", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_client(node, "listen", error);
    }
    return status == MESHSYNC_OK ? msy_network_listen(node->network, address, bound, error)
                                 : status;
}

meshsync_status meshsync_node_lan(meshsync_node *node, const char *group, const char *interface,
                                  meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(node, "meshsync_sim_lan()", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_client(node, "discover peers", error);
    }
    return status == MESHSYNC_OK ? msy_network_lan(node->network, group, interface, error) : status;
}

meshsync_status meshsync_node_map_ports(meshsync_node *node, const char *gateway,
                                        meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(node, "meshsync_sim_dial()", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_client(node, "map ports", error);
    }
    return status == MESHSYNC_OK ? msy_network_map_ports(node->network, gateway, error) : status;
}

static meshsync_status peer_check(meshsync_node **node, const char *address, meshsync_error *error)
{
    meshsync_status status = msy_check_node(*node, node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(address, "address", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(*node, "meshsync_sim_dial()", error);
    }
    return status == MESHSYNC_OK ? msy_node_may_write(*node, error) : status;
}

meshsync_status meshsync_peer_add(meshsync_node *node, const char *address, meshsync_error *error)
{
    meshsync_status status = peer_check(&node, address, error);
    return status == MESHSYNC_OK ? msy_node_dial(node, address, true, error) : status;
}

meshsync_status meshsync_peer_remove(meshsync_node *node, const char *address,
                                     meshsync_error *error)
{
    meshsync_status status = peer_check(&node, address, error);
    return status == MESHSYNC_OK ? msy_node_dial(node, address, false, error) : status;
}

static meshsync_status sync_check_info(meshsync_node **node, const void *info)
{
    meshsync_status status = msy_check_node(*node, node, NULL);
    return status == MESHSYNC_OK ? msy_check_given(info, "info", NULL) : status;
}

static meshsync_status sync_refusal_at(meshsync_node *node, const uint8_t *peer, uint32_t index,
                                       meshsync_refusal *refusal)
{
    meshsync_space *space = NULL;
    meshsync_error text = {.status = MESHSYNC_OK};
    uint32_t number = 0;
    memcpy(refusal->peer, peer, sizeof refusal->peer);
    meshsync_status status = msy_node_refusal_at(node, index, &number, refusal);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_by_number(node, number, &space, NULL);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status; /* The space was erased. */
    }
    (void)msy_fail(&text, MESHSYNC_E_REFUSED, "%s in \"%s\": %s",
                   refusal->direction == MESHSYNC_REFUSED_HERE ? "this device refuses the peer"
                                                               : "the peer refuses this device",
                   space->name, msy_refusal_text(refusal->reason));
    memcpy(refusal->space, space->name, sizeof refusal->space);
    memcpy(refusal->message, text.message, sizeof refusal->message);
    return MESHSYNC_OK;
}

meshsync_status meshsync_peer_at(meshsync_node *node, uint32_t index, meshsync_peer_info *info)
{
    meshsync_peer_info full;
    meshsync_status status = sync_check_info(&node, info);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    full.size = sizeof full;
    status = msy_node_peer_at(node, index, &full);
    if (status == MESHSYNC_OK && full.state >= MESHSYNC_PEER_LIVE && full.spaces == 0) {
        meshsync_refusal first = {.message = "no space in common"};
        (void)sync_refusal_at(node, full.id, 0, &first); /* If no refusal is found, the default
                                                            message is kept. */
        full.last_error = MESHSYNC_E_REFUSED;
        memcpy(full.last_error_text, first.message, sizeof full.last_error_text);
    }
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", NULL)
                                 : status;
}

meshsync_status meshsync_space_peer_at(meshsync_space *space, uint32_t index,
                                       meshsync_space_peer *peer, meshsync_error *error)
{
    meshsync_space_peer full = {.size = sizeof full};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(peer, "peer", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_space_peer_at(space->node, space->number, index, &full);
    full.reserved = 0;
    return status == MESHSYNC_OK ? msy_check_write_sized(peer, &full, sizeof full, "peer", error)
                                 : msy_fail(error, status, "cannot get peer %u of \"%s\": %s",
                                            index, space->name, meshsync_strerror(status));
}

meshsync_status meshsync_peer_refusal_at(meshsync_node *node,
                                         const uint8_t peer[MESHSYNC_NODE_ID_BYTES], uint32_t index,
                                         meshsync_refusal *refusal)
{
    meshsync_refusal full = {.size = sizeof full};
    meshsync_status status = sync_check_info(&node, refusal);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(peer, "peer", NULL);
    }
    if (status == MESHSYNC_OK) {
        status = sync_refusal_at(node, peer, index, &full);
    }
    return status == MESHSYNC_OK
               ? msy_check_write_sized(refusal, &full, sizeof full, "refusal", NULL)
               : status;
}

meshsync_status meshsync_space_refusal(meshsync_space *space, meshsync_refusal *refusal,
                                       meshsync_error *error)
{
    meshsync_refusal full = {.size = sizeof full};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(refusal, "refusal", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_wait_refusal(space->node, space->number, &full);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(refusal, &full, sizeof full, "refusal", error)
               : msy_fail(error, status, "cannot read the members of \"%s\": %s", space->name,
                          meshsync_strerror(status));
}

const char *meshsync_refusal_name(int32_t reason)
{
    static const char names[][17] = {"none",
                                     "not-synced",
                                     "unspecified",
                                     "still-joining",
                                     "unknown-device",
                                     "outdated",
                                     "ticket-unknown",
                                     "pending",
                                     "ticket-used-up",
                                     "ticket-expired",
                                     "ticket-withdrawn",
                                     "inviter",
                                     "removed",
                                     "left"};
    const bool known = reason >= 0 && reason <= MESHSYNC_REFUSAL_LEFT;
    return names[known ? reason : MESHSYNC_REFUSAL_UNSPECIFIED];
}

meshsync_status meshsync_node_meter(meshsync_node *node, meshsync_metered metered,
                                    meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK && (unsigned)metered > MESHSYNC_METERED_NOTES) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "metered: %d is outside the range %d to %d",
                          (int)metered, (int)MESHSYNC_METERED_NOT, (int)MESHSYNC_METERED_NOTES);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_not_simulated(node, "meshsync_sim_meter()", error);
    }
    if (status == MESHSYNC_OK && node->read_only && node->client == NULL) {
        msy_check_warn(node, MSY_WARN_READ_ONLY);
    }
    return status == MESHSYNC_OK ? msy_node_meter(node, metered, error) : status;
}

meshsync_status meshsync_node_sync(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                                   meshsync_sync_report *report, meshsync_error *error)
{
    meshsync_sync_report full = {.size = sizeof full};
    meshsync_status status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK && (bytes_max > MSY_PACE_ROUND_ALL ||
                                  msy_deadline_of(0, timeout_ms).at_ms > MSY_SYNC_ROUND_MS_MAX)) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          bytes_max > MSY_PACE_ROUND_ALL ? "bytes_max exceeds 1 TiB"
                                                         : "timeout_ms exceeds one day");
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_result(report, "report", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_may_wait(node, true, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_error why = {.status = MESHSYNC_OK};
    status = msy_sync_round_run(node, bytes_max, timeout_ms, &full, &why);
    const bool is_incomplete =
        status != MESHSYNC_OK && msy_error_reason(&why) == MESHSYNC_REASON_SYNC_INCOMPLETE;
    full.more = full.more != 0 || is_incomplete;
    const meshsync_status copied =
        report != NULL && (status == MESHSYNC_OK || is_incomplete)
            ? msy_check_write_sized(report, &full, sizeof full, "report", error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? copied : msy_fail_from(error, status, &why, "%s", why.message);
}

meshsync_status meshsync_member_at(meshsync_node *node, uint32_t index, meshsync_member_info *info)
{
    meshsync_member_info full;
    meshsync_status status = sync_check_info(&node, info);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    full.size = sizeof full;
    status = msy_node_member_at(node, index, &full);
    return status == MESHSYNC_OK ? msy_check_write_sized(info, &full, sizeof full, "info", NULL)
                                 : status;
}
