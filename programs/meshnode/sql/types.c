/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each cell and value its form in SQL, and defines how those forms compare. */
#include <ctype.h>
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/calendar.h"
#include "base/cell_kinds.h"
#include "reader/cells.h"
#include "sql/sql.h"

enum {
    TYPES_DATE_BYTES = sizeof "2026-07-01" - 1,
    TYPES_TIME_BYTES = sizeof "2026-07-01 12:00:00" - 1,
    TYPES_FIRST_DAY = -719528, /* 0000-01-01. */
    TYPES_LAST_DAY = 2932896,  /* 9999-12-31. */
    TYPES_DAY_SECONDS = 86400,
    TYPES_SECOND_NS = 1000000000
};

const struct sql_class_info sql_classes[] = {
    [SQL_ANY] = {"BLOB", "BINARY"},        [SQL_INT] = {"INTEGER", "BINARY"},
    [SQL_REAL] = {"REAL", "BINARY"},       [SQL_BLOB] = {"BLOB", "BINARY"},
    [SQL_TEXT] = {"TEXT", "BINARY"},       [SQL_TIME] = {"TEXT", "time"},
    [SQL_CLOCK] = {"TEXT", "time_of_day"}, [SQL_DIGITS] = {"TEXT", "number"}};

enum sql_class sql_class_of(const meshsync_type *type)
{
    if (!msy_type_is_scalar(type)) {
        return SQL_TEXT;
    }
    switch (type->kind) {
    case MESHSYNC_KIND_NULL: return SQL_ANY;
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_JSON: return SQL_TEXT;
    case MESHSYNC_KIND_BYTES: return SQL_BLOB;
    case MESHSYNC_KIND_LOCAL_TIME:
    case MESHSYNC_KIND_LOCAL_TIME_NS:
    case MESHSYNC_KIND_TIME:
    case MESHSYNC_KIND_TIME_NS:
    case MESHSYNC_KIND_DATE: return SQL_TIME;
    case MESHSYNC_KIND_TIME_OF_DAY: return SQL_CLOCK;
    case MESHSYNC_KIND_DECIMAL: return type->scale == 0 ? SQL_INT : SQL_REAL;
    default: return type->kind <= MESHSYNC_KIND_U8 ? SQL_INT : SQL_REAL;
    }
}

bool sql_may_misfit(const meshsync_type *type)
{
    const enum sql_class class = sql_class_of(type);
    return class == SQL_REAL || (class == SQL_INT && type->kind >= MESHSYNC_KIND_U8);
}

static bool types_copy(int type, meshsync_bytes bytes, struct sql_buffer *room,
                       struct sql_value *out)
{
    room->len = 0;
    const bool good = sql_append(room, bytes.data, bytes.len);
    *out = (struct sql_value){.type = type, .bytes = {(const uint8_t *)room->data, room->len}};
    return good;
}

/* Derives the form from the cell's JSON. */
static bool types_formatted(struct sql_query *query, const meshsync_cell *cell,
                            struct sql_buffer *room, struct sql_value *out)
{
    const enum sql_class class = sql_class_of(&cell->type);
    const bool number = class == SQL_INT || class == SQL_REAL;
    size_t len = 0;
    char *text = cell_json_text(cell, &len);
    if (text == NULL) {
        return sql_no_memory(query);
    }
    query->far_times |= class == SQL_TIME && !isdigit((uint8_t)text[*text == '"']);
    if (class != SQL_TEXT) { /* "PT1.5S" gives 1.5, and a time gets the form of datetime(). */
        len = 0;
        for (const char *at = text; *at != '\0'; at++) {
            if (strchr(number ? "\"PTS" : "\"Z", *at) == NULL) {
                text[len++] = *at == 'T' ? ' ' : *at;
            }
        }
    }
    const bool good = types_copy(number ? SQL_NUMERAL : SQLITE_TEXT,
                                 (meshsync_bytes){(const uint8_t *)text, len}, room, out);
    out->json = class == SQL_TEXT;
    free(text);
    return good;
}

