/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the commits that matter, then their pins under any name, and then the ids in those. */
#include "workcopy/git_pins.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_run.h"
#include "workcopy/push.h"
#include "workcopy/report.h"

#define PINS_ALL (":(top)*" MSY_WC_PIN_SUFFIX)
#define PINS_BRANCH "\trefs/heads/"     /* In a line of ls-remote. */
#define PINS_FILE_MODE "100"            /* How the mode of a regular file begins. */
enum { PINS_LIST_BYTES_MAX = 1 << 30 }; /* The ids of 25 million objects. */
enum { PINS_DIGITS_MIN = 4 };           /* Fewer name no version. */

/* Each buffer is a list of lines. */
struct pins {
    struct msy_wc_call *call;
    msy_wc_pinned_fn visit;
    void *user;
    struct msy_buf out, input;
    struct msy_buf commits, branches; /* The first list includes the second. */
    struct msy_buf objects;           /* These may be pins. */
    struct msy_buf trunks;            /* "^ID" for each copy of the default branch. */
    struct msy_wc_branches names;
};

/* Returns the next line of Git's output, which it ends with a zero, or NULL. */
static char *pins_next(struct msy_buf *out, size_t *at, char separator)
{
    if (*at >= out->len) {
        return NULL;
    }
    char *line = (char *)out->data + *at;
    char *end = memchr(line, separator, out->len - *at);
    end = end != NULL ? end : (char *)out->data + out->len;
    *end = '\0';
    *at += (size_t)(end - line) + 1;
    return line;
}

/* A failure stays in list->failed, which pins_ask() checks. */
static void pins_add_word(struct msy_buf *list, const char *text)
{
    (void)msy_buf_append(list, text, strcspn(text, " \t"));
    (void)msy_buf_append_u8(list, '\n');
}

/* Sets pins->out. `input` may be NULL. */
static meshsync_status pins_ask(struct pins *pins, const char *const *args,
                                const struct msy_buf *input)
{
    struct msy_wc_call *call = pins->call;
    const struct msy_git_command command = {
        .directory = call->place.parent,
        .args = args,
        .input = input != NULL ? msy_buf_bytes(input) : msy_bytes(NULL, 0),
        .contacts_remotes = !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE)};
    if (pins->input.failed != MESHSYNC_OK || pins->commits.failed != MESHSYNC_OK ||
        pins->branches.failed != MESHSYNC_OK || pins->objects.failed != MESHSYNC_OK ||
        pins->trunks.failed != MESHSYNC_OK) {
        return msy_wc_no_memory(call);
    }
    const meshsync_status status = msy_wc_tick(call);
    return status == MESHSYNC_OK ? msy_git_run(&command, &pins->out, call->error) : status;
}

/* Without parsing, this also understands a conflict, a damaged pin and a later format. */
static void pins_search(const struct pins *pins, meshsync_bytes text)
{
    const size_t skip = strlen(MSY_WC_ID_PREFIX);
    for (size_t at = 0; at < text.len; at += skip) {
        const uint8_t *id = memmem(text.data + at, text.len - at, MSY_WC_ID_PREFIX, skip);
        size_t len = skip;
        at = id != NULL ? (size_t)(id - text.data) : text.len;
        while (at + len < text.len && len + 1 < MSY_WC_ID_BYTES && id[len] != 0 &&
               strchr("0123456789abcdef", id[len]) != NULL) {
            len++;
        }
        if (len >= skip + PINS_DIGITS_MIN) {
            pins->visit(pins->user, msy_bytes(id, len));
        }
    }
}

/* ---- Worktrees ---- */

meshsync_status msy_wc_git_each_worktree(struct msy_wc_call *call, msy_wc_worktree_fn visit,
                                         void *user)
{
    static const char mark[] = "worktree ";
    char *parent = msy_new(call->alloc, PATH_MAX);
    struct msy_buf prefix, list;
    if (parent == NULL) {
        return msy_wc_no_memory(call);
    }
    msy_buf_init(&prefix, call->alloc, PATH_MAX);
    msy_buf_init(&list, call->alloc, PINS_LIST_BYTES_MAX);
    meshsync_status status = msy_git_ask(
        call->place.parent, MSY_GIT_ARGS("rev-parse", "--show-prefix"), &prefix, call->error);
    if (status == MESHSYNC_OK) {
        status = msy_git_ask(call->place.parent, MSY_GIT_ARGS("worktree", "list", "--porcelain"),
                             &list, call->error);
    }
    /* The list lacks the work tree of a submodule or of a separate Git directory. */
    status = status == MESHSYNC_OK ? visit(user, call->place.parent, call->place.parent) : status;
    size_t at = 0;
    for (const char *line; status == MESHSYNC_OK && (line = pins_next(&list, &at, '\n')) != NULL;) {
        const char *top = strncmp(line, mark, strlen(mark)) == 0 ? line + strlen(mark) : NULL;
        if (top != NULL && snprintf(parent, PATH_MAX, "%s/.git", top) < PATH_MAX &&
            msy_fs_access(AT_FDCWD, parent, F_OK) == 0 &&
            snprintf(parent, PATH_MAX, "%s/%s", top, (const char *)prefix.data) < PATH_MAX) {
            status = visit(user, top, parent);
        }
    }
    msy_buf_fini(&prefix);
    msy_buf_fini(&list);
    msy_free(call->alloc, parent, PATH_MAX);
    return status;
}

