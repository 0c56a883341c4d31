/* SPDX-License-Identifier: Apache-2.0 */
/* Points in time as text, and as Unix milliseconds. */
#ifndef MSY_BASE_DATE_H
#define MSY_BASE_DATE_H

#include <stdbool.h>
#include <stdint.h>

enum { MSY_DAY_MS = 24 * 60 * 60 * 1000, MSY_DATE_TEXT_BYTES = 32 };

/* Reads any form that meshsync_time_parse() documents. */
bool msy_date_parse(const char *text, uint64_t *ms);
/* Writes the first whole second at or after ms, as 2026-07-01T12:00:00Z. Returns out. */
const char *msy_date_format(uint64_t ms, char out[MSY_DATE_TEXT_BYTES]);
/* Reads a decimal fraction of unit_ms, such as ".25" or ",5", and rounds down. Without a fraction
 * at *at, returns 0 and reads nothing. */
uint64_t msy_date_fraction(const char **at, uint64_t unit_ms);

#endif
