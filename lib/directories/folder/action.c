/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the actions of a batch, and writes them to the journal before they take effect. */
#include "folder/action.h"

#include <stdio.h>

#include "base/dynamic_array.h"

enum {
    BATCH_FILE_BYTES = 256 << 20 /* Lets the transfer start while a large tree is being hashed. */
};

void msy_batch_init(struct msy_folder_batch *batch, struct msy_folder *folder)
{
    *batch = (struct msy_folder_batch){.folder = folder};
    msy_arena_init(&batch->arena, folder->alloc);
}

void msy_batch_fini(struct msy_folder_batch *batch)
{
    msy_free(batch->folder->alloc, batch->actions, batch->cap * sizeof *batch->actions);
    msy_arena_fini(&batch->arena);
}

bool msy_batch_is_full(const struct msy_folder_batch *batch)
{
    return batch->count >= MSY_FOLDER_BATCH_FILES_MAX ||
           batch->arena_bytes >= MSY_BATCH_ARENA_BYTES ||
           (batch->count > MSY_FOLDER_GROUP_FILES_MAX && batch->file_bytes >= BATCH_FILE_BYTES);
}

static const char *batch_keep(struct msy_folder_batch *batch, const void *data, size_t len)
{
    char *copy = len > 0 ? msy_arena_take(&batch->arena, len + 1) : NULL;
    if (copy == NULL) {
        (void)msy_rows_check(&batch->folder->rows, len > 0 ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK,
                             NULL);
        return "";
    }
    memcpy(copy, data, len);
    copy[len] = 0;
    batch->arena_bytes += len;
    return copy;
}

struct msy_folder_action *msy_batch_add(struct msy_folder_batch *batch,
                                        const struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    if (!msy_folder_ok(folder) || !msy_array_grow(folder->alloc, &batch->actions, &batch->cap,
                                                  batch->count + 1, sizeof *action)) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return NULL;
    }
    struct msy_folder_action *added = &batch->actions[batch->count++];
    *added = *action;
    added->path = batch_keep(batch, action->path, strlen(action->path));
    added->from = action->from != NULL ? batch_keep(batch, action->from, strlen(action->from)) : "";
    added->copy.local = strcmp(action->copy.local, action->path) == 0
                            ? added->path
                            : batch_keep(batch, action->copy.local, strlen(action->copy.local));
    added->previous.local = added->copy.local;
    added->context.data =
        (const uint8_t *)batch_keep(batch, action->context.data, action->context.len);
    if (action->data != NULL) {
        added->data = batch_keep(batch, action->data, action->copy.content.root.size);
    }
    if (added->slot == 0) {
        const uint64_t now = msy_clock_unix_ms() << MSY_FOLDER_SLOT_SHIFT;
        added->slot = now > folder->progress.next_slot ? now : folder->progress.next_slot;
        folder->progress.next_slot = added->slot + 1;
    }
    batch->file_bytes += action->copy.content.root.size;
    return msy_folder_ok(folder) ? added : NULL;
}

const char *msy_batch_slot(struct msy_folder_batch *batch, const struct msy_folder_action *action)
{
    char directory[48];
    if (action->directory_slot == 0) {
        return msy_folder_slot(batch->folder, MSY_FOLDER_NEW, action->slot);
    }
    (void)snprintf(directory, sizeof directory, MSY_FOLDER_NEW "/%016llx" MSY_FOLDER_STAGED_SUFFIX,
                   (unsigned long long)action->directory_slot);
    /* Release 0.3 staged no subdirectories, and its journal has no length. */
    return msy_rows_join(&batch->folder->rows, directory,
                         action->directory_len > 0 ? action->copy.local + action->directory_len + 1
                                                   : msy_file_name(action->copy.local));
}

void msy_batch_fail(struct msy_folder_batch *batch, struct msy_folder_action *action,
                    const char *problem)
{
    action->problem = batch_keep(batch, problem, strlen(problem));
}

static void batch_code(struct msy_row_codec *codec, struct msy_folder_action *action)
{
    action->type = (enum msy_action_type)msy_row_number(codec, action->type);
    action->path = msy_row_text(codec, action->path);
    action->from = msy_row_text(codec, action->from);
    action->slot = msy_row_number(codec, action->slot);
    action->directory_slot = msy_row_number(codec, action->directory_slot);
    action->is_release = msy_row_number(codec, action->is_release) != 0;
    const uint64_t late =
        msy_row_number(codec, (uint64_t)action->directory_len << 1 | action->is_late);
    action->is_late = (late & 1) != 0;
    action->directory_len = (uint32_t)(late >> 1);
    action->has_previous = msy_row_number(codec, action->has_previous) != 0;
    msy_folder_copy_code(codec, &action->copy, action->path);
    if (action->has_previous) {
        msy_folder_copy_code(codec, &action->previous, action->copy.local);
    }
}

void msy_batch_put_journal(struct msy_folder_batch *batch)
{
    struct msy_rows *rows = &batch->folder->rows;
    struct msy_row_codec codec = msy_row_encoder(rows);
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->actions[i].problem == NULL) {
            batch_code(&codec, &batch->actions[i]);
        }
    }
    msy_rows_put(rows, MSY_ROW_JOURNAL, msy_key_name(""), msy_buf_bytes(&rows->value));
}

void msy_batch_get_journal(struct msy_folder_batch *batch)
{
    struct msy_rows *rows = &batch->folder->rows;
    meshsync_bytes journal = {NULL, 0};
    (void)msy_rows_get(rows, MSY_ROW_JOURNAL, msy_key_name(""), &journal);
    struct msy_row_codec codec = msy_row_decoder(rows, journal);
    while (msy_cursor_left(&codec.cursor) > 0 && msy_rows_ok(rows)) {
        struct msy_folder_action action = {.path = "", .from = ""};
        batch_code(&codec, &action);
        (void)msy_batch_add(batch, &action);
    }
}

void msy_batch_record(struct msy_folder_batch *batch, const struct msy_folder_action *action,
                      struct msy_folder_record *record)
{
    struct msy_rows *rows = &batch->folder->rows;
    struct msy_file_key key;
    const char *text = msy_rows_text(rows, msy_file_key_of(msy_key_name(action->path), &key));
    msy_folder_record_get(rows, msy_key_name(text), record);
    record->path = action->path;
}
