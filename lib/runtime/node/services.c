/* SPDX-License-Identifier: Apache-2.0 */
/* The list of a node's services. */
#include "node/services.h"

static const struct msy_service *const services[] = {&msy_sharer_service, &msy_files_service,
                                                     &msy_courier_service, &msy_storage_service,
                                                     &msy_relay_service};
enum { SERVICES = sizeof services / sizeof services[0] };

meshsync_status msy_services_open(meshsync_node *node, enum msy_service_opening opening,
                                  meshsync_error *error)
{
    for (size_t i = 0; i < SERVICES; i++) {
        if (services[i]->opening[opening] == NULL) {
            continue;
        }
        const meshsync_status status = services[i]->opening[opening](node, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

void msy_services_run(meshsync_node *node, enum msy_service_phase phase)
{
    for (size_t i = 0; i < SERVICES; i++) {
        if (services[i]->phase[phase] != NULL) {
            services[i]->phase[phase](node);
        }
    }
}
