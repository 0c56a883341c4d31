/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space invite' command, which creates, lists and withdraws tickets. */
#include <inttypes.h>
#include <meshsync/ticket.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "commands.h"
#include "commands/access.h"
#include "commands/open_tickets.h"
#include "commands/pasted_ticket.h"
#include "commands/space_storage.h"
#include "durations.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

/* Prints the text on a line, or as {"NAME":text} with --json. */
static int invite_print_text(struct cli_context *ctx, const char *name, const char *text)
{
    const bool is_stored = space_storage_exists(ctx->space);
    const char *warning =
        is_stored ? "a ticket with --uses cannot join through the storage, and has no address: "
                    "omit --uses, or its holder needs --peer or --lan"
                  : "the ticket has no address, because this node has never listened: start "
                    "'meshnode run "
                    "--listen ADDR:PORT' and invite again, or its holder needs --peer or --lan";
    const bool warns =
        pasted_ticket_lacks_address(text) && (!is_stored || cli_given(&ctx->args, CLI_OPT_USES));
    if (!ctx->json) {
        io_printf(&ctx->io, "%s\n", text);
        if (warns) {
            cli_warn(ctx, "%s", warning);
        }
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, name, json_string(text)) ||
        (warns && !json_put(line, "warning", json_string(warning)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* ---- Creating a ticket ---- */

static int invite_read_options(struct cli_context *ctx, meshsync_invite *request)
{
    const char *expires = cli_text(&ctx->args, CLI_OPT_EXPIRES);
    const char *role = cli_text(&ctx->args, CLI_OPT_ROLE);
    const char *uses = cli_text(&ctx->args, CLI_OPT_USES);
    *request =
        (meshsync_invite){.size = sizeof *request, .own = cli_given(&ctx->args, CLI_OPT_MINE)};
    if (expires != NULL) {
        int code = read_deadline(ctx, "--expires", expires, &request->expires_ms);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
        request->expires_ms =
            request->expires_ms != 0 ? request->expires_ms : MESHSYNC_EXPIRES_NEVER;
    }
    if (role != NULL) {
        request->rights = role_by_name(role);
        if (request->rights == 0) {
            return cli_usage(ctx, "--role takes reader, writer, pusher or member, not '%.80s'",
                             role);
        }
    }
    if (uses != NULL && (!parse_u64(uses, UINT32_MAX, &request->uses) || request->uses == 0)) {
        return cli_usage(
            ctx, "--uses takes a number of devices from 1 up (omit it for no limit), not '%.80s'",
            uses);
    }
    return CLI_EXIT_DONE;
}

static int invite_roll_back(struct cli_context *ctx, meshsync_space *space, const uint8_t *id)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    return meshsync_invite_withdraw_flags(space, id, MESHSYNC_REVOKE_OFFLINE, &error) == MESHSYNC_OK
               ? cli_fail(ctx, MESHSYNC_E_IO,
                          "the ticket could not be printed, so it was withdrawn")
               : cli_fail(ctx, MESHSYNC_E_IO,
                          "the ticket could not be printed and is lost, but its invitation stays "
                          "open: %s",
                          error.message);
}

static int invite_make(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_invite request;
    int code = invite_read_options(ctx, &request);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    char *text = calloc(1, MESHSYNC_TICKET_TEXT_BYTES_MAX);
    if (text == NULL) {
        return no_memory(ctx);
    }
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    /* After the write, this question would evaluate all permissions again. */
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_status status = meshsync_space_refusal(space, &refusal, &error);
    status = status == MESHSYNC_OK ? meshsync_invite_create(space, &request, text, &error) : status;
    status = status == MESHSYNC_OK ? meshsync_ticket_id(text, id, &error) : status;
    if (status == MESHSYNC_OK && refusal.reason != MESHSYNC_REFUSAL_NONE) {
        cli_warn(ctx, "%s", refusal.message);
    }
    code = status == MESHSYNC_OK ? invite_print_text(ctx, "ticket", text)
                                 : cli_error(ctx, status, &error);
    explicit_bzero(text, MESHSYNC_TICKET_TEXT_BYTES_MAX); /* The ticket is secret. */
    free(text);
    return code == CLI_EXIT_DONE && !io_deliver(&ctx->io) ? invite_roll_back(ctx, space, id) : code;
}

/* ---- Listing tickets ---- */

static void invite_print(struct cli_context *ctx, const meshsync_invite *invite)
{
    print_hex(ctx, invite->id, 8);
    io_printf(&ctx->io, "  %s  %s, issued on ", invite->open != 0 ? "open  " : "closed",
              role_name(invite->rights));
    print_timestamp(ctx, invite->made_ms << 16);
    io_text(&ctx->io, " by ");
    print_hex(ctx, invite->inviter, 8);
    io_printf(&ctx->io, ", admitted %" PRIu64, invite->used);
    if (invite->uses != 0) {
        io_printf(&ctx->io, " of %" PRIu64, invite->uses);
    }
    if (invite->expires_ms != 0) {
        io_text(&ctx->io, ", until ");
        print_timestamp(ctx, invite->expires_ms << 16);
    }
    io_text(&ctx->io, invite->own != 0 ? ", for the issuer's own devices\n" : "\n");
}

static json_t *invite_json(const meshsync_invite *invite)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "id", json_of_hex(invite->id, sizeof invite->id)) &&
        json_put(line, "by", json_of_hex(invite->inviter, sizeof invite->inviter)) &&
        json_put(line, "made_ms", json_of_u64(invite->made_ms)) &&
        json_put(line, "expires_ms",
                 invite->expires_ms != 0 ? json_of_u64(invite->expires_ms) : json_null()) &&
        json_put(line, "uses", invite->uses != 0 ? json_of_u64(invite->uses) : json_null()) &&
        json_put(line, "used", json_of_u64(invite->used)) &&
        json_put(line, "rights", json_of_rights(invite->rights)) &&
        json_put(line, "mine", json_boolean(invite->own != 0)) &&
        json_put(line, "open", json_boolean(invite->open != 0));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static int invite_list(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_invite invite = {.size = sizeof invite};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_invite_next(space, &invite, &error)) == MESHSYNC_OK) {
        if (!ctx->json) {
            invite_print(ctx, &invite);
        } else if (!json_line(ctx, invite_json(&invite))) {
            return no_memory(ctx);
        }
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* ---- Withdrawing a ticket ---- */

static int invite_withdraw(struct cli_context *ctx, meshsync_space *space, const char *id)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_invite invite = {.size = sizeof invite};
    uint8_t found[MESHSYNC_NODE_ID_BYTES];
    char text[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_status status = MESHSYNC_OK;
    int count = 0;
    while ((status = meshsync_invite_next(space, &invite, &error)) == MESHSYNC_OK) {
        meshsync_hex_format(invite.id, sizeof invite.id, text);
        if (id[0] != '\0' && strncasecmp(text, id, strlen(id)) == 0) {
            memcpy(found, invite.id, sizeof found);
            count++;
        }
    }
    if (status != MESHSYNC_E_END) {
        return cli_error(ctx, status, &error);
    }
    if (count == 0) { /* The argument is not echoed, because it may be the secret ticket. */
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "no ticket has that ID; give an ID from --list, not the ticket itself");
    }
    if (count > 1) {
        return cli_fail(
            ctx, MESHSYNC_E_INVALID,
            "%d tickets have an ID that begins with '%.80s'; give a unique prefix from --list",
            count, id);
    }
    status = meshsync_invite_withdraw_flags(space, found, decision_flags(ctx), &error);
    meshsync_hex_format(found, sizeof found, text);
    if (status == MESHSYNC_OK && !ctx->json) {
        io_err(&ctx->io, "meshnode: the ticket with this ID was withdrawn:\n");
    }
    return status == MESHSYNC_OK ? invite_print_text(ctx, "withdrawn", text)
                                 : cli_error(ctx, status, &error);
}

int cmd_space_invite(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    const char *withdraw = cli_text(&ctx->args, CLI_OPT_WITHDRAW);
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (cli_given(&ctx->args, CLI_OPT_INVITES)) {
        return invite_list(ctx, space);
    }
    code = withdraw != NULL ? invite_withdraw(ctx, space, withdraw) : invite_make(ctx, space);
    if (code == CLI_EXIT_DONE) {
        space_storage_warn_of_failure(ctx, space);
    }
    return code;
}
