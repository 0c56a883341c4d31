/* SPDX-License-Identifier: Apache-2.0 */
/* Checks rows, fields and plain values against a compiled schema, and ranks siblings. */
#include "ml/rules/check.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Holds any number, time or decimal as text, and the part of a string that a message shows. */
enum { CHECK_TEXT_BYTES = 64 };

struct check {
    struct msy_ruleset *set;
    meshsync_error *reason; /* May be NULL. */
    /* The path to the value that is being checked. An item has no name. */
    struct {
        const char *name;
        size_t index;
    } path[MESHSYNC_RULES_DEPTH_MAX + 1];
    uint32_t depth;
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
    default: return "null";
    }
    out[meshsync_cell_text(&cell, out, &len, NULL) == MESHSYNC_OK ? len : 0] = '\0';
    return out;
}

/* Fails with the message "PATH VALUE PROBLEM LIMIT". `datum` and `limit` may be NULL. */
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
            (void)snprintf(path + len, sizeof path - len, "%s%s", i > 0 ? "." : "",
                           at->path[i].name);
        } else {
            (void)snprintf(path + len, sizeof path - len, "[%zu]", at->path[i].index);
        }
    }
    msy_text_escape(at->depth > 0 ? path : "value", texts[0], sizeof texts[0]);
    return msy_fail(at->reason, MESHSYNC_E_REFUSED, "%s%s%s %s%s%s", texts[0],
                    datum != NULL ? " " : "", datum != NULL ? check_describe(datum, texts[1]) : "",
                    problem, limit != NULL ? " " : "",
                    limit != NULL ? check_describe(limit, texts[2]) : "");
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

