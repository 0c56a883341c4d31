/* SPDX-License-Identifier: Apache-2.0 */
/* Detects divergence by comparing content digests while a space is idle
 * (docs/internals/protocol.md, section 9). Nodes with equal version vectors must have equal
 * content. If they do not, both raise an alarm. */
#include "sync/compare_content_digest.h"

#include <stdio.h>
#include <string.h>

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_forks.h"
#include "sync/compare_vector_delta.h"
#include "sync/compare_vector_hash.h"
#include "sync/compare_vector_receive.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/serve_snapshots.h"

/* Minimum interval between content digests on a metered link. */
#define MSY_METERED_DIGEST_MS 3600000u

/* Minimum interval between two comparisons of a peer's DIGESTs. */
enum { DIGEST_COMPARE_MS = 500 };
/* Initial and maximum delay before a DIGEST is resent after a mismatch. */
enum { DIGEST_AGAIN_MS_MIN = 5000, DIGEST_AGAIN_MS_MAX = 3600000 };

/* All peers send their digests at about the same time, and computing ours reads every actor's tip.
 * Returns true if a recent result for the same log equals the peer's. A mismatch is never concluded
 * from a saved result, because a repair changes the content but not the log. */
static bool digest_is_saved(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                            const struct msy_compare_space *compare, const void *theirs)
{
    uint64_t lsn = 0;
    return theirs != NULL && mesh->now_ms < compare->digests_until_ms &&
           memcmp(theirs, compare->digests, sizeof compare->digests) == 0 &&
           msy_history_last_lsn(txn, &lsn) == MESHSYNC_OK && lsn == compare->digests_lsn;
}

/* Gets our vector hash and content digest from the same transaction. Returns E_BUSY if the store
 * shows a swap or a new snapshot that the peers have not heard of. `theirs` is the pair of hashes
 * that the result will be compared with, or NULL. */
static meshsync_status digest_own(struct msy_mesh *mesh, struct msy_mesh_space *own,
                                  const void *theirs, uint8_t hashes[2][32], struct msy_base *base)
{
    struct msy_store_txn *txn = NULL;
    uint32_t space = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_copy(txn, own->first, &space);
    }
    if (status == MESHSYNC_OK &&
        (space != own->number || msy_serve_snapshots_refresh(mesh, txn, own))) {
        status = MESHSYNC_E_BUSY;
    }
    struct msy_compare_space *compare = own->compare;
    if (status == MESHSYNC_OK && !digest_is_saved(mesh, txn, compare, theirs)) {
        status = msy_digest_base(mesh, txn, space, base);
        if (status == MESHSYNC_OK) {
            status = mesh->ports.digest(mesh->ports.user, txn, space, compare->digests[1]);
        }
        memcpy(compare->digests[0], base->hash, sizeof base->hash);
        compare->digests_lsn = base->lsn;
        compare->digests_until_ms = status == MESHSYNC_OK ? mesh->now_ms + MSY_DIGEST_MS : 0;
    }
    memcpy(hashes, compare->digests, sizeof compare->digests);
    memcpy(base->hash, hashes[0], sizeof base->hash);
    base->lsn = compare->digests_lsn;
    msy_store_abort(txn);
    return status;
}

static bool digest_equal(const struct msy_vector *a, const struct msy_vector *b)
{
    if (a->count != b->count) {
        return false;
    }
    for (uint32_t i = 0; i < a->count; i++) {
        const struct msy_tip *x = &a->tips[i];
        const struct msy_tip *y = &b->tips[i];
        if (!msy_actor_equal(&x->actor, &y->actor) || x->seq != y->seq ||
            (!msy_tip_lacks_hash(x) && memcmp(x->hash, y->hash, MSY_TIP_PREFIX_BYTES) != 0)) {
            return false;
        }
    }
    return true;
}

/* Handles any error from reading our content digest. If the digest is damaged, has it recomputed
 * from the log. */
static void digest_check_read(struct msy_mesh *mesh, uint32_t space, meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        msy_store_flag_space(mesh->store, space);
    }
    msy_mesh_fail(mesh, status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status);
}

/* Handles a DIGEST message whose vector hash differs from ours. If the peer omitted some change
 * hashes, our copy of its vector may still look equal to our own. In that case one of the tips is
 * really a different change. We request the peer's full vector to find that tip. */
static meshsync_status digest_recheck_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                             struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (!channel->compare->learn.assumed || !channel->vector_known || space == NULL ||
        space->stale || !digest_equal(&channel->durable, &space->vector)) {
        return MESHSYNC_OK;
    }
    channel->compare->learn.assumed = false;
    return msy_learn_ask(mesh, link, channel);
}

/* Handles a content mismatch. Either side may be wrong, so each verifies its state against its log.
 * Both resend their digests with exponential backoff. */
