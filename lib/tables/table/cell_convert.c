/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the exact conversion of cells (docs/internals/table-format.md). */
#include "table/cell_convert.h"

#include <math.h>

#include "base/error.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/json_reader.h"
#include "table/number.h"
#include "table/time_text.h"
#include "table/type_members.h"

/* The functions for scalars return NULL or a reason. An empty reason means that the types
 * differ. */
static const char other_type[] = "";
static const char no_memory[] = "out of memory";
const char msy_out_of_range[] = "out of range";

static meshsync_status convert_fail(const meshsync_cell *cell, const meshsync_type *type,
                                    const char *reason, meshsync_error *error)
{
    char value[MSY_CELL_DESCRIPTION_BYTES];
    char wanted[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    char given[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    if (reason == no_memory) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "%s", no_memory);
    }
    if (error == NULL) {
        return MESHSYNC_E_TYPE;
    }
    return msy_fail_because(
        error, MESHSYNC_E_TYPE,
        reason == msy_out_of_range ? MESHSYNC_REASON_OUT_OF_RANGE : MESHSYNC_REASON_MISFIT,
        "%s does not fit %s: %s%s", msy_cell_describe(cell, value),
        meshsync_type_format(type, wanted), reason[0] == '\0' ? "its type is " : "",
        reason[0] == '\0' ? meshsync_type_format(&cell->type, given) : reason);
}

static bool kind_is_number(int32_t kind)
{
    return msy_kind_is_integer(kind) || msy_kind_is_float(kind) || kind == MESHSYNC_KIND_DECIMAL;
}

static const char *convert_integer(const meshsync_cell *cell, meshsync_cell *out)
{
    bool huge = cell->type.kind == MESHSYNC_KIND_U8 && cell->integer < 0;
    if (msy_kind_is_float(out->type.kind)) {
        double real = huge ? (double)(uint64_t)cell->integer : (double)cell->integer;
        out->real = msy_float_round(out->type.kind, real);
        bool exact =
            out->real == real && (huge ? real < 0x1p64 && (uint64_t)real == (uint64_t)cell->integer
                                       : real < 0x1p63 && (int64_t)real == cell->integer);
        return exact ? NULL : "it would be rounded";
    }
    out->integer = cell->integer;
    bool fits = out->type.kind == MESHSYNC_KIND_U8
                    ? huge || cell->integer >= 0
                    : !huge && msy_integer_fits(out->type.kind, cell->integer);
    return fits ? NULL : msy_out_of_range;
}

static const char *convert_float(double real, meshsync_cell *out)
{
    if (msy_kind_is_float(out->type.kind)) {
        out->real = msy_float_round(out->type.kind, real);
        return isfinite(out->real) || !isfinite(real) ? NULL : msy_out_of_range;
    }
    if (!(real >= -0x1p63 && real < 0x1p64)) {
        return isnan(real) ? "it is not a number" : msy_out_of_range;
    }
    meshsync_cell whole = {.type.kind = real < 0 ? MESHSYNC_KIND_I8 : MESHSYNC_KIND_U8};
    whole.integer = real < 0 ? (int64_t)real : (int64_t)(uint64_t)real;
    if (real < 0x1p63 && (double)whole.integer != real) {
        return "it has a fraction";
    }
    return convert_integer(&whole, out);
}

/* Converts from or to a decimal. It is not inlined, because its frame is large and it is rare. */
__attribute__((noinline)) static const char *
convert_decimal(const meshsync_cell *cell, struct msy_arena *arena, meshsync_cell *out)
{
    struct msy_number number;
    if (msy_kind_is_float(cell->type.kind) &&
        !isfinite(msy_float_round(cell->type.kind, cell->real))) {
        return "it is not finite";
    }
    uint8_t *decimal = msy_arena_take(arena, MSY_DECIMAL_BYTES);
    if (decimal == NULL) {
        return no_memory;
    }
    msy_number_from_cell(cell, true, &number);
    return msy_number_to_cell(&number, decimal, out);
}

static bool text_is(meshsync_bytes text, const char *word)
{
    return msy_bytes_equal(text, msy_key_name(word));
}

