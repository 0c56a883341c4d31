/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which addresses to dial, and reconnects with exponential backoff
 * (docs/internals/protocol.md, section 10). Seeds (addresses that the user supplied) are retried
 * forever. Addresses learned from peers are dialled only while the node has few sessions, and
 * otherwise in turn at a low rate (anti-entropy), because any of them may be the only bridge. */
#include "presence/dial_reconnect.h"

#include <stdio.h>
#include <string.h>

#include "peer/peer.h"
#include "presence/absent_devices.h"
#include "presence/address_book.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"
#include "presence/swim_table.h"

/* Addresses learned from peers are dialled only while there are fewer sessions than this. */
#define MSY_LEARNT_SESSIONS_MAX 8u
/* Number of consecutive dial failures after which a learned address is abandoned, or dropped if
 * its device is unknown. An address that its own device advertised becomes dormant instead. */
#define MSY_LEARNT_FAILURES_MAX 5u
/* A node checks a route only if its incarnation is older than this time for each member. A check
 * gossips a new incarnation, so this limits the rate of such updates in a mesh of any size. */
#define MSY_CHECK_MEMBER_MS 2000u
/* Interval between anti-entropy dials that probably open a session. A failed dial is cheap. */
#define MSY_RECHECK_SESSION_MS 120000u
/* Time for which the address of a bridge that has ended is exempt from that interval. */
#define MSY_RECHECK_BRIDGE_MS 3600000u

/* The dial timeout exceeds the network layer's worst case: 30 s for DNS and 15 s to connect. */
enum { ADDRESS_DIAL_MS_MAX = 10 * MSY_HANDSHAKE_MS_MAX, ADDRESS_SHIFT_MAX = 16 };
/* Unanswered dials take 5 s or more, so these outlast the default timeout of a wait. */
enum { ADDRESS_PROMPT_DIALS = 5 };

/* True if the address is dormant: the device itself advertised the address, but repeated dials have
 * failed. A dormant address is dialled only occasionally, unless this node has no session at
 * all. */
static bool address_is_dormant(const struct msy_mesh_address *address)
{
    return !address->seed && address->first_hand && address->failures >= MSY_LEARNT_FAILURES_MAX;
}

/* Returns the failure count from which the backoff is computed. A device that is dead or has left
 * gets the longest backoff, but is still dialled. Without those dials, two halves of a mesh that
 * consider each other dead would never reconnect. The first dials after a lost connection are
 * prompt even so, because a short outage or a new address also makes a peer seem dead. */
static uint32_t address_failures(const struct msy_mesh *mesh,
                                 const struct msy_mesh_address *address)
{
    bool gone = address->has_device && msy_swim_is_gone(&mesh->presence->swim, address->device);
    const bool prompt = (address->last_error == MESHSYNC_E_UNREACHABLE ||
                         address->last_error == MESHSYNC_E_TIMEOUT) &&
                        address->heard_unix_ms != 0 && address->failures < ADDRESS_PROMPT_DIALS;
    return gone && !prompt ? ADDRESS_SHIFT_MAX : address->failures;
}

/* Returns the delay before the next dial, using exponential backoff. Half of the delay is random,
 * so that nodes do not all dial at once. */
static uint64_t address_backoff(struct msy_mesh *mesh, uint32_t failures)
{
    uint64_t wait_ms = (uint64_t)MSY_DIAL_BACKOFF_MS_MIN
                       << (failures < ADDRESS_SHIFT_MAX ? failures : ADDRESS_SHIFT_MAX);
    uint64_t max_ms =
        mesh->retry_ms_max > MSY_DIAL_BACKOFF_MS_MIN ? mesh->retry_ms_max : MSY_DIAL_BACKOFF_MS_MIN;
    wait_ms = msy_min_u64(wait_ms, max_ms);
    return wait_ms / 2 + msy_prng_below(&mesh->prng, wait_ms / 2 + 1);
}

void msy_mesh_address_schedule(struct msy_mesh *mesh, struct msy_mesh_address *address)
{
    address->retry_at_ms = mesh->now_ms + address_backoff(mesh, 0);
    msy_mesh_address_wake_at(mesh, address->retry_at_ms);
}

