/* SPDX-License-Identifier: Apache-2.0 */
/* 'git hook' does the work of the hooks and drivers. Git runs them at the top of the work tree. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "daemon/node_options.h"
#include "fs/fs.h"
#include "node/git_run.h"
#include "reader/remedies.h"
#include "secret/unlock.h"
#include "versions/path_call.h"
#include "versions/report.h"
#include "versions/versions.h"
#include "workcopy/git_hooks.h"
#include "workcopy/pin.h"
#include "workcopy/pin_merge.h"

enum { HOOK_BUFFERS = 4, HOOK_BYTES_MAX = 1 << 30 }; /* The list of ten million files. */
enum { HOOK_START_FIELD = 20 }; /* Of /proc/PID/stat, after the program's name. */
#define HOOK_FAILED_NAME "hook-failed"
#define HOOK_BRANCH "refs/heads/"

struct hook {
    struct cli_context *ctx;
    struct msy_alloc alloc;
    struct msy_buf buffers[HOOK_BUFFERS];
    meshsync_workcopy_options options;
    meshsync_options node_options;
    meshsync_workcopy_report *report;
    meshsync_error error;
};

/* Prepares hook->options, with the secret of the path's node. */
static int hook_choose_node(struct hook *hook, const char *path)
{
    struct cli_context *ctx = hook->ctx;
    versions_choose_node(ctx, path);
    cli_node_options(ctx, &hook->node_options);
    hook->node_options.path = NULL;
    hook->options = (meshsync_workcopy_options){
        .size = sizeof hook->options,
        .node_options = &hook->node_options,
        .directory = cli_given(&ctx->args, CLI_OPT_DIR) ? ctx->dir : NULL};
    return node_options_read(ctx, &hook->node_options);
}

/* A file that is too long to be a pin gives a text that is none. */
static meshsync_bytes hook_read_pin(const char *file, struct msy_buf *text)
{
    text->max = MSY_WC_PIN_BYTES_MAX;
    return msy_wc_read_file(AT_FDCWD, file, text) == 0 ? msy_buf_bytes(text)
                                                       : meshsync_bytes_of("?");
}

/* ---- After Git has changed the work tree ---- */

/* A path that follows its pin is left alone, because a pull would restore deleted files. */
static bool hook_needs_pull(const char *pin)
{
    const enum msy_wc_lag lag = msy_wc_lag_get(pin);
    /* Not everybody has access to every path of a repository. */
    return lag == MSY_WC_LAGS ||
           (lag == MSY_WC_UNPULLED &&
            (getenv("MESHNODE_KEY") != NULL ||
             meshsync_workcopy_locate(pin, NULL, NULL, NULL) != MESHSYNC_E_NOT_FOUND));
}

/* One command of Git runs several hooks. The record's directory remembers a failed pull, as the
 * exit code, Git's process with its start time, and the pin, so that no other repeats it. */
struct hook_failure {
    struct msy_wc_place place;
    struct msy_wc_record record;
};

static bool hook_stamp(const char *process, const char *pin, struct msy_buf *stamp)
{
    char path[64], line[1024] = "";
    size_t len = 0;
    (void)snprintf(path, sizeof path, "/proc/%ld/stat", strtol(process, NULL, 10));
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    (void)(fd >= 0 && msy_fs_read(fd, line, sizeof line - 1, &len) == 0);
    msy_fs_close(fd);
    const char *started = strrchr(line, ')');
    for (int i = 0; started != NULL && i < HOOK_START_FIELD; i++) {
        started = strchr(started + 1, ' ');
    }
    msy_buf_reset(stamp);
    return started != NULL && msy_buf_append_u8(stamp, 0) == MESHSYNC_OK &&
           msy_buf_append(stamp, path, strlen(path)) == MESHSYNC_OK &&
           msy_buf_append(stamp, started, 1 + strcspn(started + 1, " ")) == MESHSYNC_OK &&
           msy_wc_read_file(AT_FDCWD, pin, stamp) == 0;
}

