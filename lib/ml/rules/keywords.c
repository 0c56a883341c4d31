/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the supported subset of JSON Schema, and locates the mistakes in a schema. */
#include "ml/rules/keywords.h"

#include <float.h>
#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ml/rules/pattern.h"

const char *const msy_ruleset_type_names[MSY_JSON_TYPES] = {
    "null", "boolean", "integer", "number", "string", "array", "object"};
const char *const msy_ruleset_bound_names[MSY_RULESET_BOUNDS] = {"minimum", "exclusiveMinimum",
                                                                 "maximum", "exclusiveMaximum"};
static const char *const schema_applicators[MSY_APPLICATORS] = {"$ref", "allOf", "anyOf", "oneOf",
                                                                "then", "else",  "if",    "not"};
static const char *const schema_annotations[] = {
    "$schema",  "$id",         "$comment", "$defs",           "definitions",
    "title",    "description", "default",  "examples",        "deprecated",
    "readOnly", "writeOnly",   "format",   "contentEncoding", "contentMediaType"};

/* Returns the position of a name, which may be NULL, or `count`. */
static size_t schema_find(const char *const *names, size_t count, const char *name)
{
    size_t i = name != NULL ? 0 : count;
    while (i < count && strcmp(names[i], name) != 0) {
        i++;
    }
    return i;
}

static meshsync_status schema_type(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    const size_t count = json_array_size(json);
    uint32_t types = 0;
    for (size_t i = 0; i == 0 || i < count; i++) {
        const char *name = json_string_value(count > 0 ? json_array_get(json, i) : json);
        types |= 1U << schema_find(msy_ruleset_type_names, MSY_JSON_TYPES, name);
    }
    if (types > MSY_JSON_ANY) {
        return schema_invalid(at, "expected \"string\", \"number\", \"integer\", \"boolean\", "
                                  "\"object\", \"array\" or \"null\", or a list of these");
    }
    rule->types = types | ((types & MSY_JSON_NUMBER) != 0 ? MSY_JSON_INTEGER : 0);
    rule->names_null |= (types & MSY_JSON_NULL) != 0;
    return MESHSYNC_OK;
}

static int schema_order(const void *a, const void *b)
{
    return msy_datum_compare(a, b);
}

static meshsync_status schema_enum(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    const size_t count = json_array_size(json);
    bool scalars = count > 0;
    struct msy_datum *choices = calloc(count + 1, sizeof *choices);
    if (choices == NULL) {
        return msy_ml_no_memory(at->error);
    }
    for (size_t i = 0; i < count; i++) {
        msy_datum_of_json(json_array_get(json, i), &choices[i]);
        scalars = scalars && choices[i].type < MSY_JSON_ARRAY;
    }
    if (!scalars) {
        free(choices);
        return schema_invalid(at,
                              "expected a list of one or more strings, numbers, booleans or null");
    }
    qsort(choices, count, sizeof *choices, schema_order);
    rule->choices = choices;
    rule->choices_count = count;
    rule->names_null |= choices[0].type == MSY_JSON_NULL;
    return MESHSYNC_OK;
}

static meshsync_status schema_const(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    if (json_is_array(json) || json_is_object(json)) {
        return schema_invalid(at, "expected a string, a number, a boolean or null");
    }
    msy_datum_of_json(json, &rule->constant);
    rule->names_null |= json_is_null(json);
    return MESHSYNC_OK;
}

static meshsync_status schema_length(const struct compiler *at, const json_t *json,
                                     uint64_t *length)
{
    const double number = json_number_value(json);
    if (!json_is_number(json) || number < 0 || floor(number) < number) {
        return schema_invalid(at, "expected a whole number that is not negative");
    }
    *length = number < 0x1p64 ? (uint64_t)number : UINT64_MAX;
    return MESHSYNC_OK;
}

