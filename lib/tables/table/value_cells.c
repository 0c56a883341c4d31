/* SPDX-License-Identifier: Apache-2.0 */
/* Reads plain values, JSON and msgpack as cells. */
#include "table/value_cells.h"

#include <float.h>
#include <math.h>

#include "base/error.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/json_reader.h"
#include "table/number.h"
#include "table/row_encoding.h"
#include "wire/value_array.h"

/* The functions for msgpack take bytes that msy_msgpack_check() accepted, which bounds the
 * depth. */
enum { EXT_TIMESTAMP = -1, EXT_JSON = 1, EXT_ARRAY = 5 };

static meshsync_status value_fail(meshsync_status status, const char *name, meshsync_error *error)
{
    char shown[64];
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY) {
        return status == MESHSYNC_OK ? status : msy_fail(error, status, "out of memory");
    }
    const char *reason = "the value is malformed, or no column type holds it exactly";
    if (name == NULL) {
        return msy_fail(error, MESHSYNC_E_TYPE, "%s", reason);
    }
    msy_text_escape(name, shown, sizeof shown);
    return msy_fail(error, MESHSYNC_E_TYPE, "column '%s': %s", shown,
                    status == MESHSYNC_E_EXISTS ? "the name is repeated" : reason);
}

/* Makes a list of items that have their own types. Returns E_TYPE if no list type holds them. */
static meshsync_status value_list(meshsync_cell *items, size_t count, struct msy_arena *arena,
                                  meshsync_cell *list)
{
    meshsync_type type = {0};
    for (size_t i = 0; i < count; i++) {
        if (items[i].type.kind == MESHSYNC_KIND_JSON || !msy_type_widen(&type, &items[i].type)) {
            return MESHSYNC_E_TYPE;
        }
    }
    meshsync_status status = type.lists < MESHSYNC_LISTS_MAX ? MESHSYNC_OK : MESHSYNC_E_TYPE;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (!msy_type_equal(&items[i].type, &type)) {
            status = msy_cell_convert(&items[i], &type, arena, &items[i], NULL);
        }
    }
    if (status == MESHSYNC_OK) {
        type.lists += 1;
        *list =
            (meshsync_cell){.name = list->name, .type = type, .items = items, .items_count = count};
    }
    return status;
}

/* Infers the type of valid JSON. Returns E_TYPE, and leaves the cell unchanged, if it has none. */
static meshsync_status value_infer(meshsync_cell *cell, int depth, struct msy_arena *arena)
{
    meshsync_bytes json = cell->bytes;
    uint8_t first = json.data[0];
    if (first == '{' || (first == '[' && depth == MESHSYNC_LISTS_MAX)) {
        return MESHSYNC_E_TYPE;
    }
    if (first == '[') {
        struct msy_items items;
        (void)msy_items_open(&items, cell);
        if (items.count > MSY_ROW_ITEMS_MAX) {
            return MESHSYNC_E_TYPE;
        }
        meshsync_cell *list = msy_arena_take(arena, items.count * sizeof *list);
        meshsync_status status = list != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
        for (size_t i = 0; status == MESHSYNC_OK && i < items.count; i++) {
            (void)msy_items_next(&items, &list[i]);
            status = value_infer(&list[i], depth + 1, arena);
        }
        return status == MESHSYNC_OK ? value_list(list, items.count, arena, cell) : status;
    }
    meshsync_type type = msy_type_of(first == '"'  ? MESHSYNC_KIND_STR
                                     : first > '9' ? MESHSYNC_KIND_BOOL
                                                   : MESHSYNC_KIND_I8);
    for (size_t i = 0; type.kind == MESHSYNC_KIND_I8 && i < json.len; i++) {
        type.kind = json.data[i] == '.' || json.data[i] > '9' ? MESHSYNC_KIND_F8 : type.kind;
    }
    meshsync_status status = msy_cell_convert(cell, &type, arena, cell, NULL);
    if (status == MESHSYNC_E_TYPE && type.kind == MESHSYNC_KIND_I8) {
        type.kind = MESHSYNC_KIND_U8;
        status = msy_cell_convert(cell, &type, arena, cell, NULL);
    }
    return status;
}

