/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Roll calls (docs/internals/protocol.md, section 18). A node that took the names of forgotten
 * changes does not know what these had killed. It asks a peer which values live there, range by
 * range, and removes those of its own that do not. One peer is asked at a time, and one question is
 * out. No transaction lasts longer than a look at one answer. What was removed stays so when the
 * peer goes: another one is asked from the beginning.
 *
 *     (none) ---> asked ---> removes ---> asked ... ---> settles ---> (none)
 *                   |  ^                      ^
 *                   v  |                      |
 *                  waits ---------------------+
 *
 * It waits while changes that the peer had when it answered are still on their way to us.
 */
#include "sync/fetch_live_set.h"

#include "base/error.h"
#include "base/state_transitions.h"
#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/fetch.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_submit.h"
#include "sync/pace_metered.h"
#include "wire/message_stubs.h"

enum roll_state {
    ROLL_ASKED = 0,
    ROLL_WAITS = 1,
    ROLL_REMOVES = 2,
    ROLL_SETTLES = 3,
    ROLL_STATE_COUNT = 4
};

/* How often a peer is asked in vain before we say so: for some 15 seconds. */
enum { ROLL_DOUBTS = 5 };

struct msy_fetch_roll {
    enum roll_state state;
    uint32_t link;
    uint32_t repeats;  /* How often the question at hand was asked again. */
    uint64_t since_ms; /* When we asked, or began to wait. */
    uint64_t submit;   /* What the replica has in hand. */
    struct msy_buf owed;
    struct msy_buf ask;
    struct msy_buf answer;
    struct msy_buf dead;
};

#define ROLL(state) MSY_SM_BIT(ROLL_##state)
static const struct msy_sm_row roll_rows[ROLL_STATE_COUNT] = {
    [ROLL_ASKED] = {"asked", ROLL(ASKED) | ROLL(WAITS) | ROLL(REMOVES) | ROLL(SETTLES)},
    [ROLL_WAITS] = {"waits", ROLL(ASKED) | ROLL(WAITS) | ROLL(REMOVES) | ROLL(SETTLES)},
    [ROLL_REMOVES] = {"removes", ROLL(ASKED) | ROLL(SETTLES)},
    [ROLL_SETTLES] = {"settles", 0},
};

static void roll_move(const struct msy_mesh *mesh, struct msy_fetch_roll *roll,
                      enum roll_state next)
{
    MSY_ASSERT(msy_sm_allows(roll_rows, roll->state, next));
    roll->since_ms = roll->state != next || next == ROLL_ASKED ? mesh->now_ms : roll->since_ms;
    roll->state = next;
}

void msy_roll_free(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    if (roll != NULL) {
        msy_buf_fini(&roll->owed);
        msy_buf_fini(&roll->ask);
        msy_buf_fini(&roll->answer);
        msy_buf_fini(&roll->dead);
        msy_free(mesh->alloc, roll, sizeof *roll);
        space->fetch->roll = NULL;
    }
}

void msy_roll_look(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space)
{
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    bool owes = msy_history_next_pending(txn, space->number, &actor, &seq) == MESHSYNC_OK;
    space->fetch->unreconciled = owes;
    if (space->fetch->roll != NULL && space->fetch->roll->state == ROLL_WAITS) {
        msy_space_wake(mesh, &space->roll_at_ms, mesh->now_ms + MSY_ROLL_LOOK_MS);
    }
}

/* --- whom to ask ------------------------------------------------------------------------------ */

static struct msy_channel *roll_channel(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                        uint32_t number, struct msy_mesh_link **link)
{
    *link = msy_mesh_link_find(mesh, number);
    struct msy_channel *channel = *link != NULL && (*link)->state == MSY_LINK_LIVE
                                      ? msy_channel_find(*link, space->number)
                                      : NULL;
    return channel != NULL && msy_channel_is(channel, MSY_DIR_IN) ? channel : NULL;
}

/* If we pay, a roll call waits for a round. A peer that pays may refuse an answer. */
static bool roll_affords(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    return mesh->metered == MESHSYNC_METERED_NOT || msy_pace_metered_is_round(mesh, link);
}

/* Chooses a peer from which nothing is left to fetch: of several, the one that failed least. */
static struct msy_channel *roll_choose(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                       struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if ((link->features & MSY_FEATURE_NAMES) == 0 || !channel->fetch->fetched_all ||
            !msy_space_trusts(mesh, NULL, space, link->device)) {
            continue;
        }
        if (!channel->has_ours || channel->fetch->rolling || !roll_affords(mesh, link)) {
            /* No change need come when that ends, so nothing else would wake us. */
            msy_space_wake(mesh, &space->roll_at_ms, mesh->now_ms + MSY_ROLL_WAIT_MS);
        } else if (channel->fetch->roll_rest_ms > mesh->now_ms) {
            msy_space_wake(mesh, &space->roll_at_ms, channel->fetch->roll_rest_ms);
        } else if (best == NULL || channel->fetch->roll_fails < best->fetch->roll_fails) {
            best = channel;
            *chosen = link;
        }
    }
    return best;
}