static meshsync_status schema_regex(struct compiler *at, const char *text,
                                    struct msy_value_rule *rule)
{
    PCRE2_UCHAR cause[128] = "";
    char problem[192];
    PCRE2_SIZE offset = 0;
    size_t bytes = 0;
    int code = 0;
    if (text == NULL) {
        return schema_invalid(at, "expected a regular expression in a string");
    }
    rule->pattern_text = text;
    rule->pattern = msy_pattern_compile(text, at->set->model, &code, &offset);
    if (rule->pattern == NULL && code != PCRE2_ERROR_HEAP_FAILED) {
        (void)pcre2_get_error_message(code, cause, sizeof cause);
        (void)snprintf(problem, sizeof problem, "%s at offset %zu", (const char *)cause, offset);
        return schema_invalid(at, problem);
    }
    (void)pcre2_pattern_info(rule->pattern, PCRE2_INFO_SIZE, &bytes);
    at->parts += bytes / sizeof(struct msy_datum);
    rule->matches = calloc(MSY_RULESET_MATCHES, sizeof *rule->matches);
    return rule->pattern != NULL && rule->matches != NULL ? MESHSYNC_OK
                                                          : msy_ml_no_memory(at->error);
}

static meshsync_status schema_pattern(struct compiler *at, json_t *json,
                                      struct msy_value_rule *rule)
{
    return schema_regex(at, json_string_value(json), rule);
}

/* Compiles a rule that has only a pattern. */
static meshsync_status schema_matcher(struct compiler *at, const char *text,
                                      struct msy_value_rule **out)
{
    const meshsync_status status = msy_keywords_compile(at, json_true(), out);
    return status == MESHSYNC_OK && *out != NULL ? schema_regex(at, text, *out) : status;
}

/* Finds a member among the first `known`, or adds it. Returns NULL if memory runs out. */
static struct msy_member_rule *schema_member(struct msy_value_rule *rule, size_t known,
                                             const char *name)
{
    for (size_t i = 0; i < known; i++) {
        if (strcmp(rule->members[i].name, name) == 0) {
            return &rule->members[i];
        }
    }
    if (msy_ml_reserve((void *)&rule->members, &rule->members_cap, rule->members_count + 1,
                       sizeof *rule->members, NULL) != MESHSYNC_OK) {
        return NULL;
    }
    rule->members[rule->members_count] = (struct msy_member_rule){.name = name};
    return &rule->members[rule->members_count++];
}

static meshsync_status schema_required(struct compiler *at, json_t *json,
                                       struct msy_value_rule *rule)
{
    const size_t known = rule->members_count;
    bool names = json_is_array(json);
    for (size_t i = 0; i < json_array_size(json); i++) {
        names = names && json_is_string(json_array_get(json, i));
    }
    if (!names) {
        return schema_invalid(at, "expected a list of names, next to \"properties\"");
    }
    if (schema_is_for_map(at) && !at->set->model && at->lists == 0 && json_array_size(json) > 0) {
        return schema_invalid(at, "each field of a map, or of a table stored by column, is checked "
                                  "alone; remove \"required\"");
    }
    for (size_t i = 0; i < json_array_size(json); i++) {
        struct msy_member_rule *member =
            schema_member(rule, known, json_string_value(json_array_get(json, i)));
        if (member == NULL) {
            return msy_ml_no_memory(at->error);
        }
        member->required = true;
    }
    return MESHSYNC_OK;
}

static meshsync_status schema_properties(struct compiler *at, json_t *json,
                                         struct msy_value_rule *rule)
{
    const size_t known = rule->members_count;
    meshsync_status status =
        json_is_object(json) ? MESHSYNC_OK
                             : schema_invalid(at, "expected an object with a schema for each name");
    at->depth += 1;
    for (void *it = json_object_iter(json); it != NULL && status == MESHSYNC_OK;
         it = json_object_iter_next(json, it)) {
        struct msy_member_rule *member = schema_member(rule, known, json_object_iter_key(it));
        const size_t len = schema_enter(at, json_object_iter_key(it));
        status = member != NULL
                     ? msy_keywords_compile(at, json_object_iter_value(it), &member->rule)
                     : msy_ml_no_memory(at->error);
        status = schema_leave(at, len, status);
    }
    at->depth -= 1;
    return status;
}

static meshsync_status schema_items(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    at->depth += 1;
    at->lists += 1;
    const meshsync_status status = msy_keywords_compile(at, json, &rule->items);
    at->lists -= 1;
    at->depth -= 1;
    return status;
}

