/* SPDX-License-Identifier: Apache-2.0 */
/* Names the line of an input's row in errors, also if the input comes from several files. */
#ifndef MSY_TABLE_LOAD_LINES_H
#define MSY_TABLE_LOAD_LINES_H

#include <stdint.h>

/* This metadata of the line column has the names of the files, each followed by a line feed. The
 * column's values then hold the number of a file above the bits of the line. */
#define MSY_LOAD_FILES_KEY "meshsync.files"
/* A key column of this name gives a new table text keys instead of a typed key. */
#define MSY_LOAD_TEXT_KEY_NAME "meshsync.key"
enum { MSY_LOAD_LINE_BITS = 40, MSY_LOAD_WHERE_BYTES = 96 };

struct msy_load;

/* Describes a result of msy_load_position(), as in "line 3 of a.csv" or "row 2". Returns `out`. */
const char *msy_load_where(const struct msy_load *load, uint64_t position,
                           char out[MSY_LOAD_WHERE_BYTES]);

#endif
