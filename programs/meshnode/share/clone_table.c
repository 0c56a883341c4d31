/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a cloned table or file, which replaces only an unedited file of an earlier clone. A
 * writer's edits of a table's file first go into the table. */
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands.h"
#include "files/output_file.h"
#include "files/output_format.h"
#include "import_export/import.h"
#include "share/source.h"
#include "tables/tables.h"
#include "values/values.h"

enum {
    SAVING_VERSION_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX + 1,
    SAVING_VERSIONS_MAX = 16,      /* Each costs an export. */
    SAVING_SKEW_MS = 5 * 60 * 1000 /* Between the clocks of the sharer and of the copy's disk. */
};

struct saving {
    struct cli_context ctx; /* Of the export. First, so that its filter can cast it. */
    struct sharing *sharing;
    meshsync_table_info table;
    crypto_generichash_state *hash;
    int fd;      /* -1 to compute only the hash. */
    int failure; /* An errno value. */
    bool is_array, has_rows;
};

static bool saving_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    struct saving *saving = self;
    const struct io *io = &saving->sharing->ctx->io;
    if (stream != IO_OUT) {
        return saving->fd < 0 || io->ops->write(io->self, stream, data, len);
    }
    (void)crypto_generichash_update(saving->hash, data, len);
    saving->failure =
        saving->fd < 0 || io_write_all(saving->fd, data, len) ? saving->failure : errno;
    return saving->failure == 0;
}

static bool saving_alive(void *self)
{
    return io_alive(&((struct saving *)self)->sharing->ctx->io);
}

/* Prints an exported key and value as one object, as in the file that was shared. */
static bool saving_flatten(struct cli_context *ctx, json_t *line)
{
    struct saving *saving = (struct saving *)ctx;
    json_t *key = json_object_get(line, "key");
    json_t *row = json_object();
    bool good = saving->table.key_count > 0;
    for (size_t i = 0; good && i < saving->table.key_count; i++) {
        good = json_object_set(row, saving->table.key[i].name,
                               saving->table.key_count > 1 ? json_array_get(key, i) : key) == 0;
    }
    good = good && json_object_update(row, json_object_get(line, "value")) == 0;
    char *text = json_text(good ? row : line, JSON_ONE_LINE);
    if (text != NULL) {
        io_text(&ctx->io, !saving->is_array ? "" : saving->has_rows ? ",\n" : "\n");
        io_out(&ctx->io, text, strlen(text));
        io_text(&ctx->io, saving->is_array ? "" : "\n");
    }
    saving->failure = text != NULL ? saving->failure : ENOMEM;
    saving->has_rows = true;
    free(text);
    json_decref(row);
    return false;
}

static int saving_fail(struct sharing *sharing, int reason)
{
    return cli_fail(sharing->ctx, reason == ENOSPC ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_IO,
                    "cannot write %s: %s", sharing->path, strerror(reason));
}

/* `version` is NULL for the current one. */
static int saving_export(struct sharing *sharing, const char *version, int fd,
                         uint8_t hash[SHARING_HASH_BYTES])
{
    static const struct io_ops ops = {saving_write, NULL, saving_alive};
    crypto_generichash_state state;
    struct saving saving = {.ctx = *sharing->ctx, .sharing = sharing, .hash = &state, .fd = fd};
    struct cli_context *ctx = &saving.ctx;
    struct tables tables = {.space = ctx->space};
    char space[MESHSYNC_NAME_BYTES_MAX + 1];
    char *argv[] = {space, sharing->manifest.collection};
    const char *dot = strrchr(sharing->path, '.');
    const bool tabs = dot != NULL && (strcasecmp(dot, ".tsv") == 0 || strcasecmp(dot, ".tab") == 0);
    const char *format = import_format(ctx, sharing->path);
    format = format != NULL ? format : sharing->manifest.format;
    saving.is_array = strcmp(format, "json") == 0;
    (void)snprintf(space, sizeof space, "%s", meshsync_space_name(ctx->space));
    ctx->args =
        (struct cli_args){.given_count = tabs ? 2 : 1,
                          .given = {{CLI_OPT_FORMAT_OUT, saving.is_array ? "jsonl" : format, NULL},
                                    {CLI_OPT_SEPARATOR, "tab", NULL}}};
    if (version != NULL) {
        ctx->args.given[ctx->args.given_count++] = (struct cli_use){CLI_OPT_AT, version, NULL};
    }
    ctx->filter = saving_flatten;
    if (!io_init(&ctx->io, &ops, &saving)) {
        return no_memory(sharing->ctx);
    }
    (void)crypto_generichash_init(&state, NULL, 0, SHARING_HASH_BYTES);
    io_text(&ctx->io, saving.is_array ? "[" : "");
    const struct open_table *table = tables_find(&tables, argv[1]);
    const meshsync_status status = table == NULL ? tables.error.status
                                   : table->handle != NULL
                                       ? tables_info(&tables, table, &saving.table)
                                       : MESHSYNC_OK;
    const int code =
        status == MESHSYNC_OK ? cmd_export(ctx, 2, argv) : cli_error(ctx, status, &tables.error);
    io_text(&ctx->io, saving.is_array ? "\n]\n" : "");
    io_flush(&ctx->io);
    io_fini(&ctx->io);
    tables_close(&tables);
    sharing->ctx->warnings = ctx->warnings;
    (void)crypto_generichash_final(&state, hash, SHARING_HASH_BYTES);
    return code == CLI_EXIT_DONE && saving.failure != 0 ? saving_fail(sharing, saving.failure)
                                                        : code;
}

