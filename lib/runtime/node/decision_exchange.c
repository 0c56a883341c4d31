/* SPDX-License-Identifier: Apache-2.0 */
/* Syncs a space before and after an access decision that takes rights away. */
#include "node/decision_exchange.h"

#include <meshsync/access.h>

#include "node/catch_up.h"
#include "node/courier_hooks.h"
#include "node/node.h"
#include "node/node_status.h"
#include "node/other_members.h"
#include "node/sync_round.h"
#include "node/wait_replication.h"

enum {
    EXCHANGE_LOOK_MS = 20,
    EXCHANGE_START_MS = 100, /* A node that has just started lists its dials only after this. */
    EXCHANGE_DIAL_MS = 4000, /* The time that a peer has to answer. */
    EXCHANGE_STALL_MS = 10000,
    EXCHANGE_HEARTBEATS = 2 /* A session that has missed as many may be dead, as after a suspend. */
};

#define EXCHANGE_REMEDY "; sync first, or set MESHSYNC_REVOKE_OFFLINE to exclude them"

struct exchange {
    meshsync_space *space;
    const struct msy_vector *sent;    /* The heads that peers are to get, or NULL to get theirs. */
    meshsync_bytes members, subjects; /* With `sent`: a member counts unless it is a subject. */
    bool stays;        /* True if the node goes on sending, so that one answer ends the wait. */
    bool needs_answer; /* True to keep waiting while no peer has answered. */
    bool is_new;       /* True if the node was started for this exchange. */
    bool answered;     /* Result: nothing remains to be exchanged with some peer. */
    uint64_t left;     /* Result: the number of changes that remain. */
};

/* ---- Known peers ---- */

static bool exchange_lists(meshsync_bytes ids, const uint8_t device[32])
{
    for (size_t at = 0; at < ids.len; at += 32) {
        if (memcmp(ids.data + at, device, 32) == 0) {
            return true;
        }
    }
    return false;
}

/* True if the node knows which device has an address. */
static bool exchange_is_attributed(meshsync_node *node, struct msy_addrfile *saved,
                                   const char *address)
{
    struct msy_advertised_address advertised;
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; msy_addrfile_advertised_at(saved, i, &advertised); i++) {
        if (strcmp(advertised.text, address) == 0) {
            return true;
        }
    }
    for (uint32_t i = 0; msy_node_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.has_id != 0 && strcmp(peer.address, address) == 0) {
            return true;
        }
    }
    return false;
}

/* Addresses belong to the node, not to a space, so one of an unknown device may be any member's. */
static bool exchange_has_address(meshsync_node *node, meshsync_bytes members,
                                 meshsync_bytes subjects, struct msy_addrfile *saved)
{
    struct msy_advertised_address known;
    meshsync_peer_info peer = {.size = sizeof peer};
    bool has_unknown = false;
    for (uint32_t i = 0; msy_addrfile_advertised_at(saved, i, &known); i++) {
        if (exchange_lists(members, known.device) && !exchange_lists(subjects, known.device)) {
            return true;
        }
    }
    for (uint32_t i = 0; msy_node_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.has_id != 0 && exchange_lists(members, peer.id) &&
            !exchange_lists(subjects, peer.id)) {
            return true;
        }
        has_unknown = has_unknown || (peer.has_id == 0 && peer.outbound != 0 &&
                                      !exchange_is_attributed(node, saved, peer.address));
    }
    for (uint32_t i = 0; !has_unknown && msy_addrfile_peer_at(saved, i, known.text); i++) {
        has_unknown = !exchange_is_attributed(node, saved, known.text);
    }
    for (size_t at = 0; has_unknown && at < members.len; at += 32) {
        if (!exchange_lists(subjects, members.data + at)) {
            return true;
        }
    }
    return false;
}

static bool exchange_has_member(meshsync_space *space, const struct msy_stakes *stakes,
                                struct msy_addrfile *saved)
{
    struct msy_other_members members;
    const bool has =
        msy_other_members_get(space, &members, NULL) != MESHSYNC_OK ||
        exchange_has_address(space->node, msy_buf_bytes(&members.devices), stakes->subjects, saved);
    msy_buf_fini(&members.devices);
    return has;
}

/* True if the node has an address of another member or, if `stakes` is NULL, any address. */
static bool exchange_knows_peer(meshsync_space *space, const struct msy_stakes *stakes)
{
    meshsync_node *node = space->node;
    struct msy_advertised_address first;
    meshsync_peer_info peer = {.size = sizeof peer};
    struct msy_addrfile *saved =
        node->remember != NULL
            ? node->remember
            : msy_addrfile_new(&node->alloc, node->options.path, node->store_key, NULL);
    if (saved == NULL) {
        return true;
    }
    const bool has_any = msy_addrfile_peer_at(saved, 0, first.text) ||
                         msy_addrfile_advertised_at(saved, 0, &first) ||
                         msy_node_peer_at(node, 0, &peer) == MESHSYNC_OK;
    const bool knows = has_any && (stakes == NULL || exchange_has_member(space, stakes, saved));
    if (saved != node->remember) {
        msy_addrfile_free(saved, &node->alloc);
    }
    return knows;
}

