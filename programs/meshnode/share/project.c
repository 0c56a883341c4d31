/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a shared file after a move, and restarts a sharer, whose open node knows its old path. */
#include "share/project.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/moved_path.h"
#include "fs/kernel.h"
#include "share/source.h"

static struct {
    atomic_bool is_watched;
    bool has_moved;
    char link[32]; /* Leads to the node's directory, wherever it is. */
    char path[PATH_MAX];
} project;

meshsync_status project_follow_file(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    const meshsync_bytes key = {meshsync_space_id(ctx->space), MESHSYNC_SPACE_ID_BYTES};
    struct msy_shared_file file;
    char then[PATH_MAX] = "";
    char now[PATH_MAX];
    if (msy_shared_file_get(ctx->node, ctx->space, &file) != MESHSYNC_OK ||
        msy_fs_realpath(ctx->dir, now) == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = local_record_read(sharing, "homes", key, then, sizeof then - 1);
    struct msy_shared_file moved = file;
    if (msy_moved_path(file.path, then, now, moved.path, sizeof moved.path)) {
        /* If only the node has moved, another file may have that place. */
        char *name = strrchr(file.path, '/');
        if (name != NULL) {
            *name = '\0';
        }
        if (msy_shared_file_problem(&moved) == NULL ||
            (access(file.path, F_OK) != 0 && errno == ENOENT)) {
            const struct msy_source source = source_of(sharing);
            status = msy_source_remember(&source, &moved);
        }
    }
    return status != MESHSYNC_OK || strcmp(then, now) == 0
               ? status
               : local_record_write(sharing, "homes", key, meshsync_bytes_of(now));
}

void project_watch(const char *dir)
{
    const int fd = open(dir, O_PATH | O_CLOEXEC); /* Open until the process ends. */
    (void)snprintf(project.link, sizeof project.link, "/proc/self/fd/%d", fd);
    atomic_store(&project.is_watched, msy_fs_realpath(project.link, project.path) != NULL);
}

bool project_has_moved(void)
{
    char now[PATH_MAX];
    if (atomic_load(&project.is_watched) && !cli_same_file(project.link, project.path) &&
        msy_fs_realpath(project.link, now) != NULL && cli_same_file(project.link, now)) {
        (void)snprintf(project.path, sizeof project.path, "%s", now);
        daemon_log(MESHSYNC_LOG_WARN, "node", "the node has moved to %s, and restarts there", now);
        project.has_moved = true;
    }
    return project.has_moved;
}

int project_restart(struct cli_context *ctx)
{
    char words[][9] = {"run", "--shares", "-d"};
    char *argv[2 * CLI_GIVEN_MAX + 6] = {program_invocation_name, words[0], words[1], words[2],
                                         project.path};
    char options[CLI_GIVEN_MAX][SETTINGS_KEY_BYTES + 2];
    char program[PATH_MAX];
    size_t count = 5;
    int used = 0;
    if (!project.has_moved) {
        return CLI_EXIT_DONE;
    }
    const struct cli_command *run = cli_find(1, argv + 1, &used);
    for (int i = 0; i < ctx->args.given_count; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        if (cli_accepts(run, use->option) && use->option != CLI_OPT_DIR &&
            use->option != CLI_OPT_SHARES) {
            (void)snprintf(options[i], sizeof options[i], "--%s", cli_option_name(use->option));
            argv[count++] = options[i];
            if (use->text != NULL && use->text[0] != '\0') {
                argv[count++] = (char *)(uintptr_t)use->text;
            }
        }
    }
    /* The path becomes the name of the process. It is gone if the program was upgraded. */
    (void)execv(msy_fs_realpath("/proc/self/exe", program) != NULL ? program : "/proc/self/exe",
                argv);
    return cli_fail(ctx, MESHSYNC_E_IO, "cannot restart: %s; run 'meshnode run --shares'",
                    strerror(errno));
}
