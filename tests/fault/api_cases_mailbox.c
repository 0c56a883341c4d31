/* SPDX-License-Identifier: Apache-2.0 */
/* The case of the public functions that manage mailboxes. */
#include "fault/api_cases.h"

#include "relay/mailbox.h"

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
    THEN(meshsync_mailbox_repair(node, NULL, error));
    THEN(meshsync_mailbox_next(node, "", &info, error));
    THEN(meshsync_mailbox_get_info(node, "m", &info, error));
    assert_true(status != MESHSYNC_OK || (info.quota_bytes == 200000 && info.ticket_open == 1));
    return THEN(meshsync_mailbox_delete(node, "m", error));
}

meshsync_status case_space_relay(struct api_world *world)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    struct msy_mailbox_ticket nowhere = {.secret = {1}};
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    memcpy(nowhere.at.address, world->address, sizeof nowhere.at.address);
    static uint32_t tries; /* A failed try may have left its mailbox with another space. */
    tries += 1;
    memcpy(nowhere.at.id, &tries, sizeof tries);
    msy_mailbox_ticket_format(&nowhere, ticket);
    meshsync_status status = meshsync_space_relay_add(space, ticket, NULL, error);
    THEN(meshsync_space_relay_get(space, &relay, error));
    assert_true(status != MESHSYNC_OK || relay.unsent_changes > 0);
    if (THEN(meshsync_space_relay_remove(space, error)) != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_space_relay_wait(space, 0, error);
    assert_int_not_equal(status, MESHSYNC_OK);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
