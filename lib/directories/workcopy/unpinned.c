/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether the files of a path go with its pin. */
#include "workcopy/unpinned.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"
#include "node/git_run.h"
#include "workcopy/project.h"
#include "workcopy/pull.h"
#include "workcopy/remote.h"
#include "workcopy/update.h"
#include "workcopy/visits.h"

enum { UNPINNED_LIST_BYTES_MAX = 1 << 30 }; /* The names of ten million files. */

struct unpinned {
    struct msy_wc_call *call;
    struct msy_buf answer;
    struct msy_wc_removal removal;
    bool is_job;
    bool has_new_owner; /* DVC or other pins have taken over the files. */
};

/* True if the pin is only deleted from the work tree, or stashed. */
static bool unpinned_is_pending(struct unpinned *path)
{
    static const char *const revisions[] = {"HEAD", "refs/stash", "refs/stash^3"};
    struct msy_wc_call *call = path->call;
    bool has = false;
    for (size_t i = 0; !has && i < sizeof revisions / sizeof *revisions; i++) {
        (void)snprintf(call->scratch, sizeof call->scratch, "%s:./%s", revisions[i],
                       call->place.pin_name);
        has = msy_git_ask(call->place.parent,
                          MSY_GIT_ARGS("rev-parse", "-q", "--verify", call->scratch), &path->answer,
                          NULL) == MESHSYNC_OK;
        /* A stash also has the pins of the commit that it was made on. */
        if (has && i == 1) {
            (void)snprintf(call->scratch, sizeof call->scratch, "refs/stash^:./%s",
                           call->place.pin_name);
            has = msy_git_ask(call->place.parent,
                              MSY_GIT_ARGS("rev-parse", "-q", "--verify", call->scratch),
                              &path->answer, NULL) != MESHSYNC_OK;
        }
    }
    return has;
}

static meshsync_status unpinned_find_owners(struct unpinned *path)
{
    struct msy_wc_call *call = path->call;
    const struct msy_wc_place *place = &call->place;
    char outer[MSY_WC_SHOWN_BYTES];
    const char *last = "";
    (void)snprintf(call->scratch, sizeof call->scratch, "%s.dvc", place->name);
    path->has_new_owner = msy_fs_access(place->parent_fd, call->scratch, F_OK) == 0 ||
                          msy_wc_find_outer(place, outer);
    meshsync_status status = msy_git_ask(
        place->parent, MSY_GIT_ARGS("--literal-pathspecs", "ls-files", "-z", "--", place->name),
        &path->answer, call->error);
    for (size_t at = 0; status == MESHSYNC_OK && at < path->answer.len; at += strlen(last) + 1) {
        const char *name = (const char *)path->answer.data + at, *slash = strchr(name, '/');
        const char *dot = strrchr(name, '.');
        path->has_new_owner |=
            dot != NULL && (strcmp(dot, MSY_WC_PIN_SUFFIX) == 0 || strcmp(dot, ".dvc") == 0);
        if (strcmp(name, last) != 0) { /* A conflict has several stages. */
            status =
                msy_wc_listing_add(call, &path->removal.tracked,
                                   &(struct msy_wc_entry){.path = slash != NULL ? slash + 1 : ""});
        }
        last = name;
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, &path->removal.tracked) : status;
}

/* Returns why all files must stay, or NULL. */
static const char *unpinned_doubt(struct unpinned *path)
{
    struct msy_wc_call *call = path->call;
    const struct msy_wc_state *state = &call->record.state;
    struct stat found;
    if (fstatat(call->place.parent_fd, call->place.name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
        S_ISLNK(found.st_mode)) {
        return "it is a link";
    }
    if (path->removal.forces) {
        return NULL;
    }
    if (msy_wc_has_backlog(call) || state->pushing.name[0] != '\0' || state->merged[0][0] != '\0') {
        return "its version may be only on this machine";
    }
    return msy_wc_visits_took_pin(call) ? NULL : "no checkout or merge has removed the pin";
}

static meshsync_status unpinned_remove(struct unpinned *path)
{
    struct msy_wc_call *call = path->call;
    struct msy_wc_manifest manifest;
    const struct msy_wc_goal goal = {
        .manifest = &manifest, .only = call->record.state.only, .removal = &path->removal};
    meshsync_status status = msy_wc_refuse_synced(call);
    status =
        status == MESHSYNC_OK ? msy_wc_open_space(call, MSY_WC_WRITES | MSY_WC_USES_KEY) : status;
    status = status == MESHSYNC_OK ? msy_wc_pull_begin(call, &manifest) : status;
    return status == MESHSYNC_OK ? msy_wc_update(call, &goal) : status;
}

static meshsync_status unpinned_keep(struct unpinned *path, const char *why)
{
    struct msy_wc_call *call = path->call;
    msy_wc_note(call, "kept files of '%s': %s", call->shown, why);
    if (path->is_job) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "'%s' has files, but no pin any more; delete it%s", call->shown,
                        path->removal.forces ? "" : ", or pull with `force`");
    }
    (void)snprintf(call->scratch, sizeof call->scratch, "./%s", call->place.name);
    if (msy_git_ask(call->place.parent, MSY_GIT_ARGS("check-ignore", "-q", "--", call->scratch),
                    &path->answer, NULL) == MESHSYNC_OK) {
        msy_wc_note(call, "Git shows '%s' once you delete its line from .gitignore", call->shown);
    }
    return MESHSYNC_OK;
}

static meshsync_status unpinned_settle(struct unpinned *path)
{
    struct msy_wc_call *call = path->call;
    meshsync_status status = unpinned_find_owners(path);
    const char *why = status == MESHSYNC_OK && !path->has_new_owner ? unpinned_doubt(path) : NULL;
    if (status == MESHSYNC_OK && !path->has_new_owner && why == NULL) {
        status = unpinned_remove(path);
        why = path->removal.kept > 0 ? "they have changes that are not pushed" : NULL;
    }
    if (status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY) {
        return status;
    }
    why = status != MESHSYNC_OK ? call->error->message : why;
    msy_git_show_path(call->place.parent, call->place.name);
    msy_wc_visits_settle(call);
    if (call->report->removed > 0) {
        msy_wc_note(call, "the files of '%s' return with its pin, at the next pull", call->shown);
    }
    return why != NULL ? unpinned_keep(path, why) : MESHSYNC_OK;
}

static meshsync_status unpinned_run(struct msy_wc_call *call, const void *name)
{
    const struct msy_wc_state *state = &call->record.state;
    struct unpinned path = {.call = call};
    /* The lock's holder may be a first push, and an interrupted clone has no pin yet either. */
    if (msy_wc_open_path(call, name, false) != MESHSYNC_OK || call->record.lock_fd < 0 ||
        !call->place.is_in_git || call->pin_error.status != MESHSYNC_E_NOT_FOUND ||
        state->base.name[0] == '\0') {
        return MESHSYNC_OK;
    }
    path.is_job = msy_key_text(call->options.key) != NULL && state->node[0] == '\0';
    path.removal.forces = path.is_job && msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE);
    msy_buf_init(&path.answer, call->alloc, UNPINNED_LIST_BYTES_MAX);
    const meshsync_status status =
        (path.is_job || !msy_wc_visits_are_settled(call)) && !unpinned_is_pending(&path)
            ? unpinned_settle(&path)
            : MESHSYNC_OK;
    msy_wc_listing_fini(&path.removal.tracked);
    msy_buf_fini(&path.answer);
    return status;
}

const struct msy_wc_command msy_wc_unpinned_command = {"pull", MSY_WC_PULL_TAKES, unpinned_run};
