/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the files that still have to travel between this node and a mailbox. */
#ifndef MSY_COURIER_BACKLOG_H
#define MSY_COURIER_BACKLOG_H

#include <meshsync/space_relay.h>

/* Sets unsent_files and missing_files for relay->mailbox. It also works in a read-only node. */
meshsync_status msy_backlog_count(meshsync_space *space, meshsync_space_relay *relay,
                                  meshsync_error *error);

#endif
