/* SPDX-License-Identifier: Apache-2.0 */
/* Requests a sync round from the mesh state machine and waits for it to finish. */
#include "node/sync_round.h"

#include "base/interrupt.h"
#include "ipc/client.h"
#include "node/courier_hooks.h"
#include "node/files_hooks.h"
#include "node/node_stats.h"
#include "node/node_status.h"
#include "node/only_copy.h"
#include "node/other_members.h"
#include "node/storage_hooks.h"
#include "node/sync_backlog.h"
#include "node/wait_replication.h"
#include "system/clock.h"

/* Interval in ms at which the request for a sync round is resent until the round begins. A request
 * can be lost if the previous round is still ending or the mesh state machine restarts. */
enum { ROUND_RETRY_MS = 200 };
/* With a relay, peers are usually offline, so a round waits only this long for a dial to succeed.
 * Dials start within the first look, and their failures cause no wake-up. */
enum { ROUND_DIAL_MS = 2000, ROUND_LOOK_MS = 50 };

/* How long a caller waits for a peer to store more of its changes. A node whose clock was corrected
 * needs several ticks to find that peers hold them back. */
enum { ROUND_STORE_MS = 5000, ROUND_CLOCK_MS = 15000 };

/* How long a space without a peer waits for one: while a dial is under way, and for a peer that
 * dials this node or is still opening its spaces. */
enum { ROUND_PEER_DIAL_MS = 10000, ROUND_PEER_GRACE_MS = 1000 };
/* Rounds in one call without a budget. An admission, for example, takes two. */
enum { ROUND_ATTEMPTS_MAX = 3 };

static const char round_no_peer[] =
    "no peer to sync with: check that a peer is running and that this node has its address";

static meshsync_status round_storage_full(meshsync_status full, meshsync_error *error)
{
    return msy_fail(
        error, MESHSYNC_E_UNREACHABLE, "cannot store a peer's changes: %s",
        full == MESHSYNC_E_DISK_FULL
            ? "the disk is full; free some space and sync again"
            : "the store is at its size limit; reopen it with a larger store_bytes_max");
}

static meshsync_status round_incomplete(meshsync_error *error, const char *cause)
{
    return msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE,
                            "the sync is incomplete: %s", cause);
}

static bool round_yields(meshsync_node *node)
{
    return atomic_load(&node->syncing) == MSY_ROUND_YIELDING;
}

static bool round_is_dialing(meshsync_node *node)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; msy_node_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.last_error == MESHSYNC_OK && peer.state < MESHSYNC_PEER_SYNCING) {
            return true;
        }
    }
    return false;
}

/* Fails with E_REFUSED if this device is shut out of all its spaces, which no wait changes. */
__attribute__((noinline)) static meshsync_status round_check_access(meshsync_node *node,
                                                                    meshsync_error *error)
{
    meshsync_refusal refusal = {.size = sizeof refusal}, first = {.reason = MESHSYNC_REFUSAL_NONE};
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        if (msy_wait_refusal(node, space->number, &refusal) != MESHSYNC_OK ||
            refusal.reason < MESHSYNC_REFUSAL_TICKET_USED_UP) {
            return MESHSYNC_OK;
        }
        if (first.reason == MESHSYNC_REFUSAL_NONE && refusal.reason != MESHSYNC_REFUSAL_LEFT) {
            first = refusal;
        }
    }
    return first.reason == MESHSYNC_REFUSAL_NONE
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED, "%s", first.message);
}

/* True once the peers have had their chance to say that a refused device is admitted again. */
static bool round_is_futile(meshsync_node *node, const struct msy_pace_round *round,
                            uint64_t *active_ms)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    *active_ms = round->link != 0 || round_is_dialing(node) ? now_ms : *active_ms;
    return now_ms >= *active_ms + ROUND_DIAL_MS && round_check_access(node, NULL) != MESHSYNC_OK;
}

