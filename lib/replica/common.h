/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the write side share: effects, spaces, collections, and caches. */
#ifndef MSY_REPLICA_COMMON_H
#define MSY_REPLICA_COMMON_H

#include "replica/machine.h"

struct msy_space_state *msy_replica_space(struct msy_replica *replica, uint32_t number);
meshsync_status msy_replica_add_space(struct msy_replica *replica,
                                      const struct msy_space_row_descriptor *row, uint32_t number,
                                      struct msy_space_state **space);
/* The mesh machine is to read the row of this space again. */
void msy_replica_space_changed(struct msy_replica *replica, const struct msy_space_state *space);
meshsync_status msy_replica_put_row(struct msy_replica *replica,
                                    const struct msy_space_state *space);
/* Now, as stamps of others are judged: a clock that is behind its peers' does not hold them up. */
uint64_t msy_replica_judging_ms(const struct msy_replica *replica);
/* A new effect, zeroed but for its type; NULL: no memory. */
struct msy_replica_effect *msy_replica_effect(struct msy_replica *replica,
                                              enum msy_replica_effect_type type);
/* Answers the request with this id; tip and error may be NULL. */
meshsync_status msy_replica_answer(struct msy_replica *replica, enum msy_replica_effect_type type,
                                   uint64_t id, uint32_t space, const struct msy_tip *tip,
                                   const meshsync_error *error);
/* Number of a collection, made when make is set; E_NOT_FOUND. Lent until the next call. */
meshsync_status msy_replica_collection(struct msy_replica *replica, struct msy_space_state *space,
                                       meshsync_bytes name, bool make,
                                       struct msy_collection_state **collection);
/* Name of the change at an LSN. */
meshsync_status msy_replica_ref(struct msy_replica *replica, uint64_t lsn, struct msy_ref *ref);
/* Device key of an actor whose first change is here. E_NOT_FOUND. */
meshsync_status msy_replica_device(struct msy_replica *replica, uint32_t space,
                                   const struct msy_actor *actor, uint8_t device[32]);
/* Keeps the device of an actor whose id was checked. */
void msy_replica_know_device(struct msy_replica *replica, uint32_t space,
                             const struct msy_actor *actor, const uint8_t device[32]);
/* Membership by the control records. The answer is kept until one of them changes. */
meshsync_status msy_replica_is_member(struct msy_replica *replica,
                                      const struct msy_space_state *space, const uint8_t device[32],
                                      bool *member);
/* Is our clock so far ahead of the peers' that they would hold our changes back? */
bool msy_replica_is_ahead(const struct msy_replica *replica);

#endif