/* This peer could not help, or no further: another one may, or the same after a while. */
static void roll_leave(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = roll_channel(mesh, space, space->fetch->roll->link, &link);
    if (channel != NULL) {
        uint64_t rest_ms = MSY_ROLL_REST_MS_MIN;
        for (uint32_t i = 0; i < channel->fetch->roll_fails && rest_ms < MSY_ROLL_REST_MS_MAX;
             i++) {
            rest_ms *= 2;
        }
        channel->fetch->roll_fails += 1;
        channel->fetch->roll_rest_ms = mesh->now_ms + rest_ms;
    }
    msy_roll_free(mesh, space);
    msy_space_wake(mesh, &space->roll_at_ms, mesh->now_ms);
}

bool msy_roll_is_under_way(struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        const struct msy_mesh_space *space = msy_space_find(mesh, link->channels[i]->space);
        const struct msy_fetch_roll *roll = space != NULL ? space->fetch->roll : NULL;
        if (roll != NULL && roll->link == link->number && roll->state != ROLL_WAITS) {
            return true;
        }
    }
    return false;
}

/* --- the pass --------------------------------------------------------------------------------- */

static void roll_ask(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = roll_channel(mesh, space, roll->link, &link);
    if (channel == NULL || channel->fetch->rolling) {
        roll_leave(mesh, space);
        return;
    }
    roll_move(mesh, roll, ROLL_ASKED);
    channel->fetch->rolling = true;
    msy_space_wake(mesh, &space->roll_at_ms, mesh->now_ms + MSY_ROLL_ANSWER_MS);
    msy_session_wrote(mesh, link,
                      msy_message_put_living(&link->plain, MSY_MESSAGE_ROLL, channel->ours,
                                             msy_buf_bytes(&roll->ask)));
}

/* Hands the replica what follows from the answers. */
static void roll_submit(struct msy_mesh *mesh, struct msy_mesh_space *space,
                        enum msy_mesh_load load, struct msy_buf *bytes)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    const struct msy_submit about = {.load = load};
    if (msy_submit_is_full(mesh)) {
        roll_leave(mesh, space);
        return;
    }
    meshsync_status status =
        msy_submit_load(mesh, roll->link, space, &about, msy_buf_bytes(bytes), &roll->submit);
    msy_buf_reset(bytes);
    if (status != MESHSYNC_OK) {
        msy_mesh_fail(mesh, status);
        roll_leave(mesh, space);
        return;
    }
    roll_move(mesh, roll, load == MSY_MESH_LOAD_SUPERSEDED ? ROLL_REMOVES : ROLL_SETTLES);
}

/* Who forgot changes is away, and perhaps lost. People know a space by its name here. */
static void roll_doubt(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    uint32_t number = space->number - 1;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_history_next_space(txn, &number, &row);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK && number == space->number) { /* Else it was erased meanwhile. */
        msy_log_write(mesh->log, MSY_LOG_WARN, "mesh",
                      "space '%s' is in doubt: deleted values may still show here, and some that "
                      "live may be missing. A node that forgot changes is away, was lost, or went "
                      "back to a backup, before all was told. If it does not come back, erase the "
                      "space here (space leave --erase), and join it again from a node that is in "
                      "sync",
                      row.name);
    }
    msy_wipe(&row, sizeof row);
}

/* The peer knows no more than we do. If that stays so, whoever knew is perhaps lost. */
static void roll_in_vain(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = roll_channel(mesh, space, space->fetch->roll->link, &link);
    if (channel != NULL && channel->fetch->roll_fails == ROLL_DOUBTS) {
        roll_doubt(mesh, space);
    }
    roll_leave(mesh, space);
}

/* The answer at hand is dealt with. */
static void roll_next(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    roll->repeats = 0;
    if (roll->owed.len == 0) {
        roll_in_vain(mesh, space);
    } else if (roll->ask.len > 0) {
        roll_ask(mesh, space);
    } else {
        roll_submit(mesh, space, MSY_MESH_LOAD_RECONCILED, &roll->owed);
    }
}

static void roll_compare(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    const struct msy_mesh_live_set at = {
        .owed = &roll->owed, .dead = &roll->dead, .ask = &roll->ask};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = mesh->ports.living_compare(mesh->ports.user, txn, space->number,
                                            msy_buf_bytes(&roll->answer), &at);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_E_BUSY) {
        roll_move(mesh, roll, ROLL_WAITS);
        msy_space_wake(mesh, &space->roll_at_ms, roll->since_ms + MSY_ROLL_WAIT_MS);
        return;
    }
    msy_buf_reset(&roll->answer);
    if (status != MESHSYNC_OK) {
        struct msy_mesh_link *link = msy_mesh_link_find(mesh, roll->link);
        roll_leave(mesh, space);
        if (status == MESHSYNC_E_PROTOCOL && link != NULL) {
            msy_mesh_link_close(mesh, link, status, "it told nonsense of what lives");
        }
        return;
    }
    if (roll->dead.len > 0) {
        roll_submit(mesh, space, MSY_MESH_LOAD_SUPERSEDED, &roll->dead);
    } else {
        roll_next(mesh, space);
    }
}

