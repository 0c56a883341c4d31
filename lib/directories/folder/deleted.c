/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the references of deleted files. A deleted row stays readable on the disk, so inline bytes
 * are encrypted with a daily key. The key is a file without a row in .meshsync/old, which every
 * release removes in an erasure or after a week. */
#include "folder/deleted.h"

#include <unistd.h>

#include "base/date.h"
#include "folder/old.h"
#include "folder/stale.h"
#include "folder/versions.h"
#include "folder/work.h"
#include "secure/crypto.h"

enum { DELETED_BLOCK_BYTES = 64 };

static const char *deleted_key_file(struct msy_folder *folder, uint64_t slot)
{
    const uint64_t midnight_ms = ((slot >> MSY_FOLDER_SLOT_SHIFT) / MSY_DAY_MS + 1) * MSY_DAY_MS;
    return msy_folder_slot(folder, MSY_FOLDER_OLD, (midnight_ms << MSY_FOLDER_SLOT_SHIFT) - 1);
}

/* The key reveals nothing by itself, and must not keep a temporary directory among the data. */
static int deleted_write_key(struct msy_disk *disk, const char *file, const char *key)
{
    const int result = msy_disk_write(disk, file, key);
    if (result == 0 && disk->has_marker_file && msy_work_is_temporary(disk, file) &&
        msy_work_copy(disk->alloc, disk->temporary, disk->work, file, true) == 0) {
        (void)unlinkat(disk->temporary, file + sizeof MSY_FOLDER_META, 0);
    }
    return result;
}

/* Returns the key of a slot's day, or "". */
static const char *deleted_key(struct msy_folder *folder, uint64_t slot, bool creates)
{
    const char *file = deleted_key_file(folder, slot);
    char key[MSY_DELETED_KEY_LETTERS + 1] = "";
    size_t len = 0;
    if (msy_disk_read(&folder->disk, file, key, MSY_DELETED_KEY_LETTERS, &len) != 0 ||
        len != MSY_DELETED_KEY_LETTERS) {
        const struct msy_entropy entropy = folder->space->node->entropy;
        entropy.fill(entropy.user, (uint8_t *)key, MSY_DELETED_KEY_LETTERS);
        for (size_t i = 0; i < MSY_DELETED_KEY_LETTERS; i++) {
            key[i] = (char)('a' + (uint8_t)key[i] % 16);
        }
        if (!creates || deleted_write_key(&folder->disk, file, key) != 0) {
            return "";
        }
    }
    return msy_rows_text(&folder->rows, msy_bytes(key, MSY_DELETED_KEY_LETTERS));
}

/* Returns the encrypted or decrypted `data`, or NULL without the key. The hash is the nonce. */
static const char *deleted_crypt(struct msy_folder *folder,
                                 const struct msy_folder_deleted *deleted, const char *key)
{
    const struct msy_content_root *root = &deleted->copy.content.root;
    if (root->size == 0 || key[0] == 0) {
        return root->size == 0 ? "" : NULL;
    }
    uint8_t *out = msy_rows_take(&folder->rows, root->size);
    uint8_t block[DELETED_BLOCK_BYTES];
    for (size_t i = 0; out != NULL && i < root->size; i++) {
        const uint8_t counter = (uint8_t)(i / sizeof block);
        const meshsync_bytes parts[] = {
            msy_bytes(key, MSY_DELETED_KEY_LETTERS), {root->id, sizeof root->id}, {&counter, 1}};
        if (i % sizeof block == 0) {
            msy_hash(block, sizeof block, parts, 3);
        }
        out[i] = (uint8_t)deleted->data[i] ^ block[i % sizeof block];
    }
    return (const char *)out;
}

/* The encrypted bytes of an inline content may follow. */
static void deleted_code(struct msy_row_codec *codec, struct msy_folder_deleted *deleted)
{
    deleted->slot = msy_row_number(codec, deleted->slot);
    msy_folder_copy_code(codec, &deleted->copy, "");
}

static void deleted_put(struct msy_folder *folder, meshsync_bytes key,
                        struct msy_folder_deleted *deleted)
{
    struct msy_rows *rows = &folder->rows;
    const size_t size = deleted->copy.content.root.size;
    const char *sealed =
        deleted->data != NULL && size > 0 && msy_rows_ok(rows)
            ? deleted_crypt(folder, deleted, deleted_key(folder, deleted->slot, true))
            : NULL;
    struct msy_row_codec codec = msy_row_encoder(rows);
    deleted_code(&codec, deleted);
    if (sealed != NULL) {
        (void)msy_rows_check(rows, msy_buf_append(&rows->value, sealed, size), NULL);
    }
    msy_rows_put(rows, MSY_ROW_DELETED, key, msy_buf_bytes(&rows->value));
}

