/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that cells convert between types, JSON and text exactly or not at all, and that rows and
 * typed keys have the encodings of docs/internals/table-format.md. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/entropy.h"
#include "table/cell_convert.h"
#include "table/cell_text.h"
#include "table/key_encoding.h"
#include "table/number.h"
#include "table/row_encoding.h"
#include "table/value_cells.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct msy_alloc alloc;
static struct msy_arena arena;
static struct msy_buf buf;
static meshsync_error error;

static int start(void **state)
{
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_arena_init(&arena, &alloc);
    msy_buf_init(&buf, &alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
    return 0;
}

static int finish(void **state)
{
    (void)state;
    msy_arena_fini(&arena);
    msy_buf_fini(&buf);
    return alloc.bytes_used != 0;
}

static meshsync_type type_of(const char *name)
{
    meshsync_type type = {0};
    assert_int_equal(meshsync_type_parse(name, &type, NULL), MESHSYNC_OK);
    return type;
}

static meshsync_cell json(const char *text)
{
    return (meshsync_cell){.type.kind = MESHSYNC_KIND_JSON, .bytes = msy_key_name(text)};
}

static meshsync_status convert(meshsync_cell *cell, const char *name)
{
    const meshsync_type type = type_of(name);
    return msy_cell_convert(cell, &type, &arena, cell, &error);
}

static meshsync_cell cell_of(const char *type, const char *text)
{
    meshsync_cell cell = json(text);
    if (convert(&cell, type) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    return cell;
}

static const char *json_of(const meshsync_cell *cell)
{
    msy_buf_reset(&buf);
    assert_int_equal(msy_cell_json(cell, &buf), MESHSYNC_OK);
    return msy_arena_text(&arena, msy_buf_bytes(&buf));
}

static const char *hex_of(meshsync_bytes bytes)
{
    char *text = msy_arena_take(&arena, 2 * bytes.len + 1);
    msy_hex_encode(text, bytes.data, bytes.len);
    return text;
}

static meshsync_bytes bytes_of(const char *hex)
{
    uint8_t *bytes = msy_arena_take(&arena, strlen(hex) / 2);
    for (size_t i = 0; i < strlen(hex) / 2; i++) {
        bytes[i] = (uint8_t)strtoul((char[]){hex[2 * i], hex[2 * i + 1], 0}, NULL, 16);
    }
    return msy_bytes(bytes, strlen(hex) / 2);
}

static void type_names_round_trip(void **state)
{
    (void)state;
    static const char *const good[] = {
        "bool",
        "time_ns",
        "f4[384]",
        "u1[2,3,4]",
        "decimal(38,0)",
        "list[list[list[f2[1,2]]]]",
        "list[list[list[list[i1]]]]",
        "struct[]",
        "map[local_time,list[struct[a:f4[2],\"\\\"b c\":json,\"\":i1]]]"};
    static const char *const bad[] = {"",
                                      "null",
                                      "f4[0]",
                                      "f4[",
                                      "str[2]",
                                      "f4[2]x",
                                      "list[]",
                                      "decimal",
                                      "decimal(39,0)",
                                      "decimal(2,3)",
                                      "f8[600000]",
                                      "u1[4294967297]",
                                      "u1[1,1,1,1,1]",
                                      "struct",
                                      "struct[a]",
                                      "struct[a:i1,]",
                                      "struct[a:i1,a:i1]",
                                      "struct[\"\\u0000\":i1]",
                                      "struct[\"a",
                                      "map[str]",
                                      "map[json,i1]"};
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    meshsync_type type;
    for (size_t i = 0; i < COUNT(good); i++) {
        type = type_of(good[i]);
        assert_string_equal(meshsync_type_format(&type, text), good[i]);
    }
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_int_equal(meshsync_type_parse(bad[i], &type, &error), MESHSYNC_E_INVALID);
    }
    assert_non_null(strstr(error.message, "list[TYPE]"));
}

static void types_nest_to_the_limit(void **state)
{
    static const char *const levels[] = {"list[", "struct[a:", "map[i1,"};
    (void)state;
    for (size_t i = 0; i < COUNT(levels); i++) {
        char name[256] = "i1";
        char text[200] = "i1";
        meshsync_type type;
        for (int depth = 1; depth <= MESHSYNC_DEPTH_MAX + 1; depth++) {
            type = type_of(name);
            assert_int_equal(meshsync_type_text(&type, text, sizeof text), strlen(name));
            assert_string_equal(text, name);
            (void)snprintf(name, sizeof name, "%s%s]", levels[i], text);
        }
        assert_string_equal(meshsync_type_format(&type, text) + 76, "...");
        assert_int_equal(meshsync_type_parse(name, &type, &error), MESHSYNC_E_INVALID);
    }
}

static void nested_cells_have_the_specified_encoding(void **state)
{
    const meshsync_cell cell =
        cell_of("struct[a:i1,m:map[str,u1]]", "{\"m\":{\"x\":7,\"y\":null}}");
    meshsync_value value;
    meshsync_cell back;
    (void)state;
    assert_int_equal(msy_field_encode(&cell, &buf, &value, &error), MESHSYNC_OK);
    assert_string_equal(hex_of(value.bytes),
                        "c718071c000201610200016d1d0002100006000204070178070179");
    assert_int_equal(msy_cell_from_value(&value, &arena, &back, &error), MESHSYNC_OK);
    assert_true(msy_cell_equal(&cell, &back));
    buf.data[buf.len - 1] = 'x';
    assert_int_equal(msy_cell_from_value(&value, &arena, &back, &error), MESHSYNC_E_TYPE);
}

/* A value of one type, given as JSON, and its JSON in another type, or NULL if it does not fit. */
static const char *const conversions[][4] = {
    {"json", "{\"b\":\"AP8\",\"a\":1}", "struct[a:u1,b:bytes]", "{\"a\":1,\"b\":\"AP8\"}"},
    {"json", "{}", "struct[a:u1,b:bytes]", "{\"a\":null,\"b\":null}"},
    {"json", "\"{\\\"a\\\":2}\"", "struct[a:u1,b:bytes]", "{\"a\":2,\"b\":null}"},
    {"json", "{\"c\":1}", "struct[a:u1,b:bytes]", NULL},
    {"json", "{\"a\":1,\"a\":1}", "struct[a:u1,b:bytes]", NULL},
    {"json", "{\"a\":256}", "struct[a:u1,b:bytes]", NULL},
    {"json", "[1,\"AA\"]", "struct[a:u1,b:bytes]", NULL},
    {"map[str,i8]", "{\"a\":3}", "struct[a:u1,b:bytes]", "{\"a\":3,\"b\":null}"},
    {"struct[a:u1,b:bytes]", "{\"a\":3}", "json", "{\"a\":3,\"b\":null}"},
    {"struct[a:u1,b:bytes]", "{\"b\":\"AA\"}", "json", NULL},
    {"struct[a:u1,b:bytes]", "{\"a\":3}", "list[u1]", NULL},
    {"struct[a:u1,b:bytes]", "{\"a\":3}", "u1", NULL},
    {"json", "{\"7\":1,\"-1\":null}", "map[i1,f4]", "{\"7\":1.0,\"-1\":null}"},
    {"json", "[[[\"a\"],1]]", "map[list[str],i1]", "{\"[\\\"a\\\"]\":1}"},
    {"json", "[[1,2],[1,3]]", "map[i1,i1]", NULL},
    {"json", "[[null,2]]", "map[i1,i1]", NULL},
    {"map[i1,i1]", "{\"1\":2}", "json", NULL},
    {"list[struct[value:i1,key:i1]]", "[{\"key\":1,\"value\":2}]", "map[i1,i1]", "{\"1\":2}"},
    {"local_time", "\"2026-01-01 01:30\"", "local_time_ns", "\"2026-01-01T01:30:00\""},
    {"date", "\"2026-01-01\"", "local_time", "\"2026-01-01T00:00:00\""},
    {"local_time", "\"2026-01-01\"", "time", NULL},
    {"time", "\"2026-01-01\"", "local_time", NULL},
    {"json", "\"2026-01-01T01:30Z\"", "local_time", NULL},
    {"json", "\"2026-01-01T01:30+01\"", "local_time", NULL},
    {"json", "9007199254740993", "i8", "9007199254740993"},
    {"json", "9007199254740993", "f8", NULL},
    {"json", "100000000000000000000000", "f8", "1e+23"},
    {"json", "18446744073709551615", "u8", "18446744073709551615"},
    {"json", "18446744073709551616", "u8", NULL},
    {"json", "-9223372036854775808", "i8", "-9223372036854775808"},
    {"json", "9223372036854775808", "i8", NULL},
    {"json", "1.20e2", "i1", "120"},
    {"json", "1.0000000000000000001", "i8", NULL},
    {"json", "1e999999999999", "f8", NULL},
    {"json", "0e999999999999", "decimal(3,3)", "\"0.000\""},
    {"json", "5e-324", "f8", "5e-324"},
    {"json", "-0.0", "f4", "-0.0"},
    {"json", "0.0001", "f8", "0.0001"},
    {"json", "\"12\"", "i4", "12"},
    {"json", "\"007\"", "i4", NULL},
    {"json", "\" 7\"", "i4", NULL},
    {"json", "\"\"", "f8", NULL},
    {"json", "\"NaN\"", "f2", "\"NaN\""},
    {"json", "\"NaN\"", "i4", NULL},
    {"json", "7", "str", NULL},
    {"json", "true", "i1", NULL},
    {"json", "\"yes\"", "bool", NULL},
    {"json", "2", "bool", NULL},
    {"json", "7", "time", NULL},
    {"json", " null ", "f4[2]", "null"},
    {"json", "\"\\ud83d\\ude00\\u0000\\/\\n\"", "str", "\"\xf0\x9f\x98\x80\\u0000/\\n\""},
    {"json", "\"\\ud83d\"", "str", NULL},
    {"json", "\"_w\"", "bytes", "\"_w\""},
    {"json", "{ \"a \\\" \" : [1 , 2] }", "json", "{\"a \\\" \":[1,2]}"},
    {"json", "\"2024-02-29 23:30+01:00\"", "time", "\"2024-02-29T22:30:00Z\""},
    {"json", "\"2023-02-29\"", "date", NULL},
    {"json", "\"2024-01-01T00:00:00.0000001\"", "time", NULL},
    {"json", "\"2263-01-01\"", "time_ns", NULL},
    {"json", "\"24:00\"", "time_of_day", NULL},
    {"json", "\"-P1DT1H1M1.5S\"", "duration", "\"-PT90061.5S\""},
    {"json", "\"P1M\"", "duration", NULL},
    {"json", "\"PT1.5H\"", "duration", NULL},
    {"json", "\"[1, 2]\"", "f4[2]", "[1.0,2.0]"},
    {"json", "[1,null]", "f4[2]", NULL},
    {"json", "[[1,2],[3]]", "u1[2,2]", NULL},
    {"json", "[[1,2],null]", "list[u1[2]]", "[[1,2],null]"},
    {"i8", "300", "u1", NULL},
    {"i8", "-1", "u8", NULL},
    {"i8", "16777217", "f4", NULL},
    {"i8", "9223372036854775807", "f8", NULL},
    {"i8", "1", "bool", "true"},
    {"i8", "-12", "decimal(4,2)", "\"-12.00\""},
    {"i8", "100", "decimal(4,2)", NULL},
    {"u8", "9223372036854775808", "i8", NULL},
    {"u8", "9223372036854775808", "f4", "9.223372e+18"},
    {"bool", "true", "i8", NULL},
    {"f8", "7.0", "u1", "7"},
    {"f8", "-7.5", "i8", NULL},
    {"f8", "1e19", "u8", "10000000000000000000"},
    {"f8", "\"NaN\"", "i8", NULL},
    {"f8", "\"NaN\"", "json", NULL},
    {"f8", "0.1", "f4", "0.1"},
    {"f8", "0.1", "decimal(3,2)", "\"0.10\""},
    {"f8", "1e39", "f4", NULL},
    {"f8", "65520.0", "f2", NULL},
    {"f8", "\"-Infinity\"", "f2", "\"-Infinity\""},
    {"f4", "0.1", "f8", "0.10000000149011612"},
    {"decimal(5,3)", "1.250", "decimal(3,2)", "\"1.25\""},
    {"decimal(5,3)", "1.255", "decimal(3,2)", NULL},
    {"decimal(5,3)", "1.25", "f8", "1.25"},
    {"decimal(5,3)", "0.1", "f8", "0.1"},
    {"decimal(38,20)", "0.10000000000000000001", "f8", NULL},
    {"str", "\"7\"", "i8", NULL},
    {"str", "\"a\"", "bytes", NULL},
    {"time_ns", "\"1969-12-31T23:59:59.999999\"", "time", "\"1969-12-31T23:59:59.999999Z\""},
    {"time_ns", "\"1969-12-31T23:59:59.9999999\"", "time", NULL},
    {"time", "\"2024-01-01T00:00:01\"", "date", NULL},
    {"time", "\"2024-01-01\"", "duration", NULL},
    {"date", "\"0001-01-01\"", "time", "\"0001-01-01T00:00:00Z\""},
    {"u1[2,2]", "[[1,2],[3,4]]", "list[list[f8]]", "[[1.0,2.0],[3.0,4.0]]"},
    {"u1[2,2]", "[[1,2],[3,4]]", "u1[4]", NULL},
    {"list[i8]", "[1,2,3]", "f4[2]", NULL},
    {"list[str]", "[\"a\",null]", "json", "[\"a\",null]"},
};

static void values_convert_exactly_or_not_at_all(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(conversions); i++) {
        const char *const *row = conversions[i];
        meshsync_cell cell = cell_of(row[0], row[1]);
        meshsync_status status = convert(&cell, row[2]);
        if (status != (row[3] != NULL ? MESHSYNC_OK : MESHSYNC_E_TYPE)) {
            fail_msg("%s as %s: status %d", row[1], row[2], status);
        }
        if (row[3] != NULL) {
            assert_string_equal(json_of(&cell), row[3]);
        }
    }
    meshsync_cell cell = meshsync_cell_int("n", 300);
    assert_int_equal(convert(&cell, "u1"), MESHSYNC_E_TYPE);
    assert_string_equal(error.message, "300 does not fit u1: out of range");
}