static meshsync_status schema_list_init(const struct compiler *at, size_t count,
                                        struct msy_rule_list *list)
{
    list->rules = (struct msy_value_rule **)calloc(count + 1, sizeof(struct msy_value_rule *));
    list->count = list->rules != NULL ? count : 0;
    return list->rules != NULL ? MESHSYNC_OK : msy_ml_no_memory(at->error);
}

static meshsync_status schema_list(struct compiler *at, json_t *json, struct msy_rule_list *list)
{
    meshsync_status status = json_array_size(json) > 0
                                 ? schema_list_init(at, json_array_size(json), list)
                                 : schema_invalid(at, "expected a list of one or more schemas");
    for (size_t i = 0; i < list->count && status == MESHSYNC_OK; i++) {
        char index[24];
        (void)snprintf(index, sizeof index, "%zu", i);
        const size_t len = schema_enter(at, index);
        status = schema_leave(at, len,
                              msy_keywords_compile(at, json_array_get(json, i), &list->rules[i]));
    }
    return status;
}

/* Compiles a definition only once, so that it can refer to itself. */
static meshsync_status schema_shared(struct compiler *at, json_t *json, struct msy_value_rule **out)
{
    for (struct msy_value_rule *rule = at->set->all; rule != NULL; rule = rule->next) {
        if (rule->source == json && json_is_object(json)) {
            *out = rule;
            return MESHSYNC_OK;
        }
    }
    const uint32_t depth = at->depth;
    at->depth = 0;
    const meshsync_status status = msy_keywords_compile(at, json, out);
    at->depth = depth;
    return status;
}

static meshsync_status schema_ref(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    static const char *const places[][2] = {{"#/$defs/", "$defs"},
                                            {"#/definitions/", "definitions"}};
    const char *text = json_is_string(json) ? json_string_value(json) : "";
    struct msy_rule_list *list = &rule->applied[MSY_APPLY_REF];
    json_t *target = !at->set->legacy && strcmp(text, "#") == 0 ? at->set->json : NULL;
    for (size_t i = 0; i < 2; i++) {
        const size_t len = strlen(places[i][0]);
        if (strncmp(text, places[i][0], len) == 0) {
            target = json_object_get(json_object_get(at->set->json, places[i][1]), text + len);
        }
    }
    if (target == NULL) {
        return schema_invalid(at,
                              "expected \"#/$defs/NAME\", with a NAME that this schema defines");
    }
    const meshsync_status status = schema_list_init(at, 1, list);
    return status != MESHSYNC_OK
               ? status
               : (at->set->legacy ? msy_keywords_compile : schema_shared)(at, target, list->rules);
}

static meshsync_status schema_any_of(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    bool known = !at->set->legacy;
    for (size_t i = 0; i < 2 && json_array_size(json) == 2; i++) {
        const json_t *one = json_array_get(json, i);
        const char *type = json_string_value(json_object_get(one, "type"));
        known |= json_object_size(one) == 1 && type != NULL && strcmp(type, "null") == 0;
    }
    return known ? schema_list(at, json, &rule->applied[MSY_APPLY_ANY_OF])
                 : schema_invalid(at, "dialect 1 has no unions; remove \"x-dialect\"");
}

static meshsync_status schema_prefix(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    at->lists += 1;
    const meshsync_status status = schema_list(at, json, &rule->prefix);
    at->lists -= 1;
    return status;
}

static meshsync_status schema_patterned(struct compiler *at, json_t *json,
                                        struct msy_value_rule *rule)
{
    meshsync_status status =
        json_is_object(json)
            ? schema_list_init(at, 2 * json_object_size(json), &rule->patterned)
            : schema_invalid(at, "expected an object with a schema for each pattern");
    struct msy_value_rule **pair = rule->patterned.rules;
    for (void *it = json_object_iter(json); it != NULL && status == MESHSYNC_OK;
         it = json_object_iter_next(json, it), pair += 2) {
        status = schema_matcher(at, json_object_iter_key(it), &pair[0]);
        status = status == MESHSYNC_OK
                     ? msy_keywords_compile(at, json_object_iter_value(it), &pair[1])
                     : status;
    }
    return status;
}

