/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the API that lists the differences between two versions. */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { TEXT_BYTES_MAX = 512 };

struct one {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
};

static int one_open(void **state)
{
    static struct one one;
    meshsync_error error = {0};
    api_folder(one.folder);
    meshsync_options options = api_options(one.folder);
    options.snapshot_ms_max = 1; /* Less than a diff takes. */
    API_OK(meshsync_node_open(&options, &one.node, &error));
    one.space = api_space(one.node);
    *state = &one;
    return 0;
}

static int one_close(void **state)
{
    struct one *one = *state;
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    api_remove(one->folder);
    return 0;
}

static void now(meshsync_space *space, char version[2 * MESHSYNC_TOKEN_BYTES_MAX])
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

static void say(char *text, const char *words, size_t words_len)
{
    const size_t len = strlen(text);
    assert_true(len + words_len < TEXT_BYTES_MAX);
    memcpy(text + len, words, words_len);
    text[len + words_len] = '\0';
}

static void say_value(char *text, const meshsync_value *value, int32_t kind)
{
    char number[32];
    if (value->type == MESHSYNC_VALUE_INT) {
        (void)snprintf(number, sizeof number, "%lld", (long long)value->integer);
        say(text, number, strlen(number));
    } else if (kind == 0) {
        say(text, (const char *)value->bytes.data, value->bytes.len);
    } else {
        say(text, "()", 2);
    }
}

