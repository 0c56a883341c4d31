/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the missing tips of a space ("wants") and requests them from peers
 * (docs/internals/protocol.md, section 7). Each want is assigned to one peer at a time. If that
 * peer disconnects or does not deliver, the want is assigned to another. */
#include "sync/fetch_missing.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "sync/compare_acks.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_receive.h"
#include "sync/fetch.h"
#include "sync/fetch_choose.h"
#include "sync/fetch_flow_control.h"
#include "sync/fetch_fragments.h"
#include "sync/fetch_gaps.h"
#include "sync/fetch_image.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_parallel.h"
#include "sync/fetch_prune.h"
#include "sync/fetch_site.h"
#include "sync/fetch_state.h"
#include "sync/pace_announcements.h"
#include "sync/pace_metered.h"

/* Maximum number of wanted tips in one space. */
#define MSY_WANTS_MAX 65536u
/* Maximum number of additional wanted tips per actor, besides the highest one. Additional tips are
 * needed after a fork, because each branch is requested separately. */
#define MSY_WANTS_ACTOR_MAX 16u
/* Maximum number of attempts to fetch a dependency that no peer has advertised. After that, the
 * dependency is requested again only if another change refers to it. */
#define MSY_WANT_TRIES_MAX 10
/* Delay before a dependency is requested separately. During the delay, an existing request may
 * still deliver the dependency. */
#define MSY_WANT_ALSO_MS 1000u
/* Maximum number of times a request for a tip is deferred because the replica is still applying
 * that actor's changes. The delays grow and total about 7 s, to allow for a slow disk. */
#define MSY_WANT_WAITS_MAX 16u

/* --- table of wanted tips --------------------------------------------------------------------- */

static int want_order(const void *item, const void *key)
{
    const struct msy_want *want = item;
    return msy_actor_compare(&want->tip.actor, key);
}

static uint32_t want_lower(const struct msy_mesh_space *space, const struct msy_actor *actor)
{
    uint32_t at = 0;
    (void)msy_array_find(space->fetch->wants, space->fetch->wants_count,
                         sizeof *space->fetch->wants, actor, want_order, &at);
    return at;
}

static bool want_is_of(const struct msy_mesh_space *space, uint32_t at,
                       const struct msy_actor *actor)
{
    return at < space->fetch->wants_count &&
           msy_actor_equal(&space->fetch->wants[at].tip.actor, actor);
}

/* Returns the entry for an actor's highest wanted tip, or NULL if there is none. Ignores entries
 * with the `also` flag. */
static struct msy_want *want_find(struct msy_mesh_space *space, const struct msy_actor *actor)
{
    uint32_t at = want_lower(space, actor);
    return want_is_of(space, at, actor) && !space->fetch->wants[at].also ? &space->fetch->wants[at]
                                                                         : NULL;
}

/* Returns true if `tip` is the wanted change. */
static bool want_same(const struct msy_tip *wanted, const struct msy_tip *tip)
{
    return wanted->seq == tip->seq && (msy_tip_lacks_hash(wanted) ||
                                       memcmp(wanted->hash, tip->hash, MSY_TIP_PREFIX_BYTES) == 0);
}

/* Unassigns a wanted tip from its link, and records that the next request should avoid that
 * link. */
static void want_unassign(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                          struct msy_want *want)
{
    struct msy_mesh_link *link = want->link != 0 ? msy_mesh_link_find(mesh, want->link) : NULL;
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    if (channel != NULL && channel->fetch->wants_count > 0) {
        channel->fetch->wants_count -= 1;
    }
    if (want->link != 0) {
        want->avoid = want->link;
    }
    want->link = 0;
}

static void want_remove(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t at)
{
    want_unassign(mesh, space, &space->fetch->wants[at]);
    msy_array_close_gap(space->fetch->wants, space->fetch->wants_count, at,
                        sizeof *space->fetch->wants);
    space->fetch->wants_count -= 1;
}

/* Records that the assigned peer failed to deliver a wanted tip, and unassigns the tip. */
static void want_fail(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                      struct msy_want *want)
{
    struct msy_mesh_link *link = want->link != 0 ? msy_mesh_link_find(mesh, want->link) : NULL;
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    if (channel != NULL) {
        channel->fetch->failed_ms = mesh->now_ms;
    }
    want_unassign(mesh, space, want);
}

