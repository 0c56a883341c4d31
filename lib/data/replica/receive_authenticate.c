/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Validates and applies changes received from peers. Each change is checked for its dependencies,
 * its signature, its author's membership and its timestamp. A change that cannot be applied yet
 * waits in the pending queue (replica/pending_queue.h). A malformed or forged change is rejected.
 */
#include "replica/receive_authenticate.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/access_track.h"
#include "replica/apply.h"
#include "replica/catch_up.h"
#include "replica/clock_held.h"
#include "replica/clock_skew.h"
#include "replica/common.h"
#include "replica/compact_trim.h"
#include "replica/delete_guard.h"
#include "replica/dependencies.h"
#include "replica/forks_detect.h"
#include "replica/install_job.h"
#include "replica/refusal_note.h"
#include "replica/repair_log.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

enum { RECEIVE_ACTORS_MAX = 64 };

/* One change in a delivery (a batch of changes from a peer), before its ops are parsed. */
struct receive_item {
    meshsync_bytes bytes;
    struct msy_tip tip; /* Actor, sequence number and hash. */
    uint8_t prev[MSY_CHANGE_HASH_BYTES];
    bool duplicate;
    bool proven;
    bool checked; /* True if the change's own signature has been checked. */
};

struct receive_counts {
    uint32_t accepted, duplicate, pending, rejected;
    uint64_t oldest_ms; /* The earliest timestamp of a new, authentic change. */
    bool alarmed;
};

static meshsync_status receive_verify(struct msy_replica *replica, meshsync_bytes header_bytes,
                                      const uint8_t *signature, const uint8_t device[32],
                                      bool *good)
{
    msy_buf_reset(&replica->record);
    meshsync_status status = msy_change_signed_bytes(header_bytes, &replica->record);
    *good = status == MESHSYNC_OK && msy_verify_cached(replica->verified, signature,
                                                       msy_buf_bytes(&replica->record), device);
    return status;
}

/* Parses the header, computes the hash and checks whether the change is a duplicate. For an actor's
 * first change, also caches the actor's device key. */
