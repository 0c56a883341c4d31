/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that set and show a collection's rules, and list the values that break them. */
#include "ml/rules.h"

#include <stdlib.h>
#include <string.h>

#include "commands/read_snapshot.h"
#include "input.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

const char rules_details[] =
    "FILE holds a JSON Schema, or is - for standard input. The schema {} removes the rules.\n"
    "Local writes that break the rules are refused. Such values from other nodes are stored\n"
    "but hidden; see 'meshnode quarantine'. Without FILE, prints the rules, or {} if there\n"
    "are none. Example:\n"
    "  {\"required\": [\"carrier\"], \"properties\": {\"distance\": {\"minimum\": 0}}}\n";

const char quarantine_details[] =
    "Prints the key, the reason and the writing device. Exits with code 1 if there are any.\n"
    "To end a quarantine, overwrite or delete the value, undo the write, or relax the rules.\n";

bool cmd_rules_reads(const struct cli_context *ctx)
{
    return ctx->command->handler == cmd_rules && ctx->args.argc == 2;
}

bool rules_refused(int32_t reason)
{
    return reason == MESHSYNC_REASON_RULES_BROKEN || reason == MESHSYNC_REASON_NOT_A_NUMBER;
}

bool rules_hide(meshsync_snapshot *snapshot, const char *collection, const meshsync_path *path)
{
    meshsync_entry entry;
    const bool stored =
        meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, NULL) == MESHSYNC_OK &&
        meshsync_get(snapshot, collection, path, &entry, NULL) == MESHSYNC_OK;
    return meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_APPLY, NULL) == MESHSYNC_OK &&
           stored;
}

static int rules_print(struct cli_context *ctx, const char *collection, meshsync_bytes text)
{
    struct json_syntax_error problem;
    json_t *rules = json_read((const char *)text.data, text.len, &problem);
    if (rules == NULL) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "the stored rules are malformed and have no effect (%s); set them again",
                        problem.message);
    }
    if (ctx->json) {
        return json_line(ctx, json_pack("{ssso}", "collection", collection, "rules", rules))
                   ? CLI_EXIT_DONE
                   : no_memory(ctx);
    }
    char *indented = json_text(rules, JSON_INDENTED);
    json_decref(rules);
    if (indented == NULL) {
        return no_memory(ctx);
    }
    io_text(&ctx->io, indented);
    io_text(&ctx->io, "\n");
    free(indented);
    return CLI_EXIT_DONE;
}

static int rules_show(struct reading *reading, const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    char *text = calloc(1, MESHSYNC_RULES_COPY_BYTES_MAX);
    if (text == NULL) {
        return no_memory(reading->ctx);
    }
    const meshsync_status status =
        meshsync_rules_copy(reading->snapshot, collection, text, &reading->error);
    int code = status == MESHSYNC_OK            ? CLI_EXIT_DONE
               : status == MESHSYNC_E_NOT_FOUND ? reading_collection(reading, collection, &info)
                                                : reading_fail(reading, status);
    if (code == CLI_EXIT_DONE) {
        code = rules_print(reading->ctx, collection,
                           meshsync_bytes_of(status == MESHSYNC_OK ? text : "{}"));
    }
    free(text);
    return code;
}

void rules_warn(struct cli_context *ctx, const char *collection)
{
    char lines[MESHSYNC_RULES_REVIEW_BYTES_MAX] = "";
    meshsync_error error;
    if (meshsync_rules_review(ctx->space, collection, lines, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "the rules were not checked for mistakes: %s", error.message);
    }
    for (const char *line = lines, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        cli_warn(ctx, "%.*s", (int)(end - line), line);
    }
}

static int rules_store(struct cli_context *ctx, const char *collection, const char *text,
                       size_t len)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    if (len == 0 || strlen(text) != len) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "the file %s; expected a JSON Schema, or {} to remove the rules",
                        len == 0 ? "is empty" : "contains a zero byte");
    }
    const int32_t force = cli_given(&ctx->args, CLI_OPT_FORCE_RULES);
    const meshsync_status status = meshsync_rules_set(ctx->space, collection, text, force, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (meshsync_collection_find(ctx->space, collection, &info, NULL) == MESHSYNC_E_NOT_FOUND) {
        cli_warn(ctx, "there is no collection '%s' yet; the rules apply once it exists",
                 collection);
    }
    rules_warn(ctx, collection);
    return ctx->json ? rules_print(ctx, collection, meshsync_bytes_of(text)) : CLI_EXIT_DONE;
}

