/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between objects and their cells. */
#include "table/object.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "table/name_index.h"
#include "table/row_stamps.h"
#include "wire/msgpack_check.h"

static int object_name_order(const void *cell, const void *name)
{
    return strcmp(((const meshsync_cell *)cell)->name, name);
}

/* Reads the header of a map, unless it has more than `most` members. */
static bool object_open(struct msy_cursor *cursor, uint32_t most, uint32_t *count)
{
    struct msy_msgpack_head head;
    const bool is_map = msy_mp_read(cursor, &head) && head.type == MSY_MP_MAP;
    *count = is_map && head.number <= most ? (uint32_t)head.number : 0;
    return is_map && head.number <= most;
}

static bool object_next(struct msy_cursor *cursor, meshsync_bytes *name, meshsync_bytes *member)
{
    return msy_mp_str(cursor, name) && msy_mp_raw(cursor, member) &&
           (name->len == 0 || memchr(name->data, '\0', name->len) == NULL);
}

static bool object_check(meshsync_bytes map, uint32_t most, uint32_t *count)
{
    struct msy_cursor cursor;
    meshsync_bytes name, member;
    msy_cursor_init(&cursor, map);
    bool valid = object_open(&cursor, most, count);
    for (uint32_t i = 0; i < *count && valid; i++) {
        valid = object_next(&cursor, &name, &member);
    }
    return valid;
}

bool msy_object_is(const meshsync_value *value)
{
    uint32_t count = 0;
    return value->type == MESHSYNC_VALUE_MSGPACK &&
           object_check(value->bytes, MSY_OBJECT_MEMBERS_MAX, &count);
}

/* Appends a cell for each member of a map that object_check() has accepted. */
static bool object_append(struct msy_object *object, meshsync_bytes map, int32_t kind,
                          struct msy_arena *arena)
{
    struct msy_cursor cursor;
    meshsync_bytes name, member;
    uint32_t count = 0;
    msy_cursor_init(&cursor, map);
    (void)object_open(&cursor, MSY_OBJECT_MEMBERS_MAX, &count);
    for (uint32_t i = 0; i < count && object_next(&cursor, &name, &member); i++) {
        meshsync_cell *cell = &object->cells[object->count++];
        *cell = (meshsync_cell){.name = msy_arena_text(arena, name), .type = msy_type_of(kind)};
        cell->bytes = kind != MESHSYNC_KIND_NULL ? member : cell->bytes;
        if (cell->name == NULL) {
            return false;
        }
    }
    return true;
}

/* Splits the stamps of a payload. Their first byte is repeated before the removed names, because
 * reads test it without knowing the kind of the value. */
static bool object_split_stamps(meshsync_bytes stamps, meshsync_bytes *removed,
                                meshsync_bytes *rest)
{
    struct msy_cursor cursor;
    uint8_t flags = 0;
    msy_cursor_init(&cursor, stamps);
    if (!msy_cursor_u8(&cursor, &flags) || !msy_mp_raw(&cursor, removed)) {
        return false;
    }
    *rest = msy_bytes(removed->data + removed->len, msy_cursor_left(&cursor));
    return rest->len > 0 && rest->data[0] == flags;
}

bool msy_object_decode(const meshsync_value *value, meshsync_bytes stamps, struct msy_arena *arena,
                       struct msy_object *object)
{
    struct msy_cursor cursor;
    meshsync_bytes removed = {NULL, 0}, rest = {NULL, 0};
    uint32_t removed_count = 0;
    *object = (struct msy_object){.count = 0};
    msy_cursor_init(&cursor, value->bytes);
    (void)object_open(&cursor, MSY_OBJECT_MEMBERS_MAX, &object->members);
    bool stamped = stamps.len > 0 && object_split_stamps(stamps, &removed, &rest) &&
                   object_check(removed, MSY_OBJECT_MEMBERS_MAX - object->members, &removed_count);
    object->cells =
        msy_arena_take(arena, (object->members + removed_count + 1) * sizeof *object->cells);
    if (object->cells == NULL || !object_append(object, value->bytes, MESHSYNC_KIND_BYTES, arena) ||
        (stamped && !object_append(object, removed, MESHSYNC_KIND_NULL, arena))) {
        return false;
    }
    for (uint32_t i = object->members; i < object->count; i++) {
        stamped = stamped && msy_object_find(object, object->cells[i].name) == i;
    }
    object->count = stamped ? object->count : object->members;
    object->stamps = stamped ? rest : object->stamps;
    return true;
}