/* Writes three numbers of two digits each, with a separator between them. */
static void types_put_pairs(char *out, char separator, unsigned a, unsigned b, unsigned c)
{
    const char text[] = {(char)('0' + a / 10), (char)('0' + a % 10), separator,
                         (char)('0' + b / 10), (char)('0' + b % 10), separator,
                         (char)('0' + c / 10), (char)('0' + c % 10)};
    memcpy(out, text, sizeof text);
}

meshsync_bytes sql_time_text(struct sql_query *query, int64_t days, int64_t ns,
                             char text[SQL_TIME_TEXT_BYTES])
{
    const struct msy_calendar_date date = msy_calendar_date_of(days);
    size_t len = TYPES_DATE_BYTES;
    if (days < TYPES_FIRST_DAY || days > TYPES_LAST_DAY) {
        query->far_times = true;
        len = (size_t)snprintf(text, SQL_TIME_TEXT_BYTES, "%+05d-%02d-%02d", date.year, date.month,
                               date.day);
    } else {
        text[0] = (char)('0' + date.year / 1000);
        text[1] = (char)('0' + date.year / 100 % 10);
        types_put_pairs(text + 2, '-', (unsigned)date.year % 100, (unsigned)date.month,
                        (unsigned)date.day);
    }
    if (ns >= 0) {
        const unsigned clock = (unsigned)(ns / TYPES_SECOND_NS);
        text[len] = ' ';
        types_put_pairs(text + len + 1, ':', clock / 3600, clock / 60 % 60, clock % 60);
        len += TYPES_TIME_BYTES - TYPES_DATE_BYTES;
        text[len] = '.';
        len += ns % TYPES_SECOND_NS != 0;
        for (int64_t left = ns % TYPES_SECOND_NS; left != 0;) { /* Three digits at a time. */
            for (int i = 0; i < 3; i++) {
                text[len++] = (char)('0' + left * 10 / TYPES_SECOND_NS);
                left = left * 10 % TYPES_SECOND_NS;
            }
        }
    }
    text[len] = '\0';
    return (meshsync_bytes){(const uint8_t *)text, len};
}

/* Gives the text that types_formatted() would. */
static bool types_time(struct sql_query *query, const meshsync_cell *cell, struct sql_buffer *room,
                       struct sql_value *out)
{
    const int64_t unit_ns = msy_kind_counts_ns(cell->type.kind) ? 1 : 1000;
    const int64_t per_day = TYPES_SECOND_NS / unit_ns * TYPES_DAY_SECONDS;
    const bool date = cell->type.kind == MESHSYNC_KIND_DATE;
    const int64_t days = date ? cell->integer : msy_floor_div(cell->integer, per_day);
    const int64_t ns = date ? -1 : (cell->integer % per_day + per_day) % per_day * unit_ns;
    char text[SQL_TIME_TEXT_BYTES];
    return types_copy(SQLITE_TEXT, sql_time_text(query, days, ns, text), room, out);
}

bool sql_of_decimal(struct sql_query *query, const meshsync_cell *cell, enum sql_class class,
                    struct sql_value *out)
{
    static const double powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                    1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                    1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    const uint8_t scale = cell->type.scale;
    int64_t units = 0;
    if (cell->type.kind != MESHSYNC_KIND_DECIMAL || !msy_type_is_scalar(&cell->type) ||
        query->by_row || !msy_decimal_as_i8(cell->bytes.data, &units)) {
        return false;
    }
    if (scale == 0 && class != SQL_REAL) {
        *out = (struct sql_value){.type = SQLITE_INTEGER, .integer = units};
    } else if (FLT_EVAL_METHOD == 0 && class != SQL_INT && fabs((double)units) < powers[DBL_DIG] &&
               scale < sizeof powers / sizeof *powers) {
        /* Both operands are exact, so the quotient is the double that is nearest to the decimal. */
        *out = (struct sql_value){.type = SQLITE_FLOAT, .real = (double)units / powers[scale]};
    } else {
        return false;
    }
    return true;
}