static void malformed_cells_are_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {"",         "[1,]", "{\"a\"}", "01",     "1.",
                                        "nul",      "[1}",  "1 2",     "\"\n\"", "\"\\x\"",
                                        "\"\xff\"", "NaN",  "{1:2}"};
    for (size_t i = 0; i < COUNT(texts); i++) {
        meshsync_cell cell = json(texts[i]);
        assert_int_equal(convert(&cell, "json"), MESHSYNC_E_INVALID);
    }
    meshsync_cell cells[] = {meshsync_cell_string("s", "\xff"),
                             meshsync_cell_vector("v", MESHSYNC_KIND_BOOL, "\2", 1),
                             meshsync_cell_vector("v", MESHSYNC_KIND_F4, NULL, 1),
                             meshsync_cell_vector("v", MESHSYNC_KIND_STR, "a", 1),
                             {.type.kind = 99},
                             {.type.kind = MESHSYNC_KIND_TIME, .integer = INT64_MIN}};
    for (size_t i = 0; i < COUNT(cells); i++) {
        assert_int_equal(convert(&cells[i], "json"), MESHSYNC_E_INVALID);
    }
    meshsync_cell loop = {.type.lists = 1, .items = &loop, .items_count = 1};
    size_t len = 0;
    assert_int_equal(meshsync_cell_json(&loop, NULL, &len, NULL), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_cell_json(&(meshsync_cell){0}, NULL, &len, NULL), MESHSYNC_E_LIMIT);
    assert_int_equal(len, strlen("null"));
}