bool msy_object_compare(const meshsync_value *a, const meshsync_value *b, uint8_t *differ,
                        uint32_t *count)
{
    struct msy_cursor left, right;
    uint32_t other = 0;
    msy_cursor_init(&left, a->bytes);
    msy_cursor_init(&right, b->bytes);
    bool same = a->type == MESHSYNC_VALUE_MSGPACK && b->type == MESHSYNC_VALUE_MSGPACK &&
                object_open(&left, MSY_OBJECT_MEMBERS_MAX, count) &&
                object_open(&right, MSY_OBJECT_MEMBERS_MAX, &other) && *count == other;
    for (uint32_t i = 0; same && i < *count; i++) {
        const uint8_t *start = left.at;
        meshsync_bytes name, member;
        if (!object_next(&left, &name, &member)) {
            return false;
        }
        /* No encoding is a prefix of another, so equal bytes need not be parsed again. */
        const size_t head = (size_t)(member.data - start), room = msy_cursor_left(&right);
        if (head + member.len <= room && memcmp(start, right.at, head + member.len) == 0) {
            right.at += head + member.len;
            continue;
        }
        same = head <= room && memcmp(start, msy_cursor_take(&right, head), head) == 0 &&
               msy_mp_raw(&right, &member);
        msy_bitmap_set(differ, i);
    }
    return same;
}

enum { OBJECT_EMPTY_MAP = 0x80, OBJECT_WRAP_BYTES = 2 };

bool msy_object_open_stamps(meshsync_bytes *stamps)
{
    const uint8_t *at = stamps->data;
    if (stamps->len > OBJECT_WRAP_BYTES && at[1] == OBJECT_EMPTY_MAP && at[0] == at[2]) {
        *stamps = msy_bytes(at + OBJECT_WRAP_BYTES, stamps->len - OBJECT_WRAP_BYTES);
        return true;
    }
    return stamps->len == 0;
}

meshsync_status msy_object_wrap_stamps(struct msy_buf *stamps)
{
    const size_t len = stamps->len;
    const meshsync_status status = msy_buf_append(stamps, "\0", OBJECT_WRAP_BYTES);
    if (status == MESHSYNC_OK) {
        memmove(stamps->data + OBJECT_WRAP_BYTES, stamps->data, len); /* The flags stay first. */
        stamps->data[1] = OBJECT_EMPTY_MAP;
    }
    return status;
}

uint32_t msy_object_find(const struct msy_object *object, const char *name)
{
    const uint32_t members = object->members;
    const size_t size = sizeof *object->cells;
    uint32_t at = 0;
    if (msy_array_find(object->cells, members, size, name, object_name_order, &at)) {
        return at;
    }
    return msy_array_find(object->cells + members, object->count - members, size, name,
                          object_name_order, &at)
               ? members + at
               : MSY_NAME_ABSENT;
}

bool msy_object_accepts(const meshsync_cell *cell)
{
    return msy_cell_is_null(cell) ||
           (cell->type.kind == MESHSYNC_KIND_BYTES && msy_type_is_scalar(&cell->type) &&
            cell->bytes.len > 0 && msy_msgpack_check(cell->bytes) == cell->bytes.len);
}

/* ---- Encoding ---- */

static int object_cell_order(const void *a, const void *b)
{
    const int order = (int)msy_cell_is_null(a) - (int)msy_cell_is_null(b);
    return order != 0 ? order : object_name_order(a, ((const meshsync_cell *)b)->name);
}

void msy_object_sort(struct msy_object *object)
{
    qsort(object->cells, object->count, sizeof *object->cells, object_cell_order);
    object->members = object->count;
    while (object->members > 0 && msy_cell_is_null(&object->cells[object->members - 1])) {
        object->members--;
    }
}

static void object_put_map(struct msy_buf *out, const meshsync_cell *cells, uint32_t count)
{
    (void)msy_mp_put_map(out, count);
    for (const meshsync_cell *cell = cells; cell < cells + count; cell++) {
        (void)msy_mp_put_str(out, msy_bytes(cell->name, strlen(cell->name)));
        (void)(msy_cell_is_null(cell) ? msy_mp_put_nil(out)
                                      : msy_buf_append(out, cell->bytes.data, cell->bytes.len));
    }
}

meshsync_status msy_object_encode(const struct msy_object *object, struct msy_buf *out,
                                  meshsync_value *value)
{
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    object_put_map(out, object->cells, object->members);
    const meshsync_status status = msy_buf_end(out, start);
    *value = (meshsync_value){.type = MESHSYNC_VALUE_MSGPACK, .bytes = msy_buf_bytes(out)};
    return status == MESHSYNC_OK && (out->len > MESHSYNC_VALUE_BYTES_MAX ||
                                     msy_msgpack_check(value->bytes) != out->len)
               ? MESHSYNC_E_LIMIT
               : status;
}

meshsync_status msy_object_encode_stamps(const struct msy_object *object, struct msy_buf *out)
{
    if (object->count > MSY_OBJECT_MEMBERS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, object->stamps.data[0]);
    object_put_map(out, object->cells + object->members, object->count - object->members);
    (void)msy_buf_append(out, object->stamps.data, object->stamps.len);
    return msy_buf_end(out, start);
}
