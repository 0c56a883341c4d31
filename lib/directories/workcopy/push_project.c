/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a first push adds its path to a project, and under which collection. */
#include <fcntl.h>
#include <stdio.h>

#include "storage/storage.h"
#include "workcopy/project.h"
#include "workcopy/project_file.h"
#include "workcopy/push.h"

enum { MEMBER_ATTEMPTS_MAX = 1000 }; /* Each needs a path that once had this name, and has moved. */

struct member {
    struct msy_wc_pin project;
    char top[PATH_MAX], recorded[PATH_MAX];
    const char *path; /* Relative to `top`. */
};

/* Runs a step with the project of the call's work tree. Without one, it returns E_NOT_FOUND. */
static meshsync_status member_run(struct msy_wc_call *call,
                                  meshsync_status (*step)(struct msy_wc_call *, struct member *))
{
    struct member *member = msy_new(call->alloc, sizeof *member);
    if (member == NULL) {
        return msy_wc_no_memory(call);
    }
    memcpy(member->top, call->place.parent, sizeof member->top);
    meshsync_status status =
        msy_wc_project_read(call->alloc, member->top, &member->project, call->error);
    member->path = call->place.path + strlen(member->top) + (member->top[1] != '\0');
    status = status == MESHSYNC_OK ? step(call, member) : status;
    msy_free(call->alloc, member, sizeof *member);
    return status;
}

static bool member_is_target(const struct msy_wc_call *call, const char *storage)
{
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];
    return msy_storage_url(call->options.to, url, NULL) == MESHSYNC_OK && strcmp(url, storage) == 0;
}

static meshsync_status member_enter(struct msy_wc_call *call, struct member *member)
{
    struct msy_wc_state *state = &call->record.state;
    if (call->options.to != NULL && !member_is_target(call, member->project.storage)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    call->pin = member->project;
    if (state->collection[0] == '\0' ||
        memcmp(state->space, call->pin.space, sizeof state->space) != 0) {
        memset(state, 0, sizeof *state);
        msy_wc_collection_for(member->path, 0, call->collection);
    }
    memcpy(call->pin.collection, call->collection, sizeof call->collection);
    return msy_wc_project_refuse_swapped(&call->place, call->pin.space, call->error);
}

meshsync_status msy_wc_push_find_project(struct msy_wc_call *call, bool *is_new)
{
    const meshsync_status status = member_run(call, member_enter);
    if (status == MESHSYNC_E_NOT_FOUND) {
        memset(&call->record.state, 0, sizeof call->record.state);
        memset(&call->pin, 0, sizeof call->pin);
        call->collection[0] = '\0';
    }
    *is_new = status == MESHSYNC_OK && call->record.state.collection[0] == '\0';
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* A path that was renamed keeps its collection, which its former name must not get again. */
static meshsync_status member_choose(struct msy_wc_call *call, struct member *member)
{
    for (unsigned attempt = 0; attempt < MEMBER_ATTEMPTS_MAX; attempt++) {
        msy_wc_collection_for(member->path, attempt, call->collection);
        memcpy(call->pin.collection, call->collection, sizeof call->collection);
        meshsync_status status = msy_wc_setting_get(call, call->collection, MSY_WC_PATH_KEY,
                                                    member->recorded, sizeof member->recorded);
        if (status == MESHSYNC_OK && member->recorded[0] != '\0' &&
            strcmp(member->recorded, member->path) != 0) {
            continue;
        }
        status = status == MESHSYNC_OK ? msy_wc_refuse_moved(&call->place, &call->pin, call->error)
                                       : status;
        if (status != MESHSYNC_E_STATE) {
            return status;
        }
    }
    return msy_fail(call->error, MESHSYNC_E_LIMIT,
                    "too many paths of the project were once called %s; choose another name",
                    call->shown);
}

meshsync_status msy_wc_push_choose_collection(struct msy_wc_call *call)
{
    return member_run(call, member_choose);
}

meshsync_status msy_wc_push_check_to(struct msy_wc_call *call)
{
    meshsync_storage_info info = {.size = sizeof info};
    return call->options.to == NULL || call->collection[0] == '\0' ||
                   (meshsync_storage_get(call->space, &info, NULL) == MESHSYNC_OK &&
                    (member_is_target(call, info.url) || member_is_target(call, info.local_url)))
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_INVALID,
                          "%s uses the storage of its project; omit `to`, or change the storage of "
                          "all its paths by creating the project again with `to`",
                          call->shown);
}

/* True if the path still has a pin where the space has recorded it. Overwrites member->project. */
static bool member_is_still_pinned(struct msy_wc_call *call, struct member *member)
{
    struct msy_buf text;
    msy_buf_init(&text, call->alloc, MSY_WC_PIN_BYTES_MAX);
    memset(&member->project, 0, sizeof member->project);
    if (msy_wc_path_is_allowed(member->recorded) &&
        snprintf(call->scratch, sizeof call->scratch, "%s/%s" MSY_WC_PIN_SUFFIX, member->top,
                 member->recorded) < PATH_MAX &&
        msy_wc_read_file(AT_FDCWD, call->scratch, &text) == 0) {
        (void)msy_wc_pin_parse(msy_buf_bytes(&text), "", &member->project, NULL);
    }
    msy_buf_fini(&text);
    return MSY_WC_SAME_DATA(&member->project, &call->pin);
}

/* A copy of the pin, here or in another repository, does not rename the path. */
static meshsync_status member_record(struct msy_wc_call *call, struct member *member)
{
    if (memcmp(member->project.space, call->pin.space, sizeof call->pin.space) != 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_wc_setting_get(call, call->collection, MSY_WC_PATH_KEY,
                                                      member->recorded, sizeof member->recorded);
    return status != MESHSYNC_OK || strcmp(member->recorded, member->path) == 0 ||
                   member_is_still_pinned(call, member)
               ? status
               : msy_wc_push_setting(call, call->collection, MSY_WC_PATH_KEY,
                                     meshsync_value_bytes(member->path, strlen(member->path)),
                                     NULL);
}

meshsync_status msy_wc_push_record_path(struct msy_wc_call *call)
{
    const meshsync_status status =
        call->collection[0] != '\0' ? member_run(call, member_record) : MESHSYNC_OK;
    /* A pin needs no project file, so a damaged one does not stop its push. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
                   status == MESHSYNC_E_UNSUPPORTED
               ? MESHSYNC_OK
               : status;
}
