/* SPDX-License-Identifier: Apache-2.0 */
/* Marks a position in the reflog of HEAD, and compares the commits of each move after it. */
#include "workcopy/visits.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"
#include "node/git_run.h"

#define VISITS_MARK_NAME "reflog"
#define VISITS_SETTLED_NAME "unpinned"
enum { VISITS_BYTES_MAX = 1 << 28 }; /* A million moves. */
/* A mark has the length of the reflog and its last bytes, because 'git gc' rewrites that file. */
enum { VISITS_TAIL_BYTES = 256, VISITS_MARK_BYTES = 8 + VISITS_TAIL_BYTES };
/* The questions to Git about each move. */
enum {
    VISITS_OLD_PATH,
    VISITS_NEW_PATH,
    VISITS_OLD_PIN,
    VISITS_NEW_PIN,
    VISITS_NEW_DVC,
    VISITS_QUESTIONS
};

struct visits {
    struct msy_wc_call *call;
    struct msy_buf log, questions, answers;
    time_t since;       /* Earlier lines of `log` do not count. */
    bool wants_commits; /* Only plain commits count, instead of all other moves. */
    bool is_disturbed, drops_pin, is_unknown;
};

/* Turns Git's lines "NEW HEAD@{TIME}\tMESSAGE", newest first, into those of a reflog's file. */
static void visits_rewrite_log(char *answer, size_t len, struct msy_buf *log)
{
    const char *old = NULL;
    for (char *end = answer + len; end > answer;) {
        *--end = '\0';
        char *newline = memrchr(answer, '\n', (size_t)(end - answer));
        char *line = end = newline != NULL ? newline + 1 : answer;
        const char *new = strsep(&line, " "), *time = strsep(&line, "\t");
        time = time != NULL ? strchr(time, '{') : NULL;
        const char *const parts[] = {
            old != NULL ? old : new,  " ", new, " <> ", time != NULL ? time + 1 : "0", "\t",
            line != NULL ? line : "", "\n"};
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
            (void)msy_buf_append(log, parts[i], strlen(parts[i]));
        }
        old = new;
    }
}

/* A repository in the format reftable has no such file, so this makes one in memory. */
static int visits_export_log(struct msy_wc_call *call)
{
    const struct msy_git_command command = {
        .directory = call->place.parent,
        .args = MSY_GIT_ARGS("log", "-g", "--date=unix", "--format=%H %gd%x09%gs", "HEAD", "--"),
        .accepts_any_owner = true};
    struct msy_buf answer, log;
    int fd = -1;
    msy_buf_init(&answer, call->alloc, VISITS_BYTES_MAX);
    msy_buf_init(&log, call->alloc, VISITS_BYTES_MAX);
    if (msy_git_run(&command, &answer, NULL) == MESHSYNC_OK) {
        visits_rewrite_log((char *)answer.data, answer.len, &log);
        fd = log.failed == MESHSYNC_OK ? memfd_create("reflog", MFD_CLOEXEC) : -1;
    }
    if (fd >= 0 && msy_fs_write(fd, msy_buf_bytes(&log)) != 0) {
        msy_fs_close(fd);
        fd = -1;
    }
    msy_buf_fini(&log);
    msy_buf_fini(&answer);
    return fd;
}

