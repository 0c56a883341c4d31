/* SPDX-License-Identifier: Apache-2.0 */
/* The 'collection' and 'collection list' commands. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/columns.h"
#include "commands/policy.h"
#include "commit.h"
#include "lookup.h"
#include "ml/rules.h"
#include "print.h"
#include "tables/declare.h"

enum { CLASH_BYTES = 200 };

static int collection_json(struct cli_context *ctx, meshsync_space *space,
                           const meshsync_collection_info *info)
{
    json_t *line = json_object();
    bool good = json_put(line, "name", json_string(info->name)) &&
                json_put(line, "type", json_string(collection_type_name(info->type))) &&
                json_put(line, "view", json_string(collection_view_name(info->view))) &&
                json_put(line, "priority", json_string(priority_name(info->priority))) &&
                json_put(line, "entries", json_of_u64(info->entries)) &&
                json_put(line, "digest", json_of_hex(info->digest, sizeof info->digest));
    if (good && info->merge_name[0] != '\0') {
        good = json_put(line, "merge", json_string(info->merge_name)) &&
               json_put(line, "merge_version", json_integer(info->merge_version));
    }
    if (good && info->fields > 0) {
        good = json_put(line, "fields", columns_json(space, info->name));
    }
    good = good && policy_put(line, space, info->name);
    if (good && info->clash != 0) {
        char text[CLASH_BYTES];
        good = json_put(line, "clash", json_string(collection_clash(info, text, sizeof text)));
    }
    const int code = good ? declare_show(ctx, info->name, line) : no_memory(ctx);
    if (code != CLI_EXIT_DONE) {
        json_decref(line);
        return code;
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Prints the columns and the policy, and ends the line. */
static int collection_print_rest(struct cli_context *ctx, meshsync_space *space, const char *name)
{
    columns_print(ctx, space, name);
    const int code = declare_show(ctx, name, NULL);
    policy_print(ctx, space, name);
    io_text(&ctx->io, "\n");
    return code;
}

