/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the version that tells the type of a dropped table's key. */
#include <meshsync/validator.h>

#include <stdio.h>

#include <meshsync/table.h>

#include "ml/dependents/versions.h"

struct last_search {
    meshsync_space *space;
    const char *collection;
    meshsync_table *table;
    char *found;
    meshsync_error *error;
};

/* Keeps a version if the table has a typed key or a row there. */
static meshsync_status last_try(struct last_search *at, const char *version, bool *is_kept)
{
    const meshsync_scan_options options = {.size = sizeof options};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open_at(at->space, version, &snapshot, at->error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, at->error)
                 : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(at->table, snapshot, &info, at->error);
    }
    if (status == MESHSYNC_OK && info.key_count == 0) {
        status = meshsync_scan_open(snapshot, at->collection, &options, &scan, at->error);
        status = status == MESHSYNC_OK ? meshsync_scan_next(scan, &entry, at->error) : status;
        meshsync_scan_close(scan);
    }
    *is_kept = status == MESHSYNC_OK;
    meshsync_snapshot_close(snapshot);
    if (*is_kept) {
        (void)snprintf(at->found, 2 * MESHSYNC_TOKEN_BYTES_MAX, "%s", version);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_TYPE
               ? MESHSYNC_OK
               : msy_versions_ended(status);
}

static meshsync_status last_in_history(struct last_search *at)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    bool is_kept = false;
    meshsync_status status = meshsync_history_open(at->space, NULL, NULL, &history, at->error);
    while (status == MESHSYNC_OK && !is_kept &&
           (status = meshsync_history_next(history, &change, at->error)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.collections_count && status == MESHSYNC_OK; i++) {
            char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
            if (strcmp(change.collections[i], at->collection) == 0) {
                meshsync_token_format(&change.version, version);
                status = last_try(at, version, &is_kept);
            }
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : msy_versions_ended(status);
}

static meshsync_status last_in_tags(struct last_search *at)
{
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = MESHSYNC_OK;
    uint64_t newest = 0;
    while (status == MESHSYNC_OK &&
           (status = meshsync_tag_next(at->space, tag.name, &tag, at->error)) == MESHSYNC_OK) {
        bool is_kept = false;
        if (tag.of[0] == '\0' && tag.clash == 0 && tag.hlc > newest) {
            status = last_try(at, tag.name, &is_kept);
        }
        newest = is_kept ? tag.hlc : newest;
    }
    return msy_versions_ended(status);
}

meshsync_status meshsync_erasure_key_version(meshsync_space *space, const char *collection,
                                             char *version, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_collection_info info = {.size = sizeof info};
    struct last_search at = {space, collection, NULL, version, error};
    if (version == NULL) {
        return msy_ml_given(NULL, "version", error);
    }
    version[0] = '\0';
    meshsync_error cause = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_collection_find(space, collection, &info, &cause);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status == MESHSYNC_OK ? status
                                     : msy_fail_from(error, status, &cause, "%s", cause.message);
    }
    status = meshsync_table_open(space, collection, &options, &at.table, error);
    status = status == MESHSYNC_OK ? last_in_history(&at) : status;
    status = status == MESHSYNC_OK && version[0] == '\0' ? last_in_tags(&at) : status;
    meshsync_table_close(at.table);
    return status;
}