static uint64_t saving_modified_ms(const struct stat *file)
{
    return (uint64_t)file->st_mtim.tv_sec * 1000 + (uint64_t)file->st_mtim.tv_nsec / 1000000;
}

/* Looks for the version from which another node has written the file: first among the last changes
 * before the file's mtime, and then among the versions that 'share' has completed. It ignores the
 * changes up to `after_lsn`. */
static bool saving_find_version(struct sharing *sharing, const uint8_t hash[SHARING_HASH_BYTES],
                                const struct stat *file, uint64_t after_lsn,
                                char version[SAVING_VERSION_BYTES])
{
    const meshsync_bytes key = meshsync_bytes_of("manifest");
    const uint64_t written_ms = saving_modified_ms(file);
    bool found = false;
    for (int shared = 0; shared < 2 && !found; shared++) {
        meshsync_history_change change = {.size = sizeof change};
        meshsync_history *history = NULL;
        int left = shared ? SAVING_VERSIONS_MAX : 2;
        const meshsync_status status =
            meshsync_history_open(sharing->ctx->space, shared ? SHARING_MANIFEST : NULL,
                                  shared ? &(meshsync_path){&key, 1} : NULL, &history, NULL);
        while (status == MESHSYNC_OK && !found && left > 0 &&
               meshsync_history_next(history, &change, NULL) == MESHSYNC_OK) {
            uint8_t other[SHARING_HASH_BYTES];
            const bool is_confirmation = !shared && change.collections_count == 1 &&
                                         strcmp(change.collections[0], SHARING_MANIFEST) == 0;
            if (!is_confirmation && change.lsn > after_lsn &&
                change.hlc >> 16 <= written_ms + (shared ? SAVING_SKEW_MS : 0)) {
                left--;
                meshsync_token_format(&change.version, version);
                found = saving_export(sharing, version, -1, other) == CLI_EXIT_DONE &&
                        memcmp(hash, other, sizeof other) == 0;
            }
        }
        meshsync_history_close(history);
    }
    return found;
}

static meshsync_status saving_remember_version(struct sharing *sharing, const uint8_t *hash,
                                               const char *version)
{
    return local_record_write(sharing, "versions", (meshsync_bytes){hash, SHARING_HASH_BYTES},
                              meshsync_bytes_of(version));
}

static meshsync_status saving_recall_version(struct sharing *sharing, const uint8_t *hash,
                                             char version[SAVING_VERSION_BYTES])
{
    return local_record_read(sharing, "versions", (meshsync_bytes){hash, SHARING_HASH_BYTES},
                             version, SAVING_VERSION_BYTES - 1);
}

static bool saving_may_write(struct sharing *sharing)
{
    meshsync_space_info info = {.size = sizeof info};
    return !manifest_is_file(&sharing->manifest) &&
           meshsync_space_get_info(sharing->ctx->space, &info, NULL) == MESHSYNC_OK &&
           (info.rights & MESHSYNC_ACTION_WRITE) != 0;
}

