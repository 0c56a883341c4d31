/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, parses and hashes the rows of an image. */
#include "wire/image_row.h"

#include "base/internal_collections.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum {
    ROW_EPOCH_KEY_BYTES = 1 + MESHSYNC_ACTOR_ID_BYTES,
    ROW_SUM_HASH_BYTES = 16,
    ROW_HASH_REST_BYTES = MSY_CHANGE_HASH_BYTES - MSY_TIP_PREFIX_BYTES,
    ROW_FORKED = 1,
    ROW_HAS_PREDECESSOR = 2,
    ROW_CHANGE_FLAGS = MSY_IMAGE_WHOLE | MSY_IMAGE_EXCLUDED | MSY_IMAGE_PERMANENT |
                       MSY_IMAGE_UNSIGNED | MSY_IMAGE_UNDONE
};

static bool row_is_record(meshsync_bytes path, const char *word)
{
    const size_t len = strlen(word) + 1; /* A part of a path ends with the bytes 0, 1. */
    return path.len > len && memcmp(path.data, word, len) == 0 && path.data[len] == 1;
}

/* Returns true for a schema record that neither has nor follows columns. No row needs it. */
static bool row_is_plain_schema(meshsync_bytes payload)
{
    enum { COLUMNS_AT = 8, FLAGS_AT = 9, HAD_COLUMNS = 16 };
    struct msy_cursor cursor;
    meshsync_value value;
    meshsync_bytes skipped;
    uint32_t count = 0;
    uint64_t flags = 0;
    if (payload.len == 0) {
        return false;
    }
    msy_value_decode(payload, &value);
    msy_cursor_init(&cursor, value.bytes);
    bool plain =
        value.type == MESHSYNC_VALUE_MSGPACK && msy_mp_array(&cursor, &count) && count > FLAGS_AT;
    for (int i = 0; i < COLUMNS_AT && plain; i++) {
        plain = msy_mp_raw(&cursor, &skipped);
    }
    return plain && msy_mp_array(&cursor, &count) && count == 0 && msy_mp_uint(&cursor, &flags) &&
           (flags & HAD_COLUMNS) == 0;
}

bool msy_image_op_is_permanent(meshsync_bytes collection, meshsync_bytes path,
                               meshsync_bytes payload)
{
    static const char records[][8] = {"genesis", "upgrade", "member", "invite",
                                      "access",  "ahead",   "erased"};
    if (collection.len > 0) {
        return msy_bytes_equal(collection, msy_key_name(MSY_OLD_SCHEMAS_TABLE));
    }
    for (size_t i = 0; i < sizeof records / sizeof *records; i++) {
        if (row_is_record(path, records[i])) {
            return true;
        }
    }
    return row_is_record(path, "schema") && !row_is_plain_schema(payload);
}

bool msy_image_op_is_definition(meshsync_bytes collection, meshsync_bytes path)
{
    return collection.len == 0 && (row_is_record(path, "schema") || row_is_record(path, "layout"));
}

meshsync_bytes msy_image_epoch_key(uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                   const struct msy_actor *actor)
{
    key[0] = MSY_IMAGE_EPOCH;
    memcpy(key + 1, actor->id, sizeof actor->id);
    return msy_bytes(key, ROW_EPOCH_KEY_BYTES);
}

meshsync_bytes msy_image_change_key(uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                    enum msy_image_row_type type, const struct msy_tip *tip)
{
    key[0] = (uint8_t)type;
    msy_tip_pack(key + 1, tip);
    return msy_bytes(key, MSY_IMAGE_KEY_BYTES_MAX);
}

meshsync_bytes msy_image_sum_key(const struct msy_hasher *hasher,
                                 uint8_t key[MSY_IMAGE_KEY_BYTES_MAX],
                                 const struct msy_image_sum *sum)
{
    const uint8_t len = (uint8_t)sum->collection.len;
    const meshsync_bytes parts[] = {msy_key_name("meshsync counter 1"), msy_bytes(&len, 1),
                                    sum->collection, sum->path};
    key[0] = MSY_IMAGE_SUM;
    hasher->hash(key + 1, ROW_SUM_HASH_BYTES, parts, 4);
    memcpy(key + 1 + ROW_SUM_HASH_BYTES, sum->actor.id, sizeof sum->actor.id);
    return msy_bytes(key, MSY_IMAGE_KEY_BYTES_MAX);
}

