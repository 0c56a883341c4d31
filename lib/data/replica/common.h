/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by the files of the replica state machine: effects, lookup of spaces and
 * collections, and caches. */
#ifndef MSY_REPLICA_COMMON_H
#define MSY_REPLICA_COMMON_H

#include "replica/machine.h"

/* Finds a copy of a space by its own number, or returns NULL. A copy that was replaced counts as
 * erased. */
struct msy_space_state *msy_replica_space(struct msy_replica *replica, uint32_t number);
/* Finds the current copy of the space that an event names. Returns NULL if there is none, or if the
 * space is erased. */
struct msy_space_state *msy_replica_current(struct msy_replica *replica, uint32_t number);
/* Logs with the id of the space. */
void msy_replica_log(struct msy_replica *replica, int32_t level, uint32_t space, const char *format,
                     ...) __attribute__((format(printf, 4, 5)));
/* Logs a change with its version, at the debug level. */
void msy_replica_log_change(struct msy_replica *replica, const struct msy_space_state *space,
                            const struct msy_tip *tip, const char *message);
void msy_replica_init_space(struct msy_replica *replica, const struct msy_space_row_descriptor *row,
                            uint32_t number, struct msy_space_state *space);
meshsync_status msy_replica_add_space(struct msy_replica *replica,
                                      const struct msy_space_row_descriptor *row, uint32_t number,
                                      struct msy_space_state **space);
/* Notes that the space's stored descriptor has changed, so that the mesh state machine reloads
 * it. */
void msy_replica_space_changed(struct msy_replica *replica, const struct msy_space_state *space);
meshsync_status msy_replica_put_row(struct msy_replica *replica,
                                    const struct msy_space_state *space);
/* Returns the current time for checking the timestamps of received changes. The peers' time is used
 * if it is later, so that a slow local clock does not delay their changes. */
uint64_t msy_replica_accept_ms(const struct msy_replica *replica);
/* Appends a zeroed effect of the given type. Returns NULL if out of memory. */
struct msy_replica_effect *msy_replica_effect(struct msy_replica *replica,
                                              enum msy_replica_effect_type type);
/* Emits the answer to the request `id`. `tip` and `error` may be NULL. */
meshsync_status msy_replica_answer(struct msy_replica *replica, enum msy_replica_effect_type type,
                                   uint64_t id, uint32_t space, const struct msy_tip *tip,
                                   const meshsync_error *error);
/* Looks up a collection, creating its local number if `make` is set. Returns E_NOT_FOUND if the
 * collection is unknown. *collection is borrowed until the next call. */
meshsync_status msy_replica_collection(struct msy_replica *replica, struct msy_space_state *space,
                                       meshsync_bytes name, bool make,
                                       struct msy_collection_state **collection);
/* Gets the reference (actor, sequence number and hash prefix) of the change at `lsn`. */
meshsync_status msy_replica_ref(struct msy_replica *replica, uint64_t lsn, struct msy_ref *ref);
/* Gets the device key of an actor. Returns E_NOT_FOUND if the actor's first change is unknown. */
meshsync_status msy_replica_device(struct msy_replica *replica, uint32_t space,
                                   const struct msy_actor *actor, uint8_t device[32]);
/* Caches the device key of an actor whose id has been verified. */
void msy_replica_know_device(struct msy_replica *replica, uint32_t space,
                             const struct msy_actor *actor, const uint8_t device[32]);
/* Sets *member if the control records admit `device`. The result is cached until a control record
 * changes. */
meshsync_status msy_replica_is_member(struct msy_replica *replica,
                                      const struct msy_space_state *space, const uint8_t device[32],
                                      bool *member);
/* Returns true if the local clock is so far ahead that peers would treat this node's new changes as
 * future-dated. */
bool msy_replica_is_ahead(const struct msy_replica *replica);
/* Makes the passes of a batch visit the space with this index. */
void msy_active_add(struct msy_active_spaces *active, uint32_t index);
/* Returns the first index from `index` on that the batch visits, or at least spaces_count. */
uint32_t msy_active_from(const struct msy_replica *replica, uint32_t index);

#endif