/* ---- Waiting for peers ---- */

static bool exchange_is_alive(meshsync_node *node, const meshsync_space_peer *synced)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    const uint64_t silence_ms = EXCHANGE_HEARTBEATS * node->options.keepalive_ms;
    for (uint32_t i = 0; msy_node_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.has_id != 0 && memcmp(peer.id, synced->id, sizeof peer.id) == 0 &&
            (synced->metered != 0 || peer.last_heard_ms + silence_ms >= msy_node_unix_ms(node))) {
            return true;
        }
    }
    return false;
}

/* True while a first dial or a handshake is under way. */
static bool exchange_is_connecting(meshsync_node *node)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; msy_node_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        const bool dials = peer.state == MESHSYNC_PEER_DIALING ||
                           (peer.state == MESHSYNC_PEER_GREETING && peer.outbound != 0);
        if ((dials && peer.last_error == MESHSYNC_OK) ||
            (peer.state == MESHSYNC_PEER_SYNCING && peer.lag_changes == UINT64_MAX)) {
            return true;
        }
    }
    return false;
}

static bool exchange_has_stored(const struct exchange *at, const uint8_t peer[32])
{
    const struct msy_wait wait = {
        .tips = at->sent->tips, .count = at->sent->count, .k = 1, .peer = peer};
    return exchange_lists(at->members, peer) && !exchange_lists(at->subjects, peer) &&
           msy_wait_for(at->space, &wait, NULL) == MESHSYNC_OK;
}

/* Updates the results, and returns the number of peers that have reported their changes. */
static uint32_t exchange_look(struct exchange *at)
{
    meshsync_node *node = at->space->node;
    meshsync_space_peer peer = {.size = sizeof peer};
    uint32_t peers = 0;
    at->left = 0;
    for (uint32_t i = 0; msy_node_space_peer_at(node, at->space->number, i, &peer) == MESHSYNC_OK;
         i++) {
        if (peer.lag_changes != UINT64_MAX) {
            const uint64_t left = at->sent != NULL ? peer.lag_changes : peer.behind_changes;
            at->answered =
                at->answered || (at->sent != NULL ? exchange_has_stored(at, peer.id)
                                                  : left == 0 && exchange_is_alive(node, &peer));
            at->left += left;
            peers += 1;
        }
    }
    return peers;
}

/* Only a shrinking backlog counts as progress, so that a device cannot put off its revocation by
 * writing. */
static void exchange_await(struct exchange *at)
{
    meshsync_node *node = at->space->node;
    const uint64_t begin_ms = msy_clock_mono_ms();
    uint64_t moved_ms = begin_ms, least = UINT64_MAX;
    uint32_t most_peers = 0;
    const bool may_wait = msy_node_may_block(node, true, NULL) == MESHSYNC_OK;
    do {
        const bool is_connecting = exchange_is_connecting(node);
        const uint32_t peers = exchange_look(at);
        const uint64_t now_ms = msy_clock_mono_ms();
        if (at->left < least || peers > most_peers) {
            moved_ms = now_ms;
            least = at->left;
            most_peers = peers > most_peers ? peers : most_peers;
        }
        const uint64_t patience_ms = is_connecting || (at->needs_answer && !at->answered)
                                         ? EXCHANGE_DIAL_MS
                                     : at->is_new ? EXCHANGE_START_MS
                                                  : 0;
        if ((at->stays && at->answered) || (at->left > 0 ? now_ms - moved_ms >= EXCHANGE_STALL_MS
                                                         : now_ms - begin_ms >= patience_ms)) {
            return;
        }
    } while (may_wait && msy_progress_sleep(&node->progress, EXCHANGE_LOOK_MS));
}

static meshsync_status exchange_check_caught_up(meshsync_space *space, meshsync_error *error)
{
    meshsync_catch_up state;
    const meshsync_status status = msy_catch_up_get(space, &state, error);
    return status == MESHSYNC_OK && state.caught_up == 0 && state.cause > MESHSYNC_GAP_JOINED
               ? msy_fail(error, MESHSYNC_E_UNREACHABLE,
                          "this node has not caught up, and may have lost changes that it had "
                          "acknowledged" EXCHANGE_REMEDY)
               : status;
}

/* A gap closes only some time after a peer's backlog has ended: snapshots and tags may follow, and
 * the writer must store the report. */
