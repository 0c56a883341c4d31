/* SPDX-License-Identifier: Apache-2.0 */
/* Converts numeric array values and row values to and from JSON. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "reader/json_buffer.h"
#include "values/values.h"

static const char array_no_memory[] = "out of memory";

/* ---- Elements ---- */

/* Parameters of a 16-bit floating-point format. */
struct half_form {
    int mantissa_bits;
    int bias;
    uint32_t infinite; /* Bit pattern of infinity. */
};

static const struct half_form half_f2 = {10, 15, 0x7c00};
static const struct half_form half_bf16 = {7, 127, 0x7f80};

static double half_read(uint32_t bits, const struct half_form *form)
{
    const uint32_t one = 1u << form->mantissa_bits;
    const uint32_t size = bits & 0x7fffu;
    const uint32_t exponent = size / one;
    double real = size > form->infinite ? (double)NAN : (double)INFINITY;
    if (size < form->infinite) {
        real = ldexp((double)(size % one + (exponent > 0 ? one : 0)),
                     (int)(exponent > 0 ? exponent : 1) - form->bias - form->mantissa_bits);
    }
    return (bits & 0x8000u) != 0 ? -real : real;
}

/* Converts to a 16-bit float, rounding to nearest with ties to even. */
static uint32_t half_write(double real, const struct half_form *form)
{
    const uint32_t sign = signbit(real) != 0 ? 0x8000u : 0;
    int exponent = 0;
    if (isnan(real)) {
        return form->infinite + (1u << (form->mantissa_bits - 1));
    }
    if (isinf(real)) {
        return sign | form->infinite;
    }
    (void)frexp(real, &exponent);
    exponent = real == 0 || exponent - 1 < 1 - form->bias ? 1 - form->bias : exponent - 1;
    if (exponent > form->bias) {
        return sign | form->infinite;
    }
    /* The implicit leading bit of a normal number carries into the exponent field. */
    const double mantissa = nearbyint(ldexp(fabs(real), form->mantissa_bits - exponent));
    return sign |
           ((uint32_t)mantissa + ((uint32_t)(exponent + form->bias - 1) << form->mantissa_bits));
}

static uint64_t element_bits(const uint8_t *at, uint32_t bytes)
{
    uint64_t bits = 0;
    for (uint32_t i = 0; i < bytes; i++) {
        bits |= (uint64_t)at[i] << (8 * i);
    }
    return bits;
}

static json_t *element_real(double real)
{
    const meshsync_value value = {.real = real, .type = MESHSYNC_VALUE_FLOAT};
    const char *type = NULL;
    return json_of_value(&value, &type);
}

static json_t *element_to_json(const uint8_t *at, int32_t dtype)
{
    const uint32_t bytes = meshsync_dtype_bytes(dtype);
    const uint64_t bits = element_bits(at, bytes);
    float single = 0;
    double real = 0;
    const uint32_t low = (uint32_t)bits;
    switch ((meshsync_dtype)dtype) {
    case MESHSYNC_DTYPE_BOOL: return json_boolean(bits != 0);
    case MESHSYNC_DTYPE_I1: return json_integer((int8_t)bits);
    case MESHSYNC_DTYPE_I2: return json_integer((int16_t)bits);
    case MESHSYNC_DTYPE_I4: return json_integer((int32_t)bits);
    case MESHSYNC_DTYPE_I8: return json_of_i64((int64_t)bits);
    case MESHSYNC_DTYPE_U1:
    case MESHSYNC_DTYPE_U2:
    case MESHSYNC_DTYPE_U4:
    case MESHSYNC_DTYPE_U8: return json_of_u64(bits);
    case MESHSYNC_DTYPE_F2: return element_real(half_read(low, &half_f2));
    case MESHSYNC_DTYPE_BF16: return element_real(half_read(low, &half_bf16));
    case MESHSYNC_DTYPE_F4: memcpy(&single, &low, sizeof single); return element_real(single);
    case MESHSYNC_DTYPE_F8: memcpy(&real, &bits, sizeof real); return element_real(real);
    }
    return NULL;
}

/* Parses an integer element. Integers beyond 2^53 may be given as strings. */
static bool element_whole(const json_t *json, bool is_signed, uint32_t bytes, uint64_t *bits)
{
    struct owned_value owned;
    const char *text = json_is_text(json) ? json_string_value(json) : json_number_text(json);
    if (!is_signed && text != NULL) {
        char *end = NULL;
        *bits = strtoull(text, &end, 10);
        return bytes == 8 && *text >= '0' && *text <= '9' && *end == '\0' &&
               (*bits != UINT64_MAX || strcmp(text, "18446744073709551615") == 0);
    }
    bool good = value_from_json(json, "int", &owned) == NULL;
    const int64_t number = owned.value.integer;
    owned_value_fini(&owned);
    const int64_t half = bytes == 8 ? INT64_MAX : (INT64_C(1) << (8 * bytes - 1)) - 1;
    *bits = (uint64_t)number;
    if (is_signed) {
        return good && number <= half && number >= -half - 1;
    }
    return good && number >= 0 && (bytes == 8 || number <= 2 * half + 1);
}

