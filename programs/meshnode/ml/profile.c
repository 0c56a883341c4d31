/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the rows or published profiles that 'profile' and 'drift' name, and publishes profiles. */
#include "ml/profile.h"

#include "commit.h"
#include "http/server.h"
#include "lookup.h"
#include "ml/interrupt.h"
#include "ml/profile_output.h"
#include "tables/tables.h"

#include <stdlib.h>
#include <string.h>

#define SOURCE_DETAILS                                                                             \
    "A SOURCE is SPACE/COLLECTION for rows, SPACE/COLLECTION/KEY for a published\n"                \
    "profile, or SPACE/COLLECTION/PREFIX* to merge several. Append @VERSION to read\n"             \
    "a tag or an earlier version. A backslash quotes /, @ and * in names.\n"

const char profile_details[] =
    SOURCE_DETAILS "With COLLECTION, the first argument is the name of a space.\n"
                   "A profile is not anonymous: it contains extremes and some of the values.\n";
const char drift_details[] = SOURCE_DETAILS
    "The exit code is 1 if a column has drifted or could not be judged.\n"
    "Nulls, outliers or placeholders in a few percent of the rows are drift, unless\n"
    "you give a --threshold above their share.\n"
    "\"too few rows\" means that only a distance above the margin can be detected: use\n"
    "more rows, or raise --threshold. If a profile is too coarse, compare the rows.\n";

struct source {
    char *memory;      /* Owned, or NULL. */
    const char *space; /* NULL for the space of an HTTP request. */
    const char *collection;
    const char *key; /* NULL for rows. */
    const char *version;
    bool is_prefix;
};

struct column_list {
    char *memory; /* Owned, or NULL. */
    const char *names[MESHSYNC_PROFILE_COLUMNS_MAX];
    size_t count;
};

struct profiling {
    struct cli_context *ctx;
    struct source sources[2]; /* For 'profile', the second is the target of --publish. */
    meshsync_profile *profiles[2];
    meshsync_profile_options options;
    struct column_list columns;
    struct column_list embeddings;
    meshsync_error error;
};

/* Removes one name from the start of *text, and unquotes it in place. *stop receives the character
 * of `stops` that ended the name, or 0. */
static char *split_name(char **text, const char *stops, char *stop)
{
    char *name = *text;
    char *in = name;
    char *out = name;
    while (strchr(stops, *in) == NULL) {
        in += in[0] == '\\' && in[1] != '\0';
        *out++ = *in++;
    }
    *stop = *in;
    *text = in + (*in != '\0');
    *out = '\0';
    return name;
}

static int source_parse(struct cli_context *ctx, const char *text, struct source *source)
{
    char *rest = source->memory = strdup(text);
    char stop = '\0';
    if (rest == NULL) {
        return no_memory(ctx);
    }
    /* A request has its space in the path, where the token's scope is checked. */
    const bool scoped = http_is_request(ctx);
    source->space = scoped ? NULL : split_name(&rest, "/", &stop);
    source->collection = split_name(&rest, "/@", &stop);
    source->key = stop == '/' ? split_name(&rest, "*@", &stop) : NULL;
    source->is_prefix = stop == '*';
    const bool bad_key = source->is_prefix ? split_name(&rest, "@", &stop)[0] != '\0'
                                           : source->key != NULL && source->key[0] == '\0';
    source->version = stop == '@' ? rest : NULL;
    if (bad_key || (!scoped && source->space[0] == '\0') || source->collection[0] == '\0' ||
        (stop == '@' && rest[0] == '\0')) {
        return cli_usage(ctx, "expected %sCOLLECTION[/KEY][@VERSION], not \"%s\"",
                         scoped ? "" : "SPACE/", text);
    }
    return CLI_EXIT_DONE;
}