bool sql_of_cell(struct sql_query *query, const meshsync_cell *cell, struct sql_buffer *room,
                 struct sql_value *out)
{
    const int32_t kind = msy_type_is_scalar(&cell->type) ? cell->type.kind : MESHSYNC_KIND_JSON;
    if (kind < MESHSYNC_KIND_U8 || (kind == MESHSYNC_KIND_U8 && cell->integer >= 0)) {
        *out = (struct sql_value){.type = kind == MESHSYNC_KIND_NULL ? SQLITE_NULL : SQLITE_INTEGER,
                                  .truth = kind == MESHSYNC_KIND_BOOL,
                                  .integer = cell->integer};
        return true;
    }
    if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES) {
        return types_copy(kind == MESHSYNC_KIND_STR ? SQLITE_TEXT : SQLITE_BLOB, cell->bytes, room,
                          out);
    }
    if (kind < MESHSYNC_KIND_F2 || kind > MESHSYNC_KIND_F8) {
        return !query->by_row && sql_class_of(&cell->type) == SQL_TIME
                   ? types_time(query, cell, room, out)
                   : types_formatted(query, cell, room, out);
    }
    if (isnan(cell->real)) {
        return types_copy(SQLITE_TEXT, meshsync_bytes_of(SQL_NAN), room, out);
    }
    /* A narrow float takes its shortest digits, so that a stored 0.1 equals the literal 0.1. */
    const bool shorten = kind != MESHSYNC_KIND_F8 && cell->real != floor(cell->real);
    if (shorten && !types_formatted(query, cell, room, out)) {
        return false;
    }
    *out = (struct sql_value){.type = SQLITE_FLOAT,
                              .real = shorten ? strtod(room->data, NULL) : cell->real};
    return true;
}

bool sql_of_value(struct sql_query *query, const meshsync_value *value, struct sql_buffer *room,
                  struct sql_value *out)
{
    static const int32_t kinds[] = {
        [MESHSYNC_VALUE_NIL] = MESHSYNC_KIND_NULL,   [MESHSYNC_VALUE_BYTES] = MESHSYNC_KIND_BYTES,
        [MESHSYNC_VALUE_STRING] = MESHSYNC_KIND_STR, [MESHSYNC_VALUE_INT] = MESHSYNC_KIND_I8,
        [MESHSYNC_VALUE_FLOAT] = MESHSYNC_KIND_F8,   [MESHSYNC_VALUE_BOOL] = MESHSYNC_KIND_BOOL,
        [MESHSYNC_VALUE_JSON] = MESHSYNC_KIND_STR};
    if (value->type <= MESHSYNC_VALUE_JSON) {
        const meshsync_cell cell = {.type.kind = kinds[value->type],
                                    .integer = value->integer,
                                    .real = value->real,
                                    .bytes = value->bytes};
        const bool good = sql_of_cell(query, &cell, room, out);
        out->json = value->type == MESHSYNC_VALUE_JSON;
        return good;
    }
    const char *type = NULL;
    json_t *json =
        value->type == MESHSYNC_VALUE_MSGPACK ? json_of_msgpack(value->bytes, TIMES_AS_TEXT) : NULL;
    json = json != NULL ? json : json_of_value(value, &type);
    char *text = json != NULL ? json_text(json, JSON_ONE_LINE) : NULL;
    const bool good = text != NULL ? types_copy(SQLITE_TEXT, meshsync_bytes_of(text), room, out)
                                   : sql_no_memory(query);
    out->json = true;
    free(text);
    json_decref(json);
    return good;
}

struct sql_value sql_of_sqlite(sqlite3_value *value)
{
    struct sql_value out = {.type = sqlite3_value_type(value)};
    if (out.type == SQLITE_INTEGER) {
        out.integer = sqlite3_value_int64(value);
    } else if (out.type == SQLITE_FLOAT) {
        out.real = sqlite3_value_double(value);
    } else if (out.type != SQLITE_NULL) {
        const void *data =
            out.type == SQLITE_TEXT ? sqlite3_value_text(value) : sqlite3_value_blob(value);
        out.bytes = data != NULL ? (meshsync_bytes){data, (size_t)sqlite3_value_bytes(value)}
                                 : meshsync_bytes_of(""); /* The allocator reports a failure. */
    }
    return out;
}