void msy_mesh_address_candidate(struct msy_mesh *mesh, const char *text)
{
    uint32_t count = 0;
    if (text == NULL || text[0] == '\0' || strlen(text) >= MSY_ADDRESS_BYTES_MAX ||
        msy_mesh_address_find_live(mesh, text) != NULL) {
        return;
    }
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        count +=
            mesh->presence->addresses[i]->seed || mesh->presence->addresses[i]->has_device ? 0 : 1;
    }
    struct msy_mesh_address *address =
        count < MSY_CANDIDATES_MAX ? msy_mesh_address_make(mesh, text) : NULL;
    if (address != NULL) {
        msy_mesh_address_schedule(mesh, address);
    }
}

void msy_mesh_address_discovered(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    msy_mesh_address_candidate(mesh, event->text);
}

/* Returns when a route to the address's device was last seen, or 0. An incarnation that has reached
 * this node shows that there was a route when it began. */
static uint64_t address_routed_ms(const struct msy_mesh *mesh,
                                  const struct msy_mesh_address *address)
{
    const struct msy_swim_member *member =
        address->has_device ? msy_swim_get(&mesh->presence->swim, address->device) : NULL;
    if (member == NULL || member->reported >= MSY_SWIM_DEAD) {
        return 0;
    }
    return member->born_ms > address->routed_ms ? member->born_ms : address->routed_ms;
}

static void address_dial(struct msy_mesh *mesh, struct msy_mesh_address *address)
{
    address->departed = msy_absent_has_departed(mesh, address);
    if (address->departed) {
        return;
    }
    address->rest_until_ms = mesh->now_ms + msy_absent_rest_ms(mesh, address);
    struct msy_mesh_link *link = msy_mesh_link_new(mesh, mesh->link_next, false);
    struct msy_mesh_effect *effect = link != NULL ? msy_effect_add(mesh, MSY_MESH_DIAL) : NULL;
    const char *text = effect != NULL ? msy_effect_text(mesh, address->text) : NULL;
    address->retry_at_ms = mesh->now_ms + address_backoff(mesh, address->failures + 1);
    address->routed_ms = address_routed_ms(mesh, address); /* The session must not count as one. */
    address->dialled_ms = mesh->presence->swim.long_ms;
    address->recheck_at_ms = mesh->now_ms + MSY_RECHECK_ADDRESS_MS;
    if (link == NULL) {
        return;
    }
    mesh->link_next += 2;
    memcpy(link->remote, address->text, sizeof link->remote);
    link->greet_by_ms = mesh->now_ms + ADDRESS_DIAL_MS_MAX;
    msy_mesh_link_wake(mesh, link, &link->heartbeat_at_ms, link->greet_by_ms);
    address->link = link->number;
    if (text == NULL) {
        if (effect != NULL) {
            mesh->effects->count -= 1; /* Discard the DIAL effect, because copying its address
                                          failed. */
        }
        link->lost = true; /* The host was never told to open this link. */
        msy_mesh_link_close(mesh, link, MESHSYNC_E_NO_MEMORY, "out of memory");
        return;
    }
    effect->link = link->number;
    effect->text = text;
    effect->id = address->failures;
}

/* True if the address's device already has a session. For a user-supplied address (a seed), the
 * session's instance id must match too. A different instance may be a clone of the device, and we
 * must connect to both instances. */
static bool address_is_connected(const struct msy_mesh *mesh,
                                 const struct msy_mesh_address *address)
{
    for (const struct msy_mesh_link *link = mesh->buckets[address->device[0]];
         link != NULL && address->has_device; link = link->bucket_next) {
        if (link->state == MSY_LINK_LIVE &&
            memcmp(link->device, address->device, sizeof link->device) == 0 &&
            (!address->seed ||
             memcmp(link->instance, address->instance, sizeof link->instance) == 0)) {
            return true;
        }
    }
    return false;
}

/* Returns the earliest time for any dial. The first dials of a silent device are prompt, because
 * this node may be the one that was away. */
static uint64_t address_rested_at(const struct msy_mesh *mesh,
                                  const struct msy_mesh_address *address)
{
    return address->failures >= ADDRESS_PROMPT_DIALS && msy_absent_rest_ms(mesh, address) != 0
               ? address->rest_until_ms
               : 0;
}

