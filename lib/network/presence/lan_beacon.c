/* SPDX-License-Identifier: Apache-2.0 */
/* LAN discovery (docs/internals/protocol.md, section 11). A beacon is a multicast datagram that
 * announces a listening node. It carries one tag per space. A tag is a keyed hash, so only nodes
 * with the space's discovery secret can recognize it. */
#include "presence/lan_beacon.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "peer/peer.h"
#include "presence/address_book.h"
#include "presence/dial_reconnect.h"
#include "presence/state.h"

/* Initial interval between LAN beacons. The interval doubles after each beacon. */
#define MSY_BEACON_MS_MIN 500u
/* Maximum beacon interval while the node has no session. */
#define MSY_BEACON_LONELY_MS_MAX 5000u
/* Maximum beacon interval while the node has a session. */
#define MSY_BEACON_MS_MAX 60000u

enum {
    BEACON_NONCE_BYTES = 16,
    BEACON_COUNT_AT = 4 + BEACON_NONCE_BYTES + 2,
    BEACON_HEAD_BYTES = BEACON_COUNT_AT + 1,
    BEACON_TAGS_MIN = 8,
    BEACON_TAGS_MAX = 32,
    BEACON_BYTES_MAX = BEACON_HEAD_BYTES + BEACON_TAGS_MAX * MSY_BLIND_BYTES
};

static const uint8_t beacon_magic[4] = {'m', 's', 'b', 1};
static const char beacon_label[] = "meshsync beacon 1";

/* Normalizes a host address, so that the sender and the receiver of a beacon hash the same text.
 * Removes the brackets and interface name of an IPv6 address, because interface names differ
 * between machines. */
static meshsync_bytes beacon_host(const char *host)
{
    const char *first = host[0] == '[' ? host + 1 : host;
    return (meshsync_bytes){(const uint8_t *)first, strcspn(first, "%]")};
}

/* Computes the keyed hash (the tag) that identifies a space in a beacon. `head` is the beacon's
 * header (magic, nonce, port), and `host` is the sender's address. */
static void beacon_tag(const struct msy_mesh_space *space, const uint8_t *head, const char *host,
                       uint8_t tag[MSY_BLIND_BYTES])
{
    const meshsync_bytes parts[3] = {
        {(const uint8_t *)beacon_label, sizeof beacon_label - 1},
        {head, BEACON_COUNT_AT},
        beacon_host(host),
    };
    msy_hash_keyed(tag, MSY_BLIND_BYTES,
                   (meshsync_bytes){space->discovery, sizeof space->discovery}, parts, 3);
}

/* Returns this node's listening port on the address `host`, or 0 if there is none. */
static uint16_t beacon_port(const struct msy_mesh *mesh, const char *host)
{
    for (uint32_t i = 0; i < mesh->presence->listening_count; i++) {
        const char *text = mesh->presence->listening[i];
        size_t len = msy_mesh_address_host(text);
        const unsigned long port = len > 0 ? strtoul(text + len + 1, NULL, 10) : 0;
        if (len > 0 && port <= UINT16_MAX &&
            (msy_mesh_address_is_any(text) ||
             (len == strlen(host) && memcmp(text, host, len) == 0))) {
            return (uint16_t)port;
        }
    }
    return 0;
}

void msy_beacon_start(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    (void)event;
    mesh->presence->beacon_wait_ms = MSY_BEACON_MS_MIN;
    mesh->presence->beacon_at_ms = mesh->now_ms;
}

void msy_beacon_due(struct msy_mesh *mesh)
{
    uint64_t max_ms = msy_session_count(mesh) > 0 ? MSY_BEACON_MS_MAX : MSY_BEACON_LONELY_MS_MAX;
    uint64_t wait_ms = msy_min_u64(mesh->presence->beacon_wait_ms, max_ms);
    if (mesh->stopping) {
        mesh->presence->beacon_at_ms = MSY_NEVER;
        return;
    }
    mesh->entropy.fill(mesh->entropy.user, mesh->presence->beacon_nonce,
                       sizeof mesh->presence->beacon_nonce);
    mesh->presence->beacon_cursor += BEACON_TAGS_MAX; /* If not all spaces fit in one beacon,
                                                         announce different spaces each time. */
    mesh->presence->beacon_wait_ms = wait_ms * 2;
    mesh->presence->beacon_at_ms =
        mesh->now_ms + wait_ms / 2 + msy_prng_below(&mesh->prng, wait_ms);
    (void)msy_effect_add(mesh, MSY_MESH_BEACON_DUE);
}

