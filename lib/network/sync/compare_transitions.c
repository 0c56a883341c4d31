/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Transition tables of the two state machines that exchange version vectors with a peer
 * (docs/internals/protocol.md, section 6).
 *
 * The first learns the peer's vector. It tries the cheapest method first and falls back to the
 * next:
 *
 *   NEW --> SINCE --> WAITS --> SEEKS --> ASKED --> PARTIAL --> KNOWN
 *
 * States may be skipped. Any state moves directly to KNOWN if the peer's digest matches a vector
 * that we have. While waiting for the peer, we may still request a delta (WAITS --> SINCE). A
 * derived vector may turn out to be wrong (KNOWN --> ASKED). Closing the inbound direction of the
 * channel resets the state to NEW.
 *
 * The second advertises our vector to the peer:
 *
 *              digest sent               peer requests a sketch
 *   NOTHING ------------------> DIGEST ------------------------> SKETCH
 *      ^                          |  ^                             |  |
 *      +--------------------------+  +------ new digest sent ------+  |
 *      +-------------------------- full vector sent ------------------+
 */
#include "sync/compare_transitions.h"

#include "base/error.h"
#include "sync/compare.h"

#define LEARN(state) MSY_SM_BIT(MSY_LEARN_##state)
#define SHOW(state) MSY_SM_BIT(MSY_SHOW_##state)

static const struct msy_sm_row learn_rows[MSY_LEARN_STATE_COUNT] = {
    [MSY_LEARN_NEW] = {"new", LEARN(SINCE) | LEARN(WAITS) | LEARN(SEEKS) | LEARN(ASKED) |
                                  LEARN(PARTIAL) | LEARN(KNOWN)},
    [MSY_LEARN_SINCE] = {"since", LEARN(NEW) | LEARN(WAITS) | LEARN(SEEKS) | LEARN(ASKED) |
                                      LEARN(PARTIAL) | LEARN(KNOWN)},
    [MSY_LEARN_WAITS] = {"waits", LEARN(NEW) | LEARN(SINCE) | LEARN(SEEKS) | LEARN(ASKED) |
                                      LEARN(PARTIAL) | LEARN(KNOWN)},
    [MSY_LEARN_SEEKS] = {"seeks", LEARN(NEW) | LEARN(ASKED) | LEARN(PARTIAL) | LEARN(KNOWN)},
    [MSY_LEARN_ASKED] = {"asked", LEARN(NEW) | LEARN(PARTIAL) | LEARN(KNOWN)},
    [MSY_LEARN_PARTIAL] = {"partial", LEARN(NEW) | LEARN(ASKED) | LEARN(KNOWN)},
    [MSY_LEARN_KNOWN] = {"known", LEARN(NEW) | LEARN(ASKED)},
};

static const struct msy_sm_row show_rows[MSY_SHOW_STATE_COUNT] = {
    [MSY_SHOW_NOTHING] = {"nothing", SHOW(DIGEST)},
    [MSY_SHOW_DIGEST] = {"digest", SHOW(NOTHING) | SHOW(SKETCH)},
    [MSY_SHOW_SKETCH] = {"sketch", SHOW(NOTHING) | SHOW(DIGEST)},
};

bool msy_learn_may(enum msy_learn_state from, enum msy_learn_state to)
{
    return msy_sm_allows(learn_rows, from, to);
}

void msy_learn_move(struct msy_channel *channel, enum msy_learn_state next)
{
    enum msy_learn_state *state = &channel->compare->learn.state;
    if (*state != next) {
        MSY_ASSERT(msy_learn_may(*state, next));
        *state = next;
        channel->vector_known = next == MSY_LEARN_KNOWN;
    }
}

void msy_advertise_move(struct msy_channel *channel, enum msy_advertise_state next)
{
    enum msy_advertise_state *state = &channel->compare->show.state;
    if (*state != next) {
        MSY_ASSERT(msy_sm_allows(show_rows, *state, next));
        *state = next;
    }
}

bool msy_learn_is_pending(const struct msy_channel *channel)
{
    enum msy_learn_state state = channel->compare->learn.state;
    return state == MSY_LEARN_SEEKS || state == MSY_LEARN_ASKED || state == MSY_LEARN_PARTIAL;
}
