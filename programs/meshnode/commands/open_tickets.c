/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about tickets that are still valid after a revocation. There is no record of who has seen a
 * ticket's secret, so every valid ticket is reported. The warnings go to standard error, because
 * scripts parse the list of revoked devices on standard output. */
#include "commands/open_tickets.h"

#include <inttypes.h>
#include <stdio.h>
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

/* Returns a revoked device that joined with this ticket, or NULL if there is none. Such a device
 * knows the ticket's secret. */
static const uint8_t *tickets_user(const struct removed_devices *removed, const uint8_t *id)
{
    for (size_t i = 0; i < removed->count; i++) {
        if (memcmp(removed->items[i].ticket, id, MESHSYNC_NODE_ID_BYTES) == 0) {
            return removed->items[i].device;
        }
    }
    return NULL;
}

static int tickets_warn_json(struct cli_context *ctx, const char *message,
                             const meshsync_invite *invite, const uint8_t *user)
{
    json_t *top = json_pack("{s:{s:s,s:o,s:o}}", "warning", "message", message, "ticket",
                            invite_json(invite), "used_by",
                            user != NULL ? json_of_hex(user, MESHSYNC_NODE_ID_BYTES) : json_null());
    char *json = top != NULL ? json_dumps(top, JSON_COMPACT | JSON_ENSURE_ASCII) : NULL;
    char *line = NULL;
    const bool made = json != NULL && asprintf(&line, "%s\n", json) >= 0;
    if (made) {
        io_err(&ctx->io, line);
        free(line);
    }
    free(json);
    json_decref(top);
    return made ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Warns about one valid ticket. `own` is true if this device issued the ticket. `user` is a revoked
 * device that joined with the ticket, or NULL. */
static int tickets_warn(struct cli_context *ctx, const char *space, const meshsync_invite *invite,
                        bool own, const uint8_t *user)
{
    char id[TICKETS_SHORT_TEXT];
    char device[TICKETS_SHORT_TEXT];
    char uses[48] = "unlimited";
    char who[64] = "anyone who has seen it can join";
    char where[64] = "run";
    char message[512];
    meshsync_hex_format(invite->id, TICKETS_SHORT_BYTES, id);
    if (invite->uses != 0) {
        const uint64_t left = invite->uses - invite->used;
        (void)snprintf(uses, sizeof uses, "%" PRIu64 " use%s left", left, left == 1 ? "" : "s");
    }
    if (user != NULL) {
        meshsync_hex_format(user, TICKETS_SHORT_BYTES, device);
        (void)snprintf(who, sizeof who, "%s joined with it, and can join again", device);
    }
    if (!own) {
        meshsync_hex_format(invite->inviter, TICKETS_SHORT_BYTES, device);
        (void)snprintf(where, sizeof where, "only its issuer can withdraw it: on %s, run", device);
    }
    (void)snprintf(message, sizeof message,
                   "ticket %s is still open (%s): %s; %s 'meshnode space invite %s --withdraw %s'",
                   id, uses, who, where, space, id);
    if (ctx->json) {
        return tickets_warn_json(ctx, message, invite, user);
    }
    cli_warn(ctx, "%s", message);
    return CLI_EXIT_DONE;
}

static int tickets_withdraw(struct cli_context *ctx, meshsync_space *space,
                            const meshsync_invite *invite)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    meshsync_status status =
        dry ? MESHSYNC_OK : meshsync_invite_withdraw(space, invite->id, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_text(&ctx->io, "ticket ");
        print_hex(ctx, invite->id, TICKETS_SHORT_BYTES);
        io_text(&ctx->io, dry ? " would be withdrawn\n" : " is withdrawn\n");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_pack("{s:o,s:b}", "ticket", json_of_hex(invite->id, sizeof invite->id),
                             "withdrawn", !dry);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int open_tickets_report(struct cli_context *ctx, meshsync_space *space, const char *name,
                        const struct removed_devices *removed)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_status status = meshsync_node_id(ctx->node, self);
    int code = CLI_EXIT_DONE;
    while (code == CLI_EXIT_DONE && status == MESHSYNC_OK &&
           (status = meshsync_invite_next_open(space, &invite, &error)) == MESHSYNC_OK) {
        const bool own = memcmp(invite.inviter, self, sizeof self) == 0;
        if (removed_has(removed, invite.inviter)) {
            continue; /* Revoking a device already invalidates the tickets that it issued. */
        }
        code = own && cli_given(&ctx->args, CLI_OPT_WITHDRAW_TICKETS)
                   ? tickets_withdraw(ctx, space, &invite)
                   : tickets_warn(ctx, name, &invite, own, tickets_user(removed, invite.id));
    }
    return code != CLI_EXIT_DONE || status == MESHSYNC_E_END ? code
                                                             : cli_error(ctx, status, &error);
}
