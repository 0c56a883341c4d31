/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes leaves, and adds and removes their entries. The stored format is described in
 * docs/internals/storage.md. */
#include "leaf/leaf.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "leaf/folded.h"
#include "wire/change.h"

enum { LEAF_VERSION = 1, LEAF_VERSION_MASK = 0x0f, LEAF_CRC_BYTES = 4 };
enum { LEAF_COUNTER = 0x80, LEAF_FOLDED = 0x40 };
/* A short leaf has only a reference to a bulk row. These are the offsets of its fields. */
enum { SHORT_INDEX = 5, SHORT_PLACE = 7, SHORT_CRC = 11, SHORT_HASH = 15, SHORT_LSN = 31 };
enum { SHORT_VERSION = 2 };
_Static_assert(MSY_CHANGE_OPS_MAX <= 1 << 16 && MSY_CHANGE_BYTES_MAX <= 1 << 24 &&
                   MSY_LEAF_INLINE_BYTES_MAX <= 1 << 8,
               "the fields of a short leaf are too narrow");

void msy_leaf_init(struct msy_leaf *leaf, struct msy_alloc *alloc)
{
    memset(leaf, 0, sizeof *leaf);
    leaf->alloc = alloc;
}

void msy_leaf_fini(struct msy_leaf *leaf)
{
    msy_free(leaf->alloc, leaf->entries, leaf->entries_cap * sizeof *leaf->entries);
    msy_free(leaf->alloc, leaf->resets, leaf->resets_cap * sizeof *leaf->resets);
    msy_folded_free(leaf);
    msy_leaf_init(leaf, leaf->alloc);
}

void msy_leaf_reset(struct msy_leaf *leaf)
{
    leaf->last_lsn = 0;
    leaf->entries_count = 0;
    leaf->resets_count = 0;
    leaf->plus = 0;
    leaf->minus = 0;
    leaf->has_counter = false;
    if (leaf->folded != NULL) {
        msy_folded_clear(leaf);
    }
}

