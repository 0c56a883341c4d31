/* SPDX-License-Identifier: Apache-2.0 */
/* The commands 'relay add', 'relay remove' and 'relay status', and 'wait --relay'. */
#include "commands/space_relay.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "admission_warnings.h"
#include "alarms.h"
#include "commands.h"
#include "commands/pasted_ticket.h"
#include "input.h"
#include "lookup.h"
#include "print.h"
#include "remedies.h"
#include "values/values.h"

static const char *const relay_states[] = {"stopped", "paused",      "connecting", "live",
                                           "waiting", "unreachable", "full",       "failed"};

static const char *relay_state(const meshsync_space_relay *relay)
{
    return (size_t)relay->state < sizeof relay_states / sizeof *relay_states
               ? relay_states[relay->state]
               : "unknown";
}

bool space_relay_exists(meshsync_space *space)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    return meshsync_space_relay_get(space, &relay, NULL) == MESHSYNC_OK;
}

bool space_relay_works(const meshsync_space_relay *relay)
{
    return relay->state <= MESHSYNC_SPACE_RELAY_LIVE;
}

static json_t *relay_text(const char *text)
{
    return text[0] != '\0' ? json_of_bytes(meshsync_bytes_of(text)) : json_null();
}

static json_t *relay_number(uint64_t number)
{
    return number != 0 ? json_of_u64(number) : json_null();
}

static json_t *relay_json(meshsync_space *space, const meshsync_space_relay *relay)
{
    json_t *line = json_object();
    if (!json_put(line, "space", json_string(meshsync_space_name(space))) ||
        !json_put(line, "address", relay_text(relay->address)) ||
        !json_put(line, "id", json_of_hex(relay->relay, sizeof relay->relay)) ||
        !json_put(line, "state", json_string(relay_state(relay))) ||
        !json_put(line, "problem", relay_text(RESTATED(relay->problem))) ||
        !json_put(line, "unsent", json_of_u64(relay->unsent_changes)) ||
        !json_put(line, "unsent_files", json_of_u64(relay->unsent_files)) ||
        !json_put(line, "missing_files", json_of_u64(relay->missing_files)) ||
        !json_put(line, "stored_bytes", json_of_u64(relay->stored_bytes)) ||
        !json_put(line, "quota_bytes", relay_number(relay->quota_bytes)) ||
        !json_put(line, "synced_ms", relay_number(relay->synced_ms)) ||
        !json_put(line, "in_bytes", json_of_u64(relay->in_bytes)) ||
        !json_put(line, "out_bytes", json_of_u64(relay->out_bytes)) ||
        !json_put(line, "faults", json_of_u64(relay->faults)) ||
        !json_put(line, "fault", relay_text(relay->fault)) ||
        !json_put(line, "fault_ms", relay_number(relay->fault_ms))) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void relay_print(struct cli_context *ctx, const meshsync_space_relay *relay)
{
    char text[2][32];
    io_text(&ctx->io, "relay ");
    print_bytes(ctx, meshsync_bytes_of(relay->address));
    io_printf(&ctx->io, ": %s, ",
              relay->state == MESHSYNC_SPACE_RELAY_STOPPED ? "this node is not running"
                                                           : relay_state(relay));
    if (relay->quota_bytes > 0) {
        io_printf(&ctx->io, "stored %s of %s, ", show_bytes(relay->stored_bytes, text[0]),
                  show_bytes(relay->quota_bytes, text[1]));
    }
    if (relay->unsent_changes == 0 && relay->unsent_files == 0) {
        io_text(&ctx->io, "nothing to send");
    } else {
        io_printf(&ctx->io, "%" PRIu64 " change%s and %" PRIu64 " file%s to send",
                  relay->unsent_changes, plural_s(relay->unsent_changes), relay->unsent_files,
                  plural_s(relay->unsent_files));
    }
    if (relay->missing_files > 0) {
        io_printf(&ctx->io, ", %" PRIu64 " file%s to fetch", relay->missing_files,
                  plural_s(relay->missing_files));
    }
    io_text(&ctx->io, "\n");
    if (relay->problem[0] != '\0') {
        io_printf(&ctx->io, "  %s\n", RESTATED(relay->problem));
    }
    if (relay->faults > 0) {
        io_printf(&ctx->io, "  %" PRIu64 " fault%s, last at ", relay->faults,
                  plural_s(relay->faults));
        print_timestamp(ctx, relay->fault_ms << 16);
        io_printf(&ctx->io, ": %s\n", relay->fault);
    }
}

bool space_relay_report(struct cli_context *ctx, meshsync_space *space, json_t *item)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_space_relay_get(space, &relay, &error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        cli_warn(ctx, "%s", error.message);
    }
    if (status == MESHSYNC_OK && !ctx->json) {
        io_text(&ctx->io, "  ");
        relay_print(ctx, &relay);
    }
    return status != MESHSYNC_OK || json_put(item, "relay", relay_json(space, &relay));
}

static int relay_show(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_space_relay_get(space, &relay, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (ctx->json) {
        return json_line(ctx, relay_json(space, &relay)) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    relay_print(ctx, &relay);
    return CLI_EXIT_DONE;
}

int cmd_relay_status(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    warn_if_not_admitted(ctx, space);
    return relay_show(ctx, space);
}

int cmd_relay_add(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    char *text = NULL;
    size_t len = 0;
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE && strcmp(argv[1], "-") == 0) {
        code = read_text(ctx, PASTED_TICKET_BYTES_MAX, &text, &len);
    }
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = space_relay_add_pasted(
            space, text != NULL ? text : argv[1], cli_text(&ctx->args, CLI_OPT_LABEL), &error);
        code = status == MESHSYNC_OK ? relay_show(ctx, space) : cli_error(ctx, status, &error);
    }
    free(text);
    return code;
}

int cmd_relay_remove(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_space_relay_remove(space, &error);
    return status == MESHSYNC_OK ? print_result(ctx, "space", argv[0], "removed the relay of")
                                 : cli_error(ctx, status, &error);
}

static int32_t relay_is_abandoned(void *user)
{
    return io_alive(user) ? 0 : 1;
}

int space_relay_wait(struct cli_context *ctx, meshsync_space *space, uint64_t timeout_ms)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    meshsync_queue *alarms = NULL;
    const bool alone = !ctx->running && !ctx->beside;
    int code = alone ? alarms_begin(ctx, &alarms) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE && alone) { /* Metered, so that it syncs only the named spaces. */
        status = meshsync_node_meter(ctx->node, MESHSYNC_METERED_NOTES, &error);
        status = status == MESHSYNC_OK ? meshsync_node_start(ctx->node, &error) : status;
        status = status == MESHSYNC_E_STATE ? MESHSYNC_OK : status; /* For an earlier space. */
    }
    if (code == CLI_EXIT_DONE && status == MESHSYNC_OK) {
        meshsync_set_interrupt(relay_is_abandoned, &ctx->io);
        status = meshsync_space_relay_wait(space, timeout_ms, &error);
        meshsync_set_interrupt(NULL, NULL);
    }
    code = status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
    return alarms_end(ctx, alarms, code);
}
