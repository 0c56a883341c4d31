/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the format strings and metadata of an Arrow schema, and chooses the types of new
 * columns. */
#include "base/date.h"
#include "base/error.h"
#include "table/arrow_input.h"
#include "table/type_members.h"

struct schema_parser {
    struct msy_arena *arena;
    uint32_t fields;
    meshsync_error *error;
};

/* A format that ends in a colon is followed by parameters. */
static const struct schema_format {
    char text[8];
    uint8_t form, kind, width;
    int32_t factor;
} schema_formats[] = {{"n", MSY_ARROW_NULL, MESHSYNC_KIND_NULL, 0, 0},
                      {"b", MSY_ARROW_BITS, MESHSYNC_KIND_BOOL, 0, 0},
                      {"c", MSY_ARROW_NUMBER, MESHSYNC_KIND_I1, 1, 0},
                      {"s", MSY_ARROW_NUMBER, MESHSYNC_KIND_I2, 2, 0},
                      {"i", MSY_ARROW_NUMBER, MESHSYNC_KIND_I4, 4, 0},
                      {"l", MSY_ARROW_NUMBER, MESHSYNC_KIND_I8, 8, 0},
                      {"C", MSY_ARROW_NUMBER, MESHSYNC_KIND_U1, 1, 0},
                      {"S", MSY_ARROW_NUMBER, MESHSYNC_KIND_U2, 2, 0},
                      {"I", MSY_ARROW_NUMBER, MESHSYNC_KIND_U4, 4, 0},
                      {"L", MSY_ARROW_NUMBER, MESHSYNC_KIND_U8, 8, 0},
                      {"e", MSY_ARROW_NUMBER, MESHSYNC_KIND_F2, 2, 0},
                      {"f", MSY_ARROW_NUMBER, MESHSYNC_KIND_F4, 4, 0},
                      {"g", MSY_ARROW_NUMBER, MESHSYNC_KIND_F8, 8, 0},
                      {"u", MSY_ARROW_BINARY, MESHSYNC_KIND_STR, 4, 0},
                      {"U", MSY_ARROW_BINARY, MESHSYNC_KIND_STR, 8, 0},
                      {"z", MSY_ARROW_BINARY, MESHSYNC_KIND_BYTES, 4, 0},
                      {"Z", MSY_ARROW_BINARY, MESHSYNC_KIND_BYTES, 8, 0},
                      {"vu", MSY_ARROW_BINARY_VIEW, MESHSYNC_KIND_STR, 16, 0},
                      {"vz", MSY_ARROW_BINARY_VIEW, MESHSYNC_KIND_BYTES, 16, 0},
                      {"w:", MSY_ARROW_FIXED_BINARY, MESHSYNC_KIND_BYTES, 0, 0},
                      {"d:", MSY_ARROW_DECIMAL, MESHSYNC_KIND_DECIMAL, 16, 0},
                      {"_pli128", MSY_ARROW_DECIMAL, MESHSYNC_KIND_DECIMAL, 16, 0},
                      {"tdD", MSY_ARROW_TICKS, MESHSYNC_KIND_DATE, 4, 1},
                      {"tdm", MSY_ARROW_TICKS, MESHSYNC_KIND_DATE, 8, -86400000},
                      {"tts", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME_OF_DAY, 4, 1000000},
                      {"ttm", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME_OF_DAY, 4, 1000},
                      {"ttu", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME_OF_DAY, 8, 1},
                      {"ttn", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME_OF_DAY, 8, -1000},
                      {"tss:", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME, 8, 1000000},
                      {"tsm:", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME, 8, 1000},
                      {"tsu:", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME, 8, 1},
                      {"tsn:", MSY_ARROW_TICKS, MESHSYNC_KIND_TIME_NS, 8, 1},
                      {"tDs", MSY_ARROW_TICKS, MESHSYNC_KIND_DURATION, 8, 1000000},
                      {"tDm", MSY_ARROW_TICKS, MESHSYNC_KIND_DURATION, 8, 1000},
                      {"tDu", MSY_ARROW_TICKS, MESHSYNC_KIND_DURATION, 8, 1},
                      {"tDn", MSY_ARROW_TICKS, MESHSYNC_KIND_DURATION_NS, 8, 1},
                      {"tiD", MSY_ARROW_INTERVAL, MESHSYNC_KIND_DURATION, 8, 0},
                      {"tin", MSY_ARROW_INTERVAL, MESHSYNC_KIND_DURATION, 16, 0},
                      {"+l", MSY_ARROW_LIST, MESHSYNC_KIND_NULL, 4, 0},
                      {"+L", MSY_ARROW_LIST, MESHSYNC_KIND_NULL, 8, 0},
                      {"+vl", MSY_ARROW_LIST_VIEW, MESHSYNC_KIND_NULL, 4, 0},
                      {"+vL", MSY_ARROW_LIST_VIEW, MESHSYNC_KIND_NULL, 8, 0},
                      {"+w:", MSY_ARROW_FIXED_LIST, MESHSYNC_KIND_NULL, 0, 0},
                      {"+m", MSY_ARROW_MAP, MESHSYNC_KIND_NULL, 4, 0},
                      {"+s", MSY_ARROW_STRUCT, MESHSYNC_KIND_NULL, 0, 0},
                      {"+r", MSY_ARROW_RUNS, MESHSYNC_KIND_NULL, 0, 0}};

