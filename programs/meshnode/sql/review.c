/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of operations that SQLite allows, but that rarely mean what was intended, such as comparing
 * text with a number. SQLite has no hook for them, so this follows the values through the EXPLAIN
 * listing of a query that has run. That format may change, so only warnings depend on it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/arrow.h>

#include "base/buf.h"
#include "base/cell_kinds.h"
#include "sql/sql.h"

enum {
    FORM_NUMBER = 1,
    FORM_BYTES = 2,
    FORM_DIGITS = 4, /* Text that SQLite can convert to a number. */
    FORM_WORDS = 8,  /* Other text. */
    FORM_TEXT = FORM_DIGITS | FORM_WORDS,
    FORM_UNEVEN = 16, /* Digits that sort differently as text and as numbers. */
    FORM_TIME_T = 32, /* A time with a T after the date. */
    FORM_TIME_SPACE = 64,
    FORM_DECIMAL = 128,
    FORM_NAN = 256,
    FORM_ZONED = 512, /* A time with an offset, or from a column in UTC. */
    FORM_LOCAL = 1024,
    FORM_SHIFT = 2048, /* A modifier that chooses a zone, such as '+2 hours'. */
    FORM_EPOCH = 4096  /* The format '%s', which is the same in all zones. */
};
enum { AFFINITY_BLOB = 'A', AFFINITY_TEXT = 'B', AFFINITY_MASK = 0x47 /* Higher ones: numbers. */ };

/* What a register or a cursor holds. All zero means unknown. */
struct review_value {
    unsigned forms;
    int affinity;
    const struct sql_table *table;
    const struct sql_column *column;
    int first, count; /* A record's values in review.fields. */
    int original;     /* The distance from a duplicate cursor to the one whose table it shares. */
};

struct review {
    struct sql_query *query;
    struct sql_buffer registers, cursors, fields;
    struct review_value sorted; /* The first key of the sort that is being read. */
    struct review_value kept;   /* The first argument of the coalesce() that is being computed. */
    int kept_in, kept_until;
    bool after_empty; /* The previous instruction loaded ''. */
    const char *op, *p4;
    int p1, p2, p3, p5;
};

static unsigned review_text(const char *text)
{
    if (text[0] > '9' && text[0] != 'e' && text[0] != 'E') { /* Most text. */
        return text[0] == 'N' && text[1] == 'a' && strcmp(text, SQL_NAN) == 0 ? FORM_NAN
                                                                              : FORM_WORDS;
    }
    const size_t len = strspn(text, "0123456789+-.eE ");
    char *end = NULL;
    if (len >= 10 && text[4] == '-' && text[7] == '-') {
        const char zone = text[10 + strspn(text + 10, "T 0123456789:.")];
        return FORM_WORDS | (zone == 'Z' || zone == '+' || zone == '-' ? FORM_ZONED : 0) |
               (text[10] == 'T'   ? FORM_TIME_T
                : text[10] == ' ' ? FORM_TIME_SPACE
                                  : 0);
    }
    if (text[len] != '\0') {
        return strcmp(text, SQL_NAN) == 0 ? FORM_NAN : FORM_WORDS;
    }
    (void)strtod(text, &end);
    return end != text && end[strspn(end, " ")] == '\0' ? FORM_DIGITS : FORM_WORDS;
}

static unsigned review_constant(const char *text)
{
    const bool shifts = strcasestr(text, " hour") != NULL || strcasestr(text, " minute") != NULL ||
                        sqlite3_stricmp(text, "localtime") == 0 ||
                        sqlite3_strglob("[-+]??:??", text) == 0;
    return review_text(text) | (shifts ? FORM_SHIFT : 0) |
           (strcmp(text, "%s") == 0 ? FORM_EPOCH : 0);
}

void sql_review_note(struct sql_column *column, const struct sql_value *value)
{
    if (value->type == SQLITE_TEXT) {
        const char *text = (const char *)value->bytes.data;
        const unsigned form = review_text(text);
        if (form == FORM_DIGITS && column->class != SQL_DIGITS) {
            const size_t digits = strcspn(text, ".");
            if (text[0] == '-' || ((column->forms & form) != 0 && digits != column->digits)) {
                column->forms |= FORM_UNEVEN;
            }
            column->digits = digits;
        }
        column->forms |= form;
        if (column->class == SQL_TIME && column->type.kind != MESHSYNC_KIND_DATE) {
            column->forms |= msy_kind_is_local(column->type.kind) ? FORM_LOCAL : FORM_ZONED;
        }
    } else if (value->type == SQLITE_FLOAT && column->type.kind == MESHSYNC_KIND_DECIMAL) {
        column->forms |= FORM_NUMBER | FORM_DECIMAL;
    } else if (value->type != SQLITE_NULL) {
        column->forms |= value->type == SQLITE_BLOB ? FORM_BYTES : FORM_NUMBER;
    }
}