static meshsync_status round_wait(meshsync_node *node, const struct msy_mesh_event *event,
                                  struct msy_pace_round *round, meshsync_error *error)
{
    /* Once the round has begun, the mesh state machine enforces its timeout. The deadline here is
     * needed in case the round never begins. */
    uint64_t deadline_ms =
        msy_deadline_of(msy_clock_mono_ms(), event->lsn_last).at_ms + ROUND_RETRY_MS;
    uint64_t end_at_ms = 0, active_ms = msy_clock_mono_ms();
    bool begun = false;
    atomic_store(&node->writer.receive_refused, MESHSYNC_OK);
    for (;;) {
        uint64_t version = msy_progress_version(&node->progress);
        meshsync_status status = msy_network_get_round(node->network, event->id, round);
        if (status == MESHSYNC_OK && round->done) {
            return MESHSYNC_OK;
        }
        const meshsync_status full = (meshsync_status)atomic_load(&node->writer.receive_refused);
        if (full != MESHSYNC_OK) {
            return full == MESHSYNC_E_IO ? msy_node_check_folder(node, error)
                                         : round_storage_full(full, error);
        }
        if (status != MESHSYNC_OK && begun) {
            return msy_fail(error, MESHSYNC_E_UNREACHABLE, "the network was restarted: sync again");
        }
        begun = status == MESHSYNC_OK;
        deadline_ms =
            begun && round->stall_ms != 0 ? round->ends_ms + round->stall_ms : deadline_ms;
        uint64_t now_ms = msy_clock_mono_ms();
        const bool is_futile = round_is_futile(node, round, &active_ms);
        if (now_ms >= deadline_ms || (is_futile && !begun)) {
            return msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_NO_PEER, "%s",
                                    round_no_peer);
        }
        if ((is_futile || round_yields(node)) && now_ms >= end_at_ms) {
            const struct msy_mesh_event end = {.type = MSY_MESH_ROUND, .id = event->id};
            msy_network_post(node->network, &end);
            end_at_ms = now_ms + ROUND_RETRY_MS;
        } else if (!begun) {
            msy_network_post(node->network, event);
        }
        uint64_t again_ms = now_ms + ROUND_RETRY_MS;
        status = msy_wait_progress(node, MSY_PROGRESS_PEERS, version,
                                   again_ms < deadline_ms ? again_ms : deadline_ms);
        if (status == MESHSYNC_E_CANCELLED) {
            return msy_fail(error, status, "the node is closing");
        }
    }
}

/* Returns the most advanced state of any peer that may sync. */
static int32_t round_best_peer(meshsync_node *node)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    int32_t best = MESHSYNC_PEER_IDLE;
    for (uint32_t i = 0; msy_network_peer_at(node->network, i, &peer) == MESHSYNC_OK; i++) {
        const bool idle = peer.state == MESHSYNC_PEER_IDLE || peer.state == MESHSYNC_PEER_REFUSED;
        const int32_t state = !idle && peer.spaces > 0         ? MESHSYNC_PEER_SYNCING
                              : peer.last_error == MESHSYNC_OK ? MESHSYNC_PEER_DIALING
                                                               : MESHSYNC_PEER_IDLE;
        best = state > best ? state : best;
    }
    return best;
}

/* Waits for the relays. If `peers` is set, returns true as soon as a peer is connected. */
static bool round_await_relays(meshsync_node *node, struct msy_deadline *deadline, bool peers,
                               bool has_storage)
{
    const uint64_t begin_ms = msy_clock_mono_ms();
    for (uint64_t now_ms = begin_ms; !msy_node_is_late(node, 0, deadline);
         now_ms = msy_clock_mono_ms()) {
        const uint64_t version = msy_progress_version(&node->progress);
        const int32_t best = peers ? round_best_peer(node) : MESHSYNC_PEER_IDLE;
        const uint64_t dial_ms = best == MESHSYNC_PEER_DIALING ? ROUND_DIAL_MS : ROUND_LOOK_MS;
        struct msy_relay_round relays;
        msy_courier_hooks.round_get(node, false, &relays);
        if (best == MESHSYNC_PEER_SYNCING || (relays.relays == 0 && !has_storage)) {
            return peers;
        }
        if (round_yields(node) || (relays.busy == 0 && (!peers || now_ms >= begin_ms + dial_ms)) ||
            msy_wait_progress(node, MSY_PROGRESS_PEERS, version, now_ms + ROUND_LOOK_MS) ==
                MESHSYNC_E_CANCELLED) {
            break;
        }
    }
    return false;
}

