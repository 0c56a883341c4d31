/* SPDX-License-Identifier: Apache-2.0 */
/* States of the version vector exchange with a peer. compare_transitions.c has the diagrams. */
#ifndef MSY_SYNC_COMPARE_TRANSITIONS_H
#define MSY_SYNC_COMPARE_TRANSITIONS_H

#include "peer/peer.h"

/* Our progress in learning the peer's version vector. */
enum msy_learn_state {
    MSY_LEARN_NEW = 0,     /* The peer has sent nothing usable yet. */
    MSY_LEARN_SINCE = 1,   /* We requested a delta from a common base. */
    MSY_LEARN_WAITS = 2,   /* We are waiting for the peer to run a sketch comparison. */
    MSY_LEARN_SEEKS = 3,   /* We are running a sketch comparison. */
    MSY_LEARN_ASKED = 4,   /* We requested the peer's full vector. */
    MSY_LEARN_PARTIAL = 5, /* Part of the peer's full vector has arrived. */
    MSY_LEARN_KNOWN = 6,   /* We know the peer's vector. */
    MSY_LEARN_STATE_COUNT = 7
};

/* How far we have advertised our version vector, which determines what the peer may still
 * request. */
enum msy_advertise_state {
    MSY_SHOW_NOTHING = 0, /* We sent no digest, or already sent the full vector. */
    MSY_SHOW_DIGEST = 1,  /* We sent a digest. The peer may request a sketch or the full vector. */
    MSY_SHOW_SKETCH = 2,  /* The peer requested a sketch, and may still request the full vector. */
    MSY_SHOW_STATE_COUNT = 3
};

/* These two functions move a state machine to `next`, and assert that the transition is allowed. */
void msy_learn_move(struct msy_channel *channel, enum msy_learn_state next);
void msy_advertise_move(struct msy_channel *channel, enum msy_advertise_state next);

/* Returns true if the transition is allowed. */
bool msy_learn_may(enum msy_learn_state from, enum msy_learn_state to);
/* Returns true if we are waiting for a reply with the peer's complete vector. Further digests from
 * the peer can then be ignored. */
bool msy_learn_is_pending(const struct msy_channel *channel);

#endif
