/* SPDX-License-Identifier: Apache-2.0 */
/* Validates UTF-8. */
#ifndef READER_UTF8_H
#define READER_UTF8_H

#include <stdbool.h>
#include <stddef.h>

bool utf8_valid(const void *data, size_t len);
/* Returns the length of the longest prefix that consists of complete, valid UTF-8 characters. */
size_t utf8_prefix(const void *data, size_t len);

#endif