static void round_end_relays(meshsync_node *node, struct msy_deadline *deadline,
                             struct msy_pace_round *round, struct msy_relay_round *relays)
{
    (void)round_await_relays(node, deadline, false, false);
    msy_courier_hooks.round_get(node, true, relays);
    round->in_bytes += relays->report.in_bytes;
    round->out_bytes += relays->report.out_bytes;
}

/* Syncs with the relays and the peers at the same time, so that neither can hold up the other. If
 * only some routes fail, it succeeds and leaves the cause in `error`. */
static meshsync_status round_all(meshsync_node *node, struct msy_mesh_event event,
                                 struct msy_pace_round *round, meshsync_error *error)
{
    struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    const uint64_t bytes_max = event.out_bytes != MSY_PACE_ROUND_ALL ? event.out_bytes : 0;
    struct msy_relay_round relays;
    meshsync_status status = MESHSYNC_OK;
    msy_courier_hooks.round_begin(node, bytes_max);
    msy_courier_hooks.round_get(node, false, &relays);
    struct msy_relay_round storages = {.relays = 0};
    /* A storage that does not answer leaves half of the time to the peers. */
    struct msy_deadline half = deadline;
    half.at_ms -=
        round_best_peer(node) != MESHSYNC_PEER_IDLE && half.stall_ms == 0 ? event.lsn_last / 2 : 0;
    msy_storage_hooks.round(node, &half, bytes_max, &storages);
    if (relays.relays + storages.relays == 0) {
        return round_wait(node, &event, round, error);
    }
    if (round_await_relays(node, &deadline, true, storages.relays > 0)) {
        const uint64_t now_ms = msy_clock_mono_ms();
        if (deadline.stall_ms == 0) {
            event.lsn_last = deadline.at_ms > now_ms ? deadline.at_ms - now_ms : 1;
        }
        status = round_wait(node, &event, round, error);
    }
    const bool forwards = round->in_bytes > 0; /* The relays may lack what the peers have sent. */
    round_end_relays(node, &deadline, round, &relays);
    if (forwards && bytes_max == 0 && relays.report.peers > 0) {
        msy_courier_hooks.round_begin(node, 0);
        round_end_relays(node, &deadline, round, &relays);
    }
    const bool lacked_time = storages.error.status == MESHSYNC_E_TIMEOUT &&
                             msy_error_reason(&storages.error) != MESHSYNC_REASON_SYNC_INCOMPLETE;
    if (storages.relays > 0 && (round->in_bytes > 0 || lacked_time)) {
        storages.error.status = MESHSYNC_OK;
        msy_storage_hooks.round(node, &deadline, bytes_max, &storages);
    }
    round->in_bytes += storages.report.in_bytes;
    round->out_bytes += storages.report.out_bytes;
    round->peers += (uint32_t)storages.report.peers;
    round->more = round->more || storages.error.status != MESHSYNC_OK;
    if (storages.error.status != MESHSYNC_OK && round->peers + relays.report.peers == 0) {
        return msy_fail_from(error, storages.error.status, &storages.error, "%s",
                             storages.error.message);
    }
    round->peers += (uint32_t)relays.report.peers;
    round->more = round->more || relays.report.more != 0 || (forwards && bytes_max != 0);
    const meshsync_error *cause =
        storages.error.status != MESHSYNC_OK ? &storages.error : &relays.error;
    if (status == MESHSYNC_OK && cause->status != MESHSYNC_OK) {
        (void)round_incomplete(error, cause->message);
    }
    if (status == MESHSYNC_OK && round->peers == 0 && relays.relays > 0) {
        const bool refused = relays.error.status == MESHSYNC_E_REFUSED;
        return msy_fail(error, refused ? MESHSYNC_E_REFUSED : MESHSYNC_E_UNREACHABLE, "%s",
                        relays.error.status != MESHSYNC_OK
                            ? relays.error.message
                            : "the exchange with the relay did not end in time: sync again with a "
                              "longer timeout");
    }
    return status == MESHSYNC_E_TIMEOUT && round->peers > 0 ? MESHSYNC_OK : status;
}