/* Stores `code` unless it is CLI_EXIT_DONE. Returns the code stored for this process. */
static int hook_failure(struct hook *hook, const char *process, const char *pin, int code)
{
    struct msy_buf *stamp = &hook->buffers[1], *saved = &hook->buffers[2];
    struct hook_failure *at = msy_new(&hook->alloc, sizeof *at);
    if (at == NULL) {
        return code;
    }
    msy_buf_reset(saved);
    if (msy_wc_place_open(&at->place, &hook->alloc, pin, NULL) == MESHSYNC_OK &&
        msy_wc_record_open(&at->record, &at->place, false, NULL) == MESHSYNC_OK &&
        at->record.lock_fd >= 0 && hook_stamp(process, pin, stamp)) {
        if (code != CLI_EXIT_DONE) {
            stamp->data[0] = (uint8_t)code;
            (void)msy_wc_write_file(at->record.dir_fd, HOOK_FAILED_NAME, HOOK_FAILED_NAME ".new",
                                    msy_buf_bytes(stamp));
        } else if (msy_wc_read_file(at->record.dir_fd, HOOK_FAILED_NAME, saved) == 0 &&
                   saved->len == stamp->len &&
                   memcmp(saved->data + 1, stamp->data + 1, stamp->len - 1) == 0) {
            code = saved->data[0];
        }
    }
    msy_wc_record_close(&at->record);
    msy_wc_place_close(&at->place);
    msy_free(&hook->alloc, at, sizeof *at);
    return code;
}

static int hook_pull_once(struct hook *hook, const char *process, char *pin)
{
    int code = hook_failure(hook, process, pin, CLI_EXIT_DONE);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    versions_choose_node(hook->ctx, pin);
    code = cmd_pull(hook->ctx, 1, &pin);
    if (code != CLI_EXIT_DONE && !hook->ctx->json) {
        io_errf(&hook->ctx->io,
                "note: Git has changed %s, but the files have not followed; continue with "
                "'meshnode pull'\n",
                pin);
    }
    return code != CLI_EXIT_DONE ? hook_failure(hook, process, pin, code) : code;
}

static int hook_remove_unpinned(struct hook *hook)
{
    struct path_call call;
    const int code = path_begin(&call, hook->ctx, NULL);
    return code != CLI_EXIT_DONE
               ? code
               : path_end(&call, PATH_REPORT_PULL,
                          msy_wc_follow_removals(&call.options, &call.report, &call.error));
}

/* `process` is the id of Git's process, or "". */
static int hook_pull(struct hook *hook, const char *process)
{
    struct msy_buf *pins = &hook->buffers[0];
    const meshsync_status status = msy_git_ask(
        ".", MSY_GIT_ARGS("ls-files", "-z", "--", ("*" MSY_WC_PIN_SUFFIX)), pins, &hook->error);
    int code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(hook->ctx, status, &hook->error);
    const char *last = "";
    for (size_t at = 0; status == MESHSYNC_OK && at < pins->len; at += strlen(last) + 1) {
        char *pin = (char *)pins->data + at;
        if (strcmp(pin, last) != 0 && hook_needs_pull(pin)) { /* A conflict has several stages. */
            const int own = hook_pull_once(hook, process, pin);
            code = code == CLI_EXIT_DONE ? own : code;
        }
        last = pin;
    }
    const int own = hook_remove_unpinned(hook);
    return code == CLI_EXIT_DONE ? own : code;
}

/* ---- Before a push ---- */

/* A ref that Git is about to push. `known` is the remote's present value. */
struct hook_ref {
    const char *pushed, *name, *known;
    const char *branch; /* Is set once all refs have passed the check. */
};

/* A "main" that lags is no reason to stop Git. */
static void hook_follow_pin(struct hook *hook, const struct hook_ref *ref, const char *path,
                            meshsync_bytes text)
{
    char spelled[sizeof hook->error.message + REMEDY_GROWTH_BYTES];
    char shown[MSY_WC_SHOWN_BYTES];
    if (hook_choose_node(hook, path) == CLI_EXIT_DONE &&
        msy_wc_follow_branch(path, text, ref->branch, ref->pushed, &hook->options, &hook->error) !=
            MESHSYNC_OK) {
        io_errf(&hook->ctx->io, "note: main has not followed %s: %s\n", msy_wc_show(path, shown),
                spell_remedies(hook->error.message, SPELLING_FLAGS, "", spelled, sizeof spelled));
    }
}

/* `entry` is a line of ls-tree: "MODE blob ID\tPATH". `objects` lists the blobs that need a check,
 * or those that "main" need not follow. */
