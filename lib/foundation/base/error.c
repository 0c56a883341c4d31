/* SPDX-License-Identifier: Apache-2.0 */
/* Formats error messages, and counts or reports failed assertions. */
#include "base/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/errno_text.h"
#include "base/hide_keys.h"

/* Number of failed assertions in this process. It never decreases. */
static uint64_t assert_failures;

static void error_write(meshsync_error *error, meshsync_status status, int32_t reason,
                        const char *format, va_list args) __attribute__((format(printf, 4, 0)));

static void error_write(meshsync_error *error, meshsync_status status, int32_t reason,
                        const char *format, va_list args)
{
    /* Format into a buffer that is longer than error->message. If vsnprintf() cuts a UTF-8
     * character in half, the fragment then lies beyond the part that is copied. */
    char text[sizeof error->message + 4];
    error->status = status;
    error->system_errno = 0;
    const int wrote = vsnprintf(text, sizeof text, format, args);
    if (wrote > 0) {
        msy_hide_keys(text);
    }
    msy_text_escape(wrote >= 0 ? text : "", error->message,
                    reason == MESHSYNC_REASON_NONE ? sizeof error->message : MSY_ERROR_REASON_AT);
    error->message[MSY_ERROR_REASON_AT] = (char)reason;
}

meshsync_status msy_fail(meshsync_error *error, meshsync_status status, const char *format, ...)
{
    if (error != NULL) {
        va_list args;
        va_start(args, format);
        error_write(error, status, MESHSYNC_REASON_NONE, format, args);
        va_end(args);
    }
    return status;
}

meshsync_status msy_fail_because(meshsync_error *error, meshsync_status status, int32_t reason,
                                 const char *format, ...)
{
    if (error != NULL) {
        va_list args;
        va_start(args, format);
        error_write(error, status, reason, format, args);
        va_end(args);
    }
    return status;
}

meshsync_status msy_fail_errno(meshsync_error *error, meshsync_status status, int errno_value,
                               const char *format, ...)
{
    if (error == NULL) {
        return status;
    }
    va_list args;
    va_start(args, format);
    error_write(error, status, MESHSYNC_REASON_NONE, format, args);
    va_end(args);

    char scratch[96];
    const char *description = msy_errno_text(errno_value, scratch, sizeof scratch);
    const int32_t reason =
        errno_value == ECONNREFUSED ? MESHSYNC_REASON_CONNECTION_REFUSED : MESHSYNC_REASON_NONE;
    (void)msy_fail_because(error, status, reason, "%s: %s%s", error->message, description,
                           errno_value == EMFILE ? "; raise ulimit -n" : "");
    error->system_errno = errno_value;
    return status;
}

void msy_error_clear(meshsync_error *error)
{
    if (error != NULL) {
        memset(error, 0, sizeof *error);
    }
}

void msy_assert_abort(const char *description, const char *file, int line)
{
    /* This is called only in test and simulator builds, which define MSY_ASSERT_ABORTS. */
    (void)fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, description);
    abort();
}

void msy_assert_count(void)
{
    (void)__atomic_fetch_add(&assert_failures, 1, __ATOMIC_RELAXED);
}

uint64_t msy_assert_failures(void)
{
    return __atomic_load_n(&assert_failures, __ATOMIC_RELAXED);
}