/* Names a full peer or a proxy as the cause, because the usual remedy does not apply to them, and a
 * short-lived node cannot be asked afterwards. */
static void round_explain_dial(meshsync_node *node, meshsync_error *error)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    bool named = false;
    if (msy_error_reason(error) != MESHSYNC_REASON_NO_PEER) {
        return;
    }
    for (uint32_t i = 0; msy_network_peer_at(node->network, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.last_error == MESHSYNC_E_LIMIT ||
            (!named && peer.last_error_reason == MESHSYNC_REASON_PROXY)) {
            (void)msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_NO_PEER,
                                   "no peer to sync with: %.60s: %s", peer.address,
                                   peer.last_error_text);
            named = true;
        }
    }
}

/* Names a refusal as the cause of a timeout. A space that was left is the cause only if the node
 * has no other. */
static void round_explain(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    uint32_t left = 0;
    bool active = false;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (msy_wait_refusal(node, space->number, &refusal) == MESHSYNC_OK &&
            refusal.reason == MESHSYNC_REFUSAL_LEFT) {
            left = space->number;
        } else if (msy_wait_explain(node, space->number, error)) {
            return;
        } else {
            active = true;
        }
    }
    if (!active && left != 0) {
        (void)msy_wait_explain(node, left, error);
    }
}

/* A round that leaves values missing must not report that everything is in sync. Through a relay,
 * the data of a tag arrives only in a later round, after another member has seen the request. */
static meshsync_status round_check_values(meshsync_node *node, bool *more, meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (msy_wait_refusal(node, space->number, &refusal) != MESHSYNC_OK ||
            refusal.reason != MESHSYNC_REFUSAL_LEFT) {
            status = msy_wait_check_proven(space, MESHSYNC_E_UNREACHABLE, error);
            *more = *more || msy_wait_lacks_tag(space);
        }
    }
    return status;
}

/* The round has synced some space, but must not pass if another has no route except to a peer that
 * was refused as too old. That lasts until someone acts, unlike a peer's absence. */
static meshsync_status round_check_outdated(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        meshsync_space_peer peer = {.size = sizeof peer};
        meshsync_space_relay relay = {.size = sizeof relay};
        struct msy_outdated outdated = {.count = 0};
        msy_network_outdated(node->network, space->number, &outdated);
        if (outdated.count > 0 &&
            msy_node_space_peer_at(node, space->number, 0, &peer) != MESHSYNC_OK &&
            msy_courier_hooks.describe(space, &relay) != MESHSYNC_OK &&
            !msy_storage_hooks.has_all(space)) {
            return msy_fail_because(error, MESHSYNC_E_UNREACHABLE, MESHSYNC_REASON_PEER_TOO_OLD,
                                    "cannot sync \"%.60s\" with %08x at %.60s: %s", space->name,
                                    (unsigned)msy_get_be32(outdated.device), outdated.address,
                                    MSY_OUTDATED_MESSAGE);
        }
    }
    return MESHSYNC_OK;
}

static uint64_t round_unspent(const struct msy_pace_round *round, uint64_t spent)
{
    return spent < round->bytes_max ? round->bytes_max - spent : 0;
}

