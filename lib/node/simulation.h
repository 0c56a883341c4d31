/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a simulation gives to a node in place of threads, clocks and a folder. All calls of the
 * application then run on the one thread of the simulation (lib/sim/app.c).
 */
#ifndef MSY_NODE_SIMULATION_H
#define MSY_NODE_SIMULATION_H

#include "replica/replica.h"
#include "system/clock.h"

struct msy_work;

struct msy_simulation {
    struct msy_clock clock;
    struct msy_store *store; /* Lent, like identity, until the node is closed. */
    const struct msy_identity *identity;
    struct msy_entropy entropy;
    void *user; /* For the functions below. */
    /* Does work and answers it before this returns. Takes ownership of work. */
    void (*call)(void *user, struct msy_work *work);
    /* Does work later. Not OK: the caller keeps it. */
    meshsync_status (*put)(void *user, struct msy_work *work);
    void (*get_stats)(void *user, struct msy_replica_stats *stats);
    /* The node closes: answer all work that it has put. */
    void (*closing)(void *user);
};

/* Opens a node in a simulation. options must be complete; their path is not used. */
meshsync_status msy_simulation_open(const meshsync_options *options,
                                    const struct msy_simulation *simulation, meshsync_node **node,
                                    meshsync_error *error);

#endif
