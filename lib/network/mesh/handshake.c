/* SPDX-License-Identifier: Apache-2.0 */
/* The Noise XX handshake (docs/internals/protocol.md, section 3). Its encrypted payloads carry each
 * side's greeting: the device key, protocol versions and features. A greeting is trusted only after
 * the peer has proved that it has the matching private key. */
#include "mesh/handshake.h"

#include <string.h>

#include "mesh/framing.h"
#include "mesh/session.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "wire/link_preamble.h"

/* Minimum number of tips for comparing a version vector by sketch. A smaller vector is sent in
 * full, because a sketch would save little and take longer. */
#define MSY_SKETCH_TIPS_MIN 64u
/* Maximum number of sessions that may keep compression streams at the same time. */
#define MSY_PACK_SESSIONS_MAX 16u

enum {
    HANDSHAKE_VERSION_MIN = 1,
    HANDSHAKE_VERSION_MAX = 1,
    HANDSHAKE_FEATURES = MSY_FEATURES_REQUIRED | MSY_FEATURE_PACKED | MSY_FEATURE_FRAMES |
                         MSY_FEATURE_NEAR | MSY_FEATURE_MEMBERS | MSY_FEATURE_SINCE |
                         MSY_FEATURE_SITE | MSY_FEATURE_CELLS
};

/* Returns MSY_FEATURE_ALONE if we have no session. The flag asks our first peer to push the changes
 * that we lack. The flag is omitted while the log is damaged, because new changes may depend on the
 * damaged records. */
static uint64_t handshake_alone(const struct msy_mesh *mesh)
{
    uint64_t damaged[MSY_STORE_DAMAGED_MAX];
    bool alone = msy_session_count(mesh) == 0 && msy_store_damaged(mesh->store, damaged) == 0;
    return alone ? MSY_FEATURE_ALONE : 0;
}

/* Returns MSY_FEATURE_MANY if we want the peer to list all of its spaces. The responder greets
 * first, and an initiator yields to it. */
static uint64_t handshake_many(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    const bool many = link->accepted ? mesh->spaces_count > MSY_SPACES_LIST_MIN : link->may_answer;
    return many ? MSY_FEATURE_MANY : 0;
}

/* Returns true if the peer accepts a short greeting. A node that dials marks its ephemeral key to
 * say so, whereas the client of a mailbox needs the long form. */
static bool handshake_brief(const struct msy_mesh_link *link)
{
    return !link->accepted || msy_noise_marked(&link->noise);
}

/* Writes our next handshake message. If `greet` is true, the message includes our greeting. `greet`
 * may be true only if the payload is encrypted. */
static meshsync_status handshake_write(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       bool greet)
{
    struct msy_greeting greeting = {.version_min = mesh->offer.version_min,
                                    .version_max = mesh->offer.version_max,
                                    .features = link->offered | handshake_alone(mesh) |
                                                handshake_many(mesh, link),
                                    .brief = handshake_brief(link)};
    uint8_t payload_bytes[MSY_GREETING_BYTES_MAX];
    size_t payload_len = 0;
    meshsync_status status = MESHSYNC_OK;
    memcpy(greeting.device, mesh->device, sizeof greeting.device);
    memcpy(greeting.instance, mesh->instance, sizeof greeting.instance);
    msy_buf_reset(&mesh->scratch);
    if (greet) {
        status = msy_greeting_put(&mesh->scratch, &greeting);
        if (status != MESHSYNC_OK || mesh->scratch.len > sizeof payload_bytes) {
            return status != MESHSYNC_OK ? status : MESHSYNC_E_LIMIT;
        }
        payload_len = mesh->scratch.len;
        memcpy(payload_bytes, mesh->scratch.data, payload_len);
        msy_buf_reset(&mesh->scratch);
    }
    status =
        msy_noise_write(&link->noise, (meshsync_bytes){payload_bytes, payload_len}, &mesh->scratch);
    return status == MESHSYNC_OK ? msy_mesh_link_put_record(link, msy_buf_bytes(&mesh->scratch))
                                 : status;
}