meshsync_status msy_cell_infer(meshsync_cell *cell, struct msy_arena *arena, meshsync_error *error)
{
    if (cell->type.kind != MESHSYNC_KIND_JSON || !msy_type_is_scalar(&cell->type)) {
        return MESHSYNC_OK;
    }
    if (!msy_json_check(cell->bytes, &cell->bytes)) {
        return value_fail(MESHSYNC_E_TYPE, cell->name, error);
    }
    meshsync_status status = value_infer(cell, 0, arena);
    return value_fail(status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status, cell->name, error);
}

static meshsync_status value_vector(meshsync_bytes bytes, struct msy_arena *arena,
                                    meshsync_cell *cell)
{
    meshsync_array array;
    if (!msy_array_parse(bytes, &array) || array.dims_count > MESHSYNC_VECTOR_DIMS_MAX) {
        return MESHSYNC_E_TYPE;
    }
    if (array.dtype == MESHSYNC_DTYPE_BF16) { /* It is the upper half of an f4. */
        uint8_t *wide = msy_arena_take(arena, 2 * array.data.len);
        if (wide == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        for (size_t i = 0; i < 2 * array.data.len; i++) {
            wide[i] = i % 4 < 2 ? 0 : array.data.data[i / 4 * 2 + i % 2];
        }
        array.data = msy_bytes(wide, 2 * array.data.len);
        array.dtype = MESHSYNC_DTYPE_F4;
    }
    if (array.dims_count == 0) {
        msy_element_read(array.dtype, array.data.data, cell);
    } else if (array.dims_count == 1 && array.data.len == 0) {
        cell->type = (meshsync_type){.kind = array.dtype, .lists = 1};
    } else {
        cell->type = (meshsync_type){.kind = array.dtype, .dims_count = (uint8_t)array.dims_count};
        for (uint32_t i = 0; i < array.dims_count; i++) {
            cell->type.shape[i] = (uint32_t)array.shape[i];
        }
        cell->bytes = array.data;
    }
    return msy_type_valid(&cell->type) && msy_cell_check(cell) == NULL ? MESHSYNC_OK
                                                                       : MESHSYNC_E_TYPE;
}

static bool value_timestamp(meshsync_bytes data, meshsync_cell *cell)
{
    int64_t seconds = 0;
    int64_t ns = 0;
    if (data.len == 4) {
        seconds = msy_get_be32(data.data);
    } else if (data.len == 8) {
        ns = (int64_t)(msy_get_be64(data.data) >> 34);
        seconds = (int64_t)(msy_get_be64(data.data) & ((UINT64_C(1) << 34) - 1));
    } else if (data.len == 12) {
        ns = msy_get_be32(data.data);
        seconds = (int64_t)msy_get_be64(data.data + 4);
    } else {
        return false;
    }
    int64_t unit_ns = ns % 1000 == 0 ? 1000 : 1;
    cell->type.kind = unit_ns == 1 ? MESHSYNC_KIND_TIME_NS : MESHSYNC_KIND_TIME;
    return ns < 1000000000 &&
           !__builtin_mul_overflow(seconds, 1000000000 / unit_ns, &cell->integer) &&
           !__builtin_add_overflow(cell->integer, ns / unit_ns, &cell->integer) &&
           msy_cell_check(cell) == NULL;
}

/* Reads a value that is neither an array nor a map. */
static meshsync_status value_leaf(const struct msy_msgpack_head *head, struct msy_arena *arena,
                                  meshsync_cell *cell)
{
    *cell = (meshsync_cell){0};
    if (head->type == MSY_MP_FLOAT) {
        cell->type.kind = MESHSYNC_KIND_F8;
        memcpy(&cell->real, &head->number, sizeof cell->real);
    } else if (head->type == MSY_MP_STR || head->type == MSY_MP_BIN) {
        cell->type.kind = head->type == MSY_MP_STR ? MESHSYNC_KIND_STR : MESHSYNC_KIND_BYTES;
        cell->bytes = head->data;
    } else if (head->type == MSY_MP_EXT) {
        switch (head->ext_type) {
        case EXT_ARRAY: return value_vector(head->data, arena, cell);
        case MSY_EXT_CELLS: return msy_field_decode(head->data, arena, cell);
        case EXT_TIMESTAMP:
            return value_timestamp(head->data, cell) ? MESHSYNC_OK : MESHSYNC_E_TYPE;
        case EXT_JSON:
            cell->type.kind = MESHSYNC_KIND_JSON;
            return msy_json_check(head->data, &cell->bytes) ? MESHSYNC_OK : MESHSYNC_E_TYPE;
        default: return MESHSYNC_E_TYPE;
        }
    } else if (head->type != MSY_MP_NIL) {
        cell->integer = (int64_t)head->number;
        cell->type.kind = head->type == MSY_MP_BOOL                        ? MESHSYNC_KIND_BOOL
                          : head->type == MSY_MP_UINT && cell->integer < 0 ? MESHSYNC_KIND_U8
                                                                           : MESHSYNC_KIND_I8;
    }
    return MESHSYNC_OK;
}

static meshsync_status value_write_nearest(meshsync_cell *leaf, double nan_as, struct msy_buf *out)
{
    if (isinf(leaf->real)) {
        *leaf = meshsync_cell_float(NULL, leaf->real > 0 ? DBL_MAX : -DBL_MAX);
    } else if (isnan(leaf->real) && fabs(nan_as) > 0) {
        *leaf = meshsync_cell_float(NULL, nan_as);
    }
    return isnan(leaf->real) ? msy_buf_append(out, "null", 4) : msy_cell_json(leaf, out);
}

/* Writes the exact JSON if `nan_as` is NULL, and otherwise the nearest. */
static meshsync_status value_write_json(struct msy_cursor *cursor, const double *nan_as,
                                        struct msy_arena *arena, struct msy_buf *out)
{
    struct msy_msgpack_head head;
    (void)msy_mp_read(cursor, &head);
    bool map = head.type == MSY_MP_MAP;
    if (!map && head.type != MSY_MP_ARRAY) {
        meshsync_cell leaf;
        meshsync_status status = value_leaf(&head, arena, &leaf);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_TYPE && nan_as != NULL ? msy_buf_append(out, "{}", 2)
                                                               : status;
        }
        return nan_as == NULL ? msy_cell_json_exact(&leaf, out)
                              : value_write_nearest(&leaf, *nan_as, out);
    }
    meshsync_status status = msy_buf_append_u8(out, map ? '{' : '[');
    for (uint64_t i = 0; status == MESHSYNC_OK && i < head.number << map; i++) {
        status = msy_buf_append(out, map && i % 2 == 1 ? ":" : ",", i > 0);
        status = status == MESHSYNC_OK ? value_write_json(cursor, nan_as, arena, out) : status;
    }
    return status == MESHSYNC_OK ? msy_buf_append_u8(out, map ? '}' : ']') : status;
}

