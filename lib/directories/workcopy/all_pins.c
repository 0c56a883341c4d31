/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the pins around the current directory, and runs a command for each. */
#include "workcopy/all_pins.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"
#include "node/git_ignore.h"
#include "workcopy/project.h"
#include "workcopy/pull.h"
#include "workcopy/report.h"
#include "workcopy/unpinned.h"

struct pins_request {
    struct msy_buf *paths;
    bool needs_files;
};

/* `here` and `pin` are relative to the top of the work tree. */
static void pins_append_relative(struct msy_buf *paths, const char *here, const char *pin)
{
    size_t len = strcspn(here, "/");
    while (len > 0 && strncmp(here, pin, len) == 0 && pin[len] == '/') {
        pin += len + 1;
        here += len + (here[len] == '/');
        len = strcspn(here, "/");
    }
    for (; len > 0; len = strcspn(here, "/")) {
        (void)msy_buf_append(paths, "../", 3);
        here += len + (here[len] == '/');
    }
    (void)msy_buf_append(paths, pin, strlen(pin) + 1);
}

static meshsync_status pins_find_in_tree(const char *top, const char *here, struct msy_buf *paths,
                                         meshsync_error *error)
{
    struct msy_buf found;
    msy_buf_init(&found, paths->alloc, MSY_WC_PINS_BYTES_MAX);
    const meshsync_status status = msy_wc_pin_find_all(top, &found, error);
    for (size_t at = 0; status == MESHSYNC_OK && at < found.len;) {
        const char *pin = (const char *)found.data + at;
        pins_append_relative(paths, here, pin + strlen(top) + 1);
        at += strlen(pin) + 1;
    }
    msy_buf_fini(&found);
    return status;
}

static int pins_visit(void *paths, int dir_fd, const char *name)
{
    const char *dot = strrchr(name, '.');
    (void)dir_fd;
    if (dot != NULL && strcmp(dot, MSY_WC_PIN_SUFFIX) == 0) {
        (void)msy_buf_append(paths, name, strlen(name) + 1);
    }
    return 0;
}

meshsync_status msy_wc_find_pins(bool descends, struct msy_buf *paths, meshsync_error *error)
{
    char *top = msy_new(paths->alloc, PATH_MAX), *below = NULL;
    if (top == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const int git_fd = getcwd(top, PATH_MAX) != NULL ? msy_git_find(top, &below) : -1;
    const size_t start = msy_buf_begin(paths);
    meshsync_status status = MESHSYNC_OK;
    msy_fs_close(git_fd);
    if (git_fd >= 0 && below != top && below[0] == '/') {
        *below = '\0';
        status = pins_find_in_tree(top, below + 1, paths, error);
    } else if (git_fd >= 0 || descends) {
        status = msy_wc_pin_find_all(".", paths, error);
    } else {
        /* A directory that cannot be listed has no pin of this user. */
        (void)msy_fs_each(AT_FDCWD, ".", pins_visit, paths);
    }
    msy_free(paths->alloc, top, PATH_MAX);
    return status == MESHSYNC_OK && msy_buf_end(paths, start) != MESHSYNC_OK
               ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory")
               : status;
}

/* A path that was pulled and is gone stays in the list, so that its loss is reported. */
static bool pins_was_pulled(struct msy_wc_call *call, const char *pin)
{
    struct msy_wc_place *place = &call->place;
    struct stat found;
    bool was = msy_wc_place_open(place, call->alloc, pin, NULL) != MESHSYNC_OK ||
               fstatat(place->parent_fd, place->name, &found, AT_SYMLINK_NOFOLLOW) == 0 ||
               errno != ENOENT;
    (void)snprintf(call->scratch, sizeof call->scratch, MSY_WC_WORK_NAME "/%s/" MSY_WC_RECORD_NAME,
                   place->name);
    was = was || fstatat(place->parent_fd, call->scratch, &found, 0) == 0;
    msy_wc_place_close(place);
    return was;
}

static meshsync_status pins_select(struct msy_wc_call *call, const void *arguments)
{
    const struct pins_request *request = arguments;
    struct msy_buf *paths = request->paths;
    const meshsync_status status = msy_wc_find_pins(true, paths, call->error);
    const size_t end = paths->len;
    bool has_outer = false;
    if (status != MESHSYNC_OK) {
        return status;
    }
    paths->len = 0;
    for (size_t at = 0, size = 0; at < end; at += size) {
        const char *pin = (const char *)paths->data + at;
        size = strlen(pin) + 1;
        if (!request->needs_files || pins_was_pulled(call, pin)) {
            has_outer = has_outer || strncmp(pin, "../", 3) == 0;
            memmove(paths->data + paths->len, pin, size);
            paths->len += size;
        }
    }
    if (paths->len == 0) {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND, "%s",
                        end > 0 ? "none of the pinned paths is here; pull them first"
                                : "there is no pin (PATH.mesh) in this Git work tree or directory; "
                                  "name the path, or clone a ticket");
    }
    /* In release 0.5, the same call spared the paths outside the current directory. */
    return has_outer && msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE)
               ? msy_fail(call->error, MESHSYNC_E_INVALID,
                          "with `force`, this would discard work outside the current directory; "
                          "name the paths, or go to the top of the Git work tree")
               : MESHSYNC_OK;
}

