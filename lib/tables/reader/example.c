/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the merging of JSON values into an example. */
#include "reader/example.h"

#include <stdlib.h>
#include <string.h>

/* The conversion refuses the members that an example omits beyond this. It bounds the memory. */
enum { EXAMPLE_MEMBERS_MAX = 16384 };

/* The later of two forms wins. The conversion then refuses the values that do not fit it. */
enum example_form {
    EXAMPLE_NULL,
    EXAMPLE_BOOL,
    EXAMPLE_INTEGER,
    EXAMPLE_FLOAT,
    EXAMPLE_STRING,
    EXAMPLE_ARRAY,
    EXAMPLE_OBJECT
};

static enum example_form example_form_of_text(struct msy_json_span json)
{
    switch (json.at[0]) {
    case 'n': return EXAMPLE_NULL;
    case 't':
    case 'f': return EXAMPLE_BOOL;
    case '"': return EXAMPLE_STRING;
    case '[': return EXAMPLE_ARRAY;
    case '{': return EXAMPLE_OBJECT;
    default: break;
    }
    size_t at = 1;
    while (at < json.len && json.at[at] >= '0' && json.at[at] <= '9') {
        at++;
    }
    return at == json.len ? EXAMPLE_INTEGER : EXAMPLE_FLOAT;
}

static enum example_form example_form_of(const json_t *json)
{
    return json_is_object(json)    ? EXAMPLE_OBJECT
           : json_is_array(json)   ? EXAMPLE_ARRAY
           : json_is_string(json)  ? EXAMPLE_STRING
           : json_is_real(json)    ? EXAMPLE_FLOAT
           : json_is_integer(json) ? EXAMPLE_INTEGER
           : json_is_boolean(json) ? EXAMPLE_BOOL
                                   : EXAMPLE_NULL;
}

static json_t *example_new(enum example_form form)
{
    switch ((int)form) {
    case EXAMPLE_BOOL: return json_true();
    case EXAMPLE_INTEGER: return json_integer(0);
    case EXAMPLE_FLOAT: return json_real(0.5);
    case EXAMPLE_STRING: return json_string("");
    case EXAMPLE_ARRAY: return json_pack("[n]");
    case EXAMPLE_OBJECT: return json_object();
    default: return json_null();
    }
}

static json_t *example_merge(struct example *example, json_t *old, const meshsync_type *type,
                             struct msy_json_span json, uint32_t depth);

/* A map has one member without a name, which stands for all its values. */
static bool example_merge_members(struct example *example, json_t *object,
                                  const meshsync_type *type, struct msy_json_span json,
                                  uint32_t depth)
{
    const meshsync_column *members = NULL;
    const size_t count = type != NULL ? meshsync_type_members(type, &members) : 0;
    const bool map = count > 0 && type->kind == MESHSYNC_KIND_MAP;
    struct msy_json_span quoted, value;
    bool good = true;
    for (size_t next = 0; good && msy_json_next(&json, &quoted, &value);) {
        char *name = calloc(quoted.len, 1);
        size_t len = 0;
        good = name != NULL;
        if (good && (map || msy_json_decode(quoted, name, &len)) &&
            (example->members < EXAMPLE_MEMBERS_MAX || json_object_get(object, name) != NULL)) {
            const meshsync_type *inner = map ? &members[1].type : NULL;
            for (size_t i = 0; i < count && inner == NULL; i++, next = (next + 1) % count) {
                inner = strcmp(members[next].name, name) == 0 ? &members[next].type : NULL;
            }
            json_t *old = json_object_get(object, name);
            example->members += old == NULL;
            good = json_object_set_new_nocheck(
                       object, name, example_merge(example, old, inner, value, depth + 1)) == 0;
        }
        free(name);
    }
    return good;
}

/* Returns a new reference, or NULL. `type` is NULL for a part that the column lacks. */
static json_t *example_merge(struct example *example, json_t *old, const meshsync_type *type,
                             struct msy_json_span json, uint32_t depth)
{
    /* Besides members, only text can change, because it also stands for the null type. */
    if (type != NULL && type->kind == MESHSYNC_KIND_STR && type->lists == 0) {
        type = NULL;
    }
    if (depth > MESHSYNC_DEPTH_MAX ||
        (type != NULL && type->kind != MESHSYNC_KIND_STR && type->kind != MESHSYNC_KIND_STRUCT &&
         type->kind != MESHSYNC_KIND_MAP)) {
        return json_null();
    }
    const enum example_form form = example_form_of_text(json);
    json_t *merged =
        old != NULL && example_form_of(old) >= form ? json_incref(old) : example_new(form);
    bool good = merged != NULL;
    if (good && form == EXAMPLE_OBJECT) {
        good = example_merge_members(example, merged, type, json, depth);
    } else if (form == EXAMPLE_ARRAY && json_is_array(merged)) {
        meshsync_type item = type != NULL ? *type : (meshsync_type){.lists = 0};
        const meshsync_type *inner = item.lists > 0 ? &item : NULL;
        item.lists = (uint8_t)(item.lists - (inner != NULL));
        for (struct msy_json_span value; good && msy_json_next(&json, NULL, &value);) {
            json_t *first = json_array_get(merged, 0);
            good = json_array_set_new(merged, 0,
                                      example_merge(example, first, inner, value, depth + 1)) == 0;
        }
    }
    if (!good) {
        json_decref(merged);
    }
    return good ? merged : NULL;
}

bool example_add(struct example *example, const meshsync_type *type, const char *text, size_t len)
{
    struct msy_json_span json = {text, len};
    if (!msy_json_valid(&json, MSY_JSON_DEPTH_MAX)) {
        return true;
    }
    json_t *merged = example_merge(example, example->value, type, json, 0);
    json_decref(example->value);
    example->value = merged;
    return merged != NULL;
}