static int hook_visit_entry(struct hook *hook, const struct hook_ref *ref, char *entry,
                            const struct msy_buf *objects)
{
    struct msy_buf *text = &hook->buffers[3];
    char *id = strstr(entry, " blob "), *path = strchr(entry, '\t');
    const char *suffix = strrchr(entry, '.');
    if (strncmp(entry, "100", 3) != 0 || id == NULL || path == NULL || suffix == NULL ||
        strcmp(suffix, MSY_WC_PIN_SUFFIX) != 0) {
        return CLI_EXIT_DONE;
    }
    id += strlen(" blob ");
    *path++ = '\0';
    const bool is_listed = objects->len > 0 && strstr((const char *)objects->data, id) != NULL;
    if (is_listed == (ref->branch != NULL)) {
        return CLI_EXIT_DONE;
    }
    text->max = MSY_WC_PIN_BYTES_MAX + 1;
    meshsync_status status =
        msy_git_ask(".", MSY_GIT_ARGS("cat-file", "blob", id), text, &hook->error);
    if (status == MESHSYNC_E_LIMIT) {
        return CLI_EXIT_DONE; /* It is too long for a pin. */
    }
    if (status == MESHSYNC_OK && ref->branch != NULL) {
        hook_follow_pin(hook, ref, path, msy_buf_bytes(text));
        return CLI_EXIT_DONE;
    }
    const int code = hook_choose_node(hook, path);
    if (status == MESHSYNC_OK && code == CLI_EXIT_DONE) {
        status = msy_wc_check_pullable(path, msy_buf_bytes(text), &hook->options, &hook->error);
    }
    return status == MESHSYNC_OK ? code : cli_error(hook->ctx, status, &hook->error);
}

static int hook_visit_tree(struct hook *hook, const struct hook_ref *ref,
                           const struct msy_buf *objects)
{
    struct msy_buf *tree = &hook->buffers[2];
    int code = CLI_EXIT_DONE;
    const meshsync_status status =
        msy_git_ask(".", MSY_GIT_ARGS("ls-tree", "-r", "-z", ref->pushed), tree, &hook->error);
    for (size_t at = 0; status == MESHSYNC_OK && at < tree->len;) {
        char *entry = (char *)tree->data + at;
        at += strlen(entry) + 1;
        const int own = hook_visit_entry(hook, ref, entry, objects);
        code = code == CLI_EXIT_DONE ? own : code;
    }
    return status == MESHSYNC_OK ? code : cli_error(hook->ctx, status, &hook->error);
}

/* Checks the pins of a commit that no remote has yet. */
static int hook_check_ref(struct hook *hook, struct hook_ref *ref)
{
    struct msy_buf *objects = &hook->buffers[1];
    const meshsync_status status =
        msy_git_ask(".",
                    MSY_GIT_ARGS("rev-list", "--objects", "--no-object-names", "--ignore-missing",
                                 ref->pushed, "--not", "--remotes", ref->known, "--"),
                    objects, &hook->error);
    if (status != MESHSYNC_OK) {
        return cli_error(hook->ctx, status, &hook->error);
    }
    /* A new pin takes a commit, a tree and a blob. A deletion or a tagged blob has fewer. */
    const char *second = strchr((const char *)objects->data, '\n');
    return second == NULL || strchr(second + 1, '\n') == NULL ? CLI_EXIT_DONE
                                                              : hook_visit_tree(hook, ref, objects);
}

/* Offers the changed pins of a branch as "main". The remote may reject all but a fast-forward. */
static int hook_follow_ref(struct hook *hook, struct hook_ref *ref)
{
    struct msy_buf *old = &hook->buffers[1];
    if (strncmp(ref->name, HOOK_BRANCH, strlen(HOOK_BRANCH)) == 0 &&
        msy_git_ask(".", MSY_GIT_ARGS("merge-base", "--is-ancestor", ref->known, ref->pushed), old,
                    NULL) == MESHSYNC_OK &&
        msy_git_ask(".", MSY_GIT_ARGS("ls-tree", "-r", ref->known), old, NULL) == MESHSYNC_OK) {
        ref->branch = ref->name + strlen(HOOK_BRANCH);
        (void)hook_visit_tree(hook, ref, old);
    }
    return CLI_EXIT_DONE;
}

/* `refs` has three terminated words for each ref. */
static int hook_each_ref(struct hook *hook, const struct msy_buf *refs,
                         int (*visit)(struct hook *hook, struct hook_ref *ref))
{
    int code = CLI_EXIT_DONE;
    for (size_t at = 0; at < refs->len;) {
        const char *words[3];
        for (size_t i = 0; i < 3; i++) {
            words[i] = (const char *)refs->data + at;
            at += strlen(words[i]) + 1;
        }
        const int own = visit(hook, &(struct hook_ref){words[0], words[1], words[2], NULL});
        code = code == CLI_EXIT_DONE ? own : code;
    }
    return code;
}

