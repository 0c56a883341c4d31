/* SPDX-License-Identifier: Apache-2.0 */
/* The cases of the public functions for push and pull. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meshsync/workcopy_read.h>

#include "fault/api_cases.h"

#define AND_THEN(call) (status = status == MESHSYNC_OK ? (call) : status)

meshsync_status case_push(struct api_world *world)
{
    const meshsync_workcopy_options options = {.size = sizeof options, .node = world->nodes[0]};
    meshsync_workcopy_report *report = NULL;
    char path[API_PATH_BYTES_MAX];
    api_join(path, world->folder, "pushed");
    world->number++;
    case_pause(world, true);
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(write(fd, &world->number, sizeof world->number), sizeof world->number);
    assert_int_equal(close(fd), 0);
    case_pause(world, false);
    const meshsync_status status = meshsync_workcopy_push(path, &options, &report, &world->error);
    assert_true(status != MESHSYNC_OK ||
                (report->created == 1 && strcmp(report->pinned, report->version) == 0));
    meshsync_workcopy_report_free(report);
    return status;
}

static int32_t refuse_file(void *user, const char *path)
{
    (void)user;
    (void)path;
    return 1;
}

static int32_t count_entry(void *count, const meshsync_workcopy_entry *entry)
{
    (void)entry;
    ++*(int *)count;
    return 0;
}

/* A name is sought in the whole Git work tree around the process. In the project's own, that search
 * would take seconds, and its calls would receive nearly all of the failures. */
static meshsync_status open_in_small_tree(struct api_world *world,
                                          const meshsync_workcopy_options *options)
{
    static const char *const directories[] = {"tree", "tree/.git", "tree/below"};
    meshsync_workcopy_reader *reader = NULL;
    char before[PATH_MAX], path[API_PATH_BYTES_MAX];
    case_pause(world, true);
    for (size_t i = 0; i < sizeof directories / sizeof *directories; i++) {
        api_join(path, world->folder, directories[i]);
        assert_true(mkdir(path, 0700) == 0 || errno == EEXIST);
    }
    assert_non_null(getcwd(before, sizeof before));
    assert_int_equal(chdir(path), 0);
    case_pause(world, false);
    const meshsync_status status =
        meshsync_workcopy_open_named("pushed", options, &reader, NULL, &world->error);
    meshsync_workcopy_close(reader);
    assert_int_equal(chdir(before), 0);
    return status;
}

static meshsync_status read_pushed(const char *path, const meshsync_workcopy_options *options,
                                   meshsync_error *error)
{
    meshsync_workcopy_reader *reader = NULL;
    meshsync_workcopy_entry entry = {.bytes = 0};
    uint8_t data[64];
    meshsync_workcopy_range range = {.buffer = data, .len = sizeof data};
    int count = 0;
    meshsync_status status = meshsync_workcopy_open(path, options, &reader, NULL, error);
    AND_THEN(meshsync_workcopy_find(reader, NULL, &entry, error));
    AND_THEN(meshsync_workcopy_list(reader, "", 0, count_entry, &count, error));
    AND_THEN(meshsync_workcopy_read(reader, NULL, &range, error));
    meshsync_workcopy_close(reader);
    assert_true(status != MESHSYNC_OK || (count == 1 && range.got > 0 && range.got == entry.bytes));
    return status;
}

const char case_pushed_functions[] =
    "meshsync_workcopy_pull meshsync_workcopy_clone meshsync_workcopy_status "
    "meshsync_workcopy_log meshsync_workcopy_diff meshsync_workcopy_prune "
    "meshsync_workcopy_locate meshsync_workcopy_space_log meshsync_workcopy_space_diff "
    "meshsync_workcopy_erased_files meshsync_workcopy_open meshsync_workcopy_open_named "
    "meshsync_workcopy_find meshsync_workcopy_list meshsync_workcopy_read "
    "meshsync_workcopy_close meshsync_workcopy_project_create meshsync_workcopy_collection_log "
    "meshsync_workcopy_collection_diff";

meshsync_status case_pushed(struct api_world *world)
{
    meshsync_workcopy_options options = {.size = sizeof options, .node = world->nodes[0]};
    meshsync_workcopy_report *report = NULL;
    meshsync_error *error = &world->error;
    meshsync_space *space = NULL;
    char path[API_PATH_BYTES_MAX];
    api_join(path, world->folder, "pushed");
    assert_int_not_equal(meshsync_workcopy_clone("no ticket", path, &options, NULL, NULL),
                         MESHSYNC_OK);
    assert_int_not_equal(meshsync_workcopy_project_create(path, &options, NULL, NULL), MESHSYNC_OK);
    meshsync_status status = meshsync_workcopy_locate(path, &options, &report, error);
    AND_THEN(meshsync_space_find(options.node, report->space, &space, error));
    meshsync_workcopy_report_free(report);
    AND_THEN(meshsync_workcopy_pull(path, &options, NULL, error));
    AND_THEN(open_in_small_tree(world, &options));
    AND_THEN(read_pushed(path, &options, error));
    AND_THEN(meshsync_workcopy_prune(path, 1, &options, NULL, error));
    AND_THEN(meshsync_workcopy_status(path, &options, NULL, error));
    AND_THEN(meshsync_workcopy_log(path, &options, NULL, error));
    AND_THEN(meshsync_workcopy_diff(path, "main", NULL, &options, NULL, error));
    AND_THEN(meshsync_workcopy_erased_files(space, refuse_file, NULL, error));
    AND_THEN(meshsync_workcopy_space_log(space, NULL, error));
    AND_THEN(meshsync_workcopy_collection_log(space, "files", NULL, error));
    AND_THEN(meshsync_workcopy_collection_diff(space, NULL, "main", "main", NULL, error));
    return AND_THEN(meshsync_workcopy_space_diff(space, "", "main", NULL, error));
}
