/* SPDX-License-Identifier: Apache-2.0 */
/* Checks rows, fields and plain values against a compiled schema, and ranks siblings. */
#include "ml/rules/check.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/list_order.h"
#include "base/text_note.h"
#include "ml/rules/renames.h"

enum {
    CHECK_TEXT_BYTES = 64,   /* Holds a number, and the part of a string that a message shows. */
    CHECK_NESTING_MAX = 200, /* Schemas that are being applied at once. This bounds the stack. */
    /* Unions can take exponential time, so a value gets steps in proportion to its size. */
    CHECK_STEPS_MIN = 100000,
    CHECK_STEPS_PER_BYTE = 64
};

/* Keeps a rarer check out of the frame that every value and every level of nesting pays for. */
#define CHECK_APART __attribute__((noinline))

struct check {
    struct msy_ruleset *set;
    meshsync_error *reason; /* May be NULL. */
    /* The path to the value that is being checked. An item has no name. */
    struct {
        const char *name;
        size_t index; /* Or the maximum length of the name. */
    } path[CHECK_NESTING_MAX + 1];
    uint32_t depth, nesting;
    const meshsync_candidate *value;
    int64_t steps_left;
    bool extended;  /* The steps for the value's size were added. */
    bool undecided; /* A limit was reached, so no alternative or negation may accept the value. */
};

/* ---- Messages ---- */

static const char *check_describe(const struct msy_datum *datum, char out[CHECK_TEXT_BYTES])
{
    char start[40] = "";
    char escaped[CHECK_TEXT_BYTES - 8];
    size_t len = CHECK_TEXT_BYTES - 1;
    meshsync_cell cell = {.integer = datum->integer, .real = datum->real};
    switch (datum->type) {
    case MSY_JSON_BOOLEAN: return datum->integer != 0 ? "true" : "false";
    case MSY_JSON_INTEGER:
        cell.type.kind = datum->real < 0 ? MESHSYNC_KIND_I8 : MESHSYNC_KIND_U8;
        break;
    case MSY_JSON_NUMBER:
        if (isnan(datum->real)) {
            return "NaN";
        }
        cell.type.kind = datum->kind == MESHSYNC_KIND_F4 ? MESHSYNC_KIND_F4 : MESHSYNC_KIND_F8;
        break;
    case MSY_JSON_STRING:
        len = datum->text.len < sizeof start ? datum->text.len : sizeof start - 1;
        while (len > 0 && len < datum->text.len && (datum->text.data[len] & 0xc0) == 0x80) {
            len--;
        }
        if (len > 0) {
            memcpy(start, datum->text.data, len);
        }
        msy_text_escape(start, escaped, sizeof escaped);
        (void)snprintf(out, CHECK_TEXT_BYTES, "\"%s%s\"", escaped,
                       strlen(start) < datum->text.len ? "..." : "");
        return out;
    case MSY_JSON_ARRAY: return "[...]";
    case MSY_JSON_OBJECT: return "{...}";
    default: return isnan(datum->real) ? "NaN" : "null";
    }
    if (meshsync_cell_text(&cell, out, &len, NULL) == MESHSYNC_OK) {
        out[len] = '\0';
    } else { /* It has too many digits. */
        (void)snprintf(out, CHECK_TEXT_BYTES, "%.15g", datum->real);
    }
    return out;
}

/* Fails with the message "PATH VALUE PROBLEM LIMIT". `datum` and `limit` may be NULL. */
static const char check_not_finite[] = "is not finite";

__attribute__((cold)) static meshsync_status check_refuse(const struct check *at,
                                                          const struct msy_datum *datum,
                                                          const char *problem,
                                                          const struct msy_datum *limit)
{
    char path[CHECK_TEXT_BYTES] = "";
    char texts[3][CHECK_TEXT_BYTES];
    if (at->reason == NULL) {
        return MESHSYNC_E_REFUSED;
    }
    for (size_t i = 0, len = 0; i < at->depth; i++, len = strlen(path)) {
        if (at->path[i].name != NULL) {
            (void)snprintf(path + len, sizeof path - len, "%s%.*s", i > 0 ? "." : "",
                           (int)at->path[i].index, at->path[i].name);
        } else {
            (void)snprintf(path + len, sizeof path - len, "[%zu]", at->path[i].index);
        }
    }
    msy_text_escape(at->depth > 0 ? path : "value", texts[0], sizeof texts[0]);
    const bool is_nan = problem == check_not_finite && datum != NULL &&
                        datum->type != MSY_JSON_STRING && isnan(datum->real);
    return msy_fail_because(
        at->reason, MESHSYNC_E_REFUSED,
        is_nan ? MESHSYNC_REASON_NOT_A_NUMBER : MESHSYNC_REASON_RULES_BROKEN, "%s%s%s %s%s%s",
        texts[0], datum != NULL ? " " : "", datum != NULL ? check_describe(datum, texts[1]) : "",
        problem, limit != NULL ? " " : "", limit != NULL ? check_describe(limit, texts[2]) : "");
}

