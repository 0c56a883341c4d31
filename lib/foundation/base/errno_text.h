/* SPDX-License-Identifier: Apache-2.0 */
/* Describes an errno value. strerror() is not thread-safe, and strerror_r() has two signatures. */
#ifndef MSY_BASE_ERRNO_TEXT_H
#define MSY_BASE_ERRNO_TEXT_H

#include <string.h>

/* The result is a constant or lies in `scratch`. */
static inline const char *msy_errno_text(int errno_value, char *scratch, size_t len)
{
#ifdef __GLIBC__
    return strerror_r(errno_value, scratch, len);
#else
    return strerror_r(errno_value, scratch, len) == 0 ? scratch : "unknown error";
#endif
}

#endif