static void roll_begin(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_mesh_link *link = NULL;
    struct msy_store_txn *txn = NULL;
    const struct msy_channel *channel =
        mesh->ports.living_owed != NULL ? roll_choose(mesh, space, &link) : NULL;
    struct msy_fetch_roll *roll =
        channel != NULL ? msy_new(mesh->alloc, sizeof *space->fetch->roll) : NULL;
    if (roll == NULL) {
        return; /* A peer that has nothing more for us wakes us. */
    }
    space->fetch->roll = roll;
    roll->link = link->number;
    msy_buf_init(&roll->owed, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    msy_buf_init(&roll->ask, mesh->alloc, MSY_LIVING_ASK_MAX);
    msy_buf_init(&roll->answer, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    msy_buf_init(&roll->dead, mesh->alloc, MSY_MESSAGE_BYTES_MAX);
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = mesh->ports.living_owed(mesh->ports.user, txn, space->number, &roll->owed);
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_OK || roll->owed.len == 0) {
        msy_mesh_fail(mesh, status);
        roll_leave(mesh, space);
        return;
    }
    msy_log_write(mesh->log, MSY_LOG_DEBUG, "mesh", "link %u: roll call of space %u", link->number,
                  space->number);
    roll_ask(mesh, space);
}

void msy_roll_due(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    struct msy_mesh_link *link = NULL;
    if (roll != NULL && roll->state != ROLL_REMOVES && roll->state != ROLL_SETTLES &&
        roll_channel(mesh, space, roll->link, &link) == NULL) {
        msy_roll_free(mesh, space); /* The peer is gone. */
        roll = NULL;
    }
    if (roll == NULL) {
        if (space->fetch->unreconciled) {
            roll_begin(mesh, space);
        }
        return;
    }
    uint64_t patience_ms = roll->state == ROLL_WAITS ? MSY_ROLL_WAIT_MS : MSY_ROLL_ANSWER_MS;
    bool late = mesh->now_ms - roll->since_ms >= patience_ms;
    if (roll->state == ROLL_WAITS && !late) {
        roll_compare(mesh, space);
    } else if (roll->state == ROLL_WAITS && roll->repeats < MSY_ROLL_REPEATS_MAX) {
        roll->repeats += 1;
        roll_ask(mesh, space);
    } else if (roll->state == ROLL_WAITS) {
        roll_doubt(mesh, space);
        roll_leave(mesh, space);
    } else if (late && roll->state == ROLL_ASKED) {
        roll_leave(mesh, space);
    } else if (roll->state == ROLL_ASKED) {
        msy_space_wake(mesh, &space->roll_at_ms, roll->since_ms + MSY_ROLL_ANSWER_MS);
    }
}

/* --- answers ---------------------------------------------------------------------------------- */

meshsync_status msy_roll_on_answer(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    uint64_t number = 0;
    meshsync_bytes answer;
    struct msy_channel *channel = NULL;
    if ((link->features & MSY_FEATURE_NAMES) == 0 ||
        !msy_message_get_living(content, &number, &answer)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_IN, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (!channel->fetch->rolling) {
        return MESHSYNC_E_PROTOCOL;
    }
    channel->fetch->rolling = false;
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    struct msy_fetch_roll *roll = space != NULL ? space->fetch->roll : NULL;
    if (roll == NULL || roll->link != link->number || roll->state != ROLL_ASKED) {
        return MESHSYNC_OK; /* We have given this up. */
    }
    if (answer.len == 0) { /* It may not, or cannot, say anything now. */
        roll_leave(mesh, space);
        return MESHSYNC_OK;
    }
    msy_buf_reset(&roll->answer);
    status = msy_buf_append(&roll->answer, answer.data, answer.len);
    if (status == MESHSYNC_OK) {
        roll_compare(mesh, space);
    }
    return status;
}

void msy_roll_look_again(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        msy_roll_look(mesh, txn, space);
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
    msy_want_update_status(mesh, space);
    msy_space_wake(mesh, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
}

void msy_roll_received(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const struct msy_submit *submit, const struct msy_mesh_event *event)
{
    struct msy_fetch_roll *roll = space->fetch->roll;
    if (roll == NULL || roll->submit != submit->id) {
        return;
    }
    if (event->status != MESHSYNC_OK) {
        roll_leave(mesh, space);
    } else if (submit->load == MSY_MESH_LOAD_SUPERSEDED) {
        roll_next(mesh, space);
    } else {
        roll_leave(mesh, space); /* What is owed still, this peer does not know. */
        msy_roll_look_again(mesh, space);
    }
}