static void exchange_await_caught_up(meshsync_space *space)
{
    struct exchange at = {.space = space};
    meshsync_node *node = space->node;
    const uint64_t begin_ms = msy_clock_mono_ms();
    bool waits = msy_node_may_block(node, true, NULL) == MESHSYNC_OK;
    while (waits && exchange_check_caught_up(space, NULL) == MESHSYNC_E_UNREACHABLE) {
        waits = exchange_look(&at) > 0 && msy_clock_mono_ms() - begin_ms < EXCHANGE_STALL_MS &&
                msy_progress_sleep(&node->progress, EXCHANGE_LOOK_MS);
    }
}

/* Returns true if the node is started, and starts it if the flags allow that. */
static bool exchange_start(struct exchange *at, uint32_t flags)
{
    meshsync_node *node = at->space->node;
    meshsync_owner_info owner = {.size = sizeof owner};
    if (msy_node_owner(node, &owner, NULL) == MESHSYNC_OK && owner.started != 0) {
        return true;
    }
    at->is_new = (flags & MESHSYNC_REVOKE_START) != 0 && node->client == NULL &&
                 msy_node_start(node, MSY_NET_THREAD, NULL, NULL) == MESHSYNC_OK;
    return at->is_new;
}

/* A metered node exchanges changes only in a round. Any other node refuses to run one. */
static void exchange_run_round(meshsync_node *node)
{
    meshsync_sync_report report = {.size = sizeof report};
    if (msy_node_may_block(node, true, NULL) == MESHSYNC_OK) {
        (void)msy_sync_round_run(node, 0, MESHSYNC_WHILE_MOVING + EXCHANGE_DIAL_MS, &report, NULL);
    }
}

/* ---- Entry points ---- */

/* Sets *answered if the space has a storage or a relay. Writes wait there for offline members, so
 * no peer can stand in for them. */
static meshsync_status exchange_fetch_stored(meshsync_space *space, bool *answered,
                                             meshsync_error *error)
{
    meshsync_error of_storage = {.status = MESHSYNC_OK}, of_relay = {.status = MESHSYNC_OK};
    const meshsync_status storage = msy_storage_hooks.fetch(space, &of_storage);
    const meshsync_status relay = msy_courier_hooks.fetch(space, &of_relay);
    const bool storage_fails = storage != MESHSYNC_OK && storage != MESHSYNC_E_END;
    *answered = storage == MESHSYNC_OK || relay == MESHSYNC_OK;
    if (!storage_fails && (relay == MESHSYNC_OK || relay == MESHSYNC_E_END)) {
        return MESHSYNC_OK;
    }
    const meshsync_error *cause = storage_fails ? &of_storage : &of_relay;
    return msy_fail_from(error, MESHSYNC_E_UNREACHABLE, cause,
                         "cannot read the %s, which may have changes that this node "
                         "lacks" EXCHANGE_REMEDY ": %s",
                         storage_fails ? "storage" : "relay", cause->message);
}

meshsync_status msy_exchange_before(meshsync_space *space, const struct msy_stakes *stakes,
                                    uint32_t flags, meshsync_error *error)
{
    struct exchange at = {.space = space};
    if (space->node->simulation != NULL) {
        return MESHSYNC_OK; /* Its caller decides when nodes sync. */
    }
    const meshsync_status stored = exchange_fetch_stored(space, &at.answered, error);
    if (stored != MESHSYNC_OK && stakes->excludes) {
        return stored;
    }
    const bool is_started = exchange_knows_peer(space, NULL) && exchange_start(&at, flags);
    if (is_started) {
        exchange_run_round(space->node);
        (void)exchange_look(&at); /* Listing the members is costly, and needless after an answer. */
        at.needs_answer = stakes->excludes && !at.answered && exchange_knows_peer(space, stakes);
        exchange_await(&at);
    }
    if (!stakes->excludes) {
        return MESHSYNC_OK;
    }
    if (at.left > 0) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "peers have changes of \"%.60s\" that do not arrive" EXCHANGE_REMEDY,
                        space->name);
    }
    if (!at.answered && exchange_knows_peer(space, stakes)) {
        return msy_fail_because(error, MESHSYNC_E_UNREACHABLE, MESHSYNC_REASON_NO_PEER,
                                "%s, and other members of \"%.60s\" may have changes that this "
                                "node lacks" EXCHANGE_REMEDY,
                                is_started ? "no peer answered" : "the node is not started",
                                space->name);
    }
    if (is_started) {
        exchange_await_caught_up(space);
    }
    return exchange_check_caught_up(space, error);
}

static meshsync_status exchange_undelivered(const char *route, const char *cause,
                                            meshsync_error *error)
{
    return msy_fail_because(
        error, MESHSYNC_E_UNREACHABLE, MESHSYNC_REASON_SYNC_INCOMPLETE,
        "the decision is made here, but %s; repeat it or sync to deliver it: %s", route, cause);
}

