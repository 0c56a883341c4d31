/* SPDX-License-Identifier: Apache-2.0 */
/* Fills in the public API's descriptions of SWIM members and of peer addresses that have no
 * session. */
#include "presence/peer_info.h"

#include <stdio.h>
#include <string.h>

#include "peer/peer.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"
#include "presence/swim_table.h"

/* --- Addresses --- */

/* The only space version that every release supports. A space is thus not upgraded by default while
 * a member is too old, which may still sync it through a node of release 0.5. */
enum { SHOW_OUTDATED_SPACE_VERSION = 1 };

static bool show_is_outdated(const struct msy_mesh_address *address)
{
    return address->last_reason == MESHSYNC_REASON_PEER_TOO_OLD;
}

static void show_address(const struct msy_mesh_address *address, meshsync_peer_info *info)
{
    info->state = MESHSYNC_PEER_IDLE;
    info->lag_changes = UINT64_MAX; /* The lag is unknown, because the peer may have synced with
                                       other nodes. */
    info->outbound = 1;
    info->last_heard_ms = address->heard_unix_ms;
    info->last_error = address->last_error;
    info->last_error_reason = address->last_reason;
    info->has_id = address->has_device ? 1 : 0;
    info->space_version = show_is_outdated(address) ? SHOW_OUTDATED_SPACE_VERSION : 0;
    memcpy(info->id, address->device, sizeof info->id);
    memcpy(info->address, address->text, sizeof info->address);
    memcpy(info->last_error_text, address->last_message, sizeof address->last_message);
}

/* An address is not listed if its device has a session, because the session is listed instead. */
static bool show_is_listed(struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    return address->link == 0 && !address->self && !address->abandoned &&
           (address->seed || address->sought || !msy_neighbour_large_mesh(mesh)) &&
           (!address->has_device || msy_session_with(mesh, address->device, NULL) == NULL);
}

/* True if the entry of an address, or of its dial, already reports the device as too old. */
static bool show_has_refusal(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (msy_mesh_address_is_of(address, device) && show_is_outdated(address) &&
            (address->link != 0 || show_is_listed(mesh, address))) {
            return true;
        }
    }
    return false;
}

static void show_outdated(const struct msy_outdated_peer *peer, meshsync_peer_info *info)
{
    info->state = MESHSYNC_PEER_IDLE;
    info->lag_changes = UINT64_MAX;
    info->outbound = peer->dialled ? 1 : 0;
    info->last_heard_ms = peer->heard_unix_ms;
    info->last_error = MESHSYNC_E_UNSUPPORTED;
    info->last_error_reason = MESHSYNC_REASON_PEER_TOO_OLD;
    info->has_id = 1;
    info->space_version = SHOW_OUTDATED_SPACE_VERSION;
    memcpy(info->id, peer->device, sizeof info->id);
    memcpy(info->address, peer->address, sizeof info->address);
    memcpy(info->last_error_text, MSY_OUTDATED_MESSAGE, sizeof MSY_OUTDATED_MESSAGE);
}

meshsync_status msy_presence_address_at(struct msy_mesh *mesh, uint32_t index,
                                        meshsync_peer_info *info)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (show_is_listed(mesh, address) && index-- == 0) {
            show_address(address, info);
            return MESHSYNC_OK;
        }
    }
    for (uint32_t i = 0; i < MSY_OUTDATED_PEERS_MAX; i++) {
        const struct msy_outdated_peer *peer = msy_outdated_at(mesh, i);
        if (peer != NULL && !show_has_refusal(mesh, peer->device) && index-- == 0) {
            show_outdated(peer, info);
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_END;
}

void msy_presence_dialled(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          meshsync_peer_info *info)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        if (mesh->presence->addresses[i]->link == link->number) {
            show_address(mesh->presence->addresses[i], info);
        }
    }
}

/* --- Members --- */

_Static_assert((int)MESHSYNC_MEMBER_ALIVE == (int)MSY_SWIM_ALIVE &&
                   (int)MESHSYNC_MEMBER_SUSPECT == (int)MSY_SWIM_SUSPECT &&
                   (int)MESHSYNC_MEMBER_DEAD == (int)MSY_SWIM_DEAD &&
                   (int)MESHSYNC_MEMBER_LEFT == (int)MSY_SWIM_LEFT,
               "public states match the wire states");

