/* SPDX-License-Identifier: Apache-2.0 */
/* Parses schemas. libavro's parser drops logical types, and cannot follow references. */
#include "drivers/decode/schema.h"

#include <string.h>

enum { SCHEMA_SHAPES_MAX = 20000 }; /* Twice what a table with 1,600 columns needs. */

#define DEBEZIUM "\"io.debezium."
#define CONNECT "\"org.apache.kafka.connect.data."

static const struct {
    const char *name;
    enum logical logical;
    int scale;
} logical_types[] = {
    {"\"decimal\"", LOGICAL_DECIMAL, 0},
    {"\"uuid\"", LOGICAL_UUID, 0},
    {"\"date\"", LOGICAL_DATE, 0},
    {"\"time-millis\"", LOGICAL_TIME, 3},
    {"\"time-micros\"", LOGICAL_TIME, 6},
    {"\"timestamp-millis\"", LOGICAL_TIMESTAMP, 3},
    {"\"timestamp-micros\"", LOGICAL_TIMESTAMP, 6},
    {"\"timestamp-nanos\"", LOGICAL_TIMESTAMP, 9},
    {"\"local-timestamp-millis\"", LOGICAL_LOCAL_TIMESTAMP, 3},
    {"\"local-timestamp-micros\"", LOGICAL_LOCAL_TIMESTAMP, 6},
    {"\"local-timestamp-nanos\"", LOGICAL_LOCAL_TIMESTAMP, 9},
    {CONNECT "Decimal\"", LOGICAL_DECIMAL, 0},
    {CONNECT "Date\"", LOGICAL_DATE, 0},
    {CONNECT "Time\"", LOGICAL_TIME, 3},
    {CONNECT "Timestamp\"", LOGICAL_TIMESTAMP, 3},
    {DEBEZIUM "data.VariableScaleDecimal\"", LOGICAL_SCALED_DECIMAL, 0},
    {DEBEZIUM "data.Json\"", LOGICAL_JSON, 0},
    {DEBEZIUM "time.Date\"", LOGICAL_DATE, 0},
    {DEBEZIUM "time.Time\"", LOGICAL_TIME, 3},
    {DEBEZIUM "time.MicroTime\"", LOGICAL_TIME, 6},
    {DEBEZIUM "time.NanoTime\"", LOGICAL_TIME, 9},
    {DEBEZIUM "time.Timestamp\"", LOGICAL_LOCAL_TIMESTAMP, 3},
    {DEBEZIUM "time.MicroTimestamp\"", LOGICAL_LOCAL_TIMESTAMP, 6},
    {DEBEZIUM "time.NanoTimestamp\"", LOGICAL_LOCAL_TIMESTAMP, 9},
};

static const struct {
    const char *name;
    avro_type_t type;
} avro_types[] = {
    {"\"null\"", AVRO_NULL},   {"\"boolean\"", AVRO_BOOLEAN}, {"\"int\"", AVRO_INT32},
    {"\"long\"", AVRO_INT64},  {"\"float\"", AVRO_FLOAT},     {"\"double\"", AVRO_DOUBLE},
    {"\"bytes\"", AVRO_BYTES}, {"\"string\"", AVRO_STRING},   {"\"record\"", AVRO_RECORD},
    {"\"enum\"", AVRO_ENUM},   {"\"fixed\"", AVRO_FIXED},     {"\"array\"", AVRO_ARRAY},
    {"\"map\"", AVRO_MAP},     {"\"error\"", AVRO_RECORD},
};

static void schema_need(bool allocated)
{
    if (!allocated) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
}

static bool schema_check(struct schema *schema, bool good, const char *problem)
{
    schema->problem = good || schema->problem != NULL ? schema->problem : problem;
    return schema->problem == NULL;
}