/* Sets at->answered if another member has stored all that this node has now. */
static meshsync_status exchange_send(struct exchange *at, meshsync_error *error)
{
    meshsync_space *space = at->space;
    struct msy_other_members members;
    struct msy_store_txn *txn = NULL;
    struct msy_vector heads;
    msy_vector_init(&heads, &space->node->alloc);
    meshsync_status status = msy_other_members_get(space, &members, error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_history_heads(txn, msy_space_in(txn, space->number), &heads);
        msy_node_end_read(txn);
    }
    if (status == MESHSYNC_OK) {
        struct exchange sending = *at;
        sending.sent = &heads;
        sending.members = msy_buf_bytes(&members.devices);
        exchange_run_round(space->node);
        exchange_await(&sending);
        at->answered = sending.answered;
    }
    msy_vector_fini(&heads);
    msy_buf_fini(&members.devices);
    return status;
}

/* Files that are still on their way, or for which the mailbox is too small, do not count. */
static meshsync_status exchange_await_relay(meshsync_space *space, meshsync_error *error)
{
    static const uint64_t waits_ms[] = {EXCHANGE_DIAL_MS,
                                        MESHSYNC_WHILE_MOVING + EXCHANGE_STALL_MS};
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_status status = msy_node_may_block(space->node, true, error);
    for (size_t i = 0; i < 2 && status == (i == 0 ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT); i++) {
        status = msy_courier_hooks.wait(space, waits_ms[i], error);
        if (status == MESHSYNC_E_TIMEOUT &&
            msy_courier_hooks.describe(space, &relay) == MESHSYNC_OK && relay.unsent_changes == 0) {
            return MESHSYNC_OK;
        }
    }
    return status;
}

meshsync_status msy_exchange_after(meshsync_space *space, const struct msy_stakes *stakes,
                                   uint32_t flags, meshsync_error *error)
{
    struct exchange at = {.space = space,
                          .subjects = stakes->subjects,
                          .stays = (flags & MESHSYNC_REVOKE_START) == 0};
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_error cause = {.status = MESHSYNC_OK};
    char url[MSY_TICKET_ADDRESS_BYTES_MAX] = "";
    if (space->node->simulation != NULL || (flags & MESHSYNC_REVOKE_OFFLINE) != 0) {
        return MESHSYNC_OK;
    }
    const bool has_relay = msy_courier_hooks.describe(space, &relay) == MESHSYNC_OK;
    if (!has_relay && !exchange_knows_peer(space, NULL)) {
        return MESHSYNC_OK; /* The members come to this node, or get bundles. */
    }
    (void)msy_storage_hooks.url(space, url, NULL);
    at.needs_answer =
        stakes->takes && !has_relay && url[0] == '\0' && exchange_knows_peer(space, stakes);
    const bool is_started = exchange_start(&at, flags);
    meshsync_status status = is_started
                                 ? exchange_send(&at, &cause)
                                 : msy_fail(&cause, MESHSYNC_E_STATE, "the node is not started");
    if (at.needs_answer && !at.answered) {
        return exchange_undelivered("no other member has it",
                                    status != MESHSYNC_OK ? cause.message : "no peer answered",
                                    error);
    }
    if (!has_relay || (!stakes->takes && at.stays)) {
        return MESHSYNC_OK;
    }
    /* The relay serves a device until it is told otherwise, so no peer can stand in for it. */
    status = is_started ? exchange_await_relay(space, &cause) : status;
    return status == MESHSYNC_OK || !stakes->takes
               ? MESHSYNC_OK
               : exchange_undelivered("the relay lacks it", cause.message, error);
}

/* A node that syncs through a storage may not run again for a long time. Until the storage has a
 * revocation, the other members encrypt for the device. */
meshsync_status msy_exchange_store(meshsync_space *space, meshsync_status status, uint64_t flags,
                                   enum msy_storage_errand errand, meshsync_error *error)
{
    meshsync_error cause = {.status = MESHSYNC_OK};
    const bool is_made =
        status == MESHSYNC_OK || msy_error_reason(error) == MESHSYNC_REASON_SYNC_INCOMPLETE;
    if (!is_made || msy_storage_hooks.publish(space, errand, &cause) == MESHSYNC_OK) {
        return status;
    }
    if ((flags & MESHSYNC_REVOKE_OFFLINE) == 0 && !msy_storage_hooks.has_all(space)) {
        return msy_fail_because(error, cause.status, MESHSYNC_REASON_SYNC_INCOMPLETE,
                                "the decision is made here, but %s", cause.message);
    }
    msy_node_alarm(space->node, space->number, &cause);
    return status;
}
