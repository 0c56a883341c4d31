/* SPDX-License-Identifier: Apache-2.0 */
/* The two state machines of the comparison with a peer. compare_moves.c draws them. */
#ifndef MSY_SYNC_COMPARE_MOVES_H
#define MSY_SYNC_COMPARE_MOVES_H

#include "peer/peer.h"

/* How much we have learnt of what the peer holds. */
enum msy_learn_state {
    MSY_LEARN_NEW = 0,   /* The peer has said nothing that we could use. */
    MSY_LEARN_SINCE = 1, /* We asked what changed since a vector that both had. */
    MSY_LEARN_WAITS = 2, /* We wait for the peer to compare: it saw the same two digests. */
    MSY_LEARN_SEEKS = 3, /* We compare by the peer's sketch. */
    MSY_LEARN_ASKED = 4, /* We asked for the peer's whole vector. */
    MSY_LEARN_COMES = 5, /* A part of that vector has come. */
    MSY_LEARN_KNOWN = 6, /* We know what the peer holds. */
    MSY_LEARN_STATE_COUNT = 7
};

/* What the peer may still ask about what we hold. */
enum msy_show_state {
    MSY_SHOW_NOTHING = 0, /* We showed no digest, or have told everything since. */
    MSY_SHOW_DIGEST = 1,  /* We showed a digest: the peer may ask for a sketch or the vector. */
    MSY_SHOW_SKETCH = 2,  /* The peer asked for a sketch, and may still ask for the vector. */
    MSY_SHOW_STATE_COUNT = 3
};

/* Only these functions change the states. */
void msy_learn_move(struct msy_channel *channel, enum msy_learn_state next);
void msy_show_move(struct msy_channel *channel, enum msy_show_state next);

/* May the second state follow the first? */
bool msy_learn_may(enum msy_learn_state from, enum msy_learn_state to);
/* Is an answer on its way that tells all the peer holds? Then its next digest may be skipped. */
bool msy_learn_is_owed(const struct msy_channel *channel);

#endif