/* Replaces `base` and returns true if another node has updated the copy since this one wrote that
 * version. A file that equals an older version has an edit that undoes an earlier one. */
static bool saving_is_newer_copy(struct sharing *sharing, const struct stat *about,
                                 const uint8_t *hash, char base[SAVING_VERSION_BYTES])
{
    meshsync_version_position position = {.size = sizeof position};
    char version[SAVING_VERSION_BYTES];
    const bool is_newer = meshsync_version_locate(sharing->ctx->space, base, NULL, 0, &position,
                                                  NULL) == MESHSYNC_OK &&
                          saving_find_version(sharing, hash, about, position.last, version);
    if (is_newer) {
        memcpy(base, version, sizeof version);
    }
    return is_newer;
}

/* A copy that equals a version but was saved after the table's next change may have received that
 * change from a forgotten clone, and have been edited back. */
static int saving_check_unedited(struct sharing *sharing, const char *version, uint64_t saved_ms)
{
    meshsync_space *space = sharing->ctx->space;
    meshsync_version_position position = {.size = sizeof position};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    bool is_later = false;
    meshsync_status status =
        meshsync_version_locate(space, version, NULL, 0, &position, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(space, NULL, NULL, &history, &sharing->error);
    }
    while (status == MESHSYNC_OK && !is_later &&
           (status = meshsync_history_next(history, &change, &sharing->error)) == MESHSYNC_OK &&
           change.lsn > position.last) {
        const bool is_early = change.excluded == 0 && change.hlc >> 16 <= saved_ms;
        for (size_t i = 0; is_early && i < change.collections_count; i++) {
            is_later |= strcmp(change.collections[i], sharing->manifest.collection) == 0;
        }
    }
    meshsync_history_close(history);
    return is_later || status == MESHSYNC_E_FORGOTTEN
               ? cli_fail(
                     sharing->ctx, MESHSYNC_E_CONFLICT,
                     "this node was restored, and cannot tell whether %s has missed changes "
                     "of the table or reverts them; add --anyway to update it, and then repeat "
                     "any revert",
                     sharing->path)
               : sharing_check(sharing, status == MESHSYNC_E_END ? MESHSYNC_OK : status);
}

/* Writes the edits of a writer's copy to the table, after which the copy counts as unedited. */
static int saving_send_edits(struct sharing *sharing)
{
    struct file_record last = {.gap_ms = 0};
    struct file_record now = {.space = {0}};
    meshsync_catch_up gap = {.size = sizeof gap};
    struct stat about = {.st_size = 0};
    char version[SAVING_VERSION_BYTES] = "";
    const int fd = open(sharing->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return CLI_EXIT_DONE;
    }
    meshsync_status status =
        meshsync_space_catch_up_get(sharing->ctx->space, &gap, &sharing->error);
    status = status == MESHSYNC_OK ? file_record_read(sharing, &last) : status;
    const bool is_copy = status == MESHSYNC_OK &&
                         sharing_space(sharing->ctx->node, last.space) == sharing->ctx->space &&
                         sharing_hash(fd, now.file) && fstat(fd, &about) == 0;
    const bool is_known = memcmp(now.file, last.file, sizeof now.file) == 0 ||
                          memcmp(now.file, last.other, sizeof now.file) == 0;
    const bool doubts =
        share_may_have_lost(&gap, &last) && !cli_given(&sharing->ctx->args, CLI_OPT_CLONE_ANYWAY);
    const uint64_t received_ms = doubts ? saving_modified_ms(&about) : 0;
    if (is_copy && (!is_known || doubts)) {
        status = saving_recall_version(sharing, is_known ? now.file : last.file, version);
    }
    const bool sends = version[0] != '\0' && !is_known &&
                       !saving_is_newer_copy(sharing, &about, now.file, version);
    const int code = sends ? share_table_send(sharing, fd, version, received_ms, &last)
                     : doubts && version[0] != '\0'
                         ? saving_check_unedited(sharing, version, received_ms)
                         : CLI_EXIT_DONE;
    (void)close(fd);
    if (code == CLI_EXIT_DONE && sends) {
        status = saving_remember_version(sharing, now.file, version);
        status = status == MESHSYNC_OK ? file_record_write(sharing, &now) : status;
    }
    return code == CLI_EXIT_DONE ? sharing_check(sharing, status) : code;
}

