/* SPDX-License-Identifier: Apache-2.0 */
/* Parses layouts, and matches the fields of two layouts by name. */
#include "ml/federated/layout.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    LAYOUT_NAME_BYTES = 1024,
    LAYOUT_DEPTH_MAX = 32, /* Parts of a name, and dimensions. It bounds recursion in readers. */
    LAYOUT_SHAPE_CHARS = 32
};
enum { LAYOUT_OFFSET, LAYOUT_COUNT, LAYOUT_SHAPE };
#define LAYOUT_REMEDY "; all inputs need the same names and shapes"

void msy_fed_layout_fini(struct msy_fed_layout *layout)
{
    free(layout->text);
    json_decref(layout->fields);
    *layout = (struct msy_fed_layout){0};
}

static bool layout_join(const json_t *field, size_t parts, char name[LAYOUT_NAME_BYTES])
{
    size_t len = 0;
    for (size_t i = 0; i < parts && len < LAYOUT_NAME_BYTES; i++) {
        const char *part =
            json_string_value(json_is_array(field) ? json_array_get(field, i) : field);
        if (part == NULL) {
            return false;
        }
        len +=
            (size_t)snprintf(name + len, LAYOUT_NAME_BYTES - len, "%s%s", i > 0 ? "." : "", part);
    }
    return parts > 0 && parts <= LAYOUT_DEPTH_MAX && len < LAYOUT_NAME_BYTES;
}

static bool layout_count(const json_t *shape, json_int_t *count)
{
    *count = 1;
    for (size_t i = 0; i < json_array_size(shape); i++) {
        const json_t *item = json_array_get(shape, i);
        if (!json_is_integer(item) || json_integer_value(item) < 0 ||
            __builtin_mul_overflow(*count, json_integer_value(item), count)) {
            return false;
        }
    }
    return json_array_size(shape) <= LAYOUT_DEPTH_MAX;
}

static meshsync_status layout_add(struct msy_fed_layout *layout, const json_t *field,
                                  meshsync_error *error)
{
    char name[LAYOUT_NAME_BYTES];
    json_int_t count = 0;
    const size_t items = json_array_size(field) > 0 ? json_array_size(field) : 1;
    json_t *shape = json_array_get(field, items - 1);
    if (!layout_join(field, items - (json_is_array(shape) ? 1 : 0), name) ||
        !layout_count(shape, &count)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "field %zu of the layout must be a name of under 1024 bytes, or a list "
                        "such as [\"weight\", [10, 64]] with up to 32 names and dimensions",
                        json_object_size(layout->fields) + 1);
    }
    if (count > MESHSYNC_TASK_PARAMETERS_MAX - layout->size) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "a row is limited to 2^24 values; split it between several tasks");
    }
    if (json_object_get(layout->fields, name) != NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the name \"%.64s\" occurs twice; give each field its own name", name);
    }
    json_t *entry = json_pack("[IIO?]", (json_int_t)layout->size, count,
                              json_array_size(shape) > 0 ? shape : NULL);
    layout->size += (uint32_t)count;
    return json_object_set_new(layout->fields, name, entry) == 0 ? MESHSYNC_OK
                                                                 : msy_ml_no_memory(error);
}

/* No reader could build a result in which a name holds both values and other names. */
static meshsync_status layout_check_parents(const struct msy_fed_layout *layout,
                                            const json_t *field, meshsync_error *error)
{
    char name[LAYOUT_NAME_BYTES];
    for (size_t parts = 1; json_is_string(json_array_get(field, parts)); parts++) {
        if (layout_join(field, parts, name) && json_object_get(layout->fields, name) != NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "\"%.64s\" names both a field and a group of fields; rename one", name);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_fed_layout_parse(meshsync_bytes text, struct msy_fed_layout *layout,
                                     meshsync_error *error)
{
    json_error_t why;
    json_t *fields = NULL;
    json_t *form = NULL;
    int positional = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_fed_layout_fini(layout);
    if (text.len > MESHSYNC_TASK_LAYOUT_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the names of a row are limited to 3 MiB; group the values in arrays");
    }
    json_t *root = json_loadb((const char *)text.data, text.len, JSON_REJECT_DUPLICATES, &why);
    if (root == NULL || json_unpack_ex(root, &why, JSON_STRICT, "{sos?bs?o}", "fields", &fields,
                                       "positional", &positional, "form", &form) != 0) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "a layout must be a JSON object with \"fields\": %s", why.text);
    } else if (!json_is_array(fields)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "a layout's \"fields\" must be a list");
    } else {
        layout->text = strndup((const char *)text.data, text.len);
        layout->fields = json_object();
        layout->positional = positional != 0;
        status = layout->text != NULL && layout->fields != NULL ? status : msy_ml_no_memory(error);
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < json_array_size(fields); i++) {
        status = layout_add(layout, json_array_get(fields, i), error);
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < json_array_size(fields); i++) {
        status = layout_check_parents(layout, json_array_get(fields, i), error);
    }
    json_decref(root);
    if (status != MESHSYNC_OK) {
        msy_fed_layout_fini(layout);
    }
    return status;
}

