/* SPDX-License-Identifier: Apache-2.0 */
/* The interface through which the simulator replaces a node's threads, clocks and folder. All
 * application calls then run on the simulator's single thread (lib/sim/app_events.c). */
#ifndef MSY_NODE_SIMULATION_H
#define MSY_NODE_SIMULATION_H

#include "replica/replica.h"
#include "system/clock.h"

struct msy_content_link;
struct msy_cstore_disk;
struct msy_work;

struct msy_simulation {
    struct msy_clock clock;
    struct msy_store *store; /* store and identity are borrowed until the node is closed. */
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    struct msy_buf *outlook; /* Borrowed. Stands for the file of node/outlook_file.h. */
    void *user;              /* Passed to the functions below. */
    /* Runs a work item and delivers its result before returning. Takes ownership of work. */
    void (*call)(void *user, struct msy_work *work);
    /* Queues a work item. On failure the caller keeps ownership. */
    meshsync_status (*put)(void *user, struct msy_work *work);
    void (*get_stats)(void *user, struct msy_replica_stats *stats);
    /* Called when the node closes. Must deliver a result for every queued work item. */
    void (*closing)(void *user);
    /* Returns the disk for a space's contents, or NULL if it has none and `create` is false. */
    struct msy_cstore_disk *(*content_disk)(void *user, const uint8_t *space_id, bool create);
    /* Passes a copy of an event of the content worker to the mesh. */
    meshsync_status (*content_send)(void *user, const struct msy_content_link *link);
    /* Asks for a call of msy_files_step() soon, but not from within this function. */
    void (*content_wake)(void *user);
};

/* Opens a node in a simulation. options must be complete; options->path is ignored. */
meshsync_status msy_simulation_open(const meshsync_options *options,
                                    const struct msy_simulation *simulation, meshsync_node **node,
                                    meshsync_error *error);

#endif