static void float16_rounds_to_nearest_even(void **state)
{
    (void)state;
    assert_true(msy_half_to_double(0x3c00) == 1 && msy_half_to_double(0xfbff) == -65504);
    for (uint16_t half = 0; half < 0x7bff; half++) {
        double low = msy_half_to_double(half);
        double step = msy_half_to_double((uint16_t)(half + 1)) - low;
        assert_int_equal(msy_half_from_double(low), half);
        assert_int_equal(msy_half_from_double(low + step * 0.499), half);
        assert_int_equal(msy_half_from_double(low + step * 0.5), half + half % 2);
        assert_int_equal(msy_half_from_double(low + step * 0.501), half + 1);
    }
}

static void one_record_has_one_key_text(void **state)
{
    (void)state;
    static const char *const keys[][3] = {
        {"u1", "7", "7"},
        {"f4", "7.0", "7"},
        {"json", "70e-1", "7"},
        {"json", "\"00\\u0037\"", "007"},
        {"f8", "-0.0", "0"},
        {"f4", "0.1", "0.1"},
        {"f8", "1e-7", "1e-07"},
        {"f8", "1e20", "100000000000000000000"},
        {"bool", "true", "True"},
        {"decimal(4,2)", "1.5", "1.50"},
        {"time_ns", "\"2026-07-01\"", "2026-07-01"},
        {"time", "\"2026-07-01T12:00:00.25Z\"", "2026-07-01 12:00:00.250"},
        {"f8", "\"NaN\"", NULL},
        {"json", "null", NULL},
        {"u1[1]", "[1]", NULL}};
    for (size_t i = 0; i < COUNT(keys); i++) {
        const meshsync_cell cell = cell_of(keys[i][0], keys[i][1]);
        char text[64] = "";
        size_t len = sizeof text;
        assert_int_equal(meshsync_cell_text(&cell, text, &len, NULL),
                         keys[i][2] != NULL ? MESHSYNC_OK : MESHSYNC_E_TYPE);
        assert_string_equal(text, keys[i][2] != NULL ? keys[i][2] : "");
    }
}

