/* SPDX-License-Identifier: Apache-2.0 */
/* Translates effects of one state machine into events for the other, and implements the store
 * callbacks of the mesh state machine. */
#include "couple/couple.h"

#include <string.h>

#include "log/log.h"
#include "state/state.h"

/* --- store callbacks of the mesh state machine ------------------------------------------------ */

static meshsync_status port_is_member(void *user, struct msy_store_txn *txn, uint32_t space,
                                      const uint8_t device[32], bool *has)
{
    struct msy_access access;
    meshsync_status status =
        msy_perms_cache_may((struct msy_perms_cache *)user, txn, space, device, &access);
    *has = access.member;
    return status;
}

static meshsync_status port_is_read_key(void *user, struct msy_store_txn *txn, uint32_t space,
                                        const uint8_t device[32], bool *is_key)
{
    struct msy_perms *perms = NULL;
    const meshsync_status status = msy_perms_cache_get(user, txn, space, &perms);
    if (status == MESHSYNC_OK) {
        *is_key = perms != NULL && msy_perms_read_key(perms, device) != 0;
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static meshsync_status port_may_join(void *user, struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_join_claim *claim, bool *may)
{
    return msy_perms_cache_may_join((struct msy_perms_cache *)user, txn, space, claim, may);
}

static meshsync_status port_refusal(void *user, struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_join_claim *claim,
                                    struct msy_mesh_verdict *verdict)
{
    struct msy_query_invite invite = {.uses = 0};
    uint64_t genesis = 0;
    meshsync_status status = msy_access_genesis(txn, space, &genesis);
    if (status == MESHSYNC_OK) {
        status = msy_refusal_of((struct msy_perms_cache *)user, txn, space, claim, &invite,
                                &verdict->reason);
    }
    if (status == MESHSYNC_OK && claim->invite != NULL) {
        status = msy_refusal_shared(txn, space, claim->invite, &verdict->reason);
    }
    verdict->blank = genesis == 0;
    verdict->recorded = invite.lsn != 0;
    verdict->limited = invite.uses != 0;
    verdict->expires_ms = invite.expires_ms;
    return status;
}

static meshsync_status port_removal(void *user, struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t device[32], uint64_t *lsn)
{
    struct msy_access access;
    meshsync_status status =
        msy_perms_cache_may((struct msy_perms_cache *)user, txn, space, device, &access);
    *lsn = access.why == MSY_ACCESS_REMOVED ? access.decision_lsn : 0;
    return status;
}

static meshsync_status port_may_delete(void *user, struct msy_store_txn *txn, uint32_t space,
                                       const uint8_t device[32], bool *may)
{
    struct msy_access access;
    meshsync_status status =
        msy_perms_cache_may((struct msy_perms_cache *)user, txn, space, device, &access);
    *may = access.member && (access.actions & MSY_ACTION_DELETE) != 0;
    return status;
}

static meshsync_status port_preview(void *user, struct msy_store_txn *txn, uint32_t space,
                                    meshsync_bytes evidence, const uint8_t device[32], bool *may)
{
    return msy_preview_may_delete(user, txn, space, evidence, device, may);
}

static meshsync_status port_digest(void *user, struct msy_store_txn *txn, uint32_t space,
                                   uint8_t digest[32])
{
    meshsync_digest whole = {.size = sizeof whole};
    (void)user;
    meshsync_status status = msy_space_digest(txn, space, &whole);
    memcpy(digest, whole.digest, sizeof whole.digest);
    return status;
}

static meshsync_status port_collection(void *user, struct msy_store_txn *txn, uint32_t space,
                                       struct msy_mesh_collection *collection)
{
    struct msy_schema schema;
    (void)user;
    meshsync_status status =
        msy_schema_next_live(txn, space, msy_key_name(collection->name), &schema);
    if (status == MESHSYNC_OK) {
        memcpy(collection->name, schema.name, sizeof collection->name);
        collection->priority = schema.priority;
    }
    return status;
}

struct msy_mesh_ports msy_couple_ports(struct msy_perms_cache *perms_cache)
{
    return (struct msy_mesh_ports){.is_member = port_is_member,
                                   .is_read_key = port_is_read_key,
                                   .may_join = port_may_join,
                                   .refusal = port_refusal,
                                   .revocation = port_removal,
                                   .may_delete = port_may_delete,
                                   .preview_collect = msy_preview_collect,
                                   .preview_may_delete = port_preview,
                                   .digest = port_digest,
                                   .collection = port_collection,
                                   .image_read = msy_image_read,
                                   .tag_serve = msy_tag_serve,
                                   .has_departed = msy_has_departed,
                                   .user = perms_cache};
}

/* --- effects to events ------------------------------------------------------------------------ */

#define SAME_ANSWER(name) ((int)MSY_ANSWER_##name == (int)MSY_OFFER_##name)
_Static_assert(SAME_ANSWER(HELD) && SAME_ANSWER(ADOPTING) && SAME_ANSWER(NEEDS_CHANGES) &&
                   SAME_ANSWER(NEEDS_IMAGE) && SAME_ANSWER(SKIPPED) && SAME_ANSWER(REFUSED),
               "the two state machines number the answers to a certificate alike");

bool msy_couple_to_mesh(const struct msy_replica_effect *effect,
                        const struct msy_replica_event *cause, uint64_t submit_id,
                        struct msy_mesh_event *event)
{
    *event = (struct msy_mesh_event){.space = effect->space,
                                     .tip = effect->tip,
                                     .lsn_first = effect->lsn_first,
                                     .lsn_last = effect->lsn_last};
    event->staged = (uint32_t)effect->staged;
    memcpy(event->device, effect->device, sizeof event->device);
    switch (effect->type) {
    case MSY_REPLICA_VERIFIED:
        event->type = MSY_MESH_VERIFIED;
        event->bytes = cause != NULL ? cause->bytes : event->bytes;
        return cause != NULL;
    case MSY_REPLICA_RECEIVED:
        event->type = MSY_MESH_RECEIVED;
        event->id = submit_id;
        event->status = effect->status;
        event->accepted_count = effect->accepted;
        event->duplicate_count = effect->duplicate;
        event->rejected_count = effect->rejected;
        event->answer = (enum msy_mesh_answer)effect->offer;
        return cause != NULL;
    case MSY_REPLICA_COMMITTED: event->type = MSY_MESH_COMMITTED; return true;
    case MSY_REPLICA_SPACES: event->type = MSY_MESH_SPACES; return true;
    case MSY_REPLICA_MISSING: event->type = MSY_MESH_MISSING; return true;
    case MSY_REPLICA_HELD: event->type = MSY_MESH_LATER; return true;
    case MSY_REPLICA_SNAPSHOTS: event->type = MSY_MESH_SNAPSHOTS; return true;
    case MSY_REPLICA_SWAPPED: event->type = MSY_MESH_SWAPPED; return true;
    case MSY_REPLICA_STAGED: event->type = MSY_MESH_STAGED; return true;
    case MSY_REPLICA_DONE: /* Reported to the caller. */
    case MSY_REPLICA_QUEUED:
    case MSY_REPLICA_GUARD:
    case MSY_REPLICA_ALARM:               /* Reported to the application. */
    case MSY_REPLICA_AHEAD: return false; /* See msy_couple_lacking(). */
    }
    return false;
}

bool msy_couple_to_replica(const struct msy_mesh_effect *effect, struct msy_replica_event *event)
{
    static const enum msy_replica_event_type loads[] = {
        [MSY_MESH_LOAD_CHANGES] = MSY_REPLICA_CHANGES,
        [MSY_MESH_LOAD_OFFER] = MSY_REPLICA_OFFER,
        [MSY_MESH_LOAD_IMAGE] = MSY_REPLICA_IMAGE,
        [MSY_MESH_LOAD_REFUSAL] = MSY_REPLICA_REFUSAL,
        [MSY_MESH_LOAD_LEASE] = MSY_REPLICA_LEASE,
        [MSY_MESH_LOAD_TAG] = MSY_REPLICA_TAG,
        [MSY_MESH_LOAD_CAUGHT_UP] = MSY_REPLICA_CAUGHT_UP,
        [MSY_MESH_LOAD_PARTIAL] = MSY_REPLICA_PARTIAL,
    };
    bool submit = effect->type == MSY_MESH_SUBMIT;
    bool loaded = submit || effect->load != MSY_MESH_LOAD_CHANGES;
    *event =
        (struct msy_replica_event){.type = loaded ? loads[effect->load] : MSY_REPLICA_SAVE_PEER,
                                   .space = effect->space,
                                   .early = submit && effect->early ? 1 : 0,
                                   .bytes = effect->bytes};
    return submit || effect->type == MSY_MESH_REMEMBER;
}

static const char *couple_presence(uint64_t state)
{
    static const char *const names[] = {"", "alive", "suspect", "dead", "left"};
    return names[state <= MESHSYNC_MEMBER_LEFT ? state : 0];
}

bool msy_couple_notice(const struct msy_mesh_effect *effect, struct msy_couple_notice *notice)
{
    bool good = effect->status == MESHSYNC_OK;
    *notice = (struct msy_couple_notice){.space = effect->space, .device = effect->device};
    if (effect->type == MSY_MESH_PEER) {
        notice->type = good ? MESHSYNC_EVENT_PEER_UP : MESHSYNC_EVENT_PEER_DOWN;
        notice->space = 0;
        notice->message = good ? NULL : meshsync_strerror(effect->status);
    } else if (effect->type == MSY_MESH_SYNCED) {
        notice->type = MESHSYNC_EVENT_SYNCED;
    } else if (effect->type == MSY_MESH_ALARM) {
        notice->type = MESHSYNC_EVENT_ALARM;
        notice->message = effect->text;
    } else if (effect->type == MSY_MESH_MEMBER) {
        notice->type = MESHSYNC_EVENT_MEMBER;
        notice->space = 0;
        notice->message = couple_presence(effect->id);
    } else {
        return false;
    }
    return true;
}

void msy_couple_time(struct msy_replica *replica, const struct msy_peer_time *at_peers,
                     uint64_t unix_ms, uint64_t mono_ms)
{
    struct msy_peer_time_range time = msy_peer_time_range(at_peers, unix_ms, mono_ms);
    msy_replica_set_time(replica, time.at_least_ms, time.at_most_ms, time.agree);
}

bool msy_couple_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip)
{
    bool lacking = false;
    return mesh != NULL && msy_mesh_lacking(mesh, space, tip, &lacking) == MESHSYNC_OK && lacking;
}