/* ---- Format strings ---- */

/* Skips spaces and then consumes the character, if it is next. */
static bool schema_accept(struct msy_cursor *text, char wanted)
{
    while (msy_cursor_left(text) > 0 && *text->at == ' ') {
        text->at += 1;
    }
    const bool found = msy_cursor_left(text) > 0 && *text->at == (uint8_t)wanted;
    if (found) {
        text->at += 1;
    }
    return found;
}

/* Reads a decimal number that fits in 32 bits. */
static bool schema_number(struct msy_cursor *text, int64_t *number)
{
    const bool negative = schema_accept(text, '-');
    const uint8_t *start = text->at;
    *number = 0;
    while (msy_cursor_left(text) > 0 && *text->at >= '0' && *text->at <= '9' &&
           *number <= INT32_MAX) {
        *number = *number * 10 + (*text->at++ - '0');
    }
    const bool good = text->at != start && *number <= INT32_MAX;
    *number = negative ? -*number : *number;
    return good;
}

static bool schema_decimal(struct msy_cursor *text, struct msy_arrow_field *field)
{
    int64_t digits = 0;
    int64_t bits = 128;
    if (!schema_number(text, &digits) || !schema_accept(text, ',') ||
        !schema_number(text, &field->factor) ||
        (schema_accept(text, ',') && !schema_number(text, &bits)) || digits < 1 ||
        field->factor > MSY_DECIMAL_DIGITS_MAX || field->factor < -MSY_DECIMAL_DIGITS_MAX) {
        return false;
    }
    field->type.scale = (uint8_t)(field->factor > 0 ? field->factor : 0);
    field->width = bits / 8;
    field->inexact = field->factor < 0 || field->factor > digits ||
                     digits > (bits == 32   ? 9
                               : bits == 64 ? 18
                                            : MSY_DECIMAL_DIGITS_MAX);
    field->type.precision = field->inexact ? MSY_DECIMAL_DIGITS_MAX : (uint8_t)digits;
    return bits == 32 || bits == 64 || bits == 128 || bits == 256;
}

static bool schema_format(const char *format, struct msy_arrow_field *field)
{
    for (size_t i = 0; i < sizeof schema_formats / sizeof schema_formats[0]; i++) {
        const struct schema_format *known = &schema_formats[i];
        const size_t len = strlen(known->text);
        struct msy_cursor rest;
        if (strncmp(format, known->text, len) != 0) {
            continue;
        }
        field->form = (enum msy_arrow_form)known->form;
        field->kind = known->kind;
        field->width = known->width;
        field->factor = known->factor;
        field->type.kind = known->kind;
        msy_cursor_init(&rest, msy_key_name(format + len));
        if (known->text[len - 1] != ':') {
            field->inexact = field->form == MSY_ARROW_DECIMAL; /* The 128-bit integers of polars. */
            field->type.precision = field->inexact ? MSY_DECIMAL_DIGITS_MAX : 0;
            return format[len] == '\0';
        }
        if (field->form == MSY_ARROW_TICKS) {
            if (format[len] == '\0') {
                field->kind = field->type.kind = known->kind == MESHSYNC_KIND_TIME
                                                     ? MESHSYNC_KIND_LOCAL_TIME
                                                     : MESHSYNC_KIND_LOCAL_TIME_NS;
            }
            field->zoned = !msy_zone_is_utc(format + len);
            return true; /* The time zone does not affect the values, which are in UTC. */
        }
        return (field->form == MSY_ARROW_DECIMAL
                    ? schema_decimal(&rest, field)
                    : schema_number(&rest, &field->width) && field->width >= 0) &&
               msy_cursor_left(&rest) == 0;
    }
    return false;
}

