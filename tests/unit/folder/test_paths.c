/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that ignore patterns mean what they mean to git, and that paths map to keys and back. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/entropy.h"
#include "base/glob.h"
#include "files/ignore.h"
#include "folder/names.h"
#include "tries.h"
#include "wire/value_content.h"

#define PICK(prng, list) (list)[msy_prng_below(prng, sizeof(list) / sizeof *(list))]

enum { FILES = 500, PATHS = 60, TEXT_BYTES = 512 };

static void append(char *text, const char *more)
{
    const size_t len = strlen(text);
    (void)snprintf(text + len, TEXT_BYTES - len, "%s", more);
}

/* No literal text comes directly before two stars. Git 2.39 lets those match slashes, although its
 * manual says that they are ordinary stars. */
static void draw_patterns(struct msy_prng *prng, char *text)
{
    static const char *const starts[] = {"", "", "", "", "!", "!", "/", "!/", "#"};
    static const char *const parts[] = {"a",          "b",
                                        "a",          "*",
                                        "*",          "**",
                                        "**",         "***",
                                        "\\#a",       "\\!a",
                                        " a",         "?",
                                        "??",         "a*",
                                        "*b",         "*a*b",
                                        "**b",        "*.o",
                                        "[ab]",       "[!a]",
                                        "[^a-b]*",    "[]]",
                                        "[a-]",       "[--b]",
                                        "[b-a]",      "[a\\]]",
                                        "[a",         "[a/b]",
                                        "[[:a]",      "[[:upper:][:punct:]]",
                                        "[[:nope:]]", "*[[:space:]]",
                                        "\\*",        "a\\ ",
                                        "a\\",        "",
                                        "\xC3\xA9"};
    static const char *const ends[] = {"\n", "\n", "\n", "/\n", "  \n", "/ \r\n", "\r\n", "\t\n"};
    append(text, msy_prng_below(prng, 20) == 0 ? "\xEF\xBB\xBF" : "");
    for (uint64_t lines = 1 + msy_prng_below(prng, 5); lines > 0; lines--) {
        append(text, PICK(prng, starts));
        for (uint64_t count = 1 + msy_prng_below(prng, 1 + msy_prng_below(prng, 4)); count > 0;
             count--) {
            append(text, PICK(prng, parts));
            append(text, count > 1 ? "/" : PICK(prng, ends));
        }
    }
}

static FILE *open_in(const char *directory, const char *name)
{
    char path[API_PATH_BYTES_MAX];
    api_join(path, directory, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    return file;
}

/* Writes one directory's .gitignore, paths below it, and those of them that we ignore. */
static int write_case(struct msy_prng *prng, const char *root, int number, FILE *asked, FILE *ours)
{
    static const char *const names[] = {"a", "a", "a", "b",  "b",  "ab", "aab", "x.o",     "A",
                                        "]", "-", "*", "a ", "#a", "!a", " a",  "\xC3\xA9"};
    char text[TEXT_BYTES] = "";
    char directory[API_PATH_BYTES_MAX + 16];
    struct msy_alloc alloc;
    struct msy_buf patterns;
    int ignored = 0;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&patterns, &alloc, MSY_IGNORE_BYTES_MAX);
    draw_patterns(prng, text);
    assert_int_equal(msy_ignore_parse(msy_key_name(text), &patterns), MESHSYNC_OK);
    (void)snprintf(directory, sizeof directory, "%s/%d", root, number);
    assert_int_equal(mkdir(directory, 0700), 0);
    FILE *file = open_in(directory, ".gitignore");
    assert_true(fputs(text, file) >= 0 && fclose(file) == 0);
    for (int i = 0; i < PATHS; i++) {
        text[0] = 0;
        for (uint64_t count = 1 + msy_prng_below(prng, 5); count > 0; count--) {
            append(text, PICK(prng, names));
            append(text, count > 1 ? "/" : "");
        }
        (void)fprintf(asked, "%d/%s\n", number, text);
        if (msy_ignore_match(msy_buf_bytes(&patterns), msy_key_name(text), false)) {
            (void)fprintf(ours, "%d/%s\n", number, text);
            ignored++;
        }
    }
    msy_buf_fini(&patterns);
    return ignored;
}