static int column_list_parse(struct cli_context *ctx, const char *option, const char *text,
                             struct column_list *list)
{
    if (text != NULL && (list->memory = strdup(text)) == NULL) {
        return no_memory(ctx);
    }
    char *rest = list->memory;
    for (char stop = ','; text != NULL && stop == ',';) {
        if (list->count == MESHSYNC_PROFILE_COLUMNS_MAX) {
            return cli_usage(ctx, "%s takes at most %d names", option,
                             MESHSYNC_PROFILE_COLUMNS_MAX);
        }
        list->names[list->count++] = split_name(&rest, ",", &stop);
    }
    return CLI_EXIT_DONE;
}

static int profiling_init(struct profiling *run, struct cli_context *ctx, const char *embeddings)
{
    *run = (struct profiling){.ctx = ctx};
    int code = column_list_parse(ctx, "--columns", cli_text(&ctx->args, CLI_OPT_ONLY_COLUMNS),
                                 &run->columns);
    if (code == CLI_EXIT_DONE) {
        code = column_list_parse(ctx, "--embeddings", embeddings, &run->embeddings);
    }
    run->options = (meshsync_profile_options){.size = sizeof run->options,
                                              .columns = run->columns.names,
                                              .columns_count = run->columns.count,
                                              .missing_ok = 1,
                                              .interrupt = io_interrupted,
                                              .user = &ctx->io,
                                              .embeddings = run->embeddings.names,
                                              .embeddings_count = run->embeddings.count};
    return code;
}

static void profiling_fini(struct profiling *run)
{
    for (size_t i = 0; i < 2; i++) {
        meshsync_profile_free(run->profiles[i]);
        free(run->sources[i].memory);
    }
    free(run->columns.memory);
    free(run->embeddings.memory);
}

static int profiling_check(struct profiling *run, meshsync_status status)
{
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(run->ctx, status, &run->error);
}

static int profiling_merge_entry(struct profiling *run, const meshsync_entry *entry,
                                 meshsync_profile *sum)
{
    const meshsync_bytes none = {NULL, 0};
    meshsync_profile *one = NULL;
    meshsync_status status = meshsync_profile_unpack(
        entry->value.type == MESHSYNC_VALUE_BYTES ? entry->value.bytes : none, &one, &run->error);
    status = status == MESHSYNC_OK ? meshsync_profile_merge(sum, one, &run->error) : status;
    meshsync_profile_free(one);
    return status == MESHSYNC_OK
               ? CLI_EXIT_DONE
               : cli_fail(run->ctx, status, "key \"%.*s\": %s", (int)entry->key.len,
                          (const char *)entry->key.data, run->error.message);
}

static int profiling_read_published(struct profiling *run, const struct source *source,
                                    meshsync_snapshot *snapshot, meshsync_profile **sum)
{
    const meshsync_scan_options options = {
        .size = sizeof options,
        .prefix = {(const uint8_t *)source->key, strlen(source->key)},
        .limit = source->is_prefix ? 0 : 1};
    meshsync_scan *scan = NULL; /* It closes with the snapshot. */
    bool found = false;
    meshsync_status status = meshsync_profile_new(&run->options, sum, &run->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, source->collection, &options, &scan, &run->error);
    }
    while (status == MESHSYNC_OK) {
        meshsync_entry entry;
        size_t count = 0;
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_take(scan, &entry, 1, &count, &run->error);
        if (status == MESHSYNC_OK && (source->is_prefix || entry.key.len == options.prefix.len)) {
            const int code = profiling_merge_entry(run, &entry, *sum);
            if (code != CLI_EXIT_DONE) {
                return code;
            }
            found = true;
        }
    }
    if (status != MESHSYNC_E_END) {
        return profiling_check(run, status);
    }
    return found ? CLI_EXIT_DONE
                 : cli_fail(run->ctx, MESHSYNC_E_NOT_FOUND,
                            "%s has no key \"%s%s\"; store a profile with 'profile --publish'",
                            source->collection, source->key, source->is_prefix ? "*" : "");
}

