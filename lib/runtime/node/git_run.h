/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks the program `git` about a repository.
 *
 * A repository's configuration may come from a stranger. Its file system monitor, hooks, pager and
 * transports are disabled, so a partial clone fetches nothing. Callers must use no command that
 * runs filters or drivers, such as `status`, `diff`, `add` or `checkout`.
 */
#ifndef MSY_NODE_GIT_RUN_H
#define MSY_NODE_GIT_RUN_H

#include "base/buf.h"
#include "base/error.h"

#define MSY_GIT_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct msy_git_command {
    /* Git finds the repository from here, and not from the GIT_DIR of a hook. */
    const char *directory;
    /* MSY_GIT_ARGS("--literal-pathspecs", "ls-files", "--", name), for example. */
    const char *const *args;
    meshsync_bytes input;
    bool accepts_any_owner; /* Git otherwise refuses the repository of another user. */
    bool contacts_remotes;  /* Only where the user would otherwise have to run 'git fetch'. */
};

/* Replaces the content of `out` with the standard output. A zero follows it, outside `len`.
 *
 * Returns E_NOT_FOUND if Git exits with 1, by which its queries say no. Returns E_RESOURCE if there
 * is no `git`, E_LIMIT if the output exceeds the limit of `out`, and E_IO with Git's message for
 * other failures. */
meshsync_status msy_git_run(const struct msy_git_command *command, struct msy_buf *out,
                            meshsync_error *error);
/* The same without input, and without the last line feed of the output. */
meshsync_status msy_git_ask(const char *directory, const char *const *args, struct msy_buf *out,
                            meshsync_error *error);
/* Reads the file `name` of `directory` at a revision, or at a stage of the index such as ":2".
 * Returns E_NOT_FOUND if there is no such revision, or it lacks the file. */
meshsync_status msy_git_read_file(const char *directory, const char *revision, const char *name,
                                  struct msy_buf *out, meshsync_error *error);
/* Writes the unified diff of two files or directories, whose names it shows unchanged. It uses no
 * repository, and so none of its drivers. */
meshsync_status msy_git_compare(const char *directory, const char *before, const char *after,
                                struct msy_buf *out, meshsync_error *error);
/* Tells whether the index has the file `name` of `directory`, or any file below that name. */
meshsync_status msy_git_tracks(const char *directory, const char *name, bool *tracks,
                               meshsync_error *error);

#endif