__attribute__((cold)) static meshsync_status
check_refuse_type(const struct check *at, const struct msy_datum *datum, uint32_t types)
{
    char problem[96] = "is not of type";
    const char *joint = "";
    types &= (types & MSY_JSON_NUMBER) != 0 ? ~(uint32_t)MSY_JSON_INTEGER : types;
    for (int i = 0; i < MSY_JSON_TYPES && at->reason != NULL; i++) {
        const size_t len = strlen(problem);
        if ((types >> i & 1) != 0) {
            (void)snprintf(problem + len, sizeof problem - len, "%s %s", joint,
                           msy_ruleset_type_names[i]);
            joint = " or";
        }
    }
    return check_refuse(at, datum, types != 0 ? problem : "is not allowed", NULL);
}

__attribute__((cold)) static meshsync_status
check_refuse_items(const struct check *at, const struct msy_value_rule *rule, size_t items)
{
    const bool few = items < rule->items_min;
    const struct msy_datum limit = {.type = MSY_JSON_INTEGER,
                                    .integer = (int64_t)(few ? rule->items_min : rule->items_max)};
    char problem[CHECK_TEXT_BYTES];
    (void)snprintf(problem, sizeof problem, "has length %zu %s", items,
                   few ? "< minItems" : "> maxItems");
    return check_refuse(at, NULL, problem, &limit);
}

/* ---- Scalars ---- */

static const char *const check_beyond[MSY_RULESET_BOUNDS] = {"< minimum", "<= exclusiveMinimum",
                                                             "> maximum", ">= exclusiveMaximum"};

static meshsync_status check_number(const struct check *at, const struct msy_value_rule *rule,
                                    const struct msy_datum *datum)
{
    const bool narrow = datum->kind == MESHSYNC_KIND_F4 || datum->kind == MESHSYNC_KIND_F2;
    for (uint32_t left = rule->bounds_set; left != 0; left &= left - 1) {
        const int i = __builtin_ctz(left);
        const struct msy_datum *bound = &rule->bounds[i];
        if ((i < 2 ? datum->real > bound->real : datum->real < bound->real) &&
            !(narrow && i % 2 == 1)) {
            continue;
        }
        const int inside = msy_datum_compare(datum, bound) * (i < 2 ? 1 : -1);
        if (inside < i % 2 || isnan(datum->real)) {
            return check_refuse(
                at, datum, isnan(datum->real) ? "cannot be compared with" : check_beyond[i], bound);
        }
    }
    return rule->multiple.type == 0 || msy_datum_is_multiple(datum, &rule->multiple)
               ? MESHSYNC_OK
               : check_refuse(at, datum, "is not a multiple of", &rule->multiple);
}

static inline meshsync_status check_pattern(struct check *at, const struct msy_value_rule *rule,
                                            const struct msy_datum *datum)
{
    const meshsync_bytes text = datum->text.len > 0 ? datum->text : msy_bytes("", 0);
    uint64_t packed =
        text.len < sizeof packed; /* A 1 and then the bytes, or 0 if they do not fit. */
    for (size_t i = 0; i < text.len && packed != 0; i++) {
        packed = packed << 8 | text.data[i];
    }
    uint64_t *known =
        &rule->matches[(packed * UINT64_C(0x9e3779b97f4a7c15) >> 48) % MSY_RULESET_MATCHES];
    if (packed != 0 && *known == packed) {
        return MESHSYNC_OK;
    }
    const int code =
        pcre2_match(rule->pattern, text.data, text.len, 0, 0, at->set->match, at->set->limits);
    if (code >= 0) {
        *known = packed;
        return MESHSYNC_OK;
    }
    const struct msy_datum pattern = {.type = MSY_JSON_STRING,
                                      .text = meshsync_bytes_of(rule->pattern_text)};
    const bool limited = code == PCRE2_ERROR_MATCHLIMIT || code == PCRE2_ERROR_HEAPLIMIT ||
                         code == PCRE2_ERROR_DEPTHLIMIT;
    at->undecided |= limited;
    return code == PCRE2_ERROR_NOMEMORY
               ? msy_ml_no_memory(at->reason)
               : check_refuse(at, datum,
                              limited ? "exceeds the match limit of pattern"
                                      : "does not match pattern",
                              &pattern);
}

