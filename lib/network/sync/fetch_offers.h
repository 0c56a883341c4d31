/* SPDX-License-Identifier: Apache-2.0 */
/* Learns of the signed snapshots that peers hold, and offers their certificates to the replica
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_FETCH_OFFERS_H
#define MSY_SYNC_FETCH_OFFERS_H

#include "peer/peer.h"

struct msy_store_txn;
struct msy_submit;

/* Sets of answers, for the result of msy_offers_answers(). */
#define MSY_ANSWER_BIT(answer) (1u << MSY_ANSWER_##answer)
#define MSY_ANSWERS_LACKING                                                                        \
    (MSY_ANSWER_BIT(NONE) | MSY_ANSWER_BIT(NEEDS_CHANGES) | MSY_ANSWER_BIT(NEEDS_IMAGE))
#define MSY_ANSWERS_OPEN (MSY_ANSWERS_LACKING | MSY_ANSWER_BIT(ADOPTING))

meshsync_status msy_offers_on_snapshot(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content);
/* Requests and offers the certificates that are due, and then starts or checks the download. */
void msy_offers_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Runs msy_offers_due() for the spaces of a link that can serve requests again. */
void msy_offers_again(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Handles the replica's answer to an offer. */
void msy_offers_answered(struct msy_mesh *mesh, struct msy_mesh_space *space,
                         const struct msy_submit *submit, enum msy_mesh_answer answer);
/* Offers again the certificates whose last answer is in the set `answers`. */
void msy_offers_repeat(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t answers);
/* Starts over with only the snapshots of `device`, or with those of all peers if it is zeros. */
void msy_offers_choose(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const uint8_t device[32]);
/* Call this after a commit, which may have completed a cut or set the unreconciled mark. */
void msy_offers_committed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          struct msy_mesh_space *space);
/* Call this after a repair with a trimmed change, which may set the mark without a commit. */
void msy_offers_repaired(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Returns true if this node's content may differ from the peer's although their version vectors
 * are equal: it is unreconciled, is installing, or lacks seals that the peer has. */
bool msy_offers_are_open(const struct msy_mesh_space *space, const struct msy_channel *channel);
void msy_offers_free(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
