/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the offer of a signed snapshot, and starts to adopt it if possible. */
#include "replica/snapshot_adopt.h"

#include "replica/access_update.h"
#include "replica/common.h"
#include "replica/image_build.h"
#include "replica/install_job.h"
#include "replica/snapshot_build.h"

/* A node that holds this many snapshots takes another only if that one replaces them or seals a
 * change that is excluded here. Each held snapshot costs disk space, and a lookup per change. */
enum { ADOPT_HELD_MAX = 16 };

struct adopt {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_cert cert;
    struct msy_vector cut;        /* Set once the space is known to cover it. Owned. */
    enum msy_offer_result result; /* 0 until it is decided. */
    bool forged;
};

/* Runs the checks that need no change of the cut. */
static meshsync_status adopt_check_certificate(struct adopt *at)
{
    struct msy_replica *replica = at->replica;
    bool known = true;
    bool allowed = true;
    if (msy_build_failure(replica, at->space, &at->cert) == MSY_BUILD_REFUSED &&
        !msy_install_adopts(replica, at->space)) {
        at->result = MSY_OFFER_REFUSED;
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_cert_verify(&at->cert, msy_verify, replica->alloc);
    at->forged = status == MESHSYNC_E_PROTOCOL;
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_allowed(replica->txn, at->space->number, &known, &allowed);
    }
    at->result = at->forged || !allowed ? MSY_OFFER_REFUSED : at->result;
    return at->forged ? MESHSYNC_OK : status;
}

