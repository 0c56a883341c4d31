/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how values of two types combine: as they are, after a conversion, or not at all. */
#include <string.h>

#include "sql/syntax.h"

enum { TYPING_STEPS_MAX = 60 /* Of one call of ":compute". A function takes 127 arguments. */ };

struct sql_expr sql_typed(const char *text, int kind)
{
    return (struct sql_expr){.text = text, .type.kind = (uint8_t)kind};
}

struct sql_expr sql_derived(const char *text, struct sql_type type)
{
    type.plain = type.collated = type.never_null = false;
    return (struct sql_expr){.text = text, .type = type};
}

struct sql_expr sql_computed(struct sql_parser *in, const char *text, struct sql_form form)
{
    const bool exact = sql_is_exact(form.kind);
    return (struct sql_expr){.text = text,
                             .type = {.kind = form.kind,
                                      .scale = exact ? form.scale : 0,
                                      .wide = exact && in->query->wide}};
}

static struct sql_form typing_form(struct sql_type type, int flags)
{
    return (struct sql_form){.kind = type.kind, .scale = type.scale, .flags = (uint8_t)flags};
}

/* Converts a constant text now, so that SQLite can plan with it. Returns false if it stays. */
static bool typing_fold(struct sql_parser *in, struct sql_expr *expr, struct sql_form to)
{
    struct sql_value value = {.type = SQLITE_TEXT, .bytes = expr->literal};
    char room[SQL_SCALAR_BYTES];
    if (!sql_cast(in->query, typing_form(expr->type, 0), to, room, &value)) {
        return false;
    }
    if (to.kind == SQL_T_NUMBER) {
        to.kind = value.type == SQLITE_INTEGER ? SQL_T_INT : SQL_T_REAL;
    }
    *expr = sql_computed(in, sql_constant(in, &value).text, to);
    return true;
}

struct sql_expr sql_convert(struct sql_parser *in, struct sql_expr expr, struct sql_form to)
{
    const bool lenient = (to.flags & SQL_CAST_LENIENT) != 0;
    if (expr.literal.data != NULL && to.kind < SQL_T_NESTED) {
        (void)typing_fold(in, &expr, to);
        return expr;
    }
    const char *text = sql_write(in, "\":cast\"(%s,%d,%d)", expr.text,
                                 sql_form_pack(typing_form(expr.type, 0)), sql_form_pack(to));
    return to.kind == SQL_T_JSON ? sql_typed(sql_write(in, "json(%s)", text), to.kind)
           : lenient             ? sql_typed(text, SQL_T_ANY)
                                 : sql_computed(in, text, to);
}

static struct sql_expr typing_to(struct sql_parser *in, struct sql_expr expr, int kind)
{
    return sql_convert(in, expr, (struct sql_form){.kind = (uint8_t)kind});
}

static void typing_refuse_nested(struct sql_parser *in)
{
    (void)sql_refuse(in, "a list, a struct or a map is JSON here; use ->>, json_each() or "
                         "json_array_length(), or CAST it AS TEXT");
}

struct sql_expr sql_for(struct sql_parser *in, char use, struct sql_expr expr)
{
    const int kind = expr.type.kind;
    const bool integer = kind == SQL_T_BOOL || kind == SQL_T_INT;
    if (kind == SQL_T_NULL || kind == SQL_T_ROW) {
        return expr;
    }
    switch (use) {
    case 'c': return integer ? expr : typing_to(in, expr, SQL_T_BOOL);
    case 'n': return sql_is_number(kind) ? expr : typing_to(in, expr, SQL_T_NUMBER);
    case 'i': return integer ? expr : typing_to(in, expr, SQL_T_INT);
    case 'j':
        return (sql_is_number(kind) && kind != SQL_T_INT) || kind == SQL_T_JSON ||
                       kind == SQL_T_NESTED
                   ? typing_to(in, expr, SQL_T_JSON)
                   : expr;
    case 'v': return expr.type.wide ? typing_to(in, expr, SQL_T_TEXT) : expr;
    default:
        if (use == 's' && kind == SQL_T_NESTED) {
            typing_refuse_nested(in);
        }
        return sql_is_number(kind) && kind != SQL_T_INT ? typing_to(in, expr, SQL_T_TEXT) : expr;
    }
}

static struct msy_column_traits typing_traits(struct sql_type type)
{
    return type.column != NULL ? sql_column_traits(type.table, type.column)
                               : (struct msy_column_traits){.ordered = false};
}

