/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How we learn what a peer holds (docs/internals/protocol.md, section 6). The cheapest step comes
 * first. What one step does not answer, a later one does:
 *
 *   NEW --> SINCE --> WAITS --> SEEKS --> ASKED --> COMES --> KNOWN
 *
 * Steps may be left out. Each step leads to KNOWN at once if the peer's digest is that of a vector
 * we have. We may ask a peer that waited for us again what changed (WAITS --> SINCE). What we know
 * may turn out to be wrong (KNOWN --> ASKED). All ends when the peer no longer tells us of the
 * space (--> NEW).
 *
 * How we show a peer what we hold:
 *
 *              digest shown              peer asks for a sketch
 *   NOTHING ------------------> DIGEST ------------------------> SKETCH
 *      ^                          |  ^                             |  |
 *      +--------------------------+  +----- new digest shown ------+  |
 *      +------------------------- whole vector told ------------------+
 */
#include "sync/compare_moves.h"

#include "base/error.h"
#include "sync/compare.h"

#define LEARN(state) MSY_SM_BIT(MSY_LEARN_##state)
#define SHOW(state) MSY_SM_BIT(MSY_SHOW_##state)

static const struct msy_sm_row learn_rows[MSY_LEARN_STATE_COUNT] = {
    [MSY_LEARN_NEW] = {"new", LEARN(SINCE) | LEARN(WAITS) | LEARN(SEEKS) | LEARN(ASKED) |
                                  LEARN(COMES) | LEARN(KNOWN)},
    [MSY_LEARN_SINCE] = {"since", LEARN(NEW) | LEARN(WAITS) | LEARN(SEEKS) | LEARN(ASKED) |
                                      LEARN(COMES) | LEARN(KNOWN)},
    [MSY_LEARN_WAITS] = {"waits", LEARN(NEW) | LEARN(SINCE) | LEARN(SEEKS) | LEARN(ASKED) |
                                      LEARN(COMES) | LEARN(KNOWN)},
    [MSY_LEARN_SEEKS] = {"seeks", LEARN(NEW) | LEARN(ASKED) | LEARN(COMES) | LEARN(KNOWN)},
    [MSY_LEARN_ASKED] = {"asked", LEARN(NEW) | LEARN(COMES) | LEARN(KNOWN)},
    [MSY_LEARN_COMES] = {"comes", LEARN(NEW) | LEARN(ASKED) | LEARN(KNOWN)},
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
        channel->told = next == MSY_LEARN_KNOWN;
    }
}

void msy_show_move(struct msy_channel *channel, enum msy_show_state next)
{
    enum msy_show_state *state = &channel->compare->show.state;
    if (*state != next) {
        MSY_ASSERT(msy_sm_allows(show_rows, *state, next));
        *state = next;
    }
}

bool msy_learn_is_owed(const struct msy_channel *channel)
{
    enum msy_learn_state state = channel->compare->learn.state;
    return state == MSY_LEARN_SEEKS || state == MSY_LEARN_ASKED || state == MSY_LEARN_COMES;
}
