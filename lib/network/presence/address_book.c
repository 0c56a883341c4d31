/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the known peer addresses in a sorted array, and classifies address strings
 * (docs/internals/protocol.md, section 10). presence/dial_reconnect.c dials the addresses. */
#include "presence/address_book.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "presence/neighbour_selection.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"

/* Soft limit on the number of stored addresses. At the limit, adding an address evicts another one.
 * The addresses of devices in the active or passive view are never evicted. */
#define MSY_ADDRESSES_SOFT_MAX 192u

/* --- Address strings --- */

size_t msy_mesh_address_host(const char *text)
{
    const char *colon = strrchr(text, ':');
    if (strncmp(text, "unix:", 5) == 0 || colon == NULL) {
        return 0;
    }
    return (size_t)(colon - text);
}

static bool address_host_is(const char *text, const char *host)
{
    size_t len = msy_mesh_address_host(text);
    return len == strlen(host) && memcmp(text, host, len) == 0;
}

bool msy_mesh_address_is_any(const char *text)
{
    return address_host_is(text, "0.0.0.0") || address_host_is(text, "[::]") ||
           address_host_is(text, "*");
}

bool msy_mesh_address_is_local(const char *text)
{
    return strncmp(text, "unix:", 5) == 0 || strncmp(text, "127.", 4) == 0 ||
           address_host_is(text, "[::1]") || address_host_is(text, "localhost");
}

/* --- The address book --- */

static uint32_t address_lower(const struct msy_mesh *mesh, const char *text)
{
    uint32_t low = 0;
    uint32_t high = mesh->presence->addresses_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (strcmp(mesh->presence->addresses[middle]->text, text) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct msy_mesh_address *msy_mesh_address_find(struct msy_mesh *mesh, const char *text)
{
    uint32_t at = address_lower(mesh, text);
    if (at < mesh->presence->addresses_count &&
        strcmp(mesh->presence->addresses[at]->text, text) == 0) {
        return mesh->presence->addresses[at];
    }
    return NULL;
}

void msy_mesh_address_remove(struct msy_mesh *mesh, struct msy_mesh_address *address)
{
    uint32_t at = address_lower(mesh, address->text);
    mesh->presence->addresses_count -= 1;
    memmove(&mesh->presence->addresses[at], &mesh->presence->addresses[at + 1],
            (mesh->presence->addresses_count - at) * sizeof *mesh->presence->addresses);
    msy_free(mesh->alloc, address, sizeof *address);
}

struct msy_mesh_address *msy_mesh_address_find_live(struct msy_mesh *mesh, const char *text)
{
    struct msy_mesh_address *address = msy_mesh_address_find(mesh, text);
    if (address != NULL && address->abandoned && address->link == 0) {
        msy_mesh_address_remove(mesh, address);
        return NULL;
    }
    return address;
}

void msy_mesh_address_free(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        msy_free(mesh->alloc, mesh->presence->addresses[i], sizeof *mesh->presence->addresses[i]);
    }
    msy_free(mesh->alloc, mesh->presence->addresses,
             mesh->presence->addresses_cap * sizeof *mesh->presence->addresses);
    mesh->presence->addresses = NULL;
    mesh->presence->addresses_count = 0;
}

void msy_mesh_address_wake_at(struct msy_mesh *mesh, uint64_t at_ms)
{
    mesh->presence->addresses_at_ms = msy_min_u64(mesh->presence->addresses_at_ms, at_ms);
}

/* Evicts one unused address if the address book has reached its soft limit. Devices in the active
 * or passive view keep their addresses. Eviction is needed because peers in a large mesh keep
 * advertising new addresses. */
static void address_evict(struct msy_mesh *mesh)
{
    uint32_t count = mesh->presence->addresses_count;
    uint32_t first = count > 0 ? (uint32_t)msy_prng_below(&mesh->prng, count) : 0;
    for (uint32_t i = 0; i < count && count >= MSY_ADDRESSES_SOFT_MAX; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[(first + i) % count];
        struct msy_neighbours_device device;
        memcpy(device.key, address->device, sizeof device.key);
        if (address->has_device && !address->seed && !address->self && address->link == 0 &&
            !address->sought && !msy_neighbours_knows(&mesh->presence->neighbours.views, &device) &&
            !msy_neighbour_has_queued(mesh, address->device)) {
            msy_mesh_address_remove(mesh, address);
            return;
        }
    }
}

struct msy_mesh_address *msy_mesh_address_make(struct msy_mesh *mesh, const char *text)
{
    struct msy_mesh_address *address = msy_mesh_address_find(mesh, text);
    if (address == NULL) {
        address_evict(mesh);
    }
    uint32_t at = address_lower(mesh, text);
    if (address != NULL || mesh->presence->addresses_count >= MSY_ADDRESSES_MAX) {
        return address;
    }
    bool grown =
        msy_array_grow(mesh->alloc, &mesh->presence->addresses, &mesh->presence->addresses_cap,
                       mesh->presence->addresses_count + 1, sizeof *mesh->presence->addresses);
    address = grown ? msy_new(mesh->alloc, sizeof *address) : NULL;
    if (address == NULL) {
        return NULL;
    }
    memcpy(address->text, text, strlen(text) + 1);
    address->contact_unix_ms = mesh->unix_ms;
    address->retry_at_ms = mesh->now_ms;
    address->recheck_at_ms = mesh->now_ms + MSY_RECHECK_ADDRESS_MS;
    memmove(&mesh->presence->addresses[at + 1], &mesh->presence->addresses[at],
            (mesh->presence->addresses_count - at) * sizeof *mesh->presence->addresses);
    mesh->presence->addresses[at] = address;
    mesh->presence->addresses_count += 1;
    return address;
}

static meshsync_status address_add_seed(struct msy_mesh *mesh, const char *text)
{
    if (text == NULL || text[0] == '\0' || strlen(text) >= MSY_ADDRESS_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    struct msy_mesh_address *address = msy_mesh_address_make(mesh, text);
    if (address == NULL) {
        return mesh->presence->addresses_count >= MSY_ADDRESSES_MAX ? MESHSYNC_E_LIMIT
                                                                    : MESHSYNC_E_NO_MEMORY;
    }
    address->seed = true;
    address->abandoned = false;
    address->near = false; /* The user added this seed, so dial it even in a large mesh. */
    if (address->link == 0) {
        address->retry_at_ms = mesh->now_ms;
        msy_mesh_address_wake_at(mesh, mesh->now_ms);
    }
    return MESHSYNC_OK;
}

bool msy_mesh_address_known(struct msy_mesh *mesh, const char *text)
{
    const struct msy_mesh_address *address = msy_mesh_address_find(mesh, text);
    return address != NULL && !address->abandoned;
}

static meshsync_status address_remove_seed(struct msy_mesh *mesh, const char *text)
{
    struct msy_mesh_address *address = text == NULL ? NULL : msy_mesh_address_find(mesh, text);
    if (address == NULL || !address->seed) {
        return MESHSYNC_E_NOT_FOUND;
    }
    struct msy_mesh_link *link =
        address->link == 0 ? NULL : msy_mesh_link_find(mesh, address->link);
    msy_mesh_address_remove(mesh, address);
    if (link != NULL) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_CANCELLED, "its address was removed");
    }
    return MESHSYNC_OK;
}