CHECK_APART static meshsync_status check_moment(const struct check *at,
                                                const struct msy_value_rule *rule,
                                                const struct msy_datum *datum)
{
    struct msy_moment moment;
    const bool parsed = msy_moment_parse(datum->text, &moment);
    for (int i = 0; i < MSY_RULESET_BOUNDS; i++) {
        const bool comparable = parsed && moment.kind == rule->moments[i].kind;
        if (rule->moment_texts[i] != NULL &&
            (!comparable ||
             msy_moment_compare(&moment, &rule->moments[i]) * (i < 2 ? 1 : -1) < i % 2)) {
            struct msy_datum bound;
            msy_datum_of_json(rule->moment_texts[i], &bound);
            return check_refuse(at, datum, comparable ? check_beyond[i] : "cannot be compared with",
                                &bound);
        }
    }
    return MESHSYNC_OK;
}

CHECK_APART static meshsync_status check_format(struct check *at, const struct msy_value_rule *rule,
                                                const struct msy_datum *datum)
{
    const struct msy_datum name = {.type = MSY_JSON_STRING,
                                   .text = meshsync_bytes_of(rule->format_name)};
    const meshsync_type real = {.kind = MESHSYNC_KIND_F8};
    meshsync_status status = MESHSYNC_E_REFUSED;
    struct msy_moment moment;
    meshsync_cell cell;
    uint8_t digits[16];
    if (rule->format == MSY_FORMAT_OTHER) {
        status = rule->format_pattern != NULL ? check_pattern(at, rule->format_pattern, datum)
                                              : MESHSYNC_OK;
    } else if (rule->format == MSY_FORMAT_DECIMAL) {
        if (meshsync_cell_parse(datum->text, &real, digits, &cell, NULL) == MESHSYNC_OK &&
            isfinite(cell.real)) {
            return check_number(at, rule,
                                &(struct msy_datum){.type = MSY_JSON_NUMBER, .real = cell.real});
        }
    } else if (msy_moment_parse(datum->text, &moment) && moment.kind == MESHSYNC_KIND_TIME &&
               (rule->format == MSY_FORMAT_TIME || moment.us % INT64_C(86400000000) == 0)) {
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_E_REFUSED ? check_refuse(at, datum, "does not have the format", &name)
                                        : status;
}

static inline meshsync_status check_string(struct check *at, const struct msy_value_rule *rule,
                                           const struct msy_datum *datum)
{
    uint64_t length = datum->text.len;
    at->steps_left -= (int64_t)(length / 8);
    /* A character has one to four bytes, so the size alone often decides. */
    if (datum->kind != MESHSYNC_KIND_BYTES &&
        (length > rule->length_max || (length + 3) / 4 < rule->length_min)) {
        for (size_t i = 0; i < datum->text.len; i++) {
            length -= (datum->text.data[i] & 0xc0) == 0x80;
        }
    }
    if (length < rule->length_min || length > rule->length_max) {
        const bool is_short = length < rule->length_min;
        const struct msy_datum limit = {
            .type = MSY_JSON_INTEGER,
            .integer = (int64_t)(is_short ? rule->length_min : rule->length_max)};
        return check_refuse(
            at, datum, is_short ? "is shorter than minLength" : "is longer than maxLength", &limit);
    }
    meshsync_status status = rule->pattern != NULL ? check_pattern(at, rule, datum) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && rule->format_name != NULL && datum->kind != MESHSYNC_KIND_BYTES) {
        status = check_format(at, rule, datum);
    }
    return status == MESHSYNC_OK && rule->has_moments ? check_moment(at, rule, datum) : status;
}

static bool check_is_choice(const struct msy_value_rule *rule, const struct msy_datum *datum)
{
    for (size_t low = 0, high = rule->choices_count; low < high;) {
        const size_t middle = (low + high) / 2;
        const int order = msy_datum_compare(datum, &rule->choices[middle]);
        if (order == 0) {
            return true;
        }
        low = order > 0 ? middle + 1 : low;
        high = order > 0 ? high : middle;
    }
    return false;
}

/* Applies the keywords that concern values of all types. */
static inline meshsync_status check_kind(const struct check *at, const struct msy_value_rule *rule,
                                         const struct msy_datum *datum)
{
    if ((rule->types & datum->type) == 0 &&
        !(datum->type == MSY_JSON_NUMBER && (rule->types & MSY_JSON_INTEGER) != 0 &&
          isfinite(datum->real) && floor(datum->real) >= datum->real)) {
        return check_refuse_type(at, datum, rule->types);
    }
    if (rule->choices != NULL && !check_is_choice(rule, datum)) {
        return check_refuse(at, datum, "is not in the enum", NULL);
    }
    return rule->constant.type != 0 && msy_datum_compare(datum, &rule->constant) != 0
               ? check_refuse(at, datum, "differs from const", &rule->constant)
               : MESHSYNC_OK;
}

