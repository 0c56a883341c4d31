/* SPDX-License-Identifier: Apache-2.0 */
/* The 'connector' commands, and the connectors' part of 'status'. */
#include "commands.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "connect/letters.h"
#include "connect/section.h"
#include "connect/service.h"
#include "connect/warnings.h"
#include "doctor/findings.h"
#include "home_paths.h"
#include "http/server.h"
#include "print.h"

const char *connector_state_name(enum connector_state state)
{
    static const char *const names[] = {"stopped", "waiting",   "standby",  "starting",
                                        "running", "rejecting", "retrying", "failed"};
    return names[state];
}

static json_t *command_text_or_null(const char *text)
{
    return text[0] != '\0' ? json_of_text(text) : json_null();
}

static bool command_add_warnings(meshsync_node *node, const char *label, json_t *line)
{
    json_t *list = warnings_list(node, label);
    const bool good = list != NULL &&
                      (json_array_size(list) == 0 || json_object_set(line, "warnings", list) == 0);
    json_decref(list);
    return good;
}

static json_t *command_json(meshsync_node *node, const struct connector_status *at)
{
    const char *name = path_file_name(at->label);
    json_t *line = json_object();
    if (json_put(line, "name", json_string(name)) &&
        json_put(line, "role", json_stringn(at->label, strcspn(at->label, "/"))) &&
        json_put(line, "driver", json_of_text(at->driver)) &&
        json_put(line, "space", json_string(at->space)) &&
        json_put(line, "state", json_string(connector_state_name(at->state))) &&
        json_put(line, "error", command_text_or_null(at->error)) &&
        json_put(line, "owner", command_text_or_null(at->owner)) &&
        json_put(line, "pid", at->pid != 0 ? json_integer(at->pid) : json_null()) &&
        json_put(line, "restarts", json_of_u64(at->restarts)) &&
        json_put(line, "processed", json_of_u64(at->processed)) &&
        json_put(line, "lag_ms",
                 at->state != CONNECTOR_STOPPED ? json_of_u64(at->lag_ms) : json_null()) &&
        json_put(line, "dead_letters", json_of_u64(at->dead_letters)) &&
        command_add_warnings(node, at->label, line)) {
        return line;
    }
    json_decref(line);
    return NULL;
}

static bool command_print(struct cli_context *ctx, const struct connector_status *at)
{
    struct io *io = &ctx->io;
    char number[32];
    if (ctx->json) {
        return json_line(ctx, command_json(ctx->node, at));
    }
    io_printf(io, "%s (%s, space %s): %s", at->label, at->driver, at->space,
              connector_state_name(at->state));
    if (at->owner[0] != '\0') {
        io_printf(io, " for %.16s", at->owner);
    }
    if (at->processed > 0) {
        io_printf(io, ", %s processed", group_digits(at->processed, number));
    }
    if (at->lag_ms >= 1000) {
        io_printf(io, ", %s s behind", group_digits(at->lag_ms / 1000, number));
    }
    if (at->dead_letters > 0) {
        io_printf(io, ", %s dead letter%s", group_digits(at->dead_letters, number),
                  plural_s(at->dead_letters));
    }
    io_text(io, "\n");
    if (at->error[0] != '\0') {
        io_printf(io, "  %s\n", at->error);
    }
    json_t *notes = connectors_notes(at->label);
    json_t *warnings = warnings_list(ctx->node, at->label);
    const bool good = notes != NULL && warnings != NULL;
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        const char *remedy = json_text_at(json_array_get(warnings, i), "remedy");
        io_printf(io, "  warning: %s%s%s\n", json_text_at(json_array_get(warnings, i), "text"),
                  remedy[0] != '\0' ? "; " : "", remedy);
    }
    json_decref(warnings);
    for (size_t i = 0; i < json_array_size(notes); i++) {
        io_printf(io, "  note: %s\n", json_string_value(json_array_get(notes, i)));
    }
    json_decref(notes);
    return good;
}

bool connectors_report(struct cli_context *ctx, json_t *line)
{
    json_t *list = json_array();
    bool good = true;
    for (struct connector_status at = {.pid = 0}; good && connectors_next(&at);) {
        good = line != NULL ? json_array_append_new(list, command_json(ctx->node, &at)) == 0
                            : command_print(ctx, &at);
    }
    good = good && (json_array_size(list) == 0 || json_object_set(line, "connectors", list) == 0);
    json_decref(list);
    return good;
}