static void decimals_fit_up_to_their_precision(void **state)
{
    (void)state;
    char text[MSY_DECIMAL_DIGITS_MAX + 2] = "-";
    for (uint8_t digits = 2; digits <= MSY_DECIMAL_DIGITS_MAX; digits++) {
        for (int i = 0; i < 4; i++) { /* The least and the greatest of each sign. */
            memset(text + 1, i < 2 ? '0' : '9', digits);
            text[1] = i < 2 ? '1' : '9';
            const meshsync_cell cell = cell_of("decimal(38,0)", text + i % 2);
            assert_true(msy_decimal_fits(cell.bytes.data, digits));
            assert_false(msy_decimal_fits(cell.bytes.data, (uint8_t)(digits - 1)));
        }
    }
}

static const char *const scalars[] = {
    "bool", "i1",      "i2",   "i4",          "i8",       "u1",          "u2",
    "u4",   "u8",      "f2",   "f4",          "f8",       "str",         "bytes",
    "time", "time_ns", "date", "time_of_day", "duration", "duration_ns", "decimal(38,9)"};

/* Returns a random value whose size varies from a few bits to the limits of its type. */
static meshsync_cell random_scalar(struct msy_prng *prng, const char *name)
{
    meshsync_cell cell = {.type = type_of(name)};
    int32_t kind = cell.type.kind;
    uint8_t *bytes = msy_arena_take(&arena, MSY_DECIMAL_BYTES);
    size_t len = (size_t)msy_prng_below(prng, MSY_DECIMAL_BYTES);
    memset(bytes, msy_prng_below(prng, 2) == 0 ? 0 : 0xff, MSY_DECIMAL_BYTES);
    msy_prng_fill(prng, bytes, len);
    if (kind == MESHSYNC_KIND_DECIMAL) {
        cell.bytes = msy_bytes(bytes, MSY_DECIMAL_BYTES);
    } else if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES) {
        for (size_t i = 0; i < len; i++) {
            bytes[i] = (uint8_t)(kind == MESHSYNC_KIND_STR ? "\0\1a\"" : "\0\1\xff/")[bytes[i] % 4];
        }
        cell.bytes = msy_bytes(bytes, len % 5);
    } else {
        msy_element_read(msy_kind_bytes(kind) > 0 ? kind : MESHSYNC_KIND_I8, bytes, &cell);
        cell.type.kind = kind;
    }
    bool valid = msy_kind_is_float(kind) ? !isnan(cell.real) : msy_integer_fits(kind, cell.integer);
    return valid ? cell : random_scalar(prng, name);
}

