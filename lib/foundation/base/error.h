/* SPDX-License-Identifier: Apache-2.0 */
/* Functions that fill in a meshsync_error, and the library's assertion macro. */
#ifndef MSY_BASE_ERROR_H
#define MSY_BASE_ERROR_H

#include <stddef.h>

#include <meshsync/status.h>

/* Stores status and the formatted message in error, clears system_errno and the reason, and
 * returns status. error may be NULL. */
meshsync_status msy_fail(meshsync_error *error, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Like msy_fail(), but stores errno_value in system_errno and appends its description to the
 * message. */
meshsync_status msy_fail_errno(meshsync_error *error, meshsync_status status, int errno_value,
                               const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Like msy_fail(), but stores an enum meshsync_reason. */
meshsync_status msy_fail_because(meshsync_error *error, meshsync_status status, int32_t reason,
                                 const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Like msy_fail(), for a message that restates `cause`, whose reason it keeps. `cause` may be
 * `error` itself. */
#define msy_fail_from(error, status, cause, ...)                                                   \
    msy_fail_because(error, status, msy_error_reason(cause), __VA_ARGS__)
void msy_error_clear(meshsync_error *error);

/* Callers allocate meshsync_error, so it cannot grow. The reason therefore occupies the last byte
 * of the message buffer. In a message that fills the buffer, that byte is the terminating zero,
 * which reads as MESHSYNC_REASON_NONE. A message with a reason is at most one byte shorter. */
enum { MSY_ERROR_REASON_AT = MESHSYNC_ERROR_MESSAGE_BYTES_MAX - 1 };

static inline int32_t msy_error_reason(const meshsync_error *error)
{
    /* Many callers initialize only the first byte, and a call may fail without a message. */
    if (error == NULL || error->message[0] == '\0') {
        return MESHSYNC_REASON_NONE;
    }
    return (uint8_t)error->message[MSY_ERROR_REASON_AT];
}

/*
 * Asserts an internal invariant. Never use this for errors that peers, disks or callers can cause.
 *
 * With MSY_ASSERT_ABORTS, a failed assertion aborts the process. Otherwise execution continues, so
 * the code after the assertion must stay memory-safe. The failure is added to a process-wide count,
 * msy_assert_failures(). The state machines check that count before they let a step's results take
 * effect. After any failed assertion, all open nodes of the process stop writing.
 */
#ifdef MSY_ASSERT_ABORTS
#define MSY_ASSERT(condition)                                                                      \
    ((condition) ? (void)0 : msy_assert_abort(#condition, __FILE__, __LINE__))
#else
#define MSY_ASSERT(condition) ((condition) ? (void)0 : msy_assert_count())
#endif
void msy_assert_abort(const char *description, const char *file, int line)
    __attribute__((noreturn));
void msy_assert_count(void);
uint64_t msy_assert_failures(void);

#endif