static meshsync_status want_is_here(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                                    const struct msy_tip *tip, bool *here)
{
    const struct msy_tip *own = msy_vector_get(&space->vector, &tip->actor);
    uint64_t lsn = 0;
    *here = own != NULL && want_same(tip, own);
    if (*here) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_find(txn, space->number, &tip->actor, tip->seq,
                                              msy_tip_lacks_hash(tip) ? NULL : tip->hash, &lsn);
    *here = status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN;
    return *here || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status want_insert(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t at,
                                   const struct msy_want *want)
{
    struct msy_fetch_space *fetch = space->fetch;
    if (fetch->wants_count >= MSY_WANTS_MAX) {
        return MESHSYNC_OK; /* A peer will advertise the tip again. */
    }
    if (!msy_array_grow(mesh->alloc, &fetch->wants, &fetch->wants_cap, fetch->wants_count + 1,
                        sizeof *fetch->wants)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(fetch->wants, fetch->wants_count, at, sizeof *fetch->wants);
    fetch->wants[at] = *want;
    fetch->wants[at].claim.patient_ms = mesh->now_ms + MSY_SITE_WAIT_MS_MAX;
    fetch->wants_count += 1;
    msy_space_wake(mesh, space, &space->wants_at_ms, want->at_ms);
    return MESHSYNC_OK;
}

bool msy_want_is_underway(struct msy_mesh_space *space, const struct msy_actor *actor)
{
    const struct msy_want *want = want_find(space, actor);
    return want != NULL && want->tries == 0;
}

meshsync_status msy_want_also(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, const struct msy_tip *tip,
                              uint64_t at_ms, bool cause)
{
    uint32_t at = want_lower(space, &tip->actor);
    const uint32_t first = at;
    bool here = false;
    while (want_is_of(space, at, &tip->actor)) {
        if (want_same(&space->fetch->wants[at].tip, tip)) {
            space->fetch->wants[at].cause = space->fetch->wants[at].cause && cause;
            return MESHSYNC_OK;
        }
        at += 1;
    }
    if (at - first > MSY_WANTS_ACTOR_MAX) {
        return MESHSYNC_OK;
    }
    meshsync_status status = want_is_here(txn, space, tip, &here);
    const struct msy_want want = {.tip = *tip, .at_ms = at_ms, .cause = cause, .also = true};
    return status == MESHSYNC_OK && !here ? want_insert(mesh, space, at, &want) : status;
}

meshsync_status msy_want_add(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, const struct msy_tip *tip,
                             uint64_t at_ms, bool cause)
{
    bool here = false;
    meshsync_status status = want_is_here(txn, space, tip, &here);
    if (status != MESHSYNC_OK || here) {
        return status;
    }
    struct msy_want *want = want_find(space, &tip->actor);
    if (want == NULL) {
        const struct msy_want first = {.tip = *tip, .at_ms = at_ms, .cause = cause};
        return want_insert(mesh, space, want_lower(space, &tip->actor), &first);
    }
    if (cause && tip->seq <= want->tip.seq && !want_same(&want->tip, tip)) {
        /* This dependency normally arrives together with the actor's later tip, which we already
         * want. That later tip may be on another branch of a fork, or may not exist. So also
         * request the dependency separately, after a delay. */
        return msy_want_also(mesh, txn, space, tip, mesh->now_ms + MSY_WANT_ALSO_MS, true);
    }
    if (tip->seq > want->tip.seq) {
        want->tip = *tip;
        want->tries = 0;
    } else if (tip->seq == want->tip.seq && msy_tip_lacks_hash(&want->tip)) {
        want->tip = *tip;
    }
    want->cause = want->cause && cause;
    if (want->link == 0 && at_ms < want->at_ms && want->tries == 0) {
        want->at_ms = at_ms;
        msy_space_wake(mesh, space, &space->wants_at_ms, at_ms);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_want_committed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space, const struct msy_tip *tip)
{
    uint32_t at = want_lower(space, &tip->actor);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && want_is_of(space, at, &tip->actor)) {
        const struct msy_tip *wanted = &space->fetch->wants[at].tip;
        bool here = want_same(wanted, tip);
        if (wanted->seq < tip->seq) { /* We now have the earlier wanted change too, unless it is on
                                         another branch of a fork. */
            status = want_is_here(txn, space, wanted, &here);
        }
        struct msy_want *want = &space->fetch->wants[at];
        if (here) {
            want_remove(mesh, space, at);
            continue;
        }
        want->claim.patient_ms = mesh->now_ms + MSY_SITE_WAIT_MS_MAX;
        if (want->waits > 0 && want->link == 0 && want->tries == 0) {
            want->at_ms = mesh->now_ms; /* The request was waiting for this commit. */
            if (tip->seq < want->tip.seq) {
                want->waits = 1; /* The limit applies only while the replica makes no progress. */
            }
            msy_space_wake(mesh, space, &space->wants_at_ms, want->at_ms);
        }
        at += 1;
    }
    return status;
}

void msy_want_duplicate(struct msy_mesh *mesh, struct msy_mesh_space *space,
                        struct msy_channel *channel, const struct msy_tip *tip)
{
    for (uint32_t i = 0; i < space->fetch->wants_count; i++) {
        const struct msy_tip *wanted = &space->fetch->wants[i].tip;
        if (msy_tip_lacks_hash(wanted) || !want_same(wanted, tip) ||
            msy_actor_equal(&wanted->actor, &tip->actor)) {
            continue;
        }
        msy_vector_drop(&channel->durable, &wanted->actor);
        msy_mesh_fail(mesh, msy_vector_raise(&channel->durable, tip));
        want_remove(mesh, space, i);
        return;
    }
}

void msy_want_missing(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    struct msy_store_txn *txn = NULL;
    if (space == NULL || event->tip.seq == 0) {
        return;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    for (uint32_t at = want_lower(space, &event->tip.actor);
         want_is_of(space, at, &event->tip.actor); at++) {
        space->fetch->wants[at].later_ms = 0; /* The replica now accepts the change. */
    }
    if (status == MESHSYNC_OK) {
        /* Wait briefly before requesting the change. It may already be in flight, because
         * concurrent pushes arrive over different links. */
        status =
            msy_want_add(mesh, txn, space, &event->tip, mesh->now_ms + MSY_PUSH_WAIT_MS_MIN, true);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

void msy_want_later(struct msy_mesh *mesh, const struct msy_mesh_event *event)
{
    struct msy_mesh_space *space = msy_space_find(mesh, event->space);
    const uint64_t later_ms = mesh->now_ms + event->lsn_last;
    meshsync_status status = MESHSYNC_OK;
    if (space == NULL) {
        return;
    }
    uint32_t at = want_lower(space, &event->tip.actor);
    if (!want_is_of(space, at, &event->tip.actor)) { /* Add a delayed entry, so that a NOTE message
                                                        does not trigger an immediate request. */
        const struct msy_want want = {.tip = event->tip, .at_ms = later_ms};
        status = want_insert(mesh, space, at, &want);
    }
    for (; want_is_of(space, at, &event->tip.actor); at++) {
        struct msy_want *want = &space->fetch->wants[at];
        want_unassign(mesh, space, want);
        want->later_ms = later_ms;
        want->at_ms = later_ms;
        want->tries = 0;
        msy_space_wake(mesh, space, &space->wants_at_ms, later_ms);
    }
    msy_mesh_fail(mesh, status);
    msy_want_update_status(mesh, space);
}

/* --- choosing a peer -------------------------------------------------------------------------- */

/* Handles a wanted change that no peer advertises. That change may be lost forever, so we request
 * the actor's latest earlier change that some peer has. Sets *here if there is nothing to fetch. */
static meshsync_status want_fall_back(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_space *space, struct msy_want *want,
                                      bool *here)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_tip best = {.seq = 0};
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        const struct msy_tip *theirs = msy_vector_get(&channel->durable, &want->tip.actor);
        if (channel->vector_known && theirs != NULL && theirs->seq > best.seq &&
            theirs->seq < want->tip.seq) {
            best = *theirs;
        }
    }
    *here = true;
    meshsync_status status = best.seq > 0 ? want_is_here(txn, space, &best, here) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !*here) {
        want->tip = best;
        want->cause = false;
        want->tries = 0;
        want->at_ms = mesh->now_ms;
    }
    return status;
}

static uint64_t want_backoff(const struct msy_want *want)
{
    uint64_t wait_ms = MSY_WANT_BACKOFF_MS_MIN;
    for (uint32_t i = 1; i < want->tries && wait_ms < MSY_WANT_BACKOFF_MS_MAX; i++) {
        wait_ms *= 2;
    }
    return msy_min_u64(wait_ms, MSY_WANT_BACKOFF_MS_MAX);
}

/* Handles a request that has timed out. If the peer's stream is still making progress, extends the
 * timeout and returns true. Otherwise unassigns the wanted tip from the peer. */
static bool want_is_moving(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                           struct msy_want *want)
{
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, want->link);
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    if (channel != NULL && msy_channel_is(channel, MSY_DIR_IN) && channel->fetching) {
        want->at_ms = msy_fetch_stall_ms(mesh, link, channel);
        if (want->at_ms > mesh->now_ms) {
            return true;
        }
    }
    want->tries += 1;
    want_fail(mesh, space, want);
    return false;
}

/* Returns true if the replica is still applying the wanted change, or earlier pushed changes of the
 * same actor. A request now would fetch those changes again, because a stream starts at our last
 * advertised tip. */
static bool want_is_applying(const struct msy_mesh_space *space, const struct msy_want *want,
                             const struct msy_channel *channel)
{
    const struct msy_actor *actor = &want->tip.actor;
    const struct msy_tip *own = msy_vector_get(&space->vector, actor);
    const struct msy_tip *flying =
        space->fetch->in_flight_count > 0 ? msy_vector_get(&space->fetch->in_flight, actor) : NULL;
    if (flying == NULL) {
        return false;
    }
    return flying->seq >= want->tip.seq ||
           (channel != NULL && !channel->fetching && (own == NULL || own->seq < flying->seq));
}

/* Defers an unassigned tip until the next commit of its actor. Returns false past the limit. */
static bool want_await_commit(const struct msy_mesh *mesh, struct msy_want *want)
{
    if (want->link != 0 || want->waits >= MSY_WANT_WAITS_MAX) {
        return false;
    }
    want->waits += 1;
    want->at_ms = mesh->now_ms + (uint64_t)want->waits * MSY_WANT_BACKOFF_MS_MIN;
    return true;
}

void msy_want_accepted(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                       const struct msy_actor *actor)
{
    const struct msy_tip *own = msy_vector_get(&space->vector, actor);
    const struct msy_tip *flying = msy_vector_get(&space->fetch->in_flight, actor);
    if (space->stale || flying == NULL || (own != NULL && own->seq >= flying->seq)) {
        return;
    }
    for (uint32_t at = want_lower(space, actor); want_is_of(space, at, actor); at++) {
        struct msy_want *want = &space->fetch->wants[at];
        if (want->at_ms < mesh->now_ms + MSY_WANT_BACKOFF_MS_MIN) {
            (void)want_await_commit(mesh, want);
        }
    }
}

/* Returns true if another peer is streaming changes of the same actor, which a request to `link`
 * would repeat. */
static bool want_is_streamed(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                             const struct msy_want *want, const struct msy_mesh_link *link)
{
    const struct msy_actor *actor = &want->tip.actor;
    for (uint32_t at = want_lower(space, actor); want_is_of(space, at, actor); at++) {
        const struct msy_want *other = &space->fetch->wants[at];
        if (other->link != 0 && other->link != link->number && other->tries == 0) {
            return mesh->now_ms < want->claim.patient_ms;
        }
    }
    return false;
}

/* Assigns a wanted tip to the chosen peer or to a local one, or defers it while its changes are on
 * their way. May insert an entry after `want`, which invalidates that pointer. */
static meshsync_status want_assign(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space, struct msy_want *want,
                                   struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_mesh_link *local = link;
    uint32_t tries = 0;
    const struct msy_actor *actor = &want->tip.actor;
    for (uint32_t at = want_lower(space, actor); want_is_of(space, at, actor); at++) {
        tries = tries > space->fetch->wants[at].tries ? tries : space->fetch->wants[at].tries;
    }
    struct msy_channel *source = msy_site_source(mesh, space, want, tries, &local);
    want->at_ms = mesh->now_ms + MSY_SITE_CHECK_MS;
    if (source != NULL && msy_channel_advertises(source, &want->tip)) {
        link = local;
        channel = source;
    } else if (source != NULL && mesh->now_ms < want->claim.patient_ms) {
        const struct msy_tip *part = msy_vector_get(&source->durable, &want->tip.actor);
        bool here = false;
        const meshsync_status status = want_is_here(txn, space, part, &here);
        if (status != MESHSYNC_OK || !here) {
            return status == MESHSYNC_OK
                       ? msy_want_also(mesh, txn, space, part, mesh->now_ms, false)
                       : status;
        }
    }
    if (want_is_streamed(mesh, space, want, link) ||
        msy_want_is_arriving(mesh, space, want, link)) {
        want->at_ms = mesh->now_ms + MSY_WANT_BACKOFF_MS_MIN;
        return MESHSYNC_OK;
    }
    want->at_ms = msy_site_ask_ms(mesh, space, link, &want->tip, &want->claim);
    if (want->at_ms > mesh->now_ms) {
        return MESHSYNC_OK;
    }
    want->link = link->number;
    want->fresh = true;
    want->at_ms = mesh->now_ms + MSY_WANT_PROGRESS_MS;
    channel->fetch->wants_count += 1;
    msy_prune_end(txn, channel, &want->tip);
    return MESHSYNC_OK;
}

/* Processes a wanted tip whose timer has expired, by assigning the tip to a peer or deferring it.
 * Sets *remove if the change is no longer wanted. */
static meshsync_status want_decide(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space, struct msy_want *want,
                                   bool *remove)
{
    struct msy_mesh_link *link = NULL;
    meshsync_status status = want_is_here(txn, space, &want->tip, remove);
    if (status != MESHSYNC_OK || *remove) {
        return status;
    }
    const uint64_t full_ms = mesh->fetch->full_until_ms;
    const uint64_t later_ms = want->later_ms > full_ms ? want->later_ms : full_ms;
    if (later_ms > mesh->now_ms) {
        want->at_ms = later_ms;
        return MESHSYNC_OK;
    }
    if (space->fetch->parts != NULL) {
        want->at_ms = mesh->now_ms + MSY_WANT_PROGRESS_MS; /* The parallel fetch should deliver the
                                                              change. */
        return MESHSYNC_OK;
    }
    if (want->cause && want->tries > MSY_WANT_TRIES_MAX) {
        return want_fall_back(mesh, txn, space, want, remove);
    }
    if (want->link != 0 && want_is_moving(mesh, space, want)) {
        return MESHSYNC_OK;
    }
    struct msy_channel *channel = msy_want_choose(mesh, space, want, &link);
    if (want_is_applying(space, want, channel) && want_await_commit(mesh, want)) {
        return MESHSYNC_OK;
    }
    if (channel == NULL) {
        want->tries += 1;
        want->at_ms = mesh->now_ms + want_backoff(want);
        return want->cause ? MESHSYNC_OK : want_fall_back(mesh, txn, space, want, remove);
    }
    want->at_ms = msy_want_ask_ms(mesh, space, link, channel);
    if (want->at_ms > mesh->now_ms) { /* Another peer may connect meanwhile. */
        want->tries = 0;              /* Lets that peer's vector bring the request forward. */
        return MESHSYNC_OK;
    }
    return want_assign(mesh, txn, space, want, link, channel);
}

/* --- requests --------------------------------------------------------------------------------- */

meshsync_status msy_want_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, enum msy_message_type type,
                             const struct msy_tip *tips, uint32_t count)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    msy_fetch_offer_resume(mesh, link, channel);
    meshsync_status status = msy_want_open_window(link, channel);
    const size_t start = link->plain.len;
    msy_mesh_link_touch(mesh, link);
    if (!channel->fetching) {
        channel->fetching = true;
        channel->fetch->progress_ms = mesh->now_ms;
        channel->fetch->pull.began_ms = mesh->now_ms;
        msy_flow_begin(&link->flow_in, mesh->now_ms);
    }
    channel->fetch->asked += 1;
    msy_mesh_log(mesh, MSY_LOG_DEBUG, link, channel->space, "link %u: want %u tips of space %u",
                 link->number, count, channel->space);
    channel->fetch->asked_hidden = !msy_channel_is(channel, MSY_DIR_OUT);
    if (status == MESHSYNC_OK) {
        status = msy_message_put_tips(&link->plain, type, channel->ours, channel->fetch->asked,
                                      tips, count);
    }
    if (status == MESHSYNC_OK && type == MSY_MESSAGE_WANT && space != NULL &&
        (msy_offers_answers(space, channel) & MSY_ANSWERS_LACKING) != 0) {
        status = msy_message_add_number(&link->plain, start, MSY_WANT_LACKS_CUT);
    }
    return status;
}

