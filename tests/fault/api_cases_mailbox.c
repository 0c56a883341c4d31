/* SPDX-License-Identifier: Apache-2.0 */
/* The case of the public functions that manage mailboxes. */
#include "fault/api_cases.h"

#define THEN(call) (status = status == MESHSYNC_OK ? (call) : status)

meshsync_status case_mailbox(struct api_world *world)
{
    meshsync_mailbox_info info = {.size = sizeof info};
    meshsync_node *node = world->nodes[0];
    meshsync_error *error = &world->error;
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    /* The previous try may have ended in the middle. */
    meshsync_status status = meshsync_mailbox_delete(node, "m", error);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    THEN(meshsync_mailbox_create(node, "m", 100000, NULL, NULL, error));
    THEN(meshsync_mailbox_ticket(node, "m", world->address, ticket, error));
    THEN(meshsync_mailbox_set_quota(node, "m", 200000, error));
    THEN(meshsync_mailbox_next(node, "", &info, error));
    THEN(meshsync_mailbox_get_info(node, "m", &info, error));
    assert_true(status != MESHSYNC_OK || (info.quota_bytes == 200000 && info.ticket_open == 1));
    return THEN(meshsync_mailbox_delete(node, "m", error));
}