/* Covers the stages of a conflict, and a push that is not committed yet. */
static meshsync_status pins_add_worktree(void *user, const char *top, const char *parent)
{
    struct pins *pins = user;
    struct msy_wc_call *call = pins->call;
    struct msy_buf text;
    msy_buf_init(&text, call->alloc, MSY_WC_PIN_BYTES_MAX);
    (void)snprintf(call->scratch, sizeof call->scratch, "%s/%s", parent, call->place.pin_name);
    const int failure = msy_wc_read_file(AT_FDCWD, call->scratch, &text);
    pins_search(pins, msy_buf_bytes(&text));
    msy_buf_fini(&text);
    if (failure == EACCES || failure == EIO || failure == ENOMEM) {
        return msy_fs_fail(call->shown, failure, "reading its pin in a worktree", call->error);
    }
    const meshsync_status status =
        pins_ask(pins, MSY_GIT_ARGS("-C", top, "ls-files", "-z", "--stage", "--", PINS_ALL), NULL);
    size_t at = 0;
    for (const char *line;
         status == MESHSYNC_OK && (line = pins_next(&pins->out, &at, 0)) != NULL;) {
        const char *id = strchr(line, ' ');
        if (id != NULL && strncmp(line, PINS_FILE_MODE, strlen(PINS_FILE_MODE)) == 0) {
            pins_add_word(&pins->objects, id + 1);
        }
    }
    return status;
}

/* ---- Commits ---- */

/* Gets the commits that the last fetch did not bring. It changes no ref. */
static meshsync_status pins_fetch_missing(struct pins *pins, const char *remote)
{
    meshsync_status status =
        pins_ask(pins, MSY_GIT_ARGS("cat-file", "--batch-check=%(objectname)"), &pins->input);
    size_t at = 0;
    msy_buf_reset(&pins->input);
    for (const char *line; status == MESHSYNC_OK && (line = pins_next(&pins->out, &at, '\n'));) {
        if (strchr(line, ' ') != NULL) { /* "ID missing" */
            pins_add_word(&pins->input, line);
        }
    }
    return status != MESHSYNC_OK || pins->input.len == 0
               ? status
               : pins_ask(pins,
                          MSY_GIT_ARGS("fetch", "--no-tags", "--no-prune", "--no-write-fetch-head",
                                       "--no-auto-gc", "--no-recurse-submodules",
                                       "--refmap=", "--stdin", "--", remote),
                          &pins->input);
}

static meshsync_status pins_add_remote(struct pins *pins, const char *remote)
{
    char shown[MSY_WC_SHOWN_BYTES];
    meshsync_status status = pins_ask(
        pins, MSY_GIT_ARGS("ls-remote", "--heads", "--tags", "--refs", "--", remote), NULL);
    size_t at = 0;
    msy_buf_reset(&pins->input);
    for (const char *line; status == MESHSYNC_OK && (line = pins_next(&pins->out, &at, '\n'));) {
        pins_add_word(&pins->input, line);
        pins_add_word(&pins->commits, line);
        const char *branch = strstr(line, PINS_BRANCH);
        if (branch != NULL) {
            pins_add_word(&pins->branches, line);
        }
        if (branch != NULL && strcmp(branch + strlen(PINS_BRANCH), pins->names.main) == 0) {
            (void)msy_buf_append_u8(&pins->trunks, '^');
            pins_add_word(&pins->trunks, line);
        }
    }
    status = status == MESHSYNC_OK ? pins_fetch_missing(pins, remote) : status;
    if (status != MESHSYNC_E_IO && status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_TIMEOUT) {
        return status;
    }
    msy_wc_note(pins->call, "%s", pins->call->error->message);
    return msy_fail(pins->call->error, MESHSYNC_E_UNREACHABLE,
                    "the Git remote '%s' cannot be read; make 'git fetch' work without a prompt, "
                    "or trust the last fetch with `offline`",
                    msy_wc_show(remote, shown));
}

