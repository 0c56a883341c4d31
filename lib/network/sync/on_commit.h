/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the COMMITTED event, which reports that log records have become durable here. */
#ifndef MSY_SYNC_ON_COMMIT_H
#define MSY_SYNC_ON_COMMIT_H

#include "peer/peer.h"

void msy_sync_committed(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