/* Runs a further round with the budget and the time that are left, and adds up the bytes. */
static meshsync_status round_repeat(meshsync_node *node, struct msy_mesh_event event,
                                    const struct msy_deadline *deadline,
                                    struct msy_pace_round *round, meshsync_error *error)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    const uint64_t spent = round->in_bytes > round->out_bytes ? round->in_bytes : round->out_bytes;
    struct msy_pace_round next = {0};
    if (spent >= event.out_bytes || (deadline->stall_ms == 0 && now_ms >= deadline->at_ms)) {
        round->more = true;
        return MESHSYNC_OK;
    }
    event.id = atomic_fetch_add(&node->rounds, 1) + 1;
    event.out_bytes -= event.out_bytes != MSY_PACE_ROUND_ALL ? spent : 0;
    event.lsn_last = deadline->stall_ms == 0 ? deadline->at_ms - now_ms : event.lsn_last;
    const meshsync_status status = round_wait(node, &event, &next, error);
    round->in_bytes += next.in_bytes;
    round->out_bytes += next.out_bytes;
    round->more = next.more || next.peers == 0;
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* Like round_all(), but a change is in sync only once its receiver has stored it. Peers delay their
 * acknowledgements on a metered link, so further rounds ask for them. */
static meshsync_status round_until_stored(meshsync_node *node, struct msy_mesh_event event,
                                          struct msy_pace_round *round, meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    struct msy_sync_backlog backlog = {.unstored = 0};
    uint64_t committed_ms = 0, least = UINT64_MAX, moved_ms = 0;
    meshsync_status status = msy_node_committed_ms(node, &committed_ms, error);
    status = status == MESHSYNC_OK ? round_all(node, event, round, error) : status;
    while (status == MESHSYNC_OK && round->peers > 0) {
        msy_sync_backlog_get(node, committed_ms, &backlog);
        if (round->more || backlog.unstored == 0 || (round->out_bytes == 0 && !backlog.recovers)) {
            break;
        }
        const uint64_t now_ms = msy_clock_mono_ms();
        moved_ms = backlog.unstored < least ? now_ms : moved_ms;
        least = backlog.unstored < least ? backlog.unstored : least;
        round->more = now_ms - moved_ms >= (backlog.recovers ? ROUND_CLOCK_MS : ROUND_STORE_MS) ||
                      !msy_progress_sleep(&node->progress, (now_ms - moved_ms) / 2);
        status = round->more ? status : round_repeat(node, event, &deadline, round, error);
    }
    if (status != MESHSYNC_OK || round->more || backlog.skewed == 0) {
        return status;
    }
    round->more = true;
    return backlog.skewed < round->peers
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_CLOCK, "%s", backlog.cause.message);
}

/* ---- Completeness ---- */

static bool round_await_peer(meshsync_space *space, uint64_t begin_ms, uint64_t until_ms)
{
    meshsync_node *node = space->node;
    meshsync_space_peer peer = {.size = sizeof peer};
    uint64_t dialed_ms = begin_ms;
    while (msy_node_space_peer_at(node, space->number, 0, &peer) != MESHSYNC_OK) {
        const uint64_t now_ms = msy_clock_mono_ms();
        dialed_ms = round_is_dialing(node) ? now_ms : dialed_ms;
        if (now_ms >= until_ms || now_ms >= begin_ms + ROUND_PEER_DIAL_MS ||
            now_ms >= dialed_ms + ROUND_PEER_GRACE_MS || msy_interrupt_poll(NULL) != MESHSYNC_OK ||
            !msy_progress_sleep(&node->progress, ROUND_LOOK_MS)) {
            return false;
        }
    }
    return true;
}

bool msy_sync_round_await_peer(meshsync_space *space)
{
    meshsync_node *node = space->node;
    return (node->client != NULL || msy_network_started(node->network)) &&
           round_await_peer(space, msy_clock_mono_ms(), UINT64_MAX);
}

