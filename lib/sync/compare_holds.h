/* SPDX-License-Identifier: Apache-2.0 */
/* Who holds which changes durably (docs/internals/protocol.md, sections 6 and 8). */
#ifndef MSY_SYNC_COMPARE_HOLDS_H
#define MSY_SYNC_COMPARE_HOLDS_H

#include "peer/peer.h"

struct msy_store_txn;

/* Was the hash of the tip left out? Then the tip stands for any change with its number. */
static inline bool msy_tip_nameless(const struct msy_tip *tip)
{
    static const uint8_t none[MSY_TIP_PREFIX_BYTES] = {0};
    return memcmp(tip->hash, none, sizeof none) == 0;
}
/* Raises a peer's vector by a tip, and drops entries that the tip's epochs imply. */
meshsync_status msy_holds_raise(struct msy_store_txn *txn, uint32_t space,
                                struct msy_vector *vector, const struct msy_tip *tip);
/* Drops entries of a vector that the actor's epochs imply. */
meshsync_status msy_holds_imply(struct msy_store_txn *txn, uint32_t space,
                                struct msy_vector *vector, const struct msy_actor *actor);
/* Sets *news if we do not hold the change. Never clears it. */
meshsync_status msy_holds_is_news(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                                  const struct msy_tip *tip, bool *news);
/* Remembers what the peer holds, for when the channel is gone. */
void msy_holds_keep(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                    const struct msy_channel *channel);
/* Forgets what the peer held when it was last here. Its new word replaces its old one, because it
 * may have lost its disk. */
void msy_holds_forget(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);
void msy_holds_free(struct msy_mesh *mesh);
/* What we remember of a peer in a space. NULL: nothing, or with make: no memory. */
struct msy_known_space *msy_holds_known(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                        uint32_t space, bool make);
/* Counts the peers that are known to hold a tip durably. With peer, only that device counts. */
meshsync_status msy_holds_count(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                const uint8_t *peer, uint32_t *count);
/* Do more of the connected peers lack the tip than hold it, by their own word? */
meshsync_status msy_holds_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                  bool *lacking);

#endif