/* Like connectors_next(), but also for a stopped node, and limited to the space of an HTTP request.
 * Sets *code after a failure. */
static bool command_next(struct cli_context *ctx, struct connector_status *at, int *code)
{
    if (ctx->daemon != NULL) {
        while (connectors_next(at)) {
            if (ctx->space == NULL || connector_belongs_to(at, meshsync_space_name(ctx->space),
                                                           http_may_use_all_spaces(ctx))) {
                return true;
            }
        }
        return false;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    json_t *list = NULL;
    bool found = false;
    meshsync_status status = connectors_remembered(ctx->node, &list, &error);
    for (size_t i = 0; status == MESHSYNC_OK && !found && i < json_array_size(list); i++) {
        const char *text[3] = {"", "", ""};
        found = json_unpack(json_array_get(list, i), "[sss]", &text[0], &text[1], &text[2]) == 0 &&
                strncmp(text[0], at->label, sizeof at->label - 1) > 0;
        if (found) {
            struct letters letters;
            (void)snprintf(at->label, sizeof at->label, "%s", text[0]);
            (void)snprintf(at->driver, sizeof at->driver, "%s", text[1]);
            (void)snprintf(at->space, sizeof at->space, "%s", text[2]);
            status = letters_list(ctx->node, at->label, &letters, &error);
            at->dead_letters = letters.count;
            letters_fini(&letters);
        }
    }
    json_decref(list);
    *code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    return found && status == MESHSYNC_OK;
}

int cmd_connector_list(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    struct connector_status at = {.pid = 0};
    int code = CLI_EXIT_DONE;
    while (command_next(ctx, &at, &code)) {
        if (!command_print(ctx, &at)) {
            return no_memory(ctx);
        }
    }
    if (code == CLI_EXIT_DONE && at.label[0] == '\0' && !ctx->json) {
        io_text(&ctx->io, "no connectors; define them as [source NAME] or [sink NAME] in the file "
                          "of 'meshnode run --config'\n");
    }
    return code;
}

/* Finds the connector for NAME or ROLE/NAME. */
static int command_find(struct cli_context *ctx, const char *name, struct connector_status *found)
{
    int code = CLI_EXIT_DONE;
    unsigned count = 0;
    for (struct connector_status at = {.pid = 0}; command_next(ctx, &at, &code);) {
        if (strcmp(at.label, name) == 0 || strcmp(path_file_name(at.label), name) == 0) {
            *found = at;
            count++;
        }
    }
    if (code != CLI_EXIT_DONE || count == 1) {
        return code;
    }
    return count == 0 ? cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                                 "there is no connector '%s'; 'meshnode connector list' shows "
                                 "them, and 'meshnode reload' starts new ones",
                                 name)
                      : cli_fail(ctx, MESHSYNC_E_INVALID,
                                 "a source and a sink have this name; write source/%s or sink/%s",
                                 name, name);
}

static int command_act(struct cli_context *ctx, const char *name, enum connector_action action,
                       const char *doing)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct connector_status at = {.pid = 0};
    if (ctx->daemon == NULL) {
        return cli_fail(ctx, MESHSYNC_E_STATE,
                        "another program runs this node; connectors run only in 'meshnode run'");
    }
    const int code = command_find(ctx, name, &at);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (action != CONNECTOR_DO_RESTART && at.state == CONNECTOR_STANDBY) {
        return cli_fail(
            ctx, MESHSYNC_E_STATE,
            "this node is a standby for %s; run 'meshnode connector %s' on the owner%s%.16s",
            at.label, action == CONNECTOR_DO_SKIP ? "skip" : "resync",
            at.owner[0] != '\0' ? ", " : "", at.owner);
    }
    meshsync_status status = connectors_act(at.label, action, &error);
    if (status == MESHSYNC_OK && action == CONNECTOR_DO_RETRY &&
        (at.state == CONNECTOR_FAILED || at.state == CONNECTOR_RETRYING)) {
        status = connectors_act(at.label, CONNECTOR_DO_RESTART, &error);
    }
    return status == MESHSYNC_OK ? print_result(ctx, "connector", at.label, doing)
                                 : cli_error(ctx, status, &error);
}

int cmd_connector_restart(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return command_act(ctx, argv[0], CONNECTOR_DO_RESTART, "restarting");
}

