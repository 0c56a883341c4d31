/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of a relay's operator: relay create, ticket, list, quota and delete. */
#include "commands/mailbox.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/byte_size.h"
#include "commands.h"
#include "print.h"

bool mailbox_parse_quota(const char *text, uint64_t *bytes)
{
    return msy_byte_size_parse(text, bytes) && *bytes >= MESHSYNC_MAILBOX_QUOTA_BYTES_MIN;
}

static json_t *mailbox_json(const meshsync_mailbox_info *info)
{
    return json_pack("{s:s,s:o,s:o,s:o,s:o,s:i,s:i,s:i,s:i,s:o,s:b,s:b}", "name", info->name,
                     "quota_bytes", json_of_u64(info->quota_bytes), "stored_bytes",
                     json_of_u64(info->stored_bytes), "envelopes", json_of_u64(info->envelopes),
                     "blobs", json_of_u64(info->blobs), "devices", (int)info->devices,
                     "administrators", (int)info->administrators, "join_requests",
                     (int)info->join_requests, "sessions", (int)info->sessions, "written_ms",
                     info->written_ms != 0 ? json_of_u64(info->written_ms) : json_null(),
                     "ticket_open", info->ticket_open, "full", info->full);
}

static int mailbox_print(struct cli_context *ctx, const meshsync_mailbox_info *info)
{
    char stored[32];
    char quota[32];
    if (ctx->json) {
        return json_line(ctx, mailbox_json(info)) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_printf(
        &ctx->io, "mailbox %s: %s of %s%s, %" PRIu64 " envelope%s, %" PRIu64 " blob%s, %u device%s",
        info->name, show_bytes(info->stored_bytes, stored), show_bytes(info->quota_bytes, quota),
        info->full != 0 ? " (full)" : "", info->envelopes, plural_s(info->envelopes), info->blobs,
        plural_s(info->blobs), info->devices, plural_s(info->devices));
    if (ctx->daemon != NULL) {
        io_printf(&ctx->io, ", %u session%s", info->sessions, plural_s(info->sessions));
    }
    io_text(&ctx->io, info->ticket_open != 0 ? "; its ticket is unused\n"
                      : info->devices == 0   ? "; get a ticket with 'meshnode relay ticket'\n"
                                             : "\n");
    return CLI_EXIT_DONE;
}

bool mailboxes_report(struct cli_context *ctx, json_t *status)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_mailbox_info info = {.size = sizeof info};
    while (meshsync_mailbox_next(ctx->node, info.name, &info, &error) == MESHSYNC_OK) {
        if (status == NULL) {
            (void)mailbox_print(ctx, &info); /* Printing text needs no memory. */
        } else if ((json_object_get(status, "mailboxes") == NULL &&
                    !json_put(status, "mailboxes", json_array())) ||
                   json_array_append_new(json_object_get(status, "mailboxes"),
                                         mailbox_json(&info)) != 0) {
            return false;
        }
    }
    if (error.status != MESHSYNC_E_END) {
        cli_warn(ctx, "%s", error.message);
    }
    return true;
}

static int mailbox_print_ticket(struct cli_context *ctx, const char *name, const char *ticket,
                                meshsync_status status, const meshsync_error *error)
{
    if (status == MESHSYNC_E_STATE) {
        return cli_usage(ctx, "this node has never listened; give --address HOST:PORT, or start "
                              "it with 'meshnode run --listen'");
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "%s\n", ticket);
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, json_pack("{s:s,s:s}", "name", name, "ticket", ticket)) ? CLI_EXIT_DONE
                                                                                  : no_memory(ctx);
}

int cmd_relay_create(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    char numbered[MESHSYNC_MAILBOX_NAME_BYTES_MAX];
    const char *name = argc > 0 ? argv[0] : numbered;
    const char *given = cli_text(&ctx->args, CLI_OPT_QUOTA);
    uint64_t quota = MAILBOX_DEFAULT_QUOTA_BYTES;
    if (given != NULL && !mailbox_parse_quota(given, &quota)) {
        return cli_usage(ctx, "--quota takes " MAILBOX_QUOTA_HINT ", not '%.80s'", given);
    }
    meshsync_status status;
    unsigned number = 0;
    do {
        (void)snprintf(numbered, sizeof numbered, "mailbox-%u", ++number);
        status = meshsync_mailbox_create(ctx->node, name, quota,
                                         cli_text(&ctx->args, CLI_OPT_ADDRESS), ticket, &error);
    } while (status == MESHSYNC_E_EXISTS && argc == 0);
    return mailbox_print_ticket(ctx, name, ticket, status, &error);
}

int cmd_relay_ticket(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char ticket[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    (void)argc;
    const meshsync_status status = meshsync_mailbox_ticket(
        ctx->node, argv[0], cli_text(&ctx->args, CLI_OPT_ADDRESS), ticket, &error);
    return mailbox_print_ticket(ctx, argv[0], ticket, status, &error);
}

int cmd_relay_list(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_mailbox_info info = {.size = sizeof info};
    (void)argc;
    (void)argv;
    while (meshsync_mailbox_next(ctx->node, info.name, &info, &error) == MESHSYNC_OK) {
        const int code = mailbox_print(ctx, &info);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
    }
    if (error.status != MESHSYNC_E_END) {
        return cli_error(ctx, error.status, &error);
    }
    if (info.name[0] == '\0' && !ctx->json) {
        io_text(&ctx->io, "this node hosts no mailboxes\n");
    }
    return CLI_EXIT_DONE;
}

int cmd_relay_quota(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_mailbox_info info = {.size = sizeof info};
    uint64_t quota = 0;
    (void)argc;
    if (!mailbox_parse_quota(argv[1], &quota)) {
        return cli_usage(ctx, "the quota must be " MAILBOX_QUOTA_HINT ", not '%.80s'", argv[1]);
    }
    if (meshsync_mailbox_set_quota(ctx->node, argv[0], quota, &error) != MESHSYNC_OK ||
        meshsync_mailbox_get_info(ctx->node, argv[0], &info, &error) != MESHSYNC_OK) {
        return cli_error(ctx, error.status, &error);
    }
    return mailbox_print(ctx, &info);
}

int cmd_relay_delete(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    (void)argc;
    const meshsync_status status = meshsync_mailbox_delete(ctx->node, argv[0], &error);
    return status == MESHSYNC_OK ? print_result(ctx, "deleted", argv[0], "deleted mailbox")
                                 : cli_error(ctx, status, &error);
}
