/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes applying a bundle and restoring a backup, by editing a valid file as the input directs.
 * The first bit selects the kind of file. If the second bit is set, the length and hash are
 * corrected so that the code behind those checks is reached. The third bit selects a bundle with an
 * image, which is applied to a fresh node. Afterwards, a read must return a value that was once
 * written or an error, and the node must keep working.
 *
 * A first byte from 8 to 15 selects files with contents, and the edits apply to their frames. The
 * third bit then selects the settings of a backup, or a request that is used as a base. No content
 * may be stored with a wrong byte.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "content_store/content_store.h"
#include "files/sealed_file.h"
#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"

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
    BACKUP_SETTINGS_AT = 4088,
    FRAME_HEAD_BYTES = 9,
};

enum edit { EDIT_XOR, EDIT_WRITE, EDIT_CUT, EDIT_GROW, EDIT_COPY, EDIT_COUNT };

static struct {
    struct msy_alloc alloc;
    struct msy_buf bundle; /* What was written after the backup. */
    struct msy_buf image;  /* The same after compaction. */
    struct msy_buf backup;
    struct msy_buf file;
    struct msy_buf
        files[4];        /* With contents: a bundle, a backup, a request and a default backup. */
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

/* The bytes compress well, so that most edits hit the structure around them. */
static void write_content(meshsync_space *space, const char *key, size_t len)
{
    static uint8_t bytes[3 * MSY_CHUNK_BYTES_MAX];
    static meshsync_reference reference;
    meshsync_content_writer *writer = NULL;
    memset(bytes, 'x', len);
    kit_must(meshsync_content_create(space, NULL, &writer, NULL) == MESHSYNC_OK);
    kit_must(meshsync_content_write(writer, msy_bytes(bytes, len), NULL) == MESHSYNC_OK);
    kit_must(meshsync_content_finish(writer, &reference, NULL) == MESHSYNC_OK);
    kit_must(meshsync_put(space, "c", meshsync_bytes_of(key), &reference.value, NULL, NULL) ==
             MESHSYNC_OK);
    kit_must(meshsync_content_pin(space, "pin", &reference.value, 1, NULL) == MESHSYNC_OK);
}

static const meshsync_content_options bare = {.size = sizeof bare,
                                              .flags = MESHSYNC_ARCHIVE_NO_CONTENT};

static void prepare_contents(const struct place *place)
{
    static const char *const names[] = {"delta", "full", "request", "settings", "changes", "asker"};
    static char paths[6][2 * PLACE_PATH_BYTES];
    const meshsync_content_options whole = {.size = sizeof whole,
                                            .flags = MESHSYNC_ARCHIVE_CONTENT};
    const meshsync_content_rule rule = {.size = sizeof rule, .want = MESHSYNC_WANT_ALL};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    for (size_t i = 0; i < 6; i++) {
        place_path(names[i], paths[i]);
    }
    kit_must(meshsync_content_set_rules(place->space, &rule, 1, NULL) == MESHSYNC_OK);
    write_content(place->space, "large", 2 * MSY_CHUNK_BYTES_MAX + 100);
    kit_must(meshsync_node_backup_with(place->node, paths[1], &whole, NULL, NULL) == MESHSYNC_OK);
    kit_must(meshsync_node_backup_with(place->node, paths[3], &bare, NULL, NULL) == MESHSYNC_OK);
    write_content(place->space, "large", 2 * MSY_CHUNK_BYTES_MAX + 200);
    write_content(place->space, "small", 200);
    kit_must(meshsync_bundle_create_with(place->space, paths[4], NULL, &bare, NULL, NULL) ==
             MESHSYNC_OK);
    kit_must(meshsync_restore(paths[1], paths[5], NULL) == MESHSYNC_OK);
    kit_must(place_open(paths[5], &node) == MESHSYNC_OK);
    kit_must(meshsync_space_find(node, "s", &space, NULL) == MESHSYNC_OK);
    kit_must(meshsync_content_wait(space, NULL, 0, NULL, NULL) == MESHSYNC_OK);
    kit_must(meshsync_bundle_apply(node, paths[4], NULL, NULL) == MESHSYNC_OK);
    kit_must(meshsync_bundle_request(space, paths[2], NULL) == MESHSYNC_OK);
    place_path("asking", paths[5]);
    const meshsync_content_options partial = {.size = sizeof partial,
                                              .flags = MESHSYNC_ARCHIVE_ANYWAY};
    kit_must(meshsync_node_backup_with(node, paths[5], &partial, NULL, NULL) == MESHSYNC_OK);
    kit_must(meshsync_node_close(node) == MESHSYNC_OK);
    kit_must(meshsync_bundle_create_with(place->space, paths[0], paths[2], &whole, NULL, NULL) ==
             MESHSYNC_OK);
    for (size_t i = 0; i < 4; i++) {
        read_file(paths[i], &fuzz.files[i]);
    }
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
            kit_must(meshsync_node_backup_with(place->node, path, &bare, NULL, NULL) ==
                     MESHSYNC_OK);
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
    prepare_contents(place);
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
    meshsync_content_report report = {.size = sizeof report};
    status = meshsync_content_verify(space, NULL, &report, NULL);
    /* A damaged bundle may bring a change without its file, which no other member can supply. */
    meshsync_content_status files = {.size = sizeof files};
    const bool lacks = status == MESHSYNC_E_STORE_CORRUPT &&
                       meshsync_content_get_status(space, &files, NULL) == MESHSYNC_OK &&
                       files.missing_count > 0;
    kit_must((status == MESHSYNC_OK || lacks || least == 0) && report.damaged == 0);
}

static void apply(meshsync_node *node, const char *path)
{
    meshsync_bundle_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_bundle_apply(node, path, &info, &error);
    kit_must(status != MESHSYNC_E_INTERNAL && error.status == status);
    kit_must(status == MESHSYNC_OK || error.message[0] != 0);
    /* Adopting searches the file for the genesis record, and then finds the name taken. */
    status = meshsync_bundle_adopt(node, path, "s", NULL, NULL, &error);
    kit_must(status != MESHSYNC_OK && status != MESHSYNC_E_INTERNAL && error.status == status);
    check_value(node, VALUE_BACKED);
}

/* Restores a backup, and applies `bundle` to the new node unless that is NULL. */
static void restore(const char *path, const char *bundle)
{
    char folder[2 * PLACE_PATH_BYTES];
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
    kit_must(msy_cstore_destroy(folder, NULL) == MESHSYNC_OK);
}

static void correct_frames(struct msy_buf *frames)
{
    uint32_t crc = 0;
    for (size_t at = 0; frames->len - at >= FRAME_HEAD_BYTES;) {
        uint8_t *head = frames->data + at;
        const size_t len = msy_get_be32(head + 1);
        if (len > frames->len - at - FRAME_HEAD_BYTES) {
            return;
        }
        crc = msy_crc32c(msy_crc32c(crc, head, 5), head + FRAME_HEAD_BYTES, len);
        msy_put_be32(head + 5, crc);
        at += FRAME_HEAD_BYTES + len;
    }
}

static void fuzz_contents(struct kit_input *input, bool is_backup, bool fits, bool is_sealed)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_ARCHIVE_CONTENT};
    const struct msy_buf *whole = &fuzz.files[(is_backup ? 1 : 0) + (is_sealed ? 2 : 0)];
    const size_t header_bytes = is_backup ? BACKUP_HEADER_BYTES : BUNDLE_HEADER_BYTES;
    const size_t length_at = is_backup ? BACKUP_LENGTH_AT : BUNDLE_LENGTH_AT;
    const size_t end = header_bytes + msy_get_be64(whole->data + length_at);
    const size_t first = !is_sealed  ? end + MSY_HASH_BYTES
                         : is_backup ? end - msy_get_be64(whole->data + BACKUP_SETTINGS_AT)
                                     : header_bytes;
    char path[2 * PLACE_PATH_BYTES];
    char other[2 * PLACE_PATH_BYTES];
    struct msy_buf part;
    msy_buf_init(&part, &fuzz.alloc, FILE_BYTES_MAX);
    kit_must(msy_buf_append(&part, whole->data + first, whole->len - first) == MESHSYNC_OK);
    for (int i = 0; i < EDITS_MAX && input->at < input->end; i++) {
        edit_one(input, &part);
    }
    if (fits && (is_backup || !is_sealed)) {
        correct_frames(&part);
    }
    msy_buf_reset(&fuzz.file);
    kit_must(msy_buf_append(&fuzz.file, whole->data, first) == MESHSYNC_OK);
    kit_must(msy_buf_append(&fuzz.file, part.data, part.len) == MESHSYNC_OK);
    msy_buf_fini(&part);
    place_path("input", path);
    write_file(path, is_sealed, header_bytes, length_at);
    place_path(is_sealed ? "answer" : "asking", other);
    if (is_backup || !is_sealed) {
        restore(is_backup ? path : other, is_backup ? NULL : path);
        return;
    }
    const meshsync_status status =
        meshsync_bundle_create_with(place_get()->space, other, path, &options, NULL, NULL);
    kit_must(status != MESHSYNC_E_INTERNAL && (unlink(other) == 0) == (status == MESHSYNC_OK));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, data + size};
    char path[2 * PLACE_PATH_BYTES];
    prepare();
    uint8_t flags = kit_u8(&input);
    bool is_backup = (flags & 1u) != 0;
    bool has_image = (flags & 4u) != 0;
    if (flags / 8 == 1) {
        fuzz_contents(&input, is_backup, (flags & 2u) != 0, has_image);
        return 0;
    }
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
