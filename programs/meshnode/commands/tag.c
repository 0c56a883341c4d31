/* SPDX-License-Identifier: Apache-2.0 */
/* The 'tag' command, which creates, lists, checks and deletes named versions of a space. */
#include <string.h>

#include "commands.h"
#include "commands/space_storage.h"
#include "lookup.h"
#include "ml/rollout.h"
#include "print.h"
#include "values/values.h"
#include "versions/versions.h"
#include "workcopy/revision.h"

static bool tag_set_text(json_t *line, const char *name, const char *text)
{
    return text[0] == '\0' || json_put(line, name, json_of_bytes(meshsync_bytes_of(text)));
}

static json_t *tag_json(const meshsync_tag *tag)
{
    json_t *line = json_object();
    bool good = tag_set_text(line, "name", tag->name) && tag_set_text(line, "of", tag->of) &&
                tag_set_text(line, "note", tag->note) &&
                json_put(line, "hlc", json_of_hlc(tag->hlc)) &&
                json_put(line, "device", json_of_hex(tag->device, sizeof tag->device)) &&
                tag_set_text(line, "device_name", tag->device_name) &&
                (tag->of[0] != '\0' ||
                 json_put(line, "digest", json_of_hex(tag->digest, sizeof tag->digest))) &&
                json_put(line, "clash", json_boolean(tag->clash != 0)) &&
                json_put(line, "version", json_of_token(&tag->version));
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void tag_print(struct cli_context *ctx, const meshsync_tag *tag)
{
    print_bytes(ctx, meshsync_bytes_of(tag->name));
    if (tag->of[0] != '\0') {
        io_text(&ctx->io, " -> ");
        print_bytes(ctx, meshsync_bytes_of(tag->of));
    }
    io_text(&ctx->io, "  ");
    print_timestamp(ctx, tag->hlc);
    io_text(&ctx->io, "  device ");
    print_hex(ctx, tag->device, 4);
    if (tag->device_name[0] != '\0') {
        io_text(&ctx->io, " ");
        print_bytes(ctx, meshsync_bytes_of(tag->device_name));
    }
    if (tag->note[0] != '\0') {
        io_text(&ctx->io, "  ");
        print_bytes(ctx, meshsync_bytes_of(tag->note));
    }
    io_text(&ctx->io, tag->clash != 0 ? "  (created twice for different data: delete it, and tag "
                                        "each version under its own name)\n"
                                      : "\n");
}

static int tag_list(struct cli_context *ctx, const struct msy_data_set *set)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_tag tag = {.size = sizeof tag, .name = ""};
    while (io_alive(&ctx->io)) {
        meshsync_status status = msy_revision_next(set, &tag, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        if (!ctx->json) {
            tag_print(ctx, &tag);
        } else if (!json_line(ctx, tag_json(&tag))) {
            return no_memory(ctx);
        }
    }
    return CLI_EXIT_DONE;
}

static int tag_check(struct cli_context *ctx, const struct msy_data_set *set, const char *name,
                     const char *stored)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_tag_report report = {.size = sizeof report};
    meshsync_status status = msy_revision_check(set, stored, &report, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        char number[32];
        io_printf(&ctx->io, "%s matches its creator's data: %s %s, digest ", name,
                  group_digits(report.entries, number), entries_noun(report.entries));
        print_hex(ctx, report.digest, sizeof report.digest);
        io_text(&ctx->io, "\n");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    const bool good = json_put(line, "name", json_of_bytes(meshsync_bytes_of(name))) &&
                      json_put(line, "entries", json_of_u64(report.entries)) &&
                      json_put(line, "digest", json_of_hex(report.digest, sizeof report.digest));
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* `source` is the argument of --as or --at, or NULL. */
static int tag_write(struct cli_context *ctx, meshsync_space *space, const char *name,
                     const char *source)
{
    const char *of = cli_given(&ctx->args, CLI_OPT_ALIAS_OF) ? source : NULL;
    const char *at = cli_given(&ctx->args, CLI_OPT_AT) ? source : NULL;
    const char *note = cli_text(&ctx->args, CLI_OPT_NOTE);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_tag_result result = {.size = sizeof result};
    meshsync_status status =
        cli_given(&ctx->args, CLI_OPT_DELETE)
            ? meshsync_tag_delete(space, name, &result.token, &error)
        : of != NULL && cli_given(&ctx->args, CLI_OPT_TAG_ANYWAY)
            ? meshsync_tag_alias_anyway(space, name, of, &result.token, &error)
        : of != NULL ? meshsync_tag_alias(space, name, of, &result.token, &error)
        : cli_given(&ctx->args, CLI_OPT_TAG_ANYWAY)
            ? meshsync_tag_create_anyway(space, name, at, note, &result, &error)
            : meshsync_tag_create_checked(space, name, at, note, &result, &error);
    if (status != MESHSYNC_OK && meshsync_error_reason(&error) == MESHSYNC_REASON_TAG_INCOMPLETE) {
        (void)cli_fail_because(ctx, status, MESHSYNC_REASON_TAG_INCOMPLETE,
                               "no tag was made, because %s; remove the cause, or pass --anyway",
                               result.warning);
        return CLI_EXIT_NEGATIVE;
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (result.files_at_risk > 0) {
        cli_warn(ctx, "%s", result.warning);
    }
    meshsync_rollout_warning failure = {.size = sizeof failure};
    if (at != NULL) {
        rollout_warn_of_failure(ctx, space, name, &failure);
    }
    const char *warning = result.files_at_risk > 0 ? result.warning : failure.text;
    const int code = space_storage_publish(ctx, space);
    if (code != CLI_EXIT_DONE || !ctx->json) {
        return code;
    }
    json_t *line = json_object();
    if (!json_put(line, "version", json_of_token(&result.token)) ||
        (warning[0] != '\0' && !json_put(line, "warning", json_string(warning)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int tag_lacks_version(struct cli_context *ctx, const struct msy_data_set *set,
                             const char *name)
{
    return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                    "%s has no version '%.64s'; 'meshnode log' lists the versions", set->collection,
                    name);
}

/* Writes or checks a tag of a project's path, under the names that the space has for it. */
static int tag_in_path(struct cli_context *ctx, const struct msy_data_set *set, const char *name,
                       const char *source)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_revision revision;
    char stored[MSY_WC_NAME_BYTES], target[MSY_WC_NAME_BYTES];
    if (name[0] == '\0' || !msy_wc_qualify(set->collection, name, stored)) {
        return cli_usage(ctx, "a tag of this path must have 1 to %zu bytes",
                         MESHSYNC_NAME_BYTES_MAX - 1 - strlen(set->collection));
    }
    /* An id is stored as it is, so it may be that of another path. */
    if (strcmp(stored, name) == 0 &&
        msy_revision_find_tag(set, name, &revision, &error) == MESHSYNC_E_NOT_FOUND) {
        return tag_lacks_version(ctx, set, name);
    }
    if (cli_given(&ctx->args, CLI_OPT_CHECK)) {
        return tag_check(ctx, set, name, stored);
    }
    if (source == NULL) {
        return tag_write(ctx, set->space, stored, NULL);
    }
    /* An alias of an alias keeps following it. */
    const bool follows = cli_given(&ctx->args, CLI_OPT_ALIAS_OF) &&
                         msy_revision_find_tag(set, source, &revision, &error) == MESHSYNC_OK &&
                         msy_wc_qualify(set->collection, source, target);
    const meshsync_status status =
        follows ? MESHSYNC_OK : msy_revision_find(set, source, &revision, &error);
    return status == MESHSYNC_OK
               ? tag_write(ctx, set->space, stored, follows ? target : revision.stored)
           : status == MESHSYNC_E_NOT_FOUND ? tag_lacks_version(ctx, set, source)
                                            : cli_error(ctx, status, &error);
}

static int tag_open(struct cli_context *ctx, const char *name, struct msy_data_set *set)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    *set = (struct msy_data_set){.space = NULL};
    const int code = find_space(ctx, name, &set->space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status =
        versions_are_in(set->space) ? msy_data_set_open(set->space, set, &error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && collection != NULL) {
        status = msy_data_set_select(set, collection, &error);
    }
    return status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
}

bool cmd_tag_reads(const struct cli_args *args)
{
    return args->argc < 2 || cli_given(args, CLI_OPT_CHECK);
}

int cmd_tag(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args *args = &ctx->args;
    const bool made = cli_given(args, CLI_OPT_AT) || cli_given(args, CLI_OPT_NOTE) ||
                      (cli_given(args, CLI_OPT_TAG_ANYWAY) && !cli_given(args, CLI_OPT_ALIAS_OF));
    const int kinds = (made ? 1 : 0) + (cli_given(args, CLI_OPT_ALIAS_OF) ? 1 : 0) +
                      (cli_given(args, CLI_OPT_DELETE) ? 1 : 0) +
                      (cli_given(args, CLI_OPT_CHECK) ? 1 : 0);
    const char *source =
        cli_text(args, cli_given(args, CLI_OPT_AT) ? CLI_OPT_AT : CLI_OPT_ALIAS_OF);
    struct msy_data_set set;
    if (kinds > 1) {
        return cli_usage(ctx, "conflicting options: give only one of --as, --delete and --check, "
                              "or --at, --note and --anyway for a new tag");
    }
    if (kinds > 0 && argc < 2) {
        return cli_usage(ctx, "the tag NAME is missing");
    }
    const int code = tag_open(ctx, argv[0], &set);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (argc < 2) {
        return tag_list(ctx, &set);
    }
    /* The current state of such a space is no version that anybody could pull. */
    if ((made || kinds == 0) && !cli_given(args, CLI_OPT_AT) && versions_are_in(set.space)) {
        return cli_usage(ctx, "a pushed path needs the version to tag: add --at main, or --at with "
                              "a version from 'meshnode log'");
    }
    if (set.collection[0] != '\0') {
        return tag_in_path(ctx, &set, argv[1], source);
    }
    if (set.is_project && source != NULL) {
        return cli_usage(ctx, "each path of a project has its own tags: name the path instead of "
                              "the project, or add --collection");
    }
    return cli_given(args, CLI_OPT_CHECK) ? tag_check(ctx, &set, argv[1], argv[1])
                                          : tag_write(ctx, set.space, argv[1], source);
}