static void test_patterns_agree_with_git(void **state)
{
    char root[API_PATH_BYTES_MAX];
    char command[2 * API_PATH_BYTES_MAX];
    struct msy_prng prng;
    int ignored = 0;
    (void)state;
    if (system("git --version >/dev/null 2>&1") != 0) {
        skip();
    }
    api_folder(root);
    msy_prng_init(&prng, number_of("MESHSYNC_SEED", 1));
    FILE *asked = open_in(root, "asked");
    FILE *ours = open_in(root, "ours");
    for (int i = 0; i < FILES; i++) {
        ignored += write_case(&prng, root, i, asked, ours);
    }
    assert_int_equal(fclose(asked) | fclose(ours), 0);
    assert_in_range(ignored, FILES * PATHS / 10, FILES * PATHS / 2);
    (void)snprintf(
        command, sizeof command,
        "cd '%s' && env -i PATH=\"$PATH\" sh -c 'git init -q && git -c core.quotePath=false "
        "check-ignore --no-index --stdin <asked' | diff ours -",
        root);
    assert_int_equal(system(command), 0);
    api_remove(root);
}

/* Git 2.56 agrees, and so does the manual of Git 2.39. */
static void test_stars_after_text_are_ordinary(void **state)
{
    const meshsync_bytes pattern = msy_key_name("d**/***/**");
    (void)state;
    assert_true(msy_glob_match(pattern, msy_key_name("data/a")));
    assert_false(msy_glob_match(pattern, msy_key_name("data")));
    assert_false(msy_glob_match(msy_key_name("d**/b"), msy_key_name("d/a/b")));
}

/* A matcher that backtracks into every star would never finish these. */
static void test_many_stars(void **state)
{
    static const char *const cases[][2] = {{"*a", "aaaaa"}, {"**/a/", "a/a/"}};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        char pattern[TEXT_BYTES] = "";
        char path[TEXT_BYTES] = "";
        for (int k = 0; k < 90; k++) {
            append(pattern, cases[i][0]);
            append(path, cases[i][1]);
        }
        append(pattern, "b");
        assert_false(msy_glob_match(msy_key_name(pattern), msy_key_name(path)));
        append(path, "b");
        assert_true(msy_glob_match(msy_key_name(pattern), msy_key_name(path)));
    }
}

static void test_keys(void **state)
{
    static const char *const invalid[] = {"", "/a", "a/", "a//b", ".", "a/../b"};
    static char path[MESHSYNC_FILE_PATH_BYTES_MAX + 1];
    static char back[MESHSYNC_FILE_PATH_BYTES_MAX];
    uint8_t key[MESHSYNC_FILE_KEY_BYTES_MAX];
    meshsync_value value = meshsync_value_nil();
    meshsync_error error = {0};
    struct msy_alloc alloc;
    struct msy_buf encoded;
    size_t len = 0;
    (void)state;
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        API_FAILS(MESHSYNC_E_INVALID, meshsync_file_key(invalid[i], key, &len, &error));
        API_FAILS(MESHSYNC_E_INVALID,
                  meshsync_file_path(msy_key_name(invalid[i]), &value, back, &error));
    }
    memset(path, 'p', 478);
    API_OK(meshsync_file_key(path, key, &len, &error));
    assert_true(len == 478 && memcmp(key, path, len) == 0);
    path[478] = 'p';
    API_OK(meshsync_file_key(path, key, &len, &error));
    assert_true(len == 473 && key[440] == 1);
    assert_memory_equal(key + 441, "9581fb8e80b1131e9826e031c57a4f8f", 32); /* b2sum -l 128 */
    API_FAILS(MESHSYNC_E_INVALID, meshsync_file_path(msy_bytes(key, len), &value, back, &error));

    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&encoded, &alloc, MSY_REFERENCE_BYTES_MAX);
    API_OK(msy_reference_encode(&(struct msy_reference){.path = msy_key_name(path)}, &encoded));
    value = (meshsync_value){.bytes = msy_buf_bytes(&encoded), .type = MESHSYNC_VALUE_CONTENT};
    API_OK(meshsync_file_path(msy_bytes(key, len), &value, back, &error));
    assert_string_equal(back, path);
    key[len - 1] ^= 1;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_file_path(msy_bytes(key, len), &value, back, &error));
    msy_buf_fini(&encoded);
    memset(path, 'p', MESHSYNC_FILE_PATH_BYTES_MAX);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_file_key(path, key, &len, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_patterns_agree_with_git),
        cmocka_unit_test(test_many_stars),
        cmocka_unit_test(test_stars_after_text_are_ordinary),
        cmocka_unit_test(test_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