void msy_handshake_offer(struct msy_mesh *mesh, const struct msy_mesh_offer *offer)
{
    mesh->offer = *offer;
    mesh->offer.version_min = offer->version_min > 0 ? offer->version_min : HANDSHAKE_VERSION_MIN;
    mesh->offer.version_max = offer->version_max > 0 ? offer->version_max : HANDSHAKE_VERSION_MAX;
    mesh->offer.sketch_tips_min =
        offer->sketch_tips_min > 0 ? offer->sketch_tips_min : MSY_SKETCH_TIPS_MIN;
    mesh->offer.features = (offer->features | HANDSHAKE_FEATURES) & ~offer->lacks;
}

/* Returns the features to offer on the link. Compression streams use much memory, so only a limited
 * number of sessions may keep them. The others compress each message separately. */
static uint64_t handshake_offered(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    uint32_t packed = 0;
    bool none = (mesh->offer.features & MSY_FEATURE_PACKED) == 0 ||
                mesh->compression == MESHSYNC_COMPRESS_NONE ||
                (mesh->compression == MESHSYNC_COMPRESS_AUTO &&
                 mesh->metered == MESHSYNC_METERED_NOT && msy_mesh_address_is_local(link->remote));
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        packed += (mesh->links[i]->offered & MSY_FEATURE_PACKED) != 0 ? 1 : 0;
    }
    if (none) {
        return mesh->offer.features & ~(uint64_t)(MSY_FEATURE_PACKED | MSY_FEATURE_FRAMES);
    }
    return packed < MSY_PACK_SESSIONS_MAX ? mesh->offer.features
                                          : mesh->offer.features & ~(uint64_t)MSY_FEATURE_PACKED;
}

void msy_handshake_start(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint8_t public_key[MSY_DH_BYTES];
    uint8_t secret[MSY_DH_BYTES];
    link->offered = handshake_offered(mesh, link);
    if (!link->accepted) { /* From an initiator, this bit asks for a mailbox session. */
        link->offered &= ~(uint64_t)MSY_FEATURE_MAILBOX;
    }
    msy_identity_dh(mesh->identity, public_key, secret);
    msy_noise_init(&link->noise, !link->accepted, &(struct msy_noise_keys){secret, public_key},
                   msy_key_name(MSY_LINK_PROLOGUE), mesh->entropy);
    msy_wipe(secret, sizeof secret);
    if (!link->accepted) {
        msy_noise_mark(&link->noise);
        meshsync_status status = handshake_write(mesh, link, false);
        if (status != MESHSYNC_OK) {
            msy_mesh_link_close(mesh, link, status, "cannot write handshake");
        }
    }
}

/* Checks the peer's greeting against the key that Noise authenticated. Returns NULL if the greeting
 * is acceptable, or else an error message. */
static const char *handshake_check(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                   const struct msy_greeting *greeting, meshsync_status *status)
{
    *status = MESHSYNC_E_AUTH;
    if (!msy_dh_public_cached(mesh->verified, greeting->device, link->noise.rs)) {
        return "device key does not match handshake";
    }
    *status = MESHSYNC_E_UNSUPPORTED;
    if (greeting->version_min > mesh->offer.version_max ||
        greeting->version_max < mesh->offer.version_min) {
        return "no common protocol version";
    }
    *status = MESHSYNC_E_EXISTS;
    if (memcmp(greeting->device, mesh->device, sizeof mesh->device) == 0 &&
        memcmp(greeting->instance, mesh->instance, sizeof mesh->instance) == 0) {
        return "connected to itself";
    }
    *status = MESHSYNC_OK;
    return NULL;
}