static void random_values_survive_json_text_and_storage(void **state)
{
    (void)state;
    struct msy_prng prng;
    msy_prng_init(&prng, 1);
    for (size_t i = 0; i < 1000 * COUNT(scalars); i++) {
        const char *name = scalars[i % COUNT(scalars)];
        msy_arena_reset(&arena);
        const meshsync_cell cell = random_scalar(&prng, name);
        meshsync_cell back = cell_of(name, json_of(&cell));
        assert_true(msy_cell_equal(&cell, &back));

        meshsync_value value;
        assert_int_equal(msy_field_encode(&cell, &buf, &value, NULL), MESHSYNC_OK);
        assert_int_equal(msy_cell_from_value(&value, &arena, &back, NULL), MESHSYNC_OK);
        assert_int_equal(convert(&back, name), MESHSYNC_OK);
        assert_true(msy_cell_equal(&cell, &back));

        uint8_t digits[MSY_DECIMAL_BYTES];
        msy_buf_reset(&buf);
        assert_int_equal(msy_cell_text(&cell, &buf), MESHSYNC_OK);
        assert_int_equal(meshsync_cell_parse(msy_buf_bytes(&buf), &cell.type, digits, &back, NULL),
                         MESHSYNC_OK);
        assert_true(msy_kind_is_float(cell.type.kind) ? back.real == cell.real
                                                      : msy_cell_equal(&cell, &back));
    }
}