__attribute__((noinline)) static const char *convert_text(meshsync_bytes text, uint8_t *decimal,
                                                          meshsync_cell *out)
{
    int32_t kind = out->type.kind;
    struct msy_number number;
    if (msy_kind_is_temporal(kind)) {
        return msy_time_parse(text, out);
    }
    if (kind == MESHSYNC_KIND_BOOL) {
        out->integer = text_is(text, "true") || text_is(text, "True") || text_is(text, "TRUE");
        if (out->integer != 0 || text_is(text, "false") || text_is(text, "False") ||
            text_is(text, "FALSE")) {
            return NULL;
        }
    } else if (!kind_is_number(kind)) {
        out->bytes = text;
        return msy_cell_check(out);
    }
    if (msy_number_parse(text, &number)) {
        return msy_number_to_cell(&number, decimal, out);
    }
    if (msy_kind_is_float(kind)) {
        out->real = text_is(text, "NaN") || text_is(text, "nan")          ? NAN
                    : text_is(text, "Infinity") || text_is(text, "inf")   ? INFINITY
                    : text_is(text, "-Infinity") || text_is(text, "-inf") ? -INFINITY
                                                                          : 0;
    }
    return !isfinite(out->real)         ? NULL
           : kind == MESHSYNC_KIND_BOOL ? "expected true or false"
                                        : "it is not a number";
}

meshsync_status msy_cell_parse(meshsync_bytes text, const meshsync_type *type,
                               uint8_t decimal[MSY_DECIMAL_BYTES], meshsync_cell *cell,
                               meshsync_error *error)
{
    *cell = (meshsync_cell){.type = *type};
    const char *reason = convert_text(text, decimal, cell);
    if (reason != NULL) {
        const meshsync_cell given = {.type.kind = MESHSYNC_KIND_STR, .bytes = text};
        return convert_fail(&given, type, reason, error);
    }
    return MESHSYNC_OK;
}

static const char *convert_unescape(meshsync_bytes string, struct msy_arena *arena,
                                    meshsync_bytes *text)
{
    uint8_t *room = msy_arena_take(arena, msy_json_has_escapes(string) ? string.len : 0);
    return room == NULL                            ? no_memory
           : msy_json_unescape(string, room, text) ? NULL
                                                   : "it has an unpaired surrogate";
}

static const char *convert_from_json(meshsync_bytes json, struct msy_arena *arena,
                                     meshsync_cell *out)
{
    int32_t kind = out->type.kind;
    uint8_t first = json.data[0];
    meshsync_bytes text = json;
    if (first == '"') {
        const char *reason = convert_unescape(json, arena, &text);
        if (reason != NULL) {
            return reason;
        }
    } else if (first == '[' || first == '{') {
        return first == '[' ? "it is an array" : "it is an object";
    } else if (kind != MESHSYNC_KIND_BOOL && (first > '9' || !kind_is_number(kind))) {
        return first > '9' ? "it is a bool" : "it is a number";
    }
    size_t size = kind == MESHSYNC_KIND_BYTES ? text.len : 0;
    uint8_t *room = msy_arena_take(arena, kind == MESHSYNC_KIND_DECIMAL ? MSY_DECIMAL_BYTES : size);
    if (room == NULL) {
        return no_memory;
    }
    if (kind != MESHSYNC_KIND_BYTES) {
        return convert_text(text, room, out);
    }
    out->bytes.data = room;
    return msy_base64url_decode((const char *)text.data, text.len, room, size, &out->bytes.len)
               ? NULL
               : "expected base64url without padding";
}