/* Processes the greeting in a handshake payload. Returns false if it closed the link. */
static bool handshake_greeting(struct msy_mesh *mesh, struct msy_mesh_link *link,
                               meshsync_bytes payload)
{
    struct msy_greeting greeting;
    meshsync_status status = MESHSYNC_E_PROTOCOL;
    if (!msy_greeting_get(payload, &greeting)) {
        msy_mesh_link_close(mesh, link, status, "malformed greeting");
        return false;
    }
    if (greeting.brief) { /* A short greeting omits the device key. Derive the key, then check it as
                             usual. */
        msy_identity_of_dh(link->noise.rs, greeting.device);
    }
    const char *problem = handshake_check(mesh, link, &greeting, &status);
    if (problem != NULL) {
        if (status == MESHSYNC_E_EXISTS) {
            msy_mesh_address_self(mesh, link);
        }
        msy_mesh_link_close(mesh, link, status, problem);
        return false;
    }
    memcpy(link->device, greeting.device, sizeof link->device);
    memcpy(link->instance, greeting.instance, sizeof link->instance);
    link->version = msy_min_u64(greeting.version_max, mesh->offer.version_max);
    link->may_answer = (greeting.features & MSY_FEATURE_MANY) == 0 &&
                       (link->accepted || mesh->spaces_count > MSY_SPACES_LIST_MIN);
    link->outdated = (greeting.features & MSY_FEATURES_REQUIRED) != MSY_FEATURES_REQUIRED;
    link->alone = (greeting.features & MSY_FEATURE_ALONE) != 0;
    link->features = greeting.features & link->offered &
                     (HANDSHAKE_FEATURES | MSY_FEATURE_MAILBOX | MSY_FEATURE_LINKS);
    return true;
}

/* Gives a mailbox session to the host. It never becomes live here, so no subsystem can tell the
 * device anything, or count it as a peer. */
static void handshake_hand_over(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    const size_t size = sizeof link->sending;
    uint8_t *ciphers = msy_effect_alloc(mesh, 2 * size);
    struct msy_mesh_effect *effect =
        ciphers != NULL ? msy_effect_add(mesh, MSY_MESH_MAILBOX) : NULL;
    if (effect != NULL) {
        memcpy(ciphers, &link->sending, size);
        memcpy(ciphers + size, &link->receiving, size);
        effect->link = link->number;
        effect->bytes = msy_bytes(ciphers, 2 * size);
        memcpy(effect->device, link->device, sizeof effect->device);
        link->lost = true;
    }
    msy_mesh_link_move(link, MSY_LINK_GONE);
}

static void handshake_done(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    memcpy(link->hash, link->noise.h, sizeof link->hash);
    msy_noise_split(&link->noise, &link->sending, &link->receiving);
    msy_noise_fini(&link->noise);
    if ((link->features & MSY_FEATURE_MAILBOX) != 0) {
        handshake_hand_over(mesh, link);
        return;
    }
    msy_mesh_link_move(link, MSY_LINK_LIVE);
    msy_session_index(mesh, link);
    msy_session_start(mesh, link);
}

void msy_handshake_record(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes record)
{
    bool first = link->accepted && link->noise.message_index == 0;
    if (msy_noise_must_write(&link->noise)) {
        msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "unexpected handshake message");
        return;
    }
    msy_buf_reset(&mesh->scratch);
    meshsync_status status = msy_noise_read(&link->noise, record, &mesh->scratch);
    if (status != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, status, "handshake failed");
        return;
    }
    if (first) {
        if (mesh->scratch.len != 0) {
            msy_mesh_link_close(mesh, link, MESHSYNC_E_PROTOCOL, "unencrypted greeting");
            return;
        }
    } else if (!handshake_greeting(mesh, link, msy_buf_bytes(&mesh->scratch))) {
        return;
    }
    if (!msy_noise_done(&link->noise)) {
        status = handshake_write(mesh, link, true);
        if (status != MESHSYNC_OK) {
            msy_mesh_link_close(mesh, link, status, "cannot write handshake");
            return;
        }
    }
    if (msy_noise_done(&link->noise)) {
        handshake_done(mesh, link);
    }
}

void msy_handshake_limit(struct msy_mesh *mesh)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        const struct msy_mesh_link *link = mesh->links[i];
        count += link->accepted && link->state == MSY_LINK_GREETING ? 1 : 0;
    }
    if (count <= MSY_HALF_OPEN_MAX) {
        return;
    }
    /* Choose at random, so that a flood of connections cannot target a particular link. */
    uint64_t chosen = msy_prng_below(&mesh->prng, count);
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->accepted && link->state == MSY_LINK_GREETING) {
            if (chosen == 0) {
                msy_mesh_link_close(mesh, link, MESHSYNC_E_BUSY, "too many pending handshakes");
                return;
            }
            chosen -= 1;
        }
    }
}
