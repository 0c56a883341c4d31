/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the parts of valid rules that do not fit their table or space, and counts bad rows. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "ml/rules/schema.h"

enum { REVIEW_NUMBERS = MSY_JSON_INTEGER | MSY_JSON_NUMBER, REVIEW_NAME_BYTES = 80 };
enum {
    REVIEW_STEPS_MAX = 100000,   /* Shared definitions can be reached in very many ways. */
    REVIEW_ROW_BYTES = 16 << 10, /* A larger row counts as several. */
    REVIEW_ROWS_MAX = 1000       /* The rows that stand in for the columns of an untyped table. */
};

struct review {
    const char *collection;
    meshsync_snapshot *snapshot;
    meshsync_table *table;
    meshsync_table_info info;
    struct msy_ruleset *set;
    uint8_t basis[MESHSYNC_DIGEST_BYTES];
    json_t *sampled; /* An untyped table's names, each with true if the rules name it too. */
    size_t steps;
    bool spans_columns;  /* A rule needs the whole row. */
    const char *unknown; /* The first column or member that the rules name and the table lacks. */
    char *out;
};

/* Appends a line if it is new and fits. */
static void review_warn(char *out, const char *before, const char *name, const char *after)
{
    const size_t len = strlen(out);
    const size_t room = MESHSYNC_RULES_REVIEW_BYTES_MAX - len;
    char escaped[REVIEW_NAME_BYTES];
    msy_text_escape(name, escaped, sizeof escaped);
    if ((size_t)snprintf(out + len, room, "%s '%s'%s\n", before, escaped, after) >= room ||
        strstr(out, out + len) != out + len) {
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
    case MESHSYNC_KIND_STRUCT:
    case MESHSYNC_KIND_MAP: return MSY_JSON_OBJECT;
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
    if (rule->has_moments && (types & MSY_JSON_STRING) == 0) {
        return "a date bound applies only to times and strings";
    }
    if ((rule->bounds_set != 0 || rule->multiple.type != 0) && rule->format != MSY_FORMAT_DECIMAL &&
        (types & REVIEW_NUMBERS) == 0) {
        return rule->bounds_set != 0 ? "minimum and maximum apply only to numbers"
                                     : "multipleOf applies only to numbers";
    }
    if ((rule->pattern != NULL || rule->length_min > 0 || rule->length_max < UINT64_MAX) &&
        (types & MSY_JSON_STRING) == 0) {
        return "pattern, minLength and maxLength apply only to strings";
    }
    if ((rule->items != NULL || rule->prefix.count > 0 || rule->unique || rule->items_min > 0 ||
         rule->items_max < UINT64_MAX) &&
        (types & MSY_JSON_ARRAY) == 0) {
        return "items, minItems and maxItems apply only to lists and vectors";
    }
    return rule->members_count > 0 && (types & MSY_JSON_OBJECT) == 0
               ? "properties and required apply only to objects"
               : NULL;
}

static const char *review_value(struct review *at, const struct msy_value_rule *rule,
                                const meshsync_type *type, int depth);

static const char *review_members(struct review *at, const struct msy_value_rule *rule,
                                  const meshsync_type *type)
{
    const meshsync_column *members = NULL;
    const size_t count = meshsync_type_members(type, &members);
    const bool map = type->kind == MESHSYNC_KIND_MAP;
    const char *problem =
        map && count > 1 ? review_value(at, rule->additional, &members[1].type, 0) : NULL;
    for (size_t i = 0;
         i < rule->members_count && problem == NULL && at->steps++ <= REVIEW_STEPS_MAX; i++) {
        const struct msy_member_rule *member = &rule->members[i];
        size_t place = map ? 1 : 0;
        while (!map && place < count && strcmp(members[place].name, member->name) != 0) {
            place++;
        }
        if (place < count) {
            problem = review_value(at, member->rule, &members[place].type, 0);
        } else if (member->rule == NULL || member->rule->types != 0) {
            at->unknown = at->unknown != NULL ? at->unknown : member->name;
            review_warn(at->out, "the struct has no member", member->name,
                        "; check the spelling in the rules");
        }
    }
    return problem;
}

static const char *review_value(struct review *at, const struct msy_value_rule *rule,
                                const meshsync_type *type, int depth)
{
    const uint32_t types = review_types(type, depth);
    if (rule == NULL || types == MSY_JSON_ANY || at->steps++ > REVIEW_STEPS_MAX) {
        return NULL;
    }
    const char *problem = review_mismatch(rule, types);
    if (problem == NULL && types == MSY_JSON_OBJECT) {
        problem = review_members(at, rule, type);
    }
    for (int kind = 0; kind <= MSY_APPLY_ONE_OF && problem == NULL; kind++) {
        for (size_t i = 0; i < rule->applied[kind].count; i++) {
            const struct msy_value_rule *part = rule->applied[kind].rules[i];
            if (part != NULL && part->types == MSY_JSON_NULL) {
                continue;
            }
            problem = review_value(at, part, type, depth);
            if ((problem == NULL) == (kind >= MSY_APPLY_ANY_OF)) {
                break;
            }
        }
    }
    return problem != NULL ? problem : review_value(at, rule->items, type, depth + 1);
}

/* `rule` may be NULL. */
static void review_column(struct review *at, const char *name, const struct msy_value_rule *rule)
{
    const meshsync_table_info *info = &at->info;
    if (json_object_iter_set_new(at->sampled, json_object_iter_at(at->sampled, name),
                                 json_true()) == 0) {
        return;
    }
    const char *current = msy_ml_current_name(info->names, info->names_count, name);
    if (current == NULL) {
        review_warn(at->out, "column", name,
                    " was dropped, so its rules have no effect; remove them");
        return;
    }
    name = current;
    const size_t count = info->key_count + info->columns_count;
    for (size_t i = 0; i < count; i++) {
        const meshsync_column *column =
            i < info->key_count ? &info->key[i] : &info->columns[i - info->key_count];
        if (strcmp(column->name, name) != 0) {
            continue;
        }
        const char *problem = review_value(at, rule, &column->type, 0);
        if (problem != NULL && i + info->untyped_count < count) {
            char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
            char rest[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
            (void)snprintf(rest, sizeof rest, " has the type %s, but %s",
                           meshsync_type_format(&column->type, type), problem);
            review_warn(at->out, "column", name, rest);
        }
        return;
    }
    at->unknown = at->unknown != NULL ? at->unknown : name;
    review_warn(at->out,
                at->sampled != NULL ? "the first rows have no column" : "the table has no column",
                name, "; check the spelling in the rules");
}

static void review_row(struct review *at, const struct msy_value_rule *rule)
{
    if (rule == NULL || (at->steps += 1 + rule->members_count) > REVIEW_STEPS_MAX) {
        return;
    }
    if (at->sampled == NULL && review_mismatch(rule, MSY_JSON_OBJECT) != NULL) {
        review_warn(at->out, "each row of", at->collection,
                    " is an object; put the rules for a column under its name in \"properties\"");
    }
    at->spans_columns |= rule->members_min > 0 || rule->members_max < UINT64_MAX;
    for (size_t i = 0; i < rule->members_count; i++) {
        at->spans_columns |= rule->members[i].required;
        if (rule->members[i].rule == NULL || rule->members[i].rule->types != 0) {
            review_column(at, rule->members[i].name, rule->members[i].rule);
        }
    }
    for (int kind = 0; kind < MSY_APPLICATORS; kind++) {
        at->spans_columns |= kind >= MSY_APPLY_ANY_OF && rule->applied[kind].count > 0;
        for (size_t i = 0; i < rule->applied[kind].count && kind != MSY_APPLY_NOT; i++) {
            review_row(at, rule->applied[kind].rules[i]);
        }
    }
}

static meshsync_status review_sample(struct review *at, meshsync_error *error)
{
    meshsync_scan *scan = NULL;
    at->sampled = json_object();
    meshsync_status status =
        at->sampled != NULL
            ? meshsync_snapshot_use_rules(at->snapshot, MESHSYNC_RULES_IGNORE, error)
            : msy_ml_no_memory(error);
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(at->snapshot, at->collection, NULL, &scan, error)
                 : status;
    for (size_t rows = 0; rows < REVIEW_ROWS_MAX && status == MESHSYNC_OK; rows++) {
        meshsync_table_row row = {.size = sizeof row};
        status = meshsync_table_next(at->table, scan, &row, error);
        for (size_t i = 0; status == MESHSYNC_OK && i < row.cells_count; i++) {
            rows += row.cells[i].bytes.len / REVIEW_ROW_BYTES;
            status = json_object_set_new_nocheck(at->sampled, row.cells[i].name, json_false()) == 0
                         ? MESHSYNC_OK
                         : msy_ml_no_memory(error);
        }
        meshsync_snapshot_release(at->snapshot);
    }
    meshsync_scan_close(scan);
    const bool unknown =
        status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_NOT_FOUND;
    if (unknown) {
        (void)json_object_clear(at->sampled);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END || unknown
               ? meshsync_snapshot_use_rules(at->snapshot, MESHSYNC_RULES_APPLY, error)
               : status;
}

static meshsync_status review_preferred(struct review *at, meshsync_error *error)
{
    const char *name = msy_ml_current_name(at->info.names, at->info.names_count, at->set->column);
    int32_t ordered = 0;
    review_column(at, at->set->column, NULL);
    const meshsync_status status =
        name != NULL && at->info.exact != 0
            ? meshsync_table_column_ordered(at->table, at->snapshot, name, &ordered, error)
            : MESHSYNC_OK;
    if (ordered != 0) {
        review_warn(at->out, "\"x-prefer\" ranks column", name,
                    " by value, not by the order of its categories; prefer a column of numbers");
    }
    return status;
}

static meshsync_status review_table(struct review *at, meshsync_error *error)
{
    meshsync_status status = meshsync_table_get_info(at->table, at->snapshot, &at->info, error);
    if (status == MESHSYNC_OK && at->info.columns_count == 0) {
        status = review_sample(at, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    review_row(at, at->set->root);
    if (at->set->column != NULL) {
        status = review_preferred(at, error);
    }
    /* Dicts may omit an optional member, so that is suspect only beside a name without a rule. */
    bool suspect = at->sampled == NULL;
    for (void *it = json_object_iter(at->sampled); it != NULL;
         it = json_object_iter_next(at->sampled, it)) {
        suspect |= json_is_false(json_object_iter_value(it));
    }
    if (!suspect) {
        at->out[0] = '\0';
    }
    return status;
}

/* Writes the warnings about columns. Returns E_NOT_FOUND if no rules apply. */
static meshsync_status review_open(struct review *at, meshsync_space *space, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_bytes json = {NULL, 0};
    at->info.size = sizeof at->info;
    at->out[0] = '\0';
    meshsync_status status = meshsync_snapshot_open(space, &at->snapshot, error);
    status = status == MESHSYNC_OK ? meshsync_rules_get(at->snapshot, at->collection, &json, error)
                                   : status;
    status =
        status == MESHSYNC_OK ? msy_ruleset_new(json, MSY_RULESET_STORED, &at->set, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)crypto_generichash(at->basis, sizeof at->basis, json.data, json.len, NULL, 0);
    if (at->set == NULL || (status = meshsync_table_open(space, at->collection, &options,
                                                         &at->table, error)) == MESHSYNC_E_TYPE) {
        (void)msy_fail(error, MESHSYNC_E_NOT_FOUND, "no rules apply to \"%s\"", at->collection);
        return MESHSYNC_E_NOT_FOUND;
    }
    return status == MESHSYNC_OK ? review_table(at, error) : status;
}

static void review_close(struct review *at)
{
    json_decref(at->sampled);
    meshsync_table_close(at->table);
    msy_ruleset_free(at->set);
    meshsync_snapshot_close(at->snapshot);
}

/* Inlining would exceed the limit for a stack frame. */
__attribute__((noinline)) meshsync_status msy_rules_check_columns(meshsync_space *space,
                                                                  const char *collection,
                                                                  const char *json,
                                                                  meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    char warnings[MESHSYNC_RULES_REVIEW_BYTES_MAX] = "";
    struct review at = {.collection = collection, .out = warnings, .info.size = sizeof at.info};
    meshsync_status status = meshsync_snapshot_open(space, &at.snapshot, error);
    if (status == MESHSYNC_OK) {
        status = msy_ruleset_new(meshsync_bytes_of(json), MSY_RULESET_STORED, &at.set, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_table_open(space, collection, &options, &at.table, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get_info(at.table, at.snapshot, &at.info, error);
    }
    if (status == MESHSYNC_OK && at.set != NULL && at.info.columns_count > 0) {
        status = review_table(&at, error);
    }
    if (status == MESHSYNC_OK && at.unknown != NULL) {
        char escaped[REVIEW_NAME_BYTES];
        msy_text_escape(at.unknown, escaped, sizeof escaped);
        status = msy_fail(error, MESHSYNC_E_REFUSED,
                          "the rules name '%s', which is no column or member of \"%s\": check the "
                          "spelling, or set force",
                          escaped, collection);
    }
    review_close(&at);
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
    struct review at = {.collection = collection, .out = out};
    meshsync_error inner;
    if (msy_ml_given(out, "out", error) != MESHSYNC_OK) {
        return MESHSYNC_E_INVALID;
    }
    meshsync_status status = review_open(&at, space, &inner);
    if (status == MESHSYNC_OK && at.set->unknown != NULL) {
        review_warn(out, "the keyword", at.set->unknown, " is unknown and is not checked");
    }
    if (status == MESHSYNC_OK && at.spans_columns && at.info.by_column != 0) {
        review_warn(
            out, "each field of", collection,
            " is checked alone, so \"required\" and other rules for whole rows have no effect");
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < at.set->devices_count; i++) {
        status = review_device(space, at.set->devices[i], out, &inner);
    }
    review_close(&at);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
}

/* ---- Counting ---- */

static void review_mix(struct review *at, const void *data, size_t len)
{
    uint8_t key[sizeof at->basis];
    memcpy(key, at->basis, sizeof key);
    (void)crypto_generichash(at->basis, sizeof at->basis, data, len, key, sizeof key);
}

/* Returns the length of the first part of an encoded path, with its terminator. */
static size_t review_key_len(meshsync_bytes path)
{
    size_t len = 0;
    while (len + 2 < path.len && (path.data[len] != 0 || path.data[len + 1] == 0xff)) {
        len++;
    }
    return len + 2;
}

static meshsync_status review_count(struct review *at, meshsync_rules_status *result,
                                    meshsync_error *error)
{
    uint8_t last[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    meshsync_scan *scan = NULL; /* It closes with the snapshot. */
    meshsync_entry entry;
    for (size_t i = 0; i < at->info.columns_count; i++) {
        review_mix(at, at->info.columns[i].name, strlen(at->info.columns[i].name));
        review_mix(at, &at->info.columns[i].type, sizeof(meshsync_type));
    }
    if (memcmp(result->basis, at->basis, sizeof at->basis) == 0) {
        return MESHSYNC_OK;
    }
    result->quarantined = 0;
    memset(result->basis, 0, sizeof result->basis);
    meshsync_status status = meshsync_snapshot_hold(at->snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_quarantine_open(at->snapshot, at->collection, NULL, &scan, error)
                 : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        /* The bad fields of one row follow each other. */
        if (len == 0 || entry.key.len < len || memcmp(entry.key.data, last, len) != 0) {
            len = review_key_len(entry.key);
            memcpy(last, entry.key.data, len);
            result->quarantined += 1;
        }
        meshsync_snapshot_release(at->snapshot);
    }
    if (status == MESHSYNC_E_END) {
        memcpy(result->basis, at->basis, sizeof at->basis);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status meshsync_rules_get_status(meshsync_space *space, const char *collection,
                                          int32_t count, meshsync_rules_status *result,
                                          meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error inner;
    char unused[MESHSYNC_RULES_REVIEW_BYTES_MAX];
    const bool valid =
        result != NULL && result->size >= sizeof *result && (count == 0 || count == 1);
    struct review at = {.collection = collection, .out = valid ? result->warnings : unused};
    meshsync_status status = review_open(&at, space, &inner); /* A bad handle is reported first. */
    if (!valid && at.snapshot != NULL) {
        status = msy_fail(&inner, MESHSYNC_E_INVALID,
                          "result is NULL or lacks its size, or count is neither 0 nor 1");
    }
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_collection(at.snapshot, collection, &info, &inner)
                 : status;
    if (status == MESHSYNC_OK && valid && count == 1) {
        review_mix(&at, info.digest, sizeof info.digest);
        status = review_count(&at, result, &inner);
    }
    review_close(&at);
    return status == MESHSYNC_OK ? status
                                 : msy_fail_from(error, status, &inner, "%s", inner.message);
}