static struct review_value review_get(const struct sql_buffer *list, int at)
{
    struct review_value value = {.forms = 0};
    if (at >= 0 && (size_t)at < list->len / sizeof value) {
        memcpy(&value, list->data + (size_t)at * sizeof value, sizeof value);
    }
    return value;
}

static void review_set(struct sql_buffer *list, int at, struct review_value value)
{
    const struct review_value unknown = {.forms = 0};
    bool good = at >= 0;
    while (good && list->len / sizeof value <= (size_t)at) {
        good = sql_append(list, &unknown, sizeof unknown);
    }
    if (good) {
        memcpy(list->data + (size_t)at * sizeof value, &value, sizeof value);
    }
}

static int review_cursor(const struct review *review, int cursor)
{
    return cursor + review_get(&review->cursors, cursor).original;
}

static struct review_value review_field(const struct review *review, int place)
{
    const struct review_value cursor =
        review_get(&review->cursors, review_cursor(review, review->p1));
    if (cursor.table != NULL && place >= 0 && place < cursor.table->count) {
        const struct sql_column *column = &cursor.table->columns[place];
        return (struct review_value){
            .forms = column->forms, .table = cursor.table, .column = column};
    }
    return review_get(&review->fields, place < cursor.count ? cursor.first + place : -1);
}

/* Returns true if an opcode, or a function such as "sum(1)", is among the words. */
static bool review_is(const char *name, const char *words)
{
    const size_t len = strcspn(name, "(");
    while (*words != '\0') {
        const size_t word = strcspn(words, " ");
        if (word == len && memcmp(words, name, len) == 0) {
            return true;
        }
        words += word + (words[word] == ' ');
    }
    return false;
}

static void review_warn(struct review *review, struct review_value value, const char *problem)
{
    if (value.column != NULL) {
        sql_warn(review->query, "column \"%.100s\" of '%s': the query %s", value.column->label,
                 value.table->name, problem);
    } else {
        sql_warn(review->query, "the query %s", problem);
    }
}

static void review_categories(struct review *review, struct review_value value)
{
    struct sql_query *query = review->query;
    int32_t ordered = 0;
    const struct sql_part *part =
        value.forms != 0 && value.column != NULL && value.column->name != NULL ? value.table->parts
                                                                               : NULL;
    if (part != NULL && part->handle != NULL &&
        sql_check(query,
                  meshsync_table_column_ordered(part->handle, part->snapshot, value.column->name,
                                                &ordered, &query->reading.error)) &&
        ordered != 0) {
        review_warn(review, value,
                    "ignores the order of its categories; use IN, or rank them with CASE");
    }
}

static void review_order(struct review *review, struct review_value value)
{
    review_categories(review, value);
    if (value.column != NULL && value.column->class == SQL_ANY &&
        (value.forms & FORM_NUMBER) != 0 && (value.forms & FORM_TEXT) != 0) {
        review_warn(review, value, "orders all its text after its numbers; CAST it to one type");
    } else if ((value.forms & FORM_UNEVEN) != 0) {
        review_warn(review, value,
                    "orders numbers as text, so '10' comes before '9'; "
                    "CAST them AS REAL, or AS TEXT to keep this order");
    }
}

static void review_decimal(struct review *review, struct review_value value)
{
    if ((value.forms & FORM_DECIMAL) != 0) {
        review_warn(review, value,
                    "computes with decimals in floating point, which keeps about 15 "
                    "digits; CAST them AS REAL to accept that");
    }
}

static bool review_meet(struct review_value a, struct review_value b, unsigned one, unsigned other)
{
    return ((a.forms & one) != 0 && (b.forms & other) != 0) ||
           ((b.forms & one) != 0 && (a.forms & other) != 0);
}

