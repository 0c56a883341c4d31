/* SPDX-License-Identifier: Apache-2.0 */
/* Validates UTF-8. */
#ifndef READER_UTF8_H
#define READER_UTF8_H

#include <stdbool.h>

#include "base/utf8.h"

static inline bool utf8_valid(const void *data, size_t len)
{
    return msy_utf8_prefix(data, len) == len;
}

#endif