static const char *convert_to_json(const meshsync_cell *cell, struct msy_arena *arena,
                                   meshsync_cell *out)
{
    struct msy_buf text;
    meshsync_cell checked;
    if (msy_kind_has_members(cell->type.kind) && msy_type_valid(&cell->type) &&
        msy_cell_convert(cell, &cell->type, arena, &checked, NULL) == MESHSYNC_E_TYPE) {
        return "a map has a missing or repeated key, or a member has another type";
    }
    msy_buf_init(&text, arena->alloc, 8 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_cell_json_exact(cell, &text);
    if (status == MESHSYNC_OK) {
        out->bytes = msy_bytes(msy_arena_text(arena, msy_buf_bytes(&text)), text.len);
        status = out->bytes.data != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_fini(&text);
    return status == MESHSYNC_OK            ? msy_cell_check(out)
           : status == MESHSYNC_E_NO_MEMORY ? no_memory
           : status == MESHSYNC_E_LIMIT     ? "it is too large"
                                            : "JSON has no such value";
}

static const char *convert_scalar(const meshsync_cell *cell, struct msy_arena *arena,
                                  meshsync_cell *out)
{
    int32_t from = cell->type.kind;
    int32_t to = out->type.kind;
    bool scalar = msy_type_is_scalar(&cell->type);
    if (scalar && from == to && !msy_kind_is_float(to) &&
        (to != MESHSYNC_KIND_DECIMAL || msy_type_equal(&cell->type, &out->type))) {
        if (to <= MESHSYNC_KIND_U8 || msy_kind_is_temporal(to)) {
            out->integer = cell->integer;
            out->real = msy_time_lacks_offset(cell) ? cell->real : 0;
        } else {
            out->bytes = cell->bytes;
        }
        return NULL;
    }
    if (to == MESHSYNC_KIND_JSON) {
        return convert_to_json(cell, arena, out);
    }
    if (!scalar) {
        return other_type;
    }
    if (kind_is_number(from) && (kind_is_number(to) || to == MESHSYNC_KIND_BOOL)) {
        return from == MESHSYNC_KIND_DECIMAL || to == MESHSYNC_KIND_DECIMAL
                   ? convert_decimal(cell, arena, out)
               : msy_kind_is_float(from) ? convert_float(cell->real, out)
                                         : convert_integer(cell, out);
    }
    if (from == MESHSYNC_KIND_JSON) {
        return convert_from_json(cell->bytes, arena, out);
    }
    out->real = msy_time_lacks_offset(cell) ? cell->real : 0;
    return msy_kind_is_temporal(to) ? msy_time_convert(from, cell->integer, out) : other_type;
}

static meshsync_status convert_list(struct msy_items *items, struct msy_arena *arena,
                                    meshsync_cell *out, meshsync_error *error)
{
    meshsync_type inner = out->type;
    inner.lists -= 1;
    if (items->count > MESHSYNC_VALUE_BYTES_MAX) {
        return convert_fail(items->cell, &out->type, "it has too many items", error);
    }
    meshsync_cell *list = msy_arena_take(arena, items->count * sizeof *list);
    if (list == NULL) {
        return convert_fail(items->cell, &out->type, no_memory, error);
    }
    out->items = list;
    out->items_count = items->count;
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK && items->at < items->count; list++) {
        (void)msy_items_next(items, list);
        list->name = NULL;
        status = msy_cell_convert(list, &inner, arena, list, error);
    }
    return status;
}

/* Writes the elements along dimension `dim` of a vector at *at, and advances *at. */
static meshsync_status convert_elements(struct msy_items *items, const meshsync_type *type,
                                        uint8_t dim, struct msy_arena *arena, uint8_t **at,
                                        meshsync_error *error)
{
    const meshsync_type element = {.kind = type->kind};
    meshsync_cell item;
    if (items->count != type->shape[dim]) {
        char name[MESHSYNC_TYPE_TEXT_BYTES_MAX];
        return msy_fail_because(error, MESHSYNC_E_TYPE, MESHSYNC_REASON_MISFIT,
                                "%zu items do not fit %s: expected %u", items->count,
                                meshsync_type_format(type, name), (unsigned)type->shape[dim]);
    }
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_items_next(items, &item)) {
        struct msy_items inner;
        if (dim + 1 < type->dims_count) {
            status = msy_cell_check(&item) == NULL && msy_items_open(&inner, &item)
                         ? convert_elements(&inner, type, (uint8_t)(dim + 1), arena, at, error)
                         : convert_fail(items->cell, type, "it has another shape", error);
            continue;
        }
        status = msy_cell_convert(&item, &element, arena, &item, error);
        if (status == MESHSYNC_OK && msy_cell_is_null(&item)) {
            status = convert_fail(items->cell, type, "a vector has no missing elements", error);
        } else if (status == MESHSYNC_OK) {
            msy_element_write(&item, *at);
            *at += msy_kind_bytes(type->kind);
        }
    }
    return status;
}

