/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the absolute, zero-terminated paths of a space's working copies in a private file of the
 * node, and finds the erased files that they still have. */
#include "workcopy/erased_copies.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/private.h>

#include "api/check_arguments.h"
#include "workcopy/erased.h"
#include "workcopy/manifest.h"
#include "workcopy/project.h"
#include "workcopy/versions.h"

#define PATHS_PREFIX "meshsync.paths-"

struct paths {
    struct msy_wc_call *call;
    struct msy_buf list;
    char name[sizeof PATHS_PREFIX + 2 * MESHSYNC_SPACE_ID_BYTES];
    meshsync_status status;
};

static meshsync_status paths_load(struct paths *at)
{
    struct msy_wc_call *call = at->call;
    meshsync_status status = MESHSYNC_E_LIMIT;
    meshsync_hex_format(meshsync_space_id(call->space), MESHSYNC_SPACE_ID_BYTES,
                        stpcpy(at->name, PATHS_PREFIX));
    msy_buf_reset(&at->list);
    for (size_t len = PATH_MAX; status == MESHSYNC_E_LIMIT && len <= MESHSYNC_PRIVATE_BYTES_MAX;) {
        status = msy_buf_reserve(&at->list, len);
        if (status == MESHSYNC_OK) {
            status = meshsync_private_read(meshsync_space_node(call->space), at->name,
                                           at->list.data, at->list.cap, &len, NULL);
        }
        at->list.len = status == MESHSYNC_OK && len > 0 && at->list.data[len - 1] == 0 ? len : 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns true if the path is new. */
static bool paths_add(struct paths *at, const char *path, size_t len)
{
    const char *list = (const char *)at->list.data;
    for (size_t i = 0; i < at->list.len; i += strlen(list + i) + 1) {
        if (strncmp(list + i, path, len) == 0 && list[i + len] == '\0') {
            return false;
        }
    }
    const size_t start = msy_buf_begin(&at->list);
    (void)msy_buf_append(&at->list, path, len);
    (void)msy_buf_append_u8(&at->list, 0);
    const meshsync_status status = msy_buf_end(&at->list, start);
    at->status = at->status == MESHSYNC_OK ? status : at->status;
    return status == MESHSYNC_OK;
}

static bool paths_add_own(struct paths *at)
{
    const char *path = at->call->place.path;
    return paths_load(at) == MESHSYNC_OK && paths_add(at, path, strlen(path));
}

static void paths_store(void *user)
{
    struct paths *at = user;
    if (paths_add_own(at)) {
        at->status =
            meshsync_private_write(at->call->node, at->name, msy_buf_bytes(&at->list), NULL);
    }
}

void msy_wc_remember_path(struct msy_wc_call *call)
{
    struct paths at = {.call = call};
    msy_buf_init(&at.list, call->alloc, SIZE_MAX / 2);
    if (call->directory[0] != '\0' && paths_add_own(&at)) {
        at.status = meshsync_private_locked(call->node, at.name, paths_store, &at, NULL);
    }
    msy_buf_fini(&at.list);
}

static void paths_add_pin(void *user, const char *pin)
{
    (void)paths_add(user, pin, strlen(pin) - strlen(MSY_WC_PIN_SUFFIX));
}

static meshsync_status paths_report(struct msy_wc_call *call, meshsync_workcopy_file_fn callback,
                                    void *user)
{
    struct msy_wc_listing base = {0}, erased = {0};
    const struct msy_wc_ref *version = &call->record.state.base;
    meshsync_status status = msy_wc_listing_load(call, version, &base);
    if (status == MESHSYNC_OK) {
        status = msy_wc_erased_files(call, MSY_WC_FILES, version->name, &base, &erased);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < erased.count; i++) {
        struct msy_wc_entry entry;
        struct stat found;
        msy_wc_listing_at(&erased, i, &entry);
        const int len = snprintf(call->scratch, sizeof call->scratch, "%s%s%s", call->place.path,
                                 erased.is_file ? "" : "/", erased.is_file ? "" : entry.path);
        if (len < (int)sizeof call->scratch && lstat(call->scratch, &found) == 0 &&
            !S_ISDIR(found.st_mode) && callback(user, call->scratch) != 0) {
            status = msy_fail(call->error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
        }
    }
    msy_wc_listing_fini(&base);
    msy_wc_listing_fini(&erased);
    return status;
}

/* The path may be gone, or belong to other data by now. */
static meshsync_status paths_visit(struct msy_wc_call *call, const char *path,
                                   meshsync_workcopy_file_fn callback, void *user)
{
    meshsync_status status = MESHSYNC_OK;
    if (msy_wc_place_open(&call->place, call->alloc, path, NULL) == MESHSYNC_OK) {
        call->shown = call->place.shown;
        status = msy_wc_record_open(&call->record, &call->place, false, call->error);
        if (status == MESHSYNC_OK &&
            memcmp(call->record.state.space, meshsync_space_id(call->space),
                   MESHSYNC_SPACE_ID_BYTES) == 0) {
            status = paths_report(call, callback, user);
        }
        msy_wc_record_close(&call->record);
    }
    msy_wc_place_close(&call->place);
    return status;
}

meshsync_status meshsync_workcopy_erased_files(meshsync_space *space,
                                               meshsync_workcopy_file_fn callback, void *user,
                                               meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    if (status != MESHSYNC_OK || callback == NULL) {
        return status != MESHSYNC_OK ? status : msy_check_given(NULL, "callback", error);
    }
    if (meshsync_collection_find(space, MSY_VERSIONS_COLLECTION, &info, NULL) ==
        MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    struct paths at = {.call = msy_new(&own->node->alloc, sizeof *at.call)};
    if (at.call == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at.call->alloc = &own->node->alloc;
    at.call->error = &inner;
    at.call->space = space;
    msy_buf_init(&at.list, at.call->alloc, SIZE_MAX / 2);
    at.status = paths_load(&at);
    /* Releases before 0.6 kept no list, so the current project is searched too. */
    if (getcwd(at.call->scratch, sizeof at.call->scratch) != NULL) {
        msy_wc_project_each(at.call->alloc, at.call->scratch, paths_add_pin, &at);
    }
    const char *list = (const char *)at.list.data;
    for (size_t i = 0; at.status == MESHSYNC_OK && i < at.list.len; i += strlen(list + i) + 1) {
        at.status = paths_visit(at.call, list + i, callback, user);
    }
    msy_buf_fini(&at.list);
    msy_free(&own->node->alloc, at.call, sizeof *at.call);
    return msy_check_forward(at.status, &inner, "searching the pushed paths", error);
}