static void review_compare(struct review *review, struct review_value a, struct review_value b,
                           int affinity)
{
    if (affinity == 0) { /* IN has converted one side or both before. */
        affinity = a.affinity > b.affinity ? a.affinity : b.affinity;
    }
    const struct review_value named = a.column != NULL ? a : b;
    const bool ordered = review_is(review->op, "Lt Le Gt Ge");
    const bool collated = strncmp(review->p4, "time", 4) == 0 ||
                          strncmp(review->p4, "number", 6) == 0 ||
                          (a.column != NULL && a.column->class > SQL_TEXT);
    const unsigned unconverted = affinity > AFFINITY_TEXT                             ? FORM_WORDS
                                 : affinity < AFFINITY_TEXT || (ordered && !collated) ? FORM_TEXT
                                                                                      : 0;
    if (!ordered && a.column != NULL && a.column == b.column) { /* As for DISTINCT. */
        return;
    }
    if (review_meet(a, b, FORM_NUMBER, unconverted)) {
        review_warn(review, named, "compares text with a number; CAST one to the other's type");
    } else if (review_meet(a, b, FORM_BYTES, FORM_NUMBER | FORM_TEXT)) {
        review_warn(review, named,
                    "compares bytes with another type; CAST one to the other's type");
    } else if (review_meet(a, b, FORM_LOCAL, FORM_ZONED)) {
        review_warn(review, named,
                    "takes a time without a zone for UTC; omit the offset, or convert it with "
                    "datetime(x, '-2 hours')");
    } else if (!collated && review_meet(a, b, FORM_TIME_T, FORM_TIME_SPACE)) {
        review_warn(review, named, "compares times of two formats as text; add COLLATE time");
    } else if (ordered && !collated && affinity <= AFFINITY_TEXT &&
               review_meet(a, b, FORM_DIGITS, FORM_DIGITS)) {
        review_order(review, a);
        review_order(review, b);
    } else if (ordered) {
        review_categories(review, a);
        review_categories(review, b);
    }
}

/* Only the Arrow form of a column has the name of its zone. */
static void review_zone(struct review *review, struct review_value value)
{
    if ((value.forms & FORM_ZONED) == 0 || value.column == NULL || value.column->name == NULL ||
        value.column->class != SQL_TIME || value.table->parts->handle == NULL) {
        return;
    }
    const struct sql_part *part = value.table->parts;
    const meshsync_bytes no_keys = {NULL, 0};
    const meshsync_arrow_options options = {.size = sizeof options, .keys = &no_keys, .exact = 1};
    struct ArrowSchema schema;
    struct ArrowArray array;
    if (meshsync_table_to_arrow(part->handle, part->snapshot, &options, &schema, &array, NULL) !=
        MESHSYNC_OK) {
        return; /* SQL also reads tables that Arrow cannot hold. */
    }
    for (int64_t i = 0; i < schema.n_children; i++) {
        const struct ArrowSchema *field = schema.children[i];
        const char *format = field->dictionary != NULL ? field->dictionary->format : field->format;
        if (strcmp(field->name, value.column->name) == 0 &&
            sqlite3_strglob("ts?:?*", format) == 0 &&
            !review_is(format + 4, "UTC utc Etc/UTC GMT Etc/GMT Z +00:00")) {
            char zone[48], problem[192];
            msy_text_escape(format + 4, zone, sizeof zone);
            (void)snprintf(problem, sizeof problem,
                           "takes days and hours in UTC, not in %s; give an offset, as in "
                           "date(x, '+2 hours'), or '+0 hours' for UTC",
                           zone);
            review_warn(review, value, problem);
        }
    }
    schema.release(&schema);
    array.release(&array);
}

/* A checked function has its name as the first argument. */
static void review_calendar(struct review *review)
{
    const bool formats = review_is(review->p4, ":strftime");
    const int time = review->p2 + 1 + formats;
    /* The listing lacks the number of arguments, but P1 has a bit for each constant one. */
    const bool modified = (review->p1 & (4 << formats)) != 0;
    if ((review_get(&review->registers, time - 1).forms & FORM_EPOCH) == 0 &&
        !(modified && (review_get(&review->registers, time + 1).forms & FORM_SHIFT) != 0)) {
        review_zone(review, review_get(&review->registers, time));
    }
}

static struct review_value review_call(struct review *review)
{
    const char *name = review->p4;
    const struct review_value first = review_get(&review->registers, review->p2);
    if (review_is(name, ":date :time :datetime :strftime")) {
        review_calendar(review);
    } else if (review_is(name, "substr substring")) {
        review_zone(review, first);
    }
    if (review_is(name, ":operand :whole")) {
        review_decimal(review, first);
    }
    if (review_is(name, ":operand :whole :argument")) {
        return first;
    }
    if (review_is(name, "min max")) {
        review_order(review, first);
        return first;
    }
    if (review_is(name, "sum total") && review->query->rounded) {
        review_decimal(review, first);
    }
    if (review_is(name, "nullif") ||
        (review_is(name, "sum total abs") && (first.forms & FORM_DECIMAL) != 0)) {
        return first;
    }
    name += name[0] == ':'; /* A checked function gives what the plain one gives. */
    return (struct review_value){
        .forms = review_is(name, "count sum total avg abs round length instr julianday unixepoch "
                                 "apply median stddev variance quantile_cont")
                     ? FORM_NUMBER
                 : review_is(name, "datetime")  ? FORM_WORDS | FORM_TIME_SPACE
                 : review_is(name, "date time") ? FORM_WORDS
                 : review_is(name, "strftime printf format lower upper trim ltrim rtrim replace") ||
                         (review_is(name, "substr substring") && (first.forms & FORM_TEXT) != 0)
                     ? FORM_DIGITS
                     : 0};
}

