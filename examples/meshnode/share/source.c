/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the notice of a share, and the record and bytes of its single file. */
#include "share/source.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/kernel.h"

#define SOURCE_PLACES "source-places"
#define SOURCE_KEY "source"

bool source_notice_read(meshsync_space *space, char notice[SOURCE_NOTICE_BYTES])
{
    const meshsync_bytes key = meshsync_bytes_of(SOURCE_KEY);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool found = meshsync_snapshot_open(space, &snapshot, NULL) == MESHSYNC_OK &&
                       meshsync_get(snapshot, SHARING_MANIFEST, &(meshsync_path){&key, 1}, &entry,
                                    NULL) == MESHSYNC_OK;
    notice[0] = '\0';
    if (found && entry.value.bytes.len > 0) {
        (void)snprintf(notice, SOURCE_NOTICE_BYTES, "%.*s", (int)entry.value.bytes.len,
                       (const char *)entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    return found;
}

meshsync_status source_notice_write(meshsync_space *space, const char *notice,
                                    meshsync_error *error)
{
    char last[SOURCE_NOTICE_BYTES];
    const meshsync_value value = meshsync_value_bytes(notice, strlen(notice));
    return source_notice_read(space, last) && strcmp(last, notice) == 0
               ? MESHSYNC_OK
               : meshsync_put(space, SHARING_MANIFEST, meshsync_bytes_of(SOURCE_KEY), &value, NULL,
                              error);
}

bool source_is_busy(const char *notice)
{
    return strncmp(notice, SOURCE_BUSY, strlen(SOURCE_BUSY)) == 0;
}

bool source_describe(struct msy_shared_file *file)
{
    msy_shared_file_stamp(file->path, file->stamp);
    const int fd =
        file->stamp[0] != '\0' ? open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    const bool hashed = fd >= 0 && sharing_hash(fd, file->hash);
    if (fd >= 0) {
        (void)close(fd);
    }
    return hashed;
}

/* Where a shared file lay, relative to the node. */
struct source_place {
    char node[PATH_MAX];
    char inode[24]; /* Of the file's directory. */
};

static void source_locate(const char *node, const char *path, struct source_place *place)
{
    char directory[PATH_MAX];
    struct stat about;
    memset(place, 0, sizeof *place);
    (void)snprintf(directory, sizeof directory, "%s", path);
    if (msy_fs_realpath(node, place->node) != NULL && stat(dirname(directory), &about) == 0) {
        (void)snprintf(place->inode, sizeof place->inode, "%ju", (uintmax_t)about.st_ino);
    }
}

meshsync_status source_remember(struct sharing *sharing, const struct msy_shared_file *file)
{
    const meshsync_bytes key = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    struct source_place place;
    source_locate(sharing->ctx->dir, file->path, &place);
    const meshsync_status status = local_record_write(
        sharing, SOURCE_PLACES, key, (meshsync_bytes){(const uint8_t *)&place, sizeof place});
    return status != MESHSYNC_OK
               ? status
               : local_record_write(sharing, MSY_SHARED_FILE_COLLECTION, key,
                                    (meshsync_bytes){(const uint8_t *)file, sizeof *file});
}

void source_follow_rename(struct sharing *sharing, struct msy_shared_file *file)
{
    const meshsync_bytes key = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    struct source_place then = {.node = ""};
    struct source_place now;
    struct msy_shared_file moved = *file;
    size_t common = 0;
    if (access(file->path, F_OK) == 0 ||
        local_record_read(sharing, SOURCE_PLACES, key, &then, sizeof then - 1) != MESHSYNC_OK) {
        return;
    }
    source_locate(sharing->ctx->dir, file->path, &now);
    for (size_t i = 0; then.node[i] != '\0' && then.node[i] == file->path[i]; i++) {
        common = then.node[i] == '/' ? i : common;
    }
    const int len = (int)strlen(now.node) - (int)strlen(then.node + common);
    if (len < 0 ||
        snprintf(moved.path, sizeof moved.path, "%.*s%s", len, now.node, file->path + common) >=
            (int)sizeof moved.path ||
        access(moved.path, F_OK) != 0) {
        return;
    }
    source_locate(sharing->ctx->dir, moved.path, &now);
    if (strcmp(now.inode, then.inode) == 0 && source_remember(sharing, &moved) == MESHSYNC_OK) {
        *file = moved;
    }
}

meshsync_status source_store(struct sharing *sharing, const struct msy_shared_file *file,
                             const meshsync_content_options *options)
{
    meshsync_space *space = sharing->ctx->space;
    meshsync_reference reference;
    const meshsync_status status =
        meshsync_content_add(space, file->path, options, &reference, &sharing->error);
    if (status == MESHSYNC_OK && msy_shared_file_problem(file) != NULL) {
        return daemon_fail(&sharing->error, MESHSYNC_E_BUSY,
                           "the file is being written; share it once it is complete");
    }
    return status != MESHSYNC_OK ? status
                                 : records_put(space, sharing->manifest.collection,
                                               meshsync_bytes_of(sharing->manifest.name),
                                               reference.value, &sharing->error);
}

bool source_warn(struct cli_context *ctx, meshsync_space *space)
{
    struct msy_shared_file file;
    char notice[SOURCE_NOTICE_BYTES];
    if (!source_notice_read(space, notice)) {
        return false;
    }
    const char *problem = source_is_busy(notice) ? "the data has not been read completely"
                          : notice[0] != '\0'    ? notice
                                                 : NULL;
    if (msy_shared_file_get(ctx->node, space, &file) == MESHSYNC_OK) {
        problem = msy_shared_file_problem(&file);
    }
    if (problem != NULL) {
        cli_warn(ctx, "'%s' may be outdated, because on the sharer's machine %s",
                 meshsync_space_name(space), problem);
    }
    return problem != NULL;
}
