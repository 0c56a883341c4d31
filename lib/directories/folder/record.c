/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the records of a folder, and keeps their indexes and totals consistent with them. */
#include "folder/record.h"

static void record_code_root(struct msy_row_codec *codec, struct msy_content_root *root)
{
    msy_row_bytes(codec, root->id, sizeof root->id);
    root->size = msy_row_number(codec, root->size);
    root->levels = (uint8_t)msy_row_number(codec, root->levels);
}

/* Stores an empty string for the usual value. */
static const char *record_code_path(struct msy_row_codec *codec, const char *path,
                                    const char *usual)
{
    path = msy_row_text(codec, codec->is_decoding || strcmp(path, usual) == 0 ? "" : path);
    return path[0] != 0 ? path : usual;
}

void msy_folder_copy_code(struct msy_row_codec *codec, struct msy_folder_copy *copy,
                          const char *path)
{
    if (codec->is_decoding) {
        *copy = (struct msy_folder_copy){.local = ""};
    }
    copy->local = record_code_path(codec, copy->local, path);
    record_code_root(codec, &copy->content.root);
    copy->content.kind = (enum msy_content_kind)msy_row_number(codec, copy->content.kind);
    copy->stamp.size = msy_row_number(codec, copy->stamp.size);
    copy->stamp.inode = msy_row_number(codec, copy->stamp.inode);
    copy->stamp.mtime_ns = (int64_t)msy_row_number(codec, (uint64_t)copy->stamp.mtime_ns);
    copy->stamp.ctime_ns = (int64_t)msy_row_number(codec, (uint64_t)copy->stamp.ctime_ns);
    copy->stamp.mode = (uint32_t)msy_row_number(codec, copy->stamp.mode);
    copy->mode = (uint32_t)msy_row_number(codec, copy->mode);
    copy->generation = (uint32_t)msy_row_number(codec, copy->generation);
    copy->is_conflict = msy_row_number(codec, copy->is_conflict) != 0;
}

static void record_code(struct msy_row_codec *codec, struct msy_folder_record *record)
{
    record->path = record_code_path(codec, record->path, msy_rows_text(codec->rows, record->key));
    /* Earlier releases ignore the upper half. */
    const uint64_t both =
        msy_row_number(codec, (uint64_t)record->synced_mode << 32 | record->choice);
    record->choice = (enum msy_folder_choice)(uint32_t)both;
    record->synced_mode = (uint32_t)(both >> 32);
    record->note = (uint32_t)msy_row_number(codec, record->note);
    if (record->note != 0) {
        record->detail = msy_row_text(codec, record->detail);
        record->is_retried = msy_row_number(codec, record->is_retried) != 0;
        record_code_root(codec, &record->subject);
    }
    if (record->note == MESHSYNC_FOLDER_PROBLEM) {
        /* Releases before 0.6 stored no cause. The next examination of the file supplies it. */
        const uint64_t why = msy_row_number(codec, (uint64_t)record->cause << 32 | record->wait);
        record->wait = (enum msy_folder_wait)(uint32_t)why;
        record->cause = (enum msy_folder_cause)(why >> 32);
        record->wait_time = msy_row_number(codec, record->wait_time);
    }
    const uint16_t count = (uint16_t)msy_row_number(codec, record->copies_count);
    if (codec->is_decoding && count > 0) {
        record->copies = msy_rows_take(codec->rows, count * sizeof *record->copies);
        record->copies_count = record->copies != NULL ? count : 0;
    }
    for (uint32_t i = 0; i < record->copies_count; i++) {
        msy_folder_copy_code(codec, &record->copies[i], record->path);
    }
    /* Release 0.3 ignores the rest, and holds a file by `wait` alone. */
    if (codec->is_decoding ? msy_cursor_left(&codec->cursor) > 0
                           : record->hold != MSY_HOLD_NONE || record->origin != NULL) {
        record->held.local = record->held.local != NULL ? record->held.local : record->path;
        record->hold = (enum msy_folder_hold)msy_row_number(codec, record->hold);
        msy_folder_copy_code(codec, &record->held, record->path);
        if (record->hold == MSY_HOLD_EXCLUDED && record->note == 0) {
            record->wait = MSY_WAIT_OUTDATED;
        }
        if (codec->is_decoding ? msy_cursor_left(&codec->cursor) > 0 : record->origin != NULL) {
            record->origin = msy_row_text(codec, record->origin);
        }
    } else if (codec->is_decoding && record->wait == MSY_WAIT_OUTDATED) {
        record->hold = MSY_HOLD_UNKNOWN;
        record->held = (struct msy_folder_copy){.local = record->path,
                                                .stamp.mtime_ns = (int64_t)record->wait_time};
    }
}