/* Gets the current data version, or "" if it is too long for a token. */
static meshsync_status saving_get_version(struct sharing *sharing,
                                          char version[SAVING_VERSION_BYTES])
{
    meshsync_token token;
    const meshsync_status status =
        meshsync_space_version(sharing->ctx->space, &token, &sharing->error);
    version[0] = '\0';
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&token, version);
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

/* Counts for the summary what has changed since the data version `before`. If that is empty, it is
 * looked up by the old file's hash. Also remembers the version of the new file. */
static meshsync_status saving_note_update(struct sharing *sharing, const struct file_record *now,
                                          bool exists, char before[SAVING_VERSION_BYTES],
                                          const char *after)
{
    const bool differs = memcmp(now->other, now->file, sizeof now->file) != 0;
    meshsync_status status = MESHSYNC_OK;
    if (after[0] == '\0' || sharing->update.has_begun) { /* A follower reports only once. */
        return after[0] != '\0' && saving_may_write(sharing)
                   ? saving_remember_version(sharing, now->file, after)
                   : MESHSYNC_OK;
    }
    if (before[0] == '\0') {
        status = saving_recall_version(sharing, now->other, before);
    }
    sharing->update.unit = exists ? "file" : NULL;
    sharing->update.counts[UPDATE_CHANGED] = differs;
    if (differs && before[0] != '\0' && !manifest_is_file(&sharing->manifest)) {
        update_count_rows(&sharing->update, sharing->ctx->space, sharing->manifest.collection,
                          before, after);
    }
    return status == MESHSYNC_OK ? saving_remember_version(sharing, now->file, after) : status;
}

/* The user may save the file while it is being compared. */
static bool saving_is_untouched(const char *path, const struct stat *before)
{
    struct stat now;
    return lstat(path, &now) == 0 && now.st_size == before->st_size &&
           memcmp(&now.st_ctim, &before->st_ctim, sizeof now.st_ctim) == 0;
}

static int saving_copy(struct sharing *sharing, const meshsync_value *value, int fd,
                       uint8_t hash[SHARING_HASH_BYTES])
{
    meshsync_space *space = sharing->ctx->space;
    meshsync_content_description about = {.size = sizeof about};
    meshsync_content *content = NULL;
    crypto_generichash_state state;
    struct stat created;
    uint8_t part[32 * 1024];
    int failure = 0;
    sharing->progress.action = "cloning";
    meshsync_status status = meshsync_content_describe(value, &about, &sharing->error);
    for (bool waits = status == MESHSYNC_OK; waits;) {
        status = meshsync_content_fetch(space, value, 1, progress_options(&sharing->progress),
                                        &sharing->error);
        waits = progress_should_repeat(&sharing->progress, status);
    }
    status = status == MESHSYNC_OK
                 ? meshsync_content_open(space, value, NULL, &content, &sharing->error)
                 : status;
    (void)crypto_generichash_init(&state, NULL, 0, SHARING_HASH_BYTES);
    for (uint64_t at = 0; status == MESHSYNC_OK && failure == 0 && at < about.bytes &&
                          io_alive(&sharing->ctx->io);) {
        size_t got = 0;
        status = meshsync_content_read(content, at, part, sizeof part, &got, &sharing->error);
        (void)crypto_generichash_update(&state, part, got);
        failure = io_write_all(fd, part, got) ? 0 : errno;
        at += got;
    }
    (void)crypto_generichash_final(&state, hash, SHARING_HASH_BYTES);
    meshsync_content_close(content);
    progress_clear(&sharing->progress);
    if (about.mode > 0 && (about.mode & 0100) != 0 && fstat(fd, &created) == 0) {
        /* Not all file systems have modes. */
        (void)fchmod(fd, (created.st_mode & 0777) | (created.st_mode & 0444) >> 2);
    }
    return failure != 0 ? saving_fail(sharing, failure) : sharing_check(sharing, status);
}