static meshsync_status receive_inspect(struct msy_replica *replica, struct msy_space_state *space,
                                       meshsync_bytes bytes, struct receive_item *item)
{
    struct msy_change_header *header = &replica->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint64_t lsn = 0;
    memset(item, 0, sizeof *item);
    item->bytes = bytes;
    if (msy_change_parse_header(bytes, header, &header_bytes, &signature, &body) != MESHSYNC_OK ||
        memcmp(header->space, space->row.id, sizeof header->space) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    item->tip.actor = header->actor;
    item->tip.seq = header->seq;
    memcpy(item->prev, header->prev, sizeof item->prev);
    msy_change_hash(&replica->hasher, header_bytes, signature, item->tip.hash);
    if (header->seq == 1) {
        struct msy_actor actor;
        msy_change_actor_id(&replica->hasher, header, &actor);
        if (!msy_actor_equal(&actor, &header->actor)) {
            return MESHSYNC_E_PROTOCOL;
        }
        /* The actor id is a hash that covers the device key, so a sender cannot forge the key. */
        msy_replica_know_device(replica, space->number, &actor, header->device);
    }
    meshsync_status status = msy_history_find(replica->txn, space->number, &header->actor,
                                              header->seq, item->tip.hash, &lsn);
    item->duplicate = status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN;
    if (status == MESHSYNC_OK && msy_store_is_damaged(replica->store, lsn)) {
        status = msy_repair_record(replica, space, lsn, &item->tip, bytes);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Gets the device key that must have signed a change. An actor's first change contains the key, and
 * the actor id authenticates it. For a later change, the key comes from the cache or from the
 * actor's epoch. */
static meshsync_status receive_device(struct msy_replica *replica, uint32_t space,
                                      const struct msy_change_header *header, uint8_t device[32])
{
    if (header->seq == 1) {
        memcpy(device, header->device, 32);
        return MESHSYNC_OK;
    }
    return msy_replica_device(replica, space, &header->actor, device);
}

/* Verifies the signature of a change and sets item->proven. If the store or an allocation fails,
 * returns the error instead of treating the change as forged. */
static meshsync_status receive_check(struct msy_replica *replica, struct msy_space_state *space,
                                     struct receive_item *item)
{
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint8_t device[32];
    if (item->proven || item->checked) {
        return MESHSYNC_OK;
    }
    /* This header was parsed successfully when the change arrived. */
    meshsync_status status =
        msy_change_parse_header(item->bytes, &replica->header, &header_bytes, &signature, &body);
    if (status == MESHSYNC_OK) {
        status = receive_device(replica, space->number, &replica->header, device);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK; /* The key is unknown until the actor's first change arrives. */
    }
    if (status == MESHSYNC_OK) {
        item->checked = true;
        status = receive_verify(replica, header_bytes, signature, device, &item->proven);
    }
    return status;
}

/* Authenticates a batch of received changes, from last to first. A change needs no signature check
 * if an authenticated successor contains its hash. One signature thus covers all consecutive
 * changes of an actor. */
static meshsync_status receive_prove(struct msy_replica *replica, struct msy_space_state *space,
                                     struct receive_item *items, uint32_t count)
{
    meshsync_status status = MESHSYNC_OK;
    const struct receive_item *last[RECEIVE_ACTORS_MAX];
    uint32_t actors = 0;
    for (uint32_t k = count; k > 0 && status == MESHSYNC_OK; k--) {
        struct receive_item *item = &items[k - 1];
        uint32_t slot = 0;
        if (item->duplicate) {
            continue;
        }
        while (slot < actors && !msy_actor_equal(&last[slot]->tip.actor, &item->tip.actor)) {
            slot++;
        }
        if (slot < actors && last[slot]->proven && last[slot]->tip.seq == item->tip.seq + 1 &&
            memcmp(last[slot]->prev, item->tip.hash, sizeof item->prev) == 0) {
            item->proven = true;
        } else {
            status = receive_check(replica, space, item);
        }
        if (slot < RECEIVE_ACTORS_MAX) {
            actors += slot == actors ? 1 : 0;
            last[slot] = item;
        }
    }
    return status;
}

static meshsync_status receive_wait(struct msy_replica *replica,
                                    const struct msy_space_state *space,
                                    const struct receive_item *item, enum msy_pending_reason reason,
                                    const struct msy_tip *wants, uint64_t until_ms)
{
    struct msy_pending_item entry;
    if (msy_pending_has(&replica->pending, space->number, &item->tip)) {
        return MESHSYNC_OK;
    }
    memset(&entry, 0, sizeof entry);
    entry.reason = reason;
    entry.space = space->number;
    entry.tip = item->tip;
    memcpy(entry.prev, item->prev, sizeof entry.prev);
    entry.until_ms = until_ms;
    entry.proven = item->proven;
    if (wants != NULL) {
        entry.wants = wants->actor;
        entry.wants_seq = wants->seq;
    }
    return msy_pending_add(&replica->pending, &entry, item->bytes);
}

/* Queues a change until `until_ms`, because the change or its dependency `wants` is future-dated.
 * The change should not be requested again before that time. */
static meshsync_status receive_hold(struct msy_replica *replica,
                                    const struct msy_space_state *space,
                                    const struct receive_item *item, const struct msy_tip *wants,
                                    uint64_t until_ms)
{
    uint64_t dropped = replica->pending.dropped;
    meshsync_status status =
        receive_wait(replica, space, item,
                     wants != NULL ? MSY_PENDING_DEPENDENCY : MSY_PENDING_TIME, wants, until_ms);
    return status == MESHSYNC_OK ? msy_held_add(replica, space->number, &item->tip, until_ms,
                                                replica->pending.dropped == dropped)
                                 : status;
}

static meshsync_status receive_report_missing(struct msy_replica *replica, uint32_t space,
                                              const struct msy_tip *tip)
{
    static const uint8_t no_hash[MSY_CHANGE_HASH_BYTES];
    if (memcmp(tip->hash, no_hash, sizeof no_hash) == 0) {
        return MESHSYNC_OK; /* A dependency of a CLEAR or RESET op has no hash, so it cannot be
                               requested. Peers will advertise it later. */
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_MISSING);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space;
    effect->tip = *tip;
    return MESHSYNC_OK;
}

/* Sets *member if the change contains a valid member record for its own device. */
static meshsync_status receive_admits_itself(struct msy_replica *replica,
                                             const struct msy_space_state *space,
                                             const uint8_t device[32], bool *member)
{
    const struct msy_change *change = &replica->change;
    uint8_t path[64 + 32];
    size_t len = 0;
    *member = false;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("member"));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    for (uint32_t i = 0; i < change->ops_count && !*member; i++) {
        const struct msy_op *op = &change->ops[i];
        meshsync_bytes array;
        uint8_t invite[32];
        uint8_t proof[64];
        if (op->kind != MSY_OP_VALUE || change->collections[op->collection].len != 0 ||
            !msy_bytes_equal(op->path, msy_bytes(path, len)) ||
            !msy_control_array(op->payload, &array) ||
            !msy_access_read_member(array, invite, proof)) {
            continue;
        }
        const struct msy_join_claim claim = {.device = device,
                                             .invite = invite,
                                             .proof = proof,
                                             .at_ms = msy_hlc_ms(change->header.hlc)};
        meshsync_status status =
            msy_access_may_join(replica->txn, space->number, &claim, replica->verified, member);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Returns true if the change is the founder's upgrade of the space. A space accepts no other change
 * of a version above its own, so such changes wait for the upgrade. */
static bool receive_upgrades(const struct msy_change *change, const struct msy_space_state *space,
                             const uint8_t device[32])
{
    const struct msy_op *op = &change->ops[0];
    return memcmp(device, space->row.founder, sizeof space->row.founder) == 0 &&
           op->kind == MSY_OP_VALUE && change->collections[op->collection].len == 0 &&
           (msy_control_is(op->path, "upgrade") || msy_control_is(op->path, "genesis"));
}

static meshsync_status receive_is_member(struct msy_replica *replica,
                                         const struct msy_space_state *space, bool *member)
{
    uint8_t device[32];
    meshsync_status status =
        receive_device(replica, space->number, &replica->change.header, device);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (replica->change.header.version > space->row.version) {
        *member = receive_upgrades(&replica->change, space, device);
        return MESHSYNC_OK;
    }
    status = msy_replica_is_member(replica, space, device, member);
    if (status == MESHSYNC_OK && !*member) {
        status = receive_admits_itself(replica, space, device, member);
    }
    return status;
}

meshsync_status msy_receive_own_epoch(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_actor *actor)
{
    if (!space->has_epoch || !msy_actor_equal(actor, &space->own.last.actor)) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    space->has_epoch = false;
    effect->space = space->number;
    (void)msy_fail(
        &effect->error, MESHSYNC_E_STATE,
        "a copy of this running node is writing with the same key: starting a new epoch");
    return MESHSYNC_OK;
}

/* Hashes the ops of the parsed change. Sets *good if they match the Merkle root in the header. */
static meshsync_status receive_hash_ops(struct msy_replica *replica, bool *good)
{
    const struct msy_change *change = &replica->change;
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    size_t bytes = (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES;
    msy_buf_reset(&replica->hashes);
    meshsync_status status = msy_buf_reserve(&replica->hashes, bytes);
    if (status == MESHSYNC_OK) {
        status = msy_change_op_hashes(&replica->hasher, change, replica->hashes.data, root);
    }
    *good = status == MESHSYNC_OK && memcmp(root, change->header.root, sizeof root) == 0;
    return status;
}

/* Sets *good if the space accepts the ops of the parsed change. Delete guards then count them. */
static meshsync_status receive_check_ops(struct msy_replica *replica, struct msy_space_state *space,
                                         bool *good)
{
    const struct msy_change *change = &replica->change;
    meshsync_status status = MESHSYNC_OK;
    /* Dropped ops hide what they superseded. Such a change can only repair a damaged record. */
    *good = change->form != MSY_FORM_PARTIAL;
    if (*good && change->form != MSY_FORM_FULL) {
        status = msy_trim_allowed(replica, space, good);
        *good = *good && status == MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < change->ops_count && *good && space->row.version < 3; i++) {
        *good = !msy_ranges_listed(change->ops[i].kind, change->ops[i].payload);
    }
    if (!*good) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
    }
    return msy_guard_observe(replica, space, change);
}

static meshsync_status receive_apply(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct receive_item *item, bool *good)
{
    const struct msy_change *change = &replica->change;
    meshsync_status status = msy_writeset_make_room(&replica->set);
    status = status == MESHSYNC_OK ? receive_hash_ops(replica, good) : status;
    status = status == MESHSYNC_OK && *good ? receive_check_ops(replica, space, good) : status;
    if (status != MESHSYNC_OK || !*good) {
        return status;
    }
    status = msy_apply_change(replica, space, change, replica->hashes.data, item->tip.hash);
    if (status == MESHSYNC_OK && change->form != MSY_FORM_FULL) {
        status = msy_trim_received(replica, space->number, replica->lsn_last, false);
        status = status == MESHSYNC_OK ? msy_replica_note_redacted(replica, space) : status;
    }
    if (status == MESHSYNC_OK && space->row.version >= 2) {
        uint8_t device[32];
        status = receive_device(replica, space->number, &change->header, device);
        if (status == MESHSYNC_OK) {
            status = msy_track_change(replica, space, device, replica->lsn_last);
        }
    }
    return status;
}

/* Tries to authenticate a change whose own signature is invalid, by verifying the signatures of its
 * successors in the pending queue. */
static meshsync_status receive_prove_by_successor(struct msy_replica *replica,
                                                  struct msy_space_state *space,
                                                  struct receive_item *item)
{
    meshsync_status status = MESHSYNC_OK;
    struct msy_tip tip = item->tip;
    while (!item->proven && status == MESHSYNC_OK) {
        const struct msy_pending_item *next =
            msy_pending_successor(&replica->pending, space->number, &tip);
        if (next == NULL) {
            return MESHSYNC_OK;
        }
        struct receive_item later = {
            .bytes = msy_bytes(next->bytes, next->len), .tip = next->tip, .proven = next->proven};
        status = receive_check(replica, space, &later);
        item->proven = later.proven;
        tip = later.tip;
    }
    return status;
}

/* Raises an alarm if a change revokes this device but cannot be applied because its dependencies
 * are missing. The dependencies may never arrive, because members send a revoked device nothing but
 * the revocation. */
static meshsync_status receive_alarm_revoked(struct msy_replica *replica,
                                             struct msy_space_state *space,
                                             const struct receive_item *item)
{
    const struct msy_change *change = &replica->change;
    uint8_t path[64 + 32];
    size_t len = 0;
    bool out = false;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("access"));
    (void)msy_path_append(path, &len, sizeof path,
                          msy_bytes(msy_identity_public(replica->identity), 32));
    for (uint32_t i = 0; i < change->ops_count && change->header.version >= 2; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_decision decision;
        meshsync_bytes array;
        out = out || (op->kind == MSY_OP_VALUE && change->collections[op->collection].len == 0 &&
                      msy_bytes_equal(op->path, msy_bytes(path, len)) &&
                      msy_control_array(op->payload, &array) &&
                      msy_decision_read(array, &decision) && decision.revokes);
    }
    meshsync_status status = out ? receive_hash_ops(replica, &out) : MESHSYNC_OK;
    if (out) {
        status = msy_refusal_signed(replica, space, item->bytes);
    }
    if (status != MESHSYNC_OK || !out || !item->proven) {
        return status;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space->number;
    (void)msy_fail(
        &effect->error, MESHSYNC_E_REFUSED,
        "a member says that this device was removed from \"%s\": its writes may be excluded",
        space->row.name);
    return MESHSYNC_OK;
}

/* Queues a change whose dependency `missing` is not stored. If the dependency is future-dated, the
 * queued change is held until the dependency can be applied. */
static meshsync_status receive_gate_cause(struct msy_replica *replica,
                                          struct msy_space_state *space, struct receive_item *item,
                                          const struct msy_tip *missing)
{
    bool own_chain = msy_actor_equal(&missing->actor, &replica->change.header.actor);
    uint64_t until_ms = msy_held_until(replica, space->number, missing);
    meshsync_status status = receive_check(replica, space, item);
    if (status == MESHSYNC_OK) {
        status = receive_alarm_revoked(replica, space, item);
    }
    if (status == MESHSYNC_OK && item->proven && !space->hidden) {
        status = msy_replica_doubt_alone(replica, space, 0);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (until_ms != 0) {
        return receive_hold(replica, space, item, missing, until_ms);
    }
    status = receive_wait(replica, space, item, MSY_PENDING_DEPENDENCY, missing, 0);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (own_chain && item->proven &&
        msy_pending_proven(&replica->pending, space->number, missing)) {
        return MESHSYNC_OK;
    }
    return receive_report_missing(replica, space->number, missing);
}

/* Checks whether the change can be applied now. If not, queues the change and sets *waits. */
static meshsync_status receive_gate(struct msy_replica *replica, struct msy_space_state *space,
                                    struct receive_item *item, bool *waits)
{
    struct msy_change_header *header = &replica->change.header;
    struct msy_tip missing;
    bool member = false;
    meshsync_status status = msy_dependency_missing(replica, space, header, &missing);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *waits = true;
    if (missing.seq != 0) {
        return receive_gate_cause(replica, space, item, &missing);
    }
    status = receive_check(replica, space, item);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = receive_prove_by_successor(replica, space, item);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!item->proven) {
        return receive_wait(replica, space, item, MSY_PENDING_PROOF, NULL, 0);
    }
    status = msy_skew_read_vouches(replica, space->number, &missing);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (missing.seq != 0) {
        status = receive_wait(replica, space, item, MSY_PENDING_DEPENDENCY, &missing, 0);
        if (status != MESHSYNC_OK) {
            return status;
        }
        return receive_report_missing(replica, space->number, &missing);
    }
    status = receive_is_member(replica, space, &member);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!member) {
        return receive_wait(replica, space, item, MSY_PENDING_MEMBER, NULL, 0);
    }
    if (msy_skew_holds(replica, space, &item->tip, header->hlc)) {
        uint64_t until_ms = msy_hlc_ms(header->hlc) - replica->clock_ahead_ms_max;
        return receive_hold(replica, space, item, NULL, until_ms);
    }
    *waits = false;
    return MESHSYNC_OK;
}

/* Raises an alarm if an authentic change, or its predecessor, belongs to a fork in discarded
 * history. One alarm per delivery is enough. */
static meshsync_status receive_check_lost_fork(struct msy_replica *replica,
                                               struct msy_space_state *space,
                                               struct receive_item *item,
                                               struct receive_counts *counts)
{
    struct msy_tip tip = item->tip;
    bool contradicts = false;
    if (counts->alarmed || !msy_store_has_compacted(replica->txn)) {
        return MESHSYNC_OK;
    }
    if (!item->duplicate) {
        tip.seq -= 1;
        memcpy(tip.hash, item->prev, sizeof tip.hash);
    }
    meshsync_status status = msy_forks_below_floor(replica, space->number, &tip, &contradicts);
    if (status == MESHSYNC_OK && contradicts) {
        status = receive_check(replica, space, item);
    }
    if (status != MESHSYNC_OK || !contradicts || !item->proven) {
        return status;
    }
    counts->alarmed = true;
    status = msy_forks_alarm_lost(replica, space->number, &tip);
    return status == MESHSYNC_OK ? msy_receive_own_epoch(replica, space, &tip.actor) : status;
}

static meshsync_status receive_one(struct msy_replica *replica, struct msy_space_state *space,
                                   struct receive_item *item, struct receive_counts *counts)
{
    bool flag = false;
    uint64_t lsn = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!item->duplicate) { /* Check again, because a peer may send the same change twice in one
                               batch. */
        status = msy_history_find(replica->txn, space->number, &item->tip.actor, item->tip.seq,
                                  item->tip.hash, &lsn);
        item->duplicate = status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN;
        if (!item->duplicate && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
    }
    status = receive_check_lost_fork(replica, space, item, counts);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (item->duplicate) {
        counts->duplicate += 1;
        return MESHSYNC_OK;
    }
    status = msy_change_parse(&replica->change, item->bytes, NULL);
    if (status == MESHSYNC_E_NO_MEMORY) {
        return status;
    }
    if (status != MESHSYNC_OK) {
        counts->rejected += 1;
        return MESHSYNC_OK;
    }
    status = msy_receive_own_epoch(replica, space, &item->tip.actor);
    if (status == MESHSYNC_OK) {
        status = receive_gate(replica, space, item, &flag);
    }
    if (item->proven && msy_hlc_ms(replica->change.header.hlc) < counts->oldest_ms) {
        counts->oldest_ms = msy_hlc_ms(replica->change.header.hlc);
    }
    if (status != MESHSYNC_OK || flag) {
        counts->pending += flag ? 1 : 0;
        return status;
    }
    status = receive_apply(replica, space, item, &flag);
    if (status == MESHSYNC_OK) {
        counts->accepted += flag ? 1 : 0;
        counts->rejected += flag ? 0 : 1;
    }
    return status;
}

meshsync_status msy_receive_admit(struct msy_replica *replica, struct msy_space_state *space,
                                  bool proven, bool *admitted, bool *waits)
{
    struct receive_counts counts = {0};
    struct receive_item item;
    *admitted = false;
    *waits = false;
    meshsync_status status = receive_inspect(replica, space, replica->change.bytes, &item);
    item.proven = proven;
    if (status == MESHSYNC_OK) {
        status = receive_check_lost_fork(replica, space, &item, &counts);
    }
    if (status != MESHSYNC_OK || item.duplicate) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
    }
    status = msy_receive_own_epoch(replica, space, &item.tip.actor);
    status = status == MESHSYNC_OK ? receive_gate(replica, space, &item, waits) : status;
    return status == MESHSYNC_OK && !*waits ? receive_check_ops(replica, space, admitted) : status;
}

meshsync_status msy_receive_retry(struct msy_replica *replica)
{
    struct msy_pending_item *waiting;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (waiting = msy_pending_take(&replica->pending)) != NULL) {
        struct msy_space_state *space = msy_replica_space(replica, waiting->space);
        if (space != NULL && space->hidden) {
            msy_install_retry(replica->install->job, waiting);
            continue;
        }
        struct receive_counts counts = {0};
        /* Copy the change into the batch's arena, because leaves borrow its payloads until they are
         * written. */
        meshsync_bytes kept =
            msy_writeset_keep(&replica->set, msy_bytes(waiting->bytes, waiting->len));
        struct receive_item item = {.bytes = kept, .tip = waiting->tip, .proven = waiting->proven};
        memcpy(item.prev, waiting->prev, sizeof item.prev);
        msy_pending_free(&replica->pending, waiting);
        if (kept.data == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (space != NULL && !space->erased) {
            status = receive_one(replica, space, &item, &counts);
        }
        if (space != NULL && space->control_dirty) {
            msy_pending_members(&replica->pending, space->number);
            space->control_dirty = false;
        }
    }
    return status;
}

static meshsync_status receive_split(struct msy_replica *replica, struct msy_space_state *space,
                                     meshsync_bytes delivery, struct receive_item *items,
                                     uint32_t items_max, uint32_t *count)
{
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, delivery);
    *count = 0;
    while (msy_cursor_left(&cursor) > 0 && status == MESHSYNC_OK) {
        uint32_t len = 0;
        meshsync_bytes bytes;
        /* If bytes remain after the last complete change, the input is malformed. */
        if (*count == items_max || !msy_cursor_be32(&cursor, &len) ||
            !msy_cursor_bytes(&cursor, len, &bytes)) {
            return MESHSYNC_E_PROTOCOL;
        }
        status = receive_inspect(replica, space, bytes, &items[*count]);
        *count += status == MESHSYNC_OK ? 1 : 0;
    }
    return status;
}

/* Returns the number of complete length-prefixed changes in `delivery`. */
static uint32_t receive_count(meshsync_bytes delivery)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_cursor_init(&cursor, delivery);
    while (msy_cursor_left(&cursor) > 0) {
        uint32_t len = 0;
        meshsync_bytes bytes;
        if (!msy_cursor_be32(&cursor, &len) || !msy_cursor_bytes(&cursor, len, &bytes)) {
            break;
        }
        count++;
    }
    return count;
}

