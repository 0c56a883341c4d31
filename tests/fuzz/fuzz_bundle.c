/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes applying a bundle and restoring a backup, by editing a valid file as the input directs.
 * The first bit selects the kind of file. If the second bit is set, the length and hash are
 * corrected so that the code behind those checks is reached. The third bit selects a bundle with an
 * image, which is applied to a fresh node. Afterwards, a read must return a value that was once
 * written or an error, and the node must keep working.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"
#include "node/sealed_file.h"

enum {
    VALUES_COUNT = 8, /* Written one after the other, from 1. */
    VALUE_BACKED = 4, /* The last in the backup. */
    EDITS_MAX = 8,    /* Of one input. */
    FILE_BYTES_MAX = 4 << 20,
    /* Offsets of the payload length, and header sizes. See docs/internals/bundle-format.md and
     * docs/internals/backup-format.md. */
    BUNDLE_LENGTH_AT = 72,
    BUNDLE_HEADER_BYTES = 128,
    BACKUP_LENGTH_AT = 24,
    BACKUP_HEADER_BYTES = 4096,
};

enum edit { EDIT_XOR, EDIT_WRITE, EDIT_CUT, EDIT_GROW, EDIT_COPY, EDIT_COUNT };

static struct {
    struct msy_alloc alloc;
    struct msy_buf bundle; /* What was written after the backup. */
    struct msy_buf image;  /* The same after compaction. */
    struct msy_buf backup;
    struct msy_buf file;
    meshsync_node *node; /* Made from the backup. */
} fuzz;

/* ---- What was true ---- */

static void write_value(meshsync_space *space, int64_t number)
{
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = number};
    kit_must(meshsync_put(space, "c", meshsync_bytes_of("key"), &value, NULL, NULL) == MESHSYNC_OK);
}

static void read_file(const char *path, struct msy_buf *out)
{
    struct msy_file file = {.fd = -1, .label = "the file", .alloc = &fuzz.alloc};
    uint64_t size = 0;
    msy_buf_init(out, &fuzz.alloc, FILE_BYTES_MAX);
    kit_must(msy_file_open(&file, path, NULL) == MESHSYNC_OK);
    kit_must(msy_file_size(&file, &size, NULL) == MESHSYNC_OK);
    kit_must(msy_buf_reserve(out, (size_t)size) == MESHSYNC_OK);
    kit_must(msy_file_read(&file, out->data, (size_t)size, 0, NULL) == MESHSYNC_OK);
    out->len = (size_t)size;
    (void)close(file.fd); /* Only read. */
}

static void prepare(void)
{
    char path[2 * PLACE_PATH_BYTES];
    char folder[2 * PLACE_PATH_BYTES];
    if (fuzz.node != NULL) {
        return;
    }
    const struct place *place = place_get();
    msy_alloc_init(&fuzz.alloc, NULL, NULL, 0);
    msy_buf_init(&fuzz.file, &fuzz.alloc, FILE_BYTES_MAX);
    kit_must(meshsync_collection_create(place->space, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                        NULL, 0, NULL) == MESHSYNC_OK);
    for (int64_t i = 1; i <= VALUES_COUNT; i++) {
        write_value(place->space, i);
        if (i == VALUE_BACKED) {
            place_path("backup", path);
            kit_must(meshsync_node_backup(place->node, path, NULL) == MESHSYNC_OK);
        }
    }
    read_file(path, &fuzz.backup);
    place_path("other", folder);
    kit_must(meshsync_restore(path, folder, NULL) == MESHSYNC_OK);
    kit_must(place_open(folder, &fuzz.node) == MESHSYNC_OK);
    place_path("bundle", path);
    kit_must(meshsync_bundle_create(place->space, path, NULL, NULL, NULL) == MESHSYNC_OK);
    read_file(path, &fuzz.bundle);
    meshsync_bundle_info info = {.size = sizeof info};
    meshsync_compact_report report = {.size = sizeof report};
    place_path("image", path);
    kit_must(meshsync_space_compact(place->space, NULL, &report, NULL) == MESHSYNC_OK);
    kit_must(meshsync_bundle_create(place->space, path, NULL, &info, NULL) == MESHSYNC_OK);
    kit_must(info.snapshots == 1);
    read_file(path, &fuzz.image);
}

/* ---- The file ---- */

static void edit_one(struct kit_input *input, struct msy_buf *file)
{
    enum edit how = (enum edit)(kit_u8(input) % EDIT_COUNT);
    size_t at = kit_u16(input) << 8;
    at = (at | kit_u8(input)) % (file->len + 1);
    meshsync_bytes bytes = kit_take(input, 1 + kit_u8(input) % 16);
    size_t left = file->len - at;
    size_t from = bytes.len < 2 ? 0 : (size_t)(bytes.data[0] << 8 | bytes.data[1]) * 64;
    for (size_t i = 0; i < bytes.len && i < left && how <= EDIT_WRITE; i++) {
        file->data[at + i] =
            (uint8_t)(how == EDIT_XOR ? file->data[at + i] ^ bytes.data[i] : bytes.data[i]);
    }
    if (how == EDIT_CUT) {
        file->len = at;
    } else if (how == EDIT_GROW) {
        kit_must(msy_buf_append(file, bytes.data, bytes.len) == MESHSYNC_OK);
    } else if (how == EDIT_COPY && from < file->len) { /* About a page, or the rest. */
        size_t n = file->len - from < left ? file->len - from : left;
        memmove(file->data + at, file->data + from, n < 4096 ? n : 4096);
    }
}

