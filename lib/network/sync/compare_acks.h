/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks which changes each peer has acknowledged as durable (docs/internals/protocol.md, sections
 * 6 and 8). */
#ifndef MSY_SYNC_COMPARE_ACKS_H
#define MSY_SYNC_COMPARE_ACKS_H

#include "peer/peer.h"

/* Maximum number of disconnected peers whose version vectors are cached. */
#define MSY_KNOWN_MAX 1024u
/* Maximum number of spaces whose version vectors are cached for one disconnected peer. */
#define MSY_KNOWN_SPACES_MAX 64u

struct msy_store_txn;

/* Returns true if the tip's hash was omitted. Such a tip matches any change with its actor and
 * seq. */
static inline bool msy_tip_lacks_hash(const struct msy_tip *tip)
{
    static const uint8_t none[MSY_TIP_PREFIX_BYTES] = {0};
    return memcmp(tip->hash, none, sizeof none) == 0;
}
/* Advances a peer's vector to `tip`. Drops the entries for earlier epochs of the same device,
 * because a peer that has the tip also has those epochs. */
meshsync_status msy_acks_raise(struct msy_store_txn *txn, uint32_t space, struct msy_vector *vector,
                               const struct msy_tip *tip);
/* Drops the vector's entries for the epochs that precede `actor`. A peer that has a change of
 * `actor` also has those epochs. */
meshsync_status msy_acks_imply(struct msy_store_txn *txn, uint32_t space, struct msy_vector *vector,
                               const struct msy_actor *actor);
/* Sets *is_new to true if we lack the change `tip`. Otherwise leaves *is_new unchanged. */
meshsync_status msy_acks_is_new(struct msy_store_txn *txn, const struct msy_mesh_space *space,
                                const struct msy_tip *tip, bool *is_new);
/* Caches the peer's vector, so that it remains available after the channel closes. */
void msy_acks_cache(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                    const struct msy_channel *channel);
/* Discards the peer's cached vector. Call this when the peer has sent its current vector, which may
 * be lower if the peer has lost data. */
void msy_acks_uncache(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);
void msy_acks_free(struct msy_mesh *mesh);
/* Returns the cache entry for a peer and space, or NULL if there is none. If `make` is set, creates
 * a missing entry and returns NULL only if out of memory. */
struct msy_known_space *msy_acks_cached(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                        uint32_t space, bool make);
/* Returns a space's next cached vector in the order of the devices, or NULL. *at starts at 0. */
const struct msy_vector *msy_acks_cached_next(const struct msy_mesh *mesh, uint32_t space,
                                              uint32_t *at, uint8_t device[MSY_DEVICE_BYTES]);
/* Counts the peers that are known to store a tip durably. If `peer` is not NULL, only that device
 * is counted. */
meshsync_status msy_acks_count(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                               const uint8_t *peer, uint32_t *count);
/* Sets *lacking if the connected peers that lack the tip outnumber those that have it. */
meshsync_status msy_acks_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 bool *lacking);
/* Moves what is known of the peers to the copy that has replaced the space `old`. */
meshsync_status msy_acks_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t old,
                                 uint32_t space);

#endif
