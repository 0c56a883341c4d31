/* SPDX-License-Identifier: Apache-2.0 */
/* The commands 'content info', 'verify', 'clean', 'pin' and 'unpin'. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/read_snapshot.h"
#include "files/bytes.h"
#include "files/links.h"
#include "files/progress.h"
#include "files/summary.h"
#include "lookup.h"
#include "print.h"
#include "tier/status.h"

/* Prints `line` if --json was given, and releases it. `good` is false if memory ran out. */
static int content_finish(struct cli_context *ctx, json_t *line, bool good)
{
    good = good && (!ctx->json || json_line(ctx, json_incref(line)));
    json_decref(line);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Returns {"count", "bytes"}. Without --json, it also prints both after `verb`. */
static json_t *content_totals(struct cli_context *ctx, const char *verb, uint64_t count,
                              uint64_t bytes)
{
    char text[2][32];
    if (!ctx->json) {
        io_printf(&ctx->io, "%s %s content%s (%s)\n", verb, group_digits(count, text[0]),
                  plural_s(count), show_bytes(bytes, text[1]));
    }
    return json_pack("{s:o,s:o}", "count", json_of_u64(count), "bytes", json_of_u64(bytes));
}

static int info_of_space(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_status totals = {.size = sizeof totals};
    meshsync_content_pin_info pin = {.size = sizeof pin};
    char after[sizeof pin.name] = "";
    char size[32];
    meshsync_status status = meshsync_content_get_status(ctx->space, &totals, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    json_t *line = json_object();
    bool good = summary_of_contents(ctx, &totals, line) &&
                cold_summary(ctx, ctx->space, "", line) &&
                json_put(line, "directory", json_of_bytes(meshsync_bytes_of(totals.directory))) &&
                json_put(line, "pins", json_array());
    if (!ctx->json && totals.bytes_max > 0) {
        io_printf(&ctx->io, "store: %s, limited to %s\n", totals.directory,
                  show_bytes(totals.bytes_max, size));
    }
    while (good &&
           (status = meshsync_content_pin_next(ctx->space, after, &pin, &error)) == MESHSYNC_OK) {
        memcpy(after, pin.name, sizeof after);
        if (!ctx->json) {
            io_printf(&ctx->io, "pin %s", pin.name);
        }
        json_t *item = content_totals(ctx, ":", pin.count, pin.bytes);
        good = json_array_append_new(json_object_get(line, "pins"), item) == 0 &&
               json_put(item, "name", json_string(pin.name));
    }
    if (good && status != MESHSYNC_E_END) {
        json_decref(line);
        return cli_error(ctx, status, &error);
    }
    return content_finish(ctx, line, good);
}

static int info_of_content(struct cli_context *ctx, const meshsync_value *value)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = ctx->running ? MESHSYNC_CONTENT_HOLDERS : 0};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_info info = {.size = sizeof info};
    char size[32];
    const meshsync_status status =
        meshsync_content_get_info(ctx->space, value, &options, &info, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    json_t *line = json_of_reference(value, false);
    bool good = json_put(line, "local_bytes", json_of_u64(info.local_bytes)) &&
                json_put(line, "complete", json_boolean(info.complete)) &&
                json_put(line, "holders", ctx->running ? json_array() : json_null());
    if (good && !ctx->json) {
        io_printf(&ctx->io, "id     %s\nsize   %s bytes\n",
                  json_string_value(json_object_get(line, "content")),
                  group_digits(info.bytes, size));
        io_printf(&ctx->io, "here   %s\n",
                  info.complete != 0 ? "complete" : show_bytes(info.local_bytes, size));
        io_text(&ctx->io, !ctx->running             ? "peers  unknown, because no node is running\n"
                          : info.holders_count == 0 ? "peers  no connected peer reports a copy\n"
                                                    : "");
    }
    for (uint32_t i = 0; good && i < info.holders_count; i++) {
        const meshsync_content_holder *holder = &info.holders[i];
        const bool retained = holder->holding == MESHSYNC_HOLDING_RETAINED;
        good = json_array_append_new(json_object_get(line, "holders"),
                                     json_pack("{s:o,s:b}", "id",
                                               json_of_hex(holder->device, sizeof holder->device),
                                               "retained", retained)) == 0;
        if (!ctx->json) {
            io_text(&ctx->io, "peer   ");
            print_hex(ctx, holder->device, 8);
            io_text(&ctx->io, retained ? " retains it\n" : " has it, but no rule keeps it there\n");
        }
    }
    return content_finish(ctx, line, good);
}

int cmd_content_info(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_space *space = NULL;
    struct owned_value reference;
    if (argc == 2 || (argc == 1 && cli_given(&ctx->args, CLI_OPT_AT))) {
        return cli_usage(ctx, argc == 2 ? "give a KEY too, or only SPACE"
                                        : "--at needs a COLLECTION and a KEY");
    }
    if (argc == 1) {
        const int code = find_space(ctx, argv[0], &space);
        return code == CLI_EXIT_DONE ? info_of_space(ctx) : code;
    }
    int code = bytes_find_reference(ctx, argv[1], argv[2], &reference);
    code = code == CLI_EXIT_DONE ? info_of_content(ctx, &reference.value) : code;
    owned_value_fini(&reference);
    return code;
}

/* Verifies or cleans a space's contents. */
static int content_maintain(struct cli_context *ctx, const char *name, bool cleans)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_report report = {.size = sizeof report};
    meshsync_space *space = NULL;
    struct progress progress;
    char count[32];
    int code = progress_begin(&progress, ctx, cleans ? "cleaning" : "verifying");
    code = code == CLI_EXIT_DONE ? find_space(ctx, name, &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    progress.options.flags |=
        cli_given(&ctx->args, CLI_OPT_CACHE) ? MESHSYNC_CONTENT_DROP_CACHE : 0;
    progress.options.flags |=
        cli_given(&ctx->args, CLI_OPT_REPLACED) ? MESHSYNC_CONTENT_DROP_REPLACED : 0;
    progress.options.flags |= cli_given(&ctx->args, CLI_OPT_OLD) ? MESHSYNC_CONTENT_DROP_OLD : 0;
    const meshsync_status status = (cleans ? meshsync_content_clean : meshsync_content_verify)(
        space, &progress.options, &report, &error);
    progress_clear(&progress);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (report.damaged > 0) {
        return cli_fail(ctx, MESHSYNC_E_STORE_CORRUPT,
                        "found %s damaged content%s; a running node fetches the wanted ones again, "
                        "and 'meshnode wait %s --content' waits for that",
                        group_digits(report.damaged, count), plural_s(report.damaged), name);
    }
    return content_finish(
        ctx, content_totals(ctx, cleans ? "removed" : "verified", report.count, report.bytes),
        true);
}

int cmd_content_verify(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return content_maintain(ctx, argv[0], false);
}

int cmd_content_clean(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return content_maintain(ctx, argv[0], true);
}

/* References that are copied, so that no snapshot stays open during the transfer. */
struct pin_list {
    meshsync_value *values; /* Owned, with their bytes. */
    size_t count, capacity;
    uint64_t bytes;
};

static meshsync_status pin_add(void *user, const meshsync_value *value)
{
    struct pin_list *list = user;
    struct owned_value copy;
    if (list->count == list->capacity) {
        meshsync_value *values = reallocarray(list->values, 2 * list->count + 16, sizeof *values);
        if (values == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        list->values = values;
        list->capacity = 2 * list->count + 16;
    }
    if (!owned_value_copy(&copy, value)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list->values[list->count++] = copy.value;
    list->bytes += value_length(value);
    return MESHSYNC_OK;
}

/* Adds the files of a KEY or of --prefix, and those that their symbolic links lead to. */
static int pin_scan(struct cli_context *ctx, struct links_selection *selection, const char *text,
                    enum key_use use)
{
    meshsync_collection_info info = {.size = sizeof info};
    struct reading reading;
    struct table_key key;
    int code = reading_open(&reading, ctx, ctx->args.argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_collection(&reading, selection->collection, &info);
    }
    if (code == CLI_EXIT_DONE) {
        code = reading_key(&reading, selection->collection, text, use, &key);
    }
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = links_select(&reading, selection, key.bytes, use);
        if (status != MESHSYNC_OK && (status != MESHSYNC_E_NOT_FOUND || use == KEY_PREFIX)) {
            code = reading_fail(&reading, status);
        }
    }
    reading_close(&reading);
    return code;
}

static int pin_select(struct cli_context *ctx, int argc, char **argv, struct pin_list *list)
{
    struct links_selection selection = {
        .collection = argv[2], .pin = argv[1], .add = pin_add, .user = list};
    int code = CLI_EXIT_DONE;
    if (argc == 3) {
        code = pin_scan(ctx, &selection, cli_text(&ctx->args, CLI_OPT_PREFIX), KEY_PREFIX);
    } else if (cli_given(&ctx->args, CLI_OPT_PREFIX)) {
        code = cli_usage(ctx, "--prefix cannot be combined with a KEY: give one or the other");
    }
    for (int i = 3; code == CLI_EXIT_DONE && i < argc; i++) {
        const size_t before = list->count;
        code = pin_scan(ctx, &selection, argv[i], KEY_WHOLE);
        if (code == CLI_EXIT_DONE && list->count == before) { /* The key may not be a path. */
            struct owned_value reference;
            code = bytes_find_reference(ctx, argv[2], argv[i], &reference);
            if (code == CLI_EXIT_DONE && pin_add(list, &reference.value) != MESHSYNC_OK) {
                code = no_memory(ctx);
            }
            owned_value_fini(&reference);
        }
    }
    if (selection.broken > 0) {
        cli_warn(ctx, "left out the symbolic links that lead to no file of the collection");
    }
    return code != CLI_EXIT_DONE || list->count > 0
               ? code
               : cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                          "nothing was pinned, because no selected key of '%s' holds a content",
                          argv[2]);
}

int cmd_content_pin(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct pin_list list = {.count = 0};
    struct progress progress;
    int code = progress_begin(&progress, ctx, "fetching");
    code = code == CLI_EXIT_DONE ? pin_select(ctx, argc, argv, &list) : code;
    if (code == CLI_EXIT_DONE) {
        meshsync_status status =
            meshsync_content_pin(ctx->space, argv[1], list.values, list.count, &error);
        if (status == MESHSYNC_OK) {
            status = meshsync_content_fetch(ctx->space, list.values, list.count,
                                            progress_options(&progress), &error);
            progress_clear(&progress);
            if (status != MESHSYNC_OK) {
                cli_warn(ctx, "the pin was made, so a running node keeps fetching its files");
            }
        }
        code = progress_end(&progress, status, &error);
    }
    for (size_t i = 0; i < list.count; i++) {
        free((void *)(uintptr_t)list.values[i].bytes.data);
    }
    free(list.values);
    return code == CLI_EXIT_DONE
               ? content_finish(ctx, content_totals(ctx, "pinned", list.count, list.bytes), true)
               : code;
}

int cmd_content_unpin(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_content_unpin(space, argv[1], &error);
    return status == MESHSYNC_OK ? print_result(ctx, "unpinned", argv[1], "unpinned")
                                 : cli_error(ctx, status, &error);
}
