/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the tickets that a revocation has withdrawn, or would withdraw. */
#include "commands/open_tickets.h"

#include <stdlib.h>
#include <string.h>

#include "print.h"
#include "values/values.h"

enum { TICKETS_SHORT_BYTES = 8, TICKETS_SHORT_TEXT = 2 * TICKETS_SHORT_BYTES + 1 };

bool removed_has(const struct removed_devices *removed, const uint8_t *device)
{
    for (size_t i = 0; i < removed->count; i++) {
        if (memcmp(removed->items[i].device, device, MESHSYNC_NODE_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

int open_tickets_list(struct cli_context *ctx, meshsync_space *space, struct open_tickets *tickets)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_invite_next_open(space, &invite, &error)) == MESHSYNC_OK) {
        void *grown = realloc(tickets->items, (tickets->count + 1) * sizeof *tickets->items);
        if (grown == NULL) {
            return no_memory(ctx);
        }
        tickets->items = grown;
        tickets->items[tickets->count++] = (struct open_ticket){.invite = invite};
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static struct open_ticket *tickets_find(const struct open_tickets *tickets, const uint8_t *id)
{
    for (size_t i = 0; i < tickets->count; i++) {
        if (memcmp(tickets->items[i].invite.id, id, MESHSYNC_NODE_ID_BYTES) == 0) {
            return &tickets->items[i];
        }
    }
    return NULL;
}

int open_tickets_preview(struct cli_context *ctx, meshsync_space *space, const uint8_t *device,
                         struct open_tickets *tickets)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    const meshsync_revoke what = (meshsync_revoke)decision_flags(ctx);
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_access_next_ticket(space, device, what, id, &error)) == MESHSYNC_OK) {
        struct open_ticket *ticket = tickets_find(tickets, id);
        if (ticket != NULL) {
            ticket->would_close = true;
        }
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* Scripts parse the revoked devices on standard output, so tickets go there only on request. */
static int tickets_print(struct cli_context *ctx, const meshsync_invite *invite, bool dry)
{
    char id[TICKETS_SHORT_TEXT];
    const char *verb = dry ? "would be" : "is";
    meshsync_hex_format(invite->id, TICKETS_SHORT_BYTES, id);
    if (!cli_given(&ctx->args, CLI_OPT_WITHDRAW_TICKETS)) {
        cli_warn(ctx, "ticket %s %s withdrawn, so devices that have yet to join need a new one", id,
                 verb);
        return CLI_EXIT_DONE;
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "ticket %s %s withdrawn\n", id, verb);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_pack("{s:o,s:b}", "ticket", json_of_hex(invite->id, sizeof invite->id),
                             "withdrawn", !dry);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int open_tickets_report(struct cli_context *ctx, meshsync_space *space,
                        const struct open_tickets *before, const struct removed_devices *removed)
{
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    struct open_tickets after = {.count = 0};
    int code = open_tickets_list(ctx, space, &after);
    for (size_t i = 0; i < before->count && code == CLI_EXIT_DONE; i++) {
        const struct open_ticket *ticket = &before->items[i];
        if (!removed_has(removed, ticket->invite.inviter) &&
            (dry ? ticket->would_close : tickets_find(&after, ticket->invite.id) == NULL)) {
            code = tickets_print(ctx, &ticket->invite, dry);
        }
    }
    free(after.items);
    return code;
}