/* All differences as "+c/key/field=new ~c/key=old>new -c/key=old". */
static void expect(meshsync_space *space, const char *before, const char *after,
                   const meshsync_diff_options *options, const char *expected)
{
    static const char signs[] = "?+~-";
    char text[TEXT_BYTES_MAX] = "";
    meshsync_error error = {0};
    meshsync_diff *diff = NULL;
    meshsync_difference found = {.size = sizeof found};
    meshsync_status status;
    API_OK(meshsync_diff_open(space, before, after, options, &diff, &error));
    while ((status = meshsync_diff_next(diff, &found, &error)) == MESHSYNC_OK) {
        uint8_t part[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        say(text, " ", text[0] != '\0' ? 1 : 0);
        say(text, &signs[found.type], 1);
        say(text, found.collection, strlen(found.collection));
        for (uint32_t i = 0; meshsync_entry_part(found.key, i, part, &len) == MESHSYNC_OK; i++) {
            say(text, "/", 1);
            say(text, (const char *)part, len);
        }
        say(text, "=", 1);
        if (found.type != MESHSYNC_DIFFERENCE_ADDED) {
            say_value(text, &found.before, found.before_kind);
        }
        say(text, ">", found.type == MESHSYNC_DIFFERENCE_CHANGED ? 1 : 0);
        if (found.type != MESHSYNC_DIFFERENCE_REMOVED) {
            say_value(text, &found.after, found.after_kind);
        }
    }
    assert_int_equal(status, MESHSYNC_E_END);
    API_FAILS(MESHSYNC_E_END, meshsync_diff_next(diff, &found, &error));
    meshsync_diff_close(diff);
    assert_string_equal(text, expected);
}

static void set_field(meshsync_space *space, const char *key, const char *field, const char *value)
{
    meshsync_error error = {0};
    const meshsync_value text = meshsync_value_string(value);
    API_OK(meshsync_put_field(space, "m", meshsync_bytes_of(key), meshsync_bytes_of(field), &text,
                              NULL, &error));
}

static void element(meshsync_space *space, const char *key, const char *name, bool in)
{
    meshsync_error error = {0};
    const meshsync_bytes parts[] = {meshsync_bytes_of(key), meshsync_bytes_of(name)};
    API_OK(in ? meshsync_set_add(space, "t", parts[0], parts[1], NULL, &error)
              : meshsync_set_remove(space, "t", parts[0], parts[1], NULL, &error));
}

/* Every type, both ways, with now and between two old versions; what was written and is the same
 * again is no difference. */
static void test_every_type(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char second[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char empty[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_bytes k = meshsync_bytes_of("k");
    now(one->space, empty);
    api_put(one->space, "a", "1");
    api_put(one->space, "b", "1");
    api_put(one->space, "same", "1");
    API_OK(meshsync_add(one->space, "c", k, 5, NULL, &error));
    element(one->space, "k", "x", true);
    element(one->space, "k", "y", true);
    set_field(one->space, "k", "f", "1");
    set_field(one->space, "k", "g", "1");
    now(one->space, first);
    expect(one->space, first, NULL, NULL, "");
    expect(one->space, NULL, NULL, NULL, "");

    api_put(one->space, "same", "2");
    api_put(one->space, "same", "1");
    api_put(one->space, "a", "2");
    api_put(one->space, "new", "1");
    API_OK(meshsync_delete(one->space, "r", meshsync_bytes_of("b"), NULL, &error));
    API_OK(meshsync_add(one->space, "c", k, -2, NULL, &error));
    element(one->space, "k", "y", false);
    element(one->space, "k", "z", true);
    set_field(one->space, "k", "g", "2");
    now(one->space, second);
    static const char there[] = "~c/k=5>3 ~m/k/g=1>2 ~r/a=1>2 -r/b=1 +r/new=1 -t/k/y=() +t/k/z=()";
    expect(one->space, first, NULL, NULL, there);
    expect(one->space, second, first, NULL,
           "~c/k=3>5 ~m/k/g=2>1 ~r/a=2>1 +r/b=1 -r/new=1 +t/k/y=() -t/k/z=()");

    /* Whole sets and maps go by one op each, and a counter by a reset. */
    API_OK(meshsync_delete(one->space, "m", k, NULL, &error));
    API_OK(meshsync_delete(one->space, "t", k, NULL, &error));
    API_OK(meshsync_delete(one->space, "c", k, NULL, &error));
    expect(one->space, first, second, NULL, there);
    expect(one->space, second, NULL, NULL, "-c/k=3 -m/k/f=1 -m/k/g=2 -t/k/x=() -t/k/z=()");
    expect(one->space, empty, first, NULL,
           "+c/k=5 +m/k/f=1 +m/k/g=1 +r/a=1 +r/b=1 +r/same=1 +t/k/x=() +t/k/y=()");
}

static void test_a_part(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_diff_options options = {.size = sizeof options, .collection = "r"};
    now(one->space, first);
    api_put(one->space, "a", "1");
    api_put(one->space, "ab", "1");
    api_put(one->space, "b", "1");
    API_OK(meshsync_add(one->space, "c", meshsync_bytes_of("ac"), 1, NULL, &error));
    expect(one->space, first, NULL, &options, "+r/a=1 +r/ab=1 +r/b=1");
    options.prefix = meshsync_bytes_of("a");
    expect(one->space, first, NULL, &options, "+r/a=1 +r/ab=1");
    options.collection = NULL;
    expect(one->space, first, NULL, &options, "+c/ac=1 +r/a=1 +r/ab=1");
    options.prefix = meshsync_bytes_of("x");
    expect(one->space, first, NULL, &options, "");
}

/* What is written while a diff is open is not in it, however long it takes. */
static void test_stays_what_it_is(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_diff *diff = NULL;
    meshsync_difference found = {.size = sizeof found};
    now(one->space, first);
    api_put(one->space, "a", "1");
    api_put(one->space, "b", "1");
    api_put(one->space, "c", "1");
    API_OK(meshsync_diff_open(one->space, first, NULL, NULL, &diff, &error));
    for (char name[] = "a"; name[0] <= 'c'; name[0]++) {
        API_OK(meshsync_diff_next(diff, &found, &error));
        assert_memory_equal(found.key.data, name, 1);
        assert_memory_equal(found.after.bytes.data, "1", 1);
        for (int i = 0; i < 5; i++) { /* Each takes its time on the disk. */
            api_put(one->space, "a", "2");
            api_put(one->space, "c", "2");
            api_put(one->space, "d", "2");
        }
    }
    API_FAILS(MESHSYNC_E_END, meshsync_diff_next(diff, &found, &error));
    meshsync_diff_close(diff);
}

static void test_refuses(void **state)
{
    const struct one *one = *state;
    meshsync_error error = {0};
    meshsync_diff *diff = NULL;
    meshsync_difference found = {.size = sizeof found};
    meshsync_diff_options options = {.size = sizeof options, .collection = "none"};
    static uint8_t large[MESHSYNC_PATH_BYTES_MAX + 1];
    API_FAILS(MESHSYNC_E_INVALID, meshsync_diff_open(NULL, NULL, NULL, NULL, &diff, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_diff_open(one->space, NULL, NULL, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_diff_open(one->space, "yesterday", NULL, NULL, &diff, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_diff_open(one->space, NULL, "", NULL, &diff, &error));
    assert_int_equal(meshsync_diff_open(one->space, NULL, NULL, &options, &diff, &error),
                     MESHSYNC_E_NOT_FOUND);
    assert_non_null(strstr(error.message, "\"none\""));
    options = (meshsync_diff_options){.size = sizeof options, .prefix = {large, sizeof large}};
    API_FAILS(MESHSYNC_E_LIMIT,
              meshsync_diff_open(one->space, NULL, NULL, &options, &diff, &error));
    options.prefix.data = NULL;
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_diff_open(one->space, NULL, NULL, &options, &diff, &error));
    options.size = 0;
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_diff_open(one->space, NULL, NULL, &options, &diff, &error));
    assert_null(diff);
    API_OK(meshsync_diff_open(one->space, "2999-01-01", NULL, NULL, &diff, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_diff_next(diff, NULL, &error));
    meshsync_diff_close(diff);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_diff_next(diff, &found, &error));
    meshsync_diff_close(diff);
    meshsync_diff_close(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_every_type, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_a_part, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_stays_what_it_is, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses, one_open, one_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
