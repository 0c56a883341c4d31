/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles the supported subset of JSON Schema, and locates the mistakes in a schema. */
#include "ml/rules/schema.h"

#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    /* Each $ref is expanded, so these bound the work for a schema that references parts repeatedly:
     * the total of keywords, list items and pattern bytes, and the nesting of schemas. */
    SCHEMA_PARTS_MAX = 4 * MESHSYNC_RULES_BYTES_MAX,
    SCHEMA_NESTING_MAX = 4 * MESHSYNC_RULES_DEPTH_MAX,
    SCHEMA_RULE_PARTS = 16, /* What one schema counts for. */
    /* Backtracking steps and memory for one match. The steps take about 10 ms. */
    SCHEMA_MATCH_STEPS_MAX = 1000000,
    SCHEMA_MATCH_KIB_MAX = 256 << 10
};

const char *const msy_ruleset_type_names[MSY_JSON_TYPES] = {
    "null", "boolean", "integer", "number", "string", "array", "object"};
const char *const msy_ruleset_bound_names[MSY_RULESET_BOUNDS] = {"minimum", "exclusiveMinimum",
                                                                 "maximum", "exclusiveMaximum"};
static const char *const schema_annotations[] = {
    "$schema",  "$id",         "$comment", "$defs",           "definitions",
    "title",    "description", "default",  "examples",        "deprecated",
    "readOnly", "writeOnly",   "format",   "contentEncoding", "contentMediaType"};

/* ---- Values ---- */

void msy_datum_of_json(const json_t *json, struct msy_datum *datum)
{
    *datum = (struct msy_datum){.type = MSY_JSON_NULL, .json = json};
    if (json_is_boolean(json)) {
        datum->type = MSY_JSON_BOOLEAN;
        datum->integer = json_is_true(json);
    } else if (json_is_number(json)) {
        datum->type = json_is_integer(json) ? MSY_JSON_INTEGER : MSY_JSON_NUMBER;
        datum->integer = json_integer_value(json);
        datum->real = json_number_value(json);
    } else if (json_is_string(json)) {
        datum->type = MSY_JSON_STRING;
        datum->text = msy_bytes(json_string_value(json), json_string_length(json));
    } else if (json_is_array(json) || json_is_object(json)) {
        datum->type = json_is_array(json) ? MSY_JSON_ARRAY : MSY_JSON_OBJECT;
    }
}

/* Returns by how much a number exceeds its nearest double. */
static int64_t datum_excess(const struct msy_datum *number)
{
    if (number->type != MSY_JSON_INTEGER) {
        return 0;
    }
    const uint64_t rounded = number->real < 0        ? (uint64_t)(int64_t)number->real
                             : number->real < 0x1p64 ? (uint64_t)number->real
                                                     : 0;
    return (int64_t)((uint64_t)number->integer - rounded);
}

/* Rounds a number as storing it in a narrow float column would. */
static double datum_narrow(double real, int32_t kind)
{
    int exponent = 0;
    (void)frexp(real, &exponent);
    const int unit = kind == MESHSYNC_KIND_F4 ? (exponent > -125 ? exponent : -125) - 24
                                              : (exponent > -13 ? exponent : -13) - 11;
    return ldexp(nearbyint(ldexp(real, -unit)), unit);
}

int msy_datum_compare(const struct msy_datum *a, const struct msy_datum *b)
{
    const uint32_t numbers = MSY_JSON_INTEGER | MSY_JSON_NUMBER;
    if ((a->type & numbers) != 0 && (b->type & numbers) != 0) {
        /* 0.1 in an f4 column is slightly more than 0.1, but must satisfy "maximum": 0.1. */
        const bool narrow =
            b->kind == 0 && (a->kind == MESHSYNC_KIND_F4 || a->kind == MESHSYNC_KIND_F2);
        const double other = narrow ? datum_narrow(b->real, a->kind) : b->real;
        const int order = (a->real > other) - (a->real < other);
        return order != 0 || narrow ? order : (int)(datum_excess(a) - datum_excess(b));
    }
    if (a->type != b->type) {
        return a->type < b->type ? -1 : 1;
    }
    return a->type == MSY_JSON_STRING    ? msy_bytes_compare(a->text, b->text)
           : a->type == MSY_JSON_BOOLEAN ? (int)(a->integer - b->integer)
                                         : 0;
}