static meshsync_status leaf_reserve_entries(struct msy_leaf *leaf, uint32_t count)
{
    /* Most leaves have one entry, and spare ones would push a large batch out of the cache. */
    if (leaf->entries_cap == 0 && count == 1) {
        leaf->entries = msy_new_array(leaf->alloc, 1, sizeof *leaf->entries);
        leaf->entries_cap = leaf->entries != NULL ? 1 : 0;
        return leaf->entries != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    if (!msy_array_grow(leaf->alloc, &leaf->entries, &leaf->entries_cap, count,
                        sizeof *leaf->entries)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return MESHSYNC_OK;
}

static meshsync_status leaf_reserve_resets(struct msy_leaf *leaf, uint32_t count)
{
    if (!msy_array_grow(leaf->alloc, &leaf->resets, &leaf->resets_cap, count,
                        sizeof *leaf->resets)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return MESHSYNC_OK;
}

bool msy_leaf_read_entry(struct msy_cursor *cursor, struct msy_leaf_entry *entry)
{
    uint64_t index = 0;
    uint64_t kind = 0;
    uint64_t tagged = 0; /* Twice the payload length, plus 1 if the payload is inline. */
    (void)msy_cursor_varint(cursor, &entry->lsn);
    (void)msy_cursor_varint(cursor, &index);
    (void)msy_cursor_varint(cursor, &kind);
    (void)msy_cursor_copy(cursor, entry->op_hash, sizeof entry->op_hash);
    (void)msy_cursor_varint(cursor, &tagged);
    entry->index = (uint32_t)index;
    entry->kind = (uint32_t)kind;
    entry->payload_len = (uint32_t)(tagged >> 1);
    entry->payload = (meshsync_bytes){NULL, 0};
    if ((tagged & 1) != 0) {
        (void)msy_cursor_bytes(cursor, entry->payload_len, &entry->payload);
    } else {
        uint64_t at = 0;
        (void)msy_cursor_varint(cursor, &at);
        (void)msy_cursor_be32(cursor, &entry->payload_crc);
        entry->payload_at = (uint32_t)at;
    }
    return !cursor->failed;
}

bool msy_leaf_read_short(meshsync_bytes value, struct msy_leaf_entry *entry)
{
    struct msy_cursor cursor;
    if (value.len <= SHORT_LSN || value.data[LEAF_CRC_BYTES] != SHORT_VERSION) {
        return false;
    }
    const uint32_t place = msy_get_be32(value.data + SHORT_PLACE);
    entry->index = msy_get_be16(value.data + SHORT_INDEX);
    entry->kind = MSY_OP_VALUE;
    entry->payload = msy_bytes(NULL, 0);
    entry->payload_at = place >> 8;
    entry->payload_len = (place & 0xff) + 1;
    entry->payload_crc = msy_get_be32(value.data + SHORT_CRC);
    memcpy(entry->op_hash, value.data + SHORT_HASH, sizeof entry->op_hash);
    msy_cursor_init(&cursor, msy_bytes(value.data + SHORT_LSN, value.len - SHORT_LSN));
    return msy_cursor_varint(&cursor, &entry->lsn) && msy_cursor_left(&cursor) == 0;
}

static meshsync_status leaf_read_short(struct msy_leaf *leaf, meshsync_bytes value)
{
    if (leaf->entries_cap == 0 && leaf_reserve_entries(leaf, 1) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (!msy_leaf_read_short(value, leaf->entries)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    leaf->last_lsn = leaf->entries->lsn;
    leaf->entries_count = 1;
    return MESHSYNC_OK;
}

static meshsync_status leaf_read_entries(struct msy_leaf *leaf, struct msy_cursor *cursor)
{
    uint64_t count = 0;
    if (!msy_cursor_varint(cursor, &count) || count > msy_cursor_left(cursor)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = leaf_reserve_entries(leaf, (uint32_t)count);
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status =
            msy_leaf_read_entry(cursor, &leaf->entries[i]) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    leaf->entries_count = status == MESHSYNC_OK ? (uint32_t)count : 0;
    return status;
}

static meshsync_status leaf_read_counter(struct msy_leaf *leaf, struct msy_cursor *cursor)
{
    uint64_t count = 0;
    (void)msy_cursor_varint(cursor, &leaf->plus);
    (void)msy_cursor_varint(cursor, &leaf->minus);
    if (!msy_cursor_varint(cursor, &count) || count > msy_cursor_left(cursor)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = leaf_reserve_resets(leaf, (uint32_t)count);
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_leaf_reset *reset = &leaf->resets[i];
        (void)msy_cursor_copy(cursor, reset->actor.id, sizeof reset->actor.id);
        (void)msy_cursor_varint(cursor, &reset->seq);
        (void)msy_cursor_varint(cursor, &reset->plus);
        (void)msy_cursor_varint(cursor, &reset->minus);
        status = cursor->failed ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_OK;
    }
    leaf->resets_count = status == MESHSYNC_OK ? (uint32_t)count : 0;
    return status;
}

static uint32_t leaf_crc(meshsync_bytes key, const uint8_t *content, size_t len)
{
    return msy_crc32c(msy_crc32c(0, key.data, key.len), content, len);
}

static inline bool leaf_is_intact(meshsync_bytes key, meshsync_bytes value)
{
    return value.len >= LEAF_CRC_BYTES &&
           msy_get_be32(value.data) ==
               leaf_crc(key, value.data + LEAF_CRC_BYTES, value.len - LEAF_CRC_BYTES);
}

bool msy_leaf_intact(meshsync_bytes key, meshsync_bytes value)
{
    return leaf_is_intact(key, value);
}

/* Reads a varint and advances *at. Returns false if the varint is longer than four bytes or not in
 * its shortest form. Four bytes must remain. */
static inline bool leaf_read_varint(const uint8_t **at, uint64_t *out)
{
    const uint8_t *bytes = *at;
    uint32_t value = 0;
#pragma GCC unroll 4
    for (uint32_t i = 0; i < 4; i++) {
        if (bytes[i] < 0x80u) {
            *out = value | (uint32_t)bytes[i] << 7 * i;
            *at = bytes + i + 1;
            return i == 0 || bytes[i] != 0;
        }
        value |= (bytes[i] & 0x7Fu) << 7 * i;
    }
    return false;
}

/* Fast path for a leaf with a single entry and an inline payload. Almost all leaves have this form,
 * and scans spend most of their time here. Returns false for any other leaf, including a malformed
 * one; the caller then uses the general parser. */
static bool leaf_read_only_entry(struct msy_leaf *leaf, const uint8_t *at, const uint8_t *end)
{
    uint64_t last_lsn = 0, lsn = 0, index = 0, tagged = 0;
    /* The fields up to the hash take at most 15 of the bytes that every such leaf has. */
    if (leaf->entries_cap == 0 || end - at <= MSY_LEAF_HASH_BYTES || *at++ != LEAF_VERSION ||
        !leaf_read_varint(&at, &last_lsn) || *at++ != 1 || !leaf_read_varint(&at, &lsn) ||
        !leaf_read_varint(&at, &index) || *at >= 0x80u) {
        return false;
    }
    const uint8_t kind = *at++;
    const uint8_t *hash = at;
    if (end - hash < MSY_LEAF_HASH_BYTES + 4) {
        return false;
    }
    at += MSY_LEAF_HASH_BYTES;
    if (!leaf_read_varint(&at, &tagged) || tagged != 2 * (uint64_t)(end - at) + 1) {
        return false;
    }
    struct msy_leaf_entry *entry = &leaf->entries[0];
    entry->lsn = lsn;
    entry->index = (uint32_t)index;
    entry->kind = kind;
    memcpy(entry->op_hash, hash, sizeof entry->op_hash);
    entry->payload = (meshsync_bytes){at, (size_t)(end - at)};
    entry->payload_len = (uint32_t)(end - at);
    leaf->last_lsn = last_lsn;
    leaf->entries_count = 1;
    return true;
}

static __attribute__((noinline)) meshsync_status leaf_read_any(struct msy_leaf *leaf,
                                                               meshsync_bytes value)
{
    struct msy_cursor cursor;
    uint8_t head = 0;
    msy_cursor_init(&cursor, msy_bytes(value.data + LEAF_CRC_BYTES, value.len - LEAF_CRC_BYTES));
    (void)msy_cursor_u8(&cursor, &head);
    if (head == SHORT_VERSION) {
        return leaf_read_short(leaf, value);
    }
    if ((head & LEAF_VERSION_MASK) != LEAF_VERSION ||
        !msy_cursor_varint(&cursor, &leaf->last_lsn)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = leaf_read_entries(leaf, &cursor);
    leaf->has_counter = (head & LEAF_COUNTER) != 0;
    if (status == MESHSYNC_OK && (head & (LEAF_COUNTER | LEAF_FOLDED)) != 0) {
        status = leaf_read_counter(leaf, &cursor);
    }
    if (status == MESHSYNC_OK && (head & LEAF_FOLDED) != 0) {
        status = msy_folded_read(leaf, &cursor);
    }
    if (status == MESHSYNC_OK && msy_cursor_left(&cursor) != 0) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

meshsync_status msy_leaf_read(struct msy_leaf *leaf, meshsync_bytes key, meshsync_bytes value)
{
    msy_leaf_reset(leaf);
    if (!leaf_is_intact(key, value)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return leaf_read_only_entry(leaf, value.data + LEAF_CRC_BYTES, value.data + value.len)
               ? MESHSYNC_OK
               : leaf_read_any(leaf, value);
}

/* Returns the place for up to `most` bytes: the end of the buffer if they fit, or else `spare`. */
static inline uint8_t *leaf_write_begin(const struct msy_buf *out, uint8_t *spare, size_t most)
{
    return out->cap - out->len >= most ? out->data + out->len : spare;
}

static inline void leaf_write_end(struct msy_buf *out, const uint8_t *place, const uint8_t *spare,
                                  size_t len)
{
    if (place == spare) {
        (void)msy_buf_append(out, place, len);
    } else {
        out->len += len;
    }
}

static void leaf_write_entry(const struct msy_leaf_entry *entry, struct msy_buf *out)
{
    uint8_t spare[5 * MSY_VARINT_BYTES_MAX + MSY_LEAF_HASH_BYTES + 4];
    uint8_t *head = leaf_write_begin(out, spare, sizeof spare);
    size_t len = msy_put_varint(head, entry->lsn);
    bool here = entry->payload.data != NULL || entry->payload_len == 0;
    len += msy_put_varint(head + len, entry->index);
    len += msy_put_varint(head + len, entry->kind);
    memcpy(head + len, entry->op_hash, MSY_LEAF_HASH_BYTES);
    len += MSY_LEAF_HASH_BYTES;
    len += msy_put_varint(head + len, (uint64_t)entry->payload_len << 1 | (here ? 1 : 0));
    if (!here) {
        len += msy_put_varint(head + len, entry->payload_at);
        msy_put_be32(head + len, entry->payload_crc);
        len += 4;
    }
    leaf_write_end(out, head, spare, len);
    if (here && entry->payload_len > 0) {
        (void)msy_buf_append(out, entry->payload.data, entry->payload_len);
    }
}

static void leaf_write_counter(const struct msy_leaf *leaf, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, leaf->plus);
    (void)msy_buf_append_varint(out, leaf->minus);
    (void)msy_buf_append_varint(out, leaf->resets_count);
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        const struct msy_leaf_reset *reset = &leaf->resets[i];
        uint8_t bytes[sizeof reset->actor.id + 30];
        size_t len = sizeof reset->actor.id;
        memcpy(bytes, reset->actor.id, len);
        len += msy_put_varint(bytes + len, reset->seq);
        len += msy_put_varint(bytes + len, reset->plus);
        len += msy_put_varint(bytes + len, reset->minus);
        (void)msy_buf_append(out, bytes, len);
    }
}

static meshsync_status leaf_write_short(const struct msy_leaf_entry *entry, meshsync_bytes key,
                                        struct msy_buf *out)
{
    uint8_t bytes[SHORT_LSN + MSY_VARINT_BYTES_MAX];
    bytes[LEAF_CRC_BYTES] = SHORT_VERSION;
    msy_put_be16(bytes + SHORT_INDEX, (uint16_t)entry->index);
    msy_put_be32(bytes + SHORT_PLACE, entry->payload_at << 8 | (entry->payload_len - 1));
    msy_put_be32(bytes + SHORT_CRC, entry->payload_crc);
    memcpy(bytes + SHORT_HASH, entry->op_hash, sizeof entry->op_hash);
    const size_t len = SHORT_LSN + msy_put_varint(bytes + SHORT_LSN, entry->lsn);
    msy_put_be32(bytes, leaf_crc(key, bytes + LEAF_CRC_BYTES, len - LEAF_CRC_BYTES));
    return msy_buf_append(out, bytes, len);
}

meshsync_status msy_leaf_write(const struct msy_leaf *leaf, meshsync_bytes key, struct msy_buf *out)
{
    const bool folded = msy_leaf_is_folded(leaf);
    if (leaf->entries_count == 1 && msy_entry_is_bulk(leaf->entries) &&
        leaf->entries->kind == MSY_OP_VALUE && leaf->entries->lsn == leaf->last_lsn &&
        !leaf->has_counter && !folded) {
        return leaf_write_short(leaf->entries, key, out);
    }
    size_t start = msy_buf_begin(out);
    uint8_t spare[LEAF_CRC_BYTES + 1 + 2 * MSY_VARINT_BYTES_MAX];
    uint8_t *head = leaf_write_begin(out, spare, sizeof spare);
    size_t len = LEAF_CRC_BYTES;
    msy_put_be32(head, 0);
    head[len++] = (uint8_t)(LEAF_VERSION | (leaf->has_counter ? LEAF_COUNTER : 0) |
                            (folded ? LEAF_FOLDED : 0));
    len += msy_put_varint(head + len, leaf->last_lsn);
    len += msy_put_varint(head + len, leaf->entries_count);
    leaf_write_end(out, head, spare, len);
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        leaf_write_entry(&leaf->entries[i], out);
    }
    if (leaf->has_counter || folded) {
        leaf_write_counter(leaf, out);
    }
    if (folded) {
        msy_folded_write(leaf->folded, out);
    }
    meshsync_status status = msy_buf_end(out, start);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint8_t *content = out->data + start + LEAF_CRC_BYTES;
    msy_put_be32(out->data + start, leaf_crc(key, content, out->len - start - LEAF_CRC_BYTES));
    return MESHSYNC_OK;
}

/* Returns the position of the first entry at or after (lsn, index). */
static uint32_t leaf_lower(const struct msy_leaf *leaf, uint64_t lsn, uint32_t index)
{
    uint32_t at = 0;
    while (at < leaf->entries_count &&
           (leaf->entries[at].lsn < lsn ||
            (leaf->entries[at].lsn == lsn && leaf->entries[at].index < index))) {
        at++;
    }
    return at;
}

int64_t msy_leaf_find(const struct msy_leaf *leaf, uint64_t lsn, uint32_t index)
{
    uint32_t at = leaf_lower(leaf, lsn, index);
    if (at < leaf->entries_count && leaf->entries[at].lsn == lsn &&
        leaf->entries[at].index == index) {
        return (int64_t)at;
    }
    return -1;
}

meshsync_status msy_leaf_add(struct msy_leaf *leaf, const struct msy_leaf_entry *entry)
{
    meshsync_status status = leaf_reserve_entries(leaf, leaf->entries_count + 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint32_t at = leaf_lower(leaf, entry->lsn, entry->index);
    if (at < leaf->entries_count) {
        msy_array_open_gap(leaf->entries, leaf->entries_count, at, sizeof *leaf->entries);
    }
    leaf->entries[at] = *entry;
    leaf->entries_count += 1;
    return MESHSYNC_OK;
}

void msy_leaf_remove(struct msy_leaf *leaf, uint32_t at)
{
    MSY_ASSERT(at < leaf->entries_count);
    if (at >= leaf->entries_count) {
        return;
    }
    msy_array_close_gap(leaf->entries, leaf->entries_count, at, sizeof *leaf->entries);
    leaf->entries_count -= 1;
}

bool msy_leaf_has_entries(meshsync_bytes value)
{
    struct msy_leaf_entry entry;
    struct msy_cursor cursor;
    meshsync_bytes head; /* The checksum and the version. */
    uint64_t lsn = 0;
    uint64_t count = 0;
    msy_cursor_init(&cursor, value);
    return msy_leaf_read_short(value, &entry) ||
           (msy_cursor_bytes(&cursor, 5, &head) && msy_cursor_varint(&cursor, &lsn) &&
            msy_cursor_varint(&cursor, &count) && count > 0);
}

bool msy_leaf_empty(const struct msy_leaf *leaf)
{
    if (leaf->entries_count > 0) {
        return false;
    }
    if (!leaf->has_counter) {
        return true;
    }
    /* The counter is empty if resets have cancelled all increments. */
    uint64_t plus = leaf->plus;
    uint64_t minus = leaf->minus;
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        plus -= leaf->resets[i].plus;
        minus -= leaf->resets[i].minus;
    }
    return leaf->resets_count > 0 && plus == 0 && minus == 0;
}
