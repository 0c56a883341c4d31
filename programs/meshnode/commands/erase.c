/* SPDX-License-Identifier: Apache-2.0 */
/* The 'erase' command, which permanently removes the current and past values of keys. */
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "commands.h"
#include "commands/space_storage.h"
#include "connect/letters_erase.h"
#include "lookup.h"
#include "ml/dependents.h"
#include "print.h"
#include "tables/tables.h"

static const char *erase_holder(int32_t held_by)
{
    switch (held_by) {
    case MESHSYNC_HELD_BY_STORAGE: return "storage";
    case MESHSYNC_HELD_BY_READER: return "reader";
    case MESHSYNC_HELD_BY_DAMAGED_FILE: return "damaged";
    case MESHSYNC_HELD_BY_COPY: return "copy";
    default: return "administrator";
    }
}

static json_t *erase_json(const meshsync_erase_report *report, const struct dependents *copies)
{
    const bool held = report->held_by != MESHSYNC_HELD_BY_NOTHING;
    json_t *line = json_object();
    bool good = json_put(line, "values", json_of_u64(report->values)) &&
                json_put(line, "version",
                         report->version.len > 0 ? json_of_token(&report->version) : json_null()) &&
                json_put(line, "held_by",
                         held ? json_string(erase_holder(report->held_by)) : json_null()) &&
                json_put(line, "copies", json_incref(copies->list)) &&
                json_put(line, "searched_all", json_boolean(!copies->is_partial)) &&
                (!held || report->held_by >= MESHSYNC_HELD_BY_READER ||
                 json_put(line, "device", json_of_hex(report->device, sizeof report->device))) &&
                (report->name[0] == '\0' ||
                 json_put(line, "name", json_of_bytes(meshsync_bytes_of(report->name))));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void erase_print(struct cli_context *ctx, const meshsync_erase_report *report)
{
    char number[32];
    if (report->held_by == MESHSYNC_HELD_BY_STORAGE) {
        io_text(&ctx->io, "erased here, but the storage awaits device ");
        print_hex(ctx, report->device, 8);
        io_text(&ctx->io, "; " STORAGE_ERASURE_REMEDY "\n");
    } else if (report->held_by == MESHSYNC_HELD_BY_READER) {
        io_text(&ctx->io, "erased, but the data file keeps the bytes for a program that still "
                          "reads an earlier snapshot; end that read, and run 'erase SPACE'\n");
    } else if (report->held_by == MESHSYNC_HELD_BY_DAMAGED_FILE) {
        io_text(&ctx->io, "erased, but ");
        print_bytes(ctx, meshsync_bytes_of(report->name));
        io_text(&ctx->io, " in the node's folder may hold the values; delete it once your data is "
                          "back\n");
    } else if (report->held_by == MESHSYNC_HELD_BY_COPY) {
        io_text(&ctx->io, "erased, but the listed copies remain; remove them, or accept them with "
                          "--dismiss\n");
    } else if (report->held_by != MESHSYNC_HELD_BY_NOTHING) {
        io_text(&ctx->io, "deleted; the values will be erased once administrator ");
        print_hex(ctx, report->device, 4);
        io_text(&ctx->io, report->name[0] != '\0' ? " " : "");
        print_bytes(ctx, meshsync_bytes_of(report->name));
        io_text(&ctx->io, " has confirmed the erasure, which happens when its node syncs\n");
    } else if (report->version.len == 0) {
        io_text(&ctx->io, "all erasures known to this node are complete here; devices that have "
                          "not synced since still have the data\n"
                          "copies under other keys are listed only by the node that erased\n");
    } else {
        io_printf(&ctx->io, "%s %s erased here; other nodes follow when they sync\n",
                  group_digits(report->values, number), report->values == 1 ? "value" : "values");
    }
}

static uint64_t erase_flags(const struct cli_args *args)
{
    return (cli_given(args, CLI_OPT_IF_PRESENT) ? (uint64_t)MESHSYNC_ERASE_IF_PRESENT : 0) |
           (cli_given(args, CLI_OPT_ONLY_HERE) ? (uint64_t)MESHSYNC_ERASE_ONLY_HERE : 0);
}

static int erase_run(struct cli_context *ctx, const char *name, const meshsync_erasure *erasure)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    int code = find_space(ctx, name, &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    struct dependents copies = {.ctx = ctx};
    const meshsync_status status = dependents_erase(ctx, erasure, &copies, &report, &error);
    dependents_warn(&copies);
    if (status != MESHSYNC_OK && meshsync_error_reason(&error) == MESHSYNC_REASON_NO_MATCH) {
        const meshsync_error cause = error;
        (void)msy_fail_from(&error, status, &cause, "%.225s, or add --if-present", cause.message);
    }
    if (status != MESHSYNC_OK) {
        ctx->error_members =
            json_array_size(copies.list) > 0 ? json_pack("{sO}", "copies", copies.list) : NULL;
        code = cli_error(ctx, status, &error);
        json_decref(ctx->error_members);
        ctx->error_members = NULL;
        json_decref(copies.list);
        return code;
    }
    if (space_storage_exists(space)) {
        cli_warn(ctx,
                 "the owner of the storage must delete any backups, snapshots and replicas of it");
    }
    code = letters_erase(ctx);
    if (code == CLI_EXIT_DONE && report.held_by != MESHSYNC_HELD_BY_NOTHING) {
        code = CLI_EXIT_NEGATIVE;
    }
    if (!ctx->json) {
        erase_print(ctx, &report);
    } else if (!json_line(ctx, erase_json(&report, &copies))) {
        code = no_memory(ctx);
    }
    json_decref(copies.list);
    return code;
}

struct erase_stored {
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
};

static bool erase_parse_hex(const char *text, struct erase_stored *stored, meshsync_path *path)
{
    size_t used = 0;
    *path = (meshsync_path){stored->parts, 0};
    do {
        const size_t digits = strcspn(text, ".");
        if (path->parts_count == MESHSYNC_PATH_PARTS_MAX ||
            sodium_hex2bin(stored->bytes + used, sizeof stored->bytes - used, text, digits, NULL,
                           NULL, NULL) != 0) {
            return false;
        }
        stored->parts[path->parts_count++] = (meshsync_bytes){stored->bytes + used, digits / 2};
        used += digits / 2;
        text += digits;
    } while (*text++ != '\0');
    return true;
}

static int erase_hex(struct cli_context *ctx, size_t count, char **argv)
{
    struct erase_stored *stored = calloc(count, sizeof *stored);
    meshsync_path *paths = calloc(count, sizeof *paths);
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = argv[1],
                                      .paths = paths,
                                      .paths_count = count,
                                      .why = cli_text(&ctx->args, CLI_OPT_WHY),
                                      .flags = erase_flags(&ctx->args)};
    const bool allocated = stored != NULL && paths != NULL;
    int code = allocated ? CLI_EXIT_DONE : no_memory(ctx);
    for (size_t i = 0; allocated && i < count && code == CLI_EXIT_DONE; i++) {
        if (!erase_parse_hex(argv[2 + i], &stored[i], &paths[i])) {
            code = cli_usage(ctx, "--hex: '%.64s' is not a path in hex, such as 6b or 6b.66",
                             argv[2 + i]);
        }
    }
    code = code == CLI_EXIT_DONE ? erase_run(ctx, argv[0], &erasure) : code;
    free(paths);
    free(stored);
    return code;
}

