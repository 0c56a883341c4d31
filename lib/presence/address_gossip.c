/* SPDX-License-Identifier: Apache-2.0 */
/* What peers are told of one another (docs/internals/protocol.md, section 10), and what is
 * remembered of it. */
#include "presence/address_gossip.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/address.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"

/* Does it mean nothing on other machines? So it is where it names an interface, too. */
static bool address_stays(const char *text)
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
            msy_mesh_link_wake(mesh, &mesh->links[i]->tell_at_ms, mesh->now_ms + MSY_TELL_MS);
        }
    }
}

/* May the peer know of a device: do both have a session with us in one space? */
static bool address_shares(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                           const uint8_t device[MSY_DEVICE_BYTES])
{
    const struct msy_mesh_link *other = msy_session_with(mesh, device, link);
    for (uint32_t i = 0; other != NULL && !other->presence->keep.spare && i < link->channels_count;
         i++) {
        const struct msy_channel *mine = link->channels[i];
        const struct msy_channel *its = msy_channel_find(other, mine->space);
        if (mine->state == MSY_CHANNEL_OPEN && its != NULL && its->state == MSY_CHANNEL_OPEN) {
            return true;
        }
    }
    return false;
}

/* Calls for each entry that the peer is to be told, in a fixed order; out NULL: only counts. */
static meshsync_status address_entries(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                       struct msy_buf *out, uint32_t *count)
{
    bool local = msy_mesh_address_is_local(link->remote);
    meshsync_status status = MESHSYNC_OK;
    *count = 0;
    for (uint32_t i = 0; i < mesh->presence->listening_count && status == MESHSYNC_OK; i++) {
        if (local || !address_stays(mesh->presence->listening[i])) {
            *count += 1;
            status = out == NULL
                         ? MESHSYNC_OK
                         : msy_message_put_address(out, mesh->device, mesh->presence->listening[i]);
        }
    }
    const uint32_t others =
        mesh->exchange == MESHSYNC_EXCHANGE_ALL ? mesh->presence->addresses_count : 0;
    for (uint32_t i = 0; i < others && status == MESHSYNC_OK; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (!address->own_word || *count >= MSY_MESSAGE_ENTRIES_MAX ||
            memcmp(address->device, link->device, sizeof address->device) == 0 ||
            (!local && address_stays(address->text)) ||
            !address_shares(mesh, link, address->device)) {
            continue;
        }
        *count += 1;
        status = out == NULL ? MESHSYNC_OK
                             : msy_message_put_address(out, address->device, address->text);
    }
    return status;
}

void msy_mesh_address_tell(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint8_t hash[sizeof link->presence->told_hash];
    uint32_t count = 0;
    size_t start = link->plain.len;
    if (!msy_channels_open(link)) {
        return;
    }
    msy_neighbour_met(mesh, link);
    if (mesh->exchange == MESHSYNC_EXCHANGE_NONE) {
        return;
    }
    (void)address_entries(mesh, link, NULL, &count);
    meshsync_status status = msy_message_begin_addresses(&link->plain, count);
    if (status == MESHSYNC_OK) {
        status = address_entries(mesh, link, &link->plain, &count);
    }
    if (status == MESHSYNC_OK) {
        msy_message_end(&link->plain, start);
        const meshsync_bytes part = {link->plain.data + start, link->plain.len - start};
        msy_hash(hash, sizeof hash, &part, 1);
        if (memcmp(hash, link->presence->told_hash, sizeof hash) != 0) {
            memcpy(link->presence->told_hash, hash, sizeof hash);
            msy_session_wrote(mesh, link, MESHSYNC_OK);
            return;
        }
    }
    link->plain.len = start; /* Nothing new, or no memory for it: it can wait. */
}

/* The text as we can use it: "any" becomes the host that we see. False: of no use. */
static bool address_translate(const struct msy_mesh_link *link, bool own, meshsync_bytes told,
                              char text[MSY_ADDRESS_BYTES_MAX])
{
    char plain[MSY_ADDRESS_BYTES_MAX];
    memcpy(plain, told.data, told.len);
    plain[told.len] = '\0';
    if (address_stays(plain) && !msy_mesh_address_is_local(link->remote)) {
        return false;
    }
    if (!msy_mesh_address_is_any(plain)) {
        memcpy(text, plain, told.len + 1);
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

/* Is the device in a space that we share with the peer? A newcomer cannot know its members yet:
 * who tells it something is trusted, but nothing is told on. */
static meshsync_status address_vouched(struct msy_mesh *mesh, struct msy_store_txn *txn,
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
                *good = false; /* Not to be known now, and no reason to end the session. */
                status = MESHSYNC_OK;
            }
        }
    }
    return status;
}

/* What is to be known after a restart, too: where the device of an address listens; gone: no
 * longer. Without memory it is not remembered. */
static void address_remember(struct msy_mesh *mesh, const struct msy_mesh_address *address,
                             bool gone)
{
    const char *text = msy_effect_text(mesh, address->text);
    struct msy_mesh_effect *effect = text != NULL ? msy_effect_add(mesh, MSY_MESH_TOLD) : NULL;
    if (effect != NULL) {
        effect->text = text;
        effect->status = gone ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
        memcpy(effect->device, address->device, sizeof effect->device);
    }
}