/* ---- Metadata ---- */

size_t msy_arrow_metadata_bytes(const char *metadata, size_t max)
{
    int32_t count = -1;
    size_t at = sizeof count;
    if (metadata != NULL && max >= at) {
        memcpy(&count, metadata, sizeof count);
    }
    for (int64_t i = 0; i < 2 * (int64_t)count; i++) {
        int32_t len = -1;
        if (max - at >= sizeof len) {
            memcpy(&len, metadata + at, sizeof len);
        }
        if (len < 0 || (size_t)len > max - at - sizeof len) {
            return 0;
        }
        at += sizeof len + (size_t)len;
    }
    return count >= 0 ? at : 0;
}

meshsync_bytes msy_arrow_metadata_value(const char *metadata, const char *key)
{
    int32_t count = 0;
    if (metadata != NULL) {
        memcpy(&count, metadata, sizeof count);
        metadata += sizeof count;
    }
    for (int32_t i = 0; i < count; i++) {
        meshsync_bytes pair[2];
        for (size_t k = 0; k < 2; k++) {
            int32_t len = 0;
            memcpy(&len, metadata, sizeof len);
            if (len < 0) {
                return msy_bytes(NULL, 0);
            }
            pair[k] = msy_bytes(metadata + sizeof len, (size_t)len);
            metadata += sizeof len + (size_t)len;
        }
        if (msy_bytes_equal(pair[0], msy_key_name(key))) {
            return pair[1];
        }
    }
    return msy_bytes(NULL, 0);
}

/* Reads a member of a JSON object that is an array of at most MESHSYNC_VECTOR_DIMS_MAX numbers.
 * Returns their count, 0 if there is no such array, or -1 if it has another form. */
static int schema_json_numbers(meshsync_bytes json, const char *quoted_name, int64_t *numbers)
{
    const size_t len = strlen(quoted_name);
    for (size_t at = 0; at + len <= json.len; at++) {
        struct msy_cursor text;
        int count = 0;
        msy_cursor_init(&text, msy_bytes(json.data + at + len, json.len - at - len));
        if (memcmp(json.data + at, quoted_name, len) != 0 || !schema_accept(&text, ':') ||
            !schema_accept(&text, '[')) {
            continue;
        }
        do {
            if (count == MESHSYNC_VECTOR_DIMS_MAX || !schema_number(&text, &numbers[count++])) {
                return -1;
            }
        } while (schema_accept(&text, ','));
        return schema_accept(&text, ']') ? count : -1;
    }
    return 0;
}

static bool schema_tensor(meshsync_bytes json, struct msy_arrow_field *field)
{
    int64_t shape[MESHSYNC_VECTOR_DIMS_MAX];
    int64_t order[MESHSYNC_VECTOR_DIMS_MAX];
    const int dims = schema_json_numbers(json, "\"shape\"", shape);
    const int permuted = schema_json_numbers(json, "\"permutation\"", order);
    meshsync_type type = {.kind = field->flat.kind, .dims_count = (uint8_t)dims};
    if (field->flat.dims_count != 1 || dims < 1 || (permuted != 0 && permuted != dims)) {
        return false;
    }
    for (int i = 0; i < dims; i++) {
        if (shape[i] < 1 || (permuted > 0 && order[i] != i)) {
            return false;
        }
        type.shape[i] = (uint32_t)shape[i];
    }
    if (!msy_type_valid(&type) || msy_type_elements(&type) != (size_t)field->width) {
        return false;
    }
    field->flat = field->own = field->type = type;
    return true;
}

/* No column has the null type, so a nested one is stored as text that is always missing. */
static meshsync_type schema_child_type(const struct msy_arrow_field *child)
{
    return child->form == MSY_ARROW_NULL ? msy_type_of(MESHSYNC_KIND_STR) : child->own;
}

/* Marks the strings of a field as JSON text. */
static void schema_mark_json(struct msy_arrow_field *field)
{
    field->type = msy_type_of(MESHSYNC_KIND_JSON);
    if ((field->form == MSY_ARROW_DICTIONARY || field->form == MSY_ARROW_RUNS) &&
        field->children != NULL) {
        schema_mark_json(&field->children[field->children_count - 1]);
        field->own = schema_child_type(&field->children[field->children_count - 1]);
    } else if (field->kind == MESHSYNC_KIND_STR) {
        field->kind = field->own.kind = MESHSYNC_KIND_JSON;
    }
    field->converts = true;
}