static void typing_refuse_column(struct sql_parser *in, struct sql_type type, const char *problem)
{
    (void)sql_refuse(in, type.column == NULL
                             ? sql_write(in, "the query %s", problem)
                             : sql_write(in, "column \"%.100s\" of '%s': the query %s",
                                         type.column->label, type.table->name, problem));
}

void sql_need_utc(struct sql_parser *in, struct sql_type type)
{
    if (type.kind == SQL_T_ZONED && typing_traits(type).zoned) {
        typing_refuse_column(in, type,
                             "takes days and hours in UTC, not in the column's zone; give an "
                             "offset, as in date(x, '+2 hours'), or '+0 hours' for UTC");
    }
}

static int typing_common_kind(struct sql_parser *in, struct sql_type a, struct sql_type b)
{
    const int low = a.kind < b.kind ? a.kind : b.kind;
    const int high = a.kind < b.kind ? b.kind : a.kind;
    if (low == SQL_T_LOCAL && high == SQL_T_ZONED) {
        typing_refuse_column(in, a.kind == SQL_T_LOCAL ? a : b,
                             "takes a time without a zone for UTC; convert it with "
                             "datetime(x, '-2 hours'), or CAST it AS TIMESTAMPTZ");
    }
    if (sql_is_number(low) && sql_is_number(high)) {
        return high == SQL_T_NUMBER && sql_is_exact(low) ? SQL_T_REAL : high;
    }
    return low == SQL_T_NULL || low == high || (sql_is_time(low) && sql_is_time(high)) ||
                   (low >= SQL_T_NESTED && high <= SQL_T_TEXT)
               ? high
               : SQL_T_ANY;
}

/* Gives the type that holds the values of both, or SQL_T_ANY. */
static struct sql_type typing_common(struct sql_parser *in, struct sql_type a, struct sql_type b)
{
    struct sql_type type = {.kind = (uint8_t)typing_common_kind(in, a, b)};
    if (sql_is_exact(type.kind)) {
        type.scale = a.scale > b.scale ? a.scale : b.scale;
        type.wide = a.wide || b.wide;
    }
    /* Of two origins, keep the one that limits what a query may do. */
    bool first = a.column != NULL;
    if (first && b.column != NULL && a.column != b.column) {
        first = typing_traits(a).ordered || typing_traits(a).zoned;
    }
    type.table = first ? a.table : b.table;
    type.column = first ? a.column : b.column;
    return type;
}

static struct sql_expr typing_fit(struct sql_parser *in, struct sql_expr expr, struct sql_type type)
{
    const int kind = expr.type.kind;
    if (type.wide && kind != SQL_T_NULL && (!expr.type.wide || expr.type.scale != type.scale)) {
        return sql_convert(in, expr, typing_form(type, 0));
    }
    if (expr.type.wide && !type.wide) {
        return typing_to(in, expr, sql_is_number(type.kind) ? SQL_T_REAL : SQL_T_TEXT);
    }
    return kind == SQL_T_DATE && sql_is_time(type.kind) && type.kind != kind
               ? typing_to(in, expr, type.kind)
               : expr;
}

/* Reads a text as a number, if it is one. It may have no more places than the type it meets. */
static struct sql_form typing_number_for(struct sql_type type, int flags)
{
    const bool fixed = type.kind == SQL_T_INT || type.kind == SQL_T_DECIMAL;
    return (struct sql_form){SQL_T_NUMBER, type.scale,
                             .flags = (uint8_t)(flags | (fixed ? SQL_CAST_PLACES : 0))};
}

/* Gives a constant text the type that it meets. If it has no such value, it stays text, or with
 * `strict` the query fails. */
static void typing_adapt(struct sql_parser *in, struct sql_expr *expr, struct sql_type type,
                         bool strict)
{
    const uint8_t flags = SQL_CAST_EXACT | (strict ? 0 : SQL_CAST_LENIENT);
    if (sql_is_number(type.kind)) {
        (void)((type.kind < SQL_T_NUMBER &&
                typing_fold(in, expr, typing_form(type, SQL_CAST_EXACT | SQL_CAST_LENIENT))) ||
               typing_fold(in, expr, typing_number_for(type, flags)));
    } else if (sql_is_time(type.kind) || type.kind == SQL_T_CLOCK) {
        (void)typing_fold(in, expr, typing_form(type, flags));
    } else if (!strict && (type.kind == SQL_T_JSON || type.kind == SQL_T_NESTED)) {
        struct json_syntax_error problem = {.at = 0};
        json_t *json = json_read((const char *)expr->literal.data, expr->literal.len, &problem);
        *expr = json != NULL ? sql_typed(expr->text, type.kind) : *expr;
        json_decref(json);
    }
}

