/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ignore patterns and the state of the Git work tree around a path. */
#include "workcopy/git_view.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"
#include "workcopy/report.h"

static bool view_has(int git_fd, const char *name)
{
    return git_fd >= 0 && msy_fs_access(git_fd, name, F_OK) == 0;
}

enum msy_wc_git_work msy_wc_git_work(struct msy_wc_call *call)
{
    char *below = NULL;
    const int fd = msy_git_find(call->place.parent, &below);
    const bool rebases = view_has(fd, "rebase-merge") || view_has(fd, "rebase-apply");
    const enum msy_wc_git_work work = view_has(fd, "MERGE_HEAD")         ? MSY_WC_MERGING
                                      : view_has(fd, "REVERT_HEAD")      ? MSY_WC_REVERTING
                                      : rebases                          ? MSY_WC_REBASING
                                      : view_has(fd, "CHERRY_PICK_HEAD") ? MSY_WC_PICKING
                                                                         : MSY_WC_MERGING;
    msy_fs_close(fd);
    return work;
}

void msy_wc_read_patterns(int dir_fd, const char *name, struct msy_buf *patterns)
{
    struct msy_buf text;
    msy_buf_init(&text, patterns->alloc, MSY_IGNORE_BYTES_MAX);
    (void)(msy_wc_read_file(dir_fd, name, &text) == 0 &&
           msy_ignore_parse(msy_buf_bytes(&text), patterns) == MESHSYNC_OK);
    msy_buf_fini(&text);
}

/* Decides on the first `len` bytes of `path`, of which the first `top` name the work tree. */
static bool view_ignores_entry(struct msy_wc_call *call, int git_fd, const char *path, size_t top,
                               size_t len)
{
    struct msy_buf patterns;
    bool ignores = false;
    msy_buf_init(&patterns, call->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    msy_wc_read_patterns(
        git_fd, view_has(git_fd, "commondir") ? "../../info/exclude" : "info/exclude", &patterns);
    for (size_t at = top; at < len; at += 1 + strcspn(path + at + 1, "/")) {
        (void)snprintf(call->scratch, sizeof call->scratch, "%.*s/" MSY_GIT_IGNORE_NAME, (int)at,
                       path);
        msy_wc_read_patterns(AT_FDCWD, call->scratch, &patterns);
        ignores = msy_ignore_match_entry(msy_buf_bytes(&patterns),
                                         msy_bytes(path + at + 1, len - at - 1), path[len] == '/');
        /* The next file starts from this result, and may override it. */
        msy_buf_reset(&patterns);
        (void)msy_ignore_parse(msy_key_name(ignores ? "*" : ""), &patterns);
    }
    msy_buf_fini(&patterns);
    return ignores;
}

static bool view_ignores_pin(struct msy_wc_call *call)
{
    char *below = NULL, *pin = msy_new(call->alloc, PATH_MAX);
    const int git_fd = msy_git_find(call->place.parent, &below);
    bool ignores = false;
    if (git_fd >= 0 && pin != NULL &&
        snprintf(pin, PATH_MAX, "%s" MSY_WC_PIN_SUFFIX, call->place.path) < PATH_MAX) {
        const size_t top = (size_t)(below - call->place.parent);
        for (size_t len = top; !ignores && pin[len] == '/';) {
            len += 1 + strcspn(pin + len + 1, "/");
            ignores = view_ignores_entry(call, git_fd, pin, top, len);
        }
    }
    msy_fs_close(git_fd);
    msy_free(call->alloc, pin, PATH_MAX);
    return ignores;
}

void msy_wc_note_git(struct msy_wc_call *call)
{
    const struct msy_wc_place *place = &call->place;
    char below[NAME_MAX + 2];
    if (msy_git_tracks_path(place->parent, place->pin_name)) {
        return; /* The user has made the choice. */
    }
    if (view_ignores_pin(call)) {
        msy_wc_note(call, "Git ignores the pin '%s.mesh'; add it once with 'git add -f'",
                    call->shown);
    }
    (void)snprintf(below, sizeof below, "%s/", place->name);
    if (msy_git_tracks_path(place->parent, place->name) ||
        msy_git_tracks_path(place->parent, below)) {
        msy_wc_note(call, "Git still tracks files of '%s'; end that with 'git rm -r --cached'",
                    call->shown);
    }
}