meshsync_bytes sql_text(const struct sql_value *value, char room[REAL_TEXT_BYTES])
{
    if (value->type == SQLITE_INTEGER) {
        (void)snprintf(room, REAL_TEXT_BYTES, "%" PRId64, value->integer);
        return meshsync_bytes_of(room);
    }
    if (value->type == SQLITE_FLOAT) {
        return meshsync_bytes_of(isfinite(value->real) ? real_text(value->real, room)
                                 : value->real < 0     ? "-Infinity"
                                                       : "Infinity");
    }
    return value->bytes;
}

/* ---- Collations ---- */

/* A time or a number, in a form that compares member by member. */
struct rank {
    int64_t major, minor;
    char digits[64]; /* A number's significant digits. */
};

static bool rank_number(meshsync_bytes bytes, struct rank *rank)
{
    char text[sizeof rank->digits] = "";
    char *end = NULL;
    memcpy(text, bytes.data, bytes.len < sizeof text ? bytes.len : 0);
    const double real = strtod(text, &end);
    if (end == text || end != text + bytes.len || strpbrk(text, "xX \t\r\n") != NULL) {
        return false;
    }
    if (!isfinite(real) || real == 0) {
        rank->major = isnan(real) ? 3 : 2 * ((real > 0) - (real < 0));
        return true;
    }
    const char *at = text + strspn(text, "+-");
    int64_t exponent = (int64_t)strcspn(at, ".eE");
    size_t count = 0;
    for (; isdigit((uint8_t)*at) || *at == '.'; at++) {
        if (*at == '0' && count == 0) {
            exponent--;
        } else if (*at != '.') {
            rank->digits[count++] = *at;
        }
    }
    while (count > 0 && rank->digits[count - 1] == '0') {
        rank->digits[--count] = '\0';
    }
    rank->major = real < 0 ? -1 : 1;
    rank->minor = rank->major * (exponent + (*at != '\0' ? strtol(at + 1, NULL, 10) : 0));
    return true;
}

static bool rank_of(enum sql_class class, meshsync_bytes text, struct rank *rank)
{
    static const int64_t day_ns = INT64_C(86400000000000);
    static const struct {
        meshsync_type type;
        int64_t per_day;
    } units[] = {{{.kind = MESHSYNC_KIND_TIME_NS}, INT64_C(86400000000000)},
                 {{.kind = MESHSYNC_KIND_TIME}, INT64_C(86400000000)},
                 {{.kind = MESHSYNC_KIND_DATE}, 1},
                 {{.kind = MESHSYNC_KIND_TIME_OF_DAY}, INT64_C(86400000000)}};
    *rank = (struct rank){.major = 0};
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        meshsync_cell cell;
        uint8_t unused[16];
        if (sql_class_of(&units[i].type) == class &&
            meshsync_cell_parse(text, &units[i].type, unused, &cell, NULL) == MESHSYNC_OK) {
            const int64_t rest_ns = cell.integer % units[i].per_day * (day_ns / units[i].per_day);
            rank->major = cell.integer / units[i].per_day - (rest_ns < 0);
            rank->minor = rest_ns + (rest_ns < 0 ? day_ns : 0);
            return true;
        }
    }
    return class == SQL_DIGITS && text.len > 0 && rank_number(text, rank);
}

bool sql_parse_time(enum sql_class class, meshsync_bytes text, int64_t *days, int64_t *ns)
{
    struct rank rank;
    const bool good = rank_of(class, text, &rank);
    *days = rank.major;
    *ns = rank.minor;
    return good;
}

static int rank_compare(const struct rank *a, const struct rank *b)
{
    return a->major != b->major   ? (a->major < b->major ? -1 : 1)
           : a->minor != b->minor ? (a->minor < b->minor ? -1 : 1)
           : a->major < 0         ? strcmp(b->digits, a->digits)
                                  : strcmp(a->digits, b->digits);
}