static void digest_differs(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                           struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    uint64_t wait_ms = DIGEST_AGAIN_MS_MIN;
    char message[96];
    for (uint32_t i = 0; i < channel->compare->digest_differs && wait_ms < DIGEST_AGAIN_MS_MAX;
         i++) {
        wait_ms *= 2;
    }
    channel->compare->digest_differs += 1;
    channel->compare->agreed_lsn = 0;
    channel->compare->digest_again_ms = mesh->now_ms + msy_min_u64(wait_ms, DIGEST_AGAIN_MS_MAX);
    msy_store_flag_space(mesh->store, channel->space);
    (void)snprintf(message, sizeof message,
                   "peer %02x%02x%02x%02x has the same changes but different content",
                   link->device[0], link->device[1], link->device[2], link->device[3]);
    msy_effect_alarm(mesh, link, channel->space, message);
    if (space != NULL) {
        msy_space_wake(mesh, space, &space->digest_at_ms, channel->compare->digest_again_ms);
    }
}

static void digest_matches(struct msy_mesh *mesh, struct msy_compare_channel *compare,
                           const struct msy_base *base)
{
    compare->digest_differs = 0;
    compare->agreed_lsn = base->lsn;
    memcpy(compare->agreed_vector, base->hash, sizeof base->hash);
    mesh->acked = true; /* Wake waiting callers. */
}

/* Compares the peer's last content digest with ours. Defers the comparison if the previous one was
 * too recent. */
static meshsync_status digest_compare(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      struct msy_channel *channel, struct msy_mesh_space *space)
{
    struct msy_compare_channel *compare = channel->compare;
    uint8_t ours[2][32];
    struct msy_base base = {.confirmed = true};
    if (msy_offers_are_open(space, channel)) {
        return MESHSYNC_OK; /* The replica's answer sets the timer again. */
    }
    if (compare->digest_ms != 0 && mesh->now_ms - compare->digest_ms < DIGEST_COMPARE_MS) {
        msy_space_wake(mesh, space, &space->digest_at_ms, compare->digest_ms + DIGEST_COMPARE_MS);
        return MESHSYNC_OK;
    }
    compare->digest_waits = false;
    compare->digest_ms = mesh->now_ms;
    meshsync_status status = digest_own(mesh, space, compare->digest_theirs, ours, &base);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    if (memcmp(ours[0], compare->digest_theirs[0], sizeof ours[0]) != 0) {
        return digest_recheck_vector(mesh, link, channel);
    }
    msy_since_note(mesh, link, channel->space, &base);
    if (memcmp(ours[1], compare->digest_theirs[1], sizeof ours[1]) != 0) {
        digest_differs(mesh, link, channel);
    } else {
        digest_matches(mesh, compare, &base);
        if (memcmp(compare->digest_sent, ours[0], sizeof ours[0]) == 0 &&
            memcmp(compare->content_sent, ours[1], sizeof ours[1]) != 0) {
            /* The peer has only our digest from before a repair. */
            memset(compare->digest_sent, 0, sizeof compare->digest_sent);
        }
        /* Our copy of its vector may look different, if it still has a redundant epoch. */
        compare->owes_digest = memcmp(compare->digest_sent, ours[0], sizeof ours[0]) != 0;
        if (compare->owes_digest) {
            msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
        }
    }
    return MESHSYNC_OK;
}

/* Compares the peers' content digests whose comparison was deferred. A deferred digest must not be
 * dropped, because a peer sends each digest only once. */
static void digest_compare_deferred(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_BOTH, &at, &link)) != NULL) {
        if (channel->compare->digest_waits) {
            digest_check_read(mesh, space->number, digest_compare(mesh, link, channel, space));
        }
    }
}

void msy_digest_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint64_t changed_ms = space->compare->changed_ms > space->compare->compared_ms
                              ? space->compare->changed_ms
                              : space->compare->compared_ms;
    uint8_t hashes[2][32];
    struct msy_base base = {0};
    bool have = false;
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    msy_fork_due(mesh, space);
    if (mesh->now_ms - changed_ms < MSY_DIGEST_MS) {
        msy_space_wake(mesh, space, &space->digest_at_ms, changed_ms + MSY_DIGEST_MS);
        return;
    }
    if (!msy_want_is_idle(space) || space->stale) {
        return; /* The next commit sets the timer again. */
    }
    digest_compare_deferred(mesh, space);
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_BOTH, &at, &link)) != NULL) {
        bool rare = msy_link_is_metered(mesh, link) && channel->compare->digest_out_ms != 0 &&
                    mesh->now_ms - channel->compare->digest_out_ms < MSY_METERED_DIGEST_MS;
        bool again = channel->compare->digest_differs > 0 &&
                     channel->compare->digest_again_ms <= mesh->now_ms;
        if (channel->compare->digest_differs > 0 && !again) {
            msy_space_wake(mesh, space, &space->digest_at_ms, channel->compare->digest_again_ms);
        }
        if (!channel->vector_known || rare || msy_offers_are_open(space, channel) ||
            !(channel->compare->owes_digest || digest_equal(&channel->durable, &space->vector))) {
            continue;
        }
        channel->compare->owes_digest = false;
        if (!have) {
            meshsync_status status = digest_own(mesh, space, NULL, hashes, &base);
            if (status != MESHSYNC_OK) {
                digest_check_read(mesh, space->number, status);
                return;
            }
            have = true;
            space->compare->compared_ms = mesh->now_ms;
        }
        if (again && memcmp(hashes, channel->compare->digest_theirs, sizeof hashes) == 0) {
            /* We have repaired ourselves. A peer that saw no mismatch sends nothing more. */
            digest_matches(mesh, channel->compare, &base);
        }
        if (again || memcmp(channel->compare->digest_sent, hashes[0],
                            sizeof channel->compare->digest_sent) != 0) {
            channel->compare->digest_again_ms = MSY_NEVER;
            memcpy(channel->compare->digest_sent, hashes[0], sizeof channel->compare->digest_sent);
            memcpy(channel->compare->content_sent, hashes[1], sizeof hashes[1]);
            channel->compare->digest_out_ms = mesh->now_ms;
            msy_since_note(mesh, link, space->number, &base);
            msy_session_wrote(mesh, link,
                              msy_message_put_hashes(&link->plain, MSY_MESSAGE_DIGEST,
                                                     channel->ours, (const uint8_t(*)[32])hashes,
                                                     2));
        }
    }
}