void msy_mesh_address_seed(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    msy_mesh_fail(mesh, event->type == MSY_MESH_PEER_ADD ? address_add_seed(mesh, event->text)
                                                         : address_remove_seed(mesh, event->text));
}

/* --- Queries for the neighbour views --- */

bool msy_mesh_address_has(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (msy_mesh_address_is_of(address, device) && !address->abandoned) {
            return true;
        }
    }
    return false;
}

bool msy_mesh_address_is_seed(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->seed && msy_mesh_address_is_of(address, device)) {
            return true;
        }
    }
    return false;
}

uint32_t msy_mesh_address_group(const char *text)
{
    uint32_t group = 2166136261u; /* FNV-1a */
    char mark = text[0] == '[' ? ':' : '.';
    uint32_t marks = 0;
    for (const char *at = text; *at != '\0' && marks < 2; at++) {
        marks += *at == mark ? 1 : 0;
        group = (group ^ (uint8_t)*at) * 16777619u;
    }
    return group != 0 ? group : 1;
}

uint32_t msy_mesh_address_group_of(const struct msy_mesh *mesh,
                                   const uint8_t device[MSY_DEVICE_BYTES])
{
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        if (msy_mesh_address_is_of(mesh->presence->addresses[i], device)) {
            return msy_mesh_address_group(mesh->presence->addresses[i]->text);
        }
    }
    return 0;
}

void msy_mesh_address_wake(struct msy_mesh *mesh)
{
    msy_mesh_address_wake_at(mesh, mesh->now_ms);
}