/* A file with a long path is stored under a shorter key. */
static void erase_long_path(const char *text, struct table_key *key)
{
    size_t len = 0;
    if (key->bytes.len > MESHSYNC_FILE_KEY_BYTES_MAX && strchr(text, '/') != NULL &&
        meshsync_file_key(text, key->room, &len, NULL) == MESHSYNC_OK) {
        key->bytes = (meshsync_bytes){key->room, len};
    }
}

/* A drop also removes the type of the key, so an earlier version must tell it. */
static meshsync_status erase_open_keys(struct tables *tables, const char *collection)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_status status =
        meshsync_erasure_key_version(tables->space, collection, version, &tables->error);
    return status == MESHSYNC_OK && version[0] != '\0'
               ? meshsync_snapshot_open_at(tables->space, version, &tables->snapshot,
                                           &tables->error)
               : status;
}

/* Erases every combination of a key and a field path. */
static int erase_keys(struct cli_context *ctx, size_t keys_count, char **argv,
                      struct field_path *fields, size_t fields_count)
{
    const size_t count = keys_count * fields_count;
    size_t parts_count = 0;
    for (size_t i = 0; i < fields_count; i++) {
        parts_count += fields[i].count;
    }
    meshsync_path *paths = (meshsync_path *)calloc(count, sizeof *paths);
    meshsync_bytes *parts = (meshsync_bytes *)calloc(keys_count * parts_count, sizeof *parts);
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = argv[1],
                                      .paths = paths,
                                      .paths_count = count,
                                      .why = cli_text(&ctx->args, CLI_OPT_WHY),
                                      .flags = erase_flags(&ctx->args)};
    struct table_key *keys = calloc(keys_count, sizeof *keys);
    meshsync_space *space = NULL;
    const bool allocated = paths != NULL && parts != NULL && keys != NULL;
    int code = allocated ? find_space(ctx, argv[0], &space) : no_memory(ctx);
    struct tables tables = {.space = space};
    meshsync_status status =
        code == CLI_EXIT_DONE ? erase_open_keys(&tables, argv[1]) : MESHSYNC_OK;
    for (size_t i = 0; i < keys_count && code == CLI_EXIT_DONE && status == MESHSYNC_OK; i++) {
        status = key_from_text(&tables, argv[1], cli_bytes(&ctx->args, argv[2 + i]), KEY_WHOLE,
                               &keys[i]);
        erase_long_path(argv[2 + i], &keys[i]);
    }
    code = status == MESHSYNC_OK ? code : cli_error(ctx, status, &tables.error);
    for (size_t i = 0; i < fields_count && code == CLI_EXIT_DONE; i++) {
        code = tables_field(&tables, argv[1], false, &fields[i]) == NULL ? code : no_memory(ctx);
    }
    tables_close(&tables);
    meshsync_snapshot_close(tables.snapshot);
    meshsync_bytes *own = parts;
    for (size_t i = 0; i < count && allocated; i++) {
        const struct field_path *below = &fields[i % fields_count];
        memcpy(own, below->parts, below->count * sizeof *own);
        own[0] = keys[i / fields_count].bytes;
        paths[i] = (meshsync_path){own, below->count};
        own += below->count;
    }
    code = code == CLI_EXIT_DONE ? erase_run(ctx, argv[0], &erasure) : code;
    free(keys);
    free(parts);
    free(paths);
    return code;
}