/* Sets *has if this node has, or has discarded, every change of the cut. */
static meshsync_status adopt_has_cut(const struct adopt *at, bool *has)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < msy_cert_tips_count(&at->cert) && status == MESHSYNC_OK; i++) {
        const struct msy_tip tip = msy_cert_tip(&at->cert, i);
        uint64_t lsn = 0;
        status = msy_history_find(at->replica->txn, at->space->number, &tip.actor, tip.seq,
                                  tip.hash, &lsn);
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Refuses the snapshot if its signer had no right to sign, or was stolen. Without the changes of
 * the cut, only the theft of a device that is still revoked can be judged. */
static meshsync_status adopt_check_signer(struct adopt *at, bool has_cut)
{
    const struct msy_checkpoints in = msy_seal_context(at->replica, at->space);
    const struct msy_perms *perms = NULL;
    enum msy_theft_verdict theft = MSY_THEFT_NONE;
    bool valid = true;
    meshsync_status status = msy_seal_perms(at->replica, at->space, &perms);
    if (status == MESHSYNC_OK && perms != NULL &&
        (has_cut || !msy_perms_now(perms, at->cert.signer).member)) {
        status = msy_theft_judge(&in, perms, &at->cert, &theft);
    }
    if (status == MESHSYNC_OK && has_cut) {
        status = msy_signer_valid(&in, perms, &at->cert, &valid);
    }
    if (status != MESHSYNC_OK || (valid && theft == MSY_THEFT_NONE)) {
        return status;
    }
    at->result = MSY_OFFER_REFUSED;
    if (valid && theft == MSY_THEFT_UNLISTED) {
        return MESHSYNC_OK;
    }
    return msy_build_refuse(at->replica, at->space, &at->cert,
                            valid ? "was refused: that device was stolen"
                                  : "was refused: that device had no right to sign it");
}

/* Sets *gains if the snapshot seals a change that this node excludes. */
static meshsync_status adopt_seals_excluded(const struct adopt *at, bool *gains)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_buf tips;
    struct msy_buf excluded;
    bool agrees = true;
    msy_buf_init(&tips, at->replica->alloc, MSY_CERT_BYTES_MAX);
    msy_buf_init(&excluded, at->replica->alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status = msy_image_describe(txn, at->space->number, &at->cut, &tips, &excluded);
    const struct msy_cert own = {.excluded = msy_buf_bytes(&excluded)};
    const bool same = msy_bytes_equal(own.excluded, at->cert.excluded);
    for (uint32_t i = 0; !same && i < msy_cert_ranges_count(&own); i++) {
        const struct msy_cert_range range = msy_cert_range(&own, i);
        for (struct msy_tip tip = range.last;
             status == MESHSYNC_OK && agrees && tip.seq >= range.first; tip.seq--) {
            status = msy_pins_cert_excludes(txn, at->space->number, &at->cert, &tip, &agrees);
            memset(tip.hash, 0, sizeof tip.hash); /* Any change with the next lower number. */
        }
    }
    msy_buf_fini(&excluded);
    msy_buf_fini(&tips);
    *gains = !agrees || status == MESHSYNC_E_LIMIT;
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

/* Sets *later if the cut covers all that this node holds or has compacted. */
static meshsync_status adopt_is_later(const struct adopt *at, bool *later)
{
    struct msy_store_txn *txn = at->replica->txn;
    const uint32_t space = at->space->number;
    struct msy_watermark watermark = {.lsn = 0};
    struct msy_vector held;
    uint64_t until = 0;
    msy_vector_init(&held, at->replica->alloc);
    meshsync_status status = msy_seal_raise(txn, space, &held);
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(txn, space, &watermark);
    }
    if (status == MESHSYNC_OK) {
        status = msy_cut_first_lacking(txn, space, &at->cut, &until);
    }
    *later = until >= watermark.lsn;
    for (uint32_t i = 0; i < held.count && status == MESHSYNC_OK && *later; i++) {
        status =
            msy_history_covers(txn, space, &at->cut, &held.tips[i].actor, held.tips[i].seq, later);
    }
    msy_vector_fini(&held);
    return status;
}

/* Sets *needed if this node would gain anything from a snapshot whose changes it has. One that is
 * merely concurrent with its own is not worth a download. */
static meshsync_status adopt_is_needed(struct adopt *at, bool *needed)
{
    meshsync_status status = msy_authz_update(at->replica, at->space);
    if (status == MESHSYNC_OK) {
        status = msy_pins_cert_vector(at->replica->txn, at->space->number, &at->cert, &at->cut);
    }
    if (status == MESHSYNC_OK) {
        status = adopt_is_later(at, needed);
    }
    return status == MESHSYNC_OK && !*needed ? adopt_seals_excluded(at, needed) : status;
}

/* Decides about a valid snapshot whose changes this node has. */
static meshsync_status adopt_try(struct adopt *at)
{
    struct msy_replica *replica = at->replica;
    const enum msy_build_failure failure = msy_build_failure(replica, at->space, &at->cert);
    struct msy_seal_slots slots;
    bool needed = true;
    bool busy = false;
    meshsync_status status = msy_seal_slots(replica->txn, at->space->number, &slots);
    if (status == MESHSYNC_OK &&
        (failure == MSY_BUILD_CANNOT_COMPUTE || slots.held >= ADOPT_HELD_MAX)) {
        status = adopt_is_needed(at, &needed);
    }
    if (status != MESHSYNC_OK || !needed || failure != MSY_BUILD_UNTRIED) {
        at->result = needed ? MSY_OFFER_NEEDS_IMAGE : MSY_OFFER_SKIPPED;
        return status;
    }
    at->result = MSY_OFFER_ADOPTING;
    status = msy_build_busy(replica, at->space, &busy);
    at->space->seal.deferred = at->space->seal.deferred || busy;
    return status == MESHSYNC_OK && !busy ? msy_build_start(replica, at->space, at->cert.bytes)
                                          : status;
}

static meshsync_status adopt_decide(struct adopt *at)
{
    bool held = false;
    bool has_cut = false;
    bool unreconciled = false;
    meshsync_status status = msy_writeset_flush_leaves(&at->replica->set);
    if (status == MESHSYNC_OK) {
        status = msy_history_unreconciled(at->replica->txn, at->space->number, &unreconciled);
    }
    /* Only installing corrects a store whose own log cannot be trusted. */
    const bool installs = unreconciled || msy_install_adopts(at->replica, at->space);
    if (status == MESHSYNC_OK && !installs) {
        status = msy_seal_contained(at->replica->txn, at->space->number, &at->cert, 0, &held);
        at->result = held ? MSY_OFFER_HELD : at->result;
    }
    if (status == MESHSYNC_OK && at->result == 0) {
        status = adopt_check_certificate(at);
    }
    if (status == MESHSYNC_OK && at->result == 0) {
        status = adopt_has_cut(at, &has_cut);
        status = status == MESHSYNC_OK ? adopt_check_signer(at, has_cut) : status;
    }
    if (status != MESHSYNC_OK || at->result != 0) {
        return status;
    }
    if (installs || (at->cert.flags & MSY_CERT_FORCED) != 0) {
        at->result = MSY_OFFER_NEEDS_IMAGE;
    } else if (!has_cut) {
        at->result = MSY_OFFER_NEEDS_CHANGES;
    }
    return at->result == 0 ? adopt_try(at) : MESHSYNC_OK;
}

meshsync_status msy_seal_offer(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct adopt at = {.replica = replica, .space = space};
    meshsync_status status = msy_cert_parse(event->bytes, &at.cert);
    msy_vector_init(&at.cut, replica->alloc);
    if (status == MESHSYNC_OK && memcmp(at.cert.space, space->row.id, sizeof at.cert.space) == 0) {
        status = adopt_decide(&at);
    } else {
        at.forged = status != MESHSYNC_E_UNSUPPORTED;
        at.result = MSY_OFFER_REFUSED;
        status = MESHSYNC_OK;
    }
    msy_vector_fini(&at.cut);
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* Decide after the repair. */
        at.result = MSY_OFFER_ADOPTING;
        space->seal.deferred = true;
        space->seal.damaged = true;
        space->seal.failed_ms = replica->now_ms;
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_RECEIVED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = event->id;
    effect->space = space->first;
    effect->offer = at.result;
    effect->status = at.forged ? MESHSYNC_E_PROTOCOL : MESHSYNC_OK;
    return MESHSYNC_OK;
}