static meshsync_status schema_multiple(struct compiler *at, json_t *json,
                                       struct msy_value_rule *rule)
{
    if (json_number_value(json) <= 0) {
        return schema_invalid(at, "expected a positive number");
    }
    msy_datum_of_json(json, &rule->multiple);
    return MESHSYNC_OK;
}

static meshsync_status schema_unique(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    rule->unique = json_is_true(json);
    return json_is_boolean(json) ? MESHSYNC_OK : schema_invalid(at, "expected true or false");
}

static meshsync_status schema_finite(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    if (json_is_false(json) && rule == at->set->root) {
        at->set->nan_is_number = true;
        return MESHSYNC_OK;
    }
    rule->finite = rule->names_finite = json_is_true(json);
    return rule->finite ? MESHSYNC_OK
                        : schema_invalid(at, "expected true, or false at the top level");
}

/* The tag of a union is required, even if each alternative has a default for it. */
static meshsync_status schema_discriminator(struct compiler *at, json_t *json,
                                            struct msy_value_rule *rule)
{
    const char *name = json_string_value(json_object_get(json, "propertyName"));
    if (name == NULL) {
        return schema_invalid(at, "expected {\"propertyName\": NAME}");
    }
    struct msy_member_rule *member = schema_member(rule, rule->members_count, name);
    if (member == NULL) {
        return msy_ml_no_memory(at->error);
    }
    member->required = true;
    return MESHSYNC_OK;
}

static meshsync_status schema_format(struct compiler *at, const char *name,
                                     struct msy_value_rule *rule)
{
    const char *pattern = msy_pattern_of_format(name);
    rule->format = strcmp(name, "date") == 0        ? MSY_FORMAT_DATE
                   : strcmp(name, "date-time") == 0 ? MSY_FORMAT_TIME
                   : strcmp(name, "decimal") == 0   ? MSY_FORMAT_DECIMAL
                                                    : MSY_FORMAT_OTHER;
    rule->format_name = pattern != NULL || rule->format != MSY_FORMAT_OTHER ? name : NULL;
    return pattern != NULL ? schema_matcher(at, pattern, &rule->format_pattern) : MESHSYNC_OK;
}

static meshsync_status schema_bound(const struct compiler *at, const json_t *json, size_t bound,
                                    struct msy_value_rule *rule)
{
    struct msy_datum datum;
    msy_datum_of_json(json, &datum);
    if (json_is_number(json)) {
        /* A bound has several names. The stricter value applies. */
        if ((rule->bounds_set >> bound & 1) == 0 ||
            (msy_datum_compare(&datum, &rule->bounds[bound]) > 0) == (bound < 2)) {
            rule->bounds[bound] = datum;
        }
        rule->bounds_set |= 1U << bound;
        return MESHSYNC_OK;
    }
    if (rule->moment_texts[bound] != NULL) {
        return schema_invalid(at, "this bound is already set under another name; remove one");
    }
    if (at->set->legacy || !json_is_string(json) ||
        !msy_moment_parse(datum.text, &rule->moments[bound])) {
        return schema_invalid(at, at->set->legacy
                                      ? "expected a number"
                                      : "expected a number, or an ISO 8601 date, time or duration");
    }
    rule->moment_texts[bound] = json;
    rule->has_moments = true;
    return MESHSYNC_OK;
}

static meshsync_status schema_devices(struct compiler *at, const json_t *json)
{
    const size_t count = json_array_size(json);
    bool good = count > 0;
    at->set->devices = calloc(count + 1, sizeof *at->set->devices);
    if (at->set->devices == NULL) {
        return msy_ml_no_memory(at->error);
    }
    for (size_t i = 0; i < count && good; i++) {
        const json_t *id = json_array_get(json, i);
        good = json_string_length(id) == (size_t)2 * MESHSYNC_NODE_ID_BYTES &&
               sodium_hex2bin(at->set->devices[i], MESHSYNC_NODE_ID_BYTES, json_string_value(id),
                              json_string_length(id), NULL, NULL, NULL) == 0;
    }
    at->set->devices_count = good ? count : 0;
    return good ? MESHSYNC_OK
                : schema_invalid(at,
                                 "\"devices\" must list full device ids of 64 hexadecimal digits");
}