/* ---- Nested values ---- */

/* `rule` may be NULL. */
static meshsync_status check_datum(struct check *at, const struct msy_value_rule *rule,
                                   const struct msy_datum *datum);

/* Checks without a message, where a refusal need not be the verdict. */
static meshsync_status check_quietly(struct check *at, const struct msy_value_rule *rule,
                                     const struct msy_datum *datum)
{
    meshsync_error *reason = at->reason;
    at->reason = NULL;
    const meshsync_status status = check_datum(at, rule, datum);
    at->reason = reason;
    return status;
}

/* Checks a member that is absent, null or NaN. */
static meshsync_status check_null(struct check *at, const struct msy_member_rule *member,
                                  const struct msy_child *child, const struct msy_datum *datum)
{
    const struct msy_value_rule *rule = at->set->legacy ? NULL : member->rule;
    const bool nan = isnan(datum->real);
    if (nan && (at->set->nan_is_number || (rule != NULL && rule->names_finite))) {
        return check_datum(at, rule, datum);
    }
    if (member->required) {
        return rule != NULL && rule->names_null && (child->typed || msy_child_is_given(child))
                   ? check_datum(at, rule, datum)
                   : check_refuse(at, NULL,
                                  nan && rule != NULL ? "is required, but is NaN" : "is required",
                                  NULL);
    }
    return at->set->model && !nan && msy_child_is_given(child) ? check_datum(at, rule, datum)
                                                               : MESHSYNC_OK;
}

/* `member` is NULL unless "properties" or "required" names the child. */
static inline meshsync_status check_child(struct check *at, const struct msy_value_rule *rule,
                                          const struct msy_member_rule *member,
                                          const struct msy_child *child)
{
    struct msy_cell_memory memory;
    struct msy_datum datum;
    meshsync_status status = msy_child_read(child, &memory, &datum);
    if (status == MESHSYNC_OK) {
        at->steps_left -=
            memory.json != NULL && child->cell != NULL ? (int64_t)(child->cell->bytes.len / 2) : 0;
        status = member != NULL && datum.type == MSY_JSON_NULL
                     ? check_null(at, member, child, &datum)
                     : check_datum(at, rule, &datum);
    } else if (status == MESHSYNC_E_REFUSED) {
        at->undecided = true;
        status =
            check_refuse(at, NULL, "is malformed or out of range, so it cannot be checked", NULL);
    }
    json_decref(memory.json);
    return status;
}

/* Checks the child that a walk has reached. */
static meshsync_status check_walked(struct check *at, const struct msy_value_rule *rule,
                                    const struct msy_walk *walk)
{
    at->path[at->depth].name = (const char *)walk->name.data;
    at->path[at->depth++].index = walk->name.data != NULL ? walk->name.len : walk->next - 1;
    const meshsync_status status = check_child(at, rule, NULL, &walk->child);
    at->depth -= 1;
    return status;
}

CHECK_APART static meshsync_status check_finite(struct check *at, const struct msy_datum *datum)
{
    static const struct msy_value_rule finite = {.types = MSY_JSON_ANY,
                                                 .length_max = UINT64_MAX,
                                                 .items_max = UINT64_MAX,
                                                 .members_max = UINT64_MAX,
                                                 .finite = true,
                                                 .names_finite = true};
    meshsync_status status =
        msy_datum_is_finite(datum) ? MESHSYNC_OK : check_refuse(at, datum, check_not_finite, NULL);
    if (datum->type < MSY_JSON_ARRAY || msy_datum_is_finite_vector(datum)) {
        return status;
    }
    for (struct msy_walk walk = {.parent = datum}; status == MESHSYNC_OK && msy_walk_next(&walk);) {
        status = check_walked(at, &finite, &walk);
    }
    return status;
}

