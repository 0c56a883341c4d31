/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the text of errors, status descriptions, log lines and assertions. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/types.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/logging.h"

static void an_error_carries_status_and_words(void **state)
{
    (void)state;
    meshsync_error error;
    memset(&error, 0xAA, sizeof error);
    assert_int_equal(msy_fail(&error, MESHSYNC_E_LIMIT, "key of %d bytes", 500), MESHSYNC_E_LIMIT);
    assert_int_equal(error.status, MESHSYNC_E_LIMIT);
    assert_int_equal(error.system_errno, 0);
    assert_string_equal(error.message, "key of 500 bytes");
    assert_int_equal(msy_fail(NULL, MESHSYNC_E_IO, "nobody asks"), MESHSYNC_E_IO);

    assert_int_equal(msy_fail_errno(&error, MESHSYNC_E_IO, ENOENT, "open %s", "it"), MESHSYNC_E_IO);
    assert_int_equal(error.system_errno, ENOENT);
    assert_string_equal(error.message, "open it: No such file or directory");
    assert_int_equal(msy_fail_errno(NULL, MESHSYNC_E_IO, ENOENT, "open"), MESHSYNC_E_IO);

    msy_error_clear(&error);
    assert_int_equal(error.status, MESHSYNC_OK);
    assert_string_equal(error.message, "");
    msy_error_clear(NULL);
}

static void a_reason_survives_long_messages_and_wrapping(void **state)
{
    (void)state;
    meshsync_error cause;
    meshsync_error error;
    assert_int_equal(sizeof error, 256); /* Programs built against release 0.5 allocate this. */
    (void)msy_fail_because(&cause, MESHSYNC_E_LIMIT, MESHSYNC_REASON_TXN_FULL, "%400s", "x");
    assert_int_equal(strlen(cause.message), sizeof cause.message - 2);
    (void)msy_fail_from(&error, cause.status, &cause, "row 1: %s", cause.message);
    (void)msy_fail_from(&error, error.status, &error, "load: %s", error.message);
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_TXN_FULL);
    assert_memory_equal(error.message, "load: row 1: ", 13);

    (void)msy_fail(&error, MESHSYNC_E_IO, "short");
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_NONE);
    (void)msy_fail(&cause, MESHSYNC_E_IO, "%400s", "x");
    assert_int_equal(strlen(cause.message), sizeof cause.message - 1);
    assert_int_equal(meshsync_error_reason(&cause), MESHSYNC_REASON_NONE);
    (void)msy_fail_errno(&error, MESHSYNC_E_UNREACHABLE, ECONNREFUSED, "connect");
    assert_string_equal(meshsync_reason_name(meshsync_error_reason(&error)),
                        "MESHSYNC_REASON_CONNECTION_REFUSED");
    assert_string_equal(meshsync_reason_name(255), "MESHSYNC_REASON_UNKNOWN");
}

static void a_long_message_is_cut_between_characters(void **state)
{
    (void)state;
    char words[400];
    for (size_t shift = 0; shift < 4; shift++) {
        memset(words, 'x', shift);
        size_t at = shift;
        while (at + 4 < sizeof words) {
            memcpy(words + at, "\xF0\x9F\x98\x80", 4);
            at += 4;
        }
        words[at] = '\0';
        meshsync_error error;
        (void)msy_fail(&error, MESHSYNC_E_IO, "%s", words);
        size_t len = strlen(error.message);
        assert_true(len < sizeof error.message && len > sizeof error.message - 8);
        assert_true(msy_utf8_valid((meshsync_bytes){(const uint8_t *)error.message, len}));
        (void)msy_fail_errno(&error, MESHSYNC_E_IO, EIO, "%s", words);
        len = strlen(error.message);
        assert_true(msy_utf8_valid((meshsync_bytes){(const uint8_t *)error.message, len}));
    }
}

