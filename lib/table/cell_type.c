/* SPDX-License-Identifier: Apache-2.0 */
/* Validates, names, widens and encodes column types. */
#include "table/cell_type.h"

#include <stdio.h>

#include "base/error.h"

_Static_assert(sizeof(meshsync_type) == 24, "msy_type_equal() requires a struct without padding");

static const char type_names[][12] = {"null",    "bool", "i1",          "i2",       "i4",
                                      "i8",      "u1",   "u2",          "u4",       "u8",
                                      "f2",      "f4",   "f8",          "",         "",
                                      "",        "str",  "bytes",       "json",     "time",
                                      "time_ns", "date", "time_of_day", "duration", "duration_ns",
                                      "decimal"};

static bool kind_known(int32_t kind)
{
    return kind >= 0 && kind <= MESHSYNC_KIND_DECIMAL && type_names[kind][0] != '\0';
}

bool msy_type_valid(const meshsync_type *type)
{
    if (!kind_known(type->kind) || type->kind == MESHSYNC_KIND_NULL ||
        type->lists > MESHSYNC_LISTS_MAX || type->dims_count > MESHSYNC_VECTOR_DIMS_MAX) {
        return false;
    }
    uint64_t bytes = msy_kind_bytes(type->kind);
    for (uint8_t i = 0; i < MESHSYNC_VECTOR_DIMS_MAX; i++) {
        bytes *= i < type->dims_count ? type->shape[i] : 1;
        if (i < type->dims_count ? bytes == 0 || bytes > MESHSYNC_VALUE_BYTES_MAX
                                 : type->shape[i] != 0) {
            return false;
        }
    }
    if (type->kind != MESHSYNC_KIND_DECIMAL) {
        return type->precision == 0 && type->scale == 0;
    }
    return type->precision >= 1 && type->precision <= MSY_DECIMAL_DIGITS_MAX &&
           type->scale <= type->precision;
}

/* Consumes `word` and the spaces around it, if it is next. */
static bool type_word(const char **at, const char *word)
{
    const char *start = *at + strspn(*at, " ");
    size_t len = strlen(word);
    if (strncmp(start, word, len) != 0) {
        return false;
    }
    *at = start + len + strspn(start + len, " ");
    return true;
}

static bool type_number(const char **at, uint32_t max, uint32_t *number)
{
    const char *start = *at;
    for (*number = 0; **at >= '0' && **at <= '9' && *number <= max; *at += 1) {
        *number = *number * 10 + (uint32_t)(**at - '0');
    }
    return *at != start && *number <= max;
}

static bool type_parse_item(const char **at, meshsync_type *type)
{
    size_t len = strspn(*at, "abcdefghijklmnopqrstuvwxyz_0123456789");
    for (int32_t kind = 1; kind <= MESHSYNC_KIND_DECIMAL && len > 0; kind++) {
        if (strlen(type_names[kind]) == len && memcmp(type_names[kind], *at, len) == 0) {
            type->kind = kind;
        }
    }
    *at += len;
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        uint32_t precision = 0;
        uint32_t scale = 0;
        bool parsed = type_word(at, "(") && type_number(at, UINT8_MAX, &precision) &&
                      type_word(at, ",") && type_number(at, UINT8_MAX, &scale);
        type->precision = (uint8_t)precision;
        type->scale = (uint8_t)scale;
        return parsed && type_word(at, ")");
    }
    if (!type_word(at, "[")) {
        return true;
    }
    do {
        if (type->dims_count == MESHSYNC_VECTOR_DIMS_MAX ||
            !type_number(at, MESHSYNC_VALUE_BYTES_MAX, &type->shape[type->dims_count++])) {
            return false;
        }
    } while (type_word(at, ","));
    return type_word(at, "]");
}

meshsync_status meshsync_type_parse(const char *text, meshsync_type *type, meshsync_error *error)
{
    if (text == NULL || type == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text and type must not be NULL");
    }
    meshsync_type parsed = {0};
    const char *at = text;
    while (parsed.lists <= MESHSYNC_LISTS_MAX && type_word(&at, "list[")) {
        parsed.lists += 1;
    }
    bool valid = type_parse_item(&at, &parsed);
    for (uint8_t i = 0; i < parsed.lists; i++) {
        valid = valid && type_word(&at, "]");
    }
    if (!valid || *at != '\0' || !msy_type_valid(&parsed)) {
        char shown[32];
        msy_text_escape(text, shown, sizeof shown);
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "'%s' is not a column type; use bool, i1, i2, i4, i8, u1, u2, u4, u8, f2, "
                        "f4, f8, str, bytes, json, time, time_ns, date, time_of_day, duration, "
                        "duration_ns, decimal(P,S), a vector such as f4[384], or list[TYPE]",
                        shown);
    }
    *type = parsed;
    return MESHSYNC_OK;
}

const char *meshsync_type_format(const meshsync_type *type, char *out)
{
    const size_t size = MESHSYNC_TYPE_TEXT_BYTES_MAX;
    if (out == NULL) {
        return "";
    }
    if (type == NULL || !kind_known(type->kind) || type->lists > MESHSYNC_LISTS_MAX ||
        type->dims_count > MESHSYNC_VECTOR_DIMS_MAX ||
        (type->dims_count > 0 && msy_kind_bytes(type->kind) == 0)) {
        (void)snprintf(out, size, "invalid");
        return out;
    }
    size_t len = (size_t)snprintf(out, size, "%.*s%s", 5 * type->lists, "list[list[list[",
                                  type_names[type->kind]);
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        len += (size_t)snprintf(out + len, size - len, "(%d,%d)", type->precision, type->scale);
    }
    for (uint8_t i = 0; i < type->dims_count; i++) {
        len += (size_t)snprintf(out + len, size - len, "%c%u", i == 0 ? '[' : ',',
                                (unsigned)type->shape[i]);
    }
    (void)snprintf(out + len, size - len, "%.*s", type->lists + (type->dims_count > 0), "]]]]");
    return out;
}

