/* SPDX-License-Identifier: Apache-2.0 */
/* The service that makes a running node watch its shares continuously. The library compares them
 * with their sources, and this file maintains their manifests and paths. */
#include <stdio.h>

#include "share/project.h"
#include "share/source.h"
#include "values/values.h"

struct upkeep {
    struct cli_context ctx;
    struct sharing sharing;
    const char *directory;
    json_t *omitted; /* The manifest's omitted paths that still have a problem. */
};

/* Returns false if the manifest cannot be read. Release manifest.omitted in either case. */
static bool upkeep_begin(struct upkeep *upkeep, struct daemon *daemon, meshsync_space *space)
{
    daemon_context(daemon, &upkeep->ctx);
    upkeep->ctx.space = space;
    upkeep->sharing.ctx = &upkeep->ctx;
    return manifest_read(&upkeep->sharing) == MESHSYNC_OK;
}

static int32_t upkeep_note_problem(void *user, const meshsync_folder_item *item)
{
    struct upkeep *upkeep = user;
    const json_t *listed = upkeep->sharing.manifest.omitted;
    if (!msy_source_problem_has_data(upkeep->directory, item)) {
        return 0;
    }
    json_t *path = json_of_bytes(meshsync_bytes_of(item->path));
    for (size_t i = 0; i < json_array_size(listed); i++) {
        if (json_equal(json_array_get(listed, i), path)) {
            (void)json_array_append(upkeep->omitted, path);
        }
    }
    json_decref(path);
    return json_array_size(upkeep->omitted) == json_array_size(listed);
}

static void upkeep_folder(void *daemon, meshsync_space *space, const char *directory, bool finishes)
{
    struct upkeep upkeep = {.directory = directory, .omitted = json_array()};
    struct manifest *manifest = &upkeep.sharing.manifest;
    (void)snprintf(upkeep.sharing.path, sizeof upkeep.sharing.path, "%s", directory);
    if (upkeep_begin(&upkeep, daemon, space) &&
        (json_array_size(manifest->omitted) == 0 ||
         meshsync_folder_list(space, manifest->collection, MESHSYNC_FOLDER_PROBLEM,
                              upkeep_note_problem, &upkeep, NULL) == MESHSYNC_OK) &&
        (manifest->ready ? json_array_size(upkeep.omitted) < json_array_size(manifest->omitted)
                         : finishes)) {
        json_decref(manifest->omitted);
        manifest->omitted = json_incref(upkeep.omitted);
        (void)manifest_write(&upkeep.sharing, true);
    }
    json_decref(manifest->omitted);
    json_decref(upkeep.omitted);
}

static void upkeep_file(void *daemon, meshsync_space *space)
{
    struct upkeep upkeep = {.omitted = NULL};
    if (upkeep_begin(&upkeep, daemon, space)) {
        (void)project_follow_file(&upkeep.sharing);
    }
    json_decref(upkeep.sharing.manifest.omitted);
}

void sources_prepare(struct daemon *daemon)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(daemon->node, i, &space) == MESHSYNC_OK; i++) {
        if (msy_sharer_is_needed(space)) {
            msy_source_say_busy(space);
        }
    }
}

void sources_publish(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_folder_info info = {.size = sizeof info};
        struct msy_shared_file file;
        if (msy_shared_file_get(node, space, &file) == MESHSYNC_OK) {
            const char *problem = msy_shared_file_problem(&file);
            (void)msy_source_notice_write(space, problem != NULL ? problem : "", NULL);
        } else if (msy_sharer_is_needed(space) &&
                   meshsync_folder_at(space, 0, &info, NULL) == MESHSYNC_OK &&
                   info.state == MESHSYNC_FOLDER_IDLE) {
            (void)msy_source_notice_write(space, info.problems > 0 ? MSY_SHARER_PROBLEMS : "",
                                          NULL);
        }
    }
}

static meshsync_status sources_start(struct daemon *daemon, const struct settings *settings,
                                     meshsync_error *error)
{
    const struct msy_sharer_host host = {upkeep_folder, upkeep_file, daemon};
    (void)settings;
    (void)error;
    msy_sharer_set_host(daemon->node, &host);
    return MESHSYNC_OK;
}

static void sources_event(struct daemon *daemon, const meshsync_event *event)
{
    if (event->type == MESHSYNC_EVENT_SYNCED) {
        msy_sharer_search(daemon->node);
    }
}

static void sources_stop(struct daemon *daemon)
{
    msy_sharer_set_host(daemon->node, NULL);
}

const struct daemon_service sources_service = {
    .start = sources_start, .event = sources_event, .stop = sources_stop};
