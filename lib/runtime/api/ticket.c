/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that derives an invitation's id from its ticket. */
#include <meshsync/ticket.h>

#include "api/check_arguments.h"

meshsync_status meshsync_ticket_id(const char *ticket, uint8_t id[MESHSYNC_NODE_ID_BYTES],
                                   meshsync_error *error)
{
    struct msy_ticket read;
    meshsync_status status = msy_check_given(ticket, "ticket", error);
    status = status == MESHSYNC_OK ? msy_check_given(id, "id", error) : status;
    status =
        status == MESHSYNC_OK ? msy_ticket_decode(ticket, strlen(ticket), &read, error) : status;
    if (status == MESHSYNC_OK) {
        msy_sign_public(id, read.invite_seed);
        msy_ticket_wipe(&read);
    }
    return status;
}
