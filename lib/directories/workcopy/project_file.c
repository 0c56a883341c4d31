/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and reads .meshproject, and the places of a project's paths. */
#include "workcopy/project_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "fs/fs.h"
#include "workcopy/report.h"
#include "workcopy/session.h"
#include "workcopy/versions.h"

enum { PROJECT_PATH_BYTES_MAX = 2048 }; /* A longer path goes by the name of its collection. */

meshsync_status msy_wc_project_read(struct msy_alloc *alloc, char directory[PATH_MAX],
                                    struct msy_wc_pin *project, meshsync_error *error)
{
    struct msy_buf text;
    int failure = ENOENT;
    memset(project, 0, sizeof *project);
    msy_buf_init(&text, alloc, MSY_WC_PIN_BYTES_MAX);
    if (msy_wc_project_top(directory)) {
        const int top_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
        failure = top_fd >= 0 ? msy_wc_read_file(top_fd, MSY_WC_PROJECT_NAME, &text) : errno;
        msy_fs_close(top_fd);
    }
    const meshsync_status status =
        failure == 0 ? msy_wc_project_parse(msy_buf_bytes(&text), project, error)
        : failure == ENOENT
            ? msy_fail(error, MESHSYNC_E_NOT_FOUND,
                       "there is no " MSY_WC_PROJECT_NAME " here; name a path, or create a project")
        : failure == EFBIG || failure == EINVAL || failure == ELOOP
            ? msy_fail(error, MESHSYNC_E_INVALID,
                       MSY_WC_PROJECT_NAME " is too large or no regular file; restore it from Git")
            : msy_fs_fail(MSY_WC_PROJECT_NAME, failure, "reading it", error);
    msy_buf_fini(&text);
    return status;
}

/* Returns true if the work tree's record names another space. Otherwise sets `node`, unless that is
 * NULL. A record that cannot be read names nothing. */
static bool project_recall(struct msy_alloc *alloc, const char *directory, const uint8_t *space,
                           char *node)
{
    struct {
        struct msy_wc_place place;
        struct msy_wc_record record;
    } *own = msy_new(alloc, sizeof *own);
    if (own == NULL) {
        return false;
    }
    const bool exists =
        msy_wc_place_open_project(&own->place, alloc, directory, NULL) == MESHSYNC_OK &&
        msy_wc_record_open(&own->record, &own->place, false, NULL) == MESHSYNC_OK &&
        own->record.exists;
    const bool is_other =
        exists && memcmp(own->record.state.space, space, MESHSYNC_SPACE_ID_BYTES) != 0;
    if (exists && !is_other && node != NULL) {
        memcpy(node, own->record.state.node, PATH_MAX);
    }
    msy_wc_record_close(&own->record);
    msy_wc_place_close(&own->place);
    msy_free(alloc, own, sizeof *own);
    return is_other;
}

void msy_wc_project_node(struct msy_alloc *alloc, const char *directory, const uint8_t *space,
                         char node[PATH_MAX])
{
    (void)project_recall(alloc, directory, space, node);
}

meshsync_status msy_wc_project_refuse_swapped(const struct msy_wc_place *place,
                                              const uint8_t *space, meshsync_error *error)
{
    return !project_recall(place->alloc, place->parent, space, NULL)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STATE,
                          MSY_WC_PROJECT_NAME
                          " names another project than this checkout has used; "
                          "restore the file, or accept that project by cloning its ticket or by "
                          "creating it again without `to`");
}

meshsync_status msy_wc_project_open(struct msy_wc_call *call, const char *directory, bool writes)
{
    meshsync_status status =
        msy_wc_place_open_project(&call->place, call->alloc, directory, call->error);
    call->shown = call->place.shown;
    if (status == MESHSYNC_OK && writes && !call->place.is_in_git) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "a project needs a Git work tree; run 'git init' first, or push each path "
                        "as a data set of its own");
    }
    status = status == MESHSYNC_OK ? msy_wc_open_record(call, writes) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    call->report->path = msy_wc_report_text(call, call->place.path);
    memcpy(call->scratch, call->place.parent, PATH_MAX);
    status = call->pin_error.status =
        msy_wc_project_read(call->alloc, call->scratch, &call->pin, &call->pin_error);
    if (status == MESHSYNC_OK && (!writes || call->options.to != NULL)) {
        return msy_wc_project_refuse_swapped(&call->place, call->pin.space, call->error);
    }
    if (status == MESHSYNC_OK || (status == MESHSYNC_E_NOT_FOUND && writes)) {
        return MESHSYNC_OK;
    }
    *call->error = call->pin_error;
    return status;
}

meshsync_status msy_wc_project_open_space(struct msy_wc_call *call, uint32_t access)
{
    char node[MSY_WC_SHOWN_BYTES];
    const meshsync_status status = msy_wc_open_space(call, access);
    return status != MESHSYNC_E_NOT_FOUND || msy_key_text(call->options.key) != NULL
               ? status
               : msy_fail(call->error, status,
                          "the node in %s has not joined the project of this repository; clone a "
                          "ticket for the project here, or select another node",
                          msy_wc_show(call->directory, node));
}

meshsync_status msy_wc_project_remember(struct msy_wc_call *call)
{
    struct msy_wc_state *state = &call->record.state;
    const uint8_t *id = meshsync_space_id(call->space);
    if (id == NULL) {
        return MESHSYNC_E_CANCELLED;
    }
    memcpy(state->space, id, sizeof state->space);
    memcpy(state->node, call->directory, sizeof state->node);
    return msy_wc_record_save(&call->record, call->error);
}

meshsync_status msy_wc_project_path(struct msy_wc_call *call, char path[PATH_MAX])
{
    char escaped[PROJECT_PATH_BYTES_MAX];
    const meshsync_status status =
        msy_wc_setting_get(call, call->collection, MSY_WC_PATH_KEY, path, PATH_MAX);
    msy_text_escape(path, escaped, sizeof escaped);
    if (path[0] == '\0' || !msy_wc_path_is_allowed(path) || strcmp(escaped, path) != 0) {
        (void)snprintf(path, PATH_MAX, "%s", call->collection);
    }
    return status;
}