/* Sends one WANT message with the tips that were newly assigned to a peer. A message lists each
 * actor only once, so a second tip of the same actor is left for the next message. */
static meshsync_status want_ask_some(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                     struct msy_mesh_link *link, struct msy_channel *channel)
{
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(&mesh->tips);
    for (uint32_t i = 0; i < space->fetch->wants_count && status == MESHSYNC_OK &&
                         mesh->tips.count < MSY_MESSAGE_TIPS_MAX;
         i++) {
        struct msy_want *want = &space->fetch->wants[i];
        const struct msy_tip *last =
            mesh->tips.count > 0 ? &mesh->tips.tips[mesh->tips.count - 1] : NULL;
        if (want->fresh && want->link == link->number &&
            (last == NULL || !msy_actor_equal(&last->actor, &want->tip.actor))) {
            want->fresh = false;
            status = msy_vector_raise(&mesh->tips, &want->tip);
        }
    }
    return status == MESHSYNC_OK && mesh->tips.count > 0
               ? msy_want_put(mesh, link, channel, MSY_MESSAGE_WANT, mesh->tips.tips,
                              mesh->tips.count)
               : status;
}

uint64_t msy_want_alone_ms(const struct msy_mesh *mesh, uint64_t rtt_us)
{
    return mesh->offer.part_bytes > 0 ? 0 : MSY_FETCH_PARTS_AFTER_MS + 2 * rtt_us / 1000;
}

