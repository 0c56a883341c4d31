/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the format strings and metadata of an Arrow schema, and chooses the types of new
 * columns. */
#include "base/error.h"
#include "table/arrow_input.h"
#include "table/name_index.h"

enum {
    SCHEMA_DEPTH_MAX = 24,      /* Bounds the recursion here and while values are read. */
    SCHEMA_FIELDS_MAX = 1 << 16 /* Counts nested fields too. */
};

struct schema_parser {
    struct msy_arena *arena;
    uint32_t fields;
    meshsync_error *error;
};

/* A format that ends in a colon is followed by parameters. */
static const struct schema_format {
    char text[5];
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
    /* Writers often derive the precision from the values, so later rows may need more digits. */
    field->type.precision = MSY_DECIMAL_DIGITS_MAX;
    field->type.scale = (uint8_t)(field->factor > 0 ? field->factor : 0);
    field->width = bits / 8;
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
        field->type.kind = known->kind == MESHSYNC_KIND_TIME_NS       ? MESHSYNC_KIND_TIME
                           : known->kind == MESHSYNC_KIND_DURATION_NS ? MESHSYNC_KIND_DURATION
                                                                      : known->kind;
        msy_cursor_init(&rest, msy_key_name(format + len));
        if (known->text[len - 1] != ':') {
            return format[len] == '\0';
        }
        if (field->form == MSY_ARROW_TICKS) {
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

/* Returns the value of a key. It is empty if the key is absent. */
static meshsync_bytes schema_metadata(const char *metadata, const char *key)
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
    field->flat = type;
    field->type = type;
    return msy_type_valid(&type) && msy_type_elements(&type) == (size_t)field->width;
}

/* Marks the strings of a field as JSON text. */
static void schema_mark_json(struct msy_arrow_field *field)
{
    field->type = msy_type_of(MESHSYNC_KIND_JSON);
    if ((field->form == MSY_ARROW_DICTIONARY || field->form == MSY_ARROW_RUNS) &&
        field->children != NULL) {
        schema_mark_json(&field->children[field->children_count - 1]);
    } else if (field->kind == MESHSYNC_KIND_STR) {
        field->kind = MESHSYNC_KIND_JSON;
    }
}

/* Applies an extension type. An unknown one is read as its storage type, as Arrow prescribes. */
static meshsync_status schema_extension(const char *metadata, struct msy_arrow_field *field,
                                        meshsync_error *error)
{
    const meshsync_bytes name = schema_metadata(metadata, MSY_ARROW_EXTENSION_KEY);
    if (msy_bytes_equal(name, msy_key_name("arrow.json"))) {
        schema_mark_json(field);
    } else if (msy_bytes_equal(name, msy_key_name("arrow.uuid")) &&
               field->form == MSY_ARROW_FIXED_BINARY && field->width == 16) {
        field->form = MSY_ARROW_UUID;
        field->kind = field->type.kind = MESHSYNC_KIND_STR;
    } else if (msy_bytes_equal(name, msy_key_name("arrow.bool8")) &&
               field->form == MSY_ARROW_NUMBER && field->width == 1) {
        field->kind = field->type.kind = MESHSYNC_KIND_BOOL;
    } else if (msy_bytes_equal(name, msy_key_name("pandas.period"))) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "periods would become plain numbers: convert them to times or text");
    } else if (msy_bytes_equal(name, msy_key_name("arrow.fixed_shape_tensor")) &&
               !schema_tensor(schema_metadata(metadata, "ARROW:extension:metadata"), field)) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "a tensor must hold numbers in row-major order, in 1 to %d dimensions",
                        MESHSYNC_VECTOR_DIMS_MAX);
    }
    return MESHSYNC_OK;
}

static meshsync_status schema_declared(const char *metadata, struct msy_arrow_field *field,
                                       meshsync_error *error)
{
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX] = "";
    const meshsync_bytes declared = schema_metadata(metadata, MSY_ARROW_TYPE_KEY);
    if (declared.len == 0) {
        return MESHSYNC_OK;
    }
    if (declared.len < sizeof text) {
        memcpy(text, declared.data, declared.len);
    }
    if (strcmp(text, "list[null]") == 0) {
        field->type = (meshsync_type){.kind = MESHSYNC_KIND_JSON, .lists = 1};
        field->valueless = true;
        return MESHSYNC_OK;
    }
    if (meshsync_type_parse(text, &field->type, NULL) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "its metadata \"" MSY_ARROW_TYPE_KEY "\" is not a type: remove it");
    }
    if (field->type.kind == MESHSYNC_KIND_JSON && field->type.lists == 0) {
        schema_mark_json(field);
    }
    return MESHSYNC_OK;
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
    field->json = item->type.lists == MESHSYNC_LISTS_MAX;
    field->type = item->type;
    field->valueless = item->valueless;
    field->type.lists += 1;
    if (item->form == MSY_ARROW_TICKS) {
        field->type.kind = item->kind; /* Lists keep nanoseconds. */
    }
    if (field->type.kind == MESHSYNC_KIND_NULL) { /* Later items may have any type. */
        field->type.kind = MESHSYNC_KIND_JSON;
    }
}