/* Enters an address of a device; true: others should hear of it. */
static bool address_learn(struct msy_mesh *mesh, const char *text, const uint8_t *device,
                          bool own_word)
{
    uint32_t known = 0;
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        known += address->has_device && !address->old && strcmp(address->text, text) != 0 &&
                         memcmp(address->device, device, MSY_DEVICE_BYTES) == 0
                     ? 1
                     : 0;
    }
    struct msy_mesh_address *address = msy_mesh_address_find(mesh, text);
    if (address == NULL && known < MSY_DEVICE_ADDRESSES_MAX) {
        address = msy_mesh_address_make(mesh, text);
        if (address != NULL) {
            msy_mesh_address_soon(mesh, address);
        }
    }
    if (address == NULL || address->self) {
        return false;
    }
    bool same = address->has_device && memcmp(address->device, device, MSY_DEVICE_BYTES) == 0;
    if (address->has_device && !same && !own_word) {
        return false; /* Hearsay does not overrule what was seen. */
    }
    bool news = own_word && !(same && address->own_word);
    address->has_device = true;
    address->told = true;
    address->own_word = own_word || (same && address->own_word);
    address->old = address->old && !own_word;
    memcpy(address->device, device, MSY_DEVICE_BYTES);
    if (news) {
        address_remember(mesh, address, false);
    }
    return news;
}

/* One told entry; raises *news when others should hear of it. */
static meshsync_status address_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    const struct msy_mesh_link *link, const uint8_t *device,
                                    meshsync_bytes told, bool *news)
{
    char text[MSY_ADDRESS_BYTES_MAX];
    bool own = memcmp(device, link->device, MSY_DEVICE_BYTES) == 0;
    bool good = false;
    if (memcmp(device, mesh->device, MSY_DEVICE_BYTES) == 0 ||
        mesh->exchange == MESHSYNC_EXCHANGE_NONE ||
        (!own && mesh->exchange != MESHSYNC_EXCHANGE_ALL) ||
        !address_translate(link, own, told, text)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = address_vouched(mesh, txn, link, device, true, &good);
    if (status == MESHSYNC_OK && good) {
        *news = address_learn(mesh, text, device, own) || *news;
    }
    return status;
}

/* A device says again where it listens. What it said before, and could say by this link, is old
 * unless it says it again; another session of it may be one of a clone. */
static void address_renew(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool local = msy_mesh_address_is_local(link->remote);
    bool alone = msy_session_with(mesh, link->device, link) == NULL;
    for (uint32_t i = 0; i < mesh->presence->addresses_count; i++) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        address->old = alone && address->own_word && (local || !address_stays(address->text)) &&
                       memcmp(address->device, link->device, sizeof address->device) == 0;
    }
}

static void address_drop_old(struct msy_mesh *mesh)
{
    uint32_t i = 0;
    while (i < mesh->presence->addresses_count) {
        struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->old) {
            address_remember(mesh, address, true);
            address->old = false;
            address->own_word = false;
            address->told = false;
            if (!address->seed && address->link == 0) {
                msy_mesh_address_remove(mesh, address);
                continue;
            }
        }
        i += 1;
    }
}

meshsync_status msy_mesh_address_on_told(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                         meshsync_bytes content)
{
    struct msy_addresses addresses;
    struct msy_store_txn *txn = NULL;
    const uint8_t *device = NULL;
    meshsync_bytes told;
    bool news = false;
    if (!msy_message_get_addresses(content, &addresses)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_channels_open(link) || mesh->exchange == MESHSYNC_EXCHANGE_NONE) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    address_renew(mesh, link);
    while (status == MESHSYNC_OK && msy_addresses_next(&addresses, &device, &told)) {
        status = address_take(mesh, txn, link, device, told, &news);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        address_drop_old(mesh);
    }
    for (uint32_t i = 0; news && i < mesh->links_count; i++) {
        if (mesh->links[i] != link && mesh->links[i]->state == MSY_LINK_LIVE) {
            msy_mesh_link_wake(mesh, &mesh->links[i]->tell_at_ms, mesh->now_ms + MSY_TELL_MS);
        }
    }
    return status;
}

void msy_mesh_address_remembered(struct msy_mesh *mesh, const struct msy_mesh_event *event)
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
        address->own_word = true;
        address->told = true;
        memcpy(address->device, device.data, device.len);
        msy_mesh_address_soon(mesh, address);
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
        if (local || !msy_mesh_address_is_local(mesh->presence->listening[i])) {
            *count += 1;
            status = msy_message_put_address(out, device, mesh->presence->listening[i]);
        }
    }
    if (!self) {
        status = address_vouched(mesh, txn, link, device, false, &good);
    }
    for (uint32_t i = 0;
         !self && good && i < mesh->presence->addresses_count && status == MESHSYNC_OK; i++) {
        const struct msy_mesh_address *address = mesh->presence->addresses[i];
        if (address->told && address->has_device &&
            (local || !msy_mesh_address_is_local(address->text)) &&
            memcmp(address->device, device, MSY_DEVICE_BYTES) == 0) {
            *count += 1;
            status = msy_message_put_address(out, device, address->text);
        }
    }
    return status;
}

meshsync_status msy_mesh_address_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, const uint8_t *device,
                                      meshsync_bytes told, bool *good)
{
    bool news = false;
    meshsync_status status = address_take(mesh, txn, link, device, told, &news);
    *good = false;
    if (status == MESHSYNC_OK && msy_mesh_address_has(mesh, device)) {
        status = address_vouched(mesh, txn, link, device, true, good);
    }
    return status;
}
