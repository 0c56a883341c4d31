/* SPDX-License-Identifier: Apache-2.0 */
/* Advertises listening addresses to peers and learns addresses from them
 * (docs/internals/protocol.md, section 10). Also asks the host to save learned addresses, so that
 * they survive a restart. */
#include "presence/address_gossip.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/absent_devices.h"
#include "presence/address_book.h"
#include "presence/dial_reconnect.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"

/* Addresses in one message. They fill a passive view, and a hub must not send its whole fleet. As
 * many again are reserved for small spaces, which have at most this number of sessions. */
enum { ADDRESS_ENTRIES = 64 };

/* True if the address is meaningless on other machines: it is a loopback or Unix socket address, or
 * includes an interface name. */
static bool address_is_host_only(const char *text)
{
    return msy_mesh_address_is_local(text) || strchr(text, '%') != NULL;
}

void msy_mesh_address_listening(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const char *text = event->text;
    if (text == NULL || text[0] == '\0' || strlen(text) >= MSY_ADDRESS_BYTES_MAX ||
        mesh->presence->listening_count >= MSY_LISTENING_MAX) {
        return;
    }
    for (uint32_t i = 0; i < mesh->presence->listening_count; i++) {
        if (strcmp(mesh->presence->listening[i], text) == 0) {
            return;
        }
    }
    memcpy(mesh->presence->listening[mesh->presence->listening_count], text, strlen(text) + 1);
    mesh->presence->listening_count += 1;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->state == MSY_LINK_LIVE) {
            msy_mesh_link_wake(mesh, mesh->links[i], &mesh->links[i]->addresses_at_ms,
                               mesh->now_ms + MSY_ADDRESS_ANNOUNCE_MS);
        }
    }
}

/* Returns the channel's space if it is open and small, and otherwise NULL. */
static const struct msy_mesh_space *address_small_space(struct msy_mesh *mesh,
                                                        const struct msy_channel *channel)
{
    const struct msy_mesh_space *space =
        channel->state == MSY_CHANNEL_OPEN ? msy_space_find(mesh, channel->space) : NULL;
    return space != NULL && space->links_count <= ADDRESS_ENTRIES ? space : NULL;
}

/* Marks the first key byte of each other peer in the link's small spaces, which rules out most
 * addresses without a search. Returns false if there is no such peer. */
static bool address_mark_close(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               bool marks[UINT8_MAX + 1])
{
    bool any = false;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_mesh_space *space = address_small_space(mesh, link->channels[i]);
        for (uint32_t k = 0; space != NULL && k < space->links_count; k++) {
            if (space->links[k] != link) {
                any = marks[space->links[k]->device[0]] = true;
            }
        }
    }
    return any;
}

/* True if we may tell the peer of `link` about `device`. The peer and the device must each have a
 * session with this node in the same space. */
static bool address_shares(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                           const uint8_t device[MSY_DEVICE_BYTES])
{
    const struct msy_mesh_link *other = msy_session_with(mesh, device, link);
    for (uint32_t i = 0;
         other != NULL && !other->presence->need.unneeded && i < link->channels_count; i++) {
        const struct msy_channel *mine = link->channels[i];
        const struct msy_channel *theirs = msy_channel_find(other, mine->space);
        if (mine->state == MSY_CHANNEL_OPEN && theirs != NULL &&
            theirs->state == MSY_CHANNEL_OPEN) {
            return true;
        }
    }
    return false;
}

/* A peer ends the session if it receives an address with a space or a character outside ASCII,
 * which the path of a socket may have. */
static bool address_is_sendable(const char *text)
{
    while (*text > ' ' && *text <= '~') {
        text++;
    }
    return *text == '\0';
}

/* Appends to `out` the addresses to advertise to the peer, in a fixed order. If `out` is NULL, only
 * counts the addresses. */
static meshsync_status address_entries(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                       struct msy_buf *out, uint32_t *count)
{
    bool local = msy_mesh_address_is_local(link->remote);
    meshsync_status status = MESHSYNC_OK;
    *count = 0;
    for (uint32_t i = 0; i < mesh->presence->listening_count && status == MESHSYNC_OK; i++) {
        if (address_is_sendable(mesh->presence->listening[i]) &&
            (local || !address_is_host_only(mesh->presence->listening[i]))) {
            *count += 1;
            status = out == NULL
                         ? MESHSYNC_OK
                         : msy_message_put_address(out, mesh->device, mesh->presence->listening[i]);
        }
    }
    const uint32_t others =
        mesh->exchange == MESHSYNC_EXCHANGE_ALL ? mesh->presence->addresses_count : 0;
    bool marks[UINT8_MAX + 1] = {false};
    const uint32_t count_max =
        address_mark_close(mesh, link, marks) ? 2 * ADDRESS_ENTRIES : ADDRESS_ENTRIES;
    for (uint32_t i = 0; i < others && *count < count_max && status == MESHSYNC_OK; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (!address->first_hand || (*count >= ADDRESS_ENTRIES && !marks[address->device[0]]) ||
            memcmp(address->device, link->device, sizeof address->device) == 0 ||
            (!local && address_is_host_only(address->text)) ||
            !address_is_sendable(address->text) || !address_shares(mesh, link, address->device)) {
            continue;
        }
        *count += 1;
        status = out == NULL ? MESHSYNC_OK
                             : msy_message_put_address(out, address->device, address->text);
    }
    return status;
}

