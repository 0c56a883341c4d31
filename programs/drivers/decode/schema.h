/* SPDX-License-Identifier: Apache-2.0 */
/* One form for the schemas of Avro, Kafka Connect and JSON Schema, and the conversion of their
 * values to plain JSON. Functions that return text return NULL, or the reason for a dead letter. */
#ifndef DRIVERS_DECODE_SCHEMA_H
#define DRIVERS_DECODE_SCHEMA_H

#include <avro.h>
#include <string.h>

#include "base/json_scan.h"
#include "drivers/common/driver.h"

enum {
    SCHEMA_DEPTH_MAX = 200,       /* Of schemas and values. It bounds the recursion. */
    DECODED_BYTES_MAX = 16 << 20, /* Room for the largest row before and after a change. */
};

enum logical {
    LOGICAL_NONE,
    LOGICAL_BYTES,
    LOGICAL_DECIMAL,
    LOGICAL_SCALED_DECIMAL, /* A record of the scale and the digits. */
    LOGICAL_UUID,
    LOGICAL_JSON,
    LOGICAL_DATE,
    LOGICAL_TIME,
    LOGICAL_TIMESTAMP,
    LOGICAL_LOCAL_TIMESTAMP,
};

/* A field, a branch of a union, a symbol, or the items of an array or map. */
struct shape_part {
    struct span name; /* A JSON string. */
    const struct shape *shape;
};

/* One type within a schema. */
struct shape {
    avro_type_t type;
    avro_schema_t bounds; /* Gives libavro the size of a union, enum or fixed. */
    enum logical logical;
    bool of_connect; /* The logical type is not one of Avro. */
    int64_t scale;   /* Digits after the point, of a decimal or of seconds. */
    struct shape_part *parts;
    size_t count;
    struct text full_name;
    struct text source; /* The text to which the names of parts refer, in one shape. */
    struct shape *older;
};

/* Starts as all zeros. */
struct schema {
    const struct shape *root;
    struct shape *newest;
    size_t count;
    bool is_avro;
    const char *problem; /* Why the schema is unusable. */
};

static inline bool span_starts(struct span json, char first)
{
    return json.len > 0 && json.data[0] == first;
}

static inline bool span_equals(struct span a, struct span b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/* Like scan_valid(), and removes the white space around the value. */
static inline bool scan_trim(struct span *json)
{
    struct msy_json_span text = {json->data, json->len};
    const bool valid = json->len > 0 && msy_json_valid(&text, MSY_JSON_DEPTH_MAX);
    *json = valid ? (struct span){text.at, text.len} : *json;
    return valid;
}

/* Sets schema->root or schema->problem. The text may use the names that earlier calls defined. */
void schema_add_avro(struct schema *schema, struct span json);
/* Reads a schema of Kafka Connect, or the JSON Schema to which it was converted. */
void schema_add_json(struct schema *schema, struct span json);
void schema_fini(struct schema *schema);

/* Both append the value as JSON. */
const char *datum_decode(const struct shape *shape, struct span avro, struct text *out);
const char *logical_decode(const struct shape *shape, struct span valid_json, struct text *out);
/* Replaces the JSON value that ends `out`, from `start` on, with its logical value. */
const char *logical_convert(const struct shape *shape, struct text *out, size_t start);

#endif