meshsync_status msy_wc_run_each(const struct msy_wc_command *command, const struct msy_buf *paths,
                                const meshsync_workcopy_options *options,
                                meshsync_workcopy_report **report, meshsync_error *error)
{
    meshsync_workcopy_report *last = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; at < paths->len;) {
        meshsync_workcopy_report *next = NULL;
        const char *path = (const char *)paths->data + at;
        const meshsync_status own =
            msy_wc_run(command, path, options, &next, status == MESHSYNC_OK ? error : NULL);
        status = status == MESHSYNC_OK ? own : status;
        if (last != NULL) {
            last->next = next;
        } else {
            msy_wc_report_replace(report, next);
        }
        last = next;
        at = next == NULL || own == MESHSYNC_E_CANCELLED ? paths->len : at + strlen(path) + 1;
    }
    return status;
}

static void pins_chain(meshsync_workcopy_report **first, meshsync_workcopy_report *more)
{
    meshsync_workcopy_report *last = *first;
    while (last != NULL && last->next != NULL) {
        memcpy(&last, &last->next, sizeof(void *)); /* It is constant only for callers. */
    }
    if (last != NULL) {
        last->next = more;
    } else {
        *first = more;
    }
}

struct pins_unpinned {
    struct msy_buf paths;
    char here[PATH_MAX], path[PATH_MAX];
};

static void pins_add_unpinned(void *user, const char *pin)
{
    struct pins_unpinned *search = user;
    struct stat found;
    (void)snprintf(search->path, PATH_MAX, "%.*s", (int)(strlen(pin) - strlen(MSY_WC_PIN_SUFFIX)),
                   pin);
    if (fstatat(AT_FDCWD, pin, &found, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT &&
        fstatat(AT_FDCWD, search->path, &found, AT_SYMLINK_NOFOLLOW) == 0) {
        pins_append_relative(&search->paths, search->here + 1, pin + 1);
    }
}

meshsync_status msy_wc_run_unpinned(const meshsync_workcopy_options *options,
                                    meshsync_workcopy_report **report, meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct pins_unpinned *search = msy_new(&alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_buf_init(&search->paths, &alloc, MSY_WC_PINS_BYTES_MAX);
    if (getcwd(search->here, PATH_MAX) != NULL && msy_git_is_around(search->here)) {
        msy_wc_project_each(&alloc, search->here, pins_add_unpinned, search);
    }
    const bool is_listed = search->paths.failed == MESHSYNC_OK;
    meshsync_status status =
        is_listed ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    for (size_t at = 0; is_listed && status != MESHSYNC_E_CANCELLED && at < search->paths.len;) {
        const char *pin = (const char *)search->paths.data + at;
        meshsync_workcopy_report *next = NULL;
        const meshsync_status own = msy_wc_run(&msy_wc_unpinned_command, pin, options, &next,
                                               status == MESHSYNC_OK ? error : NULL);
        if (own == MESHSYNC_OK && next->notes_count == 0) {
            meshsync_workcopy_report_free(next);
        } else {
            pins_chain(report, next);
        }
        status = status == MESHSYNC_OK ? own : status;
        at += strlen(pin) + 1;
    }
    msy_buf_fini(&search->paths);
    msy_free(&alloc, search, sizeof *search);
    return status;
}

/* Ends a pull of all pins, whose result is `status`. It comes last, so that the path of a renamed
 * pin can copy the files. */
static meshsync_status pins_end_pull(meshsync_status status, bool has_pins,
                                     const meshsync_workcopy_options *options,
                                     meshsync_workcopy_report **first, meshsync_error *error)
{
    meshsync_workcopy_report *more = NULL;
    meshsync_error problem = {0};
    if (*first == NULL ||
        (has_pins ? status == MESHSYNC_E_CANCELLED : status != MESHSYNC_E_NOT_FOUND) ||
        (options != NULL && (options->flags & MESHSYNC_WORKCOPY_FETCH) != 0)) {
        return status;
    }
    const meshsync_status own = msy_wc_run_unpinned(options, &more, &problem);
    if (!has_pins && more != NULL) {
        meshsync_workcopy_report_free(*first);
        *first = NULL;
        status = MESHSYNC_OK;
    }
    pins_chain(first, more);
    if (status == MESHSYNC_OK && error != NULL) {
        *error = problem;
    }
    return status == MESHSYNC_OK ? own : status;
}

meshsync_status msy_wc_run_all(const struct msy_wc_command *command, bool needs_files,
                               const meshsync_workcopy_options *options,
                               meshsync_workcopy_report **report, meshsync_error *error)
{
    const struct msy_wc_command select = {command->name, command->takes, pins_select};
    meshsync_workcopy_report *first = NULL;
    struct msy_alloc alloc;
    struct msy_buf paths;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&paths, &alloc, MSY_WC_PINS_BYTES_MAX);
    const struct pins_request request = {&paths, needs_files};
    meshsync_status status = msy_wc_run(&select, &request, options, &first, error);
    const bool has_pins = status == MESHSYNC_OK;
    status = has_pins ? msy_wc_run_each(command, &paths, options, &first, error) : status;
    if (command == &msy_wc_pull_command) {
        status = pins_end_pull(status, has_pins, options, &first, error);
    }
    msy_buf_fini(&paths);
    if (report != NULL) {
        *report = first;
    } else {
        meshsync_workcopy_report_free(first);
    }
    return status;
}
