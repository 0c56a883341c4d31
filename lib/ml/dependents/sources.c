/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the lineage of live keys, which every node has and which compaction keeps. */
#include "ml/dependents/sources.h"

#include <stdio.h>
#include <string.h>

#include <meshsync/version.h>

#include "base/internal_collections.h"
#include "ml/dependents/versions.h"

#define SOURCES_JOB "source/"

enum { SOURCES_SAMPLE_KEYS = 16 /* Looks past a few keys that users wrote by hand. */ };

struct sources_search {
    char job[sizeof SOURCES_JOB + MESHSYNC_NAME_BYTES_MAX]; /* Empty until one is found. */
    size_t keys;
};

static meshsync_status sources_visit(const struct msy_versions *at, meshsync_bytes key,
                                     const meshsync_value *value)
{
    struct sources_search *search = at->user;
    uint8_t room[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes part = {room, 0};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    (void)value;
    if (search->job[0] != '\0' || (at->paths == NULL && ++search->keys > SOURCES_SAMPLE_KEYS)) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = meshsync_entry_part(key, 0, room, &part.len);
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(at->space, at->collection->name, &(meshsync_path){&part, 1},
                                       &history, at->call->error);
    }
    status =
        status == MESHSYNC_OK ? meshsync_history_next(history, &change, at->call->error) : status;
    const char *job = status == MESHSYNC_OK && change.lineage != NULL ? change.lineage->job : NULL;
    if (job != NULL && strstr(job, SOURCES_JOB) == job && strlen(job) < sizeof search->job) {
        memcpy(search->job, job, strlen(job) + 1);
    }
    meshsync_history_close(history);
    return msy_versions_ended(status);
}

meshsync_status msy_sources_report(struct msy_command *call, meshsync_space *space,
                                   const char *collection, const meshsync_erasure *erasure)
{
    struct sources_search search = {.keys = 0};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_erasable named = {.type = MESHSYNC_REGISTER};
    struct msy_versions at = {.call = call,
                              .space = space,
                              .collection = &named,
                              .paths = erasure != NULL ? erasure->paths : NULL,
                              .paths_count = erasure != NULL ? erasure->paths_count : 0,
                              .visit = sources_visit,
                              .user = &search};
    (void)snprintf(named.name, sizeof named.name, "%s", collection);
    meshsync_status status =
        meshsync_collection_find(space, MSY_CONNECTOR_RECORDS, &info, call->error);
    if (status == MESHSYNC_OK && !msy_collection_is_reserved(collection)) {
        status = msy_versions_at(&at, NULL);
    }
    if (status != MESHSYNC_OK || search.job[0] == '\0') {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    char reason[MSY_REASON_BYTES];
    (void)snprintf(
        reason, sizeof reason, "%s wrote these rows of \"%s\"; %s", search.job, collection,
        erasure != NULL ? "delete them upstream too, or an update or a snapshot can bring them back"
                        : "if it still captures them, exclude them there, or read them again with "
                          "'meshnode connector resync'");
    msy_command_raw(call, ""); /* No command reaches the upstream system. */
    return msy_command_report(call, (meshsync_dependent){.kind = "source",
                                                         .space = meshsync_space_name(space),
                                                         .collection = collection,
                                                         .reason = reason});
}
