/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects the HyParView state machine (presence/neighbour_selection.h) to sessions
 * (docs/internals/protocol.md, section 16). This file reports session changes to the state machine,
 * and sends its output as NEAR messages. If the recipient of a request has no session, the
 * recipient is dialled.
 */
#include "presence/neighbour_sessions.h"

#include <string.h>

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/address_gossip.h"
#include "presence/neighbour_selection.h"
#include "presence/neighbour_state.h"
#include "presence/state.h"
#include "presence/swim_table.h"
#include "presence/unneeded_sessions.h"

/* Maximum number of address entries in one NEAR message. */
enum { NEIGHBOUR_ENTRIES_MAX = (1 + MSY_NEIGHBOURS_SHOWN_MAX) * MSY_DEVICE_ADDRESSES_MAX };

static bool neighbour_is_self(const struct msy_mesh *mesh, const uint8_t *device)
{
    return memcmp(device, mesh->device, sizeof mesh->device) == 0;
}

/* Returns the session that carries NEAR messages to a device, or NULL if there is none yet. */
static struct msy_mesh_link *neighbour_link(const struct msy_mesh *mesh, const uint8_t *device)
{
    for (struct msy_mesh_link *link = mesh->buckets[device[0]]; link != NULL;
         link = link->bucket_next) {
        if (link->state == MSY_LINK_LIVE && link->presence->need.met &&
            memcmp(link->device, device, sizeof link->device) == 0 && msy_channels_open(link)) {
            return link;
        }
    }
    return NULL;
}

void msy_neighbour_note(struct msy_mesh *mesh)
{
    struct msy_neighbours *near = &mesh->presence->neighbours.views;
    for (uint32_t i = 0; i < near->active_count + near->passive_count; i++) {
        const struct msy_neighbours_peer *peer =
            i < near->active_count ? &near->active[i] : &near->passive[i - near->active_count];
        const struct msy_neighbours_device *device = &peer->device;
        const struct msy_mesh_link *link = neighbour_link(mesh, device->key);
        struct msy_neighbours_traits traits = {.group = peer->traits.group};
        if (link != NULL) {
            traits.rtt_us = (uint32_t)msy_min_u64(link->rtt_us, UINT32_MAX);
            traits.group = msy_mesh_address_group(link->remote);
            traits.dialled = !link->accepted;
        } else if (traits.group == 0) {
            traits.group = msy_mesh_address_group_of(mesh, device->key);
        }
        msy_neighbours_note(near, device, &traits);
    }
}

/* --- Sending --- */

/* Writes to the scratch buffer the addresses of the devices that `message` lists. If the message
 * has an origin node and we cannot give the peer any of its addresses, *count stays 0. */
static meshsync_status neighbour_devices(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                         const struct msy_neighbours_message *message,
                                         uint32_t *count)
{
    bool has_origin =
        message->type == MSY_NEIGHBOURS_WALK || message->type == MSY_NEIGHBOURS_SHUFFLE;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK && has_origin) {
        status = msy_mesh_address_put(mesh, txn, link, message->origin.key, &mesh->scratch, count);
    }
    bool good = !has_origin || *count > 0;
    for (uint32_t i = 0; i < message->devices_count && good && status == MESHSYNC_OK; i++) {
        status =
            msy_mesh_address_put(mesh, txn, link, message->devices[i].key, &mesh->scratch, count);
    }
    msy_store_abort(txn);
    return status;
}

static void neighbour_write(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            const struct msy_neighbours_message *message)
{
    struct msy_near_message wire = {
        .kind = message->type, .word = message->word, .hops = message->hops};
    bool has_devices = message->type == MSY_NEIGHBOURS_WALK ||
                       message->type == MSY_NEIGHBOURS_SHUFFLE ||
                       message->type == MSY_NEIGHBOURS_SHOW;
    size_t start = link->plain.len;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&mesh->scratch);
    if (has_devices) {
        status = neighbour_devices(mesh, link, message, &wire.addresses.count);
        if (status != MESHSYNC_OK || wire.addresses.count == 0) {
            msy_mesh_fail(mesh, status);
            return; /* This peer is not allowed to learn any address of the listed devices. */
        }
    }
    status = msy_message_begin_near(&link->plain, &wire);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&link->plain, mesh->scratch.data, mesh->scratch.len);
    }
    if (status == MESHSYNC_OK) {
        msy_message_end(&link->plain, start);
    }
    msy_session_wrote(mesh, link, status);
}