static void write_file(const char *path, bool fits, size_t header_bytes, size_t length_at)
{
    struct msy_file file = {
        .fd = -1, .label = "the file", .alloc = &fuzz.alloc, .header = fuzz.file.data};
    size_t len = fuzz.file.len;
    (void)unlink(path); /* Of the input before. */
    kit_must(msy_file_create(&file, path, NULL, NULL) == MESHSYNC_OK);
    if (fits && len >= header_bytes + MSY_HASH_BYTES) {
        len -= MSY_HASH_BYTES;
        msy_put_be64(fuzz.file.data + length_at, len - header_bytes);
        kit_must(msy_file_write(&file, fuzz.file.data, len, 0, NULL) == MESHSYNC_OK);
        kit_must(msy_file_seal(&file, len, NULL) == MESHSYNC_OK);
    } else {
        kit_must(msy_file_write(&file, fuzz.file.data, len, 0, NULL) == MESHSYNC_OK);
    }
    (void)close(file.fd); /* It is read at once. */
}

/* ---- What comes of it ---- */

/* The value is one that was written, unless reading says what is wrong. */
static void check_value(meshsync_node *node, int64_t least)
{
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    const meshsync_bytes key = meshsync_bytes_of("key");
    if (meshsync_space_find(node, "s", &space, NULL) != MESHSYNC_OK ||
        meshsync_snapshot_open(space, &snapshot, NULL) != MESHSYNC_OK) {
        kit_must(least == 0);
        return;
    }
    meshsync_status status = meshsync_get(snapshot, "c", &(meshsync_path){&key, 1}, &entry, NULL);
    kit_must(status == MESHSYNC_OK || least == 0);
    kit_must(status != MESHSYNC_OK ||
             (entry.value.type == MESHSYNC_VALUE_INT && entry.value.integer >= least &&
              entry.value.integer <= VALUES_COUNT));
    meshsync_snapshot_close(snapshot);
}

static void apply(meshsync_node *node, const char *path)
{
    meshsync_bundle_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_bundle_apply(node, path, &info, &error);
    kit_must(status != MESHSYNC_E_INTERNAL && error.status == status);
    kit_must(status == MESHSYNC_OK || error.message[0] != 0);
    check_value(node, VALUE_BACKED);
}

/* Restores a backup, and applies `bundle` to the new node unless that is NULL. */
static void restore(const char *path, const char *bundle)
{
    static const char *const names[] = {"data.mdb",     "lock.mdb", "writer.lock",
                                        "identity.key", "clean",    "journal"};
    char folder[2 * PLACE_PATH_BYTES];
    char name[PLACE_PATH_BYTES];
    meshsync_node *node = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    place_path("restored", folder);
    meshsync_status status = meshsync_restore(path, folder, &error);
    kit_must(status != MESHSYNC_E_INTERNAL && error.status == status);
    if (status != MESHSYNC_OK) {
        kit_must(error.message[0] != 0 && access(folder, F_OK) != 0); /* Nothing is left behind. */
        return;
    }
    if (place_open(folder, &node) == MESHSYNC_OK) {
        check_value(node, 0);
        if (bundle != NULL) {
            apply(node, bundle);
        }
        (void)meshsync_node_close(node); /* What it has is thrown away. */
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        (void)snprintf(name, sizeof name, "restored/%s", names[i]);
        place_path(name, folder);
        (void)unlink(folder); /* Not all are there. */
    }
    place_path("restored", folder);
    kit_must(rmdir(folder) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    char path[2 * PLACE_PATH_BYTES];
    prepare();
    uint8_t flags = kit_u8(&input);
    bool is_backup = (flags & 1u) != 0;
    bool has_image = (flags & 4u) != 0;
    const struct msy_buf *whole = is_backup ? &fuzz.backup : has_image ? &fuzz.image : &fuzz.bundle;
    msy_buf_reset(&fuzz.file);
    kit_must(msy_buf_append(&fuzz.file, whole->data, whole->len) == MESHSYNC_OK);
    for (int i = 0; i < EDITS_MAX && input.at < input.end; i++) {
        edit_one(&input, &fuzz.file);
    }
    place_path("input", path);
    if (is_backup) {
        write_file(path, (flags & 2u) != 0, BACKUP_HEADER_BYTES, BACKUP_LENGTH_AT);
        restore(path, NULL);
    } else {
        write_file(path, (flags & 2u) != 0, BUNDLE_HEADER_BYTES, BUNDLE_LENGTH_AT);
        char backup[2 * PLACE_PATH_BYTES];
        place_path("backup", backup);
        if (has_image) {
            restore(backup, path);
        } else {
            apply(fuzz.node, path);
        }
    }
    return 0;
}
