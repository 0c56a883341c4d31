/* SPDX-License-Identifier: Apache-2.0 */
/* Fails a response that shows a value which cannot be read as a row. It looks at the lines, because
 * a command also reads rows that belong to other pages. */
#include "commands.h"
#include "http/request.h"
#include "http/server.h"

bool http_accepts_unreadable(const struct cli_context *ctx)
{
    return http_is_request(ctx) && ((const struct request *)ctx->io.self)->accepts_unreadable;
}

/* Returns the first "error" of a line, or of the values that it lists, or NULL. */
static const json_t *unreadable_find(const json_t *line)
{
    static const char *const names[] = {"before", "after", "ops", "siblings"};
    const json_t *error = json_object_get(line, "error");
    for (size_t i = 0; error == NULL && i < sizeof names / sizeof *names; i++) {
        const json_t *member = json_object_get(line, names[i]);
        error = json_object_get(member, "error");
        for (size_t k = 0; error == NULL && k < json_array_size(member); k++) {
            error = json_object_get(json_array_get(member, k), "error");
        }
    }
    return error;
}

void unreadable_note(struct request *request, json_t *line)
{
    const struct cli_command *command = request->ctx.command;
    const bool shows_rows = command->handler == cmd_get || command->handler == cmd_mget ||
                            command->handler == cmd_scan || command->handler == cmd_history ||
                            command->handler == cmd_conflicts || command->handler == cmd_diff;
    if (shows_rows && !request->accepts_unreadable && request->unreadable == NULL &&
        unreadable_find(line) != NULL) {
        request->unreadable = json_incref(line);
    }
}

void unreadable_end(struct request *request)
{
    if (request->unreadable != NULL && request->code == CLI_EXIT_DONE) {
        const char *cause = json_string_value(unreadable_find(request->unreadable));
        request->code = cli_fail(&request->ctx, MESHSYNC_E_TYPE,
                                 "%s; to get the other values as well, send the header "
                                 "Meshsync-Accept-Unreadable: 1",
                                 cause != NULL ? cause : "a value cannot be read as a row");
    }
    json_decref(request->unreadable);
    request->unreadable = NULL;
}