static bool element_from_json(const json_t *json, int32_t dtype, uint8_t *at)
{
    const uint32_t bytes = meshsync_dtype_bytes(dtype);
    struct owned_value owned = {.memory = NULL};
    uint64_t bits = 0;
    bool good = true;
    if (dtype == MESHSYNC_DTYPE_BOOL) {
        good = json_is_boolean(json);
        bits = json_is_true(json) ? 1 : 0;
    } else if (dtype < MESHSYNC_DTYPE_F2) {
        good = element_whole(json, dtype < MESHSYNC_DTYPE_U1, bytes, &bits);
    } else {
        good = value_from_json(json, "float", &owned) == NULL;
        const double real = owned.value.real;
        const float single = (float)real;
        uint32_t low = 0;
        memcpy(&low, &single, sizeof low);
        memcpy(&bits, &real, sizeof bits);
        bits = dtype == MESHSYNC_DTYPE_F4     ? low
               : dtype == MESHSYNC_DTYPE_F2   ? half_write(real, &half_f2)
               : dtype == MESHSYNC_DTYPE_BF16 ? half_write(real, &half_bf16)
                                              : bits;
        owned_value_fini(&owned);
    }
    for (uint32_t i = 0; i < bytes; i++) {
        at[i] = (uint8_t)(bits >> (8 * i));
    }
    return good;
}

/* ---- Arrays ---- */

/* Returns the elements as verbatim text, because a tree takes 40 bytes for each. */
static json_t *array_elements_text(const meshsync_array *array)
{
    struct json_buffer text = {.data = NULL};
    for (size_t at = 0; at < array->data.len; at += meshsync_dtype_bytes(array->dtype)) {
        json_buffer_text(&text, at == 0 ? "[" : ",");
        json_buffer_take(&text, element_to_json(array->data.data + at, array->dtype));
    }
    json_buffer_text(&text, "]");
    json_t *json = text.failed ? NULL : json_verbatim(text.data, text.len);
    free(text.data);
    return json;
}

json_t *json_of_array(const meshsync_value *value)
{
    meshsync_array array = {.size = sizeof array};
    if (meshsync_array_read(value, &array, NULL) != MESHSYNC_OK) {
        return NULL;
    }
    json_t *object = json_object();
    const bool large = array.data.len > JSON_TREE_BYTES_MAX;
    json_t *elements = large ? array_elements_text(&array) : json_array();
    json_t *shape = json_array();
    const uint32_t bytes = meshsync_dtype_bytes(array.dtype);
    bool good = true;
    for (size_t at = 0; good && !large && at < array.data.len; at += bytes) {
        good = json_array_append_new(elements,
                                     element_to_json(array.data.data + at, array.dtype)) == 0;
    }
    for (uint32_t i = 0; good && i < array.dims_count; i++) {
        good = json_array_append_new(shape, json_of_u64(array.shape[i])) == 0;
    }
    good = json_put(object, "array", elements) && good;
    good = json_put(object, "dtype", json_string(meshsync_dtype_name(array.dtype))) && good;
    good = json_put(object, "shape", shape) && good;
    if (!good) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static const char *array_shape(const json_t *json, const json_t *shape, meshsync_array *array)
{
    const json_t *dtype = json_object_get(json, "dtype");
    const char *name = json_is_text(dtype) ? json_string_value(dtype) : "";
    for (array->dtype = 1; meshsync_dtype_name(array->dtype) != NULL; array->dtype++) {
        if (strcmp(meshsync_dtype_name(array->dtype), name) == 0) {
            break;
        }
    }
    if (meshsync_dtype_name(array->dtype) == NULL) {
        return "has no \"dtype\" such as \"f4\"";
    }
    if (!json_is_array(shape) || json_array_size(shape) > MESHSYNC_ARRAY_DIMS_MAX) {
        return "has no \"shape\" of at most 16 dimensions";
    }
    array->dims_count = (uint32_t)json_array_size(shape);
    for (uint32_t i = 0; i < array->dims_count; i++) {
        if (!element_whole(json_array_get(shape, i), false, 8, &array->shape[i])) {
            return "has a dimension that is not a whole number";
        }
    }
    return NULL;
}

const char *value_of_array(const json_t *json, struct owned_value *out)
{
    meshsync_array array = {.size = sizeof array};
    struct json_cursor elements;
    if (!json_cursor_init(&elements, json_object_get(json, "array"))) {
        return "must be {\"array\":[...],\"dtype\":\"f4\",\"shape\":[...]}";
    }
    json_t *shape = json_expand(json_object_get(json, "shape"));
    const char *problem = array_shape(json, shape, &array);
    json_decref(shape);
    if (problem != NULL) {
        return problem;
    }
    const uint32_t bytes = meshsync_dtype_bytes(array.dtype);
    const size_t count = elements.count;
    if (count * bytes > MESHSYNC_VALUE_BYTES_MAX) {
        return "is over 4 MiB";
    }
    /* Write the elements directly into the buffer of the packed value. */
    uint8_t *memory = malloc(MESHSYNC_ARRAY_HEAD_BYTES_MAX + count * bytes);
    if (memory == NULL) {
        return array_no_memory;
    }
    out->memory = memory;
    array.data = (meshsync_bytes){memory + MESHSYNC_ARRAY_HEAD_BYTES_MAX, count * bytes};
    for (size_t i = 0; i < count; i++) {
        json_t *element = json_cursor_next(&elements);
        const bool good = element_from_json(element, array.dtype,
                                            memory + MESHSYNC_ARRAY_HEAD_BYTES_MAX + i * bytes);
        json_decref(element);
        if (!good) {
            return "has an element that its \"dtype\" cannot hold";
        }
    }
    return meshsync_array_pack(&array, memory, &out->value, NULL) == MESHSYNC_OK
               ? NULL
               : "does not have as many elements as its \"shape\" requires, or is over 4 MiB";
}

/* ---- Rows ---- */

enum { ROW_COLUMNS_MAX = 1 << 17 }; /* Each takes about 100 bytes until the row is packed. */

/* Converts a column to its JSON value, or to {"value","type"} if the value alone would be
 * ambiguous. */
static json_t *column_to_json(const meshsync_value *value)
{
    const char *type = NULL;
    json_t *json = json_of_value(value, &type);
    if (type == NULL && value->type != MESHSYNC_VALUE_JSON) {
        return json;
    }
    json_t *object = json_object();
    bool good = json_put(object, "value", json);
    if (!good || !json_put(object, "type", json_string(type != NULL ? type : "json"))) {
        json_decref(object);
        return NULL;
    }
    return object;
}

json_t *json_of_row(const meshsync_value *value)
{
    meshsync_row row = {.size = sizeof row};
    /* Without a buffer, this call only counts the columns. */
    meshsync_status status = meshsync_row_read(value, &row, NULL);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_LIMIT) {
        return NULL;
    }
    row.columns = calloc(row.columns_count + 1, sizeof *row.columns);
    json_t *object = json_object();
    json_t *columns = json_array();
    bool good = row.columns != NULL && meshsync_row_read(value, &row, NULL) == MESHSYNC_OK;
    for (size_t i = 0; good && i < row.columns_count; i++) {
        good = json_array_append_new(columns, column_to_json(&row.columns[i])) == 0;
    }
    free(row.columns);
    good = json_put(object, "row", columns) && good;
    good = json_put(object, "version", json_of_u64(row.version)) && good;
    if (!good) {
        json_decref(object);
        return NULL;
    }
    return object;
}