/* Sends each peer the requests that were newly assigned to it. */
static void want_ask(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        meshsync_status status = MESHSYNC_OK;
        if (channel->fetch->wants_count > 0) {
            msy_advertise_flush(mesh,
                                link); /* Keeps the peer from resending what we already have. */
            if (space->parts_at_ms == MSY_NEVER) { /* Consider a parallel fetch later. */
                msy_space_wake(mesh, space, &space->parts_at_ms,
                               mesh->now_ms + msy_want_alone_ms(mesh, 0));
            }
        }
        do {
            status = want_ask_some(mesh, space, link, channel);
        } while (status == MESHSYNC_OK && mesh->tips.count > 0);
        msy_session_wrote(mesh, link, status);
    }
}

void msy_want_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    uint32_t i = 0;
    while (status == MESHSYNC_OK && i < space->fetch->wants_count) {
        bool removed = false;
        if (space->fetch->wants[i].at_ms <= mesh->now_ms) {
            status = want_decide(mesh, txn, space, &space->fetch->wants[i], &removed);
        }
        if (removed) {
            want_remove(mesh, space, i);
        } else {
            msy_space_wake(mesh, space, &space->wants_at_ms, space->fetch->wants[i].at_ms);
            i += 1;
        }
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        msy_mesh_fail(mesh, status);
        msy_space_wake(mesh, space, &space->wants_at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
    }
    want_ask(mesh, space);
    msy_want_update_status(mesh, space);
}