static struct shape *shape_new(struct schema *schema, avro_type_t type)
{
    struct shape *shape = calloc(1, sizeof *shape);
    if (shape == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    shape->type = type;
    shape->older = schema->newest;
    schema->newest = shape;
    (void)schema_check(schema, ++schema->count <= SCHEMA_SHAPES_MAX, "the schema is too large");
    return shape;
}

static void shape_add(struct shape *shape, struct span name, const struct shape *part)
{
    if ((shape->count & (shape->count + 1)) == 0) {
        struct shape_part *parts = realloc(shape->parts, (2 * shape->count + 1) * sizeof *parts);
        if (parts == NULL) {
            driver_fail(DRIVER_RETRY, "out of memory");
        }
        shape->parts = parts;
    }
    shape->parts[shape->count++] = (struct shape_part){name, part};
}

static struct span schema_either(struct span object, const char *first, const char *second)
{
    const struct span value = scan_member(object, first);
    return value.data != NULL ? value : scan_member(object, second);
}

/* Returns the inside of a string, and any other value unchanged. */
static struct span schema_word(struct span json)
{
    return span_starts(json, '"') ? (struct span){json.data + 1, json.len - 2} : json;
}

static void shape_set_logical(struct schema *schema, struct shape *shape, struct span json,
                              struct span name)
{
    for (size_t i = 0; i < sizeof logical_types / sizeof *logical_types; i++) {
        if (span_is(name, logical_types[i].name)) {
            shape->logical = logical_types[i].logical;
            shape->of_connect = strchr(logical_types[i].name, '.') != NULL;
            shape->scale = logical_types[i].scale;
        }
    }
    if (shape->logical == LOGICAL_DECIMAL) {
        struct span scale = scan_member(json, "scale");
        if (scale.data == NULL) {
            scale = scan_member(schema_either(json, "parameters", "connect.parameters"), "scale");
        }
        (void)schema_check(schema,
                           scale.data == NULL ? span_is(name, "\"decimal\"")
                                              : scan_int(schema_word(scale), &shape->scale),
                           "a decimal of the schema has no valid scale");
    }
}

/* Avro's specification says to ignore a logical type on any other type. */
static bool shape_fits_logical(const struct shape *shape)
{
    switch ((int)shape->logical) {
    case LOGICAL_DECIMAL: return shape->type == AVRO_BYTES || shape->type == AVRO_FIXED;
    case LOGICAL_UUID: return shape->type == AVRO_FIXED;
    case LOGICAL_SCALED_DECIMAL: return shape->type == AVRO_RECORD;
    case LOGICAL_JSON: return shape->type == AVRO_STRING;
    default: return shape->type == AVRO_INT32 || shape->type == AVRO_INT64;
    }
}

static void schema_qualify(struct text *out, struct span space, struct span name)
{
    if (space.len > 0 && memchr(name.data, '.', name.len) == NULL) {
        text_add(out, space.data, space.len);
        text_add_str(out, ".");
    }
    text_add(out, name.data, name.len);
    (void)text_str(out);
}

static const struct shape *schema_find(struct schema *schema, struct span space, struct span name)
{
    struct text wanted = {.len = 0};
    const struct shape *found = NULL;
    schema_qualify(&wanted, space, name);
    for (const struct shape *shape = schema->newest; shape != NULL; shape = shape->older) {
        if (shape->full_name.len > 0 && (strcmp(shape->full_name.data, wanted.data) == 0 ||
                                         (found == NULL && span_is(name, shape->full_name.data)))) {
            found = shape;
        }
    }
    text_fini(&wanted);
    (void)schema_check(schema, found != NULL, "the Avro schema uses an undefined type");
    return found;
}

static const struct shape *schema_avro(struct schema *schema, struct span json, struct span space,
                                       int depth);
static const char schema_malformed[] = "the Avro schema is malformed";
static const char schema_too_deep[] = "the schema is nested too deeply";

static void schema_avro_named(struct schema *schema, struct shape *shape, struct span json,
                              struct span space, int depth)
{
    struct span name = scan_member(json, "name");
    const struct span own = scan_member(json, "namespace");
    if (!schema_check(schema, span_starts(name, '"'), schema_malformed)) {
        return;
    }
    schema_qualify(&shape->full_name, span_starts(own, '"') ? schema_word(own) : space,
                   schema_word(name));
    const char *dot = strrchr(shape->full_name.data, '.');
    space.data = shape->full_name.data;
    space.len = dot != NULL ? (size_t)(dot - space.data) : 0;
    if (shape->type == AVRO_FIXED) {
        int64_t size = 0;
        (void)scan_int(scan_member(json, "size"), &size);
        (void)schema_check(schema, size > 0 && size <= DECODED_BYTES_MAX, schema_malformed);
        shape->bounds = avro_schema_fixed("f", size);
        schema_need(shape->bounds != NULL);
        return;
    }
    const bool record = shape->type == AVRO_RECORD;
    struct span rest = scan_member(json, record ? "fields" : "symbols");
    (void)schema_check(schema, span_starts(rest, '['), schema_malformed);
    shape->bounds = record ? NULL : avro_schema_enum("e");
    for (struct span item; schema->problem == NULL && scan_next(&rest, NULL, &item);) {
        name = record ? scan_member(item, "name") : item;
        (void)schema_check(schema, span_starts(name, '"'), schema_malformed);
        shape_add(shape, name,
                  record ? schema_avro(schema, scan_member(item, "type"), space, depth + 1) : NULL);
        schema_need(record || avro_schema_enum_symbol_append(shape->bounds, "s") == 0);
    }
}

static const struct shape *schema_avro(struct schema *schema, struct span json, struct span space,
                                       int depth)
{
    if (!schema_check(schema, json.len > 0, schema_malformed) ||
        !schema_check(schema, depth < SCHEMA_DEPTH_MAX, schema_too_deep)) {
        return NULL;
    }
    if (span_starts(json, '[')) {
        struct shape *choice = shape_new(schema, AVRO_UNION);
        choice->bounds = avro_schema_union();
        schema_need(choice->bounds != NULL);
        for (struct span item; schema->problem == NULL && scan_next(&json, NULL, &item);) {
            shape_add(choice, item, schema_avro(schema, item, space, depth + 1));
            schema_need(avro_schema_union_append(choice->bounds, avro_schema_null()) == 0);
        }
        return choice;
    }
    const struct span type = span_starts(json, '"') ? json : scan_member(json, "type");
    struct shape *shape = NULL;
    for (size_t i = 0; i < sizeof avro_types / sizeof *avro_types; i++) {
        /* A record may be named "record". */
        if (span_is(type, avro_types[i].name) &&
            (type.data != json.data || avro_types[i].type < AVRO_RECORD)) {
            shape = shape_new(schema, avro_types[i].type);
        }
    }
    if (shape == NULL) {
        return span_starts(type, '"') ? schema_find(schema, space, schema_word(type))
                                      : schema_avro(schema, type, space, depth + 1);
    }
    if (shape->type == AVRO_ARRAY || shape->type == AVRO_MAP) {
        const struct span items = scan_member(json, shape->type == AVRO_MAP ? "values" : "items");
        shape_add(shape, type, schema_avro(schema, items, space, depth + 1));
    } else if (shape->type >= AVRO_RECORD) {
        schema_avro_named(schema, shape, json, space, depth);
    }
    shape_set_logical(schema, shape, json, schema_either(json, "logicalType", "connect.name"));
    shape->logical = shape_fits_logical(shape) ? shape->logical : LOGICAL_NONE;
    return shape;
}

/* JSON describes itself, so this only locates the logical types. NULL stands for any value. */
static const struct shape *schema_json(struct schema *schema, struct span json, int depth)
{
    struct span name;
    struct span item;
    if (!span_starts(json, '{') ||
        !schema_check(schema, depth < SCHEMA_DEPTH_MAX, schema_too_deep)) {
        return NULL;
    }
    size_t choices = 0;
    struct span only = span_of(NULL);
    for (struct span rest = scan_member(json, "oneOf"); scan_next(&rest, NULL, &item);) {
        if (!span_is(scan_member(item, "type"), "\"null\"")) {
            only = item;
            choices++;
        }
    }
    if (choices == 1) {
        return schema_json(schema, only, depth + 1);
    }
    const struct span type = schema_either(json, "connect.type", "type");
    struct shape *shape = shape_new(schema, AVRO_RECORD);
    if (span_is(type, "\"array\"") || span_is(type, "\"map\"")) {
        shape->type = span_is(type, "\"map\"") ? AVRO_MAP : AVRO_ARRAY;
        item = schema_either(json, "items", "values");
        item = item.data != NULL ? item : scan_member(json, "additionalProperties");
        shape_add(shape, type, schema_json(schema, item, depth + 1));
        shape_add(shape, type, schema_json(schema, scan_member(json, "keys"), depth + 1));
        return shape;
    }
    for (struct span rest = scan_member(json, "fields"); scan_next(&rest, NULL, &item);) {
        shape_add(shape, scan_member(item, "field"), schema_json(schema, item, depth + 1));
    }
    for (struct span rest = scan_member(json, "properties"); scan_next(&rest, &name, &item);) {
        shape_add(shape, name, schema_json(schema, item, depth + 1));
    }
    shape->logical = span_is(type, "\"bytes\"") ? LOGICAL_BYTES : LOGICAL_NONE;
    name = schema_either(json, "name", "title");
    if (name.len > 0 && memchr(name.data, '.', name.len) != NULL) { /* Not a title like "date". */
        shape_set_logical(schema, shape, json, name);
    }
    return shape;
}

static struct span schema_keep(struct schema *schema, struct span json)
{
    struct text *copy = &shape_new(schema, AVRO_NULL)->source;
    if (schema_check(schema, scan_trim(&json), "the schema is not valid JSON")) {
        text_add(copy, json.data, json.len);
    }
    return text_span(copy);
}

void schema_add_avro(struct schema *schema, struct span json)
{
    schema->is_avro = true;
    schema->root = schema_avro(schema, schema_keep(schema, json), span_of(""), 0);
}

void schema_add_json(struct schema *schema, struct span json)
{
    schema->root = schema_json(schema, schema_keep(schema, json), 0);
}

void schema_fini(struct schema *schema)
{
    while (schema->newest != NULL) {
        struct shape *shape = schema->newest;
        schema->newest = shape->older;
        (void)avro_schema_decref(shape->bounds);
        text_fini(&shape->full_name);
        text_fini(&shape->source);
        free(shape->parts);
        free(shape);
    }
    *schema = (struct schema){.root = NULL};
}