static const char *column_from_json(const json_t *json, struct owned_value *out)
{
    const json_t *value = json_object_get(json, "value");
    const json_t *type = json_object_get(json, "type");
    return value != NULL && json_is_text(type)
               ? value_from_json(value, json_string_value(type), out)
               : value_from_json(json, NULL, out);
}

static const char *row_pack(const meshsync_row *row, struct owned_value *out)
{
    size_t len = 0;
    /* Without a buffer, this call only computes the length. */
    meshsync_status status = meshsync_row_pack(row, NULL, &len, &out->value, NULL);
    out->memory = malloc(len + 1);
    if (out->memory == NULL) {
        return array_no_memory;
    }
    return status == MESHSYNC_E_LIMIT &&
                   meshsync_row_pack(row, out->memory, &len, &out->value, NULL) == MESHSYNC_OK
               ? NULL
               : "has a column that cannot be stored, or is over 4 MiB";
}

const char *value_of_row(const json_t *json, struct owned_value *out)
{
    struct json_cursor columns;
    const bool listed = json_cursor_init(&columns, json_object_get(json, "row"));
    const size_t count = columns.count;
    meshsync_row row = {.size = sizeof row, .columns_count = count};
    if (!listed || !element_whole(json_object_get(json, "version"), false, 8, &row.version)) {
        return "must be {\"row\":[...],\"version\":N}";
    }
    if (count > ROW_COLUMNS_MAX) {
        return "has more than 131,072 columns";
    }
    struct owned_value *owned = calloc(count + 1, sizeof *owned);
    row.columns = calloc(count + 1, sizeof *row.columns);
    const char *problem = owned == NULL || row.columns == NULL ? array_no_memory : NULL;
    for (size_t i = 0, bytes = 0; i < count && problem == NULL; i++) {
        json_t *column = json_cursor_next(&columns);
        problem = column_from_json(column, &owned[i]);
        json_decref(column);
        bytes += owned[i].value.bytes.len;
        problem = bytes > MESHSYNC_VALUE_BYTES_MAX ? "is over 4 MiB" : problem;
        row.columns[i] = owned[i].value;
    }
    problem = problem != NULL ? problem : row_pack(&row, out);
    for (size_t i = 0; i < count && owned != NULL; i++) {
        owned_value_fini(&owned[i]);
    }
    free(owned);
    free(row.columns);
    return problem;
}