static int natural_order(const meshsync_cell *a, const meshsync_cell *b)
{
    if (a->type.kind == MESHSYNC_KIND_DECIMAL) {
        int order = (a->bytes.data[15] ^ 0x80) - (b->bytes.data[15] ^ 0x80);
        for (int i = 14; i >= 0 && order == 0; i--) {
            order = a->bytes.data[i] - b->bytes.data[i];
        }
        return order;
    }
    if (a->integer != b->integer) {
        bool below = a->type.kind == MESHSYNC_KIND_U8 ? (uint64_t)a->integer < (uint64_t)b->integer
                                                      : a->integer < b->integer;
        return below ? -1 : 1;
    }
    return a->real != b->real ? (a->real < b->real ? -1 : 1)
                              : msy_bytes_compare(a->bytes, b->bytes);
}

static meshsync_bytes key_of(const meshsync_column *key, const meshsync_cell *cells, size_t count)
{
    assert_int_equal(msy_key_encode(key, cells, count, &arena, &buf, NULL), MESHSYNC_OK);
    return msy_bytes(msy_arena_text(&arena, msy_buf_bytes(&buf)), buf.len);
}

static void typed_keys_keep_the_natural_order(void **state)
{
    (void)state;
    struct msy_prng prng;
    msy_prng_init(&prng, 2);
    for (size_t i = 0; i < 20000; i++) {
        const char *names[] = {scalars[i % COUNT(scalars)], scalars[i / 50 % COUNT(scalars)]};
        const meshsync_column key[] = {{"a", type_of(names[0])}, {"b", type_of(names[1])}};
        msy_arena_reset(&arena);
        const meshsync_cell x[] = {random_scalar(&prng, names[0]), random_scalar(&prng, names[1])};
        const meshsync_cell y[] = {i % 4 == 0 ? x[0] : random_scalar(&prng, names[0]),
                                   random_scalar(&prng, names[1])};
        const meshsync_bytes whole = key_of(key, x, 2);
        const meshsync_bytes prefix = key_of(key, y, 1);
        int first = natural_order(&x[0], &y[0]);
        int wanted = first != 0 ? first : natural_order(&x[1], &y[1]);
        int order = msy_bytes_compare(whole, key_of(key, y, 2));
        assert_int_equal((order > 0) - (order < 0), (wanted > 0) - (wanted < 0));
        assert_int_equal(prefix.len < whole.len && memcmp(whole.data, prefix.data, prefix.len) == 0,
                         first == 0);
        meshsync_cell back[MESHSYNC_KEY_COLUMNS_MAX];
        size_t count = 0;
        assert_int_equal(msy_key_decode(whole, &arena, back, &count), MESHSYNC_OK);
        assert_int_equal(count, 2);
        assert_true(msy_bytes_equal(key_of(key, back, 2), whole));
    }
}

static void keys_are_present_and_fit_in_a_path(void **state)
{
    (void)state;
    static const uint8_t zeros[MESHSYNC_PATH_BYTES_MAX] = {0};
    const meshsync_column key[] = {{"x", type_of("f8")}, {"b", type_of("bytes")}};
    meshsync_cell cells[] = {meshsync_cell_float(NULL, NAN), meshsync_cell_null(NULL)};
    assert_int_equal(msy_key_encode(key, cells, 1, &arena, &buf, NULL), MESHSYNC_E_TYPE);
    assert_int_equal(msy_key_encode(key + 1, cells + 1, 1, &arena, &buf, &error), MESHSYNC_E_TYPE);
    assert_non_null(strstr(error.message, "'b'"));
    /* The mark, the tag and the two terminators take 7 bytes, and each zero takes 3. */
    cells[0] = (meshsync_cell){.type = key[1].type, .bytes = {zeros, (sizeof zeros - 7) / 3}};
    assert_int_equal(msy_key_encode(key + 1, cells, 1, &arena, &buf, NULL), MESHSYNC_OK);
    cells[0].bytes.len += 1;
    assert_int_equal(msy_key_encode(key + 1, cells, 1, &arena, &buf, NULL), MESHSYNC_E_LIMIT);
}

static meshsync_status example_layout(struct msy_layout **layout)
{
    const meshsync_column columns[] = {{"n", type_of("i4")},
                                       {"s", type_of("str")},
                                       {"v", type_of("f4[2]")},
                                       {"l", type_of("list[u1]")},
                                       {"id", type_of("i8")}};
    return msy_layout_new(&alloc, (struct msy_columns){columns, 4},
                          (struct msy_columns){columns + 4, 1}, layout, &error);
}

