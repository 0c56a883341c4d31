/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a recovery key survives a round trip through text, also when typed by hand, and that
 * typing errors are detected.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ctype.h>
#include <string.h>

#include "secure/recovery_key.h"

static uint8_t seed[MSY_SIGN_SEED_BYTES];
static char text[MSY_RECOVERY_TEXT_BYTES];

static int start(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof seed; i++) {
        seed[i] = (uint8_t)(i * 37 + 5);
    }
    return msy_crypto_init() == MESHSYNC_OK ? 0 : -1;
}

static void assert_reads(const char *typed)
{
    uint8_t read[sizeof seed];
    meshsync_error error;
    assert_int_equal(msy_recovery_read(typed, read, &error), MESHSYNC_OK);
    assert_memory_equal(read, seed, sizeof seed);
}

static void assert_refused(const char *typed, const char *words)
{
    static const uint8_t zeros[sizeof seed];
    uint8_t read[sizeof seed];
    meshsync_error error;
    assert_int_equal(msy_recovery_read(typed, read, &error), MESHSYNC_E_INVALID);
    assert_non_null(strstr(error.message, words));
    assert_memory_equal(read, zeros, sizeof zeros);
}

/* Pinned: paper lasts. */
static void a_key_of_this_version_still_opens(void **state)
{
    (void)state;
    msy_recovery_write(seed, text);
    assert_int_equal(strlen(text), MSY_RECOVERY_TEXT_BYTES - 1);
    /* In two parts, because no push or folder publishes a file with a valid key. */
    assert_memory_equal(text, "msr1-", 5);
    assert_string_equal(text + 5,
                        "0mn4-yx4s-qvhg-gbaj-eyec-3sgb-61aq-n7y4-x473-6p3x-mb3y-r49p-be02-gtqm");
    assert_reads(text);
}

static void what_somebody_typed_is_understood(void **state)
{
    char typed[2 * MSY_RECOVERY_TEXT_BYTES];
    size_t len = 0;
    (void)state;
    msy_recovery_write(seed, text);
    for (const char *at = text; *at != '\0'; at++) {
        char c = *at == '-' ? ' ' : (char)toupper((unsigned char)*at);
        c = c == '0' ? 'O' : c;
        c = c == '1' ? (len % 2 == 0 ? 'l' : 'I') : c;
        typed[len++] = c;
        if (len == 40) {
            typed[len++] = '\n';
        }
    }
    typed[len] = '\0';
    assert_reads(typed);
}

static void every_wrong_character_is_found(void **state)
{
    (void)state;
    msy_recovery_write(seed, text);
    for (size_t at = 5; at < sizeof text - 1; at++) {
        const char was = text[at];
        if (was != '-') {
            text[at] = was == '7' ? '8' : '7';
            assert_refused(text, "a character is wrong");
            text[at] = '!';
            assert_refused(text, "an invalid character");
            text[at] = was;
        }
    }
}

static void a_text_of_another_kind_is_refused(void **state)
{
    char longer[sizeof text + 1];
    (void)state;
    msy_recovery_write(seed, text);
    memcpy(longer, text, sizeof text - 1);
    longer[sizeof text - 1] = 'a';
    longer[sizeof text] = '\0';
    assert_refused(longer, "too long");
    text[sizeof text - 2] = '\0';
    assert_refused(text, "too short");
    assert_refused("", "too short");
    assert_refused("mst1Ab8x3BuGoN64pfIQ", "msr1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_key_of_this_version_still_opens),
        cmocka_unit_test(what_somebody_typed_is_understood),
        cmocka_unit_test(every_wrong_character_is_found),
        cmocka_unit_test(a_text_of_another_kind_is_refused),
    };
    return cmocka_run_group_tests(tests, start, NULL);
}