/* Applies an extension type. An unknown one is read as its storage type, as Arrow prescribes. */
static void schema_extension(const char *metadata, struct msy_arrow_field *field)
{
    const meshsync_bytes name = msy_arrow_metadata_value(metadata, MSY_ARROW_EXTENSION_KEY);
    if (msy_bytes_equal(name, msy_key_name("arrow.json"))) {
        schema_mark_json(field);
    } else if (msy_bytes_equal(name, msy_key_name("arrow.uuid")) &&
               field->form == MSY_ARROW_FIXED_BINARY && field->width == 16) {
        field->form = MSY_ARROW_UUID;
        field->own.kind = field->kind = field->type.kind = MESHSYNC_KIND_STR;
    } else if (msy_bytes_equal(name, msy_key_name("arrow.bool8")) &&
               field->form == MSY_ARROW_NUMBER && field->width == 1) {
        field->own.kind = field->kind = field->type.kind = MESHSYNC_KIND_BOOL;
    } else if (msy_bytes_equal(name, msy_key_name("arrow.fixed_shape_tensor"))) {
        field->opaque =
            !schema_tensor(msy_arrow_metadata_value(metadata, "ARROW:extension:metadata"), field);
    } else {
        field->opaque = msy_bytes_equal(name, msy_key_name("pandas.period"));
    }
}

/* Gets the type in a column's metadata. It is all zeros if there is none. */
static meshsync_status schema_declared(struct schema_parser *parser, const char *metadata,
                                       meshsync_type *type)
{
    const meshsync_bytes declared = msy_arrow_metadata_value(metadata, MSY_ARROW_TYPE_KEY);
    *type = (meshsync_type){.lists = msy_bytes_equal(declared, msy_key_name("list[null]"))};
    if (declared.len == 0 || type->lists > 0) {
        return MESHSYNC_OK;
    }
    const char *text = msy_arena_text(parser->arena, declared);
    const meshsync_status status =
        text != NULL ? meshsync_type_parse(text, type, NULL) : MESHSYNC_E_NO_MEMORY;
    return status != MESHSYNC_E_INVALID
               ? status
               : msy_fail(parser->error, status,
                          "its metadata \"" MSY_ARROW_TYPE_KEY "\" is not a type: remove it");
}

/* ---- Nested types ---- */

static void schema_list_type(struct msy_arrow_field *field)
{
    const struct msy_arrow_field *item = &field->children[0];
    const bool number = item->form == MSY_ARROW_NUMBER || item->form == MSY_ARROW_BITS;
    if (field->form == MSY_ARROW_FIXED_LIST && field->width > 0 &&
        (number ||
         (item->flat.dims_count > 0 && item->flat.dims_count < MESHSYNC_VECTOR_DIMS_MAX))) {
        meshsync_type vector = number ? msy_type_of((meshsync_kind)item->kind) : item->flat;
        memmove(vector.shape + 1, vector.shape, vector.dims_count * sizeof *vector.shape);
        vector.shape[0] = (uint32_t)field->width;
        vector.dims_count += 1;
        if (msy_type_valid(&vector)) {
            field->flat = field->type = vector;
            return;
        }
    }
    field->type = schema_child_type(item);
    field->type.lists += 1;
    field->valueless = item->valueless;
}

static meshsync_status schema_names(struct schema_parser *parser,
                                    const struct msy_arrow_field *field)
{
    struct msy_name_index names = {.count = 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < field->children_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes name = msy_key_name(field->children[i].name);
        char shown[64];
        status = msy_utf8_valid(name) ? msy_name_index_add(&names, parser->arena->alloc, name, i)
                                      : MESHSYNC_E_EXISTS;
        if (status == MESHSYNC_E_EXISTS) {
            msy_text_escape(field->children[i].name, shown, sizeof shown);
            status = msy_fail(parser->error, MESHSYNC_E_INVALID,
                              "the name \"%s\" is repeated or is not UTF-8: rename it", shown);
        }
    }
    msy_name_index_fini(&names, parser->arena->alloc);
    return status;
}