/* Queues a message until there is a session with its recipient. */
static void neighbour_enqueue(struct msy_mesh *mesh, const struct msy_neighbours_effect *effect)
{
    const struct msy_neighbours_message *message = &effect->message;
    bool reachable = msy_mesh_address_has(mesh, effect->device.key);
    if (mesh->presence->neighbours.posts_count == MSY_NEIGHBOURS_POSTS_MAX) {
        return; /* The queue is full. Neighbour selection will retry later. */
    }
    struct msy_neighbours_queued *post =
        &mesh->presence->neighbours.posts[mesh->presence->neighbours.posts_count];
    mesh->presence->neighbours.posts_count += 1;
    memset(post, 0, sizeof *post);
    memcpy(post->device, effect->device.key, sizeof post->device);
    post->message.kind = message->type;
    post->message.word = message->word;
    post->message.hops = message->hops;
    post->until_ms = reachable ? mesh->now_ms + MSY_NEIGHBOURS_POST_MS : mesh->now_ms;
    mesh->presence->neighbours.check_at_ms =
        msy_min_u64(mesh->presence->neighbours.check_at_ms, post->until_ms);
    msy_mesh_address_wake(mesh);
}

/* True if this node does not listen and knows only one device. It keeps that session in any case,
 * and its requests would only make the spokes of a hub evict each other forever. */
static bool neighbour_is_spoke(const struct msy_mesh *mesh)
{
    const struct msy_neighbours *views = &mesh->presence->neighbours.views;
    return mesh->presence->listening_count == 0 && views->active_count + views->passive_count <= 1;
}

static void neighbour_send(struct msy_mesh *mesh, const struct msy_neighbours_effect *effect)
{
    const struct msy_neighbours_message *message = &effect->message;
    struct msy_mesh_link *link = neighbour_link(mesh, effect->device.key);
    const bool asks =
        message->type == MSY_NEIGHBOURS_JOIN ||
        (message->type == MSY_NEIGHBOURS_WALK && neighbour_is_self(mesh, message->origin.key)) ||
        (message->type == MSY_NEIGHBOURS_WORD &&
         (message->word == MSY_NEIGHBOURS_PLEASE || message->word == MSY_NEIGHBOURS_MUST));
    if (link == NULL) {
        if (asks) { /* Dial the recipient to deliver a request, but drop a reply. */
            neighbour_enqueue(mesh, effect);
        }
        return;
    }
    /* Shuffles are background maintenance, so skip them on metered links. */
    if (!(asks && neighbour_is_spoke(mesh)) &&
        (message->type != MSY_NEIGHBOURS_SHUFFLE || !msy_link_is_metered(mesh, link))) {
        neighbour_write(mesh, link, message);
    }
}

static void neighbour_step(struct msy_mesh *mesh, enum msy_neighbours_event_type type,
                           const uint8_t *device, const struct msy_neighbours_message *message)
{
    struct msy_neighbours_event event = {.type = type, .now_ms = mesh->now_ms, .message = message};
    const struct msy_neighbours_effects *effects = &mesh->presence->neighbours.effects;
    if (device != NULL) {
        memcpy(event.device.key, device, sizeof event.device.key);
    }
    msy_neighbours_step(&mesh->presence->neighbours.views, &event,
                        &mesh->presence->neighbours.effects,
                        &mesh->presence->neighbours.views_at_ms);
    for (uint32_t i = 0; i < effects->count; i++) {
        if (effects->list[i].type == MSY_NEIGHBOURS_SEND) {
            neighbour_send(mesh, &effects->list[i]);
            continue;
        }
        mesh->presence->neighbours.need_at_ms =
            msy_min_u64(mesh->presence->neighbours.need_at_ms, mesh->now_ms + MSY_KEEP_MS);
        msy_mesh_address_wake(mesh);
    }
}