/* A shortcut for the commonest cells. False means that the full check decides. */
static inline bool check_is_in_range(const struct msy_value_rule *rule, const meshsync_cell *cell)
{
    const bool is_integer =
        cell->type.kind >= MESHSYNC_KIND_I1 && cell->type.kind <= MESHSYNC_KIND_U4;
    const double real = is_integer ? (double)cell->integer : cell->real;
    const bool is_exact =
        cell->type.kind == MESHSYNC_KIND_F8 ||
        (cell->type.kind == MESHSYNC_KIND_F4 && rule != NULL && rule->bounds_set == 0);
    return (is_integer || is_exact) && cell->type.lists == 0 && cell->type.dims_count == 0 &&
           rule != NULL && (rule->types & (is_integer ? MSY_JSON_INTEGER : MSY_JSON_NUMBER)) != 0 &&
           real > rule->above && real < rule->below;
}

CHECK_APART static meshsync_status check_array(struct check *at, const struct msy_value_rule *rule,
                                               const struct msy_datum *datum)
{
    const size_t count = msy_datum_length(datum);
    struct msy_walk walk = {.parent = datum};
    meshsync_status status = count < rule->items_min || count > rule->items_max
                                 ? check_refuse_items(at, rule, count)
                                 : MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && (i < rule->prefix.count || rule->items != NULL) &&
                       msy_walk_next(&walk);
         i++) {
        const struct msy_value_rule *own =
            i < rule->prefix.count ? rule->prefix.rules[i] : rule->items;
        at->steps_left -= 1;
        if (walk.child.cell == NULL || !check_is_in_range(own, walk.child.cell)) {
            status = check_walked(at, own, &walk);
        }
    }
    if (status != MESHSYNC_OK || !rule->unique) {
        return status;
    }
    status = msy_datum_check_unique(datum, &at->steps_left);
    at->undecided |= status == MESHSYNC_E_REFUSED;
    return status == MESHSYNC_E_EXISTS
               ? check_refuse(at, NULL, "has equal items, which uniqueItems forbids", NULL)
               : status;
}

/* JSON spells the integer keys of a model's dict as strings, but their schema has integers. */
static meshsync_status check_name(struct check *at, const struct msy_value_rule *rule,
                                  const struct msy_datum *name)
{
    const meshsync_type integer = {.kind = MESHSYNC_KIND_I8};
    const meshsync_status status = check_quietly(at, rule, name);
    meshsync_cell cell;
    uint8_t digits[16];
    if (status != MESHSYNC_E_REFUSED || !at->set->model || rule == NULL ||
        rule->applied[MSY_APPLY_REF].count + rule->choices_count == 0 ||
        meshsync_cell_parse(name->text, &integer, digits, &cell, NULL) != MESHSYNC_OK ||
        cell.type.kind != MESHSYNC_KIND_I8) {
        return status;
    }
    const struct msy_datum number = {
        .type = MSY_JSON_INTEGER, .integer = cell.integer, .real = (double)cell.integer};
    return check_quietly(at, rule, &number);
}

/* Applies the keywords for members of any name to one member. */
static meshsync_status check_any_member(struct check *at, const struct msy_value_rule *rule,
                                        const struct msy_walk *walk)
{
    const struct msy_datum name = {.type = MSY_JSON_STRING, .text = walk->name};
    bool listed = json_object_getn(json_object_get(rule->source, "properties"),
                                   (const char *)walk->name.data, walk->name.len) != NULL;
    listed =
        listed || (msy_renames_apply(at->set, walk->parent) && msy_renames_lists(rule, walk->name));
    meshsync_status status = check_name(at, rule->names, &name);
    if (status == MESHSYNC_E_REFUSED) {
        return check_refuse(at, NULL, "breaks propertyNames with the name", &name);
    }
    for (size_t i = 0; i < rule->patterned.count && status == MESHSYNC_OK; i += 2) {
        status = check_quietly(at, rule->patterned.rules[i], &name);
        listed |= status == MESHSYNC_OK;
        status = status == MESHSYNC_OK ? check_walked(at, rule->patterned.rules[i + 1], walk)
                 : status == MESHSYNC_E_REFUSED && !at->undecided ? MESHSYNC_OK
                                                                  : status;
    }
    return status != MESHSYNC_OK || listed || rule->additional == NULL
               ? status
               : check_walked(at, rule->additional, walk);
}

CHECK_APART static meshsync_status check_all_members(struct check *at,
                                                     const struct msy_value_rule *rule,
                                                     const struct msy_datum *datum)
{
    meshsync_status status = MESHSYNC_OK;
    uint64_t count = 0;
    for (struct msy_walk walk = {.parent = datum}; status == MESHSYNC_OK && msy_walk_next(&walk);
         count++) {
        status = check_any_member(at, rule, &walk);
    }
    at->steps_left -= (int64_t)count;
    if (status == MESHSYNC_OK && count < rule->members_min && !msy_datum_is_partial(datum)) {
        return check_refuse(at, NULL, "has fewer members than minProperties", NULL);
    }
    return status == MESHSYNC_OK && count > rule->members_max
               ? check_refuse(at, NULL, "has more members than maxProperties", NULL)
               : status;
}