static meshsync_status check_number(const struct check *at, const struct msy_value_rule *rule,
                                    const struct msy_datum *datum)
{
    static const char *const problems[MSY_RULESET_BOUNDS] = {"< minimum", "<= exclusiveMinimum",
                                                             "> maximum", ">= exclusiveMaximum"};
    const bool narrow = datum->kind == MESHSYNC_KIND_F4 || datum->kind == MESHSYNC_KIND_F2;
    for (uint32_t left = rule->bounds_set; left != 0; left &= left - 1) {
        const int i = __builtin_ctz(left);
        const struct msy_datum *bound = &rule->bounds[i];
        if ((i < 2 ? datum->real > bound->real : datum->real < bound->real) &&
            !(narrow && i % 2 == 1)) {
            continue;
        }
        const int inside = msy_datum_compare(datum, bound) * (i < 2 ? 1 : -1);
        if (inside < i % 2) {
            return check_refuse(at, datum, problems[i], bound);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status check_pattern(const struct check *at, const struct msy_value_rule *rule,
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
    return code == PCRE2_ERROR_NOMEMORY
               ? msy_ml_no_memory(at->reason)
               : check_refuse(at, datum,
                              limited ? "exceeds the match limit of pattern"
                                      : "does not match pattern",
                              &pattern);
}

static meshsync_status check_string(const struct check *at, const struct msy_value_rule *rule,
                                    const struct msy_datum *datum)
{
    uint64_t length = datum->text.len;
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
    return rule->pattern != NULL ? check_pattern(at, rule, datum) : MESHSYNC_OK;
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

/* ---- Cells ---- */

/* The memory that the datum of a cell points to. */
struct cell_memory {
    json_t *json;
    char text[CHECK_TEXT_BYTES];
};

/* Returns E_REFUSED for JSON that Jansson cannot represent, such as 1e999. */
static meshsync_status cell_parse(meshsync_bytes text, struct cell_memory *memory,
                                  struct msy_datum *datum)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    json_error_t problem = {.line = 0};
    memory->json = json_loadb((const char *)text.data, text.len, flags, &problem);
    if (memory->json == NULL && json_error_code(&problem) == json_error_numeric_overflow) {
        memory->json = json_loadb((const char *)text.data, text.len,
                                  flags | JSON_DECODE_INT_AS_REAL, &problem);
    }
    msy_datum_of_json(memory->json, datum);
    return memory->json != NULL ? MESHSYNC_OK
           : problem.text[0] == '\0' || json_error_code(&problem) == json_error_out_of_memory
               ? MESHSYNC_E_NO_MEMORY
               : MESHSYNC_E_REFUSED;
}

/* Reads JSON, a decimal as a number, or a time as its ISO 8601 string. */
static meshsync_status cell_read_text(const meshsync_cell *cell, struct cell_memory *memory,
                                      struct msy_datum *datum)
{
    size_t len = sizeof memory->text;
    if (cell->type.kind == MESHSYNC_KIND_JSON) {
        return cell_parse(cell->bytes, memory, datum);
    }
    const meshsync_status status = meshsync_cell_text(cell, memory->text, &len, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_REFUSED;
    }
    datum->type = MSY_JSON_STRING;
    datum->text = msy_bytes(memory->text, len);
    return cell->type.kind == MESHSYNC_KIND_DECIMAL ? cell_parse(datum->text, memory, datum)
                                                    : status;
}

/* The caller releases memory->json. */
static inline meshsync_status cell_read(const meshsync_cell *cell, struct cell_memory *memory,
                                        struct msy_datum *datum)
{
    const int32_t kind = cell->type.kind;
    memory->json = NULL;
    *datum = (struct msy_datum){.type = MSY_JSON_NULL,
                                .kind = kind,
                                .integer = cell->integer,
                                .real = cell->real,
                                .text = cell->bytes};
    if (cell->type.lists > 0 || cell->type.dims_count > 0) {
        datum->type = MSY_JSON_ARRAY;
        datum->list = cell;
    } else if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES) {
        datum->type = MSY_JSON_STRING;
    } else if (kind > MESHSYNC_KIND_F8) {
        return cell_read_text(cell, memory, datum);
    } else if (kind >= MESHSYNC_KIND_F2) {
        datum->type = isnan(cell->real) ? MSY_JSON_NULL : MSY_JSON_NUMBER;
    } else if (kind >= MESHSYNC_KIND_I1) {
        datum->type = MSY_JSON_INTEGER;
        datum->real =
            kind == MESHSYNC_KIND_U8 ? (double)(uint64_t)cell->integer : (double)cell->integer;
    } else if (kind == MESHSYNC_KIND_BOOL) {
        datum->type = MSY_JSON_BOOLEAN;
    }
    return MESHSYNC_OK;
}

static double cell_half(uint64_t bits)
{
    const int exponent = (int)(bits >> 10 & 31);
    const double fraction = (double)(bits & 1023);
    const double size = exponent == 31  ? (fraction > 0 ? (double)NAN : (double)INFINITY)
                        : exponent == 0 ? ldexp(fraction, -24)
                                        : ldexp(1024 + fraction, exponent - 25);
    return bits >> 15 != 0 ? -size : size;
}

/* Returns an item of a list, or a slice or an element of a vector. */
static meshsync_cell cell_item(const meshsync_cell *cell, size_t index)
{
    if (cell->type.lists > 0) {
        return cell->items[index];
    }
    const size_t width = cell->bytes.len / cell->type.shape[0];
    const int32_t kind = cell->type.kind;
    meshsync_cell item = {
        .type = {.kind = kind, .dims_count = (uint8_t)(cell->type.dims_count - 1)},
        .bytes = {cell->bytes.data + index * width, width}};
    memcpy(item.type.shape, cell->type.shape + 1, item.type.dims_count * sizeof *item.type.shape);
    if (item.type.dims_count > 0 || width == 0) {
        return item;
    }
    uint64_t bits = kind <= MESHSYNC_KIND_I8 && item.bytes.data[width - 1] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = width; i > 0; i--) {
        bits = bits << 8 | item.bytes.data[i - 1];
    }
    const uint32_t low = (uint32_t)bits;
    float single = 0;
    memcpy(&single, &low, sizeof single);
    memcpy(&item.real, &bits, sizeof item.real);
    item.real = kind == MESHSYNC_KIND_F4   ? (double)single
                : kind == MESHSYNC_KIND_F2 ? cell_half(bits)
                                           : item.real;
    item.integer = (int64_t)bits;
    return item;
}

/* Finds a column of a row or of its key. *place is where to look first, and is updated. */
static inline const meshsync_cell *cell_find(const meshsync_candidate *row, const char *name,
                                             size_t *place)
{
    const size_t count = row->form != MESHSYNC_CANDIDATE_VALUE ? row->cells_count : 0;
    for (size_t i = 0; i < row->key_count; i++) {
        if (strcmp(row->key[i].name, name) == 0) {
            return &row->key[i];
        }
    }
    if (*place < count && strcmp(row->cells[*place].name, name) == 0) {
        return &row->cells[*place];
    }
    for (size_t i = 0; i < count; i++) {
        if (strcmp(row->cells[i].name, name) == 0) {
            *place = i;
            return &row->cells[i];
        }
    }
    return NULL;
}

/* ---- Nested values. The depth of the schema bounds the recursion. ---- */

static meshsync_status check_datum(struct check *at, const struct msy_value_rule *rule,
                                   const struct msy_datum *datum);

/* Checks a member of an object, in which null means absent. */
static inline meshsync_status check_member(struct check *at, const struct msy_member_rule *member,
                                           const struct msy_datum *datum)
{
    if (datum->type == MSY_JSON_NULL) {
        return member->required ? check_refuse(at, NULL, "is required", NULL) : MESHSYNC_OK;
    }
    return member->rule != NULL ? check_datum(at, member->rule, datum) : MESHSYNC_OK;
}

/* Checks a cell as a member, or with member->rule alone if the member has no name. */
static inline meshsync_status check_cell(struct check *at, const struct msy_member_rule *member,
                                         const meshsync_cell *cell)
{
    struct cell_memory memory;
    struct msy_datum datum;
    meshsync_status status = cell_read(cell, &memory, &datum);
    if (status == MESHSYNC_OK) {
        status = member->name != NULL ? check_member(at, member, &datum)
                                      : check_datum(at, member->rule, &datum);
    } else if (status == MESHSYNC_E_REFUSED) {
        status =
            check_refuse(at, NULL, "is malformed or out of range, so it cannot be checked", NULL);
    }
    json_decref(memory.json);
    return status;
}

static meshsync_status check_children(struct check *at, const struct msy_value_rule *rule,
                                      const struct msy_datum *datum)
{
    const meshsync_cell *list = datum->list;
    const bool is_object = datum->type == MSY_JSON_OBJECT;
    const size_t items = list == NULL           ? json_array_size(datum->json)
                         : list->type.lists > 0 ? list->items_count
                                                : list->type.shape[0];
    const size_t count = is_object ? rule->members_count : rule->items != NULL ? items : 0;
    if (!is_object && (items < rule->items_min || items > rule->items_max)) {
        return check_refuse_items(at, rule, items);
    }
    const uint32_t depth = at->depth++;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_datum child;
        at->path[depth].name = is_object ? rule->members[i].name : NULL;
        at->path[depth].index = i;
        if (is_object) {
            msy_datum_of_json(json_object_get(datum->json, rule->members[i].name), &child);
            status = check_member(at, &rule->members[i], &child);
        } else if (list == NULL) {
            msy_datum_of_json(json_array_get(datum->json, i), &child);
            status = check_datum(at, rule->items, &child);
        } else {
            const meshsync_cell item = cell_item(list, i);
            status = check_cell(at, &(struct msy_member_rule){.rule = rule->items}, &item);
        }
    }
    at->depth = depth;
    return status;
}