static void every_status_has_a_name_and_words(void **state)
{
    (void)state;
#define CHECK_ROW(name, number, words)                                                             \
    assert_string_equal(meshsync_status_name(number), #name);                                      \
    assert_string_equal(meshsync_strerror(number), words);
    MESHSYNC_STATUS_MAP(CHECK_ROW)
#undef CHECK_ROW
    assert_string_equal(meshsync_strerror(-77777), "unknown status");
    assert_string_equal(meshsync_status_name(1), "MESHSYNC_UNKNOWN");
}

struct heard {
    int32_t level;
    char component[16];
    char message[1024];
    unsigned count;
};

static void heard_write(void *user, int32_t level, const char *component, const char *message)
{
    struct heard *heard = user;
    heard->level = level;
    heard->count++;
    strncpy(heard->component, component, sizeof heard->component - 1);
    strncpy(heard->message, message, sizeof heard->message - 1);
}

static void the_log_is_silent_unless_asked(void **state)
{
    (void)state;
    struct heard heard = {0};
    struct msy_log log = {heard_write, &heard, MSY_LOG_INFO};
    msy_log_write(&log, MSY_LOG_DEBUG, "store", "too much");
    assert_int_equal(heard.count, 0);
    msy_log_write(&log, MSY_LOG_INFO, "store", "%u pages", 7u);
    assert_int_equal(heard.count, 1);
    assert_int_equal(heard.level, MSY_LOG_INFO);
    assert_string_equal(heard.component, "store");
    assert_string_equal(heard.message, "7 pages");
    char words[2000];
    memset(words, 'x', sizeof words - 1);
    words[sizeof words - 1] = '\0';
    msy_log_write(&log, MSY_LOG_ERROR, "store", "%s", words);
    assert_int_equal(strlen(heard.message), 511);
    log.fn = NULL;
    msy_log_write(&log, MSY_LOG_ERROR, "store", "nobody listens");
    msy_log_write(NULL, MSY_LOG_ERROR, "store", "nobody listens");
    assert_int_equal(heard.count, 2);
}

static void ids_end_a_message_and_cannot_be_forged(void **state)
{
    (void)state;
    static const uint8_t bytes[10] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9};
    const struct msy_log_ids ids = {bytes, bytes + 1, bytes + 2, "AQ"};
    struct heard heard = {0};
    const struct msy_log log = {heard_write, &heard, MSY_LOG_INFO};
    msy_log_write(&log, MSY_LOG_INFO, "mesh", "bye %s",
                  "space=1 peer=2 peer=3 session=4 version=5");
    assert_string_equal(heard.message, "bye space:1 peer:2 peer:3 session:4 version:5");
    msy_log_about(&log, MSY_LOG_INFO, "mesh", &ids, "%2000s", "cut off");
    assert_string_equal(heard.message + 511, " space=0001020304050607 peer=0102030405060708 "
                                             "session=0203040506070809 version=AQ");
}

static void messages_have_no_control_characters(void **state)
{
    (void)state;
    /* Newline, ESC, DEL, CSI, CSI as a raw byte, a right-to-left override and its end, U+2028. */
    static const char text[] =
        "\n\x1b\x7f\xc2\x9b\x9b\xe2\x80\xae\xe2\x80\xac\xe2\x80\xa8 \xc3\xbc";
    static const char safe[] = "\\u000A\\u001B\\u007F\\u009B\\x9B\\u202E\\u202C\\u2028 \xc3\xbc";
    struct heard heard = {0};
    const struct msy_log log = {heard_write, &heard, MSY_LOG_INFO};
    meshsync_error error;
    char small[8];
    msy_log_write(&log, MSY_LOG_INFO, "store", "%s", text);
    assert_string_equal(heard.message, safe);
    (void)msy_fail(&error, MESHSYNC_E_IO, "%s", text);
    assert_string_equal(error.message, safe);
    (void)msy_fail(&error, MESHSYNC_E_IO, "%s", safe);
    assert_string_equal(error.message, safe);
    msy_text_escape(text, small, sizeof small);
    assert_string_equal(small, "\\u000A");
}

static void a_noted_assertion_is_counted(void **state)
{
    (void)state;
    uint64_t before = msy_assert_failures();
    msy_assert_count();
    assert_true(msy_assert_failures() == before + 1);
    MSY_ASSERT(before < UINT64_MAX);
    assert_true(msy_assert_failures() == before + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_error_carries_status_and_words),
        cmocka_unit_test(a_reason_survives_long_messages_and_wrapping),
        cmocka_unit_test(a_long_message_is_cut_between_characters),
        cmocka_unit_test(every_status_has_a_name_and_words),
        cmocka_unit_test(the_log_is_silent_unless_asked),
        cmocka_unit_test(ids_end_a_message_and_cannot_be_forged),
        cmocka_unit_test(messages_have_no_control_characters),
        cmocka_unit_test(a_noted_assertion_is_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