/* True if the space depends on peers, and none had its turn since the round `first`. */
static bool round_has_missed(meshsync_space *space, uint64_t first)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_refusal refusal = {.size = sizeof refusal};
    char url[MSY_TICKET_ADDRESS_BYTES_MAX] = "";
    return msy_network_space_round(space->node->network, space->number) < first &&
           msy_courier_hooks.describe(space, &relay) != MESHSYNC_OK &&
           msy_storage_hooks.url(space, url, NULL) == MESHSYNC_OK && url[0] == '\0' &&
           msy_wait_refusal(space->node, space->number, &refusal) == MESHSYNC_OK &&
           refusal.reason != MESHSYNC_REFUSAL_LEFT &&
           (refusal.reason != MESHSYNC_REFUSAL_NONE || msy_other_members_exist(space));
}

/* A round ends with the last connected peer, so it may have missed a space whose peer connects
 * later or never. */
static meshsync_status round_reach_spaces(meshsync_node *node, struct msy_mesh_event event,
                                          const struct msy_deadline *deadline,
                                          struct msy_pace_round *round, meshsync_error *error)
{
    const uint64_t begin_ms = msy_clock_mono_ms();
    const uint64_t until_ms = deadline->stall_ms == 0 ? deadline->at_ms : UINT64_MAX;
    meshsync_space *space = NULL, *missed = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && !round->more &&
                         msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK;
         i++) {
        if (!round_has_missed(space, event.id)) {
            continue;
        }
        if (round_await_peer(space, begin_ms, until_ms)) {
            status = round_repeat(node, event, deadline, round, error);
        }
        missed = missed == NULL && round_has_missed(space, event.id) ? space : missed;
    }
    if (status != MESHSYNC_OK || round->more || missed == NULL) {
        return status;
    }
    meshsync_error why = {.status = MESHSYNC_OK};
    round->more = true;
    return msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE,
                            "space \"%.60s\" was not synced: %s", missed->name,
                            msy_wait_explain(node, missed->number, &why)
                                ? why.message
                                : "none of its peers was reached; start one and sync again, or "
                                  "leave the space");
}

/* Runs a round, and sets round->more if anything remains. */
static meshsync_status round_once(meshsync_node *node, enum msy_round_owner owner,
                                  struct msy_mesh_event event, struct msy_pace_round *round,
                                  meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    const bool is_called = owner == MSY_ROUND_CALLER;
    event.id = atomic_fetch_add(&node->rounds, 1) + 1;
    meshsync_status status =
        (is_called ? round_until_stored : round_all)(node, event, round, error);
    round->more = round->more || msy_files_hooks.remain(node, round_unspent(round, round->in_bytes),
                                                        round_unspent(round, round->out_bytes));
    if (status != MESHSYNC_OK || round->peers == 0) {
        return status;
    }
    status = round_check_outdated(node, error);
    if (status == MESHSYNC_OK && is_called) {
        status = round_reach_spaces(node, event, &deadline, round, error);
    }
    return status == MESHSYNC_OK && !round->more ? round_check_values(node, &round->more, error)
                                                 : status;
}

static meshsync_status round_explain_rest(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        if (msy_wait_refusal(node, space->number, &refusal) == MESHSYNC_OK &&
            refusal.reason != MESHSYNC_REFUSAL_NONE && refusal.reason != MESHSYNC_REFUSAL_LEFT) {
            return round_incomplete(error, refusal.message);
        }
    }
    return round_incomplete(error, "changes or files remain to be transferred; sync again");
}

