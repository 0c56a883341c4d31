/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether a checkout needs a pull, and whether a pin may leave this machine. Lets "main"
 * follow the pins that do. */
#include "workcopy/git_hooks.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "fs/fs.h"
#include "workcopy/all_pins.h"
#include "workcopy/git_pins.h"
#include "workcopy/key_push.h"
#include "workcopy/remote.h"
#include "workcopy/report.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"
#include "workcopy/visits.h"

enum { HOOKS_BACKLOG_BYTES_MAX = 1 << 26 }; /* The ids of three million versions. */

struct hooks_request {
    const char *path;
    meshsync_bytes text;
    enum msy_wc_lag *lag;
    const char *branch, *commit;
};

static meshsync_status hooks_find_lag(struct msy_wc_call *call, const void *arguments)
{
    const struct hooks_request *request = arguments;
    const struct msy_wc_state *state = &call->record.state;
    const meshsync_status status = msy_wc_open_path(call, request->path, false);
    const meshsync_status pin = call->pin_error.status;
    if (status != MESHSYNC_OK) { /* The pull explains the failure. */
        *request->lag = status == MESHSYNC_E_TYPE || status == MESHSYNC_E_NOT_FOUND ? MSY_WC_FOLLOWS
                                                                                    : MSY_WC_LAGS;
    } else if (pin == MESHSYNC_OK && !call->record.exists) {
        *request->lag = MSY_WC_UNPULLED;
    } else if (pin == MESHSYNC_OK && (state->pulling.name[0] != '\0' ||
                                      strcmp(state->base.name, call->pin.version.name) != 0)) {
        *request->lag = MSY_WC_LAGS;
    } else if (pin == MESHSYNC_OK) {
        bool is_disturbed = false;
        if (msy_wc_visits_check(call, &is_disturbed) != MESHSYNC_OK || is_disturbed ||
            msy_wc_visits_took_files(call) || msy_wc_visits_are_settled(call)) {
            *request->lag = MSY_WC_LAGS;
        }
    }
    return status;
}

enum msy_wc_lag msy_wc_lag_get(const char *path)
{
    static const struct msy_wc_command command = {"status", 0, hooks_find_lag};
    enum msy_wc_lag lag = MSY_WC_FOLLOWS;
    const struct hooks_request request = {.path = path, .lag = &lag};
    (void)msy_wc_run(&command, &request, NULL, NULL, NULL);
    return lag;
}

meshsync_status msy_wc_follow_removals(const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    return msy_wc_run_unpinned(options, report, error);
}

static meshsync_status hooks_check_backlog(void *user, const char *top, const char *parent)
{
    struct msy_wc_call *call = user;
    const char *id = call->pin.version.name;
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_buf ids;
    msy_buf_init(&ids, call->alloc, HOOKS_BACKLOG_BYTES_MAX);
    (void)snprintf(call->scratch, sizeof call->scratch,
                   "%s/" MSY_WC_WORK_NAME "/%s/" MSY_WC_UNDELIVERED_NAME, parent, call->place.name);
    const int failure = msy_wc_read_file(AT_FDCWD, call->scratch, &ids);
    const bool is_listed =
        failure == 0 && (ids.len == 0 || memmem(ids.data, ids.len, id, strlen(id)) != NULL);
    msy_buf_fini(&ids);
    if (failure != 0 && failure != ENOENT && failure != ENOTDIR) {
        return msy_fs_fail(call->shown, failure, "reading its record", call->error);
    }
    const bool is_here = top == parent;
    return !is_listed
               ? MESHSYNC_OK
               : msy_fail(
                     call->error, MESHSYNC_E_STATE,
                     "version %.32s of %s is only on this machine; deliver it by pushing it%s%s",
                     id, call->shown, is_here ? "" : " in ",
                     is_here ? "" : msy_wc_show(top, shown));
}

static meshsync_status hooks_check_version(struct msy_wc_call *call)
{
    meshsync_storage_info storage = {.size = sizeof storage};
    struct msy_wc_version *version = msy_new(call->alloc, sizeof *version);
    if (version == NULL) {
        return msy_wc_no_memory(call);
    }
    /* Without a storage, the others pull from a keeper itself. */
    meshsync_status status =
        msy_wc_is_keeper(call) &&
                meshsync_storage_get(call->space, &storage, NULL) == MESHSYNC_E_NOT_FOUND
            ? MESHSYNC_OK
            : msy_wc_git_each_worktree(call, hooks_check_backlog, call);
    /* Somebody may have pruned the version since this machine delivered it. */
    status = status == MESHSYNC_OK ? msy_wc_sync(call) : status;
    if (status == MESHSYNC_OK) {
        status = msy_wc_version_resolve(call, call->pin.version.name, version);
    }
    if (status == MESHSYNC_OK &&
        memcmp(version->ref.hash, call->pin.version.hash, sizeof version->ref.hash) != 0) {
        status = msy_fail(call->error, MESHSYNC_E_INVALID,
                          "the hash in the pin '%s.mesh' is not that of version %s; push the path "
                          "again",
                          call->shown, version->ref.name);
    }
    msy_free(call->alloc, version, sizeof *version);
    return status;
}