struct sql_type sql_unify(struct sql_parser *in, struct sql_list items)
{
    struct sql_type type = {.kind = SQL_T_NULL};
    for (int i = 0; i < items.count; i++) {
        type = items.at[i].literal.data == NULL ? typing_common(in, type, items.at[i].type) : type;
    }
    const struct sql_type firm = type;
    for (int i = 0; i < items.count; i++) {
        if (items.at[i].literal.data != NULL) {
            typing_adapt(in, &items.at[i], firm, false);
            type = typing_common(in, type, items.at[i].type);
        }
    }
    for (int i = 0; i < items.count; i++) {
        items.at[i] = typing_fit(in, items.at[i], type);
    }
    return type;
}

/* Has the values checked as they arrive. A column in an equality stays as it is, so that an index
 * can serve it, and its cursor records the values. */
static void typing_watch(struct sql_parser *in, struct sql_list items, bool ordered)
{
    struct sql_meeting meeting = {.ordered = ordered};
    const int index = (int)(in->query->meetings.len / sizeof meeting);
    for (int i = 0; i < items.count; i++) {
        struct sql_expr *item = &items.at[i];
        const int side = !ordered && i > 0;
        const int kind = item->type.kind;
        meeting.named = meeting.named != NULL ? meeting.named : item->type.column;
        if (item->literal.data != NULL) {
            sql_see(&meeting.sides[side],
                    &(struct sql_value){.type = SQLITE_TEXT, .bytes = item->literal});
        } else if (sql_is_number(kind) || kind == SQL_T_BLOB) {
            meeting.sides[side].forms |= kind == SQL_T_BLOB ? SQL_SAW_BYTES : SQL_SAW_NUMBER;
        } else if (!ordered && item->type.plain && item->type.column != NULL &&
                   meeting.columns[side] == NULL) {
            meeting.columns[side] = item->type.column;
            item->type.column->watched = true;
        } else if (kind != SQL_T_NULL) {
            *item = sql_derived(sql_write(in, "\":see\"(%s,%d)", item->text, 2 * index + side),
                                item->type);
        }
    }
    (void)sql_append(&in->query->meetings, &meeting, sizeof meeting);
}

void sql_order(struct sql_parser *in, struct sql_list items)
{
    bool any = false;
    bool plain = false;
    bool times = false;
    for (int i = 0; i < items.count; i++) {
        const struct sql_type type = items.at[i].type;
        if (type.collated) {
            return;
        }
        if (type.kind == SQL_T_NESTED) {
            typing_refuse_nested(in);
        } else if (typing_traits(type).ordered) {
            typing_refuse_column(in, type,
                                 "ignores the order of its categories; use IN, rank them with "
                                 "CASE, or CAST them AS TEXT");
        }
        any |= type.kind == SQL_T_ANY;
        plain |= type.plain;
        times |= sql_is_time(type.kind);
    }
    in->query->orders_times |= times && !plain;
    if (any) {
        typing_watch(in, items, true);
    }
}

static void typing_compare_rows(struct sql_parser *in, struct sql_list rows, bool ordered)
{
    const int width = rows.at[0].items.count;
    for (int i = 0; i < rows.count; i++) {
        if (rows.at[i].items.count != width) {
            (void)sql_refuse(in, "the rows of a comparison differ in length");
            return;
        }
    }
    for (int k = 0; k < width; k++) {
        struct sql_list column = {.count = 0};
        for (int i = 0; i < rows.count; i++) {
            sql_push(in, &column, rows.at[i].items.at[k]);
        }
        sql_compare(in, column, ordered);
        for (int i = 0; i < column.count; i++) {
            rows.at[i].items.at[k] = column.at[i];
        }
    }
    for (int i = 0; i < rows.count; i++) {
        struct sql_expr *row = &rows.at[i];
        row->text = sql_write(in, "(%s)",
                              row->select != NULL ? sql_converted(in, row->select, row->items)
                                                  : sql_join(in, row->items, ","));
    }
}

static bool typing_is_loose(int kind)
{
    return kind == SQL_T_ANY || kind == SQL_T_TEXT || kind == SQL_T_JSON;
}

static void typing_mismatch(struct sql_parser *in, struct sql_type a, struct sql_type b)
{
    const bool times = sql_is_time(a.kind) || sql_is_time(b.kind);
    typing_refuse_column(in, a.column != NULL ? a : b,
                         sql_write(in, "compares %s with %s; %s", sql_kind_name(a.kind),
                                   sql_is_number(b.kind) ? "a number" : sql_kind_name(b.kind),
                                   times ? "write a time in quotes, or use unixepoch(x)"
                                         : "CAST one to the other's type"));
}