static void encodings_match_the_specification(void **state)
{
    (void)state;
    struct msy_layout *layout = NULL;
    const meshsync_cell cells[] = {cell_of("i4", "-3"), meshsync_cell_null(NULL),
                                   cell_of("f4[2]", "[1,-2]"), cell_of("list[u1]", "[7,null,200]")};
    meshsync_cell back[COUNT(cells)];
    meshsync_value value;
    meshsync_bytes body;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    assert_int_equal(example_layout(&layout), MESHSYNC_OK);
    assert_string_equal(hex_of(layout->encoding),
                        "010401016e04000173100001760b0102016c06100269640500");
    assert_string_equal(hex_of(msy_bytes(layout->id, sizeof id)),
                        "dc480e281111e60ca0db9ac232f7229b");
    assert_int_equal(msy_layout_find(layout, msy_key_name("v")), 2);
    assert_int_equal(msy_layout_find(layout, msy_key_name("id")), MSY_NAME_ABSENT);
    assert_int_equal(msy_row_encode(layout, cells, &buf, &value, NULL), MESHSYNC_OK);
    assert_string_equal(hex_of(value.bytes),
                        "92cfdc480e281111e60cc71707a0db9ac232f7229b0d050000803f000000c0030507c801");
    assert_true(msy_row_open(&value, id, &body));
    assert_memory_equal(id, layout->id, sizeof id);
    assert_int_equal(msy_row_decode(layout, body, NULL, &arena, back), MESHSYNC_OK);
    for (size_t i = 0; i < COUNT(cells); i++) {
        assert_true(msy_cell_equal(&cells[i], &back[i]));
    }
    while (body.len-- > 0) {
        assert_int_equal(msy_row_decode(layout, body, NULL, &arena, back), MESHSYNC_E_TYPE);
    }
    msy_layout_free(layout);
    const meshsync_column key[] = {{"a", type_of("str")}, {"b", type_of("i4")}};
    const meshsync_cell parts[] = {meshsync_cell_string(NULL, "ab"), meshsync_cell_int(NULL, -300)};
    assert_string_equal(hex_of(key_of(key, parts, 2)), "f81061620001057efed4");
    back[0] = cell_of("date", "\"1970-01-03\"");
    assert_int_equal(msy_field_encode(&back[0], &buf, &value, NULL), MESHSYNC_OK);
    assert_string_equal(hex_of(value.bytes), "c70307150004");
}

static void layouts_refuse_bad_columns_and_survive_lack_of_memory(void **state)
{
    (void)state;
    static const char *const names[] = {"a", "\xff", NULL};
    struct msy_layout *layout = NULL;
    for (size_t i = 0; i < COUNT(names); i++) {
        const meshsync_column columns[] = {{"a", type_of("i4")}, {names[i], type_of("i4")}};
        assert_int_equal(msy_layout_new(&alloc, (struct msy_columns){columns, 2},
                                        (struct msy_columns){0}, &layout, NULL),
                         MESHSYNC_E_INVALID);
    }
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    for (uint64_t n = 1; status == MESHSYNC_E_NO_MEMORY; n++) {
        alloc.fail_at = n;
        status = example_layout(&layout);
    }
    alloc.fail_at = 0;
    assert_int_equal(status, MESHSYNC_OK);
    msy_layout_free(layout);
}