/* Returns the time at which to dial the address, or MSY_NEVER if no dial is needed at present. */
static uint64_t address_dial_at(const struct msy_mesh *mesh, const struct msy_mesh_address *address,
                                bool few)
{
    bool large_mesh = msy_neighbour_large_mesh(mesh);
    bool needed = address->seed ? !large_mesh || !address->near || !address->bypassed ||
                                      msy_neighbour_links_seeds(mesh, address->device)
                                : few && !large_mesh;
    needed = needed && (!address_is_dormant(address) || msy_session_count(mesh) == 0);
    needed = needed || address->sought ||
             (address->has_device && msy_neighbour_has_queued(mesh, address->device));
    if (address->self || address->link != 0 || mesh->stopping || !needed || address->abandoned ||
        address->departed || address_is_connected(mesh, address)) {
        return MSY_NEVER;
    }
    const uint64_t rested_ms = address_rested_at(mesh, address);
    return rested_ms > address->retry_at_ms ? rested_ms : address->retry_at_ms;
}

static uint32_t address_busy(const struct msy_mesh *mesh)
{
    uint32_t count = msy_session_count(mesh);
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        count += mesh->links[i]->state == MSY_LINK_DIALING ? 1 : 0;
    }
    return count;
}

/* True if the address belongs to a device that appears unreachable. In a small mesh, the test is
 * address_is_dormant(). In a large mesh, the test is whether the device is dead or has left. A
 * device that left may be back behind a bridge that only this side can dial. */
static bool address_is_lost(const struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    if (!msy_neighbour_large_mesh(mesh)) {
        return address_is_dormant(address) && !address_is_connected(mesh, address);
    }
    return address->has_device && msy_swim_is_gone(&mesh->presence->swim, address->device);
}

/* True if nothing has shown a route to the address since the last loss of a member. That member may
 * have been a bridge, and the devices behind it would still seem alive. */
static bool address_is_unchecked(const struct msy_mesh *mesh,
                                 const struct msy_mesh_address *address)
{
    const uint64_t loss_ms = mesh->presence->loss_ms;
    return address->dialled_ms <= loss_ms && address_routed_ms(mesh, address) <= loss_ms &&
           !address_is_lost(mesh, address) && !address_is_connected(mesh, address);
}

/* Returns a random idle address that passes the test, or NULL. */
static struct msy_mesh_address *address_pick(struct msy_mesh *mesh,
                                             bool (*test)(const struct msy_mesh *,
                                                          const struct msy_mesh_address *))
{
    struct msy_mesh_address *chosen = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < mesh->presence->addresses_count && !mesh->stopping; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (!address->self && !address->abandoned && address->link == 0 &&
            address_rested_at(mesh, address) <= mesh->now_ms && test(mesh, address)) {
            count += 1;
            chosen = msy_prng_below(&mesh->prng, count) == 0 ? address : chosen;
        }
    }
    return chosen;
}

/* True if an anti-entropy dial of the address counts against MSY_RECHECK_SESSION_MS. */
static bool address_is_rationed(const struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    return address->failures == 0 && mesh->now_ms >= address->bridge_until_ms;
}

/* True if anti-entropy is responsible for the address. A small mesh dials the others anyway. */
static bool address_takes_turns(const struct msy_mesh *mesh, const struct msy_mesh_address *address)
{
    return !address->self && !address->metered &&
           (address->abandoned ||
            (msy_neighbour_large_mesh(mesh) && !address_is_lost(mesh, address))) &&
           !address_is_connected(mesh, address);
}

/* Returns the address that has waited longest for an anti-entropy dial, or NULL if none is due. */
static struct msy_mesh_address *address_next_turn(const struct msy_mesh *mesh)
{
    const struct msy_presence *presence = mesh->presence;
    struct msy_mesh_address *chosen = NULL;
    if (mesh->metered != MESHSYNC_METERED_NOT || mesh->stopping) {
        return NULL;
    }
    for (uint32_t i = 0; i < presence->addresses_count; i++) {
        /* The offset breaks ties differently on each node. */
        struct msy_mesh_address *address =
            presence->addresses[(mesh->device[0] + i) % presence->addresses_count];
        if (address->link == 0 && address->recheck_at_ms <= mesh->now_ms &&
            address_rested_at(mesh, address) <= mesh->now_ms &&
            (chosen == NULL || address->recheck_at_ms < chosen->recheck_at_ms) &&
            (presence->recheck_at_ms <= mesh->now_ms || !address_is_rationed(mesh, address)) &&
            address_takes_turns(mesh, address)) {
            chosen = address;
        }
    }
    return chosen;
}