/* ---- Keywords ---- */

struct compiler {
    struct msy_ruleset *set;
    enum msy_ruleset_mode mode;
    meshsync_error *error;
    char where[128]; /* The location in the schema, truncated. */
    size_t parts;
    uint32_t depth, nesting, lists;
};

static meshsync_status schema_compile(struct compiler *at, json_t *json,
                                      struct msy_value_rule **out);

static meshsync_status schema_fail(const struct compiler *at, meshsync_status status,
                                   const char *problem)
{
    char where[100];
    msy_text_escape(at->where, where, sizeof where);
    return msy_fail(at->error, status, "rules%s%s: %s", where[0] != '\0' ? " at " : "", where,
                    problem);
}

static meshsync_status schema_invalid(const struct compiler *at, const char *problem)
{
    return schema_fail(at, MESHSYNC_E_INVALID, problem);
}

/* Appends a name to the location, and returns the location's previous length. */
static size_t schema_enter(struct compiler *at, const char *name)
{
    const size_t len = strlen(at->where);
    (void)snprintf(at->where + len, sizeof at->where - len, "/%s", name);
    return len;
}

/* Ends a part of the schema. A later release may have stored parts that this one does not know. */
static meshsync_status schema_leave(struct compiler *at, size_t len, meshsync_status status)
{
    at->where[len] = '\0';
    return at->mode == MSY_RULESET_STORED && status != MESHSYNC_E_NO_MEMORY ? MESHSYNC_OK : status;
}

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
    return MESHSYNC_OK;
}