meshsync_status msy_fed_layout_copy(const struct msy_fed_layout *from, struct msy_fed_layout *to,
                                    meshsync_error *error)
{
    msy_fed_layout_fini(to);
    char *text = from->text != NULL ? strdup(from->text) : NULL;
    if (from->text != NULL && text == NULL) {
        return msy_ml_no_memory(error);
    }
    *to = (struct msy_fed_layout){text, json_incref(from->fields), from->size, from->positional};
    return MESHSYNC_OK;
}

meshsync_status msy_fed_layout_declared(const json_t *definition, struct msy_fed_layout *layout,
                                        meshsync_error *error)
{
    const json_t *value = json_object_get(definition, "layout");
    if (value == NULL) {
        return MESHSYNC_OK;
    }
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    const meshsync_status status =
        text != NULL ? msy_fed_layout_parse(meshsync_bytes_of(text), layout, error)
                     : msy_ml_no_memory(error);
    free(text);
    return status;
}

static uint32_t layout_number(const json_t *entry, size_t which)
{
    return (uint32_t)json_integer_value(json_array_get(entry, which));
}

const char *msy_fed_layout_name(const struct msy_fed_layout *layout, size_t index)
{
    json_t *fields = layout->fields;
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        const json_t *entry = json_object_iter_value(at);
        if (index < layout_number(entry, LAYOUT_OFFSET) + layout_number(entry, LAYOUT_COUNT)) {
            return json_object_iter_key(at);
        }
    }
    return NULL;
}

size_t msy_fed_layout_positive(const struct msy_fed_layout *layout, const double *row,
                               const char **first)
{
    json_t *fields = layout->fields;
    size_t count = 0;
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        double sum = 0;
        for (uint32_t i = layout_number(json_object_iter_value(at), LAYOUT_COUNT); i > 0; i--) {
            sum += *row++;
        }
        if (sum > 0 && count++ == 0) {
            *first = json_object_iter_key(at);
        }
    }
    return count;
}

static const char *layout_shape(const json_t *shape, char text[LAYOUT_SHAPE_CHARS])
{
    memset(text, 0, LAYOUT_SHAPE_CHARS);
    return json_dumpb(shape, text, LAYOUT_SHAPE_CHARS - 1, 0) > 0 ? text : "[]";
}

/* Checks that `others` has every one of `fields`. */
static meshsync_status layout_within(json_t *fields, const char *owner, const json_t *others,
                                     const char *other_owner, meshsync_error *error)
{
    char texts[2][LAYOUT_SHAPE_CHARS];
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        const char *name = json_object_iter_key(at);
        const json_t *shape = json_array_get(json_object_iter_value(at), LAYOUT_SHAPE);
        const json_t *other = json_array_get(json_object_get(others, name), LAYOUT_SHAPE);
        if (other == NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "%s has \"%.96s\", but %s %s" LAYOUT_REMEDY,
                            owner, name, other_owner, others != NULL ? "does not" : "has no names");
        }
        if (!json_equal(shape, other)) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "%s has \"%.96s\" with the shape %s, but %s has %s" LAYOUT_REMEDY,
                            owner, name, layout_shape(shape, texts[0]), other_owner,
                            layout_shape(other, texts[1]));
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_fed_layout_match(const struct msy_fed_layout *from, const char *from_owner,
                                     const struct msy_fed_layout *to, const char *to_owner,
                                     uint32_t **places, meshsync_error *error)
{
    json_t *fields = from->fields;
    *places = NULL;
    if (json_equal(fields, to->fields) || (fields == NULL && to->positional) ||
        (to->fields == NULL && (fields == NULL || from->positional))) {
        return MESHSYNC_OK;
    }
    meshsync_status status = layout_within(fields, from_owner, to->fields, to_owner, error);
    status = status == MESHSYNC_OK ? layout_within(to->fields, to_owner, fields, from_owner, error)
                                   : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    *places = calloc((size_t)from->size + 1, sizeof **places);
    if (*places == NULL) {
        return msy_ml_no_memory(error);
    }
    for (void *at = json_object_iter(fields); at != NULL; at = json_object_iter_next(fields, at)) {
        const json_t *entry = json_object_get(to->fields, json_object_iter_key(at));
        const uint32_t source = layout_number(json_object_iter_value(at), LAYOUT_OFFSET);
        const uint32_t target = layout_number(entry, LAYOUT_OFFSET);
        const uint32_t count = layout_number(entry, LAYOUT_COUNT);
        for (uint32_t i = 0; i < count; i++) {
            (*places)[source + i] = target + i;
        }
    }
    (*places)[from->size] = from->size; /* The count of rows stays last. */
    return MESHSYNC_OK;
}