/* Follows values into and out of tables, including those for sorting and for IN. */
static void review_tables(struct review *review)
{
    struct sql_buffer *registers = &review->registers;
    struct sql_buffer *cursors = &review->cursors;
    const char *op = review->op;
    if (review_is(op, "VOpen") && strncmp(review->p4, "vtab:", 5) == 0) {
        for (int i = 0; i < review->query->tables_count; i++) {
            const struct sql_table *table = review->query->tables[i];
            if (table->address == strtoull(review->p4 + 5, NULL, 16)) {
                review_set(cursors, review->p1, (struct review_value){.table = table});
            }
        }
    } else if (review_is(op, "VFilter") && strncmp(review->p4, "order ", 6) == 0) {
        review_order(review, review_field(review, (int)strtol(review->p4 + 6, NULL, 10)));
    } else if (review_is(op, "Column VColumn")) {
        review_set(registers, review->p3, review_field(review, review->p2));
    } else if (review_is(op, "MakeRecord")) {
        const int first = (int)(review->fields.len / sizeof(struct review_value));
        for (int i = 0; i < review->p2; i++) {
            struct review_value value = review_get(registers, review->p1 + i);
            value.affinity = (size_t)i < strlen(review->p4) ? (uint8_t)review->p4[i] : 0;
            review_set(&review->fields, first + i, value);
        }
        review_set(registers, review->p3,
                   (struct review_value){.first = first, .count = review->p2});
    } else if (review_is(op, "Insert IdxInsert SorterInsert")) {
        review_set(cursors, review_cursor(review, review->p1), review_get(registers, review->p2));
    } else if (review_is(op, "OpenDup")) {
        const int original = review_cursor(review, review->p2) - review->p1;
        review_set(cursors, review->p1, (struct review_value){.original = original});
    } else if (review_is(op, "SorterData")) {
        review_set(cursors, review->p3, review_get(cursors, review->p1));
    } else if (review_is(op, "Sort SorterSort")) {
        review->sorted = review_field(review, 0);
    } else if (review_is(op, "Found NotFound SeekGE")) {
        for (int i = (int)strtol(review->p4, NULL, 10); i-- > 0;) {
            const struct review_value value = review_get(registers, review->p3 + i);
            review_compare(review, value, review_field(review, i), 0);
        }
    } else if (review_is(op, "Affinity")) {
        for (int i = 0; i < review->p2 && review->p4[i] != '\0'; i++) {
            struct review_value value = review_get(registers, review->p1 + i);
            value.affinity = (uint8_t)review->p4[i];
            review_set(registers, review->p1 + i, value);
        }
    }
}

static unsigned review_parameter(const json_t *json)
{
    return json_is_text(json)                     ? review_constant(json_string_value(json))
           : json_object_get(json, "b64") != NULL ? FORM_BYTES
           : json_is_integer(json) || json_is_boolean(json) || json_number_text(json) != NULL
               ? FORM_NUMBER
               : 0;
}

static void review_coalesce(struct review *review, int at)
{
    if (at == review->kept_until && review->kept.forms != 0) {
        review_set(&review->registers, review->kept_in, review->kept);
        review->kept.forms = 0;
    }
    if (review_is(review->op, "NotNull") && review->p2 != review->kept_until) {
        review->kept = review_get(&review->registers, review->p1);
        review->kept_in = review->p1;
        review->kept_until = review->p2;
    }
}

static void review_condition(struct review *review, struct review_value value)
{
    if (value.column != NULL && (value.forms & (FORM_WORDS | FORM_NAN)) != 0) {
        review_warn(review, value,
                    "uses text or NaN as a condition, which tests only its leading "
                    "digits; compare it, or use IS NOT NULL");
    }
}