void msy_want_again(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        const struct msy_channel *channel = link->channels[i];
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        bool any = false;
        if (space == NULL || !msy_channel_is(channel, MSY_DIR_IN)) {
            continue;
        }
        for (uint32_t k = 0; k < space->fetch->wants_count; k++) {
            struct msy_want *want = &space->fetch->wants[k];
            if (want->link == 0 && msy_channel_advertises(channel, &want->tip)) {
                want->at_ms = mesh->now_ms;
                want->tries = 0;
                any = true;
            }
        }
        if (any) {
            msy_want_due(mesh, space);
        }
    }
}

void msy_want_now(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t avoid)
{
    for (uint32_t i = 0; i < space->fetch->wants_count; i++) {
        struct msy_want *want = &space->fetch->wants[i];
        if (want->link == 0) {
            want->avoid = avoid != 0 ? avoid : want->avoid;
            want->tries = 0;
        }
        want->at_ms = mesh->now_ms; /* The assigned peer may have stalled. */
    }
    msy_space_wake(mesh, space, &space->wants_at_ms, mesh->now_ms);
}

/* Wakes the parallel fetch after a peer has stopped streaming, so that the peer's parts are
 * reassigned. */
static void want_wake_parts(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    if (space->fetch->parts != NULL) {
        msy_space_wake(mesh, space, &space->parts_at_ms, mesh->now_ms);
    }
}