/* Gives a struct or a map the type whose members are the children of `parent`. */
static meshsync_status schema_members(struct schema_parser *parser,
                                      const struct msy_arrow_field *parent, int32_t kind,
                                      meshsync_type *type)
{
    struct msy_members_draft draft;
    msy_members_begin(&draft, kind);
    for (uint32_t i = 0; parent->form == MSY_ARROW_STRUCT && i < parent->children_count; i++) {
        const meshsync_type member = schema_child_type(&parent->children[i]);
        msy_members_add(&draft, msy_key_name(parent->children[i].name), &member);
    }
    const meshsync_status status = msy_members_end(&draft, MESHSYNC_OK, type);
    return status != MESHSYNC_E_INVALID
               ? status
               : msy_fail(parser->error, MESHSYNC_E_TYPE,
                          "it is nested more than %d levels deep, has a struct of more than %d "
                          "members, or has a map with JSON keys: flatten it",
                          MESHSYNC_DEPTH_MAX, MESHSYNC_FIELDS_MAX);
}

/* Notes how a field and its children differ from the type that holds their values. */
static void schema_compare(struct msy_arrow_field *field)
{
    const enum msy_arrow_form form = field->form;
    field->converts |= form == MSY_ARROW_DECIMAL || form == MSY_ARROW_INTERVAL;
    field->has_text = field->kind == MESHSYNC_KIND_STR;
    field->narrow = field->zoned || form == MSY_ARROW_NULL || form == MSY_ARROW_FIXED_BINARY ||
                    form == MSY_ARROW_UUID || form == MSY_ARROW_DICTIONARY ||
                    (form == MSY_ARROW_TICKS && field->factor > 1) ||
                    (form == MSY_ARROW_FIXED_LIST && field->flat.dims_count == 0);
    field->inexact |= form == MSY_ARROW_INTERVAL || form == MSY_ARROW_RUNS;
    /* A missing value takes as much memory as a present one. */
    const bool fixed = form == MSY_ARROW_FIXED_LIST || form == MSY_ARROW_FIXED_BINARY;
    int64_t each = form != MSY_ARROW_FIXED_LIST && form != MSY_ARROW_STRUCT;
    for (uint32_t i = 0, count = each == 0 ? field->children_count : 0; i < count; i++) {
        each += field->children[i].least_items;
    }
    field->least_items = (each > 0 ? each : 1) * (fixed ? field->width : 1);
    if (field->least_items > MESHSYNC_VALUE_BYTES_MAX) {
        field->least_items = MESHSYNC_VALUE_BYTES_MAX;
        field->inexact = true;
    }
    for (uint32_t i = 0; i < field->children_count && field->flat.dims_count == 0; i++) {
        const struct msy_arrow_field *child = &field->children[i];
        field->converts |= child->converts;
        field->narrow |= child->narrow || child->required;
        field->inexact |= child->inexact;
        field->opaque |= child->opaque;
        field->has_text |= child->has_text;
    }
}

/* Derives a field's type from its children. */
static meshsync_status schema_combine(struct schema_parser *parser, struct msy_arrow_field *field)
{
    const struct msy_arrow_field *first = field->children;
    meshsync_status status = MESHSYNC_OK;
    const bool encoded = field->form == MSY_ARROW_RUNS || field->form == MSY_ARROW_DICTIONARY;
    if (first == NULL) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID, "its schema lacks its children");
    }
    if (encoded) {
        const bool runs = field->form == MSY_ARROW_RUNS;
        field->type = schema_child_type(&first[runs]);
        return !runs || (first->form == MSY_ARROW_NUMBER && msy_kind_is_integer(first->kind))
                   ? MESHSYNC_OK
                   : msy_fail(parser->error, MESHSYNC_E_INVALID, "its run ends are not integers");
    }
    if (field->form == MSY_ARROW_MAP) {
        return schema_members(parser, first, MESHSYNC_KIND_MAP, &field->type);
    }
    if (field->form == MSY_ARROW_STRUCT) {
        status = schema_names(parser, field);
        return status == MESHSYNC_OK
                   ? schema_members(parser, field, MESHSYNC_KIND_STRUCT, &field->type)
                   : status;
    }
    if (field->children_count == 1) {
        schema_list_type(field);
    }
    return MESHSYNC_OK;
}

