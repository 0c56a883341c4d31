/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and escapes log messages, and passes them to the application's callback. */
#include "base/logging.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/callback_wrappers.h"

/* Longer messages are truncated, because each message is one line of a log. */
enum { LOG_MESSAGE_BYTES_MAX = 512 };

/* Space for the four ids after the text, and the length of the prefix that stands for an id. */
enum { LOG_IDS_BYTES = 192, LOG_ID_BYTES = 8, LOG_IDS_COUNT = 4 };

static const char log_labels[LOG_IDS_COUNT][10] = {" space=", " peer=", " session=", " version="};

bool msy_log_enabled(const struct msy_log *log, int32_t level)
{
    return log != NULL && log->fn != NULL && level <= log->level_max;
}

void msy_log_list(const struct msy_log *log, int32_t level, const char *component,
                  const struct msy_log_ids *ids, const char *format, va_list args)
{
    const uint8_t *const binary[LOG_IDS_COUNT] = {ids->space, ids->peer, ids->session, NULL};
    char message[LOG_MESSAGE_BYTES_MAX + LOG_IDS_BYTES];
    char text[LOG_MESSAGE_BYTES_MAX + 4]; /* The extra bytes keep a truncated UTF-8 character out
                                             of `message`. */
    if (!msy_log_enabled(log, level) || vsnprintf(text, sizeof text, format, args) < 0) {
        return;
    }
    msy_text_escape(text, message, LOG_MESSAGE_BYTES_MAX);
    for (size_t i = 0; i < LOG_IDS_COUNT; i++) {
        /* The text may quote a name or a peer's message, which must not pass for an id. */
        for (char *at = message; (at = strstr(at, log_labels[i])) != NULL;) {
            at[strlen(log_labels[i]) - 1] = ':';
        }
        const char *value = i == LOG_IDS_COUNT - 1 ? ids->version : NULL;
        if (binary[i] != NULL) {
            msy_hex_encode(text, binary[i], LOG_ID_BYTES);
            value = text;
        }
        if (value != NULL) {
            const size_t len = strlen(message);
            (void)snprintf(message + len, sizeof message - len, "%.9s%.100s", log_labels[i], value);
        }
    }
    msy_call_log(log->fn, log->user, level, component, message);
}

void msy_log_about(const struct msy_log *log, int32_t level, const char *component,
                   const struct msy_log_ids *ids, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    msy_log_list(log, level, component, ids, format, args);
    va_end(args);
}

void msy_log_write(const struct msy_log *log, int32_t level, const char *component,
                   const char *format, ...)
{
    va_list args;
    va_start(args, format);
    msy_log_list(log, level, component, &(struct msy_log_ids){.space = NULL}, format, args);
    va_end(args);
}