/* ---- Structs and maps ---- */

/* Gets the key and the value from a sequence or a struct of two items. */
static bool convert_pair(const meshsync_cell *cell, meshsync_cell pair[2])
{
    struct msy_items items;
    if (msy_cell_check(cell) != NULL) {
        return false;
    }
    if (cell->type.kind == MESHSYNC_KIND_STRUCT && cell->type.lists == 0 &&
        cell->items_count == 2) {
        const bool swapped = strcmp(cell->items[0].name, "key") != 0;
        pair[0] = cell->items[swapped];
        pair[1] = cell->items[!swapped];
        return strcmp(pair[0].name, "key") == 0 && strcmp(pair[1].name, "value") == 0;
    }
    return msy_items_open(&items, cell) && items.count == 2 && msy_items_next(&items, &pair[0]) &&
           msy_items_next(&items, &pair[1]);
}

/* Iterates over a struct, a map, a JSON object or, for a map, a sequence of pairs. */
static bool convert_open_pairs(struct msy_items *pairs, const meshsync_cell *cell, bool for_map,
                               bool *listed)
{
    meshsync_bytes object;
    *listed = msy_items_open(pairs, cell);
    if (*listed) {
        return for_map;
    }
    if (msy_kind_has_members(cell->type.kind)) {
        pairs->count = cell->items_count / (cell->type.kind == MESHSYNC_KIND_MAP ? 2 : 1);
        return true;
    }
    if (cell->type.kind != MESHSYNC_KIND_JSON || !msy_json_check(cell->bytes, &object) ||
        object.data[0] != '{') {
        return false;
    }
    pairs->count = msy_json_count(object);
    pairs->json = msy_json_span_of(object);
    return true;
}

static bool convert_next_pair(struct msy_items *pairs, bool listed, meshsync_cell pair[2])
{
    const meshsync_cell *cell = pairs->cell;
    if (listed) {
        meshsync_cell item;
        return msy_items_next(pairs, &item) && convert_pair(&item, pair);
    }
    const size_t at = pairs->at++;
    if (cell->type.kind == MESHSYNC_KIND_MAP) {
        memcpy(pair, &cell->items[2 * at], 2 * sizeof *pair);
    } else if (cell->type.kind == MESHSYNC_KIND_STRUCT) {
        pair[0] = meshsync_cell_string(NULL, cell->items[at].name);
        pair[1] = cell->items[at];
    } else {
        struct msy_json_span texts[2] = {{NULL, 0}, {NULL, 0}};
        (void)msy_json_next(&pairs->json, &texts[0], &texts[1]);
        for (size_t i = 0; i < 2; i++) {
            pair[i] = (meshsync_cell){.type.kind = MESHSYNC_KIND_JSON,
                                      .bytes = msy_bytes(texts[i].at, texts[i].len)};
        }
    }
    return true;
}