static meshsync_status value_as_json(struct msy_cursor *cursor, const double *nan_as,
                                     struct msy_arena *arena, meshsync_cell *cell)
{
    struct msy_buf json;
    msy_buf_init(&json, arena->alloc, 8 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = value_write_json(cursor, nan_as, arena, &json);
    if (status == MESHSYNC_OK) {
        cell->type.kind = MESHSYNC_KIND_JSON;
        cell->bytes = msy_bytes(msy_arena_text(arena, msy_buf_bytes(&json)), json.len);
        status = cell->bytes.data == NULL       ? MESHSYNC_E_NO_MEMORY
                 : msy_cell_check(cell) == NULL ? MESHSYNC_OK
                                                : MESHSYNC_E_TYPE;
    }
    msy_buf_fini(&json);
    return status;
}

/* Reads a value that is nested in `depth` arrays. Only the outermost one falls back to "json". */
static meshsync_status value_msgpack(struct msy_cursor *cursor, int depth, struct msy_arena *arena,
                                     meshsync_cell *cell)
{
    const struct msy_cursor start = *cursor;
    struct msy_msgpack_head head;
    (void)msy_mp_read(cursor, &head);
    if (head.type != MSY_MP_ARRAY && head.type != MSY_MP_MAP) {
        return value_leaf(&head, arena, cell);
    }
    meshsync_status status = MESHSYNC_E_TYPE;
    *cell = (meshsync_cell){0};
    if (head.type == MSY_MP_ARRAY && depth < MESHSYNC_LISTS_MAX &&
        head.number <= MSY_ROW_ITEMS_MAX) {
        size_t count = (size_t)head.number;
        meshsync_cell *items = msy_arena_take(arena, count * sizeof *items);
        status = items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
        for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
            status = value_msgpack(cursor, depth + 1, arena, &items[i]);
        }
        status = status == MESHSYNC_OK ? value_list(items, count, arena, cell) : status;
    }
    if (status != MESHSYNC_E_TYPE || depth > 0) {
        return status;
    }
    *cursor = start;
    return value_as_json(cursor, NULL, arena, cell);
}