int cmd_connector_resync(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return command_act(ctx, argv[0], CONNECTOR_DO_RESYNC, "resyncing");
}

int cmd_connector_skip(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return command_act(ctx, argv[0], CONNECTOR_DO_SKIP, "skipping what holds up");
}

int cmd_connector_retry(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return command_act(ctx, argv[0], CONNECTOR_DO_RETRY, "retrying the dead letters of");
}

static void command_print_letter(struct cli_context *ctx, const json_t *letter)
{
    static const char *const details[] = {"collection", "key", "message"};
    if (ctx->json) {
        json_print(&ctx->io, letter);
        io_text(&ctx->io, "\n");
        return;
    }
    print_timestamp(ctx, (uint64_t)json_integer_value(json_object_get(letter, "time_ms")) << 16);
    io_printf(&ctx->io, " %s %s\n  reason: %s\n", json_text_at(letter, "connector"),
              json_text_at(letter, "id"), json_text_at(letter, "reason"));
    for (size_t i = 0; i < sizeof details / sizeof details[0]; i++) {
        const json_t *detail = json_object_get(letter, details[i]);
        if (!json_is_null(detail)) {
            io_printf(&ctx->io, "  %s: ", details[i]);
            json_print(&ctx->io, detail);
            io_text(&ctx->io, "\n");
        }
    }
}

/* Lists the letters of the named connector, or of all. ROLE/NAME also finds a removed one's. */
static int command_letters(struct cli_context *ctx, const char *name, struct connector_status *at,
                           struct letters *list)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    if (name == NULL || (ctx->space == NULL && strchr(name, '/') != NULL)) {
        (void)snprintf(at->label, sizeof at->label, "%s", name != NULL ? name : "");
        status = letters_list(ctx->node, name, list, &error);
    }
    if (status == MESHSYNC_OK && name != NULL && list->count == 0) {
        const int code = command_find(ctx, name, at);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
        status = letters_list(ctx->node, at->label, list, &error);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int cmd_connector_dead_letters(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct connector_status at = {.pid = 0};
    struct letters list = {.count = 0};
    int code = command_letters(ctx, argc > 0 ? argv[0] : NULL, &at, &list);
    meshsync_space_info info = {.size = sizeof info};
    char space_id[2 * sizeof info.id + 1];
    if (code == CLI_EXIT_DONE && ctx->space != NULL &&
        meshsync_space_get_info(ctx->space, &info, &error) != MESHSYNC_OK) {
        code = cli_error(ctx, error.status, &error);
    }
    (void)sodium_bin2hex(space_id, sizeof space_id, info.id, sizeof info.id);
    for (size_t i = 0; code == CLI_EXIT_DONE && i < list.count && !ctx->io.broken; i++) {
        json_t *letter = NULL;
        const meshsync_status status = letters_read(ctx->node, &list.items[i], &letter, &error);
        /* The connector may once have had a space that the client must not see. */
        if (letter != NULL &&
            (ctx->space == NULL || strcmp(json_text_at(letter, "space_id"), space_id) == 0)) {
            command_print_letter(ctx, letter);
        }
        json_decref(letter);
        code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    if (code == CLI_EXIT_DONE && list.count == 0 && !ctx->json) {
        io_text(&ctx->io, "no dead letters\n");
    }
    letters_fini(&list);
    return code;
}

int cmd_connector_discard(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct connector_status at = {.pid = 0};
    struct letters list = {.count = 0};
    const int code = command_letters(ctx, argv[0], &at, &list);
    const size_t count = list.count;
    const uint64_t until_us = count > 0 ? list.items[count - 1].time_us : 0;
    letters_fini(&list);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    size_t warnings = 0;
    meshsync_status status = letters_purge(ctx->node, at.label, until_us, &error);
    status =
        status == MESHSYNC_OK ? warnings_discard(ctx->node, at.label, &warnings, &error) : status;
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    (void)connectors_act(at.label, CONNECTOR_DO_DISCARD, &error); /* It need not be running. */
    if (ctx->json) {
        json_t *line =
            json_pack("{s:s,s:I}", "connector", at.label, "discarded", (json_int_t)count);
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_printf(&ctx->io, "discarded %zu dead letter%s of %s\n", count, plural_s(count), at.label);
    if (warnings > 0) {
        io_printf(&ctx->io, "discarded %zu warning%s\n", warnings, plural_s(warnings));
    }
    return CLI_EXIT_DONE;
}