/* Removes an unedited clone of a single file that was erased. 'erase' lists one that stays. */
static void saving_remove_erased(struct sharing *sharing)
{
    const meshsync_bytes key = meshsync_bytes_of(sharing->manifest.name);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    const meshsync_error failure = sharing->error;
    struct file_record last;
    struct stat about;
    uint8_t hash[SHARING_HASH_BYTES];
    const int fd = open(sharing->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return;
    }
    if (meshsync_history_open(sharing->ctx->space, sharing->manifest.collection,
                              &(meshsync_path){&key, 1}, &history, NULL) == MESHSYNC_OK &&
        meshsync_history_next(history, &change, NULL) == MESHSYNC_OK && change.erasure &&
        file_record_read(sharing, &last) == MESHSYNC_OK &&
        sharing_space(sharing->ctx->node, last.space) == sharing->ctx->space &&
        fstat(fd, &about) == 0 && sharing_hash(fd, hash) &&
        memcmp(hash, last.file, sizeof hash) == 0 && saving_is_untouched(sharing->path, &about)) {
        (void)unlink(sharing->path);
    }
    meshsync_history_close(history);
    (void)close(fd);
    sharing->error = failure;
}

static int saving_bytes(struct sharing *sharing, int fd, uint8_t hash[SHARING_HASH_BYTES])
{
    struct owned_value value = {.memory = NULL};
    const meshsync_status status = source_get_value(sharing, &value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        saving_remove_erased(sharing);
    }
    const int code = status == MESHSYNC_OK ? saving_copy(sharing, &value.value, fd, hash)
                                           : sharing_check(sharing, status);
    owned_value_fini(&value);
    return code;
}

/* True if the existing file is an earlier version of a single file, as from another node. */
static bool saving_was_shared(struct sharing *sharing)
{
    meshsync_space *space = sharing->ctx->space;
    const meshsync_bytes key = meshsync_bytes_of(sharing->manifest.name);
    meshsync_content_description own = {.size = sizeof own};
    meshsync_content_description past = {.size = sizeof past};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_reference reference;
    bool found = false;
    const bool is_open =
        meshsync_content_add(space, sharing->path, NULL, &reference, NULL) == MESHSYNC_OK &&
        meshsync_content_abandon(space, &reference.value, 1, NULL) == MESHSYNC_OK &&
        meshsync_content_describe(&reference.value, &own, NULL) == MESHSYNC_OK &&
        meshsync_history_open(space, sharing->manifest.collection, &(meshsync_path){&key, 1},
                              &history, NULL) == MESHSYNC_OK;
    while (is_open && !found && meshsync_history_next(history, &change, NULL) == MESHSYNC_OK) {
        found = change.ops_count > 0 &&
                meshsync_content_describe(&change.ops[0].value, &past, NULL) == MESHSYNC_OK &&
                memcmp(own.id, past.id, sizeof own.id) == 0;
    }
    meshsync_history_close(history);
    return found;
}

static int saving_refuse(struct sharing *sharing)
{
    return cli_fail(sharing->ctx, MESHSYNC_E_EXISTS,
                    "%s exists, and is not an unedited clone of this share; move it, or choose "
                    "another name",
                    sharing->path);
}