/* Each line of the input is "LOCAL-NAME ID REMOTE-REF ID". Only the first part can have spaces. */
static int hook_check(struct hook *hook)
{
    struct msy_buf *refs = &hook->buffers[0];
    char *line = NULL;
    size_t size = 0;
    while (getline(&line, &size, stdin) > 0) {
        char *words[3] = {NULL};
        line[strcspn(line, "\n")] = '\0';
        for (size_t i = 0; i < 3 && (words[i] = strrchr(line, ' ')) != NULL; i++) {
            *words[i]++ = '\0';
        }
        if (words[2] != NULL && words[0][0] != '-' && words[2][0] != '-') {
            (void)msy_buf_append(refs, words[2],
                                 (size_t)(words[0] - words[2]) + strlen(words[0]) + 1);
        }
    }
    free(line);
    if (refs->failed != MESHSYNC_OK) {
        return cli_fail(hook->ctx, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const int code = hook_each_ref(hook, refs, hook_check_ref);
    if (code != CLI_EXIT_DONE && !hook->ctx->json) {
        io_err(&hook->ctx->io, "note: others could not pull what these commits pin; 'git push "
                               "--no-verify' sends them anyway\n");
    }
    return code == CLI_EXIT_DONE ? hook_each_ref(hook, refs, hook_follow_ref) : code;
}

/* ---- Drivers ---- */

/* The arguments are PIN BASE OURS THEIRS MARKER-SIZE, and the result replaces OURS. */
static int hook_merge(struct hook *hook, char **argv)
{
    struct msy_buf *merged = &hook->buffers[3];
    const struct msy_wc_pin_merge request = {.path = argv[0],
                                             .base = hook_read_pin(argv[1], &hook->buffers[0]),
                                             .ours = hook_read_pin(argv[2], &hook->buffers[1]),
                                             .theirs = hook_read_pin(argv[3], &hook->buffers[2]),
                                             .merged = merged};
    meshsync_status status =
        hook_choose_node(hook, argv[0]) == CLI_EXIT_DONE
            ? msy_wc_merge_pins(&request, &hook->options, &hook->report, &hook->error)
            : MESHSYNC_E_TYPE;
    if (status == MESHSYNC_OK) {
        const int fd = open(argv[2], O_WRONLY | O_TRUNC | O_CLOEXEC);
        const int failure = fd >= 0 ? msy_fs_write(fd, msy_buf_bytes(merged)) : errno;
        msy_fs_close(fd);
        return failure == 0 ? CLI_EXIT_DONE
                            : cli_fail(hook->ctx, MESHSYNC_E_IO, "cannot write the merged pin: %s",
                                       strerror(failure));
    }
    /* A pull can go on from these markers. Their base serves a criss-cross merge. */
    const bool is_merged =
        msy_git_ask(".",
                    MSY_GIT_ARGS("merge-file", status != MESHSYNC_E_TYPE ? "--diff3" : "--quiet",
                                 "--marker-size", argv[4], "-L", "ours", "-L", "base", "-L",
                                 "theirs", "--", argv[2], argv[1], argv[3]),
                    merged, &(meshsync_error){0}) == MESHSYNC_OK;
    if (!is_merged && status != MESHSYNC_E_TYPE) {
        (void)path_report_fail(hook->ctx, &hook->error, hook->report);
        io_err(&hook->ctx->io, "note: 'meshnode pull' continues the merge of this pin\n");
    }
    return is_merged ? CLI_EXIT_DONE : CLI_EXIT_NEGATIVE;
}

static void hook_list_files(struct hook *hook, const char *path, const char *const files[2])
{
    struct msy_wc_pin pins[2];
    for (size_t i = 0; i < 2; i++) {
        if (msy_wc_pin_parse(hook_read_pin(files[i], &hook->buffers[i]), "", &pins[i], NULL) !=
            MESHSYNC_OK) {
            return;
        }
    }
    if (hook_choose_node(hook, path) != CLI_EXIT_DONE) {
        return;
    }
    /* Only a version that is unknown here is worth waiting for the network. */
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    for (int i = 0; i < 2 && status == MESHSYNC_E_NOT_FOUND; i++) {
        hook->options.flags = i == 0 ? MESHSYNC_WORKCOPY_OFFLINE : 0;
        meshsync_workcopy_report_free(hook->report);
        status = meshsync_workcopy_diff(path, pins[0].version.name, pins[1].version.name,
                                        &hook->options, &hook->report, &hook->error);
    }
    if (status == MESHSYNC_OK) {
        (void)path_report_print(hook->ctx, PATH_REPORT_DIFF, hook->report);
    } else {
        char spelled[sizeof hook->error.message + REMEDY_GROWTH_BYTES];
        io_printf(&hook->ctx->io, "the changed files are unknown: %s\n",
                  spell_remedies(hook->error.message, SPELLING_FLAGS, "", spelled, sizeof spelled));
    }
}

/* The arguments are PIN OLD-FILE ID MODE NEW-FILE ID MODE, and after a rename NEW-PIN and a text.
 * The output begins with an ordinary patch, which 'git apply' accepts. */
static int hook_diff(struct hook *hook, int argc, char **argv)
{
    struct io *io = &hook->ctx->io;
    struct msy_buf *patch = &hook->buffers[2];
    const char *const files[] = {argv[1], argv[4]};
    const char *const names[] = {argv[0], argv[argc > 7 ? 7 : 0]};
    const meshsync_status status = msy_git_compare(".", files[0], files[1], patch, &hook->error);
    if (status != MESHSYNC_OK) {
        return cli_error(hook->ctx, status, &hook->error);
    }
    const char *hunks = strstr((const char *)patch->data, "\n@@ ");
    io_printf(io, "diff --git a/%s b/%s\n", names[0], names[1]);
    if (argc > 8) {
        io_text(io, argv[8]);
    } else if (strcmp(argv[3], argv[6]) != 0) {
        const bool is_new = argv[3][0] == '.', is_gone = argv[6][0] == '.';
        if (is_new || is_gone) {
            io_printf(io, "%s file mode %s\n", is_new ? "new" : "deleted", argv[is_new ? 6 : 3]);
        } else {
            io_printf(io, "old mode %s\nnew mode %s\n", argv[3], argv[6]);
        }
    }
    for (size_t i = 0; hunks != NULL && i < 2; i++) {
        const bool exists = strcmp(files[i], "/dev/null") != 0;
        io_printf(io, "%s %s%s\n", i == 0 ? "---" : "+++",
                  !exists  ? files[i]
                  : i == 0 ? "a/"
                           : "b/",
                  exists ? names[i] : "");
    }
    if (hunks != NULL) {
        io_out(io, hunks + 1, patch->len - (size_t)(hunks + 1 - (const char *)patch->data));
        hook_list_files(hook, names[1], files);
    } else if (strstr((const char *)patch->data, "\nBinary files ") != NULL) {
        io_printf(io, "Binary files a/%s and b/%s differ\n", names[0], names[1]);
    }
    return CLI_EXIT_DONE;
}

static int hook_run(struct hook *hook, const char *name, int argc, char **argv)
{
    if (strcmp(name, "diff") == 0 && argc == 1) {
        io_printf(&hook->ctx->io, "* Unmerged path %s\n", argv[0]);
        return CLI_EXIT_DONE;
    }
    return strcmp(name, "pull") == 0 && argc <= 1    ? hook_pull(hook, argc > 0 ? argv[0] : "")
           : strcmp(name, "check") == 0 && argc == 0 ? hook_check(hook)
           : strcmp(name, "merge") == 0 && argc == 5 ? hook_merge(hook, argv)
           : strcmp(name, "diff") == 0 && argc >= 7
               ? hook_diff(hook, argc, argv)
               : cli_usage(hook->ctx, "only Git runs 'git hook %s'; see 'meshnode git install'",
                           name);
}

int cmd_git_hook(struct cli_context *ctx, int argc, char **argv)
{
    struct hook hook = {.ctx = ctx};
    msy_alloc_init(&hook.alloc, NULL, NULL, 0);
    for (size_t i = 0; i < HOOK_BUFFERS; i++) {
        msy_buf_init(&hook.buffers[i], &hook.alloc, HOOK_BYTES_MAX);
    }
    const int code = hook_run(&hook, argv[0], argc - 1, argv + 1);
    meshsync_workcopy_report_free(hook.report);
    for (size_t i = 0; i < HOOK_BUFFERS; i++) {
        msy_buf_fini(&hook.buffers[i]);
    }
    return code;
}
