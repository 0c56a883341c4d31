/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes Avro with libavro, into an implementation of its value interface that writes JSON. The
 * library's generic values would let a few bytes take any amount of memory or stack. */
#include <errno.h>
#include <math.h>

#include "drivers/decode/schema.h"
#include "reader/json_text.h"
#include "reader/utf8.h"

/* A value that is being written. */
struct datum_frame {
    const struct shape *shape;
    size_t start, count;
};

/* The library's allocator is global, so this is too. */
static struct {
    struct datum_frame frames[SCHEMA_DEPTH_MAX];
    size_t depth;
    struct text *out;
    const char *problem;
    /* The library holds a key for each open map, and one string with its wrapper. */
    void *held[SCHEMA_DEPTH_MAX + 2];
    size_t held_count, last_bytes, bytes_max;
} datum;
static avro_value_iface_t datum_interface;

/* libavro 1.11 trusts the length of a string, even -1, and leaks one that is cut short. */
static void *datum_allocate(void *user, void *old, size_t old_bytes, size_t bytes)
{
    (void)user, (void)old_bytes;
    if (bytes == 0) {
        for (size_t i = datum.held_count; i-- > 0;) {
            if (datum.held[i] == old) {
                datum.held[i] = datum.held[--datum.held_count];
            }
        }
        free(old);
        return NULL;
    }
    if (datum.out == NULL) {
        return realloc(old, bytes);
    }
    if (old != NULL || bytes > datum.bytes_max || datum.held_count == SCHEMA_DEPTH_MAX + 2) {
        return NULL;
    }
    void *memory = malloc(bytes);
    if (memory == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    datum.last_bytes = bytes;
    datum.held[datum.held_count++] = memory;
    return memory;
}

static int datum_status(const char *problem)
{
    datum.problem = datum.problem != NULL ? datum.problem : problem;
    return datum.problem != NULL ? EINVAL : 0;
}

static const char *datum_bracket(const struct shape *shape, const char *array, const char *object)
{
    return shape->type == AVRO_ARRAY                               ? array
           : shape->type == AVRO_MAP || shape->type == AVRO_RECORD ? object
                                                                   : "";
}

static int datum_open(const struct shape *shape, avro_value_t *value)
{
    if (datum.depth == SCHEMA_DEPTH_MAX || datum.out->len > DECODED_BYTES_MAX) {
        return datum_status("the Avro value exceeds 200 levels, or 16 MiB as JSON");
    }
    datum.frames[datum.depth] = (struct datum_frame){shape, datum.out->len, 0};
    *value = (avro_value_t){&datum_interface, &datum.frames[datum.depth++]};
    text_add_str(datum.out, datum_bracket(shape, "[", "{"));
    return datum_status(NULL);
}

static void datum_close(size_t depth)
{
    while (datum.depth > depth) {
        const struct datum_frame *frame = &datum.frames[--datum.depth];
        text_add_str(datum.out, datum_bracket(frame->shape, "]", "}"));
        (void)datum_status(logical_convert(frame->shape, datum.out, frame->start));
    }
}

/* The library does not report the end of a value, so its container's next item ends it. */
static const struct shape_part *datum_next(const void *self)
{
    const size_t index = (size_t)((const struct datum_frame *)self - datum.frames);
    datum_close(index + 1);
    text_add_str(datum.out, datum.frames[index].count++ > 0 ? "," : "");
    return datum.frames[index].shape->parts;
}

static const struct shape *datum_shape(const avro_value_iface_t *iface, const void *self)
{
    (void)iface;
    return ((const struct datum_frame *)self)->shape;
}

static avro_type_t datum_type(const avro_value_iface_t *iface, const void *self)
{
    return datum_shape(iface, self)->type;
}

static avro_schema_t datum_bounds(const avro_value_iface_t *iface, const void *self)
{
    return datum_shape(iface, self)->bounds;
}

static int datum_size(const avro_value_iface_t *iface, const void *self, size_t *size)
{
    *size = datum_shape(iface, self)->count;
    return 0;
}

static int datum_field(const avro_value_iface_t *iface, const void *self, size_t index,
                       avro_value_t *child, const char **name)
{
    (void)iface, (void)name;
    const struct shape_part *field = &datum_next(self)[index];
    text_add(datum.out, field->name.data, field->name.len);
    text_add_str(datum.out, ":");
    return datum_open(field->shape, child);
}

/* NOLINTBEGIN(readability-non-const-parameter): libavro defines these signatures. */
static int datum_item(const avro_value_iface_t *iface, void *self, avro_value_t *child,
                      size_t *index)
{
    (void)iface, (void)index;
    return datum_open(datum_next(self)->shape, child);
}

static int datum_text(struct span text)
{
    text_add_quoted(datum.out, text);
    return datum_status(utf8_valid(text.data, text.len) ? NULL : "an Avro string is not UTF-8");
}

static int datum_entry(const avro_value_iface_t *iface, void *self, const char *key,
                       avro_value_t *child, size_t *index, int *is_new)
{
    (void)iface, (void)index, (void)is_new;
    const struct shape *shape = datum_next(self)->shape;
    (void)datum_text((struct span){key, datum.last_bytes - 1}); /* It may contain zeros. */
    text_add_str(datum.out, ":");
    return datum_open(shape, child);
}
/* NOLINTEND(readability-non-const-parameter) */

static int datum_branch(const avro_value_iface_t *iface, void *self, int index, avro_value_t *child)
{
    const struct shape *shape = datum_shape(iface, self);
    return (size_t)index < shape->count ? datum_open(shape->parts[index].shape, child) : EINVAL;
}

static int datum_symbol(const avro_value_iface_t *iface, void *self, int index)
{
    const struct shape *shape = datum_shape(iface, self);
    if ((size_t)index >= shape->count) {
        return EINVAL;
    }
    text_add(datum.out, shape->parts[index].name.data, shape->parts[index].name.len);
    return 0;
}

static int datum_word(const avro_value_iface_t *iface, const void *self, const char *word)
{
    (void)iface, (void)self;
    text_add_str(datum.out, word);
    return 0;
}

static int datum_reset(const avro_value_iface_t *iface, void *self)
{
    return datum_word(iface, self, "");
}

static int datum_null(const avro_value_iface_t *iface, void *self)
{
    return datum_word(iface, self, "null");
}

static int datum_boolean(const avro_value_iface_t *iface, void *self, int value)
{
    return value == 0 || value == 1 ? datum_word(iface, self, value ? "true" : "false") : EINVAL;
}

static int datum_long(const avro_value_iface_t *iface, void *self, int64_t value)
{
    (void)iface, (void)self;
    text_add_int(datum.out, value);
    return 0;
}

static int datum_int(const avro_value_iface_t *iface, void *self, int32_t value)
{
    return datum_long(iface, self, value);
}

static int datum_double(const avro_value_iface_t *iface, void *self, double value)
{
    char text[REAL_TEXT_BYTES];
    return datum_word(iface, self,
                      isfinite(value) ? real_text(value, text)
                      : isnan(value)  ? "\"NaN\""
                      : value > 0     ? "\"Infinity\""
                                      : "\"-Infinity\"");
}

static int datum_float(const avro_value_iface_t *iface, void *self, float value)
{
    return datum_double(iface, self, (double)value);
}

static int datum_buffer(const avro_value_iface_t *iface, void *self, avro_wrapped_buffer_t *buffer)
{
    if (datum_type(iface, self) == AVRO_STRING) {
        (void)datum_text((struct span){buffer->buf, buffer->size - 1});
    } else {
        text_add_str(datum.out, "\"");
        text_add_base64url(datum.out, (struct span){buffer->buf, buffer->size});
        text_add_str(datum.out, "\"");
    }
    avro_wrapped_buffer_free(buffer);
    return datum_status(NULL);
}

static avro_value_iface_t datum_interface = {
    .reset = datum_reset,
    .get_type = datum_type,
    .get_schema = datum_bounds,
    .get_size = datum_size,
    .get_by_index = datum_field,
    .append = datum_item,
    .add = datum_entry,
    .set_branch = datum_branch,
    .set_enum = datum_symbol,
    .set_null = datum_null,
    .set_boolean = datum_boolean,
    .set_int = datum_int,
    .set_long = datum_long,
    .set_float = datum_float,
    .set_double = datum_double,
    .give_bytes = datum_buffer,
    .give_fixed = datum_buffer,
    .give_string_len = datum_buffer,
};

const char *datum_decode(const struct shape *shape, struct span avro, struct text *out)
{
    enum { WRAPPER_BYTES_MAX = 64 };
    avro_set_allocator(datum_allocate, NULL);
    avro_reader_t reader = avro_reader_memory(avro.data, (int64_t)avro.len);
    if (reader == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    avro_value_t value;
    datum.out = out;
    datum.depth = 0;
    datum.problem = NULL;
    datum.bytes_max = avro.len + WRAPPER_BYTES_MAX;
    if (datum_open(shape, &value) != 0 || avro_value_read(reader, &value) != 0 ||
        avro_skip(reader, 1) == 0) {
        (void)datum_status("the bytes are not one value of their Avro schema");
    } else {
        datum_close(0);
    }
    while (datum.held_count > 0) {
        free(datum.held[--datum.held_count]);
    }
    datum.out = NULL;
    avro_reader_free(reader);
    return datum.problem;
}