/* Tells the members of a peer's small spaces its addresses whenever those spaces change. If we have
 * several spaces, random walks and shuffles may reach only neighbours in the other ones. */
static void address_introduce(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        sum += link->channels[i]->state == MSY_CHANNEL_OPEN ? link->channels[i]->space : 0;
    }
    if (mesh->spaces_count < 2 || sum == link->presence->open_sum ||
        !msy_mesh_address_has(mesh, link->device)) {
        return;
    }
    link->presence->open_sum = sum;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_mesh_space *space = address_small_space(mesh, link->channels[i]);
        for (uint32_t k = 0; space != NULL && k < space->links_count; k++) {
            struct msy_mesh_link *other = space->links[k];
            if (other != link && other->state == MSY_LINK_LIVE) {
                msy_mesh_link_wake(mesh, other, &other->addresses_at_ms,
                                   mesh->now_ms + MSY_ADDRESS_ANNOUNCE_MS);
            }
        }
    }
}

void msy_mesh_address_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint8_t hash[sizeof link->presence->sent_hash];
    uint32_t count = 0;
    size_t start = link->plain.len;
    if (!msy_channels_open(link)) {
        return;
    }
    msy_neighbour_met(mesh, link);
    if (mesh->exchange == MESHSYNC_EXCHANGE_NONE) {
        return;
    }
    address_introduce(mesh, link);
    (void)address_entries(mesh, link, NULL, &count);
    meshsync_status status = msy_message_begin_addresses(&link->plain, count);
    if (status == MESHSYNC_OK) {
        status = address_entries(mesh, link, &link->plain, &count);
    }
    if (status == MESHSYNC_OK) {
        msy_message_end(&link->plain, start);
        const meshsync_bytes part = {link->plain.data + start, link->plain.len - start};
        msy_hash(hash, sizeof hash, &part, 1);
        if (memcmp(hash, link->presence->sent_hash, sizeof hash) != 0) {
            memcpy(link->presence->sent_hash, hash, sizeof hash);
            msy_session_wrote(mesh, link, MESHSYNC_OK);
            return;
        }
    }
    link->plain.len = start; /* Discard the message, because it equals the last one sent or memory
                                ran out. */
}

/* Converts an advertised address to one that this node can dial. A wildcard host is replaced with
 * the link's remote host. Returns false if the address is unusable. */
static bool address_translate(const struct msy_mesh_link *link, bool own, meshsync_bytes advertised,
                              char text[MSY_ADDRESS_BYTES_MAX])
{
    char plain[MSY_ADDRESS_BYTES_MAX];
    memcpy(plain, advertised.data, advertised.len);
    plain[advertised.len] = '\0';
    if (address_is_host_only(plain) && !msy_mesh_address_is_local(link->remote)) {
        return false;
    }
    if (!msy_mesh_address_is_any(plain)) {
        memcpy(text, plain, advertised.len + 1);
        return true;
    }
    size_t host = msy_mesh_address_host(link->remote);
    const char *port = plain + msy_mesh_address_host(plain);
    if (!own || host == 0 || host + strlen(port) >= MSY_ADDRESS_BYTES_MAX) {
        return false;
    }
    memcpy(text, link->remote, host);
    memcpy(text + host, port, strlen(port) + 1);
    return true;
}

/* Sets *good to true if `device` is a member of a space that we share with the peer. While this
 * node is still joining a space, the members are unknown, and *good is set to `trusts`. Callers
 * pass true for incoming addresses and false for outgoing addresses. */
static meshsync_status address_check_member(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                            const struct msy_mesh_link *link, const uint8_t *device,
                                            bool trusts, bool *good)
{
    meshsync_status status = MESHSYNC_OK;
    *good = memcmp(device, link->device, MSY_DEVICE_BYTES) == 0;
    for (uint32_t i = 0; i < link->channels_count && status == MESHSYNC_OK && !*good; i++) {
        const struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (channel->state != MSY_CHANNEL_OPEN || space == NULL) {
            continue;
        }
        *good = trusts && space->joining;
        if (!*good && !space->joining) {
            status = mesh->ports.is_member(mesh->ports.user, txn, channel->space, device, good);
            if (status == MESHSYNC_E_STORE_CORRUPT) {
                *good = false; /* Treat the device as a non-member instead of ending the session. */
                status = MESHSYNC_OK;
            }
        }
    }
    return status;
}

