/* SPDX-License-Identifier: Apache-2.0 */
/* Validation of the commit requests that client processes send. */
#ifndef MSY_IPC_VALIDATE_H
#define MSY_IPC_VALIDATE_H

#include "node/work_item.h"

/* Checks what the writer assumes of a request that this library built, and counts its intents. A
 * malformed request would otherwise fail the whole batch, including the commits of others. Returns
 * E_INVALID, or E_CONFLICT if the request refers to a change that is no longer in the log. */
meshsync_status msy_share_validate(struct msy_work *work, meshsync_error *error);

#endif
