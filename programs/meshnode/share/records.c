/* SPDX-License-Identifier: Apache-2.0 */
/* The names, the manifest and the local file records of shares. */
#include <ctype.h>
#include <errno.h>
#include <meshsync/catch_up.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "daemon/daemon.h"
#include "fs/identity.h"
#include "fs/kernel.h"
#include "import_export/import.h"
#include "share/sharing.h"
#include "tables/tables.h"

enum { MANIFEST_BYTES_MAX = 512 * 1024 }; /* Holds the longest omitted paths, all escaped. */
enum { RECORD_ALIAS_BYTES = 2 * PATH_MAX + 64 };

/* The library reads these members for backups. */
_Static_assert(offsetof(struct file_record, file) == offsetof(struct msy_clone_record, file) &&
                   offsetof(struct file_record, other) == offsetof(struct msy_clone_record, other),
               "one layout");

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

void sharing_copy_name(const struct sharing *sharing, char name[SHARING_NAME_BYTES])
{
    sharing_name(sharing->path, true, name);
    if (cli_given(&sharing->ctx->args, CLI_OPT_KEY)) {
        name[import_stem_len(name)] = '\0';
    }
}

void sharing_file_name(const char *path, char name[NAME_MAX + 1])
{
    const char *dot = strrchr(path, '.');
    char extension[SHARING_NAME_BYTES];
    sharing_name(path, true, name);
    if (dot != NULL && dot > path && dot[-1] != '/' && strchr(dot, '/') == NULL) {
        const char *kept = strrchr(name, '.');
        sharing_name(dot, false, extension);
        if (kept == NULL || strcmp(kept + 1, extension) != 0) {
            (void)snprintf(name + strlen(name), sizeof extension + 1, ".%s", extension);
        }
    }
}

void sharing_space_name(struct sharing *sharing, const char *path,
                        char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    meshsync_space *other = NULL;
    sharing_name(path, false, name);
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
    uint8_t chunk[16 * 1024];
    return msy_source_hash(fd, chunk, sizeof chunk, hash);
}

/* Renaming or dropping a column changes no row. */
static meshsync_status digest_add_names(struct sharing *sharing, const char *collection,
                                        uint8_t digest[SHARING_HASH_BYTES])
{
    struct tables tables = {.space = sharing->ctx->space};
    meshsync_table_info info = {.size = sizeof info};
    const struct open_table *table = tables_find(&tables, collection);
    const meshsync_status status =
        table != NULL ? tables_info(&tables, table, &info) : tables.error.status;
    for (size_t i = 0; i < 2 * info.names_count; i++) {
        const char *name = i % 2 == 0 ? info.names[i / 2].stored : info.names[i / 2].current;
        uint8_t key[SHARING_HASH_BYTES];
        memcpy(key, digest, sizeof key);
        (void)crypto_generichash(digest, sizeof key, (const uint8_t *)name,
                                 name != NULL ? strlen(name) + 1 : 0, key, sizeof key);
    }
    sharing->error = tables.error;
    tables_close(&tables);
    return status;
}

meshsync_status sharing_digest(struct sharing *sharing, const char *collection,
                               uint8_t digest[SHARING_HASH_BYTES])
{
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_status status =
        meshsync_collection_find(sharing->ctx->space, collection, &info, &sharing->error);
    (void)crypto_generichash(digest, SHARING_HASH_BYTES, info.digest, sizeof info.digest, NULL, 0);
    return status == MESHSYNC_OK            ? digest_add_names(sharing, collection, digest)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                            : status;
}

meshsync_status records_put(meshsync_space *space, const char *collection, meshsync_bytes key,
                            meshsync_value value, meshsync_error *error)
{
    const meshsync_status status = meshsync_collection_create(space, collection, MESHSYNC_REGISTER,
                                                              MESHSYNC_VIEW_LWW, NULL, 0, error);
    return status == MESHSYNC_OK ? meshsync_put(space, collection, key, &value, NULL, error)
                                 : status;
}

/* Any writer can choose the name. Release 0.4 gave none. */
static void manifest_set_name(struct manifest *manifest, const char *name)
{
    char derived[sizeof manifest->collection + sizeof manifest->format];
    (void)snprintf(derived, sizeof derived, "%s.%s", manifest->collection, manifest->format);
    sharing_name(name != NULL ? name : derived,
                 name != NULL || strcmp(manifest->format, "folder") != 0, manifest->name);
    if (name != NULL && manifest_is_file(manifest)) {
        sharing_file_name(name, manifest->name);
    }
}

bool manifest_is_file(const struct manifest *manifest)
{
    return strcmp(manifest->format, "file") == 0;
}