/* Asks the host to save a device's address so that it survives a restart. If `gone` is true, asks
 * the host to delete the address instead. The request is dropped if memory runs out. */
static void address_persist(struct msy_mesh *mesh, const struct msy_mesh_address *address,
                            bool gone)
{
    const char *text = msy_effect_text(mesh, address->text);
    struct msy_mesh_effect *effect =
        text != NULL ? msy_effect_add(mesh, MSY_MESH_SAVE_ADDRESS) : NULL;
    if (effect != NULL) {
        effect->text = text;
        effect->status = gone ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
        memcpy(effect->device, address->device, sizeof effect->device);
    }
}

/* Records an address of a device. Returns true if the address is new and should be advertised to
 * other peers. */
static bool address_learn(struct msy_mesh *mesh, const char *text, const uint8_t *device,
                          bool first_hand)
{
    uint32_t known = 0;
    struct msy_mesh_address *spare = NULL;
    struct msy_mesh_address *address = msy_mesh_address_find_live(mesh, text);
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *other = mesh->presence->addresses[i];
        if (!other->stale && other != address && msy_mesh_address_is_of(other, device)) {
            known += 1;
            spare = other->abandoned && other->link == 0 ? other : spare;
        }
    }
    if (address == NULL && known >= MSY_DEVICE_ADDRESSES_MAX && spare != NULL) {
        msy_mesh_address_remove(mesh, spare);
        known -= 1;
    }
    if (address == NULL && known < MSY_DEVICE_ADDRESSES_MAX) {
        address = msy_mesh_address_make(mesh, text);
        if (address != NULL) {
            msy_mesh_address_schedule(mesh, address);
        }
    }
    if (address == NULL || address->self) {
        return false;
    }
    bool same = msy_mesh_address_is_of(address, device);
    if (address->has_device && !same && !first_hand) {
        return false; /* A third party cannot reassign an address to another device. */
    }
    bool news = first_hand && !(same && address->first_hand);
    if (!address->has_device) {
        address->routed_ms = mesh->presence->swim.long_ms; /* It came by a working route. */
    }
    address->has_device = true;
    address->abandoned = false;
    address->advertised = true;
    address->first_hand = first_hand || (same && address->first_hand);
    address->stale = address->stale && !first_hand;
    memcpy(address->device, device, MSY_DEVICE_BYTES);
    if (news) {
        address_persist(mesh, address, false);
    }
    return news;
}

/* Processes one address that the peer advertised in any message, and passes it on if it is new.
 * Sets *unknown if the device is not known to be a member. */
static meshsync_status address_receive(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       const struct msy_mesh_link *link, const uint8_t *device,
                                       meshsync_bytes advertised, bool *unknown)
{
    char text[MSY_ADDRESS_BYTES_MAX];
    bool own = memcmp(device, link->device, MSY_DEVICE_BYTES) == 0;
    bool good = false;
    if (memcmp(device, mesh->device, MSY_DEVICE_BYTES) == 0 ||
        mesh->exchange == MESHSYNC_EXCHANGE_NONE ||
        (!own && mesh->exchange != MESHSYNC_EXCHANGE_ALL) ||
        !address_translate(link, own, advertised, text)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = address_check_member(mesh, txn, link, device, true, &good);
    const bool news = status == MESHSYNC_OK && good && address_learn(mesh, text, device, own);
    for (uint32_t i = 0; news && i < mesh->links_count; i++) {
        if (mesh->links[i] != link && mesh->links[i]->state == MSY_LINK_LIVE) {
            msy_mesh_link_wake(mesh, mesh->links[i], &mesh->links[i]->addresses_at_ms,
                               mesh->now_ms + MSY_ADDRESS_ANNOUNCE_MS);
        }
    }
    *unknown = *unknown || !good;
    return status;
}

/*
 * Marks the peer's known addresses as stale before we read its new address list. Reading the list
 * clears the mark of each listed address. If the peer is on another machine, machine-local
 * addresses are not marked, because the peer omits them. If the device has a second session,
 * nothing is marked, because that session may belong to a clone.
 */
static void address_mark_stale(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool local = msy_mesh_address_is_local(link->remote);
    bool alone = true; /* A node that has moved may still have its dead session. */
    for (const struct msy_mesh_link *other = mesh->buckets[link->device[0]]; other != NULL;
         other = other->bucket_next) {
        alone = alone && (other->state != MSY_LINK_LIVE ||
                          memcmp(other->device, link->device, sizeof link->device) != 0 ||
                          memcmp(other->instance, link->instance, sizeof link->instance) == 0);
    }
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        address->stale = alone && address->first_hand &&
                         memcmp(address->device, link->device, sizeof address->device) == 0 &&
                         (local || !address_is_host_only(address->text));
    }
}

