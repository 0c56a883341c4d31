/* SPDX-License-Identifier: Apache-2.0 */
/* Leads members and joining devices from a lost mailbox to its successor. They read the successor
 * under the old id, and there find the administrator's record that names it. */
#ifndef MSY_RELAY_FORWARD_H
#define MSY_RELAY_FORWARD_H

#include "relay/serve.h"

/* Handles MSY_ALLOW_FORWARD. */
meshsync_status msy_relay_forward_add(struct msy_relay_call *call);
/* For a request that names no existing mailbox. Returns true if it now names a successor. */
bool msy_relay_forward(struct msy_relay_call *call);

#endif