static meshsync_status schema_prefer(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    const json_t *devices = json_object_get(json, "devices");
    const char *column = json_string_value(json_object_get(json, "column"));
    if (rule != at->set->root) {
        return schema_invalid(at, "it applies to the whole collection; move it to the top level");
    }
    if (json_object_size(json) != 1 || (devices == NULL && column == NULL)) {
        return schema_invalid(at, "expected either {\"devices\": [ID, ...]} or {\"column\": NAME}");
    }
    if (column != NULL && schema_is_for_map(at)) {
        return schema_invalid(at, "each field of a map, or of a table stored by column, conflicts "
                                  "alone; use \"devices\"");
    }
    at->set->column = column;
    return devices != NULL ? schema_devices(at, devices) : MESHSYNC_OK;
}

static void schema_set_range(struct msy_value_rule *rule)
{
    if (rule->choices != NULL || rule->constant.type != 0 || rule->combines ||
        rule->multiple.type != 0) {
        return; /* The range stays empty. */
    }
    rule->above = MSY_DATUM_NAN;
    rule->below = DBL_MAX;
    for (int i = 0; i < MSY_RULESET_BOUNDS; i++) {
        if ((rule->bounds_set >> i & 1) != 0) {
            rule->above = i < 2 ? fmax(rule->above, rule->bounds[i].real) : rule->above;
            rule->below = i < 2 ? rule->below : fmin(rule->below, rule->bounds[i].real);
        }
    }
}

struct schema_keyword {
    const char *name;
    meshsync_status (*compile)(struct compiler *at, json_t *json, struct msy_value_rule *rule);
};

/* Compiles a keyword that dialect 1 lacks. Returns E_NOT_FOUND for an unknown one. */
static meshsync_status schema_keyword_2(struct compiler *at, const char *name, json_t *json,
                                        struct msy_value_rule *rule)
{
    /* pydantic keeps its own names for the constraints of a union or of a validated field. */
    static const char *const bounds[] = {"formatMinimum",
                                         "formatExclusiveMinimum",
                                         "formatMaximum",
                                         "formatExclusiveMaximum",
                                         "ge",
                                         "gt",
                                         "le",
                                         "lt"};
    static const struct schema_keyword keywords[] = {
        {"prefixItems", schema_prefix},         {"patternProperties", schema_patterned},
        {"multipleOf", schema_multiple},        {"multiple_of", schema_multiple},
        {"uniqueItems", schema_unique},         {"x-finite", schema_finite},
        {"discriminator", schema_discriminator}};
    const size_t bound = schema_find(bounds, sizeof bounds / sizeof *bounds, name);
    const size_t kind = schema_find(schema_applicators, MSY_APPLICATORS, name);
    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        if (strcmp(name, keywords[i].name) == 0) {
            return keywords[i].compile(at, json, rule);
        }
    }
    if (bound < sizeof bounds / sizeof *bounds) {
        return schema_bound(at, json, bound % MSY_RULESET_BOUNDS, rule);
    }
    if (kind <= MSY_APPLY_ONE_OF) {
        return schema_list(at, json, &rule->applied[kind]);
    }
    if (kind < MSY_APPLICATORS) {
        const meshsync_status status = schema_list_init(at, 1, &rule->applied[kind]);
        return status == MESHSYNC_OK ? msy_keywords_compile(at, json, rule->applied[kind].rules)
                                     : status;
    }
    if (strcmp(name, "additionalProperties") == 0 || strcmp(name, "propertyNames") == 0) {
        return msy_keywords_compile(at, json, name[0] == 'a' ? &rule->additional : &rule->names);
    }
    if (strcmp(name, "minProperties") == 0 || strcmp(name, "maxProperties") == 0) {
        return schema_length(at, json, name[1] == 'i' ? &rule->members_min : &rule->members_max);
    }
    at->set->unknown = name;
    return at->set->model ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