void sql_narrow(struct sql_value *value, enum sql_class class)
{
    const char *text = (const char *)value->bytes.data;
    char shortest[REAL_TEXT_BYTES];
    struct rank exact;
    struct rank rounded;
    if (value->type != SQL_NUMERAL) {
        return;
    }
    value->real = strtod(text, NULL);
    if (class != SQL_REAL && parse_i64(text, &value->integer)) {
        value->type = SQLITE_INTEGER;
    } else if (class != SQL_INT &&
               (value->bytes.len <= DBL_DIG ||
                (rank_of(SQL_DIGITS, value->bytes, &exact) &&
                 rank_of(SQL_DIGITS, meshsync_bytes_of(real_text(value->real, shortest)),
                         &rounded) &&
                 rank_compare(&exact, &rounded) == 0))) {
        value->type = SQLITE_FLOAT;
    }
}

static bool rank_or_fail(struct sql_query *query, enum sql_class class, meshsync_bytes text,
                         struct rank *rank)
{
    char shown[CELL_SHOWN_BYTES];
    return rank_of(class, text, rank) ||
           sql_fail(query, MESHSYNC_E_TYPE, "cannot compare '%s' with a %s",
                    cell_show((const char *)text.data, text.len, shown),
                    class == SQL_TIME    ? "time; write '2026-07-01' or '2026-07-01 12:00:00'"
                    : class == SQL_CLOCK ? "time of day; write '12:30:00'"
                                         : "number; write '1.5' or 'NaN'");
}

/* Returns the value of two digits, or more than 99. */
static unsigned types_pair(const uint8_t *at)
{
    const unsigned tens = at[0] - (unsigned)'0';
    const unsigned ones = at[1] - (unsigned)'0';
    return tens < 10 && ones < 10 ? tens * 10 + ones : 100;
}

/* Gets a number that ascends with valid texts of the forms 2026-07-01 and 2026-07-01 12:00:00. */
static bool types_plain_time(meshsync_bytes text, uint64_t *order)
{
    const uint8_t *at = text.data;
    if ((text.len != TYPES_DATE_BYTES && text.len != TYPES_TIME_BYTES) || at[4] != '-' ||
        at[7] != '-') {
        return false;
    }
    const unsigned century = types_pair(at), year = types_pair(at + 2);
    const unsigned month = types_pair(at + 5), day = types_pair(at + 8);
    *order = (uint64_t)(century << 24 | year << 16 | month << 8 | day) << 32;
    if (text.len == TYPES_TIME_BYTES) {
        const unsigned hour = types_pair(at + 11), minute = types_pair(at + 14);
        const unsigned second = types_pair(at + 17);
        if (at[10] != ' ' || at[13] != ':' || at[16] != ':' || hour > 23 || minute > 59 ||
            second > 59) {
            return false;
        }
        *order |= hour << 16 | minute << 8 | second;
    }
    return century < 100 && year < 100 &&
           ((month - 1 < 12 && day - 1 < 28) ||
            msy_calendar_exists(century * 100 + year, month, day));
}

static int types_collate(struct sql_query *query, enum sql_class class, meshsync_bytes a,
                         meshsync_bytes b)
{
    struct rank left;
    struct rank right;
    uint64_t first = 0;
    uint64_t second = 0;
    /* SQLite does not call the progress handler while it sorts. */
    const bool alive = ++query->steps % 1024 != 0 ? query->status == MESHSYNC_OK : sql_alive(query);
    if (alive && class == SQL_TIME && !query->by_row && types_plain_time(a, &first) &&
        types_plain_time(b, &second)) {
        return (first > second) - (first < second);
    }
    return alive && rank_or_fail(query, class, a, &left) && rank_or_fail(query, class, b, &right)
               ? rank_compare(&left, &right)
               : 0;
}

static int types_by_time(void *query, int a_len, const void *a, int b_len, const void *b)
{
    return types_collate(query, SQL_TIME, (meshsync_bytes){a, (size_t)a_len},
                         (meshsync_bytes){b, (size_t)b_len});
}