/* Dials an unchecked address, or else the one whose turn it is. The session stays if it turns out
 * to be a bridge. */
static void address_check_route(struct msy_mesh *mesh)
{
    const struct msy_swim *swim = &mesh->presence->swim;
    const uint64_t age_ms = swim->long_ms - swim->self->born_ms;
    const bool large_mesh = msy_neighbour_large_mesh(mesh);
    if (large_mesh && age_ms < (uint64_t)swim->members_count * MSY_CHECK_MEMBER_MS) {
        return;
    }
    struct msy_mesh_address *chosen = large_mesh ? address_pick(mesh, address_is_unchecked) : NULL;
    chosen = chosen != NULL ? chosen : address_next_turn(mesh);
    if (chosen == NULL) {
        return;
    }
    if (address_is_rationed(mesh, chosen)) {
        mesh->presence->recheck_at_ms = mesh->now_ms + MSY_RECHECK_SESSION_MS;
        mesh->presence->recheck_link = mesh->link_next;
    }
    address_dial(mesh, chosen);
}

/* True if an address will need an occasional dial later. */
static bool address_any_waiting(const struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->abandoned ? mesh->metered == MESHSYNC_METERED_NOT
                               : address_rested_at(mesh, address) > mesh->now_ms) {
            return true;
        }
    }
    return false;
}

/* Occasionally dials one random unreachable device, so that the mesh reconnects after a network
 * partition. Returns the time of the next attempt. In a large mesh the timer always runs, which is
 * cheaper than searching for such a device at every call. */
static uint64_t address_heal_partition(struct msy_mesh *mesh)
{
    if (mesh->presence->heal_at_ms != MSY_NEVER && mesh->presence->heal_at_ms > mesh->now_ms) {
        return mesh->presence->heal_at_ms;
    }
    const bool due = mesh->presence->heal_at_ms != MSY_NEVER;
    struct msy_mesh_address *chosen = address_pick(mesh, address_is_lost);
    if (chosen == NULL && !msy_neighbour_large_mesh(mesh) && !address_any_waiting(mesh)) {
        mesh->presence->heal_at_ms = MSY_NEVER;
        return MSY_NEVER;
    }
    if (due && chosen != NULL) {
        address_dial(mesh, chosen);
    }
    if (due) {
        address_check_route(mesh);
    }
    mesh->presence->heal_at_ms = mesh->now_ms + address_backoff(mesh, ADDRESS_SHIFT_MAX);
    return mesh->presence->heal_at_ms;
}

void msy_mesh_address_due(struct msy_mesh *mesh)
{
    uint32_t busy = address_busy(mesh);
    struct msy_mesh_address *silent =
        NULL; /* The most recent of the silent devices that are due. */
    uint64_t next_ms = msy_outdated_expiry_ms(mesh);
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        uint64_t at_ms = address_dial_at(mesh, address, busy < MSY_LEARNT_SESSIONS_MAX);
        if (at_ms <= mesh->now_ms && msy_absent_rest_ms(mesh, address) != 0) {
            silent = silent == NULL || address->contact_unix_ms > silent->contact_unix_ms ? address
                                                                                          : silent;
            at_ms = mesh->now_ms + 1;
        } else if (at_ms <= mesh->now_ms) {
            address_dial(mesh, address);
            busy += address->departed ? 0 : 1;
            at_ms = address_dial_at(mesh, address, busy < MSY_LEARNT_SESSIONS_MAX);
        }
        next_ms = msy_min_u64(next_ms, at_ms);
    }
    if (silent != NULL &&
        address_dial_at(mesh, silent, busy < MSY_LEARNT_SESSIONS_MAX) <= mesh->now_ms) {
        address_dial(mesh, silent);
    }
    mesh->presence->addresses_at_ms = msy_min_u64(next_ms, address_heal_partition(mesh));
}