/* Converts a text or a value of no fixed type to the type that it is compared with. Returns true if
 * it still has to be watched. With `paired`, SQLite's affinity reads digits as numbers. */
static bool typing_tighten(struct sql_parser *in, struct sql_expr *item, struct sql_type firm,
                           bool ordered, bool paired)
{
    const bool any = item->type.kind == SQL_T_ANY;
    const bool number = sql_is_number(firm.kind);
    if (firm.kind == SQL_T_NULL) {
        return any;
    }
    if (item->literal.data != NULL && firm.kind != SQL_T_BLOB) {
        typing_adapt(in, item, firm, true);
    } else if (sql_is_time(firm.kind) || firm.kind == SQL_T_CLOCK ||
               (firm.kind == SQL_T_BOOL && !any)) {
        *item = sql_convert(in, *item, typing_form(firm, SQL_CAST_EXACT));
    } else if (any) {
        return ordered || !(paired && number);
    } else if (ordered || !number) {
        typing_mismatch(in, item->type, firm);
    } else if (paired && item->type.column != NULL && firm.kind < SQL_T_NUMBER) {
        /* The column stays as it is, so that an index can serve it. */
        struct sql_meeting meeting = {.named = item->type.column,
                                      .columns = {item->type.column},
                                      .fixed = true,
                                      .scale = firm.scale};
        item->type.column->watched = true;
        (void)sql_append(&in->query->meetings, &meeting, sizeof meeting);
    } else if (!paired || firm.kind < SQL_T_NUMBER) {
        *item = sql_convert(in, *item, typing_number_for(firm, SQL_CAST_LENIENT));
    }
    return false;
}

/* Gives the common type of the values that have a fixed one other than text. */
static struct sql_type typing_firm(struct sql_parser *in, struct sql_list items)
{
    struct sql_type firm = {.kind = SQL_T_NULL};
    for (int i = 0; i < items.count; i++) {
        const struct sql_type type = items.at[i].type;
        const struct sql_type both =
            typing_is_loose(type.kind) ? firm : typing_common(in, firm, type);
        if (type.kind == SQL_T_NESTED) {
            typing_refuse_nested(in);
        } else if (both.kind == SQL_T_ANY) {
            typing_mismatch(in, firm, type);
        }
        firm = both;
    }
    return firm;
}

/* Returns true if equal values of a type always have the same JSON. Floats have two zeros. */
static bool typing_has_one_spelling(const meshsync_type *type)
{
    const meshsync_column *members = NULL;
    const size_t count = meshsync_type_members(type, &members);
    bool one = type->kind != MESHSYNC_KIND_JSON && type->kind != MESHSYNC_KIND_MAP &&
               (type->kind < MESHSYNC_KIND_F2 || type->kind > MESHSYNC_KIND_F8);
    for (size_t i = 0; one && i < count; i++) {
        one = typing_has_one_spelling(&members[i].type);
    }
    return one;
}

/* Returns true for columns of one nested type, whose values are equal if their JSON is. */
static bool typing_equal_as_json(struct sql_list items)
{
    bool same = true;
    for (int i = 0; same && i < items.count; i++) {
        const struct sql_type type = items.at[i].type;
        same =
            type.kind == SQL_T_NESTED && type.plain && type.column != NULL &&
            !type.column->varied && typing_has_one_spelling(&type.column->type) &&
            memcmp(&type.column->type, &items.at[0].type.column->type, sizeof(meshsync_type)) == 0;
    }
    return same;
}

void sql_compare(struct sql_parser *in, struct sql_list items, bool ordered)
{
    int values = 0;
    bool collated = false;
    bool watched = false;
    bool loose = false;
    for (int i = 0; i < items.count; i++) {
        values += items.at[i].type.kind != SQL_T_NULL;
        collated |= items.at[i].type.collated;
    }
    if (values > 0 && items.at[0].type.kind == SQL_T_ROW) {
        typing_compare_rows(in, items, ordered);
        return;
    }
    for (int i = 0; i < items.count && collated; i++) {
        items.at[i] = sql_for(in, 'v', items.at[i]);
    }
    if (values < 2 || collated || (!ordered && typing_equal_as_json(items))) {
        return;
    }
    /* In `x IN (7, 'a')`, the values do not meet each other. */
    const bool open =
        !ordered && typing_is_loose(items.at[0].type.kind) && items.at[0].literal.data == NULL;
    const bool paired = items.count == 2 && items.at[0].type.plain && items.at[1].type.plain;
    struct sql_type firm = typing_firm(in, items);
    for (int i = 0; i < items.count; i++) {
        if (open && items.at[i].literal.data != NULL && sql_is_number(firm.kind)) {
            /* A value of no fixed type could be the text or the number, so it is watched. */
            if (items.at[0].type.kind != SQL_T_ANY) {
                typing_adapt(in, &items.at[i], firm, false);
            }
        } else if (typing_is_loose(items.at[i].type.kind)) {
            watched |= typing_tighten(in, &items.at[i], firm, ordered, paired);
        }
        loose |= typing_is_loose(items.at[i].type.kind);
    }
    firm = typing_firm(in, items);
    firm.wide &= !loose;
    /* The collation of a column compares dates with times. */
    const bool collates = sql_is_time(firm.kind) && items.at[0].type.plain;
    for (int i = 0; i < items.count && !collates; i++) {
        items.at[i] = typing_fit(in, items.at[i], firm);
    }
    if (ordered) {
        sql_order(in, items);
    } else if (watched) {
        typing_watch(in, items, false);
    }
}