static int collection_list(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    for (uint32_t i = 0;; i++) {
        meshsync_collection_info info = {.size = sizeof info};
        meshsync_status status = meshsync_collection_at(space, i, &info, &error);
        if (status == MESHSYNC_E_END) {
            return CLI_EXIT_DONE;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        if (!ctx->json) {
            print_bytes(ctx, meshsync_bytes_of(info.name));
            char text[CLASH_BYTES];
            io_printf(&ctx->io, ": %s (%s), %s, %" PRIu64 " %s%s%s",
                      collection_type_name(info.type), collection_view_name(info.view),
                      priority_name(info.priority), info.entries, entries_noun(info.entries),
                      info.clash != 0 ? "; clash: " : "",
                      collection_clash(&info, text, sizeof text));
        }
        const int code = ctx->json ? collection_json(ctx, space, &info)
                                   : collection_print_rest(ctx, space, info.name);
        if (code != CLI_EXIT_DONE) {
            return code;
        }
    }
}

/* The requested settings of a collection. Options that were not given keep their current values. */
struct collection_plan {
    const char *name;
    bool exists;
    meshsync_collection_info info; /* Type, view and merge function. */
    int32_t priority;              /* New priority, or -1 to leave it unchanged. */
    char *fields;                  /* All --fields values, joined; owned, or NULL. */
    meshsync_policy policy;
};

static int collection_read_schema(struct cli_context *ctx, meshsync_space *space,
                                  struct collection_plan *plan)
{
    const char *type_text = cli_text(&ctx->args, CLI_OPT_TYPE);
    const char *view_text = cli_text(&ctx->args, CLI_OPT_VIEW);
    const int32_t type = type_text != NULL ? collection_type_by_name(type_text) : 0;
    const int32_t view = view_text != NULL ? collection_view_by_name(view_text) : 0;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (type_text != NULL && type == 0) {
        return cli_usage(ctx, "--type takes register, counter, set or map, not '%s'", type_text);
    }
    if (view_text != NULL && (view == 0 || view == MESHSYNC_VIEW_CUSTOM)) {
        return cli_usage(ctx, "--view takes lww, mv, max or min, not '%s'", view_text);
    }
    plan->info = (meshsync_collection_info){.size = sizeof plan->info, .view = MESHSYNC_VIEW_LWW};
    meshsync_status status = meshsync_collection_find(space, plan->name, &plan->info, &error);
    plan->exists = status == MESHSYNC_OK;
    const bool table = declare_given(ctx);
    const bool settings = plan->priority >= 0 || plan->fields != NULL || policy_given(ctx) || table;
    if (table && !plan->exists) {
        plan->info.type = declare_by_column(ctx, space) ? MESHSYNC_MAP : MESHSYNC_REGISTER;
    }
    if (type == 0 && !settings && !(plan->exists && view != 0)) {
        return cli_usage(ctx, "--type is required: register, counter, set or map");
    }
    if (type == 0 && !plan->exists && !table) {
        /* This lookup fails and reports the missing collection. */
        return find_collection(ctx, space, plan->name, &plan->info);
    }
    if (!plan->exists && status != MESHSYNC_E_NOT_FOUND) {
        return cli_error(ctx, status, &error);
    }
    const bool other_type = type != 0 && type != plan->info.type;
    plan->info.type = type != 0 ? type : plan->info.type;
    if (view != 0 || other_type) {
        plan->info.view = view != 0 ? view : MESHSYNC_VIEW_LWW;
        plan->info.merge_name[0] = '\0';
        plan->info.merge_version = 0;
    }
    const bool values = plan->info.type == MESHSYNC_REGISTER || plan->info.type == MESHSYNC_MAP;
    if (!values && plan->policy.ttl_ms != 0) {
        return cli_fail(
            ctx, MESHSYNC_E_TYPE,
            "only values of registers and maps have a time to live: omit --ttl for a %s",
            collection_type_name(plan->info.type));
    }
    if (!values && view > MESHSYNC_VIEW_LWW) {
        return cli_usage(ctx, "only registers and maps have a choice of view: omit --view for a %s",
                         collection_type_name(plan->info.type));
    }
    if (!values && plan->fields != NULL) {
        cli_warn(ctx, "--fields is stored, but has no effect on a %s, which holds no rows",
                 collection_type_name(plan->info.type));
    }
    return CLI_EXIT_DONE;
}

/* Parses the requested settings into `plan`. `percent` is the argument after the collection name,
 * or NULL. */
static int collection_read(struct cli_context *ctx, meshsync_space *space, const char *percent,
                           struct collection_plan *plan)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_PRIORITY);
    plan->priority = text != NULL ? priority_by_name(text) : -1;
    if (text != NULL && plan->priority < 0) {
        return cli_usage(ctx, "--priority takes critical, normal or bulk, not '%s'", text);
    }
    for (int i = 0; (text = cli_text_at(&ctx->args, CLI_OPT_FIELDS, i)) != NULL; i++) {
        const char *before = i > 0 ? plan->fields : "";
        const bool longer = i > 0 && columns_include(text, before);
        const bool shorter = i > 0 && !longer && columns_include(before, text);
        char *joined = NULL;
        if (longer || shorter) {
            cli_warn(ctx, "--fields repeats columns, which has no further effect");
        }
        if (asprintf(&joined, "%s%s%s", longer ? "" : before,
                     i == 0 || longer || shorter ? "" : ",", shorter ? "" : text) < 0) {
            return no_memory(ctx);
        }
        free(plan->fields);
        plan->fields = joined;
    }
    int code = policy_read(ctx, percent, &plan->policy);
    if (code == CLI_EXIT_DONE && plan->fields != NULL) {
        code = columns_check(ctx, space, plan->name, plan->fields);
    }
    return code == CLI_EXIT_DONE ? collection_read_schema(ctx, space, plan) : code;
}