static int visits_open_log(struct msy_wc_call *call, struct stat *log)
{
    char *below = NULL;
    memcpy(call->scratch, call->place.parent, sizeof call->place.parent);
    const int git_fd = call->place.is_in_git ? msy_git_find(call->scratch, &below) : -1;
    const int fd = git_fd < 0 ? -1
                   : msy_fs_access(git_fd, "reftable", F_OK) == 0
                       ? visits_export_log(call)
                       : openat(git_fd, "logs/HEAD", O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    msy_fs_close(git_fd);
    if (fd >= 0 && fstat(fd, log) == 0 && S_ISREG(log->st_mode)) {
        return fd;
    }
    msy_fs_close(fd);
    return -1;
}

static bool visits_make_mark(int log_fd, uint64_t end, uint8_t mark[VISITS_MARK_BYTES])
{
    const size_t len = end < VISITS_TAIL_BYTES ? (size_t)end : VISITS_TAIL_BYTES;
    memset(mark, 0, VISITS_MARK_BYTES);
    msy_put_be64(mark, end);
    return end <= INT64_MAX && pread(log_fd, mark + 8, len, (off_t)(end - len)) == (ssize_t)len;
}

/* Reads the lines after the mark. Without a valid one, the time of the record takes its place. */
static meshsync_status visits_read_log(struct visits *visits)
{
    struct msy_wc_call *call = visits->call;
    struct msy_buf *log = &visits->log;
    uint8_t mark[VISITS_MARK_BYTES];
    struct stat file, record;
    off_t start = 0;
    const int fd = visits_open_log(call, &file);
    if (fd < 0) {
        return MESHSYNC_OK;
    }
    if (msy_wc_read_file(call->record.dir_fd, VISITS_MARK_NAME, log) == 0 &&
        log->len == sizeof mark && visits_make_mark(fd, msy_get_be64(log->data), mark) &&
        memcmp(mark, log->data, sizeof mark) == 0) {
        start = (off_t)msy_get_be64(mark);
    } else if (fstatat(call->record.dir_fd, MSY_WC_RECORD_NAME, &record, 0) == 0) {
        visits->since = record.st_mtime;
    }
    msy_buf_reset(log);
    const size_t len = file.st_size > start ? (size_t)(file.st_size - start) : 0;
    meshsync_status status =
        msy_buf_reserve(log, len + 1) == MESHSYNC_OK ? MESHSYNC_OK : msy_wc_no_memory(call);
    if (status == MESHSYNC_OK && pread(fd, log->data, len, start) != (ssize_t)len) {
        status = msy_fail(call->error, MESHSYNC_E_IO,
                          "cannot read Git's reflog for '%s'; repeat the command", call->shown);
    } else if (status == MESHSYNC_OK) {
        log->data[len] = '\0';
        log->len = len;
    }
    msy_fs_close(fd);
    return status;
}

static void visits_ask(struct visits *visits, const char *commit, const char *prefix,
                       const char *name)
{
    const char *const parts[] = {commit, prefix, name, "\n"};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        (void)msy_buf_append(&visits->questions, parts[i], strlen(parts[i]));
    }
}

/* A line is "OLD NEW NAME <ADDRESS> TIME ZONE\tMESSAGE". */
static void visits_add_move(struct visits *visits, char *line)
{
    const struct msy_wc_place *place = &visits->call->place;
    const char *old = strsep(&line, " "), *new = strsep(&line, " ");
    const char *who = strsep(&line, "\t"), *when = who != NULL ? strrchr(who, '>') : NULL;
    if (when == NULL || strtoll(when + 1, NULL, 10) < visits->since || strcmp(old, new) == 0) {
        return;
    }
    /* A commit changes no file, unless it concludes a merge or a cherry-pick. */
    const bool is_commit =
        line != NULL && (strncmp(line, "commit:", strlen("commit:")) == 0 ||
                         strncmp(line, "commit (amend)", strlen("commit (amend)")) == 0 ||
                         strncmp(line, "commit (initial)", strlen("commit (initial)")) == 0);
    if (is_commit != visits->wants_commits) {
        return;
    }
    visits_ask(visits, old, ":./", place->name);
    visits_ask(visits, new, ":./", place->name);
    visits_ask(visits, old, ":./", place->pin_name);
    visits_ask(visits, new, ":./", place->pin_name);
    visits_ask(visits, new, ":", ".dvc");
}

/* Returns an object's id, "" if there is no such object, or NULL after the last answer. */
static const char *visits_next_answer(char **rest)
{
    const char *line = strsep(rest, "\n");
    return line != NULL && strchr(line, ' ') != NULL ? "" : line;
}

static void visits_judge(struct visits *visits)
{
    const char *is[VISITS_QUESTIONS];
    for (char *rest = (char *)visits->answers.data;;) {
        for (size_t i = 0; i < VISITS_QUESTIONS; i++) {
            if ((is[i] = visits_next_answer(&rest)) == NULL) {
                return;
            }
        }
        visits->drops_pin |= is[VISITS_OLD_PIN][0] != '\0' && is[VISITS_NEW_PIN][0] == '\0';
        /* Git does not show which paths DVC manages, so any path without its pin may be one. */
        visits->is_disturbed |= strcmp(is[VISITS_OLD_PATH], is[VISITS_NEW_PATH]) != 0 ||
                                (is[VISITS_NEW_PIN][0] == '\0' && is[VISITS_NEW_DVC][0] != '\0');
    }
}