/* Returns false unless a time is moved, or two are subtracted. */
static bool typing_times(struct sql_parser *in, struct sql_expr *time, char op,
                         struct sql_expr other)
{
    const int kind = time->type.kind;
    if (op == '-' && other.literal.data != NULL) {
        typing_adapt(in, &other, time->type, true);
    }
    if (op == '-' && sql_is_time(other.type.kind)) {
        const bool days = typing_common_kind(in, time->type, other.type) == SQL_T_DATE;
        *time = sql_computed(
            in, sql_write(in, "\":between\"(%s,%s,%d)", time->text, other.text, days),
            (struct sql_form){.kind = days ? SQL_T_INT : SQL_T_DURATION, .scale = SQL_NS_SCALE});
        return true;
    }
    const bool days = kind == SQL_T_DATE && other.type.kind == SQL_T_INT;
    if (!days && other.type.kind != SQL_T_DURATION && other.type.kind != SQL_T_NULL) {
        return false;
    }
    struct sql_type type = time->type;
    type.kind = (uint8_t)(kind == SQL_T_DATE && !days ? SQL_T_LOCAL : kind);
    *time = sql_derived(sql_write(in, "\":shift\"(%s,%s,%d,%d)", time->text, other.text,
                                  op == '-' ? -1 : 1, type.kind),
                        type);
    return true;
}

static struct sql_form typing_step(struct sql_parser *in, struct sql_type a, char op,
                                   struct sql_type b)
{
    const struct sql_type both = typing_common(in, a, b);
    struct sql_form step = {both.kind, both.scale, a.scale, (uint8_t)op};
    if (both.kind < SQL_T_INT) {
        step.kind = SQL_T_INT;
    } else if (sql_is_exact(both.kind) && op == '/') {
        step.kind = SQL_T_REAL;
    } else if (sql_is_exact(both.kind) && op == '*') {
        step.scale = (uint8_t)(a.scale + b.scale);
        if (step.scale > SQL_DIGITS_MAX) {
            (void)sql_refuse(in,
                             "a product has more than 38 decimal places; CAST a factor AS REAL");
            step.scale = 0;
        }
    }
    return step;
}

struct sql_expr sql_arithmetic(struct sql_parser *in, struct sql_expr left, char op,
                               struct sql_expr right)
{
    const struct sql_form whole = {.kind = SQL_T_INT, .flags = SQL_CAST_EXACT};
    if ((op == '+' || op == '-') && sql_is_time(left.type.kind) &&
        typing_times(in, &left, op, right)) {
        return left;
    }
    if (op == '+' && sql_is_time(right.type.kind) && typing_times(in, &right, op, left)) {
        return right;
    }
    if (strchr("&|<>", op) != NULL) {
        left = left.type.kind == SQL_T_INT ? left : sql_convert(in, left, whole);
        right = right.type.kind == SQL_T_INT ? right : sql_convert(in, right, whole);
    }
    if (op == '&' || op == '|') {
        return sql_typed(sql_write(in, "((%s) %c (%s))", left.text, op, right.text), SQL_T_INT);
    }
    left = sql_for(in, 'n', left);
    right = sql_for(in, 'n', right);
    const struct sql_form step = typing_step(in, left.type, op, right.type);
    const bool extends = left.steps > 0 && left.steps < TYPING_STEPS_MAX;
    struct sql_expr expr = sql_computed(
        in,
        sql_write(in, "%s%.*s,%d,%s)", extends ? "" : "\":compute\"(",
                  (int)strlen(left.text) - extends, left.text, sql_form_pack(step), right.text),
        step);
    expr.steps = (uint8_t)(extends ? left.steps + 1 : 1);
    return expr;
}