/* A round ends when nothing moves, even if a wanted file has no source or no room. */
static meshsync_status round_check_files(meshsync_node *node, const struct msy_deadline *deadline,
                                         meshsync_error *error)
{
    enum { CHECK_MS_MIN = 2000 }; /* A late round still gets an answer. */
    meshsync_space *space = NULL;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        meshsync_error why = {.status = MESHSYNC_OK};
        const uint64_t now_ms = msy_clock_mono_ms();
        const uint64_t left_ms =
            deadline->at_ms > now_ms + CHECK_MS_MIN ? deadline->at_ms - now_ms : CHECK_MS_MIN;
        if ((msy_wait_refusal(node, space->number, &refusal) != MESHSYNC_OK ||
             refusal.reason != MESHSYNC_REFUSAL_LEFT) &&
            msy_only_copy_hooks.check_synced(space, deadline->stall_ms == 0 ? left_ms : 0, &why) !=
                MESHSYNC_OK) {
            return msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE,
                                    "files of \"%.40s\" are not in sync: %s", space->name,
                                    why.message);
        }
    }
    return MESHSYNC_OK;
}

/* One attempt of round_complete(). Sets *may_finish if another could complete the sync. */
static meshsync_status round_attempt(meshsync_node *node, struct msy_mesh_event event,
                                     struct msy_pace_round *total, bool *may_finish,
                                     meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    struct msy_pace_round round = {0};
    meshsync_error why = {.status = MESHSYNC_OK};
    const meshsync_status status = round_once(node, MSY_ROUND_CALLER, event, &round, &why);
    total->in_bytes += round.in_bytes;
    total->out_bytes += round.out_bytes;
    total->peers = round.peers > total->peers ? round.peers : total->peers;
    total->more = true;
    *may_finish = false;
    if (status != MESHSYNC_OK || (round.more && round.peers > 0 &&
                                  msy_error_reason(&why) == MESHSYNC_REASON_SYNC_INCOMPLETE)) {
        return msy_fail_from(error, status != MESHSYNC_OK ? status : why.status, &why, "%s",
                             why.message);
    }
    if (total->peers == 0) {
        return MESHSYNC_OK; /* The caller explains that. */
    }
    *may_finish = round.in_bytes + round.out_bytes > 0;
    if (round.more || round.peers == 0) {
        return round_explain_rest(node, error);
    }
    total->more = round_check_files(node, &deadline, error) != MESHSYNC_OK;
    return total->more ? MESHSYNC_E_TIMEOUT : MESHSYNC_OK;
}

/* Without a budget, the caller has asked for everything. What arrives in one round can let the next
 * one finish. */
static meshsync_status round_complete(meshsync_node *node, struct msy_mesh_event event,
                                      struct msy_pace_round *total, meshsync_error *error)
{
    struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    bool may_finish = false;
    meshsync_status status = round_attempt(node, event, total, &may_finish, error);
    for (int i = 1; i < ROUND_ATTEMPTS_MAX && status != MESHSYNC_OK && may_finish &&
                    !msy_node_is_late(node, 0, &deadline);
         i++) {
        const uint64_t now_ms = msy_clock_mono_ms();
        if (deadline.stall_ms == 0) {
            event.lsn_last = deadline.at_ms > now_ms ? deadline.at_ms - now_ms : 1;
        }
        status = round_attempt(node, event, total, &may_finish, error);
    }
    return status != MESHSYNC_OK && total->peers > 0 &&
                   msy_error_reason(error) == MESHSYNC_REASON_NO_PEER
               ? round_explain_rest(node, error)
               : status;
}

/* With a budget, a rest is no failure as long as rounds make progress. */
static meshsync_status round_partial(meshsync_node *node, struct msy_mesh_event event,
                                     struct msy_pace_round *round, meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), event.lsn_last);
    meshsync_status status = round_once(node, MSY_ROUND_CALLER, event, round, error);
    if (status != MESHSYNC_OK || round->more || round->peers == 0) {
        return status;
    }
    status = round_check_files(node, &deadline, error);
    round->more = status != MESHSYNC_OK;
    return round->in_bytes + round->out_bytes > 0 ? MESHSYNC_OK : status;
}

/* ---- Running a round ---- */