static meshsync_status pins_add_remotes(struct pins *pins)
{
    struct msy_wc_call *call = pins->call;
    struct msy_buf names;
    size_t at = 0;
    msy_buf_init(&names, call->alloc, PINS_LIST_BYTES_MAX);
    meshsync_status status =
        msy_git_ask(call->place.parent, MSY_GIT_ARGS("remote"), &names, call->error);
    for (const char *name; status == MESHSYNC_OK && (name = pins_next(&names, &at, '\n'));) {
        status = pins_add_remote(pins, name);
    }
    msy_buf_fini(&names);
    return status;
}

/* Adds each word of the output. */
static meshsync_status pins_add_output(struct pins *pins, const char *const *args,
                                       struct msy_buf *list)
{
    const meshsync_status status = pins_ask(pins, args, NULL);
    for (size_t i = 0; status == MESHSYNC_OK && i < pins->out.len; i++) {
        (void)msy_buf_append_u8(list, pins->out.data[i] == ' ' ? '\n' : pins->out.data[i]);
    }
    return status;
}

/* Merging a branch needs the version at which it left the other one. */
static meshsync_status pins_add_merge_bases(struct pins *pins)
{
    const struct msy_buf *branches = &pins->branches;
    meshsync_status status = MESHSYNC_OK;
    for (size_t start = 0, len = 0; status == MESHSYNC_OK && start < branches->len; start += len) {
        const uint8_t *branch = branches->data + start;
        const uint8_t *end = memchr(branch, '\n', branches->len - start);
        len = end != NULL ? (size_t)(end - branch) + 1 : branches->len - start;
        if (memmem(branches->data, start, branch, len) != NULL) {
            continue;
        }
        msy_buf_reset(&pins->input);
        (void)msy_buf_append_u8(&pins->input, '^');
        (void)msy_buf_append(&pins->input, branch, len);
        (void)msy_buf_append(&pins->input, branches->data, branches->len);
        status = pins_ask(pins, MSY_GIT_ARGS("rev-list", "--boundary", "--stdin"), &pins->input);
        size_t at = 0;
        for (const char *id; status == MESHSYNC_OK && (id = pins_next(&pins->out, &at, '\n'));) {
            if (id[0] == '-') {
                pins_add_word(&pins->commits, id + 1);
            }
        }
    }
    return status;
}

/* Rebasing a branch needs the version of each commit that the default branch lacks. */
static meshsync_status pins_add_unmerged(struct pins *pins)
{
    char patterns[2][sizeof "refs/remotes/*/" + MSY_WC_BRANCH_BYTES];
    (void)snprintf(patterns[0], sizeof patterns[0], "refs/heads/%s", pins->names.main);
    (void)snprintf(patterns[1], sizeof patterns[1], "refs/remotes/*/%s", pins->names.main);
    meshsync_status status =
        pins->names.main[0] == '\0'
            ? MESHSYNC_OK
            : pins_add_output(
                  pins,
                  MSY_GIT_ARGS("for-each-ref", "--format=^%(objectname)", patterns[0], patterns[1]),
                  &pins->trunks);
    msy_buf_reset(&pins->input);
    (void)msy_buf_append(&pins->input, pins->trunks.data, pins->trunks.len);
    (void)msy_buf_append(&pins->input, pins->branches.data, pins->branches.len);
    status = status == MESHSYNC_OK
                 ? pins_ask(pins, MSY_GIT_ARGS("rev-list", "--stdin"), &pins->input)
                 : status;
    size_t at = 0;
    for (const char *id; status == MESHSYNC_OK && (id = pins_next(&pins->out, &at, '\n'));) {
        pins_add_word(&pins->commits, id);
    }
    return status;
}

/* ---- Pins ---- */

/* Sets pins->input to pairs of each commit's tree with the one before, from the empty tree on. */
static meshsync_status pins_list_trees(struct pins *pins)
{
    char last[2 * MESHSYNC_DIGEST_BYTES + 1];
    meshsync_status status =
        pins_ask(pins, MSY_GIT_ARGS("hash-object", "-t", "tree", "--stdin"), NULL);
    size_t at = 0;
    const char *tree = status == MESHSYNC_OK ? pins_next(&pins->out, &at, '\n') : NULL;
    (void)snprintf(last, sizeof last, "%s", tree != NULL ? tree : "");
    if (status == MESHSYNC_OK) { /* --all includes the HEAD of each worktree. */
        status =
            pins_ask(pins, MSY_GIT_ARGS("rev-list", "--format=%T", "--no-walk", "--all", "--stdin"),
                     &pins->commits);
    }
    msy_buf_reset(&pins->input);
    for (at = 0; status == MESHSYNC_OK && (tree = pins_next(&pins->out, &at, '\n')) != NULL;) {
        if (strchr(tree, ' ') == NULL) { /* The other lines are "commit ID". */
            (void)msy_buf_append(&pins->input, last, strlen(last));
            (void)msy_buf_append_u8(&pins->input, ' ');
            pins_add_word(&pins->input, tree);
            (void)snprintf(last, sizeof last, "%s", tree);
        }
    }
    return status;
}