/* Appends `more` to a string in a buffer of `size` bytes, unless it does not fit. */
static void show_append(char *text, size_t size, const char *more)
{
    size_t len = strlen(text);
    size_t more_len = strlen(more);
    if (len + more_len < size) {
        memcpy(text + len, more, more_len + 1);
    }
}

/* Appends to info->reason the name of one device that suspects the member. SWIM updates identify
 * that device only by a hash, so we can name the device only if we know it. */
static void show_accuser(const struct msy_mesh *mesh, const struct msy_swim_update *update,
                         uint32_t index, meshsync_member_info *info)
{
    char text[40] = "an unknown device";
    for (uint32_t i = 0; i < mesh->presence->swim.members_count; i++) {
        const uint8_t *device = mesh->presence->swim.members[i]->update.device;
        uint8_t name[MSY_SWIM_ACCUSER_BYTES];
        msy_swim_accuser(device, update->device, name);
        if (memcmp(name, update->accusers[index], sizeof name) == 0) {
            (void)snprintf(text, sizeof text, "%02x%02x%02x%02x", device[0], device[1], device[2],
                           device[3]);
            break;
        }
    }
    show_append(info->reason, sizeof info->reason, index == 0 ? "accused by " : ", ");
    show_append(info->reason, sizeof info->reason, text);
}

static void show_reason(const struct msy_mesh *mesh, const struct msy_swim_member *member,
                        meshsync_member_info *info)
{
    if (member->reported == MSY_SWIM_LEFT) {
        show_append(info->reason, sizeof info->reason, "it announced its shutdown");
    }
    if (member->reported != MSY_SWIM_SUSPECT && member->reported != MSY_SWIM_DEAD) {
        return;
    }
    if (member->silent_s > 0) {
        char asked[64] = "no other peer to ask; ";
        if (member->asked_count > 0) {
            (void)snprintf(asked, sizeof asked, "other peers (%u asked) did not hear it; ",
                           member->asked_count);
        }
        (void)snprintf(info->reason, sizeof info->reason, "silent for %u s; %s", member->silent_s,
                       asked);
    }
    for (uint32_t i = 0; i < member->update.accusers_count; i++) {
        show_accuser(mesh, &member->update, i, info);
    }
    size_t len = strlen(info->reason);
    if (len > 2 && info->reason[len - 2] == ';') {
        info->reason[len - 2] = '\0';
    }
}

static void show_addresses(const struct msy_mesh *mesh, const struct msy_swim_member *member,
                           meshsync_member_info *info)
{
    const size_t size = sizeof info->addresses;
    for (uint32_t i = 0; i < mesh->presence->listening_count && member == mesh->presence->swim.self;
         i++) {
        show_append(info->addresses, size, info->addresses[0] != '\0' ? " " : "");
        show_append(info->addresses, size, mesh->presence->listening[i]);
    }
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->has_device && !address->self && !address->abandoned &&
            memcmp(address->device, member->update.device, sizeof address->device) == 0) {
            show_append(info->addresses, size, info->addresses[0] != '\0' ? " " : "");
            show_append(info->addresses, size, address->text);
        }
    }
}

meshsync_status msy_presence_member_at(struct msy_mesh *mesh, uint32_t index,
                                       meshsync_member_info *info)
{
    size_t size = info->size;
    memset(info, 0, sizeof *info);
    info->size = size;
    if (index >= mesh->presence->swim.members_count) {
        return MESHSYNC_E_END;
    }
    const struct msy_swim_member *member = mesh->presence->swim.members[index];
    info->state = (int32_t)member->reported;
    info->since_ms = member->reported_unix_ms;
    info->incarnation = member->update.incarnation;
    info->self = member == mesh->presence->swim.self ? 1 : 0;
    info->in_session = msy_session_with(mesh, member->update.device, NULL) != NULL ? 1 : 0;
    memcpy(info->id, member->update.device, sizeof info->id);
    show_reason(mesh, member, info);
    show_addresses(mesh, member, info);
    return MESHSYNC_OK;
}

bool msy_presence_is_gone(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    return msy_swim_is_gone(&mesh->presence->swim, device);
}
