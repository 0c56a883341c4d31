/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a schema, determines its dialect, and links its compiled parts. */
#include "ml/rules/schema.h"

#include <stdlib.h>

#include "ml/rules/keywords.h"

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

/* Passes the traits of alternatives upwards, and cuts references that reach no inner value. */
static meshsync_status schema_link(struct compiler *at, struct msy_value_rule *rule)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t height = 1;
    rule->height = UINT32_MAX;
    at->nesting += 1;
    for (int kind = 0; kind < MSY_APPLICATORS; kind++) {
        for (size_t i = 0; i < rule->applied[kind].count && status == MESHSYNC_OK; i++) {
            struct msy_value_rule *part = rule->applied[kind].rules[i];
            if (part == NULL) {
                continue;
            }
            if (part->height == 0 && at->nesting <= SCHEMA_NESTING_MAX) {
                status = schema_link(at, part);
            }
            if (part->height == 0 || part->height > SCHEMA_NESTING_MAX) {
                rule->applied[kind].rules[i] = NULL;
                status = schema_leave(at, 0,
                                      schema_fail(at, MESHSYNC_E_LIMIT,
                                                  "a $ref is endlessly recursive or too indirect; "
                                                  "put it inside \"properties\" or \"items\""));
                continue;
            }
            height = part->height < height ? height : part->height + 1;
            rule->names_null |= part->names_null && kind < MSY_APPLY_IF;
            rule->names_finite |= part->names_finite;
        }
    }
    at->nesting -= 1;
    rule->names_null |= at->set->model && !rule->constrains; /* The type Any. */
    rule->height = height;
    return status;
}

static bool schema_is_model(const json_t *json)
{
    return json_is_string(json_object_get(json, "title")) &&
           json_is_object(json_object_get(json, "properties"));
}

static meshsync_status schema_dialect(struct compiler *at)
{
    struct msy_ruleset *set = at->set;
    const json_t *given = json_object_get(set->json, "x-dialect");
    const json_int_t dialect = json_integer_value(given);
    json_t *parts = json_object_get(set->json, "$defs");
    bool model = schema_is_model(set->json);
    for (void *it = json_object_iter(parts); it != NULL; it = json_object_iter_next(parts, it)) {
        model |= schema_is_model(json_object_iter_value(it));
    }
    set->legacy = given != NULL ? dialect < 2 : at->mode <= MSY_RULESET_LEGACY_MAP;
    set->ambiguous = set->model = model && !set->legacy;
    return given == NULL || dialect == 1 || dialect == 2
               ? MESHSYNC_OK
               : schema_leave(at, 0, schema_invalid(at, "\"x-dialect\" must be 1 or 2"));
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
    meshsync_status status = schema_dialect(at);
    status = status == MESHSYNC_OK ? msy_keywords_compile(at, set->json, &set->root) : status;
    for (struct msy_value_rule *rule = set->all; rule != NULL; rule = rule->next) {
        status = status == MESHSYNC_OK && rule->height == 0 ? schema_link(at, rule) : status;
    }
    for (const struct msy_value_rule *rule = set->all; rule != NULL; rule = rule->next) {
        for (size_t i = 0; i < rule->members_count; i++) {
            const struct msy_member_rule *member = &rule->members[i];
            set->ambiguous |= member->required && member->rule != NULL && member->rule->names_null;
        }
    }
    return status;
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
        free((void *)rule->prefix.rules);
        free((void *)rule->patterned.rules);
        for (int kind = 0; kind < MSY_APPLICATORS; kind++) {
            free((void *)rule->applied[kind].rules);
        }
        free(rule);
    }
    pcre2_match_data_free(set->match);
    pcre2_match_context_free(set->limits);
    json_decref(set->json);
    free(set->devices);
    free(set);
}