int cmd_rules(struct cli_context *ctx, int argc, char **argv)
{
    if (argc == 2 &&
        (cli_given(&ctx->args, CLI_OPT_FORCE_RULES) || cli_given(&ctx->args, CLI_OPT_ENCODING))) {
        return cli_usage(ctx, "--force and --encoding need a FILE with the new rules");
    }
    if (argc == 2) {
        struct reading reading;
        int code = reading_open(&reading, ctx, argv[0]);
        code = code == CLI_EXIT_DONE ? rules_show(&reading, argv[1]) : code;
        reading_close(&reading);
        return code;
    }
    if (cli_given(&ctx->args, CLI_OPT_AT)) {
        return cli_usage(ctx, "--at only shows earlier rules; omit it or FILE");
    }
    meshsync_space *space = NULL;
    char *text = NULL;
    size_t len = 0;
    int code = find_space(ctx, argv[0], &space);
    /* Read past the limit of the rules, so that the library explains it. */
    code = code == CLI_EXIT_DONE ? read_text(ctx, MESHSYNC_VALUE_BYTES_MAX, &text, &len) : code;
    code = code == CLI_EXIT_DONE ? rules_store(ctx, argv[1], text, len) : code;
    free(text);
    return code;
}

/* Returns false if memory runs out. */
static bool quarantine_print(struct reading *reading, const char *collection, meshsync_bytes path,
                             const meshsync_sibling *bad, const char *reason)
{
    struct cli_context *ctx = reading->ctx;
    struct table_key text;
    struct shown_row shown;
    const meshsync_bytes key = key_text(&reading->tables, collection, path, &text);
    if (!ctx->json) {
        print_bytes(ctx, key);
        io_printf(&ctx->io, "\t%s\tdevice ", reason);
        print_hex(ctx, bad->device, 4);
        io_text(&ctx->io, "\n");
        return true;
    }
    json_t *line = json_object();
    bool good = json_put(line, "key", json_of_bytes(key)) &&
                json_put(line, "field", json_of_parts(path, 1)) &&
                json_put(line, "reason", json_of_bytes(meshsync_bytes_of(reason))) &&
                json_put(line, "device", json_of_hex(bad->device, sizeof bad->device)) &&
                json_put(line, "hlc", json_of_hlc(bad->hlc)) && json_set_value(line, &bad->value);
    show_written(&reading->tables, collection, path, bad, &shown);
    good = shown_set(line, &shown) && good && json_line(ctx, json_incref(line));
    json_decref(line);
    return good;
}

static int quarantine_list(struct reading *reading, const char *collection, uint64_t limit)
{
    meshsync_error *error = &reading->error;
    meshsync_scan *scan = NULL; /* It closes with the snapshot. */
    meshsync_entry entry;
    uint64_t count = 0;
    meshsync_status status =
        meshsync_quarantine_open(reading->snapshot, collection, NULL, &scan, error);
    while (status == MESHSYNC_OK && count < limit && io_alive(&reading->ctx->io) &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        const meshsync_bytes path = {memcpy(bytes, entry.key.data, entry.key.len), entry.key.len};
        meshsync_sibling bad;
        status = meshsync_sibling_at(reading->snapshot, entry.siblings_count - 1, &bad, error);
        if (status == MESHSYNC_OK &&
            !quarantine_print(reading, collection, path, &bad, meshsync_scan_reason(scan))) {
            return no_memory(reading->ctx);
        }
        count += 1;
        meshsync_snapshot_release(reading->snapshot);
    }
    return status != MESHSYNC_OK && status != MESHSYNC_E_END ? reading_fail(reading, status)
           : count > 0                                       ? CLI_EXIT_NEGATIVE
                                                             : CLI_EXIT_DONE;
}

int cmd_quarantine(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *given = cli_text(&ctx->args, CLI_OPT_LIMIT);
    meshsync_collection_info info = {.size = sizeof info};
    struct reading reading;
    uint64_t limit = UINT64_MAX;
    if (given != NULL && (!parse_u64(given, UINT64_MAX, &limit) || limit == 0)) {
        return cli_usage(ctx, "--limit takes a positive integer, not '%s'", given);
    }
    int code = reading_open(&reading, ctx, argv[0]);
    code = code == CLI_EXIT_DONE ? reading_collection(&reading, argv[1], &info) : code;
    code = code == CLI_EXIT_NEGATIVE ? CLI_EXIT_USAGE : code; /* A wrong name is not bad data. */
    code = code == CLI_EXIT_DONE ? quarantine_list(&reading, argv[1], limit) : code;
    reading_close(&reading);
    return code;
}