static void address_drop_stale(struct msy_mesh *mesh)
{
    uint32_t i = 0;
    while (i < mesh->presence->addresses_count) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->stale) {
            address_persist(mesh, address, true);
            address->stale = false;
            address->first_hand = false;
            address->advertised = false;
            if (!address->seed && address->link == 0) {
                msy_mesh_address_remove(mesh, address);
                continue;
            }
        }
        i += 1;
    }
}

void msy_mesh_address_drop_departed(struct msy_mesh *mesh)
{
    for (uint32_t i = mesh->presence->addresses_count; i-- > 0;) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->departed) {
            address_persist(mesh, address, true);
            msy_mesh_address_remove(mesh, address);
        }
    }
}

meshsync_status msy_mesh_address_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content)
{
    struct msy_addresses addresses;
    struct msy_store_txn *txn = NULL;
    const uint8_t *device = NULL;
    meshsync_bytes advertised;
    bool unknown = false;
    if (!msy_message_get_addresses(content, &addresses)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_channels_open(link) || mesh->exchange == MESHSYNC_EXCHANGE_NONE) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    address_mark_stale(mesh, link);
    while (status == MESHSYNC_OK && msy_addresses_next(&addresses, &device, &advertised)) {
        status = address_receive(mesh, txn, link, device, advertised, &unknown);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        address_drop_stale(mesh);
        address_introduce(mesh, link);
    }
    msy_buf_fini(&link->presence->early);
    if (unknown) { /* The peer will not repeat it. A failure loses only these addresses. */
        (void)msy_buf_append(&link->presence->early, content.data, content.len);
    }
    return status;
}

void msy_mesh_address_retry(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_buf early = link->presence->early;
    if (early.len > 0 && link->state == MSY_LINK_LIVE) {
        msy_buf_init(&link->presence->early, mesh->alloc, MSY_ADDRESS_EARLY_BYTES_MAX);
        msy_mesh_fail(mesh, msy_mesh_address_on_message(mesh, link, msy_buf_bytes(&early)));
        msy_buf_fini(&early);
    }
}

void msy_mesh_address_restore(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const char *text = event->text;
    meshsync_bytes device = event->bytes;
    if (text == NULL || text[0] == '\0' || strlen(text) >= MSY_ADDRESS_BYTES_MAX ||
        device.len != MSY_DEVICE_BYTES) {
        return;
    }
    struct msy_mesh_address *address = msy_mesh_address_make(mesh, text);
    if (address != NULL && !address->has_device) {
        address->has_device = true;
        address->first_hand = true;
        address->advertised = true;
        memcpy(address->device, device.data, device.len);
        msy_mesh_address_schedule(mesh, address);
        msy_absent_restore(mesh, address);
    }
}

meshsync_status msy_mesh_address_put(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     const struct msy_mesh_link *link, const uint8_t *device,
                                     struct msy_buf *out, uint32_t *count)
{
    bool local = msy_mesh_address_is_local(link->remote);
    bool self = memcmp(device, mesh->device, MSY_DEVICE_BYTES) == 0;
    bool good = self;
    meshsync_status status = MESHSYNC_OK;
    if (mesh->exchange == MESHSYNC_EXCHANGE_NONE ||
        (!self && mesh->exchange != MESHSYNC_EXCHANGE_ALL)) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; self && i < mesh->presence->listening_count &&
                         i < MSY_DEVICE_ADDRESSES_MAX && status == MESHSYNC_OK;
         i++) {
        if (address_is_sendable(mesh->presence->listening[i]) &&
            (local || !msy_mesh_address_is_local(mesh->presence->listening[i]))) {
            *count += 1;
            status = msy_message_put_address(out, device, mesh->presence->listening[i]);
        }
    }
    if (!self) {
        status = address_check_member(mesh, txn, link, device, false, &good);
    }
    for (uint32_t i = 0;
         !self && good && i < mesh->presence->addresses_count && status == MESHSYNC_OK; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->advertised && !address->abandoned && msy_mesh_address_is_of(address, device) &&
            address_is_sendable(address->text) &&
            (local || !msy_mesh_address_is_local(address->text))) {
            *count += 1;
            status = msy_message_put_address(out, device, address->text);
        }
    }
    return status;
}

meshsync_status msy_mesh_address_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, const uint8_t *device,
                                      meshsync_bytes advertised, bool *good)
{
    bool unknown = false;
    meshsync_status status = address_receive(mesh, txn, link, device, advertised, &unknown);
    *good = false;
    if (status == MESHSYNC_OK && msy_mesh_address_has(mesh, device)) {
        status = address_check_member(mesh, txn, link, device, true, good);
    }
    return status;
}