/* Sets the member that a pair names. Only the members that are set have a name so far. */
static meshsync_status convert_member(const struct msy_members *members, meshsync_cell pair[2],
                                      struct msy_arena *arena, meshsync_cell *items,
                                      meshsync_error *error)
{
    const meshsync_type text = msy_type_of(MESHSYNC_KIND_STR);
    char name[MSY_CELL_DESCRIPTION_BYTES];
    meshsync_status status = msy_cell_convert(pair, &text, arena, pair, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t at = msy_cell_is_null(pair) ? MSY_NAME_ABSENT
                                               : msy_name_index_find(&members->index, pair->bytes);
    if (at == MSY_NAME_ABSENT && msy_cell_is_null(&pair[1])) {
        return MESHSYNC_OK; /* Arrow gives each struct the members of all the others. */
    }
    if (at == MSY_NAME_ABSENT || items[at].name != NULL) {
        return msy_fail(error, MESHSYNC_E_TYPE, "the struct %s member %s: leave it out",
                        at == MSY_NAME_ABSENT ? "has no" : "already has the",
                        msy_cell_describe(pair, name));
    }
    status = msy_cell_convert(&pair[1], &members->items[at].type, arena, &items[at], error);
    items[at].name = members->items[at].name;
    if (status == MESHSYNC_E_TYPE && error != NULL) {
        const meshsync_error cause = *error;
        return msy_fail_from(error, status, &cause, "member %s: %s", msy_cell_describe(pair, name),
                             cause.message);
    }
    return status;
}

static meshsync_status convert_members(const meshsync_cell *cell, struct msy_arena *arena,
                                       meshsync_cell *out, meshsync_error *error)
{
    const struct msy_members *members = msy_members_of(&out->type);
    const bool map = out->type.kind == MESHSYNC_KIND_MAP;
    struct msy_items pairs;
    bool listed = false;
    if (members == NULL || !convert_open_pairs(&pairs, cell, map, &listed)) {
        const bool json = cell->type.kind == MESHSYNC_KIND_JSON;
        return convert_fail(cell, &out->type, json ? "it is not an object" : other_type, error);
    }
    if (pairs.count > MESHSYNC_VALUE_BYTES_MAX) {
        return convert_fail(cell, &out->type, "it has too many items", error);
    }
    out->items_count = map ? 2 * pairs.count : members->count;
    meshsync_cell *items = msy_arena_take(arena, out->items_count * sizeof *items);
    if (items == NULL) {
        return convert_fail(cell, &out->type, no_memory, error);
    }
    out->items = memset(items, 0, out->items_count * sizeof *items);
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < pairs.count && status == MESHSYNC_OK; i++) {
        meshsync_cell pair[2];
        if (!convert_next_pair(&pairs, listed, pair)) {
            return convert_fail(cell, &out->type, "an item is not a key and a value", error);
        }
        status = map ? status : convert_member(members, pair, arena, items, error);
        for (size_t k = 0; map && k < 2 && status == MESHSYNC_OK; k++) {
            status = msy_cell_convert(&pair[k], &members->items[k].type, arena, &items[2 * i + k],
                                      error);
        }
    }
    for (size_t i = 0; i < out->items_count; i++) {
        items[i].name = map ? NULL : members->items[i].name;
    }
    if (status == MESHSYNC_OK && map && (status = msy_map_check(out, arena)) != MESHSYNC_OK) {
        return convert_fail(cell, &out->type,
                            status == MESHSYNC_E_TYPE ? "a key is missing or repeated" : no_memory,
                            error);
    }
    return status;
}

/* ---- Any cell ---- */

static meshsync_status convert_nested(const meshsync_cell *cell, struct msy_arena *arena,
                                      meshsync_cell *out, meshsync_error *error)
{
    if (!msy_type_has_items(&out->type) && msy_type_equal(&cell->type, &out->type)) {
        out->bytes = cell->bytes;
        return MESHSYNC_OK;
    }
    /* An array that was imported from a CSV file is the text of a JSON string. */
    meshsync_cell array = *cell;
    bool json = cell->type.kind == MESHSYNC_KIND_JSON && msy_type_is_scalar(&cell->type);
    const char *reason = json && cell->bytes.data[0] == '"'
                             ? convert_unescape(cell->bytes, arena, &array.bytes)
                             : NULL;
    if (reason == NULL && out->type.lists == 0 && msy_kind_has_members(out->type.kind)) {
        return convert_members(&array, arena, out, error);
    }
    struct msy_items items;
    if (reason != NULL || !msy_items_open(&items, &array)) {
        reason = reason != NULL ? reason : json ? "it is not an array" : other_type;
        return convert_fail(cell, &out->type, reason, error);
    }
    if (out->type.lists > 0) {
        return convert_list(&items, arena, out, error);
    }
    size_t size = msy_type_elements(&out->type) * msy_kind_bytes(out->type.kind);
    uint8_t *at = msy_arena_take(arena, size);
    out->bytes = msy_bytes(at, size);
    return at != NULL ? convert_elements(&items, &out->type, 0, arena, &at, error)
                      : convert_fail(cell, &out->type, no_memory, error);
}