void msy_neighbour_on_member(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES],
                             bool returned)
{
    const struct msy_neighbours *near = &mesh->presence->neighbours.views;
    struct msy_neighbours_device key;
    memcpy(key.key, device, sizeof key.key);
    if (mesh->stopping || msy_neighbours_is_active(near, &key)) {
        return; /* A neighbour is removed only when its session ends. */
    }
    if (!returned) {
        neighbour_step(mesh, MSY_NEIGHBOURS_LOST, device, NULL);
    } else if (near->passive_count < MSY_NEIGHBOURS_PASSIVE_MAX &&
               msy_mesh_address_has(mesh, device)) {
        neighbour_step(mesh, MSY_NEIGHBOURS_KNOWN, device,
                       NULL); /* Add the device only if there is room, because every node gets this
                                 same SWIM update. */
    }
}

/* --- Receiving --- */

/* Reads the devices that a NEAR message lists, and records their addresses. Sets *good to false if
 * the originating node is not a member with a known address. */
static meshsync_status neighbour_read(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                      struct msy_addresses *addresses,
                                      struct msy_neighbours_message *message, bool *good)
{
    bool has_origin =
        message->type == MSY_NEIGHBOURS_WALK || message->type == MSY_NEIGHBOURS_SHUFFLE;
    struct msy_store_txn *txn = NULL;
    const uint8_t *device = NULL;
    const uint8_t *origin = NULL;
    meshsync_bytes advertised;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    *good = !has_origin;
    while (status == MESHSYNC_OK && msy_addresses_next(addresses, &device, &advertised)) {
        bool known = false;
        status = msy_mesh_address_take(mesh, txn, link, device, advertised, &known);
        origin = origin == NULL ? device : origin;
        if (has_origin && memcmp(device, origin, MSY_DEVICE_BYTES) == 0) {
            memcpy(message->origin.key, device, sizeof message->origin.key);
            *good = *good || known;
            continue;
        }
        uint32_t last = message->devices_count;
        bool again =
            last > 0 && memcmp(message->devices[last - 1].key, device, MSY_DEVICE_BYTES) == 0;
        if (known && !again && last < MSY_NEIGHBOURS_SHOWN_MAX &&
            !msy_swim_is_gone(&mesh->presence->swim, device)) {
            memcpy(message->devices[last].key, device, MSY_DEVICE_BYTES);
            message->devices_count += 1;
        }
    }
    msy_store_abort(txn);
    return status;
}

/* True for the messages that a node sends only to its configured peers: a JOIN, and the first hop
 * of a normal-priority random walk. */
static bool neighbour_is_for_seed(const struct msy_neighbours_message *message)
{
    return message->type == MSY_NEIGHBOURS_JOIN ||
           (message->type == MSY_NEIGHBOURS_WALK && message->word == MSY_NEIGHBOURS_PLEASE &&
            message->hops == MSY_NEIGHBOURS_HOPS_MAX);
}

meshsync_status msy_neighbour_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content)
{
    struct msy_near_message wire;
    bool good = true;
    if ((link->features & MSY_FEATURE_NEAR) == 0 || !msy_message_get_near(content, &wire) ||
        wire.kind < MSY_NEIGHBOURS_JOIN || wire.kind > MSY_NEIGHBOURS_SHOW ||
        wire.word > MSY_NEIGHBOURS_LEAVE || wire.hops > MSY_NEIGHBOURS_HOPS_MAX ||
        wire.addresses.count > NEIGHBOUR_ENTRIES_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_channels_open(link) || neighbour_is_self(mesh, link->device) || mesh->stopping) {
        return MESHSYNC_OK; /* A device that shares no space cannot be a neighbour. */
    }
    struct msy_neighbours_message message = {.type = (enum msy_neighbours_message_type)wire.kind,
                                             .word = (enum msy_neighbours_word)wire.word,
                                             .hops = (uint32_t)wire.hops};
    msy_neighbour_met(mesh, link);
    if (!mesh->presence->neighbours.is_seed && neighbour_is_for_seed(&message)) {
        mesh->presence->neighbours.is_seed = true;
        msy_mesh_address_wake(mesh);
    }
    meshsync_status status = neighbour_read(mesh, link, &wire.addresses, &message, &good);
    if (status == MESHSYNC_OK && good) {
        neighbour_step(mesh, MSY_NEIGHBOURS_HEARD, link->device, &message);
    }
    return status;
}

/* --- Session changes --- */