/* Returns true if JSON keeps both the values of a field and their kind. */
static bool schema_fits_json(const struct msy_arrow_field *field)
{
    bool fits = field->kind <= MESHSYNC_KIND_STR || field->kind == MESHSYNC_KIND_JSON;
    for (uint32_t i = 0; i < field->children_count && fits; i++) {
        fits = field->children[i].json || schema_fits_json(&field->children[i]);
    }
    return fits;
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

/* Derives a field's type from its children. */
static meshsync_status schema_combine(struct schema_parser *parser, struct msy_arrow_field *field)
{
    const struct msy_arrow_field *first = field->children;
    meshsync_status status = MESHSYNC_OK;
    const bool encoded = field->form == MSY_ARROW_RUNS || field->form == MSY_ARROW_DICTIONARY;
    if (first == NULL && (encoded || field->form == MSY_ARROW_MAP)) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID, "its schema lacks its children");
    }
    if (encoded) {
        const bool runs = field->form == MSY_ARROW_RUNS;
        field->type = first[runs ? 1 : 0].type;
        return !runs || (first->form == MSY_ARROW_NUMBER && msy_kind_is_integer(first->kind))
                   ? MESHSYNC_OK
                   : msy_fail(parser->error, MESHSYNC_E_INVALID, "its run ends are not integers");
    }
    if (field->form == MSY_ARROW_MAP) {
        const meshsync_type text = msy_type_of(MESHSYNC_KIND_STR);
        if (first->form != MSY_ARROW_STRUCT || first->children_count != 2 ||
            !msy_type_equal(&first->children[0].type, &text)) {
            return msy_fail(parser->error, MESHSYNC_E_TYPE,
                            "a map is stored as JSON, so its keys must be strings: convert them");
        }
        field->json = true;
    } else if (field->form == MSY_ARROW_STRUCT) {
        status = schema_names(parser, field);
        field->json = true;
    } else if (field->children_count == 1) {
        schema_list_type(field);
    }
    if (field->json) {
        field->type = msy_type_of(MESHSYNC_KIND_JSON);
    }
    return status != MESHSYNC_OK || !field->json || schema_fits_json(field)
               ? status
               : msy_fail(parser->error, MESHSYNC_E_TYPE,
                          "nested values are stored as JSON, which has no bytes, times or "
                          "decimals: give these their own columns, as pyarrow's flatten() and "
                          "polars' unnest() do");
}

/* Parses a field's own format, and allocates its children. */
static meshsync_status schema_enter(struct schema_parser *parser, const struct ArrowSchema *schema,
                                    struct msy_arrow_field *field)
{
    *field = (struct msy_arrow_field){.name = ""};
    if (schema == NULL || schema->format == NULL) {
        return msy_fail(parser->error, MESHSYNC_E_INVALID, "its Arrow schema is malformed");
    }
    field->name = schema->name != NULL ? schema->name : "";
    if (!schema_format(schema->format, field)) {
        char shown[32];
        msy_text_escape(schema->format, shown, sizeof shown);
        return msy_fail(parser->error, MESHSYNC_E_TYPE,
                        "no column type holds the Arrow format \"%s\": convert it or leave it out",
                        shown);
    }
    field->valueless = field->form == MSY_ARROW_NULL;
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
    if (count > SCHEMA_FIELDS_MAX - parser->fields) {
        return msy_fail(parser->error, MESHSYNC_E_LIMIT, "the input has more than %d fields",
                        SCHEMA_FIELDS_MAX);
    }
    parser->fields += (uint32_t)count;
    field->children_count = (uint32_t)count;
    field->children =
        (struct msy_arrow_field *)msy_arena_take(parser->arena, (size_t)count * sizeof *field);
    return field->children != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status schema_field(struct schema_parser *parser, const struct ArrowSchema *schema,
                                    uint32_t depth, struct msy_arrow_field *field)
{
    meshsync_status status = schema_enter(parser, schema, field);
    if (status == MESHSYNC_OK && depth == SCHEMA_DEPTH_MAX) {
        return msy_fail(parser->error, MESHSYNC_E_LIMIT, "it is nested more than %d levels deep",
                        SCHEMA_DEPTH_MAX);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < field->children_count; i++) {
        status = schema_field(parser,
                              schema->dictionary != NULL ? schema->dictionary : schema->children[i],
                              depth + 1, &field->children[i]);
    }
    status = status == MESHSYNC_OK ? schema_combine(parser, field) : status;
    return status == MESHSYNC_OK ? schema_extension(schema->metadata, field, parser->error)
                                 : status;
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
        struct msy_arrow_field *field = &root->children[i];
        status = schema_field(&parser, schema->children[i], 0, field);
        if (status == MESHSYNC_OK) {
            status = schema_declared(schema->children[i]->metadata, field, &inner);
        }
        if (status != MESHSYNC_OK) {
            char shown[48];
            msy_text_escape(field->name, shown, sizeof shown);
            return msy_fail(error, status, "column \"%s\": %s", shown, inner.message);
        }
    }
    status = status == MESHSYNC_OK ? schema_names(&parser, root) : status;
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "input: %s", inner.message);
}
