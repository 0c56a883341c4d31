/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the absolute, zero-terminated paths of a space's working copies in a private file of the
 * node. Finds the erased files that they still have, and the others for pulls and archives. */
#include "workcopy/erased_copies.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/private.h>

#include "api/check_arguments.h"
#include "archive/working_files.h"
#include "files/user_cache.h"
#include "workcopy/erased.h"
#include "workcopy/erased_traces.h"
#include "workcopy/manifest.h"
#include "workcopy/project.h"
#include "workcopy/versions.h"

#define PATHS_PREFIX "meshsync.paths-"

struct paths {
    struct msy_wc_call *call;
    struct msy_buf list;
    char name[sizeof PATHS_PREFIX + 2 * MESHSYNC_SPACE_ID_BYTES];
    meshsync_status status;
    meshsync_workcopy_file_fn on_erased; /* A search sets this or the next. */
    msy_working_file_fn on_file;
    void *user;
    const char *skipped; /* Unless NULL, only the listed paths are searched, except this one. */
    meshsync_bytes more; /* Further paths, in the same form. */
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

static void paths_report_cache(void *user, const char *path)
{
    struct paths *at = user;
    if (at->status == MESHSYNC_OK && at->on_erased(at->user, path) != 0) {
        at->status =
            msy_fail(at->call->error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
    }
}

/* Deletes the cached files from before an erasure. A search reports those that stay. */
static void paths_sweep_caches(struct paths *at, meshsync_space *own)
{
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    struct msy_ucache_sweep sweep = {
        .space = id, .on_failure = at->on_erased != NULL ? paths_report_cache : NULL, .user = at};
    msy_hex_encode(id, own->id, sizeof own->id);
    at->status = msy_ucache_count_erasures(own, &sweep.erasures);
    if (at->status != MESHSYNC_OK || sweep.erasures == 0) {
        return;
    }
    struct msy_ucache *cache = msy_new(at->call->alloc, sizeof *cache);
    if (cache == NULL) {
        at->status = MESHSYNC_E_NO_MEMORY;
        return;
    }
    (void)msy_ucache_init(cache, at->call->alloc, NULL); /* Its size does not matter here. */
    msy_ucache_sweep(&sweep, cache->top, own->node->folder_fd);
    msy_ucache_close(cache);
    msy_free(at->call->alloc, cache, sizeof *cache);
}

void msy_wc_remember_path(struct msy_wc_call *call)
{
    meshsync_space *own = NULL;
    struct paths at = {.call = call};
    msy_buf_init(&at.list, call->alloc, SIZE_MAX / 2);
    if (call->directory[0] != '\0' && paths_add_own(&at)) {
        at.status = meshsync_private_locked(call->node, at.name, paths_store, &at, NULL);
    }
    msy_buf_fini(&at.list);
    if (msy_check_space(call->space, &own, NULL) == MESHSYNC_OK) {
        paths_sweep_caches(&at, own);
    }
}

static void paths_add_pin(void *user, const char *pin)
{
    (void)paths_add(user, pin, strlen(pin) - strlen(MSY_WC_PIN_SUFFIX));
}

static meshsync_status paths_report_file(const struct paths *at, const struct msy_wc_entry *entry,
                                         bool is_file)
{
    struct msy_wc_call *call = at->call;
    struct stat found;
    const int len = snprintf(call->scratch, sizeof call->scratch, "%s%s%s", call->place.path,
                             is_file ? "" : "/", is_file ? "" : entry->path);
    if (len >= (int)sizeof call->scratch) {
        return MESHSYNC_OK;
    }
    if (at->on_file != NULL) {
        return entry->kind == MSY_CONTENT_FILE ? at->on_file(at->user, &entry->root, call->scratch)
                                               : MESHSYNC_OK;
    }
    return lstat(call->scratch, &found) == 0 && !S_ISDIR(found.st_mode) &&
                   at->on_erased(at->user, call->scratch) != 0
               ? msy_fail(call->error, MESHSYNC_E_CANCELLED, "the callback cancelled the list")
               : MESHSYNC_OK;
}

/* Reports the files that have erased data under other names. */
static meshsync_status paths_report_traces(const struct paths *at,
                                           const struct msy_wc_listing *base,
                                           const struct msy_wc_listing *erased)
{
    struct msy_wc_call *call = at->call;
    struct msy_wc_cache cache;
    struct msy_wc_scan scan = {.cache = &cache, .base = base, .defers_hashes = true};
    struct msy_wc_listing traces = {0};
    meshsync_workcopy_report unused = {.path = call->shown};
    call->report = &unused;
    msy_wc_cache_open(&cache, &call->record);
    meshsync_status status = msy_wc_scan(call, &scan);
    status = status == MESHSYNC_OK ? msy_wc_erased_traces(call, &scan, &scan.files, erased, &traces)
                                   : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < traces.count; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&traces, i, &entry);
        if (!msy_wc_listing_find(erased, entry.path, NULL)) {
            status = paths_report_file(at, &entry, false);
        }
    }
    msy_wc_listing_fini(&traces);
    msy_wc_scan_fini(&scan);
    msy_wc_cache_close(&cache);
    call->report = NULL;
    return status;
}