static meshsync_status schema_keyword(struct compiler *at, const char *name, json_t *json,
                                      struct msy_value_rule *rule)
{
    static const struct schema_keyword keywords[] = {
        {"type", schema_type},         {"enum", schema_enum},
        {"const", schema_const},       {"pattern", schema_pattern},
        {"required", schema_required}, {"properties", schema_properties},
        {"items", schema_items},       {"$ref", schema_ref},
        {"anyOf", schema_any_of},      {"x-prefer", schema_prefer}};
    const size_t annotations = sizeof schema_annotations / sizeof *schema_annotations;
    const size_t bound = schema_find(msy_ruleset_bound_names, MSY_RULESET_BOUNDS, name);
    at->parts += 1;
    if (at->set->model && strcmp(name, "format") == 0 && json_is_string(json)) {
        return schema_format(at, json_string_value(json), rule);
    }
    if (schema_find(schema_annotations, annotations, name) < annotations ||
        (strcmp(name, "x-dialect") == 0 && rule == at->set->root) ||
        (strcmp(name, "additionalProperties") == 0 && json_is_true(json))) {
        return MESHSYNC_OK;
    }
    rule->constrains = true;
    rule->combines |= schema_find(schema_applicators, MSY_APPLICATORS, name) < MSY_APPLICATORS;
    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        if (strcmp(name, keywords[i].name) == 0) {
            at->parts += json_array_size(json) + json_string_length(json);
            return keywords[i].compile(at, json, rule);
        }
    }
    if (bound < MSY_RULESET_BOUNDS) {
        return schema_bound(at, json, bound, rule);
    }
    if (strcmp(name, "minLength") == 0 || strcmp(name, "maxLength") == 0) {
        return schema_length(at, json, name[1] == 'i' ? &rule->length_min : &rule->length_max);
    }
    if (strcmp(name, "minItems") == 0 || strcmp(name, "maxItems") == 0) {
        return schema_length(at, json, name[1] == 'i' ? &rule->items_min : &rule->items_max);
    }
    const meshsync_status status =
        at->set->legacy
            ? schema_invalid(at, "dialect 1 lacks this keyword; remove it or \"x-dialect\"")
            : schema_keyword_2(at, name, json, rule);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    return schema_invalid(
        at, rule == at->set->root && json_is_object(json)
                ? "unsupported keyword; if it is a column, put it in \"properties\""
                : "unsupported keyword; remove it, or use type, enum, minimum, maximum, "
                  "minLength, maxLength, pattern, required, properties or items");
}

meshsync_status msy_keywords_compile(struct compiler *at, json_t *json, struct msy_value_rule **out)
{
    at->parts += SCHEMA_RULE_PARTS;
    if (!json_is_object(json) && !json_is_boolean(json)) {
        return schema_invalid(at, "expected a schema, such as {\"type\": \"string\"}");
    }
    if (at->depth > MESHSYNC_RULES_DEPTH_MAX ||
        at->nesting > (at->set->legacy ? SCHEMA_NESTING_MAX : SCHEMA_SHARED_NESTING_MAX)) {
        return schema_fail(at, MESHSYNC_E_LIMIT,
                           "the schema is more than 8 levels deep; move inner levels to \"$defs\"");
    }
    if (at->parts > SCHEMA_PARTS_MAX) {
        return schema_fail(
            at, MESHSYNC_E_LIMIT,
            "the schema is too large once compiled; use fewer references or simpler patterns");
    }
    struct msy_value_rule *rule = calloc(1, sizeof *rule);
    if (rule == NULL) {
        return msy_ml_no_memory(at->error);
    }
    rule->types = json_is_false(json) ? 0 : MSY_JSON_ANY;
    rule->length_max = rule->items_max = rule->members_max = UINT64_MAX;
    rule->source = json;
    rule->next = at->set->all;
    *out = at->set->all = rule;
    meshsync_status status = MESHSYNC_OK;
    at->nesting += 1;
    for (void *it = json_object_iter(json); it != NULL && status == MESHSYNC_OK;
         it = json_object_iter_next(json, it)) {
        const char *name = json_object_iter_key(it);
        const size_t len = schema_enter(at, name);
        status = schema_leave(at, len, schema_keyword(at, name, json_object_iter_value(it), rule));
    }
    at->nesting -= 1;
    schema_set_range(rule);
    return status;
}
