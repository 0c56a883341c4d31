/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the notice of a share, and the record and bytes of its single file. */
#include "share/source.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "folder/secrets.h"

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

meshsync_status source_mark(struct sharing *sharing, struct msy_share_marks *marks)
{
    return msy_share_marks_get(sharing->ctx->space, sharing->manifest.collection, marks,
                               &sharing->error);
}

meshsync_status source_note_copy(struct sharing *sharing, const char *path, bool is_source,
                                 const struct msy_share_marks *marks)
{
    const uint8_t *id = meshsync_space_id(sharing->ctx->space);
    struct msy_share_copy last = {.is_source = 0};
    uint8_t hash[SHARING_HASH_BYTES];
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)path, strlen(path), NULL, 0);
    const meshsync_bytes key = is_source ? (meshsync_bytes){id, MESHSYNC_SPACE_ID_BYTES}
                                         : (meshsync_bytes){hash, sizeof hash};
    const meshsync_status status =
        local_record_read(sharing, MSY_SHARE_COPY_COLLECTION, key, &last, sizeof last);
    struct msy_share_copy copy = {.marks = marks != NULL ? *marks : last.marks,
                                  .is_source = is_source};
    memcpy(copy.space, id, sizeof copy.space);
    (void)snprintf(copy.collection, sizeof copy.collection, "%s", sharing->manifest.collection);
    (void)snprintf(copy.path, sizeof copy.path, "%s", path);
    return status != MESHSYNC_OK || memcmp(&copy, &last, sizeof copy) == 0
               ? status
               : local_record_write(sharing, MSY_SHARE_COPY_COLLECTION, key,
                                    (meshsync_bytes){(const uint8_t *)&copy, sizeof copy});
}

meshsync_status source_remember(struct sharing *sharing, const struct msy_shared_file *file)
{
    const meshsync_bytes key = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    const meshsync_status status = source_note_copy(sharing, file->path, true, NULL);
    return status != MESHSYNC_OK
               ? status
               : local_record_write(sharing, MSY_SHARED_FILE_COLLECTION, key,
                                    (meshsync_bytes){(const uint8_t *)file, sizeof *file});
}

meshsync_status source_get_value(struct sharing *sharing, struct owned_value *value)
{
    const meshsync_bytes key = meshsync_bytes_of(sharing->manifest.name);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_snapshot_open(sharing->ctx->space, &snapshot, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, sharing->manifest.collection, &(meshsync_path){&key, 1},
                              &entry, &sharing->error);
    }
    if (status == MESHSYNC_OK && !owned_value_copy(value, &entry.value)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    meshsync_snapshot_close(snapshot);
    return status != MESHSYNC_E_NOT_FOUND
               ? status
               : daemon_fail(&sharing->error, status,
                             "the sharer has deleted or erased the file; delete any earlier copy, "
                             "or ask the sharer to repeat 'meshnode share'");
}

static bool source_has_key(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool has = fd >= 0 && msy_secrets_has_key(fd);
    if (fd >= 0) {
        (void)close(fd);
    }
    return has;
}

meshsync_status source_store(struct sharing *sharing, const struct msy_shared_file *file,
                             const meshsync_content_options *options)
{
    meshsync_space *space = sharing->ctx->space;
    meshsync_reference reference;
    if (source_has_key(file->path)) {
        return daemon_fail(&sharing->error, MESHSYNC_E_REFUSED,
                           "the file " MSY_SECRETS_KEY_TEXT "; copy it in another way");
    }
    struct msy_share_marks marks;
    meshsync_status status = source_mark(sharing, &marks);
    if (status == MESHSYNC_OK) {
        status = meshsync_content_add(space, file->path, options, &reference, &sharing->error);
    }
    if (status == MESHSYNC_OK && msy_shared_file_problem(file) != NULL) {
        return daemon_fail(&sharing->error, MESHSYNC_E_BUSY,
                           "the file is being written; share it once it is complete");
    }
    if (status == MESHSYNC_OK) {
        status = records_put(space, sharing->manifest.collection,
                             meshsync_bytes_of(sharing->manifest.name), reference.value,
                             &sharing->error);
    }
    return status == MESHSYNC_OK ? source_note_copy(sharing, file->path, true, &marks) : status;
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
        cli_warn(ctx, SOURCE_WARNING, meshsync_space_name(space), problem);
    }
    return problem != NULL;
}
