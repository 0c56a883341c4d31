/* SPDX-License-Identifier: Apache-2.0 */
/* 'git install' and 'git uninstall' edit a repository's configuration, attributes and hooks.
 *
 * A hook that is a shell script gets a block after its first line, so it keeps the name and the
 * place by which hook managers dispatch. Any other hook is renamed, and a new script calls it
 * through a directory of links, in which it has its old name and neighbours. The block does nothing
 * unless the repository's own configuration names the program, because repositories and people can
 * share a directory of hooks. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/git_run.h"
#include "values/values.h"
#include "versions/git_block.h"
#include "versions/versions.h"
#include "workcopy/record.h"

#define SETUP_KEY "meshsync.program"
#define SETUP_KEPT ".before-meshsync"
#define SETUP_VIEW "before-meshsync"
#define SETUP_IF "meshsync=$(git config --local " SETUP_KEY "); then\n"
#define SETUP_CALL "\"$(git config --local " SETUP_KEY ")\" git hook "
/* The rest of the hook still runs after a failure. */
#define SETUP_PULL "    \"$meshsync\" git hook pull \"$PPID\" </dev/null || trap 'exit 1' EXIT\n"
enum { SETUP_FILE_BYTES_MAX = 1 << 20 }; /* A larger hook is no script. */

static const char setup_script[] = "#!/bin/sh\n# Created by 'meshnode git install'.\n";
static const char setup_chain[] =
    "#!/bin/sh\n[ ! -x \"$0" SETUP_KEPT "\" ] || exec \"${0%/*}/" SETUP_VIEW "/${0##*/}\" \"$@\"\n";
static const struct {
    const char *name, *lines;
} setup_hooks[] = {
    {"post-checkout", "if " SETUP_IF SETUP_PULL "fi\n"},
    {"post-merge", "if " SETUP_IF SETUP_PULL "fi\n"},
    {"post-rewrite", "if " SETUP_IF SETUP_PULL "fi\n"},
    /* No other hook sees a reset, a stash, or a merge that has stopped at a conflict. */
    {"post-index-change", "if [ \"$1\" = 1 ] && " SETUP_IF SETUP_PULL "fi\n"},
    {"pre-push", "if " SETUP_IF "    meshsync_refs=$(cat)\n"
                 "    printf '%s\\n' \"$meshsync_refs\" | \"$meshsync\" git hook check || exit\n"
                 "    [ -z \"$meshsync_refs\" ] || exec <<EOF\n$meshsync_refs\nEOF\nfi\n"}};

struct setup {
    bool installs;
    meshsync_error error;
    struct msy_alloc alloc;
    struct msy_buf out, worktrees, before, after;
    int dir_fd;
    char directory[PATH_MAX];
    bool has_shared_hooks, has_configured_hooks;
};

static meshsync_status setup_ask(struct setup *setup, const char *top, const char *const *args)
{
    return msy_git_ask(top, args, &setup->out, &setup->error);
}

/* ---- Files ---- */

static bool setup_leaves(const struct setup *setup, const char *text)
{
    return msy_bytes_equal(msy_buf_bytes(&setup->after), meshsync_bytes_of(text));
}