static int profiling_read(struct profiling *run, const struct source *source,
                          meshsync_profile **profile)
{
    meshsync_space *space = run->ctx->space;
    meshsync_snapshot *snapshot = NULL;
    int code = source->space == NULL ? CLI_EXIT_DONE : find_space(run->ctx, source->space, &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    code = profiling_check(
        run, source->version == NULL
                 ? meshsync_snapshot_open(space, &snapshot, &run->error)
                 : meshsync_snapshot_open_at(space, source->version, &snapshot, &run->error));
    if (code == CLI_EXIT_DONE && source->key != NULL) {
        code = profiling_read_published(run, source, snapshot, profile);
    } else if (code == CLI_EXIT_DONE) {
        code = profiling_check(run, meshsync_profile_take(space, snapshot, source->collection,
                                                          &run->options, profile, &run->error));
    }
    meshsync_snapshot_close(snapshot);
    return code;
}

static bool profile_has(const meshsync_profile *profile, const char *column)
{
    const char *name = NULL;
    for (size_t i = 0; (name = meshsync_profile_name_at(profile, i)) != NULL; i++) {
        if (strcmp(name, column) == 0) {
            return true;
        }
    }
    return false;
}

/* Reads the first `count` sources. A selected column must exist in at least one. */
static int profiling_read_all(struct profiling *run, size_t count)
{
    int code = CLI_EXIT_DONE;
    for (size_t i = 0; i < count && code == CLI_EXIT_DONE; i++) {
        code = profiling_read(run, &run->sources[i], &run->profiles[i]);
    }
    const size_t selected = run->columns.count;
    for (size_t i = 0; i < selected + run->embeddings.count && code == CLI_EXIT_DONE; i++) {
        const char *name =
            i < selected ? run->columns.names[i] : run->embeddings.names[i - selected];
        if (!profile_has(run->profiles[0], name) && !profile_has(run->profiles[1], name)) {
            code = cli_usage(run->ctx, "there is no column \"%s\"; omit %s to see all", name,
                             i < selected ? "--columns" : "--embeddings");
        }
    }
    return code;
}

static int profiling_store(struct profiling *run, meshsync_space *space, meshsync_bytes bytes)
{
    const struct source *target = &run->sources[1];
    const meshsync_bytes key = {(const uint8_t *)target->key, strlen(target->key)};
    const meshsync_path path = {&key, 1};
    const meshsync_value value = {.type = MESHSYNC_VALUE_BYTES, .bytes = bytes};
    const struct write_ack ack = {.ack = MESHSYNC_ACK_DURABLE};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_txn *txn = NULL;
    meshsync_token version;
    meshsync_status status =
        meshsync_collection_find(space, target->collection, &info, &run->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_collection_ensure(space, target->collection, MESHSYNC_REGISTER,
                                            MESHSYNC_VIEW_LWW, NULL, 0, &run->error);
    }
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, &run->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, target->collection, &path, &value, NULL, &run->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return profiling_check(run, status);
    }
    return commit_only(run->ctx, txn, &ack, &version);
}

/* A profile among the rows of a table would break the programs that read them. */
static int profiling_check_target(struct profiling *run, meshsync_space *space)
{
    struct tables tables = {.space = space};
    const struct open_table *table = tables_find(&tables, run->sources[1].collection);
    int code =
        table == NULL ? cli_error(run->ctx, tables.error.status, &tables.error) : CLI_EXIT_DONE;
    if (table != NULL && (table->has_columns || table->typed)) {
        code = cli_usage(run->ctx, "%s has columns; --publish needs a collection without them",
                         table->name);
    }
    tables_close(&tables);
    return code;
}

