/* SPDX-License-Identifier: Apache-2.0 */
/* Sends log messages to the application's callback, if it has set one. Messages must not contain
 * user data. */
#ifndef MSY_BASE_LOGGING_H
#define MSY_BASE_LOGGING_H

#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>

enum msy_log_level { MSY_LOG_ERROR = 1, MSY_LOG_WARN = 2, MSY_LOG_INFO = 3, MSY_LOG_DEBUG = 4 };

struct msy_log {
    void (*fn)(void *user, int32_t level, const char *component, const char *message);
    void *user;
    _Atomic int32_t level_max; /* More verbose messages are dropped without formatting. */
};

/* The ids that end a message, which are the same on every node. Each may be NULL. */
struct msy_log_ids {
    const uint8_t *space;
    const uint8_t *peer;
    const uint8_t *session; /* The Noise handshake hash. */
    const char *version;    /* The formatted token of one change. */
};

/* log may be NULL in all of these. */
bool msy_log_enabled(const struct msy_log *log, int32_t level);
void msy_log_list(const struct msy_log *log, int32_t level, const char *component,
                  const struct msy_log_ids *ids, const char *format, va_list args)
    __attribute__((format(printf, 5, 0)));
void msy_log_about(const struct msy_log *log, int32_t level, const char *component,
                   const struct msy_log_ids *ids, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
void msy_log_write(const struct msy_log *log, int32_t level, const char *component,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));

#endif
