/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the branches and settings that name a collection. */
#include <stdio.h>
#include <stdlib.h>

#include <meshsync/branch.h>
#include <meshsync/rules.h>

#include "ml/dependents/sources.h"

struct settings {
    struct msy_command command;
    meshsync_space *space;
    const char *space_name, *name;
    meshsync_error *error;
    meshsync_folder_info folder; /* Too large for the stack. */
};

static meshsync_status settings_report(struct settings *at, const char *kind, const char *reason)
{
    return msy_command_report(&at->command, (meshsync_dependent){.kind = kind,
                                                                 .space = at->space_name,
                                                                 .collection = at->name,
                                                                 .reason = reason});
}

static meshsync_status settings_branches(struct settings *at)
{
    meshsync_branch branch = {.size = sizeof branch};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_branch_next(at->space, NULL, &branch, at->error)) == MESHSYNC_OK) {
        if (strcmp(branch.name, at->name) == 0 || strcmp(branch.source, at->name) == 0) {
            char reason[MSY_REASON_BYTES];
            (void)snprintf(reason, sizeof reason, "\"%s\" is still a branch of \"%s\"", branch.name,
                           branch.source);
            /* A branch whose source is gone counts as unmerged. */
            msy_command_verb(&at->command, strcmp(branch.name, at->name) == 0
                                               ? "branch --delete"
                                               : "branch --delete --mass");
            msy_command_arguments(&at->command, at->space_name, branch.name, NULL);
            status = settings_report(at, "branch", reason);
        }
    }
    return status;
}

static meshsync_status settings_rules(struct settings *at)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_bytes json = {NULL, 0};
    meshsync_status status = meshsync_snapshot_open(at->space, &snapshot, at->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_rules_get(snapshot, at->name, &json, at->error);
    }
    meshsync_snapshot_close(snapshot);
    if (status != MESHSYNC_OK || json.len <= strlen("{}")) {
        return status;
    }
    msy_command_raw(&at->command, "echo '{}' | ");
    msy_command_verb(&at->command, "rules");
    msy_command_arguments(&at->command, at->space_name, at->name, "-");
    return settings_report(at, "rules", "the rules also apply to a new table of this name");
}

static meshsync_status settings_policy(struct settings *at)
{
    meshsync_policy policy = {.size = sizeof policy};
    const meshsync_status status =
        meshsync_collection_get_policy(at->space, at->name, &policy, at->error);
    if (status != MESHSYNC_OK || (policy.guard_keys | policy.ttl_ms | policy.history_ms) == 0) {
        return status;
    }
    msy_command_verb(&at->command, "collection --guard off --ttl off --history off");
    msy_command_arguments(&at->command, at->space_name, at->name, NULL);
    return settings_report(
        at, "policy",
        "a new table of this name gets the old policy, which can be removed only then");
}

static meshsync_status settings_folder(struct settings *at)
{
    at->folder.size = sizeof at->folder;
    const meshsync_status status =
        meshsync_folder_get_info(at->space, at->name, &at->folder, at->error);
    if (status != MESHSYNC_OK) { /* Only the owner of a node knows its folders. */
        return status == MESHSYNC_E_READ_ONLY ? MESHSYNC_OK : status;
    }
    msy_command_verb(&at->command, "folder remove");
    msy_command_option(&at->command, "--collection=", at->name);
    msy_command_arguments(&at->command, at->space_name, NULL, NULL);
    return settings_report(at, "folder",
                           "a folder syncs with this collection, and loses its files");
}

static void settings_size(struct settings *at, const char *flag, uint64_t bytes)
{
    char number[24];
    if (bytes != 0) {
        (void)snprintf(number, sizeof number, "%llu", (unsigned long long)bytes);
        msy_command_option(&at->command, flag, number);
    }
}

static meshsync_status settings_content_rules(struct settings *at)
{
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_content_rule_at(at->space, i, &rule, at->error);
        if (status == MESHSYNC_OK && strcmp(rule.collection, at->name) == 0) {
            msy_command_verb(&at->command, "content want --delete");
            if (rule.pattern[0] != '\0') {
                msy_command_option(&at->command, "--match=", rule.pattern);
            }
            settings_size(at, "--min-size=", rule.bytes_min);
            settings_size(at, "--max-size=", rule.bytes_max);
            msy_command_arguments(&at->command, at->space_name, at->name, NULL);
            status = settings_report(at, "content_rule",
                                     "a content rule also applies to a new table of this name");
        }
    }
    return status;
}

static meshsync_status settings_source(struct settings *at)
{
    return msy_sources_report(&at->command, at->space, at->name, NULL);
}

meshsync_status meshsync_collection_dependents(meshsync_space *space, const char *collection,
                                               const meshsync_dependents_options *options,
                                               meshsync_error *error)
{
    static meshsync_status (*const lists[])(struct settings *) = {
        settings_branches, settings_rules,         settings_policy,
        settings_folder,   settings_content_rules, settings_source};
    meshsync_space_info info = {.size = sizeof info};
    struct settings *at = calloc(1, sizeof *at);
    if (at == NULL) {
        return msy_ml_no_memory(error);
    }
    meshsync_status status = meshsync_space_get_info(space, &info, error);
    status = status == MESHSYNC_OK ? msy_command_init(&at->command, options, error) : status;
    status = status == MESHSYNC_OK ? msy_ml_check_name(collection, "collection", error) : status;
    at->space = space;
    at->space_name = info.name;
    at->name = collection;
    at->error = error;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0] && status == MESHSYNC_OK; i++) {
        status = lists[i](at);
        status = status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    free(at->command.text);
    free(at);
    return status;
}