static meshsync_status paths_report(const struct paths *at)
{
    struct msy_wc_call *call = at->call;
    struct msy_wc_listing base = {0}, erased = {0};
    const struct msy_wc_listing *files = at->on_file != NULL ? &base : &erased;
    const struct msy_wc_ref *version = &call->record.state.base;
    meshsync_status status = msy_wc_listing_load(call, version, &base);
    if (status == MESHSYNC_OK) {
        status = msy_wc_erased_files(call, msy_wc_files_of(call->collection), version->name, &base,
                                     &erased);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < files->count; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(files, i, &entry);
        if (files == &erased || !msy_wc_listing_find(&erased, entry.path, NULL)) {
            status = paths_report_file(at, &entry, files->is_file);
        }
    }
    if (status == MESHSYNC_OK && files == &erased && erased.count > 0 && !erased.is_file) {
        status = paths_report_traces(at, &base, &erased);
    }
    msy_wc_listing_fini(&base);
    msy_wc_listing_fini(&erased);
    return status;
}

/* The path may be gone, or belong to other data by now. */
static meshsync_status paths_visit(const struct paths *at, const char *path)
{
    struct msy_wc_call *call = at->call;
    meshsync_status status = MESHSYNC_OK;
    if (msy_wc_place_open(&call->place, call->alloc, path, NULL) == MESHSYNC_OK) {
        call->shown = call->place.shown;
        status = msy_wc_record_open(&call->record, &call->place, false, call->error);
        if (status == MESHSYNC_OK &&
            memcmp(call->record.state.space, meshsync_space_id(call->space),
                   MESHSYNC_SPACE_ID_BYTES) == 0) {
            memcpy(call->collection, call->record.state.collection, sizeof call->collection);
            status = paths_report(at);
        }
        msy_wc_record_close(&call->record);
    }
    msy_wc_place_close(&call->place);
    /* An archive reports the files that it lacks itself, and the path may be any pin's. */
    return at->on_file != NULL && status != MESHSYNC_E_NO_MEMORY ? MESHSYNC_OK : status;
}

static meshsync_status paths_search(meshsync_space *own, struct paths at, meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_space *space = own->handle;
    const bool has_paths = at.skipped != NULL ||
                           meshsync_collection_find(space, MSY_VERSIONS_COLLECTION, &info, NULL) !=
                               MESHSYNC_E_NOT_FOUND;
    if (!has_paths && at.on_erased == NULL) {
        return MESHSYNC_OK;
    }
    at.call = msy_new(&own->node->alloc, sizeof *at.call);
    if (at.call == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    at.call->alloc = &own->node->alloc;
    at.call->error = &inner;
    at.call->space = space;
    msy_buf_init(&at.list, at.call->alloc, SIZE_MAX / 2);
    if (at.on_erased != NULL) {
        paths_sweep_caches(&at, own); /* The tags of a live share are pulled too. */
    }
    at.status = at.status == MESHSYNC_OK && has_paths ? paths_load(&at) : at.status;
    for (size_t i = 0, len = 0; i < at.more.len; i += len + 1) {
        const char *path = (const char *)at.more.data + i;
        len = strnlen(path, at.more.len - i);
        (void)(path[0] == '/' && paths_add(&at, path, len));
    }
    /* Releases before 0.6 kept no list, so the current project is searched too. */
    if (has_paths && at.skipped == NULL &&
        getcwd(at.call->scratch, sizeof at.call->scratch) != NULL) {
        msy_wc_project_each(at.call->alloc, at.call->scratch, paths_add_pin, &at);
    }
    const char *list = (const char *)at.list.data;
    for (size_t i = 0; at.status == MESHSYNC_OK && i < at.list.len; i += strlen(list + i) + 1) {
        if (at.skipped == NULL || strcmp(list + i, at.skipped) != 0) {
            at.status = paths_visit(&at, list + i);
        }
    }
    msy_buf_fini(&at.list);
    msy_free(&own->node->alloc, at.call, sizeof *at.call);
    return msy_check_forward(at.status, &inner, "searching the pushed paths", error);
}

meshsync_status meshsync_workcopy_erased_files(meshsync_space *space,
                                               meshsync_workcopy_file_fn callback, void *user,
                                               meshsync_error *error)
{
    meshsync_space *own = NULL;
    const meshsync_status status = msy_check_space(space, &own, error);
    if (status != MESHSYNC_OK || callback == NULL) {
        return status != MESHSYNC_OK ? status : msy_check_given(NULL, "callback", error);
    }
    return paths_search(own, (struct paths){.on_erased = callback, .user = user}, error);
}

meshsync_status msy_wc_other_files(struct msy_wc_call *call, meshsync_bytes more,
                                   msy_working_file_fn visit, void *user)
{
    const struct paths at = {
        .on_file = visit, .user = user, .skipped = call->place.path, .more = more};
    meshsync_space *own = NULL;
    const meshsync_status status = msy_check_space(call->space, &own, NULL);
    return status == MESHSYNC_OK ? paths_search(own, at, NULL) : status;
}

/* A directory that is gone holds nothing. A bucket is not contacted. */
static bool paths_have_storage(meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    if (meshsync_storage_get(space, &info, NULL) != MESHSYNC_OK) {
        return false;
    }
    const char *url = info.local_url[0] != '\0' ? info.local_url : info.url;
    return url[0] != '/' || access(url, F_OK) == 0;
}

static meshsync_status paths_list_files(meshsync_space *space, bool trusts_storage,
                                        msy_working_file_fn visit, void *user,
                                        meshsync_error *error)
{
    return trusts_storage && paths_have_storage(space->handle)
               ? MESHSYNC_OK
               : paths_search(space, (struct paths){.on_file = visit, .user = user}, error);
}

const struct msy_workcopy_hooks msy_workcopy_hooks = {.files = paths_list_files};