static int profiling_publish(struct profiling *run)
{
    meshsync_space *space = NULL;
    size_t len = MESHSYNC_VALUE_BYTES_MAX;
    uint8_t *bytes = malloc(len);
    int code =
        bytes == NULL ? no_memory(run->ctx) : find_space(run->ctx, run->sources[1].space, &space);
    code = code == CLI_EXIT_DONE ? profiling_check_target(run, space) : code;
    if (code == CLI_EXIT_DONE &&
        meshsync_profile_pack(run->profiles[0], bytes, &len, NULL) != MESHSYNC_OK) {
        code = cli_fail(run->ctx, MESHSYNC_E_LIMIT,
                        "the profile has %zu bytes, too many for one value; select fewer --columns",
                        len);
    }
    code = code == CLI_EXIT_DONE ? profiling_store(run, space, (meshsync_bytes){bytes, len}) : code;
    free(bytes);
    return code;
}

static int profile_arguments(struct profiling *run, int argc, char **argv)
{
    struct cli_context *ctx = run->ctx;
    struct source *source = &run->sources[0];
    struct source *target = &run->sources[1];
    const char *at = cli_text(&ctx->args, CLI_OPT_AT);
    const char *publish = cli_text(&ctx->args, CLI_OPT_PUBLISH);
    *source = (struct source){.space = argv[0], .collection = argv[argc - 1]};
    int code = argc == 1 ? source_parse(ctx, argv[0], source) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE && at != NULL && source->version != NULL) {
        return cli_usage(ctx, "give either --at or @VERSION, not both");
    }
    source->version = at != NULL ? at : source->version;
    if (code != CLI_EXIT_DONE || publish == NULL ||
        (code = source_parse(ctx, publish, target)) != CLI_EXIT_DONE) {
        return code;
    }
    if (target->key == NULL || target->is_prefix || target->version != NULL) {
        return cli_usage(ctx, "--publish takes SPACE/COLLECTION/KEY; write \\@ or \\* in a key");
    }
    if (strcmp(source->space, target->space) == 0 &&
        strcmp(source->collection, target->collection) == 0 &&
        (source->key == NULL ||
         (source->is_prefix && strncmp(target->key, source->key, strlen(source->key)) == 0))) {
        return cli_usage(
            ctx, "--publish would add the profile to its own source; choose another collection");
    }
    return CLI_EXIT_DONE;
}

int cmd_profile(struct cli_context *ctx, int argc, char **argv)
{
    struct profiling run;
    int code = profiling_init(&run, ctx, NULL);
    code = code == CLI_EXIT_DONE ? profile_arguments(&run, argc, argv) : code;
    code = code == CLI_EXIT_DONE ? profiling_read_all(&run, 1) : code;
    code = code == CLI_EXIT_DONE && run.sources[1].key != NULL ? profiling_publish(&run) : code;
    code = code == CLI_EXIT_DONE ? print_profile(ctx, run.profiles[0]) : code;
    profiling_fini(&run);
    return code;
}

bool cmd_profile_reads(const struct cli_context *ctx)
{
    return ctx->command->handler == cmd_profile && !cli_given(&ctx->args, CLI_OPT_PUBLISH);
}

int cmd_drift(struct cli_context *ctx, int argc, char **argv)
{
    struct profiling run;
    const char *text = cli_text(&ctx->args, CLI_OPT_THRESHOLD);
    char *end = NULL;
    const double threshold = text == NULL ? MESHSYNC_DRIFT_AUTO : strtod(text, &end);
    if (text != NULL && (end == text || *end != '\0' || !(threshold >= 0 && threshold <= 1))) {
        return cli_usage(ctx, "--threshold takes a number from 0 to 1, not \"%s\"", text);
    }
    int code = profiling_init(&run, ctx, cli_text(&ctx->args, CLI_OPT_EMBEDDINGS));
    for (int i = 0; i < argc && code == CLI_EXIT_DONE; i++) {
        code = source_parse(ctx, argv[i], &run.sources[i]);
    }
    code = code == CLI_EXIT_DONE ? profiling_read_all(&run, 2) : code;
    code = code == CLI_EXIT_NEGATIVE ? CLI_EXIT_USAGE : code; /* A missing source is not drift. */
    code = code == CLI_EXIT_DONE ? print_drift(ctx, run.profiles[0], run.profiles[1], threshold)
                                 : code;
    profiling_fini(&run);
    return code;
}