meshsync_status msy_image_epoch_value(const struct msy_image_epoch *epoch, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, (uint8_t)((epoch->forked ? ROW_FORKED : 0) |
                                           (epoch->has_predecessor ? ROW_HAS_PREDECESSOR : 0)));
    (void)msy_buf_append(out, epoch->device, sizeof epoch->device);
    (void)msy_buf_append_varint(out, epoch->ordinal);
    (void)msy_buf_append_varint(out, epoch->last.seq);
    (void)msy_buf_append(out, epoch->last.hash, MSY_TIP_PREFIX_BYTES);
    if (epoch->has_predecessor) {
        (void)msy_buf_append(out, epoch->predecessor.actor.id, MESHSYNC_ACTOR_ID_BYTES);
        (void)msy_buf_append_varint(out, epoch->predecessor.seq);
        (void)msy_buf_append(out, epoch->predecessor.hash, MSY_TIP_PREFIX_BYTES);
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_image_change_value(const struct msy_image_change *change, struct msy_buf *out)
{
    size_t len = change->live.len;
    while (len > 0 && change->live.data[len - 1] == 0) {
        len--;
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, (uint8_t)change->flags);
    (void)msy_buf_append(out, change->tip.hash + MSY_TIP_PREFIX_BYTES, ROW_HASH_REST_BYTES);
    (void)msy_buf_append(out, change->live.data, len);
    return msy_buf_end(out, start);
}

meshsync_status msy_image_sum_value(const struct msy_image_sum *sum, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_varint(out, sum->seq);
    (void)msy_buf_append_varint(out, sum->totals.count);
    (void)msy_buf_append_varint(out, sum->totals.plus);
    (void)msy_buf_append_varint(out, sum->totals.minus);
    (void)msy_buf_append_varint(out, sum->collection.len);
    (void)msy_buf_append(out, sum->collection.data, sum->collection.len);
    (void)msy_buf_append(out, sum->path.data, sum->path.len);
    return msy_buf_end(out, start);
}

/* Reads a varint length of at most `max`, and that many bytes. */
static bool row_read_bytes(struct msy_cursor *cursor, size_t max, meshsync_bytes *out)
{
    uint64_t len = 0;
    return msy_cursor_varint(cursor, &len) && len <= max &&
           msy_cursor_bytes(cursor, (size_t)len, out);
}

static bool row_read_epoch(struct msy_cursor *value, struct msy_image_epoch *epoch)
{
    uint8_t flags = 0;
    (void)msy_cursor_u8(value, &flags);
    (void)msy_cursor_copy(value, epoch->device, sizeof epoch->device);
    (void)msy_cursor_varint(value, &epoch->ordinal);
    (void)msy_cursor_varint(value, &epoch->last.seq);
    (void)msy_cursor_copy(value, epoch->last.hash, MSY_TIP_PREFIX_BYTES);
    epoch->forked = (flags & ROW_FORKED) != 0;
    epoch->has_predecessor = (flags & ROW_HAS_PREDECESSOR) != 0;
    if (epoch->has_predecessor) {
        (void)msy_cursor_copy(value, epoch->predecessor.actor.id, MESHSYNC_ACTOR_ID_BYTES);
        (void)msy_cursor_varint(value, &epoch->predecessor.seq);
        (void)msy_cursor_copy(value, epoch->predecessor.hash, MSY_TIP_PREFIX_BYTES);
    }
    return flags <= (ROW_FORKED | ROW_HAS_PREDECESSOR) && epoch->last.seq <= MSY_SEQ_MAX &&
           (epoch->last.seq > 0 || (epoch->forked && msy_get_be64(epoch->last.hash) == 0)) &&
           (!epoch->has_predecessor || epoch->predecessor.seq - 1 < MSY_SEQ_MAX);
}

static bool row_read_change(struct msy_cursor *value, struct msy_image_change *change)
{
    uint8_t flags = 0;
    (void)msy_cursor_u8(value, &flags);
    (void)msy_cursor_copy(value, change->tip.hash + MSY_TIP_PREFIX_BYTES, ROW_HASH_REST_BYTES);
    (void)msy_cursor_bytes(value, msy_cursor_left(value), &change->live);
    change->flags = flags;
    return flags <= ROW_CHANGE_FLAGS &&
           (flags & (MSY_IMAGE_EXCLUDED | MSY_IMAGE_WHOLE)) != MSY_IMAGE_EXCLUDED &&
           change->live.len <= MSY_IMAGE_LIVE_BYTES_MAX &&
           (change->live.len == 0 || change->live.data[change->live.len - 1] != 0);
}

static bool row_read_sum(struct msy_cursor *value, struct msy_image_sum *sum)
{
    return msy_cursor_varint(value, &sum->seq) && sum->seq > 0 &&
           msy_cursor_varint(value, &sum->totals.count) &&
           msy_cursor_varint(value, &sum->totals.plus) &&
           msy_cursor_varint(value, &sum->totals.minus) &&
           row_read_bytes(value, MESHSYNC_NAME_BYTES_MAX, &sum->collection) &&
           msy_cursor_bytes(value, msy_cursor_left(value), &sum->path) && sum->path.len > 0 &&
           sum->path.len <= MESHSYNC_PATH_BYTES_MAX;
}

meshsync_status msy_image_row_parse(meshsync_bytes key, meshsync_bytes value,
                                    struct msy_image_row *row)
{
    struct msy_cursor cursor;
    const uint8_t type = key.len > 0 ? key.data[0] : 0;
    const bool long_key = key.len == MSY_IMAGE_KEY_BYTES_MAX;
    bool good = type == MSY_IMAGE_END && key.len == 1;
    *row = (struct msy_image_row){.key = key, .value = value};
    msy_cursor_init(&cursor, value);
    if (type == MSY_IMAGE_EPOCH && key.len == ROW_EPOCH_KEY_BYTES) {
        memcpy(row->epoch.last.actor.id, key.data + 1, MESHSYNC_ACTOR_ID_BYTES);
        good = row_read_epoch(&cursor, &row->epoch);
    } else if ((type == MSY_IMAGE_CHANGE || type == MSY_IMAGE_EXTRA) && long_key) {
        row->change.tip = msy_tip_unpack(key.data + 1);
        good = row->change.tip.seq - 1 < MSY_SEQ_MAX &&
               (type == MSY_IMAGE_EXTRA || row_read_change(&cursor, &row->change));
    } else if (type == MSY_IMAGE_SUM && long_key) {
        memcpy(row->sum.actor.id, key.data + 1 + ROW_SUM_HASH_BYTES, MESHSYNC_ACTOR_ID_BYTES);
        good = row_read_sum(&cursor, &row->sum);
    }
    if (!good || cursor.failed || msy_cursor_left(&cursor) > 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    row->type = (enum msy_image_row_type)type;
    return MESHSYNC_OK;
}

static bool row_has_body(meshsync_bytes key)
{
    return key.data[0] == MSY_IMAGE_CHANGE || key.data[0] == MSY_IMAGE_EXTRA;
}

meshsync_status msy_image_row_read(struct msy_cursor *cursor, struct msy_image_row *row)
{
    meshsync_bytes key;
    meshsync_bytes value;
    const bool good =
        row_read_bytes(cursor, MSY_IMAGE_KEY_BYTES_MAX, &key) &&
        row_read_bytes(cursor, MSY_IMAGE_VALUE_BYTES_MAX, &value) &&
        msy_image_row_parse(key, value, row) == MESHSYNC_OK &&
        (!row_has_body(key) || (row_read_bytes(cursor, MSY_CHANGE_BYTES_MAX, &row->body) &&
                                (row->body.len > 0 || row->type == MSY_IMAGE_EXTRA)));
    return good ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
}

meshsync_status msy_image_row_write(const struct msy_image_row *row, struct msy_buf *out)
{
    const meshsync_bytes parts[] = {row->key, row->value, row->body};
    const size_t start = msy_buf_begin(out);
    for (size_t i = 0; i < (row_has_body(row->key) ? 3U : 2U); i++) {
        (void)msy_buf_append_varint(out, parts[i].len);
        (void)msy_buf_append(out, parts[i].data, parts[i].len);
    }
    return msy_buf_end(out, start);
}

void msy_image_digest_add(const struct msy_hasher *hasher, uint8_t digest[MSY_IMAGE_DIGEST_BYTES],
                          const struct msy_image_row *row)
{
    uint8_t before[MSY_IMAGE_DIGEST_BYTES];
    /* The type fixes the length of the key, so the concatenation is unambiguous. */
    const meshsync_bytes parts[] = {msy_key_name("meshsync image 1"),
                                    msy_bytes(before, sizeof before), row->key, row->value};
    if (row->key.data[0] < MSY_IMAGE_EXTRA) {
        memcpy(before, digest, sizeof before);
        hasher->hash(digest, MSY_IMAGE_DIGEST_BYTES, parts, 4);
    }
}
