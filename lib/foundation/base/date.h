/* SPDX-License-Identifier: Apache-2.0 */
/* Converts points in time between text and Unix milliseconds. */
#ifndef MSY_BASE_DATE_H
#define MSY_BASE_DATE_H

#include <stdbool.h>
#include <stdint.h>

enum { MSY_DAY_MS = 24 * 60 * 60 * 1000, MSY_DATE_TEXT_BYTES = 32 };

/* Parses any format that meshsync_time_parse() documents. Returns false for invalid text. */
bool msy_date_parse(const char *text, uint64_t *ms);
/* Formats ms, rounded up to a whole second, in the form 2026-07-01T12:00:00Z. Returns out. */
const char *msy_date_format(uint64_t ms, char out[MSY_DATE_TEXT_BYTES]);
/* Reads a decimal fraction such as ".25" or ",5", and returns that fraction of unit_ms, rounded
 * down. If there is no fraction at *at, returns 0 and consumes nothing. */
uint64_t msy_date_fraction(const char **at, uint64_t unit_ms);

#endif