bool msy_digest_current_base(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             const struct msy_mesh_space *space, struct msy_base *base)
{
    struct msy_compare_space *compare = space->compare;
    if (msy_history_last_lsn(txn, &base->lsn) != MESHSYNC_OK) {
        return false;
    }
    if (compare->base_space != space->number || compare->base_lsn != base->lsn) {
        if (msy_digest_base(mesh, txn, space->number, base) != MESHSYNC_OK ||
            !digest_equal(&space->vector, &mesh->tips)) {
            return false;
        }
        compare->base_space = space->number;
        compare->base_lsn = base->lsn;
        memcpy(compare->base_hash, base->hash, sizeof base->hash);
    }
    memcpy(base->hash, compare->base_hash, sizeof base->hash);
    return true;
}

void msy_digest_session_end(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i];
        const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (space == NULL || !msy_channel_is(channel, MSY_DIR_BOTH) || !channel->vector_known ||
            !digest_equal(&channel->durable, &space->vector)) {
            continue;
        }
        /* Record the current vector as a common base. If the peer advertised its vector after our
         * last change, then the peer has this base too. The peer also has the base if we are
         * stopping, because we have then announced all our changes. A digest that we have sent has
         * recorded the base only as unconfirmed, which does not prove that the peer has it. */
        struct msy_base base = {.confirmed = mesh->stopping || channel->compare->advertised_ms >=
                                                                   space->compare->changed_ms};
        if ((txn != NULL || msy_store_begin(mesh->store, MSY_TXN_READ, &txn) == MESHSYNC_OK) &&
            msy_digest_current_base(mesh, txn, space, &base)) {
            msy_since_note(mesh, link, space->number, &base);
        } /* Errors are ignored: a base is only an optimization. */
    }
    msy_store_abort(txn);
}

meshsync_status msy_digest_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content)
{
    uint64_t number = 0;
    uint8_t theirs[2][32];
    struct msy_channel *channel = NULL;
    if (!msy_message_get_hashes(content, &number, theirs, 2)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_BOTH, &channel);
    struct msy_mesh_space *space =
        status == MESHSYNC_OK && channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    if (space == NULL || channel->compare->digest_fence > link->pong_number) {
        return status;
    }
    memcpy(channel->compare->digest_theirs, theirs, sizeof theirs);
    channel->compare->digest_waits = true;
    return digest_compare(mesh, link, channel, space);
}

static bool digest_agrees(const struct msy_channel *channel, uint64_t lsn)
{
    return channel->compare->agreed_lsn >= lsn;
}

/* Returns true if this link should be counted among the peers whose digest matches ours. Each
 * device counts once, however many sessions it has. Clones of this device do not count. */
static bool digest_counts(struct msy_mesh *mesh, uint32_t space, const struct msy_mesh_link *link,
                          uint64_t lsn)
{
    uint32_t at = 0;
    struct msy_mesh_link *other = NULL;
    const struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space, MSY_DIR_BOTH, &at, &other)) != NULL) {
        if (digest_agrees(channel, lsn) &&
            memcmp(other->device, link->device, sizeof link->device) == 0) {
            return other == link && memcmp(link->device, mesh->device, sizeof link->device) != 0;
        }
    }
    return false;
}

void msy_digest_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                          struct msy_agreement *agreement)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    *agreement = (struct msy_agreement){.agree = 0};
    while ((channel = msy_channel_next(mesh, space, MSY_DIR_BOTH, &at, &link)) != NULL) {
        if (channel->read_key) {
            continue;
        }
        if (channel->compare->digest_differs > 0) {
            agreement->differs = true;
            memcpy(agreement->device, link->device, sizeof agreement->device);
        } else if (digest_agrees(channel, lsn) && digest_counts(mesh, space, link, lsn)) {
            agreement->agree += 1;
        }
    }
}

void msy_digest_changed(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    space->compare->changed_ms = mesh->now_ms;
}

void msy_digest_swapped(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    msy_digest_changed(mesh, space);
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_BOTH, &at, &link)) != NULL) {
        if (channel->compare->digest_differs > 0) {
            channel->compare->digest_again_ms = mesh->now_ms;
            msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
        }
    }
}