static bool deleted_is_renamed(const struct msy_folder_batch *batch,
                               const struct msy_folder_copy *copy)
{
    for (uint32_t i = 0; i < batch->count && copy->content.kind != MSY_CONTENT_DIRECTORY; i++) {
        const struct msy_folder_action *other = &batch->actions[i];
        if ((other->type == MSY_DO_PUT || other->type == MSY_DO_INSTALL) &&
            other->copy.stamp.mtime_ns == copy->stamp.mtime_ns &&
            msy_folder_content_equal(&other->copy.content, &copy->content)) {
            return true;
        }
    }
    return false;
}

void msy_deleted_note(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    for (uint32_t i = 0; i < batch->count && msy_folder_ok(folder); i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        if ((action->type != MSY_DO_DELETE && action->type != MSY_DO_REMOVE) ||
            !action->has_previous || action->previous.is_conflict) {
            continue;
        }
        struct msy_folder_deleted deleted = {action->slot, action->previous, NULL};
        const struct msy_folder_content *content = &deleted.copy.content;
        struct msy_file_key bytes;
        const meshsync_bytes key = msy_file_key_of(msy_key_name(action->path), &bytes);
        msy_rows_reset(&folder->rows);
        if (action->is_release || action->is_erased || deleted_is_renamed(batch, &deleted.copy)) {
            msy_rows_delete(&folder->rows, MSY_ROW_DELETED, key);
            continue;
        }
        deleted.copy.local = action->path;
        if (action->type == MSY_DO_DELETE && content->root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
            deleted.data = msy_folder_live_data(folder, action->path, content);
        }
        deleted_put(folder, key, &deleted);
    }
}

bool msy_deleted_get(struct msy_folder *folder, meshsync_bytes key,
                     struct msy_folder_deleted *deleted)
{
    meshsync_bytes value;
    *deleted = (struct msy_folder_deleted){.data = NULL};
    if (!msy_rows_get(&folder->rows, MSY_ROW_DELETED, key, &value)) {
        return false;
    }
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    deleted_code(&codec, deleted);
    struct msy_folder_content found = deleted->copy.content;
    if (msy_folder_ok(folder) && msy_cursor_left(&codec.cursor) == found.root.size) {
        deleted->data = (const char *)value.data + value.len - found.root.size;
        deleted->data = deleted_crypt(folder, deleted, deleted_key(folder, deleted->slot, false));
    }
    if (deleted->data != NULL && found.root.size > 0) { /* An erasure may have changed the key. */
        msy_folder_identify(folder, msy_bytes(deleted->data, found.root.size), &found.root);
        deleted->data =
            msy_folder_content_equal(&found, &deleted->copy.content) ? deleted->data : NULL;
    }
    return msy_folder_ok(folder) && !msy_folder_old_is_expired(deleted->slot);
}

void msy_deleted_read_keys(struct msy_folder *folder, struct msy_deleted_keys *keys)
{
    for (uint64_t i = 0, day = msy_clock_unix_ms() / MSY_DAY_MS; i < MSY_DELETED_DAYS; i++, day--) {
        const char *key = deleted_key(folder, day * MSY_DAY_MS << MSY_FOLDER_SLOT_SHIFT, false);
        memcpy(keys->of_day[day % MSY_DELETED_DAYS], key, strlen(key) + 1);
    }
}

void msy_deleted_review(struct msy_folder *folder, const struct msy_deleted_keys *former)
{
    for (struct msy_row row = {.kind = MSY_ROW_DELETED}; msy_folder_next(folder, &row);) {
        struct msy_folder_deleted deleted = {.data = NULL};
        struct msy_row_codec codec = msy_row_decoder(&folder->rows, row.value);
        deleted_code(&codec, &deleted);
        const size_t size = msy_cursor_left(&codec.cursor);
        const uint64_t day = (deleted.slot >> MSY_FOLDER_SLOT_SHIFT) / MSY_DAY_MS;
        if (former == NULL && size > 0) {
            (void)msy_disk_remove(&folder->disk, deleted_key_file(folder, deleted.slot), false);
        }
        if (former == NULL || msy_folder_old_is_expired(deleted.slot) ||
            msy_stale_is_erased(folder, deleted.copy.local, &deleted.copy)) {
            msy_rows_delete(&folder->rows, row.kind, row.key);
        } else if (folder->is_erasing && size == deleted.copy.content.root.size) {
            deleted.data = (const char *)row.value.data + row.value.len - size;
            deleted.data = deleted_crypt(folder, &deleted, former->of_day[day % MSY_DELETED_DAYS]);
            deleted_put(folder, row.key, &deleted);
        }
    }
}
