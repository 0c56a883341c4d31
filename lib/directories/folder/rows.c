/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the rows of a folder. Their keys are: be32 folder number, u8 kind, key. */
#include "folder/rows.h"

#include <errno.h>

/* The store checksums the rows of this table, and gives it a B-tree of its own. */
#define ROWS_TABLE MSY_TABLE_PEERS

enum {
    ROWS_HEAD_BYTES = 5,
    ROWS_VALUE_BYTES = 16 << 20,
    ROWS_FEW_MISSES = 256,   /* Fewer do not pay for a seek, which steps over deleted rows. */
    ROWS_DIRECT_WRITES = 256 /* A larger transaction would only fill the store's memtable. */
};

void msy_rows_init(struct msy_rows *rows, struct msy_alloc *alloc, struct msy_store *store,
                   enum msy_txn_mode mode)
{
    *rows = (struct msy_rows){.store = store, .mode = mode};
    msy_arena_init(&rows->arena, alloc);
    msy_buf_init(&rows->value, alloc, ROWS_VALUE_BYTES);
}

void msy_rows_fini(struct msy_rows *rows)
{
    msy_store_abort(rows->txn);
    msy_arena_fini(&rows->arena);
    msy_buf_fini(&rows->value);
}

bool msy_rows_check(struct msy_rows *rows, meshsync_status status, const meshsync_error *error)
{
    if (status != MESHSYNC_OK && msy_rows_ok(rows)) {
        if (error != NULL && error->status == status) {
            rows->error = *error;
        } else {
            (void)msy_fail(&rows->error, status, "cannot sync the folder: %s",
                           meshsync_strerror(status));
        }
    }
    return msy_rows_ok(rows);
}

bool msy_rows_check_errno(struct msy_rows *rows, int errno_value, const char *what)
{
    meshsync_status status = MESHSYNC_E_IO;
    switch (errno_value) {
    case 0: return msy_rows_ok(rows);
    case ENOSPC:
    case EDQUOT: status = MESHSYNC_E_DISK_FULL; break;
    case EACCES:
    case EPERM:
    case EROFS: status = MESHSYNC_E_PERMISSION; break;
    case EMFILE:
    case ENFILE: status = MESHSYNC_E_RESOURCE; break;
    default: break;
    }
    if (msy_rows_ok(rows)) {
        (void)msy_fail_errno(&rows->error, status, errno_value, "cannot %s", what);
    }
    return false;
}

static bool rows_check_store(struct msy_rows *rows, meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT && msy_rows_ok(rows)) {
        (void)msy_fail(&rows->error, status, MSY_ROWS_DAMAGED_TEXT);
    }
    return status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_END &&
           msy_rows_check(rows, status, NULL);
}

static bool rows_begin(struct msy_rows *rows)
{
    if (rows->txn != NULL) {
        msy_store_release(rows->txn, 0); /* Earlier results are copies. */
    }
    if (rows->writes == ROWS_DIRECT_WRITES) {
        msy_store_expect_many(rows->txn);
    }
    return msy_rows_ok(rows) &&
           (rows->txn != NULL ||
            rows_check_store(rows, msy_store_begin(rows->store, rows->mode, &rows->txn)));
}

bool msy_rows_commit(struct msy_rows *rows)
{
    if (rows->writes > 0 && msy_rows_ok(rows)) {
        (void)rows_check_store(rows, msy_store_commit(rows->txn));
    } else {
        msy_store_abort(rows->txn);
    }
    rows->txn = NULL;
    rows->writes = 0;
    rows->kinds = (struct msy_rows_kinds){0};
    return msy_rows_ok(rows);
}

void msy_rows_reset(struct msy_rows *rows)
{
    msy_arena_reset(&rows->arena);
}

void *msy_rows_take(struct msy_rows *rows, size_t size)
{
    void *memory = msy_arena_take(&rows->arena, size);
    (void)msy_rows_check(rows, memory != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY, NULL);
    return memory;
}

