/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the notice of a share, and the record and bytes of its single file. */
#include "sharer/source.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"
#include "base/interrupt.h"
#include "folder/secrets.h"
#include "system/clock.h"

#define SOURCE_KEY "source"
/* Starts the notice while the sharer reads its source. A number follows as a heartbeat. */
#define SOURCE_BUSY "reading "

enum { SOURCE_CHUNK_BYTES = 16 * 1024 };

/* ---- Notices ---- */

bool msy_source_is_sharer(meshsync_space *space, const uint8_t *id, size_t len)
{
    meshsync_space_info info = {.size = sizeof info};
    uint8_t current[MESHSYNC_NODE_ID_BYTES];
    uint8_t earlier[MESHSYNC_NODE_ID_BYTES];
    if (meshsync_space_get_info(space, &info, NULL) != MESHSYNC_OK) {
        return false;
    }
    bool found = memcmp(id, info.founder, len) == 0;
    if (found || meshsync_access_current(space, info.founder, current, NULL) != MESHSYNC_OK) {
        return found;
    }
    found = memcmp(id, current, len) == 0;
    for (uint32_t i = 0;
         !found && meshsync_access_inherited_at(space, current, i, earlier, NULL) == MESHSYNC_OK;
         i++) {
        found = memcmp(id, earlier, len) == 0;
    }
    return found;
}