static void review_step(struct review *review, sqlite3_stmt *statement)
{
    struct sql_buffer *registers = &review->registers;
    const struct review_value first = review_get(registers, review->p1);
    const char *op = review->op;
    unsigned forms = 0;
    int target = -1;
    if (!review_is(op, "SorterData Column")) {
        /* GROUP BY and PARTITION BY also sort, but in any order. */
        if (!review_is(op, "Compare") &&
            !(review_is(op, "Yield") && strcasestr(review->query->text, "partition") != NULL)) {
            review_order(review, review->sorted);
        }
        review->sorted.forms = 0;
    }
    if (review_is(op, "If IfNot Not IsTrue And Or")) {
        review_condition(review, first);
    }
    if (review_is(op, "And Or")) {
        review_condition(review, review_get(registers, review->p2));
    }
    if (review->after_empty && review_is(op, "Ge")) { /* A RANGE frame tests for text this way. */
        const struct review_value key = review_get(registers, review->p3);
        if ((key.forms & FORM_TEXT) != 0) {
            review_warn(
                review, key,
                "measures a RANGE in text; order by julianday(x), unixepoch(x) or CAST(x AS REAL)");
        }
    } else if (review_is(op, "Eq Ne Lt Le Gt Ge")) {
        review_compare(review, review_get(registers, review->p3), first,
                       review->p5 & AFFINITY_MASK);
    } else if (review_is(op, "Integer Int64 Real Not BitNot IsTrue Rowid NewRowid Sequence")) {
        target = review->p2;
        forms = FORM_NUMBER;
    } else if (review_is(op, "String8 Blob")) {
        target = review->p2;
        forms = op[0] == 'B' ? FORM_BYTES : review_constant(review->p4);
    } else if (review_is(op, "Variable")) {
        target = review->p2;
        forms = review_parameter(sql_parameter(review->query, statement, review->p1));
    } else if (review_is(op, "Null ZeroOrNull RowData")) {
        target = review->p2;
    } else if (review_is(op, "Cast")) {
        target = review->p1;
        forms = review->p2 == AFFINITY_BLOB   ? FORM_BYTES
                : review->p2 == AFFINITY_TEXT ? FORM_DIGITS
                                              : FORM_NUMBER;
    } else if (review_is(op, "Add Subtract Multiply Divide Remainder")) {
        review_decimal(review, first);
        review_decimal(review, review_get(registers, review->p2));
        target = review->p3;
        forms = FORM_NUMBER;
    } else if (review_is(op, "Concat And Or BitAnd BitOr ShiftLeft ShiftRight")) {
        target = review->p3;
        forms = op[0] == 'C' ? FORM_DIGITS : FORM_NUMBER;
    } else if (review_is(op, "Function PureFunc AggStep")) {
        review_set(registers, review->p3, review_call(review));
    } else if (review_is(op, "AggValue")) {
        review_set(registers, review->p3, first);
    } else if (review_is(op, "Copy SCopy IntCopy Move")) {
        for (int i = 0; i < review->p3 + (op[0] != 'M'); i++) {
            review_set(registers, review->p2 + i, review_get(registers, review->p1 + i));
        }
    } else {
        review_tables(review);
    }
    review_set(registers, target, (struct review_value){.forms = forms});
}

void sql_review(struct sql_query *query, sqlite3_stmt *statement)
{
    struct review review = {.query = query};
    sqlite3_stmt *listing = NULL;
    char *text = sqlite3_mprintf("EXPLAIN %s", sqlite3_sql(statement));
    int constants = 0;  /* The program starts with a jump to its end, where it sets these. */
    if (text != NULL) { /* This fails if the query is an EXPLAIN itself. */
        (void)sqlite3_prepare_v2(query->db, text, -1, &listing, NULL);
    }
    for (int pass = 0; pass < 2 && listing != NULL; pass++) {
        for (int at = 0; sql_alive(query) && sqlite3_step(listing) == SQLITE_ROW; at++) {
            const char *p4 = (const char *)sqlite3_column_text(listing, 5);
            review.op = (const char *)sqlite3_column_text(listing, 1);
            review.p1 = sqlite3_column_int(listing, 2);
            review.p2 = sqlite3_column_int(listing, 3);
            review.p3 = sqlite3_column_int(listing, 4);
            review.p4 = p4 != NULL ? p4 : "";
            review.p5 = sqlite3_column_int(listing, 6);
            constants = at == 0 ? review.p2 : constants;
            if (review.op != NULL && (at >= constants) == (pass == 0)) {
                review_coalesce(&review, at);
                review_step(&review, listing);
                review.after_empty = review_is(review.op, "String8") && review.p4[0] == '\0';
            }
        }
        (void)sqlite3_reset(listing);
    }
    (void)sqlite3_finalize(listing);
    sqlite3_free(text);
    sqlite3_free(review.registers.data);
    sqlite3_free(review.cursors.data);
    sqlite3_free(review.fields.data);
}