static void check_cell(const meshsync_cell *cell, const char *type, const char *text)
{
    char name[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    assert_string_equal(meshsync_type_format(&cell->type, name), type);
    assert_string_equal(json_of(cell), text);
}

static void values_without_a_layout_get_exact_types(void **state)
{
    (void)state;
    static const char *const inferred[][3] = {
        {"18446744073709551615", "u8", "18446744073709551615"},
        {"18446744073709551616", "json", "18446744073709551616"},
        {"1E2", "f8", "100.0"},
        {"[1,2.5,null]", "list[f8]", "[1.0,2.5,null]"},
        {"[9007199254740993,2.5]", "json", "[9007199254740993,2.5]"},
        {"[[],[null],[\"a\"]]", "list[list[str]]", "[[],[null],[\"a\"]]"},
        {"[]", "list[null]", "[]"},
        {"[1,true]", "json", "[1,true]"},
        {"[1,[2]]", "json", "[1,[2]]"}};
    static const char *const packed[][3] = {
        {"d6ff00000001", "time", "\"1970-01-01T00:00:01Z\""},
        {"d7ff0000000400000001", "time_ns", "\"1970-01-01T00:00:01.000000001Z\""},
        {"c70c05060102000000000000000102", "u1[2]", "[1,2]"},
        {"d6050d00c03f", "f4", "1.5"},
        {"92c401ffc0", "list[bytes]", "[\"_w\",null]"},
        {"81a1619201a162", "json", "{\"a\":[1,\"b\"]}"},
        {"81a161c401ff", NULL, NULL}};
    meshsync_cell cell;
    for (size_t i = 0; i < COUNT(inferred); i++) {
        cell = json(inferred[i][0]);
        assert_int_equal(msy_cell_infer(&cell, &arena, NULL), MESHSYNC_OK);
        check_cell(&cell, inferred[i][1], inferred[i][2]);
    }
    for (size_t i = 0; i < COUNT(packed); i++) {
        const meshsync_value value = {bytes_of(packed[i][0]), .type = MESHSYNC_VALUE_MSGPACK};
        assert_int_equal(msy_cell_from_value(&value, &arena, &cell, NULL),
                         packed[i][1] != NULL ? MESHSYNC_OK : MESHSYNC_E_TYPE);
        if (packed[i][1] != NULL) {
            check_cell(&cell, packed[i][1], packed[i][2]);
        }
    }
    struct msy_cells cells;
    meshsync_value object = {msy_key_name(" {\"b\":1,\"a\":null}"), .type = MESHSYNC_VALUE_JSON};
    assert_int_equal(msy_cells_from_object(&object, &arena, &cells, NULL), MESHSYNC_OK);
    assert_int_equal(cells.count, 2);
    assert_string_equal(cells.items[0].name, "b");
    assert_true(msy_cell_is_null(&cells.items[1]));
    object.bytes = msy_key_name("{\"a\":1,\"\\u0061\":2}");
    assert_int_equal(msy_cells_from_object(&object, &arena, &cells, &error), MESHSYNC_E_TYPE);
    assert_string_equal(error.message, "column 'a': the name is repeated");
}

static void types_widen_in_either_order(void **state)
{
    (void)state;
    static const char *const cases[][3] = {{"i8", "f4", "f8"},
                                           {"i1", "u8", "u8"},
                                           {"bool", "i8", NULL},
                                           {"str", "i8", NULL},
                                           {"json", "list[str]", "json"},
                                           {"json", "time", NULL},
                                           {"date", "time_ns", "time_ns"},
                                           {"f4[2]", "f4[3]", "list[f4]"},
                                           {"f4[2]", "list[i8]", "list[f8]"},
                                           {"f4[2]", "f4", NULL},
                                           {"decimal(5,1)", "decimal(4,3)", "decimal(7,3)"}};
    for (size_t i = 0; i < 2 * COUNT(cases); i++) {
        const char *const *row = cases[i / 2];
        meshsync_type type = type_of(row[i % 2]);
        const meshsync_type other = type_of(row[1 - i % 2]);
        assert_int_equal(msy_type_widen(&type, &other), row[2] != NULL);
        const meshsync_type wanted = type_of(row[2] != NULL ? row[2] : row[i % 2]);
        assert_true(msy_type_equal(&type, &wanted));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(type_names_round_trip),
        cmocka_unit_test(types_nest_to_the_limit),
        cmocka_unit_test(nested_cells_have_the_specified_encoding),
        cmocka_unit_test(values_convert_exactly_or_not_at_all),
        cmocka_unit_test(malformed_cells_are_refused),
        cmocka_unit_test(float16_rounds_to_nearest_even),
        cmocka_unit_test(one_record_has_one_key_text),
        cmocka_unit_test(decimals_fit_up_to_their_precision),
        cmocka_unit_test(random_values_survive_json_text_and_storage),
        cmocka_unit_test(typed_keys_keep_the_natural_order),
        cmocka_unit_test(keys_are_present_and_fit_in_a_path),
        cmocka_unit_test(encodings_match_the_specification),
        cmocka_unit_test(layouts_refuse_bad_columns_and_survive_lack_of_memory),
        cmocka_unit_test(values_without_a_layout_get_exact_types),
        cmocka_unit_test(types_widen_in_either_order),
    };
    return cmocka_run_group_tests(tests, start, finish);
}