/* Returns the steps for finding a rule's members. A struct or a map is searched linearly. */
static int64_t check_lookup_steps(const struct msy_value_rule *rule, const struct msy_datum *datum)
{
    const size_t items = datum->members != NULL ? datum->members->items_count : 0;
    return (int64_t)(rule->members_count * (1 + items / 16) / 8);
}

static meshsync_status check_object(struct check *at, const struct msy_value_rule *rule,
                                    const struct msy_datum *datum)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_candidate *row = datum->level == 0 ? datum->row : NULL;
    const uint32_t depth = at->depth++;
    at->path[depth].index = CHECK_TEXT_BYTES;
    at->steps_left -= check_lookup_steps(rule, datum);
    for (size_t i = 0; i < rule->members_count && status == MESHSYNC_OK; i++) {
        struct msy_member_rule *member = &rule->members[i];
        const struct msy_value_rule *own = member->rule;
        const char *name = msy_renames_apply(at->set, datum) ? member->column : member->name;
        const meshsync_cell *cell =
            row != NULL && name != NULL ? msy_datum_column(row, name, &member->place) : NULL;
        if (name == NULL || (cell != NULL && check_is_in_range(own, cell))) {
            continue;
        }
        at->path[depth].name = name;
        if (cell != NULL && cell->type.kind == MESHSYNC_KIND_STR && cell->type.lists == 0 &&
            own != NULL && !own->combines) { /* The next commonest. */
            const struct msy_datum text = {.type = MSY_JSON_STRING, .text = cell->bytes};
            status = check_kind(at, own, &text);
            status = status == MESHSYNC_OK ? check_string(at, own, &text) : status;
            continue;
        }
        const struct msy_child child = msy_child_find(datum, name, &member->place);
        if (child.map != NULL && member->rule != NULL) { /* A field is never required. */
            status = check_child(at, member->rule, &(struct msy_member_rule){.rule = member->rule},
                                 &child);
        } else if (child.map == NULL && (child.cell != NULL || !msy_datum_is_partial(datum))) {
            status = check_child(at, member->rule, member, &child);
        }
    }
    at->depth = depth;
    return status == MESHSYNC_OK &&
                   (rule->additional != NULL || rule->names != NULL || rule->patterned.count > 0 ||
                    rule->members_min > 0 || rule->members_max < UINT64_MAX)
               ? check_all_members(at, rule, datum)
               : status;
}

/* ---- Combinations ---- */

/* Returns false if the type or a tag, which is a member with fixed strings, excludes a rule. */
static bool check_may_match(struct check *at, const struct msy_value_rule *rule,
                            const struct msy_datum *datum)
{
    const uint32_t types = datum->type | (datum->type == MSY_JSON_NUMBER ? MSY_JSON_INTEGER : 0);
    if (rule == NULL || (rule->types & types) == 0) {
        return rule == NULL;
    }
    at->steps_left -= check_lookup_steps(rule, datum);
    for (size_t i = 0; i < rule->members_count && datum->type == MSY_JSON_OBJECT; i++) {
        struct msy_member_rule *member = &rule->members[i];
        const char *name = msy_renames_apply(at->set, datum) ? member->column : member->name;
        if (name == NULL || member->rule == NULL ||
            (member->rule->constant.type == 0 && member->rule->choices == NULL)) {
            continue;
        }
        const struct msy_child child = msy_child_find(datum, name, &member->place);
        struct msy_cell_memory memory;
        struct msy_datum tag;
        const bool differs = msy_child_read(&child, &memory, &tag) == MESHSYNC_OK &&
                             tag.type == MSY_JSON_STRING &&
                             check_quietly(at, member->rule, &tag) == MESHSYNC_E_REFUSED;
        json_decref(memory.json);
        if (differs) {
            return false;
        }
    }
    return rule->applied[MSY_APPLY_REF].count == 0 ||
           check_may_match(at, rule->applied[MSY_APPLY_REF].rules[0], datum);
}