/* Keeps the file's permissions. `mode` is for a new one. */
static int setup_write(struct setup *setup, const char *name, mode_t mode)
{
    struct msy_fs_replacement file = {
        .dir_fd = setup->dir_fd, .name = name, .temporary = ".meshsync.new"};
    struct stat old;
    if (msy_bytes_equal(msy_buf_bytes(&setup->before), msy_buf_bytes(&setup->after))) {
        return 0;
    }
    (void)unlinkat(file.dir_fd, file.temporary, 0);
    file.fd = openat(file.dir_fd, file.temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    if (file.fd < 0) {
        return errno;
    }
    const bool is_kept =
        fstatat(file.dir_fd, name, &old, 0) != 0 || fchmod(file.fd, old.st_mode & 0777) == 0;
    return msy_fs_replace_end(&file, is_kept ? msy_fs_write(file.fd, msy_buf_bytes(&setup->after))
                                             : errno);
}

/* Opens setup->directory. Without one, there is nothing to uninstall, and `dir_fd` stays -1. */
static meshsync_status setup_enter(struct setup *setup)
{
    msy_fs_close(setup->dir_fd);
    (void)(setup->installs && mkdir(setup->directory, 0777) == 0);
    setup->dir_fd = open(setup->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return setup->dir_fd >= 0 || (!setup->installs && (errno == ENOENT || errno == ENOTDIR))
               ? MESHSYNC_OK
               : msy_fs_fail(setup->directory, errno, "opening it", &setup->error);
}

static meshsync_status setup_outcome(struct setup *setup, const char *name, int failure)
{
    if (failure == EBADMSG || failure == EEXIST) {
        return msy_fail(&setup->error, MESHSYNC_E_STATE, "%s in %s %s", name, setup->directory,
                        failure == EBADMSG ? "has a part of meshsync's lines; remove them"
                                           : "has an older copy, which ends in " SETUP_KEPT
                                             "; remove one of them");
    }
    return failure == 0 ? MESHSYNC_OK : msy_fs_fail(setup->directory, failure, name, &setup->error);
}

/* ---- Hooks ---- */

/* These two return an errno value. */
static int setup_add_hook(struct setup *setup, const char *name, const char *kept,
                          const char *lines)
{
    struct stat found;
    int failure = msy_wc_read_file(setup->dir_fd, name, &setup->before);
    if (failure != 0 || git_block_shell_line(&setup->before) == 0 ||
        msy_fs_access(setup->dir_fd, name, X_OK) != 0) {
        const bool has_kept = fstatat(setup->dir_fd, kept, &found, AT_SYMLINK_NOFOLLOW) == 0;
        if (failure != ENOENT &&
            (has_kept || renameat(setup->dir_fd, name, setup->dir_fd, kept) != 0)) {
            return has_kept ? EEXIST : errno;
        }
        const char *script = failure != ENOENT || has_kept ? setup_chain : setup_script;
        msy_buf_reset(&setup->before);
        if (msy_buf_append(&setup->before, script, strlen(script)) != MESHSYNC_OK) {
            return ENOMEM;
        }
    }
    failure =
        git_block_edit(&setup->before, &setup->after, git_block_shell_line(&setup->before), lines);
    return failure == 0 ? setup_write(setup, name, 0777) : failure;
}

static int setup_remove_hook(struct setup *setup, const char *name, const char *kept)
{
    int failure = msy_wc_read_file(setup->dir_fd, name, &setup->before);
    if (failure != 0) {
        return failure == EACCES || failure == EIO || failure == ENOMEM ? failure : 0;
    }
    if ((failure = git_block_edit(&setup->before, &setup->after, 0, NULL)) != 0) {
        return failure;
    }
    if (setup_leaves(setup, setup_chain) &&
        renameat(setup->dir_fd, kept, setup->dir_fd, name) == 0) {
        return 0;
    }
    if (setup_leaves(setup, setup_script)) {
        return unlinkat(setup->dir_fd, name, 0) == 0 ? 0 : errno;
    }
    return setup_write(setup, name, 0777);
}

/* Links an entry of the hooks into SETUP_VIEW. A renamed hook takes the place of its new script. */
static int setup_link(void *user, int dir_fd, const char *name)
{
    char target[NAME_MAX + sizeof "../"], link[NAME_MAX + sizeof SETUP_VIEW "/"];
    const size_t len = strlen(name), suffix = strlen(SETUP_KEPT);
    const bool is_kept = len > suffix && strcmp(name + len - suffix, SETUP_KEPT) == 0;
    (void)user;
    (void)snprintf(target, sizeof target, "../%s", name);
    (void)snprintf(link, sizeof link, SETUP_VIEW "/%.*s", (int)(is_kept ? len - suffix : len),
                   name);
    if (is_kept) {
        (void)unlinkat(dir_fd, link, 0);
    }
    return strcmp(name, SETUP_VIEW) == 0 || symlinkat(target, dir_fd, link) == 0 || errno == EEXIST
               ? 0
               : errno;
}

static int setup_unlink(void *user, int dir_fd, const char *name)
{
    struct stat found;
    (void)user;
    return fstatat(dir_fd, name, &found, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISLNK(found.st_mode) ||
                   unlinkat(dir_fd, name, 0) == 0
               ? 0
               : errno;
}

static int setup_view(const struct setup *setup, bool is_needed)
{
    if (!is_needed) {
        const int failure = msy_fs_each(setup->dir_fd, SETUP_VIEW, setup_unlink, NULL);
        (void)unlinkat(setup->dir_fd, SETUP_VIEW, AT_REMOVEDIR);
        return failure;
    }
    return mkdirat(setup->dir_fd, SETUP_VIEW, 0777) == 0 || errno == EEXIST
               ? msy_fs_each(setup->dir_fd, ".", setup_link, NULL)
               : errno;
}

static meshsync_status setup_locate(struct setup *setup, const char *top, const char *path,
                                    const char *below)
{
    return snprintf(setup->directory, PATH_MAX, "%s%s%s%s", path[0] == '/' ? "" : top,
                    path[0] == '/' ? "" : "/", path, below) < PATH_MAX
               ? MESHSYNC_OK
               : msy_fs_fail(top, ENAMETOOLONG, "finding its hooks", &setup->error);
}

/* Sets setup->directory. The last value of core.hooksPath is the one by which msy_git_run() turns
 * the hooks off, so Git cannot be asked directly. */
static meshsync_status setup_find_hooks(struct setup *setup, const char *top, bool *is_shared)
{
    const char *path = NULL;
    meshsync_status status = setup_ask(
        setup, top,
        MSY_GIT_ARGS("config", "-z", "--show-scope", "--type=path", "--get-all", "core.hooksPath"));
    for (size_t at = 0; status == MESHSYNC_OK && at < setup->out.len;) {
        const char *scope = (const char *)setup->out.data + at;
        at += strlen(scope) + 1;
        const char *value = at < setup->out.len ? (const char *)setup->out.data + at : "";
        at += strlen(value) + 1;
        if (strcmp(scope, "command") != 0) {
            path = value;
            *is_shared =
                value[0] == '/' && (strcmp(scope, "global") == 0 || strcmp(scope, "system") == 0);
        }
    }
    if (status != MESHSYNC_OK || path != NULL) {
        setup->has_configured_hooks = true;
        return status == MESHSYNC_OK ? setup_locate(setup, top, path, "") : status;
    }
    status = setup_ask(setup, top, MSY_GIT_ARGS("rev-parse", "--git-common-dir"));
    return status == MESHSYNC_OK ? setup_locate(setup, top, (const char *)setup->out.data, "/hooks")
                                 : status;
}

static meshsync_status setup_worktree(struct setup *setup, const char *top)
{
    bool is_shared = false, has_kept = false;
    meshsync_status status = setup_find_hooks(setup, top, &is_shared);
    setup->has_shared_hooks |= is_shared;
    if (status != MESHSYNC_OK || (is_shared && !setup->installs)) {
        return status;
    }
    status = setup_enter(setup);
    for (size_t i = 0; i < sizeof setup_hooks / sizeof *setup_hooks; i++) {
        const char *name = setup_hooks[i].name;
        char kept[64];
        (void)snprintf(kept, sizeof kept, "%s" SETUP_KEPT, name);
        msy_buf_reset(&setup->before);
        if (status == MESHSYNC_OK && setup->dir_fd >= 0) {
            status = setup_outcome(setup, name,
                                   setup->installs
                                       ? setup_add_hook(setup, name, kept, setup_hooks[i].lines)
                                       : setup_remove_hook(setup, name, kept));
        }
        has_kept =
            has_kept || (setup->dir_fd >= 0 && msy_fs_access(setup->dir_fd, kept, F_OK) == 0);
    }
    /* The hooks that were renamed before a failure need their links too. */
    const int failure = setup->dir_fd >= 0 ? setup_view(setup, has_kept) : 0;
    return status == MESHSYNC_OK ? setup_outcome(setup, SETUP_VIEW, failure) : status;
}

/* A relative core.hooksPath names another directory in each worktree. */
static meshsync_status setup_all_hooks(struct setup *setup)
{
    static const char mark[] = "worktree ";
    struct msy_buf *list = &setup->worktrees;
    meshsync_status status =
        msy_git_ask(".", MSY_GIT_ARGS("rev-parse", "--show-toplevel"), list, &setup->error);
    status = status == MESHSYNC_OK ? setup_worktree(setup, (const char *)list->data) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_git_ask(".", MSY_GIT_ARGS("worktree", "list", "--porcelain"), list, &setup->error);
    char *rest = NULL;
    for (char *text = (char *)list->data, *line;
         status == MESHSYNC_OK && (line = strtok_r(text, "\n", &rest)) != NULL; text = NULL) {
        if (strncmp(line, mark, strlen(mark)) == 0 &&
            setup_locate(setup, ".", line + strlen(mark), "/.git") == MESHSYNC_OK &&
            msy_fs_access(AT_FDCWD, setup->directory, F_OK) == 0) {
            status = setup_worktree(setup, line + strlen(mark));
        }
    }
    return status;
}

/* ---- Drivers ---- */

/* The block comes first, so that the user's own lines override it. */
static meshsync_status setup_attributes(struct setup *setup)
{
    static const char name[] = "attributes";
    meshsync_status status = setup_ask(setup, ".", MSY_GIT_ARGS("rev-parse", "--git-common-dir"));
    if (status == MESHSYNC_OK) {
        status = setup_locate(setup, ".", (const char *)setup->out.data, "/info");
    }
    status = status == MESHSYNC_OK ? setup_enter(setup) : status;
    if (status != MESHSYNC_OK || setup->dir_fd < 0) {
        return status;
    }
    msy_buf_reset(&setup->before);
    int failure = msy_wc_read_file(setup->dir_fd, name, &setup->before);
    if (failure == 0 || failure == ENOENT) {
        failure = git_block_edit(&setup->before, &setup->after, 0,
                                 setup->installs ? "*.mesh merge=meshsync diff=meshsync\n" : NULL);
    }
    if (failure == 0 && setup->after.len == 0 && setup->before.len > 0) {
        failure = unlinkat(setup->dir_fd, name, 0) == 0 ? 0 : errno;
    } else if (failure == 0) {
        failure = setup_write(setup, name, 0666);
    }
    return setup_outcome(setup, name, failure);
}

/* The program's absolute path also works in an editor whose PATH lacks a virtual environment. */
static meshsync_status setup_configure(struct setup *setup)
{
    const char *const settings[][2] = {
        {SETUP_KEY, setup->directory},
        {"merge.meshsync.driver", SETUP_CALL "merge -- %P %O %A %B %L"},
        {"diff.meshsync.command", SETUP_CALL "diff --"}};
    meshsync_status status =
        msy_fs_realpath("/proc/self/exe", setup->directory) != NULL
            ? MESHSYNC_OK
            : msy_fs_fail("meshnode", errno, "finding its own program", &setup->error);
    for (size_t i = 0; status == MESHSYNC_OK && i < sizeof settings / sizeof *settings; i++) {
        const char *key = settings[i][0];
        if (setup->installs) {
            status =
                setup_ask(setup, ".",
                          MSY_GIT_ARGS("config", "--local", "--replace-all", key, settings[i][1]));
        } else if ((status = setup_ask(setup, ".", MSY_GIT_ARGS("config", "--local", key))) ==
                   MESHSYNC_OK) {
            status = setup_ask(setup, ".", MSY_GIT_ARGS("config", "--local", "--unset-all", key));
        }
        status = status == MESHSYNC_E_NOT_FOUND && !setup->installs ? MESHSYNC_OK : status;
    }
    return status;
}

static int setup_run(struct cli_context *ctx, bool installs)
{
    struct setup setup = {.installs = installs, .dir_fd = -1};
    struct msy_buf *const buffers[] = {&setup.out, &setup.worktrees, &setup.before, &setup.after};
    msy_alloc_init(&setup.alloc, NULL, NULL, 0);
    for (size_t i = 0; i < sizeof buffers / sizeof(void *); i++) {
        msy_buf_init(buffers[i], &setup.alloc, 2 * (size_t)SETUP_FILE_BYTES_MAX);
    }
    setup.before.max = SETUP_FILE_BYTES_MAX;
    meshsync_status status = setup_all_hooks(&setup);
    status = status == MESHSYNC_OK ? setup_configure(&setup) : status;
    status = status == MESHSYNC_OK ? setup_attributes(&setup) : status;
    msy_fs_close(setup.dir_fd);
    for (size_t i = 0; i < sizeof buffers / sizeof(void *); i++) {
        msy_buf_fini(buffers[i]);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &setup.error);
    }
    if (setup.has_shared_hooks && !installs) {
        cli_warn(ctx,
                 "other repositories use the hooks in core.hooksPath, so meshsync's lines stay "
                 "there; they do nothing in this repository");
    } else if (setup.has_configured_hooks && !setup.has_shared_hooks) {
        cli_warn(ctx,
                 "this has changed the hooks in core.hooksPath; if Git tracks them, commit them");
    }
    if (!ctx->json) {
        io_text(&ctx->io, installs ? "Git now pulls the pinned data, and merges pins by file\n"
                                   : "Git no longer runs meshnode in this repository\n");
    }
    return CLI_EXIT_DONE;
}

int cmd_git_install(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return setup_run(ctx, true);
}

int cmd_git_uninstall(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return setup_run(ctx, false);
}