static bool value_open_msgpack(meshsync_bytes bytes, struct msy_cursor *cursor)
{
    msy_cursor_init(cursor, bytes);
    return bytes.len > 0 && msy_msgpack_check(bytes) == bytes.len;
}

meshsync_status msy_msgpack_nearest_json(meshsync_bytes msgpack, double nan_as,
                                         struct msy_arena *arena, meshsync_bytes *json)
{
    struct msy_cursor cursor;
    meshsync_cell cell = {0};
    const meshsync_status status = value_open_msgpack(msgpack, &cursor)
                                       ? value_as_json(&cursor, &nan_as, arena, &cell)
                                       : MESHSYNC_E_TYPE;
    *json = cell.bytes;
    return status;
}

meshsync_status msy_cell_from_value(const meshsync_value *value, struct msy_arena *arena,
                                    meshsync_cell *cell, meshsync_error *error)
{
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    *cell = (meshsync_cell){0};
    switch (value->type) {
    case MESHSYNC_VALUE_NIL: break;
    case MESHSYNC_VALUE_BOOL: *cell = meshsync_cell_bool(NULL, value->integer != 0); break;
    case MESHSYNC_VALUE_INT: *cell = meshsync_cell_int(NULL, value->integer); break;
    case MESHSYNC_VALUE_FLOAT: *cell = meshsync_cell_float(NULL, value->real); break;
    case MESHSYNC_VALUE_BYTES:
    case MESHSYNC_VALUE_STRING:
    case MESHSYNC_VALUE_JSON:
        cell->type.kind = value->type == MESHSYNC_VALUE_BYTES    ? MESHSYNC_KIND_BYTES
                          : value->type == MESHSYNC_VALUE_STRING ? MESHSYNC_KIND_STR
                                                                 : MESHSYNC_KIND_JSON;
        cell->bytes = value->bytes;
        status = msy_cell_check(cell) == NULL ? MESHSYNC_OK : MESHSYNC_E_TYPE;
        break;
    case MESHSYNC_VALUE_ARRAY: status = value_vector(value->bytes, arena, cell); break;
    case MESHSYNC_VALUE_MSGPACK:
    case MESHSYNC_VALUE_ROW:
        status = value_open_msgpack(value->bytes, &cursor) ? value_msgpack(&cursor, 0, arena, cell)
                                                           : MESHSYNC_E_TYPE;
        break;
    default: status = MESHSYNC_E_TYPE; break;
    }
    return value_fail(status, NULL, error);
}

bool msy_value_is_object(const meshsync_value *value)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    uint8_t first = 0;
    msy_cursor_init(&cursor, value->bytes);
    if (value->type == MESHSYNC_VALUE_JSON) {
        while (msy_cursor_u8(&cursor, &first) && first <= ' ') {
        }
        return first == '{';
    }
    return value->type == MESHSYNC_VALUE_MSGPACK && msy_mp_read(&cursor, &head) &&
           head.type == MSY_MP_MAP;
}

static meshsync_status value_take_cells(uint64_t count, struct msy_arena *arena,
                                        struct msy_cells *cells, meshsync_error *error)
{
    if (count > MSY_ROW_ITEMS_MAX) {
        return msy_fail(error, MESHSYNC_E_TYPE, "the value has too many members for a row");
    }
    cells->count = (size_t)count;
    cells->items = msy_arena_take(arena, cells->count * sizeof *cells->items);
    return value_fail(cells->items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY, NULL, error);
}