/* A sole candidate gives its own reason, which says more than "matches no alternative". */
static meshsync_status check_union(struct check *at, const struct msy_rule_list *list,
                                   bool exclusive, const struct msy_datum *datum)
{
    const struct msy_value_rule *sole = NULL;
    size_t candidates = 0, matches = 0;
    at->steps_left -= (int64_t)(list->count / 8);
    for (size_t i = 0; i < 2 && list->count == 2 && datum->type != MSY_JSON_NULL; i++) {
        if (list->rules[i] != NULL && list->rules[i]->types == MSY_JSON_NULL) {
            return check_datum(at, list->rules[1 - i], datum);
        }
    }
    for (size_t i = 0; i < list->count && candidates < 2; i++) {
        if (check_may_match(at, list->rules[i], datum)) {
            sole = list->rules[i];
            candidates += 1;
        }
    }
    if (candidates == 1) {
        return check_datum(at, sole, datum);
    }
    for (size_t i = 0; i < list->count && matches < (exclusive ? 2U : 1U); i++) {
        const meshsync_status status = check_may_match(at, list->rules[i], datum)
                                           ? check_quietly(at, list->rules[i], datum)
                                           : MESHSYNC_E_REFUSED;
        if (status != MESHSYNC_OK && (status != MESHSYNC_E_REFUSED || at->undecided)) {
            return status;
        }
        matches += status == MESHSYNC_OK;
    }
    return matches == 1 ? MESHSYNC_OK
                        : check_refuse(at, datum,
                                       matches == 0 ? "matches none of the alternatives"
                                                    : "matches several alternatives of oneOf",
                                       NULL);
}

CHECK_APART static meshsync_status
check_applied(struct check *at, const struct msy_rule_list *applied, const struct msy_datum *datum)
{
    /* The unknown members of a row may still break a rule that the known ones satisfy. */
    const bool whole = !msy_datum_is_partial(datum);
    const bool renames = msy_renames_apply(at->set, datum); /* A dropped column is unknown too. */
    meshsync_status status = MESHSYNC_OK;
    for (int kind = MSY_APPLY_REF; kind <= MSY_APPLY_ALL_OF; kind++) {
        for (size_t i = 0; i < applied[kind].count && status == MESHSYNC_OK; i++) {
            status = check_datum(at, applied[kind].rules[i], datum);
        }
    }
    for (int kind = MSY_APPLY_ANY_OF; kind <= MSY_APPLY_ONE_OF; kind++) {
        if (status == MESHSYNC_OK && applied[kind].count > 0) {
            const bool known = !renames || !msy_renames_drop_from(&applied[kind], &at->steps_left);
            status =
                check_union(at, &applied[kind], whole && known && kind == MSY_APPLY_ONE_OF, datum);
        }
    }
    for (int kind = MSY_APPLY_IF; kind <= MSY_APPLY_NOT && whole && status == MESHSYNC_OK; kind++) {
        if (applied[kind].count == 0 || applied[kind].rules[0] == NULL ||
            (renames && msy_renames_drop_from(&applied[kind], &at->steps_left))) {
            continue;
        }
        status = check_quietly(at, applied[kind].rules[0], datum);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_REFUSED) {
            return status;
        }
        const struct msy_rule_list *next =
            &applied[status == MESHSYNC_OK ? MSY_APPLY_THEN : MSY_APPLY_ELSE];
        status =
            kind == MSY_APPLY_IF ? check_datum(at, next->count > 0 ? next->rules[0] : NULL, datum)
            : status == MESHSYNC_OK ? check_refuse(at, datum, "matches the schema of \"not\"", NULL)
                                    : MESHSYNC_OK;
    }
    return status;
}

static int64_t check_size(const meshsync_cell *cells, size_t count)
{
    int64_t size = (int64_t)count;
    for (size_t i = 0; i < count; i++) {
        size += msy_type_has_items(&cells[i].type)
                    ? check_size(cells[i].items, cells[i].items_count)
                    : (int64_t)cells[i].bytes.len;
    }
    return size;
}

static meshsync_status check_datum(struct check *at, const struct msy_value_rule *rule,
                                   const struct msy_datum *datum)
{
    static const struct msy_datum nan = {.type = MSY_JSON_NUMBER, .real = (double)NAN};
    if (rule == NULL) {
        return MESHSYNC_OK;
    }
    if (--at->steps_left < 0 && !at->extended) {
        at->extended = true;
        at->steps_left +=
            CHECK_STEPS_PER_BYTE * check_size(at->value->cells, at->value->cells_count);
    }
    if (at->undecided || at->steps_left < 0 || at->nesting == CHECK_NESTING_MAX) {
        at->undecided = true;
        return MESHSYNC_E_REFUSED;
    }
    if (datum->type == MSY_JSON_NULL && isnan(datum->real) &&
        (at->set->nan_is_number || rule->names_finite)) {
        datum = &nan;
    }
    at->nesting += 1;
    meshsync_status status = rule->finite ? check_finite(at, datum) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? check_kind(at, rule, datum) : status;
    if (status == MESHSYNC_OK && datum->type > MSY_JSON_BOOLEAN) {
        status = datum->type <= MSY_JSON_NUMBER   ? check_number(at, rule, datum)
                 : datum->type == MSY_JSON_STRING ? check_string(at, rule, datum)
                 : datum->type == MSY_JSON_ARRAY  ? check_array(at, rule, datum)
                                                  : check_object(at, rule, datum);
    }
    if (status == MESHSYNC_OK && rule->combines) {
        status = check_applied(at, rule->applied, datum);
    }
    at->nesting -= 1;
    return status;
}