static void record_decode(struct msy_rows *rows, meshsync_bytes key, meshsync_bytes value,
                          struct msy_folder_record *record)
{
    struct msy_row_codec codec = msy_row_decoder(rows, value);
    *record = (struct msy_folder_record){.key = key, .path = "", .detail = "", .stored = value};
    if (value.len > 0) {
        record_code(&codec, record);
    } else {
        record->path = msy_rows_text(rows, key);
    }
}

void msy_folder_record_get(struct msy_rows *rows, meshsync_bytes key,
                           struct msy_folder_record *record)
{
    meshsync_bytes value = {NULL, 0};
    (void)msy_rows_get(rows, MSY_ROW_RECORD, key, &value);
    record_decode(rows, key, value, record);
}

struct msy_folder_copy *msy_folder_record_at(struct msy_rows *rows, const char *local,
                                             struct msy_folder_record *record)
{
    struct msy_file_key own;
    meshsync_bytes key = msy_file_key_of(msy_key_name(local), &own);
    key = msy_key_name(msy_rows_text(rows, key));
    msy_folder_record_get(rows, key, record);
    record->path = record->stored.len == 0 ? local : record->path;
    if (msy_folder_copy_find(record, local) == NULL &&
        msy_rows_get(rows, MSY_ROW_ALIAS, key, &key)) {
        msy_folder_record_get(rows, key, record);
    }
    return msy_folder_copy_find(record, local);
}

uint32_t msy_folder_copy_kind(const struct msy_folder_record *record,
                              const struct msy_folder_copy *copy)
{
    return strcmp(copy->local, record->path) == 0 ? 0
           : copy->is_conflict                    ? MESHSYNC_FOLDER_CONFLICT
                                                  : MESHSYNC_FOLDER_RENAMED;
}

/* Adds or removes a record's aliases and its share of the totals. Returns its kinds of items. */
static uint32_t record_count(struct msy_rows *rows, const struct msy_folder_record *record,
                             bool adds, struct msy_folder_totals *totals)
{
    const uint64_t one = adds ? 1 : UINT64_MAX;
    uint32_t kinds = record->note;
    for (uint32_t i = 0; i < record->copies_count; i++) {
        const struct msy_folder_copy *copy = &record->copies[i];
        const uint32_t kind = msy_folder_copy_kind(record, copy);
        struct msy_file_key alias;
        kinds |= kind;
        totals->copies += one;
        if (copy->content.kind != MSY_CONTENT_DIRECTORY && record->note != MESHSYNC_FOLDER_HELD) {
            totals->files += one;
            totals->bytes += one * copy->content.root.size;
        }
        totals->conflicts += kind == MESHSYNC_FOLDER_CONFLICT ? one : 0;
        totals->renamed += kind == MESHSYNC_FOLDER_RENAMED ? one : 0;
        if (kind != 0 && adds) {
            msy_rows_put(rows, MSY_ROW_ALIAS, msy_file_key_of(msy_key_name(copy->local), &alias),
                         record->key);
        } else if (kind != 0) {
            msy_rows_delete(rows, MSY_ROW_ALIAS,
                            msy_file_key_of(msy_key_name(copy->local), &alias));
        }
    }
    totals->problems += record->note == MESHSYNC_FOLDER_PROBLEM ? one : 0;
    totals->open +=
        record->note == MESHSYNC_FOLDER_PROBLEM && record->wait == MSY_WAIT_OPEN ? one : 0;
    totals->stale +=
        record->note == MESHSYNC_FOLDER_PROBLEM && record->wait == MSY_WAIT_OUTDATED ? one : 0;
    totals->held += record->note == MESHSYNC_FOLDER_HELD ? one : 0;
    totals->absent += record->note == MESHSYNC_FOLDER_ABSENT ? one : 0;
    if (record->note == MESHSYNC_FOLDER_PENDING) {
        totals->pending += one;
        totals->pending_bytes += one * record->subject.size;
    }
    return kinds;
}

