/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and escapes log messages, and passes them to the application's callback. */
#include "base/logging.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/callback_wrappers.h"

/* Longer messages are truncated, because each message is one line of a log. */
enum { LOG_MESSAGE_BYTES_MAX = 512 };

void msy_log_write(const struct msy_log *log, int32_t level, const char *component,
                   const char *format, ...)
{
    if (log == NULL || log->fn == NULL || level > log->level_max) {
        return;
    }
    char message[LOG_MESSAGE_BYTES_MAX];
    char text[sizeof message + 4]; /* The extra bytes keep a truncated UTF-8 character out of
                                      `message`. */
    va_list args;
    va_start(args, format);
    int wrote = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (wrote >= 0) {
        msy_text_escape(text, message, sizeof message);
        msy_call_log(log->fn, log->user, level, component, message);
    }
}
