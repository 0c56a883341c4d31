/* SPDX-License-Identifier: Apache-2.0 */
/* Reports a failed read of stored data, with the remedy if the data is damaged. */
#ifndef MSY_STATE_READ_ERROR_H
#define MSY_STATE_READ_ERROR_H

#include "base/error.h"

/* Returns the text to append to the message of a failed read, which may be empty. */
static inline const char *msy_read_remedy(meshsync_status status)
{
    return status == MESHSYNC_E_STORE_CORRUPT
               ? "; to repair the store, verify the space while the node runs and is connected "
                 "to a peer, or restore a backup"
               : "";
}

static inline meshsync_status msy_fail_read(meshsync_error *error, meshsync_status status,
                                            const char *failure)
{
    return msy_fail(error, status, "%s%s", failure, msy_read_remedy(status));
}

#endif