static meshsync_status check_datum(struct check *at, const struct msy_value_rule *rule,
                                   const struct msy_datum *datum)
{
    meshsync_status status = check_kind(at, rule, datum);
    if (status == MESHSYNC_OK && datum->type > MSY_JSON_BOOLEAN) {
        status = datum->type <= MSY_JSON_NUMBER   ? check_number(at, rule, datum)
                 : datum->type == MSY_JSON_STRING ? check_string(at, rule, datum)
                                                  : check_children(at, rule, datum);
    }
    if (status == MESHSYNC_OK && rule->referenced != NULL) {
        status = check_datum(at, rule->referenced, datum);
    }
    return status == MESHSYNC_OK && rule->optional != NULL && datum->type != MSY_JSON_NULL
               ? check_datum(at, rule->optional, datum)
               : status;
}

/* A shortcut for the commonest cells. False means that the full check decides. */
static inline bool check_is_in_range(const struct msy_value_rule *rule, const meshsync_cell *cell)
{
    const bool is_integer =
        cell->type.kind >= MESHSYNC_KIND_I1 && cell->type.kind <= MESHSYNC_KIND_U4;
    const double real = is_integer ? (double)cell->integer : cell->real;
    return (is_integer || cell->type.kind == MESHSYNC_KIND_F8) && cell->type.lists == 0 &&
           cell->type.dims_count == 0 && rule != NULL &&
           (rule->types & (is_integer ? MSY_JSON_INTEGER : MSY_JSON_NUMBER)) != 0 &&
           real > rule->above && real < rule->below;
}