/* Leaves call->space NULL for a text that is no concern of this machine. */
static meshsync_status hooks_open(struct msy_wc_call *call, const struct hooks_request *request,
                                  uint32_t access)
{
    const char *slash = strrchr(request->path, '/');
    /* The path only selects the node and the record, and the checkout may have another branch. */
    meshsync_status status = msy_wc_open_path(call, request->path, false);
    if (status == MESHSYNC_E_NOT_FOUND && slash != NULL) {
        msy_wc_place_close(&call->place);
        status = msy_wc_open_path(call, slash + 1, false);
    }
    const meshsync_error failure = *call->error;
    const meshsync_status parsed =
        msy_wc_pin_parse(request->text, call->shown, &call->pin, call->error);
    if (parsed != MESHSYNC_OK || !msy_wc_is_id(msy_key_name(call->pin.version.name))) {
        return parsed == MESHSYNC_E_TYPE ? MESHSYNC_OK : parsed;
    }
    if (status != MESHSYNC_OK && status != call->pin_error.status) {
        *call->error = failure;
        return status;
    }
    msy_error_clear(&call->pin_error);
    memcpy(call->collection, call->pin.collection, sizeof call->collection);
    status = msy_wc_open_space(call, MSY_WC_WRITES | MSY_WC_OR_READS | access);
    return call->space == NULL && (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_REFUSED)
               ? MESHSYNC_OK
               : status;
}

static meshsync_status hooks_check(struct msy_wc_call *call, const void *arguments)
{
    const meshsync_status status = hooks_open(call, arguments, 0);
    return status == MESHSYNC_OK && call->space != NULL ? hooks_check_version(call) : status;
}

meshsync_status msy_wc_check_pullable(const char *path, meshsync_bytes text,
                                      const meshsync_workcopy_options *options,
                                      meshsync_error *error)
{
    static const struct msy_wc_command command = {"check", 0, hooks_check};
    const struct hooks_request request = {.path = path, .text = text};
    return msy_wc_run(&command, &request, options, NULL, error);
}

/* The version was delivered before. */
static meshsync_status hooks_restock(void *user)
{
    (void)user;
    return MESHSYNC_OK;
}

static meshsync_status hooks_move_main(struct msy_wc_push *push, const char *commit)
{
    struct msy_wc_call *call = push->call;
    const char *id = call->pin.version.name;
    meshsync_status status = hooks_check_version(call);
    status = status == MESHSYNC_OK ? msy_wc_version_get(call, id, &push->base) : status;
    status = status == MESHSYNC_OK ? msy_wc_heads_get(call, &push->heads) : status;
    if (status != MESHSYNC_OK || strcmp(push->heads.main, id) == 0) {
        return status;
    }
    status = msy_wc_job_begin(call);
    status = status == MESHSYNC_OK ? msy_wc_storage_check_latest(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_spare_main(push, &id, 1, commit) : status;
    if (status == MESHSYNC_OK && push->is_stale) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "the branch's history lacks that version");
    }
    status = status == MESHSYNC_OK ? msy_wc_push_record_branch(push) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_move_main(push) : status;
    const struct msy_wc_delivery delivery = {.version = &push->base,
                                             .files = &push->files,
                                             .is_required = !msy_wc_is_keeper(call),
                                             .has_backlog = msy_wc_has_backlog(call),
                                             .restock = hooks_restock,
                                             .others = &push->others};
    return status == MESHSYNC_OK ? msy_wc_job_deliver(push, delivery) : status;
}

static meshsync_status hooks_follow(struct msy_wc_call *call, const void *arguments)
{
    const struct hooks_request *request = arguments;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = hooks_open(call, request, MSY_WC_PUSHES);
    if (status == MESHSYNC_OK && call->space != NULL) {
        status = meshsync_space_get_info(call->space, &info, call->error);
    }
    if (status != MESHSYNC_OK || (info.rights & MESHSYNC_ACTION_TAG) == 0) {
        return status;
    }
    struct msy_wc_push *push = msy_new(call->alloc, sizeof *push);
    struct msy_buf answer;
    if (push == NULL) {
        return msy_wc_no_memory(call);
    }
    push->call = call;
    push->follows_git = true;
    msy_buf_init(&answer, call->alloc, PATH_MAX);
    status = msy_wc_branches_find(call, &answer, &push->branches);
    msy_buf_fini(&answer);
    if (status == MESHSYNC_OK && strcmp(push->branches.main, request->branch) == 0) {
        status = hooks_move_main(push, request->commit);
    }
    msy_free(call->alloc, push, sizeof *push);
    return status;
}

meshsync_status msy_wc_follow_branch(const char *path, meshsync_bytes text, const char *branch,
                                     const char *commit, const meshsync_workcopy_options *options,
                                     meshsync_error *error)
{
    static const struct msy_wc_command command = {"push", 0, hooks_follow};
    const struct hooks_request request = {
        .path = path, .text = text, .branch = branch, .commit = commit};
    return msy_wc_run(&command, &request, options, NULL, error);
}