static meshsync_status visits_run(struct visits *visits)
{
    struct msy_wc_call *call = visits->call;
    msy_buf_init(&visits->log, call->alloc, VISITS_BYTES_MAX);
    msy_buf_init(&visits->questions, call->alloc, VISITS_BYTES_MAX);
    msy_buf_init(&visits->answers, call->alloc, VISITS_BYTES_MAX);
    meshsync_status status =
        call->record.state.base.name[0] != '\0' ? visits_read_log(visits) : MESHSYNC_OK;
    char *rest = visits->log.len > 0 ? (char *)visits->log.data : NULL;
    while (rest != NULL) {
        visits_add_move(visits, strsep(&rest, "\n"));
    }
    if (visits->questions.failed != MESHSYNC_OK) {
        status = msy_wc_no_memory(call);
    } else if (visits->questions.len > 0) {
        const struct msy_git_command command = {
            .directory = call->place.parent,
            .args = MSY_GIT_ARGS("cat-file", "--batch-check=%(objectname)"),
            .input = msy_buf_bytes(&visits->questions),
            .accepts_any_owner = true};
        if (msy_git_run(&command, &visits->answers, NULL) == MESHSYNC_OK) {
            visits_judge(visits);
        } else {
            visits->is_unknown = true;
        }
    }
    msy_buf_fini(&visits->log);
    msy_buf_fini(&visits->questions);
    msy_buf_fini(&visits->answers);
    return status;
}

meshsync_status msy_wc_visits_check(struct msy_wc_call *call, bool *is_disturbed)
{
    struct visits visits = {.call = call};
    const meshsync_status status = visits_run(&visits);
    *is_disturbed |= visits.is_disturbed || visits.is_unknown;
    return status;
}

meshsync_status msy_wc_visits_refuse(struct msy_wc_call *call, const struct msy_wc_edits *edits)
{
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    msy_wc_listing_hash(&edits->files, hash);
    return call->pin_error.status == MESHSYNC_E_NOT_FOUND ||
                   msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE) ||
                   (edits->only[0] == '\0' &&
                    memcmp(hash, call->record.state.base.hash, sizeof hash) == 0)
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_CONFLICT,
                          "the checkout of another commit may have changed or deleted files of %s; "
                          "pull, which loses no file of yours, and push again",
                          call->shown);
}

bool msy_wc_visits_took_files(const struct msy_wc_call *call)
{
    return msy_fs_access(call->record.dir_fd, MSY_WC_DELETED_NAME, F_OK) == 0;
}

bool msy_wc_visits_took_pin(struct msy_wc_call *call)
{
    struct visits moves = {.call = call}, commits = {.call = call, .wants_commits = true};
    return visits_run(&moves) == MESHSYNC_OK && moves.drops_pin &&
           visits_run(&commits) == MESHSYNC_OK && !commits.drops_pin && !commits.is_unknown;
}

void msy_wc_visits_settle(struct msy_wc_call *call)
{
    msy_fs_close(openat(call->record.dir_fd, VISITS_SETTLED_NAME,
                        O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
}

bool msy_wc_visits_are_settled(const struct msy_wc_call *call)
{
    return msy_fs_access(call->record.dir_fd, VISITS_SETTLED_NAME, F_OK) == 0;
}

/* The mark need not be durable, because an old or damaged one only causes doubt. */
void msy_wc_visits_forget(struct msy_wc_call *call)
{
    uint8_t mark[VISITS_MARK_BYTES];
    struct stat log;
    if (!call->place.is_in_git) {
        return;
    }
    (void)unlinkat(call->record.dir_fd, MSY_WC_DELETED_NAME, 0);
    (void)unlinkat(call->record.dir_fd, VISITS_SETTLED_NAME, 0);
    const int log_fd = visits_open_log(call, &log);
    if (log_fd >= 0 && visits_make_mark(log_fd, (uint64_t)log.st_size, mark)) {
        (void)unlinkat(call->record.dir_fd, VISITS_MARK_NAME, 0);
        const int fd = openat(call->record.dir_fd, VISITS_MARK_NAME,
                              O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
        (void)(fd >= 0 && msy_fs_write(fd, msy_bytes(mark, sizeof mark)) == 0);
        msy_fs_close(fd);
    }
    msy_fs_close(log_fd);
}