static meshsync_status schema_const(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    if (json_is_array(json) || json_is_object(json)) {
        return schema_invalid(at, "expected a string, a number, a boolean or null");
    }
    msy_datum_of_json(json, &rule->constant);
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

static meshsync_status schema_pattern(struct compiler *at, json_t *json,
                                      struct msy_value_rule *rule)
{
    PCRE2_UCHAR cause[128] = "";
    char problem[192];
    PCRE2_SIZE offset = 0;
    size_t bytes = 0;
    int code = 0;
    if (!json_is_string(json)) {
        return schema_invalid(at, "expected a regular expression in a string");
    }
    /* No JIT: it counts steps differently, so nodes could disagree about the match limit. */
    rule->pattern_text = json_string_value(json);
    rule->pattern = pcre2_compile((PCRE2_SPTR)rule->pattern_text, json_string_length(json),
                                  PCRE2_UTF | PCRE2_UCP | PCRE2_ALT_BSUX | PCRE2_NEVER_BACKSLASH_C,
                                  &code, &offset, NULL);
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
    if (at->mode == MSY_RULESET_MAP && at->lists == 0 && json_array_size(json) > 0) {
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
        status = member != NULL ? schema_compile(at, json_object_iter_value(it), &member->rule)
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
    const meshsync_status status = schema_compile(at, json, &rule->items);
    at->lists -= 1;
    at->depth -= 1;
    return status;
}

static meshsync_status schema_ref(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    static const char *const places[][2] = {{"#/$defs/", "$defs"},
                                            {"#/definitions/", "definitions"}};
    const char *text = json_string_value(json);
    for (size_t i = 0; i < 2 && text != NULL; i++) {
        const size_t len = strlen(places[i][0]);
        json_t *target =
            strncmp(text, places[i][0], len) == 0
                ? json_object_get(json_object_get(at->set->json, places[i][1]), text + len)
                : NULL;
        if (target != NULL) {
            return schema_compile(at, target, &rule->referenced);
        }
    }
    return schema_invalid(at, "expected \"#/$defs/NAME\", with a NAME that this schema defines");
}

/* Accepts the form in which generators describe an optional value. */
static meshsync_status schema_any_of(struct compiler *at, json_t *json, struct msy_value_rule *rule)
{
    for (size_t i = 0; i < 2 && json_array_size(json) == 2; i++) {
        const json_t *one = json_array_get(json, i);
        const char *type = json_string_value(json_object_get(one, "type"));
        if (json_object_size(one) == 1 && type != NULL && strcmp(type, "null") == 0) {
            return schema_compile(at, json_array_get(json, 1 - i), &rule->optional);
        }
    }
    return schema_invalid(at, "only one schema and {\"type\": \"null\"} can be combined; list "
                              "several types in \"type\" instead");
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
    if (column != NULL && at->mode == MSY_RULESET_MAP) {
        return schema_invalid(at, "each field of a map, or of a table stored by column, conflicts "
                                  "alone; use \"devices\"");
    }
    at->set->column = column;
    return devices != NULL ? schema_devices(at, devices) : MESHSYNC_OK;
}

static void schema_set_range(struct msy_value_rule *rule)
{
    if (rule->choices != NULL || rule->constant.type != 0 || rule->referenced != NULL ||
        rule->optional != NULL) {
        return; /* The range stays empty. */
    }
    rule->above = -HUGE_VAL;
    rule->below = HUGE_VAL;
    for (int i = 0; i < MSY_RULESET_BOUNDS; i++) {
        if ((rule->bounds_set >> i & 1) != 0) {
            rule->above = i < 2 ? fmax(rule->above, rule->bounds[i].real) : rule->above;
            rule->below = i < 2 ? rule->below : fmin(rule->below, rule->bounds[i].real);
        }
    }
}

static meshsync_status schema_keyword(struct compiler *at, const char *name, json_t *json,
                                      struct msy_value_rule *rule)
{
    static const struct {
        const char *name;
        meshsync_status (*compile)(struct compiler *at, json_t *json, struct msy_value_rule *rule);
    } keywords[] = {{"type", schema_type},         {"enum", schema_enum},
                    {"const", schema_const},       {"pattern", schema_pattern},
                    {"required", schema_required}, {"properties", schema_properties},
                    {"items", schema_items},       {"$ref", schema_ref},
                    {"anyOf", schema_any_of},      {"x-prefer", schema_prefer}};
    const size_t annotations = sizeof schema_annotations / sizeof *schema_annotations;
    const size_t bound = schema_find(msy_ruleset_bound_names, MSY_RULESET_BOUNDS, name);
    at->parts += 1;
    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        if (strcmp(name, keywords[i].name) == 0) {
            at->parts += json_array_size(json) + json_string_length(json);
            return keywords[i].compile(at, json, rule);
        }
    }
    if (bound < MSY_RULESET_BOUNDS) {
        msy_datum_of_json(json, &rule->bounds[bound]);
        rule->bounds_set |= json_is_number(json) ? 1U << bound : 0;
        return json_is_number(json) ? MESHSYNC_OK : schema_invalid(at, "expected a number");
    }
    if (strcmp(name, "minLength") == 0 || strcmp(name, "maxLength") == 0) {
        return schema_length(at, json, name[1] == 'i' ? &rule->length_min : &rule->length_max);
    }
    if (strcmp(name, "minItems") == 0 || strcmp(name, "maxItems") == 0) {
        return schema_length(at, json, name[1] == 'i' ? &rule->items_min : &rule->items_max);
    }
    if (schema_find(schema_annotations, annotations, name) < annotations ||
        (strcmp(name, "additionalProperties") == 0 && json_is_true(json))) {
        return MESHSYNC_OK;
    }
    return schema_invalid(
        at, rule == at->set->root && json_is_object(json)
                ? "unsupported keyword; if it is a column, put it in \"properties\""
                : "unsupported keyword; remove it, or use type, enum, minimum, maximum, "
                  "minLength, maxLength, pattern, required, properties or items");
}

static meshsync_status schema_compile(struct compiler *at, json_t *json,
                                      struct msy_value_rule **out)
{
    at->parts += SCHEMA_RULE_PARTS;
    if (!json_is_object(json) && !json_is_boolean(json)) {
        return schema_invalid(at, "expected a schema, such as {\"type\": \"string\"}");
    }
    if (at->depth > MESHSYNC_RULES_DEPTH_MAX || at->nesting > SCHEMA_NESTING_MAX) {
        return schema_fail(
            at, MESHSYNC_E_LIMIT,
            "the schema is recursive or more than 8 levels deep; describe fewer levels");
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
    rule->length_max = rule->items_max = UINT64_MAX;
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

/* ---- Whole schemas ---- */

static meshsync_status schema_parse(meshsync_bytes text, json_t **json, meshsync_error *error)
{
    json_error_t problem = {.line = 0};
    char cause[JSON_ERROR_TEXT_LENGTH];
    if (text.len > MESHSYNC_RULES_BYTES_MAX) {
        return msy_fail(
            error, MESHSYNC_E_LIMIT,
            "rules are limited to %d bytes: remove descriptions, examples and indentation",
            MESHSYNC_RULES_BYTES_MAX);
    }
    *json = json_loadb(text.len > 0 ? (const char *)text.data : "", text.len,
                       JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, &problem);
    if (*json != NULL) {
        return json_is_object(*json)
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_INVALID,
                              "rules must be one JSON object, such as {\"required\": [\"name\"]}");
    }
    if (problem.text[0] == '\0' || json_error_code(&problem) == json_error_out_of_memory) {
        return msy_ml_no_memory(error);
    }
    msy_text_escape(problem.text, cause, sizeof cause);
    return msy_fail(
        error, MESHSYNC_E_INVALID, "rules, line %d, column %d: %s; %s", problem.line,
        problem.column, cause,
        json_error_code(&problem) == json_error_numeric_overflow
            ? "write a large number in the form 1.8e19"
            : "expected JSON, with double quotes and without comments or trailing commas");
}

static meshsync_status schema_build(struct compiler *at)
{
    struct msy_ruleset *set = at->set;
    set->match = pcre2_match_data_create(1, NULL);
    set->limits = pcre2_match_context_create(NULL);
    if (set->match == NULL || set->limits == NULL) {
        return msy_ml_no_memory(at->error);
    }
    (void)pcre2_set_match_limit(set->limits, SCHEMA_MATCH_STEPS_MAX);
    (void)pcre2_set_heap_limit(set->limits, SCHEMA_MATCH_KIB_MAX);
    return schema_compile(at, set->json, &set->root);
}

meshsync_status msy_ruleset_new(meshsync_bytes text, enum msy_ruleset_mode mode,
                                struct msy_ruleset **set, meshsync_error *error)
{
    struct compiler at = {.set = calloc(1, sizeof **set), .mode = mode, .error = error};
    *set = NULL;
    if (at.set == NULL) {
        return msy_ml_no_memory(error);
    }
    meshsync_status status = schema_parse(text, &at.set->json, error);
    if (status == MESHSYNC_OK && json_object_size(at.set->json) > 0 &&
        (status = schema_build(&at)) == MESHSYNC_OK) {
        *set = at.set;
        return MESHSYNC_OK;
    }
    msy_ruleset_free(at.set);
    return schema_leave(&at, 0, status);
}

void msy_ruleset_free(struct msy_ruleset *set)
{
    if (set == NULL) {
        return;
    }
    while (set->all != NULL) {
        struct msy_value_rule *rule = set->all;
        set->all = rule->next;
        pcre2_code_free(rule->pattern);
        free(rule->matches);
        free(rule->choices);
        free(rule->members);
        free(rule);
    }
    pcre2_match_data_free(set->match);
    pcre2_match_context_free(set->limits);
    json_decref(set->json);
    free(set->devices);
    free(set);
}
