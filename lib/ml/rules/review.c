/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the parts of valid rules that do not fit their table or space, and so do nothing useful. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "ml/rules/schema.h"

enum { REVIEW_NUMBERS = MSY_JSON_INTEGER | MSY_JSON_NUMBER, REVIEW_NAME_BYTES = 80 };

/* Appends a line if it fits. */
static void review_warn(char *out, const char *before, const char *name, const char *after)
{
    const size_t len = strlen(out);
    const size_t room = MESHSYNC_RULES_REVIEW_BYTES_MAX - len;
    char escaped[REVIEW_NAME_BYTES];
    msy_text_escape(name, escaped, sizeof escaped);
    if ((size_t)snprintf(out + len, room, "%s '%s'%s\n", before, escaped, after) >= room) {
        out[len] = '\0';
    }
}

/* Returns the JSON types of the values that lie `depth` levels of items inside a column. */
static uint32_t review_types(const meshsync_type *type, int depth)
{
    if (depth < type->lists + type->dims_count) {
        return MSY_JSON_ARRAY;
    }
    switch (type->kind) {
    case MESHSYNC_KIND_JSON: return MSY_JSON_ANY;
    case MESHSYNC_KIND_BOOL: return MSY_JSON_BOOLEAN;
    case MESHSYNC_KIND_DECIMAL: return REVIEW_NUMBERS;
    default: return type->kind <= MESHSYNC_KIND_F8 ? REVIEW_NUMBERS : MSY_JSON_STRING;
    }
}

/* Returns why a rule does not suit values of these types, or NULL. */
static const char *review_mismatch(const struct msy_value_rule *rule, uint32_t types)
{
    uint32_t listed = rule->constant.type;
    for (size_t i = 0; i < rule->choices_count; i++) {
        listed |= rule->choices[i].type;
    }
    if ((rule->types > MSY_JSON_NULL && (rule->types & types) == 0) ||
        (listed > MSY_JSON_NULL && (listed & types) == 0)) {
        return "type, enum or const excludes every value";
    }
    if (rule->bounds_set != 0 && (types & REVIEW_NUMBERS) == 0) {
        return "minimum and maximum apply only to numbers";
    }
    if ((rule->pattern != NULL || rule->length_min > 0 || rule->length_max < UINT64_MAX) &&
        (types & MSY_JSON_STRING) == 0) {
        return "pattern, minLength and maxLength apply only to strings";
    }
    if ((rule->items != NULL || rule->items_min > 0 || rule->items_max < UINT64_MAX) &&
        (types & MSY_JSON_ARRAY) == 0) {
        return "items, minItems and maxItems apply only to lists and vectors";
    }
    return rule->members_count > 0 && (types & MSY_JSON_OBJECT) == 0
               ? "properties and required apply only to objects"
               : NULL;
}

static const char *review_value(const struct msy_value_rule *rule, const meshsync_type *type,
                                int depth)
{
    if (rule == NULL) {
        return NULL;
    }
    const char *problem = review_mismatch(rule, review_types(type, depth));
    problem = problem != NULL ? problem : review_value(rule->referenced, type, depth);
    problem = problem != NULL ? problem : review_value(rule->optional, type, depth);
    return problem != NULL ? problem : review_value(rule->items, type, depth + 1);
}

/* `rule` may be NULL. */
static void review_column(const meshsync_table_info *info, const char *name,
                          const struct msy_value_rule *rule, char *out)
{
    const size_t count = info->key_count + info->columns_count;
    for (size_t i = 0; i < count; i++) {
        const meshsync_column *column =
            i < info->key_count ? &info->key[i] : &info->columns[i - info->key_count];
        if (strcmp(column->name, name) != 0) {
            continue;
        }
        const char *problem = review_value(rule, &column->type, 0);
        if (problem != NULL && i + info->untyped_count < count) {
            char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
            char rest[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
            (void)snprintf(rest, sizeof rest, " has the type %s, but %s",
                           meshsync_type_format(&column->type, type), problem);
            review_warn(out, "column", name, rest);
        }
        return;
    }
    review_warn(out, "the table has no column", name, "; check the spelling in the rules");
}

static void review_row(const meshsync_table_info *info, const char *collection,
                       const struct msy_value_rule *rule, char *out)
{
    if (rule == NULL) {
        return;
    }
    if (review_mismatch(rule, MSY_JSON_OBJECT) != NULL) {
        review_warn(out, "each row of", collection,
                    " is an object; put the rules for a column under its name in \"properties\"");
    }
    for (size_t i = 0; i < rule->members_count; i++) {
        review_column(info, rule->members[i].name, rule->members[i].rule, out);
    }
    review_row(info, collection, rule->referenced, out);
    review_row(info, collection, rule->optional, out);
}

static meshsync_status review_table(meshsync_space *space, meshsync_snapshot *snapshot,
                                    const char *collection, const struct msy_ruleset *set,
                                    char *out, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table *table = NULL;
    meshsync_status status = meshsync_table_open(space, collection, &options, &table, error);
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &info, error) : status;
    if (status == MESHSYNC_OK && info.columns_count > 0) {
        review_row(&info, collection, set->root, out);
        if (set->column != NULL) {
            review_column(&info, set->column, NULL, out);
        }
    }
    meshsync_table_close(table);
    return status;
}

static meshsync_status review_device(meshsync_space *space, const uint8_t *device, char *out,
                                     meshsync_error *error)
{
    meshsync_access access = {.size = sizeof access};
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_status status;
    do {
        status = meshsync_access_next(space, &access, error);
    } while (status == MESHSYNC_OK && memcmp(access.device, device, sizeof access.device) != 0);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    review_warn(out, "this node knows no device",
                sodium_bin2hex(id, sizeof id, device, sizeof access.device),
                " in the space; check the id in \"x-prefer\"");
    return MESHSYNC_OK;
}

meshsync_status meshsync_rules_review(meshsync_space *space, const char *collection, char *out,
                                      meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    struct msy_ruleset *set = NULL;
    meshsync_bytes json;
    meshsync_error inner;
    if (msy_ml_given(out, "out", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    out[0] = '\0';
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, &inner);
    status =
        status == MESHSYNC_OK ? meshsync_rules_get(snapshot, collection, &json, &inner) : status;
    status =
        status == MESHSYNC_OK ? msy_ruleset_new(json, MSY_RULESET_STORED, &set, &inner) : status;
    if (set != NULL) {
        status = review_table(space, snapshot, collection, set, out, &inner);
        for (size_t i = 0; i < set->devices_count && status == MESHSYNC_OK; i++) {
            status = review_device(space, set->devices[i], out, &inner);
        }
    }
    msy_ruleset_free(set);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "%s", inner.message);
}
