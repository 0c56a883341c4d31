/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes both resolvers of symbolic links: meshnode's, and that of meshsync_folder_get(). The lines
 * of the input are a path, and the targets of the links in a folder. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/links.h"
#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"

enum { SPACE_INPUTS_MAX = 256, FILE_BYTES = 200 };

static bool is_alive(void *self)
{
    (void)self;
    return true;
}

/* The folder has the file "d/f". It follows links only while a file, here "far", is absent. */
static void set_up(meshsync_space **space, int *top)
{
    static const uint8_t bytes[FILE_BYTES] = {1};
    const meshsync_folder_options options = {.size = sizeof options, .all_links = 1, .no_guard = 1};
    char path[2 * PLACE_PATH_BYTES];
    kit_must(*space == NULL ||
             (meshsync_folder_remove(*space, "c", NULL) == MESHSYNC_OK &&
              meshsync_space_leave(*space, MESHSYNC_LEAVE_DISCARD, NULL) == MESHSYNC_OK));
    kit_must(meshsync_space_create(place_get()->node, "links", space, NULL) == MESHSYNC_OK);
    place_path("top", path);
    if (*top < 0) {
        kit_must(mkdir(path, 0700) == 0);
        *top = open(path, O_RDONLY | O_CLOEXEC);
        kit_must(mkdirat(*top, "d", 0700) == 0);
    }
    for (size_t i = 0; i < 2; i++) {
        const int fd = openat(*top, i == 0 ? "d/f" : "far", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
        kit_must(write(fd, bytes, sizeof bytes - i) > 0 && close(fd) == 0);
    }
    kit_must(meshsync_folder_add(*space, "c", path, &options, NULL) == MESHSYNC_OK);
}

/* A file that meshnode finds is the one that the kernel finds. */
static void resolve(meshsync_space *space, int top, const char *path)
{
    static const struct io_ops ops = {.alive = is_alive};
    static struct cli_context ctx = {.io = {.ops = &ops}};
    struct reading reading = {.ctx = &ctx, .space = space};
    struct links_selection selection = {.collection = "c"};
    meshsync_content_description about = {.size = sizeof about};
    meshsync_entry entry;
    struct stat file;
    kit_must(meshsync_snapshot_open(space, &reading.snapshot, NULL) == MESHSYNC_OK);
    if (links_get(&reading, "c", meshsync_bytes_of(path), &entry) == MESHSYNC_OK) {
        kit_must(meshsync_content_describe(&entry.value, &about, NULL) == MESHSYNC_OK &&
                 fstatat(top, path, &file, 0) == 0 && (uint64_t)file.st_size == about.bytes);
    }
    (void)links_select(&reading, &selection, meshsync_bytes_of(path), KEY_WHOLE);
    (void)links_select(&reading, &selection, meshsync_bytes_of(path), KEY_PREFIX);
    meshsync_snapshot_close(reading.snapshot);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const links[] = {"a", "b", "d/a", "d/b"};
    static meshsync_space *space;
    static int top = -1;
    static uint32_t inputs;
    uint64_t count = 0;
    if (inputs++ % SPACE_INPUTS_MAX == 0) {
        set_up(&space, &top);
    }
    char *rest = strndup(size > 0 ? (const char *)data : "", size);
    char *path = strsep(&rest, "\n");
    kit_must(path != NULL);
    for (size_t i = 0; i < sizeof links / sizeof *links; i++) {
        const char *target = strsep(&rest, "\n");
        (void)unlinkat(top, links[i], 0);
        (void)!symlinkat(target != NULL ? target : "", top, links[i]); /* Or the link is missing. */
    }
    meshsync_error error = {0};
    kit_must(meshsync_folder_sync(space, "c", 60000, &error) == MESHSYNC_OK ||
             meshsync_error_reason(&error) == MESHSYNC_REASON_FOLDER_INCOMPLETE);
    resolve(space, top, path);
    kit_must(meshsync_folder_release(space, "c", "far", &count, NULL) == MESHSYNC_OK);
    kit_must(meshsync_folder_get(space, "c", path, &count, NULL) != MESHSYNC_E_STORE_CORRUPT);
    kit_must(meshsync_folder_get(space, "c", "far", &count, NULL) == MESHSYNC_OK);
    free(path);
    return 0;
}