static int beacon_compare(const void *a, const void *b)
{
    return memcmp(a, b, MSY_BLIND_BYTES);
}

void msy_beacon_make(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const char *host = event->text;
    uint16_t port = event->id != 0 ? (uint16_t)event->id : beacon_port(mesh, host);
    uint32_t count = mesh->spaces_count < BEACON_TAGS_MAX ? mesh->spaces_count : BEACON_TAGS_MAX;
    uint32_t padded = BEACON_TAGS_MIN;
    if (port == 0 || count == 0) {
        return; /* Nothing to announce. This node still receives beacons. */
    }
    while (padded < count) {
        padded *= 2;
    }
    size_t len = BEACON_HEAD_BYTES + (size_t)padded * MSY_BLIND_BYTES;
    struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_BEACON);
    uint8_t *bytes = effect != NULL ? msy_effect_alloc(mesh, len) : NULL;
    if (bytes == NULL) {
        mesh->effects->count -= effect != NULL ? 1 : 0;
        return;
    }
    memcpy(bytes, beacon_magic, sizeof beacon_magic);
    memcpy(bytes + sizeof beacon_magic, mesh->presence->beacon_nonce, BEACON_NONCE_BYTES);
    msy_put_be16(bytes + BEACON_COUNT_AT - 2, port);
    bytes[BEACON_COUNT_AT] = (uint8_t)padded;
    uint8_t *tags = bytes + BEACON_HEAD_BYTES;
    mesh->entropy.fill(mesh->entropy.user, tags, (size_t)padded * MSY_BLIND_BYTES);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = mesh->spaces_count > BEACON_TAGS_MAX
                          ? (mesh->presence->beacon_cursor + i) % mesh->spaces_count
                          : i;
        beacon_tag(mesh->spaces[at], bytes, host, tags + (size_t)i * MSY_BLIND_BYTES);
    }
    qsort(tags, padded, MSY_BLIND_BYTES, beacon_compare);
    effect->bytes = (meshsync_bytes){bytes, len};
}

/* True if the rate limit allows another incoming beacon to be checked. The limit exists because
 * each check computes one hash per space. */
static bool beacon_rate_allows(struct msy_mesh *mesh)
{
    if (mesh->now_ms - mesh->presence->beacons_since_ms >= 1000) {
        mesh->presence->beacons_since_ms = mesh->now_ms;
        mesh->presence->beacons_count = 0;
    }
    mesh->presence->beacons_count += 1;
    return mesh->presence->beacons_count <= MSY_BEACONS_PER_S_MAX;
}

static bool beacon_matches_space(const struct msy_mesh *mesh, meshsync_bytes bytes,
                                 const char *host)
{
    uint8_t tag[MSY_BLIND_BYTES];
    for (uint32_t i = 0; i < mesh->spaces_count; i++) {
        beacon_tag(mesh->spaces[i], bytes.data, host, tag);
        for (size_t at = BEACON_HEAD_BYTES; at < bytes.len; at += MSY_BLIND_BYTES) {
            if (msy_secret_equal(tag, bytes.data + at, sizeof tag)) {
                return true;
            }
        }
    }
    return false;
}

void msy_beacon_on(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    const char *host = event->text;
    meshsync_bytes bytes = event->bytes;
    char text[MSY_ADDRESS_BYTES_MAX];
    if (bytes.len < BEACON_HEAD_BYTES || bytes.len > BEACON_BYTES_MAX ||
        memcmp(bytes.data, beacon_magic, sizeof beacon_magic) != 0 ||
        bytes.len != BEACON_HEAD_BYTES + (size_t)bytes.data[BEACON_COUNT_AT] * MSY_BLIND_BYTES ||
        memcmp(bytes.data + sizeof beacon_magic, mesh->presence->beacon_nonce,
               BEACON_NONCE_BYTES) == 0) {
        return; /* Ignore malformed datagrams and this node's own beacons. */
    }
    int len = snprintf(text, sizeof text, "%s:%u", host,
                       (unsigned)msy_get_be16(bytes.data + BEACON_COUNT_AT - 2));
    if (len <= 0 || (size_t)len >= sizeof text || msy_mesh_address_known(mesh, text) ||
        !beacon_rate_allows(mesh) || !beacon_matches_space(mesh, bytes, host)) {
        return;
    }
    msy_log_write(mesh->log, MSY_LOG_INFO, "mesh", "beacon from %s", text);
    msy_mesh_address_candidate(mesh, text);
}