static meshsync_status manifest_parse(struct sharing *sharing, meshsync_bytes text)
{
    struct manifest *manifest = &sharing->manifest;
    json_t *json = text.len <= MANIFEST_BYTES_MAX
                       ? json_loadb((const char *)text.data, text.len, 0, NULL)
                       : NULL;
    const char *collection = json_string_value(json_object_get(json, "collection"));
    const char *format = json_string_value(json_object_get(json, "format"));
    const bool known =
        collection != NULL && format != NULL &&
        (strcmp(format, "folder") == 0 || strcmp(format, "file") == 0 ||
         strcmp(format, "csv") == 0 || strcmp(format, "json") == 0 || strcmp(format, "jsonl") == 0);
    if (known) {
        sharing_name(collection, false, manifest->collection); /* It may become a file's name. */
        (void)snprintf(manifest->format, sizeof manifest->format, "%s", format);
        manifest_set_name(manifest, json_string_value(json_object_get(json, "name")));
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
    if (status == MESHSYNC_OK) {
        (void)crypto_generichash(sharing->manifest.version, SHARING_HASH_BYTES, entry.context.data,
                                 entry.context.len, NULL, 0);
        status = manifest_parse(sharing, entry.value.bytes);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

meshsync_status manifest_write(struct sharing *sharing, bool ready)
{
    struct manifest *manifest = &sharing->manifest;
    manifest->ready = ready;
    if (manifest->name[0] == '\0') { /* A new name would give every clone a second copy. */
        sharing_copy_name(sharing, manifest->name);
    }
    json_t *json = json_pack("{s:s,s:s,s:s,s:b,s:O*}", "name", manifest->name, "collection",
                             manifest->collection, "format", manifest->format, "ready", ready,
                             "omitted", manifest->omitted);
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

meshsync_status local_record_read(struct sharing *sharing, const char *collection,
                                  meshsync_bytes key, void *out, size_t size)
{
    return msy_source_local_read(sharing->ctx->node, collection, key, out, size, &sharing->error);
}

meshsync_status local_record_write(struct sharing *sharing, const char *collection,
                                   meshsync_bytes key, meshsync_bytes value)
{
    return msy_source_local_write(sharing->ctx->node, collection, key, value, &sharing->error);
}

static meshsync_bytes file_record_key(const char *text, uint8_t hash[SHARING_HASH_BYTES])
{
    (void)crypto_generichash(hash, SHARING_HASH_BYTES, (const uint8_t *)text, strlen(text), NULL,
                             0);
    return (meshsync_bytes){hash, SHARING_HASH_BYTES};
}

/* Gets two names of the file that outlast the renaming of a project: its path from the node, and
 * its name in a directory with this inode and time of birth. A name that is unknown is empty. */
static void file_record_aliases(struct sharing *sharing, char aliases[2][RECORD_ALIAS_BYTES])
{
    const char *command = sharing->ctx->command->name;
    const char *path = sharing->path;
    const char *name = strrchr(path, '/');
    char other[PATH_MAX];
    struct stat about;
    int64_t birth_ns = 0;
    aliases[0][0] = aliases[1][0] = '\0';
    if (msy_fs_realpath(sharing->ctx->dir, other) != NULL) {
        size_t common = 0;
        for (size_t i = 0; path[i] != '\0' && path[i] == other[i]; i++) {
            common = path[i] == '/' ? i : common;
        }
        (void)snprintf(aliases[0], RECORD_ALIAS_BYTES, "%s %s/%s", command, other + common,
                       path + common);
    }
    (void)snprintf(other, sizeof other, "%.*s", name != NULL ? (int)(name - path) : 0, path);
    msy_fs_get_birth(other, &birth_ns);
    if (name != NULL && birth_ns != 0 && stat(other, &about) == 0) {
        (void)snprintf(aliases[1], RECORD_ALIAS_BYTES, "%s %ju %jd%s", command,
                       (uintmax_t)about.st_ino, (intmax_t)birth_ns, name);
    }
}

/* Each command has a collection, whose keys are the hashes of paths. An alias leads to the path
 * under which the record was last written, and counts only if no file is there any more. */
meshsync_status file_record_read(struct sharing *sharing, struct file_record *record)
{
    uint8_t hash[SHARING_HASH_BYTES];
    char aliases[2][RECORD_ALIAS_BYTES];
    char former[PATH_MAX] = "";
    meshsync_status status = MESHSYNC_OK;
    bool has_moved = false;
    memset(record, 0, sizeof *record);
    file_record_aliases(sharing, aliases);
    for (size_t i = 0;
         i < 2 && status == MESHSYNC_OK && !has_moved && strcmp(former, sharing->path) != 0; i++) {
        memset(former, 0, sizeof former);
        status = local_record_read(sharing, "aliases", file_record_key(aliases[i], hash), former,
                                   sizeof former - 1);
        has_moved = former[0] != '\0' && ((access(former, F_OK) != 0 && errno == ENOENT) ||
                                          cli_same_file(former, sharing->path));
    }
    return status != MESHSYNC_OK
               ? status
               : local_record_read(sharing, sharing->ctx->command->name,
                                   file_record_key(has_moved ? former : sharing->path, hash),
                                   record, sizeof *record);
}

meshsync_status file_record_write(struct sharing *sharing, struct file_record *record)
{
    uint8_t hash[SHARING_HASH_BYTES];
    char aliases[2][RECORD_ALIAS_BYTES];
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_space_get_info(sharing->ctx->space, &info, &sharing->error);
    meshsync_catch_up gap = {.size = sizeof gap};
    if (status == MESHSYNC_OK) {
        status = meshsync_space_catch_up_get(sharing->ctx->space, &gap, &sharing->error);
    }
    memcpy(record->space, info.id, sizeof record->space);
    record->gap_ms = gap.since_ms;
    if (status == MESHSYNC_OK) {
        status = local_record_write(sharing, sharing->ctx->command->name,
                                    file_record_key(sharing->path, hash),
                                    (meshsync_bytes){(const uint8_t *)record, sizeof *record});
    }
    file_record_aliases(sharing, aliases);
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        if (aliases[i][0] != '\0') {
            status = local_record_write(sharing, "aliases", file_record_key(aliases[i], hash),
                                        meshsync_bytes_of(sharing->path));
        }
    }
    return status;
}