void msy_want_release(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel, uint64_t at_ms)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    channel->fetch->wants_count = 0;
    if (space != NULL) {
        want_wake_parts(mesh, space);
    }
    if (space != NULL && (space->fetch->offers_count > 0 || msy_fetch_image_is_pending(space))) {
        msy_space_wake(mesh, space, &space->offers_at_ms, at_ms);
    }
    for (uint32_t i = 0; space != NULL && i < space->fetch->wants_count; i++) {
        struct msy_want *want = &space->fetch->wants[i];
        if (want->link != link->number) {
            continue;
        }
        want->link = 0;
        want->fresh = false;
        want->avoid = link->number;
        want->at_ms = at_ms;
        msy_space_wake(mesh, space, &space->wants_at_ms, at_ms);
    }
}

/* --- replies ---------------------------------------------------------------------------------- */

static void want_stream_ended(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              struct msy_channel *channel, struct msy_mesh_space *space, bool gap)
{
    bool undelivered = false;
    const bool dropped = channel->fetch->dropped;
    gap = msy_gap_end_dropping(mesh, link, channel, space) || gap;
    if (channel->fetch->discarded && !gap && !dropped) {
        /* The peer believes that it has delivered, so ask again before it ends its sync round. */
        msy_want_release(mesh, link, channel, mesh->now_ms);
    }
    channel->fetch->discarded = false;
    for (uint32_t i = 0; i < space->fetch->wants_count; i++) {
        struct msy_want *want = &space->fetch->wants[i];
        if (want->link != link->number) {
            continue;
        }
        /* The stream ended, but the change is not durable here. Retry after a backoff; the replica
         * may apply the change in the meantime. */
        undelivered = undelivered || msy_channel_advertises(channel, &want->tip);
        want->tries += 1;
        want_fail(mesh, space, want);
        want->at_ms = mesh->now_ms + want_backoff(want);
        msy_space_wake(mesh, space, &space->wants_at_ms, want->at_ms);
        if (!gap && !dropped) {
            msy_pace_metered_pause(mesh, link);
        }
    }
    msy_gap_stream_ended(mesh, channel, gap, undelivered);
    want_wake_parts(mesh, space);
    msy_want_update_status(mesh, space);
}