static int types_by_clock(void *query, int a_len, const void *a, int b_len, const void *b)
{
    return types_collate(query, SQL_CLOCK, (meshsync_bytes){a, (size_t)a_len},
                         (meshsync_bytes){b, (size_t)b_len});
}

static int types_by_number(void *query, int a_len, const void *a, int b_len, const void *b)
{
    return types_collate(query, SQL_DIGITS, (meshsync_bytes){a, (size_t)a_len},
                         (meshsync_bytes){b, (size_t)b_len});
}

int sql_add_collations(struct sql_query *query)
{
    int code = SQLITE_OK;
    if (sqlite3_libversion_number() < 3042000) {
        /* The Bloom filter of these releases takes texts of different lengths to be unequal. */
        enum { OPTIMIZATION_BLOOM_FILTER = 0x80000 };
        (void)sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, query->db,
                                   OPTIMIZATION_BLOOM_FILTER);
    }
    for (int i = SQL_TIME; i <= SQL_DIGITS && code == SQLITE_OK; i++) {
        code = sqlite3_create_collation(query->db, sql_classes[i].collation, SQLITE_UTF8, query,
                                        i == SQL_TIME    ? types_by_time
                                        : i == SQL_CLOCK ? types_by_clock
                                                         : types_by_number);
    }
    return code;
}

/* ---- Hashes ---- */

static uint64_t types_mix(uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * UINT64_C(0xff51afd7ed558ccd);
    return hash ^ hash >> 29;
}

static uint64_t types_hash(const void *data, size_t len, bool ignore_case)
{
    /* Setting this bit in every byte folds case, and a few other pairs of characters. */
    const uint64_t fold = ignore_case ? UINT64_C(0x2020202020202020) : 0;
    const uint8_t *bytes = data;
    uint64_t hash = types_mix(UINT64_C(0xcbf29ce484222325), len);
    uint64_t word = 0;
    for (; len >= sizeof word; bytes += sizeof word, len -= sizeof word) {
        memcpy(&word, bytes, sizeof word);
        hash = types_mix(hash, word | fold);
    }
    for (word = 0; len > 0; len--) {
        word = word << 8 | *bytes++;
    }
    return types_mix(hash, word | fold);
}

uint64_t sql_hash_bytes(meshsync_bytes bytes)
{
    return types_hash(bytes.data, bytes.len, false);
}

/* A comparison may convert text to a number. SQLite does so here too, since it rounds in its own
 * way. */
static void types_as_number(struct sql_query *query, struct sql_value *value)
{
    const char *text = (const char *)value->bytes.data;
    char *end = NULL;
    if (text[0] > '9' || strspn(text, "0123456789+-.eE \t\n\v\f\r") != value->bytes.len) {
        return;
    }
    (void)strtod(text, &end);
    if (end == text || end[strspn(end, " \t\n\v\f\r")] != '\0') {
        return;
    }
    if (sqlite3_bind_text(query->to_number, 1, text, -1, SQLITE_STATIC) == SQLITE_OK &&
        sqlite3_step(query->to_number) == SQLITE_ROW) {
        *value = sql_of_sqlite(sqlite3_column_value(query->to_number, 0));
    } else {
        (void)sql_no_memory(query);
    }
    (void)sqlite3_reset(query->to_number);
}

uint64_t sql_hash(struct sql_query *query, struct sql_value value, enum sql_class collation)
{
    struct rank rank;
    if (value.type == SQLITE_TEXT) {
        types_as_number(query, &value);
    }
    if (value.type == SQLITE_INTEGER) {
        return (uint64_t)value.integer;
    }
    if (value.type == SQLITE_FLOAT) {
        return value.real >= (double)INT64_MIN && value.real < (double)INT64_MAX &&
                       value.real == floor(value.real)
                   ? (uint64_t)(int64_t)value.real
                   : types_hash(&value.real, sizeof value.real, false);
    }
    if (value.type == SQLITE_TEXT && collation >= SQL_TIME &&
        rank_of(collation, value.bytes, &rank)) {
        return types_hash(&rank, sizeof rank, false);
    }
    return types_hash(value.bytes.data, value.bytes.len, collation == SQL_ANY);
}