struct msy_mesh_address *msy_mesh_address_of_link(struct msy_mesh *mesh, uint32_t link)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        if (mesh->presence->addresses[i]->link == link) {
            return mesh->presence->addresses[i];
        }
    }
    return NULL;
}

void msy_mesh_address_connected(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_mesh_address *address = msy_mesh_address_of_link(mesh, link->number);
    if (address == NULL) {
        return;
    }
    if (!address->has_device ||
        memcmp(address->device, link->device, sizeof address->device) != 0) {
        address->has_device = true;
        address->first_hand = false;
        memcpy(address->device, link->device, sizeof address->device);
    }
    memcpy(address->instance, link->instance, sizeof address->instance);
    address->abandoned = false;
    address->heard_unix_ms = mesh->unix_ms;
    address->contact_unix_ms = mesh->unix_ms;
    address->last_error = MESHSYNC_OK;
    address->last_reason = MESHSYNC_REASON_NONE;
    address->last_message[0] = '\0';
}

void msy_mesh_address_self(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_mesh_address *address = msy_mesh_address_of_link(mesh, link->number);
    if (address != NULL) {
        address->self = true;
    }
}

/* Records what a session has shown about its device, whichever side dialled. */
static void address_note_session(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (msy_mesh_address_is_of(address, link->device)) {
            address->metered = link->peer_heartbeat_ms > 0;
            address->contact_unix_ms = mesh->unix_ms;
            if (link->presence->need.supplies) {
                address->bridge_until_ms = mesh->now_ms + MSY_RECHECK_BRIDGE_MS;
            }
        }
    }
}

void msy_mesh_address_ended(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            meshsync_status status, const char *message)
{
    struct msy_mesh_address *address = msy_mesh_address_of_link(mesh, link->number);
    uint64_t good_ms = mesh->keepalive_ms * MSY_SILENT_KEEPALIVES;
    mesh->presence->addresses_at_ms = mesh->now_ms; /* A session has ended, so other addresses may
                                                       now be due for dialling. */
    if (link->presence != NULL && link->presence->need.met) {
        address_note_session(mesh, link);
    }
    if (address == NULL) {
        return;
    }
    if (link->number == mesh->presence->recheck_link && link->live_ms == 0) {
        mesh->presence->recheck_at_ms = mesh->now_ms; /* No session was opened. */
    }
    bool lasted = link->live_ms != 0 && mesh->now_ms - link->live_ms >= good_ms;
    address->link = 0;
    address->near = link->presence != NULL ? link->presence->need.met : address->near;
    address->heard_unix_ms =
        link->heard_unix_ms != 0 ? link->heard_unix_ms : address->heard_unix_ms;
    if (status != MESHSYNC_E_EXISTS) {
        address->failures = lasted || status == MESHSYNC_OK ? 0 : address->failures + 1;
        address->last_error = status;
        address->last_reason = link->end_code;
        (void)snprintf(address->last_message, sizeof address->last_message, "%s", message);
    }
    if (status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_AUTH ||
        status == MESHSYNC_E_UNSUPPORTED) {
        address->failures += 3; /* These errors rarely clear up soon, so back off further. */
    }
    address->retry_at_ms = mesh->now_ms + address_backoff(mesh, address_failures(mesh, address));
    if (!address->seed && !address->self && address->failures >= MSY_LEARNT_FAILURES_MAX &&
        !address_is_dormant(address) && !address_is_lost(mesh, address)) {
        address->abandoned = true;
        if (!address->has_device) {
            msy_mesh_address_remove(mesh, address);
        }
    }
}

void msy_mesh_address_device_gone(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->link == 0 && address->retry_at_ms <= mesh->now_ms &&
            msy_mesh_address_is_of(address, device)) {
            address->retry_at_ms = mesh->now_ms + address_backoff(mesh, address->failures);
        }
    }
    mesh->presence->addresses_at_ms = mesh->now_ms;
}

void msy_mesh_address_on_member(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                                bool alive)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->link == 0 && msy_mesh_address_is_of(address, device)) {
            address->failures = alive ? 0 : address->failures;
            address->contact_unix_ms = mesh->unix_ms; /* It is alive, or was until recently. */
            address->retry_at_ms =
                mesh->now_ms + address_backoff(mesh, address_failures(mesh, address));
            msy_mesh_address_wake_at(mesh, address->retry_at_ms);
        }
    }
}