/* Emits a VERIFIED effect, which allows the received changes to be forwarded before they are
 * durable. No effect is emitted if any change was rejected or is waiting. Nor is one emitted if
 * permissions have changed, because some peers may have just been revoked. */
static meshsync_status receive_early(struct msy_replica *replica,
                                     const struct msy_space_state *space,
                                     const struct msy_replica_event *event,
                                     const struct receive_counts *counts)
{
    const bool decided = space->perms_stale || space->perms_next != NULL;
    if (decided || event->early == 0 || counts->accepted == 0 ||
        counts->pending + counts->rejected > 0) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_VERIFIED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = event->id;
    effect->space = event->space;
    return MESHSYNC_OK;
}

/* Processes one batch of changes from a peer. Also retries any pending change that the batch
 * unblocks. */
static meshsync_status receive_all(struct msy_replica *replica, struct msy_space_state *space,
                                   struct receive_item *items, uint32_t count,
                                   struct receive_counts *counts)
{
    meshsync_status status = receive_prove(replica, space, items, count);
    const uint32_t mark = msy_store_mark(replica->txn);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        msy_store_release(replica->txn, mark);
        status = receive_one(replica, space, &items[i], counts);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (replica->pending.ready != NULL) {
            status = msy_receive_retry(replica);
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
        if (space->control_dirty) {
            space->control_dirty = false;
            msy_pending_members(&replica->pending, space->number);
            status = msy_receive_retry(replica);
        }
    }
    return status;
}