/* Sets the policy of an existing collection, or only validates the policy if the collection is new.
 * One library call does both, because it validates the policy before it looks up the collection. */
static int collection_policy_first(struct cli_context *ctx, meshsync_space *space,
                                   const struct collection_plan *plan)
{
    const meshsync_collection_info *info = &plan->info;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!policy_given(ctx)) {
        return CLI_EXIT_DONE;
    }
    if (!plan->exists) {
        meshsync_status status =
            meshsync_collection_set_policy(space, plan->name, &plan->policy, &error);
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
                   ? CLI_EXIT_DONE
                   : cli_error(ctx, status, &error);
    }
    /* This call writes nothing, but fails if the type differs. */
    meshsync_status status =
        cli_given(&ctx->args, CLI_OPT_TYPE)
            ? meshsync_collection_ensure(space, plan->name, (meshsync_collection_type)info->type,
                                         MESHSYNC_VIEW_LWW, NULL, 0, &error)
            : MESHSYNC_OK;
    return status == MESHSYNC_OK ? policy_set(ctx, space, plan->name, &plan->policy)
                                 : cli_error(ctx, status, &error);
}

/* Applies the requested settings, each in a separate commit. All checks that can fail run before
 * the first commit. */
static int collection_apply(struct cli_context *ctx, meshsync_space *space,
                            const struct collection_plan *plan)
{
    const meshsync_collection_info *info = &plan->info;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    const bool table = declare_given(ctx);
    int code = table ? declare_table(ctx, plan->name, info->type, false) : CLI_EXIT_DONE;
    code = code == CLI_EXIT_DONE ? collection_policy_first(ctx, space, plan) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (cli_given(&ctx->args, CLI_OPT_TYPE) || cli_given(&ctx->args, CLI_OPT_VIEW)) {
        status = meshsync_collection_create(space, plan->name, (meshsync_collection_type)info->type,
                                            (meshsync_view)info->view, info->merge_name,
                                            info->merge_version, &error);
    }
    if (status == MESHSYNC_OK && table) {
        code = declare_table(ctx, plan->name, info->type, true);
    }
    if (status == MESHSYNC_OK && code == CLI_EXIT_DONE && plan->priority >= 0) {
        status = meshsync_collection_set_priority(space, plan->name,
                                                  (meshsync_priority)plan->priority, &error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (code == CLI_EXIT_DONE && plan->fields != NULL) {
        code = columns_set(ctx, space, plan->name, plan->fields);
    }
    return code == CLI_EXIT_DONE && !plan->exists
               ? policy_set(ctx, space, plan->name, &plan->policy)
               : code;
}

static int collection_make(struct cli_context *ctx, meshsync_space *space, const char *name,
                           const char *percent)
{
    struct collection_plan plan = {.name = name};
    meshsync_collection_info info = {.size = sizeof info};
    int code = collection_read(ctx, space, percent, &plan);
    if (code == CLI_EXIT_DONE) {
        code = collection_apply(ctx, space, &plan);
    }
    free(plan.fields);
    if (code == CLI_EXIT_DONE) {
        code = find_collection(ctx, space, name, &info);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "collection '%s': %s (%s), %s", name, collection_type_name(info.type),
                  collection_view_name(info.view), priority_name(info.priority));
        return collection_print_rest(ctx, space, name);
    }
    return collection_json(ctx, space, &info);
}

int cmd_collection(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (cli_given(&ctx->args, CLI_OPT_DROP)) {
        return argc == 2 ? declare_drop(ctx, argv[1]) : cli_usage(ctx, "--drop takes no settings");
    }
    if (declare_alters(ctx)) {
        return argc == 2 ? declare_alter(ctx, argv[1])
                         : cli_usage(ctx, "change one column at a time");
    }
    if (argc == 1) {
        return collection_list(ctx, space);
    }
    code = collection_make(ctx, space, argv[1], argc > 2 ? argv[2] : NULL);
    if (code == CLI_EXIT_DONE) {
        rules_warn(ctx, argv[1]);
    }
    return code;
}