static void neighbour_add_sessions(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_LIVE || !link->presence->need.met_now) {
            continue;
        }
        link->presence->need.met_now = false;
        if (msy_mesh_address_is_seed(mesh, link->device)) {
            neighbour_step(mesh, MSY_NEIGHBOURS_CONTACT, link->device, NULL);
        }
        neighbour_step(mesh, MSY_NEIGHBOURS_KNOWN, link->device, NULL);
        if (msy_neighbour_enough(mesh)) {
            mesh->presence->neighbours.need_at_ms =
                mesh->now_ms; /* Decide at once whether the session is needed, so that a short-lived
                                 peer is not advertised. */
        }
    }
}

/* Removes neighbours whose session has ended. */
static void neighbour_drop_lost(struct msy_mesh *mesh)
{
    uint32_t i = 0;
    while (i < mesh->presence->neighbours.views.active_count) {
        const struct msy_neighbours_device device =
            mesh->presence->neighbours.views.active[i].device;
        if (neighbour_link(mesh, device.key) != NULL) {
            i += 1;
            continue;
        }
        neighbour_step(mesh, MSY_NEIGHBOURS_LOST, device.key, NULL);
        if (msy_neighbours_is_active(&mesh->presence->neighbours.views, &device)) {
            return; /* Not reached; this return only guarantees that the loop ends. */
        }
    }
}

/* Sends each queued message whose recipient now has a session, and drops the messages that have
 * timed out. */
static void neighbour_deliver(struct msy_mesh *mesh)
{
    struct msy_neighbours_queued posts[MSY_NEIGHBOURS_POSTS_MAX];
    uint32_t count = mesh->presence->neighbours.posts_count;
    memcpy(posts, mesh->presence->neighbours.posts, count * sizeof posts[0]);
    mesh->presence->neighbours.posts_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_neighbours_queued *post = &posts[i];
        struct msy_mesh_link *link = neighbour_link(mesh, post->device);
        if (link != NULL) {
            struct msy_neighbours_message message = {
                .type = (enum msy_neighbours_message_type)post->message.kind,
                .word = (enum msy_neighbours_word)post->message.word,
                .hops = (uint32_t)post->message.hops};
            memcpy(message.origin.key, mesh->device, sizeof message.origin.key);
            neighbour_write(mesh, link, &message);
        } else if (post->until_ms <= mesh->now_ms) {
            neighbour_step(mesh, MSY_NEIGHBOURS_LOST, post->device, NULL);
        } else if (mesh->presence->neighbours.posts_count < MSY_NEIGHBOURS_POSTS_MAX) {
            mesh->presence->neighbours.posts[mesh->presence->neighbours.posts_count] = *post;
            mesh->presence->neighbours.posts_count += 1;
            mesh->presence->neighbours.check_at_ms =
                msy_min_u64(mesh->presence->neighbours.check_at_ms, post->until_ms);
        }
    }
}

void msy_neighbour_due(struct msy_mesh *mesh)
{
    bool look = mesh->presence->neighbours.check_at_ms <= mesh->now_ms;
    mesh->presence->neighbours.check_at_ms = MSY_NEVER;
    if (mesh->stopping) {
        mesh->presence->neighbours.views_at_ms = MSY_NEVER;
        return;
    }
    if (look) {
        neighbour_add_sessions(mesh);
        neighbour_drop_lost(mesh);
        neighbour_deliver(mesh);
    }
    if (mesh->presence->neighbours.views_at_ms <= mesh->now_ms) {
        neighbour_step(mesh, MSY_NEIGHBOURS_TICK, NULL, NULL);
    }
}

void msy_neighbour_init(struct msy_mesh *mesh)
{
    struct msy_neighbours_device self;
    memcpy(self.key, mesh->device, sizeof self.key);
    msy_neighbours_init(&mesh->presence->neighbours.views, &self,
                        msy_prng_below(&mesh->prng, UINT64_MAX), mesh->now_ms);
    mesh->presence->neighbours.views_at_ms = MSY_NEVER; /* No timer is needed until the first
                                                           session opens. */
    mesh->presence->neighbours.check_at_ms = MSY_NEVER;
    mesh->presence->neighbours.need_at_ms = MSY_NEVER;
}