meshsync_status msy_receive_changes(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event)
{
    struct receive_counts counts = {.oldest_ms = UINT64_MAX};
    uint32_t count = receive_count(event->bytes);
    struct receive_item *items = (struct receive_item *)msy_arena_take(
        &replica->set.arena, (count == 0 ? 1 : count) * sizeof *items);
    if (items == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = receive_split(replica, space, event->bytes, items, count, &count);
    bool malformed = status == MESHSYNC_E_PROTOCOL;
    status = malformed ? MESHSYNC_OK : status;
    if (status == MESHSYNC_OK) {
        status = receive_all(replica, space, items, count, &counts);
    }
    if (status == MESHSYNC_OK && counts.oldest_ms != UINT64_MAX) {
        status = msy_replica_doubt_alone(replica, space, counts.oldest_ms);
    }
    if (status == MESHSYNC_OK && counts.duplicate > 0 && !space->redactions_proven) {
        status = msy_replica_restore_redacted(replica, space, event->bytes);
    }
    counts.rejected += malformed ? 1 : 0;
    replica->stats.changes_duplicate += counts.duplicate;
    replica->stats.changes_rejected += counts.rejected;
    if (status == MESHSYNC_OK) {
        status = receive_early(replica, space, event, &counts);
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_RECEIVED);
    if (status != MESHSYNC_OK || effect == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    effect->id = event->id;
    effect->space = space->number;
    effect->accepted = counts.accepted;
    effect->duplicate = counts.duplicate;
    effect->pending = counts.pending;
    effect->rejected = counts.rejected;
    effect->status = counts.rejected > 0 ? MESHSYNC_E_PROTOCOL : MESHSYNC_OK;
    return MESHSYNC_OK;
}