const char *msy_rows_text(struct msy_rows *rows, meshsync_bytes bytes)
{
    char *text = bytes.len > 0 ? msy_rows_take(rows, bytes.len + 1) : NULL;
    if (text == NULL) {
        return "";
    }
    memcpy(text, bytes.data, bytes.len);
    text[bytes.len] = 0;
    return text;
}

const char *msy_rows_join(struct msy_rows *rows, const char *directory, const char *name)
{
    const size_t len = strlen(directory);
    char *text = msy_rows_take(rows, len + strlen(name) + 2);
    if (text == NULL) {
        return "";
    }
    memcpy(text, directory, len + 1);
    text[len] = '/';
    memcpy(text + len + (len > 0), name, strlen(name) + 1);
    return text;
}

struct rows_key {
    uint8_t bytes[ROWS_HEAD_BYTES + MSY_ROW_KEY_BYTES + 2];
};

/* Release 0.3 removes only the kinds that it knows with a folder, and takes the rest for damage.
 * Later kinds are therefore stored beneath the journal, whose own key is empty. */
static size_t rows_head_len(enum msy_row_kind kind)
{
    return ROWS_HEAD_BYTES + (size_t)(kind > MSY_ROW_LEAVING);
}

static meshsync_bytes rows_key(const struct msy_rows *rows, enum msy_row_kind kind,
                               meshsync_bytes key, struct rows_key *out)
{
    msy_put_be32(out->bytes, rows->number);
    const size_t head = rows_head_len(kind);
    out->bytes[4] = MSY_ROW_JOURNAL;
    out->bytes[head - 1] = (uint8_t)kind;
    if (key.len > 0) {
        memcpy(out->bytes + head, key.data, key.len);
    }
    return msy_bytes(out->bytes, head + key.len);
}

static void rows_note_miss(struct msy_rows *rows, enum msy_row_kind kind)
{
    _Static_assert(MSY_ROW_KINDS <= 32, "each kind has a bit");
    if (++rows->kinds.misses > ROWS_FEW_MISSES && (rows->kinds.checked & 1u << kind) == 0) {
        rows->kinds.checked |= 1u << kind;
        rows->kinds.empty |= msy_rows_any(rows, kind) ? 0 : 1u << kind;
    }
}

bool msy_rows_get(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key,
                  meshsync_bytes *value)
{
    struct rows_key full;
    meshsync_bytes found;
    if ((rows->kinds.empty & 1u << kind) != 0 || !rows_begin(rows)) {
        return false;
    }
    if (!rows_check_store(
            rows, msy_store_get(rows->txn, ROWS_TABLE, rows_key(rows, kind, key, &full), &found))) {
        rows_note_miss(rows, kind);
        return false;
    }
    const char *copy = value != NULL ? msy_rows_text(rows, found) : NULL;
    if (value != NULL && msy_rows_ok(rows)) {
        *value = msy_bytes(copy, found.len);
    }
    return msy_rows_ok(rows);
}

void msy_rows_put(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key,
                  meshsync_bytes value)
{
    struct rows_key full;
    rows->kinds.empty &= ~(1u << kind);
    if (rows_begin(rows)) {
        key = rows_key(rows, kind, key, &full);
        rows->writes +=
            rows_check_store(rows, msy_store_put(rows->txn, ROWS_TABLE, key, value, MSY_PUT_ANY));
    }
}

void msy_rows_delete(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key)
{
    struct rows_key full;
    if (rows_begin(rows)) {
        key = rows_key(rows, kind, key, &full);
        rows->writes += rows_check_store(rows, msy_store_del(rows->txn, ROWS_TABLE, key));
    }
}