int cmd_erase(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args *args = &ctx->args;
    if (argc == 1 && !cli_given(args, CLI_OPT_HEX) && !cli_given(args, CLI_OPT_FIELD) &&
        !cli_given(args, CLI_OPT_WHY) && erase_flags(args) == 0) {
        return erase_run(ctx, argv[0], NULL);
    }
    if (cli_given(args, CLI_OPT_DISMISS)) {
        return cli_usage(ctx, "--dismiss takes only the space");
    }
    if (argc < 3) {
        return cli_usage(ctx, "too few arguments: give the collection and the keys to erase");
    }
    if (cli_given(args, CLI_OPT_HEX)) {
        return cli_given(args, CLI_OPT_FIELD)
                   ? cli_usage(ctx, "--hex and --field do not combine: write KEY.FIELD in hex")
                   : erase_hex(ctx, (size_t)argc - 2, argv);
    }
    struct field_path *fields = calloc(CLI_GIVEN_MAX, sizeof *fields);
    if (fields == NULL) {
        return no_memory(ctx);
    }
    const char *problem = NULL;
    int count = 0;
    do { /* Without --field, the only path is the key itself. */
        const char *field = cli_text_at(args, CLI_OPT_FIELD, count);
        field_path_init(&fields[count], meshsync_bytes_of(argv[2]));
        problem =
            field != NULL ? field_path_add_dotted(&fields[count], field, strlen(field)) : NULL;
        count++;
    } while (problem == NULL && cli_text_at(args, CLI_OPT_FIELD, count) != NULL);
    const int code = problem != NULL
                         ? cli_usage(ctx, "--field: %s", problem)
                         : erase_keys(ctx, (size_t)argc - 2, argv, fields, (size_t)count);
    for (int i = 0; i < count; i++) {
        field_path_fini(&fields[i]);
    }
    free(fields);
    return code;
}
