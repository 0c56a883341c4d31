/* SPDX-License-Identifier: Apache-2.0 */
/* Parses sizes in bytes, for every interface. */
#ifndef MSY_BASE_BYTE_SIZE_H
#define MSY_BASE_BYTE_SIZE_H

#include <stdbool.h>
#include <stdint.h>

/* 1024 TiB, the largest value of any setting. */
#define MSY_BYTE_SIZE_MAX (UINT64_C(1) << 50)
/* What an error message says that it expected. */
#define MSY_BYTE_SIZE_EXPECTED "a whole number of bytes such as 40kB or 50GiB, up to 1024TiB"

/* Parses a whole number, an optional space and an optional unit in any case: B, kB to TB, or KiB to
 * TiB. "10M" is refused, because programs disagree on whether it is decimal or binary. */
bool msy_byte_size_parse(const char *text, uint64_t *bytes);

#endif