static bool rows_seek(struct msy_rows *rows, meshsync_bytes from, meshsync_bytes *key,
                      meshsync_bytes *value)
{
    struct msy_store_iter *iter = NULL;
    if (!rows_begin(rows) ||
        !rows_check_store(rows, msy_store_iter_open(rows->txn, ROWS_TABLE, &iter))) {
        return false;
    }
    meshsync_status status = msy_store_seek(iter, from, key, value);
    msy_store_iter_close(iter);
    if (status == MESHSYNC_OK &&
        (key->len < ROWS_HEAD_BYTES || key->len > ROWS_HEAD_BYTES + MSY_ROW_KEY_BYTES)) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    return rows_check_store(rows, status);
}

bool msy_rows_next(struct msy_rows *rows, struct msy_row *row)
{
    struct rows_key full;
    meshsync_bytes key;
    meshsync_bytes value;
    const size_t head = rows_head_len(row->kind);
    const size_t shared = head + row->prefix.len;
    /* A key followed by a zero byte is the smallest key after it. */
    const meshsync_bytes from =
        row->key.data != NULL ? msy_bytes(row->bytes, row->key.len + 1) : row->prefix;
    if (!rows_seek(rows, rows_key(rows, row->kind, from, &full), &key, &value) ||
        key.len < shared || memcmp(key.data, full.bytes, shared) != 0) {
        return false;
    }
    row->key = msy_bytes(row->bytes, key.len - head);
    memcpy(row->bytes, key.data + head, row->key.len);
    row->bytes[row->key.len] = 0;
    row->value = msy_bytes(msy_rows_text(rows, value), value.len);
    return msy_rows_ok(rows);
}

bool msy_rows_any(struct msy_rows *rows, enum msy_row_kind kind)
{
    struct msy_row row = {.kind = kind};
    return msy_rows_next(rows, &row);
}

bool msy_rows_next_folder(struct msy_rows *rows)
{
    uint8_t from[4];
    meshsync_bytes key;
    meshsync_bytes value;
    msy_put_be32(from, rows->number + 1);
    if (!rows_seek(rows, msy_bytes(from, sizeof from), &key, &value)) {
        return false;
    }
    rows->number = msy_get_be32(key.data);
    rows->kinds = (struct msy_rows_kinds){0};
    return true;
}

struct msy_row_codec msy_row_encoder(struct msy_rows *rows)
{
    msy_buf_reset(&rows->value);
    return (struct msy_row_codec){.rows = rows};
}

struct msy_row_codec msy_row_decoder(struct msy_rows *rows, meshsync_bytes value)
{
    struct msy_row_codec codec = {.rows = rows, .is_decoding = true};
    msy_cursor_init(&codec.cursor, value);
    return codec;
}

uint64_t msy_row_number(struct msy_row_codec *codec, uint64_t number)
{
    if (!codec->is_decoding) {
        (void)msy_rows_check(codec->rows, msy_buf_append_varint(&codec->rows->value, number), NULL);
    } else if (!msy_cursor_varint(&codec->cursor, &number)) {
        (void)rows_check_store(codec->rows, MESHSYNC_E_STORE_CORRUPT);
    }
    return number;
}

const char *msy_row_text(struct msy_row_codec *codec, const char *text)
{
    struct msy_rows *rows = codec->rows;
    if (!codec->is_decoding) {
        (void)msy_rows_check(rows, msy_buf_append(&rows->value, text, strlen(text) + 1), NULL);
        return text;
    }
    const size_t left = msy_cursor_left(&codec->cursor);
    const size_t len = left > 0 ? strnlen((const char *)codec->cursor.at, left) : 0;
    text = (const char *)msy_cursor_take(&codec->cursor, len + 1);
    (void)rows_check_store(rows, text != NULL ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT);
    return text != NULL ? text : "";
}

void msy_row_bytes(struct msy_row_codec *codec, void *bytes, size_t len)
{
    if (!codec->is_decoding) {
        (void)msy_rows_check(codec->rows, msy_buf_append(&codec->rows->value, bytes, len), NULL);
    } else if (!msy_cursor_copy(&codec->cursor, bytes, len)) {
        (void)rows_check_store(codec->rows, MESHSYNC_E_STORE_CORRUPT);
    }
}