/* A caller does not wait out a timed round, whose budget and timeout are not the caller's. */
static bool round_acquire(meshsync_node *node, enum msy_round_owner owner)
{
    int found = MSY_ROUND_NOBODY;
    while (!atomic_compare_exchange_strong(
        &node->syncing, &found, found == MSY_ROUND_NOBODY ? (int)owner : MSY_ROUND_YIELDING)) {
        if (found != MSY_ROUND_NOBODY && found != MSY_ROUND_TIMER) {
            return false;
        }
    }
    while (owner == MSY_ROUND_CALLER && round_yields(node)) {
        (void)msy_progress_sleep(&node->progress, ROUND_LOOK_MS); /* Closing ends that round too. */
    }
    return true;
}

/* Returns true if a waiting caller takes over. */
static bool round_release(meshsync_node *node, enum msy_round_owner owner)
{
    int expected = (int)owner;
    if (atomic_compare_exchange_strong(&node->syncing, &expected, MSY_ROUND_NOBODY)) {
        return false;
    }
    atomic_store(&node->syncing, MSY_ROUND_CALLER);
    return true;
}

static meshsync_status round_run(meshsync_node *node, enum msy_round_owner owner,
                                 uint64_t bytes_max, uint64_t timeout_ms,
                                 meshsync_sync_report *report, meshsync_error *error)
{
    struct msy_network *net = node->network;
    const struct msy_mesh_event event = {.type = MSY_MESH_ROUND,
                                         .out_bytes =
                                             bytes_max > 0 ? bytes_max : MSY_PACE_ROUND_ALL,
                                         .lsn_last = timeout_ms};
    struct msy_pace_round round = {0};
    bool started = msy_network_started(net);
    if (!started || msy_network_metered(net) == MESHSYNC_METERED_NOT) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        started ? "the node is not metered: it syncs continuously; use wait to "
                                  "learn when peers have its changes"
                                : "the node is not started");
    }
    meshsync_status status = msy_progress_enter(&node->progress);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the node is closing");
    }
    const bool runs = round_acquire(node, owner);
    meshsync_error why = {.status = MESHSYNC_OK};
    if (runs) {
        status = owner != MSY_ROUND_CALLER ? round_once(node, owner, event, &round, &why)
                 : bytes_max != 0          ? round_partial(node, event, &round, &why)
                                           : round_complete(node, event, &round, &why);
    }
    if (status != MESHSYNC_OK) {
        (void)msy_fail_from(error, status, &why, "%s", why.message);
    }
    if (!runs || round_release(node, owner)) {
        status = msy_fail(error, MESHSYNC_E_BUSY, "a sync is already running");
    }
    msy_progress_leave(&node->progress);
    if (status == MESHSYNC_OK && round.peers == 0) {
        status = msy_fail_because(error, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_NO_PEER, "%s",
                                  round_no_peer);
    }
    if (status == MESHSYNC_E_TIMEOUT && msy_error_reason(&why) != MESHSYNC_REASON_SYNC_INCOMPLETE) {
        round_explain_dial(node, error);
        round_explain(node, error);
    }
    if (status == MESHSYNC_E_TIMEOUT && round_check_access(node, error) != MESHSYNC_OK) {
        status = MESHSYNC_E_REFUSED;
    }
    report->in_bytes = round.in_bytes;
    report->out_bytes = round.out_bytes;
    report->peers = round.peers;
    report->more = round.more ? 1 : 0;
    return status;
}

meshsync_status msy_sync_round_run(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                                   meshsync_sync_report *report, meshsync_error *error)
{
    if (node->client != NULL) {
        struct msy_client_call call = {
            .request = {.code = MSY_SHARE_ROUND, .a = bytes_max, .b = timeout_ms},
            .result = report,
            .result_size = sizeof *report};
        return msy_client_call(node, &call, error);
    }
    return round_run(node, MSY_ROUND_CALLER, bytes_max, timeout_ms, report, error);
}

meshsync_status msy_sync_round_run_timed(meshsync_node *node, uint64_t timeout_ms,
                                         meshsync_sync_report *report, meshsync_error *error)
{
    return round_run(node, MSY_ROUND_TIMER, node->options.sync_bytes, timeout_ms, report, error);
}