/* The differences between those trees have every pin, and cost far less than listing each tree. */
static meshsync_status pins_add_trees(struct pins *pins)
{
    const meshsync_status status = pins_ask(
        pins, MSY_GIT_ARGS("diff-tree", "-r", "--raw", "--no-abbrev", "--stdin", "--", PINS_ALL),
        &pins->input);
    size_t at = 0;
    for (const char *line; status == MESHSYNC_OK && (line = pins_next(&pins->out, &at, '\n'));) {
        /* ":OLD-MODE NEW-MODE OLD-ID NEW-ID ..." */
        const char *mode = line[0] == ':' ? strchr(line, ' ') : NULL;
        const char *old = mode != NULL ? strchr(mode + 1, ' ') : NULL;
        const char *id = old != NULL ? strchr(old + 1, ' ') : NULL;
        if (id != NULL && strncmp(mode + 1, PINS_FILE_MODE, strlen(PINS_FILE_MODE)) == 0) {
            pins_add_word(&pins->objects, id + 1);
        }
    }
    return status;
}

/* Three-dimensional models also end in .mesh, and may be large. */
static meshsync_status pins_read_objects(struct pins *pins)
{
    meshsync_status status =
        pins_ask(pins, MSY_GIT_ARGS("cat-file", "--batch-check"), &pins->objects);
    size_t at = 0;
    msy_buf_reset(&pins->input);
    for (const char *line; status == MESHSYNC_OK && (line = pins_next(&pins->out, &at, '\n'));) {
        const char *blob = strstr(line, " blob ");
        if (strstr(line, " missing") != NULL) {
            status = msy_fail(pins->call->error, MESHSYNC_E_IO,
                              "the repository lacks a pin; check it with 'git fsck'");
        } else if (blob != NULL &&
                   strtoull(blob + strlen(" blob "), NULL, 10) <= MSY_WC_PIN_BYTES_MAX) {
            pins_add_word(&pins->input, line);
        }
    }
    if (status == MESHSYNC_OK) {
        status = pins_ask(pins, MSY_GIT_ARGS("cat-file", "--batch"), &pins->input);
    }
    if (status == MESHSYNC_OK) {
        pins_search(pins, msy_buf_bytes(&pins->out));
    }
    return status;
}

static meshsync_status pins_find(struct pins *pins)
{
    meshsync_status status = msy_wc_git_each_worktree(pins->call, pins_add_worktree, pins);
    status =
        status == MESHSYNC_OK ? msy_wc_branches_find(pins->call, &pins->out, &pins->names) : status;
    if (status == MESHSYNC_OK && !msy_wc_has_flag(pins->call, MESHSYNC_WORKCOPY_OFFLINE)) {
        status = pins_add_remotes(pins);
    }
    if (status == MESHSYNC_OK) { /* The parents of a stash are its base, index and new files. */
        status =
            pins_add_output(pins, MSY_GIT_ARGS("stash", "list", "--format=%H %P"), &pins->commits);
    }
    if (status == MESHSYNC_OK) {
        status = pins_add_output(pins, MSY_GIT_ARGS("rev-parse", "--branches", "--remotes"),
                                 &pins->branches);
    }
    status = status == MESHSYNC_OK ? pins_add_merge_bases(pins) : status;
    status = status == MESHSYNC_OK ? pins_add_unmerged(pins) : status;
    status = status == MESHSYNC_OK ? pins_list_trees(pins) : status;
    status = status == MESHSYNC_OK ? pins_add_trees(pins) : status;
    return status == MESHSYNC_OK ? pins_read_objects(pins) : status;
}

meshsync_status msy_wc_git_each_pinned(struct msy_wc_call *call, msy_wc_pinned_fn visit, void *user)
{
    struct pins pins = {.call = call, .visit = visit, .user = user};
    struct msy_buf *const lists[] = {&pins.out,      &pins.input,   &pins.commits,
                                     &pins.branches, &pins.objects, &pins.trunks};
    for (size_t i = 0; i < sizeof lists / sizeof(void *); i++) {
        msy_buf_init(lists[i], call->alloc, PINS_LIST_BYTES_MAX);
    }
    const meshsync_status status = pins_find(&pins);
    for (size_t i = 0; i < sizeof lists / sizeof(void *); i++) {
        msy_buf_fini(lists[i]);
    }
    return status;
}