bool msy_source_notice_read(meshsync_space *space, char notice[MSY_SOURCE_NOTICE_BYTES])
{
    const meshsync_bytes key = meshsync_bytes_of(SOURCE_KEY);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const bool found = meshsync_snapshot_open(space, &snapshot, NULL) == MESHSYNC_OK &&
                       meshsync_get(snapshot, MSY_SHARE_MANIFEST, &(meshsync_path){&key, 1}, &entry,
                                    NULL) == MESHSYNC_OK;
    notice[0] = '\0';
    if (found && entry.value.bytes.len > 0) {
        (void)snprintf(notice, MSY_SOURCE_NOTICE_BYTES, "%.*s", (int)entry.value.bytes.len,
                       (const char *)entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    return found;
}

meshsync_status msy_source_notice_write(meshsync_space *space, const char *notice,
                                        meshsync_error *error)
{
    char last[MSY_SOURCE_NOTICE_BYTES];
    const meshsync_value value = meshsync_value_bytes(notice, strlen(notice));
    return msy_source_notice_read(space, last) && strcmp(last, notice) == 0
               ? MESHSYNC_OK
               : meshsync_put(space, MSY_SHARE_MANIFEST, meshsync_bytes_of(SOURCE_KEY), &value,
                              NULL, error);
}

bool msy_source_is_busy(const char *notice)
{
    return strncmp(notice, SOURCE_BUSY, strlen(SOURCE_BUSY)) == 0;
}

void msy_source_say_busy(meshsync_space *space)
{
    char notice[32];
    (void)snprintf(notice, sizeof notice, SOURCE_BUSY "%" PRIu64,
                   msy_clock_mono_ms() / MSY_SOURCE_HEARTBEAT_MS);
    (void)msy_source_notice_write(space, notice, NULL);
}

bool msy_source_problem_has_data(const char *directory, const meshsync_folder_item *item)
{
    struct stat file;
    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool has =
        fd >= 0 && fstatat(fd, item->path, &file, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) == 0
            ? S_ISREG(file.st_mode) || S_ISDIR(file.st_mode) || S_ISLNK(file.st_mode)
            : errno != ENOENT && errno != ENOTDIR;
    if (fd >= 0) {
        (void)close(fd);
    }
    return has;
}

/* ---- Local records ---- */

static meshsync_status source_put(meshsync_space *space, const char *collection, meshsync_bytes key,
                                  meshsync_value value, meshsync_error *error)
{
    const meshsync_status status = meshsync_collection_create(space, collection, MESHSYNC_REGISTER,
                                                              MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK ? meshsync_put(space, collection, key, &value, NULL, error)
                                 : status;
}

meshsync_status msy_source_local_read(meshsync_node *node, const char *collection,
                                      meshsync_bytes key, void *out, size_t size,
                                      meshsync_error *error)
{
    meshsync_space *local = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_local_ensure(node, MSY_SHARED_FILE_SPACE, &local, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(local, &snapshot, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, collection, &(meshsync_path){&key, 1}, &entry, error);
    }
    if (status == MESHSYNC_OK && entry.value.bytes.len > 0) {
        memcpy(out, entry.value.bytes.data,
               entry.value.bytes.len < size ? entry.value.bytes.len : size);
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_source_local_write(meshsync_node *node, const char *collection,
                                       meshsync_bytes key, meshsync_bytes value,
                                       meshsync_error *error)
{
    meshsync_space *local = NULL;
    const meshsync_status status =
        meshsync_local_ensure(node, MSY_SHARED_FILE_SPACE, &local, error);
    return status != MESHSYNC_OK ? status
                                 : source_put(local, collection, key,
                                              meshsync_value_bytes(value.data, value.len), error);
}

/* ---- Single files ---- */

/* Returns NULL if the space is gone. */
static struct msy_alloc *source_alloc(const struct msy_source *source)
{
    meshsync_space *own = NULL;
    return msy_check_space(source->space, &own, source->error) == MESHSYNC_OK ? &own->node->alloc
                                                                              : NULL;
}

bool msy_source_hash(int fd, uint8_t *chunk, size_t size, uint8_t hash[32])
{
    crypto_generichash_state state;
    ssize_t len = 0;
    (void)crypto_generichash_init(&state, NULL, 0, 32);
    for (off_t at = 0; (len = pread(fd, chunk, size, at)) > 0; at += len) {
        (void)crypto_generichash_update(&state, chunk, (size_t)len);
    }
    (void)crypto_generichash_final(&state, hash, 32);
    return len == 0;
}

bool msy_source_describe(const struct msy_source *source, struct msy_shared_file *file)
{
    struct msy_alloc *alloc = source_alloc(source);
    msy_shared_file_stamp(file->path, file->stamp);
    uint8_t *chunk =
        alloc != NULL && file->stamp[0] != '\0' ? msy_new(alloc, SOURCE_CHUNK_BYTES) : NULL;
    if (chunk == NULL) {
        return false;
    }
    const int fd = open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool hashed = fd >= 0 && msy_source_hash(fd, chunk, SOURCE_CHUNK_BYTES, file->hash);
    if (fd >= 0) {
        (void)close(fd);
    }
    msy_free(alloc, chunk, SOURCE_CHUNK_BYTES);
    return hashed;
}

meshsync_status msy_source_note_copy(const struct msy_source *source, const char *path,
                                     bool is_source, const struct msy_share_marks *marks)
{
    struct msy_alloc *alloc = source_alloc(source);
    meshsync_node *node = meshsync_space_node(source->space);
    const uint8_t *id = meshsync_space_id(source->space);
    uint8_t hash[32];
    if (alloc == NULL || id == NULL) {
        return MESHSYNC_E_INVALID;
    }
    struct msy_share_copy *last = msy_new(alloc, 2 * sizeof *last);
    if (last == NULL) {
        return msy_fail(source->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    struct msy_share_copy *copy = last + 1;
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)path, strlen(path), NULL, 0);
    const meshsync_bytes key =
        is_source ? msy_bytes(id, MESHSYNC_SPACE_ID_BYTES) : msy_bytes(hash, sizeof hash);
    meshsync_status status = msy_source_local_read(node, MSY_SHARE_COPY_COLLECTION, key, last,
                                                   sizeof *last, source->error);
    copy->marks = marks != NULL ? *marks : last->marks;
    copy->is_source = is_source;
    memcpy(copy->space, id, sizeof copy->space);
    (void)snprintf(copy->collection, sizeof copy->collection, "%s", source->collection);
    (void)snprintf(copy->path, sizeof copy->path, "%s", path);
    if (status == MESHSYNC_OK && memcmp(copy, last, sizeof *copy) != 0) {
        status = msy_source_local_write(node, MSY_SHARE_COPY_COLLECTION, key,
                                        msy_bytes(copy, sizeof *copy), source->error);
    }
    msy_free(alloc, last, 2 * sizeof *last);
    return status;
}

meshsync_status msy_source_remember(const struct msy_source *source,
                                    const struct msy_shared_file *file)
{
    const meshsync_bytes key = {meshsync_space_id(source->space), MESHSYNC_SPACE_ID_BYTES};
    const meshsync_status status = msy_source_note_copy(source, file->path, true, NULL);
    return status != MESHSYNC_OK
               ? status
               : msy_source_local_write(meshsync_space_node(source->space),
                                        MSY_SHARED_FILE_COLLECTION, key,
                                        msy_bytes(file, sizeof *file), source->error);
}

static meshsync_status source_tick(void *error)
{
    return msy_interrupt_poll(error);
}

static meshsync_status source_search_keys(const struct msy_source *source, const char *path)
{
    struct msy_alloc *alloc = source_alloc(source);
    const char *problem = NULL;
    const int fd = alloc != NULL ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    if (fd < 0) {
        return MESHSYNC_OK; /* Reading the file reports that. */
    }
    const meshsync_status status =
        msy_secrets_check_file(alloc, fd, source_tick, source->error, &problem);
    (void)close(fd);
    return problem != NULL
               ? msy_fail(source->error, status, "the file %s; copy it in another way", problem)
           : status == MESHSYNC_E_NO_MEMORY ? msy_fail(source->error, status, "out of memory")
                                            : status;
}

meshsync_status msy_source_store(const struct msy_source *source,
                                 const struct msy_shared_file *file,
                                 const meshsync_content_options *options)
{
    meshsync_space *space = source->space;
    meshsync_reference reference;
    struct msy_share_marks marks;
    meshsync_status status = source_search_keys(source, file->path);
    if (status == MESHSYNC_OK) {
        status = msy_share_marks_get(space, source->collection, &marks, source->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_content_add(space, file->path, options, &reference, source->error);
    }
    if (status == MESHSYNC_OK && msy_shared_file_problem(file) != NULL) {
        return msy_fail(source->error, MESHSYNC_E_BUSY,
                        "the file is being written; share it once it is complete");
    }
    if (status == MESHSYNC_OK) {
        status = source_put(space, source->collection, meshsync_bytes_of(source->name),
                            reference.value, source->error);
    }
    return status == MESHSYNC_OK ? msy_source_note_copy(source, file->path, true, &marks) : status;
}
