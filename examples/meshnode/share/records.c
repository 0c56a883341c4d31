/* SPDX-License-Identifier: Apache-2.0 */
/* The names, the manifest and the local file records of shares. */
#include <ctype.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "daemon/daemon.h"
#include "share/sharing.h"

enum { MANIFEST_BYTES_MAX = 512 * 1024 }; /* Holds the longest omitted paths, all escaped. */

void sharing_name(const char *path, bool with_extension, char name[SHARING_NAME_BYTES])
{
    const char *slash = strrchr(path, '/');
    const char *at = slash != NULL ? slash + 1 : path;
    size_t len = 0;
    for (; *at != '\0' && len < SHARING_NAME_BYTES - 1; at++) {
        if (*at == '.' && len > 0 && !with_extension) {
            break;
        }
        if (isalnum((uint8_t)*at) || (len > 0 && strchr("-_.", *at) != NULL)) {
            name[len++] = *at;
        } else if (len > 0 && name[len - 1] != '-') {
            name[len++] = '-';
        }
    }
    (void)snprintf(name + len, SHARING_NAME_BYTES - len, "%s", len == 0 ? "data" : "");
}

void sharing_space_name(struct sharing *sharing, char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    meshsync_space *other = NULL;
    sharing_name(sharing->path, false, name);
    const size_t len = strlen(name);
    for (unsigned i = 2; meshsync_space_find(sharing->ctx->node, name, &other, NULL) == MESHSYNC_OK;
         i++) {
        (void)snprintf(name + len, MESHSYNC_NAME_BYTES_MAX + 1 - len, "-%u", i);
    }
}

meshsync_space *sharing_space(meshsync_node *node, const uint8_t id[MESHSYNC_SPACE_ID_BYTES])
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        const uint8_t *other = meshsync_space_id(space);
        if (other != NULL && memcmp(other, id, MESHSYNC_SPACE_ID_BYTES) == 0) {
            return space;
        }
    }
    return NULL;
}

bool sharing_has(const char *directory, const char *name)
{
    char path[2 * PATH_MAX];
    struct stat about;
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    return lstat(path, &about) == 0;
}

bool sharing_hash(int fd, uint8_t hash[SHARING_HASH_BYTES])
{
    crypto_generichash_state state;
    uint8_t chunk[16 * 1024];
    ssize_t len = 0;
    (void)crypto_generichash_init(&state, NULL, 0, SHARING_HASH_BYTES);
    for (off_t at = 0; (len = pread(fd, chunk, sizeof chunk, at)) > 0; at += len) {
        (void)crypto_generichash_update(&state, chunk, (size_t)len);
    }
    (void)crypto_generichash_final(&state, hash, SHARING_HASH_BYTES);
    return len == 0;
}

meshsync_status sharing_digest(struct sharing *sharing, const char *collection,
                               uint8_t digest[SHARING_HASH_BYTES])
{
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_status status =
        meshsync_collection_find(sharing->ctx->space, collection, &info, &sharing->error);
    (void)crypto_generichash(digest, SHARING_HASH_BYTES, info.digest, sizeof info.digest, NULL, 0);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status records_put(meshsync_space *space, const char *collection,
                                   meshsync_bytes key, meshsync_value value, meshsync_error *error)
{
    const meshsync_status status = meshsync_collection_create(space, collection, MESHSYNC_REGISTER,
                                                              MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK ? meshsync_put(space, collection, key, &value, NULL, error)
                                 : status;
}

static meshsync_status manifest_parse(struct sharing *sharing, meshsync_bytes text)
{
    struct manifest *manifest = &sharing->manifest;
    json_t *json = text.len <= MANIFEST_BYTES_MAX
                       ? json_loadb((const char *)text.data, text.len, 0, NULL)
                       : NULL;
    const char *collection = json_string_value(json_object_get(json, "collection"));
    const char *format = json_string_value(json_object_get(json, "format"));
    const bool known = collection != NULL && format != NULL &&
                       (strcmp(format, "folder") == 0 || strcmp(format, "csv") == 0 ||
                        strcmp(format, "json") == 0 || strcmp(format, "jsonl") == 0);
    if (known) {
        sharing_name(collection, false, manifest->collection); /* It may become a file's name. */
        (void)snprintf(manifest->format, sizeof manifest->format, "%s", format);
        manifest->ready = json_is_true(json_object_get(json, "ready"));
        json_decref(manifest->omitted);
        manifest->omitted = json_incref(json_object_get(json, "omitted"));
    }
    json_decref(json);
    return known ? MESHSYNC_OK
                 : daemon_fail(&sharing->error, MESHSYNC_E_UNSUPPORTED,
                               "this release cannot read the share's manifest; update meshnode");
}

meshsync_status manifest_read(struct sharing *sharing)
{
    const meshsync_bytes key = meshsync_bytes_of("manifest");
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_snapshot_open(sharing->ctx->space, &snapshot, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, SHARING_MANIFEST, &(meshsync_path){&key, 1}, &entry,
                              &sharing->error);
    }
    status = status == MESHSYNC_OK ? manifest_parse(sharing, entry.value.bytes) : status;
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status manifest_write(struct sharing *sharing, bool ready)
{
    struct manifest *manifest = &sharing->manifest;
    manifest->ready = ready;
    json_t *json = json_pack("{s:s,s:s,s:b,s:O*}", "collection", manifest->collection, "format",
                             manifest->format, "ready", ready, "omitted", manifest->omitted);
    char *text = json_dumps(json, JSON_COMPACT);
    const meshsync_status status =
        text == NULL
            ? MESHSYNC_E_NO_MEMORY
            : records_put(sharing->ctx->space, SHARING_MANIFEST, meshsync_bytes_of("manifest"),
                          meshsync_value_string(text), &sharing->error);
    free(text);
    json_decref(json);
    return status;
}

/* Each command has a collection, whose keys are the hashes of paths. */
static meshsync_status file_record_find(struct sharing *sharing, meshsync_space **local,
                                        uint8_t key[SHARING_HASH_BYTES])
{
    (void)crypto_generichash(key, SHARING_HASH_BYTES, (const uint8_t *)sharing->path,
                             strlen(sharing->path), NULL, 0);
    return meshsync_local_ensure(sharing->ctx->node, "_shares", local, &sharing->error);
}

meshsync_status file_record_read(struct sharing *sharing, struct file_record *record)
{
    uint8_t hash[SHARING_HASH_BYTES];
    const meshsync_bytes key = {hash, sizeof hash};
    meshsync_space *local = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    memset(record, 0, sizeof *record);
    meshsync_status status = file_record_find(sharing, &local, hash);
    status =
        status == MESHSYNC_OK ? meshsync_snapshot_open(local, &snapshot, &sharing->error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, sharing->ctx->command->name, &(meshsync_path){&key, 1},
                              &entry, &sharing->error);
    }
    if (status == MESHSYNC_OK && entry.value.bytes.len >= sizeof *record) {
        memcpy(record, entry.value.bytes.data, sizeof *record);
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status file_record_write(struct sharing *sharing, struct file_record *record)
{
    uint8_t hash[SHARING_HASH_BYTES];
    meshsync_space *local = NULL;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_space_get_info(sharing->ctx->space, &info, &sharing->error);
    status = status == MESHSYNC_OK ? file_record_find(sharing, &local, hash) : status;
    memcpy(record->space, info.id, sizeof record->space);
    return status != MESHSYNC_OK
               ? status
               : records_put(local, sharing->ctx->command->name,
                             (meshsync_bytes){hash, sizeof hash},
                             meshsync_value_bytes(record, sizeof *record), &sharing->error);
}
