/* SPDX-License-Identifier: Apache-2.0 */
/* A second member record carries the first one to the members, and that one authorizes whatever the
 * device wrote under its refused ticket. Only an administrator can exclude those writes. The device
 * therefore undoes them with ordinary changes, which nodes of every release apply alike. */
#include "api/rejoin.h"

#include <string.h>

#include "api/undo.h"

struct rejoin {
    meshsync_space *space; /* The application's handle. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    uint32_t role;
    unsigned long long values, tags, tickets; /* The numbers that were undone. */
};

static meshsync_status rejoin_find(struct rejoin *at, meshsync_node *handle, meshsync_error *error)
{
    meshsync_space_info info = {.size = sizeof info};
    for (uint32_t i = 0; meshsync_space_at(handle, i, &at->space) == MESHSYNC_OK; i++) {
        const meshsync_status status = meshsync_space_get_info(at->space, &info, error);
        if (status != MESHSYNC_OK || memcmp(info.id, at->id, sizeof at->id) == 0) {
            return status == MESHSYNC_OK ? meshsync_node_id(handle, at->self) : status;
        }
    }
    return msy_fail(error, MESHSYNC_E_NOT_FOUND, "the space was erased meanwhile; join again");
}

/* The columns stay, because this device has not seen the members' rows. */
static meshsync_status rejoin_undo_values(struct rejoin *at, meshsync_error *error)
{
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .device = at->self, .why = "joined again as a reader", .mass = 1};
    meshsync_undo_report report = {.size = sizeof report};
    const meshsync_status status = msy_api_undo(at->space, &selection, NULL, &report, error);
    at->values = report.changed;
    return status;
}

static meshsync_status rejoin_delete_tags(struct rejoin *at, meshsync_error *error)
{
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = MESHSYNC_E_END;
    for (int aliases = 1; aliases >= 0 && status == MESHSYNC_E_END; aliases--) {
        char after[sizeof tag.name] = "";
        do {
            status = meshsync_tag_next(at->space, after, &tag, error);
            memcpy(after, tag.name, sizeof after);
            if (status == MESHSYNC_OK && (tag.of[0] != '\0') == aliases &&
                memcmp(tag.device, at->self, sizeof at->self) == 0) {
                status = meshsync_tag_delete(at->space, tag.name, NULL, error);
                at->tags += status == MESHSYNC_OK ? 1 : 0;
            }
        } while (status == MESHSYNC_OK);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status rejoin_withdraw_tickets(struct rejoin *at, meshsync_error *error)
{
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_invite_next(at->space, &invite, error)) == MESHSYNC_OK) {
        if (invite.open != 0 && invite.own == 0 &&
            memcmp(invite.inviter, at->self, sizeof at->self) == 0) {
            status = meshsync_invite_withdraw_flags(at->space, invite.id, MESHSYNC_REVOKE_OFFLINE,
                                                    error);
            at->tickets += status == MESHSYNC_OK ? 1 : 0;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status rejoin_undo(struct rejoin *at, meshsync_error *error)
{
    static const struct {
        uint32_t action;
        meshsync_status (*undo)(struct rejoin *, meshsync_error *);
    } steps[] = {{MESHSYNC_ACTION_INVITE, rejoin_withdraw_tickets},
                 {MESHSYNC_ACTION_TAG, rejoin_delete_tags},
                 {MESHSYNC_ACTION_WRITE, rejoin_undo_values}};
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && status == MESHSYNC_OK; i++) {
        status = (at->role & steps[i].action) == 0 ? steps[i].undo(at, error) : MESHSYNC_OK;
        /* An earlier join has already given up this right. */
        status = status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
    }
    return status;
}

meshsync_status msy_join_within_role(meshsync_node *node, const char *ticket, const char *name,
                                     meshsync_space **space, meshsync_error *error)
{
    struct rejoin at = {.space = NULL};
    meshsync_status status = msy_admin_join(node, ticket, name, true, space, error);
    if (status != MESHSYNC_E_CONFLICT) {
        return status;
    }
    status = msy_admin_read_ticket(ticket, at.id, &at.role, error);
    status =
        status == MESHSYNC_OK ? rejoin_find(&at, (meshsync_node *)node->handle, error) : status;
    status = status == MESHSYNC_OK ? rejoin_undo(&at, error) : status;
    status =
        status == MESHSYNC_OK ? msy_admin_join(node, ticket, name, false, space, error) : status;
    if (at.values + at.tags + at.tickets > 0) {
        meshsync_error alarm;
        (void)msy_fail(
            &alarm, MESHSYNC_E_REFUSED,
            "this device's earlier writes are undone, as its new role forbids them "
            "(values: %llu, tags: %llu, tickets: %llu); the history still has the values",
            at.values, at.tags, at.tickets);
        msy_node_alarm(node, status == MESHSYNC_OK ? (*space)->number : 0, &alarm);
    }
    return status;
}