/* Parses a field's own format, and allocates its children. */
static meshsync_status schema_enter(struct schema_parser *parser, const struct ArrowSchema *schema,
                                    struct msy_arrow_field *field)
{
    *field = (struct msy_arrow_field){.name = "", .schema = schema};
    if (schema == NULL || schema->format == NULL) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID, "its Arrow schema is malformed");
    }
    field->name = schema->name != NULL ? schema->name : "";
    field->required = (schema->flags & ARROW_FLAG_NULLABLE) == 0;
    if (!schema_format(schema->format, field)) {
        char shown[32];
        msy_text_escape(schema->format, shown, sizeof shown);
        return msy_fail(parser->error, MESHSYNC_E_TYPE,
                        "no column type holds the Arrow format \"%s\": convert it or leave it out",
                        shown);
    }
    field->valueless = field->form == MSY_ARROW_NULL;
    field->required = field->required && !field->valueless;
    int64_t count = field->form == MSY_ARROW_STRUCT ? schema->n_children
                    : field->form == MSY_ARROW_RUNS ? 2
                    : field->form >= MSY_ARROW_LIST ? 1
                                                    : 0;
    if (count != schema->n_children || count < 0 || (count > 0 && schema->children == NULL) ||
        (schema->dictionary != NULL && !msy_kind_is_integer(field->kind))) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID, "its Arrow schema is malformed");
    }
    if (schema->dictionary != NULL) {
        field->form = MSY_ARROW_DICTIONARY;
        count = 1;
    }
    if (count > MSY_ARROW_FIELDS_MAX - parser->fields) {
        return msy_fail(parser->error, MESHSYNC_E_LIMIT, "the input has more than %d fields",
                        MSY_ARROW_FIELDS_MAX);
    }
    parser->fields += (uint32_t)count;
    field->children_count = (uint32_t)count;
    field->children =
        (struct msy_arrow_field *)msy_arena_take(parser->arena, (size_t)count * sizeof *field);
    return field->children != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status schema_too_deep(struct schema_parser *parser)
{
    return msy_fail(parser->error, MESHSYNC_E_LIMIT, "it is nested more than %d levels deep",
                    MESHSYNC_DEPTH_MAX);
}

static meshsync_status schema_field(struct schema_parser *parser, const struct ArrowSchema *schema,
                                    uint32_t depth, struct msy_arrow_field *field)
{
    meshsync_status status = schema_enter(parser, schema, field);
    if (schema == NULL) {
        return MESHSYNC_E_INVALID;
    }
    if (status == MESHSYNC_OK && depth == MSY_ARROW_EXACT_DEPTH_MAX) {
        return schema_too_deep(parser);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < field->children_count; i++) {
        status = schema_field(parser,
                              schema->dictionary != NULL ? schema->dictionary : schema->children[i],
                              depth + 1, &field->children[i]);
    }
    status = status == MESHSYNC_OK ? schema_combine(parser, field) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    field->own = field->type;
    if (msy_type_depth(&field->own) > MESHSYNC_DEPTH_MAX) {
        return schema_too_deep(parser);
    }
    schema_extension(schema->metadata, field);
    schema_compare(field);
    return status;
}

static meshsync_status schema_column(struct schema_parser *parser, const struct ArrowSchema *schema,
                                     struct msy_arrow_field *field)
{
    meshsync_type declared;
    meshsync_status status =
        schema_declared(parser, schema != NULL ? schema->metadata : NULL, &declared);
    status = status == MESHSYNC_OK ? schema_field(parser, schema, 0, field) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (declared.kind == MESHSYNC_KIND_JSON && declared.lists == 0) {
        schema_mark_json(field);
    } else if (declared.kind != MESHSYNC_KIND_NULL) {
        field->type = declared;
    } else if (declared.lists > 0) {
        field->type = (meshsync_type){.kind = MESHSYNC_KIND_JSON, .lists = 1};
        field->valueless = true;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_arrow_parse(const struct ArrowSchema *schema, struct msy_arena *arena,
                                struct msy_arrow_field *root, meshsync_error *error)
{
    meshsync_error inner = {.message = "out of memory"};
    struct schema_parser parser = {.arena = arena, .error = &inner};
    meshsync_status status = schema_enter(&parser, schema, root);
    if (status == MESHSYNC_OK && root->form != MSY_ARROW_STRUCT) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the input is a single array: pass a struct of named columns");
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < root->children_count; i++) {
        const struct ArrowSchema *child = schema->children[i];
        const char *name = child != NULL && child->name != NULL ? child->name : "";
        status = schema_column(&parser, child, &root->children[i]);
        if (status != MESHSYNC_OK) {
            char shown[48];
            msy_text_escape(name, shown, sizeof shown);
            return msy_fail_from(error, status, &inner, "column \"%s\": %s", shown, inner.message);
        }
    }
    status = status == MESHSYNC_OK ? schema_names(&parser, root) : status;
    return status == MESHSYNC_OK ? status
                                 : msy_fail_from(error, status, &inner, "input: %s", inner.message);
}
