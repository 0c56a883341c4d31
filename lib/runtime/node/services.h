/* SPDX-License-Identifier: Apache-2.0 */
/* The services of a node: the modules of higher layers that keep state or threads while the node is
 * open. The node takes all of them through each phase before the next, in the order of one list. */
#ifndef MSY_NODE_SERVICES_H
#define MSY_NODE_SERVICES_H

#include "node/common.h"

/* The phases that can fail. The first failure ends the phase, and the node then closes. */
enum msy_service_opening {
    MSY_SERVICE_INIT, /* Allocate the state. No thread of the node runs yet. */
    MSY_SERVICE_OPEN, /* Resume stored work. The public API is usable. */
    MSY_SERVICE_OPENINGS
};

/* The later phases. From STOP on, they also run if an opening phase failed or was not reached. */
enum msy_service_phase {
    MSY_SERVICE_START, /* The network has started. A node that is never started skips this. */
    MSY_SERVICE_DRAIN, /* Deliver what is pending. Only a blocking close has this phase. */
    MSY_SERVICE_STOP,  /* End the threads that commit, while the writer may still run. Repeats. */
    MSY_SERVICE_CLOSE, /* End the other threads. All blocking calls have returned. */
    MSY_SERVICE_FINI,  /* Free the state. All handles are closed. */
    MSY_SERVICE_PHASES
};

/* A phase in which the service has no work is NULL. */
struct msy_service {
    meshsync_status (*opening[MSY_SERVICE_OPENINGS])(meshsync_node *node, meshsync_error *error);
    void (*phase[MSY_SERVICE_PHASES])(meshsync_node *node);
};
extern const struct msy_service msy_files_service, msy_courier_service, msy_storage_service,
    msy_relay_service, msy_sharer_service;

meshsync_status msy_services_open(meshsync_node *node, enum msy_service_opening opening,
                                  meshsync_error *error);
void msy_services_run(meshsync_node *node, enum msy_service_phase phase);

#endif