/* Checks a row, or the map at the current depth of a field's path. */
static meshsync_status check_object(struct check *at, const struct msy_value_rule *rule,
                                    const meshsync_candidate *value)
{
    static const struct msy_datum object = {.type = MSY_JSON_OBJECT};
    static const meshsync_cell missing = {.name = NULL};
    meshsync_status status = check_kind(at, rule, &object);
    const uint32_t depth = at->depth++;
    for (size_t i = 0; i < rule->members_count && status == MESHSYNC_OK; i++) {
        struct msy_member_rule *member = &rule->members[i];
        const meshsync_cell *cell =
            depth == 0 ? cell_find(value, member->name, &member->place) : NULL;
        if (cell != NULL && check_is_in_range(member->rule, cell)) {
            continue;
        }
        at->path[depth].name = member->name;
        at->path[depth].index = i;
        if (cell != NULL || value->form == MESHSYNC_CANDIDATE_ROW) {
            status = check_cell(at, member, cell != NULL ? cell : &missing);
        } else if (depth < value->fields.parts_count && member->rule != NULL &&
                   msy_bytes_equal(value->fields.parts[depth],
                                   msy_bytes(member->name, strlen(member->name)))) {
            const struct msy_member_rule field = {.name = member->name, .rule = member->rule};
            status = at->depth < value->fields.parts_count ? check_object(at, member->rule, value)
                                                           : check_cell(at, &field, value->cells);
        }
    }
    at->depth = depth;
    if (status == MESHSYNC_OK && rule->referenced != NULL) {
        status = check_object(at, rule->referenced, value);
    }
    return status == MESHSYNC_OK && rule->optional != NULL ? check_object(at, rule->optional, value)
                                                           : status;
}

meshsync_status msy_ruleset_check(struct msy_ruleset *set, const meshsync_candidate *value,
                                  meshsync_error *reason)
{
    struct check at;
    at.set = set;
    at.reason = reason;
    at.depth = 0;
    return value->form == MESHSYNC_CANDIDATE_VALUE && value->fields.parts_count == 0
               ? check_cell(&at, &(struct msy_member_rule){.rule = set->root}, value->cells)
               : check_object(&at, set->root, value);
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
                        struct cell_memory *memory, struct msy_datum *datum)
{
    size_t place = 0;
    const meshsync_cell *found = cell_find(row, set->column, &place);
    meshsync_cell cell = found != NULL ? *found : meshsync_cell_null(NULL);
    const int32_t kind = cell.type.kind;
    if (kind >= MESHSYNC_KIND_TIME && kind <= MESHSYNC_KIND_DURATION_NS) {
        /* Their text does not sort, so compare nanoseconds. */
        const int64_t unit = kind == MESHSYNC_KIND_DATE ? INT64_C(86400000000000)
                             : kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_DURATION_NS
                                 ? 1
                                 : 1000;
        cell.real = (double)cell.integer * (double)unit;
        cell.type.kind = __builtin_mul_overflow(cell.integer, unit, &cell.integer)
                             ? MESHSYNC_KIND_F8
                             : MESHSYNC_KIND_I8;
    }
    (void)cell_read(&cell, memory, datum);
    datum->kind = 0; /* Both sides are compared exactly. */
    datum->list = NULL;
}

int32_t msy_ruleset_compare(const struct msy_ruleset *set, const meshsync_candidate *a,
                            const meshsync_candidate *b)
{
    struct cell_memory memory[2];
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