meshsync_status msy_want_on_end(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                meshsync_bytes content)
{
    uint64_t numbers[3];
    struct msy_channel *channel = NULL;
    const bool flagged = msy_message_get_numbers(content, numbers, 3);
    if (!flagged && !msy_message_get_numbers(content, numbers, 2)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_IN, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (!channel->fetching || numbers[1] > channel->fetch->asked) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (numbers[1] < channel->fetch->asked) {
        return MESHSYNC_OK; /* We have sent a later request, which gets its own END. */
    }
    channel->fetching = false;
    link->flow_in.since_ms = 0;
    msy_mesh_log(mesh, MSY_LOG_DEBUG, link, channel->space, "link %u: end of stream in space %u",
                 link->number, channel->space);
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space != NULL) {
        want_stream_ended(mesh, link, channel, space, flagged && (numbers[2] & MSY_END_GAP) != 0);
    }
    return MESHSYNC_OK;
}

void msy_want_swapped(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t old)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    for (uint32_t i = 0; i < mesh->fetch->submits_count; i++) {
        struct msy_submit *submit = &mesh->fetch->submits[i];
        submit->space = submit->space == old ? space->number : submit->space;
    }
    msy_fetch_parallel_free(mesh, space);
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        msy_gap_clear(channel);
        msy_pace_metered_resume(link);
        channel->fetch->synced = false;
        channel->fetch->fruitless = 0;
    }
    msy_want_now(mesh, space, 0);
}