static meshsync_status value_name(meshsync_bytes name, struct msy_arena *arena, const char **out)
{
    *out = msy_arena_text(arena, name);
    return *out == NULL ? MESHSYNC_E_NO_MEMORY
           : strlen(*out) == name.len && name.len <= MESHSYNC_COLUMN_NAME_BYTES_MAX
               ? MESHSYNC_OK
               : MESHSYNC_E_TYPE;
}

static meshsync_status value_json_member(struct msy_json_span *rest, struct msy_arena *arena,
                                         meshsync_cell *cell)
{
    struct msy_json_span quoted;
    struct msy_json_span value;
    (void)msy_json_next(rest, &quoted, &value);
    meshsync_bytes name = msy_bytes(quoted.at, quoted.len);
    *cell = (meshsync_cell){.bytes = msy_bytes(value.at, value.len)};
    uint8_t *room = msy_arena_take(arena, msy_json_has_escapes(name) ? name.len : 0);
    if (room == NULL || !msy_json_unescape(name, room, &name)) {
        return room == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_TYPE;
    }
    if (cell->bytes.data[0] == 'n') {
        cell->bytes = msy_bytes(NULL, 0);
    } else {
        cell->type.kind = MESHSYNC_KIND_JSON;
    }
    return value_name(name, arena, &cell->name);
}

static meshsync_status value_json_object(meshsync_bytes text, struct msy_arena *arena,
                                         struct msy_cells *cells, meshsync_error *error)
{
    struct msy_name_index names = {0};
    meshsync_bytes object;
    if (!msy_json_check(text, &object) || object.data[0] != '{') {
        return msy_fail(error, MESHSYNC_E_TYPE, "the value is not a valid JSON object");
    }
    meshsync_status status = value_take_cells(msy_json_count(object), arena, cells, error);
    struct msy_json_span rest = msy_json_span_of(object);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < cells->count; i++) {
        meshsync_cell *cell = &cells->items[i];
        status = value_json_member(&rest, arena, cell);
        if (status == MESHSYNC_OK) {
            status = msy_name_index_add(&names, arena->alloc, msy_key_name(cell->name), i);
        }
        status = value_fail(status, cell->name, error);
    }
    msy_name_index_fini(&names, arena->alloc);
    return status;
}

/* Reads the members of a map, whose canonical form has no repeated names, or an array's items. */
static meshsync_status value_msgpack_cells(meshsync_bytes bytes, enum msy_msgpack_type type,
                                           struct msy_arena *arena, struct msy_cells *cells,
                                           meshsync_error *error)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    if (!value_open_msgpack(bytes, &cursor) || !msy_mp_read(&cursor, &head) || head.type != type) {
        return msy_fail(error, MESHSYNC_E_TYPE, "the value is not a row");
    }
    meshsync_status status = value_take_cells(head.number, arena, cells, error);
    for (size_t i = 0; status == MESHSYNC_OK && i < cells->count; i++) {
        const char *name = NULL;
        meshsync_bytes text;
        if (type == MSY_MP_MAP) {
            status = msy_mp_str(&cursor, &text) ? value_name(text, arena, &name) : MESHSYNC_E_TYPE;
        }
        if (status == MESHSYNC_OK) {
            status = value_msgpack(&cursor, 0, arena, &cells->items[i]);
            cells->items[i].name = name;
        }
        status = value_fail(status, name, error);
    }
    return status;
}

meshsync_status msy_cells_from_object(const meshsync_value *value, struct msy_arena *arena,
                                      struct msy_cells *cells, meshsync_error *error)
{
    *cells = (struct msy_cells){0};
    return value->type == MESHSYNC_VALUE_JSON
               ? value_json_object(value->bytes, arena, cells, error)
               : value_msgpack_cells(value->bytes, MSY_MP_MAP, arena, cells, error);
}

meshsync_status msy_cells_from_array(meshsync_bytes msgpack, struct msy_arena *arena,
                                     struct msy_cells *cells, meshsync_error *error)
{
    *cells = (struct msy_cells){0};
    return value_msgpack_cells(msgpack, MSY_MP_ARRAY, arena, cells, error);
}