meshsync_status msy_cell_convert(const meshsync_cell *cell, const meshsync_type *type,
                                 struct msy_arena *arena, meshsync_cell *out, meshsync_error *error)
{
    if (type->kind == MESHSYNC_KIND_STR && cell->type.kind == MESHSYNC_KIND_STR &&
        msy_type_is_scalar(type) && msy_type_is_scalar(&cell->type) && cell->bytes.data != NULL &&
        msy_utf8_valid(cell->bytes)) { /* The most common case needs no copies of the cell. */
        const char *name = cell->name;
        const meshsync_bytes text = cell->bytes;
        memset(out, 0, sizeof *out);
        out->name = name;
        out->type.kind = MESHSYNC_KIND_STR;
        out->bytes = text;
        return MESHSYNC_OK;
    }
    meshsync_cell given = *cell;
    meshsync_cell result = {.name = cell->name, .type = *type};
    bool missing = msy_cell_is_null(cell);
    bool json = cell->type.kind == MESHSYNC_KIND_JSON && msy_type_is_scalar(&cell->type);
    const char *reason = NULL;
    if (json && cell->bytes.data != NULL && msy_json_check(cell->bytes, &given.bytes)) {
        missing = given.bytes.data[0] == 'n' && !msy_type_equal(type, &cell->type);
    } else if (!missing && (reason = msy_cell_check(cell)) != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the value is malformed: %s", reason);
    }
    meshsync_status status = MESHSYNC_OK;
    if (missing) {
        result.type = msy_type_of(MESHSYNC_KIND_NULL);
    } else if (!msy_type_is_scalar(type)) {
        status = convert_nested(&given, arena, &result, error);
    } else if ((reason = convert_scalar(&given, arena, &result)) != NULL) {
        status = convert_fail(&given, type, reason, error);
    }
    if (status == MESHSYNC_OK) {
        *out = result;
    }
    return status;
}

bool msy_cell_equal(const meshsync_cell *a, const meshsync_cell *b)
{
    int32_t kind = a->type.kind;
    if (!msy_type_equal(&a->type, &b->type)) {
        return false;
    }
    if (msy_type_has_items(&a->type)) {
        bool equal = a->items_count == b->items_count;
        for (size_t i = 0; equal && i < a->items_count; i++) {
            equal = msy_cell_equal(&a->items[i], &b->items[i]);
        }
        return equal;
    }
    if (a->type.dims_count > 0 || (kind >= MESHSYNC_KIND_STR && !msy_kind_is_temporal(kind))) {
        return msy_bytes_equal(a->bytes, b->bytes);
    }
    if (msy_kind_is_float(kind)) {
        return isnan(a->real) ? isnan(b->real)
                              : a->real == b->real && !signbit(a->real) == !signbit(b->real);
    }
    return kind == MESHSYNC_KIND_NULL || a->integer == b->integer;
}

/* Returns true if a float of a cell may be rounded by the conversion. */
static bool convert_may_round(const meshsync_type *from, const meshsync_type *to)
{
    return msy_kind_has_members(from->kind)
               ? from->kind == to->kind && !msy_type_equal(from, to) && msy_type_valid(from)
               : msy_kind_is_float(from->kind) && msy_kind_is_float(to->kind) &&
                     to->kind < from->kind;
}

meshsync_status msy_cell_convert_exact(const meshsync_cell *cell, const meshsync_type *type,
                                       struct msy_arena *arena, meshsync_cell *out,
                                       meshsync_error *error)
{
    meshsync_cell back = {0};
    meshsync_status status = msy_cell_convert(cell, type, arena, out, error);
    if (status != MESHSYNC_OK || !convert_may_round(&cell->type, type)) {
        return status;
    }
    status = msy_cell_convert(out, &cell->type, arena, &back, error);
    return status != MESHSYNC_OK || msy_cell_equal(cell, &back)
               ? status
               : msy_fail(error, MESHSYNC_E_TYPE,
                          "the value would be rounded: open the table with the wider type");
}