/* Returns the common kind of two different kinds, of which a < b, or NULL if there is none. */
static int32_t kind_widen(int32_t a, int32_t b)
{
    if (a == MESHSYNC_KIND_NULL) {
        return b;
    }
    if (msy_kind_is_integer(a) && msy_kind_is_integer(b)) {
        return b == MESHSYNC_KIND_U8 ? MESHSYNC_KIND_U8 : MESHSYNC_KIND_I8;
    }
    if (a != MESHSYNC_KIND_BOOL && msy_kind_is_float(b)) {
        return MESHSYNC_KIND_F8;
    }
    if ((b == MESHSYNC_KIND_JSON && a != MESHSYNC_KIND_BYTES) ||
        (a == MESHSYNC_KIND_TIME && b == MESHSYNC_KIND_TIME_NS) ||
        (a == MESHSYNC_KIND_DURATION && b == MESHSYNC_KIND_DURATION_NS) ||
        (msy_kind_is_integer(a) && b == MESHSYNC_KIND_DECIMAL)) {
        return b;
    }
    bool time = a == MESHSYNC_KIND_TIME || a == MESHSYNC_KIND_TIME_NS;
    return time && b == MESHSYNC_KIND_DATE ? a : MESHSYNC_KIND_NULL;
}

static void type_widen_decimal(const meshsync_type *a, const meshsync_type *b, meshsync_type *out)
{
    enum { INTEGER_DIGITS_MAX = 20 };
    int whole_a = msy_kind_is_integer(a->kind) ? INTEGER_DIGITS_MAX : a->precision - a->scale;
    int whole_b = msy_kind_is_integer(b->kind) ? INTEGER_DIGITS_MAX : b->precision - b->scale;
    out->scale = a->scale > b->scale ? a->scale : b->scale;
    int digits = (whole_a > whole_b ? whole_a : whole_b) + out->scale;
    out->precision = (uint8_t)(digits < MSY_DECIMAL_DIGITS_MAX ? digits : MSY_DECIMAL_DIGITS_MAX);
}

bool msy_type_widen(meshsync_type *type, const meshsync_type *other)
{
    if (msy_type_equal(type, other)) {
        return true;
    }
    /* Order the two so that `deep` has at least as many levels. */
    bool swap = type->lists + type->dims_count < other->lists + other->dims_count;
    const meshsync_type *deep = swap ? other : type;
    const meshsync_type *flat = swap ? type : other;
    int depth = deep->lists + deep->dims_count;
    bool level = depth == flat->lists + flat->dims_count;
    meshsync_type wide = *deep;
    if (deep->kind != flat->kind) {
        wide.kind = deep->kind < flat->kind ? kind_widen(deep->kind, flat->kind)
                                            : kind_widen(flat->kind, deep->kind);
        if (wide.kind == MESHSYNC_KIND_NULL) {
            return false;
        }
    }
    if (flat->kind == MESHSYNC_KIND_JSON) {
        wide = *flat;
    } else if (!level && flat->kind != MESHSYNC_KIND_NULL) {
        return false;
    } else if (flat->lists > deep->lists ||
               (level && memcmp(deep->shape, flat->shape, sizeof deep->shape) != 0)) {
        wide = (meshsync_type){.kind = wide.kind, .lists = (uint8_t)depth};
    }
    if (wide.kind == MESHSYNC_KIND_DECIMAL) {
        type_widen_decimal(deep, flat, &wide);
    }
    if (wide.lists > MESHSYNC_LISTS_MAX) {
        return false;
    }
    *type = wide;
    return true;
}

void msy_type_write(const meshsync_type *type, struct msy_buf *out)
{
    (void)msy_buf_append_u8(out, (uint8_t)type->kind);
    (void)msy_buf_append_u8(out, (uint8_t)(type->lists << 4 | type->dims_count));
    for (uint8_t i = 0; i < type->dims_count; i++) {
        (void)msy_buf_append_varint(out, type->shape[i]);
    }
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        (void)msy_buf_append_u8(out, type->precision);
        (void)msy_buf_append_u8(out, type->scale);
    }
}

bool msy_type_read(struct msy_cursor *cursor, meshsync_type *type)
{
    uint8_t kind = 0;
    uint8_t levels = 0;
    (void)msy_cursor_u8(cursor, &kind);
    (void)msy_cursor_u8(cursor, &levels);
    *type = (meshsync_type){.kind = kind, .lists = levels >> 4, .dims_count = levels & 15};
    for (uint8_t i = 0; i < type->dims_count && i < MESHSYNC_VECTOR_DIMS_MAX; i++) {
        uint64_t length = 0;
        (void)msy_cursor_varint(cursor, &length);
        type->shape[i] = length <= UINT32_MAX ? (uint32_t)length : 0;
    }
    if (kind == MESHSYNC_KIND_DECIMAL) {
        (void)msy_cursor_u8(cursor, &type->precision);
        (void)msy_cursor_u8(cursor, &type->scale);
    }
    return !cursor->failed && msy_type_valid(type);
}