/* The record names both versions before the rename, so a crash leaves a file that is known. */
static int saving_publish(struct sharing *sharing, struct output_file *file, int fd,
                          struct file_record *now, const char *after)
{
    struct cli_context *ctx = sharing->ctx;
    struct file_record last;
    struct stat about;
    const bool exists = lstat(sharing->path, &about) == 0;
    const int old = open(sharing->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const bool hashed = old >= 0 && sharing_hash(old, now->other);
    if (old >= 0) {
        (void)close(old);
    }
    int code = sharing_check(sharing, file_record_read(sharing, &last));
    const bool same = hashed && memcmp(now->other, now->file, sizeof now->file) == 0;
    const bool ours = hashed && sharing_space(ctx->node, last.space) == ctx->space &&
                      (memcmp(now->other, last.file, sizeof last.file) == 0 ||
                       memcmp(now->other, last.other, sizeof last.other) == 0);
    char version[SAVING_VERSION_BYTES] = "";
    const bool is_copy = exists && hashed &&
                         (same || ours ||
                          (manifest_is_file(&sharing->manifest)
                               ? saving_was_shared(sharing)
                               : saving_find_version(sharing, now->other, &about, 0, version)));
    if (code == CLI_EXIT_DONE && (is_copy || !exists)) {
        code = sharing_check(sharing, saving_note_update(sharing, now, exists, version, after));
    }
    if (code == CLI_EXIT_DONE && exists &&
        !(is_copy && saving_is_untouched(sharing->path, &about))) {
        return saving_refuse(sharing);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    MSY_ASSERT(!exists || is_copy);
    code = sharing_check(sharing, file_record_write(sharing, now));
    if (code != CLI_EXIT_DONE || same) {
        return code;
    }
    /* Syncing can take seconds, so it precedes the last look at the user's file. */
    if (fsync(fd) != 0) {
        return saving_fail(sharing, errno);
    }
    if (exists ? !saving_is_untouched(sharing->path, &about) : lstat(sharing->path, &about) == 0) {
        return saving_refuse(sharing);
    }
    if (!output_file_finish(file, fd)) {
        return saving_fail(sharing, errno);
    }
    /* From now on, a writer's return to the replaced version is an edit. */
    memcpy(now->other, now->file, sizeof now->other);
    return saving_may_write(sharing) ? sharing_check(sharing, file_record_write(sharing, now))
                                     : CLI_EXIT_DONE;
}

/* Creates the file's directories, and names a file if the path is a directory. */
static bool saving_place(struct sharing *sharing)
{
    char *path = sharing->path;
    char name[sizeof sharing->manifest];
    struct stat about;
    const size_t len = strlen(path);
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0777); /* Creating the file reports a failure. */
        *slash = '/';
    }
    if (sharing->names_directory) {
        (void)mkdir(path, 0777);
        sharing->names_directory = false;
    }
    (void)snprintf(name, sizeof name, "/%s.%s", sharing->manifest.collection,
                   sharing->manifest.format);
    if (manifest_is_file(&sharing->manifest)) {
        (void)snprintf(name, sizeof name, "/%s", sharing->manifest.name);
    }
    return stat(path, &about) != 0 || !S_ISDIR(about.st_mode) ||
           (size_t)snprintf(path + len, PATH_MAX - len, "%s", name) < PATH_MAX - len;
}

int clone_table(struct sharing *sharing, bool *written)
{
    MSY_ASSERT(sharing->path[0] == '/');
    struct file_record now = {.space = {0}};
    struct output_file file;
    uint8_t before[SHARING_HASH_BYTES];
    const meshsync_status status = manifest_read(sharing);
    memcpy(before, sharing->manifest.version, sizeof before);
    *written = false;
    if (status != MESHSYNC_OK || !sharing->manifest.ready) {
        return sharing_check(sharing, status);
    }
    if (!saving_place(sharing)) {
        return saving_fail(sharing, ENAMETOOLONG);
    }
    const bool is_file = manifest_is_file(&sharing->manifest);
    const char *format = is_file ? output_format_of(sharing->manifest.name)
                         : import_format(sharing->ctx, sharing->path) == NULL ||
                                 import_stem_len(sharing->path) < strlen(sharing->path)
                             ? "csv, tsv, json or jsonl"
                             : NULL;
    int code = output_format_check(sharing->ctx, sharing->path, format);
    struct msy_share_marks marks;
    char version[SAVING_VERSION_BYTES] = "";
    const bool writes = saving_may_write(sharing);
    code = code == CLI_EXIT_DONE && writes ? saving_send_edits(sharing) : code;
    if (code == CLI_EXIT_DONE) {
        code = sharing_check(sharing, saving_get_version(sharing, version));
    }
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, source_mark(sharing, &marks)) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    /* The base of a writer's later edits must be exactly what the file shows. */
    const char *at = writes && version[0] != '\0' ? version : NULL;
    const int fd = output_file_begin(&file, sharing->path);
    code = fd < 0    ? saving_fail(sharing, errno)
           : is_file ? saving_bytes(sharing, fd, now.file)
                     : saving_export(sharing, at, fd, now.file);
    if (code == CLI_EXIT_DONE) {
        code = sharing_check(sharing, manifest_read(sharing));
    }
    if (code == CLI_EXIT_DONE && io_alive(&sharing->ctx->io) &&
        (is_file || memcmp(before, sharing->manifest.version, sizeof before) == 0)) {
        code = saving_publish(sharing, &file, fd, &now, version);
        if (code == CLI_EXIT_DONE) {
            const struct msy_source source = source_of(sharing);
            code =
                sharing_check(sharing, msy_source_note_copy(&source, sharing->path, false, &marks));
        }
        *written = true;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    output_file_fini(&file);
    return code;
}