void msy_folder_record_put(struct msy_rows *rows, struct msy_folder_record *record,
                           struct msy_folder_totals *totals)
{
    struct msy_folder_record before;
    struct msy_row_codec codec = msy_row_encoder(rows);
    if (record->copies_count > 0 || record->note != 0 || record->choice != MSY_CHOICE_RULES ||
        record->hold != MSY_HOLD_NONE || record->origin != NULL) {
        record_code(&codec, record);
    }
    if (msy_bytes_equal(msy_buf_bytes(&rows->value), record->stored)) {
        return;
    }
    if (rows->value.len > 0) {
        msy_rows_put(rows, MSY_ROW_RECORD, record->key, msy_buf_bytes(&rows->value));
    } else {
        msy_rows_delete(rows, MSY_ROW_RECORD, record->key);
    }
    totals->records += (uint64_t)((rows->value.len > 0) - (record->stored.len > 0));
    record_decode(rows, record->key, record->stored, &before);
    const uint32_t had = record_count(rows, &before, false, totals);
    const uint32_t has = record_count(rows, record, true, totals);
    for (enum msy_row_kind index = MSY_ROW_CONFLICT; index <= MSY_ROW_RENAMED; index++) {
        const uint32_t kind = 1u << (index - MSY_ROW_CONFLICT);
        if ((has & ~had & kind) != 0) {
            msy_rows_put(rows, index, record->key, msy_key_name(""));
        } else if ((had & ~has & kind) != 0) {
            msy_rows_delete(rows, index, record->key);
        }
    }
}

bool msy_folder_record_has_path(const struct msy_folder_record *record)
{
    struct msy_file_key key;
    return msy_file_path_is_safe(record->path) &&
           msy_bytes_equal(msy_file_key_of(msy_key_name(record->path), &key), record->key);
}

struct msy_folder_copy *msy_folder_copy_find(const struct msy_folder_record *record,
                                             const char *local)
{
    for (uint32_t i = 0; i < record->copies_count; i++) {
        if (strcmp(record->copies[i].local, local) == 0) {
            return &record->copies[i];
        }
    }
    return NULL;
}

void msy_folder_copy_set(struct msy_rows *rows, struct msy_folder_record *record,
                         const struct msy_folder_copy *copy)
{
    struct msy_folder_copy *found = msy_folder_copy_find(record, copy->local);
    if (found != NULL) {
        *found = *copy;
        return;
    }
    struct msy_folder_copy *copies = msy_rows_take(rows, (record->copies_count + 1) * sizeof *copy);
    if (copies != NULL) {
        for (uint32_t i = 0; i < record->copies_count; i++) {
            copies[i] = record->copies[i];
        }
        copies[record->copies_count++] = *copy;
        record->copies = copies;
    }
}

void msy_folder_copy_drop(struct msy_folder_record *record, const char *local)
{
    struct msy_folder_copy *found = msy_folder_copy_find(record, local);
    if (found != NULL) {
        *found = record->copies[--record->copies_count];
    }
}