meshsync_status msy_ruleset_check(struct msy_ruleset *set, const meshsync_candidate *value,
                                  meshsync_error *reason)
{
    const bool plain = value->form == MESHSYNC_CANDIDATE_VALUE && value->fields.parts_count == 0;
    const struct msy_datum row = {.type = MSY_JSON_OBJECT, .row = value};
    if (value->fields.parts_count == 1 &&
        (msy_is_text_note(value->fields.parts[0]) || msy_is_list_order(value->fields.parts[0]))) {
        return MESHSYNC_OK; /* Rules apply to the words of a text, and the items of a list. */
    }
    struct check at;
    at.set = set;
    at.reason = reason;
    at.value = value;
    at.depth = at.nesting = 0;
    at.steps_left = set->legacy ? INT64_MAX : CHECK_STEPS_MIN;
    at.extended = at.undecided = false;
    if (reason != NULL) {
        reason->message[0] = '\0';
    }
    const meshsync_status status =
        plain ? check_child(&at, set->root, NULL, &(struct msy_child){.cell = value->cells})
              : check_datum(&at, set->root, &row);
    return at.undecided && status != MESHSYNC_E_NO_MEMORY &&
                   (reason == NULL || reason->message[0] == '\0')
               ? check_refuse(&at, NULL,
                              "is too deep or too costly to check; simplify it or the rules", NULL)
               : status;
}

/* ---- Preferences ---- */

static size_t prefer_rank(const struct msy_ruleset *set, const uint8_t *device)
{
    size_t rank = 0;
    while (rank < set->devices_count &&
           memcmp(set->devices[rank], device, MESHSYNC_NODE_ID_BYTES) != 0) {
        rank++;
    }
    return rank;
}

bool msy_ruleset_unlisted(const struct msy_ruleset *set, const uint8_t *device)
{
    return set->devices_count > 0 && prefer_rank(set, device) == set->devices_count;
}

/* Reads the preferred column. A missing or unreadable cell is null, which ranks lowest. */
static void prefer_read(const struct msy_ruleset *set, const meshsync_candidate *row,
                        struct msy_cell_memory *memory, struct msy_datum *datum)
{
    size_t place = 0;
    const char *name = msy_ml_current_name(set->renames, set->renames_count, set->column);
    const meshsync_cell *found = name != NULL ? msy_datum_column(row, name, &place) : NULL;
    meshsync_cell cell = found != NULL ? *found : meshsync_cell_null(NULL);
    const int32_t kind = cell.type.kind;
    if ((kind >= MESHSYNC_KIND_TIME && kind <= MESHSYNC_KIND_DURATION_NS) ||
        msy_kind_is_local(kind)) {
        /* Their text does not sort, so compare nanoseconds. */
        const int64_t unit = kind == MESHSYNC_KIND_DATE ? INT64_C(86400000000000)
                             : msy_kind_counts_ns(kind) ? 1
                                                        : 1000;
        cell.real = (double)cell.integer * (double)unit;
        cell.type.kind = __builtin_mul_overflow(cell.integer, unit, &cell.integer)
                             ? MESHSYNC_KIND_F8
                             : MESHSYNC_KIND_I8;
    }
    (void)msy_child_read(&(struct msy_child){.cell = &cell}, memory, datum);
    datum->kind = 0; /* Both sides are compared exactly. */
    datum->list = datum->members = NULL;
}

int32_t msy_ruleset_compare(const struct msy_ruleset *set, const meshsync_candidate *a,
                            const meshsync_candidate *b)
{
    struct msy_cell_memory memory[2];
    struct msy_datum data[2];
    if (set->column == NULL) {
        return (int32_t)prefer_rank(set, b->device) - (int32_t)prefer_rank(set, a->device);
    }
    prefer_read(set, a, &memory[0], &data[0]);
    prefer_read(set, b, &memory[1], &data[1]);
    const int order = msy_datum_compare(&data[0], &data[1]);
    json_decref(memory[0].json);
    json_decref(memory[1].json);
    return order;
}
